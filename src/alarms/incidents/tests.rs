//! Plays stories of one service through the real commands, feed and board, on a simulated clock.

mod properties;

use std::collections::{BTreeMap, HashMap};

use super::*;
use crate::commit::direct::carry_out_into;
use crate::commit::feed::Feed;
use crate::model::command::Command;
use crate::model::configuration::Key;
use crate::model::journal::Subject;
use crate::model::mutes::Mutes;
use crate::model::swing::Report;
use crate::model::{Instance, InstanceKey, ServiceSettings, minimum};
use crate::registry::Registry;

const START_MS: u64 = 1_800_000_000_000;

fn service() -> ServiceKey {
    ServiceKey::new("prod", "G@@pay")
}

#[derive(Default)]
struct Node {
    registry: Registry,
    feed: Feed,
    /// The causes that a cluster would give to the latest falls of connected clients, by their ports.
    causes: HashMap<String, Why>,
    board: Board,
    memos: BTreeMap<String, String>,
    changes: Vec<Entry>,
    subscribers: usize,
    is_apart: bool,
    is_halted: bool,
    started_s: u64,
    alive_s: u64,
    unsettled_s: u64,
    seconds: u64,
    jumped_ms: u64,
    /// Each entry with its second. Those of one second share a message.
    told: Vec<String>,
}

impl Node {
    fn now(&self) -> Now {
        Now {
            ms: START_MS + self.seconds * 1_000 + self.jumped_ms,
            is_settled: self.seconds >= self.unsettled_s + 30,
            is_apart: self.is_apart,
            patience_ms: (self.started_s + 300).saturating_sub(self.seconds) * 1_000,
            outage_ms: 30_000,
            unstable_ms: 300_000,
            reduced_ms: 120_000,
        }
    }

    fn publish(&mut self, entries: &[Entry]) {
        for memo in self.board.take_memos(entries, 1, self.now().ms) {
            self.memos.remove(&memo.key);
            self.memos.extend(memo.value.map(|value| (memo.key, value)));
        }
        let short = |entry: &Entry| {
            let line = entry.to_string().replace(" prod/G/pay ", " ");
            line.replace(", its client was silent", " died").replace(", its process has ended", " died")
        };
        self.told.extend(entries.iter().map(|entry| format!("{} {}", self.seconds, short(entry))));
    }

    fn look(&mut self) {
        assert!(self.board.states.iter().all(|(key, state)| state.is_at_rest() || self.board.restless.contains(key)));
        self.alive_s = self.seconds + 1;
        self.unsettled_s = if self.is_apart { self.seconds } else { self.unsettled_s };
        let mut reports = self.feed.take_reports();
        for (_, report) in &mut reports {
            let Report::Swing(swing) = report else { continue };
            for fall in &mut swing.falls {
                fall.cause = self.causes.get(&fall.instance).copied().unwrap_or(fall.cause);
                fall.is_unsure = fall.cause == Why::Peer;
            }
        }
        let entries = self.board.look(&self.registry, reports, self.now());
        self.board.ask(&self.registry, vec![service(); self.subscribers], self.now());
        self.publish(&entries);
    }

    fn sights(&self, keys: &[ServiceKey]) -> impl Iterator<Item = Sight> {
        let sights = self.board.sights(&self.registry, keys, self.now()).into_iter();
        sights.map(|sight| Sight { subscribers: self.subscribers, ..sight })
    }

    fn compare(&mut self, asked: &[ServiceKey], sights: Vec<Sight>) {
        let mut entries = self.board.compare(&self.registry, asked, sights, self.now());
        let listened = [(service(), [Key::new("prod", "G", "pay.yaml").unwrap()].into())].into();
        suspects::name(&mut self.board, &mut entries, &listened, &self.changes, &self.registry);
        self.publish(&entries);
    }

