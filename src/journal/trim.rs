//! Keeps the journal within its age and size.
//!
//! Trimming moves the marks from which entries and lists are kept. A [`Sweep`] then removes what lies before them, in
//! small steps, so that readers and new entries get their turn. When the size is the reason, lists and routine entries
//! go first as long as they take most of the room. So a client that registers all day doesn't erase what operators did.

use rusqlite::Result;

use super::database::{Database, signed, unsigned};

/// One step of a sweep removes at most this many entries.
const STEP_ENTRIES: i64 = 2_000;
/// One step of a sweep looks at the lists of at most this many services.
const STEP_SERVICES: i64 = 100;
/// An entry takes about this many bytes besides its detail, with its subject and its indexes.
const ENTRY_BYTES: i64 = 160;
/// A journal that is too large gives up one of this many parts.
const PARTS: u64 = 8;

/// How far the removal of old rows has come.
#[derive(Debug, Clone, Copy)]
pub(super) enum Sweep {
    /// The entries before this time are done.
    Entries(i64),
    /// The services up to this id are done.
    Lists(i64),
}

impl Database {
    pub(super) fn keep_entries_from(&mut self, at_ms: u64) {
        self.marks.entries_from_ms = self.marks.entries_from_ms.max(at_ms);
    }

    /// Gives up everything before `at_ms`.
    pub(super) fn keep_from(&mut self, at_ms: u64) -> Sweep {
        self.keep_entries_from(at_ms);
        self.marks.lists_from_ms = self.marks.lists_from_ms.max(at_ms);
        Sweep::Entries(0)
    }

    /// Gives up the oldest part of the past. Returns `None` if there is none, so that the present lists must be what
    /// takes the room.
    pub(super) fn give_way(&mut self) -> Result<Option<Sweep>> {
        let number = |sql, value: i64| self.first(sql, [value], |row| unsigned(row, 0)).map(Option::unwrap_or_default);
        let lasting =
            number("SELECT coalesce(sum(octet_length(detail) + ?), 0) FROM entries WHERE NOT is_routine", ENTRY_BYTES)?;
        let only_lists = lasting * 2 <= self.size()?.0;
        let from_ms = if only_lists { self.marks.lists_from_ms } else { self.marks.entries_from_ms };
        let part = number("SELECT count(*) FROM entries WHERE time_ms >= ?", signed(from_ms))? / PARTS;
        let sql = "SELECT time_ms + 1 FROM entries WHERE time_ms >= ? ORDER BY time_ms LIMIT 1 OFFSET ?";
        let at_ms = self.first(sql, [from_ms, part].map(signed), |row| unsigned(row, 0))?;
        let Some(at_ms) = at_ms.filter(|at_ms| *at_ms <= self.marks.until_ms + 1) else { return Ok(None) };
        self.marks.lists_from_ms = self.marks.lists_from_ms.max(at_ms);
        Ok(Some(if only_lists { Sweep::Entries(0) } else { self.keep_from(at_ms) }))
    }

    /// Removes all lists. They are known again when the journal has read them anew.
    pub(super) fn drop_lists(&mut self) -> Result<()> {
        self.marks.lists_from_ms = self.marks.until_ms;
        self.connection.execute_batch("DELETE FROM states; DELETE FROM services; DELETE FROM gaps;")
    }

    /// Takes one step of a sweep, and returns the next.
    pub(super) fn sweep(&mut self, step: Sweep) -> Result<Option<Sweep>> {
        let (entries_from, lists_from) = (signed(self.marks.entries_from_ms), signed(self.marks.lists_from_ms));
        match step {
            Sweep::Entries(done_ms) => {
                let sql = "DELETE FROM entries WHERE id IN (SELECT id FROM entries WHERE time_ms >= ? AND time_ms < ? \
                    AND (is_routine OR time_ms < ?) ORDER BY time_ms LIMIT ?) RETURNING time_ms";
                let removed: Vec<i64> =
                    self.all(sql, [done_ms, lists_from, entries_from, STEP_ENTRIES], |row| row.get(0))?;
                Ok(Some(removed.into_iter().max().map_or(Sweep::Lists(0), Sweep::Entries)))
            }
            Sweep::Lists(done) => {
                let sql = "SELECT id, last_ms FROM services WHERE id > ? ORDER BY id LIMIT ?";
                let services = self.all(sql, [done, STEP_SERVICES], |row| Ok((row.get(0)?, row.get(1)?)))?;
                let mut removed = 0;
                for &(service, last_ms) in &services {
                    removed += self.sweep_list(service, last_ms, lists_from)?;
                    if removed as i64 >= STEP_ENTRIES {
                        return Ok(Some(Sweep::Lists(service)));
                    }
                }
                if let Some((last, _)) = services.last() {
                    return Ok(Some(Sweep::Lists(*last)));
                }
                self.run("DELETE FROM gaps WHERE service = 0 AND to_ms < ?", [lists_from])?;
                self.subjects.clear();
                self.run(
                    "DELETE FROM subjects WHERE NOT EXISTS (SELECT 1 FROM entries WHERE subject = subjects.id)",
                    [],
                )?;
                Ok(None)
            }
        }
    }

    /// Removes the rows that no list from `from_ms` on needs, and returns their number.
    fn sweep_list(&self, service: i64, last_ms: i64, from_ms: i64) -> Result<usize> {
        self.run("DELETE FROM gaps WHERE service = ? AND to_ms < ?", [service, from_ms])?;
        if last_ms < from_ms
            && self.last_gap(service, i64::MAX)?.is_none()
            && self.replay(service, from_ms)?.0.is_empty()
        {
            self.run("DELETE FROM services WHERE id = ?", [service])?;
            return self.run("DELETE FROM states WHERE service = ?", [service]);
        }
        let sql = "DELETE FROM states WHERE service = ?1 AND (at_ms, number) < (SELECT at_ms, number FROM states \
            WHERE service = ?1 AND at_ms <= ?2 AND ip IS NULL ORDER BY at_ms DESC, number DESC LIMIT 1)";
        self.run(sql, [service, from_ms])
    }

    /// Gives some unused pages of the file back to the disk.
    pub(super) fn shrink(&self) -> Result<()> {
        self.all("PRAGMA incremental_vacuum(1000)", [], |_| Ok(())).map(drop)
    }
}
