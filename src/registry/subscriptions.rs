//! Holds a copy of the subscriptions that are stored on disk. Each subscription says that a client wants a message when
//! a certain service changes.
//!
//! The module `push` decides which subscriptions are alive. New subscriptions are stored and ended ones are removed,
//! both on disk and here. After a restart, `push` reads the subscriptions from here. So the clients are notified even
//! of the first change after the restart.

use std::sync::Arc;

use hashbrown::HashMap;
use parking_lot::RwLock;

use crate::model::subscription::{Subscription, SubscriptionKey};

/// The stored subscriptions of all services. The module `push` limits their number.
#[derive(Default)]
pub(crate) struct Subscriptions(RwLock<HashMap<SubscriptionKey, Arc<Subscription>, foldhash::fast::RandomState>>);

impl Subscriptions {
    /// The number of stored subscriptions.
    pub(crate) fn count(&self) -> usize {
        self.0.read().len()
    }

    /// All stored subscriptions, in no particular order.
    pub(crate) fn all(&self) -> Vec<(SubscriptionKey, Arc<Subscription>)> {
        self.0.read().iter().map(|(key, one)| (key.clone(), one.clone())).collect()
    }

    pub(super) fn apply(&self, key: SubscriptionKey, subscription: Option<Arc<Subscription>>) {
        let mut all = self.0.write();
        match subscription {
            Some(subscription) => all.insert(key, subscription),
            None => all.remove(&key),
        };
    }

    pub(super) fn keys(&self) -> Vec<SubscriptionKey> {
        self.0.read().keys().cloned().collect()
    }

    pub(super) fn get(&self, key: &SubscriptionKey) -> Option<Arc<Subscription>> {
        self.0.read().get(key).cloned()
    }
}
