//! Decides whether one service is unstable or reduced.
//!
//! | form | evidence |
//! |---|---|
//! | unstable | three recent crashes, or three recent *blackouts*: losses of the last usable instance under subscribers or a minimum |
//! | reduced | half of the instances have crashed and are missing, or there are fewer than the service's minimum |
//!
//! Crashes and blackouts are *failures*. Only the member that held a connection may know of one. So members take over each
//! other's failures, and then each judges for itself. A service is *at rest* when it has had neither a failure nor a
//! change in its number of usable instances for `unstable_ms`.

use serde::{Deserialize, Serialize};

use super::Form;
use super::failures::{Failures, MAX_FAILURES};
use super::shortfall::Shortfall;
use super::stays::{Deploy, Stays};
use super::watch::{Ending, LONGEST_MS, Phase, Sight, Subscribers};
use crate::model::ServiceKey;
use crate::model::journal::{Action, Crash, Entry, Kind, Loss, Subject, Suspect};
use crate::settings::JournalSettings;

/// The failures of a service, and the incident that they amount to. Times are Unix ms.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub(crate) struct Series {
    pub(super) service: ServiceKey,
    crashes: Failures,
    #[serde(default)]
    blackouts: Failures,
    /// When the service last had a setback.
    pub(super) stirred_ms: u64,
    /// Whether each lost instance was short-lived and alone.
    pub(super) is_job: bool,
    /// The first of the failures that have made the service unstable. It stays until no recent failure is left.
    unstable: Option<Crash>,
    shortfall: Option<Shortfall>,
    /// Since when the service has had fewer usable instances than its minimum.
    #[serde(default)]
    below_ms: Option<u64>,
    pub(super) phase: Phase,
    pub(super) suspects: Vec<Suspect>,
    /// The losses since the last comparison. The next one tells whether anybody subscribes.
    #[serde(skip)]
    losses: Vec<Crash>,
    /// Since when the service has been neither down nor short of instances. A restart begins this time anew.
    #[serde(skip)]
    whole_ms: Option<u64>,
    #[serde(skip)]
    supply: Supply,
    /// Since when the `supply` has been the same.
    #[serde(skip)]
    steady_ms: u64,
    #[serde(skip)]
    pub(super) subscribers: Subscribers,
}

/// How many usable instances a service has at present, and how many it needs by its own statement.
#[derive(Debug, Clone, Copy, Default, PartialEq)]
pub(super) struct Supply {
    pub(super) usable: usize,
    pub(super) minimum: usize,
}

impl Series {
    pub(super) fn new(service: ServiceKey, stirred_ms: u64) -> Self {
        Self {
            service,
            crashes: Failures::default(),
            blackouts: Failures::default(),
            stirred_ms,
            is_job: true,
            unstable: None,
            shortfall: None,
            below_ms: None,
            phase: Phase::Waiting,
            suspects: Vec::new(),
            losses: Vec::new(),
            whole_ms: None,
            supply: Supply::default(),
            steady_ms: stirred_ms,
            subscribers: Subscribers::default(),
        }
    }

    /// Returns the same evidence for a member that has missed it.
    pub(super) fn as_hearsay(&self) -> Self {
        Self { phase: Phase::Waiting, ..self.clone() }
    }

    pub(super) fn is_open(&self) -> bool {
        matches!(self.phase, Phase::Open { .. })
    }

    pub(super) fn is_unstable(&self) -> bool {
        self.unstable.is_some()
    }

    /// Whether the series has anything that a restart must not lose.
    pub(super) fn has_substance(&self) -> bool {
        self.has_failures() || self.shortfall.is_some() || self.below_ms.is_some() || self.phase != Phase::Waiting
    }

    /// Returns a value that changes whenever the memo of the series has to be written.
    pub(super) fn state(&self) -> impl PartialEq + use<> {
        (self.failures().count(), self.shortfall.clone(), self.below_ms, self.phase.clone(), self.is_job)
    }

    pub(super) fn crashes(&self) -> impl Iterator<Item = &Crash> {
        self.crashes.iter()
    }

