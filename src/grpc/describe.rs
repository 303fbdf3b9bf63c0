//! Lets operators see the connected clients, and move them.

use std::net::SocketAddr;

use super::Grpc;
use crate::api::balance::{Destination, Open};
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

    fn open(&self) -> Vec<Open> {
        let now_ms = self.app.clock.now_ms();
        let open = self.all_clients().into_iter().filter_map(|client| {
            let info = client.outbox.client()?;
            Some(Open {
                number: client.number,
                address: SocketAddr::new(info.address.ip().to_canonical(), info.address.port()),
                reported: client.address().to_canonical(),
                app: info.app.chars().take(MAX_NAME_CHARS).collect(),
                agent: info.agent.chars().take(MAX_NAME_CHARS).collect(),
                labels: client.labels.get().cloned().unwrap_or_default(),
                since_ms: client.since_ms,
                silent_ms: client.silent_ms(now_ms),
            })
        });
        open.collect()
    }

    fn refer(&self, connection: u64, to: Option<&Destination>) {
        let client = self.clients.lock().get(&connection).cloned();
        client.iter().for_each(|client| client.refer(to));
    }
}
