//! Counts the lists that are sent to connected clients, and measures how long their acknowledgements take.
//!
//! A list that ends without an acknowledgement has failed, whether it is overdue or its connection has ended.
//! So the failure is counted when its [`Delivery`] is dropped.

use std::sync::Arc;
use std::time::Instant;

use jiff::civil::Date;
use parking_lot::Mutex;

use super::costs::{Costs, Periods};
use super::state::Counters;

/// The numbers about all connected clients. Clones share them.
#[derive(Clone, Default)]
pub(super) struct Deliveries(Arc<Mutex<Tally>>);

#[derive(Default)]
struct Tally {
    counters: Counters,
    periods: Periods,
    today: Option<Date>,
}

/// A list that waits for its acknowledgement.
pub(super) struct Delivery {
    all: Deliveries,
    sent: Instant,
    is_acknowledged: bool,
}

impl Deliveries {
    /// Counts a list that is being sent.
    pub(super) fn begin(&self) -> Delivery {
        let counters = &mut self.0.lock().counters;
        counters.total += 1;
        counters.awaited += 1;
        Delivery { all: self.clone(), sent: Instant::now(), is_acknowledged: false }
    }

    /// Counts a subscription that was refused because of a limit.
    pub(super) fn note_refusal(&self) {
        self.0.lock().counters.refused += 1;
    }

    /// Begins a new period or a new day when it is due. Lists that are on their way at midnight count for the new day.
    pub(super) fn tick(&self, wall_ms: u64, today: Date) {
        let mut tally = self.0.lock();
        tally.periods.tick(wall_ms);
        if tally.today.replace(today).is_some_and(|before| before != today) {
            tally.counters = Counters { total: tally.counters.awaited, given_up: 0, ..tally.counters };
        }
    }

    /// Returns the counters of these lists and the datagrams together.
    pub(super) fn counters_with(&self, udp: Counters) -> Counters {
        let own = self.0.lock().counters;
        Counters {
            total: udp.total + own.total,
            given_up: udp.given_up + own.given_up,
            awaited: udp.awaited + own.awaited,
            refused: udp.refused + own.refused,
            ..udp
        }
    }

    /// Returns the costs of these lists and the datagrams together.
    pub(super) fn costs_with(&self, udp: &Periods) -> Costs {
        self.0.lock().periods.closed(udp)
    }
}

impl Delivery {
    pub(super) fn acknowledge(mut self) {
        self.is_acknowledged = true;
    }
}

impl Drop for Delivery {
    fn drop(&mut self) {
        let mut tally = self.all.0.lock();
        tally.counters.awaited -= 1;
        if self.is_acknowledged {
            tally.periods.add(self.sent.elapsed().as_millis() as u64);
        } else {
            tally.counters.given_up += 1;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lists_are_counted_and_timed_until_midnight() {
        let all = Deliveries::default();
        let counters = || all.counters_with(Counters::default());
        all.tick(0, Date::MIN);
        let _waiting = all.begin();
        all.begin().acknowledge();
        drop(all.begin());
        assert_eq!(counters(), Counters { total: 3, given_up: 1, awaited: 1, ..Counters::default() });
        all.tick(15_000, Date::MAX);
        assert_eq!(counters(), Counters { total: 1, awaited: 1, ..Counters::default() });
        assert!(all.costs_with(&Periods::default()).max_ms.is_some());
    }
}
