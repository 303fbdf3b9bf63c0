//! Keeps out the requests that a [bounded](callers) node must not serve, and browsers under a foreign host name.

use hyper::header::HeaderMap;
use hyper::http::request::Parts;

use super::reply::Reply;
use super::routes::Route;
use super::{availability, cors};
use crate::api::App;
use crate::api::admit::callers::Verdict;
use crate::api::admit::{Closed, Denial, callers};
use crate::net::conn::Conn;
use crate::net::proxy::Caller;

const FOREIGN_NAME: &str =
    "browsers may only use the host names in nacre.http.allowed-hosts, localhost or an IP address";

/// Returns the refusal of a request for `route`, if its caller may not use this node at all.
#[inline]
pub(super) fn refuse(app: &App, route: &Route, head: &Parts, conn: &Conn) -> Option<Reply> {
    if route.is_probe {
        return None;
    }
    let (caller, path) = (conn.origin().caller(), head.uri.path());
    if app.is_member() && is_of_members(app, route, head, conn) {
        return None;
    }
    let verdict = callers::verdict(app, caller);
    match callers::check(app, caller, verdict) {
        Ok(()) if is_under_foreign_name(app, verdict, &head.headers) => Some(Reply::forbidden(FOREIGN_NAME, path)),
        Ok(()) => None,
        Err(Denial::Closed(Closed { status, obstacle })) => Some(Reply::closed(status.name(), obstacle)),
        Err(denial) => Some(Reply::to_refused_caller(&denial.message(), path)),
    }
}

/// Whether the rules for members judge this request. A proxy on the machine of a member makes nobody a member, and
/// neither does a browser there.
fn is_of_members(app: &App, route: &Route, head: &Parts, conn: &Conn) -> bool {
    let has_identity = || app.auth.policy().identity.as_ref().is_some_and(|identity| identity.is_in(&head.headers));
    let is_direct = || !matches!(conn.origin().caller(), Caller::Behind(_)) && !cors::is_of_browser(&head.headers);
    // If the node doesn't check its peers, these rules would let in every machine that claims to be one.
    let is_checked = || app.auth.policy().check_peers || app.members.is_from_member(conn.peer().ip());
    (route.access.is_of_peers() || availability::is_from_member(app, head, Some(route), conn.peer().ip()))
        && (is_direct() && is_checked() || has_identity())
}

#[inline]
fn is_under_foreign_name(app: &App, verdict: Verdict, headers: &HeaderMap) -> bool {
    let trusts_machine = app.callers.is_bounded() && verdict == Verdict::Served && !app.auth.is_enabled();
    (trusts_machine || app.live.has_hosts())
        && cors::is_of_browser(headers)
        && cors::names_foreign_host(&[&app.live.hosts(), &app.own_names[..]].concat(), headers)
}
