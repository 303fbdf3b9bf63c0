//! Replaces a database that fails: by a new file if the old one is at fault, and otherwise by a stand-in in memory.

use std::path::Path;
use std::time::{Duration, Instant};

use rusqlite::Result;

use super::{Pace, Writer};
use crate::commit::date_ms;
use crate::journal::database::{Baggage, Database, checked_path, is_damage};
use crate::journal::{describe, files};
use crate::model::journal::{Action, Entry};
use crate::store::datadir::layout::JOURNAL;

/// A file that could not be written is tried again after this time.
const RETRY: Duration = Duration::from_secs(10);
/// This many entries move to the next database, in case that they wait for their notification.
const MOVED_ENTRIES: i64 = 1_000;
const RETURNED: &str = "the journal is written to its file again";

/// What is known about the cause of a failure.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Fault {
    Damage,
    /// The file is no longer this node's.
    Foreign,
    /// It may lie with the file or with its surroundings.
    Unknown,
}

impl Fault {
    pub(super) fn of(error: &rusqlite::Error) -> Self {
        if is_damage(error) { Self::Damage } else { Self::Unknown }
    }

    /// Sets the journal in `dir` aside if the fault lies with it. Returns whether a new one can begin.
    fn clear(self, dir: &Path) -> bool {
        (self == Self::Damage || (self == Self::Unknown && files::is_at_fault(dir))) && files::set_aside(dir)
    }
}

impl Writer {
    /// Goes on after the file could not be opened at the start.
    pub(super) fn fail_to_open(&mut self, error: &rusqlite::Error) {
        let readable = self.options.dir.as_deref().and_then(Database::open_to_pack);
        let baggage = readable.map(|mut old| old.pack(old.marks.last_id - MOVED_ENTRIES));
        self.replace(&error.to_string(), Fault::of(error), baggage.unwrap_or_default());
    }

    /// Leaves a file that was removed, or whose place another store or another journal has taken.
    pub(super) fn check_file(&mut self) {
        if let Err(error) = self.database.check_place() {
            self.fail(&error.to_string(), Fault::Foreign);
        }
    }

    /// Leaves the database. Any statement may be the first to notice that its file has lost its place.
    pub(super) fn fail(&mut self, reason: &str, fault: Fault) {
        let is_removed = |dir: &Path| checked_path(dir).is_ok_and(|path| path.try_exists().is_ok_and(|is| !is));
        let stored_id = self.database.backlog.stored.last_id;
        let moved_after = stored_id - MOVED_ENTRIES;
        let (reason, fault, after_id) = match self.database.check_place() {
            Ok(()) => (reason, fault, moved_after),
            Err(_) if self.file_dir().is_some_and(is_removed) => ("the file was removed", Fault::Damage, stored_id),
            Err(_) => (reason, Fault::Foreign, moved_after),
        };
        let baggage = self.database.pack(after_id);
        self.replace(reason, fault, baggage);
        self.interrupt();
    }

    fn replace(&mut self, reason: &str, fault: Fault, baggage: Baggage) {
        // The old database has to be closed before another one gets its name.
        self.switch_to(None, &baggage).ok();
        let Some(dir) = self.options.dir.clone().filter(|_| self.retry.is_none()) else { return };
        if fault.clear(&dir) && self.switch_to(Some(&dir), &baggage).is_ok() {
            return self.tell_of_new_file(reason);
        }
        (self.retry, self.file_last_id) = (Some(Instant::now() + RETRY), baggage.stored_id);
        self.shared.condition.lock().failure = Some(reason.to_owned());
        self.tell_trouble(format!("the journal is kept in memory, because {JOURNAL} can't be written: {reason}"));
    }

    fn tell_of_new_file(&self, reason: &str) {
        self.tell_trouble(format!("a new journal was begun, because the old one can't be used: {reason}"));
    }

    fn tell_trouble(&self, text: String) {
        tracing::warn!("{text}");
        self.tell(describe::trouble(date_ms(), "journal", text));
    }

    fn switch_to(&mut self, dir: Option<&Path>, baggage: &Baggage) -> Result<()> {
        let mut database = Database::open(dir)?;
        if dir.is_none() {
            // Otherwise the history of configurations would be filled in again, and go to the file a second time.
            database.marks.entries_from_ms = date_ms();
        }
        database.commit_with(|database| database.unpack(baggage))?;
        self.pace = Pace::new(Instant::now(), self.options.max_delay);
        self.upkeep.begin_with(&database);
        self.database = database;
        Ok(())
    }

    pub(super) fn return_to_file(&mut self) {
        self.retry = Some(Instant::now() + RETRY);
        // On a disk that is nearly full, the store needs the little space more, and the journal would fail again at once.
        let is_nearly_full = self.budget.survey().is_some_and(|survey| survey.is_nearly_full());
        let Some(dir) = self.options.dir.clone().filter(|_| !is_nearly_full) else { return };
        let baggage = Baggage { new_after: Some(self.file_last_id), ..self.database.pack(0) };
        let begun_ms = self.database.marks.begun_ms;
        if let Err(error) = self.switch_to(Some(&dir), &baggage) {
            if Fault::of(&error).clear(&dir) {
                self.tell_of_new_file(&error.to_string());
            }
            return tracing::debug!(%error, "the journal stays in memory");
        }
        tracing::info!("{RETURNED}");
        (self.retry, self.shared.condition.lock().failure) = (None, None);
        let moved = baggage.entries.iter().filter(|(entry, _)| entry.id > self.file_last_id).count() as i64;
        let dropped = baggage.last_id - self.file_last_id - moved;
        if dropped > 0 {
            self.tell(describe::dropped(
                begun_ms,
                format!("{dropped} entries were dropped while {JOURNAL} could not be written"),
            ));
        }
        self.tell(Entry { action: Action::Ended, ..describe::trouble(date_ms(), "journal", RETURNED.to_owned()) });
        self.interrupt();
    }
}
