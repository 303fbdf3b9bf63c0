//! The requirements of clients (`spec/grpc.md` 1). The table there has 14 rows, and each test names the row that it
//! covers.

use std::time::Duration;

use serde_json::{Value, json};
use tokio::net::TcpStream;
use tokio::time::sleep;

use super::client::{Client, addresses, instance_request, message};
use super::cluster::Cluster;
use super::{Node, query};
use crate::clock;

/// Clients give up after this time if the server doesn't send what it has promised.
const CLIENT_PATIENCE: Duration = Duration::from_secs(5);

/// Row 1.
#[tokio::test]
async fn requests_and_the_stream_of_a_connection_belong_together() {
    let node = Node::start();
    let (mut subscriber, mut provider) = (Client::connect(node.port).await, Client::connect(node.port).await);
    let mut stranger = Client::open(node.port).await;
    subscriber.subscribe("s").await;
    provider.register("s", "10.0.0.1").await;
    assert_eq!(addresses(&subscriber.next().await.1), ["10.0.0.1"]);
    assert_eq!(provider.next_within(Duration::from_millis(700)).await, None, "it has not subscribed");
    assert_eq!(stranger.fail("ServiceQueryRequest", query("s")).await, 301, "it has no stream");
}

/// Row 2.
#[tokio::test]
async fn the_server_check_is_answered_before_and_after_the_stream_exists() {
    let node = Node::start();
    let mut client = Client::open(node.port).await;
    let before = client.request("ServerCheckRequest", json!({"requestId": "5"})).await;
    client.set_up(json!({"clientVersion": "Nacos-Rust-Client:0.8.3"})).await;
    let after = client.request("ServerCheckRequest", json!({"requestId": "5"})).await;
    for (kind, answer) in [before, after] {
        assert_eq!((&*kind, &answer["resultCode"]), ("ServerCheckResponse", &json!(200)));
        assert!(answer["connectionId"].is_string() && answer["requestId"] == "5", "{answer}");
    }
}

/// Row 3.
#[tokio::test]
async fn promised_abilities_are_sent_to_clients_that_wait_for_them() {
    let node = Node::start();
    let (mut new, mut old) = (Client::open(node.port).await, Client::open(node.port).await);
    let promise = new.succeed("ServerCheckRequest", json!({})).await;
    assert_eq!(promise["supportAbilityNegotiation"], true);
    new.set_up(json!({"clientVersion": "Nacos-Java-Client:v2.5.1", "abilityTable": {}})).await;
    let (kind, abilities) = new.next_within(CLIENT_PATIENCE).await.expect("the client would never connect");
    assert_eq!(kind, "SetupAckRequest");
    assert_eq!(abilities["abilityTable"], json!({"supportPersistentInstanceByGrpc": true, "fuzzyWatch": true}));
    old.set_up(json!({"clientVersion": "Nacos-Go-Client:v2.3.5"})).await;
    old.succeed("HealthCheckRequest", json!({})).await;
    assert_eq!(old.next_within(Duration::from_millis(300)).await, None, "it has no table of abilities");
}

/// Row 4.
#[tokio::test]
async fn successful_answers_have_the_right_type_and_codes_and_no_null() {
    let node = Node::start();
    let mut client = Client::connect(node.port).await;
    let (register, deregister) = ("registerInstance", "deregisterInstance");
    let least = json!({"ip": "10.0.0.1"});
    let batch = json!({"type": "batchRegisterInstance", "serviceName": "s", "groupName": "G", "instances": [least]});
    for (request, content, expected) in [
        ("ServerCheckRequest", json!({}), "ServerCheckResponse"),
        ("HealthCheckRequest", json!({}), "HealthCheckResponse"),
        ("InstanceRequest", instance_request(register, "s", least.clone()), "InstanceResponse"),
        ("BatchInstanceRequest", batch, "BatchInstanceResponse"),
        ("PersistentInstanceRequest", instance_request(register, "p", least.clone()), "InstanceResponse"),
        ("PersistentInstanceRequest", instance_request(deregister, "p", least.clone()), "InstanceResponse"),
        ("ServiceQueryRequest", query("s"), "QueryServiceResponse"),
        ("ServiceQueryRequest", query("unknown"), "QueryServiceResponse"),
        ("SubscribeServiceRequest", json!({"serviceName": "s", "subscribe": true}), "SubscribeServiceResponse"),
        ("SubscribeServiceRequest", json!({"serviceName": "s", "subscribe": false}), "SubscribeServiceResponse"),
        ("ServiceListRequest", json!({"pageNo": 1, "pageSize": 10}), "ServiceListResponse"),
        ("InstanceRequest", instance_request(deregister, "s", least), "InstanceResponse"),
        ("ConfigBatchListenRequest", json!({"listen": true}), "ConfigChangeBatchListenResponse"),
        ("ConfigRemoveRequest", json!({"dataId": "d", "group": "G"}), "ConfigRemoveResponse"),
    ] {
        let (kind, answer) = client.request(request, content).await;
        assert_eq!(kind, expected, "{request}: {answer}");
        assert_eq!((&answer["resultCode"], &answer["errorCode"]), (&json!(200), &json!(0)), "{request}: {answer}");
        assert!(!answer.to_string().contains("null"), "{request}: {answer}");
    }
}

