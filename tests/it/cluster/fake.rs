//! A simulated Nacos 1.4.8 node. It gives the same answers as a real one (`spec/distro.md`, `spec/members.md`) and
//! keeps every request that it receives.

use std::collections::BTreeMap;
use std::io::{BufReader, Read, Write};
use std::net::{Shutdown, SocketAddr, TcpListener, TcpStream};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::thread::{self, JoinHandle};
use std::time::Duration;

use serde_json::{Value, json};

use crate::client::Answer;
use crate::clock::now_ms;
use crate::receiver::ReceivedRequest;
use crate::requests::Requests;
use crate::server::free_port;
use crate::wait::wait_for_ok;

const KEY: &str = "com.alibaba.nacos.naming.iplist.ephemeral.public##DEFAULT_GROUP@@";
const MAX_REQUEST: u64 = 16 << 20;

/// The key of a service in the default group.
pub(crate) fn key(service: &str) -> String {
    format!("{KEY}{service}")
}

struct State {
    address: SocketAddr,
    seen: Mutex<Vec<ReceivedRequest>>,
    /// The instance lists of this node by key.
    lists: Mutex<BTreeMap<String, Value>>,
    /// The health of instances as this node reports it, by the keys of `instance/statuses`.
    statuses: Mutex<BTreeMap<String, Vec<String>>>,
    stop: AtomicBool,
    open: Mutex<Vec<TcpStream>>,
}

pub(crate) struct Fake {
    state: Arc<State>,
    listening: Option<JoinHandle<()>>,
}

impl Fake {
    /// Creates a node that doesn't accept connections yet.
    pub(crate) fn new() -> Self {
        let state = State {
            address: SocketAddr::from(([127, 0, 0, 1], free_port())),
            seen: Mutex::default(),
            lists: Mutex::default(),
            statuses: Mutex::default(),
            stop: AtomicBool::new(false),
            open: Mutex::default(),
        };
        Self { state: Arc::new(state), listening: None }
    }

    pub(crate) fn address(&self) -> SocketAddr {
        self.state.address
    }

    pub(crate) fn listen(&mut self) {
        let listener = TcpListener::bind(self.address()).expect("a free port");
        self.state.stop.store(false, Ordering::SeqCst);
        let state = self.state.clone();
        self.listening = Some(thread::spawn(move || {
            for stream in listener.incoming() {
                if state.stop.load(Ordering::SeqCst) {
                    return;
                }
                let Ok(stream) = stream else { continue };
                state.open.lock().expect("a lock").push(stream.try_clone().expect("a handle"));
                let state = state.clone();
                thread::spawn(move || state.serve(stream));
            }
        }));
    }

    /// Stops accepting connections and closes the open ones.
    pub(crate) fn stop(&mut self) {
        let Some(listening) = self.listening.take() else { return };
        self.state.stop.store(true, Ordering::SeqCst);
        // This connection wakes the thread that waits for one.
        drop(TcpStream::connect(self.address()));
        listening.join().expect("the listener does not panic");
        for stream in self.state.open.lock().expect("a lock").drain(..) {
            // The other side may have closed the connection already.
            let _ = stream.shutdown(Shutdown::Both);
        }
    }

    /// Replaces the node's instances of a service.
    pub(crate) fn hold(&self, service: &str, instances: &[Value]) {
        self.state.lists.lock().expect("a lock").insert(key(service), datum(service, instances));
    }

    /// Sets the health that the node reports for the instances of a service. The format is `ip:port_true`.
    pub(crate) fn say_health(&self, service: &str, health: &[&str]) {
        let health = health.iter().map(|one| (*one).to_owned()).collect();
        self.state.statuses.lock().expect("a lock").insert(format!("public##DEFAULT_GROUP@@{service}"), health);
    }

    /// All requests received so far.
    pub(crate) fn seen(&self) -> Vec<ReceivedRequest> {
        self.state.seen.lock().expect("a lock").clone()
    }

    /// The received requests with this method and path.
    pub(crate) fn seen_at(&self, method: &str, path: &str) -> Vec<ReceivedRequest> {
        self.seen().into_iter().filter(|seen| seen.method == method && seen.path() == path).collect()
    }

    /// Waits for a request with this method and path for which `wanted` is true.
    pub(crate) fn wait_for(
        &self,
        limit: Duration,
        method: &str,
        path: &str,
        wanted: impl Fn(&ReceivedRequest) -> bool,
    ) -> ReceivedRequest {
        wait_for_ok(limit, &format!("{method} {path}"), || {
            self.seen_at(method, path).into_iter().find(|seen| wanted(seen)).ok_or_else(|| {
                let all: Vec<_> = self.seen().iter().map(|seen| format!("{} {}", seen.method, seen.target)).collect();
                format!("{all:#?}")
            })
        })
    }

