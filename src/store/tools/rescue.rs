//! Compacts a data folder whose disk has no room for a copy, with the help of a scratch folder on another disk.
//!
//! A data folder has up to two logs: the store, and the Raft log of a member. A *rescue* replaces both:
//!
//! ```text
//!  1. write the compacted logs to SCRATCH/nacre-compact-ID.new, and drop the .new
//!  2. rename CURRENT to store-ID, the marker                        <- from here on, only the copy counts
//!  3. remove the generations of both logs, copy the new ones in, read them back
//!  4. rename the marker to CURRENT, remove the copy
//! ```
//!
//! After an interruption before step 2, the data folder is unchanged. After a later one, the next rescue repeats step 3
//! from its beginning. ID is a random number, so a folder only accepts its own copy, and nodes can share a scratch folder.
//!
//! The marker is made by a rename, because that needs no free block. It has the name of a generation but is a file.
//! Releases that know no rescue fail to read that generation, so they don't start on the folder either.

use std::fs::{self, DirBuilder, File};
use std::io;
use std::path::Path;
use std::time::{Duration, Instant};

use super::compact::{Compacted, rewrite};
use super::inspect::bytes_of;
use super::reading::{self, check_sound};
use super::{HumanBytes, Job, Owner};
use crate::error::{Error, Result};
use crate::model::Durability;
use crate::os::clock::wall_now_ms;
use crate::os::files::open_to_sync;
use crate::os::rights::{self, WithMode};
use crate::os::sync::{sync_file, sync_folder};
use crate::os::{locks, names};
use crate::store::datadir::layout::{CURRENT, RAFT_LOG};
use crate::store::datadir::lock::Lock;
use crate::store::datadir::{Current, DataDir};
use crate::store::raft_log::{self, RaftLog};
use crate::store::wal::reader::Reader;
use crate::store::{Options, Store, wal};

/// The name of a copy begins with this text.
const COPY: &str = "nacre-compact-";
/// The extension of a copy on which no data folder depends.
const UNUSED: &str = "new";
/// The folder inside a copy that is laid out like a data folder.
const DATA: &str = "data";
/// The ids of rescues begin with this number, which no batch reaches.
const FIRST_ID: u64 = 1 << 63;
/// A node needs this many free bytes to begin new generations of its logs.
pub(super) const SPARE_BYTES: u64 = 4 << 20;
/// Longest time that the engine may take to close a file.
pub(super) const CLOSE_PATIENCE: Duration = Duration::from_secs(60);

/// Returns the id of the rescue that was interrupted in `dir`, if there is one.
pub(super) fn interrupted(dir: &Path) -> Option<u64> {
    let folder = DataDir::at(dir);
    folder.generations().ok()?.pop().filter(|id| *id >= FIRST_ID && folder.generation(*id).is_file())
}

/// Fails if a rescue of the data folder `dir` has begun and is not finished.
pub(super) fn check_not_interrupted(dir: &Path) -> Result<()> {
    let Some(id) = interrupted(dir) else { return Ok(()) };
    let dir = dir.display();
    Err(Error::Setup(format!(
        "the compaction of {dir} is not finished, and the data are in a scratch folder. Run `nacre store compact {dir} \
         --scratch DIR` again, where DIR is the folder that contains {COPY}{id}"
    )))
}

/// Rescues the data folder of `job`, or finishes an interrupted rescue.
pub(super) fn run(job: &Job<'_>, scratch: &Path) -> Result<Compacted> {
    let _lock = Lock::take(&job.dir)?;
    let before_bytes = log_bytes(&job.dir, &job.dir);
    let id = interrupted(&job.dir).map_or_else(|| begin(job, scratch), Ok)?;
    let copy = scratch.join(format!("{COPY}{id}"));
    if !copy.is_dir() {
        check_not_interrupted(&job.dir)?;
    }
    let rows = finish(job, &copy.join(DATA), id).map_err(|why| {
        let (dir, copy) = (job.dir.display(), copy.display());
        Error::Storage(format!(
            "{dir} can't get its data back from {copy}: {why}. Keep that folder, and run this again"
        ))
    })?;
    // The data folder is whole again, so a copy that stays does no harm.
    let _ = names::rename(&copy, &copy.with_extension(UNUSED));
    (job.progress)("removing the copy", 0, None);
    remove_unused(scratch);
    Ok(Compacted { rows, before_bytes, after_bytes: log_bytes(&job.dir, &job.dir) })
}

/// Returns the paths of the logs that `data` has, relative to it.
fn logs(data: &Path) -> impl Iterator<Item = &'static str> + use<> {
    std::iter::once("").chain(data.join(RAFT_LOG).is_dir().then_some(RAFT_LOG.as_str()))
}

