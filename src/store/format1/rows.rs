//! Decodes the rows of format 1.
//!
//! A key is one byte for the kind, followed by names. Each name ends with `00 01`, and `00 FF` stands for a zero byte.
//! A payload is bincode. The settings of services and clusters, namespaces and users have the same bytes as today.

use std::sync::Arc;

use serde::Deserialize;

use super::{decode, take};
use crate::model::fact::{Stamp, Version};
use crate::model::lifetime::Lifetime;
use crate::model::settings::{Setting, SettingKey};
use crate::model::subscription::{SubscriberKey, Subscription, SubscriptionKey};
use crate::model::{ClusterKey, Instance, InstanceKey, Metadata, Row, ServiceKey};

/// An instance as format 1 stores it, in rows and in the Raft log.
#[derive(Deserialize)]
pub(super) struct OldInstance {
    weight: f64,
    healthy: bool,
    enabled: bool,
    marked: bool,
    metadata: Option<Metadata>,
    id: Option<Box<str>>,
    app: Option<Box<str>>,
}

impl From<OldInstance> for Instance {
    fn from(OldInstance { weight, healthy, enabled, marked, metadata, id, app }: OldInstance) -> Self {
        Self { weight, healthy, enabled, lifetime: Lifetime::of_flag(marked), metadata, id, app, ..Self::default() }
    }
}

/// Decodes a row, which is a removal if it has no payload. Returns `None` for bytes that are no row.
pub(super) fn row(mut key: &[u8], payload: Option<&[u8]>) -> Option<Row> {
    let key = &mut key;
    let setting = |key, read: fn(&[u8]) -> Option<Setting>| Some(Row::Setting(key, value(payload, read)?));
    match take(key)? {
        [kind @ (0x10 | 0x20)] => {
            let (service, cluster, ip, ephemeral) = (service(key)?, name(key)?, name(key)?, kind == 0x10);
            // The sign bit is flipped, so that the keys sort by port.
            let port = i32::from_be_bytes(take(key)?) ^ i32::MIN;
            let instance = value(payload, if ephemeral { stamped_instance } else { instance })?;
            Some(Row::Instance(InstanceKey { service, cluster, ip, port, ephemeral }, instance))
        }
        [0x30] => Some(Row::Service(service(key)?, value(payload, decode)?)),
        [0x40] => Some(Row::Cluster(ClusterKey { service: service(key)?, name: name(key)? }, value(payload, decode)?)),
        [0x50] => setting(SettingKey::Switches, |bytes| {
            serde_json::from_str(&decode::<String>(bytes)?).ok().map(Setting::Switches)
        }),
        [0x58] => setting(SettingKey::Namespace(name(key)?), |bytes| decode(bytes).map(Setting::Namespace)),
        [0x60] => setting(SettingKey::User(name(key)?), |bytes| decode(bytes).map(Setting::User)),
        [0x68] => {
            setting(SettingKey::Role { role: name(key)?, user: name(key)? }, |bytes| decode(bytes).map(Setting::Role))
        }
        [0x70] => {
            let key = SettingKey::Permission { role: name(key)?, resource: name(key)?, action: name(key)? };
            setting(key, |bytes| decode(bytes).map(Setting::Permission))
        }
        [0x78] => setting(SettingKey::RaftPosition, |bytes| decode(bytes).map(Setting::RaftPosition)),
        [0x80] => {
            let (service, listed, to) = (service(key)?, name(key)?.parse().ok()?, name(key)?.parse().ok()?);
            let subscriber = Arc::new(SubscriberKey { listed, to, clusters: name(key)?, agent: name(key)? });
            Some(Row::Subscription(SubscriptionKey { service, subscriber }, value(payload, subscription)?))
        }
        _ => None,
    }
}

/// Returns the value of a row. The outer `None` means that `read` has failed, and the inner one is a removal.
fn value<T>(payload: Option<&[u8]>, read: fn(&[u8]) -> Option<T>) -> Option<Option<Arc<T>>> {
    payload.map_or(Some(None), |bytes| Some(Some(Arc::new(read(bytes)?))))
}

fn instance(bytes: &[u8]) -> Option<Instance> {
    decode::<OldInstance>(bytes).map(Instance::from)
}

/// Decodes an ephemeral instance, which ends with the time of its last change in Unix milliseconds.
fn stamped_instance(bytes: &[u8]) -> Option<Instance> {
    let (bytes, changed_ms) = bytes.split_last_chunk()?;
    let stamp = Stamp { time_us: u64::from_be_bytes(*changed_ms).saturating_mul(1_000), node: 0 };
    Some(Instance { version: Version::new(stamp), ..instance(bytes)? })
}

fn subscription(bytes: &[u8]) -> Option<Subscription> {
    let (source, app, grouped_names): (String, _, _) = decode(bytes)?;
    Some(Subscription { source: source.parse().ok()?, app, grouped_names })
}

fn service(key: &mut &[u8]) -> Option<ServiceKey> {
    Some(ServiceKey { namespace: name(key)?, name: name(key)? })
}

/// Takes one name from the front of `key`.
fn name(key: &mut &[u8]) -> Option<Arc<str>> {
    let mut name = Vec::new();
    loop {
        name.extend(key.split_off(..memchr::memchr(0, key)?)?);
        match take(key)? {
            [_, 0x01] => return str::from_utf8(&name).ok().map(Arc::from),
            [_, 0xFF] => name.push(0),
            _ => return None,
        }
    }
}
