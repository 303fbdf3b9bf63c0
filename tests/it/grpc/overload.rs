//! Exceeds the limits on requests and answers from 20 connections at once, while the node may use 1 GiB of memory. A
//! well-behaved client at the same address registers, beats and lists over both protocols all the time.
//!
//! The test asserts the refusals and that this client never fails. It prints the times, but asserts none. If the
//! variable `OVERLOAD_PROGRAM` names a program, that one is tested, with requests as long as the ports accept.

use std::io::{Read, Write};
use std::net::{Ipv4Addr, SocketAddr, TcpStream};
use std::sync::mpsc::{self, RecvTimeoutError};
use std::thread;
use std::time::{Duration, Instant};

use serde_json::json;
use tokio::runtime::Runtime;
use tokio::task::{JoinSet, spawn_blocking};

use super::client::{Client, field, message};
use super::{Node, heavy_instances};
use crate::abilities::{lacks_prlimit, lacks_proc};
use crate::requests::Requests;
use crate::wait::wait_for_count;

const CONNECTIONS: usize = 20;
const CAP_BYTES: u64 = 1 << 30;
/// Part of the line that the node logs when its budget is exceeded.
const OVER_BUDGET: &str = "take too much memory";

/// A request beyond a limit, in its binary form.
#[derive(Clone)]
enum Excess {
    Grpc(Vec<u8>),
    Http(Vec<u8>),
}

