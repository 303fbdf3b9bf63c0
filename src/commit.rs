//! Carries out all commands that change data, first in the store on disk and then in the registry in memory. This is
//! the write path: every change of the store and of the registry goes through this module.
//!
//! ```text
//!  command -> queue -> rows -> store (append and sync) -> registry -> journal, listeners -> answer
//! ```
//!
//! One thread, the committer, takes commands from a bounded queue. First it reads the registry to find out which rows a
//! command has to write. While the disk is busy, further commands arrive. They form the next batch, so one sync to disk
//! serves many commands. When a batch is on disk, the committer applies its rows to the registry and reports the
//! changes to the listeners: health checks, pushes and peers. Then it answers the callers.
//!
//! Two rules always apply:
//!
//! - A change becomes visible only after it has been stored. The exceptions are observations, for example that an
//!   instance has expired: they take effect even if the disk fails.
//! - Every command sees the effects of all earlier ones. If it has to read something that the current batch changes, it
//!   waits for the next batch (see `footprint`).
//!
//! When the disk fails, the commands of the batch fail too. Then the committer tries to write the whole registry to a
//! new store. It repeats this until it succeeds, with growing pauses.
//!
//! # Example
//!
//! An acknowledged registration is there after the next start:
//!
//! ```
//! # use std::sync::Arc;
//! # use nacre::internals::model::{AwakeClock, Command, Instance, InstanceKey, ServiceKey};
//! # use nacre::internals::{commit, registry::Registry, store};
//! # #[tokio::main(flavor = "current_thread")]
//! # async fn main() -> Result<(), Box<dyn std::error::Error>> {
//! let folder = tempfile::tempdir()?;
//! let service = ServiceKey::new("public", "DEFAULT_GROUP@@orders");
//! let key = InstanceKey { service, cluster: "DEFAULT".into(), ip: "127.0.0.1".into(), port: 80, ephemeral: true };
//!
//! for is_restart in [false, true] {
//!     let registry = Arc::new(Registry::default());
//!     let options = commit::Options::new(store::Options::new(folder.path()));
//!     let started = commit::start(registry.clone(), AwakeClock::starting_at(1), options, Vec::new(), &|_| {})?;
//!     assert_eq!(registry.find(&key).is_some(), is_restart);
//!
//!     started.commit.run(Command::Register(key.clone(), Instance::default())).await?;
//!     started.commit.stop();
//!     started.thread.join().expect("the committer doesn't panic")?;
//! }
//! # Ok(())
//! # }
//! ```

mod answers;
mod apply;
mod author;
mod batch;
mod date;
pub(crate) mod direct;
pub(crate) mod feed;
mod footprint;
mod ids;
mod logging;
pub(crate) mod lookout;
mod moment;
mod resolve;
mod restore;
mod stamp;
mod status;
mod swings;
#[cfg(test)]
mod tests;
mod time;
mod upkeep;

use std::sync::mpsc::{Receiver, RecvTimeoutError, SyncSender, TrySendError, sync_channel};
use std::sync::{Arc, OnceLock};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use crate::error::{Error, Result};
use crate::model::clock::AwakeClock;
use crate::model::command::{Command, Outcome};
use crate::model::fact::Stamp;
use crate::model::guard::Expect;
use crate::model::{OnFailure, Row};
use crate::registry::{Change, Registry, RowCursor};
pub(crate) use crate::store::StoreStats;
use crate::store::budget::DiskBudget;
use crate::store::{self, Ending, Progress, RestoreReport, Store, StoreError};
use answers::Waiter;
pub(crate) use answers::take_outcomes_together;
pub(crate) use author::Author;
use batch::{Batch, Effects, Stored};
pub(crate) use date::{clock_error_s, compare_clocks, date_ms, date_us};
use feed::Feed;
use resolve::Visible;
pub(crate) use restore::Ephemeral;
pub(crate) use status::Status;
pub(crate) use time::ClusterTime;

/// Before a batch, the committer yields up to this many times, so that other threads can add commands.
const MAX_YIELDS: usize = 16;

/// A command from the Raft log is never dropped. While the queue is full, it is offered again after this time.
const FULL_PAUSE: Duration = Duration::from_millis(5);

/// A single node serves within this time after its restore. A member may wait for its peers, and its followers must not.
const SERVING_WAIT: Duration = Duration::from_millis(100);

