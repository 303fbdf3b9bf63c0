//! Keeps the configurations in memory, with their variants, their history and the pieces of their texts.
//!
//! Rows may arrive in any order. A text is *complete* when all its pieces are there, which is only in question after
//! damage to the store. The table also counts its bytes, because there is a quota for them.

mod change_sets;
mod filled;
mod listing;
mod pruning;
mod removed;
mod texts;
mod values;
mod versions;

use std::borrow::Borrow;
use std::collections::{BTreeMap, BTreeSet, HashMap, VecDeque};
use std::sync::{Arc, OnceLock};

use parking_lot::{Mutex, RwLock};

use super::Change;
use crate::model::configuration::variant::{BETA, Reader, Rule};
use crate::model::configuration::{
    ChangeSet, Configuration, Content, Draft, Key, Kind, NumberedPiece, Operation, Piece, Record, RecordKey, Revision,
    Text, TextId, detail,
};
use crate::model::{Metadata, Row};
pub(crate) use filled::{Filled, Filler, Used, Visible};
pub(crate) use listing::Found;
use texts::{Pointer, Texts};
pub(crate) use values::{Changed, Known, weight as value_weight};

/// What a row counts for beside its names and texts, in bytes. It is about the memory that the row takes.
const ROW_BYTES: usize = 256;

/// All configurations of this node. Whoever changes them locks the filler first, and keeps it until the change is done.
#[derive(Default)]
pub(crate) struct Configurations(RwLock<Tables>, Mutex<Option<Arc<dyn Filler>>>);

#[derive(Default)]
struct Tables {
    entries: BTreeMap<Key, Entry>,
    indexes: listing::Indexes,
    texts: Texts,
    /// The history of all keys, the oldest entry first. It repeats what `entries` has, so that pruning needs no search.
    by_age: BTreeSet<(u64, Key)>,
    /// The number of current texts in each namespace that has any.
    counts: HashMap<Box<str>, usize>,
    betas: usize,
    /// The number of variants that are no beta texts.
    variants: usize,
    /// The size of all rows that point at texts, and of those among them that are history.
    pointer_bytes: usize,
    history_bytes: usize,
    doubt_us: Option<u64>,
    change_sets: BTreeMap<u64, Arc<ChangeSet>>,
    is_used: bool,
    traces: super::traces::Traces,
    values: values::Values,
    /// The keys whose current text or variant has references. Each gets the names in them when a guard first needs these.
    referring: BTreeMap<Key, OnceLock<versions::Names>>,
    filled_bytes: usize,
    /// The keys whose texts or values have changed since [`Configurations::take_unaudited`]. `None` stands for all.
    unaudited: Option<BTreeSet<Key>>,
}

/// Everything that belongs to one key.
#[derive(Default)]
struct Entry {
    current: Option<Arc<Configuration>>,
    /// The variants with their names, in the order of their ranks.
    variants: Box<[(Box<str>, Arc<Configuration>)]>,
    /// The entries with their numbers, the oldest first.
    history: VecDeque<(u64, Arc<Revision>)>,
    /// What has become of those of its texts that have references.
    filled: Box<[Arc<Filled>]>,
}

/// How many configurations there are, and how much of the quota they take.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Usage {
    pub(crate) current: usize,
    pub(crate) betas: usize,
    /// The number of variants that are no beta texts.
    pub(crate) variants: usize,
    pub(crate) revisions: usize,
    pub(crate) bytes: usize,
    /// The part of `bytes` that would be free without any history.
    pub(crate) history_bytes: usize,
}

impl Usage {
    /// Returns the bytes that remain without any history.
    pub(crate) fn text_bytes(self) -> usize {
        self.bytes - self.history_bytes
    }
}

fn weight(key: &Key, content: &Content) -> usize {
    ROW_BYTES + key.as_str().len() + content.details.iter().map(|(name, value)| name.len() + value.len()).sum::<usize>()
}

impl Configurations {
    pub(crate) fn get(&self, key: &RecordKey) -> Option<Record> {
        let tables = self.0.read();
        match key {
            RecordKey::Piece(id, index) => tables.texts.piece(id, *index).map(Record::Piece),
            RecordKey::Current(key) => tables.entries.get(key)?.current.clone().map(Record::Current),
            RecordKey::Beta(key) => tables.entries.get(key)?.text(Some(BETA)).cloned().map(Record::Beta),
            RecordKey::Variant(key, name) => tables.entries.get(key)?.text(Some(name)).cloned().map(Record::Variant),
            RecordKey::History(key, number) => tables.entries.get(key)?.revision(*number).map(Record::History),
            RecordKey::Doubt => tables.doubt_us.map(Record::Doubt),
            RecordKey::ChangeSet(number) => tables.change_sets.get(number).cloned().map(Record::ChangeSet),
            RecordKey::Value(key) => tables.values.all.get(key).map(|known| Record::Value(known.value.clone())),
            RecordKey::Previous(key) => tables.values.previous.get(key).cloned().map(Record::Previous),
        }
    }

