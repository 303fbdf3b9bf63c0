//! Locks a data folder, so that only one process at a time can write to it.

use std::fs::File;
use std::io::Read;
use std::path::Path;

use super::layout::LOCK;
use super::unusable;
use crate::error::Result;
use crate::os::files::is_same_file;
use crate::os::locks::{self, LockedFile};
use crate::store::StoreError;

/// The lock on a data folder. It is released when this value is dropped, and by the operating system when the process
/// dies.
#[derive(Debug)]
pub(in crate::store) struct Lock(Option<LockedFile>);

/// Whether a process has locked the data folder `dir`.
pub(crate) fn is_locked(dir: &Path) -> bool {
    Lock::is_taken(dir)
}

impl Lock {
    /// Locks the folder `dir`. If another process holds the lock, the error names that process.
    pub(in crate::store) fn take(dir: &Path) -> Result<Self> {
        Self::try_take(dir).map_err(StoreError::into_setup)
    }

    /// Like [`take`](Self::take), but the error says whether the disk is full.
    pub(in crate::store) fn try_take(dir: &Path) -> Result<Self, StoreError> {
        let path = dir.join(LOCK);
        let Some(mut file) = LockedFile::take(&path).map_err(|error| unusable(dir, &error))? else {
            let mut process = String::new();
            // The process ID is only used in the error message, so a failure to read it doesn't matter.
            let _ = File::open(&path).and_then(|file| file.take(20).read_to_string(&mut process));
            let process = process.trim();
            let process = if process.is_empty() { String::new() } else { format!(" (process {process})") };
            return Err(StoreError::Other(format!(
                "the data folder {} is in use by another process{process}",
                dir.display()
            )));
        };
        // Write the ID of this process to the lock file. Other processes show the ID in their error message when they
        // find the folder locked. The write may fail on a full disk, which does no harm.
        let _ = file.fill(&format!("{}\n", std::process::id()));
        Ok(Self(Some(file)))
    }

    pub(in crate::store) fn release(&mut self) {
        self.0 = None;
    }

    /// Whether a process has locked the folder `dir`. This check changes nothing.
    pub(in crate::store) fn is_taken(dir: &Path) -> bool {
        locks::is_locked(&dir.join(LOCK))
    }

    /// Whether the locked file still exists in `dir`. It doesn't when somebody has removed the folder or mounted
    /// another disk over it.
    pub(in crate::store) fn is_in_place(&self, dir: &Path) -> bool {
        self.0.as_ref().is_some_and(|locked| is_same_file(locked.file(), &dir.join(LOCK)))
    }
}
