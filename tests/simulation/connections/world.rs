//! Moves the time of a run forward, delivers delayed events, and lets nodes and the network fail.

use std::collections::BTreeMap;
use std::fmt::Arguments;

use fastrand::Rng;
use nacre::internals::api::{Port, Probe};
use nacre::internals::model::{Fact, InstanceKey, Stamp};

use super::breach::Breach;
use super::history::History;
use super::node::Node;
use super::oracle::{Oracle, Violation};
use super::peers::{Holder, Question};
use super::subscriber::Subscriber;
use super::{ADDRESSES, NEVER, records};

/// The clocks begin here, so that every time of a run has earlier ones.
const START_MS: u64 = 1_000_000;
/// Nodes and clients do their regular work at this interval.
const STEP_MS: u64 = 250;
/// Some runs begin with a rest of this length, after which the last news of each client is older than every timeout.
const REST_MS: u64 = 190_000;
/// For this long, things go wrong and change.
const BUSY_MS: u64 = 100_000;
/// For this long afterwards, all faults are mended.
const CALM_MS: u64 = 30_000;
/// Only nodes that answer each other without end cause this many events.
const MAX_EVENTS: u64 = 6_000;

/// Something that happens on a node after a delay.
pub(super) enum Event {
    /// The committer carries out the next command.
    Commit,
    /// The node notices the end of a connection.
    Closed(usize),
    /// A sign of life arrives over a connection.
    Heard(usize),
    Probed(Probe, Port),
    /// Copies of instances arrive. The sender may wait for newer ones.
    Facts {
        from: usize,
        facts: Vec<Fact>,
        wants_answer: bool,
    },
    /// The node sends this peer this address from its outbox.
    Dispatch(usize, usize),
    /// The node's question arrives at its peers.
    Asked(Question),
    /// The answers are back, and say whether a peer holds the instance.
    Answered(Question, Holder),
}

pub(super) struct World {
    pub(super) rng: Rng,
    pub(super) now_ms: u64,
    pub(super) breach: Option<Breach>,
    /// Whether most addresses have several clients, each at another node.
    pub(super) is_crowded: bool,
    /// All faults are mended by this time.
    busy_until: u64,
    pub(super) keys: [InstanceKey; ADDRESSES],
    pub(super) nodes: Vec<Node>,
    /// The Raft log, which has the stamp of each request to delete the service.
    pub(super) deletions: Vec<Stamp>,
    pub(super) subscriber: Subscriber,
    pub(super) history: History,
    pub(super) oracle: Oracle,
    pub(super) trace: Option<Vec<String>>,
    /// The events with their nodes, by time and serial number.
    events: BTreeMap<(u64, u64), (usize, Event)>,
    serial: u64,
    stamp_us: u64,
    pub(super) violation: Option<Violation>,
}

impl World {
    pub(super) fn new(seed: u64, breach: Option<Breach>, is_traced: bool) -> Self {
        let mut rng = Rng::with_seed(seed);
        let is_crowded = rng.u8(..3) == 0;
        let count = if is_crowded { 3 } else { rng.usize(1..=3) };
        Self { is_crowded, ..Self::with_nodes(count, rng, breach, is_traced) }
    }

    pub(super) fn with_nodes(count: usize, mut rng: Rng, breach: Option<Breach>, is_traced: bool) -> Self {
        let mut history = History::default();
        history.places.iter_mut().for_each(|place| place.is_behind_nat = rng.u8(..4) == 0);
        Self {
            is_crowded: false,
            busy_until: START_MS,
            rng,
            now_ms: START_MS,
            breach,
            keys: std::array::from_fn(records::key),
            nodes: (0..count).map(|number| Node::start(number, count, Default::default(), START_MS)).collect(),
            deletions: Vec::new(),
            subscriber: Subscriber::default(),
            history,
            oracle: Oracle::default(),
            trace: is_traced.then(Vec::new),
            events: BTreeMap::new(),
            serial: 0,
            stamp_us: 0,
            violation: None,
        }
    }

