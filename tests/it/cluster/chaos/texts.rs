//! The writers, readers and listeners of configurations in a round. They move between the members at random, and after
//! every failure.

use std::collections::BTreeSet;
use std::convert::Infallible;
use std::io::ErrorKind;
use std::net::SocketAddr;
use std::thread::{self, JoinHandle, sleep};
use std::time::Duration;

use fastrand::Rng;
use serde_json::{Value, json};
use tokio::time::timeout;

use super::grpc::{connect, request, spawn};
use super::history::{KEYS, Kind, TEXTS, Text, now};
use super::record::{Turn, record};
use super::{BEAT, REQUEST_TIMEOUT};
use crate::client::{Answer, Client, form};
use crate::grpc::client::Client as GrpcClient;
use crate::grpc::configurations::md5;
use crate::requests::{FORM, Requests};

const CONFIGS: &str = "/v1/cs/configs";
/// A long poll asks for this time, which is the shortest that a node grants.
const POLL: Duration = Duration::from_secs(10);
/// The clients pause for up to this time between two requests.
const PAUSE: Duration = Duration::from_millis(400);
/// The error code of Nacos for a configuration that doesn't exist.
const NOT_FOUND: u32 = 300;

/// Starts two writers, and for each member a reader and a listener of each transport that begin there.
pub(super) fn start(members: [SocketAddr; 3], rng: &mut Rng) -> Vec<JoinHandle<()>> {
    let mut new = |member: usize| Wanderer { members, member, rng: rng.fork() };
    let (over_http, over_grpc) = (new(0), new(1));
    let mut threads = vec![thread::spawn(|| over_http.write()), spawn(over_grpc.write_over_grpc())];
    for member in 0..3 {
        let (reader, poller, listener) = (new(member), new(member), new(member));
        threads.push(thread::spawn(|| reader.read()));
        threads.push(thread::spawn(|| poller.poll()));
        threads.push(spawn(listener.listen()));
    }
    threads
}

fn name(key: usize) -> String {
    format!("key-{key}")
}

fn text_of(content: &str) -> Text {
    TEXTS.iter().position(|text| *text == content).expect("a text that was published")
}

fn md5_of(text: Text) -> String {
    if text == 0 { String::new() } else { md5(TEXTS[text]) }
}

/// A client that knows all members, and uses one at a time.
struct Wanderer {
    members: [SocketAddr; 3],
    member: usize,
    rng: Rng,
}

impl Wanderer {
    /// Goes to another member if the client `has_failed`, and otherwise now and then. Returns whether it did.
    fn wander(&mut self, has_failed: bool) -> bool {
        let moves = has_failed || self.rng.u8(..4) == 0;
        if moves {
            self.member = (self.member + self.rng.usize(1..3)) % 3;
        }
        moves
    }

    fn pause(&mut self) -> Duration {
        PAUSE.mul_f64(self.rng.f64())
    }

    fn about_key(&self, method: &str, key: usize, more: &str) -> std::io::Result<Answer> {
        let target = format!("{CONFIGS}?group=G&dataId={}{more}", name(key));
        Client::with_timeout(self.members[self.member], REQUEST_TIMEOUT).exchange(method, &target, &[], None)
    }

    /// Returns the text of a key, and whether it is marked as stale.
    fn text_at(&self, key: usize) -> Option<(Text, bool)> {
        let answer = self.about_key("GET", key, "").ok()?;
        let text = match answer.status {
            200 => text_of(&answer.text()),
            404 => 0,
            _ => return None,
        };
        // Only a current member may say "not found", so no mark excuses that answer.
        Some((text, text != 0 && answer.header("Nacre-Stale").is_some()))
    }

    fn wrote(&self, key: usize, text: Text, began: i64, is_acknowledged: bool) {
        let kind = if is_acknowledged { Kind::Write } else { Kind::Undecided };
        record().texts.add(key, kind, text, self.member, began);
    }

    fn write(mut self) {
        loop {
            sleep(self.pause());
            let Some(_turn) = Turn::take() else { continue };
            let (key, text, began) = (self.rng.usize(..KEYS), self.rng.usize(..TEXTS.len()), now());
            let answer = match TEXTS[text] {
                "" => self.about_key("DELETE", key, ""),
                content => self.about_key("POST", key, &format!("&content={content}")),
            };
            let is_acknowledged = answer.as_ref().is_ok_and(|answer| answer.status == 200 && answer.text() == "true");
            if !answer.is_err_and(|error| error.kind() == ErrorKind::ConnectionRefused) {
                self.wrote(key, text, began, is_acknowledged);
            }
            self.wander(!is_acknowledged);
        }
    }

    fn read(mut self) {
        loop {
            sleep(self.pause() / 2);
            let (key, began) = (self.rng.usize(..KEYS), now());
            let found = self.text_at(key);
            match found {
                Some((text, false)) => record().texts.add(key, Kind::Read, text, self.member, began),
                Some((_, true)) => record().texts.stale_reads += 1,
                None => {}
            }
            self.wander(found.is_none());
        }
    }

