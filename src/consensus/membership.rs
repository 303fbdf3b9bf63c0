//! Keeps the Raft group working, and adapts it to the lists of its members. A task takes these steps at regular intervals:
//!
//! 1. It replaces the running instance of openraft after a failure.
//! 2. Unless it is a follower that misses nothing, it asks the other nodes for their status (`round`).
//! 3. It makes a `plan` from the answers. The leader then changes the `voters`.
//! 4. It finds the Raft group that this node belongs to (`group`), and whether that has gone on without it (`dismissal`).
//! 5. It catches up with the leader, once after the start.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::Ordering;
use std::time::Duration;

use tokio::time::Instant;

use super::group::successor;
use super::plan::{Findings, plan};
use super::progress::Progress;
use super::round::Round;
use super::types::{Id, Metrics};
use super::{Consensus, GROUP, Inner};
use crate::model::Durability;
use crate::model::member::Member;

/// Time limit for one attempt to apply everything that the leader has committed.
const CATCH_UP: Duration = Duration::from_secs(2);
/// A voter has to be outvoted for this long, because lists are short while a script writes them.
pub(super) const REMOVAL_WAIT: Duration = Duration::from_secs(10);

/// What the task remembers from one look to the next.
struct Upkeep {
    consensus: Consensus,
    /// The leader that the log has named last. It is `None` before the first look.
    led_by: Option<Option<Id>>,
    /// Whether the log has said why there is no leader.
    has_told_why: bool,
    /// Since when this node has found each voter outvoted, as the leader and without a break.
    outvoted_since: BTreeMap<Id, Instant>,
    /// The addresses that at least half of the lists named at the last look. They are asked even if they are no members.
    named: BTreeSet<String>,
}

/// Maintains the Raft group until the node stops.
pub(super) async fn run(consensus: Consensus) {
    let inner = consensus.inner.clone();
    let mut upkeep = Upkeep {
        consensus,
        led_by: None,
        has_told_why: false,
        outvoted_since: BTreeMap::new(),
        named: BTreeSet::new(),
    };
    loop {
        inner.wait_for_next_look().await;
        if inner.stopped.load(Ordering::Acquire) {
            return;
        }
        if !inner.repair_raft().await {
            upkeep.look().await;
        }
    }
}

impl Upkeep {
    async fn look(&mut self) {
        let inner = self.consensus.inner.clone();
        let metrics = inner.metrics().await;
        if self.led_by.replace(metrics.current_leader) != Some(metrics.current_leader) {
            log_leader(&metrics);
        }
        if metrics.current_leader.is_some() {
            inner.end_dismissal().await;
        }
        let round = if inner.has_to_ask(&metrics) { Some(inner.ask_all(&self.named).await) } else { None };
        self.follow_plan(round.as_ref().unwrap_or(&Round::default())).await;
        if let Some(round) = round {
            if inner.find_group(&round.others).await {
                return;
            }
            self.look_for_leader(&round).await;
        }
        if !inner.has_caught_up() && self.consensus.catch_up(CATCH_UP).await {
            inner.note_leader(Some(&inner.metrics().await));
            *inner.progress.write() = Progress::CaughtUp;
            tracing::info!(term = metrics.current_term, "this node has caught up with its Raft group");
        }
    }

    /// Makes a plan from the answers, and does this node's part of it.
    async fn follow_plan(&mut self, round: &Round) {
        let inner = &self.consensus.inner;
        let metrics = inner.metrics().await;
        let own = inner.group_status().await;
        // A leader that is about to learn of its group's successor must change nothing.
        let leads = inner.leads(&metrics) && successor(&own, &round.others).is_none();
        let addresses = inner.admit(&metrics, &own, &round.others, leads).await;
        let overdue = self.outvoted_since.iter().filter(|(_, since)| since.elapsed() >= REMOVAL_WAIT);
        let found = Findings {
            own: &own,
            round,
            group: metrics.membership_config.membership(),
            leader: metrics.current_leader,
            addresses,
            having_log: super::voters::having_log(&metrics),
            overdue: overdue.map(|(id, _)| *id).collect(),
        };
        let plan = plan(&found);
        if let Some(guests) = &plan.guests {
            inner.members.set_guests(guests.clone());
        }
        if metrics.current_leader.is_some() {
            inner.compare_list(&own, &plan.agreed);
        }
        self.outvoted_since.retain(|id, _| leads && plan.outvoted.contains(id));
        self.named.clone_from(&plan.named);
        inner.is_shrinking.store(plan.is_shrinking, Ordering::Release);
        if leads {
            for id in &plan.outvoted {
                self.outvoted_since.entry(*id).or_insert_with(Instant::now);
            }
            inner.update_voters(&found, &plan).await;
        }
    }

