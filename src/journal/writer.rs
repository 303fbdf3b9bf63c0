//! Runs the journal's thread: it writes the notes of the feed, answers readers, trims, and replaces a database that
//! fails.

use std::fs;
use std::path::Path;
use std::sync::Arc;
use std::sync::mpsc::{Receiver, RecvTimeoutError};
use std::time::{Duration, Instant};

use rusqlite::Result;

use super::database::{Baggage, DAMAGED_FILE, Database, FILE, LOG_FILE, Marks, is_damage};
use super::files::{OwnFiles, set_aside};
use super::notes::{self, Present};
use super::trim::Sweep;
use super::{Memo, Options, Shared, describe};
use crate::commit::feed::{Note, Taken};
use crate::commit::room::{JOURNAL_FILES, Room};
use crate::commit::{claim, date_ms};
use crate::model::journal::{Action, Entry, Kind, Subject, Why};
use crate::registry::Registry;

/// The notes are written this often. A kill loses those of the last period.
const TICK: Duration = Duration::from_millis(200);
/// The size is checked this often.
const SIZE_CHECK: Duration = Duration::from_secs(1);
/// The age is checked this often.
const AGE_CHECK: Duration = Duration::from_secs(3_600);
/// One check of the age gives up at most this many ms, so that a start with a wrong clock doesn't erase the journal.
const MAX_AGING_MS: u64 = 86_400_000;
/// A file that could not be written is tried again after this time.
const RETRY: Duration = Duration::from_secs(10);
/// Lists that took too much room are read again after this time.
const LISTS_RETRY: Duration = Duration::from_secs(600);
/// The journal keeps this many bytes even on the smallest disk.
const LEAST_BYTES: u64 = 1 << 20;
/// One transaction writes about this many bytes at most.
const MAX_PORTION_BYTES: u64 = 1 << 20;
/// The log of SQLite takes no more bytes than this.
const MAX_LOG_BYTES: u64 = 32 << 20;
/// A journal in memory takes no more bytes than this.
const MEMORY_BYTES: u64 = 4 << 20;
/// An instance takes at least about this many bytes in the store.
const INSTANCE_BYTES: u64 = 64;
/// The clock was set if it is off by more than this many ms from what the time since the last look gives.
const CLOCK_STEP_MS: u64 = 1_000;
/// This many entries move to the database in memory, in case that they wait for their notification.
const ENTRIES_TO_MEMORY: i64 = 1_000;

/// A query. It returns the damage that it has found.
pub(super) type Query = Box<dyn FnOnce(&Database) -> Option<String> + Send>;

pub(super) enum Job {
    Read(Query),
    Stop,
}

/// What one transaction writes.
#[derive(Default)]
struct Batch {
    notes: Vec<Note>,
    entries: Vec<Entry>,
    memos: Vec<Memo>,
    gap: Option<(u64, Why)>,
    /// Whether the clock was set forward since the last batch. The node has never seen the times in between.
    has_leapt: bool,
    present: Option<Present>,
    until_ms: u64,
}

pub(super) struct Writer {
    options: Options,
    registry: Arc<Registry>,
    room: Arc<Room>,
    shared: Arc<Shared>,
    database: Database,
    /// When the file is tried again, while a database in memory stands in for it.
    retry: Option<Instant>,
    /// The beginning of the gap in all lists, if that is written already.
    gap_ms: Option<u64>,
    sweep: Option<Sweep>,
    next_size_check: Instant,
    /// About how many bytes were written since the size was checked.
    unchecked_bytes: u64,
    next_age_check: Instant,
    /// The lists are not read before this time.
    lists_from: Instant,
    started_ms: u64,
    /// A moment just before the clock was last read.
    looked: Instant,
    /// The last id that the file had when the database in memory took over.
    file_last_id: i64,
    /// The files of the present database, or those that it has left to another store.
    files: Option<OwnFiles>,
}

