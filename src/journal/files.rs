//! Notices when the file of the journal is replaced, and sets one aside that can't be used.

use std::fs;
use std::io::{self, Write};
use std::path::Path;

use super::database::{Database, is_passing};
use crate::os::files::Identity;
use crate::os::sync::sync_file;
use crate::store::datadir::DataDir;
use crate::store::datadir::layout::{JOURNAL, JOURNAL_DAMAGED, JOURNAL_PROBE, Name, Size};

/// This is more than opening a journal writes.
const PROBE_BYTES: usize = 256 << 10;

pub(super) fn identity(dir: &Path) -> Option<Identity> {
    Identity::at(&dir.join(JOURNAL))
}

/// Whether the journal in `dir` can't be written although a new file beside it can. The error doesn't matter then.
pub(super) fn is_at_fault(dir: &Path) -> bool {
    let fails = || {
        let written = Database::open(Some(dir)).and_then(|mut database| database.commit_with(|_| Ok(())));
        written.is_err_and(|error| !is_passing(&error))
    };
    // The disk may have recovered just before the probe.
    fails() && probe(&DataDir::at(dir)).is_ok() && fails()
}

fn probe(dir: &DataDir) -> io::Result<()> {
    let mut file = dir.create_file(JOURNAL_PROBE)?;
    dir.remove(JOURNAL_PROBE)?;
    // SQLite has four files open at once, and the process may be near its limit.
    let _more = [file.try_clone()?, file.try_clone()?, file.try_clone()?, file.try_clone()?];
    file.write_all(&vec![1; PROBE_BYTES])?;
    sync_file(&file)
}

/// Gives the journal in `dir` the name for a damaged one. Returns whether its own name is free then.
pub(super) fn set_aside(dir: &Path) -> bool {
    let dir = DataDir::at(dir);
    let Ok(path) = dir.checked_path(JOURNAL) else { return false };
    let remove = |name: &Name| dir.remove(name).or_else(|_| dir.remove_empty_folder(name)).is_ok();
    let rename = || dir.rename(JOURNAL, JOURNAL_DAMAGED).is_ok();
    // A folder and a file don't replace each other.
    (fs::symlink_metadata(path).is_err() || rename() || (remove(JOURNAL_DAMAGED) && rename()))
        && dir.counting_for(Size::Journal).all(|name| name == *JOURNAL_DAMAGED || remove(&name))
}
