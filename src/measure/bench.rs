//! Runs `nacre bench`, which measures how fast nacre is on this machine, and how much memory and disk space it uses.
//!
//! The benchmark starts its own servers on the loopback interface. It has these parts:
//!
//! | part | what it measures |
//! |---|---|
//! | `persistence` | the cost of each durability mode compared with `off`, what it buys in a restart, and the cost of the journal |
//! | `rates` | requests per second, latencies, processor time and written bytes |
//! | `restarts` | time to start again, memory and disk space, with several numbers of instances |
//! | `large_service` | registrations and list requests in a service with many instances |
//! | `lightness` | memory and processor time at rest, and processor time for requests; only runs on request |
//! | `instructions` | instructions for each kind of request, counted by valgrind; only runs on request |
//! | `operations` | processor time for every route, request and command, on a small and on a large node; only runs on request |
//! | `configurations` | reads, notifications, memory and restarts with configurations; these only run on request |
//!
//! The benchmark compares nacre's durability modes, which decide how safely a write is stored before it is
//! acknowledged. Some parts also measure a *bare server*, which answers every request with a constant.

mod bare;
mod callgrind;
mod configurations;
pub(crate) mod flags;
mod instructions;
mod large_service;
mod lightness;
pub(crate) mod machine;
pub(crate) mod operations;
mod persistence;
mod processor;
mod rates;
mod restarts;
pub(crate) mod server;

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use serde::Serialize;
use tempfile::TempDir;
use tokio::runtime::Runtime;

use self::server::{Journal, Server};
use crate::error::{Error, Result};
use crate::measure::bench::flags::{BenchFlags, LightnessFlags, Mode, Part};
use crate::measure::loadgen::fleet::{Fleet, MAX_INSTANCES};
use crate::measure::loadgen::generator::{Generator, Load, Pace, Settings, Until};
use crate::measure::loadgen::lists::{Verification, verify};
use crate::measure::loadgen::report::{Progress, Report, Section};
use crate::measure::loadgen::stats::{LatencySummary, LoadStats};
use crate::measure::loadgen::workload::Workload;
use crate::measure::loadgen::{allow_connections, check_system, cores, stop_on_signal};
use crate::model::verdict::Verdict;
use crate::os::{names, process};

/// Longest time to wait for one answer.
const TIMEOUT: Duration = Duration::from_secs(30);
/// More registrations per second than any server can process. The benchmark prepares enough new instances for this
/// rate, so that they don't run out during a measurement.
const MAX_RATE: f64 = 400_000.0;

/// The columns that judge one measurement by another. A quick run is too noisy for them.
const COMPARISONS: [&str; 10] = [
    "of off",
    "of memory",
    "of bare",
    "bare over it",
    "lowest",
    "highest",
    "95 % interval",
    "added ms",
    "ratio",
    "goal",
];
const QUICK: &str = "This quick run only shows that everything works. To compare figures, run without --quick.";

/// Runs `nacre bench`, which measures how fast nacre is on this machine.
///
/// # Errors
/// [`Error::Input`] for invalid flags; other errors when something can't be measured.
pub(crate) fn run(flags: &BenchFlags, lightness: &LightnessFlags) -> Result<Verdict> {
    check_system("bench")?;
    if flags.bare_server {
        match bare::run(lightness)? {}
    }
    check_parts(flags, lightness)?;
    if flags.seconds < Duration::from_millis(50) || flags.seconds > Duration::from_secs(600) {
        return Err(Error::Input("--seconds must be from 50ms to 10m".into()));
    }
    let bench = Bench::new(with_defaults(flags), lightness)?;
    let figures = bench.measure()?;
    let report = figures.report(flags.quick);
    drop(bench);
    report.publish(&figures, flags.json.as_deref(), flags.html.as_deref())
}

/// Refuses flags that none of the chosen parts uses, and parts that can't run on this machine.
fn check_parts(flags: &BenchFlags, lightness: &LightnessFlags) -> Result<()> {
    let [weighs, counts] = [Part::Lightness, Part::Instructions].map(|part| flags.only.contains(&part));
    let refusal = if !lightness.clients.is_empty() && !weighs {
        "--clients would need --only lightness"
    } else if lightness.baseline.is_some() && !weighs && !counts {
        "--baseline would need --only lightness or --only instructions"
    } else if lightness.profiles.is_some() && !counts {
        "--profiles would need --only instructions"
    } else {
        return if counts { callgrind::check_installed() } else { Ok(()) };
    };
    Err(Error::Input(refusal.into()))
}

