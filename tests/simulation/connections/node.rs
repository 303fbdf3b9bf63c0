//! Drives the keeper, the expiry and the committer of a simulated node, as the threads of a real node do.

use std::collections::VecDeque;
use std::sync::Arc;

use nacre::internals::api::{self, Contacts, Keeper, Pending, Port, Task};
use nacre::internals::commit::direct;
use nacre::internals::commit::direct::Done;
use nacre::internals::health::Expiry;
use nacre::internals::model::{Cause, Command, Fact, Instance, Outcome, Row, Stamp};
use nacre::internals::registry::{Change, PulseResult, Registry};

use super::breach::{self, Breach};
use super::history::{Registration, Request};
use super::operators::Wish;
use super::peers::{Purpose, Question};
use super::records::{self, Shown};
use super::world::{Event, World};
use super::{ADDRESSES, NEVER, OVERRIDE_MS};

/// What survives the crash of a node.
#[derive(Default)]
pub(super) struct Disk {
    rows: [Option<Arc<Instance>>; ADDRESSES],
    /// The number of entries of the Raft log that the node has carried out.
    pub(super) applied: usize,
}

/// Says on whose behalf a command is carried out.
pub(super) enum Origin {
    Node,
    /// A client registers this revision, over a connection or over HTTP.
    Registration(usize, Option<(usize, Pending)>),
    /// This client deregisters.
    Farewell(usize),
    /// An operator changes the instance at this address.
    Operator(usize, Wish),
}

pub(super) struct Node {
    pub(super) registry: Arc<Registry>,
    pub(super) keeper: Keeper,
    pub(super) expiry: Expiry,
    pub(super) contacts: Contacts,
    pub(super) disk: Disk,
    pub(super) queue: VecDeque<(Command, Stamp, Origin)>,
    /// A copy of what the registry lists, because the oracle reads it very often.
    pub(super) shown: [Option<Shown>; ADDRESSES],
    /// When the registry last reported a change.
    pub(super) changed_ms: u64,
    pub(super) down_until: Option<u64>,
    /// Until this time, the threads that serve clients and peers stand still. The expiry and the committer go on.
    pub(super) stalls_until: u64,
    pub(super) disk_stalls_until: u64,
    /// Until this time, the node reaches clients but no peers.
    pub(super) apart_until: u64,
    /// Until this time, the questions of this node and those to it get lost. Changes and pulses arrive.
    pub(super) deaf_until: u64,
    /// Whether each address waits to be sent to each peer.
    pub(super) outbox: [[bool; ADDRESSES]; 3],
    /// When the committer last was free.
    pub(super) committed_ms: u64,
    /// The latest result for the pulse of each node, and when that node has last answered.
    pub(super) pulses: [(PulseResult, u64); 3],
}

impl Node {
    pub(super) fn start(number: usize, count: usize, disk: Disk, now_ms: u64) -> Self {
        let registry = Arc::new(Registry::default());
        if count > 1 {
            registry.unlisted().keep();
        }
        let rows = (0..ADDRESSES).map(|address| Row::Instance(records::key(address), disk.rows[address].clone()));
        direct::restore(&registry, rows.filter(|row| !row.is_removal()), now_ms);
        let mut expiry = Expiry::new(now_ms, true, (count > 1).then_some(number as u32));
        let shown = std::array::from_fn(|address| {
            let found = registry.look_up(&records::key(address));
            expiry.watch(&registry, found.service?, found.slot.clone()?, now_ms);
            found.slot?.with(Shown::of)
        });
        let peers = (0..count).filter(|peer| *peer != number).map(|peer| (peer as u32, true)).collect();
        Self {
            keeper: Keeper::new(registry.clone(), OVERRIDE_MS, now_ms),
            registry,
            expiry,
            contacts: Contacts { peers, is_one_machine: false },
            disk,
            queue: VecDeque::new(),
            shown,
            changed_ms: now_ms,
            down_until: None,
            stalls_until: 0,
            disk_stalls_until: 0,
            apart_until: 0,
            deaf_until: 0,
            outbox: Default::default(),
            committed_ms: now_ms,
            pulses: std::array::from_fn(|_| (PulseResult::Silent, 0)),
        }
    }

