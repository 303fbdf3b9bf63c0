//! Locks a data folder, so that only one process at a time can write to it.

use std::fs::{File, OpenOptions, TryLockError};
use std::io::{Read, Write};
use std::path::Path;

use super::folder::{is_same_file, unusable};
use crate::error::{Error, Result};

const NAME: &str = "lock";

/// The lock on a data folder. It is released when this value is dropped, and by the operating system when the process
/// dies.
#[derive(Debug)]
pub(super) struct Lock(File);

impl Drop for Lock {
    fn drop(&mut self) {
        // Unlock explicitly instead of only closing the file. A child process that is just being started may share the
        // file handle, and would then still hold the lock.
        self.release();
    }
}

/// Whether a process has locked the data folder `dir`.
pub(crate) fn is_locked(dir: &Path) -> bool {
    Lock::is_held(dir)
}

impl Lock {
    /// Locks the folder `dir`. If another process holds the lock, the error names that process.
    pub(super) fn take(dir: &Path) -> Result<Self> {
        let unusable = |error| unusable(dir, &error);
        let options = OpenOptions::new().read(true).write(true).create(true).truncate(false).to_owned();
        let mut file = options.open(dir.join(NAME)).map_err(unusable)?;
        match file.try_lock() {
            Ok(()) => {}
            Err(TryLockError::Error(error)) => return Err(unusable(error)),
            Err(TryLockError::WouldBlock) => {
                let mut holder = String::new();
                // The process ID is only used in the error message, so a failure to read it doesn't matter.
                let _ = (&mut file).take(20).read_to_string(&mut holder);
                let holder = holder.trim();
                let holder = if holder.is_empty() { String::new() } else { format!(" (process {holder})") };
                return Err(Error::Setup(format!(
                    "the data folder {} is in use by another process{holder}",
                    dir.display()
                )));
            }
        }
        // Write the ID of this process to the lock file. Other processes show the ID in their error message when they
        // find the folder locked. The write may fail on a full disk, which does no harm.
        let _ = file.set_len(0).and_then(|()| writeln!(file, "{}", std::process::id()));
        Ok(Self(file))
    }

    pub(super) fn release(&self) {
        // If this fails, the lock ends with the process.
        let _ = self.0.unlock();
    }

    /// Whether a process has locked the folder `dir`. This check changes nothing.
    pub(super) fn is_held(dir: &Path) -> bool {
        let Ok(file) = File::open(dir.join(NAME)) else { return false };
        let is_held = matches!(file.try_lock_shared(), Err(TryLockError::WouldBlock));
        if !is_held {
            // Unlock explicitly instead of only closing the file. A child process that is just being started may share
            // the file handle, and would then still hold the lock.
            let _ = file.unlock();
        }
        is_held
    }

    /// Whether the locked file still exists in `dir`. It doesn't when somebody has removed the folder or mounted
    /// another disk over it.
    pub(super) fn is_in_place(&self, dir: &Path) -> bool {
        is_same_file(&self.0, &dir.join(NAME))
    }
}
