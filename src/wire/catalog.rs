//! Prints the JSON for the tables in the web console of Nacos (`spec/service-api.md` 4). They show a service with its
//! clusters, the instances of a cluster, all services, and the duration of health checks.

use serde::{Serialize, Serializer};
use serde_json::{Value, json};

use super::checker::{CheckerJson, ClusterMetadataJson};
use super::instance::{FullInstance, Host};
use super::json::{self, Array, Object};
use super::metadata::MetadataJson;
use super::selector::SelectorJson;
use crate::model::{ClusterSettings, Metadata, ServiceKey, ServiceSettings};

/// One cluster of a service that the console shows.
#[derive(Debug, Clone, Copy)]
pub(crate) struct ClusterPart<'a> {
    /// The name of the cluster.
    pub name: &'a str,
    /// The settings of the cluster.
    pub settings: &'a ClusterSettings,
    /// Whether the cluster has no instances.
    pub empty: bool,
}

/// A service and its clusters, as the console gets them.
#[derive(Serialize)]
struct ServiceAnswer<'a, C> {
    service: ServiceJson<'a>,
    clusters: C,
}

/// The settings of a service, as the console gets them.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct ServiceJson<'a> {
    name: &'a str,
    protect_threshold: f32,
    group_name: &'a str,
    selector: SelectorJson<'a>,
    metadata: MetadataJson<'a>,
}

/// The settings of a cluster, as the console gets them. Both `def_ckport` and `def_ip_port` hold the port of the health
/// checks. `default_port` and `default_check_port` are always 80.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct ClusterJson<'a> {
    service_name: &'a str,
    name: &'a str,
    health_checker: CheckerJson<'a>,
    default_port: u16,
    default_check_port: u16,
    #[serde(rename = "useIPPort4Check")]
    use_ip_port4_check: bool,
    metadata: ClusterMetadataJson<'a>,
    sitegroup: &'static str,
    def_ckport: i32,
    empty: bool,
    #[serde(rename = "defIPPort")]
    def_ip_port: i32,
}

/// Returns the JSON object of a service with its clusters.
pub(crate) fn service<'a>(
    key: &'a ServiceKey,
    settings: &'a ServiceSettings,
    clusters: impl IntoIterator<Item = ClusterPart<'a>, IntoIter: Clone>,
) -> Vec<u8> {
    let clusters = clusters.into_iter().map(|part| ClusterJson {
        service_name: &key.name,
        name: part.name,
        health_checker: CheckerJson::shown(&part.settings.checker),
        default_port: 80,
        default_check_port: 80,
        use_ip_port4_check: part.settings.use_instance_port,
        metadata: ClusterMetadataJson(part.settings),
        sitegroup: "",
        def_ckport: part.settings.check_port,
        empty: part.empty,
        def_ip_port: part.settings.check_port,
    });
    let service = ServiceJson {
        name: key.plain_name(),
        protect_threshold: settings.protect_threshold,
        group_name: key.group(),
        selector: SelectorJson(&settings.selector),
        metadata: MetadataJson(&settings.metadata),
    };
    json::to_vec(&ServiceAnswer { service, clusters: Array(clusters) })
}

/// A row in the table that shows the instances of a cluster.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Listed<'a> {
    /// The instance.
    pub host: Host<'a>,
    /// The time of the last heartbeat for this instance, as Unix time in ms.
    pub last_beat_ms: u64,
}

/// Returns one page of the instances of a cluster as JSON. `service` is the name of the service with its group, and
/// `count` is the number of instances on all pages.
pub(crate) fn instances<'a>(
    service: &'a str,
    page: impl IntoIterator<Item = Listed<'a>, IntoIter: Clone>,
    count: usize,
) -> Vec<u8> {
    let instances =
        page.into_iter().map(|listed| FullInstance::for_console(&listed.host, service, listed.last_beat_ms));
    json::table("list", Array(instances), Some(count))
}

