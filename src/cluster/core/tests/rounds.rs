//! Tests of the comparisons between nacre nodes. Whatever data two nodes have at first, they end with equal data.

use super::*;
use crate::cluster::message::BUCKETS;
use crate::store::codec;

const A: &str = "10.0.0.1:8848";
const B: &str = "10.0.0.2:8848";

fn two(a: &[(InstanceKey, Instance)], b: &[(InstanceKey, Instance)]) -> Cluster {
    Cluster::of(vec![Node::new(A, &[B], a), Node::new(B, &[A], b)])
}

/// Runs until both nodes have compared their data, and checks that both have the `expected` instances.
fn assert_same(cluster: &mut Cluster, expected: &[(InstanceKey, Instance)]) {
    cluster.run(12_000);
    let mut expected: Vec<_> =
        expected.iter().cloned().map(|(key, known)| (key, known.clone(), known.version)).collect();
    expected.sort_by(|a, b| a.0.cmp(&b.0));
    for node in &cluster.nodes {
        assert_eq!(node.facts(), expected, "{}", node.address);
        assert!(node.core.has_started() && node.core.has_data());
    }
    cluster.said.clear();
    cluster.run(5_000);
    let is_compare =
        |said: &(Sync, Answer)| matches!(said, (Sync::Compare { .. }, Answer::Differ(buckets)) if buckets.is_empty());
    assert!(cluster.said.len() == 2 && cluster.said.iter().all(is_compare), "{:?}", cluster.said);
}

#[test]
fn two_nodes_end_with_the_same_facts_whatever_they_began_with() {
    let a = (key("g@@a", "1"), live(5, 1.0));
    let b = (key("g@@b", "1"), live(5, 1.0));
    let newer = (a.0.clone(), live(6, 2.0));
    let other_content = (a.0.clone(), live(5, 3.0));
    let removed = (a.0.clone(), tombstone(6));
    let older_removal = (a.0.clone(), tombstone(4));
    let twin = (key("g@@a", "2"), live(5, 1.0));
    for (of_a, of_b, expected) in [
        (vec![&a, &b], vec![&a, &b], vec![&a, &b]),
        (vec![&a], vec![&b], vec![&a, &b]),
        (vec![&a, &twin], vec![], vec![&a, &twin]),
        (vec![&a, &twin], vec![&newer], vec![&newer, &twin]),
        (vec![&removed, &twin], vec![&a, &twin], vec![&removed, &twin]),
        (vec![&older_removal, &b], vec![&a], vec![&a, &b]),
    ] {
        let owned = |facts: Vec<&(InstanceKey, Instance)>| facts.into_iter().cloned().collect::<Vec<_>>();
        let of_a = owned(of_a);
        let of_b = owned(of_b);
        let expected = owned(expected);
        assert_same(&mut two(&of_a, &of_b), &expected);
        assert_same(&mut two(&of_b, &of_a), &expected);
    }
    let mut cluster = two(std::slice::from_ref(&a), std::slice::from_ref(&other_content));
    cluster.run(12_000);
    assert_eq!(cluster.nodes[0].facts(), cluster.nodes[1].facts());
}

#[test]
fn thousands_of_services_are_repaired() {
    // Each instance has 3 KB of metadata, so that all instances together don't fit into one answer.
    let large = with_metadata(&[("x", &"x".repeat(3_000))]);
    let instance = |time_us| Instance { metadata: large.metadata.clone(), ..live(time_us, 1.0) };
    let facts = |numbers: std::ops::Range<u32>, time_us| -> Vec<_> {
        numbers.map(|number| (key(&format!("g@@s{number}"), "1"), instance(time_us))).collect()
    };
    let mut cluster = two(&facts(0..3_000, 5), &[]);
    assert_same(&mut cluster, &facts(0..3_000, 5));
    // There are four groups of 1,000 instances: newer on the first node, newer on the second node, only on the first
    // node, and only on the second node.
    let of_a = [facts(0..1_000, 6), facts(1_000..2_000, 5), facts(2_000..3_000, 5)].concat();
    let of_b = [facts(0..1_000, 5), facts(1_000..2_000, 6), facts(3_000..4_000, 5)].concat();
    let expected = [facts(0..2_000, 6), facts(2_000..4_000, 5)].concat();
    assert_same(&mut two(&of_a, &of_b), &expected);
}

#[test]
fn a_service_that_fits_into_no_letter_is_repaired_in_several_rounds() {
    let instance = Instance { metadata: with_metadata(&[("x", &"x".repeat(50_000))]).metadata, ..live(5, 1.0) };
    let facts: Vec<_> = (0..1_500).map(|number| (key("g@@s", &number.to_string()), instance.clone())).collect();
    let mut cluster = two(&facts, &[]);
    cluster.run(50_000);
    assert_eq!(cluster.nodes[1].registry.instance_count(), facts.len());
    for (_, answer) in &cluster.said {
        assert!(codec::encode(answer).unwrap().len() < crate::cluster::encoding::MAX_BYTES);
    }
}

