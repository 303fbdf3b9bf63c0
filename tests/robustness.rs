//! Runs the real program through faults that overlap and repeat, and checks the rules in `tests/README.md`.
//!
//! ```text
//!  seed -> schedule -> run: nodes on their machines, writers, readers, rehearsals -> history -> judge
//! ```
//!
//! A seed fixes the faults and the plans of all clients, but not how their requests interleave. So a failure may need
//! several runs to come again, and its report has the whole story. `tests/README.md` says how to run other seeds.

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
#[path = "robustness/case.rs"]
mod case;
#[path = "robustness/edits.rs"]
mod edits;
#[path = "robustness/episodes.rs"]
mod episodes;
#[path = "robustness/firewall.rs"]
mod firewall;
#[path = "robustness/history.rs"]
mod history;
#[path = "robustness/judge.rs"]
mod judge;
#[path = "robustness/lan.rs"]
mod lan;
#[path = "robustness/lapses.rs"]
mod lapses;
#[path = "robustness/network.rs"]
mod network;
#[path = "robustness/readers.rs"]
mod readers;
#[path = "robustness/records.rs"]
mod records;
#[path = "robustness/rehearsals.rs"]
mod rehearsals;
#[path = "robustness/roster.rs"]
mod roster;
#[path = "robustness/run.rs"]
mod run;
#[path = "robustness/schedule.rs"]
mod schedule;
#[path = "robustness/slips.rs"]
mod slips;
#[path = "robustness/stage.rs"]
mod stage;
#[path = "robustness/starvation.rs"]
mod starvation;
#[path = "robustness/states.rs"]
mod states;
#[path = "robustness/tally.rs"]
mod tally;
#[path = "robustness/timeline.rs"]
mod timeline;
#[path = "robustness/transports.rs"]
mod transports;
#[path = "robustness/verdicts.rs"]
mod verdicts;
#[path = "robustness/verdicts_on_copies.rs"]
mod verdicts_on_copies;
#[path = "robustness/verdicts_on_members.rs"]
mod verdicts_on_members;
#[path = "robustness/writers.rs"]
mod writers;

use std::ops::Range;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::process::{Command, Stdio};
use std::thread;
use std::time::Duration;

use harness::{abilities, client, clock, grpc_client, machine, server, wait};
use history::History;
use parking_lot::Mutex;
use schedule::Schedule;
use tally::Tally;

/// A seed mostly waits, so this many of them share a core.
const SEEDS_PER_CORE: usize = 5;
const CLUSTERS_PER_CORE: usize = 1;
/// This variable names the program of the last release.
const OLD_PROGRAM: &str = "OLD_PROGRAM";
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
fn chosen_seeds(usual: Range<u64>) -> Range<u64> {
    let Ok(text) = std::env::var("SEEDS") else { return usual };
    let number = |part: &str| part.parse::<u64>().expect("SEEDS is a number, or a range such as 100..200");
    let seeds = match text.split_once("..") {
        Some((first, end)) => number(first)..number(end),
        None => number(&text)..number(&text) + 1,
    };
    assert!(!seeds.is_empty(), "SEEDS={text} names no seed");
    seeds
}

fn try_schedule(schedule: &Schedule, tally: &Mutex<Tally>) -> Verdict {
    let Schedule { seed, nodes, .. } = schedule;
    let files = format!("{}/robustness-{nodes}-{seed}", env!("CARGO_TARGET_TMPDIR"));
    let history: History = if std::env::var_os("JUDGE_AGAIN").is_some() {
        bincode::deserialize(&std::fs::read(format!("{files}.history")).expect("an earlier run")).expect("a history")
    } else {
        let run = run::play(schedule, std::env::var(OLD_PROGRAM).ok().as_deref());
        std::fs::write(format!("{files}.log"), run.log).expect("a file for the output");
        std::fs::write(format!("{files}.history"), bincode::serialize(&run.history).unwrap()).expect("a file");
        if let Some(why) = run.starvation {
            println!("seed {seed}: starved, because {why}");
            return Verdict::Starved;
        }
        run.history
    };
    tally.lock().count(&history, &std::fs::read_to_string(format!("{files}.log")).expect("the output"));
    let breaches = judge::judge(&history);
    if breaches.is_empty() {
        println!("seed {seed}: passed, with a slack of {} ms", history.slack_ms);
        return Verdict::Passed;
    }
    for breach in breaches {
        let story = history.story(breach.subject, breach.at_ms);
        println!("seed {seed}: {breach}\n{story}The nodes' output is in {files}.log.\n");
    }
    Verdict::Failed
}

#[test]
fn a_single_node_keeps_its_promises() {
    if firewall::is_in_own_network() {
        firewall::set_up();
        try_seeds(chosen_seeds(0..10), SEEDS_PER_CORE, Schedule::of);
    } else if machine::Machine::for_test().is_some() && clock::wrong_by(3_600).is_some() {
        firewall::repeat_in_own_network("a_single_node_keeps_its_promises", None);
    }
}

#[test]
fn three_members_keep_their_promises() {
    if firewall::is_in_own_network() {
        firewall::set_up();
        let has_old = std::env::var_os(OLD_PROGRAM).is_some();
        try_seeds(chosen_seeds(0..4), CLUSTERS_PER_CORE, |seed| {
            let schedule = Schedule::of_cluster(seed);
            Schedule { old_member: schedule.old_member.filter(|_| has_old), ..schedule }
        });
    } else if machine::Machine::for_test().is_some() {
        let old = std::env::var(OLD_PROGRAM).ok().or_else(last_release);
        firewall::repeat_in_own_network("three_members_keep_their_promises", old.map(|path| (OLD_PROGRAM, path)));
    }
}

/// Returns the program of the last release, which `tests/upgrade` builds from the history of the repository.
fn last_release() -> Option<String> {
    let mut python = Command::new("python3");
    python.args(["-B", "-c", "import programs; print(programs.releases()[-1].program())"]);
    python.current_dir(concat!(env!("CARGO_MANIFEST_DIR"), "/tests/upgrade")).stderr(Stdio::inherit());
    let output = python.output().expect("Python starts");
    if !output.status.success() {
        abilities::report_skipped("the last release can't be built, so all members run the current program");
        return None;
    }
    String::from_utf8_lossy(&output.stdout).lines().last().map(str::to_owned)
}

fn try_seeds(seeds: Range<u64>, per_core: usize, schedule_of: impl Fn(u64) -> Schedule + Sync) {
    let seeds = Mutex::new(seeds);
    let next_seed = || seeds.lock().next();
    let tally = Mutex::new(Tally::default());
    thread::scope(|scope| {
        for _ in 0..per_core * thread::available_parallelism().map_or(1, usize::from) {
            scope.spawn(|| {
                while let Some(seed) = next_seed() {
                    let verdict = catch_unwind(AssertUnwindSafe(|| try_schedule(&schedule_of(seed), &tally)));
                    match verdict.unwrap_or(Verdict::Failed) {
                        Verdict::Passed => tally.lock().passed += 1,
                        Verdict::Failed => tally.lock().failed.push(seed),
                        Verdict::Starved => tally.lock().starved.push(seed),
                    }
                }
            });
            thread::sleep(STAGGER);
        }
    });
    let tally = tally.into_inner();
    println!("seeds: {tally:?}");
    assert_eq!(tally.fault(), None, "{tally:?}");
    if !tally.starved.is_empty() {
        abilities::report_skipped(&format!("the machine has starved the seeds {:?}", tally.starved));
    }
}
