//! Remembers what the pulses of the peers say about the instances of their connected clients.
//!
//! The row of such an instance names the member that had the connection. The row is a *lease*: every pulse of that
//! member renews it, so members exchange nothing about an instance while it doesn't change. The named member itself
//! lets the instance expire, and tells the others.
//!
//! A member only vouches for clients that it has heard. After its start it *awaits* them, until every row that names it
//! is heard or gone. Otherwise a member that crashes again and again would keep its dead clients listed everywhere.
//! A pulse only renews if its member awaits nobody, and both members reach each other directly. Whenever a member can
//! tell that its pulse renews nothing at a peer, it reports each of its living clients instead.
//!
//! Clients of several members may *share* an address, but its row names only one member. The others list the address
//! in their pulses. A peer *claims* an address if it is in touch and the row names it, or its pulse lists the address.
//! What a peer claims doesn't go without that peer:
//!
//! - [`Registry::screen`] ignores an end or an expiry that comes from another member.
//! - A claimant that doesn't answer whether it holds the address counts as holding it (`cluster::holders`).
//! - The timers leave the address alone (`life`).
//!
//! A renewal is no sign of life of the client, and must never travel as one. The named member would otherwise hear its
//! own pulses back, and keep a dead instance for ever. `spec/replication.md` 8 has the promise and its exceptions.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};

use foldhash::HashSet;
use parking_lot::RwLock;

use super::{EXPIRY_GRACE_MS, Registry, digest};
use crate::model::command::Facts;
use crate::model::fact::Fact;
use crate::model::parts::State;
use crate::model::{Instance, InstanceKey};

/// The largest number of shared addresses in a pulse.
const MAX_SHARED: usize = 10_000;
/// A former member is forgotten this many ms after its last pulse.
const FORMER_MS: u64 = 86_400_000;

/// What has come of a request for the pulse of a peer.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum PulseResult {
    /// The peer has answered, and can store changes. It lists its [shared addresses](Registry::shared_addresses).
    Working(Vec<u64>),
    /// Like `Working`, but the peer doesn't reach this node, so the expiry of an instance might never arrive here.
    OneWay(Vec<u64>),
    /// The peer has answered, but its disk fails or hangs.
    Broken,
    /// The peer only answers a third member.
    Detour,
    /// The peer has no pulse, like a Nacos node.
    Missing,
    /// The peer has not answered.
    Silent,
    /// The peer is no member any more.
    Left,
    /// Like `Working`, but the peer awaits some of its clients.
    Awaiting(Vec<u64>),
}

/// What the last pulse of a peer has said about the peer itself.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
enum Kind {
    /// There was no pulse.
    #[default]
    NeedsReports,
    CountsPulses,
    Broken,
    /// The peer is no member any more. Its clients still have their time to connect to another one.
    Left,
}

#[derive(Default)]
struct Peer {
    kind: Kind,
    is_in_touch: bool,
    /// Whether the peer runs, but the direct link fails in at least one direction.
    is_indirect: bool,
    /// When a pulse last renewed the rows that name this peer, in ms. 0 means never.
    renewed_ms: u64,
    shared: HashSet<u64>,
}

impl Peer {
    fn may_claim(&self) -> bool {
        self.is_in_touch && self.kind != Kind::Broken
    }
}

#[derive(Default)]
pub(super) struct Leases {
    /// The peers that have been asked for their pulses, by their numbers.
    peers: RwLock<BTreeMap<u32, Peer>>,
    awaits_clients: AtomicBool,
    is_hanging: AtomicBool,
}

impl Leases {
    /// Moves the renewals back by the length of a pause, like the times of heartbeats.
    pub(super) fn set_back(&self, lost_ms: u64) {
        for peer in self.peers.write().values_mut().filter(|peer| peer.renewed_ms > 0) {
            peer.renewed_ms = peer.renewed_ms.saturating_sub(lost_ms).max(1);
        }
    }

    /// Whether the pulse of a claimant lists the address with this [`hash`](digest::of_key).
    pub(super) fn is_shared(&self, hash: impl Fn() -> u64) -> bool {
        self.peers
            .read()
            .values()
            .any(|peer| peer.may_claim() && !peer.shared.is_empty() && peer.shared.contains(&hash()))
    }
}

/// Returns the number of the member that the row of a connected client names.
pub(super) fn member_of(instance: &Instance) -> Option<u32> {
    instance.connected_client().map(|client| client.node)
}

impl Registry {
    /// Records the latest request for the pulse of the peer with the number `member`.
    pub fn note_pulse(&self, member: u32, result: PulseResult, now_ms: u64) {
        let mut peers = self.leases.peers.write();
        let Peer { kind, renewed_ms, .. } = peers.remove(&member).unwrap_or_default();
        peers.retain(|_, peer| peer.kind != Kind::Left || now_ms < peer.renewed_ms + FORMER_MS);
        let may_renew = matches!(result, PulseResult::Working(_));
        let is_indirect = matches!(result, PulseResult::OneWay(_) | PulseResult::Detour);
        let kind = if kind == Kind::Left { Kind::default() } else { kind };
        let (kind, is_in_touch, shared) = match result {
            PulseResult::Working(shared) | PulseResult::OneWay(shared) | PulseResult::Awaiting(shared) => {
                (Kind::CountsPulses, true, shared)
            }
            PulseResult::Broken => (Kind::Broken, true, Vec::new()),
            PulseResult::Detour => (kind, true, Vec::new()),
            PulseResult::Missing => (Kind::NeedsReports, false, Vec::new()),
            PulseResult::Silent => (kind, false, Vec::new()),
            PulseResult::Left => (Kind::Left, false, Vec::new()),
        };
        // The comparisons of a broken member's services repair nothing, so any row may have ended unnoticed.
        let renews = may_renew && peers.values().all(|peer| peer.kind != Kind::Broken);
        let renewed_ms = if renews { now_ms } else { renewed_ms };
        peers.insert(member, Peer { kind, is_in_touch, is_indirect, renewed_ms, shared: shared.into_iter().collect() });
    }

