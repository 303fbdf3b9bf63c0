//! Replaces all data in a folder by those of a backup, and keeps the old files.
//!
//! The folder may be a mount point, so it can't be renamed itself. The new files are written inside it, and then change
//! places with the old ones:
//!
//! ```text
//!  1. import the backup into restore.unfinished/new
//!  2. rename restore.unfinished to restore.ready                      <- from here on, the new files count
//!  3. move the old files to restore.ready/old, rename that to before-restore-DATE
//!  4. move the files in restore.ready/new up, remove restore.ready
//! ```
//!
//! An interruption before step 2 leaves the old data as they were. After a later one, the next start or restore does the
//! remaining steps, which only rename. No old file is ever changed or removed, and files that nacre doesn't know stay.

use std::fmt;
use std::fs::{self, DirBuilder};
use std::io;
use std::path::{Path, PathBuf};

use super::import::{Imported, import_compared};
use super::rescue::CLOSE_PATIENCE;
use super::{Comparison, Job, Owner, Summary};
use crate::error::{Error, Result};
use crate::model::restart::{Restoration, RestoreAction};
use crate::os::clock::wall_now_ms;
use crate::os::names;
use crate::os::rights::WithMode;
use crate::os::sync::sync_folder;
use crate::store::datadir::layout::{
    AUTHENTICATION, BACKUP_DISK, BEFORE_RESTORE, LOCK, LOGOUTS, Name, RESTORE_READY, RESTORE_UNFINISHED, TABLE,
    WITHDRAWN,
};
use crate::store::datadir::lock::Lock;
use crate::store::datadir::{DataDir, free_name, utc};
use crate::store::{StoreError, restoration, wait_until_closed};

const NEW: &str = "new";
const OLD: &str = "old";
/// These names stay in place. A restore must neither end the authentication nor revive a session or withdrawn access, and
/// it changes nothing about the disk of the backups.
const STAYING: [&Name; 8] =
    [LOCK, AUTHENTICATION, LOGOUTS, WITHDRAWN, BACKUP_DISK, BEFORE_RESTORE, RESTORE_UNFINISHED, RESTORE_READY];

/// A backup that is to be restored.
#[derive(Clone, Copy)]
pub(crate) struct Source<'a> {
    pub(crate) file: &'a Path,
    pub(crate) summary: &'a Summary,
    /// Whether its accounts replace the present ones of the same node.
    pub(crate) wants_accounts: bool,
}

/// The result of [`restore`].
pub(crate) struct Restored {
    imported: Option<Imported>,
    /// The folder with the old files, if there were any.
    old: Option<PathBuf>,
}

/// Moves the data in the folder of `job` aside, and puts those of a `backup` in their place, or none.
///
/// # Errors
/// [`Error::Setup`] when a node is running on the folder. After any error the folder has its old data, unless the text
/// says that the restore is not finished.
pub(crate) fn restore(job: &Job<'_>, backup: Option<Source<'_>>) -> Result<Restored> {
    create_linked_folder(&job.dir);
    let file_owner = Owner::of(&job.dir);
    let folder = DataDir::at(&job.dir);
    folder.create().map_err(StoreError::into_setup)?;
    let _lock = Lock::take(&job.dir)?;
    // If root runs this command, the node's user must still be able to start after a failure, and to finish after a kill.
    let give_files = || file_owner.as_ref().map_or(Ok(()), Owner::take_files);
    give_files()?;
    settle(&folder)?;
    let work = job.dir.join(RESTORE_UNFINISHED);
    let commit = |imported| {
        give_files().map_err(|error| io::Error::other(error.message()))?;
        names::rename(&work, &job.dir.join(RESTORE_READY)).map(|()| imported)
    };
    let imported = prepare(job, &work, backup).and_then(commit).map_err(|why| {
        // If the folder stays, the next start removes it.
        let _ = names::remove_folder(&work);
        Error::Storage(format!("nothing was restored, and {} is unchanged: {why}", job.dir.display()))
    })?;
    (job.progress)("moving the files", 0, None);
    let old = swap(&folder)?;
    Ok(Restored { imported, old })
}

/// Creates the missing folder to which a link above `dir` leads. systemd makes such a link for the home of a service.
fn create_linked_folder(dir: &Path) {
    let dangling = dir.ancestors().find(|above| above.is_symlink() && !above.exists());
    let target = dangling.and_then(|link| Some(link.parent()?.join(fs::read_link(link).ok()?)));
    // If this fails, so does the creation of the data folder, which says why.
    let _ = target.map(|target| DirBuilder::new().with_mode(0o700).create(target));
}

