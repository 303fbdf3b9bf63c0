//! Measures the memory and the processor time of nodes in which nothing changes: empty ones, and ones with connected
//! gRPC clients that each hold an instance and send a health check every 5 s.

use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::{Duration, Instant};

use fastrand::Rng;
use futures_util::FutureExt as _;
use serde::Serialize;

use super::Program;
use crate::error::{Error, Result};
use crate::measure::bench::flags::Mode;
use crate::measure::bench::processor::Stopwatch;
use crate::measure::bench::server::{Server, memory_mib};
use crate::measure::bench::{Bench, TIMEOUT, fleet, threads};
use crate::measure::loadgen::crowd::gather;
use crate::measure::loadgen::lists::{Verification, verify};
use crate::measure::loadgen::naming_client::{Duty, NamingClient, Notice};
use crate::measure::loadgen::report::chart::bar_chart;
use crate::measure::loadgen::report::{Section, Table, figure, grouped};
use crate::measure::loadgen::runtime;
use crate::measure::loadgen::workload::Expected;
use crate::os::task::erased;

/// The clients start evenly over the time between two health checks. So their checks arrive evenly, like those of
/// applications that were started at different times.
const START_SPAN: Duration = Duration::from_secs(5);
/// The processor time is measured for two health checks of each client.
const WINDOW: Duration = Duration::from_secs(10);
const INSTANCES_PER_SERVICE: u32 = 10;

const NOTES: &[&str] = &[
    "Each client has its own gRPC connection, holds one instance and sends a health check every 5 s. The figures per \
     client leave out what the empty node needs. `us/s` is microseconds of processor time per second.",
];

/// What one node needs at rest. The figures per client are `NaN` for an empty node.
#[derive(Debug, Clone, PartialEq, Serialize)]
pub(super) struct Row {
    program: Program,
    mode: &'static str,
    clients: u32,
    memory_mib: f64,
    /// Processor time in percent of one core.
    cpu_percent: f64,
    memory_kib_per_client: f64,
    cpu_us_per_client_and_s: f64,
}

/// Measures empty nodes, and then a new node for each program and each number of clients.
pub(super) fn measure(bench: &Bench, verification: &mut Verification) -> Result<Vec<Row>> {
    let mut nodes = Vec::new();
    for mode in [Mode::Synced, Mode::Off] {
        for program in Program::all(bench) {
            nodes.push((*program, mode, program.start(bench, mode.name(), mode)?));
        }
    }
    bench.progress.show("watching empty nodes");
    let mut rows = watch(bench, &nodes, 0)?;
    drop(nodes);
    for clients in &bench.clients {
        for program in Program::all(bench) {
            let mut row = with_clients(bench, *program, *clients, verification)?;
            if let Some(empty) = rows.iter().find(|empty| empty.program == *program) {
                row.memory_kib_per_client = (row.memory_mib - empty.memory_mib) * 1_024.0 / f64::from(*clients);
                row.cpu_us_per_client_and_s = (row.cpu_percent - empty.cpu_percent) * 1e4 / f64::from(*clients);
            }
            rows.push(row);
        }
    }
    Ok(rows)
}

/// Lets nodes come to rest, and then measures them.
fn watch(bench: &Bench, nodes: &[(Program, Mode, Server)], clients: u32) -> Result<Vec<Row>> {
    bench.pause(bench.flags.rest)?;
    let stopwatches: Vec<_> = nodes.iter().map(|(.., server)| Stopwatch::start(server.id())).collect();
    let began = Instant::now();
    bench.pause(if bench.flags.quick { bench.flags.seconds } else { WINDOW })?;
    let rows = nodes.iter().zip(stopwatches).map(|((program, mode, server), stopwatch)| Row {
        program: *program,
        mode: mode.name(),
        clients,
        cpu_percent: stopwatch.used_us() / 1e4 / began.elapsed().as_secs_f64(),
        memory_mib: memory_mib(server.id()),
        memory_kib_per_client: f64::NAN,
        cpu_us_per_client_and_s: f64::NAN,
    });
    Ok(rows.collect())
}

