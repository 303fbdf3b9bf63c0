//! Keeps the [maintenances](crate::model::maintenance), apart from the services, because they outlast those.
//!
//! Each slot that a maintenance covers has a flag, so that a reader needs no search. The flag is set before a new slot
//! joins its service, so no list ever offers it.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use parking_lot::RwLock;

use super::{Change, Registry, Slot};
use crate::model::ServiceKey;
use crate::model::maintenance::{Endpoint, Maintenance, MaintenanceKey};

/// All maintenances.
#[derive(Default)]
pub(crate) struct Maintenances {
    all: RwLock<BTreeMap<MaintenanceKey, Arc<Maintenance>>>,
    /// The size of `all`. Registrations read it, so that they take no lock while there is no maintenance.
    count: AtomicUsize,
}

impl Maintenances {
    pub(crate) fn count(&self) -> usize {
        self.count.load(Ordering::Relaxed)
    }

    pub(crate) fn get(&self, key: &MaintenanceKey) -> Option<Arc<Maintenance>> {
        self.all.read().get(key).cloned()
    }

    /// Returns all maintenances in the order of their services and addresses.
    pub(crate) fn all(&self) -> Vec<(MaintenanceKey, Arc<Maintenance>)> {
        self.all.read().iter().map(|(key, one)| (key.clone(), one.clone())).collect()
    }

    /// Returns the maintenances of one service in the order of their addresses.
    pub(crate) fn of(&self, service: &ServiceKey) -> Vec<(MaintenanceKey, Arc<Maintenance>)> {
        let first = MaintenanceKey { service: service.clone(), endpoint: Endpoint::new("", None) };
        let all = self.all.read();
        let own = all.range(first..).take_while(|(key, _)| key.service == *service);
        own.map(|(key, one)| (key.clone(), one.clone())).collect()
    }

    /// Returns the maintenance that covers an instance of `service` at this address. That of its port goes first.
    #[inline]
    pub(crate) fn covering(&self, service: &ServiceKey, host: &str, port: i32) -> Option<Arc<Maintenance>> {
        if self.count() == 0 {
            return None;
        }
        let mut key = MaintenanceKey { service: service.clone(), endpoint: Endpoint::new(host, Some(port)) };
        self.get(&key).or_else(|| {
            key.endpoint.port = None;
            self.get(&key)
        })
    }

    fn put(&self, key: MaintenanceKey, maintenance: Option<Arc<Maintenance>>) {
        let mut all = self.all.write();
        match maintenance {
            Some(maintenance) => all.insert(key, maintenance),
            None => all.remove(&key),
        };
        self.count.store(all.len(), Ordering::Relaxed);
    }
}

impl Registry {
    pub(crate) fn maintenances(&self) -> &Maintenances {
        &self.maintenances
    }

    /// Begins or ends a maintenance, and lets the instances of its service follow.
    pub(super) fn apply_maintenance(&self, key: MaintenanceKey, new: Option<Arc<Maintenance>>) -> Option<Change> {
        self.maintenances.put(key.clone(), new);
        let service = self.find_service(&key.service)?;
        let mut slots = service.slots();
        slots.retain(|slot| key.endpoint.covers(slot.ip(), slot.port()));
        let is_covered = |slot: &Slot| self.maintenances.covering(&key.service, slot.ip(), slot.port()).is_some();
        let slots = service.set_maintenances(slots, is_covered);
        if slots.is_empty() {
            return None;
        }
        Some(Change::Maintenance { service, slots })
    }
}
