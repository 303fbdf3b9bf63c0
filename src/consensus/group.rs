//! Finds the Raft group that a node belongs to, or founds the first one.
//!
//! A cluster normally keeps its Raft group forever. But if a majority of the members is lost for good, an operator can
//! let a remaining member start a new group, the successor of the old one. Members that come back later join the
//! successor if it lists them. Nothing else makes a node change its group. A node without a log joins any group
//! that has its data.
//!
//! Every group has a random number. A [`Lineage`] consists of this number and the numbers of all earlier groups. Every
//! message contains the lineage of its sender, and nodes only cooperate if their lineages are the same.
//!
//! The first group starts with the data of the member that has the most. All other members get these data in a
//! snapshot. Raft only sends a snapshot to members that need a deleted log entry. So the log begins with entry 1, and
//! entry 0 counts as deleted.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::sync::atomic::Ordering;
use std::time::Duration;

use openraft::raft::AppendEntriesRequest;
use openraft::{BasicNode, CommittedLeaderId, EntryPayload};
use serde::{Deserialize, Serialize};

use super::async_raft_log::AsyncRaftLog;
use super::log::{Beginning, ID, json, record};
use super::message::GroupStatus;
use super::progress::Progress;
use super::state_machine;
use super::types::{Config, Entry, Fault, Id, Position, Raft};
use super::{GROUP, Inner};
use crate::error::{Error, Result};
use crate::model::Durability;
use crate::model::member::Member;
use crate::store::raft_log::RaftLogUpdate;

/// Time limit for asking another member which Raft group it belongs to.
pub(super) const ASK_LIMIT: Duration = Duration::from_secs(1);

/// Identifies a Raft group by a list of random numbers. The last number belongs to the group itself. The numbers before
/// it belong to earlier groups: an operator can replace a group that has lost its majority with a new one. If the list
/// is empty, the node is in no group.
#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(super) struct Lineage(pub(super) Vec<u64>);

impl Lineage {
    /// Creates the lineage of a new Raft group that replaces this one.
    ///
    /// # Errors
    /// [`Error::Setup`] if the system can't provide a random number.
    pub(super) fn successor(&self) -> Result<Self> {
        Ok(Self([&*self.0, &[random()?]].concat()))
    }

    pub(super) fn succeeds(&self, other: &Self) -> bool {
        self.0.len() > other.0.len() && self.0.starts_with(&other.0)
    }
}

/// Returns the random number that identifies this node in the Raft group. It is created at the first start and stored
/// together with the Raft log. If the log gets lost, the node gets a new number. It doesn't know any more how it has
/// voted, so it must not vote as the same member again.
pub(super) async fn identity(raft_log: &AsyncRaftLog) -> Result<Id> {
    let setup = |fault: Fault| Error::Setup(format!("can't use the Raft log: {fault}"));
    if let Some(id) = record(&raft_log.content().await.map_err(setup)?, ID)? {
        return Ok(id);
    }
    let id = random()?;
    let records = vec![(ID, json(&id).map_err(setup)?)];
    raft_log.write(RaftLogUpdate { records, ..RaftLogUpdate::default() }).await.map_err(setup)?;
    Ok(id)
}

fn random() -> Result<u64> {
    getrandom::u64().map_err(|fault| Error::Setup(format!("the system provides no random numbers: {fault}")))
}

/// Returns the Raft group that this node has to join, or `None` if it can stay in its own. The node has to join another
/// group if an operator has replaced its own group with a new one. A node without any log entries joins the group of
/// the other members.
pub(super) fn successor(own: &GroupStatus, others: &BTreeMap<String, GroupStatus>) -> Option<Lineage> {
    let own_lineage = if own.last.is_some() { own.lineage.clone() } else { Lineage::default() };
    let groups = others.values().filter(|other| other.last.is_some()).map(|other| &other.lineage);
    let latest = groups.filter(|group| group.succeeds(&own_lineage)).max()?;
    (*latest != own.lineage).then(|| latest.clone())
}

/// Returns whether a node is one of the current voters. The member with the latest log entry knows these voters.
pub(super) fn has_vote(own: &GroupStatus, others: &BTreeMap<String, GroupStatus>) -> bool {
    let group = others.values().filter(|other| other.lineage == own.lineage).chain([own]);
    group.max_by_key(|one| one.last).is_some_and(|latest| latest.voters.contains(&own.id))
}

