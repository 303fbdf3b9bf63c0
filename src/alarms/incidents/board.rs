//! Keeps the incidents of all services, and decides when each begins and ends. This reads no clock and asks nobody.
//!
//! A service in trouble has a [`Watch`] for the form *down*, a [`Series`] for the other two, or both. These rules make
//! one incident of them:
//! - An outage stays open until an instance has been usable for a while, and much longer if the service is unstable.
//! - While there is an outage, no milder form begins or ends.
//!
//! A watch begins with the loss of the last usable instance, or with one of the [`Demands`].

use std::collections::{BTreeSet, HashMap, HashSet};

use super::demands::{Demands, PATIENCE_TIMES};
use super::series::{Series, Supply};
use super::stays::Stays;
use super::watch::{Ending, Phase, Sight, Watch};
use super::{Form, Incident, suspects};
use crate::journal::Memo;
use crate::model::ServiceKey;
use crate::model::configuration::Key;
use crate::model::journal::{Action, Entry, Kind, Setback, Why};
use crate::model::labels::Labels;
use crate::model::mutes::Mutes;
use crate::registry::Registry;
use crate::settings::JournalSettings;

/// The topics of the memos that hold the watches, the series and the write-offs.
pub(super) const TOPICS: [&str; 3] = ["outage", "crashes", "written-off"];
/// At most this many services are watched. From half of that on, a service that was emptied in order gets no watch.
const MAX_WATCHES: usize = 20_000;
/// One comparison is about no more services than this.
const MAX_COMPARED: usize = 2_000;
/// One look examines the stays of no more services than this.
const MAX_EXAMINED: usize = 20;
/// The instance of a job lives for less than this many times the wait before an outage.
pub(super) const JOB_TIMES: u64 = 20;
/// Failures that are this many ms before the latest one have no suspects.
const RELATED_MS: u64 = 3_600_000;
/// For this many ms after a setback, a member asks the others for their failures.
const STIRRED_MS: u64 = 10_000;

/// The state of this member at one look.
#[derive(Debug, Clone, Copy)]
pub(super) struct Now {
    /// Unix time in ms.
    pub(super) ms: u64,
    pub(super) is_settled: bool,
    /// Whether it misses the clients of most others, so that their instances expire here although they live.
    pub(super) is_apart: bool,
}

/// What has to go to the journal.
#[derive(Default)]
pub(super) struct News {
    pub(super) entries: Vec<Entry>,
    /// The services whose watch or series has changed.
    changed: BTreeSet<ServiceKey>,
    /// The services whose write-off has begun or ended.
    written_off: BTreeSet<ServiceKey>,
    /// For each service whose incident has begun, the keys that its lost instances have listened to.
    listened: HashMap<ServiceKey, BTreeSet<Key>>,
}

#[derive(Default)]
pub(super) struct Board {
    rules: JournalSettings,
    watches: HashMap<ServiceKey, Watch>,
    series: HashMap<ServiceKey, Series>,
    demands: Demands,
    /// The services that state a minimum. They can fall below it without a setback, so each look counts their instances.
    with_minimum: HashSet<ServiceKey>,
    pub(super) mutes: Mutes,
    /// The names of the namespaces as of the last look.
    labels: Labels,
}

fn usable(registry: &Registry, key: &ServiceKey) -> usize {
    registry.find_service(key).map_or(0, |service| service.count_usable(|_| true))
}

fn minimum(registry: &Registry, key: &ServiceKey) -> usize {
    registry.find_service(key).map_or(0, |service| service.settings().minimum())
}

fn supply(registry: &Registry, key: &ServiceKey) -> Supply {
    Supply { usable: usable(registry, key), minimum: minimum(registry, key) }
}

fn memo(topic: &'static str, service: &ServiceKey, value: Option<&impl serde::Serialize>) -> Memo {
    let key = serde_json::to_string(service).unwrap_or_default();
    Memo { topic, key, value: value.and_then(|value| serde_json::to_string(value).ok()) }
}

