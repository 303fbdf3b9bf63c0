//! Measures each mode in a burst of changes after a rest, as in a deploy.
//!
//! The journal has a budget for the changes of clients. A steady full load uses it up, and the journal then skips nearly
//! all changes. After a rest it records thousands of them, so only a burst shows what that costs. The burst changes the
//! instances of all `--services`, and it is charged for what the node does in the rest after it.

use serde::Serialize;

use super::{Subject, Turn, nodes, take_turns};
use crate::cli::bench::flags::Mode;
use crate::cli::bench::{Bench, fleet};
use crate::cli::loadgen::generator::Until;
use crate::cli::loadgen::lists::Verification;
use crate::cli::loadgen::report::{Section, Table, figure, grouped};
use crate::cli::loadgen::stats::Spread;
use crate::error::Result;

/// After each burst, all nodes rest for this many times its length. With the default flags, a node then has at least
/// 12 s between two of its own bursts, and its journal needs 10 s to regain its budget.
const REST: f64 = 2.5;
const NOTES: &[&str] = &["`lowest` and `highest` are single rounds. `server us` includes the rest after the burst."];

/// The results of one mode. Spreads and single numbers are medians of the bursts.
#[derive(Debug, Clone, PartialEq, Serialize)]
pub(super) struct Row {
    mode: &'static str,
    changes_per_s: Spread,
    share_of_off: Spread,
    p99_ms: f64,
    server_cpu_us_per_change: f64,
}

pub(super) fn measure(bench: &Bench, modes: &[Mode], verification: &mut Verification) -> Result<Vec<Row>> {
    let flags = &bench.flags;
    let nodes = nodes(bench, "bursts", modes)?;
    let fleet = fleet("nacre-bench-bursts", flags.services, flags.services * flags.instances);
    let mut subjects = Subject::with_fleet(bench, &nodes, "HTTP", flags.connections.min(fleet.instances), &fleet)?;
    let rest = if flags.quick { bench.write_delay() } else { flags.seconds.mul_f64(REST) };
    let turn = Turn { name: "bursts", pace: Until::After(flags.seconds).into(), rest };
    let mut rng = fastrand::Rng::with_seed(flags.seed);
    // The warm-up has used the budget too.
    bench.pause(2 * rest)?;
    for _ in 0..flags.rounds {
        take_turns(bench, &mut subjects, turn, &mut rng)?;
    }
    let mut rows = Vec::new();
    for (own, off) in subjects.iter().filter_map(|own| Some((own, subjects.last()?))) {
        verification.add(bench.verify(own.server, &own.generator));
        rows.push(Row {
            mode: own.mode.name(),
            changes_per_s: Spread::of(own.slices.iter().map(|burst| burst.rate)),
            share_of_off: Spread::of(own.slices.iter().zip(&off.slices).map(|(own, off)| own.rate / off.rate)),
            p99_ms: own.median(|burst| burst.latency.p99_ms),
            server_cpu_us_per_change: own.median(|burst| burst.cpu_us / burst.requests),
        });
    }
    Ok(rows)
}

pub(super) fn section(rows: &[Row]) -> Section {
    let mut table = Table::new(&["mode", "per s", "of off", "lowest", "highest", "p99 ms", "server us"]);
    for row in rows {
        let mut cells = vec![row.mode.to_owned(), grouped(row.changes_per_s.median)];
        cells.extend(row.share_of_off.cells());
        cells.extend([row.p99_ms, row.server_cpu_us_per_change].map(|time| figure(time, 2)));
        table.row(cells);
    }
    Section { heading: "Changes in a burst after a rest".into(), charts: Vec::new(), table, notes: NOTES }
}