/// How often the clients have registered, and how often they have lost their connections afterwards.
#[derive(Default)]
struct Counts {
    registered: AtomicU32,
    lost: AtomicU32,
}

fn with_clients(bench: &Bench, program: Program, clients: u32, verification: &mut Verification) -> Result<Row> {
    let name = format!("{} clients of {}", grouped(clients.into()), program.name());
    let server = program.start(bench, &clients.to_string(), Mode::Synced)?;
    let (session, counts) = (server.grpc_session(), Arc::new(Counts::default()));
    let fleet = Arc::new(fleet("nacre-bench-resting", clients.div_ceil(INSTANCES_PER_SERVICE), clients));
    // The clients end with this runtime.
    let runtime = runtime(threads())?;
    let span = if bench.flags.quick { bench.flags.seconds } else { START_SPAN };
    let (began, mut rng) = (Instant::now(), Rng::with_seed(bench.flags.seed));
    let start = |number| {
        let (counts, due) = (Arc::clone(&counts), began + span * number / clients);
        let observe = move |notice: Notice<'_>| match notice {
            Notice::Done { .. } => _ = counts.registered.fetch_add(1, Ordering::Relaxed),
            Notice::Disconnected { was_done: true } => _ = counts.lost.fetch_add(1, Ordering::Relaxed),
            _ => {}
        };
        let client = NamingClient::new(session.clone(), fleet.clone(), Duty::Register(number), &mut rng, observe);
        runtime.spawn(erased(tokio::time::sleep_until(due.into()).then(|()| client.run())));
    };
    let look = || (counts.registered.load(Ordering::Relaxed), None);
    runtime.block_on(gather((clients, "register"), (TIMEOUT, &bench.stop, &bench.progress), start, look))?;
    bench.progress.show(format!("watching {name}"));
    let nodes = [(program, Mode::Synced, server)];
    let row = watch(bench, &nodes, clients)?.pop();
    let expected = vec![Expected::Registered; clients as usize];
    verification.add(runtime.block_on(verify(&session, &fleet, &expected, TIMEOUT / 10)));
    let lost = counts.lost.load(Ordering::Relaxed);
    row.filter(|_| lost == 0).ok_or_else(|| Error::Unavailable(format!("{name} have lost {lost} connections")))
}

pub(super) fn section(rows: &[Row]) -> Section {
    let has_baseline = rows.iter().any(|row| row.program == Program::Baseline);
    let columns: &[&str] = if has_baseline { &["figure", "nacre", "baseline", "ratio"] } else { &["figure", "nacre"] };
    let mut table = Table::new(columns);
    let node = |row: &Row| match row.clients {
        0 => format!("empty {}", row.mode),
        clients => format!("{} clients", grouped(clients.into())),
    };
    let mut add = |name: &str, decimals: usize, value: fn(&Row) -> f64| {
        for pair in rows.chunks(if has_baseline { 2 } else { 1 }) {
            let Some(row) = pair.first().filter(|row| !value(row).is_nan()) else { continue };
            let mut cells = vec![format!("{name}: {}", node(row)), figure(value(row), decimals)];
            if let Some(baseline) = pair.get(1).map(value) {
                let ratio = if baseline > 0.0 { value(row) / baseline } else { f64::NAN };
                cells.extend([figure(baseline, decimals), figure(ratio, 2)]);
            }
            table.row(cells);
        }
    };
    add("memory, MiB", 1, |row| row.memory_mib);
    add("memory per client, KiB", 1, |row| row.memory_kib_per_client);
    add("processor time, % of a core", 2, |row| row.cpu_percent);
    add("processor time per client, us/s", 1, |row| row.cpu_us_per_client_and_s);
    let bars = rows.iter().map(|row| (format!("{}, {}", node(row), row.program.name()), row.memory_mib));
    let charts = vec![bar_chart("Memory in MiB", &bars.collect::<Vec<_>>())];
    Section { heading: "A node at rest".into(), charts, table, notes: NOTES }
}
