//! Sends malformed requests. The node must answer each of them with the recorded status or another 4xx, or close the
//! connection. It must neither crash nor need more and more memory.
//!
//! `NACRE_FUZZ_REQUESTS` sets the number of random requests (default: 10,000), and `NACRE_FUZZ_SEED` repeats an earlier
//! run.

use std::io::{Read, Write};
use std::net::{Shutdown, TcpStream};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::thread;
use std::time::Duration;

use fastrand::Rng;

use crate::abilities::lacks_proc;
use crate::client::{encode, form};
use crate::population::{Population, say, setting};
use crate::requests::Requests;
use crate::server::Server;

const REQUESTS: u64 = 10_000;
/// The node's memory may grow by this much during the random requests. Most of it is needed for the instances that they
/// register.
const GROWTH_KIB: u64 = 64 << 10;
const ROUTES: &[(&str, &str)] = &[
    ("POST", "/v1/ns/instance"),
    ("DELETE", "/v1/ns/instance"),
    ("PUT", "/v1/ns/instance"),
    ("PATCH", "/v1/ns/instance"),
    ("GET", "/v1/ns/instance"),
    ("GET", "/v1/ns/instance/list"),
    ("PUT", "/v1/ns/instance/beat"),
    ("GET", "/v1/ns/instance/statuses"),
    ("PUT", "/v1/ns/instance/metadata/batch"),
    ("DELETE", "/v1/ns/instance/metadata/batch"),
    ("POST", "/v1/ns/api"),
    ("DELETE", "/v1/ns/api"),
    ("PUT", "/v1/ns/api"),
    ("PATCH", "/v1/ns/api"),
    ("GET", "/v1/ns/api"),
    ("GET", "/v1/ns/api/list"),
    ("PUT", "/v1/ns/api/beat"),
    ("GET", "/v1/ns/api/statuses"),
    ("PUT", "/v1/ns/api/metadata/batch"),
    ("DELETE", "/v1/ns/api/metadata/batch"),
    ("GET", "/v1/ns/api/srvIPXT"),
    ("GET", "/v1/ns/api/clientBeat"),
    ("GET", "/v1/ns/api/allDomNames"),
    ("PUT", "/v1/ns/health"),
    ("PUT", "/v1/ns/health/instance"),
    ("GET", "/v1/ns/health/server"),
    ("POST", "/v1/ns/service"),
    ("PUT", "/v1/ns/cluster"),
    ("GET", "/v1/ns/operator/metrics"),
    ("GET", "/v1/ns/ops/metrics"),
    ("GET", "/v1/ns/operator/restore"),
    ("POST", "/v2/ns/instance"),
    ("DELETE", "/v2/ns/instance"),
    ("PUT", "/v2/ns/instance"),
    ("GET", "/v2/ns/instance"),
    ("GET", "/v2/ns/instance/list"),
    ("PUT", "/v2/ns/health/instance"),
    ("POST", "/v2/ns/service"),
    ("PUT", "/v2/ns/service"),
    ("GET", "/v2/ns/service"),
    ("GET", "/v2/ns/service/list"),
    ("POST", "/v3/client/ns/instance"),
    ("DELETE", "/v3/client/ns/instance"),
    ("GET", "/v3/client/ns/instance/list"),
    ("GET", "/v1/console/health/liveness"),
    ("GET", "/v1/console/health/readiness"),
    ("GET", "/v1/console/server/state"),
];
const NAMES: &[&str] = &[
    "serviceName",
    "ip",
    "port",
    "weight",
    "metadata",
    "ephemeral",
    "healthy",
    "enabled",
    "clusterName",
    "clusters",
    "namespaceId",
    "groupName",
    "beat",
    "key",
    "dom",
    "valid",
    "checkPort",
    "useInstancePort4Check",
    "healthChecker",
    "protectThreshold",
    "selector",
    "instances",
    "consistencyType",
    "encoding",
    "udpPort",
    "clientIP",
    "healthyOnly",
    "app",
    "tid",
];
const VALUES: &[&str] = &[
    "fuzz",
    "g@@fuzz",
    "@@",
    "@@x",
    "a@@b@@c",
    "10.0.0.1",
    "999.1.1.1",
    "::1",
    "8080",
    "-1",
    "65536",
    "99999999999",
    "0x10",
    "1e309",
    "NaN",
    "-0.0",
    "",
    " ",
    "true",
    "TRUE",
    "null",
    "{}",
    "[]",
    "{",
    "{\"a\":1}",
    "{\"a\":{\"b\":[1,2]}}",
    "{\"a\":\"\\ud800\"}",
    "a=b,c=d",
    "a=b=c",
    "=,=",
    "{\"ip\":\"10.0.0.1\",\"port\":8080,\"serviceName\":\"fuzz\",\"cluster\":\"C\"}",
    "{\"port\":1e99}",
    "{\"ip\":null}",
    "{\"type\":\"TCP\"}",
    "{\"type\":\"HTTP\",\"path\":1}",
    "{\"type\":\"label\",\"expression\":\"CONSUMER.label.x = PROVIDER.label.x\"}",
    "public##g@@fuzz",
    "####",
    "\u{0}",
    "\u{1f600}",
    "GBK",
    "UTF-16",
    "x-nothing",
];

