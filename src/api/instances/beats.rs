//! Records the heartbeats of instances.
//!
//! Heartbeats are by far the most frequent requests, so they usually only update a time in memory. One needs a command
//! only if it makes an unhealthy instance healthy again, or says something new about a restored one.
//!
//! An application that was deployed while the node was down may never register, because its heartbeats find the instance
//! of the old process. So a restored instance takes the weight and the metadata of its first heartbeat. That must not undo
//! an operator's change, so the old values have to be the client's own: the latest heartbeat that had any was equal to
//! them, or a library has created the instance with them and no such heartbeat has come yet. A library's registration
//! that changes an existing instance is not enough, because it may come from a deploy tool. Java clients only put values
//! into their first heartbeat, so the answer to the next one asks for them again.

use std::sync::Arc;

use super::meant::{Choice, Place, Search, key_at, listed};
use crate::api::accounts::directory::claim::Pausable;
use crate::api::kit::recovery;
use crate::api::{self, Admitted, App};
use crate::error::Result;
use crate::model::command::Command;
use crate::model::fact::Version;
use crate::model::lifetime::Lifetime;
use crate::model::{Instance, InstanceKey, Metadata, ServiceKey};
use crate::registry::{Arrival, Registry, Service, Slot, digest};

/// What follows from a heartbeat that has been recorded.
pub(crate) struct Heard {
    /// The time between two heartbeats, if the metadata of the instance set one.
    pub(crate) interval_ms: Option<u64>,
    /// Whether the client should describe its instance in its next heartbeat.
    pub(crate) wants_values: bool,
    /// What has to be [done](finish) before the client gets its answer. This is usually nothing.
    pub(crate) commands: Vec<Command>,
}

/// The values in a heartbeat that describes its instance.
#[derive(Clone, Copy)]
pub(crate) struct Values<'b> {
    /// This is 0 if the heartbeat has none.
    pub(crate) weight: f64,
    pub(crate) metadata: &'b Metadata,
}

fn put_back(service: &Service, slot: &Slot, instance: Instance) -> Command {
    let seen = instance.version.stamp;
    Command::PutBack(slot.key(service.key()), instance, Some(seen))
}

impl Values<'_> {
    /// Works like [`to_store`](Self::to_store). Call this before the heartbeat is recorded.
    fn of(self, registry: &Registry, service: &Service, slot: &Slot) -> Option<Instance> {
        let is_first = !registry.is_heard(service, slot);
        slot.with(|known| self.to_store(known, is_first)).filter(|_| slot.is_ephemeral())
    }

    /// Returns what has to be stored after a heartbeat with these values, if anything. Its version says whether its values
    /// are the client's own. `is_first` says whether this is the client's first sign of life since the start.
    fn to_store(self, known: &Instance, is_first: bool) -> Option<Instance> {
        let Version { stamp, .. } = known.version;
        let is_own = known.version.is_of_client();
        let weight = if is_own && self.weight == 0.0 { known.weight } else { self.weight };
        let is_equal = weight == known.weight && known.metadata.as_ref() == Some(self.metadata);
        // Nothing is new if the heartbeat repeats the client's own values, or differs from somebody else's.
        if is_own == is_equal || self.metadata.is_empty() || known.lifetime != Lifetime::Beats {
            None
        } else if is_own && is_first {
            Some(Instance { weight, metadata: Some(self.metadata.clone()), ..known.clone() })
        } else {
            let version = if is_equal { Version::of_client(stamp) } else { Version::new(stamp) };
            Some(Instance { version, ..known.clone() })
        }
    }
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
pub(super) fn note_origin(registry: &Registry, slot: &Slot, admitted: &Admitted) {
    registry.note_origin(slot, admitted.is_remote() && slot.is_ephemeral());
}

/// Notes that a library has registered an instance.
pub(super) fn note_registration(slot: &Slot) {
    if slot.with(|known| known.lifetime == Lifetime::Beats && !known.version.is_of_client()) {
        slot.set_unconfirmed();
    }
}

/// Finds the instance of a heartbeat. Outside of the named cluster, persistent instances and those of gRPC clients don't
/// count, because they send no heartbeats. If several clusters have the address, the instance counts as unknown.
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
    values: Option<Values<'_>>,
) -> Option<Heard> {
    let service = app.registry.service(namespace, name)?;
    let slot = target(&app.registry, &service, place, search)?;
    let to_store = values.and_then(|values| values.of(&app.registry, &service, &slot));
    let wants_values = values.is_none() && slot.is_unconfirmed();
    let heals = record_beat(&slot, app.clock.now_ms())?;
    note_origin(&app.registry, &slot, admitted);
    if let Some(cluster) = app.cluster.as_ref().filter(|_| slot.is_ephemeral()) {
        cluster.note_beat(name, || slot.key(service.key()));
    }
    recovery::note_instance(app, || slot.key(service.key()));
    let mut heard = Heard { interval_ms: slot.with(Instance::beat_interval_ms), wants_values, commands: Vec::new() };
    if let Some(instance) = to_store {
        let is_change = slot.with(|known| *known != instance);
        heard.interval_ms = instance.beat_interval_ms();
        let command = put_back(&service, &slot, instance);
        if is_change {
            heard.commands.push(command);
        } else {
            // Clients see no difference, so nobody waits. If the queue is full, a later heartbeat tries again.
            let _ = app.commit.post(command);
        }
    }
    heard.commands.extend(heals.then(|| Command::TurnHealthy(slot.key(service.key()))));
    Some(heard)
}