/// Settings of the committer.
#[derive(Debug, Clone)]
pub struct Options {
    /// Settings of the store on disk.
    pub store: store::Options,
    /// Maximum number of commands in the queue. Further commands are refused.
    pub queue_len: usize,
    /// Number of rows after which a batch is closed. Its last command may make it larger.
    pub batch_rows: usize,
    /// What happens to the commands of clients while the store on disk is broken.
    pub on_failure: OnFailure,
    /// After a downtime of more than this many ms, all ephemeral instances are presumed dead. Each becomes healthy
    /// when its client sends the next heartbeat.
    pub max_downtime_ms: u64,
    /// Number of this node. It is part of the version of each changed instance, so it must be unique within a cluster.
    pub node: u32,
}

impl Options {
    /// Creates the default settings for a node whose data are stored with the settings `store`.
    pub fn new(store: store::Options) -> Self {
        Self {
            store,
            queue_len: 10_000,
            batch_rows: 4_096,
            on_failure: OnFailure::Refuse,
            max_downtime_ms: u64::MAX,
            node: 0,
        }
    }
}

/// Is called with all changes in order, after they have taken effect and before they are acknowledged. It runs on the
/// committer, so it must not block.
pub type Listener = Box<dyn Fn(&[Change]) + Send>;

struct Request {
    command: Command,
    /// When and at which node the request has arrived. Of two changes of an instance, the later one wins.
    stamp: Stamp,
    waiter: Option<Waiter>,
    /// For a command from the Raft log, its position in the log as JSON text. `None` for all other commands.
    agreed: Option<Arc<str>>,
    author: Author,
}

impl Request {
    /// Creates a request that is not from the Raft log, has no author, and for which nobody waits.
    fn new(command: Command, stamp: Stamp) -> Self {
        Self { command, stamp, waiter: None, agreed: None, author: None }
    }
}

enum Message {
    /// The request is in a box, because the queue takes the memory for all its places at the start.
    Request(Box<Request>),
    /// Asks for all rows of the registry.
    Rows(SyncSender<Vec<Row>>),
    EndDowntime,
    Stop,
}

/// May take over a command that is sent with [`Commit::post`]. If it returns `false`, the command is queued.
pub(crate) type Interceptor = Box<dyn Fn(&Command) -> bool + Send + Sync>;

/// A handle for sending commands to the committer. It is cheap to clone.
#[derive(Clone)]
pub struct Commit {
    queue: SyncSender<Message>,
    status: Arc<Status>,
    interceptor: Arc<OnceLock<Interceptor>>,
    time: Arc<ClusterTime>,
    budget: Arc<DiskBudget>,
    pub(crate) lookout: Arc<lookout::Lookout>,
    /// How the run before this one has ended.
    pub(crate) last_ending: Ending,
    author: Author,
}

impl Commit {
    /// Carries out `command` and waits for the outcome. When this returns `Ok`, the change is visible and has been
    /// stored. How safely it is stored depends on the configuration.
    ///
    /// # Errors
    /// [`Error::Limit`] if the queue is full, and [`Error::Storage`] if the store is broken. In both cases nothing has
    /// changed. Other errors come from the command itself.
    pub async fn run(&self, command: Command) -> Result<Outcome> {
        self.run_stamped(command, self.time.stamp()).await
    }

    /// Carries out a command that has got its stamp earlier, for example on another node. If a request with a later
    /// stamp has already changed the instance, the command succeeds without an effect on it.
    pub(crate) async fn run_stamped(&self, command: Command, stamp: Stamp) -> Result<Outcome> {
        self.enqueue(command, stamp)?.await
    }

    /// Adds `command` to the queue, and returns a future for the outcome. Commands take effect in the order of the
    /// queue, so a caller can add several under a lock, and wait later. Fails with [`Error::Limit`] if the queue is
    /// full.
    pub(crate) fn enqueue(
        &self,
        command: Command,
        stamp: Stamp,
    ) -> Result<impl Future<Output = Result<Outcome>> + Send + use<>> {
        self.enqueue_by(command, stamp, self.author.clone())
    }

    /// Like [`enqueue`](Self::enqueue), but the log and the journal name the `author`.
    pub(crate) fn enqueue_by(
        &self,
        command: Command,
        stamp: Stamp,
        author: Author,
    ) -> Result<impl Future<Output = Result<Outcome>> + Send + use<>> {
        let (waiter, answer) = Waiter::new();
        self.send(Request { command, stamp, waiter: Some(waiter), agreed: None, author })?;
        Ok(answer)
    }

