//! Keeps the released short forms of functions in `api`, `auth` and `grpc`.

use std::sync::Arc;

use bytes::Bytes;

use crate::api::App;
use crate::api::instances::connected::Waits;
use crate::api::instances::keeper::{Keeper, Pending};
use crate::api::instances::lists::{list_key, now_ms};
use crate::api::records::Console;
use crate::api::records::events::Events;
use crate::api::state::NodeState;
use crate::auth::token::{Claims, TokenError, Tokens};
use crate::auth::{Auth, Options};
use crate::error::Result;
use crate::grpc::Grpc;
use crate::model::ServiceKey;
use crate::model::command::Command;
use crate::model::restart::Restart;
use crate::push::{self, list::unknown_service_info};
use crate::registry::ListForm;
use crate::settings::{AddedSettings, Config};
use crate::store::StoreStats;

impl App {
    /// Returns the date for answers and pages, in Unix ms.
    #[doc(hidden)]
    pub fn wall_now_ms(&self) -> u64 {
        self.date_ms()
    }
}

impl Keeper {
    /// Records the outcome of a registration. Returns the command that removes the replaced instances which are still
    /// there. A member first asks its peers about them, as for a [deregistration](Self::deregister).
    pub fn settle(&mut self, pending: &Pending, has_succeeded: bool, now_ms: u64) -> Option<Command> {
        let replaced = self.settle_replaced(pending, has_succeeded, now_ms);
        self.removal(replaced)
    }
}

impl Console {
    /// Creates the data of the web console for a node that has just started with `config`.
    pub fn new(restart: Restart, events: Arc<Events>, store: Arc<StoreStats>, config: &Config) -> Self {
        let added = AddedSettings::of(config)
            .inspect_err(|error| tracing::error!(target: "nacre::api::records", %error, "some settings are not used"));
        Self::with_state(restart, events, store, NodeState::new(config, added.ok().as_ref()))
    }
}

/// Returns the instances of a service in the form of Nacos 2.x or 3.x. `clusters` are the names of the wanted clusters,
/// separated by commas, or empty for all clusters. A service that doesn't exist has no instances.
pub fn service_info(app: &App, service: &ServiceKey, form: ListForm, healthy_only: bool, clusters: &str) -> Bytes {
    let key = list_key(app, form, healthy_only, clusters);
    match app.registry.find_service(service) {
        Some(service) => push::list::list(&service, &key, || now_ms(app)),
        None => unknown_service_info(&service.name, &key, now_ms(app)),
    }
}

impl Grpc {
    /// Creates the service with the default waits.
    pub fn new(app: Arc<App>) -> Self {
        Self::waiting(app, Waits { return_ms: None, override_ms: 60_000 })
    }
}

impl Auth {
    /// Creates the part of this node that checks logins and rights.
    pub fn new(options: Options) -> Result<Self> {
        Self::with_areas(options, &[])
    }

    /// Replaces the options for all requests that arrive from now on.
    pub fn replace(&self, options: Options) -> Result<()> {
        self.replace_with_areas(options, &[])
    }
}

impl Tokens {
    /// Verifies `token` and returns its content. `now_s` is the current time in seconds since 1970.
    pub fn read(&self, token: &str, now_s: u64) -> Result<Claims, TokenError> {
        self.read_bound(token, now_s).map(|(claims, _)| claims)
    }
}
