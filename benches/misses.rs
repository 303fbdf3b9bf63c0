//! Measures what a flood of requests for names that don't exist costs: `cargo bench --bench misses`.
//!
//! Two nodes take turns. One is asked for a name that it has, and the other for a new long name each time. Half of those
//! are near an existing one. Without `--bench`, this only checks with few requests that everything works.

#![allow(clippy::unwrap_used, clippy::print_stdout, reason = "a benchmark, whose output is its purpose")]

#[path = "nodes/harness.rs"]
mod harness;

use std::process::ExitCode;
use std::time::{Duration, Instant};

use harness::{abilities, client, server, wait};
use server::Server;

const NAMES: usize = 100;
const TURN: usize = 1_000;
const MAX_ADDED_MIB: f64 = 5.0;

/// Makes or reads a service and a configuration. Those that exist are in the group 0.
fn ask(client: &mut client::Client, method: &str, group: usize, name: usize) {
    let instances = if method == "GET" { "instance/list?" } else { "instance?ip=127.0.0.1&port=1&ephemeral=false&" };
    for start in
        [format!("ns/{instances}groupName=G{group}&serviceName"), format!("cs/configs?content=a&group=G{group}&dataId")]
    {
        let answer = client.send(method, &format!("/nacos/v1/{start}={name:x>200}"), &[], None).unwrap();
        assert!(answer.status == 200 || (answer.status == 404 && group > 0), "{}", answer.text());
    }
}

fn main() -> ExitCode {
    // Test runners call every test program with `--list`. This one has no tests to list.
    if std::env::args().any(|arg| arg == "--list") {
        return ExitCode::SUCCESS;
    }
    let is_full = std::env::args().any(|arg| arg == "--bench");
    if abilities::lacks_proc() {
        return if is_full { ExitCode::FAILURE } else { ExitCode::SUCCESS };
    }
    let mut sides = [false, true].map(|is_flood| {
        let node = Server::start(&[]);
        (0..NAMES).for_each(|name| ask(&mut node.client(), "POST", 0, name));
        (is_flood, node.client(), node.memory_kib("VmRSS"), Duration::ZERO, node)
    });
    let turns = if is_full { 250 } else { 1 };
    for turn in 0..turns {
        for (is_flood, client, _, time, _) in &mut sides {
            let began = Instant::now();
            for number in (turn * TURN..).take(TURN).map(|number| if *is_flood { number } else { 0 }) {
                ask(client, "GET", number, if number % 2 == 0 { number % NAMES } else { number });
            }
            *time += began.elapsed();
        }
    }
    println!("| {} requests for | µs each | added memory at the peak, MiB |", 2 * turns * TURN);
    let [plain, flood] = sides.map(|(is_flood, mut client, before_kib, time, node)| {
        wait::wait_until(Duration::from_secs(30), "misses in the journal", || {
            let text = client.get("/nacos/v1/journal?kind=miss&pageSize=1").unwrap().text();
            if text.contains("requested") == is_flood { Ok(()) } else { Err(text) }
        });
        let added = (node.memory_kib("VmHWM") as f64 - before_kib as f64) / 1_024.0;
        let name = if is_flood { "names that don't exist" } else { "a name that exists" };
        println!("| {name} | {} | {added:.1} |", time.as_micros() as usize / (2 * turns * TURN));
        added
    });
    if flood - plain <= MAX_ADDED_MIB || !is_full { ExitCode::SUCCESS } else { ExitCode::FAILURE }
}
