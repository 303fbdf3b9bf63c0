//! Tests what the journal has not committed yet: who sees it, and what a kill or a power cut leaves of it.

use std::fs;
use std::process::Command;

use rusqlite::Connection;
use serde_json::Value;

use super::{KEEP, PATIENCE, entries, lines, now_ms, run};
use crate::program::succeed;
use crate::requests::Requests;
use crate::server::Server;
use crate::wait::{wait_for_condition, wait_for_value};

/// Registers instances, each in a batch of its own. Returns a time at which all are listed.
fn register(server: &Server, ports: std::ops::RangeInclusive<u16>) -> u64 {
    for port in ports {
        server.change("POST", &format!("/v1/ns/instance?serviceName=s&ip=127.0.0.9&port={port}&{KEEP}"));
        assert_eq!(entries(server, "kind=instance").len(), usize::from(port));
    }
    let at_ms = now_ms();
    wait_for_condition(PATIENCE, "a later time", || now_ms() > at_ms + 1);
    assert_eq!(server.fetch(&past(at_ms)).status, 200);
    at_ms
}

fn past(at_ms: u64) -> String {
    format!("/v1/journal/instances?serviceName=s&at={at_ms}")
}

fn open(server: &Server) -> Connection {
    Connection::open(server.home().join("data/journal.db")).unwrap()
}

fn committed(file: &Connection) -> i64 {
    file.query_row("SELECT count(*) FROM journal WHERE kind = 'instance'", [], |row| row.get(0)).unwrap()
}

fn printed(server: &Server, flags: &[&str]) -> Vec<Value> {
    let home = server.home().display().to_string();
    let text = run(&[&["journal", "--home", &home, "--json", "--service", "s"], flags].concat()).printed();
    serde_json::Deserializer::from_str(&text).into_iter().map(Result::unwrap).collect()
}

#[test]
fn without_a_delay_a_reader_of_the_file_sees_what_the_api_shows() {
    let server = Server::configured(&[], "nacre.journal.max-delay-ms=0");
    register(&server, 1..=12);
    assert_eq!(committed(&open(&server)), 12);
}

#[test]
fn changes_share_a_commit_but_are_seen_at_once_and_survive_a_kill() {
    let mut server = Server::start(&[]);
    let at_ms = register(&server, 1..=12);
    register(&server, 13..=20);
    assert!(committed(&open(&server)) < 12);
    let (all, list) = (entries(&server, "kind=instance"), server.fetch(&past(at_ms)).json());
    assert_eq!(list["hosts"].as_array().unwrap().len(), 12);
    for step in [Server::kill9, Server::restart] {
        assert_eq!(printed(&server, &["--kind", "instance"]), all);
        assert_eq!(printed(&server, &["--at", &at_ms.to_string()])[0]["hosts"], list["hosts"]);
        step(&mut server);
    }
    assert_eq!((entries(&server, "kind=instance"), server.fetch(&past(at_ms)).json()), (all, list));
    assert_eq!(lines(&entries(&server, "kind=node,trouble"), "action"), ["started", "started"]);
    assert_eq!(committed(&open(&server)), 20);
}

#[test]
fn a_backlog_that_a_power_cut_has_taken_leaves_a_gap_and_its_ids_unused() {
    let mut server = Server::start(&[]);
    let at_ms = register(&server, 1..=12);
    let last_id = entries(&server, "").last().unwrap()["id"].as_i64().unwrap();
    wait_for_condition(PATIENCE, "a store that is ahead", || now_ms() > at_ms + 4_000);
    server.kill9();
    fs::write(server.home().join("data/journal.db-backlog"), [0; 4_096]).unwrap();
    server.restart();
    assert_eq!(server.fetch(&past(at_ms)).status, 404);
    let later = lines(&entries(&server, &format!("kind=node&after={last_id}")), "action");
    assert_eq!(later, ["started", "gap"]);
}

#[test]
fn a_long_report_costs_no_entry_and_keeps_no_other_reader_out() {
    let mut server = Server::start(&[]);
    register(&server, 1..=1);
    let report = open(&server);
    report.execute_batch("BEGIN").unwrap();
    let before = committed(&report);
    let at_ms = register(&server, 2..=10);
    wait_for_condition(PATIENCE, "further attempts to commit", || now_ms() > at_ms + 2_000);
    assert_eq!(committed(&open(&server)), before);
    server.term_and_restart();
    register(&server, 11..=12);
    drop(report);
    wait_for_value(PATIENCE, "a commit", 12, || committed(&open(&server)));
    assert_eq!(server.fetch(&past(at_ms)).json()["hosts"].as_array().unwrap().len(), 10);
    assert_eq!(lines(&entries(&server, "kind=node,trouble"), "action"), ["started", "stopped", "started"]);
}

#[test]
fn a_setting_keeps_the_journal_off_the_disk() {
    let mut server = Server::configured(&[], "nacre.journal.on-disk=false");
    let at_ms = register(&server, 1..=2);
    server.crash();
    assert_eq!(server.fetch(&past(at_ms)).status, 404);
    assert_eq!(server.fetch("/v1/journal/instances?serviceName=s").json()["hosts"].as_array().unwrap().len(), 2);
    assert_eq!(lines(&entries(&server, ""), "action"), ["started"]);
    let mut names = fs::read_dir(server.home().join("data")).unwrap().map(|file| file.unwrap().file_name());
    assert_eq!(names.find(|name| name.to_string_lossy().starts_with("journal")), None);
}

/// The program of commit 2ab1dbb has written this folder, and has given the two answers beside it just before its kill.
#[test]
fn a_stored_backlog_opens_whole() {
    let archive = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/upgrade/data/backlog/killed.tar.gz");
    let server = Server::start_with(&[], |home| {
        succeed(Command::new("tar").args(["-xzf", archive, "-C"]).arg(home));
    });
    let [page, list] = ["entries.json", "list.json"]
        .map(|name| serde_json::from_slice::<Value>(&fs::read(server.home().join(name)).unwrap()).unwrap());
    let expected = page["entries"].as_array().unwrap();
    let found = server.fetch(&format!("/v1/journal?after=0&pageSize={}", expected.len())).json();
    assert_eq!(found["entries"], page["entries"]);
    // A machine whose date is earlier refuses to look at that time.
    let at_ms = expected.last().unwrap()["timeMs"].as_u64().unwrap();
    if at_ms < now_ms() {
        assert_eq!(server.fetch(&past(at_ms)).json()["hosts"], list["hosts"]);
    }
}
