//! Finds out which rows begin or end maintenances. This only reads other maintenances, which are equal on all members.

use std::collections::BTreeSet;
use std::sync::Arc;

use super::Resolved;
use crate::error::Result;
use crate::model::command::Outcome;
use crate::model::configuration::Signature;
use crate::model::maintenance::{Endpoint, Maintenance, MaintenanceChange, MaintenanceKey, Target, Verb};
use crate::model::{Row, ServiceKey};
use crate::registry::Maintenances;

pub(super) fn change(all: &Maintenances, change: &MaintenanceChange) -> Result<Resolved> {
    let MaintenanceChange { endpoint, verb, targets } = change;
    if targets.iter().any(|Target { service, others, .. }| !others.is_empty() && !has_spare(all, service, others)) {
        return Ok(Resolved { outcome: Ok(Outcome::Outdated(Vec::new())), ..Resolved::nothing() });
    }
    let mut rows = Vec::new();
    for target in targets {
        let key = MaintenanceKey { service: target.service.clone(), endpoint: endpoint.clone() };
        match verb {
            Verb::Begin { by, reason } => rows.extend(begin(all, key, target, by, reason)),
            Verb::End => rows.extend(end(all, key, target)),
        }
    }
    Resolved::rows(rows)
}

/// Whether at least one of the `others` is under no maintenance.
pub(super) fn has_spare(all: &Maintenances, service: &ServiceKey, others: &[Endpoint]) -> bool {
    others.iter().any(|other| other.port.is_none_or(|port| all.covering(service, &other.host, port).is_none()))
}

/// A maintenance that is begun again keeps its author and its date.
fn begin(all: &Maintenances, key: MaintenanceKey, target: &Target, by: &Signature, reason: &str) -> Option<Row> {
    let known = all.get(&key);
    let mut new = match known.as_deref() {
        Some(known) => known.clone(),
        None => Maintenance { by: by.clone(), reason: String::new(), ports: Vec::new() },
    };
    if !reason.is_empty() {
        reason.clone_into(&mut new.reason);
    }
    if key.endpoint.port.is_none() {
        new.ports = all_ports(&new, target).into_iter().collect();
    }
    if known.as_deref() == Some(&new) { None } else { Some(Row::Maintenance(key, Some(Arc::new(new)))) }
}

/// Ends each maintenance at the endpoint of `key`. If that is one port, and the whole host is under maintenance, each
/// other port gets a maintenance of its own. Their rows come first, so that those instances are never offered.
fn end(all: &Maintenances, key: MaintenanceKey, target: &Target) -> Vec<Row> {
    let at = |port| MaintenanceKey { service: key.service.clone(), endpoint: key.endpoint.with_port(port) };
    let mut rows = Vec::new();
    if let Some(port) = key.endpoint.port
        && let Some(whole) = all.get(&at(None))
    {
        let part = Arc::new(Maintenance { ports: Vec::new(), ..Maintenance::clone(&whole) });
        let others = all_ports(&whole, target).into_iter().filter(|other| *other != port).map(|other| at(Some(other)));
        let uncovered = others.filter(|other| all.get(other).is_none());
        rows.extend(uncovered.map(|other| Row::Maintenance(other, Some(Arc::clone(&part)))));
    }
    let is_meant = |Endpoint { host, port }: &Endpoint| {
        *host == key.endpoint.host && (port.is_none() || key.endpoint.port.is_none() || *port == key.endpoint.port)
    };
    let ended = all.of(&key.service).into_iter().filter(|(known, _)| is_meant(&known.endpoint));
    rows.extend(ended.map(|(known, _)| Row::Maintenance(known, None)));
    rows
}

fn all_ports(maintenance: &Maintenance, target: &Target) -> BTreeSet<i32> {
    maintenance.ports.iter().chain(&target.ports).copied().collect()
}
