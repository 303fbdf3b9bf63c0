//! Finds out which rows have to be written for commands that change services and their clusters
//! (`spec/service-api.md`).

use std::sync::Arc;

use super::{Resolved, Step, Visible};
use crate::error::{Error, Refusal, Result};
use crate::model::command::Outcome;
use crate::model::fact::Stamp;
use crate::model::{
    ClusterKey, ClusterSettings, HealthChecker, Instance, MASKED_PASSWORD, Row, ServiceKey, ServiceSettings,
};
use crate::registry::{Service, check_cluster_name, check_storable_name};

pub(super) fn create(visible: Visible<'_>, key: &ServiceKey, settings: &ServiceSettings) -> Result<Resolved> {
    if visible.service(key).is_some() {
        return Err(Refusal::ServiceExists.about(&key.name));
    }
    check_storable_name(&key.name)?;
    Resolved::rows(vec![Row::Service(key.clone(), Some(Arc::new(settings.clone())))])
}

pub(super) fn update(visible: Visible<'_>, key: &ServiceKey, settings: &ServiceSettings) -> Result<Resolved> {
    let service = visible.service(key);
    if service.is_none() {
        visible.refuse_missing(Refusal::NoServiceToUpdate.about(&key.name))?;
        check_storable_name(&key.name)?;
    }
    let mut rows = vec![Row::Service(key.clone(), Some(Arc::new(settings.clone())))];
    rows.extend(service.iter().flat_map(|service| unstored_clusters(visible, service)));
    Resolved::rows(rows)
}

/// Returns rows for those clusters of the service that are not stored yet. When a service is stored, all of its
/// clusters have to be stored too, as in Nacos.
fn unstored_clusters(visible: Visible<'_>, service: &Service) -> Vec<Row> {
    let clusters = visible.clusters(service).into_iter().filter(|cluster| cluster.settings.is_none());
    let key = |name| ClusterKey { service: service.key().clone(), name };
    clusters.map(|cluster| Row::Cluster(key(cluster.name), Some(Arc::default()))).collect()
}

/// Deletes a service with its clusters and instances. If the service doesn't exist, a client gets an error. A command
/// from the Raft log succeeds even then, because other nodes may have the service.
///
/// Instances of connected clients stay, and so do ephemeral ones that are younger than the request, which came at
/// `asked`. An entry of the Raft log without this stamp may have any age, so it removes no ephemeral instance.
pub(super) fn delete(visible: Visible<'_>, key: &ServiceKey, asked: Option<Stamp>) -> Result<Resolved> {
    let goes = |instance: &Instance| {
        instance.connected_client().is_none() && asked.map_or(!visible.only_agreed, |at| instance.version.stamp < at)
    };
    match visible.registry.find_service(key) {
        Some(service) => Resolved::rows(removals(&service, goes)),
        None => {
            visible.refuse_missing(Refusal::NoServiceToDelete.about(&key.name))?;
            Ok(Resolved::nothing())
        }
    }
}

pub(super) fn delete_empty(visible: Visible<'_>, key: &ServiceKey) -> Result<Resolved> {
    let service = visible.service(key).ok_or_else(|| Refusal::NoServiceToDelete.about(&key.name))?;
    if visible.is_empty(&service) { clean(visible, key) } else { Err(Refusal::ServiceInUse.about("")) }
}

/// Removes a service that has no instances, and never removes an instance. An entry of the Raft log also reaches a
/// service that exists only in memory, because the members would give it back to each other. Its outcome tells the
/// proposer whether persistent instances have kept the service.
pub(super) fn clean(visible: Visible<'_>, key: &ServiceKey) -> Result<Resolved> {
    match visible.service(key).or_else(|| visible.registry.find_service(key).filter(|service| service.is_empty())) {
        Some(service) if visible.is_empty(&service) => Resolved::steps(remove_agreed_parts(&service)),
        Some(_) if visible.only_agreed => Ok(Resolved { outcome: Ok(Outcome::Exists), ..Resolved::nothing() }),
        Some(_) | None => Ok(Resolved::nothing()),
    }
}

/// Returns the rows that remove a service. `goes` says which of its ephemeral instances are removed too.
fn removals(service: &Service, goes: impl Fn(&Instance) -> bool) -> Vec<Row> {
    let stays = |row: &Row| matches!(row, Row::Instance(key, Some(instance)) if key.ephemeral && !goes(instance));
    let mut rows: Vec<Row> = service.rows().iter().filter(|row| !stays(row)).map(Row::removal).collect();
    rows.retain(|row| !matches!(row, Row::Service(..)));
    // This row removes the service itself. It must come last, because the service must be empty by then. It is needed
    // even if the service has no stored settings.
    rows.push(Row::Service(service.key().clone(), None));
    rows
}

/// Returns the steps that remove everything of a service except its ephemeral instances. Raft doesn't replicate those,
/// so each node keeps its own. If there are any, the service continues to exist in memory.
fn remove_agreed_parts(service: &Service) -> Vec<Step> {
    removals(service, |_| false).into_iter().map(Step::row).collect()
}

pub(super) fn update_cluster(visible: Visible<'_>, key: &ClusterKey, settings: &ClusterSettings) -> Result<Resolved> {
    let service = visible.service(&key.service);
    if service.is_none() {
        visible.refuse_missing(Error::Refused(format!("service not found:{}", key.service.name)))?;
        check_storable_name(&key.service.name)?;
    }
    let before = service.as_ref().and_then(|service| visible.cluster(service, &key.name));
    if before.is_none() {
        check_cluster_name(&key.name)?;
    }
    let mut settings = settings.clone();
    unmask(&mut settings.checker, before.and_then(|cluster| cluster.settings).as_deref())?;
    let mut rows = Vec::with_capacity(2);
    if !service.as_ref().is_some_and(|service| service.is_stored()) {
        rows.push(Row::Service(key.service.clone(), Some(Arc::default())));
    }
    rows.extend(service.iter().flat_map(|service| unstored_clusters(visible, service)));
    rows.retain(|row| !matches!(row, Row::Cluster(other, _) if other == key));
    rows.push(Row::Cluster(key.clone(), Some(Arc::new(settings))));
    Resolved::rows(rows)
}

/// Replaces the mask of a MySQL password by the stored password. Only the Raft entries of 0.7.0 and earlier have one, and
/// all members must apply them alike.
fn unmask(checker: &mut HealthChecker, before: Option<&ClusterSettings>) -> Result<()> {
    let HealthChecker::Mysql { pwd, .. } = checker else { return Ok(()) };
    if pwd.as_deref() != Some(MASKED_PASSWORD) {
        return Ok(());
    }
    match before.map(|settings| &settings.checker) {
        Some(HealthChecker::Mysql { pwd: Some(known), .. }) => *pwd = Some(known.clone()),
        _ => {
            let text = format!("{MASKED_PASSWORD} stands for the password that is set, and none is");
            return Err(Error::Input(text));
        }
    }
    Ok(())
}
