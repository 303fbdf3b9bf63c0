//! Lets openraft read the body of a snapshot like an asynchronous file, and carries a received one through openraft.
//!
//! The position only moves when the result of a read is returned, so a cancelled read loses nothing.

use std::io::{self, SeekFrom};
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use tokio::io::{AsyncRead, AsyncSeek, AsyncWrite, ReadBuf};
use tokio::task::JoinHandle;

use super::arrival::Arrival;
use crate::store::raft_log::snapshot::Body;

/// A read that another thread is carrying out, if there is one.
type Pending = Option<JoinHandle<io::Result<Vec<u8>>>>;

/// The body of a snapshot that is being sent, or has been received.
#[derive(Default)]
pub(crate) struct Stream {
    body: Body,
    position: u64,
    reading: Pending,
    arrival: Option<Arrival>,
}

impl Stream {
    pub(super) fn new(body: Body) -> Self {
        Self { body, ..Self::default() }
    }

    pub(super) fn arrived(arrival: Arrival) -> Self {
        Self { body: arrival.draft.body().clone(), arrival: Some(arrival), ..Self::default() }
    }

    pub(super) fn arrival(&self) -> Option<&Arrival> {
        self.arrival.as_ref()
    }

    pub(super) fn into_parts(self) -> (Body, Option<Arrival>) {
        (self.body, self.arrival)
    }
}

/// Polls the pending read. If there is none, `work` is started on a clone of `body`.
fn poll(
    pending: &mut Pending,
    body: &Body,
    context: &mut Context<'_>,
    work: impl FnOnce(Body) -> io::Result<Vec<u8>> + Send + 'static,
) -> Poll<io::Result<Vec<u8>>> {
    let body = body.clone();
    if !body.is_on_disk() {
        return Poll::Ready(work(body));
    }
    let task = pending.get_or_insert_with(|| tokio::task::spawn_blocking(move || work(body)));
    let done = ready!(Pin::new(task).poll(context));
    *pending = None;
    Poll::Ready(done.map_err(io::Error::other)?)
}

impl AsyncRead for Stream {
    fn poll_read(self: Pin<&mut Self>, context: &mut Context<'_>, buffer: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        let this = self.get_mut();
        let (offset, limit) = (this.position, buffer.remaining());
        let read = move |body: Body| {
            // The file may have been damaged since it was opened. An error before the last piece restarts Raft on this
            // node, which then makes a new snapshot.
            if offset < body.size() && offset + limit as u64 >= body.size() {
                body.verify()?;
            }
            body.read(offset, limit)
        };
        let mut bytes = ready!(poll(&mut this.reading, &this.body, context, read))?;
        bytes.truncate(limit);
        buffer.put_slice(&bytes);
        this.position += bytes.len() as u64;
        Poll::Ready(Ok(()))
    }
}

/// openraft demands this for its own receiver, which is not used.
impl AsyncWrite for Stream {
    fn poll_write(self: Pin<&mut Self>, _: &mut Context<'_>, _: &[u8]) -> Poll<io::Result<usize>> {
        Poll::Ready(Err(io::ErrorKind::Unsupported.into()))
    }

    fn poll_flush(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn poll_shutdown(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }
}

impl AsyncSeek for Stream {
    fn start_seek(self: Pin<&mut Self>, to: SeekFrom) -> io::Result<()> {
        let this = self.get_mut();
        let position = match to {
            SeekFrom::Start(offset) => Some(offset),
            SeekFrom::End(distance) => this.body.size().checked_add_signed(distance),
            SeekFrom::Current(distance) => this.position.checked_add_signed(distance),
        };
        this.position = position.ok_or(io::ErrorKind::InvalidInput)?;
        this.reading = None;
        Ok(())
    }

    fn poll_complete(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<u64>> {
        Poll::Ready(Ok(self.position))
    }
}
