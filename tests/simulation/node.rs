//! A simulated node. Its process can be killed, while its disk and its wall clock continue to exist.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use nacre::internals::cluster::{Answer, Core, Members, Owner, Settings, hash};
use nacre::internals::commit::direct;
use nacre::internals::error::Result;
use nacre::internals::health::{Expirations, Expiry};
use nacre::internals::model::{
    AWAKE_START_MS, AwakeClock, Cause, ClusterClock, Command, Extend, Fact, Facts, Instance, InstanceKey, Member, Now,
    Outcome, Row, ServiceKey, Stamp, Vigil,
};
use nacre::internals::registry::{Change, Registry};

use crate::broken_rule::{self, BrokenRule};

/// The start of the simulation, in milliseconds since 1970.
const EPOCH_MS: u64 = 1_700_000_000_000;
/// The awake clock moves by at most this many milliseconds in one step. Longer steps mean that the node was paused.
const MAX_STEP_MS: u64 = 500;
const MAX_FAILURES: u32 = 3;

pub(crate) fn address(node: usize) -> Arc<str> {
    format!("10.0.0.{}:8848", node + 1).into()
}

pub(crate) fn node_at(address: &str) -> usize {
    let host = address.trim_end_matches(":8848");
    host.rsplit('.').next().unwrap().parse::<usize>().unwrap() - 1
}

fn member(node: usize) -> Member {
    Member::new(&format!("10.0.0.{}", node + 1), 8848)
}

/// A command in the queue of the committer, and what the node does after carrying it out.
pub(crate) struct Job {
    pub(crate) command: Option<(Command, Stamp)>,
    pub(crate) then: FollowUp,
}

/// What a node does after it has carried out a command.
pub(crate) enum FollowUp {
    Nothing,
    /// Tells the replication core that its command with this id was carried out.
    CarriedOut(u64),
    /// Answers the call of a peer.
    Answer(u64, Answer),
    /// Answers the request of a client. If the request was forwarded, `via` is the call from the other node.
    Reply {
        ask: u64,
        via: Option<u64>,
        key: InstanceKey,
    },
}

/// The result of a command.
pub(crate) struct Done {
    pub(crate) then: FollowUp,
    pub(crate) outcome: Result<Outcome>,
    /// The instances that this command removed from the lists, each with a flag: whether the instance expired.
    pub(crate) removed: Vec<(InstanceKey, bool)>,
}

pub(crate) struct Process {
    pub(crate) registry: Arc<Registry>,
    pub(crate) members: Arc<Members>,
    pub(crate) core: Core,
    pub(crate) jobs: VecDeque<Job>,
    /// When the last command in the queue is carried out, in milliseconds.
    pub(crate) busy_until: u64,
    /// Whether the port of the node is open.
    pub(crate) listens: bool,
    expiry: Expiry,
    vigil: Vigil,
    clock: AwakeClock,
    cluster_clock: ClusterClock,
    began_ms: u64,
    moved_ms: u64,
}

pub(crate) struct Node {
    pub(crate) number: usize,
    pub(crate) process: Option<Process>,
    /// This number changes whenever the process starts or ends, so that events for an earlier process can be ignored.
    pub(crate) epoch: u32,
    pub(crate) hung: bool,
    pub(crate) closed: bool,
    pub(crate) listed: Vec<usize>,
    /// The disk of the node writes nothing until this time.
    pub(crate) stalled_until: u64,
    store: Option<BTreeMap<InstanceKey, Arc<Instance>>>,
    /// How far the cluster time was ahead of the node's wall clock when this was last stored, in milliseconds.
    ahead_ms: u64,
    skew_ms: i64,
    broken_rule: BrokenRule,
}

impl Node {
    pub(crate) fn new(number: usize, skew_ms: i64, listed: Vec<usize>, broken_rule: BrokenRule) -> Self {
        Self {
            number,
            process: None,
            epoch: 0,
            hung: false,
            closed: false,
            listed,
            stalled_until: 0,
            store: None,
            ahead_ms: 0,
            skew_ms,
            broken_rule,
        }
    }

    fn wall_ms(&self, at: u64) -> u64 {
        (EPOCH_MS + at).saturating_add_signed(self.skew_ms)
    }

    pub(crate) fn now(&self, at: u64) -> Now {
        let process = self.process.as_ref();
        let awake_ms = process.map_or(1, |process| process.clock.now_ms());
        Now { awake_ms, cluster_us: self.cluster_us(at), wall_ms: self.wall_ms(at) }
    }

    /// The cluster time that the node sends with its messages, in microseconds.
    pub(crate) fn cluster_us(&self, at: u64) -> u64 {
        self.process.as_ref().map_or(0, |process| process.cluster_clock.now_us((at - process.began_ms) * 1_000))
    }

