//! Tests of what gives way on a small disk. `benches/disk.rs` has the long runs with kills.

use std::fs;
use std::time::Duration;

use serde_json::Value;

use crate::client::{Answer, form};
use crate::cluster::trio::Trio;
use crate::disk_full::SmallDisk;
use crate::metrics::{OPENED, Page};
use crate::population::noise;
use crate::requests::{FORM, Requests};
use crate::server::Server;
use crate::wait::{require, wait_for_condition, wait_for_part, wait_for_value, wait_until};

const LIMIT: Duration = Duration::from_secs(30);
const MIB: f64 = 1_048_576.0;
const QUOTA: &str = "nacre_configuration_quota_bytes";

fn start_on(disk: &SmallDisk) -> Server {
    let mut server = Server::prepared(&[], OPENED);
    disk.hold_data_of(&mut server);
    server.restart();
    server
}

/// Sends the fields as a form for `POST` and `PUT`, and otherwise as the query.
fn submit(server: &Server, method: &str, path: &str, fields: &[(&str, &str)]) -> Answer {
    let body = form(fields);
    let (target, body) =
        if matches!(method, "POST" | "PUT") { (path.to_owned(), &*body) } else { (format!("{path}?{body}"), "") };
    server.exchange(method, &format!("/v1{target}"), &[("Content-Type", FORM)], Some(body.as_bytes())).unwrap()
}

fn offer_noise(server: &Server, name: &str, bytes: usize) -> Answer {
    server.try_publish(name, &noise(bytes), &[]).expect("an answer")
}

fn entries(server: &Server, name: &str) -> u64 {
    let history = submit(server, "GET", "/cs/history", &[("search", "accurate"), ("group", "G"), ("dataId", name)]);
    serde_json::from_slice::<Value>(&history.body).ok().and_then(|page| page["totalCount"].as_u64()).unwrap_or(0)
}

fn instance(server: &Server, method: &str, port: usize, bytes: usize) -> Answer {
    let (port, metadata) = (port.to_string(), format!("a={}", "x".repeat(bytes)));
    let place = [("serviceName", "s"), ("ephemeral", "false"), ("ip", "127.9.0.1"), ("port", &port)];
    submit(server, method, "/ns/instance", &[&place[..], &[("metadata", &*metadata)]].concat())
}

fn wait_for_metric(server: &Server, name: &str, is_right: impl Fn(f64) -> bool) {
    wait_until(LIMIT, name, || {
        let value = Page::of(server).get(name);
        require(is_right(value), value)
    });
}

fn journal(server: &Server, query: &[(&str, &str)]) -> Vec<Value> {
    let page = submit(server, "GET", "/journal", &[query, &[("pageSize", "1000")]].concat());
    page.json()["entries"].as_array().unwrap().clone()
}

/// Waits until the journal tells of so many entries of the history that have made room on the disk.
fn wait_for_erased(server: &Server, count: u64) {
    wait_until(LIMIT, "the erasures in the journal", || {
        let told = journal(server, &[("kind", "node"), ("name", "history")]);
        let details = told.iter().map(|entry| entry["detail"].as_str().unwrap());
        let of_disk = details.filter(|detail| detail.contains("no room for nacre.configurations.quota-bytes"));
        let erased: u64 = of_disk.map(|detail| detail.split(' ').next().unwrap().parse::<u64>().unwrap()).sum();
        require(erased == count, &told)
    });
}

/// Publishes new keys until that is refused, and returns the refusal.
fn fill_quota(server: &Server) -> String {
    let mut answers = (0..200).map(|number| offer_noise(server, &format!("text{number}"), 200_000));
    let refusal = answers.find(|answer| answer.status != 200).expect("a refusal");
    assert_eq!(refusal.status, 400, "{}", refusal.text());
    refusal.text()
}

