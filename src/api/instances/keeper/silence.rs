//! Takes an instance from callers while the connections that hold it are silent, because its machine may have died.
//!
//! A *silence* begins when all holders have left a question unanswered. The node then probes the port, and
//! [`Case::SilentConnection`] says when the instance is presumed dead. The silence ends with a sign of life, or if the
//! client ends its connection. It goes on if this node does that.
//!
//! An accepted probe shows that the process is only busy, or that its link is back, and is the last one of this silence.
//! A busy process accepts no connections, so more would fill its backlog. For the same reason, all instances at a port
//! share their probes. Until then the node goes on probing, because an open port ends the presumption: a library may
//! take half a minute to register again. After the end of the connection, the probes of the orphan do the same.

use std::collections::BTreeMap;
use std::net::SocketAddr;

use super::standing::{is_reachable, node_of};
use super::vacancy::Vacancy;
use super::{Keeper, Port, Probe, Task, address};
use crate::model::InstanceKey;
use crate::model::command::{Command, Presumption};
use crate::model::return_time::{MAX_SILENCE_MS, Rhythm};
use crate::registry::life::{Case, Life, heals};
use crate::registry::{Arrival, Lookup, Service, Slot};

/// A port is probed again, and a lost command is repeated, after this many ms.
pub(super) const AGAIN_MS: u64 = 2_000;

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
    /// The latest command that presumes the instance dead. This is `None` again once the peers have been told.
    attempt: Option<Attempt>,
    /// When the open port may be reported again, in ms.
    reopen_ms: u64,
}

#[derive(Clone, Copy)]
struct Attempt {
    at_ms: u64,
    /// The command has no effect if the slot has another time by then, as it has after the end of the connection.
    last_beat_ms: u64,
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
    pub(super) fn has(&self, key: &InstanceKey) -> bool {
        self.instances.contains_key(key)
    }

    pub(super) fn probed(&mut self, address: SocketAddr, port: Port) {
        if let Some(trial) = self.ports.get_mut(&address).filter(|trial| trial.is_running) {
            *trial = Trial { is_running: false, port, ..*trial };
        }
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
            let silence = Silence { heard_ms, rhythm, node, port: Port::Unknown, attempt: None, reopen_ms: 0 };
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

    /// Probes the port, and presumes the instance dead or ends that. Returns whether nothing is left to do for an orphan.
    fn judge(&mut self, key: &InstanceKey, silence: &mut Silence, service: &Service, slot: &Slot, now_ms: u64) -> bool {
        // An orphan has probes of its own.
        let is_to_probe = silence.port != Port::Open && self.holds(key) && slot.with(is_reachable);
        if is_to_probe && let Some(address) = address(key) {
            let untried = Trial { began_ms: 0, is_running: false, port: Port::Unknown };
            if silence.follow(self.silences.ports.entry(address).or_insert(untried), now_ms) {
                self.tasks.push(Task::Probe(Probe { key: key.clone(), address, orphan: None }));
            }
        }
        if silence.port == Port::Open {
            // A presumption may still have been in the queue, or the command that ends it may have got lost.
            if now_ms >= silence.reopen_ms {
                silence.reopen_ms = now_ms + AGAIN_MS;
                self.note_open_port(key, service, slot, now_ms);
            }
            return true;
        }
        if slot.for_clients().is_none() {
            self.tasks.extend(silence.attempt.take().map(|_| Task::Report(key.clone())));
            return true;
        }
        let last_beat_ms = slot.last_beat_ms();
        if silence.attempt.is_some_and(|last| last.last_beat_ms == last_beat_ms && now_ms < last.at_ms + AGAIN_MS) {
            return false;
        }
        let signs = self.registry.signs(service, slot, now_ms);
        if self.registry.verdict(&signs, silence.case(self.silences.reading_since_ms), now_ms) == Life::Silent {
            silence.attempt = Some(Attempt { at_ms: now_ms, last_beat_ms });
            self.vacancies.entry(key.clone()).or_insert_with(|| Vacancy::of(slot));
            let presume = Command::Presume { key: key.clone(), last_beat_ms, cause: Presumption::Silence };
            self.tasks.push(Task::Run(presume.into()));
        }
        false
    }

    /// Notes that the port of an instance has accepted a probe.
    fn note_open_port(&mut self, key: &InstanceKey, service: &Service, slot: &Slot, now_ms: u64) {
        slot.set_spared(false);
        // The presumption that a new tenant has caused may still be in the queue.
        if !heals(slot) || self.vacancies.get(key).is_some_and(Vacancy::is_taken) {
            return;
        }
        // A restored instance stays unheard, so that a takeover of its port is noticed. Peers need the sign of life.
        if self.registry.is_member() || self.registry.is_heard(service, slot) {
            slot.touch(now_ms);
        }
        self.tasks.extend([Task::Run(Command::Reopen(key.clone()).into()), Task::Report(key.clone())]);
    }

    /// Like [`note_open_port`](Self::note_open_port), for the probe of an orphan, which ends what is left of its silence.
    pub(super) fn note_open_orphan(&mut self, key: &InstanceKey, now_ms: u64) {
        self.silences.instances.remove(key);
        if let Lookup { service: Some(service), slot: Some(slot) } = self.registry.look_up(key) {
            self.note_open_port(key, &service, &slot, now_ms);
        }
    }

    /// Ends the silence of an instance that its last holder has let go of, unless that silence is the reason.
    pub(super) fn end_silence(&mut self, key: &InstanceKey, now_ms: u64) {
        let heard_ms = self.silences.instances.get(key).map(|silence| silence.heard_ms);
        if heard_ms.is_some_and(|heard_ms| now_ms >= heard_ms + MAX_SILENCE_MS) {
            return;
        }
        self.silences.instances.remove(key);
        // A client that gives its connection up during an isolation has not left. Its word shows that the link is back.
        let has_left = !heard_ms.is_some_and(|heard_ms| self.registry.hearing().isolation.was_isolated(heard_ms));
        if let Some(slot) = self.registry.find(key) {
            self.registry.note_origin(&slot, slot.is_remote() && !has_left);
        }
    }
}

#[cfg(test)]
mod tests;
