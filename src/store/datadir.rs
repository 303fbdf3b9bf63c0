//! Owns the data folder. Every other module of a running node changes files there through a [`DataDir`].
//!
//! ```text
//!  writer of a file -> DataDir -> fence: is this still our folder, on our disk? -> file system
//!                       |
//!                     layout: all names, and how each is treated
//! ```
//!
//! A disk can be unmounted while a node runs, and another store can appear at the same path. So each method that changes
//! a file asks the [`fence`] first, and fails before any change if the folder is no longer the node's own. sled and SQLite
//! open their files themselves, and get paths that have just been checked.
//!
//! The fence keeps some rarely written files open, such as the key of the tokens. If somebody empties the folder, it
//! *puts them back* by copying them from these handles.
//!
//! The files hold the texts of configurations and the hashes of passwords, so the folder is closed to other users.

pub(super) mod fence;
mod generations;
pub(crate) mod layout;
pub(super) mod lock;
pub(crate) mod origin;
pub(super) mod tail;
#[cfg(test)]
mod tests;

use std::ffi::OsString;
use std::fs::{self, File, OpenOptions};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::OnceLock;

use walkdir::WalkDir;

use super::StoreError;
use crate::error::with_remedy;
use crate::os::clock::timestamp;
use crate::os::names;
use crate::os::rights::{self, WithMode};
use crate::os::sync::{sync_file, sync_folder};
pub(super) use generations::{Current, Source};
use layout::{DRAFT, Name, RAFT_LOG, Size, TABLE};

/// The bits of a mode that give rights to users who are neither the owner nor in the group.
const OTHERS: u32 = 0o007;
/// The bit of a mode that marks a folder which all users share, such as `/tmp`.
const STICKY: u32 = 0o1000;

/// A data folder, or the folder of the Raft log in it. It may not exist yet. All values with the same path are behind the
/// same fence, for as long as a log is open there.
#[derive(Debug, Clone)]
pub(crate) struct DataDir {
    dir: PathBuf,
    /// This is set once the log has said that the folder can't be closed.
    warned: OnceLock<()>,
}

impl DataDir {
    pub(crate) fn at(dir: &Path) -> Self {
        Self { dir: dir.to_owned(), warned: OnceLock::new() }
    }

    /// Creates the folder for the stored data if it doesn't exist, and closes it to other users.
    pub(super) fn create(&self) -> Result<(), StoreError> {
        let unusable = |error| unusable(&self.dir, &error);
        let is_new = !self.dir.exists();
        fs::create_dir_all(&self.dir).map_err(unusable)?;
        fs::read_dir(&self.dir).map_err(unusable)?;
        // A mounted volume often belongs to another user, and the node must run on it all the same.
        if let Err(error) = close_to_others(&self.dir) {
            let folder = self.dir.display();
            self.warned.get_or_init(|| {
                tracing::warn!(%folder, %error, "the data folder stays open to other users");
            });
        }
        if is_new {
            // Sync the parent folders too, so that the new folder still exists after a power cut. Errors are ignored,
            // because this process may not be allowed to open all of them.
            self.dir.ancestors().skip(1).take(4).for_each(|dir| drop(sync_folder(dir)));
        }
        Ok(())
    }

    /// Returns the path of the data folder.
    pub(crate) fn path(&self) -> &Path {
        &self.dir
    }

    /// Creates the folder for a node that has no store, and leaves its rights as they are.
    pub(crate) fn create_if_missing(&self) -> io::Result<()> {
        self.check()?;
        fs::create_dir_all(&self.dir)
    }

    /// Fails if the folder has vanished, is away or holds another store.
    pub(super) fn check(&self) -> io::Result<()> {
        fence::check(&self.dir)
    }

    /// Keeps the fence up until the result is dropped, for a writer that outlasts the store.
    pub(crate) fn keep_fence(&self) -> impl Send + use<> {
        fence::covering(&self.dir)
    }

    /// Returns the path of `name` for immediate use, if the folder is still the node's own.
    pub(crate) fn checked_path(&self, name: &Name) -> io::Result<PathBuf> {
        self.check().map(|()| self.dir.join(name))
    }

    pub(crate) fn read(&self, name: &Name) -> io::Result<Vec<u8>> {
        fs::read(self.checked_path(name)?)
    }

    /// Reads the node's own version of a file that is put back, wherever its path leads now.
    pub(super) fn read_own(&self, name: &Name) -> io::Result<Option<Vec<u8>>> {
        fence::read_own(&self.dir.join(name))
    }

    /// Tells the fence to put back the file that has this name now, or none if it is missing.
    pub(crate) fn note_change(&self, name: &Name) {
        fence::note_file(&self.dir.join(name));
    }

    /// Opens a file that is changed in place, with the options that `choose` sets.
    pub(crate) fn open(
        &self,
        name: &Name,
        choose: impl FnOnce(&mut OpenOptions) -> &mut OpenOptions,
    ) -> io::Result<File> {
        choose(&mut File::options()).open(self.checked_path(name)?).inspect(|_| self.note_change(name))
    }

