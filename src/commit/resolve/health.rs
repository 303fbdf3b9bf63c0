//! Finds out which steps, such as "write this row to disk", carry out a command about the health of an instance. The
//! command makes the instance healthy or unhealthy, or removes it because its client sends no heartbeats.

use super::instance::at_address;
use super::{Resolved, Source, Step, Visible, connected};
use crate::error::{Error, Result};
use crate::model::command::{Address, Patch, Presumption};
use crate::model::fact::Stamp;
use crate::model::{HealthChecker, Instance, InstanceKey, Row, ServiceKey};
use crate::registry::{Lookup, Registry, Slot, life};

/// Sets the health of an instance, because a client or an operator has asked for it. As in Nacos, this is only allowed
/// if the cluster of the instance has no active health checks.
pub(super) fn set(registry: &Registry, address: &Address, healthy: bool, stamp: Stamp) -> Result<Resolved> {
    let Address { service: ServiceKey { name, .. }, cluster, .. } = address;
    let service = registry.find_service(&address.service);
    let service = service.ok_or_else(|| Error::Refused(format!("service not found: {name}")))?;
    let known = service.cluster(cluster).ok_or_else(|| Error::Refused(format!("cluster not found: {cluster}")))?;
    let checker = known.settings.map_or(HealthChecker::Tcp, |settings| settings.checker.clone());
    if checker != HealthChecker::None {
        return Err(Error::Input(format!("health check is still working, service: {name}")));
    }
    match at_address(Visible::everything(registry), address) {
        Some((key, _)) if registry.is_connected(&key) => {
            connected::patch(registry, &key, &Patch { healthy: Some(healthy), ..Patch::default() }, stamp)
        }
        Some((key, found)) => {
            let healthy = found.slot.as_deref().is_some_and(|slot| granted(slot, healthy));
            change_health(&key, found, healthy)
        }
        None => Ok(Resolved::nothing()),
    }
}

/// Returns the health that an instance gets if an operator has `wanted` one. Only its client ends the node's own verdict.
pub(super) fn granted(slot: &Slot, wanted: bool) -> bool {
    wanted && (slot.with(|known| known.healthy) || !slot.is_given_up())
}

/// Gives an instance the health that an active health check has found.
pub(super) fn checked(registry: &Registry, key: &InstanceKey, healthy: bool) -> Result<Resolved> {
    // The checks may have been switched off while this one ran.
    if registry.is_unchecked(key) {
        Ok(Resolved::nothing())
    } else {
        change_health(key, registry.look_up(key), healthy)
    }
}

/// Stores the new health of an instance. Subscribers are notified even if the health stays the same, as in Nacos
/// (`spec/health.md` 2.3).
fn change_health(key: &InstanceKey, found: Lookup, healthy: bool) -> Result<Resolved> {
    let Some(before) = found.slot.as_ref().map(|slot| slot.instance()) else { return Ok(Resolved::nothing()) };
    if before.healthy == healthy {
        return Ok(Resolved::notify(found, false));
    }
    Resolved::steps(vec![Step::put(key.clone(), Instance { healthy, ..(*before).clone() }, found, false)])
}

/// Makes an unhealthy instance healthy, because its client has sent a heartbeat. An instance with the Nacos flag
/// `marked` is left unchanged, because heartbeats have no influence on its health.
pub(super) fn turn_healthy(registry: &Registry, key: &InstanceKey) -> Resolved {
    let found = registry.look_up(key);
    let is_healed = found.slot.as_deref().is_some_and(|slot| !is_marked(slot));
    let revival = Step::revive(&found);
    Resolved::unchecked(is_healed.then(|| Step::health(found, true)).flatten().or(revival))
}

pub(super) fn reopen(registry: &Registry, key: &InstanceKey) -> Resolved {
    if registry.find(key).is_some_and(|slot| life::heals(&slot)) {
        turn_healthy(registry, key)
    } else {
        Resolved::nothing()
    }
}

/// Makes an instance unhealthy, because its client has been silent since `last_beat_ms`. Does nothing if a later
/// heartbeat has arrived.
pub(super) fn turn_unhealthy(registry: &Registry, key: &InstanceKey, last_beat_ms: u64) -> Resolved {
    let Some(found) = silent(registry, key, last_beat_ms) else { return Resolved::nothing() };
    Resolved::unchecked(Step::health(found, false))
}

/// Presumes an instance dead. Does nothing if a heartbeat has arrived after `last_beat_ms`.
pub(super) fn presume(registry: &Registry, key: &InstanceKey, last_beat_ms: u64, cause: Presumption) -> Resolved {
    let steps = Step::presume(registry.look_up(key), cause);
    // The steps have read the time of the last heartbeat too, so this check has to follow them.
    if silent(registry, key, last_beat_ms).is_some() { Resolved::unchecked(steps) } else { Resolved::nothing() }
}

/// Removes an instance, because its client has been silent since `last_beat_ms`. Does nothing if a later heartbeat has
/// arrived.
pub(super) fn expire(registry: &Registry, key: &InstanceKey, last_beat_ms: u64) -> Resolved {
    let step = silent(registry, key, last_beat_ms).map(|found| {
        let source = Source::Silence { last_beat_ms };
        Step::Row { row: Row::Instance(key.clone(), None), found, source }
    });
    Resolved::unchecked(step)
}

/// Finds an instance, provided that its last heartbeat came at `last_beat_ms`. Returns `None` if a later heartbeat has
/// arrived. Also returns `None` if the instance has the Nacos flag `marked`, because it then needs no heartbeats.
fn silent(registry: &Registry, key: &InstanceKey, last_beat_ms: u64) -> Option<Lookup> {
    let found = registry.look_up(key);
    let is_silent = |slot: &Slot| slot.last_beat_ms() == last_beat_ms && !is_marked(slot);
    found.slot.as_deref().is_some_and(is_silent).then_some(found)
}

/// Returns whether the instance has the Nacos flag `marked`. Such an instance keeps its health and stays registered,
/// even without heartbeats (`spec/health.md` 1.2).
fn is_marked(slot: &Slot) -> bool {
    slot.with(Instance::is_marked)
}
