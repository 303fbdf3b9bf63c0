//! Replicates persistent data with Raft.
//!
//! Persistent instances, settings of services and clusters, switches, namespaces, configurations and user accounts must
//! be the same on all nodes (`spec/persistent.md`). The nodes therefore form one Raft group, and the library `openraft` implements the
//! protocol. A command that changes such data goes to [`Consensus::run`]. It is replicated first, and then every node
//! applies it with its own module `commit`.
//!
//! ```text
//!  command -> leader -> Raft log of a majority -> commit of every node -> answer
//!            (propose)       (log)                   (state_machine)
//! ```
//!
//! The node that received the command answers its client as soon as it has applied the command itself. Without a
//! majority of the members, it refuses the command after 5 s at most. Ephemeral instances are not replicated by Raft
//! and never wait for it. The messages of Raft use the same port as the requests of clients.
//!
//! These rules decide which group a node belongs to (see `group`):
//!
//! 1. A node that has been in a group stays in it, even if it is the only member left. A cluster can therefore shrink
//!    to one node and grow again.
//! 2. A new group is founded only when all members have answered that they are in no group. It starts with the data of
//!    the member that has the most. No node founds or joins a group that would lack its data (see `consent`).
//! 3. When a majority of the members is lost for good, an operator can let one of the remaining members [continue
//!    alone](go_on_alone). This creates a successor of the old group. The old members join the successor when they come
//!    back, if it lists them.
//! 4. Nothing else can replace the data of one group with those of another.
//! 5. A node that its group has left behind serves no clients until a leader takes it back (see `dismissal`).
//!
//! The leader changes the voters of the group as their lists decide together (see `plan`). Each node has a random
//! number that it keeps on disk. Raft identifies nodes by this number, so their addresses may change. A node that has
//! lost its disk gets a new number and joins as a new node. A node that starts from an older copy of its disk keeps its
//! number, and the leader sends it the missing entries again (openraft's feature `loosen-follower-log-revert`).

#![allow(clippy::result_large_err, reason = "the error types of openraft are large")]

mod alone;
mod async_raft_log;
mod consent;
mod diagnosis;
mod dismissal;
mod dissent;
mod election;
mod entry;
mod fallback;
mod group;
mod log;
mod membership;
mod message;
mod network;
mod options;
mod outcomes;
mod plan;
mod progress;
mod propose;
mod round;
mod scope;
mod snapshot;
mod state_machine;
mod stored;
#[cfg(test)]
mod tests;
mod types;
mod voters;

use std::collections::{BTreeSet, VecDeque};
use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Weak};
use std::time::Duration;

use bytes::Bytes;
use openraft::{RaftMetrics, ServerState};
use parking_lot::Mutex;
use tokio::sync::{Notify, RwLock, Semaphore, mpsc};
use tokio::time::Instant;

use crate::cluster::members::Members;
use crate::error::{Error, Result};
use crate::model::command::Command;
use crate::os::clock::wall_now_ms;
use crate::os::task::{erased, spawn_blocking};
use crate::registry::Registry;
use crate::store::budget::DiskBudget;
use crate::store::raft_log::{self, RaftLog};
use crate::telemetry::slow;
pub(crate) use alone::go_on_alone;
use async_raft_log::AsyncRaftLog;
pub(crate) use dismissal::DISMISSED;
use log::Log;
pub(crate) use log::check_format;
pub(crate) use message::GROUP;
use message::{Envelope, Request, Response};
use network::Network;
pub(crate) use network::Transport;
pub(crate) use options::Options;
use options::raft_config;
use progress::Progress;
pub(crate) use propose::Proposals;
pub(crate) use state_machine::Apply;
use state_machine::StateMachine;
pub(crate) use state_machine::lacks_agreed_data;
pub(crate) use stored::{is_repaired, stored_group};
use types::{Id, Raft};

/// Folder of the Raft log inside the data folder. Nacos uses the same name.
pub const FOLDER: &str = crate::store::datadir::layout::RAFT_LOG.as_str();
/// Maximum number of commands from clients of this node that wait for Raft at the same time. Further commands are
/// refused.
const WAITING: usize = 4_096;
/// A removed voter stays a member for this many looks at the group, which take a second.
const LINGERING_LOOKS: usize = 10;
/// Time limit for closing the Raft log.
const CLOSE_LIMIT: Duration = Duration::from_secs(10);
/// Error message for clients that have to wait until the Raft group has a leader. Nacos uses the same text.
const NO_LEADER: &str = "Could not find leader!";