/// Returns the numbers of the generations in `folder`, without a marker.
fn generations(folder: &DataDir) -> io::Result<Vec<u64>> {
    Ok(folder.generations().map_err(io::Error::other)?.into_iter().filter(|first| *first < FIRST_ID).collect())
}

/// Returns the size in `data` of those logs that `like` has.
fn log_bytes(data: &Path, like: &Path) -> u64 {
    let mut bytes = 0;
    for folder in logs(like).map(|log| DataDir::at(&data.join(log))) {
        let firsts = generations(&folder).unwrap_or_default();
        bytes += firsts.into_iter().map(|first| bytes_of(&folder.generation(first))).sum::<u64>();
    }
    bytes
}

/// Removes the copies that nothing depends on and that no process is writing.
pub(super) fn remove_unused(scratch: &Path) {
    for entry in fs::read_dir(scratch).into_iter().flatten().flatten() {
        let (path, is_copy) = (entry.path(), entry.file_name().to_string_lossy().starts_with(COPY));
        if is_copy && path.extension().is_some_and(|extension| extension == UNUSED) && !Lock::is_taken(&path) {
            // Its writer may be about to rename it, and only one of two renames succeeds. The copy may also belong to
            // another user.
            let taken = scratch.join(format!("{COPY}{}.{UNUSED}", fastrand::u64(FIRST_ID..)));
            let _ = names::rename(&path, &taken).and_then(|()| names::remove_folder(&taken));
        }
    }
}

/// Carries out the steps 1 and 2. Returns the id of the rescue.
fn begin(job: &Job<'_>, scratch: &Path) -> Result<u64> {
    let id = fastrand::u64(FIRST_ID..);
    let copy = scratch.join(format!("{COPY}{id}"));
    let (unused, marker) = (copy.with_extension(UNUSED), DataDir::at(&job.dir).generation(id));
    let prepare = || -> io::Result<()> {
        DirBuilder::new().with_mode(0o700).create(&unused)?;
        let lock = Lock::take(&unused).map_err(io::Error::other)?;
        write_copy(job, &unused.join(DATA))?;
        check_fit(&job.dir, &unused.join(DATA))?;
        // Windows renames no folder with an open file in it.
        drop(lock);
        names::rename(&unused, &copy)?;
        sync_folder(scratch)?;
        names::rename(&job.dir.join(CURRENT), &marker)
    };
    prepare().map(|()| id).map_err(|why| {
        // No marker points at the copy, so nothing depends on it.
        let _ = (names::remove_folder(&unused), names::remove_folder(&copy));
        let (dir, scratch) = (job.dir.display(), scratch.display());
        Error::Storage(format!("{dir} can't be compacted by way of {scratch}, and is unchanged: {why}"))
    })
}

/// Writes the compacted logs of the data folder to the new folder `copy`.
fn write_copy(job: &Job<'_>, copy: &Path) -> io::Result<()> {
    let write_store = || {
        let content = reading::read(job)?;
        check_sound(&content.found.damage)?;
        let (store, _) = Store::open(Options::new(copy), wall_now_ms(), &mut drop, &|_| {})?;
        rewrite(job, store, content.rows, copy, content.found.checkpoint.unwrap_or_default())
    };
    write_store().map_err(io::Error::other)?;
    write_raft_log(job, &job.dir.join(RAFT_LOG), &copy.join(RAFT_LOG))?;
    logs(copy).try_for_each(|log| wait_until_closed(&DataDir::at(&copy.join(log))))
}

/// Writes the Raft log in `from` without its outdated entries to `to`. Its snapshot is compact, and stays where it is.
fn write_raft_log(job: &Job<'_>, from: &Path, to: &Path) -> io::Result<()> {
    let content = raft_log::peek(from).map_err(io::Error::other)?;
    let found = wal::read(&DataDir::at(from), &mut |_, _| Ok(())).map_err(io::Error::other)?;
    if content.records.is_empty() || !found.damage.is_empty() {
        // The next start keeps a damaged Raft log for examination, and begins a new one.
        return Ok(());
    }
    DataDir::at(to).create().map_err(io::Error::other)?;
    copy_log(job, &DataDir::at(from), &DataDir::at(to), &to.join(CURRENT))?;
    let mut raft_log = RaftLog::open(to, Durability::Synced, 0).map_err(io::Error::other)?;
    raft_log.rewrite().map_err(io::Error::other)?;
    if *raft_log.content() == content { Ok(()) } else { Err(io::Error::other("the copy of the Raft log differs")) }
}

/// The engine closes its file on a thread of its own. Until then it may move pages in it.
fn wait_until_closed(folder: &DataDir) -> io::Result<()> {
    let since = Instant::now();
    crate::store::wait_until_closed(folder.path(), CLOSE_PATIENCE);
    for source in folder.sources().map_err(io::Error::other)? {
        while locks::is_locked(&source.path) {
            if since.elapsed() > CLOSE_PATIENCE {
                return Err(io::Error::other(format!("the engine doesn't close {}", source.path.display())));
            }
            std::thread::sleep(Duration::from_millis(10));
        }
        sync_file(&open_to_sync(&source.path)?)?;
    }
    Ok(())
}

