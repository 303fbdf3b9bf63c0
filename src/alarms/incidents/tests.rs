//! Plays stories of one service through the real commands, feed and board, on a simulated clock.

mod properties;

use std::collections::BTreeMap;

use super::stays::Stay;
use super::*;
use crate::commit::direct::carry_out_into;
use crate::commit::feed::Feed;
use crate::model::command::Command;
use crate::model::configuration::Key;
use crate::model::journal::{Action, Crash, Entry, Subject};
use crate::model::mutes::Mutes;
use crate::model::{Instance, InstanceKey, ServiceSettings, minimum};
use crate::registry::Registry;
use crate::settings::JournalSettings;

const START_MS: u64 = 1_800_000_000_000;

fn service() -> ServiceKey {
    ServiceKey::new("prod", "G@@pay")
}

#[derive(Default)]
struct Node {
    registry: Registry,
    feed: Feed,
    board: Board,
    memos: BTreeMap<(&'static str, String), String>,
    changes: Vec<Entry>,
    /// These stand in for the past lists of the journal, each with the port of its instance.
    stays: Vec<(i32, Stay)>,
    subscribers: usize,
    is_apart: bool,
    seconds: u64,
    unsettled_s: u64,
    jumped_ms: u64,
    /// Each entry with its second. Those of one second share a message.
    told: Vec<String>,
}

impl Node {
    fn now(&self) -> Now {
        let ms = START_MS + self.seconds * 1_000 + self.jumped_ms;
        Now { ms, is_settled: self.seconds >= self.unsettled_s + 30, is_apart: self.is_apart }
    }

    fn run(&self, command: Command) {
        carry_out_into(&self.feed, &self.registry, command, self.now().ms).outcome.unwrap();
    }

    fn record_stays(&mut self) {
        let now_ms = self.now().ms;
        let slots = self.registry.find_service(&service()).map(|found| found.slots()).unwrap_or_default();
        let mut ports: Vec<_> = slots.iter().map(|slot| slot.port()).collect();
        for (port, stay) in self.stays.iter_mut().filter(|(_, stay)| stay.to_ms.is_none()) {
            stay.to_ms = (!ports.contains(port)).then_some(now_ms);
            ports.retain(|other| other != port);
        }
        self.stays
            .extend(ports.into_iter().map(|port| (port, Stay { from_ms: now_ms, to_ms: None, is_ephemeral: true })));
    }

    fn stays(&self) -> Stays {
        let to_ms = self.now().ms;
        let from_ms = to_ms - WEEK_MS;
        let recent = self.stays.iter().filter(|(_, stay)| stay.to_ms.is_none_or(|ms| ms > from_ms));
        Stays {
            from_ms,
            to_ms,
            all: recent.map(|(_, stay)| Stay { from_ms: stay.from_ms.max(from_ms), ..*stay }).collect(),
        }
    }

    fn publish(&mut self, news: News) {
        for memo in self.board.memos(&news) {
            match memo.value {
                Some(value) => self.memos.insert((memo.topic, memo.key), value),
                None => self.memos.remove(&(memo.topic, memo.key)),
            };
        }
        let short =
            |entry: &Entry| entry.to_string().replace(" prod/G/pay ", " ").replace(", its client was silent", " died");
        self.told.extend(news.entries.iter().map(|entry| format!("{} {}", self.seconds, short(entry))));
    }

    fn sights(&self, keys: &[ServiceKey]) -> Vec<Sight> {
        let listened = || [Key::new("prod", "G", "pay.yaml").unwrap()].into();
        let sights = self.board.sights(&self.registry, keys, self.now().is_settled).into_iter();
        let week = self.stays().week(JOB_TIMES * 30_000);
        sights.map(|sight| Sight { week, subscribers: self.subscribers, listened: listened(), ..sight }).collect()
    }

    fn tick(&mut self, peer: Option<&Node>) {
        self.unsettled_s = if self.is_apart { self.seconds } else { self.unsettled_s };
        let now = self.now();
        for key in self.board.unexamined(now.ms) {
            self.board.examine(&key, &self.stays());
        }
        let news = self.board.look(&self.registry, self.feed.take_setbacks(), now);
        self.publish(news);
        let demanded = self.board.check_demands(&self.registry, vec![service(); self.subscribers], now);
        let keys = self.board.to_compare(&demanded, now, true);
        let sights = [&*self].into_iter().chain(peer).flat_map(|node| node.sights(&keys)).collect();
        let mut news = self.board.compare(&self.registry, sights, now);
        self.board.name_suspects(&mut news, &self.changes);
        self.publish(news);
        self.seconds += 1;
    }

