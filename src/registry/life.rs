//! Decides whether the client of an ephemeral instance is alive.
//!
//! [`Registry::signs`] collects what this node knows about a client, and [`life`] draws the conclusion. Each caller names
//! its [`Case`], which says from when on the silence counts, and how long it may be:
//!
//! | case | the silence counts from | timeout |
//! |---|---|---|
//! | [timer](Case::Timer) | the last sign of life | that of the instance |
//! | [silent connection](Case::SilentConnection), whose port is lost too | its last message | 15 s |
//! | any other silent connection | its last message | 25 s |
//! | a silent connection that the node could not hear for a while | the end of that time | at least that of the instance |
//! | [silent port](Case::SilentPort) of a lost member's client | the first unanswered probe | 30 s |
//! | [rival](Case::Rival) of a connection | the last heartbeat | a second less than that of the instance |
//!
//! The end of an isolation lets each silence begin anew. But all isolations together excuse no more of one silence than
//! `nacre.restore.max-downtime-ms`. The first row that fits then decides:
//!
//! | what this node knows | result |
//! |---|---|
//! | an open connection to this node has registered the instance, and is not silent | [`Life::Held`] |
//! | the silence is within the timeout | [`Life::Heard`] |
//! | the pulse of a peer says that a connection to that peer has registered it too | [`Life::Unknown`] |
//! | this member is cut off, and the client may be with the others | [`Life::Unknown`] |
//! | the client is on another machine, and an isolation, which this node may be in, would excuse it | [`Life::Unknown`] |
//! | the silence is beyond the time for a removal | [`Life::Dead`] |
//! | anything else | [`Life::Silent`] |
//!
//! `hearing` and `leases` say from when on a silence counts. A port that has been open can tell more than a silence:
//!
//! | the port | so |
//! |---|---|
//! | accepts a connection, and the instance is presumed dead because of a silence | that is a sign of life ([`heals`]) |
//! | has been registered by another application since that presumption | it proves nothing, so the instance is presumed dead until its client is back |
//! | refuses one in the node's first 10 s, on another machine and without a second signal | nothing follows ([`Refusal`]) |
//! | refuses one, and no connection has held the instance in this run | it is presumed dead until the port is open again |
//! | has refused each one for 3 s, or refuses one after the end of a connection | its process has ended |

use super::leases::member_of;
use super::{Registry, Service, Slot, digest};
use crate::model::DEFAULT_BEAT_TIMEOUT_MS;
use crate::model::command::Presumption;
use crate::model::return_time::{MAX_SILENCE_MS, Rhythm};

/// If no other machine has sent anything for this many ms, the node may have lost its network. Most living clients send
/// something every 5 s.
pub(crate) const QUIET_MS: u64 = 5_500;
/// An idle client is heard up to this many ms after its question has become due, because the node only asks once a
/// second.
const ASKING_MS: u64 = 1_500;
/// The instance of a lost member's client is unhealthy when its port has been silent for this many ms.
const SILENT_PORT_MS: u64 = 30_000;
/// A connection takes an instance back from a silent HTTP client this many ms before that client's timeout.
const RIVAL_MARGIN_MS: u64 = 1_000;
/// For this many ms after its start, network policies and sidecars may still reject the connections of a node.
pub(crate) const ADMISSION_MS: u64 = 10_000;
/// A living process may close its port for this many ms, for example to reload its web server.
const RELOAD_MS: u64 = 3_000;

/// What a node knows about the client of one instance. All times are in ms.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Signs {
    /// The number of the member that had the client's connection. `None` for a client that sends heartbeats.
    member: Option<u32>,
    is_held: bool,
    /// Whether a peer lists the address in its pulse.
    is_shared: bool,
    /// The silence after which the instance is unhealthy, by its registration.
    timeout_ms: u64,
    /// The latest sign of life, or 0 if there was none.
    heard_ms: u64,
    /// The time from which the silence counts. It is later than `heard_ms` if this node couldn't listen in between.
    silent_from_ms: u64,
    /// Whether `silent_from_ms` may move back, because a heartbeat is [pending](super::unchecked).
    is_pending: bool,
    /// The end of the latest time in which clients may have been unable to reach this node.
    excused_ms: u64,
    /// Since when this member has been cut off from the majority.
    cut_since_ms: Option<u64>,
    /// For how long no other machine has sent anything, if that may be the cause of this silence.
    quiet_ms: Option<u64>,
    /// When the latest isolation has ended, or 0.
    isolated_until_ms: u64,
    /// The longest part of a silence that isolations may excuse.
    longest_excuse_ms: u64,
}