    /// Returns this node's copy of the cluster clock, which gives out the stamps.
    pub(crate) fn time(&self) -> &ClusterTime {
        &self.time
    }

    /// Like `enqueue`, but with a new stamp, and nobody waits for the outcome.
    pub fn post(&self, command: Command) -> Result<()> {
        if self.interceptor.get().is_some_and(|takes| takes(&command)) {
            return Ok(());
        }
        self.send(Request { author: self.author.clone(), ..Request::new(command, self.time.stamp()) })
    }

    /// Queues a command from the Raft log, and returns a future for its outcome. Fails if the node is stopping.
    ///
    /// Such a command must have the same result on every node. So it waits while the queue is full, takes effect even
    /// while the store is broken, and only reads data that Raft replicates. Its `position` in the Raft log is stored
    /// with its changes, so a node that restarts neither skips nor repeats it.
    pub(crate) async fn run_agreed(
        &self,
        command: Command,
        position: Arc<str>,
    ) -> Result<impl Future<Output = Result<Outcome>> + Send + use<>> {
        let (waiter, answer) = Waiter::new();
        let request = Request { agreed: Some(position), ..Request::new(command, Stamp::default()) };
        let mut request = Box::new(Request { waiter: Some(waiter), author: self.author.clone(), ..request });
        loop {
            match self.queue.try_send(Message::Request(request)) {
                Ok(()) => break,
                Err(TrySendError::Full(Message::Request(full))) => request = full,
                Err(_) => return Err(stopping()),
            }
            tokio::time::sleep(FULL_PAUSE).await;
        }
        self.status.count_queued();
        Ok(answer)
    }

    /// Installs a function that sees all commands sent with [`post`](Self::post) and can take them over. The module
    /// `consensus` uses it for commands that must go through Raft. Only the first call has an effect.
    pub(crate) fn intercept_posts(&self, interceptor: Interceptor) {
        // `set` only fails if this method is called a second time, and that never happens.
        let _ = self.interceptor.set(interceptor);
    }

    /// Returns the state and the counters of the committer.
    pub fn status(&self) -> &Status {
        &self.status
    }

    /// Returns what the committer knows about the room on the disk.
    pub(crate) fn budget(&self) -> &Arc<DiskBudget> {
        &self.budget
    }

    /// Says that the node can answer clients now. If it ends before this call, its downtime goes on.
    pub(crate) fn end_downtime(&self) {
        // Sending only fails if the thread has already ended.
        let _ = self.queue.send(Message::EndDowntime);
    }

    /// Stops the committer, which first carries out the commands in the queue and closes the store.
    pub fn stop(&self) {
        // Sending only fails if the thread has already ended.
        let _ = self.queue.send(Message::Stop);
    }

    fn send(&self, request: Request) -> Result<()> {
        match self.queue.try_send(Message::Request(Box::new(request))) {
            Ok(()) => {
                self.status.count_queued();
                Ok(())
            }
            Err(TrySendError::Full(_)) => {
                self.status.count_refused();
                Err(Error::Limit("too many writes are waiting, try again later".into()))
            }
            Err(TrySendError::Disconnected(_)) => Err(stopping()),
        }
    }
}

/// Returns the error that `command` would cause if it were carried out now, or else the expectations of its guard that are
/// unmet. The command is not carried out.
pub(crate) fn check(registry: &Registry, command: &Command) -> Result<Vec<Expect>> {
    // Only commands with data from other nodes need the time, and they are never checked here.
    let resolved = resolve::resolve(Visible::everything(registry), command, Stamp::default(), 0)?;
    Ok(if let Ok(Outcome::Unmet(unmet)) = resolved.outcome { unmet } else { Vec::new() })
}

/// Returns the size of the new and the larger instances and services that `command` would store now, in bytes.
pub(crate) fn growth(registry: &Registry, command: &Command) -> u64 {
    let resolved = resolve::resolve(Visible::everything(registry), command, Stamp::default(), 0);
    resolved.map_or(0, |resolved| resolved.steps.iter().map(|step| step.growth(registry) as u64).sum())
}

fn stopping() -> Error {
    Error::Unavailable("the node is stopping".into())
}

/// The running committer, and what it has read from the disk.
pub struct Started {
    /// Handle for sending commands.
    pub commit: Commit,
    /// The committer. It ends after [`Commit::stop`], with an error if the last changes could not be stored.
    pub thread: JoinHandle<Result<()>>,
    /// What the node found on disk when it started.
    pub restored: RestoreReport,
    /// Counters of reads and writes on disk.
    pub stats: Arc<StoreStats>,
}

