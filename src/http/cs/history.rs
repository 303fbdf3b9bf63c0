//! Handles requests for the history of a configuration, in the forms of all versions of Nacos
//! (`spec/config-service.md` 7).

use serde::Serialize;

use super::search::slowly;
use super::{api, condition, has, key, number, private_json, wait};
use crate::api::App;
use crate::api::configurations::rollback::{self, Target};
use crate::api::configurations::search::{Query, search};
use crate::api::configurations::{self, texts, versions};
use crate::error::{Error, Result};
use crate::http::call::{Call, Step, missing};
use crate::http::paging::ListPage;
use crate::http::reply::{Failure, Reply};
use crate::model::configuration::{Key, Revision};
use crate::os::clock::local_time;
use crate::wire::answer::print;
use crate::wire::configuration::{Api, HistoryEntry, admin, listed};

/// The usual and the largest number of entries on a page, as in Nacos.
const PAGE_SIZE: i32 = 100;
const MAX_PAGE_SIZE: i32 = 5 * PAGE_SIZE;

/// Handles `GET /v1/cs/history`: answers with a page of entries if there is a parameter `search`, or else with one.
pub(in crate::http) fn show(call: &Call<'_>) -> Result<Step> {
    if call.params.raw("search").is_some() {
        list(call, api(call), key(call)?)
    } else {
        one(call, api(call), key(call)?)
    }
}

/// Handles `GET /v1/cs/history/previous`.
pub(in crate::http) fn show_previous(call: &Call<'_>) -> Result<Step> {
    previous(call, api(call), key(call)?)
}

/// Handles `GET /v1/cs/history/configs`: answers with all configurations of a namespace, without their texts. Nacos 1.4
/// has no such route.
pub(in crate::http) fn of_namespace(call: &Call<'_>) -> Result<Step> {
    if !call.is_like_2() {
        return Ok(Step::Answer(Reply::not_found(call.path)));
    }
    let query = Query { tenant: Key::namespace_of(call.present("tenant")?)?.to_owned(), ..Query::default() };
    slowly(call, move |app, admitted| {
        let found = search(app, admitted, &query)?;
        Step::json(print(&found.iter().map(|(key, one)| listed(key, one)).collect::<Vec<_>>())?)
    })
}

/// Handles `GET /v1/cs/history/versions`: answers with what each change has published. Nacos has no such route.
pub(in crate::http) fn versions(call: &Call<'_>) -> Result<Step> {
    let key = key(call)?;
    slowly(call, move |app, admitted| private_json(print(&versions::listed(app, admitted, &key)?)?))
}

fn target(call: &Call<'_>) -> Result<Target> {
    match (call.params.given("version"), call.params.given("nid")) {
        (Some(_), Some(_)) => Err(Error::Input("a rollback takes either nid or version".into())),
        (Some(_), None) => long(call, "version").map(Target::Version),
        (None, _) => long(call, "nid").map(Target::Entry),
    }
}

/// Handles `GET /v1/cs/history/rollback`: answers with the plan of [`roll_back`].
pub(in crate::http) fn plan_rollback(call: &Call<'_>) -> Result<Step> {
    let key = key(call)?;
    let target = target(call)?;
    let has_diffs = !has(call, "diffs", "false");
    slowly(call, move |app, admitted| private_json(print(&rollback::plan(app, admitted, &key, target, has_diffs)?)?))
}

/// Handles `POST /v1/cs/history/rollback`: publishes the entry `nid` or the `version` again. Nacos has no such route.
pub(in crate::http) fn roll_back(call: &Call<'_>) -> Result<Step> {
    let (key, target, condition) = (key(call)?, target(call)?, condition(call)?);
    wait(call, |app, by| async move {
        rollback::roll_back(&app, &by, key, target, condition).await.and_then(|()| Step::json("true"))
    })
}

fn long(call: &Call<'_>, name: &str) -> Result<u64> {
    let value: i64 = number(call.params.given(name).ok_or_else(|| missing(name, "Long"))?, "java.lang.Long")?;
    Ok(value.cast_unsigned())
}

/// How the answer to a request looks.
#[derive(Clone, Copy)]
struct Form {
    /// The version of Nacos whose entries it has.
    api: Api,
    is_wrapped: bool,
    has_numeric_ids: bool,
}

