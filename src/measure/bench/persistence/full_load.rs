//! Measures how much of the throughput of the mode `off` each mode keeps.
//!
//! One client shows how long a change waits for the disk, and many show what is left when their changes share the
//! writes. In a round, one load goes to each node for one short *slice*, in random order. The load with the widest
//! interval gets the next round. The *control* is a second node in the mode `off`, whose true ratio is 1.

use std::time::{Duration, Instant};

use serde::Serialize;

use super::interval::{CONFIDENCE, GOAL, Interval, MIN_PAIRS};
use super::subject::{Node, Subject, Turn, take_turns};
use crate::error::Result;
use crate::measure::bench::Bench;
use crate::measure::bench::flags::Mode;
use crate::measure::bench::server::Journal;
use crate::measure::loadgen::generator::Until;
use crate::measure::loadgen::lists::Verification;
use crate::measure::loadgen::report::{Section, Table, figure, grouped};
use crate::measure::loadgen::stats::Spread;

/// The run ends after this many times `--seconds`, and after three minutes at the latest.
const LIMIT: (u32, Duration) = (90, Duration::from_secs(180));
/// A slice takes this fraction of `--seconds`, and at least this time.
const SLICE: (u32, Duration) = (80, Duration::from_millis(10));
/// A slice is longer for each so many clients, because every client should get several answers in it.
const CLIENTS_PER_SLICE: u32 = 256;
const NOTES: &[&str] = &["`of off` is the rate as a share of that of `off`. `server us` is CPU time per change."];

/// The results of one mode under one load. Spreads and single numbers are medians of the slices.
#[derive(Debug, Clone, PartialEq, Serialize)]
struct Row {
    mode: &'static str,
    protocol: &'static str,
    clients: u32,
    changes_per_s: Spread,
    slices_per_s: Vec<f64>,
    share_of_off: Spread,
    ratio: Interval,
    p50_ms: f64,
    p99_ms: f64,
    added_ms: Spread,
    server_cpu_us_per_change: f64,
}

#[derive(Debug, Clone, PartialEq, Serialize)]
pub(super) struct FullLoad {
    /// The length of a slice of one client.
    seconds: f64,
    took_s: f64,
    confidence: f64,
    is_sharp: bool,
    rows: Vec<Row>,
    controls: Vec<Row>,
}

pub(super) fn measure(bench: &Bench, modes: &[Mode], verification: &mut Verification) -> Result<FullLoad> {
    let flags = &bench.flags;
    let nodes = Node::all(bench, "full-load", &[modes, &[Mode::Off]].concat(), Journal::Minimal, None)?;
    let (mut loads, mut rng) = (Vec::new(), fastrand::Rng::with_seed(flags.seed));
    for clients in std::collections::BTreeSet::from([1, flags.connections]) {
        for protocol in ["HTTP", "gRPC"] {
            let subjects = Subject::all(bench, &nodes, protocol, clients)?;
            loads.push(Load { protocol, clients, subjects, rows: Vec::new() });
        }
    }
    let limit = if flags.quick { Duration::ZERO } else { LIMIT.1.min(flags.seconds * LIMIT.0) };
    let (began, slice) = (Instant::now(), SLICE.1.max(flags.seconds / SLICE.0));
    while let Some(load) = loads.iter_mut().max_by_key(|load| load.need(flags.rounds as usize)) {
        if load.rounds() >= flags.rounds as usize && (load.is_sharp() || began.elapsed() >= limit) {
            break;
        }
        let name = format!("full load, {} of at most {} s", began.elapsed().as_secs(), limit.as_secs());
        let until = Until::After(slice * load.clients.div_ceil(CLIENTS_PER_SLICE));
        // A wait for the late writes would be most of the run.
        let turn = Turn { name: &name, pace: until.into(), rest: Duration::ZERO };
        let mut order: Vec<_> = load.subjects.iter_mut().collect();
        rng.shuffle(&mut order);
        take_turns(bench, order, turn)?;
        let [.., off, _] = &load.subjects[..] else { break };
        load.rows = load.subjects.iter().map(|own| Row::new(load.protocol, load.clients, own, off)).collect();
    }
    let (took_s, is_sharp) = (began.elapsed().as_secs_f64(), loads.iter().all(Load::is_sharp));
    let (mut rows, mut controls) = (Vec::new(), Vec::new());
    for mut load in loads {
        load.subjects.iter().for_each(|subject| verification.add(subject.verify(bench)));
        controls.extend(load.rows.pop().map(|row| Row { mode: "control", ..row }));
        rows.extend(load.rows);
    }
    Ok(FullLoad { seconds: slice.as_secs_f64(), took_s, confidence: CONFIDENCE, is_sharp, rows, controls })
}