impl Board {
    /// Begins with the memos of the [`TOPICS`]. Publish the news, which remove the memos of an orderly shutdown.
    pub(super) fn restored(
        rules: JournalSettings,
        registry: &Registry,
        [watches, series, written_off]: [Vec<(String, String)>; 3],
        now_ms: u64,
    ) -> (Self, News) {
        let watches = watches.iter().filter_map(|(_, json)| serde_json::from_str::<Watch>(json).ok());
        let series = series.iter().filter_map(|(_, json)| serde_json::from_str::<Series>(json).ok());
        let with_minimum = registry.services().into_iter().filter(|service| service.settings().minimum() > 0);
        let (over, watches): (Vec<_>, Vec<_>) =
            watches.partition(|watch| watch.is_of_shutdown(now_ms, PATIENCE_TIMES * rules.outage_ms));
        let board = Self {
            rules,
            demands: Demands::restored(&written_off),
            with_minimum: with_minimum.map(|service| service.key().clone()).collect(),
            watches: watches
                .into_iter()
                .map(|watch| (watch.loss.service.clone(), Watch { is_hearsay: true, ..watch }))
                .collect(),
            series: series.map(|series| (series.service.clone(), series)).collect(),
            mutes: Mutes::default(),
            labels: registry.settings().labels(),
        };
        (board, News { changed: over.into_iter().map(|watch| watch.loss.service).collect(), ..News::default() })
    }

    pub(super) fn memos(&self, news: &News) -> Vec<Memo> {
        let mut memos = Vec::new();
        let [of_watches, of_series, of_write_offs] = TOPICS;
        for service in &news.changed {
            memos.push(memo(of_watches, service, self.watches.get(service)));
            memos.push(memo(of_series, service, self.series.get(service).filter(|series| series.has_substance())));
        }
        for service in &news.written_off {
            memos.push(memo(of_write_offs, service, self.demands.written_off_ms.get(service)));
        }
        memos
    }

    pub(super) fn is_empty(&self) -> bool {
        self.services().chain(&self.with_minimum).chain(self.demands.services()).next().is_none()
    }

    fn services(&self) -> impl Iterator<Item = &ServiceKey> {
        self.watches.keys().chain(self.series.keys().filter(|key| !self.watches.contains_key(key)))
    }

    fn is_open(&self, key: &ServiceKey) -> bool {
        self.watches.get(key).is_some_and(Watch::is_open) || self.series.get(key).is_some_and(Series::is_open)
    }

    /// Whether the service has an outage, even a dismissed one.
    fn has_outage(&self, key: &ServiceKey) -> bool {
        self.watches.get(key).is_some_and(|watch| watch.phase != Phase::Waiting)
    }

    fn is_muted(&self, key: &ServiceKey) -> bool {
        self.mutes.cover(&self.labels, [&key.namespace, key.group(), key.plain_name()])
    }

    /// Keeps a jump of the date from beginning or ending an incident.
    pub(super) fn shift(&mut self, jump_ms: i64) {
        for watch in self.watches.values_mut() {
            watch.jumped_ms += jump_ms;
            watch.back_ms = watch.back_ms.map(|ms| ms.saturating_add_signed(jump_ms));
        }
        self.series.values_mut().for_each(|series| series.shift(jump_ms));
        self.demands.shift(jump_ms);
    }

    /// Takes in the latest `setbacks`, and ends what is over.
    pub(super) fn look(&mut self, registry: &Registry, setbacks: Vec<(ServiceKey, Setback)>, now: Now) -> News {
        self.labels = registry.settings().labels();
        let mut news = News::default();
        for (key, setback) in setbacks {
            if setback.loss.is_some() && self.demands.note_usable(&key) {
                news.written_off.insert(key.clone());
            }
            if setback.is_deleted {
                self.write_off(registry, &key, now.ms, &mut news);
                self.close(&key, now.ms, Ending::Deleted, &mut news);
            } else if setback.states_minimum {
                self.with_minimum.insert(key);
            } else if !self.is_muted(&key) {
                self.note(key, setback, now, &mut news);
            }
        }
        self.check_minimums(registry, now.ms);
        for key in self.services().cloned().collect::<Vec<_>>() {
            if self.is_muted(&key) {
                self.close(&key, now.ms, Ending::Muted, &mut news);
            } else if self.review(registry, &key, now, &mut news) {
                news.changed.insert(key);
            }
        }
        if !news.written_off.is_empty() {
            news.written_off.extend(self.demands.forget(&self.with_minimum, now.ms));
        }
        news
    }

