//! Draws conclusions from when the instances of a service were usable.
//!
//! The past lists of the journal are the evidence. Unlike setbacks, they also cover what has happened while the service
//! was muted, and just before a restart.

use serde::{Deserialize, Serialize};

use super::watch::{LONGEST_MS, SAME_LOSS_MS};
use crate::journal::{Look, Timeline};

/// Stays are read for this many ms back.
pub(super) const WEEK_MS: u64 = 7 * LONGEST_MS;
const HOUR_MS: u64 = 3_600_000;
/// Instances that come within this many ms were started together.
const TOGETHER_MS: u64 = 3_000;
/// The usual number of instances is the median of this many moments.
const SAMPLES: u64 = 60;

/// A time in which one instance was usable, in Unix ms.
#[derive(Debug, Clone, Copy)]
pub(super) struct Stay {
    pub(super) from_ms: u64,
    /// `None` while it lasts.
    pub(super) to_ms: Option<u64>,
    pub(super) is_ephemeral: bool,
}

/// The stays of one service between two times.
#[derive(Debug, Default)]
pub(super) struct Stays {
    pub(super) from_ms: u64,
    pub(super) to_ms: u64,
    /// They are in the order of their beginnings. One that began earlier has the time `from_ms`.
    pub(super) all: Vec<Stay>,
}

/// What a member tells the others about the last week of a service.
#[derive(Debug, Clone, Copy, Default, Serialize, Deserialize)]
pub(super) struct Week {
    /// Whether the service was usable, and not only as a job.
    pub(super) has_served: bool,
    /// When an instance has last become usable, in Unix ms.
    pub(super) came_ms: Option<u64>,
}

/// Says whether crashed instances were the old generation of a blue-green deploy.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Deploy {
    No,
    /// The service may also have grown, and then lost its oldest instances.
    Maybe,
    Yes,
}

impl From<Timeline> for Stays {
    fn from(Timeline { from_ms, to_ms, instances, .. }: Timeline) -> Self {
        let mut all = Vec::new();
        for (place, changes) in instances {
            let mut lasting = None;
            for (at_ms, look) in changes {
                if look.as_ref().is_some_and(Look::is_usable) {
                    lasting.get_or_insert(Stay { from_ms: at_ms, to_ms: None, is_ephemeral: place.ephemeral });
                } else {
                    all.extend(lasting.take().map(|stay| Stay { to_ms: Some(at_ms), ..stay }));
                }
            }
            all.extend(lasting);
        }
        all.sort_by_key(|stay| stay.from_ms);
        Self { from_ms, to_ms, all }
    }
}

impl Stays {
    fn end_ms(&self, stay: &Stay) -> u64 {
        stay.to_ms.unwrap_or(self.to_ms)
    }

    /// The instances of a job are ephemeral, come one at a time, and stay for less than `job_ms`.
    pub(super) fn week(&self, job_ms: u64) -> Week {
        let is_lasting = |stay: &Stay| !stay.is_ephemeral || self.end_ms(stay) >= stay.from_ms + job_ms;
        let has_pair = self.all.iter().zip(self.all.iter().skip(1)).any(|(one, next)| next.from_ms < self.end_ms(one));
        Week {
            has_served: has_pair || self.all.iter().any(is_lasting),
            came_ms: self.all.last().map(|stay| stay.from_ms).filter(|ms| *ms > self.from_ms),
        }
    }

    /// Judges the crashes from `crashed_ms` on. In a deploy, all that remain are newer than all that have ended, and are
    /// at least as many as the service usually had before them. All that come in the first `start_ms` of a service are one
    /// generation.
    pub(super) fn deploy(&self, crashed_ms: u64, start_ms: u64) -> Deploy {
        let remaining = || self.all.iter().filter(|stay| stay.to_ms.is_none());
        let last_old = self.all.iter().rfind(|stay| stay.to_ms.is_some_and(|ms| ms + SAME_LOSS_MS >= crashed_ms));
        let Some(((oldest, last_old), first_new)) = self.all.first().zip(last_old).zip(remaining().next()) else {
            return Deploy::No;
        };
        let came_ms = first_new.from_ms;
        let known_ms = came_ms.saturating_sub(oldest.from_ms);
        let is_short_of = |span_ms: u64| remaining().count() < self.usual(came_ms, span_ms.min(known_ms));
        if known_ms < start_ms
            || !(last_old.from_ms + TOGETHER_MS..crashed_ms).contains(&came_ms)
            || is_short_of(HOUR_MS)
            || is_short_of(LONGEST_MS)
        {
            return Deploy::No;
        }
        // The longer both generations have run together, the more their sum looks like the size of the service.
        match crashed_ms - came_ms {
            together_ms if together_ms <= known_ms.min(HOUR_MS) => Deploy::Yes,
            together_ms if together_ms <= known_ms.clamp(HOUR_MS, LONGEST_MS) => Deploy::Maybe,
            _ => Deploy::No,
        }
    }

    /// Returns the usual number of instances in the `span_ms` before `to_ms`. Times without any don't count.
    fn usual(&self, to_ms: u64, span_ms: u64) -> usize {
        let count_at = |ms| self.all.iter().filter(|stay| (stay.from_ms..self.end_ms(stay)).contains(&ms)).count();
        let mut counts: Vec<_> = (1..=SAMPLES).map(|step| count_at(to_ms - span_ms * step / SAMPLES)).collect();
        counts.retain(|count| *count > 0);
        counts.sort_unstable();
        counts.get(counts.len() / 2).copied().unwrap_or_default()
    }
}
