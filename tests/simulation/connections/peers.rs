//! Carries messages between the nodes: copies of instances, pulses, and the question whether a peer holds an instance.

use nacre::internals::api::Intent;
use nacre::internals::model::{Command, Fact, Facts, InstanceKey, Now, Stamp};
use nacre::internals::registry::{Lookup, PulseResult};

use super::breach::Breach;
use super::history::Request;
use super::node::Origin;
use super::oracle::Links;
use super::records;
use super::world::{Event, World};

/// The longest time that a copy of an instance travels.
const DELAY_MS: u64 = 200;
/// What a node has to send to a peer within this time becomes one message.
const DISPATCH_MS: u64 = 100;
/// Nodes compare their data at this interval, and when they get in touch again.
const COMPARE_MS: u64 = 5_000;
/// Nodes find out at this interval which peers they reach.
const CONTACT_MS: u64 = 2_000;
/// Nodes ask for each other's pulses at this interval.
const PULSE_MS: u64 = 1_000;
/// A node gives up on a pulse after this time.
const PULSE_WAIT_MS: u64 = 2_500;
/// A node says in its pulse that its committer stalls after this time.
const STALL_MS: u64 = 5_000;

/// What a node concludes from the answers to a [`Question`].
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Holder {
    None,
    /// A claimant has not answered.
    Unsure,
    Found,
}

/// A node's question whether a connection to one of its peers holds an instance.
pub(super) struct Question {
    pub(super) key: InstanceKey,
    pub(super) purpose: Purpose,
}

pub(super) enum Purpose {
    Keeper(Intent),
    /// This client has deregistered at this time.
    Farewell(usize, Stamp),
}

impl World {
    fn is_linked(&self, from: usize, to: usize) -> bool {
        let is_open = |node: usize| self.nodes[node].serves(self.now_ms) && self.now_ms >= self.nodes[node].apart_until;
        from != to && is_open(from) && is_open(to)
    }

    /// Whether `from` tries to send messages to `to`, and they arrive.
    pub(super) fn reaches(&self, from: usize, to: usize) -> bool {
        self.is_linked(from, to) && self.nodes[from].contacts.peers.contains(&(to as u32, true))
    }

    pub(super) fn tick_network(&mut self) {
        let (now_ms, count) = (self.now_ms, self.nodes.len());
        let mut links = Links { count, is_lossy: (0..count).any(|node| self.is_deaf(node)), ..Links::default() };
        for from in 0..count {
            if now_ms.is_multiple_of(CONTACT_MS) && self.nodes[from].serves(now_ms) {
                let peers = (0..count).filter(|to| *to != from).map(|to| (to as u32, self.is_linked(from, to)));
                self.nodes[from].contacts.peers = peers.collect();
            }
            if now_ms.is_multiple_of(PULSE_MS) && self.nodes[from].serves(now_ms) {
                (0..count).filter(|to| *to != from).for_each(|to| self.ask_for_pulse(from, to));
            }
            let one = &mut self.nodes[from];
            if now_ms >= one.disk_stalls_until {
                one.committed_ms = now_ms;
            }
            links.works[from][from] = one.serves(now_ms) && now_ms >= one.disk_stalls_until;
            links.has_stall |= one.down_until.is_none() && !links.works[from][from];
        }
        for from in 0..count {
            for to in 0..count {
                if self.reaches(from, to) {
                    links.works[from][to] = links.works[from][from] && links.works[to][to];
                    let is_new = links.works[from][to] && !self.oracle.links.works[from][to];
                    if is_new || (now_ms.is_multiple_of(COMPARE_MS) && (self.is_owner(from) || self.is_owner(to))) {
                        self.compare(from, to);
                    }
                }
            }
        }
        self.oracle.observe_links(links, now_ms);
    }

    /// Whether a node takes itself for the owner of the service. Only the owner compares its data regularly.
    fn is_owner(&self, node: usize) -> bool {
        self.nodes[node].contacts.peers.iter().all(|(peer, is_up)| !is_up || *peer as usize > node)
    }

    fn is_deaf(&self, node: usize) -> bool {
        self.now_ms < self.nodes[node].deaf_until
    }

