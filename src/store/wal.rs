//! The write-ahead log keeps numbered batches on disk. A batch is a run of bytes, and the log doesn't know what the
//! bytes mean. There are two such logs, each in a folder of its own: one has the rows of the registry, the other one
//! belongs to Raft.
//!
//! The log consists of *generations*. A generation is one sled database, and its folder is named after the number of
//! its first batch. Only one process ever writes to a generation, and later processes only read it. A new generation
//! begins at every start, after every failed write, and for every compaction:
//!
//! ```text
//!  store-000001        store-000058        store-000103
//!  batches 1..57       batches 58..102     batches 103..          <- written now
//!  ^ CURRENT                                          ^ tail
//! ```
//!
//! The file `CURRENT` names the first generation of the log. The file `tail` has a list of the generations and a
//! *checkpoint*, with the number of the last synced batch. Two rules decide which batches count after a crash:
//!
//! 1. **A batch counts only in the generation where its number belongs.** A refused batch may have reached the disk
//!    nevertheless. The next generation reuses its number, which makes the leftover invalid. Until then the tail says
//!    where the valid batches end.
//! 2. **All batches from `CURRENT` to `tail` must be readable.** A missing one is reported as damage. Batches after the
//!    tail may not have reached the disk. They are used up to the first gap.
//!
//! A compaction begins a new generation, copies everything that is still valid to it, verifies the copy, and then calls
//! [`Wal::drop_older`]. The older generations stay valid until then, so an interrupted compaction does no harm.
//!
//! This file opens the log, and begins and drops generations. [`append`] writes batches, [`extent`] decides which
//! generations count, [`reading`] reads them back, and [`remount`] reacts when the folder changes under the log.

mod append;
mod checkpoints;
pub(super) mod compaction;
mod draft;
mod extent;
pub(super) mod newest;
pub(super) mod pending;
pub(super) mod reader;
mod reading;
pub(super) mod record;
mod remount;
pub(super) mod replay;
pub(super) mod sled;

use std::io::{ErrorKind, Write};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use self::sled::Engine;
use super::StoreError;
use super::datadir::fence::Fence;
use super::datadir::layout::{self, BACKUP_SERIES, CONFIGURATIONS_MARK, COPY_MARK};
use super::datadir::lock::Lock;
use super::datadir::tail::{Checkpoint, GenerationList, Tail};
use super::datadir::{Current, DataDir, explained, unusable};
use crate::error::Result;
use crate::model::format::{self, Level};
use crate::os::files::{Space, open_to_sync};
use crate::os::sync::sync_content;
use reader::Reader;
pub(crate) use reading::of_later_level;
pub(super) use reading::{Generations, WalReport, last_checkpoint, read};

/// A new file of the log is only begun when the disk has at least this many free bytes. With less space, one of the
/// next writes would fail anyway.
const MIN_FREE_BYTES: u64 = 1 << 20;

/// The condition of the log's older files, to which nothing is written any more.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum OlderGenerations {
    Sound,
    /// A sync has failed or the folder had vanished. Data that look stored may therefore be missing on the disk.
    Distrusted,
    /// Some of the stored data are missing or unreadable. The damaged files are kept, so that people can examine them.
    Damaged,
}

/// An open log. After an error it refuses all batches until [`begin_generation`](Self::begin_generation) succeeds.
///
/// Six batch numbers say how far the log has come. The upper four keep this order:
///
/// ```text
///  .. 58 .. 103 .. 110 .. 117 .. 120 .. 124
///     |     |      |      |      |      `- next: the number for the next batch; those before it are in sled's buffer
///     |     |      |      |      `- last: flushed up to here, so these batches survive a kill
///     |     |      |      `- checkpoint.batch: synced up to here, so they survive a power cut; the tail has this number
///     |     |      `- synced_tail: the tail is synced up to here, so even after a power cut their loss is noticed
///     |     `- first: the generation that is being written begins here
///     `- checkpoint.cut: the log went on here after its start or its last failure; older files count only below it
/// ```
#[derive(Debug)]
pub(super) struct Wal {
    folder: DataDir,
    /// The generation that is being written. It is `None` until one has begun, and after a failure.
    engine: Option<Engine>,
    first: u64,
    next: u64,
    last: u64,
    synced_tail: u64,
    /// The format level with which new records are marked. It never falls.
    level: Level,
    older: OlderGenerations,
    /// It is `None` until a generation begins, and when somebody has removed the file.
    tail: Option<Arc<Tail>>,
    /// What the tail gets with its next write.
    checkpoint: Checkpoint,
    /// The generations that have batches, or are about to get the first one.
    list: GenerationList,
    /// The checkpoint that [`note_alive`](Self::note_alive) has written last.
    noted: Checkpoint,
    fence: Arc<Fence>,
    /// The size of all generations when [`make_way`](Self::make_way) last read them.
    examined_bytes: u64,
    lock: Lock,
}