/// Whether a heartbeat that names no cluster, and that [`beat`] has not recorded, is that of a persistent instance in
/// another cluster. Its client must not get a twin in `DEFAULT`. Fails if several clusters have the address.
pub(crate) fn is_of_persistent(app: &App, _: &Admitted, key: InstanceKey) -> Result<bool> {
    let key = Search::Unnamed.meant(&app.registry, key, Choice::Named)?;
    Ok(!key.ephemeral && app.registry.find(&key).is_some())
}

/// Pauses the timeout of the instance that an unchecked heartbeat names, and changes nothing else. The pause is undone
/// unless it is [kept](Pause::keep).
pub(crate) fn pause(app: &Arc<App>, Pausable(key): &Pausable, place: Place<'_>, search: Search) -> Option<Pause> {
    let service = app.registry.find_service(key)?;
    let slot = target(&app.registry, &service, place, search)?;
    let pause = Pause { app: app.clone(), hash: digest::of_key(&slot.key(key)), at_ms: app.clock.now_ms() };
    app.registry.hearing().unchecked.add_pending(pause.hash, pause.at_ms);
    Some(pause)
}

/// A pending heartbeat (`registry::unchecked`).
#[must_use]
pub(crate) struct Pause {
    app: Arc<App>,
    hash: u64,
    at_ms: u64,
}

impl Pause {
    /// Lets the pause stay, because the directory has not refused the heartbeat.
    pub(crate) fn keep(self) {
        self.app.registry.hearing().unchecked.note(self.hash, self.at_ms, self.app.clock.now_ms());
    }
}

impl Drop for Pause {
    fn drop(&mut self) {
        self.app.registry.hearing().unchecked.remove_pending(self.hash, self.at_ms);
    }
}

/// Carries out the commands of a heartbeat. [`beat`] leaves this out, so that it never waits.
pub(crate) async fn finish(app: &App, admitted: &Admitted, commands: Vec<Command>) -> Result<()> {
    for command in commands {
        api::change(app, admitted, command).await?;
    }
    Ok(())
}

/// Records a heartbeat that this node forwards to the owner of the service. So this node knows that the client is alive,
/// even if the owner fails before it has replicated the heartbeat. Returns the instance's key if this node lacks it.
pub(crate) fn hear(
    app: &App,
    _: &Admitted,
    (namespace, name): (&str, &str),
    place: Place<'_>,
    search: Search,
    values: Option<Values<'_>>,
) -> Option<InstanceKey> {
    let (cluster, ip, port) = place;
    let heard = app.registry.service(namespace, name).and_then(|service| {
        let slot = service.find(cluster, ip, port, true).or_else(|| target(&app.registry, &service, place, search))?;
        // After a start, the owner may send the heartbeat back, which would then not be the first one here.
        let to_store = values.and_then(|values| values.of(&app.registry, &service, &slot));
        if let Some(changed) = to_store.filter(|instance| slot.with(|known| known != instance)) {
            let _ = app.commit.post(put_back(&service, &slot, changed));
        }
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

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::fact::Stamp;
    use crate::model::fixtures::with_metadata;

    #[test]
    fn only_the_first_heartbeat_changes_only_the_clients_own_values() {
        let [own, unknown] = [Version::of_client(Stamp::default()), Version::default()];
        // The instance has the weight 2 and version 1. The last column is what gets stored, and whether as the client's own.
        let cases = [
            (own, true, (5.0, "2"), Some(((5.0, "2"), true))),
            (own, true, (5.0, "1"), Some(((5.0, "1"), true))),
            (own, true, (0.0, "2"), Some(((2.0, "2"), true))),
            (own.flipped().flipped(), true, (2.0, "2"), Some(((2.0, "2"), true))),
            (own, true, (2.0, "1"), None),
            (own, true, (5.0, ""), None),
            (own, false, (0.0, "1"), None),
            (own, false, (5.0, "1"), Some(((2.0, "1"), false))),
            (unknown, true, (5.0, "2"), None),
            (unknown, false, (0.0, "1"), None),
            (unknown, false, (2.0, "1"), Some(((2.0, "1"), true))),
        ];
        let instance = |(weight, version): (f64, &str)| Instance {
            weight,
            ..with_metadata(&[("version", version)][..usize::from(!version.is_empty())])
        };
        for (version, is_first, sent, expected) in cases {
            let Instance { weight, metadata, .. } = instance(sent);
            let values = Values { weight, metadata: &metadata.unwrap() };
            let stored = values.to_store(&Instance { version, ..instance((2.0, "1")) }, is_first);
            let stored = stored.map(|one| (one.clone(), one.version.is_of_client()));
            let expected = expected.map(|(values, is_own)| (instance(values), is_own));
            assert_eq!(stored, expected, "{version:?} {is_first} {sent:?}");
        }
    }
}
