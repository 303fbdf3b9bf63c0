//! Prints the `data` in the answers of the HTTP APIs of Nacos 2.x and 3.x about services and instances (`spec/grpc.md`
//! 9). The lists that applications get are printed by [`service_info`](super::service_info).

use std::borrow::Cow;
use std::collections::BTreeMap;

use serde::{Serialize, Serializer};

use super::checker::{CheckerJson, ClusterMetadataJson};
use super::instance::Host;
use super::json::{self, Array};
use super::metadata::MetadataJson;
use super::selector::NewerSelectorJson;
use crate::model::{ClusterSettings, DEFAULT_BEAT_INTERVAL_MS, Metadata, ServiceKey, ServiceSettings};

/// The API that an answer is for. Both have the same content, but some fields have other names.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Api {
    /// `/v2/ns`
    V2,
    /// `/v3/admin/ns`
    V3,
}

/// An instance with all fields that the HTTP APIs of Nacos 2.x and 3.x show in lists.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct HostJson<'a> {
    instance_id: Cow<'a, str>,
    ip: &'a str,
    port: i32,
    weight: f64,
    healthy: bool,
    valid: bool,
    marked: bool,
    enabled: bool,
    ephemeral: bool,
    cluster_name: &'a str,
    service_name: &'a str,
    #[serde(serialize_with = "pairs_or_empty")]
    metadata: Option<&'a Metadata>,
    instance_heart_beat_interval: u64,
    instance_heart_beat_time_out: u64,
    ip_delete_timeout: u64,
}

impl<'a> HostJson<'a> {
    /// Describes an instance with its true health. `service` is the name of its service with the group.
    pub(crate) fn of(host: Host<'a>, service: &'a str) -> Self {
        Self::shown_as(host.instance.healthy, host, service)
    }

    pub(super) fn shown_as(healthy: bool, host: Host<'a>, service: &'a str) -> Self {
        let instance = host.instance;
        Self {
            instance_id: host.id(service),
            ip: host.ip,
            port: host.port,
            weight: instance.weight,
            healthy,
            valid: healthy,
            marked: instance.is_marked(),
            enabled: instance.enabled,
            ephemeral: host.ephemeral,
            cluster_name: host.cluster,
            service_name: service,
            metadata: instance.metadata.as_ref(),
            instance_heart_beat_interval: instance.beat_interval_ms().unwrap_or(DEFAULT_BEAT_INTERVAL_MS),
            instance_heart_beat_time_out: instance.beat_timeout_ms(),
            ip_delete_timeout: instance.delete_timeout_ms(),
        }
    }
}

/// Prints missing metadata as an empty object, because some clients can't read `null`.
fn pairs_or_empty<S: Serializer>(metadata: &Option<&Metadata>, out: S) -> Result<S::Ok, S::Error> {
    out.collect_map(metadata.iter().flat_map(|pairs| pairs.iter()))
}

/// Returns one page of the catalog of instances. `count` is the number of instances on all pages.
pub(crate) fn catalog(page: &[HostJson<'_>], count: usize) -> Vec<u8> {
    json::table("instances", page, Some(count))
}

/// Returns the properties of one instance. `service` is the name of its service with the group.
pub(crate) fn instance(host: &Host<'_>, service: &str) -> Vec<u8> {
    #[derive(Serialize)]
    #[serde(rename_all = "camelCase")]
    struct Instance<'a> {
        service_name: &'a str,
        ip: &'a str,
        port: i32,
        cluster_name: &'a str,
        weight: f64,
        healthy: bool,
        instance_id: &'a str,
        metadata: MetadataJson<'a>,
    }
    let no_metadata = Metadata::default();
    json::to_vec(&Instance {
        service_name: service,
        ip: host.ip,
        port: host.port,
        cluster_name: host.cluster,
        weight: host.instance.weight,
        healthy: host.instance.healthy,
        instance_id: &host.id(service),
        metadata: MetadataJson(host.instance.metadata.as_ref().unwrap_or(&no_metadata)),
    })
}

/// A service with its settings and its clusters.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct ServiceJson<'a> {
    #[serde(flatten)]
    namespace: Namespace<'a>,
    service_name: &'a str,
    group_name: &'a str,
    cluster_map: BTreeMap<&'a str, ClusterJson<'a>>,
    metadata: MetadataJson<'a>,
    protect_threshold: f32,
    selector: NewerSelectorJson<'a>,
    ephemeral: bool,
}

#[derive(Serialize)]
enum Namespace<'a> {
    #[serde(rename = "namespace")]
    V2(&'a str),
    #[serde(rename = "namespaceId")]
    V3(&'a str),
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct ClusterJson<'a> {
    cluster_name: &'a str,
    health_checker: CheckerJson<'a>,
    #[serde(skip_serializing_if = "Option::is_none")]
    healthy_check_port: Option<i32>,
    #[serde(skip_serializing_if = "Option::is_none")]
    use_instance_port_for_check: Option<bool>,
    metadata: ClusterMetadataJson<'a>,
    hosts: Option<Vec<HostJson<'a>>>,
}

impl<'a> ServiceJson<'a> {
    /// Describes the settings of a service. In Nacos, its instances are either all `ephemeral` or all persistent.
    pub(crate) fn new<'c: 'a>(
        api: Api,
        key: &'a ServiceKey,
        settings: &'a ServiceSettings,
        ephemeral: bool,
        clusters: impl IntoIterator<Item = (&'c str, &'c ClusterSettings)>,
    ) -> Self {
        let is_v3 = api == Api::V3;
        let clusters = clusters.into_iter().map(|(name, settings)| {
            let cluster = ClusterJson {
                cluster_name: name,
                health_checker: CheckerJson::shown(&settings.checker),
                healthy_check_port: is_v3.then_some(settings.check_port),
                use_instance_port_for_check: is_v3.then_some(settings.use_instance_port),
                metadata: ClusterMetadataJson(settings),
                hosts: None,
            };
            (name, cluster)
        });
        Self {
            namespace: if is_v3 { Namespace::V3(&key.namespace) } else { Namespace::V2(&key.namespace) },
            service_name: key.plain_name(),
            group_name: key.group(),
            cluster_map: clusters.collect(),
            metadata: MetadataJson(&settings.metadata),
            protect_threshold: settings.protect_threshold,
            selector: NewerSelectorJson::of(&settings.selector),
            ephemeral,
        }
    }

    /// Lists each of the instances under its cluster.
    pub(crate) fn with_hosts(mut self, hosts: impl Iterator<Item = HostJson<'a>>) -> Self {
        self.cluster_map.values_mut().for_each(|cluster| cluster.hosts = Some(Vec::new()));
        for host in hosts {
            if let Some(cluster) = self.cluster_map.get_mut(host.cluster_name) {
                cluster.hosts.get_or_insert_default().push(host);
            }
        }
        self
    }
}

/// Returns one page of the names of services. `count` is the number of services on all pages.
pub(crate) fn service_names(page: &[String], count: usize) -> Vec<u8> {
    json::table("services", Array(page.iter()), Some(count))
}