    fn ask_for_pulse(&mut self, from: usize, to: usize) {
        let (peer, answered_ms) = (&self.nodes[to], self.nodes[from].pulses[to].1);
        let result = if !self.is_linked(from, to) {
            if peer.down_until.is_none() && self.now_ms < answered_ms + PULSE_MS + PULSE_WAIT_MS {
                return;
            }
            PulseResult::Silent
        } else if self.now_ms >= peer.committed_ms + STALL_MS {
            PulseResult::Broken
        } else {
            match self.breach {
                Some(Breach::PulsesListNothing) => PulseResult::Working(Vec::new()),
                _ => PulseResult::Working(peer.registry.shared_addresses()),
            }
        };
        if self.breach == Some(Breach::ReportsGoOn) {
            // A further member without a pulse needs reports about all instances.
            self.nodes[from].registry.note_pulse(u32::MAX, PulseResult::Missing, self.now_ms);
        }
        let at_ms = if self.breach == Some(Breach::PulsesRenewNothing) { 0 } else { self.now_ms };
        self.nodes[from].registry.note_pulse(to as u32, result.clone(), at_ms);
        let answered_ms = if result == PulseResult::Silent { answered_ms } else { self.now_ms };
        self.nodes[from].pulses[to] = (result, answered_ms);
    }

    /// Gives a node the latest pulses of its working peers again, with or without their shared addresses.
    pub(super) fn repeat_pulses(&self, node: usize, has_lists: bool) {
        for (peer, (result, at_ms)) in (0..).zip(self.nodes[node].pulses.clone()) {
            if let PulseResult::Working(shared) = result {
                let shared = if has_lists { shared } else { Vec::new() };
                self.nodes[node].registry.note_pulse(peer, PulseResult::Working(shared), at_ms);
            }
        }
    }

    fn fact(&self, node: usize, key: &InstanceKey) -> Option<Fact> {
        self.nodes[node].registry.known(key, Now { awake_ms: self.now_ms, cluster_us: 0, wall_ms: 0 })
    }

    /// Returns the copy of `node` as its peers receive it.
    fn sent(&self, node: usize, key: &InstanceKey) -> Option<Fact> {
        let mut fact = self.fact(node, key)?;
        let (registry, is_spoiled) = (&self.nodes[node].registry, self.breach == Some(Breach::RenewalTravelsAsAge));
        if is_spoiled && let Lookup { service: Some(service), slot: Some(slot) } = registry.look_up(key) {
            fact.age_ms = Some(self.now_ms - registry.silent_from_ms(&service, &slot));
        }
        fact.note_sender(node as u32);
        Some(fact)
    }

    fn compare(&mut self, from: usize, to: usize) {
        let differs = |fact: &Fact| {
            let theirs = self.nodes[to].registry.fact(&fact.key);
            theirs.is_none_or(|theirs| theirs.version != fact.instance.version || theirs != fact.instance)
        };
        let facts: Vec<_> = self.keys.iter().filter_map(|key| self.sent(from, key)).filter(differs).collect();
        if !facts.is_empty() {
            self.later(to, DELAY_MS, Event::Facts { from, facts, wants_answer: false });
        } else if self.is_owner(from) {
            self.note_equal(to);
        }
    }

    /// Tells a node that the owner has the same checksum. The owner vouches for no heartbeats.
    fn note_equal(&self, node: usize) {
        let Some(service) = self.nodes[node].registry.find_service(&self.keys[0].service) else { return };
        let (connected, beating): (Vec<_>, Vec<_>) =
            service.slots().into_iter().partition(|slot| slot.with(|known| known.connected_client().is_some()));
        service.note_equal(self.now_ms, &beating.iter().map(|slot| (slot.address(), None)).collect());
        if self.breach == Some(Breach::ChecksumCountsAsHearing) {
            connected.iter().for_each(|slot| slot.hear(self.now_ms - slot.lateness_ms()));
        }
    }

    pub(super) fn replicate(&mut self, from: usize, key: &InstanceKey) {
        (0..self.nodes.len()).for_each(|to| self.send(from, to, key));
    }

    /// Asks the peers whether they have heard the client of an instance.
    pub(super) fn ask_for_signs(&mut self, from: usize, key: &InstanceKey) {
        for to in 0..self.nodes.len() {
            if !self.is_deaf(from) && !self.is_deaf(to) {
                self.send(from, to, key);
            }
        }
    }

