//! Remembers ephemeral instances that were removed by a request or that have expired.
//!
//! The members of a cluster compare their instances. A member that missed a removal still has the removed instance, and
//! could give it back to the other members. To prevent this, each member remembers removed and expired instances with
//! their versions, and also stores them on disk. After a day, every member knows of the removal, and the instance is
//! forgotten. See `spec/replication.md`.
//!
//! A node that runs alone only remembers the instances of connected clients. Their overrides outlast an expiry, and an
//! update must not create them anew. For the latter, one ended instance of each service is enough, so the others go soon.
//! After a repair of its cluster, it remembers as much as a member, without a time limit: the lost members may return any day.
//!
//! The records have limits in memory and on the disk. Beyond them, those with the least [`Need`] go first, and among them the oldest.

use std::collections::BTreeSet;
use std::sync::{Arc, OnceLock};

use foldhash::HashMap;
use parking_lot::RwLock;

use super::fitting_capacity;
use crate::model::fact::Version;
use crate::model::overrides::Entry;
use crate::model::parts::{self, Field, Value};
use crate::model::{Instance, InstanceKey, Metadata, ServiceKey};

/// How long removed and expired instances are remembered: a day. A member that was disconnected for longer may still
/// have the removed instance and give it back. Then the instance expires within seconds, because its client sends no
/// heartbeats.
const KEEP_MS: u64 = 86_400_000;
/// How long a record with [`Need::Passing`] is remembered. No request is under way for that long.
const PASSING_MS: u64 = 60_000;
/// The memory for all records, in bytes. It holds about 50,000 removed instances.
const MAX_BYTES: usize = 32 << 20;
/// The memory of a record without its texts, in bytes.
const RECORD_BYTES: usize = 576;
/// What a record takes on the disk beside its texts, in bytes.
const ROW_BYTES: usize = 64;
/// The memory that a text takes beside its characters, in bytes.
const TEXT_BYTES: usize = 24;

/// The removed and expired instances that this node remembers.
#[derive(Default)]
pub struct Unlisted {
    peers: OnceLock<Peers>,
    state: RwLock<State>,
}

/// For whom a node remembers removed instances.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Peers {
    None,
    /// The node runs alone after a repair, and the other members may return at any time.
    Lost,
    Present,
}

/// What a record is still needed for, from the least to the most important.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Need {
    /// It only stops an older request that is still under way.
    Passing,
    /// It keeps another member or an update from bringing the instance back.
    Absence,
    /// It holds the work of an operator, which the client must find when it returns.
    Override,
}

struct Record {
    instance: Arc<Instance>,
    need: Need,
    /// The time of the removal or expiry, in ms on the clock for heartbeats (`AwakeClock`).
    since_ms: u64,
}

#[derive(Default)]
struct State {
    services: HashMap<ServiceKey, OfService>,
    /// The time and the key of each record, the oldest first. There is one queue for each [`Need`], in their order.
    queues: [Queue; 3],
    /// The sum of [`weight`] for all records.
    bytes: usize,
    /// How many bytes the records may take on the disk, once that is known.
    max_disk_bytes: Option<usize>,
}

type Queue = BTreeSet<(u64, InstanceKey)>;

#[derive(Default)]
struct OfService {
    records: HashMap<InstanceKey, Record>,
    /// On a node that runs alone, this is the instance that has ended last.
    last_ended: Option<InstanceKey>,
}

impl Unlisted {
    /// Begins to remember removed and expired instances. A member of a cluster calls this before it reads its registry
    /// from the disk.
    pub fn keep(&self) {
        self.keep_for(Peers::Present);
    }

    pub(super) fn keep_for(&self, peers: Peers) {
        self.peers.get_or_init(|| peers);
    }

    pub(super) fn peers(&self) -> Peers {
        self.peers.get().copied().unwrap_or(Peers::None)
    }

    /// Number of removed and expired instances that are remembered.
    pub(crate) fn len(&self) -> usize {
        self.state.read().queues.iter().map(Queue::len).sum()
    }

    /// Finds a removed or expired instance by its key.
    pub fn get(&self, key: &InstanceKey) -> Option<Arc<Instance>> {
        self.state.read().get(key).cloned()
    }

    /// The keys of all services that have lost an instance, because it was removed or because it expired.
    pub(crate) fn services(&self) -> Vec<ServiceKey> {
        self.state.read().services.keys().cloned().collect()
    }

