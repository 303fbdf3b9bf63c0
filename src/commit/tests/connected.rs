//! Copies travel between members that disagree on whether a connected client is still there.

use super::key_at;
use crate::commit::direct::carry_out;
use crate::model::clock::Now;
use crate::model::command::{Command, Facts, Patch, Presumption};
use crate::model::fact::{Fact, Stamp};
use crate::model::fixtures::connected_to;
use crate::model::{Instance, Metadata};
use crate::registry::{PulseResult, Registry};

const HOLDER: usize = 0;

/// Three members, and the time of their latest command.
struct Members([Registry; 3], u64);

impl Members {
    /// Returns members that all have a registration of the [`HOLDER`].
    fn new() -> Self {
        let mut members = Self(Default::default(), 0);
        for registry in &members.0 {
            registry.unlisted().keep();
        }
        members.register(HOLDER);
        members.compare();
        members
    }

    fn run(&mut self, node: usize, command: Command) -> bool {
        self.1 += 1_000;
        carry_out(&self.0[node], command, Stamp { time_us: self.1, node: node as u32 }, self.1).outcome.is_ok()
    }

    fn register(&mut self, node: usize) {
        assert!(self.run(node, Command::Register(key_at("a"), connected_to(node as u32))));
    }

    fn end(&mut self, node: usize) {
        assert!(self.run(node, Command::Exchange { register: Vec::new(), remove: vec![key_at("a")] }));
    }

    fn update(&mut self, node: usize, name: &str) -> bool {
        let patch = Patch { metadata: Some(Some(Metadata::from_iter([(name, "1")]))), ..Patch::default() };
        self.run(node, Command::Patch(super::address_of(&key_at("a")), patch))
    }

    fn send(&mut self, from: usize, to: usize) {
        let copy = self.0[from].fact(&key_at("a")).map(|instance| Fact { key: key_at("a"), instance, age_ms: None });
        self.run(to, Command::Merge(Facts { services: Vec::new(), instances: Vec::from_iter(copy) }));
    }

    /// Like `send`, with what the sender knows about signs of life. Returns for each member whether clients get the instance.
    fn report(&mut self, from: usize, to: usize) -> [bool; 3] {
        let now = Now { awake_ms: self.1 + 1_000, cluster_us: 0, wall_ms: 0 };
        let mut copy = self.0[from].known(&key_at("a"), now).unwrap();
        copy.note_sender(from as u32);
        self.run(to, Command::Merge(Facts { services: Vec::new(), instances: vec![copy] }));
        self.0.each_ref().map(|registry| registry.find(&key_at("a")).unwrap().for_clients().is_some())
    }

    /// Does what the keeper does after a sign of life.
    fn put_back(&mut self) {
        let seen = self.0[HOLDER].fact(&key_at("a")).unwrap().version.stamp;
        if self.0[HOLDER].held().refused_end(&key_at("a"), seen).is_some() {
            self.run(HOLDER, Command::PutBack(key_at("a"), connected_to(HOLDER as u32), Some(seen)));
        }
    }

    fn compare(&mut self) {
        for way in 0..27 {
            self.send(way / 3 % 3, way % 3);
            self.put_back();
        }
    }

    #[track_caller]
    fn assert_keys(&self, expected: &[String], seed: u64) {
        for registry in &self.0 {
            let shown = registry.find(&key_at("a")).unwrap().instance();
            let mut keys: Vec<_> = shown.metadata.iter().flat_map(Metadata::iter).map(|(key, _)| key).collect();
            keys.sort_unstable();
            assert_eq!(keys, expected, "seed {seed}");
        }
    }

    fn hold(&self) {
        self.0[HOLDER].held().add(key_at("a"), &connected_to(HOLDER as u32));
        self.0[HOLDER].held().confirm(&key_at("a"), self.0[HOLDER].fact(&key_at("a")).unwrap().version.stamp);
    }
}

#[test]
fn updates_outlast_refused_ends_in_any_order_and_go_with_a_true_end() {
    for seed in 0..300 {
        let mut rng = fastrand::Rng::with_seed(seed);
        let mut members = Members::new();
        members.hold();
        let mut acknowledged = Vec::new();
        for name in (10..40).map(|step| step.to_string()) {
            match rng.u8(..9) {
                0 => members.end(rng.usize(1..3)),
                1 => members.put_back(),
                2 | 3 => acknowledged.extend(members.update(rng.usize(..3), &name).then_some(name)),
                _ => members.send(rng.usize(..3), rng.usize(..3)),
            }
        }
        members.compare();
        members.assert_keys(&acknowledged, seed);

        members.0[HOLDER].held().remove(&key_at("a"));
        members.end(HOLDER);
        members.register(rng.usize(..3));
        members.compare();
        members.assert_keys(&[], seed);
    }
}

#[test]
fn a_holder_keeps_its_override_while_other_clients_come_and_go() {
    for seed in 0..300 {
        let mut rng = fastrand::Rng::with_seed(seed);
        let mut members = Members::new();
        members.hold();
        assert!(members.update(1, "drain"));
        members.compare();
        for _ in 0..20 {
            match rng.u8(..8) {
                0 => members.end(rng.usize(1..3)),
                1 => members.put_back(),
                2 => members.register(rng.usize(..3)),
                _ => members.send(rng.usize(..3), rng.usize(..3)),
            }
        }
        members.compare();
        members.assert_keys(&["drain".into()], seed);
    }
}

#[test]
fn a_new_process_loses_what_it_has_inherited_when_the_end_of_the_old_one_arrives() {
    let mut members = Members::new();
    assert!(members.update(1, "drain"));
    members.compare();
    members.end(1);
    members.register(HOLDER);
    members.hold();
    members.compare();
    members.assert_keys(&[], 0);
}

