//! The schedules of faults. Each seed determines which faults happen, and when.

use fastrand::Rng;

use crate::client::Goal;

/// The usual time of the first fault, in milliseconds after the start.
const BEGIN_MS: u64 = 15_000;
/// A later time of the first fault. By then, the nodes have had no news about unchanged instances for a long time.
const LATE_MS: u64 = 50_000;
/// How long a single member comes and goes in [`Scenario::FlappingMember`], in milliseconds.
const FLAPPING_MS: u64 = 100_000;

/// The type of the faults in a schedule.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Scenario {
    CrashOne,
    CrashTwo,
    CrashAll,
    Rolling,
    StoreLost,
    Partition,
    OneWay,
    Flapping,
    Loss,
    Hung,
    /// Disks stop writing for a while.
    StalledDisk,
    JoinAndLeave,
    /// One member comes and goes for a long time, while all other nodes work.
    FlappingMember,
    Chaos,
    /// One member is cut off for minutes, from its peers and from the clients that send beats.
    CutOff,
}

const SCENARIOS: [Scenario; 15] = [
    Scenario::CrashOne,
    Scenario::CrashTwo,
    Scenario::CrashAll,
    Scenario::Rolling,
    Scenario::StoreLost,
    Scenario::Partition,
    Scenario::OneWay,
    Scenario::Flapping,
    Scenario::Loss,
    Scenario::Hung,
    Scenario::StalledDisk,
    Scenario::JoinAndLeave,
    Scenario::FlappingMember,
    Scenario::Chaos,
    Scenario::CutOff,
];

impl Scenario {
    pub(crate) fn of(seed: u64) -> Self {
        SCENARIOS[seed as usize % SCENARIOS.len()]
    }

    /// Whether the schedule only stops and starts nodes. Registered instances must then never be missing, and no client
    /// may have to register again.
    pub(crate) fn is_strict(self) -> bool {
        matches!(
            self,
            Scenario::CrashOne
                | Scenario::CrashTwo
                | Scenario::CrashAll
                | Scenario::Rolling
                | Scenario::StoreLost
                | Scenario::Hung
                | Scenario::CutOff
        )
    }
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Fault {
    /// The process of the node is killed.
    Crash(usize),
    /// The data of the node is deleted.
    LoseStore(usize),
    Start(usize),
    Hang(usize),
    Resume(usize),
    /// The disk of the node writes nothing for this many milliseconds.
    Stall(usize, u64),
    /// Messages from the first node no longer reach the second one.
    Block(usize, usize),
    /// This many of 1,000 messages get lost.
    Lossy(u32),
    /// Messages take up to this many milliseconds.
    Slow(u64),
    /// The node is added to all member lists and starts.
    Join(usize),
    /// The node accepts no more requests from clients.
    Close(usize),
    /// The node is removed from all member lists and stops.
    Leave(usize),
    /// The whole network works again.
    Calm,
    /// A new client registers through this node.
    Client(usize),
    /// The client (first number) uses this node (second number) from now on.
    Move(usize, usize),
    /// The client gets a new goal and uses this node from now on.
    Want(usize, Goal, usize),
}

/// A schedule of faults, with the conditions under which it runs.
pub(crate) struct Schedule {
    pub(crate) scenario: Scenario,
    /// Number of nodes that run from the start. Others may join later.
    pub(crate) nodes: usize,
    pub(crate) more_nodes: usize,
    pub(crate) services: usize,
    pub(crate) begins_ms: u64,
    pub(crate) faults: Vec<(u64, Fault)>,
    /// Whether registered instances must never be missing, and no client may have to register again.
    pub(crate) strict: bool,
    /// Whether random clients come, change and leave during the faults.
    pub(crate) clients_change: bool,
    /// When all faults are repaired, in milliseconds after the start.
    pub(crate) repaired_ms: u64,
}

impl Schedule {
    pub(crate) fn of(seed: u64, scenario: Scenario) -> Self {
        let mut rng = Rng::with_seed(seed ^ 0x5eed_0000_0000);
        let nodes = if rng.u32(0..5) == 0 { 5 } else { 3 };
        let begins_ms = if rng.u32(0..4) == 0 { LATE_MS } else { BEGIN_MS };
        let mut schedule = Self::calm(scenario, nodes, begins_ms);
        schedule.plan(&mut rng);
        schedule.end();
        schedule
    }

    /// A schedule without faults.
    fn calm(scenario: Scenario, nodes: usize, begins_ms: u64) -> Self {
        Self {
            scenario,
            nodes,
            more_nodes: 0,
            services: 10,
            begins_ms,
            faults: Vec::new(),
            clients_change: true,
            strict: scenario.is_strict(),
            repaired_ms: 0,
        }
    }

