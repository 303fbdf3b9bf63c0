//! Prints and reads the messages with which Nacos nodes compare their copies of ephemeral instances (`spec/distro.md` 7
//! and 8).
//!
//! Each service is owned by one node of the cluster. Every few seconds, this owner sends the checksums of its services
//! to all other nodes. A node that has a different checksum asks for the whole list of the service, which is called a
//! [datum](super::datum).

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::sync::Arc;

use data_encoding::HEXLOWER;
use md5::{Digest, Md5};
use serde::{Deserialize, Serialize};

use super::checksum::{in_checksum_order, utf16_sort_key};
use super::datum::{key, service_of};
use super::instance::Host;
use super::json::{self, Object};
use super::lenient::{self, Lenient};
use super::number;
use crate::error::{Error, Result};
use crate::model::{Metadata, ServiceKey};

/// A comma and the beginning of a key. Requests name services by their keys, with commas between them. A key can itself
/// contain commas, so the list of keys is only split where this text begins.
const BEFORE_KEY: &str = ",com.alibaba.nacos.naming.";

/// Services with their checksums. A service whose checksum isn't known has `None`.
type Checksums = Vec<(ServiceKey, Option<Arc<str>>)>;

/// Computes the checksum of a list of ephemeral instances. The result has 32 lower-case hex digits and doesn't depend
/// on the order of `hosts`.
pub(crate) fn list_checksum(hosts: &[Host<'_>]) -> String {
    let mut digest = Md5::new();
    let mut text = Vec::with_capacity(256);
    for host in in_checksum_order(hosts) {
        let instance = host.instance;
        text.clear();
        text.extend_from_slice(format!("{}:{}_", host.ip, host.port).as_bytes());
        number::java_decimal(instance.weight, &mut text);
        let flags = format!("_{}_{}_{}_", instance.healthy, instance.enabled, host.cluster);
        text.extend_from_slice(flags.as_bytes());
        if let Some(metadata) = &instance.metadata {
            push_pairs(metadata, &mut text);
        }
        text.push(b',');
        digest.update(&text);
    }
    HEXLOWER.encode(&digest.finalize())
}

/// Appends `key:value,` for each pair, in the order in which Java sorts the keys.
fn push_pairs(metadata: &Metadata, out: &mut Vec<u8>) {
    let mut pairs: Vec<(&str, &str)> = metadata.iter().collect();
    pairs.sort_by_cached_key(|(key, _)| utf16_sort_key(key.as_bytes().to_vec()));
    for (key, value) in pairs {
        out.extend_from_slice(format!("{key}:{value},").as_bytes());
    }
}

/// Appends a JSON object that contains the checksum of each service. Each service is named by the text that the
/// function [`key`] returns for it.
pub(crate) fn write_checksums(sums: &[(ServiceKey, Option<Arc<str>>)], out: &mut Vec<u8>) {
    json::write(&Object(sums.iter().map(|(service, sum)| (key(service), sum))), out);
}

/// Reads a JSON object that contains the checksum of each service. Entries for anything other than the ephemeral
/// instances of a service are skipped.
pub fn parse_checksums(body: &[u8]) -> Result<Checksums> {
    let text = str::from_utf8(body).ok();
    let sums: Option<BTreeMap<String, Lenient<Cow<'_, str>>>> = text.and_then(lenient::object);
    let sums = sums.ok_or_else(|| Error::Input("the body must be a JSON object of keys and checksums".into()))?;
    Ok(sums.into_iter().filter_map(|(key, sum)| Some((service_of(&key)?, sum.0.map(Arc::from)))).collect())
}

/// A request for the lists of instances of some services.
#[derive(Serialize, Deserialize)]
struct Request<'a> {
    /// The keys of the services, separated by commas.
    #[serde(borrow)]
    keys: Cow<'a, str>,
}

/// Appends a request for the lists of instances of these services. It has the form `{"keys":"KEY,KEY"}`.
pub(crate) fn write_keys(services: &[ServiceKey], out: &mut Vec<u8>) {
    let keys: Vec<String> = services.iter().map(key).collect();
    json::write(&Request { keys: keys.join(",").into() }, out);
}

/// Reads a request of the form `{"keys":"KEY,KEY"}`, and returns the services with these keys. Keys that Nacos uses for
/// other data than ephemeral instances are skipped.
pub(crate) fn parse_keys(body: &[u8]) -> Result<Vec<ServiceKey>> {
    let request: Request<'_> = serde_json::from_slice(body)
        .map_err(|fault| Error::Refused(format!("the request for lists is unreadable: {fault}")))?;
    let mut services = Vec::new();
    let mut rest = request.keys.as_ref();
    while !rest.is_empty() {
        let (key, after) = rest.split_at(rest.find(BEFORE_KEY).unwrap_or(rest.len()));
        services.extend(service_of(key.trim()));
        rest = after.get(1..).unwrap_or_default();
    }
    Ok(services)
}

#[cfg(test)]
mod tests;
