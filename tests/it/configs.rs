//! Tests of how long a long poll for configurations waits. `grpc::configurations` tests the rest of the service.

use std::io;
use std::net::SocketAddr;
use std::thread;
use std::time::{Duration, Instant};

use crate::client::Answer;
use crate::requests::Requests;
use crate::server::Server;

const LISTENER: &str = "/v1/cs/configs/listener";
/// What a client listens to: data ID, group, checksum and namespace, as the Java client writes them. The checksum is
/// empty because the client has no such configuration.
const LISTENED: &str = "app.migration\u{2}dubbo\u{2}\u{2}interop\u{1}";

fn listen(address: SocketAddr, headers: &[(&str, &str)], listened: &str) -> io::Result<Answer> {
    address.try_post_form(LISTENER, &[("Listening-Configs", listened)], headers)
}

#[test]
fn a_listener_only_waits_if_it_asks_for_a_long_poll() {
    let server = Server::start(&[]);
    let started = Instant::now();
    let asked = |headers: &[(&str, &str)], listened: &str| {
        let answer = listen(server.address(), headers, listened).unwrap();
        (answer.status, answer.text())
    };
    let waits = ("Long-Pulling-Timeout", "30000");
    assert_eq!(asked(&[], LISTENED), (200, String::new()));
    assert_eq!(asked(&[waits, ("Long-Pulling-Timeout-No-Hangup", "true")], LISTENED), (200, String::new()));
    assert_eq!(asked(&[waits], "").0, 400);
    assert_eq!(asked(&[("Long-Pulling-Timeout", "soon")], LISTENED).0, 400);
    assert!(started.elapsed() < Duration::from_secs(5), "held for {:?}", started.elapsed());

    let started = Instant::now();
    assert_eq!(asked(&[("Long-Pulling-Timeout", "1000")], LISTENED), (200, String::new()));
    assert!(started.elapsed() >= Duration::from_secs(10), "answered after {:?}", started.elapsed());
}

#[test]
fn a_stopping_node_answers_waiting_listeners_at_once() {
    let mut server = Server::start(&[]);
    let address = server.address();
    let held: Vec<_> = (0..20)
        .map(|_| thread::spawn(move || listen(address, &[("Long-Pulling-Timeout", "30000")], LISTENED)))
        .collect();
    thread::sleep(Duration::from_millis(500));
    assert!(held.iter().all(|thread| !thread.is_finished()), "answered at once");
    let started = Instant::now();
    let status = server.term();
    assert!(status.success(), "{status}\n{}", server.log());
    assert!(started.elapsed() < Duration::from_secs(5), "it took {:?} to stop", started.elapsed());
    for thread in held {
        let answer = thread.join().unwrap().unwrap();
        assert_eq!((answer.status, answer.text().as_str()), (200, ""));
    }
    assert!(!server.log().contains("panicked"), "{}", server.log());
}
