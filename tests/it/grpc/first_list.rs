//! States how restored instances are listed after a start, for providers and consumers of both transports.
//!
//! A restart is never worse than forgetting: clients don't get an instance that is presumed dead, but operators see it.

use std::fs;
use std::net::TcpListener;
use std::time::Duration;

use serde_json::json;
use tokio::time::sleep;

use super::client::Client;
use super::{Node, query};
use crate::clock::{set_by, wrong_by};
use crate::presumed::wait_for_note;
use crate::requests::{Requests, instance_target};
use crate::server::Port;
use crate::wait::wait_for_value;

const IP: &str = "10.0.0.1";
const DOWNTIME: &str = "NACRE_RESTORE_MAX_DOWNTIME_MS";

#[derive(Debug, Clone, Copy)]
enum Restart {
    Orderly,
    Kill,
    LongOrderly,
    LongKill,
}

/// How an instance is listed.
#[derive(Debug, Clone, Copy, PartialEq)]
enum Listed {
    Healthy,
    /// Only the protect threshold shows it as healthy.
    Unhealthy,
    /// It is presumed dead, so only the catalog has it.
    Dead,
}

/// A node and its providers, which use gRPC if they have a connection.
struct Scene {
    node: Node,
    connection: Option<Client>,
}

impl Scene {
    async fn new(is_grpc: bool) -> Self {
        let node = Node::start();
        let connection = if is_grpc { Some(Client::connect_lively(node.port).await) } else { None };
        Self { node, connection }
    }

    /// Registers the only instance of a service whose protect threshold applies to all transports.
    async fn register(&mut self, name: &str, port: u16, healthy: bool) {
        let lasting = "metadata=preserved.heart.beat.timeout=90000,preserved.ip.delete.timeout=90000";
        let target = format!("instance?serviceName=G@@{name}&ip={IP}&port={port}&healthy={healthy}&{lasting}");
        match &mut self.connection {
            Some(client) => client.register_with(name, json!({"ip": IP, "port": port, "healthy": healthy})).await,
            None => drop(self.node.http("POST", &target)),
        }
        self.node.http("PUT", &format!("service?serviceName=G@@{name}&protectThreshold=0.5&metadata=a=1"));
    }

    /// Does what a client does when the node is back.
    async fn come_back(&mut self, name: &str, port: u16) {
        match &mut self.connection {
            Some(client) => client.register_with(name, json!({"ip": IP, "port": port})).await,
            None => drop(self.node.http("PUT", &format!("instance/beat?serviceName=G@@{name}&ip={IP}&port={port}"))),
        }
    }

    async fn restart(&mut self, how: Restart) {
        let server = &mut self.node.server;
        match how {
            Restart::Orderly | Restart::LongOrderly => tokio::task::block_in_place(|| assert!(server.term().success())),
            Restart::Kill | Restart::LongKill => server.kill9(),
        }
        server.set_variable(
            DOWNTIME,
            if matches!(how, Restart::LongOrderly | Restart::LongKill) { "1" } else { "300000" },
        );
        sleep(Duration::from_millis(5)).await;
        server.restart();
        if let Some(client) = &mut self.connection {
            *client = Client::connect_lively(self.node.port).await;
        }
    }

    /// Asks for the only instance of a service in every way, and checks that the answers fit together.
    async fn listed(&self, name: &str) -> Listed {
        let get = |api: &str, more: &str| {
            self.node.server.fetch(&format!("/{api}/ns/instance/list?serviceName=G@@{name}{more}")).json()
        };
        let mut client = Client::connect(self.node.port).await;
        let list = client.succeed("ServiceQueryRequest", query(name)).await["serviceInfo"].take();
        let is_offered = list["hosts"][0].is_object();
        for hosts in [&get("v1", "")["hosts"], &get("v2", "")["data"]["hosts"], &get("v3/client", "")["data"]] {
            assert_eq!(hosts[0]["healthy"].as_bool(), is_offered.then_some(true), "{name}");
        }
        assert_eq!(list["hosts"][0]["healthy"].as_bool(), is_offered.then_some(true), "{name}");
        assert_eq!(client.subscribe(name).await.len(), usize::from(is_offered), "{name}");
        let targets = self.node.server.fetch(&format!("/prometheus/namespaceId/public/service/{name}"));
        assert_eq!(targets.text().contains(IP), is_offered, "{name}");
        let catalog = format!("catalog/instances?serviceName=G@@{name}&clusterName=DEFAULT&pageNo=1&pageSize=9");
        assert_eq!(self.node.http("GET", &catalog)["list"][0]["ip"], IP, "{name}");
        assert_eq!(get("v1", "&healthyOnly=true")["hosts"][0].is_object(), is_offered, "{name}");
        match (is_offered, list["reachProtectionThreshold"] == true) {
            (true, false) => Listed::Healthy,
            (true, true) => Listed::Unhealthy,
            (false, false) => Listed::Dead,
            (false, true) => panic!("{name} is protected without effect"),
        }
    }
}