#[test]
fn a_steady_pair_exchanges_kilobytes_however_much_it_knows() {
    let facts: Vec<_> = (0..10_000).map(|number| (key(&format!("g@@s{number}"), "1"), live(5, 1.0))).collect();
    let mut cluster = two(&facts, &facts);
    cluster.run(12_000);
    cluster.said.clear();
    for service in cluster.nodes.iter().flat_map(|node| node.registry.services()) {
        service.slots().iter().for_each(|slot| slot.touch(cluster.now.awake_ms));
    }
    cluster.run(5_000);
    assert_eq!(cluster.said.len(), 2, "one question by each");
    for (question, answer) in &cluster.said {
        let bytes = codec::encode(question).unwrap().len() + codec::encode(answer).unwrap().len();
        assert!(bytes > BUCKETS && bytes < 10_000, "{bytes} bytes");
        assert_eq!(*answer, Answer::Differ(Vec::new()));
    }
}

#[test]
fn members_learn_from_the_owner_which_clients_live() {
    let facts: Vec<_> = (0..20).map(|number| (key(&format!("g@@s{number}"), "1"), live(5, 1.0))).collect();
    let mut cluster = two(&facts, &facts);
    cluster.run(10_000);
    let owned = |node: &Node| -> Vec<Arc<Service>> {
        let view = node.members.ownership();
        node.registry.services().into_iter().filter(|service| view.is_owner(&service.key().name)).collect()
    };
    let services = owned(&cluster.nodes[0]);
    let (dead, living) = services.split_first().unwrap();
    assert!(!living.is_empty());
    for _ in 0..8 {
        // The clients send a heartbeat every five seconds, and only the owner receives the heartbeats.
        living.iter().flat_map(|service| service.slots()).for_each(|slot| slot.touch(cluster.now.awake_ms));
        cluster.run(5_000);
    }
    let copy = &cluster.nodes[1].registry;
    let silence_ms = |service: &Service| {
        let copied = copy.find_service(service.key()).unwrap();
        cluster.now.awake_ms - copy.silent_from_ms(&copied, &copied.slots()[0])
    };
    assert!(living.iter().all(|service| silence_ms(service) < 12_000));
    assert!(silence_ms(dead) >= 50_000, "the word of the owner for all others doesn't count for it");
}

#[test]
fn changes_are_told_at_once_and_removals_too() {
    let mut cluster = two(&[], &[]);
    cluster.run(1_000);
    let key = key("g@@s", "1");
    cluster.nodes[0].run(Command::Register(key.clone(), Instance::default()), cluster.now).unwrap();
    cluster.nodes[0].core.note(&key, cluster.now);
    cluster.run(200);
    assert!(cluster.nodes[1].registry.find(&key).is_some());
    cluster.nodes[1].run(Command::Deregister(key.clone()), at(5_000)).unwrap();
    cluster.nodes[1].core.note(&key, cluster.now);
    cluster.run(200);
    assert!(cluster.nodes[0].registry.find(&key).is_none());
    assert!(cluster.nodes[0].registry.fact(&key).unwrap().removed);
}

#[test]
fn all_that_is_overdue_is_forgotten_soon_however_much_that_is() {
    const DAY_MS: u64 = 86_400_000;
    let mut node = Node::new(A, &[B], &[]);
    for number in 0..3 * MAX_FORGOTTEN {
        node.registry.apply(instance_row(key("g@@s", &number.to_string()), tombstone(5)), START_MS, false);
    }
    for turn in 0..4 {
        let now = at(DAY_MS + 1_000 + turn * FORGET_PAUSE_MS);
        let actions = node.core.tick(now);
        // While the first command runs, which can take long on a slow disk, there must be no second one.
        let second = node.core.tick(at(DAY_MS + 1_000 + (turn + 1) * FORGET_PAUSE_MS));
        assert!(!second.iter().any(|action| matches!(action, Action::Run { .. })));
        for action in actions {
            if let Action::Run { id, command } = action {
                let outcome = node.run(command, now);
                node.core.carried_out(id, outcome, now);
            }
        }
    }
    assert_eq!(node.registry.unlisted().len(), 0);
}

#[test]
fn a_silent_client_is_asked_about_and_who_heard_it_answers() {
    let fact = (key("g@@s", "1"), live(5, 1.0));
    let mut cluster = two(std::slice::from_ref(&fact), std::slice::from_ref(&fact));
    cluster.run(20_000);
    let slots: Vec<_> = cluster.nodes.iter().map(|node| node.registry.find(&fact.0).unwrap()).collect();
    slots[1].touch(cluster.now.awake_ms - 2_000);
    cluster.nodes[0].core.note(&fact.0, cluster.now);
    cluster.run(300);
    assert!(cluster.now.awake_ms - slots[0].last_beat_ms() < 3_000, "{}", slots[0].last_beat_ms());
}

#[test]
fn a_node_without_data_serves_when_a_member_has_delivered_or_nobody_has_any() {
    let mut cluster = two(&[], &[]);
    cluster.run(1_000);
    assert!(cluster.nodes.iter().all(|node| node.core.has_data() && node.core.loaded_from().is_none()));
    let mut cluster = two(&[], &[(key("g@@s", "1"), live(5, 1.0))]);
    assert!(!cluster.nodes[0].core.has_data());
    cluster.run(1_000);
    assert!(cluster.nodes[0].core.has_data());
    assert_eq!(cluster.nodes[0].core.loaded_from().as_deref(), Some(B));
}
