//! Prints the list of the instances of a service in the form of Nacos 2.x (`spec/grpc.md` 5.2). Clients that use gRPC
//! get this list when they ask for it, and after each change of the service. The HTTP API of Nacos 2.x returns the
//! whole list too, and that of Nacos 3.x only the instances.

use serde::Serialize;

use super::instance::{self, Host};
use super::json;
use super::v2::HostJson;
use crate::model::{
    BEAT_INTERVAL_KEY, BEAT_TIMEOUT_KEY, DEFAULT_BEAT_INTERVAL_MS, DEFAULT_BEAT_TIMEOUT_MS, DEFAULT_DELETE_TIMEOUT_MS,
    DELETE_TIMEOUT_KEY, ID_GENERATOR_KEY, Instance, Metadata, group_end, plain_name,
};

/// Before a list of instances is printed, this many bytes of memory are reserved for each instance.
const USUAL_HOST_BYTES: usize = 448;
/// The times that Nacos derives from the metadata of an instance: the start of the field, the key and the default in ms.
const TIMES: [(&[u8], &str, u64); 3] = [
    (br#","instanceHeartBeatInterval":"#, BEAT_INTERVAL_KEY, DEFAULT_BEAT_INTERVAL_MS),
    (br#","instanceHeartBeatTimeOut":"#, BEAT_TIMEOUT_KEY, DEFAULT_BEAT_TIMEOUT_MS),
    (br#","ipDeleteTimeout":"#, DELETE_TIMEOUT_KEY, DEFAULT_DELETE_TIMEOUT_MS),
];
/// What the keys of [`TIMES`] and that of the id generator begin with.
const RESERVED_PREFIXES: [&str; 2] = ["preserved.h", "preserved.i"];

/// The properties of a list of instances, without the instances themselves.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct ServiceInfo<'a> {
    /// The name of the service with its group (`group@@name`).
    pub service: &'a str,
    /// Whether the field `name` also contains the group. It does so in the HTTP API, but not over gRPC.
    pub grouped_name: bool,
    /// The clusters that the client asked for, separated by commas. Older clients recognize their request by this text.
    pub clusters: &'a str,
    /// For how many ms a client may use the list before it asks for a new one. Most clients never ask, because they are
    /// told of each change.
    pub cache_millis: u64,
    /// The time of the list in Unix ms. Clients ignore a list that isn't later than the one they have.
    pub last_ref_time_ms: u64,
    /// Whether so few instances are healthy that all of them are shown as healthy.
    pub reach_protection_threshold: bool,
}

/// The JSON fields that follow the instances. Some clients fail if one of them is missing, and Hyperf also fails if
/// there is a further one, such as `allIps` of Nacos 3.x.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct Fields<'a> {
    name: &'a str,
    group_name: &'a str,
    clusters: &'a str,
    cache_millis: u64,
    last_ref_time: u64,
    checksum: &'a str,
    #[serde(rename = "allIPs")]
    all_ips: bool,
    reach_protection_threshold: bool,
    valid: bool,
}

impl ServiceInfo<'_> {
    /// Returns the list as JSON. `hosts` are the instances, each with the health that the client gets to see.
    pub(crate) fn print<'h>(&self, hosts: impl Iterator<Item = (Host<'h>, bool)>) -> Vec<u8> {
        let mut out = Vec::with_capacity(hosts.size_hint().1.unwrap_or_default() * USUAL_HOST_BYTES + 512);
        out.extend_from_slice(br#"{"hosts":"#);
        if self.grouped_name {
            write_hosts(self.service, hosts, &mut out);
        } else {
            write_for_grpc(self.service, hosts, &mut out);
        }
        let fields = Fields {
            name: if self.grouped_name { self.service } else { plain_name(self.service) },
            group_name: group_end(self.service).and_then(|end| self.service.get(..end)).unwrap_or_default(),
            clusters: self.clusters,
            cache_millis: self.cache_millis,
            last_ref_time: self.last_ref_time_ms,
            checksum: "",
            all_ips: false,
            reach_protection_threshold: self.reach_protection_threshold,
            valid: true,
        };
        // The instances have already been printed as the first field of the object. The next call prints the other
        // fields as an object of their own, so replace its opening brace with a comma.
        let brace = out.len();
        json::write(&fields, &mut out);
        if let Some(brace) = out.get_mut(brace) {
            *brace = b',';
        }
        // The memory budget counts the length of a list, so room for instances that were left out must not stay.
        out.shrink_to_fit();
        out
    }
}

/// Appends the instances of `service` as a JSON array, each with the health that the client gets to see.
pub(crate) fn write_hosts<'h>(service: &str, hosts: impl Iterator<Item = (Host<'h>, bool)>, out: &mut Vec<u8>) {
    out.push(b'[');
    json::separated(hosts, out, |(host, healthy), out| json::write(&HostJson::shown_as(healthy, host, service), out));
    out.push(b']');
}

