//! The store is Nacos' `DataStore`, on disk. It is a write-ahead log: new data are only ever added at its end. When the
//! node starts, it reads the log from the beginning and so has its data again.
//!
//! nacre writes every change to this log before the change takes effect, so a killed node comes back with everything
//! that it acknowledged. A *row* is one stored fact, such as an instance or a user, and a *batch* is a group of rows
//! that become durable together. The store keeps no index of its own: the registry in memory is the index, and
//! replaying the log in order fills it again.
//!
//! ```text
//!  append:   rows -> codec -> wal -> sled -> fdatasync -> tail
//!  restore:  files -> wal::reader -> wal::replay -> registry
//! ```
//!
//! The file `tail` holds the number of the last batch that was synced. If the end of the log gets lost, the next
//! start notices that this batch is missing.
//!
//! Later rows replace earlier ones with the same key, so the log grows while the registry doesn't. It is therefore
//! rewritten from time to time by a *compaction*.
//!
//! | module | purpose |
//! |---|---|
//! | `wal` | the write-ahead log: append, replay and compaction; only `wal::sled` uses sled |
//! | `raft_log` | a second such log, with the entries, the vote and the snapshot of a member |
//! | `budget` | keeps the space free that the next compaction needs |
//! | `datadir` | owns the data folder: the names of all files, and the fence around them |
//! | `token_key` | reads and writes the generated key that signs login tokens |
//! | `restoration` | notes that the data have come from a backup |
//! | `codec` | turns rows into bytes and back |
//! | `decoded` | carries rows from the thread that reads the log to the registry |
//! | `upgrade`, `format1` | convert a folder of the first release |
//! | `tools` | the commands of `nacre store` |
//!
//! [`Store`] belongs to the committer's thread, and its methods block on the disk. Four rules always hold:
//!
//! - A write is acknowledged only when it is as durable as the configured [`Durability`] promises.
//! - After a failed write nobody knows what is on disk. The store then refuses writes until [`Store::start_generation`]
//!   has begun a new file.
//! - Damage is reported, and the damaged files are kept. Only the rows of damaged batches are lost.
//! - Another store that appears in the folder stays untouched, and so does a bare mount point.
//!
//! `spec/reliability.md`, sections 0 and 3, has the measurements behind these rules.

mod alive;
pub(crate) mod budget;
pub(crate) mod codec;
pub(crate) mod datadir;
mod decoded;
mod error;
mod format1;
mod options;
pub(crate) mod raft_log;
mod report;
mod restoration;
#[cfg(test)]
mod tests;
pub(crate) mod token_key;
pub(crate) mod tools;
pub(crate) mod upgrade;
mod wal;
pub(crate) mod withdrawals;

use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::mpsc::sync_channel;
use std::time::Instant;

use crate::error::{Error, Result};
use crate::model::Durability;
use crate::model::Row;
use budget::DiskBudget;
use wal::Wal;
use wal::compaction::Compactor;
use wal::pending::Pending;
use wal::replay::Replay;

pub use crate::model::restart::RestoreReport;
pub(crate) use alive::{Ending, MAX_REST_MS};
pub(crate) use codec::check_size;
pub(crate) use datadir::lock::is_locked;
pub(crate) use datadir::utc;
pub(crate) use decoded::Decoded;
pub(crate) use error::StoreError;
pub(crate) use options::COMPACT_FACTOR;
pub use options::{COMPACT_MIN_BYTES, Options};
pub(crate) use report::{Progress, StoreStats};
pub(crate) use wal::of_later_level;
pub(crate) use wal::sled::wait_until_closed;

/// A starting node decodes the rows in its log. If the total number of rows is more than this many times the number of
/// valid rows, the node first searches the log for the valid rows. Then it decodes only these, which saves time.
const REPLACED_ROWS_FACTOR: u64 = 2;
/// With [`Durability::Interval`], rows are collected in memory until the next sync. When this many rows have been
/// collected, they are written without waiting for the sync.
const MAX_WAITING_ROWS: usize = 1_000;
/// Once in this many milliseconds, the store checks that its files still exist. It also notes the current time,
/// so that the next start knows how long the node was down.
const CHECK_INTERVAL_MS: u64 = 1_000;
/// A compaction copies all valid rows to a new file, in batches of about this many bytes. If a part of that file is
/// damaged later, whole batches are lost. So small batches keep the loss small.
const COPY_BATCH_BYTES: usize = 6_000;

