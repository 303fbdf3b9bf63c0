//! Connects the library `tonic`, which implements gRPC, with the functions that answer requests.
//!
//! The protocol has two methods. `Request/request` answers a single request. `BiRequestStream/requestBiStream` opens
//! the stream on which this node sends requests to the client.

use std::convert::Infallible;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::task::{Context, Poll, ready};

use bytes::Bytes;
use hyper::Request;
use hyper::body::{Body, Frame, Incoming};
use tokio::sync::mpsc;
use tonic::codegen::http::Response;
use tonic::codegen::tokio_stream::Stream;
use tonic::codegen::{BoxFuture, Service};
use tonic::{Code, Status, Streaming};

use super::Grpc;
use super::client::{Client, Introduction};
use super::payload::{Payload, PayloadCodec};
use crate::model::DEFAULT_APP;
use crate::net::conn::Conn;
use crate::push::streams::ClientInfo;
use crate::wire::grpc::{self as messages, server_request};

/// The largest request or answer, in bytes. Nacos has the same limit.
const MAX_MESSAGE_BYTES: usize = 10 << 20;
/// The largest message that a client may send on its stream, in bytes. Clients only send short messages there.
const MAX_STREAM_MESSAGE_BYTES: usize = 32 << 10;
/// How long an instance waits for the return of its client, in ms. The text is the beginning of the client's version.
/// Some clients take longer than others to connect and register again (`spec/grpc.md` 11 and 12).
const RETURN_MS: [(&str, u32); 3] =
    [("Nacos-Java-Client", 15_000), ("Nacos-Go-Client", 15_000), ("Nacos-Python-Client", 40_000)];
/// The same time for all clients that `RETURN_MS` doesn't name.
const LONGEST_RETURN_MS: u32 = 75_000;

/// Answers one HTTP/2 request of a client.
pub(super) async fn answer(
    grpc: Arc<Grpc>,
    client: Arc<Client>,
    request: Request<Incoming>,
) -> Result<Response<tonic::body::Body>, Infallible> {
    let mut protocol = tonic::server::Grpc::new(PayloadCodec).max_encoding_message_size(MAX_MESSAGE_BYTES);
    // This is dropped when the request was answered. The memory counts as free then.
    let memory = Arc::new(Memory { conn: Arc::clone(&client.conn), bytes: AtomicUsize::new(0) });
    let method = Method { grpc, client };
    Ok(match request.uri().path() {
        "/Request/request" => {
            protocol = protocol.max_decoding_message_size(MAX_MESSAGE_BYTES);
            protocol.unary(method, request.map(|body| CountedBody { body, memory: Arc::clone(&memory) })).await
        }
        "/BiRequestStream/requestBiStream" => {
            protocol = protocol.max_decoding_message_size(MAX_STREAM_MESSAGE_BYTES);
            protocol.streaming(method, request).await
        }
        _ => Status::new(Code::Unimplemented, "").into_http(),
    })
}

/// Counts the memory that a request takes until it was answered. If all clients together take too much, the server
/// closes connections.
struct Memory {
    conn: Arc<Conn>,
    bytes: AtomicUsize,
}

impl Drop for Memory {
    fn drop(&mut self) {
        self.conn.give_back(*self.bytes.get_mut());
    }
}

/// The body of a request. It counts the bytes that arrive.
struct CountedBody {
    body: Incoming,
    memory: Arc<Memory>,
}

impl Body for CountedBody {
    type Data = Bytes;
    type Error = hyper::Error;

    fn poll_frame(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Result<Frame<Bytes>, hyper::Error>>> {
        let frame = ready!(Pin::new(&mut self.body).poll_frame(cx));
        if let Some(Ok(data)) = frame.as_ref().map(|frame| frame.as_ref().map(Frame::data_ref)) {
            let bytes = data.map_or(0, Bytes::len);
            self.memory.conn.keep_body(bytes);
            self.memory.bytes.fetch_add(bytes, Ordering::Relaxed);
        }
        Poll::Ready(frame)
    }
}

/// Answers the requests of one client. tonic calls it with the decoded messages.
struct Method {
    grpc: Arc<Grpc>,
    client: Arc<Client>,
}

impl Service<tonic::Request<Payload>> for Method {
    type Response = tonic::Response<Payload>;
    type Error = Status;
    type Future = BoxFuture<Self::Response, Status>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), Status>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, request: tonic::Request<Payload>) -> Self::Future {
        let (grpc, client) = (Arc::clone(&self.grpc), Arc::clone(&self.client));
        Box::pin(async move { Ok(tonic::Response::new(grpc.answer(&client, &request.into_inner()).await)) })
    }
}

