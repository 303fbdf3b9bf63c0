//! Tests that a node remembers whom it has taken from callers, and never hides a client that is back.

use std::fs;
use std::net::TcpListener;
use std::process::Command;
use std::time::Duration;

use crate::abilities::lacks_loopback_network;
use crate::client::encode;
use crate::cluster::trio::Trio;
use crate::program::{nacre, succeed};
use crate::requests::{Requests, instance_target};
use crate::server::Server;
use crate::wait::wait_for_value;

const DOWNTIME: &str = "NACRE_RESTORE_MAX_DOWNTIME_MS";
pub(crate) const LASTING: &str = "metadata=preserved.heart.beat.timeout=600000,preserved.ip.delete.timeout=600000";
const NOTE: &str = "data/presumed-dead";
const PATIENCE: Duration = Duration::from_secs(20);
const IP: &str = "127.0.0.9";

/// Registers the instances with the ports 1 to 3.
pub(crate) fn register_three(server: &Server) {
    (1..=3).for_each(|port| server.register("s", IP, port, LASTING));
}

pub(crate) fn beat(server: &Server, port: u16) {
    server.change("PUT", &format!("/v1/ns/instance/beat?serviceName=s&ip={IP}&port={port}"));
}

/// Returns the ports of the instances that clients get.
pub(crate) fn offered(server: &Server) -> Vec<u64> {
    let hosts = server.fetch("/v1/ns/instance/list?serviceName=s").hosts();
    let mut ports: Vec<_> = hosts.iter().map(|host| host["port"].as_u64().unwrap()).collect();
    ports.sort_unstable();
    ports
}

/// Waits until the node's note has `count` instances.
pub(crate) fn wait_for_note(server: &Server, count: usize) {
    wait_for_value(PATIENCE, "the noted instances", count, || {
        fs::read(server.home().join(NOTE)).unwrap_or_default().chunks(8).filter(|cell| *cell != [0; 8]).count()
    });
}

/// Returns a node that presumes its three instances dead. Its further downtimes are short.
fn after_long_downtime() -> Server {
    let mut server = Server::start(&[]);
    register_three(&server);
    server.set_variable(DOWNTIME, "0");
    server.term_and_restart();
    server.set_variable(DOWNTIME, "300000");
    server
}

#[test]
fn only_its_own_client_brings_an_instance_back() {
    for (methods, is_back) in [(&["PATCH", "PUT"][..], false), (&["POST"], true), (&["DELETE", "POST"], true)] {
        let mut server = after_long_downtime();
        beat(&server, 1);
        for method in methods {
            // From any other sender, a PUT is a registration.
            let headers = [("User-Agent", "Nacos-Java-Client:v1.4.8")];
            server
                .ask_with(method, &instance_target("s", IP, 2, &format!("weight=2&{LASTING}")), &headers)
                .expect_ok(method);
        }
        let expected: &[u64] = if is_back { &[1, 2] } else { &[1] };
        assert_eq!(offered(&server), expected, "{methods:?}");
        server.crash();
        assert_eq!(offered(&server), expected, "{methods:?} and a kill");
        server.kill9();
        succeed(nacre().args(["store", "compact"]).arg(server.home().join("data")));
        server.restart();
        assert_eq!(offered(&server), expected, "{methods:?} and a compaction");
    }
}

#[test]
fn a_member_keeps_its_presumptions_until_any_member_hears_the_client() {
    let mut trio = Trio::start("");
    register_three(&trio.servers[0]);
    let wait_for_all = |servers: &[Server], ports: &[u64]| {
        servers.iter().for_each(|server| wait_for_value(PATIENCE, "the list", ports, || offered(server)));
    };
    wait_for_all(&trio.servers, &[1, 2, 3]);
    trio.servers.iter_mut().for_each(|server| server.set_variable(DOWNTIME, "0"));
    trio.kill9(&[0, 1, 2]);
    trio.start_again(&[0, 1, 2]);
    trio.servers.iter_mut().for_each(|server| server.set_variable(DOWNTIME, "300000"));
    beat(&trio.servers[0], 1);
    wait_for_all(&trio.servers, &[1]);

    trio.kill9(&[0]);
    trio.start_again(&[0]);
    assert_eq!(offered(&trio.servers[0]), [1]);

    trio.kill9(&[0]);
    wait_for_value(PATIENCE, "a heartbeat without the first member", [1, 2], || {
        trio.servers[1].ask("PUT", &format!("/v1/ns/instance/beat?serviceName=s&ip={IP}&port=2"));
        offered(&trio.servers[2])
    });
    wait_for_all(&trio.servers[1..], &[1, 2]);
    trio.start_again(&[0]);
    assert_eq!(offered(&trio.servers[0]), [1, 2]);

    trio.kill9(&[0, 1, 2]);
    trio.start_again(&[0, 1, 2]);
    assert_eq!(trio.servers.each_ref().map(offered), [[1, 2]; 3]);
}