/// Like [`write_hosts`], for gRPC. The times of heartbeats only repeat the metadata, but Hyperf needs them.
fn write_for_grpc<'h>(service: &str, hosts: impl Iterator<Item = (Host<'h>, bool)>, out: &mut Vec<u8>) {
    // Nearly all instances have the default times, so these are printed once and copied.
    let mut usual = Vec::with_capacity(128);
    write_derived(&Metadata::default(), &mut usual);
    out.push(b'[');
    json::separated(hosts, out, |(host, healthy), out| {
        let metadata = host.instance.metadata.as_ref();
        if metadata.is_some() {
            instance::write_host(&host, service, service, healthy, out);
        } else {
            // Clients of the 1.x API get `null` here, but some gRPC clients can't read a list with `null`.
            let instance = Instance { metadata: Some(Metadata::default()), ..host.instance.clone() };
            instance::write_host(&Host { instance: &instance, ..host }, service, service, healthy, out);
        }
        // The further fields go before the closing brace.
        out.pop();
        let is_reserved = |(key, _): (&str, &str)| RESERVED_PREFIXES.iter().any(|prefix| key.starts_with(prefix));
        match metadata.filter(|pairs| !pairs.is_empty()) {
            Some(pairs) if pairs.iter().any(is_reserved) => write_derived(pairs, out),
            Some(_) => out.extend_from_slice(&usual),
            // Nacos names the default generator only for an instance without metadata.
            None => {
                out.extend_from_slice(&usual);
                out.extend_from_slice(br#","instanceIdGenerator":"simple""#);
            }
        }
        out.push(b'}');
    });
    out.push(b']');
}

/// Appends the fields that repeat values of the metadata, each after a comma.
fn write_derived(metadata: &Metadata, out: &mut Vec<u8>) {
    for (field, key, default_ms) in TIMES {
        let digits = metadata.get(key).filter(|text| text.bytes().all(|byte| byte.is_ascii_digit()));
        // Clients read signed numbers, and would refuse the whole list over a larger one.
        let ms = digits.and_then(|text| text.parse::<i64>().ok()).map_or(default_ms, i64::unsigned_abs);
        out.extend_from_slice(field);
        json::write(&ms, out);
    }
    if let Some(generator) = metadata.get(ID_GENERATOR_KEY) {
        out.extend_from_slice(br#","instanceIdGenerator":"#);
        json::string(generator, out);
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;
    use crate::wire::answer::{MAX_BYTES, check_hosts};

    #[test]
    fn a_list_has_every_field_that_clients_need() {
        let instance = Instance { metadata: None, ..Instance::default() };
        let host = Host { cluster: "c1", ip: "10.0.0.1", port: 80, ephemeral: true, instance: &instance };
        let info = ServiceInfo {
            service: "G@@orders",
            grouped_name: false,
            clusters: "c1,c2",
            cache_millis: 10_000,
            last_ref_time_ms: 1_702_622_686_968,
            reach_protection_threshold: true,
        };
        let list: Value = serde_json::from_slice(&info.print([(host, false)].into_iter())).unwrap();
        let grouped = ServiceInfo { grouped_name: true, ..info };
        let grouped: Value = serde_json::from_slice(&grouped.print([(host, false)].into_iter())).unwrap();
        let shown = &list["hosts"][0];
        let mut timed = shown.clone();
        assert_eq!(timed.as_object_mut().unwrap().remove("instanceIdGenerator"), Some(json!("simple")));
        assert_eq!((&grouped["name"], &grouped["hosts"]), (&json!("G@@orders"), &json!([timed])));
        let expected = json!({"name": "orders", "groupName": "G", "clusters": "c1,c2", "cacheMillis": 10_000,
            "lastRefTime": 1_702_622_686_968_u64, "checksum": "", "allIPs": false, "reachProtectionThreshold": true,
            "valid": true, "hosts": [shown]});
        assert_eq!(list, expected);
        for (field, value) in [
            ("instanceId", json!("10.0.0.1#80#c1#G@@orders")),
            ("ip", json!("10.0.0.1")),
            ("port", json!(80)),
            ("weight", json!(1.0)),
            ("healthy", json!(false)),
            ("enabled", json!(true)),
            ("ephemeral", json!(true)),
            ("clusterName", json!("c1")),
            ("serviceName", json!("G@@orders")),
            ("metadata", json!({})),
        ] {
            assert_eq!(shown[field], value, "{field}");
        }
    }

    #[test]
    fn a_host_repeats_its_reserved_metadata_and_fits_its_estimate() {
        let long = "\"".repeat(1_000);
        for (key, value, expected) in [
            ("zone", "a", json!([5_000, 15_000, 30_000, null])),
            (BEAT_INTERVAL_KEY, "1", json!([1, 15_000, 30_000, null])),
            (BEAT_TIMEOUT_KEY, "02", json!([5_000, 2, 30_000, null])),
            (DELETE_TIMEOUT_KEY, "9223372036854775807", json!([5_000, 15_000, i64::MAX, null])),
            (DELETE_TIMEOUT_KEY, "9223372036854775808", json!([5_000, 15_000, 30_000, null])),
            (BEAT_INTERVAL_KEY, "-1", json!([5_000, 15_000, 30_000, null])),
            (BEAT_INTERVAL_KEY, "", json!([5_000, 15_000, 30_000, null])),
            (ID_GENERATOR_KEY, &long, json!([5_000, 15_000, 30_000, long])),
        ] {
            let instance = Instance { metadata: Some([(key, value)].into_iter().collect()), ..Instance::default() };
            let host = Host { cluster: "c1", ip: "10.0.0.1", port: 65_535, ephemeral: false, instance: &instance };
            let mut printed = Vec::new();
            write_for_grpc("G@@s", [(host, false)].into_iter(), &mut printed);
            let list: Value = serde_json::from_slice(&printed).unwrap();
            let fields =
                ["instanceHeartBeatInterval", "instanceHeartBeatTimeOut", "ipDeleteTimeout", "instanceIdGenerator"];
            assert_eq!(json!(fields.map(|field| &list[0][field])), expected, "{key}={value}");
            assert!(check_hosts(MAX_BYTES - printed.len(), "G@@s", [host].into_iter()).is_err(), "{key}={value}");
        }
    }
}
