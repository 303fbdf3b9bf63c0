//! Times every feature through every interface, on a small and on a large node.
//!
//! An answer of the same size should cost both nodes the same. `table.txt` lists the operations, [`table`] reads it, and a
//! test fails if it lacks a route, a type of gRPC requests or a command.

mod clients;
mod population;
mod table;
#[cfg(test)]
mod tests;

use std::time::{Duration, Instant};

use serde::Serialize;

use self::clients::Clients;
use self::table::{Line, Operation};
#[cfg(test)]
pub(crate) use self::tests::assert_coverage;
use super::Bench;
use super::processor::Stopwatch;
use super::server::{self, Server};
use crate::error::{Error, Result};
use crate::measure::bench::flags::Mode;
use crate::measure::loadgen::report::{Section, Table, figure, grouped};
use crate::measure::loadgen::stats::median;

/// The numbers of instances on the two nodes, without and with `--quick`.
const SIZES: ([u32; 2], [u32; 2]) = ([1_000, 100_000], [200, 300]);
/// After its first run, an operation is repeated for this time, at least once and at most this often.
const SPAN: Duration = Duration::from_millis(200);
const MAX_RUNS: usize = 15;
/// A node goes on working for a moment after its answer.
const AFTERMATH: Duration = Duration::from_millis(1);
/// The report names an operation if the large node needs this many times as long for the same answer, and this many ms more.
const GROWTH: (f64, f64) = (3.0, 0.3);

const NOTES: &[&str] = &[
    "The times are medians of the node's processor time, or the whole time of a command that asks no node. The first run \
     on the large node is shown too, because it may build an index. A node has a tenth as many services and \
     configurations as instances, and a hundredth as many gRPC clients.",
];

/// What all operations have cost.
#[derive(Debug, Serialize)]
pub(super) struct Operations {
    /// The numbers of instances on the small and on the large node.
    instances: [u32; 2],
    rows: Vec<Row>,
}

#[derive(Debug, Serialize)]
struct Row {
    interface: &'static str,
    operation: String,
    small: Cost,
    large: Cost,
}

#[derive(Debug, Clone, Copy, Serialize)]
struct Cost {
    ms: f64,
    first_ms: f64,
    /// The size of the answers, or of what the commands have printed.
    bytes: usize,
}

pub(super) fn measure(bench: &Bench) -> Result<Operations> {
    let (lines, instances) = (table::read()?, if bench.flags.quick { SIZES.1 } else { SIZES.0 });
    let (small, large) = (measure_node(bench, &lines, instances[0])?, measure_node(bench, &lines, instances[1])?);
    let operations =
        lines.iter().filter_map(|line| if let Line::Time(operation) = line { Some(operation) } else { None });
    let row =
        |(one, (small, large)): (&Operation, _)| Row { interface: one.interface, operation: one.name(), small, large };
    Ok(Operations { instances, rows: operations.zip(small.into_iter().zip(large)).map(row).collect() })
}

fn measure_node(bench: &Bench, lines: &[Line], instances: u32) -> Result<Vec<Cost>> {
    let name = format!("operations-{instances}");
    let (home, mut command) = (bench.folder.path().join(&name), server::command(&bench.program));
    command.envs([("NACOS_NAMING_DNS_ENABLED", "true"), ("NACOS_NAMING_DNS_PORT", "0")]);
    command.envs(
        lines.iter().filter_map(|line| if let Line::Set(name, value) = line { Some((name, value)) } else { None }),
    );
    let server = Server::nacre(command, &home, Mode::Written, 0, true)?;
    bench.progress.show(format!("registering {} instances", grouped(instances.into())));
    let applications = bench.runtime.block_on(population::fill(&server, instances))?;
    bench.pause(bench.flags.rest)?;
    let mut clients = bench.runtime.block_on(Clients::connect(&server, &bench.program, &home))?;
    let mut costs = Vec::new();
    for line in lines {
        bench.check_stop()?;
        match line {
            Line::Define(name, text) => clients.define(name, text),
            Line::Prepare(step) => drop(bench.runtime.block_on(clients.perform(&[step]))?),
            Line::Time(operation) => {
                bench.progress.show(format!("{} instances: {}", grouped(instances.into()), operation.name()));
                costs.push(time(bench, &server, &mut clients, operation)?);
            }
            Line::Set(..) | Line::Omit(_) => {}
        }
    }
    if applications.have_lost_a_connection() {
        return Err(Error::Unavailable("a gRPC client has lost its connection".into()));
    }
    bench.discard(server, &name);
    Ok(costs)
}

fn time(bench: &Bench, server: &Server, clients: &mut Clients, operation: &Operation) -> Result<Cost> {
    let mut run = || {
        let (stopwatch, began) = (Stopwatch::start(server.id()), Instant::now());
        let bytes = bench.runtime.block_on(clients.perform(&operation.steps))?;
        if !operation.asks_node() {
            return Ok::<_, Error>((began.elapsed().as_secs_f64() * 1e3, bytes));
        }
        std::thread::sleep(AFTERMATH);
        Ok((stopwatch.used_us() / 1e3, bytes))
    };
    let (first_ms, bytes) = run()?;
    let (began, mut times) = (Instant::now(), vec![run()?.0]);
    while !bench.flags.quick && began.elapsed() < SPAN && times.len() < MAX_RUNS {
        times.push(run()?.0);
    }
    Ok(Cost { ms: median(times), first_ms, bytes })
}

impl Row {
    /// Whether the large node takes much longer for about the same answer.
    fn grows(&self) -> bool {
        self.large.bytes < self.small.bytes * 3 / 2 + 100 && self.large.ms > GROWTH.0 * self.small.ms + GROWTH.1
    }
}

impl Operations {
    /// Returns one table for each interface.
    pub(super) fn sections(&self) -> Vec<Section> {
        let [small, large] = self.instances.map(|count| grouped(count.into()));
        let section = |rows: &[Row]| {
            let mut table =
                Table::new(&["operation", "ms small", "ms large", "ratio", "first", "bytes small", "bytes large"]);
            for Row { operation, small, large, .. } in rows {
                let times = [small.ms, large.ms, large.ms / small.ms, large.first_ms].map(|value| figure(value, 2));
                let sizes = [small.bytes, large.bytes].map(|bytes| grouped(bytes as f64));
                table.row([operation.clone()].into_iter().chain(times).chain(sizes).collect());
            }
            let interface = rows.first().map_or("", |row| row.interface);
            let heading = format!("Operations with {small} and {large} instances: {interface}");
            Section { heading, charts: Vec::new(), table, notes: NOTES }
        };
        self.rows.chunk_by(|one, next| one.interface == next.interface).map(section).collect()
    }

    /// Returns a sentence for each operation whose cost grows while its answer doesn't.
    pub(super) fn remarks(&self) -> impl Iterator<Item = String> {
        self.rows.iter().filter(|row| row.grows()).map(|Row { interface, operation, small, large }| {
            format!(
                "The same answer costs {:.2} ms instead of {:.2} ms on the large node: {interface}, {operation}",
                large.ms, small.ms
            )
        })
    }
}
