//! Handles the routes below `/v1/journal`, which only nacre has.

use std::str::FromStr;

use jiff::Timestamp;
use jiff::civil::DateTime;
use jiff::tz::TimeZone;

use super::call::{Call, Step};
use super::params::Params;
use super::reply::Reply;
use crate::api::journal::{self, Filter, MAX_PAGE};
use crate::api::{empty, incidents};
use crate::error::{Error, Result};
use crate::model::GROUP_SEPARATOR;
use crate::model::journal::Kind;
use crate::wire::json;

const DEFAULT_PAGE: usize = 100;

fn number<T: FromStr>(params: &Params<'_>, name: &str, meaning: &str) -> Result<Option<T>> {
    let parse = |text: &str| text.parse().map_err(|_| Error::Input(format!("{name} must be {meaning}")));
    params.given(name).map(parse).transpose()
}

/// Reads a Unix time in ms, or a date with a time of day. Without a zone, that is in the one of this node.
pub(crate) fn time(params: &Params<'_>, name: &str) -> Result<Option<u64>> {
    let written = params.given(name).filter(|text| text.contains(':')).and_then(|text| {
        let local =
            || text.parse::<DateTime>().ok()?.to_zoned_datetime(TimeZone::system()).ok().map(|time| time.timestamp());
        u64::try_from(text.parse::<Timestamp>().ok().or_else(local)?.as_millisecond()).ok()
    });
    written
        .map_or_else(|| number(params, name, "a Unix time in ms, or such as 2026-12-26T03:12:00Z"), |ms| Ok(Some(ms)))
}

/// Reads the filter of a page. The console has the same parameters.
pub(crate) fn filter(params: &Params<'_>) -> Result<Filter> {
    let text = |name| params.given(name).map(str::to_owned);
    let mut kinds =
        Kind::list(params.optional("kind", "")).map_err(|list| Error::Input(format!("kind must be {list}")))?;
    let (service, data_id) = (params.given("serviceName"), params.given("dataId"));
    match (kinds.is_empty(), service, data_id) {
        (_, Some(_), Some(_)) => return Err(Error::Input("serviceName and dataId exclude each other".into())),
        (true, Some(_), _) => kinds = [&Kind::OF_SERVICES[..], &[Kind::Miss]].concat(),
        (true, _, Some(_)) => kinds = vec![Kind::Configuration, Kind::Miss],
        _ => {}
    }
    let (group, name) = service.and_then(|name| name.split_once(GROUP_SEPARATOR)).unzip();
    let size = number(params, "pageSize", "a number")?.unwrap_or(DEFAULT_PAGE);
    if !(1..=MAX_PAGE).contains(&size) {
        return Err(Error::Input(format!("pageSize must be from 1 to {MAX_PAGE}")));
    }
    let id = |name| number(params, name, "the id of an entry");
    let (before, after) = (id("before")?, id("after")?);
    if before.is_some() && after.is_some() || params.given("pageNo").is_some_and(|number| number != "1") {
        return Err(Error::Input("the next page is before=NEXT, and new entries are after=LAST".into()));
    }
    Ok(Filter {
        kinds,
        namespace: text("namespaceId").or(text("tenant")),
        group: group.map(str::to_owned).or(text("groupName")).or(text("group")),
        exact_name: name.or(service).or(data_id).map(str::to_owned),
        name: text("name"),
        user: text("user"),
        from_ms: time(params, "from")?,
        to_ms: time(params, "to")?,
        before,
        after,
        size,
        ..Filter::default()
    })
}

/// Handles `GET /v1/journal`.
pub(super) fn entries(call: &Call<'_>) -> Result<Step> {
    let (app, admitted, filter) = (call.app.clone(), call.admitted()?.clone(), filter(&call.params)?);
    Ok(Step::Blocking(Box::new(move || {
        let earliest_ms = filter.from_ms.or(filter.to_ms);
        let page = journal::entries(&app, &admitted, filter)?;
        let message = earliest_ms.filter(|ms| *ms < page.kept_from_ms).map(|_| {
            format!("the time is before the retention: the journal is only complete from {}", page.kept_from_ms)
        });
        Step::json(json::to_vec(&Explained { answer: page, message }))
    })))
}

/// Handles `GET /v1/journal/instances`.
pub(super) fn instances(call: &Call<'_>) -> Result<Step> {
    let (app, admitted, key) = (call.app.clone(), call.admitted()?.clone(), call.service()?.key());
    let at_ms = time(&call.params, "at")?;
    Ok(Step::Blocking(Box::new(move || {
        let past = journal::past(&app, &admitted, key, at_ms)?;
        let message = past.excuse(|ms| ms.to_string());
        let reply = if message.is_some() { Reply::missing_json } else { Reply::json };
        Ok(Step::Answer(reply(json::to_vec(&Explained { answer: past, message }))))
    })))
}

/// Handles `DELETE /v1/journal/outage`.
pub(super) fn dismiss(call: &Call<'_>) -> Result<Step> {
    incidents::dismiss(call.app, &call.author()?, &call.service()?.key())?;
    Ok(Step::Answer(Reply::ok()))
}

/// Handles `DELETE /v1/status/empty`.
pub(super) fn dismiss_empty(call: &Call<'_>) -> Result<Step> {
    let (app, admitted) = (call.app.clone(), call.author()?);
    Ok(Step::Wait(Box::pin(async move { empty::dismiss(&app, &admitted).await.map(|()| Step::Answer(Reply::ok())) })))
}

/// An answer with a sentence about what it lacks.
#[derive(serde::Serialize)]
struct Explained<T> {
    #[serde(flatten)]
    answer: T,
    #[serde(skip_serializing_if = "Option::is_none")]
    message: Option<String>,
}
