//! Chooses and removes the oldest part of the journal.
//!
//! Entries go in the order in which they were written, whatever their dates are. A [`Sweep`] removes them in small steps,
//! so that readers and new entries get their turn. When the size is the reason, lists and routine entries go first as
//! long as they take most of the room, and otherwise the kind that has most. So a client that registers all day doesn't
//! erase what operators did.

use std::collections::BTreeSet;

use rusqlite::{Result, params};
use serde::{Deserialize, Serialize};

use super::database::{Database, signed, unsigned};
use super::entries::ENTRY_BYTES;
use super::{Memo, lists};
use crate::model::journal::Kind;

/// One step of a sweep removes at most this many entries.
const STEP_ENTRIES: i64 = 2_000;
/// One step of a sweep looks at the lists of at most this many services.
const STEP_SERVICES: i64 = 500;
/// A row of a list takes about this many bytes besides its look.
const STATE_BYTES: u64 = 40;
/// The retention is divided by this many milestones, so an entry stays for up to one such part longer.
const MILESTONES: u64 = 100;
/// Selects the entries after an id that stand for a change of the lists.
const OF_LISTS: &str = "FROM entries WHERE id > ? AND (is_routine OR instance NOT NULL)";

/// The entries that a sweep removes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Choice {
    All,
    Routine,
    /// Those of this kind that are no routine.
    Lasting(Kind),
}

/// How far the removal of old rows has come.
#[derive(Debug, Clone, Copy)]
pub(super) enum Sweep {
    Entries {
        choice: Choice,
        done_id: i64,
        last_id: i64,
    },
    /// The services up to this id are done.
    Lists(i64),
}

/// The rows of one service that a sweep removes, by their primary keys.
struct Outdated {
    /// The removals and the replaced rows after the checkpoint.
    rows: Vec<[i64; 3]>,
    /// The row that begins the last checkpoint. The sweep removes it and all earlier rows.
    checkpoint: Option<[i64; 3]>,
    /// Whether the service had no instance at the earliest time that is kept.
    is_list_empty: bool,
}

/// How far the journal had come at some run time.
#[derive(Serialize, Deserialize)]
struct Milestone {
    run_ms: u64,
    last_id: i64,
    list_ms: u64,
}

impl Database {
    /// Gives up what the journal has had for `retention_ms` of run time. Call this regularly, because it sets milestones.
    pub(super) fn expire(&mut self, retention_ms: u64) -> Result<Option<Sweep>> {
        let stored = self.memo("journal", "milestones")?.and_then(|json| serde_json::from_str(&json).ok());
        let (mut milestones, run_ms): (Vec<Milestone>, _) = (stored.unwrap_or_default(), self.marks.run_ms);
        // An earlier release drops the run time.
        milestones.retain(|milestone| milestone.run_ms <= run_ms);
        if milestones.last().is_none_or(|last| run_ms - last.run_ms >= retention_ms / MILESTONES) {
            let list_ms = self.laps.list_time(self.marks.until_ms);
            milestones.push(Milestone { run_ms, last_id: self.marks.last_id, list_ms });
        }
        let passed = milestones.partition_point(|milestone| run_ms - milestone.run_ms >= retention_ms);
        let last = milestones.drain(..passed).next_back();
        self.keep_memo(&Memo {
            topic: "journal",
            key: "milestones".into(),
            value: serde_json::to_string(&milestones).ok(),
        })?;
        Ok(last.map(|last| self.give_up(Choice::All, last.last_id, last.list_ms)))
    }

    /// Gives up the chosen entries up to `last_id`, and the lists before the list time `list_ms`.
    pub(super) fn give_up(&mut self, choice: Choice, last_id: i64, list_ms: u64) -> Sweep {
        self.marks.lists_from_ms = self.marks.lists_from_ms.max(list_ms);
        self.marks.lists_after_id = self.marks.lists_after_id.max(last_id);
        Sweep::Entries { choice, done_id: 0, last_id }
    }

