//! Decides when the log is rewritten without its outdated rows, and does that in steps.
//!
//! A compaction begins a new generation. The committer copies the rows of the registry to it, a few in each turn and
//! between other writes. Another thread reads the copy back, and then all older generations are removed.
//!
//! The disk only has room for one copy (see `budget`). So a compaction that a kill or a failure has interrupted is
//! continued: rows whose keys are in its generations already are left out. That is safe, because every change since its
//! beginning was appended to these generations too.

use std::sync::atomic::Ordering::Relaxed;
use std::thread::{Builder, JoinHandle};

use super::Generations;
use super::newest::Newest;
use crate::error::Result;
use crate::model::Row;
use crate::store::budget::estimate::{Estimate, OtherRows};
use crate::store::budget::{Bound, CopyTurn, Live, Survey, strain};
use crate::store::{
    CHECK_INTERVAL_MS, COMPACT_FACTOR, COMPACT_MIN_BYTES, COPY_BATCH_BYTES, Disk, Options, RowTotals, Store,
    StoreError, StoreStats, WriteLevel, codec, has_passed,
};

/// A step copies at least this many bytes. That takes a few milliseconds.
const STEP_BYTES: u64 = 256 << 10;
/// A step copies this many times the bytes that other writes have appended since the previous one, so that the log
/// grows little during a compaction.
const PACE: u64 = 8;
const MAX_STEP_BYTES: u64 = 4 << 20;
/// If a compaction has failed or freed little space, the next one waits this many milliseconds.
const PAUSE_MS: u64 = 60_000;
/// While room is short, the folder is measured at this interval in milliseconds.
const SHORT_CHECK_INTERVAL_MS: u64 = 50;
/// The folder is also measured whenever this part of the allowance for outdated rows has been written.
const CHECK_PART: u64 = 32;
/// Each start of the node adds a generation. More than this many are compacted, even if they are small.
pub(in crate::store) const MAX_GENERATIONS: usize = 8;

/// What the store remembers in order to compact its log.
#[derive(Debug, Default)]
pub(in crate::store) struct Compactor {
    pub(in crate::store) estimate: Estimate,
    /// The size of the live rows, if the committer reports it.
    live: Option<Live>,
    phase: Option<Phase>,
    turn: Option<CopyTurn>,
    checked: Check,
    /// When a compaction has last freed little space, and when one has last failed, in Unix ms.
    futile_ms: Option<u64>,
    failed_ms: Option<u64>,
}

/// The last measurement of the folder. The next one is due after `after_ms`, or when `after_bytes` have been appended.
#[derive(Debug, Default)]
struct Check {
    wall_ms: u64,
    logged_bytes: u64,
    after_ms: u64,
    after_bytes: u64,
}

/// A running compaction.
#[derive(Debug)]
enum Phase {
    /// A thread finds out which keys an interrupted compaction has copied. The number is its first batch.
    Resuming(u64, JoinHandle<Result<Newest, StoreError>>),
    Copying(Copy),
    /// A thread reads the copy back from the disk.
    Verifying(Copy, JoinHandle<Result<(), StoreError>>),
}

#[derive(Debug, Default)]
struct Copy {
    /// The number of its first batch.
    first: u64,
    /// The keys that need no copy.
    done: Option<Newest>,
    rows: RowTotals,
    /// The size of all rows in the log after the previous step.
    logged_bytes: u64,
}

impl Compactor {
    /// Gives up a running compaction. A later one continues it.
    pub(in crate::store) fn interrupt(&mut self) {
        self.phase = None;
        self.turn = None;
    }
}

impl Store {
    /// Whether so much has been written that [`is_compaction_due`](Self::is_compaction_due) should not wait.
    pub(crate) fn has_grown(&self) -> bool {
        self.disk.as_ref().is_some_and(Disk::has_grown)
    }

    /// Whether the next call of [`is_compaction_due`](Self::is_compaction_due) would measure the folder.
    pub(crate) fn is_check_due(&self) -> bool {
        self.disk.as_ref().is_some_and(|disk| {
            let Compactor { checked, estimate, .. } = &disk.compactor;
            has_passed(checked.wall_ms, checked.after_ms, disk.wall_now_ms) || disk.has_grown() || estimate.is_running()
        })
    }

    /// Updates the size of the live rows. `live` has that of the configurations, and there are `count` other `rows`.
    /// Returns false while the size is still unknown.
    pub(crate) fn estimate_live(&mut self, live: Live, count: u64, rows: impl OtherRows) -> bool {
        let Some(Disk { compactor, .. }) = &mut self.disk else { return false };
        let is_near_limit = self.budget.limits().is_some_and(|limits| self.budget.live().others > limits.planned / 2);
        let others = compactor.estimate.advance(count, if is_near_limit { 16 } else { 4 }, rows);
        compactor.live = others.map(|others| Live { others, ..live });
        others.is_some()
    }

