//! Defines configurations, the texts that clients publish and read (`spec/config-service.md` 1).
//!
//! A [`Text`] never changes. It is stored once, in compressed pieces, under its SHA-256. Everything else only points at
//! a text: the current [`Configuration`] of a [`Key`], its variants for some clients, and each [`Revision`] in its
//! history. Each piece and each pointer is one row, a [`Record`].
//!
//! ```text
//!  key -> current ---> text -> pieces
//!      -> variants --> text -> pieces
//!      -> history ---> text -> pieces
//! ```
//!
//! A text can refer to a [`value`], which is a record too.
//!
//! Texts often hold secrets, so no type here prints one.

mod change;
mod change_set;
mod key;
pub(crate) mod origin;
pub(crate) mod reference;
mod text;
pub(crate) mod value;
pub(crate) mod variant;

use core::net::IpAddr;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::Metadata;
pub(crate) use change::{Condition, ConfigurationChange, Draft};
pub(crate) use change_set::{ChangeSet, Terms};
pub(crate) use key::IllegalName;
pub(crate) use key::Key;
pub(crate) use text::MAX_TEXT_BYTES;
pub(crate) use text::{NumberedPiece, Piece, Text, TextId};
use value::{Value, ValueKey};

/// The names of the details of a configuration. They are those of Nacos' parameters.
pub(crate) mod detail {
    pub(crate) const APP: &str = "appName";
    /// The tags, separated by commas.
    pub(crate) const TAGS: &str = "config_tags";
    pub(crate) const DESCRIPTION: &str = "desc";
    pub(crate) const USE: &str = "use";
    pub(crate) const EFFECT: &str = "effect";
    pub(crate) const SCHEMA: &str = "schema";
    /// The key with which a client has encrypted the text. nacre only stores it.
    pub(crate) const ENCRYPTED_KEY: &str = "encryptedDataKey";
    /// The addresses of the clients that read a beta text, separated by commas.
    pub(crate) const BETA_ADDRESSES: &str = "betaIps";
    /// The name of a variant, and for one by labels its expression and its priority.
    pub(crate) const VARIANT: &str = "grayName";
    pub(crate) const EXPRESSION: &str = "grayRuleExp";
    pub(crate) const PRIORITY: &str = "grayPriority";
    /// Who has published the key, see [`origin`](super::origin).
    pub(crate) const ORIGIN: &str = "origin";
    /// Says that the text is filled, see [`reference`](super::reference).
    pub(crate) const REFERENCES: &str = "references";
    /// The details that are of no use for another text.
    pub(crate) const OF_TEXT: [&str; 2] = [ENCRYPTED_KEY, REFERENCES];
    /// The details that say who reads a variant.
    pub(crate) const RULE: [&str; 4] = [BETA_ADDRESSES, VARIANT, EXPRESSION, PRIORITY];
    /// The details that a publication can name in its parameters.
    pub(crate) const PUBLISHED: [&str; 7] = [APP, TAGS, DESCRIPTION, USE, EFFECT, SCHEMA, ENCRYPTED_KEY];
}

/// The rules by which the strings of an SQL dump are read.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Dialect {
    Mysql,
    /// That of PostgreSQL, Oracle and DM.
    Standard,
}

/// The language of a text, which Nacos calls its type.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Kind {
    #[default]
    Text,
    Json,
    Xml,
    Yaml,
    Html,
    Properties,
    Toml,
}

impl Kind {
    pub(crate) const ALL: [Self; 7] =
        [Self::Text, Self::Json, Self::Xml, Self::Yaml, Self::Html, Self::Properties, Self::Toml];

    /// Returns the kind with this name. As in Nacos, an unknown name stands for plain text.
    pub(crate) fn named(name: &str) -> Self {
        Self::ALL.into_iter().find(|kind| kind.name().eq_ignore_ascii_case(name.trim())).unwrap_or_default()
    }

    /// Returns the kind that the extension of a file name suggests.
    pub(crate) fn of_file(name: &str) -> Self {
        match name.rsplit_once('.').map_or("", |(_, extension)| extension).to_ascii_lowercase().as_str() {
            "yml" => Self::Yaml,
            "htm" => Self::Html,
            extension => Self::named(extension),
        }
    }

    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Text => "text",
            Self::Json => "json",
            Self::Xml => "xml",
            Self::Yaml => "yaml",
            Self::Html => "html",
            Self::Properties => "properties",
            Self::Toml => "toml",
        }
    }
}

/// A pointer at a text, with what its publisher has said about it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Content {
    pub(crate) text: Text,
    pub(crate) kind: Kind,
    /// The keys are named in [`detail`].
    pub(crate) details: Metadata,
}

impl Content {
    /// Returns the type and all details that a publication can have, each with its name. A missing detail is empty.
    pub(crate) fn values(&self) -> impl Iterator<Item = (&'static str, &str)> {
        let details = detail::PUBLISHED.map(|name| (name, self.detail(name).unwrap_or_default()));
        [("type", self.kind.name())].into_iter().chain(details)
    }

    /// Like [`values`](Self::values), followed by the details that say who reads a variant.
    pub(crate) fn values_and_rule(&self) -> impl Iterator<Item = (&'static str, &str)> {
        let rule = [detail::BETA_ADDRESSES, detail::EXPRESSION, detail::PRIORITY];
        self.values().chain(rule.map(|name| (name, self.detail(name).unwrap_or_default())))
    }

    pub(crate) fn detail(&self, name: &str) -> Option<&str> {
        self.details.get(name)
    }
}

