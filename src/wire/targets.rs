//! Prints instances as targets for Prometheus, which then reads their metrics (`http_sd_configs`).

use core::fmt::NumBuffer;
use std::ops::Range;

use super::json;
use crate::model::address::{canonical, needs_zone, with_port};
use crate::model::{Metadata, ServiceKey};

/// The labels that say where an instance belongs. Metadata can't replace them. Nacos 2 has the first one too.
const NAMES: [&str; 4] = ["__meta_clusterName", "__meta_groupName", "__meta_namespaceId", "__meta_serviceName"];

/// Prints one instance after the other. Neighbours mostly have the same labels, which are then only copied.
#[derive(Default)]
pub(crate) struct Printer {
    /// The namespace, the service and the cluster of the previous instance, and the JSON of their labels.
    place: [String; 3],
    printed_place: Vec<u8>,
    /// The same for its metadata.
    metadata: Metadata,
    printed_metadata: Vec<u8>,
}

impl Printer {
    /// Appends the JSON object of an instance to `out`.
    pub(crate) fn write(
        &mut self,
        (service, cluster): (&ServiceKey, &str),
        (ip, port): (&str, i32),
        metadata: Option<&Metadata>,
        out: &mut Vec<u8>,
    ) {
        let place = [&*service.namespace, &*service.name, cluster];
        if self.place != place {
            self.place.iter_mut().zip(place).for_each(|(known, new)| new.clone_into(known));
            self.printed_place.clear();
            let values = [cluster, service.group(), &service.namespace, service.plain_name()];
            json::separated(NAMES.into_iter().zip(values), &mut self.printed_place, write_label);
        }
        out.extend_from_slice(br#"{"targets":["#);
        write_address(ip, port, out);
        out.extend_from_slice(br#"],"labels":{"#);
        out.extend_from_slice(&self.printed_place);
        if let Some(metadata) = metadata {
            if self.metadata != *metadata {
                self.metadata = metadata.clone();
                self.printed_metadata.clear();
                write_metadata(metadata, &mut self.printed_metadata);
            }
            out.extend_from_slice(&self.printed_metadata);
        }
        out.extend_from_slice(b"}}");
    }
}

fn write_address(ip: &str, port: i32, out: &mut Vec<u8>) {
    if ip.bytes().all(|byte| byte.is_ascii_digit() || byte == b'.') {
        let mut digits = NumBuffer::new();
        ["\"", ip, ":", port.format_into(&mut digits), "\""]
            .iter()
            .for_each(|text| out.extend_from_slice(text.as_bytes()));
    } else {
        json::string(&if needs_zone(ip) { with_port(ip, port) } else { with_port(&canonical(ip), port) }, out);
    }
}

/// The name of a label needs no escapes.
fn write_label((name, value): (&str, &str), out: &mut Vec<u8>) {
    ["\"", name, "\":"].iter().for_each(|text| out.extend_from_slice(text.as_bytes()));
    json::string(value, out);
}

/// Appends a comma and a label for each pair. Of the keys that give the same name, the last one counts.
fn write_metadata(metadata: &Metadata, out: &mut Vec<u8>) {
    let mut names = String::with_capacity(metadata.iter().map(|(key, _)| key.len() + 1).sum());
    let pairs = metadata.iter().filter(|(key, _)| !key.is_empty());
    let mut labels: Vec<_> = pairs.map(|(key, value)| (push_name(key, &mut names), value)).collect();
    let name = |place: &Range<usize>| names.get(place.clone()).unwrap_or_default();
    labels.reverse();
    labels.sort_by_key(|(place, _)| name(place));
    labels.dedup_by_key(|(place, _)| name(place));
    for (place, value) in labels.iter().filter(|(place, _)| !NAMES.contains(&name(place))) {
        out.push(b',');
        write_label((name(place), value), out);
    }
}

/// Appends the name of the label for a key of the metadata, and returns where it is. Names of labels consist of letters,
/// digits and `_`, and don't begin with a digit. Prometheus refuses the whole list if a single name is wrong.
fn push_name(key: &str, names: &mut String) -> Range<usize> {
    let start = names.len();
    if key.starts_with(|first: char| first.is_ascii_digit()) {
        names.push('_');
    }
    names.extend(key.chars().map(|char| if char.is_ascii_alphanumeric() { char } else { '_' }));
    start..names.len()
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    #[test]
    fn each_instance_has_its_own_labels_and_each_name_occurs_once() {
        let odd =
            Metadata::from_iter([("a.b", "1"), ("a_b", "\"2"), ("1é", "3"), ("", "4"), ("__meta.groupName", "5")]);
        let (mut printer, services) = (Printer::default(), ["G@@a", "H@@b"].map(|name| ServiceKey::new("dev", name)));
        let mut print = |service: usize, ip: &str, metadata: Option<&Metadata>| {
            let mut out = Vec::new();
            printer.write((&services[service], "C"), (ip, 80), metadata, &mut out);
            let target: Value = serde_json::from_slice(&out).unwrap();
            assert_eq!(target.to_string().len(), out.len(), "a name is repeated");
            let labels = &target["labels"];
            json!([
                target["targets"],
                labels[NAMES[1]],
                labels["a_b"],
                labels["_1_"],
                labels.as_object().unwrap().len()
            ])
        };
        assert_eq!(print(0, "10.0.0.1", Some(&odd)), json!([["10.0.0.1:80"], "G", "\"2", "3", 6]));
        assert_eq!(print(0, "FD00::A", None), json!([["[fd00::a]:80"], "G", null, null, 4]));
        assert_eq!(print(1, "Db", Some(&odd)), json!([["db:80"], "H", "\"2", "3", 6]));
        assert_eq!(print(1, "db", Some(&Metadata::default())), json!([["db:80"], "H", null, null, 4]));
    }
}