/// Carries out step 1.
fn prepare(job: &Job<'_>, work: &Path, backup: Option<Source<'_>>) -> io::Result<Option<Imported>> {
    let new = Job { dir: work.join(NEW), progress: job.progress };
    fs::create_dir_all(work.join(OLD))?;
    fs::create_dir(&new.dir)?;
    // A node may have run since the plan was shown, so the comparison is made again under the lock.
    let imported = backup.map(|Source { file, summary, wants_accounts }| {
        import_compared(&new, file, Comparison::new(job, summary, wants_accounts))
    });
    wait_until_closed(&new.dir, CLOSE_PATIENCE);
    let imported = imported.transpose().map_err(|error| io::Error::other(error.message()))?;
    if imported.is_some() {
        // The lock of the data folder has to stay in its place.
        fs::remove_file(new.dir.join(LOCK))?;
    } else {
        restoration::write(&new.dir, &Restoration::new(RestoreAction::Emptied, wall_now_ms()), None)?;
    }
    sync_folder(&new.dir)?;
    sync_folder(work)?;
    Ok(imported)
}

/// Finishes or discards a restore of `dir` that was interrupted. A start calls this before it reads any file there.
///
/// # Errors
/// [`Error::Setup`] when the files can't be moved. Nothing is lost, and the call can be repeated.
pub(crate) fn settle_restore(dir: &Path) -> Result<()> {
    let is_interrupted = [RESTORE_UNFINISHED, RESTORE_READY].iter().any(|name| dir.join(name).exists());
    // If the folder is in use, the store says so when it opens.
    if !is_interrupted || Lock::is_taken(dir) {
        return Ok(());
    }
    let _lock = Lock::take(dir)?;
    settle(&DataDir::at(dir))
}

fn settle(folder: &DataDir) -> Result<()> {
    // Nothing reads this folder, so it does no harm if it stays.
    let _ = names::remove_folder(&folder.path().join(RESTORE_UNFINISHED));
    if folder.path().join(RESTORE_READY).exists() { swap(folder).map(drop) } else { Ok(()) }
}

/// Fails if `dir` is between the steps 2 and 4.
pub(super) fn check_finished(dir: &Path) -> Result<()> {
    if !dir.join(RESTORE_READY).exists() {
        return Ok(());
    }
    Err(Error::Setup(format!(
        "the restore of {} is not finished; the next start of the node finishes it",
        dir.display()
    )))
}

/// Carries out what is left of the steps 3 and 4. Returns the folder to which this call has moved old files.
fn swap(folder: &DataDir) -> Result<Option<PathBuf>> {
    let ready = folder.path().join(RESTORE_READY);
    let steps = || -> io::Result<_> {
        // Step 2 must be on disk before any old file moves.
        folder.sync()?;
        let old = if ready.join(OLD).try_exists()? { move_old_aside(folder, &ready)? } else { None };
        if ready.join(NEW).try_exists()? {
            move_new_up(folder, &ready.join(NEW))?;
        }
        fs::remove_dir(&ready)?;
        folder.sync().map(|()| old)
    };
    steps().map_err(|why| {
        Error::Setup(format!(
            "the restore of {} is not finished: {why}. Nothing is lost: remove the cause, and start the node",
            folder.path().display()
        ))
    })
}

fn move_old_aside(folder: &DataDir, ready: &Path) -> io::Result<Option<PathBuf>> {
    let old = ready.join(OLD);
    for name in old_names(folder) {
        names::rename(&folder.path().join(&name), &old.join(&name))?;
    }
    sync_folder(&old)?;
    folder.sync()?;
    let mut aside = None;
    if fs::read_dir(&old)?.next().is_some() {
        let name = free_name(folder.path(), BEFORE_RESTORE.with(utc(wall_now_ms())).as_str());
        names::rename(&old, aside.insert(name))?;
        folder.sync()?;
    } else {
        fs::remove_dir(&old)?;
    }
    // The end of `old` must be on disk before step 4. Otherwise a start after a power cut would move the new files aside too.
    sync_folder(ready).map(|()| aside)
}

fn move_new_up(folder: &DataDir, new: &Path) -> io::Result<()> {
    for entry in fs::read_dir(new)?.collect::<io::Result<Vec<_>>>()? {
        names::rename(&entry.path(), &folder.path().join(entry.file_name()))?;
    }
    folder.sync()?;
    fs::remove_dir(new)
}

/// Returns the files and folders at the top of `folder` that a restore moves aside.
fn old_names(folder: &DataDir) -> Vec<PathBuf> {
    let moving = TABLE.iter().filter(|kind| !STAYING.contains(&kind.name)).flat_map(|kind| folder.find(kind.name));
    let mut tops: Vec<PathBuf> = moving.map(|name| Path::new(name.as_str()).iter().take(1).collect()).collect();
    tops.sort();
    tops.dedup();
    tops
}

/// Whether a restore would move any file in `dir` aside.
pub(crate) fn has_files_to_move(dir: &Path) -> bool {
    !old_names(&DataDir::at(dir)).is_empty()
}

impl fmt::Display for Restored {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.imported.iter().try_for_each(|imported| imported.write_remarks(f))?;
        let done = if self.imported.is_some() { "Restored the backup." } else { "The data directory is empty." };
        writeln!(f, "{done}")?;
        self.old.iter().try_for_each(|old| writeln!(f, "The old data stay in {} until you remove them.", old.display()))
    }
}