#[test]
fn an_update_leaves_each_member_its_own_view_of_the_health() {
    let mut members = Members::new();
    members.1 += 60_000;
    members.run(1, Command::TurnUnhealthy { key: key_at("a"), last_beat_ms: 0 });
    for step in 0..20 {
        let from = 1 + step % 2;
        assert!(members.update(from, &step.to_string()));
        members.send(from, 3 - from);
        assert_eq!([1, 2].map(|node| members.0[node].fact(&key_at("a")).unwrap().healthy), [false, true]);
    }
}

#[test]
fn a_recent_pulse_outweighs_the_expiry_on_a_third_member() {
    for (ago_ms, stays) in [(4_000, true), (20_000, false)] {
        let mut members = Members::new();
        members.1 += 200_000;
        members.run(1, Command::Expire { key: key_at("a"), last_beat_ms: 0 });
        members.0[2].note_pulse(HOLDER as u32, PulseResult::Working(Vec::new()), members.1 - ago_ms);
        members.send(1, 2);
        assert_eq!(members.0[2].find(&key_at("a")).is_some(), stays);
    }
}

#[test]
fn the_last_pulse_of_a_silent_member_outweighs_the_bad_health_on_a_third_one() {
    for (ago_ms, stays_healthy) in [(4_000, true), (20_000, false)] {
        let mut members = Members::new();
        members.1 += 200_000;
        members.run(1, Command::TurnUnhealthy { key: key_at("a"), last_beat_ms: 0 });
        members.0[2].note_pulse(HOLDER as u32, PulseResult::Working(Vec::new()), members.1 - ago_ms);
        members.0[2].note_pulse(HOLDER as u32, PulseResult::Silent, members.1);
        members.send(1, 2);
        assert_eq!(members.0[2].fact(&key_at("a")).unwrap().healthy, stays_healthy);
    }
}

#[test]
fn an_unhealthy_registration_through_a_peer_ends_a_presumption() {
    let mut members = Members::new();
    let slot = members.0[1].find(&key_at("a")).unwrap();
    assert!(slot.presume_dead(0, Presumption::Restored));
    for (age_ms, is_presumed_dead) in [(None, true), (Some(0), false)] {
        members.run(HOLDER, Command::Register(key_at("a"), Instance { healthy: false, ..connected_to(HOLDER as u32) }));
        let copy = Fact { key: key_at("a"), instance: members.0[HOLDER].fact(&key_at("a")).unwrap(), age_ms };
        members.run(1, Command::Merge(Facts { services: Vec::new(), instances: vec![copy] }));
        assert_eq!(slot.is_presumed_dead(), is_presumed_dead);
    }
}

#[test]
fn members_presume_dead_what_the_holder_does_until_a_later_sign_of_life() {
    for healthy in [true, false] {
        let mut members = Members::new();
        members.run(HOLDER, Command::Register(key_at("a"), Instance { healthy, ..connected_to(HOLDER as u32) }));
        members.report(HOLDER, 1);
        members.report(HOLDER, 2);
        let slot = members.0[HOLDER].find(&key_at("a")).unwrap();
        members.run(
            HOLDER,
            Command::Presume { key: key_at("a"), last_beat_ms: slot.last_beat_ms(), cause: Presumption::Silence },
        );
        assert_eq!(members.report(HOLDER, 1), [false, false, true]);
        for (from, to) in [(2, HOLDER), (2, 1), (1, 2)] {
            assert_eq!(members.report(from, to), [false, false, true], "from {from} to {to}");
        }
        assert_eq!(members.report(HOLDER, 2), [false; 3]);
        slot.touch(members.1);
        members.run(HOLDER, Command::TurnHealthy(key_at("a")));
        assert_eq!(members.report(1, HOLDER), [true, false, false]);
        assert_eq!(members.report(HOLDER, 1), [true, true, false]);
        assert_eq!(members.report(1, 2), [true; 3]);
    }
}

#[test]
fn a_late_presumption_counts_unless_a_sign_of_life_has_overtaken_it() {
    for is_overtaken in [false, true] {
        let mut members = Members::new();
        let slot = members.0[HOLDER].find(&key_at("a")).unwrap();
        members.run(
            HOLDER,
            Command::Presume { key: key_at("a"), last_beat_ms: slot.last_beat_ms(), cause: Presumption::Silence },
        );
        let sent_ms = members.1;
        let now = Now { awake_ms: sent_ms, cluster_us: 0, wall_ms: 0 };
        let mut late = members.0[HOLDER].known(&key_at("a"), now).unwrap();
        if is_overtaken {
            slot.touch(sent_ms + 500);
            members.run(HOLDER, Command::TurnHealthy(key_at("a")));
            members.report(HOLDER, 1);
        }
        late.age_ms = late.age().delayed(members.1 + 1_000 - sent_ms).encode();
        late.note_sender(HOLDER as u32);
        members.run(1, Command::Merge(Facts { services: Vec::new(), instances: vec![late] }));
        assert_eq!(members.0[1].find(&key_at("a")).unwrap().for_clients().is_some(), is_overtaken);
    }
}

#[test]
fn an_unhealthy_registration_is_not_presumed_dead_for_being_unheard() {
    let mut members = Members::new();
    members.run(HOLDER, Command::Register(key_at("a"), Instance { healthy: false, ..connected_to(HOLDER as u32) }));
    members.0[1] = Registry::of_member();
    members.send(HOLDER, 1);
    assert!(members.0[1].find(&key_at("a")).unwrap().for_clients().is_some());
}
