//! Creates a small node for tests of the HTTP API. The node runs alone or in a cluster whose other members don't exist,
//! and can answer the requests of a [`Client`] on the loopback address. Tests write users, permissions and switches
//! directly into its registry.

use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::sync::{Arc, LazyLock};

use bytes::Bytes;
use hyper::Method;
use hyper::header::HeaderMap;
use serde_json::{Value, json};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpSocket, TcpStream};

use super::call::Call;
use super::params::Params;
use super::router::Router;
use super::routes::{self, Route};
use crate::api::records::Console;
use crate::api::records::events::Events;
use crate::api::{Admitted, App, AppParts};
use crate::auth::{Auth, Options, password};
use crate::cluster::core::Settings;
use crate::cluster::driver::PendingChanges;
use crate::cluster::members::Members;
use crate::cluster::peer::{PeerOptions, Peers};
use crate::cluster::{Cluster, Parts};
use crate::commit::{self, Commit};
use crate::journal::{self, Journal};
use crate::model::Durability;
use crate::model::Row;
use crate::model::account::ADMIN_ROLE;
use crate::model::clock::AwakeClock;
use crate::model::member::Member;
use crate::model::restart::{Restart, RestoredCounts};
use crate::model::settings::{Setting, SettingKey, Switches, User};
use crate::net::conn::Conn;
use crate::net::server::{Limits, Server};
use crate::push::Push;
use crate::registry::Registry;
use crate::settings::{Config, Flags};
use crate::store::Options as StoreOptions;

/// The routes of the API, without the pages of the console.
pub(crate) static ROUTES: LazyLock<Vec<Route>> = LazyLock::new(routes::table);

/// The maximum sizes of request bodies, from clients and from members of the cluster.
const MAX_BODY_BYTES: (usize, usize) = (1 << 20, 8 << 20);

// Clients connect from these loopback addresses, so that a node can tell them apart.
pub(crate) const LOCALHOST: &str = "127.0.0.1";
pub(crate) const MEMBER: &str = "127.0.0.2";
pub(crate) const STRANGER: &str = "127.0.0.9";
pub(crate) const BROWSER: &str = STRANGER;

/// A node for tests. Its data are in a temporary folder.
pub(crate) struct World {
    pub(crate) app: Arc<App>,
    dir: Arc<tempfile::TempDir>,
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

/// Returns a journal whose thread ends at once, so every read of it fails.
fn journal(registry: &Arc<Registry>, commit: &Commit) -> Journal {
    let options = journal::Options { dir: None, retention_ms: 0, max_bytes: 0, max_delay: <_>::default() };
    let parts = (registry.clone(), commit.budget().clone(), Arc::default());
    Journal::start(options, parts, &<_>::default(), std::sync::mpsc::channel().1, commit.last_ending).unwrap()
}

fn members_with<'a>(others: impl IntoIterator<Item = &'a str>) -> Members {
    let others = others.into_iter().map(|host| Member::new(host, 8848));
    Members::new(Member::new("10.0.0.1", 8848), others, 3)
}

impl World {
    /// Creates a node without a cluster, with authentication.
    pub(crate) fn alone() -> Self {
        Self::new(options(true), Members::alone(Member::new("10.0.0.1", 8848)), false)
    }

    /// Creates a node like [`alone`](Self::alone), with the admin `nacos`, whose password is `secret`.
    pub(crate) fn with_admin() -> Self {
        let world = Self::alone();
        world.user_with_password("nacos", "secret", &[ADMIN_ROLE]);
        world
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
        Self::new(auth, members_with(others), true)
    }

