//! Remembers how each direct link to a peer works, and finds a detour where one doesn't.
//!
//! Every second, a member asks each peer for its *pulse*: whether it is fit, how far it is in the Raft log, and which
//! members it reaches itself. If a peer gives no answer but a third member reaches it, all messages to it go through
//! that member. Neither Distro nor Raft notices the difference.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use parking_lot::RwLock;
use serde::{Deserialize, Serialize};

use crate::model::configuration::value::KeyId;
use crate::registry::{PulseResult, rejections};
use crate::store::budget::DiskLimits;

/// What a member says about itself. Later releases may add fields.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Pulse {
    /// Why the member is not fit.
    pub(crate) trouble: Option<String>,
    /// The last entry of the Raft log that it has applied. `None` unless its group works and is that of the cluster.
    pub(crate) applied: Option<u64>,
    /// The peers that answer it directly.
    pub(crate) reaches: Vec<String>,
    /// What its disk can carry.
    #[serde(rename = "limits")]
    pub(crate) disk: Option<DiskLimits>,
    /// Whether writes to its store or its Raft log fail.
    pub(crate) cannot_store: bool,
    /// Whether its changes make no progress, as with a hanging disk.
    pub(crate) is_stalled: bool,
    /// Whether it is behind in the Raft log, but has a leader and a working disk.
    pub(crate) is_catching_up: bool,
    /// Whether it lacks a leader that has a majority. That leader may be the member itself.
    pub(crate) is_unled: bool,
    /// What its system clock shows, in Unix ms.
    pub(crate) clock_ms: Option<u64>,
    /// The hashes of the addresses that its clients share with those of other members. It takes the pulses of its peers
    /// as renewals of their clients' instances (`registry::leases`).
    pub(crate) shared: Vec<u64>,
    /// Whether it has instances whose clients it has not heard since its start. Such a pulse renews nothing.
    pub(crate) awaits_clients: bool,
    /// The set of its areas that need a login (`auth::Area`). It is `None` while a new member takes them from its peers.
    pub(crate) guarded: Option<u8>,
    /// The hash of each instance whose heartbeat it could not check, and that heartbeat's age in ms (`registry::unchecked`).
    pub(crate) unchecked: Vec<(u64, u64)>,
    /// The same for the heartbeats that it is still checking.
    pub(crate) pending: Vec<(u64, u64)>,
    /// The instances whose clients it has just rejected.
    pub(crate) rejected: Box<[rejections::Listed]>,
    /// The keys with which it can decrypt secrets.
    pub(crate) secret_keys: Box<[KeyId]>,
    /// When the oldest store of its cluster began, in Unix ms, if all began empty (`api::empty`).
    pub(crate) empty_since_ms: Option<u64>,
    /// The ids of its store (`store::datadir::origin`).
    pub(crate) origin: BTreeSet<String>,
    /// Whether it has the node alert `empty`.
    pub(crate) seems_empty: bool,
}

/// The result of the latest question to a peer.
#[derive(Debug, Clone, PartialEq, Eq)]
#[expect(clippy::large_enum_variant, reason = "there is one link for each peer, and most have a pulse")]
pub(crate) enum Link {
    Answers(Pulse),
    /// The peer answers, but not with a pulse, as a Nacos node does.
    NoPulse,
    /// The peer is a nacre node below the lowest format level for members, so this node refuses it.
    Outdated,
    /// No process listens at its address.
    Absent,
    /// It doesn't take this node for a member.
    Refuses {
        is_ready: bool,
    },
    /// The node at its address is not of this cluster.
    Foreign {
        is_ready: bool,
        /// Whether it belongs to another one. A new node that still waits for its list doesn't.
        has_cluster: bool,
    },
    /// It doesn't answer. It may be cut off or dead.
    Silent,
}

impl Link {
    pub(crate) fn pulse(&self) -> Option<&Pulse> {
        if let Self::Answers(pulse) = self { Some(pulse) } else { None }
    }
}

/// The links to the peers that have been asked, by address.
#[derive(Default)]
pub(crate) struct Links {
    links: RwLock<BTreeMap<String, Link>>,
    /// The system clock of each peer that answers, and when its pulse has arrived.
    clocks: RwLock<BTreeMap<String, (u64, Instant)>>,
    /// Since when each peer that can't be reached in any way has been silent.
    silent: RwLock<BTreeMap<String, Instant>>,
    /// The same for the peers without a process.
    absent: RwLock<BTreeMap<String, Instant>>,
}

impl Links {
    pub(crate) fn get(&self, address: &str) -> Option<Link> {
        self.links.read().get(address).cloned()
    }

