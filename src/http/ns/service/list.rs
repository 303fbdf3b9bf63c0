//! Handles requests that list the services of a namespace or the subscribers of a service (`spec/service-api.md` 2.5 to
//! 2.7).

use std::collections::BTreeSet;

use crate::api::services;
use crate::api::survey::{self, Question};
use crate::error::Result;
use crate::http::call::{Call, Step, group};
use crate::http::ns::{argument, pattern::Pattern};
use crate::wire::filter;
use crate::wire::number;
use crate::wire::push::{self, Subscriber};
use crate::wire::service as shape;

/// The number of subscribers on a page, if the request doesn't choose another number.
const SUBSCRIBERS_OF_PAGE: i64 = 1_000;

/// Handles `GET service/list`: answers with one page of the names of all services in a namespace, or in one of its
/// groups.
pub(crate) fn list(call: &Call<'_>) -> Result<Step> {
    let page = (call.params.required("pageNo")?, call.params.required("pageSize")?);
    let (names, count) = names_of_page(call, number_or_0(page.0), number_or_0(page.1))?;
    Step::json(shape::names(names, count))
}

/// Returns one page of the names of all services in a namespace, or in one of its groups. Also returns the number of
/// services on all pages.
pub(in crate::http) fn names_of_page(call: &Call<'_>, page_no: i64, page_size: i64) -> Result<(Vec<String>, usize)> {
    let admitted = call.admitted()?;
    if services::namespaces(call.app, Some(call.namespace())).is_empty() {
        // As in Nacos, if the namespace has no services, the other parameters are not checked.
        return Ok((Vec::new(), 0));
    }
    let filter = filter::parse(call.params.optional("selector", ""))?;
    services::names(call.app, admitted, (call.namespace(), group(&call.params)), &filter, (page_no, page_size))
}

/// Parses an integer. As in Nacos, a text that is not a number counts as 0.
fn number_or_0(text: &str) -> i64 {
    number::integer(text).unwrap_or_default().into()
}

/// Handles `GET service/names`: answers with the names of all services that match a regular expression, grouped by
/// namespace. The names don't contain the group of the service.
pub(crate) fn names(call: &Call<'_>) -> Result<Step> {
    // In Nacos this parameter restricts the answer to services that the node owns. Here it only has to be valid and has
    // no effect.
    if call.params.given("responsibleOnly").is_some() {
        argument::boolean(call, "responsibleOnly")?;
    }
    let pattern = Pattern::containing(call.params.raw("expr").unwrap_or_default())?;
    let namespaces = call.admitted().map(|_| services::namespaces(call.app, call.params.given("namespaceId")))?;
    let found: Vec<_> = namespaces
        .iter()
        .map(|namespace| {
            let services = namespace.services();
            let matching = services.iter().filter(|service| pattern.matches(&service.key().name));
            let names: BTreeSet<String> = matching.map(|service| service.key().plain_name().to_owned()).collect();
            (namespace.name().clone(), names)
        })
        .collect();
    Step::json(shape::names_by_namespace(&found))
}

/// Handles `GET service/subscribers`: answers with one page of the subscribers of several services. The request
/// contains a part of a group name and a part of a service name. All services that match both parts are selected.
/// With `aggregation=false`, the other members are not asked for theirs.
pub(crate) fn subscribers(call: &Call<'_>) -> Result<Step> {
    let named = call.service_unchecked()?.key();
    let page = (call.params.given("pageNo"), call.params.given("pageSize"));
    let page = (page.0.map_or(1, number_or_0), page.1.map_or(SUBSCRIBERS_OF_PAGE, number_or_0));
    let is_like_2 = call.is_like_2();
    if !call.app.is_member() || !call.params.given("aggregation").is_none_or(number::strict_bool) {
        let found = call.app.push.subscribers(&named.namespace, named.group(), named.plain_name());
        return page_of_subscribers(&named.namespace, &found, page, &[], is_like_2);
    }
    let (app, admitted) = (call.app.clone(), call.admitted()?.clone());
    Ok(Step::Wait(Box::pin(async move {
        let replies = survey::ask(&app, &admitted, Question::SubscribersLike(named.clone())).await;
        Ok(Step::Blocking(Box::new(move || {
            let survey = replies.join(&app);
            let found: Vec<_> = survey.subscribers.into_iter().map(|(_, one)| one).collect();
            let missing: Vec<_> = survey.gaps.iter().map(|(member, _)| &**member).collect();
            page_of_subscribers(&named.namespace, &found, page, &missing, is_like_2)
        })))
    })))
}

fn page_of_subscribers(
    namespace: &str,
    found: &[Subscriber],
    (page_no, page_size): (i64, i64),
    missing_members: &[&str],
    is_like_2: bool,
) -> Result<Step> {
    let start = usize::try_from((page_no - 1).saturating_mul(page_size)).unwrap_or_default();
    if start > found.len() || page_size < 0 {
        let count = if is_like_2 { found.len() } else { 0 };
        return Step::json(push::subscribers(missing_members, namespace, &[], count, is_like_2));
    }
    let end = start.saturating_add(usize::try_from(page_size).unwrap_or_default()).min(found.len());
    let shown = found.get(start..end).unwrap_or_default();
    Step::json(push::subscribers(missing_members, namespace, shown, found.len(), is_like_2))
}
