//! Sends requests about configurations, over `/v1/cs` like the Java client 1.4 or over gRPC like the Java client 2.5.

use std::sync::Arc;
use std::time::{Duration, Instant};

use md5::{Digest as _, Md5};
use serde::Deserialize;
use serde::de::{DeserializeOwned, IgnoredAny};
use serde_json::{Value, json};
use tokio::sync::mpsc;

use super::{Catalog, Reading};
use crate::measure::loadgen::client::{
    Answer, Connection, Fault, GrpcConnection, GrpcFault, Request, Session, encoded,
};
use crate::measure::loadgen::generator::engine::Failure;
use crate::os::task::erased;

const PATH: &str = "/v1/cs/configs";
/// How long the server may delay a long poll.
const POLL_WAIT: Duration = Duration::from_secs(30);
/// Listeners send another `User-Agent` than readers. Otherwise nacre would take both for one client, and answer a read of a
/// lost text with "unavailable" instead of "not found" (see `api::configurations::unknown`).
const WAITING_HEADERS: &str = "User-Agent: Nacos-Java-Client:v1.4.8\r\nLong-Pulling-Timeout: 30000\r\n";
/// With these headers, the server answers a long poll at once.
const AT_ONCE_HEADERS: &str =
    "User-Agent: Nacos-Java-Client:v1.4.8\r\nLong-Pulling-Timeout: 30000\r\nLong-Pulling-Timeout-No-Hangup: true\r\n";
/// A gRPC client that has not been notified for this time asks whether its text is still the current one.
const RECHECK_INTERVAL: Duration = Duration::from_secs(180);
/// The error code of gRPC for a configuration that doesn't exist.
const CODE_NOT_FOUND: i64 = 300;

#[derive(Deserialize)]
struct QueryAnswer {
    content: Option<String>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct ListenAnswer {
    changed_configs: Option<Vec<IgnoredAny>>,
}

/// One connection for requests about the configurations of a tool. It is opened by the first request, and again when it
/// was lost.
pub(crate) struct ConfigClient {
    catalog: Arc<Catalog>,
    transport: Transport,
}

enum Transport {
    Http(Http),
    Grpc(Grpc),
}

impl ConfigClient {
    /// Prepares a connection without opening it. Every request may take up to `timeout`.
    pub(crate) fn new(session: &Arc<Session>, catalog: &Arc<Catalog>, timeout: Duration) -> Self {
        let transport = if session.server.uses_grpc {
            Transport::Grpc(Grpc { session: Arc::clone(session), timeout, open: None })
        } else {
            let mut scope = format!("group={}", encoded(&catalog.group));
            if !catalog.tenant.is_empty() {
                scope += &format!("&tenant={}", encoded(&catalog.tenant));
            }
            Transport::Http(Http { connection: Connection::new(session, timeout), scope })
        };
        Self { catalog: Arc::clone(catalog), transport }
    }

    /// Reads a configuration.
    pub(crate) async fn read(&mut self, key: u32) -> Result<Reading, Failure> {
        self.read_with(key, |_| ()).await.map(|(reading, ())| reading)
    }

    /// Reads a configuration, and also returns what `inspect` makes of the text. `None` stands for "not found".
    pub(super) async fn read_with<T>(
        &mut self,
        key: u32,
        inspect: fn(Option<&[u8]>) -> T,
    ) -> Result<(Reading, T), Failure> {
        let catalog = &self.catalog;
        let found = |text: Option<&[u8]>| Ok((catalog.reading(key, text), inspect(text)));
        match &mut self.transport {
            Transport::Http(http) => {
                let request = Request::get(http.target(catalog, key));
                match http.connection.send(&request).await? {
                    Answer { status: 200, body } => found(Some(body)),
                    Answer { status: 404, .. } => found(None),
                    answer => Err(answer.into()),
                }
            }
            Transport::Grpc(grpc) => match grpc.send("ConfigQueryRequest", named(catalog, key, [])).await {
                Ok(QueryAnswer { content }) => found(Some(content.unwrap_or_default().as_bytes())),
                Err(GrpcFault::Refused { code: CODE_NOT_FOUND, .. }) => found(None),
                Err(fault) => Err(fault.into()),
            },
        }
    }

    /// Publishes the next version of a configuration, and notes the outcome in the catalog. Returns the size of the
    /// text. Only one client at a time may publish a key.
    pub(super) async fn publish(&mut self, key: u32) -> Result<usize, Failure> {
        let catalog = &self.catalog;
        let version = catalog.next_version(key);
        let text = catalog.text(key, version);
        let bytes = text.len();
        let published = match &mut self.transport {
            Transport::Http(http) => {
                let body = format!("type=yaml&content={}", encoded(&text));
                http.change(Request { method: "POST", target: http.target(catalog, key), body }).await
            }
            Transport::Grpc(grpc) => {
                let fields = [("content", text.into()), ("additionMap", json!({"type": "yaml"}))];
                grpc.change("ConfigPublishRequest", named(catalog, key, fields)).await
            }
        };
        match published {
            Ok(()) => catalog.acknowledge(key, version),
            Err(Failure::Timeout) => catalog.time_out(key, version),
            Err(_) => {}
        }
        published.map(|()| bytes)
    }

    /// Removes a configuration.
    pub(super) async fn remove(&mut self, key: u32) -> Result<(), Failure> {
        let catalog = &self.catalog;
        match &mut self.transport {
            Transport::Http(http) => {
                http.change(Request { method: "DELETE", target: http.target(catalog, key), body: String::new() }).await
            }
            Transport::Grpc(grpc) => grpc.change("ConfigRemoveRequest", named(catalog, key, [])).await,
        }
    }

