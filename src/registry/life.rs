//! Decides whether the client of an ephemeral instance is alive.
//!
//! [`Registry::signs`] collects what this node knows about a client, and [`life`] draws the conclusion. The timers of
//! `health` and the keeper of connected clients both ask here, each with its own [`Timeouts`]. The first row that fits
//! decides:
//!
//! | what this node knows | result |
//! |---|---|
//! | an open connection to this node has registered the instance, and is not silent | [`Life::Held`] |
//! | the silence is within the timeout | [`Life::Heard`] |
//! | the pulse of a peer says that a connection to that peer has registered it too | [`Life::Unknown`] |
//! | this member is cut off, and the client may be with the others | [`Life::Unknown`] |
//! | the client is on another machine, and this node is or may be isolated | [`Life::Unknown`] |
//! | the silence is beyond the time for a removal | [`Life::Dead`] |
//! | anything else | [`Life::Silent`] |
//!
//! `hearing` and `leases` say from when on a silence counts.

use super::leases::member_of;
use super::{Registry, Service, Slot, digest};
use crate::model::DEFAULT_BEAT_TIMEOUT_MS;
use crate::model::return_time::{MAX_SILENCE_MS, Rhythm};

/// If no other machine has sent anything for this many ms, the node may have lost its network. Most living clients send
/// something every 5 s.
pub(crate) const QUIET_MS: u64 = 5_500;
/// An idle client is heard up to this many ms after its question has become due, because the node only asks once a
/// second.
const ASKING_MS: u64 = 1_500;

