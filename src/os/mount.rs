//! Finds out on which file system a folder is, so that a node notices when the disk of the folder is away.
//!
//! After an unmount, the path of the folder leads to the bare mount point, or to nothing. That looks like a folder which
//! somebody has emptied, but whatever the node wrote there would be hidden when the disk returns.
//!
//! The numbers that tell file systems apart change with a remount. So they are only compared within one run, and never
//! stored.

use std::fs;
use std::path::{Path, PathBuf};

use super::files::{Identity, mount_id};

/// The file system that a path has led to at one moment.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Mount {
    device: u64,
    /// This tells a bind mount from the folders around it. Not every system has it.
    id: Option<u64>,
    /// The mount point.
    root: PathBuf,
}

impl Mount {
    /// Returns the file system of `dir`, or of the nearest folder above it that can be reached.
    pub(crate) fn of(dir: &Path) -> Self {
        let dir = std::path::absolute(dir).unwrap_or_default();
        let reached = dir.ancestors().find_map(|folder| fs::canonicalize(folder).ok()).unwrap_or_default();
        let mut mounts = reached.ancestors().filter_map(Self::at);
        let first = mounts.next().unwrap_or_default();
        mounts.take_while(|above| (above.device, above.id) == (first.device, first.id)).last().unwrap_or(first)
    }

    fn at(path: &Path) -> Option<Self> {
        Some(Self { device: Identity::at(path)?.device, id: mount_id(path), root: path.to_owned() })
    }

    /// Returns the mount point.
    pub(crate) fn root(&self) -> &Path {
        &self.root
    }

    pub(crate) fn has_same_device(&self, other: &Self) -> bool {
        self.device == other.device
    }

    /// Whether this file system is mounted at the place of the `earlier` one, or inside it. After an unmount it isn't.
    pub(crate) fn is_within(&self, earlier: &Self) -> bool {
        self.root.starts_with(&earlier.root)
    }
}

/// Describes a folder whose disk is away.
pub(crate) fn away(dir: &Path) -> String {
    format!(
        "the disk of {} is away: the path leads to another file system now, which lacks the files of this node. \
         The node writes nothing there, and goes on when the disk is mounted again",
        dir.display()
    )
}
