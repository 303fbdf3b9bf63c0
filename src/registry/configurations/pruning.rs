//! Chooses which entries of the history are removed, and finds the pieces of texts that only they have needed.
//!
//! History gives way where there is most of it: in the namespace with the most bytes of history, and there at the key
//! with the most. A key loses its oldest entry first, and keeps its last ten while any other key has more.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet, BinaryHeap, VecDeque};

use super::{Configurations, Tables, texts, weight};
use crate::model::configuration::{Condition, Draft, Key, NumberedPiece, Record, RecordKey, Revision, TextId};

/// A key keeps this many entries while any other key has more.
const LAST_ENTRIES: usize = 10;

/// The history of one key. Of two, the larger one gives way first, and then the older one.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct OfKey {
    bytes: usize,
    /// The number and the size of each entry, the oldest first.
    entries: Reverse<VecDeque<(u64, usize)>>,
    key: Key,
}

/// The history of one namespace.
#[derive(Default)]
struct OfNamespace {
    bytes: usize,
    /// The keys that may lose an entry now, and those that are spared for the moment.
    open: BinaryHeap<OfKey>,
    spared: Vec<OfKey>,
}

impl OfNamespace {
    fn put(&mut self, history: OfKey, spared_entries: usize) {
        if history.entries.0.len() > spared_entries { self.open.push(history) } else { self.spared.push(history) }
    }
}

impl Tables {
    /// Returns about how many bytes become free with an entry.
    fn bytes_of(&self, key: &Key, revision: &Revision) -> usize {
        weight(key, &revision.content) + self.texts.bytes_of_history(&revision.content.text.id)
    }
}

impl Configurations {
    /// Returns the entries that have to give way so that about `bytes` become free. This visits the whole history.
    pub(crate) fn to_trim(&self, bytes: usize) -> Vec<(Key, u64)> {
        let mut namespaces = self.histories();
        let mut chosen = Vec::new();
        let mut freed = 0;
        for spared_entries in [LAST_ENTRIES, 0] {
            for namespace in &mut namespaces {
                std::mem::take(&mut namespace.spared).into_iter().for_each(|one| namespace.put(one, spared_entries));
            }
            let mut largest: BinaryHeap<_> = namespaces.iter().map(|namespace| namespace.bytes).zip(0..).collect();
            while freed < bytes
                && let Some((_, at)) = largest.pop()
            {
                let Some(namespace): Option<&mut OfNamespace> = namespaces.get_mut(at) else { continue };
                let Some(mut history) = namespace.open.pop() else { continue };
                let Some((number, size)) = history.entries.0.pop_front() else { continue };
                chosen.push((history.key.clone(), number));
                freed += size;
                history.bytes -= size;
                namespace.bytes -= size;
                namespace.put(history, spared_entries);
                largest.push((namespace.bytes, at));
            }
        }
        chosen
    }

    fn histories(&self) -> Vec<OfNamespace> {
        let tables = self.0.read();
        let mut namespaces = BTreeMap::<&str, OfNamespace>::new();
        for (key, entry) in tables.entries.iter().filter(|(_, entry)| !entry.history.is_empty()) {
            let sizes = entry.history.iter().map(|(number, revision)| (*number, tables.bytes_of(key, revision)));
            let entries: VecDeque<_> = sizes.collect();
            let bytes = entries.iter().map(|(_, bytes)| bytes).sum();
            let namespace = namespaces.entry(key.namespace()).or_default();
            namespace.bytes += bytes;
            namespace.spared.push(OfKey { bytes, entries: Reverse(entries), key: key.clone() });
        }
        namespaces.into_values().collect()
    }

    /// Returns how many bytes become free with `entries`. A text only counts if its last pointer is among them.
    pub(crate) fn freed_by(&self, entries: &[(Key, u64)]) -> usize {
        let bytes = |row: RecordKey| match (self.get(&row), row) {
            (Some(Record::Piece(piece)), _) => texts::weight(&piece),
            (Some(Record::History(revision)), RecordKey::History(key, _)) => weight(&key, &revision.content),
            _ => 0,
        };
        self.pruned(entries, &[]).into_iter().map(bytes).sum()
    }

