//! Sends the UDP datagrams about changed services to the subscribers, and receives the acknowledgements.
//!
//! This happens in a thread of its own. The thread sleeps until a service changes, an acknowledgement arrives, the
//! socket can send again, or 50 ms have passed. Then it builds the datagrams for the subscribers of all changed
//! services and queues them. It sends as many as the socket accepts, and never waits for a subscriber.

use std::collections::{HashMap, VecDeque};
use std::io::ErrorKind;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use bytes::Bytes;
use jiff::tz::TimeZone;
use tokio::sync::Notify;
use tokio::time::sleep_until;

use super::packet::Content;
use super::socket::PushSocket;
use super::state::numbering_ms;
use super::{Gate, Push, costs, life_ms, list};
use crate::commit::Commit;
use crate::error::{Error, Result};
use crate::model::ServiceKey;
use crate::model::command::Command;
use crate::model::fault::{Delayed, Fault, Faults};
use crate::os::clock::wall_now_ms;
use crate::registry::{ListForm, ListKey, Registry};
use crate::wire::list::unknown_service;
use crate::wire::push as shape;

/// Interval of the regular work: sending changes that had to wait, repeating datagrams that were not acknowledged, and
/// removing expired subscriptions.
const TICK: Duration = Duration::from_millis(50);
/// Replaces [`TICK`] while there is no subscription.
const IDLE_TICK: Duration = Duration::from_secs(1);
/// Maximum number of datagrams that this node sends before it reads the acknowledgements that have arrived. Otherwise
/// too many of them would pile up in the socket.
const BURST: usize = 64;
/// New and ended subscriptions are stored by the committer, the thread that writes to disk. One command for the
/// committer contains at most this number of them.
const MAX_CHANGES: usize = 512;
/// Every 50 ms, at most this number of commands with subscriptions are sent to the committer, the thread that writes to
/// disk. So a flood of new subscriptions can't fill its queue.
const MAX_COMMANDS: usize = 4;
/// Maximum size of an acknowledgement, in bytes.
const MAX_ACK_BYTES: usize = 64 << 10;
/// A fault keeps back at most this number of datagrams. Older ones are lost.
const MAX_DELAYED: usize = 1024;

/// A handle for the running thread that sends datagrams to subscribers.
pub(crate) struct Sender {
    stop: Arc<Notify>,
    thread: JoinHandle<()>,
}

impl Sender {
    /// Starts the thread that notifies subscribers of the changes in `push`. The thread also passes new and ended
    /// subscriptions to `commit`, which writes them to disk. The datagrams are sent from the local address `bind`. With
    /// `None`, the operating system chooses the address. A subscription ends when `gate` refuses a datagram for it, and
    /// the datagrams obey `faults`.
    pub(crate) fn start(
        push: Push,
        registry: Arc<Registry>,
        commit: Commit,
        bind: Option<IpAddr>,
        gate: Gate,
        faults: Arc<Faults>,
    ) -> Result<Self> {
        let failed = |what: &str, error: &dyn std::fmt::Display| {
            Error::Setup(format!("can't create the {what} for push: {error}"))
        };
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
        let runtime = runtime.map_err(|e| failed("runtime", &e))?;
        let guard = runtime.enter();
        let socket = PushSocket::bind(bind).map_err(|e| failed("socket", &e))?;
        drop(guard);
        let stop = Arc::new(Notify::new());
        let stopping = stop.clone();
        let (queue, buffer, begun) = (VecDeque::new(), vec![0; MAX_ACK_BYTES], Instant::now());
        let (voidings, delayed) = (registry.subscriptions().voidings(), Delayed::default());
        let mut worker =
            Worker { push, registry, commit, gate, voidings, socket, queue, buffer, begun, faults, delayed };
        let run = move || runtime.block_on(worker.run(&stopping));
        let thread = std::thread::Builder::new().name("push".into()).spawn(run);
        Ok(Self { stop, thread: thread.map_err(|e| failed("thread", &e))? })
    }

    /// Stops the thread that sends datagrams to subscribers, and waits until it has ended.
    pub(crate) fn stop(self) {
        self.stop.notify_one();
        if self.thread.join().is_err() {
            tracing::error!("the push thread had panicked");
        }
    }
}

