//! Defines the answers of the routes at and below `/v1/maintenances`, which only nacre has.
//!
//! The commands `offline` and `online` read them. Times are Unix ms.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use super::inventory::{Found, Maintenance, Name};

/// All that a namespace has at one address.
#[derive(Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Site {
    /// Each service with an instance or a maintenance there.
    pub(crate) services: Vec<Share>,
    pub(crate) instances: Vec<Found>,
    pub(crate) maintenances: Vec<Maintenance>,
    /// The ids of the other namespaces that have the address, as far as the caller may read them.
    pub(crate) other_namespaces: Vec<String>,
    /// Whether other members may be serving with maintenances that the answering one lacks.
    pub(crate) is_stale: bool,
}

/// How many usable instances a service has at an address, and at all others.
#[derive(Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Share {
    #[serde(flatten)]
    pub(crate) service: Name,
    pub(crate) usable_here: usize,
    pub(crate) usable_elsewhere: usize,
}

/// The result of beginning or ending the maintenances at an address.
#[derive(Default, Serialize, Deserialize)]
pub(crate) struct Changed {
    /// The services that are in the wanted state now.
    pub(crate) done: Vec<Name>,
    /// The services that the caller may not change.
    pub(crate) denied: Vec<Omission>,
    /// The services whose maintenances stay, because their instances are not back.
    pub(crate) waiting: Vec<Omission>,
}

/// A service that was left as it is.
#[derive(Clone, Serialize, Deserialize)]
pub(crate) struct Omission {
    #[serde(flatten)]
    pub(crate) service: Name,
    pub(crate) reason: String,
}

/// Says whether the subscribers of some services know that an address is offline.
#[derive(Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Spread {
    /// The number of subscribers that do.
    pub(crate) subscribers: usize,
    /// A sentence for each subscriber or member that may still have the address.
    pub(crate) behind: Vec<String>,
    /// The services for which the answering node offers the address.
    pub(crate) offered: Vec<Name>,
    /// The subscribers that have no usable instance left, and whose libraries keep the old list by default.
    pub(crate) ignoring_empty_lists: Vec<String>,
    /// How long a resolver may keep the address, if a member answers for one of the services by DNS.
    #[serde(default, rename = "dnsTtlSeconds", skip_serializing_if = "Option::is_none")]
    pub(crate) dns_ttl_s: Option<u32>,
    /// The services of which some member has no usable instance at another address. A server of 0.8.0 names none.
    #[serde(default)]
    pub(crate) without_others: BTreeSet<Name>,
}
