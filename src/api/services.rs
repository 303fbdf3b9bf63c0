//! The use cases of services and their clusters.
//!
//! Nacos reports a wrong name before unreadable settings. So the checks of names are functions of their own, which a
//! transport can also ask while it decodes.

use std::ops::Range;
use std::sync::Arc;

use super::selection::Selection;
use super::{Guard, change_with, current, health_checks};
use crate::api::{self, Admitted, App};
use crate::error::{Error, Refusal, Result};
use crate::model::command::{Command, NamedClusterSettings, NamedSettings};
use crate::model::guard::Expect;
use crate::model::{ClusterKey, GROUP_SEPARATOR, ServiceKey, ServiceSettings, group_end};
use crate::registry::check_cluster_name;
pub(crate) use crate::registry::{Counts, Namespace, Protection, Service, ServiceView};
use crate::wire::filter::Filter;

/// The name that selects the services of all groups.
pub(crate) const EVERY_GROUP: &str = "*";

/// Creates a service, unless it exists already.
pub(crate) async fn create(app: &App, admitted: &Admitted, key: ServiceKey, settings: ServiceSettings) -> Result<()> {
    // The registry of a member may be out of date, so there the leader decides.
    if !app.has_group() {
        require_new(app, &key)?;
    }
    settings.checked_minimum().map_err(Error::Input)?;
    api::change(app, admitted, Command::CreateService(key, settings)).await.map(drop)
}

/// Changes the named settings of a service that exists, and keeps the others.
pub(crate) async fn update(app: &App, admitted: &Admitted, key: ServiceKey, named: NamedSettings) -> Result<()> {
    let command = Command::AmendService(key.clone(), named.clone());
    change_existing(app, admitted, &key, command, || async {
        require_known(app, &key)?;
        named.over(&ServiceSettings::default()).checked_minimum().map_err(Error::Input)?;
        Ok(Guard::default())
    })
    .await
}

/// Removes a service with the ephemeral instances that it has now, except those of connected clients. Fails if it has
/// persistent ones, because no client would register them again.
pub(crate) async fn delete(app: &App, admitted: &Admitted, key: ServiceKey) -> Result<()> {
    let command = if app.has_group() {
        Command::DeleteServiceAsOf(key.clone(), app.commit.time().stamp())
    } else {
        Command::DeleteService(key.clone())
    };
    let guard = || async { Ok(Guard { given: vec![Expect::NoPersistent(key.clone())], read: Vec::new() }) };
    change_existing(app, admitted, &key, command, guard).await
}

/// Removes a service, unless it has instances.
pub(crate) async fn delete_if_empty(app: &App, admitted: &Admitted, key: ServiceKey) -> Result<()> {
    change_existing(app, admitted, &key, Command::DeleteEmptyService(key.clone()), || async { Ok(Guard::default()) })
        .await
}

/// Creates a cluster in an existing service, or changes its named settings.
pub(crate) async fn update_cluster(
    app: &App,
    admitted: &Admitted,
    key: ClusterKey,
    named: NamedClusterSettings,
) -> Result<()> {
    let command = Command::AmendCluster(key.clone(), named.clone());
    change_existing(app, admitted, &key.service, command, || async {
        check_cluster_key(app, &key)?;
        health_checks::admit_settings(app, admitted, &key, &named).await.map(Guard::of_read)
    })
    .await
}

/// Carries out a `command` that needs the service `key`, after its `check`.
///
/// An entry of the Raft log can't fail for a missing service, because the members may disagree on one that only has
/// ephemeral instances. So the proposer refuses that, and expects a stored service to stay.
async fn change_existing<F: Future<Output = Result<Guard>>>(
    app: &App,
    admitted: &Admitted,
    key: &ServiceKey,
    command: Command,
    check: impl Fn() -> F,
) -> Result<()> {
    current::require(app).await?;
    change_with(app, || async {
        let is_stored = app.registry.is_stored(key);
        let mut guard = check().await?;
        if is_stored {
            guard.read.push(Expect::Service(key.clone()));
        }
        api::change_if(app, admitted, guard, command.clone()).await.map(drop)
    })
    .await
}

/// Fails if this node has the service that is to be created.
pub(crate) fn require_new(app: &App, key: &ServiceKey) -> Result<()> {
    if app.registry.find_service(key).is_none() { Ok(()) } else { Err(Refusal::ServiceExists.about(&key.name)) }
}

/// Fails unless this node has the service that is to be updated.
pub(crate) fn require_known(app: &App, key: &ServiceKey) -> Result<()> {
    if app.registry.find_service(key).is_some() { Ok(()) } else { Err(Refusal::NoServiceToUpdate.about(&key.name)) }
}

/// Fails unless this node has the service, and the cluster exists or has a valid name.
pub(crate) fn check_cluster_key(app: &App, key: &ClusterKey) -> Result<()> {
    let unknown = || Error::Refused(format!("service not found:{}", key.service.name));
    let service = app.registry.find_service(&key.service).ok_or_else(unknown)?;
    if service.cluster(&key.name).is_some() { Ok(()) } else { check_cluster_name(&key.name) }
}

/// Returns a service with its instances, if it exists. `name` has the form `group@@name`.
#[inline]
pub(crate) fn find(app: &App, namespace: &str, name: &str) -> Option<Arc<Service>> {
    app.registry.service(namespace, name)
}

