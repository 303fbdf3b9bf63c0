//! Holds what all threads of a run share: the addresses, the time, and the history that they write.

use std::net::SocketAddr;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::{Duration, Instant};

use parking_lot::Mutex;

use crate::history::{Act, Complaint, History, Kind, Span, Subject};
use crate::schedule::Schedule;
use crate::server::Port;

/// All instances belong to this service in the group `G`.
pub(crate) const SERVICE: &str = "orders";

pub(crate) struct Stage<'s> {
    pub(crate) schedule: &'s Schedule,
    pub(crate) http: SocketAddr,
    pub(crate) grpc_port: u16,
    pub(crate) history: Mutex<History>,
    /// The port of each subject, by which readers recognize an instance.
    ports: Vec<Port>,
    began: Instant,
    /// When the calm ends, or `u64::MAX` during the faults.
    end_ms: AtomicU64,
}

impl<'s> Stage<'s> {
    pub(crate) fn new(schedule: &'s Schedule, http: SocketAddr, grpc_port: u16) -> Self {
        let subjects = schedule.roles.iter().map(|role| Subject {
            kind: role.kind,
            is_healthy: role.is_healthy,
            acts: Vec::new(),
        });
        let history = History {
            durability: schedule.durability,
            faults: Vec::new(),
            complaints: Vec::new(),
            subjects: subjects.collect(),
            end_ms: 0,
        };
        let ports = schedule.roles.iter().map(|_| Port::reserve()).collect();
        Self {
            schedule,
            http,
            grpc_port,
            history: history.into(),
            ports,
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

    /// Records an act that has begun at `from` and ends now.
    pub(crate) fn record(&self, subject: usize, from: u64, act: Act) {
        let mut history = self.history.lock();
        history.subjects[subject].acts.push((Span::new(from, self.now_ms()), act));
    }

    pub(crate) fn complain(&self, from: u64, complaint: Complaint) {
        self.history.lock().complaints.push((Span::new(from, self.now_ms()), complaint));
    }
}
