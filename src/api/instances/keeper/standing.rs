//! Keeps the registry equal to what the open connections have registered.
//!
//! A connection may look open although its client has moved on and has changed or deregistered its instance elsewhere.
//! So a difference only begins a *recheck*. The client is asked for a sign of life, and its registration is put back
//! when it has given one. A client with a [slow rhythm](Rhythm::Slow) is not asked, so the recheck lasts until its next
//! message or the end of its connection.
//!
//! A peer that couldn't ask this node may have ended a held instance. The merge refuses that end, so the instance stays
//! listed. After a sign of life, the registration is put back with a later stamp, which undoes the end on all members.

use std::sync::Arc;

use foldhash::HashMap;

use super::{Connection, Hold, Intent, Keeper, Port, Probe, Retry, Task, address};
use crate::model::command::Command;
use crate::model::fact::Stamp;
use crate::model::parts::{Parts, State};
use crate::model::return_time::Rhythm;
use crate::model::{Instance, InstanceKey};
use crate::registry::life::{Case, Life, life};
use crate::registry::{Arrival, Lookup};

/// A deregistration takes effect if the other connections that hold the instance were asked, and stay silent for this
/// many ms.
const RECHECK_MS: u64 = 6_000;
/// The longest pause between two attempts to connect to a port that has never been open, in ms.
const LONGEST_PAUSE_MS: u64 = 30_000;
/// A tick begins at most this many of those attempts. Thousands of closed ports would otherwise take a whole core.
const MAX_PROBES: usize = 64;

/// The wait for a sign of life from the clients that hold an instance.
#[derive(Clone, Copy)]
pub(super) struct Recheck {
    since_ms: u64,
    /// If another connection has deregistered the instance, this is a stamp that no registration before that exceeds.
    left: Option<Stamp>,
}

/// How the registry compares with the latest registration of a held instance.
enum Finding {
    /// Nothing has to be done.
    Right,
    /// The instance, which has this stamp if it is known, is missing or differs.
    Wrong(Option<Stamp>),
    /// The instance has this stamp and was registered through another member.
    Foreign(Stamp),
    /// A client that sends heartbeats has registered the address later, and is alive.
    Beating,
}

impl Keeper {
    /// Records the rhythm of a client that has introduced itself.
    pub(crate) fn set_rhythm(&mut self, connection: u64, rhythm: Rhythm) {
        if let Some(open) = self.connections.get_mut(&connection) {
            open.rhythm = rhythm;
        }
    }

    /// Notes that instances which this node holds were deregistered over another connection.
    /// That includes the registrations up to `stamp` that have not arrived yet, because the question of a peer can
    /// overtake the registration that it is about.
    pub fn note_leave(&mut self, keys: &[InstanceKey], stamp: Option<Stamp>, now_ms: u64) {
        for key in keys {
            let left = self.registry.fact(key).map(|known| known.version.stamp).max(stamp);
            self.registry.held().set_left(key, true);
            self.recheck(key, Recheck { since_ms: now_ms, left });
        }
    }

    /// Notes that the registration `number` of an instance has taken effect.
    pub(super) fn confirm(&mut self, key: InstanceKey, number: u64, now_ms: u64) {
        let Some(hold) = self.holds.get_mut(&key).into_iter().flatten().find(|hold| hold.number == number) else {
            return;
        };
        let known = self.registry.fact(&key);
        self.registry.held().confirm(&key, known.as_ref().map(|known| known.version.stamp).unwrap_or_default());
        if let Some(known) = known.filter(|known| known.is_listed()) {
            // Usually the registry has the same, and one copy serves both.
            if known == hold.sent && node_of(&known) == node_of(&hold.sent) {
                hold.sent = known;
            }
        }
        let open = self.connections.get(&hold.connection);
        let is_remote = open.is_some_and(|open| open.origin.is_remote());
        self.registry.find(&key).inspect(|slot| self.registry.note_origin(slot, is_remote));
        let may_probe = open.zip(address(&key)).is_some_and(|(open, address)| open.origin.may_probe(address.ip()));
        if !is_reachable(&hold.sent) && may_probe {
            self.unopened.entry(key).or_insert(Retry::begin(now_ms));
        }
    }

