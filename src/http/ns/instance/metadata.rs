//! Handles requests to `instance/metadata/batch`, which change the metadata of many instances of a service at once
//! (`spec/instance-api.md` 5.12).

use crate::api::instances::{self, Among, Dialect};
use crate::error::Result;
use crate::http::call::{Call, Step};
use crate::http::reply::Reply;
use crate::model::command::MetadataChange;
use crate::model::{InstanceKey, Metadata, ServiceKey};
use crate::wire::{batch, metadata as texts, statuses};

/// Handles `PUT instance/metadata/batch`: adds the given pairs to the metadata of the selected instances.
pub(crate) fn merge_metadata(call: &Call<'_>) -> Result<Step> {
    change(call, MetadataChange::Merge)
}

/// Handles `DELETE instance/metadata/batch`: removes the given keys from the metadata of the selected instances.
pub(crate) fn remove_metadata(call: &Call<'_>) -> Result<Step> {
    change(call, MetadataChange::Remove)
}

/// Changes the metadata of several instances of a service. The request selects all ephemeral ones, all persistent ones,
/// or a list of addresses.
fn change(call: &Call<'_>, make: fn(Metadata) -> MetadataChange) -> Result<Step> {
    let named = call.service_unchecked()?;
    let text = call.params.required("metadata")?;
    let metadata = texts::parse(text)?.unwrap_or_default();
    let service = named.key();
    let among = match call.params.given("consistencyType") {
        Some("ephemeral") => Among::Kind(true),
        Some("persist") => Among::Kind(false),
        Some(_) => Among::Listed(Vec::new()),
        None => Among::Listed(listed_instances(call, &service)?),
    };
    change_metadata(call, (service, among), call.dialect(), make(metadata))
}

/// Changes the metadata of the `selected` instances, and answers with those that were changed.
pub(in crate::http) fn change_metadata(
    call: &Call<'_>,
    selected: (ServiceKey, Among),
    dialect: Dialect,
    change: MetadataChange,
) -> Result<Step> {
    let is_wrapped = call.route.is_wrapped;
    call.change(|app, by| async move {
        let updated = statuses::updated(&instances::change_metadata(&app, &by, selected, dialect, change).await?);
        Ok(Step::Answer(if is_wrapped { Reply::success(&updated) } else { Reply::json(updated) }))
    })
}

/// Returns the keys of the instances in the parameter `instances`. As in Nacos, a text that can't be parsed counts as
/// an empty list.
fn listed_instances(call: &Call<'_>, service: &ServiceKey) -> Result<Vec<InstanceKey>> {
    let entries = batch::parse(call.params.optional("instances", "[]"))?.unwrap_or_default();
    Ok(entries.into_iter().filter_map(|entry| entry.key(service, true)).collect())
}
