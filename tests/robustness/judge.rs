//! Checks a history against the rules in `tests/README.md`. The judge is a pure function, and knows nothing of
//! nacre's insides. Every exception that it grants must be among those rules.

use std::{fmt, ptr};

use crate::case::{Case, Deed, PROBE_MS, SETTLED_MS};
use crate::episodes::MEMBERS;
use crate::history::{
    Act, Answer, Complaint, Event, Group, History, Kind, MEMBER_LOST_MS, Setting, Shown, Span, Subject, Transport, View,
};
use crate::lapses::DEAD_MACHINE_MS;
use crate::network::{Network, SPREAD_MS};
use crate::states;
use crate::timeline::Timeline;

/// A member that doesn't own a service waits at least this many ms for a heartbeat.
const USUAL_TIMEOUT_MS: u64 = 30_000;
/// A subscriber or listener has a change within this many ms.
const PUSH_MS: u64 = 3_000;
/// An expiry comes up to this many ms after its timeout.
const GRACE_MS: u64 = 1_200;
/// A node answers within this many ms, after which the Java client gives a request up.
const ANSWER_MS: u64 = 3_000;
/// A restored instance is presumed dead this many ms after a takeover, or as soon as its service has a new address.
const TAKEOVER_MS: u64 = 10_000;
/// A node ends a connection that has been silent for this many ms. It looks once a second.
const SILENCE_MS: u64 = 25_000;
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
    NeverLies,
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
            Rule::NeverLies => "never lies",
        };
        write!(f, "the rule \"{rule}\" is broken at {} ms: {}", self.at_ms, self.why)
    }
}

type Check = Result<(), (Rule, &'static str)>;

fn require(holds: bool, rule: Rule, why: &'static str) -> Check {
    if holds { Ok(()) } else { Err((rule, why)) }
}

/// Returns the earliest breach of each rule by a subject and by a whole node, so that a frequent fault hides no rare one.
pub(crate) fn judge(history: &History) -> Vec<Breach> {
    let network = Network::of(history);
    let mut breaches = Vec::new();
    for node in network.all() {
        for (span, complaint) in &history.nodes[node].complaints {
            let counts = match complaint {
                Complaint::NotReady(_) => network.is_sound(node, *span) && !network.nodes[node].is_full(*span),
                Complaint::RefusedRead(_) | Complaint::Unreachable => network.is_sound(node, *span),
                Complaint::Stray(_) | Complaint::Broken(_) => true,
            };
            let why = format!("node {node}: {complaint:?}");
            let rule = if matches!(complaint, Complaint::Stray(_)) { Rule::Kept } else { Rule::Recovers };
            breaches.extend(counts.then_some(Breach { rule, subject: None, at_ms: span.to, why }));
        }
    }
    let cases: Vec<_> = history.subjects.iter().map(|subject| Case::new(history, &network, subject)).collect();
    for rehearsal in &history.rehearsals {
        if let Err((subject, why)) = states::check(&cases, rehearsal) {
            let why = format!("{why}, after {:?} from {} ms on", rehearsal.steps, rehearsal.taken.from);
            breaches.push(Breach { rule: Rule::NeverLies, subject, at_ms: rehearsal.taken.to, why });
        }
    }
    for (number, case) in cases.iter().enumerate() {
        let subject = case.subject;
        let mut note = |at_ms, place: String, check: Check| {
            let breach = |(rule, why)| Breach { rule, subject: Some(number), at_ms, why: place + why };
            breaches.extend(check.err().map(breach));
        };
        let is_neighbour = |other: &&Case<'_>| {
            other.subject.namespace == subject.namespace && other.subject.kind.is_instance() && !ptr::eq(*other, case)
        };
        let neighbours: Vec<_> = cases.iter().filter(is_neighbour).collect();
        for node in network.all() {
            let mut trial = Trial {
                case,
                neighbours: &neighbours,
                node,
                timeline: &network.nodes[node],
                absences: Vec::new(),
                last_unhealthy: None,
                texts: Vec::new(),
            };
            for Event { span, act, .. } in subject.events.iter().filter(|event| event.node == node) {
                note(span.to, format!("node {node}: "), trial.check(*span, act));
                note(span.to, format!("node {node}: "), trial.is_answered(*span, act));
            }
        }
        note(history.end_ms, String::new(), ends_alike(history, &network, subject));
    }
    breaches.retain(|breach| history.old_member.is_none() || matches!(breach.rule, Rule::Kept | Rule::Recovers));
    breaches.sort_by_key(|breach| (breach.rule, breach.subject.is_some(), breach.at_ms));
    breaches.dedup_by_key(|breach| (breach.rule, breach.subject.is_some()));
    breaches
}

