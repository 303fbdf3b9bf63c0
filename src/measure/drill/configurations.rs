//! Runs `nacre drill --configurations`, which restarts a server under clients that use configurations.
//!
//! ```text
//! server      run ............ stop | down | start ..........................................
//! publishers  new texts ...........|                                     | one more of each
//! reader      reads all texts, again and again ..............................................
//! listeners   each follows one configuration ................................................
//!             |-- warm --|                   | all are back, then settle | all are notified
//! ```
//!
//! The publishers go on until the server is gone, so it is stopped just after it has acknowledged a text. Then they
//! pause, because a new text would hide the loss of the last one. When the clients are back and the server has had time
//! to settle, all acknowledged texts must be there. At the end of the round, every configuration gets a new text, which
//! shows whether the listeners are still notified.

mod observations;
mod report;

use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use tokio::task::JoinSet;

use self::observations::{Observations, Survey};
use self::report::{DrillFigures, Round};
use super::process::ServerProcess;
use super::round::{CHECK_INTERVAL, start_server};
use super::until_signal;
use crate::error::{Error, Result};
use crate::measure::drill::flags::DrillFlags;
use crate::measure::loadgen::RunInfo;
use crate::measure::loadgen::client::Session;
use crate::measure::loadgen::configurations::{Catalog, ConfigGenerator, ConfigRequest, ConfigStats, Listener};
use crate::measure::loadgen::generator::engine::drive;
use crate::measure::loadgen::generator::{Pace, Settings, Until};
use crate::measure::loadgen::report::Progress;
use crate::os::task::erased;

const TEXT_BYTES: u32 = 1_024;
/// The default of `--warm`: how long texts are published before each stop.
const WARM: Duration = Duration::from_secs(2);
/// The default of `--settle`: how long a restarted server may take to serve the acknowledged texts.
const SETTLE: Duration = Duration::from_secs(3);
/// Longest time to wait for an answer.
const TIMEOUT: Duration = Duration::from_secs(10);
/// Number of connections that publish. The embedded database of Nacos can't take many more.
const PUBLISHERS: u32 = 4;
/// Publications per second of all connections together.
const PUBLISHING: Pace = Pace { until: Until::Done, warm_up: Duration::ZERO, rate: Some(200.0) };
/// Time between two attempts to read while the server is down. It is short, so that the reader gets the very first
/// answers of the restarted server.
const DOWN_INTERVAL: Duration = Duration::from_millis(3);

/// Runs the drill with `count` configurations. It also removes them after an error or an interruption, if the server
/// still answers.
pub(super) async fn run(
    flags: &DrillFlags,
    count: u32,
    session: &Arc<Session>,
    server: &mut ServerProcess,
) -> Result<DrillFigures> {
    let (target, prefix, progress) = (&flags.target, format!("nacre-drill-{}", flags.seed), Progress::new());
    let catalog = Arc::new(Catalog::new(count, &prefix, (&target.namespace, &target.group), TEXT_BYTES));
    let observations = Arc::new(Mutex::new(Observations::new(&catalog, flags.clients)));
    let settings = Settings { connections: PUBLISHERS, threads: 1, timeout: TIMEOUT, seed: flags.seed };
    let generator = ConfigGenerator { session: Arc::clone(session), catalog, settings, stop: Arc::default() };
    let mut drill = Drill { flags, generator: &generator, server: &mut *server, observations, progress: &progress };
    let tested = until_signal(drill.run_rounds()).await;
    progress.show("removing the configurations");
    let removed = until_signal(generator.remove_all()).await;
    let (info, rounds) = tested?;
    until_signal(server.finish(flags.patience)).await?;
    Ok(DrillFigures::new(info, flags, count, rounds, removed))
}

/// A running drill for configurations.
struct Drill<'a> {
    flags: &'a DrillFlags,
    generator: &'a ConfigGenerator,
    server: &'a mut ServerProcess,
    observations: Arc<Mutex<Observations>>,
    progress: &'a Progress,
}

