//! Lets a handler call a use case that changes something.
//!
//! Handlers don't wait themselves, so that a heartbeat or a list needs no future. A handler of a change decodes its
//! request, and returns a step that calls the use case and encodes the result. The router frees the body before it waits.

use std::sync::Arc;

use super::call::{Call, Step};
use super::forward;
use super::reply::Reply;
use crate::api::{Admitted, App};
use crate::error::Result;

impl Call<'_> {
    /// Makes the router wait for `work`, which gets the node and the author of the change.
    pub(super) fn change<F>(&self, work: impl FnOnce(Arc<App>, Admitted) -> F) -> Result<Step>
    where
        F: Future<Output = Result<Step>> + Send + 'static,
    {
        Ok(Step::Wait(Box::pin(work(Arc::clone(self.app), self.author()?))))
    }

    /// Returns the caller of a change. If a member has forwarded the request, that is the member's client.
    pub(super) fn author(&self) -> Result<Admitted> {
        let admitted = self.admitted()?.clone();
        let (user, address) = admitted.forwarded().map(|_| forward::caller(self.headers)).unwrap_or_default();
        let author = admitted.on_behalf_of(self.app, user.as_deref()).at(address.unwrap_or(self.peer));
        // `/v2`, `/v3` and the `/v1` of Nacos 2 allow more characters in the name of a service.
        Ok(if self.route.is_wrapped || self.is_like_2() { author } else { author.with_names_of_1x() })
    }
}

impl Step {
    /// Lets `encode` turn the result of a change into that of another API. A step that doesn't wait stays as it is.
    pub(super) fn map_change(self, encode: impl FnOnce(Result<Step>) -> Result<Step> + Send + 'static) -> Self {
        match self {
            Step::Wait(change) => Step::Wait(Box::pin(async move { encode(change.await) })),
            step => step,
        }
    }
}

/// Encodes the success of a use case as the `ok` of Nacos 1.x.
pub(super) fn ok((): ()) -> Step {
    Step::Answer(Reply::ok())
}
