//! Keeps rows in memory until they are written to the log. These rows have already taken effect. They are called
//! *pending* rows.
//!
//! Rows are pending for one of three reasons:
//! - They are subscriptions, and nobody waits until these are on disk.
//! - The operator has chosen the durability `interval`. New rows are then written to disk only every 100 ms by default.
//! - The disk can't be written at the moment, and the node continues without it.
//!
//! The next write to the log begins with all pending rows. They stay pending until that write has succeeded.

use std::collections::HashSet;

use crate::error::Result;
use crate::model::Row;
use crate::store::codec;

/// Outdated rows are only dropped when more than this many are pending.
const MIN_REPLACED_ROWS: usize = 10_000;

/// Beyond this many bytes, pending rows begin a new batch, because the size of a batch is limited.
const MAX_BATCH_BYTES: usize = if cfg!(test) { 64 << 10 } else { 64 << 20 };

/// Rows that haven't been written to the log yet, in encoded form and in the order in which they took effect.
#[derive(Debug, Default)]
pub(in crate::store) struct Pending {
    bytes: Vec<u8>,
    /// Offsets in `bytes` at which the second and each further batch begin. Rows that were added together are always in
    /// one batch.
    begins: Vec<usize>,
    rows: usize,
    drop_replaced_above: usize,
}

/// The size in bytes and the number of the pending rows at one moment. [`Pending::roll_back`] removes all later ones.
#[derive(Debug, Clone, Copy)]
pub(in crate::store) struct Savepoint(usize, usize);

impl Savepoint {
    /// Returns how many rows were waiting to be written to disk when this savepoint was created.
    pub(in crate::store) fn rows(self) -> usize {
        self.1
    }
}

impl Pending {
    /// Returns the rows as batches. There are several only if the disk couldn't be written for a long time.
    pub(in crate::store) fn batches(&self) -> impl Iterator<Item = &[u8]> {
        let ends = self.begins.iter().copied().chain([self.bytes.len()]);
        let batches = [0].into_iter().chain(self.begins.iter().copied()).zip(ends);
        batches.filter_map(|(begin, end)| self.bytes.get(begin..end)).filter(|batch| !batch.is_empty())
    }

    /// Returns the size of the encoded rows in bytes.
    pub(in crate::store) fn byte_count(&self) -> usize {
        self.bytes.len()
    }

    pub(in crate::store) fn rows(&self) -> usize {
        self.rows
    }

    /// Adds `rows`. If one of them is too large, none is added.
    pub(in crate::store) fn push<'r>(&mut self, rows: impl IntoIterator<Item = &'r Row>) -> Result<()> {
        let before = self.savepoint();
        if before.0 - self.begins.last().unwrap_or(&0) >= MAX_BATCH_BYTES {
            self.begins.push(before.0);
        }
        for row in rows {
            if let Err(error) = codec::push(&mut self.bytes, row) {
                self.roll_back(before);
                return Err(error);
            }
            self.rows += 1;
        }
        Ok(())
    }

    pub(in crate::store) fn savepoint(&self) -> Savepoint {
        Savepoint(self.bytes.len(), self.rows)
    }

    /// Removes all rows that were added after `savepoint` was created.
    pub(in crate::store) fn roll_back(&mut self, savepoint: Savepoint) {
        self.bytes.truncate(savepoint.0);
        self.begins.retain(|begin| *begin < savepoint.0);
        self.rows = savepoint.1;
    }

    /// Removes all rows, because they have been written. Some of the memory is kept for the next rows.
    pub(in crate::store) fn clear(&mut self) {
        self.bytes.clear();
        self.begins.clear();
        self.bytes.shrink_to(256 << 10);
        self.rows = 0;
        self.drop_replaced_above = 0;
    }

    /// Drops each row for whose key a newer one is pending, which limits the memory while the disk can't be written. To
    /// save time, this only happens when the number of rows has doubled.
    pub(in crate::store) fn drop_replaced(&mut self) {
        if self.rows <= self.drop_replaced_above.max(MIN_REPLACED_ROWS) {
            return;
        }
        let mut rows = Vec::new();
        if let Err(error) = codec::read(&self.bytes, &mut rows) {
            // This process encoded the rows itself, so an error here is a bug in nacre.
            return tracing::error!("pending rows can't be read: {error}");
        }
        let mut seen = HashSet::new();
        rows.reverse();
        rows.retain(|row| seen.insert(row.key()));
        rows.reverse();
        let mut tidied = Self { drop_replaced_above: rows.len() * 2, ..Self::default() };
        if rows.iter().all(|row| tidied.push([row]).is_ok()) {
            *self = tidied;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::fixtures::role_row;
    use crate::model::settings::SettingKey;

    #[test]
    fn memory_is_bounded_by_different_rows() {
        let mut pending = Pending::default();
        let row = |name: usize, at| {
            let row = role_row(&name.to_string(), at);
            if at > 0 { row } else { row.removal() }
        };
        for at in 0..100_000 {
            pending.push([&row(at % 100, at as u64)]).unwrap();
            pending.drop_replaced();
            assert!(pending.rows() <= MIN_REPLACED_ROWS + 1);
        }
        let mut rows = Vec::new();
        codec::read(&pending.bytes, &mut rows).unwrap();
        let last = rows.iter().rfind(|found| found.key() == row(7, 0).key());
        assert_eq!(last, Some(&row(7, 99_907)));
    }

    #[test]
    fn many_rows_are_several_batches_and_those_that_came_together_are_in_one() {
        let mut pending = Pending::default();
        let row = |name: String| Row::Setting(SettingKey::Namespace(name.into()), None);
        let rows: Vec<[Row; 2]> = (0..4_000).map(|at| [row(format!("{at} one")), row(format!("{at} two"))]).collect();
        rows.iter().for_each(|pair| pending.push(pair).unwrap());
        let before = pending.savepoint();
        pending.push([&row("refused".into())]).unwrap();
        pending.roll_back(before);
        let mut found = Vec::new();
        let mut batches = 0;
        for batch in pending.batches() {
            codec::read(batch, &mut found).unwrap();
            assert!(batch.len() < MAX_BATCH_BYTES + 100 && found.len().is_multiple_of(2));
            batches += 1;
        }
        assert!(batches > 1 && found == rows.concat(), "{batches} batches");
    }
}
