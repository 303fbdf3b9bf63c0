//! Handles requests to `instance/metadata/batch` in the APIs of Nacos 2.x and 3.x.
//!
//! Unlike in the 1.x API, a list in `instances` goes before `consistencyType`, and a request with neither changes all
//! instances of the service. Nacos also changes all of them if the list is unreadable. Here that is an error.

use super::handle;
use crate::api::instances::{Among, Dialect};
use crate::error::{Error, Result};
use crate::http::call::{Call, Step};
use crate::http::ns::instance::change_metadata;
use crate::model::command::MetadataChange;
use crate::model::{Metadata, ServiceKey};
use crate::wire::{batch, metadata};

/// Handles `PUT`: adds the given pairs to the metadata of the selected instances.
pub(in crate::http) fn merge(call: &Call<'_>) -> Result<Step> {
    handle(call, &["serviceName", "metadata"], |call| change(call, MetadataChange::Merge))
}

/// Handles `DELETE`: removes the given keys from the metadata of the selected instances.
pub(in crate::http) fn remove(call: &Call<'_>) -> Result<Step> {
    handle(call, &["serviceName", "metadata"], |call| change(call, MetadataChange::Remove))
}

/// Changes the metadata of the instances that the request selects.
pub(in crate::http) fn change(call: &Call<'_>, make: fn(Metadata) -> MetadataChange) -> Result<Step> {
    let service = call.service()?.key();
    let pairs = metadata::parse(call.params.required("metadata")?)?.unwrap_or_default();
    let among = among(call, &service)?;
    change_metadata(call, (service, among), Dialect::Nacos3, make(pairs))
}

fn among(call: &Call<'_>, service: &ServiceKey) -> Result<Among> {
    let ephemeral = match call.params.given("consistencyType") {
        None => None,
        Some("ephemeral") => Some(true),
        Some("persist") => Some(false),
        Some(_) => return Err(Error::Input("consistencyType must be 'ephemeral' or 'persist'".into())),
    };
    let unreadable = || Error::Input("instances must be a JSON list of objects with an ip and a port".into());
    let entries = batch::parse(call.params.optional("instances", "[]"))?.ok_or_else(unreadable)?;
    if entries.is_empty() {
        return Ok(ephemeral.map_or(Among::All, Among::Kind));
    }
    let keys = entries.into_iter().map(|entry| entry.key(service, ephemeral.unwrap_or(true)).ok_or_else(unreadable));
    keys.collect::<Result<_>>().map(Among::Listed)
}
