//! Tells a node's own files from those of another store that appears in its folder, as after a late mount or a copy.
//!
//! A node only replaces or removes files that it has read or written itself. So each open log has a *fence*, which
//! *claims* these files by keeping them open, and compares them with what their paths lead to now:
//!
//! | the path of | leads to | finding |
//! |---|---|---|
//! | the folder | nothing, or another folder without the files of a node | the log writes everything anew |
//! | the folder | the same, but on another file system | the disk is away, see [`mount`] |
//! | the folder | another folder with such files | another store |
//! | the folder | another device with all that the log has stored, and its signature | the disk is back |
//! | a generation | one that the log has neither read nor begun | another store |
//! | the tail | another file, or a checkpoint that the log has not written | another store |
//!
//! Like the lock of its folder, a fence holds for the whole process, and for all folders below its own. Every
//! [`DataDir`] there calls [`check`] before a change. No finding is remembered, so the node recovers when the other
//! store goes away.

mod companions;

use std::collections::BTreeMap;
use std::fs::File;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Weak};

use parking_lot::Mutex;

use super::DataDir;
use super::layout::{self, Name, TABLE, TAIL};
use super::tail::{Checkpoint, Tail};
use crate::os::files::{self, is_same_file, open_folder};
use crate::os::mount::{self, Mount};
use crate::os::names;
use crate::store::StoreError;
use companions::Companions;
pub(super) use companions::{note_file, read_own};

/// A start keeps at most this many generations open. It knows older ones by their names.
const MAX_OPEN: usize = 16;

/// The fences of this process.
static FENCES: Mutex<Vec<Weak<Fence>>> = Mutex::new(Vec::new());

/// The files that a log has read or written.
#[derive(Debug)]
pub(in crate::store) struct Fence {
    folder: DataDir,
    own: Mutex<Own>,
    companions: Companions,
    /// The random number with which this run signs the tail.
    signature: u128,
}

/// The files are open because the system may give the number of a closed and removed file to a new one.
#[derive(Debug)]
struct Own {
    dir: File,
    mount: Mount,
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
    fn open(folder: &DataDir, first: u64) -> Option<Self> {
        Some(Self { file: File::open(folder.source(first).path).ok()?, conf_changed: conf_changed(folder, first) })
    }
}

/// Returns when the settings of sled in a generation were changed. sled writes them once, so a later time shows a copy.
fn conf_changed(folder: &DataDir, first: u64) -> Option<(i64, i64)> {
    files::change_time(&folder.generation(first).join("conf"))
}

impl Own {
    fn open(folder: &DataDir) -> io::Result<Self> {
        let dir = open_folder(folder.path())?;
        let newest_first = folder.generations().map_err(io::Error::other)?.into_iter().rev().enumerate();
        let generations = newest_first
            .map(|(age, first)| (first, Generation::open(folder, first).filter(|_| age < MAX_OPEN)))
            .collect();
        Ok(Self { dir, mount: Mount::of(folder.path()), generations, tail: None })
    }

    fn has_foreign_tail(&self, path: &Path) -> bool {
        self.tail.as_ref().is_some_and(|tail| if tail.is_at(path) { tail.is_overwritten() } else { path.exists() })
    }
}

/// Returns the fences around `path` and around the folders above it. They hold for as long as somebody keeps them.
pub(super) fn covering(path: &Path) -> Vec<Arc<Fence>> {
    FENCES.lock().iter().filter_map(Weak::upgrade).filter(|fence| path.starts_with(fence.folder.path())).collect()
}

/// Fails if `path` is in the folder of a log, and that folder has vanished, is away or holds another store.
pub(super) fn check(path: &Path) -> io::Result<()> {
    covering(path).iter().try_for_each(|fence| {
        fence.check_usable()?;
        let dir = fence.folder.path();
        if is_same_file(&fence.own.lock().dir, dir) { Ok(()) } else { Err(io::Error::other(vanished(dir))) }
    })
}

/// Describes a file or a folder that is gone.
pub(in crate::store) fn vanished(path: &Path) -> String {
    format!("{} has vanished or was replaced", path.display())
}

impl Fence {
    /// Finishes interrupted renames in `folder`, and claims what is there then. The caller holds its lock, and is about
    /// to read it.
    pub(in crate::store) fn take(folder: &DataDir) -> io::Result<Arc<Self>> {
        names::finish_interrupted(folder.path())?;
        let (own, signature) = (Mutex::new(Own::open(folder)?), uuid::Uuid::new_v4().as_u128());
        let fence = Arc::new(Self { folder: folder.clone(), own, companions: Companions::default(), signature });
        fence.companions.open_all(folder.path());
        let mut fences = FENCES.lock();
        fences.retain(|earlier| earlier.strong_count() > 0);
        fences.push(Arc::downgrade(&fence));
        Ok(fence)
    }

    /// Whether the path of the folder leads to another file system than the one with the claimed files.
    pub(in crate::store) fn is_away(&self) -> bool {
        let (own, dir) = (self.own.lock(), self.folder.path());
        if is_same_file(&own.dir, dir) {
            return false;
        }
        // A removed folder can't return with a mount. So it is written anew if the path still leads to its device.
        let now = Mount::of(dir);
        if files::is_removed(&own.dir) { !now.has_same_device(&own.mount) } else { now != own.mount }
    }

