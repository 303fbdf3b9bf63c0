//! Defines the data types that all other modules share, such as services, instances and commands.
//!
//! A [`ServiceKey`] names a service, an [`InstanceKey`] names one instance of it, and an [`Instance`] holds the
//! properties of that instance. A [`Command`](command::Command) is a request to change something. A [`Row`] is one
//! stored entry, such as an instance or a setting. The registry keeps all rows in memory, and the store keeps them on
//! disk.
//!
//! The types are plain data. They do no I/O and depend on no other module. Their names and default values are those of
//! Nacos 1.4 (`spec/instance-api.md` 2, `spec/service-api.md` 1).

pub(crate) mod account;
pub(crate) mod address;
pub(crate) mod age;
pub(crate) mod check;
pub(crate) mod client;
pub(crate) mod clock;
pub(crate) mod command;
pub(crate) mod configuration;
pub(crate) mod dns;
mod durability;
pub(crate) mod encoding;
pub(crate) mod fact;
pub(crate) mod fault;
#[cfg(test)]
pub(crate) mod fixtures;
pub(crate) mod format;
pub(crate) mod guard;
pub(crate) mod journal;
pub(crate) mod kind;
pub(crate) mod labels;
pub(crate) mod lifetime;
pub(crate) mod maintenance;
pub(crate) mod member;
mod metadata;
pub(crate) mod minimum;
pub(crate) mod mutes;
pub(crate) mod overrides;
pub(crate) mod parts;
pub(crate) mod pattern;
pub(crate) mod pem;
pub(crate) mod plural;
pub(crate) mod rejection;
pub(crate) mod release;
pub(crate) mod restart;
pub(crate) mod return_time;
pub(crate) mod secret;
pub(crate) mod settings;
pub(crate) mod status;
pub(crate) mod stored;
pub(crate) mod subscription;
pub(crate) mod swing;
pub(crate) mod table;
pub(crate) mod tie;
pub(crate) mod transition;
pub(crate) mod verdict;
pub(crate) mod watch;
pub(crate) mod weight;

use std::sync::Arc;

use serde::{Deserialize, Serialize};

use configuration::{Record, RecordKey};
pub use durability::Durability;
pub(crate) use durability::OnFailure;
use fact::Version;
use lifetime::Lifetime;
use maintenance::{Maintenance, MaintenanceKey};
pub use metadata::Metadata;
pub(crate) use metadata::Text;
use subscription::{Subscription, SubscriptionKey};

/// The namespace that is used if a request doesn't name one.
pub(crate) const DEFAULT_NAMESPACE: &str = "public";
/// The group that is used if a request names a service without a group.
pub(crate) const DEFAULT_GROUP: &str = "DEFAULT_GROUP";
/// The cluster that is used if a request for an instance doesn't name one.
pub(crate) const DEFAULT_CLUSTER: &str = "DEFAULT";
/// Separates the group from the plain name in a grouped service name, such as `DEFAULT_GROUP@@orders`.
pub(crate) const GROUP_SEPARATOR: &str = "@@";
/// The application name that is shown for an instance that has none.
pub(crate) const DEFAULT_APP: &str = "DEFAULT";

/// Whether a client has told the name of its application, and not just sent its library's placeholder.
pub(crate) fn is_app_name(text: &str) -> bool {
    !matches!(text, "" | "unknown" | "-" | DEFAULT_APP)
}

/// Largest size in bytes of one stored entry, such as an instance or a setting, including its key. Larger ones are
/// refused. The text of a value has a limit of its own, and doesn't count.
pub(crate) const MAX_ROW_BYTES: usize = 64 * 1024;
/// Metadata key for the interval in ms at which a client sends heartbeats.
pub(crate) const BEAT_INTERVAL_KEY: &str = "preserved.heart.beat.interval";
/// Metadata key for a timeout in ms. An ephemeral instance becomes unhealthy after this time without a heartbeat.
pub(crate) const BEAT_TIMEOUT_KEY: &str = "preserved.heart.beat.timeout";
/// Metadata key for a timeout in ms. An ephemeral instance is removed after this time without a heartbeat.
pub(crate) const DELETE_TIMEOUT_KEY: &str = "preserved.ip.delete.timeout";
/// Metadata key that selects how the `instanceId` is generated (`simple` or `snowflake`).
pub const ID_GENERATOR_KEY: &str = "preserved.instance.id.generator";
/// Time in ms without a heartbeat after which an ephemeral instance becomes unhealthy. Its metadata can set another
/// time.
pub(crate) const DEFAULT_BEAT_TIMEOUT_MS: u64 = 15_000;
/// Time in ms without a heartbeat after which an ephemeral instance is removed. Its metadata can set another time.
pub(crate) const DEFAULT_DELETE_TIMEOUT_MS: u64 = 30_000;
/// Interval in ms at which a client sends heartbeats. The metadata of its instance can set another interval.
pub(crate) const DEFAULT_BEAT_INTERVAL_MS: u64 = 5_000;

