//! Defines what a run records: the faults of the nodes, and what clients have sent and seen.

use std::fmt::{self, Write};

use serde::{Deserialize, Serialize};

/// The node's `nacre.restore.max-downtime-ms`.
pub(crate) const MAX_DOWNTIME_MS: u64 = 10_000;
/// A member's `nacre.grpc.member-lost-ms`.
pub(crate) const MEMBER_LOST_MS: u64 = 25_000;

/// The time from a request to its answer, or in which a fault took effect, in ms since the run began.
#[derive(Debug, Clone, Copy, PartialEq, Serialize, Deserialize)]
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

    pub(crate) fn contains(self, other: Self) -> bool {
        self.from <= other.from && other.to <= self.to
    }

    /// Returns this span with an earlier beginning.
    pub(crate) fn earlier_by(self, ms: u64) -> Self {
        Self::new(self.from.saturating_sub(ms), self.to)
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Serialize, Deserialize)]
pub(crate) enum Durability {
    Synced,
    Written,
    Interval,
}

/// How a process of the node ends.
#[derive(Debug, Clone, Copy, PartialEq, Serialize, Deserialize)]
pub(crate) enum End {
    Stop,
    /// A kill follows the signal to stop after so many ms.
    BrokenStop(u64),
    Kill,
    PowerCut,
}

/// Something that is done to the node or its machine.
#[derive(Debug, Clone, Copy, PartialEq, Serialize, Deserialize)]
pub(crate) enum Fault {
    /// The process starts, and the span ends with its first answer.
    Start,
    /// The process starts, and is killed after so many ms. It may or may not have served by then.
    FailedStart(u64),
    /// The process starts with an unusable token key, and ends by itself before it has served.
    BlockedStart,
    End(End),
    Pause,
    Resume,
    FillDisk,
    FreeDisk,
    FreshShm,
    /// The wall clock steps by so many seconds.
    Clock(i64),
    /// The connections that this member makes to that one get no answer. Those in the other direction still work.
    Cut(usize),
    Mend(usize),
    LoseFolder,
    /// Somebody removes a file of the running node's log. The span includes the time that the node gets to notice it.
    LoseFile,
    /// The node loses its network. The clients on other machines live on.
    Unplug,
    Plug,
    /// The first of the other machines dies with its clients.
    PowerOff,
    PowerOn,
    /// The link of the second machine fails. Its clients live on.
    LinkDown,
    LinkUp,
    /// The other machines reject the connections of the node, as a network policy does that doesn't know it yet.
    Reject,
    Admit,
    /// A client registers and dies, and an operator updates its instance. The span ends when that is unhealthy.
    Faint,
    /// An operator writes this list of members on the node's machine.
    List(Group),
    /// An operator runs `nacre store go-on-alone`.
    GoOnAlone,
    /// An operator has waited until these members say that the cluster has settled.
    Settled(Group),
    /// The node's list names only these members, although nobody wants the others to leave.
    Miswrite(Group),
    /// The node's list names the same machines in another way.
    Respell(Spelling),
}

/// How a list names the machines.
#[derive(Debug, Clone, Copy, PartialEq, Serialize, Deserialize)]
pub(crate) enum Spelling {
    Address,
    ShortName,
    FullName,
}

/// Some nodes, with one bit for each.
#[derive(Clone, Copy, PartialEq, Serialize, Deserialize)]
pub(crate) struct Group(pub(crate) u8);

impl Group {
    pub(crate) fn of(nodes: impl IntoIterator<Item = usize>) -> Self {
        Self(nodes.into_iter().fold(0, |bits, node| bits | 1 << node))
    }

    pub(crate) fn has(self, node: usize) -> bool {
        self.0 >> node & 1 == 1
    }

    pub(crate) fn nodes(self) -> impl Iterator<Item = usize> + Clone {
        (0..8).filter(move |node| self.has(*node))
    }

    pub(crate) fn size(self) -> usize {
        self.nodes().count()
    }
}

impl fmt::Debug for Group {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_list().entries(self.nodes()).finish()
    }
}

/// A sign that the node as a whole is not well.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub(crate) enum Complaint {
    NotReady(String),
    RefusedRead(String),
    /// A connection was refused or has ended. The span begins with that connection.
    Unreachable,
    /// A list has an instance twice, or one that nobody has registered there.
    Stray(String),
    /// The node has reported damage, has not started, or has ended by itself.
    Broken(String),
}

