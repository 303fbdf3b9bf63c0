//! Tests that a logout ends its session at every member, and for good.

use std::time::Duration;

use super::PROPERTIES;
use crate::cluster::trio::Trio;
use crate::requests::Requests;
use crate::server::Server;
use crate::wait::wait_for_value;

/// The name of the cookie has the port in this header.
const CONSOLE: [(&str, &str); 2] = [("Host", "localhost:8848"), ("Nacre-Console", "1")];

/// Returns the cookie of a new session.
fn log_in(server: &Server) -> String {
    let answer = server.try_post_form("/login", &[("username", "nacos"), ("password", "nacos")], &CONSOLE).unwrap();
    answer.header("Set-Cookie").unwrap().split(';').next().unwrap().to_owned()
}

fn status(server: &Server, cookie: &str, method: &str, target: &str) -> u16 {
    server.ask_with(method, target, &[&CONSOLE[..], &[("Cookie", cookie)]].concat()).status
}

fn statuses(server: &Server, cookies: &[String; 2]) -> [u16; 2] {
    cookies.each_ref().map(|cookie| status(server, cookie, "GET", "/v1/console/namespaces"))
}

#[test]
fn a_logout_survives_a_kill() {
    let mut server = Server::configured(&[], PROPERTIES);
    let cookies = [log_in(&server), log_in(&server)];
    assert_eq!(status(&server, &cookies[0], "POST", "/logout"), 200);
    server.crash();
    assert_eq!(statuses(&server, &cookies), [403, 200]);
}

#[test]
fn all_members_learn_of_a_logout() {
    let mut trio = Trio::start(PROPERTIES);
    let cookies = [log_in(&trio.servers[0]), log_in(&trio.servers[0])];
    trio.kill9(&[2]);
    assert_eq!(status(&trio.servers[0], &cookies[0], "POST", "/logout"), 200);
    assert_eq!(statuses(&trio.servers[1], &cookies), [403, 200]);
    trio.restart(&[2]);
    wait_for_value(Duration::from_secs(30), "the statuses", [403, 200], || statuses(&trio.servers[2], &cookies));
}
