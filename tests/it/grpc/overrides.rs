//! What clients, operators and deaths do to the instance of a connected client.

use std::time::{Duration, Instant};

use serde_json::{Value, json};
use tokio::net::TcpSocket;
use tokio::time::{sleep, timeout};

use super::Node;
use super::client::{Client, instance_request};
use super::cluster::Cluster;
use crate::requests::Requests;
use crate::server::Server;

const IP: &str = "127.0.0.9";
/// With this property, only proof of death removes an instance within a test.
const PATIENT: &str = "nacre.grpc.return-ms=600000\n";
const JAVA: &str = "Nacos-Java-Client:v1.4.8";

fn instance(version: &str) -> Value {
    json!({"ip": IP, "port": 80, "weight": 3, "metadata": {"v": version, "zone": "a"}})
}

/// Sends a request such as `PUT v1/ns/instance?weight=1` about the instance, and returns the status.
fn send_as(server: &Server, agent: &str, request: &str) -> u16 {
    let (method, target) = request.split_once(' ').unwrap();
    let target = format!("/{target}&serviceName=G@@s&ip={IP}&port=80");
    server.ask_with(method, &target, &[("User-Agent", agent)]).status
}

fn operate(server: &Server, request: &str) {
    assert_eq!(send_as(server, "curl/8", request), 200, "{request}");
}

/// Returns one field of all instances that consumers see.
fn shown(server: &Server, field: &str) -> Value {
    let list = server.fetch("/v2/ns/instance/list?serviceName=G@@s").json();
    list["data"]["hosts"].as_array().unwrap().iter().map(|host| host[field].clone()).collect()
}

async fn soon<'s>(servers: impl IntoIterator<Item = &'s Server>, field: &str, expected: Value) {
    let deadline = Instant::now() + Duration::from_secs(40);
    for server in servers {
        while shown(server, field) != expected {
            assert!(Instant::now() < deadline, "{} instead of {expected}", shown(server, field));
            sleep(Duration::from_millis(50)).await;
        }
    }
}

async fn registered(port: u16, instance: Value) -> Client {
    let mut client = Client::connect_lively(port).await;
    client.register_with("s", instance).await;
    client
}

#[tokio::test]
async fn a_forgotten_instance_returns_with_its_override() {
    let Node { mut server, port } = Node::start_with(PATIENT);
    let _before = registered(port, instance("1")).await;
    operate(&server, "PATCH v1/ns/instance?weight=7");
    server.kill9();
    server.restart_with("--forget-instances");
    assert_eq!(shown(&server, "weight"), json!([]));
    server.crash();
    assert_eq!(shown(&server, "weight"), json!([]));
    let _after = registered(port, instance("1")).await;
    assert_eq!((shown(&server, "weight"), shown(&server, "healthy")), (json!([7.0]), json!([true])));
}

#[tokio::test]
async fn every_kind_of_update_changes_only_what_it_names() {
    let Node { server, port } = Node::start();
    let mut client = registered(port, instance("1")).await;
    for (agent, way) in [("curl/8", "PUT v1"), (JAVA, "PUT v1"), ("curl/8", "PATCH v1"), ("curl/8", "PUT v2")] {
        let update = |query| assert_eq!(send_as(&server, agent, &format!("{way}/ns/instance?{query}")), 200, "{way}");
        update("enabled=false&ephemeral=false");
        update("metadata=lane=blue");
        assert_eq!(shown(&server, "ip"), json!([]), "{way}");
        update("enabled=true");
        assert_eq!(shown(&server, "weight"), json!([3.0]), "{way}");
        assert_eq!(shown(&server, "metadata"), json!([{"v": "1", "zone": "a", "lane": "blue"}]), "{way}");
        operate(&server, "DELETE v1/ns/instance/override?");
        assert_eq!(shown(&server, "metadata"), json!([{"v": "1", "zone": "a"}]), "{way}");
    }
    operate(&server, "DELETE v1/ns/instance/metadata/batch?consistencyType=ephemeral&metadata=zone=a");
    operate(&server, "PUT v1/ns/instance?metadata=v=9");
    operate(&server, "PUT v1/ns/instance?metadata=v=1");
    client.register_with("s", instance("2")).await;
    assert_eq!(shown(&server, "metadata"), json!([{"v": "2"}]));
}

