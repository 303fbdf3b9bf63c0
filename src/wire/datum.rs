//! Prints and reads the lists of ephemeral instances that Nacos nodes send each other (`spec/distro.md` 2 and 3). An
//! import reads the same JSON from the files and the API of Nacos.
//!
//! Nacos calls the whole list of one service a *datum*. Nodes send each other many of them in one JSON object, in which
//! each datum has a key:
//!
//! ```json
//! {"com.alibaba.nacos.naming.iplist.ephemeral.NAMESPACE##GROUP@@NAME":
//!     {"key": "...", "value": {"instanceList": [...]}, "timestamp": 1}}
//! ```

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
pub(crate) const EPHEMERAL: &str = "com.alibaba.nacos.naming.iplist.ephemeral.";
/// The text that separates the namespace from the name of the service in a key, as in `public##GROUP@@NAME`.
const SEPARATOR: &str = "##";
/// Before instances are printed as JSON, this many bytes of memory are reserved for each of them.
const USUAL_BYTES: usize = 480;

/// Returns the key under which Nacos nodes exchange the ephemeral instances of `service`.
pub(crate) fn key(service: &ServiceKey) -> String {
    [EPHEMERAL, &service.namespace, SEPARATOR, &service.name].concat()
}

/// Reads a key that [`key`] or a Nacos node has built, and returns the service in it. Returns `None` if the key doesn't
/// belong to ephemeral instances. The namespace ends at the first `##`, and the name of the service ends at the second
/// one.
pub(crate) fn service_of(key: &str) -> Option<ServiceKey> {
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
pub(crate) fn write(data: &[Datum], out: &mut Vec<u8>) {
    #[derive(Serialize)]
    struct Printed<V> {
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
        (key.clone(), Printed { key, value: Value { instance_list: Array(instances) }, timestamp: 1 })
    });
    json::write(&Object(data), out);
}

/// A datum as another node sends it. All other fields are ignored.
#[derive(Deserialize)]
struct DatumJson {
    value: ListJson<false>,
}

/// The value of a datum. Its list is required, because the service would otherwise seem to have no instances.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct ListJson<const EXACT: bool> {
    instance_list: Vec<InstanceJson<EXACT>>,
}

/// An instance as Nacos prints it. Other fields are ignored. An import needs `EXACT` types, and a message doesn't.
#[derive(Default, Deserialize)]
#[serde(rename_all = "camelCase", default = "InstanceJson::default")]
struct InstanceJson<const EXACT: bool> {
    instance_id: Lenient<String, EXACT>,
    ip: Lenient<String, EXACT>,
    port: Lenient<i32, EXACT>,
    weight: Lenient<f64, EXACT>,
    healthy: Lenient<bool, EXACT>,
    enabled: Lenient<bool, EXACT>,
    ephemeral: Lenient<bool>,
    marked: Lenient<bool, EXACT>,
    cluster_name: Lenient<String, EXACT>,
    #[serde(default = "no_pairs", deserialize_with = "metadata::read")]
    metadata: Option<Metadata>,
    last_beat: Lenient<f64>,
    app: Lenient<String, EXACT>,
}

/// Returns the metadata of an instance whose JSON has no field `metadata`. Nacos nodes leave out this field if the
/// metadata are empty.
fn no_pairs() -> Option<Metadata> {
    Some(Metadata::default())
}

impl<const EXACT: bool> InstanceJson<EXACT> {
    /// Returns the instance with the key of a persistent one. A negative weight stays, so that an import refuses it.
    fn read(self, service: &ServiceKey) -> Result<(InstanceKey, Instance), String> {
        let cluster = self.cluster_name.0.filter(|name| !name.is_empty()).unwrap_or(DEFAULT_CLUSTER.into());
        let ip = self.ip.0.filter(|ip| EXACT || !ip.trim().is_empty()).ok_or("an instance has no ip")?;
        let port = self.port.0.or((!EXACT).then_some(0)).ok_or("missing field `port`")?;
        let key =
            InstanceKey { service: service.clone(), cluster: cluster.into(), ip: ip.into(), port, ephemeral: false };
        let mut instance = Instance {
            weight: self.weight.0.map_or(1.0, |weight| if weight < 0.0 { weight } else { bounded_weight(weight) }),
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
        Ok((key, instance))
    }
}

impl ListJson<false> {
    /// Returns the ephemeral instances. Those of one cluster share the memory of its name.
    fn ephemeral(self, service: &ServiceKey) -> Result<Vec<Listed>, String> {
        let mut clusters = HashSet::<Arc<str>>::new();
        let listed = |json: InstanceJson<false>| {
            let last_beat_ms = json.last_beat.0.unwrap_or_default() as u64;
            let (key, instance) = json.read(service)?;
            let cluster = clusters.get(&key.cluster).cloned().unwrap_or(key.cluster);
            clusters.insert(cluster.clone());
            let instance = Arc::new(Instance { weight: bounded_weight(instance.weight), ..instance });
            Ok(Listed { key: InstanceKey { cluster, ephemeral: true, ..key }, instance, last_beat_ms })
        };
        self.instance_list.into_iter().filter(|json| json.ephemeral.0 != Some(false)).map(listed).collect()
    }
}

/// Reads one instance of `service` for an import. Its key is that of a persistent instance.
pub(crate) fn import_instance(service: &ServiceKey, json: &str) -> Result<(InstanceKey, Instance), String> {
    serde_json::from_str::<InstanceJson<true>>(json).map_err(|error| error.to_string())?.read(service)
}

/// Like [`import_instance`], for the value of a datum.
pub(crate) fn import_list(service: &ServiceKey, json: &str) -> Result<Vec<(InstanceKey, Instance)>, String> {
    let list: ListJson<true> = serde_json::from_str(json).map_err(|error| error.to_string())?;
    list.instance_list.into_iter().map(|json| json.read(service)).collect()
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

/// Reads the JSON object with the lists of several services, as `write` and Nacos nodes print it. Persistent
/// instances and keys of other data are skipped. The names of services and clusters are not checked.
///
/// # Errors
/// Returns [`Error::Input`] if the JSON is unreadable or a list is missing. It also does so if a single instance has no
/// address or is larger than `MAX_ROW_BYTES`. Then the whole message is invalid.
pub fn parse(body: &[u8]) -> Result<Vec<Datum>> {
    let unreadable = |fault: String| Error::Input(format!("the lists of instances are unreadable: {fault}"));
    let messages: BTreeMap<String, &RawValue> =
        serde_json::from_slice(body).map_err(|fault| unreadable(fault.to_string()))?;
    let mut data = Vec::new();
    for (key, message) in messages {
        let Some(service) = service_of(&key) else { continue };
        let datum: DatumJson = serde_json::from_str(message.get()).map_err(|fault| unreadable(fault.to_string()))?;
        data.push(Datum { instances: datum.value.ephemeral(&service).map_err(unreadable)?, service });
    }
    Ok(data)
}

#[cfg(test)]
mod tests;
