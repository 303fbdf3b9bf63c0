//! Finds out which steps make the registry equal to a snapshot of the Raft group. The rows of the snapshot replace all
//! data that Raft replicates. Ephemeral instances are not among these data, so the node keeps them.

use std::collections::HashSet;
use std::sync::Arc;

use super::{Resolved, Step};
use crate::model::{Instance, Row, RowKey};
use crate::registry::Registry;

/// Returns the steps that make the registry equal to a whole snapshot.
pub(super) fn install(registry: &Registry, rows: &[Row]) -> Resolved {
    let mut rows: Vec<Row> = rows.iter().filter(|row| !row.is_removal()).cloned().collect();
    let keys: HashSet<RowKey> = rows.iter().map(Row::key).collect();
    rows.extend(registry.agreed_removals(|key| !keys.contains(key)));
    install_piece(registry, &rows)
}

/// Returns the steps that store those of `rows` that differ from the registry.
pub(super) fn install_piece(registry: &Registry, rows: &[Row]) -> Resolved {
    Resolved::unchecked(rows.iter().filter_map(|row| difference(registry, row)).map(Step::row))
}

/// Returns the row to store for a row of a snapshot, or `None` if nothing has to change.
fn difference(registry: &Registry, row: &Row) -> Option<Row> {
    let differs = match row {
        Row::Setting(key, setting) => registry.settings().get(key) != *setting,
        Row::Configuration(key, record) => registry.configurations().get(key) != *record,
        Row::Maintenance(key, maintenance) => registry.maintenances().get(key) != *maintenance,
        Row::Service(key, settings) => {
            let before = registry.find_service(key).filter(|service| service.is_stored());
            before.map(|service| service.settings()) != *settings
        }
        Row::Cluster(key, settings) => {
            let before = registry.find_service(&key.service).and_then(|service| service.cluster(&key.name));
            before.and_then(|cluster| cluster.settings) != *settings
        }
        Row::Instance(key, Some(instance)) if !key.ephemeral => {
            let Some(before) = registry.find(key).map(|slot| slot.instance()) else { return Some(row.clone()) };
            // Raft doesn't replicate the results of health checks. They come from the node that owns the service.
            let healthy = if registry.is_unchecked(key) { instance.healthy } else { before.healthy };
            let instance = Instance { healthy, ..(**instance).clone() };
            return (*before != instance).then(|| Row::Instance(key.clone(), Some(Arc::new(instance))));
        }
        // Raft doesn't replicate ephemeral instances and subscriptions.
        Row::Instance(key, _) => !key.ephemeral,
        Row::Subscription(..) => false,
    };
    differs.then(|| row.clone())
}
