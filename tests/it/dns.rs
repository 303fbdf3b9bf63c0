//! Tests of DNS at a running node: its sockets, who may ask, members and restarts. `src/node/dns/tests.rs` has the names
//! and records, and `tests/interop/dns` the real proxies and resolvers.

use std::io::{Read as _, Write as _};
use std::net::{Ipv4Addr, SocketAddr, TcpStream, UdpSocket};
use std::thread;
use std::time::{Duration, Instant};

use hickory_proto::op::{Message, MessageType, OpCode, Query, ResponseCode};
use hickory_proto::rr::{Name, RecordType};

use crate::abilities::lacks_loopback_network;
use crate::auth::{PROPERTIES, Site};
use crate::client::Client;
use crate::cluster::trio::Trio;
use crate::every_day::{LASTING, PATIENCE, run};
use crate::metrics::OPENED;
use crate::program::{execute, nacre};
use crate::requests::{Requests, instance_target};
use crate::server::Server;
use crate::wait::{wait_for_part, wait_for_value};

pub(crate) const ON: &str = "nacos.naming.dns.enabled=true\nnacos.naming.dns.port=0\n";
const MISSING: &str = "Non-Existent Domain";
pub(crate) const UNKNOWN: &str = "Server Failure";
const ORDERS: &str = "DEFAULT_GROUP@@orders";
const OWN: Ipv4Addr = Ipv4Addr::LOCALHOST;
/// Istio delivers other machines from this address, so a node doesn't take it for its own.
const OTHER_MACHINE: Ipv4Addr = Ipv4Addr::new(127, 0, 0, 6);

/// Returns the address for DNS that the log names for the node's start with this number, counted from 0.
fn address_of_start(server: &Server, start: usize) -> SocketAddr {
    let find = || {
        let log = server.whole_log();
        let line = log.lines().filter(|line| line.contains("DNS answers for")).nth(start)?;
        line.rsplit_once(':')?.1.trim_matches('"').parse::<u16>().ok()
    };
    wait_for_value(PATIENCE, "the port for DNS", true, || find().is_some());
    (OWN, find().unwrap()).into()
}

fn address(server: &Server) -> SocketAddr {
    address_of_start(server, 0)
}

fn query(name: &str) -> Vec<u8> {
    let mut message = Message::new(7, MessageType::Query, OpCode::Query);
    message.add_query(Query::query(Name::from_ascii(name).unwrap(), RecordType::A));
    message.to_vec().unwrap()
}

/// Returns the sorted addresses in an answer, or its code if that is an error.
fn shown(answer: &[u8]) -> String {
    let answer = Message::from_vec(answer).unwrap();
    let mut addresses: Vec<String> = answer.answers.iter().map(|record| record.data.to_string()).collect();
    addresses.sort();
    if answer.response_code == ResponseCode::NoError { addresses.join(" ") } else { answer.response_code.to_string() }
}

/// Returns a socket that only takes datagrams from `to`, as that of a resolver does.
fn socket(from: Ipv4Addr, to: SocketAddr) -> UdpSocket {
    let socket = UdpSocket::bind((from, 0)).unwrap();
    socket.connect(to).unwrap();
    socket.set_read_timeout(Some(PATIENCE)).unwrap();
    socket
}

fn receive(socket: &UdpSocket) -> String {
    let mut answer = [0; 2_048];
    let length = socket.recv(&mut answer).unwrap();
    shown(&answer[..length])
}

fn connect(from: Ipv4Addr, to: SocketAddr) -> TcpStream {
    let stream = Client::at(from.into(), to).connect().unwrap();
    stream.set_read_timeout(Some(PATIENCE)).unwrap();
    stream
}

fn framed(query: &[u8]) -> Vec<u8> {
    [&u16::try_from(query.len()).unwrap().to_be_bytes(), query].concat()
}

fn read_answer(stream: &mut TcpStream) -> String {
    let mut length = [0; 2];
    stream.read_exact(&mut length).unwrap();
    let mut answer = vec![0; u16::from_be_bytes(length).into()];
    stream.read_exact(&mut answer).unwrap();
    shown(&answer)
}

/// Asks over UDP and over TCP. Returns both answers if they differ.
fn resolve_from(from: Ipv4Addr, to: SocketAddr, name: &str) -> String {
    let socket = socket(from, to);
    socket.send(&query(name)).unwrap();
    let mut stream = connect(from, to);
    stream.write_all(&framed(&query(name))).unwrap();
    let mut answers = vec![receive(&socket), read_answer(&mut stream)];
    answers.dedup();
    answers.join(" or ")
}

