//! Decides whether a request may have waited through a pause of the process.
//!
//! The sender of such a request may have given up, repeated it at another member, and taken it back there. Nothing in the
//! request says when it was sent, so all that are read before the end of a pause, or just after it, count as old.

use std::sync::atomic::{AtomicU64, Ordering::SeqCst};

/// A longer time between two looks is a pause.
pub(crate) const PAUSE_MS: u64 = 1_000;
/// The requests that have waited in the sockets are usually read within this time after a pause.
pub(crate) const BACKLOG_MS: u64 = 500;

/// Notices the pauses of a process that began at the time 0. The caller passes the times, in ms of a clock that goes
/// on during a pause.
#[derive(Debug, Default)]
pub struct Vigil {
    looked_ms: AtomicU64,
    /// Requests that were read before this time are old.
    fresh_from_ms: AtomicU64,
}

impl Vigil {
    /// Notes that the process runs. One thread calls this many times a second.
    pub fn look(&self, now_ms: u64) {
        self.fresh_from_ms.fetch_max(self.fresh_from_ms(now_ms), SeqCst);
        self.looked_ms.store(now_ms, SeqCst);
    }

    /// Lets all requests that are read before `until_ms` count as old.
    pub(crate) fn prolong(&self, until_ms: u64) {
        self.fresh_from_ms.fetch_max(until_ms, SeqCst);
    }

    /// Returns the time before which a request must not have been read if its change is to take effect now.
    pub fn fresh_from_ms(&self, now_ms: u64) -> u64 {
        // After a pause, a request can be faster than the next look.
        let has_just_resumed = now_ms > self.looked_ms.load(SeqCst) + PAUSE_MS;
        if has_just_resumed { now_ms + BACKLOG_MS } else { self.fresh_from_ms.load(SeqCst) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_pause_counts_before_and_after_the_next_look() {
        let vigil = Vigil::default();
        vigil.look(900);
        assert_eq!(vigil.fresh_from_ms(1_800), 0);
        assert_eq!(vigil.fresh_from_ms(5_000), 5_500);
        for now_ms in [5_010, 5_900, 6_800] {
            vigil.look(now_ms);
            assert_eq!(vigil.fresh_from_ms(now_ms), 5_510);
        }
    }
}
