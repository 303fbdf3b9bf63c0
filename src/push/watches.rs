//! Remembers which clients watch which patterns, and which names each of them has.
//!
//! A [`Watcher`] is one gRPC connection. A change only marks a name as *due* in the watches whose patterns match it.
//! The watcher's task (`api::watches`) then works in *rounds*: it compares some due names with what exists, sends the
//! differences, and waits for the client's answers. So quick changes are merged, and a slow client only has one round
//! on its way. The names of a notice that gets no answer become due again.
//!
//! ```text
//!  commit ── changes ──> index of patterns ──> due names ── round ──> notices ──> client
//!                                                 ^───────── no answer ──────────────┘
//! ```
//!
//! Nothing here is stored, because clients repeat their patterns and names on each new connection.

mod index;
mod watch;

use std::collections::{BTreeMap, BTreeSet, HashMap, VecDeque};
use std::net::IpAddr;
use std::ops::Bound;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::task::{Context, Poll, Waker};

use parking_lot::Mutex;
use tokio::sync::Notify;

use crate::model::watch::{Name, Notice, Pattern, Split};
use crate::registry::{Before, Change, Service};
use index::Index;
use watch::Watch;
pub(crate) use watch::{Finding, MAX_NAMES};

/// The largest number of patterns of one watcher.
pub(crate) const MAX_PATTERNS: usize = 1_000;
/// The memory for the patterns and names of all watchers, and for those that come from one address, in bytes.
const MAX_BYTES: usize = 256 << 20;
const MAX_BYTES_OF_ADDRESS: usize = MAX_BYTES / 4;

/// All watchers of this node. The order of the locks is: the index, the state of a watcher, the memory.
#[derive(Default)]
pub(crate) struct Watchers {
    /// The watchers of each pattern, by their numbers.
    index: Mutex<Index<BTreeMap<u64, Arc<Watcher>>>>,
    /// Whether the index has a pattern. The committer reads this without a lock.
    is_used: AtomicBool,
    memory: Arc<Mutex<Memory>>,
    next_number: AtomicU64,
}

/// One watching client. It stays in the index until it is [closed](Watchers::close).
pub(crate) struct Watcher {
    number: u64,
    /// The network that the connection comes from. The limits count by it.
    pub(crate) peer: IpAddr,
    state: Mutex<State>,
    /// Wakes the watcher's task after a name has become due, and after an answer.
    pub(crate) has_work: Notify,
    pub(crate) has_answered: Notify,
}

#[derive(Default)]
struct State {
    watches: BTreeMap<Arc<Pattern>, Watch>,
    /// The pattern of the latest round. The patterns take turns.
    turn: Option<Arc<Pattern>>,
    /// The notices of this round that the stream has not taken yet, and the others by the numbers of their requests.
    unsent: VecDeque<Notice>,
    unanswered: BTreeMap<u64, Notice>,
    /// Wakes the client's stream.
    waker: Option<Waker>,
}

impl Watchers {
    pub(crate) fn open(&self, peer: IpAddr) -> Arc<Watcher> {
        let number = self.next_number.fetch_add(1, Ordering::Relaxed);
        Arc::new(Watcher {
            number,
            peer,
            state: Mutex::default(),
            has_work: Notify::new(),
            has_answered: Notify::new(),
        })
    }

    /// Begins or renews a watch, for which the client has the names `claimed`. Returns `false` if there is no room for
    /// another pattern. Search for the names afterwards, so that no change is missed.
    pub(crate) fn add(
        &self,
        watcher: &Arc<Watcher>,
        pattern: &Arc<Pattern>,
        claimed: BTreeSet<Name>,
        is_initializing: bool,
    ) -> bool {
        let mut index = self.index.lock();
        let mut state = watcher.state.lock();
        if !state.watches.contains_key(pattern) {
            let share = Share { memory: Arc::clone(&self.memory), peer: watcher.peer, bytes: 0 };
            let Some(watch) = Watch::new(share).filter(|_| state.watches.len() < MAX_PATTERNS) else { return false };
            state.watches.insert(Arc::clone(pattern), watch);
            index.add(pattern).insert(watcher.number, Arc::clone(watcher));
            self.is_used.store(true, Ordering::SeqCst);
        }
        drop(index);
        if let Some(watch) = state.watches.get_mut(pattern) {
            watch.claim(claimed, is_initializing);
        }
        true
    }

