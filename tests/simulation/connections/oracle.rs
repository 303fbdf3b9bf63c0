//! Decides from the history alone whether a node may show what it shows (rules 1, 2, 3 and 5).
//!
//! A node must *know* a request once it has been in touch with the request's node for [`LAG_MS`]. Until then it may show
//! the state before or after. The cluster is *calm* while all nodes work and reach each other. An event is *settled*
//! once the cluster has been calm for [`SETTLE_MS`] after it.
//!
//! Nodes can't always tell what has happened. [`Oracle::observe_place`] lists the cases in which the rules therefore
//! let a living client's instance be that of another client or come back late, or lose its override for good. Whether a
//! node may drop the instance in the first place is decided by `promise`.

use super::history::{Client, Connection, Edit, History, Place, Request};
use super::records::{FIELDS, HEALTHY, Shown};
use super::{ADDRESSES, NEVER, OVERRIDE_MS, RETURN_MS};

/// The time for a request to take effect on another node.
pub(super) const LAG_MS: u64 = 1_000;
/// The time in which nodes notice a difference, ask the client, and mend it.
const SETTLE_MS: u64 = 8_000;
/// The time in which all nodes learn that the port of a young instance has opened.
const OPENING_MS: u64 = 4_000;
/// The time in which a node finds out that the port of its own client is closed.
const PROOF_MS: u64 = 1_000;
/// The same for a client that has died with its member.
const FOREIGN_PROOF_MS: u64 = 15_000;
/// An instance that lives by heartbeats expires after this time.
const BEATS_MS: u64 = 30_000;

pub(super) struct Violation {
    pub(super) rule: u8,
    pub(super) text: String,
}

/// The state of the nodes and the network.
#[derive(Default, PartialEq)]
pub(super) struct Links {
    pub(super) count: usize,
    /// Whether a change on the first node takes effect on the second one, which may be the same.
    pub(super) works: [[bool; 3]; 3],
    pub(super) has_stall: bool,
    /// Whether questions get lost.
    pub(super) is_lossy: bool,
}

/// What the oracle has concluded about one address.
#[derive(Default, Clone, Copy)]
struct Findings {
    /// When a working connection last had a registration here.
    held_ms: u64,
    /// When the nodes last had no chance to find the port open.
    shut_ms: u64,
    /// The latest tenure whose port all nodes must know to have been open.
    opened: Option<usize>,
    /// The overrides of this many tenures must have ended on all nodes.
    cleared: usize,
    /// Until this time is settled, the instance may be missing or be that of another client.
    contested_ms: u64,
    /// When the nodes last had the right to end the override.
    lapsed_ms: u64,
    /// Operators' requests up to this time may have ended with that override.
    void_ms: u64,
}

#[derive(Default)]
pub(super) struct Oracle {
    pub(super) links: Links,
    /// When a node last carried out a deletion of the service.
    pub(super) deleted_ms: u64,
    pub(super) now_ms: u64,
    /// When each link last didn't work.
    pub(super) broken_ms: [[u64; 3]; 3],
    /// The second node must know what the first one has done up to this time.
    known_ms: [[u64; 3]; 3],
    is_calm: bool,
    /// When the cluster last was not calm.
    pub(super) disturbed_ms: u64,
    /// When the links last changed, or a node last stalled.
    unsteady_ms: u64,
    /// Everything up to this time is settled.
    pub(super) settled_ms: u64,
    /// When each address last had an exception to the [promise](super::promise).
    pub(super) excepted_ms: [u64; ADDRESSES],
    /// When a question about each address last failed to reach a holder.
    pub(super) unanswered_ms: [u64; ADDRESSES],
    /// When an end last may have replaced an operator's removal of which a holder knew nothing.
    pub(super) overtaken_ms: [u64; ADDRESSES],
    findings: [Findings; ADDRESSES],
}

