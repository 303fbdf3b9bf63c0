//! Finds change sets, and in the history what they have changed.

use std::sync::Arc;

use super::Configurations;
use crate::model::configuration::{ChangeSet, Content, Key, Operation, Revision};

impl Configurations {
    /// Returns all change sets with their numbers, the newest first.
    pub(crate) fn change_sets(&self) -> Vec<(u64, Arc<ChangeSet>)> {
        self.0.read().change_sets.iter().rev().map(|(number, set)| (*number, set.clone())).collect()
    }

    pub(crate) fn change_set(&self, number: u64) -> Option<Arc<ChangeSet>> {
        self.0.read().change_sets.get(&number).cloned()
    }

    /// Returns the entries of a change set that the history still has, in the order of their keys.
    pub(crate) fn entries_of(&self, set: &ChangeSet) -> Vec<(Key, Arc<Revision>)> {
        let tables = self.0.read();
        let numbered =
            tables.by_age.range((set.revision, Key::start_of(""))..(set.revision.saturating_add(1), Key::start_of("")));
        let entries =
            numbered.filter_map(|(number, key)| Some((key.clone(), tables.entries.get(key)?.revision(*number)?)));
        entries.filter(|(_, revision)| revision.by == set.by).collect()
    }

    /// Returns what a key had right after the entry `number` of its history.
    pub(crate) fn content_after(&self, key: &Key, number: u64) -> Option<Content> {
        let tables = self.0.read();
        let entry = tables.entries.get(key)?;
        let mut later = entry.history.iter().skip(entry.place_of(number).ok()? + 1);
        match later.find(|(_, next)| next.content.variant().is_none()) {
            Some((_, next)) => (next.operation != Operation::Create).then(|| next.content.clone()),
            None => entry.current.as_ref().map(|current| current.content.clone()),
        }
    }
}
