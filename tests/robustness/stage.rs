//! Holds what all threads of a run share: the addresses, the time, and the history that they write.

use std::net::{Ipv4Addr, SocketAddr};
use std::sync::OnceLock;
use std::sync::atomic::{AtomicU16, AtomicU64, Ordering::Relaxed};
use std::time::{Duration, Instant};

use parking_lot::Mutex;

use crate::history::{Act, Complaint, Event, Fault, History, Kind, Node, Record, Span, Subject};
use crate::lan::{MACHINES, RemoteMachine};
use crate::schedule::{Habit, Schedule};
use crate::server::Port;

/// All instances belong to this service in the group `G`.
pub(crate) const SERVICE: &str = "orders";

/// A node goes on pushing to a port after its subscriber has gone, so no other subscriber may get that port. The system
/// gives out none of these.
const FIRST_PUSH_PORT: u16 = 61_000;
/// A run has three namespaces, or up to five members.
const PUSH_PORTS: u16 = 5;
static RUNS: AtomicU16 = AtomicU16::new(0);

pub(crate) struct Stage<'s> {
    pub(crate) schedule: &'s Schedule,
    /// The address for HTTP and the port for gRPC of each node.
    nodes: Vec<(SocketAddr, u16)>,
    pub(crate) history: Mutex<History>,
    /// The administrator's token, if the node has authentication. All clients use it.
    pub(crate) token: OnceLock<String>,
    /// Whoever has a file on the node's disk open holds this lock, and so do the faults that don't allow that.
    pub(crate) disk: Mutex<()>,
    /// The port of each subject, by which readers recognize an instance.
    ports: Vec<Port>,
    /// The port of an instance in each local namespace that is always healthy. Without one, the protect threshold would show
    /// all others as healthy.
    pub(crate) anchor: Port,
    /// The first of the UDP ports of this run's subscribers.
    push_ports: u16,
    /// The other machines of a single node. A cluster has none.
    pub(crate) machines: Vec<RemoteMachine>,
    began: Instant,
    /// When the calm ends, or `u64::MAX` during the faults.
    end_ms: AtomicU64,
}

impl<'s> Stage<'s> {
    pub(crate) fn new(schedule: &'s Schedule, nodes: Vec<(SocketAddr, u16)>) -> Self {
        let subjects = schedule.roles.iter().map(|role| Subject {
            kind: role.kind,
            namespace: role.namespace.into(),
            is_healthy: role.is_healthy,
            events: Vec::new(),
        });
        let history = History {
            durability: schedule.durability,
            old_member: schedule.old_member,
            nodes: vec![Node::default(); nodes.len()],
            rehearsals: Vec::new(),
            slack_ms: 0,
            begin_ms: 0,
            subjects: subjects.collect(),
            end_ms: 0,
        };
        let ports = schedule.roles.iter().map(|_| Port::reserve()).collect();
        Self {
            schedule,
            nodes,
            history: history.into(),
            token: OnceLock::new(),
            disk: Mutex::new(()),
            ports,
            anchor: Port::reserve(),
            push_ports: FIRST_PUSH_PORT + RUNS.fetch_add(1, Relaxed) % 900 * PUSH_PORTS,
            machines: (0..MACHINES).filter(|_| schedule.nodes == 1).map(|_| RemoteMachine::new()).collect(),
            began: Instant::now(),
            end_ms: u64::MAX.into(),
        }
    }

    pub(crate) fn now_ms(&self) -> u64 {
        self.began.elapsed().as_millis() as u64
    }

    /// Ends the faults. For `calm_ms`, the clients go on as they are, and nobody decides anything new.
    pub(crate) fn begin_calm(&self, calm_ms: u64) {
        self.history.lock().end_ms = self.now_ms() + calm_ms;
        self.end_ms.store(self.now_ms() + calm_ms, Relaxed);
    }

    /// Returns when the latest start of a single node has begun, among those that have answered.
    pub(crate) fn last_start_ms(&self) -> u64 {
        let faults = &self.history.lock().nodes[0].faults;
        faults.iter().rfind(|(_, fault)| *fault == Fault::Start).map_or(0, |(span, _)| span.from)
    }

    pub(crate) fn is_calm(&self) -> bool {
        self.end_ms.load(Relaxed) != u64::MAX
    }

