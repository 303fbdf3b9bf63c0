//! Defines change sets: what one import, clone, rollback or apply has changed.
//!
//! A change set doesn't list its keys. Each of them has an entry in its history, and all these entries have the same
//! number. So a change set of any size fits into one row, and it can be undone for as long as the history has them all.

use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::{Key, Signature};
use crate::model::command::LabelText;

/// One change of several configurations.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ChangeSet {
    pub(crate) by: Signature,
    pub(crate) message: String,
    /// The number of the change set that this one has undone.
    pub(crate) undoes: Option<u64>,
    /// The namespaces of its keys, in their order.
    pub(crate) namespaces: Vec<String>,
    /// The number of its entries in the history.
    pub(crate) revision: u64,
    pub(crate) created: u32,
    pub(crate) updated: u32,
    pub(crate) removed: u32,
}

impl ChangeSet {
    /// Returns the number of its keys.
    pub(crate) fn size(&self) -> usize {
        self.created as usize + self.updated as usize + self.removed as usize
    }
}

/// What the command for a change set has beside the texts that it publishes.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct Terms {
    /// The guard of format level 6: the outcome is `Outdated` unless each of these keys still has this version.
    pub(crate) guards: Vec<(Key, u64)>,
    /// The configurations to remove. No key occurs twice, or among those that are published.
    pub(crate) removals: Vec<Key>,
    /// The namespaces to create, unless they exist.
    pub(crate) labels: Vec<(Arc<str>, LabelText)>,
    pub(crate) message: String,
    pub(crate) undoes: Option<u64>,
}
