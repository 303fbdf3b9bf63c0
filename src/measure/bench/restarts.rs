//! Measures how long a server needs to start again after `kill -9`, and how much memory and disk space it uses. This is
//! done with several numbers of instances.

use std::time::Instant;

use serde::{Deserialize, Serialize};

use super::Bench;
use super::machine::disk_bytes;
use super::server::{Server, memory_mib};
use crate::error::{Error, Result};
use crate::measure::bench::flags::Mode;
use crate::measure::loadgen::lists::Verification;
use crate::measure::loadgen::report::chart::bar_chart;
use crate::measure::loadgen::report::{Section, Table, figure, grouped};
use crate::measure::loadgen::stats::median;

const INSTANCES_PER_SERVICE: u32 = 10;

const NOTES: &[&str] = &[
    "`ready` is the time from the start of the process until it is ready for requests, with all instances. `restore` is \
     the part of it in which the store is read, as the server reports it.",
];

/// The results of restarting a server with a certain number of instances.
#[derive(Debug, Clone, PartialEq, Serialize)]
pub(super) struct Restarts {
    instances: u32,
    mode: &'static str,
    #[serde(flatten)]
    pub(super) costs: Costs,
}

/// The time, memory and disk space that a server needs for its data.
#[derive(Debug, Clone, PartialEq, Serialize)]
pub(super) struct Costs {
    /// Milliseconds from the start of the process until it was ready, for each restart.
    pub(super) ready_ms: Vec<f64>,
    /// Median time for reading the store, in milliseconds.
    pub(super) restore_ms: f64,
    /// Bytes of all live rows in the store. A row is live until it is replaced or removed.
    live_bytes: u64,
    /// Disk space that the data folder uses, in bytes.
    pub(super) disk_bytes: u64,
    /// Resident memory of the server, measured some seconds after its last restart.
    pub(super) memory_mib: f64,
}

/// The server's report about reading its store.
#[derive(Debug, Deserialize)]
struct RestoreReport {
    /// Total size of all rows that were read, in bytes.
    bytes: u64,
    time_ms: u64,
    /// A description of the damage in the store; `None` if there was none.
    damage: Option<String>,
}

pub(super) fn measure(bench: &Bench, verification: &mut Verification) -> Result<Vec<Restarts>> {
    bench.flags.scale.iter().map(|instances| measure_size(bench, *instances, verification)).collect()
}

/// Returns the durability mode in which restarts are measured.
pub(super) fn storing_mode(bench: &Bench) -> Mode {
    bench.flags.modes.iter().copied().find(|mode| *mode != Mode::Off).unwrap_or(Mode::Synced)
}

/// Registers this number of instances on a new server, and measures its restarts.
pub(super) fn measure_size(bench: &Bench, instances: u32, verification: &mut Verification) -> Result<Restarts> {
    let (mode, name) = (storing_mode(bench), format!("restarts-{instances}"));
    let mut server = bench.start(&name, mode)?;
    let services = instances.div_ceil(INSTANCES_PER_SERVICE);
    let generator = bench.populate(&server, "nacre-bench-restarts", services, instances)?;
    let costs = restart(bench, &mut server, &name)?;
    // The restarted server must still have everything that it acknowledged before it was killed.
    verification.add(bench.verify(&server, &generator));
    bench.discard(server, &name);
    Ok(Restarts { instances, mode: mode.name(), costs })
}

/// Kills and restarts a server several times. Its data are in the folder `name`. The new server has another port.
pub(super) fn restart(bench: &Bench, server: &mut Server, name: &str) -> Result<Costs> {
    let mode = storing_mode(bench);
    if mode == Mode::Interval {
        // In the durability mode `interval`, changes reach the disk up to 100 ms late. Wait for them, because the
        // server is killed next.
        std::thread::sleep(std::time::Duration::from_millis(500));
    }
    let (mut ready_ms, mut restore_ms, mut live_bytes) = (Vec::new(), Vec::new(), 0);
    for _ in 0..bench.flags.restarts {
        server.kill();
        *server = bench.start(name, mode)?;
        let began = Instant::now();
        bench.runtime.block_on(server.get("/v1/console/health/readiness"))?;
        ready_ms.push((server.start_time + began.elapsed()).as_secs_f64() * 1e3);
        let report = bench.runtime.block_on(server.get("/v1/ns/operator/restore"))?;
        let report: RestoreReport = serde_json::from_str(&report)
            .map_err(|error| Error::Unavailable(format!("the server's restore report can't be read: {error}")))?;
        if let Some(damage) = report.damage {
            return Err(Error::Unavailable(format!("the store was damaged: {damage}")));
        }
        restore_ms.push(report.time_ms as f64);
        live_bytes = report.bytes;
    }
    bench.progress.show("waiting before the memory is read");
    std::thread::sleep(bench.flags.rest);
    let disk_bytes = disk_bytes(&bench.folder.path().join(name).join("data"));
    Ok(Costs { ready_ms, restore_ms: median(restore_ms), live_bytes, disk_bytes, memory_mib: memory_mib(server.id()) })
}

/// Returns the report's section about restarts, memory and disk space.
pub(super) fn section(sizes: &[Restarts]) -> Section {
    let mut table = Table::new(&["instances", "ready ms", "slowest", "restore ms", "live MB", "disk MB", "memory MiB"]);
    let name = |size: &Restarts| format!("{}, {}", grouped(size.instances.into()), size.mode);
    let ready = |size: &Restarts| median(size.costs.ready_ms.iter().copied());
    for size in sizes {
        table.row(vec![
            name(size),
            figure(ready(size), 0),
            figure(size.costs.ready_ms.iter().copied().fold(0.0, f64::max), 0),
            figure(size.costs.restore_ms, 0),
            figure(size.costs.live_bytes as f64 / 1e6, 1),
            figure(size.costs.disk_bytes as f64 / 1e6, 1),
            figure(size.costs.memory_mib, 0),
        ]);
    }
    let bars =
        |value: &dyn Fn(&Restarts) -> f64| sizes.iter().map(|size| (name(size), value(size))).collect::<Vec<_>>();
    let charts = vec![
        bar_chart("Time until ready in ms", &bars(&ready)),
        bar_chart("Memory in MiB", &bars(&|size| size.costs.memory_mib)),
    ];
    Section { heading: "Restarts after kill -9".into(), charts, table, notes: NOTES }
}
