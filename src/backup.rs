//! Makes the backups of a running node: on a timer into a folder, and on request for a download. `search`
//! finds the one to restore.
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
//! A change is *lasting* if no client would repeat it, such as a publication. The committer notes its time, and the
//! `schedule` then adds an *interim* round to the regular ones. So does an orderly stop. Interim backups are rotated among
//! themselves.
//!
//! The rounds run on a thread of their own, for which only a stop waits, and briefly. So a disk that hangs only makes the
//! backup overdue. A node removes nothing but backups of its own `series`, and only after it has verified a later one.

mod disk;
mod round;
mod schedule;
mod search;
mod series;
#[cfg(test)]
mod tests;

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::mpsc::{Receiver, RecvTimeoutError, Sender, channel};
use std::thread::Builder;
use std::time::Duration;

use parking_lot::Mutex;

use crate::commit::{Commit, date_ms};
use crate::consensus::lacks_agreed_data;
use crate::error::{Error, Result};
use crate::model::Row;
use crate::model::clock::AwakeClock;
pub(crate) use crate::store::tools::Export;
use round::Rounds;
use schedule::{Outcome, Round, Schedule};
pub(crate) use search::{Candidate, Found, find_older_data, search};
pub(crate) use series::{OtherSeries, name_of_download};

/// At this interval in ms, the timer looks for unsaved changes, and checks that the file of the series is still there.
const LOOK_MS: u64 = 1_000;
/// A stop waits this many ms for its backup. Docker kills a container after 10 s, and the store has yet to be closed.
const STOP_MS: u64 = 5_000;

/// The settings of the timer.
#[derive(Debug, Clone)]
pub(crate) struct Options {
    pub(crate) dir: PathBuf,
    /// `None` if the node stores nothing.
    pub(crate) data_dir: Option<PathBuf>,
    /// `None` unless the user has set the interval.
    pub(crate) every_ms: Option<u64>,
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
    schedule: Schedule,
    /// The time of the oldest change that a round has yet to save, on the `AwakeClock`. The committer keeps the time of
    /// changes that have come since the last round began.
    unsaved_ms: Option<u64>,
}

/// The timer of a node that has a folder for backups.
pub(crate) struct Timer {
    pub(crate) options: Options,
    commit: Commit,
    clock: AwakeClock,
    report: Mutex<Report>,
}

/// No round begins after this has been dropped.
pub(crate) struct Running {
    timer: Arc<Timer>,
    /// A message asks for a last round.
    last_round: Sender<()>,
    /// This is disconnected when the thread has ended.
    ended: Receiver<()>,
}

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

impl Running {
    /// Ends the rounds. Unsaved changes get a backup first, if that is quick. The committer must still run.
    pub(crate) fn stop(self) {
        if self.timer.unsaved_for_ms().is_none() {
            return;
        }
        let is_quick = self.timer.report().schedule.took_ms < STOP_MS;
        if is_quick && self.last_round.send(()).is_ok() {
            // Whether the thread has ended or not, the timer knows what has been saved.
            let _ = self.ended.recv_timeout(Duration::from_millis(STOP_MS));
        }
        if self.timer.unsaved_for_ms().is_some() {
            tracing::warn!("the last changes get their backup after the next start");
        }
    }
}

impl Timer {
    pub(crate) fn new(options: Options, commit: Commit, clock: AwakeClock) -> Arc<Self> {
        let schedule = Schedule::new(options.every_ms, clock.now_ms(), clock.now_ms());
        Arc::new(Self { options, commit, clock, report: Mutex::new(Report { schedule, ..Report::default() }) })
    }

    /// Starts the rounds. A node whose store `is_new` has its first regular one after a whole interval. `agreed_rows`
    /// is called once, to find out whether the last run has left unsaved changes.
    pub(crate) fn start(
        self: Arc<Self>,
        is_member: bool,
        is_new: bool,
        agreed_rows: impl FnOnce() -> Vec<Row> + Send + 'static,
    ) -> Result<Running> {
        let (last_round, stop) = channel();
        let (alive, ended) = channel();
        let timer = self.clone();
        let run = move || {
            let _alive: Sender<()> = alive;
            let mut rounds = Rounds::new(&self.options, self.commit.budget(), is_new.then(date_ms));
            self.begin(&mut rounds, agreed_rows());
            self.run(&mut rounds, is_member, &stop);
        };
        let thread = Builder::new().name("backup".into()).spawn(run);
        thread.map_err(|error| Error::Setup(format!("the thread for backups can't start: {error}")))?;
        Ok(Running { timer, last_round, ended })
    }

    pub(crate) fn report(&self) -> Report {
        self.report.lock().clone()
    }