    /// Lets two members carry out their steps, and then compare for some seconds.
    fn play_with(&mut self, other: &mut Node, [own, theirs]: [&str; 2], seconds: u64) {
        own.split(", ").for_each(|step| self.step(step));
        theirs.split(", ").for_each(|step| other.step(step));
        for _ in 0..seconds {
            self.tick(Some(other));
            other.tick(Some(self));
        }
    }

    /// Carries out one step of a story. Instances are named by their ports, as in `3` or `1-4`.
    fn step(&mut self, step: &str) {
        let (verb, what) = step.split_once(' ').unwrap_or((step, ""));
        let each = |command: &dyn Fn(InstanceKey) -> Command| {
            let (first, last) = what.split_once('-').unwrap_or((what, what));
            for port in first.parse().unwrap()..=last.parse().unwrap() {
                self.run(command(InstanceKey {
                    service: service(),
                    cluster: "DEFAULT".into(),
                    ip: "h".into(),
                    port,
                    ephemeral: true,
                }));
            }
        };
        match verb {
            "start" => each(&|key| Command::Register(key, Instance::default())),
            "stop" => each(&Command::Deregister),
            "kill" => {
                each(&|key| Command::Expire { last_beat_ms: self.registry.find(&key).unwrap().last_beat_ms(), key })
            }
            "need" => {
                let metadata = [(minimum::KEY, what)].into_iter().collect();
                self.run(Command::UpdateService(service(), ServiceSettings { metadata, ..ServiceSettings::default() }));
            }
            "delete" => self.run(Command::DeleteService(service())),
            "clean" => self.run(Command::CleanService(service())),
            "wait" => (0..what.parse().unwrap()).for_each(|_: u64| self.tick(None)),
            "skip" => self.seconds += what.parse::<u64>().unwrap(),
            "subscribe" => self.subscribers += 1,
            "unsubscribe" => self.subscribers -= 1,
            "create" => self.run(Command::CreateService(service(), ServiceSettings::default())),
            "mute" => self.board.mutes = Mutes::parse(what).unwrap(),
            "cut" | "join" => self.is_apart = verb == "cut",
            "publish" => {
                let subject = Subject::of_configuration(&Key::new("prod", "G", what).unwrap());
                self.changes.insert(0, Entry::new(self.now().ms, subject, Action::Updated));
            }
            "dismiss" => {
                let news = self.board.dismiss(
                    &self.registry,
                    &service(),
                    &Phase::Dismissed { at_ms: self.now().ms, user: None, address: None },
                );
                self.publish(news.unwrap());
            }
            "jump" => {
                self.jumped_ms += 2 * watch::LONGEST_MS;
                self.board.shift(2 * watch::LONGEST_MS.cast_signed());
            }
            "restart" => {
                let of = |topic| self.memos.iter().filter(move |(key, _)| key.0 == topic);
                let stored = TOPICS.map(|topic| of(topic).map(|(key, value)| (key.1.clone(), value.clone())).collect());
                let (board, news) = Board::restored(JournalSettings::default(), &self.registry, stored, self.now().ms);
                self.board = board;
                self.publish(news);
                (self.feed, self.unsettled_s) = (Feed::default(), self.seconds);
                self.registry.begin(self.now().ms);
            }
            _ => panic!("unknown step {step}"),
        }
        self.record_stays();
    }
}

#[test]
fn each_story_has_its_messages() {
    let mut faults = Vec::new();
    for story in include_str!("stories.txt").split("\n\n").skip(1) {
        let mut node = Node::default();
        for line in story.lines().filter(|line| !line.starts_with(['#', '>'])) {
            let (times, steps) = line.split_once(" times: ").unwrap_or(("1", line));
            (0..times.parse().unwrap()).flat_map(|_: u32| steps.split(", ")).for_each(|step| node.step(step));
        }
        node.step("wait 700");
        node.subscribers = 0;
        node.step("wait 30");
        // Missing instances and a minimum are remembered for as long as their service exists.
        if story.contains("\n# It is remembered.") {
            assert!(!node.board.is_empty(), "{story}");
            node.step("delete");
            node.step("wait 30");
        }
        let is_clean = node.board.is_empty() && node.memos.keys().all(|(topic, _)| *topic == "written-off");
        if !is_clean || !story.lines().filter_map(|line| line.strip_prefix("> ")).eq(&node.told) {
            faults.push(format!("{story}\ntold: {:#?}, nothing is left: {is_clean}", node.told));
        }
    }
    assert!(faults.is_empty(), "{}", faults.join("\n\n"));
}

#[test]
fn members_count_each_crash_once_whichever_has_seen_it() {
    let (mut one, mut other) = (Node::default(), Node::default());
    let mut both = |first, second, seconds| one.play_with(&mut other, [first, second], seconds);
    both("start 1-9", "start 1-9", 100);
    both("kill 1", "kill 1", 6);
    both("kill 2", "wait 0", 8);
    both("wait 0", "kill 2", 6);
    both("stop 3", "kill 3", 10);
    both("dismiss", "wait 0", 400);
    let began = |at: u64| {
        format!("{at} incident began: h:1 died, unstable with 3 crashes in the last {} s, subscribers: 0", at - 100)
    };
    assert_eq!(other.told, [began(120), "130 incident dismissed".into()]);
    assert_eq!(one.told, [began(121), "130 incident dismissed".into()]);
}

#[test]
fn members_count_each_blackout_once_and_share_a_dismissal_until_the_next_crash() {
    let (mut one, mut other) = (Node::default(), Node::default());
    let mut both = |first, second, seconds| one.play_with(&mut other, [first, second], seconds);
    both("subscribe, start 1", "start 1", 100);
    both("stop 1", "stop 1", 12);
    // A run can be too short to reach the other member.
    both("start 1", "wait 0", 1);
    both("stop 1", "wait 0", 11);
    both("wait 0", "start 1", 1);
    both("wait 0", "stop 1", 2);
    both("start 1-4", "start 1-4", 400);
    both("kill 1-2", "kill 1-2", 130);
    both("dismiss", "wait 0", 400);
    both("kill 3", "kill 3", 130);
    let expected = ["unstable with 3 losses", "ended", "from 4 instances to 2", "dismissed", "from 2 instances to 1"];
    for told in [one.told, other.told] {
        assert!(told.len() == 5 && told.iter().zip(expected).all(|(line, part)| line.contains(part)), "{told:#?}");
    }
}

#[test]
fn a_member_that_has_missed_an_earlier_crash_counts_it_at_the_next_one() {
    let (mut one, mut other) = (Node::default(), Node::default());
    one.play_with(&mut other, ["start 1-4", "start 2-4"], 100);
    one.play_with(&mut other, ["kill 1", "wait 0"], 900);
    one.play_with(&mut other, ["kill 2", "kill 2"], 130);
    for told in [one.told, other.told] {
        assert!(told.len() == 1 && told[0].contains("h:1 died, reduced from 4 instances to 2"), "{told:?}");
    }
}

#[test]
fn a_quick_crash_loop_counts_in_full_although_each_run_connects_to_another_member() {
    let sights = [0, 3_000, 6_000].map(|at_ms| {
        let mut series = series::Series::new(service(), at_ms);
        series.witness(&Crash { at_ms, instance: "h:1".into(), cause: Why::Death, size: 2, is_belated: false });
        Sight { series: Some(series), ..Sight::new(service()) }
    });
    let (mut own, rules) = (sights[0].series.clone().unwrap(), JournalSettings::default());
    for now_ms in [7_000, 9_000] {
        own.compare(&sights, true, now_ms, &rules);
        assert_eq!(own.form(now_ms, &rules), Some(Form::Unstable { times: 3, has_crashed: true }));
    }
}

#[test]
fn a_new_member_reports_a_service_that_only_its_peer_remembers_although_the_subscriber_moves() {
    let [mut old, mut new] = [Node::default(), Node::default()];
    old.play_with(&mut new, ["start 1", "wait 0"], 700);
    old.play_with(&mut new, ["stop 1", "wait 0"], 300);
    old.play_with(&mut new, ["wait 0", "subscribe"], 200);
    old.play_with(&mut new, ["subscribe", "unsubscribe"], 900);
    let began = |at| format!("{at} outage began: no usable instance for at least 300 s, subscribers: 1");
    assert_eq!([old.told, new.told], [[began(1302)], [began(1300)]]);
}

#[test]
fn a_member_that_was_away_learns_of_a_write_off_and_of_its_end() {
    for ending in ["dismiss", "delete", "skip 86400"] {
        let [mut one, mut away] = [Node::default(), Node::default()];
        one.play_with(&mut away, ["start 1", "start 1"], 700);
        ["kill 1", "wait 60", ending, "wait 1", "skip 86400", "wait 1"].into_iter().for_each(|step| one.step(step));
        away.seconds = one.seconds;
        one.play_with(&mut away, ["wait 0", "restart, stop 1, subscribe"], 700);
        // It also keeps quiet while the peer is away in turn.
        away.step("wait 700");
        assert_eq!((one.told.len(), away.told.len()), (2, 0), "{ending}: {:?}", away.told);
        ["start 1", "wait 660", "stop 1", "wait 40"].into_iter().for_each(|step| one.step(step));
        one.play_with(&mut away, ["wait 0", "restart"], 700);
        assert_eq!((one.told.len(), away.told.len()), (3, 1), "{ending}");
    }
}
