//! Defines all commands that can change the registry, which is the data that a node keeps in memory. Commands come from
//! HTTP requests, health checks and other nodes. Only the module `commit` carries them out.

mod cause;
mod label;
mod named;
mod switch;

pub use cause::Cause;
pub(crate) use label::{LabelChange, LabelText};
pub(crate) use named::{NamedClusterSettings, NamedSettings};
pub(crate) use switch::{PushLanguage, Switch, SwitchChange};

use std::collections::HashSet;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::account::AccountChange;
use super::configuration::{ConfigurationChange, Key};
use super::fact::{Fact, Stamp, Version};
use super::guard::Expect;
use super::maintenance::MaintenanceChange;
use super::subscription::{Subscription, SubscriptionKey};
use super::{ClusterKey, ClusterSettings, Instance, InstanceKey, Metadata, Row, ServiceKey, ServiceSettings};

/// A request to change the registry.
///
/// Some commands depend on the current state of the registry, for example a command that changes one property of an
/// instance. The module `commit` reads that state only when it carries out the command. So two concurrent changes can't
/// undo each other.
#[derive(Debug, Clone)]
pub enum Command {
    /// Registers an instance, or replaces its properties if it is registered already. A replaced instance keeps its
    /// health and its `instanceId`.
    Register(InstanceKey, Instance),
    /// Removes an instance. It is not an error if the instance is unknown.
    Deregister(InstanceKey),
    /// Replaces the properties of an instance, as PUT requests of newer Java clients do. The command fails if no
    /// cluster of the service has an instance at this address. The text describes the instance in the error message.
    Replace(InstanceKey, Instance, String),
    /// Changes some properties of the instance at this address. If an ephemeral and a persistent instance have this
    /// address, only the persistent one is changed.
    Patch(Address, Patch),
    /// Changes the metadata of several instances of a service. The result is [`Outcome::Updated`].
    ChangeMetadata(ServiceKey, Scope, MetadataChange),
    /// Sets the health of an instance, because a client or an operator has asked for it. This is only allowed if the
    /// health checks of the instance's cluster are switched off ([`HealthChecker::None`](super::HealthChecker::None)).
    SetHealth(Address, bool),
    /// Makes an unhealthy instance healthy, because its client has sent a heartbeat.
    TurnHealthy(InstanceKey),
    /// Makes an instance unhealthy, because its client has sent no heartbeat within the timeout (15 s by default). The
    /// command does nothing if a heartbeat has arrived since `last_beat_ms`.
    TurnUnhealthy {
        /// The instance whose client is silent.
        key: InstanceKey,
        /// Time of the last heartbeat that was known when this command was created, in ms on the clock for heartbeats
        /// (`AwakeClock`).
        last_beat_ms: u64,
    },
    /// Removes an instance, because its client has sent no heartbeat within the delete timeout (30 s by default). The
    /// command does nothing if a heartbeat has arrived since `last_beat_ms`.
    Expire {
        /// The instance whose client is silent.
        key: InstanceKey,
        /// Time of the last heartbeat that was known when this command was created, in ms on the clock for heartbeats
        /// (`AwakeClock`).
        last_beat_ms: u64,
    },
    /// Reports the result of the health checks of a persistent instance. In these checks, nacre connects to the
    /// instance. Subscribers are notified even if the health stays the same.
    CheckedHealth {
        /// The instance that was checked.
        key: InstanceKey,
        /// Whether the instance is healthy.
        healthy: bool,
    },
    /// Creates a service. The command fails if the service exists.
    CreateService(ServiceKey, ServiceSettings),
    /// Replaces the settings of an existing service.
    UpdateService(ServiceKey, ServiceSettings),
    /// Removes a service with its clusters and instances. Instances of connected clients stay.
    DeleteService(ServiceKey),
    /// Removes a service unless it has instances.
    CleanService(ServiceKey),
    /// Removes the clusters with these names from a service. A cluster that has instances or settings isn't removed.
    /// The removed clusters existed only in memory, so nothing has to be changed on disk.
    CleanClusters(ServiceKey, HashSet<Arc<str>>),
    /// Creates a cluster in an existing service, or replaces the settings of the cluster.
    UpdateCluster(ClusterKey, ClusterSettings),
    /// Changes one or all switches, which are settings for the whole cluster.
    Switch(SwitchChange),
    /// Creates, renames or removes a namespace.
    Label(LabelChange),
    /// Changes users, roles or permissions.
    Account(AccountChange),
    /// Stores new subscriptions, and removes ended ones, whose value is `None`. With a subscription, a client asks for
    /// a notification whenever a service changes. Subscriptions are stored on disk, so they survive a restart of the
    /// node.
    Subscriptions(Vec<(SubscriptionKey, Option<Arc<Subscription>>)>),
    /// Merges data from another node into the registry. Data that are older than those in the registry have no effect.
    /// The result is [`Outcome::Merged`].
    Merge(Facts),
    /// Deletes the records of instances that were removed or expired long ago. The version is the one that the instance
    /// had when this command was created. If the instance has another version by now, it has changed in the meantime,
    /// and its record stays.
    Forget(Vec<(InstanceKey, Version)>),
    /// Sets the health of persistent instances to what another node has reported. That node owns the service and checks
    /// its instances. Each element has the address, the port and the health of one instance.
    PeerHealth(ServiceKey, Vec<(Box<str>, i32, bool)>),
    /// Changes no data. The module `consensus` passes a position in the Raft log along with each command, and the node
    /// stores this position. The module sends the command `Nothing` when only the position has changed.
    Nothing,
    /// Replaces all data that Raft replicates with the rows of a Raft snapshot. All other commands wait meanwhile.
    Install(Vec<Row>),
    /// Removes a service like [`CleanService`](Self::CleanService), but fails if it is unknown or has instances.
    DeleteEmptyService(ServiceKey),
    /// Registers and removes instances of one service for a connected client, wholly or not at all. A key that occurs
    /// several times gets its last registration.
    Exchange {
        /// The instances to register. They take effect first, so the service is never empty in between.
        register: Vec<(InstanceKey, Instance)>,
        /// The instances to remove.
        remove: Vec<InstanceKey>,
    },
    /// Overrides some fields and metadata keys of a connected client's instance. Fails if there is no such instance.
    Override(InstanceKey, Patch),
    /// Like `Override`, but the keys of the metadata that earlier updates have set follow the client again.
    OverrideAnew(InstanceKey, Patch),
    /// Lets all fields of a connected client's instance follow the client again.
    ResetOverride(InstanceKey),
    /// Puts back what an open connection has registered or a heartbeat describes, unless the instance no longer has the
    /// given stamp. `None` stands for an instance that this node doesn't know.
    PutBack(InstanceKey, Instance, Option<Stamp>),
    /// Ends the instance of a connected client that is gone for good, and with it the override. Nothing happens if the
    /// instance no longer has the given stamp.
    Bury(InstanceKey, Stamp),
    /// Removes ephemeral instances, except those of connected clients.
    Withdraw(Vec<InstanceKey>),
    /// Works like [`DeleteService`](Self::DeleteService), but spares ephemeral instances with later stamps.
    DeleteServiceAsOf(ServiceKey, Stamp),
    /// Stores some rows of a Raft snapshot, or removes rows that it lacks. Only the module `consensus` sends this
    /// command.
    InstallPiece(Vec<Row>),
    /// Changes configurations.
    Configuration(ConfigurationChange),
    /// Works like [`Patch`](Self::Patch), but keeps the keys of the metadata that it doesn't name.
    Amend(Address, Patch),
    /// Changes some properties of the ephemeral instance at this address, also if a persistent one has it too.
    PatchEphemeral(Address, Patch, Keys),
    /// Reports whether the port of a persistent instance refuses its health checks, after it had accepted one.
    CheckedPort(InstanceKey, bool),
    /// Presumes an ephemeral instance dead, so that clients don't get it. The command does nothing if a heartbeat has
    /// arrived since `last_beat_ms`.
    Presume {
        /// The instance.
        key: InstanceKey,
        /// The time of its last heartbeat, in ms on the `AwakeClock`.
        last_beat_ms: u64,
        /// Why it is presumed dead.
        cause: Presumption,
    },
    /// Works like [`TurnHealthy`](Self::TurnHealthy), because the port has accepted a probe. Does nothing unless the
    /// instance is presumed dead for a silent or closed port: another service may have taken that port over meanwhile.
    Reopen(InstanceKey),
    /// Begins or ends maintenances.
    Maintenance(Box<MaintenanceChange>),
    /// Carries out a change of agreed data if all expectations are met. Otherwise the outcome is [`Outcome::Unmet`].
    If(Vec<Expect>, Box<Command>),
    /// Changes the named settings of an existing service, and keeps the others.
    AmendService(ServiceKey, NamedSettings),
    /// Works like [`UpdateCluster`](Self::UpdateCluster), but keeps the settings and secrets that are not named.
    AmendCluster(ClusterKey, NamedClusterSettings),
}

