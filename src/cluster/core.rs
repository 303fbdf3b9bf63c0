//! Decides what a member of the cluster sends to the other members, and when.
//!
//! The core does no I/O, reads no clock and starts no task. The caller passes the time with every call. The core
//! returns [`Action`]s, and the caller reports their results. The same code therefore runs in a real node and in a test
//! with a simulated network and a simulated clock.
//!
//! - `outbox` sends changes to the peers as soon as they happen.
//! - `round` compares the data of two nodes after every start and every few seconds, and repairs differences.
//! - `start` decides when a node has enough data to serve clients.
//! - `touch` finds out whether the node is cut off from the majority.
//! - `nacos` does the same work with Nacos nodes, which only understand complete lists of instances.

mod nacos;
mod outbox;
mod round;
mod start;
#[cfg(test)]
mod tests;
mod touch;

use std::collections::BTreeMap;
use std::sync::Arc;

use super::members::Members;
use super::message::{Answer, Failure, Request, Sync};
use super::ownership::Ownership;
use crate::error::Result;
use crate::model::ServiceKey;
use crate::model::clock::Now;
use crate::model::command::{Command, Facts, Outcome};
use crate::model::member::{Member, State};
use crate::registry::Registry;
use nacos::Nacos;
use outbox::Outbox;
use round::Round;
use start::{FirstComparison, Start};

/// A cluster may contain both nacre nodes and original Nacos servers. A node asks each member which of the two it is,
/// and repeats the question after this time until the member answers.
const ASK_MS: u64 = 1_000;
/// A node keeps a record of each removed or expired instance for some time. This is the interval at which it deletes
/// old records.
const FORGET_EVERY_MS: u64 = 60_000;
/// A node keeps a record of each removed or expired instance for some time. One command deletes up to this number of
/// old records. If there are more, the next command follows after [`FORGET_PAUSE_MS`].
const MAX_FORGOTTEN: usize = 4_096;
const FORGET_PAUSE_MS: u64 = 100;

/// Intervals and batch sizes of the replication. All times are in ms.
#[derive(Debug, Clone)]
pub struct Settings {
    /// A change waits this long for more changes, which are then sent together.
    pub(crate) dispatch_ms: u64,
    /// The largest number of services in one message to a Nacos node.
    pub(crate) batch_keys: usize,
    /// Pause before a failed message to a Nacos node is repeated.
    pub(crate) retry_ms: u64,
    /// The time between two comparisons of this node's data with those of the same peer.
    pub(crate) verify_ms: u64,
    /// The time between two reports by which this node shows that it is alive. Each report goes to only one peer, and
    /// the next report goes to the next peer.
    pub(crate) report_ms: u64,
    /// When this node begins to serve clients, it immediately reports to all peers that it is alive. The first of its
    /// regular reports follows after this time.
    pub(crate) first_report_ms: u64,
}

impl Default for Settings {
    fn default() -> Self {
        Self {
            dispatch_ms: 100,
            batch_keys: 1_000,
            retry_ms: 1_000,
            verify_ms: 5_000,
            report_ms: 2_000,
            first_report_ms: 5_000,
        }
    }
}

/// Something that the [`Core`] has decided. The caller has to do it, because the core itself does no I/O.
#[derive(Debug)]
pub enum Action {
    /// Send `request` to a member, and pass the answer to [`Core::answered`].
    Call {
        /// The number of the request. The caller passes it to [`Core::answered`] together with the answer.
        id: u64,
        /// The address of the member.
        to: Arc<str>,
        /// The request to send.
        request: Request,
    },
    /// Change services or instances with `command`, and pass the result to [`Core::carried_out`]. Commands must run in
    /// the order in which the core returns them.
    Run {
        /// The number of the command. The caller passes it to [`Core::carried_out`] together with the result.
        id: u64,
        /// The command to run.
        command: Command,
    },
}

/// A request to a member that has not been answered yet.
struct Call {
    to: Arc<str>,
    /// The value of [`Peer::epoch`] when the request was sent. This counter grows whenever the member goes down or
    /// comes up. If it has grown before the answer arrives, the answer is outdated.
    epoch: u32,
    /// The value of [`Members::heard`] when the request was sent. This counter grows with every sign of life of the
    /// receiver. If the receiver refuses the connection but the counter has grown since then, the receiver is running
    /// again. The refusal is then ignored.
    heard: u64,
    purpose: Purpose,
}

/// The reason for a request to a member. It decides how the answer is handled.
enum Purpose {
    Report,
    /// Find out whether the member is a nacre node or an original Nacos server.
    Identify,
    /// Send changes to the member, and merge the newer data that the member returns.
    Replicate,
    /// Continue to compare this node's data with those of the member that has answered. The [`Round`] is the progress
    /// of the comparison.
    Compare(Round),
    Nacos(nacos::Purpose),
}

