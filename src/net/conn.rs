//! Records what a single connection is doing and since when, so that the server can close it if that takes too long. It
//! also records how much memory the request and response bodies take, and the latest instruction from the server, such
//! as to close the connection.
//!
//! A timer for every request would cost more than answering a heartbeat. Instead, each connection stores its phase and
//! the start time of that phase in one atomic number. Twice a second the server looks at all connections and closes
//! those that have been in a phase for too long.

use std::future::poll_fn;
use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::atomic::{AtomicBool, AtomicU8, AtomicU64, AtomicUsize, Ordering};
use std::sync::{Arc, Weak};
use std::task::{Context, Poll, Waker};
use std::{fmt, io};

use bytes::Bytes;
use parking_lot::Mutex;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

use super::budget::{Budget, Charge};
use super::connections::Connections;
use super::proxy::Origin;
use super::server::Limits;
use crate::model::fault::{Fault, Faults};

/// What a connection is doing at the moment. In most phases the server waits for the client, so these phases have a
/// time limit.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Phase {
    /// The client is sending the request line and the headers. A new connection begins in this phase.
    Head,
    /// The client is sending the body of a request.
    Body,
    /// The server is working on the answer. This phase has no time limit here, because the handlers have their own
    /// limits.
    Serving,
    /// The server is sending the answer to the client.
    Writing,
    /// The client has received the answer, and may send another request.
    Idle,
    /// The server has closed its side of the connection, and waits until the client closes the other side.
    Closing,
    /// The client keeps the connection open for as long as it lives, as clients of gRPC do. This phase has no time
    /// limit.
    Lasting,
}

const PHASES: [Phase; 7] =
    [Phase::Head, Phase::Body, Phase::Serving, Phase::Writing, Phase::Idle, Phase::Closing, Phase::Lasting];
const PHASE_BITS: u32 = 3;

/// An instruction from the server to a connection. Each variant is stronger than the one before it. Once a connection
/// has a strong instruction, it ignores weaker ones.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
#[repr(u8)]
pub(crate) enum Order {
    /// Go on answering requests.
    Serve,
    /// Answer the current request, then close the connection.
    Drain,
    /// Close the connection at once.
    Cut,
}

/// The connection of a client.
pub(crate) struct Conn {
    /// Lets the budget close this connection.
    itself: Weak<Conn>,
    origin: Origin,
    /// Whether the other end has shown the certificate of a member.
    is_certified: AtomicBool,
    /// Whether faults leave the connection alone, because it is that of a member.
    is_spared: AtomicBool,
    /// Whether the client has closed its side while it waits for an answer. Only the node of a kit looks for that.
    is_abandoned: AtomicBool,
    connections: Arc<Connections>,
    /// The lowest three bits say what the connection is doing (its [`Phase`]). The other bits contain the time at which
    /// this phase began, in ms since the server started. Only the tasks that serve the connection change this value.
    state: AtomicU64,
    /// The memory of the current HTTP request.
    pub(crate) body: Mutex<Option<Charge>>,
    /// Whether `body` has a charge. Most requests have none, and this saves them the lock.
    has_body: AtomicBool,
    /// The place in memory and the size of the current HTTP answer.
    answer: (AtomicUsize, AtomicUsize),
    /// The query of the current HTTP request, if it was too long to stay in the request line.
    query: Mutex<Option<Arc<str>>>,
    order: AtomicU8,
    /// Whether a part of the current request body has not been read yet.
    unread: AtomicBool,
    /// Whether an answer has begun whose head has not been offered for writing yet.
    has_new_answer: AtomicBool,
    /// Wakes the task that serves this connection. The server uses it when it has a new instruction for the connection,
    /// such as to close.
    waker: Mutex<Option<Waker>>,
}

impl fmt::Debug for Conn {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Conn").field("peer", &self.peer()).field("phase", &self.phase()).finish_non_exhaustive()
    }
}

impl Conn {
    #[cfg(test)]
    pub(crate) fn new(peer: SocketAddr, connections: Arc<Connections>) -> Arc<Self> {
        Self::coming_from(Origin::new(peer, &connections.proxies), connections)
    }

