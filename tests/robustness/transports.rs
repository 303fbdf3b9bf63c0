//! Sends requests over HTTP and gRPC, and sorts the answers into those that the judge knows. All calls block.

use std::io::ErrorKind;
use std::time::Duration;

use serde_json::{Value, json};
use tokio::net::TcpStream;
use tokio::runtime::{Builder, Runtime};
use tokio::time::timeout;

use crate::client::{self, form};
use crate::grpc_client;
use crate::history::Answer;
use crate::stage::Seat;

/// A request waits longer than any pause. So a change whose answer is lost can't take effect later.
pub(crate) const PATIENCE: Duration = Duration::from_secs(120);
/// Like the Java client, a client gives up its connection if a health check takes longer than this. In a cluster, that
/// goes for all requests about ephemeral instances.
pub(crate) const SHORT_PATIENCE: Duration = Duration::from_secs(3);

/// Why a request has not succeeded.
#[derive(Debug, PartialEq)]
pub(crate) enum Failure {
    /// There was no connection, so the node has not got the request.
    Unsent,
    Sent(Answer),
}

pub(crate) type Reply<T> = Result<T, Failure>;

/// Returns what to record for a request, or `None` if it was not sent.
pub(crate) fn answer_of<T>(reply: Reply<T>) -> Option<Answer> {
    match reply {
        Ok(_) => Some(Answer::Done),
        Err(Failure::Sent(answer)) => Some(answer),
        Err(Failure::Unsent) => None,
    }
}

/// A client that keeps its connection. So the first request after a restart of the node fails.
pub(crate) struct Http {
    client: client::Client,
    headers: Vec<(String, String)>,
}

impl Http {
    pub(crate) fn of_operator(seat: Seat<'_>, patience: Duration) -> Self {
        Self { client: client::Client::with_timeout(seat.http, patience), headers: Vec::new() }
    }

    pub(crate) fn of_library(seat: Seat<'_>, patience: Duration) -> Self {
        let headers = [("User-Agent", "Nacos-Java-Client:v1.4.8"), ("Long-Pulling-Timeout", "10000")];
        Self {
            headers: headers.map(|(name, value)| (name.into(), value.into())).into(),
            ..Self::of_operator(seat, patience)
        }
    }

    pub(crate) fn call(&mut self, method: &str, path: &str, pairs: &[(&str, String)]) -> Reply<String> {
        let answer = match self.client.send(method, &format!("/nacos/v1{path}?{}", form(pairs)), &self.headers, None) {
            Ok(answer) => answer,
            Err(error) if error.kind() == ErrorKind::ConnectionRefused => return Err(Failure::Unsent),
            Err(_) => return Err(Failure::Sent(Answer::Lost)),
        };
        let text = answer.text();
        match answer.status {
            200 if text.contains("\"code\":20404") => Err(Failure::Sent(Answer::NotFound)),
            200 => Ok(text),
            400 if text.contains("instance not found") => Err(Failure::Sent(Answer::NotFound)),
            404 => Err(Failure::Sent(Answer::NotFound)),
            status => Err(Failure::Sent(Answer::Refused(format!("{status} {text:.120}")))),
        }
    }
}

/// One gRPC connection. Dropping it closes it.
pub(crate) struct Grpc {
    client: grpc_client::Client,
    runtime: Runtime,
}

impl Grpc {
    pub(crate) fn connect(seat: Seat<'_>, patience: Duration) -> Reply<Self> {
        let runtime = Builder::new_current_thread().enable_all().build().expect("a runtime");
        let connecting = async {
            let socket = TcpStream::connect(("127.0.0.1", seat.grpc_port)).await.ok()?;
            socket.set_nodelay(true).ok()?;
            let mut client = grpc_client::Client::try_over(socket, seat.grpc_port).await?;
            client.patience = patience;
            client.try_request("ServerCheckRequest", json!({})).await.ok()?;
            let introduction = json!({"clientVersion": "Nacos-Java-Client:v2.5.1", "abilityTable": {}});
            client.open_stream(Some(introduction)).await.ok()?;
            client.receive().await.map(|_| client)
        };
        let client = runtime.block_on(async { timeout(patience, connecting).await.ok()? });
        Ok(Self { client: client.ok_or(Failure::Unsent)?, runtime })
    }

    pub(crate) fn call(&mut self, kind: &str, content: Value) -> Reply<Value> {
        let sent = self.runtime.block_on(self.client.try_request(kind, content));
        let (_, answer) = sent.map_err(|_| Failure::Sent(Answer::Lost))?;
        match answer["errorCode"].as_u64() {
            _ if answer["resultCode"] == 200 => Ok(answer),
            Some(300) if kind == "ConfigQueryRequest" => Err(Failure::Sent(Answer::NotFound)),
            // The node has ended the connection.
            Some(301) => Err(Failure::Sent(Answer::Lost)),
            _ => Err(Failure::Sent(Answer::Refused(format!(
                "{} {:.120}",
                answer["errorCode"],
                answer["message"].to_string()
            )))),
        }
    }

    pub(crate) fn check_health(&mut self) -> Reply<()> {
        let patience = std::mem::replace(&mut self.client.patience, SHORT_PATIENCE);
        let reply = self.call("HealthCheckRequest", json!({}));
        self.client.patience = patience;
        reply.map(drop)
    }

    /// Answers the node's requests for `ms`, and returns them.
    pub(crate) fn listen(&mut self, ms: u64) -> Reply<Vec<(String, Value)>> {
        let mut requests = Vec::new();
        let until_the_end = async {
            while let Some(request) = self.client.receive().await {
                requests.push(request);
            }
        };
        let has_ended =
            self.runtime.block_on(async { timeout(Duration::from_millis(ms), until_the_end).await.is_ok() });
        if has_ended { Err(Failure::Sent(Answer::Lost)) } else { Ok(requests) }
    }
}
