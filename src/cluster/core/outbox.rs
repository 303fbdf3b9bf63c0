//! Sends changes to the peers as soon as they happen.
//!
//! A change is sent only once, and never to a peer that is down. If a message gets lost, the next regular comparison of
//! the nodes' data finds the difference.

use std::collections::HashSet;
use std::sync::Arc;

use super::round::fitting;
use super::{Core, Purpose};
use crate::cluster::message::{Answer, Failure, Request, Sync};
use crate::cluster::ownership::hash;
use crate::model::clock::Now;
use crate::model::command::Facts;
use crate::model::{InstanceKey, ServiceKey};

/// The next message to a peer waits until the peer has answered the last one, but no longer than this.
const PATIENCE_MS: u64 = 1_000;
/// The largest number of instances in one message.
const MAX_INSTANCES: usize = 4_096;
/// The approximate size limit of one message in bytes.
const MAX_BYTES: usize = 16 << 20;

/// The changes that still have to be sent to a peer. Only keys are stored, so an outbox can't grow beyond the number of
/// instances and services.
#[derive(Default)]
pub(super) struct Outbox {
    instances: HashSet<InstanceKey>,
    /// Services that were created without an instance.
    services: HashSet<ServiceKey>,
    /// When the oldest change in this outbox was added, in ms on the monotonic `AwakeClock`.
    since_ms: Option<u64>,
    /// The next message to the peer is sent when the peer has answered the last one, or at this time if no answer
    /// arrives. In ms on the monotonic `AwakeClock`.
    blocked_until_ms: u64,
}

impl Outbox {
    fn is_due(&self, dispatch_ms: u64, now_ms: u64) -> bool {
        now_ms >= self.blocked_until_ms && self.since_ms.is_some_and(|since_ms| now_ms >= since_ms + dispatch_ms)
    }

    fn take_some(&mut self) -> (Vec<ServiceKey>, Vec<InstanceKey>) {
        let services = self.services.drain().collect();
        let instances = take_some(&mut self.instances);
        if self.instances.is_empty() {
            self.since_ms = None;
        }
        (services, instances)
    }
}

/// Removes up to [`MAX_INSTANCES`] keys from the set and returns them. This is fast even if a million keys remain in
/// the set.
fn take_some(keys: &mut HashSet<InstanceKey>) -> Vec<InstanceKey> {
    if keys.len() <= MAX_INSTANCES {
        return std::mem::take(keys).into_iter().collect();
    }
    keys.extract_if(|_| true).take(MAX_INSTANCES).collect()
}

impl Core {
    /// Plans to send this node's data about an instance to all peers. This happens when an instance was changed or
    /// removed, when its client has sent a heartbeat, and when the client has been silent for a long time. A peer that
    /// has newer data about the instance returns them.
    ///
    /// The health of a persistent instance is checked by only one member, the owner of its service. Only this member
    /// sends the instance, and the peers copy its health.
    pub fn note(&mut self, key: &InstanceKey, now: Now) {
        if key.ephemeral || self.ownership.is_owner(&key.service.name) {
            self.queue_for_peers(now, |outbox| {
                outbox.instances.insert(key.clone());
            });
        }
    }

    /// Plans to send each of these instances to the peer whose number it comes with.
    pub(super) fn note_for_some(&mut self, instances: &[(u32, InstanceKey)]) {
        for (to, peer) in self.peers.iter_mut().filter(|(_, peer)| peer.is_up) {
            let number = hash(to);
            for (_, key) in instances.iter().filter(|(receiver, _)| *receiver == number) {
                peer.outbox.instances.insert(key.clone());
                peer.outbox.since_ms.get_or_insert(self.ticked_ms);
            }
        }
    }

    /// Tells all peers that this node has created a service without instances.
    pub(crate) fn note_made(&mut self, key: &ServiceKey, now: Now) {
        self.queue_for_peers(now, |outbox| {
            outbox.services.insert(key.clone());
        });
    }

    fn queue_for_peers(&mut self, now: Now, add: impl Fn(&mut Outbox)) {
        let members = &self.members;
        for (_, peer) in self.peers.iter_mut().filter(|(to, peer)| peer.is_up && members.is_nacre(to)) {
            add(&mut peer.outbox);
            peer.outbox.since_ms.get_or_insert(now.awake_ms);
        }
    }

    /// Sends the changes that have been collected for each peer, if it is time for the next message to the peer.
    pub(super) fn send_changes(&mut self, now: Now) {
        let nacre: Vec<Arc<str>> = self.peers.keys().filter(|to| self.members.is_nacre(to)).cloned().collect();
        for to in nacre {
            let Some(peer) = self.peers.get_mut(&to) else { continue };
            if !peer.outbox.is_due(self.settings.dispatch_ms, now.awake_ms) {
                continue;
            }
            peer.outbox.blocked_until_ms = now.awake_ms + PATIENCE_MS;
            let (services, keys) = peer.outbox.take_some();
            let known = keys.iter().filter_map(|key| self.registry.known(key, now));
            let facts = Facts { services: self.existing_services(services), instances: fitting(known, MAX_BYTES) };
            self.call(&to, Request::Sync(Sync::Change(facts)), Purpose::Replicate);
        }
    }

    /// Handles the answer to a message with changes. The answer contains those instances for which the peer has newer
    /// data.
    pub(super) fn changes_answered(&mut self, to: &Arc<str>, result: Result<Answer, Failure>) {
        if let Some(peer) = self.peers.get_mut(to) {
            peer.outbox.blocked_until_ms = 0;
        }
        if let Ok(Answer::Facts(facts)) = result {
            self.merge(to, facts);
        }
    }

    /// Returns the number of changes that still have to be sent to the member at `address`.
    pub fn waiting(&self, address: &str) -> usize {
        let outbox = self.peers.get(address).map(|peer| &peer.outbox);
        outbox.map_or(0, |outbox| outbox.instances.len() + outbox.services.len())
    }
}