    pub(crate) fn current(&self, key: &Key) -> Option<Arc<Configuration>> {
        self.0.read().entries.get(key)?.current.clone()
    }

    /// Returns the variant with this name, or without a name the current text.
    pub(crate) fn text(&self, key: &Key, variant: Option<&str>) -> Option<Arc<Configuration>> {
        self.0.read().entries.get(key)?.text(variant).cloned()
    }

    /// Returns the variants of a key in the order in which their rules are tried.
    pub(crate) fn variants(&self, key: &Key) -> Vec<Arc<Configuration>> {
        self.0.read().entries.get(key).iter().flat_map(|entry| &entry.variants).map(|(_, one)| one.clone()).collect()
    }

    /// Returns what a client reads: the first variant whose rule it matches, or else the current text. Most keys have
    /// no variant, and then `reader` is not called.
    pub(crate) fn visible<R: Borrow<Reader>>(&self, key: &Key, reader: impl FnOnce() -> R) -> Option<Visible> {
        let tables = self.0.read();
        let entry = tables.entries.get(key)?;
        let variant = if entry.variants.is_empty() { None } else { entry.variant_for(reader().borrow()) };
        variant.or(entry.current.as_ref()).map(|source| entry.visible(source))
    }

    /// Returns the type that a text with this `kind` and these `details` gets under a key. As in Nacos, a variant is
    /// served with the type of its configuration, unless it names one.
    pub(crate) fn kind_under(&self, key: &Key, kind: Kind, details: &Metadata) -> Kind {
        let follows = kind == Kind::Text && details.get(detail::VARIANT).is_some();
        follows.then(|| self.current(key)).flatten().map_or(kind, |current| current.content.kind)
    }

    /// Returns the namespaces that have configurations, each with their number.
    pub(crate) fn counts(&self) -> BTreeMap<Box<str>, usize> {
        self.0.read().counts.iter().map(|(namespace, count)| (namespace.clone(), *count)).collect()
    }

    /// Returns the history of a key with the numbers of its entries, the newest first.
    pub(crate) fn history(&self, key: &Key) -> Vec<(u64, Arc<Revision>)> {
        self.0.read().entries.get(key).map(|entry| entry.history.iter().rev().cloned().collect()).unwrap_or_default()
    }

    pub(crate) fn revision(&self, key: &Key, number: u64) -> Option<Arc<Revision>> {
        self.0.read().entries.get(key)?.revision(number)
    }

    /// Returns the number of the newest entry in the history of a key.
    pub(crate) fn last_number(&self, key: &Key) -> Option<u64> {
        self.0.read().entries.get(key)?.history.back().map(|(number, _)| *number)
    }

    /// Returns the newest entry about the current text of a key, with its number.
    pub(crate) fn last_change(&self, key: &Key) -> Option<(u64, Arc<Revision>)> {
        self.0.read().entries.get(key)?.last_change().cloned()
    }

    /// Whether the history of any key has an entry with this number.
    pub(crate) fn has_number(&self, number: u64) -> bool {
        self.0.read().by_age.range((number, Key::start_of(""))..).next().is_some_and(|(found, _)| *found == number)
    }

    /// Whether the history shows that a variant, or the current text, has had this MD5.
    pub(crate) fn has_had(&self, key: &Key, variant: Option<&str>, md5: &str) -> bool {
        self.0.read().entries.get(key).is_some_and(|entry| {
            entry.history.iter().rev().any(|(_, one)| one.content.variant() == variant && one.content.text.md5.is(md5))
        })
    }

    /// Returns the pieces of a text that are there, in their order.
    pub(crate) fn pieces(&self, id: &TextId) -> Vec<Piece> {
        self.0.read().texts.pieces(id).map(|(_, piece)| piece.clone()).collect()
    }

    pub(crate) fn is_complete(&self, text: &Text) -> bool {
        self.0.read().texts.pieces(&text.id).count() == text.piece_count()
    }

    /// Returns the texts that have pieces and no pointer.
    pub(crate) fn unused_texts(&self) -> Vec<TextId> {
        self.0.read().texts.unused()
    }

