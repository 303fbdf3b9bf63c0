//! Handles requests to `/v1/core/ops`, which set log levels and make snapshots of the Raft group
//! (`spec/operator-api.md` 5.6).

use serde_json::{Map, Value};

use crate::api::members::{GROUP, make_snapshot};
use crate::error::{Error, Result};
use crate::http::call::{Call, Step};
use crate::http::reply::Reply;
use crate::telemetry::levels;
use crate::wire::bounds::check_row_text;
use crate::wire::wrapped;

/// Handles `PUT log`: sets the log level of a part of the program. As in Nacos, the answer is the text `200`.
pub(crate) fn log(call: &Call<'_>) -> Result<Step> {
    levels::set_core(call.present("logName")?, call.present("logLevel")?);
    Ok(Step::Answer(Reply::text("200")))
}

/// Handles `GET idInfo`: answers with the ID generators of the configuration service. nacre has none, because it
/// derives its numbers from keys and times.
pub(crate) fn id_info(_: &Call<'_>) -> Result<Step> {
    Step::json(wrapped::success(b"{}"))
}

/// Handles `POST raft`: carries out a command for the Raft group. The only command is `{"command": "doSnapshot"}`.
/// Nacos also has commands to change the members and the leader. nacre needs none, because the group follows the list
/// of members and elects its leader by itself.
pub(crate) fn raft(call: &Call<'_>) -> Result<Step> {
    check_row_text("a command", call.body)?;
    let unreadable = |fault| Error::Refused(format!("the command is not readable: {fault}"));
    let request: Map<String, Value> = serde_json::from_slice(call.body).map_err(unreadable)?;
    if request.is_empty() {
        return Step::json(wrapped::success(b"null"));
    }
    let text = |name: &str| request.get(name).and_then(Value::as_str);
    if let Err(error) = check_snapshot(call, text("groupId"), text("command").unwrap_or_default()) {
        return Step::json(wrapped::failed(error.message()));
    }
    let (app, admitted) = (call.app.clone(), call.admitted()?.clone());
    Ok(Step::Wait(Box::pin(async move {
        Step::json(match make_snapshot(&app, &admitted).await {
            Ok(()) => wrapped::success(b"null"),
            Err(error) => wrapped::failed(&error.to_string()),
        })
    })))
}

/// Fails unless `command` asks for a snapshot of the group of this node.
pub(in crate::http) fn check_snapshot(call: &Call<'_>, group: Option<&str>, command: &str) -> Result<()> {
    if let Some(other) = group.filter(|name| *name != GROUP) {
        return Err(Error::Input(format!("not this raft group : {other}")));
    }
    if !call.app.has_group() {
        return Err(Error::Input("this node stands alone and has no raft group".into()));
    }
    if command != "doSnapshot" {
        return Err(Error::Input(format!(
            "Not support command : {command} (there is doSnapshot; the group follows the list of members)"
        )));
    }
    Ok(())
}
