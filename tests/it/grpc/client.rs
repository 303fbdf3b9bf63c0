//! A client of Nacos' gRPC protocol for tests. It sends exactly what a test tells it to send.

use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::Duration;

use bytes::{BufMut, Bytes};
use hyper::body::{Body, Frame, Incoming};
use hyper::client::conn::http2;
use hyper_util::rt::{TokioExecutor, TokioIo};
use nacre::internals::grpc::Payload;
use serde_json::{Value, json};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::TcpStream;
use tokio::sync::mpsc;
use tokio::task::{JoinHandle, JoinSet};
use tokio::time::timeout;
use tonic::client::Grpc;
use tonic::codec::{Codec, EncodeBuf, Encoder};
use tonic::codegen::http::uri::PathAndQuery;
use tonic::codegen::http::{Request, Response};
use tonic::codegen::tokio_stream::Stream;
use tonic::codegen::{BoxFuture, Service};
use tonic::{Status, Streaming};
use tonic_prost::{ProstCodec, ProstDecoder};

/// How long to wait for something that has to happen soon.
const PATIENCE: Duration = Duration::from_secs(30);

/// Connects tonic with an HTTP/2 connection of hyper.
#[derive(Clone)]
struct Connection(http2::SendRequest<tonic::body::Body>);

impl Service<Request<tonic::body::Body>> for Connection {
    type Response = Response<Incoming>;
    type Error = hyper::Error;
    type Future = BoxFuture<Self::Response, hyper::Error>;

    fn poll_ready(&mut self, cx: &mut Context<'_>) -> Poll<Result<(), hyper::Error>> {
        self.0.poll_ready(cx)
    }

    fn call(&mut self, request: Request<tonic::body::Body>) -> Self::Future {
        Box::pin(self.0.send_request(request))
    }
}

/// Sends messages whose binary form was made by a test.
#[derive(Clone, Copy)]
struct BytesCodec;

impl Codec for BytesCodec {
    type Encode = Vec<u8>;
    type Decode = Payload;
    type Encoder = Self;
    type Decoder = ProstDecoder<Payload>;

    fn encoder(&mut self) -> Self {
        Self
    }

    fn decoder(&mut self) -> Self::Decoder {
        ProstDecoder::default()
    }
}

impl Encoder for BytesCodec {
    type Item = Vec<u8>;
    type Error = Status;

    fn encode(&mut self, message: Vec<u8>, to: &mut EncodeBuf<'_>) -> Result<(), Status> {
        to.put_slice(&message);
        Ok(())
    }
}

/// The messages that the client sends on its stream.
struct Sent(mpsc::UnboundedReceiver<Payload>);

impl Stream for Sent {
    type Item = Payload;

    fn poll_next(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Payload>> {
        self.0.poll_recv(cx)
    }
}

/// The body of a request that never ends.
struct Unfinished {
    /// The pieces that are still to be sent, the last one first.
    pieces: Vec<Bytes>,
    /// It is dropped when the connection has taken all pieces or has ended.
    sending: Option<mpsc::Sender<()>>,
}

impl Body for Unfinished {
    type Data = Bytes;
    type Error = Status;

    fn poll_frame(mut self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<Option<Result<Frame<Bytes>, Status>>> {
        let Some(piece) = self.pieces.pop() else {
            drop(self.sending.take());
            return Poll::Pending;
        };
        Poll::Ready(Some(Ok(Frame::data(piece))))
    }
}

/// A client with one open connection. Dropping it closes the connection.
pub(crate) struct Client {
    grpc: Grpc<Connection>,
    sender: http2::SendRequest<tonic::body::Body>,
    to_server: Option<mpsc::UnboundedSender<Payload>>,
    from_server: Option<Streaming<Payload>>,
    connection: JoinHandle<()>,
    /// Whether the client answers the requests of the server.
    pub(crate) answers: bool,
    /// How long [`try_request`](Self::try_request) waits for an answer.
    pub(crate) patience: Duration,
    headers: Vec<(String, String)>,
}

impl Drop for Client {
    fn drop(&mut self) {
        self.connection.abort();
    }
}

fn path(text: &'static str) -> PathAndQuery {
    PathAndQuery::from_static(text)
}

impl Client {
    /// Opens a TCP connection without saying anything.
    pub(crate) async fn open(port: u16) -> Self {
        Self::over(TcpStream::connect(("127.0.0.1", port)).await.expect("the port for gRPC is open"), port).await
    }

