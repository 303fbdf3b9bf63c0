//! An address means the same in all of its spellings, and lists show the one that was registered.

use std::net::TcpListener;
use std::time::Duration;

use serde_json::json;

use super::Node;
use super::client::Client;
use crate::client::encode;
use crate::requests::Requests;
use crate::wait::wait_until;

/// A registered host, another spelling of it, and its target for Prometheus.
const HOSTS: [[&str; 3]; 5] = [
    ["[::1]", "::1", "[::1]:0"],
    ["::1", "[0:0:0:0:0:0:0:1]", "[::1]:0"],
    ["0:0:0:0:0:0:0:1%lo", "[::0001]", "[::1]:0"],
    ["::FFFF:7f00:1", "127.0.0.1", "127.0.0.1:0"],
    ["LocalHost", "LOCALHOST", "localhost:0"],
];

#[test]
fn every_http_request_finds_its_instance() {
    let node = Node::start();
    for ephemeral in [true, false] {
        for [registered, other, target] in HOSTS {
            let at = |ip| format!("serviceName=G@@s&port=0&ephemeral={ephemeral}&ip={}", encode(ip));
            node.http("POST", &format!("instance?{}", at(registered)));
            for (method, weight) in [("POST", 2.0), ("PUT", 3.0), ("PATCH", 4.0)] {
                node.http(method, &format!("instance?{}&weight={weight}", at(other)));
                assert_eq!(node.http("GET", &format!("instance?{}", at(other)))["weight"], weight, "{method} {other}");
            }
            assert_eq!(node.http("PUT", &format!("instance/beat?{}", at(other)))["code"], 10_200, "{other}");
            let listed = encode(&json!([{"ip": other, "port": 0, "ephemeral": ephemeral}]).to_string());
            node.http("PUT", &format!("instance/metadata/batch?serviceName=G@@s&metadata=a=1&instances={listed}"));
            assert_eq!(node.http("GET", &format!("instance?{}", at(registered)))["metadata"]["a"], "1");
            assert_eq!(node.http_list("s"), [registered]);
            let found = node.http(
                "GET",
                &format!("catalog/services?withInstances=false&pageNo=1&pageSize=9&instance={}:0", encode(other)),
            );
            assert_eq!(found["count"], 1, "{other}");
            let targets = node.server.fetch("/prometheus").text();
            assert!(targets.contains(&json!([target]).to_string()), "{targets}");
            node.http("DELETE", &format!("instance?{}", at(other)));
            assert_eq!(node.http_list("s"), [""; 0]);
        }
    }
}

#[tokio::test]
async fn a_drained_client_that_returns_with_another_spelling_is_the_same_instance() {
    let mut node = Node::start();
    let mut client = Client::connect(node.port).await;
    client.register("s", "[FD00::A]").await;
    node.http("PUT", "instance?serviceName=G@@s&ip=fd00::a&port=80&enabled=false");
    node.http("DELETE", "instance?serviceName=G@@s&ip=fd00::a&port=80");
    node.server.crash();
    let mut client = Client::connect(node.port).await;
    client.register("s", "fd00:0:0:0:0:0:0:a").await;
    assert_eq!(client.list("s").await, [""; 0]);
    node.http("PUT", "instance?serviceName=G@@s&ip=fd00::a&port=80&enabled=true");
    assert_eq!(client.list("s").await, ["[FD00::A]"]);
    client.deregister("s", "fd00::a").await;
    client.register_batch("s", &["fd00::a", "[fd00::a]"].map(|ip| json!({"ip": ip, "port": 80}))).await;
    assert_eq!(client.list("s").await, ["fd00::a"]);
}

#[test]
fn a_health_check_reaches_an_address_with_a_foreign_zone() {
    let (node, listener) = (Node::start(), TcpListener::bind("127.0.0.1:0").expect("a port"));
    let (ip, port) = (encode("[::FFFF:7f00:1%other0]"), listener.local_addr().expect("an address").port());
    let instance = format!("instance?serviceName=G@@s&ephemeral=false&ip={ip}&port={port}");
    node.http("POST", &instance);
    listener.set_nonblocking(true).expect("a socket");
    wait_until(Duration::from_secs(60), "a check", || listener.accept().map(drop).map_err(|error| error.to_string()));
}