    /// Plays the run until its end or until a rule is violated.
    pub(super) fn play(&mut self) -> Option<Violation> {
        // Some faults need many events at once, and others need a long time without any.
        let [faults, clients, operators] =
            [[40, 120, 400], [5, 16, 60], [6, 12, 24]].map(|steps: [u32; 3]| steps[self.rng.usize(..3)]);
        // The members only learn of a sharing, and only let a timer end, while clients and operators leave it alone.
        let is_patient = self.is_crowded && self.one_in(3);
        let [clients, operators] = if is_patient { [200, 100] } else { [clients, operators] };
        (0..ADDRESSES).for_each(|address| self.deploy(address));
        if self.is_crowded {
            (0..ADDRESSES).for_each(|address| _ = self.add_client(address, false));
        }
        if self.nodes.len() > 1 && self.one_in(6) {
            self.advance(REST_MS, |_| {});
        } else if self.is_crowded {
            self.advance(15_000, |_| {});
        }
        self.busy_until = self.now_ms + BUSY_MS;
        self.advance(BUSY_MS, |world| {
            if world.one_in(faults) {
                world.disturb_node();
            }
            if is_patient && world.one_in(100) {
                world.depart_unheard((world.now_ms + 25_000).min(world.busy_until));
            }
            if world.one_in(clients) {
                world.disturb_client();
            }
            if world.one_in(operators) {
                world.operate();
            }
        });
        self.advance(CALM_MS, |_| {});
        self.violation.take()
    }

    /// Lets `length_ms` pass, unless a rule is violated. `each_step` comes before the regular work.
    pub(super) fn advance(&mut self, length_ms: u64, mut each_step: impl FnMut(&mut Self)) {
        for _ in 0..length_ms / STEP_MS {
            if self.violation.is_some() {
                return;
            }
            each_step(self);
            self.step();
            self.deliver_until(self.now_ms + STEP_MS);
            if self.serial > MAX_EVENTS {
                self.fail(2, format_args!("the nodes never come to agree"));
            }
        }
    }

    fn step(&mut self) {
        for node in 0..self.nodes.len() {
            if self.nodes[node].down_until.is_some_and(|until_ms| until_ms <= self.now_ms) {
                self.note(format_args!("node {node} is back"));
                let disk = std::mem::take(&mut self.nodes[node].disk);
                let started = Node::start(node, self.nodes.len(), disk, self.now_ms);
                self.nodes[node] = Node { apart_until: self.nodes[node].apart_until, ..started };
            }
        }
        self.tick_network();
        self.tick_clients();
        self.oracle.observe(&self.history, self.now_ms);
        for node in 0..self.nodes.len() {
            if self.nodes[node].down_until.is_none() {
                self.tick_node(node);
                if self.now_ms.is_multiple_of(1_000) {
                    (0..ADDRESSES).for_each(|address| self.check(node, address));
                }
            }
        }
        self.tick_subscriber();
    }

    fn deliver_until(&mut self, end_ms: u64) {
        while let Some(first) = self.events.first_entry().filter(|first| first.key().0 <= end_ms) {
            let ((at_ms, serial), (node, event)) = first.remove_entry();
            self.now_ms = at_ms;
            let Node { disk_stalls_until, stalls_until, .. } = self.nodes[node];
            let free_ms = if matches!(event, Event::Commit) { disk_stalls_until } else { stalls_until };
            if at_ms < free_ms {
                self.events.insert((free_ms, serial), (node, event));
                continue;
            }
            match event {
                Event::Commit => self.commit(node),
                Event::Closed(connection) => self.close(connection),
                Event::Heard(connection) => self.history.connections[connection].heard_ms = at_ms,
                Event::Probed(probe, port) => self.nodes[node].keeper.probed(probe, port, at_ms),
                Event::Facts { from, facts, wants_answer } => self.receive(node, from, facts, wants_answer),
                Event::Dispatch(peer, address) => self.dispatch(node, peer, address),
                Event::Asked(question) => self.answer(node, question),
                Event::Answered(question, holder) => self.conclude(node, question, holder),
            }
        }
        self.now_ms = end_ms;
    }

