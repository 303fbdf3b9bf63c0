//! Keeps a dead machine's instance from callers when another application gets its address and port.
//!
//! An open port ends the presumption that a silence or a refusal has caused, but it may have a new tenant by then. So from
//! the presumption until the client itself is heard, the instance has a *vacancy*. If an application registers another
//! service at its port during that time, the instance is presumed dead in the way that only its client can end.
//!
//! Unlike a takeover after a restart (`health::takeover`), this waits for nothing: the lost port is the second signal.

use std::net::SocketAddr;

use foldhash::HashMap;

use super::silence::AGAIN_MS;
use super::standing::node_of;
use super::{Keeper, Task, address};
use crate::model::command::{Command, Presumption};
use crate::model::{InstanceKey, ServiceKey};
use crate::registry::Slot;

pub(super) struct Vacancy {
    /// The node that the registration names. It changes if the client returns through another member.
    node: Option<u32>,
    /// When the next command may presume the instance dead, in ms. This is `None` until the port has a new tenant.
    due_ms: Option<u64>,
}

impl Vacancy {
    pub(super) fn of(slot: &Slot) -> Self {
        Self { node: slot.with(node_of), due_ms: None }
    }

    pub(super) fn is_taken(&self) -> bool {
        self.due_ms.is_some()
    }
}

impl Keeper {
    pub(super) fn watch_vacancies(&mut self, now_ms: u64) {
        let mut tenants = HashMap::<SocketAddr, Vec<ServiceKey>>::default();
        for added in self.registry.hearing().newcomers.take(!self.vacancies.is_empty()) {
            if let Some(port) = address(&added) {
                tenants.entry(port).or_default().push(added.service);
            }
        }
        let is_taken = |key: &InstanceKey| {
            let services = address(key).and_then(|port| tenants.get(&port));
            services.into_iter().flatten().any(|service| *service != key.service)
        };
        let Self { vacancies, registry, holds, silences, tasks, .. } = self;
        vacancies.retain(|key, vacancy| {
            let is_back = holds.contains_key(key) && !silences.has(key);
            let Some(slot) = registry.find(key).filter(|slot| !is_back && slot.with(node_of) == vacancy.node) else {
                return false;
            };
            if slot.presumption() == Some(Presumption::Restored) {
                tasks.push(Task::Report(key.clone()));
                return false;
            }
            if vacancy.due_ms.map_or_else(|| !tenants.is_empty() && is_taken(key), |due_ms| now_ms >= due_ms) {
                vacancy.due_ms = Some(now_ms + AGAIN_MS);
                registry.find_service(&key.service).iter().for_each(|service| service.note_displaced());
                let last_beat_ms = slot.last_beat_ms();
                let presume = Command::Presume { key: key.clone(), last_beat_ms, cause: Presumption::Restored };
                tasks.push(Task::Run(presume.into()));
            }
            true
        });
    }
}
