//! Converts rows to lines of JSON for exports, and back.
//!
//! Old exports must stay readable. When the type of a row changes, this file translates between the old lines and the
//! new type. The `match` expressions list all types of rows. If somebody adds a type without a line for it, the
//! compiler reports an error.

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;

use serde::{Deserialize, Deserializer, Serialize};

use crate::model::account::PasswordHash;
use crate::model::account::grantee::Grantee;
use crate::model::configuration::{Record, RecordKey, Signature};
use crate::model::fact::{Stamp, Version};
use crate::model::lifetime::{ConnectedClient, Lifetime, Registered};
use crate::model::maintenance::{Endpoint, Maintenance, MaintenanceKey};
use crate::model::parts::Layers;
use crate::model::settings::{Namespace, Setting, SettingKey, Switches, User};
use crate::model::subscription::{SubscriberKey, Subscription, SubscriptionKey};
use crate::model::{
    ClusterKey, ClusterSettings, HealthChecker, Instance, InstanceKey, Metadata, Row, Selector, ServiceKey,
    ServiceSettings,
};

/// Metadata as pairs of a name and a value, sorted by name.
type Pairs<'a> = BTreeMap<Cow<'a, str>, Cow<'a, str>>;

/// One row of the store, as it is written to an export.
#[derive(Serialize, Deserialize)]
#[serde(tag = "kind", rename_all = "camelCase", rename_all_fields = "camelCase", deny_unknown_fields)]
pub(super) enum Line<'a> {
    Instance {
        namespace: Cow<'a, str>,
        service: Cow<'a, str>,
        cluster: Cow<'a, str>,
        ip: Cow<'a, str>,
        port: i32,
        ephemeral: bool,
        #[serde(deserialize_with = "weight")]
        weight: f64,
        healthy: bool,
        enabled: bool,
        marked: bool,
        /// The client whose connection keeps the instance registered. `None` if the instance depends on heartbeats.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        client: Option<ClientLine<'a>>,
        /// Takes the place of `client` if the other fields don't say everything about the instance.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        layers: Option<Box<Layers>>,
        /// Whether a persistent instance was registered over a connection.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        detached: bool,
        /// `null` means that the instance has no metadata. The field itself must be present.
        #[serde(deserialize_with = "required")]
        metadata: Option<Pairs<'a>>,
        #[serde(skip_serializing_if = "Option::is_none")]
        id: Option<Cow<'a, str>>,
        #[serde(skip_serializing_if = "Option::is_none")]
        app: Option<Cow<'a, str>>,
        /// True for a tombstone, which a member of a cluster keeps in place of a removed instance.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        removed: bool,
        /// The version of an ephemeral instance: when and on which node it was last changed, and how often it has
        /// expired or come back since.
        #[serde(skip_serializing_if = "Option::is_none")]
        version: Option<(u64, u32, u32)>,
        /// The time of the last change in Unix milliseconds. Older exports contain this field instead of `version`.
        #[serde(default, skip_serializing)]
        changed_ms: u64,
    },
    Service {
        namespace: Cow<'a, str>,
        service: Cow<'a, str>,
        protect_threshold: f32,
        metadata: Pairs<'a>,
        selector: SelectorLine<'a>,
    },
    Cluster {
        namespace: Cow<'a, str>,
        service: Cow<'a, str>,
        cluster: Cow<'a, str>,
        checker: CheckerLine<'a>,
        check_port: i32,
        use_instance_port: bool,
        metadata: Pairs<'a>,
    },
    Switches {
        switches: Box<Switches>,
    },
    Namespace {
        id: Cow<'a, str>,
        name: Cow<'a, str>,
        description: Option<Cow<'a, str>>,
        created: u64,
    },
    User {
        name: Cow<'a, str>,
        password_hash: Cow<'a, str>,
        created: u64,
    },
    Grantee {
        user: Cow<'a, str>,
        hash: Cow<'a, str>,
        unconfirmed: BTreeSet<String>,
    },
    Role {
        role: Cow<'a, str>,
        user: Cow<'a, str>,
        created: u64,
    },
    Permission {
        role: Cow<'a, str>,
        resource: Cow<'a, str>,
        action: Cow<'a, str>,
        created: u64,
    },
    Agreed {
        position: Cow<'a, str>,
    },
    Subscription {
        namespace: Cow<'a, str>,
        service: Cow<'a, str>,
        listed: SocketAddr,
        to: SocketAddr,
        clusters: Cow<'a, str>,
        agent: Cow<'a, str>,
        source: IpAddr,
        app: Cow<'a, str>,
        grouped_names: bool,
    },
    Configuration {
        key: RecordKey,
        value: Record,
    },
    Maintenance {
        namespace: Cow<'a, str>,
        service: Cow<'a, str>,
        ip: Cow<'a, str>,
        /// `null` stands for all ports.
        #[serde(deserialize_with = "required")]
        port: Option<i32>,
        by: Cow<'a, Signature>,
        reason: Cow<'a, str>,
        ports: Cow<'a, [i32]>,
    },
}

