//! Fills an empty registry with stored rows, with the same result as [`Registry::apply`] has for one after the other.
//!
//! A log has its instances in the order of their registration, so neighbouring rows seldom have the same service. To
//! apply such a row, the processor mostly waits for the memory of that service. So the loader only makes the slot of a
//! *plain* instance, and lets it wait with others of its service until they are added together. Any other row of a
//! service is applied after those that wait, which keeps the order within each service. `benches/restart.py` shows the
//! gain.

use std::hash::BuildHasher;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use foldhash::quality::RandomState;
use foldhash::{HashMap, HashSet};

use super::slot::Derived;
use super::{Counts, Registry, Service, Slot};
use crate::model::address::canonical;
use crate::model::stored::{KeyRef, Origin, StoredRow};
use crate::model::{Instance, Row, ServiceKey};

/// The instances of a service are added when so many wait. Later rows may replace them, so more would waste memory.
const MAX_WAITING: usize = 16;

/// A registry that is being filled. Its instances are only complete when the [`Rest`] has been added.
pub(crate) struct Loader<'r> {
    registry: &'r Registry,
    now_ms: u64,
    waiting: Vec<Waiting>,
    /// The index in `waiting` of each service. A service is known by a hash of 128 bits with random seeds, because its
    /// name would have to be fetched too. Two such hashes are practically never equal.
    places: HashMap<[u64; 2], usize>,
    hashers: [RandomState; 2],
    /// The names of all clusters, which the slots share.
    clusters: HashSet<Arc<str>>,
    last: Option<(Origin, Derived)>,
}

/// The instances that still wait after the last row.
pub(crate) struct Rest(Vec<Waiting>);

/// A service, and the instances that it has yet to get, in the order of their rows.
struct Waiting {
    service: Arc<Service>,
    slots: Vec<Arc<Slot>>,
    /// The numbers of those instances, and their latest change in Unix ms.
    counts: Counts,
    changed_ms: u64,
}

/// Whether an instance needs nothing but a slot: no index of the registry or of its service has to know of it.
fn is_plain(key: KeyRef<'_>, instance: &Instance) -> bool {
    let has_index = instance.layers().is_some() || instance.number_id().is_some() || canonical(key.ip) != key.ip;
    instance.is_listed() && !has_index
}

impl<'r> Loader<'r> {
    pub(crate) fn new(registry: &'r Registry, now_ms: u64) -> Self {
        Self {
            registry,
            now_ms,
            waiting: Vec::new(),
            places: HashMap::default(),
            hashers: Default::default(),
            clusters: HashSet::default(),
            last: None,
        }
    }

