//! Answers the judge's questions about a cluster: which members were in touch, which were sound, and which must have known
//! of a change.
//!
//! Two members are *in touch* while both run and can store, and each reaches the other, directly or through a third.
//! A fault only excuses the member that has it. The time is divided into slices, and a slice only counts as free of a fault
//! if all of it is.

use crate::history::{Complaint, Fault, Group, History, Span};
use crate::roster::Roster;
use crate::timeline::Timeline;

pub(crate) const SLICE_MS: u64 = 100;
/// Members that have been in touch for this many ms have made up for all lost messages.
pub(crate) const REUNION_MS: u64 = 15_000;
/// From then on, they have each other's changes within this many ms.
pub(crate) const SPREAD_MS: u64 = 2_000;
/// A member that was unfit is fit within this many ms after its last fault.
const FIT_MS: u64 = 50_000;
/// Members find a way that has opened within this many ms.
const FINDING_MS: u64 = 8_000;

/// For each slice, since when something has held without a break. The cluster has settled before the first fault, so
/// whatever holds then counts as having always held.
struct Streaks(Vec<u64>);

impl Streaks {
    fn of(history: &History, holds: impl Fn(Span) -> bool) -> Self {
        let mut since_ms = 0;
        let slices = (0..history.end_ms).step_by(SLICE_MS as usize).map(|from| {
            let slice = Span::new(from, from + SLICE_MS);
            if from >= history.begin_ms && slice.to < history.end_ms && !holds(slice) {
                since_ms = slice.to;
            }
            since_ms
        });
        Self(slices.collect())
    }

    fn since_ms(&self, at_ms: u64) -> u64 {
        self.0[((at_ms / SLICE_MS) as usize).min(self.0.len() - 1)]
    }

    fn cover(&self, span: Span) -> bool {
        self.since_ms(span.to) <= span.from
    }
}

pub(crate) struct Network<'h> {
    history: &'h History,
    pub(crate) nodes: Vec<Timeline<'h>>,
    /// When the requests of one member have reached another, by sender and receiver.
    ways: Vec<Vec<Streaks>>,
    pub(crate) roster: Roster,
    /// When each member was in touch with a majority.
    majorities: Vec<Streaks>,
    /// When nothing has begun that the members have to notice.
    quiet: Streaks,
}

impl<'h> Network<'h> {
    pub(crate) fn of(history: &'h History) -> Self {
        let all = || 0..history.nodes.len();
        let nodes: Vec<_> = all().map(|node| Timeline::of(history, node)).collect();
        let roster = Roster::of(history);
        let works = |node: usize, slice| nodes[node].serves(slice) && !nodes[node].is_full(slice);
        let is_open = |from: usize, to: usize, slice: Span| {
            works(from, slice) && works(to, slice) && !nodes[from].is_cut(to, slice)
        };
        let has_way = |from: usize, to: usize, slice: Span| {
            let lately = slice.earlier_by(FINDING_MS);
            let is_noticed = nodes[from].is_cut(to, Span::new(lately.from, lately.from));
            let mut thirds = roster.members(slice.to).nodes();
            is_open(from, to, slice)
                || (is_noticed && thirds.any(|third| is_open(from, third, slice) && is_open(third, to, slice)))
        };
        let way = |from: usize, to: usize| {
            let are_members = |slice: Span| [from, to].into_iter().all(|one| roster.members(slice.to).has(one));
            Streaks::of(history, |slice| are_members(slice) && has_way(from, to, slice))
        };
        let has_majority = |node: usize, slice: Span| {
            let [old, new] = roster.sides(slice.to);
            // A new member only votes once it has run.
            let has_run =
                |one: &usize| old.has(*one) || !nodes[*one].is_down(Span::new(roster.begin_ms(slice.to), slice.to));
            let voters = roster.candidates(slice).nodes().filter(has_run);
            let missing = voters.filter(|one| !has_way(node, *one, slice) || !has_way(*one, node, slice)).count();
            roster.members(slice.to).has(node) && works(node, slice) && missing * 2 < old.size().min(new.size())
        };
        let disturbs = |node: usize, (span, fault): &(Span, Fault)| match fault {
            Fault::End(_) | Fault::Pause | Fault::FillDisk | Fault::Cut(_) => roster.candidates(*span).has(node),
            Fault::Settled(_) => false,
            // During an edit, any step may let the leader leave.
            _ => roster.is_edited(span.to),
        };
        let faults = all().flat_map(|node| history.nodes[node].faults.iter().filter(move |one| disturbs(node, one)));
        let disturbances: Vec<Span> = faults.map(|(span, _)| *span).collect();
        let quiet = Streaks::of(history, |slice| !disturbances.iter().any(|span| span.touches(slice)));
        let ways = all().map(|from| all().map(|to| way(from, to)).collect()).collect();
        let majorities = all().map(|node| Streaks::of(history, |slice| has_majority(node, slice))).collect();
        Self { history, nodes, ways, roster, majorities, quiet }
    }

