//! Simulates clusters in virtual time.
//!
//! Nodes can be killed and restarted, and their disks exist in memory only. Messages are delayed and can get lost. All
//! random decisions come from one seed, so a failed test can be repeated exactly. A test of the files can give its nodes
//! real folders instead ([`World::on_disk`]). The order of events then also depends on the threads that write them.

mod faults;

use std::collections::{BTreeMap, BTreeSet};

use super::disk::{Committer, Direct, Disk, NOW_MS, Store};
use super::*;
use crate::commit::direct::carry_out;
use crate::consensus::alone::succeed;
use crate::consensus::group::Lineage;
use crate::model::fact::Stamp;
use crate::model::format::{KNOWN, Level};
use crate::model::member::FORMAT_LEVEL;
use crate::store::raft_log::RaftLogUpdate;

/// Maximum virtual time for any operation while a majority is available.
const LIMIT: Duration = Duration::from_secs(60);

/// Maximum number of nodes in a cluster. They are numbered from 1.
const NODES: usize = 5;

/// The simulated network. Each message takes 1 to 20 ms.
#[derive(Default)]
pub(super) struct Wires {
    pub(super) nodes: Mutex<BTreeMap<String, Consensus>>,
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

pub(super) struct Wire(pub(super) Arc<Wires>, pub(super) String);

impl Transport for Wire {
    fn send(&self, to: &str, body: Bytes) -> Pin<Box<dyn Future<Output = Result<Bytes, Failure>> + Send>> {
        let (wires, from, to) = (self.0.clone(), self.1.clone(), to.to_owned());
        Box::pin(async move {
            wires.cross(&from, &to, body.len()).await;
            let node = wires.nodes.lock().get(&to).cloned().ok_or(Failure::Refused)?;
            let answer =
                node.handle_message(&body, || false).await.map_err(|error| Failure::Status(400, error.to_string()))?;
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
    /// The real committer and its thread, if the node has a real folder.
    committer: Option<(Commit, JoinHandle<Result<()>>)>,
}

/// The simulated cluster, and the writes that it must not lose.
pub(super) struct World {
    pub(super) wires: Arc<Wires>,
    pub(super) disks: BTreeMap<usize, Disk>,
    /// The data folders of the nodes, if they are real.
    folders: Option<Dirs>,
    running: BTreeMap<usize, Process>,
    /// For each node that has moved, the number that is part of its current address.
    places: BTreeMap<usize, usize>,
    pub(super) dice: fastrand::Rng,
    /// Whether nodes have the time limits of real ones. Longer limits need fewer messages.
    has_real_limits: bool,
    /// Changes the options of the nodes that start from now on.
    pub(super) tune: fn(Options) -> Options,
    /// The format level that the nodes report.
    pub(super) level: Level,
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
            folders: None,
            running: BTreeMap::new(),
            places: BTreeMap::new(),
            dice: fastrand::Rng::with_seed(seed),
            has_real_limits: false,
            tune: |options| options,
            level: KNOWN,
            ids: 0,
            port: 0,
            acknowledged: BTreeSet::new(),
            undecided: BTreeSet::new(),
        }
    }

    /// Creates a world whose nodes have the time limits of real ones. The seed is 0, unless the variable `SEED` is set.
    pub(super) fn with_real_limits() -> Self {
        let mut world = Self::new(std::env::var("SEED").map_or(0, |seed| seed.parse().unwrap()));
        world.has_real_limits = true;
        world
    }

    /// Like [`with_real_limits`](Self::with_real_limits), but each node has a real folder and a real committer. Such a
    /// node can't be killed, so the test has to [`close`](Self::close) it.
    pub(super) fn on_disk() -> Self {
        let mut world = Self::with_real_limits();
        world.folders = Some(Dirs::new());
        world
    }

    pub(super) fn folder(&self, node: usize) -> PathBuf {
        self.folders.as_ref().unwrap().of(node)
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

    fn options(&mut self) -> Options {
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
        (self.tune)(options)
    }

    /// Returns the entries of a list, as if each node had reported itself.
    fn members(&self, listed: &[usize]) -> Vec<Member> {
        let mut members: Vec<_> = listed.iter().map(|node| member(self.place(*node))).collect();
        members
            .iter_mut()
            .for_each(|member| member.extend.others.push((FORMAT_LEVEL.to_owned(), self.level.to_string())));
        members
    }

    /// Starts a node with this member list. A new node gets an empty disk.
    pub(super) async fn start(&mut self, node: usize, listed: &[usize]) {
        if self.is_new(node) {
            self.wipe(node);
        }
        let (address, options) = (self.address(node), self.options());
        let members = Arc::new(Members::new(member(self.place(node)), self.members(listed), 3));
        let wire = Arc::new(Wire(self.wires.clone(), address.clone()));
        let disk = self.disks.get_mut(&node).unwrap();
        let direct = Direct { registry: disk.registry.clone(), ..Direct::default() };
        let (dead, trap, store) = (direct.dead.clone(), direct.trap.clone(), direct.store.clone());
        let (mut group, mut committer) = (None, None);
        if let Some(dir) = self.folders.as_ref().map(|folders| folders.of(node)) {
            let (registry, commit, thread) = start_store(&dir, Durability::Synced);
            let options = Options { dir: dir.join(FOLDER), durability: Durability::Synced, ..options };
            let apply = Arc::new(Committer(commit.clone()));
            disk.registry = registry.clone();
            group = Consensus::start(Arc::default(), options, apply, registry, members.clone(), wire).await.unwrap();
            committer = Some((commit, thread));
        } else if !members.is_alone() || !Log::is_blank(disk.raft_log.as_ref().unwrap().content()).unwrap() {
            let (raft_log, apply, registry) = (disk.raft_log.take().unwrap(), Arc::new(direct), disk.registry.clone());
            group = Consensus::start_on(raft_log, Arc::default(), options, apply, registry, members.clone(), wire)
                .await
                .unwrap();
        }
        if let Some(group) = &group {
            self.wires.nodes.lock().insert(address, group.clone());
        }
        self.running.insert(node, Process { group, members, dead, trap, store, committer });
    }

    /// Starts `nodes` with each other as members, and waits until all of them vote. Returns the leader.
    pub(super) async fn start_group(&mut self, nodes: &[usize]) -> usize {
        self.start_all(nodes, nodes, 100).await;
        self.led(nodes, nodes).await
    }

    /// Starts the usual cluster, and waits until all of its nodes vote.
    pub(super) async fn with_group(mut self) -> Self {
        self.start_group(&ALL).await;
        self
    }

    /// Stops nodes on real disks without telling the other members, and closes their files.
    pub(super) async fn close(&mut self, nodes: &[usize]) {
        for node in nodes {
            let process = self.running.remove(node).unwrap();
            self.wires.nodes.lock().remove(&self.address(*node));
            process.group.unwrap().stop().await;
            let (commit, thread) = process.committer.unwrap();
            commit.stop();
            thread.join().unwrap().unwrap();
        }
    }

    /// Kills a node. Writes to its disk are either complete or have not happened.
    pub(super) fn kill(&mut self, node: usize) {
        let Some(process) = self.running.remove(&node) else { return };
        process.dead.store(true, Ordering::Relaxed);
        let address = self.address(node);
        self.wires.nodes.lock().remove(&address);
        if let Some(group) = process.group {
            self.disks.get_mut(&node).unwrap().raft_log = group.inner.base.raft_log.take().map(RaftLog::detached);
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
        self.list_on(&self.running.keys().copied().collect::<Vec<_>>(), listed);
    }

    /// Gives only `nodes` a new member list.
    pub(super) fn list_on(&self, nodes: &[usize], listed: &[usize]) {
        for process in nodes.iter().map(|node| &self.running[node]) {
            process.members.replace(self.members(listed));
            process.group.iter().for_each(Consensus::members_changed);
        }
    }

    /// Runs the operator's command that lets a stopped node continue alone.
    pub(super) fn let_go_on_alone(&mut self, node: usize) {
        let raft_log = self.disks.get_mut(&node).unwrap().raft_log.as_mut().unwrap();
        assert!(succeed(raft_log).unwrap().is_some());
    }

    /// Cuts off `nodes` from the other nodes.
    pub(super) fn cut(&self, nodes: &[usize]) {
        *self.wires.island.lock() = nodes.iter().map(|node| self.address(*node)).collect();
    }

    /// Sets the percentage of messages that get lost.
    pub(super) fn lose_messages(&self, percentage: u32) {
        *self.wires.loss.lock() = percentage;
    }

    pub(super) fn group(&self, node: usize) -> Consensus {
        self.running[&node].group.clone().unwrap()
    }

    pub(super) async fn copy_disk(&self, node: usize) -> Disk {
        let content = self.group(node).inner.base.raft_log.content().await.unwrap();
        let names = ["id", "vote", "lineage", "purged"];
        let records = names.map(|name| (name, content.records[name].clone())).to_vec();
        let mut copy = Disk::new(0);
        let update = RaftLogUpdate { records, put: content.entries.into_iter().collect(), remove: None };
        copy.raft_log.as_mut().unwrap().write(update).unwrap();
        for row in self.disks[&node].registry.rows() {
            copy.registry.apply(row, 0, false);
        }
        copy
    }

    pub(super) fn state(&self, node: usize) -> GroupState {
        self.group(node).state().unwrap()
    }

    pub(super) fn id(&self, node: usize) -> Id {
        self.group(node).inner.base.id
    }

    /// Returns whether `node` counts the node with this `id` among the voters.
    pub(super) fn has_voter(&self, node: usize, id: Id) -> bool {
        let metrics = self.group(node).inner.running.try_read().map(|running| running.raft.metrics().borrow().clone());
        metrics.is_ok_and(|metrics| metrics.membership_config.voter_ids().any(|voter| voter == id))
    }

    pub(super) fn registry(&self, node: usize) -> &Registry {
        &self.disks[&node].registry
    }

    /// Sends a command to the Raft group through `node`.
    pub(super) async fn run(&self, node: usize, command: Command) -> Result<Outcome> {
        self.group(node).run(command).await
    }

    /// Carries out a command on `node` alone.
    pub(super) async fn run_locally(&self, node: usize, command: Command) -> Result<Outcome> {
        self.group(node).inner.base.apply.run(command).await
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

    /// Waits until `nodes` agree on a leader among them and on the `voters`. Returns the leader.
    pub(super) async fn led(&self, nodes: &[usize], voters: &[usize]) -> usize {
        let voters: BTreeSet<String> = voters.iter().map(|node| self.address(*node)).collect();
        let leader = |world: &Self| {
            let states: Vec<GroupState> = nodes.iter().map(|node| world.group(*node).state()).collect::<Option<_>>()?;
            let (leader, _) = nodes.iter().zip(&states).find(|(_, state)| state.is_leader)?;
            let address = Some(world.address(*leader));
            states.iter().all(|state| state.leader == address && state.voters.iter().eq(&voters)).then_some(*leader)
        };
        self.until("all follow one leader", |world| leader(world).is_some()).await;
        leader(self).unwrap()
    }

    /// Waits until each of `nodes` has the persistent instances with these `ports`, and no others.
    pub(super) async fn until_ports(&self, nodes: &[usize], ports: impl IntoIterator<Item = i32>) {
        let ports: BTreeSet<i32> = ports.into_iter().collect();
        let what = format!("the nodes {nodes:?} have {ports:?}");
        self.until(&what, |world| nodes.iter().all(|node| world.ports(*node) == ports)).await;
    }

    pub(super) async fn until(&self, what: &str, is_true: impl Fn(&Self) -> bool) {
        let since = Instant::now();
        while !is_true(self) {
            self.report();
            assert!(since.elapsed() < LIMIT, "waited in vain until {what}: {}", self.describe());
            tokio::time::sleep(Duration::from_millis(200)).await;
        }
    }

    /// Lets the running nodes report themselves to each other, as the replication of instances does.
    fn report(&self) {
        for member in self.members(&self.running.keys().copied().collect::<Vec<_>>()) {
            for process in self.running.values() {
                process.members.note_report(&member.address(), member.extend.clone(), 0);
            }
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