    /// Takes in which services have subscribers on this member. Returns those that the members have to compare.
    pub(super) fn check_demands(
        &mut self,
        registry: &Registry,
        mut asked: Vec<ServiceKey>,
        now: Now,
    ) -> Vec<ServiceKey> {
        asked.extend(self.with_minimum.iter().cloned());
        let is_lacking = |key: &&ServiceKey| {
            let is_served = registry.find_service(key).is_some_and(|service| service.has_usable());
            !(is_served || now.is_apart || self.watches.contains_key(key) || self.is_muted(key))
        };
        let lacking = asked.iter().chain(self.demands.services()).filter(is_lacking).cloned().collect();
        self.demands.update(&lacking, asked, now.ms, self.rules.outage_ms)
    }

    /// Keeps an empty service from being wanted until it has been usable again.
    fn write_off(&mut self, registry: &Registry, key: &ServiceKey, at_ms: u64, news: &mut News) {
        if usable(registry, key) == 0 {
            self.demands.written_off_ms.insert(key.clone(), at_ms);
            news.written_off.insert(key.clone());
        }
    }

    /// Returns when the incident of a service was dismissed.
    fn dismissed_ms(&self, key: &ServiceKey) -> Option<u64> {
        let phases = [self.watches.get(key).map(|one| &one.phase), self.series.get(key).map(|one| &one.phase)];
        match phases.into_iter().flatten().max()? {
            Phase::Dismissed { at_ms, .. } => Some(*at_ms),
            Phase::Waiting | Phase::Open { .. } => None,
        }
    }

    /// Returns some services whose stays the caller has to pass to [`examine`](Self::examine).
    pub(super) fn unexamined(&self, now_ms: u64) -> Vec<ServiceKey> {
        let found = self.series.values().filter(|series| series.is_unexamined(now_ms, &self.rules));
        found.take(MAX_EXAMINED).map(|series| series.service.clone()).collect()
    }

    pub(super) fn examine(&mut self, key: &ServiceKey, stays: &Stays) {
        if let Some(series) = self.series.get_mut(key) {
            series.examine(stays, &self.rules);
        }
    }

    /// Gives each service that is below its minimum a series.
    fn check_minimums(&mut self, registry: &Registry, now_ms: u64) {
        self.with_minimum.retain(|key| minimum(registry, key) > 0);
        for key in &self.with_minimum {
            let may_add = !self.series.contains_key(key) && self.series.len() < MAX_WATCHES && !self.is_muted(key);
            if may_add && usable(registry, key) < minimum(registry, key) {
                self.series.insert(key.clone(), Series::new(key.clone(), now_ms));
            }
        }
    }

    fn close(&mut self, key: &ServiceKey, now_ms: u64, ending: Ending, news: &mut News) {
        news.entries.extend(self.watches.remove(key).and_then(|watch| watch.end(now_ms, ending)));
        news.entries.extend(self.series.remove(key).and_then(|mut series| series.end(now_ms, ending)));
        news.changed.insert(key.clone());
    }

    fn note(&mut self, key: ServiceKey, Setback { loss, crashes, alone_ms, .. }: Setback, now: Now, news: &mut News) {
        let limit = |is_harmless| if is_harmless { MAX_WATCHES / 2 } else { MAX_WATCHES };
        let mut is_job = alone_ms.is_some_and(|ms| ms < JOB_TIMES * self.rules.outage_ms);
        if loss.is_some() || !crashes.is_empty() {
            news.changed.insert(key.clone());
        }
        // Even without a crash, a series remembers that the service is no job, however soon its next instance dies.
        if self.series.contains_key(&key) || self.series.len() < limit(is_job || crashes.is_empty()) {
            let series = self.series.entry(key.clone()).or_insert_with(|| Series::new(key.clone(), now.ms));
            is_job &= series.is_job;
            (series.is_job, series.stirred_ms) = (is_job, now.ms);
            if !now.is_apart {
                crashes.iter().for_each(|crash| series.witness(crash));
                // Restarts of the node don't make a service unstable.
                loss.iter().filter(|loss| loss.cause != Why::Downtime).for_each(|loss| series.witness_loss(loss));
            }
        }
        if let Some(loss) = loss.filter(|loss| !self.has_outage(&key) && self.watches.len() < limit(loss.is_orderly)) {
            self.watches.insert(key, Watch { is_job, ..Watch::new(loss, !now.is_settled) });
        }
    }

