//! Keeps the settings, the clusters and the instances of one service.
//!
//! Only one thread changes services (the committer), and any thread may read them. While a service is locked for a
//! change, its version is counted up, and the lists of instances that were kept for later requests are dropped. So no
//! reader ever gets an outdated list.
//!
//! A cluster is created together with its first instance or its settings. When it has lost all instances and settings,
//! it stays for a while, because Nacos shows empty clusters too (`spec/service-api.md` 1.3). Later the module `health`
//! has it removed.

mod changes;

use std::collections::HashMap;
use std::hash::BuildHasher;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, LazyLock};

use bytes::Bytes;
use hashbrown::HashTable;
use parking_lot::RwLock;

use super::census::{Census, Counts};
use super::cluster::ClusterEntry;
use super::lists::{ListKey, Lists, ServiceView};
use super::numbers::Numbers;
use super::slot::Slot;
use super::{DatedList, digest};
use crate::model::clock::Now;
use crate::model::command::Presumption;
use crate::model::dns::Records;
use crate::model::fact::Fact;
use crate::model::{ClusterKey, ClusterSettings, Instance, InstanceKey, Row, ServiceKey, ServiceSettings};

static HASHER: LazyLock<foldhash::fast::RandomState> = LazyLock::new(Default::default);
static DEFAULT_SETTINGS: LazyLock<Arc<ServiceSettings>> = LazyLock::new(Default::default);
static DEFAULT_CLUSTER_SETTINGS: LazyLock<Arc<ClusterSettings>> = LazyLock::new(Default::default);

/// When the timeout of an instance has ended, this many ms pass before the instance becomes unhealthy or is removed.
/// The last heartbeat may still be on its way at that moment, and the clock that dates heartbeats only advances in
/// small steps. Nacos looks for missing heartbeats every 5 s, so there the delay is 0 to 5 s (`spec/health.md` 1.2).
pub(crate) const EXPIRY_GRACE_MS: u64 = 1_000;

/// The settings, clusters and instances of a service, guarded by one lock.
#[derive(Default)]
struct State {
    /// The stored settings of the service. `None` stands for the default settings, which are not stored.
    settings: Option<Arc<ServiceSettings>>,
    /// The clusters (groups of instances) of the service, in the order in which they were created.
    clusters: Vec<ClusterEntry>,
    /// All instances. The table finds an instance by a hash, see [`hash`].
    slots: HashTable<Arc<Slot>>,
    counts: Counts,
    /// When an instance was last added or changed, in Unix ms. It is 0 if that is not known, or if there is no instance.
    changed_ms: u64,
    /// Whether the index by address has the instances.
    is_indexed: bool,
    /// The ids in `slots` that are numbers.
    numbers: Numbers,
}

/// A service with its clusters and instances.
pub struct Service {
    key: ServiceKey,
    state: RwLock<State>,
    /// Number of changes that the service has had. Each change adds 1 while `state` is locked for writing.
    version: AtomicU64,
    /// The latest time that any list of instances has shown to clients in its JSON field `lastRefTime`, in Unix ms.
    last_ref_ms: AtomicU64,
    /// Sum of the digests (hashes) of all instances, see [`digest`].
    digest: AtomicU64,
    /// When the owner of the service last confirmed that it has the same instances as this node, with the same health.
    /// The time is in ms on the clock for heartbeats (`AwakeClock`), and 0 means never.
    equal_ms: AtomicU64,
    /// The value of `version` (number of changes) when another node last confirmed that it has the same instances as
    /// this node. The confirmation doesn't cover instances that were added later.
    equal_version: AtomicU64,
    /// Whether the latest report from the owner of the service named clients whose heartbeats are late.
    has_late: AtomicBool,
    /// Whether an instance that was heard in this run has left, or one has lost its port to another service.
    is_known: AtomicBool,
    /// The hash of `key`. Nodes send this number instead of the key when they compare their services.
    number: u64,
    lists: RwLock<Lists>,
    /// The sums of the namespace.
    census: Arc<Census>,
}

/// Hashes everything that identifies an instance within its service. The table `State::slots` uses this hash.
fn hash(cluster: &str, ip: &str, port: i32, ephemeral: bool) -> u64 {
    HASHER.hash_one((ip, port, cluster, ephemeral))
}

fn hash_slot(slot: &Arc<Slot>) -> u64 {
    hash(slot.cluster(), slot.ip(), slot.port(), slot.is_ephemeral())
}

impl State {
    fn find(&self, cluster: &str, ip: &str, port: i32, ephemeral: bool) -> Option<&Arc<Slot>> {
        self.find_hashed(hash(cluster, ip, port, ephemeral), cluster, ip, port, ephemeral)
    }

