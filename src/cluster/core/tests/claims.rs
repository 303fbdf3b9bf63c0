//! Tests of what the core sends about the instances of connected clients.

use super::*;
use crate::cluster::ownership::hash;
use crate::model::fact::Fact;
use crate::model::fixtures::connected_to;
use crate::registry::PulseResult;

const MEMBERS: [&str; 3] = ["10.0.0.1:8848", "10.0.0.2:8848", "10.0.0.3:8848"];

/// Returns an instance whose client is connected to the second member.
fn connected() -> Instance {
    Instance { lifetime: connected_to(hash(MEMBERS[1])).lifetime, ..live(5, 1.0) }
}

/// Returns three members that have compared that instance, and have this `pulse` of each other.
fn three(pulse: &PulseResult) -> Cluster {
    let node = |own: &str| {
        let others: Vec<_> = MEMBERS.into_iter().filter(|other| *other != own).collect();
        let node = Node::new(own, &others, &[(key("g@@a", "1"), connected())]);
        others.iter().for_each(|other| node.registry.note_pulse(hash(other), pulse.clone(), START_MS));
        node
    };
    let mut cluster = Cluster::of(MEMBERS.map(node).into());
    cluster.run(1_000);
    cluster
}

#[test]
fn an_end_counts_when_the_claimant_has_it() {
    let mut cluster = three(&PulseResult::Working(Vec::new()));
    let key = key("g@@a", "1");
    let instance = Arc::new(Instance { removed: true, version: live(6, 1.0).version, ..connected() });
    let end = Facts { services: Vec::new(), instances: vec![Fact { key: key.clone(), instance, age_ms: None }] };
    let tell = |cluster: &mut Cluster, to: usize| {
        let (_, actions) = cluster.ask(0, MEMBERS[to], Request::Sync(Sync::Change(end.clone())));
        cluster.carry_out(to, actions);
    };
    tell(&mut cluster, 2);
    assert!(cluster.nodes[2].registry.find(&key).is_some());
    tell(&mut cluster, 1);
    // No comparison is due in this time, so the third member has asked.
    cluster.run(200);
    assert!(cluster.nodes[2].registry.find(&key).is_none());
}

#[test]
fn only_members_without_a_pulse_are_told_of_silent_connected_clients() {
    for (pulse, expected) in [(PulseResult::Missing, 2), (PulseResult::Working(Vec::new()), 0)] {
        let mut cluster = three(&pulse);
        cluster.said.clear();
        cluster.run(5_000);
        let has_late =
            |said: &&(Sync, Answer)| matches!(&said.0, Sync::Compare { late: Some(late), .. } if !late.is_empty());
        assert_eq!(cluster.said.iter().filter(has_late).count(), expected);
    }
}
