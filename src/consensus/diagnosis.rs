//! Tells an operator why persistent data can't be changed or a change is slow, and what to do about it.

use std::collections::{BTreeMap, BTreeSet};

use super::consent::EMPTY;
use super::group::{ASK_LIMIT, has_vote};
use super::message::{GroupStatus, Request};
use super::types::Id;
use super::{Consensus, Inner};
use crate::cluster::message::Failure;

impl Consensus {
    /// Returns what an operator has to do before this node can get a leader, if that follows from a restore or from the
    /// data of the members.
    pub(crate) fn advice(&self) -> Option<String> {
        let objection = self.inner.objection.lock().as_ref().map(|(text, _)| text.clone());
        objection.or_else(|| self.inner.missing_step.lock().clone()).filter(|_| !self.has_leader())
    }

    /// Returns what a change is waiting for at this moment.
    pub(crate) fn why_slow(&self) -> String {
        let inner = &self.inner;
        let Ok(running) = inner.running.try_read() else { return "Raft is restarting on this node".to_owned() };
        let metrics = running.metrics(&inner.options);
        let group = metrics.membership_config.membership();
        let address = |id: Id| Some(running.network.address_of(id, group.get_node(&id)?));
        let last = running.log.last();
        if inner.base.raft_log.budget().is_overrun() {
            return "the disk is nearly full, so the Raft log waits for a compaction".to_owned();
        }
        if running.log.current_write().is_some() {
            return "this node is writing its Raft log; the disk may be slow".to_owned();
        }
        let Some(leader) = metrics.current_leader else { return "the Raft group has no leader".to_owned() };
        let applying = "this node's store is still writing agreed changes; the disk may be slow".to_owned();
        if leader != metrics.id {
            if running.committed_elsewhere().min(last) > metrics.last_applied {
                return applying;
            }
            let leader = address(leader).unwrap_or_default();
            return format!("the leader {leader} has not answered, or has not sent the change back; see its log");
        }
        let lacks = |id: &Id| metrics.replication.as_ref().and_then(|all| *all.get(id)?) < last;
        let lagging: Vec<String> =
            group.voter_ids().filter(|id| *id != leader && lacks(id)).filter_map(address).collect();
        if lagging.len() * 2 >= group.voter_ids().count() {
            format!("no majority has stored it; it is still missing on {}", lagging.join(", "))
        } else if inner.leads(&metrics) {
            applying
        } else {
            "no majority follows this leader at present".to_owned()
        }
    }
}

impl Inner {
    /// Returns the addresses of those cluster members that were asked for their state but didn't answer. `others`
    /// contains the states of the members that answered, by address.
    fn silent(&self, others: &BTreeMap<String, GroupStatus>) -> BTreeSet<String> {
        let peers = self.members.others().into_iter().filter(|peer| !peer.is_nacos()).map(|peer| peer.address());
        peers.filter(|address| !others.contains_key(address)).collect()
    }

    /// Finds the step that is left of a restore, and logs it if it is news. `is_lost` says whether the group has been
    /// without a leader for long. Returns whether there is such a step, or an objection.
    pub(super) async fn note_missing_step(&self, others: &BTreeMap<String, GroupStatus>, is_lost: bool) -> bool {
        let step = if is_lost { self.find_missing_step(&self.group_status().await, others) } else { None };
        let before = std::mem::replace(&mut *self.missing_step.lock(), step.clone());
        if let Some(text) = step.as_ref().filter(|_| step != before) {
            tracing::error!("{text}");
        }
        step.is_some() || self.objection.lock().is_some()
    }

    fn find_missing_step(&self, own: &GroupStatus, others: &BTreeMap<String, GroupStatus>) -> Option<String> {
        let all = || others.values().chain([own]);
        let named = |has_log: bool| {
            let addresses = all().filter(|one| one.last.is_some() == has_log).map(|one| &*one.address);
            Vec::from_iter(BTreeSet::from_iter(addresses)).join(", ")
        };
        let Some(latest) = all().filter(|one| one.last.is_some()).max_by_key(|one| one.last) else {
            let silent = Vec::from_iter(self.silent(others)).join(", ");
            return (self.options.is_restored && !silent.is_empty()).then(|| {
                format!(
                    "the restored cluster only begins when all members run. Start {silent}, after {EMPTY} where the backup \
                     was not restored"
                )
            });
        };
        let voting = all().filter(|one| latest.voters.contains(&one.id)).count();
        let new = all().filter(|one| one.last.is_none() && !latest.voters.contains(&one.id)).count();
        // A silent voter may return. But each node without a log has probably replaced one, which is then gone for good.
        let possible = latest.voters.len().saturating_sub(new).max(voting);
        (possible * 2 <= latest.voters.len() && new > 0 && !all().any(|one| one.is_led)).then(|| {
            format!(
                "the cluster has no majority, because there is no Raft log on {lacking}. If their disks were lost, run \
                 `nacre store go-on-alone` on one of the members with data: {holders}. To finish a restore instead, stop \
                 {holders} and run {EMPTY} there",
                lacking = named(false),
                holders = named(true)
            )
        })
    }

    /// Logs why persistent data can't be changed and what an operator can do.
    pub(super) async fn log_missing_members(&self, others: &BTreeMap<String, GroupStatus>) {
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
}
