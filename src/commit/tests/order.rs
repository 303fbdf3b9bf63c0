//! Requests for one instance that wait for the committer together.

use super::*;

fn set_weight() -> Command {
    Command::Patch(address_of(&key_at("a")), Patch { weight: Some(2.0), ..Patch::default() })
}

#[test]
fn an_update_overtakes_no_request_behind_it() {
    let world = World::new(Durability::Off);
    let key = key_at("a");
    world.registry.unlisted().keep();
    for _ in 0..50 {
        let register = |value| Command::Register(key.clone(), with_metadata(&[("v", value)]));
        world.together(vec![register("1"), set_weight(), register("2")]);
        assert_eq!(world.metadata(&key), with_metadata(&[("v", "2")]).metadata);
        world.together(vec![set_weight(), Command::Deregister(key.clone())]);
        assert!(world.registry.find(&key).is_none());
    }
}

#[test]
fn a_fresh_update_that_was_overtaken_takes_effect_and_an_old_one_does_not() {
    let world = World::new(Durability::Off);
    let key = key_at("a");
    for (age_us, weight) in [(0, 2.0), (5_000_000, 1.0)] {
        let now = world.commit.time().stamp();
        world.run(register(key.clone())).unwrap();
        let late = Stamp { time_us: now.time_us - age_us, ..now };
        world.runtime.block_on(world.commit.run_stamped(set_weight(), late)).unwrap();
        assert_eq!(world.registry.find(&key).unwrap().instance().weight, weight);
    }
}
