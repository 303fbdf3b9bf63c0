//! Decides what becomes of one service that has no usable instance. This reads no clock and asks nobody.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use super::series::Series;
use super::stays::Week;
use crate::model::ServiceKey;
use crate::model::configuration::Key;
use crate::model::journal::{Action, Entry, Kind, Loss, Subject, Suspect, Why};

/// An outage, and the incident of an unstable service, end after this many ms at the latest.
pub(super) const LONGEST_MS: u64 = 86_400_000;
/// Two members have seen the same loss if their times differ by no more than this many ms.
pub(super) const SAME_LOSS_MS: u64 = 10_000;
/// After this many ms, every settled member has noticed a loss.
const NOTICED_MS: u64 = 3_000;
/// At most this many subscribers of a service are named.
pub(super) const NAMED_SUBSCRIBERS: usize = 3;

/// A service that has lost its last usable instance, or is [wanted](super::demands) without one.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub(crate) struct Watch {
    pub(crate) loss: Loss,
    pub(super) phase: Phase,
    /// Whether this member may have missed changes of the service, because it was down or cut off.
    pub(super) is_hearsay: bool,
    /// Whether the service is a job, which only has an outage if somebody subscribes.
    #[serde(default)]
    pub(super) is_job: bool,
    /// Whether the service had subscribers or a minimum at the last comparison. It is `None` before the first one.
    #[serde(default)]
    pub(super) was_awaited: Option<bool>,
    #[serde(skip)]
    pub(super) has_minimum: bool,
    #[serde(default)]
    pub(super) suspects: Vec<Suspect>,
    /// Since when an instance has been usable again, in Unix ms. A restart begins this time anew.
    #[serde(skip)]
    pub(super) back_ms: Option<u64>,
    #[serde(skip)]
    pub(super) subscribers: Subscribers,
    /// How far the date has jumped forward since the loss, in ms.
    #[serde(skip)]
    pub(super) jumped_ms: i64,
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

/// An incident only moves forward through these. Times are Unix ms.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(super) enum Phase {
    /// An instance may yet come back in time.
    Waiting,
    Open {
        at_ms: u64,
    },
    Dismissed {
        at_ms: u64,
        user: Option<String>,
        address: Option<String>,
    },
}

/// Why an incident ends without a dismissal.
#[derive(Debug, Clone, Copy)]
pub(super) enum Ending {
    Well,
    Deleted,
    Muted,
    Age,
}

impl Ending {
    /// Completes an `entry`. `well` is its detail for a recovery.
    pub(super) fn explain(self, entry: Entry, well: &str) -> Entry {
        let (detail, cause) = match self {
            Self::Well => (well, None),
            Self::Deleted => ("the service was deleted", None),
            Self::Muted => ("the service is muted", None),
            Self::Age => ("", Some(Why::Age)),
        };
        Entry { detail: detail.into(), cause, ..entry }
    }
}

/// What one member sees of a service.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct Sight {
    pub(super) service: ServiceKey,
    pub(super) is_settled: bool,
    pub(super) has_usable: bool,
    pub(super) subscribers: usize,
    pub(super) waiting: Vec<String>,
    pub(super) watch: Option<Watch>,
    #[serde(default)]
    pub(super) series: Option<Series>,
    /// The changed configurations that the addresses of the lost instances have listened to on this member.
    #[serde(default)]
    pub(super) listened: BTreeSet<Key>,
    /// This is only read for a service that has neither a usable instance nor a watch.
    #[serde(default)]
    pub(super) week: Week,
    /// Since when the member has had a [demand](super::demands) for the service, in Unix ms.
    #[serde(default)]
    pub(super) demanded_ms: Option<u64>,
    /// When a dismissal, a deletion or a day of outage has made the service unwanted, in Unix ms.
    #[serde(default)]
    pub(super) written_off_ms: Option<u64>,
}

impl Sight {
    /// Returns what a settled member sees of a service of which it knows nothing.
    pub(super) fn new(service: ServiceKey) -> Self {
        Self {
            service,
            is_settled: true,
            has_usable: false,
            subscribers: 0,
            waiting: Vec::new(),
            watch: None,
            series: None,
            listened: BTreeSet::new(),
            week: Week::default(),
            demanded_ms: None,
            written_off_ms: None,
        }
    }
}