    /// Gives up about `bytes` of the past. Returns `None` if the present lists are what takes the room.
    pub(super) fn give_way(&mut self, bytes: u64) -> Result<Option<Sweep>> {
        let number = |sql: &str, value| self.first(sql, [value], |row| unsigned(row, 0)).map(Option::unwrap_or_default);
        let sql =
            "SELECT sum(octet_length(detail) + ?), count(*), kind FROM journal WHERE NOT is_routine GROUP BY kind";
        let kinds = self.all(sql, [signed(ENTRY_BYTES)], |row| {
            Ok((unsigned(row, 0)?, unsigned(row, 1)?, Kind::named(row.get_ref(2)?.as_str()?)))
        })?;
        let lasting: u64 = kinds.iter().map(|(bytes, ..)| bytes).sum();
        let changes = number(&format!("SELECT count(*) {OF_LISTS}"), self.marks.lists_after_id)?;
        let routine = "SELECT coalesce(sum(octet_length(detail) + ?), 0) FROM entries WHERE is_routine";
        let routine = number(routine, signed(ENTRY_BYTES))?;
        let (states, past_states) = self.states_bytes()?;
        let of_lists = states + routine;
        // Rows take more or less of the file than these estimates, so the same share of them has to go.
        let share = bytes as f64 / self.size()?.0 as f64 * (lasting + of_lists) as f64;
        // Returns the place of the last entry to go, if `count` of them take `all` bytes.
        let place = |count: u64, all: u64| signed(((share / all as f64 * count as f64) as u64).min(count - 1));
        if let Some(&(all, count, Some(kind))) = kinds.iter().max().filter(|_| lasting >= of_lists) {
            let sql = "SELECT id FROM journal WHERE NOT is_routine AND kind = ? ORDER BY id LIMIT 1 OFFSET ?";
            let last_id = self.first(sql, params![kind.word(), place(count, all)], |row| row.get(0))?;
            return Ok(last_id.map(|last_id| Sweep::Entries { choice: Choice::Lasting(kind), done_id: 0, last_id }));
        }
        let sql = format!("SELECT id, time_ms {OF_LISTS} ORDER BY id LIMIT 1 OFFSET ?");
        // One sweep removes at most about half of the changes, because `bytes` can be more than all of them take.
        let values = [self.marks.lists_after_id, place(changes.max(1), past_states + routine).min(signed(changes / 2))];
        let last = self.first(&sql, values, |row| Ok((row.get(0)?, unsigned(row, 1)?)))?;
        Ok(last.map(|(id, time_ms)| {
            let list_ms = self.laps.list_time_of(id, time_ms).min(self.laps.list_time(self.marks.until_ms));
            self.give_up(Choice::Routine, id, list_ms + 1)
        }))
    }

    /// Returns about how many bytes the rows of the lists take, and how many of them can go.
    ///
    /// The rows before `lists_from_ms` hold the instances that existed at that time. A sweep only removes such a row if a
    /// later one replaces it, so the size of the later rows is the estimate. The row of a removal has no look, and counts
    /// with the average size.
    fn states_bytes(&self) -> Result<(u64, u64)> {
        let sql = "SELECT total(bytes), total(bytes * is_later) + total(is_later AND bytes IS NULL) * coalesce(avg(bytes), 0) \
            FROM (SELECT octet_length(look) + ? AS bytes, at_ms >= ? AS is_later FROM states)";
        let values = [signed(STATE_BYTES), signed(self.marks.lists_from_ms)];
        let (all, later): (f64, f64) =
            self.first(sql, values, |row| Ok((row.get(0)?, row.get(1)?)))?.unwrap_or_default();
        Ok((all as u64, later.min(all) as u64))
    }

    /// Removes all lists. They are known again when the journal has read them anew.
    pub(super) fn drop_lists(&mut self) -> Result<()> {
        self.marks.lists_from_ms = self.laps.list_time(self.marks.until_ms);
        self.cache.services.clear();
        self.connection()?.execute_batch("DELETE FROM states; DELETE FROM services; DELETE FROM gaps;")
    }

    /// Takes one step of a sweep. Returns the next, and the number of entries that have gone.
    pub(super) fn sweep(&mut self, step: Sweep) -> Result<(Option<Sweep>, u64)> {
        let (choice, done_id, last_id) = match step {
            Sweep::Entries { choice, done_id, last_id } => (choice, done_id, last_id),
            Sweep::Lists(done) => return Ok((self.sweep_lists(done)?.map(Sweep::Lists), 0)),
        };
        let (is_routine, kind) = match choice {
            Choice::All => (None, None),
            Choice::Routine => (Some(true), None),
            Choice::Lasting(kind) => (Some(false), Some(kind.word())),
        };
        let chosen = "FROM journal WHERE id > ? AND is_routine = coalesce(?, is_routine) AND kind = coalesce(?, kind)";
        let sql = format!(
            "DELETE FROM entries WHERE id IN (SELECT id {chosen} AND id <= ? ORDER BY id LIMIT ?) RETURNING id, time_ms"
        );
        let values = params![done_id, is_routine, kind, last_id, STEP_ENTRIES];
        let removed: Vec<(i64, u64)> = self.all(&sql, values, |row| Ok((row.get(0)?, unsigned(row, 1)?)))?;
        // A date in the future came from a wrong clock, and says nothing about what is missing.
        let latest_ms = removed.iter().map(|(_, ms)| *ms).filter(|ms| *ms <= self.marks.until_ms).max();
        if let Some(latest_ms) = latest_ms.filter(|_| choice != Choice::Routine) {
            self.marks.entries_from_ms = self.marks.entries_from_ms.max(latest_ms + 1);
        }
        if !removed.is_empty() {
            self.cache.copies.hosts.take();
        }
        let next = match removed.iter().max().filter(|_| removed.len() as i64 == STEP_ENTRIES) {
            Some(&(done_id, _)) => Sweep::Entries { choice, done_id, last_id },
            None => Sweep::Lists(if kind.is_some() { i64::MAX } else { 0 }),
        };
        Ok((Some(next), removed.len() as u64))
    }

