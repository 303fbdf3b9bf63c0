//! Notices when the file of the journal is replaced, and sets a damaged one aside.
//!
//! SQLite finds the log of a database by its name alone. It would apply this node's log to another journal that has
//! been moved or copied into place, and so destroy it.

use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::time::SystemTime;

use super::database::{DAMAGED_FILE, FILE, LOG_FILE};
use crate::commit::claim;
use crate::commit::room::JOURNAL_FILES;

/// What shows that a file has changed. The file is not opened, because closing it would release SQLite's locks.
#[derive(Clone, Copy, PartialEq, Eq)]
struct Look {
    identity: (u64, u64),
    bytes: u64,
    modified: SystemTime,
}

fn look(dir: &Path, name: &str) -> Option<Look> {
    let found = fs::metadata(dir.join(name)).ok()?;
    Some(Look { identity: (found.dev(), found.ino()), bytes: found.len(), modified: found.modified().ok()? })
}

/// The database and its log as this node has last left them.
#[derive(Clone, Copy)]
pub(super) struct OwnFiles {
    database: Look,
    log: Option<Look>,
}

impl OwnFiles {
    pub(super) fn in_folder(dir: &Path) -> Option<Self> {
        Some(Self { database: look(dir, FILE)?, log: look(dir, LOG_FILE) })
    }

    /// Whether another file has the name of the database.
    pub(super) fn is_replaced(&self, dir: &Path) -> bool {
        look(dir, FILE).is_some_and(|found| found.identity != self.database.identity)
    }

    /// Removes this node's log if it lies beside another database.
    pub(super) fn remove_stray_log(&self, dir: &Path) {
        let is_own = self.log.is_some() && look(dir, LOG_FILE) == self.log;
        if is_own
            && look(dir, FILE).is_some_and(|found| found != self.database)
            && let Err(error) = fs::remove_file(dir.join(LOG_FILE))
        {
            tracing::debug!(%error, "{LOG_FILE} belongs to an earlier journal but can't be removed");
        }
    }
}

/// Gives the journal in `dir` the name for a damaged one. Returns whether its own name is free then.
pub(super) fn set_aside(dir: &Path) -> bool {
    if claim::check(dir).is_err() {
        return false;
    }
    // Some of the files may be missing.
    let _ = fs::rename(dir.join(FILE), dir.join(DAMAGED_FILE));
    JOURNAL_FILES.iter().filter(|name| **name != DAMAGED_FILE).all(|name| {
        let _ = fs::remove_file(dir.join(name));
        !dir.join(name).exists()
    })
}