impl Wal {
    /// Locks the folder and calls `read_all`, which should read the log with the function [`read`]. The log accepts no
    /// batches until [`begin_generation`](Self::begin_generation) is called.
    ///
    /// # Errors
    /// [`Error::Setup`](crate::error::Error::Setup) when the folder can't be used, another process has locked it, or
    /// another version of nacre wrote it. The files are left unchanged.
    pub(super) fn open(dir: &Path, read_all: impl FnOnce(&DataDir) -> Result<WalReport>) -> Result<(Self, WalReport)> {
        let folder = DataDir::at(dir);
        let (lock, fence) = take_folder(&folder)?;
        let found = read_all(&folder)?;
        draft::remove_abandoned(&folder);
        disown_fuller_backups(&folder, &found);
        Ok((Self::go_on_after(&found, folder, lock, fence), found))
    }

    /// Creates the log whose next batch follows those that were `found`. A lost batch doesn't give up its number.
    fn go_on_after(found: &WalReport, folder: DataDir, lock: Lock, fence: Arc<Fence>) -> Self {
        let stored = found.checkpoint.unwrap_or_default();
        let last = found.last.max(stored.batch);
        let list = found.list_up_to(last);
        let has_list = stored.has_list && found.stored_list_covers(&list);
        Self {
            folder,
            engine: None,
            first: last + 1,
            next: last + 1,
            last,
            synced_tail: last,
            level: found.level.max(format::BASE),
            older: if found.lost.is_empty() { OlderGenerations::Sound } else { OlderGenerations::Damaged },
            tail: None,
            checkpoint: Checkpoint { batch: last, cut: last + 1, has_list, ..stored },
            list,
            noted: Checkpoint::default(),
            fence,
            examined_bytes: 0,
            lock,
        }
    }

    /// Makes the log accept batches, after a start or a failure. This fails while another store is in the folder, or
    /// its disk is away.
    pub(super) fn begin_generation(&mut self) -> Result<(), StoreError> {
        self.close_generation();
        self.claim_folder()?;
        self.sync_older()?;
        self.open_sound_tail()?;
        self.check_space()?;
        // A generation leaves the list before it is removed, because a kill in between would look like damage.
        self.store_list()?;
        self.remove_leftovers().map_err(|error| self.unwritable("a generation", &error))?;
        let engine = self.fence.create(self.next, Engine::create)??;
        engine.insert_marker()?;
        self.complete_folder()?;
        self.first = self.next;
        self.engine = Some(engine);
        Ok(())
    }

    fn close_generation(&mut self) {
        if self.engine.take().is_some_and(|engine| engine.sync().is_err()) {
            self.distrust_older();
        }
    }

    /// Makes sure that the folder is still that of this log. If its lock or its tail is gone, batches may be gone too.
    fn claim_folder(&mut self) -> Result<(), StoreError> {
        self.follow_remount()?;
        self.fence.renew().inspect_err(|_| self.make_way())?;
        if !self.lock.is_in_place(self.folder.path()) {
            self.distrust_older();
            // After a remount, the path may lead to the very file that is locked.
            self.lock.release();
            self.lock = Lock::try_take(self.folder.path())?;
        }
        if self.tail.as_ref().is_some_and(|tail| !tail.is_at(&self.folder.tail())) {
            self.tail = None;
            self.checkpoint.has_list = false;
            self.distrust_older();
        }
        Ok(())
    }

    /// Syncs the batches of a killed process, which only the operating system may have, before newer ones follow.
    fn sync_older(&mut self) -> Result<(), StoreError> {
        for source in self.folder.sources().unwrap_or_default().iter().filter(|source| source.path.exists()) {
            if let Err(error) = open_to_sync(&source.path).and_then(|file| sync_content(&file)) {
                self.distrust_older();
                return Err(StoreError::because("the log can't be synced", &error));
            }
        }
        Ok(())
    }

    /// A sound tail needs no space, and has to get the time even if no generation can begin. A damaged one stays until
    /// the damage can be stored.
    fn open_sound_tail(&mut self) -> Result<(), StoreError> {
        if last_checkpoint(self.folder.path()).is_some() { self.open_tail() } else { Ok(()) }
    }

