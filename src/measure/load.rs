//! Runs `nacre load`, which measures how fast a server answers requests. It also verifies that the server keeps every
//! change that it acknowledges.
//!
//! `nacre load` first registers its own services and instances. Then it sends the requests of the chosen scenario and
//! measures them. After that it reads all instance lists: they must contain every acknowledged registration and no
//! deregistered instance. At the end it deregisters its instances.
//!
//! With `--grpc`, the scenarios `register`, `list` and `churn` do the same over gRPC, and can have subscribers, see the
//! module `audience`. Without a scenario, `--grpc` connects clients instead and keeps them connected, see the module
//! `connected`. The scenarios for configurations are in the module `configurations`.

mod audience;
mod configurations;
mod connected;
pub(crate) mod flags;
mod requests;
pub(super) mod subscribers;

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use serde::Serialize;

use self::audience::{Audience, Outcome};
use self::requests::Requests;
use crate::error::{Error, Result};
use crate::measure::load::flags::{ConfigLoadFlags, LoadFlags, Scenario};
use crate::measure::loadgen::client::Session;
use crate::measure::loadgen::fleet::{Fleet, MAX_INSTANCES, RequestKind};
use crate::measure::loadgen::generator::{Generator, Load, Pace, Settings, Until};
use crate::measure::loadgen::lists::{Verification, verify};
use crate::measure::loadgen::report::{Progress, Report, grouped};
use crate::measure::loadgen::stats::{FaultCount, LoadStats};
use crate::measure::loadgen::workload::Workload;
use crate::measure::loadgen::{RunInfo, allow_connections, cores, runtime, stop_on_signal};
use crate::model::verdict::Verdict;

const DEFAULT_DURATION: Duration = Duration::from_secs(10);
/// The highest number of requests per second that `--rate` accepts. Nobody needs more, so higher values are typing
/// errors.
const MAX_RATE: f64 = 10_000_000.0;

/// Runs `nacre load`, which sends requests to a server and verifies that the server keeps every change that it
/// acknowledges.
///
/// # Errors
/// [`Error::Input`] for invalid combinations of flags; other errors when the load test can't run.
pub(crate) fn run(flags: &LoadFlags, configurations: &ConfigLoadFlags) -> Result<Verdict> {
    let session = Session::from_flags(&flags.target)?;
    if flags.scenario.is_about_configurations() {
        return configurations::run(flags, configurations, &session);
    }
    let (fleet, settings) = plan(flags)?;
    // The generator has threads of its own. Clients that use gRPC are tasks of this runtime.
    let threads = if flags.target.grpc { settings.threads } else { 1 };
    let runtime = runtime(threads)?;
    runtime.block_on(session.log_in())?;
    let info = runtime.block_on(RunInfo::new("nacre load", &session))?;
    let stop = stop_on_signal(&runtime);
    let generator = Generator::new(&session, fleet, settings, &stop);
    let generator = if flags.sends_grpc_load() { generator.over_grpc()? } else { generator };
    let mut tool = Tool { flags, session, generator, runtime, progress: Progress::new() };
    if flags.target.grpc && !flags.sends_grpc_load() {
        return connected::run(tool, info, &stop);
    }
    let audience = flags.target.grpc.then(|| Audience::gather(&tool, &stop)).transpose()?;
    let measured = tool.measure();
    let audience = audience.filter(|_| measured.is_ok());
    let subscribers = audience.and_then(|audience| audience.verify(&tool.generator, flags.verify_wait));
    let cleaned = if flags.keep { Ok(()) } else { tool.deregister_all(&stop) };
    drop(tool);
    let (stats, verification) = measured?;
    let figures = Figures {
        info,
        scenario: flags.scenario.name(),
        protocol: if flags.target.grpc { "gRPC" } else { "HTTP" },
        services: flags.services,
        instances_per_service: flags.instances,
        forgotten: stats.forgotten,
        requests: Requests::new(settings, flags.rate, stats, stop.load(Ordering::Relaxed)),
        verification,
        subscribers,
    };
    let verdict = figures.report().publish(&figures, flags.target.json.as_deref(), None)?;
    cleaned?;
    Ok(verdict)
}

/// Checks the flags. Returns the services and instances to register, and the settings of the load generator.
fn plan(flags: &LoadFlags) -> Result<(Fleet, Settings)> {
    let invalid = |text: String| Err(Error::Input(text));
    let instances = flags.services.saturating_mul(flags.instances);
    if instances > MAX_INSTANCES {
        return invalid(format!("--services times --instances must be at most {MAX_INSTANCES}"));
    }
    let (senders, named) = if flags.sends_grpc_load() {
        (flags.connections, "--connections")
    } else {
        (instances, "--services times --instances")
    };
    let clients = senders.saturating_add(flags.subscribers);
    if flags.target.grpc && clients > connected::MAX_CLIENTS {
        return invalid(format!("with --grpc, {named} plus --subscribers must be at most {}", connected::MAX_CLIENTS));
    }
    if flags.sends_grpc_load() && flags.instances > flags.connections {
        let why = "a gRPC connection holds one instance of a service";
        return invalid(format!("--connections must be at least --instances ({}), because {why}", flags.instances));
    }
    // Each instance belongs to one connection, and a connection without instances could only read lists. So open no
    // more connections than there are instances, except in the scenario `list`.
    let connections =
        if flags.scenario == Scenario::List { flags.connections } else { flags.connections.min(instances) };
    let settings = settings(flags, connections)?;
    allow_connections(if flags.target.grpc { clients } else { connections });
    let (prefix, target) = (format!("nacre-load-{}", flags.seed), &flags.target);
    let fleet = Fleet::new(flags.services, instances, &prefix, (&target.namespace, &target.group), None);
    Ok((fleet, settings))
}