    #[inline]
    fn find_hashed(&self, hash: u64, cluster: &str, ip: &str, port: i32, ephemeral: bool) -> Option<&Arc<Slot>> {
        self.slots.find(hash, |slot| {
            slot.port() == port && slot.is_ephemeral() == ephemeral && slot.ip() == ip && **slot.cluster() == *cluster
        })
    }

    /// Finds an instance by its key. `found` is the result of an earlier search. It is used if that instance has not
    /// been removed in the meantime.
    fn current(&self, key: &InstanceKey, found: Option<Arc<Slot>>) -> Option<Arc<Slot>> {
        let found = found.filter(|slot| !slot.is_gone());
        found.or_else(|| self.find(&key.cluster, &key.ip, key.port, key.ephemeral).cloned())
    }

    fn insert(&mut self, hash: u64, slot: Arc<Slot>) {
        self.ensure_cluster(slot.cluster()).instances += 1;
        self.slots.insert_unique(hash, slot, hash_slot);
    }

    fn cluster(&self, name: &str) -> Option<&ClusterEntry> {
        self.clusters.iter().find(|cluster| *cluster.name == *name)
    }

    /// Returns the cluster with this name, and creates it if it is missing.
    #[allow(clippy::indexing_slicing, reason = "the cluster at this index was found or pushed above")]
    fn ensure_cluster(&mut self, name: &Arc<str>) -> &mut ClusterEntry {
        let known = self.clusters.iter().position(|cluster| cluster.name == *name);
        let index = known.unwrap_or(self.clusters.len());
        if known.is_none() {
            let times = Arc::default();
            // Most services have one cluster, and a vector would make room for four.
            self.clusters.reserve_exact(usize::from(self.clusters.is_empty()));
            self.clusters.push(ClusterEntry { name: name.clone(), settings: None, times, instances: 0 });
        }
        &mut self.clusters[index]
    }
}

impl Service {
    /// Creates a service that belongs to no namespace.
    pub(crate) fn new(key: ServiceKey) -> Self {
        Self::counted_in(key, Arc::default())
    }

    pub(super) fn counted_in(key: ServiceKey, census: Arc<Census>) -> Self {
        Self {
            census,
            number: digest::of_service(&key),
            key,
            state: RwLock::default(),
            version: AtomicU64::new(0),
            last_ref_ms: AtomicU64::new(0),
            digest: AtomicU64::new(0),
            equal_ms: AtomicU64::new(0),
            equal_version: AtomicU64::new(0),
            has_late: AtomicBool::new(false),
            is_known: AtomicBool::new(false),
            lists: RwLock::default(),
        }
    }

    /// The namespace and the name of the service. The name contains the group (`group@@name`).
    pub fn key(&self) -> &ServiceKey {
        &self.key
    }

    /// The hash of the service's namespace and name. Every node computes the same number. Nodes send it instead of the
    /// name when they compare their services.
    pub fn number(&self) -> u64 {
        self.number
    }

    /// The digest (sum of hashes) of the instances. Two nodes with the same instances have the same digest, see
    /// [`digest`].
    pub(crate) fn digest(&self) -> u64 {
        self.digest.load(Ordering::Relaxed)
    }

    /// The settings of the service. A service without stored settings has the default settings.
    pub fn settings(&self) -> Arc<ServiceSettings> {
        self.state.read().settings.clone().unwrap_or_else(|| DEFAULT_SETTINGS.clone())
    }

    /// Whether the service has stored settings. It gets them when somebody creates the service explicitly or registers
    /// a persistent instance. A service that was only created by ephemeral instances has none.
    pub fn is_stored(&self) -> bool {
        self.state.read().settings.is_some()
    }

    /// Finds a cluster (a group of instances) by its name.
    pub fn cluster(&self, name: &str) -> Option<ClusterEntry> {
        self.state.read().cluster(name).cloned()
    }

    /// The clusters (groups of instances) of the service, in the order in which they were created.
    pub(crate) fn clusters(&self) -> Vec<ClusterEntry> {
        self.state.read().clusters.clone()
    }

    /// Finds the instance at an address. `ephemeral` says whether the ephemeral or the persistent one is wanted.
    pub(crate) fn find(&self, cluster: &str, ip: &str, port: i32, ephemeral: bool) -> Option<Arc<Slot>> {
        self.state.read().find(cluster, ip, port, ephemeral).cloned()
    }

