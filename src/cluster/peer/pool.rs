//! Keeps the connections to one member open, so that later requests can use them again.
//!
//! The number of connections is limited. When the host name of the member gets a new IP address, connections to the old
//! address are no longer used.
//!
//! The pool of the library hyper-util doesn't fit. It can't limit the open connections, close the idle ones to a member
//! that hangs or has moved, or force a new connection for a second attempt.

use std::io;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use http_body_util::Full;
use hyper::Request;
use hyper::header::{HOST, HeaderValue};
use parking_lot::Mutex;
use tokio::net::TcpStream;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::{Instant, timeout};

use super::connection::{Connection, RequestError};
use super::outgoing::{Bounds, Incoming, Outgoing};
use crate::cluster::host::Host;
use crate::cluster::message::Failure;
use crate::cluster::tls::MemberTls;

/// The largest number of forwarded client requests to one member that may be unanswered at the same time. If a request
/// takes 1 ms, this is enough for 128,000 requests per second.
pub(crate) const MAX_FORWARDS: usize = 128;
/// The largest number of open connections to one member. Even if all forwarded requests hang, 64 connections are left
/// for replication and Raft.
const MAX_OPEN: usize = MAX_FORWARDS + 64;
/// Idle connections are closed after this time. It must be shorter than the timeouts of the servers, which are 20 s in
/// Nacos and 75 s in nacre. Otherwise a request might be sent at the moment when the server closes the connection.
pub(super) const IDLE: Duration = Duration::from_secs(10);
/// A connection without TLS is used for this long if this node would prefer TLS. The member may have switched it on since.
const PLAIN_LIFE: Duration = Duration::from_secs(2);

/// How a member is reached at the moment.
pub(super) struct Way {
    /// Its IP address may have changed since the last request.
    pub(super) host: Arc<Host>,
    pub(super) tls: Option<Arc<MemberTls>>,
}

impl Way {
    fn fits(&self, connection: &Connection, now: Instant) -> bool {
        let is_same = self.tls.as_ref().map(Arc::as_ptr) == connection.tls.as_ref().map(Arc::as_ptr);
        let is_provisional = self.tls.is_some() && !connection.is_encrypted;
        is_same && self.host.is_at(connection.ip) && !(is_provisional && now >= connection.since + PLAIN_LIFE)
    }
}

/// A pool of connections to one member.
pub(super) struct Pool {
    address: Box<str>,
    /// The address as the value of the header `Host`.
    host: Option<HeaderValue>,
    /// Idle connections, ordered by the time of their last use. Requests take the last one, so connections that are no
    /// longer needed stay at the front and are closed after [`IDLE`].
    idle: Mutex<Vec<Connection>>,
    /// Limits the number of open connections to the member.
    open: Semaphore,
    /// Limits the number of forwarded client requests that wait for an answer of the member at the same time.
    forwards: Arc<Semaphore>,
}

/// Whether a request is sent again over a new connection if an old connection breaks before the answer arrives.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Retry {
    /// If the connection breaks, send the request again. The member may receive it twice, which does no harm.
    Yes,
    /// If the connection breaks, return an error. The member may already have received the request, and must not
    /// receive it twice.
    No,
}

/// The permission to forward one client request to a member. The number of permits is limited. Dropping a permit makes
/// it available to another request.
pub(crate) struct ForwardPermit {
    pool: Arc<Pool>,
    _own: OwnedSemaphorePermit,
    _all: OwnedSemaphorePermit,
}

impl ForwardPermit {
    pub(super) fn take(pool: Arc<Pool>, all: &Arc<Semaphore>) -> Option<Self> {
        let own = pool.forwards.clone().try_acquire_owned().ok()?;
        let all = all.clone().try_acquire_owned().ok()?;
        Some(Self { pool, _own: own, _all: all })
    }

    pub(super) fn pool(&self) -> &Pool {
        &self.pool
    }
}

impl Pool {
    pub(super) fn new(address: &str) -> Self {
        Self {
            address: address.into(),
            host: HeaderValue::from_str(address).ok(),
            idle: Mutex::default(),
            open: Semaphore::new(MAX_OPEN),
            forwards: Arc::new(Semaphore::new(MAX_FORWARDS)),
        }
    }

    /// Returns the address of the member as `host:port`.
    pub(super) fn address(&self) -> &str {
        &self.address
    }

    /// Closes the connections that have been idle for longer than [`IDLE`]. Returns the number of remaining idle
    /// connections.
    pub(super) fn sweep(&self, now: Instant) -> usize {
        let mut idle = self.idle.lock();
        let old = idle.iter().take_while(|connection| now.duration_since(connection.last_use) >= IDLE).count();
        idle.drain(..old);
        idle.len()
    }

