//! Notices that the cluster has gone on without this node, which is then *dismissed*.
//!
//! Either the group has removed the node, or an operator has replaced the group with a successor. A running node sees the
//! beginning of its removal in its log. Any other finds out from the answers to its own questions. It then serves no clients
//! until it hears a leader again, and keeps its data.
//!
//! The answer is stored, because the nodes of a replaced group could otherwise elect a leader at their next start.

use std::collections::BTreeMap;
use std::sync::atomic::Ordering;

use super::group::Lineage;
use super::message::GroupStatus;
use super::types::Metrics;
use super::{Consensus, Inner};

pub(crate) const DISMISSED: &str =
    "the cluster has gone on without this node; add it to the members' lists, or stop it";

impl Consensus {
    /// Whether the cluster has gone on without this node. A node that runs alone only serves to look into its data.
    pub(crate) fn is_dismissed(&self) -> bool {
        (self.inner.is_removed.load(Ordering::Acquire) || self.inner.dismissed_by.lock().is_some())
            && !self.inner.members.is_single
    }
}

impl Inner {
    /// Whether this node knows that the group `lineage` has a successor.
    pub(super) fn is_succeeded(&self, lineage: &Lineage) -> bool {
        self.dismissed_by.lock().as_ref().is_some_and(|group| group.succeeds(lineage))
    }

    /// Looks whether the group is removing this node. Removed nodes could otherwise confirm each other's changes.
    pub(super) fn note_removal(&self, metrics: &Metrics) {
        let group = metrics.membership_config.membership();
        let is_removed = match group.get_joint_config().as_slice() {
            [] => false,
            [old, .., new] if old.contains(&metrics.id) => !new.contains(&metrics.id),
            _ => group.get_node(&metrics.id).is_none(),
        };
        // A node that is stopping or has just started may only lack its vote because it has stepped aside.
        let counts = self.has_caught_up() && !self.is_leaving.load(Ordering::Acquire);
        self.is_removed.store(is_removed && counts, Ordering::Release);
    }

    /// Learns from the members that follow a leader, while this node hears none.
    pub(super) async fn learn_from(&self, others: &BTreeMap<String, GroupStatus>) {
        let own = self.group_status().await;
        let mut led = others.values().filter(|one| one.is_led && one.lineage == own.lineage && one.last.is_some());
        // The peers need a moment to notice that a voter has started with another spelling of its address.
        let may_find_out = |other: &GroupStatus| other.voters.contains(&own.id) && !self.has_no_leader_for_long();
        let is_left_out = led.any(|other| !other.talks_to(&self.base.network.own) && !may_find_out(other));
        if own.last.is_some() && is_left_out && !self.is_succeeded(&own.lineage) {
            self.set_dismissal(Some(own.lineage)).await;
        }
    }

    /// Notes that this node hears a leader of its group.
    pub(super) async fn end_dismissal(&self) {
        let lineage = self.running.read().await.network.lineage.clone();
        if !self.is_succeeded(&lineage) {
            self.set_dismissal(None).await;
        }
    }

    /// Notes which group has gone on without this node. Returns whether that is news.
    pub(super) async fn set_dismissal(&self, by: Option<Lineage>) -> bool {
        if std::mem::replace(&mut *self.dismissed_by.lock(), by.clone()) == by {
            return false;
        }
        let log = self.running.read().await.log.clone();
        if let Err(fault) = log.store_dismissal(by.as_ref()).await {
            tracing::warn!(%fault, "can't store whether this node belongs to its Raft group");
        }
        true
    }
}
