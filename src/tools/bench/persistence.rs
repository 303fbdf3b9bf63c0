//! Answers the question "what does persistence cost on this machine?".
//!
//! Clients register and deregister instances as fast as a node answers: one client and many, over HTTP and over gRPC.
//! One client shows how long a change waits for the disk. Many clients show how much of the throughput is left when
//! their changes share the writes. A node in each durability mode takes turns with one in the mode `off`, and each
//! result is divided by that of `off` in the same round.

use serde::Serialize;

use super::Bench;
use super::processor::Stopwatch;
use super::server::Server;
use crate::config::flags::{Mode, Scenario};
use crate::error::Result;
use crate::tools::generator::{Generator, Until};
use crate::tools::lists::Verification;
use crate::tools::report::chart::{Chart, overview, spread_chart};
use crate::tools::report::{Section, Table, figure};
use crate::tools::stats::{LatencySummary, Spread, median};
use crate::tools::workload::Workload;

const QUESTION: &str = "What does persistence cost on this machine?";
/// Each client has one instance in each of at most this many services. More would only prolong the cleaning up.
const MAX_SERVICES: u32 = 100;
/// A measurement takes this fraction of `--seconds`, because there are so many of them.
const TIME_DIVISOR: u32 = 4;

const NOTES: &[&str] = &[
    "A change is the registration or the deregistration of an instance. `of off` is the rate as a share of that of the \
     mode `off` in the same round; `lowest` and `highest` are single rounds. `added ms` is how much longer the median \
     change takes than with `off`, and `server us` is the processor time of the node per change.",
];

/// The results of one mode, with one protocol and one number of clients. Single numbers are medians of the rounds.
#[derive(Debug, Clone, PartialEq, Serialize)]
struct Row {
    mode: &'static str,
    protocol: &'static str,
    clients: u32,
    changes_per_s: Spread,
    share_of_off: Spread,
    p50_ms: f64,
    p99_ms: f64,
    /// The median latency, less that of the mode `off` in the same round.
    added_ms: Spread,
    server_cpu_us_per_change: f64,
}

/// The results of this part.
#[derive(Debug, Clone, PartialEq, Serialize)]
pub(super) struct Persistence {
    /// The length of one measurement.
    seconds: f64,
    rows: Vec<Row>,
}

struct Round {
    rate: f64,
    latency: LatencySummary,
    cpu_us: f64,
}

/// A node, the generator of its changes, and the results so far.
struct Subject<'a> {
    mode: Mode,
    server: &'a Server,
    generator: Generator,
    rounds: Vec<Round>,
}

pub(super) fn measure(bench: &Bench, verification: &mut Verification) -> Result<Persistence> {
    let mut modes = [&bench.flags.modes[..], &[Mode::Off]].concat();
    modes.sort_unstable();
    modes.dedup();
    let mut nodes = Vec::new();
    for mode in modes {
        let folder = bench.folder.path().join(format!("persistence-{}", mode.name()));
        nodes.push((mode, Server::nacre_with_grpc(&bench.program, &folder, mode)?));
    }
    let (mut counts, mut rows) = (vec![1, bench.flags.connections], Vec::new());
    counts.dedup();
    for clients in counts {
        for protocol in ["HTTP", "gRPC"] {
            rows.extend(compare(bench, &nodes, (protocol, clients), verification)?);
        }
    }
    Ok(Persistence { seconds: (bench.flags.seconds / TIME_DIVISOR).as_secs_f64(), rows })
}