    /// Uses this connection to a node.
    pub(crate) async fn over(stream: impl AsyncRead + AsyncWrite + Unpin + Send + 'static, port: u16) -> Self {
        Self::try_over(stream, port).await.expect("the server speaks HTTP/2")
    }

    /// Uses this connection to a node, unless it has ended.
    pub(crate) async fn try_over(
        stream: impl AsyncRead + AsyncWrite + Unpin + Send + 'static,
        port: u16,
    ) -> Option<Self> {
        let (sender, serving) = http2::handshake(TokioExecutor::new(), TokioIo::new(stream)).await.ok()?;
        let connection = tokio::spawn(async { drop(serving.await) });
        let origin = format!("http://127.0.0.1:{port}").parse().expect("an address");
        let grpc = Grpc::with_origin(Connection(sender.clone()), origin).max_decoding_message_size(100 << 20);
        Some(Self {
            grpc,
            sender,
            to_server: None,
            from_server: None,
            connection,
            answers: true,
            patience: PATIENCE,
            headers: Vec::new(),
        })
    }

    /// Connects like a Java client of this version.
    pub(crate) async fn connect(port: u16) -> Self {
        Self::connect_as(port, "Nacos-Java-Client:v2.5.1").await
    }

    /// Connects, and sends this token with all requests.
    pub(crate) async fn logged_in(port: u16, token: &str) -> Self {
        let mut client = Self::connect(port).await;
        client.log_in(token);
        client
    }

    /// Connects, and sends a sign of life every second as real clients do. So the node keeps the connection however
    /// long a test takes.
    pub(crate) async fn connect_lively(port: u16) -> Self {
        let socket = TcpStream::connect(("127.0.0.1", port)).await.expect("the port for gRPC is open");
        socket.set_nodelay(true).expect("an open socket");
        let mut client = Self::over(socket, port).await;
        client.introduce("Nacos-Java-Client:v2.5.1").await;
        let stream = client.to_server.as_ref().expect("a stream").downgrade();
        tokio::spawn(async move {
            while stream.upgrade().is_some_and(|to| to.send(payload("ClientDetectionResponse", &json!({}))).is_ok()) {
                tokio::time::sleep(Duration::from_secs(1)).await;
            }
        });
        client
    }

    /// Connects and introduces itself with this name.
    pub(crate) async fn connect_as(port: u16, version: &str) -> Self {
        let mut client = Self::open(port).await;
        client.introduce(version).await;
        client
    }

    /// Does what a Java client of this version does at the beginning of a connection.
    pub(crate) async fn introduce(&mut self, version: &str) {
        let (kind, answer) = self.request("ServerCheckRequest", json!({})).await;
        assert_eq!((&*kind, &answer["resultCode"]), ("ServerCheckResponse", &json!(200)), "{answer}");
        self.set_up(json!({"clientVersion": version, "abilityTable": {}, "labels": {"AppName": "shop"}})).await;
        assert_eq!(self.next().await.0, "SetupAckRequest");
    }

    /// Opens the stream with this introduction.
    pub(crate) async fn set_up(&mut self, introduction: Value) {
        self.open_stream(Some(introduction)).await.expect("a stream");
    }

