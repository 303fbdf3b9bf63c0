//! Tests of restarts that meet a full disk, a new container or a power cut. They need root.
//!
//! Each is the shortest form of a story that `tests/robustness` can tell. A step of the clock stands for a long wait.

use std::net::TcpListener;
use std::time::Duration;

use serde_json::json;

use crate::clock::{now_ms, wrong_by};
use crate::grpc::client::{Client, instance_request};
use crate::machine::Machine;
use crate::presumed::{LASTING, beat, offered, register_three};
use crate::requests::{Requests, instance_target};
use crate::server::{Server, free_port};
use crate::wait::wait_for_condition;

const PATIENCE: Duration = Duration::from_secs(30);
/// The node probes the port of an instance without a client several times in this span.
const PROBES: Duration = Duration::from_secs(3);

/// Starts a node on a machine of its own, with three instances that are on the disk.
fn start(flags: &[&str]) -> Option<(Machine, Server)> {
    wrong_by(3_600)?;
    let machine = Machine::for_test()?;
    let mut server = Server::stopped(flags, |_| {});
    machine.host(&mut server);
    server.restart();
    register_three(&server);
    server.term();
    start_at(&machine, &mut server, 0);
    Some((machine, server))
}

/// Starts the node with its clock `offset_s` ahead, and waits until its committer runs. It need not be ready.
fn start_at(machine: &Machine, server: &mut Server, offset_s: i64) {
    machine.set_clock(offset_s);
    server.restart_without_peers();
    server.wait_for_status(PATIENCE, "PATCH", &instance_target("s", "127.0.0.9", 9, ""), 400);
}

#[test]
fn a_run_on_a_full_disk_is_no_downtime() {
    let Some((machine, mut server)) = start(&[]) else { return };
    machine.fill_disk(0);
    for offset_s in [200, 400, 600] {
        server.kill9();
        start_at(&machine, &mut server, offset_s);
        assert_eq!(offered(&server), [1, 2, 3], "after {offset_s} s");
    }
}

#[test]
fn a_full_disk_and_a_power_cut_spare_the_presumptions() {
    let Some((machine, mut server)) = start(&[]) else { return };
    server.kill9();
    machine.fill_disk(0);
    start_at(&machine, &mut server, 3_600);
    beat(&server, 1);
    server.ask("POST", &instance_target("s", "127.0.0.9", 2, "weight=2")).expect_refusal(500, "no space");
    server.kill9();
    machine.cut_power();
    start_at(&machine, &mut server, 3_600);
    assert_eq!(offered(&server), [1]);
}