/// Row 5.
#[tokio::test]
async fn requests_of_the_server_have_an_id_and_headers() {
    let node = Node::start();
    let mut client = Client::open(node.port).await;
    client.set_up(json!({"clientVersion": "Nacos-Rust-Client:0.8.3", "abilityTable": {}})).await;
    client.subscribe("s").await;
    let mut ids = Vec::new();
    for expected in ["SetupAckRequest", "NotifySubscriberRequest", "ClientDetectionRequest"] {
        let (kind, request) = client.next().await;
        assert_eq!((&*kind, &request["headers"]), (expected, &json!({})), "{request}");
        let id = request["requestId"].as_str().expect("a text").to_owned();
        assert!(!ids.contains(&id), "{id} is not unique");
        ids.push(id);
    }
}

/// Row 6.
#[tokio::test]
async fn lists_and_their_hosts_have_all_fields() {
    let node = Node::start();
    let mut client = Client::connect(node.port).await;
    client.register_with("s", json!({"ip": "10.0.0.1"})).await;
    let queried = client.succeed("ServiceQueryRequest", query("s")).await;
    let unknown = client.succeed("ServiceQueryRequest", query("unknown")).await;
    let subscription = json!({"serviceName": "s", "groupName": "G", "subscribe": true});
    let subscribed = client.succeed("SubscribeServiceRequest", subscription).await;
    let (_, notified) = client.next().await;
    for message in [&queried, &unknown, &subscribed, &notified] {
        let list = &message["serviceInfo"];
        let texts = ["name", "groupName", "clusters", "checksum"].map(|field| list[field].is_string());
        let numbers = ["cacheMillis", "lastRefTime"].map(|field| list[field].is_u64());
        let others = [list["reachProtectionThreshold"].is_boolean(), list["hosts"].is_array()];
        assert_eq!((texts, numbers, others), ([true; 4], [true; 2], [true; 2]), "{message}");
    }
    for host in [&queried["serviceInfo"]["hosts"][0], &notified["serviceInfo"]["hosts"][0]] {
        let flags = ["healthy", "enabled", "ephemeral"].map(|field| host[field].is_boolean());
        let others =
            [host["ip"] == "10.0.0.1", host["port"] == 0, host["weight"].is_f64(), host["metadata"] == json!({})];
        assert_eq!((flags, others), ([true; 3], [true; 4]), "{host}");
    }
}

/// Row 7.
#[tokio::test]
async fn null_counts_as_absent_and_the_type_url_is_ignored() {
    let node = Node::start();
    let mut client = Client::connect(node.port).await;
    let instance = json!({"ip": "10.0.0.1", "port": 80, "instanceId": null, "serviceName": null, "metadata": null});
    let mut request = instance_request("registerInstance", "s", instance);
    (request["requestId"], request["namespace"]) = (Value::Null, Value::Null);
    let sent = message(Some("InstanceRequest"), "a type that doesn't exist", request.to_string().as_bytes());
    let (kind, answer) = client.request_bytes(sent).await.expect("an answer");
    assert_eq!((&*kind, &answer["requestId"]), ("InstanceResponse", &json!("")), "{answer}");
    assert_eq!(client.list("s").await, ["10.0.0.1"]);
}

async fn time_of_list(client: &mut Client, service: &str) -> u64 {
    let list = client.succeed("ServiceQueryRequest", query(service)).await;
    list["serviceInfo"]["lastRefTime"].as_u64().expect("a time")
}

/// Row 8.
#[tokio::test]
async fn the_time_of_a_list_grows_with_every_change_and_across_restarts() {
    let mut node = Node::stopped("");
    // The system clock is set back while the node is down.
    let Some(fast) = clock::wrong_by(60) else { return };
    fast.iter().for_each(|(name, value)| node.server.set_variable(name, value));
    node.server.restart();
    let mut client = Client::connect(node.port).await;
    let mut times = vec![time_of_list(&mut client, "s").await];
    for ip in ["10.0.0.1", "10.0.0.2", "10.0.0.3"] {
        client.register("s", ip).await;
        times.push(time_of_list(&mut client, "s").await);
    }
    // The node regularly stores the time.
    sleep(Duration::from_secs(3)).await;
    node.server.set_variable("FAKETIME", "+0s");
    node.server.crash();
    let mut client = Client::connect(node.port).await;
    times.push(time_of_list(&mut client, "s").await);
    client.register("s", "10.0.0.4").await;
    times.push(time_of_list(&mut client, "s").await);
    assert!(times.is_sorted_by(|earlier, later| earlier < later), "{times:?}");
}

