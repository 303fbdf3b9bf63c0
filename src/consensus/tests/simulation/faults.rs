//! Tests for members that are half broken, in virtual time and with the time limits of a real node.

use tokio::time::sleep;

use super::*;
use crate::model::fixtures::with_metadata;

/// Starts three nodes and returns their numbers, the leader first.
async fn cluster(seed: u64) -> (World, [usize; 3]) {
    let mut world = World::new(seed);
    world.has_real_limits = true;
    ALL.iter().for_each(|node| world.wipe(*node));
    world.start_all(&ALL, &ALL, 100).await;
    world.settle(&ALL).await;
    sleep(Duration::from_secs(2)).await;
    let mut nodes = ALL;
    nodes.sort_by_key(|node| !world.state(*node).is_leader);
    (world, nodes)
}

impl World {
    /// Creates services through all nodes at once. Such a command fails if it is applied twice.
    async fn create_everywhere(&self, round: usize) {
        let mut writes = tokio::task::JoinSet::new();
        for node in ALL {
            let (group, key) = (self.group(node), ServiceKey::new("public", &format!("G@@s{round}-{node}")));
            writes.spawn(async move { group.run(Command::CreateService(key, <_>::default())).await });
        }
        for outcome in writes.join_all().await {
            assert_eq!(outcome, Ok(Outcome::Done), "round {round}: {}", self.describe());
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_member_catches_up_over_a_slow_link() {
    let (mut world, [leader, slow, _]) = cluster(0).await;
    world.kill(slow);
    for port in 100..108 {
        let command = Command::Register(key(port, false), with_metadata(&[("k", &"v".repeat(20_000))]));
        world.run(leader, command).await.unwrap();
        world.acknowledged.insert(port);
    }
    let term = world.state(leader).term;
    *world.wires.time_per_byte.lock() = Duration::from_micros(10);
    world.start(slow, &ALL).await;
    world.settle(&ALL).await;
    assert_eq!(world.state(leader).term, term);
}

#[tokio::test(start_paused = true)]
async fn a_member_with_an_older_copy_of_its_disk_catches_up() {
    // The member is the leader or a follower. After 50 writes, the entries that it lacks have been deleted.
    for (role, writes) in [(0, 3), (0, 50), (1, 3), (1, 50)] {
        let (mut world, nodes) = cluster(writes).await;
        let node = nodes[role];
        let older = world.copy_disk(node).await;
        for _ in 0..writes {
            assert!(world.write(node).await);
        }
        sleep(Duration::from_secs(1)).await;
        world.kill(node);
        world.disks.insert(node, older);
        world.start(node, &ALL).await;
        world.write_soon(node).await;
        world.settle(&ALL).await;
    }
}

/// Leaves the latest writes on one member only, which is the second in the result. The others are stopped.
async fn one_current_copy(seed: u64) -> (World, [usize; 3]) {
    let (mut world, [leader, current, absent]) = cluster(seed).await;
    let older = world.copy_disk(leader).await;
    world.kill(absent);
    for _ in 0..5 {
        assert!(world.write(current).await);
    }
    world.kill(leader);
    world.disks.insert(leader, older);
    (world, [leader, current, absent])
}

#[tokio::test(start_paused = true)]
async fn two_outdated_members_let_the_one_with_the_later_log_lead() {
    for seed in 0..10 {
        let (mut world, [restored, _, absent]) = one_current_copy(seed).await;
        world.start_all(&[restored, absent], &ALL, 200).await;
        world.settle(&ALL).await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_member_whose_entries_the_group_has_lost_takes_over_the_data_of_the_group() {
    for writes in [1, 10] {
        let (mut world, [restored, current, absent]) = one_current_copy(writes).await;
        world.kill(current);
        world.expect_only(world.ports(restored));
        world.start_all(&[restored, absent], &ALL, 200).await;
        for _ in 0..writes {
            world.write_soon(restored).await;
        }
        world.start(current, &ALL).await;
        world.settle(&ALL).await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_member_that_was_cut_off_causes_no_election() {
    let (mut world, [leader, cut, _]) = cluster(0).await;
    let term = world.state(leader).term;
    world.cut(&[cut]);
    sleep(Duration::from_secs(10)).await;
    assert!(!world.group(cut).has_leader() && world.group(leader).has_leader());
    world.cut(&[]);
    world.settle(&ALL).await;
    assert_eq!(world.state(cut).term, term);
}

#[tokio::test(start_paused = true)]
async fn a_leader_that_cannot_store_hands_over_without_failing_a_write() {
    for seed in 0..9 {
        let (mut world, [leader, ..]) = cluster(seed).await;
        let log = world.group(leader).inner.running.read().await.log.clone();
        let store = world.running[&leader].store.clone();
        let hanging = match seed % 3 {
            0 => Some(log.hang().await),
            1 => Some(store.busy.lock().await),
            _ => None,
        };
        store.is_full.store(hanging.is_none(), Ordering::Relaxed);
        for round in 0..20 {
            world.create_everywhere(round).await;
            world.pause(500).await;
        }
        for node in ALL {
            let (group, old) = (world.group(node), world.address(leader));
            assert!(group.has_leader() && group.state().unwrap().leader != Some(old), "{}", world.describe());
            assert_eq!(group.inner.can_store(), node != leader);
        }
        drop(hanging);
        store.is_full.store(false, Ordering::Relaxed);
        world.settle(&ALL).await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_leader_stays_if_no_member_can_store() {
    let (world, [leader, ..]) = cluster(0).await;
    world.running.values().for_each(|process| process.store.is_full.store(true, Ordering::Relaxed));
    sleep(Duration::from_secs(10)).await;
    world.create_everywhere(0).await;
    assert!(world.state(leader).is_leader);
}
