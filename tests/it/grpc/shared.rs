//! Clients of several members share an address, and members at rest send nothing about their clients.

use std::time::Duration;

use serde_json::json;

use super::client::Client;
use super::cluster::Cluster;
use crate::requests::Requests;
use crate::server::Server;
use crate::wait::wait_until;

const SHARED: &str = "10.0.0.1";

/// Waits until every member lists these addresses, with this weight for the first one.
fn wait_for_lists(cluster: &Cluster, expected: &[&str], weight: f64) {
    for server in &cluster.trio.servers {
        wait_until(Duration::from_secs(30), "the list", || {
            let list = server.fetch("/v1/ns/instance/list?serviceName=G@@s").json();
            let is_right = super::addresses(&json!({"serviceInfo": list})) == expected;
            if is_right && list["hosts"][0]["weight"] == weight { Ok(()) } else { Err(list.to_string()) }
        });
    }
}

/// Registers the shared address through a member, with the number of that member plus 1 as its weight.
async fn share(cluster: &Cluster, node: usize) -> Client {
    let (mut client, weight) = (Client::connect_lively(cluster.port(node)).await, node as f64 + 1.0);
    client.register_with("s", json!({"ip": SHARED, "port": 80, "weight": weight})).await;
    wait_for_lists(cluster, &[SHARED], weight);
    client
}

#[tokio::test(flavor = "multi_thread")]
async fn a_replacement_removes_only_what_no_other_member_holds() {
    let cluster = Cluster::start();
    let (_staying, mut leaving) = (share(&cluster, 1).await, share(&cluster, 0).await);
    let mut consumer = Client::connect_lively(cluster.port(2)).await;
    consumer.subscribe("s").await;
    for other in ["10.0.0.2", "10.0.0.3"] {
        leaving.register("s", other).await;
        wait_for_lists(&cluster, &[SHARED, other], 2.0);
    }
    while let Some((kind, push)) = consumer.next_within(Duration::from_secs(1)).await {
        assert!(kind != "NotifySubscriberRequest" || super::addresses(&push)[0] == SHARED, "{push}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_deregistration_fails_while_a_sharing_member_hangs() {
    let cluster = Cluster::start();
    let (mut leaving, _staying) = (share(&cluster, 0).await, share(&cluster, 1).await);
    cluster.trio.servers[1].signal("STOP");
    let request = super::client::instance_request("deregisterInstance", "s", json!({"ip": SHARED, "port": 80}));
    let (_, answer) = leaving.request("InstanceRequest", request).await;
    cluster.trio.servers[1].signal("CONT");
    assert!(answer["message"].as_str().is_some_and(|text| text.contains("doesn't answer")), "{answer}");
    wait_for_lists(&cluster, &[SHARED], 2.0);
}

/// Returns how many messages with instances a member has sent.
fn changes(server: &Server) -> String {
    let metrics = server.fetch("/actuator/prometheus").text();
    let is_wanted = |line: &&str| line.starts_with("nacre_cluster_calls_total{") && line.contains("\"change\"");
    metrics.lines().filter(is_wanted).collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn members_send_nothing_about_idle_instances() {
    let cluster = Cluster::start_with(&[("MANAGEMENT_ENDPOINTS_WEB_EXPOSURE_INCLUDE", "prometheus".into())]);
    let (server, mut client) = (&cluster.trio.servers[2], Client::connect_lively(cluster.port(2)).await);
    for service in &cluster.services {
        client.register_in("DEFAULT_GROUP", service, SHARED).await;
    }
    // Reports would come every 5 s.
    wait_until(Duration::from_secs(40), "a quiet time", || {
        let before = changes(server);
        std::thread::sleep(Duration::from_secs(7));
        if !before.is_empty() && changes(server) == before { Ok(()) } else { Err(before) }
    });
}
