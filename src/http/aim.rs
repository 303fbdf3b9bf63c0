//! Keeps a change in the namespace that its request names.
//!
//! The APIs of Nacos have four names for that parameter, and each ignores those of the others. So a script that names
//! `dev` by the wrong one would change `public`. An empty value names nothing, because libraries send such values.

use hyper::Method;

use super::call::Call;
use super::cs::has;
use crate::auth::access::{Access, Action};
use crate::error::{Error, Result};
use crate::model::DEFAULT_NAMESPACE;

const ID: &str = "namespaceId";
const TENANT: &str = "tenant";
const NAMESPACE: &str = "namespace";
const CUSTOM_ID: &str = "customNamespaceId";
const PARAMETERS: [&str; 4] = [ID, TENANT, NAMESPACE, CUSTOM_ID];

/// Fails if a request names another namespace than the one that it would change.
pub(super) fn check(call: &Call<'_>) -> Result<()> {
    let own = own_parameters(call);
    let Some(first) = own.first() else { return Ok(()) };
    let changed = own.iter().find_map(|name| call.params.given(name)).unwrap_or(DEFAULT_NAMESPACE);
    // The console's clone has two namespaces: `namespaceId` names the one that it copies from.
    let is_source = |name| name == ID && call.route.path == "/v3/console/cs/config/clone";
    for name in PARAMETERS.into_iter().filter(|name| !is_source(*name)) {
        if let Some(other) = call.params.given(name).filter(|other| *other != changed) {
            return Err(Error::Input(format!(
                "{name} names the namespace {other:.128}, but this request takes its namespace from {first}; nothing was changed"
            )));
        }
    }
    Ok(())
}

/// Returns the namespace that a request names by any parameter. A request by IDs may reach no other.
pub(super) fn named(call: &Call<'_>) -> Result<Option<String>> {
    let mut named = PARAMETERS.into_iter().filter_map(|name| call.params.given(name));
    let first = named.next();
    if named.any(|other| Some(other) != first) {
        return Err(Error::Input("the parameters name different namespaces".into()));
    }
    Ok(first.map(str::to_owned))
}

/// Returns the parameters from which the handler takes the namespace that it changes. There are none if it changes none,
/// or finds its data by IDs.
fn own_parameters(call: &Call<'_>) -> &'static [&'static str] {
    if matches!(call.route.access, Access::Naming(Action::Write, _)) {
        // The first library for Node.js registers with a `tenant`, and then looks for its instance in `public`.
        return if call.is_from_sdk() { &[] } else { &[ID] };
    }
    let is_post = *call.method == Method::POST;
    match &*call.route.path {
        "/v1/cs/configs" if is_post && has(call, "import", "true") => &[NAMESPACE],
        "/v1/cs/configs" if !is_post && has(call, "delType", "ids") => &[],
        "/v1/cs/configs" | "/v1/cs/history/rollback" => &[TENANT],
        "/v1/cs/variants" | "/v1/cs/variants/promote" | "/v1/cs/values/review" => &[TENANT, ID],
        "/v1/console/namespaces" if is_post => &[CUSTOM_ID],
        "/v1/console/namespaces" if *call.method == Method::PUT => &[NAMESPACE],
        "/v3/console/core/namespace" if is_post => &[CUSTOM_ID, ID],
        "/v3/console/cs/config/clone" => &["targetNamespaceId"],
        "/v3/admin/cs/config/batch" | "/v3/console/cs/config/batchDelete" => &[],
        path if path.contains("/cs/config") && call.route.is_wrapped => &[ID],
        path if path.ends_with("/namespace") || path.ends_with("/namespaces") => &[ID],
        _ => &[],
    }
}
