//! Remembers which clients listen to which configurations, and wakes them after a change.
//!
//! A [`Listener`] is one gRPC connection or one long poll. A change only marks a key as *due* for it. Its task then
//! takes the due keys and tells the client their names, so quick changes are merged. Nothing here is stored, because
//! clients name all their keys again after a restart.
//!
//! The public namespace has two spellings, and clients drop a notification in the other one. So each [`Watch`] keeps
//! the spelling that its client has used (`spec/config-service-2x.md` 2).

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::net::IpAddr;
use std::ops::Deref;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::task::{Context, Poll, Waker};
use std::time::{Duration, Instant};

use parking_lot::Mutex;

use super::audience::{Audience, Deaths, Presence};
use crate::error::{Error, Result};
use crate::model::configuration::Key;
use crate::model::configuration::variant::Reader;
use crate::registry::Change;

/// The largest number of keys of one listener. The Java client opens another connection for each 3,000.
pub(crate) const MAX_KEYS: usize = 10_000;
/// The memory for the keys of all listeners, and for those that come from one address, in bytes.
const MAX_BYTES: usize = 256 << 20;
const MAX_BYTES_OF_ADDRESS: usize = MAX_BYTES / 4;
/// The memory of a key of a listener without its name, in bytes.
const WATCH_BYTES: usize = 200;
/// A notification is repeated if its client hasn't answered for this many ms, but at most this often.
const REPEAT_AFTER_MS: u64 = 5_000;
const MAX_REPEATS: u8 = 10;

/// A key as one client spells it.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Watch {
    pub(crate) key: Key,
    /// Whether the client has left the tenant empty.
    is_unnamed: bool,
}

impl Watch {
    pub(crate) fn new(tenant: &str, group: &str, data_id: &str) -> Result<Self> {
        Ok(Self { key: Key::new(tenant, group, data_id)?, is_unnamed: tenant.trim().is_empty() })
    }

    pub(crate) fn tenant(&self) -> &str {
        if self.is_unnamed { "" } else { self.key.namespace() }
    }

    fn spellings(key: &Key) -> [Self; 2] {
        [false, true].map(|is_unnamed| Self { key: key.clone(), is_unnamed })
    }

    fn bytes(&self) -> usize {
        WATCH_BYTES + self.key.as_str().len()
    }
}

/// Describes a listening client.
pub(crate) struct Identity {
    /// The address that the connection comes from. The limits count by it.
    pub(crate) peer: IpAddr,
    /// The labels of the client, and the address that it or its proxy has named. They decide about variants.
    pub(crate) reader: Reader,
    pub(crate) app: Box<str>,
    pub(crate) agent: Box<str>,
    /// The user who has begun to listen.
    pub(crate) user: Option<Arc<str>>,
    /// Whether this is a long poll, and no gRPC connection.
    pub(crate) is_poll: bool,
}

impl Identity {
    fn addresses(&self) -> [IpAddr; 2] {
        [self.peer, self.reader.address]
    }
}

/// All listeners of this node.
#[derive(Default)]
pub(crate) struct Listeners {
    index: Mutex<Index>,
    /// All listeners by their numbers, also those without a key.
    open: Mutex<HashMap<u64, Arc<Shared>>>,
    next_number: AtomicU64,
    /// How many times a listener was woken for a key.
    pub(crate) notifications: AtomicU64,
}

/// How many listeners a node has at one moment, and how far it is behind with them.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct Census {
    pub(crate) long_polls: u64,
    pub(crate) connections: u64,
    /// The notifications that are still to be sent or answered.
    pub(crate) pending: u64,
}

#[derive(Default)]
struct Index {
    /// The listeners of each key, by their numbers.
    of_key: HashMap<Key, BTreeMap<u64, Arc<Shared>>>,
    bytes_of_peer: HashMap<IpAddr, usize>,
    bytes: usize,
    audience: Audience,
}

