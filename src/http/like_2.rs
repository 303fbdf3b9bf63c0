//! Answers the routes below `/v1` like Nacos 2.5, if the property `nacre.v1.like` is `2`.
//!
//! Most routes keep their handler, and differ at most in a printer and in the form of their errors
//! ([`Reply::error_like_2`](super::reply::Reply::error_like_2)). The table of routes names a second handler for the
//! others, and those handlers are here.
//!
//! The web console and the members of a cluster always get the answers of Nacos 1.4, because they are written for them.

pub(super) mod instance;
pub(super) mod node;
pub(super) mod service;

use hyper::HeaderMap;

use super::cors;
use super::routes::Route;
use crate::api::App;
use crate::settings::V1Like;

/// The routes that follow the property are below these paths.
const PATHS: [&str; 3] = ["/v1/ns/", "/v1/cs/", "/v1/console/"];

/// Whether a request gets the answer of Nacos 2.
#[inline]
pub(super) fn applies(app: &App, route: &Route, headers: &HeaderMap) -> bool {
    app.v1_like == V1Like::Nacos2 && is_of_user(route, headers)
}

#[cold]
fn is_of_user(route: &Route, headers: &HeaderMap) -> bool {
    PATHS.iter().any(|path| route.path.starts_with(path))
        && !route.access.is_of_peers()
        && !cors::is_of_console(headers)
}
