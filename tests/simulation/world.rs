//! The whole simulated cluster with its clients. All events are in one queue and are handled in the order of their
//! times.

use std::collections::BTreeMap;

use fastrand::Rng;
use nacre::internals::cluster::{Action, Answer, Failure, Request, Share, Sync};
use nacre::internals::model::{Command, Facts};

use crate::broken_rule::BrokenRule;
use crate::client::{Client, Goal, Op, Reply};
use crate::faults::{Fault, Scenario, Schedule};
use crate::network::Network;
use crate::node::{Done, FollowUp, Job, Node, address, node_at};
use crate::requests::Task;

/// The interval at which a node does its regular work, in milliseconds.
const TICK_MS: u64 = 100;
/// A node has replicated a change after this time, in milliseconds, if its peers are reachable. [`Scenario::Chaos`]
/// gives no such guarantee.
const TOLD_MS: u64 = 300;
/// The longest time until a starting node accepts connections, in milliseconds.
const MAX_OPENING_MS: u64 = 150;
const CLIENTS_OF_A_SERVICE: usize = 3;
/// The largest error of a wall clock, in milliseconds.
const SKEW_MS: i64 = 300_000;
/// The trace of a run keeps at most this many lines.
const MAX_TRACE: usize = 20_000;

/// Something that happens at a certain time.
pub(crate) enum Event {
    Tick {
        node: usize,
        epoch: u32,
    },
    Listen {
        node: usize,
        epoch: u32,
    },
    Commit {
        node: usize,
        epoch: u32,
    },
    Arrive(u64),
    /// The answer to a call arrives, together with the cluster time of the node that sent it.
    Return(u64, Result<Response, Failure>, u64),
    TimeOut(u64),
    /// A node reads a request, whose client may have given up by then.
    ClientRequest(u64, ClientRequest),
    Replied(u64, Option<Reply>),
    Client(usize),
}

/// The answer of a node to a call from another node.
pub(crate) enum Response {
    Answer(Answer),
    /// The answer to a forwarded request, with what the owner knows about the instance.
    Reply(Reply, Facts),
}

/// The content of a call between nodes.
pub(crate) enum Body {
    Core { id: u64, request: Request },
    Forward(Task),
}

/// A call from one node to another.
struct Call {
    from: usize,
    epoch: u32,
    to: usize,
    arrived: bool,
    /// Whether the sender still waits for an answer. The message may arrive even if it doesn't.
    waits: bool,
    /// The cluster time of the sender when it sent the call.
    time_us: u64,
    body: Body,
}

/// A client's request that wasn't answered yet.
#[derive(Clone, Copy)]
pub(crate) struct ClientRequest {
    pub(crate) client: usize,
    pub(crate) node: usize,
    pub(crate) op: Op,
    pub(crate) tries: u32,
}

/// Number of calls between nodes, by their type.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Counts {
    pub(crate) reports: u64,
    pub(crate) comparisons: u64,
    pub(crate) changes: u64,
    pub(crate) others: u64,
}

pub(crate) struct World {
    pub(crate) at: u64,
    pub(crate) nodes: Vec<Node>,
    pub(crate) clients: Vec<Client>,
    pub(crate) network: Network,
    pub(crate) trace: Vec<String>,
    pub(crate) counts: Counts,
    /// Violations that were noticed while answering clients.
    pub(crate) faults: Vec<String>,
    /// For each pair of nodes, since when they can reach each other. `u64::MAX` means that they can't.
    linked_ms: Vec<u64>,
    pub(crate) rng: Rng,
    services: usize,
    scenario: Scenario,
    pub(crate) broken_rule: BrokenRule,
    queue: BTreeMap<(u64, u64), Event>,
    parked: Vec<(usize, Event)>,
    pub(crate) next: u64,
    calls: BTreeMap<u64, Call>,
    pub(crate) asks: BTreeMap<u64, ClientRequest>,
    /// The last time when a node lost its data for good.
    pub(crate) lost_ms: u64,
}

