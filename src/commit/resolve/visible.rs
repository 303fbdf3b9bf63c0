//! Limits which parts of the registry a command can see.
//!
//! A command from the Raft log runs on every node and must have the same result everywhere. So it may only read data
//! that are equal on all nodes: the settings and the persistent instances, which Raft replicates.
//!
//! Such a command can't see ephemeral instances, because two nodes may disagree about them for a while. It also can't
//! see services and clusters that only exist because of ephemeral instances. All other commands see everything.

use std::sync::Arc;

use crate::commit::Request;
use crate::commit::ids::NextIds;
use crate::error::{Error, Result};
use crate::model::{InstanceKey, ServiceKey};
use crate::registry::{ClusterEntry, Lookup, Registry, Service, Slot};

/// The registry, as far as a command can see it.
#[derive(Clone, Copy)]
pub(in crate::commit) struct Visible<'a> {
    /// The whole registry. Prefer the methods of this type, which hide what a command must not read.
    pub(super) registry: &'a Registry,
    pub(super) only_agreed: bool,
    /// The ids that earlier commands of the same batch have taken.
    pub(super) next_ids: Option<&'a NextIds>,
}

impl<'a> Visible<'a> {
    /// Creates a view of the whole registry, for a command that is not from the Raft log.
    pub(in crate::commit) fn everything(registry: &'a Registry) -> Self {
        Self { registry, only_agreed: false, next_ids: None }
    }

    /// Creates the view of a request that follows the commands which have taken `next_ids`.
    pub(in crate::commit) fn of(request: &Request, registry: &'a Registry, next_ids: &'a NextIds) -> Self {
        let only_agreed = request.agreed.is_some();
        Self { registry, only_agreed, next_ids: (!only_agreed).then_some(next_ids) }
    }

    pub(super) fn service(self, key: &ServiceKey) -> Option<Arc<Service>> {
        self.registry.find_service(key).filter(|service| !self.only_agreed || service.is_stored())
    }

    pub(super) fn find(self, key: &InstanceKey) -> Lookup {
        let Lookup { service, slot } = self.registry.look_up(key);
        let service = service.filter(|service| !self.only_agreed || service.is_stored());
        Lookup { service, slot: slot.filter(|slot| self.shows(slot)) }
    }

    pub(super) fn shows(self, slot: &Slot) -> bool {
        !self.only_agreed || !slot.is_ephemeral()
    }

    pub(super) fn clusters(self, service: &Service) -> Vec<ClusterEntry> {
        let mut clusters = service.clusters();
        clusters.retain(|cluster| !self.only_agreed || cluster.settings.is_some());
        clusters
    }

    pub(super) fn cluster(self, service: &Service, name: &str) -> Option<ClusterEntry> {
        service.cluster(name).filter(|cluster| !self.only_agreed || cluster.settings.is_some())
    }

    pub(super) fn is_empty(self, service: &Service) -> bool {
        if self.only_agreed { !service.has_persistent() } else { service.is_empty() }
    }

    /// Call this if the service of a command doesn't exist. Returns `error` for the client. But a command from the Raft
    /// log gets `Ok` and continues, because it must have the same result on every node. Another node may have the
    /// service because of ephemeral instances, which Raft doesn't replicate.
    pub(super) fn refuse_missing(self, error: Error) -> Result<()> {
        if self.only_agreed { Ok(()) } else { Err(error) }
    }
}
