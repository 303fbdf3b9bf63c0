//! Sends requests about configurations over many connections, and verifies that the server has the acknowledged texts.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use fastrand::Rng;
use serde::Serialize;

use super::{Catalog, ConfigClient, Wrong};
use crate::error::{Error, Result};
use crate::measure::loadgen::client::Session;
use crate::measure::loadgen::generator::engine::{Engine, Failure, PAUSE, Work, drive};
use crate::measure::loadgen::generator::{Pace, Settings, Until};
use crate::measure::loadgen::report::{Progress, grouped};
use crate::measure::loadgen::stats::LoadStatsOf;

/// Number of times that a publication or removal outside the measurement is tried. The embedded database of Nacos
/// refuses some publications when many clients publish at once.
const ATTEMPTS: u32 = 5;
/// Maximum number of wrong texts that a report names.
const MAX_EXAMPLES: usize = 5;

/// The types of requests about configurations.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum ConfigRequest {
    Read,
    Publish,
    Remove,
}

impl ConfigRequest {
    /// The name of the request type in reports.
    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Read => "read",
            Self::Publish => "publish",
            Self::Remove => "remove",
        }
    }
}

/// The results of all requests of a load test with configurations.
pub(crate) type ConfigStats = LoadStatsOf<ConfigRequest>;

/// The result of comparing the texts of a server with those that it has acknowledged.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize)]
pub(crate) struct TextVerification {
    /// Number of configurations with an acknowledged text. All of them were checked.
    pub(crate) acknowledged: u64,
    /// Number of configurations that the server did not find.
    pub(crate) missing: u64,
    /// Number of configurations with an older text than the acknowledged one.
    pub(crate) older: u64,
    /// Number of configurations with a text that was never published.
    pub(crate) foreign: u64,
    /// Number of configurations that could not be read.
    pub(crate) unread: u64,
    /// Some of the configurations that were wrong, each with the server's answer.
    pub(crate) examples: Vec<String>,
}

impl TextVerification {
    /// Returns whether the server has returned every acknowledged text.
    pub(crate) fn is_good(&self) -> bool {
        self.missing + self.older + self.foreign + self.unread == 0
    }

    /// Describes the result for a report.
    pub(crate) fn sentence(&self) -> String {
        let Self { missing, older, foreign, unread, .. } = self;
        let acknowledged = grouped(self.acknowledged as f64);
        if self.is_good() {
            return format!(
                "The server has the last acknowledged text of every configuration ({acknowledged} checked)."
            );
        }
        format!(
            "Of {acknowledged} acknowledged texts, {missing} are missing, {older} are older, {foreign} are damaged and \
             {unread} can't be read. Examples: {}.",
            self.examples.join("; ")
        )
    }
}

/// Sends requests about the configurations of a catalog.
#[derive(Clone)]
pub(crate) struct ConfigGenerator {
    pub(crate) session: Arc<Session>,
    pub(crate) catalog: Arc<Catalog>,
    pub(crate) settings: Settings,
    /// Setting this to true ends measurements and publications early. Verification and removal still work.
    pub(crate) stop: Arc<AtomicBool>,
}

impl ConfigGenerator {
    /// Prepares a connection without opening it.
    pub(crate) fn client(&self) -> ConfigClient {
        ConfigClient::new(&self.session, &self.catalog, self.settings.timeout)
    }

    pub(super) fn is_stopped(&self) -> bool {
        self.stop.load(Ordering::Relaxed)
    }

    /// Sends requests of one type. Also returns the number of wrong texts among the answers, including those of the
    /// warm-up.
    pub(crate) fn measure(&self, kind: ConfigRequest, pace: Pace, line: &Progress) -> Result<(ConfigStats, u64)> {
        let mut engine = Engine::new(self.settings.threads, self.settings.timeout, &self.stop);
        let (workers, stats) =
            engine.run(self.workers(kind), pace, |stats| line.show(format!("{}: {stats}", kind.name())))?;
        Ok((stats, workers.iter().map(|worker| worker.wrong).sum()))
    }

    /// Returns the connections of an endless load. Reads go to random keys, which must have been published and verified.
    /// For publications, each connection has keys of its own and takes them in turn.
    pub(crate) fn workers(&self, kind: ConfigRequest) -> Vec<Worker> {
        let (Settings { connections, seed, .. }, count) = (self.settings, self.catalog.count);
        let reader = |number| {
            let mut rng = Rng::with_seed(seed.wrapping_mul(0x9e37_79b9_7f4a_7c15) ^ u64::from(number));
            self.worker(kind, std::iter::repeat_with(move || rng.u32(..count)))
        };
        let writer = |number| self.worker(kind, (number..count).step_by(connections as usize).cycle());
        match kind {
            ConfigRequest::Read => (0..connections).map(reader).collect(),
            ConfigRequest::Publish | ConfigRequest::Remove => (0..connections.min(count)).map(writer).collect(),
        }
    }

    fn worker(&self, kind: ConfigRequest, keys: impl Iterator<Item = u32> + Send + 'static) -> Worker {
        let catalog = Arc::clone(&self.catalog);
        Worker { client: self.client(), catalog, kind, keys: Box::new(keys), wrong: 0, failed: None }
    }

