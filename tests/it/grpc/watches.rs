//! Clients that watch which services or configurations match a pattern (`spec/grpc.md` 7).
//!
//! No test waits to see that nothing comes. It makes a further change, and checks that this is the next event.

mod limits;
mod moves;

use std::collections::HashMap;
use std::net::SocketAddr;

use serde_json::{Value, json};

use super::Node;
use super::client::Client;
use super::rights::start;
use crate::auth::PROPERTIES;
use crate::requests::Requests;

/// What is watched. Most tests run for both kinds.
#[derive(Clone, Copy, PartialEq)]
enum Kind {
    Services,
    Configurations,
}

const KINDS: [Kind; 2] = [Kind::Services, Kind::Configurations];

impl Kind {
    fn choose<T>(self, of_services: T, of_configurations: T) -> T {
        if self == Kind::Services { of_services } else { of_configurations }
    }

    /// Returns the key by which clients know `name` in the group `G`.
    fn key(self, name: &str) -> String {
        self.choose(format!("public@@G@@{name}"), format!("{name}+G+public"))
    }

    /// Returns the HTTP target that creates or removes `name` in the group `G`.
    fn target(self, name: &str) -> String {
        let metadata = "metadata=preserved.heart.beat.timeout=900000,preserved.ip.delete.timeout=900000";
        self.choose(
            format!("/v1/ns/instance?serviceName=G@@{name}&ip=127.0.0.2&port=1&{metadata}"),
            format!("/v1/cs/configs?group=G&dataId={name}&content=1"),
        )
    }

    fn change(self, server: SocketAddr, method: &str, name: &str) {
        let target = self.target(name);
        crate::wait::wait_until(std::time::Duration::from_secs(60), &target, || server.try_change(method, &target));
    }

    fn create(self, server: SocketAddr, name: &str) {
        self.change(server, "POST", name);
    }

    fn remove(self, server: SocketAddr, name: &str) {
        self.change(server, "DELETE", name);
    }
}

/// A connection that watches one kind.
struct Watcher {
    client: Client,
    kind: Kind,
    /// The latest notice about each name or pattern, without its id.
    latest: HashMap<String, Value>,
}

impl Watcher {
    async fn connect(port: u16, kind: Kind) -> Self {
        Self { client: Client::connect_lively(port).await, kind, latest: HashMap::new() }
    }

    /// Sends a request, and returns the error code of its answer. That answer never has the general type for errors.
    async fn ask(&mut self, request: Value) -> i64 {
        let prefix = self.kind.choose("NamingFuzzyWatch", "ConfigFuzzyWatch");
        let (kind, answer) = self.client.request(&format!("{prefix}Request"), request).await;
        assert_eq!(kind, format!("{prefix}Response"), "{answer}");
        answer["errorCode"].as_i64().unwrap()
    }

    /// Begins a watch as a client does that has never had it.
    async fn begin(&mut self, pattern: &str) -> i64 {
        self.latest.remove(pattern);
        self.ask(json!({"groupKeyPattern": pattern, "watchType": "WATCH", "initializing": true})).await
    }

    /// Repeats a watch as a client does that has these names.
    async fn resume(&mut self, pattern: &str, names: &[&str]) -> i64 {
        let keys: Vec<String> = names.iter().map(|name| self.kind.key(name)).collect();
        let request =
            json!({"groupKeyPattern": pattern, "watchType": "WATCH", "initializing": false, "receivedGroupKeys": keys});
        self.ask(request).await
    }

    async fn cancel(&mut self, pattern: &str) {
        assert_eq!(self.ask(json!({"groupKeyPattern": pattern, "watchType": "CANCEL_WATCH"})).await, 0);
    }

    /// Returns the next notice. As a real client does, it drops one that is repeated because its answer was late.
    async fn notice(&mut self) -> (String, Value) {
        loop {
            // A node holds back the removal of a service for 15 s.
            let (kind, mut notice) =
                self.client.next_within(std::time::Duration::from_secs(90)).await.expect("a notice");
            notice["requestId"].take();
            let subject = ["groupKeyPattern", "serviceKey", "groupKey"].iter().find_map(|field| notice[field].as_str());
            let Some(subject) = subject else { continue };
            if self.latest.insert(subject.to_owned(), notice.clone()).as_ref() != Some(&notice) || !self.client.answers
            {
                return (kind, notice);
            }
        }
    }

    fn name_in(&self, message: &Value) -> String {
        let key = message[self.kind.choose("serviceKey", "groupKey")].as_str().unwrap();
        self.kind.choose(key.strip_prefix("public@@G@@"), key.strip_suffix("+G+public")).unwrap().to_owned()
    }

