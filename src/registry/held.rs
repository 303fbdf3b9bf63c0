//! Tells the committer and the timers what they have to know about this node's connected clients.
//!
//! An instance is *held* while an open connection has registered it. It can't expire then, even if the threads that
//! serve the connections stand still. The module `grpc` knows the same, but the modules below it can't ask there.

use std::collections::BTreeSet;

use foldhash::{HashMap, HashSet};
use parking_lot::{Mutex, RwLock};

use super::fitting_capacity;
use crate::model::fact::Stamp;
use crate::model::return_time::NO_NODE;
use crate::model::{Instance, InstanceKey};

/// The instances that the connections of this node hold.
#[derive(Default)]
pub(crate) struct Held {
    keys: RwLock<HashMap<InstanceKey, Hold>>,
    /// Held instances whose rows name another member. Every pulse lists them, so they are not searched for.
    foreign: Mutex<BTreeSet<InstanceKey>>,
    /// Held instances that were removed and may have to be put back.
    lost: Mutex<HashSet<InstanceKey>>,
    refused: Mutex<Refused>,
}

struct Hold {
    /// The number of this node, which the registration names.
    node: u32,
    /// The stamp with which the first registration has taken effect. An end before it is that of an earlier process.
    since: Option<Stamp>,
    /// Whether a client has deregistered the instance, and no holder has given a sign of life since.
    is_left: bool,
}

/// The ends of held instances that peers have sent, and that this node has not taken.
#[derive(Default)]
struct Refused {
    /// The stamp of the latest end of each instance.
    stamps: HashMap<InstanceKey, Stamp>,
    /// The instances of whose latest end the keeper doesn't know yet.
    news: BTreeSet<InstanceKey>,
}

impl Held {
    pub(crate) fn contains(&self, key: &InstanceKey) -> bool {
        self.keys.read().contains_key(key)
    }

    /// Notes that an instance gets this row, or none.
    pub(super) fn note_row(&self, key: &InstanceKey, row: Option<&Instance>) {
        let keys = self.keys.read();
        let Some(hold) = keys.get(key) else { return };
        let client = row.filter(|row| !row.removed).and_then(Instance::connected_client);
        if client.is_some_and(|client| client.node != hold.node) {
            self.foreign.lock().insert(key.clone());
        } else {
            self.foreign.lock().remove(key);
        }
    }

    /// Returns the hashes of up to `limit` held instances whose rows name another member.
    pub(super) fn foreign(&self, limit: usize, hash: fn(&InstanceKey) -> u64) -> Vec<u64> {
        self.foreign.lock().iter().take(limit).map(hash).collect()
    }

    /// Notes that a connection to this node has registered `sent`.
    pub(crate) fn add(&self, key: InstanceKey, sent: &Instance) {
        let node = sent.connected_client().map_or(NO_NODE, |client| client.node);
        let mut keys = self.keys.write();
        let since = keys.get(&key).and_then(|hold| hold.since);
        keys.insert(key, Hold { node, since, is_left: false });
    }

    pub(crate) fn set_left(&self, key: &InstanceKey, is_left: bool) {
        if let Some(hold) = self.keys.write().get_mut(key) {
            hold.is_left = is_left;
        }
    }

    pub(crate) fn is_left(&self, key: &InstanceKey) -> bool {
        self.keys.read().get(key).is_some_and(|hold| hold.is_left)
    }

    /// Returns the stamp since which connections to this node have held an instance without a break.
    pub(crate) fn since(&self, key: &InstanceKey) -> Option<Stamp> {
        self.keys.read().get(key)?.since
    }

    pub(crate) fn confirm(&self, key: &InstanceKey, stamp: Stamp) {
        if let Some(hold) = self.keys.write().get_mut(key) {
            hold.since.get_or_insert(stamp);
        }
    }

    pub(crate) fn remove(&self, key: &InstanceKey) {
        let mut keys = self.keys.write();
        keys.remove(key);
        let capacity = fitting_capacity(keys.len(), keys.capacity());
        keys.shrink_to(capacity);
        self.foreign.lock().remove(key);
        let mut refused = self.refused.lock();
        refused.stamps.remove(key);
        refused.news.remove(key);
    }

    /// Refuses the end that a peer has given an instance at `stamp`. Returns false if no registration stands here.
    pub(crate) fn refuse_end(&self, key: &InstanceKey, stamp: Stamp) -> bool {
        // The keys stay locked, so that the note can't outlast the hold.
        let keys = self.keys.read();
        if keys.get(key).is_none_or(|hold| hold.since.is_none()) {
            return false;
        }
        let mut refused = self.refused.lock();
        if refused.stamps.get(key).is_none_or(|known| *known < stamp) {
            refused.stamps.insert(key.clone(), stamp);
            refused.news.insert(key.clone());
        }
        true
    }

    /// Returns the stamp of a refused end, unless the instance has a later one by now.
    pub(crate) fn refused_end(&self, key: &InstanceKey, current: Stamp) -> Option<Stamp> {
        self.refused.lock().stamps.get(key).copied().filter(|end| *end >= current)
    }

    /// Returns the instances that have had a new end refused since the previous call.
    pub(crate) fn take_refused(&self) -> BTreeSet<InstanceKey> {
        std::mem::take(&mut self.refused.lock().news)
    }

    /// Returns the held instances that were removed since the previous call.
    pub(crate) fn take_lost(&self) -> HashSet<InstanceKey> {
        std::mem::take(&mut self.lost.lock())
    }

    pub(super) fn note_removal(&self, key: &InstanceKey) {
        if self.contains(key) {
            self.lost.lock().insert(key.clone());
        }
    }
}