    /// The node's description of itself.
    pub(crate) fn member(&self) -> Value {
        self.state.member()
    }

    /// Reports to `server` that this node is up. Real nodes do this every 2 s.
    pub(crate) fn report_to(&self, server: SocketAddr) -> Answer {
        let body = self.member().to_string();
        server.exchange("POST", "/v1/core/cluster/report", &REPORT_HEADERS, Some(body.as_bytes())).expect("an answer")
    }
}

impl Drop for Fake {
    fn drop(&mut self) {
        if !thread::panicking() {
            self.stop();
        }
    }
}

/// The headers of a report (section 4 of `spec/members.md`).
pub(crate) const REPORT_HEADERS: [(&str, &str); 5] = [
    ("Accept-Charset", "UTF-8"),
    ("Accept-Encoding", "gzip"),
    ("Content-Type", "application/json;charset=UTF-8"),
    ("Nacos-Server", "1.4.8"),
    ("User-Agent", "Apache-HttpAsyncClient/4.1.3 (Java/17.0.15)"),
];
/// The headers of a push (section 6 of `spec/distro.md`). They claim that the body is compressed, but it isn't.
pub(crate) const PUSH_HEADERS: [(&str, &str); 7] = [
    ("Accept-Charset", "UTF-8"),
    ("Accept-Encoding", "gzip,deflate,sdch"),
    ("Client-Version", "1.4.8"),
    ("Connection", "Keep-Alive"),
    ("Content-Encoding", "gzip"),
    ("Content-Type", "application/json;charset=UTF-8"),
    ("User-Agent", "Nacos-Server:1.4.8"),
];
/// The headers of a checksum (section 7 of `spec/distro.md`).
pub(crate) const CHECKSUM_HEADERS: [(&str, &str); 6] = [
    ("Accept-Charset", "UTF-8"),
    ("Accept-Encoding", "gzip"),
    ("Client-Version", "1.4.8"),
    ("Connection", "Keep-Alive"),
    ("Content-Type", "application/json;charset=UTF-8"),
    ("User-Agent", "Nacos-Server:1.4.8"),
];
/// The headers of a request for data (section 8 of `spec/distro.md`). It is a GET with a body, and its agent isn't that
/// of a server.
pub(crate) const FETCH_HEADERS: [(&str, &str); 5] = [
    ("Accept-Charset", "UTF-8"),
    ("Accept-Encoding", "gzip"),
    ("Content-Type", "application/json;charset=UTF-8"),
    ("Connection", "Keep-Alive"),
    ("User-Agent", "Apache-HttpClient/4.5.14 (Java/17.0.15)"),
];

/// An instance in the format of Nacos (section 3 of `spec/distro.md`).
pub(crate) fn instance(service: &str, ip: &str, port: u16) -> Value {
    json!({
        "instanceId": format!("{ip}#{port}#DEFAULT#DEFAULT_GROUP@@{service}"), "ip": ip, "port": port, "weight": 1.0,
        "healthy": true, "enabled": true, "ephemeral": true, "clusterName": "DEFAULT",
        "serviceName": format!("DEFAULT_GROUP@@{service}"), "metadata": {}, "lastBeat": now_ms(), "marked": false,
        "app": "DEFAULT", "instanceHeartBeatInterval": 5000, "instanceIdGenerator": "simple",
        "instanceHeartBeatTimeOut": 15000, "ipDeleteTimeout": 30000
    })
}

pub(crate) fn datum(service: &str, instances: &[Value]) -> Value {
    json!({"key": key(service), "value": {"instanceList": instances}, "timestamp": 1})
}

impl State {
    fn member(&self) -> Value {
        let port = self.address.port();
        let raft = format!("127.0.0.1:{}", port - 1000);
        json!({
            "ip": "127.0.0.1", "port": port, "state": "UP",
            "extendInfo": {
                "lastRefreshTime": now_ms(),
                "raftMetaData": {"metaDataMap": {"naming_persistent_service": {
                    "leader": raft, "raftGroupMember": [raft], "term": 1
                }}},
                "raftPort": (port - 1000).to_string(), "version": "1.4.8"
            },
            "address": self.address.to_string(), "failAccessCnt": 0
        })
    }