impl World {
    pub(crate) fn new(seed: u64, schedule: &Schedule, broken_rule: BrokenRule) -> Self {
        let mut rng = Rng::with_seed(seed);
        let all = schedule.nodes + schedule.more_nodes;
        let listed: Vec<usize> = (0..schedule.nodes).collect();
        let mut nodes = Vec::new();
        for number in 0..all {
            nodes.push(Node::new(number, rng.i64(-SKEW_MS..=SKEW_MS), listed.clone(), broken_rule));
        }
        let mut world = Self {
            at: 0,
            nodes,
            clients: Vec::new(),
            network: Network::new(all),
            trace: Vec::new(),
            counts: Counts::default(),
            faults: Vec::new(),
            linked_ms: vec![u64::MAX; all * all],
            rng,
            services: schedule.services,
            scenario: schedule.scenario,
            broken_rule,
            queue: BTreeMap::new(),
            parked: Vec::new(),
            next: 0,
            calls: BTreeMap::new(),
            asks: BTreeMap::new(),
            lost_ms: 0,
        };
        for node in listed {
            world.start(node);
        }
        for number in 0..schedule.services * CLIENTS_OF_A_SERVICE {
            let server = world.rng.usize(0..schedule.nodes);
            // Some clients come before the nodes are ready to serve them.
            world.add_client(number, schedule.services, server, 8_000);
        }
        world
    }

    pub(crate) fn add_client(&mut self, number: usize, services: usize, server: usize, within_ms: u64) {
        self.clients.push(Client::new(number, services, server, self.nodes.len()));
        let at = self.at + self.rng.u64(0..within_ms);
        self.push(at, Event::Client(self.clients.len() - 1));
    }

    pub(crate) fn log(&mut self, line: impl FnOnce() -> String) {
        if self.trace.len() < MAX_TRACE {
            self.trace.push(format!("{:>7} {}", self.at, line()));
        }
    }

    pub(crate) fn push(&mut self, at: u64, event: Event) {
        self.next += 1;
        self.queue.insert((at, self.next), event);
    }

    /// Handles all events up to the time `until`.
    pub(crate) fn run_until(&mut self, until: u64) {
        while let Some(entry) = self.queue.first_entry() {
            let at = entry.key().0;
            if at > until {
                break;
            }
            let event = entry.remove();
            self.at = at;
            self.handle_event(event);
        }
        self.at = until;
        self.note_links();
    }

    /// The node at which an event happens. If this node hangs, the event has to wait.
    fn node_of(&self, event: &Event) -> Option<usize> {
        match event {
            Event::Tick { node, .. } | Event::Listen { node, .. } | Event::Commit { node, .. } => Some(*node),
            Event::Arrive(call) => self.calls.get(call).map(|sent| sent.to),
            Event::Return(call, ..) | Event::TimeOut(call) => self.calls.get(call).map(|sent| sent.from),
            Event::ClientRequest(_, request) => Some(request.node),
            Event::Replied(..) | Event::Client(_) => None,
        }
    }

    fn handle_event(&mut self, event: Event) {
        if let Some(node) = self.node_of(&event).filter(|node| self.nodes[*node].hung) {
            self.parked.push((node, event));
            return;
        }
        match event {
            Event::Tick { node, epoch } => self.tick(node, epoch),
            Event::Listen { node, epoch } => self.listen(node, epoch),
            Event::Commit { node, epoch } => self.commit(node, epoch),
            Event::Arrive(call) => self.arrive(call),
            Event::Return(call, result, time_us) => self.receive_response(call, result, time_us),
            Event::TimeOut(call) => self.receive_response(call, Err(Failure::Broken("timed out".into())), 0),
            Event::ClientRequest(ask, request) => self.serve(ask, request),
            Event::Replied(ask, reply) => self.replied(ask, reply),
            Event::Client(client) => self.act(client),
        }
    }

    // Processes of nodes

