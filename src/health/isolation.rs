//! Finds out whether a single node has lost its own network. It then can't know who has died.
//!
//! The node looks when a remote instance is about to be taken from callers. It is isolated if all of these hold:
//!
//! - At least [`MIN_SILENT`] remote instances are silent.
//! - No client or person on another machine has sent a request for [`QUIET_MS`].
//! - It has tried some of their addresses, and none has accepted or refused the connection.
//!
//! Such a request ends the isolation, and all timeouts begin anew. The instances are then [spared](Slot::is_spared), and
//! only count for another isolation once any of them has been heard. So the requests of one script keep no dead
//! instance, but a link may return for a moment and fail again.
//!
//! The rule doesn't count missing heartbeats, as Eureka's self-preservation does. There, a scale-down can keep dead
//! instances listed for good.

use std::collections::BTreeMap;
use std::io::ErrorKind;
use std::net::{SocketAddr, TcpStream, UdpSocket};
use std::sync::Arc;
use std::thread::{Builder, JoinHandle};
use std::time::Duration;

use foldhash::HashSet;

use super::checks::reach::Reach;
use crate::model::address::ip_of;
use crate::model::command::Presumption;
use crate::model::{DEFAULT_DELETE_TIMEOUT_MS, Instance};
use crate::registry::isolation::Finding;
use crate::registry::{Registry, Slot};

const MIN_SILENT: usize = 3;
const QUIET_MS: u64 = 10_000;
/// The node tries at most this many machines.
const MAX_TRIED: usize = 8;
const CONNECT_WAIT: Duration = Duration::from_secs(1);
/// An isolated node looks at this interval in ms which services have a living instance.
const SURVEY_MS: u64 = 1_000;
/// After an isolation, the node looks at the same interval whether a spared instance has been heard. It does so for this
/// many ms, which is more than the default timeout of any client.
const RETURN_MS: u64 = 90_000;

/// Looks for an isolation, and tells the registry what it finds.
pub(crate) struct Watch {
    reach: Reach,
    /// Connects to a port, and returns whether its machine has answered.
    answers: fn(SocketAddr) -> bool,
    /// The time of the request before the quiet that `phase` is about.
    request_ms: u64,
    phase: Phase,
    /// The time of the previous tick, in ms. An instance that was heard since then has ended the isolation itself.
    ticked_ms: u64,
    /// The instances that the last isolation has spared, until one of them is heard.
    spared: Vec<Arc<Slot>>,
    /// When they are looked at next, in ms.
    review_ms: u64,
}

enum Phase {
    Idle,
    /// The quiet is still too short to try these addresses.
    Waiting(Vec<SocketAddr>),
    Trying(Vec<JoinHandle<bool>>),
    Isolated {
        since_ms: u64,
        surveyed_ms: u64,
    },
}

fn answers(address: SocketAddr) -> bool {
    TcpStream::connect_timeout(&address, CONNECT_WAIT).err().is_none_or(|it| it.kind() == ErrorKind::ConnectionRefused)
}

/// Whether an address belongs to this machine. Connecting a UDP socket sends nothing.
fn is_own(address: SocketAddr) -> bool {
    let source = || {
        let socket = UdpSocket::bind(if address.is_ipv4() { "0.0.0.0:0" } else { "[::]:0" })?;
        socket.connect(address).and_then(|()| socket.local_addr())
    };
    address.ip().is_loopback() || address.ip().is_unspecified() || source().is_ok_and(|own| own.ip() == address.ip())
}

impl Watch {
    pub(crate) fn new(registry: &Registry, reach: Reach, longest_ms: u64) -> Self {
        registry.hearing().isolation.begin(registry.hearing().excused_ms(), longest_ms);
        Self { reach, answers, request_ms: 0, phase: Phase::Idle, ticked_ms: 0, spared: Vec::new(), review_ms: 0 }
    }

    pub(super) fn tick(&mut self, registry: &Registry, now_ms: u64) {
        let isolation = &registry.hearing().isolation;
        let is_quiet = isolation.request_ms() == self.request_ms;
        self.phase = match std::mem::replace(&mut self.phase, Phase::Idle) {
            Phase::Idle if isolation.is_asked() => self.suspect(registry),
            Phase::Isolated { since_ms, .. } if !is_quiet => {
                tracing::info!(
                    lasted_ms = now_ms - since_ms,
                    "another machine is heard again; all timeouts begin anew"
                );
                isolation.note_end(now_ms);
                self.spare(registry);
                self.rule_out(registry)
            }
            Phase::Waiting(_) | Phase::Trying(_) if !is_quiet => self.rule_out(registry),
            Phase::Waiting(addresses) if now_ms >= self.request_ms + QUIET_MS => self.try_all(addresses),
            Phase::Trying(attempts) if attempts.iter().all(JoinHandle::is_finished) => {
                self.conclude(registry, attempts, now_ms)
            }
            Phase::Isolated { since_ms, .. } if now_ms >= since_ms + isolation.longest_ms() => {
                tracing::warn!(
                    "the isolation has lasted for nacre.restore.max-downtime-ms, so silent instances expire"
                );
                isolation.note_time_limit();
                self.rule_out(registry)
            }
            Phase::Isolated { since_ms, surveyed_ms } if now_ms >= surveyed_ms + SURVEY_MS => {
                self.survey(registry, since_ms, now_ms)
            }
            unchanged => unchanged,
        };
        if !self.spared.is_empty() && now_ms >= self.review_ms {
            self.review_spared(now_ms >= isolation.ended_ms() + RETURN_MS);
            self.review_ms = now_ms + SURVEY_MS;
        }
        self.ticked_ms = now_ms;
    }