/// The part of a listener that the index refers to.
pub(crate) struct Shared {
    identity: Identity,
    opened: Instant,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    /// The MD5 of the text that the client has under each key. It is empty if the client has none.
    md5s: BTreeMap<Watch, Box<str>>,
    /// When the client has read another text under a key, until it names that key again.
    readings: BTreeMap<Watch, Instant>,
    due: BTreeSet<Watch>,
    /// The latest notification for each key that the client has not answered.
    unanswered: BTreeMap<Watch, Sent>,
    /// The keys of these notifications by their numbers, so that thousands of answers need no search.
    requests: BTreeMap<u64, Watch>,
    waker: Option<Waker>,
    /// The time of the latest message on the client's connection.
    heard: Option<Instant>,
}

struct Sent {
    request: u64,
    time_ms: u64,
    repeats: u8,
}

/// One listening client. It stops listening when this value is dropped.
pub(crate) struct Listener {
    all: Arc<Listeners>,
    number: u64,
    shared: Arc<Shared>,
}

impl Listeners {
    pub(crate) fn open(self: &Arc<Self>, identity: Identity) -> Listener {
        let shared = Arc::new(Shared { identity, opened: Instant::now(), state: Mutex::default() });
        let number = self.next_number.fetch_add(1, Ordering::Relaxed);
        self.open.lock().insert(number, Arc::clone(&shared));
        Listener { all: Arc::clone(self), number, shared }
    }

    pub(crate) fn census(&self) -> Census {
        let listeners: Vec<Arc<Shared>> = self.open.lock().values().cloned().collect();
        let mut census = Census::default();
        for listener in listeners {
            *(if listener.identity.is_poll { &mut census.long_polls } else { &mut census.connections }) += 1;
            let State { due, unanswered, .. } = &*listener.state.lock();
            census.pending += (due.len() + unanswered.keys().filter(|watch| !due.contains(watch)).count()) as u64;
        }
        census
    }

    /// Wakes the listeners of the configurations that have changed.
    pub(super) fn note(&self, changes: &[Change]) {
        for key in changes.iter().flat_map(Change::configurations) {
            self.note_audience(key);
            for listener in self.index.lock().of_key.get(key).iter().flat_map(|all| all.values()) {
                let mut state = listener.state.lock();
                for watch in Watch::spellings(key) {
                    if state.md5s.contains_key(&watch) {
                        self.notifications.fetch_add(1, Ordering::Relaxed);
                        state.unanswered.remove(&watch);
                        state.make_due(watch);
                    }
                }
            }
        }
    }

    /// Remembers the present and the coming listeners of a key that has changed.
    pub(crate) fn note_audience(&self, key: &Key) {
        let Index { of_key, audience, .. } = &mut *self.index.lock();
        audience.note_change(key);
        for listener in of_key.get(key).iter().flat_map(|all| all.values()) {
            audience.note_listener(key, listener.identity.addresses(), false);
        }
    }

    /// Stops remembering the coming listeners of the keys that have not changed since the previous call.
    pub(crate) fn age_audience(&self) {
        self.index.lock().audience.age();
    }

    /// Returns the changed keys that a client at `address` has listened to, even if it is gone. It leaves out those that
    /// only survivors of the `deaths` there have listened to.
    pub(crate) fn changed_keys_at(&self, address: IpAddr, deaths: &Deaths) -> Vec<Key> {
        let index = self.index.lock();
        let mut keys = index.audience.keys_at(address);
        keys.retain(|(key, left)| {
            let present = index.of_key.get(key).into_iter().flat_map(BTreeMap::values);
            let there = present.filter(|one| one.identity.addresses().contains(&address));
            let presences = there.map(|one| Presence { opened: one.opened, heard: one.state.lock().heard });
            deaths.ages.is_empty()
                || left.is_some_and(|left| deaths.may_include(left))
                || !deaths.have_spared(presences)
        });
        keys.into_iter().map(|(key, _)| key).collect()
    }

    /// Returns the keys under which a client has read another text `within` this time, and hasn't listened again. Each
    /// comes with the name of the client's library.
    pub(crate) fn unconfirmed_readings(&self, within: Duration) -> Vec<(Key, Box<str>)> {
        let mut found = Vec::new();
        for (key, listeners) in &self.index.lock().of_key {
            for listener in listeners.values() {
                let readings = &listener.state.lock().readings;
                if Watch::spellings(key).iter().filter_map(|watch| readings.get(watch)).any(|at| at.elapsed() < within)
                {
                    found.push((key.clone(), listener.identity.agent.clone()));
                }
            }
        }
        found
    }

