//! Holds one instance and the time of its last heartbeat. The place of an instance in its service is called a slot.
//!
//! Heartbeats are by far the most frequent requests, so they must not take any lock. A heartbeat only changes one
//! atomic number in the slot, the time of the last heartbeat. The node uses the same number when it decides that an
//! instance has been silent for too long. So a heartbeat and such a decision can't miss each other: whichever comes
//! second sees the first.
//!
//! ```text
//! heartbeat, then decision:  the time of the last heartbeat has changed, so the decision fails and the instance stays
//! decision, then heartbeat:  the heartbeat sees the decision. It makes the instance healthy again, or the client has
//!                            to register the instance again.
//! ```

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU32, AtomicU64, Ordering};

use parking_lot::RwLock;

use super::digest;
use crate::model::command::Presumption;
use crate::model::fact::SAME_BEAT_MS;
use crate::model::stored::KeyRef;
use crate::model::{Instance, InstanceKey, ServiceKey};

/// A registered instance, together with the time of its last heartbeat. When a request replaces the content of the
/// instance, the `Slot` stays the same. So the code that watches the heartbeats can keep a reference to it.
pub struct Slot {
    cluster: Arc<str>,
    ip: Box<str>,
    port: i32,
    ephemeral: bool,
    /// Whether the instance has been removed from its service.
    gone: AtomicBool,
    /// Since when the instance has been usable, in Unix seconds. It is 0 for one that is unchanged since its restore,
    /// and has passed no health check.
    usable_s: AtomicU32,
    /// Time of the last heartbeat in ms on the clock for heartbeats (`AwakeClock`). The upper bits hold the flags
    /// [`FADING`], [`REMOVING`], [`LATE`], [`PRESUMED_DEAD`], [`BY_SILENCE`], [`REMOTE`], [`SPARED`], [`UNCONFIRMED`],
    /// [`CLOSED_PORT`] and [`MAINTENANCE`].
    last_beat: AtomicU64,
    /// The digest (hash) of the instance, see [`digest`].
    digest: AtomicU64,
    /// The number of milliseconds without a heartbeat after which the client is late. It follows from the metadata of
    /// the instance. It is stored here because nodes search all instances for late clients every few seconds.
    lateness_ms: AtomicU32,
    /// The version (number of changes) that the service had when the instance was added.
    born: u64,
    /// When the node will next check whether the heartbeats of this instance have stopped, in ms on the clock for
    /// heartbeats (`AwakeClock`). The value is `u64::MAX` if no check is planned.
    armed_ms: AtomicU64,
    instance: RwLock<Arc<Instance>>,
}

/// Bit in `last_beat`: this node has decided that the instance becomes unhealthy, because heartbeats were missing. The
/// next heartbeat clears the bit.
const FADING: u64 = 1 << 62;
/// Bit in `last_beat`: this node has decided to remove the instance, because heartbeats were missing. The bit is never
/// cleared.
const REMOVING: u64 = 1 << 63;
/// Bit in `last_beat`: another node receives the heartbeats of this client and has reported that they are late. The bit
/// is cleared when a heartbeat reaches this node, or when the other node reports that the client is alive again.
const LATE: u64 = 1 << 61;
/// Bit in `last_beat`, see [`Slot::is_presumed_dead`].
const PRESUMED_DEAD: u64 = 1 << 60;
/// Bit in `last_beat`: the cause of [`PRESUMED_DEAD`] is [`Presumption::Silence`].
const BY_SILENCE: u64 = 1 << 59;
/// Bit in `last_beat`, see [`Slot::is_remote`].
const REMOTE: u64 = 1 << 58;
/// Bit in `last_beat`, see [`Slot::is_spared`].
const SPARED: u64 = 1 << 57;
/// Bit in `last_beat`, see [`Slot::is_unconfirmed`]. The next heartbeat clears it.
const UNCONFIRMED: u64 = 1 << 56;
/// Bit in `last_beat`, see [`Slot::has_closed_port`].
const CLOSED_PORT: u64 = 1 << 55;
/// Bit in `last_beat`, see [`Slot::is_under_maintenance`].
const MAINTENANCE: u64 = 1 << 54;
/// Mask of the bits in `last_beat` that hold the time.
const TIME: u64 = MAINTENANCE - 1;