/// Checks that all clients of all members have an answer at the end, and the same one.
fn ends_alike(history: &History, network: &Network<'_>, Subject { kind, events, .. }: &Subject) -> Check {
    let views = if matches!(kind, Kind::Record(_)) { &VIEWS_OF_CLIENTS[..1] } else { &VIEWS_OF_CLIENTS };
    let last = |node: usize, wanted: View| {
        let mut late = events.iter().rev().take_while(|event| event.span.to + FINAL_MS >= history.end_ms);
        late.find_map(|event| match event.act {
            Act::Read(view, shown) if view == wanted && event.node == node => Some(shown),
            _ => None,
        })
    };
    let members = network.roster.members(history.end_ms).nodes();
    let finals: Vec<_> = members.flat_map(|node| views.iter().map(move |view| last(node, *view))).collect();
    require(finals.iter().all(Option::is_some), Rule::Recovers, "a reader gets no answer after the faults")?;
    require(finals.iter().all(|shown| *shown == finals[0]), Rule::Recovers, "the readers differ after the faults")
}

/// The judge's work on what one node has answered about one subject.
struct Trial<'h> {
    case: &'h Case<'h>,
    /// The other instances of its service.
    neighbours: &'h [&'h Case<'h>],
    node: usize,
    timeline: &'h Timeline<'h>,
    /// The reads so far that have shown the subject as removed or presumed dead.
    absences: Vec<(Span, View)>,
    /// The latest query that has shown it as unhealthy.
    last_unhealthy: Option<Span>,
    /// The versions of a configuration that listeners have had so far.
    texts: Vec<(Span, View, u32)>,
}

