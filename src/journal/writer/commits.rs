//! Decides when the journal commits, and when a line in its backlog is enough.
//!
//! A few changes after an idle time are committed at once, and further ones when they have ceased. Steady changes
//! share a commit for minutes, because it writes about 30 kB for each service that they have touched. While another
//! program reads the database, the backlog just grows.

use std::time::{Duration, Instant};

use super::{Fault, TICK, Writer};
use crate::journal::database::{READER_WAIT, is_blocked};

/// Changes have ceased if none has come for this time.
const IDLE: Duration = Duration::from_secs(10);
/// After an idle time, this many commits need no pause.
const BURST: u32 = 4;
/// A backlog of this many bytes is worth a commit. Its changed pages have to fit into SQLite's `cache_spill`, because
/// a transaction that spills locks other programs out.
const WORTH_BYTES: u64 = 256 << 10;
/// The journal gives up its file if a reader holds up more bytes than this, or than this part of its size limit.
const MAX_BLOCKED: (u64, u64) = (32 << 20, 8);
/// A commit waits this long for other programs.
const PATIENCE: Duration = Duration::from_millis(50);
/// The shortest and the longest pause before it is tried again. Unlocking the file in between writes to the disk.
const RETRY_PAUSE: (Duration, Duration) = (Duration::from_secs(1), Duration::from_secs(60));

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
    /// While changes keep coming, they are committed this often.
    pause: Duration,
    /// The number of the latest transaction, and when it was first seen.
    latest: (u64, Instant),
    /// A token bucket holds [`BURST`] commits and gains one in each `pause`. It is full again at this time.
    full_at: Instant,
    /// Since when a reader has held up a commit, and when it is tried again.
    retry: Option<(Instant, Instant)>,
}

impl Pace {
    pub(super) fn new(now: Instant, pause: Duration) -> Self {
        Self { pause, latest: (0, now), full_at: now, retry: None }
    }

    pub(super) fn is_blocked(&self) -> bool {
        self.retry.is_some()
    }

    /// Whether a commit is due, because the bucket had a token or because no change has followed `transaction`.
    fn take_turn(&mut self, transaction: u64, now: Instant) -> bool {
        if transaction != self.latest.0 {
            self.latest = (transaction, now);
        }
        let is_due = self.full_at <= now + self.pause * (BURST - 1);
        if is_due {
            self.full_at = self.full_at.max(now) + self.pause;
        }
        is_due || now >= self.latest.1 + IDLE
    }
}

impl Writer {
    /// Lets the transactions up to now survive a kill.
    pub(super) fn save(&mut self, haste: Haste) {
        if !self.database.has_backlog() {
            return;
        }
        let now = Instant::now();
        let most_bytes = MAX_BLOCKED.0.min(self.limit_bytes() / MAX_BLOCKED.1);
        let bytes = self.database.backlog.bytes;
        let is_small = bytes < WORTH_BYTES.min(most_bytes / 2);
        let is_last_try = haste == Haste::Last || bytes > most_bytes;
        let is_due = match self.pace.retry {
            Some((_, retry)) => now >= retry || is_last_try,
            None => {
                haste != Haste::None
                    || !is_small
                    || self.database.backlog.is_partial
                    || self.pace.take_turn(self.database.marks.transactions, now)
            }
        };
        if !is_due && (self.database.append_backlog() || self.pace.is_blocked()) {
            return;
        }
        match self.database.commit(if is_last_try { READER_WAIT } else { PATIENCE }) {
            Ok(()) => {
                self.pace.retry = None;
                // A large commit empties the bucket, so that steady changes cause no small ones in between.
                if !is_small {
                    self.pace.full_at = now + self.pace.pause * BURST;
                }
            }
            Err(error) if is_blocked(&error) && bytes <= most_bytes => {
                let since = self.pace.retry.map_or(now, |(since, _)| since);
                let mut pause = TICK;
                // A large backlog keeps new readers out, because overlapping ones could hold it up for ever.
                if self.database.append_backlog() && is_small {
                    self.database.release();
                    pause = ((now - since) / 4).clamp(RETRY_PAUSE.0, RETRY_PAUSE.1);
                }
                self.pace.retry = Some((since, now + pause));
            }
            Err(error) => self.fail(&error.to_string(), Fault::of(&error)),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn steady_changes_share_a_commit_until_they_cease() {
        let start = Instant::now();
        let mut pace = Pace::new(start, Duration::from_secs(300));
        let seconds = (0..700).chain(3_000..3_018);
        let commits: Vec<_> =
            seconds.filter(|s| pace.take_turn(3_007.min(*s), start + Duration::from_secs(*s))).collect();
        assert_eq!(commits, [0, 1, 2, 3, 300, 600, 3_000, 3_001, 3_002, 3_003, 3_017]);
    }

    #[test]
    fn without_a_pause_every_change_is_committed() {
        let now = Instant::now();
        let mut pace = Pace::new(now, Duration::ZERO);
        assert!((1..100).all(|transaction| pace.take_turn(transaction, now)));
    }
}
