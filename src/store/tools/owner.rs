//! Lets the files of a data folder belong to the user who runs the node, also after root has used a tool on them.

use std::fs;
use std::io;
use std::os::fd::OwnedFd;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use rustix::fs::{Dir, FileType, Gid, Mode, OFlags, Uid, fstat, open, openat};
use rustix::io::Errno;

use crate::error::{Error, Result};

/// Opens a file only to change its owner. Other systems than Linux have to open it for reading, which fails for a
/// symbolic link.
#[cfg(target_os = "linux")]
const HANDLE: OFlags = OFlags::PATH;
#[cfg(not(target_os = "linux"))]
const HANDLE: OFlags = OFlags::NONBLOCK;

/// The user and the group that own a data folder.
pub struct Owner {
    dir: PathBuf,
    user: Uid,
    group: Gid,
    /// Whether the folder itself stays with root, as a mounted volume does.
    is_guest: bool,
}

impl Owner {
    /// Reads who owns the data folder `dir`. If the folder doesn't exist yet, the owner of the nearest folder above it
    /// counts. If it belongs to root, the owner of its lock file counts, because that is who has run the node.
    ///
    /// Returns `None` if this process doesn't run as root, because then it can't give files to anybody else.
    pub fn of(dir: &Path) -> Option<Self> {
        let path = std::path::absolute(dir).ok()?;
        let found = path.ancestors().find_map(|folder| fs::metadata(folder).ok())?;
        let lock = fs::symlink_metadata(dir.join("lock")).ok().filter(|lock| found.uid() == 0 && lock.uid() != 0);
        let (is_guest, found) = (lock.is_some(), lock.unwrap_or(found));
        let (user, group) = (Uid::from_raw(found.uid()), Gid::from_raw(found.gid()));
        rustix::process::geteuid().is_root().then(|| Self { dir: dir.to_owned(), user, group, is_guest })
    }

    /// Gives this owner all files in the data folder that belong to somebody else.
    ///
    /// # Errors
    /// [`Error::Setup`] when the owner of a file can't be changed.
    pub fn take_files(&self) -> Result<()> {
        let folder = open(&self.dir, OFlags::DIRECTORY | OFlags::CLOEXEC, Mode::empty());
        let take = |folder| if self.is_guest { self.take_entries(&folder) } else { self.take(&folder) };
        folder.map_err(io::Error::from).and_then(take).map_err(|error| {
            Error::Setup(format!("the files in {} can't get the owner of the folder: {error}", self.dir.display()))
        })
    }

    /// Takes over an open folder and everything in it. The owner may replace names in the folder at the same time, for
    /// example by a link to a file of root. So this method opens each file first, and only changes what it has opened.
    fn take(&self, folder: &OwnedFd) -> io::Result<()> {
        self.take_one(folder)?;
        self.take_entries(folder)
    }

    fn take_entries(&self, folder: &OwnedFd) -> io::Result<()> {
        for entry in Dir::read_from(folder)? {
            let entry = entry?;
            let name = entry.file_name();
            if matches!(name.to_bytes(), b"." | b"..") {
                continue;
            }
            // This also opens a symbolic link itself, and not the file that it leads to.
            let file = match openat(folder, name, HANDLE | OFlags::NOFOLLOW | OFlags::CLOEXEC, Mode::empty()) {
                // Somebody has just removed the file.
                Err(Errno::NOENT) => continue,
                #[cfg(not(target_os = "linux"))]
                Err(Errno::LOOP) => continue,
                file => file?,
            };
            if FileType::from_raw_mode(fstat(&file)?.st_mode) == FileType::Directory {
                self.take(&openat(&file, c".", OFlags::DIRECTORY | OFlags::CLOEXEC, Mode::empty())?)?;
            } else {
                self.take_one(&file)?;
            }
        }
        Ok(())
    }

    fn take_one(&self, file: &OwnedFd) -> io::Result<()> {
        let found = fstat(file)?;
        let is_own = (found.st_uid, found.st_gid) == (self.user.as_raw(), self.group.as_raw());
        // A file with a second name may belong to another folder.
        let is_shared = found.st_nlink > 1 && FileType::from_raw_mode(found.st_mode) != FileType::Directory;
        if !is_own && !is_shared {
            #[cfg(target_os = "linux")]
            rustix::fs::chownat(file, c"", Some(self.user), Some(self.group), rustix::fs::AtFlags::EMPTY_PATH)?;
            #[cfg(not(target_os = "linux"))]
            rustix::fs::fchown(file, Some(self.user), Some(self.group))?;
        }
        Ok(())
    }
}