#[test]
fn things_give_way_in_order_and_removals_make_room_again() {
    let Some(disk) = SmallDisk::for_test(40, "the order of giving way") else { return };
    let damaged = disk.path().join("data/damaged-20260101T000000Z-store-000001");
    fs::create_dir_all(&damaged).unwrap();
    fs::write(damaged.join("db"), vec![1; 8 << 20]).unwrap();
    let mut server = start_on(&disk);
    server.wait_for_output("nacre.configurations.quota-bytes) needs 868 MiB");
    wait_for_metric(&server, QUOTA, |bytes| (7.5 * MIB..=8.0 * MIB).contains(&bytes));
    assert!(damaged.exists() && Page::of(&server).get("nacre_disk_capacity_bytes") > 39.0 * MIB);

    (0..3).for_each(|_| assert_eq!(offer_noise(&server, "quiet", 100).status, 200));
    (0..60).for_each(|_| assert_eq!(offer_noise(&server, "busy", 200_000).text(), "true"));
    assert!(entries(&server, "quiet") == 3 && (30..42).contains(&entries(&server, "busy")));
    wait_for_erased(&server, 60 - entries(&server, "busy"));
    assert!(fill_quota(&server).contains("make the disk of this node larger"));

    (600..700).for_each(|port| assert_eq!(instance(&server, "POST", port, 1).text(), "ok"));
    let metadata = format!("b={}", "x".repeat(30_000));
    let all = [("serviceName", "s"), ("consistencyType", "persist"), ("metadata", &metadata)];
    let refusal = submit(&server, "PUT", "/ns/instance/metadata/batch", &all);
    assert!(refusal.text().contains("no space for more than"), "{}", refusal.text());
    let mut answers = (1..500).map(|port| (port, instance(&server, "POST", port, 20_000)));
    let (port, refusal) = answers.find(|(_, answer)| answer.status != 200).expect("a refusal");
    assert!(port > 30 && refusal.text().contains("no space for more than"), "{port}: {}", refusal.text());
    for round in 0..1_500 {
        assert_eq!(instance(&server, "POST", 1, 20_000 - round % 2).text(), "ok");
    }
    let page = Page::of(&server);
    for what in ["history_entries", "publications", "registrations"] {
        assert!(page.get(&format!("nacre_disk_given_way_total{{what=\"{what}\"}}")) > 0.0, "{what}");
    }
    assert_eq!(page.get("nacre_store_failures_total"), 0.0);

    assert!(damaged.exists());

    server.crash();
    (1..port).for_each(|port| assert_eq!(instance(&server, "DELETE", port, 1).text(), "ok"));
    wait_for_condition(LIMIT, "room for an instance", || instance(&server, "POST", 1, 20_000).status == 200);
}

#[test]
fn a_disk_that_others_fill_at_once_costs_no_history() {
    let Some(disk) = SmallDisk::for_test(32, "a disk that others fill") else { return };
    let server = start_on(&disk);
    (0..10).for_each(|_| assert_eq!(offer_noise(&server, "a", 200_000).status, 200));
    disk.fill();
    wait_for_metric(&server, "nacre_disk_too_full", |flag| flag == 1.0);
    offer_noise(&server, "a", 100).expect_refusal(500, "--scratch");
    disk.empty();
    wait_for_condition(LIMIT, "a publication", || offer_noise(&server, "a", 100).status == 200);
    assert_eq!(entries(&server, "a"), 11);
}

#[test]
fn a_shortage_erases_only_what_new_entries_displace() {
    let Some(disk) = SmallDisk::for_test(128, "a shortage") else { return };
    let mut server = start_on(&disk);
    (0..40).for_each(|_| assert_eq!(offer_noise(&server, "a", 200_000).status, 200));
    let update = |server: &Server, round: usize| {
        let metadata = format!("a={round}{}", "x".repeat(10_000));
        let fields = [("serviceName", "s"), ("ip", "127.9.0.1"), ("port", "1"), ("metadata", &*metadata)];
        assert_eq!(submit(server, "POST", "/ns/instance", &fields).text(), "ok");
    };
    let count = |server: &Server, kind| {
        journal(server, &[("kind", kind)]).iter().filter(|one| one["cause"] == "request").count()
    };
    (0..300).for_each(|round| update(&server, round));
    server.term();
    disk.leave(15 << 20);
    server.restart();
    wait_for_metric(&server, QUOTA, |bytes| bytes < 7.0 * MIB);
    wait_for_metric(&server, "nacre_journal_limit_bytes", |bytes| (MIB..4.0 * MIB).contains(&bytes));
    assert_eq!((entries(&server, "a"), count(&server, "instance")), (40, 300));

    (0..3).for_each(|_| assert_eq!(offer_noise(&server, "a", 200_000).status, 200));
    assert!((38..=40).contains(&entries(&server, "a")), "{}", entries(&server, "a"));
    wait_for_erased(&server, 43 - entries(&server, "a"));
    (300..400).for_each(|round| update(&server, round));
    wait_until(LIMIT, "a journal of the same size", || {
        require((280..320).contains(&count(&server, "instance")), count(&server, "instance"))
    });
    assert_eq!(count(&server, "configuration"), 43);

    // A compaction is about due. It has to be over first, or it would meet the full disk or free some of it.
    let mut rounds = 401..;
    wait_for_condition(LIMIT, "a compaction", || {
        update(&server, rounds.next().unwrap());
        Page::of(&server).get("nacre_store_compactions_total") > 0.0
    });
    disk.leave(5 << 20);
    wait_for_metric(&server, "nacre_disk_too_full", |flag| flag == 1.0);
    for refusal in [offer_noise(&server, "b", 100), instance(&server, "POST", 2, 1)] {
        refusal.expect_refusal(500, "--scratch");
    }
    update(&server, 400);
    wait_for_value(LIMIT, "an alarm", 1, || journal(&server, &[("kind", "trouble"), ("name", "disk")]).len());
}

