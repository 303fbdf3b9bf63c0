//! The faults that the owner of a node can ask for, as clients of HTTP, gRPC and UDP see them.

use std::io::{ErrorKind, Read};
use std::net::{TcpListener, TcpStream, UdpSocket};
use std::time::{Duration, Instant};

use serde_json::json;

use super::node::{Owned, PATIENCE, S};
use crate::grpc::client::{Client, instance_request};
use crate::program::{execute, nacre};
use crate::requests::{Requests, read_rest, send_raw};
use crate::wait::wait_until;

/// Nothing that a fault keeps back arrives in this time. A busy machine can only make such a check pass.
const WHILE: Duration = Duration::from_millis(700);
const REGISTER: &str = "/v1/ns/instance?serviceName=G@@s&ip=10.0.0.9&port=80";
const READINESS: &str = "/v1/console/health/readiness";

fn send(node: &Owned, method: &str, target: &str) -> TcpStream {
    send_raw(node.address, Some(PATIENCE), &format!("{method} /nacos{target} HTTP/1.1\r\nConnection: close\r\n\r\n"))
}

fn stays_silent(stream: &TcpStream) -> bool {
    stream.set_read_timeout(Some(WHILE)).unwrap();
    let peeked = stream.peek(&mut [0]).map_err(|error| error.kind());
    stream.set_read_timeout(Some(PATIENCE)).unwrap();
    matches!(peeked, Err(ErrorKind::WouldBlock | ErrorKind::TimedOut))
}

fn has_ended(mut stream: TcpStream) -> bool {
    matches!(stream.read(&mut [0]).map_err(|error| error.kind()), Ok(0) | Err(ErrorKind::ConnectionReset))
}

/// A client of Nacos 1.x that gets its pushes by UDP.
struct Subscriber(UdpSocket);

impl Subscriber {
    fn at(node: &Owned) -> Self {
        let socket = UdpSocket::bind("127.0.0.1:0").unwrap();
        let port = socket.local_addr().unwrap().port();
        let target = format!("/v1/ns/instance/list?serviceName=G@@s&udpPort={port}&clientIP=127.0.0.1");
        assert_eq!(node.address.ask_with("GET", &target, &[("User-Agent", "Nacos-Java-Client:v1.4.8")]).status, 200);
        Self(socket)
    }

    fn gets_push_within(&self, limit: Duration) -> bool {
        self.0.set_read_timeout(Some(limit)).unwrap();
        self.0.recv(&mut [0; 4096]).is_ok()
    }
}

