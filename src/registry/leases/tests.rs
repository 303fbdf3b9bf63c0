use super::PulseResult::{Awaiting, Broken, Detour, Left, Missing, OneWay, Silent, Working};
use super::*;
use crate::model::Row;
use crate::model::fact::{Stamp, Version};
use crate::model::fixtures::{connected_to, key_at};

/// The member that the row names, and another peer.
const NAMED: u32 = 2;
const OTHER: u32 = 3;

fn key() -> InstanceKey {
    key_at("10.0.0.9")
}

fn instance(node: u32) -> Instance {
    Instance { version: Version::new(Stamp { time_us: 5, node }), ..connected_to(node) }
}

fn put(registry: &Registry, instance: Instance) {
    registry.apply(Row::Instance(key(), Some(Arc::new(instance))), 1, true);
}

/// Returns a member with one instance of [`NAMED`], after these pulses at 1 s, 2 s and so on.
fn member(pulses: &[(u32, PulseResult)]) -> Registry {
    let registry = Registry::of_member();
    put(&registry, instance(NAMED));
    for (second, (peer, result)) in (1..).zip(pulses) {
        registry.note_pulse(*peer, result.clone(), second * 1_000);
    }
    registry
}

fn silent_from_ms(registry: &Registry) -> u64 {
    registry.silent_from_ms(&registry.find_service(&key().service).unwrap(), &registry.find(&key()).unwrap())
}

#[test]
fn pulses_renew_claim_and_replace_reports() {
    let new = || Working(Vec::new());
    let sharing = || Working(vec![digest::of_key(&key())]);
    // The pulses, from when on the silence counts, the claimants, and whether all peers count pulses.
    let cases = [
        (vec![], 1, vec![], false),
        (vec![(NAMED, new()), (OTHER, new())], 1_000, vec![NAMED], true),
        (vec![(NAMED, new()), (OTHER, Missing)], 1_000, vec![NAMED], false),
        (vec![(NAMED, new()), (OTHER, Silent)], 1_000, vec![NAMED], false),
        (vec![(NAMED, new()), (OTHER, Missing), (OTHER, Left)], 1_000, vec![NAMED], true),
        (vec![(NAMED, new()), (NAMED, Silent)], 1_000, vec![], true),
        (vec![(NAMED, new()), (NAMED, Left), (OTHER, new())], 1_000, vec![], true),
        (vec![(NAMED, new()), (NAMED, OneWay(Vec::new()))], 1_000, vec![NAMED], true),
        (vec![(NAMED, new()), (NAMED, Detour)], 1_000, vec![NAMED], true),
        (vec![(NAMED, new()), (NAMED, Awaiting(Vec::new()))], 1_000, vec![NAMED], true),
        (vec![(NAMED, new()), (NAMED, Broken), (NAMED, Detour)], 1_000, vec![], false),
        (vec![(NAMED, new()), (OTHER, Broken), (NAMED, new())], 1_000, vec![NAMED], false),
        (vec![(OTHER, Broken), (OTHER, new()), (NAMED, new())], 3_000, vec![NAMED], true),
        (vec![(OTHER, sharing())], 1, vec![OTHER], true),
        (vec![(OTHER, sharing()), (OTHER, new())], 1, vec![], true),
        (vec![(OTHER, sharing()), (OTHER, Detour)], 1, vec![], true),
    ];
    for (pulses, from_ms, claimants, pulses_count) in cases {
        let registry = member(&pulses);
        let found = (silent_from_ms(&registry), registry.claimants(&key()), registry.pulses_count());
        assert_eq!(found, (from_ms, claimants, pulses_count), "{pulses:?}");
    }
}

#[test]
fn a_member_reports_its_clients_while_a_running_peer_misses_its_pulse() {
    let list = Vec::new;
    let cases =
        [(Working(list()), false), (Awaiting(list()), false), (Silent, false), (OneWay(list()), true), (Detour, true)];
    for (result, reports) in cases {
        assert_eq!(member(&[(OTHER, OneWay(list())), (OTHER, result.clone())]).must_report(), reports, "{result:?}");
    }
}

