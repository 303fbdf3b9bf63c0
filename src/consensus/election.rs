//! Decides when this node may start an election, and when it hands the lead over.
//!
//! openraft starts an election whenever a follower misses its leader. That raises the term, which ends the reign of a
//! working leader as soon as the two meet again. So elections stay switched off until a majority has said that it misses
//! the leader too and would vote for this node. Raft calls this a pre-vote. It begins before openraft's own timeout
//! ends, so it doesn't delay the replacement of a dead leader.
//!
//! A leader that can't store, or that the others can't reach, stops its heartbeats if a majority of other members can
//! store. They then elect one of themselves.
//! The module `outcomes` finds the answers to the commands that were under way.
//!
//! Nothing here waits for openraft's main task, because that task stands still while the disk hangs.

use std::collections::{BTreeSet, VecDeque};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use openraft::{ServerState, Vote};
use parking_lot::Mutex;
use tokio::task::JoinSet;
use tokio::time::Instant;

use super::message::{GroupStatus, Request, Response};
use super::types::{Id, Metrics, Position};
use super::{Consensus, Inner, Options, Running};
use crate::os::task::erased;

/// A disk counts as hanging when a write takes this long.
const HANGS_AFTER: Duration = Duration::from_secs(3);

/// What this node has last heard from a leader other than itself. It stays up to date while openraft stands still.
#[derive(Default)]
pub(super) struct Contact {
    heard: Mutex<Option<(Vote<Id>, Instant)>>,
    committed: Mutex<Option<Position>>,
}

/// The state of this node's disk and links, and what follows from it.
#[derive(Default)]
pub(super) struct Condition {
    /// Whether a write to the Raft log hangs or keeps failing.
    pub(super) log_hangs: AtomicBool,
    committer_hangs: AtomicBool,
    /// Whether the other members can't connect to this node, so that they couldn't send it their commands.
    is_unreached: AtomicBool,
    /// Whether this node is the leader and waits for the others to replace it.
    pub(super) hands_over: AtomicBool,
    /// Whether the leader's log contradicts entries that this node has applied.
    pub(super) has_diverged: AtomicBool,
}

impl Condition {
    /// Returns whether the disk keeps this node from applying log entries.
    pub(super) fn is_stuck(&self) -> bool {
        self.log_hangs.load(Ordering::Relaxed) || self.committer_hangs.load(Ordering::Relaxed)
    }
}

/// Measures how long a counter has stood still. It adds up the pauses between its checks instead of reading the clock,
/// so that a stall of the whole process is not blamed on the disk.
#[derive(Default)]
struct Standstill {
    count: Option<u64>,
    length: Duration,
}

impl Standstill {
    /// `count` is `None` while no progress is expected.
    fn is_too_long(&mut self, count: Option<u64>, pause: Duration) -> bool {
        self.length = if count.is_some() && count == self.count { self.length + pause } else { Duration::ZERO };
        self.count = count;
        self.length >= HANGS_AFTER
    }
}

/// Watches the disk and the leader until the node stops.
pub(super) async fn run(inner: Arc<Inner>) {
    let pause = Duration::from_millis(inner.options.heartbeat_ms.div_ceil(2));
    let (mut log, mut committer) = (Standstill::default(), Standstill::default());
    let mut steering = JoinSet::new();
    let mut voters = VecDeque::new();
    while !inner.stopped.load(Ordering::Acquire) {
        inner.running.try_read().iter().for_each(|one| one.show_to(&inner.members, &inner.options, &mut voters));
        let seen = inner.running.try_read().ok().map(|one| (one.metrics(&inner.options), one.log.current_write()));
        let (metrics, write) = seen.unzip();
        let condition = &inner.condition;
        condition.log_hangs.store(log.is_too_long(write.flatten(), pause), Ordering::Relaxed);
        condition.committer_hangs.store(committer.is_too_long(inner.base.apply.turns(), pause), Ordering::Relaxed);
        inner.note_leader(metrics.as_ref());
        metrics.iter().for_each(|metrics| inner.note_removal(metrics));
        // Steering may wait for other members, which must not hold up the checks above.
        if steering.is_empty() || steering.try_join_next().is_some() {
            steering.spawn(erased(steer(inner.clone())));
        }
        tokio::time::sleep(pause).await;
    }
}

/// Switches openraft's elections and heartbeats on or off.
async fn steer(inner: Arc<Inner>) {
    let (raft, metrics) = (inner.raft().await, inner.metrics().await);
    let is_leader = metrics.state == ServerState::Leader;
    raft.runtime_config().elect(!is_leader && inner.wins_pre_vote(&metrics).await);
    let is_able = |other: &GroupStatus| !other.cannot_store && !other.is_leaving;
    let hands_over = is_leader && !inner.can_lead() && inner.finds_majority(&metrics, BTreeSet::new(), is_able).await;
    raft.runtime_config().heartbeat(!hands_over);
    if !inner.condition.hands_over.swap(hands_over, Ordering::Relaxed) && hands_over {
        let lack = if inner.can_store() { "be reached" } else { "store" };
        tracing::warn!("this node can't {lack}, so it lets another member lead the Raft group");
    }
}

