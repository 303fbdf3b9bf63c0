//! Decides which nodes may be in the Raft group, and changes its voters as the [`plan`](super::plan) says.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::Ordering;
use std::time::Duration;

use openraft::{BasicNode, ChangeMembers};
use tokio::time::Instant;

use super::consent::EMPTY;
use super::membership::REMOVAL_WAIT;
use super::message::GroupStatus;
use super::plan::{Findings, Plan};
use super::types::{Id, Metrics};
use super::{Consensus, GROUP, Inner};

/// Time limit for one change of the voters.
const CHANGE_LIMIT: Duration = Duration::from_secs(5);
/// A node has the data when it lacks at most this many log entries.
const LAG: u64 = 64;
/// One of two members waits this long for the loss of its vote before it stops. An unlisted one waits twice as long.
const STEP_ASIDE_LIMIT: Duration = Duration::from_secs(2);

impl Consensus {
    /// Prepares a clean stop of this node. Call this while the node still answers other members.
    ///
    /// The stopping node gives up its vote if the others could not do without it otherwise. That is so in a Raft group of
    /// two, where it gets the vote back after its next start. It is also so if the node is no longer listed.
    ///
    /// A listed node first waits for the removal of the unlisted ones, if its next start would have no majority without them.
    pub(crate) async fn step_aside(&self) {
        let inner = &self.inner;
        let is_listed = inner.members.lists_itself() || inner.members.is_alone();
        let is_needed = || {
            let voters = self.state().map(|state| state.voters).unwrap_or_default();
            let votes =
                voters.iter().any(|voter| **voter == *inner.base.network.own) && inner.dismissed_by.lock().is_none();
            votes && (voters.len() == 2 || (voters.len() > 2 && !is_listed))
        };
        let is_shrinking = || inner.is_shrinking.load(Ordering::Acquire);
        if is_listed && is_shrinking() {
            tracing::info!("this node stops when the unlisted members have been removed");
            wait_while(is_shrinking, REMOVAL_WAIT + STEP_ASIDE_LIMIT * 2).await;
        }
        inner.is_leaving.store(true, Ordering::Release);
        inner.wake.notify_one();
        wait_while(is_needed, STEP_ASIDE_LIMIT * if is_listed { 1 } else { 2 }).await;
    }
}

async fn wait_while(holds: impl Fn() -> bool, limit: Duration) {
    let until = Instant::now() + limit;
    while holds() && Instant::now() < until {
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
}

impl Inner {
    /// Makes one change to the group if it differs from the `plan`. Only the leader calls this.
    pub(super) async fn update_voters(&self, found: &Findings<'_>, plan: &Plan) {
        let Some(change) = next_change(found, plan) else { return };
        tracing::info!(?change, "changing the members of the Raft group");
        let changing = self.raft().await;
        match tokio::time::timeout(CHANGE_LIMIT, changing.change_membership(change, false)).await {
            // The group may need another change. So let the task that maintains the group continue without a pause.
            Ok(Ok(_)) => self.wake.notify_one(),
            Ok(Err(fault)) => {
                tracing::warn!(%fault, "can't change the members of the Raft group; trying again")
            }
            Err(_) => tracing::warn!("changing the members of the Raft group takes long; trying again"),
        }
    }

    /// Returns the current addresses of the nodes that may be in this Raft group. `others` contains the states of all nodes
    /// that have answered, by address. If this node `leads`, it logs an error about the others once.
    pub(super) async fn admit(
        &self,
        metrics: &Metrics,
        own: &GroupStatus,
        others: &BTreeMap<String, GroupStatus>,
        leads: bool,
    ) -> BTreeMap<Id, String> {
        let logged = self.running.read().await.log.level();
        let lineage = &own.lineage;
        let nodes = metrics.membership_config.membership();
        let mut addresses: BTreeMap<Id, String> = [(self.base.id, self.base.network.own.to_string())].into();
        let mut rejected = BTreeSet::new();
        let mut outdated = BTreeSet::new();
        for (address, one) in others {
            if one.lineage != *lineage {
                if one.last.is_some() && !lineage.succeeds(&one.lineage) {
                    rejected.insert(address.clone());
                }
                continue;
            }
            if !nodes.voter_ids().any(|id| id == one.id) && !self.members.knows_level_in_use(address, logged) {
                outdated.extend(self.members.is_nacre(address).then(|| address.clone()));
                continue;
            }
            // If two nodes have the same id, one of them runs on a copy of the other's data folder. The original is the
            // node at the address that the Raft group has stored for this id. The copy is rejected. This node always
            // takes itself for the original.
            let is_known_here = nodes.get_node(&one.id).is_some_and(|node| node.addr == *address);
            let other = addresses.get(&one.id).cloned();
            if other.is_none() || (is_known_here && one.id != self.base.id) {
                addresses.insert(one.id, address.clone());
                rejected.extend(other);
            } else {
                rejected.insert(address.clone());
            }
        }
        if !leads {
            return addresses;
        }
        let all = &rejected | &outdated;
        let is_news = std::mem::replace(&mut *self.rejected.lock(), all.clone()) != all;
        if is_news && !rejected.is_empty() {
            tracing::error!(
                members = ?rejected,
                "these nodes can't join the Raft group {GROUP}, because they belong to another group or their data folder is a \
                 copy. To let such a node join, stop it and run {EMPTY} there, which moves its data aside"
            );
        }
        if is_news && !outdated.is_empty() {
            tracing::error!(members = ?outdated, "these nodes must be upgraded before they can join");
        }
        addresses
    }
}

/// Returns the nodes that have nearly all of the leader's log.
pub(super) fn having_log(metrics: &Metrics) -> BTreeSet<Id> {
    let last = metrics.last_log_index.unwrap_or(0);
    let followers = metrics.replication.iter().flatten();
    let close = followers.filter(|(_, reached)| reached.is_some_and(|position| position.index + LAG >= last));
    close.map(|(id, _)| *id).chain([metrics.id]).collect()
}

/// Returns the next necessary change of the Raft group, or `None` if nothing has to change.
fn next_change(found: &Findings<'_>, plan: &Plan) -> Option<ChangeMembers<Id, BasicNode>> {
    let group = found.group;
    if let [_, .., last] = group.get_joint_config().as_slice() {
        // An earlier change of the voters isn't finished yet. It may have been started by the previous leader.
        return Some(ChangeMembers::ReplaceAllVoters(last.clone()));
    }
    let voters: BTreeSet<Id> = group.voter_ids().collect();
    if !voters.contains(&found.own.id) {
        // This node has removed itself from the group. It remains the leader only until that change is committed.
        return None;
    }
    if plan.voters != voters {
        return Some(ChangeMembers::ReplaceAllVoters(plan.voters.clone()));
    }
    let known: BTreeMap<Id, BasicNode> = group.nodes().map(|(id, node)| (*id, node.clone())).collect();
    let mut nodes = known.clone();
    nodes.retain(|id, _| voters.contains(id));
    let answering =
        found.addresses.iter().filter(|(id, address)| voters.contains(id) || plan.agreed.contains(*address));
    nodes.extend(answering.map(|(id, address)| (*id, BasicNode::new(address))));
    (nodes != known).then_some(ChangeMembers::ReplaceAllNodes(nodes))
}
