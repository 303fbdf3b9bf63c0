//! Sends the commands of this node's clients through Raft. A command goes to the leader, which appends it to the Raft
//! log. The client gets its answer when this node has applied the log entry. A node whose disk hangs can't apply it,
//! and answers as soon as the entry is committed.
//!
//! If the leader can't be reached, the command is sent again until the time limit is reached. It is only repeated if it
//! is certainly not in the log. Otherwise the command could take effect twice, and the client would get an error such
//! as "service already exists". When there has been no leader for a long time, commands are refused immediately.
//!
//! The guard of a command goes into the log with it. While a member lacks the format level for that, the command takes
//! the way through `fallback`.

use std::sync::Weak;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use openraft::error::{ClientWriteError, RaftError};
use tokio::sync::{mpsc, oneshot};
use tokio::time::Instant;

use super::entry::{CommandList, EncodedCommand, MAX_BYTES, MAX_CHANGE_SET_BYTES};
use super::message::{Request, Response};
use super::outcomes::Fate;
use super::state_machine::apply_by;
use super::types::Metrics;
use super::{Consensus, GROUP, fallback, scope};
use crate::cluster::message::Failure;
use crate::commit::{self, Author};
use crate::error::{Error, Refusal, Result};
use crate::model::command::{Command, Outcome};
use crate::model::format::Level;
use crate::model::guard::Expect;

/// If a command couldn't be sent to the leader, it is sent again after this pause.
const LOOK: Duration = Duration::from_millis(50);
/// A command may look invalid only because this node has outdated data. Before the node refuses the command, it waits
/// up to this time for the latest data.
const CATCH_UP: Duration = Duration::from_secs(1);
/// The deletion of an empty service waits this long for Distro, which sends changes every 100 ms by default. A member
/// keeps the service if the deletion overtakes the removal of its last ephemeral instance.
const SETTLE: Duration = Duration::from_millis(400);
/// Maximum number of commands in one log entry.
const TOGETHER: usize = 256;

/// Counts the commands that clients of this node have sent, by their result.
#[derive(Debug, Default)]
pub(crate) struct Proposals {
    /// Number of commands that a majority of the members has stored. Some of them may have failed when they were
    /// applied.
    pub agreed: AtomicU64,
    /// Number of commands that were refused because too many were waiting.
    pub busy: AtomicU64,
    /// Number of commands that were refused because there was no leader.
    pub leaderless: AtomicU64,
    /// Number of commands that may or may not take effect, for example because the leader failed before it answered.
    pub undecided: AtomicU64,
}

fn one_more(counter: &AtomicU64) {
    counter.fetch_add(1, Ordering::Relaxed);
}

fn no_leader() -> Error {
    Error::Undecided(format!(
        "com.alibaba.nacos.consistency.exception.ConsistencyException: Could not find leader : {GROUP} (persistent data \
         can only be changed while a majority of the members is running)"
    ))
}

fn unknown(why: &str) -> Error {
    tracing::warn!(why, "it is unknown whether a command will be committed");
    Error::Undecided(
        "com.alibaba.nacos.consistency.exception.ConsistencyException: operation failure (no majority of the members has \
         confirmed the change in time, but it may still take effect)"
            .to_owned(),
    )
}

impl Consensus {
    /// Replicates `command` with Raft and waits until this node has applied it. If a part of the command concerns only
    /// this node, that part is applied without Raft.
    ///
    /// # Errors
    /// - [`Error::Undecided`] if there is no leader, or if the leader fails. If it fails, the command may still take
    ///   effect.
    /// - [`Error::Limit`] if too many commands are waiting.
    /// - Other errors come from the command itself and are the same on all nodes.
    pub(crate) async fn run(&self, command: Command) -> Result<Outcome> {
        self.run_by(command, None).await
    }

    /// Like [`run`](Self::run), but the logs and journals of all members name the `author`.
    pub(crate) async fn run_by(&self, command: Command, author: Author) -> Result<Outcome> {
        let parts = scope::split(&self.inner.base.registry, command);
        let agreed = match parts.agreed {
            Some(command) => Some(self.propose(command, &author).await?),
            None => None,
        };
        let own = match parts.own {
            Some(command) => Some(apply_by(&self.inner.base.apply, &author).run(command).await?),
            None => None,
        };
        Ok(match (agreed, own) {
            (Some(Outcome::Updated(mut keys)), Some(Outcome::Updated(more))) => {
                keys.extend(more);
                Outcome::Updated(keys)
            }
            (Some(outcome), _) | (None, Some(outcome)) => outcome,
            (None, None) => Outcome::Done,
        })
    }

