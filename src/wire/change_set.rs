//! Defines the JSON in which the command line and the console ask for plans and change sets. Nacos has none of it.

use serde::{Deserialize, Serialize};

use super::configuration::Original;
use super::source::{Choice, Source};
use crate::model::configuration::Content;

/// Asks for a plan, or for applying one.
#[derive(Serialize, Deserialize)]
pub(crate) struct Request {
    pub(crate) source: Origin,
    #[serde(flatten)]
    pub(crate) choice: Choice,
    #[serde(flatten)]
    pub(crate) options: Options,
    /// The fields that nobody knows. A misspelled one must not be passed over.
    #[serde(flatten)]
    pub(crate) unknown: serde_json::Map<String, serde_json::Value>,
}

/// Where the wanted texts come from.
#[derive(Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) enum Origin {
    /// A source that the caller has read and aimed.
    Texts(Box<Source>),
    /// One archive, dump or backup, or loose files.
    Files(Vec<Upload>),
    /// All configurations of another namespace.
    Namespace(String),
    Copies(Vec<Original>),
    /// The state before the change set with this number.
    Undo(u64),
}

#[derive(Serialize, Deserialize)]
pub(crate) struct Upload {
    pub(crate) name: String,
    pub(crate) base64: String,
}

#[derive(Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub(crate) struct Options {
    /// Removes the configurations that the source lacks.
    pub(crate) prune: bool,
    /// Leaves existing configurations alone.
    pub(crate) keep_existing: bool,
    /// Lets an undo replace what was changed again later, and any change lock listeners out of a secret.
    pub(crate) force: bool,
    /// Refuses a file whose syntax is wrong.
    pub(crate) strict: bool,
    /// Makes a plan that nobody will apply, so it needs no right to write.
    pub(crate) read_only: bool,
    /// Shows texts and the values of details.
    pub(crate) diffs: bool,
    pub(crate) message: String,
    /// The tokens of the plan that was shown. Without them, the present plan is applied.
    pub(crate) seen: Option<Vec<String>>,
    /// Takes texts that can't be filled. No request can ask for that.
    #[serde(skip)]
    pub(crate) is_preload: bool,
}

/// What an apply would change, or has changed.
#[derive(Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Plan {
    pub(crate) entries: Vec<Entry>,
    pub(crate) new_namespaces: Vec<String>,
    pub(crate) remarks: Vec<String>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) spared: Vec<Spared>,
    /// The number of the change set, after an apply that has changed a configuration.
    pub(crate) change_set: Option<u64>,
}

/// A key that stays although a pruning source lacks it.
#[derive(Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Spared {
    pub(crate) namespace: String,
    pub(crate) group: String,
    pub(crate) data_id: String,
    pub(crate) reason: String,
}

/// What a plan does with one key.
#[derive(Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub(crate) struct Entry {
    pub(crate) namespace: String,
    pub(crate) group: String,
    pub(crate) data_id: String,
    /// The variant that the entry is about. Only the plans of a rollback and a promotion have such entries.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) variant: Option<String>,
    pub(crate) action: Action,
    /// Differs as soon as the key or what is wanted of it changes.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub(crate) token: String,
    #[serde(skip_serializing_if = "String::is_empty")]
    pub(crate) place: String,
    /// Why the key is refused.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) reason: Option<String>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) warnings: Vec<String>,
    /// The type and the details that change.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) fields: Vec<Field>,
    /// The hunks of a unified diff.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) diff: Option<String>,
}

#[derive(Debug, Default, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Action {
    New,
    Changed,
    Unchanged,
    Removed,
    #[default]
    Refused,
}

#[derive(Serialize, Deserialize)]
pub(crate) struct Field {
    pub(crate) name: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) before: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) after: Option<String>,
}

impl Field {
    /// Returns the type, the details and the parts of a rule that differ, without their values unless `has_values`.
    pub(crate) fn between(before: &Content, after: &Content, has_values: bool) -> Vec<Self> {
        let mut fields = Vec::new();
        for ((name, before), (_, after)) in before.values_and_rule().zip(after.values_and_rule()) {
            if before != after {
                let [before, after] = [before, after].map(|value| has_values.then(|| value.to_owned()));
                fields.push(Self { name: name.to_owned(), before, after });
            }
        }
        fields
    }
}

/// One line in the list of change sets.
#[derive(Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Listed {
    pub(crate) number: u64,
    pub(crate) time_ms: u64,
    pub(crate) user: Option<String>,
    pub(crate) address: String,
    pub(crate) message: String,
    pub(crate) undoes: Option<u64>,
    pub(crate) namespaces: Vec<String>,
    pub(crate) new: u32,
    pub(crate) changed: u32,
    pub(crate) removed: u32,
}

/// One line in the list of a configuration's versions. It describes what a change has published.
#[derive(Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Version {
    pub(crate) version: u64,
    /// This and the next three fields are `None` for the text from before the oldest entry of the history.
    pub(crate) change: Option<String>,
    pub(crate) time_ms: Option<u64>,
    pub(crate) user: Option<String>,
    pub(crate) address: Option<String>,
    pub(crate) variant: Option<String>,
    /// The size of the text in bytes. It is `None` after a removal.
    pub(crate) size: Option<usize>,
    pub(crate) is_current: bool,
}

/// The clients that listen to some keys, on all members.
#[derive(Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Audience {
    pub(crate) listeners: Vec<Listener>,
    /// A sentence for each listener that a node had before its recent start, and that is not back.
    #[serde(default)]
    pub(crate) awaited: Vec<String>,
    /// The members whose listeners are not known.
    pub(crate) missing_members: Vec<String>,
}

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Listener {
    /// The configuration, as `NAMESPACE/GROUP/DATAID`.
    pub(crate) key: String,
    pub(crate) address: String,
    pub(crate) app: String,
    /// Name and version of the client's library.
    #[serde(default)]
    pub(crate) agent: String,
    /// The variant that the client is meant to read.
    #[serde(default)]
    pub(crate) variant: Option<String>,
    /// Whether the client has the text that it would read now.
    pub(crate) is_current: bool,
}

impl Audience {
    /// Returns a sentence for each reason why the list of listeners may be incomplete.
    pub(crate) fn gaps(&self) -> Vec<String> {
        let silent =
            self.missing_members.iter().map(|member| format!("the member {member} doesn't name its listeners"));
        self.awaited.iter().cloned().chain(silent).collect()
    }
}

impl Request {
    pub(crate) fn new(source: Origin, choice: Choice, options: Options) -> Self {
        Self { source, choice, options, unknown: serde_json::Map::new() }
    }
}

impl Plan {
    pub(crate) fn count(&self, action: Action) -> usize {
        self.entries.iter().filter(|entry| entry.action == action).count()
    }

    pub(crate) fn changes_nothing(&self) -> bool {
        self.count(Action::Unchanged) == self.entries.len() && self.new_namespaces.is_empty()
    }
}

impl Entry {
    pub(crate) fn name(&self) -> String {
        format!("{}/{}/{}", self.namespace, self.group, self.data_id)
    }

    /// Says where a refused key comes from, and why it is refused.
    pub(crate) fn refusal(&self) -> Option<String> {
        let place = if self.place.is_empty() { self.name() } else { self.place.clone() };
        self.reason.as_ref().map(|reason| format!("{place}: {reason}"))
    }
}
