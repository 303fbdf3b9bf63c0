//! Takes an instance from callers while the connections that hold it are silent, because its machine may have died.
//!
//! A *silence* begins when all holders have left a question unanswered. The node then probes the port, and
//! [`Case::SilentConnection`] says when the instance is presumed dead. The silence ends with a sign of life, or if the
//! client ends its connection. It goes on if this node does that.
//!
//! An accepted probe shows that the process is only busy, and is the last one of this silence. A busy process accepts
//! no connections, so more would fill its backlog. For the same reason, all instances at a port share their probes.

use std::collections::BTreeMap;
use std::net::SocketAddr;

use super::standing::{is_reachable, node_of};
use super::{Keeper, Port, Probe, Task, address};
use crate::model::InstanceKey;
use crate::model::command::Command;
use crate::model::return_time::{MAX_SILENCE_MS, Rhythm};
use crate::registry::life::{Case, Life};
use crate::registry::{Arrival, Lookup, Service, Slot};

/// A port is probed again, and a lost command is repeated, after this many ms.
const AGAIN_MS: u64 = 2_000;

#[derive(Default)]
pub(in crate::api::instances) struct Silences {
    /// Whether the user has set the time to return. No silence takes an instance from callers before it ends.
    pub(in crate::api::instances) is_patient: bool,
    /// No silence before this time counts, in ms, because the node didn't read its connections.
    reading_since_ms: u64,
    instances: BTreeMap<InstanceKey, Silence>,
    ports: BTreeMap<SocketAddr, Trial>,
}

/// The silence of all holders of one instance.
struct Silence {
    /// Their latest sign of life, in ms.
    heard_ms: u64,
    rhythm: Rhythm,
    /// The number of this node, which their registrations name.
    node: Option<u32>,
    port: Port,
    /// When the instance was last presumed dead, in ms. This is `None` again once the peers have been told.
    presumed_ms: Option<u64>,
}

/// The probes of one port.
struct Trial {
    /// When the latest one began, in ms.
    began_ms: u64,
    is_running: bool,
    /// The latest result.
    port: Port,
}

impl Silences {
    pub(super) fn probed(&mut self, address: SocketAddr, port: Port) {
        if let Some(trial) = self.ports.get_mut(&address).filter(|trial| trial.is_running) {
            *trial = Trial { is_running: false, port, ..*trial };
        }
    }

    /// Notes that the last holder has let go of an instance. Returns whether a silence is the reason, which goes on.
    pub(super) fn note_release(&mut self, key: &InstanceKey, now_ms: u64) -> bool {
        let goes_on = self.instances.get(key).is_some_and(|silence| now_ms >= silence.heard_ms + MAX_SILENCE_MS);
        if !goes_on {
            self.instances.remove(key);
        }
        goes_on
    }
}

impl Silence {
    /// Takes over what the probes of its port have found. Returns whether another one has to begin.
    fn follow(&mut self, trial: &mut Trial, now_ms: u64) -> bool {
        if trial.began_ms <= self.heard_ms {
            trial.port = Port::Unknown;
        }
        self.port = trial.port;
        let is_due = self.port != Port::Open && !trial.is_running && now_ms >= trial.began_ms + AGAIN_MS;
        if is_due {
            *trial = Trial { began_ms: now_ms, is_running: true, ..*trial };
        }
        is_due
    }

    fn case(&self, reading_since_ms: u64) -> Case {
        let is_port_lost = matches!(self.port, Port::Silent | Port::Refused);
        Case::SilentConnection { heard_ms: self.heard_ms, reading_since_ms, rhythm: self.rhythm, is_port_lost }
    }
}

impl Keeper {
    /// Notes which connections have left a question unanswered. `heard_ms` has the time of each one's latest message.
    pub(crate) fn note_overdue(&mut self, heard_ms: &BTreeMap<u64, u64>, reading_since_ms: u64) {
        self.silences.reading_since_ms = reading_since_ms;
        let overdue = heard_ms.keys().filter_map(|connection| self.connections.get(connection));
        for (_, key) in overdue.flat_map(|open| open.services.values().flatten()) {
            let Some(holds) = self.holds.get(key).filter(|_| !self.silences.instances.contains_key(key)) else {
                continue;
            };
            let latest_ms = holds.iter().try_fold(0, |ms, hold| Some(*heard_ms.get(&hold.connection)?.max(&ms)));
            let Some(heard_ms) = latest_ms else { continue };
            let rhythm = holds.iter().map(|hold| hold.rhythm(&self.connections)).max().unwrap_or_default();
            let node = holds.first().and_then(|hold| node_of(&hold.sent));
            let silence = Silence { heard_ms, rhythm, node, port: Port::Unknown, presumed_ms: None };
            self.silences.instances.insert(key.clone(), silence);
        }
    }

    pub(super) fn watch_silences(&mut self, now_ms: u64, heard_ms: &dyn Fn(u64) -> u64) {
        let mut instances = std::mem::take(&mut self.silences.instances);
        instances.retain(|key, silence| {
            let Lookup { service: Some(service), slot: Some(slot) } = self.registry.look_up(key) else { return false };
            let holds = self.holds.get(key).into_iter().flatten();
            let latest_ms = holds.map(|hold| heard_ms(hold.connection)).max().unwrap_or_default();
            // A single node may have had another number before its restart.
            let is_ours = !self.registry.is_member() || slot.with(node_of) == silence.node;
            if latest_ms > silence.heard_ms {
                if is_ours && !self.registry.hearing().is_stale(latest_ms) && slot.beat(now_ms) == Arrival::Late {
                    self.tasks.extend([Task::Run(Command::TurnHealthy(key.clone()).into()), Task::Report(key.clone())]);
                }
                return false;
            }
            let is_judged = !self.silences.is_patient && self.registry.settings().switches().health_check_enabled;
            let is_settled = !is_ours || !is_judged || self.judge(key, silence, &service, &slot, now_ms);
            self.holds(key) || !is_settled
        });
        self.silences.instances = instances;
        self.silences.ports.retain(|_, trial| trial.is_running || now_ms < trial.began_ms + MAX_SILENCE_MS);
    }

    /// Probes the port, or presumes the instance dead. Returns whether nothing is left to do.
    fn judge(&mut self, key: &InstanceKey, silence: &mut Silence, service: &Service, slot: &Slot, now_ms: u64) -> bool {
        if silence.port == Port::Open {
            return true;
        }
        if slot.for_clients().is_none() {
            self.tasks.extend(silence.presumed_ms.take().map(|_| Task::Report(key.clone())));
            return true;
        }
        // An orphan has probes of its own.
        if let Some(address) = address(key).filter(|_| self.holds(key) && slot.with(is_reachable)) {
            let untried = Trial { began_ms: 0, is_running: false, port: Port::Unknown };
            if silence.follow(self.silences.ports.entry(address).or_insert(untried), now_ms) {
                self.tasks.push(Task::Probe(Probe { key: key.clone(), address, orphan: None }));
            }
        }
        let is_queued = silence.presumed_ms.is_some_and(|at_ms| now_ms < at_ms + AGAIN_MS);
        if silence.port == Port::Open || is_queued {
            return false;
        }
        let last_beat_ms = slot.last_beat_ms();
        let signs = self.registry.signs(service, slot, now_ms);
        if self.registry.verdict(&signs, silence.case(self.silences.reading_since_ms), now_ms) == Life::Silent {
            silence.presumed_ms = Some(now_ms);
            self.tasks.push(Task::Run(Command::Presume { key: key.clone(), last_beat_ms }.into()));
        }
        false
    }
}

#[cfg(test)]
mod tests;
