//! Defines a client as the HTTP APIs of Nacos 2.x and 3.x show it.
//!
//! In these APIs every registration and every subscription belongs to a *client*. This is a gRPC connection or, for
//! what has come over HTTP, the address of the instance or the subscriber. Clients are not stored. They are derived
//! from connections, instances and subscriptions when somebody asks.

use core::net::SocketAddr;
use std::fmt;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::{InstanceKey, ServiceKey};

/// Identifies a client in the whole cluster.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) enum ClientId {
    /// Written as `IP:PORT#true`, or as `IP:PORT#false` for persistent instances.
    Address { ip: Arc<str>, port: i32, ephemeral: bool },
    /// Written as `TIME_IP_PORT`, with the Unix time in ms at which the connection was opened.
    Connection { address: SocketAddr, since_ms: u64 },
}

impl ClientId {
    /// Reads what [`Display`](fmt::Display) writes.
    pub(crate) fn parse(text: &str) -> Option<Self> {
        if let Some((address, ephemeral)) = text.rsplit_once('#') {
            let (ip, port) = address.rsplit_once(':')?;
            return Some(Self::Address { ip: ip.into(), port: port.parse().ok()?, ephemeral: ephemeral.parse().ok()? });
        }
        let (since_ms, address) = text.split_once('_')?;
        let (ip, port) = address.split_once('_')?;
        let address = SocketAddr::new(ip.parse().ok()?, port.parse().ok()?);
        Some(Self::Connection { address, since_ms: since_ms.parse().ok()? })
    }

    /// Returns the host and the port of the client.
    pub(crate) fn address(&self) -> (String, i32) {
        match self {
            Self::Address { ip, port, .. } => (ip.to_string(), *port),
            Self::Connection { address, .. } => (address.ip().to_string(), address.port().into()),
        }
    }

    pub(crate) fn is_connection(&self) -> bool {
        matches!(self, Self::Connection { .. })
    }

    pub(crate) fn is_ephemeral(&self) -> bool {
        !matches!(self, Self::Address { ephemeral: false, .. })
    }
}

impl fmt::Display for ClientId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Address { ip, port, ephemeral } => write!(f, "{ip}:{port}#{ephemeral}"),
            Self::Connection { address, since_ms } => write!(f, "{since_ms}_{}_{}", address.ip(), address.port()),
        }
    }
}

/// What a client is and what it uses.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(crate) struct Client {
    /// Unix time in ms of the latest heartbeat, or at which the connection was opened. It is 0 if there is neither.
    pub(crate) updated_ms: u64,
    /// Name of the client's application, if it is connected or has subscribed.
    pub(crate) app: String,
    /// Name and version of the client's library, if it is connected or has subscribed.
    pub(crate) agent: String,
    pub(crate) instances: Vec<InstanceKey>,
    pub(crate) subscriptions: Vec<ServiceKey>,
    /// Whether this node has the connection or a subscription of the client. It is `false` in what a peer reports.
    #[serde(skip)]
    pub(crate) is_served_here: bool,
}

impl Client {
    /// Adds what another source knows about the same client.
    pub(crate) fn join(&mut self, other: Self) {
        self.updated_ms = self.updated_ms.max(other.updated_ms);
        if self.agent.is_empty() {
            (self.app, self.agent) = (other.app, other.agent);
        }
        self.instances.extend(other.instances);
        self.subscriptions.extend(other.subscriptions);
        self.is_served_here |= other.is_served_here;
    }
}