    pub(super) fn serves(&self, now_ms: u64) -> bool {
        self.down_until.is_none() && now_ms >= self.stalls_until
    }
}

impl World {
    pub(super) fn tick_node(&mut self, node: usize) {
        let ignores_claims = self.breach == Some(Breach::TimersIgnoreClaims);
        if ignores_claims {
            self.repeat_pulses(node, false);
        }
        let (now_ms, one) = (self.now_ms, &mut self.nodes[node]);
        let expirations = one.expiry.tick(&one.registry, now_ms, true, &|_| true);
        if ignores_claims {
            self.repeat_pulses(node, true);
        }
        for command in expirations.commands {
            self.enqueue(node, command, Origin::Node);
        }
        for key in &expirations.silent {
            self.ask_for_signs(node, key);
        }
        if !self.nodes[node].serves(now_ms) {
            return;
        }
        self.follow_log(node);
        let (one, connections) = (&mut self.nodes[node], &self.history.connections);
        if self.breach == Some(Breach::AbsentMembersCountAsPresent) {
            one.contacts.peers.iter_mut().for_each(|(_, is_up)| *is_up = true);
        }
        for task in one.keeper.tick(now_ms, &one.contacts, &|number| connections[number as usize].heard_ms) {
            self.carry_out_task(node, task);
        }
    }

    fn carry_out_task(&mut self, node: usize, task: Task) {
        match task {
            Task::Run(command) => self.enqueue(node, *command, Origin::Node),
            Task::Report(key) => self.replicate(node, &key),
            Task::Question(connection) => {
                if self.history.connections[connection as usize].cut_ms == NEVER {
                    self.later(node, 50, Event::Heard(connection as usize));
                }
            }
            Task::Probe(probe) if probe.orphan.is_none() && self.breach == Some(Breach::PortsAreTriedOnce) => {}
            Task::Probe(probe) => {
                let address = records::address(&probe.key);
                if self.history.places[address].is_behind_nat {
                    self.fail(5, format_args!("node {node} connects to an address that is not its client's own"));
                }
                let port = if self.history.listens(address, self.now_ms) { Port::Open } else { Port::Refused };
                self.later(node, 50, Event::Probed(probe, port));
            }
            Task::Ask(key, intent) => self.ask(node, Question { key, purpose: Purpose::Keeper(intent) }),
            Task::Search => {
                let one = &mut self.nodes[node];
                one.keeper.adopt(api::search(&one.registry, &one.contacts), self.now_ms);
            }
        }
    }

    pub(super) fn enqueue(&mut self, node: usize, command: Command, origin: Origin) {
        let stamp = self.stamp(node);
        self.enqueue_stamped(node, command, stamp, origin);
    }

    pub(super) fn enqueue_stamped(&mut self, node: usize, command: Command, stamp: Stamp, origin: Origin) {
        self.nodes[node].queue.push_back((breach::spoil(self.breach, command), stamp, origin));
        self.later(node, 100, Event::Commit);
    }

    pub(super) fn commit(&mut self, node: usize) {
        let (command, stamp, origin) = self.nodes[node].queue.pop_front().unwrap();
        let request = Request { stamp, done_ms: self.now_ms };
        if let Origin::Operator(address, wish) = origin {
            self.record_wish(node, address, wish, request);
        }
        let text = if self.trace.is_some() { format!("{command:?}") } else { String::new() };
        let command = self.spoil_end(node, command);
        let cluster_time = Stamp { time_us: self.now_ms * 1_000, node: node as u32 };
        let done = direct::carry_out_at(&self.nodes[node].registry, command, stamp, cluster_time, self.now_ms);
        match origin {
            Origin::Registration(revision, over) => {
                assert_eq!(done.outcome, Ok(Outcome::Done));
                let (connection, pending) = over.unzip();
                self.history.note_registration(Registration { request, revision, connection });
                self.oracle.observe(&self.history, self.now_ms);
                let keeper = &mut self.nodes[node].keeper;
                let replaced = pending.map(|one| keeper.settle(&one, true, self.now_ms)).unwrap_or_default();
                if let Some(removal) = keeper.removal(replaced) {
                    self.enqueue(node, removal, Origin::Node);
                }
            }
            Origin::Farewell(client) => self.history.note_farewell(client, request),
            Origin::Node | Origin::Operator(..) => {}
        }
        self.publish(node, text.split(['(', ' ']).next().unwrap(), done);
    }

