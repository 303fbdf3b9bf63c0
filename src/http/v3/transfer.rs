//! Handles export, import and clone below `/v3/admin/cs/config` (`spec/config-service-2x.md` 7). They differ from those
//! in [`transfer`] only by the names of their parameters and the codes of their answers.

use crate::error::Result;
use crate::http::call::{Call, Step};
use crate::http::cs::search::query_named;
use crate::http::cs::transfer::{self, Form};
use crate::http::v2::missing_parameter;

const NAMESPACE: &str = "namespaceId";
const FORM: Form = Form {
    target: NAMESPACE,
    done: (0, "success"),
    no_namespace: (22_001, "namespace not exist"),
    bad_metadata: (100_002, "Imported metadata is invalid"),
    no_data: (100_005, "Imported file data is empty"),
    nothing_chosen: (100_006, "No configuration selected"),
};

/// Handles `GET config/export`: answers with an archive in the newer form. Unlike Nacos 3.0, this doesn't need `ids`.
pub(in crate::http) fn export(call: &Call<'_>) -> Result<Step> {
    let query = query_named(call, [NAMESPACE, "groupName", "configDetail", "configTags", "type"], true);
    transfer::export_chosen(call, transfer::ids(call)?.unwrap_or_default(), query, true)
}

/// Handles `POST config/import`.
pub(in crate::http) fn import(call: &Call<'_>) -> Result<Step> {
    transfer::import_in(call, FORM)
}

/// Handles `POST config/clone`.
pub(in crate::http) fn clone(call: &Call<'_>) -> Result<Step> {
    clone_to(call, NAMESPACE)
}

/// Handles `POST config/clone` of the console API.
pub(in crate::http) fn clone_to_target(call: &Call<'_>) -> Result<Step> {
    clone_to(call, "targetNamespaceId")
}

/// Copies configurations into the namespace in the parameter `target`.
fn clone_to(call: &Call<'_>, target: &'static str) -> Result<Step> {
    if call.params.raw(target).is_none() {
        return Ok(missing_parameter(target));
    }
    transfer::clone_in(call, Form { target, ..FORM })
}
