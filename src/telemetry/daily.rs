//! Counts the events since local midnight, for metrics that start again every day as in Nacos (`spec/operator-api.md`
//! 8).

use std::sync::atomic::{AtomicU64, Ordering};

use jiff::ZonedDateTime;
use jiff::civil::Date;
use parking_lot::Mutex;

/// Finds out how many events have happened today, from a count of all events since the start of the node.
#[derive(Debug, Default)]
struct Today {
    /// The day of the last count; `None` before the first one.
    day: Option<Date>,
    /// The number of events before today.
    at_midnight: u64,
    /// The number of all events at the last count.
    last: u64,
}

impl Today {
    fn count(&mut self, day: Date, total: u64) -> u64 {
        if self.day.replace(day) != Some(day) {
            self.at_midnight = self.last;
        }
        self.last = total;
        total - self.at_midnight
    }
}

/// Counts events since the start of the node, and knows how many of them happened today.
#[derive(Debug, Default)]
pub(crate) struct DailyCounter {
    total: AtomicU64,
    today: Mutex<Today>,
}

impl DailyCounter {
    #[inline]
    pub(crate) fn add(&self, events: usize) {
        self.total.fetch_add(events as u64, Ordering::Relaxed);
    }

    pub(crate) fn total(&self) -> u64 {
        self.total.load(Ordering::Relaxed)
    }

    /// Returns the number of events since midnight. Call this regularly, because the events between the last call of a
    /// day and midnight count for the next day.
    pub(crate) fn today(&self) -> u64 {
        // The total is read under the lock, so that it is never less than the last one.
        let mut today = self.today.lock();
        today.count(ZonedDateTime::now().date(), self.total())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_day_starts_at_zero() {
        let (mut daily, monday) = (Today::default(), Date::constant(2026, 11, 23));
        let tuesday = monday.tomorrow().unwrap();
        assert_eq!(daily.count(monday, 3), 3);
        assert_eq!(daily.count(monday, 5), 5);
        // The last call on Monday saw 5 events, so the events 6 and 7 count for Tuesday.
        assert_eq!(daily.count(tuesday, 7), 2);
        assert_eq!(daily.count(tuesday, 9), 4);
        assert_eq!(daily.count(tuesday.tomorrow().unwrap(), 9), 0);
    }
}
