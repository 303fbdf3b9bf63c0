//! Measures how much of its disk a node takes in the long run.
//!
//! ```text
//! cargo bench --bench disk -- [--only store|one|three] [--updates 10000000] [--instances 100000]
//!                             [--disk-mib 1024] [--texts-mib 4096]
//! ```
//!
//! The part `store` changes the same instances again and again. The parts `one` and `three` run that many real nodes on
//! small disks, which only root can mount. The program fails if a part misses its goal.
//!
//! `cargo test` runs this program without `--bench`. Then all parts are small.

#![allow(
    clippy::unwrap_used,
    clippy::indexing_slicing,
    clippy::print_stdout,
    clippy::print_stderr,
    reason = "a program whose output is its purpose; what goes wrong ends it"
)]

#[path = "nodes/harness.rs"]
mod harness;
#[path = "disk/instances.rs"]
mod instances;
#[path = "disk/load.rs"]
mod load;
#[path = "disk/long_run.rs"]
mod long_run;
#[allow(dead_code, reason = "shared with modules.rs")]
#[path = "modules/population.rs"]
mod population;

use harness::{client, loads, server, servers, wait};
use nacre::internals::store::COMPACT_MIN_BYTES;

#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

type Result<T> = std::result::Result<T, String>;

const MIB: usize = 1 << 20;
const PARTS: [&str; 3] = ["store", "one", "three"];

fn main() -> Result<()> {
    let args: Vec<String> = std::env::args().skip(1).collect();
    // Test runners call every test program with `--list`. This one has no tests to list.
    if args.iter().any(|arg| arg == "--list") {
        return Ok(());
    }
    let is_full = args.iter().any(|arg| arg == "--bench");
    let value = |name: &str| args.iter().position(|arg| arg == name).map(|at| args.get(at + 1).map_or("", |text| text));
    let number = |name: &str, full: usize, small: usize| match value(name) {
        None => Ok(if is_full { full } else { small }),
        Some(text) => text.parse().ok().filter(|number| *number > 0).ok_or(format!("{name} needs a number above 0")),
    };
    let only = value("--only");
    if only.is_some_and(|part| !PARTS.contains(&part)) {
        return Err(format!("--only needs one of {PARTS:?}"));
    }
    let store = instances::Size {
        updates: number("--updates", 10_000_000, 60_000)?,
        instances: number("--instances", 100_000, 500)?,
        compact_min_bytes: if is_full { COMPACT_MIN_BYTES } else { 1 << 20 },
        min_compactions: u64::from(!is_full),
    };
    let (disk_bytes, text_bytes) = (number("--disk-mib", 1024, 48)? * MIB, number("--texts-mib", 4096, 64)? * MIB);
    for part in PARTS.into_iter().filter(|part| only.is_none_or(|only| only == *part)) {
        let nodes = if part == "one" { 1 } else { 3 };
        match part {
            "store" => instances::measure(&store).then_some(()).ok_or("the store is too large")?,
            _ => long_run::measure(&long_run::Size { nodes, disk_bytes, text_bytes, is_full })?,
        }
    }
    Ok(())
}
