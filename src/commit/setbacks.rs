//! Collects for each service how its usable instances have ended. Incidents are made of that.
//!
//! Unlike the notes of the journal, this has no gaps, because a flood of changes adds a bounded amount to each service.

use std::collections::HashMap;
use std::sync::Arc;

use foldhash::fast::RandomState;

use crate::model::address::with_port;
use crate::model::journal::{Crash, Loss, Setback, Why};
use crate::model::transition::Transition;
use crate::model::{Instance, ServiceKey, ServiceSettings};
use crate::registry::{Registry, Service, Slot};

/// A death is noticed late, so its replacement may be there first. An instance counts as one for this many seconds.
const NEWCOMER_S: u16 = 60;
/// Instances that have come within this many seconds were started together, and don't replace each other.
const TOGETHER_S: u16 = 3;

/// The maps have the numbers of services as their keys.
#[derive(Default)]
pub(super) struct Setbacks {
    lost: HashMap<u64, Lost, RandomState>,
    /// What operators have done to whole services.
    edits: Vec<(ServiceKey, Setback)>,
    /// When a service got its ephemeral instance, in Unix ms, as long as it has had no other.
    alone_since_ms: HashMap<u64, u64, RandomState>,
}

/// The usable instance that a service has lost most recently, and the crashes up to then.
struct Lost {
    service: Arc<Service>,
    slot: Arc<Slot>,
    at_ms: u64,
    cause: Why,
    is_orderly: bool,
    alone_ms: Option<u64>,
    /// The [size](Crash::size) before the first end that may have been a crash.
    size: Option<usize>,
    crashes: Vec<Crash>,
}

impl Setbacks {
    pub(super) fn is_empty(&self) -> bool {
        self.lost.is_empty() && self.edits.is_empty()
    }

    pub(super) fn note_deletion(&mut self, service: &Service) {
        self.lost.remove(&service.number());
        self.edits.push((service.key().clone(), Setback { is_deleted: true, ..Setback::default() }));
    }

    pub(super) fn note_settings(&mut self, key: &ServiceKey, settings: &ServiceSettings) {
        if settings.minimum() > 0 {
            self.edits.push((key.clone(), Setback { states_minimum: true, ..Setback::default() }));
        }
    }

    /// Notes a change of an instance that has taken effect.
    pub(super) fn note(
        &mut self,
        registry: &Registry,
        service: &Arc<Service>,
        slot: &Arc<Slot>,
        Transition { before, after }: &Transition,
        cause: Why,
        at_ms: u64,
    ) {
        if before.is_none() {
            slot.note_arrival(at_ms);
        }
        let number = service.number();
        let alone_since_ms = match (before, after) {
            (Some(_), Some(_)) => self.alone_since_ms.get(&number).copied(),
            (None, _) if slot.is_ephemeral() && service.len() == 1 => self.alone_since_ms.insert(number, at_ms),
            _ => self.alone_since_ms.remove(&number),
        };
        let after = after.as_deref();
        let is_lost = |before: &&Instance| before.is_usable() && !after.is_some_and(Instance::is_usable);
        let Some(last) = before.as_deref().filter(is_lost) else { return };
        // A peer's removal of a connected client looks the same after its death, until that peer says otherwise.
        let is_unsure = cause == Why::Peer && after.is_none() && last.connected_client().is_some();
        let is_orderly =
            matches!(cause, Why::Request | Why::Peer) && after.is_none_or(|after| after.healthy) && !is_unsure;
        let (mut size, mut crashes) =
            self.lost.remove(&number).map(|lost| (lost.size, lost.crashes)).unwrap_or_default();
        if !is_orderly && cause != Why::Request {
            let size = *size.get_or_insert_with(|| size_with(service, slot, at_ms));
            if !is_unsure && crashes.len() < Crash::MAX_AT_ONCE {
                let is_belated = slot.is_ephemeral() && !registry.is_heard(service, slot);
                crashes.push(Crash { at_ms, instance: with_port(slot.ip(), slot.port()), cause, size, is_belated });
            }
        }
        let alone_ms = alone_since_ms.map(|ms| ms.abs_diff(at_ms));
        let lost =
            Lost { service: service.clone(), slot: slot.clone(), at_ms, cause, is_orderly, alone_ms, size, crashes };
        self.lost.insert(number, lost);
    }

    /// Takes what was noted. The work is done by the iterator, so that it needs no lock.
    pub(super) fn take(&mut self) -> impl Iterator<Item = (ServiceKey, Setback)> + use<> {
        let lost = std::mem::take(&mut self.lost).into_values().filter_map(Lost::into_setback);
        std::mem::take(&mut self.edits).into_iter().chain(lost)
    }
}

impl Lost {
    /// Returns `None` if instances have only left in order, and others remain.
    fn into_setback(self) -> Option<(ServiceKey, Setback)> {
        let Self { service, slot, at_ms, cause, is_orderly, alone_ms, size, crashes } = self;
        let loss = (!service.has_usable()).then(|| Loss {
            service: service.key().clone(),
            at_ms,
            instance: with_port(slot.ip(), slot.port()),
            cause,
            is_orderly,
        });
        (loss.is_some() || size.is_some())
            .then(|| (service.key().clone(), Setback { loss, crashes, alone_ms, ..Setback::default() }))
    }
}

/// Counts the `dead` instance and the usable ones that are not its replacements.
fn size_with(service: &Service, dead: &Slot, at_ms: u64) -> usize {
    let established_s = dead.age_s(at_ms).saturating_sub(TOGETHER_S).min(NEWCOMER_S);
    1 + service.count_usable(|slot| slot.age_s(at_ms) >= established_s)
}
