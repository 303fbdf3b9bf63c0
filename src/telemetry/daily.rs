//! Counts the events since local midnight, for metrics that start again every day as in Nacos (`spec/operator-api.md`
//! 8).

use std::sync::atomic::{AtomicU64, Ordering};

use jiff::Zoned;
use jiff::civil::Date;
use parking_lot::Mutex;

/// Finds out how many events have happened today. The caller counts all events since the start of the node. This struct
/// subtracts the events of earlier days.
///
/// Call [`since_midnight`](Self::since_midnight) regularly. Events between the last call of a day and midnight count
/// for the next day.
#[derive(Debug, Default)]
pub(crate) struct Daily(Mutex<Today>);

#[derive(Debug, Default)]
struct Today {
    /// The day on which [`Daily::since_midnight`] was last called; `None` before the first call.
    day: Option<Date>,
    /// The number of events before today. It is subtracted from the number of all events, so that only the events of
    /// today remain.
    at_midnight: u64,
    /// The parameter `total` of the last call of [`Daily::since_midnight`].
    last: u64,
}

impl Daily {
    /// Returns how many events happened today. `total` is the number of events since the start of the node.
    pub(crate) fn since_midnight(&self, total: u64) -> u64 {
        self.on(Zoned::now().date(), total)
    }

    fn on(&self, day: Date, total: u64) -> u64 {
        self.0.lock().count(day, total)
    }
}

impl Today {
    fn count(&mut self, day: Date, total: u64) -> u64 {
        if self.day.replace(day) != Some(day) {
            self.at_midnight = self.last;
        }
        if total < self.last {
            // The counter was reset to 0 today, so it has only counted events of today.
            self.at_midnight = 0;
        }
        self.last = total;
        total - self.at_midnight
    }
}

/// Counts events since the start of the node, and knows how many of them happened today.
#[derive(Debug, Default)]
pub(crate) struct DailyCounter {
    total: AtomicU64,
    today: Daily,
}

impl DailyCounter {
    #[inline]
    pub(crate) fn add(&self, events: usize) {
        self.total.fetch_add(events as u64, Ordering::Relaxed);
    }

    pub(crate) fn total(&self) -> u64 {
        self.total.load(Ordering::Relaxed)
    }

    /// Returns the number of events since midnight. Call this regularly, for the reason that [`Daily`] gives.
    pub(crate) fn today(&self) -> u64 {
        // The total is read under the lock, because one that arrives late would look like a reset.
        let mut today = self.today.0.lock();
        today.count(Zoned::now().date(), self.total())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_day_starts_at_zero() {
        let (daily, monday) = (Daily::default(), Date::constant(2026, 11, 23));
        let tuesday = monday.tomorrow().unwrap();
        assert_eq!(daily.on(monday, 3), 3);
        assert_eq!(daily.on(monday, 5), 5);
        // The last call on Monday saw 5 events, so the events 6 and 7 count for Tuesday.
        assert_eq!(daily.on(tuesday, 7), 2);
        assert_eq!(daily.on(tuesday, 9), 4);
        assert_eq!(daily.on(tuesday.tomorrow().unwrap(), 9), 0);
    }

    #[test]
    fn a_counter_that_starts_again_is_taken_as_it_is() {
        let (daily, monday) = (Daily::default(), Date::constant(2026, 11, 23));
        assert_eq!(daily.on(monday, 5), 5);
        assert_eq!(daily.on(monday.tomorrow().unwrap(), 6), 1);
        assert_eq!(daily.on(monday.tomorrow().unwrap(), 2), 2);
    }
}