/// Returns the flags after filling in the defaults, some of which depend on `--quick`.
fn with_defaults(flags: &BenchFlags) -> BenchFlags {
    let mut flags = flags.clone();
    if flags.scale.is_empty() {
        flags.scale = if flags.quick { vec![500] } else { vec![10_000, 100_000, 1_000_000] };
    }
    if flags.quick {
        flags.seconds = flags.seconds.min(Duration::from_millis(150));
        flags.rounds = 1;
        flags.connections = flags.connections.min(8);
        flags.services = flags.services.min(20);
        flags.restarts = 1;
        flags.rest = Duration::ZERO;
    }
    flags
}

/// Returns the numbers of clients for the part `lightness`, after checking that this process may connect them.
fn client_counts(flags: &BenchFlags, given: &[u32]) -> Result<Vec<u32>> {
    let mut counts = match given {
        _ if !flags.only.contains(&Part::Lightness) => return Ok(Vec::new()),
        [] if flags.quick => vec![50],
        [] => vec![1_000, 5_000, 10_000],
        given => given.to_vec(),
    };
    counts.sort_unstable();
    counts.dedup();
    let most = counts.last().copied().unwrap_or_default();
    allow_connections(most);
    match process::file_limit() {
        Some(limit) if limit < u64::from(most) + 100 => {
            Err(Error::Setup(format!("{most} clients need more than {limit} open files; use --clients or ulimit -n")))
        }
        _ => Ok(counts),
    }
}

/// Returns the number of threads for the clients, which get half of the processor cores.
fn threads() -> u32 {
    (cores() / 2).max(1)
}

/// Describes instances that never send heartbeats.
fn fleet(prefix: &str, services: u32, instances: u32) -> Fleet {
    Fleet::new(services, instances, prefix, ("public", "DEFAULT_GROUP"), None)
}

/// The settings and resources that all parts of the benchmark use.
struct Bench {
    flags: BenchFlags,
    /// The nacre binary to measure.
    program: PathBuf,
    /// The nacre binary that the parts `lightness` and `instructions` compare it with.
    baseline: Option<PathBuf>,
    /// The folder in which the part `instructions` keeps its profiles.
    profiles: Option<PathBuf>,
    /// The numbers of gRPC clients in the part `lightness`.
    clients: Vec<u32>,
    progress: Progress,
    runtime: Runtime,
    /// Becomes true when the user interrupts the run.
    stop: Arc<AtomicBool>,
    /// The temporary folder for the data of all measured servers. It is removed when `nacre bench` ends.
    folder: TempDir,
}

/// The results of the benchmark, as they are written to the JSON report.
#[derive(Debug, Default, Serialize)]
struct Figures {
    tool: &'static str,
    version: &'static str,
    began: String,
    machine: String,
    cores: u32,
    connections: u32,
    rounds: u32,
    seconds: f64,
    /// Latency of fdatasync after an append of 4 KiB, measured before everything else.
    fdatasync: LatencySummary,
    persistence: Option<persistence::Persistence>,
    lightness: Option<lightness::Lightness>,
    instructions: Option<Vec<instructions::Row>>,
    operations: Option<operations::Operations>,
    rates: Option<rates::Rates>,
    restarts: Vec<restarts::Restarts>,
    large_service: Option<large_service::LargeService>,
    /// `None` unless a part for configurations has run.
    configurations: Option<configurations::Comparisons>,
    /// Whether the servers' instance lists contained all acknowledged changes after the measurements.
    verification: Verification,
}

impl Bench {
    fn new(flags: BenchFlags, lightness: &LightnessFlags) -> Result<Self> {
        let setup = |error: std::io::Error| Error::Setup(format!("the tool can't start: {error}"));
        // Each server runs in its own folder, so a relative path would not find the program.
        let program = match &flags.program {
            Some(program) => std::path::absolute(program).map_err(setup)?,
            None => std::env::current_exe().map_err(setup)?,
        };
        let baseline = lightness.baseline.as_ref().map(std::path::absolute).transpose().map_err(setup)?;
        let profiles = lightness.profiles.clone();
        let created = profiles.as_ref().map(std::fs::create_dir_all).transpose();
        created.map_err(|error| Error::Setup(format!("no folder for the profiles: {error}")))?;
        let clients = client_counts(&flags, &lightness.clients)?;
        let dir = std::path::absolute(flags.dir.as_deref().unwrap_or(Path::new("."))).map_err(setup)?;
        let folder = tempfile::Builder::new().prefix("nacre-bench-").tempdir_in(&dir);
        let folder = folder.map_err(|error| Error::Setup(format!("no folder for the data: {error}")))?;
        let runtime = crate::measure::loadgen::runtime(threads())?;
        let stop = stop_on_signal(&runtime);
        // A comparison keeps its connections to five nodes open, over both protocols.
        allow_connections(flags.connections * 10);
        Ok(Self { flags, program, baseline, profiles, clients, progress: Progress::new(), runtime, stop, folder })
    }

