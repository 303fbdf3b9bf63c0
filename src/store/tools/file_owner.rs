//! Lets the files of a data folder belong to the user who runs the node, also after root has used a tool on them.

use std::fs;
use std::path::{Path, PathBuf};

use crate::error::{Error, Result};
use crate::os::rights::{Account, runs_as_root};
use crate::store::datadir::layout::LOCK;

/// The user and the group that own a data folder.
pub(crate) struct Owner {
    dir: PathBuf,
    account: Account,
    /// Whether the folder itself stays with root, as a mounted volume does.
    is_guest: bool,
}

impl Owner {
    /// Reads who owns the data folder `dir`. If the folder doesn't exist yet, the owner of the nearest folder above it
    /// counts. If it belongs to root, the owner of its lock file counts, because that is who has run the node.
    ///
    /// Returns `None` if this process doesn't run as root, because then it can't give files to anybody else.
    pub(crate) fn of(dir: &Path) -> Option<Self> {
        let path = std::path::absolute(dir).ok()?;
        let of_folder = Account::of_file(&path.ancestors().find_map(|folder| fs::metadata(folder).ok())?)?;
        let of_lock = fs::symlink_metadata(dir.join(LOCK)).ok().and_then(|lock| Account::of_file(&lock));
        let guest = of_lock.filter(|of_lock| of_folder.is_root() && !of_lock.is_root());
        let account = guest.unwrap_or(of_folder);
        runs_as_root().then(|| Self { dir: dir.to_owned(), account, is_guest: guest.is_some() })
    }

    /// Gives this owner all files in the data folder that belong to somebody else.
    ///
    /// # Errors
    /// [`Error::Setup`] when the owner of a file can't be changed.
    pub(crate) fn take_files(&self) -> Result<()> {
        self.account.take_tree(&self.dir, !self.is_guest).map_err(|error| {
            Error::Setup(format!("the files in {} can't get the owner of the folder: {error}", self.dir.display()))
        })
    }
}
