//! Measures the speed of single modules with the library `criterion`: `cargo bench --bench modules -- [FILTER]`.
//!
//! | group | what it measures |
//! |---|---|
//! | `codec` | encoding and decoding of rows |
//! | `append` | `Store::append` of batches, in each durability mode |
//! | `recover` | `Store::open` with 10,000 and 100,000 rows |
//! | `apply` | `Registry::apply` in services of different sizes |
//! | `list` | serialized instance lists of services with 10 and 10,000 instances |
//! | `ids` | registering 1,000 and 10,000 instances in one service, with `simple` and with `snowflake` ids |
//! | `wheel` | heartbeats and expiry of a million instances, in simulated time |
//!
//! `cargo test` runs this program without `--bench`. Then it does everything only once and with few rows.

#![allow(
    clippy::unwrap_used,
    clippy::expect_used,
    clippy::indexing_slicing,
    clippy::print_stdout,
    reason = "a program that measures; what goes wrong ends it"
)]

#[path = "modules/append.rs"]
mod append;
#[path = "modules/codec.rs"]
mod codec;
#[path = "modules/ids.rs"]
mod ids;
#[path = "modules/population.rs"]
mod population;
#[path = "modules/recover.rs"]
mod recover;
#[path = "modules/registry.rs"]
mod registry;
#[path = "modules/wheel.rs"]
mod wheel;

use std::time::Duration;

use criterion::{Criterion, criterion_group, criterion_main};

/// Use the same memory allocator as nacre.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

/// Returns whether the program runs as a benchmark (`cargo bench`) and not as a test (`cargo test`).
fn measuring() -> bool {
    std::env::args().any(|arg| arg == "--bench")
}

/// Returns `full` in a benchmark and the smaller number `few` in a test.
fn sized(full: usize, few: usize) -> usize {
    if measuring() { full } else { few }
}

fn settings() -> Criterion {
    let times = Criterion::default().warm_up_time(Duration::from_secs(1)).measurement_time(Duration::from_secs(3));
    times.sample_size(20).without_plots()
}

criterion_group! {
    name = modules;
    config = settings();
    targets = codec::bench, append::bench, recover::bench, registry::apply, registry::list, ids::bench, wheel::bench
}
criterion_main!(modules);
