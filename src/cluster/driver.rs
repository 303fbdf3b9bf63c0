//! Carries out the decisions of the [`core`](super::core): sends requests to the other members, and stores the data
//! that they send.
//!
//! The core does no I/O itself. A thread calls [`Core::tick`] every 20 ms to get its decisions. Each request is a task
//! of the async runtime. The commands that store data run one after the other, in the order in which the core returned
//! them.

use std::collections::HashSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use tokio::runtime::Handle;
use tokio::sync::{mpsc, oneshot};

use super::Cluster;
use super::core::{Action, Core};
use super::message::{Answer, Failure, Request, Sync};
use super::pauses::WAKING;
use super::{encoding, transit};
use crate::error::{Error, Result};
use crate::model::clock::Now;
use crate::model::command::{Cause, Command, Outcome};
use crate::model::{DEFAULT_BEAT_TIMEOUT_MS, Instance, InstanceKey, ServiceKey};
use crate::os::task::spawn_blocking;
use crate::registry::Change;

/// The interval at which this node looks for requests and commands that are due, see [`Core::tick`].
const TICK: Duration = Duration::from_millis(20);
/// All writes of this node wait in one queue. If the queue is full, a command is tried again after this pause, up to
/// this number of times.
const QUEUE_RETRY: (Duration, u32) = (Duration::from_millis(20), 250);

/// Changes on this node that the [`Core`] hasn't seen yet. The core takes them every 20 ms and decides which peers must
/// hear of them.
///
/// Only the keys are stored, each of them once. However fast changes arrive, the sets can't grow beyond the number of
/// instances and services.
#[derive(Clone, Default)]
pub(crate) struct PendingChanges(Arc<Mutex<Pending>>);

#[derive(Default)]
struct Pending {
    /// Instances about which the peers need new data, because this node has changed them or received a heartbeat for
    /// them.
    instances: HashSet<InstanceKey>,
    /// Services that were created without an instance.
    created: HashSet<ServiceKey>,
    /// Services with changes that the other nacre nodes already know or notice by themselves. This node may still have
    /// to send these services to Nacos nodes.
    replicated: HashSet<ServiceKey>,
    /// Instances whose clients have sent no heartbeat to this node for a long time.
    silent: HashSet<InstanceKey>,
}

impl PendingChanges {
    /// Records changes that have just taken effect on this node, so that they can be sent to the peers.
    pub(crate) fn add_all(&self, changes: &[Change]) {
        let mut pending = self.0.lock();
        for change in changes {
            match change {
                Change::Put { service, slot, cause, .. } | Change::Removed { service, slot, cause } => {
                    // Some changes are not sent to the peers. If a change came from a peer, that peer has already sent
                    // it to all members. If an instance became unhealthy because its heartbeats stopped, every node
                    // notices this by itself after 15 s, the default timeout. That is too late for an instance with a
                    // shorter timeout, so in this case the change is sent.
                    let turns_unhealthy = *cause == Cause::Silence && matches!(change, Change::Put { .. });
                    let is_noticed_everywhere = || slot.with(Instance::beat_timeout_ms) >= DEFAULT_BEAT_TIMEOUT_MS;
                    let needs_no_replication =
                        *cause == Cause::Peer || (turns_unhealthy && slot.is_ephemeral() && is_noticed_everywhere());
                    if needs_no_replication {
                        pending.replicated.insert(service.key().clone());
                    } else if slot.is_ephemeral() || cause.is_about_health() {
                        pending.instances.insert(slot.key(service.key()));
                    }
                }
                Change::Configuration(_) | Change::Filled(_) => {}
                Change::Presumption { .. } => {}
                Change::Unlisted(key) => drop(pending.instances.insert(key.clone())),
                Change::ServiceCreated { service } => drop(pending.created.insert(service.key().clone())),
                _ => {}
            }
        }
    }

    /// Adds an instance whose client has sent no heartbeat to this node for a long time. This node then asks the peers
    /// whether they have received a later heartbeat.
    pub(crate) fn add_silent(&self, key: InstanceKey) {
        self.0.lock().silent.insert(key);
    }

    pub(super) fn add(&self, key: InstanceKey) {
        self.0.lock().instances.insert(key);
    }

    pub(super) fn pass_to(&self, core: &mut Core, now: Now) {
        let Pending { instances, created, replicated, silent } = std::mem::take(&mut *self.0.lock());
        instances.iter().for_each(|key| core.note(key, now));
        created.iter().for_each(|key| core.note_made(key, now));
        silent.iter().for_each(|key| core.note(key, now));
        let changed: HashSet<&ServiceKey> = instances.iter().map(|key| &key.service).collect();
        changed.iter().for_each(|key| core.note_list(key, true, now));
        replicated.iter().for_each(|key| core.note_list(key, false, now));
    }
}

/// A command that changes services or instances. It waits in a queue until it is carried out.
pub(super) struct QueuedCommand {
    id: u64,
    command: Command,
    /// Passes the result to the task that waits until the command has taken effect.
    done: oneshot::Sender<Result<()>>,
}

/// The queue of commands that change services and instances. It needs no size limit, because almost all commands come
/// from the messages of peers. This node handles only a limited number of their requests at the same time, and it has
/// only a few unanswered requests to each peer.
pub(super) type CommandQueue = mpsc::UnboundedSender<QueuedCommand>;

/// The thread that runs the replication. It calls [`Core::tick`] every 20 ms.
pub(crate) struct Driver {
    stop: Arc<AtomicBool>,
    thread: JoinHandle<()>,
}

