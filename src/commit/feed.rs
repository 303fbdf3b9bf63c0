//! Queues each change that the committer applies for the journal, so that the committer never waits for the journal.
//!
//! The committer adds a [`Note`] for each change, which only copies pointers. The journal's thread takes them a few
//! times a second.
//!
//! Changes that clients and health checks cause by themselves are *routine*. They can come faster than the journal could
//! be written, so they have a budget. When it is used up, the routine changes of a service are left out until that
//! service has calmed down. The journal notes a gap, and later *mends* it with the present list. If too many services
//! are left out, or too many notes wait, the gap covers everything. Mending uses the budget too, but may borrow enough to
//! read all lists once. So the gaps of a single flood end within seconds, and the work of many floods stays bounded.
//!
//! The committer holds the lock from reading the clock until its notes are in the queue. So whoever takes the notes has
//! all changes up to that moment.

use std::collections::HashMap;
use std::sync::Arc;

use parking_lot::{Mutex, MutexGuard};

use super::resolve::{Source, Step};
use super::swings::{Swings, rejection_behind};
use super::{Author, date_ms};
use crate::model::command::{Cause, Command};
use crate::model::configuration::RecordKey;
use crate::model::configuration::variant::BETA;
use crate::model::journal::Why;
use crate::model::maintenance::Maintenance;
use crate::model::rejection::Rejection;
use crate::model::settings::{Setting, SettingKey};
use crate::model::swing::Report;
use crate::model::transition::{Effect, Transition};
use crate::model::{Row, ServiceKey};
use crate::registry::{Change, Registry, Service, Slot};

/// This many routine changes may come at once.
const BURST: i64 = 10_000;
/// The budget for routine changes grows by this much in each ms.
const PER_MS: i64 = 1;
/// The queue holds at most this many notes. Further changes are left out, and all lists get a gap.
const MAX_NOTES: usize = 100_000;
/// No more services than this have a gap of their own.
const MAX_LEFT_OUT: usize = 10_000;
/// At this interval in ms, the journal checks which services have calmed down.
const CALM_MS: u64 = 2_000;
/// A service has calmed down if it had at most this many changes since the last look.
const CALM_CHANGES: i64 = 100;
/// The journal mends about this many rows at a time, so that its readers get their turn in between.
const MEND_ROWS: i64 = 20_000;
/// Mending a list costs this many rows besides its instances.
const LIST_ROWS: i64 = 2;

/// One change that has taken effect.
pub(crate) struct Note {
    /// The system time just before the change became visible, in Unix ms.
    pub(crate) at_ms: u64,
    pub(crate) deed: Deed,
    pub(crate) what: Noted,
}

/// What the journal needs to know of the command behind a change.
#[derive(Clone)]
pub(crate) struct Deed {
    pub(crate) cause: Why,
    /// Why the client of an instance that has fallen silent was rejected, if it was.
    pub(crate) rejection: Option<Rejection>,
    /// The maintenance that has taken the instance offline or put it online, or under which it was registered.
    pub(crate) maintenance: Option<Arc<Maintenance>>,
    pub(crate) author: Author,
    pub(crate) is_agreed: bool,
    pub(crate) is_routine: bool,
}

pub(crate) enum Noted {
    /// An instance with its content before and after the change.
    Instance(Arc<Service>, Arc<Slot>, Transition),
    /// A row that is not an instance. The flag is true for the row of a service that existed before the change.
    Row(Box<Row>, bool),
    /// The row of a maintenance. The flag is true if notes about instances have told of it already.
    Maintenance(Box<Row>, bool),
    /// The routine changes of this service are left out from now on.
    Gap(ServiceKey),
}

/// What the journal takes from the feed.
pub(crate) struct Taken {
    pub(crate) notes: Vec<Note>,
    /// All changes before this Unix time in ms are among the notes, or in a gap.
    pub(crate) until_ms: u64,
    /// The time from which the changes of all services are left out.
    pub(crate) gap: Option<(u64, Why)>,
    /// The services whose changes are noted again. The journal has to read their lists now.
    pub(crate) mend: Vec<ServiceKey>,
    /// Whether the gap of all services has ended. The journal then has to read all lists and agreed rows.
    pub(crate) mend_all: bool,
    pub(crate) erased: Erased,
}

