//! Holds what all threads of a run share: the addresses, the time, and the history that they write.

use std::net::SocketAddr;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::{Duration, Instant};

use parking_lot::Mutex;

use crate::history::{Act, Complaint, Event, Fault, History, Kind, Node, Span, Subject};
use crate::schedule::Schedule;
use crate::server::Port;

/// All instances belong to this service in the group `G`.
pub(crate) const SERVICE: &str = "orders";

pub(crate) struct Stage<'s> {
    pub(crate) schedule: &'s Schedule,
    /// The address for HTTP and the port for gRPC of each node.
    nodes: Vec<(SocketAddr, u16)>,
    pub(crate) history: Mutex<History>,
    /// The port of each subject, by which readers recognize an instance.
    ports: Vec<Port>,
    began: Instant,
    /// When the calm ends, or `u64::MAX` during the faults.
    end_ms: AtomicU64,
}

impl<'s> Stage<'s> {
    pub(crate) fn new(schedule: &'s Schedule, nodes: Vec<(SocketAddr, u16)>) -> Self {
        let subjects = schedule.roles.iter().map(|role| Subject {
            kind: role.kind,
            is_healthy: role.is_healthy,
            events: Vec::new(),
        });
        let history = History {
            durability: schedule.durability,
            old_member: schedule.old_member,
            nodes: vec![Node::default(); nodes.len()],
            begin_ms: 0,
            subjects: subjects.collect(),
            end_ms: 0,
        };
        let ports = schedule.roles.iter().map(|_| Port::reserve()).collect();
        Self { schedule, nodes, history: history.into(), ports, began: Instant::now(), end_ms: u64::MAX.into() }
    }

    pub(crate) fn now_ms(&self) -> u64 {
        self.began.elapsed().as_millis() as u64
    }

    /// Ends the faults. For `calm_ms`, the clients go on as they are, and nobody decides anything new.
    pub(crate) fn begin_calm(&self, calm_ms: u64) {
        self.history.lock().end_ms = self.now_ms() + calm_ms;
        self.end_ms.store(self.now_ms() + calm_ms, Relaxed);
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
        SocketAddr::from(([127, 0, 0, 1 + u8::from(is_elsewhere)], self.ports[subject].number))
    }

    pub(crate) fn instances(&self) -> impl Iterator<Item = usize> {
        (0..self.ports.len()).filter(|subject| self.schedule.roles[*subject].kind != Kind::Configuration)
    }

    pub(crate) fn configurations(&self) -> impl Iterator<Item = usize> {
        (0..self.ports.len()).filter(|subject| self.schedule.roles[*subject].kind == Kind::Configuration)
    }

    pub(crate) fn at(&self, node: usize) -> Seat<'_> {
        let (http, grpc_port) = self.nodes[node];
        Seat { stage: self, node, http, grpc_port }
    }
}

/// The stage, as seen by somebody who uses one node.
#[derive(Clone, Copy)]
pub(crate) struct Seat<'s> {
    pub(crate) stage: &'s Stage<'s>,
    pub(crate) node: usize,
    pub(crate) http: SocketAddr,
    pub(crate) grpc_port: u16,
}

impl Seat<'_> {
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