#[tokio::test(flavor = "multi_thread")]
async fn an_unchanged_registration_needs_no_disk() {
    let Some((machine, mut server)) = start(&[]) else { return };
    let port = server.enable_grpc();
    server.crash();
    Client::connect(port).await.register("g", "127.0.0.9").await;
    machine.fill_disk(0);
    for offset_s in [0, 3_600] {
        server.kill9();
        start_at(&machine, &mut server, offset_s);
        let mut client = Client::connect(port).await;
        client.register("g", "127.0.0.9").await;
        register_three(&server);
        assert_eq!((client.list("g").await.len(), offered(&server)), (1, vec![1, 2, 3]), "after {offset_s} s");
        let changed = instance_target("s", "127.0.0.9", 1, &format!("weight=2&{LASTING}"));
        server.ask("POST", &changed).expect_refusal(500, "no space");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_repeated_deregistration_removes_the_batch_that_a_full_disk_has_kept() {
    let Some((machine, mut server)) = start(&[]) else { return };
    let port = server.enable_grpc();
    server.set_variable("NACRE_GRPC_RETURN_MS", "600000");
    server.crash();
    let batch = ["127.0.0.8", "127.0.0.9"].map(|ip| json!({"ip": ip, "port": 80}));
    Client::connect(port).await.register_batch("g", &batch).await;
    machine.fill_disk(0);
    server.kill9();
    start_at(&machine, &mut server, 0);
    let mut client = Client::connect(port).await;
    client.register_batch("g", &batch).await;
    let removal = instance_request("deregisterInstance", "g", batch[0].clone());
    client.fail("InstanceRequest", removal.clone()).await;
    machine.free_disk();
    server.wait_ready().unwrap();
    client.succeed("InstanceRequest", removal).await;
    assert_eq!(client.list("g").await, [""; 0]);
}

#[tokio::test(flavor = "multi_thread")]
async fn an_open_port_brings_nothing_back_that_was_removed_on_a_full_disk() {
    let Some((machine, mut server)) = start(&[]) else { return };
    let port = server.enable_grpc();
    server.set_variable("NACRE_GRPC_RETURN_MS", "600000");
    server.crash();
    let address = ("127.0.0.1", free_port());
    let (process, instance) = (TcpListener::bind(address).unwrap(), json!({"ip": address.0, "port": address.1}));
    let mut client = Client::connect(port).await;
    client.register_with("g", instance.clone()).await;
    // The node only trusts a refusal from a port that it has seen open. No request shows when it has stored that.
    process.accept().unwrap();
    tokio::time::sleep(PROBES).await;
    server.kill9();
    drop(process);
    machine.fill_disk(0);
    start_at(&machine, &mut server, 0);
    server.wait_for_output("an instance was removed, because its process has ended");
    // Only the three instances of `start` are left.
    server.wait_for_text(PATIENCE, "/v1/ns/operator/metrics?onlyStatus=false", "\"instanceCount\":3");

    server.kill9();
    let _other_process = TcpListener::bind(address).unwrap();
    start_at(&machine, &mut server, 0);
    tokio::time::sleep(PROBES).await;
    let mut client = Client::connect(port).await;
    assert_eq!(client.list("g").await, [""; 0]);
    client.register_with("g", instance).await;
    assert_eq!(client.list("g").await.len(), 1);
}

#[test]
fn interval_acknowledges_nothing_that_a_full_disk_cannot_take() {
    let Some((machine, mut server)) = start(&["--durability=interval"]) else { return };
    machine.fill_disk(0);
    let is_acknowledged =
        |port: &u16| server.try_change("POST", &instance_target("s", "127.0.0.9", *port, LASTING)).is_ok();
    let last = (4..).take_while(is_acknowledged).last().unwrap_or(3);
    server.term();
    machine.free_disk();
    server.restart();
    assert_eq!(offered(&server).len(), usize::from(last));
}

#[test]
fn a_node_that_may_have_run_on_gets_the_benefit_of_the_doubt() {
    for (has_fresh_shm, unseen_s, count) in [(true, 320, 3), (true, 365, 0), (false, 320, 0)] {
        let Some((machine, mut server)) = start(&[]) else { return };
        server.kill9();
        if has_fresh_shm {
            machine.renew_shm();
        }
        start_at(&machine, &mut server, unseen_s);
        assert_eq!(offered(&server).len(), count, "{unseen_s} s, fresh /dev/shm: {has_fresh_shm}");
    }
}

#[test]
fn short_downtimes_between_power_cuts_do_not_add_up() {
    let Some((machine, mut server)) = start(&["--durability=written"]) else { return };
    for (offset_s, is_stopped) in [(200, false), (400, true), (600, false), (800, false)] {
        if is_stopped {
            server.term();
        }
        server.kill9();
        machine.cut_power();
        start_at(&machine, &mut server, offset_s);
        assert_eq!(offered(&server), [1, 2, 3], "after {offset_s} s");
    }
}

#[test]
fn the_journal_does_not_blame_a_power_cut_on_lack_of_room() {
    let Some((machine, mut server)) = start(&[]) else { return };
    // Steady changes soon wait in the journal's backlog, which is not synced.
    let until_ms = now_ms() + 7_000;
    let mut weights = 1..;
    wait_for_condition(PATIENCE, "some seconds of changes", || {
        server.register("s", "127.0.0.9", 1, &format!("weight={}", weights.next().unwrap()));
        std::thread::sleep(Duration::from_millis(200));
        now_ms() > until_ms
    });
    server.kill9();
    machine.cut_power();
    server.restart();
    server
        .fetch(&format!("/v1/journal/instances?serviceName=s&at={}", until_ms - 1_500))
        .expect_refusal(404, "the node was down");
}
