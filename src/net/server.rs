//! Runs a server that a slow or greedy client can't block.
//!
//! The caller implements the protocol. This module adds limits ([`Limits`]): on the number of connections, on the
//! time that a client may take for each phase of a request, and on the memory for bodies. When the server stops, it
//! still answers the requests that have already arrived.

use std::convert::Infallible;
use std::future::{Future, poll_fn};
use std::io;
use std::net::IpAddr;
use std::pin::{Pin, pin};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use std::task::Poll;
use std::time::Duration;

use ipnet::IpNet;
use parking_lot::RwLock;
use tokio::io::{AsyncRead, AsyncWriteExt, ReadBuf};
use tokio::net::TcpListener;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc};
use tokio::time::{Instant, MissedTickBehavior, interval, sleep, timeout};

use super::budget::Budget;
use super::conn::{Conn, Order, Phase};
use super::connections::{Connections, free_shared_places};
use super::entrances::{Arrival, Entrances, Handover};
use super::faulty::{self, Exposure};
use super::greeting::Greeting;
use super::proxy::Origin;
use super::tls::{Stream, Tls};
use crate::model::fault::{Fault, Faults};

/// How long the server pauses after it could not accept a connection. The usual reason is a lack of file descriptors or
/// memory, which takes a while to end.
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);
/// When the server stops, a client may have sent only a part of a request's headers. It then has this much time to send
/// the rest.
const HEAD_GRACE: Duration = Duration::from_millis(300);
/// When the server stops, it closes the remaining connections. It then waits at most this long for the tasks that serve
/// them. These tasks usually end at once.
const CUT_WAIT: Duration = Duration::from_secs(1);
/// After an error, the server may send its answer before it has received the whole request body. It then receives and
/// ignores up to this many further bytes before it closes the connection. Otherwise the client might not be able to
/// read the answer.
const MAX_LINGER_BYTES: usize = 16 << 20;
/// When the server is full, it closes some connections to make room for a new one. If there is still no room after this
/// time, it closes more connections.
pub(crate) const PLACE_WAIT: Duration = Duration::from_millis(100);

/// The limits for the connections of a server. A connection that exceeds a time limit is closed at most `2 *
/// reap_every_ms` later, and never too early. Time during which the whole process was paused doesn't count.
#[derive(Debug, Clone)]
pub(crate) struct Limits {
    /// The maximum number of open connections. When it is reached and a new client connects, the server closes some
    /// connections of the address that has the most.
    pub max_connections: usize,
    /// The maximum size of a request head (the request line and all headers) in bytes, at least 8192. A larger head, or
    /// one with more than 100 headers, is answered with status 431. A URL above 65,534 bytes is answered with 414.
    pub max_head_bytes: usize,
    /// The maximum memory in bytes for all request and response bodies that are being received or sent. When they need
    /// more, the server closes the connections that have kept most for longest. A body that is sent to many clients
    /// counts once.
    pub max_body_memory: usize,
    /// How long a client may take to send the head of a request. The time begins with the first byte of the head. For
    /// the first request, it begins when the connection is opened.
    pub head_timeout_ms: u64,
    /// How long a client may take to send the body of a request.
    pub body_timeout_ms: u64,
    /// How long a client may wait after an answer before it sends the next request.
    pub idle_timeout_ms: u64,
    /// How long a client may receive nothing while the server is sending an answer to it. This limit ends connections
    /// of clients that don't read their answers.
    pub write_timeout_ms: u64,
    /// How long the server keeps a connection after it has answered a request without reading the whole body. If it
    /// closed the connection at once, the operating system might discard the answer before the client has read it.
    pub linger_ms: u64,
    /// When the server stops, it waits this long at most for the requests that it is still answering.
    pub drain_ms: u64,
    /// How often the server checks the time limits of all connections. The clock for these limits only advances at each
    /// check.
    pub reap_every_ms: u64,
}

impl Default for Limits {
    fn default() -> Self {
        Self {
            max_connections: 8192,
            max_head_bytes: 64 << 10,
            max_body_memory: 256 << 20,
            head_timeout_ms: 10_000,
            body_timeout_ms: 30_000,
            idle_timeout_ms: 75_000,
            write_timeout_ms: 30_000,
            linger_ms: 2_000,
            drain_ms: 10_000,
            reap_every_ms: 500,
        }
    }
}

