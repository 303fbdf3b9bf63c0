//! Measures each mode in a burst of changes after a rest, as in a deploy.
//!
//! The journal has a budget for the changes of clients. A steady full load uses it up, and the journal then skips nearly
//! all changes. After a rest it records thousands of them, so only a burst shows what that costs. The burst changes the
//! instances of all `--services`, and it is charged for what the node does in the rest after it.

use serde::Serialize;

use super::interval::Interval;
use super::journal;
use super::subject::{Node, Subject, Turn, take_turns};
use crate::error::Result;
use crate::measure::bench::flags::Mode;
use crate::measure::bench::server::Journal;
use crate::measure::bench::{Bench, fleet};
use crate::measure::loadgen::generator::Until;
use crate::measure::loadgen::lists::Verification;
use crate::measure::loadgen::report::{Section, Table, figure, grouped};
use crate::measure::loadgen::stats::Spread;

/// A round takes this many times the length of a burst. With the default flags, a node then rests for 18 s. Its journal
/// needs that long to end its gaps and regain its budget.
const ROUND: u32 = 10;
const NOTES: &[&str] = &[
    "`server us` is CPU time per change, with the pause after the burst. `entries` are those of the journal per change.",
];

/// The results of one mode. Spreads and single numbers are medians of the bursts.
#[derive(Debug, Clone, PartialEq, Serialize)]
pub(super) struct Row {
    mode: &'static str,
    changes_per_s: Spread,
    share_of_off: Spread,
    ratio: Interval,
    p99_ms: f64,
    server_cpu_us_per_change: f64,
    entries_per_change: f64,
}

pub(super) fn measure(
    bench: &Bench,
    modes: &[Mode],
    journals: &mut Vec<journal::Row>,
    verification: &mut Verification,
) -> Result<Vec<Row>> {
    let flags = &bench.flags;
    let nodes = Node::all(bench, "bursts", modes, Journal::Minimal, journal::mode(modes))?;
    let fleet = fleet("nacre-bench-bursts", flags.services, flags.services * flags.instances);
    let mut subjects = Subject::with_fleet(bench, &nodes, "HTTP", flags.connections.min(fleet.instances), &fleet)?;
    let pause = flags.seconds * ROUND / nodes.len() as u32 - flags.seconds;
    let (bursts, rest) = if flags.quick { (1, bench.write_delay()) } else { (2 * flags.rounds, pause) };
    let turn = Turn { name: "bursts", pace: Until::After(flags.seconds).into(), rest };
    // The warm-up has used the budget too.
    bench.pause(rest * nodes.len() as u32)?;
    for _ in 0..bursts {
        // The order is fixed, so that all nodes have rested equally long.
        take_turns(bench, &mut subjects, turn)?;
    }
    subjects.iter().for_each(|subject| verification.add(subject.verify(bench)));
    journals.extend(journal::take_row(bench, &mut subjects, None));
    let mut rows = Vec::new();
    for (own, off) in subjects.iter().filter_map(|own| Some((own, subjects.last()?))) {
        rows.push(Row {
            mode: own.node.mode.name(),
            changes_per_s: Spread::of(own.slices.iter().map(|burst| burst.rate)),
            share_of_off: own.share_of(off),
            ratio: own.ratio_to(off),
            p99_ms: own.median(|burst| burst.latency.p99_ms),
            server_cpu_us_per_change: own.median(|burst| burst.cpu_us / burst.requests),
            entries_per_change: own.entries_per_change(bench),
        });
    }
    Ok(rows)
}

pub(super) fn section(rows: &[Row]) -> Section {
    let mut table = Table::new(&["mode", "per s", "of off", Interval::HEAD, "p99 ms", "server us", "entries"]);
    for row in rows {
        let mut cells = vec![row.mode.to_owned(), grouped(row.changes_per_s.median)];
        cells.extend(Interval::cells((row.mode != "off").then_some(row.ratio)));
        cells.extend([row.p99_ms, row.server_cpu_us_per_change, row.entries_per_change].map(|value| figure(value, 2)));
        table.row(cells);
    }
    Section { heading: "Changes in a burst after a rest".into(), charts: Vec::new(), table, notes: NOTES }
}
