//! Notes in a data folder that its data have come from a backup, so that the node can say so.
//!
//! The file is one object of JSON. It also has the time at which a node last ran on the data, as the tail had it then. A
//! start that finds the same time in the tail is the first one.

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
        // The restored data are gone. If the file stays, it only misleads about the date of the new ones.
        let _ = folder.remove(RESTORED);
        return;
    }
    restoration.replaced = restoration.action == RestoreAction::Restored && !folder.find(REPLACED_ROWS).is_empty();
    report.is_first_since_restoration = report.last_alive_ms == alive_ms;
    report.restoration = Some(restoration);
}