    pub(crate) fn start(&mut self, node: usize) {
        self.nodes[node].start(self.at);
        let epoch = self.nodes[node].epoch;
        self.push(self.at + 1, Event::Tick { node, epoch });
        // A starting node sends its first calls before its own port is open.
        let opens_at = self.at + self.rng.u64(1..MAX_OPENING_MS);
        self.push(opens_at, Event::Listen { node, epoch });
    }

    fn listen(&mut self, node: usize, epoch: u32) {
        if self.nodes[node].epoch != epoch {
            return;
        }
        let now = self.nodes[node].now(self.at);
        let Some(process) = &mut self.nodes[node].process else { return };
        process.listens = true;
        let actions = process.core.serve(now);
        self.perform(node, actions, None);
    }

    fn tick(&mut self, node: usize, epoch: u32) {
        if self.nodes[node].epoch != epoch {
            return;
        }
        let at = self.at;
        self.push(at + TICK_MS, Event::Tick { node, epoch });
        let verdicts = self.nodes[node].advance_to(at);
        for command in verdicts.commands {
            let stamp = self.nodes[node].stamp(at);
            self.enqueue(node, Job { command: Some((command, stamp)), then: FollowUp::Nothing });
        }
        let now = self.nodes[node].now(at);
        let Some(process) = &mut self.nodes[node].process else { return };
        verdicts.silent.iter().for_each(|key| process.core.note(key, now));
        let actions = process.core.tick(now);
        self.perform(node, actions, None);
    }

    pub(crate) fn enqueue(&mut self, node: usize, job: Job) {
        let lasts_ms = self.rng.u64(0..4);
        let at = self.at.max(self.nodes[node].stalled_until);
        let Some(process) = &mut self.nodes[node].process else { return };
        process.jobs.push_back(job);
        process.busy_until = process.busy_until.max(at) + lasts_ms;
        let (until, epoch) = (process.busy_until, self.nodes[node].epoch);
        self.push(until, Event::Commit { node, epoch });
    }

    fn commit(&mut self, node: usize, epoch: u32) {
        if self.nodes[node].epoch != epoch {
            return;
        }
        let until = self.nodes[node].stalled_until;
        if self.at < until {
            return self.push(until, Event::Commit { node, epoch });
        }
        let Some(Done { then, outcome, removed }) = self.nodes[node].commit(self.at) else { return };
        for (key, is_silent) in removed {
            let cause = if is_silent { "expired" } else { "removed" };
            self.log(|| format!("node {node}: {cause} {} of {}", key.ip, key.service.name));
        }
        match then {
            FollowUp::Nothing => {}
            FollowUp::CarriedOut(id) => {
                let now = self.nodes[node].now(self.at);
                let actions = self.nodes[node].process.as_mut().unwrap().core.carried_out(id, outcome, now);
                self.perform(node, actions, None);
            }
            FollowUp::Answer(call, answer) => self.send_response(call, Response::Answer(answer)),
            FollowUp::Reply { ask, via, key } => {
                let facts = if via.is_some() { self.nodes[node].facts(&key) } else { Facts::default() };
                self.send_reply(ask, via, Reply::Done, facts);
            }
        }
    }

    /// Carries out what the replication core has asked for. If commands are among this, `answer` is sent after them.
    fn perform(&mut self, node: usize, actions: Vec<Action>, answer: Option<(u64, Answer)>) {
        let mut has_to_wait = false;
        for action in actions {
            match action {
                Action::Call { id, to, request } => self.call(node, id, &to, request),
                Action::Run { id, command } => {
                    has_to_wait = true;
                    let stamp = self.nodes[node].stamp(self.at);
                    self.enqueue(node, Job { command: Some((command, stamp)), then: FollowUp::CarriedOut(id) });
                }
            }
        }
        match answer {
            Some((call, answer)) if has_to_wait => {
                self.enqueue(node, Job { command: None, then: FollowUp::Answer(call, answer) });
            }
            Some((call, answer)) => self.send_response(call, Response::Answer(answer)),
            None => {}
        }
    }

