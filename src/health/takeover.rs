//! Finds restored instances whose address and port now belong to another application, which is a *takeover*.
//!
//! Containers often get each other's address at a reboot. The old instance then has an open port, so only its timeout
//! would end it, and its callers would reach the wrong application until then.
//!
//! A port is taken over if a service that wasn't there before has registered it, and no client of an earlier one has
//! been heard within [`FOLLOW_MS`]. One of them is enough, so a process that slowly registers its many services again
//! keeps them all. Nothing is removed: the instances are presumed dead until their own clients heal them.
//!
//! An earlier instance doesn't get that time if its own service has *moved*, that is, has registered an address that it
//! didn't have. That is the second signal.
//!
//! Like `expiry`, this module reads no clock, and each member decides for itself after it has asked its peers.

use std::collections::BTreeMap;
use std::hash::BuildHasher;

use foldhash::quality::RandomState;
use foldhash::{HashMap, HashSet};

use super::expiry::MAX_COMMANDS;
use super::{AskPeers, Placed};
use crate::model::Instance;
use crate::model::address::canonical;
use crate::model::command::{Command, Presumption};
use crate::registry::{Registry, Slot};

/// How long the earlier services of a port have to follow a new one, in ms.
const FOLLOW_MS: u64 = 10_000;
/// A member waits this many ms for its peers to say whether they have heard a client.
const ANSWER_MS: u64 = 1_000;
/// Ports about which nothing is left to decide are forgotten at this interval in ms.
const FORGET_MS: u64 = 10_000;

/// The restored instances of all ports from which nothing has been heard.
#[derive(Default)]
pub(super) struct Takeovers {
    /// Each instance has the hash of its address and port, by which the list is sorted.
    earlier: Vec<(u64, Placed)>,
    later: BTreeMap<u64, Later>,
    /// The instances at new addresses, by the numbers of their services.
    moves: HashMap<u64, Vec<Placed>>,
    hasher: RandomState,
    forget_ms: u64,
    ask: Option<AskPeers>,
}

/// The instances that have been added at a port since the start.
struct Later {
    since_ms: u64,
    asked_ms: Option<u64>,
    instances: Vec<Placed>,
    /// Which of the earlier instances at the port have been dealt with. Their commands may still be in the queue.
    done: HashSet<usize>,
}

fn at(earlier: &[(u64, Placed)], port: u64) -> impl Iterator<Item = &Placed> + Clone {
    let rest = earlier.iter().skip(earlier.partition_point(|(hash, _)| *hash < port));
    rest.take_while(move |(hash, _)| *hash == port).map(|(_, placed)| placed)
}

fn is_undecided((_, slot): &Placed) -> bool {
    !slot.is_gone() && slot.presumption() != Some(Presumption::Restored) && !slot.with(Instance::is_marked)
}

impl Takeovers {
    pub(super) fn new(ask: Option<AskPeers>) -> Self {
        Self { ask, ..Self::default() }
    }

    /// Adds a restored ephemeral instance. Call [`begin`](Self::begin) after the last one.
    pub(super) fn add_restored(&mut self, placed: Placed) {
        // Any number of processes register the port 0, because they have none.
        if placed.1.port() > 0 {
            self.earlier.push((self.port_of(&placed.1), placed));
        }
    }

    pub(super) fn begin(mut self, now_ms: u64) -> Self {
        self.earlier.sort_unstable_by_key(|(port, _)| *port);
        Self { forget_ms: now_ms + FORGET_MS, ..self }
    }

    fn port_of(&self, slot: &Slot) -> u64 {
        self.hasher.hash_one((canonical(slot.ip()), slot.port()))
    }

