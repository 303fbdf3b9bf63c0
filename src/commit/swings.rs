//! Collects for each service how its number of usable instances has risen and fallen. Incidents are made of that.
//!
//! Unlike the notes of the journal, this has no gaps, because a flood of changes adds a bounded amount to each service.

use std::collections::HashMap;
use std::sync::Arc;

use foldhash::fast::RandomState;

use crate::model::address::with_port;
use crate::model::journal::Why;
use crate::model::rejection::Rejection;
use crate::model::swing::{Fall, Report, Swing};
use crate::model::transition::{Effect, Transition};
use crate::model::{Instance, ServiceKey};
use crate::registry::{Registry, Service, Slot};

#[derive(Default)]
pub(super) struct Swings {
    /// The keys are the numbers of the services.
    pub(super) all: HashMap<u64, (ServiceKey, Swing), RandomState>,
    /// What operators have done to whole services.
    pub(super) edits: Vec<(ServiceKey, Report)>,
}

impl Swings {
    /// Call this before noting `slots` that have come under a maintenance or left it. They have changed together, so the
    /// first of them doesn't tell how many instances were usable before.
    pub(super) fn begin_with(&mut self, service: &Service, slots: &[&Arc<Slot>]) {
        let moved = slots.iter().filter(|slot| slot.with(Instance::is_usable));
        let (taken, returned): (Vec<&&Arc<Slot>>, Vec<_>) = moved.partition(|slot| slot.is_under_maintenance());
        if taken.len() + returned.len() > 1 {
            self.all.entry(service.number()).or_insert_with(|| {
                (service.key().clone(), Swing::new(service.counts().usable + taken.len() - returned.len()))
            });
        }
    }

    /// Notes a change of an instance that has taken effect.
    pub(super) fn note(
        &mut self,
        registry: &Registry,
        service: &Arc<Service>,
        slot: &Slot,
        change @ Transition { before, after }: &Transition,
        cause: Why,
        at_ms: u64,
    ) {
        let [was_usable, is_usable] = [before, after].map(|one| one.as_deref().is_some_and(Instance::is_usable));
        if before.is_some() && was_usable == is_usable {
            return;
        }
        let since_ms = slot.usable_ms();
        slot.set_usable_ms(match (before, after) {
            // An instance is not young because this node learns of it late, or hears of it again after a start.
            (None, Some(new)) if cause == Why::Peer => at_ms.min(new.version.stamp.time_us / 1_000),
            (Some(_), _) if since_ms.is_none() => 0,
            _ => at_ms,
        });
        if was_usable == is_usable {
            return;
        }
        let (_, swing) = self.all.entry(service.number()).or_insert_with(|| {
            let usable = service.counts().usable + usize::from(was_usable) - usize::from(is_usable);
            (service.key().clone(), Swing::new(usable))
        });
        swing.step(is_usable, slot.is_ephemeral(), at_ms);
        let Some(last) = before.as_deref().filter(|_| was_usable) else { return };
        let is_orderly = matches!(cause, Why::Request | Why::Peer) && after.as_ref().is_none_or(|one| one.healthy);
        let is_unheard = if slot.is_ephemeral() { !registry.is_heard(service, slot) } else { since_ms.is_none() };
        swing.add_fall(is_orderly, || Fall {
            rejection: rejection_behind(registry, service, slot, change, cause),
            is_belated: is_unheard && cause != Why::Request,
            is_unsure: cause == Why::Peer && after.is_none() && last.connected_client().is_some(),
            age_ms: at_ms.abs_diff(since_ms.unwrap_or_default()),
            ..Fall::new(at_ms, with_port(slot.ip(), slot.port()), cause)
        });
    }

    /// Returns what was noted, the edits first.
    pub(super) fn into_reports(self) -> Vec<(ServiceKey, Report)> {
        self.edits.into_iter().chain(self.all.into_values().map(|(key, swing)| (key, Report::Swing(swing)))).collect()
    }
}

/// Returns why the client was rejected, if a `change` takes its instance from callers for its silence. A peer's word that
/// an instance is unhealthy may stand for that too.
#[inline]
pub(super) fn rejection_behind(
    registry: &Registry,
    service: &Service,
    slot: &Slot,
    change: &Transition,
    cause: Why,
) -> Option<Rejection> {
    if !matches!(cause, Why::Silence | Why::Peer) {
        return None;
    }
    let is_for_silence = match change.effect() {
        Effect::Added => false,
        Effect::Removed => cause == Why::Silence,
        Effect::Changed(difference) => difference.healthy == Some(false),
    };
    if is_for_silence { registry.rejection(service, slot) } else { None }
}
