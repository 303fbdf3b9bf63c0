//! Handles the differences between requests about accounts below `/v1/auth` and below `/v3/auth`. One handler serves
//! both, and the route of a request says which form it has.

use serde::Serialize;

use crate::auth::access::matches;
use crate::error::Result;
use crate::http::call::{Call, Step};
use crate::http::paging::{ListPage, answer_json, answer_page};
use crate::http::reply::Reply;
use crate::http::{v2, v3};
use crate::wire::json;

/// Whether the request has the form of Nacos 3.x.
pub(super) fn is_of_3x(call: &Call<'_>) -> bool {
    call.route.is_wrapped
}

/// Returns a function that says whether the parameter `filter` selects a name. An empty filter selects all names. In
/// Nacos 3.x, `search=blur` makes it a pattern in which `*` is any text.
pub(super) fn selection<'c>(call: &'c Call<'_>, filter: &str) -> impl Fn(&str) -> bool + use<'c> {
    let wanted = call.params.raw(filter).filter(|name| !name.is_empty());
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
