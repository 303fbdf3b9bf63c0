//! A subscriber gets lists only while it has the right to read them.

use std::time::Duration;

use super::client::Client;
use super::rights::start;
use super::{Node, query};
use crate::auth::PROPERTIES;
use crate::logs::wait_for_line;
use crate::push::{JAVA, Subscriber};
use crate::requests::{Requests, instance_target};

const RIGHT: &str = "/v1/auth/permissions?role=u&resource=:G:naming/s&action=r";

#[tokio::test(flavor = "multi_thread")]
async fn a_list_is_withheld_until_the_right_is_back() {
    let (site, port) = start("");
    let token = site.user("u", "pw", &[(":G:naming/s", "r"), (":G:naming/other", "r")]);
    let mut client = Client::logged_in(port, &token).await;
    client.subscribe("s").await;
    site.manage("DELETE", RIGHT);
    site.manage("POST", &instance_target("G@@s", "127.0.0.2", 80, ""));
    let lines = || wait_for_line(&site.server, "naming-push", &["withheld", "G@@s", "user=\"u\""]);
    lines();
    site.manage("POST", &instance_target("G@@s", "127.0.0.3", 80, ""));
    client.subscribe("other").await;
    site.manage("POST", &instance_target("G@@other", "127.0.0.9", 80, ""));
    assert_eq!(client.next_list_not_of_size(0).await, ["127.0.0.9"]);
    site.manage("POST", RIGHT);
    while client.next_list_not_of_size(0).await != ["127.0.0.2", "127.0.0.3"] {}
    assert_eq!(lines(), 1);
}

#[tokio::test(flavor = "multi_thread")]
async fn after_a_new_password_lists_wait_for_a_fresh_token() {
    let (site, port) = start("");
    let token = site.user("u", "pw", &[(":G:*", "r")]);
    let mut client = Client::logged_in(port, &token).await;
    client.subscribe("s").await;
    site.manage("PUT", "/v1/auth/users?username=u&newPassword=other");
    site.manage("POST", &instance_target("G@@s", "127.0.0.2", 80, ""));
    wait_for_line(&site.server, "naming-push", &["withheld"]);
    client.log_in(&site.log_in("u", "other"));
    client.list("another").await;
    assert_eq!(client.next_list_not_of_size(0).await, ["127.0.0.2"]);
}

#[tokio::test]
async fn a_subscription_outlives_its_token() {
    let (mut site, port) = start("nacos.core.auth.default.token.expire.seconds=5\n");
    let mut client = Client::logged_in(port, &site.log_in("nacos", "nacos")).await;
    client.subscribe("s").await;
    while client.request("ServiceQueryRequest", query("s")).await.1["success"] == true {
        tokio::time::sleep(Duration::from_millis(200)).await;
    }
    site.admin = site.log_in("nacos", "nacos");
    site.manage("POST", &instance_target("G@@s", "127.0.0.2", 80, ""));
    assert_eq!(client.next_list_not_of_size(0).await, ["127.0.0.2"]);
}

#[tokio::test]
async fn subscribers_connect_again_when_logins_are_switched_on() {
    let node = Node::start_with(&PROPERTIES.replace("auth.enabled=true", "auth.enabled=false"));
    let (mut subscriber, mut other) = (Client::connect(node.port).await, Client::connect(node.port).await);
    subscriber.subscribe("s").await;
    node.server.reconfigure(PROPERTIES);
    assert!(!subscriber.stream_end().await);
    wait_for_line(&node.server, "naming-server", &["a subscriber has shown no login"]);
    other.succeed("HealthCheckRequest", serde_json::json!({})).await;
}

#[test]
fn datagrams_end_with_the_right() {
    let (site, _) = start("");
    let token = site.user("u", "pw", &[(":G:naming/s", "r")]);
    let subscriber = Subscriber::at("127.0.0.1", JAVA);
    let port = subscriber.port();
    let subscribe = || {
        let target = format!("/v1/ns/instance/list?serviceName=G@@s&udpPort={port}&accessToken={token}");
        assert_eq!(site.ask_with("GET", &target, &[("User-Agent", JAVA)]).status, 200);
    };
    subscribe();
    site.manage("DELETE", RIGHT);
    site.manage("POST", &instance_target("G@@s", "127.0.0.2", 80, ""));
    wait_for_line(&site.server, "naming-push", &["a subscription has ended"]);
    assert!(site.fetch("/v1/ns/operator/push/state").text().contains("\"total\":0"));
    site.manage("POST", RIGHT);
    subscribe();
    site.manage("POST", &instance_target("G@@s", "127.0.0.3", 80, ""));
    subscriber.next(Duration::from_secs(20)).expect("a datagram");
}

#[test]
fn a_restored_subscriber_gets_datagrams_before_it_has_asked_again() {
    let (mut site, _) = start("");
    site.manage("PUT", "/v1/ns/operator/switches?entry=pushCacheMillis&value=60000");
    let subscriber = Subscriber::at("127.0.0.1", JAVA);
    let target = format!("/v1/ns/instance/list?serviceName=G@@s&udpPort={}", subscriber.port());
    let bearer = format!("Bearer {}", site.admin);
    let headers = [("User-Agent", JAVA), ("Authorization", &bearer)];
    assert_eq!(site.ask_with("GET", &target, &headers).status, 200);
    site.server.term_and_restart();
    site.manage("POST", &instance_target("G@@s", "127.0.0.2", 80, ""));
    subscriber.next(Duration::from_secs(20)).expect("a datagram");
}