    /// Returns the first names of a watch that has begun, in order.
    async fn first_names(&mut self, pattern: &str) -> Vec<String> {
        let mut names = Vec::new();
        loop {
            let (kind, notice) = self.notice().await;
            assert_eq!(kind, self.kind.choose("NamingFuzzyWatchSyncRequest", "ConfigFuzzyWatchSyncRequest"));
            assert_eq!(notice["groupKeyPattern"], pattern);
            if notice["syncType"] == "FINISH_FUZZY_WATCH_INIT_NOTIFY" {
                names.sort();
                return names;
            }
            assert_eq!(notice["syncType"], "FUZZY_WATCH_INIT_NOTIFY");
            for context in notice["contexts"].as_array().unwrap() {
                assert_eq!(context["changedType"], self.kind.choose("ADD_SERVICE", "ADD_CONFIG"));
                names.push(self.name_in(context));
            }
        }
    }

    async fn watch(&mut self, pattern: &str) -> Vec<String> {
        assert_eq!(self.begin(pattern).await, 0, "{pattern}");
        self.first_names(pattern).await
    }

    /// Returns the next change as `+name` or `-name`.
    async fn event(&mut self) -> String {
        let (kind, notice) = self.notice().await;
        assert_eq!(kind, format!("{}FuzzyWatchChangeNotifyRequest", self.kind.choose("Naming", "Config")));
        let change = notice[self.kind.choose("changedType", "changeType")].as_str().unwrap();
        let sign = match change.strip_suffix(self.kind.choose("_SERVICE", "_CONFIG")) {
            Some("ADD") => '+',
            Some("DELETE") => '-',
            _ => panic!("{notice}"),
        };
        format!("{sign}{}", self.name_in(&notice))
    }

    /// Returns the next two changes, the additions first.
    async fn two_events(&mut self) -> [String; 2] {
        let mut events = [self.event().await, self.event().await];
        events.sort();
        events
    }

    /// Waits until the node has taken the answers so far. A new watch gets its turn only after them.
    async fn flush(&mut self) {
        assert_eq!(self.watch("flush>>*>>*").await, [""; 0]);
    }
}

const ALL: &str = "public>>G>>*";