    /// Whether the log should be rewritten, because it has too many outdated rows or files. `rows` returns the number
    /// of valid rows. If the answer is true, call [`compact`](Self::compact) with all valid rows.
    ///
    /// Call this regularly, also during a compaction, because it measures the room on the disk.
    pub fn is_compaction_due(&mut self, rows: impl Fn() -> u64) -> bool {
        let is_check_due = self.is_check_due();
        let Some(disk) = self.disk.as_mut().filter(|_| is_check_due) else { return false };
        let rows = rows();
        let (store, generations) = disk.log.size();
        let now_ms = disk.wall_now_ms;
        let Options { compact_min_bytes, compact_factor, .. } = self.options;
        let mut survey = Survey::default();
        survey.live = disk.compactor.live.unwrap_or(Live { others: rows * disk.totals.row_bytes(), ..Live::default() });
        survey.is_lavish = compact_min_bytes > COMPACT_MIN_BYTES || compact_factor > COMPACT_FACTOR;
        survey.store = store;
        survey.copy = disk.log.unfinished_copy().map_or(0, |copy| copy.file_bytes());
        // The size of another disk says nothing about the room for the data.
        let last = self.budget.survey().filter(|_| disk.log.is_away());
        let survey = last.unwrap_or_else(|| self.budget.measure(&self.options.dir, survey));
        self.stats.row_bytes.store(survey.live.all() / rows.max(1), Relaxed);

        let compactor = &mut disk.compactor;
        let is_short = self.budget.strain(Bound::Data) >= strain::COMPACT;
        let after_ms = if is_short { SHORT_CHECK_INTERVAL_MS } else { CHECK_INTERVAL_MS };
        let after_bytes = survey.store_allowance(Bound::Data) / CHECK_PART;
        compactor.checked = Check { wall_ms: now_ms, logged_bytes: disk.totals.bytes, after_ms, after_bytes };
        let is_over = |since_ms: Option<u64>| since_ms.is_none_or(|since_ms| has_passed(since_ms, PAUSE_MS, now_ms));
        let is_large = store > compact_min_bytes && store > survey.live.all().saturating_mul(compact_factor);
        let is_wanted = (is_large || generations > MAX_GENERATIONS) && is_over(compactor.futile_ms);
        let is_needed = survey.copy > 0 || survey.store_strain(Bound::Data) >= strain::COMPACT;
        let is_possible = disk.log.is_writable() && survey.can_compact() && is_over(compactor.failed_ms);
        let is_due = compactor.phase.is_none() && is_possible && (is_wanted || is_needed);
        self.budget.is_compaction_next.store(is_due, Relaxed);
        if !is_due {
            return false;
        }
        compactor.turn = compactor.turn.take().or_else(|| self.budget.try_turn());
        compactor.turn.is_some()
    }

    /// Performs one step of a compaction: copies the next rows from `rows` to a new file. `rows` are all valid rows of
    /// the node. Returns true when the last one has been copied. Another thread then verifies the copy, and a later
    /// [`tick`](Self::tick) removes the older files.
    ///
    /// # Errors
    /// After a failed write, the compaction is given up, and the older files remain in use.
    pub fn compact(&mut self, rows: &mut dyn Iterator<Item = Row>) -> Result<bool, StoreError> {
        let Some(disk) = &mut self.disk else { return Ok(true) };
        disk.compact(rows, &self.stats).inspect_err(|_| {
            disk.compactor.interrupt();
            StoreStats::add(&self.stats.failures, 1);
        })
    }

    /// Whether a compaction is under way, so that [`tick`](Self::tick) should be called more often.
    pub(crate) fn is_compacting(&self) -> bool {
        self.disk.as_ref().is_some_and(|disk| disk.compactor.phase.is_some())
    }
}

/// Reads generations on a thread of its own.
fn read_aside<T: Send + 'static>(
    generations: Generations,
    read: fn(&Generations) -> Result<T, StoreError>,
) -> Result<JoinHandle<Result<T, StoreError>>, StoreError> {
    let thread = Builder::new().name("nacre-store-verify".to_owned()).spawn(move || read(&generations));
    thread.map_err(|error| StoreError::because("the thread that reads a copy can't start", &error))
}

fn result_of<T>(thread: JoinHandle<Result<T, StoreError>>) -> Result<T, StoreError> {
    thread.join().unwrap_or_else(|_| Err("the thread that reads a copy panicked".into()))
}

impl Disk {
    fn has_grown(&self) -> bool {
        self.totals.bytes.saturating_sub(self.compactor.checked.logged_bytes) > self.compactor.checked.after_bytes
    }

    /// Appends all `rows` to the log, and returns their number and size.
    pub(in crate::store) fn copy_all(&mut self, rows: &mut dyn Iterator<Item = Row>) -> Result<RowTotals, StoreError> {
        let mut copy = Copy::default();
        while !self.copy_part(rows, &mut copy, STEP_BYTES)? {}
        Ok(copy.rows)
    }

