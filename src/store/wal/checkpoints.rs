//! Updates the times, the row counts, the flags and the list of generations in the file `tail`.

use super::Wal;
use crate::os::liveness::LivenessMark;
use crate::store::datadir::tail::Checkpoint;
use crate::store::{Ending, StoreError};

/// Two readings of the same lead of the cluster's clock differ by up to this many ms.
const LEAD_JITTER_MS: u64 = 10;

impl Wal {
    /// Returns how the last run has ended. Call this before anything is noted.
    pub(in crate::store) fn last_ending(&self) -> Ending {
        match self.checkpoint.is_running {
            false => Ending::Closed,
            true if LivenessMark::exists(&self.folder.tail()) => Ending::Killed,
            true => Ending::Vanished,
        }
    }

    /// Says for the next [`note_alive`](Self::note_alive) whether the node runs on after it.
    pub(in crate::store) fn mark_running(&mut self, is_running: bool) {
        self.checkpoint.is_running = is_running;
    }

    pub(in crate::store) fn begin_liveness_mark(&self) {
        self.tail.iter().for_each(|tail| tail.begin_liveness_mark(&self.folder.tail()));
    }

    pub(in crate::store) fn has_note(&self) -> bool {
        self.checkpoint.has_note
    }

    pub(in crate::store) fn set_has_note(&mut self, has_note: bool) {
        if std::mem::replace(&mut self.checkpoint.has_note, has_note) != has_note {
            self.write_checkpoint();
            self.sync_checkpoint();
        }
    }

    /// Returns when the tail has the list of generations on the disk. Does nothing before the tail is open.
    pub(super) fn store_list(&mut self) -> Result<(), StoreError> {
        let Some(tail) = &self.tail else { return Ok(()) };
        tail.write_list(&self.list).map_err(|error| self.unwritable("the tail", &error))?;
        if !std::mem::replace(&mut self.checkpoint.has_list, true) {
            self.write_checkpoint();
        }
        Ok(())
    }

    /// Writes the current time to the file `tail`, so that the next start knows how long the node was down. `rows` is
    /// the number of rows that the node holds, and `logged_rows` also counts the outdated rows in the log.
    /// `is_complete` is true when the log contains every row of the node.
    pub(in crate::store) fn note_alive(&mut self, rows: u64, logged_rows: u64, wall_now_ms: u64, is_complete: bool) {
        self.checkpoint.rows = rows;
        self.checkpoint.logged_rows = logged_rows;
        self.checkpoint.alive_ms = wall_now_ms;
        if is_complete {
            self.checkpoint.complete_ms = wall_now_ms;
        }
        self.noted = self.checkpoint;
        self.write_checkpoint();
    }

    /// Returns the time that [`note_alive`](Self::note_alive) has written last.
    pub(in crate::store) fn noted_ms(&self) -> u64 {
        self.noted.alive_ms
    }

    /// Does the job of [`note_alive`](Self::note_alive) without the disk, if only the time has changed since its
    /// last call. Returns `false` if the caller has to use that method instead.
    pub(in crate::store) fn note_rest(&mut self, rows: u64, wall_now_ms: u64) -> bool {
        let now = self.checkpoint;
        let noted = self.noted;
        let is_at_rest = self.is_writable()
            && (now.batch, rows, noted.alive_ms) == (noted.batch, noted.rows, noted.complete_ms)
            && now.ahead_ms.abs_diff(noted.ahead_ms) <= LEAD_JITTER_MS
            && self.tail.as_ref().is_some_and(|tail| tail.prolong(&self.folder.tail(), wall_now_ms));
        if is_at_rest {
            self.checkpoint = Checkpoint { alive_ms: wall_now_ms, complete_ms: wall_now_ms, ..now };
        }
        is_at_rest
    }

    /// Says for the next checkpoint by how many ms the cluster clock is ahead of the system clock.
    pub(in crate::store) fn note_ahead(&mut self, ahead_ms: u64) {
        self.checkpoint.ahead_ms = ahead_ms;
    }

    /// Waits until the file `tail` is on disk. Does nothing if no batches have been synced since the last call.
    pub(in crate::store) fn sync_tail(&mut self) {
        if self.synced_tail != self.checkpoint.batch {
            self.sync_checkpoint();
        }
    }

    /// Waits until the file `tail` is on disk, even if only its time or its flags have changed.
    pub(in crate::store) fn sync_checkpoint(&mut self) {
        let Some(tail) = &self.tail else { return };
        match tail.sync() {
            Ok(()) => self.synced_tail = self.checkpoint.batch,
            Err(error) => tracing::warn!("the tail can't be synced: {error}"),
        }
    }

    pub(super) fn write_checkpoint(&mut self) {
        if let Some(tail) = &self.tail
            && let Err(error) = tail.write(&self.checkpoint)
        {
            // At worst, the next start doesn't notice a missing end of the log. That is better than refusing writes now.
            tracing::warn!("the tail can't be written: {error}");
        }
    }
}
