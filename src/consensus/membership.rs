//! Keeps the Raft group working, and adapts its voters to the list of cluster members. A task does the following at
//! regular intervals:
//!
//! - It finds the Raft group that this node belongs to.
//! - If this node is the leader, it changes the voters of the group to match the list of cluster members.
//! - It replaces the running instance of openraft after a failure.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::Ordering;
use std::time::Duration;

use openraft::{BasicNode, ChangeMembers, ServerState};

use super::group::{ASK_LIMIT, has_vote};
use super::message::{GroupStatus, Request};
use super::types::{Id, Metrics};
use super::{Consensus, GROUP, Inner};
use crate::cluster::message::Failure;
use crate::model::member::Member;
use crate::store::Durability;

/// Time limit for one change of the voters.
const CHANGE_LIMIT: Duration = Duration::from_secs(5);
/// Time limit for one attempt to apply everything that the leader has committed.
const CATCH_UP: Duration = Duration::from_secs(2);
/// A new member gets a vote when it lacks at most this many log entries.
const LAG: u64 = 64;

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
            inner.replace_instance(&fault).await;
            continue;
        }
        let metrics = inner.metrics().await;
        if led_by != Some(metrics.current_leader) {
            led_by = Some(metrics.current_leader);
            log_leader(&metrics);
        }
        let leads = metrics.state == ServerState::Leader;
        if leads || metrics.current_leader.is_none() || inner.may_be_succeeded.load(Ordering::Acquire) {
            let others = inner.ask_all().await;
            if inner.find_group(&others).await {
                continue;
            }
            let is_lost = inner.has_no_leader_for_long();
            if is_lost && !told_why {
                inner.log_missing_members(&others).await;
            }
            told_why = is_lost;
            if leads && !inner.condition.hands_over.load(Ordering::Relaxed) {
                inner.update_voters(&metrics, others).await;
            }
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
    /// Starts a new instance of openraft after a failure, for example because the disk was full.
    async fn replace_instance(&self, fault: &str) {
        tracing::error!(fault, "Raft has failed on this node; restarting it");
        let mut running = self.running.write().await;
        if !self.stopped.load(Ordering::Acquire) {
            running.end().await;
            self.restart_raft(&mut running).await;
        }
    }

    /// Returns the addresses of those cluster members that were asked for their state but didn't answer. `others`
    /// contains the states of the members that answered, by address.
    fn silent(&self, others: &BTreeMap<String, GroupStatus>) -> BTreeSet<String> {
        let listed = self.listed().into_iter().filter(|address| **address != *self.base.network.own);
        listed.filter(|address| !others.contains_key(address)).collect()
    }

    /// Logs why persistent data can't be changed and what an operator can do.
    async fn log_missing_members(&self, others: &BTreeMap<String, GroupStatus>) {
        let silent = self.silent(others);
        let own = self.group_status().await;
        let latest = others.values().chain([&own]).max_by_key(|one| one.last).unwrap_or(&own);
        let answers = |id: &Id| others.values().chain([&own]).any(|one| one.id == *id && one.lineage == own.lineage);
        if latest.voters.contains(&own.id) && latest.voters.iter().all(answers) {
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

    /// Compares the Raft group with the list of cluster members. If they differ, this method makes one change to the
    /// group. Only the leader calls it. `others` contains the states of the members that have answered, by address.
    async fn update_voters(&self, metrics: &Metrics, others: BTreeMap<String, GroupStatus>) {
        let silent = self.silent(&others);
        // Find out whether this node has been removed from the cluster. Its own member list can't tell, because a node
        // is always in its own list. So look at the lists of the other voters.
        let own = &*self.base.network.own;
        let voters = metrics.membership_config.voter_ids().filter_map(|id| others.values().find(|one| one.id == id));
        let (listing, unlisting): (Vec<_>, Vec<_>) =
            voters.partition(|one| one.members.iter().any(|member| member == own));
        let is_listed = unlisting.len() <= listing.len();
        let mut leaving: BTreeSet<Id> = others.values().filter(|one| one.is_leaving).map(|one| one.id).collect();
        leaving.extend(self.is_leaving.load(Ordering::Acquire).then_some(self.base.id));
        let addresses = self.addresses(metrics, &others).await;
        let Some(change) = next_change(self.base.id, metrics, &Findings { addresses, silent, is_listed, leaving })
        else {
            return;
        };
        tracing::info!(?change, "changing the members of the Raft group");
        let changing = self.raft().await;
        match tokio::time::timeout(CHANGE_LIMIT, changing.change_membership(change, false)).await {
            // The group may need another change. So let the task that maintains the group continue without a pause.
            Ok(Ok(_)) => self.wake.notify_one(),
            Ok(Err(fault)) => tracing::warn!(%fault, "can't change the members of the Raft group; trying again"),
            Err(_) => tracing::warn!("changing the members of the Raft group takes long; trying again"),
        }
    }

    /// Returns the current addresses of the members of this Raft group. `others` contains the states of all nodes that
    /// can be reached, by address. Nodes that can't join the group are left out, and an error about them is logged
    /// once.
    async fn addresses(&self, metrics: &Metrics, others: &BTreeMap<String, GroupStatus>) -> BTreeMap<Id, String> {
        let lineage = self.running.read().await.network.lineage.clone();
        let nodes = metrics.membership_config.membership();
        let mut addresses: BTreeMap<Id, String> = [(self.base.id, self.base.network.own.to_string())].into();
        let mut rejected = BTreeSet::new();
        for (address, one) in others {
            if one.lineage != lineage {
                if one.last.is_some() && !lineage.succeeds(&one.lineage) {
                    rejected.insert(address.clone());
                }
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
        let mut known = self.rejected.lock();
        if !rejected.is_empty() && *known != rejected {
            tracing::error!(
                members = ?rejected,
                "these nodes can't join the Raft group {GROUP}, because they belong to another group or their data folder is a \
                 copy. To let such a node join, stop it and delete its folder {}; its persistent data are then replaced",
                super::FOLDER
            );
        }
        *known = rejected;
        addresses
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

/// What the leader needs to know about the cluster to decide whether the Raft group has to change.
struct Findings {
    /// Current addresses of the members of the Raft group that can be reached, including the leader itself.
    addresses: BTreeMap<Id, String>,
    /// Addresses in the list of cluster members at which no node answers.
    silent: BTreeSet<String>,
    /// Whether at least half of the other voters have the leader in their member lists.
    is_listed: bool,
    /// Members that are about to stop. If the Raft group has only two members, the stopping one must lose its vote, so
    /// that the other can continue.
    leaving: BTreeSet<Id>,
}

/// Returns the next necessary change of the Raft group, or `None` if nothing has to change.
///
/// A voter that can't be reached may have got a new address and may still be starting there. The new address can be any
/// address in the member list at which no node answers. So voters are only removed if more of them are missing than
/// there are such addresses.
fn next_change(own: Id, metrics: &Metrics, found: &Findings) -> Option<ChangeMembers<Id, BasicNode>> {
    let Findings { addresses, silent, is_listed, leaving } = found;
    let membership = metrics.membership_config.membership();
    if let [_, .., last] = membership.get_joint_config().as_slice() {
        // An earlier change of the voters isn't finished yet. Finish it first. It may have been started by the previous
        // leader.
        return Some(ChangeMembers::ReplaceAllVoters(last.clone()));
    }
    let voters: BTreeSet<Id> = membership.voter_ids().collect();
    if !voters.contains(&own) {
        // This node has removed itself from the group. It remains the leader only until that change is committed.
        return None;
    }
    let missing = voters.iter().filter(|id| !addresses.contains_key(id)).count();
    let is_at_silent = |id: &Id| membership.get_node(id).is_some_and(|node| silent.contains(&node.addr));
    let stays = |id: &Id| {
        if *id == own { *is_listed } else { addresses.contains_key(id) || missing <= silent.len() || is_at_silent(id) }
    };
    let last = metrics.last_log_index.unwrap_or(0);
    let is_close = |id: &Id| {
        let reached = metrics.replication.as_ref().and_then(|all| all.get(id).copied().flatten());
        reached.is_some_and(|position| position.index + LAG >= last)
    };
    let ready = addresses.keys().filter(|id| !voters.contains(id) && !leaving.contains(id) && is_close(id)).copied();
    let mut wanted: BTreeSet<Id> = voters.iter().copied().filter(stays).chain(ready).collect();
    if wanted.len() == 2 {
        // In a group of two, the remaining member can't continue unless the stopping one loses its vote.
        wanted.retain(|id| !leaving.contains(id));
    }
    if wanted != voters && !wanted.is_empty() {
        return Some(ChangeMembers::ReplaceAllVoters(wanted));
    }
    let known: BTreeMap<Id, BasicNode> = membership.nodes().map(|(id, node)| (*id, node.clone())).collect();
    let mut nodes = known.clone();
    nodes.retain(|id, _| voters.contains(id));
    nodes.extend(addresses.iter().map(|(id, address)| (*id, BasicNode::new(address))));
    (nodes != known).then_some(ChangeMembers::ReplaceAllNodes(nodes))
}