/// Why somebody asks whether a client lives. All times are in ms.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Case {
    /// The timer of the instance has ended.
    Timer(Timeouts),
    /// All connections that hold the instance have left a question unanswered.
    SilentConnection {
        /// Their latest message.
        heard_ms: u64,
        /// Since when the node has read its connections without a break.
        reading_since_ms: u64,
        rhythm: Rhythm,
        /// Whether the port has been open, and now accepts no connection. Only with that evidence is the client given
        /// up before its connection is.
        is_port_lost: bool,
    },
    /// The client's member is lost, and the port of its instance has not answered since this time.
    SilentPort { since_ms: u64 },
    /// A client that sends heartbeats has registered an address that a connection holds.
    Rival,
}

/// The longest silences that a caller accepts, in ms.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Timeouts {
    pub(crate) healthy_ms: u64,
    pub(crate) listed_ms: u64,
    /// A member that is cut off leaves a shorter silence unjudged.
    pub(crate) cut_off_ms: u64,
    /// A shorter quiet can't explain the silence.
    pub(crate) quiet_ms: u64,
}

impl Timeouts {
    /// Returns the timeouts of a caller that removes nothing.
    fn of_health(healthy_ms: u64) -> Self {
        Self { healthy_ms, listed_ms: u64::MAX, cut_off_ms: 0, quiet_ms: QUIET_MS }
    }
}

impl Signs {
    pub(crate) fn member(&self) -> Option<u32> {
        self.member
    }

    pub(crate) fn is_pending(&self) -> bool {
        self.is_pending
    }

    pub(crate) fn is_cut_off(&self) -> bool {
        self.cut_since_ms.is_some()
    }

    /// Whether the loss of this node's network would explain the silence.
    pub(crate) fn may_be_isolated(&self) -> bool {
        self.quiet_ms.is_some()
    }

    /// Returns the time from which the silence counts.
    pub(crate) fn silent_from_ms(&self, case: Case) -> u64 {
        self.after_isolation_ms(case, self.isolated_until_ms)
    }

    /// Returns the time from which the silence counts if the node's last isolation ends at `end_ms`.
    fn after_isolation_ms(&self, case: Case, end_ms: u64) -> u64 {
        let from_ms = self.unexcused_from_ms(case);
        end_ms.clamp(from_ms, from_ms.saturating_add(self.longest_excuse_ms))
    }

    fn unexcused_from_ms(&self, case: Case) -> u64 {
        match case {
            Case::Timer(_) | Case::Rival => self.silent_from_ms,
            Case::SilentConnection { heard_ms, reading_since_ms, .. } => {
                heard_ms.max(reading_since_ms).max(self.excused_ms)
            }
            Case::SilentPort { since_ms } => self.silent_from_ms.max(since_ms),
        }
    }

    /// Returns the first moment at which the client no longer counts as heard.
    pub(crate) fn due_ms(&self, case: Case) -> u64 {
        let timeouts = self.timeouts(case);
        self.silent_from_ms(case).saturating_add(timeouts.healthy_ms.min(timeouts.listed_ms)).saturating_add(1)
    }

    fn timeouts(&self, case: Case) -> Timeouts {
        match case {
            Case::Timer(timeouts) => timeouts,
            Case::SilentConnection { heard_ms, rhythm, is_port_lost, .. } => {
                let is_early = is_port_lost && rhythm == Rhythm::Quick;
                let usual_ms = if is_early { DEFAULT_BEAT_TIMEOUT_MS } else { MAX_SILENCE_MS };
                let quiet_ms = QUIET_MS.min(usual_ms - rhythm.silent_ms() - ASKING_MS);
                // A client that may have been unable to reach this node has the same time as after a restart.
                let is_excused = self.excused_ms.max(self.isolated_until_ms) > heard_ms;
                let healthy_ms = if is_excused { usual_ms.max(self.timeout_ms) } else { usual_ms };
                Timeouts { quiet_ms, ..Timeouts::of_health(healthy_ms) }
            }
            Case::SilentPort { .. } => Timeouts::of_health(SILENT_PORT_MS - 1),
            Case::Rival => Timeouts::of_health(self.timeout_ms.saturating_sub(RIVAL_MARGIN_MS + 1)),
        }
    }
}

/// The conclusion about a client. The module comment has the conditions.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Life {
    Held,
    Heard,
    /// Only the peers can tell, or nobody while this node is isolated.
    Unknown,
    /// The instance is to be shown as unhealthy.
    Silent,
    /// The instance is to be removed.
    Dead,
}