/// The numbers of erased entries of the history, by the setting that was the author of their command.
pub(crate) type Erased = HashMap<Option<Arc<str>>, u64>;

/// The queue between the committer and the journal.
#[derive(Default)]
pub(crate) struct Feed(Mutex<State>);

#[derive(Default)]
struct State {
    notes: Vec<Note>,
    erased: Erased,
    /// How much of the [`BURST`] was used at `budget_ms`.
    used: i64,
    budget_ms: u64,
    /// The rows that were mended beyond the budget. They are paid back while none of the [`BURST`] is used.
    borrowed: i64,
    /// The services that have a gap, by their numbers, with the count of their changes since `looked_ms`.
    left_out: HashMap<u64, (ServiceKey, i64), foldhash::fast::RandomState>,
    /// The gap of all services: its beginning in Unix ms, its cause, and the count of changes since `looked_ms`.
    gap: Option<(u64, Why, i64)>,
    looked_ms: u64,
    swings: Swings,
    alive_ms: u64,
}

impl Deed {
    /// Stands for the unknown command behind a change that the journal has missed and then found in the store.
    pub(crate) const FOUND: Self = Self {
        cause: Why::Store,
        rejection: None,
        maintenance: None,
        author: None,
        is_agreed: false,
        is_routine: false,
    };

    pub(super) fn of(command: &Command, author: Author, is_agreed: bool) -> Self {
        let cause = match Cause::from(command) {
            Cause::Death => Why::Death,
            Cause::Beat => Why::Beat,
            Cause::Silence => Why::Silence,
            Cause::Check => Why::Check,
            Cause::Empty => Why::Empty,
            Cause::Peer => Why::Peer,
            Cause::HealthRequest | Cause::Request => Why::Request,
        };
        let is_routine = match command {
            Command::Register(key, _) | Command::Deregister(key) => key.ephemeral,
            Command::Exchange { .. } | Command::Withdraw(_) | Command::CleanService(_) => !is_agreed,
            _ => command.is_observed(),
        };
        Self { cause, rejection: None, maintenance: None, author, is_agreed, is_routine }
    }
}

impl Feed {
    pub(super) fn recorder(&self) -> Recorder<'_> {
        let mut state = self.0.lock();
        let at_ms = date_ms();
        state.refill(at_ms);
        Recorder { state, at_ms }
    }

    /// Takes the notes. Gaps only end if the journal `has_room` for the lists.
    pub(crate) fn take(&self, registry: &Registry, has_room: bool) -> Taken {
        let mut state = self.0.lock();
        let until_ms = date_ms();
        state.refill(until_ms);
        let gap = state.gap.map(|(from_ms, cause, _)| (from_ms, cause));
        let erased = std::mem::take(&mut state.erased);
        let mut taken =
            Taken { notes: std::mem::take(&mut state.notes), until_ms, gap, mend: Vec::new(), mend_all: false, erased };
        if has_room {
            state.end_gaps(registry, &mut taken);
        }
        taken
    }

    /// Whether the notes of the last `waited_ms` are all routine, and have come faster than their budget grows.
    pub(crate) fn has_rush(&self, waited_ms: i64) -> bool {
        let notes = &self.0.lock().notes;
        notes.len() as i64 > waited_ms * PER_MS && notes.iter().all(|note| note.deed.is_routine)
    }

    /// Begins a gap of all services at `from_ms`. No routine change is noted until [`take`](Self::take) ends the gap.
    pub(crate) fn interrupt(&self, from_ms: u64, cause: Why) {
        self.0.lock().interrupt(from_ms, cause);
    }

    pub(super) fn note_alive(&self, alive_ms: u64) {
        self.0.lock().alive_ms = alive_ms;
    }

    /// Returns when the store has last noted on its disk that the node is alive, in Unix ms.
    pub(crate) fn alive_ms(&self) -> u64 {
        self.0.lock().alive_ms
    }

    pub(crate) fn has_reports(&self) -> bool {
        let swings = &self.0.lock().swings;
        !swings.all.is_empty() || !swings.edits.is_empty()
    }

    /// Returns what has happened to the usable instances of services since the previous call.
    pub(crate) fn take_reports(&self) -> Vec<(ServiceKey, Report)> {
        let taken = std::mem::take(&mut self.0.lock().swings);
        taken.into_reports()
    }

    #[cfg(test)]
    pub(super) fn recorder_at(&self, at_ms: u64) -> Recorder<'_> {
        Recorder { at_ms, ..self.recorder() }
    }
}

