//! Draws the stories in which an operator edits the list of members, on one machine after the other and in any order.

use fastrand::Rng;

use crate::episodes::{self, MEMBERS};
use crate::history::{End, Fault, Group};
use crate::schedule::{Planned, pick};

/// The members and the spare machines.
pub(crate) const MACHINES: usize = 5;
/// After this many ms, a cluster has to be sound again.
const REST_MS: u64 = 20_000;

struct Operator<'r> {
    rng: &'r mut Rng,
    members: Group,
    faults: Vec<Planned>,
}

/// Every third story begins with a repair.
pub(crate) fn faults(seed: u64, rng: &mut Rng) -> Vec<Planned> {
    let mut operator = Operator { rng, members: Group::of(0..MEMBERS), faults: Vec::new() };
    if seed.is_multiple_of(3) {
        operator.repair();
    } else {
        operator.edit();
    }
    if operator.rng.u8(..3) == 0 {
        operator.replace_all();
    }
    operator.edit();
    operator.faults
}

impl Operator<'_> {
    fn plan(&mut self, wait_ms: u64, node: usize, fault: Fault) {
        self.faults.push(Planned { wait_ms, node, fault });
    }

    fn plan_later(&mut self, node: usize, fault: Fault) {
        let wait_ms = pick(self.rng, &[0, 0, 1_000, 5_000, REST_MS]);
        self.plan(wait_ms, node, fault);
    }

    fn shuffled(&mut self, group: Group) -> Vec<usize> {
        let mut nodes: Vec<_> = group.nodes().collect();
        self.rng.shuffle(&mut nodes);
        nodes
    }

    fn runs(&self, node: usize) -> bool {
        let last =
            self.faults.iter().rfind(|one| one.node == node && matches!(one.fault, Fault::Start | Fault::End(_)));
        last.map_or(node < MEMBERS, |one| one.fault == Fault::Start)
    }

    /// Waits for the new members, and stops some of the other nodes.
    fn settle(&mut self, members: Group) {
        self.members = members;
        self.plan(0, members.nodes().next().expect("a member"), Fault::Settled(members));
        let mut wait_ms = REST_MS;
        for node in (0..MACHINES).filter(|node| !members.has(*node)) {
            if self.runs(node) && self.rng.bool() {
                self.plan(std::mem::take(&mut wait_ms), node, Fault::End(End::Stop));
            }
        }
        self.plan(wait_ms, members.nodes().next().expect("a member"), Fault::Settled(members));
    }

    /// Grows or shrinks the cluster, or replaces members. One member may be dead, or have a fault in between.
    fn edit(&mut self) {
        let old = self.members;
        let groups = (1..1 << MACHINES).map(Group).filter(|new| *new != old && new.0 & old.0 != 0);
        let new = pick(self.rng, &groups.collect::<Vec<_>>());
        let trouble = if old.size() >= MEMBERS { self.rng.u8(..3) } else { 0 };
        if let Some(dead) = old.nodes().find(|node| trouble == 1 && !new.has(*node)) {
            self.plan(0, dead, Fault::End(End::Kill));
        }
        let first = self.faults.len();
        for node in self.shuffled(Group(old.0 | new.0)) {
            self.plan_later(node, Fault::List(new));
            if new.has(node) && !self.runs(node) {
                self.plan(0, node, Fault::Start);
            }
        }
        if trouble == 2 {
            let members = self.shuffled(old);
            let mut at = first;
            for planned in episodes::short_one(&members, self.rng) {
                at = self.rng.usize(at..=self.faults.len());
                self.faults.insert(at, planned);
                at += 1;
            }
        }
        self.settle(new);
    }

    /// Writes a list that names no member, and takes it back.
    fn replace_all(&mut self) {
        let others = Group::of((0..MACHINES).filter(|node| !self.members.has(*node)));
        for (list, mut wait_ms) in [(others, 0), (self.members, REST_MS / 2)].into_iter().filter(|_| others.size() > 0)
        {
            for node in self.shuffled(self.members) {
                self.plan(std::mem::take(&mut wait_ms), node, Fault::List(list));
            }
        }
    }

    /// Loses the majority, and lets the third member go on alone. The others return if it lists them, and may otherwise.
    fn repair(&mut self) {
        let nodes = self.shuffled(self.members);
        let (survivor, lost) = (nodes[0], &nodes[1..]);
        let new = Group::of(nodes[..pick(self.rng, &[1, 1, 2, 3])].iter().copied());
        let end = Fault::End(pick(self.rng, &[End::Kill, End::PowerCut]));
        self.plan(REST_MS / 2, lost[0], end);
        self.plan_later(lost[1], end);
        self.plan_later(survivor, Fault::End(End::Stop));
        for fault in [Fault::GoOnAlone, Fault::List(new), Fault::Start] {
            self.plan(0, survivor, fault);
        }
        for node in lost {
            if new.has(*node) && self.rng.u8(..3) == 0 {
                self.plan(0, *node, Fault::LoseFolder);
            }
            if new.has(*node) {
                self.plan(0, *node, Fault::List(new));
            }
            if new.has(*node) || self.rng.u8(..4) > 0 {
                self.plan_later(*node, Fault::Start);
            }
        }
        self.settle(new);
    }
}
