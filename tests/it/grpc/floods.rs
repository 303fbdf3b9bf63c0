//! Clients that send too many requests, open too many connections, or don't read what they get. The node must go on to
//! serve all others.

use std::net::{Ipv4Addr, SocketAddr};
use std::time::Duration;

use serde_json::json;
use tokio::net::{TcpSocket, TcpStream};
use tokio::time::sleep;

use super::client::{Client, addresses};
use super::{Node, query};
use crate::abilities::{lacks_loopback_network, lacks_proc};

/// The largest number of connections in these tests.
const PLACES: usize = 100;
const ONE: Ipv4Addr = Ipv4Addr::new(127, 0, 0, 1);
const OTHER: Ipv4Addr = Ipv4Addr::new(127, 0, 0, 2);

async fn connect_from(ip: Ipv4Addr, node: &Node) -> TcpStream {
    let socket = TcpSocket::new_v4().unwrap();
    socket.bind(SocketAddr::from((ip, 0))).unwrap();
    socket.connect(SocketAddr::from((ONE, node.port))).await.unwrap()
}

async fn introduced_from(ip: Ipv4Addr, node: &Node) -> Client {
    let mut client = Client::over(connect_from(ip, node).await, node.port).await;
    client.introduce("Nacos-Java-Client:v2.5.1").await;
    client
}

/// Clients of two addresses are connected. Then one address opens far more connections than the node can have.
#[tokio::test]
async fn too_many_connections_disturb_no_connected_client() {
    if lacks_loopback_network() {
        return;
    }
    let node = Node::start_with(&format!("server.tomcat.max-connections={PLACES}\n"));
    let (mut same, mut other) = (introduced_from(ONE, &node).await, introduced_from(OTHER, &node).await);
    same.register("s", "10.0.0.1").await;
    other.register("s", "10.0.0.2").await;
    // The node measures the age of connections in steps of half a second.
    sleep(Duration::from_secs(2)).await;
    let (mut silent, mut leaked) = (Vec::new(), Vec::new());
    for number in 0..3 * PLACES {
        silent.push(connect_from(ONE, &node).await);
        // Some applications create a new client for each request, and never close one.
        let mut client = Client::over(connect_from(ONE, &node).await, node.port).await;
        // The node may close the connection at any time.
        let _ = client.open_stream(Some(json!({"clientVersion": "Nacos-Java-Client:v2.5.1"}))).await;
        leaked.push(client);
        if number % 10 == 0 {
            let mut new = introduced_from(OTHER, &node).await;
            for client in [&mut same, &mut other, &mut new] {
                assert_eq!(client.list("s").await, ["10.0.0.1", "10.0.0.2"], "after {number} connections");
            }
        }
    }
}

#[tokio::test]
async fn many_requests_at_once_are_answered() {
    let node = Node::start();
    let (busy, mut other) = (Client::connect(node.port).await, Client::connect(node.port).await);
    let content = query("s");
    let (answered, ()) = tokio::join!(busy.flood(2_000, "ServiceQueryRequest", &content), async {
        other.register("s", "10.0.0.1").await;
        assert_eq!(other.list("s").await, ["10.0.0.1"]);
    });
    assert_eq!(answered, 2_000);
}

#[tokio::test]
async fn only_the_latest_of_many_streams_counts() {
    let node = Node::start();
    let (mut client, mut other) = (Client::connect(node.port).await, Client::connect(node.port).await);
    client.subscribe("s").await;
    for _ in 0..300 {
        // The new stream replaces the one before.
        client.set_up(json!({"clientVersion": "Nacos-Java-Client:v2.5.1"})).await;
    }
    sleep(Duration::from_secs(1)).await;
    other.register("s", "10.0.0.1").await;
    while addresses(&client.next().await.1) != ["10.0.0.1"] {}
}

#[tokio::test]
async fn a_client_that_reads_no_lists_costs_little_memory_and_delays_nobody() {
    const TOPICS: usize = 200;
    if lacks_proc() {
        return;
    }
    let node = Node::start();
    let (mut deaf, mut other) = (Client::connect(node.port).await, Client::connect(node.port).await);
    // The list has about 120 KB. Each subscription names other clusters, so each gets a list of its own.
    let instance = |port| json!({"ip": "10.0.0.1", "port": port, "metadata": {"text": "x".repeat(1_000)}});
    other.register_batch("s", &(0..100).map(instance).collect::<Vec<_>>()).await;
    other.subscribe("s").await;
    other.next().await;
    for number in 0..TOPICS {
        let clusters = format!("DEFAULT,c{number}");
        let request = json!({"serviceName": "s", "groupName": "G", "subscribe": true, "clusters": clusters});
        deaf.succeed("SubscribeServiceRequest", request).await;
        other.succeed("HealthCheckRequest", json!({})).await;
    }
    let before = node.server.memory_kib("VmRSS");
    for ip in ["10.0.0.2", "10.0.0.3", "10.0.0.4"] {
        deaf.register("s", ip).await;
        while !addresses(&other.next().await.1).contains(&ip.to_owned()) {}
        sleep(Duration::from_secs(1)).await;
    }
    let grown = node.server.memory_kib("VmRSS").saturating_sub(before);
    assert!(grown < 12 << 10, "{grown} KiB for {TOPICS} lists that nobody reads");
    deaf.succeed("HealthCheckRequest", json!({})).await;
}
