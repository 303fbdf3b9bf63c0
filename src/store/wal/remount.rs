//! Reacts when the folder of a log is emptied, unmounted, mounted again or taken by another store.
//!
//! The fence of the folder tells these cases apart. The log adds what only its batches can show: whether a disk that
//! is back has all of them, and whether another store is whole without them.

use std::fs;
use std::io::ErrorKind::NotFound;
use std::path::PathBuf;

use super::{Generations, Wal, last_checkpoint};
use crate::store::StoreError;
use crate::store::datadir::{Current, fence, layout};

impl Wal {
    /// Fails when somebody has removed or replaced a file of the log, or added those of another store.
    pub(in crate::store) fn check_in_place(&mut self) -> Result<(), StoreError> {
        let gone = if self.engine()?.is_in_place() { self.lost_file() } else { Some(self.folder.path().to_owned()) };
        let place = match (self.folder.check(), gone) {
            (Ok(()), None) => {
                // This only writes if the tail has been damaged.
                let listed = self.store_list();
                return self.close_on_error(listed);
            }
            (Ok(()), Some(path)) => Err(fence::vanished(&path).into()),
            (Err(error), _) => Err(error.into()),
        };
        self.distrust_older();
        self.close_on_error(place)
    }

    /// Returns a file that the next start needs, and that somebody has removed or emptied.
    fn lost_file(&self) -> Option<PathBuf> {
        let older = self.list.checksums.range(..self.first).map(|(first, _)| self.folder.source(*first).path);
        let mut needed = older.chain([self.folder.path().join(layout::CURRENT), self.folder.tail()]);
        needed.find(|path| fs::metadata(path).map_or_else(|error| error.kind() == NotFound, |file| file.len() == 0))
    }

    /// Claims the folder again if its disk is back under another device number. It must have exactly the batches of this
    /// log, because an earlier snapshot or the work of another node must stay untouched.
    pub(super) fn follow_remount(&mut self) -> std::io::Result<()> {
        let is_back = self.fence.may_be_remounted()
            && last_checkpoint(self.folder.path()).is_some_and(|end| end.batch <= self.last)
            && matches!(self.folder.current(), Current::Names(first) if self.generations_from(first).verify().is_ok());
        if is_back { self.fence.take_again() } else { Ok(()) }
    }

    /// Renames this log's own generations if another store has been copied onto them and is whole without them. At the
    /// next start, they would hide its batches with the same numbers.
    pub(in crate::store) fn make_way(&mut self) {
        let leftovers = self.fence.leftovers();
        let bytes = self.folder.file_bytes();
        let Current::Names(first) = self.folder.current() else { return };
        let Some(end) = last_checkpoint(self.folder.path()) else { return };
        // A copy that is under way may bring CURRENT last.
        let is_begun = !leftovers.is_empty() && !leftovers.contains(&first);
        if !is_begun || std::mem::replace(&mut self.examined_bytes, bytes) == bytes {
            return;
        }
        let mut other = Generations { last: end.batch, ..self.generations_from(first) };
        other.sources.retain(|source| !leftovers.contains(&source.first));
        if other.verify().is_ok() {
            self.engine = None;
            for own in leftovers {
                let moved_aside = self.fence.move_leftover_aside(own, self.checkpoint.alive_ms);
                tracing::warn!(
                    ?moved_aside,
                    "this node's own {} makes way for the other store",
                    layout::generation(own)
                );
            }
        }
    }

    /// Whether the log may change the files in its folder.
    pub(super) fn has_folder(&self) -> bool {
        self.folder.check().is_ok()
    }

    /// Whether another store is in the folder.
    pub(in crate::store) fn is_displaced(&self) -> bool {
        self.fence.check_alone().is_err()
    }

    /// Whether the path of the folder leads to another file system than that of the log.
    pub(in crate::store) fn is_away(&self) -> bool {
        self.fence.is_away()
    }
}