impl Oracle {
    pub(super) fn observe_links(&mut self, links: Links, now_ms: u64) {
        for from in 0..links.count {
            for to in 0..links.count {
                if !links.works[from][to] {
                    (self.broken_ms[from][to], self.disturbed_ms) = (now_ms, now_ms);
                } else if now_ms > self.broken_ms[from][to] + LAG_MS {
                    self.known_ms[from][to] = now_ms - LAG_MS;
                }
            }
        }
        if links.is_lossy {
            self.disturbed_ms = now_ms;
        }
        if now_ms > self.disturbed_ms + SETTLE_MS {
            self.settled_ms = now_ms - SETTLE_MS;
        }
        if links.has_stall || links != self.links {
            self.unsteady_ms = now_ms;
        }
        (self.links, self.is_calm) = (links, self.disturbed_ms < now_ms);
    }

    pub(super) fn observe(&mut self, history: &History, now_ms: u64) {
        self.now_ms = now_ms;
        for address in 0..ADDRESSES {
            self.findings[address] = self.observe_place(history, address);
        }
    }

    fn observe_place(&self, history: &History, address: usize) -> Findings {
        let (now_ms, place, mut found) = (self.now_ms, &history.places[address], self.findings[address]);
        let (tenure, is_calm) = (place.tenures.len() - 1, self.is_calm);
        let (mut recent, mut beating) = (0, 0);
        let (mut is_alive, mut is_held, mut left_ms) = (false, false, NEVER);
        for client in &place.tenures[tenure].clients {
            let client = &history.clients[*client];
            is_alive |= client.ended_ms == NEVER;
            is_held |= client.connection.is_some_and(|number| history.connections[number].registered_ms != NEVER);
            if client.ended_ms > self.settled_ms {
                recent += 1;
                beating += usize::from(client.is_beating);
                if client.has_deregistered {
                    left_ms = left_ms.min(client.ended_ms);
                }
            }
        }
        let listens = is_alive && place.tenures[tenure].listens_ms <= now_ms;
        if is_held {
            found.held_ms = now_ms;
        }
        if !is_held || !listens || !is_calm || place.is_behind_nat {
            found.shut_ms = now_ms;
        } else if now_ms > found.shut_ms + OPENING_MS {
            found.opened = Some(tenure);
        }
        if !is_alive && is_calm && found.cleared <= tenure {
            let expired_ms = self.expiry_ms(history, place, RETURN_MS);
            if now_ms > self.proof_ms(history, address).min(expired_ms + OVERRIDE_MS) {
                found.cleared = tenure + 1;
            }
        }
        // Two clients share the address, and the members have not agreed on one of their registrations.
        let is_split = recent > 1 && !is_calm;
        // A client that sends heartbeats shares the address with a connected one, and replaces its instance.
        let is_mixed = beating > 0 && beating < recent;
        // One of two clients has deregistered, and the other one is not there to object.
        let is_abandoned = is_alive && left_ms != NEVER && !is_held;
        // Or its member is out of reach, and a registration follows that looks like that of a new process.
        let is_followed = place.registrations.last().is_some_and(|last| last.request.done_ms >= left_ms);
        let is_abandoned = is_abandoned || (is_followed && self.disturbed_ms > self.settled_ms);
        // The port has accepted connections for an earlier process, and the new one doesn't listen yet.
        let looks_dead =
            is_alive && !listens && !place.is_behind_nat && found.cleared < tenure && !(is_held && is_calm);
        // The client has stayed away for longer than an override waits.
        let is_overdue = now_ms + LAG_MS >= found.held_ms + RETURN_MS + OVERRIDE_MS;
        if is_split || is_mixed || is_abandoned || looks_dead {
            found.contested_ms = now_ms;
        }
        if is_mixed || is_abandoned || looks_dead || is_overdue {
            found.lapsed_ms = now_ms;
        }
        if found.lapsed_ms > self.settled_ms {
            found.void_ms = now_ms;
        }
        found
    }

    pub(super) fn knows(&self, node: usize, request: Request) -> bool {
        request.done_ms <= self.known_ms[request.stamp.node as usize][node]
    }

