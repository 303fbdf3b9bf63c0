//! Measures the configuration service. Each figure has a baseline from the same run, so that it says something on any
//! machine.
//!
//! | part | figure | baseline |
//! |---|---|---|
//! | `config-read` | processor time of the server per read | the bare server, which answers with a text of the same size |
//! | `config-notify` | time until one listener is notified | time until the publication is acknowledged |
//! | `config-listeners` | time until thousands of gRPC listeners are notified | as many subscribers of a service |
//! | `config-scale` | memory and time to restart | ten times as many instances |
//!
//! A missed goal is shown in the report, but doesn't make the verdict bad. Only lost or wrong texts do.

use std::sync::Arc;
use std::time::{Duration, Instant};

use fastrand::Rng;
use serde::Serialize;

use super::processor::Stopwatch;
use super::restarts::{self, Costs, storing_mode};
use super::server::{Server, memory_mib};
use super::{Bench, TIMEOUT};
use crate::error::{Error, Result};
use crate::measure::load::subscribers;
use crate::measure::loadgen::allow_connections;
use crate::measure::loadgen::client::Session;
use crate::measure::loadgen::configurations::notifications::{self, Notifications, Plan};
use crate::measure::loadgen::configurations::{Catalog, ConfigGenerator, ConfigRequest};
use crate::measure::loadgen::generator::Until;
use crate::measure::loadgen::lists::Verification;
use crate::measure::loadgen::report::{Section, Table, figure, grouped};
use crate::measure::loadgen::stats::{LatencySummary, median};

const TEXT_BYTES: u32 = 1_024;
/// A server with some number of texts is compared with one that has this many times as many instances.
const INSTANCES_PER_TEXT: u32 = 10;
/// A read may take this many times the processor time of the bare server.
const READ_GOAL: f64 = 1.5;
/// The notification of a single listener may take this many times as long as the publication.
const NOTIFY_GOAL: f64 = 2.0;
/// This number of texts may take this much memory in MiB.
const MEMORY_GOAL: (u32, f64) = (100_000, 250.0);
/// How long the subscribers may take to connect and to see all changes.
const SUBSCRIBERS_PATIENCE: Duration = Duration::from_secs(120);

const NOTES: &[&str] = &[
    "A subscriber gets the new list with its notification, whereas a listener has to read the text. In the rows for \
     `notified`, the listeners put their reads off until all have been notified. In the rows for `have the text`, they \
     read at once, as real clients do.",
    "The figures per text leave out what an empty server needs. They are equal for all sizes if the costs are linear.",
];

/// The amounts of work, which depend on `--quick`.
#[derive(Debug, Clone, Copy)]
struct Sizes {
    /// Number of configurations among which the reads choose.
    read_texts: u32,
    /// Number of publications for a single listener.
    single_changes: u64,
    /// Number of clients in the comparison of listeners with subscribers.
    clients: u32,
    /// Number of changes for these clients.
    changes: u32,
    /// All these clients should have been notified after this time.
    read_delay: Duration,
}

impl Sizes {
    fn of(bench: &Bench) -> Self {
        let second = Duration::from_secs(1);
        if bench.flags.quick {
            Self { read_texts: 20, single_changes: 5, clients: 20, changes: 1, read_delay: second / 20 }
        } else {
            Self { read_texts: 1_000, single_changes: 300, clients: 5_000, changes: 6, read_delay: second }
        }
    }
}

/// A figure beside its baseline. Values that are not available are `NaN`.
#[derive(Debug, Clone, PartialEq, Serialize)]
struct Comparison {
    /// What was measured, with the unit.
    name: String,
    value: f64,
    baseline_name: String,
    baseline: f64,
    /// The highest value that meets the goal, if there is one.
    goal: Option<f64>,
}

/// The results of the parts for configurations.
#[derive(Debug, Clone, Default, PartialEq, Serialize)]
pub(super) struct Comparisons {
    rows: Vec<Comparison>,
    /// Sentences about texts that were lost, wrong or missed by a listener.
    faults: Vec<String>,
    /// Number of times that a subscriber did not learn of a change in time. The baseline leaves these out.
    missed_by_subscribers: u64,
}

impl Comparisons {
    fn add(&mut self, name: String, value: f64, (baseline_name, baseline): (&str, f64), goal: Option<f64>) {
        self.rows.push(Comparison { name, value, baseline_name: baseline_name.to_owned(), baseline, goal });
    }

