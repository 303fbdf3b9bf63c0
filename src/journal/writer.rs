//! Runs the journal's thread, which writes the notes of the feed and answers readers.

mod commits;
mod stand_in;
mod upkeep;

use std::path::Path;
use std::sync::Arc;
use std::sync::mpsc::{Receiver, RecvTimeoutError};
use std::time::{Duration, Instant};

use rusqlite::Result;

use super::alive::{self, Alive};
use super::database::Database;
use super::notes::{self, Contents, Present};
use super::{Memo, Options, Shared, describe};
use crate::commit::feed::{Note, Taken};
use crate::commit::{clock_error_s, date_ms};
use crate::model::journal::{Action, Entry, Kind, Subject, Why};
use crate::os::clock::wall_now_ms;
use crate::registry::Registry;
use crate::store::budget::DiskBudget;
use crate::store::datadir::DataDir;
use crate::store::datadir::layout::JOURNAL;
use commits::{Haste, Pace};
use stand_in::Fault;
use upkeep::Upkeep;

/// The notes are written this often. A kill loses those of the last period.
const TICK: Duration = Duration::from_millis(200);
/// A rush of routine changes is gathered for up to this time instead.
const RUSH: Duration = Duration::from_secs(1);
/// An instance takes at least about this many bytes in the store.
const INSTANCE_BYTES: u64 = 64;
/// The clock was set if it is off by more than this many ms from what the time since the last look gives.
const CLOCK_STEP_MS: u64 = 1_000;
/// Entries were dropped if the node has run for this many ms after the end of its journal.
const OUTLIVED_MS: u64 = 2_000;
/// A start skips this many ids if a power cut may have taken entries, so that no new entry gets the id of a lost one.
const LOST_IDS: i64 = 1_000;

/// A query. It returns the damage that it has found.
pub(super) type Query = Box<dyn FnOnce(&Database) -> Option<String> + Send>;

pub(super) enum Job {
    Read(Query),
    Stop,
}

/// What the journal is told about the start of the node.
pub(super) struct Start {
    /// The registry as it was restored, and the entries about that.
    pub(super) present: Present,
    pub(super) entries: Vec<Entry>,
    /// The Unix time in ms at which the node was last alive.
    pub(super) alive_ms: u64,
    /// The cause if the journal ends before that: a power cut has taken its end, or it could not be written.
    pub(super) loss: Why,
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
    budget: Arc<DiskBudget>,
    shared: Arc<Shared>,
    database: Database,
    /// When the file is tried again, while a database in memory stands in for it.
    retry: Option<Instant>,
    /// The beginning of the gap in all lists, if that is written already.
    gap_ms: Option<u64>,
    upkeep: Upkeep,
    pace: Pace,
    alive: Alive,
    /// The lists are not read before this time.
    lists_from: Instant,
    started_ms: u64,
    /// The last id before this run, until the entries after it have been dated anew.
    start_id: Option<i64>,
    started: Instant,
    /// The date up to which the last batch has reached, in whatever database.
    last_ms: u64,
    /// A moment just before the clock was last read.
    looked: Instant,
    /// The last id that the file had when the database in memory took over.
    file_last_id: i64,
}

impl Writer {
    /// Writes the journal until the node stops.
    pub(super) fn run(
        options: Options,
        (registry, budget, shared): (Arc<Registry>, Arc<DiskBudget>, Arc<Shared>),
        start: Start,
        jobs: &Receiver<Job>,
    ) {
        // The journal still writes to the folder after the store has closed.
        let _fence = options.dir.as_deref().map(|dir| DataDir::at(dir).keep_fence());
        let (database, failure) = match Database::open(options.dir.as_deref()) {
            Ok(database) => (Ok(database), None),
            Err(error) => (Database::open(None), Some(error)),
        };
        let database = match database {
            Ok(database) => database,
            Err(error) => return tracing::error!(%error, "this node has no journal"),
        };
        let (now, started_ms) = (Instant::now(), start.present.at_ms);
        let pace = Pace::new(now, options.max_delay);
        let mut writer = Self {
            options,
            registry,
            budget,
            shared,
            upkeep: Upkeep::new(&database),
            database,
            pace,
            alive: Alive::default(),
            retry: None,
            gap_ms: None,
            lists_from: now,
            started_ms,
            start_id: None,
            started: start.present.at,
            last_ms: started_ms,
            looked: start.present.at,
            file_last_id: 0,
        };
        if let Some(error) = failure {
            writer.fail_to_open(&error);
        }
        writer.begin(start);
        writer.serve(jobs);
    }

