//! Defines the commands that change configurations.
//!
//! They are a part of the Raft log, so they contain everything that differs between nodes, such as the time.

use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::value::{Value, ValueKey};
use super::{Content, Key, NumberedPiece, Signature, Terms, TextId};

/// A change of configurations. It takes effect wholly or not at all.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub enum ConfigurationChange {
    /// Stores pieces for a later publication.
    Store(Vec<NumberedPiece>),
    /// Points keys at texts. It fails if a piece of these texts is neither stored nor in the command.
    Publish {
        /// The pieces that travel with the command.
        pieces: Vec<NumberedPiece>,
        /// What is published. No key occurs twice.
        drafts: Vec<Draft>,
        /// What happens to keys that have a text already.
        condition: Condition,
        /// The publisher.
        by: Signature,
    },
    /// Removes configurations with their variants. Their history stays. No key occurs twice.
    Remove(Vec<Key>, Signature),
    /// Removes a beta text without an entry in the history, as Raft logs of format level 4 do.
    StopBeta(Key),
    /// Removes old history, and the texts that nothing points at afterwards.
    Prune {
        /// The number of the last entry to remove. One command removes only a limited number of entries.
        up_to: u64,
        /// Further texts to remove if nothing points at them.
        unused: Vec<TextId>,
    },
    /// Lets missing configurations count as missing again, after a store was damaged.
    EndDoubt,
    /// Removes these entries of the history, and the texts that nothing points at afterwards. No entry occurs twice.
    Trim(Vec<(Key, u64)>),
    /// Like `Publish`, but it leaves out the drafts that change nothing, and notes the rest as a change set.
    #[allow(missing_docs, reason = "the fields are those of Publish")]
    Apply { pieces: Vec<NumberedPiece>, drafts: Vec<Draft>, condition: Condition, by: Signature, terms: Box<Terms> },
    /// Removes the variant with this name, if there is one.
    EndVariant(Key, Box<str>, Signature),
    /// Makes the variant with this name the current text, and removes it. The condition is about the variant's text.
    Promote(Key, Box<str>, Condition, Signature),
    /// Like `PutValue`, with the guard of format level 6.
    SetValue {
        /// The namespace and the name.
        key: ValueKey,
        /// A secret is already encrypted.
        value: Option<Arc<Value>>,
        /// The command fails unless the texts and values around the key still have this version.
        seen: u64,
    },
    /// The guard of format level 6 for texts with references: it fails unless the values of their namespaces still have this
    /// version.
    Checked(u64, Box<ConfigurationChange>),
    /// The guard of format level 6 for any change: it fails unless its keys still have this `Configurations::version`.
    Guarded(u64, Box<ConfigurationChange>),
    /// Stores a value, or removes it, and leaves its previous text alone. A secret is already encrypted.
    PutValue(ValueKey, Option<Arc<Value>>),
    /// Like `Promote`, but the variant counts as having the type and the details of this draft.
    PromoteAs(Draft, Signature),
    /// Publishes several stored texts of one key that has none. A current text comes first, and becomes a change set.
    #[allow(missing_docs, reason = "the fields are those of Apply")]
    Restore { drafts: Vec<Draft>, by: Signature, terms: Box<Terms> },
    /// Stores or removes a value and its previous text together. Secrets are already encrypted.
    #[allow(missing_docs, reason = "the fields are the rows")]
    ReplaceValue { key: ValueKey, value: Option<Arc<Value>>, previous: Option<Arc<Value>> },
    /// Removes the previous texts of these values, as far as they still have these versions.
    DropPrevious(Vec<(ValueKey, u64)>),
}

impl ConfigurationChange {
    /// Returns what the command publishes.
    pub(crate) fn drafts(&self) -> &[Draft] {
        match self {
            Self::Publish { drafts, .. } | Self::Apply { drafts, .. } | Self::Restore { drafts, .. } => drafts,
            Self::PromoteAs(draft, _) => std::slice::from_ref(draft),
            Self::Checked(_, change) | Self::Guarded(_, change) => change.drafts(),
            Self::Store(_) | Self::Remove(..) | Self::StopBeta(_) | Self::Prune { .. } | Self::EndDoubt => &[],
            Self::Trim(_) | Self::EndVariant(..) | Self::Promote(..) | Self::SetValue { .. } => &[],
            Self::PutValue(..) | Self::ReplaceValue { .. } | Self::DropPrevious(_) => &[],
        }
    }

    /// Returns the keys whose current texts or variants the command changes.
    pub(crate) fn keys(&self) -> Vec<&Key> {
        let published = self.drafts().iter().map(|draft| &draft.key);
        match self {
            Self::Publish { .. } | Self::PromoteAs(..) | Self::Restore { .. } => published.collect(),
            Self::Apply { terms, .. } => published.chain(&terms.removals).collect(),
            Self::Remove(keys, _) => keys.iter().collect(),
            Self::StopBeta(key) | Self::EndVariant(key, ..) | Self::Promote(key, ..) => vec![key],
            Self::Checked(_, change) | Self::Guarded(_, change) => change.keys(),
            Self::Store(_) | Self::Prune { .. } | Self::EndDoubt | Self::Trim(_) => Vec::new(),
            Self::SetValue { .. } | Self::PutValue(..) | Self::ReplaceValue { .. } | Self::DropPrevious(_) => {
                Vec::new()
            }
        }
    }

    pub(crate) fn is_change_set(&self) -> bool {
        matches!(self, Self::Apply { .. })
            || matches!(self, Self::Checked(_, change) | Self::Guarded(_, change) if change.is_change_set())
    }
}

/// A configuration that is to be published.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Draft {
    pub(crate) key: Key,
    /// An empty detail removes the previous value. The application and the tags stay if they are not named.
    pub(crate) content: Content,
}

/// What a publication does if a key has a text already.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Condition {
    /// It replaces the text.
    Overwrite,
    /// It replaces the text if that has this MD5, and fails otherwise. This is compare-and-set. Only commands of format
    /// level 6 and earlier have it, and they create a missing key. A use case turns it into an `Expect::Md5`.
    Md5(String),
    /// It leaves this key alone.
    Skip,
    /// It publishes nothing at all.
    Abort,
}