/// The data of the thread that sends datagrams to subscribers.
struct Worker {
    push: Push,
    registry: Arc<Registry>,
    commit: Commit,
    gate: Gate,
    /// How often the stored subscriptions had been voided at the latest review.
    voidings: u64,
    socket: PushSocket,
    /// The datagrams that have to be sent, the oldest first, each with its destination and its number. When new
    /// datagrams are added, outdated ones are removed. So the queue holds at most one datagram for each subscription.
    queue: VecDeque<(SocketAddr, i64, Bytes)>,
    buffer: Vec<u8>,
    /// The time at which the thread was started. [`elapsed_ms`](Self::elapsed_ms) counts from here, to measure how long
    /// subscribers take to acknowledge datagrams. The `AwakeClock` is too coarse for this, and the wall clock may jump.
    begun: Instant,
    faults: Arc<Faults>,
    /// The datagrams that a fault keeps back, with their destinations.
    delayed: Delayed<(SocketAddr, Bytes)>,
}

impl Worker {
    async fn run(&mut self, stop: &Notify) {
        let push = self.push.clone();
        self.tick();
        let mut ticked = tokio::time::Instant::now();
        loop {
            let due = ticked + if push.subscription_count() == 0 { IDLE_TICK } else { TICK };
            tokio::select! {
                            () = stop.notified() => {
             self.review();
             return self.store_subscriptions(usize::MAX);
            }
                            () = push.service_changed() => {}
                            _ = self.socket.readable() => {}
                            _ = self.socket.writable(), if !self.queue.is_empty() => {}
                            () = sleep_until(due) => {
                                self.tick();
                                ticked = tokio::time::Instant::now();
                            }
                        }
            self.receive();
            for service in push.take_changed() {
                self.push_service(&service);
            }
            self.flush();
        }
    }

    /// Does the regular work every 50 ms: sends changes that had to wait, repeats datagrams that were not acknowledged,
    /// removes expired subscriptions, and stores new ones.
    fn tick(&mut self) {
        let life_ms = life_ms(&self.registry.settings().switches());
        let (now_ms, wall_ms) = (self.push.now_ms(), wall_now_ms());
        let today = costs::date(wall_ms, &TimeZone::system());
        self.push.streams().deliveries.tick(wall_ms, today);
        let (due, resend) = {
            let mut state = self.push.state();
            state.tick(wall_ms, today);
            state.sweep(now_ms, life_ms);
            self.push.update_count(&state);
            (state.due(now_ms), state.overdue(now_ms))
        };
        self.queue.extend(resend);
        for service in due {
            self.push_service(&service);
        }
        self.review();
        self.store_subscriptions(MAX_COMMANDS);
    }

    /// After a change of rights or settings, ends the subscriptions that are no longer allowed, and stores the others again.
    fn review(&mut self) {
        let voidings = self.registry.subscriptions().voidings();
        let is_void = std::mem::replace(&mut self.voidings, voidings) != voidings;
        if self.push.0.needs_review.swap(false, Ordering::SeqCst) || is_void {
            let services = self.push.state().subscriptions.counts();
            services.iter().for_each(|(service, _)| self.end_forbidden(service));
        }
        if is_void {
            self.push.state().subscriptions.store_again();
        }
    }

    fn end_forbidden(&self, service: &ServiceKey) {
        let forbidden = self.push.state().end_forbidden(service, &self.gate);
        for to in forbidden {
            let (namespace, service) = (&*service.namespace, &*service.name);
            let why = "it lacks a login or a right, or its machine is refused";
            tracing::info!(%to, namespace, service, "a subscription has ended, because {why}");
        }
    }

    /// Passes new and ended subscriptions to the committer, the thread that writes to disk. They are sent in groups of
    /// up to 512, and `commands` is the maximum number of groups. The rest waits for the next call. If the committer's
    /// queue is full, all of them wait.
    fn store_subscriptions(&self, commands: usize) {
        let post = |changes| self.commit.post(Command::Subscriptions(changes)).is_ok();
        for _ in 0..commands {
            let more = self.push.state().hand_over(MAX_CHANGES, post);
            if !more {
                break;
            }
        }
    }

    /// Returns the time since the thread started, in ms. The clock is monotonic: it never jumps.
    fn elapsed_ms(&self) -> u64 {
        u64::try_from(self.begun.elapsed().as_millis()).unwrap_or(u64::MAX)
    }

