//! Reads all data of a registry, so that they can be written to a new copy of the log on disk.
//!
//! Writing a large registry takes seconds, and clients must not wait for that long. So the committer writes some rows,
//! then handles the waiting requests, and then writes further rows. A [`RowCursor`] remembers how far the committer has
//! come. Each row is read at the moment in which it is written. Later changes are appended to the new copy as well. So
//! replaying the copy from its beginning gives the current state.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::vec::IntoIter;

use super::{Registry, Service, Slot};
use crate::model::configuration::RecordKey;
use crate::model::kind::RowKind;
use crate::model::maintenance::MaintenanceKey;
use crate::model::settings::SettingKey;
use crate::model::subscription::SubscriptionKey;
use crate::model::{InstanceKey, Row, ServiceKey};

/// A part of the registry that holds rows.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Table {
    Settings,
    Maintenances,
    Services,
    Unlisted,
    Subscriptions,
    Configurations,
}

impl Table {
    /// Returns the tables that hold rows of the kinds for which `is_wanted` returns true.
    pub(super) fn with_rows(is_wanted: impl Fn(RowKind) -> bool) -> BTreeSet<Self> {
        RowKind::ALL.iter().copied().filter(|kind| is_wanted(*kind)).flat_map(Self::of).copied().collect()
    }

    fn of(kind: RowKind) -> &'static [Self] {
        match kind {
            RowKind::EphemeralInstances => &[Self::Services, Self::Unlisted],
            RowKind::PersistentInstances | RowKind::Services | RowKind::Clusters => &[Self::Services],
            RowKind::Switches | RowKind::Namespaces | RowKind::RaftPosition => &[Self::Settings],
            RowKind::Users | RowKind::Roles | RowKind::Permissions | RowKind::Grantees => &[Self::Settings],
            RowKind::Subscriptions => &[Self::Subscriptions],
            RowKind::Maintenances => &[Self::Maintenances],
            RowKind::Configurations | RowKind::BetaTexts | RowKind::Revisions | RowKind::Values => {
                &[Self::Configurations]
            }
            RowKind::TextPieces | RowKind::Doubt | RowKind::ChangeSets | RowKind::Variants => &[Self::Configurations],
            RowKind::PreviousTexts => &[Self::Configurations],
        }
    }
}

/// Remembers which entries of a registry are still to be read. It only holds their keys. The value is read when its
/// turn comes, so that it is up to date.
#[derive(Default)]
pub struct RowCursor {
    settings: IntoIter<SettingKey>,
    maintenances: IntoIter<MaintenanceKey>,
    subscriptions: IntoIter<SubscriptionKey>,
    unlisted: IntoIter<InstanceKey>,
    configurations: IntoIter<RecordKey>,
    services: IntoIter<ServiceKey>,
    /// The settings of the service that is being read, and of its clusters.
    service_settings: IntoIter<Row>,
    /// The service that is being read, and those of its instances that are still to be read.
    slots: Option<(Arc<Service>, IntoIter<Arc<Slot>>)>,
}

impl Registry {
    /// Returns all rows that don't belong to configurations.
    pub(crate) fn other_rows(&self) -> impl Iterator<Item = Row> {
        let mut cursor = RowCursor::of_tables(self, |table| *table != Table::Configurations);
        std::iter::from_fn(move || cursor.next(self))
    }
}

impl RowCursor {
    /// Returns a cursor that has not read any entry of `registry` yet.
    pub fn start(registry: &Registry) -> Self {
        Self::of_tables(registry, |_| true)
    }

    fn of_tables(registry: &Registry, is_wanted: impl Fn(&Table) -> bool) -> Self {
        let mut cursor = Self::default();
        for table in Table::with_rows(|_| true).into_iter().filter(is_wanted) {
            match table {
                Table::Settings => cursor.settings = registry.settings.keys().into_iter(),
                Table::Maintenances => {
                    let keys: Vec<_> = registry.maintenances.all().into_iter().map(|(key, _)| key).collect();
                    cursor.maintenances = keys.into_iter();
                }
                Table::Services => {
                    let keys: Vec<_> = registry.services().iter().map(|service| service.key().clone()).collect();
                    cursor.services = keys.into_iter();
                }
                Table::Configurations => cursor.configurations = registry.configurations.keys().into_iter(),
                Table::Unlisted => cursor.unlisted = registry.unlisted.keys().into_iter(),
                Table::Subscriptions => cursor.subscriptions = registry.subscriptions.keys().into_iter(),
            }
        }
        cursor
    }

    /// Reads all entries of `registry` that this cursor hasn't read yet, such as instances and settings. Only the
    /// thread that changes the registry may call this method. Otherwise an entry could change between reading it and
    /// writing it to disk.
    pub fn rows<'r>(&'r mut self, registry: &'r Registry) -> impl Iterator<Item = Row> + 'r {
        std::iter::from_fn(move || self.next(registry))
    }

    /// Reads the next entry of `registry`, such as an instance. Returns `None` after the last entry.
    pub(super) fn next(&mut self, registry: &Registry) -> Option<Row> {
        loop {
            if let Some(row) = self.service_settings.next() {
                return Some(row);
            }
            if let Some((service, slots)) = &mut self.slots {
                if let Some(slot) = slots.find(|slot| !slot.is_gone()) {
                    return Some(Row::Instance(slot.key(service.key()), Some(slot.instance())));
                }
                self.slots = None;
            }
            if let Some(key) = self.settings.next() {
                let Some(setting) = registry.settings.get(&key) else { continue };
                return Some(Row::Setting(key, Some(setting)));
            }
            if let Some(key) = self.maintenances.next() {
                let Some(maintenance) = registry.maintenances.get(&key) else { continue };
                return Some(Row::Maintenance(key, Some(maintenance)));
            }
            if let Some(key) = self.services.next() {
                let Some(service) = registry.find_service(&key) else { continue };
                self.service_settings = service.settings_rows().into_iter();
                self.slots = Some((service.clone(), service.slots().into_iter()));
                continue;
            }
            if let Some(key) = self.unlisted.next() {
                // The instance `key` had been removed when this cursor was created. If a client has registered it again
                // since, skip it here, because the new registration is written to the disk separately.
                let Some(instance) = registry.unlisted.get(&key) else { continue };
                return Some(Row::Instance(key, Some(instance)));
            }
            if let Some(row) = self.configurations.find_map(|key| registry.configurations.row(key)) {
                return Some(row);
            }
            let key = self.subscriptions.next()?;
            if let Some(subscription) = registry.subscriptions.get(&key) {
                return Some(Row::Subscription(key, Some(subscription)));
            }
        }
    }
}
