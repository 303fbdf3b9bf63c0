//! Handles the requests to `/v1/cs/variants`, which Nacos doesn't have.

use serde_json::{Map, json};

use super::{CAS_MD5, header, key, private_json, rule, wait};
use crate::api::configurations::{listen, publish, variants};
use crate::error::{Error, Result};
use crate::http::call::{Call, Step};
use crate::model::Metadata;
use crate::model::configuration::detail;
use crate::model::configuration::variant::Rule;
use crate::wire::answer::print;
use crate::wire::configuration::limits;

/// Handles `POST /v1/cs/variants/promote`: makes the variant `grayName` the text for all clients.
pub(in crate::http) fn promote(call: &Call<'_>) -> Result<Step> {
    let (key, name) = (key(call)?, call.present(detail::VARIANT)?.to_owned());
    let condition = publish::condition_of(header(call, CAS_MD5).or(call.params.given("casMd5")));
    wait(call, |app, by| async move {
        variants::promote(&app, &by, key, &name, condition).await.and_then(|()| Step::json("true"))
    })
}

/// Handles `GET /v1/cs/variants/reach`: says for the listeners of all members whether they would read a variant with the
/// rule in the request.
pub(in crate::http) fn reach(call: &Call<'_>) -> Result<Step> {
    let (key, rule) = (key(call)?, rule(call)?);
    let rule = rule.ok_or_else(|| Error::Input("name a rule by betaIps, tag or grayRuleExp".into()))?;
    let details: Metadata = rule.details().into_iter().collect();
    limits::check_storable(&details)?;
    wait(call, |app, by| async move {
        let replies = listen::ask_who_listens(&app, &by.admitted, key).await?;
        Ok(Step::Blocking(Box::new(move || {
            let (survey, rule) = (replies.join(&app), Rule::of(&details));
            let listeners = survey.listeners.iter().map(|(_, one)| {
                let is_reached = rule.is_some_and(|rule| variants::would_reach(&app, rule, one));
                let labels: Map<_, _> = one.labels.iter().map(|(name, value)| (name.into(), value.into())).collect();
                json!({"ip": one.address, "appName": one.app, "labels": labels, "reached": is_reached})
            });
            let missing: Vec<&str> = survey.gaps.iter().map(|(member, _)| &**member).collect();
            private_json(print(&json!({"listeners": listeners.collect::<Vec<_>>(), "missingMembers": missing}))?)
        })))
    })
}
