//! Finds the configurations that exist only in the history.

use std::cmp::Reverse;

use super::Configurations;
use crate::model::configuration::Key;

impl Configurations {
    /// Returns the keys of a namespace that have a history and no current text, the one that was removed last first.
    pub(crate) fn removed(&self, namespace: &str) -> Vec<Key> {
        let tables = self.0.read();
        let start = Key::start_of(namespace);
        let inside = tables.entries.range(&start..).take_while(|(key, _)| key.as_str().starts_with(start.as_str()));
        let gone = inside.filter(|(_, entry)| entry.current.is_none());
        let mut found: Vec<_> = gone.filter_map(|(key, entry)| Some((entry.last_change()?.0, key.clone()))).collect();
        drop(tables);
        found.sort_by_key(|(number, _)| Reverse(*number));
        found.into_iter().map(|(_, key)| key).collect()
    }
}