/// A process with three services returns with a fourth one, and takes 12 s to register them. Meanwhile `payment` has
/// taken the port of `orders`.
async fn play_new_services(is_grpc: bool) {
    let mut scene = Scene::new(is_grpc).await;
    for (name, port) in [("a", 1), ("b", 1), ("c", 1), ("orders", 2)] {
        scene.register(name, port, true).await;
    }
    scene.restart(Restart::Kill).await;
    scene.register("fourth", 1, true).await;
    scene.register("payment", 2, true).await;
    for (name, pause_s) in [("a", 6), ("b", 6)] {
        scene.come_back(name, 1).await;
        sleep(Duration::from_secs(pause_s)).await;
    }
    scene.node.server.wait_for_output("another service has registered its address");
    // This write follows the verdict through the committer.
    scene.register("payment", 2, true).await;
    for name in ["a", "b", "c", "fourth", "payment"] {
        assert_eq!(scene.listed(name).await, Listed::Healthy, "{name}, gRPC: {is_grpc}");
    }
    assert_eq!(scene.listed("orders").await, Listed::Dead, "gRPC: {is_grpc}");
    wait_for_note(&scene.node.server, 1);
    scene.register("payment", 2, true).await;
    scene.restart(Restart::Kill).await;
    assert_eq!(scene.listed("orders").await, Listed::Dead, "after a kill, gRPC: {is_grpc}");
    for (name, port) in [("c", 1), ("orders", 2)] {
        scene.come_back(name, port).await;
        assert_eq!(scene.listed(name).await, Listed::Healthy, "{name}, gRPC: {is_grpc}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn the_first_list_after_a_start() {
    use Listed::{Dead, Healthy, Unhealthy};
    use Restart::{Kill, LongKill, LongOrderly, Orderly};
    let new_services = [false, true].map(|is_grpc| tokio::spawn(play_new_services(is_grpc)));
    // The columns say what becomes of an instance that was healthy, of one that was unhealthy until its next beat, and
    // of one that its connected client has registered as unhealthy.
    for (restarts, healthy, unhealthy, declared) in [
        (&[Orderly][..], Healthy, Unhealthy, Unhealthy),
        (&[Kill], Healthy, Unhealthy, Unhealthy),
        (&[LongOrderly], Dead, Dead, Dead),
        (&[LongKill], Dead, Dead, Dead),
        (&[LongKill, Orderly], Dead, Dead, Dead),
        (&[LongKill, Kill, Kill], Dead, Dead, Dead),
        (&[Orderly, Kill], Healthy, Unhealthy, Unhealthy),
    ] {
        for (is_grpc, unhealthy) in [(false, unhealthy), (true, declared)] {
            let mut scene = Scene::new(is_grpc).await;
            scene.register("well", 1, true).await;
            scene.register("ill", 2, false).await;
            for how in restarts {
                // The committer has noted that the node is alive when it answers this.
                scene.register("other", 3, true).await;
                scene.restart(*how).await;
            }
            for (name, port, first) in [("well", 1, healthy), ("ill", 2, unhealthy)] {
                assert_eq!(scene.listed(name).await, first, "{name} after {restarts:?}, gRPC: {is_grpc}");
                scene.come_back(name, port).await;
                assert_eq!(scene.listed(name).await, Healthy, "{name} is back after {restarts:?}, gRPC: {is_grpc}");
            }
        }
    }
    for played in new_services {
        played.await.unwrap();
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn services_that_have_swapped_their_addresses_need_no_wait() {
    for is_grpc in [false, true] {
        let mut scene = Scene::new(is_grpc).await;
        scene.register("orders", 1, true).await;
        scene.register("payment", 2, true).await;
        scene.restart(Restart::Kill).await;
        scene.register("orders", 2, true).await;
        scene.register("payment", 1, true).await;
        for (name, port) in [("orders", 2), ("payment", 1)] {
            wait_for_value(Duration::from_secs(8), "the offered ports", vec![json!(port)], || {
                let hosts = scene.node.server.fetch(&format!("/v1/ns/instance/list?serviceName=G@@{name}")).hosts();
                hosts.iter().map(|host| host["port"].clone()).collect::<Vec<_>>()
            });
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_closed_port_hides_a_restored_instance_and_only_ends_it_if_it_stays_closed() {
    let mut node = Node::start();
    let port = Port::reserve();
    let open = || TcpListener::bind(("127.0.0.1", port.number)).unwrap();
    let listener = open();
    let mut client = Client::connect_as(node.port, "Nacos-Python-Client:v3.2.0").await;
    client.register_with("s", json!({"ip": "127.0.0.1", "port": port.number})).await;
    let target = instance_target("G@@s", "127.0.0.1", port.number, "weight=7");
    node.server.change("PATCH", &target);
    node.server.crash();
    let weights = || {
        let hosts = node.server.fetch("/v1/ns/instance/list?serviceName=G@@s").hosts();
        hosts.iter().map(|host| host["weight"].as_f64().unwrap()).collect::<Vec<_>>()
    };
    let limit = Duration::from_secs(20);
    drop(listener);
    wait_for_value(limit, "the hidden instance", Vec::<f64>::new(), weights);
    let listener = open();
    wait_for_value(limit, "the instance with its override", vec![7.0], weights);
    drop(listener);
    node.server.wait_for_output("its process has ended");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_downtime_is_judged_when_the_clock_is_set() {
    if wrong_by(-86_400).is_none() {
        return;
    }
    for (set_to, first) in [("+0", Listed::Healthy), ("+1h", Listed::Dead)] {
        let mut scene = Scene::new(true).await;
        for (name, port, healthy) in [("well", 1, true), ("ill", 2, false), ("back", 3, true)] {
            scene.register(name, port, healthy).await;
        }
        let server = &mut scene.node.server;
        let clock = server.home().join("clock");
        fs::write(&clock, "-1d").unwrap();
        set_by(&clock).iter().for_each(|(name, value)| server.set_variable(name, value));
        scene.restart(Restart::Orderly).await;
        let report = scene.node.server.restore_report();
        assert!(report["downtime_unknown"] == true && report["downtime_ms"].is_null(), "{report}");
        assert_eq!(scene.listed("well").await, Listed::Healthy);
        scene.come_back("back", 3).await;
        let mut caller = Client::connect(scene.node.port).await;
        assert_eq!(caller.subscribe("ill").await.len(), 1);

        fs::write(clock.with_extension("new"), set_to).unwrap();
        fs::rename(clock.with_extension("new"), &clock).unwrap();
        scene.node.server.wait_for_output("the clock has been set");
        let report = scene.node.server.restore_report();
        let is_long = report["downtime_ms"].as_u64().unwrap() > 3_500_000;
        assert!(report["downtime_unknown"] == false && is_long == (first == Listed::Dead), "{report}");
        assert_eq!((scene.listed("well").await, scene.listed("back").await), (first, Listed::Healthy));
        if is_long {
            assert_eq!(
                caller.next_list_not_of_size(1).await.len(),
                0,
                "it was unhealthy before, but the list has changed"
            );
            scene.register("ill", 2, false).await;
            assert_eq!(caller.next_list_not_of_size(0).await.len(), 1, "its client repeats the same registration");
            assert_eq!(scene.listed("ill").await, Listed::Unhealthy);
        }
    }
}
