//! Tests for commands that arrive while nothing can be written to disk.

use super::*;
use crate::model::command::{Switch, SwitchChange};

#[test]
fn success_is_not_reported_for_data_that_are_not_stored() {
    let world = World::new(Durability::Synced);
    world.break_store();
    world.run(announced(Instance::default())).unwrap();
    assert!(world.registry.find(&first()).is_some());
    let is_refused = |command: Command| {
        let answer = world.run(command);
        matches!(answer, Err(Error::Storage(text)) if text.starts_with("the store takes no writes: "))
    };
    assert_eq!(world.run(register(first())), Ok(Outcome::Done), "an unchanged registration needs no disk");
    assert!(is_refused(Command::Register(first(), with_metadata(&[("x", "1")]))));
    // The disk may still have an instance that is gone from the memory.
    assert!(is_refused(Command::Deregister(key_at("9.9.9.9"))));
    assert!(is_refused(register(key_at("2.2.2.2"))));
    assert_eq!(world.registry.instance_count(), 1);
    let unknown = world.run(Command::Patch(address_of(&key_at("9.9.9.9")), Patch::default()));
    assert_eq!(unknown, Err(Error::Input("instance not found".into())), "a fault of the request keeps its text");
    world.mend_store();
    assert_eq!(world.run(register(first())), Ok(Outcome::Done));
    // At first, the instance from the other node was only in memory. It was written to disk as soon as that was
    // possible again.
    let (restored, _) = world.restore();
    assert!(restored.find(&first()).is_some());
}

#[test]
fn observations_take_effect_while_the_store_is_broken() {
    let world = World::new(Durability::Synced);
    world.break_store();
    let change = SwitchChange { switch: Switch::CheckTimes(9), debug: true };
    assert_eq!(world.run(Command::Switch(change.clone())), Ok(Outcome::Done));
    assert_eq!(world.registry.settings().switches().check_times, 9);
    assert!(world.run(Command::Switch(SwitchChange { debug: false, ..change })).is_err());
    assert_eq!(world.stats.unstored_rows.load(Ordering::Relaxed), 0);
    world.run(announced(Instance::default())).unwrap();
    let last_beat_ms = world.registry.find(&first()).unwrap().last_beat_ms();
    world.run(Command::TurnUnhealthy { key: first(), last_beat_ms }).unwrap();
    assert_eq!(world.run(Command::TurnHealthy(first())), Ok(Outcome::Done), "a beat waits for this");
    assert_eq!(world.stats.unstored_rows.load(Ordering::Relaxed), 1, "health is never stored");
    world.mend_store();
}

#[test]
fn unstored_rows_are_returned_in_order() {
    let registry = Registry::default();
    let persistent = InstanceKey { ephemeral: false, ..first() };
    let requests = [(register(key("g@@t", "1.1.1.1")), None), (register(persistent), Some("seven".into()))];
    let mut batch = Batch::default();
    for (command, agreed) in requests {
        batch.add(Request { agreed, ..request(command, 1) }, &registry, Stamp::default(), 1);
    }
    let refused = Stored::Refused(Error::Storage("broken".into()));
    let unstored = batch.apply(&registry, 1, &refused, &Status::default(), None).unstored;
    assert!(
        matches!(&unstored[..], [Row::Service(..), Row::Instance(key, _), Row::Setting(..)] if !key.ephemeral),
        "{unstored:?}"
    );
    assert_eq!(registry.settings().agreed().as_deref(), Some("seven"));
    assert_eq!(registry.instance_count(), 1);
}
