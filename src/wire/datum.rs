//! Prints and reads the lists of ephemeral instances that Nacos nodes send each other (`spec/distro.md` 2 and 3).
//!
//! Nacos calls the whole list of one service a *datum*. Nodes send each other many of them in one JSON object, in which
//! each datum has a key:
//!
//! ```json
//! {"com.alibaba.nacos.naming.iplist.ephemeral.NAMESPACE##GROUP@@NAME":
//!     {"key": "...", "value": {"instanceList": [...]}, "timestamp": 1}}
//! ```

use std::borrow::Cow;
use std::collections::{BTreeMap, HashSet};
use std::sync::Arc;

use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;

use super::instance::{FullInstance, Host};
use super::json::{self, Array, Object};
use super::lenient::Lenient;
use super::metadata;
use crate::error::{Error, Result};
use crate::model::lifetime::Lifetime;
use crate::model::weight::bounded_weight;
use crate::model::{DEFAULT_APP, DEFAULT_CLUSTER, Instance, InstanceKey, MAX_ROW_BYTES, Metadata, ServiceKey};

/// Nacos nodes exchange the ephemeral instances of each service under a key. All of these keys begin with this text.
const EPHEMERAL: &str = "com.alibaba.nacos.naming.iplist.ephemeral.";
/// The text that separates the namespace from the name of the service in a key, as in `public##GROUP@@NAME`.
const SEPARATOR: &str = "##";
/// Before instances are printed as JSON, this many bytes of memory are reserved for each of them.
const USUAL_BYTES: usize = 480;

/// Returns the key under which Nacos nodes exchange the ephemeral instances of `service`.
pub fn key(service: &ServiceKey) -> String {
    [EPHEMERAL, &service.namespace, SEPARATOR, &service.name].concat()
}

/// Reads a key that [`key`] or a Nacos node has built, and returns the service in it. Returns `None` if the key doesn't
/// belong to ephemeral instances. The namespace ends at the first `##`, and the name of the service ends at the second
/// one.
pub fn service_of(key: &str) -> Option<ServiceKey> {
    let mut names = key.strip_prefix(EPHEMERAL)?.split(SEPARATOR);
    Some(ServiceKey::new(names.next()?, names.next()?))
}

/// All ephemeral instances of one service.
#[derive(Debug, Clone, PartialEq)]
pub struct Datum {
    /// The service that the instances belong to.
    pub service: ServiceKey,
    /// All ephemeral instances of the service.
    pub instances: Vec<Listed>,
}

/// One ephemeral instance in the list that nodes exchange about a service.
#[derive(Debug, Clone, PartialEq)]
pub struct Listed {
    /// The address of the instance.
    pub key: InstanceKey,
    /// The content of the instance.
    pub instance: Arc<Instance>,
    /// When the client sent its last heartbeat, as Unix time in ms. The time comes from the system clock of the node
    /// that sent this instance.
    pub last_beat_ms: u64,
}

/// Appends a JSON object with the ephemeral instances of several services.
pub fn write(data: &[Datum], out: &mut Vec<u8>) {
    #[derive(Serialize)]
    struct DatumJson<V> {
        key: String,
        value: V,
        timestamp: u64,
    }
    #[derive(Serialize)]
    #[serde(rename_all = "camelCase")]
    struct Value<L> {
        instance_list: L,
    }
    out.reserve(data.iter().map(|datum| 256 + datum.instances.len() * USUAL_BYTES).sum());
    let no_metadata = Metadata::default();
    let data = data.iter().map(|datum| {
        let instances = datum.instances.iter().map(|listed| {
            let host = Host::new(&listed.key, &listed.instance);
            FullInstance::for_node(&host, &datum.service.name, listed.last_beat_ms, &no_metadata)
        });
        let key = key(&datum.service);
        (key.clone(), DatumJson { key, value: Value { instance_list: Array(instances) }, timestamp: 1 })
    });
    json::write(&Object(data), out);
}

/// The JSON object with the ephemeral instances of one service, as another node sends it. All fields except `value` are
/// ignored.
#[derive(Deserialize)]
struct DatumMessage<'a> {
    #[serde(borrow)]
    value: ValueMessage<'a>,
}

/// The JSON object `{"instanceList": [...]}`, in which another node sends the instances of a service. Reading fails if
/// the field `instanceList` is missing. Otherwise the service would seem to have no instances, and this node would
/// remove them all.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct ValueMessage<'a> {
    #[serde(borrow)]
    instance_list: Vec<InstanceMessage<'a>>,
}