    fn step(&mut self, verb: &str, what: &str) {
        let now = self.now();
        let run = |command| carry_out_into(&self.feed, &self.registry, command, now.ms).outcome.map(drop).unwrap();
        let port = what.parse().unwrap_or_default();
        let key = InstanceKey { service: service(), cluster: "C".into(), ip: "h".into(), port, ephemeral: true };
        let metadata = [(minimum::KEY, what)].into_iter().collect();
        match verb {
            "start" => run(Command::Register(key, Instance::default())),
            "stop" => run(Command::Deregister(key)),
            "kill" => run(Command::Expire { last_beat_ms: self.registry.find(&key).unwrap().last_beat_ms(), key }),
            "need" => run(Command::UpdateService(service(), ServiceSettings { metadata, ..Default::default() })),
            "create" => run(Command::CreateService(service(), ServiceSettings::default())),
            "delete" => run(Command::DeleteService(service())),
            "clean" => run(Command::CleanService(service())),
            "skip" => self.seconds += what.parse::<u64>().unwrap(),
            "subscribe" => self.subscribers += 1,
            "unsubscribe" => self.subscribers -= 1,
            "mute" => self.board.mutes = Mutes::parse(what).unwrap(),
            "cut" | "join" => self.is_apart = verb == "cut",
            "halt" => self.is_halted = true,
            "publish" => {
                let subject = Subject::of_configuration(&Key::new("prod", "G", what).unwrap());
                self.changes.insert(0, Entry::new(now.ms, subject, Action::Updated));
            }
            "dismiss" => {
                let entries =
                    self.board.dismiss(&service(), Phase::Dismissed { at_ms: now.ms, user: None, address: None });
                self.publish(&entries.unwrap());
            }
            "jump" => {
                self.jumped_ms += 2 * watch::DAY_MS;
                self.board.states.values_mut().for_each(|state| state.shift(2 * watch::DAY_MS.cast_signed()));
            }
            "restart" => {
                (self.feed, self.is_halted) = Default::default();
                [self.started_s, self.unsettled_s] = [self.seconds; 2];
                let (states, _) = memos::read([self.memos.clone().into_iter().collect(), vec![], vec![], vec![]], 0);
                self.board = Board::with(states);
                self.board.resume(&self.registry, &[], self.seconds.saturating_sub(self.alive_s) * 1_000, self.now());
                self.registry.begin(now.ms);
            }
            _ => panic!("unknown step {verb}"),
        }
    }
}

/// Plays the `steps`, which name instances by their ports, as in `3` or `1-4`. A step such as `1: stop 3` is only for that
/// member. In other steps, each instance is connected to one of the members, and the others only see its removal.
fn play(nodes: &mut [Node], steps: &str) {
    for step in steps.split(", ") {
        let (only, step) = step.split_once(": ").map_or((None, step), |(only, step)| (only.parse().ok(), step));
        let (verb, what) = step.split_once(' ').unwrap_or((step, ""));
        if verb == "wait" {
            (0..what.parse().unwrap()).for_each(|_: u64| tick(nodes));
            continue;
        }
        let members = nodes.len();
        for (number, node) in nodes.iter_mut().enumerate().filter(|(number, _)| only.is_none_or(|only| only == *number))
        {
            if !["start", "stop", "kill"].contains(&verb) {
                // One client subscribes at one member.
                if !verb.ends_with("subscribe") || number == only.unwrap_or(0) {
                    node.step(verb, what);
                }
                continue;
            }
            let (first, last) = what.split_once('-').unwrap_or((what, what));
            for port in first.parse::<usize>().unwrap()..=last.parse().unwrap() {
                let is_connected =
                    members > 1 && only.is_none() && verb != "start" && node.seconds >= node.unsettled_s + 30;
                let is_remote = is_connected && port % members != number;
                let cause = is_remote.then_some(Why::Peer).or((is_connected && verb == "kill").then_some(Why::Death));
                node.causes.extend(cause.map(|cause| (format!("h:{port}"), cause)));
                node.step(if is_remote { "stop" } else { verb }, &port.to_string());
            }
        }
    }
}

