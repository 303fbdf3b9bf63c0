//! Keeps the filled texts, which applications read in the place of sources with references.
//!
//! They are only in memory. A row and the filled texts that depend on it change under one lock, so a reader sees all of
//! a change or none. Filling comes before that lock, so readers don't wait for it.
//!
//! Nothing is filled until the node has restored its rows and has given the table a [`Filler`]. No command may depend on
//! a filled text, because members can have different keys.

use std::collections::BTreeSet;
use std::sync::Arc;

use super::values::{Changed, Known};
use super::{Configurations, Entry, Tables};
use crate::model::configuration::reference::{Flaw, Template};
use crate::model::configuration::value::{Body, SHARED, Sealed, Value, ValueKey};
use crate::model::configuration::{Configuration, Content, Key, Text, TextId};

/// The values that a template names, in the order of its names.
pub(crate) type Used = [Option<(ValueKey, Known)>];

/// Knows the languages of texts, and the keys of secrets.
pub(crate) trait Filler: Send + Sync {
    fn read(&self, key: &Key, content: &Content, source: &str) -> Result<Template, Flaw>;
    fn fill(&self, template: &Template, source: &str, used: &Used) -> Result<String, Flaw>;
    fn open(&self, key: &ValueKey, sealed: &Sealed) -> Option<String>;
}

/// What has become of a source with references.
pub(crate) struct Filled {
    pub(crate) source: Arc<Configuration>,
    /// This has no names if the source can't be read.
    pub(crate) template: Arc<Template>,
    /// The names of the secrets that it uses.
    pub(crate) secrets: Box<[Box<str>]>,
    /// A number that differs after each change of a value that it uses, and tells nothing about their texts.
    pub(crate) values_version: u64,
    /// The filled text with its description.
    pub(crate) outcome: Result<Arc<(Configuration, String)>, Flaw>,
}

impl Filled {
    pub(super) fn text(&self) -> Option<Text> {
        self.outcome.as_ref().ok().map(|filled| filled.0.content.text)
    }

    /// Returns what this counts for in the quota. The compressed size of the text would help to guess a secret.
    pub(crate) fn size(&self) -> usize {
        self.text().map_or(0, |text| text.size()) + self.template.weight()
    }
}

/// What a client reads under a key.
#[derive(Clone)]
pub(crate) enum Visible {
    Stored(Arc<Configuration>),
    Filled(Arc<Filled>),
}

impl Visible {
    pub(crate) fn source(&self) -> &Configuration {
        match self {
            Self::Stored(stored) => stored,
            Self::Filled(filled) => &filled.source,
        }
    }

    /// Describes the text that applications get.
    #[inline]
    pub(crate) fn delivered(&self) -> Result<&Configuration, &Flaw> {
        match self {
            Self::Stored(stored) => Ok(stored),
            Self::Filled(filled) => filled.outcome.as_ref().map(|delivered| &delivered.0),
        }
    }

    #[inline]
    pub(crate) fn secrets(&self) -> &[Box<str>] {
        match self {
            Self::Stored(_) => &[],
            Self::Filled(filled) => &filled.secrets,
        }
    }

    pub(crate) fn values_version(&self) -> u64 {
        match self {
            Self::Stored(_) => 0,
            Self::Filled(filled) => filled.values_version,
        }
    }

    /// Whether a client with this MD5 has the text.
    pub(crate) fn is_had_as(&self, md5: &str) -> bool {
        self.delivered().is_ok_and(|delivered| delivered.content.text.md5.is(md5))
    }

    /// Returns the text whose MD5 people see for a client that is up to date. That of a secret would help to guess it.
    pub(crate) fn listed(&self) -> Text {
        match self.delivered() {
            Ok(delivered) if self.secrets().is_empty() => delivered.content.text,
            _ => self.source().content.text,
        }
    }
}

impl Entry {
    #[inline]
    pub(super) fn visible(&self, source: &Arc<Configuration>) -> Visible {
        let filled = self.filled.iter().find(|filled| Arc::ptr_eq(&filled.source, source));
        filled.map_or_else(|| Visible::Stored(source.clone()), |filled| Visible::Filled(filled.clone()))
    }
}

impl Tables {
    pub(super) fn note_unaudited(&mut self, key: &Key) {
        if let Some(keys) = &mut self.unaudited {
            keys.insert(key.clone());
        }
    }

