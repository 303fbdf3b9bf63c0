//! Answers the surveys of other members, at a path that Nacos doesn't have.

use crate::api::survey::Question;
use crate::error::{Error, Result};
use crate::http::call::{Call, Step};
use crate::wire::json;

/// Handles `POST survey`: answers with the report of this node.
pub(in crate::http) fn answer(call: &Call<'_>) -> Result<Step> {
    // Without a cluster, the route may be open to callers who may not see the console.
    if !call.app.is_member() {
        return Err(Error::Refused("this node stands alone".into()));
    }
    let (app, body) = (call.app.clone(), call.body.clone());
    Ok(Step::Blocking(Box::new(move || {
        let unknown = |_| Error::Input("the body is no question that this node knows".into());
        let question: Question = serde_json::from_slice(&body).map_err(unknown)?;
        Step::json(json::to_vec(&question.answer(&app)))
    })))
}
