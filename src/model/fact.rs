//! Decides which of several copies of an ephemeral instance is the newest (`spec/replication.md` 2).
//!
//! Every node has a copy of every instance. Changes may reach a node late, twice or in the wrong order. So each copy
//! has a [`Version`], and the copy with the greatest version wins.
//!
//! A version has two parts. The [`Stamp`] changes when a client or an operator changes the instance. The mark is a
//! counter: it goes up when the instance expires, and again when it comes back. The stamp is compared first. So a new
//! registration always wins over the expiry of an earlier one. The override of a connected client's instance has
//! stamps of its own ([`parts`](super::parts)).

use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::{Instance, InstanceKey};

/// The time of a request that changed an instance, and the node that received the request. No two requests have the
/// same stamp, and a later request has a greater stamp.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Stamp {
    /// When the node received the request that changed an instance, in microseconds. This is the time of the
    /// [`ClusterClock`](super::clock::ClusterClock), which all nodes of a cluster share.
    pub time_us: u64,
    /// Number of the node that received the request. If two nodes received requests in the same microsecond, the
    /// request to the node with the greater number counts as the later one.
    pub node: u32,
}

impl Stamp {
    /// Returns a stamp that is one microsecond later. A stamp is the time of a change together with the number of a
    /// node.
    ///
    /// A change that no request has asked for, such as the removal of a dead client's instance, gets the successor of
    /// the previous stamp. So all nodes give it the same one, and it loses against every later request.
    #[must_use]
    pub fn successor(self) -> Self {
        Self { time_us: self.time_us.saturating_add(1), ..self }
    }

    /// Returns the time of this stamp as Unix time in ms. It is as accurate as the system clocks of the nodes.
    pub fn wall_ms(self) -> u64 {
        self.time_us / 1_000
    }
}

/// The version of an ephemeral instance. When two nodes have different copies, the copy with the greater version is the
/// newer one.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Version {
    /// The time of the latest request that changed the instance, and the node that received this request.
    pub stamp: Stamp,
    /// Counts how many times the instance has expired or come back since the latest request that changed it. If the
    /// number is odd, the instance has expired.
    pub mark: u32,
}

/// The mark begins at this number instead of 0 if the weight and the metadata are known to be those of a client that
/// sends heartbeats. Any other change, also by an earlier release, sets it back to 0.
const CLIENT_MARK: u32 = 1 << 31;

impl Version {
    /// Returns the version that an instance gets when a request changes it. `stamp` contains the time of this request.
    pub(crate) fn new(stamp: Stamp) -> Self {
        Self { stamp, mark: 0 }
    }

    /// Like [`new`](Self::new), for values that come from the instance's own client.
    pub(crate) fn of_client(stamp: Stamp) -> Self {
        Self { stamp, mark: CLIENT_MARK }
    }

    /// Whether it is known that no operator has set the weight or the metadata.
    pub(crate) fn is_of_client(self) -> bool {
        self.mark >= CLIENT_MARK
    }

    /// Returns whether the instance has expired because its client stopped sending heartbeats. `mark` goes up by one
    /// when the instance expires, and again when it comes back. So an odd `mark` means that the instance has expired.
    pub fn is_expired(self) -> bool {
        self.mark % 2 == 1
    }

    /// Returns the version that an instance gets when it expires, and also when an expired instance comes back. Each
    /// call inverts the result of [`is_expired`](Self::is_expired).
    #[must_use]
    pub(crate) fn flipped(self) -> Self {
        Self { mark: self.mark.saturating_add(1), ..self }
    }
}

/// A copy of an instance that one node sends to another.
///
/// Raft replicates persistent instances, but not their health. So the receiver only uses the health from the copy of a
/// persistent instance. The copy must come from the node that runs the health checks for this instance. Its field
/// `enabled` has another meaning in such a copy: it is false if the checked port has closed. Nodes of 0.7.0 ignore it.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Fact {
    /// Key of the instance.
    pub key: InstanceKey,
    /// Properties and version of the instance.
    pub instance: Arc<Instance>,
    /// Time in ms since the last heartbeat from the instance's client. `None` if the node that sends this struct has
    /// heard of no heartbeat since it was started. A persistent instance has no heartbeats, so this number says at
    /// which position of the Raft log the sender has read its health.
    pub age_ms: Option<u64>,
}

/// Nodes tell each other when a client sent its last heartbeat. Two reports about the same heartbeat differ a little,
/// because messages between nodes take some time. Times that are less than this many ms apart count as the same
/// heartbeat.
pub(crate) const SAME_BEAT_MS: u64 = 1_000;

