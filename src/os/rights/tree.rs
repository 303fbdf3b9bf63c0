//! Changes the owner of everything below a folder, on Unix.
//!
//! The owner may replace names in the folder at the same time, for example by a link to a file of root. So each file is
//! opened first, and only what has been opened is changed.

use std::io;
use std::os::fd::OwnedFd;
use std::path::Path;

use rustix::fs::{Dir, FileType, Gid, Mode, OFlags, Uid, fstat, open, openat};
use rustix::io::Errno;

use super::Account;

/// Opens a file only to change its owner. Other systems than Linux have to open it for reading, which fails for a
/// symbolic link.
const HANDLE: OFlags = cfg_select! {
    target_os = "linux" => OFlags::PATH,
    _ => OFlags::NONBLOCK,
};

pub(super) fn take(account: Account, dir: &Path, with_folder: bool) -> io::Result<()> {
    let folder = open(dir, OFlags::DIRECTORY | OFlags::CLOEXEC, Mode::empty())?;
    if with_folder {
        take_one(account, &folder)?;
    }
    take_entries(account, &folder)
}

fn take_entries(account: Account, folder: &OwnedFd) -> io::Result<()> {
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
            let inner = openat(&file, c".", OFlags::DIRECTORY | OFlags::CLOEXEC, Mode::empty())?;
            take_one(account, &inner)?;
            take_entries(account, &inner)?;
        } else {
            take_one(account, &file)?;
        }
    }
    Ok(())
}

fn take_one(account: Account, file: &OwnedFd) -> io::Result<()> {
    let found = fstat(file)?;
    let is_own = (found.st_uid, found.st_gid) == (account.user, account.group);
    // A file with a second name may belong to another folder.
    let is_shared = found.st_nlink > 1 && FileType::from_raw_mode(found.st_mode) != FileType::Directory;
    if !is_own && !is_shared {
        let (user, group) = (Some(Uid::from_raw(account.user)), Some(Gid::from_raw(account.group)));
        #[cfg(target_os = "linux")]
        rustix::fs::chownat(file, c"", user, group, rustix::fs::AtFlags::EMPTY_PATH)?;
        #[cfg(not(target_os = "linux"))]
        rustix::fs::fchown(file, user, group)?;
    }
    Ok(())
}
