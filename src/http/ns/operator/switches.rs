//! Handles `/v1/ns/operator/switches`, which shows and changes the switches (`spec/operator-api.md` 1.6 and 2).

use crate::api::members::change_switch;
use crate::error::Result;
use crate::http::call::{Call, Step};
use crate::http::change::ok;
use crate::wire::switches;

/// Handles `GET switches`: answers with all switches, which are settings for the whole cluster.
pub(crate) fn show(call: &Call<'_>) -> Result<Step> {
    // The switches in `call` were read when the request arrived, before this member had caught up with the leader.
    Step::json(switches::json(&call.app.switches()))
}

/// Handles `PUT switches`: changes a switch, which is a setting for the whole cluster. The parameter `entry` contains
/// the name of the switch. With `entry=batch` the request replaces all switches at once.
pub(crate) fn change(call: &Call<'_>) -> Result<Step> {
    let debug = call.boolean("debug", false)?;
    let (entry, value) = (call.present("entry")?.to_owned(), call.present("value")?.to_owned());
    call.change(|app, by| async move { change_switch(&app, &by, (&entry, &value), debug).await.map(ok) })
}
