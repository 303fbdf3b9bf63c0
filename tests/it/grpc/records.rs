//! Metrics, logs and the console show what gRPC clients do, and name the user behind a change.

use std::time::Duration;

use serde_json::json;

use super::client::Client;
use super::rights::start;
use super::{Node, query};
use crate::auth::{FORGED, PROPERTIES, Site};
use crate::cluster::trio::{Trio, owned_by};
use crate::logs::{ACCESS, log_files, wait_for_line};
use crate::metrics::{OPENED, Page};
use crate::requests::Requests;

const WAIT: Duration = Duration::from_secs(20);
const BY_ADMIN: &str = "user=\"nacos\"";

#[tokio::test(flavor = "multi_thread")]
async fn requests_subscribers_and_pushes_are_counted() {
    let Node { server, port } = Node::start_with(OPENED);
    let (mut client, mut deaf) = (Client::connect(port).await, Client::connect(port).await);
    deaf.answers = false;
    client.register("s", "127.0.0.2").await;
    client.fail("InstanceRequest", json!({})).await;
    client.fail("Invented", json!({})).await;
    client.fail("InventedToo", json!({})).await;
    client.request_bytes(vec![0xff; 3]).await.unwrap_err();
    for one in [&mut client, &mut deaf] {
        one.subscribe("s").await;
        one.next().await;
    }
    let page = Page::of(&server);
    for (kind, module, code, count) in [
        ("InstanceRequest", "naming", 0, 1.0),
        ("InstanceRequest", "naming", 400, 1.0),
        ("unknown", "unknown", 302, 2.0),
        ("unknown", "unknown", 400, 1.0),
    ] {
        let labels = format!(r#"errorCode="{code}",module="{module}",requestClass="{kind}",success="{}""#, code == 0);
        let get = |part| page.get(&format!(r#"grpc_server_requests_seconds_{part}{{{labels},throwableClass="None"}}"#));
        assert!(get("count") == count && get("sum") > 0.0 && get("max") > 0.0, "{labels}");
    }
    assert_eq!(page.get(r#"nacos_monitor{module="naming",name="subscriberCount"}"#), 2.0);
    assert_eq!(page.get(r#"nacos_monitor{module="core",name="longConnection"}"#), 2.0);
    assert_eq!(page.get("nacre_push_services"), 1.0);
    server.wait_for_text(WAIT, "/services", ">2<");
    drop(deaf);
    server.wait_for_text(WAIT, "/actuator/prometheus", "nacre_push_failed_total 1");
    server.wait_for_text(WAIT, "/v1/ns/operator/push/state", "\"succeed\":1,\"total\":2");
    server.wait_for_text(WAIT, "/", "gRPC requests");
}

#[tokio::test]
async fn logs_show_requests_and_users_but_no_tokens() {
    let (site, port) = start(ACCESS);
    site.by(&site.admin, "POST", "/v1/auth/users?username=%3Cb%3E&password=pw");
    site.by(&site.admin, "POST", "/v1/auth/roles?username=%3Cb%3E&role=r");
    site.by(&site.admin, "POST", "/v1/auth/permissions?role=r&resource=:G:*&action=w");
    let token = site.log_in("<b>", "pw");
    let mut client = Client::logged_in(port, &token).await;
    client.register("s", "127.0.0.2").await;
    client.log_in(FORGED);
    client.request("ServiceQueryRequest", query("a\nb")).await;
    let server = &site.server;
    wait_for_line(server, "access_log", &["\"GRPC /InstanceRequest?", "serviceName=s HTTP/2.0\" 200", "Java-Client"]);
    wait_for_line(server, "access_log", &["serviceName=a%0Ab HTTP/2.0\" 403"]);
    wait_for_line(server, "naming-server", &["GRPC /ServiceQueryRequest", "from 127.0.0.1 answered 403: token"]);
    wait_for_line(server, "naming-event", &["IP-NEW", "user=\"<b>\""]);
    assert!(log_files(server).values().all(|text| !text.contains(&token) && !text.contains(FORGED)));
    server.wait_for_text(WAIT, &format!("/journal?user=%3Cb%3E&accessToken={}", site.admin), "by &lt;b&gt;");
    settings_name_their_user(&site);
}

fn settings_name_their_user(site: &Site) {
    for (method, target, log, line) in [
        ("POST", "auth/users?username=ann&password=pw", "core-auth", "user ann was added"),
        ("POST", "console/namespaces?customNamespaceId=dev&namespaceName=d", "naming-server", "dev was created"),
        ("PUT", "ns/operator/switches?entry=pushEnabled&value=false", "naming-server", "PushEnabled(false)"),
        ("POST", "ns/instance?serviceName=p&ip=127.0.0.1&port=1&ephemeral=false", "naming-event", "127.0.0.1:1@"),
    ] {
        site.manage(method, &format!("/v1/{target}"));
        wait_for_line(&site.server, log, &[line, BY_ADMIN]);
    }
    let target = "/v1/ns/service?serviceName=made&protectThreshold=0.";
    for (method, digit, line) in [("POST", 1, "NEW-SERVICE"), ("PUT", 2, "SERVICE-UPDATE"), ("DELETE", 2, "DEAD-")] {
        site.manage(method, &format!("{target}{digit}"));
        wait_for_line(&site.server, "naming-server", &[line, "made", BY_ADMIN]);
    }
}

#[test]
fn a_cluster_names_the_user_of_forwarded_and_agreed_changes() {
    let trio = Trio::start(PROPERTIES);
    let mut servers = trio.servers.into_iter();
    let (first, owner) = (servers.next().unwrap(), servers.next().unwrap());
    wait_for_line(&first, "core-auth", &["has the default password"]);
    let site = Site::of(first);
    let target = format!("/v1/ns/instance?serviceName={}&ip=127.0.0.2&port=80", owned_by(1, 3, "far"));
    let bearer = format!("Bearer {}", site.admin);
    let headers = [("Authorization", &*bearer), ("nacre-stamp", "1.1"), ("nacre-stamp", "ZXZl")];
    assert_eq!(site.ask_with("POST", &target, &headers).status, 200);
    wait_for_line(&owner, "naming-event", &["IP-NEW", BY_ADMIN]);
    settings_name_their_user(&site);
}