    fn measure(&self) -> Result<Figures> {
        let mut figures = Figures {
            tool: "nacre bench",
            version: crate::model::release::VERSION,
            began: crate::measure::loadgen::now(),
            machine: machine::description(),
            cores: cores(),
            connections: self.flags.connections,
            rounds: self.flags.rounds,
            seconds: self.flags.seconds.as_secs_f64(),
            fdatasync: machine::fdatasync_latency(self.folder.path(), if self.flags.quick { 20 } else { 400 })?,
            ..Figures::default()
        };
        for part in &self.flags.only {
            match part {
                Part::Persistence => figures.persistence = Some(persistence::measure(self, &mut figures.verification)?),
                Part::Lightness => figures.lightness = Some(lightness::measure(self, &mut figures.verification)?),
                Part::Instructions => {
                    figures.instructions = Some(instructions::measure(self, &mut figures.verification)?);
                }
                Part::Operations => figures.operations = Some(operations::measure(self)?),
                Part::Rates => figures.rates = Some(rates::measure(self, &mut figures.verification)?),
                Part::Scale => figures.restarts = restarts::measure(self, &mut figures.verification)?,
                Part::Service => figures.large_service = Some(large_service::measure(self)?),
                Part::ConfigRead => figures.configurations.get_or_insert_default().measure_reads(self)?,
                Part::ConfigNotify => figures.configurations.get_or_insert_default().measure_one_listener(self)?,
                Part::ConfigListeners => figures.configurations.get_or_insert_default().measure_many_listeners(self)?,
                Part::ConfigScale => {
                    figures.configurations.get_or_insert_default().measure_scale(self, &mut figures.verification)?;
                }
            }
        }
        Ok(figures)
    }

    /// Starts nacre with its data in the folder `name`. If the folder has data of an earlier start, nacre uses it.
    fn start(&self, name: &str, mode: Mode) -> Result<Server> {
        self.start_on(name, mode, Journal::OnDisk, 0, false)
    }

    fn start_with_grpc(&self, name: &str, mode: Mode) -> Result<Server> {
        self.start_on(name, mode, Journal::OnDisk, 0, true)
    }

    /// Starts a node whose mode is compared with the other modes.
    fn start_to_compare(&self, name: &str, mode: Mode) -> Result<Server> {
        self.start_on(name, mode, Journal::Minimal, 0, false)
    }

    fn start_on(&self, name: &str, mode: Mode, journal: Journal, port: u16, has_grpc: bool) -> Result<Server> {
        self.check_stop()?;
        self.progress.show(format!("starting a server in the mode {}", mode.name()));
        let mut command = server::command(&self.program);
        command.envs(journal.variables().iter().copied());
        Server::nacre(command, &self.folder.path().join(name), mode, port, has_grpc)
    }

    /// Ends a server and removes its folder `name`. Large data would take much disk space until the end of the run.
    fn discard(&self, server: Server, name: &str) {
        drop(server);
        // After an error, the folder is removed with all others at the end.
        let _ = names::remove_folder(&self.folder.path().join(name));
    }

    /// Creates a load generator for instances that never send heartbeats.
    fn generator(&self, server: &Server, prefix: &str, services: u32, instances: u32) -> Generator {
        let settings = self.settings(self.flags.connections.min(instances));
        Generator::new(&server.session, fleet(prefix, services, instances), settings, &self.stop)
    }

    /// Creates a load generator that has enough new instances for one measurement of registrations.
    fn temporary_generator(&self, server: &Server) -> Generator {
        let instances = (MAX_RATE * self.flags.seconds.as_secs_f64()) as u32;
        let instances = instances.clamp(self.flags.connections, MAX_INSTANCES);
        self.generator(server, "nacre-bench-temporary", self.flags.services, instances)
    }

    fn settings(&self, connections: u32) -> Settings {
        Settings { connections, threads: threads(), timeout: TIMEOUT, seed: self.flags.seed }
    }

