//! Keeps the form *down* of one service, and makes it the same on all members. Earlier releases know a [`Watch`] too.

use serde::{Deserialize, Serialize};

use super::sight::Sight;
use super::{Ended, Now, explained};
use crate::alarms::falls::SAME_FALL_MS;
use crate::model::ServiceKey;
use crate::model::journal::{Action, Ending, Entry, Kind, Loss, Subject, Suspect, Why};
use crate::model::swing::Fall;

/// An outage, and the incident of an unstable service, end after this many ms at the latest.
pub(super) const DAY_MS: u64 = 86_400_000;
/// After this many ms, every settled member has noticed a loss.
const NOTICED_MS: u64 = 3_000;

/// A service that has lost its last usable instance, or is wanted without one.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub(super) struct Watch {
    pub(super) loss: Loss,
    pub(super) phase: Phase,
    /// Whether this member may have missed changes of the service, because it was down or cut off.
    pub(super) is_hearsay: bool,
    /// Whether the service is a job, which only has an outage if somebody subscribes.
    #[serde(default)]
    pub(super) is_job: bool,
    /// Whether the service had subscribers or a minimum at the last comparison. It is `None` before the first one.
    #[serde(default)]
    pub(super) was_awaited: Option<bool>,
    #[serde(default)]
    pub(super) suspects: Vec<Suspect>,
    /// How far the date has jumped forward since the loss, in ms.
    #[serde(skip)]
    pub(super) jumped_ms: i64,
}

/// An incident only moves forward through these. Times are Unix ms.
#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(super) enum Phase {
    /// An instance may yet come back in time.
    #[default]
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

impl Phase {
    pub(super) fn is_open(&self) -> bool {
        matches!(self, Self::Open { .. })
    }

    pub(super) fn dismissed_ms(&self) -> Option<u64> {
        if let Self::Dismissed { at_ms, .. } = self { Some(*at_ms) } else { None }
    }
}

impl Watch {
    /// The watch of a demand has lost no instance, but the released form needs a [`Loss`]. So its `fall` names none.
    pub(super) fn new(key: &ServiceKey, fall: &Fall, is_job: bool, is_hearsay: bool) -> Self {
        let Fall { at_ms, instance, cause, rejection, is_orderly, is_unsure, .. } = fall.clone();
        let loss =
            Loss { service: key.clone(), at_ms, instance, cause, rejection, is_orderly: is_orderly && !is_unsure };
        Self { loss, phase: Phase::Waiting, is_hearsay, is_job, was_awaited: None, suspects: Vec::new(), jumped_ms: 0 }
    }

    /// Returns the last usable instance and why it has ended, unless the watch comes from a demand.
    pub(super) fn ended(&self) -> Option<Ended> {
        let Loss { ref instance, cause, rejection, is_orderly, .. } = self.loss;
        (!instance.is_empty()).then(|| Ended { instance: instance.clone(), cause, rejection, is_orderly })
    }

    /// Whether a restored watch stems from a shutdown of the service together with the node or with its subscribers.
    pub(super) fn is_of_shutdown(&self, now: Now) -> bool {
        self.is_due(now) || (self.phase == Phase::Waiting && self.loss.is_orderly && self.was_awaited == Some(false))
    }

    /// Returns how many ms have really passed between the loss and the date `now_ms`.
    fn age_ms(&self, now_ms: u64) -> u64 {
        now_ms.saturating_add_signed(-self.jumped_ms).abs_diff(self.loss.at_ms)
    }

    fn is_near(&self, other: &Self) -> bool {
        other.loss.at_ms.abs_diff(self.loss.at_ms) <= SAME_FALL_MS
    }

    /// Whether this is an outage, or will be one unless an instance comes back.
    pub(super) fn is_alarming(&self, is_awaited: bool) -> bool {
        let is_expected = self.loss.is_orderly || self.is_job;
        self.phase.is_open() || (self.phase == Phase::Waiting && (!is_expected || is_awaited))
    }

    pub(super) fn is_due(&self, now: Now) -> bool {
        self.phase == Phase::Waiting && self.age_ms(now.ms) >= now.outage_ms
    }

    pub(super) fn is_outdated(&self, now_ms: u64) -> bool {
        self.age_ms(now_ms) >= DAY_MS
    }

    fn entry(&self, at_ms: u64, action: Action) -> Entry {
        let subject = Subject::of_service(Kind::Outage, &self.loss.service);
        Entry { reference: Some(self.loss.at_ms), ..Entry::new(at_ms, subject, action) }
    }

