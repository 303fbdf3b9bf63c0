//! Finds out which instances are alive.
//!
//! Clients of ephemeral instances send a heartbeat every few seconds. Clients that use gRPC only keep a connection
//! open. For them, the module [`grpc`](crate::grpc) records a heartbeat every few seconds as long as they are
//! connected. A heartbeat only stores the current time in memory, next to its instance. Each instance has a timer,
//! which ends one timeout after the last known heartbeat. If no further heartbeat has arrived by then, this module asks
//! the module `commit` to make the instance unhealthy or to remove it. After a restart, `takeover` makes an instance
//! unhealthy earlier if another application has got its address. `isolation` notices when the node itself has lost
//! its network.
//!
//! Clients of persistent instances send no heartbeats. Instead, the module [`checks`] connects to these instances.
//!
//! All timeouts use the [`AwakeClock`], which this module advances in small steps. The clock stands still while the
//! process is suspended, for example because a laptop is closed. The node can't receive heartbeats during that time, so
//! that time doesn't count for the timeouts.

pub(crate) mod checks;
pub(crate) mod counters;
pub(crate) mod expiry;
pub(crate) mod isolation;
pub(crate) mod sweep;
mod takeover;
pub(crate) mod wheel;

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use parking_lot::Mutex;

use crate::commit::Commit;
use crate::error::{Error, Result};
use crate::model::InstanceKey;
use crate::model::age::PAUSE_MS;
use crate::model::clock::{AwakeClock, TICK_MS};
use crate::model::settings::Switches;
use crate::registry::{Before, Change, Listing, Registry, Service, Slot};
use checks::Checks;
use checks::params::{CheckParams, SharedParams};
use checks::reach::Reach;
use counters::HealthCounters;
use expiry::{Expirations, Expiry};
use sweep::Sweep;
use takeover::Takeovers;

/// The clock for heartbeats advances by at most this many ms at once. If more time has passed, the process was
/// suspended in between. That time must not count, because no heartbeats could arrive.
const MAX_STEP_MS: u64 = 500;
/// This many restored instances get their timers between two steps of the clock.
const RESTORED_AT_ONCE: usize = 10_000;

/// Settings for the expiry of instances and the removal of empty services.
#[derive(Clone)]
pub(crate) struct Options {
    /// Whether an ephemeral instance is removed when its client sends no heartbeats (`nacos.naming.expireInstance`).
    /// Otherwise it only becomes unhealthy.
    pub expire_instance: bool,
    /// Time before the first search for empty services, and time between two searches, in ms. With `None`, empty
    /// services are never removed.
    pub clean_empty: Option<(u64, u64)>,
    /// Returns whether this node owns a service. Each service has one owner in the cluster, and only the owner checks
    /// its persistent instances.
    pub is_owner: IsOwner,
    /// Asks the other nodes whether they have received a heartbeat for an instance. `None` if there are no other nodes.
    pub ask: Option<AskPeers>,
}

/// Says how a node treats clients that it may be unable to hear.
pub(crate) struct Patience {
    /// How long an instance waits for a client that was connected to another member, in ms.
    pub(crate) away_ms: u64,
    /// `None` on a member, or if this is switched off.
    pub(crate) isolation: Option<isolation::Watch>,
}

/// A function that asks the other nodes when they last received a heartbeat for an instance. It doesn't wait for their
/// answers.
pub(crate) type AskPeers = Arc<dyn Fn(InstanceKey) + Send + Sync>;
/// A function that returns whether this node owns a service. Each service has one owner, the node of the cluster that
/// is responsible for it. The function takes the name of the service with its group (`group@@name`).
pub(crate) type IsOwner = Arc<dyn Fn(&str) -> bool + Send + Sync>;

/// New and changed instances that the health threads have not seen yet. Clones share the same list.
///
/// The committer adds instances after each change. Every [`TICK_MS`], the health threads take them out and begin to
/// watch them.
#[derive(Clone, Default)]
pub(crate) struct Inbox(Arc<Mutex<Waiting>>);

#[derive(Default)]
struct Waiting {
    ephemeral: Vec<Placed>,
    persistent: Vec<Placed>,
    /// The instances of both kinds that are new since the start.
    added: Vec<Placed>,
    restored: Option<Arc<Listing>>,
}

/// A service, and the slot in which it keeps one of its instances.
type Placed = (Arc<Service>, Arc<Slot>);

fn ephemeral_of(listing: &Listing) -> impl Iterator<Item = Placed> {
    listing.iter().flat_map(|(service, instances)| {
        instances.iter().filter(|(slot, _)| slot.is_ephemeral()).map(|(slot, _)| (service.clone(), slot.clone()))
    })
}

