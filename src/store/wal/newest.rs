//! Finds the newest row of each key in a log without decoding the rows.
//!
//! When a log hasn't been compacted for a long time, later rows have replaced most of its rows. Decoding and applying a
//! row takes ten times as long as reading its key. So a starting node reads such a log twice. The first pass remembers
//! the last batch of each key, and the second pass skips all rows from earlier batches.
//!
//! Both passes use the same [`reader`](super::reader) and therefore ignore the same damaged batches. A row in a damaged
//! batch replaces nothing.

use std::collections::HashMap;
use std::hash::BuildHasher;

use foldhash::quality::RandomState;

use super::Generations;
use crate::error::Result;
use crate::store::datadir::DataDir;
use crate::store::{StoreError, codec, wal};

/// For each key, the number of the last batch that contains a row with this key. This takes 24 bytes per key, whatever
/// the length of the key.
#[derive(Debug, Default)]
pub(super) struct Newest {
    /// The keys are hashes of 128 bits with random seeds, so two of them are practically never equal.
    batches: HashMap<(u64, u64), u64, foldhash::fast::FixedState>,
    hashers: [RandomState; 2],
}

impl Newest {
    /// Reads the keys of the log in `folder`.
    pub(in crate::store) fn find(folder: &DataDir) -> Result<Self> {
        let mut newest = Self::default();
        wal::read(folder, &mut |batch, bytes| newest.note(batch, bytes))?;
        Ok(newest)
    }

    /// Reads the keys in some generations of a log. Fails if a batch is lost.
    pub(in crate::store) fn of(generations: &Generations) -> Result<Self, StoreError> {
        let mut newest = Self::default();
        generations.read(&mut |batch, bytes| newest.note(batch, bytes))?;
        Ok(newest)
    }

    /// Whether there is a row with the same key as the encoded `row`.
    pub(in crate::store) fn has(&self, row: &[u8]) -> bool {
        codec::split(row).flatten().any(|row| self.batches.contains_key(&self.hash(row.key)))
    }

    fn note(&mut self, batch: u64, bytes: &[u8]) -> Result<(), StoreError> {
        for row in codec::split(bytes) {
            let hash = self.hash(row?.key);
            self.batches.insert(hash, batch);
        }
        Ok(())
    }

    /// Whether a row in batch number `batch` is outdated, because a later batch contains a row with the same `key`.
    pub(in crate::store) fn is_replaced(&self, key: &[u8], batch: u64) -> bool {
        self.batches.get(&self.hash(key)).is_some_and(|last| *last > batch)
    }

    fn hash(&self, key: &[u8]) -> (u64, u64) {
        let [one, other] = &self.hashers;
        (one.hash_one(key), other.hash_one(key))
    }
}
