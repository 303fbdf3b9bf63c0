//! Answers the questions about services and clusters whose answers are equal on all members, because they only depend on
//! agreed data. A use case asks them to make a [guard](crate::model::guard), and the committer asks them again.

use std::collections::BTreeSet;
use std::sync::Arc;

use super::Registry;
use crate::model::{ClusterKey, ClusterSettings, ServiceKey, ServiceSettings};

impl Registry {
    /// Whether a service doesn't only exist through ephemeral instances.
    pub(crate) fn is_stored(&self, key: &ServiceKey) -> bool {
        self.find_service(key).is_some_and(|service| service.is_stored())
    }

    /// Returns the settings of a service. One that isn't stored has the default ones.
    pub(crate) fn service_settings(&self, key: &ServiceKey) -> Arc<ServiceSettings> {
        self.find_service(key).map(|service| service.settings()).unwrap_or_default()
    }

    /// Returns the settings of a cluster. One that isn't stored has the default ones.
    pub(crate) fn cluster_settings(&self, key: &ClusterKey) -> Arc<ClusterSettings> {
        self.find_service(&key.service).and_then(|service| service.cluster(&key.name)?.settings).unwrap_or_default()
    }

    /// Returns the hosts and ports of the persistent instances of a cluster.
    pub(crate) fn persistent_in(&self, key: &ClusterKey) -> Vec<(String, i32)> {
        let slots = self.find_service(&key.service).map(|service| service.slots()).unwrap_or_default();
        let own = slots.into_iter().filter(|slot| !slot.is_ephemeral() && *slot.cluster() == key.name);
        own.map(|slot| (slot.ip().to_owned(), slot.port())).collect()
    }

    /// Returns only their hosts.
    pub(crate) fn persistent_hosts(&self, key: &ClusterKey) -> BTreeSet<String> {
        self.persistent_in(key).into_iter().map(|(host, _)| host).collect()
    }
}
