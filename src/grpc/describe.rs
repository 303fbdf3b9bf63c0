//! Describes the connected clients for the console.

use std::net::SocketAddr;

use super::Grpc;
use crate::api::survey::clients::{Connection, Connections, Excerpt};

/// Clients choose the names of their application and library. Longer ones are cut after this number of characters.
const MAX_NAME_CHARS: usize = 200;

impl Connections for Grpc {
    fn describe(&self) -> Box<dyn Iterator<Item = Connection> + '_> {
        Box::new(self.all_clients().into_iter().filter_map(|client| {
            let info = client.outbox.client()?;
            let instances = self.instances.of(client.number);
            Some(Connection {
                address: SocketAddr::new(info.address.ip().to_canonical(), info.address.port()),
                app: info.app.chars().take(MAX_NAME_CHARS).collect(),
                agent: info.agent.chars().take(MAX_NAME_CHARS).collect(),
                since_ms: client.since_ms,
                instances: Excerpt::whole(instances),
                subscriptions: Excerpt::whole(client.outbox.services()),
            })
        }))
    }
}