    pub(super) fn coming_from(origin: Origin, connections: Arc<Connections>) -> Arc<Self> {
        let conn = Arc::new_cyclic(|itself| Self {
            itself: itself.clone(),
            origin,
            is_certified: AtomicBool::new(false),
            is_spared: AtomicBool::new(false),
            is_abandoned: AtomicBool::new(false),
            connections,
            state: AtomicU64::new(0),
            body: Mutex::new(None),
            has_body: AtomicBool::new(false),
            answer: Default::default(),
            query: Mutex::new(None),
            order: AtomicU8::new(Order::Serve as u8),
            unread: AtomicBool::new(false),
            has_new_answer: AtomicBool::new(false),
            waker: Mutex::new(None),
        });
        conn.enter(Phase::Head);
        conn
    }

    /// The address of the client. Behind a trusted proxy, this is the client of the latest request.
    #[inline]
    pub(crate) fn peer(&self) -> SocketAddr {
        self.origin.client()
    }

    pub(crate) fn origin(&self) -> &Origin {
        &self.origin
    }

    pub(super) fn certify(&self) {
        self.is_certified.store(true, Ordering::Relaxed);
    }

    /// Whether the other end has shown the certificate of a member.
    pub(crate) fn is_certified(&self) -> bool {
        self.is_certified.load(Ordering::Relaxed)
    }

    pub(super) fn spare(&self) {
        self.is_spared.store(true, Ordering::Relaxed);
    }

    /// Returns the faults that this connection obeys.
    pub(super) fn faults(&self) -> Option<&Arc<Faults>> {
        let exposure = self.connections.exposure.get()?;
        (!self.is_spared.load(Ordering::Relaxed) && !self.is_certified()).then_some(&exposure.faults)
    }

    /// Whether a kit wants an error for each request.
    #[inline]
    pub(crate) fn is_failing(&self) -> bool {
        self.faults().is_some_and(|faults| faults.now() == Fault::Fail)
    }

    pub(super) fn note_abandoned(&self) {
        self.is_abandoned.store(true, Ordering::Relaxed);
    }

    pub(crate) fn is_abandoned(&self) -> bool {
        self.is_abandoned.load(Ordering::Relaxed)
    }

    pub(crate) fn enter(&self, phase: Phase) {
        self.state.store(self.connections.now_ms() << PHASE_BITS | phase as u64, Ordering::Relaxed);
        if phase == Phase::Idle && self.has_body.load(Ordering::Relaxed) {
            self.free_body();
        }
    }

    /// Counts `bytes` more memory for the current request, until its HTTP answer has been sent. If all clients together
    /// take too much, the server closes connections.
    pub(crate) fn keep_body(&self, bytes: usize) {
        if bytes > 0 {
            self.has_body.store(true, Ordering::Relaxed);
            self.body.lock().get_or_insert_with(|| self.charge(0)).resize(|kept| kept + bytes);
        }
    }

    #[cold]
    fn free_body(&self) {
        self.has_body.store(false, Ordering::Relaxed);
        *self.body.lock() = None;
    }

    pub(crate) fn keep_query(&self, query: Arc<str>) {
        *self.query.lock() = Some(query);
    }

    pub(crate) fn take_query(&self) -> Option<Arc<str>> {
        self.query.lock().take()
    }

    pub(crate) fn budget(&self) -> &Arc<Budget> {
        &self.connections.budget
    }

    /// Counts memory that the end of this connection would free.
    pub(crate) fn charge(&self, bytes: usize) -> Charge {
        self.budget().charge(self.itself.clone(), bytes)
    }

    /// Counts an answer for as long as the returned bytes exist.
    pub(crate) fn sending(&self, answer: Bytes) -> Bytes {
        self.budget().share(self.itself.clone(), answer.as_ptr().addr(), answer.len()).attach(answer)
    }

    /// Records that an HTTP answer is about to be sent. Nearly all answers are written at once, so [`Watched`] counts
    /// their memory only when a write has to wait.
    pub(crate) fn begin_answer(&self, body: &[u8]) {
        self.answer.0.store(body.as_ptr().addr(), Ordering::Relaxed);
        self.answer.1.store(body.len(), Ordering::Relaxed);
        self.has_new_answer.store(true, Ordering::Relaxed);
        self.enter(Phase::Writing);
    }

