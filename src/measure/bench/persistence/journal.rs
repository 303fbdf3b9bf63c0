//! Measures what the journal costs on disk, where it is by default, compared with a journal in memory.
//!
//! The journal writes in the background, also many seconds after a change. So a node is charged for all that it has used
//! since its warm-up, and not only in its own turns.

use serde::Serialize;

use super::interval::Interval;
use super::subject::Subject;
use crate::measure::bench::Bench;
use crate::measure::bench::flags::Mode;
use crate::measure::bench::server::{Journal, written_bytes};
use crate::measure::loadgen::report::{Section, Table, figure, grouped};

const NOTES: &[&str] = &[
    "`of memory` is the rate as a share of that with the journal in memory. `server us`, `bytes` and `entries` are the \
     CPU time, the written bytes and the journal entries per change. They include the time between a node's turns.",
    "In the bursts, the journal in memory is too small for many instances, and then records none of their changes.",
];

/// The results of one load on two nodes that only differ in their journals.
#[derive(Debug, Clone, PartialEq, Serialize)]
pub(super) struct Row {
    mode: &'static str,
    /// The rate of the schedule. Bursts have none.
    target_per_s: Option<f64>,
    in_memory: Costs,
    on_disk: Costs,
    /// The rate with the journal on disk, as a share of the other.
    ratio: Interval,
}

#[derive(Debug, Clone, PartialEq, Serialize)]
struct Costs {
    changes_per_s: f64,
    p50_ms: f64,
    server_cpu_us_per_change: f64,
    written_bytes_per_change: f64,
    entries_per_change: f64,
}

impl Costs {
    fn of(bench: &Bench, subject: &Subject<'_>) -> Self {
        let written = written_bytes(subject.node.server.id()) - subject.warm.written_bytes;
        Self {
            changes_per_s: subject.median(|slice| slice.rate),
            p50_ms: subject.median(|slice| slice.latency.p50_ms),
            server_cpu_us_per_change: subject.warm.stopwatch.used_us() / subject.changes(),
            written_bytes_per_change: written / subject.changes(),
            entries_per_change: subject.entries_per_change(bench),
        }
    }
}

/// Returns the mode in which the journal is measured: the first of `modes` that has a data directory.
pub(super) fn mode(modes: &[Mode]) -> Option<Mode> {
    modes.iter().copied().find(|mode| *mode != Mode::Off)
}

/// Removes the subject whose journal is on disk, and compares it with the other one in its mode.
pub(super) fn take_row(bench: &Bench, subjects: &mut Vec<Subject<'_>>, target_per_s: Option<f64>) -> Option<Row> {
    let on_disk = subjects.pop_if(|subject| subject.node.journal == Journal::OnDisk)?;
    let in_memory = subjects.iter().find(|subject| subject.node.mode == on_disk.node.mode)?;
    Some(Row {
        mode: on_disk.node.mode.name(),
        target_per_s,
        in_memory: Costs::of(bench, in_memory),
        on_disk: Costs::of(bench, &on_disk),
        ratio: on_disk.ratio_to(in_memory),
    })
}

pub(super) fn section(rows: &[Row]) -> Option<Section> {
    let heading = format!("What the journal (audit log) costs on disk, in the mode {}", rows.first()?.mode);
    let mut table =
        Table::new(&["load, journal", "per s", "of memory", Interval::HEAD, "p50 ms", "server us", "bytes", "entries"]);
    for row in rows {
        let load = row.target_per_s.map_or("bursts".into(), |rate| format!("{} per s", grouped(rate)));
        let ratio = row.target_per_s.is_none().then_some(row.ratio);
        for (place, costs, ratio) in [("in memory", &row.in_memory, None), ("on disk", &row.on_disk, ratio)] {
            // A slice ends with its last answer, so a slow schedule seems a little faster than it is.
            let rate = costs.changes_per_s.min(row.target_per_s.unwrap_or(f64::INFINITY));
            let mut cells = vec![format!("{load}, {place}"), grouped(rate)];
            cells.extend(Interval::cells(ratio));
            cells.extend([figure(costs.p50_ms, 2), figure(costs.server_cpu_us_per_change, 1)]);
            cells.extend([figure(costs.written_bytes_per_change, 0), figure(costs.entries_per_change, 2)]);
            table.row(cells);
        }
    }
    Some(Section { heading, charts: Vec::new(), table, notes: NOTES })
}
