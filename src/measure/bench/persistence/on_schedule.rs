//! Measures what each mode costs at the rates at which registries really run. The changes are sent on schedule over
//! HTTP, so a stall counts for all changes that were due meanwhile.

use std::time::Duration;

use serde::Serialize;

use super::journal;
use super::subject::{Node, Subject, Turn, take_turns};
use crate::error::Result;
use crate::measure::bench::Bench;
use crate::measure::bench::flags::Mode;
use crate::measure::bench::processor::Sample;
use crate::measure::bench::server::Journal;
use crate::measure::loadgen::generator::{Pace, Until};
use crate::measure::loadgen::lists::Verification;

const RATES: [f64; 4] = [10.0, 100.0, 1_000.0, 10_000.0];

/// The results of one mode at one rate. Latencies are *added* to those of the mode `off`.
#[derive(Debug, Clone, PartialEq, Serialize)]
pub(super) struct Row {
    pub(super) mode: &'static str,
    pub(super) target_per_s: f64,
    /// Whether most slices have reached nine tenths of the rate. Otherwise the latency grows with their length.
    pub(super) keeps_up: bool,
    changes: f64,
    p50_ms: f64,
    p99_ms: f64,
    pub(super) added_p50_ms: f64,
    pub(super) added_p99_ms: f64,
    /// Processor time in percent of one core.
    pub(super) cpu_percent: f64,
    pub(super) written_bytes_per_s: f64,
}

pub(super) fn measure(
    bench: &Bench,
    modes: &[Mode],
    journals: &mut Vec<journal::Row>,
    verification: &mut Verification,
) -> Result<Vec<Row>> {
    let flags = &bench.flags;
    let mut rows = Vec::<Row>::new();
    for rate in RATES {
        let nodes = Node::all(bench, &format!("rate-{rate}"), modes, Journal::InMemory, journal::mode(modes))?;
        let mut subjects = Subject::all(bench, &nodes, "HTTP", flags.connections)?;
        // With the default flags, even the lowest rate has the 100 changes that a 99th percentile needs.
        let time = (flags.seconds / if rate < 100.0 { 1 } else { 2 }).min(Duration::from_secs(2));
        let pace = Pace { rate: Some(rate), ..Until::After(time).into() };
        let turn = Turn { name: &format!("{rate} changes per second"), pace, rest: bench.write_delay() };
        for _ in 0..flags.rounds {
            // In a fixed order, all journals regain the same budget between their turns.
            take_turns(bench, &mut subjects, turn)?;
        }
        subjects.iter().for_each(|subject| verification.add(subject.verify(bench)));
        journals.extend(journal::take_row(bench, &mut subjects, Some(rate)));
        for (own, off) in subjects.iter().filter_map(|own| Some((own, subjects.last()?))) {
            let sum = |value: fn(&Sample) -> f64| own.slices.iter().map(value).sum::<f64>();
            let latency = own.latencies.summary();
            let changes = own.changes();
            let seconds = sum(|slice| slice.requests / slice.rate).max(changes / rate);
            rows.push(Row {
                mode: own.node.mode.name(),
                target_per_s: rate,
                keeps_up: own.median(|slice| slice.rate) >= 0.9 * rate,
                changes,
                p50_ms: latency.p50_ms,
                p99_ms: latency.p99_ms,
                added_p50_ms: own.added_ms(off).median,
                added_p99_ms: latency.p99_ms - off.latencies.summary().p99_ms,
                cpu_percent: sum(|slice| slice.cpu_us) / 1e4 / seconds,
                written_bytes_per_s: sum(|slice| slice.written_bytes) / seconds,
            });
        }
        // Ten times the rate would take a node that lags more than ten times the planned time.
        if !flags.quick && rows.iter().any(|row| !row.keeps_up) {
            break;
        }
    }
    Ok(rows)
}
