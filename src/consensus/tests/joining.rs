//! Tests for founding a group, and for members that join and leave it.

use super::*;

/// Creates the data of a node that has run without a cluster and has instances with these ports.
async fn alone(dir: &Path, ports: std::ops::RangeInclusive<i32>) {
    let (_, commit, committer) = rooms(dir, Durability::Synced);
    for port in ports {
        commit.run(register(port)).await.unwrap();
    }
    commit.stop();
    committer.join().unwrap().unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_new_group_keeps_the_data_of_a_single_node() {
    let (net, dirs) = (Arc::new(Net::default()), Dirs::new());
    // Node 2 has data, although it doesn't have the first address. The group must start with its data.
    alone(&dirs.of(2), 1..=300).await;
    let servers = three(&net, &dirs).await;
    let expected: Vec<i32> = (1..=300).collect();
    for server in &servers {
        until("the data of the second", || server.ports() == expected).await;
    }
    servers[0].group.run(register(301)).await.unwrap();
    // The answer only needs a majority.
    until("the new instance on all", || servers.iter().all(|server| server.ports().len() == 301)).await;
    // The data must also be in the stores after a restart.
    stop_all(servers, &net).await;
    for number in 1..=3 {
        let (registry, commit, committer) = rooms(&dirs.of(number), Durability::Synced);
        assert_eq!(ports(&registry).len(), 301, "server {number}");
        commit.stop();
        committer.join().unwrap().unwrap();
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_without_its_disk_joins_as_a_new_node() {
    let (net, dirs) = (Arc::new(Net::default()), Dirs::new());
    let mut servers = Vec::new();
    // Make snapshots often. A member that comes back then needs a snapshot, because the log no longer contains the
    // missing entries.
    let often = |options| Options { snapshot_entries: 20, ..options };
    for number in 1..=3 {
        servers.push(Server::start_with(&net, number, &[1, 2, 3], &dirs.of(number), often).await);
    }
    led(&servers.iter().collect::<Vec<_>>(), &[1, 2, 3]).await;
    for port in 1..=100 {
        servers[0].group.run(register(port)).await.unwrap();
    }
    until("a snapshot", || servers[0].state().snapshot > Some(50)).await;
    let lost = servers.remove(2);
    let old = lost.group.inner.base.id;
    std::fs::remove_dir_all(lost.stop(&net).await).unwrap();
    let back = Server::start_with(&net, 3, &[1, 2, 3], &dirs.of(3), often).await;
    assert_ne!(back.group.inner.base.id, old);
    let expected: Vec<i32> = (1..=100).collect();
    until("all of it", || back.ports() == expected).await;
    let votes = |id| {
        let metrics = back.group.inner.running.try_read().map(|running| running.raft.metrics().borrow().clone());
        metrics.is_ok_and(|metrics| metrics.membership_config.voter_ids().any(|voter| voter == id))
    };
    until("its vote", || back.votes() && !votes(old)).await;
    servers.push(back);
    stop_all(servers, &net).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_voters_follow_the_member_list() {
    let (net, dirs) = (Arc::new(Net::default()), Dirs::new());
    let mut servers = three(&net, &dirs).await;
    servers[0].group.run(register(1)).await.unwrap();
    // Add a fourth member.
    servers.push(Server::start(&net, 4, &[1, 2, 3, 4], &dirs.of(4)).await);
    servers.iter().for_each(|server| server.list(&[1, 2, 3, 4]));
    led(&servers.iter().collect::<Vec<_>>(), &[1, 2, 3, 4]).await;
    until("its data", || servers[3].ports() == [1]).await;
    // Remove the leader from the member lists of the others. It doesn't learn of that itself.
    let leader = led(&servers.iter().collect::<Vec<_>>(), &[1, 2, 3, 4]).await;
    let left: Vec<usize> = (1..=4).filter(|number| *number != leader + 1).collect();
    let rest: Vec<&Server> = servers.iter().enumerate().filter(|(at, _)| *at != leader).map(|(_, one)| one).collect();
    rest.iter().for_each(|server| server.list(&left));
    led(&rest, &left).await;
    until("it no longer leads", || !servers[leader].state().is_leader).await;
    rest[0].group.run(register(2)).await.unwrap();
    assert_eq!(servers[leader].ports(), [1]);
    // Add the removed member again, without restarting it.
    rest.iter().for_each(|server| server.list(&[1, 2, 3, 4]));
    led(&servers.iter().collect::<Vec<_>>(), &[1, 2, 3, 4]).await;
    until("what it missed", || servers[leader].ports() == [1, 2]).await;
    assert_eq!(servers[leader].group.run(register(3)).await, Ok(Outcome::Done));
    stop_all(servers, &net).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_damaged_store_comes_back_from_snapshot_and_log() {
    let (net, dirs) = (Arc::new(Net::default()), Dirs::new());
    let one = Server::start(&net, 1, &[1], &dirs.of(1)).await;
    led(&[&one], &[1]).await;
    for port in 1..=10 {
        one.group.run(register(port)).await.unwrap();
    }
    let dir = one.stop(&net).await;
    // Delete all data of the node except the Raft folder.
    for entry in std::fs::read_dir(&dir).unwrap().map(Result::unwrap) {
        if entry.file_name() == "protocol" {
            continue;
        }
        let path = entry.path();
        if path.is_dir() { std::fs::remove_dir_all(path).unwrap() } else { std::fs::remove_file(path).unwrap() }
    }
    let one = Server::start_with(&net, 1, &[1], &dir, |options| Options { rows_may_be_missing: true, ..options }).await;
    led(&[&one], &[1]).await;
    until("all of it", || one.ports() == (1..=10).collect::<Vec<_>>()).await;
    one.stop(&net).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_removed_node_does_not_disturb_the_group() {
    let (net, dirs) = (Arc::new(Net::default()), Dirs::new());
    let mut servers = three(&net, &dirs).await;
    let leader = led(&servers.iter().collect::<Vec<_>>(), &[1, 2, 3]).await;
    let out = (leader + 1) % 3;
    let left: Vec<usize> = (1..=3).filter(|number| *number != out + 1).collect();
    let removed = servers.remove(out);
    servers.iter().for_each(|server| server.list(&left));
    let both: Vec<&Server> = servers.iter().collect();
    let leader = led(&both, &left).await;
    let term = servers[leader].state().term;
    // The removed node gets no messages from the leader and would like to start elections.
    tokio::time::sleep(Duration::from_secs(3)).await;
    assert_eq!((led(&both, &left).await, servers[leader].state().term), (leader, term), "{:?}", removed.state());
    assert_eq!(servers[0].group.run(register(1)).await, Ok(Outcome::Done));
    servers.push(removed);
    stop_all(servers, &net).await;
}