    /// Creates a schedule from a list of faults. Their times are in milliseconds after [`LATE_MS`].
    pub(crate) fn from_list(scenario: Scenario, nodes: usize, faults: impl IntoIterator<Item = (u64, Fault)>) -> Self {
        let mut schedule = Self { strict: true, clients_change: false, ..Self::calm(scenario, nodes, LATE_MS) };
        schedule.faults = faults.into_iter().map(|(at, fault)| (LATE_MS + at, fault)).collect();
        let joins = |(_, fault): &&(u64, Fault)| matches!(fault, Fault::Join(node) if *node >= nodes);
        schedule.more_nodes = schedule.faults.iter().filter(joins).count();
        schedule.end();
        schedule
    }

    fn end(&mut self) {
        self.faults.sort_by_key(|(at, _)| *at);
        self.repaired_ms = self.faults.last().map_or(self.begins_ms, |(at, _)| *at) + 1;
        self.recover();
    }

    fn add(&mut self, at: u64, fault: Fault) {
        self.faults.push((at, fault));
    }

    /// Repairs everything at the end that the schedule itself hasn't repaired.
    fn recover(&mut self) {
        let at = self.repaired_ms;
        let all = self.nodes + self.more_nodes;
        let mut down = vec![false; all];
        let mut hung = vec![false; all];
        let mut out: Vec<bool> = (0..all).map(|node| node >= self.nodes).collect();
        for (_, fault) in &self.faults {
            match fault {
                Fault::Crash(node) => (down[*node], hung[*node]) = (true, false),
                Fault::Start(node) => down[*node] = false,
                Fault::Hang(node) => hung[*node] = true,
                Fault::Resume(node) => hung[*node] = false,
                Fault::Join(node) => (out[*node], down[*node]) = (false, false),
                Fault::Leave(node) => (out[*node], hung[*node]) = (true, false),
                _ => {}
            }
        }
        self.add(at, Fault::Calm);
        for node in 0..all {
            if hung[node] {
                self.add(at, Fault::Resume(node));
            }
            if down[node] && !out[node] {
                self.add(at, Fault::Start(node));
            }
        }
    }

    fn some_nodes(&self, count: usize, rng: &mut Rng) -> Vec<usize> {
        let mut nodes: Vec<usize> = (0..self.nodes).collect();
        rng.shuffle(&mut nodes);
        nodes.truncate(count);
        nodes
    }

    fn plan(&mut self, rng: &mut Rng) {
        let begin = self.begins_ms + rng.u64(0..3_000);
        match self.scenario {
            Scenario::CrashOne => self.crash(1, begin, rng),
            Scenario::CrashTwo => self.crash(2, begin, rng),
            Scenario::CrashAll => self.crash(self.nodes, begin, rng),
            Scenario::Rolling => {
                let mut at = begin;
                for node in self.some_nodes(self.nodes, rng) {
                    self.add(at, Fault::Crash(node));
                    at += rng.u64(300..6_000);
                    self.add(at, Fault::Start(node));
                    at += rng.u64(500..12_000);
                }
            }
            Scenario::StoreLost => {
                let node = rng.usize(0..self.nodes);
                self.add(begin, Fault::Crash(node));
                self.add(begin, Fault::LoseStore(node));
                let start = begin + rng.u64(300..20_000);
                self.add(start, Fault::Start(node));
                // Two empty nodes must not conclude from each other that the cluster is empty.
                if rng.bool() {
                    let other = (node + 1) % self.nodes;
                    self.add(begin, Fault::Crash(other));
                    self.add(begin, Fault::LoseStore(other));
                    self.add(start + rng.u64(0..400), Fault::Start(other));
                    // The nodes with data may also come back later than the empty ones.
                    let late_ms = if rng.bool() { rng.u64(1_000..12_000) } else { 0 };
                    for old in (0..self.nodes).filter(|old| late_ms > 0 && ![node, other].contains(old)) {
                        self.add(begin, Fault::Crash(old));
                        self.add(start + late_ms, Fault::Start(old));
                    }
                }
            }
            Scenario::Partition => self.partition(begin, false, rng),
            Scenario::OneWay => self.partition(begin, true, rng),
            Scenario::Flapping => {
                let mut at = begin;
                for _ in 0..rng.u32(3..9) {
                    let one_way = rng.bool();
                    self.partition(at, one_way, rng);
                    at += rng.u64(500..5_000);
                    self.add(at, Fault::Calm);
                    at += rng.u64(500..5_000);
                }
                self.faults.retain(|(when, _)| *when < at);
            }
            Scenario::Loss => {
                self.add(begin, Fault::Lossy(rng.u32(20..250)));
                self.add(begin, Fault::Slow(rng.u64(50..3_000)));
                self.add(begin + rng.u64(10_000..40_000), Fault::Calm);
            }
            Scenario::Hung => self.hang(begin, rng),
            Scenario::CutOff => self.cut_off(begin, rng),
            Scenario::StalledDisk => {
                let mut at = begin;
                for _ in 0..rng.u32(1..5) {
                    self.add(at, Fault::Stall(rng.usize(0..self.nodes), rng.u64(500..12_000)));
                    at += rng.u64(500..9_000);
                }
            }
            Scenario::JoinAndLeave => self.join_and_leave(begin, rng),
            Scenario::FlappingMember => {
                let node = rng.usize(0..self.nodes);
                let mut at = begin;
                while at < begin + FLAPPING_MS {
                    let one_way = rng.bool();
                    for other in (0..self.nodes).filter(|other| *other != node) {
                        self.add(at, Fault::Block(node, other));
                        if !one_way {
                            self.add(at, Fault::Block(other, node));
                        }
                    }
                    at += rng.u64(500..8_000);
                    self.add(at, Fault::Calm);
                    at += rng.u64(500..8_000);
                }
            }
            Scenario::Chaos => self.chaos(begin, rng),
        }
    }

