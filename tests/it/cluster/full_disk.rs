//! The disk of one node is full. Clients of the other nodes must not notice this, even if the node owns their service.

use std::time::Duration;

use super::clients::{Instance, each, lasting};
use super::trio::{Trio, owned_by};
use super::watch;
use crate::client::Client;
use crate::disk_full::SmallDisk;
use crate::requests::Requests;

/// The number of the node with the full disk.
const FULL: usize = 2;
/// The other nodes must have the same data within this time.
const SAME: Duration = Duration::from_secs(20);
/// The disk must be full after this many writes. The store reserves some space in its files, which has to be used up
/// first.
const MOST_WRITES: u64 = 50_000;

/// Registers instances through the node with the small disk until the store refuses a write.
fn write_until_full(trio: &Trio) {
    let mut client = Client::new(trio.addresses()[FULL]);
    let service = owned_by(FULL, 3, "filling");
    for write in 0..MOST_WRITES {
        let ip = format!("10.{}.{}.1", write / 250, write % 250);
        let instance = Instance { service: service.clone(), ip, port: 80, beat_ms: None, knows: Vec::new() };
        instance.register(&mut client).expect("an answer");
        if client.fetch("/v1/console/health/readiness").status != 200 {
            return;
        }
    }
    panic!("{MOST_WRITES} writes succeeded on a full disk");
}

#[test]
fn clients_of_other_nodes_do_not_notice_a_full_disk() {
    let Some(small) = SmallDisk::for_test(16, "the test of a full disk in a cluster") else { return };
    let mut trio = Trio::stopped("");
    small.hold_data_of(&mut trio.servers[FULL]);
    let trio = trio.started();
    small.fill();
    write_until_full(&trio);
    let healthy = &trio.addresses()[..FULL];
    let (through_first, through_second) = (lasting("full", 0..10), lasting("full", 10..20));
    each(healthy[0], &through_first, Instance::register);
    each(healthy[1], &through_second, Instance::register);
    watch::wait_complete(healthy, &watch::wanted(&[through_first.clone(), through_second.clone()].concat()), SAME);
    each(healthy[1], &through_first, Instance::deregister);
    watch::wait_complete(healthy, &watch::wanted(&through_second), SAME);
}
