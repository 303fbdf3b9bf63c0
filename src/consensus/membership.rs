//! Keeps the Raft group working, and adapts its voters to the list of cluster members. A task does the following at
//! regular intervals:
//!
//! - It finds the Raft group that this node belongs to.
//! - If this node is the leader, it changes the [voters](super::voters) of the group to match the list of cluster members.
//! - It replaces the running instance of openraft after a failure.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::Ordering;
use std::time::Duration;

use super::group::{ASK_LIMIT, has_vote};
use super::message::{GroupStatus, Request};
use super::types::{Id, Metrics};
use super::{Consensus, GROUP, Inner};
use crate::cluster::message::Failure;
use crate::model::member::Member;
use crate::store::Durability;

/// Time limit for one attempt to apply everything that the leader has committed.
const CATCH_UP: Duration = Duration::from_secs(2);

/// Maintains the Raft group until the node stops.
pub(super) async fn run(consensus: Consensus) {
    let inner = consensus.inner.clone();
    let (mut led_by, mut told_why) = (None, false);
    loop {
        let mut pause = Duration::from_millis(inner.options.membership_check_ms);
        if !consensus.has_caught_up() && inner.metrics().await.current_leader.is_some() {
            // This node still lacks data of its Raft group, and clients may have to wait until it has them. So check
            // more often.
            pause /= 10;
        }
        // Sleep for the time `pause`. Other parts of the node can wake this task earlier.
        let _ = tokio::time::timeout(pause, inner.wake.notified()).await;
        if inner.stopped.load(Ordering::Acquire) {
            return;
        }
        if inner.condition.has_diverged.load(Ordering::Relaxed) {
            inner.rejoin().await;
        }
        let fault = inner.running.read().await.fault();
        if let Some(fault) = fault {
            tracing::error!(fault, "Raft has failed on this node; restarting it");
            inner.renew_instance().await;
            continue;
        }
        let metrics = inner.metrics().await;
        if led_by != Some(metrics.current_leader) {
            led_by = Some(metrics.current_leader);
            log_leader(&metrics);
        }
        let leads = metrics.current_leader == Some(metrics.id);
        if metrics.current_leader.is_some() {
            inner.end_dismissal().await;
        }
        // A follower also asks while its requests to a peer fail. That peer may have gone on alone, unknown to the leader.
        let misses_peer = consensus.has_caught_up() && inner.members.counted().iter().any(|peer| peer.failures > 0);
        if leads || metrics.current_leader.is_none() || misses_peer || inner.may_be_succeeded.load(Ordering::Acquire) {
            let others = inner.ask_all().await;
            if inner.find_group(&others).await {
                continue;
            }
            if inner.metrics().await.current_leader.is_none() {
                inner.learn_from(&others).await;
            }
            let is_lost = inner.has_no_leader_for_long() && !consensus.is_dismissed();
            if is_lost && !told_why {
                inner.log_missing_members(&others).await;
            }
            told_why = is_lost;
            if leads && inner.leads(&inner.metrics().await) {
                inner.update_voters(&others).await;
            }
        }
        // A follower needs no guests once its own log names both the leader and itself.
        let has = |id: Id| metrics.membership_config.membership().get_node(&id).is_some();
        if !leads && metrics.current_leader.is_some_and(has) && has(metrics.id) {
            inner.members.set_guests(BTreeSet::new());
        }
        if !consensus.has_caught_up() && consensus.catch_up(CATCH_UP).await {
            inner.note_leader(Some(&inner.metrics().await));
            inner.caught_up.store(true, Ordering::Release);
            tracing::info!(term = metrics.current_term, "this node has caught up with its Raft group");
        }
    }
}

impl Consensus {
    /// Returns why the group could not rely on this node if it lost another one.
    pub(crate) fn lack(&self) -> Option<&'static str> {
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
    /// Replaces the instance of openraft, as after a failure.
    pub(super) async fn renew_instance(&self) {
        let mut running = self.running.write().await;
        if !self.stopped.load(Ordering::Acquire) {
            running.end().await;
            self.restart_raft(&mut running).await;
        }
    }

    /// Returns the addresses of those cluster members that were asked for their state but didn't answer. `others`
    /// contains the states of the members that answered, by address.
    fn silent(&self, others: &BTreeMap<String, GroupStatus>) -> BTreeSet<String> {
        let peers = self.members.others().into_iter().filter(|peer| !peer.is_nacos()).map(|peer| peer.address());
        peers.filter(|address| !others.contains_key(address)).collect()
    }

    /// Logs why persistent data can't be changed and what an operator can do.
    async fn log_missing_members(&self, others: &BTreeMap<String, GroupStatus>) {
        let silent = self.silent(others);
        let own = self.group_status().await;
        let latest = others.values().chain([&own]).max_by_key(|one| one.last).unwrap_or(&own);
        let answers = |id: &Id| others.values().chain([&own]).any(|one| one.id == *id && one.lineage == own.lineage);
        if others.values().any(|other| other.is_led) {
            tracing::warn!(
                "this node waits for the leader of its Raft group, which doesn't list it yet or can't reach it"
            );
        } else if latest.voters.contains(&own.id) && latest.voters.iter().all(answers) {
            tracing::warn!(
                "persistent data can't be changed yet; all voters answer, but some still catch up or can't store"
            );
        } else if own.last.is_none() && others.values().any(|other| other.last.is_some()) {
            tracing::error!(
                ?silent,
                "this node can't get the persistent data of its Raft group, because a majority of the group is missing. If it is \
                 lost for good, run `nacre store go-on-alone` on a member that has the data"
            );
        } else if own.last.is_none() {
            tracing::warn!(
                ?silent,
                "waiting to found the Raft group: all members must answer and have the same member list"
            );
        } else if !has_vote(&own, others) {
            tracing::error!(
                "this node can't change persistent data, because it has no vote in the Raft group. If the other members have \
                 removed it from their lists, stop this node, or add it again"
            );
        } else if let Some((member, reason)) = self.find_refusal(&silent).await {
            tracing::error!(
                member,
                reason,
                "persistent data can't be changed, because another member refuses this node"
            );
        } else {
            tracing::error!(
                ?silent,
                "persistent data can't be changed because a majority of the Raft group is missing. If it is lost for good, stop \
                 this node and run `nacre store go-on-alone`"
            );
        }
    }

    /// Returns one of these members that refuses the messages of this node, and the reason that it gives. Members do
    /// that when this node is not in their lists, or when its server identity is wrong.
    async fn find_refusal(&self, members: &BTreeSet<String>) -> Option<(String, String)> {
        let network = self.running.read().await.network.clone();
        for member in members {
            let answer = network.ask(member, None, Request::GroupStatus, ASK_LIMIT).await;
            if let Err(Failure::Status(403, reason)) = answer {
                return Some((member.clone(), reason));
            }
        }
        None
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
        matches!(answer, Ok(super::Response::GroupStatus(_)))
    }
}