    /// Returns the number of pairs of a listener and a key.
    pub(crate) fn count(&self) -> usize {
        self.index.lock().of_key.values().map(BTreeMap::len).sum()
    }

    /// Whether `is_wanted` returns true for a listener of `key`, given the MD5 that it has.
    pub(crate) fn any(&self, key: &Key, is_wanted: impl Fn(&Identity, &str) -> bool) -> bool {
        let index = self.index.lock();
        let mut listeners = index.of_key.get(key).into_iter().flat_map(BTreeMap::values);
        listeners.any(|listener| listener.has(key, |md5| is_wanted(&listener.identity, md5)))
    }

    /// Returns what `describe` says about each listener of a key, given the MD5 that it has.
    pub(crate) fn describe<T>(&self, key: &Key, describe: impl Fn(&Identity, &str) -> T) -> Vec<T> {
        let listeners: Vec<_> =
            self.index.lock().of_key.get(key).into_iter().flat_map(BTreeMap::values).cloned().collect();
        let describe = |listener: &Arc<Shared>| {
            let state = listener.state.lock();
            let md5 = Watch::spellings(key).iter().find_map(|watch| state.md5s.get(watch));
            md5.map(|md5| describe(&listener.identity, md5))
        };
        listeners.iter().filter_map(describe).collect()
    }

    /// Returns the [numbers](Listener::number) of the listeners to keys that pass `test`, which runs under a lock.
    pub(crate) fn numbers_where(&self, test: impl Fn(&Key) -> bool) -> BTreeSet<u64> {
        self.index.lock().of_key.iter().filter(|(key, _)| test(key)).flat_map(|(_, all)| all.keys()).copied().collect()
    }

    /// Returns the listeners that pass `test`.
    pub(crate) fn all(&self, test: impl Fn(&Identity) -> bool) -> Vec<Arc<Shared>> {
        self.open.lock().values().filter(|one| test(&one.identity)).cloned().collect()
    }
}

impl Shared {
    pub(crate) fn identity(&self) -> &Identity {
        &self.identity
    }

    /// Whether one of the keys passes `test`, which runs under a lock.
    pub(crate) fn any(&self, test: impl Fn(&Key) -> bool) -> bool {
        self.state.lock().md5s.keys().any(|watch| test(&watch.key))
    }

    /// Returns all keys, each with the MD5 that the client has. One that it spells in two ways occurs once.
    pub(crate) fn cached(&self) -> Vec<(Key, Box<str>)> {
        let mut all: Vec<_> =
            self.state.lock().md5s.iter().map(|(watch, md5)| (watch.key.clone(), md5.clone())).collect();
        all.dedup_by(|next, one| next.0 == one.0);
        all
    }

    fn has(&self, key: &Key, is_wanted: impl Fn(&str) -> bool) -> bool {
        let state = self.state.lock();
        Watch::spellings(key).iter().filter_map(|watch| state.md5s.get(watch)).any(|md5| is_wanted(md5))
    }
}

impl State {
    fn make_due(&mut self, watch: Watch) {
        self.due.insert(watch);
        self.wake();
    }

    fn wake(&mut self) {
        self.waker.take_if(|_| !self.due.is_empty()).into_iter().for_each(Waker::wake);
    }
}

impl Deref for Listener {
    type Target = Shared;

    fn deref(&self) -> &Shared {
        &self.shared
    }
}

impl Listener {
    pub(crate) fn number(&self) -> u64 {
        self.number
    }

    /// Notes a message on the client's connection.
    pub(crate) fn hear(&self) {
        self.shared.state.lock().heard = Some(Instant::now());
    }