/// Identifies a service by its namespace and its grouped name (`group@@name`).
#[derive(Debug, Clone, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize)]
pub struct ServiceKey {
    /// Id of the namespace. Any text is allowed, and services can use a namespace that nobody has created.
    pub namespace: Arc<str>,
    /// Name of the service with its group, for example `DEFAULT_GROUP@@orders`.
    pub name: Arc<str>,
}

impl ServiceKey {
    /// Creates the key of the service `name` in `namespace`. The name must contain the group.
    pub fn new(namespace: &str, name: &str) -> Self {
        Self { namespace: namespace.into(), name: name.into() }
    }

    /// Returns the group, which is the part of the name before the first `@@`.
    pub(crate) fn group(&self) -> &str {
        group_name(&self.name)
    }

    /// Returns the name without its group. For the odd name `a@@b@@c` the result is `b`, as in Nacos.
    pub(crate) fn plain_name(&self) -> &str {
        plain_name(&self.name)
    }
}

/// Returns the group in a service name, or the whole name if it has no group.
pub(crate) fn group_name(grouped: &str) -> &str {
    group_end(grouped).and_then(|end| grouped.get(..end)).unwrap_or(grouped)
}

/// Returns the part of a service name after the group, or the whole name if it has no group.
pub(crate) fn plain_name(grouped: &str) -> &str {
    let Some(rest) = group_end(grouped).and_then(|end| grouped.get(end + GROUP_SEPARATOR.len()..)) else {
        return grouped;
    };
    group_end(rest).and_then(|end| rest.get(..end)).unwrap_or(rest)
}

/// Returns the byte position of the first `@@` in a service name.
///
/// This function is called for every beat and for every name in a list of services. One of two neighbouring `@` has an odd
/// position, and on such short texts looking only there is faster than `str::find`.
pub(crate) fn group_end(name: &str) -> Option<usize> {
    let (bytes, mut at) = (name.as_bytes(), 1);
    loop {
        if *bytes.get(at)? == b'@' {
            if bytes.get(at - 1) == Some(&b'@') {
                return Some(at - 1);
            }
            if bytes.get(at + 1) == Some(&b'@') {
                return Some(at);
            }
        }
        at += 2;
    }
}

/// Identifies a cluster, which is a named part of the instances of one service.
#[derive(Debug, Clone, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize)]
pub struct ClusterKey {
    /// The service that the cluster is a part of.
    pub service: ServiceKey,
    /// Name of the cluster. It consists of ASCII letters, digits and hyphens.
    pub name: Arc<str>,
}

/// Identifies an instance. No two instances of a registry have the same key.
#[derive(Debug, Clone, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize)]
pub struct InstanceKey {
    /// The service that the instance belongs to.
    pub service: ServiceKey,
    /// Name of the cluster that the instance belongs to.
    pub cluster: Arc<str>,
    /// Address of the instance as its client sent it. The text is not checked, so it may be an IPv4 or IPv6 address or
    /// a host name.
    pub ip: Arc<str>,
    /// Port of the instance as its client sent it. The number is not checked, so it may be 0 or negative.
    pub port: i32,
    /// Whether the instance is ephemeral (`true`) or persistent (`false`). An ephemeral instance stays registered as
    /// long as its client sends heartbeats. A persistent one stays until somebody removes it, and nacre checks its
    /// health by connecting to it.
    pub ephemeral: bool,
}

impl InstanceKey {
    /// Formats the key as Nacos does in its answers: `ip:port:unknown:cluster`. The port is left out if it is 0 or
    /// negative. `unknown` is a fixed word.
    pub(crate) fn printed(&self) -> String {
        if self.port > 0 {
            format!("{}:{}:unknown:{}", self.ip, self.port, self.cluster)
        } else {
            format!("{}:unknown:{}", self.ip, self.cluster)
        }
    }
}

