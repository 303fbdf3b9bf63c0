//! Tests that a restart restores only the subscribers whose rights still hold.

use std::time::Duration;

use super::{PROPERTIES, Site};
use crate::push::{JAVA, Subscriber};
use crate::requests::Requests;
use crate::server::Server;

fn subscribe(server: &Server, token: &str) -> Subscriber {
    let subscriber = Subscriber::at("127.0.0.1", JAVA);
    let target = format!("/v1/ns/instance/list?serviceName=s&udpPort={}&accessToken={token}", subscriber.port());
    server.ask_with("GET", &target, &[("User-Agent", JAVA)]).expect_ok("a subscription");
    subscriber
}

fn change_service(site: &Site) {
    site.manage("POST", "/v1/ns/instance?serviceName=s&ip=127.0.0.1&port=1");
}

fn gets_push(subscriber: &Subscriber, is_expected: bool) {
    assert_eq!(subscriber.next(Duration::from_secs(if is_expected { 30 } else { 1 })).is_some(), is_expected);
}

#[test]
fn a_subscriber_that_has_lost_its_right_is_not_restored() {
    for (method, target) in [
        ("DELETE", "/v1/auth/permissions?role=former&resource=:*:*&action=r"),
        ("DELETE", "/v1/auth/roles?role=former&username=former"),
        ("DELETE", "/v1/auth/users?username=former"),
        ("PUT", "/v1/auth/users?username=former&newPassword=other"),
    ] {
        for is_killed in [false, true] {
            let mut site = Site::start();
            let tokens = ["former", "present"].map(|name| site.user(name, "pw", &[(":*:*", "r")]));
            let [former, present] = tokens.map(|token| subscribe(&site.server, &token));
            site.server.term_and_restart();
            subscribe_again(&site, &present);
            site.manage(method, target);
            if is_killed {
                site.server.crash();
            } else {
                site.server.term_and_restart();
            }
            change_service(&site);
            if !is_killed {
                gets_push(&present, true);
            }
            gets_push(&former, false);
        }
    }
}

fn subscribe_again(site: &Site, subscriber: &Subscriber) {
    let target =
        format!("/v1/ns/instance/list?serviceName=s&udpPort={}&username=present&password=pw", subscriber.port());
    site.ask_with("GET", &target, &[("User-Agent", JAVA)]).expect_ok("a renewal");
}

#[test]
fn an_anonymous_subscriber_is_not_restored_by_a_start_with_authentication() {
    let mut server = Server::start(&[]);
    let anonymous = subscribe(&server, "");
    server.configure(PROPERTIES);
    server.term_and_restart();
    change_service(&Site::of(server));
    gets_push(&anonymous, false);
}
