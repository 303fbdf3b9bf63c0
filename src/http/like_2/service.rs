//! Handles the requests about services in which Nacos 2 differs. There a cluster only shows while it has instances.

use std::collections::{BTreeMap, HashSet};

use crate::api::instances::lists;
use crate::api::services::{self, ServiceView};
use crate::error::{Error, Refusal, Result};
use crate::http::call::{Call, Step};
use crate::http::change::ok;
use crate::http::ns::pattern::Pattern;
use crate::http::ns::service::not_found;
use crate::http::ns::{argument, catalog};
use crate::model::ClusterSettings;
use crate::push::list::host;
use crate::wire;
use crate::wire::answer::check_hosts;
use crate::wire::catalog::ServiceSummary;
use crate::wire::v2::HostJson;

/// Returns the names and settings of the clusters that have instances.
fn populated(view: &ServiceView) -> Vec<(&str, &ClusterSettings)> {
    let names: HashSet<&str> = view.slots.iter().map(|slot| &**slot.cluster()).collect();
    let all = view.clusters.iter().map(|(name, settings)| (&**name, &**settings));
    all.filter(|(name, _)| names.contains(name)).collect()
}

/// Handles `GET service`.
pub(in crate::http) fn detail(call: &Call<'_>) -> Result<Step> {
    let named = argument::service(call)?;
    let Some(service) = call.find(&named)? else {
        // The Kubernetes controller of Nacos only creates a service after it has read the first three words.
        let (namespace, name) = (named.namespace, named.name);
        return Err(Error::Refused(format!("service not found, namespace: {namespace}, serviceName: {name}")));
    };
    let view = service.view();
    Step::json(wire::service::detail_like_2(service.key(), &view.settings, populated(&view)))
}

/// Handles `DELETE service`: removes a service, unless it has instances.
pub(in crate::http) fn delete(call: &Call<'_>) -> Result<Step> {
    let key = argument::service(call)?.key();
    call.change(|app, by| async move {
        match services::delete_if_empty(&app, &by, key.clone()).await {
            Err(error) if Refusal::of(&error) == Some(Refusal::ServiceInUse) => Err(Error::Input(format!(
                "Service {} is not empty, can't be delete. Please unregister instance first",
                key.name
            ))),
            result => result.map(ok),
        }
    })
}

/// Handles `GET service/names`: answers with the names of the matching services, which contain their groups.
pub(in crate::http) fn names(call: &Call<'_>) -> Result<Step> {
    let pattern = Pattern::containing(call.params.raw("expr").unwrap_or_default())?;
    let only = call.params.given("namespaceId");
    let mut found: BTreeMap<String, Vec<String>> = only.map(|name| (name.into(), Vec::new())).into_iter().collect();
    for namespace in call.admitted().map(|_| services::namespaces(call.app, only))? {
        let services = namespace.services();
        let names = services.iter().map(|service| &service.key().name).filter(|name| pattern.matches(name));
        found.insert(namespace.name().to_string(), names.map(ToString::to_string).collect());
    }
    Step::json(wire::like_2::names(&found))
}

/// Handles `GET catalog/service`.
pub(in crate::http) fn catalog_service(call: &Call<'_>) -> Result<Step> {
    let named = argument::service(call)?;
    let service = call.find(&named)?.ok_or_else(|| not_found(&named))?;
    let view = service.view();
    Step::json(wire::like_2::catalog_service(service.key(), &view.settings, &populated(&view)))
}

/// Handles `GET catalog/instances`.
pub(in crate::http) fn catalog_instances(call: &Call<'_>) -> Result<Step> {
    let (named, cluster) = (argument::service(call)?, argument::text(call, "clusterName")?);
    let (page_no, page_size) = (argument::integer(call, "pageNo")?, argument::integer(call, "pageSize")?);
    let mut all = lists::list(&*call.find(&named)?.ok_or_else(|| not_found(&named))?, "");
    all.retain(|(slot, _)| **slot.cluster() == *cluster);
    if all.is_empty() {
        return Err(Error::Refused(format!("cluster {cluster} is not found!")));
    }
    let page = all.get(catalog::cut(page_no.into(), page_size.into(), all.len())?).unwrap_or_default();
    check_hosts(0, &named.name, page.iter().map(host))?;
    let page: Vec<_> = page.iter().map(|one| HostJson::of(host(one), &named.name)).collect();
    Step::json(wire::like_2::catalog_instances(&page, all.len()))
}

/// Handles `GET catalog/services`. Both kinds of pages are counted from 1, and an empty page has the true count.
pub(in crate::http) fn catalog_services(call: &Call<'_>) -> Result<Step> {
    let with_instances = argument::boolean(call, "withInstances")? == Some(true);
    let (page_no, page_size) = (argument::integer(call, "pageNo")?, argument::integer(call, "pageSize")?);
    let mut services = catalog::matching(call)?;
    if argument::boolean(call, "hasIpCount")? == Some(true) && !with_instances {
        services = services.populated();
    }
    let count = services.len();
    // As in Nacos, a page that is larger than the list has all services, whatever its number is.
    let page_no = if usize::try_from(page_size).is_ok_and(|size| size > count) { 1 } else { page_no.max(1) };
    let page = services.page(catalog::cut(page_no.into(), page_size.max(1).into(), count)?);
    if with_instances {
        return Step::json(catalog::in_full(&page, true)?);
    }
    let summaries: Vec<_> = page
        .iter()
        .map(|service| ServiceSummary { clusters: populated(&service.view()).len(), ..catalog::summary(service) })
        .collect();
    Step::json(wire::catalog::services(summaries, count))
}
