//! Tests of member lists that are wrong, for good or for a moment.

use super::*;

/// Lets `seconds` pass, in which all of `nodes` keep their votes and serve their clients.
async fn stays(world: &World, nodes: &[usize], seconds: u64) {
    let since = Instant::now();
    while since.elapsed() < Duration::from_secs(seconds) {
        for node in nodes {
            assert!(nodes.iter().all(|other| world.has_voter(*node, world.id(*other))), "{:?}", world.state(*node));
            assert!(!world.group(*node).is_dismissed(), "node {node}");
        }
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
}

#[tokio::test(start_paused = true)]
async fn one_wrong_list_changes_nothing_whoever_leads() {
    for wrong in [&[1][..], &[1, 2], &[2, 3]] {
        let mut world = World::with_real_limits().with_group().await;
        world.list_on(&[1], wrong);
        let mut has_led = false;
        while !has_led {
            stays(&world, &ALL, 15).await;
            let leader = world.led(&ALL, &ALL).await;
            has_led = leader == 1;
            world.kill(leader);
            world.led(&without(&ALL, leader), &ALL).await;
            world.start(leader, &ALL).await;
        }
        world.settle(&ALL).await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_removal_waits_until_the_lists_have_agreed_for_ten_seconds() {
    let world = World::with_real_limits().with_group().await;
    for _ in 0..3 {
        world.list(&[1]);
        stays(&world, &ALL, 8).await;
        world.list(&ALL);
        stays(&world, &ALL, 2).await;
    }
    world.list(&[1]);
    let since = Instant::now();
    world.led(&[1], &[1]).await;
    assert!((10..15).contains(&since.elapsed().as_secs()), "{:?}", since.elapsed());
}

#[tokio::test(start_paused = true)]
async fn a_node_that_ends_is_removed_at_once() {
    for is_killed in [false, true] {
        let mut world = World::with_real_limits();
        let leader = world.start_group(&ALL).await;
        let since = Instant::now();
        world.list(&[leader]);
        let [first, second] = without(&ALL, leader)[..] else { panic!("two followers") };
        if is_killed {
            world.kill(first);
        } else {
            world.stop(first).await;
        }
        world.led(&[leader, second], &[leader, second]).await;
        world.stop(second).await;
        world.write_soon(leader).await;
        assert!(since.elapsed() < Duration::from_secs(5), "{:?}", since.elapsed());
    }
}

#[tokio::test(start_paused = true)]
async fn the_last_member_goes_on_if_one_removed_node_is_silent_and_the_other_stops() {
    for shift in 0..3 {
        let mut world = World::with_real_limits();
        let leader = world.start_group(&ALL).await;
        let [stays, stops, silent] = [0, 1, 2].map(|place| (leader + shift + place) % 3 + 1);
        world.cut(&[silent]);
        world.led(&[stays, stops], &ALL).await;
        world.list(&[stays]);
        tokio::time::sleep(Duration::from_secs(3)).await;
        world.stop(stops).await;
        world.led(&[stays], &[stays]).await;
    }
}

#[tokio::test(start_paused = true)]
async fn the_members_that_stay_can_start_alone_after_a_stop_during_the_wait() {
    let cases = [(&ALL[..], &[1][..]), (&[1, 2, 3, 4], &[1, 2])];
    for ((all, rest), is_at_once) in cases.into_iter().flat_map(|case| [(case, false), (case, true)]) {
        for seconds in [3, 8] {
            let mut world = World::with_real_limits();
            world.start_group(all).await;
            world.list(rest);
            tokio::time::sleep(Duration::from_secs(seconds)).await;
            if is_at_once {
                let groups: Vec<_> = all.iter().map(|node| world.group(*node)).collect();
                futures_util::future::join_all(groups.iter().map(Consensus::step_aside)).await;
                world.kill_all();
            } else {
                for node in all {
                    world.stop(*node).await;
                }
            }
            world.start_all(rest, rest, 1).await;
            world.led(rest, rest).await;
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_restart_while_all_lists_are_short_removes_nobody() {
    let mut world = World::with_real_limits().with_group().await;
    world.list(&[1]);
    stays(&world, &ALL, 2).await;
    let group = world.group(1);
    let complete = async {
        stays(&world, &ALL, 3).await;
        world.list(&ALL);
    };
    tokio::join!(group.step_aside(), complete);
    world.kill(1);
    world.led(&[2, 3], &ALL).await;
}

#[tokio::test(start_paused = true)]
async fn a_removed_node_stays_out_although_half_of_the_rest_list_it() {
    for stale in [1, 2] {
        let world = World::with_real_limits().with_group().await;
        world.list_on(&without(&ALL, stale), &[1, 2]);
        world.until("it has stored its removal", |world| world.group(3).inner.dismissed_by.lock().is_some()).await;
        let entries = world.state(1).last_entry;
        stays(&world, &[1, 2], 40).await;
        assert_eq!((world.state(1).last_entry, world.group(3).is_dismissed()), (entries, true));
    }
}

#[tokio::test(start_paused = true)]
async fn only_the_member_whose_list_is_outvoted_says_so() {
    for wrong in ALL {
        let world = World::with_real_limits().with_group().await;
        world.list_on(&[wrong], &[wrong]);
        stays(&world, &ALL, 3).await;
        assert_eq!(ALL.map(|node| world.group(node).dissent().is_some()), ALL.map(|node| node == wrong));
        assert!(world.group(wrong).dissent().unwrap().ends_with(&ALL.map(address).join(", ")));
        world.list(&ALL);
        world.until("it agrees again", |world| world.group(wrong).dissent().is_none()).await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_slow_change_knows_which_members_it_waits_for() {
    let mut world = World::with_real_limits();
    let leader = world.start_group(&ALL).await;
    world.cut(&[leader]);
    assert!(tokio::time::timeout(Duration::from_secs(1), world.run(leader, register(1))).await.is_err());
    let why_slow = world.group(leader).why_slow();
    assert!(why_slow.starts_with("no majority"), "{why_slow}");
    assert_eq!(ALL.map(|node| why_slow.contains(&address(node))), ALL.map(|node| node != leader));
}