    /// Finds an instance at an address. If a persistent and an ephemeral one have this address, the persistent one is
    /// returned.
    pub(crate) fn find_either(&self, cluster: &str, ip: &str, port: i32) -> Option<Arc<Slot>> {
        let state = self.state.read();
        let persistent = if state.counts.persistent == 0 { None } else { state.find(cluster, ip, port, false) };
        persistent.or_else(|| state.find(cluster, ip, port, true)).cloned()
    }

    /// Returns the smallest number from `from` on that no instance of this kind has as its id.
    pub(crate) fn free_number(&self, ephemeral: bool, from: u64) -> u64 {
        self.state.read().numbers.free(ephemeral, from)
    }

    /// Number of ephemeral and persistent instances.
    pub fn len(&self) -> usize {
        self.state.read().slots.len()
    }

    /// Number of ephemeral instances.
    pub(crate) fn ephemeral_count(&self) -> usize {
        let state = self.state.read();
        state.slots.len() - state.counts.persistent
    }

    /// Whether the service has no instances.
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// All instances, in no particular order.
    pub fn slots(&self) -> Vec<Arc<Slot>> {
        self.state.read().slots.iter().cloned().collect()
    }

    /// Whether `test` returns `true` for any instance. The service stays locked while `test` runs, so `test` must be
    /// quick.
    pub(crate) fn any(&self, test: impl FnMut(&Arc<Slot>) -> bool) -> bool {
        self.state.read().slots.iter().any(test)
    }

    /// Whether clients find an instance to send their requests to.
    pub(crate) fn has_usable(&self) -> bool {
        self.counts().usable > 0
    }

    pub(crate) fn counts(&self) -> Counts {
        self.state.read().counts
    }

    /// Returns the number of clusters, including empty ones.
    pub(crate) fn cluster_count(&self) -> usize {
        self.state.read().clusters.len()
    }

    /// Returns when an instance was last added or changed, in Unix ms, or 0 if that is not known.
    pub(crate) fn changed_ms(&self) -> u64 {
        self.state.read().changed_ms
    }

    /// Returns the settings, the clusters and the instances that the service has at this moment. The instances are
    /// sorted by cluster, IP address and port.
    pub fn view(&self) -> ServiceView {
        let state = self.state.read();
        let clusters = state.clusters.iter();
        let mut view = ServiceView {
            settings: state.settings.clone().unwrap_or_else(|| DEFAULT_SETTINGS.clone()),
            clusters: clusters
                .map(|c| (c.name.clone(), c.settings.clone().unwrap_or_else(|| DEFAULT_CLUSTER_SETTINGS.clone())))
                .collect(),
            slots: state.slots.iter().cloned().collect(),
            version: self.version.load(Ordering::Relaxed),
        };
        drop(state);
        view.slots.sort_unstable_by(|a, b| {
            (a.cluster(), a.ip(), a.port(), a.is_ephemeral()).cmp(&(b.cluster(), b.ip(), b.port(), b.is_ephemeral()))
        });
        view
    }

    /// Returns the list of instances that was built for an earlier request, if that request had the same parameters and
    /// the service hasn't changed since.
    /// The list has the time for a reader that gets it at `now_ms`.
    pub(crate) fn list(&self, key: &ListKey<'_>, now_ms: u64) -> Option<DatedList> {
        let lists = self.lists.read();
        lists.get(key).map(|list| list.at(self.note_sending(&lists, now_ms)))
    }

    /// Returns the `lastRefTime` of a list that is built from `view` and sent at `now_ms`.
    pub(crate) fn sending_ms(&self, view: &ServiceView, now_ms: u64) -> u64 {
        let earliest_ms = self.ref_ms(view, now_ms);
        let lists = self.lists.read();
        let is_current = self.version.load(Ordering::Acquire) == view.version;
        if is_current { self.note_sending(&lists, now_ms) } else { earliest_ms }
    }

    /// Returns the time for a list of the current state. The caller holds the lock of the lists, so the next state
    /// sees this time and gets a later one.
    fn note_sending(&self, _locked: &Lists, now_ms: u64) -> u64 {
        self.last_ref_ms.fetch_max(now_ms, Ordering::Relaxed).max(now_ms)
    }

    /// Keeps a list of instances for later requests. The list was built from `view`, which is a copy of the service. If
    /// the service has changed since, the list is outdated and is not kept.
    pub(crate) fn keep_list(&self, view: &ServiceView, key: &ListKey<'_>, bytes: &Bytes) {
        let mut lists = self.lists.write();
        if self.version.load(Ordering::Acquire) == view.version {
            lists.keep(key, bytes.clone());
        }
    }

