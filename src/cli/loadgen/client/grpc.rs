//! A connection over gRPC to the tested server, as clients of Nacos 2.x and 3.x have one (`spec/grpc.md` 2 to 4).
//!
//! ```text
//! GrpcConnection ── request ──> server       "register this instance"
//!                <── answer ───
//! GrpcStream     <── request ── server       "the list of this service has changed", "are you alive?"
//!                ── answer ───>
//! ```
//!
//! Both parts use the same TCP connection, which is closed when the [`GrpcConnection`] is dropped.

use std::fmt;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use hyper::body::Incoming;
use hyper::client::conn::http2;
use hyper_util::rt::{TokioExecutor, TokioIo};
use serde::Deserialize;
use serde_json::{Value, json};
use tokio::sync::mpsc;
use tokio::task::JoinHandle;
use tokio::time::timeout;
use tonic::body::Body;
use tonic::client::Grpc;
use tonic::codegen::http::uri::PathAndQuery;
use tonic::codegen::http::{self, Uri};
use tonic::codegen::tokio_stream::Stream;
use tonic::codegen::{BoxFuture, Service};
use tonic::{Status, Streaming};

use super::Session;
use super::transport::HTTP_2;
use crate::grpc::payload::{Payload, PayloadCodec};

/// The usual limit for the time until an answer. The Java client has the same limit.
const TIMEOUT: Duration = Duration::from_secs(3);
/// Longest time to wait for the abilities of the server, if it has promised to send them. The abilities are a table of
/// optional functions that the server has.
const ABILITIES_TIMEOUT: Duration = Duration::from_secs(5);
/// The Java client waits for this time before it uses a connection to a server that doesn't send its abilities.
const SETUP_PAUSE: Duration = Duration::from_millis(100);
/// The size of the largest message in bytes.
const MAX_MESSAGE_BYTES: usize = 10 << 20;
/// The error code for a request on a connection without a stream. The client has to connect again.
const CODE_UNREGISTERED: i64 = 301;

/// The reason why a gRPC request has failed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum GrpcFault {
    /// There was no valid answer.
    NoAnswer(String),
    /// The server has answered with an error.
    Refused {
        /// The error code in the answer.
        code: i64,
        /// The explanation in the answer.
        message: String,
    },
}

impl GrpcFault {
    /// Returns whether the server doesn't accept any request on this connection.
    pub fn ends_connection(&self) -> bool {
        matches!(self, Self::Refused { code: CODE_UNREGISTERED, .. })
    }

    /// Returns whether the next request should use a new connection.
    pub(crate) fn loses_connection(&self) -> bool {
        self.ends_connection() || matches!(self, Self::NoAnswer(_))
    }
}

impl fmt::Display for GrpcFault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::NoAnswer(why) => f.write_str(why),
            Self::Refused { code, message } => write!(f, "error {code}: {message}"),
        }
    }
}

impl From<Status> for GrpcFault {
    fn from(status: Status) -> Self {
        Self::NoAnswer(status.message().to_owned())
    }
}

/// The fields that every answer has.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase", default)]
struct Outcome {
    result_code: i64,
    error_code: i64,
    message: Option<String>,
    /// Only the answer to the first request of a connection has this field. It is true if the server is going to send
    /// its abilities on the stream.
    support_ability_negotiation: bool,
}

/// The field that every request of the server has. The answer repeats it.
#[derive(Default, Deserialize)]
#[serde(rename_all = "camelCase")]
struct Numbered {
    request_id: Option<String>,
}

impl Default for Outcome {
    fn default() -> Self {
        Self { result_code: 200, error_code: 0, message: None, support_ability_negotiation: false }
    }
}

/// Connects tonic, which implements gRPC, with an HTTP/2 connection of hyper.
#[derive(Clone)]
struct Channel(http2::SendRequest<Body>);

impl Service<http::Request<Body>> for Channel {
    type Response = http::Response<Incoming>;
    type Error = hyper::Error;
    type Future = BoxFuture<Self::Response, hyper::Error>;

    fn poll_ready(&mut self, cx: &mut Context<'_>) -> Poll<Result<(), hyper::Error>> {
        self.0.poll_ready(cx)
    }

    fn call(&mut self, request: http::Request<Body>) -> Self::Future {
        Box::pin(self.0.send_request(request))
    }
}

/// An open connection. It sends requests and receives the answers.
pub struct GrpcConnection {
    session: Arc<Session>,
    grpc: Grpc<Channel>,
    /// Longest time to wait for an answer.
    patience: Duration,
    /// The task that reads from the TCP connection and writes to it.
    transport: JoinHandle<()>,
}

impl Drop for GrpcConnection {
    fn drop(&mut self) {
        self.transport.abort();
    }
}

impl GrpcConnection {
    /// Connects to the server and introduces itself as the Java client 2.5.
    pub async fn open(session: &Arc<Session>) -> Result<(Self, GrpcStream), GrpcFault> {
        Self::open_for(session, "naming", TIMEOUT).await
    }

    /// Connects as a client of `module`, which is `naming` or `config`. Every request may take up to `patience`.
    pub(crate) async fn open_for(
        session: &Arc<Session>,
        module: &str,
        patience: Duration,
    ) -> Result<(Self, GrpcStream), GrpcFault> {
        let opened = timeout(patience, Self::open_transport(session, patience)).await;
        let connection = opened.map_err(|_| GrpcFault::NoAnswer("timeout".into()))??;
        let (_, outcome) = connection.exchange("ServerCheckRequest", &json!({})).await?;
        let introduction = json!({
            "headers": {}, "module": "internal", "clientVersion": "Nacos-Java-Client:v2.5.1", "abilityTable": {},
            "labels": {"source": "sdk", "module": module, "AppName": "unknown"},
        });
        let mut stream = GrpcStream::open(connection.grpc.clone(), &introduction);
        if outcome.support_ability_negotiation {
            let received = timeout(ABILITIES_TIMEOUT, stream.receive()).await;
            received.map_err(|_| GrpcFault::NoAnswer("the server doesn't send its abilities".into()))??;
        } else if let Ok(received) = timeout(SETUP_PAUSE, stream.wait_until_open()).await {
            received?;
        }
        Ok((connection, stream))
    }