/// State of the Raft group as this node sees it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct GroupState {
    /// HTTP address of the leader, if there is one.
    pub leader: Option<String>,
    /// Current Raft term. Every election starts a new term.
    pub term: u64,
    /// HTTP addresses of the members that vote, in sorted order.
    pub voters: Vec<String>,
    /// Whether this node is the leader.
    pub is_leader: bool,
    /// Index of the last entry in this node's log.
    pub last_entry: Option<u64>,
    /// Index of the last log entry that this node has applied.
    pub applied: Option<u64>,
    /// Index of the last log entry that is contained in this node's snapshot.
    pub snapshot: Option<u64>,
}

/// This node's part in the Raft group. It is cheap to clone.
#[derive(Clone)]
pub(crate) struct Consensus {
    inner: Arc<Inner>,
}

struct Inner {
    options: Options,
    members: Arc<Members>,
    base: Base,
    running: RwLock<Running>,
    waiting: Semaphore,
    proposals: Proposals,
    /// An update that `fallback` merges takes this alone, and all other updates of settings share it.
    merging: RwLock<()>,
    condition: election::Condition,
    /// Sends commands to the task that appends them to the Raft log. It is only used while this node is the leader.
    writer: mpsc::Sender<propose::Writing>,
    leaderless_since: Mutex<Option<Instant>>,
    /// Some requests have to wait until this node has applied a certain log entry, see [`Consensus::wait_for`]. If a
    /// request has waited in vain, this is the index of the entry. Until the entry is applied, further requests don't
    /// wait, and clients may see outdated data.
    behind: AtomicU64,
    /// Addresses of members that can't join the Raft group, for example because they belong to another group. They are
    /// kept so that a warning is logged only when they change.
    rejected: Mutex<BTreeSet<String>>,
    /// An operator can replace the Raft group with a new one. After its start, a node doesn't know whether that has
    /// happened. This value is then true, and the node accepts no commands, even as the leader. It becomes false when
    /// the other members have said which group they belong to.
    may_be_succeeded: AtomicBool,
    /// The group that has gone on without this node, see `dismissal`.
    dismissed_by: Mutex<Option<group::Lineage>>,
    /// Whether this node has seen in its own log that the group removes it.
    is_removed: AtomicBool,
    /// Whether the node had a Raft log when it started.
    had_group: bool,
    /// Whether it has joined a group in this run that had begun without it.
    has_joined_late: AtomicBool,
    objection: Mutex<Option<consent::Objection>>,
    /// The step that a restore of the cluster still needs, as of the last look without a leader.
    missing_step: Mutex<Option<String>>,
    progress: parking_lot::RwLock<Progress>,
    /// How this node's list differs from what the voters have decided.
    dissent: Mutex<Option<dissent::Dissent>>,
    /// Whether this node is about to stop, see [`Consensus::step_aside`].
    is_leaving: AtomicBool,
    /// Whether the latest plan has found the group [shrinking](plan::Plan::is_shrinking).
    is_shrinking: AtomicBool,
    stopped: AtomicBool,
    /// Wakes the task that maintains the Raft group. Otherwise this task only runs at fixed intervals.
    wake: Notify,
}

/// Everything that is needed to start openraft's Raft instance. These values stay the same when the instance is
/// replaced after a failure.
struct Base {
    id: Id,
    apply: Arc<dyn Apply>,
    outcomes: outcomes::Outcomes,
    registry: Arc<Registry>,
    raft_log: AsyncRaftLog,
    network: Network,
    config: Arc<openraft::Config>,
    dir: PathBuf,
    /// Whether the data of the group have replaced data that this node had of its own.
    has_replaced_rows: Arc<AtomicBool>,
}

/// The running instance of openraft. It is replaced after a failure, and when the node joins another Raft group.
struct Running {
    raft: Raft,
    log: Log,
    contact: election::Contact,
    /// Sends messages to the other members of the Raft group.
    network: Network,
    /// All tasks of this Raft instance that may write to the disk hold a strong reference to this value. A new instance
    /// must not start before the last of these references is gone.
    machine: Weak<()>,
}

