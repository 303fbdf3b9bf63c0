//! What lists say besides their instances: their time, and whether the protect threshold applies.

use std::time::Duration;

use serde_json::{Value, json};
use tokio::time::sleep;

use super::client::Client;
use super::{Node, heavy_instances, query};
use crate::requests::Requests;

/// Subscribes to a service, and returns its list as each transport gives it.
async fn lists_of(node: &Node, service: &str) -> Vec<Value> {
    let mut client = Client::connect(node.port).await;
    let subscription = json!({"serviceName": service, "groupName": "G", "subscribe": true});
    let v2 = node.server.fetch(&format!("/v2/ns/instance/list?serviceName=G@@{service}"));
    vec![
        v2.json()["data"].take(),
        node.http("GET", &format!("instance/list?serviceName=G@@{service}")),
        node.http("GET", &format!("instance/list?serviceName=G@@{service}&env=e")),
        client.succeed("ServiceQueryRequest", query(service)).await["serviceInfo"].take(),
        client.succeed("SubscribeServiceRequest", subscription).await["serviceInfo"].take(),
        client.next().await.1["serviceInfo"].take(),
    ]
}

/// Between the two lists, another member may have given the client a wrong one.
#[tokio::test]
async fn an_unchanged_list_carries_the_time_of_sending() {
    let node = Node::start();
    let mut provider = Client::connect(node.port).await;
    provider.register("small", "10.0.0.1").await;
    provider.register_batch("large", &heavy_instances(1..4)).await;
    for service in ["small", "large"] {
        node.http("PUT", &format!("service?serviceName=G@@{service}&protectThreshold=0&metadata=a=1,lastRefTime=2"));
        let earlier = lists_of(&node, service).await;
        let between = provider.succeed("ServiceQueryRequest", query("other")).await["serviceInfo"].take();
        sleep(Duration::from_millis(5)).await;
        for (mut old, new) in earlier.into_iter().zip(lists_of(&node, service).await) {
            assert!(new["lastRefTime"].as_u64() > between["lastRefTime"].as_u64(), "{service}");
            old["lastRefTime"] = new["lastRefTime"].clone();
            assert!(old == new, "only the time of {service} differs");
        }
    }
}

#[tokio::test]
async fn a_dead_persistent_instance_is_unhealthy_unless_a_threshold_is_set() {
    let node = Node::start();
    let mut client = Client::connect(node.port).await;
    node.http("POST", "instance?serviceName=G@@s&ip=127.0.0.1&port=0&ephemeral=false&healthy=false");
    for (threshold, is_protected) in [(None, false), (Some("0.1"), true), (Some("0"), false)] {
        if let Some(threshold) = threshold {
            node.http("PUT", &format!("service?serviceName=G@@s&protectThreshold={threshold}&metadata=a=1"));
        }
        let list = client.succeed("ServiceQueryRequest", query("s")).await["serviceInfo"].take();
        assert_eq!([&list["hosts"][0]["healthy"], &list["reachProtectionThreshold"]], [is_protected; 2]);
        for api in ["v2", "v3/client"] {
            let answer = node.server.fetch(&format!("/{api}/ns/instance/list?serviceName=G@@s"));
            assert_eq!(answer.text().contains(r#""healthy":true"#), is_protected, "{api}");
        }
        assert_eq!(node.http("GET", "instance/list?serviceName=G@@s")["hosts"][0]["healthy"], true, "as in Nacos 1.4");
    }
}
