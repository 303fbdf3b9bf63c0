//! Connects a node with the other members of its cluster, and replicates the ephemeral instances between them.
//!
//! Every node holds a copy of all ephemeral instances, which are those that disappear when their clients stop sending
//! heartbeats. A node answers reads from its own copy. One member *owns* each service ([`ownership`]), and the other
//! members forward the writes and heartbeats of HTTP clients to the owner. A client that uses gRPC is connected to one
//! member, which handles its requests itself.
//!
//! A node sends every change to all members within 0.1 s, and every 5 s it compares its data with theirs. One rule
//! decides how received data are merged: the later change wins (`spec/replication.md`). The result is therefore the
//! same in whatever order and however often changes arrive. Each change has a stamp that says when it happened, so the
//! clocks of the nodes may differ.
//!
//! An instance is only removed by a request, or when no node has received a heartbeat from its client for too long. It
//! is never removed because another node doesn't mention it.
//!
//! A failed owner stops nobody. The node that has received a request then carries it out itself. A node that starts
//! compares its data with those of another member before it serves clients.
//!
//! ```text
//!  commit -> PendingChanges -> core (decides, without I/O) -> driver (executes) -> peer (HTTP) -> another member
//!                                ^                                                                      |
//!                                +------------------ http -> Cluster::handle <--------------------------+
//! ```

pub(crate) mod core;
pub(crate) mod driver;
pub(crate) mod encoding;
pub(crate) mod figures;
mod holders;
pub(crate) mod host;
pub(crate) mod links;
pub(crate) mod members;
pub(crate) mod message;
pub(crate) mod ownership;
pub(crate) mod pauses;
pub(crate) mod peer;
mod spread;
pub(crate) mod tls;
pub(crate) mod transit;

use std::sync::Arc;
use std::sync::OnceLock;
use std::sync::atomic::Ordering;

use parking_lot::Mutex;
use tokio::runtime::Handle;
use tokio::sync::{Semaphore, oneshot};
use tokio::task::JoinSet;

use self::core::{Action, Core, Settings};
use driver::{CommandQueue, PendingChanges};
use members::Members;
use message::{Answer, Failure, Request};
use peer::Peers;

use crate::commit::Commit;
use crate::error::{Error, Result};
use crate::model::clock::{AwakeClock, Now};
use crate::model::command::{Command, Facts, Outcome};
use crate::model::member::Member;
use crate::model::{InstanceKey, ServiceKey};
use crate::os::clock::wall_now_ms;
use crate::os::task::spawn_blocking;
use crate::registry::Registry;
pub(crate) use holders::{Holders, Inquiry};
pub(crate) use spread::Quorum;

/// The message for clients that are refused because this node has no data yet. Nacos uses the same words.
const NOT_INITIALIZED: &str = "Distro protocol is not initialized";

/// The largest number of requests from other members that this node handles at the same time. The limit saves memory,
/// because one request may contain thousands of instances.
const MAX_REQUESTS: usize = 64;

/// Everything that is needed to create a [`Cluster`].
pub(crate) struct Parts {
    /// Intervals and batch sizes of the messages between members.
    pub settings: Settings,
    /// The members of the cluster.
    pub members: Arc<Members>,
    /// All services and instances in memory. After a restart, they were read from disk.
    pub registry: Arc<Registry>,
    /// Carries out every change of services and instances, both in memory and on disk.
    pub commit: Commit,
    /// The clock that measures how long clients have been silent.
    pub clock: AwakeClock,
    /// Sends requests to the other members.
    pub peers: Arc<Peers>,
    /// Collects the changes on this node until they are sent to the other members.
    pub changes: PendingChanges,
    /// True if this node found usable data on its disk when it started.
    pub has_data: bool,
}

/// This node's part in the cluster: it replicates data to the other members and handles their requests.
pub(crate) struct Cluster {
    members: Arc<Members>,
    registry: Arc<Registry>,
    commit: Commit,
    clock: AwakeClock,
    peers: Arc<Peers>,
    changes: PendingChanges,
    core: Mutex<Core>,
    /// The queue for commands that change services and instances, and the async runtime that sends requests to other
    /// members. Both are missing until [`Driver::start`](driver::Driver::start) is called.
    driver: OnceLock<(CommandQueue, Handle)>,
    /// Limits the number of requests from other members that are handled at the same time.
    permits: Arc<Semaphore>,
    on_leave: OnceLock<holders::OnLeave>,
    parcels: spread::Parcels,
}

