//! Defines the settings of a store and their defaults.

use std::path::PathBuf;

use crate::model::Durability;

/// Default of [`Options::interval_ms`].
pub(crate) const INTERVAL_MS: u64 = 100;
/// Default of [`Options::compact_min_bytes`].
pub const COMPACT_MIN_BYTES: u64 = 32 * 1024 * 1024;
/// Default of [`Options::compact_factor`]. The log is rewritten when it is more than 4 times as large as the valid rows
/// in it.
pub(crate) const COMPACT_FACTOR: u64 = 4;

/// The settings of a store.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Options {
    /// The data folder. It is created if it doesn't exist, and only one process at a time can use it.
    pub dir: PathBuf,
    /// How safely a change must be stored before the client gets a positive answer.
    pub durability: Durability,
    /// With [`Durability::Interval`], new data are written to disk once in this many milliseconds. The other modes
    /// don't use this setting.
    pub interval_ms: u64,
    /// A log with fewer bytes than this isn't compacted (rewritten without outdated rows), unless it consists of too
    /// many files.
    pub compact_min_bytes: u64,
    /// The log is compacted, that is, rewritten without outdated rows, when it is more than this many times as large as
    /// the valid rows.
    pub compact_factor: u64,
}

impl Options {
    /// Returns after how many ms acknowledged rows are synced, in the modes that don't sync each batch.
    pub(super) fn sync_period_ms(&self) -> Option<u64> {
        match self.durability {
            Durability::Interval => Some(self.interval_ms),
            Durability::Written => Some(1_000),
            Durability::Synced | Durability::Off => None,
        }
    }

    /// Returns the default settings for the data folder `dir`.
    pub fn new(dir: impl Into<PathBuf>) -> Self {
        Self { dir: dir.into(), ..Self::default() }
    }
}

impl Default for Options {
    fn default() -> Self {
        Self {
            dir: PathBuf::from("data"),
            durability: Durability::Synced,
            interval_ms: INTERVAL_MS,
            compact_min_bytes: COMPACT_MIN_BYTES,
            compact_factor: COMPACT_FACTOR,
        }
    }
}