    /// Returns the time of the oldest lasting change that is in no backup. The caller holds the lock of the `report`.
    fn unsaved_ms(&self, report: &Report) -> Option<u64> {
        report.unsaved_ms.into_iter().chain(self.commit.status().lasting_change_ms()).min()
    }

    /// Returns the age of the oldest lasting change that is in no backup.
    pub(crate) fn unsaved_for_ms(&self) -> Option<u64> {
        let unsaved_ms = self.unsaved_ms(&self.report.lock())?;
        Some(self.clock.now_ms().saturating_sub(unsaved_ms))
    }

    /// Returns in how many ms the next round is due.
    pub(crate) fn due_in_ms(&self) -> u64 {
        let report = self.report.lock();
        report.schedule.next_ms(self.unsaved_ms(&report)).saturating_sub(self.clock.now_ms())
    }

    /// Returns what is wrong, if the last round has failed or the next one is overdue.
    pub(crate) fn trouble(&self) -> Option<String> {
        let report = self.report.lock();
        let dir = self.options.dir.display();
        let is_overdue = report.schedule.is_overdue(self.unsaved_ms(&report), self.clock.now_ms());
        let failed = report.failure.as_ref().map(|why| format!("the backup to {dir} has failed: {why}"));
        failed.or_else(|| is_overdue.then(|| format!("the backup to {dir} is overdue")))
    }

    /// Checks the folder, and plans the first rounds.
    fn begin(&self, rounds: &mut Rounds<'_>, agreed_rows: Vec<Row>) {
        let wait_ms = rounds.begin(date_ms());
        let agreed = Export::of_node(agreed_rows, false, self.options.data_dir.as_deref());
        let lacks_changes = rounds.lacks_lasting_data(&agreed);
        let now_ms = self.clock.now_ms();
        let mut report = self.report.lock();
        if lacks_changes {
            // Nobody has noted when these changes came, so they count from the earliest moment at which they could.
            let age_ms = rounds.checked_ms().map_or(0, |checked_ms| date_ms().saturating_sub(checked_ms));
            report.unsaved_ms = Some(now_ms.saturating_sub(age_ms));
        }
        match wait_ms {
            Ok(wait_ms) => report.schedule = Schedule::new(self.options.every_ms, now_ms, now_ms + wait_ms),
            Err(why) => self.note(&mut report, Outcome::Failed(why), now_ms),
        }
        report.show(rounds);
    }

    fn run(&self, rounds: &mut Rounds<'_>, is_member: bool, stop: &Receiver<()>) {
        loop {
            match stop.recv_timeout(Duration::from_millis(self.due_in_ms().min(LOOK_MS))) {
                Ok(()) => return self.run_round(rounds, is_member),
                Err(RecvTimeoutError::Disconnected) => return,
                Err(RecvTimeoutError::Timeout) if self.due_in_ms() == 0 => self.run_round(rounds, is_member),
                Err(RecvTimeoutError::Timeout) => rounds.keep_saved(),
            }
        }
    }

    fn run_round(&self, rounds: &mut Rounds<'_>, is_member: bool) {
        let began_ms = self.clock.now_ms();
        let round = self.take_changes(began_ms);
        let outcome = match take(&self.commit, is_member, self.options.data_dir.as_deref()) {
            // This passes by itself. If it doesn't, the backup becomes overdue.
            Err(_) => Outcome::PutOff,
            Ok(export) => rounds.run(round, &export, date_ms()).map_or_else(Outcome::Failed, |()| Outcome::Done),
        };
        let mut report = self.report.lock();
        self.note(&mut report, outcome, began_ms);
        report.show(rounds);
    }

    /// Takes over what the committer has noted, and returns the kind of the round that begins now. This comes before the
    /// rows are listed, so the committer notes anew each change that they lack.
    fn take_changes(&self, now_ms: u64) -> Round {
        let mut report = self.report.lock();
        report.unsaved_ms = report.unsaved_ms.into_iter().chain(self.commit.status().take_lasting_change_ms()).min();
        report.schedule.round(now_ms)
    }

    fn note(&self, report: &mut Report, outcome: Outcome, began_ms: u64) {
        report.schedule.note(&outcome, began_ms, self.clock.now_ms());
        match outcome {
            Outcome::Done => {
                report.failure = None;
                report.unsaved_ms = None;
            }
            Outcome::PutOff => {}
            Outcome::Failed(why) => {
                report.failures += 1;
                if report.failure.replace(why.clone()).is_none() {
                    tracing::error!(folder = %self.options.dir.display(), "the backup has failed, and is tried again: {why}");
                }
            }
        }
    }
}

impl Report {
    fn show(&mut self, rounds: &Rounds<'_>) {
        self.latest = rounds.latest();
        self.kept = rounds.kept();
        self.checked_ms = rounds.checked_ms();
        self.idle_series = rounds.idle_series().to_vec();
    }
}
