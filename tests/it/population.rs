//! Many test instances. All their properties follow from their numbers, so that every list can be checked exactly.

use std::collections::BTreeMap;
use std::io::{self, Write};
use std::sync::atomic::{AtomicU64, Ordering};
use std::thread;

use serde_json::{Value, json};

use crate::client::{Answer, Client, form};
use crate::requests::Requests;
use crate::server::Server;

/// Most of these instances get no beats. With this timeout they stay healthy during a test.
const LONG_MS: &str = "600000";

/// The IP address and the port of an instance.
pub(crate) type Place = (String, u64);

/// What a list shows of an instance.
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct Shape {
    pub(crate) metadata: BTreeMap<String, String>,
    pub(crate) weight: f64,
    pub(crate) healthy: bool,
    pub(crate) ephemeral: bool,
}

/// The services `0..services` with `size` instances each. The metadata of an instance contain a `round`, so that an
/// instance looks different when it is registered again in a later round.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Population {
    pub(crate) services: u64,
    pub(crate) size: u64,
}

/// The name of a service.
pub(crate) fn service(number: u64) -> String {
    format!("people.s{number}")
}

/// The address of instance `slot` in service `number`.
pub(crate) fn place(number: u64, slot: u64) -> Place {
    (format!("10.{}.{}.{}", number / 250, number % 250, slot % 250), 1_000 + slot)
}

/// What a list shows of instance `slot` in service `number` after its registration in `round`.
pub(crate) fn shape(number: u64, slot: u64, round: u64) -> Shape {
    let mut metadata: BTreeMap<String, String> = ["preserved.heart.beat.timeout", "preserved.ip.delete.timeout"]
        .map(|key| (key.to_owned(), LONG_MS.to_owned()))
        .into();
    metadata.insert("who".to_owned(), format!("{number}-{slot}-{round}"));
    Shape { metadata, weight: 1.0 + slot as f64 / 10.0, healthy: true, ephemeral: true }
}

/// Returns a new text that can't be compressed.
pub(crate) fn noise(bytes: usize) -> String {
    seeded_noise(fastrand::u64(..), bytes)
}

/// Like [`noise`], but the same seed gives the same text.
pub(crate) fn seeded_noise(seed: u64, bytes: usize) -> String {
    let mut random = fastrand::Rng::with_seed(seed);
    std::iter::repeat_with(|| random.alphanumeric()).take(bytes).collect()
}

/// Registers one instance.
pub(crate) fn register_slot(client: &mut Client, number: u64, slot: u64, round: u64) -> io::Result<Answer> {
    let shape = shape(number, slot, round);
    let (ip, port) = place(number, slot);
    let pairs = [
        ("serviceName", service(number)),
        ("ip", ip),
        ("port", port.to_string()),
        ("weight", shape.weight.to_string()),
        ("metadata", json!(shape.metadata).to_string()),
    ];
    client.try_call("POST", "/v1/ns/instance", &pairs)
}

/// Deregisters one instance.
pub(crate) fn deregister_slot(client: &mut Client, number: u64, slot: u64) -> io::Result<Answer> {
    let (ip, port) = place(number, slot);
    let pairs = [("serviceName", service(number)), ("ip", ip), ("port", port.to_string())];
    client.try_call("DELETE", "/v1/ns/instance", &pairs)
}

/// Sends a light beat.
pub(crate) fn beat_slot(client: &mut Client, number: u64, slot: u64) -> io::Result<Answer> {
    let (ip, port) = place(number, slot);
    let pairs = [("serviceName", service(number)), ("ip", ip), ("port", port.to_string())];
    client.try_call("PUT", "/v1/ns/instance/beat", &pairs)
}

/// Whether this is the answer to a beat of a known instance.
pub(crate) fn is_beat_ok(answer: &Answer) -> bool {
    let code = serde_json::from_slice::<Value>(&answer.body).ok().and_then(|body| body["code"].as_i64());
    (answer.status, code) == (200, Some(10_200))
}

/// The path and the query that return the list of a service.
pub(crate) fn list_target(number: u64) -> String {
    format!("/nacos/v1/ns/instance/list?{}", form(&[("serviceName", service(number))]))
}

/// The instances in an answer. An instance that is listed twice fails the test.
pub(crate) fn listed(answer: &Answer) -> BTreeMap<Place, Shape> {
    assert_eq!(answer.status, 200, "{}", answer.text());
    let hosts = answer.hosts();
    let listed: BTreeMap<Place, Shape> = hosts.iter().map(one).collect();
    assert_eq!(listed.len(), hosts.len(), "an instance is listed twice: {}", answer.text());
    listed
}

fn one(host: &Value) -> (Place, Shape) {
    let place = (host["ip"].as_str().expect("an address").to_owned(), host["port"].as_u64().expect("a port"));
    let shape = Shape {
        metadata: serde_json::from_value(host["metadata"].clone()).expect("metadata of texts"),
        weight: host["weight"].as_f64().expect("a weight"),
        healthy: host["healthy"].as_bool().expect("a health"),
        ephemeral: host["ephemeral"].as_bool().expect("a kind"),
    };
    (place, shape)
}

impl Population {
    /// Checks that the node lists exactly the instances of `round` 0.
    pub(crate) fn assert_listed(self, server: &Server) {
        let mut client = server.client();
        for number in 0..self.services {
            let answer = client.get(&list_target(number)).expect("an answer");
            assert!(listed(&answer) == self.wanted(number), "the list of service {number} differs");
        }
    }

    /// Registers all instances in `round` 0 over several connections.
    pub(crate) fn register(self, server: &Server) {
        self.each(server, |client, number, slot| {
            let answer = register_slot(client, number, slot, 0).expect("an answer");
            assert_eq!((answer.status, answer.text().as_str()), (200, "ok"));
        });
    }

    /// Does something for all instances over several connections.
    pub(crate) fn each(self, server: &Server, work: impl Fn(&mut Client, u64, u64) + Sync) {
        let next = AtomicU64::new(0);
        thread::scope(|scope| {
            for _ in 0..32 {
                scope.spawn(|| {
                    let mut client = server.client();
                    loop {
                        let number = next.fetch_add(1, Ordering::Relaxed);
                        if number >= self.services {
                            break;
                        }
                        (0..self.size).for_each(|slot| work(&mut client, number, slot));
                    }
                });
            }
        });
    }

    /// The list that a service must have if nothing has changed since [`register`](Self::register).
    pub(crate) fn wanted(self, number: u64) -> BTreeMap<Place, Shape> {
        (0..self.size).map(|slot| (place(number, slot), shape(number, slot, 0))).collect()
    }
}

/// Prints a line even without `--nocapture`.
pub(crate) fn say(line: &str) {
    writeln!(io::stderr(), "{line}").expect("standard error takes text");
}

/// Reads a number from an environment variable.
pub(crate) fn setting(name: &str) -> Option<u64> {
    let text = std::env::var(name).ok()?;
    Some(text.parse().unwrap_or_else(|_| panic!("{name} is not a number: {text}")))
}
