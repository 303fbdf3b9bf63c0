//! Tests that a member finds its own cluster, and no other one.

use std::fs;
use std::time::Duration;

use super::trio::Trio;
use crate::requests::Requests;
use crate::server::{Server, name_members};
use crate::wait::wait_until;

fn wait_unready(server: &Server, reason: &str) {
    wait_until(Duration::from_secs(30), reason, || {
        let answer = server.fetch("/v1/console/health/readiness?lastResort=true");
        let text = answer.text();
        if answer.status == 500 && text.contains(reason) { Ok(()) } else { Err(format!("{} {text}", answer.status)) }
    });
}

#[test]
fn a_node_that_takes_all_loopback_entries_for_itself_says_that_it_is_alone() {
    let mut server = Server::prepared(&[], "");
    let own = server.address();
    name_members(&server, &[own]);
    server.restart();
    let warnings = |server: &Server| server.whole_log().matches("runs alone, although").count();
    name_members(&server, &[own, ([127, 0, 0, 2], own.port()).into()]);
    server.wait_for_output(&format!("names 127.0.0.2:{}", own.port()));
    assert_eq!(warnings(&server), 1, "{}", server.log());
    server.term_and_restart();
    server.term();
    assert!(warnings(&server) > 1, "{}", server.log());
}

#[test]
fn new_disks_behind_the_readiness_probe_keep_the_majority() {
    let mut trio = Trio::start("");
    for server in &mut trio.servers {
        assert!(server.term().success());
        fs::remove_dir_all(server.home().join("data")).unwrap();
        server.restart();
    }
    trio.settled();
    assert_eq!(trio.servers[0].ask("POST", "/v1/cs/configs?dataId=a&group=g&content=c").text(), "true");
}

#[test]
fn the_stored_group_replaces_an_empty_list_but_not_for_a_copy() {
    let mut trio = Trio::start("");
    trio.kill9(&[0]);
    name_members(&trio.servers[0], &[]);
    trio.start_again(&[0]);
    trio.kill9(&[0]);
    trio.servers[0].take_new_port();
    trio.servers[0].restart_without_peers();
    wait_unready(&trio.servers[0], "no other member is listed");
}

#[test]
fn a_node_joins_when_its_list_comes_late() {
    let mut trio = Trio::stopped("");
    name_members(&trio.servers[0], &[]);
    trio.servers[0].restart();
    name_members(&trio.servers[0], &trio.addresses());
    trio.start_again(&[1, 2]);
    assert!(trio.servers[0].term().success());
}

#[test]
fn a_data_folder_of_another_cluster_gets_and_gives_nothing() {
    let (mut ours, mut theirs) = (Trio::start(""), Trio::start(""));
    let instance = |name: &str| format!("/v1/ns/instance?serviceName={name}&ip=127.0.0.1&port=1");
    assert_eq!(theirs.servers[0].ask("POST", &instance("theirs")).text(), "ok");
    theirs.kill9(&[0, 1, 2]);
    ours.kill9(&[0]);
    let data = ours.servers[0].home().join("data");
    fs::remove_dir_all(&data).unwrap();
    fs::rename(theirs.servers[0].home().join("data"), data).unwrap();
    ours.servers[0].restart_without_peers();
    assert_eq!(ours.servers[1].ask("POST", &instance("ours")).text(), "ok");
    wait_unready(&ours.servers[0], "another cluster");
    let has = |number: usize| ["ours", "theirs"].map(|name| ours.servers[number].fetch(&instance(name)).status == 200);
    assert_eq!([0, 1, 2].map(has), [[false, true], [true, false], [true, false]]);
}