/// What becomes of the keys of the metadata that a patch doesn't name. Instances of gRPC clients always keep them.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Keys {
    /// They are removed, if the patch has metadata.
    Replaced,
    /// They stay.
    Kept,
}

/// Why an instance is presumed dead.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Presumption {
    /// It is restored and unheard after a long downtime, or another service has taken its port over. That port may belong
    /// to another process by now, so only its client ends this.
    Restored,
    /// Its client is silent, and its port is silent or closed. An open port ends this too.
    Silence,
}

impl Command {
    /// Returns whether the command takes effect in memory even while nothing can be written to disk. This is true for
    /// the results of heartbeats and health checks, for subscriptions, and for data from other nodes. As soon as the
    /// disk works again, all data in memory are written to it.
    pub(crate) fn is_observed(&self) -> bool {
        let by_health = matches!(
            self,
            Command::TurnHealthy(_)
                | Command::Reopen(_)
                | Command::TurnUnhealthy { .. }
                | Command::Presume { .. }
                | Command::Expire { .. }
                | Command::CheckedHealth { .. }
                | Command::CheckedPort(..)
                | Command::PutBack(..)
                | Command::Bury(..)
        );
        let by_peers = matches!(self, Command::Merge(_) | Command::Forget(_) | Command::PeerHealth(..));
        by_health || by_peers || matches!(self, Command::Subscriptions(_))
    }
}

