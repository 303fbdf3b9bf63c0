//! Answers the judge's questions about the faults of one node: when it ran, when it could write, and what it may have lost.
//!
//! A fault takes effect at some moment of its span. Each answer takes the moment that favours the node.

use crate::history::{Durability, End, Fault, History, MAX_DOWNTIME_MS, Span};
use crate::schedule::{HEARD_MS, OUTAGE_MS};
use crate::writers::REMOTE_PERIOD_MS;

/// A node that has crashed may have run for this many ms after its last sign of life on the disk.
pub(crate) const UNNOTED_MS: u64 = MAX_DOWNTIME_MS / 5;
/// The windows that the durability modes `interval` and `written` may lose.
const INTERVAL_MS: u64 = 100;
const WRITTEN_MS: u64 = 1_000;
/// A node notices within this many ms that its disk has room again.
const RECOVERY_MS: u64 = 3_000;
/// A node that has woken up notes its time within this many ms.
const TICK_MS: u64 = 100;
/// A node can't tell this many ms of a pause from a busy machine, so they count towards a timeout.
const UNNOTICED_MS: u64 = 500;
/// A node is isolated after this many ms without a request from another machine, at the earliest.
const QUIET_MS: u64 = 10_000;
/// A harmless event excuses nothing once it has been over for this many ms.
pub(crate) const HEALING_MS: u64 = 5_000;
/// libfaketime shows a step of the clock within this many ms.
const CLOCK_LAG_MS: u64 = 2_000;

pub(crate) struct Timeline<'h> {
    durability: Durability,
    slack_ms: u64,
    faults: &'h [(Span, Fault)],
    /// The life of each process, from its launch to its end.
    runs: Vec<Span>,
    pauses: Vec<Span>,
    /// The times in which the node was serving for certain, and was not paused.
    awake: Vec<Span>,
    /// The times in which a full disk or a lost file may have kept the node from writing.
    full: Vec<Span>,
    /// The part of `awake` that is not in `full`.
    writable: Vec<Span>,
    /// For each member, the times in which the way to it may have been cut.
    cuts: Vec<Vec<Span>>,
    /// The times in which the other machines may have rejected its connections.
    rejections: Vec<Span>,
}

/// Returns how many ms of `spans` lie `within` a time.
fn overlap_ms(spans: &[Span], within: Span) -> u64 {
    spans.iter().map(|span| span.to.min(within.to).saturating_sub(span.from.max(within.from))).sum()
}

/// Returns the time from which `ms` of the sorted `spans` have passed until `to`, or 0 if they are too short.
fn rewind(spans: &[Span], to: u64, mut ms: u64) -> u64 {
    for span in spans.iter().rev().filter(|span| span.from < to) {
        let end = span.to.min(to);
        if end - span.from >= ms {
            return end - ms;
        }
        ms -= end - span.from;
    }
    0
}

fn without(mut spans: Vec<Span>, holes: &[Span]) -> Vec<Span> {
    for hole in holes {
        let sides =
            |span: Span| [Span::new(span.from, span.to.min(hole.from)), Span::new(span.from.max(hole.to), span.to)];
        spans = spans.into_iter().flat_map(sides).filter(|span| span.from < span.to).collect();
    }
    spans
}

fn is_launch(fault: Fault) -> bool {
    matches!(fault, Fault::Start | Fault::FailedStart(_))
}

/// Pairs each fault that `opens` a state with the next one that `closes` it, or with the end of the run.
fn pairs(
    history: &History,
    node: usize,
    opens: impl Fn(Fault) -> bool,
    closes: impl Fn(Fault) -> bool,
) -> impl Iterator<Item = (Span, Span)> {
    let faults = &history.nodes[node].faults;
    let openings = faults.iter().enumerate().filter(move |(_, (_, fault))| opens(*fault));
    openings.map(move |(at, (first, _))| {
        let closing = faults[at..].iter().find(|(_, fault)| closes(*fault));
        (*first, closing.map_or(Span::new(history.end_ms, history.end_ms), |(last, _)| *last))
    })
}