    /// Creates or empties a file.
    pub(crate) fn create_file(&self, name: &Name) -> io::Result<File> {
        self.open(name, |options| options.write(true).create(true).truncate(true))
    }

    /// Writes a file durably, so that a crash leaves the old content or the new one. See [`replace_file`].
    pub(crate) fn replace<T>(&self, name: &Name, write: impl FnOnce(&mut File) -> io::Result<T>) -> io::Result<T> {
        replace_file(&self.dir.join(name), write)
    }

    pub(crate) fn rename(&self, from: &Name, to: &Name) -> io::Result<()> {
        names::rename(&self.checked_path(from)?, &self.dir.join(to)).inspect(|()| self.note_change(to))
    }

    /// Removes a file, which is then not put back either.
    pub(crate) fn remove(&self, name: &Name) -> io::Result<()> {
        names::remove_file(&self.checked_path(name)?).inspect(|()| self.note_change(name))
    }

    pub(crate) fn remove_empty_folder(&self, name: &Name) -> io::Result<()> {
        fs::remove_dir(self.checked_path(name)?)
    }

    /// Removes a folder with all that is in it.
    pub(super) fn remove_folder(&self, name: &Name) -> io::Result<()> {
        names::remove_folder(&self.checked_path(name)?)
    }

    /// Gives the whole folder another path.
    pub(super) fn move_to(&self, path: &Path) -> io::Result<()> {
        self.check()?;
        names::rename(&self.dir, path)
    }

    /// Waits until the names in the folder are on the disk.
    pub(crate) fn sync(&self) -> io::Result<()> {
        sync_folder(&self.dir)
    }

    /// Returns the existing names that equal or fit `name`, in order. They may be those of another store.
    pub(crate) fn find(&self, name: &Name) -> Vec<Name> {
        if !name.is_pattern() {
            return fs::symlink_metadata(self.dir.join(name)).map(|_| vec![name.clone()]).unwrap_or_default();
        }
        let above = name.as_str().trim_end_matches(|c| c != '/');
        let entries = fs::read_dir(self.dir.join(above)).into_iter().flatten().flatten();
        let mut found: Vec<Name> =
            entries.filter_map(|entry| name.matching([above, entry.file_name().to_str()?].concat())).collect();
        found.sort();
        found
    }

    /// Whether a node has ever stored data here, even if that store is damaged by now.
    pub(crate) fn was_used(&self) -> bool {
        [layout::CURRENT, layout::GENERATION, layout::TAIL].into_iter().any(|name| !self.find(name).is_empty())
    }

    /// Returns the existing names that count for `size`.
    pub(crate) fn counting_for(&self, size: Size) -> impl Iterator<Item = Name> {
        TABLE.iter().filter(move |kind| kind.size == size).flat_map(|kind| self.find(kind.name))
    }
}

/// Describes why the data folder `dir` can't be used.
pub(super) fn unusable(dir: &Path, error: &io::Error) -> StoreError {
    StoreError::of_io(error, format!("the data folder {} can't be used: {}", dir.display(), explained(error, dir)))
}

/// Describes an `error` in the folder of a log. The remedy covers the whole data folder, unless others share that.
pub(super) fn explained(error: &io::Error, dir: &Path) -> String {
    let data = dir.ancestors().find(|above| above.join(RAFT_LOG) == dir).unwrap_or(dir);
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

/// Returns an unused path in `dir`. It ends with `name`, or with a name such as `NAME-2` if `name` is already taken.
pub(super) fn free_name(dir: &Path, name: &str) -> PathBuf {
    let numbered = (2..).map(|number| dir.join(format!("{name}-{number}")));
    let mut names = std::iter::once(dir.join(name)).chain(numbered);
    names.find(|path| !path.exists()).unwrap_or_else(|| dir.join(name))
}

/// Writes a file in such a way that a crash leaves either the old or the new content, but never a mixture. `write`
/// fills a temporary file, which is synced and then renamed to `path`. Only the current user can read the new file.
/// This fails in the folder of an open store if another store has taken its place.
pub(crate) fn replace_file<T>(path: &Path, write: impl FnOnce(&mut File) -> io::Result<T>) -> io::Result<T> {
    fence::check(path)?;
    let mut new: OsString = path.as_os_str().to_owned();
    new.push(DRAFT.with("").as_str());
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
    timestamp(wall_ms).strftime("%Y%m%dT%H%M%SZ").to_string()
}

/// Adds up the `size` of a file, or of all files below a folder. Links are not followed, and a missing file counts 0.
pub(super) fn sum_of_files(path: &Path, size: fn(&fs::Metadata) -> u64) -> u64 {
    let all = WalkDir::new(path).follow_root_links(false).into_iter().filter_map(|entry| entry.ok()?.metadata().ok());
    all.filter(|found| !found.is_dir()).map(|found| size(&found)).sum()
}
