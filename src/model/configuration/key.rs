//! Names a configuration, by the rules of Nacos 1.4 (`spec/config-service.md` 1).

use std::fmt;
use std::ops::Range;
use std::sync::Arc;

use md5::{Digest, Md5};
use serde::{Deserialize, Serialize};

use crate::model::DEFAULT_NAMESPACE;

const MAX_NAMESPACE_CHARS: usize = 128;
const MAX_GROUP_CHARS: usize = 128;
/// This is the limit of Nacos 2.x, which allows one character more than 1.4.
const MAX_DATA_ID_CHARS: usize = 256;

/// The name of a configuration in the form `NAMESPACE/GROUP/DATAID`. None of the three parts can contain a slash.
#[derive(Debug, Clone, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Key(Arc<str>);

/// Why a name is refused, in the words of Nacos 1.4.
#[derive(Debug)]
pub(crate) enum IllegalName {
    Tenant(String),
    Other(String),
}

impl Key {
    /// Checks the names and joins them. Like Nacos 1.4, this accepts blanks around a group or a data id.
    pub(crate) fn new(tenant: &str, group: &str, data_id: &str) -> Result<Self, IllegalName> {
        let namespace = Self::namespace_of(tenant)?;
        for (what, name, max_chars) in [("dataId", data_id, MAX_DATA_ID_CHARS), ("group", group, MAX_GROUP_CHARS)] {
            if is_too_long(name, max_chars) {
                return Err(IllegalName::Other(format!("too long {what}, over {max_chars}")));
            }
            // Clients and archives make paths of the names.
            if !is_name(name.trim_matches(' ')) || matches!(name.trim(), "." | "..") {
                return Err(IllegalName::Other(format!("invalid {what} : {name}")));
            }
        }
        Ok(Self(crate::model::joined([namespace, "/", group, "/", data_id]).into()))
    }

    /// Returns the namespace that a client means by `tenant`. The public one has two spellings, empty and `public`.
    pub(crate) fn namespace_of(tenant: &str) -> Result<&str, IllegalName> {
        match tenant.trim_matches(' ') {
            "" => Ok(DEFAULT_NAMESPACE),
            name if is_too_long(name, MAX_NAMESPACE_CHARS) => {
                Err(IllegalName::Tenant(format!("too long tenant, over {MAX_NAMESPACE_CHARS}")))
            }
            name if is_name(name) => Ok(name),
            _ => Err(IllegalName::Tenant("invalid tenant".into())),
        }
    }

    /// Returns a value that sorts before all keys of `namespace`, and after those of earlier namespaces.
    pub(crate) fn start_of(namespace: &str) -> Self {
        Self([namespace, "/"].concat().into())
    }

    /// Returns the bounds of the keys of `namespace` whose group begins with `group`, or those of all keys.
    pub(crate) fn range(namespace: Option<&str>, group: &str) -> Range<Self> {
        let start = namespace.map(|namespace| [namespace, "/", group].concat()).unwrap_or_default();
        // No name contains the greatest of all characters.
        Self(start.as_str().into())..Self([&start, "\u{10ffff}"].concat().into())
    }

    /// Whether [`new`](Self::new) could have made this key.
    pub(crate) fn is_valid(&self) -> bool {
        Self::new(self.namespace(), self.group(), self.data_id()).is_ok_and(|made| made == *self)
    }

    /// Whether the group or the data id begins or ends with a blank.
    pub(crate) fn has_blanks(&self) -> bool {
        memchr::memchr(b' ', self.0.as_bytes()).is_some()
    }

    pub(crate) fn as_str(&self) -> &str {
        &self.0
    }

    pub(crate) fn namespace(&self) -> &str {
        self.names()[0]
    }

    /// Returns the namespace as Nacos 1.x and 2.x write it, which is empty for the public one.
    pub(crate) fn tenant(&self) -> &str {
        Some(self.namespace()).filter(|name| *name != DEFAULT_NAMESPACE).unwrap_or_default()
    }

    pub(crate) fn group(&self) -> &str {
        self.names()[1]
    }

    pub(crate) fn data_id(&self) -> &str {
        self.names()[2]
    }

    /// Returns the number by which consoles refer to the configuration. It is derived from the key, so it is the same on
    /// all nodes. It has 53 bits, so JavaScript reads it exactly.
    pub(crate) fn id(&self) -> u64 {
        let digest: [u8; 16] = Md5::digest(self.0.as_bytes()).into();
        (u128::from_be_bytes(digest) >> (128 - 53)) as u64
    }

    /// Returns the namespace, the group and the data id.
    pub(crate) fn names(&self) -> [&str; 3] {
        fn split(text: &str) -> (&str, &str) {
            // On such short texts, this loop is faster than `split_once`.
            let end = text.bytes().position(|byte| byte == b'/').unwrap_or(text.len());
            (text.get(..end).unwrap_or_default(), text.get(end + 1..).unwrap_or_default())
        }
        let (namespace, rest) = split(&self.0);
        let (group, data_id) = split(rest);
        [namespace, group, data_id]
    }
}

impl fmt::Display for Key {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

fn is_too_long(name: &str, max_chars: usize) -> bool {
    name.len() > max_chars && name.chars().nth(max_chars).is_some()
}

fn is_name(name: &str) -> bool {
    !name.is_empty() && name.chars().all(|c| c.is_alphanumeric() || matches!(c, '_' | '-' | '.' | ':'))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn both_spellings_of_the_public_namespace_are_one_key() {
        let key = Key::new("", "G", "größe:1").unwrap();
        assert_eq!(key, Key::new("public", "G", "größe:1").unwrap());
        assert_eq!([key.namespace(), key.tenant(), key.group(), key.data_id()], ["public", "", "G", "größe:1"]);
        assert!(key.id() < 1 << 53);
    }

    #[test]
    fn illegal_and_long_names_are_refused() {
        let long = "配".repeat(257);
        for (tenant, group, data_id) in
            [("a/b", "g", "d"), ("", "a/b", "d"), ("", "..", "d"), ("", "g", "a\n"), ("", "g", &long)]
        {
            assert!(Key::new(tenant, group, data_id).is_err(), "{tenant} {group} {data_id}");
        }
        assert!(Key::new("", "g", &long[3..]).is_ok());
    }
}
