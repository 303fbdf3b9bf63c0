//! Handles the requests about many configurations at once: export, import, clone, and removal by numbers
//! (`spec/config-service.md` 7). Their codes and messages are those of Nacos 1.4.

use hyper::header::CONTENT_TYPE;
use serde_json::{Map, Value, json};

use super::search::{query, slowly};
use super::{has, number, publisher, wait};
use crate::api::configurations::publish;
use crate::api::configurations::search::{self, Query};
use crate::api::configurations::transfer::{self, Transfer};
use crate::api::namespaces;
use crate::auth::access::Action;
use crate::error::{Error, Result};
use crate::http::call::{Call, Step, missing};
use crate::http::params;
use crate::http::reply::Reply;
use crate::model::configuration::{Condition, Key};
use crate::wire::{configuration, json, wrapped};

const NO_NAMESPACE: (u32, &str) = (100_001, "目标 namespace 不存在");
const NO_DATA: (u32, &str) = (100_005, "导入的文件数据为空");
const NOTHING_CHOSEN: (u32, &str) = (100_006, "没有选择任何配置");
const IMPORTED: &str = "导入成功";
const CLONED: &str = "Clone Completed Successfully";

/// Returns the numbers in the parameter `ids`, or `None` without that parameter.
fn ids(call: &Call<'_>) -> Result<Option<Vec<u64>>> {
    let read = |list: &str| {
        let ids = list.split(',').filter(|id| !id.trim().is_empty()).take(publish::MAX_AT_ONCE + 1);
        ids.map(|id| number(id, "java.util.List").map(i64::cast_unsigned)).collect::<Result<Vec<_>>>()
    };
    let lists = call.params.iter().filter(|(name, _)| *name == "ids").map(|(_, list)| read(list));
    let lists = lists.collect::<Result<Vec<_>>>()?;
    Ok((!lists.is_empty()).then(|| lists.concat()))
}

/// Answers with an archive of the configurations in `ids`, or else of those that the other parameters select.
pub(super) fn export(call: &Call<'_>) -> Result<Step> {
    let no_ids = || {
        Error::Refused(r#"Cannot invoke "java.util.List.removeAll(java.util.Collection)" because "ids" is null"#.into())
    };
    let (ids, is_newer_form) = (ids(call)?.ok_or_else(no_ids)?, has(call, "exportV2", "true"));
    let query = query(call, true);
    // An archive has no place for the namespace.
    let query = Query { tenant: Key::namespace_of(&query.tenant)?.to_owned(), ..query };
    slowly(call, move |app, admitted| {
        let found = if ids.is_empty() {
            search::search(app, admitted, &query)?
        } else {
            search::by_ids(app, admitted, Action::Read, ids.into_iter())?.into_values().collect()
        };
        let name = jiff::Zoned::now().strftime("nacos_config_export_%Y%m%d%H%M%S.zip").to_string();
        Ok(Step::Answer(Reply::archive(&name, transfer::export(app, &found, is_newer_form)?)))
    })
}

/// Removes the configurations in `ids`, and then sends `answer`.
pub(in crate::http) fn remove_by_ids(call: &Call<'_>, answer: Reply) -> Result<Step> {
    let (ids, by) = (ids(call)?.ok_or_else(|| missing("ids", "List"))?, publisher(call)?);
    slowly(call, move |app, admitted| {
        let found = search::by_ids(app, admitted, Action::Write, ids.into_iter())?;
        let (app, keys) = (app.clone(), found.into_values().map(|(key, _)| key).collect());
        Ok(Step::Wait(Box::pin(async move { publish::remove(&app, &by, keys).await.map(|()| Step::Answer(answer)) })))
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

fn no_namespace(call: &Call<'_>) -> Result<Step> {
    call.admitted()?.require_current().and_then(|()| refuse(NO_NAMESPACE))
}

/// Returns the namespace in the parameter `name`, or `None` if nothing may be copied there. As in Nacos, somebody
/// must have created it.
fn target(call: &Call<'_>, name: &str) -> Option<String> {
    let namespace = Key::namespace_of(call.params.raw(name).unwrap_or_default()).ok();
    namespace.filter(|namespace| namespaces::exists(call.app, namespace)).map(str::to_owned)
}

fn refuse((code, message): (u32, &str)) -> Result<Step> {
    Step::json(wrapped::object(code, Some(message), br#"{"succCount":0}"#))
}

/// Publishes the archive in the field `file`.
pub(super) fn import(call: &Call<'_>) -> Result<Step> {
    let condition = policy(call)?;
    let Some(archive) = params::uploaded_file(call.body, call.headers.get(CONTENT_TYPE), "file")? else {
        return Step::json(wrapped::object(NO_DATA.0, Some(NO_DATA.1), b"{}"));
    };
    let Some(namespace) = target(call, "namespace") else { return no_namespace(call) };
    let message = if call.is_like_2() { "import success" } else { IMPORTED };
    wait(call, |app, by| async move {
        report(&transfer::import(&app, &by, &namespace, archive, condition.clone()).await?, &condition, message)
    })
}

/// Copies the configurations that the body names into the namespace `tenant`.
pub(super) fn clone(call: &Call<'_>) -> Result<Step> {
    let (condition, by) = (policy(call)?, publisher(call)?);
    call.present("tenant")?;
    let originals = configuration::originals(call.body)?;
    if originals.is_empty() {
        return refuse(NOTHING_CHOSEN);
    }
    let Some(namespace) = target(call, "tenant") else { return no_namespace(call) };
    slowly(call, move |app, admitted| {
        let (app, copies) = (app.clone(), publish::copies(app, admitted, &namespace, &originals)?);
        let keys: Vec<Key> = copies.iter().map(|copy| copy.key.clone()).collect();
        if keys.is_empty() {
            return refuse(NO_DATA);
        }
        Ok(Step::Wait(Box::pin(async move {
            let taken = publish::clone(&app, &by, copies, condition.clone()).await?;
            report(&Transfer { keys, taken, unrecognized: Vec::new() }, &condition, CLONED)
        })))
    })
}

/// Says what was published and what was not. After an abort, the taken keys have failed and all others are skipped.
fn report(Transfer { keys, taken, unrecognized }: &Transfer, condition: &Condition, message: &str) -> Result<Step> {
    if keys.is_empty() {
        return refuse(NO_DATA);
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
    Step::json(wrapped::object(200, Some(message), &json::to_vec(&Value::Object(data))))
}
