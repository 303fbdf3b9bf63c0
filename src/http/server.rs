//! Speaks HTTP/1 on the connections of a [`Server`]. The crate hyper implements the protocol. This module tells each
//! connection in which phase its request is, so that the limits of the server apply.

use std::convert::Infallible;
use std::future::{Future, poll_fn};
use std::pin::Pin;
use std::sync::Arc;
use std::task::Poll;

use bytes::Bytes;
use http_body_util::Full;
use hyper::body::{Body, Incoming};
use hyper::header::{CONNECTION, HeaderValue};
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper::{Request, Response, StatusCode};
use hyper_util::rt::TokioIo;
use tokio::net::TcpListener;

use super::auth::session::FORWARDED_PROTO;
use super::long_line::{self, LongLines};
use super::outgoing::{Outgoing, Streamed};
use super::proxied;
use super::spelling::Spelled;
use crate::api::instances::lists::DatedList;
use crate::net::conn::{Conn, Order, Watched};
use crate::net::faulty::Faulty;
use crate::net::server::linger;
use crate::net::server::{Limits, Server};
use crate::net::tls::Stream;

#[cfg(test)]
mod tests;

/// The lowest limit that hyper supports for the size of a request head (the request line and all headers), in bytes.
const MIN_HEAD_BYTES: usize = 8192;

impl Server {
    /// Accepts connections on `listener` and answers their requests until `stop` is ready. Then it accepts no more
    /// connections, and only finishes the requests that have already arrived. Connections that are still open after
    /// about `drain_ms` are closed. Returns the number of these connections.
    ///
    /// The function `service` answers one request. It can read the body of the request with [`super::body::read`]. If a
    /// connection can't be accepted, the server pauses and then goes on. A server can only run once.
    pub(crate) async fn run<S, F>(&self, listener: TcpListener, service: S, stop: impl Future<Output = ()>) -> usize
    where
        S: Fn(Request<Incoming>, Arc<Conn>) -> F + Clone + Send + Sync + 'static,
        F: Future<Output = Response<Full<Bytes>>> + Send + 'static,
    {
        let server = self.clone();
        let serve = move |stream, conn| serve(stream, conn, protocol(&server.limits()), service.clone());
        self.run_connections(listener, serve, stop).await
    }
}

fn protocol(limits: &Limits) -> http1::Builder {
    let head_bytes = limits.max_head_bytes.max(MIN_HEAD_BYTES);
    let mut protocol = http1::Builder::new();
    // A client may close its sending side after the request. With this option it still gets its answer.
    protocol.half_close(true).max_buf_size(head_bytes).max_header_size(head_bytes);
    // `Spelled` needs this.
    protocol.writev(true);
    protocol
}

async fn serve<S, F>(stream: Stream, conn: Arc<Conn>, mut protocol: http1::Builder, service: S)
where
    S: Fn(Request<Incoming>, Arc<Conn>) -> F + Send + 'static,
    F: Future<Output = Response<Full<Bytes>>> + Send + 'static,
{
    let own = Arc::clone(&conn);
    protocol.keep_alive(!matches!(stream, Stream::Probe(_)));
    let is_encrypted = matches!(stream, Stream::Encrypted(_));
    let handler = service_fn(move |mut request: Request<Incoming>| {
        if is_encrypted {
            // The handlers expect this header from a proxy that has decrypted the request. Here the server has done it.
            request.headers_mut().entry(FORWARDED_PROTO).or_insert(HeaderValue::from_static("https"));
        }
        proxied::note(&own, request.headers_mut());
        long_line::restore(&own, &mut request);
        own.begin_request(!request.body().is_end_stream());
        // The future is large, and would be copied several times without the box.
        let answering = Box::pin(service(request, Arc::clone(&own)));
        let conn = Arc::clone(&own);
        async move {
            let (mut head, body) = answering.await.into_parts();
            let body = body.into_inner().unwrap_or_default();
            conn.begin_answer(&body);
            let body = match (head.extensions.remove::<Streamed>(), head.extensions.get::<DatedList>()) {
                (Some(download), _) => Outgoing::Streamed(download),
                (None, Some(list)) => Outgoing::whole(list.pieces()),
                (None, None) => Outgoing::whole([body, Bytes::new(), Bytes::new()]),
            };
            let mut response = Response::from_parts(head, body);
            if conn.is_unread() && response.status() == StatusCode::PAYLOAD_TOO_LARGE {
                response.headers_mut().insert(CONNECTION, HeaderValue::from_static("close"));
            }
            Ok::<_, Infallible>(response)
        }
    });
    let stream = Spelled::new(Watched::new(Faulty::new(stream, &conn), Arc::clone(&conn)), Arc::clone(&conn));
    let stream = LongLines::new(stream, Arc::clone(&conn));
    let mut http = protocol.serve_connection(TokioIo::new(stream), handler);
    let mut begun = false;
    let mut draining = false;
    let ended = poll_fn(|cx| {
        if !std::mem::replace(&mut begun, true) {
            // The waker of this task never changes, so it is stored only once.
            conn.listen(cx.waker());
        }
        match conn.order() {
            Order::Serve => {}
            Order::Drain if draining => {}
            Order::Drain => {
                draining = true;
                Pin::new(&mut http).graceful_shutdown();
            }
            Order::Cut => return Poll::Ready(None),
        }
        Pin::new(&mut http).poll(cx).map(Some)
    })
    .await;
    let unread = match ended {
        None => return,
        Some(Ok(())) => conn.is_unread(),
        Some(Err(fault)) => fault.is_parse(),
    };
    if unread {
        linger(http.into_parts().io.into_inner().into_inner().into_inner().into_inner().into_inner(), &conn).await;
    }
}
