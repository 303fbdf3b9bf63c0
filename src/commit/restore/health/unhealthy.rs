//! Carries the health of ephemeral instances from an orderly stop to the next start.
//!
//! The file names the stop that it belongs to, so it doesn't count after an earlier release has run in the folder. A
//! start without it is like one after a kill.

use std::collections::BTreeSet;
use std::io::{ErrorKind, Write};

use serde::{Deserialize, Serialize};

use super::{Assumed, HealthNotes};
use crate::model::command::Presumption;
use crate::registry::{Registry, Service, Slot};
use crate::store::datadir::layout::UNHEALTHY;

/// The instances that were unhealthy at a stop, by the hashes under which members compare them.
#[derive(Default, Serialize, Deserialize)]
pub(super) struct Unhealthy {
    /// The time with which the store was closed, in Unix ms.
    stopped_ms: u64,
    instances: BTreeSet<(u64, u64)>,
    /// The note of `presumptions` has these too, but releases up to 0.4.0 only know this file.
    presumed_dead: BTreeSet<(u64, u64)>,
    /// Those of them that an open port may bring back.
    #[serde(default)]
    silent: BTreeSet<(u64, u64)>,
}

impl HealthNotes {
    /// Writes the file for a store that is about to be closed with the time `stopped_ms`.
    pub(in crate::commit) fn write_unhealthy(&self, registry: &Registry, stopped_ms: u64) {
        let Some(dir) = &self.dir else { return };
        let mut note = Unhealthy { stopped_ms, ..Unhealthy::default() };
        for service in registry.services() {
            for slot in service.slots().iter().filter(|slot| slot.is_ephemeral() && !slot.with(|known| known.healthy)) {
                let hashes = (service.number(), slot.address());
                note.instances.insert(hashes);
                note.presumed_dead.extend(slot.is_presumed_dead().then_some(hashes));
                if slot.presumption() == Some(Presumption::Silence) {
                    note.silent.insert(hashes);
                }
            }
        }
        if !note.instances.is_empty()
            && let Err(error) = dir.replace(UNHEALTHY, |file| file.write_all(&serde_json::to_vec(&note)?))
        {
            tracing::warn!(
                %error,
                "{UNHEALTHY} can't be written, so unhealthy instances are healthy at the next start"
            );
        }
    }

    /// Reads and removes the file. It only counts if the store was last in use at `alive_ms`.
    pub(super) fn take_unhealthy(&self, alive_ms: Option<u64>) -> Unhealthy {
        let Some(dir) = &self.dir else { return Unhealthy::default() };
        let read = dir.read(UNHEALTHY).and_then(|bytes| {
            // A file that stays does no harm, because the time of the store moves on.
            let _ = dir.remove(UNHEALTHY);
            Ok(serde_json::from_slice::<Unhealthy>(&bytes)?)
        });
        if let Some(error) = read.as_ref().err().filter(|error| error.kind() != ErrorKind::NotFound) {
            tracing::warn!(
                %error,
                "{UNHEALTHY} can't be read, so unhealthy instances are healthy until their timeout"
            );
        }
        read.ok().filter(|note| Some(note.stopped_ms) == alive_ms).unwrap_or_default()
    }
}

impl Unhealthy {
    pub(super) fn is_empty(&self) -> bool {
        self.instances.is_empty()
    }

    pub(super) fn of(&self, service: &Service, slot: &Slot) -> Assumed {
        if self.is_empty() {
            return Assumed::Healthy;
        }
        match (service.number(), slot.address()) {
            hashes if self.silent.contains(&hashes) => Assumed::Dead(Presumption::Silence),
            hashes if self.presumed_dead.contains(&hashes) => Assumed::Dead(Presumption::Restored),
            hashes if self.instances.contains(&hashes) => Assumed::Unhealthy,
            _ => Assumed::Healthy,
        }
    }
}