impl Watch {
    pub(super) fn new(loss: Loss, is_hearsay: bool) -> Self {
        let (suspects, subscribers) = Default::default();
        Self {
            loss,
            phase: Phase::Waiting,
            is_hearsay,
            is_job: false,
            was_awaited: None,
            has_minimum: false,
            suspects,
            back_ms: None,
            subscribers,
            jumped_ms: 0,
        }
    }

    /// Returns the watch of a service that has been wanted since `at_ms`. No instance was lost then, but the released
    /// form of a watch needs a [`Loss`]. So this one has an empty name for its instance.
    pub(super) fn of_demand(service: ServiceKey, at_ms: u64) -> Self {
        Self::new(Loss { service, at_ms, instance: String::new(), cause: Why::Empty, is_orderly: false }, false)
    }

    /// Returns the last usable instance and why it has ended, unless the watch comes from a demand.
    pub(super) fn ended(&self) -> Option<(String, Why)> {
        (!self.loss.instance.is_empty()).then(|| (self.loss.instance.clone(), self.loss.cause))
    }

    /// Whether a restored watch stems from an orderly shutdown of the service and its subscribers. Those that subscribe
    /// now are starting, and the service gets the longer time of a demand to start too.
    pub(super) fn is_of_shutdown(&self, now_ms: u64, patience_ms: u64) -> bool {
        let is_over = self.was_awaited == Some(false) || self.age_ms(now_ms) >= patience_ms;
        self.phase == Phase::Waiting && self.loss.is_orderly && is_over
    }

    fn is_awaited(&self) -> bool {
        self.has_minimum || self.subscribers.count > 0
    }

    /// Returns how many ms have really passed between the loss and the date `now_ms`.
    fn age_ms(&self, now_ms: u64) -> u64 {
        now_ms.saturating_add_signed(-self.jumped_ms).abs_diff(self.loss.at_ms)
    }

    fn adopt(&mut self, loss: Loss) {
        if loss.at_ms.abs_diff(self.loss.at_ms) > SAME_LOSS_MS {
            self.jumped_ms = 0;
        }
        self.loss = loss;
    }

    pub(crate) fn is_open(&self) -> bool {
        matches!(self.phase, Phase::Open { .. })
    }

    /// Whether this is an outage, or will be one unless an instance comes back.
    pub(super) fn is_alarming(&self) -> bool {
        let is_expected = self.loss.is_orderly || self.is_job;
        self.is_open() || (self.phase == Phase::Waiting && (!is_expected || self.is_awaited()))
    }

    pub(super) fn is_due(&self, now_ms: u64, grace_ms: u64) -> bool {
        self.phase == Phase::Waiting && self.age_ms(now_ms) >= grace_ms
    }

    pub(super) fn is_outdated(&self, now_ms: u64) -> bool {
        self.age_ms(now_ms) >= LONGEST_MS
    }

    fn entry(&self, at_ms: u64, action: Action) -> Entry {
        let subject = Subject::of_service(Kind::Outage, &self.loss.service);
        Entry { reference: Some(self.loss.at_ms), ..Entry::new(at_ms, subject, action) }
    }

    /// Moves on to `phase`, and returns the entry about that.
    pub(super) fn enter(&mut self, phase: Phase) -> Option<Entry> {
        let entry = match (&self.phase, &phase) {
            (Phase::Waiting, Phase::Open { at_ms }) => {
                let seconds = self.age_ms(*at_ms) / 1_000;
                let (instance, cause) = self.ended().unzip();
                let bound = if instance.is_some() { "" } else { "at least " };
                let detail =
                    format!("no usable instance for {bound}{seconds} s, subscribers: {}", self.subscribers.count);
                Some(Entry { instance, cause, detail, ..self.entry(*at_ms, Action::Began) })
            }
            (Phase::Open { .. }, Phase::Dismissed { at_ms, user, address }) => {
                Some(Entry { user: user.clone(), address: address.clone(), ..self.entry(*at_ms, Action::Dismissed) })
            }
            _ => None,
        };
        self.phase = phase;
        entry
    }

    /// Returns the entry for the end of the watch, if it was an outage.
    pub(super) fn end(&self, at_ms: u64, ending: Ending) -> Option<Entry> {
        let well = format!("an instance is usable again after {} s", self.age_ms(at_ms) / 1_000);
        self.is_open().then(|| ending.explain(self.entry(at_ms, Action::Ended), &well))
    }

