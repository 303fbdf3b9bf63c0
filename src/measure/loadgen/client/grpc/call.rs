//! Makes the calls of gRPC on a connection of the library h2.
//!
//! A load tool shares its cores with the server that it measures. With tonic and hyper on top of h2, a request takes two
//! further tasks and often two packets, and costs the tool nearly as much as the server.

use bytes::{Buf, BufMut, Bytes, BytesMut};
use h2::client::{ResponseFuture, SendRequest};
use h2::{RecvStream, SendStream};
use hyper::header::{CONTENT_TYPE, HeaderValue, TE};
use hyper::{HeaderMap, Method, Request, Uri};
use tonic::{Code, Status};

use super::GrpcFault;
use crate::grpc::payload::Payload;

/// The size of the largest message in bytes.
const MAX_MESSAGE_BYTES: usize = 10 << 20;
/// Each message follows a flag for compression, and its length.
const PREFIX_BYTES: usize = 5;

/// One call, which is cancelled when it is dropped.
pub(super) struct Call {
    to_server: SendStream<Bytes>,
    head: ResponseFuture,
    /// This is `None` until the server answers. Some servers only do so when they have something to send.
    body: Option<RecvStream>,
    unread: BytesMut,
}

impl Call {
    pub(super) async fn begin(connection: &SendRequest<Bytes>, method: Uri) -> Result<Self, GrpcFault> {
        let mut request = Request::new(());
        *request.method_mut() = Method::POST;
        *request.uri_mut() = method;
        request.headers_mut().insert(TE, HeaderValue::from_static("trailers"));
        request.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static("application/grpc"));
        let mut connection = connection.clone().ready().await.map_err(no_answer)?;
        let (head, to_server) = connection.send_request(request, false).map_err(no_answer)?;
        Ok(Self { to_server, head, body: None, unread: BytesMut::new() })
    }

    /// Queues a message. If the call has ended, [`receive`](Self::receive) says why.
    pub(super) fn send(&mut self, message: &Payload, is_last: bool) {
        let envelope = message.envelope(message.json().len());
        let length = envelope.len() + message.json().len();
        let mut bytes = Vec::with_capacity(PREFIX_BYTES + length);
        bytes.put_u8(0);
        bytes.put_u32(u32::try_from(length).unwrap_or(u32::MAX));
        bytes.put_slice(&envelope);
        bytes.put_slice(message.json());
        let _ = self.to_server.send_data(bytes.into(), is_last);
    }

    /// Waits until the server has begun its answer.
    pub(super) async fn body(&mut self) -> Result<&mut RecvStream, GrpcFault> {
        if let Some(body) = self.body.take() {
            return Ok(self.body.insert(body));
        }
        let (head, body) = (&mut self.head).await.map_err(no_answer)?.into_parts();
        let body = self.body.insert(body);
        check(&head.headers)?;
        if head.status.is_success() { Ok(body) } else { Err(no_answer(format!("status {} of HTTP", head.status))) }
    }

    /// Returns the next message, or `None` if the server has ended the call with success. Nothing is lost if the caller
    /// stops waiting.
    pub(super) async fn receive(&mut self) -> Result<Option<Payload>, GrpcFault> {
        loop {
            if let Some(message) = take_message(&mut self.unread)? {
                return Ok(Some(message));
            }
            let body = self.body().await?;
            let Some(piece) = body.data().await.transpose().map_err(no_answer)? else {
                body.trailers().await.map_err(no_answer)?.iter().try_for_each(check)?;
                return if self.unread.is_empty() { Ok(None) } else { Err(no_answer("the answer is cut off")) };
            };
            body.flow_control().release_capacity(piece.len()).map_err(no_answer)?;
            self.unread.extend_from_slice(&piece);
        }
    }
}

/// Removes the first message from `bytes`, if all of it is there.
fn take_message(bytes: &mut BytesMut) -> Result<Option<Payload>, GrpcFault> {
    let Some(&[is_compressed, ref length @ ..]) = bytes.first_chunk::<PREFIX_BYTES>() else { return Ok(None) };
    let length = u32::from_be_bytes(*length) as usize;
    if is_compressed != 0 || length > MAX_MESSAGE_BYTES {
        return Err(no_answer(format!("a message is compressed or has more than {MAX_MESSAGE_BYTES} bytes")));
    }
    if bytes.len() < PREFIX_BYTES + length {
        return Ok(None);
    }
    bytes.advance(PREFIX_BYTES);
    Ok(Some(Payload::read(bytes.split_to(length).freeze())?))
}

/// Fails if `headers` end the call with an error.
fn check(headers: &HeaderMap) -> Result<(), GrpcFault> {
    let has_failed = headers.get(Status::GRPC_STATUS).is_some_and(|code| Code::from_bytes(code.as_bytes()) != Code::Ok);
    has_failed.then(|| Status::from_header_map(headers)).flatten().map_or(Ok(()), |status| Err(status.into()))
}

pub(super) fn no_answer(why: impl ToString) -> GrpcFault {
    GrpcFault::NoAnswer(why.to_string())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn messages_arrive_whole_however_they_are_split() {
        let sent = Payload::new("Kind", b"{}".to_vec());
        let envelope = sent.envelope(2);
        let bytes = [&[0, 0, 0, 0, envelope.len() as u8 + 2][..], &envelope, sent.json()].concat().repeat(3);
        for size in 1..=bytes.len() {
            let (mut unread, mut messages) = (BytesMut::new(), Vec::new());
            for piece in bytes.chunks(size) {
                unread.extend_from_slice(piece);
                messages.extend(std::iter::from_fn(|| take_message(&mut unread).unwrap()));
            }
            assert_eq!(messages, vec![sent.clone(); 3]);
        }
        for wrong in [&[1, 0, 0, 0, 0][..], &[0, 1, 0, 0, 0], &[0, 0, 0, 0, 1, 0xff]] {
            assert!(take_message(&mut wrong.into()).is_err(), "{wrong:?}");
        }
    }

    #[test]
    fn a_status_other_than_success_is_a_fault_with_its_text() {
        let checked = |status: Status| check(status.into_http::<()>().headers());
        assert_eq!(
            [Status::ok(""), Status::out_of_range("too long")].map(checked),
            [Ok(()), Err(no_answer("too long"))]
        );
    }
}
