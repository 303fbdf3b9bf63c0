//! Handles requests to `/v1/ns/health`, which set the health of an instance or check that this node works
//! (`spec/health.md` 3).

use crate::api::instances::{self, Request};
use crate::api::services;
use crate::error::{Error, Result};
use crate::http::call::{Call, Step};
use crate::http::change::ok;
use crate::model::{DEFAULT_CLUSTER, InstanceKey};

/// Handles `PUT health/instance` and `PUT health`: marks an instance as healthy or unhealthy.
pub(crate) fn set(call: &Call<'_>) -> Result<Step> {
    let missing = || Error::Input("Param 'healthy' is required.".into());
    let healthy = call.word("healthy").or_else(|| call.word("valid")).ok_or_else(missing)?;
    let service = call.service_unchecked()?;
    let ip = call.ip()?;
    let port = call.integer("port")?;
    let cluster = call.params.optional("clusterName", DEFAULT_CLUSTER);
    let key = InstanceKey { service: service.key(), cluster: cluster.into(), ip: ip.into(), port, ephemeral: false };
    let search = call.search().for_change(call.named_cluster().is_some());
    let request = Request { search, ..Request::new(key, call.dialect()) };
    call.change(|app, by| async move { instances::set_health(&app, &by, request, healthy).await.map(ok) })
}

/// Handles `GET health/server`: answers with a short text that contains the number of services. Load balancers use this
/// path as a health check.
pub(crate) fn server(call: &Call<'_>) -> Result<Step> {
    let (count, port) = (services::count(call.app).services, call.app.port);
    let (text, store) =
        ("Hello! I am Nacos-Naming and healthy! total services:", if call.is_like_2() { "" } else { "raft " });
    Step::json(format!("{{\"msg\":\"{text} {store}{count}, local port:{port}\"}}"))
}
