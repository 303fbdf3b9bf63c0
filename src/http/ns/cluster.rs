//! Handles requests to `/v1/ns/cluster`, which change the settings of a cluster within a service (`spec/service-api.md`
//! 3).

use crate::api::services;
use crate::error::Result;
use crate::http::call::{Call, Step, not_a_number};
use crate::http::change::ok;
use crate::model::ClusterKey;
use crate::model::command::NamedClusterSettings;
use crate::wire::{checker, metadata, number};

/// Handles `PUT cluster`: replaces the settings of a cluster within a service. The cluster is created if it doesn't
/// exist, but the service must exist.
pub(crate) fn update(call: &Call<'_>) -> Result<Step> {
    update_with_ports(call, |port| port != 0)
}

/// Replaces the settings if `is_allowed` accepts the port of the check. Nacos 1.4 refuses 0, and Nacos 3 takes it.
pub(in crate::http) fn update_with_ports(call: &Call<'_>, is_allowed: fn(i32) -> bool) -> Result<Step> {
    let cluster = call.params.required("clusterName")?;
    let named = call.service_unchecked()?;
    let port_text = call.params.required("checkPort")?;
    let key = ClusterKey { service: named.key(), name: cluster.into() };
    // As in Nacos, a wrong name is reported before unreadable settings.
    let settings = services::check_cluster_key(call.app, &key).and_then(|()| settings(call, port_text, is_allowed))?;
    call.change(|app, by| async move { services::update_cluster(&app, &by, key, settings).await.map(ok) })
}

fn settings(call: &Call<'_>, port_text: &str, is_allowed: fn(i32) -> bool) -> Result<NamedClusterSettings> {
    call.params.required("useInstancePort4Check")?;
    let use_instance_port = call.word("useInstancePort4Check") == Some(true);
    let checker = checker::parse(call.params.required("healthChecker")?)?;
    let metadata = call.params.given("metadata").map(metadata::parse).transpose()?.map(Option::unwrap_or_default);
    let check_port =
        number::integer(port_text).filter(|port| is_allowed(*port)).ok_or_else(|| not_a_number(port_text))?;
    Ok(NamedClusterSettings { checker, check_port, use_instance_port, metadata })
}