impl Cluster {
    /// Creates the cluster. It sends nothing to other members before [`Driver::start`](driver::Driver::start) is
    /// called.
    pub(crate) fn new(parts: Parts) -> Self {
        let Parts { settings, members, registry, commit, clock, peers, changes, has_data } = parts;
        members.lacks_instances.store(!has_data, Ordering::Release);
        let core = Core::new(settings, members.clone(), registry.clone(), has_data, now(&clock, &commit));
        Self {
            members,
            registry,
            commit,
            clock,
            peers,
            changes,
            core: Mutex::new(core),
            driver: OnceLock::new(),
            on_leave: OnceLock::new(),
            parcels: spread::Parcels::default(),
            permits: Arc::new(Semaphore::new(MAX_REQUESTS)),
        }
    }

    /// Returns the members of the cluster.
    pub(crate) fn members(&self) -> &Arc<Members> {
        &self.members
    }

    /// Returns the client that sends requests to the other members.
    pub(crate) fn peers(&self) -> &Arc<Peers> {
        &self.peers
    }

    /// Returns true if this node handles the writes and heartbeats of a service itself, instead of forwarding them to
    /// another member. `name` has the form `group@@service`. While the switch `distroEnabled` is off, the result is
    /// true for all services.
    pub(crate) fn is_owner(&self, name: &str) -> bool {
        !self.registry.settings().switches().distro_enabled || self.members.ownership().is_owner(name)
    }

    /// Call this when this node has received a heartbeat for an instance. If another member is responsible for the
    /// service, this node soon tells all members that the client is alive. If this node is responsible itself, it tells
    /// them every few seconds anyway.
    pub(crate) fn note_beat(&self, name: &str, key: impl FnOnce() -> InstanceKey) {
        if !self.members.ownership().is_owner(name) {
            self.changes.add(key());
        }
    }

    /// Tells all members that the client of an instance is connected to this node, and alive.
    pub(crate) fn report(&self, key: InstanceKey) {
        self.changes.add(key);
    }

    /// A node that starts without data copies them from a peer. Returns the address of this peer. The result is `None`
    /// if this node had data on its own disk, or if no peer had any.
    pub(crate) fn loaded_from(&self) -> Option<Arc<str>> {
        self.core.lock().loaded_from()
    }

    /// Returns the address of every peer with the number of changes that still have to be sent to it.
    pub(crate) fn waiting(&self) -> Vec<(String, usize)> {
        let others = self.members.others();
        let core = self.core.lock();
        others.iter().map(Member::address).map(|address| (address.clone(), core.waiting(&address))).collect()
    }

