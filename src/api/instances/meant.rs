//! Says which instance a request means.
//!
//! An address can be spelled in several ways, and it can have an ephemeral and a persistent instance at once. Many
//! requests don't say which of the two they mean, and they may not name the cluster either. Every request
//! about an existing instance finds that cluster by [`Search::locate`].

use std::sync::Arc;

use super::Dialect;
use crate::error::{Error, Result};
use crate::model::{DEFAULT_CLUSTER, InstanceKey};
use crate::registry::{Registry, Service, Slot};

/// How a request chooses among the instances at an address.
#[derive(Debug, Clone, Copy)]
pub(super) enum Choice {
    /// A client means its own instance, which may be a new one.
    Own,
    /// Only the kind in the key counts.
    Named,
    /// The other kind counts if there is no instance of the kind in the key.
    NamedFirst,
    /// The ephemeral instance counts if there is no persistent one.
    PersistentFirst,
    /// Nacos 1.4 only knows the kind in the key. But scripts rarely name the kind of a persistent instance, and those that
    /// were written for connected clients have never had to name any.
    AsIn14 { names_kind: bool },
}

/// Returns the key of the instance that is meant, in the spelling under which it is registered. It may not exist.
pub(super) fn meant(registry: &Registry, key: InstanceKey, choice: Choice) -> InstanceKey {
    let key = match choice {
        Choice::Own => return registry.key_for_client(key),
        Choice::Named => return registry.key_for_change(key),
        Choice::PersistentFirst => registry.key_for_change(InstanceKey { ephemeral: false, ..key }),
        Choice::NamedFirst | Choice::AsIn14 { .. } => registry.key_for_change(key),
    };
    let other = InstanceKey { ephemeral: !key.ephemeral, ..key.clone() };
    let may_be_other = || match choice {
        Choice::AsIn14 { names_kind } => {
            (key.ephemeral && !names_kind) || registry.is_connected(&other) || registry.has_connected(&key.service)
        }
        Choice::Own | Choice::Named | Choice::NamedFirst | Choice::PersistentFirst => true,
    };
    if !exists(registry, &key) && exists(registry, &other) && may_be_other() { other } else { key }
}

/// Where a request looks for its instance.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Search {
    /// Only the named cluster counts, as in Nacos 1.4.
    InCluster,
    /// `DEFAULT` stands for any cluster, unless it has the instance itself. Nacos 2 and 3 have one instance for each
    /// address, so their callers leave the cluster out, and their libraries then send `DEFAULT`.
    ByAddress,
    /// The same, for a change or a heartbeat that names no cluster at all.
    Unnamed,
}

impl Search {
    /// Turns the search that a read would use into the one for a change or a heartbeat.
    #[inline]
    pub(crate) fn for_change(self, names_cluster: bool) -> Self {
        if names_cluster { self } else { Self::Unnamed }
    }

    pub(crate) fn of(dialect: Dialect) -> Self {
        match dialect {
            Dialect::Nacos1 => Self::InCluster,
            Dialect::Nacos2 | Dialect::Nacos3 | Dialect::Connection => Self::ByAddress,
        }
    }

    /// Whether the search for `key` goes on in the other clusters.
    pub(super) fn goes_on(self, registry: &Registry, key: &InstanceKey, choice: Choice) -> bool {
        self != Self::InCluster && *key.cluster == *DEFAULT_CLUSTER && !finds(registry, key, choice)
    }

    /// Returns `key` with the cluster in which `choice` finds an instance, or unchanged if there is none.
    ///
    /// # Errors
    /// A refusal if several clusters fit.
    pub(super) fn locate(self, registry: &Registry, key: InstanceKey, choice: Choice) -> Result<InstanceKey> {
        if !self.goes_on(registry, &key, choice) {
            return Ok(key);
        }
        let clusters = registry.find_service(&key.service).map(|service| service.clusters()).unwrap_or_default();
        let keys = clusters.into_iter().map(|cluster| InstanceKey { cluster: cluster.name, ..key.clone() });
        let mut found: Vec<_> = keys.filter(|key| finds(registry, key, choice)).collect();
        if found.len() > 1 {
            let names = found.iter().map(|key| &*key.cluster).collect::<Vec<_>>().join(", ");
            return Err(Error::Input(format!(
                "the clusters {names:.300} each have an instance at this address; name one"
            )));
        }
        Ok(found.pop().unwrap_or(key))
    }

    /// Returns the key of the instance that is [`meant`] in the cluster that [`locate`](Self::locate) finds.
    pub(super) fn meant(self, registry: &Registry, key: InstanceKey, choice: Choice) -> Result<InstanceKey> {
        self.locate(registry, key, choice).map(|key| meant(registry, key, choice))
    }
}

fn finds(registry: &Registry, key: &InstanceKey, choice: Choice) -> bool {
    exists(registry, &meant(registry, key.clone(), choice))
}

/// Whether an operator can change this instance. That of a connected client counts while the client is away.
pub(super) fn exists(registry: &Registry, key: &InstanceKey) -> bool {
    registry.find(key).is_some() || registry.is_connected(key)
}

/// Finds the listed instance that [`Choice::PersistentFirst`] means. In the registered spelling, which every heartbeat
/// has, this takes a single look-up.
#[inline]
pub(super) fn listed(registry: &Registry, service: &Service, place: Place<'_>) -> Option<Arc<Slot>> {
    let (cluster, ip, port) = place;
    let in_any_spelling = || registry.find(&meant(registry, key_at(service, place, false), Choice::PersistentFirst));
    service.find_either(cluster, ip, port).or_else(in_any_spelling)
}

pub(super) fn key_at(service: &Service, (cluster, ip, port): Place<'_>, ephemeral: bool) -> InstanceKey {
    InstanceKey { service: service.key().clone(), cluster: cluster.into(), ip: ip.into(), port, ephemeral }
}

/// The cluster, the IP address and the port of an instance.
pub(crate) type Place<'a> = (&'a str, &'a str, i32);