    /// Returns how many bytes a publication would add to texts and history together. `pieces` are those that are not
    /// stored yet. A change set leaves out the drafts that change nothing.
    pub(crate) fn added_by(
        &self,
        drafts: &[Draft],
        pieces: &[NumberedPiece],
        condition: &Condition,
        is_set: bool,
    ) -> usize {
        let mut bytes = 0;
        let mut ids = BTreeSet::new();
        for Draft { key, content } in drafts {
            let rows = match (self.text(key, content.variant()), condition) {
                (None, _) => 2,
                (Some(_), Condition::Abort) => return 0,
                (Some(old), Condition::Md5(md5)) if !old.content.text.md5.is(md5) => return 0,
                (Some(_), Condition::Skip) => continue,
                (Some(old), _) if is_set && old.content.text == content.text => continue,
                (Some(_), Condition::Overwrite | Condition::Md5(_)) => 1,
            };
            bytes += rows * weight(key, content);
            ids.insert(content.text.id);
        }
        bytes + pieces.iter().filter(|(id, ..)| ids.contains(id)).map(|(.., piece)| texts::weight(piece)).sum::<usize>()
    }

    /// Returns the oldest `limit` entries up to the number `up_to`.
    pub(crate) fn oldest(&self, up_to: u64, limit: usize) -> Vec<(Key, u64)> {
        let tables = self.0.read();
        let oldest = tables.by_age.iter().take_while(|(number, _)| *number <= up_to).take(limit);
        oldest.map(|(number, key)| (key.clone(), *number)).collect()
    }

    /// Returns the rows that go with `entries`: those that exist, and then the pieces of their texts and of `unused`
    /// that nothing else points at.
    pub(crate) fn pruned(&self, entries: &[(Key, u64)], unused: &[TextId]) -> Vec<RecordKey> {
        let tables = self.0.read();
        let mut lost_pointers: BTreeMap<TextId, u32> = unused.iter().map(|id| (*id, 0)).collect();
        let mut keys = Vec::new();
        for (key, number) in entries {
            let Some(revision) = tables.entries.get(key).and_then(|entry| entry.revision(*number)) else { continue };
            *lost_pointers.entry(revision.content.text.id).or_default() += 1;
            keys.push(RecordKey::History(key.clone(), *number));
        }
        for (id, _) in lost_pointers.into_iter().filter(|(id, lost)| tables.texts.pointers(id) == *lost) {
            keys.extend(tables.texts.pieces(&id).map(|(index, _)| RecordKey::Piece(id, *index)));
        }
        keys
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use super::*;
    use crate::model::configuration::{Content, Kind, Operation, Signature, Text};

    /// Each history is a namespace, a name, the number of its entries, and their size. The first one is the oldest.
    /// Returns how many entries each keeps when `bytes` have to become free.
    fn kept(histories: &[(&str, &str, usize, usize)], bytes: usize) -> Vec<usize> {
        let table = Configurations::default();
        let mut number = 0;
        let keys: Vec<Key> = histories.iter().map(|(space, name, ..)| Key::new(space, "g", name).unwrap()).collect();
        for (key, (.., count, size)) in keys.iter().zip(histories) {
            for _ in 0..*count {
                number += 1;
                let details = [("desc", &*"x".repeat(*size))].into_iter().collect();
                let content = Content { text: Text::of(b"a"), kind: Kind::Text, details };
                let by = Signature { time_us: number, user: None, address: [127, 0, 0, 1].into() };
                let revision = Arc::new(Revision { operation: Operation::Update, content, by });
                table.apply(RecordKey::History(key.clone(), number), Some(Record::History(revision)));
            }
        }
        let newest: Vec<_> = keys.iter().map(|key| table.last_number(key)).collect();
        table.pruned(&table.to_trim(bytes), &[]).into_iter().for_each(|key| drop(table.apply(key, None)));
        assert!(keys.iter().zip(newest).all(|(key, newest)| [None, newest].contains(&table.last_number(key))));
        keys.iter().map(|key| table.history(key).len()).collect()
    }

    #[test]
    fn history_gives_way_where_there_is_most_of_it() {
        let small = 740;
        let large = 9_740;
        assert_eq!(kept(&[("a", "quiet", 30, small), ("a", "busy", 50, large)], 295_000), [30, 20]);
        assert_eq!(kept(&[("a", "large", 10, large), ("b", "long", 30, small)], 19_500), [10, 10]);
        assert_eq!(kept(&[("a", "large", 10, large), ("b", "long", 30, small)], 45_000), [7, 10]);
        assert_eq!(kept(&[("a", "one", 3, small)], usize::MAX), [0]);
    }

    #[test]
    fn a_publisher_of_many_keys_takes_nothing_from_a_smaller_namespace() {
        let names: Vec<String> = (0..50).map(|number| format!("key{number:02}")).collect();
        let mut histories = vec![("prod", "database", 2, 5_000)];
        histories.extend(names.iter().map(|name| ("dev", &**name, 2, 500)));
        let kept = kept(&histories, 30_000);
        assert_eq!((kept[0], kept[1], kept[50]), (2, 1, 2));
    }
}
