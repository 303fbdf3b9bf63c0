//! Draws the stories in which the lists of three members change, although nobody wants other members. These events are
//! harmless, so the judge doesn't look at them. Restarts and elections follow each one.

use fastrand::Rng;

use crate::episodes::MEMBERS;
use crate::history::{End, Fault, Group, Spelling};
use crate::schedule::{Planned, pick};

/// After this many ms, the last restart excuses nothing, and any removal has had its time.
const REST_MS: u64 = 18_000;
/// A member has this many ms to start before the next one stops.
const START_MS: u64 = 7_000;
/// A script takes at most this many ms to write a list.
const WRITING_MS: u64 = 5_000;

struct Operator<'r> {
    rng: &'r mut Rng,
    lists: [Group; MEMBERS],
    faults: Vec<Planned>,
}

/// The number of the story chooses the first event in turn, and another one follows.
pub(crate) fn faults(story: u64, rng: &mut Rng) -> Vec<Planned> {
    let events = [Operator::write_wrong_list, Operator::write_slowly, Operator::respell];
    let first = story as usize % events.len();
    let second = (first + rng.usize(1..events.len())) % events.len();
    let mut operator = Operator { rng, lists: [Group::of(0..MEMBERS); MEMBERS], faults: Vec::new() };
    for (event, wait_ms) in [(first, 0), (second, REST_MS)] {
        let begin = operator.faults.len();
        events[event](&mut operator);
        operator.faults[begin].wait_ms += wait_ms;
        let mut wait_ms = REST_MS;
        for node in operator.shuffled() {
            operator.restart(std::mem::replace(&mut wait_ms, START_MS), node);
        }
    }
    operator.faults
}

impl Operator<'_> {
    fn plan(&mut self, wait_ms: u64, node: usize, fault: Fault) {
        self.faults.push(Planned { wait_ms, node, fault });
    }

    fn shuffled(&mut self) -> Vec<usize> {
        let mut nodes = Vec::from_iter(0..MEMBERS);
        self.rng.shuffle(&mut nodes);
        nodes
    }

    fn restart(&mut self, wait_ms: u64, node: usize) {
        let (end, downtime_ms) = (pick(self.rng, &[End::Stop, End::Kill]), pick(self.rng, &[0, 3_000]));
        self.plan(wait_ms, node, Fault::End(end));
        self.plan(downtime_ms, node, Fault::Start);
    }

    /// One list names only its node, or lacks one member, for good.
    fn write_wrong_list(&mut self) {
        let (node, missing) = (self.rng.usize(..MEMBERS), self.rng.usize(..MEMBERS));
        let others = Group::of((0..MEMBERS).filter(|one| *one != missing));
        self.lists[node] = pick(self.rng, &[Group::of([node]), others]);
        self.plan(0, node, Fault::Miswrite(self.lists[node]));
    }

    /// A script empties all lists, and appends one line after the other.
    fn write_slowly(&mut self) {
        let (order, pause_ms) = (self.shuffled(), self.rng.u64(1_000..=WRITING_MS / MEMBERS as u64));
        for lines in 0..=MEMBERS {
            for node in 0..MEMBERS {
                let written = Group::of(order[..lines].iter().copied().filter(|one| self.lists[node].has(*one)));
                self.plan(if lines > 0 && node == 0 { pause_ms } else { 0 }, node, Fault::Miswrite(written));
            }
        }
    }

    /// The lists get other names of the same machines. A member may restart before the others have their new lists.
    fn respell(&mut self) {
        let usual = pick(self.rng, &[Spelling::ShortName, Spelling::FullName]);
        let mut rest_ms = 0;
        for node in self.shuffled() {
            let spelling = pick(self.rng, &[usual, usual, usual, Spelling::ShortName, Spelling::FullName]);
            let wait_ms = pick(self.rng, &[0, 1_000, 5_000]);
            self.plan(wait_ms.max(std::mem::take(&mut rest_ms)), node, Fault::Respell(spelling));
            if self.rng.u8(..4) == 0 {
                self.restart(0, node);
                rest_ms = START_MS;
            }
        }
    }
}