    /// Records the state of a link. `None` forgets a member that has left.
    pub(crate) fn set(&self, address: &str, link: Option<Link>) {
        match link.as_ref().and_then(|link| link.pulse()?.clock_ms) {
            Some(clock_ms) => self.clocks.write().insert(address.to_owned(), (clock_ms, Instant::now())),
            None => self.clocks.write().remove(address),
        };
        let is_silent = matches!(link, Some(Link::Silent | Link::Foreign { .. } | Link::Refuses { .. }));
        let is_absent = link == Some(Link::Absent);
        let mut links = self.links.write();
        links.remove(address);
        links.extend(link.map(|link| (address.to_owned(), link)));
        drop(links);
        let is_unreached = self.detour(address).is_none();
        for (times, applies) in [(&self.silent, is_silent), (&self.absent, is_absent)] {
            if applies && is_unreached {
                times.write().entry(address.to_owned()).or_insert_with(Instant::now);
            } else {
                times.write().remove(address);
            }
        }
    }

    /// Returns for how long a peer has been without a process.
    pub(crate) fn absence(&self, address: &str) -> Option<Duration> {
        self.absent.read().get(address).map(Instant::elapsed)
    }

    /// Returns for how long a peer that may be running has taken no message, not even by a detour.
    pub(crate) fn silence(&self, address: &str) -> Option<Duration> {
        let since = self.silent.read().get(address).copied();
        since.map(|since| since.elapsed()).filter(|_| self.detour(address).is_none())
    }

    /// Whether a peer says that it is in touch with a working leader of the Raft group.
    pub(crate) fn has_led_peer(&self) -> bool {
        self.links.read().values().filter_map(Link::pulse).any(|pulse| pulse.applied.is_some() && !pulse.is_unled)
    }

    /// Returns the addresses of the peers whose links pass `test`.
    pub(crate) fn peers_where(&self, test: impl Fn(&Link) -> bool) -> Vec<String> {
        self.links.read().iter().filter(|(_, link)| test(link)).map(|(address, _)| address.clone()).collect()
    }

    /// Returns what the system clocks of the answering peers show now, in Unix ms.
    pub(crate) fn clocks_ms(&self) -> Vec<u64> {
        self.clocks
            .read()
            .values()
            .map(|(clock_ms, at)| clock_ms.saturating_add(at.elapsed().as_millis() as u64))
            .collect()
    }

    /// Returns the peers that answer with a pulse.
    pub(crate) fn reached(&self) -> Vec<String> {
        self.peers_where(|link| link.pulse().is_some())
    }

    /// Returns the member through which messages to `to` have to go, or `None` for the direct way.
    pub(crate) fn detour(&self, to: &str) -> Option<String> {
        let links = self.links.read();
        links.get(to).filter(|link| matches!(link, Link::Silent | Link::Absent | Link::Foreign { .. }))?;
        let reaches = |link: &Link| link.pulse().is_some_and(|pulse| pulse.reaches.iter().any(|one| one == to));
        links.iter().find(|(_, link)| reaches(link)).map(|(address, _)| address.clone())
    }

    /// Returns what the link to a peer means for the instances of its clients. `own` is the address of this node.
    pub(super) fn result(&self, address: &str, own: &str) -> PulseResult {
        match self.get(address) {
            Some(Link::Answers(pulse)) if pulse.cannot_store || pulse.is_stalled => PulseResult::Broken,
            Some(Link::Answers(pulse)) if pulse.reaches.iter().all(|one| one != own) => {
                PulseResult::OneWay(pulse.shared)
            }
            Some(Link::Answers(pulse)) if pulse.awaits_clients => PulseResult::Awaiting(pulse.shared),
            Some(Link::Answers(pulse)) => PulseResult::Working(pulse.shared),
            Some(Link::NoPulse) => PulseResult::Missing,
            // A member whose port refuses has usually just ended, and the others have not noticed that yet.
            Some(Link::Silent | Link::Foreign { .. }) if self.detour(address).is_some() => PulseResult::Detour,
            Some(Link::Silent | Link::Foreign { .. } | Link::Absent | Link::Refuses { .. } | Link::Outdated) => {
                PulseResult::Silent
            }
            None => PulseResult::Left,
        }
    }

    /// Whether the requests of clients should be kept away from a peer, because it is unfit or behind a detour.
    pub(crate) fn is_to_avoid(&self, to: &str) -> bool {
        let is_unfit = self.links.read().get(to).and_then(Link::pulse).is_some_and(|pulse| pulse.trouble.is_some());
        is_unfit || self.detour(to).is_some()
    }
}