/// Fails unless the disk of `dir` has room for the compacted logs in `copy`, once its old logs are removed.
fn check_fit(dir: &Path, copy: &Path) -> io::Result<()> {
    let needed = log_bytes(copy, copy) + SPARE_BYTES;
    let room = log_bytes(dir, copy) + wal::free_bytes(dir).map_err(io::Error::other)?;
    if needed <= room {
        return Ok(());
    }
    Err(io::Error::other(format!(
        "the compacted data need {}, but their disk has room for {}. Remove other files, or move the folder to a larger disk",
        HumanBytes(needed),
        HumanBytes(room)
    )))
}

/// Carries out the steps 3 and 4, except for the removal of the copy. Returns the number of rows.
fn finish(job: &Job<'_>, copy: &Path, id: u64) -> io::Result<u64> {
    let (dir, marker) = (&job.dir, DataDir::at(&job.dir).generation(id));
    // The marker must be on disk before anything is removed.
    sync_folder(dir)?;
    logs(copy).try_for_each(|log| read_back(&DataDir::at(&copy.join(log)), &DataDir::at(&copy.join(log))))?;
    let file_owner = Owner::of(dir);
    for folder in logs(copy).map(|log| DataDir::at(&dir.join(log))) {
        for first in generations(&folder)? {
            (job.progress)("removing the old files", 0, None);
            folder.remove_generation(first)?;
        }
    }
    raft_log::snapshot::remove_unfinished(&DataDir::at(&dir.join(RAFT_LOG)));
    for log in logs(copy) {
        let (from, to) = (DataDir::at(&copy.join(log)), DataDir::at(&dir.join(log)));
        copy_log(job, &from, &to, &if log.is_empty() { marker.clone() } else { to.path().join(CURRENT) })?;
        read_back(&to, &from)?;
    }
    file_owner.map_or(Ok(()), |file_owner| file_owner.take_files()).map_err(io::Error::other)?;
    (job.progress)("finishing", 0, None);
    names::rename(&marker, &dir.join(CURRENT))?;
    sync_folder(dir)?;
    Ok(wal::last_checkpoint(dir).unwrap_or_default().rows)
}

/// Copies a log durably into a folder without generations. `current` is the file that takes the content of `CURRENT`.
fn copy_log(job: &Job<'_>, from: &DataDir, to: &DataDir, current: &Path) -> io::Result<()> {
    // Files that exist are overwritten and so keep their modes. New ones get the mode of the tail.
    let copy_file = |from: &Path, to: &Path| {
        let mut file = File::create(to)?;
        (job.progress)("copying files", 0, None);
        io::copy(&mut File::open(from)?, &mut file)?;
        sync_file(&file)
    };
    let mode_of = |path: &Path| fs::metadata(path).map(|found| rights::mode(&found).unwrap_or_default());
    copy_file(&from.tail(), &to.tail())?;
    let mode = mode_of(&to.tail())? & 0o666;
    copy_file(&from.path().join(CURRENT), current)?;
    for first in generations(from)? {
        let generation = to.generation(first);
        DirBuilder::new().with_mode(0o700).create(&generation)?;
        for entry in fs::read_dir(from.generation(first))? {
            let entry = entry?;
            // The engine also makes a folder for large values, which a log doesn't have.
            if entry.file_type()?.is_file() {
                let file = generation.join(entry.file_name());
                copy_file(&entry.path(), &file)?;
                rights::set_mode(&file, mode)?;
            }
        }
        let inherited = mode_of(&generation)? & 0o7000;
        rights::set_mode(&generation, inherited | mode | (mode & 0o444) >> 2)?;
        sync_folder(&generation)?;
    }
    sync_folder(to.path())
}

/// Fails unless `folder` has all batches that the log in `copy` should have.
fn read_back(folder: &DataDir, copy: &DataDir) -> io::Result<()> {
    let damaged = |what: &dyn std::fmt::Debug| io::Error::other(format!("a log is not whole: {what:?}"));
    let (Current::Names(begin), Some(end)) = (copy.current(), wal::last_checkpoint(copy.path())) else {
        return Err(damaged(&copy.path()));
    };
    let sources: Vec<_> = generations(folder)?.into_iter().map(|first| folder.source(first)).collect();
    let mut reader = Reader::scan(&sources, end.cut).map_err(|why| damaged(&why))?;
    let lost = reader.read(begin, end.batch, &mut |_, _| Ok(())).lost;
    lost.first().map_or(Ok(()), |lost| Err(damaged(&lost.to_string())))
}

#[cfg(test)]
mod tests;
