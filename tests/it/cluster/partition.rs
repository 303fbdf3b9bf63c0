//! Tests of nodes that can't reach each other, while clients can reach all of them.

use std::thread;
use std::time::Duration;

use super::churn;
use super::clients::{self, Clients, Instance, population, settled};
use super::lan::{self, Lan, tell, ways_of};
use super::watch::{self, Wanted};
use super::workers::Workers;

/// The nodes must have the same data within this time after the network works again.
const RECOVERY_LIMIT: Duration = Duration::from_secs(10);

struct Partition {
    lan: Lan,
    clients: Clients,
    wanted: Wanted,
    watching: Workers<watch::Ledger>,
}

impl Partition {
    /// Starts a cluster and its clients, and begins to watch the lists. The `further` instances join the usual ones.
    fn set(further: Vec<Instance>) -> Self {
        let mut instances = population(1, 4);
        instances.iter_mut().for_each(|instance| instance.beat_ms = None);
        instances.extend(further);
        let lan = Lan::start("");
        let wanted = watch::wanted(&instances);
        let clients = clients::start(lan.trio.addresses(), &instances);
        watch::wait_complete(&lan.trio.addresses(), &wanted, RECOVERY_LIMIT);
        let watching = watch::start(&lan.trio.addresses(), &wanted);
        Self { lan, clients, wanted, watching }
    }

    /// Cuts these ways for some time.
    fn interrupt(&self, ways: &[(usize, usize)], time: Duration) {
        self.lan.cut(ways);
        thread::sleep(time);
        self.lan.reconnect(ways);
    }

    /// Waits until all nodes see each other and list all instances as healthy.
    fn check_recovery(&self, what: &str) {
        let took = watch::wait_complete(&self.lan.trio.addresses(), &self.wanted, RECOVERY_LIMIT);
        let up = self.lan.trio.settled();
        tell(&format!("{what}: all lists complete {took:?} after healing, all up after {:?}", took + up));
    }

    /// Checks that no living instance was ever missing from a list of any node.
    fn conclude(mut self, what: &str) {
        let ledgers = self.watching.stop();
        self.clients.stop();
        tell(&format!("{what}: {}", self.clients.counts.text()));
        for (number, ledger) in ledgers.iter().enumerate() {
            tell(&format!("  server {number}: {} lists, {} unhealthy", ledger.answers, ledger.unhealthy));
            let lost = (ledger.missing, ledger.empty, ledger.unknown, ledger.refused);
            assert_eq!(lost, (0, 0, 0, 0), "{what}: server {number}: {ledger:#?}");
        }
        let notes = self.clients.counts.notes.lock().expect("no client panics with the lock");
        assert_eq!(self.clients.counts.again(), 0, "{what}: clients had to register again: {notes:#?}");
    }
}

#[test]
fn a_partition_loses_no_living_instance() {
    match lan::scene().as_deref() {
        None => lan::run("cluster::partition::a_partition_loses_no_living_instance", &["full", "one way", "flapping"]),
        Some("full") => full(),
        Some("one way") => one_way(),
        Some("flapping") => flapping(),
        Some(other) => panic!("no scene {other}"),
    }
}

/// One node is cut off from its peers for longer than the timeouts of some instances.
fn full() {
    // These clients can't reach the isolated node.
    let scene = Partition::set(settled("far", 1..4, Some(1_000), &[1, 2]));
    let addresses = scene.lan.trio.addresses();
    let churn = churn::start(&addresses[1..], 2, Duration::from_millis(100), 7);
    scene.interrupt(&ways_of(0), Duration::from_secs(14));
    scene.check_recovery("full partition");
    let (writes, acknowledged, took) = churn::compare(&churn.stop(), &addresses, RECOVERY_LIMIT);
    tell(&format!("{writes} other writes, {acknowledged} acknowledged, equal everywhere after {took:?}"));
    scene.conclude("full partition");
}

/// One node can hear its peers, but they can't hear it.
fn one_way() {
    let scene = Partition::set(Vec::new());
    for ways in [&[(1, 2)][..], &[(2, 0), (2, 1)]] {
        scene.interrupt(ways, Duration::from_secs(8));
        scene.check_recovery(&format!("one way, {ways:?}"));
    }
    scene.conclude("one way");
}

/// Connections between nodes fail and come back several times, each time those of another node.
fn flapping() {
    let scene = Partition::set(Vec::new());
    let addresses = scene.lan.trio.addresses();
    let churn = churn::start(&addresses, 2, Duration::from_millis(100), 9);
    for (number, (off_ms, on_ms)) in
        [(300, 200), (1_500, 500), (700, 1_500), (2_500, 300), (4_000, 0)].into_iter().enumerate()
    {
        scene.interrupt(&ways_of(number % 3), Duration::from_millis(off_ms));
        thread::sleep(Duration::from_millis(on_ms));
    }
    scene.check_recovery("flapping");
    let (writes, acknowledged, took) = churn::compare(&churn.stop(), &addresses, RECOVERY_LIMIT);
    tell(&format!("{writes} other writes, {acknowledged} acknowledged, equal everywhere after {took:?}"));
    scene.conclude("flapping");
}