/// Checks the flags that all scenarios have. Returns the settings of a load generator with this number of connections.
fn settings(flags: &LoadFlags, connections: u32) -> Result<Settings> {
    if flags.rate.is_some_and(|rate| !(rate > 0.0 && rate <= MAX_RATE)) {
        return Err(Error::Input(format!("--rate must be above 0 and at most {MAX_RATE}")));
    }
    if flags.timeout.is_zero() || flags.duration == Some(Duration::ZERO) {
        return Err(Error::Input("--timeout and --duration must be at least 1ms".into()));
    }
    let threads = flags.threads.unwrap_or((cores() / 2).max(1));
    Ok(Settings { connections, threads, timeout: flags.timeout, seed: flags.seed })
}

/// Returns how long and how fast the measured requests are sent.
fn pace(flags: &LoadFlags) -> Pace {
    let until = match flags.count {
        Some(count) => Until::Count(count),
        None => Until::After(flags.duration.unwrap_or(DEFAULT_DURATION)),
    };
    Pace { until, warm_up: flags.warm_up, rate: flags.rate }
}

/// The resources of a running `nacre load`.
struct Tool<'a> {
    flags: &'a LoadFlags,
    session: Arc<Session>,
    generator: Generator,
    runtime: tokio::runtime::Runtime,
    progress: Progress,
}

impl Tool<'_> {
    /// Registers all instances, runs the load test, and verifies the instance lists. The scenarios `register` and
    /// `churn` start without registered instances, because they register instances themselves.
    fn measure(&mut self) -> Result<(LoadStats, Verification)> {
        let mut lost_before = Verification::default();
        if !matches!(self.flags.scenario, Scenario::Register | Scenario::Churn) {
            let stats = self.run(Load::new(Workload::RegisterAll, Until::Done), "registering")?;
            if let Some(FaultCount { fault, example, .. }) = stats.faults.first() {
                let count = grouped(stats.fault_count() as f64);
                return Err(Error::Unavailable(format!("{count} instances can't be registered: {fault} {example}")));
            }
            lost_before = self.verify();
        }
        let Pace { until, warm_up, rate } = pace(self.flags);
        let load = Load { workload: Workload::Scenario(self.flags.scenario), until, warm_up, rate };
        let stats = self.run(load, self.flags.scenario.name())?;
        let mut verification = self.verify();
        // The lists were checked before and after the load test. The same instance may have been missing both times, so
        // use the larger number of missing instances and not the sum.
        if lost_before.missing > verification.missing {
            verification.missing = lost_before.missing;
            verification.examples.extend(lost_before.examples);
        }
        Ok((stats, verification))
    }

    /// Runs a load test and shows the requests per second on the terminal.
    fn run(&mut self, load: Load, name: &str) -> Result<LoadStats> {
        self.generator.run(load, &mut |stats| self.progress.show(format!("{name}: {stats}")))
    }

    fn verify(&self) -> Verification {
        self.progress.show("reading all lists to verify what was acknowledged");
        let Generator { fleet, expected, .. } = &self.generator;
        self.runtime.block_on(verify(&self.session, fleet, expected, self.flags.verify_wait))
    }

    /// Deregisters all instances that the server may still have, even after the user has interrupted the load test.
    fn deregister_all(&mut self, stop: &AtomicBool) -> Result<()> {
        let was_stopped = stop.swap(false, Ordering::Relaxed);
        let stats = self.run(Load::new(Workload::DeregisterAll, Until::Done), "deregistering");
        stop.fetch_or(was_stopped, Ordering::Relaxed);
        match stats?.fault_count() {
            0 => Ok(()),
            count => Err(Error::Unavailable(format!("{count} instances could not be deregistered"))),
        }
    }
}

/// The results of `nacre load`, as they are written to the JSON report.
#[derive(Debug, Clone, PartialEq, Serialize)]
struct Figures {
    #[serde(flatten)]
    info: RunInfo,
    scenario: &'static str,
    /// `HTTP` or `gRPC`.
    protocol: &'static str,
    services: u32,
    instances_per_service: u32,
    #[serde(flatten)]
    requests: Requests<RequestKind>,
    /// Number of heartbeats that the server answered with "unknown instance", although the instance was registered.
    /// Over gRPC, the number of registered instances that were missing when their connection returned.
    forgotten: u64,
    verification: Verification,
    /// `None` without subscribers.
    subscribers: Option<Outcome>,
}

impl Figures {
    fn report(&self) -> Report {
        let fleet = format!("{} with {} instances each", grouped(self.services.into()), self.instances_per_service);
        Report {
            overview: Default::default(),
            title: format!("Load `{}` on {}", self.scenario, self.info.server_name()),
            facts: vec![("services", fleet), ("load", format!("{}, {}", self.requests.conditions(), self.protocol))],
            sections: vec![self.requests.section(RequestKind::name)],
            // A server that has answered no request correctly can't have lost any data. But it has failed the test all
            // the same.
            is_good: self.verification.is_good()
                && self.forgotten == 0
                && self.subscribers.iter().all(|outcome| outcome.wrong == 0)
                && self.requests.has_good_answers(),
            remarks: self.remarks(),
        }
    }

    fn remarks(&self) -> Vec<String> {
        let mut remarks = self.requests.remarks(RequestKind::name);
        if self.forgotten > 0 {
            let what = match self.protocol {
                "HTTP" => "beats came from registered instances that the server forgot",
                _ => "registered instances were missing when their connections returned",
            };
            remarks.push(format!("{} {what}.", self.forgotten));
        }
        remarks.extend(self.verification.sentences());
        remarks.extend(self.subscribers.iter().flat_map(Outcome::sentences));
        remarks
    }
}
