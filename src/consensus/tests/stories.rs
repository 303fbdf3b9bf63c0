//! Random scenarios in which clusters are founded, shrink, grow, move to other addresses, and lose members or disks.
//! After each step all members must accept commands again, and no acknowledged instance may be lost.

use std::collections::BTreeSet;
use std::time::Duration;

use super::simulation::World;

/// Each scenario runs with this many random seeds. Set the environment variable `SEEDS=1000` to run more, or `SEED=7`
/// to run only the seed 7.
const SEEDS: u64 = 50;

fn tell<F: Future<Output = ()>>(story: impl Fn(World) -> F) {
    // With `RUST_LOG=info` the nodes print their log. All scenarios share one subscriber.
    if std::env::var_os("RUST_LOG").is_some() {
        let filter = tracing_subscriber::EnvFilter::from_default_env();
        let _ = tracing_subscriber::fmt().with_env_filter(filter).try_init();
    }
    let number = |name: &str| std::env::var(name).ok().and_then(|number| number.parse::<u64>().ok());
    let seeds = number("SEED").map_or(0..number("SEEDS").unwrap_or(SEEDS), |seed| seed..seed + 1);
    for seed in seeds {
        // The test framework prints this if the scenario fails.
        println!("SEED={seed}");
        fastrand::seed(seed);
        let runtime = tokio::runtime::Builder::new_current_thread().enable_time().start_paused(true).build().unwrap();
        let took = runtime.block_on(async {
            let began = tokio::time::Instant::now();
            story(World::new(seed)).await;
            began.elapsed()
        });
        println!("  took {took:?} of simulated time");
    }
}

/// Creates a cluster of the nodes 1 to `count` with empty disks.
async fn founded(world: &mut World, count: usize) -> Vec<usize> {
    let nodes: Vec<usize> = (1..=count).collect();
    nodes.iter().for_each(|node| world.wipe(*node));
    world.start_all(&nodes, &nodes, 10_000).await;
    if world.dice.bool() {
        // The nodes may be killed while they are founding the group.
        world.pause(5_000).await;
        world.kill_all();
        world.start_all(&nodes, &nodes, 10_000).await;
    }
    world.settle(&nodes).await;
    nodes
}

/// Returns between one and `at_most` random nodes in random order.
fn some(world: &mut World, nodes: &[usize], at_most: usize) -> Vec<usize> {
    let mut some = nodes.to_vec();
    world.dice.shuffle(&mut some);
    some.truncate(world.dice.usize(1..=at_most.max(1)));
    some
}

/// Registers instances while members are killed or cut off. A majority always stays available.
async fn weather(world: &mut World, nodes: &[usize]) {
    let bearable = (nodes.len() - 1) / 2;
    for _ in 0..world.dice.usize(1..4) {
        if bearable == 0 {
            break;
        }
        let gone = some(world, nodes, bearable);
        let is_cut = world.dice.bool();
        let loss = world.dice.u32(0..8);
        world.lose_messages(loss);
        if is_cut {
            world.cut(&gone);
        } else {
            gone.iter().for_each(|node| world.kill(*node));
        }
        for _ in 0..world.dice.usize(1..6) {
            let left: Vec<usize> = nodes.iter().copied().filter(|node| is_cut || !gone.contains(node)).collect();
            let through = left[world.dice.usize(0..left.len())];
            world.write(through).await;
            world.pause(2_000).await;
        }
        if is_cut {
            world.cut(&[]);
        } else {
            world.start_all(&gone, nodes, 3_000).await;
        }
        world.lose_messages(0);
    }
    world.settle(nodes).await;
}

/// Kills all nodes at a random moment and restarts them, sometimes with new addresses.
async fn restart(world: &mut World, nodes: &[usize]) {
    world.write(nodes[0]).await;
    world.kill_all();
    if world.dice.bool() {
        world.move_all();
    }
    world.start_all(nodes, nodes, 10_000).await;
    world.settle(nodes).await;
}

