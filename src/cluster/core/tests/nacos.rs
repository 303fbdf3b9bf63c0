//! Tests of the replication to and from Nacos nodes.

use super::*;
use crate::cluster::message::NacosRequest;
use crate::cluster::ownership::Owner;
use crate::model::fixtures::connected_to;
use crate::wire::datum::{Datum, Listed};

const OWN: &str = "10.0.0.1:8848";
const NACOS: &str = "10.0.0.2:8848";
const NACRE: &str = "10.0.0.3:8848";

/// A nacre node in a cluster with a Nacos node and a second nacre node.
struct World {
    node: Node,
    now: Now,
}

impl World {
    fn new(facts: &[(InstanceKey, Instance)]) -> Self {
        let node = Node::new(OWN, &[NACOS, NACRE], facts);
        let extend = Extend { version: Some("1.4.8".into()), ..Default::default() };
        node.members.note_report(NACOS, extend, 1);
        let mut world = Self { node, now: at(0) };
        world.pass(100);
        world
    }

    /// Lets `ms` milliseconds pass. Returns the requests that the node has sent to the simulated Nacos node, which
    /// confirms lists of instances and answers nothing else.
    fn pass(&mut self, ms: u64) -> Vec<(u64, NacosRequest)> {
        self.now = at(self.now.awake_ms - START_MS + ms);
        let actions = self.node.core.tick(self.now);
        self.carry_out(actions)
    }

    fn carry_out(&mut self, mut actions: Vec<Action>) -> Vec<(u64, NacosRequest)> {
        let mut said = Vec::new();
        while let Some(action) = actions.pop() {
            match action {
                Action::Run { id, command } => {
                    let outcome = self.node.run(command, self.now);
                    actions.extend(self.node.core.carried_out(id, outcome, self.now));
                }
                Action::Call { id, to, request: Request::Nacos(request) } => {
                    assert_eq!(&*to, NACOS);
                    if matches!(request, NacosRequest::Push(_)) {
                        actions.extend(self.node.core.answered(id, Ok(Answer::Done), self.now));
                    }
                    said.push((id, request));
                }
                Action::Call { .. } => {}
            }
        }
        said
    }

    fn answer(&mut self, id: u64, answer: Answer) -> Vec<(u64, NacosRequest)> {
        let actions = self.node.core.answered(id, Ok(answer), self.now);
        self.carry_out(actions)
    }

    /// Lets the node handle a request of the Nacos node. Returns the requests that the node sends to the Nacos node as
    /// a result.
    fn receive(&mut self, request: NacosRequest) -> Vec<(u64, NacosRequest)> {
        let (answer, actions) = self.node.core.handle(Some(NACOS), Request::Nacos(request), self.now);
        assert_eq!(answer, Answer::Done);
        self.carry_out(actions)
    }

    fn receive_list(&mut self, service: &str, instances: &[(&str, f64, u64)]) {
        self.receive(NacosRequest::Push(vec![list(service, self.now, instances)]));
    }

    /// Returns IP address and weight of all instances of a service.
    fn list(&self, service: &str) -> Vec<(String, f64)> {
        let service = self.node.registry.service("public", service);
        let slots = service.map(|service| service.view().slots).unwrap_or_default();
        slots.iter().map(|slot| (slot.ip().to_owned(), slot.instance().weight)).collect()
    }
}

/// Returns the name of a service that the member at this address owns.
fn owned_by(owner: &str) -> String {
    let node = Node::new(OWN, &[NACOS, NACRE], &[]);
    let view = node.members.ownership();
    let owns = |name: &String| match view.owner(name) {
        Owner::Here => owner == OWN,
        Owner::Peer(peer) => **peer == *owner,
    };
    (0..100).map(|number| format!("g@@s{number}")).find(owns).unwrap()
}

/// Creates the list of a Nacos node. Each instance has an IP address, a weight, and the time since its last heartbeat
/// in ms.
fn list(service: &str, now: Now, instances: &[(&str, f64, u64)]) -> Datum {
    let instances = instances.iter().map(|(ip, weight, age_ms)| Listed {
        key: key(service, ip),
        instance: Arc::new(Instance { weight: *weight, ..Instance::default() }),
        last_beat_ms: now.wall_ms - age_ms,
    });
    Datum { service: ServiceKey::new("public", service), instances: instances.collect() }
}

fn pairs(list: &[(&str, f64)]) -> Vec<(String, f64)> {
    list.iter().map(|(ip, weight)| ((*ip).to_owned(), *weight)).collect()
}

