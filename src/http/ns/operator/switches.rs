//! Handles `/v1/ns/operator/switches`, which shows and changes the switches (`spec/operator-api.md` 1.6 and 2).

use crate::api::members::change_switch;
use crate::error::Result;
use crate::http::call::{Call, Step};
use crate::http::change::ok;
use crate::http::reply::Reply;
use crate::model::command::SwitchChange;
use crate::wire::switches;

/// Handles `GET switches`: answers with all switches, which are settings for the whole cluster.
pub(crate) fn show(call: &Call<'_>) -> Result<Step> {
    Step::json(switches::json(call.switches))
}

/// Handles `PUT switches`: changes a switch, which is a setting for the whole cluster. The parameter `entry` contains
/// the name of the switch. With `entry=batch` the request replaces all switches at once.
pub(crate) fn change(call: &Call<'_>) -> Result<Step> {
    Ok(write(call)?.unwrap_or(Step::Answer(Reply::ok())))
}

/// Makes the change that a request asks for. Returns `None` if it names no switch.
pub(in crate::http) fn write(call: &Call<'_>) -> Result<Option<Step>> {
    let debug = call.boolean("debug", false)?;
    let (entry, value) = (call.present("entry")?, call.present("value")?);
    let Some(switch) = switches::parse(entry, value)? else { return Ok(None) };
    call.change(|app, by| async move { change_switch(&app, &by, SwitchChange { switch, debug }).await.map(ok) })
        .map(Some)
}
