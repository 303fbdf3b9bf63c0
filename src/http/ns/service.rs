//! Handles requests to `/v1/ns/service`, which create, change, show and remove services (`spec/service-api.md` 2).

mod list;
mod status;

pub(in crate::http) use list::names_of_page;
pub(crate) use list::{list, names, subscribers};
pub(crate) use status::{checksum, status};

use super::argument;
use crate::api::services;
use crate::error::{Error, Refusal, Result};
use crate::http::call::{Call, RequestedService, Step};
use crate::http::change::ok;
use crate::http::percent::unescape;
use crate::model::command::NamedSettings;
use crate::model::{Selector, ServiceSettings};
use crate::wire::{metadata, number, selector, service as shape};

/// Handles `POST service`: creates a service. It is an error if the service exists already.
pub(crate) fn create(call: &Call<'_>) -> Result<Step> {
    let key = argument::service(call)?.key();
    let settings = settings_of(call, threshold(call)?).map(|named| named.over(&ServiceSettings::default()));
    // As in Nacos, a wrong name is reported before unreadable settings.
    let settings = settings.or_else(|unreadable| services::require_new(call.app, &key).and(Err(unreadable)))?;
    call.change(|app, by| async move { services::create(&app, &by, key, settings).await.map(ok) })
}

/// Handles `DELETE service`: removes a service with its clusters and ephemeral instances.
pub(crate) fn delete(call: &Call<'_>) -> Result<Step> {
    let key = argument::service(call)?.key();
    call.change(|app, by| async move { services::delete(&app, &by, key).await.map(ok) })
}

/// Handles `PUT service`: replaces the protect threshold of a service, and its metadata and selector if the request has
/// them.
pub(crate) fn update(call: &Call<'_>) -> Result<Step> {
    let key = call.service_unchecked()?.key();
    let settings = settings_of(call, Some(lenient_threshold(call.params.required("protectThreshold")?)?));
    let settings = settings.or_else(|unreadable| services::require_known(call.app, &key).and(Err(unreadable)))?;
    call.change(|app, by| async move { services::update(&app, &by, key, settings).await.map(ok) })
}

/// Handles `GET service`: answers with the settings of a service and of its clusters.
pub(crate) fn detail(call: &Call<'_>) -> Result<Step> {
    let named = argument::service(call)?;
    let service = call.find(&named)?.ok_or_else(|| not_found(&named))?;
    let view = service.view();
    let clusters = view.clusters.iter().map(|(name, settings)| (&**name, &**settings));
    Step::json(shape::detail(service.key(), &view.settings, clusters))
}

/// Returns the error for a request that names an unknown service.
pub(in crate::http) fn not_found(named: &RequestedService<'_>) -> Error {
    Refusal::NoServiceToRead.about(&named.name)
}

/// Reads the protect threshold. Clients also get the unhealthy instances if the share of healthy ones is not above it.
fn threshold(call: &Call<'_>) -> Result<Option<f32>> {
    let Some(text) = call.params.given("protectThreshold") else { return Ok(None) };
    let wrong = || Error::Refused(format!("Failed to convert value of type 'String' to 'float': \"{text}\""));
    number::float(text).filter(|value| value.is_finite()).ok_or_else(wrong).map(Some)
}

/// Parses the new protect threshold of an existing service. As in Nacos, a text that is not a number counts as 0.
/// Unlike Nacos, this refuses `NaN` and infinite values, because the threshold is compared with the share of healthy
/// instances.
fn lenient_threshold(text: &str) -> Result<f32> {
    match number::float(text) {
        Some(value) if !value.is_finite() => Err(Error::Input("protectThreshold must be a finite number".into())),
        Some(value) => Ok(value),
        None if text.trim_start_matches(['+', '-']) == "NaN" => {
            Err(Error::Input("protectThreshold must be a finite number".into()))
        }
        None => Ok(0.0),
    }
}

/// Reads the settings of a service that the request names.
pub(in crate::http) fn settings(call: &Call<'_>) -> Result<NamedSettings> {
    settings_of(call, threshold(call)?)
}

/// Returns `protect_threshold` with the metadata and the selector from the request.
fn settings_of(call: &Call<'_>, protect_threshold: Option<f32>) -> Result<NamedSettings> {
    let metadata = call.params.given("metadata").map(metadata::parse).transpose()?.map(Option::unwrap_or_default);
    let selector = call.params.given("selector").map(selector_of).transpose()?;
    Ok(NamedSettings { protect_threshold, metadata, selector })
}

/// Reads the parameter `selector`. As in Nacos, its text is URL-decoded a second time.
fn selector_of(text: &str) -> Result<Selector> {
    let decoded = unescape(text.as_bytes(), true).and_then(|bytes| String::from_utf8(bytes).ok());
    selector::parse(&decoded.ok_or_else(|| Error::Input("the selector is not URL-encoded UTF-8".into()))?)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_changed_threshold_may_be_any_text_but_must_not_be_infinite() {
        for (text, value) in [("0.5", 0.5), ("abc", 0.0), ("", 0.0), ("-1", -1.0), ("2", 2.0), ("1e-3", 0.001)] {
            assert_eq!(lenient_threshold(text), Ok(value), "{text}");
        }
        for text in ["NaN", "-NaN", "Infinity", "-Infinity", "1e99"] {
            assert!(matches!(lenient_threshold(text), Err(Error::Input(_))), "{text}");
        }
    }
}