    /// Takes in what all members see, this one included, and adds the new `entries`. Returns `false` if there is nothing
    /// to watch any more.
    pub(super) fn compare(&mut self, sights: &[Sight], now_ms: u64, is_due: bool, entries: &mut Vec<Entry>) -> bool {
        self.subscribers = Subscribers::of(sights);
        self.was_awaited = Some(self.is_awaited());
        if sights.iter().any(|sight| sight.has_usable) {
            return true;
        }
        let others = || sights.iter().filter_map(|sight| sight.watch.as_ref());
        // A member that has joined lately takes every service for a young one.
        self.is_job &= others().all(|other| other.is_job);
        let is_near = |other: &Watch, own: &Watch| other.loss.at_ms.abs_diff(own.loss.at_ms) <= SAME_LOSS_MS;
        if self.is_hearsay {
            // What the others have seen replaces this watch. An outage that they don't have is over.
            let witness = others().filter(|other| !other.is_hearsay).max_by_key(|other| is_near(other, self));
            let is_over = sights.iter().any(|sight| sight.is_settled && sight.watch.is_none())
                && self.age_ms(now_ms) >= NOTICED_MS;
            if witness.map_or(is_over, |witness| !is_near(witness, self)) {
                entries.extend(self.is_open().then(|| self.entry(now_ms, Action::Ended)));
                let Some(witness) = witness else { return false };
                self.adopt(witness.loss.clone());
                self.phase = Phase::Waiting;
            }
            self.is_hearsay = witness.is_none();
        }
        let is_same = |other: &&Watch| {
            is_near(other, self) || (self.phase == Phase::Waiting && other.is_open() && !other.is_hearsay)
        };
        // The member that has caused a removal knows best why.
        let rank = |watch: &&Watch| {
            let (loss, is_dismissed) = (&watch.loss, matches!(watch.phase, Phase::Dismissed { .. }));
            let is_guess = matches!(loss.cause, Why::Peer | Why::Downtime);
            (!is_dismissed, !watch.is_open(), is_guess, loss.is_orderly, loss.at_ms, loss.instance.clone())
        };
        if let Some(best) = others().filter(is_same).chain([&*self]).min_by_key(rank).cloned() {
            self.adopt(best.loss);
            if best.phase > self.phase {
                entries.extend(self.enter(best.phase));
            }
        }
        if self.phase == Phase::Waiting && self.loss.cause == Why::Peer && !self.loss.is_orderly {
            self.find_cause(sights, is_due || self.age_ms(now_ms) >= NOTICED_MS);
        }
        if is_due && self.phase == Phase::Waiting {
            if !self.is_alarming() {
                return false;
            }
            entries.extend(self.enter(Phase::Open { at_ms: now_ms }));
        }
        true
    }

