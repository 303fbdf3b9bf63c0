//! Decides whether this node currently answers requests to the naming API, the API for services and instances
//! (`spec/instance-api.md` 1, steps 1 and 2). Operators can block single URLs, or set the status of the node to
//! `READ_ONLY` or `DOWN`, for example. A node in a cluster also refuses clients until it has loaded its data.

use std::net::IpAddr;

use hyper::header::{CONNECTION, HeaderName, HeaderValue};
use hyper::http::request::Parts;
use hyper::{Method, Uri};

use super::call::Call;
use super::call::agent_text;
use super::reply::Reply;
use super::routes::{Route, is_at_or_below};
use crate::api::App;
use crate::api::admit::{Closed, check_fit_for_lists, check_status};
use crate::api::current::Standing;
use crate::auth::access::{Action, WRITE_SWITCHES};
use crate::error::Error;
use crate::model::settings::Switches;

/// The paths of the naming API in Nacos 1.x, 2.x and 3.x. All paths below them belong to it too.
const NAMING: [&str; 5] = ["/v1/ns", "/v2/ns", "/v3/client/ns", "/v3/admin/ns", "/v3/console/ns"];
/// The start of the `User-Agent` header that the members of a cluster send. Anybody can send this header, so members
/// also have to prove that they are members, by a shared secret or by their IP address.
const MEMBER_AGENT: &str = "Nacos-Server";
/// The start of the paths on which members replicate data. On these paths the `User-Agent` header isn't checked,
/// because some members send the name of an ordinary HTTP client there, such as `Apache-HttpClient/4.5.14`.
const MEMBER_PATHS: &str = "/v1/ns/distro/";

/// Whether requests to `path` belong to the naming API. [`check`] decides whether this node may answer them now.
pub(super) fn matters_for(path: &str) -> bool {
    NAMING.iter().any(|naming| is_at_or_below(path, naming))
}

/// Refuses a request to the naming API if an operator has blocked its URL, or if the status of this node doesn't allow
/// it. `ip` is the address that the connection comes from.
///
/// # Errors
/// Returns the HTTP answer that refuses the request.
pub(super) fn check(
    app: &App,
    switches: &Switches,
    head: &Parts,
    route: Option<&Route>,
    ip: IpAddr,
) -> Result<(), Reply> {
    if route.is_some_and(|route| route.access == WRITE_SWITCHES) {
        // A request that changes the switches is always allowed. Otherwise an operator who has set the status of the
        // nodes to `DOWN` could never undo it.
        return Ok(());
    }
    limit(switches, &head.uri)?;
    let action = if head.method == Method::GET { Action::Read } else { Action::Write };
    match check_status(app, switches, action) {
        Err(Closed { status, obstacle }) if !is_from_member(app, head, route, ip) => {
            Err(Reply::closed(status.name(), obstacle))
        }
        _ => Ok(()),
    }
}

fn limit(switches: &Switches, sent: &Uri) -> Result<(), Reply> {
    if switches.limited_url_map.is_empty() {
        return Ok(());
    }
    // As in Nacos, a request without a query is compared with the blocked URLs as if it ended with `?null`.
    let target = format!("{}?{}", sent.path(), sent.query().unwrap_or("null"));
    match switches.limited_url_map.iter().find(|(prefix, _)| target.starts_with(*prefix)) {
        Some((_, status)) => Err(Reply::limited(*status)),
        None => Ok(()),
    }
}

/// Whether this request comes from another member of the cluster. Members get an answer whatever the status of this
/// node is (`spec/distro.md` 11). The `User-Agent` must be that of a member, except on the paths below
/// [`MEMBER_PATHS`].
pub(super) fn is_from_member(app: &App, head: &Parts, route: Option<&Route>, ip: IpAddr) -> bool {
    let is_member_route = || route.is_some_and(|route| route.path.starts_with(MEMBER_PATHS));
    let claims = || is_member_route() || agent_text(&head.headers).starts_with(MEMBER_AGENT);
    app.is_member() && claims() && app.auth.is_peer(app, &head.headers, ip)
}

/// Refuses an outdated list to a client library, which then asks another member. The end of the connection lets a load
/// balancer choose anew.
#[inline]
pub(super) fn send_away(call: &Call<'_>) -> Option<Reply> {
    let is_meant = call.app.is_member() && call.route.path.ends_with("/instance/list") && call.is_from_sdk();
    let denial = is_meant.then(|| check_fit_for_lists(call.app).err())??;
    let close = (CONNECTION, HeaderValue::from_static("close"));
    Some(Reply::closed("DOWN", Some(&denial.message())).with_header(close))
}

/// Adds the header `Nacre-Stale` to the answer to a read. Call this if the member is not current.
pub(super) fn mark_stale(route: &Route, result: Result<Reply, Error>) -> Result<Reply, Error> {
    let reply = if route.reads_agreed() { deny_nothing(Standing::Unsure, result) } else { result }?;
    Ok(reply.with_header((HeaderName::from_static("nacre-stale"), HeaderValue::from_static("true"))))
}

