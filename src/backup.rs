//! Makes the backups of a running node: on a timer into a folder, and on request for a download.
//!
//! A backup has the format of `nacre store export`. Its rows come from the registry and not from the disk, so a node
//! whose disk is failing still makes one. The committer lists them between two batches, which makes the backup the
//! state of one moment. Texts are shared with the registry and not copied.
//!
//! ```text
//!  round:  rows -> as in the latest backup, which is still sound? -> yes -------------------------------------> rotate
//!                                                                 -> no -> rotate -> write -> verify -> rename -> rotate
//! ```
//!
//! The rounds run on a thread of their own, for which nothing waits. So a disk that hangs only makes the backup overdue.
//! A node removes nothing but backups of its own `series`, and only after it has verified a later one.

mod round;
mod series;
#[cfg(test)]
mod tests;

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::mpsc::{Receiver, RecvTimeoutError, Sender, channel};
use std::thread::Builder;
use std::time::{Duration, Instant};

use parking_lot::Mutex;

use crate::commit::{Commit, date_ms};
use crate::consensus::lacks_agreed_data;
use crate::error::{Error, Result};
use crate::model::clock::AwakeClock;
pub(crate) use crate::store::tools::Export;
use round::Rounds;
pub(crate) use series::{OtherSeries, name_of_download};

/// A failed round is repeated after this many ms, unless the interval is shorter.
const RETRY_MS: u64 = 60_000;
/// A backup is overdue when it is late by a whole interval, within these bounds in ms.
const PATIENCE_MS: (u64, u64) = (30_000, 3_600_000);
/// The pause between two checks that the data folder still has the file of the series.
const LOOK_PAUSE: Duration = Duration::from_secs(1);

/// The settings of the timer.
#[derive(Debug, Clone)]
pub(crate) struct Options {
    pub(crate) dir: PathBuf,
    /// `None` if the node stores nothing.
    pub(crate) data_dir: Option<PathBuf>,
    pub(crate) every_ms: u64,
    pub(crate) keep: usize,
}

/// What the timer has done.
#[derive(Debug, Clone, Default)]
pub(crate) struct Report {
    /// The date in Unix ms and the size in bytes of the latest backup of this data folder.
    pub(crate) latest: Option<(u64, u64)>,
    /// The date of the last round that has succeeded. The latest backup had all data at that time.
    pub(crate) checked_ms: Option<u64>,
    pub(crate) kept: usize,
    /// The other series in the folder that no node has continued since the start.
    pub(crate) idle_series: Vec<OtherSeries>,
    pub(crate) failures: u64,
    /// Why the last round has failed.
    failure: Option<String>,
    /// When the next round is due, on the clock for heartbeats.
    due_ms: u64,
}

/// The timer of a node that has a folder for backups.
pub(crate) struct Timer {
    pub(crate) options: Options,
    clock: AwakeClock,
    report: Mutex<Report>,
}

/// No round begins after this has been dropped.
pub(crate) type Running = Sender<()>;

/// Returns all data of the node, with the key of the tokens in `key_dir`. This blocks until the committer has time.
///
/// # Errors
/// [`Error::Unavailable`] while the node stops, or has only a part of its cluster's data.
pub(crate) fn take(commit: &Commit, is_member: bool, key_dir: Option<&Path>) -> Result<Export> {
    let rows = commit.rows()?;
    if is_member && lacks_agreed_data(&rows) {
        return Err(Error::Unavailable("this member is still taking over the data of the others".into()));
    }
    Ok(Export::of_node(rows, is_member, key_dir))
}

impl Timer {
    pub(crate) fn new(options: Options, clock: AwakeClock) -> Arc<Self> {
        let report = Mutex::new(Report { due_ms: clock.now_ms(), ..Report::default() });
        Arc::new(Self { options, clock, report })
    }

    /// Starts the rounds. A node whose store `is_new` has its first one after a whole interval.
    pub(crate) fn start(self: Arc<Self>, commit: Commit, is_member: bool, is_new: bool) -> Result<Running> {
        let (running, stop) = channel();
        let thread = Builder::new().name("backup".into()).spawn(move || self.run(&commit, is_member, is_new, &stop));
        thread.map(|_| running).map_err(|error| Error::Setup(format!("the thread for backups can't start: {error}")))
    }

    pub(crate) fn report(&self) -> Report {
        self.report.lock().clone()
    }

    /// Returns in how many ms the next round is due.
    pub(crate) fn due_in_ms(&self) -> u64 {
        self.report.lock().due_ms.saturating_sub(self.clock.now_ms())
    }

    /// Returns what is wrong, if the last round has failed or the next one is overdue.
    pub(crate) fn trouble(&self) -> Option<String> {
        let (Report { failure, due_ms, .. }, dir) = (self.report(), self.options.dir.display());
        let is_overdue = self.clock.now_ms() > due_ms + self.options.every_ms.clamp(PATIENCE_MS.0, PATIENCE_MS.1);
        let failed = failure.map(|why| format!("the backup to {dir} has failed: {why}"));
        failed.or_else(|| is_overdue.then(|| format!("the backup to {dir} is overdue")))
    }

    fn run(&self, commit: &Commit, is_member: bool, is_new: bool, stop: &Receiver<()>) {
        let (every_ms, retry_ms) = (self.options.every_ms, self.options.every_ms.min(RETRY_MS));
        let mut rounds = Rounds::new(&self.options, commit.budget(), is_new.then(date_ms));
        let mut outcome = rounds.begin(date_ms()).map(Some);
        loop {
            self.publish(&rounds, &outcome);
            let wait = Duration::from_millis(outcome.ok().flatten().unwrap_or(retry_ms));
            let waiting = Instant::now();
            loop {
                if stop.recv_timeout(wait.saturating_sub(waiting.elapsed()).min(LOOK_PAUSE))
                    != Err(RecvTimeoutError::Timeout)
                {
                    return;
                }
                if waiting.elapsed() >= wait {
                    break;
                }
                rounds.keep_saved();
            }
            let began = Instant::now();
            outcome = match take(commit, is_member, self.options.data_dir.as_deref()) {
                // This passes by itself. If it doesn't, the backup becomes overdue.
                Err(_) => Ok(None),
                Ok(export) => rounds.run(&export, date_ms()).map(|()| {
                    // Slow rounds must not follow each other without a pause.
                    Some(every_ms.saturating_sub(began.elapsed().as_millis() as u64).max(every_ms / 2))
                }),
            };
        }
    }

    /// Notes the `outcome` of a round: the ms until the next one, nothing if it was put off, or why it has failed.
    fn publish(&self, rounds: &Rounds<'_>, outcome: &Result<Option<u64>, String>) {
        let mut report = self.report();
        (report.latest, report.kept, report.checked_ms) = (rounds.latest(), rounds.kept(), rounds.checked_ms());
        report.idle_series = rounds.idle_series().to_vec();
        match outcome {
            Ok(Some(wait_ms)) => (report.failure, report.due_ms) = (None, self.clock.now_ms() + wait_ms),
            Ok(None) => {}
            Err(why) => {
                report.failures += 1;
                if report.failure.replace(why.clone()).is_none() {
                    tracing::error!(folder = %self.options.dir.display(), "the backup has failed, and is tried again: {why}");
                }
            }
        }
        *self.report.lock() = report;
    }
}