    async fn propose(&self, command: Command, author: &Author) -> Result<Outcome> {
        let inner = &self.inner;
        let Ok(_waiting) = inner.waiting.try_acquire() else {
            one_more(&inner.proposals.busy);
            return Err(busy());
        };
        let must_delete = matches!(command.unguarded(), Command::DeleteEmptyService(_));
        if must_delete {
            tokio::time::sleep(SETTLE).await;
        }
        let deadline = Instant::now() + Duration::from_millis(inner.options.write_timeout_ms);
        let turn = if fallback::is_merge(&command) { Some(inner.merging.read().await) } else { None };
        let outcome = self.check_and_send(&command, &command, author, deadline).await;
        drop(turn);
        // The leader may know of a member that lacks the level, although this node doesn't.
        let outcome = match outcome {
            Err(error) if Refusal::of(&error) == Some(Refusal::Level) => {
                Box::pin(self.propose_at_level_6(command, author, deadline)).await?
            }
            outcome => outcome?,
        };
        if must_delete && outcome == Outcome::Exists { Err(Refusal::ServiceInUse.about("")) } else { Ok(outcome) }
    }

    /// Has the `logged` form of `command` appended to the Raft log, unless this node can tell that it would fail.
    pub(super) async fn check_and_send(
        &self,
        command: &Command,
        logged: &Command,
        author: &Author,
        deadline: Instant,
    ) -> Result<Outcome> {
        let unmet = self.check(command).await?;
        if !unmet.is_empty() {
            return Ok(Outcome::Unmet(unmet));
        }
        self.send(EncodedCommand::by(logged, author.as_ref())?, deadline).await
    }

    /// Like [`commit::check`], but only current data refuse a command. This node may have outdated ones.
    async fn check(&self, command: &Command) -> Result<Vec<Expect>> {
        let refusal = match commit::check(&self.inner.base.registry, command) {
            Ok(unmet) if unmet.is_empty() => return Ok(unmet),
            Ok(_) => Error::Refused("the data are not as the change expects them".into()),
            Err(refusal) => refusal,
        };
        if !self.catch_up(CATCH_UP).await {
            return Err(Error::Unavailable(format!(
                "this node can't catch up with the cluster; by its own data, the answer would be: {}",
                refusal.message()
            )));
        }
        commit::check(&self.inner.base.registry, command)
    }

    async fn send(&self, command: EncodedCommand, deadline: Instant) -> Result<Outcome> {
        let inner = &self.inner;
        // The leader checks this too, unless it is one of the members that are behind.
        inner.require_level(command.level()).await?;
        let deadline = deadline + extra_time(command.0.len());
        loop {
            match self.ask_leader(Request::Propose(command.clone()), deadline).await {
                Response::Agreed(outcome, index) => {
                    one_more(&inner.proposals.agreed);
                    self.show(index, deadline).await?;
                    return outcome.into();
                }
                Response::Busy => {
                    one_more(&inner.proposals.busy);
                    return Err(busy());
                }
                Response::NotLeader | Response::AnotherId | Response::AnotherGroup | Response::Closed => {
                    if Instant::now() >= deadline || inner.has_no_leader_for_long() {
                        one_more(&inner.proposals.leaderless);
                        return Err(no_leader());
                    }
                    tokio::time::sleep(LOOK).await;
                }
                other => {
                    one_more(&inner.proposals.undecided);
                    return Err(unknown(&format!("{other:?}")));
                }
            }
        }
    }

    /// Waits until this node has applied the log entry with this index, but not longer than until `deadline`. The error
    /// explains why the entry wasn't applied in time.
    async fn applied(&self, index: u64, deadline: Instant) -> Result<(), String> {
        let raft = self.inner.raft().await;
        let left = deadline.saturating_duration_since(Instant::now()).max(LOOK);
        let waited = raft.wait(Some(left)).applied_index_at_least(Some(index), "an answer").await;
        waited.map(drop).map_err(|fault| format!("this node lags behind its Raft group: {fault}"))
    }

    /// Sends a request to the leader, which can also be this node. Returns [`Response::NotLeader`] if the leader was
    /// not reached.
    async fn ask_leader(&self, request: Request, deadline: Instant) -> Response {
        let metrics = self.inner.metrics().await;
        let Some(leader) = metrics.current_leader else { return Response::NotLeader };
        let left = deadline.saturating_duration_since(Instant::now()).max(LOOK);
        if leader == self.inner.base.id {
            let answer = tokio::time::timeout(left, self.lead(request)).await;
            return answer.unwrap_or_else(|_| Response::Undecided(format!("no majority within {left:?}")));
        }
        let Some(node) = metrics.membership_config.membership().get_node(&leader) else { return Response::NotLeader };
        let network = self.inner.running.read().await.network.clone();
        match network.ask(&network.address_of(leader, node), Some(leader), request, left).await {
            Ok(answer) => answer,
            Err(Failure::Refused) => Response::NotLeader,
            Err(failure) => Response::Undecided(failure.to_string()),
        }
    }