impl Consensus {
    /// Starts this node's part in the Raft group. Call this before the node accepts requests. From then on, messages of
    /// other members must be passed to [`handle_message`](Self::handle_message). The log and the snapshots share the
    /// `budget` on the disk with the store.
    ///
    /// Returns `None` if the node runs alone and has never been in a group. It then needs no Raft.
    ///
    /// # Errors
    /// [`Error::Setup`] if the folder can't be used or was written by a newer version.
    pub(crate) async fn start(
        budget: Arc<DiskBudget>,
        options: Options,
        apply: Arc<dyn Apply>,
        registry: Arc<Registry>,
        members: Arc<Members>,
        transport: Arc<dyn Transport>,
    ) -> Result<Option<Self>> {
        if members.is_alone() && !options.dir.exists() {
            return Ok(None);
        }
        let opening = {
            let (options, registry) = (options.clone(), registry.clone());
            move || open(&options, &registry)
        };
        let raft_log = spawn_blocking(opening).await;
        let raft_log = raft_log.map_err(|fault| Error::Setup(format!("can't open the Raft log: {fault}")))??;
        Self::start_on(raft_log, budget, options, apply, registry, members, transport).await
    }

    async fn start_on(
        raft_log: RaftLog,
        budget: Arc<DiskBudget>,
        options: Options,
        apply: Arc<dyn Apply>,
        registry: Arc<Registry>,
        members: Arc<Members>,
        transport: Arc<dyn Transport>,
    ) -> Result<Option<Self>> {
        if members.is_alone() && Log::is_blank(raft_log.content())? {
            return Ok(None);
        }
        let dismissed_by = log::record(raft_log.content(), log::DISMISSED_BY)?;
        let raft_log = AsyncRaftLog::new(raft_log, budget);
        let id = group::identity(&raft_log).await?;
        let network = Network::new(transport, members.clone(), id, Duration::from_millis(options.heartbeat_ms));
        let config = Arc::new(raft_config(&options)?);
        let outcomes = outcomes::Outcomes::default();
        let dir = options.dir.clone();
        let base =
            Base { id, apply, outcomes, registry, raft_log, network, config, dir, has_replaced_rows: Arc::default() };
        let running = base.run(options.rows_may_be_missing).await?;
        let (writer, writings) = mpsc::channel(WAITING);
        running.show_to(&members, &options, &mut VecDeque::new());
        let inner = Inner {
            had_group: running.log.last().is_some(),
            has_joined_late: AtomicBool::new(false),
            objection: Mutex::default(),
            missing_step: Mutex::default(),
            dismissed_by: Mutex::new(dismissed_by),
            is_removed: AtomicBool::new(false),
            options,
            members,
            base,
            running: RwLock::new(running),
            waiting: Semaphore::new(WAITING),
            proposals: Proposals::default(),
            merging: RwLock::default(),
            condition: election::Condition::default(),
            writer,
            leaderless_since: Mutex::new(Some(Instant::now())),
            behind: AtomicU64::new(0),
            rejected: Mutex::default(),
            may_be_succeeded: AtomicBool::new(true),
            progress: Progress::Waiting.into(),
            dissent: Mutex::default(),
            is_leaving: AtomicBool::new(false),
            is_shrinking: AtomicBool::new(false),
            stopped: AtomicBool::new(false),
            wake: Notify::new(),
        };
        tracing::info!(id = format_args!("{id:016x}"), "this node uses Raft; its group is {GROUP}");
        let consensus = Self { inner: Arc::new(inner) };
        consensus.inner.wake.notify_one();
        tokio::spawn(erased(membership::run(consensus.clone())));
        tokio::spawn(erased(async_raft_log::watch(Arc::downgrade(&consensus.inner))));
        tokio::spawn(erased(election::run(consensus.inner.clone())));
        let pause = Duration::from_millis(consensus.inner.options.heartbeat_ms / 2);
        tokio::spawn(erased(snapshot::schedule::limit_log(Arc::downgrade(&consensus.inner), pause)));
        tokio::spawn(erased(propose::write(Arc::downgrade(&consensus.inner), writings)));
        Ok(Some(consensus))
    }

    /// Returns whether at least a part of `command` must be replicated by Raft. Such a command must be passed to
    /// [`run`](Self::run).
    pub(crate) fn is_agreed(&self, command: &Command) -> bool {
        scope::is_agreed(&self.inner.base.registry, command)
    }

