//! Clients that use gRPC, as those of Nacos 2.x and 3.x do (`spec/grpc.md`).

mod balance;
pub(crate) mod client;
mod cluster;
pub(crate) mod configurations;
mod faults;
mod fields;
mod files;
mod first_list;
mod floods;
mod large;
mod listed_clients;
mod lists;
mod names;
mod one_port;
mod overload;
mod overrides;
mod records;
mod registrations;
mod repaired;
mod requirements;
mod revoked;
mod rhythms;
mod rights;
mod shared;
mod spellings;
mod undead;
mod watches;

use std::time::{Duration, Instant};

use serde_json::{Value, json};
use tokio::time::sleep;

use crate::requests::Requests;
use crate::server::Server;
use client::{Client, addresses};

/// A node that also serves gRPC. `port` is its port for gRPC.
struct Node {
    server: Server,
    port: u16,
}

impl Node {
    fn start() -> Self {
        Self::start_with("")
    }

    fn start_with(properties: &str) -> Self {
        let (server, port) = Server::with_grpc(&[], properties);
        Self { server, port }
    }

    /// Creates a node without starting it.
    fn stopped(properties: &str) -> Self {
        let mut server = Server::prepared(&[], properties);
        let port = server.enable_grpc();
        Self { server, port }
    }

    /// Sends a request to the HTTP API. Returns the content of the answer if it is JSON.
    fn http(&self, method: &str, target: &str) -> Value {
        serde_json::from_slice(&self.server.change(method, &format!("/v1/ns/{target}")).body).unwrap_or_default()
    }

    /// The instances of the service `G@@name` that an HTTP client gets.
    fn http_list(&self, name: &str) -> Vec<String> {
        addresses(&json!({"serviceInfo": self.http("GET", &format!("instance/list?serviceName=G@@{name}"))}))
    }

    /// Waits until HTTP clients get these instances, and returns how long that took.
    async fn wait_for_list(&self, name: &str, expected: &[&str]) -> Duration {
        let begin = Instant::now();
        while self.http_list(name) != expected {
            assert!(begin.elapsed() < Duration::from_secs(40), "{:?} instead of {expected:?}", self.http_list(name));
            sleep(Duration::from_millis(20)).await;
        }
        begin.elapsed()
    }
}

/// The content of a `ServiceQueryRequest` for the service `G@@name`.
fn query(name: &str) -> Value {
    json!({"serviceName": name, "groupName": "G"})
}

/// Instances with these ports and 60 KB of metadata each.
fn heavy_instances(ports: std::ops::Range<u16>) -> Vec<Value> {
    ports.map(|port| json!({"ip": "10.0.0.1", "port": port, "metadata": {"text": "x".repeat(60_000)}})).collect()
}

#[tokio::test]
async fn http_and_grpc_clients_see_each_other() {
    let node = Node::start();
    let mut client = Client::connect(node.port).await;
    let instance = json!({"ip": "10.0.0.1", "port": 80, "weight": 2.0, "clusterName": "c1", "metadata": {"zone": "a"}});
    client.register_with("s", instance).await;
    node.http("POST", "instance?serviceName=G@@s&ip=10.0.0.2&port=80");
    assert_eq!(node.http_list("s"), ["10.0.0.1", "10.0.0.2"]);
    assert_eq!(client.list("s").await, ["10.0.0.1", "10.0.0.2"]);
    let of_cluster = json!({"serviceName": "s", "groupName": "G", "cluster": "c1", "healthyOnly": true});
    let list = client.succeed("ServiceQueryRequest", of_cluster).await;
    let host = &list["serviceInfo"]["hosts"][0];
    assert_eq!(
        (&host["weight"], &host["metadata"]["zone"], &host["clusterName"]),
        (&json!(2.0), &json!("a"), &json!("c1"))
    );
    assert_eq!(list["serviceInfo"]["clusters"], "c1", "older clients recognize their request by this text");

    for page_no in [1, 0, i32::MIN] {
        let page = json!({"groupName": "G", "pageNo": page_no, "pageSize": 10});
        let names = client.succeed("ServiceListRequest", page).await;
        assert_eq!((&names["count"], &names["serviceNames"]), (&json!(1), &json!(["s"])));
    }
    let detail = node.http("GET", "instance?serviceName=G@@s&ip=10.0.0.1&port=80&cluster=c1&clusterName=c1");
    assert_eq!(detail["weight"], 2.0);
}