/// The state of the replication to one peer.
#[derive(Default)]
struct Peer {
    is_up: bool,
    /// Counts how often the peer has come up or gone down. A pause of this node raises it too.
    epoch: u32,
    /// When this node last asked the peer whether it is a nacre or a Nacos node, in ms on the monotonic `AwakeClock`.
    asked_ms: Option<u64>,
    touch: touch::Touch,
    outbox: Outbox,
    /// True while this node compares its data with those of the peer.
    is_comparing: bool,
    /// Whenever the peer comes up, this node compares all of its data with those of the peer. This is the state of that
    /// comparison.
    first_comparison: FirstComparison,
    /// If an attempt to compare all data with the peer has failed, this is the time of the next attempt, in ms on the
    /// monotonic `AwakeClock`.
    compare_ms: u64,
    /// Additional state, which is only used if the peer is an original Nacos server.
    nacos: nacos::NacosPeer,
}

impl Peer {
    /// Records the result of a comparison with this peer, until all data have been compared successfully once. After
    /// that, the result stays [`FirstComparison::Done`], even if one of the regular comparisons fails.
    fn note_first_comparison(&mut self, state: FirstComparison) {
        if self.first_comparison != FirstComparison::Done {
            self.first_comparison = state;
        }
    }
}

/// Everything that a node has to remember in order to decide what it sends to which member.
pub struct Core {
    settings: Settings,
    members: Arc<Members>,
    registry: Arc<Registry>,
    peers: BTreeMap<Arc<str>, Peer>,
    start: Start,
    /// The healthy members at the last call of [`tick`](Core::tick). They determine which member is responsible for
    /// which service.
    ownership: Arc<Ownership>,
    calls: BTreeMap<u64, Call>,
    /// Paused comparisons of this node's data with those of a peer. Each of them waits for a command that merges the
    /// instances from this peer. The key is the id of the command. The value contains the address of the peer, its
    /// [`Peer::epoch`], and the progress of the comparison.
    rounds: BTreeMap<u64, (Arc<str>, u32, Round)>,
    nacos: Nacos,
    next_id: u64,
    is_serving: bool,
    /// The time of the latest tick, in ms on the monotonic `AwakeClock`.
    ticked_ms: u64,
    /// When this node next reports that it is alive, compares its data with those of the peers, and deletes old records
    /// of removed instances. All three are times in ms on the monotonic `AwakeClock`.
    report_ms: u64,
    verify_ms: u64,
    forget_ms: u64,
    /// The number of the command that is deleting old records of removed instances, if one is running.
    forgetting: Option<u64>,
    /// This node regularly reports that it is alive. Each report goes to only one peer, and the next report goes to the
    /// next peer. This is the index of the peer that got the last report.
    reported: usize,
    /// Requests to send and commands to run. Methods such as [`tick`](Core::tick) collect them here and return them at
    /// the end.
    actions: Vec<Action>,
}

impl Core {
    /// Creates the part of a node that decides what the node sends to the other members. `now` is the time at which the
    /// node starts. `has_data` says whether the node has found usable data on its disk.
    pub fn new(settings: Settings, members: Arc<Members>, registry: Arc<Registry>, has_data: bool, now: Now) -> Self {
        registry.await_clients();
        Self {
            ownership: members.ownership(),
            start: Start::new(has_data),
            report_ms: u64::MAX,
            verify_ms: now.awake_ms + settings.verify_ms,
            forget_ms: now.awake_ms + FORGET_EVERY_MS,
            forgetting: None,
            nacos: Nacos::new(now),
            settings,
            members,
            registry,
            peers: BTreeMap::new(),
            calls: BTreeMap::new(),
            rounds: BTreeMap::new(),
            next_id: 0,
            is_serving: false,
            ticked_ms: now.awake_ms,
            reported: 0,
            actions: Vec::new(),
        }
    }

    /// Reports to all peers that they can reach this node from now on.
    pub fn serve(&mut self, now: Now) -> Vec<Action> {
        self.is_serving = true;
        self.report_ms = now.awake_ms + self.settings.first_report_ms;
        let all: Vec<_> = self.peers.keys().cloned().collect();
        all.into_iter().for_each(|to| self.report(to));
        std::mem::take(&mut self.actions)
    }

