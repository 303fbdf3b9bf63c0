//! Two of three nodes lose their data. The last node must refuse writes until an operator allows it to continue alone.

use std::fs;
use std::net::SocketAddr;
use std::process::Command;
use std::time::{Duration, Instant};

use super::PROPERTIES;
use crate::cluster::trio::{Trio, serves};
use crate::program::{execute, nacre, succeed};
use crate::requests::{Requests, instance_target};
use crate::server::{Server, free_port, name_members};
use crate::wait::{require, wait_for_condition, wait_for_part, wait_until};

const SERVICE: &str = "lost-majority";
/// The answer to a write that finds no majority must come within this time. The node itself gives up after 5 s.
const REFUSED: Duration = Duration::from_secs(8);
const LIMIT: Duration = Duration::from_secs(20);

fn order_a_snapshot(server: SocketAddr) {
    let order = |body: &str| server.post("/v1/core/ops/raft", "application/json", body.as_bytes()).text();
    let figure = |name: &str| {
        let page = server.fetch("/actuator/prometheus").text();
        let line = page.lines().find(|line| line.starts_with(&format!("{name} "))).map(str::to_owned);
        line.and_then(|line| line.split(' ').nth(1)?.parse::<f64>().ok()).expect("a figure")
    };
    let (before, applied) = (figure("nacre_raft_snapshot_entry"), figure("nacre_raft_applied_entry"));
    assert!(before < applied, "there must be entries for the snapshot: {before}, {applied}");
    assert!(order(r#"{"command":"removePeer","value":"10.0.0.1:80"}"#).contains("Not support command : removePeer"));
    let body = r#"{"groupId":"naming_persistent_service","command":"doSnapshot"}"#;
    assert_eq!(order(body), r#"{"code":200,"message":null,"data":null}"#);
    wait_until(LIMIT, "the snapshot is complete", || match figure("nacre_raft_snapshot_entry") {
        now if now >= applied => Ok(()),
        now => Err(format!("it contains {now} of {applied} entries")),
    });
}

fn wait_for_listed(server: SocketAddr, wanted: &[&str]) {
    wait_until(LIMIT, &format!("all instances at {server}"), || {
        let ips = server.listed(SERVICE)?;
        require(ips == wanted, &ips)
    });
}

fn lose_disk(trio: &Trio, number: usize) {
    fs::remove_dir_all(trio.servers[number].home().join("data")).expect("a folder of data");
}

/// Lets a node continue alone. Returns the output of the command.
fn go_on_alone(trio: &Trio, number: usize) -> String {
    execute(nacre().args(["store", "go-on-alone", "--home"]).arg(trio.servers[number].home())).printed()
}

#[test]
fn an_operator_can_let_the_last_of_three_nodes_continue_alone() {
    let mut trio = Trio::start(&[PROPERTIES, "management.endpoints.web.exposure.include=*\n"].concat());
    let addresses = trio.addresses();
    for (server, ip) in addresses.iter().zip(["10.7.0.1", "10.7.0.2", "10.7.0.3"]) {
        server.register(SERVICE, ip, 80, "ephemeral=false");
    }
    let all = ["10.7.0.1", "10.7.0.2", "10.7.0.3"];
    let survivor = 1;
    wait_for_listed(addresses[survivor], &all);
    // Part of the data is then only in the snapshot.
    order_a_snapshot(addresses[survivor]);

    trio.kill9(&[0, 1, 2]);
    lose_disk(&trio, 0);
    fs::rename(trio.servers[2].home().join("data"), trio.servers[2].home().join("lost")).expect("a folder of data");
    trio.servers.iter_mut().for_each(Server::restart_without_peers);
    wait_for_condition(LIMIT, "the survivor serves", || serves(addresses[survivor]));
    for server in addresses {
        let began = Instant::now();
        let status = server.ask("POST", &instance_target(SERVICE, "10.7.0.9", 80, "ephemeral=false")).status;
        let took = began.elapsed();
        assert!((500..=503).contains(&status) && took < REFUSED, "{server} answered {status} after {took:?}");
    }
    assert_eq!(addresses[survivor].listed(SERVICE).expect("reading must still work"), all);

    // The log must say what the operator can do.
    wait_for_part(LIMIT, "nacre store go-on-alone", || trio.servers[survivor].whole_log());
    let refused = go_on_alone(&trio, survivor);
    assert!(refused.contains("in use by another process"), "{refused}");
    trio.kill9(&[0, 1, 2]);
    let done = go_on_alone(&trio, survivor);
    assert!(done.contains("this node goes on alone"), "{done}");
    trio.servers[survivor].restart();
    let fourth = instance_target(SERVICE, "10.7.0.4", 80, "ephemeral=false");
    addresses[survivor].wait_for_status(LIMIT, "POST", &fourth, 200);
    // The data of one of the lost nodes are found again. The other node starts without data.
    lose_disk(&trio, 2);
    fs::rename(trio.servers[2].home().join("lost"), trio.servers[2].home().join("data")).expect("the old disk");
    lose_disk(&trio, 0);
    trio.start_again(&[0, 2]);
    for server in addresses {
        wait_for_listed(server, &["10.7.0.1", "10.7.0.2", "10.7.0.3", "10.7.0.4"]);
    }
    trio.servers[2].wait_for_output("let another member go on alone while this node was away");
}

#[test]
fn members_that_a_repaired_node_does_not_list_stay_unready_and_keep_their_data() {
    let mut trio = Trio::start(PROPERTIES);
    let addresses = trio.addresses();
    addresses[0].register(SERVICE, "10.7.0.1", 80, "ephemeral=false");
    addresses.iter().for_each(|server| wait_for_listed(*server, &["10.7.0.1"]));
    trio.kill9(&[0, 1, 2]);
    go_on_alone(&trio, 0);
    name_members(&trio.servers[0], &addresses[..1]);
    trio.servers[0].restart();
    addresses[0].wait_for_status(LIMIT, "POST", &instance_target(SERVICE, "10.7.0.2", 80, "ephemeral=false"), 200);
    for round in 0..2 {
        trio.servers[1..].iter_mut().for_each(Server::restart_without_peers);
        for lost in &addresses[1..] {
            wait_for_part(LIMIT, "has gone on without this node", || lost.fetch("/v1/console/health/readiness").text());
            assert_ne!(lost.ask("POST", "/v1/cs/configs?dataId=a&group=g&content=c").status, 200, "in round {round}");
        }
        // In the second round, the repaired node is down.
        trio.kill9(&[0, 1, 2]);
    }
    let export = execute(nacre().args(["store", "export", "--home"]).arg(trio.servers[1].home())).printed();
    assert!(export.contains("10.7.0.1"), "{export}");
    name_members(&trio.servers[0], &addresses);
    trio.start_again(&[0, 1, 2]);
    addresses.iter().for_each(|server| wait_for_listed(*server, &["10.7.0.1", "10.7.0.2"]));
}

/// The program of commit 9cf89833 has written this folder. Its member was removed from a cluster of three, and then killed.
#[test]
fn a_stored_dismissal_counts_and_keeps_its_data() {
    assert_opens_dismissed("dismissed/killed.tar.gz");
}

#[test]
fn a_dismissal_of_release_0_6_counts_and_keeps_its_data() {
    assert_opens_dismissed("474a746/dismissed.tar.gz");
}

#[test]
fn a_dismissal_of_release_0_7_counts_and_keeps_its_data() {
    assert_opens_dismissed("59e1c34/dismissed.tar.gz");
}

#[test]
fn a_dismissal_of_release_0_8_counts_and_keeps_its_data() {
    assert_opens_dismissed("9293003/dismissed.tar.gz");
}

fn assert_opens_dismissed(name: &str) {
    let archive = &format!("{}/tests/upgrade/data/{name}", env!("CARGO_MANIFEST_DIR"));
    let mut server =
        Server::stopped(&[], |home| drop(succeed(Command::new("tar").args(["-xzf", archive, "-C"]).arg(home))));
    name_members(&server, &[server.address(), ([127, 0, 0, 1], free_port()).into()]);
    server.restart_without_peers();
    wait_for_part(LIMIT, "has gone on without this node", || server.fetch("/v1/console/health/readiness").text());
    server.kill9();
    let done = succeed(nacre().args(["store", "go-on-alone", "--home"]).arg(server.home()));
    assert!(done.contains("begins a new one"), "{done}");
    name_members(&server, &[server.address()]);
    server.restart();
    assert_eq!(server.fetch("/v1/cs/configs?dataId=kept&group=DEFAULT_GROUP").text(), "before");
}
