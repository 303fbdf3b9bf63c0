//! Handles searches for configurations in the forms of Nacos 1.4 and 2.x (`spec/config-service.md` 7).

use std::sync::Arc;

use super::{has, number, private_json};
use crate::api::configurations::search::{self, Found, Query};
use crate::api::configurations::texts;
use crate::api::{Admitted, App};
use crate::error::{Error, Result};
use crate::http::call::{Call, Step, missing};
use crate::http::paging::{ListPage, indexes};
use crate::wire::answer;
use crate::wire::configuration::{Api, Summary};

/// The size of all texts on one page in bytes, before they are encoded. They are all unpacked at once.
const MAX_PAGE_BYTES: usize = 32 << 20;

/// Returns the query that the parameters describe.
pub(in crate::http) fn query(call: &Call<'_>, is_blurred: bool) -> Query {
    query_named(call, ["tenant", "group", "config_detail", "config_tags", "types"], is_blurred)
}

/// Like [`query`], with the names that an API has for the parameters.
pub(in crate::http) fn query_named(call: &Call<'_>, names: [&str; 5], is_blurred: bool) -> Query {
    let [tenant, group, pattern, tags, kinds] = names;
    let text = |name| call.params.get(name).unwrap_or_default().to_owned();
    Query {
        tenant: text(tenant),
        group: text(group),
        data_id: text("dataId"),
        is_blurred,
        text: text(pattern),
        app: text("appName"),
        tags: text(tags),
        kinds: text(kinds),
        ..Query::default()
    }
}

/// Runs `work` on a thread for slow work.
pub(in crate::http) fn slowly(
    call: &Call<'_>,
    work: impl FnOnce(&Arc<App>, &Admitted) -> Result<Step> + Send + 'static,
) -> Result<Step> {
    let (app, admitted) = (Arc::clone(call.app), call.admitted()?.clone());
    Ok(Step::Blocking(Box::new(move || work(&app, &admitted))))
}

/// Handles `GET /v1/cs/configs` with the parameter `search`.
pub(super) fn in_1x(call: &Call<'_>) -> Result<Step> {
    answer(call, super::api(call))
}

/// Handles `GET /v2/cs/config/searchDetail`. As in Nacos, the page has no envelope.
pub(in crate::http) fn in_2x(call: &Call<'_>) -> Result<Step> {
    answer(call, Api::V2)
}

fn answer(call: &Call<'_>, api: Api) -> Result<Step> {
    let (data_id, group) = (call.present("dataId")?, call.present("group")?);
    let required = |name| number::<i32>(call.params.raw(name).ok_or_else(|| missing(name, "int"))?, "int");
    let (page_no, page_size) = (required("pageNo")?, required("pageSize")?);
    let place = ListPage::<()>::place(page_no, page_size).map_err(|error| {
        Error::Refused(format!("serialize page error, dataId={data_id}, group={group};caused: {error}"))
    })?;
    let query = query(call, !has(call, "search", "accurate"));
    slowly(call, move |app, admitted| {
        let hits = search::hits(app, admitted, &query)?;
        let (total, found) = (hits.len(), hits.page(indexes(place)));
        let page = ListPage::of_items(found.iter().collect(), total, place);
        if page.items().map(|(_, one)| one.content.text.size()).sum::<usize>() > MAX_PAGE_BYTES {
            return Err(Error::Input(format!("a page may have {MAX_PAGE_BYTES} bytes of texts; lower pageSize")));
        }
        let page = page.try_map(|(key, one): &Found| {
            // A text that damage has left incomplete is null, so that the others can still be found.
            let summary = Summary::of(api, key, one, texts::string(app, &one.content.text).ok());
            Ok(if api == Api::V1 && query.is_blurred { summary.untyped() } else { summary })
        })?;
        private_json(answer::print(&page)?)
    })
}
