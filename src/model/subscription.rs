//! Defines what is stored about a subscription. A client subscribes to a service to be notified by UDP when the service
//! changes (`spec/push.md` 1).
//!
//! The time at which a subscription ends is not stored, because its full lifetime begins again after a restart.

// This module only needs address types, so it imports them from `core::net`, which has no sockets. The test
// `tests/tidy.rs` forbids `std::net` here.
use core::net::{IpAddr, SocketAddr};
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::ServiceKey;

/// Identifies one subscriber of a service.
///
/// The destination address is part of the key. So nobody can redirect the notifications of another client by
/// subscribing in its name.
#[derive(Debug, Clone, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize)]
pub struct SubscriberKey {
    /// The address that the client named in its request. It is only shown in the API.
    pub listed: SocketAddr,
    /// The address to which messages about changes are sent.
    pub to: SocketAddr,
    /// The names of the clusters that the client wants to see, as it sent them in the parameter `clusters`.
    pub clusters: Arc<str>,
    /// Name and version of the client, from the header `User-Agent`.
    pub(crate) agent: Arc<str>,
}

/// Identifies a subscription among all subscriptions of a node.
#[derive(Debug, Clone, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize)]
pub struct SubscriptionKey {
    /// The service whose changes the client wants to know. It may be a service that doesn't exist yet.
    pub service: ServiceKey,
    /// The client that has subscribed.
    pub subscriber: Arc<SubscriberKey>,
}

/// Properties of a subscription, without its [`SubscriptionKey`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Subscription {
    /// The IP address from which the client subscribed. The number of subscriptions from each address is limited.
    pub source: IpAddr,
    /// Name of the client's application, from the parameter `app`.
    pub app: Arc<str>,
    /// Whether the client expects service names with their group, such as `DEFAULT_GROUP@@orders`.
    pub(crate) grouped_names: bool,
}
