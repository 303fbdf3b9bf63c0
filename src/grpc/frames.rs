//! Reads and writes the messages in the body of a gRPC call, and counts their memory.
//!
//! Each message follows a prefix of five bytes: a flag for compression, and its length. The codec of the library
//! `tonic` doesn't suit a memory budget. It allocates the announced length before any of it has arrived, and it copies
//! each list for each of its readers, into a buffer that a stream keeps for as long as it lives.

use std::convert::Infallible;
use std::future::poll_fn;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};

use bytes::{BufMut, Bytes};
use hyper::HeaderMap;
use hyper::body::{Body, Frame, Incoming};
use hyper::header::HeaderValue;
use tonic::Status;
use tonic::codegen::tokio_stream::Stream;

use super::decode::SHORT_BYTES;
use super::payload::Payload;
use crate::api::instances::lists::DatedList;
use crate::error::{Error, Result};
use crate::net::budget::append;
use crate::net::conn::Conn;

/// The largest request or answer, in bytes. Nacos and its clients have the same limit.
pub(super) const MAX_MESSAGE_BYTES: usize = 10 << 20;
const PREFIX_BYTES: usize = 5;
/// A message of up to this many bytes takes less memory than the state of its call, so it isn't counted.
const UNCOUNTED_BYTES: usize = 1024;

/// Reads the messages that a client sends in one call.
pub(super) struct Reader {
    body: Incoming,
    conn: Arc<Conn>,
    max_bytes: usize,
    /// Bytes that have arrived and are not read yet.
    rest: Bytes,
}

impl Reader {
    pub(super) fn new(body: Incoming, conn: &Arc<Conn>, max_bytes: usize) -> Self {
        Self { body, conn: Arc::clone(conn), max_bytes, rest: Bytes::new() }
    }

    /// Returns the next message in its binary form, or `None` at the end of the call.
    pub(super) async fn next(&mut self) -> Result<Option<Bytes>, Status> {
        if !self.has_more().await? {
            return Ok(None);
        }
        let [0, a, b, c, d] = *self.take(PREFIX_BYTES).await? else {
            return Err(Status::unimplemented("compressed messages are not supported"));
        };
        let length = u32::from_be_bytes([a, b, c, d]) as usize;
        if length > self.max_bytes {
            return Err(Status::out_of_range(format!("a message may have {} bytes", self.max_bytes)));
        }
        self.take(length).await.map(Some)
    }

    /// Waits until there are unread bytes. Returns `false` if the call ends instead.
    pub(super) async fn has_more(&mut self) -> Result<bool, Status> {
        while self.rest.is_empty() {
            // Even an empty part would keep the read buffer of the connection alive.
            self.rest = Bytes::new();
            let Some(frame) = poll_fn(|cx| Pin::new(&mut self.body).poll_frame(cx)).await else { return Ok(false) };
            self.rest = frame.map_err(|error| Status::internal(error.to_string()))?.into_data().unwrap_or_default();
        }
        Ok(true)
    }

    async fn take(&mut self, length: usize) -> Result<Bytes, Status> {
        let charge = (length > UNCOUNTED_BYTES).then(|| self.conn.charge(0));
        let mut taken = Vec::new();
        while taken.len() < length {
            if self.conn.is_ending() || !self.has_more().await? {
                return Err(Status::internal("the call ends in the middle of a message"));
            }
            let piece = self.rest.split_to(self.rest.len().min(length - taken.len()));
            if let (1.., Some(charge)) = (append(&mut taken, &piece, length), &charge) {
                charge.resize(|_| taken.capacity());
            }
        }
        Ok(match charge {
            Some(charge) => charge.attach(taken.into()),
            None => taken.into(),
        })
    }
}

/// A message for a client in its binary form, with its prefix.
#[derive(Default)]
pub(super) struct Message {
    /// The pieces in their order. The middle three are those of a [`DatedList`]. Unused pieces are empty.
    pieces: [Bytes; 5],
}

impl Message {
    /// Creates a message with the instances of a service. `json` is an object that lacks the value of its last field,
    /// and `list` is that value.
    pub(super) fn with_list(kind: &str, mut json: Vec<u8>, list: DatedList) -> Self {
        json.pop();
        let start = Payload::new(kind, json);
        if list.is_large() {
            return Self::new(&start, &[], list.pieces(), Bytes::from_static(b"}"));
        }
        list.with_text(|[before, time, after]| Self::copied(&start, &[before, time, after, b"}"]))
    }