/// Restores the empty `registry`, calling `progress` from time to time, and starts the committer.
///
/// # Errors
/// [`Error::Setup`] if the data folder can't be used or the thread can't be started.
pub fn start(
    registry: Arc<Registry>,
    clock: AwakeClock,
    options: Options,
    listeners: Vec<Listener>,
    progress: &dyn Fn(Progress),
) -> Result<Started> {
    let followers = Followers { listeners, feed: None, read_restored: Box::new(|_| {}) };
    start_with_followers(registry, clock, options, Ephemeral::Restore, followers, progress)
        .inspect(|started| started.commit.end_downtime())
}

/// The parts of a node that follow the registry from its restored state on.
pub(crate) struct Followers {
    pub(crate) listeners: Vec<Listener>,
    /// The committer also notes its changes here, for the journal.
    pub(crate) feed: Option<Arc<Feed>>,
    /// The committer calls this before its first change. Queries are answered meanwhile, and changes wait.
    pub(crate) read_restored: Box<dyn FnOnce(&Registry) + Send>,
}

/// Like [`start`], but with all kinds of followers, and the caller has to [end the downtime](Commit::end_downtime).
pub(crate) fn start_with_followers(
    registry: Arc<Registry>,
    clock: AwakeClock,
    options: Options,
    ephemeral: Ephemeral,
    Followers { listeners, feed, read_restored }: Followers,
    progress: &dyn Fn(Progress),
) -> Result<Started> {
    let restore::Restored { store, report: restored, failure, time, notes, access } =
        restore::restore(&registry, &options, ephemeral, clock.now_ms(), progress)?;
    let time = Arc::new(time);
    let (queue, requests) = sync_channel(options.queue_len);
    let status = Arc::new(Status::default());
    let stats = store.stats();
    let budget = store.budget().clone();
    let last_ending = store.last_ending();
    let mut committer = Committer {
        registry,
        store,
        notes,
        access,
        clock,
        options,
        listeners,
        feed,
        time: time.clone(),
        requests,
        status: status.clone(),
        deferred: None,
        retry: None,
        compaction: None,
    };
    if let Some(reason) = failure {
        committer.note_failure(&reason);
    }
    let thread = std::thread::Builder::new().name("commit".into()).spawn(move || committer.run(read_restored));
    let thread = thread.map_err(|e| Error::Setup(format!("can't start the committer thread: {e}")))?;
    let lookout = Arc::default();
    let commit =
        Commit { queue, status, interceptor: Arc::default(), time, budget, lookout, last_ending, author: None };
    Ok(Started { commit, thread, restored, stats })
}

/// Reports a failure when the committer panics, so that the node is no longer ready.
struct PanicGuard(Arc<Status>);

impl Drop for PanicGuard {
    fn drop(&mut self) {
        if std::thread::panicking() {
            self.0.set_failure(Some("the committer thread has panicked; restart the node"));
        }
    }
}

struct Committer {
    registry: Arc<Registry>,
    store: Store,
    notes: restore::HealthNotes,
    access: restore::AccessNotes,
    clock: AwakeClock,
    options: Options,
    listeners: Vec<Listener>,
    feed: Option<Arc<Feed>>,
    time: Arc<ClusterTime>,
    requests: Receiver<Message>,
    status: Arc<Status>,
    /// A message that has left the queue, but has to wait for the next batch.
    deferred: Option<Message>,
    /// Time of the next attempt to replace a broken store, and the pause before it. `None` while the store works.
    retry: Option<(Instant, Duration)>,
    /// The rows that a running compaction has yet to copy.
    compaction: Option<RowCursor>,
}

impl Committer {
    fn run(mut self, read_restored: Box<dyn FnOnce(&Registry) + Send>) -> Result<()> {
        let _panic_guard = PanicGuard(self.status.clone());
        self.await_serving();
        read_restored(&self.registry);
        let mut looked = Instant::now();
        loop {
            let first = match self.deferred.take() {
                Some(message) => Ok(message),
                None => self.requests.recv_timeout(self.until_upkeep(looked)),
            };
            match first {
                Ok(Message::Request(first)) => {
                    self.yield_to_senders();
                    let batch = self.collect(first);
                    self.commit(batch);
                }
                Ok(Message::Rows(answer)) => drop(answer.send(self.rows())),
                Ok(Message::EndDowntime) => self.end_downtime(),
                Ok(Message::Stop) | Err(RecvTimeoutError::Disconnected) => break,
                Err(RecvTimeoutError::Timeout) => {}
            }
            self.status.count_turn();
            if self.until_upkeep(looked).is_zero() || self.store.has_grown() {
                looked = Instant::now();
                self.look_after_store(looked);
            }
        }
        self.close_store()
    }

