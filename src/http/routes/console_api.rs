//! Lists the routes below `/v3/console`, the API that Nacos 3 has for its console (`spec/config-service-2x.md` 9).
//!
//! Each of them is a copy of a route below `/v3/admin`, its *twin*. So the two always have the same rights and limits,
//! and wait for the same things in a cluster. A route only has its own handler if its parameters or its answer differ.

use hyper::Method;

use super::Route;
use crate::http::call::Handler;
use crate::http::v2::{member, namespace, service};
use crate::http::v3::configurations::{self, variants};
use crate::http::v3::{naming, server, transfer};

/// Each path below `/v3/console` with that of its twin below `/v3/admin`, and the methods that it has.
const TWINS: [(&str, &str, &str); 28] = [
    ("/server/state", "/core/state", "GET"),
    ("/server/announcement", "/core/state", "GET"),
    ("/server/guide", "/core/state", "GET"),
    ("/core/cluster/nodes", "/core/cluster/node/list", "GET"),
    ("/core/namespace", "/core/namespace", "GET POST PUT DELETE"),
    ("/core/namespace/list", "/core/namespace/list", "GET"),
    ("/core/namespace/exist", "/core/namespace/check", "GET"),
    ("/cs/config", "/cs/config", "GET POST DELETE"),
    ("/cs/config/batchDelete", "/cs/config/batch", "DELETE"),
    ("/cs/config/list", "/cs/config/list", "GET"),
    ("/cs/config/searchDetail", "/cs/config/list", "GET"),
    ("/cs/config/listener", "/cs/config/listener", "GET"),
    ("/cs/config/listener/ip", "/cs/listener", "GET"),
    ("/cs/config/export2", "/cs/config/export", "GET"),
    ("/cs/config/import", "/cs/config/import", "POST"),
    ("/cs/config/clone", "/cs/config/clone", "POST"),
    ("/cs/config/beta", "/cs/config/beta", "GET DELETE"),
    ("/cs/history", "/cs/history", "GET"),
    ("/cs/history/list", "/cs/history/list", "GET"),
    ("/cs/history/previous", "/cs/history/previous", "GET"),
    ("/cs/history/configs", "/cs/history/configs", "GET"),
    ("/ns/service", "/ns/service", "GET POST PUT DELETE"),
    ("/ns/service/list", "/ns/service/list", "GET"),
    ("/ns/service/subscribers", "/ns/service/subscribers", "GET"),
    ("/ns/service/selector/types", "/ns/service/selector/types", "GET"),
    ("/ns/service/cluster", "/ns/cluster", "PUT"),
    ("/ns/instance", "/ns/instance", "PUT DELETE"),
    ("/ns/instance/list", "/ns/instance/list", "GET"),
];

/// Returns the handler of a route, unless it is that of its twin.
fn own_handler(method: &Method, path: &str) -> Option<Handler> {
    Some(match (method.as_str(), path) {
        ("GET", "/server/state") => server::state,
        ("GET", "/server/announcement" | "/server/guide") => server::notice,
        ("GET", "/core/cluster/nodes") => member::list_by_keyword,
        ("POST", "/core/namespace") => namespace::create_with_custom_id,
        ("GET", "/core/namespace/exist") => namespace::is_taken,
        ("GET", "/cs/config") => configurations::show_or_null,
        ("POST", "/cs/config/clone") => transfer::clone_to_target,
        ("GET", "/cs/config/beta") => variants::show_beta_or_null,
        ("GET", "/ns/service") => |call| naming::of_known_service(call, naming::service),
        ("PUT", "/ns/service") => |call| naming::of_known_service(call, service::update),
        ("DELETE", "/ns/instance") => naming::remove_persistent,
        ("GET", "/ns/instance/list") => naming::page_of_instances,
        _ => return None,
    })
}

/// Returns the routes of the console API. `others` must contain their twins.
pub(super) fn console_api(others: &[Route]) -> Vec<Route> {
    let mut routes = Vec::new();
    for (path, twin_path, methods) in TWINS {
        let is_twin = |route: &&Route| {
            route.path.strip_prefix("/v3/admin") == Some(twin_path)
                && methods.split(' ').any(|method| route.method == method)
        };
        routes.extend(others.iter().filter(is_twin).map(|twin| Route {
            path: format!("/v3/console{path}").into(),
            handler: own_handler(&twin.method, path).unwrap_or(twin.handler),
            is_console_api: true,
            ..twin.clone()
        }));
    }
    routes
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::http::world::ROUTES;

    #[test]
    fn every_row_has_its_twins() {
        for (path, _, methods) in TWINS {
            let routes = ROUTES.iter().filter(|route| route.path.strip_prefix("/v3/console") == Some(path));
            assert_eq!(routes.count(), methods.split(' ').count(), "{path}");
        }
    }
}
