//! Says which instance a request means.
//!
//! An address can be spelled in several ways, and it can have an ephemeral and a persistent instance at once. Many
//! requests don't say which of the two they mean. A removal may not name the cluster either.

use std::sync::Arc;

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

/// Whether a removal may mean an instance in another cluster. Nacos 2 and 3 have one instance for each address, so their
/// callers leave the cluster out. Their libraries then send `DEFAULT`.
pub(super) fn lacks_cluster(registry: &Registry, key: &InstanceKey) -> bool {
    *key.cluster == *DEFAULT_CLUSTER && !exists(registry, key)
}

/// Returns the instances of the same kind at the address of `key`, if it [lacks its cluster](lacks_cluster).
pub(super) fn in_other_clusters(registry: &Registry, key: &InstanceKey) -> Vec<InstanceKey> {
    let Some(service) = registry.find_service(&key.service).filter(|_| lacks_cluster(registry, key)) else {
        return Vec::new();
    };
    let keys = service.clusters().into_iter().map(|cluster| InstanceKey { cluster: cluster.name, ..key.clone() });
    keys.map(|key| registry.key_for_change(key)).filter(|key| exists(registry, key)).collect()
}

/// Whether an operator can change this instance. That of a connected client counts while the client is away.
pub(super) fn exists(registry: &Registry, key: &InstanceKey) -> bool {
    registry.find(key).is_some() || registry.is_connected(key)
}

/// Finds the listed instance that [`Choice::PersistentFirst`] means. In the registered spelling, which every heartbeat
/// has, this takes a single look-up.
#[inline]
pub(super) fn listed(registry: &Registry, service: &Service, (cluster, ip, port): Place<'_>) -> Option<Arc<Slot>> {
    service.find_either(cluster, ip, port).or_else(|| {
        let (service, cluster, ip) = (service.key().clone(), cluster.into(), ip.into());
        let key = InstanceKey { service, cluster, ip, port, ephemeral: false };
        registry.find(&meant(registry, key, Choice::PersistentFirst))
    })
}

/// The cluster, the IP address and the port of an instance.
pub(crate) type Place<'a> = (&'a str, &'a str, i32);
