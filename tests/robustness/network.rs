//! Answers the judge's questions about a cluster: which members were in touch, and which must have known of a change.
//!
//! Two members are *in touch* while both run and can store, and each reaches the other, directly or through the third.
//! The time is divided into slices, and a slice only counts as free of a fault if all of it is.

use crate::history::{Fault, History, Span};
use crate::timeline::Timeline;

pub(crate) const SLICE_MS: u64 = 100;
/// Members that have been in touch for this many ms have made up for all lost messages.
pub(crate) const REUNION_MS: u64 = 15_000;
/// While that is true of all members, they have each other's changes within this many ms.
pub(crate) const SPREAD_MS: u64 = 2_000;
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

    fn cover(&self, span: Span) -> bool {
        self.0[((span.to / SLICE_MS) as usize).min(self.0.len() - 1)] <= span.from
    }
}

pub(crate) struct Network<'h> {
    history: &'h History,
    pub(crate) nodes: Vec<Timeline<'h>>,
    /// When the requests of one member have reached another, by sender and receiver.
    ways: Vec<Vec<Streaks>>,
}

impl<'h> Network<'h> {
    pub(crate) fn of(history: &'h History) -> Self {
        let all = || 0..history.nodes.len();
        let nodes: Vec<_> = all().map(|node| Timeline::of(history, node)).collect();
        let works = |node: usize, slice| nodes[node].serves(slice) && !nodes[node].is_full(slice);
        let is_open = |from: usize, to: usize, slice: Span| {
            works(from, slice) && works(to, slice) && !nodes[from].is_cut(to, slice)
        };
        let way = |from: usize, to: usize| {
            Streaks::of(history, |slice| {
                let lately = slice.earlier_by(FINDING_MS);
                let is_noticed = nodes[from].is_cut(to, Span::new(lately.from, lately.from));
                is_open(from, to, slice)
                    || (is_noticed && all().any(|third| is_open(from, third, slice) && is_open(third, to, slice)))
            })
        };
        let ways = all().map(|from| all().map(|to| way(from, to)).collect()).collect();
        Self { history, nodes, ways }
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

    /// Whether two members were in touch throughout this time, and for [`REUNION_MS`] before it.
    pub(crate) fn are_united(&self, one: usize, other: usize, span: Span) -> bool {
        let span = span.earlier_by(REUNION_MS);
        self.ways[one][other].cover(span) && self.ways[other][one].cover(span)
    }

    /// Whether all members were united throughout this time.
    pub(crate) fn is_whole(&self, span: Span) -> bool {
        self.all().all(|one| self.all().all(|other| self.are_united(one, other, span)))
    }

    /// Returns for each member the times in which it must know of a change that `node` has acknowledged in `change`.
    /// `is_copied` says whether a peer had the change by then, and `is_passed_on` whether only a peer may have had it.
    pub(crate) fn knowledge(&self, node: usize, change: Span, is_copied: bool, is_passed_on: bool) -> Vec<Vec<Span>> {
        let mut known = vec![Vec::new(); self.nodes.len()];
        known[node].extend((!is_passed_on).then(|| self.until_loss(node, change.to + 1)));
        for at_ms in (change.to + SPREAD_MS..self.history.end_ms).step_by(SLICE_MS as usize) {
            let now = Span::new(at_ms, at_ms);
            let knows = |times: &[Span], span| times.iter().any(|time| time.contains(span));
            for learner in self.all() {
                let tells = |one: usize| {
                    let lag_ms = if self.is_whole(now) { SPREAD_MS } else { REUNION_MS };
                    knows(&known[one], now.earlier_by(lag_ms)) && self.are_united(one, learner, now)
                };
                if !knows(&known[learner], now) && (self.all().any(tells) || (is_copied && self.is_whole(now))) {
                    known[learner].push(self.until_loss(learner, at_ms));
                }
            }
        }
        known
    }

    fn until_loss(&self, node: usize, from: u64) -> Span {
        let mut faults = self.history.nodes[node].faults.iter();
        let loss = faults.find(|(span, fault)| *fault == Fault::LoseFolder && span.to >= from);
        Span::new(from, loss.map_or(u64::MAX, |(span, _)| span.from))
    }
}
