//! Watches the instances that no connection holds, which are called *orphans*.
//!
//! Most clients return within seconds, and then nothing changes. Otherwise the module `health` lets the instance
//! expire. This file ends an orphan for good, together with its override, in two cases:
//!
//! - Its port, which has accepted a connection before, refuses one. [`Refusal`] says when that proves the end of its
//!   process. The client of a restored instance may only be slow to return, so at first a refusal just hides that one.
//! - It has been expired for the configured time. Only time in touch with all members counts, because the client may be
//!   connected to a member that is out of reach.
//!
//! The member that had the connection does this. While it is out of reach, all others do. They also show the
//! instance as unhealthy if that port stays silent, because its machine has probably died with the member.

use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;

use foldhash::HashSet;

use super::vacancy::Vacancy;
use super::{Contacts, Intent, Keeper, Port, Probe, Retry, Task, address};
use crate::model::command::{Command, Presumption};
use crate::model::fact::Stamp;
use crate::model::parts::State;
use crate::model::{Instance, InstanceKey};
use crate::registry::life::{ADMISSION_MS, Case, Life, Proof, Refusal, life};
use crate::registry::{Lookup, Registry};

/// The longest pause between two looks at an orphan, in ms.
const LONGEST_PAUSE_MS: u64 = 800;
/// Members that are in touch again have compared their data after this many ms.
const REUNION_MS: u64 = 15_000;
/// A node that runs alone deletes up to this many old records at a time.
const MAX_FORGOTTEN: usize = 65_536;

/// The first seconds of a run, in which a refusal may come from a network that doesn't admit the node yet.
pub(super) struct Admission {
    began_ms: u64,
    /// The ports for which a refusal has a second signal.
    signalled: HashSet<SocketAddr>,
    /// The addresses of the node's network interfaces.
    interfaces: Arc<[IpAddr]>,
}

impl Admission {
    pub(super) fn new(now_ms: u64) -> Self {
        Self { began_ms: now_ms, signalled: HashSet::default(), interfaces: Arc::default() }
    }

    /// Notes that a port has accepted a probe, or that the client of an instance there has ended its connection.
    pub(super) fn note_signal(&mut self, address: SocketAddr, now_ms: u64) {
        if now_ms < self.began_ms + ADMISSION_MS {
            self.signalled.insert(address);
        }
    }

    /// Returns what it proves that the port of `orphan` has refused a probe.
    fn weigh(&self, address: SocketAddr, orphan: &Orphan, now_ms: u64) -> Proof {
        let refusal = Refusal {
            run_ms: now_ms.saturating_sub(self.began_ms),
            is_local: address.ip().is_loopback() || self.interfaces.contains(&address.ip()),
            has_second_signal: self.signalled.contains(&address),
            is_restored: orphan.is_restored,
            closed_ms: orphan.closed_since_ms.map_or(0, |since_ms| now_ms.saturating_sub(since_ms)),
        };
        refusal.proof()
    }

    pub(super) fn tidy(&mut self, now_ms: u64) {
        if now_ms >= self.began_ms + ADMISSION_MS {
            self.signalled = HashSet::default();
        }
    }
}

/// An instance that waits for its client.
pub(super) struct Orphan {
    retry: Retry,
    /// The stamp with which the instance was found unlisted, and since when, in ms.
    unlisted: Option<(Stamp, u64)>,
    /// The stamp at which this node knew that the port had been open. The record doesn't say so if the port opened after
    /// an operator's removal.
    open_at: Option<Stamp>,
    /// The stamp with which its port has been silent, and since when, in ms.
    silent: Option<(Stamp, u64)>,
    /// Whether its client had not been heard in this run when the watch began.
    is_restored: bool,
    /// Since when its port has given nothing but refusals that count, in ms.
    closed_since_ms: Option<u64>,
}

impl Orphan {
    pub(super) fn new(open_at: Option<Stamp>, now_ms: u64) -> Self {
        let retry = Retry::begin(now_ms);
        Self { retry, unlisted: None, open_at, silent: None, is_restored: false, closed_since_ms: None }
    }

