//! Lets requests with the same key take turns, such as those from one network.

use std::collections::HashMap;
use std::hash::Hash;
use std::sync::{Arc, Weak};

use parking_lot::Mutex;
use tokio::sync::Semaphore;

/// A semaphore with `PERMITS` permits for each key that has open requests.
pub(crate) struct Turns<K, const PERMITS: usize = 1>(pub(super) Mutex<HashMap<K, Weak<Semaphore>>>);

impl<K, const PERMITS: usize> Default for Turns<K, PERMITS> {
    fn default() -> Self {
        Self(Mutex::default())
    }
}

impl<K: Eq + Hash, const PERMITS: usize> Turns<K, PERMITS> {
    pub(crate) fn of(&self, key: K) -> Arc<Semaphore> {
        let mut turns = self.0.lock();
        if let Some(turn) = turns.get(&key).and_then(Weak::upgrade) {
            return turn;
        }
        // Before the map has to grow, remove the keys that have no more open requests.
        if turns.len() == turns.capacity() {
            turns.retain(|_, turn| turn.strong_count() > 0);
        }
        let turn = Arc::new(Semaphore::new(PERMITS));
        turns.insert(key, Arc::downgrade(&turn));
        turn
    }
}
