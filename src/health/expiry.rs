//! Decides when an ephemeral instance becomes unhealthy and when it is removed because its client sends no heartbeats
//! (`spec/health.md` 1.2).
//!
//! Each instance has a timer. It ends at the moment at which the instance would exceed its timeout if no further
//! heartbeat arrived. If the client has really been silent until then, this module returns a command that makes the
//! instance unhealthy or removes it. Otherwise the timer starts again. `registry::life` judges the silence, and this
//! module chooses the timeouts. It doesn't read a clock; its caller passes in the time.
//!
//! In a cluster, each node decides independently (`spec/replication.md` 6). The heartbeats of a client go to one node,
//! the owner of its service, and the other nodes learn of them some seconds later. This delay could exceed a very short
//! timeout. So only the owner uses timeouts that are shorter than the default. Before an instance reaches its timeout,
//! a node also asks the others whether they have received a heartbeat.
//!
//! Clients that keep a connection open send no heartbeats. The node at the other end of the connection records them
//! instead, and it decides when such an instance is removed. The other nodes count its pulses (`registry::leases`). If
//! it dies, its clients need a while to notice that and to connect to another node. So the others wait much longer
//! (`AWAY_MS`). A node that is cut off from the majority waits as long for every client that may be with the others.

use std::collections::VecDeque;
use std::sync::Arc;

use super::TICK_MS;
use super::wheel::Wheel;
use crate::model::command::Command;
use crate::model::return_time::NO_NODE;
use crate::model::{DEFAULT_BEAT_TIMEOUT_MS, DEFAULT_DELETE_TIMEOUT_MS, Instance, InstanceKey};
use crate::registry::life::{Case, Life, QUIET_MS, Signs, Timeouts};
use crate::registry::{EXPIRY_GRACE_MS, Registry, Service, Slot};

/// When a client has been silent for too long, a command removes its instance or makes it unhealthy. After this many
/// ms, the instance is checked again. If the command has failed, it is then sent again.
const AGAIN_MS: u64 = 1_000;
/// While a client sends no heartbeats to this node, the other nodes are asked at this interval in ms whether they have
/// received any.
const ASK_AGAIN_MS: u64 = 4_000;
/// Time in ms within which other nodes usually answer whether they have received a heartbeat.
const ANSWER_MS: u64 = 500;
/// How long an instance stays registered if its client was connected to another node and no node hears from the client
/// any more, in ms. The other node has probably died then. If its machine has vanished from the network, clients take
/// up to 22 s to notice that. Nacos waits for the same time (`spec/grpc.md` 11 to 13).
pub(crate) const AWAY_MS: u64 = 180_000;
/// Longest time in ms before an instance is checked again. A timer holds a reference to its instance, so this also
/// limits how long a removed instance stays in memory.
const FURTHEST_MS: u64 = 100_000;
/// At most this number of instances are removed or made unhealthy every 50 ms. If more instances expire at the same
/// time, the others have to wait. So the queue for changes still has room for requests of clients.
pub(super) const MAX_COMMANDS: usize = 1_000;

/// Timers for all ephemeral instances. They find out which clients have stopped sending heartbeats.
pub struct Expiry {
    wheel: Wheel<Timer>,
    /// Timers that have ended, with their deadlines. Those beyond [`MAX_COMMANDS`] wait here for a later tick.
    due: VecDeque<(u64, Timer)>,
    remove: bool,
    /// The number of this node if it is a member of a cluster.
    member: Option<u32>,
    /// Instances whose clients are silent. At the next tick, the other nodes are asked whether they have received
    /// heartbeats for them.
    silent: Vec<InstanceKey>,
    /// The configured value of [`AWAY_MS`].
    away_ms: u64,
}

struct Timer {
    service: Arc<Service>,
    slot: Arc<Slot>,
    /// Whether it was set for a longer timeout than the instance has, because another member owned the service.
    is_lenient: bool,
}

/// The result of one search for clients that have stopped sending heartbeats.
#[derive(Debug, Default)]
pub struct Expirations {
    /// Commands that make instances unhealthy or remove them.
    pub commands: Vec<Command>,
    /// Instances whose clients are silent. The other nodes should be asked whether they have received heartbeats for
    /// them.
    pub silent: Vec<InstanceKey>,
}

/// What has to be done about an instance when its timer ends.
#[derive(Debug, PartialEq, Eq)]
enum Action {
    /// Do nothing now, and check the instance again at this time in ms.
    Wait(u64),
    /// Ask the other nodes whether they have received a heartbeat, and check the instance again at this time in ms.
    Ask(u64),
    TurnUnhealthy,
    Expire,
}