/// Ends every description of a damaged store. A lost batch may have held any row, also a removal.
const AT_RISK: &str = "instances, services, namespaces, configurations, users, passwords and permissions may be missing \
                       or outdated, so a deleted user or an old password may work again";

/// An open store. It writes rows to the data folder, and the next start of the node restores them.
#[derive(Debug)]
pub struct Store {
    options: Options,
    stats: Arc<StoreStats>,
    budget: Arc<DiskBudget>,
    /// `None` with [`Durability::Off`], which stores nothing.
    disk: Option<Disk>,
}

/// The state of a store that writes to disk. It doesn't exist with [`Durability::Off`].
#[derive(Debug)]
struct Disk {
    log: Wal,
    pending: Pending,
    /// Number and size of all rows in the log, including outdated ones that later rows have replaced.
    totals: RowTotals,
    compactor: Compactor,
    last_sync_ms: u64,
    last_check_ms: u64,
    /// Whether acknowledged rows wait for the next sync of [`Durability::Interval`].
    is_buffering: bool,
    /// See [`Store::rest_within`].
    rest_ms: u64,
    /// When the time in the tail was last synced, in Unix ms.
    synced_alive_ms: u64,
    last_ending: Ending,
    /// See [`Store::prolong_downtime`].
    is_down: bool,
    wall_now_ms: u64,
}

/// A number of rows and their total size in encoded form, in bytes.
#[derive(Debug, Clone, Copy, Default)]
struct RowTotals {
    rows: u64,
    bytes: u64,
}

impl RowTotals {
    fn add(&mut self, rows: usize, bytes: usize) {
        self.rows += rows as u64;
        self.bytes += bytes as u64;
    }

    /// Average size of a row in bytes; 0 when there are no rows.
    fn row_bytes(self) -> u64 {
        self.bytes / self.rows.max(1)
    }
}

/// How safely a batch must be stored before the write returns.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum WriteLevel {
    /// The operating system has received the batch, so the batch survives if this process is killed. If a power cut
    /// loses it, the next start doesn't notice that.
    Flushed,
    /// The same, and the file of the batch is known to be still in the data folder.
    FlushedInPlace,
    /// The batch is on disk, so it survives a power cut. The number of the batch is also in the file `tail`. If a
    /// damaged disk loses the batch later, the next start sees that this number is missing.
    Synced,
}

impl Store {
    /// Returns the highest format level that the store has held, as far as that is known.
    pub(crate) fn level(&self) -> crate::model::format::Level {
        self.disk.as_ref().map_or(0, |disk| disk.log.level())
    }

    /// Whether another store has appeared in the data folder.
    pub(crate) fn is_displaced(&self) -> bool {
        self.disk.as_ref().is_some_and(|disk| disk.log.is_displaced())
    }

    /// Opens the store in the data folder and creates the folder if it is missing. All stored rows are passed to the
    /// callback `rows` in the order in which they were written, so a later row replaces an earlier one with the same
    /// key. Some replaced rows may be left out. If the log is damaged, some rows may be passed twice.
    /// A folder of format 1 is converted first.
    ///
    /// Damage is no error: the report describes it, and all rows that are still readable are passed on. The store
    /// accepts no writes until [`start_generation`](Self::start_generation) has been called.
    ///
    /// # Errors
    /// [`Error::Setup`] when the folder can't be used, another process uses it, or a later version of nacre wrote it.
    /// The folder is left unchanged.
    pub fn open(
        options: Options,
        wall_now_ms: u64,
        rows: &mut dyn FnMut(Vec<Row>),
        progress: &dyn Fn(Progress),
    ) -> Result<(Self, RestoreReport)> {
        Self::open_borrowing(
            options,
            wall_now_ms,
            &mut |mut group| rows(group.drain().map(Row::from).collect()),
            progress,
        )
    }