fn orders(to: SocketAddr) -> String {
    resolve_from(OWN, to, "orders.nacos")
}

/// Asks the running process of a node that may have restarted.
pub(crate) fn latest_answer(server: &Server, name: &str) -> String {
    let starts = server.whole_log().matches("DNS answers for").count();
    resolve_from(OWN, address_of_start(server, starts.saturating_sub(1)), name)
}

fn register_two(server: &Server) {
    ["127.0.0.2", "127.0.0.3"].into_iter().for_each(|ip| server.register(ORDERS, ip, 80, LASTING));
}

#[test]
fn answers_follow_the_registry_and_survive_a_kill() {
    let mut server = Server::configured(&["--dns"], &format!("nacos.naming.dns.port=0\n{OPENED}"));
    let dns = address(&server);
    assert_eq!(orders(dns), MISSING);
    register_two(&server);
    assert_eq!(orders(dns), "127.0.0.2 127.0.0.3");
    run(&server, "offline 127.0.0.2").is(0, &[]);
    assert_eq!(orders(dns), "127.0.0.3");
    server.wait_for_text(PATIENCE, "/actuator/prometheus", "nacre_dns_queries_total{result=\"answered\"} 4");
    assert_eq!(server.fetch_json("/v1/ns/service/subscribers?serviceName=orders&pageNo=1&pageSize=9")["count"], 0);

    server.set_variable("NACOS_NAMING_DNS_PORT", &dns.port().to_string());
    server.crash();
    assert_eq!(orders(dns), "127.0.0.3");
    run(&server, "online 127.0.0.2").is(0, &[]);
    server.change("DELETE", &instance_target(ORDERS, "127.0.0.3", 80, ""));
    assert_eq!(orders(dns), "127.0.0.2");
    assert!(server.term().success());
}

#[test]
fn the_properties_of_nacos_change_the_names() {
    let properties = "nacos.naming.dns.domain-suffix=.Svc.Example.\nnacos.naming.dns.default-group=SHOP";
    let server = Server::configured(&[], &format!("{ON}{properties}"));
    server.register("SHOP@@orders", "127.0.0.2", 80, LASTING);
    server.register(ORDERS, "127.0.0.3", 80, LASTING);
    let names = ["orders.svc.example", "orders.DEFAULT_GROUP.svc.example", "orders.nacos"];
    let answers = names.map(|name| resolve_from(OWN, address(&server), name));
    assert_eq!(answers, ["127.0.0.2", "127.0.0.3", "Query Refused"]);
    let page = server.fetch("/service?serviceName=orders&groupName=SHOP").text();
    assert!(page.contains("<code>orders.svc.example</code>"), "{page}");
}

#[test]
fn the_settings_say_who_may_ask() {
    if lacks_loopback_network() {
        return;
    }
    let refused = "Query Refused";
    let console_only = "nacos.core.auth.admin.enabled=true\nnacos.core.auth.console.enabled=true";
    let with_networks = format!("{PROPERTIES}\nnacre.dns.allow-networks=127.0.0.0/8");
    for (properties, expected) in [
        ("", ["10.0.0.1", refused]),
        ("nacre.auth.anonymous-from=127.0.0.6", ["10.0.0.1", "10.0.0.1"]),
        ("nacos.core.auth.enabled=false", ["10.0.0.1", "10.0.0.1"]),
        (console_only, ["10.0.0.1", "10.0.0.1"]),
        ("nacos.core.auth.enabled=false\nnacre.dns.allow-networks=127.0.0.6", [refused, "10.0.0.1"]),
        (PROPERTIES, ["10.0.0.1", refused]),
        (&with_networks, ["10.0.0.1", "10.0.0.1"]),
    ] {
        let server = Server::configured(&[], &format!("{ON}{properties}"));
        let answers = [OWN, OTHER_MACHINE].map(|from| resolve_from(from, address(&server), "0a000001.addr.nacos"));
        assert_eq!(answers, expected, "{properties}");
    }
}

