//! Tests of SIGTERM, SIGINT and SIGHUP.

use std::io::{Read, Write};
use std::net::TcpStream;
use std::thread;
use std::time::{Duration, Instant};

use crate::requests::{FORM, Requests, read_rest, send_raw};
use crate::server::Server;
use crate::wait::wait_for_count;

const TIMEOUT: Duration = Duration::from_secs(20);
const LIST: &str = "/v1/ns/instance/list?serviceName=orders";
const INSTANCE: &str = "/v1/ns/instance?serviceName=orders&ip=10.0.0.1&port=80";

/// Sends SIGHUP and waits until the log says for the `times`-th time that it was handled. Returns the whole log.
fn reload(server: &Server, times: usize) -> String {
    server.signal("HUP");
    let count = || server.whole_log().lines().filter(|line| line.contains("SIGHUP: ")).count();
    wait_for_count(TIMEOUT, "SIGHUP is handled", times, count);
    // There may be a second line after the first one.
    thread::sleep(Duration::from_millis(50));
    server.whole_log()
}

/// Waits until the log says that the node is stopping.
fn wait_for_stop(server: &Server) {
    server.wait_for_output("SIGTERM: stopping");
}

/// Sends a request whose body is not complete yet.
fn half_a_request(server: &Server) -> TcpStream {
    let head = "POST /nacos/v1/ns/instance HTTP/1.1\r\nHost: a\r\nContent-Type: application/x-www-form-urlencoded\r\n";
    let half = format!("{head}Content-Length: 37\r\n\r\nserviceName=late&ip=");
    let stream = send_raw(server.address(), Some(TIMEOUT), &half);
    // The node must have read this part before it gets the signal to stop.
    thread::sleep(Duration::from_millis(200));
    stream
}

#[test]
fn a_stop_is_quick_with_idle_connections_and_loses_nothing() {
    let mut server = Server::start(&["--durability", "interval"]);
    server.change("POST", INSTANCE);
    let mut idle: Vec<_> = (0..100).map(|_| server.client()).collect();
    for client in &mut idle {
        assert_eq!(client.fetch(LIST).status, 200);
    }
    let started = Instant::now();
    assert!(server.term().success());
    let took = started.elapsed();
    println!("TERM to exit with 100 idle connections: {took:?}");
    // The node would only wait for connections with an unfinished request, for up to 5 s.
    assert!(took < Duration::from_secs(4), "{took:?}");
    drop(idle);
    server.restart();
    assert_eq!(server.restore_report()["rows"], 1, "{}", server.restore_report());
}

#[test]
fn a_stopping_node_finishes_requests_and_refuses_new_ones() {
    let mut server = Server::configured(&[], "nacre.shutdown.drain-ms=10000");
    let mut stream = half_a_request(&server);
    server.signal("TERM");
    wait_for_stop(&server);
    let deadline = Instant::now() + Duration::from_secs(5);
    while TcpStream::connect(server.address()).is_ok() {
        assert!(Instant::now() < deadline, "a stopping node must refuse new connections");
        assert!(server.ended().is_none(), "the node must wait for the request");
        thread::sleep(Duration::from_millis(10));
    }
    thread::sleep(Duration::from_millis(300));
    assert!(server.ended().is_none(), "the node must wait for the request");
    stream.write_all(b"10.0.0.1&port=808").expect("the rest");
    let answer = read_rest(stream);
    assert!(answer.starts_with("HTTP/1.1 200") && answer.ends_with("ok"), "{answer}");
    assert!(server.wait_end(Duration::from_secs(8)).success());
    server.restart();
    assert_eq!(server.restore_report()["rows"], 1, "what was acknowledged while stopping is there");
}

#[test]
fn the_time_limit_for_finishing_requests_can_be_changed_live() {
    let mut server = Server::configured(&[], "nacre.shutdown.drain-ms=60000");
    server.configure("nacre.shutdown.drain-ms=400");
    let log = reload(&server, 1);
    assert!(log.contains("in effect changed=\"nacre.shutdown.drain-ms"), "{log}");
    let mut stream = half_a_request(&server);
    let started = Instant::now();
    server.signal("INT");
    assert!(server.wait_end(TIMEOUT).success());
    let took = started.elapsed();
    assert!(took > Duration::from_millis(400) && took < Duration::from_secs(20), "{took:?}");
    assert!(!matches!(stream.read(&mut [0]), Ok(1..)), "cut off without an answer");
    assert!(server.log().contains("closed before their requests were finished"), "{}", server.log());
}

#[test]
fn a_second_signal_ends_at_once() {
    let mut server = Server::configured(&[], "nacre.shutdown.drain-ms=60000");
    server.change("POST", INSTANCE);
    let _stream = half_a_request(&server);
    server.signal("TERM");
    // If both signals arrived at the same time, the node could handle either of them first.
    wait_for_stop(&server);
    thread::sleep(Duration::from_millis(300));
    assert!(server.ended().is_none());
    let started = Instant::now();
    server.signal("INT");
    assert_eq!(server.wait_end(TIMEOUT).code(), Some(1));
    assert!(started.elapsed() < Duration::from_secs(10), "{:?}", started.elapsed());
    assert!(server.log().contains("SIGINT again: ending at once"), "{}", server.log());
    server.restart();
    assert_eq!(server.restore_report()["rows"], 1);
    server.assert_undamaged();
}