    /// Returns the reason why this node can't serve clients yet, or `None` if it can.
    pub(crate) fn obstacle(&self) -> Option<&'static str> {
        self.members.lacks_instances.load(Ordering::Acquire).then_some(NOT_INITIALIZED)
    }

    /// Returns true when the start of this node is complete. It has then compared its data with those of a peer, or
    /// found out that no peer can provide any.
    pub(crate) fn has_started(&self) -> bool {
        self.core.lock().has_started()
    }

    /// Asks the peers for their pulses. This function never returns.
    pub(crate) async fn watch_links(self: Arc<Self>) {
        let (registry, clock) = (self.registry.clone(), self.clock.clone());
        let peers = self.peers.clone();
        let note = move |address: &str, result| {
            registry.note_pulse(ownership::hash(address), result, clock.now_ms());
            if let Some(links::Link::Answers(pulse)) = peers.links.get(address) {
                registry.hearing().unchecked.note_pulse(address, &pulse.unchecked, &pulse.pending, clock.now_ms());
                registry.hearing().rejections.note_pulse(&pulse.rejected, clock.now_ms());
            }
        };
        self.peers.clone().watch_links(Arc::new(note)).await;
    }

    /// Reports to the peers that this node can be reached from now on.
    pub(crate) fn serve(self: &Arc<Self>) {
        self.with_core(Core::serve);
    }

    /// Takes the members at these addresses out of this node's list. The Raft group removes them if most lists agree.
    ///
    /// If `notify` is true, this node asks all other members to remove them too. A member that can't be reached keeps
    /// its old list, so an operator has to repeat the request there.
    pub(crate) async fn leave(&self, addresses: Vec<String>, notify: bool) {
        if notify {
            let mut calls = JoinSet::new();
            for member in self.members.others() {
                let (peers, addresses) = (self.peers.clone(), addresses.clone());
                calls.spawn(async move {
                    let address = member.address();
                    if let Err(failure) = peers.call(&address, &Request::Leave(addresses)).await {
                        tracing::warn!(to = address, %failure, "can't tell a member which members leave the cluster");
                    }
                });
            }
            // Every call has a timeout, so this can't take forever.
            calls.join_all().await;
        }
        self.members.remove(&addresses);
    }

    /// Handles a request of a peer. `from` is the address of the peer, if it is known and verified. When this returns,
    /// all changes that follow from the request have taken effect.
    ///
    /// # Errors
    /// [`Error::Limit`] if this node already handles too many requests of peers, or if too many writes are waiting.
    /// [`Error::Storage`] if the changes can't be stored. [`Error::Unavailable`] just after a pause of this node.
    pub(crate) async fn handle(self: &Arc<Self>, from: Option<&str>, request: Request) -> Result<Answer> {
        if let Request::Sync(message::Sync::Holds { keys, is_leaving }) = request {
            return Ok(self.answer_holds(keys, is_leaving));
        }
        if self.is_waking() {
            return Err(Error::Unavailable(pauses::WAKING.into()));
        }
        if let Request::Sync(message::Sync::Copy(key)) = request {
            return Ok(self.answer_copy(key));
        }
        let too_many = |_| Error::Limit("too many requests of other members, try again later".into());
        let permit = self.permits.clone().try_acquire_owned().map_err(too_many)?;
        let (cluster, from) = (self.clone(), from.map(str::to_owned));
        // The number of requests that are handled at the same time is limited, and `permit` counts this request. If the
        // peer closes the connection, the HTTP server cancels this function, but the work on the request may go on. So
        // a separate task does the work and holds the permit until the end.
        let handling = tokio::spawn(async move {
            let _permit = permit;
            cluster.handle_to_the_end(from, request).await
        });
        handling.await.map_err(stopping)?
    }

    async fn handle_to_the_end(self: Arc<Self>, from: Option<String>, request: Request) -> Result<Answer> {
        // Handling the request may take long: it may compare many instances, or wait for a lock. This happens on a
        // thread for blocking work, so that the threads that serve clients stay free.
        let work = move || {
            let mut answer = Answer::Unknown;
            let waiting = self.with_core(|core, now| {
                let (response, actions) = core.handle(from.as_deref(), request, now);
                answer = response;
                actions
            });
            (answer, waiting)
        };
        let (answer, waiting) = spawn_blocking(work).await.map_err(stopping)?;
        for done in waiting {
            done.await.map_err(stopping)??;
        }
        Ok(answer)
    }

    /// Adds the data that the owner of a service, at the address `from`, has returned with its answer to a forwarded
    /// request. The client can then read its own change from this node as soon as it has the answer.
    pub(crate) async fn merge(&self, from: &str, mut facts: Facts) -> Result<()> {
        let questions = self.registry.screen(ownership::hash(from), &mut facts);
        questions.into_iter().for_each(|(_, key)| self.changes.add(key));
        // The answer always contains the service, even if this node already knows it. Remove a known service from
        // `facts`. After most heartbeats, `facts` is then empty, and the client gets its answer without waiting for a
        // write.
        facts.services.retain(|key| self.registry.find_service(key).is_none());
        if facts.is_empty() {
            return Ok(());
        }
        if let Outcome::Merged(better_known) = self.commit.run(Command::Merge(facts)).await? {
            better_known.into_iter().for_each(|key| self.changes.add(key));
        }
        Ok(())
    }

    /// Returns this node's data about the given instances and their service. The owner of a service sends these data to
    /// the node that forwarded a request.
    pub(crate) fn facts(&self, service: &ServiceKey, keys: &[InstanceKey]) -> Facts {
        let services = self.registry.find_service(service).map(|service| service.key().clone());
        let now = now(&self.clock, &self.commit);
        let known = keys.iter().filter_map(|key| self.registry.known(key, now));
        Facts { services: services.into_iter().collect(), instances: known.collect() }
    }

    fn call_ended(self: &Arc<Self>, id: u64, result: std::result::Result<Answer, Failure>) {
        self.with_core(|core, now| core.answered(id, result, now));
    }

    fn tick(self: &Arc<Self>) {
        if self.is_waking() {
            return self.core.lock().compare_anew();
        }
        self.with_core(|core, now| {
            self.changes.pass_to(core, now);
            core.tick(now)
        });
    }

    /// Calls `decide` with the core, the part of this node that decides what to send to which member. Then starts the
    /// actions that `decide` returns: requests to other members, and commands that change services and instances. The
    /// result contains one receiver for each command, which gets a message when the command has taken effect.
    fn with_core(
        self: &Arc<Self>,
        decide: impl FnOnce(&mut Core, Now) -> Vec<Action>,
    ) -> Vec<oneshot::Receiver<Result<()>>> {
        let mut core = self.core.lock();
        let actions = decide(&mut core, now(&self.clock, &self.commit));
        self.members.lacks_instances.store(!core.has_data(), Ordering::Release);
        // Commands must run in the order in which `core` returns them. So add them to the queue while `core` is still
        // locked. Otherwise another thread could add later commands first.
        self.execute(actions)
    }
}

/// The error for tasks that were cancelled because the node is shutting down.
fn stopping<E>(_: E) -> Error {
    Error::Unavailable("the server is shutting down".into())
}

fn now(clock: &AwakeClock, commit: &Commit) -> Now {
    Now { awake_ms: clock.now_ms(), cluster_us: commit.time().now_us(), wall_ms: wall_now_ms() }
}
