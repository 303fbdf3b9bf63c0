//! The member list of a cluster changes: it shrinks to one node, grows again, and moves to other addresses. No
//! acknowledged write may get lost, and no operator may have to decide whose data count.

use std::net::SocketAddr;
use std::time::Duration;

use super::PROPERTIES;
use crate::cluster::trio::{Trio, group_of};
use crate::requests::{Requests, instance_target};
use crate::server::{free_port, name_members};
use crate::wait::{wait_for_part, wait_until};

const SERVICE: &str = "reshaped";
const LIMIT: Duration = Duration::from_secs(30);

/// A cluster together with the instances that it has acknowledged.
struct ChangingCluster {
    trio: Trio,
    acknowledged: Vec<String>,
}

impl ChangingCluster {
    fn begin() -> Self {
        let trio = Trio::start(PROPERTIES);
        let mut cluster = Self { trio, acknowledged: Vec::new() };
        cluster.write(&[0, 1, 2]);
        cluster
    }

    /// Registers one persistent instance through each of these nodes.
    fn write(&mut self, through: &[usize]) {
        for number in through {
            let ip = format!("10.8.{}.{number}", self.acknowledged.len());
            let target = instance_target(SERVICE, &ip, 80, "ephemeral=false");
            let server = self.trio.addresses()[*number];
            wait_until(LIMIT, "a persistent write", || server.try_change("POST", &target));
            self.acknowledged.push(ip);
        }
    }

    /// Waits until these nodes list exactly the acknowledged instances.
    fn check(&self, among: &[usize]) {
        let mut wanted = self.acknowledged.clone();
        wanted.sort();
        for number in among {
            let server = self.trio.addresses()[*number];
            wait_until(LIMIT, "the nodes list exactly the acknowledged instances", || {
                let seen = server.listed(SERVICE)?;
                if seen == wanted { Ok(()) } else { Err(format!("{server} lists {seen:?}, not {wanted:?}")) }
            });
        }
    }

    /// Writes this member list for all nodes, and waits until the group consists of these members.
    fn become_group_of(&mut self, numbers: &[usize]) {
        self.name_in_all(numbers);
        self.wait_for_group(numbers);
    }

    fn name_in_all(&self, numbers: &[usize]) {
        let members: Vec<SocketAddr> = numbers.iter().map(|number| self.trio.addresses()[*number]).collect();
        self.trio.servers.iter().for_each(|server| name_members(server, &members));
    }

    fn wait_for_group(&self, numbers: &[usize]) {
        let mut wanted: Vec<SocketAddr> = numbers.iter().map(|number| self.trio.addresses()[*number]).collect();
        wanted.sort_by_key(SocketAddr::to_string);
        for number in numbers {
            let server = self.trio.addresses()[*number];
            wait_until(LIMIT, "the group consists of the listed members", || match group_of(server) {
                Some((Some(leader), voters)) if voters == wanted && wanted.contains(&leader) => Ok(()),
                other => Err(format!("{server} says {other:?}, not {wanted:?}")),
            });
        }
    }

    fn stop(&mut self, numbers: &[usize]) {
        for number in numbers {
            assert!(self.trio.servers[*number].term().success());
        }
    }

    /// Adds and starts all nodes. Each of them must accept writes and have all data.
    fn end_as_three(mut self) {
        self.wait_for_group(&[0, 1, 2]);
        self.trio.settled();
        self.write(&[0, 1, 2]);
        self.check(&[0, 1, 2]);
    }
}

#[test]
fn a_cluster_shrinks_to_one_node_and_grows_again_with_old_data() {
    let mut cluster = ChangingCluster::begin();
    cluster.stop(&[2]);
    cluster.write(&[0, 1]);
    cluster.become_group_of(&[0, 1]);
    // The group has two members left. One of them stops, and the other one must be able to continue.
    cluster.stop(&[1]);
    cluster.write(&[0]);
    cluster.become_group_of(&[0]);
    cluster.write(&[0]);
    // The node starts alone and must continue with its data.
    cluster.stop(&[0]);
    cluster.trio.servers[0].restart();
    cluster.check(&[0]);
    cluster.write(&[0]);
    cluster.stop(&[0]);
    cluster.name_in_all(&[0, 1, 2]);
    // The nodes that were removed start first. They must wait for the one with the latest data.
    cluster.trio.start_again(&[2, 1, 0]);
    cluster.end_as_three();
}