    /// Publishes the next version of every configuration.
    ///
    /// # Errors
    /// [`Error::Unavailable`] when the server doesn't acknowledge all of them.
    pub(crate) async fn publish_all(&self) -> Result<()> {
        self.change_all(ConfigRequest::Publish, (0..self.catalog.count).collect(), "published").await
    }

    /// Removes every configuration that the server may have.
    ///
    /// # Errors
    /// [`Error::Unavailable`] when the server doesn't acknowledge all removals.
    pub(crate) async fn remove_all(&self) -> Result<()> {
        let keys = (0..self.catalog.count).filter(|key| self.catalog.last_sent(*key) > 0).collect();
        self.change_all(ConfigRequest::Remove, keys, "removed").await
    }

    async fn change_all(&self, kind: ConfigRequest, mut keys: Vec<u32>, participle: &str) -> Result<()> {
        let mut attempt = 1;
        loop {
            let failed = self.for_each(kind, &keys).await;
            let Some((_, problem)) = failed.first() else { return Ok(()) };
            let is_hanging = failed.len() == keys.len() && *problem == Failure::Timeout;
            if attempt == ATTEMPTS || is_hanging {
                let count = grouped(failed.len() as f64);
                return Err(Error::Unavailable(format!("{count} configurations can't be {participle}: {problem}")));
            }
            keys = failed.iter().map(|(key, _)| *key).collect();
            tokio::time::sleep(PAUSE * attempt).await;
            attempt += 1;
        }
    }

    /// Reads all configurations that have an acknowledged text. Those that are wrong are read again until `wait` has
    /// passed, because Nacos serves a new text only a moment after it has acknowledged it.
    pub(crate) async fn verify(&self, wait: Duration) -> TextVerification {
        let mut keys: Vec<u32> = (0..self.catalog.count).filter(|key| self.catalog.acknowledged(*key) > 0).collect();
        let mut found = TextVerification { acknowledged: keys.len() as u64, ..TextVerification::default() };
        let began = Instant::now();
        let failed = loop {
            let is_last = began.elapsed() >= wait;
            let failed = self.for_each(ConfigRequest::Read, &keys).await;
            if failed.is_empty() || is_last {
                break failed;
            }
            keys = failed.iter().map(|(key, _)| *key).collect();
            tokio::time::sleep(PAUSE).await;
        };
        for (key, problem) in failed {
            match &problem {
                Failure::Refused(name, _) if name == Wrong::NotFound.name() => found.missing += 1,
                Failure::Refused(name, _) if name == Wrong::Older.name() => found.older += 1,
                Failure::Refused(name, _) if name == Wrong::Foreign.name() => found.foreign += 1,
                _ => found.unread += 1,
            }
            if found.examples.len() < MAX_EXAMPLES {
                found.examples.push(format!("{}: {problem}", self.catalog.data_id(key)));
            }
        }
        found
    }

    /// Sends one request for each key. Returns the keys whose requests have failed, in ascending order.
    async fn for_each(&self, kind: ConfigRequest, keys: &[u32]) -> Vec<(u32, Failure)> {
        let shares = keys.chunks(keys.len().div_ceil(self.settings.connections as usize).max(1)).map(<[u32]>::to_vec);
        let workers = shares.map(|share| Worker { failed: Some(Vec::new()), ..self.worker(kind, share.into_iter()) });
        let stop = if kind == ConfigRequest::Publish { Arc::clone(&self.stop) } else { Arc::default() };
        let workers = drive(workers.collect(), Until::Done.into(), (self.settings.timeout, stop), Arc::default()).await;
        workers.into_iter().flat_map(|worker| worker.failed.unwrap_or_default()).collect()
    }
}

/// One connection, which sends a request for each of its keys.
pub(crate) struct Worker {
    client: ConfigClient,
    catalog: Arc<Catalog>,
    kind: ConfigRequest,
    keys: Box<dyn Iterator<Item = u32> + Send>,
    /// Number of answers with a wrong text.
    wrong: u64,
    /// The keys whose requests have failed. `None` if the keys are endless.
    failed: Option<Vec<(u32, Failure)>>,
}

impl Work for Worker {
    type Kind = ConfigRequest;
    type Request = u32;

    fn next(&mut self) -> Option<(ConfigRequest, u32)> {
        Some((self.kind, self.keys.next()?))
    }

    async fn send(&mut self, key: u32) -> Result<usize, Failure> {
        let outcome = match self.kind {
            ConfigRequest::Read => self.read(key).await,
            ConfigRequest::Publish => self.client.publish(key).await,
            ConfigRequest::Remove => self.client.remove(key).await.map(|()| 0),
        };
        if let (Err(failure), Some(failed)) = (&outcome, &mut self.failed) {
            failed.push((key, failure.clone()));
            // When the server is gone or hangs, the other requests would only fail in the same way, and maybe slowly.
            if matches!(failure, Failure::Timeout | Failure::NoAnswer(..)) {
                failed.extend(self.keys.by_ref().map(|key| (key, failure.clone())));
            }
        }
        outcome
    }
}

impl Worker {
    async fn read(&mut self, key: u32) -> Result<usize, Failure> {
        let acknowledged = self.catalog.acknowledged(key);
        let (reading, bytes) = self.client.read_with(key, |text| text.map_or(0, <[u8]>::len)).await?;
        let Err(wrong) = self.catalog.check(key, reading, acknowledged) else { return Ok(bytes) };
        self.wrong += 1;
        Err(Failure::Refused(wrong.name().into(), String::new()))
    }
}
