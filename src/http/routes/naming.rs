//! Lists the routes for services and their instances.

use super::{Heartbeats, Route, delete, find_dom, find_service, get, patch, post, put};
use crate::auth::access::{
    ADMIN, Access, LOGGED_IN, OPEN, PEER, PEER_OR_ADMIN, PUSH_STATE, READ, READ_ALL, READ_DOM, READ_GROUP,
    READ_NAMESPACE, WRITE, WRITE_DOM, WRITE_SWITCHES,
};
use crate::http::ns::{catalog, cluster, health, instance, legacy, operator, service};
use crate::http::{like_2, v2, v3};

/// The naming API of Nacos 1.x.
pub(super) fn naming() -> Vec<Route> {
    vec![
        post("/v1/ns/instance", instance::register, WRITE).for_clients().by_owner_if_ephemeral(find_service),
        delete("/v1/ns/instance", instance::deregister, WRITE).for_clients().by_owner_if_ephemeral(find_service),
        put("/v1/ns/instance", instance::update, WRITE)
            .or_like_2(like_2::instance::update)
            .for_clients()
            .by_owner(find_service),
        patch("/v1/ns/instance", instance::patch, WRITE)
            .or_like_2(like_2::instance::patch)
            .for_clients()
            .by_owner(find_service),
        get("/v1/ns/instance", instance::detail, READ)
            .or_like_2(like_2::instance::detail)
            .for_clients()
            .agreed_unless_ephemeral(),
        get("/v1/ns/instance/list", instance::list, READ).or_like_2(like_2::instance::list).for_clients(),
        put("/v1/ns/instance/beat", instance::beat, WRITE)
            .for_clients()
            .by_owner(find_service)
            .with_heartbeats(Heartbeats::All),
        delete("/v1/ns/instance/override", instance::reset_override, WRITE),
        get("/v1/ns/instance/statuses", instance::statuses, PEER),
        put("/v1/ns/instance/metadata/batch", instance::merge_metadata, WRITE)
            .or_like_2(like_2::instance::merge_metadata)
            .by_owner(find_service),
        delete("/v1/ns/instance/metadata/batch", instance::remove_metadata, WRITE)
            .or_like_2(like_2::instance::remove_metadata)
            .by_owner(find_service),
        get("/v1/ns/api/srvIPXT", legacy::list, READ_DOM).for_clients(),
        get("/v1/ns/api/clientBeat", legacy::beat, WRITE_DOM)
            .for_clients()
            .by_owner(find_dom)
            .with_heartbeats(Heartbeats::All),
        get("/v1/ns/api/allDomNames", legacy::all_names, READ_ALL).for_clients(),
        put("/v1/ns/health", health::set, WRITE).by_owner(find_service),
        put("/v1/ns/health/instance", health::set, WRITE).by_owner(find_service),
        get("/v1/ns/health/server", health::server, OPEN),
        post("/v1/ns/service", service::create, WRITE),
        delete("/v1/ns/service", service::delete, WRITE).or_like_2(like_2::service::delete),
        put("/v1/ns/service", service::update, WRITE),
        get("/v1/ns/service", service::detail, READ).or_like_2(like_2::service::detail),
        get("/v1/ns/service/list", service::list, READ_GROUP).for_clients().agreed_if_possible(),
        get("/v1/ns/service/names", service::names, READ_ALL).or_like_2(like_2::service::names),
        get("/v1/ns/service/subscribers", service::subscribers, READ_NAMESPACE),
        put("/v1/ns/service/checksum", service::checksum, PEER),
        post("/v1/ns/service/status", service::status, PEER),
        put("/v1/ns/cluster", cluster::update, WRITE),
        get("/v1/ns/catalog/service", catalog::service, READ).or_like_2(like_2::service::catalog_service),
        get("/v1/ns/catalog/instances", catalog::instances, READ).or_like_2(like_2::service::catalog_instances),
        get("/v1/ns/catalog/services", catalog::services, READ_NAMESPACE)
            .or_like_2(like_2::service::catalog_services)
            .agreed_if_possible(),
        get("/v1/ns/catalog/rt/service", catalog::response_times, READ),
        get("/v1/ns/operator/metrics", operator::metrics, OPEN).or_like_2(like_2::node::metrics).metrics(),
        get("/v1/ns/operator/restore", operator::restore, LOGGED_IN),
        get("/v1/ns/operator/switches", operator::switches::show, OPEN),
        put("/v1/ns/operator/switches", operator::switches::change, WRITE_SWITCHES),
        get("/v1/ns/operator/servers", operator::members::servers, OPEN),
        get("/v1/ns/operator/push/state", operator::push_state, PUSH_STATE),
        get("/v1/ns/operator/distro/server", operator::members::distro_server, READ),
        get("/v1/ns/operator/distro/status", operator::members::distro_status, OPEN),
        get("/v1/ns/operator/cluster/state", operator::members::cluster_state, OPEN),
        put("/v1/ns/operator/log", operator::log, ADMIN),
        get("/v1/ns/operator/server/status", operator::members::server_status, PEER_OR_ADMIN),
    ]
}

