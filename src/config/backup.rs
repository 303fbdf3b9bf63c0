//! Declares the settings of the backups that a node makes by itself.

use super::keys::{key, settings};
use super::value::{self, whole};

settings! {
    /// Where a node writes its backups, how often, and how many of them it keeps.
    pub(crate) struct BackupSettings {
        /// The folder, relative to the home folder. If it is empty, the node makes no backups.
        pub(crate) dir: String = key("nacre.backup.dir", ""), value::text;
        pub(crate) every_ms: u64 = key("nacre.backup.every-ms", "3600000"), whole(100, 2_592_000_000);
        pub(crate) keep: usize = key("nacre.backup.keep", "24"), whole(1, 100_000);
    }
}
