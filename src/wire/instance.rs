//! Prints one instance as JSON. Different answers need different forms (`spec/instance-api.md` 5.5 and 5.6).

use std::borrow::Cow;

use serde::Serialize;

use super::metadata::MetadataJson;
use super::{json, number};
use crate::model::{DEFAULT_APP, DEFAULT_BEAT_INTERVAL_MS, ID_GENERATOR_KEY, Instance, InstanceKey, Metadata};

/// The field `instanceIdGenerator` says how the id of an instance was generated. Nacos shows this value for an instance
/// without metadata.
const DEFAULT_ID_GENERATOR: &str = "simple";

/// An instance with its address. All fields are borrowed, because lists with thousands of instances are built often.
#[derive(Debug, Clone, Copy, PartialEq)]
pub(crate) struct Host<'a> {
    /// The name of the cluster that the instance belongs to.
    pub cluster: &'a str,
    /// The address of the instance: any text, usually an IP address or a host name.
    pub ip: &'a str,
    /// The port of the instance. It may be 0 or negative.
    pub port: i32,
    /// Whether the instance is ephemeral. An ephemeral instance stays registered as long as its client sends
    /// heartbeats. A persistent one stays until somebody removes it.
    pub ephemeral: bool,
    /// The weight, the health, the metadata and all other properties of the instance.
    pub instance: &'a Instance,
}

impl<'a> Host<'a> {
    /// Combines the key and the content of a stored instance.
    pub(crate) fn new(key: &'a InstanceKey, instance: &'a Instance) -> Self {
        Self { cluster: &key.cluster, ip: &key.ip, port: key.port, ephemeral: key.ephemeral, instance }
    }

    /// Returns the id that was generated for the instance, or else the usual id `ip#port#cluster#service`. `service` is
    /// the name of the service with its group.
    pub(super) fn id(&self, service: &str) -> Cow<'a, str> {
        match &self.instance.id {
            Some(id) => Cow::Borrowed(id),
            None => [self.ip, &self.port.to_string(), self.cluster, service].join("#").into(),
        }
    }
}