    /// Returns the command that lets the health of a lost member's client follow its `port`.
    fn follow(
        &mut self,
        registry: &Registry,
        (key, seen): (InstanceKey, Stamp),
        port: Port,
        now_ms: u64,
    ) -> Option<Command> {
        let since_ms = self.silent.take().filter(|(stamp, _)| *stamp == seen).map(|(_, since_ms)| since_ms);
        let Lookup { service: Some(service), slot: Some(slot) } = registry.look_up(&key) else { return None };
        let is_healthy = slot.with(|known| known.healthy);
        if port == Port::Open {
            since_ms.filter(|_| !is_healthy)?;
            // The other members only take over a good health together with a sign of life.
            slot.touch(now_ms);
            return Some(Command::TurnHealthy(key));
        }
        let signs = registry.signs(&service, &slot, now_ms);
        let counts = port == Port::Silent && !signs.is_cut_off() && registry.settings().switches().health_check_enabled;
        let since_ms = since_ms.filter(|_| counts).unwrap_or(now_ms);
        self.silent = Some((seen, since_ms));
        let case = Case::SilentPort { since_ms };
        if life(&signs, case, now_ms) != Life::Silent {
            self.retry.due_ms = self.retry.due_ms.min(signs.due_ms(case));
            return None;
        }
        is_healthy.then(|| Command::TurnUnhealthy { key, last_beat_ms: slot.last_beat_ms() })
    }
}

/// Whether this node has to watch an instance that none of its connections holds.
fn is_to_watch(instance: &Instance, contacts: &Contacts) -> bool {
    let Some(client) = instance.connected_client() else { return false };
    let is_ours = contacts.reaches(client.node) != Some(true);
    instance.state() != Some(State::Ended) && (is_ours || instance.version.is_expired())
}

/// Finds all orphans that this node has to watch. This looks at every instance.
pub fn search(registry: &Registry, contacts: &Contacts) -> Vec<InstanceKey> {
    let is_wanted = |known: &Instance| is_to_watch(known, contacts);
    let mut keys = registry.unlisted().keys_where(is_wanted);
    for service in registry.services() {
        keys.extend(service.slots().iter().filter(|slot| slot.with(is_wanted)).map(|slot| slot.key(service.key())));
    }
    keys.retain(|key| !registry.held().contains(key));
    keys
}

impl Keeper {
    /// Begins to watch these instances, unless a connection holds them.
    pub fn adopt(&mut self, keys: impl IntoIterator<Item = InstanceKey>, now_ms: u64) {
        for key in keys.into_iter().filter(|key| !self.holds.contains_key(key)) {
            self.orphans.entry(key).or_insert_with_key(|key| {
                let Lookup { service, slot } = self.registry.look_up(key);
                let is_heard = service.zip(slot).is_some_and(|(service, slot)| self.registry.is_heard(&service, &slot));
                Orphan { is_restored: !is_heard, ..Orphan::new(None, now_ms) }
            });
        }
    }

    /// Records the addresses of the node's network interfaces, which may come up after its start.
    pub(crate) fn set_interfaces(&mut self, interfaces: Arc<[IpAddr]>) {
        self.admission.interfaces = interfaces;
    }

    pub(super) fn watch_orphans(&mut self, now_ms: u64) {
        let Self { orphans, registry, contacts, tasks, .. } = self;
        let is_united = now_ms >= self.apart_ms + self.override_ms.max(REUNION_MS);
        let mut due = Vec::new();
        orphans.retain(|key, orphan| {
            if now_ms < orphan.retry.due_ms {
                return true;
            }
            orphan.retry.pause(now_ms, LONGEST_PAUSE_MS);
            let known = registry.fact(key).filter(|known| is_to_watch(known, contacts));
            let Some(known) = known else { return false };
            let Some(client) = known.connected_client() else { return false };
            let seen = known.version.stamp;
            let unlisted = orphan.unlisted.filter(|(stamp, _)| *stamp == seen).unwrap_or((seen, now_ms));
            orphan.unlisted = (!known.is_listed()).then_some(unlisted);
            // An instance that an operator has removed can't expire, but its client has the same time to return.
            let wait_ms = self.override_ms + if known.removed { client.return_ms.into() } else { 0 };
            if is_united && orphan.unlisted.is_some_and(|(_, since_ms)| now_ms >= since_ms + wait_ms) {
                due.push((key.clone(), Task::Ask(key.clone(), Intent::Bury(seen))));
                return true;
            }
            let address = address(key).filter(|address| match contacts.reaches(client.node) {
                None => true,
                Some(is_up) => !is_up && (contacts.is_one_machine || !address.ip().is_loopback()),
            });
            if let Some(address) =
                address.filter(|_| client.is_reachable || (known.removed && orphan.open_at == Some(seen)))
            {
                orphan.retry.due_ms = u64::MAX;
                due.push((key.clone(), Task::Probe(Probe { key: key.clone(), address, orphan: Some(seen) })));
            }
            true
        });
        // A seed of the simulation has to give the same tasks in each run.
        due.sort_unstable_by(|(one, _), (other, _)| one.cmp(other));
        tasks.extend(due.into_iter().map(|(_, task)| task));
    }