    /// Returns the time in µs at which it was found that configurations may be lost.
    pub(crate) fn doubt_us(&self) -> Option<u64> {
        self.0.read().doubt_us
    }

    /// Returns the highest time in µs that a change or the doubt has. A wrong clock may have put it into the future.
    pub(crate) fn latest_us(&self) -> u64 {
        let tables = self.0.read();
        let modified = tables.entries.values().filter_map(|entry| Some(entry.current.as_ref()?.modified.time_us));
        modified.chain(tables.by_age.last().map(|(number, _)| *number)).chain(tables.doubt_us).max().unwrap_or_default()
    }

    /// Whether damage may have taken the latest change of a key. A later change removes that doubt.
    pub(crate) fn doubts(&self, key: &Key) -> bool {
        let Some(doubt_us) = self.doubt_us() else { return false };
        let last_number = self.last_change(key).map(|(number, _)| number);
        last_number.max(self.current(key).map(|current| current.modified.time_us)) < Some(doubt_us)
    }

    /// Whether publishing `content` under a key would change nothing. After damage, the same text can be a repair.
    pub(crate) fn has_intact(&self, key: &Key, content: &Content) -> bool {
        self.current(key).is_some_and(|current| current.content == *content)
            && self.is_complete(&content.text)
            && !self.doubts(key)
    }

    /// Whether this node has had a text. That proves that all members have reported its level.
    pub(crate) fn is_used(&self) -> bool {
        self.0.read().is_used
    }

    pub(crate) fn usage(&self) -> Usage {
        let tables = self.0.read();
        let values = &tables.values;
        Usage {
            current: tables.counts.values().sum(),
            betas: tables.betas,
            variants: tables.variants,
            revisions: tables.by_age.len(),
            bytes: tables.pointer_bytes
                + tables.texts.bytes()
                + values.bytes
                + values.previous_bytes
                + tables.filled_bytes,
            history_bytes: tables.history_bytes + tables.texts.history_bytes() + values.previous_bytes,
        }
    }

    /// Returns by how many bytes a publication would grow what is not history. `pieces` are those that it adds.
    /// It frees what its `removals` have, and the existing texts if it `replaces` them.
    pub(crate) fn growth(&self, drafts: &[Draft], pieces: &[NumberedPiece], replaces: bool, removals: &[Key]) -> usize {
        let tables = self.0.read();
        let ids: BTreeSet<TextId> = drafts.iter().map(|draft| draft.content.text.id).collect();
        let mut added: usize = pieces.iter().map(|(.., piece)| texts::weight(piece)).sum();
        added += ids.iter().map(|id| tables.texts.bytes_of_history(id)).sum::<usize>();
        added += drafts.iter().map(|draft| weight(&draft.key, &draft.content)).sum::<usize>();
        let replaced = drafts
            .iter()
            .filter(|_| replaces)
            .filter_map(|Draft { key, content }| Some((key, tables.entries.get(key)?.text(content.variant())?)));
        let removed = removals.iter().filter_map(|key| tables.entries.get_key_value(key));
        let mut freed = 0;
        for (key, old) in replaced.chain(removed.flat_map(|(key, entry)| entry.texts().map(move |old| (key, old)))) {
            freed += weight(key, &old.content);
            if !ids.contains(&old.content.text.id) {
                freed += tables.texts.bytes_of_one_reader(&old.content.text.id);
            }
        }
        added.saturating_sub(freed)
    }

    pub(super) fn row_count(&self) -> usize {
        let usage = self.usage();
        let tables = self.0.read();
        let values = tables.values.all.len() + tables.values.previous.len();
        let notes = tables.doubt_us.iter().count() + tables.change_sets.len() + values;
        usage.current + usage.betas + usage.variants + usage.revisions + tables.texts.piece_count() + notes
    }

    /// Returns the keys of all rows. Pieces and values come first, so a node that applies them in order has no incomplete text.
    pub(super) fn keys(&self) -> Vec<RecordKey> {
        let tables = self.0.read();
        let mut keys: Vec<RecordKey> = tables.texts.keys().collect();
        keys.extend(tables.values.all.keys().cloned().map(RecordKey::Value));
        keys.extend(tables.values.previous.keys().cloned().map(RecordKey::Previous));
        for (key, entry) in &tables.entries {
            keys.extend(entry.history.iter().map(|(number, _)| RecordKey::History(key.clone(), *number)));
            keys.extend(entry.current.as_ref().map(|_| RecordKey::Current(key.clone())));
            keys.extend(entry.variants.iter().map(|(name, _)| RecordKey::of_text(key.clone(), Some(name))));
        }
        keys.extend(tables.doubt_us.map(|_| RecordKey::Doubt));
        keys.extend(tables.change_sets.keys().copied().map(RecordKey::ChangeSet));
        keys
    }

