//! Decides when the journal commits, and when a line in its backlog is enough.
//!
//! A few changes after a quiet time are committed at once, and further ones share a commit each minute. While another
//! program reads the database, the backlog just grows.

use std::time::{Duration, Instant};

use super::{Fault, Writer};
use crate::journal::database::{READER_WAIT, is_held};

/// While changes keep coming, they are committed this often.
const PAUSE: Duration = Duration::from_secs(60);
/// After a quiet time, this many commits need no pause.
const BURST: u32 = 3;
/// A backlog of this many bytes is worth a commit. Its changed pages have to fit into SQLite's `cache_spill`, because
/// a transaction that spills locks other programs out.
const WORTH_BYTES: u64 = 128 << 10;
/// The journal gives up its file if a reader holds up more bytes than this, or than this part of its size limit.
const MAX_HELD: (u64, u64) = (32 << 20, 8);
/// A commit waits this long for other programs, and after that it is tried again at this interval.
const HELD_WAITS: (Duration, Duration) = (Duration::from_millis(50), Duration::from_secs(1));

/// How soon the changes have to be in the database.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Haste {
    None,
    /// Not even a power cut should take them.
    Soon,
    /// The node stops.
    Last,
}

/// Says when the next commit is due.
pub(super) struct Pace {
    /// Each commit that wasn't necessary moves this time on by a [`PAUSE`].
    paid_until: Instant,
    /// When a commit is tried again that a reader has held up.
    retry: Option<Instant>,
}

impl Pace {
    pub(super) fn new(now: Instant) -> Self {
        Self { paid_until: now, retry: None }
    }

    pub(super) fn is_held(&self) -> bool {
        self.retry.is_some()
    }

    fn take_turn(&mut self, now: Instant) -> bool {
        let is_due = self.paid_until <= now + PAUSE * (BURST - 1);
        if is_due {
            self.paid_until = self.paid_until.max(now) + PAUSE;
        }
        is_due
    }
}

impl Writer {
    /// Lets the transactions up to now survive a kill.
    pub(super) fn save(&mut self, haste: Haste) {
        if !self.database.has_backlog() {
            return;
        }
        let now = Instant::now();
        let most_bytes = MAX_HELD.0.min(self.limit_bytes() / MAX_HELD.1);
        let bytes = self.database.backlog.bytes;
        let is_small = bytes < WORTH_BYTES.min(most_bytes / 2);
        let is_due = match self.pace.retry {
            Some(retry) => now >= retry || haste == Haste::Last || bytes > most_bytes,
            None => haste != Haste::None || !is_small || self.database.backlog.is_partial || self.pace.take_turn(now),
        };
        if !is_due && (self.database.append_backlog() || self.pace.is_held()) {
            return;
        }
        let is_last_try = haste == Haste::Last || bytes > most_bytes;
        match self.database.commit(if is_last_try { READER_WAIT } else { HELD_WAITS.0 }) {
            Ok(()) => self.pace.retry = None,
            Err(error) if is_held(&error) && bytes <= most_bytes => {
                self.pace.retry = Some(now + HELD_WAITS.1);
                self.database.append_backlog();
                // A large backlog keeps new readers out, because overlapping ones could hold it up for ever.
                if is_small {
                    self.database.release();
                }
            }
            Err(error) => self.fail(&error.to_string(), Fault::of(&error)),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn steady_changes_share_a_commit_each_minute_and_a_rest_earns_a_few() {
        let start = Instant::now();
        let mut pace = Pace::new(start);
        let seconds = (0..200).chain(1_000..1_070);
        let commits: Vec<_> = seconds.filter(|s| pace.take_turn(start + Duration::from_secs(*s))).collect();
        assert_eq!(commits, [0, 1, 2, 60, 120, 180, 1_000, 1_001, 1_002, 1_060]);
    }
}