    /// If this node hears no leader, finds out whether it is dismissed, or else logs why there is none.
    async fn look_for_leader(&mut self, round: &Round) {
        let inner = &self.consensus.inner;
        if inner.metrics().await.current_leader.is_none() {
            inner.learn_from(&round.others).await;
        }
        let is_lost = inner.has_no_leader_for_long() && !self.consensus.is_dismissed();
        if !inner.note_missing_step(&round.others, is_lost).await && is_lost && !self.has_told_why {
            inner.log_missing_members(&round.others).await;
        }
        self.has_told_why = is_lost;
    }
}

impl Consensus {
    /// Returns why the group could not rely on this node if it lost another one.
    pub(crate) fn why_unreliable(&self) -> Option<&'static str> {
        let inner = &self.inner;
        let votes = inner.running.try_read().is_ok_and(|running| {
            let group = running.raft.metrics().borrow().membership_config.clone();
            let sets = group.membership().get_joint_config();
            !sets.is_empty() && sets.iter().all(|voters| voters.contains(&inner.base.id))
        });
        // Only a leader gives votes. A restart waits for no peer, and a node without a disk or among Nacos nodes may never
        // get a leader.
        let needs_no_leader = || {
            inner.had_group
                || inner.options.durability == Durability::Off
                || inner.members.others().iter().any(Member::is_nacos)
        };
        let helps = votes || (!self.has_leader() && needs_no_leader());
        (!helps).then_some("this member has no vote in the Raft group yet")
    }

    /// Whether this node knows of no peer, although its group can't do without one.
    pub(crate) fn is_stranded(&self) -> bool {
        self.inner.members.is_alone()
            && !self.has_leader()
            && self.state().is_some_and(|state| state.voters.iter().any(|one| **one != *self.inner.base.network.own))
    }
}

fn log_leader(metrics: &Metrics) {
    let term = metrics.current_term;
    match metrics.current_leader {
        Some(id) => {
            let node = metrics.membership_config.membership().get_node(&id);
            let leader = node.map_or("an unknown member", |node| &node.addr);
            tracing::info!(leader, term, "the Raft group {GROUP} has a leader");
        }
        None => tracing::warn!(term, "the Raft group {GROUP} has no leader; persistent data can't be changed"),
    }
}

impl Inner {
    /// Sleeps until the next look is due, or another part of the node wakes this task.
    async fn wait_for_next_look(&self) {
        let mut pause = Duration::from_millis(self.options.membership_check_ms);
        if !self.has_caught_up() && self.metrics().await.current_leader.is_some() {
            // This node still lacks data of its Raft group, and clients may have to wait until it has them.
            pause /= 10;
        }
        let _ = tokio::time::timeout(pause, self.wake.notified()).await;
    }

    /// Gives up a log that the leader contradicts, and restarts openraft if it has failed. Returns whether it has failed.
    async fn repair_raft(&self) -> bool {
        if self.condition.has_diverged.load(Ordering::Relaxed) {
            self.rejoin().await;
        }
        let Some(fault) = self.running.read().await.fault() else { return false };
        tracing::error!(fault, "Raft has failed on this node; restarting it");
        self.renew_instance().await;
        true
    }

    fn has_to_ask(&self, metrics: &Metrics) -> bool {
        let follows = metrics.current_leader.is_some_and(|leader| leader != metrics.id);
        // A peer to which requests fail may have gone on alone, unknown to the leader.
        let misses_peer = || self.members.counted().iter().any(|peer| peer.failures > 0);
        // The leader may have found a peer at a new address, after a restart that was too short for this node to notice.
        let has_moved_peer = || {
            let (group, voters) = (metrics.membership_config.membership(), self.members.voters());
            group.voter_ids().filter_map(|id| group.get_node(&id)).any(|node| !voters.contains(&node.addr))
        };
        !follows
            || self.may_be_succeeded.load(Ordering::Acquire)
            || (self.has_caught_up() && (misses_peer() || has_moved_peer() || !self.members.lists_the_voters()))
    }

    /// Replaces the instance of openraft, as after a failure.
    pub(super) async fn renew_instance(&self) {
        let mut running = self.running.write().await;
        if !self.stopped.load(Ordering::Acquire) {
            running.end().await;
            self.restart_raft(&mut running).await;
        }
    }

    /// Returns whether the node at the address `from` runs on a copy of another member's data folder. Both nodes then
    /// have the same number, `id`. To find out, this method asks whether the original member still answers at the
    /// address that the Raft group has stored for it.
    pub(super) async fn is_copy(&self, from: &str, id: Id) -> bool {
        let metrics = self.metrics().await;
        let Some(node) = metrics.membership_config.membership().get_node(&id) else { return false };
        if node.addr == from || !self.members.knows(&node.addr) {
            return false;
        }
        let network = self.running.read().await.network.clone();
        let limit = Duration::from_millis(self.options.election_ms.0 / 2);
        let answer = network.ask(&node.addr, Some(id), super::Request::GroupStatus, limit).await;
        matches!(answer, Ok(super::Response::GroupStatus(status)) if status.address != from)
    }
}
