//! Simulates clusters in virtual time.
//!
//! Nodes can be killed and restarted, and their disks exist in memory only. Messages are delayed and can get lost. All
//! random decisions come from one seed, so a failed test can be repeated exactly.

mod faults;

use std::collections::{BTreeMap, BTreeSet};
use std::future::ready;

use super::*;
use crate::commit::direct::carry_out;
use crate::consensus::alone::succeed;
use crate::consensus::group::Lineage;
use crate::consensus::log::{ID, json};
use crate::model::Row;
use crate::model::fact::Stamp;
use crate::model::format::KNOWN;
use crate::model::member::FORMAT_LEVEL;
use crate::model::settings::{Setting, SettingKey};

/// Maximum virtual time for any operation while a majority is available.
const LIMIT: Duration = Duration::from_secs(60);

/// Maximum number of nodes in a cluster. They are numbered from 1.
const NODES: usize = 5;

/// The data of a node that survive when it is killed.
struct Disk {
    ledger: Option<Ledger>,
    registry: Arc<Registry>,
}

impl Disk {
    fn new(id: Id) -> Self {
        let mut ledger = Ledger::open(Path::new(""), Durability::Off, 0).unwrap();
        let records = vec![(ID, json(&id).unwrap())];
        ledger.write(crate::store::ledger::LedgerUpdate { records, ..Default::default() }).unwrap();
        Self { ledger: Some(ledger), registry: Arc::default() }
    }
}

/// Carries out commands in place of the separate thread that a real node has for this. It does nothing after its node
/// has been killed.
struct Direct {
    registry: Arc<Registry>,
    dead: Arc<AtomicBool>,
    /// If set, the next command panics.
    trap: Arc<AtomicBool>,
    store: Arc<Store>,
}

/// The faults of a node's store.
#[derive(Default)]
struct Store {
    /// The store hangs while a test holds this lock.
    busy: tokio::sync::Mutex<()>,
    is_full: AtomicBool,
}

/// The time at which all commands are applied. It doesn't matter, because the tests only use persistent instances.
const NOW_MS: u64 = 1_000;

impl Apply for Direct {
    fn turns(&self) -> Option<u64> {
        self.store.busy.try_lock().is_err().then_some(0)
    }

    fn has_failed(&self) -> bool {
        self.store.is_full.load(Ordering::Relaxed)
    }

    fn run(&self, command: Command) -> Applying {
        Box::pin(ready(carry_out(&self.registry, command, Stamp::default(), NOW_MS).outcome))
    }

    #[allow(clippy::async_yields_async, reason = "as it is for the real one")]
    fn run_agreed(&self, command: Command, position: Arc<str>) -> Pin<Box<dyn Future<Output = Applying> + Send>> {
        let (registry, dead, store) = (self.registry.clone(), self.dead.clone(), self.store.clone());
        assert!(!self.trap.swap(false, Ordering::Relaxed), "this panic is part of the story");
        Box::pin(async move {
            drop(store.busy.lock().await);
            // The node may be killed during this pause.
            tokio::time::sleep(Duration::from_millis(1)).await;
            if dead.load(Ordering::Relaxed) {
                return Box::pin(ready(Err(crate::error::Error::Unavailable("dead".into())))) as Applying;
            }
            let outcome = carry_out(&registry, command, Stamp::default(), NOW_MS).outcome;
            let position = Row::Setting(SettingKey::RaftPosition, Some(Arc::new(Setting::RaftPosition(position))));
            registry.apply(position, 0, false);
            Box::pin(ready(outcome)) as Applying
        })
    }
}

/// The simulated network. Each message takes 1 to 20 ms.
#[derive(Default)]
struct Wires {
    nodes: Mutex<BTreeMap<String, Consensus>>,
    /// Addresses of the nodes that are cut off. They can only reach each other.
    island: Mutex<BTreeSet<String>>,
    /// Percentage of messages that get lost.
    loss: Mutex<u32>,
    time_per_byte: Mutex<Duration>,
    dice: Mutex<fastrand::Rng>,
}

