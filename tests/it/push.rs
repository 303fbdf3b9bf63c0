//! Tests of the UDP push. The subscribers are sockets of this program.

use std::io::Read as _;
use std::net::{SocketAddr, UdpSocket};
use std::time::{Duration, Instant};

use flate2::read::GzDecoder;
use serde_json::{Value, json};

use crate::abilities::{lacks_loopback_network, lacks_proc, report_skipped};
use crate::client::{Client, form};
use crate::requests::Requests;
use crate::server::Server;

pub(crate) const JAVA: &str = "Nacos-Java-Client:v1.4.2";

/// A datagram that a subscriber received.
pub(crate) struct Pushed {
    number: i64,
    list: Value,
    from: SocketAddr,
}

pub(crate) struct Subscriber {
    socket: UdpSocket,
    agent: &'static str,
}

impl Subscriber {
    pub(crate) fn at(ip: &str, agent: &'static str) -> Self {
        Self { socket: UdpSocket::bind((ip, 0)).expect("a socket"), agent }
    }

    pub(crate) fn port(&self) -> u16 {
        self.socket.local_addr().expect("an address").port()
    }

    /// Requests the list of a service and thereby subscribes to it. Returns the `cacheMillis` of the answer.
    pub(crate) fn subscribe(&self, client: &mut Client, service: &str, client_ip: &str) -> i64 {
        subscribe(client, self.agent, self.port(), service, client_ip)
    }

    pub(crate) fn next(&self, within: Duration) -> Option<Pushed> {
        let mut buffer = vec![0; 65_536];
        self.socket.set_read_timeout(Some(within)).expect("a timeout");
        let (length, from) = self.socket.recv_from(&mut buffer).ok()?;
        let mut text = Vec::new();
        match &buffer[..length] {
            zipped @ [0x1f, 0x8b, ..] => _ = GzDecoder::new(zipped).read_to_end(&mut text).expect("gzip"),
            plain => text.extend_from_slice(plain),
        }
        let datagram: Value = serde_json::from_slice(&text).expect("JSON");
        assert_eq!(datagram["type"], "dom");
        let list = serde_json::from_str(datagram["data"].as_str().expect("text")).expect("JSON in text");
        Some(Pushed { number: datagram["lastRefTime"].as_i64().expect("a number"), list, from })
    }

    pub(crate) fn acknowledge(&self, pushed: &Pushed) {
        let ack = json!({"type": "push-ack", "lastRefTime": pushed.number.to_string(), "data": ""});
        self.socket.send_to(ack.to_string().as_bytes(), pushed.from).expect("sent");
    }
}

/// Requests a list in the same way as a client that receives pushes at this port. Returns the `cacheMillis` of the
/// answer.
fn subscribe(client: &mut Client, agent: &str, port: u16, service: &str, client_ip: &str) -> i64 {
    let port = port.to_string();
    let query = form(&[("serviceName", service), ("udpPort", &port), ("clientIP", client_ip), ("app", "shop")]);
    let list = client.ask_with("GET", &format!("/v1/ns/instance/list?{query}"), &[("User-Agent", agent)]).json();
    list["cacheMillis"].as_i64().expect("a number")
}

fn state(client: &mut Client) -> Value {
    client.fetch("/v1/ns/operator/push/state?detail=true").json()
}

const SOON: Duration = Duration::from_millis(1_500);
const SILENCE: Duration = Duration::from_millis(300);
/// After a push, the node collects changes for a second and then pushes them together.
const MERGED: Duration = Duration::from_millis(1_100);

/// Registers an instance and returns what each subscriber received, together with the longest time between the answer
/// to the registration and a push. The time for storing the registration is not included.
fn register_and_receive(
    client: &mut Client,
    service: &str,
    ip: &str,
    subscribers: [&Subscriber; 2],
) -> ([Pushed; 2], Duration) {
    client.register(service, ip, 80, "");
    let begun = Instant::now();
    let pushed = subscribers.map(|one| one.next(SOON).expect("a push"));
    (pushed, begun.elapsed())
}

/// Checks that `first` or one of two more attempts is faster than `limit`, because the machine may pause during one of
/// them.
fn check_duration(first: Duration, limit: Duration, mut again: impl FnMut() -> Duration) {
    let mut times = vec![first];
    while times.iter().all(|time| *time >= limit) {
        assert!(times.len() < 3, "no attempt was faster than {limit:?}: {times:?}");
        std::thread::sleep(MERGED);
        times.push(again());
    }
}