/// Returns the name of each limit, a request that exceeds it, and a part of the refusal.
fn excesses(bytes: usize) -> Vec<(&'static str, Excess, &'static str)> {
    let grpc = |fields: String| {
        let json = format!(r#"{{"type":"batchRegisterInstance","serviceName":"refused",{fields}}}"#);
        Excess::Grpc(message(Some("BatchInstanceRequest"), "", json.as_bytes()))
    };
    let post = |call: &str, length: usize, form: &str| {
        let target = format!("{}?serviceName=refused&ip=10.0.0.1&port=1", call.replace(' ', " /nacos/v1/"));
        let headers = "Connection: close\r\nContent-Type: application/x-www-form-urlencoded";
        Excess::Http(format!("{target} HTTP/1.1\r\n{headers}\r\nContent-Length: {length}\r\n\r\n{form}").into())
    };
    let http = |call: &str, form: String| post(call, form.len(), &form);
    let empties = |count: usize| format!("[{}{{}}]", "{},".repeat(count));
    let pairs: Vec<_> = (0..bytes / 20).map(|number| format!(r#""{number:015}":1"#)).collect();
    let (pairs, long) = (format!("{{{}}}", pairs.join(",")), "x".repeat(bytes));
    let headers = |count: usize| {
        let entries = (0..count).flat_map(|number| field(7, &field(1, format!("{number:06}").as_bytes())));
        Excess::Grpc(field(2, &entries.collect::<Vec<_>>()))
    };
    let long_names = format!(r#""groupName":"{}","instances":{}"#, &long[..60_000], empties(4_000));
    let listed = |count| http("PUT ns/instance/metadata/batch", format!("metadata=a=b&instances={}", empties(count)));
    vec![
        ("gRPC message", Excess::Grpc(vec![0; 11 << 20]), "a message may have"),
        ("gRPC size of headers", headers(bytes / 10), "the headers may have"),
        ("gRPC number of headers", headers(6_000), "100 headers"),
        ("gRPC values", grpc(format!(r#""instances":{}"#, empties((bytes / 3).max(260_000)))), "500000 values"),
        ("gRPC instances", grpc(format!(r#""instances":{}"#, empties(bytes / 40))), "5000 instances"),
        ("gRPC size of a batch", grpc(long_names), "with its names"),
        ("gRPC metadata", grpc(format!(r#""instances":[{{"metadata":{pairs}}}]"#)), "can be stored"),
        ("gRPC labels", grpc(format!(r#""labels":{pairs}"#)), "can be stored"),
        ("gRPC request id", grpc(format!(r#""requestId":"{long}""#)), "the id and the names"),
        ("HTTP head", Excess::Http(format!("GET / HTTP/1.1\r\nA: {long}\r\n\r\n").into()), " 431 "),
        ("HTTP body", post("POST ns/instance", 9 << 20, &long), " 413 "),
        ("HTTP parameters", http("PUT ns/operator/switches", "a&".repeat(bytes / 2) + "entry=a&value=b"), "'entry'"),
        ("HTTP metadata", http("POST ns/instance", format!("metadata={pairs}")), "can be stored"),
        ("HTTP beat", http("PUT ns/instance/beat", format!(r#"beat={{"metadata":{pairs}}}"#)), "can be stored"),
        ("HTTP selector", http("POST ns/service", format!("selector={pairs}")), "can be stored"),
        ("HTTP switches", http("PUT ns/operator/switches", format!("entry=batch&value={pairs}")), "can be stored"),
        ("HTTP instances", listed(bytes / 3), "a request may"),
    ]
}

/// Sends a request over a new connection. Returns the answer, and the time from the first byte of the request to it.
async fn time_one(excess: Excess, http: SocketAddr, grpc_port: u16) -> (String, Duration) {
    match excess {
        Excess::Grpc(request) => {
            let (mut client, began) = (Client::connect_lively(grpc_port).await, Instant::now());
            let answer = client.request_bytes(request).await;
            (format!("{answer:?}"), began.elapsed())
        }
        Excess::Http(request) => {
            let exchange = move || {
                let (began, mut stream, mut answer) = (Instant::now(), write_raw(http, &request), String::new());
                // The node may reset the connection after its answer.
                let _ = stream.read_to_string(&mut answer);
                (answer, began.elapsed())
            };
            spawn_blocking(exchange).await.unwrap()
        }
    }
}

fn write_raw(http: SocketAddr, request: &[u8]) -> TcpStream {
    let mut stream = TcpStream::connect(http).unwrap();
    stream.set_read_timeout(Some(Duration::from_secs(60))).unwrap();
    // The node may answer before it has read everything.
    let _ = stream.write_all(request);
    stream
}

/// Uses the node until `stop` is closed, and panics at any failure. Returns the time of each request.
fn behave(node: &Node, stop: &mpsc::Receiver<()>) -> Vec<Duration> {
    let (runtime, mut http) = (Runtime::new().unwrap(), node.server.client());
    let (mut grpc, mut times) = (runtime.block_on(Client::connect_lively(node.port)), Vec::new());
    let mut timed = |request: &mut dyn FnMut()| {
        let began = Instant::now();
        request();
        times.push(began.elapsed());
    };
    let instance = json!({"ip": "10.0.0.1", "port": 80, "metadata": {"text": "x".repeat(2_000)}});
    loop {
        timed(&mut || runtime.block_on(grpc.register_with("good", instance.clone())));
        timed(&mut || assert_eq!(runtime.block_on(grpc.list("good")), ["10.0.0.1"]));
        for (method, path) in [("POST", "instance"), ("PUT", "instance/beat"), ("GET", "instance/list")] {
            let target = format!("/v1/ns/{path}?serviceName=G@@plain&ip=10.0.0.2&port=80");
            timed(&mut || drop(http.change(method, &target)));
        }
        if stop.recv_timeout(Duration::from_millis(10)) != Err(RecvTimeoutError::Timeout) {
            return times;
        }
    }
}

/// Runs `load` beside a well-behaved client, and prints one line. `load` returns the time of its slowest refusal.
fn observe(node: &Node, name: &str, load: impl Future<Output = Option<Duration>>) {
    let (slowest, times) = thread::scope(|scope| {
        let (stop, stopped) = mpsc::channel();
        let good = scope.spawn(move || behave(node, &stopped));
        let slowest = Runtime::new().unwrap().block_on(load);
        drop(stop);
        (slowest, good.join().expect("the well-behaved client has no failure"))
    });
    let slowest = slowest.map_or("-".to_owned(), |time| format!("{} ms", time.as_millis()));
    let (peak, worst) = (node.server.memory_kib("VmHWM") >> 10, times.iter().max().unwrap().as_millis());
    println!("{name:24}{slowest:>16}{peak:>9} MiB   {} answers, no failure, slowest {worst} ms", times.len());
}

/// Asks for different lists of 9 MB over both protocols, and reads none. With one list for each connection, neither
/// port exceeds the budget alone.
async fn leave_lists_unread(node: &Node, lists_each: usize) {
    let mut provider = Client::connect_lively(node.port).await;
    provider.register_batch("large", &heavy_instances(0..150)).await;
    let closed = || node.server.whole_log().matches(OVER_BUDGET).count();
    let closed_before = closed();
    let mut deaf = JoinSet::new();
    for number in 0..CONNECTIONS {
        let (client, http) = (Client::connect_lively(node.port).await, node.server.address());
        deaf.spawn(async move {
            let target = format!("/nacos/v1/ns/instance/list?serviceName=G@@large&clusters=DEFAULT,c{number}");
            let stream = write_raw(http, format!("GET {target} HTTP/1.1\r\n\r\n").as_bytes());
            let cluster = |list| format!("DEFAULT,c{number}-{list}");
            let query = |list| json!({"serviceName": "large", "groupName": "G", "cluster": cluster(list)});
            (client.leave_unread("ServiceQueryRequest", (0..lists_each).map(query).collect()).await, client, stream)
        });
    }
    let _open = deaf.join_all().await;
    wait_for_count(Duration::from_secs(180), "the budget closes a connection", closed_before + 1, closed);
}

/// Begins as many requests of 10 MiB as the connections allow, and sends only `bytes` of each.
async fn leave_requests_unfinished(node: &Node, bytes: usize) {
    let mut stalling = JoinSet::new();
    for _ in 0..CONNECTIONS {
        let mut client = Client::connect_lively(node.port).await;
        stalling.spawn(async move { (client.leave_unfinished(30, 10 << 20, bytes).await, client) });
    }
    stalling.join_all().await;
}

#[test]
fn every_limit_holds_under_a_memory_cap() {
    if lacks_prlimit() || lacks_proc() {
        return;
    }
    let program = std::env::var("OVERLOAD_PROGRAM").ok();
    let (bytes, lists_each, begun_bytes) = if program.is_some() { (8_000_000, 31, 2 << 20) } else { (400_000, 1, 100) };
    let mut node = Node::stopped("");
    program.inspect(|program| node.server.set_program(program));
    node.server.move_to(Ipv4Addr::LOCALHOST, &["prlimit", "--core=0", &format!("--data={CAP_BYTES}")]);
    node.server.restart();
    println!("\n{:24}{:>16}{:>13}   well-behaved client", "limit", "slowest refusal", "peak memory");
    for (name, excess, expected) in excesses(bytes) {
        let copies = vec![excess; CONNECTIONS];
        observe(&node, name, async {
            let calls: JoinSet<_> =
                copies.into_iter().map(|one| time_one(one, node.server.address(), node.port)).collect();
            let answers = calls.join_all().await;
            answers.iter().for_each(|(answer, _)| assert!(answer.contains(expected), "{name}: {answer:.300}"));
            answers.into_iter().map(|(_, time)| time).max()
        });
    }
    assert_eq!(node.http("GET", "service/list?pageNo=1&pageSize=9")["count"], 0, "a refused request left a service");
    observe(&node, "unread lists", async {
        leave_lists_unread(&node, lists_each).await;
        None
    });
    observe(&node, "unfinished requests", async {
        leave_requests_unfinished(&node, begun_bytes).await;
        None
    });
    assert_eq!(node.server.ended(), None);
}
