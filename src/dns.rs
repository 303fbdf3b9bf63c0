//! Answers queries about services by DNS, for programs that have no library for Nacos.
//!
//! This is the third transport beside `http` and `grpc`. `udp` and `tcp` receive the queries, and `message` decodes one,
//! asks `api::dns`, and encodes the answer. The node is authoritative for its suffix, and forwards nothing.
//!
//! UDP and TCP each have one thread of their own, so no heartbeat waits behind a flood of queries.

pub(crate) mod message;
mod tcp;
mod udp;

use std::sync::Arc;

use tokio::net::TcpListener;

use crate::api::App;
use crate::net::server::Server;
use crate::os::task::spawn_blocking;
use message::Responder;
pub(crate) use udp::Datagrams;

/// Answers queries over UDP and TCP until the future is dropped. It only ends by itself after a panic.
pub(crate) async fn serve(app: Arc<App>, datagrams: Datagrams, listener: TcpListener, server: Server) {
    let responder = Arc::new(Responder::new(app));
    let of_datagrams = responder.clone();
    let _stop = datagrams.stop_on_drop();
    let turns = Arc::new(tcp::Turns::default());
    let converse = move |stream, conn| tcp::converse(responder.clone(), turns.clone(), stream, conn);
    tokio::select! {
        _ = spawn_blocking(move || datagrams.serve(&of_datagrams)) => {}
        _ = server.run_connections(listener, converse, std::future::pending()) => {}
    }
}
