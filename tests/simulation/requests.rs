//! Requests from clients. As in the HTTP server of nacre, a node handles a request itself or forwards it to the owner
//! of the service.

use nacre::internals::cluster::{Failure, Owner};
use nacre::internals::model::{Command, Facts, InstanceKey, Stamp};

use crate::broken_rule::BrokenRule;
use crate::client::{self, BEAT_MS, Client, Goal, Op, PATIENCE_MS, PAUSE_MS, Reply};
use crate::node::{FollowUp, Job, address};
use crate::world::{Body, ClientRequest, Event, Response, World};

/// How long a node waits for the answer to a forwarded request, in milliseconds.
const FORWARD_MS: u64 = 2_000;

/// A client's request on its way through the nodes. The nodes continue with it even when the client has stopped
/// waiting.
#[derive(Clone)]
pub(crate) struct Task {
    pub(crate) ask: u64,
    op: Op,
    key: InstanceKey,
    /// The stamp from the node that received the request first.
    stamp: Stamp,
    /// How many times this node had heard from the owner when it forwarded the request. A later refusal is compared
    /// with this number.
    heard: u64,
}

impl World {
    /// Lets the client send its next request, unless it is still waiting for an answer.
    pub(crate) fn act(&mut self, number: usize) {
        let client = &self.clients[number];
        let (Some(op), None) = (client.next(), client.ask) else { return };
        self.next += 1;
        let ask = self.next;
        let node = client.server;
        self.clients[number].ask = Some(ask);
        let request = ClientRequest { client: number, node, op, tries: 0 };
        self.asks.insert(ask, request);
        let delay_ms = self.rng.u64(1..4);
        self.push(self.at + delay_ms, Event::ClientRequest(ask, request));
        self.push(self.at + PATIENCE_MS, Event::Replied(ask, None));
    }

    /// A node receives the request of a client.
    pub(crate) fn serve(&mut self, ask: u64, ClientRequest { node, client, op, .. }: ClientRequest) {
        if !self.nodes[node].listens() {
            return self.push(self.at + 1, Event::Replied(ask, None));
        }
        let is_old = op != Op::Beat && self.nodes[node].reads_backlog(self.at);
        if is_old || !self.nodes[node].serves() || self.nodes[node].closed {
            return self.push(self.at + 1, Event::Replied(ask, Some(Reply::Unavailable)));
        }
        let (key, stamp) = (self.clients[client].key.clone(), self.nodes[node].stamp(self.at));
        self.route(node, Task { ask, op, key, stamp, heard: 0 });
    }

    /// Forwards the request to the owner of the service, or handles it here.
    fn route(&mut self, node: usize, mut task: Task) {
        let Some(asked) = self.asks.get_mut(&task.ask) else { return self.handle(node, &task, None) };
        asked.tries += 1;
        let may_go_on = asked.tries <= 3;
        let Some(owner) = self.nodes[node].owner(&task.key.service).filter(|_| may_go_on) else {
            return self.handle(node, &task, None);
        };
        let now_ms = self.nodes[node].now(self.at).awake_ms;
        let process = self.nodes[node].process.as_ref().unwrap();
        task.heard = process.members.heard(&address(owner));
        if task.op == Op::Beat
            && let Some(slot) = process.registry.find(&task.key)
        {
            slot.touch(now_ms);
        }
        self.send(node, owner, FORWARD_MS, Body::Forward(task));
    }

    /// Continues after a forwarded request was answered or has failed.
    pub(crate) fn forwarded(&mut self, node: usize, task: Task, to: usize, result: Result<Response, Failure>) {
        let now_ms = self.nodes[node].now(self.at).awake_ms;
        let members = self.nodes[node].process.as_ref().unwrap().members.clone();
        match result {
            Ok(Response::Reply(Reply::NotFound, _)) if self.broken_rule != BrokenRule::OwnCopyIsIgnored => {
                self.handle(node, &task, None);
            }
            Ok(Response::Reply(Reply::Unavailable, _)) => self.handle(node, &task, None),
            Ok(Response::Reply(reply, facts)) if facts.is_empty() => {
                self.send_reply(task.ask, None, reply, Facts::default())
            }
            Ok(Response::Reply(_, facts)) => {
                let then = FollowUp::Reply { ask: task.ask, via: None, key: task.key };
                self.enqueue(node, Job { command: Some((Command::Merge(facts), task.stamp)), then });
            }
            Ok(Response::Answer(_)) => unreachable!(),
            Err(Failure::Refused) => {
                members.note_refusal(&address(to), task.heard, now_ms);
                self.route(node, task);
            }
            Err(_) => {
                members.note_failure(&address(to), now_ms);
                if self.broken_rule == BrokenRule::NoFallbackWithoutOwner {
                    return self.send_reply(task.ask, None, Reply::Unavailable, Facts::default());
                }
                self.handle(node, &task, None);
            }
        }
    }

