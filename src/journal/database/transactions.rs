//! Gathers the transactions of a journal in one transaction of SQLite, until the writer commits it.
//!
//! The node's own readers use the same connection, so they see everything at once. Other programs go on reading the last
//! commit. Whenever SQLite's transaction has been rolled back, the next one begins by repeating the [`Backlog`].

use std::time::Duration;

use rusqlite::{ErrorCode, Result};

use super::{CACHE_PAGES, Cache, Database, READER_WAIT, SPILL_PAGES, failure};
use crate::journal::backlog::{Backlog, Step};
use crate::os::files::change_time;
use crate::os::names::CAN_REMOVE_OPEN_FILES;
use crate::store::datadir::DataDir;
use crate::store::datadir::layout::{JOURNAL, JOURNAL_BACKLOG};

/// This many rows are written together. A checkpoint of a list can be late by as many rows.
const ROWS_AT_ONCE: usize = 512;
/// A commit forgets the cached subjects and services once there are more of either than this.
const MAX_CACHED: usize = 4_096;

/// Whether `error` says that another program has locked the file.
pub(in crate::journal) fn is_blocked(error: &rusqlite::Error) -> bool {
    error.sqlite_error_code() == Some(ErrorCode::DatabaseBusy)
}

impl Database {
    /// Runs `work` wholly or not at all. The result only lasts after a [`commit`](Self::commit), or once it is
    /// [in the backlog's file](Self::append_backlog).
    pub(in crate::journal) fn transaction<T>(&mut self, work: impl FnOnce(&mut Self) -> Result<T>) -> Result<T> {
        self.begin()?;
        let (marks, steps, other_rows) = (self.marks, self.backlog.steps.len(), self.other_rows());
        let done = work(self);
        if done.is_err() {
            self.marks = marks;
            self.backlog.steps.truncate(steps);
            self.roll_back();
            return done;
        }
        self.marks.transactions += 1;
        self.backlog.is_partial |= self.other_rows() != other_rows;
        if self.place.is_none() {
            self.commit(Duration::ZERO)?;
        }
        done
    }

    /// Returns a number that grows when a row changes without a step.
    fn other_rows(&self) -> u64 {
        self.connection.total_changes().wrapping_sub(self.backlog.rows)
    }

    /// Makes the changes that `steps` describe, and leaves `steps` empty. Many at once cost much less than each alone.
    pub(in crate::journal) fn take_steps(&mut self, steps: &mut Vec<Step>) -> Result<()> {
        let before = self.connection.total_changes();
        self.apply(steps)?;
        if self.place.is_some() {
            self.backlog.rows += self.connection.total_changes() - before;
            self.backlog.bytes += steps.iter().map(Step::bytes).sum::<u64>();
            self.backlog.steps.append(steps);
        }
        steps.clear();
        Ok(())
    }

    /// Each kind of step has tables of its own, so only the order within a kind matters.
    fn apply(&mut self, steps: &[Step]) -> Result<()> {
        let mut entries = Vec::new();
        let mut changes = Vec::new();
        for step in steps {
            match step {
                Step::Entry(entry, is_routine) => entries.push((entry, *is_routine)),
                Step::Instance(change) => changes.push(change),
                Step::Memo { topic, key, value } => self.keep(topic, key, value.as_deref())?,
            }
        }
        entries.chunks(ROWS_AT_ONCE).try_for_each(|entries| self.insert_entries(entries))?;
        // In the order of the table, SQLite reads and writes each page once. A service's own changes keep their order.
        changes.sort_by_cached_key(|change| self.cache.services.get(&change.key()).map(|(service, _)| service.id));
        changes.chunks(ROWS_AT_ONCE).try_for_each(|changes| self.change_lists(changes))
    }

    /// Whether anything waits for a commit.
    pub(in crate::journal) fn has_backlog(&self) -> bool {
        self.marks.transactions != self.backlog.committed
    }

    /// Begins SQLite's transaction unless it is open. Afterwards, statements see the backlog.
    pub(in crate::journal) fn begin(&mut self) -> Result<()> {
        if !self.connection.is_autocommit() {
            return Ok(());
        }
        if self.backlog.is_partial {
            return Err(failure(rusqlite::ffi::SQLITE_IOERR, "an earlier error has undone the last changes".into()));
        }
        self.run("BEGIN IMMEDIATE", [])?;
        self.place.iter_mut().for_each(|place| place.changed = change_time(&place.dir.join(JOURNAL)));
        // While another program reads, SQLite keeps the changed pages in memory. It would wait before each of them.
        let patience = self.connection.busy_timeout(Duration::ZERO);
        let backlog = std::mem::take(&mut self.backlog);
        let repeated = patience.and_then(|()| self.check_cache()).and_then(|()| self.apply(&backlog.steps));
        self.backlog = backlog;
        repeated.inspect_err(|_| self.roll_back())
    }