#[test]
fn the_meaning_of_a_list_depends_on_the_owner_of_the_service() {
    for (owner, expected) in [
        // The Nacos node owns the service, so its list replaces all instances of this node.
        (NACOS, pairs(&[("changed", 2.0), ("new", 1.0), ("same", 1.0)])),
        // This node owns the service, so the list adds and changes instances, but removes none.
        (OWN, pairs(&[("changed", 2.0), ("missing", 1.0), ("new", 1.0), ("same", 1.0)])),
        // Another nacre node owns the service, so the list only adds instances.
        (NACRE, pairs(&[("changed", 1.0), ("missing", 1.0), ("new", 1.0), ("same", 1.0)])),
    ] {
        let service = owned_by(owner);
        let known = ["same", "changed", "missing"].map(|ip| (key(&service, ip), live(5, 1.0)));
        let mut world = World::new(&known);
        world.receive_list(&service, &[("same", 1.0, 0), ("changed", 2.0, 0), ("new", 1.0, 0)]);
        assert_eq!(world.list(&service), expected, "{owner}");
        let version = |ip: &str| world.node.registry.fact(&key(&service, ip)).unwrap().version;
        assert_eq!(version("same"), live(5, 1.0).version, "an equal instance got a new version");
        assert_eq!(version("new") == Version::default(), owner == NACRE);
        if owner == NACOS {
            assert!(world.node.registry.fact(&key(&service, "missing")).unwrap().removed);
        }
    }
}

#[test]
fn a_list_removes_no_instance_whose_client_is_connected_to_a_nacre_node() {
    let service = owned_by(NACOS);
    let connected = Instance { lifetime: connected_to(1).lifetime, ..live(5, 1.0) };
    let mut world = World::new(&["1", "2"].map(|ip| (key(&service, ip), connected.clone())));
    for _ in 0..2 {
        world.receive_list(&service, &[("2", 3.0, 0)]);
        assert_eq!(world.list(&service), pairs(&[("1", 1.0), ("2", 3.0)]));
        assert!(world.node.registry.fact(&key(&service, "2")).unwrap().connected_client().is_some());
    }
}

#[test]
fn an_unconfirmed_instance_is_dropped_when_the_owner_does_not_know_it() {
    let known = [(key("g@@other", "1"), live(5, 1.0))];
    let copy = Node::new(OWN, &[NACRE], &known);
    let owner = Node::new(NACRE, &[OWN], &known);
    let view = owner.members.ownership();
    let name = (0..100).map(|number| format!("g@@s{number}")).find(|name| view.is_owner(name)).unwrap();
    let unconfirmed = key(&name, "1");
    copy.registry.apply(instance_row(unconfirmed.clone(), Instance::default()), 0, false);
    let mut cluster = Cluster::of(vec![copy, owner]);
    cluster.run(12_000);
    assert!(cluster.nodes.iter().all(|node| node.registry.fact(&unconfirmed).is_none()));
}

#[test]
fn an_instance_that_was_removed_here_comes_back_only_with_a_later_beat() {
    let service = owned_by(OWN);
    let mut world = World::new(&[(key(&service, "1"), live(5, 1.0))]);
    world.node.run(Command::Deregister(key(&service, "1")), world.now).unwrap();
    world.pass(10_000);
    world.receive_list(&service, &[("1", 1.0, 10_000)]);
    assert_eq!(world.list(&service), []);
    world.receive_list(&service, &[("1", 1.0, 1_000)]);
    assert_eq!(world.list(&service), pairs(&[("1", 1.0)]));
}

#[test]
fn a_service_without_checksum_is_fetched_before_anything_is_removed() {
    let service = owned_by(NACOS);
    let mut world = World::new(&[(key(&service, "1"), live(5, 1.0))]);
    let nothing = || NacosRequest::Checksums { source: NACOS.into(), sums: Vec::new() };
    let wanted = vec![ServiceKey::new("public", &service)];
    let said = world.receive(nothing());
    let [(id, NacosRequest::Fetch(services))] = &said[..] else { panic!("{said:?}") };
    assert_eq!((services, world.list(&service).len()), (&wanted, 1));
    // If the service is missing in the answer of the Nacos node, its instances are not removed.
    world.answer(*id, Answer::Lists(Vec::new()));
    assert_eq!(world.list(&service).len(), 1);
    let said = world.receive(nothing());
    let empty = list(&service, world.now, &[]);
    world.answer(said[0].0, Answer::Lists(vec![empty]));
    assert_eq!(world.list(&service), []);
}