    /// Ends the watch and the series of a service if they are over. Returns whether its memos have changed.
    fn review(&mut self, registry: &Registry, key: &ServiceKey, now: Now, news: &mut News) -> bool {
        let before = self.state_of(key);
        if self.has_outage(key) && self.watches.get(key).is_some_and(|watch| watch.is_outdated(now.ms)) {
            self.write_off(registry, key, now.ms, news);
        }
        let supply = supply(registry, key);
        let entries = &mut news.entries;
        let rules = &self.rules;
        if let Some(series) = self.series.get_mut(key) {
            series.update(supply, self.watches.contains_key(key), now.ms, rules);
        }
        if let Some(watch) = self.watches.get_mut(key) {
            watch.has_minimum = supply.minimum > 0;
            watch.back_ms = (supply.usable > 0).then(|| watch.back_ms.unwrap_or(now.ms));
            let calm_ms = match watch.phase {
                Phase::Waiting => 0,
                _ if self.series.get(key).is_some_and(Series::is_unstable) => rules.unstable_ms,
                _ => rules.outage_ms,
            };
            // The end has the date of the return, so the entries of an outage enclose the time that it has lasted.
            let well = watch.back_ms.filter(|ms| now.ms >= ms + calm_ms).map(|ms| (ms, Ending::Well));
            if let Some((at_ms, ending)) = well.or(watch.is_outdated(now.ms).then_some((now.ms, Ending::Age))) {
                entries.extend(watch.end(at_ms, ending));
                self.watches.remove(key);
            }
        }
        let has_outage = self.has_outage(key);
        if let Some(series) = self.series.get_mut(key) {
            if series.phase != Phase::Waiting && series.is_well(now.ms, rules) && !has_outage {
                entries.extend(series.end(now.ms, Ending::Well));
            }
            if series.is_outdated(now.ms) {
                entries.extend(series.end(now.ms, Ending::Age));
                series.forget_failures();
            }
            // A member notices late that it is apart, so it doesn't trust what it saw shortly before that either.
            if now.is_apart && series.phase == Phase::Waiting {
                series.forget_recent();
            }
            if !series.has_substance() && now.ms.abs_diff(series.stirred_ms) >= rules.unstable_ms {
                self.series.remove(key);
            }
        }
        self.state_of(key) != before
    }

    /// Returns the services that have to be compared with the other members: those whose watch is new or due, the
    /// `demanded` ones, and if the caller `wants_all`, all that may change.
    pub(super) fn to_compare(&self, demanded: &[ServiceKey], now: Now, wants_all: bool) -> Vec<ServiceKey> {
        let is_urgent =
            |one: &Watch| one.was_awaited.is_none() || (now.is_settled && one.is_due(now.ms, self.rules.outage_ms));
        let is_due = |key| self.watches.get(key).is_some_and(is_urgent);
        let is_lively = |one: &Series| {
            let may_begin = one.phase == Phase::Waiting && one.form(now.ms, &self.rules).is_some();
            now.ms.abs_diff(one.stirred_ms) < STIRRED_MS || one.is_open() || may_begin
        };
        let may_change = |key| self.watches.contains_key(key) || self.series.get(key).is_some_and(is_lively);
        let mut keys: Vec<_> = self.services().filter(|key| is_due(*key) || (wants_all && may_change(*key))).collect();
        keys.sort_by_cached_key(|key| (!is_due(*key), self.is_open(key), *key));
        keys.into_iter().chain(demanded).take(MAX_COMPARED).cloned().collect()
    }

    /// Says what this member sees of the `asked` services, and of those that have an incident here. The caller adds
    /// subscribers, listeners and the last week.
    pub(super) fn sights(&self, registry: &Registry, asked: &[ServiceKey], is_settled: bool) -> Vec<Sight> {
        let open = self.services().filter(|key| self.is_open(key)).take(MAX_COMPARED);
        let keys: BTreeSet<&ServiceKey> = asked.iter().take(MAX_COMPARED).chain(open).collect();
        let sight = |key: &ServiceKey| Sight {
            is_settled,
            has_usable: usable(registry, key) > 0,
            watch: self.watches.get(key).cloned(),
            series: self.series.get(key).cloned(),
            demanded_ms: self.demands.since_ms(key),
            written_off_ms: self.demands.written_off_ms.get(key).copied(),
            ..Sight::new(key.clone())
        };
        keys.into_iter().map(sight).collect()
    }