/// The JSON object of an instance that another node has sent. Fields that are not listed here are ignored. For example,
/// `serviceName` isn't needed, because the service is already known.
#[derive(Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
struct InstanceMessage<'a> {
    #[serde(borrow)]
    instance_id: Lenient<Cow<'a, str>>,
    #[serde(borrow)]
    ip: Lenient<Cow<'a, str>>,
    port: Lenient<i32>,
    weight: Lenient<f64>,
    healthy: Lenient<bool>,
    enabled: Lenient<bool>,
    ephemeral: Lenient<bool>,
    marked: Lenient<bool>,
    #[serde(borrow)]
    cluster_name: Lenient<Cow<'a, str>>,
    #[serde(default = "no_pairs", deserialize_with = "metadata::read")]
    metadata: Option<Metadata>,
    last_beat: Lenient<f64>,
    #[serde(borrow)]
    app: Lenient<Cow<'a, str>>,
}

/// Returns the metadata of an instance whose JSON has no field `metadata`. Nacos nodes leave out this field if the
/// metadata are empty.
fn no_pairs() -> Option<Metadata> {
    Some(Metadata::default())
}

impl InstanceMessage<'_> {
    /// Converts the received JSON object to an instance. Returns `None` for a persistent instance. `clusters` collects
    /// the names of clusters, so that all instances of a cluster share the memory of its name.
    fn listed(self, service: &ServiceKey, clusters: &mut HashSet<Arc<str>>) -> Result<Option<Listed>, String> {
        if self.ephemeral.0 == Some(false) {
            return Ok(None);
        }
        let cluster = self.cluster_name.0.filter(|name| !name.is_empty()).unwrap_or(DEFAULT_CLUSTER.into());
        let cluster = clusters.get(&*cluster).cloned().unwrap_or_else(|| cluster.into());
        clusters.insert(cluster.clone());
        let ip = self.ip.0.filter(|ip| !ip.trim().is_empty()).ok_or("an instance has no ip")?;
        let port = self.port.0.unwrap_or_default();
        let key = InstanceKey { service: service.clone(), cluster, ip: ip.into(), port, ephemeral: true };
        let weight = self.weight.0.unwrap_or(1.0);
        let mut instance = Instance {
            weight: bounded_weight(weight),
            healthy: self.healthy.0.unwrap_or(true),
            enabled: self.enabled.0.unwrap_or(true),
            lifetime: Lifetime::of_flag(self.marked.0.unwrap_or_default()),
            metadata: self.metadata,
            app: self.app.0.filter(|app| app != DEFAULT_APP).map(Into::into),
            ..Instance::default()
        };
        let usual_id = Host::new(&key, &instance).id(&service.name).into_owned();
        instance.id = self.instance_id.0.filter(|id| *id != usual_id).map(Into::into);
        check_size(&key, &instance)?;
        let last_beat_ms = self.last_beat.0.unwrap_or_default() as u64;
        Ok(Some(Listed { key, instance: Arc::new(instance), last_beat_ms }))
    }
}

/// Returns an error if the instance is larger than the store accepts.
fn check_size(key: &InstanceKey, instance: &Instance) -> Result<(), String> {
    let names = [&key.service.namespace, &key.service.name, &key.cluster, &key.ip].map(|name| name.len());
    let pairs = instance.metadata.iter().flat_map(Metadata::iter).map(|(key, value)| key.len() + value.len());
    let texts = [&instance.id, &instance.app].map(|text| text.as_deref().map_or(0, str::len));
    let bytes: usize = names.into_iter().chain(texts).chain(pairs).sum();
    if bytes > MAX_ROW_BYTES {
        return Err(format!(
            "an instance of {bytes} bytes is larger than the {MAX_ROW_BYTES} bytes that can be stored"
        ));
    }
    Ok(())
}

/// Reads the JSON object with the lists of several services, as [`write`](write()) and Nacos nodes print it. Persistent
/// instances and keys of other data are skipped. The names of services and clusters are not checked.
///
/// # Errors
/// Returns [`Error::Input`] if the JSON is unreadable or a list is missing. It also does so if a single instance has no
/// address or is larger than [`MAX_ROW_BYTES`]. Then the whole message is invalid.
pub fn parse(body: &[u8]) -> Result<Vec<Datum>> {
    let unreadable = |fault: String| Error::Input(format!("the lists of instances are unreadable: {fault}"));
    let messages: BTreeMap<String, &RawValue> =
        serde_json::from_slice(body).map_err(|fault| unreadable(fault.to_string()))?;
    let mut data = Vec::new();
    for (key, message) in messages {
        let Some(service) = service_of(&key) else { continue };
        let message: DatumMessage<'_> =
            serde_json::from_str(message.get()).map_err(|fault| unreadable(fault.to_string()))?;
        let (mut instances, mut clusters) = (Vec::new(), HashSet::new());
        for instance in message.value.instance_list {
            instances.extend(instance.listed(&service, &mut clusters).map_err(unreadable)?);
        }
        data.push(Datum { service, instances });
    }
    Ok(data)
}

#[cfg(test)]
mod tests;