    /// Whether the folder is on another device now, and has a tail that this run has signed. That is so after a remount,
    /// but also if somebody has mounted an earlier snapshot.
    pub(in crate::store) fn may_be_remounted(&self) -> bool {
        let is_moved = !Mount::of(self.folder.path()).has_same_device(&self.own.lock().mount);
        is_moved && Tail::signature(&self.folder.tail()) == Some(self.signature)
    }

    /// Claims what is in the folder now, because these are the log's own files on a remounted disk.
    pub(in crate::store) fn take_again(&self) -> io::Result<()> {
        let own = Own::open(&self.folder)?;
        *self.own.lock() = own;
        self.companions.open_all(self.folder.path());
        Ok(())
    }

    /// Fails if another store is in the folder.
    pub(in crate::store) fn check_alone(&self) -> io::Result<()> {
        let Some(name) = self.foreign_file() else { return Ok(()) };
        Err(io::Error::other(format!(
            "another store has appeared in {}, as after a late mount or a copy: this node has not written its {name}. \
             The node leaves that store untouched. Restart the node to use it, or take it away again",
            self.folder.path().display()
        )))
    }

    /// Fails if another store is in the folder, or its disk is away.
    fn check_usable(&self) -> io::Result<()> {
        self.check_alone()?;
        if self.is_away() { Err(io::Error::other(mount::away(self.folder.path()))) } else { Ok(()) }
    }

    /// Returns the name of a file that belongs to another store.
    fn foreign_file(&self) -> Option<Name> {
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
            return Some(layout::generation(first));
        }
        if is_other_folder {
            // A copy that is under way may have begun with any file.
            return TABLE.iter().filter(|kind| kind.marks_store).find_map(|kind| folder.find(kind.name).pop());
        }
        own.has_foreign_tail(&folder.tail()).then(|| TAIL.clone())
    }

    /// Returns the log's own generations that are left among those of a store that was copied onto them.
    pub(in crate::store) fn leftovers(&self) -> Vec<u64> {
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
    /// store is in the way, or the disk is away.
    pub(in crate::store) fn renew(&self) -> Result<(), StoreError> {
        // The Raft log lies below the data folder, which only the store may create.
        self.folder.path().parent().map_or(Ok(()), check)?;
        self.check_usable()?;
        self.folder.create()?;
        let dir = open_folder(self.folder.path())?;
        self.check_usable()?;
        let mut own = self.own.lock();
        own.dir = dir;
        own.mount = Mount::of(self.folder.path());
        own.generations.retain(|first, _| self.folder.generation(*first).try_exists().unwrap_or(true));
        Ok(())
    }

    /// Lets `create` make the generation `first` at the path that it gets.
    pub(in crate::store) fn create<T>(&self, first: u64, create: impl FnOnce(&Path) -> T) -> io::Result<T> {
        self.change(first, || Ok(create(&self.folder.generation(first))))
    }

    /// Durably makes the folder `draft` the generation `first`. After an error, it has its old name.
    pub(in crate::store) fn promote(&self, draft: &Name, first: u64) -> io::Result<()> {
        let from = self.folder.path().join(draft);
        self.create(first, |to| {
            names::rename(&from, to)?;
            self.folder.sync().inspect_err(|_| drop(names::rename(to, &from)))
        })?
    }

    pub(in crate::store) fn remove(&self, first: u64) -> io::Result<()> {
        self.change(first, || self.folder.remove_generation(first))
    }

    /// Keeps a generation for examination, and returns its new path.
    pub(in crate::store) fn move_aside(&self, first: u64, wall_now_ms: u64) -> io::Result<PathBuf> {
        check(self.folder.path())?;
        self.move_leftover_aside(first, wall_now_ms)
    }

    /// Does the same for one of the [`leftovers`](Self::leftovers), although another store is in the folder.
    pub(in crate::store) fn move_leftover_aside(&self, first: u64, wall_now_ms: u64) -> io::Result<PathBuf> {
        self.change_among_others(first, || self.folder.move_aside(first, wall_now_ms))
    }

    /// Runs `change`, which creates, renames or removes the generation `first`, and claims what it leaves.
    fn change<T>(&self, first: u64, change: impl FnOnce() -> io::Result<T>) -> io::Result<T> {
        check(self.folder.path())?;
        self.change_among_others(first, change)
    }

    /// Does the same as [`change`](Self::change) without a check of the folder.
    fn change_among_others<T>(&self, first: u64, change: impl FnOnce() -> io::Result<T>) -> io::Result<T> {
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

    /// Opens or creates the tail, writes `checkpoint` to it, and claims it. If the folder has been emptied, the files
    /// beside the log are put back first.
    pub(in crate::store) fn open_tail(&self, checkpoint: &Checkpoint) -> io::Result<Arc<Tail>> {
        check(self.folder.path())?;
        self.own.lock().tail = None;
        self.companions.put_back()?;
        let tail = Arc::new(Tail::open(&self.folder.tail(), checkpoint)?);
        tail.sign(self.signature)?;
        self.own.lock().tail = Some(tail.clone());
        Ok(tail)
    }
}