    /// Measures reads of one text and of many. The servers take turns, so that a change of the machine's speed affects
    /// all figures equally.
    pub(super) fn measure_reads(&mut self, bench: &Bench) -> Result<()> {
        let name = "config-read";
        let bare = Server::bare(&bench.folder.path().join("config-bare"))?;
        let server = bench.start(name, storing_mode(bench))?;
        let mut subjects = vec![(&bare, generator(bench, &bare.session, bare_catalog()), Vec::new())];
        for count in [1, Sizes::of(bench).read_texts] {
            subjects.push((&server, publish(bench, &server.session, count)?, Vec::new()));
        }
        for _ in 0..bench.flags.rounds {
            for (server, generator, times) in &mut subjects {
                let (stopwatch, pace) = (Stopwatch::start(server.id()), Until::After(bench.flags.seconds).into());
                let (stats, _) = generator.measure(ConfigRequest::Read, pace, &bench.progress)?;
                bench.check_stop()?;
                times.push(stopwatch.used_us() / stats.faultless("reading")?.total().good as f64);
            }
        }
        let mut medians = subjects.into_iter().map(|(_, generator, times)| (generator.catalog.count, median(times)));
        let bare_us = medians.next().map_or(f64::NAN, |(_, us)| us);
        for (count, us) in medians {
            let name = format!("read among {} text(s), server us", grouped(count.into()));
            self.add(name, us, ("bare server", bare_us), Some(READ_GOAL * bare_us));
        }
        bench.discard(server, name);
        Ok(())
    }

    /// Measures how soon a single listener is notified, over both protocols.
    pub(super) fn measure_one_listener(&mut self, bench: &Bench) -> Result<()> {
        let until = Until::Count(Sizes::of(bench).single_changes);
        let plan = Plan { listeners: 1, until, wait: TIMEOUT, read_delay: Duration::ZERO };
        for (protocol, uses_grpc) in [("HTTP", false), ("gRPC", true)] {
            let found = self.notify(bench, plan, uses_grpc)?;
            let (name, published) = (format!("1 listener notified by {protocol}, p50 ms"), found.acknowledged.p50_ms);
            self.add(name, found.notified.p50_ms, ("publication", published), Some(NOTIFY_GOAL * published));
        }
        Ok(())
    }

    /// Compares many gRPC listeners of one configuration with as many subscribers of one service.
    pub(super) fn measure_many_listeners(&mut self, bench: &Bench) -> Result<()> {
        let sizes = Sizes::of(bench);
        allow_connections(sizes.clients + bench.flags.connections);
        let subscribers = notify_subscribers(bench, sizes)?;
        self.missed_by_subscribers += subscribers.missed;
        let until = Until::Count(sizes.changes.into());
        let plan = Plan { listeners: sizes.clients, until, wait: TIMEOUT, read_delay: sizes.read_delay };
        let notified = self.notify(bench, plan, true)?.notified;
        let read = self.notify(bench, Plan { read_delay: Duration::ZERO, ..plan }, true)?.read;
        let percentiles = |latency: LatencySummary| [("p50", latency.p50_ms), ("p99", latency.p99_ms)];
        for (what, latency, has_goal) in [("notified", notified, true), ("have the text", read, false)] {
            for ((share, ms), (_, baseline)) in percentiles(latency).into_iter().zip(percentiles(subscribers.latency)) {
                let name = format!("{} listeners {what}, {share} ms", grouped(sizes.clients.into()));
                self.add(name, ms, ("subscribers", baseline), has_goal.then_some(baseline));
            }
        }
        Ok(())
    }

    /// Measures the notifications of a new server.
    fn notify(&mut self, bench: &Bench, plan: Plan, uses_grpc: bool) -> Result<Notifications> {
        let name = "config-listeners";
        let server = bench.start_with_grpc(name, storing_mode(bench))?;
        let generator = publish(bench, &if uses_grpc { server.grpc_session() } else { server.session.clone() }, 1)?;
        let found = bench.runtime.block_on(notifications::measure(&generator, plan, &bench.progress))?;
        bench.check_stop()?;
        if !found.is_good() {
            self.faults.extend(found.remarks());
        }
        bench.discard(server, name);
        Ok(found)
    }

    /// Measures memory and restarts for each number of instances in `--scale`, and for a tenth as many texts.
    pub(super) fn measure_scale(&mut self, bench: &Bench, verification: &mut Verification) -> Result<()> {
        let (_, empty) = self.restart_with_texts(bench, 0)?;
        let ready_ms = |costs: &Costs| median(costs.ready_ms.iter().copied());
        let mut smaller = (String::new(), [f64::NAN; 2]);
        for instances in &bench.flags.scale {
            let count = instances.div_ceil(INSTANCES_PER_TEXT);
            let (published_mib, costs) = self.restart_with_texts(bench, count)?;
            let baseline = restarts::measure_size(bench, *instances, verification)?.costs;
            let texts = format!("{} texts", grouped(count.into()));
            let instances = format!("{} instances", grouped((*instances).into()));
            let memory_goal = (count == MEMORY_GOAL.0).then_some(MEMORY_GOAL.1);
            self.add(format!("{texts}, MiB after publishing"), published_mib, ("", f64::NAN), memory_goal);
            for (what, value, baseline, goal) in [
                ("MiB after a restart", costs.memory_mib, baseline.memory_mib, memory_goal),
                ("MB on disk", costs.disk_bytes as f64 / 1e6, baseline.disk_bytes as f64 / 1e6, None),
                ("restore ms", costs.restore_ms, baseline.restore_ms, Some(baseline.restore_ms)),
                ("ready ms", ready_ms(&costs), ready_ms(&baseline), None),
            ] {
                self.add(format!("{texts}, {what}"), value, (&instances, baseline), goal);
            }
            let added = [(costs.memory_mib - empty.memory_mib) * 1_024.0, (costs.restore_ms - empty.restore_ms) * 1e3];
            let per_text = added.map(|added| added / f64::from(count));
            for ((what, value), baseline) in ["KiB", "restore us"].into_iter().zip(per_text).zip(smaller.1) {
                self.add(format!("{texts}, {what} per text"), value, (&smaller.0, baseline), None);
            }
            smaller = (texts, per_text);
        }
        Ok(())
    }