    pub(crate) fn all(&self) -> std::ops::Range<usize> {
        0..self.nodes.len()
    }

    pub(crate) fn is_cluster(&self) -> bool {
        self.nodes.len() > 1
    }

    /// Whether all that `from` has sent to `to` in this time must have arrived.
    pub(crate) fn reaches(&self, from: usize, to: usize, span: Span) -> bool {
        self.ways[from][to].cover(span.earlier_by(FINDING_MS))
    }

    /// Whether these members were in touch with each other throughout this time, and for [`REUNION_MS`] before it.
    pub(crate) fn are_united(&self, members: Group, span: Span) -> bool {
        members.nodes().all(|one| members.nodes().all(|other| self.ways[one][other].cover(span.earlier_by(REUNION_MS))))
    }

    /// Whether all nodes that may have been members were united. Only a node's own faults may ask for that much.
    pub(crate) fn lacks_nobody(&self, span: Span) -> bool {
        self.are_united(self.roster.candidates(span.earlier_by(REUNION_MS)), span)
    }

    /// Whether a member may have run apart from the others, and so have passed on what is outdated.
    pub(crate) fn has_stray(&self, span: Span) -> bool {
        let lately = span.earlier_by(REUNION_MS);
        let running = self.roster.candidates(lately).nodes().filter(|node| !self.nodes[*node].is_down(lately));
        !self.are_united(Group::of(running), span)
    }

    /// Whether a member was in touch with a majority throughout this time, and for [`REUNION_MS`] before it.
    pub(crate) fn keeps_majority(&self, node: usize, span: Span) -> bool {
        self.majorities[node].cover(span.earlier_by(REUNION_MS))
    }

    /// Like [`keeps_majority`](Self::keeps_majority), and the member has had that long to notice the faults of its peers.
    pub(crate) fn has_majority(&self, node: usize, span: Span) -> bool {
        let lately = span.earlier_by(REUNION_MS);
        // A leader of 0.5.0 stays the leader when nobody can reach it.
        let is_harmless = |old: usize| self.nodes[old].is_down(lately) || self.are_united(Group::of([node, old]), span);
        self.keeps_majority(node, span) && self.quiet.cover(lately) && self.history.old_member.is_none_or(is_harmless)
    }

    /// Whether a node has to answer every request, and to accept valid changes unless its disk is full.
    pub(crate) fn is_sound(&self, node: usize, span: Span) -> bool {
        if !self.is_cluster() {
            return self.nodes[node].serves(span);
        }
        let back_ms = self.majorities[node].since_ms(span.to);
        let shows_unfit = |(at, complaint): &(Span, Complaint)| {
            matches!(complaint, Complaint::NotReady(_) | Complaint::RefusedRead(_))
                && (back_ms..back_ms + REUNION_MS).contains(&at.to)
        };
        let may_be_unfit =
            || span.from < back_ms + FIT_MS && self.history.nodes[node].complaints.iter().any(shows_unfit);
        self.nodes[node].serves(span) && self.has_majority(node, span) && (back_ms == 0 || !may_be_unfit())
    }