    /// Records a heartbeat for the instances of all clients that have sent something lately, and reviews them.
    pub(super) fn beat(&mut self, now_ms: u64, heard_ms: &dyn Fn(u64) -> u64) {
        for hold in self.holds.values_mut().flatten() {
            hold.unanswered_ms.take_if(|since_ms| heard_ms(hold.connection) >= *since_ms);
        }
        let is_alive = |hold: &Hold| {
            let heard_ms = heard_ms(hold.connection);
            now_ms < heard_ms + hold.rhythm(&self.connections).silent_ms()
                && !self.registry.hearing().is_stale(heard_ms)
        };
        let is_remote =
            |hold: &Hold| self.connections.get(&hold.connection).is_some_and(|open| open.origin.is_remote());
        let alive = self.holds.iter().filter_map(|(key, holds)| Some((key, holds.iter().find(|hold| is_alive(hold))?)));
        let mut alive: Vec<_> = alive.map(|(key, hold)| (key.clone(), is_remote(hold))).collect();
        // A seed of the simulation has to give the same tasks in each run.
        alive.sort_unstable();
        let must_report = self.registry.must_report();
        for (key, is_remote) in alive {
            self.review(&key, now_ms);
            let slot = self.registry.find(&key).filter(|slot| slot.with(|known| node_of(known).is_some()));
            let Some(slot) = slot else { continue };
            self.registry.note_origin(&slot, is_remote);
            if slot.beat(now_ms) == Arrival::Late {
                self.tasks.push(Task::Run(Command::TurnHealthy(key.clone()).into()));
            }
            if must_report {
                self.tasks.push(Task::Report(key));
            }
        }
    }

    /// Compares a held instance with its registration.
    pub(super) fn review(&mut self, key: &InstanceKey, now_ms: u64) {
        if !self.rechecks.contains_key(key) && !matches!(self.finding(key, now_ms), Finding::Right) {
            self.recheck(key, Recheck { since_ms: now_ms, left: None });
        }
    }

    fn recheck(&mut self, key: &InstanceKey, recheck: Recheck) {
        let asked = self.holds.get(key).into_iter().flatten().filter(|hold| hold.is_asked(&self.connections));
        self.tasks.extend(asked.map(|hold| Task::Question(hold.connection)));
        self.rechecks.insert(key.clone(), recheck);
    }

    /// Returns the latest registration of an instance, unless one of its holders has an unsettled registration for the
    /// service. That may have replaced or removed the instance in the registry already.
    fn standing(&self, key: &InstanceKey) -> Option<&Arc<Instance>> {
        let is_changing = |hold: &Hold| {
            let numbered = |number| (hold.connection, key.service.clone(), number);
            self.unsettled.range(numbered(hold.number)..=numbered(u64::MAX)).next().is_some()
        };
        let holds = self.holds.get(key).filter(|holds| !holds.iter().any(is_changing))?;
        holds.iter().rfind(|hold| hold.unanswered_ms.is_none()).or(holds.last()).map(|hold| &hold.sent)
    }

    fn finding(&self, key: &InstanceKey, now_ms: u64) -> Finding {
        let Some(sent) = self.standing(key) else { return Finding::Right };
        let Some(known) = self.registry.fact(key) else { return Finding::Wrong(None) };
        let stamp = known.version.stamp;
        let is_ended_elsewhere = self.registry.held().refused_end(key, stamp).is_some();
        match known.state() {
            _ if Arc::ptr_eq(sent, &known) && !is_ended_elsewhere => Finding::Right,
            Some(State::Hidden) => Finding::Right,
            None if self.is_beating(key, now_ms) => Finding::Beating,
            None | Some(State::Ended) => Finding::Wrong(Some(stamp)),
            Some(State::Registered) if !known.is_listed() || is_ended_elsewhere => Finding::Wrong(Some(stamp)),
            Some(State::Registered) if node_of(&known) != node_of(sent) => Finding::Foreign(stamp),
            Some(State::Registered) => {
                let entries = |one: &Instance| {
                    Parts::of(one).map(|Parts { mut first, further, .. }| {
                        // A generated number is no part of the registration.
                        first.id.take_if(|_| sent.id.is_none() && sent.wants_number_id());
                        (first, further)
                    })
                };
                let differs = known != *sent && entries(&known) != entries(sent);
                let has_opened = is_reachable(sent) && !is_reachable(&known);
                if differs || has_opened { Finding::Wrong(Some(stamp)) } else { Finding::Right }
            }
        }
    }

    fn is_beating(&self, key: &InstanceKey, now_ms: u64) -> bool {
        let Lookup { service: Some(service), slot: Some(slot) } = self.registry.look_up(key) else { return false };
        life(&self.registry.signs(&service, &slot, now_ms), Case::Rival, now_ms) == Life::Heard
    }

    pub(super) fn put_back(&self, key: &InstanceKey, seen: Option<Stamp>) -> Option<Command> {
        Some(Command::PutBack(key.clone(), (**self.standing(key)?).clone(), seen))
    }