    /// Explains a loss that every member only knows from another, because instances have ended on several at once.
    /// If all have noticed it and none has seen a crash, it was orderly.
    fn find_cause(&mut self, sights: &[Sight], is_noticed: bool) {
        let all = sights.iter().flat_map(|sight| &sight.series).flat_map(Series::known_crashes);
        let near = all.filter(|crash| crash.at_ms.abs_diff(self.loss.at_ms) <= SAME_LOSS_MS);
        if let Some(crash) = near.min_by_key(|crash| (crash.cause == Why::Peer, crash.instance != self.loss.instance)) {
            self.loss.cause = crash.cause;
            return;
        }
        // Members of release 0.2.0 report no crashes. A crash of this instance at another time may be due to a clock.
        let has_none = |sight: &Sight| {
            sight.series.as_ref().is_some_and(|one| one.crashes().all(|crash| crash.instance != self.loss.instance))
        };
        if is_noticed && sights.len() > 1 && sights.iter().all(has_none) {
            (self.loss.cause, self.loss.is_orderly) = (Why::Request, true);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::journal::Crash;

    fn watch(at_ms: u64, cause: Why, phase: Phase) -> Watch {
        let (service, is_orderly) = (ServiceKey::new("public", "g@@s"), cause == Why::Request);
        Watch { phase, ..Watch::new(Loss { service, at_ms, instance: "10.0.0.1:80".into(), cause, is_orderly }, false) }
    }

    #[test]
    fn a_member_decides_with_what_all_members_see() {
        use Action::{Began, Dismissed, Ended};
        let waiting = |at_s: u64, cause| watch(at_s * 1_000, cause, Phase::Waiting);
        let open = |at_s: u64| watch(at_s * 1_000, Why::Death, Phase::Open { at_ms: at_s * 1_000 + 30_000 });
        let dismissed =
            |at_s: u64| Watch { phase: Phase::Dismissed { at_ms: 0, user: None, address: None }, ..open(at_s) };
        let away = |watch| Watch { is_hearsay: true, ..watch };
        // This node's watch, and whether it is due; the other member's watch and subscribers, and whether it has an
        // instance; whether the watch stays, and the entries with the second of their loss.
        let cases = [
            (waiting(100, Why::Silence), false, (None, 0, false), true, vec![]),
            (waiting(100, Why::Silence), true, (None, 0, false), true, vec![(Began, 100)]),
            (waiting(100, Why::Silence), true, (None, 0, true), true, vec![]),
            (waiting(100, Why::Request), true, (None, 0, false), false, vec![]),
            (waiting(100, Why::Request), true, (None, 1, false), true, vec![(Began, 100)]),
            (waiting(100, Why::Peer), true, (None, 0, false), true, vec![(Began, 100)]),
            (waiting(100, Why::Peer), true, (Some(waiting(99, Why::Request)), 0, false), false, vec![]),
            (waiting(100, Why::Peer), true, (Some(waiting(101, Why::Death)), 0, false), true, vec![(Began, 101)]),
            (waiting(100, Why::Request), true, (Some(waiting(50, Why::Death)), 0, false), false, vec![]),
            (waiting(100, Why::Peer), false, (Some(open(20)), 0, false), true, vec![(Began, 20)]),
            (open(100), false, (Some(dismissed(100)), 0, false), true, vec![(Dismissed, 100)]),
            (dismissed(100), false, (Some(open(100)), 0, false), true, vec![]),
            (away(waiting(100, Why::Downtime)), true, (None, 1, false), false, vec![]),
            (away(waiting(100, Why::Silence)), true, (Some(dismissed(20)), 0, false), true, vec![]),
            (away(open(20)), false, (None, 0, false), false, vec![(Ended, 20)]),
            (away(open(20)), false, (Some(open(90)), 0, false), true, vec![(Ended, 20), (Began, 90)]),
            (open(90), false, (Some(away(open(20))), 0, false), true, vec![]),
        ];
        for (number, (mut own, is_due, (watch, subscribers, has_usable), stays, expected)) in
            cases.into_iter().enumerate()
        {
            let (service, mut entries) = (own.loss.service.clone(), Vec::new());
            let theirs = Sight { has_usable, subscribers, watch, ..Sight::new(service.clone()) };
            let mine = Sight { watch: Some(own.clone()), ..Sight::new(service) };
            let is_kept = own.compare(&[mine, theirs], 130_000, is_due, &mut entries);
            let found: Vec<_> = entries.iter().map(|entry| (entry.action, entry.reference.unwrap() / 1_000)).collect();
            assert_eq!((is_kept, found), (stays, expected), "case {number}");
        }
    }

    #[test]
    fn instances_that_end_on_two_members_at_once_are_an_outage_only_if_one_has_crashed() {
        for cause in [None, Some(Why::Death)] {
            let (mut own, mut entries) = (watch(100_000, Why::Peer, Phase::Waiting), Vec::new());
            let service = own.loss.service.clone();
            let series = Some(Series::new(service.clone(), 100_000));
            let mine = Sight { watch: Some(own.clone()), series, ..Sight::new(service) };
            let mut theirs = mine.clone();
            if let Some((series, cause)) = theirs.series.as_mut().zip(cause) {
                series.witness(&Crash {
                    at_ms: 99_900,
                    instance: "10.0.0.1:80".into(),
                    cause,
                    size: 2,
                    is_belated: false,
                });
            }
            own.compare(&[mine, theirs], 130_000, true, &mut entries);
            assert_eq!(entries.first().and_then(|entry| entry.cause), cause);
        }
    }

    #[test]
    fn an_outage_ends_after_a_day() {
        let outage = watch(5, Why::Death, Phase::Open { at_ms: 30_005 });
        assert!(!outage.is_outdated(LONGEST_MS) && outage.is_outdated(LONGEST_MS + 5));
        assert_eq!(outage.end(LONGEST_MS + 5, Ending::Age).unwrap().cause, Some(Why::Age));
        assert_eq!(watch(5, Why::Death, Phase::Waiting).end(10, Ending::Well), None);
    }
}
