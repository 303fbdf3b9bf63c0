//! Requests instance lists from every node all the time. No living instance may be missing from any answer, including
//! the first one after a start.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::{Duration, Instant};

use super::clients::Instance;
use super::workers::Workers;
use crate::client::Client;
use crate::requests::{Requests, Seen};
use crate::wait::wait_until;

const MAX_NOTES: usize = 12;
/// The pause between two requests to a node that answers.
const PAUSE: Duration = Duration::from_millis(10);
/// The pause between two requests to a node that doesn't answer.
const RETRY: Duration = Duration::from_millis(2);

/// The addresses and ports of the expected instances, by service.
pub(crate) type Wanted = BTreeMap<String, BTreeSet<(String, u64)>>;

pub(crate) fn wanted(instances: &[Instance]) -> Wanted {
    let mut wanted = Wanted::new();
    for Instance { service, ip, port, .. } in instances {
        wanted.entry(service.clone()).or_default().insert((ip.clone(), *port));
    }
    wanted
}

/// Part of the answer of a node that has come back and doesn't have all data yet (section 7 of `spec/persistent.md`).
const CATCHES_UP: &str = "Could not find leader!";

/// What one node answered.
#[derive(Debug, Default, Clone)]
pub(crate) struct Ledger {
    pub(crate) answers: u64,
    /// Number of missing instances, added up over all answers.
    pub(crate) missing: u64,
    /// Number of lists without any instance.
    pub(crate) empty: u64,
    pub(crate) unhealthy: u64,
    /// Number of listed instances that were never registered.
    pub(crate) unknown: u64,
    /// Number of answers with a status other than 200.
    pub(crate) refused: u64,
    /// Number of refusals while the node was loading data after its return. They are allowed.
    pub(crate) waited: u64,
    /// How often the node answered again after a time without answers.
    pub(crate) returns: u64,
    pub(crate) notes: Vec<String>,
}

impl Ledger {
    fn note(&mut self, text: impl FnOnce() -> String) {
        if self.notes.len() < MAX_NOTES {
            self.notes.push(text());
        }
    }

    pub(crate) fn is_clean(&self) -> bool {
        (self.missing, self.unhealthy, self.unknown, self.refused) == (0, 0, 0, 0)
    }
}

/// Starts to watch all `servers`. When the threads are stopped, they return what each node answered.
pub(crate) fn start(servers: &[SocketAddr], wanted: &Wanted) -> Workers<Ledger> {
    let watchers = servers.iter().map(|server| Watcher {
        client: Client::new(*server),
        wanted: wanted.clone(),
        ledger: Ledger::default(),
        began: Instant::now(),
        gone: false,
    });
    Workers::start(watchers, Watcher::watch)
}

struct Watcher {
    client: Client,
    wanted: Wanted,
    ledger: Ledger,
    began: Instant,
    gone: bool,
}

impl Watcher {
    fn watch(mut self, stop: &AtomicBool) -> Ledger {
        let wanted = self.wanted.clone();
        while !stop.load(Ordering::Relaxed) {
            // When a node has come back, the first answer for every service is requested as early as possible.
            let back = self.gone;
            for (service, expected) in &wanted {
                match self.client.instances(service) {
                    // The node has just come back and is still asking its peers for the latest persistent data. This
                    // counts as if it were still away.
                    Ok(Err(why)) if self.gone && why.contains(CATCHES_UP) => self.ledger.waited += 1,
                    Ok(seen) => {
                        self.ledger.returns += u64::from(std::mem::take(&mut self.gone));
                        self.compare(service, expected, seen);
                    }
                    Err(_) => self.gone = true,
                }
                let pause = if self.gone { RETRY } else { PAUSE };
                if self.gone || !back {
                    thread::sleep(pause);
                }
                if stop.load(Ordering::Relaxed) {
                    break;
                }
            }
        }
        self.ledger
    }

    fn compare(&mut self, service: &str, expected: &BTreeSet<(String, u64)>, seen: Result<Seen, String>) {
        let (ledger, at) = (&mut self.ledger, self.began.elapsed());
        ledger.answers += 1;
        let seen = match seen {
            Ok(seen) => seen,
            Err(why) => {
                ledger.refused += 1;
                ledger.note(|| format!("{service} at {at:?}: {why}"));
                return;
            }
        };
        let missing: Vec<_> = expected.iter().filter(|place| !seen.contains_key(place)).collect();
        let unhealthy: Vec<_> = seen.iter().filter(|(_, healthy)| !**healthy).map(|(place, _)| place).collect();
        let unknown: Vec<_> = seen.keys().filter(|place| !expected.contains(place)).collect();
        ledger.empty += u64::from(seen.is_empty());
        ledger.missing += missing.len() as u64;
        ledger.unhealthy += unhealthy.len() as u64;
        ledger.unknown += unknown.len() as u64;
        if !(missing.is_empty() && unhealthy.is_empty() && unknown.is_empty()) {
            ledger.note(|| {
                format!("{service} at {at:?}: missing {missing:?}, unhealthy {unhealthy:?}, unknown {unknown:?}")
            });
        }
    }
}

/// Waits until all `servers` list exactly the wanted instances as healthy. Returns how long that took.
pub(crate) fn wait_complete(servers: &[SocketAddr], wanted: &Wanted, limit: Duration) -> Duration {
    wait_until(limit, "all nodes list all instances", || {
        for server in servers {
            let mut client = Client::new(*server);
            for (service, expected) in wanted {
                let seen = client.instances(service).map_err(|error| error.to_string())??;
                let is_complete =
                    seen.len() == expected.len() && expected.iter().all(|one| seen.get(one) == Some(&true));
                if !is_complete {
                    return Err(format!("{server} lists {seen:?} in {service}, not {expected:?}, all healthy"));
                }
            }
        }
        Ok(())
    })
}
