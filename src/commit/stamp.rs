//! Gives each changed instance a new version. If two nodes have different copies of an instance, the copy with the
//! greater version is the newer one.

use std::sync::Arc;

use super::Request;
use super::resolve::{Source, Step};
use crate::model::fact::{Stamp, Version};
use crate::model::{Instance, InstanceKey, Row};
use crate::registry::{Lookup, Registry};

/// A request counts as fresh for this many µs. No member gives up on a forwarded request so soon.
const FRESH_US: u64 = 1_000_000;

/// Returns the number of this node if `request` is a fresh update of some properties. Two requests can reach the committer
/// in another order than that of their stamps. Such an update then goes on top of the later change, or it would be
/// acknowledged and lost. An older one doesn't, because it may be a late copy of one that another member has carried out.
pub(super) fn node_of_fresh_update(request: &Request, cluster_time: Stamp) -> Option<u32> {
    let is_partial = request.agreed.is_none() && request.command.is_partial();
    let is_fresh = cluster_time.time_us.abs_diff(request.stamp.time_us) < FRESH_US;
    if is_partial && is_fresh { Some(cluster_time.node) } else { None }
}

/// Sets the version of an ephemeral instance before its row is stored. Returns `false` if the node already knows a
/// later change of this instance. Then the row must not be written.
///
/// `stamp` says when and where the client's request arrived. It is `None` for a command from the Raft log. Every node
/// carries out such a command by itself, and all nodes must give the instance the same version. So they derive the new
/// version from the previous one. `updater` comes from [`node_of_fresh_update`].
///
/// In a cluster, the row of a removed instance is not deleted but replaced by a tombstone, which says that the instance
/// was removed. Otherwise an outdated copy on another node could bring the instance back.
pub(super) fn stamp(step: &mut Step, stamp: Option<Stamp>, updater: Option<u32>, registry: &Registry) -> bool {
    let Step::Row { row: Row::Instance(key, instance), found, source } = step else { return true };
    if !key.ephemeral || matches!(source, Source::Peer { .. }) {
        return true;
    }
    let known = known(registry, key, found);
    let before = known.as_ref().map(|known| known.version).unwrap_or_default();
    if let Source::Silence { .. } = source {
        // The instance has expired because its heartbeats stopped. Another node may have received a later heartbeat,
        // and then the instance comes back. So a member of a cluster keeps the properties of the instance.
        // The override of a connected client outlasts the expiry on every node.
        let is_kept = |known: &Instance| registry.may_merge() || known.connected_client().is_some();
        let expired = known.filter(|known| instance.is_none() && is_kept(known));
        *instance = expired.map(|known| Arc::new(Instance { version: before.flipped(), ..(*known).clone() }));
        return true;
    }
    let stamp = match (stamp, updater) {
        // The present time would overtake the requests that wait in the queue, and they would be lost instead.
        (Some(stamp), Some(node)) if stamp < before.stamp => Stamp { node, ..before.stamp.successor() },
        (stamp, _) => stamp.unwrap_or_else(|| before.stamp.successor()),
    };
    if stamp <= before.stamp {
        return false;
    }
    match instance {
        // An update begins with a copy of the instance, so only a registration has no stamp yet.
        Some(instance) if instance.version == Version::of_client(Stamp::default()) => {
            Arc::make_mut(instance).version = Version::of_client(stamp);
        }
        Some(instance) => Arc::make_mut(instance).version = Version::new(stamp),
        None if registry.may_merge() => *instance = Some(Arc::new(Instance::tombstone(Version::new(stamp)))),
        None => {}
    }
    true
}

/// Returns what this node knows about the instance. That includes instances that were removed or have expired, if the
/// node still remembers them.
pub(super) fn known(registry: &Registry, key: &InstanceKey, found: &Lookup) -> Option<Arc<Instance>> {
    match &found.slot {
        Some(slot) if !slot.is_gone() => Some(slot.instance()),
        _ => registry.fact(key),
    }
}