    /// Sends a request and returns the answer.
    pub(super) async fn send(&self, way: &Way, outgoing: Outgoing, retry: Retry) -> Result<Incoming, Failure> {
        let bounds = outgoing.bounds;
        let mut request = outgoing.into_request()?;
        if let Some(host) = &self.host {
            request.headers_mut().entry(HOST).or_insert_with(|| host.clone());
        }
        let answer = timeout(bounds.total, self.send_in_time(way, request, bounds, retry)).await;
        answer.unwrap_or_else(|_| {
            // The member may hang, or the network may drop all packets. The idle connections to the member are probably
            // useless too, so close them.
            self.idle.lock().clear();
            Err(Failure::Broken(format!("no answer within {} ms", bounds.total.as_millis())))
        })
    }

    async fn send_in_time(
        &self,
        way: &Way,
        request: Request<Full<Bytes>>,
        bounds: Bounds,
        retry: Retry,
    ) -> Result<Incoming, Failure> {
        let _permit = self.open.acquire().await.map_err(|_| Failure::Broken("the connection pool is closed".into()))?;
        if let Some(mut connection) = self.take_idle(way) {
            match send_over(&mut connection, &way.host, request.clone(), bounds.max_answer_bytes).await {
                Err(RequestError::NotSent(_)) => self.idle.lock().clear(),
                Err(RequestError::NoAnswer(_)) if retry == Retry::Yes => self.idle.lock().clear(),
                result => return self.finish(connection, result),
            }
        }
        let late = |_| Failure::Broken(format!("no connection within {} ms", bounds.connect.as_millis()));
        let mut connection = timeout(bounds.connect, Box::pin(self.connect(way))).await.map_err(late)??;
        let result = send_over(&mut connection, &way.host, request, bounds.max_answer_bytes).await;
        self.finish(connection, result)
    }

    /// Takes an idle connection that is still open and takes the current way to the member.
    fn take_idle(&self, way: &Way) -> Option<Connection> {
        let now = Instant::now();
        loop {
            let mut connection = self.idle.lock().pop()?;
            if now.duration_since(connection.last_use) < IDLE && way.fits(&connection, now) && connection.is_usable() {
                return Some(connection);
            }
        }
    }

    /// Returns the result of a request. If the request was successful, the connection is kept in the pool for the next
    /// request.
    fn finish(&self, mut connection: Connection, result: Result<Incoming, RequestError>) -> Result<Incoming, Failure> {
        let answer = result.map_err(|error| match error {
            RequestError::NotSent(text) | RequestError::NoAnswer(text) => Failure::Broken(text),
            RequestError::BadAnswer(failure) => failure,
        })?;
        if connection.is_open() {
            connection.last_use = Instant::now();
            self.idle.lock().push(connection);
        }
        Ok(answer)
    }

    async fn connect(&self, way: &Way) -> Result<Connection, Failure> {
        let (stream, ip) = self.open_socket(&way.host).await?;
        let Some(tls) = &way.tls else { return Connection::new(stream, ip, None, false).await };
        if let Some(encrypted) = tls.connect(&self.address, stream).await.map_err(failed)? {
            return Connection::new(encrypted, ip, way.tls.clone(), true).await;
        }
        let (stream, ip) = self.open_socket(&way.host).await?;
        Connection::new(stream, ip, way.tls.clone(), false).await
    }

    async fn open_socket(&self, host: &Arc<Host>) -> Result<(TcpStream, IpAddr), Failure> {
        let port = self.address.rsplit_once(':').and_then(|(_, port)| port.parse().ok());
        let port = port.ok_or_else(|| Failure::Broken(format!("{} has no port", self.address)))?;
        let addresses = host.socket_addresses(port).await;
        if addresses.is_empty() {
            return Err(failed(io::Error::new(io::ErrorKind::NotFound, "the host name can't be resolved")));
        }
        let stream = TcpStream::connect(&*addresses).await.map_err(failed)?;
        // If no process listens on a local port, the operating system may connect the socket to itself.
        let peer = stream.peer_addr().map_err(failed)?;
        if stream.local_addr().is_ok_and(|own| own == peer) {
            return Err(Failure::Refused);
        }
        // Send small requests at once. If this option can't be set, requests only take longer.
        let _ = stream.set_nodelay(true);
        // Discard unsent data when the connection is closed. Otherwise the operating system would continue to send a
        // request that has timed out, and the member would carry it out after later requests.
        let _ = stream.set_zero_linger();
        Ok((stream, peer.ip()))
    }
}

fn failed(error: io::Error) -> Failure {
    match error.kind() {
        io::ErrorKind::ConnectionRefused => Failure::Refused,
        _ => Failure::Broken(format!("can't connect: {error}")),
    }
}

/// Sends a request over `connection`. Stops waiting for the answer if the host name of the member gets another IP
/// address, because the member has then moved.
async fn send_over(
    connection: &mut Connection,
    host: &Host,
    request: Request<Full<Bytes>>,
    max_bytes: usize,
) -> Result<Incoming, RequestError> {
    let ip = connection.ip;
    tokio::select! {
        biased;
        result = connection.send(request, max_bytes) => result,
        () = host.has_left(ip) => Err(RequestError::NoAnswer("the member has a new IP address".into())),
    }
}