/// Figures of a server.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Stats {
    /// Number of open connections.
    pub open: usize,
    /// The number of connections with a request that is being received or answered.
    pub in_flight: usize,
    /// The number of connections that were accepted since the start.
    pub accepted: u64,
    /// The number of connections since the start that were closed because they exceeded a time limit.
    pub reaped: u64,
    /// The number of connections since the start that could not be accepted, mostly for lack of file descriptors or
    /// memory.
    pub refused: u64,
    /// The memory in bytes that request and response bodies take now. [`Limits::max_body_memory`] limits it.
    pub body_memory: usize,
}

/// The server of one port. A clone refers to the same server.
#[derive(Debug, Clone)]
pub(crate) struct Server {
    shared: Arc<Shared>,
}

#[derive(Debug)]
struct Shared {
    limits: RwLock<Limits>,
    connections: Arc<Connections>,
    places: Arc<Semaphore>,
    all_places: u32,
    reaped: AtomicU64,
    refused: AtomicU64,
    tls: RwLock<Arc<Tls>>,
    pool: Option<Pool>,
    is_deaf: AtomicBool,
    /// Takes the connections that speak HTTP/2 to the server for gRPC.
    handover: OnceLock<mpsc::Sender<(Stream, Origin)>>,
}

/// The places that two ports share, because the process may not open enough files to fill both.
#[derive(Debug, Clone)]
pub(crate) struct Pool {
    places: Arc<Semaphore>,
    ports: [Arc<Connections>; 2],
}

/// Represents one open connection. When this value is dropped, the connection is removed from the list of connections
/// and makes room for a new one.
struct Entry {
    connections: Arc<Connections>,
    number: u64,
    _place: (OwnedSemaphorePermit, Option<OwnedSemaphorePermit>),
}

impl Drop for Entry {
    fn drop(&mut self) {
        self.connections.remove(self.number);
    }
}

/// Closes all connections when the future of [`Server::run`] is dropped.
struct CutOnDrop<'a>(&'a Shared);

impl Drop for CutOnDrop<'_> {
    fn drop(&mut self) {
        self.0.connections.order(Order::Cut, |_| true);
    }
}

impl Server {
    /// Creates the servers for two ports. They share the `max_body_memory` of the first one, and their trusted proxies.
    /// Together they keep at most `total` connections open.
    pub(crate) fn pair(first: Limits, second: Limits, total: usize) -> (Self, Self) {
        let one = Arc::new(Connections::new(Budget::new(first.max_body_memory)));
        let other = Arc::new(Connections::beside(&one));
        let pool = (total < first.max_connections + second.max_connections)
            .then(|| Pool { places: Arc::new(Semaphore::new(total)), ports: [one.clone(), other.clone()] });
        let fit = |limits: Limits| Limits { max_connections: limits.max_connections.min(total), ..limits };
        (Self::new(fit(first), one, pool.clone()), Self::new(fit(second), other, pool))
    }

    /// Creates the server for a further port, which only shares the trusted proxies.
    pub(crate) fn with_same_proxies(&self, limits: Limits) -> Self {
        let mut connections = Connections::new(Budget::new(limits.max_body_memory));
        connections.proxies = Arc::clone(&self.shared.connections.proxies);
        Self::new(limits, connections.into(), None)
    }

    /// Creates the server for a further port, which shares the trusted proxies and the memory.
    pub(crate) fn beside(&self, limits: Limits) -> Self {
        Self::new(limits, Connections::beside(&self.shared.connections).into(), None)
    }

    /// Creates a server that shares nothing with another one.
    #[cfg(test)]
    pub(crate) fn alone(limits: Limits) -> Self {
        let connections = Connections::new(Budget::new(limits.max_body_memory));
        Self::new(limits, connections.into(), None)
    }

