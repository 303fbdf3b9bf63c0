//! Estimates the size of the live rows, on which compactions and the space on the disk depend.
//!
//! The registry counts the bytes of configurations. Of all other rows it only knows the number, and the log is a poor
//! sample, because rows that change often may be much smaller or larger than those that stay. Another thread therefore
//! goes through these rows whenever enough of them have changed.

use std::thread::{Builder, JoinHandle};

use crate::model::Row;
use crate::store::{RowTotals, codec};

/// Fewer appended bytes than this are no reason to measure again.
const LEAST_BYTES: u64 = 256 << 10;

/// Passes all live rows except those of configurations to its argument.
pub(crate) trait OtherRows: FnOnce(&mut dyn FnMut(Row)) + Send + 'static {}

impl<F: FnOnce(&mut dyn FnMut(Row)) + Send + 'static> OtherRows for F {}

/// The latest measurement, and the one that is under way.
#[derive(Debug, Default)]
pub(in crate::store) struct Estimate {
    measured: Option<RowTotals>,
    /// The size of the rows that were appended since the latest finished measurement began.
    pub(in crate::store) appended: u64,
    /// The thread, and the value of `appended` at its start.
    running: Option<(JoinHandle<RowTotals>, u64)>,
}

impl Estimate {
    /// Collects a finished measurement, and begins one if `count` or the bytes may have changed by a `part`, such as 4
    /// for a quarter. Returns the size of the `count` rows, or `None` before the first measurement has finished.
    pub(in crate::store) fn advance(&mut self, count: u64, part: u64, rows: impl OtherRows) -> Option<u64> {
        if let Some((thread, contained)) = self.running.take_if(|(thread, _)| thread.is_finished()) {
            self.measured = thread.join().ok().or(self.measured);
            self.appended -= contained;
        } else if self.running.is_none() && self.measured.is_none_or(|measured| self.is_stale(measured, count, part)) {
            let measure = || {
                let mut live = RowTotals::default();
                rows(&mut |row| live.add(1, codec::size(&row)));
                live
            };
            // Without a thread, the previous estimate stays in use.
            let thread = Builder::new().name("nacre-store-weigh".to_owned()).spawn(measure);
            self.running = thread.ok().map(|thread| (thread, self.appended));
        }
        let measured = self.measured?;
        let by_count = if measured.rows == 0 { u64::MAX } else { count * measured.row_bytes() };
        Some(by_count.min(measured.bytes + self.appended))
    }

    fn is_stale(&self, measured: RowTotals, count: u64, part: u64) -> bool {
        self.appended > measured.bytes / part + LEAST_BYTES || count.abs_diff(measured.rows) > measured.rows / part
    }

    pub(in crate::store) fn is_running(&self) -> bool {
        self.running.is_some()
    }
}
