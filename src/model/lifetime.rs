//! Says what keeps an ephemeral instance registered.
//!
//! Clients of Nacos 1.x send heartbeats. Clients of Nacos 2.x and 3.x keep a connection open instead. When they lose
//! the connection, they connect again and repeat their registrations. So an instance waits for its client for a while
//! before it is removed (`spec/grpc.md` 12).
//!
//! [`parts`](super::parts) says how the changes of clients and operators fit together.

use serde::{Deserialize, Serialize};

use super::parts::Layers;
use super::{Instance, Metadata};

/// What keeps an ephemeral instance registered. Persistent instances always have the default value.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub enum Lifetime {
    /// The instance stays registered as long as its client sends heartbeats.
    #[default]
    Beats,
    /// The instance never expires, and its health is not checked. In Nacos, such an instance has the flag `marked`.
    /// Clients can't set this flag. Only an instance that was copied from a Nacos node, or that a kit has
    /// registered, can have it.
    Unlimited,
    /// The instance stays registered as long as its client keeps a connection open.
    Connection(Box<ConnectedClient>),
    /// Like `Connection`, for an instance whose fields don't say everything about it.
    Layered(Box<Layers>),
    /// The instance is persistent, and was registered over a connection that it outlives. As in Nacos 2, an update only
    /// changes what it names.
    Detached,
}

impl Lifetime {
    /// Returns the lifetime of an instance that was copied from a Nacos node. `marked` is its flag of this name.
    pub fn of_flag(marked: bool) -> Self {
        if marked { Lifetime::Unlimited } else { Lifetime::Beats }
    }
}

/// What a node remembers about a client that registered an instance over a connection. Two values count as equal if
/// they only differ in the node, because subscribers needn't know of that.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct ConnectedClient {
    /// Number of the node that the client was connected to when it registered the instance. Only this node knows
    /// whether the connection is still open.
    pub node: u32,
    /// How long the instance waits for its client after the connection was lost or the node was restarted, in ms.
    pub return_ms: u32,
    /// Whether the port of the instance has ever accepted a connection. If it refuses them later, its process
    /// has ended, and the instance needn't wait for the client.
    pub is_reachable: bool,
    /// What the client registered, if an operator has changed the instance since. `None` if the instance is still as
    /// the client registered it. Only format level 2 uses this field.
    pub registered: Option<Registered>,
}

impl PartialEq for ConnectedClient {
    fn eq(&self, other: &Self) -> bool {
        let ConnectedClient { node: _, return_ms, is_reachable, registered } = self;
        (return_ms, is_reachable, registered) == (&other.return_ms, &other.is_reachable, &other.registered)
    }
}

/// Those properties of an instance that both its client and an operator can set.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Registered {
    /// The weight for load balancing.
    pub weight: f64,
    /// Whether other clients get to see the instance.
    pub enabled: bool,
    /// The metadata of the instance.
    pub metadata: Option<Metadata>,
}

impl Instance {
    /// Returns the connected client that keeps this instance registered. Returns `None` if the instance depends on
    /// heartbeats or on nothing.
    pub fn connected_client(&self) -> Option<&ConnectedClient> {
        match &self.lifetime {
            Lifetime::Connection(client) => Some(client),
            Lifetime::Layered(layers) => Some(&layers.client),
            Lifetime::Beats | Lifetime::Unlimited | Lifetime::Detached => None,
        }
    }
}
