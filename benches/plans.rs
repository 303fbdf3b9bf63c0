//! Measures how the time of `nacre configs` grows with the number of texts, and how long a new value takes for many.
//!
//! ```text
//! cargo bench --bench plans
//! ```
//!
//! `cargo test` runs this program without `--bench`. Then it only checks with few texts that everything works.

#![allow(clippy::print_stdout, reason = "a program whose output is its purpose")]

#[path = "nodes/harness.rs"]
mod harness;

use std::error::Error;
use std::fs;
use std::path::Path;
use std::process::Command;
use std::time::{Duration, Instant};

use harness::{client, server, wait};
use server::Server;

type Result<T> = std::result::Result<T, Box<dyn Error>>;

const PROGRAM: &str = env!("CARGO_BIN_EXE_nacre");
/// A text of 1 KB has this many lines.
const LINES: usize = 40;
const STEPS: [&str; 4] = ["plan, all new", "plan, none changed", "plan, all changed", "apply, all changed"];

/// Returns how long `nacre configs` takes, which must end with `code`.
fn time(node: &Server, arguments: &[&str], code: i32) -> Result<Duration> {
    time_of(node, &[&["configs", "--yes"], arguments].concat(), code)
}

fn time_of(node: &Server, arguments: &[&str], code: i32) -> Result<Duration> {
    let (address, began) = (node.address().to_string(), Instant::now());
    let done = Command::new(PROGRAM).args(arguments).args(["--server", &address]).output()?;
    if done.status.code() == Some(code) { Ok(began.elapsed()) } else { Err(String::from_utf8(done.stderr)?.into()) }
}

/// Writes texts of about 1 KB, which differ from those of another `version` in one line.
fn write(folder: &Path, count: usize, version: usize) -> Result<()> {
    write_lines(folder, count, LINES, &version.to_string())
}

fn write_lines(folder: &Path, count: usize, lines: usize, version: &str) -> Result<()> {
    fs::create_dir_all(folder.join("DEFAULT_GROUP"))?;
    for number in 0..count {
        let lines: String = (0..lines).map(|line| format!("setting-{line}: value-{number}\n")).collect();
        fs::write(folder.join(format!("DEFAULT_GROUP/service-{number}.yaml")), format!("{lines}version: {version}\n"))?;
    }
    Ok(())
}

/// Returns the time of each of the [`STEPS`]. That of a plan is the median of several `rounds`.
fn measure(count: usize, rounds: usize) -> Result<[Duration; 4]> {
    let scratch = tempfile::tempdir_in(env!("CARGO_TARGET_TMPDIR"))?;
    let (mut node, folder) = (Server::stopped_in(scratch.path(), &[], |_| {}), scratch.path().join("texts"));
    node.restart();
    let source = folder.to_string_lossy();
    let plan = |code| -> Result<Duration> {
        let mut times = (0..rounds).map(|_| time(&node, &["diff", &source], code)).collect::<Result<Vec<_>>>()?;
        times.sort();
        Ok(times.get(rounds / 2).copied().unwrap_or_default())
    };
    write(&folder, count, 1)?;
    let new = plan(1)?;
    time(&node, &["apply", &source], 0)?;
    let unchanged = plan(0)?;
    write(&folder, count, 2)?;
    Ok([new, unchanged, plan(1)?, time(&node, &["apply", &source], 0)?])
}

/// Returns the time of an apply that changes one line in each text, and the median time of a new value in that line.
fn measure_value(count: usize, lines: usize, rounds: usize) -> Result<[Duration; 2]> {
    let scratch = tempfile::tempdir_in(env!("CARGO_TARGET_TMPDIR"))?;
    let (mut node, folder) = (Server::stopped_in(scratch.path(), &[], |_| {}), scratch.path().join("texts"));
    node.restart();
    let apply = |version| {
        write_lines(&folder, count, lines, version).and_then(|()| time(&node, &["apply", &folder.to_string_lossy()], 0))
    };
    let set = |round: usize| time_of(&node, &["values", "set", "version", &round.to_string()], 0);
    apply("1")?;
    let baseline = apply("2")?;
    set(0)?;
    apply("${nacre.value.version}")?;
    let mut times = (1..=rounds).map(set).collect::<Result<Vec<_>>>()?;
    times.sort();
    Ok([baseline, times.get(rounds / 2).copied().unwrap_or_default()])
}

fn main() -> Result<()> {
    let has = |flag| std::env::args().any(|argument| argument == flag);
    // Test runners call every test program with `--list`. This one has no tests to list.
    if has("--list") {
        return Ok(());
    }
    let (few, rounds) = if has("--bench") { (2_000, 5) } else { (5, 1) };
    let (small, large) = (measure(few, rounds)?, measure(10 * few, rounds)?);
    println!("{:20} {few:>10} {:>10}  ratio", "texts", 10 * few);
    for (step, (small, large)) in STEPS.iter().zip(small.into_iter().zip(large)) {
        println!("{step:20} {small:>10.0?} {large:>10.0?}  {:5.1}", large.div_duration_f64(small));
    }
    println!("\n{:20} {:>10} {:>10}", format!("{} texts of", few / 2), "apply", "new value");
    for kilobytes in [1, 10] {
        let [apply, value] = measure_value(few / 2, kilobytes * LINES, rounds)?;
        println!("{:20} {apply:>10.0?} {value:>10.0?}", format!("{kilobytes} KB"));
    }
    Ok(())
}
