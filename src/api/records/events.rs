//! Counts the changes of services and instances. A node keeps the changes themselves in its journal; the list of the
//! last events in memory is only filled for programs that call [`Events::record`].
//!
//! The log also counts the instances that were restored at the start of the node, but expired because their clients
//! never sent a heartbeat again. These clients died while the node was down.

use std::collections::VecDeque;
use std::sync::Arc;

use parking_lot::Mutex;

use crate::model::ServiceKey;
use crate::model::command::Cause;
use crate::model::transition::{Difference, Effect};
use crate::registry::{Change, Registry, Service, Slot};

/// The number of events that are kept.
const KEPT: usize = 512;

/// One change of a service or of an instance.
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct Event {
    /// The number of this event since the node was started, beginning with 1.
    pub number: u64,
    /// Unix time of the event in ms.
    pub at_ms: u64,
    /// The service that has changed, or the service of the instance that has changed.
    pub service: ServiceKey,
    /// IP address and port of the instance. An event about the service itself has no address.
    pub address: Option<(Box<str>, i32)>,
    /// What happened to the service or the instance.
    pub kind: Kind,
    /// Why the event happened, or what exactly has changed.
    pub reason: Reason,
}

/// What happened to a service or an instance.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Kind {
    /// An instance was registered.
    Registered,
    /// The settings of a service or the data of an instance have changed, but not the health of the instance.
    Updated,
    /// A healthy instance became unhealthy.
    Unhealthy,
    /// An unhealthy instance became healthy again.
    Recovered,
    /// An instance was removed because its client had stopped sending heartbeats.
    Expired,
    /// An instance was removed by a request.
    Deregistered,
    /// A service was created. When the registration of an ephemeral instance creates the service, only the event
    /// `Registered` is recorded.
    Created,
    /// A service was removed.
    Removed,
}

/// Why an event happened, or what exactly has changed.
#[derive(Debug, Clone, Copy, PartialEq)]
pub(crate) enum Reason {
    /// The kind of the event needs no further explanation.
    None,
    /// An instance became healthy again, because its client sent a heartbeat.
    Beat,
    /// The client sent no heartbeat for this number of ms.
    Silence(u64),
    /// A health check by the server found that an instance became healthy or unhealthy.
    Check,
    /// The health of the instance was set by a request to the API.
    Request,
    /// The service was removed because it had no instances for some time.
    Empty,
    /// A peer replicated the change to this node.
    Peer,
    /// The instance was taken offline, so clients no longer receive it.
    Offline,
    /// The instance was put online, so clients receive it again.
    Online,
    /// The weight of the instance has changed to this value.
    Weight(f64),
    /// The metadata of the instance have changed.
    Metadata,
    /// The settings of the service or of one of its clusters have changed.
    Settings,
}

/// The log of the last events.
pub(crate) struct Events {
    registry: Arc<Registry>,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    /// The last events, the oldest first.
    last: VecDeque<Event>,
    /// The number of events since the node was started.
    count: u64,
    never_heard: u64,
}

impl Events {
    /// Creates an empty log of events. The `registry` tells which clients have sent heartbeats since the node was
    /// started.
    pub(crate) fn new(registry: Arc<Registry>) -> Self {
        Self { registry, state: Mutex::default() }
    }

    /// Records `changes` that took effect at the Unix time `now_ms`.
    pub(crate) fn record(&self, changes: &[Change], now_ms: u64) {
        let mut state = self.state.lock();
        for change in changes {
            state.never_heard += u64::from(self.is_removal_of_unheard(change));
            let Some(((service, slot), kind, reason)) = describe(change) else { continue };
            state.count += 1;
            let event = Event {
                number: state.count,
                at_ms: now_ms,
                service: service.key().clone(),
                address: slot.map(|slot| (slot.ip().into(), slot.port())),
                kind,
                reason,
            };
            if state.last.len() == KEPT {
                state.last.pop_front();
            }
            state.last.push_back(event);
        }
    }

    /// Counts `changes` without keeping them.
    pub(crate) fn tally(&self, changes: &[Change]) {
        let mut state = self.state.lock();
        for change in changes {
            state.never_heard += u64::from(self.is_removal_of_unheard(change));
            state.count += u64::from(describe(change).is_some());
        }
    }

    /// Returns true if the change removes an instance whose client has sent no heartbeat since the node was started.
    /// The removal may also come from a peer: if a peer owns the service, it notices the missing heartbeats and
    /// replicates the removal to this node.
    fn is_removal_of_unheard(&self, change: &Change) -> bool {
        match change {
            Change::Removed { service, slot, cause: Cause::Silence | Cause::Death | Cause::Peer } => {
                slot.is_ephemeral() && !self.registry.is_heard(service, slot)
            }
            _ => false,
        }
    }