    /// Returns the row with this key as it is now.
    pub(super) fn row(&self, key: RecordKey) -> Option<Row> {
        self.get(&key).map(|record| Row::Configuration(key, Some(record)))
    }

    /// Stores a record, or removes it if `record` is `None`. Returns a change if a client may now read another text.
    pub(super) fn apply(&self, key: RecordKey, record: Option<Record>) -> Option<Change> {
        let turn = self.1.lock();
        let filler = turn.as_deref();
        let refilled = |keys: Vec<Key>| if keys.is_empty() { None } else { Some(Change::Filled(keys)) };
        if let Some((key, variant)) = key.text() {
            let source = record.as_ref().and_then(Record::text);
            let filled = source.and_then(|source| self.fill_source(filler, key, source));
            return self.0.write().put_text(key, variant, source.cloned(), filled).map(Change::Configuration);
        }
        let mut tables = self.0.write();
        tables.is_used |= key != RecordKey::Doubt;
        match (key, record) {
            (RecordKey::Current(_) | RecordKey::Beta(_) | RecordKey::Variant(..), _) => {}
            (RecordKey::Piece(id, index), Some(Record::Piece(piece))) => {
                tables.texts.put(id, index, Some(piece));
                if !tables.referring.is_empty() && tables.texts.is_readable(&id) {
                    drop(tables);
                    return refilled(self.fill_completed(filler, &id));
                }
            }
            (RecordKey::Piece(id, index), _) => tables.texts.put(id, index, None),
            (RecordKey::History(key, number), Some(Record::History(new))) => tables.note(key, number, Some(new)),
            (RecordKey::History(key, number), _) => tables.note(key, number, None),
            (RecordKey::Doubt, Some(Record::Doubt(time_us))) => tables.doubt_us = Some(time_us),
            (RecordKey::Doubt, _) => tables.doubt_us = None,
            (RecordKey::ChangeSet(number), Some(Record::ChangeSet(new))) => {
                drop(tables.change_sets.insert(number, new))
            }
            (RecordKey::ChangeSet(number), _) => drop(tables.change_sets.remove(&number)),
            (RecordKey::Previous(key), Some(Record::Previous(new))) => tables.values.put_previous(key, Some(new)),
            (RecordKey::Previous(key), _) => tables.values.put_previous(key, None),
            (RecordKey::Value(key), record) => {
                drop(tables);
                let value = if let Some(Record::Value(value)) = record { Some(value) } else { None };
                return refilled(self.put_value(filler, key, value));
            }
        }
        None
    }
}

impl Entry {
    fn text(&self, variant: Option<&str>) -> Option<&Arc<Configuration>> {
        let Some(wanted) = variant else { return self.current.as_ref() };
        self.variants.iter().find(|(name, _)| **name == *wanted).map(|(_, one)| one)
    }

    /// Returns all texts that clients can read.
    fn texts(&self) -> impl Iterator<Item = &Arc<Configuration>> {
        self.current.iter().chain(self.variants.iter().map(|(_, one)| one))
    }

    fn variant_for(&self, reader: &Reader) -> Option<&Arc<Configuration>> {
        self.variants.iter().map(|(_, one)| one).find(|one| one.content.rule().is_some_and(|rule| rule.matches(reader)))
    }

    fn last_change(&self) -> Option<&(u64, Arc<Revision>)> {
        self.history.iter().rev().find(|(_, revision)| revision.content.variant().is_none())
    }

    fn place_of(&self, number: u64) -> Result<usize, usize> {
        self.history.binary_search_by_key(&number, |(number, _)| *number)
    }

    fn revision(&self, number: u64) -> Option<Arc<Revision>> {
        self.history.get(self.place_of(number).ok()?).map(|(_, revision)| revision.clone())
    }
}

impl Tables {
    /// Changes the entry of a key. An entry exists only while it has something.
    fn edit<T>(&mut self, key: &Key, change: impl FnOnce(&mut Entry) -> T) -> T {
        let entry = self.entries.entry(key.clone()).or_default();
        let result = change(entry);
        if entry.current.is_none() && entry.variants.is_empty() && entry.history.is_empty() && entry.filled.is_empty() {
            self.entries.remove(key);
        }
        result
    }