    /// Applies the breaches that concern a holder and the end of its instance.
    fn spoil_end(&mut self, node: usize, command: Command) -> Command {
        let Node { registry, keeper, .. } = &self.nodes[node];
        match (self.breach, &command) {
            (Some(Breach::HolderTakesTheEnd), Command::Merge(facts)) => {
                let is_end = |fact: &&Fact| fact.instance.removed && keeper.holds(&fact.key);
                let Some(Fact { key, instance, .. }) = facts.instances.iter().find(is_end) else { return command };
                let removal = Command::Exchange { register: Vec::new(), remove: vec![key.clone()] };
                if records::is_end(instance) {
                    let done = direct::carry_out(registry, removal, instance.version.stamp, self.now_ms);
                    self.publish(node, "Exchange", done);
                }
            }
            (Some(Breach::RefusedEndEndsTheOverride), Command::PutBack(key, _, Some(seen))) => {
                let is_ended = |peer: &Node| {
                    peer.registry.fact(key).is_some_and(|known| records::is_end(&known) && known.version.stamp > *seen)
                };
                if registry.find(key).is_some() && self.nodes.iter().any(is_ended) {
                    self.enqueue(node, Command::ResetOverride(key.clone()), Origin::Node);
                }
            }
            _ => {}
        }
        command
    }

    /// Passes what the command `name` has done to the disk, the expiry, the peers and the oracle.
    pub(super) fn publish(&mut self, node: usize, name: &str, done: Done) {
        for row in done.rows {
            let Row::Instance(key, instance) = row else { continue };
            let address = records::address(&key);
            if !key.ephemeral || instance.as_ref().is_some_and(|one| one.is_listed() && Shown::of(one).is_none()) {
                return self.fail(4, format_args!("address {address}: node {node} lists what no client has sent"));
            }
            if self.trace.is_some() {
                let text = instance.as_deref().map_or("nothing".into(), records::describe);
                self.note(format_args!("address {address}:   node {node}: {name} stores {text}"));
            }
            self.nodes[node].disk.rows[address] = instance;
        }
        let mut news = if let Ok(Outcome::Merged(keys)) = done.outcome { keys } else { Vec::new() };
        for change in done.changes {
            let one = &mut self.nodes[node];
            one.changed_ms = self.now_ms;
            let (key, shown, is_news) = match change {
                Change::Put { service, slot, cause, .. } => {
                    one.expiry.watch(&one.registry, service.clone(), slot.clone(), self.now_ms);
                    (slot.key(service.key()), slot.with(Shown::of), !matches!(cause, Cause::Peer | Cause::Silence))
                }
                Change::Removed { service, slot, cause } => (slot.key(service.key()), None, cause != Cause::Peer),
                Change::Unlisted(key) => (key, None, true),
                _ => continue,
            };
            let before = std::mem::replace(&mut one.shown[records::address(&key)], shown);
            if before.is_some() && shown.is_none() && self.oracle.must_keep(&self.history, node, records::address(&key))
            {
                let address = records::address(&key);
                self.fail(8, format_args!("address {address}: node {node} drops it although it reaches a holder"));
            }
            self.check(node, records::address(&key));
            news.extend(is_news.then_some(key));
        }
        news.sort();
        news.iter().for_each(|key| self.replicate(node, key));
    }
}
