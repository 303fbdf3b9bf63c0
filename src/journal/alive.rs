//! Notes the time up to which a journal is complete, while it has nothing else to write.
//!
//! After a kill, the gap begins at that time. It goes to a [`LivenessMark`], and to a small file beside the database
//! whenever the store has noted its own time on the disk. So both files share one commit of the file system, and a
//! start that has no liveness marks can still compare them.

use std::fs;
use std::io;
use std::path::Path;

use super::database::Marks;
use crate::os::files::AtOffset;
use crate::os::liveness::LivenessMark;
use crate::os::rights::WithMode;
use crate::store::datadir::DataDir;
use crate::store::datadir::layout::{JOURNAL, JOURNAL_ALIVE};

/// Writes the notes.
#[derive(Default)]
pub(super) struct Alive {
    liveness_mark: LivenessMark,
    /// The store's time when the file was last written.
    store_ms: Option<u64>,
}

impl Alive {
    /// Notes the time of `marks` for the journal in `dir`. `store_ms` is the time that the store has on the disk.
    pub(super) fn note(&mut self, dir: &Path, marks: &Marks, store_ms: u64) -> io::Result<()> {
        let dir = DataDir::at(dir);
        let journal = dir.checked_path(JOURNAL)?;
        let state = marks.state_name();
        let has_liveness_mark = self.liveness_mark.write(&journal, state.as_bytes(), marks.until_ms);
        if self.store_ms.replace(store_ms) == Some(store_ms) && has_liveness_mark {
            return Ok(());
        }
        let file =
            dir.open(JOURNAL_ALIVE, |options| options.write(true).create(true).truncate(false).with_mode(0o640))?;
        file.write_whole_at(format!("{state} {:020}\n", marks.until_ms).as_bytes(), 0)
    }
}

/// Returns the latest time that was noted for the journal in `dir` while it had these `marks`.
pub(super) fn read(dir: &Path, marks: &Marks) -> Option<u64> {
    let state = marks.state_name();
    let text = fs::read_to_string(dir.join(JOURNAL_ALIVE)).unwrap_or_default();
    let on_disk = text.strip_prefix(&state).and_then(|time| time.trim().parse().ok());
    on_disk.max(liveness_mark_ms(dir, marks))
}

/// Returns the time of the liveness mark alone. If there is one, no transaction after these `marks` has been lost.
pub(super) fn liveness_mark_ms(dir: &Path, marks: &Marks) -> Option<u64> {
    LivenessMark::read(&dir.join(JOURNAL), marks.state_name().as_bytes())
}