    /// Sends the requests of a workload and returns the measured rates and latencies. Fails if any request fails.
    fn run(
        &self,
        generator: &mut Generator,
        workload: Workload,
        pace: impl Into<Pace>,
        name: &str,
    ) -> Result<LoadStats> {
        let Pace { until, warm_up, rate } = pace.into();
        loop {
            let mut show = |stats: &LoadStats| self.progress.show(format!("{name}: {stats}"));
            let stats = generator.run(Load { workload, until, warm_up, rate }, &mut show)?;
            self.check_stop()?;
            // On a busy machine, a short time can pass before the first request is sent.
            if until == Until::Done || stats.seconds() > 0.0 {
                return stats.faultless(name);
            }
        }
    }

    /// Registers instances that never send heartbeats, and returns the generator for further requests about them.
    fn populate(&self, server: &Server, prefix: &str, services: u32, instances: u32) -> Result<Generator> {
        let mut generator = self.generator(server, prefix, services, instances);
        self.run(&mut generator, Workload::RegisterAll, Until::Done, "registering instances").map(|_| generator)
    }

    /// Waits for some time, unless the user interrupts the run.
    fn pause(&self, time: Duration) -> Result<()> {
        let began = Instant::now();
        while let Some(rest) = time.checked_sub(began.elapsed()) {
            self.check_stop()?;
            std::thread::sleep(rest.min(Duration::from_millis(200)));
        }
        Ok(())
    }

    /// Returns how long to wait for what nodes write late: their journals after up to 200 ms, and the mode `interval`
    /// after 100 ms.
    fn write_delay(&self) -> Duration {
        Duration::from_millis(if self.flags.quick { 120 } else { 220 })
    }

    fn let_nodes_write(&self) {
        std::thread::sleep(self.write_delay());
    }

    fn verify(&self, server: &Server, generator: &Generator) -> Verification {
        self.progress.show("reading all lists to verify what was acknowledged");
        self.runtime.block_on(verify(&server.session, &generator.fleet, &generator.expected, TIMEOUT / 10))
    }

    fn check_stop(&self) -> Result<()> {
        if self.stop.load(Ordering::Relaxed) { Err(Error::Unavailable("interrupted".into())) } else { Ok(()) }
    }
}

impl Figures {
    fn report(&self, is_quick: bool) -> Report {
        let Self { connections, rounds, seconds, .. } = self;
        let load = format!("{connections} connections on the same machine, --rounds {rounds}, --seconds {seconds}");
        let disk = format!(
            "fdatasync after an append of 4 KiB takes p50 {:.2} ms, p99 {:.2} ms",
            self.fdatasync.p50_ms, self.fdatasync.p99_ms
        );
        let mut facts = vec![("machine", self.machine.clone()), ("disk", disk), ("load", load)];
        facts.extend(self.lightness.iter().filter_map(|lightness| Some(("baseline", lightness.baseline.clone()?))));
        let mut sections: Vec<Section> = self.persistence.iter().flat_map(persistence::Persistence::sections).collect();
        sections.extend(self.lightness.iter().flat_map(lightness::Lightness::sections));
        sections.extend(self.instructions.as_deref().map(instructions::section));
        sections.extend(self.operations.iter().flat_map(operations::Operations::sections));
        sections.extend(self.rates.iter().flat_map(rates::Rates::sections));
        if !self.restarts.is_empty() {
            sections.push(restarts::section(&self.restarts));
        }
        sections.extend(self.large_service.iter().map(large_service::LargeService::section));
        sections.extend(self.configurations.iter().map(configurations::Comparisons::section));
        // These parts verify no instances.
        let has_other_parts = self.configurations.is_some() || self.operations.is_some();
        let has_instances = !has_other_parts || self.verification != Verification::default();
        let mut remarks = if has_instances { self.verification.sentences() } else { Vec::new() };
        remarks.extend(self.configurations.iter().flat_map(configurations::Comparisons::remarks));
        let conclusions = self.persistence.as_ref().filter(|_| !is_quick);
        remarks.extend(conclusions.into_iter().flat_map(persistence::Persistence::remarks));
        if is_quick {
            sections.iter_mut().for_each(|section| section.table.remove_columns(&COMPARISONS));
            remarks.push(QUICK.to_owned());
        } else {
            remarks.extend(self.operations.iter().flat_map(operations::Operations::remarks));
        }
        Report {
            overview: conclusions.map(|part| part.overview(self.fdatasync.p50_ms)).unwrap_or_default(),
            title: format!("nacre {} on {}", self.version, self.began),
            facts,
            sections,
            is_good: self.verification.is_good()
                && self.configurations.iter().all(configurations::Comparisons::is_good),
            remarks,
        }
    }
}
