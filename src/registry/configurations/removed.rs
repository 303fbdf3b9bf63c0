//! Knows which configurations have been deleted.
//!
//! The history says so, until its entry about the deletion goes. The quota may take that entry at once, so the node then
//! keeps the [`id`](Key::id) of the key in memory.

use std::cmp::Reverse;

use foldhash::HashSet;

use super::{Configurations, Entry};
use crate::model::configuration::{Key, Operation};

/// The node remembers at least this many deletions that the history has lost, and at most twice as many.
const REMEMBERED: usize = 50_000;

/// The deleted keys of which the history has nothing left.
#[derive(Default)]
pub(super) struct Traces {
    recent: HashSet<u64>,
    older: HashSet<u64>,
}

impl Traces {
    pub(super) fn note(&mut self, key: &Key) {
        if self.recent.len() >= REMEMBERED {
            self.older = std::mem::take(&mut self.recent);
        }
        self.recent.insert(key.id());
    }

    fn has(&self, key: &Key) -> bool {
        let id = key.id();
        self.recent.contains(&id) || self.older.contains(&id)
    }
}

impl Entry {
    /// Returns the number of the entry in the history that has removed the last text.
    fn deletion(&self) -> Option<u64> {
        let (number, last) = self.history.back()?;
        if last.operation == Operation::Remove && self.texts().next().is_none() { Some(*number) } else { None }
    }
}

impl Configurations {
    /// Whether this node has a text under a key, or knows of its deletion.
    pub(crate) fn knows(&self, key: &Key) -> bool {
        let tables = self.0.read();
        let is_accounted_for = |entry: &Entry| entry.texts().next().is_some() || entry.deletion().is_some();
        tables.entries.get(key).is_some_and(is_accounted_for) || tables.traces.has(key)
    }

    /// Whether the entry with this number is the one that tells of the deletion of a key.
    pub(crate) fn is_deletion(&self, key: &Key, number: u64) -> bool {
        self.0.read().entries.get(key).and_then(Entry::deletion) == Some(number)
    }

    /// Returns the keys of a namespace that have a history and no current text, the one that was removed last first.
    pub(crate) fn removed(&self, namespace: &str) -> Vec<Key> {
        let tables = self.0.read();
        let gone = tables.entries.range(Key::range(Some(namespace), "")).filter(|(_, entry)| entry.current.is_none());
        let mut found: Vec<_> = gone.filter_map(|(key, entry)| Some((entry.last_change()?.0, key.clone()))).collect();
        drop(tables);
        found.sort_by_key(|(number, _)| Reverse(*number));
        found.into_iter().map(|(_, key)| key).collect()
    }
}
