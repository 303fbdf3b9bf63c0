//! Asks the other members about single ephemeral instances: who holds one, and what its latest copy is.
//!
//! Two clients may register the same address through different members. So a member asks before it removes an instance
//! whose own client has left. A member that doesn't answer counts as holding what it claims (`registry::leases`). If it
//! holds more, it refuses the removal when it learns of it.

use std::collections::HashSet;
use std::sync::Arc;
use std::time::Duration;

use tokio::task::JoinSet;
use tokio::time::timeout;

use super::message::{Answer, Failure, Request, Sync};
use super::{Cluster, ownership};
use crate::model::command::Facts;
use crate::model::fact::Fact;
use crate::model::member::{Member, State};
use crate::model::{Instance, InstanceKey};

/// How long a member has to answer. Clients wait for 3 s for the answer to a deregistration.
const PATIENCE: Duration = Duration::from_millis(1_500);

/// Learns of held instances that a client has deregistered through another member.
pub(crate) type OnLeave = Box<dyn Fn(&[InstanceKey]) + Send + std::marker::Sync>;

/// Why a member asks whether its peers hold an instance.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Inquiry {
    /// Its client has not returned.
    Orphan,
    /// Its client has deregistered it, which the holders have to learn.
    Leave,
    /// It was registered through another member, and only that one is asked.
    TakeOver,
}

/// What the peers have said about some instances.
#[derive(Default)]
pub(crate) struct Holders {
    /// The instances that have to stay, because a peer holds them or may hold them.
    pub(crate) held: HashSet<InstanceKey>,
    /// Whether one of them only stays because its claimant has not answered.
    pub(crate) is_unsure: bool,
}

impl Cluster {
    /// Sets the function that learns of deregistrations through other members. Only the first call has an effect.
    pub(crate) fn on_leave(&self, listener: OnLeave) {
        self.on_leave.get_or_init(|| listener);
    }

    /// Finds out which of `keys` a connection to another member holds.
    pub(crate) async fn held_elsewhere(self: &Arc<Self>, keys: &[InstanceKey], inquiry: Inquiry) -> Holders {
        let (mut held, mut calls, is_leaving) = (HashSet::new(), JoinSet::new(), inquiry == Inquiry::Leave);
        let node_of = |key: &InstanceKey| Some(self.registry.fact(key)?.connected_client()?.node);
        let concerns = |key: &InstanceKey, peer: u32| inquiry != Inquiry::TakeOver || node_of(key) == Some(peer);
        // A member that was never heard of may run. No client waits for the answer unless it is leaving.
        let is_up = |member: &Member| matches!(member.state, State::Up | State::Suspicious);
        let may_hold = |member: &Member| (is_up(member) || (!is_leaving && member.failures == 0)) && !member.is_nacos();
        for member in self.members.others().into_iter().filter(may_hold) {
            let (cluster, to) = (self.clone(), member.address());
            let peer = ownership::hash(&to);
            if !member.is_nacre() {
                // This may be a Nacos node, which doesn't know the question. It counts as holding what was registered
                // through it.
                held.extend(keys.iter().filter(|key| node_of(key) == Some(peer)).cloned());
                continue;
            }
            let keys: Vec<_> = keys.iter().filter(|key| concerns(key, peer)).cloned().collect();
            if !keys.is_empty() {
                let request = Request::Sync(Sync::Holds { keys, is_leaving });
                calls.spawn(async move { (peer, timeout(PATIENCE, cluster.exchange(&to, request)).await) });
            }
        }
        let mut answered = Vec::new();
        for (peer, answer) in calls.join_all().await {
            match answer {
                Ok(Ok(Answer::Facts(facts))) => held.extend(facts.instances.into_iter().map(|fact| fact.key)),
                // No process runs there, so no client is connected there either.
                Ok(Err(Failure::Refused)) => {}
                Ok(_) | Err(_) => continue,
            }
            answered.push(peer);
        }
        let certain = held.len();
        for key in keys {
            if self.registry.claimants(key).iter().any(|peer| !answered.contains(peer) && concerns(key, *peer)) {
                held.insert(key.clone());
            }
        }
        Holders { is_unsure: held.len() > certain, held }
    }

    /// Answers [`Sync::Holds`].
    pub(super) fn answer_holds(&self, mut keys: Vec<InstanceKey>, is_leaving: bool) -> Answer {
        keys.retain(|key| self.registry.held().contains(key));
        if let Some(listener) = self.on_leave.get().filter(|_| is_leaving) {
            listener(&keys);
        }
        let instance = Arc::<Instance>::default();
        let instances = keys.into_iter().map(|key| Fact { key, instance: instance.clone(), age_ms: None });
        Answer::Facts(Facts { services: Vec::new(), instances: instances.collect() })
    }

    /// Fetches the latest copies of an instance that an operator is about to change. A connected client registers through
    /// any member, and a deploy script can be faster than the replication. Other instances are only fetched if this
    /// node lacks them.
    pub(crate) async fn refresh(self: &Arc<Self>, key: InstanceKey) {
        let known =
            self.registry.find(&key).or_else(|| self.registry.find(&InstanceKey { ephemeral: false, ..key.clone() }));
        if known.is_some() && !self.registry.is_connected(&key) {
            return;
        }
        let mut calls = JoinSet::new();
        // Only nacre members have a pulse.
        for to in self.peers().links.reached() {
            calls.spawn(self.clone().fetch(to.to_string(), key.clone()));
        }
        // Without an answer, the change applies to the copy of this node.
        let _ = timeout(PATIENCE, calls.join_all()).await;
    }

    /// Gets an instance whose heartbeat the member at `owner` has acknowledged, and which this node doesn't list.
    pub(crate) async fn adopt(self: &Arc<Self>, owner: &str, key: InstanceKey) {
        let own = self.facts(&key.service, std::slice::from_ref(&key));
        let calls = async {
            // An expiry on this node outranks the owner's copy, until the owner has seen it and taken it back.
            if own.instances.is_empty() || self.exchange(owner, Request::Sync(Sync::Change(own))).await.is_ok() {
                self.clone().fetch(owner.to_owned(), key).await;
            }
        };
        // Without an answer, the next heartbeat or comparison brings the instance.
        let _ = timeout(PATIENCE, calls).await;
    }

    async fn fetch(self: Arc<Self>, from: String, key: InstanceKey) {
        if let Ok(Answer::Facts(facts)) = self.exchange(&from, Request::Sync(Sync::Copy(key))).await {
            // If the copy can't be stored now, the next comparison brings it again.
            let _ = self.merge(&from, facts).await;
        }
    }

    /// Answers [`Sync::Copy`].
    pub(super) fn answer_copy(&self, key: InstanceKey) -> Answer {
        let key = self.registry.key_for_change(key);
        let mut instances = self.facts(&key.service, std::slice::from_ref(&key)).instances;
        instances.retain(|fact| fact.key.ephemeral);
        Answer::Facts(Facts { services: Vec::new(), instances })
    }

    /// Returns the number of each peer that can have connected clients, and whether this node is in touch with it.
    pub(crate) fn contacts(&self) -> Vec<(u32, bool)> {
        let peers = self.members.others().into_iter().filter(|member| !member.is_nacos());
        peers.map(|member| (ownership::hash(&member.address()), member.state == State::Up)).collect()
    }

    /// Whether all members run on one machine, so that a loopback address means the same to all of them.
    pub(crate) fn is_on_one_machine(&self) -> bool {
        let own = self.members.own().ip;
        own.starts_with("127.") || self.members.others().iter().all(|member| member.ip == own)
    }
}
