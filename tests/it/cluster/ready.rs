//! Tests the probes of a cluster. A node may only be ready when it serves clients, and only say that its cluster is
//! settled when every member takes part.

use std::net::SocketAddr;
use std::thread;
use std::time::{Duration, Instant};

use super::trio::Trio;
use crate::client::Client;
use crate::population::say;
use crate::requests::Requests;
use crate::server::Server;
use crate::wait::wait_until;

/// All nodes must be ready within this time.
const LIMIT: Duration = Duration::from_secs(60);
/// How long a ready node is watched. It must stay ready.
const WATCHED: Duration = Duration::from_secs(3);

/// Each entry has the time, the status of the readiness probe, and the status of a list that was requested directly
/// afterwards.
type Answers = Vec<(Duration, u16, u16)>;

/// Sends requests from the start of the node until it has been ready for a while.
fn watch(server: SocketAddr) -> Answers {
    let (began, mut ready_since, mut answers) = (Instant::now(), None, Vec::new());
    while ready_since.is_none_or(|since: Instant| since.elapsed() < WATCHED) {
        assert!(began.elapsed() < LIMIT, "{server} is not ready after {LIMIT:?}: {:?}", answers.last());
        let mut client = Client::new(server);
        let mut ask = |path: &str| client.get(&format!("/nacos/v1/{path}")).map(|answer| answer.status);
        if let Ok(readiness) = ask("console/health/readiness") {
            let list =
                ask("ns/instance/list?serviceName=nobody").expect("an answer, because the node has just answered");
            answers.push((began.elapsed(), readiness, list));
            if readiness == 200 {
                ready_since.get_or_insert_with(Instant::now);
            }
        }
        thread::sleep(Duration::from_millis(10));
    }
    answers
}

#[test]
fn nodes_of_a_new_cluster_are_only_ready_when_they_serve_clients() {
    let mut trio = Trio::stopped("");
    trio.servers.iter_mut().for_each(Server::spawn);
    let watching = trio.addresses().map(|address| thread::spawn(move || watch(address)));
    for answers in watching.map(|watching| watching.join().expect("the server gets ready")) {
        let refused = answers.iter().filter(|(_, _, list)| *list == 503).count();
        let first = answers.iter().find(|(_, readiness, _)| *readiness == 200);
        say(&format!("readiness test: {refused} lists refused, ready after {:?}", first.map(|(at, ..)| *at)));
        let wrong: Vec<_> = answers.iter().filter(|(_, readiness, list)| *readiness == 200 && *list != 200).collect();
        assert!(wrong.is_empty(), "ready, but clients are refused {} times: {:?}", wrong.len(), wrong.first());
    }
}

fn ask_settled(server: &Server) -> (u16, String) {
    let answer = server.fetch("/v1/core/cluster/settled");
    (answer.status, answer.text())
}

#[test]
fn a_single_node_is_settled_and_says_so_without_a_login() {
    assert_eq!(ask_settled(&Server::start(&["--auth"])), (200, "OK".to_owned()));
}

#[test]
fn a_cluster_is_not_settled_while_a_member_is_missing() {
    let mut trio = Trio::stopped("");
    trio.servers[0].restart_without_peers();
    assert_eq!(ask_settled(&trio.servers[0]).0, 500, "a new cluster needs all members");
    trio.start_again(&[1, 2]);
    trio.kill9(&[2]);
    let missing = trio.addresses()[2].to_string();
    for server in &trio.servers[..2] {
        wait_until(LIMIT, "the missing member is named", || match ask_settled(server) {
            (500, reason) if reason.contains(&missing) => Ok(()),
            other => Err(format!("{other:?}")),
        });
    }
    trio.start_again(&[2]);
    // No request is repeated here: each member takes a persistent write at once.
    for (port, server) in (1..).zip(&trio.servers) {
        server.register("s", "127.0.0.1", port, "ephemeral=false");
    }
}