/// Judges a client at `now_ms`.
pub(crate) fn life(signs: &Signs, case: Case, now_ms: u64) -> Life {
    let timeouts = signs.timeouts(case);
    let silence_ms = now_ms.saturating_sub(signs.silent_from_ms(case));
    // A cut-off member asks its connected clients to move, so the end of a connection proves nothing.
    let may_be_elsewhere = |cut_ms| signs.member.is_some() || signs.heard_ms <= cut_ms;
    let is_cut_off = silence_ms <= timeouts.cut_off_ms && signs.cut_since_ms.is_some_and(may_be_elsewhere);
    let timeout_ms = timeouts.healthy_ms.min(timeouts.listed_ms);
    let is_excusable = now_ms.saturating_sub(signs.after_isolation_ms(case, now_ms)) <= timeout_ms;
    let may_be_isolated = is_excusable && signs.quiet_ms.is_some_and(|quiet_ms| quiet_ms >= timeouts.quiet_ms);
    if signs.is_held && !matches!(case, Case::SilentConnection { .. }) {
        Life::Held
    } else if silence_ms <= timeout_ms {
        Life::Heard
    } else if signs.is_shared || is_cut_off || may_be_isolated {
        Life::Unknown
    } else if silence_ms > timeouts.listed_ms {
        Life::Dead
    } else {
        Life::Silent
    }
}

/// Whether a probe that the port of this instance has accepted is a sign of life.
pub(crate) fn heals(slot: &Slot) -> bool {
    slot.presumption() == Some(Presumption::Silence)
}

/// What a node knows when the port of an instance that no connection holds refuses a probe.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Refusal {
    /// For how many ms the node has run.
    pub(crate) run_ms: u64,
    /// Whether the port is on the node's own machine, so that no network policy stands in between.
    pub(crate) is_local: bool,
    /// Whether the port has accepted a probe in this run, or the client has ended a connection in it.
    pub(crate) has_second_signal: bool,
    /// Whether the instance is restored, and no connection has held it in this run.
    pub(crate) is_restored: bool,
    /// For how many ms the port has given nothing but refusals that count.
    pub(crate) closed_ms: u64,
}

/// What a [`Refusal`] proves.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Proof {
    Nothing,
    /// Callers can't reach the process, but it may live.
    ClosedPort,
    EndedProcess,
}

impl Refusal {
    pub(crate) fn proof(self) -> Proof {
        if self.run_ms < ADMISSION_MS && !self.is_local && !self.has_second_signal {
            Proof::Nothing
        } else if self.is_restored && self.closed_ms < RELOAD_MS {
            Proof::ClosedPort
        } else {
            Proof::EndedProcess
        }
    }
}

impl Registry {
    /// Collects what this node knows about the client of a listed instance.
    pub(crate) fn signs(&self, service: &Service, slot: &Slot, now_ms: u64) -> Signs {
        let (member, timeout_ms) = slot.with(|known| (member_of(known), known.beat_timeout_ms()));
        let hash = || digest::of_pair(service.number(), slot.address());
        let isolation = &self.hearing.isolation;
        let pending_ms = self.hearing.unchecked.pending_ms(hash);
        let refused_ms =
            if self.is_heard(service, slot) { 0 } else { self.hearing.refusals.until_ms(slot.ip(), now_ms) };
        Signs {
            member,
            is_held: member.is_some() && self.held.contains(&slot.key(service.key())),
            is_shared: member.is_some() && self.leases.is_shared(hash),
            timeout_ms,
            heard_ms: service.heard_ms(slot),
            silent_from_ms: self.hearing.unchecked.paused_until_ms(
                hash,
                pending_ms,
                self.silent_from_ms(service, slot).max(refused_ms),
            ),
            is_pending: pending_ms.is_some(),
            excused_ms: self.hearing.excused_ms().max(self.hearing.cut_until_ms()),
            cut_since_ms: self.hearing.cut_since_ms(now_ms),
            quiet_ms: if slot.is_remote() && !slot.is_spared() { isolation.quiet_ms(service, now_ms) } else { None },
            isolated_until_ms: isolation.ended_ms(),
            longest_excuse_ms: isolation.longest_ms(),
        }
    }

    /// Works like [`life`], for a caller that would take the instance from clients. That may have to wait for a look
    /// at the network, which this call asks for.
    pub(crate) fn verdict(&self, signs: &Signs, case: Case, now_ms: u64) -> Life {
        let life = life(signs, case, now_ms);
        if life == Life::Unknown && signs.quiet_ms.is_some() {
            self.hearing.isolation.ask();
        }
        life
    }
}

#[cfg(test)]
mod tests;