    /// Returns the index of the last log entry that this node has applied. Returns `None` if there is none, or while
    /// the Raft instance is being replaced.
    pub(crate) fn applied_index(&self) -> Option<u64> {
        let running = self.inner.running.try_read().ok()?;
        let metrics = running.raft.metrics();
        metrics.borrow().last_applied.map(|position| position.index)
    }

    /// Returns the reason why this node can't serve clients yet, or `None` if it can.
    pub(crate) fn obstacle(&self) -> Option<&'static str> {
        let serves = matches!(*self.inner.progress.read(), Progress::ServesAnyway | Progress::CaughtUp);
        self.is_dismissed().then_some(DISMISSED).or((!serves).then_some(NO_LEADER))
    }

    /// Call this after every change of the list of cluster members. The Raft group is then adapted to the list at once,
    /// and not only at the next regular check.
    pub(crate) fn members_changed(&self) {
        self.inner.wake.notify_one();
    }

    /// Returns whether the Raft group has a leader that a majority of the members still answers. Without one,
    /// persistent data can't be changed.
    pub(crate) fn has_leader(&self) -> bool {
        self.inner.leaderless_since.lock().is_none()
    }

    /// Returns whether this node has joined its group during this run, and has given up data of its own for that.
    pub(crate) fn has_replaced_rows(&self) -> bool {
        self.inner.base.has_replaced_rows.load(Ordering::Relaxed)
    }

    /// Returns whether this node has joined a group during this run that had begun without it.
    pub(crate) fn has_joined_late(&self) -> bool {
        self.inner.has_joined_late.load(Ordering::Relaxed)
    }

    /// Returns why this node can't write its Raft log at present.
    pub(crate) fn log_failure(&self) -> Option<Arc<str>> {
        self.inner.base.raft_log.failure()
    }

    /// Returns whether the group has a leader, or has lost it so recently that a command waits for the next one.
    fn takes_commands(&self) -> bool {
        !self.inner.has_no_leader_for_long()
    }

    /// Returns the state of the Raft group, or `None` while the Raft instance is being replaced.
    pub(crate) fn state(&self) -> Option<GroupState> {
        let running = self.inner.running.try_read().ok()?;
        let metrics = running.metrics(&self.inner.options);
        let membership = metrics.membership_config.membership();
        let address = |id: Id| membership.get_node(&id).map(|node| running.network.address_of(id, node));
        let voters: BTreeSet<String> = membership.voter_ids().filter_map(address).collect();
        Some(GroupState {
            leader: metrics.current_leader.and_then(address),
            term: metrics.current_term,
            voters: voters.into_iter().collect(),
            is_leader: metrics.state == ServerState::Leader && metrics.current_leader == Some(metrics.id),
            last_entry: metrics.last_log_index,
            applied: metrics.last_applied.map(|position| position.index),
            snapshot: metrics.snapshot.map(|position| position.index),
        })
    }

    /// Starts making a snapshot of the replicated data, unless one is being made already. Normally the node does this
    /// by itself (see [`Options::snapshot_entries`]).
    ///
    /// # Errors
    /// [`Error::Refused`] while the Raft instance is being replaced or stopped.
    pub(crate) async fn make_snapshot(&self) -> Result<()> {
        let asked = self.inner.raft().await.trigger().snapshot().await;
        asked.map_err(|fault| Error::Refused(format!("can't make a snapshot: {fault}")))
    }

    /// Handles a message from another member of the Raft group. `body` is the body of the HTTP request, and the result
    /// is the body of the response. `has_client_given_up` says whether the message has waited through a pause of this
    /// node, so that its client may have gone elsewhere. Its command is then neither appended nor sent on to the next leader.
    ///
    /// # Errors
    /// [`Error::Input`] if the body is not a valid message.
    pub(crate) async fn handle_message(&self, body: &[u8], has_client_given_up: impl Fn() -> bool) -> Result<Bytes> {
        let envelope = Envelope::decode(body)?;
        let is_command = matches!(envelope.request, Request::Propose(_));
        let answer = if is_command && has_client_given_up() { None } else { Some(self.answer(envelope).await) };
        // The pause may also have come while the command was under way.
        let answer =
            answer.filter(|answer| matches!(answer, Response::Agreed(..)) || !(is_command && has_client_given_up()));
        let answer = answer.unwrap_or_else(|| Response::Undecided("the leader was paused".to_owned()));
        answer.encode()
    }

    /// Returns the answer to the question which group this node belongs to.
    pub(crate) async fn status_message(&self) -> Result<Bytes> {
        Response::GroupStatus(self.inner.group_status().await).encode()
    }

    async fn answer(&self, envelope: Envelope) -> Response {
        let inner = &self.inner;
        if inner.stopped.load(Ordering::Acquire) {
            return Response::Closed;
        }
        if envelope.to.is_some_and(|to| to != inner.base.id) {
            return Response::AnotherId;
        }
        inner.base.network.note(&envelope.from, Some(envelope.id));
        let is_foreign = |lineage: &group::Lineage| envelope.lineage != *lineage || inner.is_succeeded(lineage);
        let (raft, lineage) = {
            let running = inner.running.read().await;
            match &envelope.request {
                _ if is_foreign(&running.network.lineage) => {}
                Request::Append(request) => running.hear(request.vote, request.leader_commit),
                Request::Snapshot(request) => running.hear(request.vote, None),
                _ => {}
            }
            (running.raft.clone(), running.network.lineage.clone())
        };
        if envelope.lineage.succeeds(&lineage) {
            inner.may_be_succeeded.store(true, Ordering::Release);
            inner.wake.notify_one();
        }
        let budget = inner.base.raft_log.budget();
        match envelope.request {
            Request::GroupStatus => Response::GroupStatus(inner.group_status().await),
            Request::Fingerprints => inner.fingerprints().await.map_or(Response::Closed, Response::Fingerprints),
            _ if is_foreign(&lineage) => Response::AnotherGroup,
            Request::Outcomes(index) => Response::Outcomes(inner.base.outcomes.at(index)),
            // openraft stands still, and its queue of messages has no limit.
            _ if inner.condition.log_hangs.load(Ordering::Relaxed) => Response::Closed,
            // The leader sends the entries again. Heartbeats go on meanwhile.
            Request::Append(request) if !request.entries.is_empty() && (budget.is_overrun() || budget.sits_out()) => {
                Response::Closed
            }
            Request::Vote(_) if inner.is_copy(&envelope.from, envelope.id).await => Response::AnotherGroup,
            Request::Append(request) if group::contradicts(&request, &raft) => {
                inner.condition.has_diverged.store(true, Ordering::Relaxed);
                Response::Closed
            }
            Request::Append(request) => Response::Append(raft.append_entries(request).await),
            Request::Vote(request) => Response::Vote(raft.vote(request).await),
            Request::Snapshot(piece) => {
                let patience = Duration::from_millis(inner.options.snapshot_timeout_ms);
                inner.base.raft_log.snapshots().answer(&raft, piece, patience).await
            }
            request @ Request::Propose(_) => {
                slow::watched(Instant::now(), self.lead(request), || self.why_slow()).await
            }
            request => self.lead(request).await,
        }
    }

    /// Stops the Raft instance and closes its files. If the disk hangs, this gives up after 10 seconds.
    pub(crate) async fn stop(&self) {
        self.inner.stopped.store(true, Ordering::Release);
        self.inner.wake.notify_one();
        let ending = async {
            self.inner.running.write().await.end().await;
            self.inner.base.raft_log.close().await;
        };
        if tokio::time::timeout(CLOSE_LIMIT, ending).await.is_err() {
            tracing::warn!("closing the Raft log takes too long; giving up");
        }
    }

    /// Returns a weak reference to the group. The group holds the committer, so a strong one there would be a cycle.
    pub(crate) fn weak(&self) -> impl Fn() -> Option<Self> + use<> {
        let inner = Arc::downgrade(&self.inner);
        move || inner.upgrade().map(|inner| Self { inner })
    }

    /// Returns the counters of the commands that clients of this node have sent.
    pub(crate) fn proposals(&self) -> &Proposals {
        &self.inner.proposals
    }
}

