//! Runs the real program through faults that overlap and repeat, and checks the table in `src/guide/promises.md`.
//!
//! ```text
//!  seed -> schedule -> run: node on its machine, writers, readers -> history -> judge
//! ```
//!
//! A seed fixes the faults and the plans of all clients, but not how their requests interleave. So a failure may need
//! several runs to come again, and its report has the whole story. `src/guide/testing.md` says how to run other seeds.

#![allow(
    clippy::unwrap_used,
    clippy::expect_used,
    clippy::indexing_slicing,
    clippy::print_stdout,
    clippy::print_stderr,
    reason = "all of it is test code; clippy.toml only knows functions marked as tests"
)]

#[allow(dead_code, reason = "it is the harness of tests/it, of which this test uses a part")]
#[path = "it"]
mod harness {
    pub(crate) mod abilities;
    pub(crate) mod client;
    pub(crate) mod clock;
    #[path = "grpc/client.rs"]
    pub(crate) mod grpc_client;
    pub(crate) mod machine;
    pub(crate) mod server;
    pub(crate) mod wait;
}
#[path = "robustness/history.rs"]
mod history;
#[path = "robustness/judge.rs"]
mod judge;
#[path = "robustness/readers.rs"]
mod readers;
#[path = "robustness/run.rs"]
mod run;
#[path = "robustness/schedule.rs"]
mod schedule;
#[path = "robustness/stage.rs"]
mod stage;
#[path = "robustness/timeline.rs"]
mod timeline;
#[path = "robustness/transports.rs"]
mod transports;
#[path = "robustness/verdicts.rs"]
mod verdicts;
#[path = "robustness/writers.rs"]
mod writers;

use std::ops::Range;
use std::thread;
use std::time::Duration;

use harness::{abilities, client, clock, grpc_client, machine, server, wait};
use parking_lot::Mutex;

/// A seed mostly waits, so this many of them share a core.
const SEEDS_PER_CORE: usize = 5;
/// The first seeds begin at this distance, because the set-up takes most processor time.
const STAGGER: Duration = Duration::from_millis(700);

#[derive(Debug, PartialEq)]
enum Verdict {
    Passed,
    Failed,
    /// The machine was too busy for the judge's times to mean anything.
    Starved,
}

/// Reads `SEEDS`, which is one seed or a range such as `100..200`.
fn chosen_seeds() -> Range<u64> {
    let Ok(text) = std::env::var("SEEDS") else { return 0..10 };
    let number = |part: &str| part.parse::<u64>().expect("SEEDS is a number, or a range such as 100..200");
    let seeds = match text.split_once("..") {
        Some((first, end)) => number(first)..number(end),
        None => number(&text)..number(&text) + 1,
    };
    assert!(!seeds.is_empty(), "SEEDS={text} names no seed");
    seeds
}

fn try_seed(seed: u64) -> Verdict {
    let run = run::play(&schedule::Schedule::of(seed));
    if run.longest_stall_ms > timeline::SLACK_MS {
        println!("seed {seed}: starved, because the machine stalled for {} ms", run.longest_stall_ms);
        return Verdict::Starved;
    }
    let breaches = judge::judge(&run.history);
    if breaches.is_empty() {
        println!("seed {seed}: passed");
        return Verdict::Passed;
    }
    let log = format!("{}/robustness-{seed}.log", env!("CARGO_TARGET_TMPDIR"));
    std::fs::write(&log, run.log).expect("a file for the node's output");
    for breach in breaches {
        let story = run.history.story(breach.subject, breach.at_ms);
        println!("seed {seed}: {breach}\n{story}The node's output is in {log}.\n");
    }
    Verdict::Failed
}

#[test]
fn a_single_node_keeps_its_promises() {
    let seeds = Mutex::new(chosen_seeds());
    if machine::Machine::for_test().is_none() || clock::wrong_by(3_600).is_none() {
        return;
    }
    let next_seed = || seeds.lock().next();
    let verdicts = Mutex::new(Vec::new());
    thread::scope(|scope| {
        for _ in 0..SEEDS_PER_CORE * thread::available_parallelism().map_or(1, usize::from) {
            scope.spawn(|| {
                while let Some(seed) = next_seed() {
                    let verdict = std::panic::catch_unwind(|| try_seed(seed)).unwrap_or(Verdict::Failed);
                    verdicts.lock().push((seed, verdict));
                }
            });
            thread::sleep(STAGGER);
        }
    });
    let [passed, failed, starved] = [Verdict::Passed, Verdict::Failed, Verdict::Starved].map(|wanted| {
        verdicts.lock().iter().filter(|(_, verdict)| *verdict == wanted).map(|(seed, _)| *seed).collect::<Vec<_>>()
    });
    println!("seeds: {} passed, {} failed, {} starved", passed.len(), failed.len(), starved.len());
    assert!(failed.is_empty(), "these seeds have failed: {failed:?}");
    if !starved.is_empty() {
        abilities::report_skipped(&format!("the machine has starved the seeds {starved:?}"));
    }
}
