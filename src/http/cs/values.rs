//! Handles the routes at and below `/v1/cs/values`, which only nacre has.

use super::variants::key;
use super::{private_json, publication, publisher, wait};
use crate::api::configurations::publish::{Checks, Publisher};
use crate::api::configurations::{self, change_sets};
use crate::api::values::{browse, change, reseal};
use crate::error::{Error, Result};
use crate::http::aim;
use crate::http::call::{Call, Step};
use crate::wire::json;
use crate::wire::values::Setting;

/// Handles `GET /v1/cs/values`: lists those that hold in a namespace, or with `*` the shared ones.
pub(in crate::http) fn list(call: &Call<'_>) -> Result<Step> {
    let namespace = aim::named(call)?.unwrap_or_default();
    wait(call, |app, by| async move {
        Ok(Step::Blocking(Box::new(move || private_json(json::to_vec(&browse::list(&app, &by.admitted, &namespace)?)))))
    })
}

/// Handles `POST /v1/cs/values`, whose body is a [`Setting`].
pub(in crate::http) fn set(call: &Call<'_>) -> Result<Step> {
    // Such parameters would be passed over, and the text would go into the public namespace as a plain value.
    if aim::named(call)?.is_some() || call.params.given("secret").is_some() {
        return Err(Error::Input("namespaceId and secret belong into the JSON of the body".into()));
    }
    let setting: Setting = change_sets::parse(call.body)?;
    let by = publisher(call)?;
    let by = if setting.force { Publisher { checks: Checks::Forced, ..by } } else { by };
    wait(call, |app, _| async move { Step::json(json::to_vec(&change::set(&app, &by, &setting).await?)) })
}

/// Handles `DELETE /v1/cs/values`: answers whether there was such a value.
pub(in crate::http) fn remove(call: &Call<'_>) -> Result<Step> {
    let (namespace, name) = (aim::named(call)?.unwrap_or_default(), call.present("name")?.to_owned());
    wait(call, |app, by| async move { Step::json(json::to_vec(&change::remove(&app, &by, &namespace, &name).await?)) })
}

/// Handles `POST /v1/cs/values/undo`.
pub(in crate::http) fn undo(call: &Call<'_>) -> Result<Step> {
    let (namespace, name) = (aim::named(call)?.unwrap_or_default(), call.present("name")?.to_owned());
    wait(call, |app, by| async move { Step::json(json::to_vec(&change::undo(&app, &by, &namespace, &name).await?)) })
}

/// Handles `POST /v1/cs/values/reseal`.
pub(in crate::http) fn reseal(call: &Call<'_>) -> Result<Step> {
    if aim::named(call)?.is_some() {
        return Err(Error::Input("this covers the secrets of all namespaces; name none".into()));
    }
    wait(call, |app, by| async move { Step::json(json::to_vec(&reseal::all(&app, &by).await?)) })
}

/// Handles `POST /v1/cs/values/review`, which has the parameters of a publication.
pub(in crate::http) fn review(call: &Call<'_>) -> Result<Step> {
    let publication = publication(call, key(call)?)?;
    wait(call, |app, by| async move { private_json(json::to_vec(&browse::review(&app, &by, publication).await?)) })
}

/// Handles `GET /v1/cs/values/filled`: answers with a filled text whose secrets are masked, or with `null`.
pub(in crate::http) fn filled(call: &Call<'_>) -> Result<Step> {
    let key = key(call)?;
    wait(call, |app, by| async move {
        let Some(found) = configurations::current(&app, &by.admitted, &key)? else { return Step::json("null") };
        Ok(Step::Blocking(Box::new(move || {
            let (kind, md5) = (found.content.kind.name(), found.content.text.md5.hex());
            let content = browse::masked(&app, &key, &found)?;
            private_json(json::to_vec(&serde_json::json!({ "type": kind, "md5": md5, "content": content })))
        })))
    })
}
