//! Records the heartbeats of instances.
//!
//! Heartbeats are by far the most frequent requests, so they usually only update a time in memory. One needs a command
//! only if it makes an unhealthy instance healthy again.

use std::sync::Arc;

use super::meant::{Choice, Place, Search, key_at, listed};
use crate::api::accounts::directory::claim::Pausable;
use crate::api::owner::recovery;
use crate::api::{self, Admitted, App};
use crate::error::Result;
use crate::model::command::Command;
use crate::model::{InstanceKey, ServiceKey};
use crate::registry::{Arrival, Registry, Service, Slot, digest};

/// The instance of a heartbeat that has been recorded.
pub(crate) struct Heard {
    pub(crate) slot: Arc<Slot>,
    /// Its key, if it has to be [healed](heal) before the client gets its answer.
    pub(crate) to_heal: Option<InstanceKey>,
}

/// Records the heartbeat of a listed instance at `now_ms`. Returns whether a command has to make it healthy again, or
/// `None` if it is just being removed because its heartbeats were missing for too long.
#[inline]
pub fn record_beat(slot: &Slot, now_ms: u64) -> Option<bool> {
    if !slot.is_ephemeral() {
        return Some(false);
    }
    match slot.beat(now_ms) {
        Arrival::InTime => Some(slot.with(|known| !known.healthy && !known.is_marked() && known.may_be_healthy())),
        Arrival::Late => Some(true),
        Arrival::TooLate => None,
    }
}

/// Notes from where a client has sent a further sign of life.
#[inline]
pub(super) fn note_origin(slot: &Slot, admitted: &Admitted) {
    slot.set_remote(admitted.is_remote() && slot.is_ephemeral());
}

/// Finds the instance of a heartbeat. Outside of the named cluster, persistent instances and those of gRPC clients don't
/// count, because they send no heartbeats. If several clusters have the address, the instance counts as unknown, so that
/// its client registers again.
#[inline]
fn target(registry: &Registry, service: &Service, place: Place<'_>, search: Search) -> Option<Arc<Slot>> {
    listed(registry, service, place).or_else(|| {
        let key = search.meant(registry, key_at(service, place, true), Choice::Named).ok()?;
        registry.find(&key).filter(|_| !registry.is_connected(&key))
    })
}

/// Records a heartbeat for the service `name`. Returns `None` if the client has to register its instance.
#[inline]
pub(crate) fn beat(
    app: &App,
    admitted: &Admitted,
    (namespace, name): (&str, &str),
    place: Place<'_>,
    search: Search,
) -> Option<Heard> {
    let service = app.registry.service(namespace, name)?;
    let slot = target(&app.registry, &service, place, search)?;
    let heals = record_beat(&slot, app.clock.now_ms())?;
    note_origin(&slot, admitted);
    if let Some(cluster) = app.cluster.as_ref().filter(|_| slot.is_ephemeral()) {
        cluster.note_beat(name, || slot.key(service.key()));
    }
    recovery::note_instance(app, || slot.key(service.key()));
    let to_heal = heals.then(|| slot.key(service.key()));
    Some(Heard { slot, to_heal })
}

/// Pauses the timeout of the instance that an unchecked heartbeat names, and changes nothing else.
pub(crate) fn pause(app: &App, Pausable(key): &Pausable, place: Place<'_>, search: Search) {
    if let Some(service) = app.registry.find_service(key)
        && let Some(slot) = target(&app.registry, &service, place, search)
    {
        app.registry.hearing().unchecked.note(digest::of_key(&slot.key(key)), app.clock.now_ms());
    }
}

/// Makes an instance healthy again after its heartbeat. [`beat`] leaves this out, so that it never waits.
pub(crate) async fn heal(app: &App, admitted: &Admitted, key: InstanceKey) -> Result<()> {
    api::change(app, admitted, Command::TurnHealthy(key)).await.map(drop)
}

/// Records a heartbeat that this node forwards to the owner of the service. So this node knows that the client is alive,
/// even if the owner fails before it has replicated the heartbeat. Returns the instance's key if this node lacks it.
pub(crate) fn hear(
    app: &App,
    _: &Admitted,
    (namespace, name): (&str, &str),
    place: Place<'_>,
    search: Search,
) -> Option<InstanceKey> {
    let (cluster, ip, port) = place;
    let heard = app.registry.service(namespace, name).and_then(|service| {
        let slot = service.find(cluster, ip, port, true).or_else(|| target(&app.registry, &service, place, search))?;
        if record_beat(&slot, app.clock.now_ms())? {
            // A full queue does no harm, because the owner makes the instance healthy as well and replicates that.
            let _ = app.commit.post(Command::TurnHealthy(slot.key(service.key())));
        }
        recovery::note_instance(app, || slot.key(service.key()));
        Some(())
    });
    heard.is_none().then(|| {
        let service = ServiceKey::new(namespace, name);
        InstanceKey { service, cluster: cluster.into(), ip: ip.into(), port, ephemeral: true }
    })
}
