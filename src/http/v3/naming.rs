//! Handles the requests below `/v3/admin/ns` and `/v3/console/ns` that differ from those of `/v2/ns`
//! (`spec/config-service-2x.md` 7 and 9).
//!
//! Scripts, the maintainer client and the MCP server of Nacos 3.x use this API. Its lists also contain disabled
//! instances, and always show the true health.

use super::place;
use serde::Serialize;

use crate::api::instances::{self, Dialect, lists};
use crate::api::survey::Question;
use crate::error::{Error, Result};
use crate::http::call::{Call, Handler, Step};
use crate::http::ns::{catalog, cluster, instance, service};
use crate::http::paging::{ListPage, indexes};
use crate::http::reply::{Failure, Reply};
use crate::http::v2::clients::with_survey;
use crate::http::v2::instance::{ADDRESS, flag};
use crate::http::v2::{self, confirm, handle};
use crate::push::list::{host, with_further_entries};
use crate::wire::v2::{Api, HostJson};
use crate::wire::{checker, clients, json, selector};

fn success(data: &impl Serialize) -> Reply {
    Reply::success(&json::to_vec(data))
}

/// Handles `GET service`: answers with the settings of a service and of its clusters.
pub(in crate::http) fn service(call: &Call<'_>) -> Result<Step> {
    handle(call, &["serviceName"], |call| v2::service::show(call, Api::V3))
}

/// Answers by `handler`, unless the service doesn't exist. Only the console API has the status 404 for that.
pub(in crate::http) fn of_known_service(call: &Call<'_>, handler: Handler) -> Result<Step> {
    match call.service() {
        Ok(named) if call.find(&named)?.is_none() => {
            Ok(Step::Answer(Reply::failure(Failure::MissingService, service::not_found(&named).message())))
        }
        Ok(_) | Err(_) => handler(call),
    }
}

/// Handles `GET service/list`: answers with one page of the services of a namespace. The page has the numbers of their
/// instances or, with `withInstances=true`, the instances themselves.
pub(in crate::http) fn services(call: &Call<'_>) -> Result<Step> {
    let (place, mut selected) = (place(call)?, catalog::matching(call)?);
    if flag(call, "ignoreEmptyService")? == Some(true) {
        selected = selected.populated();
    }
    let (count, page) = (selected.len(), selected.page(indexes(place)));
    if flag(call, "withInstances")? != Some(true) {
        let summaries = page.iter().map(|service| catalog::summary(service)).collect();
        return Ok(Step::Answer(Reply::printed(&ListPage::of_items(summaries, count, place))?));
    }
    Ok(Step::Blocking(Box::new(move || {
        let views: Vec<_> = page.iter().map(|service| service.view()).collect();
        let instances: Vec<_> = views.iter().map(|view| with_further_entries(view.instances())).collect();
        let details = page.iter().zip(&views).zip(&instances).map(|((service, view), instances)| {
            let hosts = instances.iter().map(|one| HostJson::of(host(one), &service.key().name));
            v2::service::describe(Api::V3, service, view).with_hosts(hosts)
        });
        Ok(Step::Answer(Reply::printed(&ListPage::of_items(details.collect(), count, place))?))
    })))
}

/// Handles `GET service/subscribers`: answers with one page of the subscribers of a service. With `aggregation=false`,
/// the other members are not asked for theirs.
pub(in crate::http) fn subscribers(call: &Call<'_>) -> Result<Step> {
    handle(call, &["serviceName"], |call| {
        let (service, place) = (call.service()?.key(), place(call)?);
        let asks_peers = flag(call, "aggregation")?.unwrap_or(true);
        with_survey(call, Question::Subscribers(service.clone()), asks_peers, move |survey| {
            let all = survey.subscribers.iter().map(|(_, one)| clients::subscription(&service, one));
            success(&ListPage::of(all, place))
        })
    })
}

/// Handles `GET instance`: answers with one instance.
pub(in crate::http) fn instance(call: &Call<'_>) -> Result<Step> {
    handle(call, &ADDRESS, |call| v2::instance::show(call, |host, service| json::to_vec(&HostJson::of(*host, service))))
}

/// Handles `GET instance/list`: answers with the instances of a service. `clusterName` may name several clusters,
/// separated by commas. Without it, Nacos only lists the cluster `DEFAULT`, but its MCP server expects all clusters.
pub(in crate::http) fn instances(call: &Call<'_>) -> Result<Step> {
    handle(call, &["serviceName"], |call| with_hosts(call, |hosts| Reply::printed(&hosts)))
}

/// Like [`instances()`], for the console API, which answers with one page.
pub(in crate::http) fn page_of_instances(call: &Call<'_>) -> Result<Step> {
    handle(call, &["serviceName"], |call| {
        let place = place(call)?;
        with_hosts(call, |hosts| Reply::printed(&ListPage::of(hosts.into_iter(), place)))
    })
}

/// Answers with what `print` makes of the instances that a request selects.
fn with_hosts(call: &Call<'_>, print: impl FnOnce(Vec<HostJson<'_>>) -> Result<Reply>) -> Result<Step> {
    let (named, healthy_only) = (call.service()?, flag(call, "healthyOnly")? == Some(true));
    let Some(found) = call.find(&named)? else {
        return Ok(Step::Answer(Reply::failure(Failure::NotFound, service::not_found(&named).message())));
    };
    let all = lists::list(&found, call.params.optional("clusterName", ""));
    let shown = all.iter().filter(|(_, instance)| instance.healthy || !healthy_only);
    print(shown.map(|one| HostJson::of(host(one), &named.name)).collect()).map(Step::Answer)
}

/// Handles `DELETE instance` of the console API, which only removes persistent instances.
pub(in crate::http) fn remove_persistent(call: &Call<'_>) -> Result<Step> {
    confirm(call, &ADDRESS, |call| {
        if call.word("ephemeral") == Some(true) {
            return Err(Error::Input("the console API only removes persistent instances; use /v3/admin".into()));
        }
        let mut request = instance::addressed(call)?;
        request.key.ephemeral = false;
        request.names_kind = true;
        call.change(|app, by| async move {
            instances::deregister(&app, &by, request).await.map(|()| Step::Answer(Reply::ok()))
        })
    })
}

/// Handles `PUT instance` and `PUT instance/partial`: changes the given properties of an instance.
pub(in crate::http) fn update_instance(call: &Call<'_>) -> Result<Step> {
    confirm(call, &ADDRESS, |call| instance::patch_in(call, Dialect::Nacos3))
}

/// Handles `GET health/checkers`: answers with the types of health checks and their default settings.
pub(in crate::http) fn checkers(_: &Call<'_>) -> Result<Step> {
    Ok(Step::Answer(success(&checker::defaults())))
}

/// Handles `GET service/selector/types`.
pub(in crate::http) fn selector_types(_: &Call<'_>) -> Result<Step> {
    Ok(Step::Answer(success(&selector::TYPES)))
}

/// Handles `PUT cluster`: replaces the settings of a cluster within a service.
pub(in crate::http) fn update_cluster(call: &Call<'_>) -> Result<Step> {
    confirm(call, &["serviceName", "clusterName", "checkPort", "useInstancePort4Check", "healthChecker"], |call| {
        cluster::update_with_ports(call, |_| true)
    })
}
