//! Decides when the journal erases something, and tells of all erasures.
//!
//! Only the settings and later entries shrink the journal. The disk just stops its growth: the journal keeps the size
//! that it has reached, and beyond that new entries displace about as much as they take. The node's entries about itself
//! have a reserve.

use std::collections::BTreeMap;
use std::fs;
use std::time::{Duration, Instant};

use rusqlite::Result;

use super::Writer;
use crate::commit::date_ms;
use crate::journal::database::Database;
use crate::journal::describe;
use crate::journal::trim::Sweep;
use crate::store::datadir::DataDir;
use crate::store::datadir::layout::{JOURNAL_DAMAGED, Name, Size};

const SIZE_CHECK: Duration = Duration::from_secs(1);
/// Each of these checks stores the run time, even on a node at rest.
const AGE_CHECK: Duration = Duration::from_secs(1_800);
/// Erasures for the same reason that come within this time share an entry.
const TELLING_PAUSE: Duration = Duration::from_secs(2);
/// Lists that took too much room are read again after this time.
const LISTS_RETRY: Duration = Duration::from_secs(600);
/// The journal gets this many bytes even on the smallest disk.
const LEAST_BYTES: u64 = 1 << 20;
/// A journal in memory takes no more bytes than this.
const MEMORY_BYTES: u64 = 4 << 20;
/// In a shortage, so many bytes of entries about the node displace no others.
const RESERVE_BYTES: u64 = 256 << 10;
/// A journal that has reached its setting gives up one of this many parts.
const SETTING_PART: u64 = 8;
/// In a shortage, new entries displace others when they take this part of the journal, and at least so many bytes.
/// Choosing visits all entries, and the file grows by whole pages.
const SHORTAGE_STEP: (u64, u64) = (64, 32 << 10);
/// One transaction writes about this many bytes into a full journal.
const PORTION_BYTES: u64 = 1 << 20;
/// With enough room it writes up to this many, which is a whole burst of usual instances.
const MAX_PORTION_BYTES: u64 = 8 << 20;
const DAY_MS: u64 = 86_400_000;

/// What the writer remembers in order to keep the journal within its age and size.
pub(super) struct Upkeep {
    /// The running sweep, with the setting behind it.
    sweep: Option<(Sweep, String)>,
    pub(super) next_size_check: Instant,
    /// About how many bytes were written since the size was checked.
    pub(super) unchecked_bytes: u64,
    /// The number of the transaction after which the database was last measured, its sizes, and whether it had lists.
    measured: Option<(u64, (u64, u64), bool)>,
    /// The largest size of the data in bytes for which the disk has had room.
    reached_bytes: u64,
    /// What the disk has allowed at the previous check, and so for the entries since.
    allowed_bytes: u64,
    next_age_check: Instant,
    /// The run time is counted up to this moment.
    counted: Instant,
    /// The numbers of erased entries that are not told yet, by what has lost them and by the setting.
    erased: BTreeMap<(&'static str, String), u64>,
    next_telling: Instant,
}

impl Upkeep {
    pub(super) fn new(database: &Database) -> Self {
        let now = Instant::now();
        Self {
            sweep: None,
            next_size_check: now,
            unchecked_bytes: 0,
            measured: None,
            reached_bytes: database.size().map_or(0, |(used, _)| used),
            allowed_bytes: 0,
            next_age_check: now,
            counted: now,
            erased: BTreeMap::new(),
            next_telling: now,
        }
    }

    /// Goes on with another database.
    pub(super) fn begin_with(&mut self, database: &Database) {
        *self = Self { erased: std::mem::take(&mut self.erased), ..Self::new(database) };
    }

    pub(super) fn count_erased(&mut self, name: &'static str, setting: &str, entries: u64) {
        *self.erased.entry((name, setting.to_owned())).or_default() += entries;
    }

    /// Returns the run time in ms since the previous call.
    pub(super) fn take_run_ms(&mut self) -> u64 {
        let passed_ms = self.counted.elapsed().as_millis() as u64;
        self.counted += Duration::from_millis(passed_ms);
        passed_ms
    }
}

/// Returns how large the data may be within `limit`. The log of SQLite and the entries until the next look need room too.
fn goal(limit: u64) -> u64 {
    limit - (limit / 4).min(4 * PORTION_BYTES)
}

impl Writer {
    /// Returns what the setting allows, and what the disk does.
    fn limits(&self) -> (u64, u64) {
        match self.file_dir() {
            Some(_) => (self.options.max_bytes, self.budget.left_for_journal().max(LEAST_BYTES)),
            None => (self.options.max_bytes.min(MEMORY_BYTES), MEMORY_BYTES),
        }
    }

    pub(super) fn limit_bytes(&self) -> u64 {
        let (of_setting, of_disk) = self.limits();
        of_setting.min(of_disk.max(self.upkeep.reached_bytes))
    }

    /// Returns about how many bytes the next transaction may write.
    pub(super) fn portion_bytes(&self) -> u64 {
        let limit = self.limit_bytes();
        let used = self.upkeep.measured.map_or(limit, |(_, (used, _), _)| used) + self.upkeep.unchecked_bytes;
        (goal(limit).saturating_sub(used) / 4).clamp(PORTION_BYTES.min(limit / 8), MAX_PORTION_BYTES)
    }

    pub(super) fn tell_erasures(&mut self, is_last: bool) {
        let upkeep = &mut self.upkeep;
        if upkeep.erased.is_empty() || (!is_last && (upkeep.sweep.is_some() || Instant::now() < upkeep.next_telling)) {
            return;
        }
        upkeep.next_telling = Instant::now() + TELLING_PAUSE;
        for ((name, setting), count) in std::mem::take(&mut upkeep.erased) {
            let what = if count == 1 { "1 entry".to_owned() } else { format!("{count} entries") };
            self.tell(describe::erasure(date_ms(), name, &what, &setting));
        }
    }