    /// Gives the override of an orphan its full time again, because its client is connected to another member.
    pub(super) fn restart_wait(&mut self, key: &InstanceKey) {
        if let Some(orphan) = self.orphans.get_mut(key) {
            orphan.unlisted = None;
        }
    }

    pub(super) fn orphan_probed(&mut self, Probe { key, address, .. }: Probe, seen: Stamp, port: Port, now_ms: u64) {
        if port == Port::Open {
            self.admission.note_signal(address, now_ms);
            if self.orphans.contains_key(&key) {
                self.note_open_orphan(&key, now_ms);
            }
        }
        let Some(orphan) = self.orphans.get_mut(&key) else { return };
        let proof = if port == Port::Refused { self.admission.weigh(address, orphan, now_ms) } else { Proof::Nothing };
        orphan.closed_since_ms = if proof == Proof::Nothing { None } else { orphan.closed_since_ms.or(Some(now_ms)) };
        // Only a listed instance of this node's own client is urgent, and a port that may open again.
        let node = self.registry.fact(&key).and_then(|known| Some(known.connected_client()?.node));
        let is_own = orphan.unlisted.is_none() && node.is_some_and(|node| self.contacts.reaches(node).is_none());
        let is_urgent = is_own || proof == Proof::ClosedPort;
        orphan.retry.pause(now_ms, if is_urgent { LONGEST_PAUSE_MS } else { super::ROUND_MS });
        match proof {
            Proof::EndedProcess => self.tasks.push(Task::Ask(key, Intent::Bury(seen))),
            Proof::ClosedPort => match self.registry.find(&key).map(|slot| slot.for_clients()) {
                Some(Some(_)) => self.tasks.push(Task::Ask(key, Intent::Hide(seen))),
                Some(None) => self.tasks.push(Task::Report(key)),
                None => {}
            },
            Proof::Nothing if node.is_some_and(|node| self.contacts.reaches(node) == Some(false)) => {
                let command = orphan.follow(&self.registry, (key, seen), port, now_ms);
                self.tasks.extend(command.map(|command| Task::Run(command.into())));
            }
            Proof::Nothing => {}
        }
    }

    /// Returns the command that takes an orphan from callers, if its port is still closed and it still has this stamp.
    pub(super) fn hide(&mut self, key: InstanceKey, seen: Stamp) -> Option<Command> {
        self.orphans.get(&key)?.closed_since_ms?;
        let slot = self.registry.find(&key)?;
        slot.for_clients().filter(|known| known.version.stamp == seen)?;
        let (service, ip, port) = (&*key.service.name, &*key.ip, key.port);
        tracing::info!(service, ip, port, "a restored instance is presumed dead while its port is closed");
        self.vacancies.entry(key.clone()).or_insert_with(|| Vacancy::of(&slot));
        Some(Command::Presume { key, last_beat_ms: slot.last_beat_ms(), cause: Presumption::Silence })
    }

    /// Deletes old records of removed instances. In a cluster, the module `cluster` does that.
    pub(super) fn forget_old(&mut self, now_ms: u64) {
        let unlisted = self.registry.unlisted();
        let old = if self.registry.is_member() { Vec::new() } else { unlisted.overdue(now_ms, MAX_FORGOTTEN) };
        if !old.is_empty() {
            self.tasks.push(Task::Run(Command::Forget(old).into()));
        }
    }
}

#[cfg(test)]
mod tests {
    use std::ops::Range;

    use super::*;
    use crate::commit::direct;
    use crate::model::fixtures::{instance_row, key};
    use crate::model::lifetime::{ConnectedClient, Lifetime};
    use crate::model::{Row, ServiceKey};
    use crate::registry::Cut;

