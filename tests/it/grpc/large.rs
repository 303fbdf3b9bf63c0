//! Batches take effect wholly or not at all, and long lists harm nobody.

use std::time::Duration;

use serde_json::{Value, json};
use tokio::task::JoinSet;

use super::client::{Client, addresses, batch_request};
use super::{Node, heavy_instances, query};
use crate::abilities::lacks_proc;
use crate::requests::Requests;
use crate::wait::wait_for_part;

#[tokio::test]
async fn a_batch_that_the_committer_refuses_changes_nothing() {
    let node = Node::start();
    let (mut client, mut other) = (Client::connect_lively(node.port).await, Client::connect_lively(node.port).await);
    client.register("s", "10.0.0.1").await;
    // The texts alone fit into a row, so only the committer finds out that the whole instance doesn't.
    let large = json!({"ip": "10.0.0.3", "port": 80, "metadata": {"k": "x".repeat(65_500)}});
    let batch = batch_request("s", &[json!({"ip": "10.0.0.2", "port": 80}), large]);
    assert_eq!(client.fail("BatchInstanceRequest", batch).await, 400);
    assert_eq!(client.list("s").await, ["10.0.0.1"]);
    other.register("s", "10.0.0.2").await;
    other.deregister("s", "10.0.0.2").await;
    assert_eq!(client.list("s").await, ["10.0.0.1"], "the refused connection doesn't hold the instance");
    client.register("s", "10.0.0.4").await;
    assert_eq!(client.list("s").await, ["10.0.0.4"], "it has still held its earlier one");
}

#[tokio::test]
async fn a_batch_numbers_each_address_once() {
    let node = Node::start();
    let metadata = json!({"preserved.instance.id.generator": "snowflake"});
    let instance = |(port, weight)| json!({"ip": "10.0.0.1", "port": port, "weight": weight, "metadata": metadata});
    let (mut client, mut other) = (Client::connect_lively(node.port).await, Client::connect_lively(node.port).await);
    other.register_with("s", instance((1, 1))).await;
    client.register_batch("s", &[(2, 1), (2, 5), (3, 1)].map(instance)).await;
    let answer = client.succeed("ServiceQueryRequest", query("s")).await;
    let hosts = answer["serviceInfo"]["hosts"].as_array().unwrap();
    let listed: Value = hosts.iter().map(|host| json!([host["port"], host["instanceId"], host["weight"]])).collect();
    assert_eq!(listed, json!([[1, "0", 1.0], [2, "1", 1.0], [2, "1", 5.0], [3, "2", 1.0]]));
}

#[tokio::test]
async fn full_batches_at_once_all_succeed() {
    let node = Node::start();
    let instances: Vec<_> = (0..5_000).map(|port| json!({"ip": "10.0.0.1", "port": port})).collect();
    let mut batches = JoinSet::new();
    for number in 0..5 {
        let (mut client, instances) = (Client::connect_lively(node.port).await, instances.clone());
        batches.spawn(async move { client.register_batch(&format!("s{number}"), &instances).await });
    }
    batches.join_all().await;
    assert_eq!(node.http("GET", "operator/metrics")["instanceCount"], 25_000);
}

#[tokio::test]
async fn a_request_is_admitted_before_its_instances_are_decoded() {
    let node = Node::start();
    let mut client = Client::connect_lively(node.port).await;
    let batch = batch_request("s", &[json!({"port": "unreadable"})]);
    assert_eq!(client.fail("BatchInstanceRequest", batch.clone()).await, 502);
    node.http("PUT", "operator/switches?entry=overriddenServerStatus&value=READ_ONLY");
    assert_eq!(client.fail("BatchInstanceRequest", batch).await, 300);
}

#[tokio::test]
async fn the_readers_of_a_list_share_its_memory() {
    if lacks_proc() {
        return;
    }
    let node = Node::start();
    let mut provider = Client::connect_lively(node.port).await;
    provider.register_batch("s", &heavy_instances(0..50)).await;
    assert_eq!(provider.list("s").await.len(), 50);
    let (before, mut deaf) = (node.server.memory_kib("VmHWM"), Vec::new());
    for _ in 0..5 {
        let client = Client::connect_lively(node.port).await;
        let unread = client.leave_unread("ServiceQueryRequest", vec![query("s"); 30]).await;
        assert_eq!(unread.len(), 30, "no connection is closed");
        deaf.push((client, unread));
    }
    let grown = node.server.memory_kib("VmHWM").saturating_sub(before);
    assert!(grown < 50 << 10, "{grown} KiB for 150 readers of 3 MB");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_list_that_is_too_large_fails_alone() {
    let node = Node::start();
    let (mut client, mut provider) = (Client::connect_lively(node.port).await, Client::connect_lively(node.port).await);
    // A cluster that is named twice is listed twice.
    let twice = json!({"serviceName": "s", "groupName": "G", "subscribe": true, "clusters": "DEFAULT,DEFAULT"});
    client.succeed("SubscribeServiceRequest", twice.clone()).await;
    client.next().await;
    provider.register_batch("s", &heavy_instances(0..90)).await;
    wait_for_part(Duration::from_secs(30), "too large for one gRPC message", || node.server.whole_log());
    assert_eq!(client.fail("ServiceQueryRequest", twice).await, 400);
    provider.register("s", "10.0.0.2").await;
    while addresses(&client.next().await.1) != ["10.0.0.2", "10.0.0.2"] {}
}

#[tokio::test]
async fn one_request_cannot_multiply_metadata_without_bounds() {
    let node = Node::start();
    let mut client = Client::connect_lively(node.port).await;
    let instances: Vec<_> = (0..1_200).map(|port| json!({"ip": "10.0.0.1", "port": port})).collect();
    client.register_batch("s", &instances).await;
    let query = format!("serviceName=G@@s&consistencyType=ephemeral&metadata=k={}", "x".repeat(60_000));
    node.server.ask("PUT", &format!("/v1/ns/instance/metadata/batch?{query}")).expect_refusal(400, "bytes of metadata");
}
