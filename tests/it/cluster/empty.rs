//! Tests a node that has lost its data. It must refuse clients until it has loaded all data from its peers.

use std::fs;
use std::thread;
use std::time::{Duration, Instant};

use super::clients::{self, population};
use super::trio::{Trio, serves};
use super::watch;
use crate::client::Client;
use crate::population::say;
use crate::wait::wait_for_condition;

/// The answer of a node without data, as recorded from Nacos (section 11 of `spec/distro.md`).
const REFUSAL: &str = "server is DOWNnow, detailed error message: Optional[Distro protocol is not initialized]";
/// A starting node must answer requests within this time.
const UP_LIMIT: Duration = Duration::from_secs(20);
/// How long the node is tested while none of its peers can send it data.
const WATCHED: Duration = Duration::from_millis(2_500);
const LIST: &str = "/nacos/v1/ns/instance/list?serviceName=";

#[test]
fn a_node_without_data_refuses_clients_until_it_has_loaded_everything() {
    let mut trio = Trio::start("");
    let instances = population(4, 5);
    let wanted = watch::wanted(&instances);
    let mut clients = clients::start(trio.addresses(), &instances);
    watch::wait_complete(&trio.addresses(), &wanted, Duration::from_secs(10));
    trio.kill9(&[1]);
    fs::remove_dir_all(trio.servers[1].home().join("data")).expect("the data folder");
    // The peers are paused. The node can neither load data nor find out that there are none.
    for peer in [0, 2] {
        trio.servers[peer].signal("STOP");
    }
    let address = trio.addresses()[1];
    let target = format!("{LIST}{}", instances[0].service);
    let mut refusals = 0;
    trio.servers[1].spawn();
    let began = Instant::now();
    let mut refused_since = None;
    while refused_since.unwrap_or(began).elapsed() < refused_since.map_or(UP_LIMIT, |_| WATCHED) {
        if let Ok(answer) = Client::new(address).get(&target) {
            assert_eq!((answer.status, answer.text().as_str()), (503, REFUSAL), "after {:?}", began.elapsed());
            assert_eq!(answer.header("Content-Type"), None);
            refusals += 1;
            refused_since.get_or_insert_with(Instant::now);
        }
        thread::sleep(Duration::from_millis(20));
    }
    assert!(
        refusals > 20,
        "only {refusals} answers while no peer was available
    {}",
        trio.servers[1].log()
    );
    let watching = watch::start(&[address], &wanted);
    for peer in [0, 2] {
        trio.servers[peer].signal("CONT");
    }
    let resumed = Instant::now();
    wait_for_condition(Duration::from_secs(10), "clients are served", || serves(address));
    let took = resumed.elapsed();
    trio.settled();
    watch::wait_complete(&trio.addresses(), &wanted, Duration::from_secs(10));
    let ledgers = watching.stop();
    clients.stop();
    say(&format!(
        "cluster test without a store: serves {took:?} after a peer became available; {refusals} refusals before"
    ));
    let ledger = &ledgers[0];
    assert_eq!((ledger.missing, ledger.unknown), (0, 0), "the first list is not complete: {ledger:#?}");
    assert!(ledger.answers > ledger.refused, "{ledger:#?}");
    assert_eq!(clients.counts.again(), 0, "{:#?}", clients.counts.notes);
}