    /// Creates a node like [`of`](Self::of) that has not loaded its data yet, without authentication.
    pub(crate) fn without_data<'a>(others: impl IntoIterator<Item = &'a str>) -> Self {
        Self::with_data(false, options(false), members_with(others), true)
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
        let config = Config::load(&Flags::default(), [("NACOS_CORE_AUTH_ENABLED".into(), "false".into())]).unwrap();
        let members = Arc::new(members);
        let parts = AppParts {
            cluster: clustered.then(|| {
                let identity = auth.identity.clone();
                Arc::new(cluster(has_data, &members, identity, &registry, &commit, &clock))
            }),
            consensus: None,
            journal: journal(&registry, &commit),
            registry,
            commit,
            push: Push::new(clock.clone(), Vec::new()),
            clock,
            members,
            port: 8848,
            auth: Auth::new(auth, &[]).unwrap(),
            traffic: routes::traffic(&ROUTES),
            collect: Arc::new(|_| Ok(String::new())),
            console: Console::new(restart, events, started.stats),
            switch_lookup: tokio::sync::mpsc::channel(1).0,
        };
        let mut app = App::new(&config, parts);
        app.live.set(Vec::new(), MAX_BODY_BYTES.0, MAX_BODY_BYTES.1);
        (app.actuator.info, app.actuator.prometheus) = (false, false);
        Self { app: Arc::new(app), dir: Arc::new(dir) }
    }

    pub(crate) fn put(&self, key: SettingKey, setting: Setting) {
        self.app.registry.apply(Row::Setting(key, Some(Arc::new(setting))), 0, false);
    }

    pub(crate) fn set_switches(&self, switches: Switches) {
        self.put(SettingKey::Switches, Setting::Switches(Box::new(switches)));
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

    /// Adds the user `reader`, whose password is `secret` and who may read `resource`.
    pub(crate) fn add_reader(&self, resource: &str) {
        self.user_with_password("reader", "secret", &["readers"]);
        self.permit("readers", resource, "r");
    }

    pub(crate) fn permit(&self, role: &str, resource: &str, action: &str) {
        let (role, resource, action) = (role.into(), resource.into(), action.into());
        self.put(SettingKey::Permission { role, resource, action }, Setting::Permission(1));
    }

    pub(crate) fn with_call<T>(&self, query: &str, look: impl FnOnce(&Call<'_>) -> T) -> T {
        let headers = HeaderMap::new();
        let (params, peer) = (Params::of_query(Some(query)), IpAddr::V4(Ipv4Addr::LOCALHOST));
        let route = &ROUTES[0];
        let (method, path, caller) = (&Method::GET, "/", Some(Admitted::of_test(&self.app, "nacos")));
        let (switches, body) = (Switches::default(), Bytes::new());
        let (app, headers, switches, body) = (&self.app, &headers, &switches, &body);
        look(&Call {
            app,
            route,
            method,
            path,
            headers,
            params,
            body,
            switches,
            peer,
            from: crate::net::proxy::Caller::Local,
            caller,
        })
    }

    /// Answers requests on the loopback address until the test ends. Returns a client that connects from `ip`.
    pub(crate) async fn serve(&self, ip: &str) -> Client {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let to = listener.local_addr().unwrap();
        let router = Arc::new(Router::new(self.app.clone(), 100));
        let answer = move |request, conn: Arc<Conn>| router.clone().answer(request, conn);
        // The folder stays while the node answers, so a test only has to keep the client.
        let dir = self.dir.clone();
        tokio::spawn(async move {
            let _dir = dir;
            Server::alone(Limits::default()).run(listener, answer, std::future::pending()).await
        });
        Client { ip: ip.into(), to, base: String::new(), headers: String::new() }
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

    /// Returns the value of the first header with this name. The case of the name counts.
    pub(crate) fn header(&self, name: &str) -> Option<&str> {
        self.head.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(": "))
    }

    /// Checks that the response has this status, and that its body contains `part`.
    #[track_caller]
    pub(crate) fn assert_has(&self, status: u16, part: &str) {
        let text = self.text();
        assert!(self.status == status && text.contains(part), "expected {status} {part}, got {} {text}", self.status);
    }

    /// Returns the request header by which a browser sends the new cookie back, together with an unrelated cookie.
    pub(crate) fn cookie(&self) -> String {
        format!("Cookie: other=1; {}", self.header("Set-Cookie").unwrap().split(';').next().unwrap())
    }
}

/// Sends requests to a running node, each on a new connection. A request is a text whose first line contains the method
/// and the URL, and whose other lines contain headers.
#[derive(Clone)]
pub(crate) struct Client {
    ip: String,
    to: SocketAddr,
    base: String,
    headers: String,
}

impl Client {
    /// Returns a client that connects from the loopback address `ip`.
    pub(crate) fn at(&self, ip: &str) -> Self {
        Self { ip: ip.into(), ..self.clone() }
    }

    /// Returns a client that puts `base` in front of each URL.
    pub(crate) fn below(&self, base: &str) -> Self {
        Self { base: base.into(), ..self.clone() }
    }

    /// Returns a client that also adds these header lines to each request.
    pub(crate) fn with(&self, headers: &str) -> Self {
        Self { headers: format!("{}\n{headers}", self.headers), ..self.clone() }
    }

    /// Logs a user in at the web console.
    pub(crate) async fn log_in(&self, user: &str, password: &str) -> Heard {
        let request = "POST /nacos/login\nContent-Type: application/x-www-form-urlencoded\nNacre-Console: 1";
        self.send_body(request, format!("username={user}&password={password}").as_bytes()).await
    }

    /// Logs in with the password `secret`, and returns a client that sends the cookie of the session.
    pub(crate) async fn logged_in(&self, user: &str) -> Self {
        self.with(&self.log_in(user, "secret").await.cookie())
    }

    /// Returns the status and the JSON of the response.
    pub(crate) async fn ask(&self, request: &str) -> (u16, Value) {
        let heard = self.send(request).await;
        let answer = serde_json::from_slice(&heard.body);
        (heard.status, answer.unwrap_or_else(|_| panic!("{request}: {}", heard.text())))
    }

    pub(crate) async fn send(&self, request: &str) -> Heard {
        self.send_body(request, b"").await
    }

    pub(crate) async fn send_body(&self, request: &str, body: &[u8]) -> Heard {
        let (line, headers) = request.split_once('\n').unwrap_or((request, ""));
        let (method, url) = line.split_once(' ').unwrap();
        let headers = headers.lines().chain(self.headers.lines()).filter(|header| !header.is_empty());
        let headers: String = headers.map(|header| format!("{}\r\n", header.trim())).collect();
        let length = if body.is_empty() { String::new() } else { format!("Content-Length: {}\r\n", body.len()) };
        let head =
            format!("{method} {}{url} HTTP/1.1\r\nHost: x\r\nConnection: close\r\n{headers}{length}\r\n", self.base);
        self.send_verbatim(&head, body).await
    }

    /// Sends exactly these bytes, and reads the response until the node closes the connection.
    pub(crate) async fn send_verbatim(&self, head: &str, body: &[u8]) -> Heard {
        let mut stream = connect(&self.ip, self.to).await;
        stream.write_all(head.as_bytes()).await.unwrap();
        // The server may refuse the request before it has read the whole body. Then writing the body fails, but there
        // is still an answer.
        let _ = stream.write_all(body).await;
        let mut answer = Vec::new();
        let _ = stream.read_to_end(&mut answer).await;
        let end = answer.windows(4).position(|four| four == b"\r\n\r\n").expect("a head");
        let body = answer.split_off(end + 4);
        let head = String::from_utf8(answer).unwrap();
        let status = head.split(' ').nth(1).unwrap().parse().unwrap();
        Heard { status, head, body }
    }
}

/// Opens a connection from the loopback address `ip` to the server `to`.
pub(crate) async fn connect(ip: &str, to: SocketAddr) -> TcpStream {
    let socket = TcpSocket::new_v4().unwrap();
    socket.bind(SocketAddr::new(ip.parse().unwrap(), 0)).unwrap();
    socket.connect(to).await.unwrap()
}

/// Returns what [`Client::ask`] gets when a request of the 2.x or 3.x API succeeds with `data`.
pub(crate) fn success(data: impl Into<Value>) -> (u16, Value) {
    (200, json!({"code": 0, "message": "success", "data": data.into()}))
}
