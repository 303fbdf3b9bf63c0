//! Finds, renames and removes the files of a log. The folder of a log contains these files:
//!
//! | name | content |
//! |---|---|
//! | `store-NNNNNN/` | a *generation*: one sled database with the batches from number `NNNNNN` on |
//! | `CURRENT` | one line with the name of the generation where the log begins |
//! | `tail` | the number of the last acknowledged batch, see [`super::tail`] |
//! | `lock` | a file that is locked while a process writes to the folder; it contains the process ID |
//! | `damaged-<UTC time>-store-NNNNNN/` | a damaged generation, which nacre keeps for examination |
//! | `compacting` | the first batch of an unfinished compaction, see [`super::compaction`] |
//! | `import.unfinished/` | the rows of a running import, which are no part of the log yet |
//! | `format-1/`, `upgrade/` | the files from before an upgrade, and those of a running one, see [`super::upgrade`] |
//!
//! The log consists of the generation named in `CURRENT` and all later ones, ordered by number. Earlier generations are
//! leftovers of a compaction.
//!
//! The files hold the texts of configurations and the hashes of passwords, so the folder is closed to other users.

pub(crate) mod fence;
mod generations;
pub(super) mod lock;
pub(super) mod tail;

use std::ffi::OsString;
use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::OnceLock;

use jiff::Timestamp;

use super::{RAFT_LOG_FOLDER, targets};
use crate::error::{Error, Result, with_remedy};
pub(crate) use crate::model::account::KEY_FILE;
use crate::os::names;
use crate::os::rights::{self, WithMode};
use crate::os::sync::{sync_file, sync_folder};
pub(super) use generations::{Current, Source};

pub(super) const CURRENT: &str = "CURRENT";
/// The file that says which backups are those of this store, so that the node may remove them.
pub(crate) const SERIES_FILE: &str = "backup-series";
const CURRENT_NEW: &str = "CURRENT.new";
const GENERATION: &str = "store-";
const ASIDE: &str = "damaged-";
/// Name of sled's data file. The log is stored in several folders, and each of them contains one such file.
pub(super) const DB_FILE: &str = "db";
/// The bits of a mode that give rights to users who are neither the owner nor in the group.
const OTHERS: u32 = 0o007;
/// The bit of a mode that marks a folder which all users share, such as `/tmp`.
const STICKY: u32 = 0o1000;

/// The path of a folder for stored data: either the rows of the registry or the data of Raft. The folder may not exist
/// yet.
#[derive(Debug, Clone)]
pub(super) struct DataDir {
    dir: PathBuf,
    /// This is set once the log has said that the folder can't be closed.
    warned: OnceLock<()>,
}

impl DataDir {
    pub(super) fn at(dir: &Path) -> Self {
        Self { dir: dir.to_owned(), warned: OnceLock::new() }
    }

    /// Creates the folder for the stored data if it doesn't exist, and closes it to other users.
    pub(super) fn create(&self) -> Result<()> {
        let unusable = |error| unusable(&self.dir, &error);
        let is_new = !self.dir.exists();
        fs::create_dir_all(&self.dir).map_err(unusable)?;
        fs::read_dir(&self.dir).map_err(unusable)?;
        // A mounted volume often belongs to another user, and the node must run on it all the same.
        if let Err(error) = close_to_others(&self.dir) {
            let folder = self.dir.display();
            self.warned.get_or_init(|| tracing::warn!(target: targets::DATADIR, %folder, %error, "the data folder stays open to other users"));
        }
        if is_new {
            // Sync the parent folders too, so that the new folder still exists after a power cut. Errors are ignored,
            // because this process may not be allowed to open all of them.
            self.dir.ancestors().skip(1).take(4).for_each(|dir| drop(sync_folder(dir)));
        }
        Ok(())
    }

    /// Returns the path of the data folder.
    pub(super) fn path(&self) -> &Path {
        &self.dir
    }

    /// Disowns the backups so far, because they may have data that the log lacks.
    pub(super) fn end_series(&self) {
        match fs::remove_file(self.dir.join(SERIES_FILE)) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => {
                tracing::warn!(target: targets::DATADIR, %error, "the file {SERIES_FILE} can't be removed")
            }
            _ => {}
        }
    }
}

