//! Handles the requests below `/v3/admin` that are about the node itself: its log levels, its Raft group and its list
//! of members (`spec/config-service-2x.md` 7).

use serde_json::{Map, Value};

use crate::api::members::make_snapshot;
use crate::error::{Error, Result};
use crate::http::call::{Call, Step};
use crate::http::core::{cluster, ops};
use crate::http::v2::{answer, handle, missing_parameter};
use crate::settings::Lookup;
use crate::telemetry::levels::{self, Logger};
use crate::wire::bounds::check_row_text;
use crate::wire::json;

/// Returns a parameter, or else the field with this name in a JSON body. Below `/core/ops`, Nacos reads such a body,
/// but its maintainer client sends a form.
fn field(call: &Call<'_>, name: &str) -> Result<Option<String>> {
    if !call.body.trim_ascii_start().starts_with(b"{") || call.params.given(name).is_some() {
        return Ok(call.params.given(name).map(str::to_owned));
    }
    check_row_text("the body", call.body)?;
    let unreadable = |fault| Error::Input(format!("the body is no JSON object: {fault}"));
    let fields: Map<String, Value> = serde_json::from_slice(call.body).map_err(unreadable)?;
    Ok(fields.get(name).and_then(Value::as_str).filter(|text| !text.is_empty()).map(str::to_owned))
}

/// Sets the level of the one of `loggers` that the request names, and answers with `data`.
fn set_level(call: &Call<'_>, loggers: &[Logger], data: &[u8]) -> Result<Step> {
    let Some(name) = field(call, "logName")? else { return Ok(missing_parameter("logName")) };
    let Some(level) = field(call, "logLevel")? else { return Ok(missing_parameter("logLevel")) };
    levels::set_known(loggers, &name, &level)?;
    answer(data)
}

/// Handles `PUT ns/ops/log`.
pub(in crate::http) fn naming_log(call: &Call<'_>) -> Result<Step> {
    set_level(call, &levels::naming(), super::OK)
}

/// Handles `PUT cs/ops/log`.
pub(in crate::http) fn configurations_log(call: &Call<'_>) -> Result<Step> {
    set_level(call, &[levels::configurations()], super::OK)
}

/// Handles `PUT core/ops/log`.
pub(in crate::http) fn core_log(call: &Call<'_>) -> Result<Step> {
    set_level(call, &levels::core(), b"null")
}

/// Handles `POST cs/ops/localCache`, by which Nacos reloads its cache from its database. A node has no such cache, so
/// it has done the same as soon as it has caught up with its cluster.
pub(in crate::http) fn catch_up(call: &Call<'_>) -> Result<Step> {
    call.admitted()?.require_current()?;
    answer(&json::to_vec("this node serves the current configurations"))
}

/// Handles `GET core/ops/ids`. The list is empty, because nacre derives its numbers from keys and times.
pub(in crate::http) fn id_generators(_: &Call<'_>) -> Result<Step> {
    answer(b"[]")
}

/// Handles `POST core/ops/raft`, like [`ops::raft`].
pub(in crate::http) fn raft(call: &Call<'_>) -> Result<Step> {
    let Some(command) = field(call, "command")? else { return Ok(missing_parameter("command")) };
    ops::check_snapshot(call, field(call, "groupId")?.as_deref(), &command)?;
    let (app, admitted) = (call.app.clone(), call.admitted()?.clone());
    Ok(Step::Wait(Box::pin(async move { make_snapshot(&app, &admitted).await.and_then(|()| answer(b"null")) })))
}

/// Handles `PUT core/cluster/lookup`, like [`cluster::switch_lookup`].
pub(in crate::http) fn switch_lookup(call: &Call<'_>) -> Result<Step> {
    handle(call, &["type"], |call| {
        let unknown = || Error::Input("type must be file or address-server".into());
        let switched = cluster::switch_to(call, Lookup::parse(call.present("type")?).ok_or_else(unknown)?);
        Ok(Step::Wait(Box::pin(async move { switched.await.and_then(|()| answer(b"true")) })))
    })
}