    /// Decides with what all members see. Call [`name_suspects`](Self::name_suspects) on the result.
    pub(super) fn compare(&mut self, registry: &Registry, sights: Vec<Sight>, now: Now) -> News {
        let (mut by_service, mut news) = (HashMap::<ServiceKey, Vec<Sight>>::new(), News::default());
        for sight in sights.into_iter().filter(|sight| !self.is_muted(&sight.service)) {
            by_service.entry(sight.service.clone()).or_default().push(sight);
        }
        for (key, sights) in by_service {
            let (before, known) = (self.state_of(&key), news.entries.len());
            let dismissed_ms = self.dismissed_ms(&key);
            let had_watch = self.watches.contains_key(&key);
            self.catch_up(&key, &sights, usable(registry, &key), now);
            if now.is_settled && !had_watch {
                // An adopted watch waits for the next comparison, in which all members count their subscribers.
                if self.watches.contains_key(&key) {
                    continue;
                }
                self.compare_demand(&key, &sights, now.ms, &mut news);
            }
            if let Some(watch) = self.watches.get_mut(&key) {
                let is_due = now.is_settled && watch.is_due(now.ms, self.rules.outage_ms);
                let is_kept = watch.compare(&sights, now.ms, is_due, &mut news.entries);
                watch.is_hearsay &= !now.is_settled;
                if !is_kept {
                    self.watches.remove(&key);
                }
            }
            // A member that has missed the beginning of an outage has no watch while an instance is back.
            let has_outage = self.has_outage(&key) || sights.iter().flat_map(|sight| &sight.watch).any(Watch::is_open);
            if let Some(series) = self.series.get_mut(&key) {
                news.entries.extend(series.compare(&sights, now.is_settled && !has_outage, now.ms, &self.rules));
            }
            if let Some(at_ms) = self.dismissed_ms(&key).filter(|ms| Some(*ms) > dismissed_ms) {
                self.write_off(registry, &key, at_ms, &mut news);
            }
            if news.entries.iter().skip(known).any(|entry| entry.action == Action::Began) {
                news.listened.insert(key.clone(), sights.into_iter().flat_map(|sight| sight.listened).collect());
            }
            if self.state_of(&key) != before {
                news.changed.insert(key);
            }
        }
        news
    }

    /// Gives a service a watch if it has been wanted for long enough.
    fn compare_demand(&mut self, key: &ServiceKey, sights: &[Sight], now_ms: u64, news: &mut News) {
        let before = self.demands.written_off_ms.get(key).copied();
        let since_ms = self.demands.compare(key, sights, self.with_minimum.contains(key), now_ms, self.rules.outage_ms);
        if let Some(since_ms) = since_ms.filter(|_| self.watches.len() < MAX_WATCHES) {
            self.watches.insert(key.clone(), Watch::of_demand(key.clone(), since_ms));
        }
        if self.demands.written_off_ms.get(key).copied() != before {
            news.written_off.insert(key.clone());
        }
    }

    /// Returns the parts of a service's memos that a look or a comparison can change.
    fn state_of(&self, key: &ServiceKey) -> impl PartialEq + use<> {
        let watch = self.watches.get(key).map(|one| (one.loss.clone(), one.phase.clone(), one.is_job, one.was_awaited));
        (watch, self.series.get(key).filter(|one| one.has_substance()).map(Series::state))
    }

    /// Takes over an incident that began while this member was away, or from a demand on another member. This one may
    /// never have known the service.
    fn catch_up(&mut self, key: &ServiceKey, sights: &[Sight], usable: usize, now: Now) {
        let open = sights.iter().flat_map(|sight| &sight.watch).find(|watch| watch.is_open() && !watch.is_hearsay);
        // A settled member sees every loss itself, so it only adopts outages that have none. After a write-off here, the
        // other member is about to end its outage too.
        if let Some(open) = open.filter(|open| !open.is_outdated(now.ms) && usable == 0)
            && (!now.is_settled || open.ended().is_none())
            && self.demands.written_off_ms.get(key) < Some(&open.loss.at_ms)
        {
            self.watches.entry(key.clone()).or_insert_with(|| Watch::new(open.loss.clone(), true));
        }
        let mut settled = sights.iter().filter(|sight| sight.is_settled).flat_map(|sight| &sight.series);
        if let Some(open) = settled.find(|series| series.is_open())
            && !now.is_settled
            && self.series.get(key).is_none_or(|own| own.phase == Phase::Waiting)
        {
            self.series.insert(key.clone(), open.as_hearsay());
        }
    }

