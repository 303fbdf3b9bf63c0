//! Plays those who read: they query, subscribe and listen over both transports, and record what they have.
//!
//! Each reader is one session. It ends with its first failure, and [`repeat`] begins the next one. A subscriber or
//! listener only records what it has after a request has shown that its node is still the same process.

use std::io::Read;
use std::net::{IpAddr, Ipv4Addr, SocketAddr, UdpSocket};
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::thread;

use md5::{Digest, Md5};
use parking_lot::Mutex;
use serde_json::{Value, json};

use crate::episodes::MEMBERS;
use crate::history::{Act, Answer, Complaint, Setting, Shown, Transport, View};
use crate::records;
use crate::stage::{SERVICE, Seat};
use crate::transports::{Failure, Grpc, Http, PATIENCE, Reply, if_found, parse};
use crate::wait::wait_for_ok;
use crate::writers::text_of;

/// A 1.x subscriber asks for its list again after this many ms, which renews its subscription.
const RENEWAL_MS: u64 = 7_000;

pub(crate) type Reader = fn(Seat<'_>) -> Reply<()>;
pub(crate) const READERS: [Reader; 5] =
    [query_by_http, subscribe_by_udp, listen_by_http, follow_lists_by_grpc, follow_texts];

/// Returns the pause between two reads of a reader. A cluster has more readers.
fn period_ms(seat: Seat<'_>) -> u64 {
    if seat.stage.schedule.nodes == 1 { 1_000 } else { 1_300 }
}

pub(crate) fn repeat(seat: Seat<'_>, reader: Reader) {
    let pause_ms = if seat.stage.schedule.nodes > MEMBERS { 300 } else { 100 };
    while seat.stage.wait(pause_ms) {
        let from = seat.stage.now_ms();
        match reader(seat) {
            Ok(()) => {}
            Err(Failure::Unsent | Failure::Sent(Answer::Lost)) => seat.complain(from, Complaint::Unreachable),
            Err(Failure::Sent(answer)) => {
                let why = Complaint::RefusedRead(format!("{answer:?}"));
                seat.complain(seat.stage.now_ms().saturating_sub(period_ms(seat)), why);
                seat.stage.wait(period_ms(seat));
            }
        }
    }
}

/// Returns what a list shows at each of the `known` addresses. The error is a host that is there twice, or is unknown.
pub(crate) fn sort_hosts(hosts: &Value, known: &[SocketAddr]) -> Result<Vec<Option<Shown>>, Complaint> {
    let mut all = vec![None; known.len()];
    for host in hosts.as_array().expect("a list of instances") {
        let shown = Shown {
            version: host["metadata"]["version"].as_str().and_then(|text| text.parse().ok()).unwrap_or(u32::MAX),
            setting: Setting {
                weight: host["weight"].as_f64().expect("a weight") as u32,
                is_enabled: host["enabled"] == true,
            },
            is_healthy: host["healthy"] == true,
        };
        let at = known.iter().position(|one| host["ip"] == one.ip().to_string() && host["port"] == one.port());
        if at.is_none_or(|at| all[at].replace(shown).is_some()) {
            return Err(Complaint::Stray(host.to_string()));
        }
    }
    Ok(all)
}

/// Returns the instances of a namespace, each with what the list shows of it.
fn read_list(seat: Seat<'_>, from: u64, hosts: &Value) -> Vec<(usize, Option<Shown>)> {
    let subjects = seat.instances();
    let mut known: Vec<_> = subjects.iter().map(|subject| seat.stage.address(*subject)).collect();
    known.push(SocketAddr::from(([127, 0, 0, 1], seat.stage.anchor.number)));
    let shown = sort_hosts(hosts, &known).map_err(|stray| seat.complain(from, stray));
    subjects.into_iter().zip(shown.unwrap_or_default()).collect()
}

/// Records a list. Like the client libraries, a reader leaves out the drained instances.
fn record_list(seat: Seat<'_>, from: u64, view: View, hosts: &Value) {
    for (subject, shown) in read_list(seat, from, hosts) {
        let shown = shown.filter(|shown| shown.setting.is_enabled || view == View::Catalog);
        seat.record(subject, from, Act::Read(view, shown));
    }
}

/// Returns the version of a configuration. Content that nobody has published gets a version that nobody has used.
pub(crate) fn read_text(text: &str) -> Shown {
    let version = text.split(' ').next().and_then(|word| word.parse().ok());
    Shown::plain(version.filter(|version| text_of(*version) == text).unwrap_or(u32::MAX))
}

fn record_text(seat: Seat<'_>, subject: usize, from: u64, view: View, text: Option<&str>) {
    seat.record(subject, from, Act::Read(view, text.map(read_text)));
}

/// Returns what an operator sees of every subject, through the connections that `connect` makes.
pub(crate) fn read_all(seat: Seat<'_>, connect: impl Fn(Seat<'_>) -> Http) -> Reply<Vec<Option<Shown>>> {
    let mut state = vec![None; seat.stage.schedule.roles.len()];
    for seat in seat.stage.schedule.namespaces().iter().map(|namespace| seat.within(namespace)) {
        let mut http = connect(seat);
        for (subject, shown) in read_list(seat, seat.stage.now_ms(), &catalog(&mut http)?) {
            state[subject] = shown;
        }
        for subject in seat.configurations() {
            state[subject] = text_by_http(&mut http, subject)?.as_deref().map(read_text);
        }
        for (subject, record) in seat.records() {
            state[subject] = records::read(&mut http, record)?;
        }
    }
    Ok(state)
}

