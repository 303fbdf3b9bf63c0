//! Carries messages between the nodes: copies of instances, and the question whether a peer holds an instance.

use nacre::api::instances::keeper::Intent;
use nacre::model::InstanceKey;
use nacre::model::clock::Now;
use nacre::model::command::{Command, Facts};
use nacre::model::fact::{Fact, Stamp};

use super::history::Request;
use super::node::Origin;
use super::oracle::Links;
use super::world::{Event, World};

/// The longest time that a copy of an instance travels.
const DELAY_MS: u64 = 200;
/// Nodes compare their data at this interval, and when they get in touch again.
const COMPARE_MS: u64 = 5_000;
/// Nodes find out at this interval which peers they reach.
const CONTACT_MS: u64 = 2_000;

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
        let mut links = Links { count, ..Links::default() };
        for from in 0..count {
            if now_ms.is_multiple_of(CONTACT_MS) && self.nodes[from].serves(now_ms) {
                let peers = (0..count).filter(|to| *to != from).map(|to| (to as u32, self.is_linked(from, to)));
                self.nodes[from].contacts.peers = peers.collect();
            }
            let one = &self.nodes[from];
            links.works[from][from] = one.serves(now_ms) && now_ms >= one.disk_stalls_until;
            links.has_stall |= one.down_until.is_none() && !links.works[from][from];
        }
        for from in 0..count {
            for to in 0..count {
                if self.reaches(from, to) {
                    links.works[from][to] = links.works[from][from] && links.works[to][to];
                    let is_new = links.works[from][to] && !self.oracle.links.works[from][to];
                    if is_new || now_ms.is_multiple_of(COMPARE_MS) {
                        self.compare(from, to);
                    }
                }
            }
        }
        self.oracle.observe_links(links, now_ms);
    }

    fn fact(&self, node: usize, key: &InstanceKey) -> Option<Fact> {
        self.nodes[node].registry.known(key, Now { awake_ms: self.now_ms, cluster_us: 0, wall_ms: 0 })
    }

    /// Returns the copy of `node` as its peers receive it.
    fn sent(&self, node: usize, key: &InstanceKey) -> Option<Fact> {
        let mut fact = self.fact(node, key)?;
        fact.note_sender(node as u32);
        Some(fact)
    }

    fn compare(&mut self, from: usize, to: usize) {
        let differs = |fact: &Fact| {
            let theirs = self.nodes[to].registry.fact(&fact.key);
            theirs.is_none_or(|theirs| theirs.version != fact.instance.version || theirs != fact.instance)
        };
        let facts = self.keys.iter().filter_map(|key| self.sent(from, key)).filter(differs).collect();
        self.later(to, DELAY_MS, Event::Facts(None, facts));
    }

    pub(super) fn replicate(&mut self, from: usize, key: &InstanceKey) {
        for to in 0..self.nodes.len() {
            if self.reaches(from, to) {
                self.later(to, DELAY_MS, Event::Facts(Some(from), Vec::from_iter(self.sent(from, key))));
            }
        }
    }

    pub(super) fn receive(&mut self, node: usize, from: Option<usize>, instances: Vec<Fact>) {
        if let Some(from) = from.filter(|from| self.is_linked(node, *from)) {
            let later = |theirs: &Fact| self.sent(node, &theirs.key).filter(|mine| mine.is_later_than(theirs));
            let answer: Vec<_> = instances.iter().filter_map(later).collect();
            if !answer.is_empty() {
                self.later(from, DELAY_MS, Event::Facts(None, answer));
            }
        }
        if !instances.is_empty() {
            self.enqueue(node, Command::Merge(Facts { services: Vec::new(), instances }), Origin::Node);
        }
    }

    pub(super) fn ask(&mut self, node: usize, question: Question) {
        self.later(node, 50, Event::Asked(question));
    }

    /// Lets the peers of `node` answer its question.
    pub(super) fn answer(&mut self, node: usize, question: Question) {
        let (mut is_held, mut wait_ms) = (false, 50);
        for peer in (0..self.nodes.len()).filter(|peer| *peer != node) {
            if !self.reaches(node, peer) {
                wait_ms = 700;
            } else if self.nodes[peer].keeper.holds(&question.key) {
                is_held = true;
                if matches!(question.purpose, Purpose::Farewell(..) | Purpose::Keeper(Intent::Leave(_))) {
                    self.nodes[peer].keeper.note_leave(std::slice::from_ref(&question.key), self.now_ms);
                }
            }
        }
        self.later(node, wait_ms, Event::Answered(question, is_held));
    }

    pub(super) fn conclude(&mut self, node: usize, Question { key, purpose }: Question, is_held: bool) {
        let keeper = &mut self.nodes[node].keeper;
        match purpose {
            Purpose::Keeper(intent) => {
                if let Some(command) = keeper.answered(key, intent, is_held) {
                    self.enqueue(node, command, Origin::Node);
                }
            }
            Purpose::Farewell(client, stamp) => match keeper.removal(Vec::from_iter((!is_held).then_some(key))) {
                Some(command) => self.enqueue_stamped(node, command, stamp, Origin::Farewell(client)),
                None => self.history.note_farewell(client, Request { stamp, done_ms: self.now_ms }),
            },
        }
    }
}
