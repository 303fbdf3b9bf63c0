//! Operators see the connections of each member and move them, by the routes below `core/loader`.

use std::time::Duration;

use serde_json::{Value, json};

use super::Node;
use super::client::Client;
use super::cluster::Cluster;
use crate::requests::Requests;
use crate::server::Server;
use crate::wait::wait_until;

const V2: &str = "/v2/core/loader";
const V3: &str = "/v3/admin/core/loader";

async fn id_of(client: &mut Client) -> String {
    client.succeed("ServerCheckRequest", json!({})).await["connectionId"].as_str().unwrap().to_owned()
}

/// Returns where a client has been asked to move, if it has. A marker that is sent afterwards ends the wait.
async fn referral(server: &Server, client: &mut Client) -> Option<String> {
    let id = id_of(client).await;
    server.ask_line(&format!("GET {V2}/reloadClient?connectionId={id}&redirectAddress=marker:1")).expect_ok(&id);
    let first = client.next_of("ConnectResetRequest").await;
    if first["serverIp"] == "marker" {
        return None;
    }
    assert_eq!(client.next_of("ConnectResetRequest").await["serverIp"], "marker");
    Some(format!("{}:{}", first["serverIp"].as_str().unwrap(), first["serverPort"].as_str().unwrap()))
}

fn wait_for_total(server: &Server, total: usize) -> Value {
    let read = || server.ask_line(&format!("GET {V3}/cluster")).json()["data"].clone();
    wait_until(Duration::from_secs(20), "the connections", || {
        let loads = read();
        if loads["total"] == total && loads["completed"] == true { Ok(()) } else { Err(loads.to_string()) }
    });
    read()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_shows_its_connections_and_moves_those_that_will_follow() {
    let Node { server, port } = Node::start();
    let mut clients = Vec::new();
    for library in ["Java", "Go", "Python"] {
        clients.push(Client::connect_as(port, &format!("Nacos-{library}-Client:v2.3.2")).await);
    }
    wait_for_total(&server, 3);
    let id = id_of(&mut clients[1]).await;
    let (v2, v3) = [V2, V3].map(|path| server.ask_line(&format!("GET {path}/current")).json()).into();
    for shown in [&v2[&id]["metaInfo"], &v3["data"][&id]["metaInfo"]] {
        assert_eq!((&shown["connectionId"], &shown["version"]), (&json!(id), &json!("Nacos-Go-Client:v2.3.2")));
    }
    let loads = server.ask_line(&format!("GET {V2}/cluster")).json();
    assert_eq!((&loads["detail"][0]["metric"]["sdkConCount"], &loads["avg"]), (&json!("3"), &json!(3)));

    let cases = [
        (format!("GET {V2}/reloadCurrent?count=3"), [None, None, None]),
        (format!("GET {V2}/reloadCurrent?count=2"), [Some(":"), None, None]),
        (format!("POST {V3}/reloadCurrent?count=1&redirectAddress=b:8848"), [Some("b:8848"), Some("b:8848"), None]),
        (format!("POST {V3}/reloadCurrent?count=0&redirectAddress=null"), [Some(":"); 3]),
        (format!("POST {V3}/reloadClient?connectionId={id}"), [None, Some(":"), None]),
        (format!("POST {V3}/smartReloadCluster?loaderFactor=0.1f"), [None, None, None]),
    ];
    for (request, expected) in cases {
        server.ask_line(&request).expect_ok(&request);
        for (client, expected) in clients.iter_mut().zip(expected) {
            assert_eq!(referral(&server, client).await.as_deref(), expected, "{request}");
        }
    }
}

#[test]
fn wrong_requests_and_links_on_other_websites_move_nothing() {
    let Node { server, .. } = Node::start();
    let cases = [
        (format!("GET {V2}/reloadCurrent"), 400),
        (format!("GET {V2}/reloadCurrent?count=-1"), 400),
        (format!("POST {V3}/reloadCurrent?count=1&redirectAddress=b"), 400),
        (format!("POST {V3}/smartReloadCluster?loaderFactor=NaN"), 400),
        (format!("POST {V3}/reloadClient?connectionId=1_127.0.0.1_1"), 404),
    ];
    for (request, status) in cases {
        assert_eq!(server.ask_line(&request).status, status, "{request}");
    }
    let browser = [("User-Agent", "Mozilla/5.0")];
    assert_eq!(server.ask_with("GET", &format!("{V2}/reloadCurrent?count=0"), &browser).status, 403);
    assert_eq!(server.ask_with("GET", &format!("{V2}/cluster"), &browser).status, 200);
}

#[tokio::test(flavor = "multi_thread")]
async fn any_member_spreads_the_connections_of_the_cluster() {
    let (cluster, mut clients) = (Cluster::start(), Vec::new());
    for _ in 0..6 {
        clients.push(Client::connect_lively(cluster.port(0)).await);
    }
    let asked = &cluster.trio.servers[2];
    let loads = wait_for_total(asked, 6);
    assert_eq!([&loads["max"], &loads["min"], &loads["avg"], &loads["metricsCount"]], [6, 0, 2, 3]);
    assert_eq!(asked.ask_line(&format!("GET {V2}/smartReloadCluster")).text(), "Ok");
    let mut moved = Vec::new();
    for client in &mut clients {
        moved.extend(referral(asked, client).await);
    }
    // The members share a host, so none of them is named.
    assert_eq!(moved, [":"; 4]);
}