impl Command {
    /// Returns the command without its guard.
    pub(crate) fn unguarded(&self) -> &Self {
        if let Command::If(_, command) = self { command } else { self }
    }

    /// Returns the keys of the instances that a client's request may change. There are two keys if the request doesn't
    /// say whether the instance is ephemeral or persistent. The list is empty if the command isn't about a single
    /// instance.
    pub(crate) fn instances(&self) -> Vec<InstanceKey> {
        match self {
            Command::Register(key, _) | Command::Deregister(key) | Command::Replace(key, ..) => vec![key.clone()],
            Command::Patch(address, _) | Command::Amend(address, _) | Command::SetHealth(address, _) => {
                vec![address.instance_key(true), address.instance_key(false)]
            }
            Command::PatchEphemeral(address, ..) => vec![address.instance_key(true)],
            Command::Override(key, _) | Command::OverrideAnew(key, _) | Command::ResetOverride(key) => {
                vec![key.clone()]
            }
            Command::Withdraw(keys) => keys.clone(),
            _ => Vec::new(),
        }
    }

    /// Whether the command changes some properties of instances and keeps the others.
    pub(crate) fn is_partial(&self) -> bool {
        matches!(
            self,
            Command::Patch(..) | Command::Amend(..) | Command::PatchEphemeral(..) | Command::ChangeMetadata(..)
        )
    }

