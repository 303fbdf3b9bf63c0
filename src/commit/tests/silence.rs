//! Tests for heartbeats that arrive while the removal of their instance is being written to disk.

use super::*;
use crate::commit::direct::carry_out;
use crate::model::fixtures::tombstone;
use crate::registry::{Arrival, Slot};

/// Time at which the instance is registered, in ms on the `AwakeClock`.
const START_MS: u64 = 100_000;

fn stamp(ms: u64) -> Stamp {
    Stamp { time_us: ms * 1_000, node: 1 }
}

/// Creates a registry with the instance [`first`] and returns it with the slot of the instance.
fn registered() -> (Registry, Arc<Slot>) {
    let registry = Registry::default();
    run(&registry, register(first()), START_MS);
    let slot = registry.find(&first()).unwrap();
    (registry, slot)
}

fn run(registry: &Registry, command: Command, now_ms: u64) {
    carry_out(registry, command, stamp(now_ms), now_ms).outcome.unwrap();
}

/// Creates a batch with one command that has not taken effect yet, as if it were being written to disk at this moment.
fn storing(registry: &Registry, command: Command, now_ms: u64) -> Batch {
    let mut batch = Batch::default();
    batch.add(request(command, now_ms * 1_000), registry, Stamp::default(), now_ms);
    batch
}

fn expiry() -> Command {
    Command::Expire { key: first(), last_beat_ms: START_MS }
}

#[test]
fn a_beat_is_refused_while_the_removal_of_its_instance_is_stored() {
    for stored in [Stored::Yes, Stored::Refused(Error::Storage("broken".into()))] {
        let (registry, slot) = registered();
        let batch = storing(&registry, expiry(), START_MS + 40_000);
        assert_eq!(slot.beat(START_MS + 40_000), Arrival::TooLate);
        assert!(registry.find(&first()).is_some(), "the removal is not stored yet");
        batch.apply(&registry, START_MS + 40_001, &stored, &Status::default(), None);
        assert!(registry.find(&first()).is_none());
        // The heartbeat was refused, so the client registers its instance again.
        run(&registry, register(first()), START_MS + 40_002);
        assert_eq!(registry.find(&first()).unwrap().beat(START_MS + 45_000), Arrival::InTime);
    }
}

#[test]
fn a_beat_that_comes_before_the_decision_keeps_its_instance_and_nothing_is_stored() {
    let (registry, slot) = registered();
    let command = expiry();
    let now_ms = START_MS + 40_000;
    let resolved = resolve::resolve(Visible::everything(&registry), &command, Stamp::default(), now_ms);
    assert_eq!(slot.beat(now_ms), Arrival::InTime);
    let mut batch = Batch::default();
    batch.push(request(command, now_ms * 1_000), resolved, Stamp::default(), &registry);
    assert_eq!(batch.row_count(), 0);
    batch.apply(&registry, now_ms + 1, &Stored::Yes, &Status::default(), None);
    assert!(registry.find(&first()).is_some());
}

#[test]
fn a_late_beat_makes_an_instance_healthy_again() {
    let (registry, slot) = registered();
    let fade = Command::TurnUnhealthy { key: first(), last_beat_ms: START_MS };
    let now_ms = START_MS + 20_000;
    let batch = storing(&registry, fade, now_ms);
    assert_eq!(batch.row_count(), 0, "how healthy it is follows from its beats");
    assert_eq!(slot.beat(now_ms), Arrival::Late, "its handler sends a command that heals");
    batch.apply(&registry, now_ms + 1, &Stored::Yes, &Status::default(), None);
    carry_out(&registry, Command::TurnHealthy(first()), stamp(now_ms), now_ms + 1).outcome.unwrap();
    assert!(slot.instance().healthy);
    assert_eq!(slot.beat(START_MS + 25_000), Arrival::InTime);
}

#[test]
fn a_beat_is_refused_while_the_removal_by_another_node_is_stored() {
    let (registry, slot) = registered();
    let merge = announced(tombstone((START_MS + 8_000) * 1_000));
    let batch = storing(&registry, merge, START_MS + 32_000);
    assert_eq!(slot.beat(START_MS + 32_000), Arrival::TooLate);
    batch.apply(&registry, START_MS + 32_001, &Stored::Yes, &Status::default(), None);
    assert!(registry.find(&first()).is_none());
}