/// A row in the table that shows all services.
#[derive(Debug, Clone, Copy, Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct ServiceSummary<'a> {
    /// The name of the service without its group.
    pub name: &'a str,
    /// The group of the service.
    pub group_name: &'a str,
    /// The number of clusters.
    #[serde(rename = "clusterCount")]
    pub clusters: usize,
    /// The number of instances, including disabled ones.
    #[serde(rename = "ipCount")]
    pub instances: usize,
    /// The number of healthy instances.
    #[serde(rename = "healthyInstanceCount")]
    pub healthy: usize,
    /// Whether clients get all instances of the service, even unhealthy ones, because too few are healthy. Nacos prints
    /// this value as a text.
    #[serde(rename = "triggerFlag", serialize_with = "as_text")]
    pub protected: bool,
}

fn as_text<S: Serializer>(value: &bool, out: S) -> Result<S::Ok, S::Error> {
    out.collect_str(value)
}

/// Returns one page of services as JSON. `count` is the number of services on all pages.
pub(crate) fn services<'a>(
    page: impl IntoIterator<Item = ServiceSummary<'a>, IntoIter: Clone>,
    count: usize,
) -> Vec<u8> {
    json::table("serviceList", Array(page.into_iter()), Some(count))
}

/// Appends a service with all its instances, as one element of a JSON array. The console gets this array if it sends
/// the parameter `withInstances`. `clusters` are pairs of a cluster's name and its instances. Nacos 2 has further
/// fields, which it never fills.
pub(crate) fn write_with_instances<'a, H>(
    key: &ServiceKey,
    service: &Metadata,
    clusters: impl IntoIterator<Item = (&'a str, H), IntoIter: Clone>,
    is_like_2: bool,
    out: &mut Vec<u8>,
) where
    H: IntoIterator<Item = Host<'a>, IntoIter: Clone>,
{
    #[derive(Serialize)]
    #[serde(rename_all = "camelCase")]
    struct Service<'a, C> {
        service_name: &'a str,
        group_name: &'a str,
        cluster_map: C,
        metadata: MetadataJson<'a>,
        #[serde(flatten)]
        unfilled: Option<Value>,
    }
    #[derive(Serialize)]
    struct Cluster<H> {
        hosts: H,
        #[serde(flatten)]
        unfilled: Option<Value>,
    }
    #[derive(Serialize)]
    struct Instance<'a> {
        valid: bool,
        metadata: Option<MetadataJson<'a>>,
        port: i32,
        ip: &'a str,
        weight: f64,
        enabled: bool,
    }
    let instance = |host: Host<'a>| Instance {
        valid: host.instance.healthy,
        metadata: host.instance.metadata.as_ref().map(MetadataJson),
        port: host.port,
        ip: host.ip,
        weight: host.instance.weight,
        enabled: host.instance.enabled,
    };
    let clusters = clusters.into_iter().map(|(name, hosts)| {
        let unfilled = is_like_2.then(|| json!({"clusterName": null, "healthChecker": null, "metadata": null}));
        (name, Cluster { hosts: Array(hosts.into_iter().map(instance)), unfilled })
    });
    let service = Service {
        service_name: key.plain_name(),
        group_name: key.group(),
        cluster_map: Object(clusters),
        metadata: MetadataJson(service),
        unfilled: is_like_2
            .then(|| json!({"namespace": null, "protectThreshold": 0.0, "selector": null, "ephemeral": null})),
    };
    json::write(&service, out);
}

/// How long the health checks of a cluster take.
#[derive(Debug, Clone, Copy, Serialize)]
pub(crate) struct CheckTimes<'a> {
    /// The name of the cluster.
    #[serde(rename = "name")]
    pub cluster: &'a str,
    /// Duration of the shortest health check in ms. Before the first check it is 2^63-1.
    #[serde(rename = "checkRTBest")]
    pub best_ms: i64,
    /// Duration of the longest health check in ms. Before the first check it is 0.
    #[serde(rename = "checkRTWorst")]
    pub worst_ms: i64,
    /// Average duration of the latest health checks in ms, but not less than a minimum (by default 1000 for TCP
    /// checks). nacre waits this long before the next checks.
    #[serde(rename = "checkRTNormalized")]
    pub normalized_ms: i64,
}

/// Returns a JSON object that says how long the health checks of each cluster take.
pub(crate) fn check_times<'a>(clusters: impl IntoIterator<Item = CheckTimes<'a>, IntoIter: Clone>) -> Vec<u8> {
    json::table("clusters", Array(clusters.into_iter()), None)
}

#[cfg(test)]
mod tests;
