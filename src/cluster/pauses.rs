//! Notices the pauses of this member, after which it trusts nothing that has waited in its sockets.
//!
//! A peer's message may list an instance that has left since, and its ages of heartbeats lack the pause. So for half a
//! second the member is *waking*: it serves clients, but neither takes nor sends data about instances. Meanwhile, the
//! module `health` dates the clients' waiting signs of life. Then the member compares all its data with every peer.

use std::sync::Arc;
use std::time::{Duration, Instant};

use super::Cluster;
use crate::error::{Error, Result};
use crate::model::age::Vigil;

/// The interval at which a thread notes that the process runs.
pub(crate) const LOOK: Duration = Duration::from_millis(100);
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
}

impl Cluster {
    /// Begins to notice pauses. That takes a thread of its own, so that no amount of work looks like one.
    pub(crate) fn watch_pauses(&self) -> Result<()> {
        let new = || Arc::new(Lookout { began: Instant::now(), vigil: Vigil::default() });
        let lookout = Arc::downgrade(self.lookout.get_or_init(new));
        let run = move || {
            while let Some(lookout) = lookout.upgrade() {
                lookout.vigil.look(lookout.ms(Instant::now()));
                std::thread::sleep(LOOK);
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
