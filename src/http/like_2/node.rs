//! Handles the requests about the node itself in which Nacos 2 differs.

use crate::api::accounts::outsiders;
use crate::api::services;
use crate::auth::Area;
use crate::error::Result;
use crate::http::call::{Call, Step};
use crate::http::console::startup_mode;
use crate::http::reply::Reply;
use crate::http::v2::clients::with_counts;
use crate::telemetry::host;
use crate::wire::clients::{Machine, Metrics};
use crate::wire::like_2::{self as shape, State};
use crate::wire::{json, number};

/// Handles `GET /v1/console/server/state`.
pub(in crate::http) fn state(call: &Call<'_>) -> Result<Step> {
    let app = call.app;
    Step::json(shape::state(&State {
        startup_mode: startup_mode(call),
        function_mode: app.function_mode.as_deref(),
        port: app.port,
        has_logins: app.auth.is_enabled(),
        system_type: outsiders::system_type(app),
        has_login_page: app.auth.guards(Area::Console),
        history_days: app.configurations.settings.history_days,
    }))
}

/// Handles `GET /v1/ns/operator/metrics`: answers with the status, and with `onlyStatus=false` also with figures.
pub(in crate::http) fn metrics(call: &Call<'_>) -> Result<Step> {
    let (status, app) = (call.app.status(call.switches).name(), call.app.clone());
    if call.params.given("onlyStatus").is_none_or(number::strict_bool) {
        return Step::json(json::to_vec(&Metrics { status, counts: None, machine: None }));
    }
    with_counts(call, move |counts| {
        let host = host::read();
        let machine = Machine { cpu: host.cpu.unwrap_or_default(), load: host.load, mem: host.memory };
        let metrics = Metrics { status, counts: Some(counts), machine: Some(machine) };
        Reply::json(shape::metrics(&metrics, services::count_owned(&app).instances))
    })
}
