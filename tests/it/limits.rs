//! Tests of limits for time and size, and of HTTP features that clients may rely on.

use std::io::{ErrorKind, Read, Write};
use std::net::TcpStream;
use std::thread;
use std::time::{Duration, Instant};

use serde_json::json;

use crate::client::{Answer, form};
use crate::population::{Population, is_beat_ok, list_target, listed};
use crate::requests::{FORM, Requests, read_rest};
use crate::server::Server;

const HEAD_MS: u64 = 400;
const BODY_MS: u64 = 600;
const IDLE_MS: u64 = 800;
/// The node checks time limits every 500 ms, so connections may live up to a second longer. The rest is for a busy
/// machine.
const SLACK_MS: u64 = 2_500;
const SLOW_CLIENTS: usize = 20;
/// These limits are either defaults or set by the properties below.
const HEAD_BYTES: usize = 128 << 10;
const BODY_BYTES: usize = 64 << 10;
const ROW_BYTES: usize = 64 << 10;
const PARAMETERS: usize = 10_000;

fn connect(server: &Server) -> TcpStream {
    let stream = TcpStream::connect(server.address()).expect("a connection");
    stream.set_read_timeout(Some(Duration::from_secs(20))).expect("a time limit");
    stream
}

/// Sends these bytes and returns everything that the node sends until it closes the connection.
fn exchange(server: &Server, bytes: &[u8]) -> String {
    let mut stream = connect(server);
    // The node may answer and close the connection before it has read everything.
    let _ = stream.write_all(bytes);
    let mut answer = Vec::new();
    match stream.read_to_end(&mut answer) {
        Ok(_) => {}
        Err(error) => assert_eq!(error.kind(), ErrorKind::ConnectionReset, "{error}"),
    }
    String::from_utf8_lossy(&answer).into_owned()
}

fn status(answer: &str) -> u16 {
    let code = answer.strip_prefix("HTTP/1.1 ").or_else(|| answer.strip_prefix("HTTP/1.0 "));
    let code = code.and_then(|rest| rest.get(..3)?.parse().ok());
    code.unwrap_or_else(|| panic!("no status line: {answer:?}"))
}

/// Sends `first` and then one byte every 50 ms. Returns the time after which the node closed the connection.
fn dribble(server: &Server, first: &[u8], give_up: Duration) -> Duration {
    let mut stream = connect(server);
    let started = Instant::now();
    stream.write_all(first).expect("the beginning of a request");
    stream.set_read_timeout(Some(Duration::from_millis(50))).expect("a time limit");
    let mut byte = [0];
    while started.elapsed() < give_up {
        match stream.read(&mut byte) {
            Ok(0) => return started.elapsed(),
            Ok(_) => {}
            Err(error) if matches!(error.kind(), ErrorKind::WouldBlock | ErrorKind::TimedOut) => {}
            Err(_) => return started.elapsed(),
        }
        if stream.write_all(b"x").is_err() {
            return started.elapsed();
        }
    }
    panic!("the connection is still open after {give_up:?}");
}

#[test]
fn slow_and_idle_connections_are_closed_without_disturbing_others() {
    let properties = format!(
        "nacre.http.head-timeout-ms={HEAD_MS}\nnacre.http.body-timeout-ms={BODY_MS}\nnacre.http.idle-timeout-ms={IDLE_MS}\n"
    );
    let server = Server::configured(&[], &properties);
    let body = b"POST /nacos/v1/ns/instance HTTP/1.1\r\nHost: x\r\nContent-Type: application/x-www-form-urlencoded\r\n\
        Content-Length: 1000\r\n\r\nserviceName=";
    let head = b"GET /nacos/v1/ns/instance/list?serviceName=";
    let give_up = Duration::from_secs(15);
    thread::scope(|scope| {
        let mut slow = Vec::new();
        for _ in 0..SLOW_CLIENTS {
            for (first, limit_ms) in [(&head[..], HEAD_MS), (&body[..], BODY_MS)] {
                let server = &server;
                slow.push((limit_ms, scope.spawn(move || dribble(server, first, give_up))));
            }
        }
        let mut unused = connect(&server);
        let mut client = server.client();
        let mut times = Vec::new();
        for _ in 0..100 {
            let asked = Instant::now();
            assert_eq!(client.get(&list_target(0)).expect("an answer").status, 200);
            times.push(asked.elapsed());
            thread::sleep(Duration::from_millis(5));
        }
        times.sort_unstable();
        // The slowest requests don't count, because the whole machine may pause for a moment.
        assert!(times[94] < Duration::from_secs(1), "another client waited: {:?}", &times[90..]);
        for (limit_ms, slow) in slow {
            let open = slow.join().expect("a slow client").as_millis();
            let (least, most) = (u128::from(limit_ms), u128::from(limit_ms + SLACK_MS));
            assert!((least..most).contains(&open), "with a limit of {limit_ms} ms cut off after {open} ms");
        }
        let mut byte = [0];
        assert_eq!(
            unused.read(&mut byte).expect("the server closes"),
            0,
            "a connection without a request must be closed"
        );
    });
    // An idle connection must be closed after its time limit, and not earlier.
    let mut kept = connect(&server);
    kept.write_all(b"GET /nacos/v1/console/health/liveness HTTP/1.1\r\nHost: x\r\n\r\n").expect("a request");
    let started = Instant::now();
    let answer = read_rest(kept);
    let open_ms = started.elapsed().as_millis();
    assert_eq!(status(&answer), 200);
    let (least, most) = (u128::from(IDLE_MS), u128::from(IDLE_MS + SLACK_MS));
    assert!((least..most).contains(&open_ms), "idle for {open_ms} ms");
}