/// Says whether a heartbeat came in time, or after the node had given up waiting for it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Arrival {
    /// The heartbeat came in time.
    InTime,
    /// The heartbeat came after the node had decided to make the instance unhealthy, or had presumed it dead. The
    /// caller has to make the instance healthy again.
    Late,
    /// The heartbeat came after the node had decided to remove the instance. The caller has to answer that the instance
    /// is unknown, so that the client registers it again.
    TooLate,
}

/// Computes after how many milliseconds without a heartbeat a client is late: two fifths of its timeout.
fn lateness_ms(instance: &Instance) -> u32 {
    (instance.beat_timeout_ms() / 5 * 2).try_into().unwrap_or(u32::MAX)
}

/// What a new slot derives from the content of its instance. The health and the version don't matter for it.
#[derive(Clone, Copy)]
pub(super) struct Derived {
    fingerprint: u64,
    lateness_ms: u32,
}

impl Derived {
    pub(super) fn of(instance: &Instance) -> Self {
        Self { fingerprint: digest::fingerprint(instance), lateness_ms: lateness_ms(instance) }
    }
}

impl Slot {
    pub(super) fn new(
        cluster: Arc<str>,
        key: KeyRef<'_>,
        instance: Arc<Instance>,
        derived: Derived,
        now_ms: u64,
        born: u64,
    ) -> Self {
        let address = digest::of_address(&cluster, key.ip, key.port, key.ephemeral);
        // A peer only has an unhealthy instance without any sign of life if it has restored it. That says nothing if the
        // client or an operator has declared it unhealthy.
        let is_dead =
            now_ms == 0 && key.ephemeral && !instance.healthy && instance.may_be_healthy() && !instance.is_marked();
        Self {
            digest: AtomicU64::new(digest::with_fingerprint(address, key.ephemeral, &instance, derived.fingerprint)),
            lateness_ms: AtomicU32::new(derived.lateness_ms),
            cluster,
            ip: key.ip.into(),
            port: key.port,
            ephemeral: key.ephemeral,
            usable_s: AtomicU32::new(0),
            gone: AtomicBool::new(false),
            last_beat: AtomicU64::new(if is_dead { PRESUMED_DEAD } else { now_ms }),
            born,
            armed_ms: AtomicU64::new(u64::MAX),
            instance: RwLock::new(instance),
        }
    }

    /// The version (number of changes) that the service had when the instance was added.
    pub(super) fn born(&self) -> u64 {
        self.born
    }

    /// Notes since when the instance has been usable, in Unix ms. 0 stands for a long time.
    pub(crate) fn set_usable_ms(&self, date_ms: u64) {
        self.usable_s.store(u32::try_from(date_ms / 1_000).unwrap_or(u32::MAX).max(1), Ordering::Relaxed);
    }

    pub(crate) fn usable_ms(&self) -> Option<u64> {
        Some(u64::from(self.usable_s.load(Ordering::Relaxed)) * 1_000).filter(|ms| *ms > 0)
    }

    /// Notes that a health check has passed, so that a restored instance is known to have run.
    pub(crate) fn note_passed_check(&self) {
        self.usable_s.fetch_max(1, Ordering::Relaxed);
    }

    /// The name of the cluster that the instance belongs to.
    pub(crate) fn cluster(&self) -> &Arc<str> {
        &self.cluster
    }

    /// The IP address or host name of the instance.
    pub(crate) fn ip(&self) -> &str {
        &self.ip
    }

    /// The port of the instance. Nacos allows any 32-bit number.
    pub(crate) fn port(&self) -> i32 {
        self.port
    }

    /// Whether the instance is ephemeral. An ephemeral instance is removed when its client sends no more heartbeats.
    pub(crate) fn is_ephemeral(&self) -> bool {
        self.ephemeral
    }

    /// Returns the full key of the instance. The caller passes the key of the service, because it is not stored here.
    pub fn key(&self, service: &ServiceKey) -> InstanceKey {
        InstanceKey {
            service: service.clone(),
            cluster: self.cluster.clone(),
            ip: self.ip.as_ref().into(),
            port: self.port,
            ephemeral: self.ephemeral,
        }
    }

