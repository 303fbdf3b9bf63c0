//! Decides from the recent crashes of one service whether it is unstable or reduced.
//!
//! Only the member that held a connection knows that its client has died. So members take over each other's crashes,
//! and then each judges for itself.

use serde::{Deserialize, Serialize};

use super::Form;
use super::watch::{Ending, LONGEST_MS, Phase, SAME_LOSS_MS, Sight, Subscribers};
use crate::model::ServiceKey;
use crate::model::journal::{Action, Crash, Entry, Kind, Subject, Suspect, Why};
use crate::settings::JournalSettings;

/// Crashes of different instances within this many ms are one moment, because their beats come that far apart.
const MOMENT_MS: u64 = 5_000;
/// A process needs at least this many ms to come back and die again.
const AGAIN_MS: u64 = 1_000;
/// This many moments make a service unstable.
const MOMENTS: usize = 3;
/// A series keeps the latest this many crashes.
const MAX_CRASHES: usize = MOMENTS * Crash::MAX_AT_ONCE;

/// The recent crashes of a service, and the incident that they amount to. Times are Unix ms.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub(crate) struct Series {
    pub(super) service: ServiceKey,
    /// The crashes in the order of their times, each with whether this member has only heard of it from another.
    crashes: Vec<(Crash, bool)>,
    /// When the service last had a setback.
    pub(super) stirred_ms: u64,
    /// Whether each lost instance was short-lived and alone.
    pub(super) is_job: bool,
    /// The first of the crashes that have made the service unstable. It stays until no recent crash is left.
    unstable: Option<Crash>,
    shortfall: Option<Shortfall>,
    pub(super) phase: Phase,
    pub(super) suspects: Vec<Suspect>,
    /// Since when the service has been neither down nor halved. A restart begins this time anew.
    #[serde(skip)]
    whole_ms: Option<u64>,
    #[serde(skip)]
    pub(super) usable: usize,
    #[serde(skip)]
    pub(super) subscribers: Subscribers,
}

/// The crashes since the service last had its size.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
struct Shortfall {
    first: Crash,
    size: usize,
    crashes: usize,
    /// Since when half of the instances have been missing.
    halved_ms: Option<u64>,
}

/// Every member notices a silence at its own time. A death is found by one, and reaches the others at once.
fn is_same(one: &Crash, other: &Crash) -> bool {
    let span_ms = if [one.cause, other.cause] == [Why::Death; 2] { AGAIN_MS } else { SAME_LOSS_MS };
    one.instance == other.instance && one.at_ms.abs_diff(other.at_ms) < span_ms
}