    /// Listens by long polls. Like the clients of Nacos, it reads a changed key from the member that has named it, and
    /// takes no notice of the header `Nacre-Stale`.
    fn poll(mut self) {
        let listener = format!("long poll {}", self.member);
        let timeout = POLL.as_millis().to_string();
        let headers = [("Content-Type", FORM), ("Long-Pulling-Timeout", &timeout)];
        loop {
            let held = record().texts.held(&listener);
            let list = (0..KEYS).map(|key| format!("{}\u{2}G\u{2}{}\u{1}", name(key), md5_of(held[key])));
            let body = form(&[("Listening-Configs", &list.collect::<String>())]);
            let mut client = Client::with_timeout(self.members[self.member], POLL + REQUEST_TIMEOUT);
            let answer = client.exchange("POST", &format!("{CONFIGS}/listener"), &headers, Some(body.as_bytes()));
            let changed = answer.ok().filter(|answer| answer.status == 200).map(|answer| answer.text());
            for key in (0..KEYS).filter(|key| changed.as_ref().is_some_and(|names| names.contains(&name(*key)))) {
                if let Some((text, _)) = self.text_at(key) {
                    record().texts.take(&listener, key, text, self.member);
                }
            }
            self.wander(changed.is_none());
            sleep(self.pause());
        }
    }

    async fn connect(&mut self) -> GrpcClient {
        loop {
            tokio::time::sleep(self.pause()).await;
            if let Ok(Some(client)) = timeout(REQUEST_TIMEOUT, connect(self.members[self.member])).await {
                return client;
            }
            self.wander(true);
        }
    }

    async fn write_over_grpc(mut self) {
        let mut client = self.connect().await;
        loop {
            tokio::time::sleep(self.pause()).await;
            let Some(turn) = Turn::take() else { continue };
            let (key, text, began) = (self.rng.usize(..KEYS), self.rng.usize(..TEXTS.len()), now());
            let kind = if text == 0 { "ConfigRemoveRequest" } else { "ConfigPublishRequest" };
            let content = json!({"dataId": name(key), "group": "G", "content": TEXTS[text]});
            let is_acknowledged = request(&mut client, kind, content).await.is_some();
            self.wrote(key, text, began, is_acknowledged);
            drop(turn);
            if self.wander(!is_acknowledged) {
                client = self.connect().await;
            }
        }
    }

    /// Listens over gRPC. Like the Java client, it repeats a failed query at the next member, before it listens there.
    async fn listen(mut self) {
        let (listener, mut due) = (format!("gRPC listener {}", self.member), BTreeSet::new());
        loop {
            let mut client = self.connect().await;
            client.add_header("notify", "true");
            let member = self.member;
            self.follow(&mut client, &listener, &mut due).await;
            self.wander(self.member == member);
        }
    }

    /// Reads the keys that are `due`, and waits for further changes, until the client fails or moves on.
    async fn follow(
        &mut self,
        client: &mut GrpcClient,
        listener: &str,
        due: &mut BTreeSet<usize>,
    ) -> Option<Infallible> {
        loop {
            while let Some(key) = due.first().copied() {
                let query = client.try_request("ConfigQueryRequest", json!({"dataId": name(key), "group": "G"}));
                let (kind, answer) = timeout(REQUEST_TIMEOUT, query).await.ok()?.ok()?;
                let is_missing = kind == "ConfigQueryResponse" && answer["errorCode"] == NOT_FOUND;
                let text = if is_missing { 0 } else { text_of(answer["content"].as_str()?) };
                record().texts.take(listener, key, text, self.member);
                due.remove(&key);
            }
            let held = record().texts.held(listener);
            let context = |key: usize| json!({"dataId": name(key), "group": "G", "md5": md5_of(held[key])});
            let content = json!({"listen": true, "configListenContexts": (0..KEYS).map(context).collect::<Value>()});
            let changed = request(client, "ConfigBatchListenRequest", content).await?["changedConfigs"].to_string();
            due.extend((0..KEYS).filter(|key| changed.contains(&name(*key))));
            // The client doesn't poll. If a notification is lost, it keeps its old text, and the round reports that.
            while due.is_empty() {
                match timeout(BEAT, client.receive()).await.map(|received| received.map(|(kind, _)| kind)) {
                    Ok(kind) if kind.as_ref()? == "ConfigChangeNotifyRequest" => break,
                    Ok(kind) if kind.as_ref()? == "ConnectResetRequest" => return None,
                    Ok(_) => {}
                    Err(_) => drop(request(client, "HealthCheckRequest", json!({})).await?),
                }
            }
            if !due.is_empty() && self.wander(false) {
                return None;
            }
        }
    }
}