    fn new(limits: Limits, connections: Arc<Connections>, pool: Option<Pool>) -> Self {
        let all_places = u32::try_from(limits.max_connections).unwrap_or(u32::MAX).max(1);
        let shared = Shared {
            connections,
            pool,
            is_deaf: AtomicBool::new(false),
            handover: OnceLock::new(),
            places: Arc::new(Semaphore::new(all_places as usize)),
            all_places,
            reaped: AtomicU64::new(0),
            refused: AtomicU64::new(0),
            tls: RwLock::new(Arc::new(Tls::off())),
            limits: RwLock::new(limits),
        };
        Self { shared: Arc::new(shared) }
    }

    /// Replaces the time limits and the maximum size of a request head. The time limits also apply to open connections,
    /// and the maximum size only to new ones. `max_connections`, `max_body_memory` and `reap_every_ms` stay as they
    /// are.
    pub(crate) fn set_limits(&self, limits: Limits) {
        let mut now = self.shared.limits.write();
        let Limits { max_connections, max_body_memory, reap_every_ms, .. } = *now;
        *now = Limits { max_connections, max_body_memory, reap_every_ms, ..limits };
    }

    /// Decides which connections are encrypted. This applies to all connections that are accepted from now on. Without
    /// a call of this function, the server accepts no TLS.
    pub(crate) fn set_tls(&self, tls: Tls) {
        *self.shared.tls.write() = Arc::new(tls);
        // Members keep their connections for ever, but their certificates may no longer be trusted.
        self.shared.connections.order(Order::Drain, Conn::is_certified);
    }

    /// Names the proxies that may speak for their clients, on connections that are accepted from now on.
    pub(crate) fn set_proxies(&self, networks: &[IpNet]) {
        self.shared.connections.proxies.set(networks);
    }

    /// From now on, this server gives up the connections that speak HTTP/2. Only the first call has an effect.
    pub(crate) fn hand_over_grpc(&self) -> Handover {
        let (sender, receiver) = mpsc::channel(1);
        self.shared.handover.get_or_init(|| sender);
        Handover(receiver)
    }

    /// Lets `faults` act on the connections that are accepted from now on, except on those of other members.
    pub(crate) fn expose_to(&self, faults: Arc<Faults>, has_members: bool) {
        self.shared.connections.exposure.get_or_init(|| Exposure { faults, has_members });
    }

    /// Tells all connections that the fault has changed.
    pub(crate) fn note_fault(&self) {
        let order = if self.shared.fault() == Fault::Cut { Order::Cut } else { Order::Serve };
        self.shared.connections.order(order, |conn| conn.faults().is_some());
    }

    /// Returns the limits that are in force.
    pub(crate) fn limits(&self) -> Limits {
        self.shared.limits.read().clone()
    }

    /// Whether the server accepts no connections, because it is stopping, hangs, or lacks files or memory.
    pub(crate) fn is_deaf(&self) -> bool {
        self.shared.is_deaf.load(Ordering::Relaxed) || self.shared.fault() == Fault::Hang
    }

    /// Returns the current statistics of the server.
    pub(crate) fn stats(&self) -> Stats {
        let connections = &self.shared.connections;
        let (open, accepted) = connections.count();
        Stats {
            open,
            in_flight: connections.count_in(|phase| matches!(phase, Phase::Body | Phase::Serving)),
            accepted,
            reaped: self.shared.reaped.load(Ordering::Relaxed),
            refused: self.shared.refused.load(Ordering::Relaxed),
            body_memory: connections.budget.taken(),
        }
    }

    /// Returns how long a stopping server waits at most for the requests that it is still answering.
    pub(crate) fn drain(&self) -> Duration {
        Duration::from_millis(self.shared.limits.read().drain_ms)
    }

    /// Accepts connections like [`run`](Self::run), but for any protocol. The function `serve` serves one connection
    /// until it ends. It also has to end the connection when [`Conn::ordered_to_end`] returns.
    pub(crate) async fn run_connections<S, F>(
        &self,
        listener: TcpListener,
        serve: S,
        stop: impl Future<Output = ()>,
    ) -> usize
    where
        S: Fn(Stream, Arc<Conn>) -> F + Clone + Send + 'static,
        F: Future<Output = ()> + Send + 'static,
    {
        self.run_behind(Entrances { listener: Some(listener), handover: None }, serve, stop).await
    }