#[test]
fn sighup_puts_live_properties_into_effect() {
    let mut server = Server::configured(&[], "");
    let mut client = server.client();
    let cors = [("Origin", "https://a.example"), ("Access-Control-Request-Method", "GET")];
    let body = format!("serviceName=big&ip=10.0.0.1&port=1&x={}", "x".repeat(100 << 10)).into_bytes();
    let post = |server: &Server| server.post("/v1/ns/instance", FORM, &body).status;
    let long = format!("{LIST}&x={}", "x".repeat(40 << 10));
    assert_ne!(client.ask_with("OPTIONS", LIST, &cors).status, 200);
    assert_eq!((post(&server), client.fetch(&long).status), (200, 200));
    assert!(reload(&server, 1).contains("has not changed"));
    // Otherwise this connection might reach its idle timeout during the test.
    drop(client);
    server.configure(
        "nacre.cors.allow-origins=https://a.example\nnacre.http.max-body-bytes=64KB\nserver.max-http-header-size=32KB\n\
         nacre.http.idle-timeout-ms=300\nnacre.log.level=debug\nnacre.push.allow-client-ip=10.0.0.0/8\n\
         nacre.store.durability=written\nserver.port=1\n",
    );
    let log = reload(&server, 3);
    for key in ["nacre.cors.allow-origins", "nacre.push.allow-client-ip", "nacre.log.level"] {
        assert!(log.lines().any(|line| line.contains("now in effect changed=") && line.contains(key)), "{key}: {log}");
    }
    // The port is set by a flag, so the different port in the file has no effect.
    assert!(log.contains("at the next start changed=\"nacre.store.durability\"\n"), "{log}");
    assert!(!log.contains("DEBUG"), "{log}");
    let mut client = server.client();
    assert_eq!(client.ask_with("OPTIONS", LIST, &cors).status, 200);
    assert_eq!(post(&server), 413);
    assert_eq!(server.fetch(&long).status, 431);
    thread::sleep(Duration::from_millis(2_000));
    assert!(client.exchange("GET", LIST, &[], None).is_err(), "an idle connection is closed earlier now");
    server.wait_for_output("over its time limit");
    assert!(server.log().contains("DEBUG"), "{}", server.log());
    assert_eq!(server.fetch(LIST).status, 200);
    // The next SIGHUP mentions the setting that still waits for a restart, but no other one, because nothing else has
    // changed.
    let log = reload(&server, 4);
    assert_eq!(log.matches("take effect at the next start").count(), 2, "{log}");
    assert_eq!(log.matches("now in effect changed=").count(), 1, "{log}");
    assert!(server.term().success());
}

#[test]
fn an_invalid_configuration_is_ignored_and_logged_in_one_line() {
    let mut server = Server::configured(&[], "nacre.cors.allow-origins=https://a.example\n");
    let cors = [("Origin", "https://a.example"), ("Access-Control-Request-Method", "GET")];
    server.configure("nacre.cors.allow-origins=https://b.example\nnacre.http.max-body-bytes=many\n");
    let log = reload(&server, 1);
    let lines: Vec<_> = log.lines().filter(|line| line.contains("SIGHUP")).collect();
    assert_eq!(lines.len(), 1, "{log}");
    assert!(lines[0].contains("the configuration is unchanged") && lines[0].contains("max-body-bytes=many"), "{log}");
    assert_eq!(server.ask_with("OPTIONS", LIST, &cors).status, 200);
    assert!(server.ended().is_none());
    assert!(server.term().success());
}

#[test]
fn authentication_can_be_turned_on_and_off_live() {
    let mut server = Server::configured(&[], "");
    server.change("POST", INSTANCE);
    let on = "nacos.core.auth.enabled=true\nnacre.auth.admin.password=a-password-of-the-test\n";
    server.configure(on);
    reload(&server, 1);
    assert_eq!(server.ask("POST", INSTANCE).status, 403);
    let token = server.log_in("nacos", "a-password-of-the-test");
    let with_token = format!("{INSTANCE}&accessToken={token}");
    server.change("POST", &with_token);
    // An invalid key is refused. Authentication stays on, and the old token is still valid.
    server.configure(&format!("{on}nacos.core.auth.default.token.secret.key=short\n"));
    reload(&server, 2);
    assert_eq!(server.ask("POST", INSTANCE).status, 403);
    server.change("POST", &with_token);
    server.configure("");
    reload(&server, 3);
    assert_eq!(server.ask("POST", INSTANCE).status, 403);
    server.configure("nacos.core.auth.enabled=false\n");
    reload(&server, 4);
    server.change("POST", INSTANCE);
    assert!(server.term().success());
}

#[test]
fn a_server_comes_back_on_its_port_however_it_ended() {
    let mut server = Server::start(&[]);
    let address = server.address();
    server.kill9();
    assert!(server.client().get("/nacos/v1/console/health/readiness").is_err(), "a killed server answers");
    server.restart();
    let status = server.term();
    assert!(status.success(), "after SIGTERM: {status}\n{}", server.log());
    server.restart();
    assert_eq!(server.address(), address);
    assert!(std::fs::read_dir(server.home()).expect("a home").next().is_some(), "nothing was written below --home");
}
