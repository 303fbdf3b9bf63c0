//! Handles the requests about many configurations at once: export, import, clone, and removal by numbers
//! (`spec/config-service.md` 7). Their codes and messages are those of Nacos 1.4, unless a handler passes another
//! [`Form`].

use hyper::header::CONTENT_TYPE;
use serde_json::{Map, Value, json};

use super::search::{query, slowly};
use super::{has, number, publisher, wait};
use crate::api::configurations::search::{self, Query};
use crate::api::configurations::transfer::{self, Transfer};
use crate::api::configurations::{copies, publish};
use crate::api::namespaces;
use crate::auth::access::Action;
use crate::error::{Error, Refusal, Result};
use crate::http::call::{Call, Step, missing};
use crate::http::reply::Reply;
use crate::http::{aim, params};
use crate::model::configuration::{Condition, Key};
use crate::wire::{configuration, json, wrapped};

/// The code of an answer with its message.
type Code = (u32, &'static str);

/// What differs between the APIs in an import or a clone. All these answers have the status 200, as in Nacos.
#[derive(Clone, Copy)]
pub(in crate::http) struct Form {
    /// The parameter with the namespace that gets the texts.
    pub(in crate::http) target: &'static str,
    pub(in crate::http) done: Code,
    pub(in crate::http) no_namespace: Code,
    pub(in crate::http) bad_metadata: Code,
    pub(in crate::http) no_data: Code,
    pub(in crate::http) nothing_chosen: Code,
}

const IMPORT: Form = Form {
    target: "namespace",
    done: (200, "导入成功"),
    no_namespace: (100_001, "目标 namespace 不存在"),
    bad_metadata: (100_002, "导入的元数据非法"),
    no_data: (100_005, "导入的文件数据为空"),
    nothing_chosen: (100_006, "没有选择任何配置"),
};
const CLONE: Form = Form { target: "tenant", done: (200, "Clone Completed Successfully"), ..IMPORT };

/// Returns the numbers in the parameter `ids`, or `None` without that parameter.
pub(in crate::http) fn ids(call: &Call<'_>) -> Result<Option<Vec<u64>>> {
    let read = |list: &str| {
        let ids = list.split(',').filter(|id| !id.trim().is_empty()).take(publish::MAX_AT_ONCE + 1);
        ids.map(|id| number(id, "java.util.List").map(i64::cast_unsigned)).collect::<Result<Vec<_>>>()
    };
    let lists = call.params.iter().filter(|(name, _)| *name == "ids").map(|(_, list)| read(list));
    let lists = lists.collect::<Result<Vec<_>>>()?;
    Ok((!lists.is_empty()).then(|| lists.concat()))
}

/// Answers with an archive of the configurations that the parameters select.
pub(super) fn export(call: &Call<'_>) -> Result<Step> {
    let no_ids = || {
        Error::Refused(r#"Cannot invoke "java.util.List.removeAll(java.util.Collection)" because "ids" is null"#.into())
    };
    export_chosen(call, ids(call)?.ok_or_else(no_ids)?, query(call, true), has(call, "exportV2", "true"))
}

/// Answers with an archive of the configurations in `ids`, or else of those that `query` finds.
pub(in crate::http) fn export_chosen(
    call: &Call<'_>,
    ids: Vec<u64>,
    query: Query,
    is_newer_form: bool,
) -> Result<Step> {
    // An archive has no place for the namespace.
    let query = Query { tenant: Key::namespace_of(&query.tenant)?.to_owned(), ..query };
    let only = if ids.is_empty() { None } else { aim::named(call)? };
    slowly(call, move |app, admitted| {
        let found = if ids.is_empty() {
            search::search(app, admitted, &query)?
        } else {
            search::by_ids(app, admitted, Action::Read, only.as_deref(), ids.into_iter())?.into_values().collect()
        };
        let name = jiff::ZonedDateTime::now().strftime("nacos_config_export_%Y%m%d%H%M%S.zip").to_string();
        Ok(Step::Answer(Reply::archive(&name, transfer::export(app, &found, is_newer_form)?)))
    })
}

/// Removes the configurations in `ids`, and then sends `answer`.
pub(in crate::http) fn remove_by_ids(call: &Call<'_>, answer: Reply) -> Result<Step> {
    let (ids, by) = (ids(call)?.ok_or_else(|| missing("ids", "List"))?, publisher(call)?);
    let only = aim::named(call)?;
    let condition = super::condition(call)?;
    slowly(call, move |app, admitted| {
        let found = search::by_ids(app, admitted, Action::Write, only.as_deref(), ids.into_iter())?;
        let (app, keys) = (app.clone(), found.into_values().map(|(key, _)| key).collect());
        Ok(Step::Wait(Box::pin(async move {
            publish::remove(&app, &by, keys, condition).await.map(|()| Step::Answer(answer))
        })))
    })
}

fn policy(call: &Call<'_>) -> Result<Condition> {
    match call.params.optional("policy", "ABORT") {
        "ABORT" => Ok(Condition::Abort),
        "SKIP" => Ok(Condition::Skip),
        "OVERWRITE" => Ok(Condition::Overwrite),
        _ => Err(Error::Refused("Failed to convert the value of 'policy', which is ABORT, SKIP or OVERWRITE".into())),
    }
}

fn no_namespace(call: &Call<'_>, form: Form) -> Result<Step> {
    call.admitted()?.require_current().and_then(|()| refuse(form.no_namespace))
}

/// Returns the namespace in the parameter `name`, or `None` if nothing may be copied there. As in Nacos, somebody
/// must have created it.
fn target(call: &Call<'_>, name: &str) -> Option<String> {
    let namespace = Key::namespace_of(call.params.raw(name).unwrap_or_default()).ok();
    namespace.filter(|namespace| namespaces::exists(call.app, namespace)).map(str::to_owned)
}

fn refuse((code, message): Code) -> Result<Step> {
    Step::json(wrapped::object(code, Some(message), br#"{"succCount":0}"#))
}

pub(super) fn import(call: &Call<'_>) -> Result<Step> {
    import_in(call, if call.is_like_2() { Form { done: (200, "import success"), ..IMPORT } } else { IMPORT })
}

/// Publishes the archive in the field `file`.
pub(in crate::http) fn import_in(call: &Call<'_>, form: Form) -> Result<Step> {
    let condition = policy(call)?;
    let Some(archive) = params::uploaded_file(call.body, call.headers.get(CONTENT_TYPE), "file")? else {
        return Step::json(wrapped::object(form.no_data.0, Some(form.no_data.1), b"{}"));
    };
    let Some(namespace) = target(call, form.target) else { return no_namespace(call, form) };
    wait(call, |app, by| async move {
        let imported = transfer::import(&app, &by, &namespace, archive, condition.clone()).await;
        if let Some((Refusal::Manifest, reason)) = imported.as_ref().err().and_then(Refusal::with_subject) {
            let ((code, message), data) = (form.bad_metadata, json!({"succCount": 0, "reason": reason}));
            return Step::json(wrapped::object(code, Some(message), &json::to_vec(&data)));
        }
        report(&imported?, &condition, form)
    })
}

pub(super) fn clone(call: &Call<'_>) -> Result<Step> {
    clone_in(call, CLONE)
}

/// Copies the configurations that the body names into a namespace.
pub(in crate::http) fn clone_in(call: &Call<'_>, form: Form) -> Result<Step> {
    let condition = policy(call)?;
    call.present(form.target)?;
    let originals = configuration::originals(call.body)?;
    if originals.is_empty() {
        return refuse(form.nothing_chosen);
    }
    let Some(namespace) = target(call, form.target) else { return no_namespace(call, form) };
    let source = if call.route.is_console_api { call.params.given("namespaceId").map(str::to_owned) } else { None };
    wait(call, |app, by| async move {
        report(&copies::publish(&app, &by, (source, namespace), originals, condition.clone()).await?, &condition, form)
    })
}

/// Says what was published and what was not. After an abort, the taken keys have failed and all others are skipped.
fn report(Transfer { keys, taken, unrecognized }: &Transfer, condition: &Condition, form: Form) -> Result<Step> {
    if keys.is_empty() {
        return refuse(form.no_data);
    }
    let taken: std::collections::HashSet<&Key> = taken.iter().collect();
    let (taken, free): (Vec<&Key>, Vec<&Key>) = keys.iter().partition(|key| taken.contains(key));
    let is_aborted = *condition == Condition::Abort && !taken.is_empty();
    let (published, skipped, failed) = if is_aborted { (0, free, taken) } else { (free.len(), taken, Vec::new()) };
    let mut data = Map::from_iter([("succCount".into(), published.into()), ("skipCount".into(), skipped.len().into())]);
    for (name, keys) in [("skipData", skipped), ("failData", failed)].into_iter().filter(|(_, keys)| !keys.is_empty()) {
        data.insert(
            name.into(),
            keys.iter().map(|key| json!({"dataId": key.data_id(), "group": key.group()})).collect(),
        );
    }
    if !unrecognized.is_empty() {
        data.insert("unrecognizedCount".into(), unrecognized.len().into());
        data.insert("unrecognizedData".into(), unrecognized.iter().map(|name| json!({"itemName": name})).collect());
    }
    Step::json(wrapped::object(form.done.0, Some(form.done.1), &json::to_vec(&Value::Object(data))))
}