async fn lose_disk(world: &mut World, nodes: &[usize]) {
    let lost = nodes[world.dice.usize(0..nodes.len())];
    world.kill(lost);
    world.wipe(lost);
    world.start(lost, nodes).await;
    world.settle(nodes).await;
}

/// Changes the members of the cluster. New members may have been in the cluster before. Removed members are stopped
/// when they are no longer in the group.
async fn reshape(world: &mut World, nodes: &[usize]) -> Vec<usize> {
    let mut new = some(world, &[1, 2, 3, 4], 4);
    // At least one member must stay.
    let stays = nodes[world.dice.usize(0..nodes.len())];
    if !new.contains(&stays) {
        new.push(stays);
    }
    let staying: Vec<usize> = new.iter().copied().filter(|node| nodes.contains(node)).collect();
    let coming: Vec<usize> = new.iter().copied().filter(|node| !nodes.contains(node)).collect();
    world.list(&staying);
    world.settle(&staying).await;
    nodes.iter().filter(|node| !new.contains(node)).for_each(|node| world.kill(*node));
    for node in &staying {
        world.write_soon(*node).await;
    }
    if staying.len() == 1 && world.dice.bool() {
        // Restart the remaining node without a cluster. It must still accept commands.
        world.kill(stays);
        world.start(stays, &[stays]).await;
        world.write_soon(stays).await;
    }
    for node in &coming {
        if world.is_new(*node) || world.dice.bool() {
            world.wipe(*node);
        }
    }
    if world.dice.bool() {
        // Start the new members before the old ones.
        staying.iter().for_each(|node| world.kill(*node));
        world.start_all(&coming, &new, 10_000).await;
        world.start_all(&staying, &new, 10_000).await;
    } else {
        world.list(&new);
        world.start_all(&coming, &new, 10_000).await;
    }
    world.settle(&new).await;
    new
}

/// Like [`reshape`], but an operator writes the list and starts the new nodes in any order, and with pauses.
async fn edit_one_by_one(world: &mut World, nodes: &[usize]) -> Vec<usize> {
    let mut new = some(world, &[1, 2, 3, 4, 5], 4);
    if !new.iter().any(|node| nodes.contains(node)) {
        new.push(nodes[0]);
    }
    let mut order: Vec<usize> = (1..=5).filter(|node| nodes.contains(node) || new.contains(node)).collect();
    world.dice.shuffle(&mut order);
    for node in order {
        if nodes.contains(&node) {
            world.list_on(&[node], &new);
        } else {
            if world.dice.bool() {
                world.wipe(node);
            }
            world.start(node, &new).await;
        }
        world.pause(20_000).await;
        world.write_soon(*new.iter().find(|node| nodes.contains(node)).unwrap()).await;
    }
    world.settle(&new).await;
    for node in nodes.iter().filter(|node| !new.contains(node)) {
        world.until("it knows of its removal", |world| world.group(*node).is_dismissed()).await;
        world.kill(*node);
    }
    new
}

/// Lets one node continue alone after the majority is lost. The lost nodes come back later, some of them with empty
/// disks.
async fn lose_majority(world: &mut World, nodes: &[usize]) {
    world.kill_all();
    let survivor = nodes[world.dice.usize(0..nodes.len())];
    if nodes.len() > 1 {
        world.start(survivor, nodes).await;
        tokio::time::sleep(Duration::from_secs(20)).await;
        assert!(!world.write(survivor).await, "it must not decide anything alone");
        world.kill(survivor);
    }
    world.let_go_on_alone(survivor);
    let (is_alone, itself) = (world.dice.bool(), [survivor]);
    world.start(survivor, if is_alone { &itself } else { nodes }).await;
    world.write_soon(survivor).await;
    if is_alone {
        world.kill(survivor);
        world.start(survivor, nodes).await;
    }
    let others: Vec<usize> = nodes.iter().copied().filter(|node| *node != survivor).collect();
    for node in &others {
        if world.dice.bool() {
            world.wipe(*node);
        }
    }
    world.start_all(&others, nodes, 5_000).await;
    world.settle(nodes).await;
}

