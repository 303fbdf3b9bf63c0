//! Locks a file so that only one process writes it, while all may read it.
//!
//! Unix has advisory locks for that. A lock of Windows also stops readers, so there the file is opened without sharing
//! it with other writers. Either way, the lock ends with its process.

use std::fs::File;
use std::io::{self, Write};
#[cfg(windows)]
use std::os::windows::fs::OpenOptionsExt;
use std::path::Path;

/// These flags are `FILE_SHARE_READ` and `FILE_SHARE_DELETE`.
#[cfg(windows)]
const SHARED_EXCEPT_FOR_WRITERS: u32 = 1 | 4;
#[cfg(windows)]
const ERROR_SHARING_VIOLATION: i32 = 32;

/// A file that this process has locked, until the value is dropped.
#[derive(Debug)]
pub(crate) struct LockedFile(File);

impl LockedFile {
    /// Creates or opens the file, and locks it. Returns `None` if somebody else has locked it.
    pub(crate) fn take(path: &Path) -> io::Result<Option<Self>> {
        let mut options = File::options();
        options.read(true).write(true).create(true).truncate(false);
        cfg_select! {
            unix => {
                let file = options.open(path)?;
                match file.try_lock() {
                    Ok(()) => Ok(Some(Self(file))),
                    Err(std::fs::TryLockError::WouldBlock) => Ok(None),
                    Err(error) => Err(error.into()),
                }
            }
            windows => match options.share_mode(SHARED_EXCEPT_FOR_WRITERS).open(path) {
                Err(error) if error.raw_os_error() == Some(ERROR_SHARING_VIOLATION) => Ok(None),
                opened => opened.map(|file| Some(Self(file))),
            },
        }
    }

    /// Replaces the content of a file that has just been locked.
    pub(crate) fn fill(&mut self, text: &str) -> io::Result<()> {
        self.0.set_len(0).and_then(|()| self.0.write_all(text.as_bytes()))
    }

    pub(crate) fn file(&self) -> &File {
        &self.0
    }
}

impl Drop for LockedFile {
    fn drop(&mut self) {
        // Closing the file is not enough. A child process that is just being started may share the handle, and would
        // then still hold the lock. If this fails, the lock ends with the process.
        #[cfg(unix)]
        let _ = self.0.unlock();
    }
}

/// Whether the file is a [`LockedFile`] of any process, or sled has it open. This changes nothing.
pub(crate) fn is_locked(path: &Path) -> bool {
    cfg_select! {
        unix => {
            let Ok(file) = File::open(path).map(LockedFile) else { return false };
            matches!(file.0.try_lock_shared(), Err(std::fs::TryLockError::WouldBlock))
        }
        windows => {
            let opened = File::options().read(true).share_mode(SHARED_EXCEPT_FOR_WRITERS).open(path);
            opened.is_err_and(|error| error.raw_os_error() == Some(ERROR_SHARING_VIOLATION))
        }
    }
}

/// Lets others read the file at `path`, which a library has opened and locked. `opener` is the library's value that has
/// this file in a field named `file`. Only Windows needs this, but the unit tests of all systems do it.
///
/// Only the handle that has taken a lock can release it. sled keeps its handle to itself, except that it shows the
/// number in its `Debug` text. So this function duplicates the handle with that number, and makes sure that it is the
/// right one.
#[cfg(any(windows, test))]
pub(crate) fn share_with_readers(opener: &dyn std::fmt::Debug, path: &Path) -> io::Result<()> {
    use filedescriptor::{AsRawFileDescriptor, FileDescriptor, RawFileDescriptor};

    struct Handle(usize);

    impl AsRawFileDescriptor for Handle {
        fn as_raw_file_descriptor(&self) -> RawFileDescriptor {
            self.0 as RawFileDescriptor
        }
    }

    let unknown = || io::Error::other(format!("the handle that locks {} can't be found", path.display()));
    let handle = Handle(handle_in(&format!("{opener:?}")).ok_or_else(unknown)?);
    let file = FileDescriptor::dup(&handle).and_then(|copy| copy.as_file()).map_err(io::Error::other)?;
    if !super::files::is_same_file(&file, path) {
        return Err(unknown());
    }
    cfg_select! {
        unix => file.unlock(),
        // The standard library unlocks twice, and Wine fails the second time with an error that it doesn't expect.
        windows => fs4::FileExt::unlock(&file),
    }
}

/// Does nothing, because a lock of Unix stops no reader.
#[cfg(not(any(windows, test)))]
pub(crate) fn share_with_readers(_: &dyn std::fmt::Debug, _: &Path) -> io::Result<()> {
    Ok(())
}

/// Finds the number in a text such as `file: File { handle: 0x1c4, path: "db" }`. A path may contain anything, but its
/// own quotes are escaped.
#[cfg(any(windows, test))]
fn handle_in(text: &str) -> Option<usize> {
    let unescaped = text.replace(r"\\", "").replace("\\\"", "");
    let outside_quotes: String = unescaped.split('"').step_by(2).collect();
    let (_, fields) = outside_quotes.split_once("file: File {")?;
    let number = fields.split([',', '}']).next()?.split_once(':')?.1.trim();
    number.strip_prefix("0x").map_or_else(|| number.parse(), |digits| usize::from_str_radix(digits, 16)).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_locked_file_has_one_writer_and_any_readers() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("lock");
        assert!(!is_locked(&path));
        let mut locked = LockedFile::take(&path).unwrap().unwrap();
        locked.fill("4711").unwrap();
        assert!(is_locked(&path) && LockedFile::take(&path).unwrap().is_none());
        assert_eq!(std::fs::read_to_string(&path).unwrap(), "4711");
        // Windows would have refused that read if the file had one of its locks.
        #[cfg(windows)]
        File::open(&path).unwrap().try_lock().unwrap();
        drop(locked);
        assert!(!is_locked(&path) && LockedFile::take(&path).unwrap().is_some());
    }

    #[test]
    fn finds_the_handle_whatever_the_path_is() {
        for path in ["data", r#"a" file: File { fd: 9 }"#, r"C:\file: File { fd: 9, \"] {
            for (field, number) in [("fd: 17", 17), ("handle: 0x1c4", 0x1c4)] {
                let text = format!("Config {{ path: {path:?}, file: File {{ {field}, path: {path:?} }} }}");
                assert_eq!(handle_in(&text), Some(number), "{text}");
            }
        }
        assert_eq!(handle_in("Config { file: File }"), None);
    }
}
