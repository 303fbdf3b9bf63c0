//! Reads the file `unhealthy.json`, in which releases up to 0.7.0 have noted the health of ephemeral instances at an
//! orderly stop. The start moves its content into the note of [`verdicts`](super::verdicts).

use std::collections::BTreeSet;
use std::io::ErrorKind;

use serde::Deserialize;

use super::verdicts::Verdict;
use crate::model::command::Presumption;
use crate::registry::{Service, Slot};
use crate::store::datadir::DataDir;
use crate::store::datadir::layout::UNHEALTHY;

/// The instances that were unhealthy at a stop, by the hashes under which members compare them.
#[derive(Default, Deserialize)]
pub(super) struct Unhealthy {
    /// The time with which the store was closed, in Unix ms.
    stopped_ms: u64,
    instances: BTreeSet<(u64, u64)>,
    presumed_dead: BTreeSet<(u64, u64)>,
    /// Those of them that an open port may bring back.
    #[serde(default)]
    silent: BTreeSet<(u64, u64)>,
}

impl Unhealthy {
    /// Reads and removes the file. It only counts if the store was last in use at `alive_ms`.
    pub(super) fn take(dir: &DataDir, alive_ms: Option<u64>) -> Self {
        let read = dir.read(UNHEALTHY).and_then(|bytes| {
            // A file that stays does no harm, because the time of the store moves on.
            let _ = dir.remove(UNHEALTHY);
            Ok(serde_json::from_slice::<Self>(&bytes)?)
        });
        if let Some(error) = read.as_ref().err().filter(|error| error.kind() != ErrorKind::NotFound) {
            tracing::warn!(
                %error,
                "{UNHEALTHY} can't be read, so unhealthy instances are healthy until their timeout"
            );
        }
        read.ok().filter(|note| Some(note.stopped_ms) == alive_ms).unwrap_or_default()
    }

    pub(super) fn is_empty(&self) -> bool {
        self.instances.is_empty()
    }

    pub(super) fn verdict(&self, service: &Service, slot: &Slot) -> Option<Verdict> {
        if self.is_empty() {
            return None;
        }
        match (service.number(), slot.address()) {
            hashes if self.silent.contains(&hashes) => Some(Verdict::Dead(Presumption::Silence)),
            hashes if self.presumed_dead.contains(&hashes) => Some(Verdict::Dead(Presumption::Restored)),
            hashes if self.instances.contains(&hashes) => Some(Verdict::Unhealthy),
            _ => None,
        }
    }
}
