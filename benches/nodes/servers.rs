//! Forms a cluster of the nodes that a benchmark measures.

use std::net::SocketAddr;
use std::path::Path;

pub(crate) use crate::server::Server;
use crate::server::{name_members, settled};

/// Creates a node that shows its metrics. Its data are on the disk of the build, because the usual temporary folder may
/// be in memory.
pub(crate) fn stopped() -> Server {
    let mut server = Server::stopped_in(Path::new(env!("CARGO_TARGET_TMPDIR")), &["--ip", "127.0.0.1"], |_| {});
    server.set_variable("MANAGEMENT_ENDPOINTS_WEB_EXPOSURE_INCLUDE", "prometheus");
    server
}

/// Gives each node the list of all members, unless it is alone. Returns their addresses.
fn list_members(servers: &[Server]) -> Vec<SocketAddr> {
    let addresses: Vec<SocketAddr> = servers.iter().map(Server::address).collect();
    if addresses.len() > 1 {
        servers.iter().for_each(|server| name_members(server, &addresses));
    }
    addresses
}

/// Starts these nodes as one cluster, and waits until it is settled.
pub(crate) fn start_all(servers: &mut [Server]) {
    let addresses = list_members(servers);
    servers.iter_mut().for_each(Server::spawn);
    settled(&addresses);
}

/// Starts a cluster of `count` new nodes.
pub(crate) fn start(count: usize) -> Vec<Server> {
    let mut servers: Vec<Server> = (0..count).map(|_| stopped()).collect();
    start_all(&mut servers);
    servers
}

/// Adds an empty node to a running cluster and returns its address. Doesn't wait until the node answers requests.
pub(crate) fn add(servers: &mut Vec<Server>) -> SocketAddr {
    let new = stopped();
    let address = new.address();
    servers.push(new);
    list_members(servers);
    servers.last_mut().into_iter().for_each(Server::spawn);
    address
}
