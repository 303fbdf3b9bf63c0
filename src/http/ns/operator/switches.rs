//! Handles requests to `/v1/ns/operator/switches`, which show and change the switches (`spec/operator-api.md` 1.6 and
//! 2). Switches are settings for the whole cluster that an operator can change while it runs.

use crate::error::Result;
use crate::http::call::{Call, Step};
use crate::http::reply::Reply;
use crate::model::command::{Command, SwitchChange};
use crate::wire::switches;

/// Handles `GET switches`: answers with all switches, which are settings for the whole cluster.
pub fn show(call: &Call<'_>) -> Result<Step> {
    Step::json(switches::json(call.switches))
}

/// Handles `PUT switches`: changes a switch, which is a setting for the whole cluster. The parameter `entry` contains
/// the name of the switch. With `entry=batch` the request replaces all switches at once.
pub fn change(call: &Call<'_>) -> Result<Step> {
    command(call)?.map_or_else(|| Ok(Step::Answer(Reply::ok())), Step::write)
}

/// Reads the change that a request asks for. Returns `None` if it names no switch.
pub(in crate::http) fn command(call: &Call<'_>) -> Result<Option<Command>> {
    let debug = call.boolean("debug", false)?;
    let (entry, value) = (call.present("entry")?, call.present("value")?);
    Ok(switches::parse(entry, value)?.map(|switch| Command::Switch(SwitchChange { switch, debug })))
}
