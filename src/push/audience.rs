//! Remembers which addresses have listened to the configurations that have changed lately.
//!
//! A process that a publication kills takes its listener with it, so the listeners can't tell this afterwards.

use std::collections::{HashMap, HashSet, VecDeque};
use std::net::IpAddr;

use crate::model::configuration::Key;

/// A generation has at most this many changed keys, and as many addresses.
const MAX_LEN: usize = 7_000;
/// The latest this many keys of an address are kept.
const MAX_KEYS_OF_ADDRESS: usize = 32;

/// Each array has the present generation and the previous one, which goes when the present one is full.
#[derive(Default)]
pub(super) struct Audience {
    changed: [HashSet<Key>; 2],
    keys_at: [HashMap<IpAddr, VecDeque<Key>>; 2],
}

impl Audience {
    pub(super) fn note_change(&mut self, key: &Key) {
        self.changed[0].insert(key.clone());
        if self.changed[0].len() >= MAX_LEN {
            self.age();
        }
    }

    /// Forgets the changes from before the previous call, so that they displace no later ones.
    pub(super) fn age(&mut self) {
        let [present, previous] = &mut self.changed;
        *previous = std::mem::take(present);
    }

    /// Notes a listener with these `addresses`, if `key` has changed lately.
    pub(super) fn note_listener(&mut self, key: &Key, addresses: [IpAddr; 2]) {
        if !self.changed.iter().any(|keys| keys.contains(key)) {
            return;
        }
        let [present, previous] = &mut self.keys_at;
        if present.len() >= MAX_LEN {
            *previous = std::mem::take(present);
        }
        for address in addresses {
            let keys = present.entry(address).or_default();
            keys.retain(|known| known != key);
            keys.truncate(MAX_KEYS_OF_ADDRESS - 1);
            keys.push_front(key.clone());
        }
    }

    pub(super) fn keys_at(&self, address: IpAddr) -> Vec<Key> {
        self.keys_at.iter().filter_map(|all| all.get(&address)).flatten().cloned().collect()
    }
}
