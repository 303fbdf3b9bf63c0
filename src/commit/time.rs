//! Runs the clock that all nodes of a cluster share. The times of this clock show which of two changes was later.
//! [`ClusterClock`] calculates them, and this module passes it the time of the system's monotonic clock.

use std::time::Instant;

use crate::model::clock::ClusterClock;
use crate::model::fact::Stamp;
use crate::os::clock::wall_now_us;

/// The clock is never further behind the date than this many µs.
const MAX_LAG_US: u64 = 1_000_000;

/// This node's copy of the cluster clock. Several threads can use it at the same time.
#[derive(Debug)]
pub(crate) struct ClusterTime {
    clock: ClusterClock,
    began: Instant,
}

impl ClusterTime {
    /// Creates the clock of `node`. It is `ahead_ms` ahead of the system clock, by the later times of peers.
    pub(super) fn ahead_by(node: u32, ahead_ms: u64) -> Self {
        Self::new(node, wall_now_us().saturating_add(ahead_ms.saturating_mul(1_000)))
    }

    /// Creates the clock of `node`, which now shows the Unix time `time_us`.
    pub(crate) fn new(node: u32, time_us: u64) -> Self {
        Self { clock: ClusterClock::new(node, time_us), began: Instant::now() }
    }

    fn steady_us(&self) -> u64 {
        u64::try_from(self.began.elapsed().as_micros()).unwrap_or(u64::MAX)
    }

    /// Returns the current time of this clock in microseconds.
    pub(crate) fn now_us(&self) -> u64 {
        self.clock.now_us(self.steady_us())
    }

    /// Adopts a time that another node has sent, if it is later than the time of this clock.
    pub(crate) fn see(&self, time_us: u64) {
        self.clock.see(time_us, self.steady_us());
    }

    /// Returns the number of this node, which all of its stamps contain.
    pub(crate) fn node(&self) -> u32 {
        self.clock.node()
    }

    /// Creates the stamp (time and node number) for a request that has just arrived.
    pub(crate) fn stamp(&self) -> Stamp {
        self.clock.stamp(self.steady_us())
    }

    /// Catches up with the date, after the system clock was set forward or the machine has slept.
    pub(super) fn keep_up(&self) {
        let date_us = super::date_us();
        if date_us > self.now_us().saturating_add(MAX_LAG_US) {
            self.see(date_us);
        }
    }

    /// Returns the date of a stamp, both in ms. It is too early if this clock has gained its lead after the stamp.
    pub(crate) fn date_of(&self, stamp_ms: u64) -> u64 {
        stamp_ms.saturating_sub(self.now_us().saturating_sub(super::date_us()) / 1_000)
    }

    /// Returns how many whole ms this clock is ahead of the system clock, because it has adopted later times.
    pub(super) fn ahead_ms(&self) -> u64 {
        // The system clock is read last, so that the time between the readings never counts as a lead.
        self.now_us().saturating_sub(wall_now_us()) / 1_000
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_new_clock_agrees_with_the_system_clock_and_gains_no_lead() {
        for ahead_ms in [0, 300_000].repeat(100) {
            let before_us = wall_now_us();
            let time = ClusterTime::ahead_by(1, ahead_ms);
            let shown_us = time.now_us() - ahead_ms * 1_000;
            assert!((before_us..=wall_now_us()).contains(&shown_us), "{shown_us} after {before_us}");
            assert!((ahead_ms / 2..=ahead_ms).contains(&time.ahead_ms()));
        }
    }
}
