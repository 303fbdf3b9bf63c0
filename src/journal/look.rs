//! Defines what the journal knows of one instance: its [`Place`] in the service, and its [`Look`].

use std::collections::BTreeMap;
use std::sync::Arc;

use rusqlite::Result;
use serde::{Deserialize, Serialize};

use super::database::damage;
use super::json::Json;
use crate::model::Instance;
use crate::registry::Slot;

/// Most looks take fewer bytes than this.
const USUAL_BYTES: usize = 128;

/// Identifies an instance within its service.
#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct Place {
    #[serde(rename = "clusterName")]
    pub(crate) cluster: String,
    pub(crate) ip: String,
    pub(crate) port: i32,
    pub(crate) ephemeral: bool,
}

/// What clients see of an instance. It is stored as an array, which takes less room than an object.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(from = "StoredLook", into = "StoredLook")]
pub(crate) struct Look {
    pub(crate) healthy: bool,
    pub(crate) enabled: bool,
    pub(crate) weight: f64,
    pub(crate) metadata: Option<BTreeMap<String, String>>,
    pub(super) id: Option<String>,
    /// The other entries that a batch has registered at the same address.
    pub(super) further: Vec<Look>,
}

type StoredLook = (u8, u8, f64, Option<BTreeMap<String, String>>, Option<String>, Vec<Look>);

impl From<StoredLook> for Look {
    fn from((healthy, enabled, weight, metadata, id, further): StoredLook) -> Self {
        Self { healthy: healthy != 0, enabled: enabled != 0, weight, metadata, id, further }
    }
}

impl From<Look> for StoredLook {
    fn from(Look { healthy, enabled, weight, metadata, id, further }: Look) -> Self {
        (healthy.into(), enabled.into(), weight, metadata, id, further)
    }
}

impl Place {
    pub(super) fn of(slot: &Slot) -> Self {
        Self {
            cluster: String::from(&**slot.cluster()),
            ip: slot.ip().to_owned(),
            port: slot.port(),
            ephemeral: slot.is_ephemeral(),
        }
    }
}

impl Look {
    pub(super) fn of(instance: &Instance) -> Self {
        Self { further: instance.further_entries().iter().map(Self::alone).collect(), ..Self::alone(instance) }
    }

    fn alone(Instance { healthy, enabled, weight, metadata, id, .. }: &Instance) -> Self {
        let metadata = metadata.as_ref().map(|all| all.iter().map(|(key, value)| (key.into(), value.into())).collect());
        let (id, further) = (id.as_deref().map(str::to_owned), Vec::new());
        Self { healthy: *healthy, enabled: *enabled, weight: *weight, metadata, id, further }
    }

    /// Returns an instance with the properties that the journal compares.
    pub(super) fn instance(&self) -> Arc<Instance> {
        let Self { healthy, enabled, weight, .. } = *self;
        let metadata = self.metadata.clone().map(FromIterator::from_iter);
        Arc::new(Instance { healthy, enabled, weight, metadata, ..Instance::default() })
    }

    /// Whether clients would send requests to the instance.
    pub(crate) fn is_usable(&self) -> bool {
        self.healthy && self.enabled && self.weight > 0.0
    }
}

/// A look as the JSON that is stored. Most looks are only ever written, so they are kept in this form.
#[derive(Debug, Clone, PartialEq, Deserialize)]
#[serde(from = "Look")]
pub(super) struct LookJson(String);

impl LookJson {
    /// Returns the JSON of [`Look::of`].
    pub(super) fn of(instance: &Instance) -> Self {
        let mut json = Json::with_capacity(USUAL_BYTES);
        write_look(instance, &instance.further_entries(), &mut json);
        Self(String::from_utf8(json.into_bytes()).unwrap_or_default())
    }

    pub(super) fn stored(json: &str) -> Self {
        Self(json.to_owned())
    }

    pub(super) fn as_str(&self) -> &str {
        &self.0
    }

    pub(super) fn parse(&self) -> Result<Look> {
        serde_json::from_str(&self.0).map_err(|_| damage("an instance"))
    }
}

impl From<Look> for LookJson {
    fn from(look: Look) -> Self {
        Self(serde_json::to_string(&StoredLook::from(look)).unwrap_or_default())
    }
}

fn write_look(
    Instance { healthy, enabled, weight, metadata, id, .. }: &Instance,
    further: &[Instance],
    json: &mut Json,
) {
    json.raw(if *healthy { "[1," } else { "[0," }).raw(if *enabled { "1," } else { "0," }).value(weight);
    let pair = |(key, value), json: &mut Json| _ = json.text(key).raw(":").text(value);
    match metadata {
        Some(metadata) => json.raw(",{").separated(metadata.iter(), pair).raw("},"),
        None => json.raw(",null,"),
    };
    json.optional(id.as_deref()).raw(",[");
    json.separated(further.iter(), |entry, json| write_look(entry, &[], json)).raw("]]");
}
