//! Handles the requests to `/v1/cs/variants`, which Nacos doesn't have.

use serde_json::{Map, json};

use super::search::slowly;
use super::{condition, private_json, publish_then, rule, wait};
use crate::api::configurations::{listen, variants};
use crate::error::{Error, Result};
use crate::http::call::{Call, Step};
use crate::http::reply::Reply;
use crate::model::Metadata;
use crate::model::configuration::variant::Rule;
use crate::model::configuration::{Key, detail};
use crate::wire::answer::print;
use crate::wire::configuration::limits;

/// Returns the key of a request. Scripts use these routes beside those of `/v3`, so both names of the namespace count.
pub(super) fn key(call: &Call<'_>) -> Result<Key> {
    let [tenant, namespace] = ["tenant", "namespaceId"].map(|name| call.params.given(name));
    if tenant.zip(namespace).is_some_and(|(tenant, namespace)| tenant != namespace) {
        return Err(Error::Input("tenant and namespaceId name different namespaces".into()));
    }
    Ok(Key::new(tenant.or(namespace).unwrap_or_default(), call.present("group")?, call.present("dataId")?)?)
}

fn required_rule<'c>(call: &'c Call<'_>) -> Result<Rule<'c>> {
    rule(call)?.ok_or_else(|| Error::Input("name a rule by betaIps, tag or grayRuleExp".into()))
}

/// Handles `POST /v1/cs/variants`: publishes a text, which must have a rule.
pub(in crate::http) fn publish(call: &Call<'_>) -> Result<Step> {
    required_rule(call)?;
    publish_then(call, key(call)?, Reply::json("true"))
}

/// Handles `DELETE /v1/cs/variants`: ends the variant `grayName`.
pub(in crate::http) fn end(call: &Call<'_>) -> Result<Step> {
    let (key, name) = (key(call)?, call.present(detail::VARIANT)?.to_owned());
    let condition = condition(call)?;
    wait(call, |app, by| async move {
        variants::end(&app, &by, key, &name, condition).await.and_then(|()| Step::json("true"))
    })
}

/// Handles `GET /v1/cs/variants/promote`: answers with the plan of [`promote`].
pub(in crate::http) fn plan_promotion(call: &Call<'_>) -> Result<Step> {
    let key = key(call)?;
    let name = call.present(detail::VARIANT)?.to_owned();
    slowly(call, move |app, admitted| private_json(print(&variants::plan_promotion(app, admitted, &key, &name)?)?))
}

/// Handles `POST /v1/cs/variants/promote`: makes the variant `grayName` the text for all clients.
pub(in crate::http) fn promote(call: &Call<'_>) -> Result<Step> {
    let (key, name) = (key(call)?, call.present(detail::VARIANT)?.to_owned());
    let condition = condition(call)?;
    wait(call, |app, by| async move {
        variants::promote(&app, &by, key, &name, condition).await.and_then(|()| Step::json("true"))
    })
}

/// Handles `GET /v1/cs/variants/reach`: says for the listeners of all members whether they would read a variant with the
/// rule in the request.
pub(in crate::http) fn reach(call: &Call<'_>) -> Result<Step> {
    let (key, rule) = (key(call)?, required_rule(call)?);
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
