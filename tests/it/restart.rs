//! Tests a restart as clients see it: first no answers, then complete ones. Prints how long the start takes and how
//! much memory it needs.
//!
//! The environment variables `NACRE_RESTART_INSTANCES` (20,000) and `NACRE_RESTART_SERVICES` (2,000) set the size.
//! `NACRE_RESTART_STARTS` (1) sets how often the node is killed and started. `NACRE_RESTART_SETTLE_S` (0) sets how many
//! seconds to wait before memory is measured again.

use std::io::ErrorKind;
use std::thread;
use std::time::{Duration, Instant};

use crate::abilities::{has_proc, lacks_proc};
use crate::client::{Answer, Client, form};
use crate::files::copy_folder;
use crate::population::{Population, beat_slot, is_beat_ok, list_target, listed, say, setting};
use crate::program::{nacre, succeed};
use crate::requests::Requests;
use crate::server::Server;
use crate::wait::{require, wait_until};

const INSTANCES: u64 = 20_000;
const SERVICES: u64 = 2_000;
/// Number of services whose lists are requested during the start.
const SAMPLE: u64 = 8;
const FIRST_ANSWER: Duration = Duration::from_secs(30);
const OTHERS: &str = "/nacos/v1/ns/instance/list?serviceName=others";

/// Waits for the first answer to a request. Before that, the node must refuse all connections. It must not accept a
/// connection and then close it without an answer.
fn first_answer(server: &Server, target: &str) -> Answer {
    let since = Instant::now();
    loop {
        match server.client().get(target) {
            Ok(answer) => return answer,
            Err(error) => assert_eq!(error.kind(), ErrorKind::ConnectionRefused, "before the first answer: {error}"),
        }
        assert!(since.elapsed() < FIRST_ANSWER, "no answer after {FIRST_ANSWER:?}");
        thread::sleep(Duration::from_millis(1));
    }
}

fn ref_time(answer: &Answer) -> u64 {
    answer.json()["lastRefTime"].as_u64().expect("a time")
}

fn restored_lines(server: &Server) -> usize {
    server.whole_log().lines().filter(|line| line.contains(" restored ")).count()
}

fn list(server: &Server, number: u64) -> Answer {
    server.client().get(&list_target(number)).expect("an answer")
}

fn start_once(server: &mut Server, people: Population, sample: &[u64]) {
    let before: Vec<u64> = sample.iter().map(|number| ref_time(&list(server, *number))).collect();
    let lines = restored_lines(server);
    server.kill9();
    let refused = server.client().get(&list_target(0)).expect_err("a killed server answers");
    assert_eq!(refused.kind(), ErrorKind::ConnectionRefused, "{refused}");
    let ready = thread::scope(|scope| {
        let spawned = Instant::now();
        server.spawn();
        let server = &*server;
        let polls: Vec<_> = sample
            .iter()
            .map(|number| scope.spawn(move || (*number, first_answer(server, &list_target(*number)))))
            .collect();
        let probe = first_answer(server, "/nacos/v1/console/health/readiness");
        let ready = spawned.elapsed();
        assert_eq!(probe.status, 200, "the first answer of readiness: {}", probe.text());
        for (poll, before) in polls.into_iter().zip(&before) {
            let (number, answer) = poll.join().expect("a first answer");
            assert!(listed(&answer) == people.wanted(number), "the first list of {number} is not complete");
            assert!(ref_time(&answer) >= *before, "lastRefTime of {number} went back");
        }
        ready
    });
    say(&format!(
        "restart test: {} instances in {} services: ready {} ms after the start of the process, {}",
        people.services * people.size,
        people.services,
        ready.as_millis(),
        memory(server)
    ));
    assert_eq!(restored_lines(server), lines + 1, "one line about the restore");
}

/// Describes the memory of the node, now and at its peak.
fn memory(server: &Server) -> String {
    if !has_proc() {
        return "memory unknown".to_owned();
    }
    format!("VmRSS {} MiB, VmHWM {} MiB", server.memory_kib("VmRSS") / 1_024, server.memory_kib("VmHWM") / 1_024)
}

#[test]
fn the_first_list_after_a_kill_is_complete() {
    let services = setting("NACRE_RESTART_SERVICES").unwrap_or(SERVICES);
    let size = setting("NACRE_RESTART_INSTANCES").unwrap_or(INSTANCES) / services;
    let people = Population { services, size };
    let sample: Vec<u64> = (0..SAMPLE).map(|number| number * (services - 1) / (SAMPLE - 1)).collect();
    let mut server = Server::start(&[]);
    people.register(&server);
    for _ in 0..setting("NACRE_RESTART_STARTS").unwrap_or(1) {
        start_once(&mut server, people, &sample);
    }
    if let Some(seconds) = setting("NACRE_RESTART_SETTLE_S") {
        thread::sleep(Duration::from_secs(seconds));
        say(&format!("restart test: {seconds} s later {}", memory(&server)));
    }
    let report = server.restore_report();
    assert!(report["damage"].is_null() && report["skipped_rows"] == 0, "{report}");
    // Each instance has one row. A service without settings has none.
    assert_eq!(report["rows"].as_u64(), Some(services * size), "{report}");
    people.each(&server, |client, number, slot| {
        let answer = beat_slot(client, number, slot).expect("an answer");
        assert!(is_beat_ok(&answer), "{}", answer.text());
    });
    people.assert_listed(&server);
}

