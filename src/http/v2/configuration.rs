//! Handles requests to `/v2/cs`, the configuration API of Nacos 2.x (`spec/config-service-2x.md` 6).

use crate::api::configurations::search::{self, Query};
use crate::api::configurations::texts::Form;
use crate::error::{Error, Result};
use crate::http::call::{Call, Step};
use crate::http::cs::{self, history};
use crate::http::reply::{Failure, Reply};
use crate::model::configuration::{IllegalName, Key};
use crate::wire::answer::Envelope;
use crate::wire::configuration::{self, Api, admin};

/// Answers a request by `handler`, if it has the names of a configuration and the further parameters `required`.
/// `group` is the name of the parameter with the group.
pub(in crate::http) fn with_key(
    call: &Call<'_>,
    (group, required): (&str, &[&str]),
    handler: impl FnOnce(Key) -> Result<Step>,
) -> Result<Step> {
    if let Some(refusal) = super::lacks(call, &["dataId", group]).or_else(|| super::lacks(call, required)) {
        return Ok(refusal);
    }
    let name = |name| call.params.get(name).unwrap_or_default();
    match Key::new(name("namespaceId"), name(group), name("dataId")) {
        Ok(key) => handler(key),
        // Nacos refuses an illegal name before it knows of the envelope.
        Err(IllegalName::Tenant(text) | IllegalName::Other(text)) => {
            Ok(Step::Answer(Reply::error(&Error::Input(text))))
        }
    }
}

/// Handles `GET /v2/cs/config`.
pub(in crate::http) fn read(call: &Call<'_>) -> Result<Step> {
    let missing = || Reply::failure(Failure::NotFound, "config data not exist").never_stored();
    with_key(call, ("group", &[]), |key| {
        cs::read_then(
            call,
            key,
            |_| Form::Json(Envelope::success()),
            missing,
            |_, body| Reply::json(body).never_stored(),
        )
    })
}

/// Handles `POST /v2/cs/config`.
pub(in crate::http) fn publish(call: &Call<'_>) -> Result<Step> {
    with_key(call, ("group", &["content"]), |key| cs::publish_then(call, key, Reply::success(b"true")))
}

/// Handles `DELETE /v2/cs/config`.
pub(in crate::http) fn remove(call: &Call<'_>) -> Result<Step> {
    with_key(call, ("group", &[]), |key| cs::remove_then(call, key, Reply::success(b"true")))
}

/// Handles `GET /v2/cs/history/list`.
pub(in crate::http) fn history(call: &Call<'_>) -> Result<Step> {
    with_key(call, ("group", &[]), |key| history::list(call, Api::V2, key))
}

/// Handles `GET /v2/cs/history`.
pub(in crate::http) fn revision(call: &Call<'_>) -> Result<Step> {
    with_key(call, ("group", &["nid"]), |key| history::one(call, Api::V2, key))
}

/// Handles `GET /v2/cs/history/previous`.
pub(in crate::http) fn previous(call: &Call<'_>) -> Result<Step> {
    with_key(call, ("group", &["id"]), |key| history::previous(call, Api::V2, key))
}

/// Handles `GET /v2/cs/history/configs` and its twin in Nacos 3.x: answers with all configurations of a namespace,
/// without their texts.
pub(in crate::http) fn of_namespace(call: &Call<'_>, api: Api) -> Result<Step> {
    let Some(tenant) = call.params.get("namespaceId") else {
        return Ok(super::missing_parameter("namespaceId"));
    };
    let query = Query { tenant: tenant.to_owned(), ..Query::default() };
    cs::search::slowly(call, move |app, admitted| {
        let found = search::search(app, admitted, &query)?;
        Ok(Step::Answer(if api == Api::V3 {
            Reply::printed(&found.iter().map(|(key, one)| admin::Basic::of(key, one)).collect::<Vec<_>>())?
        } else {
            Reply::printed(&found.iter().map(|(key, one)| configuration::listed(key, one)).collect::<Vec<_>>())?
        }))
    })
}
