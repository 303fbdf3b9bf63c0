//! Clients behind a proxy. The tests themselves play the proxy, at 127.0.0.1. `tests/proxies` has nginx and HAProxy.

use std::net::{SocketAddr, UdpSocket};
use std::time::Duration;

use serde_json::json;
use tokio::io::AsyncWriteExt;

use crate::abilities::lacks_loopback_network;
use crate::client::Answer;
use crate::cluster::trio::{Trio, owned_by};
use crate::grpc::client::{Client, field};
use crate::logs::log_files;
use crate::requests::{Requests, read_rest, send_raw};
use crate::server::Server;
use crate::wait::{wait_for_condition, wait_for_part};

const TRUSTED: &str = "nacre.trusted-proxies=127.0.0.1\nnacre.auth.anonymous-from=10.0.0.0/8\n";
const WARNING: &str = "seems to be a proxy";
const PATIENCE: Duration = Duration::from_secs(10);

/// Sends a request, such as `GET /v1/...`, for the client that `forwarded` names.
fn pass_on(server: &Server, forwarded: &str, request: &str) -> Answer {
    let (method, target) = request.split_once(' ').unwrap();
    server.ask_with(method, target, &[("X-Forwarded-For", forwarded), ("User-Agent", "Nacos-Java-Client:v1.4.8")])
}

/// Sends these bytes, and returns the whole answer.
fn exchange(to: SocketAddr, sent: &str) -> String {
    read_rest(send_raw(to, Some(PATIENCE), sent))
}

/// Checks that the log speaks of an unnamed proxy once, or not at all.
fn check_warnings(server: &Server, is_unnamed: bool) {
    if is_unnamed {
        server.wait_for_output(WARNING);
    }
    assert_eq!(server.whole_log().matches(WARNING).count(), usize::from(is_unnamed), "{}", server.log());
}

fn header_for(client: &str) -> String {
    format!("PROXY TCP4 {client} 127.0.0.1 4711 8848\r\n")
}

fn with_grpc(properties: &str, allowed: &str) -> (Server, u16) {
    let mut server = Server::prepared(&[], properties);
    let port = server.enable_grpc();
    server.set_variable("NACRE_HEALTH_ALLOW_NETWORKS", allowed);
    server.restart();
    (server, port)
}

/// Connects a gRPC client that sends `header` first, and then reports the address `reported`.
async fn connect(port: u16, header: &str, reported: &str) -> Client {
    let mut stream = tokio::net::TcpStream::connect(("127.0.0.1", port)).await.unwrap();
    stream.write_all(header.as_bytes()).await.unwrap();
    let mut client = Client::over(stream, port).await;
    let metadata = [field(3, b"ServerCheckRequest"), field(8, reported.as_bytes())].concat();
    client.request_bytes([field(2, &metadata), field(3, &field(2, b"{}"))].concat()).await.unwrap();
    client.introduce("Nacos-Python-Client:v3.2.0").await;
    client
}

#[tokio::test]
async fn the_port_of_a_dead_client_is_tried_if_its_proxy_is_trusted_and_its_network_allowed() {
    if lacks_loopback_network() {
        return;
    }
    for (properties, allowed, header, reported, is_tried) in [
        (TRUSTED, "127.0.0.0/8", header_for("127.0.0.9"), "127.0.0.8", true),
        (TRUSTED, "127.0.0.0/8", String::new(), "127.0.0.9", true),
        (TRUSTED, "127.0.0.0/8", header_for("127.0.0.8"), "127.0.0.9", false),
        (TRUSTED, "127.0.0.1", header_for("127.0.0.9"), "127.0.0.9", false),
        ("", "127.0.0.0/8", String::new(), "127.0.0.9", false),
    ] {
        let case = format!("{properties} {allowed} {header} {reported}");
        let (server, port) = with_grpc(properties, allowed);
        let application = tokio::net::TcpListener::bind("127.0.0.9:0").await.unwrap();
        let mut client = connect(port, &header, reported).await;
        client.register_with("s", json!({"ip": "127.0.0.9", "port": application.local_addr().unwrap().port()})).await;
        // The first attempt comes before the answer, unless the machine is busy.
        let wait = if is_tried { PATIENCE } else { Duration::from_millis(400) };
        assert_eq!(tokio::time::timeout(wait, application.accept()).await.is_ok(), is_tried, "{case}");
        check_warnings(&server, properties.is_empty());
        if is_tried {
            let clients = server.fetch("/v2/ns/client/list").text();
            assert!(clients.contains("_127.0.0.9_"), "{clients}");
            // The node needs a moment to store that the port has been open.
            tokio::time::sleep(Duration::from_secs(1)).await;
            drop((client, application));
            let mut watcher = Client::connect(port).await;
            // Without the port, the instance of this client would wait for 40 s.
            let gone = async {
                while !watcher.list("s").await.is_empty() {
                    tokio::time::sleep(Duration::from_millis(50)).await;
                }
            };
            tokio::time::timeout(PATIENCE, gone).await.expect(&case);
        }
    }
}

#[test]
fn wrong_passwords_lock_out_their_machine_alone_unless_the_proxy_is_unknown() {
    for (properties, status) in [(TRUSTED, 200), ("", 429)] {
        let mut server = Server::prepared(&["--auth"], properties);
        server.set_variable("NACRE_AUTH_ADMIN_PASSWORD", "right-and-long");
        server.restart();
        let log_in = |from: &str, password: &str| {
            pass_on(&server, from, &format!("POST /v1/auth/login?username=nacos&password={password}")).status
        };
        let guesses: Vec<_> =
            (0..11).map(|number| log_in(&format!("10.0.0.{number}, 127.0.0.20"), &format!("w{number}"))).collect();
        assert_eq!((guesses[10], log_in("127.0.0.21", "right-and-long")), (429, status), "{properties}");
        check_warnings(&server, status != 200);
        let logged = if status == 200 { "from 127.0.0.20 answered" } else { "from 127.0.0.1 answered" };
        wait_for_part(PATIENCE, logged, || log_files(&server).into_values().collect());
    }
}

