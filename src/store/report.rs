//! Counts what a store reads while the node starts ([`Progress`]), and what it writes while the node runs
//! ([`StoreStats`]).

use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::Duration;

use crate::telemetry::histogram::{Histogram, SIZES, TIMES_US};

/// How many rows a starting node has read from its disk so far.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Progress {
    /// Number of rows read so far.
    pub rows: u64,
    /// Number of rows that the node held before it stopped; `None` when unknown. `rows` can become larger than this
    /// number, because outdated rows are read too.
    pub(crate) expected_rows: Option<u64>,
}

/// Counters of a running store, which any thread may read at any time.
#[derive(Debug)]
pub struct StoreStats {
    /// Average size of a stored row in bytes.
    pub row_bytes: AtomicU64,
    /// Size of all log files in bytes, updated once a second.
    pub file_bytes: AtomicU64,
    /// Number of rows in each batch that was written, including rows that record a removal.
    pub(crate) batches: Histogram,
    /// Microseconds that each batch took to reach the disk, including sled's flush and fdatasync.
    pub(crate) syncs: Histogram,
    /// Number of failed writes and syncs.
    pub(crate) failures: AtomicU64,
    /// Number of rows that took effect in memory although the disk couldn't be written.
    pub(crate) unstored_rows: AtomicU64,
    /// How often the log has been rewritten without its outdated rows.
    pub compactions: AtomicU64,
    /// How often the store accepted writes again after a failure.
    pub(crate) rebuilds: AtomicU64,
}

impl Default for StoreStats {
    fn default() -> Self {
        Self {
            row_bytes: AtomicU64::default(),
            file_bytes: AtomicU64::default(),
            batches: Histogram::new(SIZES),
            syncs: Histogram::new(TIMES_US),
            failures: AtomicU64::default(),
            unstored_rows: AtomicU64::default(),
            compactions: AtomicU64::default(),
            rebuilds: AtomicU64::default(),
        }
    }
}

impl StoreStats {
    pub(super) fn add(counter: &AtomicU64, n: u64) {
        counter.fetch_add(n, Relaxed);
    }

    pub(super) fn count_sync(&self, took: Duration) {
        self.syncs.note(u64::try_from(took.as_micros()).unwrap_or(u64::MAX));
    }
}