/// Measures all nodes with one protocol and one number of clients. The last node has the mode `off`.
fn compare(
    bench: &Bench,
    nodes: &[(Mode, Server)],
    (protocol, clients): (&'static str, u32),
    verification: &mut Verification,
) -> Result<Vec<Row>> {
    let (services, prefix) = (bench.flags.services.min(MAX_SERVICES), format!("nacre-bench-{protocol}-{clients}"));
    let mut subjects = Vec::new();
    for (mode, server) in nodes {
        let generator = Generator::new(
            &server.session,
            super::fleet(&prefix, services, services * clients),
            bench.settings(clients),
            &bench.stop,
        );
        let generator = if protocol == "gRPC" { generator.over_grpc()? } else { generator };
        subjects.push(Subject { mode: *mode, server, generator, rounds: Vec::new() });
    }
    for _ in 0..bench.flags.rounds {
        for Subject { mode, server, generator, rounds } in &mut subjects {
            let name = format!("changes over {protocol}, {}", mode.name());
            // Without the instances of the last round, every request is a real change.
            bench.run(generator, Workload::DeregisterAll, Until::Done, &name)?;
            let (stopwatch, time) = (Stopwatch::start(server.id()), bench.flags.seconds / TIME_DIVISOR);
            let stats = bench.run(generator, Workload::Scenario(Scenario::Churn), Until::After(time), &name)?;
            let (used_us, total) = (stopwatch.used_us(), stats.total());
            let (rate, latency) = (stats.per_second(total.good), total.latencies.summary());
            rounds.push(Round { rate, latency, cpu_us: used_us / total.good as f64 });
        }
    }
    for Subject { server, generator, .. } in &mut subjects {
        verification.add(bench.verify(server, generator));
        bench.run(generator, Workload::DeregisterAll, Until::Done, "deregistering")?;
    }
    let off = subjects.last().map_or(&[][..], |off| &off.rounds);
    let row = |Subject { mode, rounds, .. }: &Subject<'_>| {
        let pairs = || rounds.iter().zip(off);
        Row {
            mode: mode.name(),
            protocol,
            clients,
            changes_per_s: Spread::of(rounds.iter().map(|round| round.rate)),
            share_of_off: Spread::of(pairs().map(|(own, off)| own.rate / off.rate)),
            p50_ms: median(rounds.iter().map(|round| round.latency.p50_ms)),
            p99_ms: median(rounds.iter().map(|round| round.latency.p99_ms)),
            added_ms: Spread::of(pairs().map(|(own, off)| own.latency.p50_ms - off.latency.p50_ms)),
            server_cpu_us_per_change: median(rounds.iter().map(|round| round.cpu_us)),
        }
    };
    Ok(subjects.iter().map(row).collect())
}

impl Row {
    fn load(&self) -> String {
        format!("{} client{} over {}", self.clients, if self.clients == 1 { "" } else { "s" }, self.protocol)
    }
}

impl Persistence {
    /// Returns the answer at a glance, as a part of the HTML page and as text.
    pub(super) fn overview(&self) -> (Chart, String) {
        let stored: Vec<&Row> = self.rows.iter().filter(|row| row.mode != Mode::Off.name()).collect();
        let groups = || stored.chunk_by(|a, b| a.load() == b.load());
        let Some(first) = groups().next() else { return Default::default() };
        let mut table = Table::new(&["mode"]);
        let mut charts = Vec::new();
        for group in groups() {
            let load = group.first().map(|row| row.load()).unwrap_or_default();
            let cell = |row: &&Row| {
                let [share, lowest, highest] = row.share_of_off.cells();
                (row.mode, format!("{share} ({lowest} to {highest})"))
            };
            table.column(load.clone(), group.iter().map(cell));
            let bars: Vec<_> = group.iter().map(|row| (row.mode.to_owned(), row.share_of_off)).collect();
            charts.push(spread_chart(&load, &bars));
        }
        let added: Vec<_> =
            first.iter().map(|row| format!("{:.2} ms with {}", row.added_ms.median, row.mode)).collect();
        let sentences = [
            format!("Storing prolongs a single change over HTTP by {}.", added.join(", ")),
            "These are the changes per second as a share of those with the mode off (lowest to highest round):"
                .to_owned(),
        ];
        let text = format!("\n{QUESTION}\n\n{}\n\n{}\n", sentences.join("\n"), table.text());
        (overview(QUESTION, &sentences, &charts), text)
    }

    pub(super) fn section(&self) -> Section {
        let columns =
            ["load, mode", "per s", "of off", "lowest", "highest", "p50 ms", "added ms", "p99 ms", "server us"];
        let mut table = Table::new(&columns);
        for row in &self.rows {
            let mut cells = vec![format!("{}, {}", row.load(), row.mode), figure(row.changes_per_s.median, 0)];
            cells.extend(row.share_of_off.cells());
            cells.extend([row.p50_ms, row.added_ms.median, row.p99_ms].map(|ms| figure(ms, 2)));
            cells.push(figure(row.server_cpu_us_per_change, 1));
            table.row(cells);
        }
        let heading = format!("Changes in each durability mode, in rounds of {} s", self.seconds);
        Section { heading, charts: Vec::new(), table, notes: NOTES }
    }
}