    /// Marks the remote instances at the end of an isolation, except one whose own heartbeat has ended it.
    fn spare(&mut self, registry: &Registry) {
        self.spared = registry.services().iter().flat_map(|service| service.slots()).collect();
        self.spared.retain(|slot| slot.is_remote());
        self.spared.iter().for_each(|slot| slot.set_spared(slot.last_beat_ms() < self.ticked_ms));
    }

    /// Lets all spared instances count again if one of them has been heard, because the outage was real then.
    fn review_spared(&mut self, is_last_look: bool) {
        let was_real = self.spared.iter().any(|slot| slot.is_remote() && !slot.is_spared());
        if was_real {
            self.spared.iter().for_each(|slot| slot.set_spared(false));
        }
        if was_real || is_last_look {
            self.spared = Vec::new();
        }
    }

    fn rule_out(&self, registry: &Registry) -> Phase {
        registry.hearing().isolation.set(Finding::RuledOut(self.request_ms));
        Phase::Idle
    }

    /// Counts the remote instances, which are all silent, and chooses one port on each of their machines.
    fn suspect(&mut self, registry: &Registry) -> Phase {
        self.request_ms = registry.hearing().isolation.request_ms();
        let mut silent: Vec<_> = registry.services().iter().flat_map(|service| service.slots()).collect();
        silent.retain(|slot| slot.is_remote() && !slot.is_spared());
        // A node that has been cut off since its start has had no chance to hear those that only wait for their client.
        // They count, but they are no reason for an isolation by themselves, because no caller gets them.
        let has_had_request = registry.hearing().isolation.has_had_request();
        let is_awaited = |slot: &mut Arc<Slot>| !has_had_request && slot.presumption() == Some(Presumption::Restored);
        let awaited = silent.extract_if(.., is_awaited).count();
        // Without expiry, the instances of clients that have died long ago are still there.
        let is_recent = |slot: &Slot| slot.last_beat_ms() + DEFAULT_DELETE_TIMEOUT_MS >= self.request_ms;
        silent.retain(|slot| slot.with(|known| known.healthy) || is_recent(slot));
        let port_of = |slot: &Slot| Some((ip_of(slot.ip())?, u16::try_from(slot.port()).ok().filter(|it| *it > 0)?));
        let machines: BTreeMap<_, _> = silent.iter().filter_map(|slot| port_of(slot)).collect();
        let addresses = machines.into_iter().map(SocketAddr::from).filter(|it| self.reach.allows(it.ip()));
        let addresses: Vec<_> = addresses.filter(|address| !is_own(*address)).take(MAX_TRIED).collect();
        if silent.len() + awaited < MIN_SILENT || addresses.is_empty() {
            return self.rule_out(registry);
        }
        registry.hearing().isolation.set(Finding::Suspected);
        Phase::Waiting(addresses)
    }

    fn try_all(&self, addresses: Vec<SocketAddr>) -> Phase {
        let answers = self.answers;
        let attempt = |address| Builder::new().name("isolation".into()).spawn(move || answers(address)).ok();
        Phase::Trying(addresses.into_iter().filter_map(attempt).collect())
    }

    fn conclude(&self, registry: &Registry, attempts: Vec<JoinHandle<bool>>, now_ms: u64) -> Phase {
        if attempts.is_empty() || attempts.into_iter().any(|attempt| attempt.join().unwrap_or(true)) {
            return self.rule_out(registry);
        }
        tracing::warn!(
            "this node seems to have lost its network, so the silent instances of other machines stay listed"
        );
        self.survey(registry, now_ms, now_ms)
    }

    /// Finds the services that need no silent instances, because they have a living one.
    fn survey(&self, registry: &Registry, since_ms: u64, now_ms: u64) -> Phase {
        let is_living = |slot: &Slot| {
            let needs_signs = slot.is_ephemeral() && !slot.with(Instance::is_marked);
            !slot.is_remote() && (!needs_signs || slot.last_beat_ms() > self.request_ms + SURVEY_MS)
        };
        let services = registry.services();
        let served = services.iter().filter(|service| service.any(|slot| slot.is_usable() && is_living(slot)));
        let served: HashSet<_> = served.map(|service| service.number()).collect();
        registry.hearing().isolation.set(Finding::Isolated(self.request_ms, served));
        Phase::Isolated { since_ms, surveyed_ms: now_ms }
    }
}

#[cfg(test)]
mod tests;
