//! Remembers across starts and restores that the folder for backups has a disk of its own.
//!
//! The file has paths only, because the numbers of a file system change with a remount.

use std::io::{self, Write as _};
use std::path::Path;

use serde::{Deserialize, Serialize};

use super::series::{Files, has_series};
use crate::os::mount::Mount;
use crate::store::datadir::DataDir;
use crate::store::datadir::layout::BACKUP_DISK;

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Disk {
    dir: String,
    mount_point: String,
    /// The id of the series that the node has written there.
    series: u64,
}

impl Disk {
    /// Describes the disk of `dir`, unless the data are on that `mount` too.
    pub(super) fn of(dir: &Path, mount: &Mount, series: u64, data_dir: &Path) -> Option<Self> {
        let [dir, mount_point] = [dir, mount.root()].map(|path| path.display().to_string());
        (Mount::of(data_dir) != *mount).then_some(Self { dir, mount_point, series })
    }

    pub(super) fn load(data_dir: &Path) -> Option<Self> {
        serde_json::from_slice(&DataDir::at(data_dir).read(BACKUP_DISK).ok()?).ok()
    }

    pub(super) fn save(disk: Option<&Self>, data_dir: &Path) -> io::Result<()> {
        let folder = DataDir::at(data_dir);
        let Some(disk) = disk else { return folder.remove(BACKUP_DISK) };
        folder.replace(BACKUP_DISK, |file| file.write_all(&serde_json::to_vec(disk)?))
    }

    /// Whether `dir` is the noted folder, but has neither its disk nor its backups among the `files`.
    pub(super) fn is_missing(&self, dir: &Path, mount: &Mount, files: &Files) -> bool {
        self.dir == dir.display().to_string()
            && !mount.root().starts_with(&self.mount_point)
            && !has_series(files, self.series)
    }
}
