//! Lists the generations of a log in its file `tail`, so that a reader can tell whether the files belong together.
//!
//! A copy reads one file after the other, and a copy onto an older one leaves files behind. Each file is intact then, and
//! only the list shows that they are from different times or stores.
//!
//! ```text
//!  begin u64 | count u32 | count times (first batch u64, its crc32 u32) | crc32 u32 | zeros      (big endian)
//! ```

use std::collections::BTreeMap;

/// Zeros fill the list up to this size, so that the tail doesn't have to grow with the log.
const MIN_BYTES: usize = 3_072;
const ENTRY_BYTES: usize = 12;

/// The generations that a log consists of. A generation is listed before it gets its first batch, so one that is not
/// listed is empty or belongs to something else.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(in crate::store) struct GenerationList {
    /// The first batch of the log. A compaction raises it before `CURRENT`, so `CURRENT` is never ahead of it.
    pub(in crate::store) begin: u64,
    /// The checksum of the first batch of each generation, by the number of that batch.
    pub(in crate::store) checksums: BTreeMap<u64, u32>,
}

impl GenerationList {
    pub(in crate::store) fn has(&self, first: u64) -> bool {
        self.checksums.contains_key(&first)
    }

    /// Lists the generation that begins with this `batch`, whose number is `first`.
    pub(in crate::store) fn add(&mut self, first: u64, batch: &[u8]) {
        self.checksums.insert(first, crc32fast::hash(batch));
    }

    /// Returns the list of a log that begins with the batch `begin`.
    pub(in crate::store) fn beginning_at(&self, begin: u64) -> Self {
        Self { begin, checksums: self.checksums.clone().split_off(&begin) }
    }

    pub(super) fn encode(&self) -> Vec<u8> {
        let mut bytes = self.begin.to_be_bytes().to_vec();
        bytes.extend((self.checksums.len() as u32).to_be_bytes());
        for (first, checksum) in &self.checksums {
            bytes.extend(first.to_be_bytes());
            bytes.extend(checksum.to_be_bytes());
        }
        bytes.extend(crc32fast::hash(&bytes).to_be_bytes());
        bytes.resize(bytes.len().max(MIN_BYTES), 0);
        bytes
    }

    /// Returns `None` if the bytes are damaged.
    pub(super) fn decode(bytes: &[u8]) -> Option<Self> {
        let (begin, rest) = bytes.split_first_chunk()?;
        let (count, rest) = rest.split_first_chunk()?;
        let (entries, rest) = rest.split_at_checked((u32::from_be_bytes(*count) as usize).checked_mul(ENTRY_BYTES)?)?;
        if crc32fast::hash(bytes.get(..bytes.len() - rest.len())?) != u32::from_be_bytes(*rest.first_chunk()?) {
            return None;
        }
        let mut list = Self { begin: u64::from_be_bytes(*begin), ..Self::default() };
        for entry in entries.as_chunks::<ENTRY_BYTES>().0 {
            list.checksums.insert(u64::from_be_bytes(*entry.first_chunk()?), u32::from_be_bytes(*entry.last_chunk()?));
        }
        Some(list)
    }
}
