//! Refuses parameters that may not be the text which their sender has meant.
//!
//! Parameters are UTF-8. Nacos ignores a label that names another charset, HTTP doesn't, and the GBK of many Chinese words
//! is valid UTF-8 too. So nobody can tell what such a request means, unless a client library has sent it: those for
//! Node.js up to 2.6.1 and the first ones for Go send UTF-8 under the label GBK.

use hyper::Method;

use super::call::Call;
use crate::auth::access::Access;
use crate::error::{Error, Result};

/// Fails if a request declares another charset, or if it could store bytes that are not UTF-8.
#[cold]
pub(super) fn check(call: &Call<'_>) -> Result<()> {
    let Call { route, params, .. } = call;
    // The library for Node.js sends the `User-Agent` of its HTTP client, which an application can replace.
    let is_library = call.is_from_sdk()
        || call.agent_text().starts_with("node-urllib/")
        || call.headers.contains_key("client-version");
    if let Some(name) = params.name_at(params.mislabelled)
        && !is_library
    {
        return Err(Error::Input(format!(
            "{name:.64} is not ASCII, and the request declares another charset than UTF-8; send UTF-8, and declare that or \
             none in Content-Type and in the parameter encoding"
        )));
    }
    // Reads, polls and logins store no parameter, and what an earlier release has stored garbled must stay removable. The Go
    // library doesn't escape its heartbeats, so a percent sign in their metadata can give any byte. Refusing them would let
    // a living instance expire.
    let is_harmless = matches!(route.method, Method::GET | Method::DELETE)
        || route.is_long_poll
        || route.access == Access::Open
        || (is_library && call.is_beat());
    match params.name_at(params.garbled) {
        Some(name) if !is_harmless => Err(Error::Input(format!(
            "{name:.64} has bytes that are not UTF-8, as in a file with GBK or UTF-16; convert it to UTF-8"
        ))),
        _ => Ok(()),
    }
}
