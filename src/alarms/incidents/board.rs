//! Keeps the [`State`] of each service, gives it its inputs, and says which states have to be compared and stored.

use std::collections::BTreeSet;

use foldhash::{HashMap, HashSet};

use super::count::{Count, WEEK_MS};
use super::sight::{Sight, Week};
use super::state::State;
use super::watch::Phase;
use super::{Incident, Now, memos};
use crate::journal::Memo;
use crate::model::ServiceKey;
use crate::model::address::with_port;
use crate::model::journal::{Ending, Entry, Why};
use crate::model::labels::Labels;
use crate::model::mutes::Mutes;
use crate::model::swing::{Fall, Report, Swing};
use crate::registry::{Registry, fitting_capacity};

/// At most this many services have a state. Above half of that, states at rest are forgotten.
const MAX_STATES: usize = 40_000;
/// One comparison is about no more services than this.
const MAX_COMPARED: usize = 2_000;
/// One look stores this many states at rest, unless too many wait. A start makes up for what is not stored.
const MAX_STORED: usize = 100;
/// A look that finds no new change stores this many deferred states instead, so that the journal needs fewer commits.
const MAX_CAUGHT_UP: usize = 2_000;
/// At this interval in ms, a look visits all states, to forget those that nobody needs. The looks in between only visit
/// the restless ones, unless there are too many states.
const SWEEP_MS: u64 = 60_000;
/// A write-off outlasts the week, because a member that was away takes the service for usable until its return.
const WRITE_OFF_MS: u64 = 4 * WEEK_MS;

#[derive(Default)]
pub(super) struct Board {
    pub(super) states: HashMap<ServiceKey, Box<State>>,
    /// The services whose memos are outdated, except for the deferred ones.
    pub(super) changed: HashSet<ServiceKey>,
    /// The services at rest whose memos are outdated, but were beyond the limit of a look. They are stored in the order
    /// of their keys, so that one look changes few pages of the journal.
    deferred: BTreeSet<ServiceKey>,
    /// When a look has last visited all states, in Unix ms.
    swept_ms: u64,
    /// The services whose states may not be at rest. Nobody has to look at the others for an incident.
    pub(super) restless: HashSet<ServiceKey>,
    pub(super) mutes: Mutes,
    /// The names of the namespaces as of the last look.
    pub(super) labels: Labels,
}

fn usable(registry: &Registry, key: &ServiceKey) -> usize {
    registry.find_service(key).map_or(0, |service| service.counts().usable)
}

fn minimum(registry: &Registry, key: &ServiceKey) -> usize {
    registry.find_service(key).map_or(0, |service| service.settings().minimum())
}

/// Returns the parts of a state whose change is worth a new memo.
fn essence(state: &State) -> impl PartialEq + use<> {
    let watch = state.watch.as_ref().map(|one| (one.loss.clone(), one.phase.clone(), one.is_job, one.was_awaited));
    let falls = (state.falls.counted().count(), state.falls.calm_ms, state.count.usual, state.count.leavers);
    (watch, falls, state.phase.clone(), state.low_ms, state.written_off_ms, state.counted_ms, state.size)
}

impl Board {
    pub(super) fn with(states: HashMap<ServiceKey, Box<State>>) -> Self {
        Self { states, ..Self::default() }
    }

    /// Whether the next look has anything to do.
    pub(super) fn is_busy(&self) -> bool {
        !self.changed.is_empty() || !self.deferred.is_empty() || !self.restless.is_empty()
    }

    fn not_at_rest(&self) -> impl Iterator<Item = (&ServiceKey, &State)> {
        let states = self.restless.iter().filter_map(|key| Some((key, &**self.states.get(key)?)));
        states.filter(|(_, state)| !state.is_at_rest())
    }

    /// Continues with stored states. Each count is made to agree with the registry as it was before the `reports`.
    pub(super) fn resume(&mut self, registry: &Registry, reports: &[(ServiceKey, Report)], downtime_ms: u64, now: Now) {
        for (key, state) in &mut self.states {
            // Nobody knows what was usable meanwhile, so the downtime makes no number usual, and no job a service.
            state.count.times_mut().filter(|ms| **ms > 0).for_each(|ms| *ms += downtime_ms);
            if !state.is_at_rest() {
                state.resume(now);
                self.restless.insert(key.clone());
                self.changed.insert(key.clone());
            }
        }
        let services = registry.services().into_iter().map(|service| service.key().clone());
        let mut all: HashMap<_, _> = services.chain(self.states.keys().cloned()).map(|key| (key, None)).collect();
        for (key, report) in reports {
            if let Report::Swing(swing) = report {
                all.insert(key.clone(), Some(swing.before));
            }
        }
        for (key, before) in all {
            self.catch_up(registry, &key, before.unwrap_or_else(|| usable(registry, &key)), now);
            if minimum(registry, &key) > 0 {
                self.note(registry, &key, Report::Minimum, now, &mut Vec::new());
            }
        }
    }