    fn serve(mut self, jobs: &Receiver<Job>) {
        let mut has_work = false;
        loop {
            let job = jobs.recv_timeout(if has_work { Duration::ZERO } else { TICK });
            self.check_file();
            let must_stop = matches!(job, Ok(Job::Stop) | Err(RecvTimeoutError::Disconnected));
            if must_stop && self.retry.is_some() {
                self.return_to_file();
            }
            if !(matches!(job, Err(RecvTimeoutError::Timeout)) && self.gathers_rush()) {
                self.write_notes(must_stop);
            }
            if let Ok(Job::Read(query)) = job {
                self.apply_backlog();
                if let Some(damage) = query(&self.database) {
                    self.fail(&damage, Fault::Damage);
                }
            }
            if must_stop {
                return self.save(Haste::Last);
            }
            has_work = self.take_care();
        }
    }

    /// Whether the notes should wait for another tick. A commit rewrites several pages for each service that it has
    /// touched, however few of its instances have changed. So a rush costs much less in one commit than in several.
    fn gathers_rush(&self) -> bool {
        let waited = self.looked.elapsed();
        waited < RUSH.min(self.options.max_delay)
            && self.shared.feed.has_rush(waited.as_millis() as i64)
            && self.shared.told.lock().0.is_empty()
    }

    /// Does the next piece of upkeep. Returns whether more is waiting.
    fn take_care(&mut self) -> bool {
        // An eviction needs a commit, which is not possible while another program reads the file.
        if self.pace.is_blocked() {
            return false;
        }
        let has_more = self.look_after().unwrap_or_else(|error| {
            self.fail(&error.to_string(), Fault::of(&error));
            false
        });
        self.save(Haste::None);
        has_more
    }

    /// Lets the next statements see what is not committed yet.
    fn apply_backlog(&mut self) {
        if self.database.has_backlog()
            && let Err(error) = self.database.begin()
        {
            self.fail(&error.to_string(), Fault::of(&error));
        }
    }

    fn tell(&self, entry: Entry) {
        self.shared.told.lock().0.push(entry);
    }

    /// Notes the downtime, and what has changed since the journal was last written.
    fn begin(&mut self, Start { mut present, mut entries, alive_ms, loss }: Start) {
        // Wait until the disk has been measured. Before that, lists of any size seem to fit, and writing them could use
        // up the free space that the store needs for a compaction.
        while self.budget.awaits_first_survey() {
            std::thread::sleep(Duration::from_millis(1));
        }
        self.apply_backlog();
        let ended_ms = self.database.marks.until_ms;
        // An import also makes the store newer than the journal, so a journal that ends with a stop counts as whole.
        let last = self.database.entries_after(self.database.marks.last_id - 1, 1).unwrap_or_default();
        let is_cut_off = last.first().is_some_and(|(entry, _)| entry.action != Action::Stopped);
        if is_cut_off && self.file_dir().is_some_and(|dir| alive::liveness_mark_ms(dir, &self.database.marks).is_none())
        {
            self.database.marks.last_id += LOST_IDS;
            self.database.backlog.stored.last_id += LOST_IDS;
        }
        if is_cut_off && (ended_ms + OUTLIVED_MS..present.at_ms).contains(&alive_ms) {
            let detail = format!(
                "{JOURNAL} ends {} s before the store, so entries may be missing",
                (alive_ms - ended_ms) / 1_000
            );
            entries.insert(0, Entry { cause: Some(loss), ..describe::dropped(ended_ms, detail) });
            self.change(|database| database.skip_to(alive_ms, loss));
        }
        self.start_id = Some(self.database.marks.last_id);
        self.follow_back(present.at_ms, 0);
        let (until_ms, gap) = (present.at_ms, Some((self.database.marks.until_ms, Why::Downtime)));
        let keeps_lists = !self.must_give_up_lists() && self.database.has_lists().unwrap_or(false);
        if !keeps_lists
            && !self.has_room_for_lists()
            && let Contents::All { lists, .. } = &mut present.contents
        {
            *lists = None;
            self.shared.feed.interrupt(until_ms, Why::Room);
        }
        self.write(Batch { entries, gap, present: Some(present), until_ms, ..Batch::default() });
    }

    fn change(&mut self, work: impl FnOnce(&mut Database) -> Result<()>) {
        if let Err(error) = self.database.transaction(work) {
            self.fail(&error.to_string(), Fault::of(&error));
        }
    }

    /// Corrects the first entries of a member that has started with a wrong clock, once the others have overruled it.
    fn redate_start(&mut self) {
        let Some(start_id) = self.start_id.take_if(|_| clock_error_s().is_some()) else { return };
        let (started_ms, run_ms) = (self.started_ms, self.started.elapsed().as_millis() as u64);
        let (own_ms, true_ms) = (wall_now_ms(), date_ms());
        // A clock that has jumped since the start may have been right then.
        if own_ms.abs_diff(started_ms + run_ms) <= CLOCK_STEP_MS {
            self.change(|database| {
                database.redate(start_id, started_ms..=own_ms, true_ms.wrapping_sub(own_ms).cast_signed())
            });
        }
    }