    /// The instances of a service that were removed or that expired.
    pub(crate) fn of(&self, service: &ServiceKey) -> Vec<(InstanceKey, Arc<Instance>)> {
        let state = self.state.read();
        state.of(service).map(|(key, record)| (key.clone(), record.instance.clone())).collect()
    }

    /// Lets the records grow to so many bytes on the disk. A lower limit removes none, but each new one displaces another.
    pub(crate) fn limit_disk(&self, bytes: usize) {
        let mut state = self.state.write();
        let taken = state.bytes - state.queues.iter().map(Queue::len).sum::<usize>() * (RECORD_BYTES - ROW_BYTES);
        state.max_disk_bytes = Some(bytes.max(taken.min(state.max_disk_bytes.unwrap_or(usize::MAX))));
    }

    /// Whether `is_wanted` returns true for a removed or expired instance of the service.
    pub(super) fn any(&self, service: &ServiceKey, is_wanted: impl Fn(&Instance) -> bool) -> bool {
        self.state.read().of(service).any(|(_, record)| is_wanted(&record.instance))
    }

    /// Returns up to `max` removed or expired instances that can be forgotten at `now_ms`, because they are old or take
    /// too much memory. Each comes with its version. So the caller can check later that the instance hasn't changed in
    /// the meantime.
    pub(crate) fn overdue(&self, now_ms: u64, max: usize) -> Vec<(InstanceKey, Version)> {
        let state = self.state.read();
        let mut bytes = state.bytes;
        let mut overdue = Vec::new();
        let count: usize = state.queues.iter().map(Queue::len).sum();
        let fits = |bytes: usize, count: usize| {
            bytes <= MAX_BYTES
                && state.max_disk_bytes.is_none_or(|max| bytes - count * (RECORD_BYTES - ROW_BYTES) <= max)
        };
        let long_ms = if self.peers() == Peers::Lost { u64::MAX } else { KEEP_MS };
        for (queue, keep_ms) in state.queues.iter().zip([PASSING_MS, long_ms, long_ms]) {
            for (since_ms, key) in queue {
                let stays = fits(bytes, count - overdue.len()) && now_ms.saturating_sub(*since_ms) <= keep_ms;
                if overdue.len() == max || stays {
                    break;
                }
                let Some(instance) = state.get(key) else { continue };
                bytes -= weight(key, instance);
                overdue.push((key.clone(), instance.version));
            }
        }
        overdue
    }

    /// Remembers an instance that was removed or expired at `now_ms`.
    pub(super) fn put(&self, key: InstanceKey, instance: Arc<Instance>, now_ms: u64) {
        let mut state = self.state.write();
        state.remove(&key);
        let need = match instance.state() {
            None if self.peers() == Peers::None => return,
            Some(parts::State::Hidden) => Need::Override,
            Some(parts::State::Registered) if !instance.overridden().is_empty() => Need::Override,
            Some(parts::State::Ended) if self.peers() == Peers::None => {
                state.succeed_last_ended(&key);
                Need::Absence
            }
            Some(parts::State::Registered | parts::State::Ended) | None => Need::Absence,
        };
        state.insert(key, Record { instance, need, since_ms: now_ms });
    }

    /// Forgets a removed or expired instance, because it is registered again or because enough time has passed.
    pub(super) fn remove(&self, key: &InstanceKey) {
        self.state.write().remove(key);
    }

    /// Returns the keys of the instances for which `is_wanted` returns true.
    pub(crate) fn keys_where(&self, is_wanted: impl Fn(&Instance) -> bool) -> Vec<InstanceKey> {
        let state = self.state.read();
        let records = state.services.values().flat_map(|of_service| &of_service.records);
        records.filter(|(_, record)| is_wanted(&record.instance)).map(|(key, _)| key.clone()).collect()
    }

    /// The keys of all removed and expired instances, in the order in which they would give way.
    pub(super) fn keys(&self) -> Vec<InstanceKey> {
        self.state.read().queues.iter().flatten().map(|(_, key)| key.clone()).collect()
    }
}

impl State {
    fn get(&self, key: &InstanceKey) -> Option<&Arc<Instance>> {
        Some(&self.services.get(&key.service)?.records.get(key)?.instance)
    }

    fn of(&self, service: &ServiceKey) -> impl Iterator<Item = (&InstanceKey, &Record)> {
        self.services.get(service).into_iter().flat_map(|of_service| &of_service.records)
    }