    fn check_space(&self) -> Result<(), StoreError> {
        match free_bytes(self.folder.path())? {
            MIN_FREE_BYTES.. => Ok(()),
            free => Err(StoreError::NoSpace(format!("no space left on the device: {free} bytes are free"))),
        }
    }

    /// Writes the tail, its list and `CURRENT` where the folder lacks them.
    fn complete_folder(&mut self) -> Result<(), StoreError> {
        self.open_tail()?;
        self.store_list()?;
        if !matches!(self.folder.current(), Current::Names(_)) && self.older != OlderGenerations::Distrusted {
            self.folder.set_current(self.list.begin).map_err(|error| self.unwritable("CURRENT", &error))?;
        }
        Ok(())
    }

    fn open_tail(&mut self) -> Result<(), StoreError> {
        if self.tail.is_none() {
            self.tail =
                Some(self.fence.open_tail(&self.checkpoint).map_err(|error| self.unwritable("the tail", &error))?);
        }
        Ok(())
    }

    fn unwritable(&self, what: &str, error: &std::io::Error) -> StoreError {
        StoreError::of_io(error, format!("{what} can't be written: {}", explained(error, self.folder.path())))
    }

    /// Whether the disk is so full that one of the next writes will fail.
    pub(super) fn lacks_space(&self) -> bool {
        free_bytes(self.folder.path()).is_ok_and(|free| free < MIN_FREE_BYTES)
    }

    /// Clears away the generations that the list lacks, because they would hide batches or need the name of a new one.
    /// An interrupted start or compaction leaves some that hold nothing of value. The others are renamed, so that people
    /// can recover their data.
    fn remove_leftovers(&self) -> std::io::Result<()> {
        let is_leftover = |first: &u64| *first >= self.list.begin && !self.list.has(*first);
        for leftover in self.folder.generations().unwrap_or_default().into_iter().filter(is_leftover) {
            let reader = Reader::scan(&[self.folder.source(leftover)], 0);
            if reader.is_ok_and(|mut reader| reader.last() == 0 || (leftover == self.next && reader.last() == leftover))
            {
                self.fence.remove(leftover)?;
            } else {
                let aside = self.fence.move_aside(leftover, self.checkpoint.alive_ms)?;
                let aside = aside.display();
                tracing::error!(
                    moved_aside = %aside,
                    "some batches follow a lost one or are from another store, so they are kept but not used"
                );
            }
        }
        Ok(())
    }

    /// Whether the log accepts batches.
    pub(super) fn is_writable(&self) -> bool {
        self.engine.is_some()
    }

    /// Notes that the older generations may have lost data.
    pub(super) fn distrust_older(&mut self) {
        self.older = self.older.max(OlderGenerations::Distrusted);
    }

    /// Lets tests make the next write or sync fail.
    #[cfg(test)]
    pub(super) fn faults(&self) -> &self::sled::InjectedFaults {
        &self.engine.as_ref().unwrap().faults
    }

    /// Makes the log behave as after a failed write.
    #[cfg(test)]
    pub(super) fn fail(&mut self) {
        let _ = self.close_on_error(Err("failed as asked".into()));
    }

    /// Whether the older generations may have lost data, so that the caller must write all data again.
    pub(super) fn needs_copy(&self) -> bool {
        self.older != OlderGenerations::Sound
    }

    /// Marks all further records with at least `level`, so that releases which don't know this level refuse the log.
    /// Call this before data of that level are appended.
    pub(super) fn raise_level(&mut self, level: Level) {
        if self.level < format::CONFIGURATIONS
            && level >= format::CONFIGURATIONS
            && self.has_folder()
            && let Err(error) = self.folder.create_file(CONFIGURATIONS_MARK)
        {
            tracing::warn!(%error, "the file {CONFIGURATIONS_MARK} can't be created");
        }
        self.level = self.level.max(level);
    }

    pub(super) fn level(&self) -> Level {
        self.level
    }

    /// Returns a handle for the newest generation. Batches that are written after this call don't belong to it.
    pub(super) fn written_generation(&self) -> Generations {
        self.generations_from(self.first)
    }

    /// Returns a handle for the generation that begins with the batch `first`, and for all later ones.
    pub(super) fn generations_from(&self, first: u64) -> Generations {
        let mut sources = self.folder.sources().unwrap_or_default();
        sources.retain(|source| source.first >= first);
        Generations { sources, first, last: self.last }
    }

