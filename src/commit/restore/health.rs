//! Decides the health of restored ephemeral instances, which holds until their clients are heard.
//!
//! That health changes too often to be logged, so the flags in stored rows are stale. After a long downtime, every
//! instance is presumed dead. Otherwise it is healthy, unless one of the first two files of [`HealthNotes`] names it:
//!
//! | file | names the instances that | is written | outlasts |
//! |---|---|---|---|
//! | [`presumed-dead`](presumptions) | are presumed dead | while the node runs | a kill |
//! | [`unhealthy.json`](unhealthy) | are unhealthy | at an orderly stop | only that stop |
//! | [`machines.json`](machines) | are on other machines | while the node runs | a kill |
//!
//! A member has none of these files, because its peers may hear the clients while it is down.

mod machines;
mod presumptions;
mod unhealthy;

use std::sync::Arc;
use std::time::Instant;

use foldhash::HashMap;

use super::Start;
use crate::model::Durability;
use crate::model::command::Presumption;
use crate::model::{Instance, Row};
use crate::registry::{Lookup, Registry, Service, Slot};
use crate::store::datadir::DataDir;

/// The health of a restored ephemeral instance until its client is heard.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Assumed {
    Healthy,
    Unhealthy,
    Dead(Presumption),
}

/// What a node remembers about health for its next start. The committer keeps it up to date.
#[derive(Default)]
pub(in crate::commit) struct HealthNotes {
    /// The folder of the files. It is `None` on a member, and without a store.
    dir: Option<DataDir>,
    machines: machines::Note,
    /// The instances in `presumed-dead`, by the values of their cells. All fields below describe that file too.
    cells: HashMap<u64, presumptions::Cell>,
    /// The number of cells that the file had when it was last saved.
    capacity: usize,
    /// Whether the file may lack an instance that is presumed dead.
    is_behind: bool,
    /// Whether the last look has found no noted instance that is still presumed dead.
    is_obsolete: bool,
    looked: Option<Instant>,
}

impl Start<'_> {
    /// Timeouts start now, because the node heard no heartbeats while it was down.
    pub(super) fn decide_health(&mut self) -> HealthNotes {
        self.registry.begin(self.now_ms);
        let has_notes = self.options.store.durability != Durability::Off && !self.registry.is_member();
        let mut notes = HealthNotes { dir: has_notes.then(|| DataDir::at(&self.options.store.dir)), ..<_>::default() };
        let at_stop = notes.take_unhealthy(self.report.last_alive_ms);
        notes.read_presumptions(&mut self.store);
        let was_long = self.report.downtime_ms.is_some_and(|ms| ms > self.options.max_downtime_ms);
        let machines = notes.read_machines();
        let is_any_named = was_long || !at_stop.is_empty() || !notes.cells.is_empty() || !machines.is_empty();
        let services = if is_any_named { self.registry.services() } else { Vec::new() };
        for service in services {
            for slot in service.slots() {
                if !slot.is_ephemeral() || slot.with(Instance::is_marked) {
                    continue;
                }
                if machines.contains(slot.ip()) {
                    self.registry.note_origin(&slot, true);
                }
                let cause = if was_long { Some(Presumption::Restored) } else { notes.presumption(&service, &slot) };
                let assumed = cause.map_or_else(|| at_stop.of(&service, &slot), Assumed::Dead);
                notes.is_behind |= matches!(assumed, Assumed::Dead(_));
                self.report.unhealthy_until_beat += u64::from(was_long && slot.with(Instance::may_be_healthy));
                assume(self.registry, &service, &slot, assumed);
            }
        }
        notes.note_restored_machines(self.registry, machines.len());
        // Save before the store records that the node is alive. After that, a further start would see a short downtime.
        notes.save_presumptions(self.registry, &mut self.store);
        notes
    }
}

/// Whether the stored health of an ephemeral instance says nothing, because it only depends on signs of life.
pub(super) fn is_flag_stale(instance: &Instance) -> bool {
    instance.is_listed() && !instance.is_marked() && instance.may_be_healthy()
}

/// Gives a restored ephemeral instance the health that is `assumed` for it.
fn assume(registry: &Registry, service: &Arc<Service>, slot: &Arc<Slot>, assumed: Assumed) {
    if assumed != Assumed::Healthy && slot.with(|known| known.healthy && known.may_be_healthy()) {
        let instance = Arc::new(slot.with(|known| Instance { healthy: false, ..known.clone() }));
        let found = Lookup { service: Some(service.clone()), slot: Some(slot.clone()) };
        registry.apply_found(Row::Instance(slot.key(service.key()), Some(instance)), found, 0, false);
    }
    if let Assumed::Dead(cause) = assumed {
        slot.presume_dead(slot.last_beat_ms(), cause);
    }
}