/// One kind of load on all nodes. The last two subjects and rows are those of `off` and of the control.
struct Load<'a> {
    protocol: &'static str,
    clients: u32,
    subjects: Vec<Subject<'a>>,
    rows: Vec<Row>,
}

impl Load<'_> {
    fn rounds(&self) -> usize {
        self.subjects.first().map_or(0, |subject| subject.slices.len())
    }

    fn is_sharp(&self) -> bool {
        self.rows.iter().all(|row| row.ratio.is_sharp)
    }

    /// Orders the loads by the rounds that they still lack, and then by their widest interval in millionths.
    fn need(&self, rounds: usize) -> (usize, Option<u64>) {
        let widths = self.rows.iter().map(|row| ((row.ratio.high - row.ratio.low) * 1e6) as u64);
        (rounds.max(MIN_PAIRS).saturating_sub(self.rounds()), widths.max())
    }
}

impl Row {
    fn new(protocol: &'static str, clients: u32, own: &Subject<'_>, off: &Subject<'_>) -> Self {
        let rates = own.rates();
        Self {
            mode: own.node.mode.name(),
            protocol,
            clients,
            changes_per_s: Spread::of(rates.iter().copied()),
            share_of_off: own.share_of(off),
            ratio: own.ratio_to(off),
            slices_per_s: rates,
            p50_ms: own.median(|slice| slice.latency.p50_ms),
            p99_ms: own.median(|slice| slice.latency.p99_ms),
            added_ms: own.added_ms(off),
            server_cpu_us_per_change: own.median(|slice| slice.cpu_us / slice.requests),
        }
    }

    fn load(&self) -> String {
        let plural = if self.clients == 1 { "" } else { "s" };
        format!("{} client{plural} over {}", grouped(self.clients.into()), self.protocol)
    }
}

impl FullLoad {
    /// Says why the run has ended, and what the controls say about the intervals.
    pub(super) fn remark(&self) -> String {
        let ratios = self.rows.iter().chain(&self.controls).map(|row| row.ratio);
        let widest = ratios.map(|ratio| ratio.high - ratio.estimate).fold(f64::NAN, f64::max);
        let covering = self.controls.iter().filter(|row| (row.ratio.low..=row.ratio.high).contains(&1.0)).count();
        let end = match self.is_sharp {
            _ if widest.is_nan() => return "The run at full load was too short for confidence intervals.".into(),
            true => format!("every interval was within ±{GOAL} after {:.0} s", self.took_s),
            false => format!("the time ran out after {:.0} s, with intervals of up to ±{widest:.3}", self.took_s),
        };
        format!("At full load, {end}. {covering} of {} controls (off against off) include 1.", self.controls.len())
    }

    pub(super) fn section(&self) -> Section {
        let mut table =
            Table::new(&["load, mode", "per s", "of off", Interval::HEAD, "p50 ms", "added ms", "p99 ms", "server us"]);
        let groups = self.rows.chunk_by(|a, b| a.load() == b.load()).zip(&self.controls);
        for row in groups.flat_map(|(group, control)| group.iter().chain([control])) {
            let [ratio, interval] = Interval::cells((row.mode != "off").then_some(row.ratio));
            let (name, rate) = (format!("{}, {}", row.load(), row.mode), grouped(row.changes_per_s.median));
            let times =
                [row.p50_ms, super::unless_noise(row.added_ms.median), row.p99_ms, row.server_cpu_us_per_change];
            table.row([[name, rate, ratio, interval], times.map(|time| figure(time, 2))].concat());
        }
        Section { heading: "Changes at full load".into(), charts: Vec::new(), table, notes: NOTES }
    }
}
