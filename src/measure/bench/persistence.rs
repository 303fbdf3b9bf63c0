//! Answers the question "what does persistence cost on this machine, and what does it buy?".
//!
//! A change is the registration or the deregistration of an instance. A node in each durability mode takes turns with
//! one in the mode `off`: `on_schedule`, in `bursts`, and at `full_load`. All of them have their journal in memory, so
//! that only the store differs. One more node shows what the `journal` costs on disk. What a mode buys is measured by
//! killing a node that has the default journal.

mod bursts;
mod full_load;
mod interval;
mod journal;
mod on_schedule;
mod subject;

use std::time::Duration;

use clap::ValueEnum;
use serde::Serialize;

use super::Bench;
use super::server::Journal;
use crate::error::Result;
use crate::measure::bench::flags::Mode;
use crate::measure::drill::gap::{CLIENTS, Gap};
use crate::measure::drill::until_signal;
use crate::measure::loadgen::lists::Verification;
use crate::measure::loadgen::report::chart::{Chart, bar_table, overview};
use crate::measure::loadgen::report::{Section, grouped};

const QUESTION: &str = "What does persistence cost on this machine?";

/// The results of this part.
#[derive(Debug, Clone, PartialEq, Serialize)]
pub(super) struct Persistence {
    #[serde(flatten)]
    full_load: full_load::FullLoad,
    on_schedule: Vec<on_schedule::Row>,
    bursts: Vec<bursts::Row>,
    journal: Vec<journal::Row>,
    restarts: Vec<Gap>,
}

pub(super) fn measure(bench: &Bench, verification: &mut Verification) -> Result<Persistence> {
    let (mut modes, mut restarts) = ([&bench.flags.modes[..], &[Mode::Off]].concat(), Vec::new());
    modes.sort_unstable();
    modes.dedup();
    let mut journal = Vec::new();
    let on_schedule = on_schedule::measure(bench, &modes, &mut journal, verification)?;
    for &mode in &modes {
        let name = format!("killed-{}", mode.name());
        let server = bench.start(&name, mode)?;
        let (session, port) = (server.session.clone(), server.session.server.address.port());
        let restart = || {
            drop(server);
            bench.start_on(&name, mode, Journal::OnDisk, port, false)
        };
        let beats = if bench.flags.quick { Duration::from_millis(300) } else { Duration::from_secs(5) };
        let gap = bench.runtime.block_on(until_signal(Gap::measure(mode.name(), session, beats, restart)))?;
        if mode != Mode::Off {
            verification.registered += u64::from(CLIENTS);
            verification.missing += u64::from(gap.missing);
        }
        restarts.push(gap);
    }
    let bursts = bursts::measure(bench, &modes, &mut journal, verification)?;
    // This comes last, because the disk is still busy with its data for a while.
    let full_load = full_load::measure(bench, &modes, verification)?;
    Ok(Persistence { full_load, on_schedule, bursts, journal, restarts })
}

/// Returns an added latency for a table. Storing makes no change faster, so a negative one is noise, and becomes a dash.
fn unless_noise(added_ms: f64) -> f64 {
    if added_ms < 0.0 { f64::NAN } else { added_ms }
}

fn meaning(mode: Mode) -> &'static str {
    match mode {
        Mode::Synced => "survives a power cut (default)",
        Mode::Written => "survives a kill",
        Mode::Interval => "may lose the last 0.1 s",
        Mode::Off => "stores nothing",
    }
}

impl Persistence {
    /// Returns the answer at a glance, as a part of the HTML page and as text. The disk syncs in `sync_ms`.
    pub(super) fn overview(&self, sync_ms: f64) -> (Chart, String) {
        let costs = self.on_schedule.iter().map(|row| {
            let lag = if row.keeps_up { "" } else { " (can't keep up)" };
            let [median, slowest] = [row.added_p50_ms, row.added_p99_ms].map(unless_noise);
            let values = vec![median, slowest, row.cpu_percent, row.written_bytes_per_s / 1e6];
            (format!("{} per s, {}{lag}", grouped(row.target_per_s), row.mode), row.mode, values)
        });
        let head = [
            ("changes", "Changes,\ndurability mode"),
            ("added ms, median", "Added latency,\nmedian (ms)"),
            ("added ms, 99 %", "Added latency,\n99th percentile (ms)"),
            ("% of a core", "CPU time\n(% of a core)"),
            ("MB written per s", "Disk writes\n(MB per second)"),
        ];
        let title = format!("What storing each change costs, on a disk that syncs in {sync_ms:.2} ms");
        let legend: Vec<_> = Mode::value_variants().iter().map(|mode| (mode.name(), meaning(*mode))).collect();
        let costs = bar_table(&title, &legend, &head, costs);
        let gaps = self.restarts.iter().map(|gap| (gap.mode.to_owned(), gap.mode, vec![gap.gap_ms / 1e3]));
        let head = [
            ("after kill -9", "Durability mode"),
            ("s without complete lists", "Time until the lists are complete (s)"),
        ];
        overview(QUESTION, [costs, bar_table("What it buys after kill -9", &[], &head, gaps)])
    }

    pub(super) fn sections(&self) -> impl Iterator<Item = Section> {
        [bursts::section(&self.bursts), self.full_load.section()].into_iter().chain(journal::section(&self.journal))
    }

    /// Says how sharp the figures are, and sums them up for the safest mode that was measured.
    pub(super) fn remarks(&self) -> Vec<String> {
        let [stored, .., off] = &self.restarts[..] else { return vec![self.full_load.remark()] };
        let usual = |mode| self.on_schedule.iter().rfind(|row| row.mode == mode && row.target_per_s <= 100.0);
        let sentence = usual(stored.mode).zip(usual(off.mode)).map(|(own, base)| {
            let cost = match (own.added_p50_ms, own.cpu_percent - base.cpu_percent) {
                (ms @ 0.005.., cpu @ 0.05..) => format!("adds {ms:.2} ms to a change and takes {cpu:.1} % of a core"),
                (ms @ 0.005.., _) => format!("adds {ms:.2} ms to a change"),
                _ => "delays a change by less than this run can measure".into(),
            };
            let (mode, rate, gap, long_gap) = (own.mode, own.target_per_s, stored.gap_ms / 1e3, off.gap_ms / 1e3);
            format!(
                "On this disk, at {rate} changes per second, the mode {mode} {cost}, and the lists are complete \
                 {gap:.2} s after a kill instead of {long_gap:.2} s."
            )
        });
        [self.full_load.remark()].into_iter().chain(sentence).collect()
    }
}
