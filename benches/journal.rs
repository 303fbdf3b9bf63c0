//! Measures how long the pages and queries of the journal take with 100,000 and with a million entries.
//!
//! ```text
//! cargo bench --bench journal
//! ```
//!
//! A real node records changes of 200 services and 100 configurations. The benchmark then copies those rows, each copy
//! an hour earlier than the last, until one journal has 100,000 entries and another a million. It starts a node on each
//! journal, and sends every query to the two nodes alternately.
//!
//! `cargo test` runs this program without `--bench`. Then it only checks with few entries that everything works.

#![allow(
    clippy::unwrap_used,
    clippy::indexing_slicing,
    clippy::print_stdout,
    reason = "a benchmark, whose output is its purpose"
)]

#[path = "nodes/harness.rs"]
mod harness;

use std::path::Path;
use std::process::ExitCode;
use std::time::{Duration, Instant};

use client::Client;
use harness::{client, server, wait};
use rusqlite::Connection;
use serde_json::Value;
use server::Server;

const ROUNDS: usize = 21;
const LONGEST: Duration = Duration::from_millis(100);
const HOUR_MS: i64 = 3_600_000;

/// Sends a request, which must succeed, and returns the text of the answer.
fn ask(client: &mut Client, method: &str, target: &str) -> String {
    let answer = client.send(method, &format!("/nacos/{target}"), &[], None).unwrap();
    assert_eq!(answer.status, 200, "{target}: {}", answer.text());
    answer.text()
}

/// Starts the node, and returns a client for it once its journal is open.
fn start(node: &mut Server) -> Client {
    node.restart();
    let mut client = node.client();
    wait::wait_until(Duration::from_secs(60), "an open journal", || match client.get("/nacos/v1/journal") {
        Ok(answer) if answer.status == 200 => Ok(()),
        other => Err(format!("{other:?}")),
    });
    client
}

/// Lets a node record about `changes` entries, and returns the time at which it was done.
fn record(node: &mut Server, changes: usize) -> i64 {
    let (mut client, mut rng) = (start(node), fastrand::Rng::with_seed(1));
    for number in 0..changes {
        // Half of all changes are of one service.
        let (service, host) = (if rng.bool() { 0 } else { rng.usize(..200) }, rng.u8(..10));
        let metadata =
            format!("preserved.heart.beat.timeout=600000,preserved.ip.delete.timeout=900000,version={number}");
        let target = match number % 50 {
            0 => format!("v1/cs/configs?group=G&dataId=text-{}&content={number}", number / 50 % 100),
            _ => format!("v1/ns/instance?serviceName=service-{service}&ip=10.0.0.{host}&port=80&metadata={metadata}"),
        };
        ask(&mut client, "POST", &target);
    }
    let page: Value = serde_json::from_str(&ask(&mut client, "GET", "v1/journal?pageSize=1")).unwrap();
    node.term();
    page["entries"][0]["timeMs"].as_i64().unwrap()
}

/// Repeats the rows of the journal `copies` times in all, each an hour earlier than the next.
fn multiply(home: &Path, copies: i64) {
    let database = Connection::open(home.join("data/journal.db")).unwrap();
    let place = "topic = 'journal' AND key = 'marks'";
    let marks: String =
        database.query_row(&format!("SELECT value FROM memos WHERE {place}"), [], |row| row.get(0)).unwrap();
    let mut marks: serde_json::Value = serde_json::from_str(&marks).unwrap();
    let [entries, states, from_ms] =
        ["last_id", "last_state", "lists_from_ms"].map(|name| marks[name].as_i64().unwrap());
    database
        .execute_batch(
            "BEGIN; CREATE TEMP TABLE e AS SELECT * FROM entries; CREATE TEMP TABLE s AS SELECT * FROM states",
        )
        .unwrap();
    for copy in 1..copies {
        let (earlier, ids, numbers) = (copy * HOUR_MS, copy * entries, copy * states);
        // Each copy of a list begins with a checkpoint, as the original begins with nothing.
        let sql = format!(
            "INSERT INTO entries SELECT id + {ids}, time_ms - {earlier}, subject, action, instance, detail, cause, address, reference, \
             is_routine FROM e;
             INSERT INTO states SELECT service, at_ms - {earlier}, number + {numbers}, cluster, ip, port, is_ephemeral, look FROM s;
             INSERT INTO states (service, at_ms, number) SELECT service, min(at_ms) - {earlier} + {HOUR_MS}, 0 FROM s GROUP BY service;"
        );
        database.execute_batch(&sql).unwrap();
    }
    marks["last_id"] = (entries * copies).into();
    marks["last_state"] = (states * copies).into();
    marks["lists_from_ms"] = (from_ms - copies * HOUR_MS).into();
    database.execute(&format!("UPDATE memos SET value = ? WHERE {place}"), [marks.to_string()]).unwrap();
    database.execute_batch("DELETE FROM gaps; COMMIT").unwrap();
}