    /// Returns the current content of the instance as it is stored. Clients and operators get `shown` instead.
    pub fn instance(&self) -> Arc<Instance> {
        self.instance.read().clone()
    }

    /// Returns the current content with a maintenance on top, if one covers the instance.
    pub(crate) fn shown(&self) -> Arc<Instance> {
        self.show(self.instance())
    }

    /// Puts the present maintenance of the instance on top of any of its contents.
    #[inline]
    pub(super) fn show(&self, content: Arc<Instance>) -> Arc<Instance> {
        if self.is_under_maintenance() { Arc::new(content.under_maintenance()) } else { content }
    }

    /// Whether a maintenance covers the instance.
    #[inline]
    pub(crate) fn is_under_maintenance(&self) -> bool {
        self.has(MAINTENANCE)
    }

    /// Once the slot is in a service, only that service calls this, because it counts its instances.
    pub(super) fn set_under_maintenance(&self, is_covered: bool) {
        self.set_flag(MAINTENANCE, is_covered);
    }

    /// Whether clients would send requests to the instance.
    pub(crate) fn is_usable(&self) -> bool {
        self.with(Instance::is_usable) && !self.is_under_maintenance()
    }

    /// Passes the current content of the instance to `read`. That is cheaper than [`instance`](Self::instance), which
    /// clones an `Arc`.
    pub fn with<R>(&self, read: impl FnOnce(&Instance) -> R) -> R {
        read(&self.instance.read())
    }

    /// Replaces the content of the instance, and returns the previous content.
    pub(super) fn set(&self, mut instance: Arc<Instance>) -> Arc<Instance> {
        self.digest.store(digest::of_instance(self.address(), self.ephemeral, &instance), Ordering::Relaxed);
        self.lateness_ms.store(lateness_ms(&instance), Ordering::Relaxed);
        let is_healthy = instance.healthy;
        let mut stored = self.instance.write();
        match (Arc::get_mut(&mut stored), Arc::get_mut(&mut instance)) {
            // The instance stays where it is in memory. A mass change would otherwise leave as many holes as it fills.
            (Some(old), Some(new)) => std::mem::swap(old, new),
            _ => std::mem::swap(&mut *stored, &mut instance),
        }
        drop(stored);
        if is_healthy {
            self.end_presumption();
            self.set_closed_port(false);
        }
        instance
    }

    /// Returns the instance as it is shown, unless it is presumed dead, because clients don't get it then.
    pub fn for_clients(&self) -> Option<Arc<Instance>> {
        self.with_for_clients(Arc::clone).map(|content| self.show(content))
    }

    /// Passes the stored content to `read`, unless the instance is presumed dead.
    pub(crate) fn with_for_clients<R>(&self, read: impl FnOnce(&Arc<Instance>) -> R) -> Option<R> {
        // `set` ends the presumption last. Reading it first keeps a returning instance from showing as unhealthy.
        let is_presumed_dead = self.is_presumed_dead();
        let content = self.instance.read();
        if content.healthy || !is_presumed_dead { Some(read(&content)) } else { None }
    }

    /// The hash of the address of the instance. It is equal on all nodes, see `digest::of_address`.
    pub fn address(&self) -> u64 {
        digest::of_address(&self.cluster, &self.ip, self.port, self.ephemeral)
    }

    /// The number of milliseconds without a heartbeat after which the client is late. By default, clients send a
    /// heartbeat every 5 s and are late after 6 s. The metadata of an instance can set another timeout.
    pub fn lateness_ms(&self) -> u64 {
        self.lateness_ms.load(Ordering::Relaxed).into()
    }

    /// The digest (hash) of the instance. The digest of a service is the sum of the digests of its instances.
    pub(crate) fn digest(&self) -> u64 {
        self.digest.load(Ordering::Relaxed)
    }