/// What keeps a subject in existence.
#[derive(Debug, Clone, Copy, PartialEq, Serialize, Deserialize)]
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
    Record(Record),
}

/// Something that only operators create, read and remove.
#[derive(Debug, Clone, Copy, PartialEq, Serialize, Deserialize)]
pub(crate) enum Record {
    Namespace,
    ServiceSettings,
    GrayRelease,
    User,
    Role,
    Permission,
}

impl Kind {
    pub(crate) fn is_instance(self) -> bool {
        !matches!(self, Self::Configuration | Self::Record(_))
    }

    pub(crate) fn is_ephemeral(self) -> bool {
        matches!(self, Self::Beating { .. } | Self::Connected { .. })
    }
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub(crate) enum Answer {
    Done,
    /// The node doesn't have the instance or the configuration.
    NotFound,
    Refused(String),
    /// The connection has ended, so the request may or may not have taken effect.
    Lost,
}

/// What an operator sets on an instance. Each update has a weight of its own.
#[derive(Debug, Clone, Copy, PartialEq, Serialize, Deserialize)]
pub(crate) struct Setting {
    pub(crate) weight: u32,
    pub(crate) is_enabled: bool,
}

impl Setting {
    pub(crate) const REGISTERED: Self = Self { weight: 1, is_enabled: true };

    /// Returns what readers get of the setting.
    pub(crate) fn shown(self, is_under_maintenance: bool) -> Self {
        Self { is_enabled: self.is_enabled && !is_under_maintenance, ..self }
    }
}

/// An instance or a configuration as a reader gets it.
#[derive(Debug, Clone, Copy, PartialEq, Serialize, Deserialize)]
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

#[derive(Debug, Clone, Copy, PartialEq, Serialize, Deserialize)]
pub(crate) enum Transport {
    Http,
    Grpc,
}

/// The way in which a reader has got what it shows.
#[derive(Debug, Clone, Copy, PartialEq, Serialize, Deserialize)]
pub(crate) enum View {
    /// The operator's list, which also has the instances that are drained or presumed dead.
    Catalog,
    Query(Transport),
    /// What a subscriber or listener has at that moment.
    Pushed(Transport),
}

/// Something that a client or an operator has done with a subject.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub(crate) enum Act {
    /// A registration or publication of this version.
    Put(u32, Answer),
    Remove(Answer),
    /// A heartbeat, or a request on the connection that has registered the instance.
    Beat(Answer),
    Update(Setting, Answer),
    /// An operator begins a maintenance at the address of the instance, or ends it.
    Maintain(bool, Answer),
    /// The client has lost its network. Its process lives.
    CutOff,
    Died,
    /// The machine of the client has died, so its connection and its port are silent.
    Vanished,
    /// They are silent because the node has lost its network.
    Unheard,
    /// They are silent because the link of their machine is down.
    Unlinked,
    /// The node can reach the machine of the client again.
    Reachable,
    /// A new process has opened the port.
    Launched,
    /// The living process has had its port closed during this span.
    Reloaded,
    /// Another service registers the address of the instance.
    Takeover(Answer),
    /// A second gRPC client, the *guest*, has sent the same registration, or is still connected after that.
    GuestStays,
    /// The guest has sent a deregistration.
    GuestLeaves,
    Read(View, Option<Shown>),
}

impl Act {
    /// Returns the answer to a request that is no read.
    pub(crate) fn answer(&self) -> Option<&Answer> {
        match self {
            Self::Put(_, answer) | Self::Update(_, answer) | Self::Maintain(_, answer) => Some(answer),
            Self::Remove(answer) | Self::Beat(answer) | Self::Takeover(answer) => Some(answer),
            _ => None,
        }
    }
}

/// An act with its time, and the node that its client was using.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct Event {
    pub(crate) span: Span,
    pub(crate) node: usize,
    pub(crate) act: Act,
}

/// One instance or configuration, with all its acts in the order of their ends.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct Subject {
    pub(crate) kind: Kind,
    /// The instances of one namespace belong to one service.
    pub(crate) namespace: String,
    /// The health with which its client registers it.
    pub(crate) is_healthy: bool,
    pub(crate) events: Vec<Event>,
}

