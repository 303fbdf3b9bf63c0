//! Tests a nacre node in a cluster with a Nacos 1.4.8 node. There is one test for each of the seven points in section
//! 16 of `spec/distro.md`, and one for clients that use gRPC. Nacos must understand everything that nacre sends, and
//! nacre must accept everything that Nacos sends.

use std::net::SocketAddr;
use std::time::Duration;

use serde_json::{Value, json};

use super::fake::{
    CHECKSUM_HEADERS, FETCH_HEADERS, Fake, KNOWN_PATHS, PUSH_HEADERS, REPORT_HEADERS, datum, instance, key,
};
use super::trio::{healthy, owned_by, serves, states};
use crate::client::{Answer, form};
use crate::clock::now_ms;
use crate::grpc::client::Client as GrpcClient;
use crate::receiver::ReceivedRequest;
use crate::requests::{Pairs, Requests};
use crate::server::{Server, free_port, name_members};
use crate::wait::{wait_for_count, wait_for_value, wait_until};

const SOON: Duration = Duration::from_secs(20);
const DATUM: &str = "/nacos/v1/ns/distro/datum";
const CHECKSUM: &str = "/nacos/v1/ns/distro/checksum";
const REPORT: &str = "/nacos/v1/core/cluster/report";
/// A service that the Nacos node has from the beginning.
const SEED: &str = "seed";

struct Mixed {
    server: Server,
    fake: Fake,
}

impl Mixed {
    /// Starts a nacre node and a simulated Nacos node that see each other.
    fn start() -> Self {
        Self::start_with(|_| {})
    }

    /// Like [`start`](Self::start), but calls `configure` before the nacre node starts.
    fn start_with(configure: impl FnOnce(&mut Server)) -> Self {
        let mut fake = Fake::new();
        fake.hold(SEED, &[instance(SEED, "10.8.0.1", 80)]);
        let mut server = Server::stopped(&["--ip", "127.0.0.1"], |_| {});
        name_members(&server, &[server.address(), fake.address()]);
        configure(&mut server);
        fake.listen();
        server.restart();
        let mixed = Self { server, fake };
        wait_until(SOON, "clients are served", || serves(mixed.at()).then_some(()).ok_or_else(|| mixed.server.log()));
        assert_eq!(mixed.fake.report_to(mixed.at()).status, 200);
        mixed.wait_state("UP");
        // The node has data of its own, so it already serves clients before it has loaded those of its peer.
        mixed.wait_listed(SEED, &[("10.8.0.1", true)]);
        mixed
    }

    fn at(&self) -> SocketAddr {
        self.server.address()
    }

    fn wait_state(&self, state: &str) {
        let wanted = (self.fake.address().to_string(), state.to_owned());
        wait_until(SOON, &format!("the Nacos node is {state}"), || {
            let seen = states(self.at()).unwrap_or_default();
            seen.contains(&wanted).then_some(()).ok_or_else(|| format!("{seen:?}"))
        });
    }

    fn name(&self, hint: &str, of_fake: bool) -> String {
        let fake_first = self.fake.address().to_string() < self.at().to_string();
        owned_by(usize::from(fake_first != of_fake), 2, hint)
    }

    /// The name of a service that the nacre node owns.
    fn own(&self, hint: &str) -> String {
        self.name(hint, false)
    }

    /// The name of a service that the Nacos node owns.
    fn others(&self, hint: &str) -> String {
        self.name(hint, true)
    }

    /// The health of all instances by address, as the nacre node lists them.
    fn health_of(&self, service: &str) -> Vec<(String, bool)> {
        let seen = self.server.instances(service).expect("an answer").expect("a list");
        seen.into_iter().map(|((ip, _), healthy)| (ip, healthy)).collect()
    }

    fn wait_listed(&self, service: &str, wanted: &[(&str, bool)]) {
        let wanted: Vec<_> = wanted.iter().map(|(ip, healthy)| ((*ip).to_owned(), *healthy)).collect();
        wait_for_value(SOON, service, wanted, || self.health_of(service));
    }