/// The properties of an instance, without its [`InstanceKey`].
///
/// The time of the last heartbeat is not included. It changes every few seconds and is only kept in memory.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Instance {
    /// Weight for load balancing, from 0 to 10000. Clients should send an instance with weight 2 twice as many requests
    /// as an instance with weight 1.
    pub weight: f64,
    /// Whether the instance works. For an ephemeral instance this depends on the heartbeats of its client. For a
    /// persistent instance it depends on health checks, in which nacre connects to the instance, or it is set by
    /// requests.
    pub healthy: bool,
    /// Whether clients get to see the instance. Operators switch this off to take an instance out of service.
    pub enabled: bool,
    /// What keeps the instance registered: the heartbeats of its client, the connection of its client, or nothing at
    /// all.
    pub lifetime: Lifetime,
    /// Metadata of the instance. `None` means that a client explicitly sent the JSON value `null`, which is also
    /// returned as `null`.
    pub metadata: Option<Metadata>,
    /// The `instanceId` if it is generated or chosen. `None` stands for the usual id, `ip#port#cluster#service`.
    pub id: Option<Box<str>>,
    /// Name of the application that registered the instance. `None` stands for `DEFAULT_APP`.
    pub app: Option<Box<str>>,
    /// Whether this is a tombstone, which is the record of a removed instance. In a tombstone, only the field `version`
    /// has a meaning.
    pub removed: bool,
    /// Decides which of two copies of an ephemeral instance is newer when nodes exchange them. Every change gets a new
    /// version. Persistent instances keep the default value. Comparing two instances with `==` ignores the version.
    pub version: Version,
}

impl PartialEq for Instance {
    fn eq(&self, other: &Self) -> bool {
        let Instance { weight, healthy, enabled, lifetime, metadata, id, app, removed, version: _ } = self;
        let flags = [*healthy, *enabled, *removed] == [other.healthy, other.enabled, other.removed];
        let texts = *metadata == other.metadata && *id == other.id && *app == other.app;
        flags && texts && *weight == other.weight && *lifetime == other.lifetime
    }
}

impl Default for Instance {
    fn default() -> Self {
        Self {
            weight: 1.0,
            healthy: true,
            enabled: true,
            lifetime: Lifetime::Beats,
            metadata: Some(Metadata::default()),
            id: None,
            app: None,
            removed: false,
            version: Version::default(),
        }
    }
}

impl Instance {
    /// Creates a tombstone, which is the record of a removed instance. Nodes compare `version` with their own copies of
    /// the instance to find out whether the removal is newer.
    pub(crate) fn tombstone(version: Version) -> Self {
        Self { metadata: None, removed: true, version, ..Self::default() }
    }

    /// Returns whether clients may see the instance in lists. They don't see an instance that was removed or that has
    /// expired because its heartbeats stopped.
    pub fn is_listed(&self) -> bool {
        !self.removed && !self.version.is_expired()
    }

    /// Whether the instance has the flag `marked` of Nacos. It then never expires, and its health is not checked.
    pub fn is_marked(&self) -> bool {
        self.lifetime == Lifetime::Unlimited
    }

    /// Reads a duration in ms from the metadata. Like Nacos, this ignores a value that contains anything but digits or
    /// that doesn't fit in 64 bits (`spec/instance-api.md` 5.7).
    fn reserved_ms(&self, key: &str) -> Option<u64> {
        let text = self.metadata.as_ref()?.get(key)?;
        if text.bytes().all(|b| b.is_ascii_digit()) { text.parse().ok() } else { None }
    }

    /// Returns after how many ms without a sign of life this instance becomes unhealthy.
    pub(crate) fn beat_timeout_ms(&self) -> u64 {
        if let Some(client) = self.connected_client() {
            return client.return_ms.into();
        }
        self.reserved_ms(BEAT_TIMEOUT_KEY).unwrap_or(DEFAULT_BEAT_TIMEOUT_MS)
    }

    /// Returns after how many ms without a sign of life this instance is removed.
    pub(crate) fn delete_timeout_ms(&self) -> u64 {
        if let Some(client) = self.connected_client() {
            return client.return_ms.into();
        }
        self.reserved_ms(DELETE_TIMEOUT_KEY).unwrap_or(DEFAULT_DELETE_TIMEOUT_MS)
    }

    /// Returns the interval in ms at which the client should send heartbeats. The result is `None` if the metadata
    /// don't contain an interval. If the metadata contain a value that is not a number, the result is the default
    /// interval.
    pub(crate) fn beat_interval_ms(&self) -> Option<u64> {
        self.metadata.as_ref()?.get(BEAT_INTERVAL_KEY)?;
        Some(self.reserved_ms(BEAT_INTERVAL_KEY).unwrap_or(DEFAULT_BEAT_INTERVAL_MS))
    }

