//! Keeps the released functions of `api`, `auth` and `grpc` that the program has replaced by fuller ones.

use std::sync::Arc;

use bytes::Bytes;

use crate::api::instances::updates::{Found, Way, not_exist};
use crate::api::instances::{Dialect, Request, connected::Waits, keeper::Keeper, keeper::Pending, lists};
use crate::api::{App, records::Console, records::events::Events, state::NodeState};
use crate::auth::{Auth, Options, token::Claims, token::TokenError, token::Tokens};
use crate::error::Result;
use crate::grpc::Grpc;
use crate::model::{InstanceKey, ServiceKey, command::Command, command::Patch, restart::Restart};
use crate::push::{self, list::unknown_service_info};
use crate::registry::{ListForm, Registry};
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
    /// Records the outcome of a registration. Returns the command that removes the replaced instances, if any are left.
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

/// Returns the instances of a service in the form of Nacos 2.x or 3.x. Empty `clusters` stand for all.
pub fn service_info(app: &App, service: &ServiceKey, form: ListForm, healthy_only: bool, clusters: &str) -> Bytes {
    let key = lists::list_key(app, form, healthy_only, clusters);
    match app.registry.find_service(service) {
        Some(service) => push::list::list(&service, &key, || lists::now_ms(app)),
        None => unknown_service_info(&service.name, &key, lists::now_ms(app)),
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

impl Registry {
    /// Returns the command for an update. The instance of a connected client only gets what is `named`. For any other,
    /// `as_in_1x` makes the command, which may also create the instance, unless connected clients use the service.
    #[doc(hidden)]
    pub fn plan_update(
        &self,
        key: InstanceKey,
        named: Patch,
        as_in_1x: impl FnOnce(InstanceKey) -> Command,
    ) -> Result<Command> {
        match Request::new(key, Dialect::Nacos1).find(self, Way::Whole) {
            (key, Found::Connected) => Ok(Command::Override(key, named)),
            (key, Found::NothingAmongConnected) => Err(not_exist(&key)),
            (key, Found::Nothing | Found::Plain | Found::PersistentOfLater | Found::Shadowed) => Ok(as_in_1x(key)),
        }
    }
}