#[test]
fn a_subscriber_gets_its_push_or_is_told_to_ask_sooner() {
    if lacks_loopback_network() {
        return;
    }
    for properties in [TRUSTED, "nacos.core.auth.enabled=false\n"] {
        let (server, socket) = (Server::configured(&[], properties), UdpSocket::bind("127.0.0.9:0").unwrap());
        let list = format!("GET /v1/ns/instance/list?serviceName=s&udpPort={}", socket.local_addr().unwrap().port());
        let pause_ms = || {
            let answer = pass_on(&server, "127.0.0.9", &format!("{list}&clientIP=127.0.0.9"));
            answer.json()["cacheMillis"].as_u64().unwrap()
        };
        assert_eq!(pause_ms(), 10_000);
        pass_on(&server, "127.0.0.8", "POST /v1/ns/instance?serviceName=s&ip=127.0.0.8&port=80");
        wait_for_condition(PATIENCE, "the pause is short", || pause_ms() == 3_000);
        socket.set_nonblocking(true).unwrap();
        let pushed = socket.recv_from(&mut [0; 4096]);
        assert_eq!(pushed.is_ok(), properties == TRUSTED);
        if let Ok((_, from)) = pushed {
            socket.send_to(br#"{"type":"push-ack","lastRefTime":"1"}"#, from).unwrap();
            wait_for_condition(PATIENCE, "the pause is long", || pause_ms() == 10_000);
        }
    }
}

#[test]
fn the_history_names_the_client_that_the_proxy_has_seen() {
    let server = Server::configured(&[], TRUSTED);
    pass_on(&server, "6.6.6.6, 10.0.0.7", "POST /v1/cs/configs?dataId=a&group=G&content=1");
    let publish = "POST /nacos/v1/cs/configs?dataId=a&group=G&content=2 HTTP/1.0\r\nX-Forwarded-For: 6.6.6.6\r\n\r\n";
    assert!(exchange(server.address(), &(header_for("10.0.0.8") + publish)).ends_with("true"));
    let history = server.fetch("/v1/cs/history?search=accurate&dataId=a&group=G").text();
    assert!(history.contains("10.0.0.7") && history.contains("10.0.0.8") && !history.contains("6.6.6.6"), "{history}");
}

#[test]
fn a_proxy_is_refused_until_it_is_named_and_the_log_says_so_once() {
    let server = Server::start(&[]);
    let probe =
        || exchange(server.address(), &(header_for("10.0.0.8") + "GET /nacos/actuator/health HTTP/1.0\r\n\r\n"));
    assert!([probe(), probe()].iter().all(|answer| answer.contains(" 400 ")));
    server.wait_for_output("127.0.0.1 seems to be a proxy, because it sends a PROXY header");
    check_warnings(&server, true);
    server.reconfigure(TRUSTED);
    wait_for_condition(PATIENCE, "the header is read", || probe().contains(" 200 "));
}

#[test]
fn no_client_of_a_proxy_passes_for_a_member_and_members_may_be_trusted() {
    let trio = Trio::start(TRUSTED);
    let (server, pulse) = (&trio.servers[0], "GET /nacos/v1/core/cluster/pulse HTTP/1.0\r\n");
    assert!(exchange(server.address(), &format!("{pulse}\r\n")).contains(" 200 "));
    for sent in
        [format!("{pulse}X-Forwarded-For: 127.0.0.1\r\n\r\n"), format!("{}{pulse}\r\n", header_for("127.0.0.1"))]
    {
        assert!(exchange(server.address(), &sent).contains("has come through a proxy"), "{sent}");
    }
    // The owner only returns the new state to a member, and then the first node lists the instance at once.
    let name = owned_by(1, 3, "s");
    for port in 1..=20 {
        pass_on(server, "10.0.0.7", &format!("POST /v1/ns/instance?serviceName={name}&ip=127.0.0.8&port={port}"));
        let list = pass_on(server, "10.0.0.7", &format!("GET /v1/ns/instance/list?serviceName={name}")).text();
        assert!(list.contains(&format!("\"port\":{port},")), "{list}");
    }
}

#[test]
fn probes_answer_options_and_head_with_their_true_status() {
    let statuses = |server: &Server, path: &str| {
        ["GET", "HEAD", "OPTIONS"].map(|method| server.client().send(method, path, &[], None).unwrap().status)
    };
    let alone = Server::start(&[]);
    for path in ["v1/console/health/liveness", "v3/admin/core/state/readiness", "actuator/health", "v1/cs/health", ""] {
        assert_eq!(statuses(&alone, &format!("/nacos/{path}")), [200; 3], "{path}");
    }
    assert_eq!(statuses(&alone, "/"), [302; 3]);
    let other = alone.ask("OPTIONS", "/v1/console/namespaces");
    assert_eq!(
        (other.status, other.header("Allow"), &*other.text()),
        (200, Some("GET,HEAD,POST,PUT,DELETE,OPTIONS"), "")
    );

    let mut trio = Trio::stopped("");
    trio.servers[0].restart_without_peers();
    let [get, head, options] = statuses(&trio.servers[0], "/nacos/v1/console/health/readiness");
    assert!(get >= 500 && head == get && options == get, "{get} {head} {options}");
}