    /// Takes over the cluster time from a message, if it is later.
    pub(crate) fn see(&self, time_us: u64, at: u64) {
        let sees = !matches!(self.broken_rule, BrokenRule::MessagesCarryNoTime | BrokenRule::StampsFromTheWallClock);
        if let Some(process) = self.process.as_ref().filter(|_| sees) {
            process.cluster_clock.see(time_us, (at - process.began_ms) * 1_000);
        }
    }

    /// The stamp for a request that arrives now.
    pub(crate) fn stamp(&self, at: u64) -> Stamp {
        if self.broken_rule == BrokenRule::StampsFromTheWallClock {
            return Stamp { time_us: self.wall_ms(at) * 1_000, node: self.number as u32 };
        }
        self.process.as_ref().unwrap().cluster_clock.stamp((at - self.process.as_ref().unwrap().began_ms) * 1_000)
    }

    /// Whether a request that is read now may have waited through a pause.
    pub(crate) fn reads_backlog(&self, at: u64) -> bool {
        let Process { vigil, began_ms, .. } = self.process.as_ref().unwrap();
        self.broken_rule != BrokenRule::RequestsHaveNoAge && at - began_ms < vigil.fresh_from_ms(at - began_ms)
    }

    pub(crate) fn start(&mut self, at: u64) {
        assert!(self.process.is_none());
        self.epoch += 1;
        self.hung = false;
        self.closed = false;
        let clock = AwakeClock::starting_at(AWAKE_START_MS);
        let ahead_ms = if self.broken_rule == BrokenRule::StoreForgetsClusterTime { 0 } else { self.ahead_ms };
        let cluster_clock = ClusterClock::new(hash(&address(self.number)), (self.wall_ms(at) + ahead_ms) * 1_000);
        let registry = Arc::new(Registry::default());
        registry.unlisted().keep();
        let has_data = self.store.is_some();
        let stored = self.store.get_or_insert_default();
        let rows = stored.iter().map(|(key, instance)| Row::Instance(key.clone(), Some(instance.clone())));
        let last_us = direct::restore(&registry, rows, clock.now_ms());
        if self.broken_rule != BrokenRule::StoreForgetsClusterTime {
            cluster_clock.see(last_us, 0);
        }
        if self.broken_rule == BrokenRule::SilenceCountsAcrossRestarts {
            registry.begin(1);
        }
        let now = Now { awake_ms: clock.now_ms(), cluster_us: cluster_clock.now_us(0), wall_ms: self.wall_ms(at) };
        let own_number = (self.broken_rule != BrokenRule::NoQuestions).then(|| hash(&address(self.number)));
        let mut expiry = Expiry::new(now.awake_ms, true, own_number);
        for service in registry.services() {
            service.slots().into_iter().for_each(|slot| expiry.watch(&registry, service.clone(), slot, now.awake_ms));
        }
        let mut own = member(self.number);
        own.extend = Extend { version: Some("1.4.8".into()), nacre: Some(1), ..Extend::default() };
        let others: Vec<Member> = self.listed.iter().map(|node| member(*node)).collect();
        let members = Arc::new(Members::new(own, others, MAX_FAILURES));
        let core = Core::new(Settings::default(), members.clone(), registry.clone(), has_data, now);
        self.process = Some(Process {
            registry,
            members,
            core,
            jobs: VecDeque::new(),
            busy_until: at,
            listens: false,
            expiry,
            vigil: Vigil::default(),
            clock,
            cluster_clock,
            began_ms: at,
            moved_ms: at,
        });
    }

    pub(crate) fn crash(&mut self) {
        self.process = None;
        self.hung = false;
        self.stalled_until = 0;
        self.epoch += 1;
    }

    pub(crate) fn lose_store(&mut self) {
        self.store = None;
        self.ahead_ms = 0;
    }

    pub(crate) fn is_running(&self) -> bool {
        self.process.is_some()
    }

    /// Whether the node answers messages without delay.
    pub(crate) fn is_responsive(&self, at: u64) -> bool {
        self.is_running() && !self.hung && at >= self.stalled_until
    }

    /// Whether other nodes and clients can connect to this node.
    pub(crate) fn listens(&self) -> bool {
        self.process.as_ref().is_some_and(|process| process.listens)
    }

    /// Whether the node answers clients. It only does so when it has data.
    pub(crate) fn serves(&self) -> bool {
        let lies = self.broken_rule == BrokenRule::EmptyNodesServe;
        self.process.as_ref().is_some_and(|process| process.listens && (lies || process.core.has_data()))
    }

    pub(crate) fn replace_members(&mut self, listed: Vec<usize>) {
        if let Some(process) = &self.process {
            process.members.replace(listed.iter().map(|node| member(*node)));
        }
        self.listed = listed;
    }