    /// Like [`open`](Self::open), but the keys of instances borrow their texts.
    pub(crate) fn open_borrowing(
        options: Options,
        wall_now_ms: u64,
        rows: &mut dyn FnMut(Decoded),
        progress: &dyn Fn(Progress),
    ) -> Result<(Self, RestoreReport)> {
        let stats = Arc::new(StoreStats::default());
        if options.durability == Durability::Off {
            let report = RestoreReport { created: true, ..RestoreReport::default() };
            return Ok((Self { options, stats, budget: Arc::default(), disk: None }, report));
        }
        let started = Instant::now();
        wal::sled::allocate_histograms();
        let old_damage = upgrade::run(&options.dir, progress)?;
        let checkpoint = wal::last_checkpoint(&options.dir);
        let expected_rows = checkpoint.map(|checkpoint| checkpoint.rows);
        let skip_replaced =
            checkpoint.is_some_and(|checkpoint| checkpoint.logged_rows / REPLACED_ROWS_FACTOR > checkpoint.rows);
        let (mut count, (sender, decoded)) = (0, sync_channel::<Decoded>(32));
        let opened = std::thread::scope(|scope| {
            let dir = &options.dir;
            let reading = scope.spawn(move || {
                let mut replay = Replay::new(sender);
                let opened = Wal::open(dir, |folder| replay.run(folder, skip_replaced));
                opened.map(|(log, found)| (log, found, replay.totals, replay.last_batch))
            });
            for group in decoded {
                count += group.len() as u64;
                rows(group);
                progress(Progress { rows: count, expected_rows });
            }
            reading.join().unwrap_or_else(|_| Err(Error::Setup("the thread that reads the store panicked".into())))
        });
        let (log, mut found, totals, last_batch) = opened?;
        found.damage.extend(old_damage);
        name_risk(&mut found.damage);
        let checkpoint = found.checkpoint.filter(|checkpoint| checkpoint.alive_ms > 0);
        let mut report = RestoreReport {
            bytes: totals.bytes,
            time_ms: started.elapsed().as_millis() as u64,
            skipped_rows: if found.lost.is_empty() { 0 } else { expected_rows.unwrap_or_default() },
            damage: (!found.damage.is_empty()).then(|| found.damage.join("; ")),
            last_alive_ms: checkpoint.map(|checkpoint| checkpoint.alive_ms),
            complete_ms: checkpoint.map(|checkpoint| checkpoint.complete_ms),
            downtime_ms: checkpoint.and_then(|checkpoint| wall_now_ms.checked_sub(checkpoint.alive_ms)),
            sequence: last_batch,
            ahead_ms: checkpoint.map_or(0, |checkpoint| checkpoint.ahead_ms),
            created: found.created,
            ..RestoreReport::default()
        };
        restoration::complete(&options.dir, &mut report);
        if let Some(damage) = &report.damage {
            tracing::error!("the store was damaged: {damage}");
        }
        let disk = Disk {
            last_ending: log.last_ending(),
            log,
            pending: Pending::default(),
            totals,
            compactor: Compactor::default(),
            last_sync_ms: wall_now_ms,
            last_check_ms: 0,
            is_buffering: false,
            rest_ms: 0,
            synced_alive_ms: 0,
            is_down: false,
            wall_now_ms,
        };
        Ok((Self { options, stats, budget: Arc::new(DiskBudget::unmeasured()), disk: Some(disk) }, report))
    }

