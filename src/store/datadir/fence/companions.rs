//! Keeps the files open that lie beside a log, so that a folder which is written anew gets them too.
//!
//! The log itself is written anew from memory. Its *companions*, such as the key of the tokens, are written rarely and
//! by other modules. An open file stays readable after its name has been removed.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use parking_lot::Mutex;

use super::covering;
use crate::os::files::AtOffset;
use crate::store::datadir::layout::{Name, TABLE};
use crate::store::datadir::replace_file;

const PIECE_BYTES: usize = 64 << 10;

/// The companions of one log, by their paths.
#[derive(Debug, Default)]
pub(super) struct Companions(Mutex<BTreeMap<PathBuf, Arc<File>>>);

impl Companions {
    /// Opens the companions that are in `dir` now.
    pub(super) fn open_all(&self, dir: &Path) {
        names().for_each(|name| self.open(dir.join(name)));
    }

    fn open(&self, path: PathBuf) {
        let file = File::open(&path).ok().map(Arc::new);
        let before = match file {
            Some(file) => self.0.lock().insert(path, file),
            None => self.0.lock().remove(&path),
        };
        // Closing a large file without a name takes a while, so the lock has been released before.
        drop(before);
    }

    /// Writes the companions again that have vanished.
    pub(super) fn put_back(&self) -> io::Result<()> {
        let all = self.0.lock().clone();
        let mut missing = all.iter().filter(|(path, _)| !path.exists());
        missing.try_for_each(|(path, file)| replace_file(path, |new| copy(file, new)))
    }
}

fn names() -> impl Iterator<Item = &'static Name> {
    TABLE.iter().filter(|kind| kind.is_put_back).map(|kind| kind.name)
}

fn copy(file: &File, to: &mut impl Write) -> io::Result<()> {
    let (mut piece, mut at) = (vec![0; PIECE_BYTES], 0);
    loop {
        let count = file.read_some_at(&mut piece, at)?;
        let Some(read) = piece.get(..count).filter(|read| !read.is_empty()) else { return Ok(()) };
        to.write_all(read)?;
        at += count as u64;
    }
}

/// Notes that the node has written or removed the file at `path`, which may be a companion.
pub(in crate::store::datadir) fn note_file(path: &Path) {
    for fence in covering(path) {
        if names().any(|name| fence.folder.path().join(name) == path) {
            fence.companions.open(path.to_owned());
        }
    }
}

/// Returns the content of the node's own companion at `path`, wherever that path leads now.
pub(in crate::store::datadir) fn read_own(path: &Path) -> io::Result<Option<Vec<u8>>> {
    let file = covering(path).iter().find_map(|fence| fence.companions.0.lock().get(path).cloned());
    let mut bytes = Vec::new();
    file.map(|file| copy(&file, &mut bytes).map(|()| bytes)).transpose()
}
