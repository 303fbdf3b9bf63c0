//! Defines the body of an answer as hyper sends it. Nearly every body is whole, but a download is made chunk by chunk.
//!
//! hyper only asks for the next chunk when its buffer has room, so a slow client costs no memory.

use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::{fmt, io};

use bytes::buf::Chain;
use bytes::{Buf, Bytes};
use hyper::body::{Body, Frame, SizeHint};
use parking_lot::Mutex;

use crate::api::backups::Download;

type Pieces = Chain<Chain<Bytes, Bytes>, Bytes>;

/// The extension of a response whose body is a download. An extension has to be `Clone`.
#[derive(Clone)]
pub(super) struct Streamed(Arc<Mutex<Download>>);

impl Streamed {
    pub(super) fn new(download: Download) -> Self {
        Self(Arc::new(Mutex::new(download)))
    }

    pub(super) fn bytes_left(&self) -> u64 {
        self.0.lock().bytes
    }

    fn next(&self) -> Option<io::Result<Pieces>> {
        let mut download = self.0.lock();
        Some(download.chunks.next()?.map(|chunk| {
            download.bytes = download.bytes.saturating_sub(chunk.len() as u64);
            Bytes::from(chunk).chain(Bytes::new()).chain(Bytes::new())
        }))
    }
}

impl fmt::Debug for Streamed {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Streamed")
    }
}

pub(super) enum Outgoing {
    /// This is `None` if nothing is left to send.
    Whole(Option<Pieces>),
    Streamed(Streamed),
}

impl Outgoing {
    pub(super) fn whole([first, second, third]: [Bytes; 3]) -> Self {
        Self::Whole(Some(first.chain(second).chain(third)).filter(Buf::has_remaining))
    }
}

impl Body for Outgoing {
    type Data = Pieces;
    type Error = io::Error;

    fn poll_frame(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<Option<io::Result<Frame<Pieces>>>> {
        Poll::Ready(match self.get_mut() {
            Self::Whole(pieces) => pieces.take().map(|pieces| Ok(Frame::data(pieces))),
            Self::Streamed(download) => download.next().map(|chunk| chunk.map(Frame::data)),
        })
    }

    fn is_end_stream(&self) -> bool {
        match self {
            Self::Whole(pieces) => pieces.is_none(),
            Self::Streamed(download) => download.bytes_left() == 0,
        }
    }

    fn size_hint(&self) -> SizeHint {
        SizeHint::with_exact(match self {
            Self::Whole(pieces) => pieces.as_ref().map_or(0, |pieces| pieces.remaining() as u64),
            Self::Streamed(download) => download.bytes_left(),
        })
    }
}
