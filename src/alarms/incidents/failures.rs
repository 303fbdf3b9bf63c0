//! Counts the recent failures of one service, each once, whichever members have seen it.

use serde::{Deserialize, Serialize};

use super::watch::SAME_LOSS_MS;
use crate::model::journal::{Crash, Why};

/// Failures of different instances within this many ms are one moment, because their beats come that far apart.
const MOMENT_MS: u64 = 5_000;
/// A process needs at least this many ms to come back and die again.
const AGAIN_MS: u64 = 1_000;
/// This many moments make a service unstable.
const MOMENTS: usize = 3;
/// The latest this many failures are kept.
pub(super) const MAX_FAILURES: usize = MOMENTS * Crash::MAX_AT_ONCE;

/// Failures in the order of their times, each with whether this member has only heard of it from another.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub(super) struct Failures(Vec<(Crash, bool)>);

/// Every member notices a silence at its own time. A death is found by one, and reaches the others at once.
fn is_same(one: &Crash, other: &Crash) -> bool {
    let span_ms = if [one.cause, other.cause] == [Why::Death; 2] { AGAIN_MS } else { SAME_LOSS_MS };
    one.instance == other.instance && one.at_ms.abs_diff(other.at_ms) < span_ms
}

impl Failures {
    pub(super) fn iter(&self) -> impl ExactSizeIterator<Item = &Crash> {
        self.0.iter().map(|(failure, _)| failure)
    }

    pub(super) fn times_mut(&mut self) -> impl Iterator<Item = &mut u64> {
        self.0.iter_mut().map(|(failure, _)| &mut failure.at_ms)
    }

    pub(super) fn keep_recent(&mut self, now_ms: u64, span_ms: u64) {
        self.0.retain(|(failure, _)| now_ms.abs_diff(failure.at_ms) < span_ms);
    }

    /// Returns the recent failures that only the `other` member knows.
    pub(super) fn news_of(&self, other: &Self, now_ms: u64, span_ms: u64) -> Vec<Crash> {
        let recent = other.iter().filter(|failure| now_ms.abs_diff(failure.at_ms) < span_ms);
        recent.filter(|failure| !self.iter().any(|known| is_same(known, failure))).cloned().collect()
    }

    /// Returns `false` if the failure is beyond the limits, or if this member had heard of it before it saw it.
    pub(super) fn add(&mut self, failure: &Crash, is_hearsay: bool) -> bool {
        let heard = self.0.iter_mut().find(|(known, was_hearsay)| *was_hearsay && is_same(known, failure));
        if let Some((_, was_hearsay)) = heard.filter(|_| !is_hearsay) {
            *was_hearsay = false;
            return false;
        }
        let at_once = self.iter().filter(|known| known.at_ms.abs_diff(failure.at_ms) < MOMENT_MS).count();
        let index = self.0.partition_point(|(known, _)| known.at_ms <= failure.at_ms);
        let is_full = self.0.len() >= MAX_FAILURES;
        if at_once >= Crash::MAX_AT_ONCE || (is_full && index == 0) {
            return false;
        }
        self.0.insert(index, (failure.clone(), is_hearsay));
        if is_full {
            self.0.remove(0);
        }
        true
    }

    /// Returns the first failure, if there are enough moments to make the service unstable.
    pub(super) fn start_of_loop(&self) -> Option<&Crash> {
        let dated = || self.iter().filter(|failure| !failure.is_belated);
        let mut count = 0;
        let mut moment = Vec::<&Crash>::new();
        for failure in dated() {
            let is_later = moment.first().is_none_or(|first| failure.at_ms >= first.at_ms + MOMENT_MS);
            // One process can be in several clusters of a service, and these instances end within a second.
            let is_again =
                moment.iter().any(|one| one.instance == failure.instance && failure.at_ms >= one.at_ms + AGAIN_MS);
            if is_later || is_again {
                count += 1;
                moment.clear();
            }
            moment.push(failure);
        }
        dated().next().filter(|_| count >= MOMENTS)
    }
}
