//! Remembers what has happened on this node: the store knows what is, and the journal knows how it came about.
//!
//! The journal is one SQLite database, which one thread writes in batches and reads on request. It has two parts.
//! `entries` are the lines that people read. `lists` record the instances of each service, so that the list of any
//! moment can be rebuilt. Many batches share a commit, and until then they survive a kill in the `backlog`.
//!
//! ```text
//!  commit -> feed -> writer -> notes -> entries <- pages, notifications
//!                                    -> lists <- a list at a time, timelines
//! ```
//!
//! These rules always hold:
//! - No request waits for the journal or fails because of it, except those that read it.
//! - A time for which a list may be wrong lies in a *gap*. The node's downtime is one, and so is a flood.
//! - Each start compares the journal with the store, and fills in the agreed changes that it has missed.
//! - Only the settings and later entries erase anything, and an entry tells of that.
//! - A file that can't be used is set aside. While no file can be written, a database in memory stands in.
//!
//! Other modules can keep *memos* in the journal. They are written together with the entries that belong to them.

mod alive;
mod backlog;
mod database;
mod describe;
mod detail;
mod entries;
mod files;
mod hosts;
mod json;
mod laps;
mod lists;
mod look;
mod notes;
mod subjects;
#[cfg(test)]
mod tests;
mod trim;
mod writer;

use std::path::PathBuf;
use std::sync::Arc;
use std::sync::mpsc::{Receiver, SyncSender, sync_channel};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use parking_lot::Mutex;

use crate::commit::date_ms;
use crate::commit::feed::Feed;
use crate::error::{Error, Result};
use crate::model::ServiceKey;
use crate::model::journal::{Entry, Why};
use crate::model::restart::RestoreReport;
use crate::model::swing::Report;
use crate::os::task::spawn_blocking;
use crate::registry::Registry;
use crate::store::Ending;
use crate::store::budget::DiskBudget;
pub(crate) use database::Database;
pub(crate) use entries::{Filter, MAX_PAGE, Page, Visible};
pub(crate) use lists::{Host, Past, Timeline};
pub(crate) use look::Look;
pub(crate) use notes::Contents;
use notes::Present;
use writer::{Job, Writer};

/// At most this many readers wait for the journal's thread.
const MAX_JOBS: usize = 64;
/// A reader waits this long for its answer.
const READ_WAIT: Duration = Duration::from_secs(3);
/// A task that has got no answer asks again after this time.
const ASK_PAUSE: Duration = Duration::from_millis(500);

/// Where the journal is kept, and how much of it.
#[derive(Debug, Clone)]
pub(crate) struct Options {
    /// The data folder. Without one, the journal is in memory.
    pub(crate) dir: Option<PathBuf>,
    pub(crate) retention_ms: u64,
    pub(crate) max_bytes: u64,
    /// An entry waits at most this long for its commit, unless a reader holds that up.
    pub(crate) max_delay: Duration,
}

/// A value that another module keeps in the journal. Without a value, the memo is removed.
pub(crate) struct Memo {
    pub(crate) topic: &'static str,
    pub(crate) key: String,
    pub(crate) value: Option<String>,
}

/// What operators see of the journal itself.
#[derive(Debug, Clone, Default)]
pub(crate) struct Condition {
    pub(crate) bytes: u64,
    /// The size limit in force, which the disk may have made smaller than its setting.
    pub(crate) limit_bytes: u64,
    /// Why the file can't be written.
    pub(crate) failure: Option<String>,
    pub(crate) last_id: i64,
}

/// What the handle and the thread share.
struct Shared {
    feed: Arc<Feed>,
    told: Mutex<(Vec<Entry>, Vec<Memo>)>,
    condition: Mutex<Condition>,
    thread: Mutex<Option<JoinHandle<()>>>,
}

/// A handle of the journal. It is cheap to clone.
#[derive(Clone)]
pub(crate) struct Journal {
    shared: Arc<Shared>,
    jobs: SyncSender<Job>,
}