    /// Begins a new lap if the date has gone back to `now_ms`. That has happened within the last `unseen_ms`.
    fn follow_back(&mut self, now_ms: u64, unseen_ms: u64) {
        if now_ms + CLOCK_STEP_MS < self.database.marks.until_ms {
            self.change(|database| {
                database.rewind(now_ms.saturating_sub(unseen_ms))?;
                database.skip_to(now_ms, Why::Clock)
            });
        }
    }

    fn write_notes(&mut self, is_last: bool) {
        let looked = std::mem::replace(&mut self.looked, Instant::now());
        let Taken { mut notes, until_ms, gap, mend, mend_all, erased } =
            self.shared.feed.take(&self.registry, self.has_room_for_lists());
        for (setting, entries) in erased {
            self.upkeep.count_erased("history", setting.as_deref().unwrap_or("the settings of the cluster"), entries);
        }
        self.tell_erasures(is_last);
        if is_last {
            self.tell(Entry::new(until_ms, Subject::named(Kind::Node, ""), Action::Stopped));
        }
        self.database.marks.run_ms += self.upkeep.take_run_ms();
        self.redate_start();
        self.follow_back(until_ms, CLOCK_STEP_MS);
        notes.iter_mut().for_each(|note| note.at_ms = note.at_ms.min(until_ms));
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
        let mut most = self.portion_bytes();
        let mut portion = Vec::new();
        let mut bytes = 0;
        for note in notes {
            if bytes >= most {
                let until_ms = if are_whole { note.at_ms.saturating_sub(1) } else { self.database.marks.until_ms };
                self.write(Batch { notes: std::mem::take(&mut portion), until_ms, ..Batch::default() });
                self.upkeep.next_size_check = Instant::now();
                while self.take_care() {}
                most = self.portion_bytes();
                bytes = 0;
            }
            bytes += notes::bytes(&note);
            portion.push(note);
        }
        self.upkeep.unchecked_bytes += bytes;
        if self.upkeep.unchecked_bytes >= most {
            self.upkeep.next_size_check = Instant::now();
        }
        portion
    }

    /// Writes a batch. If that fails, the next database gets its entries.
    fn write(&mut self, mut batch: Batch) {
        for _ in 0..3 {
            match self.try_write(&batch) {
                Ok(()) => break,
                Err(error) => self.fail(&error.to_string(), Fault::of(&error)),
            }
            batch.present = None;
        }
        let is_alarm = |entry: &Entry| entry.subject.kind.is_incident() || entry.subject.kind == Kind::Trouble;
        self.save(if batch.entries.iter().any(is_alarm) { Haste::Soon } else { Haste::None });
        if let (Some(dir), None) = (&self.options.dir, self.retry)
            && let Err(error) = self.alive.note(dir, &self.database.marks, self.shared.feed.alive_ms())
        {
            tracing::debug!(%error, "after a kill, the gap in the journal will begin with its last entry");
        }
        self.last_ms = batch.until_ms;
        self.shared.condition.lock().last_id = self.database.marks.last_id;
    }

    fn try_write(&mut self, batch: &Batch) -> Result<()> {
        let Batch { notes, entries, memos, gap, has_leapt, present, until_ms } = batch;
        let is_idle = notes.is_empty() && entries.is_empty() && memos.is_empty() && gap.is_none() && present.is_none();
        let started_ms = self.started_ms;
        if !is_idle || *has_leapt {
            self.database.transaction(|database| {
                if database.marks.until_ms == 0 {
                    database.marks.lists_from_ms = present.as_ref().map_or(*until_ms, |present| present.at_ms);
                    database.marks.begun_ms = database.marks.lists_from_ms;
                } else if *has_leapt {
                    database.skip_to(*until_ms, Why::Clock)?;
                }
                database.write_notes(notes, started_ms)?;
                gap.iter().try_for_each(|(from_ms, cause)| database.write_gap(None, *from_ms.min(until_ms), *cause))?;
                present.iter().try_for_each(|present| database.catch_up(present))?;
                entries.iter().try_for_each(|entry| database.add(entry, false))?;
                memos.iter().try_for_each(|memo| database.keep_memo(memo))?;
                database.marks.until_ms = database.marks.until_ms.max(*until_ms);
                Ok(())
            })?;
        }
        self.database.marks.until_ms = self.database.marks.until_ms.max(*until_ms);
        Ok(())
    }

    /// Returns the data folder, if the journal is in its file at present.
    fn file_dir(&self) -> Option<&Path> {
        self.options.dir.as_deref().filter(|_| self.retry.is_none())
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
        self.budget.live().others.max(self.registry.instance_count() as u64 * INSTANCE_BYTES)
    }

    /// Begins a gap in all lists where the present database ends.
    fn interrupt(&mut self) {
        let from_ms = Some(self.database.marks.until_ms).filter(|ms| *ms > 0).unwrap_or(self.last_ms);
        self.shared.feed.interrupt(from_ms, Why::Room);
        self.gap_ms = None;
        if let Err(error) = self.database.transaction(|database| database.write_gap(None, from_ms, Why::Room)) {
            tracing::debug!(%error, "the next batch notes the gap");
        }
    }
}