    /// Returns the times of the failures that the suspects of an incident may have caused.
    fn failures_ms(&self, key: &ServiceKey) -> Vec<u64> {
        let mut times = Vec::from_iter(self.watches.get(key).map(|watch| watch.loss.at_ms));
        if let Some(series) = self.series.get(key) {
            times.extend(
                series.failures().map(|failure| failure.at_ms).chain(series.since_ms()).chain(series.short_ms()),
            );
        }
        let latest_ms = times.iter().copied().max().unwrap_or_default();
        times.retain(|ms| latest_ms - ms <= RELATED_MS);
        times
    }

    /// Returns the time from which changes can be suspects, if an incident has begun.
    pub(super) fn suspects_from_ms(&self, news: &News) -> Option<u64> {
        Some(news.listened.keys().flat_map(|key| self.failures_ms(key)).min()?.saturating_sub(suspects::SPAN_MS))
    }

    /// Gives the incidents that have begun their suspects among the `changes`.
    pub(super) fn name_suspects(&mut self, news: &mut News, changes: &[Entry]) {
        for entry in news.entries.iter_mut().filter(|entry| entry.action == Action::Began) {
            let Some((key, listened)) = entry.subject.service().and_then(|key| news.listened.get_key_value(&key))
            else {
                continue;
            };
            let found = suspects::among(changes, key, listened, &self.failures_ms(key));
            let kept = match entry.subject.kind {
                Kind::Outage => self.watches.get_mut(key).map(|watch| &mut watch.suspects),
                _ => self.series.get_mut(key).map(|series| &mut series.suspects),
            };
            kept.into_iter().for_each(|kept| kept.clone_from(&found));
            entry.hints.suspects = found;
        }
    }

    /// Moves the incident of a service to the phase `dismissed`. Returns `None` if it has none.
    pub(super) fn dismiss(&mut self, registry: &Registry, key: &ServiceKey, dismissed: &Phase) -> Option<News> {
        if !self.watches.contains_key(key) && self.series.get(key)?.phase == Phase::Waiting {
            return None;
        }
        let mut news = News { changed: [key.clone()].into(), ..News::default() };
        news.entries.extend(self.watches.get_mut(key).and_then(|watch| watch.enter(dismissed.clone())));
        news.entries.extend(self.series.get_mut(key).and_then(|series| series.dismiss(dismissed)));
        self.write_off(registry, key, self.dismissed_ms(key)?, &mut news);
        Some(news)
    }

    /// Returns the services that are in trouble at present, each in its worst form.
    pub(super) fn incidents(&self, registry: &Registry, now_ms: u64) -> Vec<Incident> {
        let incident = |key: &ServiceKey| {
            let (watch, service) = (self.watches.get(key), key.clone());
            let down = watch.filter(|watch| watch.is_alarming() && usable(registry, key) == 0);
            let series = self.series.get(key).filter(|_| self.is_open(key) && !down.is_some_and(Watch::is_open));
            if let Some(series) = series
                && let Some((form, since_ms)) = series.form(now_ms, &self.rules).zip(series.since_ms())
            {
                let suspects =
                    watch.filter(|_| !series.is_open()).map_or(&series.suspects, |watch| &watch.suspects).clone();
                let ended = series.first().map(|first| (first.instance.clone(), first.cause));
                return Some(Incident {
                    service,
                    form,
                    since_ms,
                    ended,
                    subscribers: series.subscribers.clone(),
                    suspects,
                });
            }
            let form = Form::Down { is_outage: down?.is_open() };
            let Watch { loss, subscribers, suspects, .. } = down?.clone();
            Some(Incident { service, form, since_ms: loss.at_ms, ended: down?.ended(), subscribers, suspects })
        };
        self.services().filter_map(incident).collect()
    }
}