impl<'h> Timeline<'h> {
    pub(crate) fn of(history: &'h History, node: usize) -> Self {
        let outer = |(first, last): (Span, Span)| Span::new(first.from, last.to);
        let inner = |(first, last): (Span, Span)| Span::new(first.to, last.from);
        let is_end = |fault| matches!(fault, Fault::End(_));
        let runs = pairs(history, node, is_launch, is_end).map(outer).collect();
        let serving = pairs(history, node, |fault| fault == Fault::Start, is_end).map(inner).collect();
        let pauses = || {
            pairs(history, node, |fault| fault == Fault::Pause, |fault| matches!(fault, Fault::Resume | Fault::End(_)))
        };
        let awake = without(serving, &pauses().map(outer).collect::<Vec<_>>());
        let recovered = |full: Span| {
            let is_over = |to: &u64| overlap_ms(&awake, Span::new(full.to, *to)) >= RECOVERY_MS;
            Span::new(full.from, (full.to..history.end_ms).step_by(10).find(is_over).unwrap_or(history.end_ms))
        };
        let mut full: Vec<_> = pairs(history, node, |fault| fault == Fault::FillDisk, |fault| fault == Fault::FreeDisk)
            .map(outer)
            .map(recovered)
            .collect();
        full.extend(
            history.nodes[node].faults.iter().filter(|(_, fault)| *fault == Fault::LoseFile).map(|(span, _)| *span),
        );
        let writable = without(awake.clone(), &full);
        let cuts_to =
            |to| pairs(history, node, move |fault| fault == Fault::Cut(to), move |fault| fault == Fault::Mend(to));
        let cuts = (0..history.nodes.len()).map(|to| cuts_to(to).map(outer).collect()).collect();
        let rejections = pairs(history, node, |fault| fault == Fault::Reject, |fault| fault == Fault::Admit);
        Self {
            durability: history.durability,
            slack_ms: history.slack_ms,
            faults: &history.nodes[node].faults,
            runs,
            pauses: pauses().map(inner).collect(),
            awake,
            full,
            writable,
            cuts,
            rejections: rejections.map(outer).collect(),
        }
    }

    pub(crate) fn is_cut(&self, to: usize, span: Span) -> bool {
        self.cuts[to].iter().any(|cut| cut.touches(span))
    }

    /// Returns the parts of a time in which the node was not paused for certain.
    pub(crate) fn unpaused(&self, within: Span) -> Vec<Span> {
        without(vec![within], &self.pauses)
    }

    pub(crate) fn is_paused(&self, span: Span) -> bool {
        self.pauses.iter().any(|pause| pause.touches(span))
    }

    /// Returns when the process that ran at `from` has been awake for `awake_ms` more, or has ended.
    pub(crate) fn on_from(&self, from: u64, awake_ms: u64) -> u64 {
        let end_ms = self.run_at(from).to;
        (from + awake_ms..end_ms)
            .step_by(100)
            .find(|to| self.awake_ms(Span::new(from, *to)) >= awake_ms)
            .unwrap_or(end_ms)
    }

    pub(crate) fn awake_ms(&self, within: Span) -> u64 {
        overlap_ms(&self.awake, within)
    }

    pub(crate) fn writable_ms(&self, within: Span) -> u64 {
        overlap_ms(&self.writable, within)
    }

    /// Whether the node was serving throughout this time.
    pub(crate) fn serves(&self, span: Span) -> bool {
        self.awake.iter().any(|awake| awake.from <= span.from && span.to < awake.to)
    }

    pub(crate) fn is_full(&self, span: Span) -> bool {
        self.full.iter().any(|full| full.touches(span))
    }

    /// Returns the life of the process that was the latest one at `at_ms`, or else of the first one.
    pub(crate) fn run_at(&self, at_ms: u64) -> Span {
        *self.runs.iter().rfind(|run| run.from <= at_ms).or(self.runs.first()).expect("a start")
    }

    /// Returns the lives of the processes that were the latest ones at some time in `span`.
    pub(crate) fn runs_in(&self, span: Span) -> impl Iterator<Item = &Span> {
        let launches = self.run_at(span.from).from..=self.run_at(span.to).from;
        self.runs.iter().filter(move |run| launches.contains(&run.from))
    }

    /// Returns the time from which the node has been awake for `awake_ms` until `to`, or the launch of its process.
    pub(crate) fn back_from(&self, to: u64, awake_ms: u64) -> u64 {
        rewind(&self.awake, to, awake_ms).max(self.run_at(to).from)
    }

