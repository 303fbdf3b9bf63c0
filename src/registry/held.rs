//! Tells the committer and the timers what they have to know about this node's connected clients.
//!
//! An instance is *held* while an open connection has registered it. It can't expire then, even if the threads that
//! serve the connections stand still. The module `grpc` knows the same, but the modules below it can't ask there.

use foldhash::{HashMap, HashSet};
use parking_lot::{Mutex, RwLock};

use super::fitting_capacity;
use crate::model::{Instance, InstanceKey};

/// The instances that the connections of this node hold.
#[derive(Default)]
pub(crate) struct Held {
    /// The flag says that an operator has removed the instance at format level 2, whose tombstones can't say so.
    keys: RwLock<HashMap<InstanceKey, bool>>,
    /// Held instances that were removed and may have to be put back.
    lost: Mutex<HashSet<InstanceKey>>,
}

impl Held {
    pub(crate) fn contains(&self, key: &InstanceKey) -> bool {
        self.keys.read().contains_key(key)
    }

    pub(crate) fn is_hidden(&self, key: &InstanceKey) -> bool {
        self.keys.read().get(key) == Some(&true)
    }

    /// Notes that the listed instance `before` gives way to the tombstone `after` at format level 2. A removal that
    /// no request has asked for has the successor of the previous stamp, so it is not the work of an operator.
    pub(super) fn note_tombstone(&self, key: &InstanceKey, before: &Instance, after: &Instance) {
        if let Some(is_hidden) = self.keys.write().get_mut(key) {
            let is_asked =
                after.connected_client().is_none() && after.version.stamp != before.version.stamp.successor();
            *is_hidden = is_asked && before.connected_client().is_some();
        }
    }

    pub(crate) fn add(&self, key: InstanceKey) {
        self.keys.write().insert(key, false);
    }

    pub(crate) fn remove(&self, key: &InstanceKey) {
        let mut keys = self.keys.write();
        keys.remove(key);
        let capacity = fitting_capacity(keys.len(), keys.capacity());
        keys.shrink_to(capacity);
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
