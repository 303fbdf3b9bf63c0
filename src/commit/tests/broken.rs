//! Tests for commands that arrive while nothing can be written to disk.

use super::*;
use crate::model::Row;
use crate::model::command::{Facts, Switch, SwitchChange};
use crate::model::fact::Fact;

/// Returns a command that adds an instance which another node has sent.
fn announced(key: &InstanceKey) -> Command {
    let fact = Fact { key: key.clone(), instance: Arc::new(with(&[])), age_ms: None };
    Command::Merge(Facts { services: Vec::new(), instances: vec![fact] })
}

#[test]
fn success_is_not_reported_for_data_that_are_not_stored() {
    let world = World::new(Durability::Synced);
    let a = key("g@@s", "1.1.1.1");
    world.break_store();
    world.run(announced(&a)).unwrap();
    assert!(world.registry.find(&a).is_some());
    let is_refused = |command: Command| {
        let answer = world.run(command);
        matches!(answer, Err(Error::Storage(text)) if text.starts_with("the store takes no writes: "))
    };
    // The instance already has exactly these properties, but only in memory. So it would be wrong to return a success.
    assert!(is_refused(Command::Register(a.clone(), with(&[]))));
    assert!(is_refused(Command::Deregister(key("g@@s", "9.9.9.9"))));
    assert!(is_refused(Command::Register(key("g@@s", "2.2.2.2"), with(&[]))));
    assert_eq!(world.registry.instance_count(), 1);
    let address = Address { service: a.service.clone(), cluster: a.cluster.clone(), ip: "9.9.9.9".into(), port: 80 };
    let unknown = world.run(Command::Patch(address, Patch::default()));
    assert_eq!(unknown, Err(Error::Input("instance not found".into())), "a fault of the request keeps its text");
    world.mend_store();
    assert_eq!(world.run(Command::Register(a.clone(), with(&[]))), Ok(Outcome::Done));
    // At first, the instance from the other node was only in memory. It was written to disk as soon as that was
    // possible again.
    let data = StoreOptions::new(world.dir.path().join("data"));
    world.commit.stop();
    world.thread.join().unwrap().unwrap();
    let mut keys = Vec::new();
    Store::open(data, 0, &mut |rows| keys.extend(rows.iter().map(Row::key)), &|_| {}).unwrap();
    assert!(keys.contains(&crate::model::RowKey::Instance(a)));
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
    let a = key("g@@s", "1.1.1.1");
    world.run(announced(&a)).unwrap();
    let ill = Command::TurnUnhealthy { last_beat_ms: world.registry.find(&a).unwrap().last_beat_ms(), key: a.clone() };
    world.run(ill).unwrap();
    assert_eq!(world.run(Command::TurnHealthy(a)), Ok(Outcome::Done), "a beat waits for this");
    assert_eq!(world.stats.unstored_rows.load(Ordering::Relaxed), 1, "health is never stored");
    world.mend_store();
    world.stop();
}

#[test]
fn unstored_rows_are_returned_in_order() {
    let registry = Registry::default();
    let persistent = InstanceKey { ephemeral: false, ..key("g@@s", "1.1.1.1") };
    let requests = [
        (Command::Register(key("g@@t", "1.1.1.1"), with(&[])), None),
        (Command::Register(persistent, with(&[])), Some("seven".into())),
    ];
    let mut batch = Batch::default();
    for (command, agreed) in requests {
        let resolved = resolve::resolve(Visible::everything(&registry), &command, Stamp::default(), 1);
        let stamp = Stamp { time_us: 1, node: 1 };
        batch.push(Request { command, stamp, waiter: None, agreed, author: None }, resolved, &registry);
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
