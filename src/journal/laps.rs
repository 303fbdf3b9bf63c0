//! Gives the lists a time that never runs backwards, so that a clock that is set back erases none of them.
//!
//! Lists and gaps are stored by *list time*, which is the date plus a shift. The shift is 0 at first. Whenever the date
//! goes back, a new *lap* begins, whose shift lets the list time go on. So a date can lie in several laps.

use serde::{Deserialize, Serialize};

/// The lists of earlier laps are given up.
const MAX_LAPS: usize = 1_000;

#[derive(Debug, Clone, Copy, Default, Serialize, Deserialize)]
struct Lap {
    /// The list time of its beginning.
    from_ms: u64,
    shift_ms: u64,
    /// The id of the last entry before it.
    after_id: i64,
}

impl Lap {
    fn list_time(self, date_ms: u64) -> u64 {
        date_ms.saturating_add(self.shift_ms).max(self.from_ms)
    }

    fn date(self, list_ms: u64) -> u64 {
        list_ms.saturating_sub(self.shift_ms)
    }
}

/// The laps after the first one, in order.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(super) struct Laps(Vec<Lap>);

impl Laps {
    fn last(&self, is_meant: impl Fn(&Lap) -> bool) -> Lap {
        self.0.iter().copied().rfind(is_meant).unwrap_or_default()
    }

    /// Begins a lap, because the date has gone back from `old_ms` to `new_ms`. Returns the earliest list time that still
    /// has a date.
    pub(super) fn begin(&mut self, old_ms: u64, new_ms: u64, after_id: i64) -> u64 {
        let from_ms = self.list_time(old_ms) + 1;
        self.0.push(Lap { from_ms, shift_ms: from_ms.saturating_sub(new_ms), after_id });
        let dropped = self.0.drain(..self.0.len().saturating_sub(MAX_LAPS)).count();
        self.0.first().filter(|_| dropped > 0).map_or(0, |lap| lap.from_ms)
    }

    /// Returns the list time of a date in the present lap.
    pub(super) fn list_time(&self, date_ms: u64) -> u64 {
        self.last(|_| true).list_time(date_ms)
    }

    /// Returns the list time of the entry with this id and date.
    pub(super) fn list_time_of(&self, id: i64, date_ms: u64) -> u64 {
        self.last(|lap| lap.after_id < id).list_time(date_ms)
    }

    /// Returns each list time that has had this date, together with the beginning of its lap. The latest comes first.
    pub(super) fn list_times(&self, date_ms: u64) -> impl Iterator<Item = (u64, u64)> {
        let mut end_ms = u64::MAX;
        self.0.iter().rev().copied().chain([Lap::default()]).filter_map(move |lap| {
            let (list_ms, times) = (date_ms.saturating_add(lap.shift_ms), lap.from_ms..end_ms);
            end_ms = lap.from_ms;
            times.contains(&list_ms).then_some((list_ms, lap.from_ms))
        })
    }

    /// Returns the date of a list time. The dates up to the list time `end_ms` keep their order, because those that a later
    /// lap has repeated are moved to its beginning.
    pub(super) fn ordered_date(&self, list_ms: u64, end_ms: u64) -> u64 {
        let later = self.0.iter().filter(|lap| list_ms < lap.from_ms && lap.from_ms <= end_ms);
        let own = self.last(|lap| lap.from_ms <= list_ms.min(end_ms)).date(list_ms);
        later.map(|lap| lap.date(lap.from_ms)).fold(own, u64::min)
    }
}
