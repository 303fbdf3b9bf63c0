//! Tests of the data that nacre nodes add to a forwarded request and to its answer: the stamp of the request, and the
//! facts (the changed instances with their stamps).

use std::sync::Arc;

use parking_lot::Mutex;

use super::*;
use crate::cluster::encoding;
use crate::commit::ClusterTime;
use crate::model::command::Facts;
use crate::model::fact::{Fact, Version};
use crate::model::{Instance, Metadata};

/// A running node, and the name of a service that it owns. Its methods send requests as if another nacre node,
/// [`SENDER`], had forwarded them.
struct Owner {
    world: World,
    service: String,
}

impl Owner {
    async fn start() -> Self {
        let world = World::start(&[SENDER]).await;
        world.meet_nacre(SENDER);
        let service = world.service(OWN);
        Self { world, service }
    }

    async fn forwarded(&self, method: &str, more: &str, stamp: &str) -> Heard {
        self.send(method, &format!("{}{more}", instance_url(&self.service)), stamp).await
    }

    async fn send(&self, method: &str, target: &str, stamp: &str) -> Heard {
        let sender = format!("User-Agent: Nacos-Server:1.4.8\nRequest-Source: {SENDER}\nNacre-Client-Agent: x");
        self.world.send(method, target, &format!("{sender}\nNacre-Stamp: {stamp}")).await
    }

    fn weight(&self) -> Option<f64> {
        self.world.node.app.registry.find(&key(&self.service)).map(|slot| slot.instance().weight)
    }
}

/// Splits the body of an owner's response into the answer for the client and the facts (the changed instances) after
/// it.
fn parted(heard: &Heard) -> (String, Facts) {
    let length = heard.header("Nacre-Facts").unwrap();
    let (answer, letter) = heard.body.split_at(heard.body.len() - length.parse::<usize>().unwrap());
    let facts = encoding::decode(&ClusterTime::new(9, 0), letter).unwrap();
    (String::from_utf8(answer.to_vec()).unwrap(), facts)
}

#[tokio::test]
async fn the_owner_applies_a_request_unless_it_knows_something_later() {
    let owner = Owner::start().await;
    for (method, more, time_us, weight, known_us) in [
        ("POST", "&weight=2", 50, Some(2.0), 50),
        ("POST", "&weight=3", 49, Some(2.0), 50),
        ("DELETE", "", 49, Some(2.0), 50),
        ("POST", "&weight=4", 51, Some(4.0), 51),
    ] {
        let heard = owner.forwarded(method, more, &format!("{time_us}.7")).await;
        let (answer, facts) = parted(&heard);
        assert_eq!((heard.status, &*answer, owner.weight()), (200, "ok", weight), "{method} {more}");
        let [fact] = &facts.instances[..] else { panic!("{facts:?}") };
        assert_eq!((&fact.key, Some(fact.instance.weight)), (&key(&owner.service), weight));
        assert_eq!(fact.instance.version, Version::new(Stamp { time_us: known_us, node: 7 }));
    }
}

#[tokio::test]
async fn a_change_by_an_operator_is_no_sign_of_life() {
    let owner = Owner::start().await;
    owner.forwarded("POST", "", "50.7").await;
    owner.world.node.app.clock.advance(20_000);
    let change = "consistencyType=ephemeral&metadata=%7B%22a%22:%22b%22%7D";
    let target = format!("/v1/ns/instance/metadata/batch?serviceName={}&{change}", owner.service);
    let heard = owner.send("PUT", &target, "51.7").await;
    let (_, facts) = parted(&heard);
    assert_eq!(facts.instances[0].instance.metadata.as_ref().unwrap().get("a"), Some("b"));
    assert_eq!(facts.instances[0].age_ms, Some(20_000));
}

#[tokio::test]
async fn an_owner_that_can_not_store_anything_leaves_the_request_to_the_other_node() {
    let owner = Owner::start().await;
    owner.world.node.app.commit.stop();
    while owner.world.node.app.commit.run(crate::model::command::Command::Nothing).await.is_ok() {
        tokio::time::sleep(Duration::from_millis(1)).await;
    }
    owner.forwarded("POST", "", "50.7").await.assert_has(400, "receive invalid redirect request from peer");
    let own = owner.world.register(&owner.service).await;
    assert_eq!(own.status, 503, "a client hears why: {}", own.text());
}