    /// Builds datagrams with the current instances of a service, and queues them for all subscribers of the service.
    /// Subscribers that sent the same parameters usually share one datagram, which is built only once.
    fn push_service(&mut self, service: &ServiceKey) {
        let switches = self.registry.settings().switches();
        let (now_ms, floor_ms) = (self.push.now_ms(), self.registry.ref_floor_ms());
        let numbering_ms = numbering_ms(wall_now_ms(), floor_ms);
        let list_ms = list::now_ms(&self.registry, &self.commit);
        self.end_forbidden(service);
        let targets = self.push.state().begin(service, now_ms, life_ms(&switches), numbering_ms);
        let mut contents: HashMap<(Arc<str>, bool), Option<Content>> = HashMap::new();
        let mut built: HashMap<(Arc<str>, bool, i64), Option<Bytes>> = HashMap::new();
        let mut ready = Vec::with_capacity(targets.len());
        for target in targets {
            let (clusters, grouped_names) = (target.key.clusters.clone(), target.grouped_names);
            let bytes = built.entry((clusters.clone(), grouped_names, target.number)).or_insert_with(|| {
                let content = contents.entry((clusters, grouped_names)).or_insert_with(|| {
                    let cache_ms = u64::try_from(switches.default_push_cache_millis).unwrap_or_default();
                    let clusters = &*target.key.clusters;
                    let form = ListForm::of_http(grouped_names);
                    let key = ListKey { form, healthy_only: false, cache_ms, clusters };
                    Content::new(&self.list(service, &key, list_ms).ok()?)
                });
                content.as_mut().and_then(|content| content.datagram(target.number))
            });
            ready.push((bytes.clone(), target));
        }
        let ready_ms = self.elapsed_ms();
        let mut state = self.push.state();
        self.queue.retain(|(to, number, _)| state.is_awaited(*to, *number));
        for (bytes, target) in ready {
            state.sent(service, &target, bytes.clone(), now_ms, ready_ms);
            self.queue.extend(bytes.map(|bytes| (target.key.to, target.number, bytes)));
        }
    }

    /// Returns the list of instances of a service. If the service doesn't exist, the list is empty.
    fn list(&self, key: &ServiceKey, list_key: &ListKey<'_>, now_ms: u64) -> Result<Bytes> {
        match self.registry.find_service(key) {
            Some(service) => Ok(list::dated(&service, list_key, now_ms)?.joined()),
            None => Ok(unknown_service(&key.name, list_key.clusters, list_key.cache_ms).into()),
        }
    }

    /// Sends queued datagrams until the queue is empty or the socket accepts no more.
    fn flush(&mut self) {
        self.obey_fault();
        while !self.queue.is_empty() {
            let burst = self.queue.len().min(BURST);
            {
                let state = self.push.state();
                let next: Vec<_> = self.queue.drain(..burst).collect();
                let wanted = next.into_iter().filter(|(to, number, _)| state.is_awaited(*to, *number));
                for one in wanted.rev() {
                    self.queue.push_front(one);
                }
            }
            for _ in 0..burst {
                let Some((to, number, bytes)) = self.queue.front() else { break };
                match self.socket.try_send(bytes, *to) {
                    Err(error) if error.kind() == ErrorKind::WouldBlock => return self.receive(),
                    // Treat the datagram as lost. Without an acknowledgement, it is sent a second time later.
                    Err(error) => tracing::debug!(%to, number, %error, "a push could not be sent"),
                    Ok(()) => tracing::debug!(%to, number, bytes = bytes.len(), "pushed"),
                }
                self.queue.pop_front();
            }
            self.receive();
        }
    }

    /// Takes the queued datagrams away while there is a fault, and sends those whose time has come.
    fn obey_fault(&mut self) {
        let (fault, now) = (self.faults.now(), self.begun.elapsed());
        if fault != Fault::None {
            self.queue.drain(..).for_each(|(to, _, bytes)| self.delayed.push((to, bytes), now));
        }
        let max_delayed = if fault == Fault::Cut { 0 } else { MAX_DELAYED };
        while self.delayed.len() > max_delayed {
            self.delayed.pop();
        }
        while self.delayed.due(fault).is_some_and(|due| due <= now)
            && let Some((to, bytes)) = self.delayed.pop()
        {
            if let Err(error) = self.socket.try_send(&bytes, to) {
                tracing::debug!(%to, %error, "a delayed push could not be sent");
            }
        }
    }

    /// Reads the acknowledgements that have arrived. Other datagrams are ignored.
    fn receive(&mut self) {
        for _ in 0..BURST * 4 {
            match self.socket.try_receive(&mut self.buffer) {
                Ok((length, from)) => {
                    let number = self.buffer.get(..length).and_then(shape::acknowledged);
                    if let Some(number) = number {
                        tracing::debug!(%from, number, "a push was acknowledged");
                        let (now_ms, at_ms) = (self.push.now_ms(), self.elapsed_ms());
                        let mut state = self.push.state();
                        state.renew(from, number, now_ms);
                        state.acknowledged(from, number, at_ms);
                    }
                }
                Err(error) if error.kind() == ErrorKind::WouldBlock => return,
                // The operating system reports at this point that a client refused an earlier datagram.
                Err(error) => tracing::debug!(%error, "the destination of an earlier push refused it"),
            }
        }
    }
}