    /// Notes a heartbeat that the client sent at `now_ms`. This takes no lock.
    #[must_use = "a beat that comes too late must not be acknowledged"]
    pub(crate) fn beat(&self, now_ms: u64) -> Arrival {
        let kept = PRESUMED_DEAD | BY_SILENCE | REMOTE | SPARED | MAINTENANCE;
        let noted = self.update(|before| (before & REMOVING == 0).then_some(now_ms | before & kept));
        match noted {
            Ok(before) if before & (FADING | PRESUMED_DEAD) == 0 => Arrival::InTime,
            Ok(_) => Arrival::Late,
            Err(_) => Arrival::TooLate,
        }
    }

    /// Notes that the client is alive at `now_ms`. This is for signs of life other than heartbeats, for example a
    /// registration. Unlike `beat`, it doesn't tell the caller whether the sign of life came in time.
    pub fn touch(&self, now_ms: u64) {
        let _ = self.beat(now_ms);
    }

    /// Notes that another node received a sign of life from the client at `heard_ms`.
    ///
    /// Nodes tell each other how long ago they heard from a client. The time on the network isn't included, so the same
    /// sign of life looks a little later each time it is passed on. Therefore, a time that is less than a second later
    /// than the known one changes nothing.
    pub fn hear(&self, heard_ms: u64) {
        let is_news = |before: u64| heard_ms >= (before & TIME) + SAME_BEAT_MS;
        let _ = self.update(|before| is_news(before).then_some(heard_ms | before & !TIME));
    }

    /// Marks the client as late, or removes the mark. Another node receives the heartbeats of the client, and has
    /// reported whether they are late.
    pub(super) fn set_late(&self, late: bool) {
        let _ = self.update(|before| Some(if late { before | LATE } else { before & !LATE }));
    }

    /// Whether the client is marked as late. The mark means that another node receives the client's heartbeats and has
    /// reported that they are late. A heartbeat that reaches this node removes the mark.
    pub(super) fn is_late(&self) -> bool {
        self.last_beat.load(Ordering::Relaxed) & LATE != 0
    }

    /// Notes that the instance is about to become unhealthy, because no heartbeat has come since `last_beat_ms`. If one
    /// has come in the meantime, returns `false` and notes nothing. Only the thread that changes the registry calls
    /// this method.
    pub(crate) fn decide_fading(&self, last_beat_ms: u64) -> bool {
        self.decide(last_beat_ms, FADING)
    }

    /// Notes that the instance is about to be removed, because no heartbeat has come since `last_beat_ms`. From now on,
    /// the instance accepts no heartbeats. If one has come in the meantime, returns `false` and notes nothing. Only the
    /// thread that changes the registry calls this method.
    pub(crate) fn decide_removal(&self, last_beat_ms: u64) -> bool {
        self.decide(last_beat_ms, REMOVING)
    }

    /// Whether clients don't get this instance, because its client is probably dead. The committer ends this when the
    /// client is back, because the lists change.
    pub(crate) fn is_presumed_dead(&self) -> bool {
        self.has(PRESUMED_DEAD)
    }

    /// Whether this node has taken the instance from callers, and has had no heartbeat since.
    pub(crate) fn is_given_up(&self) -> bool {
        self.has(FADING | PRESUMED_DEAD)
    }

    /// Returns why the instance is presumed dead, if it is.
    pub(crate) fn presumption(&self) -> Option<Presumption> {
        match self.last_beat.load(Ordering::Relaxed) & (PRESUMED_DEAD | BY_SILENCE) {
            0 => None,
            PRESUMED_DEAD => Some(Presumption::Restored),
            _ => Some(Presumption::Silence),
        }
    }

    /// Presumes the instance dead. Returns `false` and notes nothing if a heartbeat has come since `last_beat_ms`. Only
    /// the committer calls this, and everybody else sends it a command.
    pub(crate) fn presume_dead(&self, last_beat_ms: u64, cause: Presumption) -> bool {
        let flags = if cause == Presumption::Silence { PRESUMED_DEAD | BY_SILENCE } else { PRESUMED_DEAD };
        self.update(|before| (before & TIME == last_beat_ms).then_some(before & !BY_SILENCE | flags)).is_ok()
    }

    pub(crate) fn end_presumption(&self) {
        self.last_beat.fetch_and(!(PRESUMED_DEAD | BY_SILENCE), Ordering::Relaxed);
    }

