//! Lets the connections of clients suffer from the [`Fault`] that a kit has asked for.
//!
//! This acts on the bytes of a connection, so it treats HTTP and gRPC alike, with their answers, pushes and pings. A
//! connection that waits for the end of a fault is woken through its [`Conn`]. On other nodes, all calls pass through.
//!
//! During a hang, and while an HTTP request waits for its answer, nobody else reads the connection. This module then
//! reads ahead, because a dead client must neither hold instances nor look like one that has recovered.

use std::future::poll_fn;
use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};

use bytes::{Buf as _, Bytes, BytesMut};
use futures_util::FutureExt as _;
use tokio::io::{AsyncRead, AsyncWrite, Interest, ReadBuf};
use tokio::net::TcpStream;
use tokio::time::{Instant, Sleep, sleep_until};

use super::conn::{Conn, Order, Phase};
use crate::model::fault::{Delayed, Fault, Faults};

/// A connection takes no further writes while this many bytes are delayed, and reads at most as many ahead.
const MAX_DELAYED_BYTES: usize = 1 << 20;
/// Each request of a member has this line, within the first [`MAX_HEAD_BYTES`] of a connection.
const MEMBER_LINE: &[u8] = b"\r\nuser-agent: Nacos-Server";
const MAX_HEAD_BYTES: usize = 64 << 10;

/// The faults that the connections of a server obey.
#[derive(Debug)]
pub(super) struct Exposure {
    pub(super) faults: Arc<Faults>,
    /// Whether other members connect to this server.
    pub(super) has_members: bool,
}

impl Exposure {
    /// Waits until the node would accept a new connection, and returns whether it does. Among members, this only shows
    /// with the first bytes, because only these tell a member from a client.
    pub(super) async fn lets_in(&self, stream: &TcpStream, conn: &Conn) -> bool {
        let mut has_waited = false;
        poll_fn(|cx| {
            conn.listen(cx.waker());
            match self.faults.now() {
                _ if self.has_members => Poll::Ready(true),
                Fault::Hang if conn.order() == Order::Serve => {
                    has_waited = true;
                    Poll::Pending
                }
                Fault::Hang | Fault::Cut => Poll::Ready(false),
                Fault::None | Fault::Slow(_) | Fault::Fail => Poll::Ready(!(has_waited && is_closed(stream))),
            }
        })
        .await
    }
}

/// Whether the client has closed its side, even if some of its bytes are still unread.
fn is_closed(stream: &TcpStream) -> bool {
    matches!(stream.ready(Interest::READABLE).now_or_never(), Some(Ok(ready)) if ready.is_read_closed())
}

/// Whether the request that has arrived on `stream` is that of a member. All may have the same address on loopback, so
/// this believes the request. A client gains nothing by lying but that it misses the faults of its own test.
pub(super) async fn is_of_member(stream: &TcpStream) -> bool {
    let mut head = vec![0; MAX_HEAD_BYTES];
    let length = stream.peek(&mut head).await.unwrap_or_default();
    head.truncate(length);
    head.windows(MEMBER_LINE.len()).any(|line| line == MEMBER_LINE)
}

/// A stream that obeys the faults of its connection.
pub(crate) struct Faulty<S> {
    stream: S,
    /// `None` if no fault can touch the connection.
    exposed: Option<Box<Exposed>>,
}

trait Duplex: AsyncRead + AsyncWrite + Unpin {}

impl<S: AsyncRead + AsyncWrite + Unpin> Duplex for S {}

struct Exposed {
    conn: Arc<Conn>,
    faults: Arc<Faults>,
    /// The times of `delayed` count from here.
    begun: Instant,
    delayed: Delayed<Bytes>,
    delayed_bytes: usize,
    timer: Option<Pin<Box<Sleep>>>,
    /// What was read ahead.
    early: BytesMut,
}

impl<S> Faulty<S> {
    pub(crate) fn new(stream: S, conn: &Arc<Conn>) -> Self {
        let exposed = conn.faults().map(|faults| Exposed {
            conn: Arc::clone(conn),
            faults: Arc::clone(faults),
            begun: Instant::now(),
            delayed: Delayed::default(),
            delayed_bytes: 0,
            timer: None,
            early: BytesMut::new(),
        });
        Self { stream, exposed: exposed.map(Box::new) }
    }

    pub(crate) fn into_inner(self) -> S {
        self.stream
    }
}

impl Exposed {
    /// Waits for the end of a hang. Fails in a cut, and if the client leaves during a hang.
    fn poll_fault(&mut self, stream: &mut impl Duplex, cx: &mut Context<'_>) -> Poll<io::Result<Fault>> {
        self.conn.listen(cx.waker());
        let fault = self.faults.now();
        if fault == Fault::Hang {
            self.read_ahead(stream, cx);
        }
        match fault {
            Fault::Hang if !self.conn.is_abandoned() => Poll::Pending,
            Fault::Hang | Fault::Cut => Poll::Ready(Err(io::ErrorKind::ConnectionReset.into())),
            Fault::None | Fault::Slow(_) | Fault::Fail => Poll::Ready(Ok(fault)),
        }
    }

