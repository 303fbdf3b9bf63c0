//! Lets a single node remember which of its instances are on other machines, so that it notices an isolation that
//! begins before it has heard them.
//!
//! The file is a JSON array of their addresses, and only exists while there are any. A node that lacks the file lets the
//! restored instances expire as if its network worked.

use std::io::{ErrorKind, Write};
use std::time::{Duration, Instant};

use foldhash::HashSet;

use super::HealthNotes;
use crate::registry::Registry;
use crate::store::datadir::layout::MACHINES;

/// The file is written at most at this interval, and a further one for each [`ADDRESSES_PER_PAUSE`] addresses.
const PAUSE: Duration = Duration::from_secs(1);
const ADDRESSES_PER_PAUSE: usize = 10_000;

#[derive(Default)]
pub(super) struct Note {
    /// The version of the addresses in the file, or `None` if it is outdated.
    version: Option<u64>,
    /// The earliest time of the next write.
    due: Option<Instant>,
    has_failed: bool,
}

impl HealthNotes {
    /// Returns the addresses that the last run has noted.
    pub(super) fn read_machines(&self) -> HashSet<Box<str>> {
        let Some(dir) = &self.dir else { return HashSet::default() };
        let read = dir.read(MACHINES).and_then(|bytes| Ok(serde_json::from_slice(&bytes)?));
        read.unwrap_or_else(|error| {
            if error.kind() != ErrorKind::NotFound {
                tracing::warn!(%error, "{MACHINES} can't be read, so the restored instances expire without a network");
            }
            HashSet::default()
        })
    }

    /// Spares the first write if each of the `noted` addresses still has an instance.
    pub(super) fn note_restored_machines(&mut self, registry: &Registry, noted: usize) {
        if registry.machines().len() == noted {
            self.machines.version = Some(registry.machines().version());
        }
    }

    pub(super) fn look_after_machines(&mut self, registry: &Registry, now: Instant) {
        if self.machines.due.is_none_or(|due| now >= due) {
            self.save_machines(registry);
            let further = u32::try_from(registry.machines().len() / ADDRESSES_PER_PAUSE).unwrap_or_default();
            self.machines.due = Some(now + PAUSE * (1 + further));
        }
    }

    /// Lets the next look write the file anew, because the folder may have been emptied.
    pub(super) fn forget_saved_machines(&mut self) {
        self.machines.version = None;
    }

    /// Writes the file if it is outdated. After a failure, the next look tries again.
    pub(in crate::commit) fn save_machines(&mut self, registry: &Registry) {
        let Some(dir) = &self.dir else { return };
        // The version is read first, so that the addresses are never older than it.
        let version = Some(registry.machines().version());
        if self.machines.version == version {
            return;
        }
        let addresses = registry.machines().addresses();
        let saved = if addresses.is_empty() {
            dir.remove(MACHINES).or_else(|error| if error.kind() == ErrorKind::NotFound { Ok(()) } else { Err(error) })
        } else {
            dir.replace(MACHINES, |file| file.write_all(&serde_json::to_vec(&addresses)?))
        };
        match &saved {
            Ok(()) => self.machines.version = version,
            Err(_) if self.machines.has_failed => {}
            Err(error) => {
                tracing::warn!(%error, "{MACHINES} can't be written, so a start without a network may lose instances")
            }
        }
        self.machines.has_failed = saved.is_err();
    }
}
