//! Remembers rows in little memory. A decoded row with its key takes several times its stored size.

use std::collections::HashMap;
use std::hash::BuildHasher;
use std::sync::LazyLock;

use foldhash::fast::FixedState;
use foldhash::quality::RandomState;

use crate::model::kind::RowKind;
use crate::model::{Row, RowKey};
use crate::store::codec;

/// Stands for a key. It has 128 bits and random seeds, so two keys practically never have the same one.
pub(super) type Fingerprint = [u64; 2];

pub(super) fn fingerprint(key: &RowKey) -> Fingerprint {
    static HASHERS: LazyLock<[RandomState; 2]> = LazyLock::new(Default::default);
    HASHERS.each_ref().map(|hasher| hasher.hash_one(key))
}

/// The valid rows of a store, in encoded form. An import compares neither pieces of texts nor ephemeral instances, so
/// only their keys are known.
#[derive(Default)]
pub(super) struct Index(HashMap<Fingerprint, Box<[u8]>, FixedState>);

impl Index {
    pub(super) fn apply(&mut self, row: &Row) -> Result<(), String> {
        let key = fingerprint(&row.key());
        if row.is_removal() {
            self.0.remove(&key);
        } else if matches!(RowKind::of(row), RowKind::TextPieces | RowKind::EphemeralInstances) {
            self.0.insert(key, Box::default());
        } else {
            self.0.insert(key, codec::encode(row).map_err(|error| error.message().to_owned())?.into());
        }
        Ok(())
    }

    pub(super) fn count(&self) -> u64 {
        self.0.len() as u64
    }

    pub(super) fn has(&self, key: &RowKey) -> bool {
        self.0.contains_key(&fingerprint(key))
    }

    /// Whether the store is known to have this very row. The key of a piece names its content.
    pub(super) fn has_same(&self, row: &Row) -> bool {
        let key = row.key();
        if RowKind::of(row) == RowKind::TextPieces { self.has(&key) } else { self.get(&key).as_ref() == Some(row) }
    }

    pub(super) fn get(&self, key: &RowKey) -> Option<Row> {
        decode(self.0.get(&fingerprint(key))?)
    }

    pub(super) fn rows(&self) -> impl Iterator<Item = Row> {
        self.0.values().filter_map(|bytes| decode(bytes))
    }
}

fn decode(bytes: &[u8]) -> Option<Row> {
    if bytes.is_empty() { None } else { codec::decode(bytes, bytes.len()).ok() }
}
