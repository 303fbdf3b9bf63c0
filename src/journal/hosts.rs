//! Finds the entries that may be about an instance on some host, without an index in the file that each change pays for.
//!
//! The first such search notes two bytes of each entry in memory, and later ones only add the entries that are new.

use std::collections::BTreeMap;
use std::hash::BuildHasher;

use foldhash::fast::RandomState;
use rusqlite::Result;

use super::database::Database;
use super::entries::text;
use crate::model::address::canonical;

/// The ids of entries have holes, so they are kept in blocks of this many.
const BLOCK: usize = 256;

/// A hash of the host of each entry, or 0 if it is about no instance. It may outlast its entry.
#[derive(Default)]
pub(super) struct Hosts {
    /// The hashes by the first id of their block.
    blocks: BTreeMap<i64, Box<[u16; BLOCK]>>,
    last_id: i64,
    hasher: RandomState,
}

impl Hosts {
    fn hash(&self, host: &str) -> u16 {
        (self.hasher.hash_one(canonical(host)) as u16).max(1)
    }

    fn catch_up(&mut self, database: &Database) -> Result<()> {
        let sql = "SELECT id, instance FROM entries WHERE id > ? ORDER BY id";
        let mut statement = database.connection()?.prepare_cached(sql)?;
        let mut rows = statement.query([self.last_id])?;
        while let Some(row) = rows.next()? {
            let id: i64 = row.get(0)?;
            if let Some((host, _)) = text(row, 1)?.rsplit_once(':') {
                let (hash, at) = (self.hash(host), id.rem_euclid(BLOCK as i64));
                let block = self.blocks.entry(id - at).or_insert_with(|| Box::new([0; BLOCK]));
                block.iter_mut().skip(at as usize).take(1).for_each(|place| *place = hash);
            }
            self.last_id = id;
        }
        Ok(())
    }
}

impl Database {
    /// Returns the ids of all entries about instances at `typed`, which is `ip` or `ip:port`, and maybe of some others.
    /// It stops after `limit` of them.
    pub(super) fn ids_at(&self, typed: &str, limit: usize) -> Result<Vec<i64>> {
        let mut hosts = self.copies()?.hosts.borrow_mut();
        hosts.catch_up(self)?;
        let wanted = [typed, typed.rsplit_once(':').map_or(typed, |(host, _)| host)].map(|host| hosts.hash(host));
        let all = hosts.blocks.iter().flat_map(|(first, block)| block.iter().zip(*first..));
        Ok(all.filter(|(hash, _)| wanted.contains(hash)).map(|(_, id)| id).take(limit).collect())
    }
}
