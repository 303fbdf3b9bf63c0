//! Tests for heartbeats that arrive while the removal of their instance is being written to disk.

use super::*;
use crate::commit::direct::carry_out;
use crate::model::command::Facts;
use crate::model::fact::{Fact, Version};
use crate::registry::{Arrival, Slot};

/// Time at which the instance is registered, in ms on the `AwakeClock`.
const START_MS: u64 = 100_000;

fn stamp(ms: u64) -> Stamp {
    Stamp { time_us: ms * 1_000, node: 1 }
}

/// Creates a registry with one instance and returns it with the slot of the instance.
fn registered(key: &InstanceKey) -> (Registry, Arc<Slot>) {
    let registry = Registry::default();
    register(&registry, key, START_MS);
    let slot = registry.find(key).unwrap();
    (registry, slot)
}

fn register(registry: &Registry, key: &InstanceKey, now_ms: u64) {
    let command = Command::Register(key.clone(), with(&[]));
    carry_out(registry, command, stamp(now_ms), now_ms).outcome.unwrap();
}

/// Creates a batch with one command that has not taken effect yet, as if it were being written to disk at this moment.
fn storing(registry: &Registry, command: Command, now_ms: u64) -> Batch {
    let mut batch = Batch::default();
    let resolved = resolve::resolve(Visible::everything(registry), &command, Stamp::default(), now_ms);
    batch.push(Request { command, stamp: stamp(now_ms), waiter: None, agreed: None, author: None }, resolved, registry);
    batch
}

fn expiry(key: &InstanceKey) -> Command {
    Command::Expire { key: key.clone(), last_beat_ms: START_MS }
}

#[test]
fn a_beat_is_refused_while_the_removal_of_its_instance_is_stored() {
    let key = key("g@@s", "1.1.1.1");
    for stored in [Stored::Yes, Stored::Refused(Error::Storage("broken".into()))] {
        let (registry, slot) = registered(&key);
        let batch = storing(&registry, expiry(&key), START_MS + 40_000);
        assert_eq!(slot.beat(START_MS + 40_000), Arrival::TooLate);
        assert!(registry.find(&key).is_some(), "the removal is not stored yet");
        batch.apply(&registry, START_MS + 40_001, &stored, &Status::default(), None);
        assert!(registry.find(&key).is_none());
        // The heartbeat was refused, so the client registers its instance again.
        register(&registry, &key, START_MS + 40_002);
        assert_eq!(registry.find(&key).unwrap().beat(START_MS + 45_000), Arrival::InTime);
    }
}

#[test]
fn a_beat_that_comes_before_the_decision_keeps_its_instance_and_nothing_is_stored() {
    let key = key("g@@s", "1.1.1.1");
    let (registry, slot) = registered(&key);
    let (command, now_ms) = (expiry(&key), START_MS + 40_000);
    let resolved = resolve::resolve(Visible::everything(&registry), &command, Stamp::default(), now_ms);
    assert_eq!(slot.beat(now_ms), Arrival::InTime);
    let mut batch = Batch::default();
    batch.push(
        Request { command, stamp: stamp(now_ms), waiter: None, agreed: None, author: None },
        resolved,
        &registry,
    );
    assert_eq!(batch.row_count(), 0);
    batch.apply(&registry, now_ms + 1, &Stored::Yes, &Status::default(), None);
    assert!(registry.find(&key).is_some());
}

#[test]
fn a_late_beat_makes_an_instance_healthy_again() {
    let key = key("g@@s", "1.1.1.1");
    let (registry, slot) = registered(&key);
    let (fade, now_ms) = (Command::TurnUnhealthy { key: key.clone(), last_beat_ms: START_MS }, START_MS + 20_000);
    let batch = storing(&registry, fade, now_ms);
    assert_eq!(batch.row_count(), 0, "how healthy it is follows from its beats");
    assert_eq!(slot.beat(now_ms), Arrival::Late, "its handler sends a command that heals");
    batch.apply(&registry, now_ms + 1, &Stored::Yes, &Status::default(), None);
    carry_out(&registry, Command::TurnHealthy(key), stamp(now_ms), now_ms + 1).outcome.unwrap();
    assert!(slot.instance().healthy);
    assert_eq!(slot.beat(START_MS + 25_000), Arrival::InTime);
}

#[test]
fn a_beat_is_refused_while_the_removal_by_another_node_is_stored() {
    let key = key("g@@s", "1.1.1.1");
    let (registry, slot) = registered(&key);
    let instance = Arc::new(Instance::tombstone(Version::new(stamp(START_MS + 8_000))));
    let removal = Fact { key: key.clone(), instance, age_ms: None };
    let merge = Command::Merge(Facts { services: Vec::new(), instances: vec![removal] });
    let batch = storing(&registry, merge, START_MS + 32_000);
    assert_eq!(slot.beat(START_MS + 32_000), Arrival::TooLate);
    batch.apply(&registry, START_MS + 32_001, &Stored::Yes, &Status::default(), None);
    assert!(registry.find(&key).is_none());
}