impl Inbox {
    /// Adds the instances in `changes` whose health has to be watched. Ephemeral instances are added whenever they are
    /// new or changed, because a change can set other timeouts. Persistent instances are only added when they are new.
    pub(crate) fn note(&self, changes: &[Change]) {
        let mut waiting = self.0.lock();
        for change in changes {
            let Change::Put { service, slot, before, .. } = change else { continue };
            if matches!(before, Before::Missing) {
                waiting.added.push((service.clone(), slot.clone()));
            }
            if slot.is_ephemeral() {
                waiting.ephemeral.push((service.clone(), slot.clone()));
            } else if matches!(before, Before::Missing) {
                waiting.persistent.push((service.clone(), slot.clone()));
            }
        }
    }

    /// Adds all restored instances, so that the health threads begin to watch them. Call this once. It may come after
    /// the start of those threads, but before any change.
    pub(crate) fn note_restored(&self, listing: Arc<Listing>) {
        let mut persistent = Vec::new();
        for (service, instances) in listing.iter().filter(|(service, _)| service.has_persistent()) {
            let slots = instances.iter().map(|(slot, _)| slot).filter(|slot| !slot.is_ephemeral());
            persistent.extend(slots.map(|slot| (service.clone(), slot.clone())));
        }
        let mut waiting = self.0.lock();
        waiting.persistent.append(&mut persistent);
        waiting.restored = Some(listing);
    }

    fn take_restored(&self) -> Option<Arc<Listing>> {
        self.0.lock().restored.take()
    }

    fn take_ephemeral(&self) -> Vec<Placed> {
        std::mem::take(&mut self.0.lock().ephemeral)
    }

    fn take_added(&self) -> Vec<Placed> {
        std::mem::take(&mut self.0.lock().added)
    }

    fn take_persistent(&self) -> Vec<Placed> {
        std::mem::take(&mut self.0.lock().persistent)
    }
}

/// Handle for the threads that watch the health of instances.
pub(crate) struct Health {
    stop: Arc<AtomicBool>,
    counters: Arc<HealthCounters>,
    thread: JoinHandle<()>,
    checks: Checks,
}

impl Health {
    /// Starts the threads that watch the health of instances. They learn of the restored ones through `inbox`.
    /// Only those that `reach` allows are checked, `in_flight` at a time.
    ///
    /// # Errors
    /// [`Error::Setup`] if a thread can't be started.
    pub(crate) fn start(
        (reach, in_flight): (Reach, usize),
        Patience { away_ms, isolation }: Patience,
        registry: Arc<Registry>,
        commit: Commit,
        clock: AwakeClock,
        inbox: Inbox,
        options: Options,
    ) -> Result<Self> {
        let check_params = SharedParams::default();
        let counters = Arc::<HealthCounters>::default();
        let (counted, is_owner) = (counters.clone(), options.is_owner.clone());
        let shared = registry.clone();
        let is_cut_off =
            move |now_ms| shared.hearing().cut_since_ms(now_ms).is_some_and(|since_ms| now_ms <= since_ms + away_ms);
        let checks = Checks::start(
            (reach, in_flight),
            commit.clone(),
            clock.clone(),
            inbox.clone(),
            check_params.clone(),
            counted,
            (is_owner, Box::new(is_cut_off)),
        )?;
        let stop = Arc::new(AtomicBool::new(false));
        let mut health_loop = HealthLoop {
            last: Instant::now(),
            takeovers: Takeovers::default(),
            isolation,
            expiry: Expiry::new(
                clock.now_ms(),
                options.expire_instance,
                options.ask.as_ref().map(|_| commit.time().node()),
            )
            .waiting(away_ms),
            sweep: options.clean_empty.map(|(delay, period)| Sweep::new(clock.now_ms(), delay, period)),
            registry,
            commit,
            clock,
            inbox,
            is_owner: options.is_owner,
            ask: options.ask,
            switches: Arc::default(),
            check_params,
            counters: counters.clone(),
        };
        let stopping = stop.clone();
        let thread = std::thread::Builder::new().name("health".into()).spawn(move || health_loop.run(&stopping));
        let thread = thread.map_err(|e| Error::Setup(format!("can't start the thread for health: {e}")))?;
        Ok(Self { stop, counters, thread, checks })
    }

    /// Returns the counters for the metrics.
    pub(crate) fn counters(&self) -> Arc<HealthCounters> {
        self.counters.clone()
    }

    /// Stops the threads that watch the health of instances, and waits until they have ended.
    pub(crate) fn stop(self) {
        self.checks.stop();
        self.stop.store(true, Ordering::Relaxed);
        if self.thread.join().is_err() {
            tracing::error!("the thread for the health of instances has panicked");
        }
    }
}

