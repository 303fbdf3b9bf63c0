//! Defines what members tell each other about a service, and what one of them takes over from that.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use super::Now;
use super::count::Count;
use super::state::State;
use super::watch::{Phase, Watch};
use crate::model::ServiceKey;
use crate::model::configuration::Key;
use crate::model::journal::Why;

/// At most this many subscribers of a service are named.
pub(super) const NAMED_SUBSCRIBERS: usize = 3;

/// What one member sees of a service.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct Sight {
    pub(super) service: ServiceKey,
    pub(super) is_settled: bool,
    pub(super) has_usable: bool,
    pub(super) subscribers: usize,
    pub(super) waiting: Vec<String>,
    /// The changed configurations that the addresses of the lost instances have listened to on this member.
    pub(super) listened: BTreeSet<Key>,
    pub(super) week: Week,
    #[serde(flatten)]
    pub(super) state: State,
}

/// What decides whether a service is wanted.
#[derive(Debug, Clone, Copy, Default, Serialize, Deserialize)]
pub(super) struct Week {
    /// Whether the service was usable in the last week, and not only as a job.
    pub(super) has_served: bool,
    /// When an instance has last become usable, in Unix ms.
    pub(super) came_ms: Option<u64>,
}

impl Week {
    pub(super) fn of(count: &Count, now_ms: u64) -> Self {
        Self { has_served: count.has_served(now_ms), came_ms: count.came_ms }
    }
}

/// The subscribers of a service on all members, as of the last comparison.
#[derive(Debug, Clone, Default, PartialEq)]
pub(crate) struct Subscribers {
    pub(crate) count: usize,
    /// The names of a few of them.
    pub(crate) names: Vec<String>,
}

impl Subscribers {
    pub(super) fn of(sights: &[Sight]) -> Self {
        let names: BTreeSet<_> = sights.iter().flat_map(|sight| &sight.waiting).collect();
        let names = names.into_iter().take(NAMED_SUBSCRIBERS).cloned().collect();
        Self { count: sights.iter().map(|sight| sight.subscribers).sum(), names }
    }
}

impl Sight {
    pub(super) fn watch(&self) -> Option<&Watch> {
        self.state.watch.as_deref()
    }
}

impl State {
    /// Takes over the marks of the others, the count of the member that has counted for longest, and a missed outage.
    pub(super) fn learn(&mut self, sights: &[Sight], now: Now) {
        let is_recent = |at_ms: u64| now.ms.abs_diff(at_ms) < now.unstable_ms;
        for State { falls, .. } in sights.iter().map(|sight| &sight.state) {
            for fall in falls.all().filter(|fall| !fall.is_belated && is_recent(fall.at_ms)) {
                let crashes = self.mark(fall, true);
                self.count.revoke(if fall.cause == Why::Death { crashes } else { 0 }, fall.at_ms);
            }
            self.falls.calm_ms = self.falls.calm_ms.max(falls.calm_ms);
        }
        // The other's count is only better if it has taken in the same falls.
        let deaths = || self.falls.all().filter(|fall| fall.cause == Why::Death && !fall.is_belated);
        let is_better = |other: &&State| {
            other.counted_ms.is_some_and(|ms| ms < self.counted_ms.unwrap_or(u64::MAX))
                && other.count.usable == self.count.usable
                && deaths().all(|fall| other.falls.find(fall).is_some())
        };
        let settled = sights.iter().filter(|sight| sight.is_settled).map(|sight| &sight.state);
        if let Some(senior) = settled.filter(is_better).min_by_key(|other| other.counted_ms) {
            self.count = senior.count.clone();
            self.counted_ms = senior.counted_ms;
            self.missing = senior.missing.clone();
            self.low_ms = senior.low_ms;
            self.patient_ms = senior.patient_ms;
            self.falls.unstable = senior.falls.unstable.clone();
            self.falls.marks.retain(|(fall, _)| !fall.is_belated);
        }
        // A settled member sees every loss itself, so it only adopts outages that have none. After a write-off here, the
        // other member is about to end its outage too.
        let is_missed = |watch: &&Watch| {
            (watch.phase.is_open() && !watch.is_hearsay && !watch.is_outdated(now.ms) && self.count.usable == 0)
                && (!now.is_settled || watch.ended().is_none())
                && self.written_off_ms < Some(watch.loss.at_ms)
        };
        if let Some(missed) = sights.iter().filter_map(Sight::watch).find(is_missed).filter(|_| self.watch.is_none()) {
            self.watch = Some(Box::new(Watch { phase: Phase::Waiting, is_hearsay: true, ..missed.clone() }));
        }
    }

    /// Returns a dismissal that is news: that of the outage, or a peer's of the milder form. A dismissal before that form
    /// began was about an earlier incident, unless it still holds.
    pub(super) fn find_dismissal(&self, sights: &[Sight], now: Now) -> Option<Phase> {
        let since_ms =
            if let Phase::Open { at_ms } = self.phase { Some(at_ms) } else { self.form(now).and(self.since_ms()) };
        let of_peers = sights.iter().filter(|sight| sight.is_settled).filter_map(|Sight { state, .. }| {
            let dismissal = state.dismissal.as_deref()?;
            (dismissal.dismissed_ms()? >= since_ms? || state.phase == *dismissal).then_some(dismissal)
        });
        let known_ms = self.dismissal.as_ref().and_then(|known| known.dismissed_ms());
        self.watch.iter().map(|watch| &watch.phase).chain(of_peers).find(|one| one.dismissed_ms() > known_ms).cloned()
    }
}