    /// Begins to listen to a configuration. Returns at once whether the server's text has another MD5 than `md5`.
    pub(super) async fn differs(&mut self, key: u32, md5: &str) -> Result<bool, Failure> {
        match &mut self.transport {
            Transport::Http(http) => http.poll(&self.catalog, key, md5, AT_ONCE_HEADERS).await,
            Transport::Grpc(grpc) => {
                let contexts = [named(&self.catalog, key, [("md5", md5.into())])];
                let request = json!({"listen": true, "configListenContexts": contexts});
                let ListenAnswer { changed_configs } = grpc.send("ConfigBatchListenRequest", request).await?;
                Ok(changed_configs.is_some_and(|changed| !changed.is_empty()))
            }
        }
    }

    /// Waits for a notification after [`differs`](Self::differs) has returned false. Returns when it arrived, or `None`
    /// if there was none for a long time.
    pub(super) async fn notified(&mut self, key: u32, md5: &str) -> Result<Option<Instant>, Failure> {
        match &mut self.transport {
            Transport::Http(http) => Ok(http.poll(&self.catalog, key, md5, WAITING_HEADERS).await?.then(Instant::now)),
            Transport::Grpc(grpc) => grpc.notified().await,
        }
    }
}

/// Returns the MD5 by which a listener names its text. It is empty if the listener has no text.
pub(super) fn md5(text: Option<&[u8]>) -> String {
    text.map(|text| format!("{:032x}", u128::from_be_bytes(Md5::digest(text).into()))).unwrap_or_default()
}

/// Returns a JSON object with the name of a configuration and further `fields`.
fn named<const N: usize>(catalog: &Catalog, key: u32, fields: [(&str, Value); N]) -> Value {
    let (group, tenant) = (catalog.group.as_str(), catalog.tenant.as_str());
    let name = [("dataId", catalog.data_id(key).into()), ("group", group.into()), ("tenant", tenant.into())];
    name.into_iter().chain(fields).collect()
}

struct Http {
    connection: Connection,
    /// The parameters for the group and the namespace, encoded for a URL query.
    scope: String,
}

impl Http {
    fn target(&self, catalog: &Catalog, key: u32) -> String {
        format!("{PATH}?dataId={}&{}", catalog.data_id(key), self.scope)
    }

    async fn change(&mut self, request: Request) -> Result<(), Failure> {
        match self.connection.send(&request).await? {
            Answer { status: 200, body: b"true" } => Ok(()),
            answer => Err(answer.into()),
        }
    }

    /// Sends a long poll for one key. Returns whether the server says that the text has changed.
    async fn poll(&mut self, catalog: &Catalog, key: u32, md5: &str, headers: &str) -> Result<bool, Failure> {
        let mut entry = format!("{}\u{2}{}\u{2}{md5}", catalog.data_id(key), catalog.group);
        let mut body = String::new();
        if !catalog.tenant.is_empty() {
            entry += &format!("\u{2}{}", catalog.tenant);
            // Nacos takes the namespace whose permissions it checks from this parameter.
            body = format!("tenant={}&", encoded(&catalog.tenant));
        }
        body += &format!("Listening-Configs={}%01", encoded(&entry));
        let request = Request { method: "POST", target: format!("{PATH}/listener"), body };
        match self.connection.long_poll(&request, headers, POLL_WAIT).await? {
            Answer { status: 200, body } => Ok(!body.trim_ascii().is_empty()),
            answer => Err(answer.into()),
        }
    }
}

struct Grpc {
    session: Arc<Session>,
    timeout: Duration,
    /// The connection, and the times at which it has received notifications. The channel closes with the connection.
    open: Option<(GrpcConnection, mpsc::Receiver<Instant>)>,
}

impl Grpc {
    async fn connect(&self) -> Result<(GrpcConnection, mpsc::Receiver<Instant>), GrpcFault> {
        let (connection, mut stream) = GrpcConnection::open_for(&self.session, "config", self.timeout).await?;
        let (notify, notified) = mpsc::channel(1);
        tokio::spawn(erased(async move {
            while let Ok(message) = stream.receive().await {
                if message.kind() == "ConfigChangeNotifyRequest" {
                    // If the channel is full, the listener is going to read the text anyway.
                    let _ = notify.try_send(Instant::now());
                }
            }
        }));
        Ok((connection, notified))
    }

    async fn send<T: DeserializeOwned>(&mut self, kind: &str, mut content: Value) -> Result<T, GrpcFault> {
        let (connection, notified) = match self.open.take() {
            Some(open) => open,
            None => self.connect().await?,
        };
        if let Value::Object(fields) = &mut content {
            fields.extend([("headers".into(), json!({})), ("module".into(), "config".into())]);
        }
        let answer = connection.send(kind, &content).await;
        if !answer.as_ref().is_err_and(GrpcFault::loses_connection) {
            self.open = Some((connection, notified));
        }
        serde_json::from_slice(answer?.json()).map_err(|_| GrpcFault::NoAnswer("the answer is not valid".into()))
    }

    async fn change(&mut self, kind: &str, content: Value) -> Result<(), Failure> {
        self.send::<IgnoredAny>(kind, content).await?;
        Ok(())
    }

    async fn notified(&mut self) -> Result<Option<Instant>, Failure> {
        let Some((_, notified)) = &mut self.open else { return Ok(None) };
        match tokio::time::timeout(RECHECK_INTERVAL, notified.recv()).await {
            Ok(None) => {
                self.open = None;
                Err(Fault::Closed.into())
            }
            Ok(Some(at)) => Ok(Some(at)),
            Err(_) => Ok(None),
        }
    }
}
