//! Applications on one machine share an address, but not the possible causes of their incidents.

use std::net::TcpListener;
use std::time::Duration;

use serde_json::{Value, json};

use super::{entries, wait_for_lines};
use crate::cluster::trio::Trio;
use crate::grpc::client::{Client, instance_request};
use crate::requests::Requests;
use crate::server::Server;

const PROPERTIES: &str = "nacre.journal.outage-ms=4000";

async fn listener(grpc_port: u16, data_ids: &[&str]) -> Client {
    let mut client = Client::connect_lively(grpc_port).await;
    let contexts: Vec<_> = data_ids.iter().map(|name| json!({"dataId": name, "group": "G", "md5": ""})).collect();
    client.succeed("ConfigBatchListenRequest", json!({"listen": true, "configListenContexts": contexts})).await;
    client
}

/// Lets `orders` register at the first port, and everything listen at the second one. Then it publishes all
/// configurations, ends `orders`, and returns the suspects of its outage.
async fn suspects(server: &Server, grpc_ports: [u16; 2], deregisters: bool) -> Vec<String> {
    let socket = TcpListener::bind("127.0.0.1:0").unwrap();
    let port = socket.local_addr().unwrap().port();
    let mut provider = Client::connect_lively(grpc_ports[0]).await;
    provider.register_with("orders", json!({"ip": "127.0.0.1", "port": port})).await;
    let mut subscriber = Client::connect_lively(grpc_ports[0]).await;
    subscriber.subscribe("orders").await;
    let own = listener(grpc_ports[1], &["own", "shared"]).await;
    let _neighbour = listener(grpc_ports[1], &["other", "shared"]).await;
    // The node only notices the end of a process whose port it has found open.
    let _probe = socket.accept().unwrap();
    for data_id in ["own", "shared", "other"] {
        server.change("POST", &format!("/v1/cs/configs?dataId={data_id}&group=G&content=a"));
    }
    tokio::time::sleep(Duration::from_secs(2)).await;
    if deregisters {
        let request = json!({"ip": "127.0.0.1", "port": port});
        provider.succeed("InstanceRequest", instance_request("deregisterInstance", "orders", request)).await;
    }
    drop((socket, provider, own));
    wait_for_lines(server, "kind=outage", "action", &["began"]);
    let outage = entries(server, "kind=outage").remove(0);
    let name = |suspect: &Value| suspect["name"].as_str().unwrap().to_owned();
    let mut names: Vec<_> = outage["suspects"].as_array().unwrap().iter().map(name).collect();
    names.sort();
    names
}

#[tokio::test(flavor = "multi_thread")]
async fn what_only_a_survivor_listens_to_is_no_suspect() {
    let (server, port) = Server::with_grpc(&[], PROPERTIES);
    assert_eq!(suspects(&server, [port; 2], false).await, ["own", "shared"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_value_is_a_suspect_for_those_who_read_it() {
    let (server, port) = Server::with_grpc(&[], PROPERTIES);
    let set = |name: &str, text: &str| {
        let body = json!({"name": name, "text": text}).to_string();
        server.post("/v1/cs/values", "application/json", body.as_bytes()).expect_ok(name);
    };
    set("host", "1");
    server.publish("own", "${nacre.value.host}");
    let mut subscriber = Client::connect_lively(port).await;
    subscriber.subscribe("orders").await;
    let mut provider = listener(port, &["own"]).await;
    provider.register("orders", "127.0.0.1").await;
    ["host", "unused"].into_iter().for_each(|name| set(name, "2"));
    tokio::time::sleep(Duration::from_secs(2)).await;
    provider.deregister("orders", "127.0.0.1").await;
    wait_for_lines(&server, "kind=outage", "action", &["began"]);
    let outage = entries(&server, "kind=outage").remove(0);
    let values: Vec<_> = outage["suspects"].as_array().unwrap().iter().filter(|one| one["kind"] == "value").collect();
    assert!(matches!(values[..], [one] if one["name"] == "host" && one["action"] == "updated"), "{outage}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_process_that_has_deregistered_may_be_any_listener() {
    let (server, port) = Server::with_grpc(&[], PROPERTIES);
    assert!(suspects(&server, [port; 2], true).await.contains(&"other".to_owned()));
}

#[tokio::test(flavor = "multi_thread")]
async fn the_listeners_may_be_at_another_member() {
    let mut trio = Trio::stopped(PROPERTIES);
    let ports = trio.servers.each_mut().map(Server::enable_grpc);
    let trio = trio.started();
    assert_eq!(suspects(&trio.servers[2], [ports[0], ports[1]], false).await, ["own", "shared"]);
}