    /// Sweeps the lists of some services after the id `done`. Returns the last of them, unless the sweep is over.
    fn sweep_lists(&mut self, done: i64) -> Result<Option<i64>> {
        // The sweep reads and removes the rows of services.
        self.write_services()?;
        self.cache.services.clear();
        let (from_ms, mut removed) = (signed(self.marks.lists_from_ms), 0);
        let sql = "SELECT id, last_ms FROM services WHERE id > ? ORDER BY id LIMIT ?";
        let services = self.all(sql, [done, STEP_SERVICES], |row| Ok((row.get(0)?, row.get(1)?)))?;
        for (count, (service, last_ms)) in (1..).zip(services) {
            removed += self.sweep_list(service, last_ms, from_ms)?;
            if removed as i64 >= STEP_ENTRIES || count == STEP_SERVICES {
                return Ok(Some(service));
            }
        }
        self.run("DELETE FROM gaps WHERE service = 0 AND to_ms < ?", [from_ms])?;
        self.cache.subjects.clear();
        let sql = "DELETE FROM subjects WHERE NOT EXISTS (SELECT 1 FROM entries WHERE subject = subjects.id)";
        if self.run(sql, [])? > 0 {
            // SQLite may give a later subject the id of a removed one.
            self.cache.copies.names.take();
        }
        Ok(None)
    }

    /// Removes the rows that no list from `from_ms` on needs, and returns their number.
    fn sweep_list(&self, service: i64, last_ms: i64, from_ms: i64) -> Result<usize> {
        self.run("DELETE FROM gaps WHERE service = ? AND to_ms < ?", [service, from_ms])?;
        let Outdated { rows, checkpoint, is_list_empty } = self.outdated_rows(service, from_ms)?;
        let mut removed = 0;
        if let Some(key) = checkpoint {
            removed += self.run("DELETE FROM states WHERE service = ? AND (at_ms, number) <= (?, ?)", key)?;
        }
        for key in rows {
            removed += self.run("DELETE FROM states WHERE service = ? AND at_ms = ? AND number = ?", key)?;
        }
        if is_list_empty && last_ms < from_ms && self.last_gap(service, i64::MAX)?.is_none() {
            self.run("DELETE FROM services WHERE id = ?", [service])?;
        }
        Ok(removed)
    }

    /// Finds the rows up to `from_ms` that the list of that time doesn't need. A single statement could remove
    /// them, but its temporary tables cost several times as much, and a sweep visits every service.
    fn outdated_rows(&self, service: i64, from_ms: i64) -> Result<Outdated> {
        let sql = "SELECT at_ms, cluster, ip, port, is_ephemeral, look IS NULL, number FROM states \
            WHERE service = ? AND at_ms <= ? ORDER BY at_ms DESC, number DESC";
        let mut statement = self.connection()?.prepare_cached(sql)?;
        let mut rows = statement.query([service, from_ms])?;
        let mut seen = BTreeSet::new();
        let mut outdated = Outdated { rows: Vec::new(), checkpoint: None, is_list_empty: true };
        while let Some(row) = rows.next()? {
            let key = [service, row.get(0)?, row.get(6)?];
            let Some(place) = lists::place(row)? else { return Ok(Outdated { checkpoint: Some(key), ..outdated }) };
            let is_removal: bool = row.get(5)?;
            if seen.insert(place) && !is_removal {
                outdated.is_list_empty = false;
            } else {
                outdated.rows.push(key);
            }
        }
        Ok(outdated)
    }

    /// Gives some unused pages of the file back to the disk.
    pub(super) fn shrink(&mut self) -> Result<()> {
        // No row changes, but only a commit shortens the file.
        self.backlog.is_partial = true;
        self.all("PRAGMA incremental_vacuum(1000)", [], |_| Ok(())).map(drop)
    }
}
