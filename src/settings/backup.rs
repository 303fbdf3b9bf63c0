//! Declares the settings of the backups that a node makes by itself.

use std::path::{Path, PathBuf};

use super::keys::{key, settings};
use super::value::{self, whole};
use super::{Sources, tilde};
use crate::error::{Error, Result};

settings! {
    /// Where a node writes its backups, how often, and how many of them it keeps.
    pub(crate) struct BackupSettings {
        /// The folder, relative to the home folder. If it is empty, the node makes no backups.
        pub(crate) dir: String = key("nacre.backup.dir", ""), value::text;
        /// Without it, the node makes a backup each hour, and interim ones in between.
        pub(crate) every_ms: Option<u64> = key("nacre.backup.every-ms", ""), value::optional(whole(100, 2_592_000_000));
        pub(crate) keep: usize = key("nacre.backup.keep", "24"), whole(1, 100_000);
    }
}

impl BackupSettings {
    /// Returns the path of the folder for a node with this `home`, or `None` if that makes no backups.
    pub(crate) fn folder(&self, home: &Path) -> Result<Option<PathBuf>> {
        if self.dir.is_empty() {
            return Ok(None);
        }
        let dir = tilde::resolve(home, self.dir.as_ref());
        dir.map(Some).map_err(|allowed| Error::Setup(format!("nacre.backup.dir must be {allowed}")))
    }
}

/// Reads the settings. A folder that can't be used stops no start, because its disk may come later.
pub(super) fn read(sources: &mut Sources, home: &Path) -> Result<BackupSettings> {
    let settings = BackupSettings::read(sources)?;
    let found = tilde::resolve_and_warn(home, Path::new(&settings.dir), &mut sources.warnings);
    found.map(|_| settings).map_err(|allowed| sources.refuse("nacre.backup.dir", &allowed))
}