    /// Notes an instance that has been added to the registry.
    pub(super) fn note(&mut self, registry: &Registry, added: Placed, now_ms: u64) {
        if self.earlier.is_empty() {
            return;
        }
        let port = self.port_of(&added.1);
        if !at(&self.earlier, port).any(|(old, _)| old.key() == added.0.key()) {
            let moves = self.moves.entry(added.0.number()).or_default();
            // One instance whose client has been heard is proof enough.
            if !moves.last().is_some_and(|(service, slot)| registry.is_heard(service, slot)) {
                moves.push(added.clone());
            }
        }
        if at(&self.earlier, port).next().is_some() {
            let first = Later { since_ms: now_ms, asked_ms: None, instances: Vec::new(), done: HashSet::default() };
            self.later.entry(port).or_insert(first).instances.push(added);
        }
    }

    /// Passes the commands that are due to `post`. Those for which it returns false come again.
    pub(super) fn tick(&mut self, registry: &Registry, now_ms: u64, mut post: impl FnMut(Command) -> bool) {
        let is_heard = |(service, slot): &Placed| registry.is_heard(service, slot);
        let (mut left, mut followed) = (MAX_COMMANDS, Vec::new());
        let excused_ms = registry.hearing().excused_ms().max(registry.hearing().isolation.ended_ms());
        self.later.retain(|port, later| {
            let earlier = at(&self.earlier, *port);
            let has_waited = now_ms >= later.since_ms.max(excused_ms) + FOLLOW_MS;
            let has_moved =
                |(service, _): &Placed| self.moves.get(&service.number()).into_iter().flatten().any(is_heard);
            let is_due = |(index, placed): &(usize, &Placed)| {
                (has_waited || has_moved(placed)) && is_undecided(placed) && !later.done.contains(index)
            };
            if left == 0 {
                return true;
            }
            let due: Vec<_> = earlier.clone().enumerate().filter(is_due).collect();
            if due.is_empty() {
                later.asked_ms = None;
                return !has_waited;
            }
            let was_there = |(service, _): &Placed| earlier.clone().any(|(old, _)| old.key() == service.key());
            if earlier.clone().any(is_heard) || later.instances.iter().any(|added| was_there(added) && is_heard(added))
            {
                followed.push(*port);
                return false;
            }
            // A peer may have passed on an instance whose client is just as dead.
            let Some((newcomer, _)) = later.instances.iter().find(|added| is_heard(added)) else {
                return true;
            };
            if let Some(ask) = &self.ask {
                // Beats go to the owner of a service, and other members learn of them seconds later.
                let asked_ms = later.asked_ms.get_or_insert_with(|| {
                    earlier.clone().for_each(|(service, slot)| ask(slot.key(service.key())));
                    now_ms
                });
                if now_ms < *asked_ms + ANSWER_MS {
                    return true;
                }
            }
            for (index, placed @ (service, slot)) in due {
                let presume = Command::Presume {
                    key: slot.key(service.key()),
                    last_beat_ms: slot.last_beat_ms(),
                    cause: Presumption::Restored,
                };
                if is_heard(placed) || left == 0 || !post(presume) {
                    return true;
                }
                service.note_displaced();
                later.done.insert(index);
                left -= 1;
                tracing::warn!(
                    service = &*service.key().name,
                    ip = slot.ip(),
                    port = slot.port(),
                    other = &*newcomer.key().name,
                    "a restored instance is unhealthy, because another service has registered its address"
                );
            }
            !has_waited
        });
        if now_ms >= self.forget_ms || !followed.is_empty() {
            self.forget_ms = now_ms + FORGET_MS;
            let is_settled = |(port, placed): &(u64, Placed)| is_heard(placed) || followed.binary_search(port).is_ok();
            let is_open = |of_port: &&[(u64, Placed)]| {
                !of_port.iter().any(is_settled) && of_port.iter().any(|(_, placed)| is_undecided(placed))
            };
            self.earlier = self.earlier.chunk_by(|a, b| a.0 == b.0).filter(is_open).flatten().cloned().collect();
            let awaited: HashSet<_> = self.earlier.iter().map(|(_, (service, _))| service.number()).collect();
            self.moves.retain(|service, _| awaited.contains(service));
            self.moves.shrink_to_fit();
        }
    }
}

#[cfg(test)]
mod tests;
