//! Login and rights of clients that use gRPC (`spec/grpc.md` 10). They are the same as over HTTP.

use std::time::{Duration, Instant};

use serde_json::{Value, json};
use tokio::time::sleep;

use super::client::{Client, batch_request, instance_request};
use super::{Node, query};
use crate::auth::{EXPIRED, FORGED, PROPERTIES, Site, UNSIGNED};
use crate::requests::Requests;

/// Starts a node that requires a login. The second value is its port for gRPC.
pub(super) fn start(properties: &str) -> (Site, u16) {
    let Node { server, port } = Node::start_with(&format!("{PROPERTIES}{properties}"));
    (Site::of(server), port)
}

fn registration(service: &str) -> Value {
    instance_request("registerInstance", service, json!({"ip": "10.0.0.1", "port": 80}))
}

/// All requests about instances and services, first those that change something.
fn requests() -> [(&'static str, Value); 7] {
    [
        ("InstanceRequest", registration("s")),
        ("InstanceRequest", instance_request("deregisterInstance", "s", json!({"ip": "10.0.0.9", "port": 80}))),
        ("BatchInstanceRequest", batch_request("s", &[json!({"ip": "10.0.0.1"})])),
        ("PersistentInstanceRequest", registration("s")),
        ("ServiceQueryRequest", query("s")),
        ("SubscribeServiceRequest", json!({"serviceName": "s", "groupName": "G", "subscribe": true})),
        ("ServiceListRequest", json!({"groupName": "G", "pageNo": 1, "pageSize": 10})),
    ]
}

#[tokio::test]
async fn a_valid_token_is_needed_for_everything_but_the_connection() {
    let (site, port) = start("");
    let mut client = Client::connect(port).await;
    client.succeed("HealthCheckRequest", json!({})).await;
    for token in [None, Some(""), Some("x"), Some(EXPIRED), Some(FORGED), Some(UNSIGNED)] {
        token.iter().for_each(|token| client.log_in(token));
        for (kind, content) in requests() {
            assert_eq!(client.fail(kind, content).await, 403, "{kind} with {token:?}");
        }
    }
    client.log_in(&site.admin);
    assert_eq!(client.list("s").await, [""; 0], "nothing was registered");
    client.register("s", "10.0.0.1").await;
    assert_eq!(client.list("s").await, ["10.0.0.1"]);
}

/// Only nodes identify themselves in this way, and nodes don't use this port.
#[tokio::test]
async fn the_server_identity_gives_no_rights() {
    let (_site, port) = start("");
    let mut client = Client::connect(port).await;
    client.add_header("conformance-identity", "conformance-value");
    client.add_header("User-Agent", "Nacos-Server");
    for (kind, content) in requests() {
        assert_eq!(client.fail(kind, content).await, 403, "{kind}");
    }
}

#[tokio::test]
async fn a_user_who_may_only_read_changes_nothing() {
    let (site, port) = start("");
    let mut owner = Client::logged_in(port, &site.admin).await;
    owner.register("s", "10.0.0.9").await;
    let mut reader = Client::logged_in(port, &site.user("reader", "pw", &[(":G:*", "r")])).await;
    for (number, (kind, content)) in requests().into_iter().enumerate() {
        if number < 4 {
            assert_eq!(reader.fail(kind, content).await, 403, "{kind}");
        } else {
            reader.succeed(kind, content).await;
        }
    }
    assert_eq!(reader.list("s").await, ["10.0.0.9"]);
    for (field, value) in [("groupName", "H"), ("namespace", "dev")] {
        for (kind, mut content) in requests() {
            content[field] = json!(value);
            assert_eq!(reader.fail(kind, content).await, 403, "{kind} in the {field} {value}");
        }
    }
}

/// A request could name one group for the check of rights and another one for the change. Namespaces needn't be
/// created.
#[tokio::test]
async fn the_rights_for_one_group_are_none_for_another() {
    let (site, port) = start("");
    let mut client = Client::logged_in(port, &site.user("u", "pw", &[(":mine:*", "rw"), ("dev:*:*", "rw")])).await;
    let instance = json!({"ip": "10.0.0.1", "port": 80});
    for (namespace, group, service) in
        [("", "G", "mine@@s"), ("", "G@@mine", "s"), ("", "", "mine@@s"), ("", "G", "dev:mine@@s"), ("dev:x", "G", "s")]
    {
        let request = json!({"type": "registerInstance", "namespace": namespace, "groupName": group,
            "serviceName": service, "instance": instance});
        assert_eq!(client.fail("InstanceRequest", request.clone()).await, 403, "{request}");
    }
    client.register_in("mine", "s", "10.0.0.1").await;
    let mut elsewhere = registration("s");
    elsewhere["namespace"] = json!("dev");
    client.succeed("InstanceRequest", elsewhere).await;
}

#[tokio::test]
async fn an_instance_outlives_the_token_of_its_client() {
    let (site, port) = start("nacos.core.auth.default.token.expire.seconds=5\n");
    let mut client = Client::logged_in(port, &site.log_in("nacos", "nacos")).await;
    client.register("s", "10.0.0.1").await;
    let begin = Instant::now();
    while client.request("ServiceQueryRequest", query("s")).await.1["errorCode"] != 403 {
        assert!(begin.elapsed() < Duration::from_secs(30), "the token never expires");
        sleep(Duration::from_millis(200)).await;
    }
    client.succeed("HealthCheckRequest", json!({})).await;
    sleep(Duration::from_secs(2)).await;
    client.log_in(&site.log_in("nacos", "nacos"));
    assert_eq!(client.list("s").await, ["10.0.0.1"]);
}
