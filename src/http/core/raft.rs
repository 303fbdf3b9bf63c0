//! Receives the Raft messages of other nacre nodes on the path `/v1/core/raft`. Nacos uses a separate port for such
//! messages.

use bytes::Bytes;
use hyper::http::request::Parts;

use crate::api::{App, age};
use crate::cluster::peer::identity::{self, Rebuff};
use crate::error::{Error, Result};
use crate::http::call::{Call, Step};
use crate::http::reply::Reply;

/// Handles `POST raft`: passes a message to the Raft group and returns the answer. [`crate::consensus`] defines the
/// format.
pub(crate) fn ask(call: &Call<'_>) -> Result<Step> {
    let group = call.app.consensus.clone().ok_or_else(|| Error::Refused("this node stands alone".into()))?;
    let body = Bytes::copy_from_slice(call.body);
    let (app, admitted) = (call.app.clone(), call.admitted()?.clone());
    let has_client_given_up = move || age::is_old(&app, &admitted);
    Ok(Step::Wait(Box::pin(async move {
        Ok(Step::Answer(Reply::json(group.handle_message(&body, has_client_given_up).await?)))
    })))
}

/// Answers any Raft message of a former member with the state of the group, in place of a refusal. That node can't
/// learn in another way that it has been removed, or that an operator has repaired the cluster without it.
pub(in crate::http) async fn tell_outsider(app: &App, head: &Parts) -> Option<Reply> {
    let path = head.uri.path();
    let is_meant =
        path.ends_with("/v1/core/raft") && identity::check(&app.members, path, &head.headers) == Err(Rebuff::Outsider);
    app.consensus.as_ref().filter(|_| is_meant)?.status_message().await.ok().map(Reply::json)
}
