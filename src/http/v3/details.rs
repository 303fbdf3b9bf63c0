//! Handles requests to `/v3/admin/cs/config/metadata`, which Nacos has since 3.1 (`spec/config-service-2x.md` 7).

use crate::api::configurations::details;
use crate::error::Result;
use crate::http::call::{Call, Step};
use crate::http::cs;
use crate::http::reply::{Failure, Reply};
use crate::http::v2::configuration::with_key;
use crate::model::configuration::detail;

/// The parameters, each with the detail that it sets.
const PARAMETERS: [(&str, &str); 2] = [("desc", detail::DESCRIPTION), ("configTags", detail::TAGS)];

/// Handles `PUT config/metadata`: changes the description and the tags, as far as the request names them.
pub(in crate::http) fn change(call: &Call<'_>) -> Result<Step> {
    with_key(call, ("groupName", &[]), |key| {
        let named =
            PARAMETERS.into_iter().filter_map(|(name, detail)| Some((detail, call.params.raw(name)?))).collect();
        cs::wait(call, |app, by| async move {
            Ok(Step::Answer(if details::change(&app, &by, key, named).await? {
                Reply::success(b"true")
            } else {
                Reply::failure(Failure::NotFound, "the configuration doesn't exist")
            }))
        })
    })
}
