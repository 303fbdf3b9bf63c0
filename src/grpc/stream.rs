//! Connects the calls of gRPC with the functions that answer requests.
//!
//! The protocol has two methods. `Request/request` answers a single request. `BiRequestStream/requestBiStream` opens
//! the stream on which this node sends requests to the client.

use std::convert::Infallible;
use std::pin::Pin;
use std::sync::{Arc, OnceLock};
use std::task::{Context, Poll, ready};

use hyper::body::Incoming;
use hyper::header::{CONTENT_TYPE, HeaderName, HeaderValue};
use hyper::rt::Executor;
use hyper::{Request, Response, StatusCode};
use tokio::sync::mpsc;
use tonic::Status;
use tonic::body::Body;
use tonic::codegen::tokio_stream::{Stream, once};

use super::Grpc;
use super::calls::Calls;
use super::client::{Client, Introduction};
use super::frames::{MAX_MESSAGE_BYTES, Message, Reader, Writer};
use super::payload::Payload;
use crate::api::admit::callers::{self, Verdict};
use crate::model::return_time::return_ms;
use crate::net::proxy::FORWARDED_FOR;
use crate::push::streams::ClientInfo;
use crate::wire::configuration::rule::labels_of;
use crate::wire::grpc::{self as messages, server_request};
use crate::wire::json::Fields;

/// The largest message that a client may send on its stream, in bytes. Clients only send short messages there.
const MAX_STREAM_MESSAGE_BYTES: usize = 32 << 10;

/// A method of the protocol.
pub(super) enum Method {
    Request,
    /// The stream is read in the task of these calls, so its first message shares a packet with its headers.
    Stream(Calls),
    /// No call of gRPC, but the request of a browser or of a tool such as curl. It is refused with this status.
    Other(StatusCode),
}

/// Returns the method that a call names, and its body. The headers are dropped, because they keep the buffers of the
/// connection from being used again.
pub(super) fn begin(request: Request<Incoming>, client: &Client, calls: &Calls) -> (Option<Method>, Incoming) {
    let lines = || request.headers().get_all(FORWARDED_FOR).into_iter().map(HeaderValue::as_bytes);
    client.conn.origin().note_request(request.headers().keys().map(HeaderName::as_str), lines);
    // gRPC reports its errors with the status 200, which any other client would take for a success.
    let method = match request.uri().path() {
        _ if request.method() != hyper::Method::POST => Some(Method::Other(StatusCode::BAD_REQUEST)),
        _ if !is_grpc(&request) => Some(Method::Other(StatusCode::UNSUPPORTED_MEDIA_TYPE)),
        "/Request/request" => Some(Method::Request),
        "/BiRequestStream/requestBiStream" => Some(Method::Stream(calls.clone())),
        _ => None,
    };
    (method, request.into_body())
}

fn is_grpc(request: &Request<Incoming>) -> bool {
    let content_type = request.headers().get(CONTENT_TYPE).map(HeaderValue::as_bytes).unwrap_or_default();
    let media = content_type.split(|byte| matches!(byte, b'+' | b';')).next().unwrap_or_default();
    media.trim_ascii().eq_ignore_ascii_case(b"application/grpc")
}

/// Answers one HTTP/2 request of a client.
pub(super) async fn answer(
    grpc: Arc<Grpc>,
    client: Arc<Client>,
    (method, body): (Option<Method>, Incoming),
) -> Result<Response<Body>, Infallible> {
    let body = match method {
        // Without the box, the stream of each client would keep the memory for a request for as long as it lives.
        Some(Method::Request) => Box::pin(answer_request(&grpc, &client, body)).await,
        Some(Method::Stream(calls)) => Ok(open_stream(grpc, client, body, &calls)),
        Some(Method::Other(status)) => return Ok(refusal(status)),
        None => Err(Status::unimplemented("")),
    };
    Ok(body.map_or_else(Status::into_http, |body| {
        let mut response = Response::new(body);
        response.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static("application/grpc"));
        response
    }))
}

fn refusal(status: StatusCode) -> Response<Body> {
    let text = "nacre only speaks gRPC over HTTP/2. Use HTTP/1.1 at its port for HTTP, which is usually lower by 1000 than \
                the one for gRPC.\n";
    let mut response = Response::new(Body::new(text.to_owned()));
    *response.status_mut() = status;
    response.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static("text/plain"));
    response
}

