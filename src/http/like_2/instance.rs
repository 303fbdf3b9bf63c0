//! Handles the requests about instances in which Nacos 2 differs.

use crate::api::instances::lists::{self, ListForm};
use crate::api::services;
use crate::error::{Error, Refusal, Result};
use crate::http::call::{Call, Step};
use crate::http::ns::instance;
use crate::http::reply::Reply;
use crate::http::v2;
use crate::model::command::MetadataChange;
use crate::wire::number;

/// Handles `GET instance/list`. A client that names a UDP port gets the list of Nacos 1.4, which is that of its pushes.
/// The two forms disagree on the health if all instances are dead, so its application would see them come and go.
pub(in crate::http) fn list(call: &Call<'_>) -> Result<Step> {
    let service = call.service()?;
    if call.integer_or("udpPort", 0)? > 0 {
        return instance::list_of(call, service);
    }
    let healthy_only = call.params.given("healthyOnly").is_some_and(number::strict_bool);
    let clusters = call.params.optional("clusters", "");
    let list = lists::since_2x(
        call.app,
        (call.admitted()?, || call.asker()),
        &service.key(),
        ListForm::V2,
        healthy_only,
        clusters,
    )?;
    Ok(Step::Answer(Reply::list(list)))
}

/// Handles `GET instance`.
pub(in crate::http) fn detail(call: &Call<'_>) -> Result<Step> {
    match instance::detail(call) {
        Err(Error::Refused(_)) => no_instance(call),
        step => step,
    }
}

/// Handles `PATCH instance`.
pub(in crate::http) fn patch(call: &Call<'_>) -> Result<Step> {
    match instance::patch(call) {
        Err(error) if Refusal::of(&error) == Some(Refusal::UnknownInstance) => no_instance(call),
        step => step,
    }
}

/// Says that the instance of a request doesn't exist. The text depends on whether its service has other ones.
fn no_instance(call: &Call<'_>) -> Result<Step> {
    let named = call.service()?;
    Err(Error::Refused(match call.find(&named)? {
        Some(service) if !service.is_empty() => "no matched ip found!".into(),
        Some(_) | None => format!("no ips found for cluster {} in service {}", call.cluster(), named.name),
    }))
}

/// Handles `PUT instance`.
pub(in crate::http) fn update(call: &Call<'_>) -> Result<Step> {
    let step = instance::update(call)?;
    let (app, key, ephemeral) = (call.app.clone(), call.service()?.key(), instance::is_ephemeral(call));
    Ok(step.map_change(move |result| {
        let is_unknown = result.as_ref().is_err_and(|error| Refusal::of(error) == Some(Refusal::UnknownInstance));
        if !is_unknown || services::find(&app, &key.namespace, &key.name).is_some() {
            return result;
        }
        let (namespace, group, name) = (&key.namespace, key.group(), key.plain_name());
        Err(Error::Refused(format!(
            "service not found, namespace: {namespace}, service: Service{{namespace='{namespace}', group='{group}', \
             name='{name}', ephemeral={ephemeral}, revision=0}}"
        )))
    }))
}

/// Handles `PUT instance/metadata/batch`, which selects instances as `/v2` does.
pub(in crate::http) fn merge_metadata(call: &Call<'_>) -> Result<Step> {
    v2::metadata::change(call, MetadataChange::Merge)
}

/// Handles `DELETE instance/metadata/batch`.
pub(in crate::http) fn remove_metadata(call: &Call<'_>) -> Result<Step> {
    v2::metadata::change(call, MetadataChange::Remove)
}