    /// Begins the rechecks of instances that were removed here, or that a peer has ended.
    fn begin_rechecks(&mut self, now_ms: u64) {
        for key in self.registry.held().take_refused() {
            let left = self.rechecks.get(&key).and_then(|recheck| recheck.left);
            self.recheck(&key, Recheck { since_ms: now_ms, left });
        }
        let mut lost = Vec::from_iter(self.registry.held().take_lost());
        // An operator's removal is not put back, and must not cancel a deregistration that waits.
        lost.retain(|key| self.registry.fact(key).is_none_or(|known| known.state() != Some(State::Hidden)));
        lost.sort();
        for key in lost {
            // Only a sign of life after the removal counts.
            if self.registry.find(&key).is_none() {
                self.rechecks.remove(&key);
            }
            self.review(&key, now_ms);
        }
    }

    pub(super) fn resolve_rechecks(&mut self, now_ms: u64, heard_ms: &dyn Fn(u64) -> u64) {
        self.begin_rechecks(now_ms);
        for (key, mut recheck) in std::mem::take(&mut self.rechecks) {
            let mut holds = self.holds.get(&key).into_iter().flatten();
            let (is_held, is_heard) =
                (self.holds(&key), holds.any(|hold| heard_ms(hold.connection) >= recheck.since_ms));
            let mut command = None;
            if is_heard {
                self.registry.held().set_left(&key, false);
                if !matches!(self.finding(&key, now_ms), Finding::Right) {
                    for hold in self.holds.get_mut(&key).into_iter().flatten() {
                        let owes = hold.is_asked(&self.connections) && heard_ms(hold.connection) < recheck.since_ms;
                        hold.unanswered_ms = owes.then_some(recheck.since_ms);
                    }
                }
                match self.finding(&key, now_ms) {
                    Finding::Right => {}
                    Finding::Wrong(seen) => command = self.put_back(&key, seen),
                    Finding::Foreign(seen) => self.tasks.push(Task::Ask(key, Intent::TakeOver(seen))),
                    Finding::Beating => drop(self.rechecks.insert(key, Recheck { left: None, ..recheck })),
                }
            } else {
                let are_asked = self.holds.get(&key).into_iter().flatten().all(|hold| hold.is_asked(&self.connections));
                let is_over = !is_held || (are_asked && now_ms >= recheck.since_ms + RECHECK_MS);
                // A registration after the deregistration is that of a new process, and stays.
                let current = |left: Stamp| {
                    let known =
                        self.registry.fact(&key).filter(|known| known.version.stamp <= left || known.removed)?;
                    Some(known.version.stamp.min(left))
                };
                if let Some(seen) = recheck.left.take_if(|_| is_over).and_then(current) {
                    self.tasks.push(Task::Ask(key.clone(), Intent::Leave(seen)));
                }
                self.rechecks.extend(is_held.then_some((key, recheck)));
            }
            self.tasks.extend(command.map(|command| Task::Run(command.into())));
        }
    }

    pub(super) fn probe_unopened(&mut self, now_ms: u64) {
        let mut due: Vec<_> = self.unopened.iter_mut().filter(|(_, retry)| retry.due_ms <= now_ms).collect();
        due.sort_by_key(|(_, retry)| retry.due_ms);
        for (key, retry) in due.into_iter().take(MAX_PROBES) {
            retry.due_ms = u64::MAX;
            let probe = address(key).map(|address| Probe { key: key.clone(), address, orphan: None });
            self.tasks.extend(probe.map(Task::Probe));
        }
    }

    pub(super) fn unopened_probed(&mut self, key: InstanceKey, port: Port, now_ms: u64) {
        let Some(retry) = self.unopened.get_mut(&key) else { return };
        if port != Port::Open {
            return retry.pause(now_ms, LONGEST_PAUSE_MS);
        }
        self.unopened.remove(&key);
        let was_right = !self.rechecks.contains_key(&key) && matches!(self.finding(&key, now_ms), Finding::Right);
        for hold in self.holds.get_mut(&key).into_iter().flatten() {
            hold.amend(|parts| parts.client.is_reachable = true);
        }
        // If nothing else differs or is being rechecked, the open port is sign of life enough.
        if was_right && let Finding::Wrong(seen) = self.finding(&key, now_ms) {
            self.tasks.extend(self.put_back(&key, seen).map(|command| Task::Run(command.into())));
        } else {
            self.review(&key, now_ms);
        }
    }
}

