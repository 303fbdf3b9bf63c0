//! Handles requests to `/v3/admin/cs` and `/v3/console/cs`, by which the tools of Nacos 3.x manage configurations
//! (`spec/config-service-2x.md` 7 and 9). The work is done by the same functions as for [`cs`].

pub(in crate::http) mod variants;

use super::place;
use crate::api::configurations::search;
use crate::api::configurations::{self, texts};
use crate::error::{Error, Result};
use crate::http::call::{Call, Step};
use crate::http::cs::search::slowly;
use crate::http::cs::{self, history, listener, transfer};
use crate::http::paging::{ListPage, indexes};
use crate::http::reply::{Failure, Reply};
use crate::http::v2::{self, configuration::with_key};
use crate::model::configuration::Key;
use crate::wire::configuration::{Api, admin};

const GROUP: &str = "groupName";

fn done() -> Reply {
    Reply::success(b"true")
}

fn private(data: &impl serde::Serialize) -> Result<Step> {
    Ok(Step::Answer(Reply::printed(data)?.never_stored()))
}

fn missing(text: &str) -> Result<Step> {
    Ok(Step::Answer(Reply::failure(Failure::NotFound, text).never_stored()))
}

/// Handles `GET config`: answers with the current text and its details.
pub(in crate::http) fn show(call: &Call<'_>) -> Result<Step> {
    show_or(call, || missing("the configuration doesn't exist"))
}

/// Like [`show`], for the console API, in which a missing configuration is no error.
pub(in crate::http) fn show_or_null(call: &Call<'_>) -> Result<Step> {
    show_or(call, || private(&()))
}

fn show_or(call: &Call<'_>, absent: fn() -> Result<Step>) -> Result<Step> {
    with_key(call, (GROUP, &[]), |key| {
        cs::wait(call, |app, by| async move {
            let Some(found) = configurations::current(&app, &by.admitted, &key)? else { return absent() };
            Ok(Step::Blocking(Box::new(move || {
                private(&admin::details(&key, &found, texts::string(&app, &found.content.text)?))
            })))
        })
    })
}

/// Handles `POST config`.
pub(in crate::http) fn publish(call: &Call<'_>) -> Result<Step> {
    with_key(call, (GROUP, &["content"]), |key| cs::publish_then(call, key, done()))
}

/// Handles `DELETE config`.
pub(in crate::http) fn remove(call: &Call<'_>) -> Result<Step> {
    with_key(call, (GROUP, &[]), |key| cs::remove_then(call, key, done()))
}

/// Handles `DELETE config/batch`: removes the configurations in `ids`.
pub(in crate::http) fn remove_by_ids(call: &Call<'_>) -> Result<Step> {
    v2::handle(call, &["ids"], |call| transfer::remove_by_ids(call, done()))
}

/// Handles `GET config/list`: answers with a page of the configurations that match, without their texts.
pub(in crate::http) fn list(call: &Call<'_>) -> Result<Step> {
    let is_blurred = match call.params.optional("search", "blur") {
        "blur" => true,
        "accurate" => false,
        _ => return Err(Error::Input("search must be blur or accurate".into())),
    };
    let names = ["namespaceId", GROUP, "configDetail", "configTags", "type"];
    let (query, place) = (cs::search::query_named(call, names, is_blurred), place(call)?);
    slowly(call, move |app, admitted| {
        let hits = search::hits(app, admitted, &query)?;
        let (total, found) = (hits.len(), hits.page(indexes(place)));
        private(&ListPage::of_items(found.iter().map(|(key, one)| admin::Basic::of(key, one)).collect(), total, place))
    })
}

/// Handles `GET config/listener`.
pub(in crate::http) fn listeners_of_key(call: &Call<'_>) -> Result<Step> {
    with_key(call, (GROUP, &[]), |key| listener::list_of_key(call, Api::V3, key))
}

/// Handles `GET listener`. As in Nacos 3, `all=true` lists every namespace even if the request names one.
pub(in crate::http) fn listeners_at_address(call: &Call<'_>) -> Result<Step> {
    v2::handle(call, &["ip"], |call| {
        let namespace = Key::namespace_of(call.namespace())?;
        listener::list_at_address(call, Api::V3, (!call.boolean("all", false)?).then_some(namespace))
    })
}

/// Handles `GET history/list`.
pub(in crate::http) fn history(call: &Call<'_>) -> Result<Step> {
    with_key(call, (GROUP, &[]), |key| history::list(call, Api::V3, key))
}

/// Handles `GET history`.
pub(in crate::http) fn revision(call: &Call<'_>) -> Result<Step> {
    with_key(call, (GROUP, &["nid"]), |key| history::one(call, Api::V3, key))
}

/// Handles `GET history/previous`.
pub(in crate::http) fn previous(call: &Call<'_>) -> Result<Step> {
    with_key(call, (GROUP, &["id"]), |key| history::previous(call, Api::V3, key))
}