/// What an export says about a connected client, see [`ConnectedClient`].
#[derive(Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub(super) struct ClientLine<'a> {
    node: u32,
    return_ms: u32,
    is_reachable: bool,
    #[serde(skip_serializing_if = "Option::is_none")]
    registered: Option<RegisteredLine<'a>>,
}

/// What a client has registered, see [`Registered`].
#[derive(Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub(super) struct RegisteredLine<'a> {
    weight: f64,
    enabled: bool,
    #[serde(deserialize_with = "required")]
    metadata: Option<Pairs<'a>>,
}

impl<'a> ClientLine<'a> {
    fn of(client: &'a ConnectedClient) -> Self {
        let registered = client.registered.as_ref().map(|Registered { weight, enabled, metadata }| RegisteredLine {
            weight: *weight,
            enabled: *enabled,
            metadata: metadata.as_ref().map(pairs),
        });
        let ConnectedClient { node, return_ms, is_reachable, .. } = *client;
        Self { node, return_ms, is_reachable, registered }
    }

    fn into_model(self) -> ConnectedClient {
        let registered = self.registered.map(|RegisteredLine { weight, enabled, metadata: pairs }| Registered {
            weight,
            enabled,
            metadata: pairs.map(metadata),
        });
        let Self { node, return_ms, is_reachable, .. } = self;
        ConnectedClient { node, return_ms, is_reachable, registered }
    }
}

#[derive(Serialize, Deserialize)]
#[serde(tag = "type", rename_all = "camelCase", deny_unknown_fields)]
pub(super) enum SelectorLine<'a> {
    None,
    Label { expression: Cow<'a, str>, labels: Cow<'a, [String]> },
}

#[derive(Serialize, Deserialize)]
#[serde(tag = "type", rename_all = "camelCase", rename_all_fields = "camelCase", deny_unknown_fields)]
pub(super) enum CheckerLine<'a> {
    Tcp,
    Http { path: Cow<'a, str>, headers: Cow<'a, str>, expected_code: i32 },
    Mysql { user: Option<Cow<'a, str>>, pwd: Option<Cow<'a, str>>, cmd: Option<Cow<'a, str>> },
    None,
}

/// Deserializes an `Option` whose field must be present, although it may be `null`.
fn required<'de, D: Deserializer<'de>, T: Deserialize<'de>>(deserializer: D) -> Result<Option<T>, D::Error> {
    Option::deserialize(deserializer)
}

/// Releases up to 0.2.0 have stored the weight `0x0p9999`, which is zero, as NaN. JSON has `null` for that.
fn weight<'de, D: Deserializer<'de>>(deserializer: D) -> Result<f64, D::Error> {
    Ok(Option::deserialize(deserializer)?.unwrap_or_default())
}

fn pairs(metadata: &Metadata) -> Pairs<'_> {
    metadata.iter().map(|(key, value)| (key.into(), value.into())).collect()
}

fn metadata(pairs: Pairs<'_>) -> Metadata {
    pairs.into_iter().map(|(key, value)| (key.into_owned(), value.into_owned())).collect()
}

