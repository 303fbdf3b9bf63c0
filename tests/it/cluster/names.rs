//! Tests of members that are listed by host name, as in a Kubernetes StatefulSet. When a pod is replaced, it comes back
//! with another IP address.

use std::fs;
use std::net::{Ipv4Addr, SocketAddr};
use std::process::Command;
use std::time::Duration;

use super::lan::{self, Lan, tell};
use super::trio::{serves, states};
use crate::program::succeed;
use crate::requests::{Requests, instance_target};
use crate::wait::wait_until;

/// All members must find a member with a new address within this time. On an idle machine, this takes less than a
/// second.
const FOUND: Duration = Duration::from_secs(10);

/// Replaces /etc/hosts by a temporary file. Only this mount namespace sees the change.
fn take_over_hosts() -> tempfile::NamedTempFile {
    let hosts = tempfile::NamedTempFile::new().expect("a file");
    succeed(Command::new("mount").arg("--bind").arg(hosts.path()).arg("/etc/hosts"));
    hosts
}

fn name(number: usize) -> String {
    format!("nacre-{number}.nacre")
}

/// Writes the current addresses of all nodes with their host names.
fn write_hosts(hosts: &tempfile::NamedTempFile, lan: &Lan) {
    let lines = lan.trio.addresses().into_iter().enumerate();
    let lines: String = lines.map(|(number, address)| format!("{} {}\n", address.ip(), name(number))).collect();
    fs::write(hosts.path(), lines).expect("a table of host names");
}

/// Waits until the cluster is settled, and checks that every node knows the members by these names.
fn wait_up(lan: &Lan, members: &[String]) -> Duration {
    let took = lan.trio.settled();
    let wanted: Vec<_> = members.iter().map(|member| (member.clone(), "UP".to_owned())).collect();
    for address in lan.trio.addresses() {
        assert_eq!(states(address).as_ref(), Some(&wanted), "at {address}");
        assert!(serves(address), "{address} serves no clients");
    }
    took
}

/// Registers a persistent instance, which needs the agreement of all members.
fn register_persistent(server: SocketAddr) -> Result<(), String> {
    server.try_change("POST", &instance_target("s", "1.1.1.1", 80, "ephemeral=false"))
}

#[test]
fn a_member_that_comes_back_with_another_address_is_found_by_its_name() {
    if lan::scene().is_none() {
        let test = "cluster::names::a_member_that_comes_back_with_another_address_is_found_by_its_name";
        return lan::run(test, &["one moves"]);
    }
    let hosts = take_over_hosts();
    let mut lan = Lan::stopped("");
    write_hosts(&hosts, &lan);
    let ports = lan.trio.addresses().map(|address| address.port());
    let members: Vec<String> = (0..3).map(|number| format!("{}:{}", name(number), ports[number])).collect();
    for server in lan.trio.servers.iter_mut() {
        fs::write(server.home().join("conf/cluster.conf"), members.join("\n")).expect("a file of members");
        server.spawn();
    }
    wait_up(&lan, &members);
    for (moving, last) in [(1, 77), (0, 78)] {
        lan.give_new_address(moving, Ipv4Addr::new(10, 98, 0, last));
        write_hosts(&hosts, &lan);
        lan.trio.servers[moving].restart();
        let took = wait_up(&lan, &members);
        tell(&format!("{} has moved: all members up {took:?} after it serves", name(moving)));
        for address in lan.trio.addresses() {
            wait_until(FOUND, "a persistent instance is registered", || register_persistent(address));
        }
    }
}