impl Wires {
    async fn cross(&self, from: &str, to: &str, bytes: usize) {
        let (delay, luck) = {
            let mut dice = self.dice.lock();
            (Duration::from_millis(dice.u64(1..20)), dice.u32(0..100))
        };
        let delay = delay + *self.time_per_byte.lock() * bytes as u32;
        tokio::time::sleep(delay).await;
        let is_cut = {
            let island = self.island.lock();
            island.contains(from) != island.contains(to)
        };
        if is_cut || luck < *self.loss.lock() {
            std::future::pending::<()>().await;
        }
    }
}

struct Wire(Arc<Wires>, String);

impl Transport for Wire {
    fn send(&self, to: &str, body: Bytes) -> Pin<Box<dyn Future<Output = Result<Bytes, Failure>> + Send>> {
        let (wires, from, to) = (self.0.clone(), self.1.clone(), to.to_owned());
        Box::pin(async move {
            wires.cross(&from, &to, body.len()).await;
            let node = wires.nodes.lock().get(&to).cloned().ok_or(Failure::Refused)?;
            let answer = node.handle_message(&body).await.map_err(|error| Failure::Status(400, error.to_string()))?;
            wires.cross(&to, &from, answer.len()).await;
            Ok(answer)
        })
    }
}

/// A running node.
struct Process {
    group: Option<Consensus>,
    members: Arc<Members>,
    dead: Arc<AtomicBool>,
    trap: Arc<AtomicBool>,
    store: Arc<Store>,
}

/// The simulated cluster, and the writes that it must not lose.
pub(super) struct World {
    wires: Arc<Wires>,
    disks: BTreeMap<usize, Disk>,
    running: BTreeMap<usize, Process>,
    /// For each node that has moved, the number that is part of its current address.
    places: BTreeMap<usize, usize>,
    pub(super) dice: fastrand::Rng,
    /// Whether nodes have the time limits of real ones. Longer limits need fewer messages.
    has_real_limits: bool,
    ids: Id,
    port: i32,
    acknowledged: BTreeSet<i32>,
    /// Ports of instances for which it is unknown whether they were registered.
    undecided: BTreeSet<i32>,
}

impl Drop for World {
    fn drop(&mut self) {
        // The network and the nodes refer to each other. Remove the nodes, so that the memory can be freed.
        self.wires.nodes.lock().clear();
    }
}

impl World {
    pub(super) fn new(seed: u64) -> Self {
        let wires = Arc::new(Wires::default());
        wires.dice.lock().seed(seed);
        Self {
            wires,
            disks: BTreeMap::new(),
            running: BTreeMap::new(),
            places: BTreeMap::new(),
            dice: fastrand::Rng::with_seed(seed),
            has_real_limits: false,
            ids: 0,
            port: 0,
            acknowledged: BTreeSet::new(),
            undecided: BTreeSet::new(),
        }
    }

    pub(super) async fn pause(&mut self, longest_ms: u64) {
        let pause = Duration::from_millis(self.dice.u64(0..=longest_ms));
        tokio::time::sleep(pause).await;
    }

    fn place(&self, node: usize) -> usize {
        self.places.get(&node).copied().unwrap_or(node)
    }

    fn address(&self, node: usize) -> String {
        address(self.place(node))
    }

    /// Gives all nodes new addresses. An address may have belonged to another node before. No node may be running.
    pub(super) fn move_all(&mut self) {
        assert!(self.running.is_empty());
        let first = self.dice.usize(1..10);
        let mut places: Vec<usize> = (first..first + NODES).collect();
        self.dice.shuffle(&mut places);
        self.places = (1..).zip(places).collect();
    }

    /// Gives a node a new, empty disk.
    pub(super) fn wipe(&mut self, node: usize) {
        assert!(!self.running.contains_key(&node));
        // The numbers that identify nodes must not be in the order in which the nodes were created, because real ones
        // are random.
        self.ids += 1;
        self.disks.insert(node, Disk::new(self.ids.wrapping_mul(0x9E37_79B9_7F4A_7C15)));
    }

    pub(super) fn is_new(&self, node: usize) -> bool {
        !self.disks.contains_key(&node)
    }

