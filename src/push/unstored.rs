//! Remembers which subscriptions have begun or ended since they were last written to disk.
//!
//! A few times a second, these changes are passed to the committer, the thread that writes to disk. A subscription that
//! begins and ends in between is never stored. When a client renews its subscription, nothing changes on disk.

use std::collections::HashSet;
use std::sync::Arc;

use crate::model::subscription::{Subscription, SubscriptionKey};

/// A change of the subscriptions on disk. `Some` writes a subscription with this key, and `None` removes it.
pub(crate) type SubscriptionChange = (SubscriptionKey, Option<Arc<Subscription>>);

/// The keys of subscriptions that have begun or ended since they were last written to disk.
#[derive(Default)]
pub(crate) struct Unstored {
    /// New subscriptions that have to be written to disk.
    begun: HashSet<SubscriptionKey>,
    /// Ended subscriptions that have to be removed from disk.
    ended: HashSet<SubscriptionKey>,
}

impl Unstored {
    /// Notes that a subscription has begun. Returns `true` if an earlier subscription with the same key is still on
    /// disk.
    pub(crate) fn begin(&mut self, key: SubscriptionKey) -> bool {
        let is_stored = self.ended.remove(&key);
        self.begun.insert(key);
        is_stored
    }

    /// Notes that a subscription has ended. If `is_stored` is `true`, a subscription with this key is on disk and has
    /// to be removed.
    pub(crate) fn end(&mut self, key: SubscriptionKey, is_stored: bool) {
        self.begun.remove(&key);
        if is_stored {
            self.ended.insert(key);
        }
    }

    /// Returns up to `limit` changes that have to be written to disk. The function `look_up` finds the content of a new
    /// subscription. Removals come first, so that there are never too many subscriptions on disk.
    pub(crate) fn next(
        &self,
        limit: usize,
        look_up: impl Fn(&SubscriptionKey) -> Option<Arc<Subscription>>,
    ) -> Vec<SubscriptionChange> {
        let ended = self.ended.iter().map(|key| (key.clone(), None));
        let begun = self.begun.iter().map(|key| (key.clone(), look_up(key)));
        ended.chain(begun).take(limit).collect()
    }

    /// Forgets `changes`, because the thread that writes to disk has accepted them.
    pub(crate) fn stored(&mut self, changes: &[SubscriptionChange]) {
        for (key, _) in changes {
            self.begun.remove(key);
            self.ended.remove(key);
        }
    }
}
