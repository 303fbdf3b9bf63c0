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

mod call;

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use h2::client::SendRequest;
use hyper::Uri;
use serde::Deserialize;
use serde_json::{Value, json};
use tokio::task::JoinHandle;
use tokio::time::timeout;
use tonic::Status;

use super::Session;
use super::transport::HTTP_2;
use crate::grpc::payload::Payload;
use crate::os::task::erased;
use call::{Call, no_answer};

/// The usual limit for the time until an answer. The Java client has the same limit.
const TIMEOUT: Duration = Duration::from_secs(3);
/// Longest time to wait for the abilities of the server, if it has promised to send them. The abilities are a table of
/// optional functions that the server has.
const ABILITIES_TIMEOUT: Duration = Duration::from_secs(5);
/// The Java client waits for this time before it uses a connection to a server that doesn't send its abilities.
const SETUP_PAUSE: Duration = Duration::from_millis(100);
/// How many bytes the server may send before they are read: in one call, and on the whole connection.
const WINDOW_BYTES: (u32, u32) = (2 << 20, 5 << 20);
/// The error code for a request on a connection without a stream. The client has to connect again.
const CODE_UNREGISTERED: i64 = 301;

/// The reason why a gRPC request has failed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum GrpcFault {
    /// The answer has not come in time.
    Timeout,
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
    pub(crate) fn ends_connection(&self) -> bool {
        matches!(self, Self::Refused { code: CODE_UNREGISTERED, .. })
    }

    /// Returns whether the next request should use a new connection.
    pub(crate) fn loses_connection(&self) -> bool {
        self.ends_connection() || matches!(self, Self::Timeout | Self::NoAnswer(_))
    }
}

impl fmt::Display for GrpcFault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Timeout => f.write_str("timeout"),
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

/// An open connection. It sends requests and receives the answers.
pub(crate) struct GrpcConnection {
    session: Arc<Session>,
    calls: SendRequest<Bytes>,
    request_method: Uri,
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
    pub(crate) async fn open(session: &Arc<Session>) -> Result<(Self, GrpcStream), GrpcFault> {
        Self::open_for(session, "naming", TIMEOUT).await
    }

    /// Connects as a client of `module`, which is `naming` or `config`. Every request may take up to `patience`.
    pub(crate) async fn open_for(
        session: &Arc<Session>,
        module: &str,
        patience: Duration,
    ) -> Result<(Self, GrpcStream), GrpcFault> {
        let opened = timeout(patience, Self::open_transport(session, patience)).await;
        let connection = opened.map_err(|_| GrpcFault::Timeout)??;
        let (_, outcome) = connection.exchange(payload("ServerCheckRequest", &json!({}))).await?;
        let introduction = json!({
            "headers": {}, "module": "internal", "clientVersion": "Nacos-Java-Client:v2.5.1", "abilityTable": {},
            "labels": {"source": "sdk", "module": module, "AppName": "unknown"},
        });
        let mut call = Call::begin(&connection.calls, method(session, "/BiRequestStream/requestBiStream")?).await?;
        call.send(&payload("ConnectionSetupRequest", &introduction), false);
        let mut stream = GrpcStream(call);
        if outcome.support_ability_negotiation {
            let received = timeout(ABILITIES_TIMEOUT, stream.receive()).await;
            received.map_err(|_| GrpcFault::NoAnswer("the server doesn't send its abilities".into()))??;
        } else if let Ok(received) = timeout(SETUP_PAUSE, stream.0.body()).await {
            received?;
        }
        Ok((connection, stream))
    }

    async fn open_transport(session: &Arc<Session>, patience: Duration) -> Result<Self, GrpcFault> {
        let stream = session.connect(session.server.grpc_port, HTTP_2).await.map_err(no_answer)?;
        let request_method = method(session, "/Request/request")?;
        let mut protocol = h2::client::Builder::new();
        protocol.enable_push(false).initial_window_size(WINDOW_BYTES.0).initial_connection_window_size(WINDOW_BYTES.1);
        let (calls, transport) = protocol.handshake(stream).await.map_err(no_answer)?;
        let transport = tokio::spawn(erased(async { drop(transport.await) }));
        Ok(Self { session: Arc::clone(session), calls, request_method, patience, transport })
    }

    /// Sends a request of the type `kind` and returns the content of the answer.
    pub(crate) async fn send(&self, kind: &str, content: &Value) -> Result<Payload, GrpcFault> {
        self.send_payload(payload(kind, content)).await
    }

    pub(crate) async fn send_payload(&self, request: Payload) -> Result<Payload, GrpcFault> {
        self.exchange(request).await.map(|(answer, _)| answer)
    }

    async fn exchange(&self, mut request: Payload) -> Result<(Payload, Outcome), GrpcFault> {
        if let Some(token) = self.session.token() {
            request.set_header("accessToken", &token);
        }
        let exchange = async {
            let mut call = Call::begin(&self.calls, self.request_method.clone()).await?;
            call.send(&request, true);
            let answer = call.receive().await?.ok_or_else(|| no_answer("the answer has no message"))?;
            call.receive().await?.map_or(Ok(answer), |_| Err(no_answer("the answer has several messages")))
        };
        let answer = timeout(self.patience, exchange).await.map_err(|_| GrpcFault::Timeout)??;
        let outcome = serde_json::from_slice::<Outcome>(answer.json());
        let outcome = outcome.map_err(|_| GrpcFault::NoAnswer("the answer is not valid".into()))?;
        if outcome.result_code != 200 {
            let message = outcome.message.unwrap_or_default();
            return Err(GrpcFault::Refused { code: outcome.error_code, message });
        }
        Ok((answer, outcome))
    }
}

/// The stream on which the server sends requests to the client.
pub(crate) struct GrpcStream(Call);

impl GrpcStream {
    /// Waits for the next request of the server, and answers it.
    ///
    /// # Errors
    /// [`GrpcFault::NoAnswer`] when the connection has ended.
    pub(crate) async fn receive(&mut self) -> Result<Payload, GrpcFault> {
        let message = self.0.receive().await?;
        let message = message.ok_or_else(|| GrpcFault::NoAnswer("the server has ended the stream".into()))?;
        // The server doesn't expect an answer when it sends its abilities.
        if let Some(name) = message.kind().strip_suffix("Request").filter(|name| *name != "SetupAck") {
            let numbered = serde_json::from_slice::<Numbered>(message.json()).unwrap_or_default();
            let answer = json!({"resultCode": 200, "errorCode": 0, "requestId": numbered.request_id});
            self.0.send(&payload(&format!("{name}Response"), &answer), false);
        }
        Ok(message)
    }
}

fn method(session: &Session, path: &str) -> Result<Uri, GrpcFault> {
    format!("{}://{}:{}{path}", session.scheme(), session.server.name(), session.server.grpc_port)
        .parse()
        .map_err(no_answer)
}

pub(super) fn payload(kind: &str, content: &Value) -> Payload {
    Payload::new(kind, content.to_string().into_bytes())
}
