//! Changes the voters of the Raft group as the lists of members ask, and never leaves the data behind.
//!
//! The leader's list decides. Since a node counts as listed by itself, the leader only leaves if most other voters don't
//! list it, and one of their lists decides then.
//!
//! A listed node gets a vote when it has the data. For each one that is still awaited, one unlisted voter stays. A silent
//! voter only stays for a silent address, because it may be starting there.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::Ordering;
use std::time::Duration;

use openraft::{BasicNode, ChangeMembers};
use tokio::time::Instant;

use super::message::GroupStatus;
use super::types::{Id, Metrics};
use super::{Consensus, GROUP, Inner};

const TARGET: &str = "nacre::consensus::membership";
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
    pub async fn step_aside(&self) {
        let inner = &self.inner;
        let is_listed = inner.members.lists_itself() || inner.members.is_alone();
        let is_needed = || {
            let voters = self.state().map(|state| state.voters).unwrap_or_default();
            let votes =
                voters.iter().any(|voter| **voter == *inner.base.network.own) && inner.dismissed_by.lock().is_none();
            votes && (voters.len() == 2 || (voters.len() > 2 && !is_listed))
        };
        inner.is_leaving.store(true, Ordering::Release);
        inner.wake.notify_one();
        let until = Instant::now() + STEP_ASIDE_LIMIT * if is_listed { 1 } else { 2 };
        while is_needed() && Instant::now() < until {
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
    }
}

