use super::*;
use crate::commit::direct;
use crate::health::expiry::Expiry;
use crate::model::InstanceKey;
use crate::model::command::Command;
use crate::model::fact::Stamp;
use crate::model::fixtures::{instance_row, key};
use crate::model::journal::Ending;

/// The network fails at this time.
const START_MS: u64 = 1_000_000;

/// A node whose remote clients, which send heartbeats, fall silent. Each has a service of its own.
struct Node {
    registry: Registry,
    watch: Watch,
    expiry: Expiry,
    now_ms: u64,
    /// The instances on the node's own machine, which go on sending heartbeats.
    locals: Vec<InstanceKey>,
}

fn remote(number: usize) -> InstanceKey {
    key(&format!("g@@{number}"), "203.0.113.7")
}

impl Node {
    fn with(remotes: usize) -> Self {
        let registry = Registry::default();
        registry.hearing().isolation.note_request(START_MS);
        let watch = Watch { answers: |_| false, ..Watch::new(&registry, Reach::default(), 100_000) };
        let expiry = Expiry::new(START_MS, true, None);
        let mut node = Self { registry, watch, expiry, now_ms: START_MS, locals: Vec::new() };
        (0..remotes).for_each(|number| node.add(&remote(number), true, START_MS));
        node
    }

    fn add(&mut self, key: &InstanceKey, is_remote: bool, heard_ms: u64) {
        self.registry.apply(instance_row(key.clone(), Instance::default()), heard_ms, true);
        let found = self.registry.look_up(key);
        let slot = found.slot.unwrap();
        self.registry.note_origin(&slot, is_remote);
        self.expiry.watch(&self.registry, found.service.unwrap(), slot, START_MS);
    }

    fn tick(&mut self) {
        self.now_ms += 50;
        self.locals.iter().for_each(|key| self.registry.find(key).unwrap().touch(self.now_ms));
        while matches!(&self.watch.phase, Phase::Trying(attempts) if !attempts.iter().all(JoinHandle::is_finished)) {
            std::thread::yield_now();
        }
        self.watch.tick(&self.registry, self.now_ms);
        for command in self.expiry.tick(&self.registry, self.now_ms, true, &|_| true).commands {
            direct::carry_out(&self.registry, command, Stamp::default(), self.now_ms).outcome.unwrap();
        }
    }

    /// Lets a heartbeat of a remote instance through at this second.
    fn hears(&mut self, key: &InstanceKey, second: u64) {
        while self.now_ms < START_MS + second * 1_000 {
            self.tick();
        }
        let slot = self.registry.find(key).unwrap();
        self.registry.hearing().isolation.note_request(self.now_ms);
        slot.touch(self.now_ms);
        self.registry.note_origin(&slot, true);
    }

    /// Returns the second in which an instance is no longer healthy. Another machine sends a request in each of `requests`.
    fn loses(&mut self, key: &InstanceKey, requests: &[u64]) -> u64 {
        while self.registry.find(key).is_some_and(|slot| slot.instance().healthy) {
            self.tick();
            assert!(self.now_ms < START_MS + 200_000, "the instance stays for ever");
            if requests.iter().any(|second| self.now_ms == START_MS + second * 1_000) {
                self.registry.hearing().isolation.note_request(self.now_ms);
            }
        }
        (self.now_ms - START_MS) / 1_000
    }
}

#[test]
fn an_isolation_keeps_instances_until_a_request_or_its_limit() {
    assert_eq!(Node::with(3).loses(&remote(0), &[60]), 60 + 16);
    assert!(matches!(Node::with(3).loses(&remote(0), &[]), 116 | 117));
}

#[test]
fn only_an_isolation_that_a_request_has_ended_gets_an_all_clear() {
    let ending = |node: &Node| node.registry.hearing().isolation.ending();
    let mut node = Node::with(3);
    node.loses(&remote(0), &[60]);
    assert_eq!(ending(&node), Ending::Well);

    let mut node = Node::with(3);
    node.loses(&remote(0), &[]);
    node.registry.hearing().isolation.note_request(node.now_ms);
    assert_eq!(ending(&node), Ending::TimeLimit);

    node.registry = Registry::default();
    assert_eq!(ending(&node), Ending::Off);
    node.registry.begin(START_MS);
    Watch::new(&node.registry, Reach::default(), 100_000);
    assert_eq!(ending(&node), Ending::Restart);
}