    /// Empties the cache at the beginning of SQLite's transaction, if the previous one was rolled back or another
    /// program has changed the file.
    fn check_cache(&mut self) -> Result<()> {
        let version = self.first("PRAGMA data_version", [], |row| row.get(0))?.unwrap_or_default();
        if self.cache.is_open || self.cache.version != version {
            self.cache = Cache { version, ..Cache::default() };
        }
        self.cache.is_open = true;
        Ok(())
    }

    fn roll_back(&mut self) {
        // After some errors, SQLite has ended the transaction by itself.
        let _ = self.run("ROLLBACK", []);
        let _ = self.connection.busy_timeout(READER_WAIT);
        self.close_log();
    }

    /// Closes the rollback log, which SQLite keeps open between transactions on Windows. Another program commits by
    /// removing that file, so it would fail.
    ///
    /// `journal_mode=OFF` closes the log, and would also remove it without `locking_mode=EXCLUSIVE`. The file must
    /// stay, because Windows may delay a removal while any handle is open. With `journal_mode=DELETE`, SQLite would
    /// find such a log again and undo its commit.
    pub(super) fn close_log(&self) {
        if CAN_REMOVE_OPEN_FILES || self.place.is_none() || self.check_place().is_err() {
            return;
        }
        for pragma in ["locking_mode=EXCLUSIVE", "journal_mode=OFF", "journal_mode=PERSIST", "locking_mode=NORMAL"] {
            // The last two restore the usual modes, so they run even after an error. An open log does the node no harm.
            let _ = self.connection.execute_batch(&format!("PRAGMA {pragma}"));
        }
    }

    /// Unlocks the file, if the backlog can repeat what that undoes.
    pub(in crate::journal) fn release(&mut self) {
        if !self.backlog.is_partial {
            self.roll_back();
        }
    }

    /// Writes all transactions to the database. If other programs read it for longer than `patience`, the error
    /// [`is_blocked`]. Nothing is lost then, but new readers have to wait for the next commit or [`release`](Self::release).
    pub(in crate::journal) fn commit(&mut self, patience: Duration) -> Result<()> {
        self.check_place()?;
        // The changed pages don't fit a file that somebody has overwritten since they were read.
        if self.place.as_ref().is_some_and(|place| place.changed != change_time(&place.dir.join(JOURNAL))) {
            self.release();
        }
        self.begin()?;
        self.write_services()?;
        self.keep("journal", "marks", serde_json::to_string(&self.marks).ok().as_deref())?;
        self.connection.busy_timeout(patience)?;
        let committed = self.run("COMMIT", []);
        self.connection.busy_timeout(if committed.is_ok() { READER_WAIT } else { Duration::ZERO })?;
        committed?;
        self.close_log();
        self.cache.is_open = false;
        if self.cache.subjects.len().max(self.cache.services.len()) > MAX_CACHED {
            (self.cache.subjects, self.cache.services) = Default::default();
        }
        self.backlog = Backlog::after(self.marks);
        // A file that stays does no harm, because it follows an earlier state.
        self.place.iter().for_each(|place| _ = DataDir::at(&place.dir).remove(JOURNAL_BACKLOG));
        Ok(())
    }

    /// Runs `work` and commits it at once.
    pub(in crate::journal) fn commit_with(&mut self, work: impl FnOnce(&mut Self) -> Result<()>) -> Result<()> {
        self.transaction(work)?;
        self.commit(READER_WAIT)
    }

    /// Brings the backlog's file up to date. Returns whether a kill would lose nothing now.
    pub(in crate::journal) fn append_backlog(&mut self) -> bool {
        let Some(place) = &self.place else { return false };
        self.marks.transactions == self.backlog.stored.transactions
            || (self.check_place().is_ok() && self.backlog.append(&place.dir, self.marks))
    }

    /// Returns the backlog of a journal that is only open for reading, and so can't repeat it.
    pub(in crate::journal) fn unapplied(&self) -> Option<&Backlog> {
        (self.place.is_none() && !self.backlog.steps.is_empty()).then_some(&self.backlog)
    }

    /// Runs `query` in one transaction, so that the file is only checked and locked once.
    pub(in crate::journal) fn reading<T>(&self, query: impl FnOnce(&Self) -> Result<T>) -> Result<T> {
        let connection = self.connection()?;
        if connection.is_autocommit() {
            let _transaction = connection.unchecked_transaction()?;
            return query(self);
        }
        // The changed pages may fill the usual cache, and SQLite would then read every other page anew for each row.
        connection.pragma_update(None, "cache_size", SPILL_PAGES + CACHE_PAGES)?;
        let result = query(self);
        connection.pragma_update(None, "cache_size", CACHE_PAGES).and(result)
    }
}