/// Opens the Raft log. The log only contains the latest changes, and the rows in the store are the result of the
/// earlier ones. If these rows are lost and there is no snapshot of them, the log is useless. It is then moved to
/// another folder, and the node joins the Raft group as a new node.
fn open(options: &Options, registry: &Registry) -> Result<RaftLog> {
    let open = || RaftLog::open(&options.dir, options.durability, wall_now_ms());
    let raft_log = open()?;
    let has_rows = !options.rows_may_be_missing && state_machine::has_position(registry);
    if has_rows || !matches!(raft_log.snapshots().open(), Ok(None)) || Log::is_blank(raft_log.content())? {
        return Ok(raft_log);
    }
    drop(raft_log);
    let aside = raft_log::move_aside(&options.dir, "without-rows", wall_now_ms())?;
    tracing::error!(moved_aside = ?aside, "the data of the Raft log are lost; this node joins its group as a new node");
    open()
}

impl Base {
    /// Starts an instance of openraft that continues with the log on disk.
    ///
    /// The future is boxed here, because each codegen unit that awaits an `async fn` gets a copy, and this one is large.
    #[inline(never)]
    fn run(&self, rows_may_be_missing: bool) -> futures_util::future::BoxFuture<'_, Result<Running>> {
        Box::pin(self.start_raft(rows_may_be_missing))
    }

    async fn start_raft(&self, rows_may_be_missing: bool) -> Result<Running> {
        let setup = |what: String| Error::Setup(format!("can't open the Raft log: {what}"));
        let content = self.raft_log.content().await.map_err(|fault| setup(fault.to_string()))?;
        let log = Log::open(self.raft_log.clone(), &content)?;
        log.resign(self.id);
        self.outcomes.forget();
        let network = self.network.with(log.lineage());
        let alive = Arc::new(());
        let machine = Arc::downgrade(&alive);
        let state = StateMachine::open(self, alive, log.last().is_none(), rows_may_be_missing).await;
        let state = state.map_err(|fault| setup(fault.to_string()))?;
        let raft = Raft::new(self.id, self.config.clone(), network.clone(), log.clone(), state).await;
        Ok(Running {
            raft: raft.map_err(|fault| setup(fault.to_string()))?,
            log,
            contact: election::Contact::default(),
            network,
            machine,
        })
    }
}

