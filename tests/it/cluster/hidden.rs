//! Tests of a node that can reach its peers, while they can't connect to it. It listens at the wrong address or is
//! behind a firewall.

use std::net::SocketAddr;
use std::thread;
use std::time::{Duration, Instant};

use super::clients::{self, Instance, each, lasting, settled};
use super::trio::{Trio, states};
use super::watch::{self, Wanted};
use crate::abilities::lacks_loopback_network;
use crate::client::Client;
use crate::requests::Requests;
use crate::server::name_members;
use crate::wait::wait_until;

/// All nodes must have the same data within this time.
const SAME: Duration = Duration::from_secs(30);
/// A starting node must answer within this time, and lists must be complete.
const SOON: Duration = Duration::from_secs(20);
/// After its last beat, an instance must be unhealthy within 29 s. A busy machine gets 10 s more.
const UNHEALTHY: Duration = Duration::from_secs(29 + 10);
/// After its last beat, an instance must expire within 44 s. A busy machine gets 15 s more.
const GONE: Duration = Duration::from_secs(44 + 15);
/// How long clients try to register at a new node. It may refuse them until it knows that it has all data.
const ASKED: Duration = Duration::from_secs(12);

/// Checks that none of `servers` lists any of `instances`. With `healthy`, unhealthy instances are allowed.
fn none_left(servers: &[SocketAddr], instances: &Wanted, healthy: bool) -> Result<(), String> {
    for server in servers {
        for (service, places) in instances {
            let seen = server.instances(service).map_err(|error| error.to_string())??;
            let left =
                places.iter().filter(|place| seen.get(place).is_some_and(|is_healthy| *is_healthy || !healthy)).count();
            if left > 0 {
                return Err(format!("{server} has {left} of {} in {service}", places.len()));
            }
        }
    }
    Ok(())
}

#[test]
fn dead_instances_expire_while_a_hidden_node_comes_and_goes() {
    if lacks_loopback_network() {
        return;
    }
    let mut trio = Trio::start("");
    // If no instance of a service is healthy, a list shows all of them as healthy. Therefore some instances of each
    // service stay alive.
    let living = settled("flap", 0..2, None, &[0, 1]);
    let dying = settled("flap", 10..30, None, &[0, 1]);
    let (alive, dead) = (watch::wanted(&living), watch::wanted(&dying));
    let all = watch::wanted(&[living.clone(), dying.clone()].concat());
    let mut clients = clients::start(trio.addresses(), &living);
    let mut doomed = clients::start(trio.addresses(), &dying);
    watch::wait_complete(&trio.addresses(), &all, SAME);
    trio.kill9(&[2]);
    trio.hide(2);
    trio.servers[2].spawn();
    // The peers believe that the hidden node is up whenever it sends a report, until they try to connect to it.
    let hidden = trio.addresses()[2];
    wait_until(SOON, "the hidden node answers", || states(hidden).map(drop).ok_or_else(String::new));
    doomed.stop();
    let last_beat = Instant::now();
    let left = |limit: Duration| limit.saturating_sub(last_beat.elapsed());
    let others = &trio.addresses()[..2];
    wait_until(left(UNHEALTHY), "dead instances are unhealthy", || none_left(others, &dead, true));
    wait_until(left(GONE), "dead instances are gone", || none_left(others, &dead, false));
    watch::wait_complete(others, &alive, SOON);
    clients.stop();
    assert_eq!(clients.counts.again(), 0, "{:#?}", clients.counts.notes);
}

/// Registers `instances` at a node that may refuse them. Returns those that it accepted.
fn register_accepted(server: SocketAddr, instances: &[Instance]) -> Vec<Instance> {
    let (began, mut client) = (Instant::now(), Client::new(server));
    let mut taken = Vec::new();
    for instance in instances {
        while began.elapsed() < ASKED {
            if instance.register(&mut client).is_ok_and(|answer| answer.status == 200) {
                taken.push(instance.clone());
                break;
            }
            thread::sleep(Duration::from_millis(100));
        }
    }
    taken
}

#[test]
fn an_old_node_keeps_its_instances_when_it_joins_new_ones() {
    if lacks_loopback_network() {
        return;
    }
    let mut trio = Trio::stopped("");
    let members = trio.addresses();
    name_members(&trio.servers[0], &members[..1]);
    trio.hide(0);
    trio.servers[0].restart();
    let old = lasting("grown", 0..10);
    each(trio.addresses()[0], &old, Instance::register);
    for number in [1, 2] {
        trio.servers[number].spawn();
    }
    let new = register_accepted(members[1], &lasting("grown", 100..101));
    // Now the old node becomes a member of the new cluster.
    assert!(trio.servers[0].term().success());
    name_members(&trio.servers[0], &members);
    trio.show(0);
    let watching = watch::start(&members[..1], &watch::wanted(&old));
    trio.start_again(&[0]);
    watch::wait_complete(&members, &watch::wanted(&[old, new].concat()), SAME);
    let ledger = &watching.stop()[0];
    assert_eq!((ledger.missing, ledger.unhealthy), (0, 0), "{ledger:#?}");
}
