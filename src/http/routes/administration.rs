//! Lists the routes for accounts, namespaces, the commands for every day, the journal, backups and probes.

use super::{Route, delete, get, post, put};
use crate::auth::access::{
    ADMIN, EACH_SERVICE, LOGGED_IN, OPEN, OWN, READ, READ_ACCOUNTS, READ_ALL, READ_GROUP, WRITE, WRITE_ACCOUNTS,
};
use crate::http::auth::{login::login, permissions, roles, session, users};
use crate::http::console::{self, namespaces};
use crate::http::v2::namespace;
use crate::http::{actuator, backup, discovery, inventory, journal, like_2, maintenances, v3};
use crate::wire::configuration::Api;

/// Returns the routes for logins, and for the administration of users, roles and permissions.
pub(super) fn accounts() -> Vec<Route> {
    vec![
        post("/login", session::login, OPEN),
        post("/logout", session::logout, OPEN),
        post("/v1/auth/users/login", login, OPEN),
        post("/v3/auth/user/login", login, OPEN),
        get("/v1/auth/users", users::list, READ_ACCOUNTS),
        get("/v1/auth/users/search", users::search, READ_ACCOUNTS),
        post("/v1/auth/users", users::create, WRITE_ACCOUNTS),
        post("/v1/auth/users/admin", users::first_admin, OPEN).wrapped(),
        put("/v1/auth/users", users::change_password, OWN),
        delete("/v1/auth/users", users::delete, WRITE_ACCOUNTS),
        get("/v1/auth/roles", roles::list, READ_ACCOUNTS),
        get("/v1/auth/roles/search", roles::search, READ_ACCOUNTS),
        post("/v1/auth/roles", roles::grant, WRITE_ACCOUNTS),
        delete("/v1/auth/roles", roles::revoke, WRITE_ACCOUNTS),
        get("/v1/auth/permissions", permissions::list, READ_ACCOUNTS),
        post("/v1/auth/permissions", permissions::permit, WRITE_ACCOUNTS),
        delete("/v1/auth/permissions", permissions::forbid, WRITE_ACCOUNTS),
        post("/v3/auth/user/admin", users::first_admin, OPEN).wrapped(),
        get("/v3/auth/user/list", users::list, READ_ACCOUNTS).wrapped(),
        get("/v3/auth/user/search", users::search, READ_ACCOUNTS).wrapped(),
        post("/v3/auth/user", users::create, WRITE_ACCOUNTS).wrapped(),
        put("/v3/auth/user", users::change_password, OWN).wrapped(),
        delete("/v3/auth/user", users::delete, WRITE_ACCOUNTS).wrapped(),
        get("/v3/auth/role/list", roles::list, READ_ACCOUNTS).wrapped(),
        get("/v3/auth/role/search", roles::search, READ_ACCOUNTS).wrapped(),
        post("/v3/auth/role", roles::grant, WRITE_ACCOUNTS).wrapped(),
        delete("/v3/auth/role", roles::revoke, WRITE_ACCOUNTS).wrapped(),
        get("/v3/auth/permission/list", permissions::list, READ_ACCOUNTS).wrapped(),
        get("/v3/auth/permission", permissions::exists, READ_ACCOUNTS).wrapped(),
        post("/v3/auth/permission", permissions::permit, WRITE_ACCOUNTS).wrapped(),
        delete("/v3/auth/permission", permissions::forbid, WRITE_ACCOUNTS).wrapped(),
    ]
}

