//! Tests for merging instances from other nodes (`spec/replication.md` 4).

use proptest::prelude::*;

use super::*;
use crate::commit::direct::{carry_out, carry_out_agreed};
use crate::model::fact::Version;
use crate::model::fixtures::{connected_to, instance_row, instances_in};

/// A node of a simulated cluster.
struct Node {
    registry: Registry,
    now_ms: u64,
}

/// Short form of an instance. The values are the time of the last request that changed it, how many times it has
/// expired or come back since, and its content. A removed instance has no content.
type State = (u64, u32, Option<&'static str>);

/// One test case. A node gets a copy of an instance from another node. The values are, in this order:
///
/// 1. For how many ms the node has been running.
/// 2. The copy of the instance that the node has, if any.
/// 3. How many ms ago the node received the last heartbeat.
/// 4. The copy that the other node sends.
/// 5. How many ms ago the other node received the last heartbeat.
/// 6. The copy that the node should have afterwards.
/// 7. Whether the node should report that the instance has not expired.
type Case = (u64, Option<State>, Option<u64>, State, Option<u64>, State, bool);

fn state_of(instance: &Instance) -> (u64, u32, Option<String>) {
    let content = instance.metadata.as_ref().and_then(|metadata| metadata.get("v")).map(str::to_owned);
    assert_eq!(content.is_none(), instance.removed);
    (instance.version.stamp.time_us, instance.version.mark, content)
}

fn as_known((time_us, mark, content): State) -> (u64, u32, Option<String>) {
    (time_us, mark, content.map(str::to_owned))
}

fn fact(ip: &str, (time_us, mark, content): State, age_ms: Option<u64>) -> Fact {
    let version = Version { mark, ..Version::new(Stamp { time_us, node: 1 }) };
    let instance = match content {
        Some(content) => Instance { version, ..with_metadata(&[("v", content)]) },
        None => Instance::tombstone(version),
    };
    Fact { key: key_at(ip), instance: Arc::new(instance), age_ms }
}

impl Node {
    /// Creates a node that has been running for `ms` milliseconds.
    fn running_for(ms: u64) -> Self {
        let registry = Registry::of_member();
        registry.begin(100_000);
        Self { registry, now_ms: 100_000 + ms }
    }

    /// Merges instances that another node has sent. Returns the rows to store, and the instances that have not expired
    /// although the other node says so.
    fn merge(&self, instances: Vec<Fact>) -> (Vec<Row>, Vec<InstanceKey>) {
        let command = Command::Merge(Facts { services: Vec::new(), instances });
        let done = carry_out(&self.registry, command, Stamp::default(), self.now_ms);
        let Ok(Outcome::Merged(objections)) = done.outcome else { panic!("{:?}", done.outcome) };
        (done.rows, objections)
    }

    fn knows(&self, ip: &str) -> Option<(u64, u32, Option<String>)> {
        self.registry.fact(&key_at(ip)).map(|instance| state_of(&instance))
    }

    /// Returns the copy of an instance that this node would send to others.
    fn tell(&self, ip: &str) -> Fact {
        let key = key_at(ip);
        Fact { instance: self.registry.fact(&key).unwrap(), key, age_ms: None }
    }

    fn lists(&self, ip: &str) -> bool {
        self.registry.find(&key_at(ip)).is_some()
    }
}

#[test]
fn a_service_of_a_peer_is_created_but_not_passed_on() {
    let node = Node::running_for(0);
    let service = key_at("").service;
    let command = Command::Merge(Facts { services: vec![service.clone()], instances: Vec::new() });
    let done = carry_out(&node.registry, command, Stamp::default(), node.now_ms);
    assert!(node.registry.find_service(&service).is_some());
    assert!(done.changes.is_empty(), "an echo could arrive after the deletion of the service");
}

#[test]
fn the_newer_copy_wins_except_for_an_expiry_after_a_recent_beat() {
    const OLD: u64 = 1_000_000;
    const NOT: Option<u64> = None;
    let recent = Some(10_000);
    let long_ago = Some(40_000);
    let cases: &[Case] = &[
        (OLD, None, NOT, (5, 0, Some("a")), NOT, (5, 0, Some("a")), false),
        (OLD, None, NOT, (5, 0, None), NOT, (5, 0, None), false),
        (OLD, Some((5, 0, Some("a"))), NOT, (6, 0, Some("b")), NOT, (6, 0, Some("b")), false),
        (OLD, Some((6, 0, Some("a"))), NOT, (5, 0, Some("b")), recent, (6, 0, Some("a")), false),
        // The instance was removed and, in some cases, registered again.
        (OLD, Some((5, 0, Some("a"))), recent, (6, 0, None), NOT, (6, 0, None), false),
        (OLD, Some((6, 0, None)), NOT, (5, 0, Some("a")), recent, (6, 0, None), false),
        (OLD, Some((6, 0, None)), NOT, (7, 0, Some("a")), recent, (7, 0, Some("a")), false),
        // The other node reports that the instance has expired. The node accepts that only if it has received no recent
        // heartbeat itself.
        (OLD, Some((5, 0, Some("a"))), long_ago, (5, 1, Some("a")), NOT, (5, 1, Some("a")), false),
        (OLD, Some((5, 0, Some("a"))), recent, (5, 1, Some("a")), NOT, (5, 2, Some("a")), true),
        (OLD, Some((5, 0, Some("a"))), long_ago, (5, 1, Some("a")), recent, (5, 2, Some("a")), true),
        (OLD, Some((4, 0, Some("a"))), recent, (5, 3, Some("b")), NOT, (5, 4, Some("b")), true),
        (OLD, Some((5, 1, Some("a"))), NOT, (5, 2, Some("a")), recent, (5, 2, Some("a")), false),
        (OLD, Some((5, 2, Some("a"))), recent, (5, 1, Some("a")), NOT, (5, 2, Some("a")), false),
        // The instance has expired on the other node. That never undoes a later change or a removal.
        (OLD, Some((6, 0, None)), NOT, (5, 1, Some("a")), NOT, (6, 0, None), false),
        (OLD, Some((6, 0, Some("b"))), long_ago, (5, 9, Some("a")), NOT, (6, 0, Some("b")), false),
        // The node has just started, so it can't know yet whether the client is alive.
        (5_000, Some((5, 0, Some("a"))), NOT, (5, 1, Some("a")), NOT, (5, 0, Some("a")), false),
        (5_000, Some((4, 0, Some("a"))), NOT, (5, 1, Some("b")), NOT, (5, 0, Some("b")), false),
        (5_000, None, NOT, (5, 1, Some("a")), NOT, (5, 1, Some("a")), false),
        (40_000, Some((5, 0, Some("a"))), NOT, (5, 1, Some("a")), NOT, (5, 1, Some("a")), false),
    ];
    for case in cases {
        let (runs_ms, mine, heard, theirs, age_ms, result, objects) = *case;
        let node = Node::running_for(runs_ms);
        node.merge(mine.map(|mine| fact("a", mine, heard)).into_iter().collect());
        let (rows, objections) = node.merge(vec![fact("a", theirs, age_ms)]);
        assert_eq!(node.knows("a"), Some(as_known(result)), "{case:?}");
        assert_eq!(objections.len(), usize::from(objects), "{case:?}");
        assert_eq!(rows.is_empty(), mine == Some(result), "what is known is not stored again, {case:?}");
        assert_eq!(node.lists("a"), result.1 % 2 == 0 && result.2.is_some(), "{case:?}");
    }
}

#[test]
fn two_nodes_choose_the_same_of_two_copies_with_equal_versions() {
    let one = Node::running_for(1_000_000);
    let other = Node::running_for(1_000_000);
    one.merge(vec![fact("a", (5, 0, Some("x")), None)]);
    other.merge(vec![fact("a", (5, 0, Some("y")), None)]);
    let of_one = one.tell("a");
    let of_other = other.tell("a");
    one.merge(vec![of_other]);
    other.merge(vec![of_one]);
    assert_eq!(one.knows("a"), other.knows("a"));
}

#[test]
fn expiry_by_a_node_that_missed_a_removal_does_not_undo_it() {
    let a = Node::running_for(1_000_000);
    let b = Node::running_for(1_000_000);
    for node in [&a, &b] {
        node.merge(["left", "changed"].map(|ip| fact(ip, (5, 0, Some("1")), Some(30_500))).to_vec());
    }
    // The client sends its requests only to node A.
    let stamp = Stamp { time_us: 20_000, node: 2 };
    carry_out(&a.registry, Command::Deregister(key_at("left")), stamp, a.now_ms);
    carry_out(&a.registry, Command::Register(key_at("changed"), with_metadata(&[("v", "2")])), stamp, a.now_ms);
    for ip in ["left", "changed"] {
        let last_beat_ms = b.registry.find(&key_at(ip)).unwrap().last_beat_ms();
        // Node B has outdated copies of the instances, and they expire there. The late time of the expiry must not
        // matter.
        let stamp = Stamp { time_us: 90_000_000, node: 1 };
        carry_out(&b.registry, Command::Expire { key: key_at(ip), last_beat_ms }, stamp, b.now_ms + 1_000);
        assert_eq!(b.knows(ip), Some((5, 1, Some("1".into()))));
    }
    for (from, to) in [(&b, &a), (&a, &b)] {
        to.merge(vec![from.tell("left"), from.tell("changed")]);
        assert_eq!(to.knows("left"), Some((20_000, 0, None)));
        assert_eq!(to.knows("changed"), Some((20_000, 0, Some("2".into()))));
    }
}

#[test]
fn an_instance_stays_if_another_node_has_received_a_beat() {
    let b = Node::running_for(1_000_000);
    let c = Node::running_for(1_000_000);
    b.merge(vec![fact("a", (5, 1, Some("1")), None)]);
    c.merge(vec![fact("a", (5, 0, Some("1")), Some(10_000))]);
    let (_, objections) = c.merge(vec![b.tell("a")]);
    assert_eq!((c.lists("a"), objections), (true, vec![key_at("a")]), "B has to hear of it");
    b.merge(vec![c.tell("a")]);
    assert!(b.lists("a"));
}

#[test]
fn a_restarted_node_does_not_accept_an_expiry_too_early() {
    let mut node = Node::running_for(2_000);
    node.registry.apply(Row::Instance(key_at("a"), Some(fact("a", (5, 0, Some("1")), None).instance)), 0, false);
    let expired = || vec![fact("a", (5, 1, Some("1")), None)];
    assert_eq!(node.merge(expired()), (vec![], vec![]));
    assert!(node.lists("a"));
    node.now_ms += 30_000;
    node.merge(expired());
    assert!(!node.lists("a"), "it has listened for long enough itself");
}

#[test]
fn the_latest_beat_wins() {
    let node = Node::running_for(1_000_000);
    let heard = |ip: &str| node.registry.find(&key_at(ip)).unwrap().last_beat_ms();
    let tell = |a: Option<u64>, b: Option<u64>| {
        node.merge(vec![fact("a", (5, 0, Some("")), a), fact("b", (5, 0, Some("")), b)])
    };
    tell(Some(7_000), None);
    assert_eq!((heard("a"), heard("b")), (node.now_ms - 7_000, 0));
    tell(Some(3_000), None);
    assert_eq!((heard("a"), heard("b")), (node.now_ms - 3_000, 0));
    let (rows, _) = tell(Some(50_000), None);
    assert_eq!((heard("a"), rows), (node.now_ms - 3_000, vec![]), "never back");
    let found = node.registry.look_up(&key_at("b"));
    let silent_from_ms = node.registry.silent_from_ms(&found.service.unwrap(), &found.slot.unwrap());
    assert_eq!(silent_from_ms, 100_000, "silence counts from the start if nobody knows more");
}

#[test]
fn an_instance_stays_healthy_on_nodes_with_a_recent_beat() {
    let node = Node::running_for(1_000_000);
    let reported = |healthy: bool, age_ms: u64| {
        let fact = fact("a", (5, 0, Some("")), Some(age_ms));
        let instance = Arc::new(Instance { healthy, ..(*fact.instance).clone() });
        node.merge(vec![Fact { instance, ..fact }]);
        node.registry.find(&key_at("a")).unwrap().instance().healthy
    };
    assert!(!reported(false, 20_000));
    assert!(!reported(true, 20_000), "that was too long ago");
    assert!(reported(true, 3_000));
    assert!(reported(false, 3_000), "each node judges by itself");
}

#[test]
fn persistent_instances_take_their_health_from_the_owner() {
    let node = Node::running_for(1_000_000);
    let key = InstanceKey { ephemeral: false, ..first() };
    node.registry.apply(Row::Instance(key.clone(), Some(Arc::new(with_metadata(&[("v", "agreed")])))), 0, false);
    let sick = Arc::new(Instance { healthy: false, weight: 7.0, ..Instance::default() });
    node.merge(vec![Fact { key: key.clone(), instance: sick.clone(), age_ms: None }]);
    let known = node.registry.find(&key).unwrap().instance();
    assert_eq!(*known, Instance { healthy: false, ..with_metadata(&[("v", "agreed")]) }, "all else is agreed on");
    let unknown = InstanceKey { ip: "2.2.2.2".into(), ..key };
    assert_eq!(node.merge(vec![Fact { key: unknown, instance: sick, age_ms: None }]).0, []);
    let command = Command::PeerHealth(ServiceKey::new("public", "g@@s"), vec![("1.1.1.1".into(), 80, true)]);
    assert_eq!(carry_out(&node.registry, command, Stamp::default(), node.now_ms).rows.len(), 1);
}

#[test]
fn a_copy_from_another_position_does_not_undo_an_agreed_health() {
    let mut node = Node::running_for(1_000_000);
    let key = InstanceKey { ephemeral: false, ..first() };
    let cluster = ClusterKey { service: key.service.clone(), name: key.cluster.clone() };
    for command in [
        register(key.clone()),
        Command::UpdateCluster(cluster, ClusterSettings { checker: HealthChecker::None, ..ClusterSettings::default() }),
        Command::Patch(address_of(&key), Patch { healthy: Some(false), ..Patch::default() }),
    ] {
        carry_out_agreed(&node.registry, command, node.now_ms).outcome.unwrap();
    }
    node.now_ms += 60_000;
    let own = node.registry.raft_position();
    for (age_ms, is_adopted) in [(None, false), (Some(7), false), (Some(own - 1), false), (Some(own), true)] {
        let instance = Arc::new(Instance { healthy: true, ..Instance::default() });
        node.merge(vec![Fact { key: key.clone(), instance, age_ms }]);
        assert_eq!(node.registry.find(&key).unwrap().instance().healthy, is_adopted, "{age_ms:?}");
    }
}

#[test]
fn invalid_instances_from_peers_are_ignored() {
    let node = Node::running_for(1_000_000);
    let good = fact("1.1.1.1", (5, 0, Some("")), None);
    let huge = Instance { version: good.instance.version, ..with_metadata(&[("x", &"x".repeat(100_000))]) };
    let odd_service = ServiceKey::new("public", "a b");
    let facts = vec![
        Fact { key: InstanceKey { cluster: "a b".into(), ..good.key.clone() }, ..good.clone() },
        Fact { key: InstanceKey { service: odd_service.clone(), ..good.key.clone() }, ..good.clone() },
        Fact { instance: Arc::new(huge), ..fact("3.3.3.3", (5, 0, Some("")), None) },
        good,
    ];
    node.merge(facts);
    let made = ServiceKey::new("public", "g@@empty");
    let services = Facts { services: vec![odd_service, made.clone()], instances: Vec::new() };
    carry_out(&node.registry, Command::Merge(services), Stamp::default(), node.now_ms);
    assert_eq!((node.registry.service_count(), node.registry.instance_count()), (2, 1));
    assert!(node.lists("1.1.1.1") && node.registry.find_service(&made).is_some());
}

#[test]
fn removing_an_unknown_instance_stores_a_tombstone() {
    let node = Node::running_for(1_000_000);
    let remove = |ip: &str| {
        let stamp = Stamp { time_us: 5, node: 1 };
        carry_out(&node.registry, Command::Deregister(key_at(ip)), stamp, node.now_ms).outcome
    };
    assert_eq!(remove("a"), Ok(Outcome::Done));
    node.merge(vec![fact("a", (4, 0, Some("late")), None)]);
    assert_eq!(node.knows("a"), Some((5, 0, None)));
    assert!(matches!(remove(&"a".repeat(70_000)), Err(Error::Input(_))));
}

#[test]
fn an_instance_that_has_changed_is_not_forgotten() {
    let node = Node::running_for(1_000_000);
    let old = fact("old", (5, 0, None), None);
    let again = fact("again", (5, 0, None), None);
    let overdue = [&old, &again].map(|fact| (fact.key.clone(), fact.instance.version)).to_vec();
    node.merge(vec![old, again]);
    // The node has decided to forget the removed instance. Before that takes effect, the client registers the instance
    // again.
    let stamp = Stamp { time_us: 6, node: 1 };
    carry_out(&node.registry, register(key_at("again")), stamp, node.now_ms);
    let done = carry_out(&node.registry, Command::Forget(overdue), stamp, node.now_ms);
    assert_eq!((done.rows.len(), node.knows("old"), node.lists("again")), (1, None, true));
}

#[test]
fn a_request_that_comes_late_changes_nothing_and_is_answered_like_any_other() {
    let node = Node::running_for(1_000_000);
    node.merge(vec![fact("a", (50, 0, Some("new")), None), fact("b", (50, 0, None), None)]);
    for ip in ["a", "b"] {
        let key = key_at(ip);
        let before = node.knows(ip);
        for command in [Command::Register(key.clone(), with_metadata(&[("v", "old")])), Command::Deregister(key)] {
            let done = carry_out(&node.registry, command, Stamp { time_us: 49, node: 9 }, node.now_ms);
            assert_eq!((done.outcome, done.rows), (Ok(Outcome::Done), vec![]));
        }
        assert_eq!(node.knows(ip), before);
    }
}

/// Generates a random message with up to three instances.
fn any_message() -> impl Strategy<Value = Vec<Fact>> {
    let state = (1..4_u64, 0..4_u32, prop::option::weighted(0.8, prop::sample::select(vec!["x", "y"])));
    let facts = prop::collection::btree_map(prop::sample::select(vec!["a", "b", "c"]), state, 1..3);
    facts.prop_map(|facts| {
        // Removed instances never expire, so only the others get a mark.
        let reported = |(ip, (time_us, mark, content)): (&str, State)| {
            fact(ip, (time_us, if content.is_some() { mark } else { 0 }, content), None)
        };
        facts.into_iter().map(reported).collect()
    })
}

/// Returns everything that a node knows about the service of the test: the rows of its registered instances, the keys
/// of removed and expired ones, and the checksum of the service.
fn all_of(node: &Node) -> (Vec<(InstanceKey, Instance, Version)>, Vec<InstanceKey>, u64) {
    let instances = instances_in(node.registry.rows());
    let service = ServiceKey::new("public", "g@@s");
    let mut unlisted: Vec<_> = node.registry.unlisted().of(&service).into_iter().map(|(key, _)| key).collect();
    unlisted.sort();
    (instances, unlisted, node.registry.find_service(&service).map_or(0, |service| service.digest()))
}

proptest! {
    #[test]
    fn order_and_repetition_of_messages_do_not_matter(
        (messages, shuffled) in prop::collection::vec(any_message(), 1..12)
            .prop_flat_map(|messages| (Just(messages.clone()), Just([messages.clone(), messages].concat()).prop_shuffle())),
    ) {
        let one = Node::running_for(1_000_000);
        let other = Node::running_for(1_000_000);
        messages.into_iter().for_each(|message| drop(one.merge(message)));
        shuffled.into_iter().for_each(|message| drop(other.merge(message)));
        prop_assert_eq!(all_of(&one), all_of(&other));
    }
}

#[test]
fn a_node_that_has_just_started_only_believes_the_member_of_a_connected_client() {
    let version = Version::new(Stamp { time_us: 5, node: 7 });
    let listed = Instance { version, ..connected_to(7) };
    for (sender, is_listed) in [(8, true), (7, false)] {
        let registry = Registry::of_member();
        direct::restore(&registry, [instance_row(first(), listed.clone())], 100_000);
        let instance = Arc::new(Instance { version: version.flipped(), ..listed.clone() });
        let mut fact = Fact { key: first(), instance, age_ms: None };
        fact.note_sender(sender);
        let merge = Command::Merge(Facts { services: Vec::new(), instances: vec![fact] });
        carry_out(&registry, merge, Stamp::default(), 101_000).outcome.unwrap();
        assert_eq!(registry.find(&first()).is_some(), is_listed, "from member {sender}");
    }
}