    /// Replaces a variant, or without a name the current text. Returns the key if a client may now read another text.
    fn put_text(
        &mut self,
        key: &Key,
        variant: Option<&str>,
        new: Option<Arc<Configuration>>,
        filled: Option<Arc<Filled>>,
    ) -> Option<Key> {
        self.is_used = true;
        self.note_unaudited(key);
        let concerns_values =
            self.referring.remove(key).is_some() || new.as_ref().is_some_and(|new| new.content.has_references());
        let changed = match variant {
            Some(name) => self.put_variant(key.clone(), name, new),
            None => self.put(key.clone(), new),
        };
        if concerns_values && self.keep_filled(key, filled) { Some(key.clone()) } else { changed }
    }

    /// Replaces a variant. Returns the key if a client may now read another text.
    fn put_variant(&mut self, key: Key, name: &str, new: Option<Arc<Configuration>>) -> Option<Key> {
        let old = self.edit(&key, |entry| {
            let mut all = std::mem::take(&mut entry.variants).into_vec();
            let old = all.iter().position(|(known, _)| **known == *name).map(|at| all.remove(at).1);
            all.extend(new.clone().map(|new| (name.into(), new)));
            all.sort_by_cached_key(|(_, one)| one.content.rule().map(Rule::rank));
            entry.variants = all.into();
            old
        });
        let [old, new] = [&old, &new].map(|one| one.as_ref().map(|one| &one.content));
        self.count(&key, Pointer::Readable, old, new);
        old.iter().for_each(|old| self.trace_variant(&key, old.text));
        let count = if name == BETA { &mut self.betas } else { &mut self.variants };
        *count = *count + usize::from(new.is_some()) - usize::from(old.is_some());
        (old != new).then_some(key)
    }

    /// Replaces the current text. Returns the key if a client may now read another text.
    fn put(&mut self, key: Key, new: Option<Arc<Configuration>>) -> Option<Key> {
        let old = self.edit(&key, |entry| std::mem::replace(&mut entry.current, new.clone()));
        let [old, new] = [&old, &new].map(|one| one.as_ref().map(|one| &one.content));
        self.count(&key, Pointer::Readable, old, new);
        let gone = usize::from(old.is_some());
        let come = usize::from(new.is_some());
        if come != gone {
            self.indexes.note(&key, come > gone);
        }
        match self.counts.remove_entry(key.namespace()).unwrap_or_else(|| (key.namespace().into(), 0)) {
            (_, count) if count + come == gone => {}
            (namespace, count) => drop(self.counts.insert(namespace, count + come - gone)),
        }
        // After damage, listeners may not have been told of the text that was there.
        (old.map(|content| content.text) != new.map(|content| content.text) || self.doubt_us.is_some()).then_some(key)
    }

    /// Replaces an entry of the history.
    fn note(&mut self, key: Key, number: u64, new: Option<Arc<Revision>>) {
        let old = self.edit(&key, |entry| {
            let place = entry.place_of(number);
            let old = place.ok().and_then(|at| entry.history.remove(at));
            if let Some(new) = &new {
                // Most keys keep a single entry, and the usual growth would reserve four.
                entry.history.reserve_exact(usize::from(entry.history.is_empty()));
                entry.history.insert(place.unwrap_or_else(|at| at), (number, new.clone()));
            } else if entry.history.len() < entry.history.capacity() / 4 {
                entry.history.shrink_to_fit();
            }
            old
        });
        let is_deletion = |gone: &Revision| gone.operation == Operation::Remove && gone.content.variant().is_none();
        if old.as_ref().is_some_and(|(_, gone)| is_deletion(gone)) {
            self.traces.note(key.id());
        }
        let old = old.as_ref().map(|(_, revision)| &revision.content);
        self.count(&key, Pointer::History, old, new.as_ref().map(|revision| &revision.content));
        if new.is_some() {
            self.by_age.insert((number, key))
        } else {
            self.by_age.remove(&(number, key))
        };
    }

    /// Updates the sizes and the pointers of the texts after a row has changed from `old` to `new`.
    fn count(&mut self, key: &Key, pointer: Pointer, old: Option<&Content>, new: Option<&Content>) {
        let [freed, taken] = [old, new].map(|content| content.map_or(0, |content| weight(key, content)));
        self.pointer_bytes = self.pointer_bytes + taken - freed;
        if pointer == Pointer::History {
            self.history_bytes = self.history_bytes + taken - freed;
        }
        new.inspect(|content| self.texts.point(content.text.id, pointer, 1));
        old.inspect(|content| self.texts.point(content.text.id, pointer, -1));
    }
}