    /// Starts a node with this member list.
    pub(super) async fn start(&mut self, node: usize, listed: &[usize]) {
        let (address, dead, trap) = (self.address(node), Arc::<AtomicBool>::default(), Arc::<AtomicBool>::default());
        let listed = listed.iter().map(|other| {
            let mut member = member(self.place(*other));
            member.extend.others.push((FORMAT_LEVEL.to_owned(), KNOWN.to_string()));
            member
        });
        let members = Arc::new(Members::new(member(self.place(node)), listed, 3));
        let disk = self.disks.get_mut(&node).unwrap();
        let store = Arc::<Store>::default();
        let apply = Arc::new(Direct {
            registry: disk.registry.clone(),
            dead: dead.clone(),
            trap: trap.clone(),
            store: store.clone(),
        });
        let election_ms = self.dice.u64(2_500..4_500);
        let mut options = Options {
            durability: Durability::Off,
            heartbeat_ms: 1_000,
            election_ms: (election_ms, election_ms + 1),
            write_timeout_ms: 10_000,
            membership_check_ms: 1_000,
            snapshot_entries: 20,
            ..Options::new("")
        };
        if self.has_real_limits {
            let election_ms = (election_ms / 5, election_ms / 5 + 1);
            options = Options { heartbeat_ms: 200, election_ms, write_timeout_ms: 5_000, ..options };
        }
        let wire = Arc::new(Wire(self.wires.clone(), address.clone()));
        let mut group = None;
        if !members.is_alone() || !Log::holds_nothing(disk.ledger.as_ref().unwrap().content()).unwrap() {
            let (ledger, registry) = (disk.ledger.take().unwrap(), disk.registry.clone());
            group = Consensus::start_on(ledger, Arc::default(), options, apply, registry, members.clone(), wire)
                .await
                .unwrap();
        }
        if let Some(group) = &group {
            self.wires.nodes.lock().insert(address, group.clone());
        }
        self.running.insert(node, Process { group, members, dead, trap, store });
    }

    /// Kills a node. Writes to its disk are either complete or have not happened.
    pub(super) fn kill(&mut self, node: usize) {
        let Some(process) = self.running.remove(&node) else { return };
        process.dead.store(true, Ordering::Relaxed);
        let address = self.address(node);
        self.wires.nodes.lock().remove(&address);
        if let Some(group) = process.group {
            self.disks.get_mut(&node).unwrap().ledger = group.inner.base.ledger.take().map(Ledger::detached);
            tokio::spawn(async move { group.stop().await });
        }
    }

    /// Stops a node cleanly, as SIGTERM does.
    pub(super) async fn stop(&mut self, node: usize) {
        self.running[&node].group.as_ref().unwrap().step_aside().await;
        self.kill(node);
    }

    /// Makes the Raft instance of a node panic, either in openraft or in the state machine.
    pub(super) async fn panic(&mut self, node: usize) {
        let process = &self.running[&node];
        if self.dice.bool() {
            process.trap.store(true, Ordering::Relaxed);
        } else {
            let raft = process.group.as_ref().unwrap().inner.raft().await;
            raft.external_request(|_| panic!("this panic is part of the story"));
        }
    }

    pub(super) fn kill_all(&mut self) {
        let running: Vec<usize> = self.running.keys().copied().collect();
        running.into_iter().for_each(|node| self.kill(node));
    }

    /// Starts `nodes` in random order, with pauses in between.
    pub(super) async fn start_all(&mut self, nodes: &[usize], listed: &[usize], longest_pause_ms: u64) {
        let mut order = nodes.to_vec();
        self.dice.shuffle(&mut order);
        for node in order {
            self.start(node, listed).await;
            self.pause(longest_pause_ms).await;
        }
    }

    /// Gives all running nodes a new member list.
    pub(super) fn list(&self, listed: &[usize]) {
        for process in self.running.values() {
            process.members.replace(listed.iter().map(|other| member(self.place(*other))));
            process.group.iter().for_each(Consensus::members_changed);
        }
    }

    /// Runs the operator's command that lets a stopped node continue alone.
    pub(super) fn let_go_on_alone(&mut self, node: usize) {
        let ledger = self.disks.get_mut(&node).unwrap().ledger.as_mut().unwrap();
        assert!(succeed(ledger).unwrap().is_some());
    }

