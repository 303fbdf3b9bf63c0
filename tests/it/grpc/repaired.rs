//! Members that return after `go-on-alone` bring back nothing that has ended meanwhile.

use std::time::Duration;

use super::client::Client;
use super::cluster::Cluster;
use crate::presumed::LASTING;
use crate::program::{nacre, succeed};
use crate::requests::{Requests, instance_target};
use crate::server::{Server, name_members};
use crate::wait::wait_for_value;

const REDEPLOYED: &str = "127.9.0.1";
const UNDRAINED: &str = "127.9.0.2";
const DEREGISTERED: &str = "127.9.0.3";
const STILL_DRAINED: &str = "127.9.0.4";
const MARKER: &str = "127.9.0.5";

/// Waits until the servers have these instances, each with its flag `enabled`.
fn wait_for_instances(servers: &[Server], wanted: &[(&str, bool)]) {
    let wanted: Vec<_> = wanted.iter().map(|(ip, enabled)| format!("\"{ip}\" {enabled}")).collect();
    for server in servers {
        wait_for_value(Duration::from_secs(30), "the instances", wanted.clone(), || {
            let target = "/v1/ns/catalog/instances?serviceName=G@@s&clusterName=DEFAULT&pageNo=1&pageSize=9";
            let page = server.ask("GET", target);
            let list = if page.status == 200 { page.json()["list"].as_array().unwrap().clone() } else { Vec::new() };
            let mut shown: Vec<_> = list.iter().map(|one| format!("{} {}", one["ip"], one["enabled"])).collect();
            shown.sort();
            shown
        });
    }
}

async fn registered(cluster: &Cluster, ip: &str) -> Client {
    let mut client = Client::connect_lively(cluster.port(0)).await;
    client.register_with("s", serde_json::json!({"ip": ip, "port": 80})).await;
    client
}

#[tokio::test(flavor = "multi_thread")]
async fn returning_members_undo_nothing() {
    let mut cluster = Cluster::configured("nacre.grpc.return-ms=600000");
    let addresses = cluster.trio.addresses();
    let set_enabled = |ip, enabled: bool| {
        addresses[0].change("PATCH", &instance_target("G@@s", ip, 80, &format!("enabled={enabled}")))
    };
    for ip in [REDEPLOYED, UNDRAINED, STILL_DRAINED] {
        registered(&cluster, ip).await;
        set_enabled(ip, false);
    }
    addresses[0].register("G@@s", DEREGISTERED, 80, LASTING);
    let before = [(REDEPLOYED, false), (UNDRAINED, false), (DEREGISTERED, true), (STILL_DRAINED, false)];
    wait_for_instances(&cluster.trio.servers, &before);

    cluster.trio.kill9(&[0, 1, 2]);
    let survivor = &mut cluster.trio.servers[0];
    succeed(nacre().args(["store", "go-on-alone", "--home"]).arg(survivor.home()));
    name_members(survivor, &addresses[..1]);
    survivor.restart();
    registered(&cluster, REDEPLOYED).await.deregister("s", REDEPLOYED).await;
    registered(&cluster, REDEPLOYED).await;
    set_enabled(UNDRAINED, true);
    addresses[0].change("DELETE", &instance_target("G@@s", DEREGISTERED, 80, ""));
    addresses[0].register("G@@s", MARKER, 80, LASTING);

    cluster.trio.kill9(&[0]);
    name_members(&cluster.trio.servers[0], &addresses);
    cluster.trio.start_again(&[0, 1, 2]);
    let after = [(REDEPLOYED, true), (UNDRAINED, true), (STILL_DRAINED, false), (MARKER, true)];
    wait_for_instances(&cluster.trio.servers[1..], &after);
    wait_for_instances(&cluster.trio.servers[..1], &after);
}