#[tokio::test]
async fn in_a_hang_nothing_comes_back_and_nothing_ends() {
    let mut node = Owned::start(&[]);
    let short = "%7B%22preserved.heart.beat.timeout%22:%224000%22,%22preserved.ip.delete.timeout%22:%224000%22%7D";
    let mut clients = [Client::connect(node.address.port()).await, Client::connect(node.grpc_port).await];
    for client in &mut clients {
        client.subscribe("s").await;
        client.next_of("NotifySubscriberRequest").await;
    }
    clients[0].register("connected", "10.0.0.1").await;
    let subscriber = Subscriber::at(&node);
    node.address.change("POST", &format!("/v1/ns/instance?serviceName=brief&ip=10.0.0.1&port=80&metadata={short}"));
    node.tell("hang");
    node.register("10.0.0.1");
    let request = send(&node, "POST", REGISTER);
    assert!(stays_silent(&request) && !subscriber.gets_push_within(WHILE));
    // A node that listened would have closed these connections by now, and removed the instance.
    assert_eq!(clients[0].next_within(Duration::from_secs(15)).await, None);
    assert_eq!(clients[1].next_within(WHILE).await, None);
    assert_eq!(node.count(), 1);
    node.tell(r#"expect {"service":"brief","count":1}"#);
    node.tell(r#"expect {"service":"G@@connected","count":1}"#);

    node.tell("heal");
    assert!(read_rest(request).ends_with("ok") && subscriber.gets_push_within(PATIENCE));
    for client in &mut clients {
        assert!(client.next_list_not_of_size(0).await.contains(&"10.0.0.1".to_owned()));
    }
}

#[tokio::test]
async fn a_slow_node_is_late_with_each_answer_and_push() {
    let mut node = Owned::start(&[]);
    let mut client = Client::connect(node.grpc_port).await;
    client.subscribe("s").await;
    let text = "0123456789".repeat(300_000);
    node.tell(&format!(r#"publish {{"dataId":"a","content":"{text}"}}"#));
    node.tell(&format!("slow {}", WHILE.as_millis()));

    let begun = Instant::now();
    assert_eq!(node.address.fetch(READINESS).status, 200);
    assert!(begun.elapsed() >= WHILE);
    client.list("s").await;
    assert!(begun.elapsed() >= 2 * WHILE);
    let subscriber = Subscriber::at(&node);
    let begun = Instant::now();
    node.register("10.0.0.1");
    assert!(subscriber.gets_push_within(PATIENCE) && begun.elapsed() >= WHILE);
    let begun = Instant::now();
    node.register("10.0.0.2");
    while client.next_list_not_of_size(0).await.len() < 2 {}
    assert!(begun.elapsed() >= WHILE);
    assert!(node.address.fetch("/v1/cs/configs?dataId=a&group=DEFAULT_GROUP").text() == text, "a long answer is whole");

    node.tell("slow 3600000");
    let request = send(&node, "POST", REGISTER);
    node.await_count(3);
    assert!(stays_silent(&request));
    node.tell("heal");
    assert!(read_rest(request).ends_with("ok"));
}

#[tokio::test]
async fn a_cut_ends_connections_and_lets_no_new_one_in() {
    let mut node = Owned::start(&[]);
    let mut client = Client::connect(node.grpc_port).await;
    let (idle, subscriber) = (send_raw(node.address, Some(PATIENCE), ""), Subscriber::at(&node));
    node.tell("cut");
    assert!(!client.stream_end().await && has_ended(idle));
    for port in [node.address.port(), node.grpc_port] {
        assert!(has_ended(send_raw((node.address.ip(), port).into(), Some(PATIENCE), "")));
    }
    node.register("10.0.0.1");
    assert!(!subscriber.gets_push_within(WHILE));
    node.tell("heal");
    assert_eq!(Client::connect(node.address.port()).await.list("s").await, ["10.0.0.1"]);
}

#[test]
fn a_stop_is_orderly_even_in_a_hang() {
    let mut node = Owned::start(&[]);
    node.tell("hang");
    let request = send(&node, "GET", READINESS);
    assert!(stays_silent(&request));
    node.tell("stop");
    assert!(has_ended(request));
    // Waiting would close the input, which is another way to end.
    let _input = node.child.stdin.take();
    assert!(node.child.wait().unwrap().success());
    execute(nacre().args(["journal", "--home"]).arg(node.home())).is(0, &["stopped"]);
}

#[tokio::test]
async fn a_hold_lets_the_empty_list_come_first() {
    let mut nodes = Owned::several::<1>();
    nodes[0].register("10.0.0.1");
    Owned::restart(&mut nodes, &[]);
    assert_eq!(nodes[0].count(), 1);
    Owned::restart(&mut nodes, &["--forget-instances", "--hold-registrations"]);
    let [node] = &mut nodes;
    let mut java = Client::connect(node.grpc_port).await;
    let mut go = Client::connect_as(node.grpc_port, "Nacos-Go-Client:v2.3.5").await;
    for client in [&mut java, &mut go] {
        let request = instance_request("registerInstance", "s", json!({"ip": "10.0.0.2", "port": 80}));
        let (kind, answer) = client.request("InstanceRequest", request).await;
        assert_eq!((&*kind, &answer["resultCode"]), ("InstanceResponse", &json!(500)));
    }
    node.address.ask("POST", REGISTER).expect_refusal(503, "until `heal`");
    let beat = [("serviceName", "G@@s"), ("beat", r#"{"ip":"10.0.0.3","port":80}"#)];
    assert_eq!(node.address.call("PUT", "/v1/ns/instance/beat", &beat).status, 503);
    assert_eq!(java.subscribe("s").await, [""; 0]);
    node.tell(&format!(r#"expect {{{S},"count":0,"subscribers":1}}"#));

    node.tell("heal");
    assert!(!go.stream_end().await, "only a new connection makes this client try again");
    java.register("s", "10.0.0.2").await;
    node.tell("hold");
    assert_eq!(node.address.ask("POST", REGISTER).status, 503);
    node.register("10.0.0.4");
    assert_eq!(node.count(), 2);
}

#[tokio::test]
async fn the_members_of_a_cluster_reach_each_other_in_every_fault() {
    let mut nodes = Owned::several::<3>();
    for (round, fault) in (1..).zip(["hang", "cut", "slow 3600000"]) {
        nodes.iter_mut().for_each(|node| drop(node.tell(fault)));
        for node in &mut nodes {
            let request = send(node, "GET", READINESS);
            assert!(if fault == "cut" { has_ended(request) } else { stays_silent(&request) }, "{fault}");
            node.tell(&format!(r#"publish {{"dataId":"a","content":"{fault}"}}"#));
        }
        nodes[0].register(&format!("10.0.0.{round}"));
        nodes.iter_mut().for_each(|node| node.await_count(round));
    }

    Owned::restart(&mut nodes, &[]);
    nodes.iter_mut().for_each(|node| node.await_count(3));
    Owned::restart(&mut nodes, &["--forget-instances", "--peers-forget-too"]);
    let mut client = Client::connect(nodes[1].grpc_port).await;
    assert_eq!(client.subscribe("s").await, [""; 0]);
    client.register("s", "10.0.0.1").await;
    nodes.iter_mut().for_each(|node| node.until(&format!(r#"expect {{{S},"count":1,"subscribers":1}}"#)));
    assert_eq!(nodes[2].address.fetch("/v1/cs/configs?dataId=a&group=DEFAULT_GROUP").text(), "slow 3600000");
}

/// Its client may have repeated such a request elsewhere, and taken it back there.
#[test]
fn a_member_refuses_a_change_that_has_waited_through_its_hang() {
    let [node, ..] = &mut Owned::several::<3>();
    node.tell("hang");
    let stale = send(node, "POST", "/v1/cs/configs?dataId=a&group=G&content=stale");
    assert!(stays_silent(&stale));
    node.tell("heal");
    node.address.change("POST", "/v1/cs/configs?dataId=a&group=G&content=fresh");
    assert!(read_rest(stale).starts_with("HTTP/1.1 503"));
}

#[tokio::test]
async fn a_failing_member_answers_clients_like_a_starting_nacos() {
    let [node, other, _] = &mut Owned::several::<3>();
    let mut client = Client::connect(node.grpc_port).await;
    node.tell("fail");
    for (method, target) in [("POST", REGISTER), ("GET", READINESS), ("GET", "/v1/cs/configs?dataId=a&group=G")] {
        node.address.ask(method, target).expect_refusal(503, "STARTING");
    }
    for kind in ["ServerCheckRequest", "HealthCheckRequest", "ServiceQueryRequest", "ConfigQueryRequest"] {
        let (answer_kind, answer) = client.request(kind, json!({})).await;
        assert_eq!((&*answer_kind, &answer["errorCode"]), ("ErrorResponse", &json!(300)), "{kind}");
    }
    other.register("10.0.0.1");
    node.await_count(1);
    node.tell("heal");
    assert_eq!(client.list("s").await, ["10.0.0.1"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_hanging_member_keeps_no_dead_provider_listed() {
    let [hanging, other, _] = &mut Owned::several::<3>();
    let port = TcpListener::bind("127.0.0.1:0").unwrap();
    let with_port = json!({"ip": "127.0.0.1", "port": port.local_addr().unwrap().port()});
    let mut old = Client::connect(hanging.grpc_port).await;
    old.register_with("s", with_port.clone()).await;
    old.register("unmoved", "10.0.0.1").await;
    // The hanging member owns some of these services.
    let beating = ["a", "b", "c", "d", "e", "f"];
    for name in beating {
        other.address.change("POST", &format!("/v1/ns/instance?serviceName=G@@{name}&ip=10.0.0.1&port=80"));
    }
    other.until(r#"expect {"service":"G@@unmoved","count":1}"#);
    hanging.tell("hang");
    let mut new = Client::connect(other.grpc_port).await;
    new.register_with("s", with_port).await;
    drop((old, port, new));
    for name in ["s", "unmoved"].iter().chain(&beating) {
        let line = format!(r#"expect {{"service":"G@@{name}","count":0}}"#);
        wait_until(2 * PATIENCE, &line, || other.ask(&line).map(drop));
    }
}
