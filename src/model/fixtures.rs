//! Keys, instances and rows for the unit tests of all modules. A test that depends on a field which is not a parameter
//! here sets that field itself.

use std::sync::Arc;

use super::command::Address;
use super::fact::{Stamp, Version};
use super::format::Level;
use super::lifetime::{ConnectedClient, Lifetime};
use super::member::{Extend, FORMAT_LEVEL};
use super::settings::{Namespace, Setting, SettingKey, User};
use super::{Instance, InstanceKey, Row, ServiceKey};

pub(crate) fn service(name: &str) -> ServiceKey {
    ServiceKey::new("public", name)
}

/// Returns the key of an ephemeral instance of the service `name`.
pub(crate) fn key(name: &str, ip: &str) -> InstanceKey {
    InstanceKey { service: service(name), cluster: "DEFAULT".into(), ip: ip.into(), port: 80, ephemeral: true }
}

/// Returns the key of an ephemeral instance for a test that needs only one service.
pub(crate) fn key_at(ip: &str) -> InstanceKey {
    key("g@@s", ip)
}

pub(crate) fn address_of(key: &InstanceKey) -> Address {
    Address { service: key.service.clone(), cluster: key.cluster.clone(), ip: key.ip.clone(), port: key.port }
}

pub(crate) fn with_metadata(pairs: &[(&str, &str)]) -> Instance {
    Instance { metadata: Some(pairs.iter().copied().collect()), ..Instance::default() }
}

/// Returns an instance whose client is connected to `node`.
pub(crate) fn connected_to(node: u32) -> Instance {
    let client = ConnectedClient { node, return_ms: 15_000, is_reachable: false, registered: None };
    Instance { lifetime: Lifetime::Connection(Box::new(client)), ..Instance::default() }
}

pub(crate) fn tombstone(time_us: u64) -> Instance {
    Instance::tombstone(Version::new(Stamp { time_us, node: 1 }))
}

pub(crate) fn instance_row(key: InstanceKey, instance: Instance) -> Row {
    Row::Instance(key, Some(Arc::new(instance)))
}

pub(crate) fn setting_row(key: SettingKey, setting: Setting) -> Row {
    Row::Setting(key, Some(Arc::new(setting)))
}

pub(crate) fn namespace_row(id: &str, name: &str) -> Row {
    let namespace = Namespace { name: name.into(), description: None, created: 1 };
    setting_row(SettingKey::Namespace(id.into()), Setting::Namespace(namespace))
}

pub(crate) fn user_row(name: &str, hash: &str, created: u64) -> Row {
    setting_row(SettingKey::User(name.into()), Setting::User(User { password_hash: hash.into(), created }))
}

/// Returns the row that grants the role `r` to `user`.
pub(crate) fn role_row(user: &str, created: u64) -> Row {
    setting_row(SettingKey::Role { role: "r".into(), user: user.into() }, Setting::Role(created))
}

/// Returns the instances among `rows`, ordered by key. Each comes with its version, which `==` on instances ignores.
pub(crate) fn instances_in(rows: impl IntoIterator<Item = Row>) -> Vec<(InstanceKey, Instance, Version)> {
    let instance = |row| match row {
        Row::Instance(key, Some(instance)) => Some((key, (*instance).clone(), instance.version)),
        _ => None,
    };
    let mut instances: Vec<_> = rows.into_iter().filter_map(instance).collect();
    instances.sort_by(|a, b| a.0.cmp(&b.0));
    instances
}

/// Returns what a nacre member with this format level reports about itself.
pub(crate) fn report_of_level(level: Level) -> Extend {
    let others = vec![(FORMAT_LEVEL.to_owned(), level.to_string())];
    Extend { nacre: Some(1), version: Some("1.4.8".into()), others, ..Extend::default() }
}
