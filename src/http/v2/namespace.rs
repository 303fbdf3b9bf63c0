//! Handles requests to `/v2/console/namespace`, `/v3/admin/core/namespace` and `/v3/console/core/namespace`, which take
//! nearly the same parameters (`spec/config-service-2x.md` 6, 7 and 9). A member first catches up with its cluster, so a
//! script can read at one member what it has just changed at another.

use super::{answer, lacks, missing_parameter};
use crate::api::namespaces::{self, Sight};
use crate::error::Result;
use crate::http::call::{Call, Step};
use crate::http::cs::search::slowly;
use crate::http::reply::Reply;
use crate::model::DEFAULT_NAMESPACE;
use crate::model::command::LabelText;
use crate::wire::configuration::Api;
use crate::wire::{json, namespace};

const ID: &str = "namespaceId";
/// The console API of Nacos 3 has this name for the ID of a new namespace.
const CUSTOM_ID: &str = "customNamespaceId";
const NAME: &str = "namespaceName";

/// Answers a request by `handler`, if it has the parameter `namespaceId`. The ID is `None` if it is blank.
fn with_id(call: &Call<'_>, handler: impl FnOnce(Option<&str>) -> Result<Step>) -> Result<Step> {
    if call.params.raw(ID).is_none() {
        return Ok(missing_parameter(ID));
    }
    handler(call.params.given(ID))
}

/// Answers a request by `handler`, if it has a valid name and description.
fn with_label(call: &Call<'_>, handler: impl FnOnce(LabelText) -> Result<Step>) -> Result<Step> {
    if let Some(refusal) = lacks(call, &[NAME]) {
        return Ok(refusal);
    }
    handler(namespaces::label(call.present(NAME)?, call.params.raw("namespaceDesc"))?)
}

/// Handles `GET list`: answers with the public namespace and all that somebody has created.
pub(in crate::http) fn list(call: &Call<'_>, api: Api) -> Result<Step> {
    slowly(call, move |app, admitted| {
        let sight = Sight::of(app, admitted);
        let (labels, count) = (sight.all(), sight.configuration_counts());
        answer(&namespace::list_since_2x(api, labels.iter().map(|(id, label)| (&**id, label)), count))
    })
}

/// Handles `GET`: answers with one namespace.
pub(in crate::http) fn show(call: &Call<'_>, api: Api) -> Result<Step> {
    with_id(call, |id| {
        let id = id.unwrap_or(DEFAULT_NAMESPACE).to_owned();
        slowly(call, move |app, admitted| {
            let sight = Sight::of(app, admitted);
            let label = sight.find(&id);
            if label.is_none() && id != DEFAULT_NAMESPACE {
                return Ok(Step::Answer(Reply::unknown_namespace(&format!("the namespace {id} doesn't exist"))));
            }
            let (created, count) = (label.as_ref().map(|label| (&*id, label)), sight.configuration_counts());
            answer(&json::to_vec(&namespace::since_2x(api, created, count)))
        })
    })
}

/// Handles `GET check`: answers with the number of namespaces that have this ID.
pub(in crate::http) fn count(call: &Call<'_>) -> Result<Step> {
    with_id(call, |id| {
        let id = id.unwrap_or(DEFAULT_NAMESPACE).to_owned();
        slowly(call, move |app, admitted| {
            answer(if admitted.vouch(Sight::of(app, admitted).exists(&id))? { b"1" } else { b"0" })
        })
    })
}

/// Handles `GET exist` of the console API. A blank ID is never taken, because it asks for a random one.
pub(in crate::http) fn is_taken(call: &Call<'_>) -> Result<Step> {
    let Some(id) = call.params.raw(CUSTOM_ID) else { return Ok(missing_parameter(CUSTOM_ID)) };
    let id = id.trim().to_owned();
    slowly(call, move |app, admitted| {
        answer(&json::to_vec(&(!id.is_empty() && admitted.vouch(Sight::of(app, admitted).exists(&id))?)))
    })
}

/// Handles `POST`: creates a namespace. If the ID is blank, the namespace gets a random one.
pub(in crate::http) fn create(call: &Call<'_>, api: Api) -> Result<Step> {
    // The maintainer client of Nacos 3.0 leaves an empty ID out of its form.
    if api == Api::V3 {
        create_as(call, call.params.given(ID), Reply::namespace_exists)
    } else {
        with_id(call, |wanted| create_as(call, wanted, Reply::illegal_namespace))
    }
}

/// Like [`create`], for the console API. Tools that try several APIs name the ID as the others do.
pub(in crate::http) fn create_with_custom_id(call: &Call<'_>) -> Result<Step> {
    create_as(call, call.params.given(CUSTOM_ID).or(call.params.given(ID)), Reply::namespace_exists)
}

fn create_as(call: &Call<'_>, wanted: Option<&str>, refuse_taken: fn(&str) -> Reply) -> Result<Step> {
    let id = match namespaces::new_id(wanted) {
        Ok(id) => id,
        Err(error) => return Ok(Step::Answer(Reply::illegal_namespace(error.message()))),
    };
    with_label(call, |label| {
        call.change(|app, by| async move {
            if !namespaces::create(&app, &by, id.clone(), label).await? {
                return Ok(Step::Answer(refuse_taken(&format!("the namespace {id} exists already"))));
            }
            answer(b"true")
        })
    })
}

/// Handles `PUT`: changes the name and the description. As in Nacos, it is no error if the namespace doesn't exist.
pub(in crate::http) fn rename(call: &Call<'_>) -> Result<Step> {
    with_id(call, |id| {
        let id = id.unwrap_or_default().into();
        with_label(call, |label| {
            call.change(|app, by| async move { namespaces::rename(&app, &by, id, label).await.and(answer(b"true")) })
        })
    })
}

/// Handles `DELETE`: removes the name and the description. As in Nacos, it is no error if the namespace doesn't exist.
pub(in crate::http) fn remove(call: &Call<'_>) -> Result<Step> {
    with_id(call, |id| {
        let id = id.unwrap_or_default().into();
        call.change(|app, by| async move { namespaces::remove(&app, &by, id).await.and(answer(b"true")) })
    })
}