    /// Appends about `limit` bytes of `rows` to the log. Returns true when no rows are left.
    fn copy_part(
        &mut self,
        rows: &mut dyn Iterator<Item = Row>,
        copy: &mut Copy,
        limit: u64,
    ) -> Result<bool, StoreError> {
        let mut batches = vec![Vec::new()];
        let end = copy.rows.bytes + limit;
        let mut is_end = true;
        for row in rows {
            let batch = match batches.last_mut().filter(|batch| batch.len() < COPY_BATCH_BYTES) {
                Some(batch) => batch,
                None => batches.push_mut(Vec::new()),
            };
            self.log.raise_level(row.level());
            let before = batch.len();
            codec::push(batch, &row).map_err(|error| error.message().to_owned())?;
            copy.rows.add(1, batch.len() - before);
            if copy.done.as_ref().zip(batch.get(before..)).is_some_and(|(done, encoded)| done.has(encoded)) {
                batch.truncate(before);
            }
            if copy.rows.bytes >= end {
                is_end = false;
                break;
            }
        }
        self.log.append(batches.iter().map(Vec::as_slice).filter(|batch| !batch.is_empty()))?;
        Ok(is_end)
    }

    fn compact(&mut self, rows: &mut dyn Iterator<Item = Row>, stats: &StoreStats) -> Result<bool, StoreError> {
        let logged_bytes = self.totals.bytes;
        let mut copy = match self.compactor.phase.take() {
            None => {
                // Write and sync all earlier rows before the log continues in a new folder. Otherwise a power cut could
                // leave a gap between the old folder and the new one.
                self.write(WriteLevel::Synced, stats)?;
                if let Some(unfinished) = self.log.unfinished_copy() {
                    let first = unfinished.first();
                    self.compactor.phase = Some(Phase::Resuming(first, read_aside(unfinished, Newest::of)?));
                    return Ok(false);
                }
                Copy { first: self.log.begin_copy()?, logged_bytes, ..Copy::default() }
            }
            Some(Phase::Resuming(first, thread)) if thread.is_finished() => match result_of(thread) {
                Ok(done) => Copy { first, done: Some(done), logged_bytes, ..Copy::default() },
                Err(error) => {
                    self.give_up(&error);
                    return Ok(true);
                }
            },
            Some(Phase::Copying(copy)) => copy,
            Some(waiting @ (Phase::Resuming(..) | Phase::Verifying(..))) => {
                return Ok(matches!(self.compactor.phase.insert(waiting), Phase::Verifying(..)));
            }
        };
        // Earlier changes may still wait in memory. Write them first, so that no outdated row follows a newer one.
        self.write(WriteLevel::Flushed, stats)?;
        let appended = logged_bytes.saturating_sub(std::mem::replace(&mut copy.logged_bytes, logged_bytes));
        if !self.copy_part(rows, &mut copy, (appended * PACE).clamp(STEP_BYTES, MAX_STEP_BYTES))? {
            self.log.flush()?;
            self.compactor.phase = Some(Phase::Copying(copy));
            return Ok(false);
        }
        self.write(WriteLevel::Synced, stats)?;
        let thread = read_aside(self.log.generations_from(copy.first), Generations::verify)?;
        self.compactor.phase = Some(Phase::Verifying(Copy { done: None, ..copy }, thread));
        Ok(true)
    }

    /// Ends a compaction whose copy is of no use. The next one begins anew.
    fn give_up(&mut self, error: &StoreError) {
        tracing::error!("the compaction has failed, and the older files remain in use: {error}");
        self.log.forget_copy();
        self.compactor.interrupt();
        self.compactor.failed_ms = Some(self.wall_now_ms);
    }

    /// Completes a compaction: removes the older files after a background thread has verified the new one.
    pub(in crate::store) fn finish_compaction(&mut self, stats: &StoreStats) {
        let is_verified = |phase: &mut Phase| matches!(phase, Phase::Verifying(_, thread) if thread.is_finished());
        let Some(Phase::Verifying(copy, thread)) = self.compactor.phase.take_if(is_verified) else { return };
        let before = self.log.size().0;
        if let Err(error) = result_of(thread).and_then(|()| self.log.drop_older(copy.first, self.wall_now_ms)) {
            return self.give_up(&error);
        }
        self.compactor.turn = None;
        let file_bytes = self.log.size().0;
        self.compactor.futile_ms = (file_bytes > before / 2).then_some(self.wall_now_ms);
        self.compactor.checked = Check { after_ms: 0, after_bytes: 0, ..self.compactor.checked };
        self.totals = copy.rows;
        StoreStats::add(&stats.compactions, 1);
        tracing::info!(rows = copy.rows.rows, file_bytes, "the store has been compacted");
    }
}
