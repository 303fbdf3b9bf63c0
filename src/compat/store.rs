//! Keeps the released signatures of the methods whose `try_` forms return a [`StoreError`].

use std::path::PathBuf;

use crate::error::Result;
use crate::model::Row;
use crate::store::datadir::layout::SNAPSHOT;
use crate::store::raft_log::{RaftLog, RaftLogUpdate, Snapshot};
use crate::store::{Store, StoreError};

impl Store {
    /// Makes the store accept writes after a start or a failure. `rows` are all rows of the node. Returns where damaged
    /// files have been kept.
    pub fn start_generation(&mut self, rows: &mut dyn Iterator<Item = Row>) -> Result<Option<PathBuf>> {
        self.try_start_generation(rows).map_err(StoreError::into_error)
    }

    /// Stores all `rows` or none, as durably as the options demand.
    pub fn append<'r>(&mut self, rows: impl IntoIterator<Item = &'r Row>) -> Result<()> {
        self.try_append(rows).map_err(StoreError::into_error)
    }

    /// Does the periodic work. Call this at least every 100 ms, with the number of `rows` that the node holds.
    pub fn tick(&mut self, wall_now_ms: u64, rows: impl Fn() -> u64) -> Result<()> {
        self.try_tick(wall_now_ms, rows).map_err(StoreError::into_error)
    }

    /// Copies the next of all valid `rows` for a compaction. Returns true after the last one.
    pub fn compact(&mut self, rows: &mut dyn Iterator<Item = Row>) -> Result<bool> {
        self.try_compact(rows).map_err(StoreError::into_error)
    }
}

impl RaftLog {
    /// Applies `update` in memory and writes it to disk. After an error, call [`rewrite`](Self::rewrite).
    pub fn write(&mut self, update: RaftLogUpdate) -> Result<(), String> {
        self.try_write(update).map_err(|error| error.to_string())
    }

    /// Copies the content to a new file, and removes the older files.
    pub fn rewrite(&mut self) -> Result<(), String> {
        self.try_rewrite().map_err(|error| error.to_string())
    }

    /// Removes the snapshot durably. After an error the snapshot may or may not exist.
    pub fn remove_snapshot(&mut self) -> Result<(), String> {
        self.snapshots().remove().map_err(|error| format!("{SNAPSHOT} can't be removed: {error}"))
    }

    /// Reads the whole snapshot. A damaged snapshot counts as missing, which is logged as an error.
    pub fn snapshot(&self) -> Result<Option<Snapshot>, String> {
        let unreadable = |error: std::io::Error| format!("{SNAPSHOT} can't be read: {error}");
        let Some((head, body)) = self.snapshots().open().map_err(unreadable)? else { return Ok(None) };
        Ok(Some(Snapshot { head, body: body.read(0, usize::MAX).map_err(unreadable)? }))
    }
}