#[test]
fn a_new_group_keeps_the_data_of_a_single_node_in_any_start_order() {
    tell(|mut world| async move {
        let nodes = [1, 2, 3];
        nodes.iter().for_each(|node| world.wipe(*node));
        let old = world.dice.usize(1..4);
        world.start(old, &[old]).await;
        for _ in 0..world.dice.usize(1..30) {
            assert!(world.write(old).await, "it needs nobody");
        }
        world.kill(old);
        world.start_all(&nodes, &nodes, 20_000).await;
        world.settle(&nodes).await;
    });
}

#[test]
fn a_new_group_takes_the_data_of_the_node_with_the_most_rows() {
    tell(|mut world| async move {
        let nodes = [1, 2, 3];
        let mut had = Vec::new();
        for node in nodes {
            world.wipe(node);
            world.start(node, &[node]).await;
            for _ in 0..world.dice.usize(0..4) {
                world.write(node).await;
            }
            world.kill(node);
            had.push(world.ports(node));
        }
        // If several nodes have the same number of instances, the first one counts.
        let most: BTreeSet<i32> = had.into_iter().rev().max_by_key(BTreeSet::len).unwrap();
        world.expect_only(most);
        world.start_all(&nodes, &nodes, 5_000).await;
        world.settle(&nodes).await;
    });
}

#[test]
fn a_group_survives_failures_while_it_has_a_majority() {
    tell(|mut world| async move {
        let count = world.dice.usize(1..6);
        let nodes = founded(&mut world, count).await;
        weather(&mut world, &nodes).await;
        restart(&mut world, &nodes).await;
        if nodes.len() > 2 {
            lose_disk(&mut world, &nodes).await;
        }
        weather(&mut world, &nodes).await;
    });
}

#[test]
fn a_group_shrinks_and_grows_and_moves() {
    tell(|mut world| async move {
        let mut nodes = founded(&mut world, 3).await;
        for _ in 0..4 {
            nodes = reshape(&mut world, &nodes).await;
            restart(&mut world, &nodes).await;
        }
    });
}

#[test]
fn the_lists_can_be_edited_in_any_order() {
    tell(|mut world| async move {
        let mut nodes = founded(&mut world, 3).await;
        for _ in 0..3 {
            nodes = edit_one_by_one(&mut world, &nodes).await;
        }
    });
}

#[test]
fn one_of_two_can_be_stopped_and_the_other_goes_on() {
    tell(|mut world| async move {
        let nodes = founded(&mut world, 2).await;
        for _ in 0..3 {
            let stopped = nodes[world.dice.usize(0..2)];
            let other = 3 - stopped;
            world.stop(stopped).await;
            world.write_soon(other).await;
            if world.dice.bool() {
                world.kill(other);
                world.start_all(&nodes, &nodes, 10_000).await;
            } else {
                world.start(stopped, &nodes).await;
            }
            world.settle(&nodes).await;
        }
    });
}

#[test]
fn one_member_goes_on_alone_and_the_others_join_it() {
    tell(|mut world| async move {
        let mut nodes = founded(&mut world, 3).await;
        for _ in 0..2 {
            lose_majority(&mut world, &nodes).await;
            nodes = reshape(&mut world, &nodes).await;
        }
    });
}

#[test]
fn a_raft_instance_that_has_panicked_is_replaced() {
    tell(|mut world| async move {
        let count = world.dice.usize(2..4);
        let nodes = founded(&mut world, count).await;
        for node in &nodes {
            world.panic(*node).await;
            world.write_soon(*node).await;
        }
        world.settle(&nodes).await;
    });
}

#[test]
fn a_cluster_survives_a_long_life() {
    tell(|mut world| async move {
        let mut nodes = founded(&mut world, 3).await;
        for _ in 0..6 {
            match world.dice.usize(0..5) {
                0 => weather(&mut world, &nodes).await,
                1 => restart(&mut world, &nodes).await,
                2 if nodes.len() > 2 => lose_disk(&mut world, &nodes).await,
                3 => lose_majority(&mut world, &nodes).await,
                _ => nodes = reshape(&mut world, &nodes).await,
            }
        }
    });
}