    fn send(&mut self, from: usize, to: usize, key: &InstanceKey) {
        if !self.reaches(from, to) {
            return;
        }
        let address = records::address(key);
        if self.oracle.is_idle(&self.history, address) {
            self.fail(9, format_args!("address {address}: node {from} sends it although it is idle"));
        }
        let facts = Vec::from_iter(self.sent(from, key));
        self.later(to, DELAY_MS, Event::Facts { from, facts, wants_answer: true });
    }

    pub(super) fn dispatch(&mut self, node: usize, peer: usize, address: usize) {
        self.nodes[node].outbox[peer][address] = false;
        self.send(node, peer, &self.keys[address].clone());
    }

    pub(super) fn receive(&mut self, node: usize, from: usize, instances: Vec<Fact>, wants_answer: bool) {
        if wants_answer && self.is_linked(node, from) {
            let later = |theirs: &Fact| self.sent(node, &theirs.key).filter(|mine| mine.is_later_than(theirs));
            let facts: Vec<_> = instances.iter().filter_map(later).collect();
            if !facts.is_empty() {
                self.later(from, DELAY_MS, Event::Facts { from: node, facts, wants_answer: false });
            }
        }
        let mut facts = Facts { services: Vec::new(), instances };
        if self.breach != Some(Breach::ClaimedEndIsTaken) {
            for (peer, key) in self.nodes[node].registry.screen(from as u32, &mut facts) {
                let (peer, address) = (peer as usize, records::address(&key));
                if !std::mem::replace(&mut self.nodes[node].outbox[peer][address], true) {
                    self.later(node, DISPATCH_MS, Event::Dispatch(peer, address));
                }
            }
        }
        if !facts.instances.is_empty() {
            self.enqueue(node, Command::Merge(facts), Origin::Node);
        }
    }

    pub(super) fn ask(&mut self, node: usize, question: Question) {
        self.later(node, 50, Event::Asked(question));
    }

    /// Lets the peers of `node` answer its question.
    pub(super) fn answer(&mut self, node: usize, question: Question) {
        let (key, registry) = (&question.key, self.nodes[node].registry.clone());
        let named = registry.fact(key).and_then(|known| Some(known.connected_client()?.node as usize));
        let asks_all = !matches!(question.purpose, Purpose::Keeper(Intent::TakeOver(_)))
            || self.breach == Some(Breach::TakeOverAsksAll);
        let (mut holder, mut wait_ms) = (Holder::None, 50);
        for peer in (0..self.nodes.len()).filter(|peer| *peer != node && (asks_all || named == Some(*peer))) {
            if !self.reaches(node, peer) || self.is_deaf(node) || self.is_deaf(peer) {
                wait_ms = 700;
                let may_run = self.nodes[peer].down_until.is_none() && self.breach != Some(Breach::UnansweredMeansFree);
                if may_run && registry.claimants(key).contains(&(peer as u32)) {
                    holder = holder.max(Holder::Unsure);
                }
                if asks_all && self.nodes[peer].keeper.holds(key) {
                    let is_linked = self.is_linked(node, peer);
                    self.oracle.note_lost_question(&self.history, records::address(key), peer, is_linked);
                }
            } else if self.nodes[peer].keeper.holds(key) {
                holder = Holder::Found;
                if matches!(question.purpose, Purpose::Farewell(..) | Purpose::Keeper(Intent::Leave(_))) {
                    let stamp = self.stamp(peer);
                    self.nodes[peer].keeper.note_leave(std::slice::from_ref(key), Some(stamp), self.now_ms);
                }
            }
        }
        self.later(node, wait_ms, Event::Answered(question, holder));
    }

    pub(super) fn conclude(&mut self, node: usize, Question { key, purpose }: Question, holder: Holder) {
        let is_held = holder != Holder::None;
        let keeper = &mut self.nodes[node].keeper;
        match purpose {
            Purpose::Keeper(intent) => {
                if let Some(command) = keeper.answered(key, intent, is_held) {
                    self.enqueue(node, command, Origin::Node);
                }
            }
            // The deregistration fails.
            Purpose::Farewell(..) if holder == Holder::Unsure => {}
            Purpose::Farewell(client, stamp) => match keeper.removal(Vec::from_iter((!is_held).then_some(key))) {
                Some(command) => self.enqueue_stamped(node, command, stamp, Origin::Farewell(client)),
                None => self.history.note_farewell(client, Request { stamp, done_ms: self.now_ms }),
            },
        }
    }
}
