//! Defines the answers of `/v1/status` and `/v1/inventory`, which only nacre has.
//!
//! The commands `status`, `services`, `offline` and `online` read them, and print them again with `--json`. Times are
//! Unix ms.

use std::collections::BTreeMap;
use std::fmt;

use serde::{Deserialize, Deserializer, Serialize, Serializer};

use crate::model::Metadata;
use crate::model::maintenance::Endpoint;
use crate::model::restart::Restoration;
use crate::model::{GROUP_SEPARATOR, ServiceKey};

/// What an operator wants to know first about a node.
#[derive(Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Status {
    pub(crate) version: String,
    pub(crate) commit: String,
    pub(crate) ready: bool,
    /// Why the node is not ready.
    pub(crate) reason: Option<String>,
    /// Why a ready node refuses valid changes.
    pub(crate) refusal: Option<String>,
    /// What the node reports to clients, such as `UP` or `READ_ONLY`.
    pub(crate) server_status: String,
    /// This is empty on a standalone node.
    pub(crate) members: Vec<Member>,
    pub(crate) counts: Counts,
    pub(crate) last_start: Start,
    pub(crate) incidents: Vec<Incident>,
    pub(crate) node_alerts: Vec<NodeAlert>,
    pub(crate) maintenances: Vec<Maintenance>,
    /// `None` if the node makes no backups.
    pub(crate) backups: Option<Backups>,
    /// The last use of a backup in the node's data directory.
    pub(crate) last_restore: Option<Restoration>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) refused_lookups: Vec<RefusedLookup>,
}

/// A read of a configuration that was refused for lack of a right.
#[derive(Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct RefusedLookup {
    /// As `NAMESPACE/GROUP/DATAID`.
    pub(crate) configuration: String,
    pub(crate) time_ms: u64,
    /// This names the user and the permission.
    pub(crate) detail: String,
}

/// How current the automatic backups are.
#[derive(Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Backups {
    pub(crate) latest_ms: Option<u64>,
    /// The age of the oldest change that no client repeats and no backup has.
    pub(crate) unsaved_for_ms: Option<u64>,
}

#[derive(Serialize, Deserialize)]
pub(crate) struct Member {
    pub(crate) address: String,
    pub(crate) state: String,
    pub(crate) leader: bool,
    /// Whether this is the member that answers.
    #[serde(rename = "self")]
    pub(crate) is_self: bool,
    /// Why the member is not ready, if it has said so.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) reason: Option<String>,
}

/// The numbers of the things that the caller may read.
#[derive(Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Counts {
    pub(crate) services: usize,
    pub(crate) instances: usize,
    pub(crate) usable_instances: usize,
    pub(crate) configurations: usize,
}

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Start {
    pub(crate) time_ms: u64,
    /// Whether the node found no stored data.
    pub(crate) new_store: bool,
    /// Whether the node found the data of a backup, so that no run came before.
    #[serde(default)]
    pub(crate) from_backup: bool,
    /// Whether the previous run ended without an orderly stop.
    pub(crate) after_crash: bool,
    pub(crate) downtime_ms: Option<u64>,
    pub(crate) restored_instances: u64,
    pub(crate) damage: Option<String>,
}

/// The names of a service or a configuration.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Name {
    pub(crate) namespace_id: String,
    pub(crate) group_name: String,
    pub(crate) name: String,
}

impl Name {
    pub(crate) fn grouped(&self) -> String {
        [&self.group_name, GROUP_SEPARATOR, &self.name].concat()
    }

    pub(crate) fn key(&self) -> ServiceKey {
        ServiceKey::new(&self.namespace_id, &self.grouped())
    }
}

impl fmt::Display for Name {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}/{}", self.namespace_id, self.group_name, self.name)
    }
}

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Incident {
    #[serde(flatten)]
    pub(crate) service: Name,
    /// What the service is, such as `down` or `reduced from 4 instances to 1`.
    pub(crate) detail: String,
    /// Why its instance has failed, in words.
    pub(crate) reason: Option<String>,
    pub(crate) since_ms: u64,
    pub(crate) subscribers: usize,
}

#[derive(Serialize, Deserialize)]
pub(crate) struct NodeAlert {
    pub(crate) name: String,
    pub(crate) detail: String,
}

/// Keeps the instances of a service at one address from callers.
#[derive(Clone, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Maintenance {
    #[serde(flatten)]
    pub(crate) service: Name,
    pub(crate) ip: String,
    /// `None` stands for all ports.
    pub(crate) port: Option<i32>,
    pub(crate) since_ms: u64,
    pub(crate) user: Option<String>,
    /// The IP address that the request came from.
    pub(crate) from: String,
    pub(crate) reason: String,
}

impl Maintenance {
    pub(crate) fn endpoint(&self) -> Endpoint {
        Endpoint::new(&self.ip, self.port)
    }

    pub(crate) fn address(&self) -> String {
        self.endpoint().to_string()
    }

    /// Returns the user who has begun the maintenance, or else the address from which that was done.
    pub(crate) fn author(&self) -> &str {
        self.user.as_ref().unwrap_or(&self.from)
    }
}

/// A line in the list of services.
#[derive(Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct ServiceCounts {
    #[serde(flatten)]
    pub(crate) service: Name,
    pub(crate) usable_instances: usize,
    pub(crate) instances: usize,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) maintenances: Vec<Maintenance>,
}

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Service {
    #[serde(flatten)]
    pub(crate) service: Name,
    pub(crate) instances: Vec<Instance>,
    /// Only a user who may read the whole namespace gets these.
    pub(crate) subscribers: Option<Vec<Subscriber>>,
    /// The members that have not named their subscribers.
    pub(crate) missing_members: Vec<String>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) maintenances: Vec<Maintenance>,
}

#[derive(Clone, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Instance {
    pub(crate) ip: String,
    pub(crate) port: i32,
    pub(crate) cluster_name: String,
    pub(crate) ephemeral: bool,
    pub(crate) usable: bool,
    pub(crate) healthy: bool,
    pub(crate) enabled: bool,
    /// Whether a maintenance covers the instance, which is then not enabled either.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) maintenance: bool,
    pub(crate) weight: f64,
    /// They are shared with the registry, so an answer that is too large is refused before it takes memory.
    #[serde(serialize_with = "write_object", deserialize_with = "read_object")]
    pub(crate) metadata: Metadata,
}

fn write_object<S: Serializer>(metadata: &Metadata, out: S) -> Result<S::Ok, S::Error> {
    out.collect_map(metadata.iter())
}

fn read_object<'de, D: Deserializer<'de>>(source: D) -> Result<Metadata, D::Error> {
    BTreeMap::<String, String>::deserialize(source).map(Metadata::from_iter)
}

#[derive(Serialize, Deserialize)]
pub(crate) struct Subscriber {
    pub(crate) ip: String,
    pub(crate) port: u16,
    pub(crate) app: Option<String>,
    /// Name and version of the client's library.
    pub(crate) agent: String,
}

/// An instance that was found by its address.
#[derive(Clone, Serialize, Deserialize)]
pub(crate) struct Found {
    #[serde(flatten)]
    pub(crate) service: Name,
    #[serde(flatten)]
    pub(crate) instance: Instance,
}
