//! Prints instances as targets for Prometheus, which then reads their metrics (`http_sd_configs`).

use std::collections::BTreeMap;

use serde::Serialize;

use super::json;
use crate::model::address::{canonical, needs_zone, with_port};
use crate::model::{Metadata, ServiceKey};

/// The label that contains the name of the instance's cluster. Nacos 2 uses the same name.
pub(crate) const CLUSTER: &str = "__meta_clusterName";

/// One instance, from which Prometheus should read metrics.
#[derive(Serialize)]
struct Target<'a> {
    targets: [String; 1],
    labels: BTreeMap<String, &'a str>,
}

/// Like [`write()`], with further labels that name the service. Metadata can't replace these labels.
pub(crate) fn write_of(
    (service, cluster): (&ServiceKey, &str),
    address: (&str, i32),
    metadata: Option<&Metadata>,
    out: &mut Vec<u8>,
) {
    let names = [
        ("__meta_namespaceId", &*service.namespace),
        ("__meta_groupName", service.group()),
        ("__meta_serviceName", service.plain_name()),
        (CLUSTER, cluster),
    ];
    write(&names, address, metadata, out);
}

/// Appends the JSON object of an instance to `out`. `names` and its metadata become labels.
pub(crate) fn write(names: &[(&str, &str)], (ip, port): (&str, i32), metadata: Option<&Metadata>, out: &mut Vec<u8>) {
    let pairs = metadata.into_iter().flat_map(Metadata::iter).filter(|(key, _)| !key.is_empty());
    let labels = pairs.chain(names.iter().copied()).map(|(key, value)| (label(key), value)).collect();
    let address = if needs_zone(ip) { with_port(ip, port) } else { with_port(&canonical(ip), port) };
    json::write(&Target { targets: [address], labels }, out);
}

/// Returns the name of the label for a key of the metadata. Names of labels consist of letters, digits and `_`, and
/// don't begin with a digit. Prometheus refuses the whole list if a single name is wrong.
fn label(key: &str) -> String {
    let start = if key.starts_with(|first: char| first.is_ascii_digit()) { "_" } else { "" };
    let valid = key.chars().map(|char| if char.is_ascii_alphanumeric() { char } else { '_' });
    start.chars().chain(valid).collect()
}