    /// Updates the filled texts of a key after its sources have changed, or `new` has. Returns whether applications get
    /// another one than before.
    pub(super) fn keep_filled(&mut self, key: &Key, new: Option<Arc<Filled>>) -> bool {
        let (old, kept, has_references) = self.edit(key, |entry| {
            let old = std::mem::take(&mut entry.filled);
            let of_source = |source| new.iter().chain(&old).find(|filled| Arc::ptr_eq(&filled.source, source)).cloned();
            entry.filled = entry.texts().filter_map(of_source).collect();
            (old, entry.filled.clone(), entry.texts().any(|text| text.content.has_references()))
        });
        self.note_unaudited(key);
        if has_references {
            self.referring.entry(key.clone()).or_default();
        } else {
            self.referring.remove(key);
        }
        let of_variants = old.iter().filter(|filled| filled.source.content.variant().is_some());
        of_variants.filter_map(|filled| filled.text()).for_each(|text| self.trace_variant(key, text));
        let size = |all: &[Arc<Filled>]| all.iter().map(|filled| filled.size()).sum::<usize>();
        self.filled_bytes = self.filled_bytes + size(&kept) - size(&old);
        !kept.iter().map(|filled| filled.text()).eq(old.iter().map(|filled| filled.text()))
    }
}

impl Configurations {
    /// Lets `filler` fill the texts with references from now on. Returns the keys under which it has filled a text that
    /// applications couldn't read before.
    pub(crate) fn fill_with(&self, filler: Arc<dyn Filler>) -> Vec<Key> {
        let mut turn = self.1.lock();
        let filler = &**turn.insert(filler);
        let mut tables = self.0.write();
        for (key, known) in &mut tables.values.all {
            *known = open(Some(filler), key, known.value.clone());
        }
        let entries = tables.referring.keys().filter_map(|key| tables.entries.get_key_value(key));
        let mut sources = Vec::new();
        for (key, entry) in entries {
            let is_filled = |one| matches!(entry.visible(one), Visible::Filled(filled) if filled.outcome.is_ok());
            sources.extend(entry.texts().filter(|one| !is_filled(one)).map(|one| (key.clone(), one.clone())));
        }
        drop(tables);
        let mut changed = Vec::new();
        for (key, source) in sources {
            let filled = self.fill_source(Some(filler), &key, &source);
            if self.0.write().keep_filled(&key, filled) {
                changed.push(key);
            }
        }
        changed.dedup();
        changed
    }

    /// Returns the keys whose texts or values have changed since the last call. The first call returns all.
    pub(crate) fn take_unaudited(&self) -> Vec<Key> {
        let mut tables = self.0.write();
        match tables.unaudited.replace(BTreeSet::new()) {
            Some(keys) => keys.into_iter().collect(),
            None => tables.entries.keys().cloned().collect(),
        }
    }

    /// Returns all that clients can read under a key: its current text and its variants.
    pub(crate) fn texts(&self, key: &Key) -> Vec<Arc<Configuration>> {
        self.0.read().entries.get(key).into_iter().flat_map(Entry::texts).cloned().collect()
    }

    /// Returns the filled texts of a namespace, or with `*` those of all.
    pub(crate) fn filled_in(&self, namespace: &str) -> Vec<(Key, Arc<Filled>)> {
        let tables = self.0.read();
        let entries = tables.referring_in(namespace).filter_map(|key| tables.entries.get_key_value(key));
        entries.flat_map(|(key, entry)| entry.filled.iter().map(|filled| (key.clone(), filled.clone()))).collect()
    }

    /// Returns the filled texts of a key: that of its current text and those of its variants.
    pub(crate) fn filled_of(&self, key: &Key) -> Vec<Arc<Filled>> {
        self.0.read().entries.get(key).map(|entry| entry.filled.to_vec()).unwrap_or_default()
    }

    /// Returns what the readers of a variant get, or without a name those of the current text.
    pub(crate) fn visible_as(&self, key: &Key, variant: Option<&str>) -> Option<Visible> {
        let tables = self.0.read();
        let entry = tables.entries.get(key)?;
        entry.text(variant).map(|source| entry.visible(source))
    }

    /// Whether a key has a text with references, or has had one as far as its history tells.
    pub(crate) fn has_had_references(&self, key: &Key) -> bool {
        let tables = self.0.read();
        let in_history = |entry: &Entry| entry.history.iter().any(|(_, revision)| revision.content.has_references());
        tables.referring.contains_key(key) || tables.entries.get(key).is_some_and(in_history)
    }

    /// Returns the texts that use a value, or would use it if it existed.
    pub(crate) fn users_of(&self, value: &ValueKey) -> Vec<(Key, Arc<Filled>)> {
        let mut users = self.filled_in(value.namespace());
        let is_overridden =
            |key: &Key| value.is_shared() && self.value(&ValueKey::new(key.namespace(), value.name())).is_some();
        users.retain(|(key, filled)| filled.template.uses(value.name()) && !is_overridden(key));
        users
    }

