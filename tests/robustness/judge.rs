//! Checks a history against the table in `src/guide/promises.md`. The judge is a pure function, and knows nothing of
//! nacre's insides. Every exception that it grants must be in that table.
//!
//! A subject has three values: whether it exists, its version, and the operator's setting. A read may show the value of
//! the last write that is certain, or of any later one. A write is uncertain if its answer was lost, or if the
//! durability mode allows its loss. An expiry that the silence of a client permits is an uncertain write too.

use std::fmt;

use crate::history::{
    Act, Answer, Complaint, Durability, History, Kind, Setting, Shown, Span, Subject, Transport, View,
};
use crate::timeline::{SLACK_MS, Timeline};

/// A subscriber or listener has a change within this many ms.
const PUSH_MS: u64 = 3_000;
/// An expiry comes up to this many ms after its timeout.
const GRACE_MS: u64 = 1_200;
/// A node probes a port within this many ms.
const PROBE_MS: u64 = 1_000;
/// What a node has observed for this many ms outlasts its process.
const SETTLED_MS: u64 = 2_000;
/// A restored instance is presumed dead this many ms after a takeover.
const TAKEOVER_MS: u64 = 10_000;
/// Every reader must have an answer in the last ms of the calm.
const FINAL_MS: u64 = 5_000;
pub(crate) const VIEWS_OF_CLIENTS: [View; 4] = [
    View::Query(Transport::Http),
    View::Query(Transport::Grpc),
    View::Pushed(Transport::Http),
    View::Pushed(Transport::Grpc),
];

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Rule {
    Kept,
    NoGap,
    Heals,
    Goes,
    StaysGone,
    Recovers,
}

/// A broken promise.
#[derive(Debug)]
pub(crate) struct Breach {
    pub(crate) rule: Rule,
    /// The index of the instance or configuration, unless the whole node is concerned.
    pub(crate) subject: Option<usize>,
    pub(crate) at_ms: u64,
    why: String,
}

impl fmt::Display for Breach {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let rule = match self.rule {
            Rule::Kept => "kept",
            Rule::NoGap => "no gap",
            Rule::Heals => "heals",
            Rule::Goes => "goes",
            Rule::StaysGone => "stays gone",
            Rule::Recovers => "recovers",
        };
        write!(f, "the rule \"{rule}\" is broken at {} ms: {}", self.at_ms, self.why)
    }
}

type Check = Result<(), (Rule, &'static str)>;

fn require(holds: bool, rule: Rule, why: &'static str) -> Check {
    if holds { Ok(()) } else { Err((rule, why)) }
}

/// Returns the earliest breach of each rule, so that a frequent fault doesn't hide a rare one.
pub(crate) fn judge(history: &History) -> Vec<Breach> {
    let timeline = Timeline::of(history);
    let mut breaches = Vec::new();
    for (span, complaint) in &history.complaints {
        let counts = match complaint {
            Complaint::NotReady(_) => timeline.serves(*span) && !timeline.is_full(*span),
            Complaint::RefusedRead(_) => timeline.serves(*span),
            Complaint::Broken(_) => true,
        };
        if counts {
            breaches.push(Breach {
                rule: Rule::Recovers,
                subject: None,
                at_ms: span.to,
                why: format!("{complaint:?}"),
            });
        }
    }
    for (number, subject) in history.subjects.iter().enumerate() {
        let deeds = subject.acts.iter().filter(|(_, act)| !matches!(act, Act::Read(..))).collect();
        let mut case = Case { history, timeline: &timeline, subject, deeds, absences: Vec::new() };
        let ending = (history.end_ms, case.ends_alike());
        for (at_ms, check) in subject.acts.iter().map(|(span, act)| (span.to, case.check(*span, act))).chain([ending]) {
            breaches.extend(check.err().map(|(rule, why)| Breach {
                rule,
                subject: Some(number),
                at_ms,
                why: why.into(),
            }));
        }
    }
    breaches.sort_by_key(|breach| (breach.rule, breach.at_ms));
    breaches.dedup_by_key(|breach| breach.rule);
    breaches
}

/// A change of one value of a subject, which may have taken effect at any moment of its span.
struct Write<V> {
    span: Span,
    value: V,
    is_acknowledged: bool,
}

/// The judge's work on one subject.
struct Case<'h> {
    history: &'h History,
    timeline: &'h Timeline<'h>,
    subject: &'h Subject,
    /// All acts but the reads.
    deeds: Vec<&'h (Span, Act)>,
    /// The reads so far that have shown the subject as removed or presumed dead.
    absences: Vec<(Span, View)>,
}