#[test]
fn oversize_heads_bodies_and_rows_are_refused_and_nothing_is_stored() {
    let server = Server::configured(&[], &format!("nacre.http.max-body-bytes={BODY_BYTES}\n"));
    let long = "x".repeat(HEAD_BYTES);
    let target =
        exchange(&server, format!("GET /nacos/v1/ns/instance/list?a={long} HTTP/1.1\r\nHost: x\r\n\r\n").as_bytes());
    assert!(matches!(status(&target), 414 | 431), "{target}");
    let header = exchange(&server, format!("GET /nacos/x HTTP/1.1\r\nHost: x\r\nA: {long}\r\n\r\n").as_bytes());
    assert_eq!(status(&header), 431);
    let many = "A: b\r\n".repeat(1_000);
    let headers = exchange(&server, format!("GET /nacos/x HTTP/1.1\r\nHost: x\r\n{many}\r\n").as_bytes());
    assert_eq!(status(&headers), 431);

    let form_head = |rest: &str| {
        format!(
            "POST /nacos/v1/ns/instance?serviceName=big&ip=10.0.0.1&port=1 HTTP/1.1\r\nHost: x\r\n\
             Content-Type: application/x-www-form-urlencoded\r\n{rest}\r\n\r\n"
        )
    };
    let announced = exchange(&server, form_head("Content-Length: 99999999999").as_bytes());
    assert_eq!(status(&announced), 413, "{announced}");
    let mut chunked = form_head("Transfer-Encoding: chunked").into_bytes();
    for _ in 0..BODY_BYTES / 4_096 + 2 {
        chunked.extend_from_slice(format!("1000\r\n{}\r\n", "y".repeat(4_096)).as_bytes());
    }
    let chunked = exchange(&server, &chunked);
    assert_eq!(status(&chunked), 413, "{chunked}");
    assert!(chunked.contains(&BODY_BYTES.to_string()), "the answer must contain the limit: {chunked}");

    let mut client = server.client();
    let value = "v".repeat(ROW_BYTES);
    let query = form(&[
        ("serviceName", "big"),
        ("ip", "10.0.0.1"),
        ("port", "1"),
        ("metadata", &json!({"k": value}).to_string()),
    ]);
    // This is larger than the limit for bodies, but headers and the request line have a limit of their own.
    let answer = client.ask("POST", &format!("/v1/ns/instance?{query}"));
    assert_eq!(answer.status, 414, "{}", answer.text());
    let body = client.fetch("/v1/ns/operator/metrics").text();
    assert!(body.contains("\"instanceCount\":0"), "something was stored: {body}");
}