    /// Begins a new generation of the log, which is a new folder with an empty database. The store then accepts writes.
    /// Call this once after [`open`](Self::open), and again after every failed write.
    ///
    /// Rows that wait in memory are written first. If the older folders are damaged or may lack data, all `rows` are
    /// written too, which must be all rows that the node holds. In this case, the older folders are no longer needed.
    /// They are removed, or renamed if they are damaged. Returns the path of the first renamed folder.
    ///
    /// # Errors
    /// This fails when the disk still can't be written. Stored and waiting rows are kept for the next attempt.
    pub fn start_generation(&mut self, rows: &mut dyn Iterator<Item = Row>) -> Result<Option<PathBuf>, StoreError> {
        let Some(disk) = &mut self.disk else { return Ok(None) };
        disk.compactor.interrupt();
        let is_recovery = !disk.log.is_writable() && self.stats.failures.load(Relaxed) > 0;
        let started = disk
            .log
            .begin_generation()
            .and_then(|()| disk.fill_generation(rows).inspect_err(|_| disk.log.abandon_generation()));
        if started.is_ok() && is_recovery {
            StoreStats::add(&self.stats.rebuilds, 1);
        }
        started
    }

    /// Replaces the whole content of the store by `rows`, and returns when all of them are on disk. Only command-line
    /// tools such as `nacre store compact` call this. A running node calls [`compact`](Self::compact), which
    /// copies a few rows at a time, so that other writes don't have to wait long.
    fn rewrite(&mut self, rows: &mut dyn Iterator<Item = Row>) -> Result<()> {
        if let Some(disk) = &mut self.disk {
            disk.log.distrust_older();
        }
        self.start_generation(rows).map(drop).map_err(StoreError::into_error)
    }

