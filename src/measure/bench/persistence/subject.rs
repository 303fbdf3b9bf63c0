//! Starts the nodes that are compared, and gives each its turns under a load.

use std::time::Duration;

use super::interval::Interval;
use crate::error::Result;
use crate::measure::bench::flags::Mode;
use crate::measure::bench::processor::{Sample, Stopwatch};
use crate::measure::bench::server::{Journal, Server, written_bytes};
use crate::measure::bench::{Bench, fleet};
use crate::measure::load::flags::Scenario;
use crate::measure::loadgen::fleet::Fleet;
use crate::measure::loadgen::generator::{Generator, Pace, Until};
use crate::measure::loadgen::lists::Verification;
use crate::measure::loadgen::stats::{Latencies, Spread, median};
use crate::measure::loadgen::workload::Workload;

/// Each client has one instance in each of at most this many services.
const MAX_SERVICES: u32 = 10;
const CHURN: Workload = Workload::Scenario(Scenario::Churn);

pub(super) struct Node {
    pub(super) mode: Mode,
    pub(super) journal: Journal,
    pub(super) server: Server,
}

impl Node {
    /// Starts a node in each of `modes`, with the same `journal`. A last one in the mode `on_disk` has it on disk.
    pub(super) fn all(
        bench: &Bench,
        name: &str,
        modes: &[Mode],
        journal: Journal,
        on_disk: Option<Mode>,
    ) -> Result<Vec<Self>> {
        let kinds = modes.iter().map(|mode| (*mode, journal)).chain(on_disk.zip(Some(Journal::OnDisk)));
        let start = |(at, (mode, journal))| {
            Ok(Self { mode, journal, server: bench.start_on(&format!("{name}-{at}"), mode, journal, 0, true)? })
        };
        kinds.enumerate().map(start).collect()
    }

    /// Returns how many entries the journal has recorded, or `NaN` if the node doesn't tell.
    fn entries(&self, bench: &Bench) -> f64 {
        let page = bench.runtime.block_on(self.server.get("/v1/journal?pageSize=1")).unwrap_or_default();
        let page: serde_json::Value = serde_json::from_str(&page).unwrap_or_default();
        page.get("last").and_then(serde_json::Value::as_f64).unwrap_or(f64::NAN)
    }
}

/// The counters of a node after its warm-up.
pub(super) struct Warm {
    entries: f64,
    pub(super) stopwatch: Stopwatch,
    pub(super) written_bytes: f64,
}

/// A node, the generator of one load for it, and the results so far.
pub(super) struct Subject<'a> {
    pub(super) node: &'a Node,
    generator: Generator,
    pub(super) warm: Warm,
    pub(super) slices: Vec<Sample>,
    pub(super) latencies: Latencies,
}

/// The load of one slice.
#[derive(Clone, Copy)]
pub(super) struct Turn<'a> {
    pub(super) name: &'a str,
    pub(super) pace: Pace,
    /// The slice is also charged for what its node does in this time after the load.
    pub(super) rest: Duration,
}

impl<'a> Subject<'a> {
    /// Connects clients to each node, and lets them register the instances that they hold on average.
    pub(super) fn all(bench: &Bench, nodes: &'a [Node], protocol: &str, clients: u32) -> Result<Vec<Self>> {
        let services = bench.flags.services.min(MAX_SERVICES);
        let fleet = fleet(&format!("nacre-bench-{protocol}-{clients}"), services, services * clients);
        Self::with_fleet(bench, nodes, protocol, clients, &fleet)
    }

    /// Like [`all`](Self::all), for clients that share the instances of `fleet`.
    pub(super) fn with_fleet(
        bench: &Bench,
        nodes: &'a [Node],
        protocol: &str,
        clients: u32,
        fleet: &Fleet,
    ) -> Result<Vec<Self>> {
        let connect = |node: &'a Node| {
            let generator = Generator::new(&node.server.session, fleet.clone(), bench.settings(clients), &bench.stop);
            let mut generator = if protocol == "gRPC" { generator.over_grpc()? } else { generator };
            bench.run(&mut generator, CHURN, Until::Count(fleet.instances.into()), "warming up")?;
            Ok((node, generator))
        };
        let connected: Vec<_> = nodes.iter().map(connect).collect::<Result<_>>()?;
        bench.let_nodes_write();
        let subject = |(node, generator): (&'a Node, Generator)| {
            let id = node.server.id();
            let warm = Warm {
                entries: node.entries(bench),
                stopwatch: Stopwatch::start(id),
                written_bytes: written_bytes(id),
            };
            Self { node, generator, warm, slices: Vec::new(), latencies: Latencies::default() }
        };
        Ok(connected.into_iter().map(subject).collect())
    }

    fn take_turn(&mut self, bench: &Bench, Turn { name, pace, rest }: Turn<'_>) -> Result<()> {
        bench.progress.show(name);
        self.slices.push(Sample::take(&self.node.server, || {
            let stats = bench.run(&mut self.generator, CHURN, pace, name)?;
            if pace.rate.is_some() {
                self.latencies.merge(&stats.total().latencies);
            }
            bench.pause(rest)?;
            Ok(stats)
        })?);
        Ok(())
    }

    pub(super) fn verify(&self, bench: &Bench) -> Verification {
        bench.verify(&self.node.server, &self.generator)
    }

    pub(super) fn median(&self, value: fn(&Sample) -> f64) -> f64 {
        median(self.slices.iter().map(value))
    }

    pub(super) fn changes(&self) -> f64 {
        self.slices.iter().map(|slice| slice.requests).sum()
    }

    /// Returns how much of the load the journal has recorded. The node must have had no other load.
    pub(super) fn entries_per_change(&self, bench: &Bench) -> f64 {
        (self.node.entries(bench) - self.warm.entries) / self.changes()
    }

    pub(super) fn rates(&self) -> Vec<f64> {
        self.slices.iter().map(|slice| slice.rate).collect()
    }

    /// Compares the rate of all slices together with that of `base`.
    pub(super) fn ratio_to(&self, base: &Self) -> Interval {
        Interval::of(&self.rates(), &base.rates())
    }

    /// Returns the rate as a share of that of `off` in the same round.
    pub(super) fn share_of(&self, off: &Self) -> Spread {
        Spread::of(self.slices.iter().zip(&off.slices).map(|(own, off)| own.rate / off.rate))
    }

    /// Returns the median latency, less that of `off` in the same round.
    pub(super) fn added_ms(&self, off: &Self) -> Spread {
        Spread::of(self.slices.iter().zip(&off.slices).map(|(own, off)| own.latency.p50_ms - off.latency.p50_ms))
    }
}

/// Measures one slice of each subject, in the given order.
pub(super) fn take_turns<'s, 'a: 's>(
    bench: &Bench,
    order: impl IntoIterator<Item = &'s mut Subject<'a>>,
    turn: Turn<'_>,
) -> Result<()> {
    order.into_iter().try_for_each(|subject| subject.take_turn(bench, turn))
}
