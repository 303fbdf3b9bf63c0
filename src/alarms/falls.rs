//! Decides whether something fails again and again: a service, or the node itself.
//!
//! It keeps one mark for each recent fall, whichever members have seen it. Falls that are not harmless make their subject
//! *unstable* if they come at three moments within `unstable_ms`.

use serde::{Deserialize, Serialize};

use crate::model::journal::Why;
use crate::model::swing::Fall;

/// Two members have seen the same fall if their times differ by no more than this many ms.
pub(super) const SAME_FALL_MS: u64 = 10_000;
/// Falls of different instances within this many ms are one moment, because their beats come that far apart.
const MOMENT_MS: u64 = 5_000;
/// A process needs at least this many ms to come back and die again.
const AGAIN_MS: u64 = 1_000;
/// Falls at this many moments make their subject unstable.
pub(super) const MOMENTS: usize = 3;

/// The recent falls of one subject, and what follows from them. Times are Unix ms.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub(super) struct Falls {
    /// They are in the order of their times, each with whether this member has only heard of it from another.
    pub(super) marks: Vec<(Fall, bool)>,
    /// The first of the falls that have made the subject unstable, as long as it is.
    pub(super) unstable: Option<Fall>,
    /// When an unstable subject is calm unless it falls again.
    pub(super) calm_ms: u64,
}

impl Falls {
    pub(super) fn all(&self) -> impl DoubleEndedIterator<Item = &Fall> {
        self.marks.iter().map(|(fall, _)| fall)
    }

    pub(super) fn counted(&self) -> impl DoubleEndedIterator<Item = &Fall> {
        self.all().filter(|fall| !fall.is_harmless)
    }

    pub(super) fn is_unstable(&self) -> bool {
        self.unstable.is_some()
    }

    /// Returns the index of the mark that stands for the same fall. Every member notices a silence at its own time. A
    /// death is found by one, and reaches the others at once.
    pub(super) fn find(&self, fall: &Fall) -> Option<usize> {
        let span_ms = |known: &Fall| if [known.cause, fall.cause] == [Why::Death; 2] { AGAIN_MS } else { SAME_FALL_MS };
        let is_same =
            |known: &Fall| known.instance == fall.instance && known.at_ms.abs_diff(fall.at_ms) < span_ms(known);
        let same = self.all().enumerate().filter(|(_, known)| is_same(known));
        same.min_by_key(|(_, known)| known.at_ms.abs_diff(fall.at_ms)).map(|(index, _)| index)
    }

    /// Adds a fall, or merges it into its known mark. Returns 1 if it is a crash that was not known, and otherwise 0. If
    /// its moment is full, further crashes may have no mark, so the result is `usize::MAX`.
    pub(super) fn add(&mut self, fall: &Fall, is_hearsay: bool) -> usize {
        let known = self.find(fall).and_then(|index| self.marks.get_mut(index));
        if let Some((known, was_hearsay)) = known.filter(|(_, was_hearsay)| is_hearsay || *was_hearsay) {
            *was_hearsay &= is_hearsay;
            known.is_harmless &= fall.is_harmless;
            known.rejection = known.rejection.or(fall.rejection);
            let is_news = known.is_orderly && !fall.is_orderly;
            known.is_orderly &= fall.is_orderly;
            if is_news || (known.cause == Why::Peer && known.is_orderly == fall.is_orderly) {
                known.cause = fall.cause;
            }
            return is_news.into();
        }
        let at_once = self.all().filter(|known| known.at_ms.abs_diff(fall.at_ms) < MOMENT_MS).count();
        if at_once < Fall::MAX_AT_ONCE {
            let index = self.marks.partition_point(|(known, _)| known.at_ms <= fall.at_ms);
            // In a mass failure, every service has marks.
            self.marks.reserve_exact(1);
            self.marks.insert(index, (fall.clone(), is_hearsay));
        }
        // Harmless falls make room first, so that a large deploy hides no crash loop.
        if self.marks.len() > MOMENTS * Fall::MAX_AT_ONCE {
            let index = self.all().position(|known| known.is_harmless).unwrap_or_default();
            self.marks.remove(index);
        }
        if at_once + 1 < Fall::MAX_AT_ONCE { usize::from(!fall.is_orderly) } else { usize::MAX }
    }

    /// Forgets old marks, and decides whether the subject is unstable.
    pub(super) fn advance(&mut self, now_ms: u64, unstable_ms: u64) {
        // A first fall in the future is due to a clock.
        if self.unstable.take_if(|first| now_ms >= self.calm_ms || first.at_ms > now_ms + unstable_ms).is_some() {
            self.calm_ms = 0;
        }
        if !self.is_unstable() {
            self.marks.retain(|(fall, _)| now_ms.abs_diff(fall.at_ms) < unstable_ms);
        }
        if !self.is_unstable() && self.moments() >= MOMENTS {
            let first = self.counted().next().cloned();
            self.unstable = first;
        }
        let Some(last) = self.counted().next_back().filter(|_| self.is_unstable()) else { return };
        // Kubernetes doubles the pause of each pod by itself, so the falls of other pods don't shorten it.
        let earlier = || self.counted().rev().filter(|fall| fall.at_ms + AGAIN_MS <= last.at_ms);
        let previous = earlier().find(|fall| fall.instance == last.instance).or_else(|| earlier().next());
        let pause_ms = previous.map_or(0, |fall| last.at_ms - fall.at_ms);
        let last_ms = last.at_ms;
        self.calm_ms = self.calm_ms.max(last_ms + unstable_ms.max(2 * pause_ms));
        self.marks.retain(|(fall, _)| fall.at_ms + unstable_ms > last_ms);
    }

    fn moments(&self) -> usize {
        // The dead of a downtime are found one by one.
        let mut count = usize::from(self.counted().any(|fall| fall.is_belated));
        let mut moment = Vec::<&Fall>::new();
        for fall in self.counted().filter(|fall| !fall.is_belated) {
            let is_later = moment.first().is_none_or(|first| fall.at_ms >= first.at_ms + MOMENT_MS);
            // One process can be in several clusters of a service, and these instances end within a second.
            if is_later || moment.iter().any(|one| one.instance == fall.instance && fall.at_ms >= one.at_ms + AGAIN_MS)
            {
                count += 1;
                moment.clear();
            }
            moment.push(fall);
        }
        count
    }
}
