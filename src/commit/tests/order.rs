//! Requests for one instance that wait for the committer together.

use super::*;

fn patch(patch: Patch) -> Command {
    let InstanceKey { service, cluster, ip, port, .. } = key("g@@s", "a");
    Command::Patch(Address { service, cluster, ip, port }, patch)
}

#[test]
fn an_update_overtakes_no_request_behind_it() {
    let (world, key) = (World::new(Durability::Off), key("g@@s", "a"));
    world.registry.unlisted().keep();
    let weight = || patch(Patch { weight: Some(2.0), ..Patch::default() });
    for _ in 0..50 {
        let register = |value| Command::Register(key.clone(), with(&[("v", value)]));
        world.together(vec![register("1"), weight(), register("2")]);
        assert_eq!(world.metadata(&key), with(&[("v", "2")]).metadata);
        world.together(vec![weight(), Command::Deregister(key.clone())]);
        assert!(world.registry.find(&key).is_none());
    }
}

#[test]
fn a_fresh_update_that_was_overtaken_takes_effect_and_an_old_one_does_not() {
    let (world, key) = (World::new(Durability::Off), key("g@@s", "a"));
    for (age_us, weight) in [(0, 2.0), (5_000_000, 1.0)] {
        let now = world.commit.time().stamp();
        world.run(Command::Register(key.clone(), Instance::default())).unwrap();
        let (late, stamp) = (patch(Patch { weight: Some(2.0), ..Patch::default() }), now.time_us - age_us);
        world.runtime.block_on(world.commit.run_stamped(late, Stamp { time_us: stamp, ..now })).unwrap();
        assert_eq!(world.registry.find(&key).unwrap().instance().weight, weight);
    }
}