    /// Whether the node must have noticed the `outage` of its network, and this time lies within its isolation. A restart
    /// that comes before any timeout lets the isolation begin later.
    pub(crate) fn is_isolated(&self, outage: Span, silence: Span) -> bool {
        let heard = Span::new(outage.from.saturating_sub(HEARD_MS), outage.to);
        let is_restart =
            |(span, fault): &&(Span, Fault)| *fault == Fault::Start && span.touches(Span::new(outage.to, silence.to));
        let begin = self.faults.iter().rfind(is_restart).map_or(outage, |(start, _)| *start);
        let undisturbed = Span::new(heard.from, if begin == outage { begin.from } else { begin.to } + OUTAGE_MS);
        let disturbs = |(span, fault): &(Span, Fault)| match fault {
            Fault::Unplug | Fault::Plug | Fault::PowerOn | Fault::LinkUp => {
                span.touches(undisturbed) && !span.touches(outage)
            }
            _ => false,
        };
        let isolation = Span::new(heard.from, (begin.from + QUIET_MS + MAX_DOWNTIME_MS) - self.slack_ms);
        isolation.contains(silence)
            && begin.from < outage.from + QUIET_MS
            && self.serves(heard)
            && self.serves(Span::new(begin.to.min(silence.to), silence.to))
            && !self.is_full(heard)
            && !self.faults.iter().any(disturbs)
    }

    /// Returns from when on the node's connections are not rejected, at `at_ms` or later.
    pub(crate) fn admitted_from(&self, at_ms: u64) -> u64 {
        self.rejections.iter().find(|span| span.touches(Span::new(at_ms, at_ms))).map_or(at_ms, |span| span.to)
    }

    /// Returns by when the node must have made up for a harmless event that has ended at `end_ms`.
    pub(crate) fn healed_by(&self, end_ms: u64) -> u64 {
        let able = without(self.awake.clone(), &self.rejections);
        let mut left_ms = HEALING_MS + self.slack_ms;
        for span in able.iter().filter(|span| span.to > end_ms) {
            let from = span.from.max(end_ms);
            if span.to - from >= left_ms {
                return from + left_ms;
            }
            left_ms -= span.to - from;
        }
        u64::MAX
    }

    /// Returns from when the node has to count a silence that it judges at `at_ms`. That is its start, or the first
    /// request after an outage of its network.
    pub(crate) fn counts_from(&self, at_ms: u64) -> u64 {
        let plug = self.faults.iter().rfind(|(span, fault)| *fault == Fault::Plug && span.from <= at_ms);
        let heard_ms = plug.map_or(0, |(span, _)| self.on_from(span.to, 2 * REMOTE_PERIOD_MS + self.slack_ms));
        self.run_at(at_ms).from.max(heard_ms.min(at_ms))
    }

    /// Returns for how many ms an outage of the node's network may have kept it from ending a silence in this time.
    pub(crate) fn isolated_ms(&self, silence: Span) -> u64 {
        let has =
            |wanted, until_ms| self.faults.iter().rfind(|(span, fault)| *fault == wanted && span.from <= until_ms);
        let is_over = |unplug: &Span| has(Fault::Plug, silence.from).is_some_and(|(plug, _)| plug.from > unplug.from);
        let outage = has(Fault::Unplug, silence.to).filter(|(unplug, _)| !is_over(unplug));
        // The node waits for the rest of the quiet, and a second for its probes.
        outage.map_or(0, |_| QUIET_MS / 2 + 1_000 + MAX_DOWNTIME_MS)
    }

    /// Whether one process may have run for `timeout_ms` within this time.
    pub(crate) fn may_time_out(&self, silence: Span, timeout_ms: u64) -> bool {
        self.runs.iter().filter(|run| run.touches(silence)).any(|run| {
            let both = Span::new(run.from.max(silence.from), run.to.min(silence.to));
            let noticed = |pause: &Span| overlap_ms(&[*pause], both).saturating_sub(UNNOTICED_MS);
            let paused_ms: u64 = self.pauses.iter().map(noticed).sum();
            both.to.saturating_sub(both.from) - paused_ms + self.slack_ms >= timeout_ms
        })
    }

