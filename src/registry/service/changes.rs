//! Changes the settings, the clusters and the instances of one service.

use std::collections::HashSet;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use super::{Service, hash_slot};
use crate::model::{ClusterSettings, Instance, InstanceKey, ServiceSettings};
use crate::registry::change::Before;
use crate::registry::lists::Lists;
use crate::registry::slot::{Derived, Slot};
use crate::registry::{Maintenances, fitting_capacity};

impl Service {
    /// Increases the version (number of changes) of the service, and drops the lists and checksums that were kept for
    /// later requests. Every change calls this method while `state` is locked for writing.
    fn changed(&self) {
        self.version.fetch_add(1, Ordering::Release);
        *self.lists.write() = Lists::default();
    }

    /// Drops the kept lists, because they depend on a flag of a slot that has changed.
    pub(crate) fn drop_lists(&self) {
        let _locked = self.state.write();
        self.changed();
    }

    /// Adds an instance, or replaces its content if it exists. `found` is the result of an earlier search for the
    /// instance. Returns the instance and what was registered before. If the instance is new or `renew` is set, its
    /// client counts as alive at `now_ms`.
    pub(in crate::registry) fn put(
        &self,
        key: &InstanceKey,
        found: Option<Arc<Slot>>,
        instance: Arc<Instance>,
        now_ms: u64,
        renew: bool,
        maintenances: &Maintenances,
    ) -> (Arc<Slot>, Before) {
        let mut state = self.state.write();
        if let Some(slot) = state.current(key, found) {
            let digest = slot.digest();
            if !instance.healthy {
                // Once the instance is unhealthy, `heard_ms` ignores reports from other nodes that the client is alive.
                // So first save the time at which the client was last known to be alive.
                slot.hear(self.heard_ms(&slot));
            }
            slot.with(|before| state.numbers.note(key.ephemeral, Some(before), Some(&instance)));
            let before = slot.set(instance);
            self.digest.fetch_add(slot.digest().wrapping_sub(digest), Ordering::Relaxed);
            if renew {
                slot.touch(now_ms);
            }
            self.changed();
            return (slot, Before::Other(before));
        }
        state.numbers.note(key.ephemeral, None, Some(&instance));
        let name = state.ensure_cluster(&key.cluster).name.clone();
        let derived = Derived::of(&instance);
        let born = self.version.load(Ordering::Relaxed);
        let slot = Arc::new(Slot::new(name, key.into(), instance, derived, now_ms, born));
        if maintenances.covering(&self.key, &key.ip, key.port).is_some() {
            slot.set_under_maintenance(true);
        }
        self.digest.fetch_add(slot.digest(), Ordering::Relaxed);
        state.insert(hash_slot(&slot), slot.clone());
        self.changed();
        (slot, Before::Missing)
    }

    /// Adds instances whose ids are no numbers. Returns those whose address is taken, which it leaves out.
    pub(in crate::registry) fn add_missing(&self, slots: Vec<Arc<Slot>>) -> Vec<Arc<Slot>> {
        let mut state = self.state.write();
        state.slots.reserve(slots.len(), hash_slot);
        // This short loop comes first, because it has the memory of all slots fetched at once.
        self.digest.fetch_add(slots.iter().map(|slot| slot.digest()).fold(0, u64::wrapping_add), Ordering::Relaxed);
        let hashes: Vec<_> = slots.iter().map(hash_slot).collect();
        let mut left_out = Vec::new();
        for (slot, hash) in slots.into_iter().zip(hashes) {
            if state.find_hashed(hash, slot.cluster(), slot.ip(), slot.port(), slot.is_ephemeral()).is_some() {
                self.digest.fetch_sub(slot.digest(), Ordering::Relaxed);
                left_out.push(slot);
            } else {
                state.insert(hash, slot);
            }
        }
        self.changed();
        left_out
    }

    /// Removes an instance and returns it, or returns `None` if there is no such instance. `found` is the result of an
    /// earlier search for the instance.
    pub(in crate::registry) fn remove(&self, key: &InstanceKey, found: Option<Arc<Slot>>) -> Option<Arc<Slot>> {
        let mut state = self.state.write();
        let wanted = state.current(key, found)?;
        let entry = state.slots.find_entry(hash_slot(&wanted), |slot| Arc::ptr_eq(slot, &wanted)).ok()?;
        entry.remove();
        wanted.with(|before| state.numbers.note(key.ephemeral, Some(before), None));
        let capacity = fitting_capacity(state.slots.len(), state.slots.capacity());
        state.slots.shrink_to(capacity, hash_slot);
        state.persistent -= usize::from(!wanted.is_ephemeral());
        state.ensure_cluster(wanted.cluster()).instances -= 1;
        self.digest.fetch_sub(wanted.digest(), Ordering::Relaxed);
        wanted.retire();
        self.changed();
        Some(wanted)
    }

    pub(in crate::registry) fn set_settings(&self, settings: Arc<ServiceSettings>) {
        let mut state = self.state.write();
        state.settings = Some(settings);
        self.changed();
    }

    /// Removes the stored settings of the service, so that the default settings apply again.
    pub(in crate::registry) fn reset_settings(&self) {
        let mut state = self.state.write();
        state.settings = None;
        self.changed();
    }

    pub(in crate::registry) fn set_cluster(&self, name: &Arc<str>, settings: Option<Arc<ClusterSettings>>) {
        let mut state = self.state.write();
        state.ensure_cluster(name).settings = settings;
        self.changed();
    }

    /// Whether the service has no instances, no clusters and no stored settings, so that it can be removed without
    /// losing anything.
    pub(in crate::registry) fn is_unused(&self) -> bool {
        let state = self.state.read();
        state.slots.is_empty() && state.clusters.is_empty() && state.settings.is_none()
    }

    /// The names of the clusters that have neither instances nor settings.
    pub(crate) fn idle_clusters(&self) -> HashSet<Arc<str>> {
        let state = self.state.read();
        state.clusters.iter().filter(|cluster| cluster.is_idle()).map(|cluster| cluster.name.clone()).collect()
    }

    /// Removes the clusters in `names`. A cluster stays if it has an instance or settings by now.
    pub(in crate::registry) fn remove_idle_clusters(&self, names: &HashSet<Arc<str>>) {
        let mut state = self.state.write();
        state.clusters.retain(|cluster| !cluster.is_idle() || !names.contains(&cluster.name));
        state.clusters.shrink_to_fit();
        self.changed();
    }
}
