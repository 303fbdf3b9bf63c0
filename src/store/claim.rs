//! Tells a node's own files from those of another store that appears in its folder, as after a late mount or a copy.
//!
//! A node only replaces or removes files that it has read or written itself. So each open log has a *claim*, which
//! keeps these files open and compares them with what their paths lead to now:
//!
//! | the path of | leads to | finding |
//! |---|---|---|
//! | the folder | nothing, or another folder without the files of a node | the log writes everything anew |
//! | the folder | another folder with such files | another store |
//! | a generation | one that the log has neither read nor begun | another store |
//! | the tail | another file, or a checkpoint that the log has not written | another store |
//!
//! Like the lock of its folder, a claim holds for the whole process: whoever changes a file below a data folder by its
//! path calls [`check`] first. No finding is remembered, so the node recovers when the other store goes away.

use std::collections::BTreeMap;
use std::fs::File;
use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::sync::{Arc, Weak};

use parking_lot::Mutex;

use super::LEDGER_FOLDER;
use super::folder::{CURRENT, Folder, KEY_FILE, is_same_file};
use super::room::JOURNAL_FILES;
use super::tail::{Checkpoint, Tail};

/// A start keeps at most this many generations open. It knows older ones by their names.
const MAX_OPEN: usize = 16;

/// The claims of this process.
static CLAIMS: Mutex<Vec<Weak<Claim>>> = Mutex::new(Vec::new());

/// The files that a log has read or written.
#[derive(Debug)]
pub(crate) struct Claim {
    folder: Folder,
    own: Mutex<Own>,
}

/// The files are open because the system may give the number of a closed and removed file to a new one.
#[derive(Debug)]
struct Own {
    dir: File,
    /// The file of each generation. It is `None` while the log creates or removes the generation.
    generations: BTreeMap<u64, Option<Generation>>,
    tail: Option<Arc<Tail>>,
}

#[derive(Debug)]
struct Generation {
    file: File,
    conf_changed: Option<(i64, i64)>,
}

impl Generation {
    fn open(folder: &Folder, first: u64) -> Option<Self> {
        Some(Self { file: File::open(folder.source(first).path).ok()?, conf_changed: conf_changed(folder, first) })
    }
}

/// Returns when the settings of sled in a generation were changed. sled writes them once, so a later time shows a copy.
fn conf_changed(folder: &Folder, first: u64) -> Option<(i64, i64)> {
    folder.generation(first).join("conf").metadata().ok().map(|found| (found.ctime(), found.ctime_nsec()))
}

impl Own {
    fn has_foreign_tail(&self, path: &Path) -> bool {
        self.tail.as_ref().is_some_and(|tail| if tail.is_at(path) { tail.is_overwritten() } else { path.exists() })
    }
}

/// Returns the claims on `path` and on the folders above it. They hold for as long as somebody keeps them.
pub(crate) fn covering(path: &Path) -> Vec<Arc<Claim>> {
    CLAIMS.lock().iter().filter_map(Weak::upgrade).filter(|claim| path.starts_with(claim.folder.path())).collect()
}

/// Fails if `path` is in the folder of a log, and that folder has vanished or holds another store.
pub(crate) fn check(path: &Path) -> io::Result<()> {
    covering(path).iter().try_for_each(|claim| {
        claim.check_alone()?;
        let dir = claim.folder.path();
        if is_same_file(&claim.own.lock().dir, dir) { Ok(()) } else { Err(io::Error::other(vanished(dir))) }
    })
}

/// Describes a folder whose files are gone.
pub(super) fn vanished(dir: &Path) -> String {
    format!("{} has vanished or was replaced", dir.display())
}

impl Claim {
    /// Claims what is in `folder` now. The caller holds its lock, and is about to read it.
    pub(super) fn take(folder: &Folder) -> io::Result<Arc<Self>> {
        let dir = File::open(folder.path())?;
        let newest_first = folder.generations().map_err(io::Error::other)?.into_iter().rev().enumerate();
        let generations = newest_first
            .map(|(age, first)| (first, Generation::open(folder, first).filter(|_| age < MAX_OPEN)))
            .collect();
        let claim = Arc::new(Self { folder: folder.clone(), own: Mutex::new(Own { dir, generations, tail: None }) });
        let mut claims = CLAIMS.lock();
        claims.retain(|earlier| earlier.strong_count() > 0);
        claims.push(Arc::downgrade(&claim));
        Ok(claim)
    }