    /// Whether the durability mode allows the loss of a change that was acknowledged in `change`, up to `until_ms`.
    pub(crate) fn may_lose(&self, change: Span, until_ms: u64) -> bool {
        let is_within =
            |window_ms: u64, fault: Span| self.awake_ms(Span::new(change.to, fault.from)) < window_ms + self.slack_ms;
        // With `interval`, a change stays in memory if the disk fills up within its window.
        let mut is_stuck = false;
        let since = Span::new(change.from.saturating_sub(INTERVAL_MS), until_ms);
        for (span, fault) in self.faults.iter().filter(|(span, _)| span.touches(since)) {
            is_stuck |= *fault == Fault::FillDisk && is_within(INTERVAL_MS, *span);
            let is_lost = match (self.durability, fault) {
                _ if span.to < change.from => false,
                (Durability::Written, Fault::End(End::PowerCut)) => is_within(WRITTEN_MS, *span),
                (Durability::Interval, Fault::End(_)) if is_stuck => {
                    self.writable_ms(Span::new(change.to, span.from)) < INTERVAL_MS + self.slack_ms
                }
                (Durability::Interval, Fault::End(end)) => *end != End::Stop && is_within(INTERVAL_MS, *span),
                _ => false,
            };
            if is_lost {
                return true;
            }
        }
        false
    }

    /// Returns the time from which the node has been able to write for `writable_ms` until `to`, in whichever process.
    pub(crate) fn stored_until(&self, to: u64, writable_ms: u64) -> u64 {
        rewind(&self.writable, to, writable_ms)
    }

    /// Whether no process of the node ran in this time.
    pub(crate) fn is_down(&self, span: Span) -> bool {
        !self.runs.iter().any(|run| run.touches(span))
    }

    /// Whether nothing wrote to the node's files in this time. A blocked start never serves, but it may compact the log.
    pub(crate) fn is_at_rest(&self, span: Span) -> bool {
        self.is_down(span)
            && !self.faults.iter().any(|(start, fault)| *fault == Fault::BlockedStart && start.touches(span))
    }

    /// Whether the node's clock has shown a long time from a sign of life at `earlier_ms` or before, to `later_ms`.
    pub(crate) fn is_long_ago(&self, earlier_ms: u64, later_ms: u64) -> bool {
        let unseen = Span::new(rewind(&self.awake, earlier_ms, UNNOTED_MS + CLOCK_LAG_MS), later_ms);
        later_ms > earlier_ms + MAX_DOWNTIME_MS + UNNOTED_MS && !self.goes_back(unseen)
    }

    /// Whether the node's clock was set back in this time.
    pub(crate) fn goes_back(&self, within: Span) -> bool {
        self.faults.iter().any(|(span, fault)| matches!(fault, Fault::Clock(..0)) && span.touches(within))
    }

    /// Whether the process that ran at `at_ms` has certainly begun after a long downtime.
    pub(crate) fn follows_long_downtime(&self, at_ms: u64) -> bool {
        let launch = self.run_at(at_ms).from;
        let previous = self.runs.iter().rfind(|run| run.from < launch);
        previous.is_some_and(|run| self.is_long_ago(run.to, launch))
    }

    /// Whether a process was launched `within` this time after a downtime that its clock may show as a long one.
    pub(crate) fn has_long_downtime(&self, within: Span) -> bool {
        let starts = self.faults.iter().filter(|(_, fault)| is_launch(*fault));
        starts.filter(|(start, _)| start.from > within.from && start.from <= within.to).any(|(start, _)| {
            // A process that is killed in a pause, or just after it, has had no chance to note its end.
            let earlier = self.awake.iter().rfind(|awake| awake.from < start.from);
            let Some(ended_ms) = earlier.map(|awake| awake.to) else { return false };
            let stop =
                self.faults.iter().rfind(|(span, fault)| *fault == Fault::End(End::Stop) && span.from < start.from);
            let noted_ms =
                self.back_from(ended_ms - 1, TICK_MS + self.slack_ms).max(stop.map_or(0, |(span, _)| span.from));
            let downtime = Span::new(noted_ms, start.to);
            let steps_s = |until_ms: u64| {
                let unseen = Span::new(downtime.from.saturating_sub(CLOCK_LAG_MS), until_ms);
                let faults = self.faults.iter().filter(move |(span, _)| span.touches(unseen));
                faults.filter_map(|(_, fault)| if let Fault::Clock(step_s) = fault { Some(*step_s) } else { None })
            };
            // If the clock has gone back, the node judges its downtime once the clock is set.
            let judged_ms = if steps_s(start.to).any(i64::is_negative) { within.to.max(start.to) } else { start.to };
            let forward_s: u64 = steps_s(judged_ms).filter_map(|step_s| u64::try_from(step_s).ok()).sum();
            downtime.to - downtime.from + forward_s * 1_000 > MAX_DOWNTIME_MS
        })
    }
}
