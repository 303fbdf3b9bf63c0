//! Tests for nodes that are cut off from the majority. They must refuse commands in time, while the others continue.

use super::*;
use crate::error::Error;

fn is_undecided(outcome: &Result<Outcome>) -> bool {
    matches!(outcome, Err(Error::Undecided(_)))
}

#[tokio::test(start_paused = true)]
async fn a_minority_refuses_in_time_and_the_majority_goes_on() {
    let mut world = World::with_real_limits();
    world.tune = |options| Options { write_timeout_ms: 3_000, ..options };
    world.start_group(&ALL).await;
    world.run(1, register(1)).await.unwrap();
    // Cut off the leader.
    let cut = world.led(&ALL, &ALL).await;
    world.cut(&[cut]);
    let since = Instant::now();
    let outcome = world.run(cut, register(66)).await;
    assert!(is_undecided(&outcome), "{outcome:?}");
    assert!(since.elapsed() < Duration::from_millis(4_500), "{:?}", since.elapsed());
    let rest = without(&ALL, cut);
    world.led(&rest, &ALL).await;
    for (node, port) in rest.iter().zip([2, 3]) {
        assert_eq!(world.run(*node, register(port)).await, Ok(Outcome::Done));
    }
    // After a while the node knows that it has no majority, and refuses commands immediately.
    tokio::time::sleep(Duration::from_millis(3_500)).await;
    let since = Instant::now();
    let outcome = world.run(cut, register(67)).await;
    let said = outcome.as_ref().unwrap_err().message();
    assert!(said.contains("Could not find leader : naming_persistent_service") && said.contains("majority"), "{said}");
    assert!(since.elapsed() < Duration::from_millis(300), "{:?}", since.elapsed());
    assert!(!world.group(cut).has_leader() && rest.iter().all(|node| world.group(*node).has_leader()));
    // Ephemeral instances can still be registered, because they don't need Raft.
    let ephemeral = Command::Register(key(5, true), Instance::default());
    assert!(!world.group(cut).is_agreed(&ephemeral));
    assert_eq!(world.run_locally(cut, ephemeral).await, Ok(Outcome::Done));
    world.cut(&[]);
    world.until_ports(&ALL, [1, 2, 3]).await;
    let last = world.run(cut, register(4)).await;
    assert!(last.is_ok() || is_undecided(&last), "{last:?}");
}

#[tokio::test(start_paused = true)]
async fn there_is_no_group_before_all_have_answered() {
    let mut world = World::with_real_limits();
    world.tune = |options| Options { write_timeout_ms: 3_000, ..options };
    world.start_all(&[1, 2], &ALL, 100).await;
    let since = Instant::now();
    let outcome = world.run(1, register(1)).await;
    assert!(is_undecided(&outcome) && since.elapsed() < Duration::from_millis(4_000), "{outcome:?}");
    assert!(!world.group(1).has_caught_up() && world.ports(1).is_empty());
    world.start(3, &ALL).await;
    world.led(&ALL, &ALL).await;
    assert_eq!(world.run(1, register(2)).await, Ok(Outcome::Done));
}

#[tokio::test(start_paused = true)]
async fn a_node_without_data_waits_for_those_of_its_group() {
    let mut world = World::with_real_limits();
    // Only a node that stores its data waits for them.
    world.tune = |options| Options { durability: Durability::Synced, ..options };
    world.start_group(&ALL).await;
    world.run(1, register(1)).await.unwrap();
    world.until_ports(&ALL, [1]).await;
    // The second node is cut off, and the third one has lost its disk. So there is no majority that could send the
    // data.
    world.cut(&[2]);
    world.kill(3);
    world.wipe(3);
    world.start(3, &ALL).await;
    let back = world.group(3);
    world.until("it knows of the group", |_| *back.inner.progress.read() == Progress::LacksData).await;
    back.serve_anyway();
    assert!(back.obstacle().is_some());
    world.cut(&[]);
    world.until("it serves", |_| back.obstacle().is_none()).await;
    assert_eq!(world.ports(3), [1].into());
}