/// Sends raw bytes. Returns the status of the answer, or `None` if the node only closed the connection, and the whole
/// answer.
fn raw(server: &Server, bytes: &[u8]) -> (Option<u16>, String) {
    let mut stream = TcpStream::connect(server.address()).expect("a connection");
    stream.set_read_timeout(Some(Duration::from_secs(10))).expect("a time limit");
    // The node may already have answered and closed the connection.
    let _ = stream.write_all(bytes);
    let _ = stream.shutdown(Shutdown::Write);
    let mut answer = Vec::new();
    let mut part = [0; 4_096];
    loop {
        match stream.read(&mut part) {
            Ok(0) => break,
            Ok(count) => answer.extend_from_slice(&part[..count]),
            Err(error) if matches!(error.kind(), std::io::ErrorKind::WouldBlock | std::io::ErrorKind::TimedOut) => {
                panic!("the answer to {:?} did not end", String::from_utf8_lossy(bytes));
            }
            Err(_) => break,
        }
    }
    let text = String::from_utf8_lossy(&answer).into_owned();
    (text.get(9..12).and_then(|code| code.parse().ok()), text)
}

fn raw_get(server: &Server, target: &str) -> (Option<u16>, String) {
    raw(server, format!("GET {target} HTTP/1.1\r\nHost: x\r\nConnection: close\r\n\r\n").as_bytes())
}