    /// Returns the recent crashes, and the first of those that are still missing.
    pub(super) fn known_crashes(&self) -> impl Iterator<Item = &Crash> {
        self.crashes().chain(self.shortfall.iter().map(|shortfall| &shortfall.first))
    }

    pub(super) fn failures(&self) -> impl Iterator<Item = &Crash> {
        self.crashes.iter().chain(self.blackouts.iter())
    }

    fn has_failures(&self) -> bool {
        self.failures().next().is_some()
    }

    /// Returns the failure with which the service began to be unstable or halved.
    pub(super) fn first(&self) -> Option<&Crash> {
        let halved = self.shortfall.as_ref().filter(|shortfall| shortfall.halved_ms.is_some());
        self.unstable.as_ref().or(halved.map(|shortfall| &shortfall.first))
    }

    /// Returns since when the service has been halved or below its minimum.
    pub(super) fn short_ms(&self) -> Option<u64> {
        self.shortfall.iter().filter_map(|shortfall| shortfall.halved_ms).chain(self.below_ms).min()
    }

    /// Returns when the trouble began.
    pub(super) fn since_ms(&self) -> Option<u64> {
        self.first().map(|first| first.at_ms).or(self.below_ms)
    }

    /// Adds a crash that this member has seen.
    pub(super) fn witness(&mut self, crash: &Crash) {
        self.add_crash(crash, false);
    }

    /// Notes that this member has seen the last usable instance end.
    pub(super) fn witness_loss(&mut self, loss: &Loss) {
        if self.losses.len() < MAX_FAILURES {
            let Loss { at_ms, instance, cause, .. } = loss.clone();
            self.losses.push(Crash { at_ms, instance, cause, size: 1, is_belated: false });
        }
    }

    fn add_crash(&mut self, crash: &Crash, is_hearsay: bool) {
        if self.crashes.add(crash, is_hearsay) {
            self.weigh(crash);
            self.shortfall.get_or_insert_with(|| Shortfall::new(crash.clone())).add(crash);
        }
    }

    fn add_blackout(&mut self, blackout: &Crash, is_hearsay: bool) {
        if self.blackouts.add(blackout, is_hearsay) {
            self.weigh(blackout);
        }
    }

    /// Lets a new failure end a dismissal, and decides whether the service has become unstable.
    fn weigh(&mut self, failure: &Crash) {
        if self.is_unstable() {
            return;
        }
        // A dismissal accepts the missing instances, so the count begins anew. That only happens at the next failure,
        // because members that were away have to learn of the dismissal until then.
        if matches!(self.phase, Phase::Dismissed { at_ms, .. } if at_ms < failure.at_ms) {
            self.phase = Phase::Waiting;
            self.shortfall = None;
            self.below_ms = None;
        }
        self.unstable = self.crashes.start_of_loop().or(self.blackouts.start_of_loop()).cloned();
    }

    /// Returns the form of incident that the evidence shows at present.
    pub(super) fn form(&self, now_ms: u64, rules: &JournalSettings) -> Option<Form> {
        if self.is_unstable() {
            let [crashes, blackouts] = [&self.crashes, &self.blackouts].map(|failures| failures.iter().len());
            return Some(Form::Unstable { times: crashes.max(blackouts), has_crashed: crashes >= blackouts });
        }
        let has_lasted = |ms: u64| self.is_open() || now_ms.saturating_sub(ms) >= rules.reduced_ms;
        let Supply { usable, minimum } = self.supply;
        if usable < minimum && self.below_ms.is_some_and(has_lasted) {
            return Some(Form::Reduced { usable, size: minimum, is_stated: true });
        }
        let halved = self.shortfall.as_ref().filter(|one| usable > 0 && one.halved_ms.is_some_and(has_lasted))?;
        Some(Form::Reduced { usable, size: halved.size, is_stated: false })
    }