/// What has happened to one node.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(crate) struct Node {
    pub(crate) faults: Vec<(Span, Fault)>,
    pub(crate) complaints: Vec<(Span, Complaint)>,
}

/// Where the data of a rehearsal come from.
#[derive(Debug, Clone, Copy, PartialEq, Serialize, Deserialize)]
pub(crate) enum Origin {
    Backup,
    /// A copy of the data directory, perhaps onto an older one.
    Copy,
    /// The same, but a file was damaged or removed then, or the older copy was that of another store.
    Spoilt,
    /// The same, and that file is the token key.
    SpoiltKey,
}

/// What a node has made of the data of a rehearsal.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub(crate) enum Outcome {
    /// It has reported no damage, and shows this for each subject.
    Whole(Vec<Option<Shown>>),
    /// It has started, and has reported damage with these words.
    Damaged(String),
    Failed(String),
}

/// An operator has verified a copy or a restored backup of a single node, and has started another node on it.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct Rehearsal {
    pub(crate) origin: Origin,
    /// What the operator has done, for people.
    pub(crate) steps: Vec<String>,
    /// When the copy or the backup was made.
    pub(crate) taken: Span,
    /// When the backup was made that has been merged into the data.
    pub(crate) merged: Option<Span>,
    /// What `nacre store verify` has said.
    pub(crate) is_sound: bool,
    pub(crate) outcome: Outcome,
    /// For how long other nodes have run on these data, in which ephemeral instances may have expired.
    pub(crate) run_ms: u64,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct History {
    pub(crate) durability: Durability,
    /// The member that runs the last release.
    pub(crate) old_member: Option<usize>,
    pub(crate) nodes: Vec<Node>,
    pub(crate) subjects: Vec<Subject>,
    pub(crate) rehearsals: Vec<Rehearsal>,
    /// The longest delay that the run has measured on its machine. The judge adds it to each time.
    pub(crate) slack_ms: u64,
    /// When all nodes were ready, and the clients began.
    pub(crate) begin_ms: u64,
    /// When the calm after the faults has ended.
    pub(crate) end_ms: u64,
}

impl History {
    /// Tells what has happened to the nodes and to one subject up to `until_ms`.
    pub(crate) fn story(&self, subject: Option<usize>, until_ms: u64) -> String {
        let mut text =
            format!("  {:?}, old member: {:?}, slack: {} ms\n", self.durability, self.old_member, self.slack_ms);
        let mut lines = Vec::new();
        for (number, node) in self.nodes.iter().enumerate() {
            lines.extend(node.faults.iter().map(|(span, fault)| (*span, format!("node {number} == {fault:?}"))));
        }
        if let Some(number) = subject {
            let Subject { kind, is_healthy, events, .. } = &self.subjects[number];
            writeln!(text, "  subject {number}: {kind:?}, registered as healthy: {is_healthy}").unwrap();
            for (at, Event { span, node, act }) in events.iter().enumerate() {
                if span.to == until_ms || self.is_news(&events[..at], &events[at]) {
                    lines.push((*span, format!("node {node}    {act:?}")));
                }
            }
        }
        lines.sort_by_key(|(span, _)| span.to);
        for (span, line) in lines.iter().filter(|(span, _)| span.from <= until_ms) {
            writeln!(text, "  {:>6} to {:>6} ms {line}", span.from, span.to).unwrap();
        }
        text
    }

    /// Whether an act differs from the previous one of its reader or writer. Writers' acts also count after each fault.
    fn is_news(&self, earlier: &[Event], event: &Event) -> bool {
        let reader = |one: &Event| if let Act::Read(view, _) = one.act { Some((view, one.node)) } else { None };
        let author = |one: &Event| (reader(one), matches!(one.act, Act::GuestStays | Act::GuestLeaves));
        let Some(before) = earlier.iter().rfind(|other| author(other) == author(event)) else { return true };
        let between = Span::new(before.span.to, event.span.to);
        let follows_fault = self.nodes[event.node].faults.iter().any(|(fault, _)| fault.touches(between));
        before.act != event.act || before.node != event.node || (reader(event).is_none() && follows_fault)
    }
}