    // Calls between nodes

    fn call(&mut self, from: usize, id: u64, to: &str, request: Request) {
        let to = node_at(to);
        let wait_ms = match &request {
            Request::Report(_) => 2_500,
            Request::Own => 2_000,
            _ => 2_000 + self.rng.u64(0..8_000),
        };
        match &request {
            Request::Report(_) => self.counts.reports += 1,
            Request::Sync(Sync::Compare { .. }) => self.counts.comparisons += 1,
            Request::Sync(Sync::Change(_)) => self.counts.changes += 1,
            _ => self.counts.others += 1,
        }
        if !matches!(request, Request::Report(_)) {
            self.log(|| format!("{from} -> {to}: {}", crate::check::summary(&request)));
        }
        self.send(from, to, wait_ms, Body::Core { id, request });
    }

    pub(crate) fn send(&mut self, from: usize, to: usize, wait_ms: u64, body: Body) {
        self.next += 1;
        let call = self.next;
        let (epoch, time_us) = (self.nodes[from].epoch, self.nodes[from].cluster_us(self.at));
        self.calls.insert(call, Call { from, epoch, to, arrived: false, waits: true, time_us, body });
        if let Some(delay_ms) = self.network.carry(from, to, &mut self.rng) {
            self.push(self.at + delay_ms, Event::Arrive(call));
            if self.rng.u32(0..1_000) < self.network.twice {
                self.push(self.at + 3 * delay_ms, Event::Arrive(call));
            }
        } else if self.broken_rule == BrokenRule::CutsAreNotNoticed {
            self.push(self.at + 1, Event::Return(call, Err(Failure::Refused), 0));
        }
        self.push(self.at + wait_ms, Event::TimeOut(call));
    }

    /// A call arrives at a node, possibly after its sender has stopped waiting.
    fn arrive(&mut self, call: u64) {
        let Some(sent) = self.calls.get_mut(&call) else { return };
        let (from, to) = (sent.from, sent.to);
        if !self.nodes[to].listens() {
            self.respond(call, Err(Failure::Refused));
            return;
        }
        sent.arrived = true;
        self.nodes[to].see(sent.time_us, self.at);
        match &sent.body {
            Body::Forward(task) => {
                let task = task.clone();
                if self.nodes[to].serves() {
                    self.handle(to, &task, Some(call));
                } else {
                    self.send_response(call, Response::Reply(Reply::Unavailable, Facts::default()));
                }
            }
            Body::Core { request, .. } => {
                let request = request.clone();
                self.asked(call, from, to, request);
            }
        }
    }

    /// A node answers a call about members or replication.
    fn asked(&mut self, call: u64, from: usize, to: usize, request: Request) {
        let now = self.nodes[to].now(self.at);
        let broken_rule = self.broken_rule;
        let process = self.nodes[to].process.as_mut().unwrap();
        let answer = match request {
            Request::Report(member) => {
                let known = process.members.note_report(&member.address(), member.extend, now.wall_ms);
                Answer::Known(known)
            }
            Request::Own => Answer::Member(Box::new(process.members.own())),
            Request::Sync(Sync::Compare { share: Share::ALL, .. })
                if broken_rule == BrokenRule::EmptyNodesAnswer && !process.core.has_data() =>
            {
                Answer::Differ(Vec::new())
            }
            Request::Sync(Sync::Repair(_)) if broken_rule == BrokenRule::NoRepair => Answer::Unknown,
            request => {
                if broken_rule == BrokenRule::AbsenceRemoves {
                    self.remove_absent(to, &request);
                }
                let process = self.nodes[to].process.as_mut().unwrap();
                let (answer, actions) = process.core.handle(Some(&address(from)), request, now);
                return self.perform(to, actions, Some((call, answer)));
            }
        };
        self.send_response(call, Response::Answer(answer));
    }