    async fn open_transport(session: &Arc<Session>, patience: Duration) -> Result<Self, GrpcFault> {
        let fault = |error: &dyn fmt::Display| GrpcFault::NoAnswer(error.to_string());
        let port = session.server.grpc_port;
        let stream = session.connect(port, HTTP_2).await.map_err(|error| fault(&error))?;
        let origin = format!("{}://{}:{port}", session.scheme(), session.server.name());
        let origin: Uri = origin.parse().map_err(|error| fault(&error))?;
        let opened = http2::handshake(TokioExecutor::new(), TokioIo::new(stream)).await;
        let (sender, transport) = opened.map_err(|error| fault(&error))?;
        let transport = tokio::spawn(async { drop(transport.await) });
        let grpc = Grpc::with_origin(Channel(sender), origin).max_decoding_message_size(MAX_MESSAGE_BYTES);
        Ok(Self { session: Arc::clone(session), grpc, patience, transport })
    }

    /// Sends a request of the type `kind` and returns the content of the answer.
    pub async fn send(&self, kind: &str, content: &Value) -> Result<Payload, GrpcFault> {
        self.exchange(kind, content).await.map(|(answer, _)| answer)
    }

    async fn exchange(&self, kind: &str, content: &Value) -> Result<(Payload, Outcome), GrpcFault> {
        let mut payload = payload(kind, content);
        if let Some(token) = self.session.token() {
            payload.set_header("accessToken", &token);
        }
        let mut grpc = self.grpc.clone();
        let exchange = async {
            grpc.ready().await.map_err(|error| GrpcFault::NoAnswer(error.to_string()))?;
            let answer = grpc.unary(tonic::Request::new(payload), method("/Request/request"), PayloadCodec).await?;
            Ok::<Payload, GrpcFault>(answer.into_inner())
        };
        let answer = timeout(self.patience, exchange).await.map_err(|_| GrpcFault::NoAnswer("timeout".into()))??;
        let outcome = serde_json::from_slice::<Outcome>(answer.json());
        let outcome = outcome.map_err(|_| GrpcFault::NoAnswer("the answer is not valid".into()))?;
        if outcome.result_code != 200 {
            let message = outcome.message.unwrap_or_default();
            return Err(GrpcFault::Refused { code: outcome.error_code, message });
        }
        Ok((answer, outcome))
    }
}

/// The messages that a client sends on its stream.
struct Sent(mpsc::UnboundedReceiver<Payload>);

impl Stream for Sent {
    type Item = Payload;

    fn poll_next(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Payload>> {
        self.0.poll_recv(cx)
    }
}

/// The messages that the server sends on a stream.
enum Received {
    /// The server has not answered yet. Some servers only do so when they have something to send.
    Opening(BoxFuture<Streaming<Payload>, Status>),
    Open(Box<Streaming<Payload>>),
}

/// The stream on which the server sends requests to the client.
pub struct GrpcStream {
    received: Received,
    to_server: mpsc::UnboundedSender<Payload>,
}

impl GrpcStream {
    fn open(mut grpc: Grpc<Channel>, introduction: &Value) -> Self {
        let (to_server, sent) = mpsc::unbounded_channel();
        // Sending only fails when the receiver is gone, and `sent` still exists.
        let _ = to_server.send(payload("ConnectionSetupRequest", introduction));
        let opening = async move {
            grpc.ready().await.map_err(|error| Status::unavailable(error.to_string()))?;
            let method = method("/BiRequestStream/requestBiStream");
            Ok(grpc.streaming(tonic::Request::new(Sent(sent)), method, PayloadCodec).await?.into_inner())
        };
        Self { received: Received::Opening(Box::pin(opening)), to_server }
    }

    async fn wait_until_open(&mut self) -> Result<&mut Streaming<Payload>, Status> {
        if let Received::Opening(opening) = &mut self.received {
            self.received = Received::Open(Box::new(opening.await?));
        }
        match &mut self.received {
            Received::Open(stream) => Ok(stream),
            Received::Opening(_) => Err(Status::internal("the stream is not open")),
        }
    }

    /// Waits for the next request of the server, and answers it.
    ///
    /// # Errors
    /// [`GrpcFault::NoAnswer`] when the connection has ended.
    pub async fn receive(&mut self) -> Result<Payload, GrpcFault> {
        let message = self.wait_until_open().await?.message().await?;
        let message = message.ok_or_else(|| GrpcFault::NoAnswer("the server has ended the stream".into()))?;
        // The server doesn't expect an answer when it sends its abilities.
        if let Some(name) = message.kind().strip_suffix("Request").filter(|name| *name != "SetupAck") {
            let numbered = serde_json::from_slice::<Numbered>(message.json()).unwrap_or_default();
            let answer = json!({"resultCode": 200, "errorCode": 0, "requestId": numbered.request_id});
            // If the connection has ended, the next call returns the error.
            let _ = self.to_server.send(payload(&format!("{name}Response"), &answer));
        }
        Ok(message)
    }
}

fn method(path: &'static str) -> PathAndQuery {
    PathAndQuery::from_static(path)
}

pub(super) fn payload(kind: &str, content: &Value) -> Payload {
    Payload::new(kind, content.to_string().into_bytes())
}
