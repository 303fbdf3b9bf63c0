//! Notices the pauses of this member, after which it trusts nothing that has waited in its sockets.
//!
//! A peer's message may list an instance that has left since, and its ages of heartbeats lack the pause. So for half a
//! second the member is *waking*: it serves clients, but neither takes nor sends data about instances. Meanwhile, the
//! module `health` dates the waiting heartbeats back to the beginning of the pause. Then the member compares all its
//! data with every peer.
//!
//! A long pause or a busy machine can leave more than half a second of work. So the member stays waking until each
//! thread that serves connections has run out of work, but for at most five seconds.

use std::sync::Arc;
use std::time::{Duration, Instant};

use tokio::runtime::{Handle, RuntimeMetrics};

use super::Cluster;
use crate::error::{Error, Result};
use crate::model::age::{PAUSE_MS, Vigil};
use crate::registry::Registry;

/// The interval at which a thread notes that the process runs.
pub(crate) const LOOK: Duration = Duration::from_millis(100);
/// A member whose threads never rest takes changes again after this time.
const LONGEST_BACKLOG: Duration = Duration::from_secs(5);
pub(super) const WAKING: &str = "this member was paused, so the message may be outdated";

/// A [`Vigil`] with its clock.
pub(super) struct Lookout {
    began: Instant,
    vigil: Vigil,
}

impl Lookout {
    fn ms(&self, at: Instant) -> u64 {
        at.saturating_duration_since(self.began).as_millis() as u64
    }

    /// Notes that the process runs, and returns the time of the look.
    fn look(&self) -> u64 {
        let now_ms = self.ms(Instant::now());
        self.vigil.look(now_ms);
        now_ms
    }

    /// Blocks after a pause until new requests count as fresh. That takes longer while the `runtime` is busy.
    fn outlast_backlog(&self, runtime: &RuntimeMetrics, registry: &Registry) {
        let woken = Instant::now();
        // The counter of a thread grows when it begins and ends a rest, so it is odd during one.
        let rests = || Vec::from_iter((0..runtime.num_workers()).map(|one| runtime.worker_park_unpark_count(one)));
        registry.hearing().set_backlog(true);
        loop {
            let before = rests();
            std::thread::sleep(LOOK);
            let now_ms = self.look();
            if now_ms >= self.vigil.fresh_from_ms(now_ms) {
                break;
            }
            let is_busy = before.into_iter().zip(rests()).any(|(then, now)| then == now && now.is_multiple_of(2));
            if is_busy && woken.elapsed() < LONGEST_BACKLOG {
                self.vigil.prolong(self.ms(Instant::now() + 3 * LOOK));
            }
        }
        registry.hearing().set_backlog(false);
    }
}

impl Cluster {
    /// Begins to notice pauses. That takes a thread of its own, so that no amount of work looks like one. Call this
    /// on the runtime that serves connections.
    pub(crate) fn watch_pauses(&self) -> Result<()> {
        let new = || Arc::new(Lookout { began: Instant::now(), vigil: Vigil::default() });
        let lookout = Arc::downgrade(self.lookout.get_or_init(new));
        let runtime = Handle::current().metrics();
        let registry = Arc::downgrade(&self.registry);
        let run = move || {
            while let Some(lookout) = lookout.upgrade() {
                let before_ms = lookout.look();
                std::thread::sleep(LOOK);
                if lookout.look() > before_ms + PAUSE_MS
                    && let Some(registry) = registry.upgrade()
                {
                    lookout.outlast_backlog(&runtime, &registry);
                }
            }
        };
        let thread = std::thread::Builder::new().name("pauses".into()).spawn(run);
        thread.map(drop).map_err(|error| Error::Setup(format!("can't start the thread that notices pauses: {error}")))
    }

    /// Treats a hang like a pause that ends now.
    pub(crate) fn end_hang(&self) {
        if let Some(lookout) = self.lookout.get() {
            lookout.vigil.resume(lookout.ms(Instant::now()));
        }
    }

    /// Whether something that was read or asked for at `since` may have waited through a pause.
    pub(crate) fn is_old(&self, since: Instant) -> bool {
        let Some(lookout) = self.lookout.get() else { return false };
        lookout.ms(since) < lookout.vigil.fresh_from_ms(lookout.ms(Instant::now()))
    }

    pub(super) fn is_waking(&self) -> bool {
        self.is_old(Instant::now()) || self.registry.hearing().is_waking()
    }
}
