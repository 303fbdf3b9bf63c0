//! Compares a node's processor time for a request with that of a bare server. The bare server gets the same requests,
//! and answers all of them with a copy of one answer of the node.

use serde::Serialize;

use super::Program;
use crate::error::Result;
use crate::measure::bench::Bench;
use crate::measure::bench::flags::Mode;
use crate::measure::bench::processor::Stopwatch;
use crate::measure::bench::server::Server;
use crate::measure::load::flags::Scenario;
use crate::measure::loadgen::fleet::RequestKind;
use crate::measure::loadgen::generator::{Generator, Until};
use crate::measure::loadgen::lists::Verification;
use crate::measure::loadgen::report::chart::spread_chart;
use crate::measure::loadgen::report::{Section, Table, figure};
use crate::measure::loadgen::stats::{Spread, median};
use crate::measure::loadgen::workload::Workload;

const PREFIX: &str = "nacre-bench-light";

const NOTES: &[&str] = &[
    "`us` is the processor time of the server per request. The bare server is hyper alone, with a constant answer of \
     the same size. `bare over it` would be 1 for a node that adds nothing; `lowest` and `highest` are single rounds.",
    "The synced changes register new instances and deregister them again.",
];

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
enum Task {
    Beat,
    List,
    GrpcQuery,
    SyncedChange,
}

impl Task {
    const ALL: [Self; 4] = [Self::Beat, Self::List, Self::GrpcQuery, Self::SyncedChange];

    fn kind(self) -> RequestKind {
        match self {
            Self::Beat => RequestKind::BeatLight,
            Self::List | Self::GrpcQuery => RequestKind::List,
            Self::SyncedChange => RequestKind::Register,
        }
    }

    fn name(self) -> &'static str {
        match self {
            Self::Beat => "beat",
            Self::List => "list",
            Self::GrpcQuery => "gRPC query",
            Self::SyncedChange => "synced change",
        }
    }
}

/// The processor time of one program for one type of request.
#[derive(Debug, Clone, PartialEq, Serialize)]
pub(super) struct Row {
    task: Task,
    program: Program,
    answer_bytes: usize,
    /// Microseconds per request in each round.
    cpu_us: Vec<f64>,
    bare_cpu_us: Vec<f64>,
    /// The time of the bare server divided by that of the program in the same round.
    bare_over_program: Spread,
}

/// A server, the generator that sends it the requests of one task, and its processor time per request in each round.
struct Subject<'a> {
    server: &'a Server,
    generator: Generator,
    cpu_us: Vec<f64>,
}

/// Measures one task after the other. Within a task, the servers take turns.
pub(super) fn measure(bench: &Bench, verification: &mut Verification) -> Result<Vec<Row>> {
    let (services, instances) = (bench.flags.services, bench.flags.services * bench.flags.instances);
    let mut nodes = Vec::new();
    for program in Program::all(bench) {
        let server = program.start(bench, "requests", Mode::Synced)?;
        let permanent = bench.populate(&server, PREFIX, services, instances)?;
        nodes.push((server, permanent));
    }
    let mut rows = Vec::new();
    let Some((node, permanent)) = nodes.first() else { return Ok(rows) };
    for task in Task::ALL {
        let answer = bench.runtime.block_on(node.answer(&permanent.fleet, task.kind(), task == Task::GrpcQuery))?;
        let bare = Server::bare_with(&bench.folder.path().join("bare-light"), &answer, task == Task::GrpcQuery)?;
        let servers = nodes.iter().map(|(server, _)| server).chain([&bare]);
        let mut subjects = servers.map(|server| Subject::new(bench, server, task)).collect::<Result<Vec<_>>>()?;
        for _ in 0..bench.flags.rounds {
            subjects.iter_mut().try_for_each(|subject| subject.measure(bench, task))?;
        }
        let bare_cpu_us = subjects.pop().map(|bare| bare.cpu_us).unwrap_or_default();
        for (program, Subject { server, generator, cpu_us }) in Program::all(bench).iter().zip(subjects) {
            if task == Task::SyncedChange {
                verification.add(bench.verify(server, &generator));
            }
            rows.push(Row {
                task,
                program: *program,
                answer_bytes: answer.len(),
                bare_over_program: Spread::of(bare_cpu_us.iter().zip(&cpu_us).map(|(bare, own)| bare / own)),
                cpu_us,
                bare_cpu_us: bare_cpu_us.clone(),
            });
        }
    }
    nodes.iter().for_each(|(server, permanent)| verification.add(bench.verify(server, permanent)));
    Ok(rows)
}

impl<'a> Subject<'a> {
    fn new(bench: &Bench, server: &'a Server, task: Task) -> Result<Self> {
        let (services, instances) = (bench.flags.services, bench.flags.services * bench.flags.instances);
        let generator = match task {
            Task::Beat | Task::List => bench.generator(server, PREFIX, services, instances),
            Task::GrpcQuery => bench.generator(server, PREFIX, services, instances).over_grpc()?,
            Task::SyncedChange => bench.temporary_generator(server),
        };
        Ok(Self { server, generator, cpu_us: Vec::new() })
    }

    fn measure(&mut self, bench: &Bench, task: Task) -> Result<()> {
        let time = bench.flags.seconds;
        let (workload, time) = match task {
            Task::Beat => (Workload::Scenario(Scenario::BeatLight), time),
            Task::List | Task::GrpcQuery => (Workload::Scenario(Scenario::List), time),
            // The deregistrations take the other half of the time.
            Task::SyncedChange => (Workload::RegisterAll, time / 2),
        };
        let stopwatch = Stopwatch::start(self.server.id());
        let mut requests = bench.run(&mut self.generator, workload, Until::After(time), task.name())?.total().good;
        if task == Task::SyncedChange {
            requests += bench.run(&mut self.generator, Workload::DeregisterAll, Until::Done, task.name())?.total().good;
        }
        self.cpu_us.push(stopwatch.used_us() / requests as f64);
        Ok(())
    }
}

pub(super) fn section(rows: &[Row]) -> Section {
    let mut table = Table::new(&["request", "answer bytes", "us", "bare us", "bare over it", "lowest", "highest"]);
    let mut bars = Vec::new();
    for row in rows {
        let name = format!("{}, {}", row.task.name(), row.program.name());
        let mut cells = vec![name.clone(), figure(row.answer_bytes as f64, 0)];
        cells.extend([&row.cpu_us, &row.bare_cpu_us].map(|rounds| figure(median(rounds.iter().copied()), 1)));
        cells.extend(row.bare_over_program.cells());
        table.row(cells);
        bars.push((name, row.bare_over_program));
    }
    let charts = vec![spread_chart("Processor time of the bare server over that of the node", &bars)];
    Section { heading: "Processor time for a request".into(), charts, table, notes: NOTES }
}
