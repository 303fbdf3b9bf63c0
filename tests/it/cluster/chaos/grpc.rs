//! The gRPC clients of a round. Each of them provides one instance and subscribes to all services.
//!
//! Like the Java client, a client goes to the next member when its stream ends, when it is sent away, or when a request
//! or a health check fails. There it registers and subscribes again. It ignores a list that is older than its own.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::net::SocketAddr;
use std::thread::{self, JoinHandle};
use std::time::Duration;

use fastrand::Rng;
use serde_json::{Value, json};
use tokio::net::TcpStream;
use tokio::time::{Instant, sleep, timeout, timeout_at};

use super::record::{Key, Turn, View, record, services, take_list};
use super::{BEAT, REQUEST_TIMEOUT};
use crate::cluster::trio::owned_by;
use crate::grpc::client::Client;

const GROUP: &str = "DEFAULT_GROUP";
const RECONNECT_PAUSE: Duration = Duration::from_millis(500);

/// Returns the port for gRPC of the member with this address for HTTP.
pub(super) fn port(member: SocketAddr) -> u16 {
    member.port() + 1_000
}

/// Starts two clients at each member. One of them sometimes replaces its instance.
pub(super) fn start(members: [SocketAddr; 3], rng: &mut Rng) -> Vec<JoinHandle<()>> {
    let mut threads = Vec::new();
    for number in 0..6 {
        let key = record().new_instance(&owned_by(number / 2, 3, "grpc"));
        record().subscribers.insert(number, View::new());
        let application = Application {
            number,
            member: number % 3,
            key,
            moves: number >= 3,
            times: BTreeMap::new(),
            rng: rng.fork(),
        };
        threads.push(spawn(application.run(members)));
    }
    threads
}

/// Runs a client on a thread of its own.
pub(super) fn spawn(client: impl Future<Output = ()> + Send + 'static) -> JoinHandle<()> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().expect("a runtime");
    thread::spawn(move || runtime.block_on(client))
}

pub(super) async fn request(client: &mut Client, kind: &str, content: Value) -> Option<Value> {
    let (_, answer) = timeout(REQUEST_TIMEOUT, client.try_request(kind, content)).await.ok()?.ok()?;
    (answer["resultCode"] == 200).then_some(answer)
}

pub(super) async fn connect(member: SocketAddr) -> Option<Client> {
    let socket = TcpStream::connect((member.ip(), port(member))).await.ok()?;
    socket.set_nodelay(true).ok()?;
    let mut client = Client::try_over(socket, port(member)).await?;
    request(&mut client, "ServerCheckRequest", json!({})).await?;
    client.open_stream(Some(json!({"clientVersion": "Nacos-Java-Client:v2.5.1", "abilityTable": {}}))).await.ok()?;
    let (kind, _) = client.receive().await?;
    (kind == "SetupAckRequest").then_some(client)
}

/// The state of a client that outlives its connections.
struct Application {
    number: usize,
    member: usize,
    key: Key,
    moves: bool,
    /// The time in the latest list of each service.
    times: BTreeMap<String, u64>,
    rng: Rng,
}

impl Application {
    async fn run(mut self, members: [SocketAddr; 3]) {
        loop {
            if let Ok(Some(mut client)) = timeout(REQUEST_TIMEOUT, connect(members[self.member])).await {
                record().note(&format!("subscriber {} connects to member {}", self.number, self.member));
                self.work(&mut client).await;
            }
            self.member = (self.member + 1) % 3;
            sleep(RECONNECT_PAUSE).await;
        }
    }

    /// Uses a connection until it is of no use any more.
    async fn work(&mut self, client: &mut Client) -> Option<Infallible> {
        self.register(client).await?;
        for service in services() {
            let content = json!({"serviceName": service, "groupName": GROUP, "subscribe": true, "clusters": ""});
            self.take(&request(client, "SubscribeServiceRequest", content).await?["serviceInfo"]);
        }
        loop {
            let next_check = Instant::now() + BEAT;
            while let Ok(received) = timeout_at(next_check, client.receive()).await {
                let (kind, content) = received?;
                match kind.as_str() {
                    "NotifySubscriberRequest" => self.take(&content["serviceInfo"]),
                    "ConnectResetRequest" => return None,
                    _ => {}
                }
            }
            request(client, "HealthCheckRequest", json!({})).await?;
            if self.moves
                && self.rng.bool()
                && let Some(_turn) = Turn::take()
            {
                record().release(&self.key);
                let answer = self.change(client, "deregisterInstance").await;
                record().deregistered(&self.key, self.member, answer.is_some());
                self.key = record().new_instance(&self.key.0);
                answer?;
                self.register(client).await?;
            }
        }
    }

    async fn register(&self, client: &mut Client) -> Option<Value> {
        let answer = self.change(client, "registerInstance").await;
        record().registered(&self.key, self.member, answer.is_some());
        answer
    }

    async fn change(&self, client: &mut Client, action: &str) -> Option<Value> {
        let (service, ip) = &self.key;
        let content =
            json!({"type": action, "serviceName": service, "groupName": GROUP, "instance": {"ip": ip, "port": 80}});
        request(client, "InstanceRequest", content).await
    }

    fn take(&mut self, list: &Value) {
        let (service, time) = (list["name"].as_str().expect("a name"), list["lastRefTime"].as_u64().expect("a time"));
        let latest = self.times.entry(service.to_owned()).or_default();
        if time >= *latest {
            *latest = time;
            take_list(record().subscribers.entry(self.number).or_default(), service, list);
        }
    }
}