#[test]
fn the_operator_sees_a_refusal_and_a_reload_heals_it() {
    if lacks_loopback_network() {
        return;
    }
    let server = Server::configured(&[], ON);
    let ask = || resolve_from(OTHER_MACHINE, address(&server), "orders.nacos");
    (0..20).for_each(|_| assert_eq!(ask(), "Query Refused"));
    server.wait_for_text(PATIENCE, "/v1/status", "nacre refuses 127.0.0.6");
    server.wait_for_output("DNS refuses 127.0.0.6");
    assert_eq!(server.whole_log().matches("DNS refuses").count(), 1);
    server.reconfigure(&format!("{ON}nacre.dns.allow-networks=127.0.0.6"));
    wait_for_value(PATIENCE, "an answer", MISSING, ask);
    wait_for_value(PATIENCE, "the end of the alert", false, || server.fetch("/v1/status").text().contains("refuses"));
}

#[test]
fn with_authentication_only_the_named_namespaces_are_served() {
    let site = Site::start_with(&format!("{PROPERTIES}\n{ON}"), &[]);
    for namespace in ["public", "dev"] {
        let target = instance_target(ORDERS, "127.0.0.2", 80, &format!("namespaceId={namespace}&{LASTING}"));
        site.manage("POST", &target).expect_ok("a registration");
    }
    let both = || ["orders.nacos", "orders.dev.ns.nacos"].map(|name| resolve_from(OWN, address(&site.server), name));
    let alerts = || site.manage("GET", "/v1/status").json()["nodeAlerts"].to_string();
    assert_eq!(both(), [UNKNOWN; 2]);
    wait_for_part(PATIENCE, "finds no service until nacre.dns.namespaces is set", alerts);
    site.server.reconfigure(&format!("{PROPERTIES}\n{ON}nacre.dns.namespaces=dev,prod"));
    wait_for_value(PATIENCE, "the namespace dev", [MISSING, "127.0.0.2"], both);
    site.server.wait_for_output("DNS is asked about the namespace public");
    wait_for_part(PATIENCE, "DNS is set to serve prod, but no namespace has that id", alerts);
}

#[test]
fn a_reload_does_not_leave_dns_without_a_namespace() {
    let server = Server::configured(&[], ON);
    register_two(&server);
    server.reconfigure(&format!("{PROPERTIES}\n{ON}"));
    server.wait_for_output("finds no service until nacre.dns.namespaces is set");
    server.reconfigure(&format!("{ON}nacre.dns.namespaces=pubilc"));
    server.wait_for_output("DNS is set to serve pubilc, but no namespace has that id");
    assert_eq!((&*orders(address(&server)), server.fetch("/v1/status").status), ("127.0.0.2 127.0.0.3", 200));
}

#[test]
fn instances_that_wait_for_their_clients_after_a_long_downtime_give_no_empty_answer() {
    let mut server = Server::configured(&[], &format!("{ON}nacre.restore.max-downtime-ms=0"));
    register_two(&server);
    server.term_and_restart();
    assert_eq!(latest_answer(&server, "orders.nacos"), UNKNOWN);
    assert_eq!(latest_answer(&server, "cart.nacos"), MISSING);
    server.register(ORDERS, "127.0.0.2", 80, LASTING);
    assert_eq!(latest_answer(&server, "orders.nacos"), "127.0.0.2");
    server.change("DELETE", &instance_target(ORDERS, "127.0.0.2", 80, ""));
    assert_eq!(latest_answer(&server, "orders.nacos"), "");
}

#[test]
fn a_restored_instance_whose_port_another_service_has_taken_gives_an_empty_answer() {
    let mut server = Server::configured(&[], ON);
    server.register(ORDERS, "127.0.0.2", 80, LASTING);
    server.term_and_restart();
    server.register("DEFAULT_GROUP@@cart", "127.0.0.2", 80, LASTING);
    wait_for_value(PATIENCE, "an empty answer", "", || latest_answer(&server, "orders.nacos"));
}

#[test]
fn unread_answers_hold_up_no_other_address_and_arrive_whole() {
    if lacks_loopback_network() {
        return;
    }
    let server = Server::configured(&[], &format!("{ON}nacos.core.auth.enabled=false"));
    (0..200).for_each(|number| server.register("DEFAULT_GROUP@@large", &format!("127.0.1.{number}"), 80, LASTING));
    register_two(&server);
    let mut unread: Vec<TcpStream> = (0..20).map(|_| connect(OTHER_MACHINE, address(&server))).collect();
    unread.iter_mut().for_each(|stream| stream.write_all(&framed(&query("large.nacos")).repeat(500)).unwrap());
    assert_eq!(orders(address(&server)), "127.0.0.2 127.0.0.3");
    (0..500).for_each(|_| assert_eq!(read_answer(&mut unread[0]).split(' ').count(), 200));
}

