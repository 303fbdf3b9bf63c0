//! Tests with nodes that can't join the group as they are: members of other groups, copies of members, and nodes that
//! have lost their data.

use super::disk::change_store;
use super::*;

#[tokio::test(start_paused = true)]
async fn nodes_of_two_groups_do_not_exchange_data() {
    let mut world = World::on_disk();
    world.start(1, &[1, NACOS]).await;
    world.start(2, &[2, NACOS]).await;
    world.run(1, register(1)).await.unwrap();
    for port in 2..=5 {
        world.run(2, register(port)).await.unwrap();
    }
    world.list(&[1, 2]);
    tokio::time::sleep(Duration::from_secs(40)).await;
    assert_eq!((world.ports(1), world.ports(2)), ([1].into(), [2, 3, 4, 5].into()));
    world.run(1, register(6)).await.unwrap();
    // Without its Raft log, the node still keeps the data that the group lacks.
    world.close(&[2]).await;
    std::fs::remove_dir_all(world.folder(2).join(FOLDER)).unwrap();
    world.start(2, &[1, 2]).await;
    world.until("it objects", |world| world.group(2).has_objection()).await;
    tokio::time::sleep(Duration::from_secs(40)).await;
    assert_eq!((world.ports(2), world.state(1).voters.len()), ([2, 3, 4, 5].into(), 1));
    world.close(&[2]).await;
    std::fs::remove_dir_all(world.folder(2)).unwrap();
    world.start(2, &[1, 2]).await;
    world.led(&[1, 2], &[1, 2]).await;
    world.until_ports(&[1, 2], [1, 6]).await;
    world.close(&[1, 2]).await;
}

#[tokio::test(start_paused = true)]
async fn a_copy_of_a_node_takes_no_part() {
    let mut world = World::with_real_limits().with_group().await;
    world.run(1, register(1)).await.unwrap();
    // The group may have committed the entry without this node, but the copy needs it.
    world.until_ports(&[2], [1]).await;
    let copy = world.copy_disk(2).await;
    world.disks.insert(4, copy);
    world.kill(2);
    world.start(2, &ALL).await;
    world.start(4, &[1, 2, 3, 4]).await;
    world.list(&[1, 2, 3, 4]);
    let leader = world.led(&ALL, &ALL).await;
    let before = world.state(leader);
    // Even if the copy starts elections, nobody votes for it.
    for _ in 0..before.term + 3 {
        world.group(4).inner.raft().await.trigger().elect().await.unwrap();
    }
    world.until("it has asked for votes", |world| world.state(4).term > before.term + 2).await;
    assert!(!world.state(4).is_leader);
    let after = world.state(leader);
    assert_eq!((after.leader, after.term, after.voters), (before.leader, before.term, before.voters));
    for (node, port) in ALL.into_iter().zip([2, 3, 4]) {
        assert_eq!(world.run(node, register(port)).await, Ok(Outcome::Done));
    }
    world.led(&ALL, &ALL).await;
    assert_eq!(world.ports(4), [1].into());
}

#[tokio::test(start_paused = true)]
async fn a_node_that_has_lost_its_data_joins_as_a_new_node() {
    let mut world = World::on_disk().with_group().await;
    world.run(1, register(1)).await.unwrap();
    let (old, dir) = (world.id(3), world.folder(3));
    world.close(&[3]).await;
    // Simulate a damaged store that still has the position in the log but has lost the instance.
    let registry = change_store(&dir, [Command::Deregister(key(1, false))]).await;
    assert!(registry.settings().agreed().is_some());
    let snapshot = dir.join(FOLDER).join("snapshot");
    let mut bytes = std::fs::read(&snapshot).unwrap();
    let at = bytes.len() / 2;
    bytes[at] ^= 1;
    // Unlike those of an ended process, the tasks of the closed node may still have the old file open.
    std::fs::remove_file(&snapshot).unwrap();
    std::fs::write(&snapshot, bytes).unwrap();
    world.tune = |options| Options { rows_may_be_missing: true, ..options };
    world.start(3, &ALL).await;
    world.until_ports(&[3], [1]).await;
    world.until("it votes", |world| world.has_voter(3, world.id(3))).await;
    assert_ne!(world.id(3), old);
    world.close(&ALL).await;
}

#[tokio::test(start_paused = true)]
async fn stopping_does_not_wait_forever_for_the_disk() {
    let mut world = World::with_real_limits();
    world.start(1, &[1, NACOS]).await;
    let group = world.group(1);
    // Hold a lock, like a task that waits for a hanging disk.
    let _guard = group.inner.running.read().await;
    let since = Instant::now();
    tokio::time::timeout(PATIENCE, group.stop()).await.unwrap();
    assert!(since.elapsed() < CLOSE_LIMIT + Duration::from_secs(2), "{:?}", since.elapsed());
}
