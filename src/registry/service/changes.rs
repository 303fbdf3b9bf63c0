//! Changes the settings, the clusters and the instances of one service.

use std::collections::HashSet;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use super::{Service, State, hash_slot};
use crate::model::{ClusterSettings, Instance, InstanceKey, ServiceSettings};
use crate::registry::addresses::Addresses;
use crate::registry::change::Before;
use crate::registry::lists::Lists;
use crate::registry::slot::{Derived, Slot};
use crate::registry::{Counts, Registry, fitting_capacity};

impl Service {
    /// Increases the version (number of changes) of the service, and drops the lists and checksums that were kept for
    /// later requests. Every change calls this method while `state` is locked for writing.
    fn changed(&self) {
        self.version.fetch_add(1, Ordering::Release);
        *self.lists.write() = Lists::default();
    }

    /// Updates the numbers of the service and of its namespace, after some instances have `left` and others have `come`.
    fn recount(&self, state: &mut State, left: Counts, come: Counts) {
        if left == come {
            return;
        }
        let after = state.counts + come - left;
        self.census.note(&self.key.name, std::mem::replace(&mut state.counts, after), after);
        if after.instances == 0 {
            state.changed_ms = 0;
        }
    }

    /// Puts all instances into the index by address, unless it has them already.
    pub(in crate::registry) fn join_index(self: &Arc<Self>, addresses: &Addresses) {
        self.index_all(&mut self.state.write(), addresses);
    }

    fn index_all(self: &Arc<Self>, state: &mut State, addresses: &Addresses) {
        if !std::mem::replace(&mut state.is_indexed, true) {
            state.slots.iter().for_each(|slot| slot.with(|content| addresses.note(self, slot, [None, Some(content)])));
        }
    }

    /// Tells the index by address, if there is one, of a change that `state` has already.
    #[inline]
    fn reindex(
        self: &Arc<Self>,
        state: &mut State,
        addresses: &Addresses,
        slot: &Arc<Slot>,
        before: Option<&Instance>,
    ) {
        if state.is_indexed {
            let after = if slot.is_gone() { None } else { Some(slot.instance()) };
            addresses.note(self, slot, [before, after.as_deref()]);
        } else if addresses.is_wanted() {
            self.index_all(state, addresses);
        }
    }

    /// Gives each of `slots` the flag that `is_covered` returns for it. Returns those whose flag has changed.
    pub(in crate::registry) fn set_maintenances(
        &self,
        mut slots: Vec<Arc<Slot>>,
        is_covered: impl Fn(&Slot) -> bool,
    ) -> Vec<Arc<Slot>> {
        slots.retain(|slot| is_covered(slot) != slot.is_under_maintenance());
        if !slots.is_empty() {
            let mut state = self.state.write();
            let count = || slots.iter().map(|slot| Counts::of_slot(slot)).sum();
            let before = count();
            slots.iter().for_each(|slot| slot.set_under_maintenance(!slot.is_under_maintenance()));
            self.recount(&mut state, before, count());
            self.changed();
        }
        slots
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
        self: &Arc<Self>,
        key: &InstanceKey,
        found: Option<Arc<Slot>>,
        instance: Arc<Instance>,
        now_ms: u64,
        renew: bool,
        registry: &Registry,
    ) -> (Arc<Slot>, Before) {
        let mut state = self.state.write();
        state.changed_ms = state.changed_ms.max(instance.changed_ms());
        if let Some(slot) = state.current(key, found) {
            let digest = slot.digest();
            if !instance.healthy {
                // Once the instance is unhealthy, `heard_ms` ignores reports from other nodes that the client is alive.
                // So first save the time at which the client was last known to be alive.
                slot.hear(self.heard_ms(&slot));
            }
            slot.with(|before| state.numbers.note(key.ephemeral, Some(before), Some(&instance)));
            let come = Counts::of(&slot, &instance);
            let before = slot.set(instance);
            self.recount(&mut state, Counts::of(&slot, &before), come);
            self.reindex(&mut state, &registry.addresses, &slot, Some(&before));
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
        if registry.maintenances.covering(&self.key, &key.ip, key.port).is_some() {
            slot.set_under_maintenance(true);
        }
        self.digest.fetch_add(slot.digest(), Ordering::Relaxed);
        state.insert(hash_slot(&slot), slot.clone());
        self.recount(&mut state, Counts::default(), Counts::of_slot(&slot));
        self.reindex(&mut state, &registry.addresses, &slot, None);
        self.changed();
        (slot, Before::Missing)
    }

    /// Adds instances whose ids are no numbers. Returns those whose address is taken, which it leaves out. The caller
    /// has counted them, and found their latest change, while their contents were at hand. There must be no index by
    /// address yet.
    pub(in crate::registry) fn add_missing(
        &self,
        slots: Vec<Arc<Slot>>,
        come: Counts,
        changed_ms: u64,
    ) -> Vec<Arc<Slot>> {
        let mut state = self.state.write();
        state.changed_ms = state.changed_ms.max(changed_ms);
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
        self.recount(&mut state, left_out.iter().map(|slot| Counts::of_slot(slot)).sum(), come);
        self.changed();
        left_out
    }

    /// Removes an instance and returns it, or returns `None` if there is no such instance. `found` is the result of an
    /// earlier search for the instance.
    pub(in crate::registry) fn remove(
        self: &Arc<Self>,
        key: &InstanceKey,
        found: Option<Arc<Slot>>,
        addresses: &Addresses,
    ) -> Option<Arc<Slot>> {
        let mut state = self.state.write();
        let wanted = state.current(key, found)?;
        let entry = state.slots.find_entry(hash_slot(&wanted), |slot| Arc::ptr_eq(slot, &wanted)).ok()?;
        entry.remove();
        if self.heard_ms(&wanted) > 0 {
            self.is_known.store(true, Ordering::Relaxed);
        }
        wanted.with(|before| state.numbers.note(key.ephemeral, Some(before), None));
        let capacity = fitting_capacity(state.slots.len(), state.slots.capacity());
        state.slots.shrink_to(capacity, hash_slot);
        self.recount(&mut state, Counts::of_slot(&wanted), Counts::default());
        state.ensure_cluster(wanted.cluster()).instances -= 1;
        self.digest.fetch_sub(wanted.digest(), Ordering::Relaxed);
        wanted.retire();
        self.reindex(&mut state, addresses, &wanted, Some(&wanted.instance()));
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