#[tokio::test]
async fn subscribers_get_a_new_list_after_each_change() {
    let node = Node::start();
    let (mut subscriber, mut provider) = (Client::connect(node.port).await, Client::connect(node.port).await);
    assert_eq!(subscriber.subscribe("s").await, [""; 0]);
    let (kind, first) = subscriber.next().await;
    assert_eq!((&*kind, addresses(&first)), ("NotifySubscriberRequest", vec![]), "the first list always comes");
    provider.register("s", "10.0.0.1").await;
    assert_eq!(addresses(&subscriber.next().await.1), ["10.0.0.1"]);
    // These changes come in one message, because the last one was sent a moment ago.
    node.http("POST", "instance?serviceName=G@@s&ip=10.0.0.2&port=80");
    node.http("POST", "instance?serviceName=G@@s&ip=10.0.0.3&port=80");
    let (_, later) = subscriber.next().await;
    assert_eq!(addresses(&later), ["10.0.0.1", "10.0.0.2", "10.0.0.3"]);
    assert!(later["serviceInfo"]["lastRefTime"].as_u64() > first["serviceInfo"]["lastRefTime"].as_u64());

    provider.register("s", "10.0.0.1").await;
    assert_eq!(subscriber.next_within(Duration::from_millis(700)).await, None, "nothing has changed");
    let subscribers = node.http("GET", "service/subscribers?serviceName=s&groupName=G&pageNo=1&pageSize=10");
    assert_eq!(subscribers["count"], 1, "{subscribers}");
    let end = json!({"serviceName": "s", "groupName": "G", "subscribe": false});
    subscriber.succeed("SubscribeServiceRequest", end).await;
    provider.deregister("s", "10.0.0.1").await;
    assert_eq!(subscriber.next_within(Duration::from_millis(700)).await, None, "it is no subscriber any more");
}

#[tokio::test]
async fn an_operator_can_hold_the_notifications_back() {
    let node = Node::start();
    let (mut subscriber, mut provider) = (Client::connect(node.port).await, Client::connect(node.port).await);
    subscriber.subscribe("s").await;
    subscriber.next().await;
    node.http("PUT", "operator/switches?entry=pushEnabled&value=false");
    provider.register("s", "10.0.0.1").await;
    assert_eq!(subscriber.next_within(Duration::from_secs(1)).await, None);
    node.http("PUT", "operator/switches?entry=pushEnabled&value=true");
    assert_eq!(addresses(&subscriber.next().await.1), ["10.0.0.1"]);
}

#[tokio::test]
async fn a_new_subscriber_gets_no_list_together_with_the_answer() {
    let node = Node::start();
    let (mut subscriber, mut provider) = (Client::connect(node.port).await, Client::connect(node.port).await);
    let begin = Instant::now();
    subscriber.subscribe("s").await;
    provider.register("s", "10.0.0.1").await;
    assert_eq!(addresses(&subscriber.next().await.1), ["10.0.0.1"]);
    // The node waits 500 ms on a clock that advances in steps, so the real pause can be shorter.
    assert!(begin.elapsed() >= Duration::from_millis(250), "Go clients may process the answer after this list");
}

#[tokio::test]
async fn a_list_that_was_not_acknowledged_comes_again() {
    let node = Node::start();
    let mut subscriber = Client::connect(node.port).await;
    subscriber.answers = false;
    let begin = Instant::now();
    subscriber.subscribe("s").await;
    subscriber.next().await;
    subscriber.answers = true;
    assert_eq!(subscriber.next().await.0, "NotifySubscriberRequest");
    assert!(begin.elapsed() > Duration::from_secs(5));
    assert_eq!(subscriber.next_within(Duration::from_secs(7)).await, None, "it was acknowledged");
}

#[tokio::test]
async fn a_crash_of_the_node_changes_nothing_for_anybody() {
    let mut node = Node::start();
    let mut provider = Client::connect(node.port).await;
    let sent = json!({"ip": "10.0.0.1", "port": 80, "metadata": {"a": "1"}});
    provider.register_with("s", sent.clone()).await;
    Client::connect(node.port).await.register("s", "10.0.0.2").await;
    node.http(
        "PUT",
        "instance?serviceName=G@@s&ip=10.0.0.1&port=80&weight=7&enabled=true&metadata=%7B%22b%22:%222%22%7D",
    );
    node.server.crash();
    assert_eq!(node.http_list("s"), ["10.0.0.1", "10.0.0.2"], "no client has returned yet");

    let mut subscriber = Client::connect(node.port).await;
    assert_eq!(subscriber.subscribe("s").await.len(), 2);
    subscriber.next().await;
    let mut provider = Client::connect(node.port).await;
    provider.register_with("s", sent).await;
    assert_eq!(subscriber.next_within(Duration::from_millis(700)).await, None, "the return of a client is no change");
    let list = node.http("GET", "instance/list?serviceName=G@@s&clusters=DEFAULT");
    let host = list["hosts"].as_array().unwrap().iter().find(|host| host["ip"] == "10.0.0.1").unwrap();
    assert_eq!(
        (&host["weight"], &host["metadata"]),
        (&json!(7.0), &json!({"a": "1", "b": "2"})),
        "the operator's change stays"
    );
}

#[tokio::test]
async fn a_stopping_node_breaks_off_the_streams() {
    let mut node = Node::start();
    let mut client = Client::connect(node.port).await;
    client.register("s", "10.0.0.1").await;
    assert!(node.server.term().success());
    assert!(!client.stream_end().await);
    node.server.restart();
    assert_eq!(node.http_list("s"), ["10.0.0.1"]);
}