impl Service<tonic::Request<Streaming<Payload>>> for Method {
    type Response = tonic::Response<Outgoing>;
    type Error = Status;
    type Future = std::future::Ready<Result<Self::Response, Status>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), Status>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, request: tonic::Request<Streaming<Payload>>) -> Self::Future {
        let (grpc, client) = (Arc::clone(&self.grpc), Arc::clone(&self.client));
        let (requests, stream) = client.open_stream();
        let outgoing = Outgoing { grpc: Arc::clone(&grpc), client: Arc::clone(&client), requests };
        tokio::spawn(async move {
            read(grpc, &client, request.into_inner()).await;
            // The client has ended its half of the stream, so this node ends the other half. Java clients wait for that
            // before they close the connection.
            client.end_stream(&stream);
        });
        std::future::ready(Ok(tonic::Response::new(outgoing)))
    }
}

/// Reads what a client sends on its stream: first an introduction, and then the answers to requests of this node.
async fn read(grpc: Arc<Grpc>, client: &Client, mut incoming: Streaming<Payload>) {
    while let Ok(Some(message)) = incoming.message().await {
        client.hear(grpc.app.clock.now_ms());
        let Some(content) = messages::Request::read(message.json()) else { continue };
        match message.kind() {
            "ConnectionSetupRequest" => introduce(client, content),
            "NotifySubscriberResponse" if content.is_success() => {
                content.request_id.parse().into_iter().for_each(|number| client.outbox.acknowledged(number));
            }
            _ => {}
        }
    }
}

/// Records what a client says about itself in its first message.
fn introduce(client: &Client, content: messages::Request) {
    let app = content.labels.as_ref().and_then(|labels| labels.get("AppName"));
    // A Java application without a name sends "unknown".
    let app = app.filter(|name| !name.is_empty() && *name != "unknown").map(Box::from);
    let return_ms = RETURN_MS.iter().find(|(name, _)| content.client_version.starts_with(name));
    let return_ms = return_ms.map_or(LONGEST_RETURN_MS, |(_, return_ms)| *return_ms);
    client.outbox.introduce(ClientInfo {
        address: client.conn.peer(),
        agent: content.client_version.into(),
        app: app.as_deref().unwrap_or(DEFAULT_APP).into(),
    });
    // The answer to `ServerCheckRequest` has promised this message. Newer Java clients don't connect without it.
    if content.ability_table.is_some() {
        let id = client.next_request().to_string();
        let abilities = [("abilityTable", [("supportPersistentInstanceByGrpc", true)])];
        let abilities = abilities.map(|(name, table)| (name, std::collections::BTreeMap::from(table)));
        let message = server_request(&id, "internal", std::collections::BTreeMap::from(abilities));
        client.send(Payload::new("SetupAckRequest", message));
    }
    client.introduce(Introduction { app, return_ms });
}

/// The requests that this node sends to a client. Each list of instances is built at the moment at which the connection
/// can take it.
struct Outgoing {
    grpc: Arc<Grpc>,
    client: Arc<Client>,
    requests: mpsc::Receiver<Payload>,
}

impl Stream for Outgoing {
    type Item = Result<Payload, Status>;

    fn poll_next(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        if let Poll::Ready(request) = self.requests.poll_recv(cx) {
            return Poll::Ready(request.map(Ok));
        }
        loop {
            let topic = ready!(self.client.outbox.poll_next(cx));
            if let Some(list) = self.grpc.notification(&self.client, &topic) {
                return Poll::Ready(Some(Ok(list)));
            }
        }
    }
}
