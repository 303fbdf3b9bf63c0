//! Holds a copy of the subscriptions that are stored on disk. Each subscription says that a client wants a message when
//! a certain service changes.
//!
//! The module `push` decides which subscriptions are alive. New subscriptions are stored and ended ones are removed,
//! both on disk and here. After a restart, `push` reads the subscriptions from here. So the clients are notified even
//! of the first change after the restart.
//!
//! A stored subscription names no user, so it must be one whose right still holds. Any row that takes a right away
//! *voids* all of them: the same write removes them. `push` then stores those again that are still allowed.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use hashbrown::HashMap;
use parking_lot::RwLock;

use crate::model::subscription::{Subscription, SubscriptionKey};

/// The stored subscriptions of all services. The module `push` limits their number.
#[derive(Default)]
pub(crate) struct Subscriptions {
    all: RwLock<HashMap<SubscriptionKey, Arc<Subscription>, foldhash::fast::RandomState>>,
    voidings: AtomicU64,
}

impl Subscriptions {
    /// The number of stored subscriptions.
    pub(crate) fn count(&self) -> usize {
        self.all.read().len()
    }

    /// All stored subscriptions, in no particular order.
    pub(crate) fn all(&self) -> Vec<(SubscriptionKey, Arc<Subscription>)> {
        self.all.read().iter().map(|(key, one)| (key.clone(), one.clone())).collect()
    }

    pub(super) fn note_voiding(&self) {
        self.voidings.fetch_add(1, Ordering::SeqCst);
    }

    /// Returns how often the subscriptions have been voided.
    pub(crate) fn voidings(&self) -> u64 {
        self.voidings.load(Ordering::SeqCst)
    }

    pub(super) fn apply(&self, key: SubscriptionKey, subscription: Option<Arc<Subscription>>) {
        let mut all = self.all.write();
        match subscription {
            Some(subscription) => all.insert(key, subscription),
            None => all.remove(&key),
        };
    }

    pub(crate) fn keys(&self) -> Vec<SubscriptionKey> {
        self.all.read().keys().cloned().collect()
    }

    pub(super) fn get(&self, key: &SubscriptionKey) -> Option<Arc<Subscription>> {
        self.all.read().get(key).cloned()
    }
}