    /// Creates a message with the text of a configuration. `json` is an object up to the value of its last field, and
    /// `text` is that value. Fails if the message is too large for clients.
    pub(super) fn with_text(kind: &str, json: Vec<u8>, text: Bytes) -> Result<Self> {
        let message = if text.len() > SHORT_BYTES {
            Self::new(&Payload::new(kind, json), &[], [text, Bytes::new(), Bytes::new()], Bytes::from_static(b"}"))
        } else {
            Self::copied(&Payload::new(kind, json), &[&text, b"}"])
        };
        match message.len() {
            ..=MAX_MESSAGE_BYTES => Ok(message),
            bytes => {
                Err(Error::Input(format!("the text takes {bytes} bytes, but a message may have {MAX_MESSAGE_BYTES}")))
            }
        }
    }

    /// Creates a message of one piece, whose JSON text is that of `start`, followed by `rest`.
    fn copied(start: &Payload, rest: &[&[u8]]) -> Self {
        Self::new(start, rest, Default::default(), Bytes::new())
    }

    /// Creates a message whose JSON text is that of `start`, followed by a copy of `short`, and by `list` and `end`.
    fn new(start: &Payload, short: &[&[u8]], list: [Bytes; 3], end: Bytes) -> Self {
        let copied_bytes = start.json().len() + short.iter().map(|part| part.len()).sum::<usize>();
        let json_bytes = copied_bytes + list.iter().map(Bytes::len).sum::<usize>() + end.len();
        let envelope = start.envelope(json_bytes);
        let mut first = Vec::with_capacity(PREFIX_BYTES + envelope.len() + copied_bytes);
        first.put_u8(0);
        first.put_u32(u32::try_from(envelope.len() + json_bytes).unwrap_or(u32::MAX));
        first.put_slice(&envelope);
        first.put_slice(start.json());
        short.iter().for_each(|part| first.put_slice(part));
        let [before, time, after] = list;
        Self { pieces: [first.into(), before, time, after, end] }
    }

    /// Returns the size of the message in bytes, without its prefix.
    pub(super) fn len(&self) -> usize {
        self.pieces.iter().map(Bytes::len).sum::<usize>().saturating_sub(PREFIX_BYTES)
    }

    /// Fails and logs a warning if this list is too large for clients, which would end their whole stream over it.
    /// `name` is that of the listed service or group.
    pub(super) fn checked(self, namespace: &str, name: &str) -> Result<Self> {
        let bytes = self.len();
        if bytes <= MAX_MESSAGE_BYTES {
            return Ok(self);
        }
        tracing::warn!(namespace, name, bytes, "a list is too large for one gRPC message and is not sent");
        Err(Error::Input(format!("the list has {bytes} bytes, but a message may have {MAX_MESSAGE_BYTES}")))
    }
}

impl From<Payload> for Message {
    fn from(payload: Payload) -> Self {
        Self::copied(&payload, &[])
    }
}

/// The body of a successful call: its messages, and then its status. A message counts against the budget until the
/// connection has written it.
pub(super) struct Writer<S> {
    /// The further messages. It is `None` once the status has been sent.
    messages: Option<S>,
    current: Message,
    conn: Arc<Conn>,
}

impl<S> Writer<S> {
    pub(super) fn new(messages: S, conn: &Arc<Conn>) -> Self {
        Self { messages: Some(messages), current: Message::default(), conn: Arc::clone(conn) }
    }
}

impl<S: Stream<Item = Message> + Unpin> Body for Writer<S> {
    type Data = Bytes;
    type Error = Infallible;

    fn poll_frame(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Result<Frame<Bytes>, Infallible>>> {
        loop {
            if let Some(piece) = self.current.pieces.iter_mut().find(|piece| !piece.is_empty()) {
                return Poll::Ready(Some(Ok(Frame::data(std::mem::take(piece)))));
            }
            let Some(messages) = &mut self.messages else { return Poll::Ready(None) };
            let Some(message) = ready!(Pin::new(messages).poll_next(cx)) else {
                self.messages = None;
                let mut success = HeaderMap::new();
                success.insert("grpc-status", HeaderValue::from_static("0"));
                return Poll::Ready(Some(Ok(Frame::trailers(success))));
            };
            let count = |piece: Bytes| if piece.len() > UNCOUNTED_BYTES { self.conn.sending(piece) } else { piece };
            self.current.pieces = message.pieces.map(count);
        }
    }
}