    /// Only looks after the store until the node serves, or other work comes. So the end of the downtime is on disk
    /// before a large registry is read, and a kill meanwhile doesn't prolong it.
    fn await_serving(&mut self) {
        let began = Instant::now();
        self.look_after_store(began);
        while self.deferred.is_none() && began.elapsed() < SERVING_WAIT {
            match self.requests.recv_timeout(self.until_upkeep(Instant::now())) {
                Ok(Message::EndDowntime) => return self.end_downtime(),
                Ok(other) => self.deferred = Some(other),
                Err(RecvTimeoutError::Timeout) => self.look_after_store(Instant::now()),
                Err(RecvTimeoutError::Disconnected) => return,
            }
        }
    }

    fn end_downtime(&mut self) {
        self.store.prolong_downtime(false);
        self.look_after_store(Instant::now());
    }

    /// Lets other threads run as long as they add commands to the queue, because a sync takes the same time for one
    /// command as for many.
    fn yield_to_senders(&self) {
        let mut waiting = self.status.queue_len();
        for _ in 0..MAX_YIELDS {
            std::thread::yield_now();
            let now_waiting = self.status.queue_len();
            if now_waiting <= waiting {
                break;
            }
            waiting = now_waiting;
        }
    }

    /// Takes commands until the queue is empty, the batch is full, or a command depends on an earlier one of the batch.
    fn collect(&mut self, first: Box<Request>) -> Batch {
        let mut batch = Batch::default();
        let mut next = Some(first);
        while let Some(request) = next.take() {
            if batch.conflicts_with(&request.command) {
                self.deferred = Some(Message::Request(request));
                break;
            }
            let cluster_time = Stamp { time_us: self.time.now_us(), node: self.time.node() };
            batch.add(*request, &self.registry, cluster_time, self.clock.now_ms());
            self.status.count_taken();
            if batch.row_count() < self.options.batch_rows {
                match self.requests.try_recv() {
                    Ok(Message::Request(request)) => next = Some(request),
                    Ok(other) => self.deferred = Some(other),
                    Err(_) => {}
                }
            }
        }
        batch
    }

    fn commit(&mut self, mut batch: Batch) {
        self.status.count_batch(batch.len());
        let appended = if self.status.failure().is_some() {
            Err(self.refusal())
        } else if batch.row_count() == 0 {
            Ok(())
        } else {
            batch.append_to(&mut self.store).map_err(|error| match error {
                StoreError::TooLarge(_) => error.into_error(),
                _ => {
                    self.note_failure(&error);
                    self.refusal()
                }
            })
        };
        // A member that can't store refuses everything, so that its clients go to another one.
        if appended.is_err() && !self.registry.is_member() {
            batch.spare_unchanged(self.store.is_complete());
        }
        let stored = match (appended, self.options.on_failure) {
            (Ok(()), _) => Stored::Yes,
            (Err(error), OnFailure::Refuse) => Stored::Refused(error),
            // Such a node is about to be restarted, so what it has in memory would never be stored.
            (Err(error), OnFailure::Memory) if self.store.is_displaced() => Stored::Refused(error),
            (Err(_), OnFailure::Memory) => Stored::InMemory,
        };
        self.notes.precede(&batch, &stored, &self.registry, &mut self.store);
        self.access.precede(&batch, &stored, &self.registry);
        let now_ms = self.clock.now_ms();
        let recorder = self.feed.as_deref().map(Feed::recorder);
        let Effects { changes, answers, unstored } =
            batch.apply(&self.registry, now_ms, &stored, &self.status, recorder);
        if let Err(error) = self.store.append_later(&unstored) {
            // The store only refuses rows that are too large, and their sizes have been checked.
            tracing::error!(%error, "the store refused some rows; these changes are in memory only");
        }
        // The listeners come first, because the next request of a caller could otherwise overtake its change.
        if !changes.is_empty() {
            self.listeners.iter().for_each(|listener| listener(&changes));
        }
        answers::deliver(answers, &self.status);
    }

    fn refusal(&self) -> Error {
        let reason = self.status.failure().unwrap_or_else(|| "unknown reason".into());
        Error::Storage(format!("the store takes no writes: {reason}"))
    }
}
