//! Counts the instructions that a node executes for each kind of request.
//!
//! Processor times differ by a tenth from run to run, which hides every small gain. Counts agree within a few per cent,
//! even on a busy machine. The node runs under valgrind's `callgrind`, which counts all of its threads, but not the
//! kernel. The bare server gets the same requests, and answers them with a copy of one answer of the node.

use std::sync::Arc;
use std::time::{Duration, Instant};

use serde::{Deserialize, Serialize};

use super::callgrind::Counted;
use super::configurations::publish;
use super::lightness::Program;
use super::server::Server;
use super::{Bench, TIMEOUT, fleet};
use crate::error::{Error, Result};
use crate::measure::bench::flags::Mode;
use crate::measure::load::flags::Scenario;
use crate::measure::loadgen::configurations::ConfigRequest;
use crate::measure::loadgen::fleet::{Fleet, RequestKind};
use crate::measure::loadgen::generator::{Generator, Until};
use crate::measure::loadgen::lists::Verification;
use crate::measure::loadgen::report::{Section, Table, figure};
use crate::measure::loadgen::workload::Workload;

const PREFIX: &str = "nacre-bench-counted";
/// A node has at most this many services of each use, and this many configurations.
const MAX_SERVICES: u32 = 100;
/// The number of counted requests of each kind, without and with `--quick`. The journal takes all of these changes.
const REQUESTS: (u64, u64) = (4_000, 100);

const NOTES: &[&str] = &[
    "The counts cover all threads of a node in the mode `synced`, until its journal has every change. They leave out the \
     kernel. The bare server is hyper alone, with a constant answer of the same size.",
];

#[derive(Clone, Copy)]
enum Load {
    /// A scenario, with the request whose answer the bare server copies.
    Naming(Scenario, RequestKind),
    Configurations(ConfigRequest),
}

/// One kind of request.
#[derive(Clone, Copy)]
struct Task {
    name: &'static str,
    uses_grpc: bool,
    load: Load,
}

const CHANGES: Load = Load::Naming(Scenario::Churn, RequestKind::Deregister);
const LISTS: Load = Load::Naming(Scenario::List, RequestKind::List);
const TASKS: [Task; 10] = [
    Task { name: "heartbeat", uses_grpc: false, load: Load::Naming(Scenario::BeatLight, RequestKind::BeatLight) },
    Task { name: "full heartbeat", uses_grpc: false, load: Load::Naming(Scenario::BeatFull, RequestKind::BeatFull) },
    Task { name: "list", uses_grpc: false, load: LISTS },
    Task { name: "list", uses_grpc: true, load: LISTS },
    Task { name: "read", uses_grpc: false, load: Load::Configurations(ConfigRequest::Read) },
    Task { name: "read", uses_grpc: true, load: Load::Configurations(ConfigRequest::Read) },
    Task { name: "change", uses_grpc: false, load: CHANGES },
    Task { name: "change", uses_grpc: true, load: CHANGES },
    Task { name: "publication", uses_grpc: false, load: Load::Configurations(ConfigRequest::Publish) },
    Task { name: "publication", uses_grpc: true, load: Load::Configurations(ConfigRequest::Publish) },
];

/// The instructions for one request of one kind. A count that was not taken is `NaN`.
#[derive(Debug, Clone, PartialEq, Serialize)]
pub(super) struct Row {
    request: &'static str,
    protocol: &'static str,
    nacre: f64,
    baseline: f64,
    bare: f64,
}

pub(super) fn measure(bench: &Bench, verification: &mut Verification) -> Result<Vec<Row>> {
    let mut rows = Vec::new();
    // Changes leave work behind, such as the pruning of the history. So each kind of them gets new nodes.
    for (number, tasks) in TASKS.chunk_by(|_, next| !next.changes_data()).enumerate() {
        let start = |program: &Program| Node::start(bench, *program, number);
        let nodes = Program::all(bench).iter().map(start).collect::<Result<Vec<_>>>()?;
        for task in tasks {
            rows.push(task.measure(bench, &nodes, verification)?);
        }
        nodes.iter().for_each(|node| verification.add(bench.verify(&node.counted.server, &node.permanent)));
    }
    Ok(rows)
}

/// A node of one program, with instances that stay registered.
struct Node {
    program: Program,
    counted: Counted,
    permanent: Generator,
}

impl Node {
    fn start(bench: &Bench, program: Program, number: usize) -> Result<Self> {
        bench.check_stop()?;
        bench.progress.show(format!("starting {} under callgrind", program.name()));
        let folder = bench.folder.path().join(format!("{}-counted-{number}", program.name()));
        let counted = Counted::nacre(program.file(bench), &folder, Mode::Synced)?;
        let services = bench.flags.services.min(MAX_SERVICES);
        let permanent = bench.populate(&counted.server, PREFIX, services, services * bench.flags.instances)?;
        Ok(Self { program, counted, permanent })
    }
}

