//! Defines the settings of a store and their defaults.

use std::{fmt, path::PathBuf, str::FromStr};

use crate::error::Error;

/// Default of [`Options::interval_ms`].
pub const INTERVAL_MS: u64 = 100;
/// Default of [`Options::compact_min_bytes`].
pub const COMPACT_MIN_BYTES: u64 = 32 * 1024 * 1024;
/// Default of [`Options::compact_factor`]. The log is rewritten when it is more than 4 times as large as the valid rows
/// in it.
pub const COMPACT_FACTOR: u64 = 4;

/// How safe a write is when [`Store::append`](super::Store::append) returns.
///
/// | mode | `append` returns when | survives |
/// |---|---|---|
/// | [`Synced`](Durability::Synced) | the batch is on disk (fdatasync) | power loss |
/// | [`Written`](Durability::Written) | the OS has the batch | a killed process; power loss costs a few seconds |
/// | [`Interval`](Durability::Interval) | the batch is in memory | a clean stop; a crash costs at most `interval_ms` |
/// | [`Off`](Durability::Off) | at once, because nothing is stored | nothing |
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum Durability {
    /// Every write waits until the data are on disk.
    #[default]
    Synced,
    /// Every write waits until the operating system has the data. The operating system writes them to disk later.
    Written,
    /// Rows are collected in memory. They are written and synced to disk every [`Options::interval_ms`] milliseconds.
    /// When 1,000 rows wait, they are written earlier.
    Interval,
    /// Nothing is written to disk, not even a lock file.
    Off,
}

impl Durability {
    /// Returns the name by which the configuration selects this durability: `synced`, `written`, `interval` or `off`.
    pub fn name(self) -> &'static str {
        match self {
            Durability::Synced => "synced",
            Durability::Written => "written",
            Durability::Interval => "interval",
            Durability::Off => "off",
        }
    }
}

impl fmt::Display for Durability {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

impl FromStr for Durability {
    type Err = Error;

    fn from_str(text: &str) -> Result<Self, Error> {
        [Durability::Synced, Durability::Written, Durability::Interval, Durability::Off]
            .into_iter()
            .find(|mode| mode.name() == text)
            .ok_or_else(|| Error::Setup(format!("durability is synced, written, interval or off, not `{text}`")))
    }
}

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
            durability: Durability::default(),
            interval_ms: INTERVAL_MS,
            compact_min_bytes: COMPACT_MIN_BYTES,
            compact_factor: COMPACT_FACTOR,
        }
    }
}
