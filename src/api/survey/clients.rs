//! Selects the connected clients of this node that a survey asks for, and leaves out what the user may not see.

use std::collections::HashSet;
use std::net::SocketAddr;
use std::sync::{Arc, Weak};

use serde::{Deserialize, Serialize};

use super::users::{Glance, Test, User};
use crate::api::App;
use crate::api::balance::{Destination, Open};
use crate::model::address::Host;
use crate::model::tie::Tie;
use crate::model::{InstanceKey, ServiceKey};

/// The transport that keeps connections to clients.
pub(crate) trait Connections: Send + Sync {
    /// Returns the number of clients that have introduced themselves. The other methods only tell of these too.
    fn count(&self) -> usize;

    /// Returns the chosen clients. Each is described when the iterator reaches it.
    fn describe(&self, choice: Choice<'_>) -> Box<dyn Iterator<Item = Connection> + '_>;

    /// Returns all clients without their services.
    fn open(&self) -> Vec<Open>;

    /// Calls `visit` for each client.
    fn glance(&self, visit: &mut dyn FnMut(&Glance<'_>));

    /// Returns the sources of the connections that use something which passes `test`.
    fn sources_using(&self, test: Test<'_>) -> HashSet<SocketAddr>;

    /// Returns the clients with all that they use, if they are wanted. The oldest connection is asked for first.
    fn users(&self, is_wanted: &mut dyn FnMut(&Glance<'_>) -> bool) -> Vec<User>;

    /// Asks the client of a connection to reconnect.
    fn refer(&self, connection: u64, to: Option<&Destination>);

    /// Says for each instance what the connections that hold it show. Those that have been silent since `since_ms` are
    /// asked for a sign of life.
    fn holders(&self, keys: &[InstanceKey], since_ms: u64) -> Vec<Holder>;

    /// Returns the ties of all connections.
    fn ties(&self) -> Vec<Tie>;

    /// Makes all clients unheard until their next message.
    fn call_roll(&self);

    /// Asks the unheard clients for a sign of life.
    fn question_unheard(&self);
}

/// Some of the connected clients.
#[derive(Clone, Copy)]
pub(crate) enum Choice<'a> {
    All,
    /// The one whose connection comes from this address.
    From(SocketAddr),
    /// Those that have registered an instance of this service, or have subscribed to it.
    OfService(&'a ServiceKey),
    Holding(&'a InstanceKey),
}

/// What the open connections that have registered an instance show. Without any, both fields are false.
#[derive(Default)]
pub(crate) struct Holder {
    /// Whether one of them has sent a message since the time in question.
    pub(crate) is_heard: bool,
    /// Whether the instance is on the machine of one of them, so that its port may be probed.
    pub(crate) is_on_its_machine: bool,
}

/// A connected client at one moment.
#[derive(Serialize, Deserialize)]
pub(crate) struct Connection {
    /// The address that the connection comes from.
    pub(crate) address: SocketAddr,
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

    /// Leaves out all entries, and only keeps their number.
    fn clear(&mut self) {
        self.first.sort_unstable();
        self.first.dedup();
        self.more += std::mem::take(&mut self.first).len();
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
}

/// Returns the clients that have registered an instance, without the names of their services.
pub(super) fn holding(app: &App, key: &InstanceKey) -> Vec<Connection> {
    let Some(connections) = connections(app) else { return Vec::new() };
    let mut clients: Vec<_> = connections.describe(Choice::Holding(key)).collect();
    for client in &mut clients {
        client.instances.clear();
        client.subscriptions.clear();
    }
    clients.sort_unstable_by(|a, b| a.order().cmp(&b.order()));
    clients
}

pub(in crate::api) fn count(app: &App) -> usize {
    connections(app).map_or(0, |all| all.count())
}

/// Returns the transport that keeps connections, if this node has one.
pub(in crate::api) fn connections(app: &App) -> Option<Arc<dyn Connections>> {
    app.connections.get().and_then(Weak::upgrade)
}