/// Returns the ports of the instances that are healthy. The first one keeps the protect threshold away.
fn healthy(server: &Server) -> Vec<u64> {
    let hosts = server.fetch("/v1/ns/instance/list?serviceName=s&healthyOnly=true").hosts();
    let mut ports: Vec<_> = hosts.iter().map(|host| host["port"].as_u64().unwrap()).collect();
    ports.sort_unstable();
    ports
}

#[test]
fn a_silent_instance_stays_out_through_updates_and_kills() {
    let mut server = Server::start(&[]);
    let brief = "metadata=preserved.heart.beat.interval=500,preserved.heart.beat.timeout=1500,preserved.ip.delete.timeout=600000";
    server.register("s", IP, 1, LASTING);
    server.register("s", IP, 2, brief);
    let update = |server: &Server| {
        server.change("PATCH", &instance_target("s", IP, 2, "weight=2&healthy=true"));
        server.change("PUT", &instance_target("s", IP, 2, "weight=3"));
        server.change("PUT", &format!("/v2/ns/instance?serviceName=s&ip={IP}&port=2&weight=4"));
    };
    wait_for_value(PATIENCE, "the timeout in spite of updates", [1], || {
        update(&server);
        healthy(&server)
    });
    for _ in 0..2 {
        server.crash();
        update(&server);
        assert_eq!(healthy(&server), [1]);
    }
    server.register("s", IP, 2, LASTING);
    beat(&server, 2);
    server.crash();
    assert_eq!(healthy(&server), [1, 2]);
}

#[test]
fn an_operator_can_take_back_their_own_verdict_after_a_kill() {
    let mut server = Server::start(&[]);
    register_three(&server);
    server.change("PATCH", &instance_target("s", IP, 2, "healthy=false"));
    server.crash();
    assert_eq!(healthy(&server), [1, 3]);
    server.change("PATCH", &instance_target("s", IP, 2, "healthy=true"));
    server.crash();
    assert_eq!(healthy(&server), [1, 2, 3]);
}

#[test]
fn the_cell_of_a_removed_instance_is_freed() {
    let server = Server::start(&[]);
    (1..=3).for_each(|port| server.register("s", IP, port, &format!("healthy=false&{LASTING}")));
    wait_for_note(&server, 3);
    server.change("DELETE", &instance_target("s", IP, 2, ""));
    wait_for_note(&server, 2);
}

#[test]
fn a_persistent_instance_whose_port_has_closed_stays_out_after_a_kill() {
    let mut server = Server::start(&[]);
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let port = listener.local_addr().unwrap().port();
    server.register("s", "127.0.0.1", port, "ephemeral=false&healthy=false");
    let is_healthy =
        |server: &Server| server.fetch(&instance_target("s", "127.0.0.1", port, "")).json()["healthy"] == true;
    wait_for_value(PATIENCE, "a passed check", true, || is_healthy(&server));
    drop(listener);
    wait_for_value(PATIENCE, "the closed port", [0_u64; 0], || healthy(&server));
    server.crash();
    assert_eq!(healthy(&server), [0_u64; 0]);
    let _listener = TcpListener::bind(("127.0.0.1", port)).unwrap();
    wait_for_value(PATIENCE, "the open port", [u64::from(port)], || healthy(&server));
}

#[test]
fn a_note_that_cannot_be_updated_does_not_count() {
    let mut server = after_long_downtime();
    let note = server.home().join(NOTE);
    let stale = fs::read(&note).unwrap();
    fs::remove_file(&note).and_then(|()| fs::create_dir(&note)).unwrap();
    beat(&server, 1);
    server.kill9();
    fs::remove_dir(&note).and_then(|()| fs::write(&note, stale)).unwrap();
    server.restart();
    assert_eq!(offered(&server), [1, 2, 3]);
}

#[test]
fn a_note_that_was_removed_is_written_anew() {
    let mut server = after_long_downtime();
    let note = server.home().join(NOTE);
    fs::remove_file(&note).unwrap();
    beat(&server, 1);
    wait_for_note(&server, 2);
    // The committer has finished with the note when it answers this.
    beat(&server, 2);
    server.crash();
    assert_eq!(offered(&server), [1, 2]);
}

#[test]
fn a_folder_that_was_emptied_gets_the_note_again() {
    let mut server = after_long_downtime();
    server.signal("STOP");
    fs::remove_dir_all(server.home().join("data")).unwrap();
    server.signal("CONT");
    wait_for_note(&server, 3);
    beat(&server, 1);
    server.crash();
    assert_eq!(offered(&server), [1]);
}