impl Task {
    fn protocol(self) -> &'static str {
        if self.uses_grpc { "gRPC" } else { "HTTP" }
    }

    fn changes_data(self) -> bool {
        matches!(self.load, Load::Naming(Scenario::Churn, _) | Load::Configurations(ConfigRequest::Publish))
    }

    /// Returns the instances that the requests are about. Changes leave the permanent ones alone.
    fn fleet(self, bench: &Bench) -> Fleet {
        let services = bench.flags.services.min(MAX_SERVICES);
        let prefix = if self.changes_data() { "nacre-bench-changed" } else { PREFIX };
        fleet(prefix, services, services * bench.flags.instances)
    }

    fn generator(self, bench: &Bench, server: &Server) -> Result<Generator> {
        let fleet = self.fleet(bench);
        // A gRPC connection holds one instance of a service.
        let connections = bench.flags.connections.max(bench.flags.instances).min(fleet.instances);
        let generator = Generator::new(&server.session, fleet, bench.settings(connections), &bench.stop);
        if self.uses_grpc { generator.over_grpc() } else { Ok(generator) }
    }

    fn measure(self, bench: &Bench, nodes: &[Node], verification: &mut Verification) -> Result<Row> {
        let mut row =
            Row { request: self.name, protocol: self.protocol(), nacre: f64::NAN, baseline: f64::NAN, bare: f64::NAN };
        if let (Load::Naming(_, kind), Some(Node { counted, .. })) = (self.load, nodes.first()) {
            let fleet = Arc::new(self.fleet(bench));
            let answer = bench.runtime.block_on(counted.server.answer(&fleet, kind, self.uses_grpc))?;
            let folder = bench.folder.path().join("bare-counted");
            row.bare =
                self.count(bench, ("bare", &Counted::bare(&bench.program, &folder, &answer, self.uses_grpc)?), None)?;
        }
        for Node { program, counted, .. } in nodes {
            let count = self.count(bench, (program.name(), counted), Some(verification))?;
            match program {
                Program::Nacre => row.nacre = count,
                Program::Baseline => row.baseline = count,
            }
        }
        Ok(row)
    }

    /// Returns the instructions for one request. Only a node gets a `verification`, since the bare server keeps nothing.
    fn count(
        self,
        bench: &Bench,
        (program, counted): (&str, &Counted),
        verification: Option<&mut Verification>,
    ) -> Result<f64> {
        let name = format!("{program}-{}-{}", self.name.replace(' ', "-"), self.protocol());
        let server = &counted.server;
        let has_entries = self.changes_data() && verification.is_some();
        match self.load {
            Load::Naming(scenario, _) => {
                let mut generator = self.generator(bench, server)?;
                let send = |until| bench.run(&mut generator, Workload::Scenario(scenario), until, &name).map(drop);
                let count = count_requests(bench, (&name, counted), has_entries, send)?;
                verification.into_iter().for_each(|all| all.add(bench.verify(server, &generator)));
                Ok(count)
            }
            Load::Configurations(kind) => {
                let session = if self.uses_grpc { server.grpc_session() } else { server.session.clone() };
                let generator = publish(bench, &session, bench.flags.services.min(MAX_SERVICES))?;
                let send = |until: Until| {
                    let (stats, _) = generator.measure(kind, until.into(), &bench.progress)?;
                    bench.check_stop()?;
                    stats.faultless(&name).map(drop)
                };
                count_requests(bench, (&name, counted), has_entries, send)
            }
        }
    }
}

/// Warms a server up, and counts the instructions for each request after that. If the requests are changes that
/// `have_entries`, the count lasts until the journal has them all.
fn count_requests(
    bench: &Bench,
    (name, counted): (&str, &Counted),
    have_entries: bool,
    mut send: impl FnMut(Until) -> Result<()>,
) -> Result<f64> {
    let requests = if bench.flags.quick { REQUESTS.1 } else { REQUESTS.0 };
    let last_entry = || have_entries.then(|| bench.runtime.block_on(last_entry(&counted.server))).transpose();
    send(Until::Count(requests / 4))?;
    let before = last_entry()?;
    counted.reset()?;
    send(Until::Count(requests))?;
    let after = last_entry()?;
    let instructions = counted.read(bench.profiles.as_ref().map(|folder| folder.join(name)).as_deref())?;
    if let Some(entries) = after.zip(before).map(|(after, before)| after - before).filter(|count| *count < requests) {
        return Err(Error::Unavailable(format!("{name}: the journal has only {entries} of {requests} changes")));
    }
    Ok(instructions as f64 / requests as f64)
}

/// Returns the id of the journal's last entry. The journal catches up with all changes before it answers.
async fn last_entry(node: &Server) -> Result<u64> {
    #[derive(Deserialize)]
    struct Page {
        last: u64,
    }
    let began = Instant::now();
    // Under callgrind, the journal can be busy for longer than its readers wait.
    let text = loop {
        match node.get("/v1/journal?pageSize=1").await {
            Err(_) if began.elapsed() < TIMEOUT => tokio::time::sleep(Duration::from_millis(100)).await,
            answer => break answer?,
        }
    };
    let page = serde_json::from_str(&text).map_err(|error| Error::Unavailable(format!("the journal: {error}")));
    page.map(|Page { last }| last)
}

pub(super) fn section(rows: &[Row]) -> Section {
    let mut table = Table::new(&["request", "nacre", "bare", "times bare", "baseline", "of the baseline"]);
    for Row { request, protocol, nacre, baseline, bare } in rows {
        let figures = [(*nacre, 0), (*bare, 0), (nacre / bare, 2), (*baseline, 0), (nacre / baseline, 2)];
        let cells = figures.map(|(number, decimals)| figure(number, decimals));
        table.row([format!("{request}, {protocol}")].into_iter().chain(cells).collect());
    }
    Section { heading: "Instructions for a request".into(), charts: Vec::new(), table, notes: NOTES }
}
