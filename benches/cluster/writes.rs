//! Measures registrations per second on a single node and in a cluster of three.
//!
//! A majority of the nodes must agree on every persistent instance. An ephemeral instance only needs the owner of its
//! service, which is one of the nodes. Connections and services are spread evenly over the nodes.

use nacre::internals::measure::Until;

use crate::{Options, Result, loads, servers};

const SERVICES: u64 = 100;

/// Runs all measurements and prints the results.
pub(crate) fn measure(options: &Options) -> Result<()> {
    for count in [1, 3] {
        let servers = servers::start(count);
        for (kind, is_ephemeral) in [("persistent", false), ("ephemeral", true)] {
            for connections in [1, 16, 64] {
                // The nodes connect to persistent instances, so their addresses are on the loopback interface.
                let query = move |number: u64| {
                    let (service, slot) = (number % SERVICES, number / SERVICES);
                    let ip = format!("127.{connections}.{}.{}", slot >> 8 & 255, slot & 255);
                    format!("serviceName={kind}-{service}&ip={ip}&port=1&ephemeral={is_ephemeral}")
                };
                let stats =
                    loads::register((&servers, connections), (0..u64::MAX, Until::After(options.writes)), query)?;
                println!("{count} node(s), {kind}, {connections} connections: {stats}");
            }
        }
    }
    Ok(())
}