impl Writer {
    /// Writes the journal until the node stops. `start` is the registry as it was restored, and the entries about that.
    pub(super) fn run(
        options: Options,
        (registry, room, shared): (Arc<Registry>, Arc<Room>, Arc<Shared>),
        start: (Present, Vec<Entry>),
        jobs: &Receiver<Job>,
    ) {
        // The journal still writes to the folder after the store has closed.
        let _claims = options.dir.as_deref().map(claim::covering);
        let (database, failure) = match Database::open(options.dir.as_deref()) {
            Ok(database) => (Ok(database), None),
            Err(error) => (Database::open(None), Some(error)),
        };
        let database = match database {
            Ok(database) => database,
            Err(error) => return tracing::error!(%error, "this node has no journal"),
        };
        let (now, started_ms) = (Instant::now(), start.0.at_ms);
        let mut writer = Self {
            options,
            registry,
            room,
            shared,
            database,
            retry: None,
            gap_ms: None,
            sweep: None,
            next_size_check: now,
            unchecked_bytes: 0,
            next_age_check: now,
            lists_from: now,
            started_ms,
            looked: start.0.at,
            file_last_id: 0,
            files: None,
        };
        if let Some(error) = failure {
            let readable = writer.options.dir.as_deref().and_then(|dir| Database::open_to_read(dir).ok());
            let baggage = readable.map(|old| old.pack(old.marks.last_id - ENTRIES_TO_MEMORY));
            writer.replace(&error.to_string(), is_damage(&error), baggage.unwrap_or_default());
        }
        writer.begin(start);
        writer.serve(jobs);
    }

    fn serve(mut self, jobs: &Receiver<Job>) {
        let mut has_work = false;
        loop {
            if let Some(dir) = self.file_dir().filter(|dir| self.files.is_none_or(|own| !own.is_replaced(dir))) {
                self.files = OwnFiles::in_folder(dir).or(self.files);
            }
            let job = jobs.recv_timeout(if has_work { Duration::ZERO } else { TICK });
            self.leave_foreign_files();
            let must_stop = matches!(job, Ok(Job::Stop) | Err(RecvTimeoutError::Disconnected));
            if must_stop {
                self.tell(Entry::new(date_ms(), Subject::named(Kind::Node, ""), Action::Stopped));
            }
            self.write_notes();
            if let Ok(Job::Read(query)) = job
                && let Some(damage) = query(&self.database)
            {
                self.fail(&damage, true);
            }
            if must_stop {
                return;
            }
            has_work = self.take_care();
        }
    }

    /// Goes on in memory if another store or another journal has taken the place of this one.
    fn leave_foreign_files(&mut self) {
        let reason = self.file_dir().and_then(|dir| match claim::check(dir) {
            Ok(()) => self.files?.is_replaced(dir).then(|| "another file has taken its place".to_owned()),
            Err(error) => Some(error.to_string()),
        });
        if let Some(reason) = reason {
            if let Err(error) = self.database.abandon() {
                tracing::warn!(%error, "closing the journal may change {FILE}");
            }
            let files = self.files;
            self.fail(&reason, false);
            self.files = files;
        }
        if let (Some(dir), Some(files), Some(_)) = (&self.options.dir, &self.files, self.retry) {
            files.remove_stray_log(dir);
        }
    }

    /// Does the next piece of upkeep. Returns whether more is waiting.
    fn take_care(&mut self) -> bool {
        self.look_after().unwrap_or_else(|error| {
            self.fail(&error.to_string(), is_damage(&error));
            false
        })
    }

    fn tell(&self, entry: Entry) {
        self.shared.told.lock().0.push(entry);
    }

    /// Notes the downtime, and what has changed since the journal was last written.
    fn begin(&mut self, (mut present, entries): (Present, Vec<Entry>)) {
        // Wait until the disk has been measured. Before that, lists of any size seem to fit, and writing them could use
        // up the free space that the store needs for a compaction.
        while self.room.awaits_first_survey() {
            std::thread::sleep(Duration::from_millis(1));
        }
        let (until_ms, gap) = (present.at_ms, Some((self.database.marks.until_ms, Why::Downtime)));
        let keeps_lists = !self.must_give_up_lists() && self.database.has_lists().unwrap_or(false);
        if !keeps_lists && !self.has_room_for_lists() {
            present.lists = None;
            self.shared.feed.interrupt(until_ms, Why::Room);
        }
        self.write(Batch { entries, gap, present: Some(present), until_ms, ..Batch::default() });
    }