    fn queue(&mut self, need: Need) -> &mut Queue {
        let [passing, absence, overrides] = &mut self.queues;
        match need {
            Need::Passing => passing,
            Need::Absence => absence,
            Need::Override => overrides,
        }
    }

    /// Makes `key` the instance of its service that has ended last. The record of the previous one isn't needed then.
    fn succeed_last_ended(&mut self, key: &InstanceKey) {
        let previous = self.services.get_mut(&key.service).and_then(|of_service| of_service.last_ended.take());
        if let Some(previous) = previous
            && let Some(record) = self.remove(&previous)
        {
            self.insert(previous, Record { need: Need::Passing, ..record });
        }
        self.services.entry(key.service.clone()).or_default().last_ended = Some(key.clone());
    }

    fn insert(&mut self, key: InstanceKey, record: Record) {
        self.bytes += weight(&key, &record.instance);
        self.queue(record.need).insert((record.since_ms, key.clone()));
        self.services.entry(key.service.clone()).or_default().records.insert(key, record);
    }

    fn remove(&mut self, key: &InstanceKey) -> Option<Record> {
        let OfService { records, last_ended } = self.services.get_mut(&key.service)?;
        let record = records.remove(key)?;
        last_ended.take_if(|last| last == key);
        records.shrink_to(fitting_capacity(records.len(), records.capacity()));
        if records.is_empty() {
            self.services.remove(&key.service);
            self.services.shrink_to(fitting_capacity(self.services.len(), self.services.capacity()));
        }
        self.queue(record.need).remove(&(record.since_ms, key.clone()));
        self.bytes -= weight(key, &record.instance);
        Some(record)
    }
}

