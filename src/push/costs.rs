//! Measures how long subscribers take to acknowledge a datagram. Nacos calls this time the cost of a push
//! (`spec/operator-api.md` 8).
//!
//! The measured times are summed up for 15 s. Such a period begins at second 0, 15, 30 or 45 of each minute. The
//! metrics show the last full period.

use jiff::civil::Date;
use jiff::tz::TimeZone;

use crate::os::clock::timestamp;

/// Length of a measuring period in ms. For each period, the node computes the average and the longest time that
/// subscribers took to acknowledge a datagram.
const PERIOD_MS: u64 = 15_000;

/// How long subscribers took to acknowledge datagrams in one period of 15 s. Both values are `None` if there was no
/// acknowledgement.
#[derive(Debug, Clone, Copy, Default, PartialEq)]
pub(crate) struct Costs {
    /// The longest time that a subscriber took to acknowledge a datagram, in ms.
    pub max_ms: Option<u64>,
    /// The average time that subscribers took to acknowledge a datagram, in ms.
    pub avg_ms: Option<f64>,
}

/// How long subscribers took to acknowledge datagrams in one period of 15 s: the number of acknowledgements, and the
/// sum and the maximum of their times.
#[derive(Debug, Clone, Copy, Default)]
struct Tally {
    count: u64,
    sum_ms: u64,
    max_ms: u64,
}

/// Measures how long subscribers take to acknowledge datagrams. `open` belongs to the current period of 15 s, and
/// `closed` to the period before.
#[derive(Debug, Default)]
pub(crate) struct Periods {
    open: Tally,
    closed: Tally,
    /// Number of the current period of 15 s. The periods are counted from the beginning of 1970.
    number: Option<u64>,
}

impl Periods {
    /// Adds an acknowledgement that arrived `cost_ms` after its datagram was sent.
    pub(crate) fn add(&mut self, cost_ms: u64) {
        self.open.count += 1;
        self.open.sum_ms = self.open.sum_ms.saturating_add(cost_ms);
        self.open.max_ms = self.open.max_ms.max(cost_ms);
    }

    /// Begins a new period of 15 s if the current one is over at `wall_ms` (Unix ms). Call this at least once a second.
    pub(crate) fn tick(&mut self, wall_ms: u64) {
        let number = wall_ms / PERIOD_MS;
        if self.number.replace(number).is_some_and(|before| before != number) {
            self.closed = std::mem::take(&mut self.open);
        }
    }

    /// Returns how long the acknowledgements of these periods and the `other` ones took in the last complete 15 s.
    pub(super) fn closed(&self, other: &Self) -> Costs {
        let (one, other) = (self.closed, other.closed);
        let (count, max_ms) = (one.count + other.count, one.max_ms.max(other.max_ms));
        let sum_ms = one.sum_ms.saturating_add(other.sum_ms);
        if count == 0 {
            return Costs::default();
        }
        Costs { max_ms: Some(max_ms), avg_ms: Some(sum_ms as f64 / count as f64) }
    }
}

/// Returns the date at `wall_ms` (Unix ms) in the time zone `zone`.
pub(crate) fn date(wall_ms: u64, zone: &TimeZone) -> Date {
    timestamp(wall_ms).to_zoned_datetime(zone.clone()).date()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_period_ends_every_quarter_of_a_minute() {
        let mut periods = Periods::default();
        let shown = |max_ms, avg_ms| Costs { max_ms: Some(max_ms), avg_ms: Some(avg_ms) };
        // The time is 22:33:32.5. The current period of 15 s began at 22:33:30.
        let begun = 1_700_001_212_500;
        periods.tick(begun);
        [4, 1, 1].into_iter().for_each(|cost_ms| periods.add(cost_ms));
        periods.tick(begun + 12_499);
        assert_eq!(periods.closed(&Periods::default()), Costs::default());
        periods.tick(begun + 12_500);
        assert_eq!(periods.closed(&Periods::default()), shown(4, 2.0));
        periods.add(7);
        periods.tick(begun + 27_499);
        assert_eq!(periods.closed(&Periods::default()), shown(4, 2.0));
        periods.tick(begun + 27_500);
        assert_eq!(periods.closed(&Periods::default()), shown(7, 7.0));
        periods.tick(begun + 42_500);
        assert_eq!(periods.closed(&Periods::default()), Costs::default(), "there was none");
    }

    #[test]
    fn days_begin_at_local_midnight() {
        let of = |text: &str, zone: &TimeZone| {
            let at: jiff::Timestamp = text.parse().unwrap();
            date(at.as_millisecond().cast_unsigned(), zone).to_string()
        };
        let kolkata = TimeZone::fixed(jiff::tz::Offset::from_seconds(19_800).unwrap());
        assert_eq!(of("2026-03-01T18:29:59.999Z", &kolkata), "2026-03-01");
        assert_eq!(of("2026-03-01T18:30:00Z", &kolkata), "2026-03-02");
        assert_eq!(of("2026-03-01T23:59:59Z", &TimeZone::UTC), "2026-03-01");
        assert_eq!(date(u64::MAX, &TimeZone::UTC).to_string(), "1970-01-01");
    }
}