    /// Returns all requests and commands that are due at `now`. A thread calls this method every 20 ms.
    pub fn tick(&mut self, now: Now) -> Vec<Action> {
        let others = self.members.others();
        self.update_peers(&others);
        self.ticked_ms = now.awake_ms;
        self.check_touch();
        self.ownership = self.members.ownership();
        self.identify(&others, now);
        self.check_start();
        self.check_clients(now);
        if self.is_serving && now.awake_ms >= self.report_ms {
            self.report_ms = now.awake_ms + self.settings.report_ms;
            self.report_to_next();
        }
        self.send_changes(now);
        self.compare(now);
        self.talk_to_nacos(now);
        if now.awake_ms >= self.forget_ms && self.forgetting.is_none() {
            self.forget_old(now);
        }
        std::mem::take(&mut self.actions)
    }

    /// Handles the answer to a request that an [`Action::Call`] has sent.
    pub fn answered(&mut self, id: u64, result: Result<Answer, Failure>, now: Now) -> Vec<Action> {
        let Some(Call { to, epoch, heard, purpose }) = self.calls.remove(&id) else { return Vec::new() };
        match &result {
            Ok(_) | Err(Failure::Status(..)) if !matches!(purpose, Purpose::Report) => {}
            // Members regularly report to each other that they are alive. The server at this address doesn't know such
            // reports. Count this as a failure, so that no client requests are forwarded to this server.
            Ok(Answer::Unknown) => self.members.note_failure(&to, now.awake_ms),
            Ok(_) => self.members.note_success(&to),
            Err(Failure::Refused) => self.members.note_refusal(&to, heard, now.awake_ms),
            Err(_) => self.members.note_failure(&to, now.awake_ms),
        }
        self.peers.entry(to.clone()).and_modify(|peer| peer.touch.note_result(&result));
        let is_current = self.peers.get(&to).is_some_and(|peer| peer.epoch == epoch);
        match purpose {
            Purpose::Report => {}
            Purpose::Identify => self.identified(&to, result, now),
            _ if !is_current => {}
            Purpose::Replicate => self.changes_answered(&to, result),
            Purpose::Compare(round) => self.compared(&to, round, result, now),
            Purpose::Nacos(purpose) => self.nacos_answered(&to, purpose, result, now),
        }
        std::mem::take(&mut self.actions)
    }

    /// Handles the result of a command that changed services or instances (see [`Action::Run`]).
    pub fn carried_out(&mut self, id: u64, result: Result<Outcome>, now: Now) -> Vec<Action> {
        self.forgetting = self.forgetting.filter(|forgetting| *forgetting != id);
        if let Ok(Outcome::Merged(better_known)) = result {
            better_known.iter().for_each(|key| self.note(key, now));
        }
        if let Some((to, epoch, round)) = self.rounds.remove(&id)
            && self.peers.get(&to).is_some_and(|peer| peer.epoch == epoch)
        {
            self.continue_round(&to, round, now);
        }
        std::mem::take(&mut self.actions)
    }

    /// Handles the request of a peer. Returns the answer and the actions that must be complete before the answer is
    /// sent. `from` is the address of the peer, if it is known and verified.
    pub fn handle(&mut self, from: Option<&str>, request: Request, now: Now) -> (Answer, Vec<Action>) {
        let answer = match request {
            Request::Sync(request) => self.handle_sync(from.unwrap_or_default(), request, now),
            Request::Nacos(request) => self.handle_nacos(from, request, now),
            Request::Report(_) | Request::Own | Request::Leave(_) => Answer::Unknown,
        };
        (answer, std::mem::take(&mut self.actions))
    }

    fn handle_sync(&mut self, from: &str, request: Sync, now: Now) -> Answer {
        match request {
            Sync::Change(mut facts) => {
                let mut later = Vec::new();
                // When many clients stop sending heartbeats at once, every node sends its data about all of them to its
                // peers. Usually these data contain nothing new. To save work, only merge those that differ from this
                // node's data.
                facts.instances.retain(|fact| {
                    let Some(mine) = self.registry.known(&fact.key, now) else { return true };
                    let is_tie = fact.instance.version == mine.instance.version && fact.instance != mine.instance;
                    let is_new = fact.is_later_than(&mine) || fact.instance.healthy != mine.instance.healthy || is_tie;
                    later.extend(Some(mine).filter(|mine| mine.is_later_than(fact)));
                    is_new
                });
                self.merge(from, facts);
                Answer::Facts(Facts { services: Vec::new(), instances: later })
            }
            Sync::Compare { .. } if !self.has_data() => Answer::Empty,
            Sync::Compare { share, sums, late } => self.answer_sums(share, &sums, late.as_deref(), now),
            Sync::Open { share, buckets, services, late } => {
                self.answer_services(share, &buckets, &services, late.as_deref(), now)
            }
            // The core knows no connections, so `Cluster::handle` answers this.
            Sync::Holds { .. } | Sync::Copy(_) => Answer::Unknown,
            Sync::Repair(services) => self.answer_digests(from, &services, now),
        }
    }