#[test]
fn a_change_is_pushed_at_once_in_the_format_of_each_client() {
    let server = Server::start(&[]);
    let mut client = server.client();
    let (java, go) = (Subscriber::at("127.0.0.1", JAVA), Subscriber::at("127.0.0.1", "Nacos-Go-Client:v1.0.1"));
    assert_eq!(java.subscribe(&mut client, "a", "127.0.0.1"), 10_000);
    assert_eq!(go.subscribe(&mut client, "a", ""), 10_000);
    let ([to_java, to_go], took) = register_and_receive(&mut client, "a", "10.0.0.1", [&java, &go]);
    assert_eq!((&to_java.list["dom"], &to_go.list["dom"]), (&json!("DEFAULT_GROUP@@a"), &json!("a")));
    assert_eq!((&to_java.list["cacheMillis"], &to_java.list["hosts"][0]["ip"]), (&json!(10_000), &json!("10.0.0.1")));
    assert_eq!(to_java.number, to_go.number);
    java.acknowledge(&to_java);
    assert_eq!(state(&mut client)["total"], 2);
    let begun = Instant::now();
    let acknowledged = || Instant::now() > begun + SOON || state(&mut server.client())["succeed"] == 1;
    while !acknowledged() {}
    let now = state(&mut client);
    assert_eq!((&now["succeed"], now["data"].as_array().map(Vec::len)), (&json!(1), Some(1)), "{now}");
    // Nacos waits for a second before it pushes a change.
    check_duration(took, Duration::from_millis(700), || {
        java.subscribe(&mut client, "a", "127.0.0.1");
        go.subscribe(&mut client, "a", "");
        register_and_receive(&mut client, "a", "10.0.0.1", [&java, &go]).1
    });
}

