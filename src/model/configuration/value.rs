//! Defines values: the named texts of a namespace that configurations refer to (see [`reference`](super::reference)).
//!
//! A *shared* value holds for every namespace that has none of that name. A *secret* is a value that is only stored
//! encrypted. The *previous text* of a value is the one before its last change or its removal. It counts as history.

use std::fmt;
use std::sync::Arc;

use aws_lc_rs::hmac;
use serde::{Deserialize, Serialize};

use super::{Key, Piece, Signature};

/// The size of the largest value in bytes.
pub(crate) const MAX_VALUE_BYTES: usize = 64 << 10;
/// What encryption adds to a secret, in bytes.
const SEAL_BYTES: usize = 28;
pub(crate) const MAX_NAME_BYTES: usize = 128;
/// The shared values stand under this name, which no namespace can have.
pub(crate) const SHARED: &str = "*";

/// Whether a value may have this name.
pub(crate) fn is_name(name: &str) -> bool {
    (1..=MAX_NAME_BYTES).contains(&name.len()) && name.bytes().all(is_in_name)
}

pub(crate) fn is_in_name(byte: u8) -> bool {
    byte.is_ascii_alphanumeric() || matches!(byte, b'-' | b'_' | b'.')
}

/// The name of a value in the form `NAMESPACE/NAME`.
#[derive(Debug, Clone, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize)]
pub struct ValueKey(Arc<str>);

impl ValueKey {
    /// Joins names that the caller has checked. With an empty `name`, the key sorts before all of its namespace.
    pub(crate) fn new(namespace: &str, name: &str) -> Self {
        Self([namespace, "/", name].concat().into())
    }

    fn is_valid(&self) -> bool {
        let is_namespace = Key::namespace_of(self.namespace()).is_ok_and(|id| id == self.namespace());
        is_name(self.name()) && (self.is_shared() || is_namespace)
    }

    pub(crate) fn as_str(&self) -> &str {
        &self.0
    }

    pub(crate) fn namespace(&self) -> &str {
        self.0.split_once('/').map_or("", |(namespace, _)| namespace)
    }

    pub(crate) fn name(&self) -> &str {
        self.0.split_once('/').map_or("", |(_, name)| name)
    }

    pub(crate) fn is_shared(&self) -> bool {
        self.namespace() == SHARED
    }
}

impl fmt::Display for ValueKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

/// A stored value.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Value {
    pub(crate) body: Body,
    /// A random number that differs after each change. A checksum would let people guess a secret.
    pub(crate) version: u64,
    pub(crate) created: Signature,
    pub(crate) modified: Signature,
}

/// The text of a value as it is stored.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) enum Body {
    Plain(Arc<str>),
    Secret(Sealed),
}

/// An encrypted text.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Sealed {
    pub(crate) key: KeyId,
    /// The nonce, the ciphertext and the tag of AES-256-GCM.
    pub(crate) bytes: Piece,
}

/// Tells the keys of secrets apart, and says nothing about their bytes.
pub(crate) type KeyId = super::text::Digest<8>;

/// Returns the id of the key that a setting has in these `bytes`.
pub(crate) fn key_id(bytes: &[u8]) -> Option<KeyId> {
    let tag = hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, bytes), b"nacre secrets id");
    tag.as_ref().first_chunk().copied().map(KeyId::from)
}

impl fmt::Debug for Body {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Plain(_) => "Plain",
            Self::Secret(_) => "Secret",
        })
    }
}

impl Value {
    /// Whether a node could have stored this value under `key`.
    pub(super) fn fits(&self, key: &ValueKey) -> bool {
        key.is_valid() && self.size() <= MAX_VALUE_BYTES && !(key.is_shared() && self.is_secret())
    }

    pub(crate) fn sealed(&self) -> Option<&Sealed> {
        match &self.body {
            Body::Plain(_) => None,
            Body::Secret(sealed) => Some(sealed),
        }
    }

    pub(crate) fn is_secret(&self) -> bool {
        self.sealed().is_some()
    }

    /// Returns the length of the text in bytes.
    pub(crate) fn size(&self) -> usize {
        match &self.body {
            Body::Plain(text) => text.len(),
            Body::Secret(sealed) => sealed.bytes.size().saturating_sub(SEAL_BYTES),
        }
    }
}
