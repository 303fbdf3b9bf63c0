//! Lists all paths of the HTTP API, each with its handler and the rights that a caller needs.
//!
//! The table has one row for each method and path. To add a route, write its handler and add a row in a submodule.
//! Then renew the table in [the guide](crate::guide::routes) with `RENEW_GUIDE=1 cargo test --lib routes::guide`.
//!
//! The paths in the table don't contain the context path (`/nacos`). A request matches a row if its decoded path,
//! without a slash at the end, is equal to the path in the table. Only the row `/prometheus` also matches all paths
//! below it.

mod administration;
mod configurations;
mod console_api;
pub(crate) mod left_out;
mod members;
mod naming;

use std::borrow::Cow;

use hyper::Method;

use self::administration::{accounts, commands, console_and_probes, newer_namespaces};
use self::configurations::configurations;
use self::console_api::console_api;
use self::members::members;
use self::naming::{naming, newer_naming};
use super::call::{Call, Handler, RequestedService, Step};
use super::params::Params;
use super::reply::Reply;
use crate::api::traffic::Traffic;
use crate::auth::Area;
use crate::auth::access::Access;
use crate::error::Result;

/// A function that finds the service that a request is about. It must read the same parameters as the handler of the
/// request. Otherwise the request could be sent to a node that doesn't own the service.
pub(super) type FindService = for<'c, 'a> fn(&'c Call<'a>) -> Result<RequestedService<'c>>;

