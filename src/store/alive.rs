//! Notes that the node is alive, so that the next start knows how long it was down.
//!
//! The time goes to the tail every second. A store at rest spares its disk, and only writes a liveness mark in memory.
//! A reboot or a new container takes the liveness mark, and a power cut also takes what the tail has not synced. So the
//! time is synced at a longer interval too, and a start allows for that interval.

use super::{CHECK_INTERVAL_MS, Disk, Store, has_passed};

/// A store syncs its time at least once in this many ms.
pub(crate) const MAX_REST_MS: u64 = 60_000;
/// Two notes of the time are at most this many ms apart, because the committer may come one tick late.
const NOTE_DISTANCE_MS: u64 = CHECK_INTERVAL_MS + 100;

/// How the last run in a data folder has ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(crate) enum Ending {
    /// The store was closed, is new, or is of a release that doesn't say.
    #[default]
    Closed,
    /// The process has died, but its machine has kept all that it wrote.
    Killed,
    /// The process has died, and its liveness mark is gone. The power may have failed.
    Vanished,
}

/// Returns for how many ms the synced time may lag, if a downtime is long after `max_downtime_ms`.
fn lag_ms(max_downtime_ms: u64) -> u64 {
    (max_downtime_ms / 5).min(MAX_REST_MS)
}

impl Ending {
    pub(crate) fn is_crash(self) -> bool {
        self != Self::Closed
    }

    /// Returns the downtime that counts if `unseen_ms` have passed since the last noted time. The node may have run
    /// on for a while, so a downtime only exceeds `max_downtime_ms` if that is certain.
    pub(crate) fn downtime_ms(self, unseen_ms: u64, max_downtime_ms: u64) -> u64 {
        let grace_ms = match self {
            Self::Closed => 0,
            Self::Killed => NOTE_DISTANCE_MS.min(lag_ms(max_downtime_ms)),
            Self::Vanished => lag_ms(max_downtime_ms),
        };
        if unseen_ms.saturating_sub(grace_ms) > max_downtime_ms { unseen_ms } else { unseen_ms.min(max_downtime_ms) }
    }
}

impl Store {
    /// Lets a store without changes leave its disk alone for as long as [`Ending::downtime_ms`] allows for.
    pub(crate) fn rest_within(&mut self, max_downtime_ms: u64) {
        self.disk.iter_mut().for_each(|disk| disk.rest_ms = lag_ms(max_downtime_ms).saturating_sub(NOTE_DISTANCE_MS));
    }

    /// While `is_down`, the store keeps the times of the last run, because a start that serves nobody ends no downtime.
    pub(crate) fn prolong_downtime(&mut self, is_down: bool) {
        if let Some(disk) = &mut self.disk {
            disk.is_down = is_down;
            disk.last_check_ms = 0;
        }
    }

    pub(crate) fn last_ending(&self) -> Ending {
        self.disk.as_ref().map(|disk| disk.last_ending).unwrap_or_default()
    }

    /// Returns when the store has last noted on its disk that the node is alive, in Unix ms.
    pub(crate) fn noted_ms(&self) -> u64 {
        self.disk.as_ref().map_or(0, |disk| disk.log.noted_ms())
    }
}

impl Disk {
    /// Notes that the node is running now, and holds so many `rows`.
    pub(super) fn note_running(&mut self, rows: u64) {
        if self.is_down {
            return;
        }
        let must_sync = has_passed(self.synced_alive_ms, self.rest_ms, self.wall_now_ms);
        if must_sync || !self.log.note_rest(rows, self.wall_now_ms) {
            self.log.mark_running(true);
            self.log.note_alive(rows, self.totals.rows, self.wall_now_ms, self.log.is_writable());
            self.log.begin_liveness_mark();
        }
        if must_sync {
            self.synced_alive_ms = self.wall_now_ms;
            self.log.sync_checkpoint();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_downtime_is_only_long_if_that_is_certain() {
        for (ending, unseen_s, counted_s) in [
            (Ending::Closed, 301, 301),
            (Ending::Killed, 301, 300),
            (Ending::Killed, 302, 302),
            (Ending::Vanished, 20, 20),
            (Ending::Vanished, 360, 300),
            (Ending::Vanished, 361, 361),
        ] {
            assert_eq!(ending.downtime_ms(unseen_s * 1_000, 300_000), counted_s * 1_000, "{ending:?}, {unseen_s} s");
            assert_eq!(ending.downtime_ms(5, 0), 5, "with the limit 0, every downtime is long");
        }
    }
}
