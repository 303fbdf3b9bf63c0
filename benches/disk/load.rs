//! Publishes texts and registers instances while nodes are killed, and checks that nothing is refused or lost.

use std::collections::{BTreeSet, VecDeque};
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicBool, AtomicUsize};
use std::thread::sleep;
use std::time::{Duration, Instant};

use serde_json::Value;

use crate::Result;
use crate::client::{Answer, Client};
use crate::loads::repeat;

const SMALLEST_TEXT: usize = 200;
const KEYS: usize = 4;
/// This many instances are registered at a time, out of this many addresses.
const INSTANCES: (usize, usize) = (100, 5_000);
const CHURN_RATE: f64 = 150.0;
/// A request that fails for this long ends the run.
const PATIENCE: Duration = Duration::from_secs(180);

/// What the threads of a run share.
#[derive(Default)]
pub(crate) struct Load {
    pub(crate) addresses: Vec<SocketAddr>,
    pub(crate) is_over: Arc<AtomicBool>,
    /// This is odd from a kill until the node has caught up.
    pub(crate) disturbances: AtomicUsize,
    pub(crate) published_bytes: AtomicUsize,
    pub(crate) registrations: AtomicUsize,
    /// The requests that were repeated because of a kill.
    pub(crate) repeated: AtomicUsize,
}

/// Sends each request to the next node.
struct Caller<'l> {
    load: &'l Load,
    clients: VecDeque<Client>,
}

impl<'l> Caller<'l> {
    fn new(load: &'l Load) -> Self {
        Self { load, clients: load.addresses.iter().map(|at| Client::with_timeout(*at, PATIENCE)).collect() }
    }

    fn send(&mut self, method: &str, target: &str, body: &[u8]) -> Result<Answer> {
        self.clients.rotate_left(1);
        let form = [("Content-Type".to_owned(), "application/x-www-form-urlencoded".to_owned())];
        let answer = self.clients[0].send(method, target, &form, Some(body)).map_err(|error| error.to_string())?;
        if answer.status == 200 { Ok(answer) } else { Err(format!("{} {}", answer.status, answer.text())) }
    }

    /// Sends a change until it is acknowledged. Only a kill excuses a failure, and never one that blames the store.
    fn change(&mut self, method: &str, target: &str, body: &[u8]) -> Result<()> {
        let began = Instant::now();
        loop {
            let before = self.load.disturbances.load(Relaxed);
            let Err(why) = self.send(method, target, body) else { return Ok(()) };
            let is_disturbed = before % 2 == 1 || before != self.load.disturbances.load(Relaxed);
            // The connection to a node that was killed earlier breaks at its next use.
            let is_answer = why.starts_with(|first: char| first.is_ascii_digit());
            if is_answer && (!is_disturbed || why.contains("store") || why.contains("space"))
                || began.elapsed() > PATIENCE
            {
                return Err(format!("{method} {target} was refused: {why}"));
            }
            self.load.repeated.fetch_add(1, Relaxed);
            sleep(Duration::from_millis(20));
        }
    }

    /// Reads until `count` answers in a row are right. A member that has just started may still be behind.
    fn expect(&mut self, target: &str, count: usize, is_right: impl Fn(&Answer) -> bool) -> Result<()> {
        let (began, mut right) = (Instant::now(), 0);
        while right < count {
            right = if self.send("GET", target, &[]).is_ok_and(|answer| is_right(&answer)) { right + 1 } else { 0 };
            if right == 0 && began.elapsed() > PATIENCE {
                return Err(format!("{target} lacks an acknowledged change"));
            } else if right == 0 {
                sleep(Duration::from_millis(20));
            }
        }
        Ok(())
    }
}

impl Load {
    /// Updates a few keys with texts that can't be compressed, and reads each before it is replaced. Every order of
    /// magnitude up to `largest` bytes is equally likely.
    pub(crate) fn publish(&'static self, publisher: u64, largest: usize) -> Result<()> {
        let mut random = fastrand::Rng::with_seed(publisher);
        let noise: Vec<u8> = std::iter::repeat_with(|| random.alphanumeric() as u8).take(2 * largest).collect();
        let target = move |key: usize| format!("/nacos/v1/cs/configs?group=G&dataId=text-{publisher}-{key}");
        let state = (Caller::new(self), vec![Vec::new(); KEYS]);
        let ((mut caller, texts), _) = repeat((state, None, &self.is_over), move |(caller, texts), number| {
            let (target, text) = (target(number % KEYS), &mut texts[number % KEYS]);
            if !text.is_empty() {
                caller.expect(&target, 1, |answer| answer.body == *text)?;
            }
            let bytes = SMALLEST_TEXT as f64 * (largest as f64 / SMALLEST_TEXT as f64).powf(random.f64() * 1.02);
            *text = noise[random.usize(..largest)..][..largest.min(bytes as usize)].to_vec();
            caller.change("POST", &target, &[b"content=", &text[..]].concat())?;
            self.published_bytes.fetch_add(text.len(), Relaxed);
            Ok(())
        })?;
        let mut sent = texts.iter().enumerate().filter(|(_, text)| !text.is_empty());
        sent.try_for_each(|(key, text)| caller.expect(&target(key), self.addresses.len(), |read| read.body == *text))
    }

    /// Registers new instances and removes the oldest ones, and at last compares the list of every node.
    pub(crate) fn churn(&'static self, is_ephemeral: bool) -> Result<()> {
        let service = format!("serviceName=churn-{is_ephemeral}");
        // The instances send no beats.
        let metadata =
            format!("preserved.heart.beat.timeout=999000,preserved.ip.delete.timeout=999000,a={}", "x".repeat(500));
        let body = format!("metadata={}", crate::client::encode(&metadata));
        // A restored instance is presumed dead if another service registers its address, so each has its own.
        let ip = if is_ephemeral { "127.9.0.1" } else { "127.9.0.2" };
        let target = format!("/nacos/v1/ns/instance?{service}&ephemeral={is_ephemeral}&ip={ip}&port=");
        let load = ((Caller::new(self), VecDeque::new()), Some(CHURN_RATE), &self.is_over);
        let ((mut caller, registered), stats) = repeat(load, move |(caller, registered), number| {
            let port = (number % INSTANCES.1 + 1) as u64;
            caller.change("POST", &format!("{target}{port}"), body.as_bytes())?;
            registered.push_back(port);
            let oldest = (registered.len() > INSTANCES.0).then(|| registered.pop_front()).flatten();
            oldest.map_or(Ok(()), |port| caller.change("DELETE", &format!("{target}{port}"), &[]))
        })?;
        self.registrations.fetch_add(stats.total().good as usize, Relaxed);
        let wanted: BTreeSet<u64> = registered.into_iter().collect();
        caller.expect(&format!("/nacos/v1/ns/instance/list?{service}"), self.addresses.len(), |answer| {
            let list: Value = serde_json::from_slice(&answer.body).unwrap_or_default();
            let ports = list["hosts"].as_array().into_iter().flatten().filter_map(|host| host["port"].as_u64());
            ports.collect::<BTreeSet<_>>() == wanted
        })
    }
}