/// Returns the error that stops a start because of the data folder `dir`.
pub(super) fn unusable(dir: &Path, error: &io::Error) -> Error {
    Error::Setup(format!("the data folder {} can't be used: {}", dir.display(), explained(error, dir)))
}

/// Describes an `error` in the folder of a log. The remedy covers the whole data folder, unless others share that.
pub(super) fn explained(error: &io::Error, dir: &Path) -> String {
    let data = dir.ancestors().find(|above| above.join(RAFT_LOG_FOLDER) == dir).unwrap_or(dir);
    let is_shared =
        fs::metadata(data).ok().and_then(|found| rights::mode(&found)).is_some_and(|mode| mode & STICKY != 0);
    if is_shared { error.to_string() } else { with_remedy(error, data) }
}

/// Takes all rights to `dir` from other users, who then can't reach any file in it. The group keeps its rights, because
/// backups may depend on them.
fn close_to_others(dir: &Path) -> io::Result<()> {
    let Some(mode) = rights::mode(&fs::metadata(dir)?).filter(|mode| mode & OTHERS != 0) else { return Ok(()) };
    if mode & STICKY != 0 {
        return Err(io::Error::other("other programs share it; give the data a folder of their own"));
    }
    rights::set_mode(dir, mode & !OTHERS)
}

fn parse(name: &str) -> Option<u64> {
    let digits = name.strip_prefix(GENERATION)?;
    (digits.len() >= 6 && digits.bytes().all(|b| b.is_ascii_digit())).then(|| digits.parse().ok())?
}

/// Returns an unused path in `dir`. It ends with `name`, or with a name such as `NAME-2` if `name` is already taken.
pub(super) fn free_name(dir: &Path, name: &str) -> PathBuf {
    let numbered = (2..).map(|number| dir.join(format!("{name}-{number}")));
    let mut names = std::iter::once(dir.join(name)).chain(numbered);
    names.find(|path| !path.exists()).unwrap_or_else(|| dir.join(name))
}

/// Writes a file in such a way that a crash leaves either the old or the new content, but never a mixture. `write`
/// fills a temporary file, which is synced and then renamed to `path`. Only the current user can read the new file.
/// This fails in the folder of an open store if another store has taken its place.
pub fn replace_file<T>(path: &Path, write: impl FnOnce(&mut File) -> io::Result<T>) -> io::Result<T> {
    fence::check(path)?;
    let mut new: OsString = path.as_os_str().to_owned();
    new.push(".new");
    match fs::remove_file(&new) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
        _ => {}
    }
    let mut file = File::options().write(true).create_new(true).with_mode(0o600).open(&new)?;
    let written = write(&mut file).and_then(|value| {
        sync_file(&file)?;
        names::rename(new.as_ref(), path)?;
        fence::note_file(path);
        let parent = path.parent().filter(|parent| !parent.as_os_str().is_empty());
        sync_folder(parent.unwrap_or(Path::new(".")))?;
        Ok(value)
    });
    if written.is_err() {
        // Remove the incomplete file. If that fails too, the first error is the one that matters.
        let _ = fs::remove_file(&new);
    }
    written
}

/// Formats a Unix time in milliseconds for use in a file name, such as `20260921T141320Z`.
pub(crate) fn utc(wall_ms: u64) -> String {
    i64::try_from(wall_ms)
        .ok()
        .and_then(|ms| Timestamp::from_millisecond(ms).ok())
        .map_or_else(|| wall_ms.to_string(), |at| at.strftime("%Y%m%dT%H%M%SZ").to_string())
}

/// Adds up the `size` of a file, or of all files below a folder. Links are not followed, and a missing file counts 0.
pub(super) fn sum_of_files(path: &Path, size: fn(&fs::Metadata) -> u64) -> u64 {
    let Ok(found) = fs::symlink_metadata(path) else { return 0 };
    if !found.is_dir() {
        return size(&found);
    }
    fs::read_dir(path).into_iter().flatten().flatten().map(|entry| sum_of_files(&entry.path(), size)).sum()
}
