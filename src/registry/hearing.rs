//! Remembers when this node could not have heard a client, because silence only counts at other times.
//!
//! | the node | so a silent client gets |
//! |---|---|
//! | has just started, or accepted no connections | its whole timeout again |
//! | was paused | the length of the pause on top |
//! | is [cut off](Cut) | the wait of a lost member's client, unless it has sent heartbeats here since |
//! | is [isolated](Isolation) | its whole timeout afterwards, unless its service has a living instance |
//! | [could not check](Unchecked) its heartbeats | its timeout from the last of them, for at most a day |
//! | [refuses](Refusals) its machine, and has not heard it in this run | its whole timeout afterwards |

use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

use parking_lot::RwLock;

use super::isolation::Isolation;
use super::newcomers::Newcomers;
use super::refusals::Refusals;
use super::rejections::Rejections;
use super::unchecked::Unchecked;

/// Beyond this number, the two oldest pauses count as one.
const MAX_PAUSES: usize = 64;

/// A time in which a member is out of touch with the majority, in ms.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct Cut {
    pub(crate) since_ms: u64,
    /// By this time, the member has learned what the others have heard. It moves on while the cut lasts.
    pub(crate) until_ms: u64,
}

/// The end of a pause moves back with each later pause, like the times of heartbeats.
struct Pause {
    end_ms: u64,
    lost_ms: u64,
}

#[derive(Default)]
pub(crate) struct Hearing {
    /// No silence before this time counts.
    excused_ms: AtomicU64,
    /// When the latest pause ended.
    resumed_ms: AtomicU64,
    /// When this member finished reading the backlog of its latest pause, or `u64::MAX` while it is still reading.
    woken_ms: AtomicU64,
    pauses: RwLock<Vec<Pause>>,
    cut: RwLock<Cut>,
    pub(crate) isolation: Isolation,
    pub(crate) unchecked: Unchecked,
    pub(crate) refusals: Refusals,
    /// These excuse nothing.
    pub(crate) rejections: Rejections,
    /// These may have taken the ports of silent clients.
    pub(crate) newcomers: Newcomers,
}

impl Hearing {
    pub(super) fn begin(&self, now_ms: u64) {
        self.excused_ms.store(now_ms, Relaxed);
    }

    /// Gives every client its whole timeout again, because this node couldn't hear any until `now_ms`.
    pub(crate) fn excuse(&self, now_ms: u64) {
        self.excused_ms.fetch_max(now_ms, Relaxed);
    }

    /// Returns when all timeouts last began anew.
    pub(crate) fn excused_ms(&self) -> u64 {
        self.excused_ms.load(Relaxed)
    }

    /// Returns since when this node has listened without any break.
    pub(super) fn unbroken_since_ms(&self) -> u64 {
        self.excused_ms().max(self.resumed_ms.load(Relaxed))
    }

    /// Notes that this member reads what has waited through a pause. Until [`end_waking`](Self::end_waking), the times
    /// of its heartbeats are too recent to tell them to a peer.
    pub(crate) fn begin_waking(&self) {
        self.woken_ms.store(u64::MAX, Relaxed);
    }

    pub(crate) fn end_waking(&self, now_ms: u64) {
        self.woken_ms.store(now_ms, Relaxed);
    }

    pub(crate) fn is_waking(&self) -> bool {
        self.woken_ms.load(Relaxed) == u64::MAX
    }

    /// Whether a sign of life may be older than the latest pause of this member.
    pub(crate) fn is_stale(&self, heard_ms: u64) -> bool {
        heard_ms < self.woken_ms.load(Relaxed)
    }

    pub(super) fn note_pause(&self, lost_ms: u64, now_ms: u64) {
        let mut pauses = self.pauses.write();
        pauses.iter_mut().for_each(|pause| pause.end_ms = pause.end_ms.saturating_sub(lost_ms));
        pauses.push(Pause { end_ms: now_ms, lost_ms });
        if pauses.len() > MAX_PAUSES
            && let [oldest, next, ..] = &mut pauses[..]
        {
            next.lost_ms += oldest.lost_ms;
            pauses.remove(0);
        }
        self.resumed_ms.store(now_ms, Relaxed);
    }

    /// Returns the time from which the timeout of a client runs that was last heard at `heard_ms`, or never if that is 0.
    pub(super) fn silent_from_ms(&self, heard_ms: u64) -> u64 {
        let after_it = |pause: &Pause| pause.end_ms.saturating_sub(heard_ms).min(pause.lost_ms);
        let has_paused = (1..self.resumed_ms.load(Relaxed)).contains(&heard_ms);
        let paused_ms = if has_paused { self.pauses.read().iter().map(after_it).sum() } else { 0 };
        (heard_ms + paused_ms).max(self.excused_ms())
    }

    pub(crate) fn note_cut(&self, cut: Cut) {
        *self.cut.write() = cut;
    }

    /// Returns when the latest cut ends or has ended, or 0 if there was none.
    pub(crate) fn cut_until_ms(&self) -> u64 {
        self.cut.read().until_ms
    }

    /// Returns since when this member has been cut off, if it is.
    pub(crate) fn cut_since_ms(&self, now_ms: u64) -> Option<u64> {
        let cut = *self.cut.read();
        (now_ms < cut.until_ms).then_some(cut.since_ms)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn any_number_of_pauses_add_just_their_lengths() {
        let hearing = Hearing::default();
        let mut heard_ms = 1_000_000;
        for count in 1..=200 {
            hearing.note_pause(1_000, 1_000_000 + count * 50);
            heard_ms -= 1_000;
            assert_eq!(hearing.silent_from_ms(heard_ms), 1_000_000, "after {count}");
        }
        assert_eq!(hearing.silent_from_ms(1_009_700), 1_010_000, "a peer has heard it during the last pause");
        assert_eq!(hearing.pauses.read().len(), MAX_PAUSES);
    }
}