/// A function that answers a refused request for a page, for example with the login form.
type RefusalPage = fn(&Call<'_>, Reply) -> Result<Step>;

/// One row in the table of the API: a method and a path, with the handler that answers them and the rights that a
/// caller needs.
#[derive(Clone)]
pub struct Route {
    /// The HTTP method. Except below `/v1/ns`, a `GET` route also answers `HEAD`, and `OPTIONS` if it is open to all.
    pub method: Method,
    /// The path without the context path, such as `/v1/ns/instance`.
    pub path: Cow<'static, str>,
    /// The function that answers the requests.
    pub(super) handler: Handler,
    /// The function that takes its place with `nacre.v1.like=2`, if that needs another one.
    pub(super) handler_like_2: Option<Handler>,
    /// The rights that a caller needs.
    pub access: Access,
    /// Which node of a cluster has to handle the request.
    pub(super) executor: Executor,
    /// Which requests are heartbeats of an instance.
    pub(super) heartbeats: Heartbeats,
    /// Whether the answers have the form of Nacos 2.x and 3.x: a JSON object with the fields `code`, `message` and
    /// `data`. The handler has to build them in this form. The router only uses this value when it reports an error.
    pub(super) is_wrapped: bool,
    /// Whether a request changes something, although neither its method nor its rights say so.
    is_changing: bool,
    /// The part of the node that the route belongs to. Logins can be required for each part.
    pub(crate) area: Area,
    /// Whether the route belongs to the API for the console of Nacos 3, so that the console's logins apply to it too.
    pub(crate) is_console_api: bool,
    /// Says which requests of a route for applications are administration all the same.
    pub(crate) is_administration: Option<fn(&Params<'_>) -> bool>,
    /// How many times as large as others the body of a request may be, if it carries texts of configurations.
    pub(super) text_factor: Option<usize>,
    /// Whether the body has the source of a plan.
    pub(super) has_source: bool,
    /// Whether the requests are long polls.
    pub(super) is_long_poll: bool,
    /// Whether the answers are metrics, which must not wait for other slow work.
    pub(super) is_metrics: bool,
    /// Whether monitors send the requests, as health probes or scrapes.
    pub(super) is_for_monitors: bool,
    /// Whether the route is a liveness or readiness probe, which every machine may ask.
    pub(crate) is_probe: bool,
    /// Whether a member catches up before it admits a request, because the request is about agreed data.
    pub(super) is_agreed: bool,
    /// Says which requests of such a route are not about agreed data after all.
    pub(super) is_ephemeral: Option<fn(&Call<'_>) -> bool>,
    /// Whether a member answers even if it can't catch up. Operators need the console most when something is wrong, and
    /// applications find ephemeral services in lists of services.
    pub(super) is_always_answered: bool,
    /// For a page of the web console, the function that turns a refusal into a page too.
    pub(crate) refusal_page: Option<RefusalPage>,
}

/// Says which requests of a route are heartbeats of an instance.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Heartbeats {
    /// None of them.
    None,
    /// All of them.
    All,
    /// Those with the parameter `heartBeat=true`. All other requests of the route are registrations.
    Marked,
}

/// The node of a cluster that has to handle a request (`spec/distro.md` 5).
#[derive(Clone, Copy)]
pub(super) enum Executor {
    /// Any node can handle the request. So the node that receives it from the client also answers it.
    Any,
    /// The node that owns the service. The function finds out which service the request is about.
    Owner(FindService),
    /// The node that owns the service, if the request is about an ephemeral instance. A request about a persistent
    /// instance is handled by the node that receives it, because such changes go through the Raft group.
    OwnerIfEphemeral(FindService),
}

impl Route {
    /// Whether the route answers `method` like its own. Load balancers probe with `HEAD` or `OPTIONS`, and must get the true
    /// status.
    pub(super) fn also_answers(&self, method: &Method) -> bool {
        (method == Method::HEAD || (method == Method::OPTIONS && self.access == Access::Open))
            && self.method == Method::GET
    }

    fn new(method: Method, path: &'static str, handler: Handler, access: Access) -> Self {
        Self {
            method,
            path: path.into(),
            handler,
            handler_like_2: None,
            access,
            executor: Executor::Any,
            heartbeats: Heartbeats::None,
            is_wrapped: false,
            is_changing: false,
            area: Area::Admin,
            is_console_api: false,
            is_administration: None,
            text_factor: None,
            has_source: false,
            is_long_poll: false,
            is_metrics: false,
            is_for_monitors: false,
            is_probe: false,
            is_agreed: false,
            is_ephemeral: None,
            is_always_answered: false,
            refusal_page: None,
        }
    }

    fn or_like_2(self, handler: Handler) -> Self {
        Self { handler_like_2: Some(handler), ..self }
    }

    fn by_owner(self, find_service: FindService) -> Self {
        Self { executor: Executor::Owner(find_service), ..self }
    }

    fn by_owner_if_ephemeral(self, find_service: FindService) -> Self {
        Self { executor: Executor::OwnerIfEphemeral(find_service), ..self }
    }

    fn with_heartbeats(self, heartbeats: Heartbeats) -> Self {
        Self { heartbeats, ..self }
    }

    /// Marks a route that applications use. All other routes of the API count as administration.
    fn for_clients(self) -> Self {
        Self { area: Area::Clients, ..self }
    }

    pub(crate) fn page(self, refusal_page: RefusalPage) -> Self {
        Self { area: Area::Console, refusal_page: Some(refusal_page), ..self.agreed_if_possible() }
    }

    pub(crate) fn has_only_beats(&self) -> bool {
        self.heartbeats == Heartbeats::All
    }

    pub(crate) fn agreed_if_possible(self) -> Self {
        Self { is_agreed: true, is_always_answered: true, ..self }
    }

    fn agreed_unless_ephemeral(self) -> Self {
        Self { is_agreed: true, is_ephemeral: Some(super::ns::instance::is_about_ephemeral), ..self }
    }

    /// Whether a member that is behind refuses the requests, because they read agreed data.
    pub(super) fn reads_agreed(&self) -> bool {
        self.is_agreed && self.method == Method::GET && !self.is_always_answered
    }

    fn metrics(self) -> Self {
        Self { is_metrics: true, ..self }
    }

    fn wrapped(self) -> Self {
        Self { is_wrapped: true, ..self }
    }

    fn changing(self) -> Self {
        Self { is_changing: true, ..self }
    }

    /// Whether a request with this method may change something.
    pub(super) fn changes(&self, method: &Method) -> bool {
        self.is_changing || self.access.changes(method)
    }
}

/// Returns all routes of the API.
pub(crate) fn table() -> Vec<Route> {
    let mut routes = [
        naming(),
        newer_naming(),
        configurations(),
        members(),
        accounts(),
        newer_namespaces(),
        console_and_probes(),
        commands(),
    ]
    .concat();
    for route in &mut routes {
        let is_below = |paths: &str| paths.split_whitespace().any(|path| is_at_or_below(&route.path, path));
        route.is_agreed |= is_below(AGREED) && !is_below(NOT_AGREED);
        route.is_for_monitors = is_below(FOR_MONITORS);
        route.is_probe = PROBES.iter().any(|end| route.path.ends_with(end));
    }
    routes.extend(console_api(&routes));
    for (path, alias) in ALIASES {
        let below: Vec<Route> = routes.iter().filter(|route| is_at_or_below(&route.path, path)).cloned().collect();
        routes.extend(below.into_iter().map(|route| {
            let path = Cow::Owned(route.path.replacen(path, alias, 1));
            Route { path, ..route }
        }));
    }
    routes
}

/// Creates the counters for answered requests, one for each route. A request to a route that also registers instances
/// never counts as a heartbeat.
pub(crate) fn traffic(routes: &'static [Route]) -> Traffic {
    Traffic::new(routes.iter().map(|route| (route.method.as_str(), &*route.path, route.has_only_beats())))
}

/// The routes at and below these paths serve health probes and scrapes.
const FOR_MONITORS: &str = "/actuator /prometheus /v1/console/health /v2/console/health /v3/console/health \
    /v1/console/server/state /v3/admin/core/state /v3/admin/core/ops/readiness /v1/cs/health /v1/ns/health/server \
    /v1/ns/operator/metrics /v2/ns/operator/metrics /v2/ns/ops/metrics /v3/admin/ns/ops/metrics /v1/status";
/// The paths of the probes end like this.
const PROBES: [&str; 4] = ["/liveness", "/readiness", "/actuator/health", "/cluster/settled"];
/// All routes at and below these paths are about agreed data, except for those in [`NOT_AGREED`]. Instances are missing
/// here, because their lists and beats never wait. A route of the console API follows its twin.
const AGREED: &str = "/v1/cs /v2/cs /v3/client/cs /v3/admin/cs /login /v1/auth /v3/auth /v1/console/namespaces \
    /v2/console/namespace /v3/admin/core/namespace /v1/ns/service /v2/ns/service /v3/admin/ns/service /v1/ns/cluster \
    /v3/admin/ns/cluster /v1/ns/catalog/service /v1/ns/operator/switches /v2/ns/operator/switches /v2/ns/ops/switches \
    /v3/admin/ns/ops/switches /v1/backup";
/// A route at or below these paths is only about agreed data if its row says so.
const NOT_AGREED: &str = "/v1/cs/health /v1/cs/syntax /v1/ns/service/list /v1/ns/service/names \
    /v1/ns/service/subscribers /v1/ns/service/checksum /v1/ns/service/status /v2/ns/service/list \
    /v3/admin/ns/service/subscribers /v3/admin/ns/service/selector /v3/admin/cs/ops/log";

/// Paths that have a second name in Nacos. The second name also works for all paths below them. For example,
/// `/v1/ns/instance/list` is the same as `/v1/ns/api/list`.
pub(crate) const ALIASES: [(&str, &str); 3] =
    [("/v1/ns/instance", "/v1/ns/api"), ("/v1/ns/operator", "/v1/ns/ops"), ("/v1/auth/users", "/v1/auth")];

/// Nacos 3 serves these APIs on the port of its console, where they have no context path.
const ALSO_AT_ROOT: [&str; 2] = ["/v3/console", "/v3/auth"];

/// Returns the context path that the path `sent` must begin with. That is the node's `context`, or none for the APIs in
/// `ALSO_AT_ROOT`. A custom context path applies to them too, because its operator may rely on it to keep requests away.
#[inline]
pub(crate) fn context_of<'c>(sent: &str, context: &'c str) -> &'c str {
    let context = context.trim_end_matches('/');
    if ALSO_AT_ROOT.iter().any(|api| is_at_or_below(sent, api)) && context == "/nacos" { "" } else { context }
}