impl Expiry {
    /// Creates an empty collection of timers. `now_ms` is the current time of the `AwakeClock`. If `remove` is false,
    /// instances without heartbeats become unhealthy but are never removed. `member` is the number of this node if it
    /// is a member of a cluster. Before an instance expires, the other members are then asked whether they have
    /// received a heartbeat.
    pub fn new(now_ms: u64, remove: bool, member: Option<u32>) -> Self {
        Self { wheel: Wheel::new(now_ms), due: VecDeque::new(), remove, member, silent: Vec::new(), away_ms: AWAY_MS }
    }

    /// Sets how many ms an instance waits for a client that was connected to another node.
    pub(super) fn waiting(self, away_ms: u64) -> Self {
        Self { away_ms, ..self }
    }

    /// Returns the number of timers.
    pub fn planned(&self) -> usize {
        self.wheel.len() + self.due.len()
    }

    /// Returns after how many ms of silence an instance is unhealthy, and after how many it is removed.
    fn timeouts_ms(&self, slot: &Slot, signs: &Signs, is_owner: bool) -> (u64, u64) {
        let (timeout_ms, delete_ms) = slot.with(|known| (known.beat_timeout_ms(), known.delete_timeout_ms()));
        match signs.member() {
            Some(node) if self.is_peer(node) => (self.away_ms.max(timeout_ms), self.away_ms.max(delete_ms)),
            None if !is_owner => (timeout_ms.max(DEFAULT_BEAT_TIMEOUT_MS), delete_ms.max(DEFAULT_DELETE_TIMEOUT_MS)),
            Some(_) | None => (timeout_ms, delete_ms),
        }
    }

    fn is_peer(&self, node: u32) -> bool {
        self.member.is_some_and(|own| node != own && node != NO_NODE)
    }

    fn next_action(&self, registry: &Registry, service: &Service, slot: &Slot, now_ms: u64, is_owner: bool) -> Action {
        let (healthy, marked) = slot.with(|known| (known.healthy, known.is_marked()));
        if marked {
            return Action::Wait(now_ms + AGAIN_MS);
        }
        let signs = registry.signs(service, slot, now_ms);
        let (timeout_ms, delete_ms) = self.timeouts_ms(slot, &signs, is_owner);
        let with_grace = |ms: u64| ms.saturating_add(EXPIRY_GRACE_MS);
        let case = Case::Timer(Timeouts {
            healthy_ms: if healthy { with_grace(timeout_ms) } else { u64::MAX },
            listed_ms: if self.remove { with_grace(delete_ms) } else { u64::MAX },
            cut_off_ms: with_grace(self.away_ms),
            quiet_ms: QUIET_MS,
        });
        match registry.verdict(&signs, case, now_ms) {
            Life::Held => return Action::Wait(now_ms + slot.with(Instance::beat_timeout_ms).max(AGAIN_MS)),
            Life::Unknown if !signs.may_be_isolated() => return Action::Ask(now_ms + ASK_AGAIN_MS),
            Life::Unknown if registry.hearing().isolation.is_isolated() => return Action::Wait(now_ms + AGAIN_MS),
            Life::Unknown => return Action::Wait(now_ms + 2 * TICK_MS),
            Life::Silent => return Action::TurnUnhealthy,
            Life::Dead => return Action::Expire,
            Life::Heard => {}
        }
        let mut next = signs.due_ms(case) - 1;
        // If the directory refuses a pending heartbeat, the instance may be overdue at once, so look again soon. A member
        // also asks its peers, because one of them may have accepted another heartbeat meanwhile.
        if signs.is_pending() {
            let again_ms = next.saturating_add(1).min(now_ms + AGAIN_MS);
            return if self.member.is_some() { Action::Ask(again_ms) } else { Action::Wait(again_ms) };
        }
        // A pulse doesn't say whether the client of a restored instance is back, and no peer will report that unasked.
        if signs.member().is_some_and(|node| self.is_peer(node))
            && (slot.is_presumed_dead() || !registry.is_heard(service, slot))
        {
            return Action::Ask(next.saturating_add(1).min(now_ms + ASK_AGAIN_MS));
        }
        if !healthy {
            // The instance is unhealthy. A heartbeat can make it healthy at any time, and then the heartbeats can stop
            // again. To notice that in time, check the instance again after one timeout.
            next = next.min(now_ms.saturating_add(timeout_ms.max(AGAIN_MS)));
        }
        if self.member.is_some() {
            let ask_ms = signs.silent_from_ms(case).saturating_add(timeout_ms / 5 * 4);
            if now_ms > ask_ms {
                // Ask the other nodes once more whether they have received a heartbeat. Leave them enough time to
                // answer before the instance reaches its timeout.
                let last_ms = next.saturating_sub(ANSWER_MS);
                let again_ms = if now_ms < last_ms { last_ms.min(now_ms.saturating_add(ASK_AGAIN_MS)) } else { next };
                return Action::Ask(again_ms.saturating_add(1));
            }
            next = next.min(ask_ms);
        }
        Action::Wait(next.saturating_add(1))
    }

