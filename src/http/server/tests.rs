use std::io;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use tokio::io::{AsyncRead, AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::sync::{Notify, oneshot};
use tokio::task::JoinHandle;
use tokio::time::{Instant, sleep, timeout};

use super::*;
use crate::http::body::{self, BodyError};
use crate::http::world::{self, LOCALHOST};
use crate::net::server::Stats;
use crate::net::server::{PLACE_WAIT, is_of_one_connection};

/// The time limits are short, so that the tests are fast. They are still long enough that a busy machine doesn't exceed
/// them by accident.
fn limits() -> Limits {
    Limits {
        max_head_bytes: MIN_HEAD_BYTES,
        head_timeout_ms: 250,
        body_timeout_ms: 250,
        idle_timeout_ms: 250,
        write_timeout_ms: 250,
        linger_ms: 250,
        drain_ms: 250,
        reap_every_ms: 20,
        ..Limits::default()
    }
}

struct Running {
    address: std::net::SocketAddr,
    server: Server,
    stop: Option<oneshot::Sender<()>>,
    task: JoinHandle<usize>,
    /// Lets `/wait` answer.
    go: Arc<Notify>,
    /// Set when a `/wait` has begun.
    waiting: Arc<AtomicBool>,
}

impl Running {
    async fn stop(mut self) -> usize {
        self.stop.take().unwrap().send(()).unwrap();
        self.task.await.unwrap()
    }

    /// Like `stop`, but also returns how long the server has waited. Virtual time doesn't wait for sockets, so no client
    /// may be sending.
    async fn stop_in_virtual_time(self) -> (usize, Duration) {
        tokio::time::pause();
        let begun = Instant::now();
        let cut = self.stop().await;
        let took = begun.elapsed();
        tokio::time::resume();
        (cut, took)
    }

    /// Sends `request` on a new connection, and returns the connection.
    async fn send(&self, request: &[u8]) -> TcpStream {
        self.send_from(LOCALHOST, request).await
    }

    /// Like `send`, but connects from `ip`, so that the server sees another client.
    async fn send_from(&self, ip: &str, request: &[u8]) -> TcpStream {
        let mut stream = world::connect(ip, self.address).await;
        stream.write_all(request).await.unwrap();
        stream
    }

    /// Sends `request` on a new connection, and returns everything that the server sends until it closes the
    /// connection.
    async fn exchange(&self, request: &[u8]) -> String {
        to_end(&mut self.send(request).await).await
    }

    /// Returns a connection from `ip` on which the server has answered a request for `path`.
    async fn idle_from(&self, ip: &str, path: &str) -> TcpStream {
        let mut stream = world::connect(ip, self.address).await;
        get(&mut stream, path).await;
        stream
    }

    /// Returns a connection on which the server has begun to serve `/wait`.
    async fn begin_waiting(&self) -> TcpStream {
        let stream = self.send(b"GET /wait HTTP/1.1\r\n\r\n").await;
        while !self.waiting.load(Ordering::SeqCst) {
            sleep(Duration::from_millis(5)).await;
        }
        stream
    }
}

/// Requests `path` on a connection that stays open, and returns the answer.
async fn get(stream: &mut TcpStream, path: &str) -> String {
    stream.write_all(format!("GET {path} HTTP/1.1\r\n\r\n").as_bytes()).await.unwrap();
    until(stream, &format!("GET {path} ")).await
}

async fn to_end(stream: &mut (impl AsyncRead + Unpin)) -> String {
    let mut answer = Vec::new();
    // The server may reset the connection after its answer. The error doesn't matter then.
    let _ = timeout(Duration::from_secs(4), stream.read_to_end(&mut answer)).await.expect("connection stays open");
    String::from_utf8(answer).unwrap()
}

/// Reads from the connection until the received text ends with `end`.
async fn until(stream: &mut TcpStream, end: &str) -> String {
    let mut answer = String::new();
    while !answer.ends_with(end) {
        let byte = timeout(Duration::from_secs(4), stream.read_u8()).await.expect("no answer");
        answer.push(byte.unwrap_or_else(|fault| panic!("{fault} after {answer:?}")) as char);
    }
    answer
}

/// Starts a server that answers each request with its method, path and body, or with a message if the body can't be
/// read. A request for `/wait` is only answered when the test allows it. The answer to `/big` has 64 MiB.
async fn start(limits: Limits) -> Running {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    let server = Server::alone(limits);
    let (stop, stopped) = oneshot::channel();
    let (go, waiting) = (Arc::new(Notify::new()), Arc::new(AtomicBool::new(false)));
    let service = {
        let (go, waiting) = (Arc::clone(&go), Arc::clone(&waiting));
        move |request: Request<Incoming>, conn: Arc<Conn>| {
            let (go, waiting) = (Arc::clone(&go), Arc::clone(&waiting));
            async move {
                assert!(conn.peer().ip().is_loopback());
                let (head, incoming) = request.into_parts();
                if head.uri.path() == "/big" {
                    return Response::new(Full::from(vec![b'x'; 64 << 20]));
                }
                let mut response = Response::new(Full::default());
                let body = body::read(incoming, 100_000, &conn).await;
                if head.uri.path() == "/wait" {
                    waiting.store(true, Ordering::SeqCst);
                    go.notified().await;
                }
                *response.body_mut() = match body {
                    Ok(body) if body.len() > 100 => Full::from(format!("{} bytes", body.len())),
                    Ok(body) => Full::from(format!("{} {} {}", head.method, head.uri, String::from_utf8_lossy(&body))),
                    Err(fault) => {
                        *response.status_mut() = match fault {
                            BodyError::TooLarge { .. } => StatusCode::PAYLOAD_TOO_LARGE,
                            BodyError::Broken(_) => StatusCode::BAD_REQUEST,
                        };
                        Full::from(fault.to_string())
                    }
                };
                response
            }
        }
    };
    let task = tokio::spawn({
        let server = server.clone();
        async move {
            let stop = async {
                let _ = stopped.await;
            };
            server.run(listener, service, stop).await
        }
    });
    Running { address, server, stop: Some(stop), task, go, waiting }
}

fn status(answer: &str) -> &str {
    answer.get(..12).unwrap_or(answer)
}

fn body_of(answer: &str) -> &str {
    answer.split_once("\r\n\r\n").map_or("no body", |(_, body)| body)
}

const CLOSE: &str = "Host: x\r\nConnection: close\r\n";

#[tokio::test]
async fn plain_requests() {
    let running = start(patient()).await;
    let cases = [
        (format!("GET /a?b=%20 HTTP/1.1\r\n{CLOSE}\r\n"), "HTTP/1.1 200", "GET /a?b=%20 "),
        ("GET /a HTTP/1.0\r\n\r\n".to_owned(), "HTTP/1.0 200", "GET /a "),
        (format!("POST /a HTTP/1.1\r\n{CLOSE}Content-Length: 0\r\n\r\n"), "HTTP/1.1 200", "POST /a "),
        (format!("POST /a HTTP/1.1\r\n{CLOSE}\r\n"), "HTTP/1.1 200", "POST /a "),
        (format!("PUT /a HTTP/1.1\r\n{CLOSE}content-length: 3\r\n\r\na=b"), "HTTP/1.1 200", "PUT /a a=b"),
        (
            format!("PUT /a HTTP/1.1\r\n{CLOSE}Transfer-Encoding: chunked\r\n\r\n1\r\na\r\n2\r\n=b\r\n0\r\n\r\n"),
            "HTTP/1.1 200",
            "PUT /a a=b",
        ),
        (format!("GET /a?b=\u{e9}{{}}[]|\\^` HTTP/1.1\r\n{CLOSE}\r\n"), "HTTP/1.1 200", "GET /a?b=\u{e9}{}[]|\\^` "),
        (format!("\r\nGET /??x&&y HTTP/1.1\r\n{CLOSE}\r\n"), "HTTP/1.1 200", "GET /??x&&y "),
    ];
    for (request, code, body) in cases {
        let answer = running.exchange(request.as_bytes()).await;
        assert_eq!((status(&answer), body_of(&answer)), (code, body), "{request}\n{answer}");
    }
    assert_eq!(running.server.stats().accepted, 8);
    assert_eq!(running.stop().await, 0);
}

#[tokio::test]
async fn malformed_heads() {
    let running = start(patient()).await;
    let long = "x".repeat(MIN_HEAD_BYTES);
    let many = "a: b\r\n".repeat(101);
    let cases = [
        (format!("GET /{long} HTTP/1.1\r\n\r\n"), "HTTP/1.1 431"),
        (format!("GET / HTTP/1.1\r\na: {long}{long}{long}\r\n\r\n"), "HTTP/1.1 431"),
        (format!("GET / HTTP/1.1\r\n{many}\r\n"), "HTTP/1.1 431"),
        ("nonsense\r\n\r\n".to_owned(), "HTTP/1.1 400"),
        ("GET / HTTP/1.1\r\nno colon\r\n\r\n".to_owned(), "HTTP/1.1 400"),
        ("GET / HTTP/9.1\r\n\r\n".to_owned(), "HTTP/1.1 400"),
        ("GET /a?b=\"<> HTTP/1.1\r\n\r\n".to_owned(), "HTTP/1.1 400"),
        ("GET /a b HTTP/1.1\r\n\r\n".to_owned(), "HTTP/1.1 400"),
        ("POST / HTTP/1.1\r\nContent-Length: x\r\n\r\n".to_owned(), "HTTP/1.1 400"),
        ("POST / HTTP/1.1\r\nContent-Length: 1\r\nContent-Length: 2\r\n\r\nab".to_owned(), "HTTP/1.1 400"),
        ("POST / HTTP/1.1\r\nTransfer-Encoding: gzip\r\n\r\n".to_owned(), "HTTP/1.1 400"),
    ];
    for (request, code) in cases {
        let answer = running.exchange(request.as_bytes()).await;
        assert_eq!(status(&answer), code, "{}", request.get(..40).unwrap_or(&request));
    }
    assert_eq!(running.stop().await, 0);
}

#[tokio::test]
async fn keep_alive_and_pipelining() {
    let running = start(patient()).await;
    let mut stream = world::connect(LOCALHOST, running.address).await;
    for _ in 0..3 {
        assert_eq!(status(&get(&mut stream, "/a").await), "HTTP/1.1 200");
    }
    stream
        .write_all(b"PUT /1 HTTP/1.1\r\nContent-Length: 2\r\n\r\nabGET /2 HTTP/1.1\r\n\r\nGET /3 HTTP/1.1\r\n\r\n")
        .await
        .unwrap();
    let answers = until(&mut stream, "GET /3 ").await;
    assert_eq!(answers.matches("HTTP/1.1 200").count(), 3);
    let at = |text: &str| answers.find(text).unwrap();
    assert!(at("PUT /1 ab") < at("GET /2 ") && at("GET /2 ") < at("GET /3 "));
    // The client closes its sending side after the request. It still gets the answer.
    stream.write_all(b"GET /4 HTTP/1.1\r\n\r\n").await.unwrap();
    stream.shutdown().await.unwrap();
    assert!(to_end(&mut stream).await.ends_with("GET /4 "));
    assert_eq!(
        running.server.stats(),
        Stats { open: 0, in_flight: 0, accepted: 1, reaped: 0, refused: 0, body_memory: 0 }
    );
}

/// Sends `begin` on a new connection, and then `byte` every 60 ms until the server closes the connection. Returns the
/// answer, and how long the connection was open in ms.
async fn trickle(running: &Running, begin: &str, byte: &str) -> (String, u128) {
    let stream = world::connect(LOCALHOST, running.address).await;
    let begun = Instant::now();
    let (mut read, mut write) = stream.into_split();
    write.write_all(begin.as_bytes()).await.unwrap();
    let byte = byte.to_owned();
    let sending = tokio::spawn(async move {
        for _ in 0..60 {
            sleep(Duration::from_millis(60)).await;
            if byte.is_empty() || write.write_all(byte.as_bytes()).await.is_err() {
                break;
            }
        }
        // When this task ends, the sending side of the connection is closed. So it has to stay alive while the client
        // sends nothing.
        if byte.is_empty() {
            sleep(Duration::from_secs(5)).await;
        }
    });
    let answer = to_end(&mut read).await;
    let open_ms = begun.elapsed().as_millis();
    sending.abort();
    (answer, open_ms)
}

#[tokio::test]
async fn slow_clients_are_cut_off() {
    let running = start(limits()).await;
    let put = "PUT /a HTTP/1.1\r\nContent-Length: 1000\r\n\r\n";
    let idle = "GET /a HTTP/1.1\r\n\r\n";
    let (nothing, head, trickled, body, slow_body, kept) = tokio::join!(
        trickle(&running, "", ""),
        trickle(&running, "GET /a HTT", ""),
        trickle(&running, "GET /a", "a"),
        trickle(&running, put, ""),
        trickle(&running, put, "x"),
        trickle(&running, idle, ""),
    );
    for (name, (answer, open_ms)) in
        [("nothing", nothing), ("head", head), ("trickled head", trickled), ("body", body), ("slow body", slow_body)]
    {
        assert_eq!(answer, "", "{name}");
        assert!((250..1500).contains(&open_ms), "{name}: {open_ms} ms");
    }
    assert_eq!((status(&kept.0), body_of(&kept.0)), ("HTTP/1.1 200", "GET /a "));
    assert!((250..1500).contains(&kept.1), "idle: {} ms", kept.1);
    let stats = running.server.stats();
    assert_eq!((stats.reaped, stats.open), (6, 0));
}

#[tokio::test]
async fn a_trickled_head_after_an_idle_time_has_its_own_limit() {
    let running = start(Limits { idle_timeout_ms: 60_000, ..limits() }).await;
    let (answer, open_ms) = trickle(&running, "GET /a HTTP/1.1\r\n\r\n", "G").await;
    assert_eq!(status(&answer), "HTTP/1.1 200");
    assert!((250..1500).contains(&open_ms), "{open_ms} ms");
    assert_eq!(running.server.stats().reaped, 1);
}

#[tokio::test]
async fn an_answered_client_has_the_idle_time() {
    let running = start(Limits { idle_timeout_ms: 60_000, ..limits() }).await;
    let mut stream = world::connect(LOCALHOST, running.address).await;
    for request in ["GET /a HTTP/1.1\r\n\r\n", "PUT /a HTTP/1.1\r\nContent-Length: 0\r\n\r\n"] {
        stream.write_all(request.as_bytes()).await.unwrap();
        until(&mut stream, " /a ").await;
        sleep(Duration::from_millis(500)).await;
    }
    assert_eq!(
        running.server.stats(),
        Stats { open: 1, in_flight: 0, accepted: 1, reaped: 0, refused: 0, body_memory: 0 }
    );
}

#[tokio::test]
async fn time_in_which_the_process_stood_still_does_not_count() {
    let running = start(limits()).await;
    let mut stream = running.idle_from(LOCALHOST, "/a").await;
    // The test and the server run on the same thread. Blocking it pauses the server as well.
    std::thread::sleep(Duration::from_millis(600));
    sleep(Duration::from_millis(60)).await;
    get(&mut stream, "/b").await;
    assert_eq!(running.server.stats().reaped, 0);
}

#[tokio::test]
async fn a_client_that_does_not_read_is_cut_off_and_a_slow_service_is_not() {
    let running = start(limits()).await;
    let _deaf = running.send(b"GET /big HTTP/1.1\r\n\r\n").await;
    let mut patient = running.send(b"PUT /wait HTTP/1.1\r\nContent-Length: 1\r\n\r\nx").await;
    sleep(Duration::from_millis(700)).await;
    // The server doesn't count time during which the machine was paused. So on a busy machine it may close the
    // connection later.
    let given_up = std::time::Instant::now() + Duration::from_secs(4);
    while running.server.stats().reaped == 0 && std::time::Instant::now() < given_up {
        sleep(Duration::from_millis(20)).await;
    }
    let stats = running.server.stats();
    assert_eq!((stats.open, stats.reaped), (1, 1));
    running.go.notify_one();
    until(&mut patient, "PUT /wait x").await;
}

#[tokio::test]
async fn bodies_over_the_limit() {
    let running = start(patient()).await;
    let answer = running.exchange(b"PUT /a HTTP/1.1\r\nContent-Length: 100001\r\n\r\n").await;
    assert_eq!((status(&answer), body_of(&answer)), ("HTTP/1.1 413", "request body is larger than 100000 bytes"));
    assert!(answer.contains("Connection: close\r\n"), "{answer}");
    // The client sends the whole body before it reads the answer. It has to get the answer all the same.
    let mut announced = b"PUT /a HTTP/1.1\r\nContent-Length: 4000000\r\n\r\n".to_vec();
    announced.resize(4_000_000, b'x');
    assert_eq!(status(&running.exchange(&announced).await), "HTTP/1.1 413");
    let mut chunked = b"PUT /a HTTP/1.1\r\nTransfer-Encoding: chunked\r\n\r\n186a1\r\n".to_vec();
    chunked.resize(chunked.len() + 0x186a1, b'x');
    chunked.extend_from_slice(b"\r\n0\r\n\r\n");
    assert_eq!(status(&running.exchange(&chunked).await), "HTTP/1.1 413");
    let mut whole = format!("PUT /a HTTP/1.1\r\n{CLOSE}Content-Length: 100000\r\n\r\n").into_bytes();
    whole.resize(whole.len() + 100_000, b'x');
    assert_eq!(body_of(&running.exchange(&whole).await), "100000 bytes");
    let answer = running.exchange(b"PUT /a HTTP/1.1\r\nTransfer-Encoding: chunked\r\n\r\nzz\r\n").await;
    assert_eq!(status(&answer), "HTTP/1.1 400");
}

/// Waits until the statistics of the server fulfil the condition `is_so`. `what` describes the condition for the error
/// message.
async fn wait_for(running: &Running, what: &str, is_so: impl Fn(&Stats) -> bool) {
    let given_up = Instant::now() + Duration::from_secs(10);
    while !is_so(&running.server.stats()) {
        assert!(Instant::now() < given_up, "{what}: {:?}", running.server.stats());
        sleep(Duration::from_millis(5)).await;
    }
}

/// Has nobody cut for time.
fn patient() -> Limits {
    let hour_ms = 3_600_000;
    Limits {
        head_timeout_ms: hour_ms,
        body_timeout_ms: hour_ms,
        idle_timeout_ms: hour_ms,
        write_timeout_ms: hour_ms,
        ..limits()
    }
}

#[tokio::test]
async fn who_sends_large_bodies_slowly_gives_way_to_others() {
    let running = start(Limits { max_body_memory: 1000, ..patient() }).await;
    let put = |length: usize| format!("PUT /a HTTP/1.1\r\n{CLOSE}Content-Length: {length}\r\n\r\n").into_bytes();
    let mut slow = running.send_from("127.0.0.2", &[put(901), vec![b'x'; 900]].concat()).await;
    wait_for(&running, "the body arrives", |stats| stats.body_memory == 900).await;
    let mut other = running.send_from("127.0.0.3", &[put(201), vec![b'x'; 200]].concat()).await;
    assert_eq!(to_end(&mut slow).await, "");
    other.write_all(b"x").await.unwrap();
    assert_eq!(body_of(&to_end(&mut other).await), "201 bytes");
    wait_for(&running, "all memory is free again", |stats| stats.body_memory == 0).await;
}

#[tokio::test]
async fn answers_that_nobody_reads_take_a_bounded_memory() {
    const BIG: usize = 64 << 20;
    let running = start(Limits { max_body_memory: 3 * BIG, ..patient() }).await;
    let mut deaf = Vec::new();
    for number in 1..=8 {
        deaf.push(running.send_from("127.0.0.2", b"GET /big HTTP/1.1\r\n\r\n").await);
        wait_for(&running, "a request comes", |stats| stats.accepted == number && stats.in_flight == 0).await;
        wait_for(&running, "memory is bounded", |stats| stats.body_memory <= 3 * BIG).await;
    }
    assert!(running.server.stats().open <= 3);
    let mut other = running.send_from("127.0.0.3", format!("GET /big HTTP/1.1\r\n{CLOSE}\r\n").as_bytes()).await;
    assert_eq!(body_of(&to_end(&mut other).await).len(), BIG);
}

#[tokio::test]
async fn an_address_that_takes_all_places_gives_way_to_others() {
    let running = start(Limits { max_connections: 4, ..patient() }).await;
    let mut one = running.idle_from("127.0.0.3", "/a").await;
    let mut greedy = Vec::new();
    for _ in 0..20 {
        greedy.push(running.idle_from("127.0.0.2", "/b").await);
    }
    let _newcomer = running.idle_from("127.0.0.4", "/c").await;
    // The oldest connection was not closed, because it is the only one from its address.
    get(&mut one, "/d").await;
    assert!(running.server.stats().open <= 4);
}

#[tokio::test]
async fn a_request_that_is_being_answered_gives_way_to_nobody() {
    let running = start(Limits { max_connections: 1, ..patient() }).await;
    let mut busy = running.begin_waiting().await;
    let mut next = running.send(b"GET /b HTTP/1.1\r\n\r\n").await;
    let early = timeout(PLACE_WAIT * 3, next.read_u8()).await;
    assert!(early.is_err(), "{early:?}");
    running.go.notify_one();
    until(&mut busy, "GET /wait ").await;
    until(&mut next, "GET /b ").await;
}

#[tokio::test]
async fn stopping_finishes_requests_in_flight() {
    let running = start(Limits { drain_ms: 3000, ..patient() }).await;
    let address = running.address;
    let mut idle = running.idle_from(LOCALHOST, "/a").await;
    let mut busy = running.begin_waiting().await;
    let (go, server) = (Arc::clone(&running.go), running.server.clone());
    let stopping = tokio::spawn(running.stop());
    assert_eq!(to_end(&mut idle).await, "");
    assert!(TcpStream::connect(address).await.is_err());
    assert_eq!(server.stats().open, 1);
    go.notify_one();
    let answer = to_end(&mut busy).await;
    assert_eq!((status(&answer), body_of(&answer)), ("HTTP/1.1 200", "GET /wait "));
    assert!(answer.contains("Connection: close\r\n"), "{answer}");
    assert_eq!(stopping.await.unwrap(), 0);
}

#[tokio::test]
async fn stopping_does_not_wait_for_ever() {
    let running = start(limits()).await;
    let mut busy = running.begin_waiting().await;
    let server = running.server.clone();
    let (cut, took) = running.stop_in_virtual_time().await;
    assert_eq!(cut, 1);
    let took_ms = took.as_millis();
    assert!((250..1000).contains(&took_ms), "{took_ms} ms");
    assert_eq!(to_end(&mut busy).await, "");
    assert_eq!(server.stats().open, 0);
}

#[tokio::test]
async fn a_server_dropped_midway_closes_its_connections() {
    let running = start(patient()).await;
    let mut stream = running.begin_waiting().await;
    running.task.abort();
    assert_eq!(to_end(&mut stream).await, "");
}

#[test]
fn which_accept_failures_pause() {
    for kind in [io::ErrorKind::ConnectionAborted, io::ErrorKind::NotConnected] {
        assert!(is_of_one_connection(&kind.into()), "{kind}");
    }
    // On Unix, these numbers stand for ENFILE and EMFILE.
    for number in [23, 24] {
        assert!(!is_of_one_connection(&io::Error::from_raw_os_error(number)), "{number}");
    }
}

#[tokio::test]
async fn stopping_does_not_wait_for_the_rest_of_a_head() {
    let running = start(Limits { drain_ms: 5000, head_timeout_ms: 60_000, ..limits() }).await;
    let mut half = running.send(b"GET /a HTTP/1.1\r\nHost:").await;
    sleep(Duration::from_millis(100)).await;
    let (cut, took) = running.stop_in_virtual_time().await;
    assert_eq!(cut, 0);
    assert!(took < Duration::from_secs(4), "{took:?}");
    assert_eq!(to_end(&mut half).await, "");
}