    /// Does the next piece of upkeep. Returns whether more is waiting.
    pub(super) fn look_after(&mut self) -> Result<bool> {
        let now = Instant::now();
        if let Some((step, setting)) = self.upkeep.sweep.take() {
            let (next, entries) = self.database.transaction(|database| database.sweep(step))?;
            // What a stand-in drops is told when the journal is back in its file.
            if entries > 0 && self.retry.is_none() {
                self.upkeep.count_erased("journal", &setting, entries);
            }
            (self.upkeep.sweep, self.upkeep.next_size_check) = (next.map(|next| (next, setting)), now);
            return Ok(true);
        }
        if self.retry.is_some_and(|retry| now >= retry) {
            self.return_to_file();
        }
        if now >= self.upkeep.next_age_check {
            self.upkeep.next_age_check = now + AGE_CHECK;
            let retention_ms = self.options.retention_ms;
            let sweep = self.database.transaction(|database| database.expire(retention_ms))?;
            self.upkeep.sweep = sweep.zip(Some(format!("nacre.journal.retention-days={}", retention_ms / DAY_MS)));
        } else if now >= self.upkeep.next_size_check {
            (self.upkeep.next_size_check, self.upkeep.unchecked_bytes) = (now + SIZE_CHECK, 0);
            return self.check_size();
        }
        Ok(self.upkeep.sweep.is_some())
    }

    /// Returns the sizes of the database, and whether it has lists. An unchanged one isn't read, because each read by
    /// root makes SQLite set the owner of its log, and that is a write to the disk.
    fn measure(&mut self) -> Result<((u64, u64), bool)> {
        let transaction = self.database.marks.transactions;
        let (sizes, has_lists) = match self.upkeep.measured {
            Some((after, sizes, has_lists)) if after == transaction => (sizes, has_lists),
            Some(_) | None => self.database.reading(|database| Ok((database.size()?, database.has_lists()?)))?,
        };
        self.upkeep.measured = Some((transaction, sizes, has_lists));
        Ok((sizes, has_lists))
    }

    fn check_size(&mut self) -> Result<bool> {
        let ((used, file), has_lists) = self.measure()?;
        let size_of = |name: &Name| {
            let found = self.file_dir().and_then(|dir| fs::metadata(dir.join(name)).ok());
            found.filter(fs::Metadata::is_file).map_or(0, |file| file.len())
        };
        let (of_setting, of_disk) = self.limits();
        let of_files: u64 = self
            .file_dir()
            .map_or(0, |dir| DataDir::at(dir).counting_for(Size::Journal).map(|name| size_of(&name)).sum());
        let damaged = size_of(JOURNAL_DAMAGED);
        let mut condition = self.shared.condition.lock();
        condition.bytes = of_files.max(file);
        condition.limit_bytes = self.limit_bytes();
        drop(condition);
        if self.must_give_up_lists() && has_lists {
            self.interrupt();
        }
        let (upkeep, allowed) = (&mut self.upkeep, goal(of_disk).saturating_sub(damaged));
        let was_allowed = std::mem::replace(&mut upkeep.allowed_bytes, allowed).max(allowed);
        upkeep.reached_bytes = upkeep.reached_bytes.max(used.min(was_allowed));
        if used <= allowed {
            self.database.own_bytes = 0;
        }
        let surplus = used.saturating_sub(upkeep.reached_bytes + self.database.own_bytes.min(RESERVE_BYTES));
        let is_by_setting = used + damaged > goal(of_setting);
        if is_by_setting || surplus > (used / SHORTAGE_STEP.0).max(SHORTAGE_STEP.1) {
            self.give_way(if is_by_setting { used / SETTING_PART } else { surplus }, is_by_setting, damaged)?;
        } else if file > goal(of_setting) {
            self.database.transaction(Database::shrink)?;
            self.upkeep.next_size_check = Instant::now();
            return Ok(self.database.size()?.1 < file);
        }
        Ok(self.upkeep.sweep.is_some())
    }

    /// Begins to free about `bytes`. A `damaged` journal of so many bytes goes first.
    fn give_way(&mut self, bytes: u64, is_by_setting: bool, damaged: u64) -> Result<()> {
        let mut setting = format!("nacre.journal.max-bytes={}", self.options.max_bytes);
        if !is_by_setting {
            setting = format!("new entries, because the disk has no room for {setting}");
        } else if self.limits().0 < self.options.max_bytes {
            setting = format!("the limit of {MEMORY_BYTES} bytes for a journal in memory");
        }
        if damaged > 0 && self.file_dir().is_some_and(|dir| DataDir::at(dir).remove(JOURNAL_DAMAGED).is_ok()) {
            self.upkeep.reached_bytes += damaged;
            self.tell(describe::erasure(
                date_ms(),
                "journal",
                &format!("{damaged} bytes of {JOURNAL_DAMAGED}"),
                &setting,
            ));
        } else if let Some(sweep) = self.database.transaction(|database| database.give_way(bytes))? {
            self.upkeep.sweep = Some((sweep, setting));
        } else if Instant::now() >= self.lists_from {
            tracing::warn!(limit = self.limit_bytes(), "the lists of the services don't fit into the journal");
            self.database.transaction(Database::drop_lists)?;
            self.tell(describe::erasure(date_ms(), "journal", "its copy of the present lists", &setting));
            self.lists_from = Instant::now() + LISTS_RETRY;
            self.interrupt();
        }
        Ok(())
    }
}
