//! Appends batches to the newest generation, and makes them durable.
//!
//! ```text
//!  append: in sled's buffer -> flush: survives a kill -> sync: survives a power cut, and the tail has its number
//! ```
//!
//! Any error closes the generation, because nobody knows then which of its last batches are on the disk.

use super::sled::Engine;
use super::{Wal, record};
use crate::store::StoreError;
use crate::store::datadir::layout;

impl Wal {
    /// Adds all `batches` or none to sled's buffer. A kill loses them until they are [flushed](Self::flush).
    pub(in crate::store) fn append<'b>(
        &mut self,
        batches: impl IntoIterator<Item = &'b [u8]>,
    ) -> Result<(), StoreError> {
        // A copy onto the folder may have filled the open file of the engine with the batches of another store.
        if self.tail.as_ref().is_some_and(|tail| tail.is_overwritten()) {
            self.check_in_place()?;
        }
        let mut records = Vec::new();
        let mut next = self.next;
        let mut opening = None;
        for batch in batches {
            records.extend(record::encode(self.level, next, batch).ok_or("the batch is too large")?);
            opening = opening.or((next == self.first).then_some(batch));
            next += 1;
        }
        if let Some(batch) = opening.filter(|_| self.is_writable()) {
            self.list.add(self.first, batch);
            let listed = self.store_list();
            self.close_on_error(listed)?;
        }
        let inserted = self.engine()?.insert(records);
        self.close_on_error(inserted)?;
        self.next = next;
        Ok(())
    }

    /// Hands all batches to the operating system, so that they survive if this process is killed.
    pub(in crate::store) fn flush(&mut self) -> Result<(), StoreError> {
        let flushed = self.engine()?.flush();
        self.close_on_error(flushed)?;
        self.last = self.next - 1;
        Ok(())
    }

    /// Like [`flush`](Self::flush), and checks that the file of the batches is still in its place.
    pub(in crate::store) fn flush_in_place(&mut self) -> Result<(), StoreError> {
        self.write_in_place(Engine::flush)
    }

    /// Like [`flush_in_place`](Self::flush_in_place), but waits until the batches are on the disk. The tail gets the
    /// number of the last one, so the next start notices if one is missing.
    pub(in crate::store) fn sync(&mut self) -> Result<(), StoreError> {
        self.write_in_place(|engine| engine.flush().and_then(|()| engine.sync()))?;
        self.checkpoint.batch = self.last;
        self.write_checkpoint();
        Ok(())
    }

    fn write_in_place(&mut self, write: fn(&Engine) -> Result<(), StoreError>) -> Result<(), StoreError> {
        let written = write(self.engine()?);
        self.close_on_error(written)?;
        if !self.engine()?.is_in_place() {
            self.check_in_place()?;
        }
        self.last = self.next - 1;
        Ok(())
    }

    /// Whether a batch has been appended since the last [`sync`](Self::sync).
    pub(in crate::store) fn has_unsynced(&self) -> bool {
        self.checkpoint.batch + 1 < self.next
    }

    /// See [`Engine::prepare_for_more`].
    pub(in crate::store) fn prepare_for_more(&mut self, rows: u64) {
        self.engine.iter_mut().for_each(|engine| engine.prepare_for_more(rows));
    }

    pub(super) fn engine(&self) -> Result<&Engine, StoreError> {
        self.engine.as_ref().ok_or_else(|| "an earlier write has failed".into())
    }

    /// Closes the database if `result` is an error. Nobody knows then which of the last batches are on disk. So all
    /// batches since the last successful flush become invalid.
    pub(super) fn close_on_error(&mut self, result: Result<(), StoreError>) -> Result<(), StoreError> {
        if result.is_err()
            && let Some(engine) = self.engine.take()
        {
            // After a failed write, earlier data may be missing on the disk too. Another sync shows whether they are
            // there. If the sync fails, `distrust_older` makes the store write all its data again.
            if engine.sync().is_err() || !engine.is_in_place() {
                self.distrust_older();
            }
            // Windows may not remove a generation that is open.
            drop(engine);
            self.discard_uncertain();
        }
        result
    }

    /// Gives up all batches that may not have reached the operating system. The next batches get their numbers, so the
    /// next start ignores them.
    pub(super) fn discard_uncertain(&mut self) {
        self.next = self.last + 1;
        self.checkpoint.cut = self.next;
        self.write_checkpoint();
        self.sync_checkpoint();
        self.list.checksums.remove(&self.next);
        // Remove the newest folder of the log if it contains no valid data.
        if self.first == self.next
            && self.store_list().is_ok()
            && self.has_folder()
            && let Err(error) = self.fence.remove(self.first)
        {
            tracing::warn!("{} is unused but can't be removed: {error}", layout::generation(self.first));
        }
    }
}
