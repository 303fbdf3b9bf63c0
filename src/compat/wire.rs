//! Keeps the released functions that write an answer without what later versions of Nacos have added to it.

use bytes::Bytes;

use crate::model::{ClusterSettings, Metadata, ServiceKey, ServiceSettings, settings::Namespace};
use crate::push::list::build_and_keep;
use crate::registry::{ListKey, Service};
use crate::wire::{beat, catalog, instance::Host, json, namespace, push, targets, v2};

/// Returns the answer to a heartbeat for an unknown instance.
pub fn unknown_answer(interval_ms: u64) -> Bytes {
    beat::unknown_answer_with(interval_ms, None)
}

/// Appends a service with all its instances, as one element of a JSON array.
pub fn write_with_instances<'a, H>(
    key: &ServiceKey,
    service: &Metadata,
    clusters: impl IntoIterator<Item = (&'a str, H), IntoIter: Clone>,
    out: &mut Vec<u8>,
) where
    H: IntoIterator<Item = Host<'a>, IntoIter: Clone>,
{
    catalog::write_in_full(key, service, clusters, false, out);
}

/// Returns the public namespace and the `created` ones as JSON.
pub fn namespaces<'a>(created: impl IntoIterator<Item = (&'a str, &'a Namespace)>) -> Vec<u8> {
    namespace::list_counted(created, |_| 0)
}

/// Returns one namespace with its description as JSON. `None` stands for the public namespace.
pub fn namespace(created: Option<(&str, &Namespace)>) -> Vec<u8> {
    namespace::detail_counted(created, 0)
}

/// Returns one page of the subscribers in a namespace as JSON. All pages have `count`.
pub fn subscribers(namespace: &str, page: &[push::Subscriber], count: usize) -> Vec<u8> {
    push::subscribers_without(&[], namespace, page, count, false)
}

/// Appends the JSON object of an instance to `out`. Its metadata become labels.
pub fn write_target(cluster: &str, ip: &str, port: i32, metadata: Option<&Metadata>, out: &mut Vec<u8>) {
    targets::write_labelled(&[(targets::CLUSTER, cluster)], (ip, port), metadata, out);
}

/// Returns the settings of a service. In Nacos, its instances are either all `ephemeral` or all persistent.
pub fn service<'a>(
    key: &ServiceKey,
    settings: &ServiceSettings,
    ephemeral: bool,
    clusters: impl IntoIterator<Item = (&'a str, &'a ClusterSettings), IntoIter: Clone>,
) -> Vec<u8> {
    json::to_vec(&v2::ServiceJson::new(v2::Api::V2, key, settings, ephemeral, clusters))
}

/// Returns the list of instances of a service as JSON. It carries the Unix time `now_ms`, or a later one.
pub fn list(service: &Service, key: &ListKey<'_>, now_ms: impl FnOnce() -> u64) -> Bytes {
    let now_ms = now_ms();
    service.list_at(key, now_ms).unwrap_or_else(|| build_and_keep(service, &service.view(), key, now_ms)).joined()
}