/// Turns every refusal into "unavailable", because a member that is not current must not say "not found". The statuses
/// of Nacos don't tell that from a malformed request, so the text keeps the original reason.
pub(super) fn deny_nothing(standing: Standing, result: Result<Reply, Error>) -> Result<Reply, Error> {
    let reason = match &result {
        Err(Error::Refused(reason)) => Some(reason.into()),
        Err(_) => None,
        Ok(reply) => reply.refusal_text(),
    };
    let Some(reason) = reason else { return result };
    Err(Error::Unavailable(format!("{}; by its own data, the answer would be: {reason}", standing.refusal().message())))
}

#[cfg(test)]
mod tests {
    use hyper::HeaderMap;

    use super::*;
    use crate::http::world::ROUTES;
    use crate::http::world::World;

    const STRANGER: &str = "10.0.0.9";

    fn status_of(
        app: &App,
        switches: &Switches,
        (method, target, agent): (&Method, &str, &str),
        ip: &str,
    ) -> Option<u16> {
        let request =
            hyper::Request::builder().method(method).uri(format!("/nacos{target}")).header("User-Agent", agent);
        let (head, ()) = request.body(()).unwrap().into_parts();
        let path = target.split('?').next().unwrap();
        let route = ROUTES.iter().find(|route| route.method == *method && route.path == path);
        let reply = check(app, switches, &head, route, ip.parse().unwrap()).err()?;
        Some(reply.into_response(method, &HeaderMap::new()).status().as_u16())
    }

    fn asked(app: &App, switches: &Switches, method: &Method, target: &str) -> Option<u16> {
        status_of(app, switches, (method, target, "Nacos-Server:1.4.8"), STRANGER)
    }

    fn overridden(status: Option<&str>) -> Switches {
        Switches { overridden_server_status: status.map(str::to_owned), ..Switches::default() }
    }

    #[test]
    fn limited_urls_are_prefixes_of_path_and_query() {
        let app = World::alone().app;
        let map = [("/nacos/v1/ns/service/list?pageNo=1", 429), ("/nacos/v1/ns/x?null", 404), ("/nacos/v1/ns/op", 204)];
        let limited_url_map = map.iter().map(|(url, status)| ((*url).to_owned(), *status)).collect();
        let switches = Switches { limited_url_map, ..Switches::default() };
        for (target, answer) in [
            ("/v1/ns/service/list?pageNo=1&x", Some(429)),
            ("/v1/ns/service/list?pageNo=2", None),
            ("/v1/ns/service/list", None),
            ("/v1/ns/x", Some(404)),
            ("/v1/ns/x?a", None),
            ("/v1/ns/operator/switches", Some(204)),
        ] {
            assert_eq!(asked(&app, &switches, &Method::GET, target), answer, "{target}");
        }
        assert_eq!(asked(&app, &switches, &Method::PUT, "/v1/ns/operator/switches?entry=batch"), None);
    }

    #[test]
    fn the_status_lets_through_what_it_says_and_always_the_way_out() {
        let worlds = [World::alone(), World::of_three()];
        for (status, get, put) in [
            (None, None, None),
            (Some(""), None, None),
            (Some("UP"), None, None),
            (Some("READ_ONLY"), None, Some(503)),
            (Some("WRITE_ONLY"), Some(503), None),
            (Some("DOWN"), Some(503), Some(503)),
            (Some("STARTING"), Some(503), Some(503)),
            (Some("PAUSED"), Some(503), Some(503)),
        ] {
            let switches = overridden(status);
            for world in &worlds {
                let asked = |method, target| asked(&world.app, &switches, method, target);
                assert_eq!(asked(&Method::GET, "/v1/ns/instance/list"), get, "GET while {status:?}");
                assert_eq!(asked(&Method::PUT, "/v1/ns/instance/beat"), put, "PUT while {status:?}");
                assert_eq!(asked(&Method::PUT, "/v1/ns/ops/switches?entry=x"), None, "{status:?}");
            }
        }
    }

    #[test]
    fn members_pass_as_members_alone() {
        let world = World::of_three();
        let switches = overridden(Some("DOWN"));
        let (member, own, get) = ("10.0.0.2", "10.0.0.1", Method::GET);
        for (target, agent, ip, answer) in [
            ("/v1/ns/instance/list", "Nacos-Server:1.4.8", member, None),
            ("/v1/ns/instance/list", "Nacos-Server", own, None),
            ("/v1/ns/instance/list", "Nacos-Server:1.4.8", STRANGER, Some(503)),
            ("/v1/ns/instance/list", "Nacos-Java-Client:v1.4.8", member, Some(503)),
            ("/v1/ns/distro/datum", "Apache-HttpClient/4.5.14 (Java/17.0.15)", member, None),
            ("/v1/ns/distro/datums", "Nacos-Server:1.4.8", STRANGER, Some(503)),
        ] {
            assert_eq!(status_of(&world.app, &switches, (&get, target, agent), ip), answer, "{target} {agent} {ip}");
        }
        let alone = World::alone();
        let from_itself = (&get, "/v1/ns/instance/list", "Nacos-Server");
        assert_eq!(status_of(&alone.app, &switches, from_itself, own), Some(503), "there are no members");
    }
}
