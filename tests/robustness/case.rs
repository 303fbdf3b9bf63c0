//! Works out which values a node may show for one subject.
//!
//! A subject has four values: whether it exists, its version, the operator's setting, and a maintenance. A read may show the
//! value of the last write that is certain for its node, or of any later one. A write is uncertain if its answer was lost, if
//! the durability mode allows its loss, or if it may not have reached that member. An expiry that the silence of a client
//! permits is an uncertain write too, see `lapses`.

use crate::history::{Act, Answer, Durability, Event, History, Kind, Setting, Span, Subject};
use crate::network::{Copies, Network};

/// A member carries out a deregistration within this many ms if it still had the connection of a client that has moved.
const DEFERRAL_MS: u64 = 4_000;

/// A node probes a port within this many ms.
pub(crate) const PROBE_MS: u64 = 1_000;
/// The port of a restored instance has to refuse for this many ms before its record goes.
const CLOSED_MS: u64 = 3_000;
/// A removal that a node has made for this many ms outlasts its process.
pub(crate) const SETTLED_MS: u64 = 2_000;

/// An act other than a read.
pub(crate) struct Deed<'h> {
    pub(crate) span: Span,
    pub(crate) node: usize,
    pub(crate) act: &'h Act,
    /// For each node, the times in which it must know of the act, provided that this has taken effect.
    known: Vec<Vec<Span>>,
    /// From when on all members must know of it for good.
    pub(crate) known_to_all_from: u64,
}

impl Deed<'_> {
    pub(crate) fn is_known(&self, node: usize, span: Span) -> bool {
        self.known[node].iter().any(|known| known.contains(span))
    }

    /// Returns from when on a node must know of the act for good.
    pub(crate) fn known_from(&self, node: usize) -> u64 {
        self.known[node].last().filter(|known| known.to == u64::MAX).map_or(u64::MAX, |known| known.from)
    }
}

/// What clients and operators have done with one subject.
pub(crate) struct Case<'h> {
    pub(crate) history: &'h History,
    pub(crate) network: &'h Network<'h>,
    pub(crate) subject: &'h Subject,
    pub(crate) deeds: Vec<Deed<'h>>,
    /// The times from a death until a single node has certainly found the port closed, and stored that.
    seen_deaths: Vec<Span>,
}