    /// Handles a request that only the leader can answer.
    pub(super) async fn lead(&self, request: Request) -> Response {
        let inner = &self.inner;
        if !inner.leads(&inner.metrics().await) {
            return Response::NotLeader;
        }
        let Request::Propose(command) = request else {
            let read = inner.raft().await.get_read_log_id().await;
            return read
                .map_or(Response::NotLeader, |(read, _)| Response::ReadIndex(read.map(|position| position.index)));
        };
        if let Err(error) = self.accept(&command).await {
            tracing::warn!(%error, "a command is not appended to the Raft log");
            // Nobody has to wait for the entry 0.
            return Response::Agreed(Err(error).into(), 0);
        }
        let (done, answer) = oneshot::channel();
        if inner.writer.try_send(Writing { command, done }).is_err() {
            return Response::Busy;
        }
        answer.await.unwrap_or_else(|_| Response::Undecided("the node is stopping".to_owned()))
    }

    /// Fails unless every member can read `command`. A member can't skip an entry, so it would stop there for good.
    async fn accept(&self, command: &EncodedCommand) -> Result<()> {
        if command.0.len() > MAX_CHANGE_SET_BYTES || command.command().is_err() {
            let (leader, level) = (&self.inner.base.network.own, command.level());
            return Err(Error::Refused(format!(
                "the leader {leader} can't decode this command of format level {level}"
            )));
        }
        self.inner.require_level(command.level()).await
    }

    /// Waits until this node shows an agreed change, so that its client finds it here. A node that can't store never will.
    async fn show(&self, index: u64, deadline: Instant) -> Result<()> {
        tokio::select! {
            biased;
            () = self.inner.until_stuck() => Ok(()),
            applied = self.applied(index, deadline) => applied.map_err(|why| unknown(&why)),
        }
    }

    /// Like [`show`](Self::show), for a change that another member has proposed for a client of this node.
    pub(crate) async fn show_forwarded(&self, index: u64) -> Result<()> {
        self.show(index, Instant::now() + Duration::from_millis(self.inner.options.write_timeout_ms)).await
    }

    /// Waits until this node has applied the log entry with this index, but not longer than `limit`. A client that has
    /// seen the effect of the entry on another node then sees it here too.
    ///
    /// If an earlier call has waited in vain, further calls return at once until this node has caught up.
    pub(crate) async fn wait_for(&self, index: u64, limit: Duration) {
        let applied = self.applied_index().unwrap_or_default();
        if applied >= index || applied < self.inner.behind.load(Ordering::Relaxed) {
            return;
        }
        let waited = tokio::time::timeout(limit, self.applied(index, Instant::now() + limit)).await;
        if !matches!(waited, Ok(Ok(()))) {
            self.inner.behind.store(index, Ordering::Relaxed);
            tracing::warn!(
                applied,
                index,
                "this node lags behind its Raft group; until it has caught up, clients may see outdated data"
            );
        }
    }

    /// Whether [`catch_up`](Self::catch_up) has a chance: the disk works, and there is a leader or will soon be one.
    pub(crate) fn may_catch_up(&self) -> bool {
        self.takes_commands() && !self.inner.condition.is_stuck()
    }

    /// Waits until this node has applied everything that was committed before this call. Returns `false` if that takes
    /// longer than `limit`.
    pub(crate) async fn catch_up(&self, limit: Duration) -> bool {
        let deadline = Instant::now() + limit;
        match self.ask_leader(Request::ReadIndex, deadline).await {
            Response::ReadIndex(Some(index)) => self.applied(index, deadline).await.is_ok(),
            _ => false,
        }
    }
}

/// A command that waits until the leader appends it to the Raft log.
pub(super) struct Writing {
    command: EncodedCommand,
    done: oneshot::Sender<Response>,
}

/// The task that appends commands to the Raft log while this node is the leader. It ends when the node stops.
///
/// Every log entry costs a sync to disk on all members. So this task collects the commands that arrive during a sync,
/// and writes them as one entry.
pub(super) async fn write(inner: Weak<super::Inner>, mut writings: mpsc::Receiver<Writing>) {
    let mut deferred = None;
    loop {
        let first = match deferred.take() {
            Some(writing) => Some(writing),
            None => writings.recv().await,
        };
        let Some(first) = first else { return };
        let Some(inner) = inner.upgrade() else { return };
        while inner.base.raft_log.budget().is_overrun() {
            tokio::time::sleep(LOOK).await;
        }
        let (mut bytes, mut together) = (first.command.0.len(), vec![first]);
        while together.len() < TOGETHER
            && let Ok(next) = writings.try_recv()
        {
            bytes += next.command.0.len();
            if bytes > MAX_BYTES {
                deferred = Some(next);
                break;
            }
            together.push(next);
        }
        write_together(&inner, together).await;
    }
}