    /// Like [`run_connections`](Self::run_connections), for the connections of all `entrances`.
    pub(crate) async fn run_behind<S, F>(&self, entrances: Entrances, serve: S, stop: impl Future<Output = ()>) -> usize
    where
        S: Fn(Stream, Arc<Conn>) -> F + Clone + Send + 'static,
        F: Future<Output = ()> + Send + 'static,
    {
        let shared = &self.shared;
        let _cut = CutOnDrop(shared);
        let mut reaping = pin!(shared.reap());
        tokio::select! {
            never = shared.accept(entrances, &serve) => match never {},
            never = &mut reaping => match never {},
            () = stop => {}
        }
        shared.is_deaf.store(true, Ordering::Relaxed);
        shared.connections.order(Order::Drain, |_| true);
        let drain_ms = shared.limits.read().drain_ms;
        let all_closed = shared.places.acquire_many(shared.all_places);
        tokio::select! {
            _ = all_closed => return 0,
            never = &mut reaping => match never {},
            () = sleep(HEAD_GRACE) => drop(shared.connections.order(Order::Cut, |conn| conn.phase() == Phase::Head)),
        }
        let all_closed = shared.places.acquire_many(shared.all_places);
        tokio::select! {
            _ = all_closed => return 0,
            never = &mut reaping => match never {},
            () = sleep(Duration::from_millis(drain_ms)) => {}
        }
        let cut = shared.connections.order(Order::Cut, |_| true);
        // The tasks that serve the closed connections normally end at once. A task can only take longer if the function
        // `service` blocks its thread. The server doesn't wait for such a task any longer than `CUT_WAIT`.
        let _ = timeout(CUT_WAIT, shared.places.acquire_many(shared.all_places)).await;
        cut
    }
}

impl Shared {
    fn fault(&self) -> Fault {
        self.connections.exposure.get().map(|exposure| exposure.faults.now()).unwrap_or_default()
    }

    /// Accepts connections in an endless loop. When the server is full, one new connection waits here for room. All
    /// others wait in the queue of the operating system, where they cost nothing.
    async fn accept<S, F>(self: &Arc<Self>, mut entrances: Entrances, serve: &S) -> Infallible
    where
        S: Fn(Stream, Arc<Conn>) -> F + Clone + Send + 'static,
        F: Future<Output = ()> + Send + 'static,
    {
        let mut failing = false;
        loop {
            match entrances.next(&self.connections).await {
                Ok((arrival, origin)) => {
                    if std::mem::take(&mut failing) {
                        tracing::info!("connections are accepted again");
                    }
                    let place = self.find_place(origin.client().ip()).await;
                    let connections = Arc::clone(&self.connections);
                    let conn = Conn::coming_from(origin, Arc::clone(&connections));
                    let entry = Entry { number: connections.add(Arc::clone(&conn)), connections, _place: place };
                    let (shared, serve) = (Arc::clone(self), serve.clone());
                    tokio::spawn(async move {
                        let _entry = entry;
                        if let Some(stream) = Box::pin(shared.open(arrival, &conn)).await {
                            serve(stream, conn).await;
                        }
                    });
                }
                Err(fault) => {
                    self.refused.fetch_add(1, Ordering::Relaxed);
                    if is_of_one_connection(&fault) {
                        continue;
                    }
                    if !std::mem::replace(&mut failing, true) {
                        tracing::warn!(%fault, "can't accept connections, trying again");
                    }
                    self.is_deaf.store(true, Ordering::Relaxed);
                    sleep(ACCEPT_PAUSE).await;
                    self.is_deaf.store(false, Ordering::Relaxed);
                }
            }
        }
    }