impl Case<'_> {
    fn check(&mut self, span: Span, act: &Act) -> Check {
        match act {
            Act::Read(view @ View::Pushed(_), shown) => {
                self.check_read(Span::new(self.timeline.back_from(span.from, PUSH_MS), span.to), *view, *shown)
            }
            Act::Read(view, shown) => self.check_read(span, *view, *shown),
            Act::Beat(Answer::NotFound) | Act::Update(_, Answer::NotFound) => {
                require(self.existence(span).contains(&false), Rule::Kept, "the node doesn't know it")
            }
            _ if !self.timeline.serves(span) => Ok(()),
            Act::Beat(Answer::Refused(_)) => Err((Rule::Heals, "a heartbeat is refused")),
            Act::Put(version, Answer::Refused(_)) if self.subject.kind != Kind::Configuration => {
                require(
                    self.timeline.is_full(span),
                    Rule::Heals,
                    "a registration is refused although the disk has room",
                )?;
                require(!self.is_unchanged(span, *version), Rule::Heals, "an unchanged registration is refused")
            }
            Act::Put(_, Answer::Refused(_)) | Act::Remove(Answer::Refused(_)) | Act::Update(_, Answer::Refused(_)) => {
                require(self.timeline.is_full(span), Rule::Recovers, "a change is refused although the disk has room")
            }
            _ => Ok(()),
        }
    }

    fn check_read(&mut self, read: Span, view: View, shown: Option<Shown>) -> Check {
        let existence = self.existence(read);
        let settings = self.settings(read);
        let may_be_drained = view != View::Catalog && settings.iter().any(|setting| !setting.is_enabled);
        if let Some(shown) = shown {
            require(existence.contains(&true), Rule::Kept, "it is there although it was removed")?;
            require(self.versions(read).contains(&shown.version), Rule::Kept, "it has a wrong version")?;
            require(settings.contains(&shown.setting), Rule::Kept, "it has a wrong weight, or a wrong drain")?;
            require(!shown.is_healthy || self.may_be_healthy(), Rule::Kept, "it was registered as unhealthy")?;
            self.stays_gone(read, view)?;
            self.goes(read, shown)?;
        } else if may_be_drained {
            return Ok(());
        } else if !matches!(view, View::Pushed(_)) {
            self.absences.push((read, view));
        }
        match self.timeouts_ms() {
            _ if existence.contains(&false) => Ok(()),
            Some((unhealthy_ms, _)) if view != View::Catalog => self.is_offered(read, shown, unhealthy_ms),
            Some(_) | None => require(shown.is_some(), Rule::Kept, "it is missing"),
        }
    }

    /// Checks the rules *heals* and *no gap* for an instance that must exist.
    fn is_offered(&self, read: Span, shown: Option<Shown>, unhealthy_ms: u64) -> Check {
        let Some((sign, act)) = self.signs().rfind(|(sign, _)| sign.to < read.from) else { return Ok(()) };
        let since = Span::new(sign.from, read.to);
        let is_taken_over = self.deeds.iter().any(|(span, act)| {
            let is_unheard = self.timeline.run_at(span.to).from > sign.from;
            *act == Act::Takeover
                && is_unheard
                && self.timeline.may_time_out(Span::new(span.from, read.to), TAKEOVER_MS)
        });
        if is_taken_over || self.timeline.has_long_downtime(since) {
            return Ok(());
        }
        let rule = if self.timeline.run_at(read.to).from <= sign.to { Rule::Heals } else { Rule::NoGap };
        let shown = shown.ok_or((rule, "clients don't get it"))?;
        // As in Nacos, the registration of a 1.x client leaves the health of a listed instance to the next heartbeat.
        let has_healed = self.is_connected() || matches!(act, Act::Beat(_));
        let must_be_healthy = has_healed && self.may_be_healthy() && !self.timeline.may_time_out(since, unhealthy_ms);
        require(shown.is_healthy || !must_be_healthy, rule, "clients get it as unhealthy")
    }

    fn goes(&self, read: Span, shown: Shown) -> Check {
        let Some((unhealthy_ms, timeout_ms)) = self.timeouts_ms() else { return Ok(()) };
        let renews = |act: &Act| match act {
            Act::Update(..) => !self.is_connected(),
            Act::Takeover | Act::Launched => false,
            _ => true,
        };
        let Some((last, act)) = self.deeds.iter().rfind(|(span, act)| span.from <= read.to && renews(act)) else {
            return Ok(());
        };
        let is_reopened =
            || self.deeds.iter().any(|(span, act)| *act == Act::Launched && span.touches(Span::new(last.to, read.to)));
        let limit_ms = match act {
            Act::Died if !is_reopened() && self.was_port_seen(last.from) => PROBE_MS,
            _ if shown.is_healthy => unhealthy_ms + GRACE_MS,
            _ => timeout_ms + GRACE_MS,
        };
        let silence = Span::new(last.to.max(self.timeline.run_at(read.to).from), read.from);
        require(self.timeline.awake_ms(silence) <= limit_ms + SLACK_MS, Rule::Goes, "it outlasts its timeout")
    }

    fn stays_gone(&self, read: Span, view: View) -> Check {
        let heard =
            self.deeds.iter().rfind(|(span, act)| span.from <= read.to && matches!(act, Act::Put(..) | Act::Beat(_)));
        let unheard = heard.map_or(0, |(span, _)| span.to + 1)..read.from;
        let is_back = self.absences.iter().rev().take_while(|(gone, _)| gone.to >= unheard.start).any(|(gone, by)| {
            let run = self.timeline.run_at(gone.from);
            let rest = Span::new(gone.to, run.to);
            // A full disk may refuse an expiry. If the instance still had to exist, it was presumed dead instead.
            let is_settled = || {
                read.to <= run.to
                    || self.timeline.writable_ms(rest) >= SETTLED_MS
                    || (self.timeline.awake_ms(rest) >= SETTLED_MS && !self.existence(*gone).contains(&false))
            };
            let is_comparable = *by == View::Catalog || view != View::Catalog;
            unheard.contains(&gone.from) && unheard.contains(&gone.to) && is_comparable && is_settled()
        });
        require(!is_back, Rule::StaysGone, "it is back although its client was not heard")
    }

    /// Checks that all clients have an answer at the end, and the same one.
    fn ends_alike(&self) -> Check {
        let finals = VIEWS_OF_CLIENTS.map(|wanted| {
            let mut late =
                self.subject.acts.iter().rev().take_while(|(span, _)| span.to + FINAL_MS >= self.history.end_ms);
            late.find_map(|(_, act)| match act {
                Act::Read(view, shown) if *view == wanted => Some(*shown),
                _ => None,
            })
        });
        require(finals.iter().all(Option::is_some), Rule::Recovers, "a reader gets no answer after the faults")?;
        require(finals.iter().all(|shown| *shown == finals[0]), Rule::Recovers, "the readers differ after the faults")
    }

    fn is_connected(&self) -> bool {
        matches!(self.subject.kind, Kind::Connected { .. })
    }

    fn is_probed(&self) -> bool {
        matches!(self.subject.kind, Kind::Connected { is_probed: true, .. })
    }

    /// Only a gRPC client decides on the health of its instance for good.
    fn may_be_healthy(&self) -> bool {
        self.subject.is_healthy || !self.is_connected()
    }

    /// Returns after how many ms of silence an ephemeral instance is unhealthy, and after how many it is removed.
    fn timeouts_ms(&self) -> Option<(u64, u64)> {
        match self.subject.kind {
            Kind::Beating { unhealthy_ms, timeout_ms } => Some((unhealthy_ms, timeout_ms)),
            Kind::Connected { timeout_ms, .. } => Some((timeout_ms, timeout_ms)),
            Kind::Persistent | Kind::Configuration => None,
        }
    }

    /// Whether the node has had the time to find the port open, and to store that, before `until_ms`.
    fn was_port_seen(&self, until_ms: u64) -> bool {
        let registered = self.deeds.iter().rfind(|(span, act)| span.to <= until_ms && matches!(act, Act::Put(..)));
        let heard = self.signs().rfind(|(span, _)| span.to <= until_ms);
        let held = registered.zip(heard).map(|((first, _), (last, _))| Span::new(first.to, last.from));
        self.is_probed() && held.is_some_and(|held| self.timeline.writable_ms(held) >= SETTLED_MS)
    }

    /// Whether a registration of `version` would certainly leave the instance as it is.
    fn is_unchanged(&self, span: Span, version: u32) -> bool {
        let keeps_setting = self.is_connected() || self.settings(span).iter().all(|one| *one == Setting::REGISTERED);
        keeps_setting && !self.existence(span).contains(&false) && self.versions(span).iter().all(|one| *one == version)
    }

    /// Returns the signs of life that the node has acknowledged.
    fn signs(&self) -> impl DoubleEndedIterator<Item = &(Span, Act)> {
        self.deeds.iter().copied().filter(|(_, act)| matches!(act, Act::Put(_, Answer::Done) | Act::Beat(Answer::Done)))
    }

    /// Returns the times in which the node may have found the port closed: from a death to the next sign of life.
    fn deaths(&self) -> impl Iterator<Item = Span> {
        self.deeds.iter().filter(|(_, act)| *act == Act::Died && self.is_probed()).map(|(death, _)| {
            let back = self.signs().find(|(sign, _)| sign.from > death.to);
            Span::new(death.from, back.map_or(u64::MAX, |(sign, _)| sign.from - 1))
        })
    }

    /// Returns the times before the end of a `read` in which the instance may have expired.
    fn silences(&self, read: Span) -> Vec<Span> {
        let Some((_, timeout_ms)) = self.timeouts_ms() else { return Vec::new() };
        let mut silences = Vec::new();
        let mut signs = self.signs().take_while(|(sign, _)| sign.from <= read.to).peekable();
        while let Some((sign, _)) = signs.next() {
            let next = match signs.peek() {
                // An acknowledged heartbeat shows that the instance has not expired.
                Some((next, Act::Beat(_))) if next.to < read.from => continue,
                Some((next, _)) => *next,
                None => Span::new(u64::MAX, read.to),
            };
            if self.timeline.may_time_out(Span::new(sign.from, next.to), timeout_ms) {
                silences.push(Span::new(sign.from, next.from - 1));
            }
        }
        silences
    }

    fn existence(&self, read: Span) -> Vec<bool> {
        self.possible(read, false, self.deaths().chain(self.silences(read)), |act| match act {
            Act::Put(_, answer) => Some((true, answer)),
            Act::Remove(answer) => Some((false, answer)),
            _ => None,
        })
    }

    fn versions(&self, read: Span) -> Vec<u32> {
        self.possible(
            read,
            0,
            [],
            |act| if let Act::Put(version, answer) = act { Some((*version, answer)) } else { None },
        )
    }

    /// The setting of a gRPC instance lasts as long as its process. Any other ends with the next registration.
    fn settings(&self, read: Span) -> Vec<Setting> {
        self.possible(read, Setting::REGISTERED, self.deaths(), |act| match act {
            Act::Update(setting, answer) => Some((*setting, answer)),
            Act::Put(_, answer) if !self.is_connected() => Some((Setting::REGISTERED, answer)),
            Act::Remove(answer) if self.is_connected() => Some((Setting::REGISTERED, answer)),
            _ => None,
        })
    }

    /// Returns the values that a `read` may show. The value begins as `initial`, the node may set it back to that
    /// during the `resets`, and `written` says what an act writes.
    fn possible<V: Copy + PartialEq>(
        &self,
        read: Span,
        initial: V,
        resets: impl IntoIterator<Item = Span>,
        written: impl Fn(&Act) -> Option<(V, &Answer)>,
    ) -> Vec<V> {
        let resets = resets.into_iter().chain([Span::new(0, 0)]);
        let mut writes: Vec<_> = resets.map(|span| Write { span, value: initial, is_acknowledged: false }).collect();
        for (span, act) in &self.deeds {
            let Some((value, answer @ (Answer::Done | Answer::Lost))) = written(act) else { continue };
            // A repetition changes nothing, so it is only as safe as the first request, which may wait for a full disk.
            let may_wait = self.history.durability == Durability::Interval
                && writes.last().is_some_and(|last| last.value == value)
                && self.timeline.is_full(*span);
            writes.push(Write { span: *span, value, is_acknowledged: *answer == Answer::Done && !may_wait });
        }
        let is_certain = |write: &&Write<V>| {
            write.is_acknowledged && write.span.to < read.from && !self.timeline.may_lose(write.span, read.to)
        };
        let since = Span::new(writes.iter().rfind(is_certain).map_or(0, |write| write.span.from), read.to);
        writes.iter().filter(|write| write.span.touches(since)).map(|write| write.value).collect()
    }
}
