//! Finds the services that are down although no loss has begun an outage, such as one that is missing after a shutdown.
//!
//! A *demand* is a time in which a service has subscribers or a minimum, but no usable instance. The member that has the
//! subscribers keeps it. When it is due, all members say what they know of the service's past. The service is *wanted* if
//! it has a minimum or has served in the last week, unless it was *written off* since it was last usable. A dismissal, a
//! deletion and the end of an outage after a day do that.
//!
//! Only the write-offs are stored. A demand begins anew after a restart, since all applications may be starting too.

use std::collections::{HashMap, HashSet};

use super::stays::WEEK_MS;
use super::watch::Sight;
use crate::model::ServiceKey;

/// A demand is due after this many times the wait before an outage. That lets applications start in any order.
pub(super) const PATIENCE_TIMES: u64 = 10;
const MAX_DEMANDS: usize = 20_000;
/// The latest this many write-offs are kept.
const MAX_WRITE_OFFS: usize = 5_000;
/// A write-off outlasts the week, because a member that was away takes the service for usable until its return.
const WRITE_OFF_MS: u64 = 4 * WEEK_MS;

/// Times are Unix ms.
#[derive(Default)]
pub(super) struct Demands {
    all: HashMap<ServiceKey, Demand>,
    pub(super) written_off_ms: HashMap<ServiceKey, u64>,
}

#[derive(Clone, Copy)]
struct Demand {
    since_ms: u64,
    /// When the service was last seen with subscribers or a minimum.
    seen_ms: u64,
}

impl Demand {
    fn is_due(self, now_ms: u64, outage_ms: u64) -> bool {
        now_ms >= self.since_ms + PATIENCE_TIMES * outage_ms
    }
}

impl Demands {
    pub(super) fn restored(memos: &[(String, String)]) -> Self {
        let read = |(key, at_ms): &(String, String)| serde_json::from_str(key).ok().zip(at_ms.parse().ok());
        Self { all: HashMap::new(), written_off_ms: memos.iter().filter_map(read).collect() }
    }

    pub(super) fn services(&self) -> impl Iterator<Item = &ServiceKey> {
        self.all.keys()
    }

    pub(super) fn since_ms(&self, key: &ServiceKey) -> Option<u64> {
        self.all.get(key).map(|demand| demand.since_ms)
    }

    /// Notes that a service has just been usable. Returns whether that ends a write-off.
    pub(super) fn note_usable(&mut self, key: &ServiceKey) -> bool {
        self.all.remove(key);
        self.written_off_ms.remove(key).is_some()
    }

    pub(super) fn shift(&mut self, jump_ms: i64) {
        for ms in self.all.values_mut().flat_map(|demand| [&mut demand.since_ms, &mut demand.seen_ms]) {
            *ms = ms.saturating_add_signed(jump_ms);
        }
    }

    /// Ends the demands for all but the `lacking` services, and renews those that are `asked` for on this member.
    /// Returns the services that the members have to compare: first those that are due, and then those whose
    /// subscribers may have moved.
    pub(super) fn update(
        &mut self,
        lacking: &HashSet<ServiceKey>,
        asked: Vec<ServiceKey>,
        now_ms: u64,
        outage_ms: u64,
    ) -> Vec<ServiceKey> {
        self.all.retain(|key, _| lacking.contains(key));
        for key in asked.into_iter().filter(|key| lacking.contains(key)) {
            if let Some(since_ms) = self.since_ms(&key).or((self.all.len() < MAX_DEMANDS).then_some(now_ms)) {
                self.all.insert(key, Demand { since_ms, seen_ms: now_ms });
            }
        }
        let mut found: Vec<_> =
            self.all.iter().filter(|(_, one)| one.is_due(now_ms, outage_ms) || one.seen_ms != now_ms).collect();
        found.sort_by_key(|(_, one)| one.since_ms);
        found.into_iter().map(|(key, _)| key.clone()).collect()
    }

    /// Decides with what all members see. Returns since when the service has been wanted, if it is down now.
    pub(super) fn compare(
        &mut self,
        key: &ServiceKey,
        sights: &[Sight],
        has_minimum: bool,
        now_ms: u64,
        outage_ms: u64,
    ) -> Option<u64> {
        let demand = self.all.get_mut(key)?;
        if !has_minimum && sights.iter().all(|sight| sight.subscribers == 0) {
            // A subscriber that only reconnects doesn't begin the time anew.
            if now_ms >= demand.seen_ms + outage_ms {
                self.all.remove(key);
            }
            return None;
        }
        demand.seen_ms = now_ms;
        if !demand.is_due(now_ms, outage_ms) || sights.iter().any(|sight| sight.has_usable) {
            return None;
        }
        // If the service is not wanted, a new demand begins. So a member that didn't answer is asked again.
        self.all.remove(key);
        let written_off_ms = sights.iter().filter_map(|sight| sight.written_off_ms).max();
        if let Some(at_ms) = written_off_ms
            && sights.iter().all(|sight| sight.week.came_ms <= written_off_ms)
        {
            self.written_off_ms.insert(key.clone(), at_ms);
            return None;
        }
        // With the time of the member that was first, all send one message for the outage.
        let since_ms = sights.iter().filter_map(|sight| sight.demanded_ms).min();
        since_ms.filter(|_| has_minimum || sights.iter().any(|sight| sight.week.has_served))
    }

    /// Removes the write-offs that are too old or too many, and returns their services.
    pub(super) fn forget(&mut self, with_minimum: &HashSet<ServiceKey>, now_ms: u64) -> Vec<ServiceKey> {
        let mut all: Vec<_> = self.written_off_ms.iter().filter(|(key, _)| !with_minimum.contains(key)).collect();
        all.sort_unstable_by_key(|(_, at_ms)| **at_ms);
        let old = all.partition_point(|(_, at_ms)| now_ms.saturating_sub(**at_ms) >= WRITE_OFF_MS);
        all.truncate(old.max(all.len().saturating_sub(MAX_WRITE_OFFS)));
        let keys: Vec<_> = all.into_iter().map(|(key, _)| key.clone()).collect();
        for key in &keys {
            self.written_off_ms.remove(key);
        }
        keys
    }
}