#[test]
fn the_note_grows_ahead_of_its_use() {
    let server = Server::start(&["--durability=written"]);
    (1..=513).for_each(|port| server.register("s", IP, port, LASTING));
    wait_for_value(PATIENCE, "a longer note", 8_192, || server.home().join(NOTE).metadata().unwrap().len());
}

/// Such a release may have heard the clients. It leaves the note alone, and writes zeros in place of the tail's flags.
#[test]
fn a_note_does_not_count_after_a_run_of_an_earlier_release() {
    let mut server = after_long_downtime();
    server.kill9();
    let path = server.home().join("data/tail");
    let mut tail = fs::read(&path).unwrap();
    tail.chunks_mut(512).for_each(|slot| slot[76..80].fill(0));
    fs::write(path, tail).unwrap();
    server.restart();
    assert_eq!(offered(&server), [1, 2, 3]);
}

/// The program of commit 70d8fe5 has written this folder. It was killed after a long downtime and one client's return.
#[test]
fn a_stored_note_opens_whole() {
    let archive = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/upgrade/data/presumed/killed.tar.gz");
    let server = Server::start_with(&[], |home| {
        succeed(Command::new("tar").args(["-xzf", archive, "-C"]).arg(home));
    });
    // That program's clock was in the year 2200, so the downtime is never a long one.
    assert_eq!(server.assert_undamaged()["downtime_unknown"], true);
    assert_eq!(offered(&server), [1]);
    beat(&server, 3);
    assert_eq!(offered(&server), [1, 3]);
}

/// The program of commit 4492284 has written this folder, with its clock in the year 2200. It was killed while the port
/// 9158 of a gRPC client's instance was silent. The instance with the port 1 counted as one of another machine.
#[test]
fn stored_notes_of_a_silence_and_of_other_machines_open_whole() {
    if lacks_loopback_network() {
        return;
    }
    let archive = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/upgrade/data/silent/killed.tar.gz");
    let mut server = Server::stopped(&[], |home| {
        succeed(Command::new("tar").args(["-xzf", archive, "-C"]).arg(home));
    });
    server.enable_grpc();
    let machines = server.home().join("data/machines.json");
    let _port = TcpListener::bind((IP, 9_158)).unwrap();
    server.set_variable("NACRE_HEALTH_ALLOW_NETWORKS", "127.0.0.1");
    server.restart();
    server.assert_undamaged();
    assert_eq!(offered(&server), [1]);

    server.set_variable("NACRE_HEALTH_ALLOW_NETWORKS", IP);
    server.term_and_restart();
    wait_for_value(PATIENCE, "the open port", [1, 9_158], || offered(&server));
    assert_eq!(fs::read_to_string(&machines).unwrap(), format!("[\"{IP}\"]"));
    server.change("DELETE", &instance_target("s", IP, 1, ""));
    server.change("DELETE", &instance_target("s", IP, 9_158, ""));
    wait_for_value(PATIENCE, "the note of machines", false, || machines.exists());
}

/// The program of commit e84bb77 has written this folder, with its clock in the year 2199. When it was killed, the client
/// of the port 2 was silent, an operator had made 3 unhealthy, and the port of the persistent instance had closed.
#[test]
fn stored_verdicts_on_health_open_whole() {
    let archive = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/upgrade/data/verdicts/killed.tar.gz");
    let server = Server::start_with(&[], |home| {
        succeed(Command::new("tar").args(["-xzf", archive, "-C"]).arg(home));
    });
    server.assert_undamaged();
    assert_eq!(healthy(&server), [1]);
    assert_eq!(server.fetch("/v1/ns/instance/list?serviceName=database").hosts()[0]["healthy"], false);
    (2..=3).for_each(|port| _ = server.change("PATCH", &instance_target("s", IP, port, "healthy=true")));
    assert_eq!(healthy(&server), [1, 3]);
}

fn register_by_library(server: &Server, port: u16, weight: u8, version: &str) {
    let target = instance_target("s", IP, port, &format!("weight={weight}&metadata=version={version}"));
    server.ask_with("POST", &target, &[("User-Agent", "Nacos-Java-Client:v1.4.8")]).expect_ok("a registration");
}

/// Sends a heartbeat that describes its instance.
fn describe(server: &Server, port: u16, weight: u8, version: &str) {
    let beat = serde_json::json!({"ip": IP, "port": port, "weight": weight, "metadata": {"version": version}});
    server.change("PUT", &format!("/v1/ns/instance/beat?serviceName=s&beat={}", encode(&beat.to_string())));
}

