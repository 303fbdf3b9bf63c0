//! Simulates clients that keep connections open, as those of Nacos 2.x and 3.x do, with operators and subscribers.
//!
//! One to three nodes run the real keeper, commands, merge, expiry and lists. They have no disk, no sockets and no
//! threads, and they share one clock. The world records in a `history` what clients and operators have done. The
//! `oracle` derives from it what each node may show, by these rules:
//!
//! 1. An open connection is a standing registration.
//! 2. An interruption changes nothing, and a new process starts clean.
//! 3. A field that an operator sets to the registered value follows the client again. An operator's removal lasts until
//!    the client registers again.
//! 4. An update finds its instance and never creates one in a service of connected clients.
//! 5. A deregistration or a closed port counts on every member.
//! 6. An entry of the Raft log spares instances that are younger than its request.
//! 7. No subscriber takes a right list for an outdated one.
//! 8. A member keeps the address of a connected client while it is in touch with that client's member.
//! 9. Members send nothing about an idle instance.

#[path = "connections/breach.rs"]
mod breach;
#[path = "connections/clients.rs"]
mod clients;
#[path = "connections/history.rs"]
mod history;
#[path = "connections/node.rs"]
mod node;
#[path = "connections/operators.rs"]
mod operators;
#[path = "connections/oracle.rs"]
mod oracle;
#[path = "connections/peers.rs"]
mod peers;
#[path = "connections/promise.rs"]
mod promise;
#[path = "connections/records.rs"]
mod records;
#[path = "connections/stories.rs"]
mod stories;
#[path = "connections/subscriber.rs"]
mod subscriber;
#[path = "connections/world.rs"]
mod world;

use crate::{SEEDS, play_all, seeds};
use world::World;

/// How long an instance waits for the return of its client.
const RETURN_MS: u64 = 15_000;
/// How long an override outlasts its expired instance. It is shorter than the default, so that runs can be short.
const OVERRIDE_MS: u64 = 20_000;
/// The time of something that has not happened. A duration can be added to it.
const NEVER: u64 = u64::MAX / 2;
/// The number of addresses at which clients register. All belong to one service.
const ADDRESSES: usize = 3;

#[test]
fn connected_clients_keep_their_instances() {
    let seeds = seeds(SEEDS);
    let count = seeds.end - seeds.start;
    let results = play_all(&seeds, |seed| {
        let mut world = World::new(seed, None, count == 1);
        let violation = world.play();
        world.trace.iter().flatten().for_each(|line| println!("{line}"));
        violation.inspect(|one| println!("SIM_SEED={seed}: rule {}: {}", one.rule, one.text))
    });
    let failed = results.into_iter().flatten().count();
    assert!(failed == 0, "{failed} of {count} seeds failed");
}

#[test]
fn a_breach_of_each_rule_is_noticed() {
    for (breach, rule, first) in breach::ALL {
        let notices = |seed: &u64| World::new(*seed, Some(breach), false).play().is_some_and(|one| one.rule == rule);
        let seed = (first..1_000).chain(0..first).find(notices).unwrap_or_else(|| panic!("no run noticed {breach:?}"));
        println!("rule {rule}, {breach:?}: seed {seed}");
        assert!(World::new(seed, None, false).play().is_none(), "seed {seed} also fails without {breach:?}");
    }
}

#[test]
fn a_seed_always_gives_the_same_run() {
    for seed in 0..5 {
        let [first, second] = [(); 2].map(|()| {
            let mut world = World::new(seed, None, true);
            world.play();
            world.trace
        });
        assert_eq!(first, second);
    }
}