/// Row 8.
#[tokio::test]
async fn the_time_of_a_list_grows_when_a_client_changes_to_a_node_with_a_slow_clock() {
    let Some(slow) = clock::wrong_by(-60) else { return };
    let cluster = Cluster::start_with(&slow);
    for service in &cluster.services {
        let (mut before, mut after) = (cluster.connect(0).await, cluster.connect(2).await);
        before.register_in("DEFAULT_GROUP", service, "10.0.0.1").await;
        let list = |service| json!({"serviceName": service, "groupName": "DEFAULT_GROUP"});
        let old = before.succeed("ServiceQueryRequest", list(service)).await;
        // Without this pause, both lists could get the same millisecond, because the second node's clock lags by the
        // time that a message between the nodes takes.
        sleep(Duration::from_millis(20)).await;
        after.register_in("DEFAULT_GROUP", service, "10.0.0.2").await;
        let new = after.succeed("ServiceQueryRequest", list(service)).await;
        let times = [old, new].map(|answer| answer["serviceInfo"]["lastRefTime"].as_u64());
        assert!(times[0] < times[1], "{service}: {times:?}");
    }
}

/// Row 9.
#[tokio::test]
async fn a_new_subscriber_gets_the_list_once_more_although_nothing_has_changed() {
    let node = Node::start();
    Client::connect(node.port).await.register("s", "10.0.0.1").await;
    let mut subscriber = Client::connect(node.port).await;
    for _ in 0..2 {
        subscriber.subscribe("s").await;
        let (kind, list) = subscriber.next_within(CLIENT_PATIENCE).await.expect("Java clients discard the answer");
        assert_eq!((&*kind, addresses(&list)), ("NotifySubscriberRequest", vec!["10.0.0.1".into()]));
    }
}

/// Row 10.
#[tokio::test]
async fn a_registration_replaces_the_one_before() {
    let node = Node::start();
    let (mut one, mut other) = (Client::connect(node.port).await, Client::connect(node.port).await);
    one.register("s", "10.0.0.1").await;
    other.register("s", "10.0.0.9").await;
    one.register("s", "10.0.0.2").await;
    assert_eq!(one.list("s").await, ["10.0.0.2", "10.0.0.9"]);
    one.deregister("s", "10.0.0.9").await;
    assert_eq!(one.list("s").await, ["10.0.0.9"], "it removes its own instances and never those of others");
    one.deregister("s", "10.0.0.9").await;
    assert_eq!(one.list("s").await, ["10.0.0.9"]);
}

/// Row 11.
#[tokio::test]
async fn the_health_check_of_an_unknown_connection_makes_its_client_connect_again() {
    let node = Node::start();
    let mut client = Client::open(node.port).await;
    let code = client.fail("HealthCheckRequest", json!({})).await;
    assert!(!(300..400).contains(&code), "after {code}, Python and Go clients would never connect again");
    client.set_up(json!({})).await;
    client.succeed("HealthCheckRequest", json!({})).await;
}

/// Row 12.
#[tokio::test]
async fn a_client_that_sends_nothing_is_asked_and_then_disconnected() {
    let node = Node::start();
    let (mut silent, mut alive) = (Client::connect(node.port).await, Client::connect(node.port).await);
    silent.answers = false;
    silent.register("s", "10.0.0.1").await;
    alive.register("s", "10.0.0.2").await;
    assert_eq!(silent.next().await.0, "ClientDetectionRequest");
    assert_eq!(alive.next().await.0, "ClientDetectionRequest");
    assert!(!silent.stream_end().await, "Python clients only connect again after an error");
    assert!(silent.try_request("HealthCheckRequest", json!({})).await.is_err());
    alive.succeed("HealthCheckRequest", json!({})).await;
    node.wait_for_list("s", &["10.0.0.2"]).await;
}

/// Row 13.
#[tokio::test]
async fn the_first_answer_after_a_restart_is_complete() {
    const INSTANCES: usize = 5_000;
    let mut node = Node::start();
    let instances: Vec<Value> = (0..INSTANCES).map(|port| json!({"ip": "10.0.0.1", "port": port})).collect();
    Client::connect(node.port).await.register_batch("s", &instances).await;
    node.server.kill9();
    node.server.spawn();
    let stream = loop {
        match TcpStream::connect(("127.0.0.1", node.port)).await {
            Ok(stream) => break stream,
            Err(_) => sleep(Duration::from_millis(1)).await,
        }
    };
    let mut client = Client::over(stream, node.port).await;
    client.introduce("Nacos-Go-Client:v2.3.5").await;
    assert_eq!(client.list("s").await.len(), INSTANCES);
}

/// Row 14.
#[tokio::test]
async fn the_end_of_the_stream_is_not_the_end_of_the_connection() {
    let node = Node::start();
    let mut client = Client::connect(node.port).await;
    client.register("s", "10.0.0.1").await;
    client.end_stream();
    assert!(client.stream_end().await, "Java clients wait for this before they close the connection");
    assert_eq!(client.list("s").await, ["10.0.0.1"]);
}
