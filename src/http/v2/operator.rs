//! Handles requests for the switches and the metrics, below `/v2/ns/operator` and `/v3/admin/ns/ops`.

use super::clients::{api_of, with_counts};
use super::instance::flag;
use super::{answer, confirm};
use crate::error::Result;
use crate::http::call::{Call, Step};
use crate::http::ns::operator;
use crate::http::reply::Reply;
use crate::telemetry::host;
use crate::wire::clients::{Machine, Metrics};
use crate::wire::v2::Api;
use crate::wire::{json, switches};

/// Handles `GET switches`: answers with all switches.
pub(in crate::http) fn switches(call: &Call<'_>) -> Result<Step> {
    let print = if call.route.path.starts_with("/v3/") { switches::json_for_3 } else { switches::json };
    answer(&print(&call.app.switches()))
}

/// Handles `PUT switches`: changes a switch.
pub(in crate::http) fn change_switch(call: &Call<'_>) -> Result<Step> {
    confirm(call, &["entry", "value"], operator::switches::change)
}

/// Handles `GET metrics`: answers with the status of this node. With `onlyStatus=false` it adds the numbers of
/// services, instances and clients.
pub(in crate::http) fn metrics(call: &Call<'_>) -> Result<Step> {
    let status = call.app.status(call.switches).name();
    let api = api_of(call);
    if flag(call, "onlyStatus")?.unwrap_or(true) {
        return answer(&json::to_vec(&Metrics { status, counts: None, machine: None }));
    }
    with_counts(call, move |counts| {
        let load = (api == Api::V2).then(host::read);
        let machine = load.map(|host| Machine { cpu: host.cpu.unwrap_or_default(), load: host.load, mem: host.memory });
        Reply::success(&json::to_vec(&Metrics { status, counts: Some(counts), machine }))
    })
}