    /// Returns the seconds in which the instance of a lost member's client is unhealthy. `port` gets the second.
    fn unhealthy_seconds(cut_until_ms: u64, port: fn(u64) -> Port) -> Vec<u64> {
        let (registry, service) = (Arc::new(Registry::default()), ServiceKey::new("public", "G@@s"));
        let key = InstanceKey { service, cluster: "DEFAULT".into(), ip: "10.0.0.9".into(), port: 80, ephemeral: true };
        let client = ConnectedClient { node: 2, return_ms: 15_000, is_reachable: true, registered: None };
        let instance = Instance { lifetime: Lifetime::Connection(Box::new(client)), ..Instance::default() };
        registry.apply(Row::Instance(key.clone(), Some(Arc::new(instance))), 1, true);
        registry.hearing().note_cut(Cut { since_ms: 0, until_ms: cut_until_ms });
        let contacts = Contacts { peers: vec![(2, false), (3, true)], is_one_machine: false };
        let mut keeper = Keeper::new(registry.clone(), 60_000, 0);
        keeper.adopt([key.clone()], 0);
        let is_unhealthy = |second: &u64| {
            let now_ms = second * 1_000;
            for task in keeper.tick(now_ms, &contacts, &|_| 0) {
                match task {
                    Task::Probe(probe) => keeper.probed(probe, port(*second), now_ms),
                    Task::Run(command) => drop(direct::carry_out(&registry, *command, Stamp::default(), now_ms)),
                    _ => {}
                }
            }
            !registry.fact(&key).unwrap().healthy
        };
        (1..100).filter(is_unhealthy).collect()
    }

    /// Restores an instance at `ip`, whose port is closed in the seconds `closed`. Returns what becomes of it when.
    fn story(ip: &str, closed: &[Range<u64>], does_client_return: bool) -> String {
        let (registry, key) = (Arc::new(Registry::default()), key("g@@a", ip));
        let client = ConnectedClient { node: 0, return_ms: 15_000, is_reachable: true, registered: None };
        let instance = Instance { lifetime: Lifetime::Connection(Box::new(client)), ..Instance::default() };
        direct::restore(&registry, [instance_row(key.clone(), instance.clone())], 0);
        let mut keeper = Keeper::new(registry.clone(), 60_000, 0);
        keeper.set_interfaces([[10, 0, 0, 1].into()].into());
        keeper.adopt([key.clone()], 0);
        if does_client_return {
            keeper.open(1, ip.parse().unwrap());
            keeper.register(1, key.service.clone(), vec![(key.clone(), instance)], Ok).unwrap();
            keeper.close(1, 0);
        }
        let mut story = Vec::new();
        let mut before = "offered";
        for now_ms in (0..20_000).step_by(100) {
            let is_closed = closed.iter().any(|seconds| seconds.contains(&(now_ms / 1_000)));
            for task in keeper.tick(now_ms, &Contacts::default(), &|_| 0) {
                let mut command = None;
                match task {
                    Task::Probe(probe) => {
                        keeper.probed(probe, if is_closed { Port::Refused } else { Port::Open }, now_ms)
                    }
                    Task::Ask(key, intent) => command = keeper.answered(key, intent, false),
                    Task::Run(run) => command = Some(*run),
                    _ => {}
                }
                command.map(|command| direct::carry_out(&registry, command, Stamp::default(), now_ms));
            }
            let state = registry.find(&key).map_or("ended", |slot| slot.for_clients().map_or("hidden", |_| "offered"));
            if std::mem::replace(&mut before, state) != state {
                story.push(format!("{state} {}", now_ms / 1_000));
            }
        }
        story.join(", ")
    }

    #[test]
    fn a_refusal_hides_a_restored_instance_before_it_ends_it() {
        let (remote, always) = ("10.0.0.9", 0..20);
        for (ip, closed, does_client_return, expected) in [
            (remote, vec![always.clone()], false, "hidden 10, ended 13"),
            (remote, vec![0..9, 15..17], false, "hidden 15, offered 17"),
            (remote, vec![2..4, 5..20], false, "hidden 2, offered 4, hidden 5, ended 8"),
            ("127.0.0.1", vec![always.clone()], false, "hidden 0, ended 3"),
            ("10.0.0.1", vec![always.clone()], false, "hidden 0, ended 3"),
            (remote, vec![always.clone()], true, "ended 0"),
        ] {
            assert_eq!(story(ip, &closed, does_client_return), expected, "{ip} {closed:?}");
        }
    }

    #[test]
    fn the_majority_follows_a_port_that_stays_silent() {
        let unhealthy = unhealthy_seconds(0, |second| if second < 60 { Port::Silent } else { Port::Open });
        assert!(matches!(unhealthy[..], [32, .., 60..=65]), "{unhealthy:?}");
        assert!(unhealthy_seconds(u64::MAX, |_| Port::Silent).is_empty());
        assert!(unhealthy_seconds(0, |_| Port::Unknown).is_empty());
    }
}
