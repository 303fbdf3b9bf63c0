//! Counts the usable instances of one service, and knows its *usual number*. No instance has a name here.
//!
//! A higher number becomes usual when the service has held it for 12 hours, or for half of its life. So a deploy that
//! starts its new instances first never falls below the usual number. Instances that have left in order count as present
//! for `unstable_ms`, and then lower it. Nothing has to happen on time, because [`Count::advance`] catches up.

use serde::{Deserialize, Serialize};

use super::Now;
use super::watch::DAY_MS;
use crate::alarms::falls::SAME_FALL_MS;
use crate::journal::{Look, Timeline};
use crate::model::swing::Swing;

pub(super) const WEEK_MS: u64 = 7 * DAY_MS;
/// The instance of a job lives for less than this many times the wait before an outage.
const JOB_TIMES: u64 = 20;
/// Beyond this many steps above the usual number, each step replaces the previous one.
const MAX_STEPS: usize = 16;

/// The present and the usual number of usable instances of one service. Times are Unix ms.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub(super) struct Count {
    pub(super) usable: usize,
    pub(super) usual: usize,
    /// The numbers above the usual one in rising order, each with the time since which the service has held it.
    higher: Vec<(usize, u64)>,
    /// How many instances have left in order and still count as present, and when the last of them did.
    pub(super) leavers: usize,
    left_ms: u64,
    /// The highest number since `left_ms`. It becomes the usual one if the leavers stay away.
    peak: usize,
    born_ms: u64,
    /// Since when the service has had a usable instance without a break.
    pub(super) up_ms: u64,
    pub(super) came_ms: Option<u64>,
    /// When the service last was usable and behaved unlike a job.
    served_ms: u64,
}

impl Count {
    /// Takes a service that was not counted so far for one that has always had these instances.
    pub(super) fn assume(&mut self, usable: usize, now_ms: u64) {
        *self = Self { usable, usual: self.usual.max(usable), served_ms: now_ms, ..Self::default() };
    }

    /// Counts the past lists of the journal, for a service that was gone before it could be counted.
    pub(super) fn of_past(past: Timeline, now: Now) -> Self {
        let mut steps = Vec::new();
        for (place, changes) in past.instances {
            let mut was_usable = false;
            for (at_ms, look) in changes {
                if look.as_ref().is_some_and(Look::is_usable) != was_usable {
                    was_usable = !was_usable;
                    steps.push((at_ms, was_usable, place.ephemeral));
                }
            }
        }
        steps.sort_by_key(|(at_ms, ..)| *at_ms);
        let mut count = Self::default();
        for (at_ms, is_rise, is_ephemeral) in steps {
            let mut swing = Swing::new(count.usable);
            swing.step(is_rise, is_ephemeral, at_ms);
            count.change(&swing, now);
        }
        count.advance(now);
        count
    }

    /// Whether the service was usable in the last week, and is no job.
    pub(super) fn has_served(&self, now_ms: u64) -> bool {
        now_ms.abs_diff(self.served_ms) < WEEK_MS
    }

    pub(super) fn is_halved(&self) -> bool {
        self.usual > 0 && 2 * (self.usable + self.leavers) <= self.usual
    }

    pub(super) fn advance(&mut self, Now { ms: now_ms, outage_ms, unstable_ms, .. }: Now) {
        if self.usable > 1 || (self.usable > 0 && now_ms.abs_diff(self.up_ms) >= JOB_TIMES * outage_ms) {
            self.served_ms = now_ms;
        }
        if self.leavers > 0 && now_ms.abs_diff(self.left_ms) >= unstable_ms {
            self.usual = self.usual.min(self.peak);
            self.leavers = 0;
        }
        let needed_ms = now_ms.saturating_sub(self.born_ms).min(DAY_MS) / 2;
        let lasting = self.higher.partition_point(|(_, since_ms)| now_ms.saturating_sub(*since_ms) >= needed_ms);
        self.usual = self.higher.drain(..lasting).next_back().map_or(self.usual, |(number, _)| number);
    }

    pub(super) fn change(&mut self, swing: &Swing, now: Now) {
        let Swing { at_ms, lowest, after, rises, orderly, .. } = *swing;
        self.advance(Now { ms: at_ms, ..now });
        if self.usual + self.usable == 0 {
            self.born_ms = at_ms;
        }
        self.usable = after;
        self.up_ms = if lowest == 0 { at_ms } else { self.up_ms };
        self.came_ms = if rises > 0 { Some(at_ms) } else { self.came_ms };
        self.served_ms = if swing.is_no_job { at_ms } else { self.served_ms };

        self.higher.iter_mut().for_each(|(number, _)| *number = lowest.min(*number));
        self.higher.dedup_by_key(|(number, _)| *number);
        self.higher.retain(|(number, _)| *number > self.usual);
        if after > self.higher.last().map_or(self.usual, |(number, _)| *number) {
            self.higher.truncate(MAX_STEPS - 1);
            self.higher.push((after, at_ms));
        }

        let leavers = (self.leavers + orderly).saturating_sub(rises).min(self.usual.saturating_sub(after));
        if orderly > 0 && leavers > 0 {
            self.left_ms = at_ms;
            self.peak = after.max((swing.before + rises).saturating_sub(orderly));
        }
        self.peak = self.peak.max(after);
        self.leavers = leavers;
    }

    /// Takes back leavers of which a peer knows that they have died at `at_ms`.
    pub(super) fn revoke(&mut self, deaths: usize, at_ms: u64) {
        if at_ms.abs_diff(self.left_ms) <= SAME_FALL_MS {
            self.peak += deaths.min(self.leavers);
            self.leavers = self.leavers.saturating_sub(deaths);
        }
    }

    /// Makes the present number the usual one.
    pub(super) fn accept(&mut self) {
        *self = Self { usual: self.usable, higher: Vec::new(), leavers: 0, ..*self };
    }

    pub(super) fn times_mut(&mut self) -> impl Iterator<Item = &mut u64> {
        let times = [&mut self.left_ms, &mut self.born_ms, &mut self.up_ms, &mut self.served_ms];
        self.higher.iter_mut().map(|(_, ms)| ms).chain(times)
    }
}
