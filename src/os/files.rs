//! Reads, writes and identifies files and folders, and measures their disks.

use std::fs::{self, File, Metadata};
use std::io::{self, ErrorKind};
#[cfg(unix)]
use std::os::unix::fs::{FileExt, MetadataExt};
#[cfg(windows)]
use std::os::windows::fs::{FileExt, OpenOptionsExt};
use std::path::Path;

/// Whether an append is sure to replace nothing that another handle writes at the same time.
pub(crate) const APPENDS_ATOMICALLY: bool = cfg!(unix);
/// Windows only opens a folder with this flag.
#[cfg(windows)]
const FILE_FLAG_BACKUP_SEMANTICS: u32 = 0x0200_0000;

/// Reads and writes at an offset. Windows moves the cursor of the file meanwhile, so don't also use `Read` or `Write`.
pub(crate) trait AtOffset {
    fn read_some_at(&self, buffer: &mut [u8], offset: u64) -> io::Result<usize>;
    fn write_some_at(&self, bytes: &[u8], offset: u64) -> io::Result<usize>;

    fn read_all_at(&self, buffer: &mut [u8], offset: u64) -> io::Result<()> {
        let length = buffer.len();
        let read = |done: usize| self.read_some_at(buffer.split_at_mut(done).1, offset + done as u64);
        transfer(length, ErrorKind::UnexpectedEof, read)
    }

    fn write_whole_at(&self, bytes: &[u8], offset: u64) -> io::Result<()> {
        let write = |done: usize| self.write_some_at(bytes.split_at(done).1, offset + done as u64);
        transfer(bytes.len(), ErrorKind::WriteZero, write)
    }
}

impl AtOffset for File {
    fn read_some_at(&self, buffer: &mut [u8], offset: u64) -> io::Result<usize> {
        cfg_select! {
            unix => self.read_at(buffer, offset),
            windows => self.seek_read(buffer, offset),
        }
    }

    fn write_some_at(&self, bytes: &[u8], offset: u64) -> io::Result<usize> {
        cfg_select! {
            unix => self.write_at(bytes, offset),
            windows => self.seek_write(bytes, offset),
        }
    }
}

/// Repeats `step`, which gets the number of bytes so far, until it has moved `length` bytes.
fn transfer(length: usize, if_stuck: ErrorKind, mut step: impl FnMut(usize) -> io::Result<usize>) -> io::Result<()> {
    let mut done = 0;
    while done < length {
        match step(done) {
            Ok(0) => return Err(if_stuck.into()),
            Ok(bytes) => done += bytes,
            Err(error) if error.kind() == ErrorKind::Interrupted => {}
            Err(error) => return Err(error),
        }
    }
    Ok(())
}

/// Whether a read has failed because the disk can't read that block.
pub(crate) fn is_bad_block(error: &io::Error) -> bool {
    const NUMBERS: &[i32] = cfg_select! {
        // This is EIO.
        unix => &[5],
        // These are ERROR_CRC, _SECTOR_NOT_FOUND, _READ_FAULT, _DEVICE_HARDWARE_ERROR and _IO_DEVICE.
        windows => &[23, 27, 30, 483, 1117],
    };
    error.raw_os_error().is_some_and(|number| NUMBERS.contains(&number))
}

/// Shortens a file. It gets a handle of its own, because Windows refuses that to one that only appends.
pub(crate) fn truncate(path: &Path, length: u64) -> io::Result<()> {
    File::options().write(true).open(path)?.set_len(length)
}

/// Opens a file that another handle has written, so that it can be synced. Windows only lets a writer do that.
pub(crate) fn open_to_sync(path: &Path) -> io::Result<File> {
    File::options().read(true).write(cfg!(windows)).open(path)
}

/// Opens a folder, so that it can be synced and identified.
pub(crate) fn open_folder(path: &Path) -> io::Result<File> {
    cfg_select! {
        unix => File::open(path),
        windows => File::options().read(true).write(true).custom_flags(FILE_FLAG_BACKUP_SEMANTICS).open(path),
    }
}

/// Makes the next read of a synced file come from the disk, if the system can forget what it has cached.
pub(crate) fn uncache(path: &Path) -> io::Result<()> {
    let _file = File::open(path)?;
    #[cfg(target_os = "linux")]
    let _ = rustix::fs::fadvise(_file, 0, None, rustix::fs::Advice::DontNeed);
    Ok(())
}

/// Tells a file or folder from all others that exist now. A remount may change both numbers.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Identity {
    pub(crate) device: u64,
    /// The inode, or the file index of Windows.
    pub(crate) number: u64,
}

impl Identity {
    pub(crate) fn of(file: &File) -> io::Result<Self> {
        cfg_select! {
            unix => file.metadata().map(|found| Self { device: found.dev(), number: found.ino() }),
            windows => {
                let found = winapi_util::file::information(file)?;
                Ok(Self { device: found.volume_serial_number(), number: found.file_index() })
            }
        }
    }

    /// Returns the identity of what `path` leads to.
    pub(crate) fn at(path: &Path) -> Option<Self> {
        cfg_select! {
            unix => fs::metadata(path).ok().map(|found| Self { device: found.dev(), number: found.ino() }),
            windows => {
                // A handle without access is in nobody's way.
                let file = File::options().access_mode(0).custom_flags(FILE_FLAG_BACKUP_SEMANTICS).open(path);
                Self::of(&file.ok()?).ok()
            }
        }
    }
}

