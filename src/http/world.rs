//! Creates a small node for tests of the HTTP API. The node runs alone or in a cluster whose other members don't exist,
//! and can answer requests on the loopback address. Tests write users, permissions and switches directly into its
//! registry.

use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::sync::Arc;

use bytes::Bytes;
use hyper::Method;
use hyper::header::HeaderMap;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpSocket};

use super::actuator::Actuator;
use super::call::{Call, Caller};
use super::params::Params;
use super::router::{self, Router};
use super::routes::ROUTES;
use crate::api::App;
use crate::api::live::LiveSettings;
use crate::api::records::Console;
use crate::api::records::events::Events;
use crate::auth::{Auth, Options, password};
use crate::cluster::core::Settings;
use crate::cluster::driver::PendingChanges;
use crate::cluster::members::Members;
use crate::cluster::peer::{PeerOptions, Peers};
use crate::cluster::{Cluster, Parts};
use crate::commit::{self, Commit};
use crate::model::Row;
use crate::model::clock::AwakeClock;
use crate::model::member::Member;
use crate::model::restart::{Restart, RestoredCounts};
use crate::model::settings::{Setting, SettingKey, Switches, User};
use crate::net::conn::Conn;
use crate::net::server::{Limits, Server};
use crate::push::Push;
use crate::registry::Registry;
use crate::settings::{Config, Flags};
use crate::store::{Durability, Options as StoreOptions};

/// The maximum sizes of request bodies, from clients and from members of the cluster.
const MAX_BODY_BYTES: (usize, usize) = (1 << 20, 8 << 20);

/// A node for tests. Its data are in a temporary folder.
pub(crate) struct World {
    pub(crate) app: Arc<App>,
    _dir: tempfile::TempDir,
}

/// Returns options that switch authentication on or off. They contain no secret by which members recognize each other.
pub(crate) fn options(enabled: bool) -> Options {
    Options { enabled, token_key: vec![1; 32], token_ttl_s: 60, identity: None, check_peers: true }
}

/// Creates the part of a node that replicates data to the other members of the cluster. It has not heard from them yet.
/// `has_data` says whether the node has already loaded its data.
fn cluster(
    has_data: bool,
    members: &Arc<Members>,
    identity: Option<(String, String)>,
    registry: &Arc<Registry>,
    commit: &Commit,
    clock: &AwakeClock,
) -> Cluster {
    let peers = Peers::new(PeerOptions { context: "/nacos".into(), members: members.clone(), identity }).unwrap();
    Cluster::new(Parts {
        settings: Settings::default(),
        members: members.clone(),
        registry: registry.clone(),
        commit: commit.clone(),
        clock: clock.clone(),
        peers: Arc::new(peers),
        changes: PendingChanges::default(),
        has_data,
    })
}

impl World {
    /// Creates a node without a cluster, with authentication.
    pub(crate) fn alone() -> Self {
        Self::new(options(true), Members::alone(Member::new("10.0.0.1", 8848)), false)
    }

    /// Creates a node without a cluster and without authentication.
    pub(crate) fn of_one() -> Self {
        Self::new(options(false), Members::alone(Member::new("10.0.0.1", 8848)), false)
    }

    /// Creates the node 10.0.0.1 in a cluster with 10.0.0.2 and 10.0.0.3, without authentication.
    pub(crate) fn of_three() -> Self {
        Self::of(options(false), ["10.0.0.2", "10.0.0.3"])
    }