    /// Removes the instances that a peer didn't mention, which [`BrokenRule::AbsenceRemoves`] asks for.
    fn remove_absent(&mut self, node: usize, request: &Request) {
        let Request::Sync(Sync::Repair(services)) = request else { return };
        let mut absent = Vec::new();
        for service in self.nodes[node].process.as_ref().unwrap().registry.services() {
            let Some((_, entries)) = services.iter().find(|(number, _)| *number == service.number()) else { continue };
            let slots = service.slots().into_iter();
            let slots = slots.filter(|slot| entries.iter().all(|entry| entry.address != slot.address()));
            absent.extend(slots.map(|slot| slot.key(service.key())));
        }
        let stamp = self.nodes[node].stamp(self.at);
        for key in absent {
            self.enqueue(node, Job { command: Some((Command::Deregister(key), stamp)), then: FollowUp::Nothing });
        }
    }

    pub(crate) fn send_response(&mut self, call: u64, heard: Response) {
        self.respond(call, Ok(heard));
    }

    fn respond(&mut self, call: u64, result: Result<Response, Failure>) {
        let Some(sent) = self.calls.get(&call) else { return };
        let time_us = self.nodes[sent.to].cluster_us(self.at);
        if let Some(delay_ms) = self.network.carry(sent.to, sent.from, &mut self.rng) {
            self.push(self.at + delay_ms, Event::Return(call, result, time_us));
        }
    }

    fn receive_response(&mut self, call: u64, result: Result<Response, Failure>, time_us: u64) {
        let Some(sent) = self.calls.get_mut(&call) else { return };
        let (node, to, at) = (sent.from, sent.to, self.at);
        let is_awaited = std::mem::replace(&mut sent.waits, false);
        if !is_awaited || self.nodes[node].epoch != sent.epoch {
            return;
        }
        let forwarded = match &sent.body {
            Body::Core { id, .. } => Err(*id),
            Body::Forward(task) => Ok(task.clone()),
        };
        self.nodes[node].see(time_us, at);
        let now = self.nodes[node].now(at);
        match forwarded {
            Err(id) => {
                let result = match result {
                    Ok(Response::Answer(answer)) => Ok(answer),
                    Ok(Response::Reply(..)) => unreachable!(),
                    Err(failure) => Err(failure),
                };
                let actions = self.nodes[node].process.as_mut().unwrap().core.answered(id, result, now);
                self.perform(node, actions, None);
            }
            Ok(task) => self.forwarded(node, task, to, result),
        }
    }

    // Faults

    pub(crate) fn apply_fault(&mut self, fault: &Fault) {
        self.log(|| format!("{fault:?}"));
        match *fault {
            Fault::Crash(node) => self.crash(node),
            Fault::LoseStore(node) => {
                self.nodes[node].lose_store();
                for client in &mut self.clients {
                    (client.gone_on[node], client.listed_on[node]) = (false, false);
                }
                self.mark_unsure();
            }
            Fault::Start(node) if !self.nodes[node].is_running() => self.start(node),
            Fault::Start(_) => {}
            Fault::Stall(node, lasts_ms) => self.nodes[node].stalled_until = self.at + lasts_ms,
            Fault::Hang(node) => self.nodes[node].hung = self.nodes[node].is_running(),
            Fault::Resume(node) => {
                self.nodes[node].hung = false;
                let all = std::mem::take(&mut self.parked);
                let (own, others): (Vec<_>, Vec<_>) = all.into_iter().partition(|(of, _)| *of == node);
                self.parked = others;
                own.into_iter().for_each(|(_, event)| self.push(self.at, event));
            }
            Fault::Block(from, to) => self.network.block(from, to),
            Fault::Lossy(loss) => self.network.loss = loss,
            Fault::Slow(slow_ms) => self.network.slow_ms = slow_ms.max(2),
            Fault::Calm => self.network.calm(),
            Fault::Client(node) => self.add_client(self.clients.len(), self.services, node, 1),
            Fault::Move(client, server) => self.clients[client].server = server,
            Fault::Want(client, goal, server) => self.change_client(client, |client| {
                (client.goal, client.server) = (goal, server);
                client.version += u32::from(goal == Goal::Up);
            }),
            Fault::Join(node) => {
                let mut listed = self.listed();
                listed.push(node);
                self.list(listed);
                if !self.nodes[node].is_running() {
                    self.start(node);
                }
            }
            Fault::Close(node) => self.nodes[node].closed = true,
            Fault::Leave(node) => {
                let mut listed = self.listed();
                listed.retain(|other| *other != node);
                self.list(listed);
                self.crash(node);
                self.mark_unsure();
            }
        }
        self.note_links();
    }