#[test]
fn some_requests_cause_a_push_without_a_change() {
    let server = Server::start(&[]);
    let mut client = server.client();
    let subscriber = Subscriber::at("127.0.0.1", JAVA);
    client.register("b", "10.0.0.1", 80, "");
    let cluster = "serviceName=b&clusterName=DEFAULT&checkPort=80&useInstancePort4Check=true";
    client.change("PUT", &format!("/v1/ns/cluster?{cluster}&{}", form(&[("healthChecker", r#"{"type":"NONE"}"#)])));
    subscriber.subscribe(&mut client, "b", "127.0.0.1");
    let at = [("serviceName", "b"), ("ip", "10.0.0.1"), ("port", "80")];
    let unknown = [("serviceName", "b"), ("ip", "10.0.0.9"), ("port", "80")];
    let healthy = [("serviceName", "b"), ("ip", "10.0.0.1"), ("port", "80"), ("healthy", "true")];
    let settings = [("serviceName", "b"), ("protectThreshold", "0.5")];
    for (method, path, pairs, is_pushed) in [
        ("POST", "instance", &at[..], true),
        ("DELETE", "instance", &unknown, true),
        ("PUT", "health/instance", &healthy, true),
        ("PUT", "instance/beat", &at, false),
        ("PUT", "service", &settings, false),
        ("DELETE", "service", &settings[..1], false),
    ] {
        client.call(method, &format!("/v1/ns/{path}"), pairs).expect_ok(path);
        let pushed = subscriber.next(if is_pushed { SOON } else { SOON / 2 });
        assert_eq!(pushed.is_some(), is_pushed, "{method} {path}");
        pushed.iter().for_each(|pushed| subscriber.acknowledge(pushed));
        std::thread::sleep(MERGED);
        subscriber.subscribe(&mut client, "b", "127.0.0.1");
    }
}

#[test]
fn pushes_go_to_the_address_that_sent_the_query() {
    if lacks_loopback_network() {
        return;
    }
    let (ours, other) = (Subscriber::at("127.0.0.1", JAVA), UdpSocket::bind("127.0.0.2:0").expect("a socket"));
    let port = other.local_addr().expect("an address").port();
    let elsewhere = Subscriber { socket: other, agent: JAVA };
    for (properties, reached) in [("", false), ("nacre.push.allow-client-ip=127.0.0.2/32\n", true)] {
        let server = Server::configured(&[], properties);
        let mut client = server.client();
        assert_eq!(elsewhere.subscribe(&mut client, "c", "127.0.0.2"), 10_000);
        assert_eq!(ours.subscribe(&mut client, "c", "10.9.9.9"), 10_000);
        let listed = client.fetch("/v1/ns/service/subscribers?serviceName=c").json();
        assert_eq!(listed["count"], 2, "{listed}");
        let shown = &listed["subscribers"];
        assert!((0..2).any(|at| shown[at]["addrStr"] == format!("127.0.0.2:{port}")), "{listed}");
        client.register("c", "10.0.0.1", 80, "");
        assert!(ours.next(SOON).is_some(), "{properties}");
        assert_eq!(elsewhere.next(SILENCE).is_some(), reached, "{properties}");
    }
}

#[test]
fn clients_with_unusable_addresses_have_to_poll() {
    let server = Server::start(&[]);
    let mut client = server.client();
    let subscriber = Subscriber::at("127.0.0.1", JAVA);
    for client_ip in ["no.such.host.invalid", "300.1.1.1", "::1::"] {
        assert_eq!(subscriber.subscribe(&mut client, "d", client_ip), 3_000, "{client_ip}");
    }
    for client_ip in ["::1", "[::1]", "fe80::1%eth0", "localhost"] {
        assert_eq!(subscriber.subscribe(&mut client, "d", client_ip), 10_000, "{client_ip}");
    }
}

fn subscribers(client: &mut Client, service: &str) -> Value {
    client.fetch(&format!("/v1/ns/service/subscribers?serviceName={service}")).json()
}

/// A new subscription is stored within this time. The node looks for new subscriptions every 50 ms, and the committer
/// needs 100 ms more. The rest is for a busy machine.
const STORED: Duration = Duration::from_secs(2);

#[test]
fn subscriptions_survive_a_kill() {
    let mut server = Server::start(&[]);
    let mut client = server.client();
    let (java, go) = (Subscriber::at("127.0.0.1", JAVA), Subscriber::at("127.0.0.1", "Nacos-Go-Client:v1.0.1"));
    java.subscribe(&mut client, "a", "127.0.0.1");
    go.subscribe(&mut client, "a", "10.9.9.9");
    client.register("a", "10.0.0.1", 80, "");
    let before = java.next(SOON).expect("a push");
    assert!(go.next(SOON).is_some());
    let listed = subscribers(&mut client, "a");
    std::thread::sleep(STORED);
    for round in 0..2 {
        server.crash();
        let mut client = server.client();
        let report = server.restore_report();
        assert_eq!((&report["damage"], &report["subscriptions"]), (&Value::Null, &json!(2)), "{report}");
        assert_eq!(report["rows"], 3 + round, "{report}");
        assert_eq!(subscribers(&mut client, "a"), listed);
        let ([to_java, to_go], took) = register_and_receive(&mut client, "a", "10.0.1.1", [&java, &go]);
        assert!(to_java.number > before.number, "the numbers of pushes must also grow after a restart");
        assert_eq!((&to_java.list["dom"], &to_go.list["dom"]), (&json!("DEFAULT_GROUP@@a"), &json!("a")));
        assert_eq!(to_java.list["hosts"].as_array().map(Vec::len), Some(2), "{}", to_java.list);
        // The node sends from another port after the restart. Acknowledgements must still reach it.
        java.acknowledge(&to_java);
        let deadline = Instant::now() + SOON;
        while state(&mut client)["succeed"] != 1 && Instant::now() < deadline {}
        assert_eq!(state(&mut client)["succeed"], 1);
        // The client hasn't subscribed again, so these pushes use the restored subscription.
        check_duration(took, Duration::from_secs(1), || {
            let (pushed, took) = register_and_receive(&mut client, "a", "10.0.1.1", [&java, &go]);
            java.acknowledge(&pushed[0]);
            took
        });
    }
}

#[test]
fn expired_subscriptions_are_removed_from_the_store() {
    let mut server = Server::configured(&[], "nacre.restore.max-downtime-ms=1500\n");
    let subscriber = Subscriber::at("127.0.0.1", JAVA);
    subscriber.subscribe(&mut server.client(), "a", "127.0.0.1");
    std::thread::sleep(STORED);
    server.kill9();
    std::thread::sleep(Duration::from_millis(2_600));
    server.restart();
    assert_eq!(server.restore_report()["subscriptions"], 1);
    assert_eq!(subscribers(&mut server.client(), "a")["count"], 0);
    server.register("a", "10.0.0.1", 80, "");
    assert!(subscriber.next(SILENCE).is_none());
    std::thread::sleep(STORED);
    server.crash();
    let report = server.restore_report();
    assert_eq!((&report["rows"], &report["subscriptions"]), (&json!(1), &json!(0)), "{report}");
    // Expired subscriptions are removed within 20 s. A push notices immediately that a subscription has expired after
    // 10 s.
    subscriber.subscribe(&mut server.client(), "a", "127.0.0.1");
    std::thread::sleep(STORED);
    server.crash();
    assert_eq!(server.restore_report()["subscriptions"], 1);
    std::thread::sleep(Duration::from_millis(10_600));
    server.register("a", "10.0.0.2", 80, "");
    assert!(subscriber.next(SILENCE).is_none(), "the subscription has expired");
    assert!(server.term().success());
    server.restart();
    let report = server.restore_report();
    assert_eq!((&report["rows"], &report["subscriptions"]), (&json!(2), &json!(0)), "{report}");
}

#[test]
fn subscriptions_are_not_stored_without_durability() {
    let mut server = Server::start(&["--durability", "off"]);
    let subscriber = Subscriber::at("127.0.0.1", JAVA);
    subscriber.subscribe(&mut server.client(), "a", "127.0.0.1");
    server.register("a", "10.0.0.1", 80, "");
    assert!(subscriber.next(SOON).is_some());
    std::thread::sleep(STORED);
    server.crash();
    assert_eq!(subscribers(&mut server.client(), "a")["count"], 0);
}

const LIVING: usize = 4_000;
const DEAD: usize = 1_000;
/// Nobody listens at the ports from this one on. They lie outside the range that the system assigns to other programs,
/// which would otherwise receive the pushes for dead subscribers.
const FIRST_DEAD_PORT: u16 = 11_000;
/// All subscribers must receive a push within this time. This takes 200 ms on an idle machine. The limit must stay
/// below 10 s, after which the node repeats a push.
const ALL_TOLD: Duration = Duration::from_secs(5);
/// The lifetime of subscriptions in this test, in milliseconds. With the default of 10 s, the first ones might expire
/// before the last subscriber has sent its request.
const LONG_LIFE_MS: i64 = 60_000;
/// The most that the node's memory may grow, in KiB: first by 5,000 subscriptions and the first push, then by further
/// pushes. Most of the first part is needed by any first load and by the buffers of sled.
const MAX_GROWN_KIB: (u64, u64) = (80 << 10, 16 << 10);

#[test]
fn thousands_of_subscribers_get_a_push_although_many_are_dead() {
    if lacks_proc() {
        return;
    }
    let wanted = (LIVING + DEAD + 512) as u64;
    if rlimit::increase_nofile_limit(wanted).expect("a limit") < wanted {
        return report_skipped(&format!("this process may not open {wanted} files"));
    }
    let server = Server::start(&[]);
    let mut client = server.client();
    let life = [("entry", "pushCacheMillis"), ("value", &*LONG_LIFE_MS.to_string())];
    client.call("PUT", "/v1/ns/operator/switches", &life).expect_ok("operator/switches");
    let before_kib = server.memory_kib("VmRSS");
    for port in (FIRST_DEAD_PORT..).take(DEAD) {
        assert_eq!(subscribe(&mut client, JAVA, port, "many", "127.0.0.1"), LONG_LIFE_MS);
    }
    let living: Vec<Subscriber> = (0..LIVING).map(|_| Subscriber::at("127.0.0.1", JAVA)).collect();
    for one in &living {
        assert_eq!(one.subscribe(&mut client, "many", "127.0.0.1"), LONG_LIFE_MS);
    }
    client.register("many", "10.0.0.1", 80, "");
    let begun = Instant::now();
    let mut times: Vec<Duration> = living
        .iter()
        .map(|one| {
            let pushed = one.next(ALL_TOLD).expect("a push");
            one.acknowledge(&pushed);
            begun.elapsed()
        })
        .collect();
    times.sort_unstable();
    let (half, most, all) = (times[LIVING / 2], times[LIVING * 99 / 100], times[LIVING - 1]);
    println!("{LIVING} living of {}: p50 {half:?}, p99 {most:?}, all {all:?}, reading them included", LIVING + DEAD);
    assert!(all < ALL_TOLD, "{all:?}");
    let deadline = Instant::now() + SOON;
    while state(&mut client)["succeed"] != LIVING && Instant::now() < deadline {}
    let now = state(&mut client);
    assert_eq!((&now["total"], &now["succeed"]), (&json!(LIVING + DEAD), &json!(LIVING)), "{now}");
    let once_kib = server.memory_kib("VmHWM");
    // Pushes that dead subscribers never acknowledge must not accumulate in memory.
    for round in 0..6 {
        std::thread::sleep(Duration::from_millis(400));
        client.register("many", &format!("10.0.1.{round}"), 80, "");
    }
    assert!(living.iter().all(|one| one.next(ALL_TOLD).is_some()));
    let first = once_kib.saturating_sub(before_kib);
    let further = server.memory_kib("VmHWM").saturating_sub(once_kib);
    println!("memory at the most: {first} KiB more for the first push, {further} KiB more for further ones");
    assert!(first < MAX_GROWN_KIB.0 && further < MAX_GROWN_KIB.1, "{first} KiB, {further} KiB");
}