impl Hold {
    pub(super) fn rhythm(&self, connections: &HashMap<u64, Connection>) -> Rhythm {
        connections.get(&self.connection).map(|open| open.rhythm).unwrap_or_default()
    }

    /// Whether a recheck makes the node ask this client for a sign of life. Only then does its silence count against it.
    fn is_asked(&self, connections: &HashMap<u64, Connection>) -> bool {
        self.rhythm(connections) == Rhythm::Quick
    }

    /// Adds to a registration what the node has found out since.
    fn amend(&mut self, change: impl FnOnce(&mut Parts)) {
        if let Some(mut parts) = Parts::of(&self.sent) {
            change(&mut parts);
            self.sent = Arc::new(parts.into_instance());
        }
    }
}

pub(super) fn node_of(instance: &Instance) -> Option<u32> {
    instance.connected_client().map(|client| client.node)
}

pub(super) fn is_reachable(instance: &Instance) -> bool {
    instance.connected_client().is_some_and(|client| client.is_reachable)
}

#[cfg(test)]
mod tests {
    use super::super::{Contacts, Origin, Pending, by_address};
    use super::*;
    use crate::commit::direct;
    use crate::model::ServiceKey;
    use crate::model::lifetime::{ConnectedClient, Lifetime};
    use crate::registry::Registry;

    /// Connections that hold one instance. Each has registered its own number as the weight.
    struct Holders {
        keeper: Keeper,
        key: InstanceKey,
        stamp: Stamp,
        now_ms: u64,
        heard_ms: [u64; 4],
        asked: Vec<u64>,
        reports: usize,
    }

    impl Holders {
        /// Lets the connections register in the order of their numbers, which begin at 1.
        fn new(rhythms: &[Rhythm]) -> Self {
            let service = ServiceKey::new("public", "G@@s");
            let key = InstanceKey { service, cluster: "c".into(), ip: "10.0.0.1".into(), port: 80, ephemeral: true };
            let (keeper, stamp) = (Keeper::new(Arc::new(Registry::default()), 60_000, 0), Stamp::default());
            let mut all = Self { keeper, key, stamp, now_ms: 0, heard_ms: [0; 4], asked: Vec::new(), reports: 0 };
            for (number, rhythm) in (1..).zip(rhythms) {
                all.keeper.open(number, [10, 0, 0, 2].into());
                all.keeper.set_rhythm(number, *rhythm);
                let (pending, command) = all.begin_batch(number, &[80]);
                all.run(command);
                all.keeper.settle(&pending, true, 0);
            }
            all.pass(1);
            all
        }

        /// Begins to register an instance for each of `ports` over the connection `number`.
        fn begin_batch(&mut self, number: u64, ports: &[u16]) -> (Pending, Command) {
            let client = ConnectedClient { node: 0, return_ms: 75_000, is_reachable: false, registered: None };
            let lifetime = Lifetime::Connection(Box::new(client));
            let sent = Instance { weight: number as f64, lifetime, ..Instance::default() };
            let entry = |port: &u16| (InstanceKey { port: (*port).into(), ..self.key.clone() }, sent.clone());
            let batch = by_address(ports.iter().map(entry).collect()).unwrap();
            self.keeper.register(number, self.key.service.clone(), batch, Ok).unwrap().unwrap()
        }

        fn run(&mut self, command: Command) {
            self.stamp = self.stamp.successor().successor();
            direct::carry_out(&self.keeper.registry, command, self.stamp, self.now_ms).outcome.unwrap();
        }

        /// Lets time pass, and returns the listed weight. Every client that is asked answers.
        fn pass(&mut self, seconds: u64) -> Option<f64> {
            for _ in 0..seconds * 10 {
                self.now_ms += 100;
                let heard_ms = self.heard_ms;
                for task in self.keeper.tick(self.now_ms, &Contacts::default(), &|number| heard_ms[number as usize]) {
                    match task {
                        Task::Run(command) => self.run(*command),
                        Task::Ask(key, intent) => {
                            self.keeper.answered(key, intent, false).into_iter().for_each(|command| self.run(command));
                        }
                        Task::Question(number) => {
                            self.asked.push(number);
                            self.heard_ms[number as usize] = self.now_ms;
                        }
                        Task::Report(_) => self.reports += 1,
                        Task::Probe(_) | Task::Search => {}
                    }
                }
            }
            self.keeper.registry.find(&self.key).map(|slot| slot.instance().weight)
        }

        fn deregister(&mut self, number: u64) {
            assert_eq!(self.keeper.deregister(number, self.key.clone(), self.now_ms), Some(Vec::new()));
        }
    }