/// Returns the name and the address of each query. `early_ms` is a time in the oldest part of the journal.
fn queries(early_ms: i64) -> [(&'static str, String); 11] {
    [
        ("the latest entries", "v1/journal".into()),
        ("the oldest entries", format!("v1/journal?to={early_ms}")),
        ("one kind, which is rare", "v1/journal?kind=configuration".into()),
        ("a part of a name", "v1/journal?name=service-17".into()),
        ("a user without entries", "v1/journal?user=nobody".into()),
        (
            "one service in a namespace, long ago",
            format!("v1/journal?namespaceId=public&serviceName=service-1&to={early_ms}"),
        ),
        (
            "the list of the busiest service, long ago",
            format!("v1/journal/instances?serviceName=service-0&at={early_ms}"),
        ),
        ("console: the overview", String::new()),
        ("console: the journal", "journal?kind=configuration".into()),
        ("console: a timeline of a day", "service?serviceName=service-1&part=timeline&range=1d".into()),
        ("console: the busiest timeline, 30 days", "service?serviceName=service-0&part=timeline&range=30d".into()),
    ]
}

fn main() -> ExitCode {
    // Test runners call every test program with `--list`. This one has no tests to list.
    if std::env::args().any(|arg| arg == "--list") {
        return ExitCode::SUCCESS;
    }
    let is_full = std::env::args().any(|arg| arg == "--bench");
    let (changes, copies, rounds) = if is_full { (4_000, [25, 250], ROUNDS) } else { (200, [2, 4], 1) };
    let mut nodes = copies.map(|copies| {
        let place = Path::new(env!("CARGO_TARGET_TMPDIR"));
        let mut node = Server::stopped_in(place, &["--durability", "written"], |_| {});
        node.set_variable("NACRE_JOURNAL_MAX_BYTES", "1GB");
        let done_ms = record(&mut node, changes);
        multiply(&node.home(), copies);
        let bytes = std::fs::metadata(node.home().join("data/journal.db")).unwrap().len();
        println!("journal: {} entries take {} MiB", changes as i64 * copies, bytes >> 20);
        (start(&mut node), queries(done_ms - (copies - 1) * HOUR_MS), node)
    });
    println!("| query, median of {rounds} | small, ms | large, ms |");
    let mut is_good = true;
    for (index, (name, _)) in nodes[0].1.clone().iter().enumerate() {
        let mut times = [Vec::new(), Vec::new()];
        for side in (0..rounds).flat_map(|_| 0..2) {
            let (client, queries, _) = &mut nodes[side];
            let began = Instant::now();
            let answer = ask(client, "GET", &queries[index].1);
            times[side].push(began.elapsed());
            assert!(
                name.contains("without") || answer.contains("service-") || answer.contains("text-"),
                "{name}: {answer}"
            );
        }
        let [small, large] = times.map(|mut times| *times.select_nth_unstable(rounds / 2).1);
        println!("| {name} | {:.1} | {:.1} |", small.as_secs_f64() * 1e3, large.as_secs_f64() * 1e3);
        is_good &= large < LONGEST && large <= 2 * small;
    }
    if is_good || !is_full { ExitCode::SUCCESS } else { ExitCode::FAILURE }
}