async fn answer_request(grpc: &Arc<Grpc>, client: &Arc<Client>, body: Incoming) -> Result<Body, Status> {
    let mut reader = Reader::new(body, &client.conn, MAX_MESSAGE_BYTES);
    let (Some(message), false) = (reader.next().await?, reader.has_more().await?) else {
        return Err(Status::internal("a request must have exactly one message"));
    };
    // `message` stays until the answer is made. So its memory is counted even if it consists of headers alone.
    let payload = grpc.decode_payload(client, message.clone()).await?;
    let answer = grpc.answer(client, &payload).await;
    Ok(Body::new(Writer::new(once(answer), &client.conn)))
}

fn open_stream(grpc: Arc<Grpc>, client: Arc<Client>, body: Incoming, calls: &Calls) -> Body {
    let (requests, stream) = client.open_stream();
    let outgoing = Outgoing { grpc: Arc::clone(&grpc), client: Arc::clone(&client), requests };
    let writer = Writer::new(outgoing, &client.conn);
    calls.execute(async move {
        read(grpc, &client, Reader::new(body, &client.conn, MAX_STREAM_MESSAGE_BYTES)).await;
        // The client has ended its half of the stream, so this node ends the other half. Java clients wait for that
        // before they close the connection.
        client.end_stream(&stream);
    });
    Body::new(writer)
}

/// Reads what a client sends on its stream: first an introduction, and then the answers to requests of this node.
async fn read(grpc: Arc<Grpc>, client: &Client, mut incoming: Reader) {
    while let Ok(Some(bytes)) = incoming.next().await
        && let Ok(message) = Payload::read(bytes)
    {
        grpc.hear(client);
        let Some(content) = messages::Request::read(message.json()) else { continue };
        match message.kind() {
            "ConnectionSetupRequest" => {
                client.note_reported(&message).map(|address| client.reported.set(address));
                introduce(client, content);
                grpc.instances.set_rhythm(client.number, client.rhythm());
            }
            // The Python client answers a changed configuration with the type for a list, so only the number counts.
            "NotifySubscriberResponse" | "ConfigChangeNotifyResponse" if content.is_success() => {
                let Ok(number) = content.request_id.parse() else { continue };
                client.outbox.acknowledged(number);
                client.listener().inspect(|listener| listener.acknowledged(number));
            }
            kind if kind.contains("FuzzyWatch") && content.is_success() => {
                let Ok(number) = content.request_id.parse() else { continue };
                client.watches().inspect(|watches| watches.watcher().acknowledged(number));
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
    client.labels.get_or_init(|| labels_of(&content.labels.clone().unwrap_or_default(), &content.client_version));
    let return_ms = return_ms(&content.client_version);
    client.outbox.introduce(ClientInfo {
        address: client.conn.peer(),
        agent: content.client_version.into(),
        app: app.clone().map(OnceLock::from).unwrap_or_default(),
    });
    // The answer to `ServerCheckRequest` has promised this message. Newer Java clients don't connect without it.
    if content.ability_table.is_some() {
        let id = client.next_request().to_string();
        let abilities = Fields([("fuzzyWatch", true), ("supportPersistentInstanceByGrpc", true)]);
        let message = server_request(&id, "internal", Fields([("abilityTable", abilities)]));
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
    type Item = Message;

    fn poll_next(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        if let Poll::Ready(request) = self.requests.poll_recv(cx) {
            return Poll::Ready(request.map(Message::from));
        }
        if callers::verdict(&self.grpc.app, self.client.conn.origin().caller()) == Verdict::Refused {
            // Such a connection is closed before it is served again, so nothing has to wake this stream.
            self.client.note_verdict(Verdict::Refused);
            return Poll::Pending;
        }
        if let Poll::Ready(change) = self.grpc.poll_change(&self.client, cx) {
            return Poll::Ready(Some(change));
        }
        if let Poll::Ready(notice) = self.client.poll_notice(cx) {
            return Poll::Ready(Some(notice));
        }
        let (topic, printed) = ready!(self.client.outbox.poll_next(cx));
        if let Some(list) = self.grpc.notification(&self.client, &topic, printed) {
            return Poll::Ready(Some(list));
        }
        // The list may have been built in vain, so other tasks get their turn before the next one.
        cx.waker().wake_by_ref();
        Poll::Pending
    }
}