    /// Returns the service that a client's request creates if it is missing.
    pub(crate) fn created_service(&self) -> Option<&ServiceKey> {
        match self {
            Command::Register(key, _) => Some(&key.service),
            Command::Exchange { register, .. } => register.first().map(|(key, _)| &key.service),
            Command::CreateService(key, _) => Some(key),
            _ => None,
        }
    }
}

/// Services and instances that one node sends to another.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct Facts {
    /// The services that the sender knows. They include services without instances.
    pub services: Vec<ServiceKey>,
    /// Instances with their versions. Each instance is in the list at most once.
    pub instances: Vec<Fact>,
}

impl Facts {
    /// Returns whether there are neither services nor instances.
    pub fn is_empty(&self) -> bool {
        self.services.is_empty() && self.instances.is_empty()
    }
}

/// Address of an instance, as a request names it. The request doesn't say whether the instance is ephemeral or
/// persistent.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Address {
    /// The service of the instance.
    pub service: ServiceKey,
    /// Name of the cluster of the instance.
    pub cluster: Arc<str>,
    /// IP address or host name of the instance.
    pub ip: Arc<str>,
    /// Port of the instance.
    pub port: i32,
}

impl Address {
    /// Returns the key of the ephemeral or persistent instance at this address.
    pub fn instance_key(&self, ephemeral: bool) -> InstanceKey {
        InstanceKey {
            service: self.service.clone(),
            cluster: self.cluster.clone(),
            ip: self.ip.clone(),
            port: self.port,
            ephemeral,
        }
    }
}

/// New values for some properties of an instance. A property that is `None` stays as it is.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct Patch {
    /// New metadata, which replace all previous ones. `Some(None)` means that the request contained the JSON value
    /// `null`. The API then also returns `null` as the metadata of the instance. For the instance of a connected
    /// client, only the given keys change.
    pub metadata: Option<Option<Metadata>>,
    /// New application name; `None` to keep the old one.
    pub app: Option<Box<str>>,
    /// New weight, from 0 to 10000; `None` to keep the old one.
    pub weight: Option<f64>,
    /// Whether the instance becomes healthy or unhealthy; `None` to keep its health.
    pub healthy: Option<bool>,
    /// Whether clients get to see the instance; `None` to leave this unchanged.
    pub enabled: Option<bool>,
}

/// Says which instances of a service get new metadata.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub enum Scope {
    /// All ephemeral (`true`) or all persistent (`false`) instances of the service.
    All(bool),
    /// The instances with these keys. Keys of unknown instances are ignored.
    Instances(Vec<InstanceKey>),
}

/// A change of metadata.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub enum MetadataChange {
    /// Adds these key-value pairs to the metadata. They replace existing pairs with the same keys.
    Merge(Metadata),
    /// Removes all metadata with the keys in this list. The values in this list are ignored.
    Remove(Metadata),
}

/// Result of a successful command.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Outcome {
    /// The command has been carried out. There is nothing else to report.
    Done,
    /// Nothing has changed, because the object to create already exists, or the service to clean is in use.
    Exists,
    /// The metadata of these instances have been changed.
    Updated(Vec<InstanceKey>),
    /// Data from another node have been merged. The other node has removed these instances because it received no
    /// heartbeats for them. This node has received heartbeats recently, so it keeps the instances. It must now send its
    /// newer versions of them to all members of the cluster.
    Merged(Vec<InstanceKey>),
    /// These keys have a configuration already, so they were not published.
    Taken(Vec<Key>),
    /// The change has become the change set with this number.
    Applied(u64),
    /// Nothing has changed, because the guard of a change set or a maintenance of format level 6 has failed. These keys
    /// of the change set have other versions, and there may be more.
    Outdated(Vec<Key>),
    /// Nothing has changed, because these expectations are not met. They are the first ones, and there may be more.
    Unmet(Vec<Expect>),
}