#[test]
fn a_connection_takes_queries_in_any_pieces_and_ends_at_an_oversized_one() {
    let server = Server::configured(&[], ON);
    register_two(&server);
    let mut stream = connect(OWN, address(&server));
    stream.set_nodelay(true).unwrap();
    let one = framed(&query("orders.nacos"));
    one.iter().for_each(|byte| stream.write_all(&[*byte]).unwrap());
    stream.write_all(&[framed(&[]), framed(&[0; 20]), one.repeat(100)].concat()).unwrap();
    let answers: Vec<String> = (0..102).map(|_| read_answer(&mut stream)).collect();
    assert_eq!(answers[1], "Form Error");
    assert_eq!(answers.iter().filter(|answer| *answer == "127.0.0.2 127.0.0.3").count(), 101);
    stream.write_all(&[0xff, 0xff]).unwrap();
    assert_eq!(stream.read(&mut [0]).unwrap(), 0);
}

#[test]
fn idle_connections_and_a_flood_of_one_machine_shut_out_nobody_else() {
    if lacks_loopback_network() {
        return;
    }
    let server = Server::configured(&[], &format!("{ON}{OPENED}nacos.core.auth.enabled=false\nnacre.dns.max-rate=5"));
    let dns = address(&server);
    register_two(&server);
    let _idle: Vec<TcpStream> = (0..600).map(|_| connect(OTHER_MACHINE, dns)).collect();
    let flooding = socket(OTHER_MACHINE, dns);
    (0..100).for_each(|_| _ = flooding.send(&query("orders.nacos")).unwrap());
    (0..20).for_each(|_| assert_eq!(orders(dns), "127.0.0.2 127.0.0.3"));
    flooding.set_nonblocking(true).unwrap();
    let answered = std::iter::from_fn(|| flooding.recv(&mut [0; 512]).ok()).count();
    assert!((5..100).contains(&answered), "{answered}");
    server.wait_for_text(PATIENCE, "/actuator/prometheus", &format!("{{result=\"limited\"}} {}", 100 - answered));
}

#[test]
fn a_taken_port_stops_the_start_with_advice() {
    let taken = UdpSocket::bind((OWN, 0)).unwrap();
    let home = tempfile::tempdir().unwrap();
    let mut command = nacre();
    command.args(["--dns", "--port", "0", "--bind", "127.0.0.1", "--home"]).arg(home.path());
    let done = execute(command.env("NACOS_NAMING_DNS_PORT", taken.local_addr().unwrap().port().to_string()));
    assert!(done.printed().contains("is in use by another process; nacos.naming.dns.port sets"), "{}", done.printed());
}

#[test]
fn every_member_answers_and_offline_waits_for_the_longest_ttl() {
    let mut trio = Trio::stopped(&format!("{ON}nacos.naming.dns.ttl=1"));
    trio.servers[0].set_variable("NACOS_NAMING_DNS_ENABLED", "false");
    trio.servers[2].set_variable("NACOS_NAMING_DNS_TTL", "2");
    let mut trio = trio.started();
    register_two(&trio.servers[0]);
    for server in &trio.servers[1..] {
        wait_for_value(PATIENCE, "both instances", "127.0.0.2 127.0.0.3", || orders(address(server)));
    }
    let began = Instant::now();
    run(&trio.servers[0], "offline 127.0.0.2 --wait --settle 1s").is(0, &["3 s more for DNS answers", "1 s more for"]);
    assert!(began.elapsed() >= Duration::from_secs(4));
    trio.servers[1..].iter().for_each(|server| assert_eq!(orders(address(server)), "127.0.0.3"));

    // The last living member serves its own data, at once after its start.
    trio.kill9(&[0, 1, 2]);
    trio.servers[1].restart_without_peers();
    let socket = socket(OWN, address_of_start(&trio.servers[1], 1));
    socket.set_nonblocking(true).unwrap();
    let mut answer = [0; 512];
    wait_for_value(PATIENCE, "an answer", true, || {
        socket.send(&query("orders.nacos")).unwrap();
        thread::sleep(Duration::from_millis(50));
        socket.recv(&mut answer).is_ok()
    });
    assert_eq!(shown(&answer), "127.0.0.3");
}