/// Whether `path` still leads to the open `file`. It doesn't when the file was removed or replaced, or when another
/// disk was mounted over its folder.
pub(crate) fn is_same_file(file: &File, path: &Path) -> bool {
    Identity::at(path).is_some_and(|at_path| Identity::of(file).is_ok_and(|open| open == at_path))
}

/// Whether an open file or folder has no name any more.
pub(crate) fn is_removed(file: &File) -> bool {
    cfg_select! {
        unix => file.metadata().is_ok_and(|found| found.nlink() == 0),
        windows => winapi_util::file::information(file).is_ok_and(|found| found.number_of_links() == 0),
    }
}

/// Returns when a file or its attributes were last changed, in seconds and ns. No copy can keep this time. A copy on
/// Windows can keep all its times, so there is none.
pub(crate) fn change_time(_path: &Path) -> Option<(i64, i64)> {
    cfg_select! {
        unix => fs::metadata(_path).ok().map(|found| (found.ctime(), found.ctime_nsec())),
        windows => None,
    }
}

/// Returns the bytes that a file takes on its disk. For Windows, this assumes the usual size of a cluster.
pub(crate) fn taken_bytes(found: &Metadata) -> u64 {
    cfg_select! {
        unix => found.blocks() * 512,
        windows => found.len().next_multiple_of(4_096),
    }
}

/// The state of a file system at one moment. Folders that share their space show the same one.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Space {
    /// This is 0 if the file system doesn't know its size.
    pub(crate) total_bytes: u64,
    /// What a user without privileges can still fill.
    pub(crate) free_bytes: u64,
    free_files: u64,
}

impl Space {
    pub(crate) fn of(dir: &Path) -> io::Result<Self> {
        cfg_select! {
            unix => {
                let found = rustix::fs::statvfs(dir)?;
                let bytes = |blocks: u64| blocks.saturating_mul(found.f_frsize);
                Ok(Self { total_bytes: bytes(found.f_blocks), free_bytes: bytes(found.f_bavail), free_files: found.f_ffree })
            }
            windows => {
                // Windows would answer for the drive of a folder that doesn't exist.
                fs::metadata(dir)?;
                let found = fs4::statvfs(std::path::absolute(dir)?)?;
                Ok(Self { total_bytes: found.total_space(), free_bytes: found.available_space(), free_files: 0 })
            }
        }
    }
}

/// Returns the number that tells a bind mount from the folders around it. Only Linux has it.
pub(crate) fn mount_id(_path: &Path) -> Option<u64> {
    cfg_select! {
        target_os = "linux" => {
            use rustix::fs::{AtFlags, CWD, StatxFlags, statx};
            let found = statx(CWD, _path, AtFlags::empty(), StatxFlags::MNT_ID).ok()?;
            (found.stx_mask & StatxFlags::MNT_ID.bits() != 0).then_some(found.stx_mnt_id)
        }
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use std::io::Write;

    use super::*;
    use crate::os::sync::{sync_content, sync_folder};

    #[test]
    fn reads_and_writes_at_offsets() {
        let file = tempfile::tempfile().unwrap();
        file.write_whole_at(b"world", 6).unwrap();
        file.write_whole_at(b"hello ", 0).unwrap();
        let mut middle = [0; 5];
        file.read_all_at(&mut middle, 3).unwrap();
        assert_eq!(&middle, b"lo wo");
        assert_eq!(file.read_all_at(&mut middle, 7).unwrap_err().kind(), ErrorKind::UnexpectedEof);
    }

    #[test]
    fn a_file_keeps_its_identity_under_another_name_and_a_copy_has_its_own() {
        let dir = tempfile::tempdir().unwrap();
        let [first, renamed, copy] = ["first", "renamed", "copy"].map(|name| dir.path().join(name));
        let identity = Identity::of(&File::create(&first).unwrap()).unwrap();
        fs::rename(&first, &renamed).unwrap();
        fs::write(&copy, "").unwrap();
        assert_eq!([first, renamed, copy].map(|path| Identity::at(&path) == Some(identity)), [false, true, false]);
        assert!(is_same_file(&open_folder(dir.path()).unwrap(), dir.path()));
    }

    #[test]
    fn a_file_that_another_handle_appends_to_can_be_synced_and_shortened() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("log");
        let mut appending = File::options().create(true).append(true).open(&path).unwrap();
        appending.write_all(b"one\ntw").unwrap();
        sync_content(&open_to_sync(&path).unwrap()).unwrap();
        sync_folder(dir.path()).unwrap();
        truncate(&path, 4).unwrap();
        appending.write_all(b"two\n").unwrap();
        assert_eq!(fs::read(&path).unwrap(), b"one\ntwo\n");
    }

    #[test]
    fn only_a_folder_that_exists_has_space() {
        let dir = tempfile::tempdir().unwrap();
        let space = Space::of(dir.path()).unwrap();
        assert!(space.free_bytes > 0 && space.free_bytes <= space.total_bytes, "{space:?}");
        assert_eq!(Space::of(&dir.path().join("missing")).unwrap_err().kind(), ErrorKind::NotFound);
    }
}