#[test]
fn malformed_paths_and_heads_are_refused() {
    let server = Server::start(&[]);
    let cases: &[(&str, &[u16])] = &[
        ("/nacos/v1/ns/instance/list%", &[400]),
        ("/nacos/v1/ns/instance/%zz", &[400]),
        ("/nacos/v1/ns/instance/%ff", &[400]),
        ("/nacos//v1/ns/instance/list", &[400]),
        ("/nacos/v1/ns/../ns/instance/list", &[400]),
        ("/nacos/v1/ns%2finstance/list", &[400]),
        ("/nacos/v1/ns/instance;a/list", &[400]),
        ("/nacos/v1/ns/instance%00", &[400]),
        ("/nacos/v1/ns/instance\\list", &[400]),
        ("/nacos/v1/ns/nothing", &[501]),
        ("/nacos/v2/ns/nothing", &[404]),
        ("/", &[302]),
        ("/elsewhere", &[404]),
        ("*", &[400, 404]),
        ("nacos", &[400, 404]),
        ("http://other/nacos/v1/console/health/liveness", &[200]),
        ("/nacos/v1/ns/instance/list?serviceName=\u{e4}", &[200, 400]),
        ("/nacos/v1/ns/instance/list?serviceName=\u{1}", &[400]),
        ("/nacos/v1/ns/instance/list?%zz=1&&&=&serviceName=a", &[200]),
        ("/nacos/v1/ns/instance/list?serviceName=%zz", &[400]),
        ("/nacos/v1/ns/instance/list?serviceName=%ff", &[200]),
        ("/nacos/v1/ns/instance/list", &[400]),
    ];
    for (target, allowed) in cases {
        let (status, text) = raw_get(&server, target);
        assert!(status.is_some_and(|status| allowed.contains(&status)), "{target:?}: {text}");
    }
    let heads: &[(&[u8], &[u16])] = &[
        (b"\r\n\r\n", &[400]),
        (b"GET\r\n\r\n", &[400]),
        (b"GET / HTTP/9.9\r\n\r\n", &[400, 505]),
        (b"\x16\x03\x01\x02\x00\x01\x00\x01\xfc\x03\x03", &[400]),
        (b"GET /nacos HTTP/1.1\r\nA b\r\n\r\n", &[400]),
        (b"GET /nacos HTTP/1.1\r\nHost: x\r\n A: b\r\n\r\n", &[400]),
        (b"GET /nacos HTTP/1.1\r\nA: \x00\r\n\r\n", &[400]),
        (b"POST /nacos/v1/ns/instance HTTP/1.1\r\nHost: x\r\nContent-Length: -1\r\n\r\n", &[400]),
        (b"POST /nacos/v1/ns/instance HTTP/1.1\r\nHost: x\r\nContent-Length: 1\r\nContent-Length: 2\r\n\r\nab", &[400]),
        (b"POST /nacos/v1/ns/instance HTTP/1.1\r\nHost: x\r\nTransfer-Encoding: gzip\r\n\r\nab", &[400, 501]),
        (
            b"POST /nacos/v1/ns/instance HTTP/1.1\r\nHost: x\r\nContent-Type: application/x-www-form-urlencoded\r\n\
              Transfer-Encoding: chunked\r\n\r\nzz\r\n",
            &[400],
        ),
        (
            b"POST /nacos/v1/ns/instance HTTP/1.1\r\nHost: x\r\nContent-Type: multipart/form-data\r\nContent-Length: 2\r\n\r\nab",
            &[400],
        ),
    ];
    for (bytes, allowed) in heads {
        let (status, text) = raw(&server, bytes);
        assert!(status.is_none_or(|status| allowed.contains(&status)), "{:?}: {text}", String::from_utf8_lossy(bytes));
    }
    assert_eq!(raw_get(&server, "/nacos/v1/console/health/readiness").0, Some(200));
    assert!(!server.log().contains("panicked"), "{}", server.log());
}

/// Method, path, parameters that replace valid ones, expected status, and the beginning of the expected answer.
type Case = (&'static str, &'static str, &'static [(&'static str, &'static str)], u16, &'static str);

#[test]
fn malformed_parameters_get_the_same_status_as_in_nacos() {
    let server = Server::start(&[]);
    let mut client = server.client();
    // The status is the same as in Nacos: 400 for invalid numbers and names, 500 for values that are out of range or
    // unreadable.
    let cases: &[Case] = &[
        ("POST", "instance", &[("port", "x")], 400, "caused: For input string: \"x\";"),
        ("POST", "instance", &[("port", "99999999999")], 400, "caused: For input string: \"99999999999\";"),
        ("POST", "instance", &[("weight", "heavy")], 400, "caused: For input string: \"heavy\";"),
        ("POST", "instance", &[("weight", "-1")], 500, "caused: instance format invalid: "),
        ("POST", "instance", &[("weight", "NaN")], 400, "caused: For input string: \"NaN\";"),
        ("POST", "instance", &[("metadata", "{\"a\":")], 500, "caused: metadata format incorrect:{\"a\":;"),
        ("POST", "instance", &[("metadata", "[1]")], 500, "caused: metadata format incorrect:[1];"),
        ("POST", "instance", &[("metadata", "{\"a\":{}}")], 500, "caused: metadata format incorrect:"),
        ("POST", "instance", &[("serviceName", "a b")], 400, "caused: dom name can only have these characters"),
        ("POST", "instance", &[("serviceName", "@@x")], 400, "caused: "),
        ("POST", "instance", &[("clusterName", "a_b")], 400, "caused: cluster name can only have these characters"),
        ("POST", "instance", &[("ip", "")], 400, "caused: Param 'ip' is required.;"),
        ("PUT", "instance/beat", &[("beat", "{")], 500, "caused: "),
        ("PUT", "instance/beat", &[("beat", "{\"port\":1}")], 400, "caused: Param 'ip' is required.;"),
        ("PATCH", "instance", &[], 400, "caused: instance not found;"),
        ("GET", "instance", &[("serviceName", "none")], 500, "caused: no service DEFAULT_GROUP@@none found!;"),
        ("PUT", "instance/metadata/batch", &[("metadata", "{")], 500, "caused: metadata format incorrect:{;"),
    ];
    for (method, path, changes, status, said) in cases {
        let mut pairs = vec![("serviceName", "bad"), ("ip", "10.0.0.1"), ("port", "1")];
        for change in *changes {
            pairs.retain(|(name, _)| name != &change.0);
            pairs.push(*change);
        }
        let answer = client.ask(method, &format!("/v1/ns/{path}?{}", form(&pairs)));
        let text = answer.text();
        assert!(
            answer.status == *status && text.starts_with(said),
            "{method} {path} {changes:?}: {} {text}",
            answer.status
        );
    }
    let metrics = client.fetch("/v1/ns/operator/metrics").text();
    assert!(metrics.contains("\"instanceCount\":0"), "something was registered: {metrics}");
}

