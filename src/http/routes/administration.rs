//! Lists the routes for accounts, namespaces and probes.

use super::{Route, delete, get, post, put};
use crate::auth::access::{ADMIN, LOGGED_IN, OPEN, OWN, READ_ACCOUNTS, READ_ALL, WRITE_ACCOUNTS};
use crate::http::auth::{login::login, permissions, roles, session, users};
use crate::http::console::{self, namespaces};
use crate::http::{actuator, discovery, v3};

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
        put("/v1/auth/users", users::change_password, OWN),
        delete("/v1/auth/users", users::delete, WRITE_ACCOUNTS),
        get("/v1/auth/roles", roles::list, READ_ACCOUNTS),
        get("/v1/auth/roles/search", roles::search, READ_ACCOUNTS),
        post("/v1/auth/roles", roles::grant, WRITE_ACCOUNTS),
        delete("/v1/auth/roles", roles::revoke, WRITE_ACCOUNTS),
        get("/v1/auth/permissions", permissions::list, READ_ACCOUNTS),
        post("/v1/auth/permissions", permissions::permit, WRITE_ACCOUNTS),
        delete("/v1/auth/permissions", permissions::forbid, WRITE_ACCOUNTS),
    ]
}

/// Returns the routes for the console of Nacos, and for health checks and metrics.
pub(super) fn console_and_probes() -> Vec<Route> {
    vec![
        get("/v1/console/health/liveness", console::liveness, OPEN),
        get("/v1/console/health/readiness", console::readiness, OPEN),
        get("/v1/console/server/state", console::state, OPEN),
        get("/v3/admin/core/state/liveness", v3::liveness, OPEN),
        get("/v3/admin/core/state/readiness", v3::readiness, OPEN),
        get("/v1/console/namespaces", namespaces::show, LOGGED_IN),
        post("/v1/console/namespaces", namespaces::create, ADMIN),
        put("/v1/console/namespaces", namespaces::rename, ADMIN),
        delete("/v1/console/namespaces", namespaces::remove, ADMIN),
        get("/actuator", actuator::links, OPEN),
        get("/actuator/health", actuator::health, OPEN),
        get("/actuator/info", actuator::info, LOGGED_IN),
        get("/actuator/prometheus", actuator::prometheus, LOGGED_IN),
        get(discovery::ROOT, discovery::show, READ_ALL).for_clients(),
    ]
}