#[tokio::test]
async fn an_owner_leaves_the_request_to_a_nacre_node_that_has_not_reported_itself() {
    let world = World::start(&[SENDER]).await;
    let owner = Owner { service: world.service(OWN), world };
    owner.forwarded("POST", "", "50.7").await.assert_has(400, "receive invalid redirect request from peer");
    assert_eq!(owner.weight(), None);
    owner.world.meet_nacre(SENDER);
    let (answer, facts) = parted(&owner.forwarded("POST", "", "50.7").await);
    assert_eq!((&*answer, facts.instances.len(), owner.weight()), ("ok", 1, Some(1.0)));
}

#[tokio::test]
async fn an_owner_ignores_a_stamp_that_a_nacos_node_has_copied_from_its_client() {
    let world = World::start(&[SENDER]).await;
    let extend = crate::model::member::Extend { version: Some("1.4.8".into()), ..Default::default() };
    world.members().note_report(SENDER, extend, 1);
    let owner = Owner { service: world.service(OWN), world };
    let heard = owner.forwarded("POST", "", "50.7").await;
    assert_eq!((heard.status, &*heard.text(), heard.header("Nacre-Facts")), (200, "ok", None));
    let stored = owner.world.node.app.registry.find(&key(&owner.service)).unwrap().instance();
    assert_ne!(stored.version.stamp, Stamp { time_us: 50, node: 7 });
}

/// Returns the response of an owner: the answer `ok` for the client, followed by these facts (the changed instances).
fn answer_with(facts: &Facts) -> Vec<u8> {
    let letter = encoding::encode(&ClusterTime::new(7, 0), facts).unwrap();
    let head =
        format!("HTTP/1.1 200 OK\r\nNacre-Facts: {}\r\nContent-Length: {}\r\n\r\nok", letter.len(), letter.len() + 2);
    [head.as_bytes(), &letter].concat()
}

/// Starts a pair whose peer is a nacre node and responds with what `answer` holds at that time.
async fn nacre_pair(answer: Arc<Mutex<Vec<u8>>>) -> Pair {
    let pair = Pair::with(Fake::start(move |_, _| Does::Says(answer.lock().clone())).await).await;
    pair.world.meet_nacre(&pair.fake.address);
    pair
}

#[tokio::test]
async fn a_forwarded_beat_does_not_wait_for_the_committer() {
    let answer = Arc::new(Mutex::new(Vec::new()));
    let Pair { world, fake, service } = nacre_pair(answer.clone()).await;
    let key = key(&service);
    world.node.app.registry.apply(Row::Instance(key.clone(), Some(Arc::default())), 1, false);
    *answer.lock() = answer_with(&Facts { services: vec![key.service.clone()], instances: Vec::new() });
    let target = format!("/v1/ns/instance/beat?serviceName={service}&ip=10.1.0.1&port=80");
    let heard = world.send("PUT", &target, "").await;
    assert_eq!((heard.status, &*heard.text(), fake.asked().len()), (200, "ok", 1));
    assert_eq!(world.node.app.commit.status().batches().count(), 0);
}

#[tokio::test]
async fn facts_of_the_owner_are_merged_before_the_client_has_its_answer() {
    let answer = Arc::new(Mutex::new(Vec::new()));
    let Pair { world, fake, service } = nacre_pair(answer.clone()).await;
    let key = key(&service);
    let metadata: Metadata = [("by", "owner")].into_iter().collect();
    let version = Version::new(Stamp { time_us: 5, node: 7 });
    let instance = Arc::new(Instance { metadata: Some(metadata), version, ..Instance::default() });
    let facts = Facts { services: Vec::new(), instances: vec![Fact { key: key.clone(), instance, age_ms: Some(0) }] };
    *answer.lock() = answer_with(&facts);
    let heard = world.register(&service).await;
    assert_eq!((heard.status, &*heard.text()), (200, "ok"));
    let known = world.node.app.registry.find(&key).unwrap().instance();
    assert_eq!((known.metadata.as_ref().unwrap().get("by"), known.version), (Some("owner"), version));
    let asked = fake.asked().remove(0);
    let stamp = asked.lines().find_map(|line| line.strip_prefix("nacre-stamp: ")).unwrap();
    assert!(parse_stamp(stamp).unwrap().time_us > 1_700_000_000_000_000, "{stamp}");
}