fn one_of<'a, T: ?Sized>(all: &[&'a T], rng: &mut Rng) -> &'a T {
    all[rng.usize(..all.len())]
}

/// Creates a random request that is more or less valid.
fn sensible(rng: &mut Rng) -> Vec<u8> {
    let (method, path) = ROUTES[rng.usize(..ROUTES.len())];
    let method =
        if rng.u64(..10) == 0 { one_of(&["GET", "PUT", "HEAD", "OPTIONS", "TRACE", "BREW"], rng) } else { method };
    let mut pairs = Vec::new();
    if rng.u64(..4) > 0 {
        pairs.extend([("serviceName", "fuzz"), ("ip", "10.0.0.1"), ("port", "8080")].map(|(n, v)| format!("{n}={v}")));
    }
    for _ in 0..rng.u64(..12) {
        let (name, value) = (one_of(NAMES, rng), one_of(VALUES, rng));
        pairs.insert(0, format!("{name}={}", if rng.u64(..8) == 0 { value.to_owned() } else { encode(value) }));
    }
    let parameters = pairs.join("&");
    let kinds = [
        "application/x-www-form-urlencoded",
        "application/x-www-form-urlencoded; charset=GBK",
        "application/json",
        "text/plain",
    ];
    let kind = one_of(&kinds, rng);
    let agent =
        one_of(&["Nacos-Java-Client:v1.4.2", "Nacos-Go-Client:v1.0.1", "curl/8", "Nacos-Java-Client:vabc", ""], rng);
    let head = |target: &str, more: &str| {
        format!("{method} /nacos{target} HTTP/1.1\r\nHost: x\r\nUser-Agent: {agent}\r\nConnection: close\r\n{more}\r\n")
    };
    match rng.u64(..4) {
        0 => head(path, &format!("Content-Type: {kind}\r\nContent-Length: {}\r\n", parameters.len())) + &parameters,
        1 => {
            let chunk = format!("{:x}\r\n{parameters}\r\n0\r\n\r\n", parameters.len());
            head(path, &format!("Content-Type: {kind}\r\nTransfer-Encoding: chunked\r\n")) + &chunk
        }
        _ => head(&format!("{path}?{parameters}"), ""),
    }
    .into_bytes()
}

/// Changes some bytes of every second request.
fn mutate(bytes: &mut Vec<u8>, rng: &mut Rng) {
    let changes = if rng.u64(..2) == 0 { 0 } else { rng.u64(1..4) };
    for _ in 0..changes {
        let at = rng.usize(..bytes.len());
        match rng.u64(..6) {
            0 => bytes[at] ^= 1 << rng.u64(..8),
            1 => bytes[at] = rng.u8(..),
            2 => bytes.truncate(at.max(1)),
            3 => bytes.insert(at, one_of(&[b"%", b"\r", b"\n", b"\0", b"&", b"=", b"\xff"], rng)[0]),
            4 => {
                let copied = bytes[at..(at + 40).min(bytes.len())].to_vec();
                bytes.splice(at..at, copied);
            }
            _ => drop(bytes.drain(at..(at + 8).min(bytes.len() - 1).max(at))),
        }
    }
}

