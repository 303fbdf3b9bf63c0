//! Finds out which steps make the registry equal to a snapshot of the Raft group. The rows of the snapshot replace all
//! data that Raft replicates. Ephemeral instances are not among these data, so the node keeps them.

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;

use super::service::remove_agreed_parts;
use super::{Resolved, Step};
use crate::model::settings::{Setting, SettingKey};
use crate::model::{ClusterKey, ClusterSettings, Instance, InstanceKey, Row, ServiceKey, ServiceSettings};
use crate::registry::Registry;

/// The rows of a Raft snapshot, in one map for each type.
#[derive(Default)]
struct Snapshot {
    settings: BTreeMap<SettingKey, Arc<Setting>>,
    services: HashMap<ServiceKey, Arc<ServiceSettings>>,
    clusters: HashMap<ClusterKey, Arc<ClusterSettings>>,
    instances: HashMap<InstanceKey, Arc<Instance>>,
}

impl Snapshot {
    fn of(rows: &[Row]) -> Self {
        let mut snapshot = Self::default();
        for row in rows.iter().cloned() {
            match row {
                Row::Setting(key, Some(setting)) => drop(snapshot.settings.insert(key, setting)),
                Row::Service(key, Some(settings)) => drop(snapshot.services.insert(key, settings)),
                Row::Cluster(key, Some(settings)) => drop(snapshot.clusters.insert(key, settings)),
                Row::Instance(key, Some(instance)) if !key.ephemeral => drop(snapshot.instances.insert(key, instance)),
                // Raft doesn't replicate ephemeral instances and subscriptions, and a snapshot has no removals.
                Row::Instance(..) | Row::Subscription(..) => {}
                Row::Setting(_, None) | Row::Service(_, None) | Row::Cluster(_, None) => {}
            }
        }
        snapshot
    }

    fn has(&self, row: &Row) -> bool {
        match row {
            Row::Setting(key, _) => self.settings.contains_key(key),
            Row::Service(key, _) => self.services.contains_key(key),
            Row::Cluster(key, _) => self.clusters.contains_key(key),
            Row::Instance(key, _) => self.instances.contains_key(key),
            Row::Subscription(..) => true,
        }
    }
}

/// Compares the registry with the rows of a Raft snapshot. Returns the steps that make the registry equal to the
/// snapshot.
pub(super) fn install(registry: &Registry, rows: &[Row]) -> Resolved {
    let snapshot = Snapshot::of(rows);
    // This function only collects steps. They are applied later, one after the other. A step may remove a whole
    // service, and a later step may create it again. So the instances in the registry are not looked up here, but when
    // the steps are applied.
    let mut steps = Vec::new();
    let Snapshot { settings, services, clusters, instances } = &snapshot;
    let gone = registry.settings().agreed_rows().into_iter().filter(|row| !snapshot.has(row));
    steps.extend(gone.map(|row| Step::row(row.removal())));
    for (key, setting) in settings {
        if registry.settings().get(key).as_ref() != Some(setting) {
            steps.push(Step::row(Row::Setting(key.clone(), Some(setting.clone()))));
        }
    }
    for service in registry.services() {
        if service.is_stored() && !services.contains_key(service.key()) {
            steps.extend(remove_agreed_parts(&service));
            continue;
        }
        let gone = service.agreed_rows().into_iter().filter(|row| !snapshot.has(row));
        steps.extend(gone.map(|row| Step::row(row.removal())));
    }
    for (key, settings) in services {
        let before = registry.find_service(key).filter(|service| service.is_stored());
        if before.is_none_or(|service| service.settings() != *settings) {
            steps.push(Step::row(Row::Service(key.clone(), Some(settings.clone()))));
        }
    }
    for (key, settings) in clusters {
        let before = registry.find_service(&key.service).and_then(|service| service.cluster(&key.name));
        if before.and_then(|cluster| cluster.settings).as_ref() != Some(settings) {
            steps.push(Step::row(Row::Cluster(key.clone(), Some(settings.clone()))));
        }
    }
    for (key, instance) in instances {
        // Keep the health that this node knows. Raft doesn't replicate changes of health. They come from the node that
        // owns the service.
        let before = registry.find(key).map(|slot| slot.instance());
        let healthy = before.as_ref().map_or(instance.healthy, |before| before.healthy);
        let instance = Instance { healthy, ..(**instance).clone() };
        if before.is_none_or(|before| *before != instance) {
            steps.push(Step::row(Row::Instance(key.clone(), Some(Arc::new(instance)))));
        }
    }
    Resolved::unchecked(steps)
}