/// Estimates the memory of a record in bytes.
fn weight(key: &InstanceKey, instance: &Instance) -> usize {
    let text = |text: &str| TEXT_BYTES + text.len();
    let optional = |one: &Option<Box<str>>| one.as_deref().map_or(0, text);
    let pairs = |metadata: &Metadata| metadata.iter().map(|(key, value)| text(key) + text(value)).sum::<usize>();
    let entry = |one: &Entry| size_of::<Entry>() + optional(&one.id) + optional(&one.app) + pairs(&one.metadata);
    let names = key.service.namespace.len() + key.service.name.len() + key.cluster.len() + key.ip.len();
    let registered = instance.connected_client().and_then(|client| client.registered.as_ref()?.metadata.as_ref());
    let mut bytes = RECORD_BYTES + names + optional(&instance.id) + optional(&instance.app);
    bytes += instance.metadata.iter().chain(registered).map(pairs).sum::<usize>();
    if let Some(layers) = instance.layers() {
        bytes += entry(&layers.first) + layers.further.iter().map(entry).sum::<usize>();
        for whole @ (field, mark) in &layers.over.marks {
            let name = if let Field::Key(name) = field { text(name) } else { 0 };
            let value = if let Some(Value::Text(value)) = &mark.value { text(value) } else { 0 };
            bytes += size_of_val(whole) + name + value;
        }
    }
    bytes
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::fact::Stamp;
    use crate::model::fixtures::{key, key_at, tombstone, with_metadata};
    use crate::model::lifetime::ConnectedClient;
    use crate::model::parts::Parts;

    /// Returns the expired instance of a connected client.
    fn expired(metadata_bytes: usize) -> Parts {
        let sent = with_metadata(&[("text", &"x".repeat(metadata_bytes))]);
        let client = ConnectedClient { node: 1, return_ms: 15_000, is_reachable: false, registered: None };
        let parts = Parts::new(Entry::of(&sent), client);
        Parts { version: parts.version.flipped(), ..parts }
    }

    fn ended() -> Arc<Instance> {
        Arc::new(expired(500).removed(parts::State::Ended).into_instance())
    }

    fn forget(unlisted: &Unlisted, now_ms: u64) {
        unlisted.overdue(now_ms, usize::MAX).iter().for_each(|(key, _)| unlisted.remove(key));
    }

    #[test]
    fn a_node_that_stands_alone_soon_keeps_only_the_last_ended_instance_of_a_service() {
        let unlisted = Unlisted::default();
        unlisted.put(key_at("returned"), ended(), 0);
        unlisted.put(key_at("returned"), Arc::new(expired(1).into_instance()), 0);
        ["a", "b", "c"].iter().for_each(|ip| unlisted.put(key_at(ip), ended(), 1));
        assert_eq!(unlisted.overdue(1 + PASSING_MS, 9), []);
        forget(&unlisted, 2 + PASSING_MS);
        assert_eq!(unlisted.keys(), [key_at("returned"), key_at("c")]);
        forget(&unlisted, 2 + KEEP_MS);
        let state = unlisted.state.read();
        assert_eq!((state.bytes, state.services.len()), (0, 0));
    }

    #[test]
    fn steady_departures_take_no_more_memory_after_five_minutes() {
        for (is_member, services, most) in [(false, 10, 12_210), (false, u64::MAX, 56_000), (true, 10, 56_000)] {
            let unlisted = Unlisted::default();
            let ended = ended();
            unlisted.keep_for(if is_member { Peers::Present } else { Peers::None });
            let mut counts = Vec::new();
            for second in 0..360 {
                for number in second * 200..(second + 1) * 200 {
                    let key = key(&format!("g@@{:06}", number % services), &format!("{number:06}"));
                    unlisted.put(key, ended.clone(), second * 1_000);
                }
                forget(&unlisted, second * 1_000);
                counts.push(unlisted.len());
            }
            assert!(counts[300] == counts[359] && counts[359] <= most, "{:?}", &counts[300..]);
        }
    }

    #[test]
    fn large_records_give_way_by_their_bytes_and_overrides_go_last() {
        let unlisted = Unlisted::default();
        let mut drained = expired(60_000);
        drained.set([(Field::Enabled, Value::Flag(false))], Stamp { time_us: 1, node: 1 });
        unlisted.put(key_at("drained"), Arc::new(drained.into_instance()), 0);
        unlisted.put(key_at("hidden"), Arc::new(expired(1).removed(parts::State::Hidden).into_instance()), 0);
        let large = Arc::new(expired(60_000).into_instance());
        (1..=1_000).for_each(|number| unlisted.put(key_at(&number.to_string()), large.clone(), number));
        assert_eq!(unlisted.overdue(1_000, 7).len(), 7);
        forget(&unlisted, 1_000);
        assert!((500..MAX_BYTES / 60_000).contains(&unlisted.len()), "{}", unlisted.len());
        let is_kept = |ip| unlisted.get(&key_at(ip)).is_some();
        assert_eq!(["drained", "hidden", "1", "1000"].map(is_kept), [true, true, false, true]);
        (900..1_000).for_each(|number| unlisted.remove(&key_at(&number.to_string())));
        let count = unlisted.len();
        for new in ["901", "902", "903"] {
            unlisted.limit_disk(200_000);
            assert_eq!(unlisted.overdue(1_000, 1), []);
            unlisted.put(key_at(new), large.clone(), 1_000);
            forget(&unlisted, 1_000);
            assert_eq!((unlisted.len(), is_kept("drained"), is_kept(new)), (count, true, true));
        }
    }

    #[test]
    fn a_node_that_stands_alone_remembers_nothing() {
        let unlisted = Unlisted::default();
        unlisted.put(key_at("a"), Arc::new(tombstone(5)), 5);
        assert!(unlisted.len() == 0 && unlisted.get(&key_at("a")).is_none());
    }

    #[test]
    fn they_are_remembered_for_a_day_and_then_give_their_memory_back() {
        let unlisted = Unlisted::default();
        unlisted.keep();
        for number in 0..1_000 {
            unlisted.put(key_at(&number.to_string()), Arc::new(tombstone(1)), 1_000);
        }
        unlisted.put(key_at("0"), Arc::new(tombstone(2)), 2_000);
        assert_eq!((unlisted.len(), unlisted.get(&key_at("0")).unwrap().version.stamp.time_us), (1_000, 2));
        assert!(unlisted.overdue(1_000 + KEEP_MS, 5_000).is_empty());
        let overdue = unlisted.overdue(1_001 + KEEP_MS, 5_000);
        assert_eq!(overdue.len(), 999, "the later removal counts");
        overdue.iter().for_each(|(key, _)| unlisted.remove(key));
        assert_eq!(unlisted.of(&key_at("0").service), [(key_at("0"), Arc::new(tombstone(2)))]);
        assert!(unlisted.state.read().services[&key_at("0").service].records.capacity() < 200);
    }
}
