//! Keeps the values, and finds the texts that refer to them.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::{Configurations, ROW_BYTES, Tables};
use crate::model::configuration::Key;
use crate::model::configuration::value::{SHARED, Value, ValueKey};

/// A value as this node can use it.
#[derive(Clone)]
pub(crate) struct Known {
    pub(crate) value: Arc<Value>,
    /// This is `None` for a secret whose key the node lacks.
    pub(crate) text: Option<Arc<str>>,
}

/// Returns what a value counts for in the quota.
pub(crate) fn weight(key: &ValueKey, value: &Value) -> usize {
    ROW_BYTES + key.as_str().len() + value.size()
}

/// All values.
#[derive(Default)]
pub(super) struct Values {
    pub(super) all: BTreeMap<ValueKey, Known>,
    pub(super) bytes: usize,
    /// The previous texts, whose secrets are only decrypted when they are brought back.
    pub(super) previous: BTreeMap<ValueKey, Arc<Value>>,
    pub(super) previous_bytes: usize,
}

impl Values {
    pub(super) fn put_previous(&mut self, key: ValueKey, new: Option<Arc<Value>>) {
        self.previous_bytes += new.as_ref().map_or(0, |new| weight(&key, new));
        self.previous_bytes -= self.previous.remove(&key).map_or(0, |old| weight(&key, &old));
        self.previous.extend(new.map(|new| (key, new)));
    }

    pub(super) fn put(&mut self, key: ValueKey, new: Option<Known>) {
        self.bytes += new.as_ref().map_or(0, |new| weight(&key, &new.value));
        self.bytes -= self.all.remove(&key).map_or(0, |old| weight(&key, &old.value));
        self.all.extend(new.map(|new| (key, new)));
    }

    pub(super) fn of<'a>(&'a self, namespace: &'a str) -> impl Iterator<Item = (&'a ValueKey, &'a Known)> {
        self.all.range(ValueKey::new(namespace, "")..).take_while(move |(key, _)| key.namespace() == namespace)
    }

    /// Returns what a name stands for in a namespace, as if the value that is `changed` had been stored.
    pub(super) fn find(&self, namespace: &str, name: &str, changed: Changed<'_>) -> Option<(ValueKey, Known)> {
        [namespace, SHARED].into_iter().map(|namespace| ValueKey::new(namespace, name)).find_map(|key| match changed {
            Some((changed, new)) if *changed == key => Some((key, new?.clone())),
            _ => self.all.get(&key).map(|known| (key, known.clone())),
        })
    }
}

/// A value that is about to be stored or removed.
pub(crate) type Changed<'a> = Option<(&'a ValueKey, Option<&'a Known>)>;

impl Tables {
    /// Returns the keys that have a text with references in a namespace, or with [`SHARED`] in any.
    pub(super) fn referring_in<'a>(&'a self, namespace: &'a str) -> impl Iterator<Item = &'a Key> {
        let start = Key::start_of(if namespace == SHARED { "" } else { namespace });
        let all = if namespace == SHARED { self.referring.range::<Key, _>(..) } else { self.referring.range(start..) };
        all.map(|(key, _)| key).take_while(move |key| namespace == SHARED || key.namespace() == namespace)
    }
}

impl Configurations {
    pub(crate) fn value(&self, key: &ValueKey) -> Option<Known> {
        self.0.read().values.all.get(key).cloned()
    }

    /// Returns what a value was before its last change or its removal.
    pub(crate) fn previous(&self, key: &ValueKey) -> Option<Arc<Value>> {
        self.0.read().values.previous.get(key).cloned()
    }

    pub(crate) fn all_previous(&self) -> Vec<(ValueKey, Arc<Value>)> {
        self.0.read().values.previous.iter().map(|(key, value)| (key.clone(), value.clone())).collect()
    }

    /// Returns the value that a name stands for in a namespace: its own, or else the shared one.
    pub(crate) fn value_named(&self, namespace: &str, name: &str) -> Option<(ValueKey, Known)> {
        self.0.read().values.find(namespace, name, None)
    }

    /// Returns the own values of a namespace in the order of their names.
    pub(crate) fn values_of(&self, namespace: &str) -> Vec<(ValueKey, Known)> {
        self.0.read().values.of(namespace).map(|(key, known)| (key.clone(), known.clone())).collect()
    }

    /// Returns the secrets that `is_wanted` chooses.
    pub(crate) fn secrets(&self, is_wanted: impl Fn(&Known) -> bool) -> Vec<(ValueKey, Known)> {
        let tables = self.0.read();
        let secrets = tables.values.all.iter().filter(|(_, known)| known.value.is_secret() && is_wanted(known));
        secrets.map(|(key, known)| (key.clone(), known.clone())).collect()
    }
}
