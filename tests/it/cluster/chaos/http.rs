//! The HTTP clients of a round. Like the Java client, they send a request to a random member, and to the next one if it
//! fails.

use std::io::ErrorKind;
use std::net::SocketAddr;
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

use fastrand::Rng;
use serde_json::Value;

use super::record::{Key, PERSISTENT, Record, Turn, View, record, services, take_list};
use super::{BEAT, REQUEST_TIMEOUT};
use crate::client::Client;
use crate::cluster::trio::owned_by;

/// The code in the answer to a beat for an unknown instance.
const NOT_FOUND: u32 = 20_404;
/// With these parameters, an ephemeral instance outlives a round without beats.
const LASTING: &str = "&metadata=preserved.heart.beat.timeout=900000,preserved.ip.delete.timeout=900000";
const JAVA: &str = "Nacos-Java-Client:v1.4.8";
const PAUSE: Duration = Duration::from_secs(1);

/// Starts the clients, and an observer for each member.
pub(super) fn start(members: [SocketAddr; 3], max_wrong: Duration, rng: &mut Rng) -> Vec<JoinHandle<()>> {
    let mut new = || Caller { members, rng: rng.fork() };
    let (persistent, bulky) = (new(), new());
    let mut threads =
        vec![thread::spawn(|| persistent.write(PERSISTENT, "&ephemeral=false")), thread::spawn(|| bulky.write_bulk())];
    for (number, address) in members.into_iter().enumerate() {
        let (staying, moving, lasting) = (new(), new(), new());
        let service = move || owned_by(number, 3, "http");
        threads.push(thread::spawn(move || staying.provide(&service(), false)));
        threads.push(thread::spawn(move || moving.provide(&service(), true)));
        threads.push(thread::spawn(move || lasting.write(&service(), LASTING)));
        threads.push(thread::spawn(move || observe(number, address, max_wrong)));
    }
    threads
}

fn observe(number: usize, address: SocketAddr, max_wrong: Duration) {
    let mut client = Client::with_timeout(address, REQUEST_TIMEOUT);
    loop {
        let readiness = match client.get("/nacos/v1/console/health/readiness") {
            Ok(answer) if answer.status == 200 => Ok(()),
            Ok(answer) => Err(answer.text()),
            Err(error) => Err(error.to_string()),
        };
        let view = lists(&mut client);
        record().observe(number, readiness, view, max_wrong);
        thread::sleep(PAUSE);
    }
}

fn lists(client: &mut Client) -> Option<View> {
    let mut view = View::new();
    for service in services() {
        let answer = client.get(&format!("/nacos/v1/ns/instance/list?serviceName={service}"));
        let answer = answer.ok().filter(|answer| answer.status == 200)?;
        take_list(&mut view, &service, &answer.json());
    }
    Some(view)
}

/// A client that knows all members.
struct Caller {
    members: [SocketAddr; 3],
    rng: Rng,
}

impl Caller {
    /// Returns the first successful answer. `tried` learns of each attempt that may have reached a member.
    fn call(&mut self, method: &str, target: &str, tried: impl Fn(&mut Record, usize, bool)) -> Option<Vec<u8>> {
        let (first, agent) = (self.rng.usize(..3), [("User-Agent".to_owned(), JAVA.to_owned())]);
        for number in (first..first + 3).map(|number| number % 3) {
            match Client::with_timeout(self.members[number], REQUEST_TIMEOUT).send(method, target, &agent, None) {
                Ok(answer) if answer.status == 200 => {
                    tried(&mut record(), number, true);
                    return Some(answer.body);
                }
                Err(error) if error.kind() == ErrorKind::ConnectionRefused => {}
                _ => tried(&mut record(), number, false),
            }
        }
        None
    }

    fn register(&mut self, key: &Key, more: &str) {
        self.call("POST", &target("", key, more), |record, member, is_ok| record.registered(key, member, is_ok));
    }

    fn deregister(&mut self, key: &Key, more: &str) {
        record().release(key);
        self.call("DELETE", &target("", key, more), |record, member, is_ok| record.deregistered(key, member, is_ok));
    }

    /// Keeps an instance alive by beats, and registers it again when a member doesn't know it. A client that `moves`
    /// sometimes replaces its instance.
    fn provide(mut self, service: &str, moves: bool) {
        let mut key = record().new_instance(service);
        self.register(&key, "");
        loop {
            thread::sleep(BEAT);
            if moves
                && self.rng.bool()
                && let Some(_turn) = Turn::take()
            {
                self.deregister(&key, "");
                key = record().new_instance(service);
                self.register(&key, "");
            } else if let Some(answer) = self.call("PUT", &target("/beat", &key, ""), |_, _, _| {})
                && serde_json::from_slice::<Value>(&answer).expect("an answer in JSON")["code"] == NOT_FOUND
            {
                self.register(&key, "");
            }
        }
    }

    /// Adds and removes instances that need no beats. Nobody registers them again, so a loss can't be hidden.
    fn write(mut self, service: &str, more: &str) {
        let mut keys = Vec::new();
        loop {
            if let Some(_turn) = Turn::take() {
                if keys.len() > self.rng.usize(1..20) {
                    let key = keys.swap_remove(self.rng.usize(..keys.len()));
                    self.deregister(&key, more);
                } else {
                    let key = record().new_instance(service);
                    self.register(&key, more);
                    keys.push(key);
                }
            }
            thread::sleep(PAUSE.mul_f64(0.2 + self.rng.f64()));
        }
    }

    /// Rewrites a large persistent instance, so that slow links and full disks make a difference. Nobody lists it.
    fn write_bulk(mut self) {
        let (key, began) = (("bulk".to_owned(), "127.8.0.1".to_owned()), Instant::now());
        loop {
            if let Some(_turn) = Turn::take() {
                let more = format!("&ephemeral=false&metadata=text={:06000}", began.elapsed().as_millis());
                self.call("POST", &target("", &key, &more), |_, _, _| {});
            }
            thread::sleep(PAUSE / 2);
        }
    }
}

fn target(path: &str, (service, ip): &Key, more: &str) -> String {
    format!("/nacos/v1/ns/instance{path}?serviceName=DEFAULT_GROUP@@{service}&ip={ip}&port=80{more}")
}
