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
use crate::commit::lookout::Lookout;
use crate::error::{Error, Result};
use crate::model::age::PAUSE_MS;

/// The interval at which a thread notes that the process runs.
pub(crate) const LOOK: Duration = Duration::from_millis(100);
/// A member whose threads never rest takes changes again after this time.
const LONGEST_BACKLOG: Duration = Duration::from_secs(5);
pub(super) const WAKING: &str = "this member was paused, so the message may be outdated";

/// Blocks after a pause until new requests count as fresh. That takes longer while the `runtime` is busy.
fn outlast_backlog(lookout: &Lookout, runtime: &RuntimeMetrics) {
    let woken = Instant::now();
    // The counter of a thread grows when it begins and ends a rest, so it is odd during one.
    let rests = || Vec::from_iter((0..runtime.num_workers()).map(|one| runtime.worker_park_unpark_count(one)));
    loop {
        let before = rests();
        std::thread::sleep(LOOK);
        lookout.look();
        if !lookout.has_backlog() {
            return;
        }
        let is_busy = before.into_iter().zip(rests()).any(|(then, now)| then == now && now.is_multiple_of(2));
        if is_busy && woken.elapsed() < LONGEST_BACKLOG {
            lookout.expect_backlog(3 * LOOK);
        }
    }
}

impl Cluster {
    /// Begins to notice pauses. That takes a thread of its own, so that no amount of work looks like one. Call this
    /// on the runtime that serves connections.
    pub(crate) fn watch_pauses(&self) -> Result<()> {
        let lookout = Arc::downgrade(&self.commit.lookout);
        let runtime = Handle::current().metrics();
        let run = move || {
            while let Some(lookout) = lookout.upgrade() {
                let before_ms = lookout.look();
                std::thread::sleep(LOOK);
                if lookout.look() > before_ms + PAUSE_MS {
                    outlast_backlog(&lookout, &runtime);
                }
            }
        };
        let thread = std::thread::Builder::new().name("pauses".into()).spawn(run);
        thread.map(drop).map_err(|error| Error::Setup(format!("can't start the thread that notices pauses: {error}")))
    }

    pub(super) fn is_waking(&self) -> bool {
        self.commit.lookout.has_backlog() || self.registry.hearing().is_waking()
    }
}
