//! Tests of active health checks in a cluster. Only the owner of a service checks its persistent instances, and its
//! peers take over the results.

use std::net::{SocketAddr, TcpListener};
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::Duration;

use super::{PROPERTIES, leader};
use crate::wait::{require, wait_for_value, wait_until};
use nacre::internals::cluster::hash;

use crate::client::form;
use crate::cluster::trio::Trio;
use crate::cluster::workers::Workers;
use crate::population::say;
use crate::requests::Requests;

const SERVICE: &str = "checked";

/// A result must be visible on all nodes within this time. A check comes every 2 to 7 s, and peers ask for the results
/// every 5 s.
const SEEN: Duration = Duration::from_secs(20);

/// The health of the instance as the node knows it. Lists can't be used, because they show all instances as healthy if
/// none is.
fn health(server: SocketAddr) -> String {
    server.fetch(&format!("/v1/ns/instance/statuses?key=public%23%23DEFAULT_GROUP%40%40{SERVICE}")).text()
}

fn wait(trio: &Trio, healthy: bool) -> Duration {
    wait_until(SEEN, &format!("healthy: {healthy}, everywhere"), || {
        let seen = trio.addresses().map(health);
        require(seen.iter().all(|one| one.ends_with(&format!("_{healthy}\"]}}"))), &seen)
    })
}

/// Number of TCP checks that this node has done.
fn checks(server: SocketAddr) -> u64 {
    let answer = server.fetch("/actuator/prometheus");
    let line = r#"nacre_checks_total{kind="tcp"} "#;
    let text = answer.text();
    let value = text.lines().find_map(|one| one.strip_prefix(line)).unwrap_or_else(|| panic!("no checks in {text}"));
    value.parse().expect("a number")
}

/// Accepts connections until it is stopped.
fn listen(listener: TcpListener) -> Workers<()> {
    listener.set_nonblocking(true).expect("a setting of a socket");
    Workers::start([listener], |listener: TcpListener, stop: &AtomicBool| {
        while !stop.load(Ordering::Relaxed) {
            if listener.accept().is_err() {
                thread::sleep(Duration::from_millis(10));
            }
        }
    })
}

#[test]
fn only_the_owner_checks_instances_and_all_nodes_show_the_results() {
    let listener = TcpListener::bind("127.0.0.1:0").expect("a port");
    let port = listener.local_addr().expect("an address").port().to_string();
    let listening = listen(listener);
    let trio = Trio::start(&[PROPERTIES, "management.endpoints.web.exposure.include=*\n"].concat());
    let pairs = [("serviceName", SERVICE), ("ip", "127.0.0.1"), ("port", &*port), ("ephemeral", "false")];
    trio.servers[0].call_ok("POST", "/v1/ns/instance", &pairs);
    wait(&trio, true);
    listening.stop();
    let down = wait(&trio, false);
    let listener = TcpListener::bind(format!("127.0.0.1:{port}")).expect("the port again");
    let listening = listen(listener);
    let up = wait(&trio, true);
    listening.stop();
    let counts = trio.addresses().map(checks);
    say(&format!("raft checks: {counts:?}; a dead instance is seen as such everywhere after {down:?}, back {up:?}"));
    let owner = hash(&format!("DEFAULT_GROUP@@{SERVICE}")) as usize % 3;
    for (number, count) in counts.into_iter().enumerate() {
        assert_eq!(count > 0, number == owner, "the owner is {owner}, and server {number} made {count} checks");
    }
}

#[test]
fn health_that_was_set_by_request_outlasts_the_return_of_the_owner() {
    let mut trio = Trio::start(PROPERTIES);
    let owner = hash(&format!("DEFAULT_GROUP@@{SERVICE}")) as usize % 3;
    let others = [(owner + 1) % 3, (owner + 2) % 3];
    let through = trio.addresses()[others[0]];
    let send = |method: &str, path: &str, more: &[(&str, &str)]| {
        let target = format!("/v1/ns/{path}?serviceName={SERVICE}&ip=127.0.0.1&port=1&{}", form(more));
        wait_for_value(SEEN, path, "ok", || through.ask(method, &target).text());
    };
    send("POST", "instance", &[("ephemeral", "false")]);
    let checker = ("healthChecker", r#"{"type":"NONE"}"#);
    send(
        "PUT",
        "cluster",
        &[("clusterName", "DEFAULT"), ("checkPort", "1"), ("useInstancePort4Check", "true"), checker],
    );
    send("PUT", "health/instance", &[("healthy", "true")]);
    wait(&trio, true);
    trio.servers[owner].kill9();
    leader(&trio, &others);
    send("PUT", "service", &[("protectThreshold", "0")]);
    send("PUT", "health/instance", &[("healthy", "false")]);
    trio.start_again(&[owner]);
    wait(&trio, false);
}