    fn write_notes(&mut self) {
        let looked = std::mem::replace(&mut self.looked, Instant::now());
        let Taken { notes, until_ms, gap, mend, mend_all } =
            self.shared.feed.take(&self.registry, self.has_room_for_lists());
        let present = match mend_all {
            true => Some(Present::of(&self.registry)),
            false => (!mend.is_empty()).then(|| Present::of_lists(&self.registry, mend)),
        };
        let has_leapt = until_ms > self.database.marks.until_ms + looked.elapsed().as_millis() as u64 + CLOCK_STEP_MS;
        let (entries, memos) = std::mem::take(&mut *self.shared.told.lock());
        let gap = gap.filter(|(from_ms, _)| self.gap_ms.replace(*from_ms) != Some(*from_ms));
        self.gap_ms.take_if(|_| mend_all);
        let notes = self.write_surplus(notes, gap.is_none() && !has_leapt);
        self.write(Batch { notes, entries, memos, gap, has_leapt, present, until_ms });
    }

    /// Writes notes in portions and makes room after each, until the rest fits into one. So the files stay within their
    /// limit even for a moment. A portion only makes the journal reach further if the notes `are_whole`.
    fn write_surplus(&mut self, notes: Vec<Note>, are_whole: bool) -> Vec<Note> {
        let (most, mut portion, mut bytes) = ((self.limit_bytes() / 8).min(MAX_PORTION_BYTES), Vec::new(), 0);
        for note in notes {
            if bytes >= most {
                let until_ms = if are_whole { note.at_ms.saturating_sub(1) } else { self.database.marks.until_ms };
                self.write(Batch { notes: std::mem::take(&mut portion), until_ms, ..Batch::default() });
                self.next_size_check = Instant::now();
                while self.take_care() {}
                bytes = 0;
            }
            bytes += notes::bytes(&note);
            portion.push(note);
        }
        self.unchecked_bytes += bytes;
        if self.unchecked_bytes >= most {
            self.next_size_check = Instant::now();
        }
        portion
    }

    /// Writes a batch. If that fails, the next database gets its entries.
    fn write(&mut self, mut batch: Batch) {
        for _ in 0..3 {
            match self.try_write(&batch) {
                Ok(()) => break,
                Err(error) => self.fail(&error.to_string(), is_damage(&error)),
            }
            batch.present = None;
        }
        if let Some(dir) = self.file_dir()
            && let Err(error) = self.database.note_alive(dir)
        {
            tracing::debug!(%error, "after a kill, the gap in the journal will begin with its last entry");
        }
        self.database.horizon_ms = batch.until_ms.saturating_sub(self.options.retention_ms);
        self.shared.condition.lock().last_id = self.database.marks.last_id;
    }

    fn try_write(&mut self, batch: &Batch) -> Result<()> {
        let Batch { notes, entries, memos, gap, has_leapt, present, until_ms } = batch;
        let is_set_back = until_ms + CLOCK_STEP_MS < self.database.marks.until_ms;
        let is_idle = notes.is_empty() && entries.is_empty() && memos.is_empty() && gap.is_none() && present.is_none();
        let (started_ms, retention_ms) = (self.started_ms, self.options.retention_ms);
        if !is_idle || is_set_back || *has_leapt {
            let losses = self.database.transaction(|database| {
                if database.marks.until_ms == 0 {
                    database.marks.lists_from_ms = present.as_ref().map_or(*until_ms, |present| present.at_ms);
                    database.marks.begun_ms = database.marks.lists_from_ms;
                    database.keep_entries_from(until_ms.saturating_sub(retention_ms));
                } else if *has_leapt {
                    database.add_leap(*until_ms)?;
                }
                let has_lists = database.has_lists()?;
                notes.iter().try_for_each(|note| database.write_note(note, started_ms, has_lists))?;
                if is_set_back {
                    database.rewind(until_ms.saturating_sub(CLOCK_STEP_MS))?;
                }
                gap.iter().try_for_each(|(from_ms, cause)| database.write_gap(None, *from_ms, *cause))?;
                let losses = present.as_ref().map(|present| database.catch_up(present)).transpose()?;
                entries.iter().try_for_each(|entry| database.add(entry, false))?;
                memos.iter().try_for_each(|memo| database.keep_memo(memo))?;
                database.marks.until_ms = database.marks.until_ms.max(*until_ms);
                Ok(losses.unwrap_or_default())
            })?;
            // Later losses all pass the feed, also during a gap.
            self.shared.losses.lock().extend(losses.into_iter().filter(|loss| loss.at_ms == started_ms));
        }
        if is_set_back && present.as_ref().is_none_or(|present| present.rows.is_none()) {
            self.shared.feed.interrupt(*until_ms, Why::Clock);
        }
        self.database.marks.until_ms = self.database.marks.until_ms.max(*until_ms);
        Ok(())
    }