    /// Publishes `count` texts on a new server and restarts it. Also returns its memory in MiB before the restarts.
    fn restart_with_texts(&mut self, bench: &Bench, count: u32) -> Result<(f64, Costs)> {
        let name = "config-scale";
        let mut server = bench.start(name, storing_mode(bench))?;
        let mut generator = publish(bench, &server.session, count)?;
        std::thread::sleep(bench.flags.rest);
        let published_mib = memory_mib(server.id());
        let costs = restarts::restart(bench, &mut server, name)?;
        generator.session = Arc::clone(&server.session);
        let verification = bench.runtime.block_on(generator.verify(Duration::ZERO));
        if !verification.is_good() {
            self.faults.push(verification.sentence());
        }
        bench.discard(server, name);
        Ok((published_mib, costs))
    }

    pub(super) fn is_good(&self) -> bool {
        self.faults.is_empty()
    }

    pub(super) fn remarks(&self) -> Vec<String> {
        let mut remarks = self.faults.clone();
        if let missed @ 1.. = self.missed_by_subscribers {
            remarks.push(format!("{missed} times, a subscriber was too late to count. So the baseline is too low."));
        }
        remarks
    }

    pub(super) fn section(&self) -> Section {
        let mut table = Table::new(&["figure", "value", "baseline", "its value", "ratio", "goal"]);
        for Comparison { name, value, baseline_name, baseline, goal } in &self.rows {
            let ratio = if *baseline > 0.0 { value / baseline } else { f64::NAN };
            let goal = goal.map(|goal| format!("{goal:.2}, {}", if *value <= goal { "met" } else { "missed" }));
            let [value, baseline, ratio] = [*value, *baseline, ratio].map(|number| figure(number, 2));
            table.row(vec![name.clone(), value, baseline_name.clone(), baseline, ratio, goal.unwrap_or_default()]);
        }
        Section { heading: "Configurations with texts of 1 KiB".into(), charts: Vec::new(), table, notes: NOTES }
    }
}

fn catalog(count: u32) -> Catalog {
    Catalog::new(count, &format!("nacre-bench-{count}"), ("public", "DEFAULT_GROUP"), TEXT_BYTES)
}

/// Returns the catalog of the bare server. That server has the first version of key 0 without any publication.
pub(super) fn bare_catalog() -> Catalog {
    let catalog = catalog(1);
    catalog.next_version(0);
    catalog
}

/// Measures how soon the subscribers of a service learn of a new or a removed instance.
fn notify_subscribers(bench: &Bench, sizes: Sizes) -> Result<subscribers::Notifications> {
    let server = bench.start_with_grpc("config-subscribers", storing_mode(bench))?;
    let fleet = bench.populate(&server, "nacre-bench-subscribed", 1, bench.flags.instances)?.fleet;
    let (session, mut rng, began) = (server.grpc_session(), Rng::with_seed(bench.flags.seed), Instant::now());
    let goes_on = |done| done < sizes.changes && bench.check_stop().is_ok() && began.elapsed() < SUBSCRIBERS_PATIENCE;
    let measuring = subscribers::measure(sizes.clients, (&session, &fleet), &mut rng, &bench.progress, goes_on);
    let found = Some(bench.runtime.block_on(measuring)).filter(|found| found.changes == sizes.changes);
    bench.check_stop()?;
    found.ok_or_else(|| Error::Unavailable(format!("{} clients can't subscribe at once", sizes.clients)))
}

fn generator(bench: &Bench, session: &Arc<Session>, catalog: Catalog) -> ConfigGenerator {
    let (session, stop) = (Arc::clone(session), Arc::clone(&bench.stop));
    ConfigGenerator { session, catalog: Arc::new(catalog), settings: bench.settings(bench.flags.connections), stop }
}

/// Publishes `count` configurations, and returns the generator for further requests about them.
pub(super) fn publish(bench: &Bench, session: &Arc<Session>, count: u32) -> Result<ConfigGenerator> {
    bench.progress.show(format!("publishing {} configurations", grouped(count.into())));
    let generator = generator(bench, session, catalog(count));
    bench.runtime.block_on(generator.publish_all())?;
    bench.check_stop().map(|()| generator)
}
