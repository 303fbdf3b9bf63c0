//! Adds any number of rows to a log, all or none, without holding them in memory.
//!
//! The rows go to a *draft*, a generation in a folder whose name no reader looks for. When the draft is complete and has
//! been read back, one rename makes it the next generation. Its batches count from that moment, because batches after
//! the tail are used up to the first gap.

use std::io;

use super::sled::Engine;
use super::{Generations, Wal, record};
use crate::model::Row;
use crate::model::format::Level;
use crate::store::datadir::layout::{DB_FILE, IMPORT};
use crate::store::datadir::tail::GenerationList;
use crate::store::datadir::{DataDir, Source};
use crate::store::{COPY_BATCH_BYTES, StoreError, codec};

/// Rows that are no part of the log yet. Dropping the draft removes them.
pub(in crate::store) struct Draft {
    engine: Engine,
    place: Place,
    /// The numbers of the first batch and of the one that is being filled.
    first: u64,
    next: u64,
    batch: Vec<u8>,
    /// The entry that the list of the log gets for the draft, unless that is empty.
    entry: GenerationList,
    level: Level,
    rows: u64,
}

/// The data folder that has the draft.
struct Place(DataDir);

impl Drop for Place {
    fn drop(&mut self) {
        // If the folder stays, the next process that opens the log removes it.
        let _ = self.0.remove_folder(IMPORT);
    }
}

/// Removes the draft of a process that was killed. The caller holds the lock of `folder`.
pub(super) fn remove_abandoned(folder: &DataDir) {
    match folder.remove_folder(IMPORT) {
        Ok(()) => {
            tracing::warn!("an import into the data folder was interrupted, so none of its rows is there")
        }
        Err(error) if error.kind() == io::ErrorKind::NotFound => {}
        Err(error) => {
            tracing::warn!(
                %error,
                "an import was interrupted, and its folder {IMPORT} can't be removed"
            )
        }
    }
}

impl Draft {
    pub(in crate::store) fn push(&mut self, row: &Row) -> Result<(), StoreError> {
        codec::push(&mut self.batch, row).map_err(|error| error.message().to_owned())?;
        self.level = self.level.max(row.level());
        self.rows += 1;
        if self.batch.len() < COPY_BATCH_BYTES { Ok(()) } else { self.end_batch() }
    }

    fn end_batch(&mut self) -> Result<(), StoreError> {
        if !self.batch.is_empty() {
            self.engine.insert(record::encode(self.level, self.next, &self.batch).ok_or("the batch is too large")?)?;
            if self.next == self.first {
                self.entry.add(self.first, &self.batch);
            }
            self.next += 1;
            self.batch.clear();
        }
        Ok(())
    }

    /// Brings all rows to the disk, and reads them back.
    fn settle(&mut self) -> Result<(), StoreError> {
        self.end_batch()?;
        self.engine.flush()?;
        self.engine.sync()?;
        let sources = vec![Source { first: self.first, path: self.place.0.path().join(IMPORT).join(DB_FILE) }];
        Generations { sources, first: self.first, last: self.next - 1 }.verify()
    }
}

impl Wal {
    /// Begins a draft. The log must get no other batches until it has adopted the draft.
    pub(in crate::store) fn begin_draft(&self) -> Result<Draft, StoreError> {
        let place = Place(self.folder.clone());
        let engine = Engine::create(&self.folder.checked_path(IMPORT)?)?;
        engine.insert_marker()?;
        Ok(Draft {
            engine,
            place,
            first: self.next,
            next: self.next,
            batch: Vec::new(),
            entry: GenerationList::default(),
            level: self.level,
            rows: 0,
        })
    }

    /// Appends `draft`. The log then has this many valid `rows`, of a node that last ran at `alive_ms`. `prepare` runs
    /// when nothing but the rename is left to do. After an error, the log has none of the new rows.
    pub(in crate::store) fn adopt(
        &mut self,
        mut draft: Draft,
        rows: u64,
        alive_ms: u64,
        prepare: impl FnOnce() -> Result<(), StoreError>,
    ) -> Result<(), StoreError> {
        draft.settle()?;
        // Windows renames no folder with an open file in it.
        drop(draft.engine);
        // A start right after the rename must know how old the instances are.
        self.checkpoint.alive_ms = alive_ms;
        self.checkpoint.complete_ms = alive_ms;
        // This writes CURRENT and the tail of a new log, and frees the name of the next generation.
        self.begin_generation()?;
        self.abandon_generation();
        self.raise_level(draft.level);
        prepare()?;
        self.fence
            .promote(IMPORT, draft.first)
            .map_err(|error| StoreError::because(format!("{IMPORT} can't be renamed"), &error))?;
        self.list.checksums.extend(draft.entry.checksums);
        // If the list lacked the draft, the next start would take it for a foreign generation.
        self.checkpoint.has_list = self.store_list().is_ok();
        self.next = draft.next;
        self.last = draft.next - 1;
        self.checkpoint.batch = self.last;
        self.note_alive(rows, self.checkpoint.logged_rows + draft.rows, alive_ms, true);
        self.sync_tail();
        Ok(())
    }
}