/// Returns the most memory that a node has in the next five seconds, in KiB.
fn memory_at_rest(server: &Server) -> u64 {
    let readings = (0..10).map(|_| {
        thread::sleep(Duration::from_millis(500));
        server.memory_kib("RssAnon")
    });
    readings.max().expect("a reading")
}

/// The reference is the same node with an allocator that returns all memory at once.
#[test]
fn an_idle_node_returns_the_memory_of_its_restore() {
    if lacks_proc() {
        return;
    }
    let mut server = Server::start(&[]);
    let load = "load --scenario config-read --configurations 100000 --duration 1s --keep --server";
    succeed(nacre().args(load.split(' ')).arg(format!("http://{}", server.address())));
    server.kill9();
    let mut reference = Server::stopped(&[], |home| copy_folder(&server.home(), home));
    reference.set_variable("MIMALLOC_PURGE_DELAY", "0");
    reference.restart();
    server.restart();
    let limit = memory_at_rest(&reference) * 115 / 100;
    wait_until(Duration::from_secs(60), "the unused memory is returned", || {
        let memory = memory_at_rest(&server);
        require(memory <= limit, (memory, limit))
    });
}

fn parameters(port: u64, ephemeral: bool, healthy: bool) -> String {
    form(&[
        ("serviceName", "others".to_owned()),
        ("ip", "10.0.0.1".to_owned()),
        ("port", port.to_string()),
        ("ephemeral", ephemeral.to_string()),
        ("healthy", healthy.to_string()),
    ])
}

/// Ports by health.
fn health(client: &mut Client) -> Vec<(u64, bool)> {
    let answer = client.get(OTHERS).expect("an answer");
    listed(&answer).into_iter().map(|((_, port), shape)| (port, shape.healthy)).collect()
}

/// Registers ephemeral instances at the ports 1 and 2, and persistent ones at 3 and 4. The last one is unhealthy.
fn register_four(client: &mut Client, is_second_healthy: bool) {
    let instances = [(1, true), (2, is_second_healthy), (3, true), (4, false)];
    for (port, healthy) in instances {
        let target = format!("/v1/ns/instance?{}", parameters(port, port <= 2, healthy));
        assert_eq!(client.ask("POST", &target).text(), "ok");
    }
    assert_eq!(health(client), instances);
}

#[test]
fn after_a_long_downtime_instances_are_left_out_until_their_clients_are_back() {
    let mut server = Server::configured(&[], "nacre.restore.max-downtime-ms=1\n");
    let mut client = server.client();
    register_four(&mut client, true);
    server.kill9();
    thread::sleep(Duration::from_millis(20));
    server.restart();
    let mut client = server.client();
    assert!(server.restore_report()["downtime_ms"].as_u64().is_some_and(|ms| ms > 1), "{}", server.restore_report());
    assert_eq!(health(&mut client), [(3, true), (4, false)], "no client has sent a beat yet");
    let answer = client.ask("PUT", &format!("/v1/ns/instance/beat?{}", parameters(1, true, true)));
    assert!(is_beat_ok(&answer), "{}", answer.text());
    assert_eq!(health(&mut client), [(1, true), (3, true), (4, false)], "one client has sent a beat");
    assert_eq!(client.ask("POST", &format!("/v1/ns/instance?{}", parameters(2, true, true))).text(), "ok");
    assert_eq!(health(&mut client), [(1, true), (2, true), (3, true), (4, false)], "the other has registered anew");
    server.wait_for_output("unhealthy_until_beat=2");
}

/// Clients could not send beats during the downtime, so it must not count as silence. Persistent instances are checked
/// by the node itself.
#[test]
fn after_a_short_downtime_clients_get_their_full_time_to_beat() {
    let mut server = Server::start(&[]);
    register_four(&mut server.client(), false);
    server.crash();
    assert_eq!(health(&mut server.client()), [(1, true), (2, false), (3, true), (4, false)]);
    assert_eq!(restored_lines(&server), 2, "one line a start\n{}", server.whole_log());
}

/// A start can take long because of a slow disk, a debugger or a suspended machine. The node must not take this for
/// damage.
#[test]
fn a_start_that_is_paused_restores_everything() {
    let people = Population { services: 200, size: 50 };
    let mut server = Server::start(&[]);
    people.register(&server);
    server.kill9();
    for freeze_after_ms in [5, 20, 60] {
        server.spawn();
        thread::sleep(Duration::from_millis(freeze_after_ms));
        server.signal("STOP");
        thread::sleep(Duration::from_secs(2));
        server.signal("CONT");
        server.wait_ready().expect("it goes on");
        assert!(server.assert_undamaged()["moved_aside"].is_null());
        people.assert_listed(&server);
        server.kill9();
    }
}
