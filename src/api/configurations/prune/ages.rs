//! Counts for how long this node has run since it first had each entry of the history.
//!
//! The numbers of the entries come from dates, so they say nothing about that. Each entry has a count of its own, under a
//! hash of its key and number. An entry without a count is new. So a lost or outdated file only keeps entries longer.
//!
//! The previous text of a value is counted in the same way, under its random version.
//!
//! The file has 16 bytes for each entry: the hash and the age in seconds. A CRC-32 of them follows. All are little-endian.

use std::collections::HashSet;
use std::io::{ErrorKind, Write};
use std::path::PathBuf;
use std::time::Duration;

use crate::model::configuration::Key;
use crate::model::configuration::value::ValueKey;
use crate::registry::Configurations;
use crate::store::datadir::DataDir;
use crate::store::datadir::layout::HISTORY_AGES;

const DAY_S: u64 = 86_400;
/// The file is written so rarely that this many entries go to the disk in a second, but at least once an hour.
const ENTRIES_PER_S: u64 = 10;
const LONGEST_PAUSE_S: u64 = 3_600;
/// While the entries only grow older, the file is written no more often than this, because the node may be at rest.
const REST_PAUSE_S: u64 = 1_800;

/// The ages of the entries. Times are in seconds since the start of the node.
pub(super) struct Ages {
    dir: Option<DataDir>,
    /// The hash of each entry with its age at `counted_s`, in order. It is `None` until the file has been read.
    ages: Option<Vec<(u64, u64)>>,
    counted_s: u64,
    /// When the file was last written, and how many entries with an age it has.
    stored: (u64, usize),
}

impl Ages {
    pub(super) fn new(dir: Option<PathBuf>) -> Self {
        Self { dir: dir.as_deref().map(DataDir::at), ages: None, counted_s: 0, stored: (0, 0) }
    }

    /// Counts on to the `run_time`, and returns the entries that are `days` old. A deletion stays for at least a day,
    /// because listeners only hear of one that the node knows. This visits the whole history.
    pub(super) fn overdue(
        &mut self,
        table: &Configurations,
        run_time: impl FnOnce() -> Duration,
        days: u64,
    ) -> Vec<(Key, u64)> {
        let known = self.ages.take().unwrap_or_else(|| {
            let stored = self.dir.as_ref().map(read).unwrap_or_default();
            self.stored.1 = stored.len();
            stored
        });
        let previous = table.all_previous();
        // The time is read last, so that no entry is counted from before its arrival.
        let (mut entries, now_s) = (table.oldest(u64::MAX, usize::MAX), run_time().as_secs());
        let passed_s = now_s.saturating_sub(std::mem::replace(&mut self.counted_s, now_s));
        let (mut ages, mut kept_keys) = (Vec::with_capacity(entries.len()), HashSet::new());
        let mut count = |hash: u64| {
            let age_s = age_in(&known, hash).map_or(0, |age_s| age_s.saturating_add(passed_s));
            ages.push((hash, age_s));
            age_s
        };
        previous.iter().for_each(|(_, value)| _ = count(value.version));
        entries.retain(|(key, number)| {
            let id = key.id();
            let age_s = count(id.rotate_left(32) ^ number);
            // An import can bring earlier entries later, and the history of a key must get no hole.
            if age_s < days * DAY_S || (age_s < DAY_S && table.is_deletion(key, *number)) {
                kept_keys.insert(id);
            }
            !kept_keys.contains(&id)
        });
        ages.sort_unstable();
        self.ages = Some(ages);
        entries
    }

    /// Returns the previous texts of values that were `days` old when [`overdue`](Self::overdue) last counted.
    pub(super) fn overdue_previous(&self, table: &Configurations, days: u64) -> Vec<(ValueKey, u64)> {
        let all = table.all_previous().into_iter().map(|(key, value)| (key, value.version));
        all.filter(|(_, version)| age_in(self.ages.as_deref().unwrap_or_default(), *version) >= Some(days * DAY_S))
            .collect()
    }

    pub(super) fn store_if_due(&mut self) {
        let (Some(dir), Some(ages), (stored_s, stored)) = (&self.dir, &self.ages, self.stored) else { return };
        let aged = ages.iter().filter(|(_, age_s)| *age_s > 0).count();
        // The first write of a run doesn't wait, or a node that restarts often would keep its history for ever.
        let shortest_s = if aged == stored && stored_s > 0 { REST_PAUSE_S } else { 1 };
        let pause_s = (ages.len() as u64 / ENTRIES_PER_S).clamp(shortest_s, LONGEST_PAUSE_S);
        if self.counted_s < stored_s + pause_s || ages.len() + stored == 0 {
            return;
        }
        let mut bytes: Vec<u8> =
            ages.iter().flat_map(|(hash, age_s)| [*hash, *age_s]).flat_map(u64::to_le_bytes).collect();
        bytes.extend(crc32fast::hash(&bytes).to_le_bytes());
        match dir.replace(HISTORY_AGES, |file| file.write_all(&bytes)) {
            Ok(()) => self.stored = (self.counted_s, aged),
            Err(error) => {
                tracing::warn!(%error, "{HISTORY_AGES} can't be written, so a restart keeps the history longer")
            }
        }
    }
}

fn age_in(ages: &[(u64, u64)], hash: u64) -> Option<u64> {
    ages.get(ages.binary_search_by_key(&hash, |(hash, _)| *hash).ok()?).map(|(_, age_s)| *age_s)
}

fn read(dir: &DataDir) -> Vec<(u64, u64)> {
    let read = dir.read(HISTORY_AGES).and_then(|bytes| decode(&bytes).ok_or_else(|| ErrorKind::InvalidData.into()));
    if let Some(error) = read.as_ref().err().filter(|error| error.kind() != ErrorKind::NotFound) {
        tracing::warn!(%error, "{HISTORY_AGES} can't be read, so the retention of the history begins anew");
    }
    read.unwrap_or_default()
}

fn decode(bytes: &[u8]) -> Option<Vec<(u64, u64)>> {
    let (body, _) =
        bytes.split_last_chunk().filter(|(body, sum)| crc32fast::hash(body) == u32::from_le_bytes(**sum))?;
    let pairs = body.as_chunks().0.as_chunks().0.iter();
    Some(pairs.map(|[hash, age_s]| (u64::from_le_bytes(*hash), u64::from_le_bytes(*age_s))).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ages_that_only_grow_are_seldom_written() {
        let folder = tempfile::tempdir().unwrap();
        let mut ages = Ages::new(Some(folder.path().to_owned()));
        let is_written = |minute: &u64| {
            ages.counted_s = minute * 60;
            let entries = [0, 40].into_iter().filter_map(|since| Some((since, minute.checked_sub(since)? * 60)));
            ages.ages = Some(entries.collect());
            ages.store_if_due();
            std::fs::remove_file(folder.path().join(HISTORY_AGES)).is_ok()
        };
        assert_eq!((0..80).filter(is_written).collect::<Vec<_>>(), [1, 31, 41, 71]);
    }
}