    /// The owner of a service as the nacre node sees it. `name` includes the group.
    fn owner_of(&self, name: &str) -> Value {
        self.server.fetch_json(&format!("/v1/ns/operator/distro/server?serviceName={name}"))["responsibleServer"].take()
    }

    /// Sends a request of the Nacos node with exactly these headers. `target` includes the context path.
    fn ask_as_peer(&self, method: &str, target: &str, headers: &Pairs<'_>, body: &[u8]) -> Answer {
        let target = target.strip_prefix("/nacos").expect("the context path");
        self.server.exchange(method, target, headers, (!body.is_empty()).then_some(body)).expect("an answer")
    }

    /// Like [`ask_as_peer`](Self::ask_as_peer), but the answer must be `ok`.
    #[track_caller]
    fn tell_as_peer(&self, method: &str, target: &str, headers: &Pairs<'_>, body: &[u8]) {
        assert_eq!(self.ask_as_peer(method, target, headers, body).expect_ok(target).text(), "ok");
    }

    fn push(&self, service: &str, instances: &[Value]) {
        let body = json!({key(service): datum(service, instances)}).to_string();
        self.tell_as_peer("PUT", DATUM, &PUSH_HEADERS, body.as_bytes());
    }

    /// Checks that Nacos understands all requests that it got. Every test calls this at its end.
    fn conclude(self) {
        for seen in self.fake.seen() {
            assert!(KNOWN_PATHS.contains(&seen.path()), "Nacos has no {} {}", seen.method, seen.target);
            if seen.path() == DATUM && seen.method == "PUT" {
                check_push(&seen);
            }
            if seen.path() == CHECKSUM {
                assert_eq!(seen.parameter("source"), Some(self.at().to_string()));
                assert_eq!(seen.header("Content-Encoding"), None);
            }
        }
    }
}