    /// Notes what has changed while nobody counted. Instances that are presumed dead have crashed, and others have left.
    fn catch_up(&mut self, registry: &Registry, key: &ServiceKey, usable: usize, now: Now) {
        let mut dead = registry.find_service(key).map(|service| service.slots()).unwrap_or_default();
        dead.retain(|slot| slot.is_presumed_dead());
        let is_known = |one: &&State| one.counted_ms.or(one.written_off_ms).is_some() || one.watch.is_some();
        let known = self.states.get(key).map(Box::as_ref).filter(is_known).map(|state| state.count.usable);
        let mut swing = Swing { at_ms: now.ms, ..Swing::new(known.unwrap_or(usable + dead.len())) };
        swing.is_no_job |= usable + dead.len() > 1;
        swing.orderly = swing.before.saturating_sub(usable + dead.len());
        while swing.after != usable {
            swing.step(swing.after < usable, true, now.ms);
            if let Some(slot) = dead.get(swing.after - usable.min(swing.after)).filter(|_| swing.rises == 0) {
                let fall = || Fall::new(now.ms, with_port(slot.ip(), slot.port()), Why::Downtime);
                swing.add_fall(false, || Fall { is_belated: true, ..fall() });
            }
        }
        if known != Some(usable) && swing.before + usable > 0 {
            self.note(registry, key, Report::Swing(swing), now, &mut Vec::new());
        }
    }

    /// Returns the state of a service that has `usable` instances, and begins one if there is room.
    fn state(&mut self, key: &ServiceKey, usable: usize, now: Now) -> Option<&mut State> {
        if self.states.len() >= MAX_STATES && !self.states.contains_key(key) {
            return None;
        }
        self.restless.insert(key.clone());
        let state = self.states.entry(key.clone()).or_default();
        if state.counted_ms.is_none() && usable > 0 {
            state.count.assume(usable, now.ms);
            state.counted_ms = Some(now.ms);
        }
        Some(state)
    }

    fn is_muted(&self, key: &ServiceKey) -> bool {
        self.mutes.cover(&self.labels, [&key.namespace, key.group(), key.plain_name()])
    }

    fn note(&mut self, registry: &Registry, key: &ServiceKey, report: Report, now: Now, entries: &mut Vec<Entry>) {
        let usable = if let Report::Swing(swing) = &report { swing.before } else { usable(registry, key) };
        let Some(state) = self.state(key, usable, now) else { return };
        match report {
            Report::Swing(swing) => state.note(key, swing, now),
            Report::Minimum => state.minimum = minimum(registry, key),
            Report::Deleted => {
                state.close(key, now.ms, Ending::Deleted, entries);
                state.count = Count::default();
                state.count.usable = usable;
                state.write_off(now.ms);
            }
        }
        self.changed.insert(key.clone());
    }

    /// Takes in the latest `reports`, and ends what is over.
    pub(super) fn look(&mut self, registry: &Registry, mut reports: Vec<(ServiceKey, Report)>, now: Now) -> Vec<Entry> {
        self.labels = registry.settings().labels();
        let mut entries = Vec::new();
        // A minimum takes its number from the registry, which has seen the swings already.
        reports.sort_by_key(|(_, report)| matches!(report, Report::Minimum));
        for (key, report) in reports {
            self.note(registry, &key, report, now, &mut entries);
        }
        let (mut states, mut restless) = (std::mem::take(&mut self.states), std::mem::take(&mut self.restless));
        let mut surplus = states.len().saturating_sub(MAX_STATES / 2);
        let visits_all = surplus > 0 || now.ms.abs_diff(self.swept_ms) >= SWEEP_MS;
        // Lets time pass for one state, and says whether the board still needs it.
        let mut is_kept = |key: &ServiceKey, state: &mut Box<State>| {
            if !state.is_at_rest() || self.changed.contains(key) {
                let before = essence(state);
                state.minimum = minimum(registry, key);
                if self.is_muted(key) {
                    state.close(key, now.ms, Ending::Muted, &mut entries);
                    state.count.advance(now);
                } else {
                    state.review(key, now, &mut entries);
                }
                self.changed.extend((essence(state) != before).then(|| key.clone()));
            }
            let is_written_off = state.written_off_ms.is_some_and(|ms| now.ms.abs_diff(ms) < WRITE_OFF_MS);
            let is_needed = state.count.usable > 0 || state.count.has_served(now.ms) || is_written_off;
            if !state.is_at_rest() || (is_needed && surplus == 0) {
                return true;
            }
            surplus = surplus.saturating_sub(1);
            self.changed.extend(state.counted_ms.or(state.written_off_ms).map(|_| key.clone()));
            false
        };
        if visits_all {
            states.retain(is_kept);
            self.swept_ms = now.ms;
        } else {
            for key in &restless {
                if states.get_mut(key).is_some_and(|state| !is_kept(key, state)) {
                    states.remove(key);
                }
            }
        }
        restless.retain(|key| states.get(key).is_some_and(|state| !state.is_at_rest()));
        restless.shrink_to(fitting_capacity(restless.len(), restless.capacity()));
        (self.states, self.restless) = (states, restless);
        entries
    }