    /// Returns whether an answer has begun since the last call.
    pub(crate) fn take_new_answer(&self) -> bool {
        self.has_new_answer.swap(false, Ordering::Relaxed)
    }

    #[cfg(test)]
    pub(crate) fn for_test() -> Arc<Self> {
        Self::new(([127, 0, 0, 1], 1).into(), Arc::new(Connections::new(Budget::new(100))))
    }

    #[cold]
    fn charge_answer(&self) -> Charge {
        let (place, bytes) = &self.answer;
        self.budget().share(self.itself.clone(), place.load(Ordering::Relaxed), bytes.load(Ordering::Relaxed))
    }

    pub(crate) fn phase(&self) -> Phase {
        phase_of(self.state.load(Ordering::Relaxed))
    }

    /// Returns the time at which the connection entered its current phase, in milliseconds since the server started.
    pub(crate) fn phase_began_ms(&self) -> u64 {
        self.state.load(Ordering::Relaxed) >> PHASE_BITS
    }

    /// Records that the head of a request has arrived, and whether a body follows.
    pub(crate) fn begin_request(&self, has_body: bool) {
        self.unread.store(has_body, Ordering::Relaxed);
        self.enter(if has_body { Phase::Body } else { Phase::Serving });
    }

    /// Records that the whole request body has been read.
    pub(crate) fn body_read(&self) {
        self.unread.store(false, Ordering::Relaxed);
        self.enter(Phase::Serving);
    }

    /// Whether a part of the last request body was never read.
    pub(crate) fn is_unread(&self) -> bool {
        self.unread.load(Ordering::Relaxed)
    }

    /// Whether the connection has been in its current phase for longer than `limits` allow. The clock of the server
    /// only advances every `reap_every_ms`, so the measured time may be too long by this amount. To make up for that,
    /// the client gets the same amount of extra time.
    pub(crate) fn is_overdue(&self, now_ms: u64, limits: &Limits) -> bool {
        let state = self.state.load(Ordering::Relaxed);
        let limit_ms = match phase_of(state) {
            Phase::Head => limits.head_timeout_ms,
            Phase::Body => limits.body_timeout_ms,
            Phase::Serving | Phase::Lasting => return false,
            Phase::Writing => limits.write_timeout_ms,
            Phase::Idle => limits.idle_timeout_ms,
            Phase::Closing => limits.linger_ms,
        };
        now_ms.saturating_sub(state >> PHASE_BITS) > limit_ms.saturating_add(limits.reap_every_ms)
    }

    /// Tells the connection what to do, for example to close. If an earlier instruction was stronger, it stays in
    /// force: `Drain` doesn't replace `Cut`.
    pub(crate) fn give(&self, order: Order) {
        self.order.fetch_max(order as u8, Ordering::Relaxed);
        // If the task that serves the connection has not stored its waker yet, it can't be woken here. But the task
        // reads `order` after it has stored the waker. The lock makes sure that the task then sees the new value.
        if let Some(waker) = self.waker.lock().as_ref() {
            waker.wake_by_ref();
        }
    }

    pub(crate) fn order(&self) -> Order {
        match self.order.load(Ordering::Relaxed) {
            0 => Order::Serve,
            1 => Order::Drain,
            _ => Order::Cut,
        }
    }

    /// Waits until the server tells this connection to end, at once or after the current request.
    pub(crate) async fn ordered_to_end(&self) {
        self.ordered(Order::Drain).await;
    }

    /// Waits until the connection has the instruction `order` or a stronger one.
    pub(crate) async fn ordered(&self, order: Order) {
        poll_fn(|cx| {
            self.listen(cx.waker());
            if self.order() >= order { Poll::Ready(()) } else { Poll::Pending }
        })
        .await;
    }

    /// Records that the client keeps the connection open for as long as it lives.
    pub(crate) fn keep_open(&self) {
        self.enter(Phase::Lasting);
    }

    /// Closes the connection at once.
    pub(crate) fn close(&self) {
        self.give(Order::Cut);
    }

