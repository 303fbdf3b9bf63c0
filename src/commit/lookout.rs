//! Tells all parts of a member what may have waited through a pause of its process.

use std::sync::OnceLock;
use std::time::{Duration, Instant};

use crate::model::age::Vigil;

/// A [`Vigil`] on the monotonic clock. Nothing counts as old before the first look, and a single node never looks.
#[derive(Debug, Default)]
pub(crate) struct Lookout {
    began: OnceLock<Instant>,
    vigil: Vigil,
}

impl Lookout {
    fn ms(&self, at: Instant) -> u64 {
        self.began.get().map_or(0, |began| at.saturating_duration_since(*began).as_millis() as u64)
    }

    /// Notes that the process runs, and returns the time of the look.
    pub(crate) fn look(&self) -> u64 {
        self.began.get_or_init(Instant::now);
        let now_ms = self.ms(Instant::now());
        self.vigil.look(now_ms);
        now_ms
    }

    /// Lets all that is read within `time` from now count as old.
    pub(crate) fn expect_backlog(&self, time: Duration) {
        self.vigil.prolong(self.ms(Instant::now() + time));
    }

    /// Whether something that was read or asked for at `since` may have waited through a pause.
    pub(crate) fn is_old(&self, since: Instant) -> bool {
        self.began.get().is_some() && self.ms(since) < self.vigil.fresh_from_ms(self.ms(Instant::now()))
    }

    /// Whether requests that have waited through a pause may still be unread.
    pub(crate) fn has_backlog(&self) -> bool {
        self.is_old(Instant::now())
    }
}
