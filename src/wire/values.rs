//! Defines the JSON in which the command line and the console read and change values. Nacos has none of it.

use serde::{Deserialize, Serialize};

use crate::error::{Error, Result};
use crate::model::configuration::value::{MAX_NAME_BYTES, is_name};

/// This stands for a secret wherever people see a filled text.
pub(crate) const MASK: &str = "******";
/// The warnings that setting a secret can have.
pub(crate) const OPEN_TO_ALL: &str =
    "clients need no login at this node, so any client can read the configurations with this secret";
pub(crate) const WAS_PLAIN: &str =
    "the earlier text was no secret, so backups and the data directory may still have it";

/// Fails unless a value may have this name.
///
/// The error doesn't repeat the name, because somebody may have typed a password in its place.
pub(crate) fn check_name(name: &str) -> Result<()> {
    if is_name(name) {
        return Ok(());
    }
    Err(Error::Input(format!(
        "the name of a value must have 1 to {MAX_NAME_BYTES} ASCII letters, digits, `-`, `_` and `.`"
    )))
}

/// Asks for a new text of a value. It is a body of JSON, because parameters get into the logs of proxies.
#[derive(Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub(crate) struct Setting {
    /// The id of the namespace, or `*` for a shared value.
    #[serde(default)]
    pub(crate) namespace_id: String,
    pub(crate) name: String,
    pub(crate) text: String,
    #[serde(default)]
    pub(crate) secret: bool,
    /// Makes the change although it locks out a listener.
    #[serde(default)]
    pub(crate) force: bool,
}

/// What setting a value has done.
#[derive(Serialize, Deserialize)]
pub(crate) struct Set {
    pub(crate) secret: bool,
    /// How many configurations use the value.
    pub(crate) configurations: usize,
    pub(crate) warnings: Vec<String>,
}

/// One line in the list of values.
#[derive(Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Listed {
    pub(crate) name: String,
    pub(crate) kind: State,
    /// Only a plain or shared value has this.
    pub(crate) text: Option<String>,
    /// Whether this node lacks the key of the secret.
    pub(crate) lacks_key: bool,
    /// Whether this is a shared value, and the namespace has its own of that name.
    pub(crate) overridden: bool,
    pub(crate) time_ms: Option<u64>,
    pub(crate) user: Option<String>,
    /// The console names this as `seen` when it changes the value. It is 0 for a missing one.
    #[serde(skip)]
    pub(crate) version: u64,
    /// Whether an undo has a text to bring back.
    #[serde(skip)]
    pub(crate) has_previous: bool,
    /// The configurations that use the value and that the caller may read, as `NAMESPACE/GROUP/DATAID`.
    pub(crate) used_by: Vec<String>,
}

/// What a name stands for in a namespace.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum State {
    Plain,
    Shared,
    Secret,
    /// A configuration refers to the name, and there is no such value.
    Missing,
}

/// What the publication of a text would do with its references.
#[derive(Default, Serialize)]
pub(crate) struct Review {
    pub(crate) references: Vec<Reference>,
    /// Why the publication would be refused, whether it is forced or not.
    pub(crate) refusal: Option<String>,
    /// The secrets that a present text refers to, and the new one doesn't.
    pub(crate) dropped: Vec<String>,
    /// A sentence for each permission that a present listener would lack.
    pub(crate) lockouts: Vec<String>,
}

/// One name in a [`Review`].
#[derive(Serialize)]
pub(crate) struct Reference {
    pub(crate) name: String,
    pub(crate) kind: State,
    pub(crate) text: Option<String>,
}

/// What `reseal` has done.
#[derive(Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Resealed {
    pub(crate) resealed: usize,
    /// The secrets whose key this node lacks, as `NAMESPACE/NAME`.
    pub(crate) lacking_key: Vec<String>,
}
