//! Handles requests to `/v2/ns`, the HTTP API of Nacos 2.x for services and their instances (`spec/grpc.md` 9).
//!
//! Tools and scripts use this API. It offers the same operations as `/v1/ns`, but every answer is a JSON object with a
//! code, a message and data. So a handler here passes the request to the handler of the 1.x API in [`ns`](super::ns),
//! and this module translates the result:
//!
//! ```text
//!  request -> are all parameters there? -> handler of the 1.x API -> use case -> {"code":0,"message":"success",...}
//!                                                 |                     |
//!                                               error                 error -> {"code":21008,"message":...}
//! ```

pub(super) mod clients;
pub(super) mod configuration;
pub(crate) mod instance;
pub(super) mod member;
pub(super) mod metadata;
pub(super) mod namespace;
pub(super) mod operator;
pub(crate) mod service;

use super::call::{Call, Handler, Step};
use super::reply::{Failure, Reply};
use crate::error::{Error, Result};
use crate::wire::number;

/// The parameters that the handlers of the 1.x API read as false unless they know the word.
const FLAGS: [&str; 5] = ["enabled", "healthy", "ephemeral", "heartBeat", "useInstancePort4Check"];

/// Refuses a misspelled flag, which would disable an instance or make it persistent.
fn check_flags(call: &Call<'_>) -> Result<()> {
    let is_known = |text: &str| number::word(text) || number::switch_word(text).is_some() || ["n", "f"].contains(&text);
    let wrong = FLAGS.into_iter().find(|name| call.params.given(name).is_some_and(|text| !is_known(text)));
    wrong.map_or(Ok(()), |name| Err(Error::Input(format!("the parameter '{name}' must be true or false"))))
}

/// Answers with data in the form of Nacos 2.x. `data` must be JSON.
pub(super) fn answer(data: &[u8]) -> Result<Step> {
    Ok(Step::Answer(Reply::success(data)))
}

/// Returns the refusal of a request in which one of the parameters `required` is blank.
fn lacks(call: &Call<'_>, required: &[&str]) -> Option<Step> {
    required.iter().find(|name| call.params.given(name).is_none()).map(|name| missing_parameter(name))
}

/// Returns the refusal of a request that lacks the parameter `name`.
pub(super) fn missing_parameter(name: &str) -> Step {
    Step::Answer(Reply::failure(Failure::MissingParameter, &format!("the parameter '{name}' is missing")))
}

/// Answers a request by `handler`. The parameters `required` must not be blank.
pub(super) fn handle(call: &Call<'_>, required: &[&str], handler: Handler) -> Result<Step> {
    if let Some(refusal) = lacks(call, required) {
        return Ok(refusal);
    }
    check_flags(call).and_then(|()| handler(call)).or_else(|error| refuse(error, Failure::InvalidParameter))
}

/// Like [`handle`], for a handler that changes something and then answers with the `ok` of the 1.x API.
pub(super) fn confirm(call: &Call<'_>, required: &[&str], handler: Handler) -> Result<Step> {
    confirm_or(Failure::InvalidParameter, call, required, handler)
}

/// Like [`confirm`]. If the use case refuses for a reason without a code of its own, the failure is the `usual` one.
fn confirm_or(usual: Failure, call: &Call<'_>, required: &[&str], handler: Handler) -> Result<Step> {
    Ok(handle(call, required, handler)?.map_change(move |result| match result {
        Ok(_) => answer(b"\"ok\""),
        Err(error) => refuse(error, usual),
    }))
}

/// Encodes a refusal. Any other error is left to the router.
fn refuse(error: Error, usual: Failure) -> Result<Step> {
    if !error.is_refusal() {
        return Err(error);
    }
    Ok(Step::Answer(Reply::failure(Failure::of(&error, usual), error.message())))
}

#[cfg(test)]
mod tests;