    /// Whether a node has had the time to learn from a member that the cluster has gone on without it.
    pub(crate) fn is_left_behind(&self, node: usize, span: Span) -> bool {
        let lately = span.earlier_by(REUNION_MS);
        let tells = |member: usize| self.majorities[member].cover(lately) && !self.nodes[node].is_cut(member, lately);
        !self.roster.candidates(lately).has(node) && self.nodes[node].serves(lately) && self.all().any(tells)
    }

    /// Returns for each member the times in which it must know of a change that `node` has acknowledged in `change`.
    /// `is_passed_on` says whether only a peer may have had it.
    pub(crate) fn knowledge(&self, node: usize, change: Span, copies: Copies, is_passed_on: bool) -> Vec<Vec<Span>> {
        let mut known = vec![Vec::new(); self.nodes.len()];
        known[node].extend((!is_passed_on).then(|| self.until_loss(node, change.to + 1)));
        let repaired_ms = self.all().filter_map(|one| self.repair(one, change.from)).min().unwrap_or(u64::MAX);
        let mut learners: Vec<_> = self.all().map(|one| (one, self.roster.gone_from(one))).collect();
        for at_ms in (change.to + SPREAD_MS..self.history.end_ms).step_by(SLICE_MS as usize) {
            let now = Span::new(at_ms, at_ms);
            let knows = |times: &[Span], span| times.iter().any(|time| time.contains(span));
            learners
                .retain(|(one, gone_ms)| at_ms < *gone_ms && known[*one].last().is_none_or(|time| time.to < u64::MAX));
            if learners.is_empty() {
                break;
            }
            for (learner, _) in learners.iter().copied() {
                let tells = |one: usize| {
                    let is_prompt = || (one == node && self.has_majority(one, now)) || !self.has_stray(now);
                    self.are_united(Group::of([one, learner]), now)
                        && knows(&known[one], now.earlier_by(if is_prompt() { SPREAD_MS } else { REUNION_MS }))
                };
                let is_copied = || match copies {
                    _ if at_ms >= repaired_ms => false,
                    Copies::Agreed if self.has_majority(learner, now) => true,
                    Copies::Agreed | Copies::AtPeer => {
                        self.roster.members(at_ms).has(learner) && self.lacks_nobody(now)
                    }
                    Copies::None => false,
                };
                // The first list of a new member is complete.
                let is_inherited = || {
                    self.nodes[learner].is_down(Span::new(0, at_ms))
                        && self.roster.sides(at_ms)[0].nodes().all(|one| knows(&known[one], now))
                };
                if !knows(&known[learner], now) && (self.all().any(tells) || is_copied() || is_inherited()) {
                    known[learner].push(self.until_loss(learner, at_ms));
                }
            }
        }
        known
    }

    /// Returns when a node has gone on alone, if it has from this time on.
    fn repair(&self, node: usize, from: u64) -> Option<u64> {
        let mut faults = self.history.nodes[node].faults.iter();
        faults.find(|(span, fault)| *fault == Fault::GoOnAlone && span.to >= from).map(|(span, _)| span.from)
    }

    /// Returns the time until the node loses its folder, or another one goes on alone.
    fn until_loss(&self, node: usize, from: u64) -> Span {
        let mut faults = self.history.nodes[node].faults.iter();
        let loss = faults.find(|(span, fault)| *fault == Fault::LoseFolder && span.to >= from);
        let repairs = self.all().filter(|other| *other != node).filter_map(|other| self.repair(other, from));
        Span::new(from, repairs.chain(loss.map(|(span, _)| span.from)).min().unwrap_or(u64::MAX))
    }
}

/// Who else had a change when it was acknowledged.
#[derive(Clone, Copy)]
pub(crate) enum Copies {
    None,
    AtPeer,
    /// A majority of the Raft group had it.
    Agreed,
}