#[test]
fn a_cluster_shrinks_to_one_node_and_grows_again() {
    let mut cluster = ChangingCluster::begin();
    cluster.become_group_of(&[1]);
    cluster.stop(&[0, 2]);
    cluster.write(&[1]);
    cluster.stop(&[1]);
    cluster.trio.servers[1].restart();
    cluster.write(&[1]);
    cluster.stop(&[1]);
    cluster.name_in_all(&[0, 1, 2]);
    cluster.trio.start_again(&[0, 1, 2]);
    cluster.end_as_three();
}

#[test]
fn nodes_that_stop_right_after_the_edit_leave_the_majority_behind() {
    let mut cluster = ChangingCluster::begin();
    let successors = [(); 2].map(|()| SocketAddr::from(([127, 0, 0, 1], free_port())));
    let list = [&cluster.trio.addresses()[..1], &successors].concat();
    cluster.trio.servers.iter().for_each(|server| name_members(server, &list));
    cluster.trio.servers[1].signal("TERM");
    cluster.stop(&[2]);
    assert!(cluster.trio.servers[1].wait_end(LIMIT).success());
    cluster.write(&[0]);
    cluster.check(&[0]);
    // The successors have never run, so they hold back no format level.
    let gray = cluster.trio.servers[0].ask("POST", "/v1/cs/configs?dataId=a&group=g&content=c&tag=t");
    assert_eq!(gray.text(), "true");
}

#[test]
fn a_list_without_a_voter_is_refused() {
    let mut cluster = ChangingCluster::begin();
    for server in &cluster.trio.servers {
        name_members(server, &[([127, 0, 0, 1], free_port()).into()]);
        server.wait_for_output("the new list names none of the members that have the data");
    }
    let settled = cluster.trio.servers[0].fetch("/v1/core/cluster/settled").text();
    assert!(settled.contains("keep one of them"), "{settled}");
    cluster.write(&[0, 1, 2]);
    cluster.name_in_all(&[0, 1, 2]);
    cluster.end_as_three();
}

#[test]
fn a_removed_node_serves_no_clients_until_it_is_listed_again() {
    let mut cluster = ChangingCluster::begin();
    cluster.become_group_of(&[0, 1]);
    let removed = cluster.trio.addresses()[2];
    let readiness = || removed.fetch("/v1/console/health/readiness?lastResort=true").text();
    wait_for_part(LIMIT, "the cluster has gone on without this node", readiness);
    assert_eq!(removed.ask("POST", &instance_target(SERVICE, "10.8.9.9", 80, "")).status, 503);
    assert_eq!(removed.fetch("/v1/cs/configs?dataId=a&group=g").status, 503);
    cluster.write(&[0]);
    cluster.name_in_all(&[0, 1, 2]);
    cluster.end_as_three();
}

#[test]
fn a_member_that_starts_with_a_list_of_itself_stays_in_its_group() {
    let mut cluster = ChangingCluster::begin();
    cluster.stop(&[0]);
    name_members(&cluster.trio.servers[0], &cluster.trio.addresses()[..1]);
    cluster.write(&[1]);
    cluster.trio.servers[0].restart();
    cluster.write(&[0]);
    cluster.check(&[0, 1, 2]);
}

#[test]
fn all_nodes_can_get_new_addresses_at_once() {
    let mut cluster = ChangingCluster::begin();
    cluster.stop(&[0, 1, 2]);
    cluster.trio.move_all();
    cluster.trio.start_again(&[0, 1, 2]);
    cluster.end_as_three();
}
