//! Counts the instructions that a node executes for each kind of request.
//!
//! Processor times differ by a tenth from run to run, which hides every small gain. Counts agree within a few per cent,
//! even on a busy machine. The node runs under valgrind's `callgrind`, which counts all of its threads, but not the
//! kernel. The bare server gets the same requests, and answers them with a copy of one answer of the node.

use serde::{Deserialize, Serialize};

use super::callgrind::Counted;
use super::configurations::publish;
use super::lightness::Program;
use super::server::Server;
use super::{Bench, fleet};
use crate::cli::bench::flags::Mode;
use crate::cli::load::flags::Scenario;
use crate::cli::loadgen::configurations::ConfigRequest;
use crate::cli::loadgen::fleet::RequestKind;
use crate::cli::loadgen::generator::{Generator, Until};
use crate::cli::loadgen::lists::Verification;
use crate::cli::loadgen::report::{Section, Table, figure};
use crate::cli::loadgen::workload::Workload;
use crate::error::{Error, Result};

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
    Task { name: "publication", uses_grpc: false, load: Load::Configurations(ConfigRequest::Publish) },
    Task { name: "publication", uses_grpc: true, load: Load::Configurations(ConfigRequest::Publish) },
    // This comes last, because the node stays busy with the instances after their connections have ended.
    Task { name: "change", uses_grpc: true, load: CHANGES },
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
    let services = bench.flags.services.min(MAX_SERVICES);
    let mut nodes = Vec::new();
    for program in Program::all(bench) {
        bench.progress.show(format!("starting {} under callgrind", program.name()));
        let folder = bench.folder.path().join(format!("{}-counted", program.name()));
        let node = Counted::nacre(program.file(bench), &folder, Mode::Synced)?;
        let permanent = bench.populate(&node.server, PREFIX, services, services * bench.flags.instances)?;
        nodes.push((program.name(), node, permanent));
    }
    let mut rows = Vec::new();
    for task in TASKS {
        let (mut counts, mut bare) = (Vec::new(), f64::NAN);
        if let (Load::Naming(_, kind), Some((_, node, _))) = (task.load, nodes.first()) {
            let generator = task.generator(bench, &node.server)?;
            let answer = bench.runtime.block_on(node.server.answer(&generator.fleet, kind, task.uses_grpc))?;
            let folder = bench.folder.path().join("bare-counted");
            let server = Counted::bare(&bench.program, &folder, &answer, task.uses_grpc)?;
            bare = task.count(bench, ("bare", &server), None)?;
        }
        for (name, node, _) in &nodes {
            counts.push(task.count(bench, (name, node), Some(verification))?);
        }
        let [nacre, baseline] = [0, 1].map(|at| counts.get(at).copied().unwrap_or(f64::NAN));
        rows.push(Row { request: task.name, protocol: task.protocol(), nacre, baseline, bare });
    }
    nodes.iter().for_each(|(_, node, permanent)| verification.add(bench.verify(&node.server, permanent)));
    Ok(rows)
}

impl Task {
    fn protocol(self) -> &'static str {
        if self.uses_grpc { "gRPC" } else { "HTTP" }
    }

    fn changes_data(self) -> bool {
        matches!(self.load, Load::Naming(Scenario::Churn, _) | Load::Configurations(ConfigRequest::Publish))
    }

    fn generator(self, bench: &Bench, server: &Server) -> Result<Generator> {
        let services = bench.flags.services.min(MAX_SERVICES);
        let prefix = if self.changes_data() { format!("{PREFIX}-{}", self.protocol()) } else { PREFIX.to_owned() };
        let fleet = fleet(&prefix, services, services * bench.flags.instances);
        // A gRPC connection holds one instance of a service.
        let connections = bench.flags.connections.max(bench.flags.instances).min(fleet.instances);
        let generator = Generator::new(&server.session, fleet, bench.settings(connections), &bench.stop);
        if self.uses_grpc { generator.over_grpc() } else { Ok(generator) }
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

/// Warms a server up, and counts the instructions for each request after that. If the requests are changes that `have
/// entries`, the count lasts until the journal has them all.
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
    let text = node.get("/v1/journal?pageSize=1").await?;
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