    /// Sleeps for `ms`. Returns `false` as soon as the run is over.
    pub(crate) fn wait(&self, ms: u64) -> bool {
        let until_ms = self.now_ms() + ms;
        while self.now_ms() < self.end_ms.load(Relaxed) {
            match until_ms.saturating_sub(self.now_ms()) {
                0 => return true,
                left_ms => std::thread::sleep(Duration::from_millis(left_ms.min(1_000))),
            }
        }
        false
    }

    /// Returns the address of an instance. The node only probes the address from which its client connects.
    pub(crate) fn address(&self, subject: usize) -> SocketAddr {
        let is_elsewhere = matches!(self.schedule.roles[subject].kind, Kind::Connected { is_probed: false, .. });
        let local = Ipv4Addr::new(127, 0, 0, 1 + u8::from(is_elsewhere));
        let ip = self.machine_of(subject).map_or(local, |machine| machine.address(!is_elsewhere));
        SocketAddr::from((ip, self.ports[subject].number))
    }

    /// Returns the machine of a subject's client, unless that is the node's.
    pub(crate) fn machine_of(&self, subject: usize) -> Option<&RemoteMachine> {
        if let Habit::Remote(machine) = self.schedule.roles[subject].habit {
            Some(&self.machines[machine])
        } else {
            None
        }
    }

    /// Returns the place from which the client of a subject uses a node.
    pub(crate) fn seat_of(&self, subject: usize, node: usize) -> Seat<'_> {
        self.at(node).within(self.schedule.roles[subject].namespace)
    }

    pub(crate) fn at(&self, node: usize) -> Seat<'_> {
        let (http, grpc_port) = self.nodes[node];
        Seat { stage: self, node, http, grpc_port, namespace: "" }
    }
}

/// The stage, as seen by somebody who uses one namespace at one node.
#[derive(Clone, Copy)]
pub(crate) struct Seat<'s> {
    pub(crate) stage: &'s Stage<'s>,
    pub(crate) node: usize,
    pub(crate) http: SocketAddr,
    pub(crate) grpc_port: u16,
    pub(crate) namespace: &'static str,
}

impl Seat<'_> {
    pub(crate) fn within(self, namespace: &'static str) -> Self {
        Self { namespace, ..self }
    }

    /// Returns the UDP port of the subscriber at this place.
    pub(crate) fn push_port(self) -> u16 {
        let namespace = self.stage.schedule.namespaces().iter().position(|one| *one == self.namespace);
        self.stage.push_ports + (self.node + namespace.expect("a namespace of the schedule")) as u16
    }

    /// Returns the subjects in this namespace whose kind `is_wanted`.
    fn subjects(self, is_wanted: fn(Kind) -> bool) -> Vec<usize> {
        let roles = self.stage.schedule.roles.iter().enumerate();
        roles.filter(|(_, role)| role.namespace == self.namespace && is_wanted(role.kind)).map(|(at, _)| at).collect()
    }

    pub(crate) fn instances(self) -> Vec<usize> {
        self.subjects(Kind::is_instance)
    }

    pub(crate) fn configurations(self) -> Vec<usize> {
        self.subjects(|kind| kind == Kind::Configuration)
    }

    pub(crate) fn records(self) -> Vec<(usize, Record)> {
        let record = |at: usize| {
            if let Kind::Record(record) = self.stage.schedule.roles[at].kind { Some((at, record)) } else { None }
        };
        self.subjects(|_| true).into_iter().filter_map(record).collect()
    }

    /// Records an act that has begun at `from` and ends now.
    pub(crate) fn record(self, subject: usize, from: u64, act: Act) {
        let mut history = self.stage.history.lock();
        history.subjects[subject].events.push(Event { span: self.since(from), node: self.node, act });
    }

    pub(crate) fn record_fault(self, from: u64, fault: Fault) {
        self.stage.history.lock().nodes[self.node].faults.push((self.since(from), fault));
    }

    pub(crate) fn complain(self, from: u64, complaint: Complaint) {
        self.stage.history.lock().nodes[self.node].complaints.push((self.since(from), complaint));
    }

    fn since(self, from: u64) -> Span {
        Span::new(from, self.stage.now_ms())
    }
}
