//! Names of services that Nacos 2.x allows and Nacos 1.x doesn't.

use std::time::Duration;

use serde_json::json;

use super::client::{Client, instance_request};
use super::cluster::Cluster;
use super::{Node, query, rights};
use crate::client::encode;
use crate::requests::Requests;
use crate::server::Server;
use crate::store_tools::transfer;
use crate::wait::wait_until;

const NAMES: [&str; 6] = ["consumers:a.B:1:*", "a,b", "eu/blue", "a.B$C::", "订单", r#"<"'\%41&+##>"#];
const INSTANCE: &str = "ip=127.0.0.1&port=0";

/// Sends a request about the service `G@@name`. The error describes a refusal.
fn ask_about(server: &Server, method: &str, target: &str, name: &str) -> Result<(), String> {
    server.ask(method, &format!("/{target}&serviceName=G@@{}", encode(name))).require_ok().map(drop)
}

#[tokio::test]
async fn every_api_uses_a_service_that_only_the_later_ones_create() {
    let node = Node::start();
    let mut client = Client::connect(node.port).await;
    for name in NAMES {
        for path in ["instance", "service"] {
            let refusal = ask_about(&node.server, "POST", &format!("v1/ns/{path}?{INSTANCE}"), name).expect_err(name);
            assert!(refusal.contains("dom name can only"), "{refusal}");
        }
        client.register(name, "10.0.0.1").await;
        let service = format!("serviceName=G@@{}", encode(name));
        node.http("POST", &format!("instance?{service}&ip=10.0.0.2&port=80"));
        node.http("PUT", &format!("service?{service}&protectThreshold=0.5"));
        assert_eq!(client.subscribe(name).await, ["10.0.0.1", "10.0.0.2"]);
        node.http("PUT", &format!("instance?{service}&ip=10.0.0.1&port=80&enabled=false"));
        assert_eq!(node.http_list(&encode(name)), ["10.0.0.2"]);
    }
    let targets = node.server.fetch("/prometheus/namespaceId/public/service/eu/blue");
    assert!(targets.text().contains("10.0.0.2:80"));
    for (group, name) in [("G", "a b"), ("G", "a\nb"), ("G", "a\u{1b}b"), ("*", "a"), ("a/b", "a")] {
        let mut request = instance_request("registerInstance", name, json!({"ip": "10.0.0.1"}));
        request["groupName"] = group.into();
        assert_eq!(client.fail("InstanceRequest", request).await, 400, "{group} {name}");
    }
}

#[test]
fn a_backup_keeps_the_names() {
    let mut server = Server::start(&[]);
    for name in NAMES {
        ask_about(&server, "POST", &format!("v3/client/ns/instance?{INSTANCE}&ephemeral=false"), name).expect(name);
    }
    assert!(server.term().success());
    let backup = server.home().join("backup");
    transfer(&server, &["export"], &backup);
    std::fs::remove_dir_all(server.home().join("data")).expect("the data folder goes");
    transfer(&server, &["import"], &backup);
    server.restart();
    for name in NAMES {
        ask_about(&server, "GET", &format!("v1/ns/instance?{INSTANCE}"), name).expect(name);
    }
}

#[tokio::test]
async fn a_name_widens_no_right() {
    let (site, port) = rights::start("");
    let mut client =
        Client::logged_in(port, &site.user("shop", "pw", &[(":*:naming/orders", "rw"), (":G:naming/eu/a$b", "rw")]))
            .await;
    client.register("eu/a$b", "10.0.0.1").await;
    for name in ["*", "order*", "eu/*", "orders,other", "other:naming/orders"] {
        assert_eq!(client.fail("ServiceQueryRequest", query(name)).await, 403, "{name}");
    }
}

#[test]
fn all_members_get_the_instances() {
    let servers = &Cluster::start().trio.servers;
    let instances = [format!("{INSTANCE}&ephemeral=false"), "ip=127.0.0.2&port=0".to_owned()];
    // The members may still have to report their levels and to elect a leader.
    let succeed = |server, method| {
        for (name, instance) in NAMES.iter().zip(instances.iter().cycle()) {
            let target = format!("v2/ns/instance?{instance}&metadata=preserved.ip.delete.timeout=600000");
            wait_until(Duration::from_secs(60), name, || ask_about(server, method, &target, name));
        }
    };
    succeed(&servers[0], "POST");
    servers.iter().for_each(|server| succeed(server, "GET"));
}
