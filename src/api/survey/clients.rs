//! Selects the connected clients of this node that a survey asks for, and leaves out what the user may not see.

use std::net::SocketAddr;
use std::sync::{Arc, Weak};

use serde::{Deserialize, Serialize};

use super::machines::{Host, User};
use crate::api::App;
use crate::api::balance::{Destination, Open};
use crate::model::pattern::Part;
use crate::model::tie::Tie;
use crate::model::{InstanceKey, ServiceKey};

/// How many instances and how many subscriptions of each client a list of clients contains.
const LISTED_SERVICES: usize = 3;

/// The transport that keeps connections to clients.
pub(crate) trait Connections: Send + Sync {
    /// Returns the clients that have introduced themselves. Each is described when the iterator reaches it.
    fn describe(&self) -> Box<dyn Iterator<Item = Connection> + '_>;

    /// Returns the same clients without their services.
    fn open(&self) -> Vec<Open>;

    /// Returns the same clients with all that they use.
    fn users(&self) -> Vec<User>;

    /// Asks the client of a connection to reconnect.
    fn refer(&self, connection: u64, to: Option<&Destination>);

    /// Returns the ties of all connections.
    fn ties(&self) -> Vec<Tie>;

    /// Makes all clients unheard until their next message.
    fn call_roll(&self);

    /// Asks the unheard clients for a sign of life.
    fn question_unheard(&self);
}

/// A connected client at one moment.
#[derive(Serialize, Deserialize)]
pub(crate) struct Connection {
    /// The address that the connection comes from.
    pub(crate) address: SocketAddr,
    /// Members before 0.7.0 send none.
    #[serde(default)]
    pub(crate) host: Option<Host>,
    pub(crate) app: String,
    /// Name and version of the client's library.
    pub(crate) agent: String,
    /// Unix time in ms at which the connection was opened.
    pub(crate) since_ms: u64,
    pub(crate) instances: Excerpt<InstanceKey>,
    pub(crate) subscriptions: Excerpt<ServiceKey>,
}

/// The beginning of a list.
#[derive(Serialize, Deserialize)]
pub(crate) struct Excerpt<T> {
    pub(crate) first: Vec<T>,
    /// The number of entries that are left out.
    pub(crate) more: usize,
}

impl<T: Ord> Excerpt<T> {
    pub(crate) fn whole(first: Vec<T>) -> Self {
        Self { first, more: 0 }
    }

    fn cut(mut self, limit: usize) -> Self {
        self.first.sort_unstable();
        self.first.dedup();
        self.more += self.first.len().saturating_sub(limit);
        self.first.truncate(limit);
        self.first.shrink_to_fit();
        self
    }
}

/// Which clients a user gets to see.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Visible {
    /// A client is shown with its services in this namespace, if it has any.
    pub(crate) namespace: Arc<str>,
    /// Whether clients without any instance or subscription are shown too. They belong to no namespace.
    pub(crate) has_idle: bool,
}

impl Connection {
    pub(super) fn order(&self) -> (&str, SocketAddr) {
        (&self.app, self.address)
    }

    fn services(&self) -> impl Iterator<Item = &ServiceKey> {
        self.instances.first.iter().map(|key| &key.service).chain(&self.subscriptions.first)
    }

    fn within(mut self, visible: &Visible) -> Option<Self> {
        if self.services().next().is_none() {
            return visible.has_idle.then_some(self);
        }
        self.instances.first.retain(|key| key.service.namespace == visible.namespace);
        self.subscriptions.first.retain(|key| key.namespace == visible.namespace);
        let has_services = self.services().next().is_some();
        has_services.then_some(self)
    }

    fn contains(&self, part: &Part) -> bool {
        let has = |text: &str| part.is_in(text);
        has(&self.app)
            || has(&self.agent)
            || has(&self.address.to_string())
            || self.services().any(|key| has(&key.name))
    }

    fn cut(self, limit: usize) -> Self {
        Self { instances: self.instances.cut(limit), subscriptions: self.subscriptions.cut(limit), ..self }
    }
}

/// Returns the clients whose application, library, address or visible services contain `filter`.
pub(super) fn matching(app: &App, visible: &Visible, filter: &str) -> Vec<Connection> {
    let filter = Part::new(filter);
    select(app, LISTED_SERVICES, |client| client.within(visible).filter(|client| client.contains(&filter)))
}

pub(super) fn at(app: &App, visible: &Visible, address: SocketAddr) -> Vec<Connection> {
    select(app, usize::MAX, |client| if client.address == address { client.within(visible) } else { None })
}

/// Returns the clients that have registered an instance, without the names of their services.
pub(super) fn holding(app: &App, key: &InstanceKey) -> Vec<Connection> {
    select(app, 0, |client| client.instances.first.contains(key).then_some(client))
}

/// Returns the transport that keeps connections, if this node has one.
pub(in crate::api) fn connections(app: &App) -> Option<Arc<dyn Connections>> {
    app.connections.get().and_then(Weak::upgrade)
}

fn select(app: &App, max_services: usize, keep: impl Fn(Connection) -> Option<Connection>) -> Vec<Connection> {
    let Some(connections) = connections(app) else { return Vec::new() };
    let mut clients: Vec<_> = connections.describe().filter_map(keep).map(|one| one.cut(max_services)).collect();
    clients.sort_unstable_by(|a, b| a.order().cmp(&b.order()));
    clients
}