/// Says who has made a change, from where and when.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Signature {
    /// The date as Unix time in µs. A later change may have an earlier one.
    pub(crate) time_us: u64,
    pub(crate) user: Option<Arc<str>>,
    pub(crate) address: IpAddr,
}

impl Signature {
    pub(crate) fn time_ms(&self) -> u64 {
        self.time_us / 1_000
    }
}

/// The current text of a key, or one of its variants.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Configuration {
    pub(crate) content: Content,
    pub(crate) created: Signature,
    pub(crate) modified: Signature,
}

impl Configuration {
    /// Returns a number that differs after each publication.
    pub(crate) fn version(&self) -> u64 {
        // The clocks of two members can give the same time.
        self.modified.time_us ^ self.content.text.id.start()
    }
}

/// What a change did to a configuration.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Operation {
    Create,
    Update,
    Remove,
}

/// One entry in the history of a key. It is about a variant if its content is one.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Revision {
    pub(crate) operation: Operation,
    /// As in Nacos, this is the new content of a creation, and otherwise the content before the change.
    pub(crate) content: Content,
    pub(crate) by: Signature,
}

/// Identifies a [`Record`].
#[derive(Debug, Clone, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum RecordKey {
    /// The piece of a text with this index.
    Piece(TextId, u32),
    /// The text that clients read.
    Current(Key),
    /// The text that the clients at some addresses read instead.
    Beta(Key),
    /// An entry of the history. Its number is the time of the change in µs, raised above that of the previous entry.
    History(Key, u64),
    /// The note that configurations may have been lost. A snapshot of the cluster replaces it like any other row.
    Doubt,
    /// The change set with this number.
    ChangeSet(u64),
    /// The variant with this name, which is not that of the beta text.
    Variant(Key, Box<str>),
    /// A value that texts can refer to.
    Value(ValueKey),
    /// What this value was before its last change or its removal.
    Previous(ValueKey),
}

impl RecordKey {
    /// Returns the key of a variant, or without a name that of the current text.
    pub(crate) fn of_text(key: Key, variant: Option<&str>) -> Self {
        match variant {
            None => Self::Current(key),
            Some(variant::BETA) => Self::Beta(key),
            Some(name) => Self::Variant(key, name.into()),
        }
    }

    /// Is the reverse of [`of_text`](Self::of_text). Returns `None` unless this is the key of a text that clients read.
    pub(crate) fn text(&self) -> Option<(&Key, Option<&str>)> {
        match self {
            Self::Current(key) => Some((key, None)),
            Self::Beta(key) => Some((key, Some(variant::BETA))),
            Self::Variant(key, name) => Some((key, Some(name))),
            Self::Piece(..) | Self::History(..) | Self::Doubt | Self::ChangeSet(_) => None,
            Self::Value(_) | Self::Previous(_) => None,
        }
    }
}

/// The value of a row about configurations. Each variant belongs to the [`RecordKey`] of the same name.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
#[allow(missing_docs, reason = "the variants are those of RecordKey")]
pub enum Record {
    Piece(Piece),
    Current(Arc<Configuration>),
    Beta(Arc<Configuration>),
    History(Arc<Revision>),
    /// The time in µs at which the node found its store damaged.
    Doubt(u64),
    ChangeSet(Arc<ChangeSet>),
    Variant(Arc<Configuration>),
    Value(Arc<Value>),
    Previous(Arc<Value>),
}

impl Record {
    /// Returns the value for the key that [`RecordKey::of_text`] returns.
    pub(crate) fn of_text(text: Arc<Configuration>, variant: Option<&str>) -> Self {
        match variant {
            None => Self::Current(text),
            Some(variant::BETA) => Self::Beta(text),
            Some(_) => Self::Variant(text),
        }
    }

    /// Whether this value has the right type for `key`.
    pub(crate) fn fits(&self, key: &RecordKey) -> bool {
        match key {
            RecordKey::Piece(..) => matches!(self, Self::Piece(_)),
            RecordKey::Current(_) => matches!(self, Self::Current(_)),
            RecordKey::Beta(_) => matches!(self, Self::Beta(_)),
            RecordKey::History(..) => matches!(self, Self::History(_)),
            RecordKey::Doubt => matches!(self, Self::Doubt(_)),
            RecordKey::ChangeSet(_) => matches!(self, Self::ChangeSet(_)),
            RecordKey::Variant(_, name) => {
                matches!(self, Self::Variant(one) if **name != *variant::BETA && one.content.variant() == Some(name))
            }
            RecordKey::Value(key) => matches!(self, Self::Value(one) if one.fits(key)),
            RecordKey::Previous(key) => matches!(self, Self::Previous(one) if one.fits(key)),
        }
    }

    /// Returns the text that clients read, if this record is one.
    pub(crate) fn text(&self) -> Option<&Arc<Configuration>> {
        match self {
            Self::Current(text) | Self::Beta(text) | Self::Variant(text) => Some(text),
            Self::Piece(_) | Self::History(_) | Self::Doubt(_) | Self::ChangeSet(_) => None,
            Self::Value(_) | Self::Previous(_) => None,
        }
    }

    /// Returns the content, if this record points at a text.
    pub(crate) fn content(&self) -> Option<&Content> {
        match self {
            Self::Current(text) | Self::Beta(text) | Self::Variant(text) => Some(&text.content),
            Self::History(revision) => Some(&revision.content),
            Self::Piece(_) | Self::Doubt(_) | Self::ChangeSet(_) => None,
            Self::Value(_) | Self::Previous(_) => None,
        }
    }
}