/// The name of a member of an instance, and whether a value has the type that Nacos expects there.
type Kind = (&'static str, fn(&Value) -> bool);

const MEMBERS: [Kind; 17] = [
    ("instanceId", Value::is_string),
    ("ip", Value::is_string),
    ("port", Value::is_u64),
    ("weight", Value::is_f64),
    ("healthy", Value::is_boolean),
    ("enabled", Value::is_boolean),
    ("ephemeral", Value::is_boolean),
    ("clusterName", Value::is_string),
    ("serviceName", Value::is_string),
    ("metadata", Value::is_object),
    ("lastBeat", Value::is_u64),
    ("marked", Value::is_boolean),
    ("app", Value::is_string),
    ("instanceHeartBeatInterval", Value::is_u64),
    ("instanceIdGenerator", Value::is_string),
    ("instanceHeartBeatTimeOut", Value::is_u64),
    ("ipDeleteTimeout", Value::is_u64),
];

/// Checks that Nacos would accept a push. It must contain at least one complete list, have no unknown members, and not
/// be compressed.
fn check_push(seen: &ReceivedRequest) {
    assert_eq!(seen.header("User-Agent"), Some("Nacos-Server:1.4.8"));
    assert_eq!(seen.header("Client-Version"), Some("1.4.8"));
    assert_eq!(seen.header("Content-Encoding"), None, "the body is not compressed");
    let kind = seen.header("Content-Type").unwrap_or_default();
    assert!(kind.starts_with("application/json"), "{kind}");
    let body = seen.json();
    let lists = body.as_object().expect("a map of lists");
    assert!(!lists.is_empty(), "Nacos refuses an empty map");
    for (key, list) in lists {
        let names: Vec<_> = list.as_object().expect("a list").keys().map(String::as_str).collect();
        assert_eq!(names, ["key", "timestamp", "value"], "of {key}");
        assert_eq!((&list["key"], &list["timestamp"]), (&json!(key), &json!(1)));
        for instance in list["value"]["instanceList"].as_array().expect("instances") {
            for (name, value) in instance.as_object().expect("an instance") {
                let known = MEMBERS.iter().find(|(known, _)| known == name);
                assert!(known.is_some_and(|(_, fits)| fits(value)), "{name} of {instance}");
            }
            let ahead_ms = instance["lastBeat"].as_u64().expect("a time").saturating_sub(now_ms());
            assert!(
                (60_000..130_000).contains(&ahead_ms),
                "{instance}: the time of the last beat is {ahead_ms} ms ahead"
            );
        }
    }
}

#[test]
fn point_1_a_report_is_answered() {
    let mixed = Mixed::start();
    let answer = mixed.fake.report_to(mixed.at());
    assert_eq!((answer.status, answer.header("Content-Type")), (200, Some("application/json")));
    assert_eq!(answer.text(), r#"{"code":200,"message":null,"data":"true"}"#);
    let nodes = mixed.server.fetch_json("/v1/core/cluster/nodes")["data"].clone();
    let address = json!(mixed.fake.address().to_string());
    let own = nodes.as_array().and_then(|all| all.iter().find(|one| one["address"] == address)).expect("a listed node");
    assert_eq!((&own["extendInfo"]["version"], &own["state"]), (&json!("1.4.8"), &json!("UP")));
    let leader = &mixed.fake.member()["extendInfo"]["raftMetaData"];
    assert_eq!(&own["extendInfo"]["raftMetaData"], leader, "the metadata of the report must be kept");
    let mut stranger = mixed.fake.member();
    (stranger["address"], stranger["port"]) = (json!("127.0.0.1:1"), json!(1));
    let answer = mixed.ask_as_peer("POST", REPORT, &REPORT_HEADERS, stranger.to_string().as_bytes());
    assert_eq!(answer.text(), r#"{"code":200,"message":null,"data":"false"}"#);
    mixed.conclude();
}

#[test]
fn point_2_the_node_reports_itself_with_a_version() {
    let mixed = Mixed::start();
    wait_for_count(Duration::from_secs(15), "three reports", 3, || mixed.fake.seen_at("POST", REPORT).len());
    let reports = mixed.fake.seen_at("POST", REPORT);
    for report in &reports {
        let kind = report.header("Content-Type").unwrap_or_default();
        assert!(kind.starts_with("application/json"), "{kind}");
        assert_eq!(report.header("Nacos-Server"), Some("1.4.8"));
        let body = report.json();
        let port = mixed.at().port();
        assert_eq!((&body["ip"], &body["port"]), (&json!("127.0.0.1"), &json!(port)));
        assert_eq!((&body["address"], &body["state"]), (&json!(mixed.at().to_string()), &json!("UP")));
        let version = body["extendInfo"]["version"].as_str().expect("a version");
        let parts: Vec<u32> = version.split('.').map(|part| part.parse().expect("a number")).collect();
        assert!(parts >= vec![1, 4, 0], "{version}");
        assert_eq!(body["extendInfo"]["raftPort"], json!((port - 1000).to_string()));
        assert!(body["failAccessCnt"].is_u64(), "{body}");
    }
    // The first report comes at once, the second one after 5 s, and all others after 2 s each.
    let gap = reports[2].at - reports[1].at;
    assert!((1_500..4_000).contains(&gap.as_millis()), "{gap:?}");
    mixed.conclude();
}

#[test]
fn point_3_all_routes_that_nacos_calls_exist() {
    let mixed = Mixed::start();
    let (theirs, own) = (mixed.others("three"), mixed.own("three-own"));
    // Nacos pushes data, and the headers wrongly claim that they are compressed.
    mixed.push(&theirs, &[instance(&theirs, "10.8.1.1", 80), instance(&theirs, "10.8.1.2", 80)]);
    mixed.wait_listed(&theirs, &[("10.8.1.1", true), ("10.8.1.2", true)]);
    mixed.server.register(&own, "10.8.2.1", 8080, "");
    // Nacos requests some lists, with a GET that has a body.
    let body = json!({"keys": format!("{},{},{}", key(&own), key("nobody"), key(&theirs))}).to_string();
    let answer = mixed.ask_as_peer("GET", DATUM, &FETCH_HEADERS, body.as_bytes());
    assert_eq!((answer.status, answer.header("Content-Type")), (200, Some("application/octet-stream")));
    let some = answer.json();
    assert_eq!(some.as_object().map(|map| map.len()), Some(2), "{some}");
    assert_eq!(some[key(&own)]["value"]["instanceList"][0]["ip"], "10.8.2.1");
    assert!(some[key(&own)]["value"]["instanceList"][0].get("changedMs").is_none(), "only nacre nodes know this path");
    // Nacos requests all data.
    let source = mixed.fake.address().to_string();
    let mut headers = CHECKSUM_HEADERS.to_vec();
    headers.push(("Request-Source", &source));
    let all = mixed.ask_as_peer("GET", "/nacos/v1/ns/distro/datums?encoding=UTF-8&nofix=1", &headers, b"");
    assert_eq!((all.status, all.header("Content-Type")), (200, Some("application/octet-stream")));
    let all = all.json();
    assert_eq!(all.as_object().map(|map| map.len()), Some(3), "the service from the beginning must be included: {all}");
    // Nacos requests the health of instances, and reports it.
    let target =
        format!("/nacos/v1/ns/instance/statuses?key=public%23%23DEFAULT_GROUP%40%40{own}&encoding=UTF-8&nofix=1");
    let answer = mixed.ask_as_peer("GET", &target, &CHECKSUM_HEADERS, b"");
    assert_eq!((answer.status, answer.text().as_str()), (200, r#"{"ips":["10.8.2.1:8080_true"]}"#));
    mixed.fake.say_health(&theirs, &["10.8.1.1:80_true", "10.8.1.2:80_false"]);
    let sums = json!({"namespaceId": "public", "serviceName2Checksum": {format!("DEFAULT_GROUP@@{theirs}"): "x"}});
    let body = json!({"clientIP": source, "statuses": sums.to_string()}).to_string();
    let headers = [("Content-Type", "application/json;charset=UTF-8"), ("User-Agent", "Nacos-Server:1.4.8")];
    mixed.tell_as_peer("POST", "/nacos/v1/ns/service/status", &headers, body.as_bytes());
    mixed.wait_listed(&theirs, &[("10.8.1.1", true), ("10.8.1.2", false)]);
    // Nacos forwards requests from clients.
    let full = format!("DEFAULT_GROUP@@{theirs}");
    assert_eq!(mixed.owner_of(&full), source.as_str(), "both nodes must find the same owner");
    passed_on_to_this_server(&mixed, &own);
    mixed.conclude();
}

/// The node handles requests that Nacos has forwarded (section 5 of `spec/distro.md`).
fn passed_on_to_this_server(mixed: &Mixed, own: &str) {
    let source = mixed.fake.address().to_string();
    let headers = [
        ("Accept-Charset", "UTF-8"),
        ("Accept-Encoding", "identity"),
        ("Client-Version", "1.4.8"),
        ("Content-Type", "application/x-www-form-urlencoded;charset=UTF-8"),
        ("host", source.as_str()),
        ("Request-Source", source.as_str()),
        ("User-Agent", "Nacos-Server:1.4.8"),
        ("Content-Length", "0"),
    ];
    let beat = json!({"ip": "10.8.2.2", "port": 8080, "cluster": "DEFAULT", "serviceName": format!("DEFAULT_GROUP@@{own}"),
        "weight": 1.0, "metadata": {"by": "beat"}, "scheduled": false, "period": 5000, "stopped": false});
    let query = [("port", "8080"), ("ip", "10.8.2.2"), ("beat", &beat.to_string()), ("serviceName", own)];
    let target =
        |path: &str, query: &[(&str, &str)]| format!("/nacos/v1/ns/{path}?{}&encoding=UTF-8&nofix=1", form(query));
    let answer = mixed.ask_as_peer("PUT", &target("instance/beat", &query), &headers, b"");
    assert_eq!(answer.status, 200, "{}", answer.text());
    let body = answer.json();
    assert_eq!(body["code"], 10_200);
    let query = [("serviceName", own), ("ip", "10.8.2.3"), ("port", "8080"), ("weight", "2.5")];
    mixed.tell_as_peer("POST", &target("instance", &query), &headers, b"");
    let here: Vec<String> = mixed.health_of(own).into_iter().map(|(ip, _)| ip).collect();
    assert_eq!(here, ["10.8.2.1", "10.8.2.2", "10.8.2.3"]);
}

#[test]
fn point_4_changes_and_checksums_are_sent_and_differences_are_loaded() {
    let mixed = Mixed::start();
    // This is the list from section 7 of `spec/distro.md`, whose checksum is known.
    let own = mixed.own("four");
    let more = form(&[("weight", "2.5"), ("metadata", r#"{"zone":"z1","app":"ä b&c"}"#)]);
    mixed.server.register(&own, "10.1.0.1", 8080, &more);
    let more = [("clusterName", "c2"), ("enabled", "false"), ("port", "8081")];
    let pairs = [("serviceName", own.as_str()), ("ip", "10.1.0.2")].into_iter().chain(more).collect::<Vec<_>>();
    mixed.server.call_ok("POST", "/v1/ns/instance", &pairs);
    mixed.server.register(&own, "10.1.0.9", 8080, "");
    let pushed = mixed.fake.wait_for(SOON, "PUT", DATUM, |seen| {
        seen.json()[key(&own)]["value"]["instanceList"].as_array().is_some_and(|list| list.len() == 3)
    });
    check_push(&pushed);
    // An earlier checksum may cover only some of the three instances.
    let sum =
        mixed.fake.wait_for(SOON, "PUT", CHECKSUM, |seen| seen.json()[key(&own)] == "0f0a6d3ac2364d4b0ae33be614a96271");
    assert_eq!(sum.header("User-Agent"), Some("Nacos-Server:1.4.8"));
    for key in sum.json().as_object().expect("a map").keys() {
        let name = key.rsplit("##").next().expect("a name");
        let owner = mixed.owner_of(name);
        assert_eq!(owner, mixed.at().to_string(), "{name}: a node only sends checksums of services that it owns");
    }
    // When a checksum differs, the node requests the list from the sender, with a GET that has a body.
    let theirs = mixed.others("four-theirs");
    mixed.fake.hold(&theirs, &[instance(&theirs, "10.8.4.1", 80)]);
    let source = mixed.fake.address();
    let body = json!({key(&theirs): "7f7db6b88ce58859712c6c5c2e9db2f2"}).to_string();
    let target = format!("{CHECKSUM}?source={source}");
    mixed.tell_as_peer("PUT", &target, &CHECKSUM_HEADERS, body.as_bytes());
    let fetch = mixed.fake.wait_for(SOON, "GET", DATUM, |_| true);
    // The node may also request other lists that the sender owns but didn't mention, because a missing checksum doesn't
    // mean that a service is gone.
    let keys = fetch.json()["keys"].as_str().expect("keys").to_owned();
    assert!(keys == key(&theirs) || keys == format!("{},{}", key(&theirs), key(SEED)), "{keys}");
    assert!(
        fetch.header("User-Agent").is_some_and(|agent| agent.starts_with("Nacos-Server")),
        "a server's agent is required"
    );
    mixed.wait_listed(&theirs, &[("10.8.4.1", true)]);
    // Instances that the owner doesn't have any more are removed.
    mixed.fake.hold(&theirs, &[]);
    mixed.tell_as_peer("PUT", &target, &CHECKSUM_HEADERS, br#"{}"#);
    mixed.wait_listed(&theirs, &[]);
    // When the last instance is removed, the node sends an empty list. It must never send an empty map.
    for (ip, port, cluster) in
        [("10.1.0.1", "8080", "DEFAULT"), ("10.1.0.2", "8081", "c2"), ("10.1.0.9", "8080", "DEFAULT")]
    {
        let pairs = [("serviceName", own.as_str()), ("ip", ip), ("port", port), ("clusterName", cluster)];
        mixed.server.call_ok("DELETE", "/v1/ns/instance", &pairs);
    }
    mixed.fake.wait_for(SOON, "PUT", DATUM, |seen| seen.json()[key(&own)]["value"]["instanceList"] == json!([]));
    mixed.conclude();
}

#[test]
fn point_5_ownership_depends_on_which_nodes_answer() {
    let mut mixed = Mixed::start();
    let theirs = mixed.others("five");
    // The node forwards a request with all its parameters, and returns the answer to the client.
    let query =
        form(&[("serviceName", theirs.as_str()), ("ip", "10.8.5.1"), ("port", "80"), ("metadata", r#"{"a":"ä&b"}"#)]);
    let answer = mixed.server.ask("POST", &format!("/v1/ns/instance?{query}"));
    assert_eq!((answer.status, answer.text().as_str()), (200, "ok"));
    assert_eq!(answer.header("Content-Type"), Some("application/json;charset=UTF-8"), "the type must be that of Nacos");
    let passed = mixed.fake.wait_for(SOON, "POST", "/nacos/v1/ns/instance", |_| true);
    for (name, value) in [
        ("serviceName", theirs.as_str()),
        ("ip", "10.8.5.1"),
        ("port", "80"),
        ("metadata", r#"{"a":"ä&b"}"#),
        ("encoding", "UTF-8"),
        ("nofix", "1"),
    ] {
        assert_eq!(passed.parameter(name).as_deref(), Some(value), "{name} in {}", passed.target);
    }
    assert_eq!(passed.header("User-Agent"), Some("Nacos-Server:1.4.8"));
    assert_eq!(passed.header("Request-Source"), Some(mixed.at().to_string().as_str()));
    assert_eq!(passed.body, b"", "Nacos does not read the form of a forwarded POST");
    let beat = form(&[("serviceName", theirs.as_str()), ("ip", "10.8.5.1"), ("port", "80")]);
    let headers = [("Content-Type", "application/x-www-form-urlencoded;charset=UTF-8")];
    let body = mixed.server.exchange("PUT", "/v1/ns/instance/beat", &headers, Some(beat.as_bytes())).unwrap().json();
    assert_eq!(body["code"], 10_200, "{body}");
    let passed = mixed.fake.wait_for(SOON, "PUT", "/nacos/v1/ns/instance/beat", |_| true);
    assert_eq!((passed.parameter("ip").as_deref(), passed.body.len()), (Some("10.8.5.1"), 0));
    // The Nacos node stops. The nacre node then owns all services and refuses no request.
    mixed.fake.stop();
    mixed.server.register(&theirs, "10.8.5.2", 8080, "");
    mixed.wait_state("DOWN");
    assert_eq!(healthy(mixed.at()), Some(vec![mixed.at().to_string()]));
    let owner = |mixed: &Mixed| mixed.owner_of(&format!("DEFAULT_GROUP@@{theirs}"));
    assert_eq!(owner(&mixed), mixed.at().to_string());
    assert_eq!(mixed.health_of(&theirs), [("10.8.5.2".to_owned(), true)]);
    // The Nacos node comes back. It counts as up as soon as it answers a report.
    mixed.fake.listen();
    mixed.wait_state("UP");
    assert_eq!(owner(&mixed), mixed.fake.address().to_string());
    mixed.conclude();
}

#[test]
fn point_6_oddities_of_nacos_cause_no_errors() {
    let mixed = Mixed::start();
    let answer = mixed.ask_as_peer("PUT", DATUM, &PUSH_HEADERS, b"{}");
    assert_eq!((answer.status, answer.text().as_str()), (200, "ok"), "otherwise Nacos repeats the request every 6 s");
    let target = format!("{CHECKSUM}?source={}", mixed.fake.address());
    mixed.tell_as_peer("PUT", &target, &CHECKSUM_HEADERS, b"{}");
    // The node ignores unknown keys and members, and accepts a list in which most members are missing.
    let theirs = mixed.others("six");
    let least = json!({
        "com.alibaba.nacos.naming.iplist.public##DEFAULT_GROUP@@other": {"key": "x", "value": {"instanceList": []}},
        key(&theirs): {"key": key(&theirs), "value": {"instanceList": [{"ip": "10.8.6.1", "port": 5, "new": [1]}]}, "odd": {}}
    });
    mixed.tell_as_peer("PUT", DATUM, &PUSH_HEADERS, least.to_string().as_bytes());
    mixed.wait_listed(&theirs, &[("10.8.6.1", true)]);
    // The node refuses data that would break a Nacos node.
    let poison =
        json!({key(&theirs): {"key": key(&theirs), "value": {"instanceList": [null]}, "timestamp": 1}}).to_string();
    let answer = mixed.ask_as_peer("PUT", DATUM, &PUSH_HEADERS, poison.as_bytes());
    assert!(answer.status >= 400, "{}", answer.text());
    mixed.wait_listed(&theirs, &[("10.8.6.1", true)]);
    // Nacos sends an expiry with an additional separator.
    let own = mixed.own("six-own");
    mixed.server.register(&own, "10.8.6.2", 8080, "");
    let target = format!(
        "/nacos/v1/ns/instance?ephemeral=true&serviceName=DEFAULT_GROUP%40%40{own}&port=8080&namespaceId=public&ip=10.8.6.2\
         &clusterName=DEFAULT&?encoding=UTF-8&nofix=1"
    );
    let source = mixed.fake.address().to_string();
    let headers = [("User-Agent", "Nacos-Server:1.4.8"), ("Request-Source", source.as_str())];
    mixed.tell_as_peer("DELETE", &target, &headers, b"");
    mixed.wait_listed(&own, &[]);
    // A Nacos node that still uses the old Raft asks for votes. It gets the same answer as from a Nacos node that uses
    // the new one.
    let answer = mixed.ask_as_peer("POST", "/nacos/v1/ns/raft/vote", &CHECKSUM_HEADERS, b"");
    assert_eq!((answer.status, answer.text().as_str()), (500, "caused: old raft protocol already stop;"));
    mixed.conclude();
}

#[test]
fn point_7_replicas_on_nacos_nodes_do_not_expire() {
    let mixed = Mixed::start();
    let own = mixed.own("seven");
    mixed.server.register(&own, "10.8.7.1", 8080, "");
    mixed.fake.wait_for(SOON, "PUT", DATUM, |seen| seen.json().get(key(&own)).is_some());
    // The data that Nacos loads from this node must also look young.
    let source = mixed.fake.address().to_string();
    let headers = [("User-Agent", "Nacos-Server:1.4.8"), ("Request-Source", source.as_str())];
    let all = mixed.ask_as_peer("GET", "/nacos/v1/ns/distro/datums?encoding=UTF-8&nofix=1", &headers, b"").json();
    for list in all.as_object().expect("a map").values() {
        for one in list["value"]["instanceList"].as_array().expect("instances") {
            let age = now_ms().saturating_sub(one["lastBeat"].as_u64().expect("a time"));
            assert!(age < 30_000, "{one} is {age} ms old");
        }
    }
    mixed.conclude();
}

#[tokio::test(flavor = "multi_thread")]
async fn nacos_nodes_get_the_instances_of_clients_that_use_grpc() {
    let port = free_port();
    let mixed = Mixed::start_with(|server| server.set_variable("NACRE_GRPC_PORT", &port.to_string()));
    let mut client = GrpcClient::connect(port).await;
    for service in [mixed.others("grpc"), mixed.own("grpc")] {
        client.register_in("DEFAULT_GROUP", &service, "10.8.8.1").await;
        mixed.fake.wait_for(SOON, "PUT", DATUM, |seen| {
            let list = &seen.json()[key(&service)]["value"]["instanceList"];
            list[0]["ip"] == "10.8.8.1" && list[0]["healthy"] == true
        });
    }
    mixed.conclude();
}