    fn serve(&self, stream: TcpStream) {
        let mut out = stream.try_clone().expect("a handle");
        let mut stream = BufReader::new(stream.take(MAX_REQUEST));
        while let Some(seen) = ReceivedRequest::read(&mut stream) {
            let answer = self.answer(&seen);
            self.seen.lock().expect("a lock").push(seen);
            if out.write_all(&answer).is_err() {
                return;
            }
            stream.get_mut().set_limit(MAX_REQUEST);
        }
    }

    fn answer(&self, seen: &ReceivedRequest) -> Vec<u8> {
        let lists = || self.lists.lock().expect("a lock").clone();
        let given = || serde_json::from_slice::<Value>(&seen.body).ok();
        let empty = "caused: receive empty entity!;";
        match (seen.method.as_str(), seen.path()) {
            ("POST", "/nacos/v1/core/cluster/report") => {
                chunked("application/json", &json!({"code": 200, "message": null, "data": "true"}))
            }
            ("GET", "/nacos/v1/core/cluster/self") => {
                chunked("application/json", &json!({"code": 200, "message": null, "data": self.member()}))
            }
            ("PUT", "/nacos/v1/ns/distro/datum") => match given().as_ref().and_then(Value::as_object) {
                Some(map) if !map.is_empty() => plain(200, "ok"),
                Some(_) => plain(500, empty),
                None => plain(500, "caused: JSON parse error: it is none;"),
            },
            ("PUT", "/nacos/v1/ns/distro/checksum") if seen.parameter("source").is_some() && given().is_some() => {
                plain(200, "ok")
            }
            ("GET", "/nacos/v1/ns/distro/datum") => {
                let keys = given().and_then(|body| body["keys"].as_str().map(str::to_owned)).unwrap_or_default();
                let lists = lists();
                let wanted: BTreeMap<_, _> =
                    lists.iter().filter(|(key, _)| keys.split(',').any(|one| one == *key)).collect();
                chunked("application/octet-stream", &json!(wanted))
            }
            ("GET", "/nacos/v1/ns/distro/datums") => chunked("application/octet-stream", &json!(lists())),
            ("POST", "/nacos/v1/ns/service/status") => plain(200, "ok"),
            ("GET", "/nacos/v1/ns/instance/statuses") => {
                let known = self.statuses.lock().expect("a lock").clone();
                let ips = seen.parameter("key").and_then(|key| known.get(&key).cloned());
                match ips {
                    Some(ips) => chunked("application/json;charset=UTF-8", &json!({"ips": ips})),
                    None => plain(500, "caused: service: it not found.;"),
                }
            }
            ("PUT", "/nacos/v1/ns/instance/beat") => {
                let answer = json!({"clientBeatInterval": 5000, "code": 10200, "lightBeatEnabled": true});
                chunked("application/json;charset=UTF-8", &answer)
            }
            ("POST" | "PUT" | "DELETE", "/nacos/v1/ns/instance") => plain(200, "ok"),
            (method, path) => plain(501, &format!("no such api:{method}:{path}")),
        }
    }
}

/// The paths that Nacos nodes have. They can't handle requests to other ones.
pub(crate) const KNOWN_PATHS: [&str; 9] = [
    "/nacos/v1/core/cluster/report",
    "/nacos/v1/core/cluster/self",
    "/nacos/v1/ns/distro/datum",
    "/nacos/v1/ns/distro/datums",
    "/nacos/v1/ns/distro/checksum",
    "/nacos/v1/ns/service/status",
    "/nacos/v1/ns/instance/statuses",
    "/nacos/v1/ns/instance/beat",
    "/nacos/v1/ns/instance",
];

fn plain(status: u16, body: &str) -> Vec<u8> {
    let length = body.len();
    format!("HTTP/1.1 {status} \r\nContent-Type: text/plain;charset=UTF-8\r\nContent-Length: {length}\r\nDate: x\r\nKeep-Alive: timeout=60\r\nConnection: keep-alive\r\n\r\n{body}").into_bytes()
}

fn chunked(kind: &str, body: &Value) -> Vec<u8> {
    let mut answer =
        format!("HTTP/1.1 200 \r\nContent-Type: {kind}\r\nTransfer-Encoding: chunked\r\n\r\n").into_bytes();
    for piece in body.to_string().as_bytes().chunks(4_096) {
        answer.extend_from_slice(format!("{:x}\r\n", piece.len()).as_bytes());
        answer.extend_from_slice(piece);
        answer.extend_from_slice(b"\r\n");
    }
    answer.extend_from_slice(b"0\r\n\r\n");
    answer
}
