//! Measures how fast a cluster of three nodes is, and how much processor time and network traffic it needs.
//!
//! ```text
//! cargo bench --bench cluster -- [--instances 100000] [--changes 200] [--seconds 30] [--only-agreed]
//!     [--megabytes 250] [--rounds 1]
//! ```
//!
//! The nodes run with default settings on the loopback interface and share the processor cores with this program. The
//! benchmark measures replication with services of 10 and of 10,000 instances, and the number of registrations per
//! second. The nodes count the traffic themselves: it is the size of the bodies that they send to each other. Processor
//! times are those of the three nodes together. The last part measures the costs of Raft with much data, and
//! `--only-agreed` runs it alone.
//!
//! `cargo test` runs this program without `--bench`. Then it only checks with few instances that everything works.

#![allow(clippy::print_stdout, clippy::print_stderr, reason = "a program whose output is its purpose")]

#[path = "cluster/agreed.rs"]
mod agreed;
#[path = "../tests/it/client.rs"]
#[allow(dead_code, reason = "tests use more of it")]
mod client;
#[path = "cluster/figures.rs"]
mod figures;
#[path = "cluster/run.rs"]
mod run;
#[path = "../tests/it/server.rs"]
#[allow(
    dead_code,
    clippy::expect_used,
    clippy::indexing_slicing,
    clippy::print_stderr,
    reason = "it is code for tests"
)]
mod server;
#[path = "cluster/servers.rs"]
mod servers;
#[path = "../tests/it/wait.rs"]
mod wait;
#[path = "cluster/writes.rs"]
mod writes;

use std::process::ExitCode;
use std::time::Duration;

use run::{Shape, measure};

/// Use the same memory allocator as nacre.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

type Result<T> = std::result::Result<T, String>;

/// How much work the benchmark does.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Options {
    instances: u64,
    changes: u64,
    /// How long the benchmark measures the costs of a cluster in which nothing changes.
    idle: Duration,
    /// How long registrations are measured, for each type of instance and each number of connections.
    writes: Duration,
    /// Size of the larger of the two sets of data that Raft has to replicate.
    agreed_bytes: u64,
    /// How often both sets are measured.
    agreed_rounds: u64,
    only_agreed: bool,
    /// Whether this is only a quick test that everything works, and not a measurement.
    smoke: bool,
}

fn main() -> ExitCode {
    let args: Vec<String> = std::env::args().skip(1).collect();
    // Test runners call every test program with `--list`. This one has no tests to list.
    if args.iter().any(|arg| arg == "--list") {
        return ExitCode::SUCCESS;
    }
    match options(&args).and_then(|options| all(&options)) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("cluster: {error}");
            ExitCode::FAILURE
        }
    }
}

fn options(args: &[String]) -> Result<Options> {
    if !args.iter().any(|arg| arg == "--bench") {
        return Ok(Options {
            instances: 400,
            changes: 6,
            idle: Duration::from_millis(5_500),
            writes: Duration::from_millis(200),
            agreed_bytes: 3_200_000,
            agreed_rounds: 1,
            only_agreed: false,
            smoke: true,
        });
    }
    let mut options = Options {
        instances: 100_000,
        changes: 200,
        idle: Duration::from_secs(30),
        writes: Duration::from_secs(4),
        agreed_bytes: 250_000_000,
        agreed_rounds: 1,
        only_agreed: false,
        smoke: false,
    };
    let mut args = args.iter();
    while let Some(arg) = args.next() {
        let mut number = || {
            let value = args.next().and_then(|value| value.parse::<u64>().ok());
            value.filter(|value| *value > 0).ok_or_else(|| format!("{arg} needs a number"))
        };
        match arg.as_str() {
            "--bench" => {}
            "--instances" => options.instances = number()?,
            "--changes" => options.changes = number()?,
            "--seconds" => options.idle = Duration::from_secs(number()?),
            "--megabytes" => options.agreed_bytes = number()?.saturating_mul(1_000_000),
            "--rounds" => options.agreed_rounds = number()?,
            "--only-agreed" => options.only_agreed = true,
            _ => return Err(format!("unknown argument {arg}")),
        }
    }
    Ok(options)
}

fn all(options: &Options) -> Result<()> {
    if options.only_agreed {
        return agreed::measure(options);
    }
    let sizes: &[u64] = if options.smoke { &[10, 200] } else { &[10, 10_000] };
    for size in sizes {
        let services = (options.instances / size).max(1);
        measure(Shape { services, size: *size }, options)?;
    }
    writes::measure(options)?;
    agreed::measure(options)
}
