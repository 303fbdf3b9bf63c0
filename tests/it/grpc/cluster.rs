//! Clients that use gRPC in a cluster of three nodes.

use std::net::TcpListener;
use std::time::Duration;

use serde_json::json;
use tokio::time::sleep;

use super::client::Client;
use crate::cluster::trio::{Trio, owned_by};
use crate::requests::Requests;
use crate::server::{Server, free_port};

/// Longer than the time after which an instance without heartbeats would be removed.
const WATCH: Duration = Duration::from_secs(25);

pub(super) struct Cluster {
    pub(super) trio: Trio,
    /// The port for gRPC of each node.
    ports: [u16; 3],
    /// The names of three services, each owned by another node.
    pub(super) services: [String; 3],
}

impl Cluster {
    pub(super) fn start() -> Self {
        Self::start_with(&[])
    }

    /// Starts the nodes. The last one gets these environment variables.
    pub(super) fn start_with(variables: &[(&str, String)]) -> Self {
        let mut cluster = Self::stopped();
        variables.iter().for_each(|(name, value)| cluster.trio.servers[2].set_variable(name, value));
        cluster.trio = cluster.trio.started();
        cluster
    }

    pub(super) fn configured(properties: &str) -> Self {
        let cluster = Self::stopped();
        cluster.trio.servers.iter().for_each(|server| server.configure(properties));
        Self { trio: cluster.trio.started(), ..cluster }
    }

    fn stopped() -> Self {
        let mut trio = Trio::stopped("");
        let ports = trio.servers.each_mut().map(Server::enable_grpc);
        let services = [0, 1, 2].map(|owner| owned_by(owner, 3, "grpc"));
        Self { trio, ports, services }
    }

    /// The port for gRPC of a node.
    pub(super) fn port(&self, node: usize) -> u16 {
        self.ports[node]
    }

    pub(super) async fn connect(&self, node: usize) -> Client {
        Client::connect(self.port(node)).await
    }

    /// Registers an instance of each service.
    async fn register(&self, client: &mut Client) {
        for service in &self.services {
            client.register_in("DEFAULT_GROUP", service, "10.0.0.1").await;
        }
    }

    /// Checks that these nodes list the instance of each service, and as a healthy one.
    fn assert_complete(&self, nodes: &[usize], when: &str) {
        for node in nodes {
            for service in &self.services {
                let target = format!("/v1/ns/instance/list?healthyOnly=true&serviceName={service}");
                let list = self.trio.servers[*node].fetch(&target).json();
                assert_eq!(list["hosts"].as_array().map(Vec::len), Some(1), "node {node}, {service}, {when}: {list}");
            }
        }
    }

    async fn watch(&self, nodes: &[usize], time: Duration, when: &str) {
        for _ in 0..time.as_millis() / 250 {
            self.assert_complete(nodes, when);
            sleep(Duration::from_millis(250)).await;
        }
    }

    /// Watches all nodes for the time [`WATCH`], while the client sends a sign of life every 3 s.
    async fn watch_with(&self, client: &mut Client, when: &str) {
        let beats = async {
            loop {
                sleep(Duration::from_secs(3)).await;
                client.succeed("HealthCheckRequest", json!({})).await;
            }
        };
        tokio::select! {
            () = self.watch(&[0, 1, 2], WATCH, when) => {}
            () = beats => {}
        }
    }
}

#[tokio::test]
async fn a_client_may_use_any_node_and_move_to_another() {
    let mut cluster = Cluster::start();
    let mut client = cluster.connect(0).await;
    cluster.register(&mut client).await;
    cluster.assert_complete(&[0], "right after the answer");
    sleep(Duration::from_secs(1)).await;
    cluster.watch_with(&mut client, "while the client is connected").await;

    cluster.trio.kill9(&[0]);
    cluster.watch(&[1, 2], Duration::from_secs(3), "after the node of the client has died").await;
    let mut client = cluster.connect(1).await;
    cluster.register(&mut client).await;
    cluster.trio.start_again(&[0]);
    client.succeed("HealthCheckRequest", json!({})).await;
    cluster.watch_with(&mut client, "while the client uses another node").await;
}

#[tokio::test]
async fn a_node_that_is_not_ready_refuses_clients() {
    let mut cluster = Cluster::stopped();
    cluster.trio.servers[0].restart_without_peers();
    let mut client = Client::open(cluster.port(0)).await;
    let refused = client.fail("ServerCheckRequest", json!({})).await;
    assert_eq!(refused, 300, "a client that connects now would register in vain, and some clients try only once");
    cluster.trio.start_again(&[1, 2]);
    client.succeed("ServerCheckRequest", json!({})).await;
}

/// A node that starts doesn't know yet which clients are connected to the other nodes. It must not remove their
/// instances only because it can't connect to them.
#[tokio::test]
async fn a_restarted_node_keeps_the_instances_of_clients_of_other_nodes() {
    let mut cluster = Cluster::start();
    let mut client = cluster.connect(1).await;
    let listener = TcpListener::bind(("127.0.0.1", free_port())).expect("a free port");
    let port = listener.local_addr().expect("an address").port();
    for service in &cluster.services {
        let instance = json!({"ip": "127.0.0.1", "port": port});
        let request = json!({"type": "registerInstance", "serviceName": service, "instance": instance});
        client.succeed("InstanceRequest", request).await;
    }
    drop(listener);
    cluster.trio.kill9(&[0]);
    cluster.trio.start_again(&[0]);
    for _ in 0..5 {
        client.succeed("HealthCheckRequest", json!({})).await;
        cluster.watch(&[0, 1, 2], Duration::from_secs(2), "after the restart of another node").await;
    }
}