    /// Begins the generation of a compaction, and returns the number of its first batch.
    pub(super) fn begin_copy(&mut self) -> Result<u64, StoreError> {
        self.begin_generation()?;
        // The mark only saves work: the data are complete with any number in it, and without it.
        let line = format!("{}\n", self.first);
        if let Err(error) = self.folder.create_file(COPY_MARK).and_then(|mut file| file.write_all(line.as_bytes())) {
            tracing::warn!(%error, "the file {COPY_MARK} can't be written");
        }
        Ok(self.first)
    }

    /// Returns the generations of a compaction that is running or was interrupted.
    pub(super) fn unfinished_copy(&self) -> Option<Generations> {
        let first: u64 = std::fs::read_to_string(self.folder.path().join(COPY_MARK)).ok()?.trim().parse().ok()?;
        let follows = matches!(self.folder.current(), Current::Names(current) if current < first);
        (follows && self.folder.generation(first).exists()).then(|| self.generations_from(first))
    }

    /// Lets the next compaction begin anew.
    pub(super) fn forget_copy(&self) {
        // The file is usually missing. If it can't be removed, a later compaction checks its generations again.
        let _ = self.folder.remove(COPY_MARK);
    }

    /// Makes the log begin with batch `first` and removes all older folders, because the newest one has a copy of all
    /// valid data. Damaged folders are renamed and not removed, and their new paths are returned. An old folder that
    /// stays does no harm, because it is no part of the log.
    ///
    /// # Errors
    /// The reason why the tail or `CURRENT` can't be written. Nothing has been removed then.
    pub(super) fn drop_older(&mut self, first: u64, wall_now_ms: u64) -> Result<Vec<PathBuf>, StoreError> {
        // The newest generation is about to be the only copy, so the next start must notice if it loses batches.
        self.sync_tail();
        let shorter = self.list.beginning_at(first);
        let longer = std::mem::replace(&mut self.list, shorter);
        let switched = self.store_list().and_then(|()| {
            self.folder.set_current(first).map_err(|error| StoreError::because("CURRENT can't be written", &error))
        });
        switched.inspect_err(|_| self.list = longer)?;
        self.forget_copy();
        let mut aside = Vec::new();
        for older in self.folder.generations().unwrap_or_default().into_iter().filter(|older| *older < first) {
            let gone = match self.older {
                OlderGenerations::Damaged => self.fence.move_aside(older, wall_now_ms).map(|path| aside.push(path)),
                OlderGenerations::Sound | OlderGenerations::Distrusted => self.fence.remove(older),
            };
            if let Err(error) = gone {
                // This folder remains, so keep the newer ones too. They may record that some of its rows were removed,
                // which a recovery from damage and the releases up to 0.5.0 need to know.
                tracing::warn!("{} is no longer needed but can't be removed: {error}", layout::generation(older));
                break;
            }
        }
        self.older = OlderGenerations::Sound;
        Ok(aside)
    }

    /// Gives up the newest generation and all its batches. The older ones remain in use.
    pub(super) fn abandon_generation(&mut self) {
        self.engine = None;
        self.last = self.first - 1;
        self.checkpoint.batch = self.checkpoint.batch.min(self.last);
        self.discard_uncertain();
    }

    /// Returns the size of the log's files in bytes, and the number of its generations.
    pub(super) fn size(&self) -> (u64, usize) {
        (self.folder.file_bytes(), self.folder.generations().map_or(0, |generations| generations.len()))
    }
}

/// Creates the folder if it is missing, locks it against other processes, and puts up its fence.
fn take_folder(folder: &DataDir) -> Result<(Lock, Arc<Fence>)> {
    folder.create().map_err(StoreError::into_setup)?;
    let lock = Lock::take(folder.path())?;
    let fence = Fence::take(folder).map_err(|error| unusable(folder.path(), &error).into_setup())?;
    Ok((lock, fence))
}

/// Ends the series of backups if the log is new or damaged, so that no rotation removes data that the log lacks.
fn disown_fuller_backups(folder: &DataDir, found: &WalReport) {
    if (found.created || !found.damage.is_empty())
        && let Err(error) = folder.remove(BACKUP_SERIES)
        && error.kind() != ErrorKind::NotFound
    {
        tracing::warn!(%error, "the file {BACKUP_SERIES} can't be removed");
    }
}

/// Returns the free space on the disk of `dir` in bytes.
pub(super) fn free_bytes(dir: &Path) -> Result<u64, StoreError> {
    let found = Space::of(dir).map_err(|error| StoreError::because("the free space can't be determined", &error))?;
    Ok(found.free_bytes)
}