#[test]
fn a_monitor_keeps_no_dead_instance() {
    assert_eq!(Node::with(3).loses(&remote(0), &[20, 35, 50, 65, 80]), 20 + 16);
    assert_eq!(Node::with(3).loses(&remote(0), &[5, 10, 15, 20]), 16);
}

#[test]
fn one_heartbeat_after_an_isolation_lets_all_instances_count_for_the_next_one() {
    let mut node = Node::with(3);
    node.hears(&remote(1), 30);
    assert_eq!(node.loses(&remote(0), &[80]), 80 + 16);

    let mut node = Node::with(3);
    node.hears(&remote(1), 30);
    node.hears(&remote(1), 55);
    assert_eq!(node.loses(&remote(0), &[75, 95]), 75 + 16, "nobody is heard after the third isolation");
}

#[test]
fn a_link_that_fails_again_and_again_keeps_no_dead_instance() {
    let mut node = Node::with(3);
    [25, 50, 75, 100, 112].into_iter().for_each(|second| node.hears(&remote(1), second));
    assert_eq!(node.loses(&remote(0), &[]), 100 + 16);
}

/// Returns a node that has restored three remote instances, and presumes the last ones dead.
fn restarted(presumed: usize) -> Node {
    let mut node = Node::with(0);
    node.registry = Registry::default();
    node.registry.begin(START_MS);
    node.watch = Watch { answers: |_| false, ..Watch::new(&node.registry, Reach::default(), 100_000) };
    (0..3).for_each(|number| node.add(&remote(number), true, 0));
    for key in (3 - presumed..3).map(remote) {
        let presume = Command::Presume { key, last_beat_ms: 0, cause: Presumption::Restored };
        direct::carry_out(&node.registry, presume, Stamp::default(), START_MS).outcome.unwrap();
    }
    node
}

#[test]
fn a_node_that_has_heard_nobody_since_its_start_can_be_isolated() {
    assert_eq!(restarted(0).loses(&remote(0), &[60]), 60 + 16);
    assert_eq!(restarted(2).loses(&remote(0), &[60]), 60 + 16, "those that wait for their client count too");
}

#[test]
fn instances_that_wait_for_their_client_cause_no_other_isolation() {
    assert_eq!(restarted(2).loses(&remote(0), &[1]), 16, "the node has had a network");
    let mut node = restarted(3);
    while node.registry.find(&remote(0)).is_some() {
        node.tick();
        assert!(!node.registry.hearing().isolation.is_isolated(), "after a long downtime, no caller loses anything");
    }
}

#[test]
fn an_isolation_needs_all_its_conditions() {
    assert_eq!(Node::with(2).loses(&remote(0), &[]), 16, "too few instances");
    let mut node = Node::with(2);
    node.add(&remote(2), false, START_MS);
    assert_eq!(node.loses(&remote(0), &[]), 16, "the third one was only heard once");
    let mut node = Node::with(3);
    node.watch.answers = |_| true;
    assert_eq!(node.loses(&remote(0), &[]), 16, "the machine answers");
    let mut node = Node::with(3);
    node.watch.reach.networks = vec!["10.0.0.0/8".parse().unwrap()];
    assert_eq!(node.loses(&remote(0), &[]), 16, "no address may be tried");
}

#[test]
fn an_instance_that_is_due_early_waits_for_the_finding() {
    let mut node = Node::with(2);
    node.add(&remote(2), true, START_MS - 9_000);
    assert_eq!(node.loses(&remote(2), &[60]), 60 + 16);
}

#[test]
fn a_service_with_a_living_instance_loses_its_silent_ones() {
    let mut node = Node::with(3);
    let local = InstanceKey { ip: "127.0.0.1".into(), ..remote(0) };
    node.add(&local, false, START_MS);
    node.locals.push(local);
    assert_eq!(node.loses(&remote(0), &[]), 16);
    assert_eq!(node.loses(&remote(1), &[60]), 60 + 16);
}