/// Returns whether `path` is equal to `parent` or lies below it.
#[inline(always)]
pub(crate) fn is_at_or_below(path: &str, parent: &str) -> bool {
    path.strip_prefix(parent).is_some_and(|rest| rest.is_empty() || rest.starts_with('/'))
}

/// Finds the service that a request names by the parameters `serviceName` and `groupName`. If `serviceName` is missing,
/// the older parameter `dom` is used.
fn find_service<'c>(call: &'c Call<'_>) -> Result<RequestedService<'c>> {
    call.service()
}

/// Finds the service that a request names by `dom`. Clients older than Nacos 1.0 use this parameter.
fn find_dom<'c>(call: &'c Call<'_>) -> Result<RequestedService<'c>> {
    call.dom()
}

fn delete(path: &'static str, handler: Handler, access: Access) -> Route {
    Route::new(Method::DELETE, path, handler, access)
}

pub(crate) fn get(path: &'static str, handler: Handler, access: Access) -> Route {
    Route::new(Method::GET, path, handler, access)
}

fn patch(path: &'static str, handler: Handler, access: Access) -> Route {
    Route::new(Method::PATCH, path, handler, access)
}

pub(crate) fn post(path: &'static str, handler: Handler, access: Access) -> Route {
    Route::new(Method::POST, path, handler, access)
}

fn put(path: &'static str, handler: Handler, access: Access) -> Route {
    Route::new(Method::PUT, path, handler, access)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::http::world::ROUTES;

    #[test]
    fn every_path_of_agreed_data_exists_and_no_beat_waits() {
        for path in AGREED.split_whitespace().chain(NOT_AGREED.split_whitespace()) {
            assert!(ROUTES.iter().any(|route| is_at_or_below(&route.path, path)), "{path}");
        }
        let may_wait = |route: &Route| route.heartbeats == Heartbeats::None && !route.path.ends_with("/instance/list");
        assert!(ROUTES.iter().filter(|route| route.is_agreed).all(may_wait));
    }

    #[test]
    fn an_alias_stands_for_a_path_and_all_below() {
        let find = |path: &str| ROUTES.iter().find(|route| route.path == path);
        for path in ["/v1/ns/api", "/v1/ns/api/beat", "/v1/ns/ops/switches", "/v1/auth", "/v1/auth/login"] {
            assert!(find(path).is_some(), "{path}");
        }
        assert!(find("/v1/ns/api/beat").is_some_and(|route| route.heartbeats == Heartbeats::All));
        assert!(find("/v1/ns/apilist").is_none());
    }
}