    fn disturb_node(&mut self) {
        let (node, longest_ms) = (self.rng.usize(..self.nodes.len()), [3_000, 20_000, 60_000][self.rng.usize(..3)]);
        let until_ms = (self.now_ms + self.rng.u64(longest_ms / 3..longest_ms)).min(self.busy_until);
        if self.nodes[node].down_until.is_some() {
            return;
        }
        let (what, end_ms) = match self.rng.u8(..9) {
            0 | 1 => return self.crash(node, until_ms),
            2 => ("has stalled workers", &mut self.nodes[node].stalls_until),
            3 => ("has a stalled committer", &mut self.nodes[node].disk_stalls_until),
            4 | 5 => ("loses questions", &mut self.nodes[node].deaf_until),
            _ => ("is cut off from its peers", &mut self.nodes[node].apart_until),
        };
        *end_ms = until_ms.max(*end_ms);
        self.note(format_args!("node {node} {what} until {until_ms}"));
        // A fault matters most if a client leaves a shared address during it.
        if self.is_crowded && self.rng.bool() {
            self.depart_from(node);
        }
    }

    pub(super) fn crash(&mut self, node: usize, until_ms: u64) {
        self.note(format_args!("node {node} crashes"));
        // If the whole machine vanishes, clients take up to 22 s to notice that, and some vanish with it.
        let unaware_ms = if self.rng.bool() { 22_000 } else { 2_000 };
        for number in 0..self.history.connections.len() {
            let connection = &self.history.connections[number];
            if connection.node == node && connection.closed_ms == NEVER {
                let client = connection.client;
                self.cut(number, unaware_ms);
                self.history.connections[number].closed_ms = self.now_ms;
                if self.one_in(3) {
                    self.end(client);
                }
            }
        }
        self.nodes[node].down_until = Some(until_ms);
        self.events.retain(|_, (at, _)| *at != node);
    }

    /// Lets `event` happen on `node` within `longest_ms`.
    pub(super) fn later(&mut self, node: usize, longest_ms: u64, event: Event) {
        self.serial += 1;
        self.events.insert((self.now_ms + self.rng.u64(1..=longest_ms), self.serial), (node, event));
    }

    pub(super) fn stamp(&mut self, node: usize) -> Stamp {
        self.stamp_us = (self.stamp_us + 50).max(self.now_ms * 1_000);
        Stamp { time_us: self.stamp_us, node: node as u32 }
    }

    pub(super) fn one_in(&mut self, count: u32) -> bool {
        self.rng.u32(..count) == 0
    }

    /// Picks a node for a request. Returns `None` if that node doesn't answer.
    pub(super) fn pick_node(&mut self) -> Option<usize> {
        Some(self.rng.usize(..self.nodes.len())).filter(|node| self.nodes[*node].serves(self.now_ms))
    }

    pub(super) fn note(&mut self, text: Arguments<'_>) {
        if let Some(trace) = &mut self.trace {
            trace.push(format!("{} {text}", self.now_ms));
        }
    }

    pub(super) fn check(&mut self, node: usize, address: usize) {
        let shown = self.nodes[node].shown[address];
        if let Err(Violation { rule, text }) = self.oracle.judge(&self.history, node, address, shown) {
            self.fail(rule, format_args!("address {address}: node {node} {text}"));
        }
    }

    pub(super) fn fail(&mut self, rule: u8, text: Arguments<'_>) {
        self.violation.get_or_insert(Violation { rule, text: format!("{text} (at {})", self.now_ms) });
    }
}