/// The naming APIs of Nacos 2.x and 3.x, for programs without a Nacos client. Nacos clients of these versions use gRPC.
pub(super) fn newer_naming() -> Vec<Route> {
    let routes = [
        post("/v2/ns/instance", v2::instance::register, WRITE).for_clients().by_owner_if_ephemeral(find_service),
        delete("/v2/ns/instance", v2::instance::deregister, WRITE).for_clients().by_owner_if_ephemeral(find_service),
        put("/v2/ns/instance", v2::instance::update, WRITE).for_clients().by_owner(find_service),
        patch("/v2/ns/instance", v2::instance::patch, WRITE).for_clients().by_owner(find_service),
        put("/v2/ns/instance/metadata/batch", v2::metadata::merge, WRITE).by_owner(find_service),
        delete("/v2/ns/instance/metadata/batch", v2::metadata::remove, WRITE).by_owner(find_service),
        get("/v2/ns/catalog/instances", v2::instance::catalog, READ),
        get("/v2/ns/instance", v2::instance::detail, READ).for_clients().agreed_unless_ephemeral(),
        get("/v2/ns/instance/list", v2::instance::list, READ).for_clients(),
        put("/v2/ns/instance/beat", instance::beat, WRITE)
            .for_clients()
            .by_owner(find_service)
            .with_heartbeats(Heartbeats::All),
        put("/v2/ns/health", v2::instance::set_health, WRITE).by_owner(find_service),
        put("/v2/ns/health/instance", v2::instance::set_health, WRITE).by_owner(find_service),
        post("/v2/ns/service", v2::service::create, WRITE),
        delete("/v2/ns/service", v2::service::delete, WRITE),
        put("/v2/ns/service", v2::service::update, WRITE),
        get("/v2/ns/service", v2::service::detail, READ),
        get("/v2/ns/service/list", v2::service::list, READ_GROUP).for_clients().agreed_if_possible(),
        post("/v3/client/ns/instance", v3::register, WRITE)
            .for_clients()
            .by_owner_if_ephemeral(find_service)
            .with_heartbeats(Heartbeats::Marked),
        delete("/v3/client/ns/instance", v2::instance::deregister, WRITE)
            .for_clients()
            .by_owner_if_ephemeral(find_service),
        get("/v3/client/ns/instance/list", v3::list, READ).for_clients(),
    ];
    let mut routes = Vec::from(routes);
    routes.extend(administration_of_3x());
    for parent in ["/v2/ns/client", "/v3/admin/ns/client"] {
        routes.extend(below(parent, clients()));
    }
    for (parent, read) in [("/v2/ns/operator", OPEN), ("/v2/ns/ops", OPEN), ("/v3/admin/ns/ops", LOGGED_IN)] {
        routes.extend(below(parent, switches_and_metrics(read)));
    }
    routes.into_iter().map(Route::wrapped).collect()
}

/// The routes by which tools of Nacos 3.x manage services and instances.
fn administration_of_3x() -> Vec<Route> {
    vec![
        post("/v3/admin/ns/service", v2::service::create, WRITE),
        delete("/v3/admin/ns/service", v2::service::delete, WRITE),
        put("/v3/admin/ns/service", v2::service::update, WRITE),
        get("/v3/admin/ns/service", v3::naming::service, READ),
        get("/v3/admin/ns/service/list", v3::naming::services, READ_NAMESPACE),
        get("/v3/admin/ns/service/subscribers", v3::naming::subscribers, READ),
        post("/v3/admin/ns/instance", v2::instance::register, WRITE).by_owner_if_ephemeral(find_service),
        delete("/v3/admin/ns/instance", v2::instance::deregister, WRITE).by_owner_if_ephemeral(find_service),
        put("/v3/admin/ns/instance", v3::naming::update_instance, WRITE).by_owner(find_service),
        put("/v3/admin/ns/instance/partial", v3::naming::update_instance, WRITE).by_owner(find_service),
        get("/v3/admin/ns/instance", v3::naming::instance, READ).agreed_unless_ephemeral(),
        get("/v3/admin/ns/instance/list", v3::naming::instances, READ),
        put("/v3/admin/ns/instance/metadata/batch", v2::metadata::merge, WRITE).by_owner(find_service),
        delete("/v3/admin/ns/instance/metadata/batch", v2::metadata::remove, WRITE).by_owner(find_service),
        put("/v3/admin/ns/cluster", v3::naming::update_cluster, WRITE),
        put("/v3/admin/ns/health/instance", v2::instance::set_health, WRITE).by_owner(find_service),
        get("/v3/admin/ns/health/checkers", v3::naming::checkers, LOGGED_IN),
        get("/v3/admin/ns/service/selector/types", v3::naming::selector_types, LOGGED_IN),
        put("/v3/admin/ns/ops/log", v3::operator::naming_log, ADMIN),
    ]
}

fn clients() -> Vec<Route> {
    vec![
        get("", v2::clients::detail, READ_ALL),
        get("/list", v2::clients::list, READ_ALL),
        get("/publish/list", v2::clients::published, READ_ALL),
        get("/subscribe/list", v2::clients::subscribed, READ_ALL),
        get("/service/publisher/list", v2::clients::publishers, READ),
        get("/service/subscriber/list", v2::clients::subscribers, READ),
    ]
}

/// Returns the routes for switches and metrics. `read` is the right that a caller needs to see them.
fn switches_and_metrics(read: Access) -> Vec<Route> {
    vec![
        get("/switches", v2::operator::switches, read),
        put("/switches", v2::operator::change_switch, WRITE_SWITCHES),
        get("/metrics", v2::operator::metrics, read),
    ]
}

/// Puts `parent` in front of the paths of `routes`.
fn below(parent: &str, routes: Vec<Route>) -> impl Iterator<Item = Route> {
    routes.into_iter().map(move |route| Route { path: [parent, &route.path].concat().into(), ..route })
}