impl Driver {
    /// Starts the replication of `cluster`. Calls to peers run on `runtime`.
    pub(crate) fn start(cluster: Arc<Cluster>, runtime: Handle) -> Result<Self> {
        let (queue, commands) = mpsc::unbounded_channel();
        // `set` only fails if it is called twice, but a node calls this function only once.
        let _ = cluster.driver.set((queue, runtime.clone()));
        runtime.spawn(run_commands(cluster.clone(), commands));
        let stop = Arc::new(AtomicBool::new(false));
        let stopping = stop.clone();
        let tick = move || {
            while !stopping.load(Ordering::Relaxed) {
                std::thread::sleep(TICK);
                cluster.tick();
            }
        };
        let thread = std::thread::Builder::new().name("cluster".into()).spawn(tick);
        let thread = thread.map_err(|e| Error::Setup(format!("can't start the thread of the cluster: {e}")))?;
        Ok(Self { stop, thread })
    }

    /// Stops the replication and waits until its thread has ended.
    pub(crate) fn stop(self) {
        self.stop.store(true, Ordering::Relaxed);
        if self.thread.join().is_err() {
            tracing::error!("the thread of the cluster has panicked");
        }
    }
}

/// Carries out the queued commands one after the other.
async fn run_commands(cluster: Arc<Cluster>, mut commands: mpsc::UnboundedReceiver<QueuedCommand>) {
    while let Some(QueuedCommand { id, command, done }) = commands.recv().await {
        let outcome = run(&cluster, command).await;
        if let Err(error) = &outcome {
            tracing::warn!(%error, "can't merge the data of another member");
        }
        // Sending fails if nobody waits for the result.
        let _ = done.send(outcome.as_ref().map(drop).map_err(Clone::clone));
        // A comparison of data with a peer may have waited for this command. It continues now and may compare many
        // instances, so it must not block a thread that serves clients.
        let cluster = cluster.clone();
        let _ = spawn_blocking(move || cluster.with_core(|core, now| core.carried_out(id, outcome, now))).await;
    }
}

/// Carries out a command. While too many writes are waiting, it tries again after a short pause.
async fn run(cluster: &Cluster, command: Command) -> Result<Outcome> {
    let (pause, tries) = QUEUE_RETRY;
    for _ in 0..tries {
        match cluster.commit.run(command.clone()).await {
            Err(Error::Limit(_)) => tokio::time::sleep(pause).await,
            outcome => return outcome,
        }
    }
    cluster.commit.run(command).await
}

impl Cluster {
    /// Starts `actions`: requests to other members, and commands that change the registry. Returns one receiver for the
    /// result of each command.
    pub(super) fn execute(self: &Arc<Self>, actions: Vec<Action>) -> Vec<oneshot::Receiver<Result<()>>> {
        let Some((queue, runtime)) = self.driver.get() else { return Vec::new() };
        let mut waiting = Vec::new();
        for action in actions {
            match action {
                Action::Call { id, to, request } => drop(runtime.spawn(call(self.clone(), id, to, request))),
                Action::Run { id, command } => {
                    let (done, receiver) = oneshot::channel();
                    // Sending only fails when the node is shutting down.
                    let _ = queue.send(QueuedCommand { id, command, done });
                    waiting.push(receiver);
                }
            }
        }
        waiting
    }

    /// Sends a request to the peer at `to` and reads the answer. Data about instances don't pass a pause of this node.
    pub(super) async fn exchange(self: &Arc<Self>, to: &str, request: Request) -> Result<Answer, Failure> {
        let has_instances = match request {
            Request::Sync(Sync::Holds { .. }) | Request::Report(_) | Request::Own | Request::Leave(_) => false,
            Request::Sync(_) | Request::Nacos(_) => true,
        };
        // With a status, the failure doesn't count against the peer.
        let outdated = || Err(Failure::Status(503, WAKING.to_owned()));
        let sent = Instant::now();
        if has_instances && self.is_waking() {
            return outdated();
        }
        let answer = self.send(to, request).await;
        if has_instances && self.commit.lookout.is_old(sent) { outdated() } else { answer }
    }

    async fn send(self: &Arc<Self>, to: &str, request: Request) -> Result<Answer, Failure> {
        if !matches!(request, Request::Sync(_)) {
            return self.peers.call(to, &request).await;
        }
        let broken = |error: Error| Failure::Broken(error.message().to_owned());
        let cluster = self.clone();
        // Messages between nacre nodes may be large. They are encoded and decoded on threads for blocking work, so that
        // clients don't have to wait.
        let encode = move || {
            let body = match &request {
                Request::Sync(message) => encoding::encode(cluster.commit.time(), message),
                _ => Ok(Vec::new()),
            };
            body.map(|body| (request, body))
        };
        let encoded = spawn_blocking(encode).await.map_err(super::stopping).flatten();
        let (request, body) = encoded.map_err(broken)?;
        let answer = self.peers.exchange(to, &request, body).await?;
        let cluster = self.clone();
        let decode = move || transit::decode(cluster.commit.time(), &answer);
        spawn_blocking(decode).await.map_err(super::stopping).flatten().map_err(broken)
    }
}

async fn call(cluster: Arc<Cluster>, id: u64, to: Arc<str>, request: Request) {
    let result = cluster.exchange(&to, request).await;
    if let Err(failure) = &result {
        tracing::debug!(to = &*to, %failure, "a call to a member failed");
    }
    // Handling the answer can take long, because it may contain much data to compare. It must not block a thread that
    // serves clients.
    let _ = spawn_blocking(move || cluster.call_ended(id, result)).await;
}