    /// Updates since when each pair of nodes can reach each other.
    fn note_links(&mut self) {
        let size = self.nodes.len();
        for one in 0..size {
            for other in 0..size {
                let is_responsive = |node: usize| self.nodes[node].is_responsive(self.at) && self.nodes[node].serves();
                let are_listed = self.nodes[one].listed.contains(&other) && self.nodes[other].listed.contains(&one);
                let links = are_listed && is_responsive(one) && is_responsive(other) && self.network.links(one, other);
                let since = &mut self.linked_ms[one * size + other];
                *since = if links { (*since).min(self.at) } else { u64::MAX };
            }
        }
    }

    /// Checks an answer that says that an instance is unknown. It is wrong if a node within reach has the instance
    /// (rule 7 in section 10 of `spec/replication.md`).
    pub(crate) fn note_unknown(&mut self, number: usize, node: usize) {
        let client = &self.clients[number];
        if !client.is_live() || self.at - client.acked_ms < 1_000 {
            return;
        }
        let knows = |other: &usize| {
            self.linked_for(node, *other) >= crate::check::REACH_MS && self.nodes[*other].has(&client.key).is_some()
        };
        if let Some(other) = (0..self.nodes.len()).find(knows) {
            let fault = format!("at {} node {node} does not know {}, but node {other} does", self.at, client.key.ip);
            self.faults.push(fault);
        }
    }

    /// For how long two nodes have been able to reach each other, in milliseconds.
    pub(crate) fn linked_for(&self, one: usize, other: usize) -> u64 {
        self.at.saturating_sub(self.linked_ms[one * self.nodes.len() + other])
    }

    /// A node has lost its data for good. Marks all clients whose last change it may not have replicated yet.
    fn mark_unsure(&mut self) {
        let at = self.at;
        self.lost_ms = at;
        let told_ms = if self.scenario == Scenario::Chaos { u64::MAX } else { TOLD_MS };
        let late = |client: &&mut Client| client.acked_ms.max(client.ended_ms).saturating_add(told_ms) > at;
        self.clients.iter_mut().filter(late).for_each(|client| client.unsure = true);
    }

    fn crash(&mut self, node: usize) {
        self.nodes[node].crash();
        self.parked.retain(|(of, _)| *of != node);
        let broken: Vec<u64> =
            self.calls.iter().filter(|(_, f)| f.to == node && f.arrived).map(|(call, _)| *call).collect();
        for call in broken {
            self.respond(call, Err(Failure::Broken("connection reset".into())));
        }
        let gone: Vec<u64> = self.asks.iter().filter(|(_, ask)| ask.node == node).map(|(ask, _)| *ask).collect();
        gone.into_iter().for_each(|ask| self.push(self.at + 1, Event::Replied(ask, None)));
    }

    /// The nodes in the member list.
    pub(crate) fn listed(&self) -> Vec<usize> {
        let own = |node: &Node| node.listed.contains(&node.number);
        self.nodes.iter().filter(|node| own(node)).map(|node| node.number).collect()
    }

    fn list(&mut self, listed: Vec<usize>) {
        for node in &mut self.nodes {
            node.replace_members(listed.clone());
        }
    }
}