async fn write_together(inner: &super::Inner, together: Vec<Writing>) {
    let (commands, waiting): (Vec<EncodedCommand>, Vec<_>) =
        together.into_iter().map(|one| (one.command, one.done)).unzip();
    let why = match append(inner, CommandList(commands)).await {
        Fate::Applied((position, outcomes)) => {
            for (done, outcome) in waiting.into_iter().zip(outcomes) {
                // The caller may have stopped waiting, but the command is in the log anyway.
                let _ = done.send(Response::Agreed(outcome, position.index));
            }
            return;
        }
        Fate::Void => None,
        Fate::Unknown(why) => Some(why),
    };
    for done in waiting {
        let _ = done.send(why.clone().map_or(Response::NotLeader, Response::Undecided));
    }
}

/// Appends one entry to the Raft log and waits for its fate.
async fn append(inner: &super::Inner, commands: CommandList) -> Fate {
    let (raft, metrics, last) = {
        let running = inner.running.read().await;
        (running.raft.clone(), running.metrics(&inner.options), running.log.last())
    };
    // This node may have lost the lead while the commands waited for the previous entry.
    if !inner.leads(&metrics) {
        return Fate::Void;
    }
    let bytes = commands.0.iter().map(|command| command.0.len()).sum();
    let limit = Duration::from_millis(inner.options.write_timeout_ms) + extra_time(bytes);
    let written = tokio::select! {
        biased;
        written = tokio::time::timeout(limit, raft.client_write(commands.clone())) => written,
        fate = inner.trace(&commands, &metrics, last) => return fate,
    };
    match written {
        Ok(Ok(written)) => Fate::Applied((written.log_id, written.data)),
        // The commands didn't get into the log, or the next leader has removed them from it.
        Ok(Err(RaftError::APIError(ClientWriteError::ForwardToLeader(_)))) => Fate::Void,
        Ok(Err(fault)) => Fate::Unknown(fault.to_string()),
        Err(_) => Fate::Unknown(format!("no majority within {limit:?}")),
    }
}

/// Returns how much longer than others a large change set may take.
fn extra_time(bytes: usize) -> Duration {
    Duration::from_millis((bytes.saturating_sub(MAX_BYTES) / super::network::MIN_BYTES_PER_MS) as u64)
}

fn busy() -> Error {
    Error::Limit("too many writes wait for the cluster, try again later".into())
}

impl super::Inner {
    /// Fails unless all members know a format level. One that the log has is known, even if a member that is down has never
    /// reported it to this node.
    async fn require_level(&self, level: Level) -> Result<()> {
        match self.members.require_level(level) {
            Err(_) if self.running.read().await.log.level() >= level => Ok(()),
            result => result,
        }
    }

    /// Returns whether this node is the leader and may accept commands. That requires that a majority of the members
    /// still answers. It must also be certain that no operator has replaced the Raft group with a new one.
    pub(super) fn leads(&self, metrics: &Metrics) -> bool {
        if self.condition.hands_over.load(Ordering::Relaxed) || self.condition.log_hangs.load(Ordering::Relaxed) {
            return false;
        }
        // Right after an election, no member has answered yet, and `millis_since_quorum_ack` is `None`. A majority has
        // just voted for this node, so it may lead.
        let is_followed = metrics.millis_since_quorum_ack.is_none_or(|ms| ms <= self.options.election_ms.1 * 2);
        metrics.current_leader == Some(self.base.id) && is_followed && !self.may_be_succeeded.load(Ordering::Acquire)
    }

    /// Updates the time since when there has been no leader. `metrics` say whether there is one now.
    /// They are missing while the Raft instance is being replaced.
    pub(super) fn note_leader(&self, metrics: Option<&Metrics>) {
        let mut since = self.leaderless_since.lock();
        let has_leader = metrics.is_some_and(|metrics| {
            metrics.current_leader.is_some_and(|leader| leader != self.base.id) || self.leads(metrics)
        });
        if has_leader && since.is_some() {
            self.wake.notify_one();
        }
        *since = since.or_else(|| Some(Instant::now())).filter(|_| !has_leader);
    }

    /// Waits until the disk keeps this node from applying log entries.
    async fn until_stuck(&self) {
        while !self.condition.is_stuck() {
            tokio::time::sleep(LOOK).await;
        }
    }

    pub(super) fn has_no_leader_for_long(&self) -> bool {
        let limit = Duration::from_millis(self.options.write_timeout_ms);
        self.leaderless_since.lock().is_some_and(|since| since.elapsed() > limit)
    }
}