/// What [`Fact::age_ms`] says. The greatest numbers are markers, which earlier releases take for very old signs of life.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Age {
    /// The sender has heard nothing of the client since its start.
    Unheard,
    /// The last sign of life was this many ms ago.
    Heard(u64),
    /// The sender has read the health of a persistent instance at this position of the Raft log.
    Position(u64),
    /// The sender presumed a connected client dead when it sent the copy. Only a delay of 0 travels between nodes.
    Presumed { delay_ms: u16 },
    /// The instance had expired or was presumed dead on the member to which its client was connected. That member has
    /// waited for the client, so no other one has to. This never travels between nodes.
    Verdict { delay_ms: u16 },
}

impl Age {
    /// Returns the value of [`Fact::age_ms`]. The two markers share the greatest numbers: verdicts have the odd ones and
    /// presumptions the even ones, and each ms of delay lowers the number by two.
    pub(crate) fn encode(self) -> Option<u64> {
        match self {
            Self::Unheard => None,
            Self::Heard(number) | Self::Position(number) => Some(number),
            Self::Verdict { delay_ms } => Some(u64::MAX - 2 * u64::from(delay_ms)),
            Self::Presumed { delay_ms } => Some(u64::MAX - 2 * u64::from(delay_ms) - 1),
        }
    }

    /// Returns the age with which a copy arrives that has been on its way for `delay_ms`.
    pub(crate) fn delayed(self, delay_ms: u64) -> Self {
        match self {
            Self::Heard(age_ms) => Self::Heard(age_ms.saturating_add(delay_ms)),
            Self::Presumed { .. } => Self::Presumed { delay_ms: delay_ms.try_into().unwrap_or(u16::MAX) },
            Self::Unheard | Self::Position(_) | Self::Verdict { .. } => self,
        }
    }
}

impl Fact {
    pub(crate) fn age(&self) -> Age {
        let Some(number) = self.age_ms else { return Age::Unheard };
        match u16::try_from((u64::MAX - number) / 2) {
            _ if !self.key.ephemeral => Age::Position(number),
            Ok(delay_ms) if number % 2 == 1 => Age::Verdict { delay_ms },
            Ok(delay_ms) => Age::Presumed { delay_ms },
            Err(_) => Age::Heard(number),
        }
    }

    /// Notes that this copy has come from the member with the number `node`.
    pub fn note_sender(&mut self, node: u32) {
        let is_its_client = self.instance.connected_client().is_some_and(|client| client.node == node);
        let age = match self.age() {
            Age::Presumed { delay_ms } if is_its_client => Age::Verdict { delay_ms },
            _ if is_its_client && self.instance.version.is_expired() => Age::Verdict { delay_ms: 0 },
            Age::Presumed { .. } => Age::Unheard,
            unchanged => unchanged,
        };
        self.age_ms = age.encode();
    }

    fn is_presumed(&self) -> bool {
        matches!(self.age(), Age::Presumed { .. })
    }

    pub(crate) fn is_verdict(&self) -> bool {
        matches!(self.age(), Age::Verdict { .. })
    }

    /// Returns whether this copy of an instance contains news compared with `other`. That is the case if its version is
    /// greater, if it reports a later heartbeat of the client, or if the overrides differ. For a connected client, it
    /// is also news if a copy of the same version has ended, is presumed dead or has another health.
    pub fn is_later_than(&self, other: &Self) -> bool {
        let is_younger = match (self.age(), other.age()) {
            (Age::Heard(age_ms), Age::Heard(other_ms)) => age_ms.saturating_add(SAME_BEAT_MS) <= other_ms,
            (Age::Heard(_), _) => true,
            (age, other_age) => age != Age::Unheard && other_age == Age::Unheard,
        };
        let [mine, theirs] = [self, other].map(|fact| fact.instance.layers().map(|layers| &layers.over));
        let has_presumption = self.is_presumed() && !other.is_presumed();
        let (one, other) = (&self.instance, &other.instance);
        let differs = (one.removed, one.healthy) != (other.removed, other.healthy) || has_presumption;
        let is_tie = one.version == other.version && differs;
        let is_disputed = is_tie && one.connected_client().is_some();
        one.version > other.version || mine != theirs || is_disputed || is_younger
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_change_is_newer_than_every_earlier_expiry() {
        let stamp = |time_us, node| Stamp { time_us, node };
        let old = Version::new(stamp(5, 9));
        let versions =
            [old, old.flipped(), old.flipped().flipped(), Version::new(stamp(6, 1)), Version::new(stamp(6, 2))];
        assert!(versions.is_sorted());
        assert_eq!(versions.map(Version::is_expired), [false, true, false, false, false]);
        assert!(old.stamp.successor() > old.stamp && old.stamp.successor() < stamp(7, 0));
    }
}