#[test]
fn a_member_with_a_small_disk_becomes_unfit_and_the_others_go_on() {
    let Some(disk) = SmallDisk::for_test(256, "the smallest disk of a cluster") else { return };
    disk.leave(32 << 20);
    let mut trio = Trio::stopped(OPENED);
    disk.hold_data_of(&mut trio.servers[2]);
    let trio = trio.started();
    let [first, _, small] = &trio.servers;
    for _ in 0..150 {
        // The small member may have to hand the lead over.
        wait_for_condition(LIMIT, "a publication", || offer_noise(first, "busy", 200_000).status == 200);
    }
    let readiness = || submit(small, "GET", "/console/health/readiness", &[]);
    wait_for_part(LIMIT, "no space left", || readiness().text());
    assert_eq!(instance(first, "POST", 1, 100).text(), "ok");
    assert!(entries(first, "busy") >= 150 && Page::of(first).get(QUOTA) == 256.0 * MIB);
    assert!(!small.whole_log().contains("No space left on device"), "{}", small.log());
    disk.empty();
    wait_until(LIMIT, "the same history", || require(entries(small, "busy") == entries(first, "busy"), small.log()));
}

#[test]
fn the_shortage_of_a_majority_limits_the_cluster_and_all_members_tell_of_it() {
    let [Some(one), Some(other)] = [48, 56].map(|mib| SmallDisk::for_test(mib, "two small disks")) else { return };
    let mut trio = Trio::stopped(OPENED);
    one.hold_data_of(&mut trio.servers[1]);
    other.hold_data_of(&mut trio.servers[2]);
    let trio = trio.started();
    let first = &trio.servers[0];
    wait_for_metric(first, QUOTA, |bytes| (8.0 * MIB..8.5 * MIB).contains(&bytes));
    (0..50).for_each(|_| assert_eq!(offer_noise(first, "busy", 200_000).text(), "true"));
    assert!(entries(first, "busy") < 45);
    [0, 2].iter().for_each(|number| wait_for_erased(&trio.servers[*number], 50 - entries(first, "busy")));
    assert!(fill_quota(first).contains(&format!("the disk of {}", trio.addresses()[2])));
}

#[test]
fn a_snapshot_from_the_leader_only_needs_the_room_of_one_copy() {
    let Some(disk) = SmallDisk::for_test(96, "a snapshot on a small disk") else { return };
    let mut trio = Trio::stopped(&format!("{OPENED}\nnacre.configurations.quota-bytes=14MB"));
    disk.hold_data_of(&mut trio.servers[2]);
    let mut trio = trio.started();
    trio.servers.iter().for_each(|server| wait_for_metric(server, QUOTA, |bytes| bytes < 15.0 * MIB));
    fill_quota(&trio.servers[2]);
    trio.kill9(&[2]);
    let first = &trio.servers[0];
    wait_for_condition(LIMIT, "a leader", || offer_noise(first, "text0", 100).status == 200);
    let snapshots = || trio.servers[..2].iter().map(|server| server.whole_log().matches("made a snapshot").count());
    let before: Vec<usize> = snapshots().collect();
    while snapshots().zip(&before).any(|(now, before)| now < before + 2) {
        (0..20).for_each(|_| assert_eq!(offer_noise(first, "text1", 190_000).text(), "true"));
    }
    disk.leave((Page::of(first).get("nacre_store_live_bytes") * 1.7) as u64);
    trio.start_again(&[2]);
    let text = |server| submit(server, "GET", "/cs/configs", &[("group", "G"), ("dataId", "text1")]).body;
    wait_for_condition(LIMIT, "the latest text", || text(&trio.servers[2]) == text(&trio.servers[0]));
    let log = trio.servers[2].whole_log();
    assert!(log.contains("installing a snapshot") && !log.contains("No space left"), "{log}");
}

#[test]
fn a_cluster_that_cannot_store_says_so_on_every_member() {
    let [Some(one), Some(other)] = [(); 2].map(|()| SmallDisk::for_test(16, "two full members")) else { return };
    let mut trio = Trio::stopped("");
    one.hold_data_of(&mut trio.servers[1]);
    other.hold_data_of(&mut trio.servers[2]);
    let trio = trio.started();
    let readiness = |number: usize, query| submit(&trio.servers[number], "GET", "/console/health/readiness", query);
    wait_for_condition(LIMIT, "a leader", || offer_noise(&trio.servers[0], "a", 100).status == 200);
    one.fill();
    other.fill();
    wait_until(LIMIT, "three members that say why", || {
        offer_noise(&trio.servers[0], "a", 100_000);
        let texts = [0, 1, 2].map(|number| readiness(number, &[]).text());
        let is_said =
            texts[0].contains("can't store agreed data") && texts[1..].iter().all(|text| text.contains("space"));
        require(is_said, texts)
    });
    assert_eq!(readiness(0, &[("lastResort", "true")]).status, 200);
    one.empty();
    other.empty();
    wait_for_condition(LIMIT, "a working cluster", || {
        readiness(0, &[]).status == 200 && offer_noise(&trio.servers[0], "a", 100).status == 200
    });
}
