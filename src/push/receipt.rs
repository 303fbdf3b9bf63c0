//! Says whether a subscriber knows of every instance that has been taken offline, for `nacre offline --wait`.
//!
//! That is less than having the latest list, which a subscriber of a busy service hardly ever has.
//!
//! ```text
//!  Due ── a list is built ──> Building ── it is sent ──> Sent ── it or a later one is acknowledged ──> Confirmed
//! ```

use std::net::IpAddr;

use serde::{Deserialize, Serialize};

/// One subscriber of a service.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct Recipient {
    pub(crate) ip: IpAddr,
    pub(crate) app: String,
    /// Name and version of its library.
    pub(crate) agent: String,
    pub(crate) is_connected: bool,
    /// The parameter `clusters` of each of its subscriptions.
    pub(crate) clusters: Vec<String>,
    /// Whether its receipt is confirmed.
    pub(crate) has_list: bool,
}

/// How far a subscriber is from a list that was built after an instance of its service was last taken offline.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) enum Receipt {
    /// A new subscriber begins here too, because it may have an old list from an earlier connection.
    #[default]
    Due,
    Building,
    /// The value is the number of the first message with such a list.
    Sent(u64),
    Confirmed,
}

impl Receipt {
    /// Call this before the instances are read for a list.
    pub(super) fn note_building(&mut self) {
        if *self == Self::Due {
            *self = Self::Building;
        }
    }

    pub(super) fn note_sent(&mut self, message: u64) {
        if *self == Self::Building {
            *self = Self::Sent(message);
        }
    }

    pub(super) fn note_acknowledged(&mut self, message: u64) {
        if matches!(*self, Self::Sent(first) if first <= message) {
            *self = Self::Confirmed;
        }
    }
}