    /// Deals with what comes before the first request: a PROXY header, and then a TLS handshake. Returns `None` if the
    /// connection has to be closed, or has gone to another server.
    async fn open(&self, arrival: Arrival, conn: &Conn) -> Option<Stream> {
        let mut stream = match arrival {
            Arrival::Accepted(stream) => stream,
            Arrival::HandedOver(stream) => return Some(stream),
        };
        let (tls, exposure) = (Arc::clone(&self.tls.read()), self.connections.exposure.get());
        if let Some(exposure) = exposure
            && !exposure.lets_in(&stream, conn).await
        {
            return None;
        }
        let mut greeting = Greeting::of_plain(&stream, conn).await;
        if greeting == Greeting::Proxy {
            tokio::select! {
                taken = conn.origin().take_header(&mut stream) => taken.ok()?,
                () = conn.ordered(Order::Cut) => return None,
            }
            greeting = Greeting::of_plain(&stream, conn).await;
        }
        let may_be_member = greeting == Greeting::Other && exposure.is_some_and(|exposure| exposure.has_members);
        if may_be_member && faulty::is_of_member(&stream).await {
            conn.spare();
        }
        let (stream, greeting) = tls.open(stream, greeting, conn).await?;
        let Some(handover) = self.handover.get().filter(|_| greeting == Greeting::Http2) else { return Some(stream) };
        tokio::select! {
            _ = handover.send((stream, conn.origin().handed_over())) => None,
            () = conn.ordered_to_end() => None,
        }
    }

    /// Waits until the server has room for a connection from `ip`. If the server is full, it closes other connections.
    async fn find_place(&self, ip: IpAddr) -> (OwnedSemaphorePermit, Option<OwnedSemaphorePermit>) {
        let own = take_place(&self.places, || _ = self.connections.free_places(ip)).await;
        let Some(pool) = &self.pool else { return (own, None) };
        (own, Some(take_place(&pool.places, || free_shared_places(&pool.ports, ip)).await))
    }

    /// Checks all connections at regular intervals, and closes those that exceed a time limit. Each check also advances
    /// the clock for the time limits. This function never returns.
    async fn reap(&self) -> Infallible {
        let every = Duration::from_millis(self.limits.read().reap_every_ms.max(1));
        let mut ticks = interval(every);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        let mut before = Instant::now();
        loop {
            ticks.tick().await;
            let now = Instant::now();
            // The connections are checked at regular intervals. If much more time has passed since the last check, the
            // whole process was paused, for example by SIGSTOP. Clients could not be served meanwhile, so this time
            // doesn't count against them.
            let passed = now.duration_since(before).min(every * 2);
            before = now;
            // Neither does a time that a kit lets them wait.
            if matches!(self.fault(), Fault::Hang | Fault::Slow(_)) {
                continue;
            }
            let now_ms = self.connections.now_ms() + u64::try_from(passed.as_millis()).unwrap_or(u64::MAX);
            self.connections.advance(now_ms);
            let cut = self.connections.cut_overdue(now_ms, &self.limits.read());
            self.reaped.fetch_add(cut as u64, Ordering::Relaxed);
        }
    }
}

/// Waits for one of the `places`, and calls `free` while there is none.
async fn take_place(places: &Arc<Semaphore>, free: impl Fn()) -> OwnedSemaphorePermit {
    loop {
        if let Ok(place) = Arc::clone(places).try_acquire_owned() {
            return place;
        }
        free();
        if let Ok(Ok(place)) = timeout(PLACE_WAIT, Arc::clone(places).acquire_owned()).await {
            return place;
        }
    }
}

/// Whether an error of `accept` concerns only one connection. In that case the next connection can be accepted at once.
pub(crate) fn is_of_one_connection(fault: &io::Error) -> bool {
    use io::ErrorKind::{ConnectionAborted, ConnectionRefused, ConnectionReset, Interrupted, NotConnected};
    matches!(fault.kind(), ConnectionAborted | ConnectionRefused | ConnectionReset | Interrupted | NotConnected)
}

/// Closes a connection in such a way that the client can still read the answer. The server first closes its own side.
/// Then it ignores everything that it receives until the client closes the other side, or until `linger_ms` have
/// passed.
pub(crate) async fn linger(mut stream: Stream, conn: &Conn) {
    conn.enter(Phase::Closing);
    if stream.shutdown().await.is_err() {
        return;
    }
    let mut sink = vec![0; 16 << 10];
    let mut left = MAX_LINGER_BYTES;
    while left > 0 {
        let read = poll_fn(|cx| {
            if conn.order() == Order::Cut {
                return Poll::Ready(0);
            }
            let mut buf = ReadBuf::new(&mut sink);
            Pin::new(&mut stream).poll_read(cx, &mut buf).map(|_| buf.filled().len())
        });
        match read.await {
            0 => return,
            bytes => left = left.saturating_sub(bytes),
        }
    }
}
