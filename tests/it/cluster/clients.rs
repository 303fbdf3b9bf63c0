//! Clients that behave like the Java client nacos-client 1.4. Each of them registers one instance, sends beats for it,
//! and knows all nodes. It only registers again when a node answers that it doesn't know the instance.

use std::net::SocketAddr;
use std::ops::Range;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use std::thread;
use std::time::{Duration, Instant};

use fastrand::Rng;
use serde_json::{Value, json};

use super::trio::owned_by;
use super::workers::Workers;
use crate::client::{Answer, Client, form};
use crate::requests::Requests;

/// The headers by which a node recognizes the Java client.
const AGENT: [(&str, &str); 2] = [("Client-Version", "1.4.2"), ("User-Agent", "Nacos-Java-Client:v1.4.2")];
/// At most this many problems are kept as text.
const MAX_NOTES: usize = 20;
/// A beat interval for instances that get no beats, in milliseconds. They stay healthy for four times as long.
const LASTING_MS: u64 = 150_000;

/// An instance and its beat interval.
#[derive(Debug, Clone)]
pub(crate) struct Instance {
    pub(crate) service: String,
    pub(crate) ip: String,
    pub(crate) port: u64,
    /// The beat interval in milliseconds, or `None` for the default of 5 s. It is sent in the metadata, together with
    /// the times after which the instance is unhealthy (four intervals) and expires (seven intervals).
    pub(crate) beat_ms: Option<u64>,
    /// The numbers of the nodes that the client knows.
    pub(crate) knows: Vec<usize>,
}

impl Instance {
    pub(crate) fn metadata(&self) -> Value {
        match self.beat_ms {
            None => json!({}),
            Some(ms) => json!({
                "preserved.heart.beat.interval": ms.to_string(),
                "preserved.heart.beat.timeout": (ms * 4).to_string(),
                "preserved.ip.delete.timeout": (ms * 7).to_string(),
            }),
        }
    }

    fn period_ms(&self) -> u64 {
        self.beat_ms.unwrap_or(5_000)
    }

    fn parameters(&self) -> Vec<(&'static str, String)> {
        vec![
            ("app", "unknown".to_owned()),
            ("namespaceId", "public".to_owned()),
            ("serviceName", format!("DEFAULT_GROUP@@{}", self.service)),
            ("clusterName", "DEFAULT".to_owned()),
            ("ip", self.ip.clone()),
            ("port", self.port.to_string()),
        ]
    }

    pub(crate) fn register(&self, client: &mut Client) -> std::io::Result<Answer> {
        let mut pairs = self.parameters();
        pairs.extend([
            ("groupName", "DEFAULT_GROUP".to_owned()),
            ("weight", "1.0".to_owned()),
            ("enable", "true".to_owned()),
            ("healthy", "true".to_owned()),
            ("ephemeral", "true".to_owned()),
            ("metadata", self.metadata().to_string()),
        ]);
        client.exchange("POST", &format!("/v1/ns/instance?{}", form(&pairs)), &AGENT, None)
    }

    pub(crate) fn deregister(&self, client: &mut Client) -> std::io::Result<Answer> {
        client.exchange("DELETE", &format!("/v1/ns/instance?{}", form(&self.parameters())), &AGENT, None)
    }

    pub(crate) fn beat(&self, client: &mut Client, light: bool) -> std::io::Result<Answer> {
        let target = format!("/v1/ns/instance/beat?{}", form(&self.parameters()));
        let mut headers = AGENT.to_vec();
        headers.push(("Content-Type", "application/x-www-form-urlencoded;charset=UTF-8"));
        if light {
            return client.exchange("PUT", &target, &headers, None);
        }
        let beat = json!({
            "cluster": "DEFAULT", "ip": self.ip, "metadata": self.metadata(), "period": self.period_ms(),
            "port": self.port, "scheduled": false, "serviceName": format!("DEFAULT_GROUP@@{}", self.service),
            "stopped": false, "weight": 1.0
        });
        client.exchange("PUT", &target, &headers, Some(form(&[("beat", beat.to_string())]).as_bytes()))
    }
}

/// Creates `each` instances in each of `services` services for every node. Every second instance has a beat interval of
/// one second, so that copies of it become old during a test.
pub(crate) fn population(services: usize, each: u64) -> Vec<Instance> {
    let mut all = Vec::new();
    for place in 0..3 {
        for number in 0..services {
            let service = owned_by(place, 3, &format!("steady-{place}-{number}"));
            for slot in 0..each {
                let ip = format!("10.{}.{number}.{}", place + 1, slot + 1);
                let beat_ms = (slot % 2 == 1).then_some(1_000);
                all.push(Instance { service: service.clone(), ip, port: 8_080, beat_ms, knows: vec![0, 1, 2] });
            }
        }
    }
    all
}

/// Creates instances with the numbers `slots` in one service of each owner. Their clients only know the nodes `knows`.
pub(crate) fn settled(hint: &str, slots: Range<u64>, beat_ms: Option<u64>, knows: &[usize]) -> Vec<Instance> {
    let one = |place: usize, slot: u64| {
        let service = owned_by(place, 3, &format!("{hint}-{place}"));
        Instance { service, ip: format!("10.5{place}.0.{slot}"), port: 80, beat_ms, knows: knows.to_vec() }
    };
    (0..3).flat_map(|place| slots.clone().map(move |slot| one(place, slot))).collect()
}

/// Creates instances that need no beats during a test.
pub(crate) fn lasting(hint: &str, slots: Range<u64>) -> Vec<Instance> {
    settled(hint, slots, Some(LASTING_MS), &[])
}

