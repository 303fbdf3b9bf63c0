//! Answers the question "what does persistence cost on this machine, and what does it buy?".
//!
//! A change is the registration or the deregistration of an instance. A node in each durability mode takes turns with
//! one in the mode `off`: `on_schedule`, in `bursts`, and at `full_load`. What a mode buys is measured by killing its
//! node.

mod bursts;
mod full_load;
mod interval;
mod on_schedule;

use std::time::Duration;

use serde::Serialize;

use super::processor::Sample;
use super::server::Server;
use super::{Bench, fleet};
use crate::cli::bench::flags::Mode;
use crate::cli::drill::gap::{CLIENTS, Gap};
use crate::cli::drill::until_signal;
use crate::cli::load::flags::Scenario;
use crate::cli::loadgen::fleet::Fleet;
use crate::cli::loadgen::generator::{Generator, Pace, Until};
use crate::cli::loadgen::lists::Verification;
use crate::cli::loadgen::report::chart::{Chart, bar_table, overview};
use crate::cli::loadgen::report::{Section, grouped};
use crate::cli::loadgen::stats::{Latencies, Spread, median};
use crate::cli::loadgen::workload::Workload;
use crate::error::Result;

const QUESTION: &str = "What does persistence cost on this machine?";
/// Each client has one instance in each of at most this many services.
const MAX_SERVICES: u32 = 10;
const CHURN: Workload = Workload::Scenario(Scenario::Churn);

/// The results of this part.
#[derive(Debug, Clone, PartialEq, Serialize)]
pub(super) struct Persistence {
    #[serde(flatten)]
    full_load: full_load::FullLoad,
    on_schedule: Vec<on_schedule::Row>,
    bursts: Vec<bursts::Row>,
    restarts: Vec<Gap>,
}

pub(super) fn measure(bench: &Bench, verification: &mut Verification) -> Result<Persistence> {
    let (mut modes, mut restarts) = ([&bench.flags.modes[..], &[Mode::Off]].concat(), Vec::new());
    modes.sort_unstable();
    modes.dedup();
    let on_schedule = on_schedule::measure(bench, &modes, verification)?;
    for &mode in &modes {
        let name = format!("killed-{}", mode.name());
        let server = bench.start(&name, mode)?;
        let (session, port) = (server.session.clone(), server.session.server.address.port());
        let restart = || {
            drop(server);
            bench.start_on(&name, mode, port, false)
        };
        let beats = if bench.flags.quick { Duration::from_millis(300) } else { Duration::from_secs(5) };
        let gap = bench.runtime.block_on(until_signal(Gap::measure(mode.name(), session, beats, restart)))?;
        if mode != Mode::Off {
            verification.registered += u64::from(CLIENTS);
            verification.missing += u64::from(gap.missing);
        }
        restarts.push(gap);
    }
    let bursts = bursts::measure(bench, &modes, verification)?;
    // This comes last, because the disk is still busy with its data for a while.
    let full_load = full_load::measure(bench, &modes, verification)?;
    Ok(Persistence { full_load, on_schedule, bursts, restarts })
}

/// Returns an added latency for a table. Storing makes no change faster, so a negative one is noise, and becomes a dash.
fn unless_noise(added_ms: f64) -> f64 {
    if added_ms < 0.0 { f64::NAN } else { added_ms }
}

fn nodes(bench: &Bench, name: &str, modes: &[Mode]) -> Result<Vec<(Mode, Server)>> {
    (0..).zip(modes).map(|(at, mode)| Ok((*mode, bench.start_with_grpc(&format!("{name}-{at}"), *mode)?))).collect()
}

/// A node, the generator of one load for it, and the results so far.
struct Subject<'a> {
    mode: Mode,
    server: &'a Server,
    generator: Generator,
    slices: Vec<Sample>,
    latencies: Latencies,
}

impl<'a> Subject<'a> {
    /// Connects clients to each node, and lets them register the instances that they hold on average.
    fn all(bench: &Bench, nodes: &'a [(Mode, Server)], protocol: &str, clients: u32) -> Result<Vec<Self>> {
        let services = bench.flags.services.min(MAX_SERVICES);
        let fleet = fleet(&format!("nacre-bench-{protocol}-{clients}"), services, services * clients);
        Self::with_fleet(bench, nodes, protocol, clients, &fleet)
    }

    /// Like [`all`](Self::all), for clients that share the instances of `fleet`.
    fn with_fleet(
        bench: &Bench,
        nodes: &'a [(Mode, Server)],
        protocol: &str,
        clients: u32,
        fleet: &Fleet,
    ) -> Result<Vec<Self>> {
        let connect = |(mode, server): &'a (Mode, Server)| {
            let generator = Generator::new(&server.session, fleet.clone(), bench.settings(clients), &bench.stop);
            let mut generator = if protocol == "gRPC" { generator.over_grpc()? } else { generator };
            bench.run(&mut generator, CHURN, Until::Count(fleet.instances.into()), "warming up")?;
            Ok(Self { mode: *mode, server, generator, slices: Vec::new(), latencies: Latencies::default() })
        };
        nodes.iter().map(connect).collect::<Result<_>>().inspect(|_| bench.let_nodes_write())
    }

    fn median(&self, value: fn(&Sample) -> f64) -> f64 {
        median(self.slices.iter().map(value))
    }

    /// Returns the median latency, less that of `off` in the same round.
    fn added_ms(&self, off: &Self) -> Spread {
        Spread::of(self.slices.iter().zip(&off.slices).map(|(own, off)| own.latency.p50_ms - off.latency.p50_ms))
    }
}

/// The load of one slice.
#[derive(Clone, Copy)]
struct Turn<'a> {
    name: &'a str,
    pace: Pace,
    /// The slice is also charged for what its node does in this time after the load.
    rest: Duration,
}

/// Measures one slice of each subject, in random order.
fn take_turns(
    bench: &Bench,
    all: &mut [Subject<'_>],
    Turn { name, pace, rest }: Turn<'_>,
    rng: &mut fastrand::Rng,
) -> Result<()> {
    let mut order: Vec<_> = all.iter_mut().collect();
    rng.shuffle(&mut order);
    bench.progress.show(name);
    for Subject { server, generator, slices, latencies, .. } in order {
        slices.push(Sample::take(server, || {
            let stats = bench.run(generator, CHURN, pace, name)?;
            if pace.rate.is_some() {
                latencies.merge(&stats.total().latencies);
            }
            bench.pause(rest)?;
            Ok(stats)
        })?);
    }
    Ok(())
}

impl Persistence {
    /// Returns the answer at a glance, as a part of the HTML page and as text.
    pub(super) fn overview(&self) -> (Chart, String) {
        let costs = self.on_schedule.iter().map(|row| {
            let lag = if row.keeps_up { "" } else { " (can't keep up)" };
            let [median, slowest] = [row.added_p50_ms, row.added_p99_ms].map(unless_noise);
            let values = vec![median, slowest, row.cpu_percent, row.written_bytes_per_s / 1e6];
            (format!("{}, {}{lag}", grouped(row.target_per_s), row.mode), row.mode, values)
        });
        let head = ["changes per s", "added ms, median", "added ms, 99 %", "% of a core", "MB written per s"];
        let gaps = self.restarts.iter().map(|gap| (gap.mode.to_owned(), gap.mode, vec![gap.gap_ms / 1e3]));
        overview(QUESTION, [bar_table(&head, costs), bar_table(&["after kill -9", "s without complete lists"], gaps)])
    }

    pub(super) fn sections(&self) -> [Section; 2] {
        [bursts::section(&self.bursts), self.full_load.section()]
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