    /// Moves on to `phase`, and returns the entry about that.
    pub(super) fn enter(&mut self, phase: Phase, subscribers: usize) -> Option<Entry> {
        let entry = match (&self.phase, &phase) {
            (Phase::Waiting, Phase::Open { at_ms }) => {
                let seconds = self.age_ms(*at_ms) / 1_000;
                let bound = if self.ended().is_some() { "" } else { "at least " };
                let detail = format!("no usable instance for {bound}{seconds} s, subscribers: {subscribers}");
                Some(explained(self.entry(*at_ms, Action::Began), detail, self.ended()))
            }
            (Phase::Open { .. }, Phase::Dismissed { at_ms, user, address }) => {
                Some(Entry { user: user.clone(), address: address.clone(), ..self.entry(*at_ms, Action::Dismissed) })
            }
            _ => None,
        };
        self.phase = phase;
        entry
    }

    /// Returns the entry for the end of the watch, if it was an outage. The service has `usable` of `size` instances.
    pub(super) fn end(&self, at_ms: u64, ending: Ending, usable: usize, size: usize) -> Option<Entry> {
        let well = format!("an instance is usable again after {} s", self.age_ms(at_ms) / 1_000);
        self.phase.is_open().then(|| ending.explain(self.entry(at_ms, Action::Ended), &well, usable, size))
    }

    /// Takes in what all members see, this one included, and adds the new `entries`. Returns `false` if there is nothing
    /// to watch any more.
    pub(super) fn compare(&mut self, sights: &[Sight], is_due: bool, now: Now, entries: &mut Vec<Entry>) -> bool {
        let subscribers = sights.iter().map(|sight| sight.subscribers).sum();
        let was_hearsay = self.is_hearsay;
        self.is_hearsay &= !now.is_settled;
        if sights.iter().any(|sight| sight.has_usable) {
            return true;
        }
        let others = || sights.iter().filter_map(Sight::watch);
        let is_noticed = self.age_ms(now.ms) >= NOTICED_MS;
        // A member that has joined lately takes every service for a young one.
        self.is_job &= others().all(|other| other.is_job);
        if was_hearsay {
            // What the others have seen replaces this watch. An outage that they don't have is over.
            let witness = others().filter(|other| !other.is_hearsay).max_by_key(|other| self.is_near(other));
            let is_over = is_noticed && sights.iter().any(|sight| sight.is_settled && sight.watch().is_none());
            if witness.map_or(is_over, |witness| !self.is_near(witness)) {
                entries.extend(self.end(now.ms, Ending::Missed, 0, 0));
                let Some(witness) = witness else { return false };
                *self = Self { phase: Phase::Waiting, ..witness.clone() };
            }
            self.is_hearsay &= witness.is_none();
        }
        let is_same = |other: &&Watch| {
            self.is_near(other) || (self.phase == Phase::Waiting && other.phase.is_open() && !other.is_hearsay)
        };
        // The member that has caused a removal knows best why.
        let rank = |Watch { loss, phase, .. }: &&Watch| {
            let progress = (phase.dismissed_ms().is_none(), !phase.is_open());
            let is_guess = matches!(loss.cause, Why::Peer | Why::Downtime);
            (progress, is_guess, loss.is_orderly, loss.at_ms, loss.instance.clone())
        };
        if let Some(best) = others().filter(is_same).chain([&*self]).min_by_key(rank).cloned() {
            self.jumped_ms = if self.is_near(&best) { self.jumped_ms } else { 0 };
            self.loss = best.loss;
            if best.phase > self.phase {
                entries.extend(self.enter(best.phase, subscribers));
            }
        }
        if self.phase == Phase::Waiting && self.loss.cause == Why::Peer && !self.loss.is_orderly {
            self.find_cause(sights, is_due || is_noticed);
        }
        if is_due && self.phase == Phase::Waiting {
            if !self.is_alarming(self.was_awaited == Some(true)) {
                return false;
            }
            entries.extend(self.enter(Phase::Open { at_ms: now.ms }, subscribers));
        }
        true
    }

    /// Explains a loss that every member only knows from another, because instances have ended on several at once.
    /// If all have noticed it and none has seen a crash, it was orderly.
    fn find_cause(&mut self, sights: &[Sight], is_noticed: bool) {
        let crashes = || sights.iter().flat_map(|sight| sight.state.falls.all()).filter(|fall| !fall.is_orderly);
        let near = crashes().filter(|crash| crash.at_ms.abs_diff(self.loss.at_ms) <= SAME_FALL_MS);
        if let Some(crash) = near.min_by_key(|crash| (crash.cause == Why::Peer, crash.instance != self.loss.instance)) {
            self.loss.cause = crash.cause;
            self.loss.rejection = crash.rejection;
        } else if is_noticed && sights.len() > 1 && crashes().all(|crash| crash.instance != self.loss.instance) {
            // A crash of this instance at another time may be due to a clock.
            self.loss = Loss { cause: Why::Request, is_orderly: true, ..self.loss.clone() };
        }
    }
}