    /// Takes in the present state of the service. `is_watched` says whether it has a watch, without which a service
    /// with no usable instance is meant to have none.
    pub(super) fn update(&mut self, supply: Supply, is_watched: bool, now_ms: u64, rules: &JournalSettings) {
        let Supply { usable, minimum } = supply;
        if std::mem::replace(&mut self.supply, supply) != supply {
            self.steady_ms = now_ms;
            self.shortfall.iter_mut().for_each(|shortfall| shortfall.deploy = None);
        }
        self.is_job &= minimum == 0;
        self.crashes.keep_recent(now_ms, rules.unstable_ms);
        self.blackouts.keep_recent(now_ms, rules.unstable_ms);
        let is_calm = !self.has_failures();
        self.unstable.take_if(|_| is_calm);
        let is_at_rest = is_calm && usable > 0 && now_ms.abs_diff(self.steady_ms) >= rules.unstable_ms;
        self.shortfall
            .take_if(|one| one.deploy == Some(Deploy::Yes) || (is_at_rest && one.deploy == Some(Deploy::Maybe)));
        if let Some(shortfall) = &mut self.shortfall {
            if is_at_rest {
                shortfall.carry_over(usable);
            }
            shortfall.update(usable, now_ms);
        }
        self.shortfall.take_if(|one| one.missing(usable) == 0 || (usable == 0 && !is_watched));
        self.below_ms = (usable < minimum).then(|| self.below_ms.unwrap_or(now_ms));
        let is_whole = self.short_ms().is_none() && (usable > 0 || !is_watched);
        self.whole_ms = is_whole.then(|| self.whole_ms.unwrap_or(now_ms));
    }

    /// Whether it is time to ask if a deploy has replaced the missing instances. The answer has to come before the
    /// service counts as reduced.
    pub(super) fn is_unexamined(&self, now_ms: u64, rules: &JournalSettings) -> bool {
        let is_new = |one: &Shortfall| one.deploy.is_none() && now_ms.abs_diff(one.first.at_ms) < LONGEST_MS;
        let is_steady = now_ms.abs_diff(self.steady_ms) >= rules.reduced_ms / 4;
        self.supply.usable > 0 && is_steady && self.shortfall.as_ref().is_some_and(is_new)
    }

    pub(super) fn examine(&mut self, stays: &Stays, rules: &JournalSettings) {
        if let Some(shortfall) = &mut self.shortfall {
            shortfall.deploy = Some(stays.deploy(shortfall.first.at_ms, rules.outage_ms));
        }
    }

    /// Forgets the recent failures, but not the instances that are missing.
    pub(super) fn forget_failures(&mut self) {
        self.crashes = Failures::default();
        self.blackouts = Failures::default();
        self.losses.clear();
        self.unstable = None;
    }

    /// Forgets all that has happened since the service was last at rest.
    pub(super) fn forget_recent(&mut self) {
        self.forget_failures();
        self.below_ms = None;
        // This restarts `steady_ms`, so that the instances that a cut-off member misses never pass for a scale-down.
        self.supply = Supply::default();
        self.shortfall.iter_mut().for_each(Shortfall::forget_recent);
    }

    pub(super) fn is_well(&self, now_ms: u64, rules: &JournalSettings) -> bool {
        !self.is_unstable() && self.whole_ms.is_some_and(|ms| now_ms.saturating_sub(ms) >= rules.outage_ms)
    }

    pub(super) fn is_outdated(&self, now_ms: u64) -> bool {
        self.unstable.as_ref().is_some_and(|first| now_ms.abs_diff(first.at_ms) >= LONGEST_MS)
    }

    /// Moves the times that durations count from, after a jump of the date.
    pub(super) fn shift(&mut self, jump_ms: i64) {
        let mut times = vec![&mut self.stirred_ms, &mut self.steady_ms];
        times.extend(self.crashes.times_mut().chain(self.blackouts.times_mut()));
        times.extend(self.losses.iter_mut().chain(&mut self.unstable).map(|failure| &mut failure.at_ms));
        times.extend(self.whole_ms.iter_mut().chain(&mut self.below_ms));
        if let Some(Shortfall { first, halved_ms, .. }) = &mut self.shortfall {
            times.extend(halved_ms.iter_mut().chain([&mut first.at_ms]));
        }
        if let Phase::Dismissed { at_ms, .. } = &mut self.phase {
            times.push(at_ms);
        }
        for ms in times {
            *ms = ms.saturating_add_signed(jump_ms);
        }
    }