    /// Handles the request on this node.
    pub(crate) fn handle(&mut self, node: usize, task: &Task, via: Option<u64>) {
        let Task { ask, op, key, stamp, .. } = task.clone();
        let now = self.nodes[node].now(self.at);
        let is_known = matches!(op, Op::Register(_)) || self.nodes[node].has(&key).is_some();
        if let Some(client) = self.clients.iter_mut().find(|client| client.key == key && is_known) {
            client.heard_on[node] = self.at;
        }
        let command = match op {
            Op::Register(version) => Command::Register(key.clone(), client::instance(version)),
            Op::Deregister => Command::Deregister(key.clone()),
            Op::Beat => {
                let process = self.nodes[node].process.as_mut().unwrap();
                let Some(slot) = process.registry.find(&key) else {
                    self.log(|| format!("node {node}: no {} of {}", key.ip, key.service.name));
                    return self.send_reply(ask, via, Reply::NotFound, Facts::default());
                };
                slot.touch(now.awake_ms);
                // This node doesn't own the service. It only handles the beat because the owner was unreachable or
                // doesn't know the instance, so it has to replicate the beat.
                if process.members.ownership().owner(&key.service.name) != Owner::Here {
                    process.core.note(&key, now);
                }
                if slot.with(|instance| instance.healthy) {
                    return self.send_reply(ask, via, Reply::Done, Facts::default());
                }
                Command::TurnHealthy(key.clone())
            }
        };
        if op != Op::Beat {
            self.log(|| format!("node {node}: {op:?} of {}", key.ip));
        }
        let stamps = via.is_some() && self.broken_rule == BrokenRule::OwnerStampsForwards;
        let stamp = if stamps { self.nodes[node].stamp(self.at) } else { stamp };
        self.enqueue(node, Job { command: Some((command, stamp)), then: FollowUp::Reply { ask, via, key } });
    }

    pub(crate) fn send_reply(&mut self, ask: u64, via: Option<u64>, reply: Reply, facts: Facts) {
        match via {
            Some(call) => self.send_response(call, Response::Reply(reply, facts)),
            None => self.push(self.at + 1, Event::Replied(ask, Some(reply))),
        }
    }

    /// A client receives the answer to its request, or gives up waiting.
    pub(crate) fn replied(&mut self, ask: u64, reply: Option<Reply>) {
        let Some(ClientRequest { client: number, op, node, .. }) = self.asks.remove(&ask) else { return };
        let (at, nodes, unsure_until) = (self.at, self.nodes.len(), self.lost_ms + PATIENCE_MS);
        if reply == Some(Reply::NotFound) {
            self.note_unknown(number, node);
        }
        let client = &mut self.clients[number];
        client.ask = None;
        if client.goal == Goal::Dead {
            return;
        }
        let mut again_ms = 1;
        match (reply, op) {
            (Some(Reply::Done), op) => {
                client.attempts = 0;
                match op {
                    Op::Register(version) => {
                        if client.since_ms == 0 {
                            client.since_ms = at;
                        }
                        client.acked = Some(version);
                        (client.acked_ms, client.unsure) = (at, at < unsure_until);
                        client.heard_ms = at;
                    }
                    Op::Beat => client.heard_ms = at,
                    Op::Deregister => {
                        (client.ended_ms, client.acked) = (at, None);
                        client.unsure = at < unsure_until;
                    }
                }
                if client.acked == Some(client.version) {
                    again_ms = BEAT_MS;
                }
            }
            (Some(Reply::NotFound), _) => {
                client.attempts = 0;
                client.acked = None;
                client.again += 1;
                self.log(|| format!("client {number} has to register again"));
            }
            (Some(Reply::Unavailable) | None, _) => {
                client.server = (client.server + 1) % nodes;
                client.attempts += 1;
                if client.attempts.is_multiple_of(nodes) {
                    again_ms = PAUSE_MS;
                }
            }
        }
        self.push(at + again_ms, Event::Client(number));
    }

    /// Changes what a client wants.
    pub(crate) fn change_client(&mut self, number: usize, change: impl FnOnce(&mut Client)) {
        let client = &mut self.clients[number];
        change(client);
        if client.goal == Goal::Dead && client.ended_ms == 0 {
            client.ended_ms = self.at;
        }
        let (goal, version, server) = (client.goal, client.version, client.server);
        self.log(|| format!("client {number}: {goal:?} {version} through {server}"));
        self.push(self.at, Event::Client(number));
    }
}