    /// Cuts off `nodes` from the other nodes.
    pub(super) fn cut(&self, nodes: &[usize]) {
        *self.wires.island.lock() = nodes.iter().map(|node| self.address(*node)).collect();
    }

    /// Sets the percentage of messages that get lost.
    pub(super) fn lose_messages(&self, percentage: u32) {
        *self.wires.loss.lock() = percentage;
    }

    /// Registers another instance through `node`. Returns whether that was acknowledged.
    pub(super) async fn write(&mut self, node: usize) -> bool {
        self.port += 1;
        let (port, process) = (self.port, &self.running[&node]);
        let outcome = match &process.group {
            Some(group) => group.run(register(port)).await,
            None => carry_out(&self.disks[&node].registry, register(port), Stamp::default(), NOW_MS).outcome,
        };
        match outcome {
            Ok(_) => self.acknowledged.insert(port),
            Err(error) => {
                let refused = error.message().contains("Could not find leader");
                if !refused {
                    self.undecided.insert(port);
                }
                false
            }
        }
    }

    /// Registers instances through `node` until one is acknowledged.
    pub(super) async fn write_soon(&mut self, node: usize) {
        let since = Instant::now();
        while !self.write(node).await {
            assert!(since.elapsed() < LIMIT, "node {node} takes no writes: {}", self.describe());
            tokio::time::sleep(Duration::from_millis(500)).await;
        }
    }

    /// Waits until the running `nodes` form one group, accept commands, and have all acknowledged instances.
    pub(super) async fn settle(&mut self, nodes: &[usize]) {
        let wanted: BTreeSet<String> = nodes.iter().map(|node| self.address(*node)).collect();
        self.until("the group is the list", |world| {
            let states = nodes.iter().map(|node| world.running[node].group.as_ref().map(Consensus::state));
            states.into_iter().all(|state| match state {
                Some(Some(state)) => state.leader.is_some() && state.voters.iter().eq(&wanted),
                Some(None) => false,
                None => nodes.len() == 1,
            })
        })
        .await;
        for node in nodes {
            self.write_soon(*node).await;
        }
        self.until("all agree", |world| {
            let mut seen = nodes.iter().map(|node| world.ports(*node));
            let first = seen.next().unwrap();
            seen.all(|other| other == first) && world.is_right(&first)
        })
        .await;
        // All nodes have these instances now, so none of them may disappear later.
        self.acknowledged = self.ports(nodes[0]);
        self.undecided.clear();
    }

    async fn until(&self, what: &str, holds: impl Fn(&Self) -> bool) {
        let since = Instant::now();
        while !holds(self) {
            assert!(since.elapsed() < LIMIT, "waited in vain until {what}: {}", self.describe());
            tokio::time::sleep(Duration::from_millis(200)).await;
        }
    }

    pub(super) fn ports(&self, node: usize) -> BTreeSet<i32> {
        ports(&self.disks[&node].registry).into_iter().collect()
    }

    /// Returns whether `seen` contains all acknowledged instances and none that were refused.
    fn is_right(&self, seen: &BTreeSet<i32>) -> bool {
        seen.is_superset(&self.acknowledged)
            && seen.iter().all(|port| self.acknowledged.contains(port) || self.undecided.contains(port))
    }

    /// Replaces the expected instances. The first group starts with the data of one node, so the instances of the other
    /// nodes are lost.
    pub(super) fn expect_only(&mut self, acknowledged: BTreeSet<i32>) {
        self.acknowledged = acknowledged;
    }

    fn describe(&self) -> String {
        let mut text = format!("\nacknowledged {:?}, undecided {:?}", self.acknowledged, self.undecided);
        for (node, process) in &self.running {
            let group = process.group.as_ref();
            let lineage = group.and_then(|group| Some(group.inner.running.try_read().ok()?.network.lineage.clone()));
            let short = |lineage: Lineage| lineage.0.iter().map(|number| number % 1_000).collect::<Vec<_>>();
            text += &format!(
                "\nnode {node} at {}: {:?} {:?} has {:?}",
                self.address(*node),
                lineage.map(short),
                group.and_then(Consensus::state),
                self.ports(*node)
            );
        }
        text
    }
}
