//! Measures requests per second, latency, processor time and written bytes for each type of request. For comparison, it
//! also measures a bare server: an HTTP server that answers every request with `ok`.

use std::time::Duration;

use serde::Serialize;

use super::Bench;
use super::processor::{Sample, Stopwatch};
use super::server::{Server, number_after};
use crate::error::Result;
use crate::measure::bench::flags::Mode;
use crate::measure::load::flags::Scenario;
use crate::measure::loadgen::client::{Connection, Request};
use crate::measure::loadgen::fleet::RequestKind;
use crate::measure::loadgen::generator::{Generator, Until};
use crate::measure::loadgen::lists::Verification;
use crate::measure::loadgen::report::chart::bar_chart;
use crate::measure::loadgen::report::{Section, Table, figure};
use crate::measure::loadgen::stats::median;
use crate::measure::loadgen::workload::Workload;
use crate::os::task::erased;

/// Number of open web console pages that the task [`Task::WatchedBeat`] simulates.
const CONSOLE_PAGES: u32 = 5;

const NOTES: &[&str] = &[
    "`of bare` is the rate as a share of the rate of a bare hyper server in the same round. That server answers every \
     registration with a constant.",
    "`server us` and `load us` are the processor times per request of the server and of this tool. Both share the same \
     cores.",
    "A `watched beat` is a beat while five pages of the web console are open. `mixed` has the requests of real clients in \
     their usual proportions. Tasks that write nothing are measured in one mode only. All modes have a minimal \
     journal in memory.",
];
const WRITE_NOTES: &[&str] = &[
    "`bytes` are those that the process has written to the disk, including compactions. Rows, batches and fdatasync \
     calls are the server's own figures.",
];

/// A task of the benchmark: it measures one type of requests.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
enum Task {
    Beat,
    WatchedBeat,
    List,
    /// Register instances that the server knows already.
    Reregister,
    /// Register new instances.
    Register,
    /// Deregister the instances that [`Task::Register`] has registered.
    Deregister,
    Mixed,
}

impl Task {
    const ALL: [Self; 7] =
        [Self::Beat, Self::WatchedBeat, Self::List, Self::Reregister, Self::Register, Self::Deregister, Self::Mixed];

    fn name(self) -> &'static str {
        match self {
            Self::Beat => "beat",
            Self::WatchedBeat => "watched beat",
            Self::List => "list",
            Self::Reregister => "reregister",
            Self::Register => "register",
            Self::Deregister => "deregister",
            Self::Mixed => "mixed",
        }
    }
}

/// The results of a single measurement with one server and one type of requests. Values that are not available are
/// `NaN`.
struct Measurement {
    sample: Sample,
    load_cpu_us: f64,
    written_bytes: f64,
    rows_per_batch: f64,
    syncs: f64,
}

/// A row of the report: the results for one server and one type of requests. Each measurement is repeated several
/// times, and the numbers are medians.
#[derive(Debug, Clone, PartialEq, Serialize)]
struct Row {
    task: Task,
    /// The durability mode of the server. The value is `bare` for the HTTP server that nacre is compared with.
    mode: &'static str,
    rate_per_s: f64,
    /// The requests per second in each repetition of the measurement.
    rates_per_s: Vec<f64>,
    /// The requests per second, divided by the rate of a minimal HTTP server that answers every request with `ok`.
    share_of_bare: f64,
    p50_ms: f64,
    p99_ms: f64,
    server_cpu_us_per_request: f64,
    load_cpu_us_per_request: f64,
    written_bytes_per_change: f64,
    rows_per_batch: f64,
    syncs_per_change: f64,
}

/// The results of all measurements. The first row belongs to a minimal HTTP server that nacre is compared with. It
/// answers every request with `ok`.
#[derive(Debug, Clone, PartialEq, Serialize)]
pub(super) struct Rates {
    rows: Vec<Row>,
}

/// One of the servers that are compared, with its registered instances and its results.
struct Subject {
    /// The durability mode of the server. `None` means the minimal HTTP server that nacre is compared with.
    mode: Option<Mode>,
    server: Server,
    /// The load generator for instances that stay registered during the whole benchmark.
    permanent: Generator,
    /// The load generator that measures registrations and deregistrations. It registers new instances first, and then
    /// deregisters the same instances.
    temporary: Generator,
    measurements: Vec<(Task, Measurement)>,
}

