//! Defines what a run records: the faults of the node, and what clients have sent and seen.

use std::fmt::Write;

/// The node's `nacre.restore.max-downtime-ms`.
pub(crate) const MAX_DOWNTIME_MS: u64 = 10_000;

/// The time from a request to its answer, or in which a fault took effect, in ms since the run began.
#[derive(Debug, Clone, Copy, PartialEq)]
pub(crate) struct Span {
    pub(crate) from: u64,
    pub(crate) to: u64,
}

impl Span {
    pub(crate) fn new(from: u64, to: u64) -> Self {
        Self { from, to }
    }

    pub(crate) fn touches(self, other: Self) -> bool {
        self.from <= other.to && other.from <= self.to
    }
}

#[derive(Debug, Clone, Copy, PartialEq)]
pub(crate) enum Durability {
    Synced,
    Written,
    Interval,
}

/// How a process of the node ends.
#[derive(Debug, Clone, Copy, PartialEq)]
pub(crate) enum End {
    Stop,
    /// A kill follows the signal to stop after so many ms.
    BrokenStop(u64),
    Kill,
    PowerCut,
}

/// Something that is done to the node or its machine.
#[derive(Debug, Clone, Copy, PartialEq)]
pub(crate) enum Fault {
    /// The process starts, and the span ends with its first list.
    Start,
    /// The process starts, and is killed after so many ms. It may or may not have served by then.
    FailedStart(u64),
    End(End),
    Pause,
    Resume,
    FillDisk,
    FreeDisk,
    FreshShm,
    /// The wall clock steps by so many seconds.
    Clock(i64),
}

/// A sign that the node as a whole is not well.
#[derive(Debug, Clone, PartialEq)]
pub(crate) enum Complaint {
    NotReady(String),
    RefusedRead(String),
    /// The node has reported damage, has not started, or has ended by itself.
    Broken(String),
}

/// What keeps a subject in existence.
#[derive(Debug, Clone, Copy, PartialEq)]
pub(crate) enum Kind {
    /// An instance of a 1.x client. After so many ms without a heartbeat, it is unhealthy, and then it is removed.
    Beating {
        unhealthy_ms: u64,
        timeout_ms: u64,
    },
    /// An instance of a gRPC client. If the node can probe its port, it goes as soon as its process ends.
    Connected {
        timeout_ms: u64,
        is_probed: bool,
    },
    Persistent,
    Configuration,
}

#[derive(Debug, Clone, PartialEq)]
pub(crate) enum Answer {
    Done,
    /// The node doesn't have the instance or the configuration.
    NotFound,
    Refused(String),
    /// The connection has ended, so the request may or may not have taken effect.
    Lost,
}

/// What an operator sets on an instance. Each update has a weight of its own.
#[derive(Debug, Clone, Copy, PartialEq)]
pub(crate) struct Setting {
    pub(crate) weight: u32,
    pub(crate) is_enabled: bool,
}

impl Setting {
    pub(crate) const REGISTERED: Self = Self { weight: 1, is_enabled: true };
}

/// An instance or a configuration as a reader gets it.
#[derive(Debug, Clone, Copy, PartialEq)]
pub(crate) struct Shown {
    /// The number of the process that has registered the instance, or of the published text.
    pub(crate) version: u32,
    pub(crate) setting: Setting,
    pub(crate) is_healthy: bool,
}

impl Shown {
    pub(crate) const fn plain(version: u32) -> Self {
        Self { version, setting: Setting::REGISTERED, is_healthy: true }
    }
}

#[derive(Debug, Clone, Copy, PartialEq)]
pub(crate) enum Transport {
    Http,
    Grpc,
}

/// The way in which a reader has got what it shows.
#[derive(Debug, Clone, Copy, PartialEq)]
pub(crate) enum View {
    /// The operator's list, which also has the instances that are drained or presumed dead.
    Catalog,
    Query(Transport),
    /// What a subscriber or listener has at that moment.
    Pushed(Transport),
}

/// Something that a client or an operator has done with a subject.
#[derive(Debug, Clone, PartialEq)]
pub(crate) enum Act {
    /// A registration or publication of this version.
    Put(u32, Answer),
    Remove(Answer),
    /// A heartbeat, or a request on the connection that has registered the instance.
    Beat(Answer),
    Update(Setting, Answer),
    /// The client has lost its network. Its process lives.
    CutOff,
    Died,
    /// A new process has opened the port.
    Launched,
    /// Another service has registered the address of the instance.
    Takeover,
    Read(View, Option<Shown>),
}

/// One instance or configuration, with all its acts in the order of their ends.
#[derive(Debug, Clone)]
pub(crate) struct Subject {
    pub(crate) kind: Kind,
    /// The health with which its client registers it.
    pub(crate) is_healthy: bool,
    pub(crate) acts: Vec<(Span, Act)>,
}

#[derive(Debug, Clone)]
pub(crate) struct History {
    pub(crate) durability: Durability,
    pub(crate) faults: Vec<(Span, Fault)>,
    pub(crate) complaints: Vec<(Span, Complaint)>,
    pub(crate) subjects: Vec<Subject>,
    /// When the calm after the faults has ended.
    pub(crate) end_ms: u64,
}

impl History {
    /// Tells what has happened to the node and to one subject up to `until_ms`.
    pub(crate) fn story(&self, subject: Option<usize>, until_ms: u64) -> String {
        let mut text = format!("  durability {:?}\n", self.durability);
        let mut lines: Vec<_> = self.faults.iter().map(|(span, fault)| (*span, format!("== {fault:?}"))).collect();
        if let Some(number) = subject {
            let Subject { kind, is_healthy, acts } = &self.subjects[number];
            writeln!(text, "  subject {number}: {kind:?}, registered as healthy: {is_healthy}").unwrap();
            let news = (0..acts.len()).filter(|at| acts[*at].0.to == until_ms || self.is_news(acts, *at));
            lines.extend(news.map(|at| (acts[at].0, format!("   {:?}", acts[at].1))));
        }
        lines.sort_by_key(|(span, _)| span.to);
        for (span, line) in lines.iter().filter(|(span, _)| span.from <= until_ms) {
            writeln!(text, "  {:>6} to {:>6} ms {line}", span.from, span.to).unwrap();
        }
        text
    }

    /// Whether an act differs from the previous one of its reader or writer. Writers' acts also count after each fault.
    fn is_news(&self, acts: &[(Span, Act)], at: usize) -> bool {
        let view = |act: &Act| if let Act::Read(view, _) = act { Some(*view) } else { None };
        let (span, act) = &acts[at];
        let Some((earlier, before)) = acts[..at].iter().rfind(|(_, other)| view(other) == view(act)) else {
            return true;
        };
        let follows_fault = self.faults.iter().any(|(fault, _)| fault.touches(Span::new(earlier.to, span.to)));
        before != act || (view(act).is_none() && follows_fault)
    }
}
