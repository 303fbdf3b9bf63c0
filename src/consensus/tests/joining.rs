//! Tests for founding a group, and for members that join and leave it.

use super::disk::change_store;
use super::*;

#[tokio::test(start_paused = true)]
async fn a_new_group_keeps_the_data_of_a_single_node() {
    let mut world = World::on_disk();
    // Node 2 has data, although it doesn't have the first address. The group must start with its data.
    change_store(&world.folder(2), (1..=300).map(register)).await;
    world.start_group(&ALL).await;
    world.until_ports(&ALL, 1..=300).await;
    world.run(1, register(301)).await.unwrap();
    // The answer only needs a majority.
    world.until_ports(&ALL, 1..=301).await;
    // The data must also be in the stores after a restart.
    world.close(&ALL).await;
    for node in ALL {
        let registry = change_store(&world.folder(node), []).await;
        assert_eq!(ports(&registry).len(), 301, "node {node}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_node_without_its_disk_joins_as_a_new_node() {
    let mut world = World::on_disk();
    // Make snapshots often. A member that comes back then needs a snapshot, because the log no longer contains the
    // missing entries.
    world.tune = |options| Options { snapshot_entries: 20, ..options };
    world.start_group(&ALL).await;
    for port in 1..=100 {
        world.run(1, register(port)).await.unwrap();
    }
    world.until("there is a snapshot", |world| world.state(1).snapshot > Some(50)).await;
    let old = world.id(3);
    world.close(&[3]).await;
    std::fs::remove_dir_all(world.folder(3)).unwrap();
    world.start(3, &ALL).await;
    assert_ne!(world.id(3), old);
    world.until_ports(&[3], 1..=100).await;
    world.until("it votes", |world| world.has_voter(3, world.id(3)) && !world.has_voter(3, old)).await;
    world.close(&ALL).await;
}

#[tokio::test(start_paused = true)]
async fn the_voters_follow_the_member_list() {
    let mut world = World::with_real_limits().with_group().await;
    world.run(1, register(1)).await.unwrap();
    // Add a fourth member.
    let four = [1, 2, 3, 4];
    world.start(4, &four).await;
    world.list(&four);
    world.led(&four, &four).await;
    world.until_ports(&[4], [1]).await;
    // Remove the leader from the member lists of the others. It doesn't learn of that itself.
    let leader = world.led(&four, &four).await;
    let rest = without(&four, leader);
    world.list_on(&rest, &rest);
    world.led(&rest, &rest).await;
    world.until("it no longer leads", |world| !world.state(leader).is_leader).await;
    world.run(rest[0], register(2)).await.unwrap();
    assert_eq!(world.ports(leader), [1].into());
    // Add the removed member again, without restarting it.
    world.list_on(&rest, &four);
    world.led(&four, &four).await;
    world.until_ports(&[leader], [1, 2]).await;
    assert_eq!(world.run(leader, register(3)).await, Ok(Outcome::Done));
}

#[tokio::test(start_paused = true)]
async fn a_damaged_store_comes_back_from_snapshot_and_log() {
    let mut world = World::on_disk();
    world.start(1, &[1, NACOS]).await;
    world.led(&[1], &[1]).await;
    for port in 1..=10 {
        world.run(1, register(port)).await.unwrap();
    }
    world.close(&[1]).await;
    // Delete all data of the node except the Raft folder.
    for entry in std::fs::read_dir(world.folder(1)).unwrap().map(Result::unwrap) {
        if entry.file_name() == "protocol" {
            continue;
        }
        let path = entry.path();
        if path.is_dir() { std::fs::remove_dir_all(path).unwrap() } else { std::fs::remove_file(path).unwrap() }
    }
    world.tune = |options| Options { rows_may_be_missing: true, ..options };
    world.start(1, &[1, NACOS]).await;
    world.led(&[1], &[1]).await;
    world.until_ports(&[1], 1..=10).await;
    world.close(&[1]).await;
}

#[tokio::test(start_paused = true)]
async fn a_removed_node_does_not_disturb_the_group() {
    let mut world = World::with_real_limits();
    let leader = world.start_group(&ALL).await;
    let removed = leader % 3 + 1;
    let rest = without(&ALL, removed);
    world.list_on(&rest, &rest);
    let leader = world.led(&rest, &rest).await;
    let term = world.state(leader).term;
    // The removed node gets no messages from the leader and would like to start elections.
    tokio::time::sleep(Duration::from_secs(30)).await;
    assert_eq!((world.led(&rest, &rest).await, world.state(leader).term), (leader, term), "{:?}", world.state(removed));
    assert_eq!(world.run(rest[0], register(1)).await, Ok(Outcome::Done));
}

#[tokio::test(start_paused = true)]
async fn a_leader_that_is_replaced_stays_until_its_successor_has_the_data() {
    let mut world = World::with_real_limits();
    let leader = world.start_group(&ALL).await;
    let rest = without(&ALL, leader);
    let new = [rest[0], rest[1], 4];
    world.list_on(&rest, &new);
    tokio::time::sleep(Duration::from_secs(20)).await;
    assert_eq!(world.led(&ALL, &ALL).await, leader);
    world.run(leader, register(1)).await.unwrap();
    // Neither does the leader list its successor, nor the successor the leader.
    world.start(4, &new).await;
    world.settle(&new).await;
}

#[tokio::test(start_paused = true)]
async fn lost_members_found_no_second_group_after_a_repair() {
    let mut world = World::with_real_limits().with_group().await;
    world.kill_all();
    world.let_go_on_alone(1);
    world.start_all(&[2, 3], &ALL, 0).await;
    world.led(&[2, 3], &ALL).await;
    world.run(2, register(90)).await.unwrap();
    world.start(1, &[1]).await;
    world.write_soon(1).await;
    world.until("both know", |world| [2, 3].iter().all(|node| world.group(*node).is_dismissed())).await;
    // They still know it when the repaired node is out of reach at their next start.
    world.kill_all();
    world.start_all(&[2, 3], &ALL, 0).await;
    tokio::time::sleep(Duration::from_secs(20)).await;
    for node in [2, 3] {
        assert!(!world.write(node).await && world.group(node).obstacle() == Some(DISMISSED));
        assert_eq!(world.ports(node), [90].into());
    }
    world.start(1, &[1, 2]).await;
    world.settle(&[1, 2]).await;
    assert_eq!([2, 3].map(|node| world.group(node).is_dismissed()), [false, true]);
}

#[tokio::test(start_paused = true)]
async fn removed_nodes_stop_serving_while_the_others_still_listen_to_them() {
    for stays in ALL {
        let world = World::with_real_limits().with_group().await;
        world.until("all have caught up", |world| ALL.iter().all(|node| world.group(*node).has_caught_up())).await;
        world.list(&[stays]);
        let knows = |world: &World, node: usize| world.group(stays).inner.members.knows(&address(node));
        let is_over = |world: &World| {
            let gone = without(&ALL, stays).into_iter().filter(|node| !knows(world, *node));
            gone.inspect(|node| assert!(world.group(*node).is_dismissed(), "node {node}")).count() == 2
        };
        world.until("both are gone", is_over).await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_removed_node_that_goes_on_alone_replaces_no_data() {
    let mut world = World::with_real_limits().with_group().await;
    world.list(&[1, 2]);
    world.settle(&[1, 2]).await;
    world.until("it has stored its removal", |world| world.group(3).inner.dismissed_by.lock().is_some()).await;
    world.kill(3);
    world.let_go_on_alone(3);
    world.start(3, &ALL).await;
    world.list(&ALL);
    tokio::time::sleep(Duration::from_secs(20)).await;
    world.settle(&[1, 2]).await;
}