#[test]
fn random_malformed_requests_do_no_harm() {
    if lacks_proc() {
        return;
    }
    let requests = setting("NACRE_FUZZ_REQUESTS").unwrap_or(REQUESTS);
    let seed = setting("NACRE_FUZZ_SEED").unwrap_or_else(|| fastrand::u64(..1 << 40));
    let mut rng = Rng::with_seed(seed);
    let mut server = Server::start(&[]);
    let people = Population { services: 3, size: 5 };
    people.register(&server);
    let mut before = 0;
    let mut tally = [0u64; 6];
    for number in 0..requests {
        if number == requests / 10 {
            before = server.memory_kib("VmRSS");
        }
        let mut bytes = sensible(&mut rng);
        mutate(&mut bytes, &mut rng);
        let (status, text) = raw(&server, &bytes);
        let shown =
            || format!("request {number} with NACRE_FUZZ_SEED={seed}: {:?}\n{text}", String::from_utf8_lossy(&bytes));
        assert!(server.ended().is_none(), "{}", shown());
        // Nacos answers some invalid requests with 500. Such an answer is only right if it contains a reason. Answers to HEAD
        // have no text, and below `/v3` the refusal of a method is in an envelope.
        let is_wrong_method = text.contains(r#""data":"Request method '"#);
        // HTTP allows empty lines before a request.
        let has_reason = text.contains("caused: ") || is_wrong_method || bytes.trim_ascii_start().starts_with(b"HEAD ");
        let known = status.is_none_or(|status| matches!(status, 100..=499 | 501 | 505) || has_reason);
        assert!(known, "{}", shown());
        tally[usize::from(status.unwrap_or(0) / 100)] += 1;
    }
    let after = server.memory_kib("VmRSS");
    say(&format!(
        "fuzz test: {requests} requests (NACRE_FUZZ_SEED={seed}): {} closed without an answer, {} of 2xx, {} of 4xx, {} of 5xx; \
         VmRSS {before} -> {after} KiB",
        tally[0], tally[2], tally[4], tally[5]
    ));
    assert!(after < before + GROWTH_KIB, "memory grew from {before} to {after} KiB");
    assert_eq!(raw_get(&server, "/nacos/v1/console/health/readiness").0, Some(200));
    assert!(!server.log().contains("panicked"), "{}", server.log());
    people.assert_listed(&server);
    server.crash();
    server.assert_undamaged();
}

/// Sends requests that are valid except for one strange value. Every route is tested with every parameter and every
/// value.
#[test]
fn strange_parameter_values_are_answered_on_every_route() {
    let server = Server::start(&["--durability", "off"]);
    let next = AtomicUsize::new(0);
    thread::scope(|scope| {
        for _ in 0..8 {
            scope.spawn(|| {
                let mut client = server.client();
                while let Some((method, path)) = ROUTES.get(next.fetch_add(1, Ordering::Relaxed)) {
                    for (name, value) in NAMES.iter().flat_map(|name| VALUES.iter().map(move |value| (*name, *value))) {
                        let mut pairs = vec![("serviceName", "fuzz"), ("ip", "10.0.0.1"), ("port", "8080")];
                        pairs.retain(|(good, _)| *good != name);
                        pairs.push((name, value));
                        let target = format!("/nacos{path}?{}", form(&pairs));
                        let answer = client.send(method, &target, &[], None);
                        let answer = answer.unwrap_or_else(|error| panic!("{method} {target}: {error}"));
                        let known = answer.status < 500 || answer.text().starts_with("caused: ");
                        assert!(known, "{method} {target}: {} {}", answer.status, answer.text());
                    }
                }
            });
        }
    });
    assert!(!server.log().contains("panicked"), "{}", server.log());
}
