//! A client that may be unable to answer a question for a sign of life has as much time as in Nacos (`spec/grpc.md` 4.1).

use std::net::TcpListener;
use std::time::{Duration, Instant};

use serde_json::json;

use super::client::Client;
use super::cluster::Cluster;
use super::query;
use crate::requests::{Requests, instance_target};

const HYPERF: &str = "Nacos-Hyperf-Client:v3.1";

/// Connects a client that answers nothing, and registers an instance of the service `G@@name`.
async fn mute(port: u16, version: &str, name: &str) -> Client {
    let mut client = Client::connect_as(port, version).await;
    client.answers = false;
    client.register(name, "10.0.0.1").await;
    client
}

/// Lets a second client register the same instance through the member `node`, and deregister it. The first client only
/// sends a health check after 17 s, which is later than the second one's instance would expire.
async fn outlast_a_second_client(cluster: &Cluster, node: usize, name: &str) {
    let began = Instant::now();
    let (mut slow, mut second) = (mute(cluster.port(0), HYPERF, name).await, cluster.connect(node).await);
    second.register_with(name, json!({"ip": "10.0.0.1", "port": 80, "weight": 2})).await;
    let mut readers = Vec::new();
    for node in 0..3 {
        let mut reader = Client::connect_lively(cluster.port(node)).await;
        while reader.succeed("ServiceQueryRequest", query(name)).await["serviceInfo"]["hosts"][0]["weight"] != 2.0 {
            assert!(began.elapsed() < Duration::from_secs(15), "{name} has not reached member {node}");
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
        readers.push(reader);
    }
    second.deregister(name, "10.0.0.1").await;
    let mut weights = Vec::new();
    while weights != [1.0; 3] {
        assert!(began.elapsed() < Duration::from_secs(60), "{name} still has the weights {weights:?}");
        if began.elapsed() > Duration::from_secs(17) {
            slow.succeed("HealthCheckRequest", json!({})).await;
        }
        let asked = slow.next_within(Duration::from_millis(250)).await;
        assert!(asked.is_none() || began.elapsed() > Duration::from_millis(19_900), "{name}: {asked:?}");
        weights.clear();
        for reader in &mut readers {
            let answer = reader.succeed("ServiceQueryRequest", query(name)).await;
            let host = &answer["serviceInfo"]["hosts"][0];
            assert_eq!(host["healthy"], true, "after {:?}: {answer}", began.elapsed());
            weights.extend(host["weight"].as_f64());
        }
    }
}

async fn fall_silent(cluster: &Cluster) {
    let began = Instant::now();
    let mut silent = mute(cluster.port(0), "a client that nobody knows", "silent").await;
    assert_eq!(silent.next().await.0, "ClientDetectionRequest");
    assert!(began.elapsed() > Duration::from_millis(19_900), "it was asked after {:?}", began.elapsed());
    silent.stream_end().await;
    assert!(began.elapsed() > Duration::from_millis(24_900), "it was closed after {:?}", began.elapsed());
}

/// Lets a client that can answer questions stand still for almost 25 s. All members must offer its instance meanwhile.
async fn stand_still(cluster: &Cluster, language: &str) {
    let began = Instant::now();
    let mut busy = mute(cluster.port(0), &format!("Nacos-{language}-Client:v3.2.0"), language).await;
    assert_eq!(busy.next().await.0, "ClientDetectionRequest");
    let watch = async |node| {
        let mut reader = Client::connect_lively(cluster.port(node)).await;
        while began.elapsed() < Duration::from_millis(24_500) {
            let answer = reader.succeed("ServiceQueryRequest", query(language)).await;
            assert_eq!(answer["serviceInfo"]["hosts"][0]["healthy"], true, "after {:?}: {answer}", began.elapsed());
            tokio::time::sleep(Duration::from_millis(250)).await;
        }
    };
    let end = async {
        busy.stream_end().await;
        assert!(began.elapsed() > Duration::from_millis(24_900), "{language} was closed after {:?}", began.elapsed());
    };
    tokio::join!(watch(0), watch(1), watch(2), end);
}

/// What ends a silence.
#[derive(PartialEq)]
enum Return {
    Client,
    Port,
    /// The port opens, and another service registers it through another member.
    Tenant,
}

/// Lets a client fall silent whose port has been open. All members must follow it, and no threshold may offer it. Either
/// its next message or its port brings it back, unless that port has a new tenant.
async fn lose_the_port(cluster: &Cluster, name: &str, returning: Return) {
    let address = ("127.0.0.1", crate::server::free_port());
    let port = TcpListener::bind(address).unwrap();
    let mut client = Client::connect_as(cluster.port(0), "Nacos-Python-Client:v3.2.0").await;
    client.answers = false;
    let began = Instant::now();
    client.register_with(name, json!({"ip": address.0, "port": address.1})).await;
    tokio::time::sleep(Duration::from_secs(2)).await;
    drop(port);
    let wait_for = async |count: usize| {
        for server in &cluster.trio.servers {
            while server.fetch(&format!("/v1/ns/instance/list?serviceName=G@@{name}")).hosts().len() != count {
                assert!(began.elapsed() < Duration::from_secs(24), "not all members list {count} of {name}");
                tokio::time::sleep(Duration::from_millis(100)).await;
            }
        }
    };
    wait_for(1).await;
    wait_for(0).await;
    assert!(began.elapsed() > Duration::from_millis(14_900), "it was lost after {:?}", began.elapsed());
    let _port = (returning != Return::Client).then(|| TcpListener::bind(address).unwrap());
    if returning == Return::Tenant {
        wait_for(1).await;
        let target = instance_target("tenant", address.0, address.1, "");
        let library = [("User-Agent", "Nacos-Java-Client:v1.4.8")];
        cluster.trio.servers[1].ask_with("POST", &target, &library).expect_ok("a registration");
        return wait_for(0).await;
    }
    if returning == Return::Client {
        client.succeed("HealthCheckRequest", json!({})).await;
    }
    wait_for(1).await;
}

/// The cases run at the same time, because each of them mostly waits.
#[tokio::test]
async fn a_slow_client_is_not_asked_early_and_keeps_its_instances() {
    let cluster = Cluster::start();
    tokio::join!(
        outlast_a_second_client(&cluster, 0, "same-member"),
        outlast_a_second_client(&cluster, 1, "other-member"),
        fall_silent(&cluster),
        lose_the_port(&cluster, "answers-again", Return::Client),
        lose_the_port(&cluster, "opens-again", Return::Port),
        lose_the_port(&cluster, "taken-over", Return::Tenant),
        stand_still(&cluster, "Python"),
        stand_still(&cluster, "Java"),
    );
}