/// What a node knows about the client of one instance. All times are in ms.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Signs {
    /// The number of the member that had the client's connection. `None` for a client that sends heartbeats.
    pub(crate) member: Option<u32>,
    pub(crate) is_held: bool,
    /// Whether a peer lists the address in its pulse.
    pub(crate) is_shared: bool,
    /// The latest sign of life, or 0 if there was none.
    pub(crate) heard_ms: u64,
    /// The time from which the silence counts. It is later than `heard_ms` if this node couldn't listen in between.
    pub(crate) silent_from_ms: u64,
    /// Since when this member has been cut off from the majority.
    pub(crate) cut_since_ms: Option<u64>,
    /// For how long no other machine has sent anything, if that may be the cause of this silence.
    pub(crate) quiet_ms: Option<u64>,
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
    pub(crate) fn of_health(healthy_ms: u64) -> Self {
        Self { healthy_ms, listed_ms: u64::MAX, cut_off_ms: 0, quiet_ms: QUIET_MS }
    }

    /// Returns the timeouts of a silent connection. `is_port_lost` says whether the port of its instance has been open,
    /// and now accepts no connection. Only with that evidence is the client given up before its connection is.
    pub(crate) fn of_silence(rhythm: Rhythm, is_port_lost: bool) -> Self {
        let is_early = is_port_lost && rhythm == Rhythm::Quick;
        let healthy_ms = if is_early { DEFAULT_BEAT_TIMEOUT_MS } else { MAX_SILENCE_MS };
        let quiet_ms = QUIET_MS.min(healthy_ms - rhythm.silent_ms() - ASKING_MS);
        Self { quiet_ms, ..Self::of_health(healthy_ms) }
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
pub(crate) fn life(signs: &Signs, timeouts: Timeouts, now_ms: u64) -> Life {
    let silence_ms = now_ms.saturating_sub(signs.silent_from_ms);
    // A cut-off member asks its connected clients to move, so the end of a connection proves nothing.
    let may_be_elsewhere = |cut_ms| signs.member.is_some() || signs.heard_ms <= cut_ms;
    let is_cut_off = silence_ms <= timeouts.cut_off_ms && signs.cut_since_ms.is_some_and(may_be_elsewhere);
    let may_be_isolated = signs.quiet_ms.is_some_and(|quiet_ms| quiet_ms >= timeouts.quiet_ms);
    if signs.is_held {
        Life::Held
    } else if silence_ms <= timeouts.healthy_ms.min(timeouts.listed_ms) {
        Life::Heard
    } else if signs.is_shared || is_cut_off || may_be_isolated {
        Life::Unknown
    } else if silence_ms > timeouts.listed_ms {
        Life::Dead
    } else {
        Life::Silent
    }
}

impl Registry {
    /// Collects what this node knows about the client of a listed instance.
    pub(crate) fn signs(&self, service: &Service, slot: &Slot, now_ms: u64) -> Signs {
        let member = slot.with(member_of);
        let hash = || digest::of_pair(service.number(), slot.address());
        Signs {
            member,
            is_held: member.is_some() && self.held.contains(&slot.key(service.key())),
            is_shared: member.is_some() && self.leases.is_shared(hash),
            heard_ms: service.heard_ms(slot),
            silent_from_ms: self.hearing.unchecked.paused_until_ms(hash, self.silent_from_ms(service, slot)),
            cut_since_ms: self.hearing.cut_since_ms(now_ms),
            quiet_ms: slot.is_remote().then(|| self.hearing.isolation.quiet_ms(service, now_ms)).flatten(),
        }
    }

    /// Works like [`life`], for a caller that would take the instance from clients. That may have to wait for a look
    /// at the network, which this call asks for.
    pub(crate) fn verdict(&self, signs: &Signs, timeouts: Timeouts, now_ms: u64) -> Life {
        let life = life(signs, timeouts, now_ms);
        if life == Life::Unknown && signs.quiet_ms.is_some() {
            self.hearing.isolation.ask();
        }
        life
    }
}

#[cfg(test)]
mod tests {
    use super::Life::{Dead, Heard, Held, Silent, Unknown};
    use super::*;

    #[test]
    fn each_kind_of_client_is_judged_by_its_silence() {
        let timeouts = Timeouts { healthy_ms: 15, listed_ms: 30, cut_off_ms: 180, quiet_ms: 5 };
        let beating = Signs { heard_ms: 100, silent_from_ms: 100, ..Signs::default() };
        let connected = Signs { member: Some(2), ..beating };
        let cut_at = |since_ms, signs| Signs { cut_since_ms: Some(since_ms), ..signs };
        let times = [115, 116, 130, 131, 280, 281];
        let cases = [
            ("beating", beating, [Heard, Silent, Silent, Dead, Dead, Dead]),
            ("disconnected", connected, [Heard, Silent, Silent, Dead, Dead, Dead]),
            ("held", Signs { is_held: true, ..connected }, [Held; 6]),
            ("held in a cut", cut_at(100, Signs { is_held: true, ..connected }), [Held; 6]),
            ("shared", Signs { is_shared: true, ..connected }, [Heard, Unknown, Unknown, Unknown, Unknown, Unknown]),
            ("in a short quiet", Signs { quiet_ms: Some(4), ..beating }, [Heard, Silent, Silent, Dead, Dead, Dead]),
            ("isolated", Signs { quiet_ms: Some(5), ..beating }, [Heard, Unknown, Unknown, Unknown, Unknown, Unknown]),
            ("after a pause", Signs { silent_from_ms: 115, ..beating }, [Heard, Heard, Heard, Silent, Dead, Dead]),
            ("heard before a cut", cut_at(100, beating), [Heard, Unknown, Unknown, Unknown, Unknown, Dead]),
            ("heard in a cut", cut_at(99, beating), [Heard, Silent, Silent, Dead, Dead, Dead]),
            ("disconnected in a cut", cut_at(99, connected), [Heard, Unknown, Unknown, Unknown, Unknown, Dead]),
        ];
        for (name, signs, expected) in cases {
            assert_eq!(times.map(|now_ms| life(&signs, timeouts, now_ms)), expected, "{name}");
        }
        assert_eq!(life(&beating, Timeouts::of_health(15), u64::MAX), Silent);
        assert_eq!(life(&beating, Timeouts { listed_ms: 5, ..timeouts }, 106), Dead);
    }
}