    /// Returns the memos to write with the `entries`. States at rest only get one while there is `room` for all states.
    pub(super) fn take_memos(&mut self, entries: &[Entry], room: usize, now_ms: u64) -> Vec<Memo> {
        let told: HashSet<_> = entries.iter().filter_map(|entry| entry.subject.service()).collect();
        let limit = match self.changed.len() {
            count if count + self.deferred.len() > MAX_STATES => usize::MAX,
            0 => MAX_CAUGHT_UP,
            _ => MAX_STORED,
        };
        self.changed.extend(std::iter::from_fn(|| self.deferred.pop_first()).take(limit));
        let mut memos = Vec::new();
        self.changed.retain(|key| {
            let state = self.states.get(key).map(Box::as_ref);
            let is_urgent = state.is_some_and(|state| !state.is_at_rest() || state.written_off_ms.is_some());
            // A service with a journal entry gets its memo together with that entry.
            let may_wait = !told.contains(key);
            if may_wait && !is_urgent && memos.len() >= limit {
                self.deferred.insert(key.clone());
                return false;
            }
            self.deferred.remove(key);
            if may_wait && state.is_some_and(|state| state.is_fleeting(now_ms)) {
                return true;
            }
            memos.push(memos::of(key, state.filter(|_| is_urgent || self.states.len() <= room)));
            self.states.get_mut(key).into_iter().for_each(|state| state.flux_ms = None);
            false
        });
        self.changed.shrink_to(fitting_capacity(self.changed.len(), self.changed.capacity()));
        memos
    }

    /// Takes in which services have subscribers on this member, and begins or renews their demands.
    pub(super) fn ask(&mut self, registry: &Registry, mut asked: Vec<ServiceKey>, now: Now) {
        asked.extend(self.not_at_rest().filter(|(_, state)| state.minimum > 0).map(|(key, _)| key.clone()));
        asked.retain(|key| !self.is_muted(key) && !registry.find_service(key).is_some_and(|one| one.has_usable()));
        for key in asked {
            if let Some(state) = self.state(&key, 0, now) {
                state.asked_ms = now.ms;
                let since_ms = state.demanded_ms.unwrap_or(now.ms);
                state.demanded_ms = (state.watch.is_none() && !now.is_apart).then_some(since_ms);
            }
        }
    }

    /// Returns the services that have to be compared with the other members: those whose watch is new or due, and if the
    /// caller `wants_all`, all that may change. If it `has_asked`, demands follow that are due or have lost their
    /// subscribers, which may have moved.
    pub(super) fn to_compare(&self, now: Now, wants_all: bool, has_asked: bool) -> Vec<ServiceKey> {
        let mut keys = Vec::new();
        for (key, state) in self.not_at_rest() {
            let is_urgent = state.is_due(now) || state.watch.as_ref().is_some_and(|one| one.was_awaited.is_none());
            let may_begin = state.phase == Phase::Waiting && state.form(now).is_some();
            let may_change = state.watch.is_some() || state.phase.is_open() || may_begin;
            let is_lively = wants_all && (may_change || state.stirred_ms.is_some());
            let is_demanded = state.demanded_ms.is_some() && (state.is_demand_due(now) || state.asked_ms != now.ms);
            if is_urgent || is_lively || (has_asked && is_demanded) {
                keys.push((!is_urgent, state.is_open(), state.demanded_ms, key));
            }
        }
        keys.sort_unstable();
        keys.into_iter().take(MAX_COMPARED).map(|(.., key)| key.clone()).collect()
    }