/// Returns the routes for namespaces in the APIs of Nacos 2.x and 3.x.
pub(super) fn newer_namespaces() -> Vec<Route> {
    vec![
        get("/v2/console/namespace/list", |call| namespace::list(call, Api::V2), LOGGED_IN).wrapped(),
        get("/v2/console/namespace", |call| namespace::show(call, Api::V2), LOGGED_IN).wrapped(),
        post("/v2/console/namespace", |call| namespace::create(call, Api::V2), ADMIN).wrapped(),
        put("/v2/console/namespace", namespace::rename, ADMIN).wrapped(),
        delete("/v2/console/namespace", namespace::remove, ADMIN).wrapped(),
        get("/v3/admin/core/namespace/list", |call| namespace::list(call, Api::V3), LOGGED_IN).wrapped(),
        get("/v3/admin/core/namespace/check", namespace::count, LOGGED_IN).wrapped(),
        get("/v3/admin/core/namespace", |call| namespace::show(call, Api::V3), LOGGED_IN).wrapped(),
        post("/v3/admin/core/namespace", |call| namespace::create(call, Api::V3), ADMIN).wrapped(),
        put("/v3/admin/core/namespace", namespace::rename, ADMIN).wrapped(),
        delete("/v3/admin/core/namespace", namespace::remove, ADMIN).wrapped(),
    ]
}

/// Returns the routes of the commands `status`, `services`, `offline` and `online`.
pub(super) fn commands() -> Vec<Route> {
    vec![
        get("/v1/status", inventory::status, LOGGED_IN),
        get("/v1/inventory/services", inventory::services, READ_GROUP).agreed_if_possible(),
        get("/v1/inventory/instances", inventory::instances, READ_GROUP).agreed_if_possible(),
        get("/v1/inventory/service", inventory::service, READ).agreed_if_possible(),
        get("/v1/inventory/near", inventory::near, LOGGED_IN),
        get("/v1/maintenances", maintenances::list, LOGGED_IN).agreed_if_possible(),
        post("/v1/maintenances", maintenances::begin, EACH_SERVICE).agreed_if_possible(),
        delete("/v1/maintenances", maintenances::end, EACH_SERVICE).agreed_if_possible(),
        get("/v1/maintenances/site", maintenances::site, EACH_SERVICE).agreed_if_possible(),
        post("/v1/maintenances/audience", maintenances::audience, LOGGED_IN).agreed_if_possible(),
    ]
}

/// Returns the routes for the console of Nacos, the journal, health checks and metrics.
pub(super) fn console_and_probes() -> Vec<Route> {
    vec![
        get("/v1/console/health/liveness", console::liveness, OPEN),
        get("/v1/console/health/readiness", console::readiness, OPEN),
        get("/v1/console/server/state", console::state, OPEN).or_like_2(like_2::node::state),
        get("/v2/console/health/liveness", v3::liveness, OPEN),
        get("/v2/console/health/readiness", v3::readiness, OPEN),
        get("/v3/console/health/liveness", v3::liveness, OPEN),
        get("/v3/console/health/readiness", v3::readiness, OPEN),
        get("/v3/admin/core/state", v3::state, OPEN),
        get("/v3/admin/core/state/liveness", v3::liveness, OPEN),
        get("/v3/admin/core/state/readiness", v3::readiness, OPEN),
        // The maintainer client of Nacos 3.0 asks for the readiness at this path.
        get("/v3/admin/core/ops/readiness", v3::readiness, OPEN),
        get("/v1/console/namespaces", namespaces::show, LOGGED_IN),
        post("/v1/console/namespaces", namespaces::create, ADMIN),
        put("/v1/console/namespaces", namespaces::rename, ADMIN),
        delete("/v1/console/namespaces", namespaces::remove, ADMIN),
        get("/v1/journal", journal::entries, LOGGED_IN),
        get("/v1/journal/instances", journal::instances, READ),
        delete("/v1/journal/outage", journal::dismiss, WRITE),
        delete("/v1/status/empty", journal::dismiss_empty, ADMIN),
        get("/v1/backup", backup::download, READ_ACCOUNTS),
        get("/actuator", actuator::links, OPEN),
        get("/actuator/health", actuator::health, OPEN),
        get("/actuator/health/liveness", actuator::health, OPEN),
        get("/actuator/health/readiness", actuator::readiness, OPEN),
        get("/actuator/info", actuator::info, LOGGED_IN),
        get("/actuator/prometheus", actuator::prometheus, LOGGED_IN).metrics(),
        get(discovery::ROOT, discovery::show, READ_ALL).for_clients(),
    ]
}
