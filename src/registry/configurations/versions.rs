//! Calculates the numbers by which a [guard](crate::model::guard) finds out whether configurations or values have changed.
//!
//! Raft logs have these numbers, so their formulas never change. They only depend on rows, and not on filled texts, so they
//! are the same on members with other keys for secrets.

use std::collections::BTreeSet;
use std::sync::Arc;

use super::{Configurations, Tables};
use crate::model::configuration::value::{SHARED, ValueKey};
use crate::model::configuration::{Content, Draft, Key, reference};
use crate::model::guard::checksum;

/// The names that stand in references, wherever these are in their texts.
pub(super) type Names = Arc<BTreeSet<Box<str>>>;

/// Adds a number to a version. The order counts, so that two changes can't cancel each other.
fn mix(version: u64, next: u64) -> u64 {
    version.wrapping_mul(0x9e37_79b9_7f4a_7c15).wrapping_add(next)
}

impl Tables {
    /// Returns the names in the references of a text, unless damage has left it incomplete.
    fn names_in(&self, content: &Content) -> Option<BTreeSet<Box<str>>> {
        let pieces: Vec<_> = self.texts.pieces(&content.text.id).map(|(_, piece)| piece.clone()).collect();
        let source = String::from_utf8(content.text.unpack(&pieces)?).ok()?;
        let names: BTreeSet<&str> = reference::names(&source).collect();
        Some(names.into_iter().map(Box::from).collect())
    }

    /// The same for all texts of a key. They are only searched once after each change.
    fn names_under(&self, key: &Key) -> Option<Names> {
        let known = self.referring.get(key)?;
        if let Some(names) = known.get() {
            return Some(names.clone());
        }
        let mut names = BTreeSet::new();
        for text in self.entries.get(key)?.texts().filter(|text| text.content.has_references()) {
            names.extend(self.names_in(&text.content)?);
        }
        Some(known.get_or_init(|| Arc::new(names)).clone())
    }
}

impl Configurations {
    /// Returns a number that differs after each change of the current text or of a variant. It is 0 without any.
    pub(crate) fn version(&self, key: &Key) -> u64 {
        let variants = self.variants(key).iter().fold(0, |all, one| (all ^ one.version()).rotate_left(1));
        self.current(key).map_or(0, |current| current.version()) ^ variants
    }

    /// Returns a number for all that a publication takes over from a key, or is checked against: its origin, the names that
    /// each of its texts refers to, and whether it exists if its own name has blanks. For most keys, it is always 0.
    pub(crate) fn traits(&self, key: &Key) -> u64 {
        let tables = self.0.read();
        let Some(entry) = tables.entries.get(key) else { return 0 };
        let mut traits = 0;
        if let Some(current) = &entry.current {
            traits = u64::from(current.content.has_mark()) + 2 * u64::from(key.has_blanks());
        }
        for text in entry.texts().filter(|text| text.content.has_references()) {
            let names = tables.names_in(&text.content).unwrap_or_default();
            let variant = text.content.variant().unwrap_or_default();
            traits = mix(traits, checksum([variant].into_iter().chain(names.iter().map(|name| &**name))).into());
        }
        traits
    }

    /// Returns the version of a value, or 0 if there is none.
    pub(crate) fn version_of_value(&self, key: &ValueKey) -> u64 {
        self.0.read().values.all.get(key).map_or(0, |known| known.value.version)
    }

    /// Returns a number for all that a new text of a value is checked against: the texts that name it, their other values,
    /// the shared value of that name, and whether the value exists and is secret. Its present text doesn't count.
    pub(crate) fn version_of_uses(&self, key: &ValueKey) -> u64 {
        let own = self.value(key).map(|known| known.value);
        let mut version = own.map_or(0, |value| mix(value.created.time_us, 1 + u64::from(value.is_secret())));
        let mut users = Vec::new();
        for user in self.referring_in(key.namespace()) {
            // The lock is taken for each key, so that a long search doesn't hold up changes.
            let names = self.0.read().names_under(&user);
            if let Some(names) = names.filter(|names| names.contains(key.name())) {
                version = mix(version, self.version(&user));
                users.push((user, names));
            }
        }
        let mut others = BTreeSet::from([(SHARED, key.name())]);
        for (user, names) in &users {
            others.extend(names.iter().flat_map(|name| [(user.namespace(), &**name), (SHARED, &**name)]));
        }
        others.remove(&(key.namespace(), key.name()));
        let versions =
            others.into_iter().map(|(namespace, name)| self.version_of_value(&ValueKey::new(namespace, name)));
        versions.fold(version, mix)
    }

    fn referring_in(&self, namespace: &str) -> Vec<Key> {
        self.0.read().referring_in(namespace).cloned().collect()
    }

    /// Returns the number of format level 6 that differs after each change of a value in the namespaces of these drafts.
    pub(crate) fn version_for(&self, drafts: &[Draft]) -> u64 {
        let referring = drafts.iter().filter(|draft| draft.content.has_references());
        self.version_of_values(referring.map(|draft| draft.key.namespace()))
    }

    /// Returns the number of format level 6 that differs after each change of a value, or of a text with references, in the
    /// namespaces for which this value holds.
    pub(crate) fn version_around(&self, key: &ValueKey) -> u64 {
        let keys = self.referring_in(key.namespace());
        let values = self.version_of_values(keys.iter().map(Key::namespace).chain([key.namespace()]));
        keys.iter().fold(values, |all, key| mix(all, self.version(key)))
    }

    fn version_of_values<'a>(&self, namespaces: impl Iterator<Item = &'a str>) -> u64 {
        let tables = self.0.read();
        let namespaces: BTreeSet<&str> = namespaces.chain([SHARED]).collect();
        let values = namespaces.iter().flat_map(|namespace| tables.values.of(namespace));
        values.fold(0, |sum, (_, known)| sum.wrapping_add(known.value.version))
    }
}