/// The numbers of services and of their instances.
#[derive(Clone, Copy)]
pub(crate) struct Count {
    pub(crate) services: usize,
    pub(crate) instances: usize,
}

pub(crate) fn count(app: &App) -> Count {
    Count { services: app.registry.service_count(), instances: app.registry.instance_count() }
}

/// Counts the services that this node owns. On a member, this looks at every service.
pub(crate) fn count_owned(app: &App) -> Count {
    if app.cluster.is_none() || !app.switches().distro_enabled {
        return count(app);
    }
    let view = app.members.ownership();
    let (services, instances) = app.registry.tally(|name| view.is_owner(name));
    Count { services, instances }
}

/// Returns the namespace `only`, or all namespaces. Namespaces without services are left out.
pub(crate) fn namespaces(app: &App, only: Option<&str>) -> Vec<Arc<Namespace>> {
    only.map_or_else(|| app.registry.namespaces(), |name| app.registry.namespace(name).into_iter().collect())
}

/// Selects the services of one group, or all services of the namespace.
pub(crate) fn select(app: &App, _: &Admitted, namespace: &str, group: Option<&str>) -> Selection {
    Selection::new(&app.registry, namespace, group.map(|group| [group, GROUP_SEPARATOR].concat()).unwrap_or_default())
}

/// Returns one page of the names of the services in a group, and the number of services on all pages. The group `*`
/// selects all services, whose names then contain their groups.
pub(crate) fn names(
    app: &App,
    admitted: &Admitted,
    (namespace, group): (&str, &str),
    filter: &Filter,
    (page_no, page_size): (i64, i64),
) -> Result<(Vec<String>, usize)> {
    let group = Some(group).filter(|group| *group != EVERY_GROUP);
    let mut services = select(app, admitted, namespace, group);
    if *filter != Filter::All {
        services = services.filter(|service| keeps(filter, service));
    }
    let count = services.len();
    let prefix_bytes = group.map_or(0, |group| group.len() + GROUP_SEPARATOR.len());
    let page = services.page(cut(page_no, page_size, count)?);
    let names = page.iter().filter_map(|service| service.key().name.get(prefix_bytes..).map(str::to_owned));
    Ok((names.collect(), count))
}

/// Whether `service` passes the filter that the request has chosen.
fn keeps(filter: &Filter, service: &Service) -> bool {
    match filter {
        Filter::All => true,
        Filter::Service(pair) => pair.is_in(&service.settings().metadata),
        Filter::Instance(pair) => {
            service.any(|slot| slot.with(|known| known.metadata.as_ref().is_some_and(|metadata| pair.is_in(metadata))))
        }
    }
}

/// Returns the indexes of the services that belong on page `page_no`, out of `count` services. The first page has the
/// number 1. A smaller number also gives the first page.
fn cut(page_no: i64, page_size: i64, count: usize) -> Result<Range<usize>> {
    if page_size < 0 && count > 0 {
        return Err(Error::Input(format!("pageSize must not be negative: {page_size}")));
    }
    let start = usize::try_from((page_no - 1) * page_size).unwrap_or_default().min(count);
    let end = start.saturating_add(usize::try_from(page_size).unwrap_or_default()).min(count);
    Ok(start..end)
}

/// Checks that a service name has the form `group@@name` with a group that is not empty (`spec/instance-api.md` 1.3).
/// As in Nacos, a name with `@@` at its end is accepted too, such as `group@@name@@`.
///
/// # Errors
/// Returns [`Error::Input`] with a message that says what is wrong with the name.
pub(crate) fn check_format(name: &str) -> Result<()> {
    // This quick check accepts nearly all valid names: a group, then `@@`, then a name that doesn't begin with `@`.
    // Only the names that it doesn't accept need the slower check below.
    if group_end(name).is_some_and(|end| end > 0 && name.as_bytes().get(end + 2).is_some_and(|byte| *byte != b'@')) {
        return Ok(());
    }
    let mut parts = name.split(GROUP_SEPARATOR);
    let group = parts.next().unwrap_or_default();
    if parts.all(str::is_empty) {
        let rule = "it should be format as 'groupName@@serviceName'";
        return Err(Error::Input(format!("Param 'serviceName' is illegal, {rule}")));
    }
    if group.is_empty() {
        return Err(Error::Input("Param 'serviceName' is illegal, groupName can't be empty".into()));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pages_of_a_list() {
        assert_eq!(cut(1, 2, 5), Ok(0..2));
        assert_eq!(cut(3, 2, 5), Ok(4..5));
        assert_eq!(cut(4, 2, 5), Ok(5..5));
        assert_eq!((cut(0, 2, 5), cut(-4, 2, 5)), (Ok(0..2), Ok(0..2)));
        assert_eq!((cut(1, 0, 5), cut(3, 0, 5)), (Ok(0..0), Ok(0..0)));
        assert!(cut(1, -1, 5).is_err() && cut(0, -9, 5).is_err());
        assert_eq!(cut(1, -1, 0), Ok(0..0));
        let far = i64::from(i32::MAX);
        assert_eq!((cut(far, far, 5), cut(1, far, 5), cut(-far, far, 5)), (Ok(5..5), Ok(0..5), Ok(0..5)));
    }
}
