//! Handles the differences between requests about accounts below `/v1/auth` and below `/v3/auth`. One handler serves
//! both, and the route of a request says which form it has.
//!
//! The parameters `username` and `password` name the account that a request is about, and they can also log its sender in.
//! Handlers read them by [`subject`], which refuses a request that may mean two accounts.

use hyper::Method;
use serde::Serialize;

use super::token_of;
use crate::auth::access::matches;
use crate::error::{Error, Result};
use crate::http::call::{Call, Step};
use crate::http::paging::{ListPage, answer_json, answer_page};
use crate::http::reply::Reply;
use crate::http::{v2, v3};
use crate::wire::json;

/// Whether the request has the form of Nacos 3.x.
pub(super) fn is_of_3x(call: &Call<'_>) -> bool {
    call.route.is_wrapped
}

/// Returns the parameter `username` or `password` of the account that a request is about, if it has one.
///
/// # Errors
/// [`Error::Input`] if one of its values may be meant as the sender's login instead.
pub(super) fn subject<'c>(call: &'c Call<'_>, name: &str) -> Result<Option<&'c str>> {
    let Some(first) = call.params.raw(name) else { return Ok(None) };
    // A person of a directory logs in as `ann` and is `LDAP_ann`. A local user `ann` is somebody else.
    let is_other_login =
        || call.user().is_some_and(|caller| **caller != *first) && !first.is_empty() && token_of(call).is_none();
    let fault = if call.params.iter().any(|(known, value)| known == name && value != first) {
        "has two values"
    } else if name == "username" && call.route.method != Method::GET && is_other_login() {
        "is a login through LDAP"
    } else {
        return Ok(Some(first));
    };
    Err(Error::Input(format!("{name} {fault}, so it is unclear which account is meant; log in by a token instead")))
}

/// Like [`subject`], for a parameter that must be present.
pub(super) fn required_subject<'c>(call: &'c Call<'_>, name: &str) -> Result<&'c str> {
    subject(call, name)?;
    call.present(name)
}

/// Returns a function that says whether the filter `wanted` selects a name. An empty filter selects all names. In
/// Nacos 3.x, `search=blur` makes it a pattern in which `*` is any text.
pub(super) fn selection<'w>(call: &Call<'_>, wanted: Option<&'w str>) -> impl Fn(&str) -> bool + use<'w> {
    let wanted = wanted.filter(|name| !name.is_empty());
    let is_pattern = is_of_3x(call) && call.params.optional("search", "").eq_ignore_ascii_case("blur");
    move |name| wanted.is_none_or(|wanted| if is_pattern { matches(wanted, name) } else { wanted == name })
}

/// Answers with the page of `list` that the request selects.
pub(super) fn page<T: Serialize>(call: &Call<'_>, list: impl Iterator<Item = T>) -> Result<Step> {
    if !is_of_3x(call) {
        return answer_page(call, || list.collect());
    }
    let place = v3::place(call)?;
    data(call, &ListPage::of(list.collect::<Vec<_>>().into_iter(), place))
}

/// Answers with `value`.
pub(super) fn data(call: &Call<'_>, value: &impl Serialize) -> Result<Step> {
    if is_of_3x(call) { v2::answer(&json::to_vec(value)) } else { answer_json(value) }
}

/// Returns the confirmation of a change.
pub(super) fn done(call: &Call<'_>, message: &str) -> Reply {
    if is_of_3x(call) { Reply::success(&json::to_vec(message)) } else { Reply::done(message) }
}