    /// Opens the stream, and sends this introduction if there is one. Fails if the connection has ended.
    pub(crate) async fn open_stream(&mut self, introduction: Option<Value>) -> Result<(), String> {
        let (to_server, sent) = mpsc::unbounded_channel();
        if let Some(introduction) = introduction {
            to_server.send(payload("ConnectionSetupRequest", &introduction)).expect("an open channel");
        }
        self.grpc.ready().await.map_err(|error| error.to_string())?;
        let request = tonic::Request::new(Sent(sent));
        let opened = self.grpc.streaming(request, path("/BiRequestStream/requestBiStream"), ProstCodec::default());
        self.from_server = Some(opened.await.map_err(|status| status.to_string())?.into_inner());
        self.to_server = Some(to_server);
        Ok(())
    }

    /// Sends a message on the stream.
    pub(crate) fn send(&self, kind: &str, content: &Value) {
        self.to_server.as_ref().expect("a stream").send(payload(kind, content)).expect("an open channel");
    }

    /// Sends this token with all further requests.
    pub(crate) fn log_in(&mut self, token: &str) {
        self.headers = vec![("accessToken".to_owned(), token.to_owned())];
    }

    /// Sends this header with all further requests.
    pub(crate) fn add_header(&mut self, name: &str, value: &str) {
        self.headers.push((name.to_owned(), value.to_owned()));
    }

    /// Sends a request and returns the type and the content of the answer.
    pub(crate) async fn request(&mut self, kind: &str, content: Value) -> (String, Value) {
        self.try_request(kind, content).await.expect("an answer")
    }

    /// Sends a request. The result is an error if the connection has ended.
    pub(crate) async fn try_request(&mut self, kind: &str, content: Value) -> Result<(String, Value), String> {
        let mut payload = payload(kind, &content);
        self.headers.iter().for_each(|(name, value)| payload.set_header(name, value));
        self.grpc.ready().await.map_err(|error| error.to_string())?;
        let answer = self.grpc.unary(tonic::Request::new(payload), path("/Request/request"), ProstCodec::default());
        let answer = timeout(self.patience, answer).await.map_err(|_| "no answer")?;
        Ok(read(answer.map_err(|status| status.to_string())?.get_ref()))
    }

    /// Sends a request in its binary form, which may be invalid. The result is an error if there is no ordinary answer.
    pub(crate) async fn request_bytes(&mut self, message: Vec<u8>) -> Result<(String, Value), String> {
        self.grpc.ready().await.map_err(|error| error.to_string())?;
        let answer = self.grpc.unary(tonic::Request::new(message), path("/Request/request"), BytesCodec);
        let answer = timeout(PATIENCE, answer).await.map_err(|_| "no answer")?;
        Ok(read(answer.map_err(|status| status.to_string())?.get_ref()))
    }

    /// Sends the same request many times at once. Returns how many of them have succeeded.
    pub(crate) async fn flood(&self, times: usize, kind: &str, content: &Value) -> usize {
        let mut calls = JoinSet::new();
        for _ in 0..times {
            let (mut grpc, payload) = (self.grpc.clone(), payload(kind, content));
            calls.spawn(async move {
                grpc.ready().await.ok()?;
                let answer =
                    grpc.unary(tonic::Request::new(payload), path("/Request/request"), ProstCodec::default()).await;
                Some(read(answer.ok()?.get_ref()).1["resultCode"] == 200)
            });
        }
        calls.join_all().await.into_iter().filter(|succeeded| *succeeded == Some(true)).count()
    }

    /// Sends these requests at once. Returns the answers that have begun, without reading them.
    pub(crate) async fn leave_unread(&self, kind: &str, contents: Vec<Value>) -> Vec<Streaming<Payload>> {
        let mut calls = JoinSet::new();
        for content in contents {
            let (mut grpc, request) = (self.grpc.clone(), tonic::Request::new(payload(kind, &content)));
            calls.spawn(async move {
                grpc.ready().await.ok()?;
                Some(
                    grpc.server_streaming(request, path("/Request/request"), ProstCodec::default())
                        .await
                        .ok()?
                        .into_inner(),
                )
            });
        }
        calls.join_all().await.into_iter().flatten().collect()
    }