    /// The node that owns the service according to this node's member list, or `None` if this is the node itself.
    pub(crate) fn owner(&self, service: &ServiceKey) -> Option<usize> {
        let process = self.process.as_ref()?;
        match process.members.ownership().owner(&service.name) {
            Owner::Here => None,
            Owner::Peer(address) => Some(node_at(address)),
        }
    }

    /// Returns the instance if this node lists it.
    pub(crate) fn has(&self, key: &InstanceKey) -> Option<Arc<Instance>> {
        Some(self.process.as_ref()?.registry.find(key)?.instance())
    }

    /// Returns a removed or expired instance that this node still remembers.
    pub(crate) fn remembers(&self, key: &InstanceKey) -> Option<Arc<Instance>> {
        self.process.as_ref()?.registry.unlisted().get(key)
    }

    /// What this node knows about an instance. A peer gets this together with the answer to a forwarded request.
    pub(crate) fn facts(&self, key: &InstanceKey) -> Facts {
        let instance = self.process.as_ref().and_then(|process| process.registry.fact(key));
        let fact = instance.map(|instance| Fact { key: key.clone(), instance, age_ms: Some(0) });
        Facts { services: Vec::new(), instances: fact.into_iter().collect() }
    }

    /// Moves the clocks forward to the time `at`. Returns the commands for instances whose beats have stopped.
    pub(crate) fn advance_to(&mut self, at: u64) -> Expirations {
        let broken_rule = self.broken_rule;
        if at % 1_000 < 100 {
            self.ahead_ms = (self.cluster_us(at) / 1_000).saturating_sub(self.wall_ms(at));
        }
        let Some(process) = &mut self.process else { return Expirations::default() };
        let passed_ms = at - process.moved_ms;
        process.moved_ms = at;
        process.vigil.look(at - process.began_ms);
        let absence = if broken_rule == BrokenRule::PausesCountAsSilence { u64::MAX } else { MAX_STEP_MS };
        let step_ms = passed_ms.min(absence);
        if passed_ms > step_ms {
            process.registry.resume(passed_ms - step_ms, process.clock.now_ms() + step_ms);
        }
        process.clock.advance(step_ms);
        let members = process.members.clone();
        let is_owner = |name: &str| members.ownership().is_owner(name);
        let mut verdicts = process.expiry.tick(&process.registry, process.clock.now_ms(), true, &is_owner);
        if broken_rule == BrokenRule::OnlyOwnersExpire {
            verdicts.commands.retain(|command| {
                let (Command::Expire { key, .. } | Command::TurnUnhealthy { key, .. }) = command else { return true };
                is_owner(&key.service.name)
            });
        }
        verdicts
    }

    /// Carries out the next command in the queue.
    pub(crate) fn commit(&mut self, at: u64) -> Option<Done> {
        let now = self.now(at);
        let process = self.process.as_mut()?;
        let Job { command, then } = process.jobs.pop_front()?;
        let Some((mut command, stamp)) = command else {
            return Some(Done { then, outcome: Ok(Outcome::Done), removed: Vec::new() });
        };
        broken_rule::spoil(self.broken_rule, &mut command, &process.registry);
        let cluster_time = Stamp { time_us: now.cluster_us, node: hash(&address(self.number)) };
        let done = direct::carry_out_at(&process.registry, command, stamp, cluster_time, now.awake_ms);
        let store = self.store.get_or_insert_default();
        for row in done.rows {
            match row {
                Row::Instance(key, Some(instance)) => drop(store.insert(key, instance)),
                Row::Instance(key, None) => drop(store.remove(&key)),
                _ => {}
            }
        }
        let mut removed = Vec::new();
        for change in done.changes {
            let (service, slot, cause) = match change {
                Change::Put { service, slot, cause, .. } => {
                    process.expiry.watch(&process.registry, service.clone(), slot.clone(), now.awake_ms);
                    // Every node notices by itself that a client is silent, so this change is not replicated.
                    if cause == Cause::Silence {
                        continue;
                    }
                    (service, slot, cause)
                }
                Change::Removed { service, slot, cause } => {
                    removed.push((slot.key(service.key()), cause == Cause::Silence));
                    (service, slot, cause)
                }
                _ => continue,
            };
            let tells = cause != Cause::Peer || self.broken_rule == BrokenRule::ChangesAreEchoed;
            if tells && self.broken_rule != BrokenRule::ChangesAreNotReplicated {
                process.core.note(&slot.key(service.key()), now);
            }
        }
        if self.broken_rule == BrokenRule::TombstonesAreForgotten {
            for (key, _) in &removed {
                let version = process.registry.fact(key).map(|instance| instance.version).unwrap_or_default();
                let forget = Command::Forget(vec![(key.clone(), version)]);
                direct::carry_out(&process.registry, forget, stamp, now.awake_ms);
                store.remove(key);
            }
        }
        Some(Done { then, outcome: done.outcome, removed })
    }
}
