//! A member that crashes or pauses keeps no dead client's instance alive on its peers.

use std::thread::sleep;
use std::time::Duration;

use super::client::Client;
use super::cluster::Cluster;
use crate::client::form;
use crate::requests::{Requests, send_raw};
use crate::server::Server;
use crate::wait::{require, wait_until};

const LIVING: &str = "127.9.0.1";

fn addresses(server: &Server) -> Vec<String> {
    super::addresses(&serde_json::json!({"serviceInfo": server.fetch("/v1/ns/instance/list?serviceName=G@@s").json()}))
}

fn wait_for_count(servers: &[Server], count: usize) {
    for server in servers {
        wait_until(Duration::from_secs(60), "the list", || {
            let listed = addresses(server);
            require(listed.len() == count, listed.join(" "))
        });
    }
}

async fn registered(mut client: Client, ip: &str) -> Client {
    client.register("s", ip).await;
    client
}

#[tokio::test(flavor = "multi_thread")]
async fn a_crash_loop_renews_no_dead_client() {
    let mut cluster = Cluster::configured("nacre.grpc.member-lost-ms=15000");
    let _living = registered(Client::connect_lively(cluster.port(1)).await, LIVING).await;
    let _dead = registered(cluster.connect(0).await, "127.9.0.2").await;
    wait_for_count(&cluster.trio.servers, 2);
    wait_until(Duration::from_secs(45), "the expiry", || {
        cluster.trio.servers[0].crash();
        sleep(Duration::from_secs(3));
        require(cluster.trio.servers[1..].iter().all(|server| addresses(server) == [LIVING]), "other lists")
    });
}

#[tokio::test(flavor = "multi_thread")]
async fn nothing_that_has_waited_through_a_pause_brings_an_instance_back() {
    let cluster = Cluster::configured("nacre.grpc.member-lost-ms=15000");
    let [paused, peers @ ..] = &cluster.trio.servers;
    let _living = registered(Client::connect_lively(cluster.port(1)).await, LIVING).await;
    let closed = registered(cluster.connect(0).await, "127.9.0.2").await;
    let _half_open = registered(cluster.connect(0).await, "127.9.0.3").await;
    paused.register("G@@s", "127.9.0.4", 80, &form(&[("metadata", "preserved.ip.delete.timeout=15000")]));
    wait_for_count(&cluster.trio.servers, 4);

    paused.signal("STOP");
    drop(closed);
    let beat = "PUT /nacos/v1/ns/instance/beat?serviceName=G@@s&ip=127.9.0.4&port=80 HTTP/1.1\r\nHost: h\r\n\r\n";
    let _waiting = send_raw(paused.address(), None, beat);
    let mut visitor = registered(Client::connect_lively(cluster.port(2)).await, "127.9.0.5").await;
    wait_for_count(peers, 2);
    visitor.deregister("s", "127.9.0.5").await;
    wait_for_count(peers, 1);
    paused.signal("CONT");

    wait_until(Duration::from_secs(60), "the woken member gives up on its clients", || {
        peers.iter().for_each(|peer| assert_eq!(addresses(peer), [LIVING]));
        let listed = addresses(paused);
        assert!(listed[0] == LIVING && !listed.contains(&"127.9.0.5".to_owned()), "{listed:?}");
        require(listed == [LIVING], listed.join(" "))
    });
}