    /// Whether the connection will be closed after the current request.
    pub(crate) fn is_ending(&self) -> bool {
        self.order() != Order::Serve
    }

    /// Stores the waker of the task that serves this connection. [`Conn::give`] wakes the task with it.
    pub(crate) fn listen(&self, waker: &Waker) {
        *self.waker.lock() = Some(waker.clone());
    }
}

fn phase_of(state: u64) -> Phase {
    let bits = state & ((1 << PHASE_BITS) - 1);
    PHASES.get(bits as usize).copied().unwrap_or(Phase::Idle)
}

/// A TCP stream that records what its connection is doing (the [`Phase`]). For example, when the first bytes of a new
/// request arrive, the phase changes from `Idle` to `Head`.
#[derive(Debug)]
pub(crate) struct Watched<S> {
    stream: S,
    conn: Arc<Conn>,
    /// The memory of an answer that waits for the client to read.
    stalled: Option<Charge>,
}

impl<S> Watched<S> {
    pub(crate) fn new(stream: S, conn: Arc<Conn>) -> Self {
        Self { stream, conn, stalled: None }
    }

    pub(crate) fn into_inner(self) -> S {
        self.stream
    }

    fn written(&mut self, result: &Poll<io::Result<usize>>) {
        // The time limit for sending an answer begins again with every part that was written. This also happens in the
        // phase `Idle`: hyper may flush the stream in the middle of an answer, and `poll_flush` then sets this phase.
        if matches!(result, Poll::Ready(Ok(1..))) && matches!(self.conn.phase(), Phase::Writing | Phase::Idle) {
            self.conn.enter(Phase::Writing);
        } else if result.is_pending() && self.stalled.is_none() {
            self.stalled = Some(self.conn.charge_answer());
        }
    }
}

impl<S: AsyncRead + Unpin> AsyncRead for Watched<S> {
    fn poll_read(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        let before = buf.filled().len();
        let result = Pin::new(&mut self.stream).poll_read(cx, buf);
        if buf.filled().len() > before && self.conn.phase() == Phase::Idle {
            self.conn.enter(Phase::Head);
        }
        result
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for Watched<S> {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &[u8]) -> Poll<io::Result<usize>> {
        let result = Pin::new(&mut self.stream).poll_write(cx, buf);
        self.written(&result);
        result
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bufs: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        let result = Pin::new(&mut self.stream).poll_write_vectored(cx, bufs);
        self.written(&result);
        result
    }

    fn is_write_vectored(&self) -> bool {
        self.stream.is_write_vectored()
    }

    /// hyper usually calls this when it has written a whole answer. The connection then waits for the next request.
    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        let result = Pin::new(&mut self.stream).poll_flush(cx);
        if result.is_ready() && self.conn.phase() == Phase::Writing {
            self.conn.enter(Phase::Idle);
            self.stalled = None;
        }
        result
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(cx)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn overdue_by_phase() {
        let limits = Limits {
            head_timeout_ms: 10,
            body_timeout_ms: 20,
            write_timeout_ms: 30,
            idle_timeout_ms: 40,
            linger_ms: 5,
            reap_every_ms: 1,
            ..Limits::default()
        };
        let conn = Conn::for_test();
        conn.connections.advance(1000);
        let cases =
            [(Phase::Head, 10), (Phase::Body, 20), (Phase::Writing, 30), (Phase::Idle, 40), (Phase::Closing, 5)];
        for (phase, limit_ms) in cases {
            conn.enter(phase);
            assert_eq!(conn.phase(), phase);
            assert!(!conn.is_overdue(1001 + limit_ms, &limits), "{phase:?}");
            assert!(conn.is_overdue(1002 + limit_ms, &limits), "{phase:?}");
            assert!(!conn.is_overdue(0, &limits), "{phase:?}");
        }
        conn.enter(Phase::Serving);
        assert!(!conn.is_overdue(u64::MAX, &limits));
    }

    #[test]
    fn orders_only_grow() {
        let conn = Conn::for_test();
        assert_eq!(conn.order(), Order::Serve);
        conn.give(Order::Cut);
        conn.give(Order::Drain);
        assert_eq!(conn.order(), Order::Cut);
    }
}
