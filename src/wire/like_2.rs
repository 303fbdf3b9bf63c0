//! Prints the answers that only the routes below `/v1` of Nacos 2.5 have.

use std::collections::BTreeMap;

use serde::Serialize;

use super::checker::{CheckerJson, ClusterMetadataJson};
use super::clients::Metrics;
use super::json;
use super::metadata::MetadataJson;
use super::selector::NewerSelectorJson;
use super::v2::HostJson;
use crate::model::configuration::MAX_TEXT_BYTES;
use crate::model::{ClusterSettings, ServiceKey, ServiceSettings};

/// The fields of the state that are the same on every node. Most are settings of Nacos that mean nothing here, and have
/// their default values.
const FIXED_STATE: [(&str, &str); 16] = [
    ("version", "2.5.1"),
    ("auth_admin_request", "false"),
    ("console_ui_enabled", "true"),
    ("datasource_platform", ""),
    ("plugin_datasource_log_enabled", "false"),
    ("notifyConnectTimeout", "100"),
    ("notifySocketTimeout", "200"),
    ("isHealthCheck", "true"),
    ("maxHealthCheckFailCount", "12"),
    ("isManageCapacity", "true"),
    ("isCapacityLimitCheck", "false"),
    ("defaultClusterQuota", "100000"),
    ("defaultGroupQuota", "200"),
    ("defaultMaxSize", "102400"),
    ("defaultMaxAggrCount", "10000"),
    ("defaultMaxAggrSize", "1024"),
];

/// The fields of the state that depend on the node.
pub(crate) struct State<'a> {
    pub(crate) startup_mode: &'a str,
    pub(crate) function_mode: Option<&'a str>,
    pub(crate) port: u16,
    pub(crate) system_type: &'a str,
    pub(crate) has_logins: bool,
    pub(crate) has_login_page: bool,
    pub(crate) history_days: u64,
}

/// Returns the state of a node. All values are texts or `null`.
pub(crate) fn state(state: &State<'_>) -> Vec<u8> {
    let own = [
        ("startup_mode", state.startup_mode.to_owned()),
        ("server_port", state.port.to_string()),
        ("auth_system_type", state.system_type.to_owned()),
        ("auth_enabled", state.has_logins.to_string()),
        ("login_page_enabled", state.has_login_page.to_string()),
        ("config_retention_days", state.history_days.to_string()),
        ("maxContent", MAX_TEXT_BYTES.to_string()),
    ];
    let texts = FIXED_STATE.into_iter().chain(own.iter().map(|(name, value)| (*name, value.as_str())));
    let mut fields: BTreeMap<_, _> = texts.map(|(name, value)| (name, Some(value))).collect();
    fields.insert("function_mode", state.function_mode);
    json::to_vec(&fields)
}

/// Returns the figures of a node, with the number of the instances whose services it owns.
pub(crate) fn metrics(metrics: &Metrics, responsible_instance_count: usize) -> Vec<u8> {
    #[derive(Serialize)]
    #[serde(rename_all = "camelCase")]
    struct All<'a> {
        #[serde(flatten)]
        metrics: &'a Metrics,
        responsible_instance_count: usize,
    }
    json::to_vec(&All { metrics, responsible_instance_count })
}

/// Returns the names of the services in each namespace, and the number of all names. Nacos has the odd key too.
pub(crate) fn names(by_namespace: &BTreeMap<String, Vec<String>>) -> Vec<u8> {
    json::table("META-INF/services", by_namespace, Some(by_namespace.values().map(Vec::len).sum()))
}

/// Returns one page of the instances of a cluster. `count` is the number of instances on all pages.
pub(crate) fn catalog_instances(page: &[HostJson<'_>], count: usize) -> Vec<u8> {
    json::table("list", page, Some(count))
}

/// Returns a service with its clusters, which are pairs of a name and the settings.
pub(crate) fn catalog_service(
    key: &ServiceKey,
    settings: &ServiceSettings,
    clusters: &[(&str, &ClusterSettings)],
) -> Vec<u8> {
    #[derive(Serialize)]
    struct Answer<'a> {
        service: Service<'a>,
        clusters: Vec<Cluster<'a>>,
    }
    #[derive(Serialize)]
    #[serde(rename_all = "camelCase")]
    struct Service<'a> {
        name: &'a str,
        group_name: &'a str,
        protect_threshold: f32,
        selector: NewerSelectorJson<'a>,
        metadata: MetadataJson<'a>,
    }
    #[derive(Serialize)]
    #[serde(rename_all = "camelCase")]
    struct Cluster<'a> {
        service_name: &'a str,
        name: &'a str,
        health_checker: CheckerJson<'a>,
        default_port: u16,
        default_check_port: i32,
        #[serde(rename = "useIPPort4Check")]
        use_instance_port: bool,
        metadata: ClusterMetadataJson<'a>,
    }
    let clusters = clusters.iter().map(|(name, settings)| Cluster {
        service_name: &key.name,
        name,
        health_checker: CheckerJson::shown(&settings.checker),
        default_port: 80,
        default_check_port: settings.check_port,
        use_instance_port: settings.use_instance_port,
        metadata: ClusterMetadataJson(settings),
    });
    let service = Service {
        name: key.plain_name(),
        group_name: key.group(),
        protect_threshold: settings.protect_threshold,
        selector: NewerSelectorJson::of(&settings.selector),
        metadata: MetadataJson(&settings.metadata),
    };
    json::to_vec(&Answer { service, clusters: clusters.collect() })
}