impl Journal {
    /// Starts the journal's thread. Call this right after the `registry` was `restored`, before anything changes it.
    /// The thread waits for the `contents` that the registry has at this moment.
    pub(crate) fn start(
        options: Options,
        (registry, budget, feed): (Arc<Registry>, Arc<DiskBudget>, Arc<Feed>),
        restored: &RestoreReport,
        contents: Receiver<Contents>,
        last_ending: Ending,
    ) -> Result<Self> {
        let (told, condition, thread) = Default::default();
        let shared = Arc::new(Shared { feed, told, condition, thread });
        let (jobs, waiting) = sync_channel(MAX_JOBS);
        let at = Instant::now();
        let at_ms = date_ms();
        let entries = describe::start(at_ms, restored, &registry);
        // If the journal ends early, a power cut is the likely cause, unless the disk was already refusing writes.
        let could_write = restored.complete_ms == restored.last_alive_ms;
        let loss = if last_ending == Ending::Vanished && could_write { Why::Downtime } else { Why::Room };
        let alive_ms = restored.last_alive_ms.unwrap_or_default();
        let shared_with_thread = shared.clone();
        let run = move || {
            // Nothing comes if the committer has panicked, which it reports itself.
            let Ok(contents) = contents.recv() else { return };
            let start = writer::Start { present: Present { at_ms, at, contents }, entries, alive_ms, loss };
            Writer::run(options, (registry, budget, shared_with_thread), start, &waiting);
        };
        let thread = std::thread::Builder::new().name("journal".into()).spawn(run);
        *shared.thread.lock() =
            Some(thread.map_err(|error| Error::Setup(format!("can't start the journal: {error}")))?);
        Ok(Self { shared, jobs })
    }

    /// Adds entries and memos. They are written together within a moment.
    pub(crate) fn record(&self, entries: Vec<Entry>, memos: Vec<Memo>) {
        let mut told = self.shared.told.lock();
        told.0.extend(entries);
        told.1.extend(memos);
    }

    /// Runs `query` on the journal's thread, and blocks until it has the result. The thread first writes all queued
    /// changes, so the query sees them.
    pub(crate) fn read<T: Send + 'static>(
        &self,
        query: impl FnOnce(&Database) -> rusqlite::Result<T> + Send + 'static,
    ) -> Result<T> {
        let (reply, answer) = sync_channel(1);
        let job = Job::Read(Box::new(move |database| {
            let result = database.reading(query);
            let damage = result.as_ref().err().filter(|error| database::is_damage(error)).map(ToString::to_string);
            // The reader may have stopped waiting.
            let _ =
                reply.send(result.map_err(|error| Error::Unavailable(format!("the journal can't be read: {error}"))));
            damage
        }));
        let busy = || Error::Unavailable("the journal is busy, try again later".into());
        self.jobs.try_send(job).map_err(|_| busy())?;
        answer.recv_timeout(READ_WAIT).map_err(|_| busy())?
    }

    /// Like [`read`](Self::read), for a task.
    pub(crate) async fn ask<T: Send + 'static>(
        &self,
        query: impl FnOnce(&Database) -> rusqlite::Result<T> + Send + 'static,
    ) -> Result<T> {
        let journal = self.clone();
        let read = spawn_blocking(move || journal.read(query)).await;
        read.unwrap_or_else(|_| Err(Error::Unavailable("the node is stopping".into())))
    }

    /// Like [`ask`](Self::ask), but tries again until there is an answer. A task reads its memos this way, because the
    /// journal's thread may be busy for a while after the start.
    pub(crate) async fn ask_until_answered<T: Send + 'static>(&self, query: fn(&Database) -> rusqlite::Result<T>) -> T {
        loop {
            match self.ask(query).await {
                Ok(answer) => return answer,
                Err(_) => tokio::time::sleep(ASK_PAUSE).await,
            }
        }
    }

    pub(crate) fn has_reports(&self) -> bool {
        self.shared.feed.has_reports()
    }

    /// Returns what has happened to the usable instances of services since the previous call.
    pub(crate) fn take_reports(&self) -> Vec<(ServiceKey, Report)> {
        self.shared.feed.take_reports()
    }

    pub(crate) fn condition(&self) -> Condition {
        self.shared.condition.lock().clone()
    }

    /// Lets the thread write what is left, and waits for its end.
    pub(crate) fn stop(&self) {
        // Sending only fails if the thread has ended already.
        let _ = self.jobs.send(Job::Stop);
        if self.shared.thread.lock().take().is_some_and(|thread| thread.join().is_err()) {
            tracing::error!("the thread of the journal has panicked");
        }
    }
}
