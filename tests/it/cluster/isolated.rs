//! A node is cut off until its peers have forgotten its instances. It is restarted as soon as the network works again,
//! and must keep its instances.

use std::thread;
use std::time::Duration;

use super::clients::{self, settled};
use super::lan::{self, Lan, tell, ways_of};
use super::watch;

const TEST: &str = "cluster::isolated::a_node_that_restarts_after_a_long_partition_keeps_its_instances";
/// All nodes must have the same data within this time.
const SAME: Duration = Duration::from_secs(30);
/// The age of the instances before the node is cut off. Younger ones would be protected by a tolerance for small
/// differences between clocks.
const OLD: Duration = Duration::from_secs(8);

#[test]
fn a_node_that_restarts_after_a_long_partition_keeps_its_instances() {
    if lan::scene().is_none() {
        return lan::run(TEST, &["isolated"]);
    }
    let mut lan = Lan::start("");
    let addresses = lan.trio.addresses();
    let far = settled("cut", 0..10, Some(1_000), &[0]);
    let near = settled("cut", 20..21, Some(1_000), &[1, 2]);
    let (all, lonely) = ([&far[..], &near[..]].concat(), watch::wanted(&far));
    let mut clients = clients::start(addresses, &all);
    watch::wait_complete(&addresses, &watch::wanted(&all), SAME);
    thread::sleep(OLD);
    lan.cut(&ways_of(0));
    // Restarted nodes don't remember removed and expired instances. Without the restart, the node would have to be cut
    // off for minutes.
    lan.trio.kill9(&[1, 2]);
    for number in [1, 2] {
        lan.trio.servers[number].restart();
    }
    watch::wait_complete(&addresses[1..], &watch::wanted(&near), SAME);
    let watching = watch::start(&addresses[..1], &lonely);
    lan.reconnect(&ways_of(0));
    lan.trio.kill9(&[0]);
    lan.trio.servers[0].spawn();
    let took = watch::wait_complete(&addresses, &watch::wanted(&all), SAME);
    let ledger = &watching.stop()[0];
    clients.stop();
    tell(&format!("after a cut and a restart all lists are complete in {took:?}; {} lists", ledger.answers));
    assert!(ledger.returns > 0 && ledger.missing == 0, "{ledger:#?}");
    assert_eq!(clients.counts.again(), 0, "{:#?}", clients.counts.notes);
}
