//! Tests of active health checks with real sockets, and of what a restart remembers of their results.

use std::io::ErrorKind;
use std::net::TcpListener;
use std::time::Duration;

use crate::metrics::{OPENED, Page};
use crate::requests::Requests;
use crate::server::Server;
use crate::wait::{wait_for_count, wait_for_part};

/// The first check comes within 7 s. The second and the third follow after at most the same time each.
const LIMIT: Duration = Duration::from_secs(25);

fn statuses(server: &Server) -> String {
    let json = server.fetch("/v1/ns/instance/statuses?key=DEFAULT_GROUP%40%40s").json();
    let mut all: Vec<&str> = json["ips"].as_array().expect("a list").iter().filter_map(|ip| ip.as_str()).collect();
    all.sort_unstable();
    all.join(" ")
}

#[test]
fn results_of_health_checks_survive_a_restart() {
    let mut server = Server::start(&[]);
    let listener = TcpListener::bind("127.0.0.1:0").expect("a port");
    let open = listener.local_addr().expect("an address").port().to_string();
    let closed = TcpListener::bind("127.0.0.1:0").and_then(|l| l.local_addr()).expect("a port").port().to_string();
    for (port, healthy) in [(&open, "false"), (&closed, "true")] {
        let common = [("serviceName", "s"), ("ip", "127.0.0.1"), ("port", port), ("ephemeral", "false")];
        server.call_ok("POST", "/v1/ns/instance", &[&common[..], &[("healthy", healthy)]].concat());
    }
    let mut found = [format!("127.0.0.1:{open}_true"), format!("127.0.0.1:{closed}_false")];
    found.sort_unstable();
    let found = found.join(" ");
    wait_for_part(LIMIT, &found, || statuses(&server));
    // The result of a check is stored in the background. This write is stored after it and is acknowledged, so then the
    // result is stored too.
    server.call_ok("POST", "/v1/ns/instance", &[("serviceName", "t"), ("ip", "127.0.0.1"), ("port", "1")]);
    drop(listener);
    server.crash();
    assert_eq!(statuses(&server), found, "the first answer after the restart");
    // Restored instances are checked too.
    wait_for_part(LIMIT, &format!("127.0.0.1:{open}_false"), || statuses(&server));
}

#[test]
fn an_instance_outside_the_allowed_networks_is_reported_and_not_contacted() {
    let mut server = Server::prepared(&[], OPENED);
    server.set_variable("NACRE_HEALTH_ALLOW_NETWORKS", "127.0.0.2");
    server.restart();
    let listener = TcpListener::bind("127.0.0.1:0").expect("a port");
    listener.set_nonblocking(true).expect("a listener that doesn't wait");
    let port = listener.local_addr().expect("an address").port().to_string();
    let instance = [("serviceName", "s"), ("ip", "127.0.0.1"), ("port", &port), ("ephemeral", "false")];
    server.call_ok("POST", "/v1/ns/instance", &instance);
    let skipped = || Page::of(&server).get("nacre_checks_skipped_total") as usize;
    wait_for_count(2 * LIMIT, "skipped checks", 2, skipped);
    assert_eq!(listener.accept().expect_err("no connection").kind(), ErrorKind::WouldBlock);
    assert_eq!(statuses(&server), format!("127.0.0.1:{port}_true"));
    assert!(server.term().success());
    assert_eq!(server.whole_log().matches("is not checked").count(), 1, "{}", server.log());
}
