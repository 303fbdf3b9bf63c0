//! Handles `/v1/status` and the routes below `/v1/inventory`, which only nacre has.

use serde::Serialize;

use super::call::{Call, Step, group};
use crate::api::inventory::{self, Scope};
use crate::api::services::EVERY_GROUP;
use crate::api::survey::{self, Question};
use crate::api::{self, Admitted, App};
use crate::error::Result;
use crate::model::journal::{Kind, Subject};
use crate::wire::answer::print;

/// Answers with the result of slow `work` as JSON.
pub(super) fn answer<T: Serialize>(
    call: &Call<'_>,
    work: impl FnOnce(&App, &Admitted) -> Result<T> + Send + 'static,
) -> Result<Step> {
    let (app, admitted) = (call.app.clone(), call.admitted()?.clone());
    Ok(Step::Blocking(Box::new(move || Step::json(print(&work(&app, &admitted)?)?))))
}

/// Reads the same parameters as the check of the rights.
fn scope(call: &Call<'_>) -> Scope {
    let group = Some(group(&call.params)).filter(|group| *group != EVERY_GROUP);
    Scope { namespace: call.namespace().to_owned(), group: group.map(str::to_owned) }
}

pub(super) fn port(call: &Call<'_>) -> Result<Option<i32>> {
    call.params.given("port").map(|_| call.integer("port")).transpose()
}

/// Handles `GET /v1/status`.
pub(super) fn status(call: &Call<'_>) -> Result<Step> {
    let namespace = call.params.given("namespaceId").map(str::to_owned);
    answer(call, move |app, admitted| Ok(api::status::of(app, admitted, namespace.as_deref())))
}

/// Handles `GET /v1/inventory/services`.
pub(super) fn services(call: &Call<'_>) -> Result<Step> {
    let scope = scope(call);
    answer(call, move |app, admitted| inventory::list(app, admitted, &scope))
}

/// Handles `GET /v1/inventory/instances`, which finds those at `ip`, and at `port` if that is given.
pub(super) fn instances(call: &Call<'_>) -> Result<Step> {
    let (scope, host) = (scope(call), call.ip()?.to_owned());
    let port = port(call)?;
    answer(call, move |app, admitted| inventory::at(app, admitted, &scope, &host, port))
}

/// Handles `GET /v1/inventory/service`. The answer is `null` if there is no such service.
pub(super) fn service(call: &Call<'_>) -> Result<Step> {
    let (app, admitted, key) = (call.app.clone(), call.admitted()?.clone(), call.service()?.key());
    Ok(Step::Wait(Box::pin(async move {
        let replies = survey::ask(&app, &admitted, Question::Subscribers(key.clone())).await;
        let describe = move || Step::json(print(&inventory::service(&app, &admitted, &key, replies)?)?);
        Ok(Step::Blocking(Box::new(describe)))
    })))
}

/// Handles `GET /v1/inventory/near`, which says what exists in place of a `dataId` or a `serviceName`, or which
/// service has an instance at `ip` and `port`. Otherwise the answer is `null`.
pub(super) fn near(call: &Call<'_>) -> Result<Step> {
    if let Some(host) = call.params.given("ip").map(str::to_owned) {
        let (namespace, port) = (call.namespace().to_owned(), port(call)?);
        return answer(call, move |app, admitted| Ok(inventory::service_at(app, admitted, &namespace, &host, port)));
    }
    let asked = match call.params.given("dataId") {
        Some(data_id) => Subject {
            namespace: call.namespace().to_owned(),
            group: group(&call.params).to_owned(),
            ..Subject::named(Kind::Configuration, data_id)
        },
        None => Subject::of_service(Kind::Service, &call.service()?.key()),
    };
    answer(call, move |app, admitted| Ok(inventory::near(app, admitted, &asked)))
}
