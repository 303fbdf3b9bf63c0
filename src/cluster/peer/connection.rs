//! Sends requests to a member over one HTTP/1.1 connection, and reads the answers.
//!
//! The HTTP library hyper usually runs a background task for each connection. Here the task that sends a request does
//! this work itself, so an answer wakes only one task. The disadvantage is that nobody reads from an idle connection.
//! If the member closes the connection, this node only notices it before the next request.

use std::future::poll_fn;
use std::net::IpAddr;
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::task::{Context, Poll, Waker};

use bytes::{Bytes, BytesMut};
use http_body_util::Full;
use hyper::Request;
use hyper::body::Body as _;
use hyper::client::conn::http1::{self, SendRequest};
use hyper_util::rt::TokioIo;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::time::Instant;

use super::outgoing::{Incoming, too_large};
use crate::cluster::message::Failure;
use crate::cluster::tls::MemberTls;

/// A connection that carries one request at a time.
pub(super) struct Connection {
    sender: SendRequest<Full<Bytes>>,
    driver: Driver,
    /// The IP address of the member.
    pub(super) ip: IpAddr,
    /// The settings about TLS with which the connection was opened.
    pub(super) tls: Option<Arc<MemberTls>>,
    pub(super) is_encrypted: bool,
    /// When the connection was opened.
    pub(super) since: Instant,
    /// When the last request ended.
    pub(super) last_use: Instant,
}

/// A socket with or without TLS.
pub(super) trait Socket: AsyncRead + AsyncWrite + Unpin + Send + 'static {}

impl<S: AsyncRead + AsyncWrite + Unpin + Send + 'static> Socket for S {}

/// The part of the HTTP library hyper that reads from the socket and writes to it. It only does so while it is polled.
struct Driver {
    connection: http1::Connection<TokioIo<Box<dyn Socket>>, Full<Bytes>>,
    /// True once the connection is closed. A closed connection must not be polled again.
    is_closed: bool,
}

impl Driver {
    fn poll(&mut self, cx: &mut Context<'_>) {
        self.is_closed = self.is_closed || Pin::new(&mut self.connection).poll(cx).is_ready();
    }
}

/// Why a request has no usable answer.
pub(super) enum RequestError {
    /// The request was not sent.
    NotSent(String),
    /// The request may have been sent, but no answer arrived.
    NoAnswer(String),
    /// The answer is incomplete, invalid or too large.
    BadAnswer(Failure),
}

impl Connection {
    pub(super) async fn new(
        socket: impl Socket,
        ip: IpAddr,
        tls: Option<Arc<MemberTls>>,
        is_encrypted: bool,
    ) -> Result<Self, Failure> {
        let socket: Box<dyn Socket> = Box::new(socket);
        let (sender, connection) =
            http1::handshake(TokioIo::new(socket)).await.map_err(|error| Failure::Broken(error.to_string()))?;
        let (driver, since) = (Driver { connection, is_closed: false }, Instant::now());
        Ok(Self { sender, driver, ip, tls, is_encrypted, since, last_use: since })
    }

    /// Returns true if the connection was still open at the end of the last request.
    pub(super) fn is_open(&self) -> bool {
        !self.driver.is_closed
    }

    /// Checks whether the member has closed the connection since the last request. Returns true if the connection can
    /// carry another request.
    pub(super) fn is_usable(&mut self) -> bool {
        self.driver.poll(&mut Context::from_waker(Waker::noop()));
        !self.driver.is_closed && self.sender.is_ready()
    }

    /// Sends a request and reads the whole answer. After an error, the connection can't be used again.
    pub(super) async fn send(
        &mut self,
        request: Request<Full<Bytes>>,
        max_bytes: usize,
    ) -> Result<Incoming, RequestError> {
        let Self { sender, driver, .. } = self;
        let mut sending = pin!(sender.send_request(request));
        let answer = poll_fn(|cx| {
            driver.poll(cx);
            sending.as_mut().poll(cx)
        });
        let (head, body) = answer.await.map_err(request_error)?.into_parts();
        let body = read(driver, body, max_bytes).await.map_err(RequestError::BadAnswer)?;
        Ok(Incoming { status: head.status.as_u16(), headers: head.headers, body })
    }
}

fn request_error(error: hyper::Error) -> RequestError {
    let text = with_cause(&error);
    if error.is_canceled() {
        return RequestError::NotSent(text);
    }
    if error.is_parse() { RequestError::BadAnswer(Failure::Broken(text)) } else { RequestError::NoAnswer(text) }
}

/// Formats an error together with its cause.
fn with_cause(error: &hyper::Error) -> String {
    match std::error::Error::source(error) {
        Some(cause) => format!("{error}: {cause}"),
        None => error.to_string(),
    }
}

/// Reads the whole body of an answer. A body that arrives in one piece is not copied. The buffer grows with the data
/// that arrive, so a wrong `Content-Length` can't make this node allocate much memory.
async fn read(driver: &mut Driver, mut body: hyper::body::Incoming, max_bytes: usize) -> Result<Bytes, Failure> {
    if body.size_hint().lower() > max_bytes as u64 {
        return Err(too_large(max_bytes));
    }
    let mut first = Bytes::new();
    let mut joined = BytesMut::new();
    while !body.is_end_stream() {
        let frame = poll_fn(|cx| match Pin::new(&mut body).poll_frame(cx) {
            Poll::Pending => {
                driver.poll(cx);
                Pin::new(&mut body).poll_frame(cx)
            }
            ready => ready,
        });
        let Some(frame) = frame.await else { break };
        let frame = frame.map_err(|error| Failure::Broken(with_cause(&error)))?;
        let Ok(data) = frame.into_data() else { continue };
        if data.len() > max_bytes - first.len().max(joined.len()) {
            return Err(too_large(max_bytes));
        }
        if first.is_empty() && joined.is_empty() {
            first = data;
            continue;
        }
        if joined.is_empty() {
            joined.extend_from_slice(&std::mem::take(&mut first));
        }
        joined.extend_from_slice(&data);
    }
    Ok(if joined.is_empty() { first } else { joined.freeze() })
}