    /// Begins to check regularly whether the client of a new instance still sends heartbeats. If a changed instance has
    /// shorter timeouts than before, it is checked earlier than planned.
    pub fn watch(&mut self, registry: &Registry, service: Arc<Service>, slot: Arc<Slot>, now_ms: u64) {
        let deadline = match self.next_action(registry, &service, &slot, now_ms, true) {
            Action::Wait(at) => at,
            // The instance is new on this node, but its last known heartbeat is already too old. This happens when
            // another node has sent the instance. Ask the other nodes for a later heartbeat before the instance
            // expires.
            Action::Expire if self.member.is_some() => {
                self.silent.push(slot.key(service.key()));
                now_ms.saturating_add(AGAIN_MS)
            }
            Action::Ask(_) | Action::TurnUnhealthy | Action::Expire => now_ms,
        };
        let deadline = deadline.min(now_ms.saturating_add(FURTHEST_MS));
        if deadline < slot.armed_ms() {
            self.plan(deadline, Timer { service, slot, is_lenient: false });
        }
    }

    fn plan(&mut self, deadline_ms: u64, timer: Timer) {
        timer.slot.arm(deadline_ms);
        self.wheel.insert(deadline_ms, timer);
    }

    /// Finds the instances whose clients have been silent for too long at the time `now_ms` of the `AwakeClock`. If
    /// `enabled` (the switch `healthCheckEnabled`) is false, all instances keep their health. `is_owner` returns
    /// whether this node is responsible for the service with a given name.
    pub fn tick(
        &mut self,
        registry: &Registry,
        now_ms: u64,
        enabled: bool,
        is_owner: &dyn Fn(&str) -> bool,
    ) -> Expirations {
        let mut expirations = Expirations { silent: std::mem::take(&mut self.silent), ..Expirations::default() };
        self.due.extend(self.wheel.tick(now_ms));
        while expirations.commands.len() < MAX_COMMANDS
            && let Some((deadline, Timer { service, slot, is_lenient })) = self.due.pop_front()
        {
            // Skip an outdated timer: the instance has a newer one, or the instance has been removed.
            if slot.is_gone() || slot.armed_ms() != deadline {
                continue;
            }
            let (key, last_beat_ms) = (|| slot.key(service.key()), slot.last_beat_ms());
            let is_owner = is_owner(&service.key().name);
            let action = match self.next_action(registry, &service, &slot, now_ms, is_owner) {
                // The heartbeats have gone to the previous owner, and this node has not asked for them in time.
                Action::TurnUnhealthy | Action::Expire if is_lenient && is_owner => Action::Ask(now_ms + ANSWER_MS),
                action => action,
            };
            let next = match action {
                Action::Wait(at) => at,
                _ if !enabled => now_ms + AGAIN_MS,
                Action::Ask(at) => {
                    expirations.silent.push(key());
                    at
                }
                Action::TurnUnhealthy => {
                    expirations.commands.push(Command::TurnUnhealthy { key: key(), last_beat_ms });
                    now_ms + AGAIN_MS.min(slot.with(|i| i.delete_timeout_ms()).max(TICK_MS))
                }
                Action::Expire => {
                    expirations.commands.push(Command::Expire { key: key(), last_beat_ms });
                    now_ms + AGAIN_MS
                }
            };
            let is_short = |known: &Instance| {
                known.beat_timeout_ms() < DEFAULT_BEAT_TIMEOUT_MS
                    || known.delete_timeout_ms() < DEFAULT_DELETE_TIMEOUT_MS
            };
            let is_lenient = !is_owner && slot.with(is_short);
            self.plan(next.min(now_ms.saturating_add(FURTHEST_MS)), Timer { service, slot, is_lenient });
        }
        if self.due.is_empty() {
            self.due.shrink_to_fit();
        }
        expirations
    }
}

#[cfg(test)]
mod tests;
