//! Looks after the store between two batches: compacts it, measures its disk, replaces it after a failure, and closes it.

use std::time::{Duration, Instant};

use super::Committer;
use crate::model::Row;
use crate::os::clock::wall_now_ms;
use crate::registry::RowCursor;
use crate::store::StoreError;
use crate::store::budget::{Bound, Live, strain};

/// Interval at which the committer looks after the store.
const HOUSEKEEPING: Duration = Duration::from_millis(100);
/// The pause while writes wait for a compaction, or while the journal waits for the first measurement of the disk.
const URGENT_PAUSE: Duration = Duration::from_millis(1);
/// The pause between two steps of a compaction.
const COMPACTION_PAUSE: Duration = Duration::from_millis(10);
/// The pause between two attempts to replace a broken store grows from the first of these to the second.
pub(super) const MIN_RETRY_PAUSE: Duration = Duration::from_millis(200);
const MAX_RETRY_PAUSE: Duration = Duration::from_secs(2);
/// The records of departed instances may take this part of the live data that the disk can carry. It is less than the
/// room that instances always have, so they never keep a new one out.
const DEPARTED_PART: u64 = 10;

impl Committer {
    /// Returns the time until the next call of [`look_after_store`](Self::look_after_store), whose last call was at
    /// `looked`. A sync has its own deadline, because the durability mode promises it.
    pub(super) fn until_upkeep(&self, looked: Instant) -> Duration {
        let until_sync =
            self.store.sync_due_ms().map(|due_ms| Duration::from_millis(due_ms.saturating_sub(wall_now_ms())));
        self.pause().saturating_sub(looked.elapsed()).min(until_sync.unwrap_or(Duration::MAX))
    }

    fn pause(&self) -> Duration {
        match self.store.is_compacting() {
            true if self.store.budget().strain(Bound::Data) >= strain::WAIT => URGENT_PAUSE,
            true => COMPACTION_PAUSE,
            false if self.store.budget().awaits_first_survey() => URGENT_PAUSE,
            false => HOUSEKEEPING,
        }
    }

    pub(super) fn note_failure(&mut self, error: &StoreError) {
        let reason = error.with_advice();
        tracing::error!(reason, "the store has failed and takes no writes until it is replaced");
        self.status.set_failure(Some(&reason));
        self.status.count_failure();
        self.compaction = None;
        self.retry = Some((Instant::now() + MIN_RETRY_PAUSE, MIN_RETRY_PAUSE));
    }

    /// Does what is due. If further writes would take the room that a running compaction needs, it is finished first.
    pub(super) fn look_after_store(&mut self, now: Instant) {
        self.take_step(now);
        while self.store.is_compacting()
            && self.retry.is_none()
            && self.store.budget().survey().is_some_and(|survey| !survey.can_compact())
        {
            std::thread::sleep(URGENT_PAUSE);
            self.status.count_turn();
            self.take_step(Instant::now());
        }
    }

    fn take_step(&mut self, now: Instant) {
        // `tick` also records on disk that the node is still running. So call it even while the store takes no other
        // writes.
        let rows = || self.registry.row_count() as u64;
        self.time.keep_up();
        self.store.note_ahead(self.time.ahead_ms());
        let ticked = self.store.tick(wall_now_ms(), rows);
        self.feed.iter().for_each(|feed| feed.note_alive(self.store.noted_ms()));
        self.notes.look_after(&self.registry, &mut self.store, now);
        let is_compaction_due = self.measure();
        let done = match self.retry {
            Some((at, pause)) if now >= at => return self.mend(pause),
            Some(_) => return,
            None => ticked.and_then(|()| self.compact(is_compaction_due)),
        };
        if let Err(error) = done {
            self.note_failure(&error);
        }
    }

    /// Replaces a broken store: writes the whole registry to a new one. No data are lost, because the registry has
    /// everything in memory.
    pub(super) fn mend(&mut self, pause: Duration) {
        // Writing a large registry takes long. Count each row as progress, because otherwise this thread would seem to
        // hang.
        let mut rows = self.registry.rows().inspect(|_| self.status.count_turn());
        match self.store.start_generation(&mut rows) {
            Ok(_) => {
                tracing::warn!(
                    instances = self.registry.instance_count(),
                    "a new store has been written; writes work again"
                );
                self.notes.put_back(&self.registry, &mut self.store);
                self.status.set_failure(None);
                self.retry = None;
            }
            Err(error) => {
                tracing::warn!(%error, "the failed store could not be replaced yet");
                self.status.set_failure(Some(&error.with_advice()));
                let pause = (pause * 2).min(MAX_RETRY_PAUSE);
                self.retry = Some((Instant::now() + pause, pause));
            }
        }
    }

    /// Saves what only memory has, and closes the store.
    pub(super) fn close_store(mut self) -> crate::error::Result<()> {
        if let Some((_, pause)) = self.retry {
            // When the process ends, everything in memory is lost. So make a last attempt to replace the broken store.
            // The disk may have free space by now.
            self.mend(pause);
        }
        if let Err(error) = self.store.check_in_place() {
            self.note_failure(&error);
            self.mend(Duration::ZERO);
        }
        self.store.note_ahead(self.time.ahead_ms());
        self.notes.save_machines(&self.registry);
        self.store.close(self.registry.row_count() as u64, wall_now_ms())
    }

    /// Lets the store measure its disk, if it is time for that. Returns whether a compaction should begin.
    fn measure(&mut self) -> bool {
        if !self.store.is_check_due() {
            return false;
        }
        let registry = self.registry.clone();
        let usage = self.registry.configurations().usage();
        if let Some(limits) = self.store.budget().limits() {
            registry.unlisted().limit_disk(usize::try_from(limits.planned / DEPARTED_PART).unwrap_or(usize::MAX));
        }
        let rows = registry.row_count() as u64;
        let others = registry.other_row_count() as u64;
        let live = Live { texts: usage.text_bytes() as u64, history: usage.history_bytes as u64, others: 0 };
        let walk = move |each: &mut dyn FnMut(Row)| registry.other_rows().for_each(each);
        self.store.estimate_live(live, others, walk) && self.store.is_compaction_due(|| rows)
    }

    /// Copies some more rows if a compaction is running or `is_due`.
    fn compact(&mut self, is_due: bool) -> Result<(), StoreError> {
        if is_due {
            self.compaction = Some(RowCursor::start(&self.registry));
        }
        let Some(place) = &mut self.compaction else { return Ok(()) };
        if self.store.compact(&mut place.rows(&self.registry))? {
            self.compaction = None;
        }
        Ok(())
    }
}