    /// Returns whether the instance gets a number as its `instanceId` instead of the usual text
    /// `ip#port#cluster#service`. The metadata ask for this with the word `snowflake`. But as in Nacos, the numbers are
    /// small: 0, 1, 2 and so on.
    pub fn wants_number_id(&self) -> bool {
        let generator = self.metadata.as_ref().and_then(|m| m.get(ID_GENERATOR_KEY));
        generator.is_some_and(|text| text.eq_ignore_ascii_case("snowflake"))
    }

    /// Returns the `instanceId` if it is a number that could be generated for an instance.
    pub(crate) fn number_id(&self) -> Option<u64> {
        self.id.as_ref()?.parse::<u32>().ok().map(u64::from)
    }
}

/// A rule that chooses which instances of a service a client gets to see.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Selector {
    /// Every client sees every instance.
    #[default]
    None,
    /// A client only sees instances that have the same labels as itself. Labels come from a configuration database that
    /// nacre doesn't have, so in practice every client sees every instance.
    Label {
        /// The condition that an operator entered, with all its white space. It says which labels of a client and an
        /// instance must be equal, for example `CONSUMER.label.zone = PROVIDER.label.zone`.
        expression: String,
        /// Names of the labels in `expression`, such as `zone`.
        labels: Vec<String>,
    },
}

/// Settings of a service, which operators can change.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct ServiceSettings {
    /// The protection threshold, from 0 to 1. It protects the last healthy instances of a service from overload. When
    /// the share of healthy instances is at or below the threshold, clients get all instances and are told that all are
    /// healthy.
    pub protect_threshold: f32,
    /// Metadata of the service itself. Its instances have their own.
    pub metadata: Metadata,
    /// Rule that chooses the instances for each client.
    pub selector: Selector,
}

impl ServiceSettings {
    /// Returns whether so few instances are healthy that clients must get the unhealthy ones as well. `healthy` is the
    /// number of healthy instances, and `all` is the number of all instances.
    ///
    /// The division is done with 32-bit floats because Nacos does so: 3 of 5 then counts as exactly 0.6.
    pub(crate) fn is_protected(&self, healthy: usize, all: usize) -> bool {
        healthy as f32 / all as f32 <= self.protect_threshold
    }
}

/// Clients get this text instead of a secret of a health checker. If a client sends the text back, the stored secret is
/// kept. (Nacos itself shows the secrets to everybody.)
pub(crate) const MASKED_PASSWORD: &str = "******";

/// How nacre checks whether the persistent instances of a cluster are healthy.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum HealthChecker {
    /// Open a TCP connection to the instance.
    #[default]
    Tcp,
    /// Send a GET request to the instance and expect status 200.
    Http {
        /// Path of the request, for example `/health`. It is resolved like a link on the page `http://IP:PORT/`.
        path: String,
        /// Extra request headers as `name:value` pairs, separated by vertical bars.
        headers: String,
        /// The HTTP status that an operator entered as the expected one. nacre shows this number but doesn't use it: a
        /// check always expects status 200.
        expected_code: i32,
    },
    /// Log in to a MySQL server and run a command.
    Mysql {
        /// User name for the MySQL server; `None` if the operator left out this field.
        user: Option<String>,
        /// Password for the MySQL server.
        pwd: Option<String>,
        /// The SQL command to run.
        cmd: Option<String>,
    },
    /// The instances are not checked. Their health is set by requests.
    None,
}

/// Settings of a cluster, which is a named part of the instances of a service. Operators can change these settings.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClusterSettings {
    /// How the health of the persistent instances in this cluster is checked.
    pub checker: HealthChecker,
    /// The port that health checks connect to if `use_instance_port` is false.
    pub check_port: i32,
    /// Whether health checks connect to each instance's own port instead of `check_port`.
    pub use_instance_port: bool,
    /// Metadata of the cluster itself.
    pub metadata: Metadata,
}

impl Default for ClusterSettings {
    fn default() -> Self {
        Self { checker: HealthChecker::Tcp, check_port: 80, use_instance_port: true, metadata: Metadata::default() }
    }
}