    /// Returns when a pulse has last renewed this row, or 0.
    pub(crate) fn renewed_ms(&self, row: &Instance) -> u64 {
        member_of(row).and_then(|member| Some(self.leases.peers.read().get(&member)?.renewed_ms)).unwrap_or(0)
    }

    /// Like [`renewed_ms`](Self::renewed_ms), but 0 while the member of this row answers, and can speak for itself.
    pub(crate) fn last_word_ms(&self, row: &Instance) -> u64 {
        let peers = self.leases.peers.read();
        let silent = member_of(row).and_then(|member| peers.get(&member)).filter(|peer| !peer.is_in_touch);
        silent.map_or(0, |peer| peer.renewed_ms)
    }

    /// Whether all peers count pulses, so that they need no reports about connected clients.
    pub(crate) fn pulses_count(&self) -> bool {
        let peers = self.leases.peers.read();
        !peers.is_empty() && peers.values().all(|peer| matches!(peer.kind, Kind::CountsPulses | Kind::Left))
    }

    /// Whether this member has to report its connected clients, because its pulse doesn't renew them at every peer.
    pub(crate) fn must_report(&self) -> bool {
        !self.pulses_count() || self.awaits_clients() || self.leases.peers.read().values().any(|peer| peer.is_indirect)
    }

    pub(crate) fn awaits_clients(&self) -> bool {
        self.leases.awaits_clients.load(Relaxed) || self.leases.is_hanging.load(Relaxed)
    }

    /// Notes whether a kit lets this member hang. It then expires nothing, so its pulse must renew nothing.
    pub(crate) fn note_hang(&self, is_hanging: bool) {
        self.leases.is_hanging.store(is_hanging, Relaxed);
    }

    /// Notes that this member has started, and has heard none of its clients yet.
    pub(crate) fn await_clients(&self) {
        self.leases.awaits_clients.store(true, Relaxed);
    }

    /// Ends the wait if every row that names the member `own` is heard or gone. This may look at every instance.
    pub(crate) fn review_awaited(&self, own: u32, now_ms: u64) {
        // A cut-off member keeps rows beyond their timeout, so the wait counts from the end of the cut.
        let waited_ms = now_ms.saturating_sub(self.silent_since_ms().max(self.hearing.cut_until_ms()));
        // The wait has a limit, because an unheard row stays for ever if expiry is switched off.
        let is_awaited =
            |row: &Instance| member_of(row) == Some(own) && waited_ms <= row.delete_timeout_ms() + 2 * EXPIRY_GRACE_MS;
        let services = self.services();
        let awaits = services.iter().any(|one| one.any(|slot| slot.with(is_awaited) && !self.is_heard(one, slot)));
        self.leases.awaits_clients.store(awaits, Relaxed);
    }

    /// Returns the hashes of the addresses that this node holds, and whose rows name another member.
    pub fn shared_addresses(&self) -> Vec<u64> {
        self.held.foreign(MAX_SHARED, digest::of_key)
    }

    /// Returns the numbers of the peers that claim an address.
    pub fn claimants(&self, key: &InstanceKey) -> Vec<u32> {
        let named = self.find(key).and_then(|slot| slot.with(member_of));
        let hash = digest::of_key(key);
        let peers = self.leases.peers.read();
        let claims = |number, peer: &Peer| peer.may_claim() && (named == Some(number) || peer.shared.contains(&hash));
        peers.iter().filter(|(number, peer)| claims(**number, peer)).map(|(number, _)| *number).collect()
    }

    /// Takes out of `facts` what only a claimant may say: that an instance has ended, has expired or is unhealthy.
    /// `sender` is the number of the peer that they have come from.
    ///
    /// Returns the peers to which this node has to send its own rows. A peer answers with its row if that differs.
    pub fn screen(&self, sender: u32, facts: &mut Facts) -> Vec<(u32, InstanceKey)> {
        let mut questions = Vec::new();
        facts.instances.retain_mut(|fact| {
            let Some(mine) = self.endangered_by(fact) else { return true };
            let mut others = self.claimants(&fact.key);
            others.retain(|claimant| *claimant != sender);
            if others.is_empty() {
                return true;
            }
            let is_listed = fact.instance.is_listed();
            if is_listed {
                // The copy may bring an override, so only its health is left out.
                Arc::make_mut(&mut fact.instance).healthy = mine.healthy;
            } else {
                // The sender answers with the same end again. So this node takes it as soon as nobody claims the address.
                others.push(sender);
            }
            questions.extend(others.into_iter().map(|peer| (peer, fact.key.clone())));
            is_listed
        });
        questions
    }

    /// Returns this node's row if it isn't held here, and `fact` would unlist it or turn it unhealthy.
    fn endangered_by(&self, fact: &Fact) -> Option<Arc<Instance>> {
        let theirs = &fact.instance;
        let is_gone = match theirs.state()? {
            State::Hidden => return None,
            State::Ended | State::Registered => !theirs.is_listed(),
        };
        if !is_gone && (theirs.healthy || !theirs.may_be_healthy()) {
            return None;
        }
        let mine = self.find(&fact.key)?.instance();
        let counts =
            if is_gone { theirs.version >= mine.version } else { theirs.version == mine.version && mine.healthy };
        (counts && member_of(&mine).is_some() && !self.held.contains(&fact.key)).then_some(mine)
    }
}

#[cfg(test)]
mod tests;