fn tick(nodes: &mut [Node]) {
    let running: Vec<_> = (0..nodes.len()).filter(|number| !nodes[*number].is_halted).collect();
    running.iter().for_each(|number| nodes[*number].look());
    for own in running.iter().copied() {
        let keys = nodes[own].board.to_compare(nodes[own].now(), true, true);
        let asked = running.iter().filter(|other| **other == own || !(nodes[**other].is_apart || nodes[own].is_apart));
        let sights = asked.flat_map(|other| nodes[*other].sights(&keys)).collect();
        nodes[own].compare(&keys, sights);
    }
    for node in nodes {
        node.causes.clear();
        node.seconds += 1;
    }
}

/// Returns whether a member has told the `expected` lines. In a cluster, the seconds may differ by a few.
fn has_told(told: &[String], expected: &[&str], is_single: bool) -> bool {
    let is_close = |(word, other): (&str, &str)| match word.parse::<u64>().ok().zip(other.parse().ok()) {
        Some((one, other)) => one.abs_diff(other) <= 2,
        None => word == other || [word, other].iter().all(|word| word.starts_with("h:")),
    };
    let is_alike = |(line, other): (&String, &&str)| line.split(' ').zip(other.split(' ')).all(is_close);
    if is_single { told == expected } else { told.len() == expected.len() && told.iter().zip(expected).all(is_alike) }
}

#[test]
fn each_story_has_its_messages_on_a_single_node_and_on_each_member() {
    let mut faults = Vec::new();
    for (story, members) in include_str!("stories.txt").split("\n\n").skip(1).flat_map(|one| [(one, 1), (one, 2)]) {
        if members == 1 && (story.contains("0: ") || story.contains("1: ")) {
            continue;
        }
        let mut nodes: Vec<_> = (0..members).map(|_| Node::default()).collect();
        for line in story.lines().filter(|line| !line.starts_with(['#', '>'])) {
            let (times, steps) = line.split_once(" times: ").unwrap_or(("1", line));
            (0..times.parse().unwrap()).for_each(|_: u32| play(&mut nodes, steps));
        }
        play(&mut nodes, "wait 700");
        let told: Vec<_> = nodes.iter().map(|node| node.told.clone()).collect();
        nodes.iter_mut().for_each(|node| node.subscribers = 0);
        play(&mut nodes, "start 999, wait 1, delete, wait 40, skip 3000000, wait 1");
        for (number, node) in nodes.iter().enumerate() {
            let own = format!(">{number} ");
            let expected: Vec<_> =
                story.lines().filter_map(|line| line.strip_prefix("> ").or(line.strip_prefix(&own))).collect();
            let is_clean = node.board.states.is_empty() && node.memos.is_empty();
            if !is_clean || !has_told(&told[number], &expected, members == 1) {
                faults.push(format!("{story}\n{number} of {members} told: {:#?}, is clean: {is_clean}", told[number]));
            }
        }
    }
    assert!(faults.is_empty(), "{}", faults.join("\n\n"));
}

#[test]
fn the_memo_of_a_service_in_flux_waits_unless_an_instance_has_crashed() {
    let mut nodes = [Node::default()];
    let mut stored_after = |steps: &str| {
        play(&mut nodes, steps);
        let (states, _) = memos::read([nodes[0].memos.clone().into_iter().collect(), vec![], vec![], vec![]], 0);
        states[&service()].count.usable
    };
    assert_eq!(stored_after("start 1-9, wait 40"), 9);
    assert_eq!(stored_after("stop 9, wait 1"), 8, "a single change doesn't wait");
    assert_eq!(stored_after("stop 8, wait 1"), 8);
    assert_eq!(stored_after("wait 2"), 7, "the service has calmed down");
    let stored: Vec<_> = (10..22).map(|port| stored_after(&format!("start {port}, wait 1"))).collect();
    assert_eq!(stored, [8, 8, 8, 8, 8, 8, 8, 8, 8, 8, 8, 19]);
    assert_eq!(stored_after("kill 21, wait 1"), 18);
}