/// One entry that is kept in memory and written to disk. Each variant has a key and a value. If the value is `None`,
/// the row removes the entry with this key.
///
/// A row can be applied even if its service or its cluster doesn't exist yet. The missing service or cluster is then
/// created.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub enum Row {
    /// An ephemeral or persistent instance. The nodes of a cluster also keep the rows of removed and expired instances
    /// for a while, so that other nodes can learn of the removal (see [`Instance::is_listed`]).
    Instance(InstanceKey, Option<Arc<Instance>>),
    /// Settings of a service. No settings are stored for a service that only exists because clients have registered
    /// ephemeral instances.
    Service(ServiceKey, Option<Arc<ServiceSettings>>),
    /// Settings of a cluster, which is a named part of the instances of a service.
    Cluster(ClusterKey, Option<Arc<ClusterSettings>>),
    /// A setting of the whole registry, for example a user account.
    Setting(settings::SettingKey, Option<Arc<settings::Setting>>),
    /// A client that wants to be notified by UDP when a service changes. The subscription stays when the service is
    /// removed.
    Subscription(SubscriptionKey, Option<Arc<Subscription>>),
    /// A configuration, an entry of its history, or a piece of its text.
    Configuration(RecordKey, Option<Record>),
    /// Keeps the instances of a service at one address from callers. It stays when the service is removed.
    Maintenance(MaintenanceKey, Option<Arc<Maintenance>>),
}

/// The key of a [`Row`]. If two rows have the same key, the later row replaces the earlier one.
#[derive(Debug, Clone, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize)]
#[allow(missing_docs, reason = "the variants are those of Row, in the same order")]
pub(crate) enum RowKey {
    Instance(InstanceKey),
    Service(ServiceKey),
    Cluster(ClusterKey),
    Setting(settings::SettingKey),
    Subscription(SubscriptionKey),
    Configuration(RecordKey),
    Maintenance(MaintenanceKey),
}

impl Row {
    /// Returns the key of this row.
    pub(crate) fn key(&self) -> RowKey {
        match self {
            Row::Instance(key, _) => RowKey::Instance(key.clone()),
            Row::Service(key, _) => RowKey::Service(key.clone()),
            Row::Cluster(key, _) => RowKey::Cluster(key.clone()),
            Row::Setting(key, _) => RowKey::Setting(key.clone()),
            Row::Subscription(key, _) => RowKey::Subscription(key.clone()),
            Row::Configuration(key, _) => RowKey::Configuration(key.clone()),
            Row::Maintenance(key, _) => RowKey::Maintenance(key.clone()),
        }
    }

    /// Returns the lowest format level that can read this row.
    pub(crate) fn level(&self) -> format::Level {
        match self {
            Row::Instance(_, Some(instance)) if instance.needs_layers() => format::LAYERS,
            // An earlier release would give applications the references.
            Row::Configuration(_, Some(record))
                if let Some(level) = record.content().and_then(|one| one.level_of_references()) =>
            {
                level
            }
            // An earlier release would roll such an entry back for all clients. It does know those of beta texts.
            Row::Configuration(_, Some(configuration::Record::History(entry)))
                if entry.content.variant().is_some_and(|name| name != configuration::variant::BETA) =>
            {
                format::VARIANTS
            }
            _ => kind::RowKind::of(self).level(),
        }
    }

    /// Returns whether this row removes something, which means that its value is `None`.
    pub fn is_removal(&self) -> bool {
        match self {
            Row::Instance(_, value) => value.is_none(),
            Row::Service(_, value) => value.is_none(),
            Row::Cluster(_, value) => value.is_none(),
            Row::Setting(_, value) => value.is_none(),
            Row::Subscription(_, value) => value.is_none(),
            Row::Configuration(_, value) => value.is_none(),
            Row::Maintenance(_, value) => value.is_none(),
        }
    }

    /// Returns a row that deletes the stored entry with this row's key. The returned row has the same key and no value.
    pub fn removal(&self) -> Row {
        match self {
            Row::Instance(key, _) => Row::Instance(key.clone(), None),
            Row::Service(key, _) => Row::Service(key.clone(), None),
            Row::Cluster(key, _) => Row::Cluster(key.clone(), None),
            Row::Setting(key, _) => Row::Setting(key.clone(), None),
            Row::Subscription(key, _) => Row::Subscription(key.clone(), None),
            Row::Configuration(key, _) => Row::Configuration(key.clone(), None),
            Row::Maintenance(key, _) => Row::Maintenance(key.clone(), None),
        }
    }
}

/// Joins texts in half the time of `concat`, because their number is known. Every request builds a name in this way.
#[inline(always)]
pub(crate) fn joined<const N: usize>(parts: [&str; N]) -> String {
    let mut text = String::with_capacity(parts.iter().map(|part| part.len()).sum());
    parts.iter().for_each(|part| text.push_str(part));
    text
}

#[cfg(test)]
mod tests {
    proptest::proptest! {
        #[test]
        fn the_group_ends_at_the_first_separator(name in "[a@é]{0,9}") {
            proptest::prop_assert_eq!(super::group_end(&name), name.find(super::GROUP_SEPARATOR));
        }
    }
}
