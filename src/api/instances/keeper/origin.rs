//! Says where a connected client is, and at which addresses the node may try the ports of its instances.
//!
//! That is only the client's own machine. Otherwise anybody could use the node to find open ports on other machines.

use std::net::IpAddr;
use std::sync::Arc;

#[derive(Clone)]
pub(crate) struct Origin {
    ip: IpAddr,
    is_remote: bool,
    /// The addresses of the node's network interfaces, if the client connects from one of them.
    interfaces: Option<Arc<[IpAddr]>>,
}

impl Origin {
    /// `is_remote` says whether the client at `ip`, or the proxy in front of it, is on another machine.
    pub(crate) fn new(ip: IpAddr, is_remote: bool) -> Self {
        Self { ip: ip.to_canonical(), is_remote, interfaces: None }
    }

    /// Adds the addresses of the node's network interfaces. Spring connects to 127.0.0.1, and registers one of them.
    pub(crate) fn with_interfaces(mut self, interfaces: impl FnOnce() -> Arc<[IpAddr]>) -> Self {
        if !self.is_remote {
            self.interfaces = Some(interfaces()).filter(|all| all.contains(&self.ip));
        }
        self
    }

    pub(super) fn is_remote(&self) -> bool {
        self.is_remote
    }

    pub(crate) fn may_probe(&self, ip: IpAddr) -> bool {
        ip == self.ip || self.interfaces.as_ref().is_some_and(|all| all.contains(&ip))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_machine_of_the_client_is_probed() {
        let ip = |text: &str| text.parse::<IpAddr>().unwrap();
        let cases = [
            ("10.0.0.9", true, "10.0.0.9", true),
            ("::ffff:10.0.0.9", true, "10.0.0.9", true),
            ("10.0.0.9", true, "10.0.0.1", false),
            ("127.0.0.1", false, "10.0.0.1", true),
            ("::1", false, "127.0.0.1", true),
            ("10.0.0.1", false, "172.17.0.1", true),
            ("127.0.0.1", false, "10.0.0.9", false),
            ("127.0.0.1", false, "127.0.0.2", false),
            // Istio's sidecar passes the connections of other machines on from this address.
            ("127.0.0.6", false, "127.0.0.1", false),
            // A proxy on another machine names a client that runs beside it.
            ("127.0.0.1", true, "10.0.0.1", false),
        ];
        for (client, is_remote, instance, expected) in cases {
            let interfaces = || ["127.0.0.1", "::1", "10.0.0.1", "172.17.0.1"].map(ip).into();
            let origin = Origin::new(ip(client), is_remote).with_interfaces(interfaces);
            assert_eq!(origin.may_probe(ip(instance)), expected, "{client} registers {instance}");
        }
    }
}