fn text(text: &Option<String>) -> Option<Cow<'_, str>> {
    text.as_deref().map(Cow::Borrowed)
}

fn owned(text: Option<Cow<'_, str>>) -> Option<String> {
    text.map(Cow::into_owned)
}

impl<'a> Line<'a> {
    /// Converts `row` to a line of an export. Returns `None` if the row has no value, or if its value has the wrong
    /// type for its key. Neither happens with valid data.
    pub(super) fn of(row: &'a Row) -> Option<Self> {
        Some(match row {
            Row::Instance(key, Some(value)) => instance_line(key, value),
            Row::Service(key, Some(value)) => {
                let ServiceSettings { protect_threshold, metadata, selector } = &**value;
                Line::Service {
                    namespace: (&*key.namespace).into(),
                    service: (&*key.name).into(),
                    protect_threshold: *protect_threshold,
                    metadata: pairs(metadata),
                    selector: match selector {
                        Selector::None => SelectorLine::None,
                        Selector::Label { expression, labels } => {
                            SelectorLine::Label { expression: expression.into(), labels: labels.into() }
                        }
                    },
                }
            }
            Row::Cluster(key, Some(value)) => {
                let ClusterSettings { checker, check_port, use_instance_port, metadata } = &**value;
                Line::Cluster {
                    namespace: (&*key.service.namespace).into(),
                    service: (&*key.service.name).into(),
                    cluster: (&*key.name).into(),
                    checker: CheckerLine::of(checker),
                    check_port: *check_port,
                    use_instance_port: *use_instance_port,
                    metadata: pairs(metadata),
                }
            }
            Row::Setting(key, Some(setting)) => return setting_line(key, setting),
            Row::Subscription(key, Some(value)) => subscription_line(key, value),
            Row::Configuration(key, Some(value)) => Line::Configuration { key: key.clone(), value: value.clone() },
            Row::Maintenance(MaintenanceKey { service, endpoint }, Some(value)) => Line::Maintenance {
                namespace: (&*service.namespace).into(),
                service: (&*service.name).into(),
                ip: (&*endpoint.host).into(),
                port: endpoint.port,
                by: Cow::Borrowed(&value.by),
                reason: (&value.reason).into(),
                ports: (&value.ports).into(),
            },
            Row::Instance(_, None)
            | Row::Maintenance(_, None)
            | Row::Configuration(_, None)
            | Row::Service(_, None)
            | Row::Cluster(_, None)
            | Row::Setting(_, None)
            | Row::Subscription(_, None) => return None,
        })
    }

