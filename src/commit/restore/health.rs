//! Decides the health of restored ephemeral instances.

mod presumptions;
mod unhealthy;

use std::sync::Arc;

use crate::model::{Instance, Row};
use crate::registry::{Registry, Service, Slot};
use crate::store::datadir::DataDir;
use crate::store::{self, Durability};
pub(in crate::commit) use presumptions::Presumptions;
pub(in crate::commit) use unhealthy::Unhealthy;

/// The health of a restored ephemeral instance until its client is heard.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(in crate::commit) enum Assumed {
    Healthy,
    Unhealthy,
    Dead,
}

/// Returns the folder in which a node notes the health of instances. Only a single node with a store has one.
fn notes_dir(registry: &Registry, options: &store::Options) -> Option<DataDir> {
    (options.durability != Durability::Off && !registry.is_member()).then(|| DataDir::at(&options.dir))
}

/// Gives the restored ephemeral instances their health. The node couldn't receive heartbeats while it was down, so their
/// timeouts start at `now_ms`.
///
/// Returns the number of instances that are only unhealthy because they are presumed dead.
pub(in crate::commit) fn begin(
    registry: &Registry,
    now_ms: u64,
    mut assume: impl FnMut(&Service, &Slot) -> Assumed,
) -> u64 {
    registry.begin(now_ms);
    let mut unhealthy = 0;
    for service in registry.services() {
        for slot in service.slots() {
            // Replaying a row with a stale flag may have caused a presumption.
            slot.end_presumption();
            let before = slot.instance();
            if !slot.is_ephemeral() || before.is_marked() {
                continue;
            }
            let assumed = assume(&service, &slot);
            let is_unhealthy = assumed != Assumed::Healthy;
            unhealthy += u64::from(assumed == Assumed::Dead && before.may_be_healthy());
            if before.healthy == is_unhealthy && before.may_be_healthy() {
                let instance = Arc::new(Instance { healthy: !is_unhealthy, ..(*before).clone() });
                registry.apply(Row::Instance(slot.key(service.key()), Some(instance)), 0, false);
            }
            if assumed == Assumed::Dead {
                slot.presume_dead(slot.last_beat_ms());
            }
        }
    }
    unhealthy
}
