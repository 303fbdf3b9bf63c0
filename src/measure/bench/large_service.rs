//! Measures a service with many instances: how long it takes to register one more instance, and how fast clients can
//! read the instance list.

use serde::Serialize;

use super::server::Server;
use super::{Bench, TIMEOUT};
use crate::error::Result;
use crate::measure::load::flags::Scenario;
use crate::measure::loadgen::client::{Connection, Request};
use crate::measure::loadgen::fleet::Fleet;
use crate::measure::loadgen::fleet::RequestKind::{Deregister, Register};
use crate::measure::loadgen::generator::Until;
use crate::measure::loadgen::generator::engine::{Calls, Engine};
use crate::measure::loadgen::report::{Section, Table, figure, grouped};
use crate::measure::loadgen::stats::LatencySummary;
use crate::measure::loadgen::workload::Workload;

/// Number of instances in a small service. The benchmark compares how long a registration takes in a small service and
/// in a very large one.
const SMALL: u32 = 10;

/// The speed of nacre when a service has many instances, as measured by `nacre bench`.
#[derive(Debug, Clone, PartialEq, Serialize)]
pub(super) struct LargeService {
    /// Number of instances that the benchmark registered in one service.
    instances: u32,
    registrations: Vec<Registrations>,
    /// Requests per second for the complete instance list of a service with many instances. No instance changes during
    /// the measurement.
    lists_per_s: f64,
    /// Gigabytes per second that the server sends while clients request the instance list of a service with many
    /// instances.
    list_gb_per_s: f64,
}

/// How long it takes to register an instance in a service that already has many instances, and in a service with few.
#[derive(Debug, Clone, PartialEq, Serialize)]
struct Registrations {
    mode: &'static str,
    large: LatencySummary,
    small: LatencySummary,
}

pub(super) fn measure(bench: &Bench) -> Result<LargeService> {
    let instances = if bench.flags.quick { 1_000 } else { 10_000 };
    let mut result = LargeService { instances, registrations: Vec::new(), lists_per_s: 0.0, list_gb_per_s: 0.0 };
    for mode in &bench.flags.modes {
        let server = bench.start_to_compare(&format!("large-{}", mode.name()), *mode)?;
        let mut large = bench.populate(&server, "nacre-bench-large", 1, instances)?;
        let small = bench.populate(&server, "nacre-bench-small", 1, SMALL)?;
        // Measure list requests in the first durability mode only. The mode makes no difference to them, because the
        // server reads instance lists from memory.
        if result.registrations.is_empty() {
            let (lists, until) = (Workload::Scenario(Scenario::List), Until::After(bench.flags.seconds));
            let stats = bench.run(&mut large, lists, until, "reading the list of a large service")?;
            result.lists_per_s = stats.per_second(stats.total().good);
            result.list_gb_per_s = stats.per_second(stats.total().body_bytes) / 1e9;
        }
        bench.progress.show(format!("registering one more instance, {}", mode.name()));
        let [large, small] = register_in_turn(bench, &server, [&large.fleet, &small.fleet])?;
        result.registrations.push(Registrations { mode: mode.name(), large, small });
    }
    Ok(result)
}

/// Measures how long a registration takes in each of two services. For this purpose, an additional instance is
/// registered and deregistered again and again, in both services in turn.
fn register_in_turn(bench: &Bench, server: &Server, fleets: [&Fleet; 2]) -> Result<[LatencySummary; 2]> {
    let request = |fleet: &Fleet, kind| {
        let mut request = Request::default();
        fleet.write_request(kind, fleet.instances, &mut request);
        ((fleet.instances, kind), request)
    };
    let turn = fleets.map(|fleet| [request(fleet, Register), request(fleet, Deregister)]).concat();
    let calls = vec![Calls::new(Connection::new(&server.session, TIMEOUT), turn.into_iter().cycle())];
    let (_, stats) =
        Engine::new(1, TIMEOUT, &bench.stop).run(calls, Until::After(bench.flags.seconds).into(), |_| {})?;
    let mut kinds = bench.check_stop().and(stats.faultless("registering one more instance"))?.requests;
    Ok(fleets.map(|fleet| kinds.entry((fleet.instances, Register)).or_default().latencies.summary()))
}

impl LargeService {
    /// Returns the report's section about a service with many instances.
    pub(super) fn section(&self) -> Section {
        let (large, small) = (format!("of {}", grouped(self.instances.into())), format!("of {SMALL}"));
        let mut table = Table::new(&[
            "mode",
            &format!("{small}: p50 ms"),
            "p99 ms",
            &format!("{large}: p50 ms"),
            "p99 ms",
            "ratio",
        ]);
        for Registrations { mode, large, small } in &self.registrations {
            let mut cells = vec![(*mode).to_owned()];
            cells.extend([small.p50_ms, small.p99_ms, large.p50_ms, large.p99_ms].map(|ms| figure(ms, 3)));
            cells.push(figure(large.p50_ms / small.p50_ms, 2));
            table.row(cells);
        }
        let heading = format!(
            "Registering one more instance (the list {large} instances is read {} times/s, {:.2} GB/s)",
            grouped(self.lists_per_s),
            self.list_gb_per_s
        );
        Section { heading, charts: Vec::new(), table, notes: &[] }
    }
}