/// Returns the lists of instances in all [`NacosRequest::Push`] requests.
fn pushed(said: &[(u64, NacosRequest)]) -> Vec<Datum> {
    let lists = said.iter().filter_map(|(_, request)| match request {
        NacosRequest::Push(lists) => Some(lists.clone()),
        _ => None,
    });
    lists.flatten().collect()
}

/// A node must rarely send its instances to a Nacos node, because the Nacos node notifies its subscribers each time.
/// But in the copy of the Nacos node, the last heartbeats must never be older than 15 s. Otherwise it would take the
/// clients for dead.
#[test]
fn beats_in_the_copies_of_nacos_nodes_stay_recent_with_few_lists() {
    let mut world = World::new(&[(key(&owned_by(OWN), "1"), live(5, 1.0))]);
    let mut last_beat_ms = world.now.wall_ms + 100_000;
    let mut count = 0;
    for _ in 0..600 {
        for list in pushed(&world.pass(1_000)) {
            last_beat_ms = list.instances[0].last_beat_ms;
            count += 1;
        }
        assert!(last_beat_ms > world.now.wall_ms, "the last beat in the copy is too old");
    }
    assert!((5..=7).contains(&count), "{count} times in ten minutes");
}

#[test]
fn clients_of_a_nacos_node_are_alive_while_its_checksum_is_equal() {
    let service = owned_by(NACOS);
    let mut world = World::new(&[]);
    // The clock of the Nacos node is ten minutes slow.
    world.receive_list(&service, &[("1", 1.0, 600_000)]);
    let known = world.node.registry.service("public", &service).unwrap();
    let silence_ms = |world: &World| world.now.awake_ms - world.node.registry.silent_from_ms(&known, &known.slots()[0]);
    for _ in 0..12 {
        let sums = vec![(known.key().clone(), Some(crate::cluster::core::nacos::checksum(&known)))];
        assert!(world.receive(NacosRequest::Checksums { source: NACOS.into(), sums }).is_empty());
        world.pass(5_000);
        assert!(silence_ms(&world) < 12_000, "{}", silence_ms(&world));
    }
    world.pass(30_000);
    assert!(silence_ms(&world) > 30_000, "there were no more checksums");
}

/// After a Nacos node has asked for instances, this node sends them again before their heartbeats look too old, but a
/// change of another service must not wait for that.
#[test]
fn a_change_is_sent_at_once_after_a_nacos_node_has_asked_for_instances() {
    let asked = "g@@asked";
    let changed = ServiceKey::new("public", "g@@changed");
    let mut world = World::new(&[(key(asked, "1"), live(5, 1.0)), (key("g@@changed", "1"), live(5, 1.0))]);
    world.pass(2_000);
    let request = Request::Nacos(NacosRequest::Fetch(vec![ServiceKey::new("public", asked)]));
    world.node.core.handle(Some(NACOS), request, world.now);
    world.node.core.note_list(&changed, true, world.now);
    assert!(pushed(&world.pass(500)).iter().any(|list| list.service == changed));
}

#[test]
fn a_nacos_node_gets_no_facts() {
    let mut world = World::new(&[(key("g@@s", "1"), live(5, 1.0))]);
    world.node.core.note(&key("g@@s", "1"), world.now);
    assert_eq!([NACOS, NACRE].map(|to| world.node.core.waiting(to)), [0, 1]);
}

#[test]
fn a_nacos_node_that_becomes_an_owner_gets_lists_with_recent_beats() {
    let facts: Vec<_> = (0..30).map(|number| (key(&format!("g@@s{number}"), "1"), live(5, 1.0))).collect();
    let mut world = World::new(&facts);
    let owned = |world: &World| -> Vec<String> {
        let view = world.node.members.ownership();
        let names = (0..30).map(|number| format!("g@@s{number}"));
        names.filter(|name| view.is_owned_by(name, NACOS)).collect()
    };
    world.pass(1_000);
    assert_eq!(pushed(&world.pass(1_000)), [], "nothing is due");
    let before = owned(&world);
    world.node.members.note_refusal(NACRE, world.node.members.heard(NACRE), world.now.awake_ms);
    let after = owned(&world);
    assert!(after.len() > before.len());
    let said = [world.pass(1_000), world.pass(1_000)].concat();
    let lists = pushed(&said);
    let mut names: Vec<String> = lists.iter().map(|list| list.service.name.to_string()).collect();
    names.sort();
    let mut after = after;
    after.sort();
    assert_eq!(names, after);
    let is_young = |list: &Datum| list.instances[0].last_beat_ms > world.now.wall_ms + 100_000;
    assert!(lists.iter().all(is_young), "the Nacos node would take the clients for dead");
}