impl Drill<'_> {
    async fn run_rounds(&mut self) -> Result<(RunInfo, Vec<Round>)> {
        start_server(self.flags, &self.generator.session, self.server, self.progress).await?;
        let info = RunInfo::new("nacre drill", &self.generator.session).await?;
        self.progress.show("publishing the configurations");
        self.generator.publish_all().await?;
        let verification = self.generator.verify(self.flags.patience).await;
        if !verification.is_good() {
            return Err(Error::Unavailable(format!("the first texts are not served: {}", verification.sentence())));
        }
        let (began, _clients) = (Instant::now(), self.start_clients());
        if !self.wait_until(|seen| seen.listeners_away(began) == 0).await? {
            let why = self.observations.lock().fault.clone().unwrap_or_default();
            return Err(Error::Unavailable(format!("some clients can't listen, even before the first stop: {why}")));
        }
        let mut rounds = Vec::new();
        for number in 1..=self.flags.rounds {
            let round = self.round(&format!("round {number} of {}", self.flags.rounds)).await?;
            let has_recovered = round.listeners_behind.is_some();
            rounds.push(round);
            if !has_recovered {
                break;
            }
        }
        Ok((info, rounds))
    }

    /// Starts the reader and the listeners. They run until the returned set is dropped.
    fn start_clients(&self) -> JoinSet<()> {
        let mut clients = JoinSet::new();
        clients.spawn(erased(survey_texts(self.generator.clone(), Arc::clone(&self.observations), self.flags.poll)));
        for number in 0..self.flags.clients {
            let (key, observations) = (number % self.generator.catalog.count, Arc::clone(&self.observations));
            let observe = move |notice| observations.lock().add_notice(number, notice);
            clients.spawn(erased(Listener::new(self.generator.client(), key, Duration::ZERO, observe).run()));
        }
        clients
    }

    /// Stops the server, starts it again, and checks what the clients get from it.
    async fn round(&mut self, name: &str) -> Result<Round> {
        self.progress.show(format!("{name}: publishing, then stopping the server"));
        let (stop, publications) = self.stop_while_publishing().await?;
        let gone = Instant::now();
        tokio::time::sleep(self.flags.down).await;
        let start = Instant::now();
        self.server.start()?;
        let mut round = Round::new(publications, stop, gone, start);

        self.progress.show(format!("{name}: waiting until all clients are back"));
        self.wait_until(|seen| seen.has_served_all(gone) && seen.listeners_away(gone) == 0).await?;
        let has_returned = self.observations.lock().has_served_all(gone);
        let settle = self.flags.settle.unwrap_or(SETTLE);
        tokio::time::sleep(settle).await;
        round.verification = self.generator.verify(settle).await;
        round.add_surveys(&self.observations.lock().surveys);
        round.listeners_away = self.observations.lock().listeners_away(gone);

        if has_returned {
            self.progress.show(format!("{name}: waiting until all listeners have a new text"));
            match self.generator.publish_all().await {
                Ok(()) => self.wait_for_new_texts(&mut round).await?,
                Err(error) => round.publication_fault = Some(error.to_string()),
            }
        }
        round.answers = self.observations.lock().end_round();
        Ok(round)
    }

    /// Publishes texts until the server is gone. Returns when the stop began, and how many publications the server has
    /// acknowledged.
    async fn stop_while_publishing(&mut self) -> Result<(Instant, u64)> {
        let stats = Arc::new(Mutex::new(ConfigStats::default()));
        let stopping = async {
            tokio::time::sleep(self.flags.warm.unwrap_or(WARM)).await;
            let stop = Instant::now();
            self.server.stop(self.flags.patience).await.map(|()| stop)
        };
        let publishers = self.generator.workers(ConfigRequest::Publish);
        let stop = tokio::select! {
            stop = stopping => stop?,
            _ = drive(publishers, PUBLISHING, (TIMEOUT, Arc::default()), Arc::clone(&stats)) => {
                return Err(Error::Setup("the publishers have ended before the server".into()));
            }
        };
        let publications = stats.lock().total().good;
        Ok((stop, publications))
    }

    /// Waits until the listeners and the reader have the texts that were just published.
    async fn wait_for_new_texts(&mut self, round: &mut Round) -> Result<()> {
        let published = Instant::now();
        if self.wait_until(|seen| seen.listeners_behind() == 0).await? {
            round.informed_ms = Some(published.elapsed().as_millis() as u64);
            // Otherwise the next round could be blamed for a text that this one has lost.
            self.wait_until(|seen| {
                seen.surveys.last().is_some_and(|last| last.began >= published && last.is_complete())
            })
            .await?;
        }
        round.listeners_behind = Some(self.observations.lock().listeners_behind());
        Ok(())
    }

    /// Waits until the observations meet a condition. Returns false if that takes longer than `--patience`.
    async fn wait_until(&mut self, is_met: impl Fn(&Observations) -> bool) -> Result<bool> {
        let began = Instant::now();
        while !is_met(&self.observations.lock()) {
            if let Some(status) = self.server.failure() {
                return Err(Error::Unavailable(format!("the server has ended: {status}")));
            }
            if began.elapsed() >= self.flags.patience {
                return Ok(false);
            }
            tokio::time::sleep(CHECK_INTERVAL).await;
        }
        Ok(true)
    }
}

/// Reads all texts every `interval`, until the task is cancelled.
async fn survey_texts(generator: ConfigGenerator, observations: Arc<Mutex<Observations>>, interval: Duration) {
    let (mut client, catalog) = (generator.client(), &generator.catalog);
    loop {
        let mut survey = Survey::begin();
        for key in 0..catalog.count {
            let acknowledged = catalog.acknowledged(key);
            let Ok(reading) = client.read(key).await else {
                survey.is_refused = true;
                break;
            };
            survey.behind += u32::from(catalog.check(key, reading, acknowledged).is_err());
            observations.lock().add_reading(key, reading, acknowledged);
        }
        survey.ended = Instant::now();
        observations.lock().add_survey(survey);
        let pause = if survey.is_refused { DOWN_INTERVAL } else { interval.saturating_sub(survey.began.elapsed()) };
        tokio::time::sleep(pause).await;
    }
}
