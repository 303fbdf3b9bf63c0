//! Measures how soon the listeners of a configuration learn of a publication.
//!
//! All listeners listen to key 0. The tool publishes a text, waits until all of them have it and listen again, and
//! publishes the next one. All times count from the moment at which the publication was sent.

use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use serde::Serialize;
use tokio::task::JoinSet;

use super::{Catalog, ConfigGenerator, Listener, Notice};
use crate::error::{Error, Result};
use crate::measure::loadgen::crowd::gather;
use crate::measure::loadgen::generator::Until;
use crate::measure::loadgen::report::{Progress, Section, Table, figure, grouped};
use crate::measure::loadgen::stats::{Latencies, LatencySummary};

const KEY: u32 = 0;
/// Time between two looks at the listeners.
const CHECK_INTERVAL: Duration = Duration::from_millis(5);
/// A server doesn't confirm that it holds a long poll. So the tool waits before each publication: for this time, and
/// for [`PAUSE_PER_LISTENER`] more with each listener.
const PAUSE: Duration = Duration::from_millis(10);
const PAUSE_PER_LISTENER: Duration = Duration::from_micros(200);

/// What to measure.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Plan {
    pub(crate) listeners: u32,
    /// A count is the number of publications.
    pub(crate) until: Until,
    /// A listener has missed a publication if it doesn't have the text this long after it could have read it.
    pub(crate) wait: Duration,
    /// Time from a notification until a listener reads the text.
    pub(crate) read_delay: Duration,
}

/// How soon the listeners have learned of the publications.
#[derive(Debug, Clone, PartialEq, Serialize)]
pub(crate) struct Notifications {
    listeners: u32,
    /// Number of acknowledged publications.
    publications: u64,
    failed_publications: u64,
    /// Time until the server has acknowledged a publication.
    pub(crate) acknowledged: LatencySummary,
    /// Time until a listener is notified.
    pub(crate) notified: LatencySummary,
    /// Time until a listener has read the new text.
    pub(crate) read: LatencySummary,
    /// Number of times that a listener did not get an acknowledged text in time.
    missed: u64,
    /// Number of times that a listener got "not found", an older text or a text that was never published.
    wrong_events: u64,
    /// The last reason why a request has failed.
    fault: Option<String>,
}

impl Notifications {
    /// Returns whether every listener has got every acknowledged text, and nothing else.
    pub(crate) fn is_good(&self) -> bool {
        self.publications > 0 && self.missed == 0 && self.wrong_events == 0
    }

    pub(crate) fn section(&self) -> Section {
        let mut table = Table::new(&["from the publication until", "p50 ms", "p90 ms", "p99 ms", "max ms"]);
        for (name, latency) in [
            ("it is acknowledged", self.acknowledged),
            ("a listener is notified", self.notified),
            ("a listener has the text", self.read),
        ] {
            let mut row = vec![name.to_owned()];
            row.extend([latency.p50_ms, latency.p90_ms, latency.p99_ms, latency.max_ms].map(|ms| figure(ms, 2)));
            table.row(row);
        }
        let (publications, listeners) = (grouped(self.publications as f64), grouped(self.listeners.into()));
        let heading = format!("{publications} publications to {listeners} listeners");
        Section { heading, charts: Vec::new(), table, notes: &[] }
    }

    /// Returns sentences about everything that has gone wrong.
    pub(crate) fn remarks(&self) -> Vec<String> {
        let counts = [
            (self.failed_publications, "publications have failed"),
            (self.missed, "times, a listener did not get an acknowledged text in time"),
            (
                self.wrong_events,
                "times, a listener got \"not found\", an older text or a text that was never published",
            ),
        ];
        let counts = counts.iter().filter(|(count, _)| *count > 0);
        let mut remarks: Vec<String> = counts.map(|(count, what)| format!("{count} {what}.")).collect();
        remarks.extend(self.fault.as_ref().map(|fault| format!("The last request that failed got: {fault}")));
        remarks
    }
}

/// What all listeners together have noticed so far.
#[derive(Default)]
struct Watched {
    /// The version that the listeners should get, and when its publication was sent. The first text has no such time,
    /// because it is older than the listeners.
    awaited: (u64, Option<Instant>),
    /// Number of listeners that have the awaited version.
    informed: u32,
    /// Number of listeners that have the awaited version and listen again.
    ready: u32,
    acknowledged: Latencies,
    notified: Latencies,
    read: Latencies,
    wrong_events: u64,
    fault: Option<String>,
}