    /// Returns the events that are still in memory, the newest first.
    pub(crate) fn last(&self) -> Vec<Event> {
        self.state.lock().last.iter().rev().cloned().collect()
    }

    /// Returns how many changes of services and instances this log has recorded since the node was started.
    pub(crate) fn count(&self) -> u64 {
        self.state.lock().count
    }

    /// Returns how many instances were restored at the start of the node, but expired because their clients never sent
    /// a heartbeat again.
    pub(crate) fn never_heard(&self) -> u64 {
        self.state.lock().never_heard
    }
}

/// The subject of an event: a service, or an instance of the service.
type Subject<'c> = (&'c Arc<Service>, Option<&'c Arc<Slot>>);

/// Translates a change of the registry into an event. Returns `None` for changes that people need not know about.
fn describe(change: &Change) -> Option<(Subject<'_>, Kind, Reason)> {
    Some(match change {
        Change::Unchanged { .. } | Change::Unlisted(_) | Change::Presumption { .. } | Change::Configuration(_) => {
            return None;
        }
        Change::Put { cause, .. } | Change::Removed { cause, .. } => {
            let (service, slot, transition) = change.transition()?;
            let (kind, reason) = in_words(transition.effect(), *cause)?;
            ((service, Some(slot)), kind, reason)
        }
        Change::ServiceCreated { service } | Change::Settings { service, new: true } => {
            ((service, None), Kind::Created, Reason::None)
        }
        Change::Settings { service, new: false } => ((service, None), Kind::Updated, Reason::Settings),
        Change::ServiceRemoved { service, cause } => {
            let reason = if *cause == Cause::Empty { Reason::Empty } else { peer_or_none(*cause) };
            ((service, None), Kind::Removed, reason)
        }
    })
}

fn peer_or_none(cause: Cause) -> Reason {
    if cause == Cause::Peer { Reason::Peer } else { Reason::None }
}

