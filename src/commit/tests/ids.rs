use super::*;
use crate::commit::footprint::Footprint;
use crate::model::ID_GENERATOR_KEY;

fn numbered(host: u64) -> InstanceKey {
    key_at(&format!("10.0.0.{host}"))
}

fn register(host: u64) -> Command {
    Command::Register(numbered(host), with_metadata(&[(ID_GENERATOR_KEY, "snowflake")]))
}

#[test]
fn registrations_share_a_batch_until_an_id_may_become_free() {
    let mut footprint = Footprint::default();
    footprint.add(&register(0));
    assert_eq!([0, 1].map(|host| footprint.conflicts_with(&register(host))), [true, false]);
    assert!(footprint.conflicts_with(&Command::DeleteService(numbered(0).service)));
    footprint.add(&Command::Deregister(numbered(9)));
    assert!(footprint.conflicts_with(&register(1)));
}

#[test]
fn simultaneous_registrations_get_the_smallest_free_ids() {
    let world = World::new(Durability::Synced);
    let id = |host| world.registry.find(&numbered(host)).unwrap().instance().number_id().unwrap();
    world.together((0..200).map(register).collect());
    assert!((0..200).map(id).eq(0..200));
    let removals = [70, 3].map(|host| Command::Deregister(numbered(host)));
    world.together(removals.into_iter().chain([100, 200, 201, 202].map(register)).collect());
    assert_eq!([100, 200, 201, 202].map(id), [100, 3, 70, 200]);
}