/// Starts one server for each durability mode, and a bare server that answers every request with `ok`. Measures these
/// servers in turn in several rounds, so that a change of the machine's speed affects all of them equally.
pub(super) fn measure(bench: &Bench, verification: &mut Verification) -> Result<Rates> {
    let mut subjects = vec![Subject::new(bench, None)?];
    for mode in &bench.flags.modes {
        subjects.push(Subject::new(bench, Some(*mode))?);
    }
    for _ in 0..bench.flags.rounds {
        for task in Task::ALL {
            for (index, subject) in subjects.iter_mut().enumerate() {
                let is_measured = match task {
                    Task::Register => true,
                    Task::Deregister | Task::Mixed => index > 0,
                    // These requests write nothing to the disk, so it is enough to measure them in one durability mode.
                    Task::Beat | Task::WatchedBeat | Task::List | Task::Reregister => index == 1,
                };
                if is_measured {
                    subject.measure(bench, task)?;
                }
            }
        }
    }
    for subject in subjects.iter().filter(|subject| subject.mode.is_some()) {
        verification.add(bench.verify(&subject.server, &subject.permanent));
        verification.add(bench.verify(&subject.server, &subject.temporary));
    }
    let bare = subjects.first().map(|bare| bare.rates(Task::Register)).unwrap_or_default();
    let rows = Task::ALL.iter().flat_map(|task| subjects.iter().filter_map(|subject| subject.row(*task, &bare)));
    let mut rows: Vec<Row> = rows.collect();
    rows.sort_by_key(|row| row.mode != "bare");
    Ok(Rates { rows })
}

impl Subject {
    fn new(bench: &Bench, mode: Option<Mode>) -> Result<Self> {
        let server = match mode {
            Some(mode) => bench.start_to_compare(mode.name(), mode)?,
            None => Server::bare(&bench.folder.path().join("bare"))?,
        };
        let flags = &bench.flags;
        let temporary = bench.temporary_generator(&server);
        let instances = flags.services * flags.instances;
        let permanent = bench.populate(&server, "nacre-bench-permanent", flags.services, instances)?;
        Ok(Self { mode, server, permanent, temporary, measurements: Vec::new() })
    }

    fn name(&self) -> &'static str {
        self.mode.map_or("bare", Mode::name)
    }

    /// Measures one type of requests, such as heartbeats, and stores the results.
    fn measure(&mut self, bench: &Bench, task: Task) -> Result<()> {
        let timed = Until::After(bench.flags.seconds);
        let (generator, workload, until) = match task {
            Task::Register => (&mut self.temporary, Workload::RegisterAll, timed),
            Task::Deregister => (&mut self.temporary, Workload::DeregisterAll, Until::Done),
            Task::Beat | Task::WatchedBeat => (&mut self.permanent, Workload::Scenario(Scenario::BeatLight), timed),
            Task::List => (&mut self.permanent, Workload::Scenario(Scenario::List), timed),
            Task::Reregister => (&mut self.permanent, Workload::Scenario(Scenario::Register), timed),
            Task::Mixed => (&mut self.permanent, Workload::Scenario(Scenario::Mixed), timed),
        };
        let (before, own, mut changes) = (counters(bench, &self.server), Stopwatch::start(std::process::id()), 0.0);
        let name = format!("{}, {}", task.name(), self.mode.map_or("bare", Mode::name));
        let sample = Sample::take(&self.server, || {
            let console = (task == Task::WatchedBeat).then(|| bench.runtime.spawn(erased(watch_console(&self.server))));
            let stats = bench.run(generator, workload, until, &name)?;
            console.inspect(|console| console.abort());
            let kinds = [RequestKind::Register, RequestKind::Deregister].map(|kind| stats.requests.get(&kind));
            changes = kinds.into_iter().flatten().map(|stats| stats.good).sum::<u64>() as f64;
            if changes > 0.0 && self.mode.is_some() {
                bench.let_nodes_write();
            }
            Ok(stats)
        })?;
        let (load_cpu_us, written_bytes) = (own.used_us() / sample.requests, sample.written_bytes / changes);
        let [rows, batches, syncs] = counters(bench, &self.server);
        let (rows_per_batch, syncs) = ((rows - before[0]) / (batches - before[1]), (syncs - before[2]) / changes);
        self.measurements.push((task, Measurement { sample, load_cpu_us, written_bytes, rows_per_batch, syncs }));
        if task == Task::Mixed {
            // When the time was over, some of the simulated clients were restarting. Their instances are missing.
            bench.run(&mut self.permanent, Workload::RegisterAll, Until::Done, "registering permanent instances")?;
        }
        Ok(())
    }

    /// Returns all measurements of one type of requests.
    fn results(&self, task: Task) -> impl Iterator<Item = &Measurement> + Clone {
        self.measurements.iter().filter(move |(done, _)| *done == task).map(|(_, measurement)| measurement)
    }

    fn rates(&self, task: Task) -> Vec<f64> {
        self.results(task).map(|measurement| measurement.sample.rate).collect()
    }

    /// Returns the report's row for one type of requests, or `None` if the server was not measured with this type.
    /// `bare` contains the requests per second of the minimal HTTP server that nacre is compared with.
    fn row(&self, task: Task, bare: &[f64]) -> Option<Row> {
        self.results(task).next()?;
        let middle = |value: fn(&Measurement) -> f64| median(self.results(task).map(value));
        let rates_per_s = self.rates(task);
        Some(Row {
            task,
            mode: self.name(),
            rate_per_s: median(rates_per_s.iter().copied()),
            share_of_bare: median(rates_per_s.iter().zip(bare).map(|(rate, bare)| rate / bare)),
            rates_per_s,
            p50_ms: middle(|result| result.sample.latency.p50_ms),
            p99_ms: middle(|result| result.sample.latency.p99_ms),
            server_cpu_us_per_request: middle(|result| result.sample.cpu_us / result.sample.requests),
            load_cpu_us_per_request: middle(|result| result.load_cpu_us),
            written_bytes_per_change: middle(|result| result.written_bytes),
            rows_per_batch: middle(|result| result.rows_per_batch),
            syncs_per_change: middle(|result| result.syncs),
        })
    }
}

