//! Defines the three clocks by which a node measures time.
//!
//! - *Awake time* only advances while this process runs. It measures how long a client has been silent.
//! - *Cluster time* is shared by all nodes. It decides which of two changes is later, even if they were made on
//!   different nodes. When a node hears of a later time from another node, it adopts that time.
//! - *Wall time* is the system clock (`os::clock`). After a restart, it tells how long the node was down. People read the
//!   *date*, which is the wall time unless most members disagree with it (`commit::date`).

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use super::fact::Stamp;

/// The interval in ms at which a thread advances the awake clock, and checks whether instances have expired.
pub const TICK_MS: u64 = 50;

/// The time that the clock for heartbeats shows when the process starts: one day instead of 0. Other nodes may report
/// heartbeats that clients sent before this process started, and these need a time on this clock too.
pub const AWAKE_START_MS: u64 = 86_400_000;

/// Clock for heartbeats and timeouts, in ms. Clones share the same clock.
///
/// The clock stands still while the process is suspended, for example by SIGSTOP or a closed laptop. During that time
/// the node can't receive heartbeats, so the time must not count for timeouts (`spec/reliability.md` 6, row 6).
///
/// A thread of the module `health` advances the clock in small steps. Reading the clock doesn't need a system call.
#[derive(Debug, Clone, Default)]
pub struct AwakeClock(Arc<AtomicU64>);

impl AwakeClock {
    /// Creates a clock that shows `start_ms`.
    pub fn starting_at(start_ms: u64) -> Self {
        Self(Arc::new(AtomicU64::new(start_ms)))
    }

    /// Returns the current time of this clock in ms.
    pub fn now_ms(&self) -> u64 {
        self.0.load(Ordering::Relaxed)
    }

    /// Moves the clock forward by `step_ms`.
    pub fn advance(&self, step_ms: u64) {
        self.0.fetch_add(step_ms, Ordering::Relaxed);
    }
}

/// The latest time that a node adopts from another node, in microseconds. It is some 290,000 years ahead. Without this
/// limit, a broken message could move the clock so far that no later time exists.
pub(crate) const LATEST_US: u64 = u64::MAX / 2;

/// The clock that all nodes of a cluster share, in microseconds (`spec/replication.md` 7). It gives each request a
/// stamp. A stamp consists of the current cluster time and the number of this node.
///
/// Cluster time is the monotonic clock of the system plus an offset. When a message or a stored row has a later time
/// than this clock, the node increases its offset. So a new stamp is always later than all stamps that the node has
/// seen. It does no harm if the system clocks of the nodes differ by minutes.
#[derive(Debug)]
pub struct ClusterClock {
    node: u32,
    /// Difference in microseconds between the time of this clock and the monotonic clock of the system. It only grows.
    offset_us: AtomicU64,
    /// The latest time in microseconds that this clock has given to a request, or that came from another node or the
    /// disk.
    last_us: AtomicU64,
}

impl ClusterClock {
    /// Creates the clock of the node with the number `node`. `time_us` is the time that the clock shows first. The
    /// caller estimates it from the system clock.
    pub fn new(node: u32, time_us: u64) -> Self {
        Self { node, offset_us: AtomicU64::new(time_us), last_us: AtomicU64::new(0) }
    }

    /// Returns the cluster time in microseconds. `steady_us` is the current time of the monotonic clock.
    pub fn now_us(&self, steady_us: u64) -> u64 {
        steady_us.saturating_add(self.offset_us.load(Ordering::Relaxed))
    }

    /// Adopts `time_us` if it is later than the time of this clock. `time_us` is a time that this node has received
    /// from another node or read from its disk. `steady_us` is the current time of the monotonic clock.
    pub fn see(&self, time_us: u64, steady_us: u64) {
        let time_us = time_us.min(LATEST_US);
        self.offset_us.fetch_max(time_us.saturating_sub(steady_us), Ordering::Relaxed);
        self.last_us.fetch_max(time_us, Ordering::Relaxed);
    }

    /// Returns the number of this node, which all of its stamps contain.
    pub(crate) fn node(&self) -> u32 {
        self.node
    }

    /// Creates a stamp for a new request. It is later than every stamp that this node has created or seen.
    pub fn stamp(&self, steady_us: u64) -> Stamp {
        let now_us = self.now_us(steady_us);
        let later = |last_us: u64| Some(now_us.max(last_us.saturating_add(1)));
        let last_us = self.last_us.try_update(Ordering::Relaxed, Ordering::Relaxed, later);
        let last_us = last_us.unwrap_or_default();
        Stamp { time_us: now_us.max(last_us.saturating_add(1)), node: self.node }
    }
}

/// The current time on the three clocks of a node: the clock for heartbeats, the clock of the cluster, and the system
/// clock.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Now {
    /// Time of the clock for heartbeats, [`AwakeClock`], in ms. The clock stands still while the process is suspended.
    pub awake_ms: u64,
    /// Time of the [`ClusterClock`] in microseconds. All nodes of the cluster share it.
    pub cluster_us: u64,
    /// Time of the system clock as Unix time in ms.
    pub wall_ms: u64,
}

impl Now {
    /// Returns how many ms have passed since `awake_ms`, which is a time of the [`AwakeClock`]. The time 0 means
    /// "never", so its result is `None`.
    pub(crate) fn age_ms(&self, awake_ms: u64) -> Option<u64> {
        (awake_ms > 0).then(|| self.awake_ms.saturating_sub(awake_ms))
    }

    /// Returns the time that the [`AwakeClock`] showed `ago_ms` milliseconds ago. The result is at least 1, because 0
    /// means "never".
    pub(crate) fn awake_before(&self, ago_ms: u64) -> u64 {
        self.awake_ms.saturating_sub(ago_ms).max(1)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn stamps_are_later_than_everything_seen_before() {
        let behind = ClusterClock::new(1, 1_000_000);
        let first = behind.stamp(10);
        assert!(behind.stamp(10) > first, "also within a microsecond");
        behind.see(300_000_000, 20);
        assert!(behind.stamp(20).time_us > 300_000_000);
        // The clock has adopted the time 300 s from another node. A minute later, it shows at least 360 s.
        assert!(behind.stamp(60_000_020).time_us >= 360_000_000);
        behind.see(5, 60_000_030);
        assert!(behind.now_us(60_000_030) >= 360_000_000, "it never runs backwards");
    }

    #[test]
    fn stamps_are_in_order_although_the_clocks_differ() {
        // The clock of node A is five minutes ahead. Node B receives one message from A and adopts the time in it. Then
        // the connection between them breaks.
        let (a, b) = (ClusterClock::new(1, 300_000_000), ClusterClock::new(2, 0));
        b.see(a.stamp(1_000_000).time_us, 1_000_100);
        let through_a = a.stamp(60_000_000);
        let through_b = b.stamp(60_010_000);
        assert!(through_b > through_a, "{through_b:?} is not later than {through_a:?}");
    }

    #[test]
    fn an_impossible_time_leaves_room_for_later_stamps() {
        let clock = ClusterClock::new(1, 1_000_000);
        clock.see(u64::MAX, 10);
        assert!(clock.stamp(20) < clock.stamp(20), "there is room for later stamps");
    }

    #[test]
    fn ages_count_back_from_now() {
        let now = Now { awake_ms: 100_000, cluster_us: 0, wall_ms: 0 };
        assert_eq!((now.age_ms(99_000), now.age_ms(0)), (Some(1_000), None));
        assert_eq!((now.awake_before(30_000), now.awake_before(100_000)), (70_000, 1), "0 would be never");
    }
}