    /// Returns the data folder, if the journal is in its file at present.
    fn file_dir(&self) -> Option<&Path> {
        self.options.dir.as_deref().filter(|_| self.retry.is_none())
    }

    fn limit_bytes(&self) -> u64 {
        let of_place = if self.file_dir().is_some() { self.room.left_for_journal() } else { MEMORY_BYTES };
        self.options.max_bytes.min(of_place.max(LEAST_BYTES))
    }

    /// Whether the present lists leave the journal room for their past.
    fn has_room_for_lists(&self) -> bool {
        self.lists_bytes() <= self.limit_bytes() / 5 && Instant::now() >= self.lists_from
    }

    /// Whether the lists have grown too large to keep. This threshold is higher than that of `has_room_for_lists`, so
    /// that lists near it are not dropped and stored again in turns.
    fn must_give_up_lists(&self) -> bool {
        self.lists_bytes() > self.limit_bytes() / 4
    }

    fn lists_bytes(&self) -> u64 {
        self.room.live().others.max(self.registry.instance_count() as u64 * INSTANCE_BYTES)
    }

    fn look_after(&mut self) -> Result<bool> {
        let now = Instant::now();
        if let Some(step) = self.sweep {
            self.sweep = self.database.transaction(|database| database.sweep(step))?;
            self.next_size_check = now;
            return Ok(true);
        }
        if self.retry.is_some_and(|retry| now >= retry) {
            self.return_to_file();
        }
        if now >= self.next_age_check {
            self.next_age_check = now + AGE_CHECK;
            let Marks { entries_from_ms, begun_ms, .. } = self.database.marks;
            let most_ms = entries_from_ms.max(begun_ms.saturating_sub(self.options.retention_ms)) + MAX_AGING_MS;
            self.sweep = Some(self.database.keep_from(self.database.horizon_ms.min(most_ms)));
        } else if now >= self.next_size_check {
            (self.next_size_check, self.unchecked_bytes) = (now + SIZE_CHECK, 0);
            return self.check_size();
        }
        Ok(self.sweep.is_some())
    }

    fn check_size(&mut self) -> Result<bool> {
        if self.file_dir().is_some_and(|dir| !dir.join(FILE).exists()) {
            self.replace("the file was removed", true, self.database.pack(i64::MAX));
            self.interrupt();
        }
        let size_of =
            |name| self.file_dir().and_then(|dir| fs::metadata(dir.join(name)).ok()).map_or(0, |file| file.len());
        let ((used, file), limit, damaged) = (self.database.size()?, self.limit_bytes(), size_of(DAMAGED_FILE));
        let bytes = JOURNAL_FILES.into_iter().map(size_of).sum::<u64>().max(file);
        // The log only grows beyond its usual size while it can't be emptied.
        if size_of(LOG_FILE) > (limit.saturating_sub(file)).clamp(LEAST_BYTES, MAX_LOG_BYTES) {
            self.database.empty_log()?;
        }
        let mut condition = self.shared.condition.lock();
        (condition.bytes, condition.limit_bytes) = (bytes, limit);
        drop(condition);
        // The log of SQLite and the entries until the next look need room too.
        let goal = limit - (limit / 4).min(4 * MAX_PORTION_BYTES);
        if let Some(dir) = self.file_dir().filter(|_| damaged > 0 && file + damaged > goal) {
            let removed = fs::remove_file(dir.join(DAMAGED_FILE));
            tracing::warn!(?removed, "the damaged journal is removed, because the new one needs its room");
        }
        if self.must_give_up_lists() && self.database.has_lists()? {
            self.interrupt();
        }
        if used > goal {
            self.sweep = self.database.transaction(Database::give_way)?;
            if self.sweep.is_none() && Instant::now() >= self.lists_from {
                tracing::warn!(limit, "the lists of the services don't fit into the journal");
                self.database.transaction(Database::drop_lists)?;
                self.lists_from = Instant::now() + LISTS_RETRY;
                self.interrupt();
            }
        } else if file > goal {
            self.database.shrink()?;
            self.next_size_check = Instant::now();
            return Ok(self.database.size()?.1 < file);
        }
        Ok(self.sweep.is_some())
    }

