//! Measures how fast a cluster of three nodes is, and how much processor time and network traffic it needs.
//!
//! ```text
//! cargo bench --bench cluster -- [--instances 100000] [--changes 200] [--seconds 30] [--only-agreed]
//!     [--megabytes 250] [--rounds 1] [--only-idle] [--idle-instances 3000]
//! ```
//!
//! The nodes run with default settings on the loopback interface and share the processor cores with this program. The
//! benchmark measures replication with services of 10 and of 10,000 instances, and the number of registrations per
//! second. The nodes count the traffic themselves: it is the size of the bodies that they send to each other. Processor
//! times are those of the three nodes together. The last part measures the costs of Raft with much data, and
//! `--only-agreed` runs it alone. `--only-idle` measures only the traffic that idle gRPC clients cause.
//!
//! `cargo test` runs this program without `--bench`. Then it only checks with few instances that everything works.

#![allow(clippy::print_stdout, clippy::print_stderr, reason = "a program whose output is its purpose")]

#[path = "cluster/agreed.rs"]
mod agreed;
#[path = "cluster/figures.rs"]
mod figures;
#[allow(dead_code, clippy::expect_used, clippy::unwrap_used, clippy::indexing_slicing, reason = "it is for tests")]
#[path = "../tests/it/grpc/client.rs"]
mod grpc_client;
#[path = "nodes/harness.rs"]
mod harness;
#[path = "cluster/idle.rs"]
mod idle;
#[path = "cluster/run.rs"]
mod run;
#[path = "cluster/writes.rs"]
mod writes;

use std::time::Duration;

use clap::{Parser, value_parser};
use harness::{abilities, client, loads, server, servers, wait};
use run::{Shape, measure};

/// Use the same memory allocator as nacre.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

type Result<T> = std::result::Result<T, String>;

/// How much work the benchmark does.
#[derive(Debug, Clone, Copy, Parser)]
pub(crate) struct Options {
    #[arg(long, default_value_t = 100_000, value_parser = value_parser!(u64).range(1..))]
    instances: u64,
    #[arg(long, default_value_t = 200, value_parser = value_parser!(u64).range(1..))]
    changes: u64,
    /// How long the benchmark measures the costs of a cluster in which nothing changes.
    #[arg(long, default_value_t = 30, value_parser = value_parser!(u64).range(1..))]
    seconds: u64,
    /// How long registrations are measured, for each type of instance and each number of connections.
    #[arg(skip = Duration::from_secs(4))]
    writes: Duration,
    /// Size of the larger of the two sets of data that Raft has to replicate.
    #[arg(long, default_value_t = 250, value_parser = value_parser!(u64).range(1..1_000_000))]
    megabytes: u64,
    /// How often both sets are measured.
    #[arg(long, default_value_t = 1, value_parser = value_parser!(u64).range(1..))]
    rounds: u64,
    #[arg(long)]
    only_agreed: bool,
    #[arg(long, default_value_t = 3_000)]
    idle_instances: u64,
    #[arg(long)]
    only_idle: bool,
    /// Without this flag, the run is only a quick test that everything works.
    #[arg(long = "bench", action = clap::ArgAction::SetFalse)]
    smoke: bool,
}

fn main() -> Result<()> {
    let has = |flag| std::env::args().any(|argument| argument == flag);
    // Test runners call every test program with `--list`. This one has no tests to list.
    if has("--list") {
        return Ok(());
    }
    let small = Options::parse_from(
        "cluster --instances 400 --changes 6 --seconds 6 --megabytes 3 --idle-instances 30".split(' '),
    );
    let options = &if has("--bench") { Options::parse() } else { Options { writes: small.writes / 20, ..small } };
    if options.only_agreed {
        return agreed::measure(options);
    }
    if options.smoke && abilities::lacks_proc() {
        return Ok(());
    }
    idle::measure(options)?;
    if options.only_idle {
        return Ok(());
    }
    let sizes: &[u64] = if options.smoke { &[10, 200] } else { &[10, 10_000] };
    for size in sizes {
        let services = (options.instances / size).max(1);
        measure(Shape { services, size: *size }, options)?;
    }
    writes::measure(options)?;
    agreed::measure(options)
}