    /// Creates the node 10.0.0.1 in a cluster with the hosts `others`. All of them use the port 8848.
    pub(crate) fn of<'a>(auth: Options, others: impl IntoIterator<Item = &'a str>) -> Self {
        let others = others.into_iter().map(|host| Member::new(host, 8848));
        Self::new(auth, Members::new(Member::new("10.0.0.1", 8848), others, 3), true)
    }

    /// Creates a node with these members. `clustered` says whether the node replicates data to the other members.
    pub(crate) fn new(auth: Options, members: Members, clustered: bool) -> Self {
        Self::with_data(true, auth, members, clustered)
    }

    /// Creates a node like [`new`](Self::new). `has_data` says whether the node has already loaded its data.
    pub(crate) fn with_data(has_data: bool, auth: Options, members: Members, clustered: bool) -> Self {
        let dir = tempfile::tempdir().unwrap();
        let store_options = StoreOptions { durability: Durability::Off, ..StoreOptions::new(dir.path()) };
        let (registry, clock) = (Arc::new(Registry::default()), AwakeClock::starting_at(1));
        let options = commit::Options { queue_len: 10, ..commit::Options::new(store_options) };
        let started = commit::start(registry.clone(), clock.clone(), options, Vec::new(), &|_| {}).unwrap();
        let commit = started.commit;
        let restart = Restart::new(started.restored, RestoredCounts::default(), 1);
        let events = Arc::new(Events::new(registry.clone()));
        let config = Config::load(&Flags::default(), []).unwrap();
        let console = Arc::new(Console::new(restart, events, started.stats, &config));
        let members = Arc::new(members);
        let app = App {
            cluster: clustered.then(|| {
                let identity = auth.identity.clone();
                Arc::new(cluster(has_data, &members, identity, &registry, &commit, &clock))
            }),
            consensus: None,
            registry,
            commit,
            push: Push::new(clock.clone(), Vec::new()),
            clock,
            context: "/nacos".into(),
            members,
            live: LiveSettings::new(Vec::new(), MAX_BODY_BYTES.0, MAX_BODY_BYTES.1),
            port: 8848,
            function_mode: None,
            auth: Auth::new(auth).unwrap(),
            traffic: Arc::new(router::traffic()),
            actuator: Actuator { info: false, prometheus: false, collect: Arc::new(|| Ok(String::new())) },
            console,
            switch_lookup: tokio::sync::mpsc::channel(1).0,
        };
        Self { app: Arc::new(app), _dir: dir }
    }

    pub(crate) fn put(&self, key: SettingKey, setting: Setting) {
        self.app.registry.apply(Row::Setting(key, Some(Arc::new(setting))), 0, false);
    }

    pub(crate) fn user(&self, name: &str, roles: &[&str]) {
        let user = User { password_hash: String::new(), created: 1 };
        self.put(SettingKey::User(name.into()), Setting::User(user));
        for role in roles {
            self.put(SettingKey::Role { role: (*role).into(), user: name.into() }, Setting::Role(1));
        }
    }

    /// Adds a user that can log in.
    pub(crate) fn user_with_password(&self, name: &str, password: &str, roles: &[&str]) {
        self.user(name, roles);
        let user = User { password_hash: password::hash(password).unwrap().0, created: 1 };
        self.put(SettingKey::User(name.into()), Setting::User(user));
    }

    pub(crate) fn permit(&self, role: &str, resource: &str, action: &str) {
        let (role, resource, action) = (role.into(), resource.into(), action.into());
        self.put(SettingKey::Permission { role, resource, action }, Setting::Permission(1));
    }

    pub(crate) fn with_call<T>(&self, query: &str, look: impl FnOnce(&Call<'_>) -> T) -> T {
        let headers = HeaderMap::new();
        let (params, peer) = (Params::of_query(Some(query)), IpAddr::V4(Ipv4Addr::LOCALHOST));
        let route = &ROUTES[0];
        let (method, path, caller) = (&Method::GET, "/", Caller::Anybody);
        let (switches, body) = (Switches::default(), Bytes::new());
        let (app, headers, switches, body) = (&self.app, &headers, &switches, &body);
        look(&Call { app, route, method, path, headers, params, body, switches, peer, caller })
    }

    /// Answers requests on the loopback address until the test ends. Returns the address and port.
    pub(crate) async fn serve(&self) -> SocketAddr {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        let router = Arc::new(Router::new(self.app.clone(), 100));
        let answer = move |request, conn: Arc<Conn>| router.clone().answer(request, conn);
        tokio::spawn(async move { Server::new(Limits::default()).run(listener, answer, std::future::pending()).await });
        address
    }
}

/// A parsed HTTP response.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Heard {
    pub(crate) status: u16,
    pub(crate) head: String,
    pub(crate) body: Vec<u8>,
}

impl Heard {
    pub(crate) fn text(&self) -> String {
        String::from_utf8_lossy(&self.body).into_owned()
    }

    /// Returns the value of the header `Set-Cookie`, which contains a cookie and its attributes.
    pub(crate) fn set_cookie(&self) -> Option<&str> {
        self.head.lines().find_map(|line| line.strip_prefix("Set-Cookie: "))
    }

    /// Returns the request header by which a browser sends this cookie back, together with an unrelated cookie.
    pub(crate) fn cookie(&self) -> String {
        format!("Cookie: other=1; {}", self.set_cookie().unwrap().split(';').next().unwrap())
    }
}

/// Logs a user in at the web console. `headers` are added to the request.
pub(crate) async fn log_in(ip: &str, to: SocketAddr, user: &str, password: &str, headers: &str) -> Heard {
    let form = "Content-Type: application/x-www-form-urlencoded";
    let head = format!("POST /nacos/login\n{form}\nNacre-Console: 1\n{headers}");
    send(ip, to, &head, format!("username={user}&password={password}").as_bytes()).await
}

/// Sends one request from the loopback address `ip` to the server `to`, and returns the response. The first line of
/// `head` contains the method and the URL, and the other lines contain headers.
pub(crate) async fn send(ip: &str, to: SocketAddr, head: &str, body: &[u8]) -> Heard {
    let socket = TcpSocket::new_v4().unwrap();
    socket.bind(SocketAddr::new(ip.parse().unwrap(), 0)).unwrap();
    let mut stream = socket.connect(to).await.unwrap();
    let (line, headers) = head.split_once('\n').unwrap_or((head, ""));
    let headers: String = headers.lines().map(|header| format!("{}\r\n", header.trim())).collect();
    let length = if body.is_empty() { String::new() } else { format!("Content-Length: {}\r\n", body.len()) };
    let head = format!("{line} HTTP/1.1\r\nHost: x\r\nConnection: close\r\n{headers}{length}\r\n");
    stream.write_all(head.as_bytes()).await.unwrap();
    // The server may refuse the request before it has read the whole body. Then writing the body fails, but there is
    // still an answer.
    let _ = stream.write_all(body).await;
    let mut answer = Vec::new();
    let _ = stream.read_to_end(&mut answer).await;
    let end = answer.windows(4).position(|four| four == b"\r\n\r\n").expect("a head");
    let body = answer.split_off(end + 4);
    let head = String::from_utf8(answer).unwrap();
    let status = head.split(' ').nth(1).unwrap().parse().unwrap();
    Heard { status, head, body }
}
