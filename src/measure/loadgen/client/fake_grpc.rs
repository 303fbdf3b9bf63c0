//! Simulates a server in tests that talks to clients over gRPC.

use std::convert::Infallible;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};

use hyper::server::conn::http2;
use hyper::service::service_fn;
use hyper_util::rt::{TokioExecutor, TokioIo};
use parking_lot::Mutex;
use serde_json::{Value, json};
use tokio::net::TcpListener;
use tokio::sync::mpsc;
use tokio::task::JoinHandle;
use tonic::codegen::tokio_stream::Stream;
use tonic::codegen::{BoxFuture, Service};
use tonic::{Status, Streaming};
use tonic_prost::ProstCodec;

use super::grpc::payload;
use super::{Server, Session};
use crate::grpc::payload::Payload;

/// Returns the content of the answer to a request. The parameters are the type and the content of the request.
type Answer = dyn Fn(&str, &Value) -> Value + Send + Sync;

/// A server on a free port of the loopback interface. It stops listening when this value is dropped.
pub(crate) struct FakeGrpcServer {
    port: u16,
    task: JoinHandle<()>,
    method: Method,
}

#[derive(Clone)]
struct Method {
    answer: Arc<Answer>,
    /// The requests of the server, as types and contents. Each new stream begins with them.
    pushes: Vec<(&'static str, Value)>,
    /// The types and contents of all messages that clients have sent on their streams.
    heard: Arc<Mutex<Vec<(String, Value)>>>,
}

impl FakeGrpcServer {
    /// Starts a server that sends the requests `pushes` to each client as soon as its stream is open.
    pub(crate) async fn start(
        pushes: Vec<(&'static str, Value)>,
        answer: impl Fn(&str, &Value) -> Value + Send + Sync + 'static,
    ) -> Self {
        let listener = TcpListener::bind(("127.0.0.1", 0)).await.unwrap();
        let port = listener.local_addr().unwrap().port();
        let method = Method { answer: Arc::new(answer), pushes, heard: Arc::default() };
        let served = method.clone();
        let task = tokio::spawn(async move {
            loop {
                let (stream, _) = listener.accept().await.unwrap();
                let method = served.clone();
                let service = service_fn(move |request: hyper::Request<hyper::body::Incoming>| {
                    let (method, mut protocol) = (method.clone(), tonic::server::Grpc::new(ProstCodec::default()));
                    async move {
                        Ok::<_, Infallible>(match request.uri().path() {
                            "/Request/request" => protocol.unary(method, request).await,
                            _ => protocol.streaming(method, request).await,
                        })
                    }
                });
                let protocol = http2::Builder::new(TokioExecutor::new());
                tokio::spawn(protocol.serve_connection(TokioIo::new(stream), service));
            }
        });
        Self { port, task, method }
    }

    /// Returns a session that connects to this server without a login.
    pub(crate) fn session(&self) -> Arc<Session> {
        let server = Server::parse("127.0.0.1:1", false).unwrap();
        Session::anonymous(Server { uses_grpc: true, grpc_port: self.port, ..server })
    }

    /// Returns the types and contents of all messages that clients have sent on their streams.
    pub(crate) fn heard(&self) -> Vec<(String, Value)> {
        self.method.heard.lock().clone()
    }
}

impl Drop for FakeGrpcServer {
    fn drop(&mut self) {
        self.task.abort();
    }
}

impl Service<tonic::Request<Payload>> for Method {
    type Response = tonic::Response<Payload>;
    type Error = Status;
    type Future = std::future::Ready<Result<Self::Response, Status>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), Status>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, request: tonic::Request<Payload>) -> Self::Future {
        let request = request.into_inner();
        let content = serde_json::from_slice(request.json()).unwrap();
        let answer = match request.kind() {
            "ServerCheckRequest" => json!({"resultCode": 200, "supportAbilityNegotiation": true}),
            kind => (self.answer)(kind, &content),
        };
        std::future::ready(Ok(tonic::Response::new(payload("Response", &answer))))
    }
}

/// The requests of the server on one stream.
struct Pushed(mpsc::UnboundedReceiver<Payload>);

impl Stream for Pushed {
    type Item = Result<Payload, Status>;

    fn poll_next(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        self.0.poll_recv(cx).map(|message| message.map(Ok))
    }
}

impl Service<tonic::Request<Streaming<Payload>>> for Method {
    type Response = tonic::Response<Pushed>;
    type Error = Status;
    type Future = BoxFuture<Self::Response, Status>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), Status>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, request: tonic::Request<Streaming<Payload>>) -> Self::Future {
        let (to_client, pushed) = mpsc::unbounded_channel();
        to_client.send(payload("SetupAckRequest", &json!({}))).unwrap();
        self.pushes.iter().for_each(|(kind, content)| to_client.send(payload(kind, content)).unwrap());
        let (heard, mut received) = (Arc::clone(&self.heard), request.into_inner());
        tokio::spawn(async move {
            while let Ok(Some(message)) = received.message().await {
                let content = serde_json::from_slice(message.json()).unwrap();
                heard.lock().push((message.kind().to_owned(), content));
            }
            drop(to_client);
        });
        Box::pin(async { Ok(tonic::Response::new(Pushed(pushed))) })
    }
}
