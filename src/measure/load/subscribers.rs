//! Measures how soon many subscribers learn of a change, for `nacre load --grpc --subscribers`.
//!
//! All subscribers are subscribed to the first service. The tool registers one more instance in it, deregisters it
//! again, and so on. Each subscriber notes how long it takes until a list from the server shows the change.

use std::sync::Arc;
use std::time::{Duration, Instant};

use fastrand::Rng;
use parking_lot::Mutex;
use serde::Serialize;
use tokio::task::JoinSet;

use crate::measure::loadgen::client::Session;
use crate::measure::loadgen::fleet::{Fleet, RequestKind, address};
use crate::measure::loadgen::fleet_connection::FleetConnection;
use crate::measure::loadgen::naming_client::{Duty, NamingClient, Notice};
use crate::measure::loadgen::report::{Progress, Section, Table, figure, grouped};
use crate::measure::loadgen::stats::{Latencies, LatencySummary};

/// Time between two changes. A change has to reach all subscribers before the next one.
const CHANGE_INTERVAL: Duration = Duration::from_secs(2);

/// What the subscribers have noticed so far.
struct Watched {
    /// Number of clients that are subscribed at the moment.
    subscribed: u32,
    /// Number of changes so far. Every odd change registers the instance, and every even one deregisters it.
    changes: u32,
    /// When the last change was requested.
    changed: Instant,
    /// How long the subscribers took to learn of the changes.
    latencies: Latencies,
    /// Number of these latencies. Without faults it is the number of changes times the number of subscribers.
    informed: u64,
}

impl Watched {
    fn new() -> Self {
        Self { subscribed: 0, changes: 0, changed: Instant::now(), latencies: Latencies::default(), informed: 0 }
    }

    /// Takes note of a list that a subscriber has received. `known` is the number of the last change that this
    /// subscriber has seen.
    fn add_list(&mut self, known: &mut u32, has_instance: bool) {
        if *known < self.changes && has_instance == (self.changes % 2 == 1) {
            *known = self.changes;
            self.latencies.add(self.changed.elapsed());
            self.informed += 1;
        }
    }
}

/// How soon the subscribers have learned of the changes.
#[derive(Debug, Clone, PartialEq, Serialize)]
pub(crate) struct Notifications {
    subscribers: u32,
    pub(crate) changes: u32,
    pub(crate) latency: LatencySummary,
    /// Number of times that a subscriber did not learn of a change before the next one.
    pub(crate) missed: u64,
}

impl Notifications {
    pub(super) fn section(&self) -> Section {
        let mut table = Table::new(&["subscribers", "changes", "p50, ms", "p99, ms", "slowest, ms", "missed"]);
        let LatencySummary { p50_ms, p99_ms, max_ms, .. } = self.latency;
        let mut row = vec![grouped(self.subscribers.into()), grouped(self.changes.into())];
        row.extend([p50_ms, p99_ms, max_ms].map(|ms| figure(ms, 0)));
        row.push(grouped(self.missed as f64));
        table.row(row);
        let heading = "How long a change took to reach the subscribers".into();
        Section { heading, charts: Vec::new(), table, notes: &[] }
    }
}

/// Subscribes `count` clients to the first service, and changes it whenever all of them are subscribed and the last
/// change is [`CHANGE_INTERVAL`] ago. `goes_on` gets the number of changes so far.
pub(crate) async fn measure(
    count: u32,
    (session, fleet): (&Arc<Session>, &Arc<Fleet>),
    rng: &mut Rng,
    progress: &Progress,
    goes_on: impl Fn(u32) -> bool,
) -> Notifications {
    let (watched, mut running) = (Arc::new(Mutex::new(Watched::new())), JoinSet::new());
    // This instance belongs to the first service, but to no client of the fleet.
    let instance = fleet.instances.next_multiple_of(fleet.services.max(1));
    for _ in 0..count {
        let (watched, ip, known) = (watched.clone(), address(instance).to_string(), Mutex::new(0));
        let observe = move |notice: Notice<'_>| match notice {
            Notice::Done { .. } => watched.lock().subscribed += 1,
            Notice::Disconnected { was_done: true } => watched.lock().subscribed -= 1,
            Notice::Notified(_, list) => {
                let has_instance = list.hosts.iter().any(|host| host.ip == ip);
                watched.lock().add_list(&mut known.lock(), has_instance);
            }
            _ => {}
        };
        running.spawn(NamingClient::new(session.clone(), fleet.clone(), Duty::Subscribe(0..1), rng, observe).run());
    }
    let (mut connection, mut changes, mut changed) = (FleetConnection::new(session, fleet), 0, Instant::now());
    while goes_on(changes) {
        progress.show(format!("{changes} changes for the subscribers of a service"));
        if watched.lock().subscribed == count && changed.elapsed() >= CHANGE_INTERVAL {
            (changes, changed) = (changes + 1, Instant::now());
            watched.lock().changed = changed;
            watched.lock().changes = changes;
            let kind = if changes % 2 == 1 { RequestKind::Register } else { RequestKind::Deregister };
            // If this fails, the subscribers miss the change, which the report shows.
            let _ = connection.send(kind, instance).await;
        }
        tokio::time::sleep(super::connected::CHECK_INTERVAL).await;
    }
    tokio::time::sleep(CHANGE_INTERVAL.saturating_sub(changed.elapsed())).await;
    running.shutdown().await;
    let _ = connection.send(RequestKind::Deregister, instance).await;
    let Watched { latencies, informed, .. } = &*watched.lock();
    let missed = u64::from(changes) * u64::from(count) - informed;
    Notifications { subscribers: count, changes, latency: latencies.summary(), missed }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_subscriber_knows_a_change_as_soon_as_a_list_shows_it() {
        let mut watched = Watched::new();
        let (mut fast, mut slow) = (0, 0);
        watched.add_list(&mut fast, false);
        watched.changes = 1;
        for has_instance in [false, true, true] {
            watched.add_list(&mut fast, has_instance);
        }
        assert_eq!((watched.informed, fast), (1, 1));
        watched.changes = 2;
        for known in [&mut fast, &mut slow] {
            watched.add_list(known, true);
            watched.add_list(known, false);
        }
        assert_eq!((watched.informed, fast, slow), (3, 2, 2), "the slow subscriber has missed the first change");
    }
}