    /// While a node hangs, a client sends it a change, repeats that elsewhere, and then makes another one.
    fn hang(&mut self, begin: u64, rng: &mut Rng) {
        let node = rng.usize(0..self.nodes);
        self.add(begin, Fault::Hang(node));
        self.add(begin + 100, Fault::Want(0, Goal::Up, node));
        self.add(begin + 6_000, Fault::Want(0, Goal::Up, (node + 1) % self.nodes));
        self.add(begin + rng.u64(1_000..40_000), Fault::Resume(node));
    }

    fn cut_off(&mut self, begin: u64, rng: &mut Rng) {
        let node = rng.usize(0..self.nodes);
        self.add(begin, Fault::Close(node));
        for other in (0..self.nodes).filter(|other| *other != node) {
            self.add(begin, Fault::Block(node, other));
            self.add(begin, Fault::Block(other, node));
        }
        self.add(begin + rng.u64(10_000..140_000), Fault::Calm);
    }

    fn crash(&mut self, count: usize, begin: u64, rng: &mut Rng) {
        let together = rng.bool();
        let longest = if rng.bool() { 3_000 } else { 25_000 };
        let close = rng.bool().then(|| begin + 4_000 + rng.u64(0..longest));
        let mut last_start = begin;
        for node in self.some_nodes(count, rng) {
            let at = begin + if together { 0 } else { rng.u64(0..4_000) };
            self.add(at, Fault::Crash(node));
            let start = match close {
                Some(close) => close + rng.u64(0..300),
                None => at + rng.u64(200..longest),
            };
            self.add(start, Fault::Start(node));
            last_start = last_start.max(start);
        }
        // Messages are often slow while nodes start.
        if rng.bool() {
            self.add(begin, Fault::Slow(rng.u64(10..300)));
            self.add(last_start + 3_000, Fault::Calm);
        }
    }

    fn partition(&mut self, begin: u64, one_way: bool, rng: &mut Rng) {
        let nodes = self.some_nodes(self.nodes, rng);
        let (left, right) = nodes.split_at(rng.usize(1..self.nodes));
        for &a in left {
            for &b in right {
                self.add(begin, Fault::Block(a, b));
                if !one_way {
                    self.add(begin, Fault::Block(b, a));
                }
            }
        }
        self.add(begin + rng.u64(1_000..45_000), Fault::Calm);
    }

    fn join_and_leave(&mut self, begin: u64, rng: &mut Rng) {
        self.more_nodes = rng.usize(1..3);
        let mut at = begin;
        for node in self.nodes..self.nodes + self.more_nodes {
            self.add(at, Fault::Join(node));
            at += rng.u64(500..9_000);
        }
        let leavers = rng.usize(1..self.nodes);
        for node in self.some_nodes(leavers, rng) {
            self.add(at, Fault::Close(node));
            at += 1_000;
            self.add(at, Fault::Leave(node));
            at += rng.u64(500..9_000);
            if rng.bool() {
                self.add(at, Fault::Join(node));
                at += rng.u64(500..9_000);
            }
        }
    }

    fn chaos(&mut self, begin: u64, rng: &mut Rng) {
        let mut at = begin;
        let mut down = vec![false; self.nodes];
        let mut hung = vec![false; self.nodes];
        for _ in 0..rng.u32(5..16) {
            let node = rng.usize(0..self.nodes);
            let other = (node + rng.usize(1..self.nodes)) % self.nodes;
            match rng.u32(0..9) {
                0 | 1 if !down[node] => {
                    (down[node], hung[node]) = (true, false);
                    self.add(at, Fault::Crash(node));
                    // Only one store may be lost at a time. Otherwise no node would have the data any more.
                    if rng.u32(0..4) == 0 && down.iter().filter(|down| **down).count() == 1 {
                        self.add(at, Fault::LoseStore(node));
                    }
                }
                0..=3 if down[node] => {
                    down[node] = false;
                    self.add(at, Fault::Start(node));
                }
                2 if !hung[node] => {
                    hung[node] = true;
                    self.add(at, Fault::Hang(node));
                }
                2 | 3 if hung[node] => {
                    hung[node] = false;
                    self.add(at, Fault::Resume(node));
                }
                4 => self.add(at, Fault::Stall(node, rng.u64(500..9_000))),
                5 => self.add(at, Fault::Block(node, other)),
                6 => self.add(at, Fault::Lossy(rng.u32(0..200))),
                7 => self.add(at, Fault::Slow(rng.u64(4..2_500))),
                _ => self.add(at, Fault::Calm),
            }
            at += rng.u64(200..6_000);
        }
    }
}