#[tokio::test(flavor = "multi_thread")]
async fn a_watcher_hears_of_names_that_come_and_go_until_it_cancels() {
    let node = Node::start();
    let address = node.server.address();
    for kind in KINDS {
        let mut watcher = Watcher::connect(node.port, kind).await;
        ["a1", "b1"].iter().for_each(|name| kind.create(address, name));
        assert_eq!(watcher.watch("public>>G>>a*").await, ["a1"]);
        assert_eq!(watcher.watch("public>>*>>*z").await, [""; 0]);
        ["a1", "b2", "a2"].iter().for_each(|name| kind.create(address, name));
        assert_eq!(watcher.event().await, "+a2");
        kind.remove(address, "a1");
        assert_eq!(watcher.event().await, "-a1");
        kind.create(address, "a1");
        assert_eq!(watcher.event().await, "+a1");
        watcher.cancel("public>>G>>a*").await;
        ["a3", "z"].iter().for_each(|name| kind.create(address, name));
        assert_eq!(watcher.event().await, "+z");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn patterns_mean_what_they_mean_to_clients() {
    let node = Node::start();
    let cases: [(&str, &[&str]); 10] = [
        ("public>>G>>ab", &["ab"]),
        ("public>>G*>>ab*", &["ab", "abc"]),
        ("public>>*G>>*ab", &["ab", "cab"]),
        ("public>>*>>*b*", &["ab", "abc", "cab"]),
        ("public>>*G*>>*a*c", &[]),
        ("public>>G>>a*b*", &["ab", "abc"]),
        ("public>>G>>a*c", &[]),
        ("public>>G>>.*", &[]),
        ("public>>H>>*", &[]),
        ("other>>*>>*", &[]),
    ];
    for kind in KINDS {
        ["ab", "abc", "cab"].iter().for_each(|name| kind.create(node.server.address(), name));
        let mut watcher = Watcher::connect(node.port, kind).await;
        for (pattern, names) in cases {
            assert_eq!(watcher.watch(pattern).await, names, "{pattern}");
        }
        let long = format!("public>>G>>{}", "a".repeat(1024));
        for pattern in ["", "public>>G", "public>>>>a", "public>>G>>a>>b", &long] {
            assert_eq!(watcher.begin(pattern).await, 400, "{pattern}");
            watcher.cancel(pattern).await;
        }
        assert_eq!(watcher.ask(json!({"groupKeyPattern": ALL, "watchType": "LOOK"})).await, 400);
    }
    node.server.wait_for_output("a * only works at the start or end");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_service_counts_while_it_has_an_instance() {
    let node = Node::start();
    node.http("POST", "service?serviceName=G@@empty");
    let mut watcher = Watcher::connect(node.port, Kind::Services).await;
    assert_eq!(watcher.watch(ALL).await, [""; 0]);
    let mut provider = Client::connect_lively(node.port).await;
    let instances = [1, 2, 3].map(|port| json!({"ip": "127.0.0.2", "port": port}));
    provider.register_batch("s", &instances).await;
    assert_eq!(watcher.event().await, "+s");
    provider.register_batch("s", &instances[..1]).await;
    provider.register("odd@@name", "127.0.0.2").await;
    provider.register("t", "127.0.0.2").await;
    assert_eq!(watcher.event().await, "+t");
    provider.register_batch("s", &[]).await;
    assert_eq!(watcher.event().await, "-s");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_notice_without_an_answer_is_repeated_with_the_latest_state() {
    let (node, kind) = (Node::start(), Kind::Configurations);
    let (mut deaf, mut other) = (Watcher::connect(node.port, kind).await, Watcher::connect(node.port, kind).await);
    deaf.watch(ALL).await;
    other.watch(ALL).await;
    deaf.client.answers = false;
    kind.create(node.server.address(), "a");
    assert_eq!([deaf.event().await, other.event().await], ["+a", "+a"]);
    kind.create(node.server.address(), "b");
    assert_eq!(other.event().await, "+b");
    assert_eq!(deaf.event().await, "+a");
    kind.remove(node.server.address(), "a");
    deaf.client.answers = true;
    while deaf.event().await != "-a" {}
}

#[tokio::test(flavor = "multi_thread")]
async fn a_repeated_request_repairs_what_the_client_has() {
    let node = Node::start();
    for kind in KINDS {
        ["a", "b"].iter().for_each(|name| kind.create(node.server.address(), name));
        let mut watcher = Watcher::connect(node.port, kind).await;
        watcher.watch(ALL).await;
        watcher.flush().await;
        assert_eq!(watcher.resume(ALL, &["a", "c"]).await, 0);
        assert_eq!(watcher.two_events().await, ["+b", "-c"]);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_watcher_hears_only_of_names_that_it_may_read_at_the_time() {
    let (site, port) = start("");
    for kind in KINDS {
        let (user, module) = kind.choose(("u", "naming"), ("v", "config"));
        let token = site.user(user, "pw", &[(&format!(":G:{module}/a*"), "r"), (&format!(":G:{module}/z*"), "r")]);
        let right = |prefix| format!("/v1/auth/permissions?role={user}&resource=:G:{module}/{prefix}*&action=r");
        ["a1", "b1"].iter().for_each(|name| drop(site.manage("POST", &kind.target(name))));
        let mut watcher = Watcher::connect(port, kind).await;
        assert_eq!(watcher.begin(ALL).await, 403);
        watcher.client.log_in(&token);
        assert_eq!(watcher.watch(ALL).await, ["a1"]);
        watcher.flush().await;
        // A made-up name must not show whether it exists.
        assert_eq!(watcher.resume(ALL, &["a1", "c1"]).await, 0);
        // Nor do such names take room.
        let unreadable: Vec<String> = (0..5_000).map(|number| format!("c{number}")).collect();
        let names: Vec<&str> = ["a1"].into_iter().chain(unreadable.iter().map(String::as_str)).collect();
        assert_eq!(watcher.resume(ALL, &names).await, 0);

        site.manage("DELETE", &right("a"));
        site.manage("DELETE", &kind.target("a1"));
        ["a2", "b2", "z1"].iter().for_each(|name| drop(site.manage("POST", &kind.target(name))));
        assert_eq!(watcher.event().await, "+z1");
        site.manage("POST", &right("a"));
        assert_eq!(watcher.two_events().await, ["+a2", "-a1"]);

        site.manage("PUT", &format!("/v1/auth/users?username={user}&newPassword=other"));
        site.manage("POST", &kind.target("z2"));
        site.manage("DELETE", &kind.target("z2"));
        site.manage("POST", &kind.target("z3"));
        watcher.client.log_in(&site.log_in(user, "other"));
        watcher.cancel("flush>>*>>*").await;
        assert_eq!(watcher.event().await, "+z3");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn watchers_connect_again_when_logins_are_switched_on() {
    let node = Node::start_with(&PROPERTIES.replace("auth.enabled=true", "auth.enabled=false"));
    let mut watcher = Watcher::connect(node.port, Kind::Configurations).await;
    watcher.watch(ALL).await;
    node.server.reconfigure(PROPERTIES);
    assert!(!watcher.client.stream_end().await);
}

#[tokio::test]
async fn requests_for_locks_and_ai_tools_are_refused_with_the_reason() {
    let node = Node::start();
    let mut client = Client::connect(node.port).await;
    for (kind, lack) in [
        ("LockOperationRequest", "nacre has no distributed locks"),
        ("QueryMcpServerRequest", "nacre has no registry for AI tools"),
        ("ReleaseAgentCardRequest", "nacre has no registry for AI tools"),
        ("BatchAgentEndpointRequest", "nacre has no registry for AI tools"),
        ("QueryPromptRequest", "nacre has no registry for AI tools"),
    ] {
        let (_, answer) = client.request(kind, json!({})).await;
        assert!(answer["errorCode"] == 302 && answer["message"].as_str().unwrap().starts_with(lack), "{answer}");
    }
}