    /// Returns the values that a template of `namespace` names, as if the one that is `changed` had been stored.
    pub(crate) fn used_by(&self, namespace: &str, template: &Template, changed: Changed<'_>) -> Box<Used> {
        let tables = self.0.read();
        template.names.iter().map(|name| tables.values.find(namespace, name, changed)).collect()
    }

    pub(crate) fn source_text(&self, text: &Text) -> Result<String, Flaw> {
        text.unpack(&self.pieces(&text.id)).and_then(|bytes| String::from_utf8(bytes).ok()).ok_or(Flaw::Incomplete)
    }

    /// Fills a source that is about to be stored. Returns `None` if applications get it as it is.
    pub(super) fn fill_source(
        &self,
        filler: Option<&dyn Filler>,
        key: &Key,
        source: &Arc<Configuration>,
    ) -> Option<Arc<Filled>> {
        let content = &source.content;
        if !content.has_references() {
            return None;
        }
        let filler = filler?;
        Some(match self.source_text(&content.text).and_then(|text| filler.read(key, content, &text)) {
            Ok(template) => self.fill(filler, key, source, Arc::new(template), None),
            Err(flaw) => {
                let source = source.clone();
                Arc::new(Filled {
                    source,
                    template: Arc::default(),
                    secrets: Box::default(),
                    values_version: 0,
                    outcome: Err(flaw),
                })
            }
        })
    }

    fn fill(
        &self,
        filler: &dyn Filler,
        key: &Key,
        source: &Arc<Configuration>,
        template: Arc<Template>,
        changed: Changed<'_>,
    ) -> Arc<Filled> {
        let used = self.used_by(key.namespace(), &template, changed);
        let values = || used.iter().flatten().map(|(key, known)| (key, &known.value));
        let secrets = values().filter(|(_, value)| value.is_secret()).map(|(key, _)| key.name().into()).collect();
        let text = self.source_text(&source.content.text).and_then(|text| filler.fill(&template, &text, &used));
        let outcome = text.map(|mut text| {
            text.shrink_to_fit();
            let signatures = values().map(|(_, value)| &value.modified);
            let modified = signatures.fold(&source.modified, |a, b| if b.time_us > a.time_us { b } else { a }).clone();
            let content = Content { text: Text::of(text.as_bytes()), ..source.content.clone() };
            Arc::new((Configuration { content, created: source.created.clone(), modified }, text))
        });
        let values_version = values().fold(0, |all, (_, value)| all ^ value.version);
        Arc::new(Filled { source: source.clone(), template, secrets, values_version, outcome })
    }

    /// Stores or removes a value. Returns the keys under which applications get another text now.
    pub(super) fn put_value(&self, filler: Option<&dyn Filler>, key: ValueKey, value: Option<Arc<Value>>) -> Vec<Key> {
        let known = value.map(|value| open(filler, &key, value));
        let changed = Some((&key, known.as_ref()));
        let refill = |(user, old): (Key, Arc<Filled>)| {
            let new = self.fill(filler?, &user, &old.source, old.template.clone(), changed);
            Some((user, new))
        };
        let refilled = self.users_of(&key).into_iter().filter_map(refill).collect();
        let mut tables = self.0.write();
        tables.values.put(key, known);
        replace_all(&mut tables, refilled)
    }

    /// Fills the sources that have waited for a piece of this text. Returns the keys that applications can read now.
    pub(super) fn fill_completed(&self, filler: Option<&dyn Filler>, id: &TextId) -> Vec<Key> {
        let mut waiting = self.filled_in(SHARED);
        waiting.retain(|(_, old)| old.source.content.text.id == *id && old.outcome.is_err());
        let refill = |(key, old): (Key, Arc<Filled>)| self.fill_source(filler, &key, &old.source).map(|new| (key, new));
        let refilled = waiting.into_iter().filter_map(refill).collect();
        replace_all(&mut self.0.write(), refilled)
    }
}

fn replace_all(tables: &mut Tables, refilled: Vec<(Key, Arc<Filled>)>) -> Vec<Key> {
    let mut changed = Vec::new();
    for (key, filled) in refilled {
        if tables.keep_filled(&key, Some(filled)) && changed.last() != Some(&key) {
            changed.push(key);
        }
    }
    changed
}

fn open(filler: Option<&dyn Filler>, key: &ValueKey, value: Arc<Value>) -> Known {
    let text = match &value.body {
        Body::Plain(text) => Some(text.clone()),
        Body::Secret(sealed) => filler.and_then(|filler| filler.open(key, sealed)).map(Arc::from),
    };
    Known { value, text }
}