/// Chooses the member that founds the first Raft group, and returns its address. This is the member with the most data.
/// Returns `None` if a member in `listed` hasn't answered, is in a group already, or has a different member list.
fn founder<'a>(listed: &[String], statuses: &'a BTreeMap<String, GroupStatus>) -> Option<&'a String> {
    let is_free =
        |address: &String| statuses.get(address).is_some_and(|one| one.last.is_none() && one.members == listed);
    if !listed.iter().all(is_free) {
        return None;
    }
    // Choose the member with the most rows. Among equals, choose the first address in alphabetical order. All members
    // must come to the same result, so `own_rows` only counts if every member reports it.
    let all_tell = statuses.values().all(|one| one.own_rows.is_some());
    let first =
        statuses.iter().max_by_key(|(address, one)| (one.own_rows.filter(|_| all_tell), one.rows, Reverse(*address)));
    first.map(|(address, _)| address)
}

impl Inner {
    /// Returns the state of this node and its Raft group. Other members ask for it to find out which group they have to
    /// join and who may vote.
    pub(super) async fn group_status(&self) -> GroupStatus {
        let (lineage, last) = {
            let running = self.running.read().await;
            (running.network.lineage.clone(), running.log.last())
        };
        let metrics = self.metrics().await;
        let is_led = self.is_led(&metrics).await;
        // The numbers of rows only matter until a node is in a group.
        let rows = if last.is_some() { Vec::new() } else { self.base.registry.agreed_rows() };
        GroupStatus {
            id: self.base.id,
            address: self.base.network.own.to_string(),
            lineage,
            last,
            voters: metrics.membership_config.voter_ids().collect(),
            rows: rows.len() as u64,
            own_rows: Some(self.count_own(&rows)),
            members: self.listed(),
            omits_itself: !self.members.lists_itself(),
            has_empty_list: self.members.has_empty_list(),
            peers: self.members.all().iter().filter(|one| !one.is_nacos()).map(Member::address).collect(),
            lacks_instances: self.members.lacks_instances.load(Ordering::Acquire),
            is_led,
            may_be_outdated: !self.has_caught_up(),
            cannot_store: !self.can_store(),
            is_leaving: self.is_leaving.load(Ordering::Acquire),
        }
    }

    /// Returns the addresses of the listed nodes that can be in the Raft group, and of this node. Real Nacos servers in
    /// the cluster are left out, because they have a Raft group of their own.
    pub(super) fn listed(&self) -> Vec<String> {
        let all = self.members.listed();
        all.iter().filter(|member| !member.is_nacos()).map(|member| member.address()).collect()
    }

    /// Joins another Raft group if an operator has replaced the group of this node. If there is no group yet, this node
    /// may found the first one. `others` contains the states of the other nodes, by address. Returns `false` if nothing
    /// had to be done.
    pub(super) async fn find_group(&self, others: &BTreeMap<String, GroupStatus>) -> bool {
        let own = self.group_status().await;
        // Without a disk, a node begins anew after each restart, so it would often have to wait.
        let may_wait = self.options.durability != Durability::Off;
        if may_wait && own.last.is_none() && others.values().any(|other| other.last.is_some()) {
            self.stop_waiting(Progress::LacksData);
        }
        if let Some(lineage) = successor(&own, others) {
            return self.follow_successor(&own, lineage, others).await;
        }
        self.may_be_succeeded.store(self.is_succeeded(&own.lineage), Ordering::Release);
        if own.last.is_some() {
            return false;
        }
        let listed = self.listed();
        let mut all = others.clone();
        all.insert(self.base.network.own.to_string(), own.clone());
        all.retain(|address, _| listed.contains(address));
        let Some(founder) = founder(&listed, &all) else {
            // An objection may be about a node that has stopped since.
            *self.objection.lock() = None;
            return false;
        };
        if !self.may_found(founder, &all).await || **founder != *self.base.network.own {
            return false;
        }
        let rows: Vec<(&String, u64)> = all.iter().map(|(address, one)| (address, one.rows)).collect();
        tracing::info!(?rows, "founding the Raft group {GROUP} with the data of this node");
        match Lineage::default().successor() {
            Ok(lineage) => self.restart_log(&own, lineage, Some(&all)).await,
            Err(error) => tracing::error!(%error, "can't found the Raft group"),
        }
        true
    }

