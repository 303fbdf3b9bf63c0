//! Defines the commands that change the namespaces that the console shows (`spec/operator-api.md` 7).

use std::sync::Arc;

use serde::{Deserialize, Serialize};

/// A change of one namespace. The first value of each variant is the id of the namespace.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum LabelChange {
    /// Creates a namespace. If the id is taken, nothing changes and the outcome is
    /// [`Outcome::Exists`](super::Outcome::Exists).
    Create(Arc<str>, LabelText),
    /// Replaces the name and description of a namespace. Nothing happens if the id is unknown.
    Rename(Arc<str>, LabelText),
    /// Deletes a namespace. The services in it stay registered. Nothing happens if the id is unknown.
    Remove(Arc<str>),
}

/// The texts of a namespace that the console shows.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct LabelText {
    /// Name of the namespace.
    pub name: String,
    /// Description of the namespace, if the operator entered one.
    pub(crate) description: Option<String>,
}
