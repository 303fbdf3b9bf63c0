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

pub(crate) const PASSWORD: &str = "correct-horse-battery";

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

pub(crate) fn parse(text: &str) -> Value {
    serde_json::from_str(text).unwrap_or_else(|error| panic!("{error}: {text}"))
}

/// Turns "not found" into `None`.
pub(crate) fn if_found(reply: Reply<String>) -> Reply<Option<String>> {
    if reply == Err(Failure::Sent(Answer::NotFound)) { Ok(None) } else { reply.map(Some) }
}

/// A client that keeps its connection. So the first request after a restart of the node fails.
pub(crate) struct Http {
    client: client::Client,
    headers: Vec<(String, String)>,
    namespace: &'static str,
}

impl Http {
    pub(crate) fn of_operator(seat: Seat<'_>, patience: Duration) -> Self {
        let client = client::Client::with_timeout(seat.http, patience);
        let http = Self { client, headers: Vec::new(), namespace: seat.namespace };
        seat.stage.token.get().into_iter().fold(http, |http, token| http.with_token(token))
    }

    pub(crate) fn with_token(self, token: &str) -> Self {
        self.with("Authorization", &format!("Bearer {token}"))
    }

    pub(crate) fn with(mut self, name: &str, value: &str) -> Self {
        self.headers.retain(|(known, _)| known != name);
        self.headers.push((name.to_owned(), value.to_owned()));
        self
    }

    /// Returns a token of the administrator.
    pub(crate) fn log_in(&mut self) -> Reply<String> {
        let answer =
            self.call("POST", "/auth/login", &[("username", "nacos".into()), ("password", PASSWORD.into())])?;
        Ok(parse(&answer)["accessToken"].as_str().expect("a token").to_owned())
    }

    pub(crate) fn of_library(seat: Seat<'_>, patience: Duration) -> Self {
        Self::of_operator(seat, patience)
            .with("User-Agent", "Nacos-Java-Client:v1.4.8")
            .with("Long-Pulling-Timeout", "10000")
    }

    pub(crate) fn call(&mut self, method: &str, path: &str, pairs: &[(&str, String)]) -> Reply<String> {
        let mut query = form(pairs);
        if !self.namespace.is_empty() {
            query += &format!("&namespaceId={0}&tenant={0}", self.namespace);
        }
        let answer = match self.client.send(method, &format!("/nacos/v1{path}?{query}"), &self.headers, None) {
            Ok(answer) => answer,
            Err(error) if error.kind() == ErrorKind::ConnectionRefused => return Err(Failure::Unsent),
            Err(_) => return Err(Failure::Sent(Answer::Lost)),
        };
        let text = answer.text();
        match answer.status {
            200 if text.contains("\"code\":20404") => Err(Failure::Sent(Answer::NotFound)),
            200 => Ok(text),
            400 if text.contains("instance not found") || text.contains("service not exist") => {
                Err(Failure::Sent(Answer::NotFound))
            }
            500 if path == "/ns/service" && text.contains("not found!") => Err(Failure::Sent(Answer::NotFound)),
            404 => Err(Failure::Sent(Answer::NotFound)),
            status => Err(Failure::Sent(Answer::Refused(format!("{status} {text:.120}")))),
        }
    }
}

/// One gRPC connection. Dropping it closes it.
pub(crate) struct Grpc {
    client: grpc_client::Client,
    runtime: Runtime,
    namespace: &'static str,
}

impl Grpc {
    pub(crate) fn connect(seat: Seat<'_>, patience: Duration) -> Reply<Self> {
        Self::connect_as(seat, patience, "Nacos-Java-Client:v2.5.1")
    }

    pub(crate) fn connect_as_python(seat: Seat<'_>, patience: Duration) -> Reply<Self> {
        Self::connect_as(seat, patience, "Nacos-Python-Client:v3.2.0")
    }

    fn connect_as(seat: Seat<'_>, patience: Duration, version: &str) -> Reply<Self> {
        let runtime = Builder::new_current_thread().enable_all().build().expect("a runtime");
        let connecting = async {
            let socket = TcpStream::connect((seat.http.ip(), seat.grpc_port)).await.ok()?;
            socket.set_nodelay(true).ok()?;
            let mut client = grpc_client::Client::try_over(socket, seat.grpc_port).await?;
            client.patience = patience;
            seat.stage.token.get().into_iter().for_each(|token| client.log_in(token));
            client.try_request("ServerCheckRequest", json!({})).await.ok()?;
            let introduction = json!({"clientVersion": version, "abilityTable": {}});
            client.open_stream(Some(introduction)).await.ok()?;
            client.receive().await.map(|_| client)
        };
        let client = runtime.block_on(async { timeout(patience, connecting).await.ok()? });
        Ok(Self { client: client.ok_or(Failure::Unsent)?, runtime, namespace: seat.namespace })
    }

    pub(crate) fn call(&mut self, kind: &str, mut content: Value) -> Reply<Value> {
        content[if kind.starts_with("Config") { "tenant" } else { "namespace" }] = self.namespace.into();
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