impl<'h> Case<'h> {
    pub(crate) fn new(history: &'h History, network: &'h Network<'h>, subject: &'h Subject) -> Self {
        let is_agreed = !subject.kind.is_ephemeral();
        let deed = |Event { span, node, act }: &'h Event| {
            let mut members = network.roster.members(span.to).nodes();
            let has_peer = members.any(|peer| peer != *node && network.nodes[peer].serves(*span));
            let copies = match act {
                _ if is_agreed => Copies::Agreed,
                Act::Maintain(..) => Copies::Agreed,
                Act::Remove(_) | Act::Update(..) if has_peer => Copies::AtPeer,
                _ => Copies::None,
            };
            // A member that can't store passes a change on. With 0.4.0, a lagging member doesn't wait for its own update.
            let may_lag = history.old_member.is_some() && is_agreed && matches!(act, Act::Update(..));
            let is_passed_on = network.is_cluster() && (network.nodes[*node].is_full(*span) || may_lag);
            let known = network.knowledge(*node, *span, copies, is_passed_on);
            let deed = Deed { span: *span, node: *node, act, known, known_to_all_from: 0 };
            let times = network.all().map(|one| deed.known_from(one).min(network.roster.gone_from(one)));
            Deed { known_to_all_from: times.fold(span.to + 1, u64::max), ..deed }
        };
        let deeds = subject.events.iter().filter(|event| !matches!(event.act, Act::Read(..))).map(deed).collect();
        let mut case = Self { history, network, subject, deeds, seen_deaths: Vec::new() };
        case.seen_deaths = case.deeds.iter().filter_map(|deed| case.seen_death(deed)).collect();
        case
    }

    fn seen_death(&self, death: &Deed<'_>) -> Option<Span> {
        let died_ms = death.span.from;
        if *death.act != Act::Died || self.network.is_cluster() || !self.was_port_seen(0, died_ms) {
            return None;
        }
        let timeline = &self.network.nodes[0];
        let seen = Span::new(died_ms, death.span.to + self.ending_ms(0, died_ms) + SETTLED_MS + self.history.slack_ms);
        let is_reopened = self.deeds.iter().any(|deed| *deed.act == Act::Launched && deed.span.touches(seen));
        let was_there = !self.existence(0, Span::new(died_ms - 1, died_ms - 1)).contains(&false);
        (was_there && !is_reopened && timeline.serves(seen) && !timeline.is_full(seen)).then_some(seen)
    }

    /// Returns how many ms the process that runs on a node at `at_ms` needs to end an instance whose port is closed.
    pub(crate) fn ending_ms(&self, node: usize, at_ms: u64) -> u64 {
        let run = self.network.nodes[node].run_at(at_ms);
        let is_restored = !self.signs().any(|sign| sign.node == node && Span::new(run.from, at_ms).contains(sign.span));
        PROBE_MS + if is_restored { CLOSED_MS + PROBE_MS } else { 0 }
    }

    /// Whether a node has had the time to find the port open, and to store that, before `until_ms`.
    pub(crate) fn was_port_seen(&self, node: usize, until_ms: u64) -> bool {
        let registered = self.deeds.iter().rfind(|deed| deed.span.to <= until_ms && matches!(deed.act, Act::Put(..)));
        let heard = self.signs().rfind(|sign| sign.span.to <= until_ms);
        let timeline = &self.network.nodes[node];
        let held =
            registered.zip(heard).map(|(put, last)| Span::new(timeline.admitted_from(put.span.to), last.span.from));
        self.is_probed() && held.is_some_and(|held| timeline.writable_ms(held) >= SETTLED_MS)
    }

    pub(crate) fn is_connected(&self) -> bool {
        matches!(self.subject.kind, Kind::Connected { .. })
    }

    pub(crate) fn is_probed(&self) -> bool {
        matches!(self.subject.kind, Kind::Connected { is_probed: true, .. })
    }

    /// Only a gRPC client decides on the health of its instance for good.
    pub(crate) fn may_be_healthy(&self) -> bool {
        self.subject.is_healthy || !self.is_connected()
    }

    /// Returns after how many ms of silence an ephemeral instance is unhealthy, and after how many it is removed.
    pub(crate) fn timeouts_ms(&self) -> Option<(u64, u64)> {
        match self.subject.kind {
            Kind::Beating { unhealthy_ms, timeout_ms } => Some((unhealthy_ms, timeout_ms)),
            Kind::Connected { timeout_ms, .. } => Some((timeout_ms, timeout_ms)),
            Kind::Persistent | Kind::Configuration | Kind::Record(_) => None,
        }
    }

    /// Returns the signs of life that a node has acknowledged.
    pub(crate) fn signs(&self) -> impl DoubleEndedIterator<Item = &Deed<'h>> {
        self.deeds.iter().filter(|deed| matches!(deed.act, Act::Put(_, Answer::Done) | Act::Beat(Answer::Done)))
    }

    /// Returns the acts up to the end of `span` from which a timeout may count.
    pub(crate) fn renewals(&self, span: Span) -> impl DoubleEndedIterator<Item = &Deed<'h>> {
        self.deeds.iter().filter(move |deed| match deed.act {
            _ if deed.span.from > span.to => false,
            Act::Update(..) | Act::Maintain(..) | Act::Takeover(_) | Act::Launched | Act::Reloaded => false,
            Act::Reachable => self.is_probed(),
            _ => true,
        })
    }

    /// Returns the times in which the connection and the port of a client were silent, up to `until_ms`.
    pub(crate) fn blackouts(&self, until_ms: u64) -> impl Iterator<Item = Span> {
        let is_dark = move |deed: &&Deed<'_>| {
            matches!(deed.act, Act::Vanished | Act::Unheard | Act::Unlinked) && deed.span.from <= until_ms
        };
        self.deeds.iter().filter(is_dark).map(|dark| {
            let end = self.deeds.iter().find(|deed| *deed.act == Act::Reachable && deed.span.to >= dark.span.to);
            Span::new(dark.span.from, end.map_or(u64::MAX, |end| end.span.to))
        })
    }

    /// Returns the times in which the port of a client was closed, and after which it has been open again.
    pub(crate) fn closures(&self) -> impl Iterator<Item = Span> {
        self.deeds.iter().filter_map(|deed| match deed.act {
            Act::Reloaded => Some(deed.span),
            Act::Died => {
                let launch = self.deeds.iter().find(|one| *one.act == Act::Launched && one.span.to >= deed.span.to)?;
                Some(Span::new(deed.span.from, launch.span.to))
            }
            _ => None,
        })
    }

    /// Returns the times in which a gRPC client had no process: from a death to the next sign of life.
    fn deaths(&self) -> impl Iterator<Item = Span> {
        self.deeds.iter().filter(|deed| matches!(deed.act, Act::Died | Act::Vanished) && self.is_connected()).map(
            |death| {
                let back = self.signs().find(|sign| sign.span.from > death.span.to);
                Span::new(death.span.from, back.map_or(u64::MAX, |sign| sign.span.from - 1))
            },
        )
    }

    pub(crate) fn existence(&self, node: usize, read: Span) -> Vec<bool> {
        let removals = self.deaths().filter(|_| self.is_probed()).chain(self.expiries(node, read));
        self.possible(node, read, false, removals, 0, |act| match act {
            Act::Put(_, answer) => Some((true, answer)),
            Act::GuestStays => Some((true, &Answer::Lost)),
            Act::Remove(answer) => Some((false, answer)),
            _ => None,
        })
    }

    pub(crate) fn versions(&self, node: usize, read: Span) -> Vec<u32> {
        self.possible(node, read, 0, [], 0, |act| {
            if let Act::Put(version, answer) = act { Some((*version, answer)) } else { None }
        })
    }

    /// The setting of a gRPC instance lasts as long as its process. Any other ends with the next registration.
    pub(crate) fn settings(&self, node: usize, read: Span) -> Vec<Setting> {
        let resets = self.deaths().chain(self.mistaken_ends(read));
        let ended_ms = self.seen_deaths.iter().rfind(|seen| seen.to < read.from).map_or(0, |seen| seen.from);
        self.possible(node, read, Setting::REGISTERED, resets, ended_ms, |act| match act {
            Act::Update(setting, answer) => Some((*setting, answer)),
            Act::Put(_, answer) if !self.is_connected() => Some((Setting::REGISTERED, answer)),
            Act::Remove(answer) if self.is_connected() => Some((Setting::REGISTERED, answer)),
            _ => None,
        })
    }

    /// Only an operator ends a maintenance.
    pub(crate) fn maintenances(&self, node: usize, read: Span) -> Vec<bool> {
        self.possible(node, read, false, [], 0, |act| {
            if let Act::Maintain(begins, answer) = act { Some((*begins, answer)) } else { None }
        })
    }

    /// Returns the settings that a reader may get, if the instance has one of these states of `maintenances`.
    pub(crate) fn shown_settings(&self, node: usize, read: Span, maintenances: &[bool]) -> Vec<Setting> {
        let settings = self.settings(node, read).into_iter();
        settings.flat_map(|setting| maintenances.iter().map(move |lasts| setting.shown(*lasts))).collect()
    }

    /// During a fault, a change also fails if too few peers have confirmed it.
    fn may_take_effect(&self, answer: &Answer) -> bool {
        match answer {
            Answer::Done | Answer::Lost => true,
            Answer::Refused(_) => self.network.is_cluster(),
            Answer::NotFound => false,
        }
    }

    /// Whether an operator's update may have met an outdated copy on some member, so that `deed` counts for nothing.
    fn is_crossed(&self, deed: &Deed<'_>, read: Span) -> bool {
        let is_update = |one: &Deed<'_>| matches!(one.act, Act::Update(_, answer) if self.may_take_effect(answer));
        match self.subject.kind {
            _ if !self.network.is_cluster() || matches!(deed.act, Act::Maintain(..)) => false,
            // The update writes the whole copy, and so replaces a registration or removal.
            Kind::Beating { .. } if !is_update(deed) => {
                let unknown = Span::new(deed.span.from, deed.known_to_all_from.min(read.to));
                self.deeds.iter().any(|one| is_update(one) && one.span.touches(unknown))
            }
            Kind::Connected { .. } if is_update(deed) && self.may_end_on_its_way(deed, read) => true,
            // The update is one of the previous process, and ends with that.
            Kind::Connected { .. } if is_update(deed) => {
                let is_end =
                    |one: &&Deed<'_>| matches!(one.act, Act::Remove(_)) || (*one.act == Act::Died && self.is_probed());
                self.deeds.iter().filter(is_end).rfind(|end| end.span.from <= deed.span.to).is_some_and(|end| {
                    !self.signs().any(|sign| sign.span.from >= end.span.to && sign.is_known(deed.node, deed.span))
                })
            }
            _ => false,
        }
    }

    /// Whether `deed` is a deregistration that waits for the member which the client has just left. A fault or the next
    /// registration may come first.
    fn is_deferred(&self, deed: &Deed<'_>, read: Span) -> bool {
        if !self.is_connected() || !matches!(deed.act, Act::Remove(_)) {
            return false;
        }
        let Some(sign) = self.signs().rfind(|sign| sign.span.to <= deed.span.from) else { return false };
        let wait = Span::new(deed.span.from, deed.span.to + DEFERRAL_MS);
        let has_moved =
            sign.node != deed.node && self.network.nodes[sign.node].serves(Span::new(sign.span.from, wait.from));
        let is_overtaken = || self.deeds.iter().any(|one| matches!(one.act, Act::Put(..)) && one.span.touches(wait));
        has_moved && (read.from <= wait.to || self.network.has_stray(wait) || is_overtaken())
    }

    /// Returns the values that a `read` at `node` may show. The value begins as `initial`, a node may set it back to
    /// that during the `resets`, and must have done so in one that begins at `reset_ms`. `written` says what an act writes.
    fn possible<V: Copy + PartialEq>(
        &self,
        node: usize,
        read: Span,
        initial: V,
        resets: impl IntoIterator<Item = Span>,
        reset_ms: u64,
        written: impl Fn(&Act) -> Option<(V, &Answer)>,
    ) -> Vec<V> {
        let timeline = &self.network.nodes[node];
        let mut writes: Vec<_> = resets.into_iter().chain([Span::new(0, 0)]).map(|span| (span, initial)).collect();
        let mut acknowledged = Vec::new();
        for deed in &self.deeds {
            let Some((value, answer)) = written(deed.act) else { continue };
            if !self.may_take_effect(answer) {
                continue;
            }
            // A repetition changes nothing, so it is only as safe as the first request, which may wait for a full disk.
            let may_wait = self.history.durability == Durability::Interval
                && writes.last().is_some_and(|(_, last)| *last == value)
                && timeline.is_full(deed.span);
            writes.push((deed.span, value));
            acknowledged.extend((*answer == Answer::Done && !may_wait).then_some(deed));
        }
        let certain = acknowledged.iter().rfind(|deed| {
            deed.is_known(node, read)
                && !timeline.may_lose(deed.span, read.to)
                && !self.is_crossed(deed, read)
                && !self.is_deferred(deed, read)
        });
        let since = Span::new(certain.map_or(0, |deed| deed.span.from).max(reset_ms), read.to);
        writes.into_iter().filter(|(span, _)| span.touches(since)).map(|(_, value)| value).collect()
    }
}