    /// Begins `count` requests that announce `length` bytes, and sends about `bytes` of each. They stay open until the
    /// result is dropped.
    pub(crate) async fn leave_unfinished(&mut self, count: usize, length: u32, bytes: usize) -> JoinSet<()> {
        let (mut calls, (sending, mut sent)) = (JoinSet::new(), mpsc::channel(1));
        let mut pieces = vec![Bytes::from(vec![0; 16 << 10]); bytes.div_ceil(16 << 10)];
        pieces.push([&[0][..], &length.to_be_bytes()].concat().into());
        for sending in vec![sending; count] {
            let body = tonic::body::Body::new(Unfinished { pieces: pieces.clone(), sending: Some(sending) });
            let request = Request::post("http://127.0.0.1/Request/request")
                .header("content-type", "application/grpc")
                .body(body)
                .expect("a request");
            let answer = self.sender.send_request(request);
            calls.spawn(async { drop(answer.await) });
        }
        timeout(PATIENCE, sent.recv()).await.expect("the node takes the bytes or closes the connection");
        // This answer shows that the node has seen the requests, unless it has closed the connection.
        let _ = self.try_request("HealthCheckRequest", json!({})).await;
        calls
    }

    /// Sends a request that has to succeed, and returns the content of the answer.
    pub(crate) async fn succeed(&mut self, kind: &str, content: Value) -> Value {
        let (answered, answer) = self.request(kind, content).await;
        assert_eq!(answer["resultCode"], 200, "{kind}: {answered} {answer}");
        answer
    }

    /// Sends a request that has to be refused, and returns the error code.
    pub(crate) async fn fail(&mut self, kind: &str, content: Value) -> i64 {
        let (answered, answer) = self.request(kind, content).await;
        assert_eq!(answer["success"], false, "{kind}: {answer}");
        assert_eq!(answered == "ErrorResponse", answer["errorCode"] != 403, "{kind}: {answered} {answer}");
        answer["errorCode"].as_i64().expect("a code")
    }

    /// Registers an instance of the service `G@@name`.
    pub(crate) async fn register(&mut self, name: &str, ip: &str) {
        self.register_with(name, json!({"ip": ip, "port": 80})).await;
    }

    /// Registers an instance of a service in this group.
    pub(crate) async fn register_in(&mut self, group: &str, name: &str, ip: &str) {
        let instance = json!({"ip": ip, "port": 80});
        let request =
            json!({"type": "registerInstance", "serviceName": name, "groupName": group, "instance": instance});
        self.succeed("InstanceRequest", request).await;
    }

    /// Registers an instance with these properties.
    pub(crate) async fn register_with(&mut self, name: &str, instance: Value) {
        self.succeed("InstanceRequest", instance_request("registerInstance", name, instance)).await;
    }

    /// Replaces all instances that this client has registered for the service `G@@name`.
    pub(crate) async fn register_batch(&mut self, name: &str, instances: &[Value]) {
        self.succeed("BatchInstanceRequest", batch_request(name, instances)).await;
    }

    /// Removes the instance of a service.
    pub(crate) async fn deregister(&mut self, name: &str, ip: &str) {
        let instance = json!({"ip": ip, "port": 80});
        self.succeed("InstanceRequest", instance_request("deregisterInstance", name, instance)).await;
    }

    /// Subscribes to a service and returns the addresses of its instances.
    pub(crate) async fn subscribe(&mut self, name: &str) -> Vec<String> {
        let request = json!({"serviceName": name, "groupName": "G", "subscribe": true, "clusters": ""});
        addresses(&self.succeed("SubscribeServiceRequest", request).await)
    }

    /// Returns the addresses of the instances of a service.
    pub(crate) async fn list(&mut self, name: &str) -> Vec<String> {
        addresses(&self.succeed("ServiceQueryRequest", json!({"serviceName": name, "groupName": "G"})).await)
    }

    /// Waits for the next request of the server, and answers it. Returns its type and its content.
    pub(crate) async fn next(&mut self) -> (String, Value) {
        timeout(PATIENCE, self.receive()).await.expect("a request of the server").expect("an open stream")
    }

