//! A node only announces the deletions that it knows of.

use std::thread;

use serde_json::json;

use super::{CONFIGS, PATIENCE, compare, key, listening, md5, notified, patient, post_listener};
use crate::grpc::Node;
use crate::grpc::client::Client;
use crate::population::seeded_noise;
use crate::requests::Requests;
use crate::wait::{wait_for_part, wait_for_value};

const LIBRARY: (&str, &str) = ("User-Agent", "Nacos-Java-Client:v1.4.8");

async fn is_not_found(client: &mut Client, name: &str) -> bool {
    client.request("ConfigQueryRequest", key(name)).await.1["errorCode"] == 300
}

#[tokio::test(flavor = "multi_thread")]
async fn an_empty_node_leaves_listeners_their_content_and_lets_new_applications_start() {
    let node = Node::start();
    let address = node.server.address();
    let mut running = Client::connect_lively(node.port).await;
    let answer = running.succeed("ConfigBatchListenRequest", listening("", "a", &md5("old"))).await;
    assert_eq!(answer["changedConfigs"], json!([]));
    let (_, answer) = running.request("ConfigQueryRequest", key("a")).await;
    assert!(answer["message"].as_str().unwrap().contains("nor its deletion"), "{answer}");
    assert!(is_not_found(&mut Client::connect(node.port).await, "a").await);
    running.succeed("ConfigBatchListenRequest", listening("", "optional", "")).await;
    assert!(is_not_found(&mut running, "optional").await);

    let poll = thread::spawn(move || {
        let list = format!("b\u{2}G\u{2}{}\u{1}", md5("old"));
        post_listener(address, &list, &[("Long-Pulling-Timeout", "60000"), LIBRARY]).text()
    });
    let read =
        |name: &str, headers| address.ask_with("GET", &format!("{CONFIGS}?dataId={name}&group=G"), headers).status;
    wait_for_value(PATIENCE, "the read of the polling library", 503, || read("b", &[LIBRARY]));
    assert_eq!([read("b", &[]), read("a", &[LIBRARY])], [404, 404]);
    let alerts = || address.fetch("/v1/journal?kind=trouble").text();
    wait_for_part(PATIENCE, "such as public/G/a, public/G/b;", alerts);

    patient(address).publish("b", "new");
    assert_eq!(poll.join().unwrap(), "b%02G%01\n");
    patient(address).publish("a", "old");
    assert_eq!(notified(&mut running).await, ["", "a"]);
    address.change("DELETE", &format!("{CONFIGS}?dataId=a&group=G"));
    assert_eq!(notified(&mut running).await, ["", "a"]);
    assert!(is_not_found(&mut running, "a").await);
}

#[test]
fn a_deletion_stays_known_without_retention_and_beyond_the_quota() {
    let mut node = Node::start_with("nacos.config.retention.days=0\nnacre.configurations.quota-bytes=1048576\n");
    let address = node.server.address();
    let entries = |name: &str| super::history(address, name)["totalCount"].as_u64().unwrap();
    patient(address).publish("a", &seeded_noise(1, 400_000));
    address.change("DELETE", &format!("{CONFIGS}?dataId=a&group=G"));
    // A start prunes at once.
    node.server.crash();
    wait_for_value(PATIENCE, "the entries that the retention leaves", 1, || entries("a"));
    assert_eq!(compare(address, "a", &md5("old")).text(), "a%02G%01\n");

    for name in ["b", "c"] {
        patient(address).publish(name, &seeded_noise(name.as_bytes()[0].into(), 400_000));
    }
    wait_for_value(PATIENCE, "the entries that the quota leaves", 0, || entries("a"));
    assert_eq!(compare(address, "a", &md5("old")).text(), "a%02G%01\n");
    assert_eq!(compare(address, "never", &md5("old")).text(), "");
}

#[test]
fn a_gray_release_tells_nobody_else_of_a_deletion_and_its_readers_hear_of_its_end() {
    let node = Node::start();
    let address = node.server.address();
    let is_told = |text: &str| !compare(address, "a", &md5(text)).text().is_empty();
    let publish = |text, readers| patient(address).try_publish("a", text, &[("betaIps", readers)]).unwrap().text();
    assert_eq!([publish("first", "127.0.0.1"), publish("gray", "127.0.0.9")], ["true"; 2]);
    assert_eq!(["lost", "first", "gray"].map(is_told), [false, true, true]);
    address.change("DELETE", &format!("{CONFIGS}?dataId=a&group=G&beta=true"));
    assert_eq!(["lost", "first", "gray"].map(is_told), [false, true, true]);

    patient(address).publish("a", "new");
    address.change("DELETE", &format!("{CONFIGS}?dataId=a&group=G"));
    assert_eq!(publish("gray", "127.0.0.9"), "true");
    assert!(is_told("lost"));
}
