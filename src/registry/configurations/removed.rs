//! Knows which configurations have been deleted.
//!
//! The history says so, until its entry about the deletion goes. The quota may take that entry at once, so the node then
//! keeps the [`id`](Key::id) of the key in memory.
//!
//! A variant says nothing about the current text, which a node may have lost. So only its own readers hear of its end, and
//! the node knows them by the MD5 that they have.

use std::cmp::Reverse;

use data_encoding::HEXLOWER;

use super::{Configurations, Entry, Tables};
use crate::model::configuration::{Key, Operation, Text};

/// Returns the trace of a variant's text under a key, from the first half of its MD5.
fn trace(key: &Key, md5_start: u64) -> u64 {
    key.id() ^ md5_start
}

impl Tables {
    /// Remembers that clients may have the `text` of a variant. While the key has a current text, they hear of that.
    pub(super) fn trace_variant(&mut self, key: &Key, text: Text) {
        if self.entries.get(key).is_none_or(|entry| entry.current.is_none()) {
            self.traces.note(trace(key, text.md5.start()));
        }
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
    /// Whether this node has the current text of a key, or knows of its deletion.
    pub(crate) fn knows(&self, key: &Key) -> bool {
        let tables = self.0.read();
        let is_deleted =
            |entry: &Entry| entry.last_change().is_some_and(|(_, last)| last.operation == Operation::Remove);
        tables.entries.get(key).is_some_and(|entry| entry.current.is_some() || is_deleted(entry))
            || tables.traces.has(key.id())
    }

    /// Whether this node knows what has become of the text with this `md5`, which a client has under a key.
    pub(crate) fn accounts_for(&self, key: &Key, md5: &str) -> bool {
        let is_of_variant = || {
            let tables = self.0.read();
            let start = HEXLOWER.decode(md5.as_bytes()).ok().and_then(|bytes| bytes.first_chunk().copied());
            start.is_some_and(|start| tables.traces.has(trace(key, u64::from_be_bytes(start))))
                || tables.entries.get(key).is_some_and(|entry| {
                    let contents = entry.texts().map(|one| &one.content);
                    let stored = contents.chain(entry.history.iter().map(|(_, one)| &one.content)).map(|one| one.text);
                    stored.chain(entry.filled.iter().filter_map(|one| one.text())).any(|text| text.md5.is(md5))
                })
        };
        self.knows(key) || is_of_variant()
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
