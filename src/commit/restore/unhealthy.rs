//! Carries the health of ephemeral instances from an orderly stop to the next start.
//!
//! Their health is not logged, so the flags in their stored rows are stale. Instead, a node that runs alone writes the
//! unhealthy ones to a file when it stops. A member doesn't, because its peers may hear these clients meanwhile.
//!
//! The file names the stop that it belongs to, so it doesn't count after an earlier release has run in the folder. A
//! start without it is like one after a kill.

use std::collections::BTreeSet;
use std::fs;
use std::io::{ErrorKind, Write};
use std::path::PathBuf;

use serde::{Deserialize, Serialize};

use crate::registry::{Registry, Service, Slot};
use crate::store::{Durability, Options, claim, replace_file};

const FILE: &str = "unhealthy.json";

/// The instances that were unhealthy at a stop, by the hashes under which members compare them.
#[derive(Default, Serialize, Deserialize)]
pub(in crate::commit) struct Unhealthy {
    /// The time with which the store was closed, in Unix ms.
    stopped_ms: u64,
    instances: BTreeSet<(u64, u64)>,
    presumed_dead: BTreeSet<(u64, u64)>,
}

fn path(options: &Options) -> Option<PathBuf> {
    (options.durability != Durability::Off).then(|| options.dir.join(FILE))
}

fn is_member(registry: &Registry) -> bool {
    registry.unlisted().is_kept()
}

impl Unhealthy {
    /// Writes the file for a store that is about to be closed with the time `stopped_ms`.
    pub(in crate::commit) fn write(registry: &Registry, options: &Options, stopped_ms: u64) {
        let Some(path) = path(options).filter(|_| !is_member(registry)) else { return };
        let mut note = Self { stopped_ms, ..Self::default() };
        for service in registry.services() {
            for slot in service.slots().iter().filter(|slot| slot.is_ephemeral() && !slot.with(|known| known.healthy)) {
                let hashes = (service.number(), slot.address());
                note.instances.insert(hashes);
                note.presumed_dead.extend(slot.is_presumed_dead().then_some(hashes));
            }
        }
        if !note.instances.is_empty()
            && let Err(error) = replace_file(&path, |file| file.write_all(&serde_json::to_vec(&note)?))
        {
            tracing::warn!(%error, "{FILE} can't be written, so unhealthy instances are healthy at the next start");
        }
    }

    /// Reads and removes the file. It only counts if the store was last in use at `alive_ms`.
    pub(super) fn take(registry: &Registry, options: &Options, alive_ms: Option<u64>) -> Self {
        let Some(path) = path(options) else { return Self::default() };
        let read = claim::check(&path).and_then(|()| fs::read(&path)).and_then(|bytes| {
            // A file that stays does no harm, because the time of the store moves on.
            let _ = fs::remove_file(&path);
            Ok(serde_json::from_slice::<Self>(&bytes)?)
        });
        if let Some(error) = read.as_ref().err().filter(|error| error.kind() != ErrorKind::NotFound) {
            tracing::warn!(%error, "{FILE} can't be read, so unhealthy instances are healthy until their timeout");
        }
        read.ok().filter(|note| Some(note.stopped_ms) == alive_ms && !is_member(registry)).unwrap_or_default()
    }

    /// Returns whether an instance was unhealthy, and whether it was presumed dead.
    pub(super) fn of(&self, service: &Service, slot: &Slot) -> (bool, bool) {
        if self.instances.is_empty() {
            return (false, false);
        }
        let hashes = (service.number(), slot.address());
        (self.instances.contains(&hashes), self.presumed_dead.contains(&hashes))
    }
}
