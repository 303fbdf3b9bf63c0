//! Decides the health of restored instances, which holds until their clients are heard.
//!
//! The health of ephemeral instances isn't logged, so the flags in stored rows are stale. After a long downtime, each of
//! them is presumed dead. Otherwise it is healthy, unless the node had taken it from callers. A node keeps two files
//! for its next start, which outlast a kill:
//!
//! | file | names the instances that |
//! |---|---|
//! | [`presumed-dead`](verdicts) | the node has taken from callers |
//! | [`machines.json`](machines) | are on other machines |
//!
//! A member only has the first, with fewer instances, because its peers may hear the clients while it is down.

mod machines;
mod unhealthy;
mod verdicts;

use std::sync::Arc;
use std::time::Instant;

use super::Start;
use crate::commit::batch::{Batch, Stored};
use crate::model::Durability;
use crate::model::command::Presumption;
use crate::model::{Instance, Row};
use crate::registry::{Lookup, Registry, Service, Slot};
use crate::store::Store;
use crate::store::datadir::DataDir;
use unhealthy::Unhealthy;
use verdicts::{Verdict, hash_of};

/// What a node remembers about health for its next start. The committer keeps it up to date.
#[derive(Default)]
pub(in crate::commit) struct HealthNotes {
    /// The folder of `machines`. It is `None` on a member and without a store.
    dir: Option<DataDir>,
    machines: machines::Note,
    /// It is `None` without a store.
    verdicts: Option<verdicts::Note>,
}

impl HealthNotes {
    /// Notes what a batch changes about the health of instances. Call this before it is applied.
    pub(in crate::commit) fn precede(
        &mut self,
        batch: &Batch,
        stored: &Stored,
        registry: &Registry,
        store: &mut Store,
    ) {
        if let Some(note) = &mut self.verdicts {
            note.precede(batch.accepted_steps(stored), matches!(stored, Stored::Yes), registry, store);
        }
    }

    pub(in crate::commit) fn look_after(&mut self, registry: &Registry, store: &mut Store, now: Instant) {
        self.look_after_machines(registry, now);
        self.verdicts.iter_mut().for_each(|note| note.look_after(registry, store, now));
    }

    /// Writes the files anew if the folder has been emptied.
    pub(in crate::commit) fn put_back(&mut self, registry: &Registry, store: &mut Store) {
        self.verdicts.iter_mut().for_each(|note| note.save(registry, store));
        self.forget_saved_machines();
    }
}

impl Start<'_> {
    /// Timeouts start now, because the node heard no heartbeats while it was down.
    pub(super) fn decide_health(&mut self) -> HealthNotes {
        self.registry.begin(self.now_ms);
        let mut notes = HealthNotes::default();
        let mut at_stop = Unhealthy::default();
        if self.options.store.durability != Durability::Off {
            let dir = DataDir::at(&self.options.store.dir);
            notes.verdicts = Some(verdicts::Note::read(dir.clone(), self.registry, &mut self.store));
            if !self.registry.is_member() {
                at_stop = Unhealthy::take(&dir, self.report.last_alive_ms);
                notes.dir = Some(dir);
            }
        }
        let was_long = self.report.downtime_ms.is_some_and(|ms| ms > self.options.max_downtime_ms);
        let machines = notes.read_machines();
        let has_verdicts = was_long || !at_stop.is_empty() || notes.verdicts.iter().any(|note| !note.is_empty());
        let services = if has_verdicts || !machines.is_empty() { self.registry.services() } else { Vec::new() };
        for service in services {
            for slot in service.slots() {
                let needs_signs = || slot.is_ephemeral() && !slot.with(Instance::is_marked);
                if machines.contains(slot.ip()) && needs_signs() {
                    self.registry.note_origin(&slot, true);
                }
                if !has_verdicts {
                    continue;
                }
                let hash = hash_of(&service, &slot);
                let verdict = if was_long && needs_signs() {
                    self.report.unhealthy_until_beat += u64::from(slot.with(Instance::may_be_healthy));
                    Some(Verdict::Dead(Presumption::Restored))
                } else {
                    notes.verdicts.as_ref().and_then(|note| note.verdict(hash)).or(at_stop.verdict(&service, &slot))
                };
                if let Some(verdict) = verdict.filter(|verdict| *verdict == Verdict::ClosedPort || needs_signs()) {
                    uphold(self.registry, &service, &slot, verdict);
                    notes.verdicts.iter_mut().for_each(|note| note.restore(hash, verdict));
                }
            }
        }
        notes.note_restored_machines(self.registry, machines.len());
        // Save before the store records that the node is alive. After that, a further start would see a short downtime.
        notes.verdicts.iter_mut().for_each(|note| note.save(self.registry, &mut self.store));
        notes
    }
}

/// Whether the stored health of an ephemeral instance says nothing, because it only depends on signs of life.
pub(super) fn is_flag_stale(instance: &Instance) -> bool {
    instance.is_listed() && !instance.is_marked() && instance.may_be_healthy()
}

/// Takes a restored instance from callers again.
fn uphold(registry: &Registry, service: &Arc<Service>, slot: &Arc<Slot>, verdict: Verdict) {
    match verdict {
        Verdict::ClosedPort => return slot.set_closed_port(true),
        Verdict::Unhealthy => {}
        Verdict::Silent => _ = slot.decide_fading(slot.last_beat_ms()),
        Verdict::Dead(cause) => _ = slot.presume_dead(slot.last_beat_ms(), cause),
    }
    if slot.with(|known| known.healthy && known.may_be_healthy()) {
        let instance = Arc::new(slot.with(|known| Instance { healthy: false, ..known.clone() }));
        let found = Lookup { service: Some(service.clone()), slot: Some(slot.clone()) };
        registry.apply_found(Row::Instance(slot.key(service.key()), Some(instance)), found, 0, false);
    }
}