    /// Whether the client is on another machine, has been heard more than once, and has not ended its connection. The
    /// loss of this node's network would explain its silence then.
    pub(crate) fn is_remote(&self) -> bool {
        self.has(REMOTE)
    }

    /// Returns whether this is a change.
    pub(super) fn set_remote(&self, is_remote: bool) -> bool {
        self.set_flag(REMOTE, is_remote)
    }

    /// Whether an isolation has spared this instance, and nothing has shown since that the network was to blame. It
    /// doesn't count for another isolation then.
    pub(crate) fn is_spared(&self) -> bool {
        self.has(SPARED)
    }

    #[inline]
    pub(crate) fn set_spared(&self, is_spared: bool) {
        self.set_flag(SPARED, is_spared);
    }

    /// Whether a library has registered values since the last heartbeat that may be its client's own, or a deploy tool's.
    #[inline]
    pub(crate) fn is_unconfirmed(&self) -> bool {
        self.has(UNCONFIRMED)
    }

    pub(crate) fn set_unconfirmed(&self) {
        self.set_flag(UNCONFIRMED, true);
    }

    /// Whether the port of this persistent instance has accepted a health check, then refused one, and accepted none since.
    pub(crate) fn has_closed_port(&self) -> bool {
        self.has(CLOSED_PORT)
    }

    pub(crate) fn set_closed_port(&self, is_closed: bool) {
        self.set_flag(CLOSED_PORT, is_closed);
    }

    fn has(&self, flag: u64) -> bool {
        self.last_beat.load(Ordering::Relaxed) & flag != 0
    }

    /// Returns whether this is a change. Otherwise it only reads, so that the cores can share the value.
    fn set_flag(&self, flag: u64, is_set: bool) -> bool {
        self.update(|before| ((before & flag != 0) != is_set).then_some(before ^ flag)).is_ok()
    }

    fn decide(&self, last_beat_ms: u64, decision: u64) -> bool {
        self.update(|before| (before & TIME == last_beat_ms).then_some(before | decision)).is_ok()
    }

    /// Moves the time of the last heartbeat back by `lost_ms`, which is how long this process was paused. The clock for
    /// heartbeats stood still during the pause. Without this correction, the heartbeat would look too recent. The new
    /// time is at least 1, because 0 means that there was no heartbeat.
    pub(super) fn set_back(&self, lost_ms: u64) {
        let earlier = |heard_ms: u64| heard_ms.saturating_sub(lost_ms).max(1);
        let _ = self.update(|before| (before & TIME > 0).then(|| earlier(before & TIME) | before & !TIME));
    }

    /// Changes `last_beat` atomically and returns its previous value as `Ok`. If `change` returns `None`, nothing
    /// changes, and the current value is returned as `Err`.
    fn update(&self, change: impl Fn(u64) -> Option<u64>) -> Result<u64, u64> {
        self.last_beat.try_update(Ordering::Relaxed, Ordering::Relaxed, change)
    }

    /// Time of the last heartbeat, or 0 if there was none since the start.
    pub fn last_beat_ms(&self) -> u64 {
        self.last_beat.load(Ordering::Relaxed) & TIME
    }

    /// Whether the instance has been removed from its service. Code that found the instance earlier may still refer to
    /// it.
    pub fn is_gone(&self) -> bool {
        self.gone.load(Ordering::Relaxed)
    }

    /// Notes that the instance has been removed from its service.
    pub(super) fn retire(&self) {
        self.gone.store(true, Ordering::Relaxed);
    }

    /// When the node will next check whether the heartbeats of this instance have stopped, in ms on the clock for
    /// heartbeats (`AwakeClock`). The result is `u64::MAX` if no check is planned.
    pub(crate) fn armed_ms(&self) -> u64 {
        self.armed_ms.load(Ordering::Relaxed)
    }

    /// Sets when the node will next check whether the heartbeats of this instance have stopped, in ms on the clock for
    /// heartbeats (`AwakeClock`). Only the module `health` calls this method.
    pub(crate) fn arm(&self, deadline_ms: u64) {
        self.armed_ms.store(deadline_ms, Ordering::Relaxed);
    }
}