impl Inner {
    /// Makes one change to the group if it differs from the list. Only the leader calls this. `others` contains the
    /// states of the members that have answered, by address.
    pub(super) async fn update_voters(&self, others: &BTreeMap<String, GroupStatus>) {
        let metrics = self.metrics().await;
        let voters = metrics.membership_config.voter_ids().filter_map(|id| others.values().find(|one| one.id == id));
        let (listing, unlisting): (Vec<_>, Vec<_>) =
            voters.partition(|one| one.members.iter().any(|member| **member == *self.base.network.own));
        let lists = unlisting.iter().map(|one| one.members.clone()).filter(|_| unlisting.len() > listing.len());
        let of_others = lists.min_by_key(Vec::len);
        self.members.set_guests(of_others.iter().flatten().cloned().collect());
        let own = self.group_status().await;
        let ids = |test: fn(&GroupStatus) -> bool| {
            others.values().chain([&own]).filter(move |one| test(one)).map(|one| one.id)
        };
        let is_close = |id: &Id| {
            let reached = metrics.replication.as_ref().and_then(|all| all.get(id).copied().flatten());
            *id == own.id || reached.is_some_and(|position| position.index + LAG >= metrics.last_log_index.unwrap_or(0))
        };
        let found = Findings {
            asked: of_others.unwrap_or_else(|| own.members.clone()).into_iter().collect(),
            addresses: self.addresses(&metrics, others).await,
            having_data: ids(|one| !one.lacks_instances).filter(is_close).collect(),
            leaving: ids(|one| one.is_leaving).collect(),
        };
        let Some(change) = next_change(own.id, metrics.membership_config.membership(), &found) else { return };
        tracing::info!(target: TARGET, ?change, "changing the members of the Raft group");
        let changing = self.raft().await;
        match tokio::time::timeout(CHANGE_LIMIT, changing.change_membership(change, false)).await {
            // The group may need another change. So let the task that maintains the group continue without a pause.
            Ok(Ok(_)) => self.wake.notify_one(),
            Ok(Err(fault)) => {
                tracing::warn!(target: TARGET, %fault, "can't change the members of the Raft group; trying again")
            }
            Err(_) => tracing::warn!(target: TARGET, "changing the members of the Raft group takes long; trying again"),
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
        let mut outdated = BTreeSet::new();
        for (address, one) in others {
            if one.lineage != lineage {
                if one.last.is_some() && !lineage.succeeds(&one.lineage) {
                    rejected.insert(address.clone());
                }
                continue;
            }
            if !nodes.voter_ids().any(|id| id == one.id) && !self.members.knows_level_in_use(address) {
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
        let all = &rejected | &outdated;
        let is_news = std::mem::replace(&mut *self.rejected.lock(), all.clone()) != all;
        if is_news && !rejected.is_empty() {
            tracing::error!(
                target: TARGET,
                members = ?rejected,
                "these nodes can't join the Raft group {GROUP}, because they belong to another group or their data folder is a \
                 copy. To let such a node join, stop it and delete its folder {}; its persistent data are then replaced",
                super::FOLDER
            );
        }
        if is_news && !outdated.is_empty() {
            tracing::error!(target: TARGET, members = ?outdated, "these nodes must be upgraded before they can join");
        }
        addresses
    }
}

/// What the leader needs to know about the cluster to decide whether the Raft group has to change.
struct Findings {
    /// The addresses in the list that decides.
    asked: BTreeSet<String>,
    /// Current addresses of the nodes of the Raft group that answer, including the leader itself.
    addresses: BTreeMap<Id, String>,
    /// The nodes that answer, and have both the log and the ephemeral instances.
    having_data: BTreeSet<Id>,
    /// The nodes that are about to stop.
    leaving: BTreeSet<Id>,
}

type Group = openraft::Membership<Id, BasicNode>;

/// Returns the next necessary change of the Raft group, or `None` if nothing has to change.
fn next_change(own: Id, group: &Group, found: &Findings) -> Option<ChangeMembers<Id, BasicNode>> {
    if let [_, .., last] = group.get_joint_config().as_slice() {
        // An earlier change of the voters isn't finished yet. It may have been started by the previous leader.
        return Some(ChangeMembers::ReplaceAllVoters(last.clone()));
    }
    let voters: BTreeSet<Id> = group.voter_ids().collect();
    if !voters.contains(&own) {
        // This node has removed itself from the group. It remains the leader only until that change is committed.
        return None;
    }
    let wanted = wanted_voters(own, group, found);
    if wanted != voters {
        return Some(ChangeMembers::ReplaceAllVoters(wanted));
    }
    let known: BTreeMap<Id, BasicNode> = group.nodes().map(|(id, node)| (*id, node.clone())).collect();
    let mut nodes = known.clone();
    nodes.retain(|id, _| voters.contains(id));
    let answering =
        found.addresses.iter().filter(|(id, address)| voters.contains(id) || found.asked.contains(*address));
    nodes.extend(answering.map(|(id, address)| (*id, BasicNode::new(address))));
    (nodes != known).then_some(ChangeMembers::ReplaceAllNodes(nodes))
}

/// Returns the voters that the group should have now.
fn wanted_voters(own: Id, group: &Group, found: &Findings) -> BTreeSet<Id> {
    let Findings { asked, addresses, having_data, leaving } = found;
    let voters: BTreeSet<Id> = group.voter_ids().collect();
    let is_silent = |address: &String| addresses.values().all(|taken| taken != address);
    let may_vote = |id: &Id| voters.contains(id) || (having_data.contains(id) && !leaving.contains(id));
    let mut awaited = asked.clone();
    let mut wanted = BTreeSet::new();
    for (id, node) in group.nodes().filter(|(id, _)| may_vote(id)) {
        // Another node may have taken the address of one that has lost its disk.
        let address = addresses.get(id).or(Some(&node.addr).filter(|stored| is_silent(stored)));
        wanted.extend(address.is_some_and(|address| awaited.remove(address)).then_some(*id));
    }
    let is_of_use = |id: &&Id| !leaving.contains(id) && (addresses.contains_key(id) || awaited.iter().any(is_silent));
    let mut unlisted: Vec<Id> = voters.difference(&wanted).filter(is_of_use).copied().collect();
    unlisted.sort_by_key(|id| (!addresses.contains_key(id), *id != own));
    unlisted.truncate(awaited.len());
    wanted.extend(unlisted);
    if wanted.len() == 2 {
        // In a group of two, the remaining member can't continue unless the stopping one loses its vote.
        wanted.retain(|id| !leaving.contains(id));
    }
    // Nobody leaves unless most of those that remain could go on.
    if wanted.intersection(having_data).count() * 2 <= wanted.len() {
        wanted.extend(voters);
    }
    wanted
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_voter_only_leaves_if_the_data_stay() {
        // The voters are 1, 2 and 3, and 1 leads. Each row has the list, the nodes that answer with the data, those that
        // are about to stop, and the result.
        let table: &[[&[Id]; 4]] = &[
            [&[1, 2, 3], &[1, 2], &[], &[1, 2, 3]],
            [&[1, 2], &[1, 2, 3], &[], &[1, 2]],
            [&[2], &[1, 2, 3], &[], &[2]],
            [&[1, 2], &[1, 3], &[], &[1, 2, 3]],
            [&[1, 2, 4], &[1, 2, 3], &[], &[1, 2, 3]],
            [&[1, 2, 4], &[1, 2, 3, 4], &[], &[1, 2, 4]],
            [&[1, 4, 5], &[1, 3, 4], &[], &[1, 3, 4]],
            [&[2, 4, 5], &[1, 2, 3, 4], &[], &[1, 2, 4]],
            [&[1, 4, 5], &[1, 2, 3], &[2, 3], &[1]],
            [&[4, 5, 6], &[1, 2, 3], &[], &[1, 2, 3]],
        ];
        for [list, answering, leaving, expected] in table {
            let nodes = [1, 2, 3].iter().chain(*answering).map(|id| (*id, BasicNode::new(id)));
            let group = Group::new(vec![[1, 2, 3].into()], nodes.collect::<BTreeMap<_, _>>());
            let found = Findings {
                asked: list.iter().map(Id::to_string).collect(),
                addresses: answering.iter().map(|id| (*id, id.to_string())).collect(),
                having_data: answering.iter().copied().collect(),
                leaving: leaving.iter().copied().collect(),
            };
            assert_eq!(Vec::from_iter(wanted_voters(1, &group, &found)), *expected, "{list:?} {answering:?}");
        }
    }
}