    #[test]
    fn a_replaced_instance_is_not_put_back_before_its_batch_is_settled() {
        for ports in [&[81][..], &[]] {
            let mut holders = Holders::new(&[Rhythm::Quick]);
            let (pending, command) = holders.begin_batch(1, ports);
            holders.run(command);
            assert_eq!(holders.pass(6), None, "{ports:?}");
            assert!(holders.keeper.settle(&pending, true, holders.now_ms).is_empty());
            assert_eq!(holders.pass(6), None, "{ports:?}");
        }
    }

    #[test]
    fn many_closed_ports_take_turns() {
        let mut holders = Holders::new(&[Rhythm::Quick]);
        holders.keeper.locate(1, Origin::new([10, 0, 0, 1].into(), false));
        let ports: Vec<u16> = (1..).take(5 * MAX_PROBES).collect();
        let (pending, command) = holders.begin_batch(1, &ports);
        holders.run(command);
        holders.keeper.settle(&pending, true, holders.now_ms);
        let mut tried = Vec::new();
        for now_ms in (1..=10).map(|tick| holders.now_ms + 100 * tick) {
            for task in holders.keeper.tick(now_ms, &Contacts::default(), &|_| now_ms) {
                if let Task::Probe(probe) = task {
                    tried.push(probe.address.port());
                    holders.keeper.probed(probe, Port::Refused, now_ms);
                }
            }
        }
        assert_eq!(tried, ports.repeat(2));
    }

    #[test]
    fn a_registration_stands_again_when_all_later_batches_have_failed() {
        for ports in [&[81][..], &[]] {
            let mut holders = Holders::new(&[Rhythm::Quick]);
            let batches = [holders.begin_batch(1, ports), holders.begin_batch(1, ports)];
            holders.run(Command::Exchange { register: Vec::new(), remove: vec![holders.key.clone()] });
            for ((pending, _), expected) in batches.iter().zip([None, Some(1.0)]) {
                holders.keeper.settle(pending, false, holders.now_ms);
                holders.heard_ms[1] = holders.now_ms;
                assert_eq!(holders.pass(6), expected, "{ports:?}");
            }
        }
    }

    #[test]
    fn a_silent_client_counts_as_alive_for_as_long_as_its_rhythm_allows() {
        for (rhythm, reports) in [(Rhythm::Quick, 1), (Rhythm::Slow, 3)] {
            let mut holders = Holders::new(&[rhythm]);
            holders.pass(30);
            assert_eq!(holders.reports, reports, "{rhythm:?}");
        }
    }

    #[test]
    fn the_deregistration_of_another_client_waits_for_a_slow_one() {
        for (is_alive, expected) in [(true, Some(1.0)), (false, None)] {
            let mut holders = Holders::new(&[Rhythm::Slow, Rhythm::Quick]);
            holders.deregister(2);
            assert_eq!(holders.pass(23), Some(2.0));
            if is_alive {
                holders.heard_ms[1] = holders.now_ms;
            } else {
                holders.keeper.close(1, holders.now_ms);
            }
            assert_eq!(holders.pass(1), expected);
            assert!(holders.asked.is_empty(), "{:?}", holders.asked);
        }
    }

    #[test]
    fn a_deregistration_may_overtake_its_registration() {
        for (is_earlier, expected) in [(true, None), (false, Some(1.0))] {
            let mut holders = Holders::new(&[Rhythm::Quick]);
            holders.keeper.registry.unlisted().keep();
            let asked = if is_earlier { Stamp { time_us: 1_000, node: 0 } } else { holders.stamp };
            holders.keeper.note_leave(&[holders.key.clone()], Some(asked), holders.now_ms);
            let mut parts = Parts::of(&holders.keeper.registry.fact(&holders.key).unwrap()).unwrap();
            parts.client.node = 2;
            let register = vec![(holders.key.clone(), parts.into_instance())];
            holders.run(Command::Exchange { register, remove: Vec::new() });
            // The connection is half-open, so it doesn't get the question.
            holders.keeper.tasks.clear();
            assert_eq!(holders.pass(6), expected);
        }
    }

    #[test]
    fn a_slow_client_is_not_passed_over_for_one_that_answers_sooner() {
        let mut holders = Holders::new(&[Rhythm::Quick, Rhythm::Slow, Rhythm::Quick]);
        holders.deregister(3);
        assert_eq!(holders.pass(1), Some(2.0));
        assert!(holders.asked.iter().all(|number| *number == 1), "{:?}", holders.asked);
    }
}