    /// Fails if another store is in the folder.
    pub(super) fn check_alone(&self) -> io::Result<()> {
        let Some(name) = self.foreign_file() else { return Ok(()) };
        Err(io::Error::other(format!(
            "another store has appeared in {}, as after a late mount or a copy: this node has not written its {name}. \
             The node leaves that store untouched. Restart the node to use it, or take it away again",
            self.folder.path().display()
        )))
    }

    /// Returns the name of a file that belongs to another store.
    fn foreign_file(&self) -> Option<String> {
        let (own, folder) = (self.own.lock(), &self.folder);
        // The second look keeps a file that is just being removed from counting as replaced.
        let is_replaced = |file: &File, path: &Path| !is_same_file(file, path) && path.exists();
        let is_other_folder = is_replaced(&own.dir, folder.path());
        let is_foreign = |first: &u64| match own.generations.get(first) {
            Some(Some(Generation { file, .. })) => is_other_folder || is_replaced(file, &folder.source(*first).path),
            Some(None) => is_other_folder,
            None => true,
        };
        if let Some(first) = folder.generations().unwrap_or_default().into_iter().find(is_foreign) {
            return Some(Folder::name(first));
        }
        if is_other_folder {
            // A copy that is under way may have begun with any file.
            let mut names = [CURRENT, "tail", KEY_FILE, LEDGER_FOLDER].into_iter().chain(JOURNAL_FILES);
            return names.find(|name| folder.path().join(name).exists()).map(str::to_owned);
        }
        own.has_foreign_tail(&folder.tail()).then(|| "tail".to_owned())
    }

    /// Returns the log's own generations that are left among those of a store that was copied onto them.
    pub(super) fn leftovers(&self) -> Vec<u64> {
        let (own, folder) = (self.own.lock(), &self.folder);
        if !own.has_foreign_tail(&folder.tail()) {
            return Vec::new();
        }
        let is_left = |first: u64, known: &Generation| {
            is_same_file(&known.file, &folder.source(first).path) && known.conf_changed == conf_changed(folder, first)
        };
        own.generations.iter().filter_map(|(first, known)| is_left(*first, known.as_ref()?).then_some(*first)).collect()
    }

    /// Creates the folder if it has vanished, claims it, and lets go of the generations that are gone. Fails if another
    /// store is in the way.
    pub(super) fn renew(&self) -> io::Result<()> {
        // The Raft log lies below the data folder, which only the store may create.
        self.folder.path().parent().map_or(Ok(()), check)?;
        self.check_alone()?;
        self.folder.create().map_err(|error| io::Error::other(error.message()))?;
        let dir = File::open(self.folder.path())?;
        self.check_alone()?;
        let mut own = self.own.lock();
        own.dir = dir;
        own.generations.retain(|first, _| self.folder.generation(*first).try_exists().unwrap_or(true));
        Ok(())
    }

    /// Runs `change`, which creates, renames or removes the generation `first`, and claims what it leaves.
    pub(super) fn change<T>(&self, first: u64, change: impl FnOnce() -> io::Result<T>) -> io::Result<T> {
        check(self.folder.path())?;
        let before = self.own.lock().generations.insert(first, None);
        drop(before);
        let changed = change();
        if self.folder.generation(first).try_exists().unwrap_or(true) {
            let file = Generation::open(&self.folder, first);
            self.own.lock().generations.insert(first, file);
        } else {
            self.own.lock().generations.remove(&first);
        }
        changed
    }

    /// Opens or creates the tail, writes `checkpoint` to it, and claims it.
    pub(super) fn open_tail(&self, checkpoint: &Checkpoint) -> io::Result<Arc<Tail>> {
        check(self.folder.path())?;
        self.own.lock().tail = None;
        let tail = Arc::new(Tail::open(&self.folder.tail(), checkpoint)?);
        self.own.lock().tail = Some(tail.clone());
        Ok(tail)
    }
}
