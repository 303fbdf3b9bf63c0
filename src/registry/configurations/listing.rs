//! Lists and finds the current texts: in the order of their keys or data ids, by a part of their names, or by their ids.
//!
//! The first question that needs an index builds it, and until then it takes no memory.

use std::collections::{BTreeSet, HashMap};
use std::ops::{Bound, Range};
use std::sync::{Arc, OnceLock};

use super::{Configurations, Entry, Tables};
use crate::model::configuration::{Configuration, Key};
use crate::model::pattern::Part;
use crate::registry::lowered::Lowered;

/// A search locks the table for this many keys at a time.
const KEYS_AT_ONCE: usize = 512;

/// A configuration with its key.
pub(crate) type Found = (Key, Arc<Configuration>);

/// The indexes of the keys that have a current text.
#[derive(Default)]
pub(super) struct Indexes {
    /// Each key stands behind its [`sort_name`].
    by_name: OnceLock<BTreeSet<(String, Key)>>,
    by_id: OnceLock<HashMap<u64, Key>>,
    lowered: OnceLock<Lowered<Key>>,
}

/// Returns the namespace and the data id in lower case, with a slash between them.
fn sort_name(namespace: &str, data_id: &str) -> String {
    namespace.chars().chain(['/']).chain(data_id.chars().flat_map(char::to_lowercase)).collect()
}

fn found(row: (&Key, &Entry)) -> Option<Found> {
    let (key, entry) = row;
    entry.current.as_ref().map(|current| (key.clone(), current.clone()))
}

impl Indexes {
    /// Notes that a key has got its first current text, or has lost it.
    pub(super) fn note(&mut self, key: &Key, exists: bool) {
        self.lowered.take();
        if let Some(index) = self.by_name.get_mut() {
            let named = (sort_name(key.namespace(), key.data_id()), key.clone());
            _ = if exists { index.insert(named) } else { index.remove(&named) };
        }
        if let Some(index) = self.by_id.get_mut() {
            _ = if exists { index.insert(key.id(), key.clone()) } else { index.remove(&key.id()) };
        }
    }
}

impl Tables {
    fn current_keys(&self) -> impl Iterator<Item = &Key> {
        self.entries.iter().filter(|(_, entry)| entry.current.is_some()).map(|(key, _)| key)
    }

    fn find(&self, key: &Key) -> Option<Found> {
        found(self.entries.get_key_value(key)?)
    }
}

impl Configurations {
    /// Returns the number of current texts in one namespace or in all.
    pub(crate) fn count(&self, namespace: Option<&str>) -> usize {
        let counts = &self.0.read().counts;
        namespace.map_or_else(|| counts.values().sum(), |name| counts.get(name).copied().unwrap_or_default())
    }

    /// Returns the current texts of one namespace or of all, in the order of their keys.
    pub(crate) fn list(&self, namespace: Option<&str>) -> Vec<Found> {
        self.page(namespace, 0..usize::MAX)
    }

    /// Returns a part of the [list](Self::list).
    pub(crate) fn page(&self, namespace: Option<&str>, range: Range<usize>) -> Vec<Found> {
        let tables = self.0.read();
        let current = tables.entries.range(Key::range(namespace, "")).filter(|(_, entry)| entry.current.is_some());
        current.skip(range.start).take(range.len()).filter_map(found).collect()
    }

    /// Returns the current texts among some `keys` that `keep` accepts, in the order of their keys. The table is locked
    /// while `keep` runs.
    fn matching(&self, keys: Range<Key>, keep: impl Fn(&Key, &Configuration) -> bool) -> Vec<Found> {
        let mut all = Vec::new();
        let mut from = Some(keys.start);
        while let Some(start) = from {
            let tables = self.0.read();
            let mut rest = tables.entries.range((Bound::Included(&start), Bound::Excluded(&keys.end)));
            let is_kept = |(key, entry): &(&Key, &Entry)| entry.current.as_ref().is_some_and(|one| keep(key, one));
            all.extend(rest.by_ref().take(KEYS_AT_ONCE).filter(is_kept).filter_map(found));
            from = rest.next().map(|(key, _)| key.clone());
        }
        all
    }

    /// Returns a part of the current texts of a namespace whose data ids begin with `start` in any letter case. They are
    /// in the order of these data ids.
    pub(crate) fn page_by_name(&self, namespace: &str, start: &str, range: Range<usize>) -> Vec<Found> {
        let start = sort_name(namespace, start);
        let tables = self.0.read();
        let named = |key: &Key| (sort_name(key.namespace(), key.data_id()), key.clone());
        let index = tables.indexes.by_name.get_or_init(|| tables.current_keys().map(named).collect());
        let named = index.range((start.clone(), Key::range(None, "").start)..);
        let keys = named.take_while(|(name, _)| name.starts_with(&start)).skip(range.start).take(range.len());
        keys.filter_map(|(_, key)| tables.find(key)).collect()
    }

    /// Like [`matching`](Self::matching), but it may skip the keys (`NAMESPACE/GROUP/DATAID`) that lack `part`.
    pub(crate) fn containing(
        &self,
        keys: Range<Key>,
        part: &Part,
        keep: impl Fn(&Key, &Configuration) -> bool,
    ) -> Vec<Found> {
        if !part.matches_all() {
            let tables = self.0.read();
            let lowered = || Lowered::of(tables.current_keys().map(|key| (key.as_str(), key.clone())));
            let few: Vec<_> = tables.indexes.lowered.get_or_init(lowered).containing(part).take(KEYS_AT_ONCE).collect();
            if few.len() < KEYS_AT_ONCE {
                let found = few.into_iter().filter(|key| keys.contains(key)).filter_map(|key| tables.find(key));
                return found.filter(|(key, one)| keep(key, one)).collect();
            }
        }
        self.matching(keys, keep)
    }

    /// Finds a current text by the [`id`](Key::id) of its key.
    pub(crate) fn with_id(&self, id: u64) -> Option<Found> {
        let tables = self.0.read();
        let index =
            tables.indexes.by_id.get_or_init(|| tables.current_keys().map(|key| (key.id(), key.clone())).collect());
        tables.find(index.get(&id)?)
    }
}