    /// Returns when the latest tenure, which has ended, must be gone because of its closed port.
    fn proof_ms(&self, history: &History, address: usize) -> u64 {
        let place = &history.places[address];
        let has_opened = self.findings[address].opened == Some(place.tenures.len() - 1);
        if !has_opened || place.tenures.last().unwrap().clients.iter().any(|one| history.clients[*one].is_beating) {
            return NEVER;
        }
        let wait_ms = if self.is_calm { PROOF_MS + LAG_MS } else { FOREIGN_PROOF_MS };
        (released_ms(history, place) + wait_ms).max(self.unsteady_ms + FOREIGN_PROOF_MS)
    }

    /// Returns when the latest tenure, which has ended, must be gone without any proof.
    fn expiry_ms(&self, history: &History, place: &Place, wait_ms: u64) -> u64 {
        released_ms(history, place).max(self.disturbed_ms) + wait_ms + SETTLE_MS
    }

    /// Whether a deregistration must have ended a tenure on `node`. A half-open connection looks like a second
    /// client at the address. It delays the end, which then only comes if no fault or successor comes first. Several
    /// such connections vouch for each other until they are closed.
    fn has_left(&self, history: &History, place: &Place, tenure: usize, node: usize) -> bool {
        let Some(farewell) = place.tenures[tenure].farewell else { return false };
        let asked_ms = farewell.stamp.wall_ms();
        let connections = place.connections.iter().map(|number| &history.connections[*number]);
        let is_open = |one: &&Connection| history.clients[one.client].tenure <= tenure && one.closed_ms >= asked_ms;
        // The first of them is the one over which the deregistration came.
        match connections.filter(is_open).count() {
            0 | 1 => return self.knows(node, farewell),
            2 => {}
            _ => return false,
        }
        let farewells = place.tenures[tenure + 1..].iter().filter_map(|later| later.farewell);
        let mut requests = place.registrations.iter().map(|one| one.request).chain(farewells);
        let is_early = |one: Request| (asked_ms..asked_ms + SETTLE_MS).contains(&one.done_ms);
        self.disturbed_ms + LAG_MS < asked_ms && asked_ms < self.settled_ms && !requests.any(is_early)
    }

    pub(super) fn judge(
        &self,
        history: &History,
        node: usize,
        address: usize,
        shown: Option<Shown>,
    ) -> Result<(), Violation> {
        let is_contested = self.findings[address].contested_ms > self.settled_ms;
        let claim = if is_contested { None } else { self.claim(history, node, address) };
        let Some(shown) = shown else {
            return claim.map_or(Ok(()), |rule| violation(rule, "doesn't list a living client"));
        };
        self.judge_end(history, node, address, shown)?;
        if !is_contested {
            self.judge_revision(history, node, address, shown)?;
        }
        for field in 0..FIELDS.len() {
            // A client that the node needn't list may be shown as unhealthy.
            let may_be_silent = claim.is_none() || history.sender(shown.revision).is_beating;
            if field != HEALTHY || shown.values[field] > 0 || !may_be_silent {
                self.judge_field(history, node, address, shown, field)?;
            }
        }
        Ok(())
    }

    /// Returns the rule by which `node` must list an instance at the address, if there is one.
    fn claim(&self, history: &History, node: usize, address: usize) -> Option<u8> {
        let place = &history.places[address];
        for one in place.registrations.iter().rev() {
            if history.sender(one.revision).ended_ms != NEVER || !self.knows(node, one.request) {
                continue;
            }
            if place.removals.iter().any(|removal| removal.stamp > one.request.stamp) {
                return None;
            }
            match one.connection.map(|number| history.connections[number].cut_ms) {
                Some(NEVER) => return Some(1),
                Some(cut_ms) if cut_ms < self.findings[address].contested_ms + SETTLE_MS => {}
                Some(cut_ms) if self.now_ms + LAG_MS < cut_ms + RETURN_MS => return Some(2),
                None if self.disturbed_ms.max(self.deleted_ms) < self.settled_ms => return Some(6),
                Some(_) | None => {}
            }
        }
        None
    }