/// While the voters are being changed, a majority of both the old and the new ones is needed.
fn is_majority(metrics: &Metrics, ids: &BTreeSet<Id>) -> bool {
    let sets = metrics.membership_config.membership().get_joint_config();
    sets.iter().all(|voters| voters.intersection(ids).count() * 2 > voters.len())
}

impl Consensus {
    /// Notes whether the other members fail to connect to this node. Its own messages may still get answers then.
    pub(crate) fn note_unreached(&self, is_unreached: bool) {
        self.inner.condition.is_unreached.store(is_unreached, Ordering::Relaxed);
    }
}

impl Running {
    /// Records a message of a leader, unless that leader has been replaced.
    pub(super) fn hear(&self, vote: Vote<Id>, committed: Option<Position>) {
        let own = self.raft.metrics().borrow().vote;
        let mut heard = self.contact.heard.lock();
        if vote >= own && heard.is_none_or(|(known, _)| vote >= known) {
            *heard = Some((vote, Instant::now()));
            let mut known = self.contact.committed.lock();
            *known = committed.max(*known);
        }
    }

    /// Returns the latest position that another leader has reported as committed.
    pub(super) fn committed_elsewhere(&self) -> Option<Position> {
        *self.contact.committed.lock()
    }

    /// Returns openraft's metrics with the leader that this node hears. openraft itself names a leader until the next
    /// election, however long that leader has been silent.
    pub(super) fn metrics(&self, options: &Options) -> Metrics {
        let mut metrics = self.raft.metrics().borrow().clone();
        let limit = Duration::from_millis(options.election_ms.1 * 2);
        metrics.current_leader = match *self.contact.heard.lock() {
            Some((vote, at)) if vote >= metrics.vote => vote.leader_id.voted_for().filter(|_| at.elapsed() <= limit),
            // A leader that has removed itself from the group goes on naming itself.
            _ => metrics.current_leader.filter(|leader| *leader == metrics.id && metrics.state == ServerState::Leader),
        };
        metrics
    }
}

impl Inner {
    /// Returns whether both the Raft log and the store of this node can be written.
    pub(super) fn can_store(&self) -> bool {
        !self.condition.is_stuck() && !self.base.apply.has_failed() && !self.base.raft_log.budget().sits_out()
    }

    fn can_lead(&self) -> bool {
        self.can_store() && !self.condition.is_unreached.load(Ordering::Relaxed)
    }

    /// Returns whether this node is a working leader, or has heard one so recently that it would refuse to vote.
    pub(super) async fn is_led(&self, metrics: &Metrics) -> bool {
        let lease = Duration::from_millis(self.options.election_ms.1);
        let heard = *self.running.read().await.contact.heard.lock();
        heard.is_some_and(|(_, at)| at.elapsed() <= lease)
            || (metrics.state == ServerState::Leader && self.leads(metrics))
    }

    async fn wins_pre_vote(&self, metrics: &Metrics) -> bool {
        let is_voter = metrics.membership_config.voter_ids().any(|id| id == self.base.id);
        if !is_voter || self.may_be_succeeded.load(Ordering::Acquire) {
            return false;
        }
        let own = BTreeSet::from([self.base.id]);
        if is_majority(metrics, &own) {
            return true;
        }
        // A node that can't lead lets the others go first. It may still be the only one with the latest entries.
        let stands_back = !self.can_lead() && !self.has_no_leader_for_long();
        if stands_back || self.is_led(metrics).await {
            return false;
        }
        let last = self.running.read().await.log.last();
        let mut may_be_outdated = !self.has_caught_up();
        let would_vote = |other: &GroupStatus| {
            may_be_outdated |= other.may_be_outdated;
            !other.is_led && other.last <= last
        };
        self.finds_majority(metrics, own, would_vote).await
            && !(may_be_outdated && self.is_outdone(metrics, last).await)
    }

    /// Returns whether this node should let a voter with a later log go first. A member that was restored from an older
    /// disk could otherwise help to elect one that lacks acknowledged entries.
    async fn is_outdone(&self, metrics: &Metrics, last: Option<Position>) -> bool {
        if self.has_no_leader_for_long() {
            return false;
        }
        let network = self.running.read().await.network.clone();
        let limit = Duration::from_millis(self.options.election_ms.0);
        let answers = network.ask_voters(metrics, || Request::GroupStatus, limit).join_all().await;
        let is_ahead =
            |other: &GroupStatus| other.lineage == network.lineage && other.last > last && !other.cannot_store;
        answers.iter().any(|answer| matches!(answer, Ok(Response::GroupStatus(other)) if is_ahead(other)))
    }

    /// Returns whether the voters whose status `counts` form a majority together with those in `found`.
    async fn finds_majority(
        &self,
        metrics: &Metrics,
        mut found: BTreeSet<Id>,
        mut counts: impl FnMut(&GroupStatus) -> bool,
    ) -> bool {
        let network = self.running.read().await.network.clone();
        let limit = Duration::from_millis(self.options.election_ms.0);
        let mut answers = network.ask_voters(metrics, || Request::GroupStatus, limit);
        while let Some(answer) = answers.join_next().await {
            if let Ok(Ok(Response::GroupStatus(other))) = answer
                && other.lineage == network.lineage
                && counts(&other)
            {
                found.insert(other.id);
                if is_majority(metrics, &found) {
                    return true;
                }
            }
        }
        false
    }
}
