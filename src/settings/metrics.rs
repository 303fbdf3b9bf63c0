//! Reads the settings of the pages below `/actuator`, which show metrics and the state of the node
//! (`spec/operator-api.md` 8).

use std::net::IpAddr;

use super::keys::{key, settings};
use super::sources::Sources;
use super::value;
use crate::error::Result;

const BIND_KEY: &str = "nacre.metrics.bind";

settings! {
    /// Which pages below the path `/actuator` the node serves, and on which ports.
    pub(crate) struct MetricsSettings {
        /// Names of the pages that the node serves on the port for clients, such as `health`; `*` stands for all pages.
        pub include: Vec<String> = key("management.endpoints.web.exposure.include", "health"), names;
        /// Names of pages that are not served on the port for clients, even if they are in `include`.
        pub(crate) exclude: Vec<String> = key("management.endpoints.web.exposure.exclude", ""), names;
        /// Address of a second port that only serves metrics. It consists of an IP address (`None` for all addresses)
        /// and a port number. Without this setting there is no such port.
        pub(crate) bind: Option<(Option<IpAddr>, u16)> = key(BIND_KEY, ""), value::optional(value::bind_with_port);
    }
}

impl MetricsSettings {
    /// Returns whether the node serves the page `/actuator/NAME` on the port for clients.
    pub(crate) fn exposes(&self, name: &str) -> bool {
        let has = |names: &[String]| names.iter().any(|one| one == "*" || one == name);
        has(&self.include) && !has(&self.exclude)
    }

    /// Returns an error when the port for metrics is also the port for clients. The same number is allowed if the two
    /// listen on different IP addresses.
    pub(super) fn check_bind(&self, sources: &Sources, client_address: Option<IpAddr>, client_port: u16) -> Result<()> {
        match self.bind {
            Some((address, port)) if port == client_port && port != 0 => {
                let is_other_address = address.is_some() && client_address.is_some() && address != client_address;
                let refuse = || sources.refuse(BIND_KEY, "another port than that of clients (server.port)");
                if is_other_address { Ok(()) } else { Err(refuse()) }
            }
            _ => Ok(()),
        }
    }
}

/// Parses a list of pages below the path `/actuator`, such as `health,prometheus`. The list may name pages that nacre
/// doesn't have, because many configuration files were made for Nacos.
fn names(text: &str) -> Result<Vec<String>, String> {
    Ok(value::parts(text).map(str::to_lowercase).collect())
}