    /// Converts this line of an export back to a row.
    pub(super) fn into_row(self) -> Row {
        match self {
            Line::Instance {
                namespace,
                service,
                cluster,
                ip,
                port,
                ephemeral,
                weight,
                healthy,
                enabled,
                marked,
                client,
                layers,
                detached,
                metadata: pairs,
                id,
                app,
                removed,
                version,
                changed_ms,
            } => {
                let service = ServiceKey::new(&namespace, &service);
                let key = InstanceKey { service, cluster: shared(cluster), ip: shared(ip), port, ephemeral };
                let (id, app) = (id.map(|id| (*id).into()), app.map(|app| (*app).into()));
                let metadata = pairs.map(metadata);
                let (time_us, node, mark) = version.unwrap_or((changed_ms.saturating_mul(1_000), 0, 0));
                let version = Version { stamp: Stamp { time_us, node }, mark };
                // The versions of persistent instances are never compared, so persistent instances get the default
                // version.
                let version = if ephemeral { version } else { Version::default() };
                let connected = client.map(|client| Lifetime::Connection(Box::new(client.into_model())));
                let connected = connected.or(detached.then_some(Lifetime::Detached));
                let lifetime = layers.map(Lifetime::Layered).or(connected).unwrap_or(Lifetime::of_flag(marked));
                let value = Instance { weight, healthy, enabled, lifetime, metadata, id, app, removed, version };
                Row::Instance(key, Some(Arc::new(value)))
            }
            Line::Service { namespace, service, protect_threshold, metadata: pairs, selector } => {
                let selector = selector.into_model();
                let settings = ServiceSettings { protect_threshold, metadata: metadata(pairs), selector };
                Row::Service(ServiceKey::new(&namespace, &service), Some(Arc::new(settings)))
            }
            Line::Cluster { namespace, service, cluster, checker, check_port, use_instance_port, metadata: pairs } => {
                let key = ClusterKey { service: ServiceKey::new(&namespace, &service), name: shared(cluster) };
                let (checker, metadata) = (checker.into_model(), metadata(pairs));
                let settings = ClusterSettings { checker, check_port, use_instance_port, metadata };
                Row::Cluster(key, Some(Arc::new(settings)))
            }
            Line::Configuration { key, value } => Row::Configuration(key, Some(value)),
            Line::Maintenance { namespace, service, ip, port, by, reason, ports } => {
                let value = Maintenance { by: by.into_owned(), reason: reason.into_owned(), ports: ports.into_owned() };
                maintenance(ServiceKey::new(&namespace, &service), Endpoint::new(&ip, port), value)
            }
            Line::Switches { switches } => setting(SettingKey::Switches, Setting::Switches(switches)),
            Line::Namespace { id, name, description, created } => {
                let label = Namespace { name: name.into_owned(), description: owned(description), created };
                setting(SettingKey::Namespace(shared(id)), Setting::Namespace(label))
            }
            Line::User { name, password_hash, created } => user(name, password_hash.into_owned(), created),
            Line::Grantee { user, hash, unconfirmed } => grantee(user, hash.into_owned(), unconfirmed),
            Line::Role { role, user, created } => {
                setting(SettingKey::Role { role: shared(role), user: shared(user) }, Setting::Role(created))
            }
            Line::Permission { role, resource, action, created } => {
                let (role, resource, action) = (shared(role), shared(resource), shared(action));
                setting(SettingKey::Permission { role, resource, action }, Setting::Permission(created))
            }
            Line::Agreed { position } => setting(SettingKey::RaftPosition, Setting::RaftPosition(shared(position))),
            Line::Subscription { namespace, service, listed, to, clusters, agent, source, app, grouped_names } => {
                let (service, clusters, agent) =
                    (ServiceKey::new(&namespace, &service), shared(clusters), shared(agent));
                let subscriber = Arc::new(SubscriberKey { listed, to, clusters, agent });
                let value = Subscription { source, app: shared(app), grouped_names };
                Row::Subscription(SubscriptionKey { service, subscriber }, Some(Arc::new(value)))
            }
        }
    }
}

fn shared(text: Cow<'_, str>) -> Arc<str> {
    (*text).into()
}

fn user(name: Cow<'_, str>, password_hash: String, created: u64) -> Row {
    setting(SettingKey::User(shared(name)), Setting::User(User { password_hash, created }))
}

fn grantee(user: Cow<'_, str>, hash: String, unconfirmed: BTreeSet<String>) -> Row {
    setting(SettingKey::Grantee(shared(user)), Setting::Grantee(Grantee { hash: PasswordHash(hash), unconfirmed }))
}

fn setting(key: SettingKey, setting: Setting) -> Row {
    Row::Setting(key, Some(Arc::new(setting)))
}

fn maintenance(service: ServiceKey, endpoint: Endpoint, value: Maintenance) -> Row {
    Row::Maintenance(MaintenanceKey { service, endpoint }, Some(Arc::new(value)))
}

fn instance_line<'a>(key: &'a InstanceKey, value: &'a Instance) -> Line<'a> {
    let InstanceKey { service, cluster, ip, port, ephemeral } = key;
    let Instance { weight, healthy, enabled, lifetime: _, metadata, id, app, removed, version } = value;
    Line::Instance {
        namespace: (&*service.namespace).into(),
        service: (&*service.name).into(),
        cluster: (&**cluster).into(),
        ip: (&**ip).into(),
        port: *port,
        ephemeral: *ephemeral,
        weight: *weight,
        healthy: *healthy,
        enabled: *enabled,
        marked: value.is_marked(),
        client: value.connected_client().filter(|_| value.layers().is_none()).map(ClientLine::of),
        layers: value.layers().cloned().map(Box::new),
        detached: value.is_detached(),
        metadata: metadata.as_ref().map(pairs),
        id: id.as_deref().map(Cow::Borrowed),
        app: app.as_deref().map(Cow::Borrowed),
        removed: *removed,
        version: (*version != Version::default()).then_some((version.stamp.time_us, version.stamp.node, version.mark)),
        changed_ms: 0,
    }
}