/// How far one listener has got.
#[derive(Default)]
struct Known {
    /// The version of its text, or 0.
    version: u64,
    /// The last version with which it was counted as ready.
    ready_with: u64,
}

impl Watched {
    /// Begins to count the listeners that get `version`, which is published now. Returns the present time.
    fn await_version(&mut self, version: u64) -> Instant {
        let now = Instant::now();
        (self.awaited, self.informed, self.ready) = ((version, Some(now)), 0, 0);
        now
    }

    fn add(&mut self, catalog: &Catalog, known: &mut Known, notice: Notice) {
        let (awaited, sent) = self.awaited;
        match notice {
            Notice::Event { reading, notified } => match catalog.check(KEY, reading, known.version) {
                Ok(version) => {
                    let is_new = version == awaited && known.version < awaited;
                    known.version = known.version.max(version);
                    self.informed += u32::from(is_new);
                    if let Some(sent) = sent.filter(|_| is_new) {
                        self.notified.add(notified.saturating_duration_since(sent));
                        self.read.add(sent.elapsed());
                    }
                }
                Err(_) => self.wrong_events += 1,
            },
            Notice::Confirmed(_) if known.version == awaited && known.ready_with < awaited => {
                known.ready_with = awaited;
                self.ready += 1;
            }
            Notice::Failed(failure) => self.fault = Some(failure.to_string()),
            Notice::Confirmed(_) | Notice::Needless => {}
        }
    }
}

/// Connects the listeners and publishes texts until the plan ends. The server must already serve the last acknowledged
/// text of key 0.
///
/// # Errors
/// [`Error::Unavailable`] when some listeners can't listen at all.
pub(crate) async fn measure(generator: &ConfigGenerator, plan: Plan, progress: &Progress) -> Result<Notifications> {
    let awaited = (generator.catalog.acknowledged(KEY), None);
    let watched = Arc::new(Mutex::new(Watched { awaited, ..Watched::default() }));
    let mut listeners = JoinSet::new();
    let start = |_| {
        let (catalog, watched, mut known) = (Arc::clone(&generator.catalog), Arc::clone(&watched), Known::default());
        let observe = move |notice| watched.lock().add(&catalog, &mut known, notice);
        listeners.spawn(Listener::new(generator.client(), KEY, plan.read_delay, observe).run());
    };
    let look = || {
        let watched = watched.lock();
        (watched.ready, watched.fault.clone())
    };
    gather((plan.listeners, "listen"), (generator.settings.timeout, &generator.stop, progress), start, look).await?;
    let (mut publisher, began) = (generator.client(), Instant::now());
    // This opens the connection, which the first publication would otherwise have to wait for.
    let _ = publisher.read(KEY).await;
    let (mut publications, mut failed_publications, mut missed) = (0, 0, 0);
    while !generator.is_stopped() {
        progress.show(format!("{publications} publications, {missed} missed by a listener"));
        tokio::time::sleep(PAUSE + PAUSE_PER_LISTENER * plan.listeners).await;
        let (catalog, shared) = (Arc::clone(&generator.catalog), Arc::clone(&watched));
        // The listeners are tasks. The publisher must be one too, or only its times would include a change of threads.
        let publication = tokio::spawn(async move {
            let sent = shared.lock().await_version(catalog.last_sent(KEY) + 1);
            let published = publisher.publish(KEY).await.map(|_| sent.elapsed());
            (publisher, published)
        });
        let published;
        (publisher, published) = publication.await.map_err(|error| Error::Setup(error.to_string()))?;
        match published {
            Ok(latency) => {
                publications += 1;
                watched.lock().acknowledged.add(latency);
                let end = Instant::now() + plan.read_delay + plan.wait;
                while watched.lock().ready < plan.listeners && Instant::now() < end {
                    tokio::time::sleep(CHECK_INTERVAL).await;
                }
                missed += u64::from(plan.listeners - watched.lock().informed);
            }
            Err(failure) => {
                failed_publications += 1;
                watched.lock().fault = Some(failure.to_string());
            }
        }
        match plan.until {
            Until::Count(count) if publications + failed_publications < count => {}
            Until::After(time) if began.elapsed() < time => {}
            _ => break,
        }
    }
    listeners.shutdown().await;
    let watched = watched.lock();
    Ok(Notifications {
        listeners: plan.listeners,
        publications,
        failed_publications,
        acknowledged: watched.acknowledged.summary(),
        notified: watched.notified.summary(),
        read: watched.read.summary(),
        missed,
        wrong_events: watched.wrong_events,
        fault: watched.fault.clone(),
    })
}