    /// Answers the requests of the server until one of this type comes, and returns its content.
    pub(crate) async fn next_of(&mut self, wanted: &str) -> Value {
        loop {
            let (kind, content) = self.next().await;
            if kind == wanted {
                return content;
            }
        }
    }

    /// Returns the next list that the server pushes and whose number of instances is not `skipped`.
    pub(crate) async fn next_list_not_of_size(&mut self, skipped: usize) -> Vec<String> {
        loop {
            let list = addresses(&self.next_of("NotifySubscriberRequest").await);
            if list.len() != skipped {
                return list;
            }
        }
    }

    /// Returns the next request of the server if one arrives within `wait`.
    pub(crate) async fn next_within(&mut self, wait: Duration) -> Option<(String, Value)> {
        timeout(wait, self.receive()).await.ok().map(|received| received.expect("an open stream"))
    }

    /// Waits until the server has ended the stream. Returns whether it has ended without an error.
    pub(crate) async fn stream_end(&mut self) -> bool {
        let stream = self.from_server.as_mut().expect("a stream");
        loop {
            match timeout(PATIENCE, stream.message()).await.expect("the end of the stream") {
                Ok(Some(_)) => {}
                ended => return ended.is_ok(),
            }
        }
    }

    /// Ends the client's half of the stream. The connection stays open.
    pub(crate) fn end_stream(&mut self) {
        self.to_server = None;
    }

    /// Waits for the next request of the server, and answers it. Returns `None` if the stream has ended.
    pub(crate) async fn receive(&mut self) -> Option<(String, Value)> {
        let message = self.from_server.as_mut().expect("a stream").message().await.ok()??;
        let (kind, content) = read(&message);
        assert!(content["requestId"].is_string() && content["headers"].is_object(), "{kind}: {content}");
        if self.answers && kind != "SetupAckRequest" {
            let answer = json!({"resultCode": 200, "errorCode": 0, "requestId": content["requestId"]});
            self.to_server.as_ref()?.send(payload(&kind.replace("Request", "Response"), &answer)).ok()?;
        }
        Some((kind, content))
    }
}

fn payload(kind: &str, content: &Value) -> Payload {
    Payload::new(kind, content.to_string().into_bytes())
}

fn read(payload: &Payload) -> (String, Value) {
    (payload.kind().to_owned(), serde_json::from_slice(payload.json()).expect("the content is JSON"))
}

/// The content of an `InstanceRequest`.
pub(crate) fn instance_request(action: &str, name: &str, instance: Value) -> Value {
    json!({"type": action, "serviceName": name, "groupName": "G", "instance": instance})
}

/// The content of a `BatchInstanceRequest`.
pub(crate) fn batch_request(name: &str, instances: &[Value]) -> Value {
    json!({"type": "batchRegisterInstance", "serviceName": name, "groupName": "G", "instances": instances})
}

/// The binary form of a message. `kind` is the name of its type. `type_url` is a field that only Rust clients use.
pub(crate) fn message(kind: Option<&str>, type_url: &str, json: &[u8]) -> Vec<u8> {
    let metadata = kind.map(|kind| field(2, &field(3, kind.as_bytes())));
    let body = field(3, &[field(1, type_url.as_bytes()), field(2, json)].concat());
    [metadata.unwrap_or_default(), body].concat()
}

/// A field of a message in its binary form.
pub(crate) fn field(number: u8, content: &[u8]) -> Vec<u8> {
    let mut bytes = vec![number << 3 | 2];
    prost::encode_length_delimiter(content.len(), &mut bytes).expect("room in a vector");
    bytes.extend_from_slice(content);
    bytes
}

/// The addresses of the instances in an answer or a notification, in order.
pub(crate) fn addresses(message: &Value) -> Vec<String> {
    let hosts = message["serviceInfo"]["hosts"].as_array().expect("a list of instances");
    let mut addresses: Vec<String> = hosts.iter().map(|host| host["ip"].as_str().expect("an ip").to_owned()).collect();
    addresses.sort();
    addresses
}