struct HealthLoop {
    registry: Arc<Registry>,
    commit: Commit,
    clock: AwakeClock,
    /// The moment up to which `clock` has been advanced.
    last: Instant,
    inbox: Inbox,
    expiry: Expiry,
    takeovers: Takeovers,
    isolation: Option<isolation::Watch>,
    sweep: Option<Sweep>,
    is_owner: IsOwner,
    ask: Option<AskPeers>,
    /// The switches as this thread last saw them. Every 50 ms, the thread compares them with the current ones to notice
    /// a change.
    switches: Arc<Switches>,
    check_params: SharedParams,
    counters: Arc<HealthCounters>,
}

impl HealthLoop {
    fn run(&mut self, stop: &AtomicBool) {
        while !stop.load(Ordering::Relaxed) {
            std::thread::sleep(Duration::from_millis(TICK_MS));
            self.keep_time();
            self.tick();
        }
    }

    fn keep_time(&mut self) {
        let lookout = &self.commit.lookout;
        let has_member_paused = self.last.elapsed() > Duration::from_millis(PAUSE_MS) && lookout.is_old(self.last);
        if has_member_paused {
            // Heartbeats and closed connections have waited in the sockets. They are read before the pause is
            // accounted for, so they date from its beginning, and can't undo an expiry on the peers.
            self.registry.hearing().begin_waking();
            while lookout.has_backlog() {
                std::thread::sleep(Duration::from_millis(TICK_MS));
            }
        }
        let elapsed_ms = self.last.elapsed().as_millis() as u64;
        self.advance(elapsed_ms);
        if has_member_paused {
            self.registry.hearing().end_waking(self.clock.now_ms());
        }
        // `elapsed_ms` is rounded down to whole milliseconds. So don't set `last` to now, because the
        // `AwakeClock` would then lose a fraction of a millisecond each time.
        self.last += Duration::from_millis(elapsed_ms);
    }

    /// Begins to watch the restored ephemeral instances. The clock goes on meanwhile, so that no timeout grows by the
    /// time that this takes.
    fn watch_restored(&mut self, listing: &Listing) {
        let mut takeovers = Takeovers::new(self.ask.clone());
        for (number, (service, slot)) in ephemeral_of(listing).enumerate() {
            if number % RESTORED_AT_ONCE == 0 {
                self.keep_time();
            }
            takeovers.add_restored((service.clone(), slot.clone()));
            self.expiry.watch(&self.registry, service, slot, self.clock.now_ms());
        }
        self.takeovers = takeovers.begin(self.clock.now_ms());
        self.keep_time();
    }

    fn advance(&self, elapsed_ms: u64) {
        let step = elapsed_ms.min(MAX_STEP_MS);
        let lost = elapsed_ms - step;
        if lost > 0 {
            self.counters.add_pause(lost);
            tracing::warn!(lost_ms = lost, "the process was paused; instances don't expire because of this time");
            self.registry.resume(lost, self.clock.now_ms().saturating_add(step));
        }
        self.clock.advance(step);
    }

    fn reload_switches(&mut self) {
        let switches = self.registry.settings().switches();
        if !Arc::ptr_eq(&switches, &self.switches) {
            self.check_params.set(CheckParams::from(&*switches));
            self.switches = switches;
        }
    }

    fn tick(&mut self) {
        // These are taken first, so that the restored instances are known if there is any.
        let added = self.inbox.take_added();
        if let Some(listing) = self.inbox.take_restored() {
            self.watch_restored(&listing);
        }
        let now_ms = self.clock.now_ms();
        for (service, slot) in self.inbox.take_ephemeral() {
            self.expiry.watch(&self.registry, service, slot, now_ms);
        }
        self.reload_switches();
        let enabled = self.switches.health_check_enabled;
        if enabled {
            added.iter().for_each(|(service, slot)| self.registry.hearing().newcomers.note(service, slot));
            added.into_iter().for_each(|added| self.takeovers.note(&self.registry, added, now_ms));
        }
        self.takeovers.tick(&self.registry, now_ms, |command| enabled && self.commit.post(command).is_ok());
        self.isolation.iter_mut().for_each(|watch| watch.tick(&self.registry, now_ms));
        let Expirations { commands, silent } = self.expiry.tick(&self.registry, now_ms, enabled, &*self.is_owner);
        if let Some(ask) = &self.ask {
            silent.into_iter().for_each(|key| ask(key));
        }
        for command in commands {
            // If the queue is full, drop the command. The timer will check this instance again later.
            if self.commit.post(command).is_err() {
                tracing::debug!("the commit queue is full; trying again later to change the health of an instance");
            }
        }
        if let Some(sweep) = &mut self.sweep {
            for command in sweep.tick(now_ms, &self.registry, &*self.is_owner) {
                if self.commit.post(command).is_err() {
                    tracing::debug!("the commit queue is full; trying again later to remove an empty service");
                }
            }
        }
    }
}