impl Series {
    pub(super) fn new(service: ServiceKey, stirred_ms: u64) -> Self {
        let (crashes, unstable, shortfall, suspects, whole_ms, usable, subscribers) = Default::default();
        let (is_job, phase) = (true, Phase::Waiting);
        Self {
            service,
            crashes,
            stirred_ms,
            is_job,
            unstable,
            shortfall,
            phase,
            suspects,
            whole_ms,
            usable,
            subscribers,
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
        !self.crashes.is_empty() || self.shortfall.is_some() || self.phase != Phase::Waiting
    }

    pub(super) fn crashes(&self) -> impl DoubleEndedIterator<Item = &Crash> {
        self.crashes.iter().map(|(crash, _)| crash)
    }

    /// Returns the crash with which the trouble began.
    pub(super) fn first(&self) -> Option<&Crash> {
        self.unstable.as_ref().or(self.shortfall.as_ref().map(|shortfall| &shortfall.first))
    }

    /// Adds a crash that this member has seen.
    pub(super) fn witness(&mut self, crash: Crash) {
        match self.crashes.iter_mut().find(|(known, is_hearsay)| *is_hearsay && is_same(known, &crash)) {
            Some((_, is_hearsay)) => *is_hearsay = false,
            None => self.add(crash, false),
        }
    }

    fn add(&mut self, crash: Crash, is_hearsay: bool) {
        let at_once = self.crashes().filter(|known| known.at_ms.abs_diff(crash.at_ms) < MOMENT_MS).count();
        let (index, is_full) =
            (self.crashes.partition_point(|(known, _)| known.at_ms <= crash.at_ms), self.crashes.len() >= MAX_CRASHES);
        if at_once >= Crash::MAX_AT_ONCE || (is_full && index == 0) {
            return;
        }
        let new = || Shortfall { first: crash.clone(), size: 0, crashes: 0, halved_ms: None };
        let shortfall = self.shortfall.get_or_insert_with(new);
        (shortfall.size, shortfall.crashes) = (shortfall.size.max(crash.size), shortfall.crashes + 1);
        self.crashes.insert(index, (crash, is_hearsay));
        if is_full {
            self.crashes.remove(0);
        }
        if self.unstable.is_none() && self.moments() >= MOMENTS {
            let first = self.crashes().find(|crash| !crash.is_belated).cloned();
            self.unstable = first;
        }
    }

    fn moments(&self) -> usize {
        let (mut count, mut moment) = (0, Vec::<&Crash>::new());
        for crash in self.crashes().filter(|crash| !crash.is_belated) {
            let is_later = moment.first().is_none_or(|first| crash.at_ms >= first.at_ms + MOMENT_MS);
            // One process can be in several clusters of a service, and these instances end within a second.
            let is_again =
                moment.iter().any(|one| one.instance == crash.instance && crash.at_ms >= one.at_ms + AGAIN_MS);
            if is_later || is_again {
                count += 1;
                moment.clear();
            }
            moment.push(crash);
        }
        count
    }

    /// Returns the form of incident that the evidence shows at present.
    pub(super) fn form(&self, now_ms: u64, rules: &JournalSettings) -> Option<Form> {
        if self.is_unstable() {
            return Some(Form::Unstable { crashes: self.crashes.len() });
        }
        let Shortfall { size, halved_ms, .. } = self.shortfall.as_ref()?;
        let is_reduced = self.usable > 0 && now_ms.saturating_sub((*halved_ms)?) >= rules.reduced_ms;
        is_reduced.then_some(Form::Reduced { usable: self.usable, size: *size })
    }

    /// Takes in the present state of the service. `is_watched` says whether it has a watch, without which a service
    /// with no usable instance is meant to have none. Returns whether the series has changed.
    pub(super) fn update(&mut self, usable: usize, is_watched: bool, now_ms: u64, rules: &JournalSettings) -> bool {
        let state = |series: &Self| (series.crashes.len(), series.shortfall.as_ref().map(|one| one.halved_ms));
        let before = state(self);
        self.crashes.retain(|(crash, _)| now_ms.abs_diff(crash.at_ms) < rules.unstable_ms);
        self.unstable.take_if(|_| self.crashes.is_empty());
        self.shortfall.take_if(|one| {
            // Beyond the limit, crashes are not counted, so all missing instances are taken for crashed ones.
            let crashed = if one.crashes >= Crash::MAX_AT_ONCE { one.size } else { one.crashes };
            let missing = crashed.min(one.size.saturating_sub(usable));
            one.halved_ms = (2 * missing >= one.size).then(|| one.halved_ms.unwrap_or(now_ms));
            missing == 0 || (usable == 0 && !is_watched) || (one.halved_ms.is_none() && self.crashes.is_empty())
        });
        let is_whole = self.shortfall.as_ref().is_none_or(|one| one.halved_ms.is_none()) && (usable > 0 || !is_watched);
        (self.usable, self.whole_ms) = (usable, is_whole.then(|| self.whole_ms.unwrap_or(now_ms)));
        state(self) != before
    }

    pub(super) fn is_well(&self, now_ms: u64, rules: &JournalSettings) -> bool {
        !self.is_unstable() && self.whole_ms.is_some_and(|ms| now_ms.saturating_sub(ms) >= rules.outage_ms)
    }

    pub(super) fn is_outdated(&self, now_ms: u64) -> bool {
        self.first().is_some_and(|first| now_ms.abs_diff(first.at_ms) >= LONGEST_MS)
    }

    /// Moves the times that durations count from, after a jump of the date.
    pub(super) fn shift(&mut self, jump_ms: i64) {
        let (first, halved_ms) = self.shortfall.as_mut().map(|one| (&mut one.first, one.halved_ms.as_mut())).unzip();
        let crashes = self.crashes.iter_mut().map(|(crash, _)| crash).chain(&mut self.unstable).chain(first);
        let others = [Some(&mut self.stirred_ms), self.whole_ms.as_mut(), halved_ms.flatten()];
        for ms in crashes.map(|crash| &mut crash.at_ms).chain(others.into_iter().flatten()) {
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
        Some(ending.explain(entry?, &format!("no more crashes, usable instances: {}", self.usable)))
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
        for other in others() {
            let is_new = |crash: &&Crash| {
                now_ms.abs_diff(crash.at_ms) < rules.unstable_ms && !self.crashes().any(|known| is_same(known, crash))
            };
            let new: Vec<Crash> = other.crashes().filter(is_new).cloned().collect();
            new.into_iter().for_each(|crash| self.add(crash, true));
        }
        let form = self.form(now_ms, rules);
        if let Some(dismissed) = others().find(|other| matches!(other.phase, Phase::Dismissed { .. })) {
            return (self.is_open() || form.is_some()).then(|| self.dismiss(&dismissed.phase))?;
        }
        if !may_begin || self.phase != Phase::Waiting || (self.is_job && self.subscribers.count == 0) {
            return None;
        }
        let (form, first) = form.zip(self.first().cloned())?;
        // With the time of the member that was first, all send one message for it.
        let earliest = others().filter(|other| other.is_open()).map(|other| other.phase.clone()).min();
        self.phase = earliest.unwrap_or(Phase::Open { at_ms: now_ms });
        let seconds = now_ms.saturating_sub(first.at_ms) / 1_000;
        let detail = format!("{form} in the last {seconds} s, subscribers: {}", self.subscribers.count);
        Some(Entry {
            instance: Some(first.instance),
            cause: Some(first.cause),
            detail,
            ..self.entry(now_ms, Action::Began)?
        })
    }
}
