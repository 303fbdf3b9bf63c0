//! Limits the addresses to which health checks connect.
//!
//! Whoever registers a persistent instance chooses an address that the node connects to every few seconds. An operator
//! can restrict these connections to certain networks. Looking up a host name sends a packet as well, and it ends at a
//! name server of the client's choice. So a restricted node only looks up names if the operator allows that too.
//!
//! A check connects to the very address that was tested here, and it never follows an HTTP redirect.

use std::net::IpAddr;

use ipnet::IpNet;

use crate::model::address::is_within;

/// The hosts that health checks may contact. The default value allows all of them.
#[derive(Debug, Clone, Default)]
pub(crate) struct Reach {
    /// The allowed networks. An empty list allows every address and every host name.
    pub(crate) networks: Vec<IpNet>,
    /// Whether host names are looked up although `networks` is not empty.
    pub(crate) allows_names: bool,
}

impl Reach {
    /// Returns whether a check may connect to `ip`. An IPv4 address that is mapped to IPv6 counts as IPv4.
    pub(in crate::health) fn allows(&self, ip: IpAddr) -> bool {
        self.networks.is_empty() || is_within(&self.networks, ip)
    }

    /// Returns whether a check may look up `name`. The machine knows `localhost` without asking a name server.
    pub(super) fn may_look_up(&self, name: &str) -> bool {
        self.networks.is_empty() || self.allows_names || name.eq_ignore_ascii_case("localhost")
    }
}
