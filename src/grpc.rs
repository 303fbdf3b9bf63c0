//! Serves clients of Nacos 2.x and 3.x, which use gRPC instead of HTTP (`spec/grpc.md`).
//!
//! A client opens one TCP connection and keeps it. Over this connection it sends requests, such as "register this
//! instance", and gets an answer to each. The client also opens a stream. On it, this node sends requests of its own:
//! the list of a service's instances after a change, and the question whether the client is still alive. The diagram
//! shows the modules that do this:
//!
//! ```text
//!  client ── request ──> requests ──> naming ──> api     as for HTTP clients
//!         <── answer ───
//!         <── list, "are you alive?" ── stream <── push::streams <── changes
//! ```
//!
//! To the rest of the node, an open connection looks like heartbeats: `api::instances` records one for each
//! instance of the connection every few seconds. So the rules for heartbeats also hold here, in a cluster and after a restart. Only the
//! time for which an instance waits for a silent client is different ([`lifetime`](crate::model::lifetime)).
//!
//! When a connection ends, its instances stay registered for this time. Clients connect again within seconds and repeat
//! their registrations. A repeated registration changes nothing. So subscribers don't notice that the connection was
//! lost or that the node was restarted.

mod answered;
mod calls;
pub(crate) mod client;
mod configuration;
pub(crate) mod decode;
mod describe;
mod frames;
mod liveness;
mod naming;
pub(crate) mod payload;
mod referral;
pub(crate) mod requests;
mod stream;
mod subscriptions;
mod watches;

use std::collections::HashMap;
use std::future::poll_fn;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::task::Poll;

use hyper::server::conn::http2;
use hyper::service::service_fn;
use hyper_util::rt::TokioIo;
use parking_lot::Mutex;

use crate::api::App;
use crate::api::instances::connected::{Connected, Waits};
use crate::net::conn::Conn;
use crate::net::faulty::Faulty;
use crate::net::tls::Stream;
use crate::net::work_queue::WorkQueue;
use calls::Calls;
use client::Client;

/// How many bytes a client may send in one call before this node has read them.
const WINDOW_BYTES: u32 = 256 << 10;
/// The same for a whole connection. The library h2 counts each unread frame as at least 256 bytes, and closes the
/// connection if that padding exceeds half of this size. A client may fill a call's window with answers of about 100 bytes
/// to thousands of pushes while the node stalls. This size allows that for frames down to 52 bytes.
const CONNECTION_WINDOW_BYTES: u32 = 8 * WINDOW_BYTES;
/// How many requests of a client this node answers at the same time. Further ones wait in the client. Each answer can
/// be a long list, which takes memory until the client has read it.
const MAX_REQUESTS: u32 = 32;
/// How many calls a client may cancel before this node has taken them, as it does while the node stands still. Beyond
/// that, h2 takes it for an attack and closes the connection.
const MAX_CANCELLED: usize = 1_024;
/// While this many bytes of a stream wait to be written, it builds no further lists.
const SEND_BYTES: usize = 32 << 10;

/// All clients that are connected over gRPC, and what they have registered.
pub(crate) struct Grpc {
    app: Arc<App>,
    instances: Arc<Connected>,
    /// The connected clients, by the numbers of their connections.
    clients: Mutex<HashMap<u64, Arc<Client>>>,
    /// The number of the next connection.
    next_number: AtomicU64,
    /// Decodes long messages.
    decoders: WorkQueue,
}

impl Grpc {
    /// Creates the service. Call this after the registry was restored, because the restored instances wait for the
    /// return of their clients.
    pub(crate) fn waiting(app: Arc<App>, waits: Waits) -> Self {
        Self {
            instances: Connected::new(Arc::clone(&app), waits),
            app,
            clients: Mutex::default(),
            next_number: AtomicU64::new(1),
            decoders: decode::queue(),
        }
    }

    /// Serves one connection until the client or the server closes it.
    pub(crate) async fn serve(self: Arc<Self>, stream: Stream, conn: Arc<Conn>) {
        let client = Arc::new(Client::new(
            self.next_number.fetch_add(1, Ordering::Relaxed),
            Arc::clone(&conn),
            self.app.clock.now_ms(),
        ));
        self.instances.open(client.number, conn.peer().ip());
        self.clients.lock().insert(client.number, Arc::clone(&client));
        let _end = EndOnDrop { grpc: Arc::clone(&self), client: Arc::clone(&client) };
        let calls = Calls::default();
        let own_calls = calls.clone();
        let service = service_fn(move |request| {
            answered::answer(Arc::clone(&self), Arc::clone(&client), stream::begin(request, &client, &own_calls))
        });
        let stream = Faulty::new(stream, &conn);
        let mut serving = Box::pin(protocol(calls.clone()).serve_connection(TokioIo::new(stream), service));
        let mut is_listening = false;
        let mut connection = poll_fn(|cx| {
            if !std::mem::replace(&mut is_listening, true) {
                // The waker of the connection never changes, so it is stored only once.
                conn.listen(cx.waker());
            }
            // When the node stops, it closes the connection without ending the client's stream properly. The Python
            // client only connects again if its stream ends with an error.
            if conn.is_ending() { Poll::Ready(()) } else { serving.as_mut().poll(cx).map(drop) }
        });
        calls.run(Pin::new(&mut connection)).await;
    }
}

fn protocol(calls: Calls) -> http2::Builder<Calls> {
    let mut protocol = http2::Builder::new(calls);
    protocol.initial_stream_window_size(WINDOW_BYTES).initial_connection_window_size(CONNECTION_WINDOW_BYTES);
    protocol.max_concurrent_streams(MAX_REQUESTS).max_send_buf_size(SEND_BYTES);
    protocol.max_pending_accept_reset_streams(MAX_CANCELLED);
    // gRPC has no use for the date, and each new one would stay in the connection's table of headers.
    protocol.auto_date_header(false);
    protocol
}

/// Releases everything that belongs to a connection when its task ends, even if the task panics.
struct EndOnDrop {
    grpc: Arc<Grpc>,
    client: Arc<Client>,
}

impl Drop for EndOnDrop {
    fn drop(&mut self) {
        let Self { grpc, client } = self;
        grpc.clients.lock().remove(&client.number);
        grpc.app.push.streams().remove(&client.outbox);
        grpc.instances.close(client.number);
    }
}

#[cfg(test)]
mod tests {
    use std::future::pending;
    use std::io;
    use std::pin::pin;
    use std::time::Duration;

    use tokio::io::AsyncWriteExt as _;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn only_a_flood_of_cancelled_calls_ends_a_connection() {
        for (count, ends) in [(300_u32, false), (3_000, true)] {
            let mut sent = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\0\0\0\x04\0\0\0\0\0".to_vec();
            for stream in (0..count).map(|call| (call * 2 + 1).to_be_bytes()) {
                // These are the frames HEADERS, for `POST /`, and RST_STREAM.
                sent.extend([&[0, 0, 3, 1, 4][..], &stream, &[0x83, 0x86, 0x84]].concat());
                sent.extend([&[0, 0, 4, 3, 0][..], &stream, &[0, 0, 0, 8]].concat());
            }
            let (mut client, server) = tokio::io::duplex(1 << 20);
            client.write_all(&sent).await.unwrap();
            let (calls, service) = (Calls::default(), service_fn(|_| pending::<io::Result<hyper::Response<String>>>()));
            let serving = pin!(protocol(calls.clone()).serve_connection(TokioIo::new(server), service));
            assert_eq!(tokio::time::timeout(Duration::from_secs(1), calls.run(serving)).await.is_ok(), ends, "{count}");
        }
    }
}
