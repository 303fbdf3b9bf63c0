//! Handles requests to the HTTP API of Nacos 3.x (`spec/grpc.md` 9).
//!
//! Programs without a Nacos client register their instances by requests to `/v3/client/ns/instance`, and read
//! configurations at `/v3/client/cs/config`. Clients and probes ask for the state of this node below
//! `/v3/admin/core/state`. The rest of `/v3/admin` is for the tools of operators, and `/v3/console` offers a part of it
//! under other names. The answers have the same form as in [`v2`], which also has the handlers for namespaces and
//! members.

pub(super) mod configurations;

use std::collections::BTreeMap;

pub(super) mod details;
pub(super) mod naming;
pub(super) mod operator;
pub(super) mod server;
pub(super) mod transfer;

use super::call::{Call, Step};
use super::console::{NACOS_VERSION, startup_mode};
use super::ns::instance;
use super::paging::ListPage;
use super::reply::{Failure, Reply};
use super::v2::instance::ADDRESS;
use super::{cs, v2};
use crate::api::accounts::outsiders;
use crate::api::configurations::texts::Form;
use crate::api::instances::lists::ListForm;
use crate::auth::Area;
use crate::error::Result;
use crate::wire::answer::Envelope;
use crate::wire::grpc::configuration::before_text_over_http;
use crate::wire::{json, wrapped};

/// The answer to a successful request that has no other result.
const OK: &[u8] = b"\"ok\"";

/// The number of items on a page if a request names none, as in Nacos.
const PAGE_SIZE: i32 = 100;

/// Returns the number and the size of the page that a request asks for. Both parameters are optional.
pub(super) fn place(call: &Call<'_>) -> Result<(usize, usize)> {
    ListPage::<()>::place(call.integer_or("pageNo", 1)?, call.integer_or("pageSize", PAGE_SIZE)?)
}

/// Handles `POST /v3/client/ns/instance`: registers an instance. With the parameter `heartBeat=true`, the request is a
/// heartbeat instead. It only renews an instance that is registered already.
pub(crate) fn register(call: &Call<'_>) -> Result<Step> {
    if !call.is_beat() {
        return v2::instance::register(call);
    }
    v2::handle(call, &ADDRESS, |call| {
        let (named, ip, port) = (call.service()?, call.ip()?, call.integer("port")?);
        let step = instance::beat_known(call, &named, (call.cluster(), ip, port), call.search(), None, |_| {
            Reply::success(OK)
        })?;
        let unknown = || Reply::failure(Failure::UnknownBeat, "the instance has to be registered first");
        Ok(step.unwrap_or_else(|| Step::Answer(unknown())))
    })
}

/// Handles `GET /v3/client/ns/instance/list`: answers with the instances of a service. If the service doesn't exist,
/// the list is empty. A request without `clusterName` is about all clusters.
pub(crate) fn list(call: &Call<'_>) -> Result<Step> {
    v2::handle(call, &["serviceName"], |call| v2::instance::list_of(call, ListForm::V3))
}

/// Handles `GET /v3/client/cs/config`: answers with a text and what a query over gRPC says about it. As in Nacos, a
/// missing text has the status 200.
pub(super) fn configuration(call: &Call<'_>) -> Result<Step> {
    let missing = || Reply::json(wrapped::object(20_004, Some("resource not found"), b"null")).never_stored();
    v2::configuration::with_key(call, ("groupName", &[]), |key| {
        let form = |found: &_| Form::Json(Envelope::success().within(&before_text_over_http(found)));
        cs::read_then(call, key, form, missing, |_, body| Reply::json(body).never_stored())
    })
}

/// Handles `GET /v3/admin/core/state`: answers with facts about this node. As in Nacos, all values are texts.
pub(super) fn state(call: &Call<'_>) -> Result<Step> {
    v2::answer(&json::to_vec(&facts(call)))
}

fn facts(call: &Call<'_>) -> BTreeMap<&'static str, Option<String>> {
    BTreeMap::from([
        ("version", Some(NACOS_VERSION.to_owned())),
        ("startup_mode", Some(startup_mode(call).to_owned())),
        ("function_mode", call.app.function_mode.clone()),
        ("auth_enabled", Some(call.app.auth.guards(Area::Admin).to_string())),
        ("auth_system_type", Some(outsiders::system_type(call.app).to_owned())),
    ])
}

/// Handles `GET /v3/admin/core/state/liveness`: answers with the code 0 as long as the process can answer at all. Java
/// clients send this request while they have no gRPC connection.
pub(crate) fn liveness(_: &Call<'_>) -> Result<Step> {
    v2::answer(OK)
}

/// Handles `GET /v3/admin/core/state/readiness`: answers with the code 0 if this node is ready for clients, and
/// otherwise with the [reason](crate::api::App::unready). In Nacos, the HTTP status is 200 in both cases. Here it is
/// 500 while the node isn't ready, because most probes only look at the status.
pub(crate) fn readiness(call: &Call<'_>) -> Result<Step> {
    match call.app.unready() {
        None => v2::answer(OK),
        Some(reason) => Ok(Step::Answer(Reply::failure(Failure::Server, &reason))),
    }
}

#[cfg(test)]
mod tests;
