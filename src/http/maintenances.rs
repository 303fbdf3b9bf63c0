//! Handles the routes at and below `/v1/maintenances`, which only nacre has.

use super::call::{Call, Step};
use super::inventory::{answer, port};
use crate::api::configurations::change_sets::parse;
use crate::api::maintenances::{self, Beginning, Scope, spread};
use crate::error::{Error, Result};
use crate::model::maintenance::Endpoint;
use crate::wire::inventory::Name;
use crate::wire::json;

/// As the value of `namespaceId` or `groupName`, this stands for all.
const ALL: &str = "*";

/// Reads the same parameters as the check of the rights. Without a group, all groups are meant.
fn scope(call: &Call<'_>) -> Result<Scope> {
    if call.params.given("serviceName").is_some() {
        return Ok(Scope::Service(call.service()?.key()));
    }
    let named = |name: Option<&str>| name.filter(|name| *name != ALL).map(str::to_owned);
    Ok(Scope::Group { namespace: named(Some(call.namespace())), group: named(call.params.given("groupName")) })
}

fn endpoint(call: &Call<'_>) -> Result<Endpoint> {
    Ok(Endpoint::new(call.ip()?, port(call)?))
}

/// Handles `GET /v1/maintenances`: lists those of one namespace, or of all.
pub(super) fn list(call: &Call<'_>) -> Result<Step> {
    let namespace = call.params.given("namespaceId").filter(|id| *id != ALL).map(str::to_owned);
    answer(call, move |app, admitted| Ok(maintenances::list(app, admitted, namespace.as_deref())))
}

/// Handles `GET /v1/maintenances/site`: describes the instances and maintenances at `ip`, and at `port` if that is given.
pub(super) fn site(call: &Call<'_>) -> Result<Step> {
    let (scope, endpoint) = (scope(call)?, endpoint(call)?);
    answer(call, move |app, admitted| maintenances::site(app, admitted, &scope, &endpoint))
}

/// Handles `POST /v1/maintenances`, with the optional parameters `reason` and `keepLast`.
pub(super) fn begin(call: &Call<'_>) -> Result<Step> {
    let place = (scope(call)?, endpoint(call)?);
    let reason = call.params.given("reason").unwrap_or_default().trim().to_owned();
    let beginning = Beginning { reason, keeps_last: call.boolean("keepLast", false)? };
    call.change(
        |app, by| async move { Step::json(json::to_vec(&maintenances::begin(&app, &by, place, beginning).await?)) },
    )
}

/// Handles `DELETE /v1/maintenances`. With `backWithinMs`, it spares those whose instances are not back.
pub(super) fn end(call: &Call<'_>) -> Result<Step> {
    let place = (scope(call)?, endpoint(call)?);
    let wrong = |_| Error::Input("backWithinMs must be a number of milliseconds".into());
    let waited_ms = call.params.given("backWithinMs").map(str::parse).transpose().map_err(wrong)?;
    call.change(
        |app, by| async move { Step::json(json::to_vec(&maintenances::end(&app, &by, place, waited_ms).await?)) },
    )
}

/// Handles `POST /v1/maintenances/audience`: says whether the subscribers of the services in the body know that the
/// address is offline.
pub(super) fn audience(call: &Call<'_>) -> Result<Step> {
    let names: Vec<Name> = parse(call.body)?;
    let services = names.iter().map(Name::key).collect();
    let endpoint = endpoint(call)?;
    call.change(|app, by| async move {
        let replies = spread::ask(&app, &by, services, endpoint).await?;
        Ok(Step::Blocking(Box::new(move || Step::json(json::to_vec(&spread::judge(&app, &by, replies))))))
    })
}