    /// Joins the group `lineage`, unless this node has data and that group doesn't list it, or lacks them. Returns whether
    /// it has joined.
    async fn follow_successor(
        &self,
        own: &GroupStatus,
        lineage: Lineage,
        others: &BTreeMap<String, GroupStatus>,
    ) -> bool {
        if own.last.is_some() {
            self.may_be_succeeded.store(true, Ordering::Release);
            let is_news = self.set_dismissal(Some(lineage.clone())).await;
            if !others.values().any(|other| other.lineage == lineage && other.talks_to(&self.base.network.own)) {
                if is_news {
                    tracing::error!(
                        "an operator has let another member go on alone while this node was away; this node keeps its data, \
                         and serves no clients until that member lists it"
                    );
                    // This node may lead the old group. A restart of openraft ends that.
                    self.renew_instance().await;
                }
                return false;
            }
            tracing::error!(
                "an operator has let another member go on alone while this node was away; this node joins the new group \
                 and gives up changes that only the old group has"
            );
        } else if !self.may_join(own, &lineage, others).await {
            return false;
        }
        self.has_joined_late.store(!others.values().any(|other| other.voters.contains(&own.id)), Ordering::Relaxed);
        self.restart_log(own, lineage, None).await;
        true
    }

    /// Gives up a log that the group has contradicted, and gets the data of the group anew.
    pub(super) async fn rejoin(&self) {
        tracing::error!(
            "the Raft group has lost entries that this node has applied, probably because a member was restored from an \
             older disk; this node takes over the data of the group"
        );
        let own = self.group_status().await;
        self.restart_log(&own, own.lineage.clone(), None).await;
        self.condition.has_diverged.store(false, Ordering::Relaxed);
    }

    /// Replaces the Raft log of this node. If `voters` is given, a new group of these members starts. Otherwise the log
    /// stays empty until the leader of another group sends entries. `own` is the state of this node when the
    /// replacement was decided.
    async fn restart_log(&self, own: &GroupStatus, lineage: Lineage, voters: Option<&BTreeMap<String, GroupStatus>>) {
        let mut running = self.running.write().await;
        running.end().await;
        // `behind` is the index of an entry in the old log. The new log numbers its entries from the beginning, so
        // reset it.
        self.behind.store(0, Ordering::Relaxed);
        // `own` was read some time ago. Since then, a leader may have accepted this node into its group and sent it log
        // entries. Begin a new log only if that has not happened.
        if running.log.last().is_some() == own.last.is_some() {
            let first = voters.map(|voters| first_entry(self.base.id, voters));
            if let Err(fault) = self.begin(&running.log, lineage, first).await {
                tracing::error!(%fault, "can't start a new Raft log; trying again");
            }
        }
        self.restart_raft(&mut running).await;
    }

    async fn begin(&self, log: &super::Log, lineage: Lineage, first: Option<(Position, Entry)>) -> Result<(), Fault> {
        // A new group begins with the data of this node. First store the log position that these data correspond to,
        // and then the log. A crash between the two writes leaves a position without a log, which is ignored. In the
        // other order, it would leave a log without a position, which the node couldn't use.
        if let Some((base, _)) = &first {
            state_machine::set_position(&*self.base.apply, *base).await?;
        }
        log.begin(Beginning { lineage, first }).await
    }
}

/// Whether a leader has a later entry in the place of one that this node has applied. openraft assumes that this never
/// happens, and would keep the different data.
pub(super) fn contradicts(request: &AppendEntriesRequest<Config>, raft: &Raft) -> bool {
    let Some(applied) = raft.metrics().borrow().last_applied else { return false };
    let mut positions = request.entries.iter().map(|entry| entry.log_id).chain(request.prev_log_id);
    positions.any(|position| position.index <= applied.index && position > applied)
}

/// Returns the first entry of the log of a new Raft group, and the position before it. The entry has index 1 and
/// defines the voters. The position has index 0. It marks the data that the founding member had before the log began.
fn first_entry(founder: Id, voters: &BTreeMap<String, GroupStatus>) -> (Position, Entry) {
    let position = |index| Position::new(CommittedLeaderId::new(0, founder), index);
    let nodes: BTreeMap<Id, BasicNode> =
        voters.iter().map(|(address, group_status)| (group_status.id, BasicNode::new(address))).collect();
    let membership = openraft::Membership::new(vec![nodes.keys().copied().collect()], nodes);
    (position(0), Entry { log_id: position(1), payload: EntryPayload::Membership(membership) })
}
