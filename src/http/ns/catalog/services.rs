//! Handles `GET catalog/services`, from which the console of Nacos gets its table of services (`spec/service-api.md`
//! 4.3).

use std::ops::Range;
use std::sync::Arc;

use crate::api::instances::lists;
use crate::api::selection::Selection;
use crate::api::services::{Protection, Service, select};
use crate::error::Result;
use crate::http::call::{Call, Step};
use crate::http::ns::{argument, pattern::Pattern};
use crate::push::list::host;
use crate::wire::answer::check_hosts;
use crate::wire::catalog::{self as shape, ServiceSummary};

/// Answers with one page of the services of a namespace. By default the page shows the number of instances of each
/// service. With the parameter `withInstances` it shows the instances themselves.
pub(crate) fn services(call: &Call<'_>) -> Result<Step> {
    let with_instances = sent_boolean(call, "withInstances")?;
    let (page_no, page_size) = (argument::integer(call, "pageNo")?, argument::integer(call, "pageSize")?);
    let instances_only = sent_boolean(call, "hasIpCount")?;
    let mut services = matching(call)?;
    if with_instances {
        let page = services.page(cut(page_no.into(), page_size.into(), services.len()));
        return Step::json(in_full(&page, false)?);
    }
    if instances_only {
        services = services.populated();
    }
    let answer = move |services: Selection| {
        let count = services.len();
        let page = services.page(cut(i64::from(page_no) - 1, page_size.into(), count));
        // If the page is empty, Nacos answers 0 instead of the number of all services.
        let shown_count = if page.is_empty() { 0 } else { count };
        Step::json(in_numbers(&page, shown_count))
    };
    let Some(address) = call.params.given("instance").map(str::to_owned) else { return answer(services) };
    let (app, namespace) = (call.app.clone(), call.namespace().to_owned());
    Ok(Step::Blocking(Box::new(move || {
        let mut there: Vec<_> = lists::at(&app, &address).into_iter().map(|(service, _)| service).collect();
        there.dedup_by(|a, b| Arc::ptr_eq(a, b));
        there.retain(|service| *service.key().namespace == *namespace && services.contains(service));
        answer(Selection::Filtered(there))
    })))
}

/// Selects the services of a namespace that match the parameters `groupNameParam` and `serviceNameParam`.
pub(in crate::http) fn matching(call: &Call<'_>) -> Result<Selection> {
    let filter = |name| call.params.raw(name).unwrap_or_default();
    let pattern = Pattern::of_parts(filter("groupNameParam"), filter("serviceNameParam"))?;
    let services = select(call.app, call.admitted()?, call.namespace(), None);
    if pattern.matches_all() {
        return Ok(services);
    }
    Ok(services.containing(&pattern.literal).filter(|service| pattern.matches(&service.key().name)))
}

/// Reads a boolean parameter. A missing parameter counts as `false`, but an empty one is an error.
fn sent_boolean(call: &Call<'_>, name: &str) -> Result<bool> {
    argument::boolean(call, name).map(Option::unwrap_or_default)
}

/// Returns the indexes of the services that belong on page `page`, out of `count` services. In this API the first page
/// has the number 0.
///
/// Two special cases come from Nacos. If a page is large enough for all services, it shows all of them, whatever its
/// number is. A page of size 0 shows one service.
fn cut(page: i64, page_size: i64, count: usize) -> Range<usize> {
    let size = usize::try_from(page_size).unwrap_or_default();
    if page_size >= 0 && size >= count {
        return 0..count;
    }
    let start = usize::try_from(page * page_size).unwrap_or_default().min(count);
    start..start.saturating_add(size.max(1)).min(count)
}

/// Returns a page in JSON that shows how many clusters and instances each service has.
fn in_numbers(page: &[Arc<Service>], count: usize) -> Vec<u8> {
    shape::services(page.iter().map(|service| summary(service)), count)
}

/// Counts the clusters and instances of a service.
pub(in crate::http) fn summary(service: &Service) -> ServiceSummary<'_> {
    let counts = service.counts();
    ServiceSummary {
        name: service.key().plain_name(),
        group_name: service.key().group(),
        clusters: service.cluster_count(),
        instances: counts.instances,
        healthy: counts.healthy,
        protected: service.protection(Protection::Nacos1).is_some(),
    }
}

/// Returns a page in JSON that shows the instances of each service, grouped by cluster. Nacos 2 leaves out the
/// clusters without instances.
pub(in crate::http) fn in_full(page: &[Arc<Service>], is_like_2: bool) -> Result<Vec<u8>> {
    let mut out = vec![b'['];
    for (at, service) in page.iter().enumerate() {
        if at > 0 {
            out.push(b',');
        }
        let view = service.view();
        let listed = view.instances();
        check_hosts(out.len(), &service.key().name, listed.iter().map(host))?;
        // The instances are sorted by cluster, so a binary search finds those of one cluster.
        let of = |name: &str| {
            let start = listed.partition_point(|(slot, _)| **slot.cluster() < *name);
            let end = listed.partition_point(|(slot, _)| **slot.cluster() <= *name);
            listed.get(start..end).unwrap_or_default().iter().map(host)
        };
        let clusters = view.clusters.iter().map(|(name, _)| (&**name, of(name)));
        let clusters = clusters.filter(|(_, hosts)| !is_like_2 || hosts.len() > 0);
        shape::write_with_instances(service.key(), &view.settings.metadata, clusters, is_like_2, &mut out);
    }
    out.push(b']');
    Ok(out)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pages_of_services() {
        assert_eq!((cut(0, 2, 5), cut(1, 2, 5), cut(2, 2, 5)), (0..2, 2..4, 4..5));
        assert_eq!((cut(3, 2, 5), cut(-1, 2, 5)), (5..5, 0..2));
        assert_eq!((cut(9, 5, 5), cut(-9, 6, 5)), (0..5, 0..5), "all fit");
        assert_eq!((cut(0, 0, 5), cut(7, 0, 5), cut(0, -3, 5), cut(4, -3, 5)), (0..1, 0..1, 0..1, 0..1));
        assert_eq!((cut(-1, -3, 5), cut(-2, -3, 5)), (3..4, 5..5), "two negative numbers skip");
        assert_eq!((cut(0, 0, 0), cut(0, -1, 0)), (0..0, 0..0));
        let far = i64::from(i32::MAX);
        assert_eq!((cut(far, far - 1, 5), cut(far, 4, 5), cut(-far, -far, 5)), (0..5, 5..5, 5..5));
    }
}