    /// Adds keys, each with the MD5 that the client has. If that exceeds a limit, none of them is added.
    pub(crate) fn add(&self, watches: &[(Watch, String)]) -> Result<()> {
        let (mut index, peer) = (self.all.index.lock(), self.identity().peer);
        let mut state = self.shared.state.lock();
        let new: BTreeSet<&Watch> = watches.iter().map(|(watch, _)| watch).collect();
        let new: Vec<&Watch> = new.into_iter().filter(|watch| !state.md5s.contains_key(watch)).collect();
        if state.md5s.len() + new.len() > MAX_KEYS {
            return Err(too_many_keys());
        }
        let bytes: usize = new.iter().map(|watch| watch.bytes()).sum();
        let of_peer = index.bytes_of_peer.get(&peer).copied().unwrap_or_default() + bytes;
        if index.bytes + bytes > MAX_BYTES || of_peer > MAX_BYTES_OF_ADDRESS {
            return Err(Error::Limit("clients listen to too many configurations".into()));
        }
        index.bytes += bytes;
        index.set_bytes(peer, of_peer);
        for watch in new {
            index.audience.note_listener(&watch.key, self.identity().addresses(), false);
            index.of_key.entry(watch.key.clone()).or_default().insert(self.number, Arc::clone(&self.shared));
        }
        // Anything longer than an MD5 differs from every text, so the rest of it needn't be kept.
        let short = |md5: &str| md5.chars().take(33).collect::<String>().into();
        for (watch, md5) in watches {
            state.md5s.insert(watch.clone(), short(md5));
            state.readings.remove(watch);
        }
        Ok(())
    }

    pub(crate) fn remove<'w>(&self, watches: impl IntoIterator<Item = &'w Watch>) {
        let (mut index, peer) = (self.all.index.lock(), self.identity().peer);
        let (mut state, mut bytes) = (self.shared.state.lock(), 0);
        for watch in watches {
            if state.md5s.remove(watch).is_some() {
                bytes += watch.bytes();
                index.audience.note_listener(&watch.key, self.identity().addresses(), true);
            }
            state.readings.remove(watch);
            state.due.remove(watch);
            state.unanswered.remove(watch);
            if !Watch::spellings(&watch.key).iter().any(|one| state.md5s.contains_key(one))
                && let Some(listeners) = index.of_key.get_mut(&watch.key)
                && listeners.remove(&self.number).is_some()
                && listeners.is_empty()
            {
                index.of_key.remove(&watch.key);
            }
        }
        index.bytes -= bytes;
        let of_peer = index.bytes_of_peer.get(&peer).copied().unwrap_or_default() - bytes;
        index.set_bytes(peer, of_peer);
    }

    /// Notes that the client has read the text with this MD5. Some clients don't report that.
    pub(crate) fn note_read(&self, key: &Key, md5: &str) {
        let mut state = self.shared.state.lock();
        for watch in Watch::spellings(key) {
            if let Some(known) = state.md5s.get_mut(&watch).filter(|known| ***known != *md5) {
                *known = md5.into();
                state.readings.insert(watch, Instant::now());
            }
        }
    }

    /// Whether the client listens to `key`, and `is_wanted` returns true for the MD5 that it has.
    pub(crate) fn has(&self, key: &Key, is_wanted: impl Fn(&str) -> bool) -> bool {
        self.shared.has(key, is_wanted)
    }

    /// Returns the MD5 that the client has under a key.
    pub(crate) fn md5(&self, key: &Key) -> Option<String> {
        let state = self.shared.state.lock();
        Watch::spellings(key).iter().find_map(|watch| state.md5s.get(watch)).map(|md5| md5.to_string())
    }

    /// Takes the next key that has changed.
    pub(crate) fn poll_due(&self, cx: &Context<'_>) -> Poll<Watch> {
        let mut state = self.shared.state.lock();
        state.due.pop_first().map_or_else(
            || {
                state.waker = Some(cx.waker().clone());
                Poll::Pending
            },
            Poll::Ready,
        )
    }

    /// Waits until at least one key has changed, and takes all that have.
    pub(crate) async fn due(&self) -> BTreeSet<Watch> {
        let first = std::future::poll_fn(|cx| self.poll_due(cx)).await;
        let mut due = std::mem::take(&mut self.shared.state.lock().due);
        due.insert(first);
        due
    }

    /// Notes that the request with this number tells the client of a change.
    pub(crate) fn sent(&self, watch: Watch, request: u64, now_ms: u64) {
        let mut state = self.shared.state.lock();
        state.requests.insert(request, watch.clone());
        let repeats = state.unanswered.get(&watch).map_or(0, |earlier| earlier.repeats + 1);
        if repeats < MAX_REPEATS && state.md5s.contains_key(&watch) {
            state.unanswered.insert(watch, Sent { request, time_ms: now_ms, repeats });
        } else {
            state.unanswered.remove(&watch);
        }
    }

    pub(crate) fn acknowledged(&self, request: u64) {
        let mut state = self.shared.state.lock();
        if let Some(watch) = state.requests.remove(&request)
            && is_latest(&state.unanswered, &watch, request)
        {
            state.unanswered.remove(&watch);
        }
    }

    /// Makes the keys due again whose notifications the client has not answered in time.
    pub(crate) fn repeat_unanswered(&self, now_ms: u64) {
        let mut state = self.shared.state.lock();
        let late = state.unanswered.iter().filter(|(_, sent)| now_ms >= sent.time_ms + REPEAT_AFTER_MS);
        let late: Vec<Watch> = late.map(|(watch, _)| watch.clone()).collect();
        state.due.extend(late);
        let State { requests, unanswered, .. } = &mut *state;
        requests.retain(|request, watch| is_latest(unanswered, watch, *request));
        state.wake();
    }
}