impl State {
    fn refill(&mut self, now_ms: u64) {
        let passed_ms = now_ms.saturating_sub(self.budget_ms).min(u32::MAX.into()) as i64;
        let surplus = passed_ms * PER_MS - self.used;
        self.used = (-surplus).max(0);
        self.borrowed = (self.borrowed - surplus.max(0)).max(0);
        self.budget_ms = now_ms;
    }

    fn interrupt(&mut self, from_ms: u64, cause: Why) {
        self.gap.get_or_insert((from_ms, cause, 0));
        self.left_out.clear();
    }

    /// Ends the gaps of what has calmed down, if it is time for a look.
    fn end_gaps(&mut self, registry: &Registry, taken: &mut Taken) {
        let passed_ms = self.looked_ms.abs_diff(taken.until_ms);
        if passed_ms < CALM_MS {
            return;
        }
        if let Some((_, _, changes)) = &mut self.gap {
            taken.mend_all = std::mem::take(changes) <= passed_ms as i64 * PER_MS && self.used <= BURST / 2;
            self.gap.take_if(|_| taken.mend_all);
        }
        let all_rows = registry.instance_count() as i64 + LIST_ROWS * MAX_LEFT_OUT as i64;
        let mut mended = 0;
        self.left_out.retain(|_, (key, changes)| {
            let is_mended = mended < MEND_ROWS && *changes <= CALM_CHANGES && self.used <= BURST / 2;
            if is_mended {
                let rows = LIST_ROWS + registry.find_service(key).map_or(0, |service| service.len() as i64);
                if self.borrowed + rows <= all_rows {
                    self.borrowed += rows;
                } else {
                    self.used += rows.min(BURST / 4);
                }
                mended += rows;
                taken.mend.push(key.clone());
            }
            !is_mended
        });
        // After a full portion, the next call goes on with the same look.
        if mended < MEND_ROWS {
            self.left_out.values_mut().for_each(|(_, changes)| *changes = 0);
            self.looked_ms = taken.until_ms;
        }
    }
}

/// Notes the changes of one batch.
pub(super) struct Recorder<'f> {
    state: MutexGuard<'f, State>,
    at_ms: u64,
}

