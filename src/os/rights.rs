//! Reads and sets the modes and owners of files. Windows has neither: there, a file inherits the rights of its folder.

#[cfg(unix)]
mod tree;

use std::fs::{DirBuilder, File, Metadata, OpenOptions};
use std::io;
#[cfg(unix)]
use std::os::unix::fs::{DirBuilderExt, MetadataExt, OpenOptionsExt, PermissionsExt};
use std::path::Path;

/// Chooses the mode of a file or folder that is about to be created.
pub(crate) trait WithMode {
    fn with_mode(&mut self, mode: u32) -> &mut Self;
}

impl WithMode for OpenOptions {
    fn with_mode(&mut self, _mode: u32) -> &mut Self {
        #[cfg(unix)]
        self.mode(_mode);
        self
    }
}

impl WithMode for DirBuilder {
    fn with_mode(&mut self, _mode: u32) -> &mut Self {
        #[cfg(unix)]
        self.mode(_mode);
        self
    }
}

/// Returns the mode of a file.
pub(crate) fn mode(_found: &Metadata) -> Option<u32> {
    cfg_select! {
        unix => Some(_found.mode()),
        windows => None,
    }
}

pub(crate) fn set_mode(_path: &Path, _mode: u32) -> io::Result<()> {
    cfg_select! {
        unix => std::fs::set_permissions(_path, std::fs::Permissions::from_mode(_mode)),
        windows => Ok(()),
    }
}

/// Takes all rights to a file from the users who are neither its owner nor in its group.
pub(crate) fn close_to_others(path: &Path) -> io::Result<()> {
    match mode(&std::fs::metadata(path)?) {
        Some(mode) if mode & 0o007 != 0 => set_mode(path, mode & 0o7770),
        _ => Ok(()),
    }
}

/// Fails if the rights or a read-only disk keep this process from writing to `dir`. On Windows, only a write shows that.
pub(crate) fn check_writable(_dir: &Path) -> io::Result<()> {
    #[cfg(unix)]
    rustix::fs::access(_dir, rustix::fs::Access::WRITE_OK)?;
    Ok(())
}

/// The numbers of a user and a group.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Account {
    pub(crate) user: u32,
    pub(crate) group: u32,
}

impl Account {
    pub(crate) fn of_process() -> Option<Self> {
        cfg_select! {
            unix => Some(Self { user: rustix::process::geteuid().as_raw(), group: rustix::process::getegid().as_raw() }),
            windows => None,
        }
    }

    pub(crate) fn of_file(_found: &Metadata) -> Option<Self> {
        cfg_select! {
            unix => Some(Self { user: _found.uid(), group: _found.gid() }),
            windows => None,
        }
    }

    pub(crate) fn is_root(self) -> bool {
        self.user == 0
    }

    /// Makes this account the owner of an open file.
    pub(crate) fn take_file(self, _file: &File) -> io::Result<()> {
        cfg_select! {
            unix => std::os::unix::fs::fchown(_file, Some(self.user), Some(self.group)),
            windows => Err(io::ErrorKind::Unsupported.into()),
        }
    }

    /// Makes this account the owner of everything below `dir`, and of the folder too if `with_folder` says so.
    pub(crate) fn take_tree(self, _dir: &Path, _with_folder: bool) -> io::Result<()> {
        cfg_select! {
            unix => tree::take(self, _dir, _with_folder),
            windows => Err(io::ErrorKind::Unsupported.into()),
        }
    }
}

/// Whether this process may give files to other users.
pub(crate) fn runs_as_root() -> bool {
    Account::of_process().is_some_and(Account::is_root)
}
