//! Translates between the ids of namespaces, which clients use, and their names, which people use.

use std::collections::HashMap;
use std::sync::Arc;

use super::DEFAULT_NAMESPACE;

/// The names of the namespaces that operators have created, by their ids. Names need not be unique.
#[derive(Debug, Clone, Default, PartialEq)]
pub(crate) struct Labels {
    names: HashMap<Arc<str>, String>,
    /// How many namespaces have each name. A page shows all namespaces, so it must not search for each.
    counts: HashMap<String, usize>,
}

impl<I: Into<Arc<str>>, N: Into<String>> FromIterator<(I, N)> for Labels {
    fn from_iter<T: IntoIterator<Item = (I, N)>>(pairs: T) -> Self {
        let names: HashMap<_, String> = pairs.into_iter().map(|(id, name)| (id.into(), name.into())).collect();
        let mut counts = HashMap::new();
        for name in names.values() {
            *counts.entry(name.clone()).or_default() += 1;
        }
        Self { names, counts }
    }
}

impl Labels {
    pub(crate) fn ids(&self) -> impl Iterator<Item = &str> {
        self.names.keys().map(|id| &**id).chain([DEFAULT_NAMESPACE])
    }

    /// Whether the namespace was made on purpose. Clients can also use any other id.
    pub(crate) fn is_created(&self, id: &str) -> bool {
        id == DEFAULT_NAMESPACE || self.names.contains_key(id)
    }

    pub(crate) fn name(&self, id: &str) -> Option<&str> {
        self.names.get(id).map(String::as_str).filter(|name| !name.trim().is_empty())
    }

    /// Returns what a setting may call a namespace: its id, and its name unless that is the id of another one.
    pub(crate) fn spellings<'a>(&'a self, id: &'a str) -> impl Iterator<Item = &'a str> {
        self.name(id).filter(|name| !self.is_created(name)).into_iter().chain([id])
    }

    /// Returns the ids of the namespaces with this name, in order. There are none if it is the id of a created one.
    pub(crate) fn named(&self, name: &str) -> Vec<&str> {
        let mut ids: Vec<_> = self.ids().filter(|id| self.name(id) == Some(name) && !self.is_created(name)).collect();
        ids.sort_unstable();
        ids
    }

    /// Returns the id that a name or an id stands for. The error says that several namespaces have this name.
    pub(crate) fn id_of<'a>(&'a self, text: &'a str) -> Result<&'a str, String> {
        match self.named(text).as_slice() {
            [] => Ok(text),
            [id] => Ok(id),
            ids => Err(format!("several namespaces have the name {text}; give one of their ids: {}", ids.join(", "))),
        }
    }

    /// Returns the name of a namespace, or its id if it has none. A remark is added if that could mean another one.
    pub(crate) fn shown(&self, id: &str) -> String {
        match self.name(id) {
            Some(name) if name != id && (self.is_created(name) || self.counts.get(name) > Some(&1)) => {
                format!("{name} ({id})")
            }
            Some(name) => name.to_owned(),
            None if !self.is_created(id) && self.counts.contains_key(id) => format!("{id} (id)"),
            None => id.to_owned(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_two_namespaces_look_alike_and_an_id_wins_over_a_name() {
        let labels = Labels::from_iter([("7f", "prod"), ("a", "test"), ("b", "test"), ("c", "public"), ("dev", "dev")]);
        for (id, shown, spellings) in [
            ("7f", "prod", "prod 7f"),
            ("prod", "prod (id)", "prod"),
            ("a", "test (a)", "test a"),
            ("c", "public (c)", "c"),
            ("public", "public", "public"),
            ("dev", "dev", "dev"),
            ("", "", ""),
        ] {
            assert_eq!(labels.shown(id), shown);
            assert!(labels.spellings(id).eq(spellings.split(' ')), "{id}");
        }
    }
}
