//! Decodes a request in steps, so that its large parts take memory only after it has been admitted.
//!
//! ```text
//!  bytes -> payload -> head -> admit -> reserve memory -> request
//! ```
//!
//! The steps of a long message run on other threads, so they don't delay the short requests of other clients.

use bytes::Bytes;
use tonic::Status;

use super::Grpc;
use super::client::Client;
use super::payload::Payload;
use super::requests::Refusal;
use crate::error::Result;
use crate::model::watch::{Kind, Pattern};
use crate::net::budget::Charge;
use crate::net::work_queue::{WorkQueue, spare_threads};
use crate::wire::grpc::Request;
use crate::wire::grpc::head::Head;

/// A message of up to this many bytes is short. Decoding or building it takes less than a millisecond.
pub(super) const SHORT_BYTES: usize = 64 << 10;
/// A request that takes up to this many bytes when it is decoded needs no reservation, so it never waits for a batch.
/// The queue of the committer limits the number of such requests.
const UNRESERVED_BYTES: usize = 8 << 10;
/// How many client addresses may wait for a thread that decodes their long messages.
const MAX_WAITING: usize = 4096;

/// Creates the queue in which long messages are decoded.
pub(super) fn queue() -> WorkQueue {
    WorkQueue::new(spare_threads(), MAX_WAITING, "too many large requests at once, try again later")
}

impl Grpc {
    pub(super) async fn decode_payload(&self, client: &Client, message: Bytes) -> Result<Payload, Status> {
        let read = self.decode(client, message, Payload::read).await;
        read.map_err(|error| Status::unavailable(error.message()))?
    }

    pub(super) async fn decode_head(&self, client: &Client, payload: &Payload) -> Result<Head, Refusal> {
        self.decode(client, payload.shared_json(), |json| Head::read(&json)).await??.ok_or_else(Refusal::unreadable)
    }

    /// Waits until the budget has room for `decoded_bytes`, and then decodes the whole request with `read`.
    pub(super) async fn decode_request<T: Send + 'static>(
        &self,
        client: &Client,
        payload: &Payload,
        decoded_bytes: usize,
        read: fn(&[u8]) -> Option<T>,
    ) -> Result<(T, Option<Charge>), Refusal> {
        let budget = client.conn.budget();
        let memory = if decoded_bytes > UNRESERVED_BYTES { Some(budget.reserve(decoded_bytes).await) } else { None };
        let read = move |json: Bytes| Some((read(&json)?, memory));
        self.decode(client, payload.shared_json(), read).await?.ok_or_else(Refusal::unreadable)
    }

    async fn decode<T: Send + 'static>(
        &self,
        client: &Client,
        bytes: Bytes,
        step: impl FnOnce(Bytes) -> T + Send + 'static,
    ) -> Result<T> {
        if bytes.len() <= SHORT_BYTES {
            return Ok(step(bytes));
        }
        Box::pin(self.decoders.run(client.conn.peer().ip(), move || step(bytes))).await
    }
}

/// Takes all steps of decoding without a node, and returns whether the message names a service. It is for the fuzzer.
pub fn names_a_service(message: &[u8]) -> bool {
    let Ok(payload) = Payload::read(Bytes::copy_from_slice(message)) else { return false };
    let Ok(Some(head)) = Head::read(payload.json()) else { return false };
    drop(crate::wire::grpc::configuration::Request::read(payload.json()));
    if let Some(request) = crate::wire::grpc::watch::Request::read(payload.json()) {
        for kind in [Kind::Services, Kind::Configurations] {
            drop(Pattern::read(kind, &request.group_key_pattern));
            request.names(kind).for_each(drop);
        }
    }
    let Some(request) = head.decoded_bytes("").ok().and_then(|_| Request::read(payload.json())) else { return false };
    assert_eq!(head.request.service(), request.service(), "the admitted service is the one that is used");
    !request.service().name.is_empty()
}
