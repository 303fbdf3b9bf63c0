//! Limits the addresses to which health checks connect.
//!
//! Whoever registers a persistent instance chooses an address that the node connects to every few seconds. An operator
//! can restrict these connections to certain networks. Looking up a host name sends a packet as well, and it ends at a
//! name server of the client's choice. So a restricted node only looks up names if the operator allows that too.
//!
//! Without such networks, a host name must not lead to the node's own loopback or to a link-local address. Who may aim a
//! check there is only decided when an instance is registered, and the owner of a name can move it later.
//!
//! A check connects to the very address that was tested here, and it never follows an HTTP redirect.

use std::net::IpAddr;

use ipnet::IpNet;

use crate::model::address::{is_inner, is_within};

/// The hosts that health checks may contact.
#[derive(Debug, Clone, Default)]
pub(crate) struct Reach {
    /// The allowed networks. An empty list allows every address.
    pub(crate) networks: Vec<IpNet>,
    /// Whether host names are looked up although `networks` is not empty.
    pub(crate) allows_names: bool,
    /// The names of this machine, in lower case.
    pub(crate) own_names: Vec<String>,
}

impl Reach {
    /// Returns whether a check may connect to `ip`. An IPv4 address that is mapped to IPv6 counts as IPv4.
    pub(in crate::health) fn allows(&self, ip: IpAddr) -> bool {
        self.networks.is_empty() || is_within(&self.networks, ip)
    }

    /// Returns whether a check may connect to `ip`, which is an address of the host `name`.
    pub(super) fn allows_for(&self, name: &str, ip: IpAddr) -> bool {
        let name = name.trim_end_matches('.').to_ascii_lowercase();
        let is_own = name == "localhost" || self.own_names.contains(&name);
        if self.networks.is_empty() { !is_inner(ip) || is_own } else { self.allows(ip) }
    }

    /// Returns whether a check may look up `name`. The machine knows `localhost` without asking a name server.
    pub(super) fn may_look_up(&self, name: &str) -> bool {
        self.networks.is_empty() || self.allows_names || name.eq_ignore_ascii_case("localhost")
    }
}
