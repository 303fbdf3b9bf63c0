//! Counts the changes of services and instances. A node keeps the changes themselves in its journal.
//!
//! It also counts the instances that were restored at the start of the node, but expired because their clients never
//! sent a heartbeat again. These clients died while the node was down.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

use crate::model::command::Cause;
use crate::model::transition::Effect;
use crate::registry::{Change, Registry};

/// The counters of changes since the start of the node.
pub(crate) struct Events {
    registry: Arc<Registry>,
    count: AtomicU64,
    never_heard: AtomicU64,
}

impl Events {
    /// Creates the counters. The `registry` tells which clients have sent heartbeats since the node was started.
    pub(crate) fn new(registry: Arc<Registry>) -> Self {
        Self { registry, count: AtomicU64::new(0), never_heard: AtomicU64::new(0) }
    }

    /// Counts `changes`.
    pub(crate) fn record(&self, changes: &[Change]) {
        self.count.fetch_add(changes.iter().filter(|change| is_event(change)).count() as u64, Relaxed);
        let unheard = changes.iter().filter(|change| self.is_removal_of_unheard(change));
        self.never_heard.fetch_add(unheard.count() as u64, Relaxed);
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

    /// Returns how many changes of services and instances there have been since the node was started.
    pub(crate) fn count(&self) -> u64 {
        self.count.load(Relaxed)
    }

    /// Returns how many instances were restored at the start of the node, but expired because their clients never sent
    /// a heartbeat again.
    pub(crate) fn never_heard(&self) -> u64 {
        self.never_heard.load(Relaxed)
    }
}

/// Whether people can see a difference after this change.
fn is_event(change: &Change) -> bool {
    match change {
        Change::Unchanged { .. }
        | Change::Unlisted(_)
        | Change::Presumption { .. }
        | Change::Configuration(_)
        | Change::Filled(_) => false,
        Change::Put { .. } | Change::Removed { .. } => {
            change.transition().is_some_and(|(_, _, transition)| match transition.effect() {
                Effect::Added | Effect::Removed => true,
                Effect::Changed(it) => it.before.connected_client().is_none() || !it.after.looks_like(it.before),
            })
        }
        Change::ServiceCreated { .. } | Change::Settings { .. } | Change::ServiceRemoved { .. } => true,
        Change::Maintenance { .. } => true,
    }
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

        /// Applies `command` and returns the number of events that it caused.
        fn run(&self, command: Command, after_ms: u64) -> u64 {
            let before = self.events.count();
            let stamp = Stamp { time_us: (1_000_000 + after_ms) * 1_000, node: 1 };
            let done = carry_out(&self.registry, command, stamp, START_MS + after_ms);
            done.outcome.unwrap();
            self.events.record(&done.changes);
            self.events.count() - before
        }
    }

    #[test]
    fn every_visible_change_counts_once() {
        let (world, service) = (World::new(), key(80).service);
        let register = || Command::Register(key(80), Instance::default());
        assert_eq!(world.run(register(), 0), 1);
        assert_eq!(world.run(register(), 10), 0, "nothing has changed");
        let offline = Patch { enabled: Some(false), ..Patch::default() };
        assert_eq!(world.run(Command::Patch(address_of(&key(80)), offline), 20), 1);
        let last_beat_ms = world.registry.find(&key(80)).unwrap().last_beat_ms();
        assert_eq!(world.run(Command::Expire { key: key(80), last_beat_ms }, 47_000), 1);
        assert_eq!(world.events.never_heard(), 0, "it had registered since the start");
        assert_eq!(world.run(Command::CleanService(service.clone()), 99_000), 1);
        assert_eq!(world.run(Command::CreateService(service, ServiceSettings::default()), 99_001), 1);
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
}