fn subscription_line<'a>(key: &'a SubscriptionKey, value: &'a Subscription) -> Line<'a> {
    let SubscriberKey { listed, to, clusters, agent } = &*key.subscriber;
    let Subscription { source, app, grouped_names } = value;
    Line::Subscription {
        namespace: (&*key.service.namespace).into(),
        service: (&*key.service.name).into(),
        listed: *listed,
        to: *to,
        clusters: (&**clusters).into(),
        agent: (&**agent).into(),
        source: *source,
        app: (&**app).into(),
        grouped_names: *grouped_names,
    }
}

fn setting_line<'a>(key: &'a SettingKey, setting: &'a Setting) -> Option<Line<'a>> {
    Some(match (key, setting) {
        (SettingKey::Switches, Setting::Switches(switches)) => Line::Switches { switches: switches.clone() },
        (SettingKey::Namespace(id), Setting::Namespace(Namespace { name, description, created })) => {
            Line::Namespace { id: (&**id).into(), name: name.into(), description: text(description), created: *created }
        }
        (SettingKey::User(name), Setting::User(User { password_hash, created })) => {
            Line::User { name: (&**name).into(), password_hash: password_hash.into(), created: *created }
        }
        (SettingKey::Grantee(user), Setting::Grantee(Grantee { hash, unconfirmed })) => {
            Line::Grantee { user: (&**user).into(), hash: (&hash.0).into(), unconfirmed: unconfirmed.clone() }
        }
        (SettingKey::Role { role, user }, Setting::Role(created)) => {
            Line::Role { role: (&**role).into(), user: (&**user).into(), created: *created }
        }
        (SettingKey::Permission { role, resource, action }, Setting::Permission(created)) => Line::Permission {
            role: (&**role).into(),
            resource: (&**resource).into(),
            action: (&**action).into(),
            created: *created,
        },
        (SettingKey::RaftPosition, Setting::RaftPosition(position)) => Line::Agreed { position: (&**position).into() },
        (
            SettingKey::Switches
            | SettingKey::Namespace(_)
            | SettingKey::User(_)
            | SettingKey::Role { .. }
            | SettingKey::Permission { .. }
            | SettingKey::RaftPosition
            | SettingKey::Grantee(_),
            _,
        ) => return None,
    })
}

impl<'a> CheckerLine<'a> {
    fn of(checker: &'a HealthChecker) -> Self {
        match checker {
            HealthChecker::Tcp => CheckerLine::Tcp,
            HealthChecker::Http { path, headers, expected_code } => {
                CheckerLine::Http { path: path.into(), headers: headers.into(), expected_code: *expected_code }
            }
            HealthChecker::Mysql { user, pwd, cmd } => {
                CheckerLine::Mysql { user: text(user), pwd: text(pwd), cmd: text(cmd) }
            }
            HealthChecker::None => CheckerLine::None,
        }
    }

    fn into_model(self) -> HealthChecker {
        match self {
            CheckerLine::Tcp => HealthChecker::Tcp,
            CheckerLine::Http { path, headers, expected_code } => {
                HealthChecker::Http { path: path.into_owned(), headers: headers.into_owned(), expected_code }
            }
            CheckerLine::Mysql { user, pwd, cmd } => {
                HealthChecker::Mysql { user: owned(user), pwd: owned(pwd), cmd: owned(cmd) }
            }
            CheckerLine::None => HealthChecker::None,
        }
    }
}

impl SelectorLine<'_> {
    fn into_model(self) -> Selector {
        match self {
            Self::None => Selector::None,
            Self::Label { expression, labels } => {
                Selector::Label { expression: expression.into_owned(), labels: labels.into_owned() }
            }
        }
    }
}