/// Sends one request for each instance to `server`. All requests must succeed.
pub(crate) fn each(
    server: SocketAddr,
    instances: &[Instance],
    send: impl Fn(&Instance, &mut Client) -> std::io::Result<Answer>,
) {
    let mut client = Client::new(server);
    for instance in instances {
        let answer = send(instance, &mut client).expect("an answer");
        assert_eq!(answer.status, 200, "{server} refused {instance:?}: {}", answer.text());
    }
}

/// Statistics of all clients together.
#[derive(Debug, Default)]
pub(crate) struct Counts {
    pub(crate) beats: AtomicU64,
    /// How often a client had to register again because a node answered with code 20404.
    pub(crate) registered_again: AtomicU64,
    /// Number of requests that one node refused or didn't answer. The client then tried the next node.
    pub(crate) failed: AtomicU64,
    /// Number of beats that no node accepted.
    pub(crate) failed_everywhere: AtomicU64,
    /// The longest time in milliseconds that a beat took, including failed attempts.
    pub(crate) slowest_ms: AtomicU64,
    pub(crate) notes: Mutex<Vec<String>>,
}

impl Counts {
    fn note(&self, text: String) {
        let mut notes = self.notes.lock().expect("no client panics with the lock");
        if notes.len() < MAX_NOTES {
            notes.push(text);
        }
    }

    pub(crate) fn again(&self) -> u64 {
        self.registered_again.load(Ordering::Relaxed)
    }

    pub(crate) fn text(&self) -> String {
        let [beats, again, failed, everywhere, slowest] =
            [&self.beats, &self.registered_again, &self.failed, &self.failed_everywhere, &self.slowest_ms]
                .map(|count| count.load(Ordering::Relaxed));
        format!(
            "{beats} beats (slowest {slowest} ms), {failed} tries failed, {everywhere} on all servers, {again} registered again"
        )
    }
}

/// Running clients. They stop when this value is dropped.
pub(crate) struct Clients {
    pub(crate) counts: Arc<Counts>,
    /// This is `None` after the stop.
    workers: Option<Workers<()>>,
}

/// Registers all instances, distributed over the nodes, and starts to send beats.
pub(crate) fn start(servers: [SocketAddr; 3], instances: &[Instance]) -> Clients {
    let counts = Arc::new(Counts::default());
    let began = Instant::now();
    let caller =
        |(number, instance): (u64, &Instance)| (number, Caller::new(servers, instance.clone(), number, counts.clone()));
    let callers = (0..).zip(instances).map(caller);
    let all = instances.len() as u64;
    let workers = Workers::start(callers, move |(number, mut one): (u64, Caller), stop: &AtomicBool| {
        one.call("a registration", |instance, client| instance.register(client)).expect("a server takes it");
        let first = one.instance.period_ms() * number / all.max(1);
        one.beat_on(stop, began, Instant::now() + Duration::from_millis(first));
    });
    Clients { counts, workers: Some(workers) }
}

impl Clients {
    /// Stops all clients. If one of them has panicked, this panics too.
    pub(crate) fn stop(&mut self) {
        self.workers.take().expect("running clients").stop();
    }
}

struct Caller {
    instance: Instance,
    clients: Vec<Client>,
    rng: Rng,
    counts: Arc<Counts>,
}

impl Caller {
    fn new(servers: [SocketAddr; 3], instance: Instance, seed: u64, counts: Arc<Counts>) -> Self {
        let clients = instance.knows.iter().map(|number| Client::new(servers[*number])).collect();
        Self { instance, clients, rng: Rng::with_seed(seed), counts }
    }

    /// Sends a request to a random node. If this fails, the other nodes are tried.
    fn call(&mut self, what: &str, send: impl Fn(&Instance, &mut Client) -> std::io::Result<Answer>) -> Option<Answer> {
        let count = self.clients.len();
        let first = self.rng.usize(..count);
        for turn in 0..count {
            let number = (first + turn) % count;
            // A node may have closed an idle connection. Real clients then open a new one.
            let client = &mut self.clients[number];
            let why = match send(&self.instance, client).or_else(|_| send(&self.instance, client)) {
                Ok(answer) if answer.status == 200 => return Some(answer),
                Ok(answer) => format!("{} {}", answer.status, answer.text()),
                Err(error) => error.to_string(),
            };
            self.counts.failed.fetch_add(1, Ordering::Relaxed);
            if !why.contains("refused") {
                let Instance { service, ip, .. } = &self.instance;
                let server = self.instance.knows[number];
                self.counts.note(format!("{what} of {ip} in {service} through server {server}: {why}"));
            }
        }
        None
    }

    fn beat_on(&mut self, stop: &AtomicBool, began: Instant, mut next: Instant) {
        let mut light = false;
        while !stop.load(Ordering::Relaxed) {
            let now = Instant::now();
            if now < next {
                thread::sleep((next - now).min(Duration::from_millis(50)));
                continue;
            }
            next = now + Duration::from_millis(self.instance.period_ms());
            let answer = self.call("a beat", |instance, client| instance.beat(client, light));
            self.counts.slowest_ms.fetch_max(now.elapsed().as_millis() as u64, Ordering::Relaxed);
            self.counts.beats.fetch_add(1, Ordering::Relaxed);
            let Some(answer) = answer else {
                self.counts.failed_everywhere.fetch_add(1, Ordering::Relaxed);
                continue;
            };
            let body = answer.json();
            light = body["lightBeatEnabled"] == true;
            if body["code"] == 20_404 {
                self.counts.registered_again.fetch_add(1, Ordering::Relaxed);
                let Instance { service, ip, .. } = &self.instance;
                self.counts.note(format!("{ip} in {service} registered again at {:?}", began.elapsed()));
                self.call("a registration", |instance, client| instance.register(client));
            }
        }
    }
}
