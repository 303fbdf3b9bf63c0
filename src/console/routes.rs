//! Adds the pages of the console to the routes of the API.

#[cfg(test)]
mod guide;
#[cfg(test)]
mod tests;

use std::sync::{Arc, LazyLock};

use super::{assets, configurations, login, messages};
use crate::api::App;
use crate::auth::access::{Access, LOGGED_IN, OPEN, READ, READ_ACCOUNTS, READ_NAMESPACE};
use crate::http::auth::oidc;
use crate::http::backup;
use crate::http::router::Router;
use crate::http::routes::{self, Route, get, post};

/// All routes of a node. The index of a route in this list is also the index of its request counter.
pub static ROUTES: LazyLock<Vec<Route>> = LazyLock::new(|| [routes::table(), table()].concat());

fn table() -> Vec<Route> {
    vec![
        page("/", LOGGED_IN),
        page("/index.html", LOGGED_IN),
        page("/services", READ_NAMESPACE),
        page("/service", READ),
        page("/instance", READ),
        page("/clients", READ_NAMESPACE),
        page("/configurations", LOGGED_IN),
        page("/configuration", LOGGED_IN),
        page("/editor", LOGGED_IN),
        get("/configuration-text", configurations::text::answer, LOGGED_IN).page(login::refused),
        post("/messages", messages::answer, LOGGED_IN).page(login::refused),
        page("/journal", LOGGED_IN),
        page("/restart", LOGGED_IN),
        // Only a page accepts the cookie of a plain link, which lets the browser write the file as it arrives.
        get("/backup", backup::download, READ_ACCOUNTS).page(login::refused),
        page("/cluster", LOGGED_IN),
        page("/namespaces", LOGGED_IN),
        page("/switches", LOGGED_IN),
        page("/access", READ_ACCOUNTS),
        get("/console.css", assets::style, OPEN),
        get("/console.js", assets::script, OPEN),
        get("/texts.js", |_| assets::TEXTS.answer(), OPEN),
        get("/draft.js", |_| assets::DRAFT.answer(), OPEN),
        get("/plan.js", |_| assets::PLAN.answer(), OPEN),
        get("/values.js", |_| assets::VALUES.answer(), OPEN),
        get("/editor.js", |_| assets::EDITOR.answer(), OPEN),
        get("/worker.js", |_| assets::WORKER.answer(), OPEN),
        get("/codemirror.min.js", |_| assets::CODEMIRROR.answer(), OPEN),
        get("/parsers.min.js", |_| assets::PARSERS.answer(), OPEN),
        get("/icon.svg", assets::icon, OPEN),
        get("/login", login::redirect_to_overview, OPEN),
        get("/v1/auth/oidc/login", |call| login::at_provider(call, oidc::begin(call)), OPEN),
        get("/v1/auth/oidc/callback", |call| login::at_provider(call, oidc::finish(call)), OPEN).agreed_if_possible(),
        get("/logout", login::redirect_to_overview, OPEN),
    ]
}

fn page(path: &'static str, access: Access) -> Route {
    get(path, super::page, access).page(login::refused)
}

impl Router {
    /// Creates the router for the API and the console, on a server that accepts at most `max_connections` connections.
    pub(crate) fn new(app: Arc<App>, max_connections: usize) -> Self {
        Self::with_routes(&ROUTES, app, max_connections)
    }
}
