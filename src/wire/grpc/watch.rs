//! Reads and prints the gRPC messages about watches of patterns (`spec/grpc.md` 7).

use serde::Deserialize;
use serde_json::{Value, json};

use super::server_request;
use crate::model::configuration::Key;
use crate::model::watch::{Kind, Name, Notice};
use crate::model::{GROUP_SEPARATOR, ServiceKey};
use crate::wire::lenient::{self, or_default};

/// A request to watch services or configurations, or to end that.
#[derive(Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub(crate) struct Request {
    #[serde(deserialize_with = "or_default")]
    pub(crate) group_key_pattern: String,
    #[serde(deserialize_with = "or_default")]
    pub(crate) watch_type: String,
    /// Whether the client waits for the notice that it has all its first names.
    #[serde(alias = "isInitializing", deserialize_with = "or_default")]
    pub(crate) initializing: bool,
    received_group_keys: Option<Vec<String>>,
}

impl Request {
    /// Reads a request. Returns `None` if the text is not a JSON object or if a field has the wrong type.
    pub(crate) fn read(text: &[u8]) -> Option<Self> {
        lenient::object(std::str::from_utf8(text).ok()?)
    }

    /// Returns the names that the client has, with `None` for each unreadable one.
    pub(crate) fn names(&self, kind: Kind) -> impl Iterator<Item = Option<Name>> {
        self.received_group_keys.iter().flatten().map(move |text| read_name(kind, text))
    }
}

fn read_name(kind: Kind, text: &str) -> Option<Name> {
    Some(match kind {
        Kind::Services => {
            let (namespace, name) = text.split_once(GROUP_SEPARATOR)?;
            Name::Service(ServiceKey::new(namespace, name))
        }
        Kind::Configurations => {
            let (data_id, rest) = text.split_once('+')?;
            let (group, tenant) = rest.split_once('+')?;
            Name::Configuration(Key::new(tenant, group, data_id).ok()?)
        }
    })
}

/// Clients escape `+` and `%` in the key of a configuration, but no name can have them.
fn print_name(name: &Name) -> String {
    match name {
        Name::Service(key) => [&*key.namespace, &key.name].join(GROUP_SEPARATOR),
        Name::Configuration(key) => [key.data_id(), key.group(), key.namespace()].join("+"),
    }
}

/// The words in which the messages about services differ from those about configurations.
struct Words {
    module: &'static str,
    sync_request: &'static str,
    change_request: &'static str,
    name_field: &'static str,
    change_field: &'static str,
    added: &'static str,
    removed: &'static str,
}

const SERVICES: Words = Words {
    module: "naming",
    sync_request: "NamingFuzzyWatchSyncRequest",
    change_request: "NamingFuzzyWatchChangeNotifyRequest",
    name_field: "serviceKey",
    change_field: "changedType",
    added: "ADD_SERVICE",
    removed: "DELETE_SERVICE",
};

const CONFIGURATIONS: Words = Words {
    module: "config",
    sync_request: "ConfigFuzzyWatchSyncRequest",
    change_request: "ConfigFuzzyWatchChangeNotifyRequest",
    name_field: "groupKey",
    change_field: "changeType",
    added: "ADD_CONFIG",
    removed: "DELETE_CONFIG",
};

/// Returns the type and the content of the request that carries a notice.
pub(crate) fn notification(request_id: &str, notice: &Notice) -> (&'static str, Vec<u8>) {
    let words = match notice {
        Notice::First(pattern, _) | Notice::Complete(pattern) if pattern.kind == Kind::Services => &SERVICES,
        Notice::Added(Name::Service(_)) | Notice::Removed(Name::Service(_)) => &SERVICES,
        _ => &CONFIGURATIONS,
    };
    let sync = |pattern: &str, sync_type: &str| {
        let context = |name| json!({words.name_field: print_name(name), "changedType": words.added});
        let contexts: Vec<Value> = notice.names().iter().map(context).collect();
        let fields = json!({
            "groupKeyPattern": pattern, "syncType": sync_type, "contexts": contexts, "totalBatch": 1, "currentBatch": 1,
        });
        (words.sync_request, fields)
    };
    let change = |name, change: &str| {
        (words.change_request, json!({words.name_field: print_name(name), words.change_field: change}))
    };
    let (kind, fields) = match notice {
        Notice::First(pattern, _) => sync(&pattern.text, "FUZZY_WATCH_INIT_NOTIFY"),
        Notice::Complete(pattern) => sync(&pattern.text, "FINISH_FUZZY_WATCH_INIT_NOTIFY"),
        Notice::Added(name) => change(name, words.added),
        Notice::Removed(name) => change(name, words.removed),
    };
    (kind, server_request(request_id, words.module, fields))
}