    /// Begins a gap in all lists where the present database ends.
    fn interrupt(&mut self) {
        let from_ms = self.database.marks.until_ms;
        self.shared.feed.interrupt(from_ms, Why::Room);
        self.gap_ms = None;
        if let Err(error) = self.database.transaction(|database| database.begin_gap(None, from_ms, Why::Room)) {
            tracing::debug!(%error, "the next batch notes the gap");
        }
    }

    fn fail(&mut self, reason: &str, is_damaged: bool) {
        let baggage = self.database.pack(self.database.marks.last_id - ENTRIES_TO_MEMORY);
        self.replace(reason, is_damaged, baggage);
        self.interrupt();
    }

    /// Goes on in a new file if the present one `is_damaged`, and otherwise in memory.
    fn replace(&mut self, reason: &str, is_damaged: bool, baggage: Baggage) {
        // Closing a database removes its log by name, so that must happen before another one has the name.
        self.switch_to(None, &baggage).ok();
        let Some(dir) = self.options.dir.clone().filter(|_| self.retry.is_none()) else { return };
        let text = if is_damaged && set_aside(&dir) && self.switch_to(Some(&dir), &baggage).is_ok() {
            format!("a new journal was begun, because the old one can't be used: {reason}")
        } else {
            (self.retry, self.file_last_id) = (Some(Instant::now() + RETRY), baggage.last_id);
            self.shared.condition.lock().failure = Some(reason.to_owned());
            format!("the journal is kept in memory, because {FILE} can't be written: {reason}")
        };
        tracing::warn!("{text}");
        self.tell(describe::trouble(date_ms(), "journal", text));
    }

    fn switch_to(&mut self, dir: Option<&Path>, baggage: &Baggage) -> Result<()> {
        let mut database = Database::open(dir)?;
        if dir.is_none() {
            // Otherwise the history of configurations would be filled in again, and go to the file a second time.
            database.keep_entries_from(date_ms());
        }
        database.transaction(|database| database.unpack(baggage))?;
        (self.database, self.sweep, self.files) = (database, None, None);
        Ok(())
    }

    fn return_to_file(&mut self) {
        let (dir, is_nearly_full) =
            (self.options.dir.clone(), self.room.survey().is_some_and(|survey| survey.is_nearly_full()));
        self.retry = Some(Instant::now() + RETRY);
        let is_writable = Database::open(dir.as_deref()).and_then(|file| file.empty_log());
        // On a disk that is nearly full, the store needs the little space more, and the journal would fail again at once.
        if is_nearly_full {
            return;
        }
        let baggage = Baggage { new_after: Some(self.file_last_id), ..self.database.pack(0) };
        match is_writable.and_then(|()| self.switch_to(dir.as_deref(), &baggage)) {
            Ok(()) => {
                tracing::info!("the journal is written to its file again");
                (self.retry, self.shared.condition.lock().failure) = (None, None);
                self.tell(Entry { action: Action::Ended, ..describe::trouble(date_ms(), "journal", String::new()) });
                self.interrupt();
            }
            Err(error) if is_damage(&error) => dir.iter().for_each(|dir| _ = set_aside(dir)),
            Err(error) => tracing::debug!(%error, "the journal stays in memory"),
        }
    }
}