/// Appends an instance as an element of a list of instances.
///
/// `service` is the name of the service with its group, and `shown_name` is the name that the client expects.
/// `shown_healthy` may differ from the true health: if too few instances of a service are healthy, clients see all of
/// them as healthy.
///
/// After every change of a service, nacre builds a list of all its instances. A derived `Serialize` would take 1.7
/// times as long for each instance. So this function writes the names of the fields itself, and it is the only one that
/// does.
pub(crate) fn write_host(host: &Host<'_>, service: &str, shown_name: &str, shown_healthy: bool, out: &mut Vec<u8>) {
    let instance = host.instance;
    out.extend_from_slice(br#"{"ip":"#);
    json::write(host.ip, out);
    out.extend_from_slice(br#","port":"#);
    json::write(&host.port, out);
    out.extend_from_slice(br#","valid":"#);
    json::write(&shown_healthy, out);
    out.extend_from_slice(br#","healthy":"#);
    json::write(&shown_healthy, out);
    out.extend_from_slice(br#","marked":"#);
    json::write(&instance.is_marked(), out);
    out.extend_from_slice(br#","instanceId":"#);
    json::write(&host.id(service), out);
    out.extend_from_slice(br#","metadata":"#);
    json::write(&instance.metadata.as_ref().map(MetadataJson), out);
    out.extend_from_slice(br#","enabled":"#);
    json::write(&instance.enabled, out);
    out.extend_from_slice(br#","weight":"#);
    number::java_decimal(instance.weight, out);
    out.extend_from_slice(br#","clusterName":"#);
    json::write(host.cluster, out);
    out.extend_from_slice(br#","serviceName":"#);
    json::write(shown_name, out);
    out.extend_from_slice(br#","ephemeral":"#);
    json::write(&host.ephemeral, out);
    out.push(b'}');
}

/// The answer to a query for one instance.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct Detail<'a> {
    service: &'a str,
    ip: &'a str,
    port: i32,
    cluster_name: &'a str,
    weight: f64,
    healthy: bool,
    instance_id: Cow<'a, str>,
    metadata: Option<MetadataJson<'a>>,
}

/// Appends the answer to a query for one instance. `service` is the name of the service with its group. The answer
/// contains this name for all clients, even for those that expect names without a group elsewhere.
pub(crate) fn write_detail(host: &Host<'_>, service: &str, out: &mut Vec<u8>) {
    let detail = Detail {
        service,
        ip: host.ip,
        port: host.port,
        cluster_name: host.cluster,
        weight: host.instance.weight,
        healthy: host.instance.healthy,
        instance_id: host.id(service),
        metadata: host.instance.metadata.as_ref().map(MetadataJson),
    };
    json::write(&detail, out);
}

/// An instance with all fields that Nacos knows, as consoles and Nacos nodes get it. The field `instanceIdGenerator` is
/// not at the same place in the JSON for consoles and in the JSON for nodes. So there are two Rust fields for it, and
/// one of them is always `None`.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct FullInstance<'a> {
    instance_id: Cow<'a, str>,
    ip: &'a str,
    port: i32,
    weight: f64,
    healthy: bool,
    enabled: bool,
    ephemeral: bool,
    cluster_name: &'a str,
    service_name: &'a str,
    metadata: Option<MetadataJson<'a>>,
    last_beat: u64,
    marked: bool,
    app: &'a str,
    instance_heart_beat_interval: u64,
    #[serde(rename = "instanceIdGenerator", skip_serializing_if = "Option::is_none")]
    id_generator_for_nodes: Option<&'a str>,
    instance_heart_beat_time_out: u64,
    ip_delete_timeout: u64,
    #[serde(rename = "instanceIdGenerator", skip_serializing_if = "Option::is_none")]
    id_generator_for_consoles: Option<&'a str>,
}

impl<'a> FullInstance<'a> {
    /// Creates the JSON object of an instance for a console. `last_beat_ms` is the Unix time of the last heartbeat in
    /// ms.
    pub(super) fn for_console(host: &Host<'a>, service: &'a str, last_beat_ms: u64) -> Self {
        let instance = host.instance;
        Self {
            instance_id: host.id(service),
            ip: host.ip,
            port: host.port,
            weight: instance.weight,
            healthy: instance.healthy,
            enabled: instance.enabled,
            ephemeral: host.ephemeral,
            cluster_name: host.cluster,
            service_name: service,
            metadata: instance.metadata.as_ref().map(MetadataJson),
            last_beat: last_beat_ms,
            marked: instance.is_marked(),
            app: instance.app.as_deref().unwrap_or(DEFAULT_APP),
            instance_heart_beat_interval: instance.beat_interval_ms().unwrap_or(DEFAULT_BEAT_INTERVAL_MS),
            id_generator_for_nodes: None,
            instance_heart_beat_time_out: instance.beat_timeout_ms(),
            ip_delete_timeout: instance.delete_timeout_ms(),
            id_generator_for_consoles: id_generator(instance),
        }
    }

    /// Creates the JSON object of an instance for a Nacos node. If the instance has no metadata, `no_metadata` is
    /// printed, because Nacos nodes can't handle `null` here.
    pub(super) fn for_node(host: &Host<'a>, service: &'a str, last_beat_ms: u64, no_metadata: &'a Metadata) -> Self {
        let shown = Self::for_console(host, service, last_beat_ms);
        Self {
            metadata: shown.metadata.or(Some(MetadataJson(no_metadata))),
            id_generator_for_nodes: shown.id_generator_for_consoles,
            id_generator_for_consoles: None,
            ..shown
        }
    }
}

/// Returns the name of the generator that has made the id of the instance, as Nacos shows it. If the instance has
/// metadata, the name is read from there and may be missing.
fn id_generator(instance: &Instance) -> Option<&str> {
    match &instance.metadata {
        Some(metadata) if !metadata.is_empty() => metadata.get(ID_GENERATOR_KEY),
        _ => Some(DEFAULT_ID_GENERATOR),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::ServiceKey;
    use crate::model::lifetime::Lifetime;
    use crate::wire::tests::written;

    fn key() -> InstanceKey {
        InstanceKey {
            service: ServiceKey::new("public", "DEFAULT_GROUP@@a"),
            cluster: "DEFAULT".into(),
            ip: "1.1.1.1".into(),
            port: 80,
            ephemeral: true,
        }
    }

    #[test]
    fn a_host_in_a_list() {
        let (key, instance) = (key(), Instance::default());
        let host = Host::new(&key, &instance);
        assert_eq!(
            written(|out| write_host(&host, "DEFAULT_GROUP@@a", "a", true, out)),
            concat!(
                r##"{"ip":"1.1.1.1","port":80,"valid":true,"healthy":true,"marked":false,"##,
                r##""instanceId":"1.1.1.1#80#DEFAULT#DEFAULT_GROUP@@a","metadata":{},"enabled":true,"##,
                r##""weight":1.0,"clusterName":"DEFAULT","serviceName":"a","ephemeral":true}"##
            )
        );
    }

    #[test]
    fn everything_of_a_host_is_shown_and_escaped() {
        let instance = Instance {
            weight: 0.01,
            healthy: true,
            enabled: false,
            lifetime: Lifetime::Unlimited,
            metadata: None,
            id: Some("7".into()),
            app: Some("x".into()),
            ..Instance::default()
        };
        let host = Host { cluster: "C-1", ip: "[::1]\"", port: -5, ephemeral: false, instance: &instance };
        assert_eq!(
            written(|out| write_host(&host, "G@@s", "G@@s", false, out)),
            concat!(
                r##"{"ip":"[::1]\"","port":-5,"valid":false,"healthy":false,"marked":true,"instanceId":"7","##,
                r##""metadata":null,"enabled":false,"weight":0.01,"clusterName":"C-1","serviceName":"G@@s","##,
                r##""ephemeral":false}"##
            )
        );
        let plain = Instance::default();
        let host = Host { instance: &plain, ..host };
        assert_eq!(host.id("G@@s"), r##"[::1]"#-5#C-1#G@@s"##);
    }

    #[test]
    fn one_instance() {
        let key = key();
        let metadata = Some([("a", "1")].into_iter().collect());
        let instance = Instance { healthy: false, weight: 2.5, metadata, ..Instance::default() };
        let host = Host::new(&key, &instance);
        assert_eq!(
            written(|out| write_detail(&host, "DEFAULT_GROUP@@a", out)),
            concat!(
                r##"{"service":"DEFAULT_GROUP@@a","ip":"1.1.1.1","port":80,"clusterName":"DEFAULT","weight":2.5,"##,
                r##""healthy":false,"instanceId":"1.1.1.1#80#DEFAULT#DEFAULT_GROUP@@a","metadata":{"a":"1"}}"##
            )
        );
    }
}