impl Trial<'_> {
    fn check(&mut self, span: Span, act: &Act) -> Check {
        let case = self.case;
        let is_served = matches!(act, Act::Read(..)) || act.answer() == Some(&Answer::Done);
        let is_left_behind = is_served && case.network.is_left_behind(self.node, span);
        require(!is_left_behind, Rule::Recovers, "a node serves although it is no member")?;
        match act {
            Act::Read(view @ View::Pushed(_), shown) => {
                let mut from = self.timeline.back_from(span.from, PUSH_MS);
                // A member only tells a listener of a change while it is sure to have all others too.
                let needs_leader = case.network.is_cluster() && case.subject.kind == Kind::Configuration;
                while needs_leader && from > 0 && !case.network.has_majority(self.node, Span::new(from, from + PUSH_MS))
                {
                    from = from.saturating_sub(PUSH_MS);
                }
                self.check_read(Span::new(from, span.to), *view, *shown)?;
                self.goes_forward(span, *view, *shown)
            }
            Act::Read(view, shown) => self.check_read(span, *view, *shown),
            // The answer may be that of the service's owner.
            Act::Beat(Answer::NotFound)
            | Act::Update(_, Answer::NotFound)
            | Act::Maintain(_, Answer::NotFound)
            | Act::Remove(Answer::NotFound) => {
                let may_lack = self.nodes(span).any(|node| case.existence(node, span).contains(&false));
                require(may_lack, self.rule_of_loss(), "the node doesn't know it")
            }
            Act::Put(_, Answer::NotFound) | Act::Takeover(Answer::NotFound) => {
                Err((Rule::Recovers, "a registration or publication gets \"not found\""))
            }
            _ if !case.network.is_sound(self.node, span) => Ok(()),
            Act::Beat(Answer::Refused(_)) => Err((Rule::Heals, "a heartbeat is refused")),
            Act::Put(version, Answer::Refused(_)) if case.subject.kind.is_instance() => {
                require(
                    self.timeline.is_full(span),
                    Rule::Heals,
                    "a registration is refused although the disk has room",
                )?;
                require(!self.is_unchanged(span, *version), Rule::Heals, "an unchanged registration is refused")
            }
            _ if matches!(act.answer(), Some(Answer::Refused(_))) => {
                require(self.timeline.is_full(span), Rule::Recovers, "a change is refused although the disk has room")
            }
            _ => Ok(()),
        }
    }

    /// Returns this node, and all that may be members in this time.
    fn nodes(&self, span: Span) -> impl Iterator<Item = usize> + use<> {
        Group(self.case.network.roster.candidates(span).0 | Group::of([self.node]).0).nodes()
    }

    /// Checks that a listener is not led to an older configuration, other than by the loss that a repair announces.
    fn goes_forward(&mut self, read: Span, view: View, shown: Option<Shown>) -> Check {
        let Some(shown) = shown.filter(|_| self.case.subject.kind == Kind::Configuration) else { return Ok(()) };
        let previous = self.texts.iter().rfind(|(_, by, _)| *by == view).copied();
        self.texts.push((read, view, shown.version));
        let goes_back = previous.is_some_and(|(before, _, version)| {
            let session = Span::new(before.from, read.to);
            version > shown.version && self.timeline.serves(session) && !self.case.network.roster.is_repaired(session)
        });
        require(!goes_back, Rule::Kept, "a listener goes back to an older text")
    }

    /// Checks that a sound node has answered, and in time.
    fn is_answered(&self, span: Span, act: &Act) -> Check {
        let case = self.case;
        let is_own = |act: &Act| matches!(act, Act::Put(..) | Act::Remove(_) | Act::Beat(_));
        if act.answer() == Some(&Answer::Lost) {
            // A client only notices with its next request that the connection of its last one has ended.
            let last = case
                .deeds
                .iter()
                .rfind(|deed| is_own(act) && is_own(deed.act) && deed.span.to <= span.from && deed.span != span);
            let from =
                last.filter(|last| last.act.answer() != Some(&Answer::Lost)).map_or(span.from, |last| last.span.from);
            let is_excused = !case.network.is_sound(self.node, Span::new(from, span.to));
            require(is_excused, Rule::Recovers, "a request gets no answer")?;
        }
        let is_late = self.timeline.awake_ms(span) > ANSWER_MS + case.history.slack_ms
            && (act.answer().is_some() || matches!(act, Act::Read(..)))
            && (!case.network.is_cluster() || case.network.is_sound(self.node, span));
        require(!is_late, Rule::Recovers, "an answer takes over 3 s")
    }

    /// Returns the rule that a missing subject breaks. A member may have let an ephemeral instance expire too early.
    fn rule_of_loss(&self) -> Rule {
        if self.case.network.is_cluster() && self.case.timeouts_ms().is_some() { Rule::NoGap } else { Rule::Kept }
    }

    fn check_read(&mut self, read: Span, view: View, shown: Option<Shown>) -> Check {
        let case = self.case;
        let existence = case.existence(self.node, read);
        let settings = case.shown_settings(self.node, read, &case.maintenances(self.node, read));
        let may_be_drained = view != View::Catalog && settings.iter().any(|setting| !setting.is_enabled);
        if let Some(shown) = shown {
            require(existence.contains(&true), Rule::Kept, "it is there although it was removed")?;
            require(case.versions(self.node, read).contains(&shown.version), Rule::Kept, "it has a wrong version")?;
            require(settings.contains(&shown.setting), Rule::Kept, "it has a wrong weight, or a wrong drain")?;
            require(!shown.is_healthy || case.may_be_healthy(), Rule::Kept, "it was registered as unhealthy")?;
            let is_back = if case.network.is_cluster() {
                self.is_back_in_cluster(read, view)
            } else {
                self.is_back(read, view, shown)
            };
            require(!is_back, Rule::StaysGone, "it is back although its client was not heard")?;
            self.stays_unhealthy(read, view, shown)?;
            require(
                view == View::Catalog || !self.is_presumed_dead(read),
                Rule::Goes,
                "it is offered although it is presumed dead",
            )?;
            self.goes(read, view, shown)?;
        } else if may_be_drained {
            return Ok(());
        } else if !matches!(view, View::Pushed(_)) {
            self.absences.push((read, view));
        }
        match case.timeouts_ms() {
            _ if existence.contains(&false) => Ok(()),
            Some((unhealthy_ms, _)) if view != View::Catalog => self.is_offered(read, shown, unhealthy_ms),
            Some(_) | None => require(shown.is_some(), self.rule_of_loss(), "it is missing"),
        }
    }

    /// Checks that a single node only shows an unhealthy instance as healthy again after it has heard the client.
    fn stays_unhealthy(&mut self, read: Span, view: View, shown: Shown) -> Check {
        let case = self.case;
        if case.network.is_cluster() || !matches!(case.subject.kind, Kind::Beating { .. }) {
            return Ok(());
        }
        if !shown.is_healthy && !matches!(view, View::Pushed(_)) {
            self.last_unhealthy = Some(read);
        }
        let Some(before) = self.last_unhealthy.filter(|before| shown.is_healthy && before.to < read.from) else {
            return Ok(());
        };
        let since = Span::new(before.from, read.to);
        let mut signs = case.deeds.iter().filter(|deed| matches!(deed.act, Act::Put(..) | Act::Beat(_)));
        require(signs.any(|sign| sign.span.touches(since)), Rule::StaysGone, "it is healthy again without its client")
    }

    /// Whether `node` may have heard of a new address of the service in this time, which begins with one of its starts.
    fn may_have_moved(&self, node: usize, run: Span) -> bool {
        self.neighbours.iter().any(|other| {
            let mut signs = other.deeds.iter().filter(|deed| matches!(deed.act, Act::Put(..) | Act::Beat(_)));
            let last = signs.rfind(|sign| sign.span.touches(run));
            last.is_some_and(|last| {
                other.existence(node, Span::new(run.from, last.span.from.max(run.from))).contains(&false)
            })
        })
    }

    /// Returns when a single node has certainly got a new address of the service in this `run`.
    fn moved_ms(&self, run: Span) -> Option<u64> {
        let is_new = |other: &&&Case<'_>| !other.existence(0, Span::new(run.from, run.from)).contains(&true);
        let signs =
            self.neighbours.iter().filter(is_new).filter_map(|other| other.signs().find(|one| run.contains(one.span)));
        signs.map(|sign| sign.span.to).min()
    }

    /// Checks the rules *heals* and *no gap* for an instance that must exist.
    fn is_offered(&self, read: Span, shown: Option<Shown>, unhealthy_ms: u64) -> Check {
        let case = self.case;
        let Some(sign) = case.last_sign(self.node, read) else { return Ok(()) };
        let since = Span::new(sign.span.from, read.to);
        let is_taken_over = case.deeds.iter().filter(|deed| matches!(deed.act, Act::Takeover(_))).any(|deed| {
            // A member may only learn of the new tenant after its start. The client's own one tells its peers the result.
            [self.node, sign.node].into_iter().any(|node| {
                let timeline = &case.network.nodes[node];
                // The member may have learned of the takeover in any of its runs until it had to know.
                let learning = Span::new(deed.span.from, deed.known_from(node).min(read.to));
                let mut unheard = timeline.runs_in(learning).filter(|run| run.from > sign.span.from);
                let has_waited = || timeline.may_time_out(Span::new(deed.span.from, read.to), TAKEOVER_MS);
                deed.span.from <= read.to
                    && unheard.any(|run| has_waited() || self.may_have_moved(node, Span::new(run.from, read.to)))
            })
        });
        if is_taken_over
            || self.timeline.has_long_downtime(since)
            || (shown.is_none() && case.may_be_presumed(since, read))
        {
            return Ok(());
        }
        // A member can't tell a peer's unhealthy registration from an update, which leaves a presumption.
        let before = Span::new(sign.span.from.saturating_sub(unhealthy_ms), sign.span.from - 1);
        let stays_unhealthy = !case.subject.is_healthy || !case.signs().any(|earlier| before.contains(earlier.span));
        let is_unhealthy_anyway = stays_unhealthy && !case.is_connected() && matches!(sign.act, Act::Put(..));
        if case.network.is_cluster()
            && is_unhealthy_anyway
            && self.timeline.run_at(read.to).from > case.history.begin_ms
        {
            return Ok(());
        }
        let is_own = sign.node == self.node && self.timeline.run_at(read.to).from <= sign.span.to;
        let rule = if is_own { Rule::Heals } else { Rule::NoGap };
        let shown = shown.ok_or((rule, "clients don't get it"))?;
        // As in Nacos, the registration of a 1.x client leaves the health of a listed instance to the next heartbeat.
        let is_first = || {
            let before = Span::new(sign.span.from - 1, sign.span.from - 1);
            case.subject.is_healthy && self.nodes(before).all(|node| !case.existence(node, before).contains(&true))
        };
        let has_healed = || case.is_connected() || matches!(sign.act, Act::Beat(_)) || is_first();
        let must_be_healthy =
            || has_healed() && case.may_be_healthy() && !case.may_lapse(self.node, since, unhealthy_ms);
        require(
            shown.is_healthy || !must_be_healthy() || case.may_get_stale_health(since),
            rule,
            "clients get it as unhealthy",
        )
    }

    /// Whether a single node must presume the instance dead, after a long downtime or a takeover in this run.
    fn is_presumed_dead(&self, read: Span) -> bool {
        let case = self.case;
        let run = Span::new(self.timeline.run_at(read.to).from, read.to);
        let deeds = || case.deeds.iter().filter(|deed| deed.span.touches(run));
        let is_taken_over = || {
            let mut takeovers =
                deeds().filter(|deed| *deed.act == Act::Takeover(Answer::Done) && run.contains(deed.span));
            let has_passed = |from_ms: u64, wait_ms: u64| {
                self.timeline.awake_ms(Span::new(from_ms, read.from)) > wait_ms + GRACE_MS + case.history.slack_ms
            };
            takeovers.any(|deed| {
                has_passed(deed.span.to.max(self.timeline.counts_from(read.to)), TAKEOVER_MS)
                    || self.moved_ms(run).is_some_and(|moved_ms| has_passed(deed.span.to.max(moved_ms), 0))
            })
        };
        case.subject.kind.is_ephemeral()
            && !case.network.is_cluster()
            && !deeds().any(|deed| matches!(deed.act, Act::Put(..) | Act::Beat(_)))
            && (self.timeline.follows_long_downtime(read.to) || is_taken_over())
    }

    fn goes(&self, read: Span, view: View, shown: Shown) -> Check {
        let case = self.case;
        let Some((unhealthy_ms, timeout_ms)) = case.timeouts_ms() else { return Ok(()) };
        let Some(last) = case.renewals(read).next_back() else { return Ok(()) };
        let mut since = Span::new(last.span.to, read.to);
        let is_reopened = || case.deeds.iter().any(|deed| *deed.act == Act::Launched && deed.span.touches(since));
        let mut limit_ms =
            match last.act {
                Act::Died if !is_reopened() && case.was_port_seen(self.node, last.span.from) => {
                    if view == View::Catalog { case.ending_ms(self.node, read.to) } else { PROBE_MS }
                }
                Act::Vanished | Act::Unheard | Act::Unlinked if case.is_connected() => {
                    GRACE_MS
                        + if shown.is_healthy { self.offered_ms(last, read) } else { SILENCE_MS + 1_000 + timeout_ms }
                }
                // The node ends a connection that stays silent, and the time to return begins then.
                Act::Reachable => GRACE_MS + SILENCE_MS + 1_000 + timeout_ms,
                _ if shown.is_healthy && !case.network.is_cluster() => unhealthy_ms + GRACE_MS,
                _ => timeout_ms + GRACE_MS,
            };
        if case.network.is_cluster() {
            limit_ms += SPREAD_MS;
            let first_limit = Span::new(since.from, read.to.min(since.from + limit_ms));
            if read.from > first_limit.to && !case.is_judged_promptly(self.node, first_limit) {
                limit_ms = SPREAD_MS + GRACE_MS + if case.is_connected() { MEMBER_LOST_MS } else { USUAL_TIMEOUT_MS };
                since.from = since.from.max(case.vouched_until_ms(read));
            }
        }
        let silence = Span::new(since.from.max(self.timeline.counts_from(read.to)), read.from);
        if matches!(last.act, Act::Vanished | Act::Unheard) {
            limit_ms += self.timeline.isolated_ms(silence);
        }
        require(
            self.timeline.awake_ms(silence) <= limit_ms + case.history.slack_ms,
            Rule::Goes,
            "it outlasts its timeout",
        )
    }

    /// Returns for how many ms callers may get a gRPC client's instance after the beginning of a `blackout`.
    fn offered_ms(&self, blackout: &Deed<'_>, read: Span) -> u64 {
        let case = self.case;
        let is_early = case.was_port_seen(self.node, blackout.span.from);
        let silent_ms = if is_early { DEAD_MACHINE_MS } else { SILENCE_MS };
        let before = case.renewals(read).rfind(|deed| deed.span.to < blackout.span.from);
        let is_connected = before.is_some_and(|deed| {
            deed.act.answer() == Some(&Answer::Done) && self.timeline.counts_from(read.to) <= deed.span.from
        });
        // Without a connection, and after a start or an isolation, the client has its time to return.
        if is_connected { silent_ms } else { silent_ms.max(case.timeouts_ms().map_or(0, |(_, timeout_ms)| timeout_ms)) }
    }

    /// Returns the absences that tell whether a reader with this `view` would have got the subject, the latest first.
    fn absences(&self, view: View) -> impl Iterator<Item = Span> {
        let comparable =
            self.absences.iter().rev().filter(move |(_, by)| *by == View::Catalog || view != View::Catalog);
        comparable.map(|(gone, _)| *gone)
    }

    fn is_back(&self, read: Span, view: View, shown: Shown) -> bool {
        let mut deeds = self.case.deeds.iter();
        let heard = deeds.rfind(|deed| deed.span.from <= read.to && matches!(deed.act, Act::Put(..) | Act::Beat(_)));
        let unheard = heard.map_or(0, |deed| deed.span.to + 1)..read.from;
        self.absences(view).take_while(|gone| gone.to >= unheard.start).any(|gone| {
            let is_record_gone = self.absences.contains(&(gone, View::Catalog));
            if !is_record_gone && self.case.may_be_healed(gone, read) {
                return false;
            }
            let run = self.timeline.run_at(gone.from);
            let rest = Span::new(gone.to, run.to);
            // A crash can undo a removal that is not stored yet. Unless a request had asked for it, the record that
            // returns is not usable.
            let is_asked_for = || {
                let mut deeds = self.case.deeds.iter().filter(|deed| deed.span.from <= gone.to);
                deeds.any(|deed| matches!(deed.act, Act::Remove(_)) && deed.span.to + 1 >= unheard.start)
            };
            let is_settled = || {
                read.to <= run.to
                    || self.timeline.writable_ms(rest) >= SETTLED_MS
                    || (shown.is_healthy && !is_asked_for())
                    || !self.case.existence(self.node, gone).contains(&false)
            };
            unheard.contains(&gone.from) && unheard.contains(&gone.to) && is_settled()
        })
    }

    /// A member may learn late that a peer has heard the client. But that must be within the timeout, and the peer must
    /// still have had the instance at a time at which this member was not paused.
    fn is_back_in_cluster(&self, read: Span, view: View) -> bool {
        let case = self.case;
        let Some((_, timeout_ms)) = case.timeouts_ms() else { return false };
        let gone = self.absences(view).next().filter(|gone| gone.to < read.from);
        let Some(gone) = gone else { return false };
        let since = Span::new(gone.from, read.to);
        if case
            .deeds
            .iter()
            .any(|deed| deed.node == self.node && matches!(deed.act, Act::Put(..)) && deed.span.touches(since))
        {
            return false;
        }
        // A new or restarted member may get a stale copy, and gives that a whole timeout unless a peer knows better.
        let first_read =
            case.subject.events.iter().find(|one| one.node == self.node && matches!(one.act, Act::Read(..)));
        let joined_ms = first_read.filter(|_| self.node >= MEMBERS).map_or(0, |first| first.span.from);
        let run = Span::new(self.timeline.run_at(read.to).from.max(joined_ms), gone.from);
        let is_young =
            self.timeline.awake_ms(run) <= MEMBER_LOST_MS && !case.network.lacks_nobody(Span::new(run.from, run.from));
        if is_young && !case.network.lacks_nobody(read) {
            return false;
        }
        // A peer that was cut off has given the client the wait of a lost member.
        let wait_ms = if case.network.has_stray(read) { MEMBER_LOST_MS } else { timeout_ms };
        !self.timeline.unpaused(since.earlier_by(SPREAD_MS)).into_iter().any(|awake| {
            let mut peers = self.nodes(awake).filter(|peer| *peer != self.node);
            let last = case.renewals(awake).next_back();
            last.is_some_and(|last| last.span.to + wait_ms + GRACE_MS >= awake.from)
                && peers.any(|peer| case.existence(peer, awake).contains(&true))
        })
    }

    /// Whether a registration of `version` would certainly leave the instance as it is.
    fn is_unchanged(&self, span: Span, version: u32) -> bool {
        let Self { case, node, .. } = *self;
        let keeps_setting =
            case.is_connected() || case.settings(node, span).iter().all(|one| *one == Setting::REGISTERED);
        keeps_setting
            && !case.existence(node, span).contains(&false)
            && case.versions(node, span).iter().all(|one| *one == version)
    }
}