    /// Merges `facts`, which the member at `from` has sent, into this node's data. Returns the id of the command, or
    /// `None` if there is nothing to merge.
    ///
    /// The health of persistent instances is checked by only one member, the owner of their service. Persistent
    /// instances from any other member are ignored. So is the end of an instance that a third member claims.
    fn merge(&mut self, from: &str, mut facts: Facts) -> Option<u64> {
        let ownership = self.ownership.clone();
        facts.instances.retain(|fact| fact.key.ephemeral || ownership.is_owned_by(&fact.key.service.name, from));
        let sender = super::ownership::hash(from);
        facts.instances.iter_mut().for_each(|fact| fact.note_sender(sender));
        let questions = self.registry.screen(sender, &mut facts);
        self.note_for_some(&questions);
        (!facts.is_empty()).then(|| self.run(Command::Merge(facts)))
    }

    fn run(&mut self, command: Command) -> u64 {
        let id = self.next_id();
        self.actions.push(Action::Run { id, command });
        id
    }

    fn next_id(&mut self) -> u64 {
        self.next_id += 1;
        self.next_id
    }

    fn call(&mut self, to: &Arc<str>, request: Request, purpose: Purpose) {
        let id = self.next_id();
        let epoch = self.peers.get(to).map_or(0, |peer| peer.epoch);
        self.peers.entry(to.clone()).and_modify(|peer| peer.touch.note_call(self.ticked_ms));
        self.calls.insert(id, Call { to: to.clone(), epoch, heard: self.members.heard(to), purpose });
        self.actions.push(Action::Call { id, to: to.clone(), request });
    }

    /// Updates `peers` after changes of the member list. When a peer has come up or gone down, everything that this
    /// node remembers about the replication to it is reset.
    fn update_peers(&mut self, others: &[Member]) {
        let mut before = std::mem::take(&mut self.peers);
        for member in others {
            let address: Arc<str> = member.address().into();
            let mut peer = before.remove(&address).unwrap_or_default();
            let is_up = matches!(member.state, State::Up | State::Suspicious);
            if peer.is_up != is_up {
                let asked_ms = peer.asked_ms.filter(|_| !is_up || member.extend.version.is_some());
                peer = Peer { is_up, epoch: peer.epoch + 1, asked_ms, touch: peer.touch, ..Peer::default() };
            }
            self.peers.insert(address, peer);
        }
    }

    fn forget_old(&mut self, now: Now) {
        let old = self.registry.unlisted().overdue(now.awake_ms, MAX_FORGOTTEN);
        let pause_ms = if old.len() < MAX_FORGOTTEN { FORGET_EVERY_MS } else { FORGET_PAUSE_MS };
        self.forget_ms = now.awake_ms + pause_ms;
        if !old.is_empty() {
            self.forgetting = Some(self.run(Command::Forget(old)));
        }
    }

    fn report(&mut self, to: Arc<str>) {
        let own = self.members.own();
        self.call(&to, Request::Report(own), Purpose::Report);
    }

    fn report_to_next(&mut self) {
        let others: Vec<_> = self.peers.keys().cloned().collect();
        self.reported = if self.reported + 1 < others.len() { self.reported + 1 } else { 0 };
        if let Some(to) = others.get(self.reported) {
            self.report(to.clone());
        }
    }

    /// Asks members whether they are nacre nodes or original Nacos servers. All members also report this by themselves
    /// every few seconds, but a node that has just started can't wait that long.
    fn identify(&mut self, others: &[Member], now: Now) {
        for member in others {
            let address: Arc<str> = member.address().into();
            let Some(peer) = self.peers.get_mut(&address) else { continue };
            let is_due = peer.asked_ms.is_none_or(|asked_ms| now.awake_ms >= asked_ms + ASK_MS);
            let is_wanted =
                self.start.waits_for(peer.first_comparison) || (peer.is_up && member.extend.version.is_none());
            if is_due && is_wanted {
                peer.asked_ms = Some(now.awake_ms);
                self.call(&address, Request::Own, Purpose::Identify);
            }
        }
    }

    fn identified(&mut self, address: &Arc<str>, result: Result<Answer, Failure>, now: Now) {
        match result {
            Ok(Answer::Member(member)) => {
                self.members.note_report(address, member.extend, now.wall_ms);
            }
            Ok(_) | Err(_) => {
                if let Some(peer) = self.peers.get_mut(address) {
                    peer.note_first_comparison(FirstComparison::Unreachable);
                }
            }
        }
    }

    /// Returns the services among `keys` that still exist.
    fn existing_services(&self, keys: impl IntoIterator<Item = ServiceKey>) -> Vec<ServiceKey> {
        keys.into_iter().filter(|key| self.registry.find_service(key).is_some()).collect()
    }
}
