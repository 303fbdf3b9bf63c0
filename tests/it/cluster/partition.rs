//! Tests of nodes that can't reach each other, while clients can reach all of them.

use std::thread;
use std::time::Duration;

use super::churn;
use super::clients::{self, Clients, Instance, population, settled};
use super::lan::{self, Lan, tell};
use super::watch::{self, Wanted};

/// The nodes must have the same data within this time after the network works again.
const RECOVERY_LIMIT: Duration = Duration::from_secs(10);

struct Partition {
    lan: Lan,
    clients: Clients,
    wanted: Wanted,
}

impl Partition {
    fn set(instances: &[Instance]) -> Self {
        let lan = Lan::start("");
        let wanted = watch::wanted(instances);
        let clients = clients::start(lan.trio.addresses(), instances);
        watch::wait_complete(&lan.trio.addresses(), &wanted, RECOVERY_LIMIT);
        Self { lan, clients, wanted }
    }

    fn cut(&self, ways: &[(usize, usize)]) {
        ways.iter().for_each(|(from, to)| self.lan.cut(*from, *to));
    }

    fn reconnect(&self, ways: &[(usize, usize)]) {
        ways.iter().for_each(|(from, to)| self.lan.reconnect(*from, *to));
    }

    /// Waits until all nodes see each other and list all instances as healthy.
    fn check_recovery(&self, what: &str) {
        let took = watch::wait_complete(&self.lan.trio.addresses(), &self.wanted, RECOVERY_LIMIT);
        let up = self.lan.trio.settled();
        tell(&format!("{what}: all lists complete {took:?} after healing, all up after {:?}", took + up));
    }

    /// Checks that no living instance was ever missing from a list of these nodes.
    fn conclude(mut self, what: &str, ledgers: &[watch::Ledger], of: &[usize]) {
        self.clients.stop();
        tell(&format!("{what}: {}", self.clients.counts.text()));
        for number in of {
            let ledger = &ledgers[*number];
            tell(&format!("  server {number}: {} lists, {} unhealthy", ledger.answers, ledger.unhealthy));
            let lost = (ledger.missing, ledger.empty, ledger.unknown, ledger.refused);
            assert_eq!(lost, (0, 0, 0, 0), "{what}: server {number}: {ledger:#?}");
        }
        let notes = self.clients.counts.notes.lock().expect("no client panics with the lock");
        assert_eq!(self.clients.counts.again(), 0, "{what}: clients had to register again: {notes:#?}");
    }
}

const FULL: [(usize, usize); 4] = [(0, 1), (0, 2), (1, 0), (2, 0)];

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
    // The clients of the second group can't reach the isolated node.
    let mut instances = population(1, 4);
    instances.iter_mut().for_each(|instance| instance.beat_ms = None);
    let far = settled("far", 1..4, Some(1_000), &[1, 2]);
    instances.extend(far.iter().cloned());
    let scene = Partition::set(&instances);
    let addresses = scene.lan.trio.addresses();
    let watching = watch::start(&addresses, &scene.wanted);
    let churn = churn::start(&addresses[1..], 2, Duration::from_millis(100), 7);
    scene.cut(&FULL);
    thread::sleep(Duration::from_secs(14));
    scene.reconnect(&FULL);
    scene.check_recovery("full partition");
    let (writes, acknowledged, took) = churn::compare(&churn.stop(), &addresses, RECOVERY_LIMIT);
    tell(&format!("{writes} other writes, {acknowledged} acknowledged, equal everywhere after {took:?}"));
    scene.conclude("full partition", &watching.stop(), &[0, 1, 2]);
}

/// One node can hear its peers, but they can't hear it.
fn one_way() {
    let mut instances = population(1, 4);
    instances.iter_mut().for_each(|instance| instance.beat_ms = None);
    let scene = Partition::set(&instances);
    let addresses = scene.lan.trio.addresses();
    let watching = watch::start(&addresses, &scene.wanted);
    for ways in [&[(1, 2)][..], &[(2, 0), (2, 1)]] {
        scene.cut(ways);
        thread::sleep(Duration::from_secs(8));
        scene.reconnect(ways);
        scene.check_recovery(&format!("one way, {ways:?}"));
    }
    scene.conclude("one way", &watching.stop(), &[0, 1, 2]);
}

/// Connections between nodes fail and come back several times, each time those of another node.
fn flapping() {
    let mut instances = population(1, 4);
    instances.iter_mut().for_each(|instance| instance.beat_ms = None);
    let scene = Partition::set(&instances);
    let addresses = scene.lan.trio.addresses();
    let watching = watch::start(&addresses, &scene.wanted);
    let churn = churn::start(&addresses, 2, Duration::from_millis(100), 9);
    for (number, (off_ms, on_ms)) in
        [(300, 200), (1_500, 500), (700, 1_500), (2_500, 300), (4_000, 0)].into_iter().enumerate()
    {
        let one = number % 3;
        let ways: Vec<(usize, usize)> = FULL.iter().map(|(from, to)| ((from + one) % 3, (to + one) % 3)).collect();
        scene.cut(&ways);
        thread::sleep(Duration::from_millis(off_ms));
        scene.reconnect(&ways);
        thread::sleep(Duration::from_millis(on_ms));
    }
    scene.check_recovery("flapping");
    let (writes, acknowledged, took) = churn::compare(&churn.stop(), &addresses, RECOVERY_LIMIT);
    tell(&format!("{writes} other writes, {acknowledged} acknowledged, equal everywhere after {took:?}"));
    scene.conclude("flapping", &watching.stop(), &[0, 1, 2]);
}