/// Returns the port, the weight and the version of each instance.
pub(crate) fn values(server: &Server) -> Vec<String> {
    let hosts = server.fetch("/v1/ns/instance/list?serviceName=s").hosts();
    let line =
        |host: &serde_json::Value| format!("{} {} {}", host["port"], host["weight"], host["metadata"]["version"]);
    hosts.iter().map(|host| line(host).replace('"', "")).collect()
}

#[test]
fn a_restored_instance_takes_the_values_of_a_new_process_but_keeps_an_operators() {
    let old = "weight=2&metadata=version=1";
    let mut server = Server::start(&[]);
    (1..=5).for_each(|port| register_by_library(&server, port, 2, "1"));
    for (port, method) in [(2, "PATCH"), (3, "PUT"), (4, "POST")] {
        server.change(method, &instance_target("s", IP, port, "weight=9&metadata=version=1"));
        describe(&server, port, 2, "1");
    }
    // A script has registered these two, and only the first has a client that repeats the values.
    server.register("s", IP, 6, old);
    describe(&server, 6, 2, "1");
    server.register("s", IP, 7, old);
    for _ in 0..2 {
        server.crash();
        beat(&server, 5);
        (1..=7).for_each(|port| describe(&server, port, 5, "2"));
        (1..=7).for_each(|port| describe(&server, port, 7, "3"));
        let expected = ["1 5.0 2", "2 9.0 1", "3 9.0 1", "4 9.0 1", "5 2.0 1", "6 5.0 2", "7 2.0 1"];
        assert_eq!(values(&server), expected);
    }
}

/// Lets applications and deploy tools register through a library. Only the instances 4 to 6 then have their clients' values.
pub(crate) fn deploy_with_tools(of_applications: &Server, of_tools: &Server) {
    (1..=6).for_each(|port| register_by_library(of_applications, port, 2, "1"));
    describe(of_applications, 1, 2, "1");
    // The application of the third instance hasn't sent a heartbeat since its tool has tried twice.
    for (port, weight, version) in [(1, 9, "1"), (2, 2, "canary"), (3, 9, "1"), (3, 9, "1")] {
        register_by_library(of_tools, port, weight, version);
    }
    describe(of_applications, 2, 2, "1");
    // One application registers again without a change, and one restarts with other values.
    register_by_library(of_applications, 4, 2, "1");
    register_by_library(of_applications, 5, 3, "1");
    describe(of_applications, 5, 3, "1");
    // Nobody waits for what a heartbeat has confirmed, but this change is stored after it.
    register_by_library(of_applications, 7, 2, "1");
    of_applications.change("DELETE", &instance_target("s", IP, 7, ""));
}

/// Sends the heartbeats of new processes for the instances of [`deploy_with_tools`], and returns the right [`values`].
pub(crate) fn beat_as_new_processes(server: &Server) -> [&'static str; 6] {
    (1..=6).for_each(|port| describe(server, port, 5, "2"));
    ["1 9.0 1", "2 2.0 canary", "3 9.0 1", "4 5.0 2", "5 5.0 2", "6 5.0 2"]
}

#[test]
fn a_restart_undoes_nothing_that_a_tool_has_registered_through_a_library() {
    let mut server = Server::start(&[]);
    deploy_with_tools(&server, &server);
    for _ in 0..2 {
        server.crash();
        let expected = beat_as_new_processes(&server);
        assert_eq!(values(&server), expected);
    }
}

#[test]
fn a_client_with_light_heartbeats_is_asked_whose_values_a_library_has_registered() {
    let mut server = Server::start(&[]);
    // This is what Java 1.4 does after its first heartbeat. Returns whether the node has asked for the values.
    let beat_twice = |port: u16, weight: u8| {
        let light = format!("/v1/ns/instance/beat?serviceName=s&ip={IP}&port={port}");
        let is_asked = || server.change("PUT", &light).json()["lightBeatEnabled"] == false;
        let was_asked = is_asked();
        if was_asked {
            describe(&server, port, weight, "1");
        }
        assert!(!is_asked(), "one heartbeat with values is enough");
        was_asked
    };
    for port in 1..=3 {
        register_by_library(&server, port, 2, "1");
        register_by_library(&server, port, 2, "1");
        assert!(!beat_twice(port, 2), "nothing has changed");
        register_by_library(&server, port, 9, "1");
    }
    // The new weight is a tool's at the first two ports, and the application's at the third. One tool takes it back.
    assert!(beat_twice(1, 2) && beat_twice(2, 2) && beat_twice(3, 9));
    register_by_library(&server, 2, 2, "1");
    assert!(beat_twice(2, 2));
    assert!(server.term().success());
    server.restart();
    (1..=3).for_each(|port| describe(&server, port, 5, "2"));
    assert_eq!(values(&server), ["1 9.0 1", "2 5.0 2", "3 5.0 2"]);
}