fn is_latest(unanswered: &BTreeMap<Watch, Sent>, watch: &Watch, request: u64) -> bool {
    unanswered.get(watch).is_some_and(|sent| sent.request == request)
}

impl Drop for Listener {
    fn drop(&mut self) {
        let watches: Vec<Watch> = self.shared.state.lock().md5s.keys().cloned().collect();
        self.remove(&watches);
        self.all.open.lock().remove(&self.number);
    }
}

impl Index {
    fn set_bytes(&mut self, peer: IpAddr, bytes: usize) {
        if bytes == 0 {
            self.bytes_of_peer.remove(&peer)
        } else {
            self.bytes_of_peer.insert(peer, bytes)
        };
    }
}

pub(crate) fn too_many_keys() -> Error {
    Error::Input(format!("a client may listen to {MAX_KEYS} configurations with one connection"))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn listener(all: &Arc<Listeners>) -> Listener {
        let address = [127, 0, 0, 1].into();
        all.open(Identity {
            peer: address,
            reader: Reader::with_tag(address, None),
            app: "".into(),
            agent: "".into(),
            user: None,
            is_poll: false,
        })
    }

    fn watch(tenant: &str, data_id: &str) -> (Watch, String) {
        (Watch::new(tenant, "g", data_id).unwrap(), String::new())
    }

    fn take(listener: &Listener) -> Option<Watch> {
        match listener.poll_due(&Context::from_waker(Waker::noop())) {
            Poll::Ready(watch) => Some(watch),
            Poll::Pending => None,
        }
    }

    #[test]
    fn a_notification_is_repeated_until_it_is_answered() {
        let all = Arc::default();
        let (one, watched) = (listener(&all), watch("public", "a"));
        one.add(std::slice::from_ref(&watched)).unwrap();
        all.note(&[Change::Configuration(watched.0.key.clone()), Change::Configuration(watched.0.key.clone())]);
        assert_eq!((take(&one), take(&one)), (Some(watched.0.clone()), None));
        one.sent(watched.0.clone(), 7, 0);
        one.repeat_unanswered(REPEAT_AFTER_MS - 1);
        assert_eq!(take(&one), None);
        one.repeat_unanswered(REPEAT_AFTER_MS);
        one.sent(take(&one).unwrap(), 8, REPEAT_AFTER_MS);
        one.acknowledged(8);
        one.repeat_unanswered(9 * REPEAT_AFTER_MS);
        assert_eq!(take(&one), None);
    }

    #[test]
    fn too_many_keys_add_nothing_and_a_dropped_listener_leaves_nothing() {
        let all = Arc::default();
        let one = listener(&all);
        one.add(&[watch("", "a"), watch("public", "a"), watch("", "a")]).unwrap();
        let many: Vec<_> = (1..MAX_KEYS).map(|number| watch("", &number.to_string())).collect();
        assert_eq!(one.add(&many), Err(too_many_keys()));
        assert_eq!(all.count(), 1);
        drop(one);
        let index = all.index.lock();
        assert!(index.of_key.is_empty() && index.bytes_of_peer.is_empty() && index.bytes == 0);
    }
}