impl Form {
    fn of(call: &Call<'_>, api: Api) -> Self {
        // `mcp-nacos` 0.7.0 passes entries on as they are, but tells its clients that `id` is a number, so they reject
        // the string that Nacos sends. Its `User-Agent` only names its HTTP library, so other users of that get numbers too.
        let has_numeric_ids = call.route.is_console_api && call.agent_text().starts_with("python-httpx2/");
        Self { api, is_wrapped: call.route.is_wrapped, has_numeric_ids }
    }
}

/// Answers with JSON. Where there is none, the routes below `/v1` send an empty body.
fn answer(form: Form, data: Option<impl Serialize>) -> Result<Step> {
    let reply = match (form.api, form.is_wrapped, data) {
        (_, false, data) => Reply::json(data.as_ref().map(print).transpose()?.unwrap_or_default()),
        (Api::V3, true, None) => Reply::failure(Failure::NotFound, "the history has no such entry"),
        (_, true, data) => Reply::printed(&data)?,
    };
    Ok(Step::Answer(reply.never_stored()))
}

/// An entry of the history in the form of the request.
#[derive(Serialize)]
#[serde(untagged)]
enum Entry<'a> {
    Before3x(HistoryEntry<'a>),
    Since3x(admin::HistoryEntry<'a>),
}

fn entry<'a>(form: Form, key: &'a Key, number: u64, revision: &'a Revision, text: Option<String>) -> Entry<'a> {
    if form.api == Api::V3 {
        let entry = admin::HistoryEntry::of(key, (number, revision), text);
        return Entry::Since3x(if form.has_numeric_ids { entry.with_numeric_id(number) } else { entry });
    }
    let time = local_time(revision.by.time_ms()).strftime("%Y-%m-%dT%H:%M:%S%.3f%:z").to_string();
    Entry::Before3x(HistoryEntry::of(form.api, key, (number, revision), text, time))
}

fn with_text(app: &App, form: Form, key: &Key, found: Option<(u64, &Revision)>) -> Result<Step> {
    let Some((number, revision)) = found else { return answer(form, None::<()>) };
    let text = texts::string(app, &revision.content.text)?;
    answer(form, Some(entry(form, key, number, revision, Some(text))))
}

/// Answers with a page of the history, the newest entry first. The form of Nacos 1.4 can't mark a variant, so it has none.
pub(in crate::http) fn list(call: &Call<'_>, api: Api, key: Key) -> Result<Step> {
    let optional = |name, usual| call.params.given(name).map_or(Ok(usual), |text| number(text, "java.lang.Integer"));
    let place = ListPage::<()>::place(optional("pageNo", 1)?, optional("pageSize", PAGE_SIZE)?.min(MAX_PAGE_SIZE))?;
    let form = Form::of(call, api);
    slowly(call, move |app, admitted| {
        let mut history = configurations::history(app, admitted, &key)?;
        history.retain(|(_, one)| api != Api::V1 || one.content.variant().is_none());
        let page =
            ListPage::of(history.iter(), place).try_map(|(number, one)| Ok(entry(form, &key, *number, one, None)))?;
        answer(form, Some(page))
    })
}

/// Answers with the entry `nid` and its text.
pub(in crate::http) fn one(call: &Call<'_>, api: Api, key: Key) -> Result<Step> {
    let (number, form) = (long(call, "nid")?, Form::of(call, api));
    slowly(call, move |app, admitted| {
        let revision = configurations::revision(app, admitted, &key, number)?;
        with_text(app, form, &key, revision.as_deref().map(|revision| (number, revision)))
    })
}

/// Answers with the newest entry about the current text, if `id` is the number of the configuration.
pub(in crate::http) fn previous(call: &Call<'_>, api: Api, key: Key) -> Result<Step> {
    let (id, form) = (long(call, "id")?, Form::of(call, api));
    slowly(call, move |app, admitted| {
        let history = configurations::history(app, admitted, &key)?;
        let newest = history.iter().find(|(_, one)| one.content.variant().is_none()).filter(|_| key.id() == id);
        admitted.vouch(newest.is_some())?;
        with_text(app, form, &key, newest.map(|(number, revision)| (*number, &**revision)))
    })
}