    /// Takes all that has arrived, to see whether the end of the connection follows.
    fn read_ahead(&mut self, stream: &mut impl Duplex, cx: &mut Context<'_>) {
        let mut space = [0; 4096];
        while !self.conn.is_abandoned() && self.early.len() < MAX_DELAYED_BYTES {
            let mut buf = ReadBuf::new(&mut space);
            match Pin::new(&mut *stream).poll_read(cx, &mut buf) {
                Poll::Pending => return,
                Poll::Ready(Ok(())) if !buf.filled().is_empty() => self.early.extend_from_slice(buf.filled()),
                Poll::Ready(_) => self.conn.note_abandoned(),
            }
            // The socket won't announce this again to a reader that waits for it.
            cx.waker().wake_by_ref();
        }
    }

    /// Writes the delayed bytes as they become due, until none are left.
    fn poll_release(&mut self, stream: &mut impl Duplex, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        while !self.delayed.is_empty() {
            let fault = ready!(self.poll_fault(stream, cx))?;
            let due = self.delayed.due(fault).map(|due| self.begun + due);
            if let Some(due) = due.filter(|due| *due > Instant::now()) {
                // TLS may still hold a part of what was due earlier.
                ready!(Pin::new(&mut *stream).poll_flush(cx))?;
                ready!(self.timer.insert(Box::pin(sleep_until(due))).as_mut().poll(cx));
            }
            let Some(oldest) = self.delayed.oldest() else { break };
            let written = ready!(Pin::new(&mut *stream).poll_write(cx, oldest))?;
            if written == 0 {
                return Poll::Ready(Err(io::ErrorKind::WriteZero.into()));
            }
            oldest.advance(written);
            self.delayed_bytes -= written;
            if oldest.is_empty() {
                self.delayed.pop();
            }
        }
        Poll::Ready(Ok(()))
    }

    /// Takes `bufs` if they have to wait, and returns their length. With `None`, the caller writes them at once.
    fn poll_delay(
        &mut self,
        stream: &mut impl Duplex,
        cx: &mut Context<'_>,
        bufs: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<Option<usize>>> {
        let fault = ready!(self.poll_fault(stream, cx))?;
        if self.poll_release(stream, cx)?.is_ready() && !matches!(fault, Fault::Slow(_)) {
            return Poll::Ready(Ok(None));
        }
        if self.delayed_bytes >= MAX_DELAYED_BYTES {
            return Poll::Pending;
        }
        let bytes: Bytes = bufs.iter().flat_map(|buf| buf.iter().copied()).collect();
        let length = bytes.len();
        if length > 0 {
            self.delayed_bytes += length;
            self.delayed.push(bytes, self.begun.elapsed());
        }
        Poll::Ready(Ok(Some(length)))
    }
}

impl<S: Duplex> AsyncRead for Faulty<S> {
    #[inline]
    fn poll_read(self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        let Self { stream, exposed } = self.get_mut();
        if let Some(exposed) = exposed {
            ready!(exposed.poll_fault(stream, cx))?;
            if !exposed.early.is_empty() {
                buf.put_slice(&exposed.early.split_to(exposed.early.len().min(buf.remaining())));
                return Poll::Ready(Ok(()));
            }
        }
        Pin::new(stream).poll_read(cx, buf)
    }
}

impl<S: Duplex> AsyncWrite for Faulty<S> {
    fn poll_write(self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &[u8]) -> Poll<io::Result<usize>> {
        let Self { stream, exposed } = self.get_mut();
        if let Some(exposed) = exposed
            && let Some(taken) = ready!(exposed.poll_delay(stream, cx, &[io::IoSlice::new(buf)]))?
        {
            return Poll::Ready(Ok(taken));
        }
        Pin::new(stream).poll_write(cx, buf)
    }

    #[inline]
    fn poll_write_vectored(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bufs: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        let Self { stream, exposed } = self.get_mut();
        if let Some(exposed) = exposed
            && let Some(taken) = ready!(exposed.poll_delay(stream, cx, bufs))?
        {
            return Poll::Ready(Ok(taken));
        }
        Pin::new(stream).poll_write_vectored(cx, bufs)
    }

    fn is_write_vectored(&self) -> bool {
        self.stream.is_write_vectored()
    }

    #[inline]
    fn poll_flush(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        let Self { stream, exposed } = self.get_mut();
        if let Some(exposed) = exposed {
            // While hyper waits for an answer, it reads nothing, but flushes each time that it is woken.
            if exposed.conn.phase() == Phase::Serving {
                exposed.read_ahead(stream, cx);
            }
            ready!(exposed.poll_release(stream, cx))?;
        }
        Pin::new(stream).poll_flush(cx)
    }

    fn poll_shutdown(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        let Self { stream, exposed } = self.get_mut();
        if let Some(exposed) = exposed {
            ready!(exposed.poll_fault(stream, cx))?;
            ready!(exposed.poll_release(stream, cx))?;
        }
        Pin::new(stream).poll_shutdown(cx)
    }
}