fn catalog(http: &mut Http) -> Reply<Value> {
    let page = [service(), ("clusterName", "DEFAULT".into()), ("pageNo", "1".into()), ("pageSize", "99".into())];
    Ok(parse(&http.call("GET", "/ns/catalog/instances", &page)?)["list"].take())
}

fn md5(text: Option<&str>) -> String {
    text.into_iter().flat_map(Md5::digest).map(|byte| format!("{byte:02x}")).collect()
}

fn text_by_http(http: &mut Http, name: impl ToString) -> Reply<Option<String>> {
    if_found(http.call("GET", "/cs/configs", &[("dataId", name.to_string()), ("group", "G".into())]))
}

fn text_by_grpc(grpc: &mut Grpc, subject: usize) -> Reply<Option<String>> {
    let reply = grpc.call("ConfigQueryRequest", json!({"dataId": subject.to_string(), "group": "G"}));
    if_found(reply.map(|answer| answer["content"].as_str().expect("a text").to_owned()))
}

fn service() -> (&'static str, String) {
    ("serviceName", format!("G@@{SERVICE}"))
}

/// Asks for the list, and records it.
pub(crate) fn list_by_http(seat: Seat<'_>, http: &mut Http) -> Reply<()> {
    let from = seat.stage.now_ms();
    let list = parse(&http.call("GET", "/ns/instance/list", &[service()])?);
    record_list(seat, from, View::Query(Transport::Http), &list["hosts"]);
    Ok(())
}

fn query_by_http(seat: Seat<'_>) -> Reply<()> {
    let mut http = Http::of_library(seat, PATIENCE);
    loop {
        list_by_http(seat, &mut http)?;
        let from = seat.stage.now_ms();
        record_list(seat, from, View::Catalog, &catalog(&mut http)?);
        for (subject, record) in seat.records() {
            let from = seat.stage.now_ms();
            seat.record(subject, from, Act::Read(View::Query(Transport::Http), records::read(&mut http, record)?));
        }
        let from = seat.stage.now_ms();
        if let Err(Failure::Sent(Answer::Refused(why))) = http.call("GET", "/console/health/readiness", &[]) {
            seat.complain(from, Complaint::NotReady(why));
        }
        if !seat.stage.wait(period_ms(seat)) {
            return Ok(());
        }
    }
}

fn subscribe_by_udp(seat: Seat<'_>) -> Reply<()> {
    let port = seat.push_port();
    // A process that another thread is starting holds the previous socket until it runs its program.
    let bind = || UdpSocket::bind((Ipv4Addr::LOCALHOST, port)).map_err(|error| error.to_string());
    let socket = wait_for_ok(PATIENCE, "a free port", bind);
    socket.set_nonblocking(true).expect("an open socket");
    let subscription = [service(), ("udpPort", port.to_string()), ("clientIP", "127.0.0.1".into())];
    let mut http = Http::of_library(seat, PATIENCE);
    loop {
        let renewal_ms = seat.stage.now_ms() + RENEWAL_MS;
        let mut list = parse(&http.call("GET", "/ns/instance/list", &subscription)?);
        while seat.stage.now_ms() < renewal_ms {
            let from = seat.stage.now_ms();
            while let Some(pushed) = receive_push(&socket, seat.http.ip()) {
                if pushed["lastRefTime"].as_u64() >= list["lastRefTime"].as_u64() {
                    list = pushed;
                }
            }
            http.call("GET", "/console/health/liveness", &[])?;
            record_list(seat, from, View::Pushed(Transport::Http), &list["hosts"]);
            if !seat.stage.wait(period_ms(seat)) {
                return Ok(());
            }
        }
    }
}

/// Takes the next push that has arrived, acknowledges it, and returns its list.
fn receive_push(socket: &UdpSocket, node: IpAddr) -> Option<Value> {
    let mut datagram = vec![0; 1 << 16];
    // The node of a rehearsal has restored this subscription too, and sends from another address.
    let mut datagrams = std::iter::from_fn(|| socket.recv_from(&mut datagram).ok());
    let (length, sender) = datagrams.find(|(_, sender)| sender.ip() == node)?;
    let mut text = String::new();
    if flate2::read::GzDecoder::new(&datagram[..length]).read_to_string(&mut text).is_err() {
        text = String::from_utf8_lossy(&datagram[..length]).into_owned();
    }
    let push = parse(&text);
    let ack = json!({"type": "push-ack", "lastRefTime": push["lastRefTime"].to_string(), "data": ""});
    // The node may have ended meanwhile.
    let _ = socket.send_to(ack.to_string().as_bytes(), sender);
    Some(parse(push["data"].as_str().expect("a list")))
}