    /// Writes `rows` as one batch, so that either all of them are stored or none. The batch also contains the rows that
    /// waited in memory until now. Returns when the batch is as durable as the configured [`Durability`] promises.
    ///
    /// # Errors
    /// - `StoreError::TooLarge` when a row is too large. Nothing is stored, and the store remains usable.
    /// - Any other error when this write or an earlier one has failed. `rows` are discarded.
    pub fn append<'r>(&mut self, rows: impl IntoIterator<Item = &'r Row>) -> Result<(), StoreError> {
        let Some(disk) = &mut self.disk else { return Ok(()) };
        if !disk.log.is_writable() {
            return Err("an earlier write has failed".into());
        }
        let (savepoint, totals) = (disk.pending.savepoint(), disk.totals);
        disk.add_pending(rows)?;
        let added = disk.pending.rows() - savepoint.rows();
        if added == 0 {
            return Ok(());
        }
        let level = match self.options.durability {
            // A full disk would keep the rows in memory for longer than the interval, so it has to refuse them now.
            Durability::Interval if !disk.is_buffering && disk.log.lacks_space() => WriteLevel::Synced,
            Durability::Interval if disk.pending.rows() < MAX_WAITING_ROWS => {
                disk.is_buffering = true;
                return Ok(());
            }
            Durability::Interval => WriteLevel::Flushed,
            Durability::Written | Durability::Off => WriteLevel::FlushedInPlace,
            Durability::Synced => WriteLevel::Synced,
        };
        disk.write(level, &self.stats).inspect_err(|_| {
            disk.pending.roll_back(savepoint);
            disk.totals = totals;
            StoreStats::add(&self.stats.failures, 1);
        })?;
        if level == WriteLevel::Synced {
            disk.log.prepare_for_more(added as u64);
        }
        Ok(())
    }

    /// Keeps `rows` in memory and returns at once. They are written together with the next batch or at the next
    /// [`tick`](Self::tick). If the process crashes before that, they are lost. After a failed write, they wait in
    /// memory until the store works again.
    ///
    /// # Errors
    /// [`Error::Limit`] when a row is too large. None of `rows` is added then.
    pub(crate) fn append_later<'r>(&mut self, rows: impl IntoIterator<Item = &'r Row>) -> Result<()> {
        let Some(disk) = &mut self.disk else { return Ok(()) };
        let before = disk.pending.rows();
        disk.add_pending(rows)?;
        if !disk.log.is_writable() {
            StoreStats::add(&self.stats.unstored_rows, (disk.pending.rows() - before) as u64);
            disk.pending.drop_replaced();
        }
        Ok(())
    }

    /// Stores by how many ms the cluster clock is ahead of the system clock, so that the next start goes on from there.
    pub(crate) fn note_ahead(&mut self, ahead_ms: u64) {
        if let Some(disk) = self.disk.as_mut().filter(|disk| !disk.is_down) {
            disk.log.note_ahead(ahead_ms);
        }
    }

    /// Records in the tail whether the next start may trust the file `presumed-dead`. This is synced at once.
    pub(crate) fn vouch_for_note(&mut self, is_valid: bool) {
        self.disk.iter_mut().for_each(|disk| disk.log.set_has_note(is_valid));
    }

    pub(crate) fn vouches_for_note(&self) -> bool {
        self.disk.as_ref().is_some_and(|disk| disk.log.has_note())
    }

    /// Whether every row that the store has taken is in its files.
    pub(crate) fn is_complete(&self) -> bool {
        self.disk.as_ref().is_none_or(|disk| disk.pending.rows() == 0 && !disk.log.needs_copy())
    }

    /// Whether every acknowledged row would also survive a power cut.
    pub(crate) fn is_synced(&self) -> bool {
        self.is_complete() && self.sync_due_ms().is_none()
    }

    /// Returns the Unix time in ms at which [`tick`](Self::tick) has to sync acknowledged rows, if any wait.
    pub(crate) fn sync_due_ms(&self) -> Option<u64> {
        let disk = self.disk.as_ref().filter(|disk| disk.log.is_writable() && disk.has_unsynced())?;
        Some(disk.last_sync_ms.saturating_add(self.options.sync_period_ms()?))
    }

    /// Does the periodic work: writes the rows that wait in memory, completes a compaction, and checks that the files
    /// still exist. It also notes that the node is alive and how many `rows` it holds. The committer, the one
    /// thread that writes to the store, calls this at least every 100 ms.
    ///
    /// # Errors
    /// Only a new failure is an error. A store that had already failed returns `Ok`.
    pub fn tick(&mut self, wall_now_ms: u64, rows: impl Fn() -> u64) -> Result<(), StoreError> {
        let Some(disk) = &mut self.disk else { return Ok(()) };
        disk.wall_now_ms = wall_now_ms;
        let done = if disk.log.is_writable() { disk.write_due(&self.options, &self.stats) } else { Ok(()) };
        if has_passed(disk.last_check_ms, CHECK_INTERVAL_MS, wall_now_ms) {
            disk.last_check_ms = wall_now_ms;
            disk.note_running(rows());
            // A synced tail shows that a power cut has taken acknowledged batches. Only this mode rules such a loss out.
            if self.options.durability == Durability::Synced {
                disk.log.sync_tail();
            }
            self.stats.file_bytes.store(disk.log.size().0, Relaxed);
            if self.budget.survey().is_none() {
                self.stats.row_bytes.store(disk.totals.row_bytes(), Relaxed);
            }
        }
        done.inspect_err(|_| StoreStats::add(&self.stats.failures, 1))
    }

    /// Fails like a write if a file of the log has just been found to be gone.
    pub(crate) fn check_in_place(&mut self) -> Result<(), StoreError> {
        self.disk.as_mut().filter(|disk| disk.log.is_writable()).map_or(Ok(()), |disk| disk.log.check_in_place())
    }

    /// Writes all rows that still wait in memory to disk, and unlocks the data folder.
    ///
    /// # Errors
    /// [`Error::Storage`] when the waiting rows can't be written. They are lost then.
    pub fn close(mut self, rows: u64, wall_now_ms: u64) -> Result<()> {
        let Some(mut disk) = self.disk.take() else { return Ok(()) };
        let written = disk.write(WriteLevel::Synced, &self.stats);
        if !disk.is_down {
            disk.log.mark_running(false);
            disk.log.note_alive(rows, disk.totals.rows, wall_now_ms, written.is_ok());
        }
        disk.log.sync_checkpoint();
        disk.log.make_way();
        written.map_err(StoreError::into_error)
    }

    /// Returns the counters of this store, such as the number of failed writes. Any thread may read them.
    pub fn stats(&self) -> Arc<StoreStats> {
        self.stats.clone()
    }

    pub(crate) fn budget(&self) -> &Arc<DiskBudget> {
        &self.budget
    }
}

