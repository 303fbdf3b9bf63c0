//! Handles requests to `/v2/ns/service`.

use super::{answer, confirm, handle};
use crate::api::services::{self, Service, ServiceView};
use crate::error::{Error, Result};
use crate::http::call::{Call, Step};
use crate::http::change::ok;
use crate::http::ns::service;
use crate::model::ServiceSettings;
use crate::model::command::NamedSettings;
use crate::wire::json;
use crate::wire::v2::{self as shape, Api, ServiceJson};

/// The number of services on a page of the list, if the request doesn't choose another number.
const USUAL_PAGE: i32 = 20;

/// Reads the settings of a service. The code for wrong metadata is that of instances, so it is not used here.
fn settings(call: &Call<'_>) -> Result<NamedSettings> {
    service::settings(call).map_err(|error| Error::Input(format!("the settings are invalid: {error}")))
}

/// Handles `POST service`: creates a service. It is an error if the service exists already. The parameter `ephemeral`
/// has no effect, because a service can have ephemeral and persistent instances at the same time.
pub(crate) fn create(call: &Call<'_>) -> Result<Step> {
    confirm(call, &["serviceName"], |call| {
        let (key, settings) = (call.service_unchecked()?.key(), settings(call)?.over(&ServiceSettings::default()));
        call.change(|app, by| async move { services::create(&app, &by, key, settings).await.map(ok) })
    })
}

/// Handles `DELETE service`: removes a service. Unlike the 1.x API, this refuses to remove a service with instances.
pub(crate) fn delete(call: &Call<'_>) -> Result<Step> {
    confirm(call, &["serviceName"], |call| {
        let key = call.service_unchecked()?.key();
        call.change(|app, by| async move { services::delete_if_empty(&app, &by, key).await.map(ok) })
    })
}

/// Handles `PUT service`: replaces those of the protect threshold, the metadata and the selector that the request has.
pub(crate) fn update(call: &Call<'_>) -> Result<Step> {
    confirm(call, &["serviceName"], |call| {
        let (key, settings) = (call.service()?.key(), settings(call)?);
        call.change(|app, by| async move { services::update(&app, &by, key, settings).await.map(ok) })
    })
}

/// Handles `GET service`: answers with the settings of a service and of its clusters.
pub(crate) fn detail(call: &Call<'_>) -> Result<Step> {
    handle(call, &["serviceName"], |call| show(call, Api::V2))
}

/// Answers with the service that a request names.
pub(in crate::http) fn show(call: &Call<'_>, api: Api) -> Result<Step> {
    let named = call.service()?;
    let service = call.find(&named)?.ok_or_else(|| service::not_found(&named))?;
    answer(&json::to_vec(&describe(api, &service, &service.view())))
}

/// Describes a service without its instances. In Nacos, a service is either ephemeral or persistent. Here its instances
/// decide that, and an empty service is persistent if it is stored.
pub(in crate::http) fn describe<'a>(api: Api, service: &'a Service, view: &'a ServiceView) -> ServiceJson<'a> {
    let ephemeral = if service.is_empty() { !service.is_stored() } else { !service.has_persistent() };
    let clusters = view.clusters.iter().map(|(name, settings)| (&**name, &**settings));
    ServiceJson::new(api, service.key(), &view.settings, ephemeral, clusters)
}

/// Handles `GET service/list`: answers with one page of the names of all services in a group.
pub(crate) fn list(call: &Call<'_>) -> Result<Step> {
    handle(call, &[], |call| {
        let (page_no, page_size) = (call.integer_or("pageNo", 1)?, call.integer_or("pageSize", USUAL_PAGE)?);
        let (names, count) = service::names_of_page(call, page_no.into(), page_size.into())?;
        answer(&shape::service_names(&names, count))
    })
}
