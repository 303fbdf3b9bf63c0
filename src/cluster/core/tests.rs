//! Tests of the core with several nodes in one process. Requests are answered at once, and commands run immediately.

mod claims;
mod nacos;
mod rounds;

use std::collections::VecDeque;

use super::*;
use crate::commit::direct::carry_out;
use crate::model::fact::{Stamp, Version};
use crate::model::fixtures::{instance_row, instances_in, key, tombstone, with_metadata};
use crate::model::member::Extend;
use crate::model::{Instance, InstanceKey};
use crate::registry::Service;

/// When all nodes start, in ms on the simulated monotonic clock.
const START_MS: u64 = 1_000_000;

/// Creates an instance that was last changed at `time_us`, a time in microseconds.
fn live(time_us: u64, weight: f64) -> Instance {
    Instance { weight, version: Version::new(Stamp { time_us, node: 1 }), ..Instance::default() }
}

struct Node {
    core: Core,
    registry: Arc<Registry>,
    members: Arc<Members>,
    address: Arc<str>,
}

impl Node {
    /// Creates the node at `own` with the given instances, in a cluster with the nacre nodes at `others`.
    fn new(own: &str, others: &[&str], facts: &[(InstanceKey, Instance)]) -> Self {
        let member = |address: &str| {
            let (host, port) = address.split_once(':').unwrap();
            Member::new(host, port.parse().unwrap())
        };
        let members = Arc::new(Members::new(member(own), others.iter().map(|other| member(other)), 3));
        for other in others {
            let extend = crate::model::fixtures::report_of_level(crate::model::format::KNOWN);
            members.note_report(other, extend, 1);
        }
        let registry = Arc::new(Registry::of_member());
        registry.begin(START_MS);
        for (key, instance) in facts {
            registry.apply(instance_row(key.clone(), instance.clone()), 0, false);
        }
        let core = Core::new(Settings::default(), members.clone(), registry.clone(), !facts.is_empty(), at(0));
        Self { core, registry, members, address: own.into() }
    }

    /// Returns all instances of the node with their versions, ordered by key.
    fn facts(&self) -> Vec<(InstanceKey, Instance, Version)> {
        instances_in(self.registry.rows())
    }

    fn run(&self, command: Command, now: Now) -> Result<Outcome> {
        carry_out(&self.registry, command, Stamp { time_us: now.cluster_us, node: 1 }, now.awake_ms).outcome
    }
}

/// Returns the time `ms` milliseconds after the start.
fn at(ms: u64) -> Now {
    Now { awake_ms: START_MS + ms, cluster_us: (1_700_000_000_000 + ms) * 1_000, wall_ms: 1_700_000_000_000 + ms }
}

/// A cluster of nodes in this process, which exchange requests without a network.
struct Cluster {
    nodes: Vec<Node>,
    now: Now,
    /// All requests between the nodes, with their answers.
    said: Vec<(Sync, Answer)>,
}

impl Cluster {
    fn of(nodes: Vec<Node>) -> Self {
        Self { nodes, now: at(0), said: Vec::new() }
    }

    /// Lets time pass in steps of 100 ms.
    fn run(&mut self, ms: u64) {
        for _ in 0..ms / 100 {
            self.now = at(self.now.awake_ms - START_MS + 100);
            for number in 0..self.nodes.len() {
                let actions = self.nodes[number].core.tick(self.now);
                self.carry_out(number, actions);
            }
        }
    }

    fn carry_out(&mut self, number: usize, actions: Vec<Action>) {
        let mut waiting: VecDeque<(usize, Action)> = actions.into_iter().map(|action| (number, action)).collect();
        while let Some((number, action)) = waiting.pop_front() {
            let more = match action {
                Action::Run { id, command } => {
                    let outcome = self.nodes[number].run(command, self.now);
                    self.nodes[number].core.carried_out(id, outcome, self.now)
                }
                Action::Call { id, to, request } => {
                    let (answer, theirs) = self.ask(number, &to, request);
                    let other = self.nodes.iter().position(|node| node.address == to).unwrap();
                    // As in a real cluster, the commands that follow from a request take effect before the answer is
                    // sent.
                    self.carry_out(other, theirs);
                    self.nodes[number].core.answered(id, Ok(answer), self.now)
                }
            };
            waiting.extend(more.into_iter().map(|action| (number, action)));
        }
    }

    fn ask(&mut self, from: usize, to: &str, request: Request) -> (Answer, Vec<Action>) {
        let from = self.nodes[from].address.clone();
        let node = self.nodes.iter_mut().find(|node| *node.address == *to).unwrap();
        match request {
            Request::Own => (Answer::Member(Box::new(node.members.own())), Vec::new()),
            Request::Sync(sync) => {
                let (answer, actions) = node.core.handle(Some(&from), Request::Sync(sync.clone()), self.now);
                self.said.push((sync, answer.clone()));
                (answer, actions)
            }
            _ => (Answer::Known(true), Vec::new()),
        }
    }
}