impl Disk {
    fn has_unsynced(&self) -> bool {
        self.pending.rows() > 0 || self.log.has_unsynced()
    }

    fn add_pending<'r>(&mut self, rows: impl IntoIterator<Item = &'r Row>) -> Result<()> {
        let (rows_before, bytes_before, mut of_configurations) = (self.pending.rows(), self.pending.byte_count(), 0);
        self.pending.push(rows.into_iter().inspect(|row| {
            self.log.raise_level(row.level());
            if matches!(row, Row::Configuration(..)) {
                of_configurations += codec::size(row);
            }
        }))?;
        let bytes = self.pending.byte_count() - bytes_before;
        self.totals.add(self.pending.rows() - rows_before, bytes);
        self.compactor.estimate.appended += bytes.saturating_sub(of_configurations) as u64;
        Ok(())
    }

    /// Writes all rows that wait in memory. Returns when they are stored as safely as `level` demands.
    fn write(&mut self, level: WriteLevel, stats: &StoreStats) -> Result<(), StoreError> {
        let rows = self.pending.rows() as u64;
        let started = Instant::now();
        self.is_buffering = false;
        if rows > 0 {
            self.log.append(self.pending.batches())?;
        }
        match level {
            WriteLevel::Flushed => self.log.flush()?,
            WriteLevel::FlushedInPlace => self.log.flush_in_place()?,
            WriteLevel::Synced => {
                self.log.sync()?;
                stats.count_sync(started.elapsed());
            }
        }
        if rows > 0 {
            stats.batches.note(rows);
        }
        self.pending.clear();
        Ok(())
    }

    /// Writes the rows that wait in memory if it is time to do so. If a compaction has copied all valid rows to a new
    /// file and verified the copy, the older files are removed.
    fn write_due(&mut self, options: &Options, stats: &StoreStats) -> Result<(), StoreError> {
        if options.sync_period_ms().is_some_and(|period_ms| has_passed(self.last_sync_ms, period_ms, self.wall_now_ms))
        {
            self.last_sync_ms = self.wall_now_ms;
            if self.has_unsynced() {
                self.write(WriteLevel::Synced, stats)?;
                // The batch counts as one row, because a preallocation only saves bytes for small batches.
                self.log.prepare_for_more(1);
            }
        } else if options.durability != Durability::Interval && self.pending.rows() > 0 {
            self.write(WriteLevel::Flushed, stats)?;
        }
        if has_passed(self.last_check_ms, CHECK_INTERVAL_MS, self.wall_now_ms) {
            self.log.check_in_place()?;
        }
        self.finish_compaction(stats);
        Ok(())
    }

    /// Writes what [`Store::start_generation`] describes to the generation that has just begun.
    fn fill_generation(&mut self, rows: &mut dyn Iterator<Item = Row>) -> Result<Option<PathBuf>, StoreError> {
        self.log.append(self.pending.batches())?;
        let mut moved_aside = Vec::new();
        if self.log.needs_copy() {
            let copied = self.copy_all(rows)?;
            self.log.sync()?;
            let copy = self.log.written_generation();
            copy.verify()?;
            moved_aside = self.log.drop_older(copy.first(), self.wall_now_ms)?;
            self.totals = copied;
        } else {
            self.log.sync()?;
        }
        self.pending.clear();
        Ok(moved_aside.into_iter().next())
    }
}

/// Adds to the descriptions of `damage` in a store, if there are any, what it means for the data.
fn name_risk(damage: &mut Vec<String>) {
    if !damage.is_empty() {
        damage.push(AT_RISK.to_owned());
    }
}

/// Whether `time_ms` have passed since `since_ms`. If the clock was set back, the answer is true, so that nothing waits
/// for the clock to catch up.
fn has_passed(since_ms: u64, time_ms: u64, now_ms: u64) -> bool {
    now_ms.checked_sub(since_ms).is_none_or(|passed| passed >= time_ms)
}