impl Running {
    /// Tells `members` the voters, and the [identity](crate::cluster::peer::identity) of the cluster. A node without
    /// entries may still join any group, so it has none.
    ///
    /// `recent` has the voters of the latest calls. A removed one stays a member until its last changes have arrived.
    fn show_to(&self, members: &Members, options: &Options, recent: &mut VecDeque<Vec<String>>) {
        members.set_identity(self.log.last().and(self.network.lineage.0.first().copied()));
        let metrics = self.metrics(options);
        let group = metrics.membership_config.membership();
        // At another address, this node may run on a copy of a member's folder. It must not call the original's peers
        // unless a leader takes it for the member.
        let is_at_home = group.get_node(&metrics.id).is_some_and(|node| *node.addr == *self.network.own);
        let counts = is_at_home || metrics.current_leader.is_some() || !members.voters().is_empty();
        let addresses = group.voter_ids().filter_map(|id| Some(self.network.address_of(id, group.get_node(&id)?)));
        recent.push_front(addresses.filter(|_| counts).collect());
        recent.truncate(LINGERING_LOOKS);
        members.set_voters(recent.iter().flatten().cloned().collect());
    }

    /// Stops openraft and waits until it no longer writes to the disk.
    async fn end(&self) {
        // `shutdown` only fails if openraft has panicked, and then it has stopped already.
        let _ = self.raft.shutdown().await;
        while self.machine.strong_count() > 0 {
            tokio::time::sleep(Duration::from_millis(1)).await;
        }
    }

    /// Returns the reason why openraft has failed, or `None` if it works. openraft doesn't report its own panics, so
    /// they are detected here.
    fn fault(&self) -> Option<String> {
        let metrics = self.raft.metrics();
        let failed = metrics.borrow().running_state.as_ref().err().map(ToString::to_string);
        let panicked = metrics.has_changed().is_err() || self.machine.strong_count() == 0;
        failed.or_else(|| panicked.then(|| "it has panicked".to_owned()))
    }
}

impl Inner {
    async fn raft(&self) -> Raft {
        self.running.read().await.raft.clone()
    }

    async fn metrics(&self) -> RaftMetrics<Id, openraft::BasicNode> {
        self.running.read().await.metrics(&self.options)
    }

    /// Starts a new instance of openraft, which continues with the log on disk. The previous instance must have ended.
    async fn restart_raft(&self, running: &mut Running) {
        match self.base.run(false).await {
            Ok(new) => *running = new,
            Err(error) => tracing::error!(%error, "can't restart Raft yet; trying again"),
        }
    }
}
