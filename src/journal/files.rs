//! Notices when the file of the journal is replaced, and sets one aside that can't be used.

use std::fs::{self, File};
use std::io::{self, Write};
use std::path::Path;

use super::database::{DAMAGED_FILE, Database, FILE, is_passing};
use crate::os::files::Identity;
use crate::os::names;
use crate::os::sync::sync_file;
use crate::store::budget::JOURNAL_FILES;
use crate::store::datadir::fence;

const PROBE_FILE: &str = "journal.db-probe";
/// This is more than opening a journal writes.
const PROBE_BYTES: usize = 256 << 10;

pub(super) fn identity(dir: &Path) -> Option<Identity> {
    Identity::at(&dir.join(FILE))
}

/// Whether the journal in `dir` can't be written although a new file beside it can. The error doesn't matter then.
pub(super) fn is_at_fault(dir: &Path) -> bool {
    let fails = || {
        let written = Database::open(Some(dir)).and_then(|mut database| database.commit_with(|_| Ok(())));
        written.is_err_and(|error| !is_passing(&error))
    };
    // The disk may have recovered just before the probe.
    fails() && probe(dir).is_ok() && fails()
}

fn probe(dir: &Path) -> io::Result<()> {
    fence::check(dir)?;
    let mut file = File::create(dir.join(PROBE_FILE))?;
    fs::remove_file(dir.join(PROBE_FILE))?;
    // SQLite has four files open at once, and the process may be near its limit.
    let _more = [file.try_clone()?, file.try_clone()?, file.try_clone()?, file.try_clone()?];
    file.write_all(&vec![1; PROBE_BYTES])?;
    sync_file(&file)
}

/// Gives the journal in `dir` the name for a damaged one. Returns whether its own name is free then.
pub(super) fn set_aside(dir: &Path) -> bool {
    let is_there = |name: &str| fs::symlink_metadata(dir.join(name)).is_ok();
    let remove = |name: &str| fs::remove_file(dir.join(name)).or_else(|_| fs::remove_dir(dir.join(name))).is_ok();
    let rename = || names::rename(&dir.join(FILE), &dir.join(DAMAGED_FILE)).is_ok();
    // A folder and a file don't replace each other.
    fence::check(dir).is_ok()
        && (!is_there(FILE) || rename() || (remove(DAMAGED_FILE) && rename()))
        && JOURNAL_FILES.iter().all(|name| *name == DAMAGED_FILE || !is_there(name) || remove(name))
}
