//! Computes the checksum of a service (`spec/instance-api.md` 5.10). Nacos nodes compare checksums to find out whether
//! their copies of a service differ, so nacre must compute the same number for the same service.
//!
//! The checksum is the MD5 hash of a text. The text contains the settings of the service as JSON, followed by one line
//! for each instance. Its order of clusters and instances, and the form of its numbers, must be the same as in Nacos.

use data_encoding::HEXLOWER;
use md5::{Digest, Md5};
use serde::Serialize;

use super::checker::CheckerJson;
use super::instance::Host;
use super::{json, number};
use crate::model::ClusterSettings;

/// The settings of a service, in the form from which the checksum is computed.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct ServiceText<'a> {
    #[serde(rename = "invalidIPCount")]
    invalid_ip_count: usize,
    name: &'a str,
    ip_count: usize,
    owners: [(); 0],
    protect_threshold: f32,
    clusters: Vec<ClusterText<'a>>,
}

/// The settings of a cluster, in the form from which the checksum of its service is computed.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct ClusterText<'a> {
    health_checker: CheckerJson<'a>,
    #[serde(rename = "defIPPort")]
    def_ip_port: i32,
    def_ckport: i32,
    name: &'a str,
    #[serde(rename = "useIPPort4Check")]
    use_ip_port4_check: bool,
    sitegroup: &'static str,
}

/// Computes the checksum of a service. The result has 32 lower-case hex digits.
///
/// `service` is the name of the service with its group. `clusters` must be in the order in which they were created.
/// `hosts` are all ephemeral and persistent instances, in any order.
pub(crate) fn checksum(
    service: &str,
    protect_threshold: f32,
    clusters: &[(&str, &ClusterSettings)],
    hosts: &[Host<'_>],
) -> String {
    let mut text = Vec::with_capacity(256 + hosts.len() * 48);
    let unhealthy = hosts.iter().filter(|host| !host.instance.healthy).count();
    write_service(service, protect_threshold, clusters, (unhealthy, hosts.len()), &mut text);
    write_hosts(hosts, &mut text);
    HEXLOWER.encode(&Md5::digest(&text))
}

fn write_service(
    service: &str,
    protect_threshold: f32,
    clusters: &[(&str, &ClusterSettings)],
    (unhealthy, all): (usize, usize),
    out: &mut Vec<u8>,
) {
    let clusters = in_hash_map_order(clusters).into_iter().map(|(name, settings)| ClusterText {
        health_checker: CheckerJson::without_type(&settings.checker),
        def_ip_port: settings.check_port,
        def_ckport: settings.check_port,
        name,
        use_ip_port4_check: settings.use_instance_port,
        sitegroup: "",
    });
    let text = ServiceText {
        invalid_ip_count: unhealthy,
        name: service,
        ip_count: all,
        owners: [],
        protect_threshold,
        clusters: clusters.collect(),
    };
    json::write(&text, out);
}

fn write_hosts(hosts: &[Host<'_>], out: &mut Vec<u8>) {
    for host in in_checksum_order(hosts) {
        out.extend_from_slice(host.ip.as_bytes());
        out.push(b':');
        json::write(&host.port, out);
        out.push(b'_');
        number::java_decimal(host.instance.weight, out);
        out.extend_from_slice(if host.instance.healthy { b"_true_" } else { b"_false_" });
        out.extend_from_slice(host.cluster.as_bytes());
        out.push(b',');
    }
}

/// Sorts instances in the order in which Nacos computes their checksum. Nacos writes the properties of each instance
/// into one text, and sorts the instances by these texts.
pub(super) fn in_checksum_order<'h, 'a>(hosts: &'h [Host<'a>]) -> Vec<&'h Host<'a>> {
    let mut sorted: Vec<&Host<'_>> = hosts.iter().collect();
    sorted.sort_by_cached_key(|host| {
        let mut text = Vec::with_capacity(96);
        text.extend_from_slice(host.ip.as_bytes());
        if host.port > 0 {
            text.push(b':');
            json::write(&host.port, &mut text);
        }
        text.extend_from_slice(b":unknown:");
        text.extend_from_slice(host.cluster.as_bytes());
        text.push(b'_');
        number::java_decimal(host.instance.weight, &mut text);
        text.extend_from_slice(if host.instance.healthy { b"_true_" } else { b"_false_" });
        text.extend_from_slice(if host.instance.is_marked() { b"true_" } else { b"false_" });
        text.extend_from_slice(host.cluster.as_bytes());
        utf16_sort_key(text)
    });
    sorted
}

/// Converts a UTF-8 text to a key for sorting. Comparing the bytes of two keys gives the same order as
/// `String.compareTo` in Java.
///
/// Java compares UTF-16 units. The order differs from the order of UTF-8 bytes in one case: Java sorts the characters
/// from U+E000 to U+FFFF after all others. In UTF-8, these characters begin with the byte EE or EF. This function
/// replaces the two bytes by greater ones, which don't occur in UTF-8.
pub(super) fn utf16_sort_key(mut text: Vec<u8>) -> Vec<u8> {
    for byte in &mut text {
        if matches!(byte, 0xee | 0xef) {
            *byte += 0x10;
        }
    }
    text
}

/// Sorts the clusters of a service into the order in which a Java `HashMap` returns them. Nacos keeps the clusters in a
/// `HashMap`, and the checksum of the service depends on their order. A `HashMap` returns its entries by bucket, and
/// within a bucket by time of insertion.
fn in_hash_map_order<'a>(clusters: &[(&'a str, &'a ClusterSettings)]) -> Vec<(&'a str, &'a ClusterSettings)> {
    // Compute the number of buckets in Java's `HashMap`. It has 16 buckets at first, and doubles their number when it
    // has more than three entries for every four buckets.
    let mut buckets: usize = 16;
    while clusters.len() > buckets / 4 * 3 {
        buckets *= 2;
    }
    let mut ordered = clusters.to_vec();
    ordered.sort_by_cached_key(|(name, _)| {
        let hash = java_hash(name);
        (hash ^ (hash >> 16)) as usize & (buckets - 1)
    });
    ordered
}

/// Computes Java's `String.hashCode`, as an unsigned number.
fn java_hash(text: &str) -> u32 {
    text.encode_utf16().fold(0, |hash, unit| hash.wrapping_mul(31).wrapping_add(unit.into()))
}

#[cfg(test)]
mod tests;
