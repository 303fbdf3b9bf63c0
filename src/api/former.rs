//! Remembers who subscribes and listens, so that a wait just after a restart doesn't take their absence for success.
//!
//! The file `audience.json` counts the clients of each service and configuration by their addresses. For a minute after a
//! start, the node misses those of the file that have not come back. Without the file it misses unknown ones, unless its
//! store is new. So the file is only a hint, and a node that can't update it removes it.
//!
//! A client stays in the file for some seconds after it has left, because it may be between two polls or connections.
//! Counting all clients takes at most half a percent of a core.

use std::collections::BTreeMap;
use std::io::Write as _;
use std::net::IpAddr;
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use tokio::sync::Notify;
use tokio::time::{sleep, timeout};

use super::App;
use crate::model::ServiceKey;
use crate::model::configuration::Key;
use crate::os::task::spawn_blocking;
use crate::store::datadir::DataDir;
use crate::store::datadir::layout::AUDIENCE;
use crate::wire::json;

/// Clients that have lost their node have found one again after this time.
pub(super) const RETURN_TIME: Duration = Duration::from_secs(60);
/// How long a client that has left stays in the file at least, and how often the node looks for such clients.
const LINGERING: Duration = Duration::from_secs(5);
/// After counting, the node pauses this many times as long, and at least for [`LEAST_PAUSE`].
const PAUSE_TIMES: u32 = 200;
const LEAST_PAUSE: Duration = Duration::from_millis(50);

/// The checksum of the name of a service or configuration. Two names with the same one only make a wait longer.
pub(super) type Topic = u32;
/// The number of clients at each address, for each topic.
type Census = BTreeMap<Topic, BTreeMap<IpAddr, usize>>;

pub(super) fn of_service(key: &ServiceKey) -> Topic {
    crc32fast::hash(format!("service {} {}", key.namespace, key.name).as_bytes())
}

pub(super) fn of_configuration(key: &Key) -> Topic {
    crc32fast::hash(key.as_str().as_bytes())
}

/// The clients that the node had before its start.
pub(crate) struct Former {
    dir: DataDir,
    started: Instant,
    /// Those that have not come back. It is `None` if they are unknown.
    awaited: Mutex<Option<Census>>,
    /// Is notified when a client subscribes or listens.
    pub(super) arrival: Notify,
}

impl Former {
    pub(super) fn restore(data_dir: &Path, is_store_new: bool) -> Self {
        let dir = DataDir::at(data_dir);
        let stored = dir.read(AUDIENCE).ok().and_then(|bytes| serde_json::from_slice(&bytes).ok());
        let awaited = if is_store_new { Some(stored.unwrap_or_default()) } else { stored };
        Self { dir, started: Instant::now(), awaited: Mutex::new(awaited), arrival: Notify::new() }
    }

    /// Returns the addresses of the clients of `topic` that are missing beside the `present` ones. `None` stands for
    /// unknown ones.
    pub(super) fn missing(&self, topic: Topic, present: impl Iterator<Item = IpAddr>) -> Vec<Option<IpAddr>> {
        if self.started.elapsed() >= RETURN_TIME {
            return Vec::new();
        }
        let Some(awaited) = &*self.awaited.lock() else { return vec![None] };
        let mut lacking = awaited.get(&topic).cloned().unwrap_or_default();
        for ip in present {
            lacking.entry(ip).and_modify(|count| *count = count.saturating_sub(1));
        }
        lacking.into_iter().filter(|(_, count)| *count > 0).map(|(ip, _)| Some(ip)).collect()
    }

    /// Stops missing the `present` clients, and returns those that are still missed.
    fn welcome(&self, present: &Census) -> Option<Census> {
        let mut awaited = self.awaited.lock();
        if self.started.elapsed() >= RETURN_TIME {
            *awaited = Some(Census::new());
        }
        for (topic, addresses) in awaited.iter_mut().flatten() {
            addresses.retain(|ip, count| present.get(topic).and_then(|all| all.get(ip)) < Some(count));
        }
        awaited.clone()
    }
}

fn count(app: &App) -> Census {
    let mut census = Census::new();
    let mut add = |topic, ip| *census.entry(topic).or_default().entry(ip).or_default() += 1;
    for (service, _) in app.push.counts() {
        let topic = of_service(&service);
        // A subscription to datagrams may have been restored, and then says nothing before its client is heard.
        let heard = app.push.recipients(&service).into_iter().filter(|one| one.is_connected || one.has_list);
        heard.for_each(|one| add(topic, one.ip));
    }
    for listener in app.push.listeners().all(|_| true) {
        listener.cached().iter().for_each(|(key, _)| add(of_configuration(key), listener.identity().reader.address));
    }
    census
}

/// What the file has, and what it needs for its next version.
#[derive(Default)]
struct Keeping {
    /// The highest number of clients of the last seconds, and when the node has last had so many.
    recent: BTreeMap<(Topic, IpAddr), (usize, Instant)>,
    stored: Option<Census>,
    /// How long the latest count has taken.
    counting: Duration,
}

impl Keeping {
    fn update(&mut self, app: &App) {
        let now = Instant::now();
        let present = count(app);
        self.counting = now.elapsed();
        self.recent.retain(|_, (_, seen)| now.duration_since(*seen) < 2 * LINGERING);
        for (topic, addresses) in &present {
            for (ip, count) in addresses {
                let known = self.recent.entry((*topic, *ip)).or_insert((*count, now));
                *known = (*count, now).max(*known);
            }
        }
        // While the former clients are unknown, a file would tell the next start that there were none.
        let Some(mut census) = app.former.welcome(&present) else { return };
        for ((topic, ip), (count, _)) in &self.recent {
            let known = census.entry(*topic).or_default().entry(*ip).or_default();
            *known = (*count).max(*known);
        }
        census.retain(|_, addresses| !addresses.is_empty());
        if self.stored.as_ref() != Some(&census) {
            self.store(&app.former.dir, census);
        }
    }

    fn store(&mut self, dir: &DataDir, census: Census) {
        let written = dir.replace(AUDIENCE, |file| file.write_all(&json::to_vec(&census)));
        self.stored = written.as_ref().ok().and(Some(census));
        if let Err(error) = written {
            let is_removed = dir.remove(AUDIENCE).is_ok();
            tracing::debug!(%error, is_removed, "the subscribers and listeners can't be stored now");
        }
    }
}

/// Keeps the file up to date. This never returns, and has to be cancelled before a stop ends the clients' connections.
pub(crate) async fn keep(app: Arc<App>) {
    let mut keeping = Keeping::default();
    loop {
        let (node, began) = (Arc::clone(&app), Instant::now());
        let work = move || {
            keeping.update(&node);
            keeping
        };
        keeping = spawn_blocking(work).await.unwrap_or_default();
        sleep((keeping.counting * PAUSE_TIMES).max(LEAST_PAUSE)).await;
        let _ = timeout(LINGERING.saturating_sub(began.elapsed()), app.former.arrival.notified()).await;
    }
}