    /// Takes the next rows. The clients of their instances count as unheard.
    pub(crate) fn load<'t>(&mut self, rows: impl Iterator<Item = StoredRow<'t>>) {
        let mut plain = Vec::new();
        for row in rows {
            match row {
                StoredRow::Instance(key, instance, origin) if is_plain(key, &instance) => {
                    let derived = self.derive(&instance, origin);
                    plain.push((key, Arc::new(Slot::new(self.cluster(key.cluster), key, instance, derived, 0, 0))));
                }
                row => {
                    self.distribute(&mut plain);
                    self.apply(row.into());
                }
            }
        }
        self.distribute(&mut plain);
    }

    pub(crate) fn into_rest(self) -> Rest {
        Rest(self.waiting)
    }

    fn hash(&self, namespace: &str, name: &str) -> [u64; 2] {
        self.hashers.each_ref().map(|hasher| hasher.hash_one((namespace, name)))
    }

    /// A run of copies shares the result. Their metadata then stay with the core that decodes further copies.
    fn derive(&mut self, instance: &Instance, origin: Option<Origin>) -> Derived {
        if let Some((last, derived)) = self.last
            && Some(last) == origin
        {
            return derived;
        }
        let derived = Derived::of(instance);
        self.last = origin.map(|origin| (origin, derived));
        derived
    }

    fn cluster(&mut self, name: &str) -> Arc<str> {
        self.clusters.get(name).cloned().unwrap_or_else(|| {
            let name = Arc::<str>::from(name);
            self.clusters.insert(name.clone());
            name
        })
    }

    /// Moves slots to their services. Each step has a short loop of its own, in which the processor waits for the memory
    /// of many services at once.
    fn distribute(&mut self, plain: &mut Vec<(KeyRef<'_>, Arc<Slot>)>) {
        let hashes: Vec<_> = plain.iter().map(|(key, _)| self.hash(key.namespace, key.name)).collect();
        let known: Vec<_> = hashes.iter().map(|hash| self.places.get(hash).copied()).collect();
        for ((key, slot), index) in plain.drain(..).zip(known) {
            let index = index.unwrap_or_else(|| self.ensure_place(key));
            let Some(waiting) = self.waiting.get_mut(index) else { continue };
            waiting.push(slot, self.registry);
            if waiting.slots.len() == MAX_WAITING {
                waiting.add_to(self.registry);
            }
        }
    }

    fn ensure_place(&mut self, KeyRef { namespace, name, .. }: KeyRef<'_>) -> usize {
        *self.places.entry(self.hash(namespace, name)).or_insert_with(|| {
            let service = self.registry.ensure_service(&ServiceKey::new(namespace, name));
            self.waiting.push(Waiting { service, slots: Vec::new(), counts: Counts::default(), changed_ms: 0 });
            self.waiting.len() - 1
        })
    }

    /// Applies a row at once, after the waiting instances of its service.
    fn apply(&mut self, row: Row) {
        let service = match &row {
            Row::Instance(key, _) => Some(&key.service),
            Row::Cluster(key, _) => Some(&key.service),
            Row::Service(key, _) => Some(key),
            Row::Maintenance(key, _) => Some(&key.service),
            Row::Setting(..) | Row::Subscription(..) | Row::Configuration(..) => None,
        };
        if let Some(hash) = service.map(|key| self.hash(&key.namespace, &key.name))
            && let Some(waiting) = self.places.get(&hash).and_then(|index| self.waiting.get_mut(*index))
        {
            waiting.add_to(self.registry);
            // If the service is removed, the next instance has to create a new one.
            if matches!(row, Row::Service(_, None)) {
                self.places.remove(&hash);
            }
        }
        // A removed instance is forgotten some time after its removal, whose time isn't stored.
        let is_unlisted = matches!(&row, Row::Instance(_, Some(instance)) if !instance.is_listed());
        self.registry.apply(row, if is_unlisted { self.now_ms } else { 0 }, false);
    }
}

impl Rest {
    /// Takes half of the services away. Another thread may add them.
    pub(crate) fn split_off_half(&mut self) -> Self {
        Self(self.0.split_off(self.0.len() / 2))
    }

    pub(crate) fn add_to(&mut self, registry: &Registry) {
        self.0.drain(..).for_each(|mut waiting| waiting.add_to(registry));
    }
}

impl Waiting {
    fn push(&mut self, slot: Arc<Slot>, registry: &Registry) {
        if registry.maintenances.covering(self.service.key(), slot.ip(), slot.port()).is_some() {
            slot.set_under_maintenance(true);
        }
        slot.with(|content| {
            self.counts = self.counts + Counts::of(&slot, content);
            self.changed_ms = self.changed_ms.max(content.changed_ms());
        });
        self.slots.reserve_exact(MAX_WAITING - self.slots.len());
        self.slots.push(slot);
    }

    fn add_to(&mut self, registry: &Registry) {
        if self.slots.is_empty() {
            return;
        }
        let key = self.service.key();
        if registry.unlisted.any(key, |_| true) {
            self.slots.iter().for_each(|slot| registry.unlisted.remove(&slot.key(key)));
        }
        let counts = std::mem::take(&mut self.counts);
        let replacing = self.service.add_missing(std::mem::take(&mut self.slots), counts, self.changed_ms);
        registry.instances.fetch_add(counts.instances - replacing.len(), Ordering::Relaxed);
        for slot in replacing {
            registry.apply(Row::Instance(slot.key(key), Some(slot.instance())), 0, false);
        }
    }
}

#[cfg(test)]
mod tests;
