//! Clients that register, update and deregister instances all the time. Each of them has its own addresses and
//! remembers which changes were acknowledged.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::{Duration, Instant};

use fastrand::Rng;
use serde_json::json;

use super::trio::owned_by;
use super::workers::Workers;
use crate::client::{Client, form};
use crate::requests::Requests;
use crate::wait::wait_until;

/// Number of addresses that each client uses in each of its services. There is one service for each owner.
const SLOTS: u64 = 6;
/// These instances get no beats, so they have a long timeout.
const LONG_MS: &str = "600000";

/// The numbers of a service and of an address in it.
type Place = (usize, u64);

/// The last acknowledged state of each address: the number of its last registration, or `None` after a deregistration.
/// The state is `Err` if no node acknowledged the last change.
type Known = BTreeMap<Place, Result<Option<u64>, ()>>;

pub(crate) struct Churner {
    id: u64,
    clients: Vec<Client>,
    rng: Rng,
    known: Known,
    writes: u64,
    acknowledged: u64,
    began: Instant,
    /// All changes of each address as text for failed tests: the time, the change, and the node.
    trail: BTreeMap<Place, Vec<String>>,
}

/// Starts `count` clients, which make a `pause` after each change.
pub(crate) fn start(servers: &[SocketAddr], count: u64, pause: Duration, seed: u64) -> Workers<Churner> {
    let churners = (0..count).map(|id| {
        let clients = servers.iter().map(|server| Client::new(*server)).collect();
        let rng = Rng::with_seed(seed.wrapping_add(id));
        let (known, trail, began) = (Known::new(), BTreeMap::new(), Instant::now());
        Churner { id, clients, rng, known, writes: 0, acknowledged: 0, began, trail }
    });
    resume(churners.collect(), pause)
}

/// Lets stopped clients continue.
pub(crate) fn resume(churners: Vec<Churner>, pause: Duration) -> Workers<Churner> {
    Workers::start(churners, move |mut one: Churner, stop: &AtomicBool| {
        while !stop.load(Ordering::Relaxed) {
            one.write();
            thread::sleep(pause);
        }
        one
    })
}

fn place_of(id: u64, (service, slot): Place) -> (String, String) {
    (owned_by(service, 3, &format!("churn-{id}-{service}")), format!("10.9{service}.{id}.{slot}"))
}

impl Churner {
    fn write(&mut self) {
        self.writes += 1;
        let place = (self.rng.usize(..3), self.rng.u64(..SLOTS));
        // If the instance doesn't exist yet, an update registers it.
        let method = ["POST", "PUT", "DELETE"][self.rng.usize(..3)];
        let registers = method != "DELETE";
        let (service, ip) = place_of(self.id, place);
        let mut pairs = vec![("serviceName", service), ("ip", ip), ("port", "80".to_owned())];
        if registers {
            let metadata = json!({
                "n": self.writes.to_string(),
                "preserved.heart.beat.timeout": LONG_MS,
                "preserved.ip.delete.timeout": LONG_MS,
            });
            pairs.push(("metadata", metadata.to_string()));
        }
        let target = format!("/nacos/v1/ns/instance?{}", form(&pairs));
        let count = self.clients.len();
        let first = self.rng.usize(..count);
        let sent = self.began.elapsed().as_millis();
        let taker = (0..count).find(|turn| {
            let client = &mut self.clients[(first + turn) % count];
            let answer = client.send(method, &target, &[], None).or_else(|_| client.send(method, &target, &[], None));
            answer.is_ok_and(|answer| answer.status == 200 && answer.text() == "ok")
        });
        let (acknowledged, server) = (taker.is_some(), taker.map(|turn| (first + turn) % count));
        let answered = self.began.elapsed().as_millis();
        let line = format!("{} {method} at {sent} to {answered} ms by {server:?} from {first}", self.writes);
        self.trail.entry(place).or_default().push(line);
        self.acknowledged += u64::from(acknowledged);
        let known = if acknowledged { Ok(registers.then_some(self.writes)) } else { Err(()) };
        self.known.insert(place, known);
    }
}

/// Waits until every node lists exactly what was acknowledged. Returns the number of changes, the number of
/// acknowledged ones, and how long it took.
pub(crate) fn compare(churners: &[Churner], servers: &[SocketAddr], limit: Duration) -> (u64, u64, Duration) {
    let took = wait_until(limit, "all nodes list exactly what was acknowledged", || {
        let faults: Vec<String> = churners.iter().flat_map(|one| one.differences(servers)).collect();
        if faults.is_empty() { Ok(()) } else { Err(faults.join("\n")) }
    });
    let sum = |of: fn(&Churner) -> u64| churners.iter().map(of).sum();
    (sum(|one| one.writes), sum(|one| one.acknowledged), took)
}

impl Churner {
    fn differences(&self, servers: &[SocketAddr]) -> Vec<String> {
        let mut faults = Vec::new();
        let seen: Vec<BTreeMap<Place, u64>> = servers.iter().map(|server| self.numbers_at(*server)).collect();
        for (place, known) in &self.known {
            let all: Vec<Option<u64>> = seen.iter().map(|seen| seen.get(place).copied()).collect();
            let good = match known {
                Ok(known) => all.iter().all(|one| one == known),
                Err(()) => all.windows(2).all(|two| two[0] == two[1]),
            };
            if !good {
                let (service, ip) = place_of(self.id, *place);
                let last: Vec<&String> = self.trail.get(place).into_iter().flatten().rev().take(12).collect();
                faults
                    .push(format!("{ip} of {service}: acknowledged {known:?}, listed {all:?}; last writes: {last:?}"));
            }
        }
        faults
    }

    fn numbers_at(&self, server: SocketAddr) -> BTreeMap<Place, u64> {
        let mut client = Client::new(server);
        let mut listed = BTreeMap::new();
        for service in 0..3 {
            let (name, _) = place_of(self.id, (service, 0));
            for host in client.fetch(&format!("/v1/ns/instance/list?serviceName={name}")).hosts() {
                let slot = host["ip"].as_str().and_then(|ip| ip.rsplit('.').next()?.parse().ok()).expect("a slot");
                let number = host["metadata"]["n"].as_str().and_then(|n| n.parse().ok()).expect("a number");
                listed.insert((service, slot), number);
            }
        }
        listed
    }
}