#[test]
fn a_member_awaits_its_own_clients_until_they_are_heard_or_overdue() {
    // The number of the member, when the client was heard, the time of the review, and whether the wait goes on.
    let cases = [
        (NAMED, 1, 20_000, true),
        (OTHER, 1, 20_000, false),
        (NAMED, 11_000, 20_000, false),
        (NAMED, 1, 30_000, false),
    ];
    for (own, heard_ms, now_ms, awaits) in cases {
        let registry = member(&[(1, Working(Vec::new()))]);
        registry.begin(10_000);
        registry.await_clients();
        registry.find(&key()).unwrap().touch(heard_ms);
        registry.review_awaited(own, now_ms);
        assert_eq!([registry.awaits_clients(), registry.must_report()], [awaits; 2], "{own} {heard_ms} {now_ms}");
    }
}

#[test]
fn a_member_awaits_the_clients_that_it_keeps_because_of_a_cut() {
    let registry = member(&[]);
    registry.begin(10_000);
    registry.hearing().note_cut(crate::registry::Cut { since_ms: 12_000, until_ms: 60_000 });
    for (now_ms, awaits) in [(50_000, true), (70_000, true), (80_000, false)] {
        registry.review_awaited(NAMED, now_ms);
        assert_eq!(registry.awaits_clients(), awaits, "{now_ms}");
    }
}

#[test]
fn a_pause_adds_only_its_length() {
    let registry = member(&[]);
    registry.note_pulse(NAMED, Working(Vec::new()), 100_000);
    registry.resume(60_000, 110_000);
    assert_eq!(silent_from_ms(&registry), 100_000);
}

#[test]
fn only_a_claimant_ends_an_instance_or_turns_it_unhealthy() {
    let listed = instance(NAMED);
    let ended = Instance { removed: true, version: Version::new(listed.version.stamp.successor()), ..listed.clone() };
    let expired = Instance { version: listed.version.flipped(), ..listed.clone() };
    let unhealthy = Instance { healthy: false, ..listed.clone() };
    let removed = Instance::tombstone(ended.version);
    // The copy, its sender, the health with which it passes, and the peers that are asked.
    let cases = [
        (&ended, OTHER, None, vec![NAMED, OTHER]),
        (&expired, OTHER, None, vec![NAMED, OTHER]),
        (&unhealthy, OTHER, Some(true), vec![NAMED]),
        (&removed, OTHER, Some(removed.healthy), vec![]),
        (&ended, NAMED, Some(true), vec![]),
        (&unhealthy, NAMED, Some(false), vec![]),
    ];
    for (copy, sender, health, asked) in cases {
        let fact = Fact { key: key(), instance: Arc::new(copy.clone()), age_ms: None };
        let mut facts = Facts { services: Vec::new(), instances: vec![fact] };
        let questions = member(&[(NAMED, Working(Vec::new()))]).screen(sender, &mut facts);
        assert_eq!(facts.instances.first().map(|fact| fact.instance.healthy), health, "{copy:?}");
        assert_eq!(questions.into_iter().map(|(peer, _)| peer).collect::<Vec<_>>(), asked, "{copy:?}");
    }
}

#[test]
fn a_holder_lists_an_address_while_its_row_names_another_member() {
    let registry = member(&[]);
    let own = instance(1);
    registry.held().add(key(), &own);
    for (row, is_listed) in [(own.clone(), false), (instance(NAMED), true), (own, false), (instance(OTHER), true)] {
        put(&registry, row);
        assert_eq!(registry.shared_addresses() == [digest::of_key(&key())], is_listed);
    }
    registry.held().remove(&key());
    assert!(registry.shared_addresses().is_empty());
}
