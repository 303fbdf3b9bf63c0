//! Notes in a data folder that its data have come from a backup, so that the node can say so.
//!
//! The file is one object of JSON. It repeats the time at which a node was last alive, which the import has written to the
//! tail. A node that serves updates the tail, so both times are only equal at the first start after the import.

use std::io::{self, Write as _};
use std::path::Path;

use serde::{Deserialize, Serialize};

use super::datadir::DataDir;
use super::datadir::layout::{REPLACED_ROWS, RESTORED};
use crate::model::restart::{Restoration, RestoreAction, RestoreReport};

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
struct Note {
    #[serde(flatten)]
    restoration: Restoration,
    /// `None` if the folder has no store yet.
    alive_ms: Option<u64>,
}

pub(super) fn write(dir: &Path, restoration: &Restoration, alive_ms: Option<u64>) -> io::Result<()> {
    let note = Note { restoration: restoration.clone(), alive_ms };
    DataDir::at(dir).replace(RESTORED, |file| file.write_all(&serde_json::to_vec(&note)?))
}

/// Adds the note in `dir` to the `report` about its store, which is open.
pub(super) fn complete(dir: &Path, report: &mut RestoreReport) {
    let folder = DataDir::at(dir);
    let note = folder.read(RESTORED).and_then(|bytes| Ok(serde_json::from_slice::<Note>(&bytes)?));
    let Ok(Note { mut restoration, alive_ms }) = note else { return };
    if report.created && alive_ms.is_some() {
        // The restored store has been lost since, so the note is no longer true. A failure to remove it loses no data.
        let _ = folder.remove(RESTORED);
        return;
    }
    restoration.replaced = restoration.action == RestoreAction::Restored && !folder.find(REPLACED_ROWS).is_empty();
    report.is_first_since_restoration = report.last_alive_ms == alive_ms;
    report.restoration = Some(restoration);
}
