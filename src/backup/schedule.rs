//! Decides when the next round of backups is due.
//!
//! A *regular* round comes once in each interval. An *interim* round comes between two of them, after a *lasting*
//! change, which is one that no client repeats. All times are in ms on the `AwakeClock`.

/// The interval of the regular rounds, unless the user has set one.
const HOUR_MS: u64 = 3_600_000;
/// An interim round waits this long after a change, because changes often come in groups.
const GATHER_MS: u64 = 5_000;
/// An interim round begins at least this long after the previous round. The rest of the minute is for writing.
const DISTANCE_MS: u64 = 55_000;
/// That distance is at least this many times what the previous round took, so that rounds take 2 % of the time at most.
const STRETCH: u64 = 50;
/// A regular round that has not succeeded is repeated after this time, unless the interval is shorter.
const RETRY_MS: u64 = 60_000;
/// A regular round is overdue when it is late by a whole interval, within these bounds.
const PATIENCE_MS: (u64, u64) = (30_000, HOUR_MS);
/// An interim round is overdue when it is this late.
const INTERIM_PATIENCE_MS: u64 = 600_000;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Round {
    Regular,
    Interim,
}

/// How a round has ended.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Outcome {
    Done,
    /// The node has no whole state to save yet.
    PutOff,
    Failed(String),
}

#[derive(Debug, Clone, Default)]
pub(super) struct Schedule {
    /// The user's own interval. With it, the timer has no interim rounds.
    every_ms: Option<u64>,
    /// When the next regular round is due. This only moves on when one succeeds.
    regular_ms: u64,
    /// When a regular round that has not succeeded is repeated.
    retry_ms: u64,
    /// No interim round begins before this time.
    rested_ms: u64,
    /// How long the last round has taken.
    pub(super) took_ms: u64,
}

/// Returns the interval of the regular rounds.
pub(super) fn interval_ms(every_ms: Option<u64>) -> u64 {
    every_ms.unwrap_or(HOUR_MS)
}

impl Schedule {
    /// Returns a schedule whose first regular round is due at `regular_ms`.
    pub(super) fn new(every_ms: Option<u64>, now_ms: u64, regular_ms: u64) -> Self {
        Self { every_ms, regular_ms, rested_ms: now_ms, ..Self::default() }
    }

    /// Returns when the next round begins, if the oldest unsaved change has come at `unsaved_ms`.
    pub(super) fn next_ms(&self, unsaved_ms: Option<u64>) -> u64 {
        self.regular_ms.max(self.retry_ms).min(self.interim_ms(unsaved_ms))
    }

    fn interim_ms(&self, unsaved_ms: Option<u64>) -> u64 {
        match (self.every_ms, unsaved_ms) {
            (None, Some(unsaved_ms)) => self.rested_ms.max(unsaved_ms + GATHER_MS),
            _ => u64::MAX,
        }
    }

    /// Returns the kind of a round that begins now.
    pub(super) fn round(&self, now_ms: u64) -> Round {
        if now_ms >= self.regular_ms { Round::Regular } else { Round::Interim }
    }

    pub(super) fn is_overdue(&self, unsaved_ms: Option<u64>, now_ms: u64) -> bool {
        let patience_ms = interval_ms(self.every_ms).clamp(PATIENCE_MS.0, PATIENCE_MS.1);
        now_ms > self.regular_ms + patience_ms
            || now_ms > self.interim_ms(unsaved_ms).saturating_add(INTERIM_PATIENCE_MS)
    }

    /// Notes the end of the round that began at `began_ms`.
    pub(super) fn note(&mut self, outcome: &Outcome, began_ms: u64, now_ms: u64) {
        let every_ms = interval_ms(self.every_ms);
        let distance_ms = if *outcome == Outcome::PutOff { GATHER_MS } else { DISTANCE_MS };
        self.took_ms = now_ms - began_ms;
        self.rested_ms = began_ms + distance_ms.max(STRETCH * self.took_ms);
        match (self.round(began_ms), outcome) {
            (Round::Interim, _) => {}
            (Round::Regular, Outcome::Done) => {
                // Slow rounds must not follow each other without a pause.
                self.regular_ms = (began_ms + every_ms).max(now_ms + every_ms / 2);
            }
            (Round::Regular, Outcome::PutOff | Outcome::Failed(_)) => self.retry_ms = now_ms + every_ms.min(RETRY_MS),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the second and the kind of each round in the first `seconds`. Each round takes `took_ms`.
    fn rounds(every_ms: Option<u64>, changes: &[u64], took_ms: u64, seconds: u64) -> Vec<(u64, Round)> {
        let mut schedule = Schedule::new(every_ms, 0, interval_ms(every_ms));
        let mut rounds: Vec<(u64, Round)> = Vec::new();
        loop {
            let unsaved = changes.iter().find(|change| rounds.last().is_none_or(|(saved, _)| *change > saved));
            let began_ms = schedule.next_ms(unsaved.map(|second| second * 1_000));
            if began_ms > seconds * 1_000 {
                return rounds;
            }
            rounds.push((began_ms / 1_000, schedule.round(began_ms)));
            schedule.note(&Outcome::Done, began_ms, began_ms + took_ms);
        }
    }

    #[test]
    fn a_change_is_saved_within_a_minute_unless_the_store_is_large_or_the_user_has_an_interval() {
        use Round::{Interim, Regular};
        let constant: Vec<u64> = (0..4_000).collect();
        assert_eq!(rounds(None, &[], 0, 7_200), [(3_600, Regular), (7_200, Regular)]);
        assert_eq!(rounds(None, &[10, 12, 16], 0, 3_600), [(15, Interim), (70, Interim), (3_600, Regular)]);
        assert_eq!(rounds(None, &constant, 1_000, 120), [(5, Interim), (60, Interim), (115, Interim)]);
        assert_eq!(rounds(None, &constant, 4_000, 500), [(5, Interim), (205, Interim), (405, Interim)]);
        assert_eq!(rounds(None, &constant, 100_000, 4_000), [(5, Interim), (3_600, Regular)]);
        assert_eq!(rounds(Some(600_000), &constant, 0, 1_200), [(600, Regular), (1_200, Regular)]);
    }

    #[test]
    fn a_round_without_success_is_repeated() {
        for (outcome, interim_ms) in [(Outcome::PutOff, 5_000), (Outcome::Failed(String::new()), 55_000)] {
            let mut schedule = Schedule::new(None, 0, 0);
            schedule.note(&outcome, 0, 0);
            assert_eq!([None, Some(0)].map(|unsaved_ms| schedule.next_ms(unsaved_ms)), [60_000, interim_ms]);
            assert_eq!(schedule.round(interim_ms), Round::Regular);
        }
    }

    #[test]
    fn a_round_that_does_not_end_makes_the_backup_overdue() {
        for (every_ms, unsaved_ms, last_ms) in
            [(None, None, 2 * HOUR_MS), (None, Some(0), 605_000), (Some(100), Some(0), 30_100)]
        {
            let schedule = Schedule::new(every_ms, 0, interval_ms(every_ms));
            assert_eq!([last_ms, last_ms + 1].map(|now_ms| schedule.is_overdue(unsaved_ms, now_ms)), [false, true]);
        }
    }
}