    /// Says what this member sees of the `asked` services, and of those that have an incident here. The caller adds
    /// subscribers and listeners.
    pub(super) fn sights(&self, registry: &Registry, asked: &[ServiceKey], now: Now) -> Vec<Sight> {
        let open = self.not_at_rest().filter(|(_, state)| state.is_open()).map(|(key, _)| key).take(MAX_COMPARED);
        let keys: BTreeSet<&ServiceKey> = asked.iter().take(MAX_COMPARED).chain(open).collect();
        let sight = |key: &ServiceKey| {
            let state = self.states.get(key).map(|state| State::clone(state)).unwrap_or_default();
            Sight {
                service: key.clone(),
                is_settled: now.is_settled,
                has_usable: usable(registry, key) > 0,
                subscribers: 0,
                waiting: Vec::new(),
                listened: BTreeSet::new(),
                week: Week::of(&state.count, now.ms),
                state,
            }
        };
        keys.into_iter().map(sight).collect()
    }

    /// Decides about the `asked` services with what all members see. Others wait for the next comparison, in which all
    /// members count their subscribers.
    pub(super) fn compare(
        &mut self,
        registry: &Registry,
        asked: &[ServiceKey],
        mut sights: Vec<Sight>,
        now: Now,
    ) -> Vec<Entry> {
        sights.retain(|sight| !self.is_muted(&sight.service));
        sights.sort_by_cached_key(|sight| sight.service.clone());
        let mut entries = Vec::new();
        let asked: HashSet<_> = asked.iter().collect();
        for sights in sights.chunk_by(|one, next| one.service == next.service) {
            let Some(key) = sights.first().map(|sight| sight.service.clone()) else { continue };
            let usable = if self.states.contains_key(&key) { 0 } else { usable(registry, &key) };
            let Some(state) = self.state(&key, usable, now) else { continue };
            let before = essence(state);
            if asked.contains(&key) {
                state.compare(&key, sights, now, &mut entries);
            } else {
                state.learn(sights, now);
            }
            if essence(state) != before {
                self.changed.insert(key);
            }
        }
        entries
    }

    pub(super) fn dismiss(&mut self, key: &ServiceKey, dismissal: Phase) -> Option<Vec<Entry>> {
        let entries = self.states.get_mut(key)?.dismiss(key, dismissal)?;
        self.changed.insert(key.clone());
        Some(entries)
    }

    pub(super) fn incidents(&self, now: Now) -> Vec<Incident> {
        self.not_at_rest().filter_map(|(key, state)| state.incident(key, now)).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn many_new_services_get_their_memos_in_turn_and_a_loss_gets_its_own_at_once() {
        let (mut board, registry, mut stored) = (Board::default(), Registry::default(), Vec::new());
        let step = |number: usize, before: usize, ms: u64| {
            let mut swing = Swing { at_ms: ms, ..Swing::new(before) };
            swing.step(before == 0, true, ms);
            (ServiceKey::new("public", &format!("G@@{number:03}")), Report::Swing(swing))
        };
        let mut look = |board: &mut Board, ms: u64, reports| {
            let (outage_ms, unstable_ms, reduced_ms) = (30_000, 300_000, 120_000);
            let now = Now { ms, is_settled: true, is_apart: false, patience_ms: 0, outage_ms, unstable_ms, reduced_ms };
            let entries = board.look(&registry, reports, now);
            let keys: Vec<_> = board.take_memos(&entries, MAX_STATES, ms).into_iter().map(|memo| memo.key).collect();
            stored.extend(keys.clone());
            keys
        };
        assert_eq!(look(&mut board, WEEK_MS, (0..450).map(|number| step(number, 0, WEEK_MS)).collect()).len(), 100);
        let last = (0..450).rfind(|number| board.deferred.contains(&step(*number, 0, 0).0)).unwrap();
        let keys = look(&mut board, WEEK_MS + 5_000, vec![step(last, 1, WEEK_MS + 5_000)]);
        assert!(keys.iter().any(|key| key.contains(&format!("G@@{last:03}"))), "{keys:?}");
        assert!(keys.len() <= MAX_STORED + 1);
        look(&mut board, WEEK_MS + 5_500, Vec::new());
        assert!(board.deferred.is_empty() && board.changed.is_empty());
        assert_eq!(HashSet::from_iter(stored).len(), 450);
    }
}