    /// Fails if the instance should be gone.
    fn judge_end(&self, history: &History, node: usize, address: usize, shown: Shown) -> Result<(), Violation> {
        let (place, sender) = (&history.places[address], history.sender(shown.revision));
        let is_in_force = |removal: &Request| {
            let is_latest = place.registrations.last().is_some_and(|last| last.request.stamp < removal.stamp);
            is_latest
                && self.knows(node, *removal)
                && removal.done_ms > self.findings[address].void_ms.max(self.overtaken_ms[address])
        };
        if place.removals.iter().any(is_in_force) {
            return violation(3, "lists what an operator has removed");
        }
        if sender.ended_ms == NEVER {
            return Ok(());
        }
        if !sender.is_beating && self.has_left(history, place, sender.tenure, node) {
            return violation(5, "lists a client that has deregistered");
        }
        if self.now_ms > self.proof_ms(history, address) {
            return violation(5, "lists a client whose port is closed");
        }
        if self.now_ms > self.expiry_ms(history, place, if sender.is_beating { BEATS_MS } else { RETURN_MS }) {
            return violation(5, "lists a client that should have expired");
        }
        Ok(())
    }

    /// Fails if another registration should have replaced the one that is shown. Of two living clients, either counts.
    fn judge_revision(&self, history: &History, node: usize, address: usize, shown: Shown) -> Result<(), Violation> {
        let (place, client) = (&history.places[address], history.revisions[shown.revision].client);
        let Client { tenure, ended_ms, .. } = history.clients[client];
        let is_closed = |number: &usize| {
            let connection = &history.connections[*number];
            connection.cut_ms == NEVER || connection.closed_ms < self.settled_ms
        };
        let is_gone = ended_ms < self.settled_ms && place.connections.iter().all(is_closed);
        for one in &place.registrations {
            let is_successor = one.revision > shown.revision
                && (history.revisions[one.revision].client == client || history.sender(one.revision).tenure > tenure);
            if is_successor && self.knows(node, one.request) {
                return violation(1, "lists an outdated registration");
            }
            if is_gone
                && one.connection.is_some_and(|number| history.connections[number].cut_ms == NEVER)
                && self.knows(node, one.request)
            {
                return violation(1, "lists a client that has gone instead of the one that stays");
            }
        }
        Ok(())
    }

    /// Goes through the edits of a field, from the latest one back to the first that must be in force.
    fn judge_field(
        &self,
        history: &History,
        node: usize,
        address: usize,
        shown: Shown,
        field: usize,
    ) -> Result<(), Violation> {
        let (place, found, sender) =
            (&history.places[address], &self.findings[address], history.sender(shown.revision));
        let (value, sent) = (shown.values[field], history.revisions[shown.revision].values[field]);
        let wrong = |rule, right| violation(rule, &format!("shows {} as {value} instead of {right}", FIELDS[field]));
        // Without a proof of the end in between, nodes can't tell a new process from a client that returns.
        let has_ended = |edit: &Edit| {
            let mut between = edit.tenure..sender.tenure;
            between.any(|tenure| tenure + 1 == found.cleared || self.has_left(history, place, tenure, node))
        };
        // A member may have found the port closed, and its news may come before the end of the instance.
        let is_dead = |client: &usize| history.clients[*client].ended_ms != NEVER;
        let is_over = !place.is_behind_nat && place.tenures[sender.tenure].clients.iter().all(is_dead);
        for edit in place.edits[field].iter().rev() {
            if sender.is_beating || has_ended(edit) {
                continue;
            }
            let right = edit.value.unwrap_or(sent);
            if value == right {
                return Ok(());
            }
            let is_own = edit.tenure == sender.tenure && edit.request.done_ms > found.void_ms;
            if is_own && !is_over && edit.is_binding && self.knows(node, edit.request) {
                return wrong(if edit.value.is_some() { 2 } else { 3 }, right);
            }
        }
        if value == sent { Ok(()) } else { wrong(2, sent) }
    }
}

/// Returns since when the address has had neither a client nor a connection that looks open.
fn released_ms(history: &History, place: &Place) -> u64 {
    let ends = place.tenures.last().unwrap().clients.iter().map(|client| history.clients[*client].ended_ms);
    ends.chain(place.connections.iter().map(|number| history.connections[*number].closed_ms)).max().unwrap_or(0)
}

fn violation(rule: u8, text: &str) -> Result<(), Violation> {
    Err(Violation { rule, text: text.to_owned() })
}
