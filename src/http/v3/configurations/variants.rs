//! Handles the requests about variants below `/v3/admin/cs/config` (`spec/config-service-2x.md` 7).

use super::{GROUP, done, missing, private};
use crate::api::configurations::{texts, variants};
use crate::error::Result;
use crate::http::call::{Call, Step};
use crate::http::cs::{self, search::slowly};
use crate::http::v2::configuration::with_key;
use crate::model::configuration::variant::BETA;
use crate::model::configuration::{Key, detail};
use crate::wire::configuration::admin;

/// Answers a request by `handler`, if it names a configuration and a variant.
fn with_name(call: &Call<'_>, handler: impl FnOnce(Key, String) -> Result<Step>) -> Result<Step> {
    with_key(call, (GROUP, &[detail::VARIANT]), |key| handler(key, call.present(detail::VARIANT)?.to_owned()))
}

fn show_named(call: &Call<'_>, key: Key, name: String, absent: fn() -> Result<Step>) -> Result<Step> {
    slowly(call, move |app, admitted| match variants::named(app, admitted, &key, &name)? {
        Some(found) => private(&admin::variant(&key, &found, texts::string(app, &found.content.text)?)),
        None => absent(),
    })
}

fn no_beta() -> Result<Step> {
    missing("the configuration has no beta text")
}

fn no_variant() -> Result<Step> {
    missing("the configuration has no variant with this name")
}

fn end_named(call: &Call<'_>, key: Key, name: String) -> Result<Step> {
    let condition = cs::condition(call)?;
    cs::wait(call, |app, by| async move {
        variants::end(&app, &by, key, &name, condition).await.map(|()| Step::Answer(done()))
    })
}

/// Handles `GET config/beta`.
pub(in crate::http) fn show_beta(call: &Call<'_>) -> Result<Step> {
    with_key(call, (GROUP, &[]), |key| show_named(call, key, BETA.into(), no_beta))
}

/// Like [`show_beta`], for the console API, in which a missing beta text is no error.
pub(in crate::http) fn show_beta_or_null(call: &Call<'_>) -> Result<Step> {
    with_key(call, (GROUP, &[]), |key| show_named(call, key, BETA.into(), || private(&())))
}

/// Handles `DELETE config/beta`.
pub(in crate::http) fn end_beta(call: &Call<'_>) -> Result<Step> {
    with_key(call, (GROUP, &[]), |key| end_named(call, key, BETA.into()))
}

/// Handles `GET config/gray`.
pub(in crate::http) fn show(call: &Call<'_>) -> Result<Step> {
    with_name(call, |key, name| {
        let absent = if name == BETA { no_beta } else { no_variant };
        show_named(call, key, name, absent)
    })
}

/// Handles `DELETE config/gray`.
pub(in crate::http) fn end(call: &Call<'_>) -> Result<Step> {
    with_name(call, |key, name| end_named(call, key, name))
}

/// Handles `POST config/gray`.
pub(in crate::http) fn publish(call: &Call<'_>) -> Result<Step> {
    with_key(call, (GROUP, &["content", detail::VARIANT]), |key| cs::publish_then(call, key, done()))
}
