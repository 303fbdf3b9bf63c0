//! Runs the scenarios of `nacre load` that read, publish and listen to configurations.
//!
//! The tool publishes its configurations and waits until the server returns their texts. Then it measures the requests
//! of the scenario. After that it reads all texts, which must be the last acknowledged ones, and removes them. The
//! scenario `config-publish` leaves out the first step.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use serde::Serialize;

use super::requests::Requests;
use super::{pace, settings};
use crate::error::Result;
use crate::measure::load::flags::{ConfigLoadFlags, LoadFlags, Scenario};
use crate::measure::loadgen::client::Session;
use crate::measure::loadgen::configurations::notifications::{self, Notifications, Plan};
use crate::measure::loadgen::configurations::{Catalog, ConfigGenerator, ConfigRequest, TextVerification};
use crate::measure::loadgen::naming_client::wait_for_grpc;
use crate::measure::loadgen::report::{Progress, Report, grouped};
use crate::measure::loadgen::{RunInfo, allow_connections, runtime, stop_on_signal};
use crate::model::verdict::Verdict;

/// The results of a scenario for configurations, as they are written to the JSON report.
#[derive(Debug, Serialize)]
struct Figures {
    #[serde(flatten)]
    info: RunInfo,
    scenario: &'static str,
    /// Whether the clients used gRPC instead of HTTP.
    grpc: bool,
    configurations: u32,
    text_bytes: u32,
    /// `None` if nothing was measured, because the server did not even return the first texts.
    #[serde(flatten)]
    measured: Option<Measured>,
    verification: TextVerification,
}

#[derive(Debug, Serialize)]
#[serde(untagged)]
enum Measured {
    Requests {
        #[serde(flatten)]
        requests: Requests<ConfigRequest>,
        /// Number of reads that got "not found" or another text than the acknowledged one.
        wrong_answers: u64,
    },
    Listeners {
        notifications: Notifications,
        interrupted: bool,
    },
}

pub(super) fn run(flags: &LoadFlags, sizes: &ConfigLoadFlags, session: &Arc<Session>) -> Result<Verdict> {
    let (count, connections, listeners) = match flags.scenario {
        Scenario::ConfigListen => (1, 1, sizes.listeners),
        Scenario::ConfigPublish => (sizes.configurations, flags.connections.min(sizes.configurations), 0),
        _ => (sizes.configurations, flags.connections, 0),
    };
    let settings = settings(flags, connections)?;
    allow_connections(connections + listeners);
    let (runtime, target) = (runtime(settings.threads)?, &flags.target);
    runtime.block_on(session.log_in())?;
    let info = runtime.block_on(RunInfo::new("nacre load", session))?;
    if target.grpc {
        runtime.block_on(wait_for_grpc(session))?;
    }
    let prefix = format!("nacre-load-{}", flags.seed);
    let catalog = Arc::new(Catalog::new(count, &prefix, (&target.namespace, &target.group), sizes.text_bytes));
    let generator = ConfigGenerator { session: Arc::clone(session), catalog, settings, stop: stop_on_signal(&runtime) };
    let progress = Progress::new();
    let tested = runtime.block_on(test(&generator, flags, sizes, &progress));
    progress.show("removing the configurations");
    let removed = if flags.keep { Ok(()) } else { runtime.block_on(generator.remove_all()) };
    drop(progress);
    let (measured, verification) = tested?;
    let (scenario, text_bytes) = (flags.scenario.name(), sizes.text_bytes);
    let figures =
        Figures { info, scenario, grpc: target.grpc, configurations: count, text_bytes, measured, verification };
    let verdict = figures.report().publish(&figures, target.json.as_deref(), None)?;
    removed?;
    Ok(verdict)
}

/// Publishes the first texts, measures the scenario, and verifies the last texts.
async fn test(
    generator: &ConfigGenerator,
    flags: &LoadFlags,
    sizes: &ConfigLoadFlags,
    progress: &Progress,
) -> Result<(Option<Measured>, TextVerification)> {
    if flags.scenario != Scenario::ConfigPublish {
        progress.show("publishing the configurations");
        generator.publish_all().await?;
        let verification = generator.verify(flags.verify_wait).await;
        if !verification.is_good() {
            return Ok((None, verification));
        }
    }
    let measured = match flags.scenario {
        Scenario::ConfigListen => {
            let (listeners, read_delay) = (sizes.listeners, sizes.read_delay);
            let plan = Plan { listeners, until: pace(flags).until, wait: flags.verify_wait, read_delay };
            let notifications = notifications::measure(generator, plan, progress).await?;
            Measured::Listeners { notifications, interrupted: generator.stop.load(Ordering::Relaxed) }
        }
        scenario => {
            let kind = if scenario == Scenario::ConfigPublish { ConfigRequest::Publish } else { ConfigRequest::Read };
            let (stats, wrong_answers) = generator.measure(kind, pace(flags), progress)?;
            let requests = Requests::new(generator.settings, flags.rate, stats, generator.stop.load(Ordering::Relaxed));
            Measured::Requests { requests, wrong_answers }
        }
    };
    progress.show("reading all texts to verify what was acknowledged");
    Ok((Some(measured), generator.verify(flags.verify_wait).await))
}

impl Figures {
    fn report(&self) -> Report {
        let (count, bytes) = (grouped(self.configurations.into()), grouped(self.text_bytes.into()));
        let protocol = if self.grpc { "gRPC" } else { "HTTP" };
        let mut report = Report {
            title: format!("Load `{}` on {}", self.scenario, self.info.server_name()),
            facts: vec![("texts", format!("{count} with {bytes} bytes each, over {protocol}"))],
            ..Report::default()
        };
        match &self.measured {
            Some(Measured::Requests { requests, wrong_answers }) => {
                report.facts.push(("load", requests.conditions()));
                report.sections.push(requests.section(ConfigRequest::name));
                report.remarks = requests.remarks(ConfigRequest::name);
                if *wrong_answers > 0 {
                    report.remarks.push(format!("{wrong_answers} reads did not get the acknowledged text."));
                }
                report.is_good = requests.has_good_answers() && *wrong_answers == 0;
            }
            Some(Measured::Listeners { notifications, interrupted }) => {
                report.sections.push(notifications.section());
                report.remarks = notifications.remarks();
                report.remarks.extend(interrupted.then(|| "The measurement was interrupted.".to_owned()));
                report.is_good = notifications.is_good();
            }
            None => report.remarks.push("Nothing was measured, because the first texts were not served.".into()),
        }
        report.remarks.push(self.verification.sentence());
        report.is_good &= self.verification.is_good();
        report
    }
}
