//! Reads the parameter `instances`, which names the instances whose metadata a request changes
//! (`spec/instance-api.md` 5.12).

use serde::Deserialize;
use serde::de::IgnoredAny;

use super::bounds::count_values;
use super::lenient::{Lenient, or_default};
use crate::error::{Error, Result};
use crate::model::{DEFAULT_CLUSTER, InstanceKey, ServiceKey};

/// The largest number of entries in the list.
const MAX_LISTED: usize = 50_000;

/// One entry of the list. Other fields of the entry are ignored.
#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct Entry {
    ip: Lenient<String>,
    #[serde(deserialize_with = "or_default")]
    port: i32,
    cluster_name: Lenient<String>,
    ephemeral: Lenient<bool>,
}

impl Entry {
    /// Returns the key of the instance, or `None` if the entry has no address. `ephemeral` counts if the entry doesn't
    /// name its kind.
    pub(crate) fn key(self, service: &ServiceKey, ephemeral: bool) -> Option<InstanceKey> {
        let cluster = self.cluster_name.0.filter(|name| !name.trim().is_empty());
        Some(InstanceKey {
            service: service.clone(),
            cluster: cluster.as_deref().unwrap_or(DEFAULT_CLUSTER).into(),
            ip: self.ip.0?.into(),
            port: self.port,
            ephemeral: self.ephemeral.0.unwrap_or(ephemeral),
        })
    }
}

/// Reads the list. Returns `None` if `text` is no JSON list of instances, and an error if it is too large.
pub(crate) fn parse(text: &str) -> Result<Option<Vec<Entry>>> {
    count_values(text.as_bytes())?;
    if serde_json::from_str::<Vec<IgnoredAny>>(text).is_ok_and(|entries| entries.len() > MAX_LISTED) {
        return Err(Error::Input(format!("a request may list {MAX_LISTED} instances")));
    }
    Ok(serde_json::from_str(text).ok())
}
