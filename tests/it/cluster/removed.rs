//! Deregistered instances must not come back, even if a node was down during the removal or has a wrong wall clock.

use std::thread;
use std::time::Duration;

use super::clients::{Instance, each, lasting};
use super::trio::Trio;
use super::watch::{self, Wanted};
use crate::clock;

/// All nodes must have the same data within this time.
const SAME: Duration = Duration::from_secs(20);
/// How long the lists are watched afterwards. Nodes compare their data twice in this time.
const WATCHED: Duration = Duration::from_secs(11);

/// The expected lists after `removed` were deregistered. Their services still exist.
fn without(mut wanted: Wanted, removed: &[Instance]) -> Wanted {
    for Instance { service, ip, port, .. } in removed {
        wanted.get_mut(service).expect("a known service").remove(&(ip.clone(), *port));
    }
    wanted
}

/// Waits until all nodes list exactly the wanted instances, and checks that they continue to do so.
fn check_exactly(trio: &Trio, wanted: &Wanted) {
    watch::wait_complete(&trio.addresses(), wanted, SAME);
    let watching = watch::start(&trio.addresses(), wanted);
    thread::sleep(WATCHED);
    for (number, ledger) in watching.stop().iter().enumerate() {
        assert!(ledger.is_clean(), "node {number}: {ledger:#?}");
    }
}

#[test]
fn removed_instances_stay_removed_after_a_restart_of_all_nodes() {
    let mut trio = Trio::start("");
    let instances = lasting("stopped", 0..10);
    let wanted = watch::wanted(&instances);
    each(trio.addresses()[0], &instances, Instance::register);
    watch::wait_complete(&trio.addresses(), &wanted, SAME);
    let removed: Vec<Instance> = instances.into_iter().filter(|instance| !instance.ip.ends_with('0')).collect();
    // The nodes stop one after the other, as when an operator stops a cluster.
    assert!(trio.servers[2].term().success());
    each(trio.addresses()[0], &removed, Instance::deregister);
    assert!(trio.servers[1].term().success());
    assert!(trio.servers[0].term().success());
    trio.start_again(&[0, 1, 2]);
    check_exactly(&trio, &without(wanted, &removed));
}

/// Starts three nodes. The wall clock of the last one is wrong by `offset_s` seconds. Returns `None` if this machine
/// can't do that.
fn with_clock(offset_s: i64) -> Option<Trio> {
    let variables = clock::wrong_by(offset_s)?;
    let mut trio = Trio::stopped("");
    variables.iter().for_each(|(name, value)| trio.servers[2].set_variable(name, value));
    Some(trio.started())
}

/// Sends one beat for each instance, some time after its registration. A node that gets the beat has a reason to
/// believe that the instance is alive.
fn beat_later(trio: &Trio, instances: &[Instance]) {
    thread::sleep(Duration::from_secs(2));
    each(trio.addresses()[0], instances, |instance, client| instance.beat(client, false));
}

#[test]
fn a_removal_by_a_node_with_a_slow_clock_takes_effect() {
    let Some(mut trio) = with_clock(-30) else { return };
    let instances = lasting("clock", 0..4);
    let wanted = watch::wanted(&instances);
    // While the owner is down, its peers get the beats, and their clocks are right. Then the owner comes back and
    // removes the instances.
    trio.kill9(&[2]);
    each(trio.addresses()[0], &instances, Instance::register);
    beat_later(&trio, &instances);
    trio.start_again(&[2]);
    watch::wait_complete(&trio.addresses(), &wanted, SAME);
    each(trio.addresses()[0], &instances, Instance::deregister);
    check_exactly(&trio, &without(wanted, &instances));
}

#[test]
fn a_removal_is_not_undone_by_a_node_with_a_fast_clock() {
    let Some(trio) = with_clock(300) else { return };
    let instances = lasting("clock", 0..4);
    let wanted = watch::wanted(&instances);
    // The owner gets the beats, and its clock is wrong. Then it hangs, and another node removes the instances.
    each(trio.addresses()[0], &instances, Instance::register);
    beat_later(&trio, &instances);
    watch::wait_complete(&trio.addresses(), &wanted, SAME);
    trio.servers[2].signal("STOP");
    each(trio.addresses()[0], &instances, Instance::deregister);
    trio.servers[2].signal("CONT");
    check_exactly(&trio, &without(wanted, &instances));
}