    /// Returns the earliest time for the JSON field `lastRefTime`, in Unix ms, of a list that is built from
    /// `view`. Clients ignore a list with an earlier time than the list they have. So the time grows whenever the
    /// service changes (`spec/clients.md` 1, row 20).
    pub(crate) fn ref_ms(&self, view: &ServiceView, now_ms: u64) -> u64 {
        let mut lists = self.lists.write();
        let current = self.version.load(Ordering::Acquire) == view.version;
        if lists.ref_ms != 0 {
            // If `view` is outdated, clients may already have a newer list. The list that is built from `view` then
            // gets an earlier time, so that these clients ignore it.
            return if current { lists.ref_ms } else { lists.ref_ms - 1 };
        }
        let ref_ms = now_ms.max(self.last_ref_ms.load(Ordering::Relaxed) + 1);
        self.last_ref_ms.store(ref_ms, Ordering::Relaxed);
        if current {
            lists.ref_ms = ref_ms;
        }
        ref_ms
    }

    /// Returns the checksum that the Nacos API shows for a service. `make` computes it from `view`. The result is kept
    /// until the service changes.
    pub(crate) fn checksum(&self, view: &ServiceView, make: impl FnOnce() -> String) -> Arc<str> {
        let current = || self.version.load(Ordering::Acquire) == view.version;
        if let Some(known) = self.lists.read().checksum.as_ref().filter(|_| current()) {
            return known.clone();
        }
        let made: Arc<str> = make().into();
        let mut lists = self.lists.write();
        if current() {
            lists.checksum = Some(made.clone());
        }
        made
    }

    /// Returns the checksum that Nacos nodes use to compare the ephemeral instances of a service. `make` computes it.
    /// The result is kept until the service changes.
    pub(crate) fn list_checksum(&self, make: impl FnOnce(&ServiceView) -> Arc<str>) -> Arc<str> {
        {
            let _unchanged = self.state.read();
            if let Some(known) = &self.lists.read().list_checksum {
                return known.clone();
            }
        }
        let view = self.view();
        let made = make(&view);
        let mut lists = self.lists.write();
        if self.version.load(Ordering::Acquire) == view.version {
            lists.list_checksum = Some(made.clone());
        }
        made
    }

    /// Returns the records for DNS, which `make` encodes. The result is kept until the service changes.
    pub(crate) fn records(&self, make: impl FnOnce(&ServiceView) -> Records) -> Arc<Records> {
        if let Some(known) = &self.lists.read().records {
            return known.clone();
        }
        let view = self.view();
        let made = Arc::new(make(&view));
        let mut lists = self.lists.write();
        if self.version.load(Ordering::Acquire) == view.version {
            lists.records = Some(made.clone());
        }
        made
    }

    /// Corrects the times at which clients were last known to be alive. This process was paused for `lost_ms`, and the
    /// clock for heartbeats stood still meanwhile. So these times look too recent and are moved back by `lost_ms`.
    pub(super) fn set_back(&self, lost_ms: u64) {
        let earlier = |equal_ms: u64| Some(equal_ms.saturating_sub(lost_ms));
        let _ = self.equal_ms.try_update(Ordering::Relaxed, Ordering::Relaxed, earlier);
        self.state.read().slots.iter().for_each(|slot| slot.set_back(lost_ms));
    }

    /// Notes that at `now_ms` the owner of the service had the same instances as this node, with the same health.
    ///
    /// The clients of all healthy instances then count as alive, except connected ones and those in `late`.
    /// Each key in `late` is the hash of an instance's address. Each value is the time of the client's last sign of
    /// life, or `None` if there was none.
    pub fn note_equal(&self, now_ms: u64, late: &HashMap<u64, Option<u64>>) {
        let state = self.state.read();
        let had_late = self.has_late.swap(!late.is_empty(), Ordering::Relaxed);
        let slots = || state.slots.iter().filter(|_| had_late || !late.is_empty());
        for slot in slots() {
            if let Some(owner_heard_ms) = late.get(&slot.address()) {
                // Once the client is marked as late, `heard_ms` ignores earlier reports of other nodes about this
                // client. So first save the time at which the client was last known to be alive.
                slot.hear(self.heard_ms(slot).max(owner_heard_ms.unwrap_or_default()));
                slot.set_late(true);
            }
        }
        self.equal_version.store(self.version.load(Ordering::Relaxed), Ordering::Relaxed);
        self.equal_ms.store(now_ms, Ordering::Relaxed);
        slots().filter(|slot| !late.contains_key(&slot.address())).for_each(|slot| slot.set_late(false));
    }