/// One thread waits in long polls, and another records what it has.
fn listen_by_http(seat: Seat<'_>) -> Reply<()> {
    if seat.configurations().is_empty() {
        seat.stage.wait(u64::from(u32::MAX));
        return Ok(());
    }
    let tenant = if seat.namespace.is_empty() { String::new() } else { format!("\u{2}{}", seat.namespace) };
    let mut witness = Http::of_library(seat, PATIENCE);
    let fetch = |http: &mut Http| -> Reply<Vec<_>> {
        seat.configurations().into_iter().map(|subject| Ok((subject, text_by_http(http, subject)?))).collect()
    };
    let texts = Mutex::new(fetch(&mut witness)?);
    let has_failed = AtomicBool::new(false);
    thread::scope(|scope| {
        let polls = scope.spawn(|| {
            let mut http = Http::of_library(seat, PATIENCE);
            while seat.stage.wait(0) && !has_failed.load(Relaxed) {
                let line = |(subject, text): &(usize, Option<String>)| {
                    format!("{subject}\u{2}G\u{2}{}{tenant}\u{1}", md5(text.as_deref()))
                };
                let known = texts.lock().iter().map(line).collect();
                if !http.call("POST", "/cs/configs/listener", &[("Listening-Configs", known)])?.trim().is_empty() {
                    let fetched = fetch(&mut http)?;
                    *texts.lock() = fetched;
                }
            }
            Ok(())
        });
        while seat.stage.wait(period_ms(seat)) && !polls.is_finished() {
            let from = seat.stage.now_ms();
            let known = texts.lock().clone();
            // Applications ask for optional configurations, and must be told that they don't exist.
            text_by_http(&mut witness, "optional").inspect_err(|_| has_failed.store(true, Relaxed))?;
            for (subject, text) in known {
                record_text(seat, subject, from, View::Pushed(Transport::Http), text.as_deref());
            }
        }
        polls.join().expect("the listener doesn't panic")
    })
}

/// Fetches a text, and listens for its changes.
fn listen_by_grpc(seat: Seat<'_>, grpc: &mut Grpc, subject: usize) -> Reply<Option<String>> {
    loop {
        let text = text_by_grpc(grpc, subject)?;
        let known =
            json!({"dataId": subject.to_string(), "group": "G", "tenant": seat.namespace, "md5": md5(text.as_deref())});
        let answer = grpc.call("ConfigBatchListenRequest", json!({"listen": true, "configListenContexts": [known]}))?;
        if answer["changedConfigs"].as_array().is_none_or(Vec::is_empty) {
            return Ok(text);
        }
    }
}

/// Queries and subscribes on one connection.
fn follow_lists_by_grpc(seat: Seat<'_>) -> Reply<()> {
    let mut grpc = Grpc::connect(seat, PATIENCE)?;
    let service = json!({"serviceName": SERVICE, "groupName": "G", "subscribe": true, "clusters": ""});
    let mut list = grpc.call("SubscribeServiceRequest", service.clone())?;
    while seat.stage.wait(0) {
        let from = seat.stage.now_ms();
        let queried = grpc.call("ServiceQueryRequest", service.clone())?;
        record_list(seat, from, View::Query(Transport::Grpc), &queried["serviceInfo"]["hosts"]);
        record_list(seat, from, View::Pushed(Transport::Grpc), &list["serviceInfo"]["hosts"]);
        let pushes = grpc.listen(period_ms(seat))?;
        list = pushes.into_iter().rfind(|(kind, _)| kind == "NotifySubscriberRequest").map_or(list, |(_, list)| list);
    }
    Ok(())
}

/// Listens on one connection, and queries over both transports. A member without a leader may take seconds for that.
fn follow_texts(seat: Seat<'_>) -> Reply<()> {
    let mut http = Http::of_library(seat, PATIENCE);
    let mut grpc = Grpc::connect(seat, PATIENCE)?;
    let texts =
        seat.configurations().into_iter().map(|subject| Ok((subject, listen_by_grpc(seat, &mut grpc, subject)?)));
    let mut texts = texts.collect::<Reply<Vec<_>>>()?;
    while seat.stage.wait(0) {
        let from = seat.stage.now_ms();
        for (subject, text) in &texts {
            let record = |view, text: &Option<String>| record_text(seat, *subject, from, view, text.as_deref());
            record(View::Query(Transport::Http), &text_by_http(&mut http, subject)?);
            record(View::Query(Transport::Grpc), &text_by_grpc(&mut grpc, *subject)?);
            record(View::Pushed(Transport::Grpc), text);
        }
        for (_, content) in grpc.listen(period_ms(seat))? {
            for (subject, text) in &mut texts {
                if content["dataId"].as_str() == Some(&subject.to_string()) {
                    *text = listen_by_grpc(seat, &mut grpc, *subject)?;
                }
            }
        }
    }
    Ok(())
}