    pub(crate) fn remove(&self, watcher: &Watcher, pattern: &Pattern) {
        let mut index = self.index.lock();
        if let Some(watchers) = index.get_mut(pattern)
            && watchers.remove(&watcher.number).is_some()
            && watchers.is_empty()
        {
            index.remove(pattern);
            self.is_used.store(!index.is_empty(), Ordering::SeqCst);
        }
        let mut state = watcher.state.lock();
        drop(index);
        state.watches.remove(pattern);
        if state.turn.as_deref() == Some(pattern) {
            state.unsent.clear();
            state.unanswered.clear();
            watcher.has_answered.notify_one();
        }
    }

    pub(crate) fn close(&self, watcher: &Watcher) {
        watcher.patterns().iter().for_each(|pattern| self.remove(watcher, pattern));
    }

    /// Makes the names due that may have appeared or gone. A service counts while it has an instance.
    pub(super) fn note(&self, changes: &[Change]) {
        if !self.is_used.load(Ordering::SeqCst) {
            return;
        }
        let note_service = |service: &Service| {
            let key = service.key();
            Split::of_service(key).inspect(|split| self.make_due(*split, || Name::Service(key.clone())));
        };
        for change in changes {
            match change {
                // A service with more instances than there are changes can't have been empty before them.
                Change::Put { service, before: Before::Missing, .. } if service.len() <= changes.len() => {
                    note_service(service);
                }
                Change::Removed { service, .. } if service.is_empty() => note_service(service),
                Change::Configuration(key) => {
                    self.make_due(Split::of_configuration(key), || Name::Configuration(key.clone()));
                }
                Change::Put { .. } | Change::Removed { .. } | Change::Unchanged { .. } | Change::Unlisted(_) => {}
                Change::Presumption { .. } | Change::Maintenance { .. } | Change::Filled(_) => {}
                Change::ServiceCreated { .. } | Change::Settings { .. } | Change::ServiceRemoved { .. } => {}
            }
        }
    }

    fn make_due(&self, split: Split<'_>, name: impl Fn() -> Name) {
        let index = self.index.lock();
        for (pattern, watchers) in index.matching(split) {
            for watcher in watchers.values() {
                watcher.edit(pattern, |watch| watch.note(name()));
            }
        }
    }
}

impl Watcher {
    /// Changes a watch and wakes the task. Returns `None` if the watch has ended.
    fn edit<T>(&self, pattern: &Pattern, change: impl FnOnce(&mut Watch) -> T) -> Option<T> {
        let result = self.state.lock().watches.get_mut(pattern).map(change);
        self.has_work.notify_one();
        result
    }

    pub(crate) fn patterns(&self) -> Vec<Arc<Pattern>> {
        self.state.lock().watches.keys().cloned().collect()
    }

    /// Returns the patterns that had to leave out names and have room again.
    pub(crate) fn patterns_with_room(&self) -> Vec<Arc<Pattern>> {
        let state = self.state.lock();
        state.watches.iter().filter(|(_, watch)| watch.wants_search()).map(|(pattern, _)| Arc::clone(pattern)).collect()
    }

    /// Has all names of a watch looked at, and those that a search has `found`. Returns whether there is room for all.
    pub(crate) fn compare(&self, pattern: &Pattern, found: Vec<Name>) -> bool {
        self.edit(pattern, |watch| watch.compare(found)).unwrap_or(true)
    }

    /// Has all names of all watches looked at.
    pub(crate) fn review(&self) {
        for pattern in self.patterns() {
            self.edit(&pattern, Watch::review);
        }
    }