#[tokio::test]
async fn an_override_outlasts_everything_but_its_process() {
    let mut node = Node::start_with("nacre.grpc.return-ms=0\n");
    let client = registered(node.port, instance("1")).await;
    operate(&node.server, "PUT v1/ns/instance?weight=7");
    drop(client);
    soon([&node.server], "weight", json!([])).await;
    node.server.crash();
    let mut client = registered(node.port, instance("1")).await;
    operate(&node.server, "DELETE v1/ns/service?");
    assert_eq!(shown(&node.server, "weight"), json!([7.0]));
    operate(&node.server, "DELETE v1/ns/instance?");
    assert_eq!(shown(&node.server, "weight"), json!([]));
    client.register_with("s", instance("1")).await;
    assert_eq!(shown(&node.server, "weight"), json!([7.0]));

    client.deregister("s", IP).await;
    node.server.crash();
    assert_ne!(send_as(&node.server, "curl/8", "PUT v1/ns/instance?enabled=true"), 200);
    assert_eq!(shown(&node.server, "weight"), json!([]));
    let _new = registered(node.port, instance("2")).await;
    assert_eq!(shown(&node.server, "weight"), json!([3.0]));
}

#[tokio::test]
async fn consumers_see_every_entry_as_it_was_registered() {
    let mut node = Node::start_with(PATIENT);
    let entry = |id, healthy| json!({"ip": IP, "port": 80, "instanceId": id, "healthy": healthy});
    let mut client = Client::connect(node.port).await;
    client.register_batch("s", &[entry("dubbo", false), entry("tri", true)]).await;
    operate(&node.server, "PUT v1/ns/instance?weight=2");
    node.server.crash();
    operate(&node.server, "PUT v1/ns/instance/beat?");
    assert_eq!(shown(&node.server, "instanceId"), json!(["dubbo", "tri"]));
    assert_eq!(shown(&node.server, "healthy"), json!([false, true]));
    assert_eq!(shown(&node.server, "weight"), json!([2.0, 2.0]));
}

#[tokio::test]
async fn a_client_of_1x_at_the_same_address_is_no_operator() {
    let Node { server, port } = Node::start();
    let _client = registered(port, instance("1")).await;
    assert_eq!(send_as(&server, JAVA, "DELETE v1/ns/instance?"), 200);
    assert_eq!(shown(&server, "weight"), json!([3.0]));
    assert_eq!(send_as(&server, JAVA, "POST v1/ns/instance?metadata=v=0"), 200);
    assert_eq!(shown(&server, "metadata"), json!([{"v": "0"}]));
    assert_eq!(send_as(&server, JAVA, "DELETE v1/ns/instance?"), 200);
    soon([&server], "metadata", json!([{"v": "1", "zone": "a"}])).await;
}

#[tokio::test]
async fn an_application_that_listens_late_goes_with_its_process() {
    let Node { server, port } = Node::start_with(PATIENT);
    let socket = TcpSocket::new_v4().unwrap();
    socket.bind(([127, 0, 0, 1], 0).into()).unwrap();
    let client = registered(port, json!({"ip": "127.0.0.1", "port": socket.local_addr().unwrap().port()})).await;
    let listener = socket.listen(8).unwrap();
    let (probe, _) = timeout(Duration::from_secs(30), listener.accept()).await.unwrap().unwrap();
    probe.readable().await.unwrap();
    sleep(Duration::from_secs(2)).await;
    drop((listener, client));
    soon([&server], "ip", json!([])).await;
}

#[tokio::test]
async fn any_member_takes_overrides_and_deregistrations() {
    let cluster = Cluster::start();
    let servers = &cluster.trio.servers;
    let mut old = registered(cluster.port(0), instance("1")).await;
    soon(servers, "weight", json!([3.0])).await;
    operate(&servers[1], "PUT v1/ns/instance?weight=7");
    operate(&servers[2], "PUT v1/ns/instance?metadata=zone=b");
    let new = registered(cluster.port(1), instance("2")).await;
    soon(servers, "metadata", json!([{"v": "2", "zone": "b"}])).await;
    old.deregister("s", IP).await;
    soon(servers, "weight", json!([7.0])).await;
    drop(new);
    sleep(Duration::from_secs(1)).await;
    cluster.connect(2).await.deregister("s", IP).await;
    soon(servers, "weight", json!([])).await;
    let _next = registered(cluster.port(0), instance("3")).await;
    soon(servers, "weight", json!([3.0])).await;
}