/// Sends metadata that make a row too large for the store.
#[test]
fn a_row_that_cannot_be_stored_is_refused_with_its_size() {
    let server = Server::start(&[]);
    let mut client = server.client();
    let mut send = |method: &str, path: &str, length: usize| -> Answer {
        let metadata = json!({"k": "v".repeat(length)}).to_string();
        let pairs = [("serviceName", "DEFAULT_GROUP@@big"), ("ip", "10.0.0.1"), ("port", "1"), ("metadata", &metadata)];
        client.exchange(method, path, &[("Content-Type", FORM)], Some(form(&pairs).as_bytes())).expect("an answer")
    };
    for length in [ROW_BYTES, 20 * ROW_BYTES] {
        let answer = send("POST", "/v1/ns/instance", length);
        assert_eq!(answer.status, 400, "{}", answer.text());
        assert!(answer.text().starts_with("caused: ") && answer.text().contains("65536"), "{}", answer.text());
    }
    assert_eq!(send("POST", "/v1/ns/instance", 1_000).text(), "ok");
    for (method, path) in [
        ("PUT", "/v1/ns/instance"),
        ("PATCH", "/v1/ns/instance"),
        ("PUT", "/v1/ns/instance/metadata/batch?consistencyType=ephemeral"),
    ] {
        let answer = send(method, path, ROW_BYTES);
        assert_eq!(answer.status, 400, "{method} {path}: {}", answer.text());
    }
    // Metadata just below the limit are accepted, and the refused requests have changed nothing.
    let mut client = server.client();
    let get = |client: &mut crate::client::Client| {
        let answer = client.fetch("/v1/ns/instance/list?serviceName=big");
        listed(&answer).into_values().map(|shape| shape.metadata["k"].len()).collect::<Vec<_>>()
    };
    assert_eq!(get(&mut client), [1_000]);
    assert_eq!(send("PUT", "/v1/ns/instance", ROW_BYTES - 1_000).text(), "ok");
    assert_eq!(get(&mut client), [ROW_BYTES - 1_000]);
    assert_eq!(client.fetch("/v1/console/health/readiness").status, 200);
}

#[test]
fn parameters_beyond_the_limit_are_ignored_as_in_nacos() {
    let server = Server::start(&[]);
    let mut client = server.client();
    let filler = |count: usize| (0..count).map(|i| format!("p{i}=1&")).collect::<String>();
    let own = "serviceName=many&ip=10.0.0.1&port=1";
    let mut post = |body: String| client.post("/v1/ns/instance", FORM, body.as_bytes());
    let within = post(filler(PARAMETERS - 3) + own);
    assert_eq!((within.status, within.text().as_str()), (200, "ok"));
    let beyond = post(filler(PARAMETERS - 2) + own);
    assert_eq!((beyond.status, beyond.text().as_str()), (400, "caused: Param 'port' is required.;"));
    let far = post(filler(100_000) + own);
    assert_eq!((far.status, far.text().as_str()), (400, "caused: Param 'serviceName' is required.;"));
}

#[test]
fn http_1_0_and_persistent_connections_work() {
    let server = Server::start(&[]);
    let people = Population { services: 2, size: 3 };
    people.register(&server);
    let old = exchange(&server, b"GET /nacos/v1/console/health/liveness HTTP/1.0\r\n\r\n");
    assert!(status(&old) == 200 && old.ends_with("\r\n\r\nOK"), "{old}");
    let beat = "PUT /nacos/v1/ns/instance/beat?serviceName=people.s0&ip=10.0.0.0&port=1000 HTTP/1.0\r\n";
    let old = exchange(&server, format!("{beat}Content-Length: 0\r\n\r\n").as_bytes());
    let body = old.split_once("\r\n\r\n").expect("an end of the head").1.as_bytes().to_vec();
    assert!(is_beat_ok(&Answer { status: status(&old), headers: vec![], body }), "{old}");

    // Many requests use one connection, and several are sent before the first answer arrives.
    let mut stream = connect(&server);
    let near = stream.local_addr().expect("an address");
    let request = b"GET /nacos/v1/console/health/liveness HTTP/1.1\r\nHost: x\r\n\r\n";
    let last = b"GET /nacos/v1/console/health/liveness HTTP/1.1\r\nHost: x\r\nConnection: close\r\n\r\n";
    stream.write_all(&[&request.repeat(20)[..], last].concat()).expect("requests");
    let answers = read_rest(stream);
    assert_eq!(answers.matches("HTTP/1.1 200 ").count(), 21, "on {near}: {answers}");
    // Old proxies use HTTP/1.0 with keep-alive.
    let kept = exchange(
        &server,
        b"GET /nacos/v1/console/health/liveness HTTP/1.0\r\nConnection: keep-alive\r\n\r\n\
          GET /nacos/v1/console/health/liveness HTTP/1.0\r\n\r\n",
    );
    assert_eq!(kept.matches(" 200 ").count(), 2, "{kept}");
}

#[test]
fn repeated_cluster_names_do_not_multiply_the_list() {
    let server = Server::start(&[]);
    let mut client = server.client();
    for ip in 1..=5 {
        client.change("POST", &format!("/v1/ns/instance?serviceName=s&clusterName=A&ip=1.1.1.{ip}&port=80"));
    }
    let hosts =
        |clusters: &str| server.fetch(&format!("/v1/ns/instance/list?serviceName=s&clusters={clusters}")).hosts().len();
    assert_eq!((hosts("A"), hosts("A,A"), hosts("A,B,A")), (5, 10, 10), "twice counts twice, as in the reference");
    assert_eq!(hosts(&"A,".repeat(20_000)), 10);
}