    /// Begins a round for the next pattern that needs one. Returns `false` if none does.
    pub(crate) fn begin_round(&self, find: impl Fn(&Name, bool) -> Finding) -> bool {
        let state = &mut *self.state.lock();
        let after = state.turn.take().map_or(Bound::Unbounded, Bound::Excluded);
        let mut in_turn = state.watches.range((after, Bound::Unbounded)).chain(&state.watches);
        state.turn = in_turn.find(|(_, watch)| watch.has_work()).map(|(pattern, _)| Arc::clone(pattern));
        let Some(pattern) = &state.turn else { return false };
        state.unsent.extend(state.watches.get_mut(pattern).into_iter().flat_map(|watch| watch.round(pattern, &find)));
        state.waker.take_if(|_| !state.unsent.is_empty()).into_iter().for_each(Waker::wake);
        true
    }

    /// Takes the next notice for the client, with the number that `next_request` gives its request.
    pub(crate) fn poll_notice(&self, cx: &Context<'_>, next_request: impl FnOnce() -> u64) -> Poll<(u64, Notice)> {
        let mut state = self.state.lock();
        let Some(notice) = state.unsent.pop_front() else {
            state.waker = Some(cx.waker().clone());
            return Poll::Pending;
        };
        let request = next_request();
        state.unanswered.insert(request, notice.clone());
        Poll::Ready((request, notice))
    }

    pub(crate) fn acknowledged(&self, request: u64) {
        let state = &mut *self.state.lock();
        if let Some(notice) = state.unanswered.remove(&request)
            && let Some(watch) = state.turn.as_ref().and_then(|pattern| state.watches.get_mut(pattern))
        {
            watch.answered(&notice);
            self.has_answered.notify_one();
        }
    }

    pub(crate) fn awaits_answers(&self) -> bool {
        let state = self.state.lock();
        !state.unsent.is_empty() || !state.unanswered.is_empty()
    }

    /// Ends a round. What the client has not answered becomes due again.
    pub(crate) fn end_round(&self) {
        let state = &mut *self.state.lock();
        let lost = std::mem::take(&mut state.unanswered).into_values().chain(std::mem::take(&mut state.unsent));
        if let Some(watch) = state.turn.as_ref().and_then(|pattern| state.watches.get_mut(pattern)) {
            lost.for_each(|notice| watch.lost(&notice));
        }
    }
}

/// The bytes that all watches take, and those of each network.
#[derive(Default)]
struct Memory {
    bytes: usize,
    of_peer: HashMap<IpAddr, usize>,
}

impl Memory {
    fn has_room(&self, peer: IpAddr, bytes: usize) -> bool {
        let of_peer = self.of_peer.get(&peer).copied().unwrap_or_default();
        self.bytes + bytes <= MAX_BYTES && of_peer + bytes <= MAX_BYTES_OF_ADDRESS
    }
}

/// The part of the [`Memory`] that one watch has. It is given back when this value is dropped.
struct Share {
    memory: Arc<Mutex<Memory>>,
    peer: IpAddr,
    bytes: usize,
}

impl Share {
    fn could_grow(&self, bytes: usize) -> bool {
        self.memory.lock().has_room(self.peer, bytes)
    }

    /// Returns `false` and takes nothing if that would exceed a limit.
    fn grow(&mut self, bytes: usize) -> bool {
        let mut memory = self.memory.lock();
        if !memory.has_room(self.peer, bytes) {
            return false;
        }
        *memory.of_peer.entry(self.peer).or_default() += bytes;
        memory.bytes += bytes;
        self.bytes += bytes;
        true
    }

    fn shrink(&mut self, bytes: usize) {
        let mut memory = self.memory.lock();
        let left = memory.of_peer.remove(&self.peer).unwrap_or_default() - bytes;
        if left > 0 {
            memory.of_peer.insert(self.peer, left);
        }
        memory.bytes -= bytes;
        self.bytes -= bytes;
    }
}

impl Drop for Share {
    fn drop(&mut self) {
        self.shrink(self.bytes);
    }
}