    /// Returns an entry about the incident, if one is open.
    fn entry(&self, at_ms: u64, action: Action) -> Option<Entry> {
        let Phase::Open { at_ms: began_ms } = self.phase else { return None };
        let subject = Subject::of_service(Kind::Incident, &self.service);
        Some(Entry { reference: Some(began_ms), ..Entry::new(at_ms, subject, action) })
    }

    pub(super) fn dismiss(&mut self, phase: &Phase) -> Option<Entry> {
        let Phase::Dismissed { at_ms, user, address } = phase.clone() else { return None };
        let entry = self.entry(at_ms, Action::Dismissed);
        self.phase = phase.clone();
        Some(Entry { user, address, ..entry? })
    }

    pub(super) fn end(&mut self, now_ms: u64, ending: Ending) -> Option<Entry> {
        let entry = self.entry(now_ms, Action::Ended);
        (self.phase, self.suspects) = (Phase::Waiting, Vec::new());
        let well = match self.supply {
            Supply { usable, minimum: 0 } => format!("no more crashes, usable instances: {usable}"),
            Supply { usable, minimum } => format!("usable instances: {usable}, needed: {minimum}"),
        };
        Some(ending.explain(entry?, &well))
    }

    /// Takes in what all members see, and returns the entry that follows from it.
    pub(super) fn compare(
        &mut self,
        sights: &[Sight],
        may_begin: bool,
        now_ms: u64,
        rules: &JournalSettings,
    ) -> Option<Entry> {
        self.subscribers = Subscribers::of(sights);
        let others = || sights.iter().filter(|sight| sight.is_settled).filter_map(|sight| sight.series.as_ref());
        self.is_job &= others().all(|other| other.is_job);
        for loss in std::mem::take(&mut self.losses) {
            if self.subscribers.count > 0 || self.supply.minimum > 0 {
                self.add_blackout(&loss, false);
            }
        }
        for other in others() {
            for crash in self.crashes.news_of(&other.crashes, now_ms, rules.unstable_ms) {
                self.add_crash(&crash, true);
            }
            for blackout in self.blackouts.news_of(&other.blackouts, now_ms, rules.unstable_ms) {
                self.add_blackout(&blackout, true);
            }
            // Earlier crashes are only taken over after a recent one. At other times, the other member's count may be
            // higher merely because it has not yet applied a scale-down.
            if let Some((own, theirs)) = self.shortfall.as_mut().zip(other.shortfall.as_ref())
                && self.crashes.iter().len() > 0
                && !matches!(other.phase, Phase::Dismissed { .. })
            {
                own.catch_up(theirs);
            }
        }
        let form = self.form(now_ms, rules);
        // A dismissal before the first failure was about an earlier incident, unless that one is still unstable.
        let first_ms = self.first().map_or(0, |first| first.at_ms);
        let is_dismissed = |other: &&Self| matches!(other.phase, Phase::Dismissed { at_ms, .. } if at_ms >= first_ms || other.is_unstable());
        if let Some(dismissed) = others().find(is_dismissed) {
            return (self.is_open() || form.is_some()).then(|| self.dismiss(&dismissed.phase))?;
        }
        if !may_begin || self.phase != Phase::Waiting || (self.is_job && self.subscribers.count == 0) {
            return None;
        }
        let (form, since_ms) = form.zip(self.since_ms())?;
        // With the time of the member that was first, all send one message for it.
        let earliest = others().filter(|other| other.is_open()).map(|other| other.phase.clone()).min();
        self.phase = earliest.unwrap_or(Phase::Open { at_ms: now_ms });
        let span = match now_ms.saturating_sub(since_ms) / 1_000 {
            seconds @ ..7_200 => format!("{seconds} s"),
            seconds => format!("{} h", seconds / 3_600),
        };
        let detail = format!("{form} in the last {span}, subscribers: {}", self.subscribers.count);
        Some(Entry {
            instance: self.first().map(|first| first.instance.clone()),
            cause: self.first().map(|first| first.cause),
            detail,
            ..self.entry(now_ms, Action::Began)?
        })
    }
}
