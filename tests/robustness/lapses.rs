//! Works out when a node may have given up on a client, which is called a *lapse*. A single node only may if the client
//! was silent, and the node not isolated. A member also may if the signs of life could not reach it.

use crate::case::{Case, Deed};
use crate::history::{Act, Group, MEMBER_LOST_MS, Span};
use crate::network::REUNION_MS;

/// Callers lose a silent client after this many ms if its port is silent too.
pub(crate) const DEAD_MACHINE_MS: u64 = 15_000;
/// A member passes a sign of life on within this many ms, and its peers may take it for that much older.
const REPORT_MS: u64 = 6_000;
/// A member that doesn't own a service waits at least this many ms before it shows an instance as unhealthy.
const USUAL_HEALTH_MS: u64 = 15_000;
/// A member may date a sign of life back if it gets it within this many ms after a pause.
const WAKING_MS: u64 = 600;

impl Case<'_> {
    /// Returns the signs of life that count for all members.
    fn fresh_signs(&self) -> impl DoubleEndedIterator<Item = &Deed<'_>> {
        let has_waited = |sign: &Deed<'_>| {
            self.network.nodes[sign.node].is_paused(sign.span.earlier_by(WAKING_MS + self.history.slack_ms))
        };
        self.signs().filter(move |sign| !self.network.is_cluster() || !has_waited(sign))
    }

    /// Returns the last sign of life that must have healed the instance on `node` before a `read`.
    pub(crate) fn last_sign(&self, node: usize, read: Span) -> Option<&Deed<'_>> {
        self.fresh_signs().rfind(|sign| {
            let needs_report = self.network.is_cluster()
                && matches!(sign.act, Act::Beat(_))
                && (sign.node != node || self.is_connected());
            if needs_report {
                self.is_reported(sign, node) && sign.is_known(node, read.earlier_by(REPORT_MS))
            } else {
                sign.is_known(node, read)
            }
        })
    }

    fn is_reported(&self, sign: &Deed<'_>, node: usize) -> bool {
        self.network.reaches(sign.node, node, Span::new(sign.span.from, sign.span.to + REPORT_MS))
    }

    /// Returns the times before the end of a `read` in which the instance may have expired on `node`.
    pub(crate) fn expiries(&self, node: usize, read: Span) -> Vec<Span> {
        let Some((_, timeout_ms)) = self.timeouts_ms() else { return Vec::new() };
        if self.network.is_cluster() {
            let since = Span::new(self.last_sign(node, read).map_or(0, |sign| sign.span.from), read.to);
            return Vec::from_iter(
                (self.may_lapse(node, since, timeout_ms) || self.may_go_with_guest(node, since)).then_some(read),
            );
        }
        let mut silences = Vec::new();
        let mut signs = self.signs().take_while(|sign| sign.span.from <= read.to).peekable();
        while let Some(sign) = signs.next() {
            let next = match signs.peek() {
                // An acknowledged heartbeat shows that the instance has not expired.
                Some(Deed { span, act: Act::Beat(_), .. }) if span.to < read.from => continue,
                Some(next) => next.span,
                None => Span::new(u64::MAX, read.to),
            };
            if self.may_lapse(node, Span::new(sign.span.from, next.to), timeout_ms) {
                silences.push(Span::new(sign.span.from, next.from - 1));
            }
        }
        silences
    }

    /// Whether a timeout may have ended on `node` in the time `since` a sign of life.
    pub(crate) fn may_lapse(&self, node: usize, since: Span, timeout_ms: u64) -> bool {
        if !self.network.is_cluster() {
            let timeline = &self.network.nodes[node];
            let mut outages = self.deeds.iter().filter(|deed| *deed.act == Act::Unheard);
            let is_spared = outages.any(|outage| timeline.is_isolated(outage.span, since))
                && !self.deeds.iter().any(|deed| *deed.act == Act::Vanished && deed.span.touches(since));
            return !is_spared && timeline.may_time_out(since, timeout_ms);
        }
        // The client's own member judges its silence, and `node` judges what arrives there.
        let mut heard_until = since.from + timeout_ms;
        let reported_ms = if !self.is_connected() {
            // A peer only learns that the heartbeats are in time, and takes the last one for as old as it can be.
            timeout_ms.min(timeout_ms.max(USUAL_HEALTH_MS) - REPORT_MS)
        } else if !self.network.has_stray(Span::new(since.from, since.from)) {
            MEMBER_LOST_MS
        } else {
            // A third member may have lost the client's member earlier, and pass its expiry on.
            timeout_ms
        };
        let mut told_until = heard_until.min(since.from + reported_ms);
        for sign in self.fresh_signs().filter(|sign| sign.span.touches(since)) {
            if sign.span.to + self.history.slack_ms >= heard_until.min(told_until) {
                break;
            }
            heard_until = sign.span.from + timeout_ms;
            if sign.node == node {
                told_until = heard_until;
            } else if self.is_reported(sign, node) {
                told_until = sign.span.from + reported_ms;
            } else if matches!(sign.act, Act::Put(..)) {
                // The member that the client has left gives up on it, and may reach `node`.
                told_until = told_until.min(heard_until - REPORT_MS.min(timeout_ms));
            }
        }
        since.to + self.history.slack_ms >= heard_until.min(told_until)
    }

    /// Whether a single node may presume a gRPC client dead at a `read`, because of a blackout or a closed port
    /// `since` its last sign of life. An open port ends that.
    pub(crate) fn may_be_presumed(&self, since: Span, read: Span) -> bool {
        let is_cause = |blackout: Span| {
            let healed_ms = self.network.nodes[0].healed_by(blackout.to);
            let is_healed = read.from > healed_ms && self.was_port_seen(0, blackout.from);
            !is_healed && self.may_lapse(0, Span::new(since.from, since.to.min(healed_ms)), DEAD_MACHINE_MS)
        };
        let is_closed = |closure: Span| {
            closure.to >= since.from
                && read.touches(Span::new(closure.from, self.network.nodes[0].healed_by(closure.to)))
        };
        let mut blackouts = self.blackouts(read.to).filter(|blackout| blackout.to >= since.from);
        (self.is_connected() && blackouts.any(is_cause)) || (self.is_probed() && self.closures().any(is_closed))
    }

    /// Whether an open port may have ended a presumption between the read that has shown it as `gone`, and a later `read`.
    pub(crate) fn may_be_healed(&self, gone: Span, read: Span) -> bool {
        let heals = |blackout: Span| {
            let has_ended = self.deeds.iter().any(|deed| deed.span.to == blackout.to && deed.span.from <= read.to);
            has_ended && gone.touches(Span::new(blackout.from, self.network.nodes[0].healed_by(blackout.to)))
        };
        self.is_probed() && self.blackouts(read.to).chain(self.closures()).any(heals)
    }

    /// Whether a member that has missed heartbeats may have changed the instance, and passed its health on with that.
    pub(crate) fn may_get_stale_health(&self, since: Span) -> bool {
        let mut changes = self.deeds.iter().filter(|deed| matches!(deed.act, Act::Put(..) | Act::Update(..)));
        let is_stale = |deed: &Deed<'_>| {
            self.network.has_stray(deed.span) && Span::new(deed.span.from, deed.known_to_all_from).touches(since)
        };
        self.network.is_cluster() && !self.is_connected() && changes.any(is_stale)
    }

    /// Whether the usual timeout holds on `node` for a `silence`. That of a gRPC client only needs the members that it has
    /// lately used. Any member may own the service of a 1.x client.
    pub(crate) fn is_judged_promptly(&self, node: usize, silence: Span) -> bool {
        let lately = silence.earlier_by(MEMBER_LOST_MS);
        let used = self.renewals(silence).filter(|deed| deed.span.touches(lately)).map(|deed| deed.node);
        let is_united = self.network.are_united(Group::of(used.chain([node])), silence);
        let is_steady = if self.is_connected() {
            self.network.keeps_majority(node, silence)
        } else {
            self.network.has_majority(node, silence) && !self.network.has_stray(silence)
        };
        is_united && is_steady
    }

    /// Returns until when a member may have vouched for a gRPC client. It stops with its process, or when it gives up.
    pub(crate) fn vouched_until_ms(&self, read: Span) -> u64 {
        let until_ms = |node: usize| {
            let last = self.renewals(read).rfind(|deed| deed.node == node)?;
            // The connection may have been open until the client's next act.
            let left_ms = self.renewals(read).find(|next| next.span.from > last.span.to).unwrap_or(last).span.to;
            let heard = self
                .renewals(read)
                .rfind(|deed| deed.node == node && matches!(deed.act, Act::Put(..) | Act::GuestStays))?;
            let timeline = &self.network.nodes[node];
            Some(timeline.on_from(left_ms, MEMBER_LOST_MS).min(timeline.run_at(heard.span.to).to))
        };
        self.network.all().filter(|_| self.is_connected()).filter_map(until_ms).max().unwrap_or(0)
    }

    /// Whether the client has held its registration on one connection throughout this time.
    fn stands(&self, span: Span) -> bool {
        let mut puts = self.deeds.iter().filter(|deed| matches!(deed.act, Act::Put(..)));
        let next = self.signs().find(|sign| sign.span.from > span.to);
        !puts.any(|put| put.span.touches(Span::new(span.from, next.map_or(u64::MAX, |sign| sign.span.to))))
    }

    /// Whether the client has held its registration throughout this time, at a member that was united with `others`.
    fn is_undisturbed(&self, others: &[usize], span: Span) -> bool {
        let holder = self.signs().rfind(|sign| sign.span.from <= span.to).map(|sign| sign.node);
        self.stands(span) && self.network.are_united(Group::of(others.iter().copied().chain(holder)), span)
    }

    /// Whether `node` may have removed the address with a guest, unaware of the remaining client.
    fn may_go_with_guest(&self, node: usize, since: Span) -> bool {
        let mut guests = self.deeds.iter().filter(|deed| matches!(deed.act, Act::GuestStays | Act::GuestLeaves));
        guests.any(|guest| {
            // A member that is down passes nothing on.
            let is_down = self.network.nodes[guest.node].is_down(since.earlier_by(MEMBER_LOST_MS + REUNION_MS));
            Span::new(guest.span.from, guest.known_to_all_from.saturating_add(MEMBER_LOST_MS)).touches(since)
                && !self.is_undisturbed(&[node, if is_down { node } else { guest.node }], since)
        })
    }

    /// Returns the times from each deregistration of a guest that may have ended the address, until all members must
    /// have learned of that mistake.
    fn mistakes(&self) -> impl Iterator<Item = Span> {
        let leaves = self.deeds.iter().filter(|deed| *deed.act == Act::GuestLeaves);
        leaves.filter(|leave| !self.is_undisturbed(&[leave.node], leave.span)).map(|leave| {
            let objection = self.signs().find(|sign| sign.span.from > leave.known_to_all_from);
            Span::new(leave.span.from, objection.map_or(u64::MAX, |sign| sign.known_to_all_from))
        })
    }

    /// Returns the mistakes that may have ended the setting for a `read`. One only lasts if the client reconnects in it.
    pub(crate) fn mistaken_ends(&self, read: Span) -> impl Iterator<Item = Span> {
        self.mistakes().filter(move |mistake| mistake.touches(read) || !self.stands(*mistake))
    }

    /// Whether the next guest may have come during a mistake, before the member of the remaining client had `update`.
    pub(crate) fn may_end_on_its_way(&self, update: &Deed<'_>, read: Span) -> bool {
        self.mistakes().filter(|mistake| mistake.from <= read.to).any(|mistake| {
            let holder = self.signs().rfind(|sign| sign.span.from <= mistake.from).map(|sign| sign.node);
            let lacks =
                |node| node != update.node && Span::new(update.span.from, update.known_from(node)).touches(mistake);
            let mut guests = self.deeds.iter().filter(|deed| *deed.act == Act::GuestStays);
            holder.is_some_and(lacks) && guests.any(|guest| (mistake.from..=mistake.to).contains(&guest.span.from))
        })
    }
}