impl Recorder<'_> {
    /// Lets `apply` carry out a step, and notes what it has changed.
    pub(super) fn watch(
        &mut self,
        step: Step,
        deed: &Deed,
        registry: &Registry,
        apply: impl FnOnce(Step) -> Option<Change>,
    ) -> Option<Change> {
        let mut cause = deed.cause;
        match &step {
            Step::Row { row: Row::Instance(_, Some(new)), .. } if new.version.is_expired() => cause = Why::Silence,
            Step::Row { row: row @ Row::Maintenance(key, new), .. } => {
                let deed =
                    Deed { maintenance: new.clone().or_else(|| registry.maintenances().get(key)), ..deed.clone() };
                let row = Box::new(row.clone());
                let change = apply(step);
                self.note_maintenance(row, change.as_ref(), deed, registry);
                return change;
            }
            Step::Row { row, .. } => self.note_row(row, deed, registry),
            Step::OverrideSwitches(switches) => {
                let setting = Arc::new(Setting::Switches(switches.clone()));
                self.note_row(&Row::Setting(SettingKey::Switches, Some(setting)), deed, registry);
            }
            _ => {}
        }
        let is_registration = matches!(
            step,
            Step::Row { source: Source::Request { renew: true }, .. } | Step::NotifyInstance { renew: true, .. }
        );
        apply(step).inspect(|change| match change {
            Change::Put { service, slot, .. } if is_registration && slot.is_under_maintenance() => {
                self.note_newcomer(change, service, slot, deed, registry);
            }
            _ => self.note_instance(change, deed, cause, registry),
        })
    }

    /// Notes a registration under a maintenance as that of a new process, also if the record of the old one is still there.
    fn note_newcomer(
        &mut self,
        change: &Change,
        service: &Arc<Service>,
        slot: &Arc<Slot>,
        deed: &Deed,
        registry: &Registry,
    ) {
        if let Some((.., transition)) = change.transition() {
            self.state.swings.note(registry, service, slot, &transition, deed.cause, self.at_ms);
        }
        if !deed.is_routine || self.admits(service) {
            let maintenance = registry.maintenances().covering(service.key(), slot.ip(), slot.port());
            let transition = Transition { before: None, after: Some(slot.shown()) };
            self.push(Deed { maintenance, ..deed.clone() }, Noted::Instance(service.clone(), slot.clone(), transition));
        }
    }

    fn note_row(&mut self, row: &Row, deed: &Deed, registry: &Registry) {
        let service = match row {
            Row::Instance(..) | Row::Subscription(..) | Row::Setting(SettingKey::RaftPosition, _) => return,
            Row::Configuration(RecordKey::Piece(..) | RecordKey::Current(_) | RecordKey::ChangeSet(_), _) => return,
            Row::Configuration(RecordKey::Variant(..), _) | Row::Maintenance(..) => return,
            // The entry in the history stands for this removal.
            Row::Configuration(RecordKey::Beta(key), None)
                if registry.configurations().text(key, Some(BETA)).is_some_and(|old| old.content.has_history()) =>
            {
                return;
            }
            Row::Configuration(key, record) if registry.configurations().get(key) == *record => return,
            Row::Configuration(RecordKey::History(..), None) => {
                *self.state.erased.entry(deed.author.as_ref().and_then(|by| by.user.clone())).or_default() += 1;
                return;
            }
            Row::Configuration(..) | Row::Setting(..) | Row::Cluster(..) => None,
            Row::Service(key, _) => registry.find_service(key),
        };
        if let Row::Service(key, Some(settings)) = row
            && settings.minimum() > 0
        {
            self.state.swings.edits.push((key.clone(), Report::Minimum));
        }
        // In the Raft log, only its author tells the deletion of an empty service from the automatic removal.
        if let Row::Service(_, None) = row
            && let Some(service) = &service
            && (deed.cause == Why::Request || deed.author.is_some())
        {
            self.state.swings.all.remove(&service.number());
            self.state.swings.edits.push((service.key().clone(), Report::Deleted));
        }
        let is_routine = deed.is_routine && service.as_ref().is_some_and(|service| !service.is_stored());
        if service.as_ref().is_none_or(|service| !is_routine || self.admits(service)) {
            self.push(Deed { is_routine, ..deed.clone() }, Noted::Row(Box::new(row.clone()), service.is_some()));
        }
    }

    /// Notes the `row` of a maintenance, and each instance that it has taken offline or put online.
    fn note_maintenance(&mut self, row: Box<Row>, change: Option<&Change>, deed: Deed, registry: &Registry) {
        let mut is_told = false;
        if let Some(Change::Maintenance { service, slots }) = change {
            let enabled: Vec<_> = slots.iter().filter(|slot| slot.with(|stored| stored.enabled)).collect();
            is_told = !enabled.is_empty();
            self.state.swings.begin_with(service, &enabled);
            for slot in enabled {
                let stored = slot.instance();
                let before = if slot.is_under_maintenance() { stored } else { Arc::new(stored.under_maintenance()) };
                let transition = Transition { before: Some(before), after: Some(slot.shown()) };
                self.state.swings.note(registry, service, slot, &transition, Why::Request, self.at_ms);
                self.push(deed.clone(), Noted::Instance(service.clone(), slot.clone(), transition));
            }
        }
        self.push(deed, Noted::Maintenance(row, is_told));
    }

    fn note_instance(&mut self, change: &Change, deed: &Deed, cause: Why, registry: &Registry) {
        let Some((service, slot, transition)) = change.transition() else { return };
        self.state.swings.note(registry, service, slot, &transition, cause, self.at_ms);
        // Operators also drain by a registration, and other members learn of every drain from a peer.
        let is_drain = matches!(transition.effect(), Effect::Changed(difference) if difference.enabled.is_some());
        let is_routine = deed.is_routine && !is_drain;
        if !is_routine || self.admits(service) {
            let rejection = rejection_behind(registry, service, slot, &transition, cause);
            let mut maintenance = None;
            if transition.before.is_none() && slot.is_under_maintenance() {
                maintenance = registry.maintenances().covering(service.key(), slot.ip(), slot.port());
            }
            let noted = Noted::Instance(service.clone(), slot.clone(), transition);
            self.push(Deed { cause, rejection, maintenance, is_routine, ..deed.clone() }, noted);
        }
    }

    /// Whether the journal takes one more routine change of `service`. If not, the service has a gap afterwards.
    fn admits(&mut self, service: &Service) -> bool {
        let state = &mut *self.state;
        if let Some((_, _, changes)) = &mut state.gap {
            *changes += 1;
        } else if let Some((_, changes)) = state.left_out.get_mut(&service.number()) {
            *changes += 1;
        } else if state.used < BURST {
            state.used += 1;
            return true;
        } else if state.left_out.len() < MAX_LEFT_OUT {
            state.left_out.insert(service.number(), (service.key().clone(), 0));
            let deed = Deed { cause: Why::Flood, is_routine: true, ..Deed::FOUND };
            self.push(deed, Noted::Gap(service.key().clone()));
        } else {
            state.interrupt(self.at_ms, Why::Flood);
        }
        false
    }

    fn push(&mut self, deed: Deed, what: Noted) {
        if self.state.notes.len() < MAX_NOTES {
            self.state.notes.push(Note { at_ms: self.at_ms, deed, what });
        } else {
            self.state.interrupt(self.at_ms, Why::Flood);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::Instance;
    use crate::model::fixtures::{instance_row, key, service};

    /// Returns the rows that the journal mends in each tick, after a flood in all services has ended at `from_ms`.
    fn mending(state: &mut State, registry: &Registry, from_ms: u64) -> Vec<i64> {
        let gaps = registry.services().into_iter().map(|service| (service.number(), (service.key().clone(), 0)));
        state.refill(from_ms);
        state.left_out = gaps.collect();
        state.used = BURST;
        let ticks = (from_ms..).step_by(200).map_while(|until_ms| {
            if state.left_out.is_empty() {
                return None;
            }
            let (notes, mend, erased) = Default::default();
            let mut taken = Taken { notes, until_ms, gap: None, mend, mend_all: false, erased };
            state.refill(until_ms);
            state.end_gaps(registry, &mut taken);
            Some(taken.mend.len() as i64 * (LIST_ROWS + 10))
        });
        ticks.collect()
    }

    #[test]
    fn the_gaps_of_one_flood_end_within_seconds_and_those_of_the_next_at_the_rate_of_the_budget() {
        let registry = Registry::default();
        let mut state = State::default();
        for number in 0..50_000 {
            let key = key(&format!("g@@{}", number / 10), &format!("10.0.0.{}", number % 10));
            registry.apply(instance_row(key, Instance::default()), 0, false);
        }
        let first = mending(&mut state, &registry, 0);
        assert!(first.len() * 200 < 8_000 && first.iter().all(|rows| *rows < MEND_ROWS + 12), "{first:?}");
        assert_eq!(first.iter().sum::<i64>(), 60_000);
        assert!(mending(&mut state, &registry, 10_000).len() * 200 > 45_000);
        assert!(mending(&mut state, &registry, 200_000).len() * 200 < 8_000, "the calm time has paid back");
    }

    #[test]
    fn only_routine_changes_beyond_their_rate_are_a_rush() {
        let feed = Feed::default();
        let push = |is_routine| feed.recorder().push(Deed { is_routine, ..Deed::FOUND }, Noted::Gap(service("g@@a")));
        assert!(!feed.has_rush(0));
        (0..300).for_each(|_| push(true));
        assert!(feed.has_rush(200) && !feed.has_rush(400));
        push(false);
        assert!(!feed.has_rush(200));
    }
}