/// An event has one reason, so it names the first of these that has changed: health, `enabled`, weight and metadata.
fn in_words(effect: Effect<'_>, cause: Cause) -> Option<(Kind, Reason)> {
    Some(match effect {
        Effect::Added => (Kind::Registered, peer_or_none(cause)),
        Effect::Removed(last) if cause == Cause::Silence => (Kind::Expired, Reason::Silence(last.delete_timeout_ms())),
        Effect::Removed(_) => (Kind::Deregistered, peer_or_none(cause)),
        Effect::Changed(it) if it.before.connected_client().is_some() && it.after.looks_like(it.before) => return None,
        Effect::Changed(Difference { healthy: Some(healthy), after, .. }) => {
            let reason = match cause {
                Cause::Beat => Reason::Beat,
                Cause::Silence => Reason::Silence(after.beat_timeout_ms()),
                Cause::Check => Reason::Check,
                Cause::HealthRequest | Cause::Request => Reason::Request,
                Cause::Peer => Reason::Peer,
                Cause::Empty | Cause::Death => Reason::None,
            };
            (if healthy { Kind::Recovered } else { Kind::Unhealthy }, reason)
        }
        Effect::Changed(Difference { enabled: Some(true), .. }) => (Kind::Updated, Reason::Online),
        Effect::Changed(Difference { enabled: Some(false), .. }) => (Kind::Updated, Reason::Offline),
        Effect::Changed(Difference { weight: Some(weight), .. }) => (Kind::Updated, Reason::Weight(weight)),
        Effect::Changed(it) if it.before.metadata != it.after.metadata => (Kind::Updated, Reason::Metadata),
        Effect::Changed(_) => (Kind::Updated, peer_or_none(cause)),
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::commit::direct::carry_out;
    use crate::model::command::{Command, Patch};
    use crate::model::fact::Stamp;
    use crate::model::fixtures::{address_of, connected_to, key_at};
    use crate::model::{Instance, InstanceKey, Row, ServiceSettings};

    const START_MS: u64 = 100_000;

    struct World {
        registry: Arc<Registry>,
        events: Events,
    }

    fn key(port: i32) -> InstanceKey {
        InstanceKey { port, ..key_at("10.0.0.1") }
    }

    impl World {
        fn new() -> Self {
            let registry = Arc::new(Registry::default());
            registry.begin(START_MS);
            Self { events: Events::new(registry.clone()), registry }
        }

        /// Applies `command` and returns the events that it caused.
        fn run(&self, command: Command, after_ms: u64) -> Vec<(Kind, Reason)> {
            let wall_ms = 1_000_000 + after_ms;
            let before = self.events.count();
            let stamp = Stamp { time_us: wall_ms * 1_000, node: 1 };
            let done = carry_out(&self.registry, command, stamp, START_MS + after_ms);
            done.outcome.unwrap();
            self.events.record(&done.changes, wall_ms);
            let new = self.events.last().into_iter().filter(|event| event.number > before);
            new.map(|event| (event.kind, event.reason)).collect()
        }
    }

    #[test]
    fn every_step_in_the_life_of_an_instance_has_a_reason() {
        let world = World::new();
        let register = || Command::Register(key(80), Instance::default());
        assert_eq!(world.run(register(), 0), [(Kind::Registered, Reason::None)]);
        assert_eq!(world.run(register(), 10), [], "nothing has changed");
        let patch = |patch: Patch| Command::Patch(address_of(&key(80)), patch);
        let offline = Patch { enabled: Some(false), ..Patch::default() };
        assert_eq!(world.run(patch(offline), 20), [(Kind::Updated, Reason::Offline)]);
        let weight = Patch { weight: Some(0.2), ..Patch::default() };
        assert_eq!(world.run(patch(weight), 30), [(Kind::Updated, Reason::Weight(0.2))]);
        let both = |is_on| patch(Patch { enabled: Some(is_on), healthy: Some(!is_on), ..Patch::default() });
        assert_eq!(world.run(both(true), 40), [(Kind::Unhealthy, Reason::Request)]);
        assert_eq!(world.run(both(false), 50), [(Kind::Recovered, Reason::Request)]);
        let last_beat_ms = world.registry.find(&key(80)).unwrap().last_beat_ms();
        let fade = Command::TurnUnhealthy { key: key(80), last_beat_ms };
        assert_eq!(world.run(fade, 16_000), [(Kind::Unhealthy, Reason::Silence(15_000))]);
        assert_eq!(world.run(Command::TurnHealthy(key(80)), 17_000), [(Kind::Recovered, Reason::Beat)]);
        let expire = Command::Expire { key: key(80), last_beat_ms };
        assert_eq!(world.run(expire, 47_000), [(Kind::Expired, Reason::Silence(30_000))]);
        assert_eq!(world.run(Command::CleanService(key(80).service), 99_000), [(Kind::Removed, Reason::Empty)]);
        assert_eq!(world.events.never_heard(), 0, "it had registered since the start");
        let expired = world.events.last().into_iter().find(|event| event.kind == Kind::Expired).unwrap();
        assert_eq!((expired.at_ms, expired.address), (1_047_000, Some(("10.0.0.1".into(), 80))));
    }

    #[test]
    fn services_without_instances_have_events_too() {
        let (world, key) = (World::new(), key(80).service);
        let create = Command::CreateService(key.clone(), ServiceSettings::default());
        assert_eq!(world.run(create, 0), [(Kind::Created, Reason::None)]);
        let update = Command::UpdateService(key.clone(), ServiceSettings::default());
        assert_eq!(world.run(update, 1), [(Kind::Updated, Reason::Settings)]);
        assert_eq!(world.run(Command::DeleteService(key), 2), [(Kind::Removed, Reason::None)]);
    }

    #[test]
    fn restored_instances_that_never_beat_are_counted() {
        let world = World::new();
        for port in 1..=4 {
            world.registry.apply(Row::Instance(key(port), Some(Arc::default())), 0, false);
        }
        world.registry.find(&key(1)).unwrap().touch(START_MS + 3_000);
        // Simulate a pause of the process. `resume` then moves the times of all earlier heartbeats back. The heartbeat
        // of instance 1 must still count as received since the start of the node.
        world.registry.resume(50_000, START_MS + 4_000);
        for port in 1..=3 {
            let last_beat_ms = world.registry.find(&key(port)).unwrap().last_beat_ms();
            world.run(Command::Expire { key: key(port), last_beat_ms }, 40_000);
        }
        assert_eq!(world.events.never_heard(), 2);
        world.run(Command::Deregister(key(4)), 40_000);
        assert_eq!(world.events.never_heard(), 2, "its client has said goodbye");
        world.registry.apply(Row::Instance(key(5), Some(connected_to(1).into())), 0, false);
        world.run(Command::Bury(key(5), Stamp::default()), 40_000);
        assert_eq!(world.events.never_heard(), 3, "its port is closed");
    }

    #[test]
    fn only_the_last_events_are_kept() {
        let world = World::new();
        for port in 0..=KEPT as i32 {
            world.run(Command::Register(key(port), Instance::default()), 0);
        }
        let last = world.events.last();
        assert_eq!((last.len(), world.events.count()), (KEPT, KEPT as u64 + 1));
        assert_eq!((last[0].number, last[KEPT - 1].number), (KEPT as u64 + 1, 2));
    }
}