#[tokio::test]
async fn an_update_of_version_1_sets_the_health_that_it_names() {
    let Node { server, port } = Node::start();
    let _client = registered(port, instance("1")).await;
    for healthy in [false, true] {
        operate(&server, &format!("PUT v1/ns/instance?healthy={healthy}"));
        let answer = server.fetch("/v2/ns/instance/list?serviceName=s&groupName=G");
        assert_eq!(answer.json()["data"]["hosts"][0]["healthy"], healthy);
    }
}

#[tokio::test]
async fn a_script_may_drain_by_a_registration() {
    let Node { server, port } = Node::start();
    let mut client = registered(port, instance("1")).await;
    operate(&server, "POST v1/ns/instance?enabled=false");
    client.register_with("s", instance("1")).await;
    assert_eq!(shown(&server, "weight"), json!([]));
    for query in [
        "enabled=true",
        "enabled=true",
        "enabled=false&ephemeral=false",
        "weight=0",
        "weight=5",
        "enabled=true&weight=5",
    ] {
        operate(&server, &format!("POST v1/ns/instance?{query}"));
    }
    assert_eq!(shown(&server, "weight"), json!([5.0]));
    assert_eq!(shown(&server, "metadata"), json!([{"v": "1", "zone": "a"}]));
}

#[tokio::test]
async fn an_update_through_another_member_may_follow_a_registration_at_once() {
    let cluster = Cluster::start();
    let servers = &cluster.trio.servers;
    for version in ["1", "2", "3"] {
        let mut client = registered(cluster.port(0), instance(version)).await;
        operate(&servers[1], "PUT v1/ns/instance?weight=7");
        operate(&servers[2], "DELETE v1/ns/instance/override?");
        operate(&servers[1], "PUT v1/ns/instance?metadata=zone=b");
        soon(servers, "metadata", json!([{"v": version, "zone": "b"}])).await;
        soon(servers, "weight", json!([3.0])).await;
        client.deregister("s", IP).await;
    }
}

#[tokio::test]
async fn a_persistent_instance_of_a_grpc_client_keeps_what_an_update_does_not_name() {
    let mut node = Node::start();
    let request = instance_request("registerInstance", "s", instance("1"));
    Client::connect(node.port).await.succeed("PersistentInstanceRequest", request).await;
    node.server.crash();
    let server = &node.server;
    for (agent, way) in [("curl/8", "PUT v1"), (JAVA, "PUT v1"), ("curl/8", "PATCH v1"), ("curl/8", "PUT v2")] {
        let update = |query| assert_eq!(send_as(server, agent, &format!("{way}/ns/instance?{query}")), 200, "{way}");
        update("enabled=false&ephemeral=false");
        assert_eq!(shown(server, "ip"), json!([]), "{way}");
        update("enabled=true&ephemeral=true&metadata=lane=blue");
        assert_eq!(shown(server, "weight"), json!([3.0]), "{way}");
        assert_eq!(shown(server, "metadata"), json!([{"v": "1", "zone": "a", "lane": "blue"}]), "{way}");
    }
    let _same_address = registered(node.port, instance("2")).await;
    operate(server, "PUT v2/ns/instance?enabled=false&ephemeral=true");
    assert_eq!(shown(server, "ephemeral"), json!([false]));
}

#[test]
fn an_update_that_names_no_kind_finds_a_persistent_instance() {
    let Node { server, .. } = Node::start();
    operate(&server, "POST v1/ns/instance?ephemeral=false&weight=2&metadata=v=1");
    operate(&server, "PUT v1/ns/instance?metadata=lane=blue");
    assert_eq!(shown(&server, "weight"), json!([2.0]));
    assert_eq!(shown(&server, "metadata"), json!([{"v": "1", "lane": "blue"}]));
}

#[tokio::test]
async fn an_instance_that_is_put_back_gets_a_free_number() {
    let Node { server, port } = Node::start();
    let numbered = |port| json!({"ip": IP, "port": port, "metadata": {"preserved.instance.id.generator": "snowflake"}});
    let _first = registered(port, numbered(80)).await;
    assert_eq!(send_as(&server, JAVA, "POST v1/ns/instance?"), 200);
    let _second = registered(port, numbered(81)).await;
    assert_eq!(send_as(&server, JAVA, "DELETE v1/ns/instance?"), 200);
    soon([&server], "instanceId", json!(["1", "0"])).await;
}