    /// The time at which a client was last known to be alive, in ms on the clock for heartbeats (`AwakeClock`). It is 0
    /// if this node hasn't heard of the client since the start. The client may have sent a heartbeat to this node, or
    /// another node may have reported that the client is alive.
    pub(crate) fn heard_ms(&self, slot: &Slot) -> u64 {
        let beaten_ms = slot.last_beat_ms();
        // Another node may receive the heartbeats of this service. At `equal_ms`, it last reported that the clients are
        // alive. The report doesn't cover instances that were added later or whose heartbeats are late.
        let is_covered = slot.born() < self.equal_version.load(Ordering::Relaxed) && !slot.is_late();
        let equal_ms = if is_covered { self.equal_ms.load(Ordering::Relaxed) } else { 0 };
        if equal_ms <= beaten_ms {
            return beaten_ms;
        }
        let confirmed_ms = equal_ms.saturating_sub(slot.lateness_ms());
        // The owner of a service doesn't hear the clients that are connected to other members.
        let is_confirmed = slot.with(|known| known.healthy && known.connected_client().is_none());
        if is_confirmed { beaten_ms.max(confirmed_ms) } else { beaten_ms }
    }

    /// Whether the service has had an instance whose client was known to be alive in this run.
    pub(crate) fn has_been_heard(&self) -> bool {
        self.any(|slot| self.heard_ms(slot) > 0) || self.is_known.load(Ordering::Relaxed)
    }

    /// Notes that another service has taken the port of a restored instance. Callers must not keep that one, so the service
    /// counts as heard.
    pub(crate) fn note_displaced(&self) {
        self.is_known.store(true, Ordering::Relaxed);
    }

    /// Whether restored instances are kept from callers until their clients are back, and none has been yet.
    pub(crate) fn awaits_its_clients(&self) -> bool {
        self.any(|slot| slot.presumption() == Some(Presumption::Restored)) && !self.has_been_heard()
    }

    /// Returns what this node knows about a registered instance and can send to its peers.
    pub(crate) fn known(&self, slot: &Slot, now: Now) -> Fact {
        let mut instance = slot.instance();
        if !slot.is_ephemeral() {
            // Peers only take the health of a persistent instance. They get the rest, which may be large, from Raft.
            let enabled = !slot.has_closed_port();
            instance = Arc::new(Instance { healthy: instance.healthy, enabled, ..Instance::default() });
        }
        Fact { key: slot.key(&self.key), instance, age_ms: now.age_ms(self.heard_ms(slot)) }
    }

    /// Whether the service has an ephemeral instance.
    pub(crate) fn has_ephemeral(&self) -> bool {
        self.ephemeral_count() > 0
    }

    /// Whether the service has a persistent instance.
    pub(crate) fn has_persistent(&self) -> bool {
        self.counts().persistent > 0
    }

    /// Returns everything that must be on disk for this service: its settings, its clusters and its instances.
    pub(crate) fn rows(&self) -> Vec<Row> {
        let state = self.state.read();
        let mut rows = self.settings_rows_of(&state);
        rows.extend(state.slots.iter().map(|slot| Row::Instance(slot.key(&self.key), Some(slot.instance()))));
        rows
    }

    /// Number of entries on disk that hold settings of the service and of its clusters.
    pub(super) fn settings_row_count(&self) -> usize {
        let state = self.state.read();
        let clusters = state.clusters.iter().filter(|cluster| cluster.settings.is_some()).count();
        usize::from(state.settings.is_some()) + clusters
    }

    /// Returns the settings of the service and of its clusters, as they are stored on disk.
    pub(super) fn settings_rows(&self) -> Vec<Row> {
        self.settings_rows_of(&self.state.read())
    }

    /// Returns the data of this service that are equal on all members of a cluster, because Raft replicates them. That
    /// is everything except ephemeral instances.
    pub(crate) fn agreed_rows(&self) -> Vec<Row> {
        let state = self.state.read();
        let mut rows = self.settings_rows_of(&state);
        if state.counts.persistent > 0 {
            let persistent = state.slots.iter().filter(|slot| !slot.is_ephemeral());
            rows.extend(persistent.map(|slot| Row::Instance(slot.key(&self.key), Some(slot.instance()))));
        }
        rows
    }

    fn settings_rows_of(&self, state: &State) -> Vec<Row> {
        let mut rows = Vec::new();
        if let Some(settings) = &state.settings {
            rows.push(Row::Service(self.key.clone(), Some(settings.clone())));
        }
        for cluster in &state.clusters {
            if let Some(settings) = &cluster.settings {
                let key = ClusterKey { service: self.key.clone(), name: cluster.name.clone() };
                rows.push(Row::Cluster(key, Some(settings.clone())));
            }
        }
        rows
    }
}

#[cfg(test)]
mod tests;
