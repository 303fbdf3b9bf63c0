//! Answers queries about services by DNS, for programs that have no library for Nacos.
//!
//! This is the third transport beside `http` and `grpc`. `udp` and `tcp` receive the queries, and `message` decodes one,
//! asks `api::dns`, and encodes the answer. The node is authoritative for its suffix, and forwards nothing.
//!
//! The node runs all of this on one thread of its own. So a flood of queries takes at most one core, and no heartbeat
//! waits behind it.

mod message;
mod tcp;
#[cfg(test)]
mod tests;
mod udp;

use std::sync::Arc;

use tokio::net::TcpListener;

use crate::api::App;
use crate::net::server::Server;
use message::Responder;
pub(crate) use udp::Datagrams;

/// Answers queries over UDP and TCP until the future is dropped.
pub(crate) async fn serve(app: Arc<App>, datagrams: Datagrams, listener: TcpListener, server: Server) {
    let responder = Arc::new(Responder::new(app));
    let of_connections = responder.clone();
    let converse = move |stream, conn| tcp::converse(of_connections.clone(), stream, conn);
    tokio::join!(datagrams.serve(&responder), server.run_connections(listener, converse, std::future::pending()));
}