/// Requests the overview page of the web console as often as five open browser pages do. Each of them refreshes itself
/// every 2 s.
fn watch_console(server: &Server) -> impl Future<Output = ()> + use<> {
    let mut connection = Connection::new(&server.session, super::TIMEOUT);
    async move {
        loop {
            tokio::time::sleep(Duration::from_secs(2) / CONSOLE_PAGES).await;
            // Ignore the answer. The request is only sent to give the server the same work as an open browser page.
            let _ = connection.send(&Request::get("/")).await;
        }
    }
}

/// Returns the rows, batches and fdatasync calls of a server's store so far. Those of the bare server are `NaN`.
fn counters(bench: &Bench, server: &Server) -> [f64; 3] {
    let metrics = bench.runtime.block_on(server.get("/actuator/prometheus")).unwrap_or_default();
    ["nacre_store_batch_rows_sum ", "nacre_store_batch_rows_count ", "nacre_store_sync_seconds_count "]
        .map(|name| number_after(&metrics, name))
}

impl Rates {
    /// Returns the report's sections about the speed of requests and about writes to the disk.
    pub(super) fn sections(&self) -> [Section; 2] {
        let mut rates = Table::new(&[
            "task, mode",
            "per s",
            "lowest",
            "highest",
            "of bare",
            "p50 ms",
            "p99 ms",
            "server us",
            "load us",
        ]);
        let mut writes = Table::new(&["task, mode", "bytes per change", "rows per batch", "fdatasync per change"]);
        let name = |row: &Row| format!("{}, {}", row.task.name(), row.mode);
        for row in &self.rows {
            let lowest = row.rates_per_s.iter().copied().fold(f64::INFINITY, f64::min);
            let highest = row.rates_per_s.iter().copied().fold(0.0, f64::max);
            rates.row(vec![
                name(row),
                figure(row.rate_per_s, 0),
                figure(lowest, 0),
                figure(highest, 0),
                figure(row.share_of_bare, 2),
                figure(row.p50_ms, 2),
                figure(row.p99_ms, 2),
                figure(row.server_cpu_us_per_request, 1),
                figure(row.load_cpu_us_per_request, 1),
            ]);
        }
        let changes = || self.rows.iter().filter(|row| matches!(row.task, Task::Register | Task::Deregister));
        for row in changes().filter(|row| row.mode != "bare") {
            writes.row(vec![
                name(row),
                figure(row.written_bytes_per_change, 0),
                figure(row.rows_per_batch, 1),
                figure(row.syncs_per_change, 3),
            ]);
        }
        let bars = |value: fn(&Row) -> f64| self.rows.iter().map(|row| (name(row), value(row))).collect::<Vec<_>>();
        let charts = vec![
            bar_chart("Requests per second", &bars(|row| row.rate_per_s)),
            bar_chart("99th percentile of the latency in ms", &bars(|row| row.p99_ms)),
        ];
        let bytes: Vec<_> = changes().map(|row| (name(row), row.written_bytes_per_change)).collect();
        [
            Section { heading: "Rates and latencies".into(), charts, table: rates, notes: NOTES },
            Section {
                heading: "Writes to the disk".into(),
                charts: vec![bar_chart("Bytes written per change", &bytes)],
                table: writes,
                notes: WRITE_NOTES,
            },
        ]
    }
}
