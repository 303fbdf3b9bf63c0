//! Stores the snapshot of a Raft log, and reads and writes it in pieces, so that it never has to fit into memory.
//!
//! ```text
//!  file:  version (1 byte) | length of the head (8) | head | body | checksum (4)
//!  body:  format level (1) | rows | checksum (4)
//! ```
//!
//! Members send each other the body. A new file replaces the previous one only when it is complete and on disk. An
//! open [`Body`] stays readable after its file has been replaced.

mod draft;

use std::fs::File;
use std::io::{self, ErrorKind};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;

use crate::model::format::{self, Level};
use crate::model::{MAX_ROW_BYTES, Row};
use crate::os::files::AtOffset;
use crate::store::budget::DiskBudget;
use crate::store::datadir::DataDir;
use crate::store::datadir::layout::{DRAFT, SNAPSHOT};
use crate::store::{StoreError, codec};
pub(crate) use draft::Draft;

/// Version of the format of the snapshot file.
const VERSION: u8 = 1;
/// The head begins after the version and its own length.
const HEAD_START: u64 = 9;
const CHECKSUM_BYTES: u64 = 4;
/// A snapshot is read in pieces of this size. Each has room for the largest row.
pub(crate) const PIECE_BYTES: usize = 2 * MAX_ROW_BYTES;
/// The longest pause between two pieces.
const MAX_REST: Duration = Duration::from_millis(5);

/// Returns the pause after a piece of a snapshot that `took` this long. It leaves disk and processor to registrations.
pub(crate) fn rest_after(took: Duration) -> Duration {
    (took * 2).min(MAX_REST)
}

/// Removes the part of a snapshot that a killed node has left in `dir`.
pub(in crate::store) fn remove_unfinished(dir: &DataDir) {
    // The file is usually missing, and the next snapshot replaces it in any case.
    let _ = dir.remove(&DRAFT.with(SNAPSHOT));
}

/// Returns the path of the snapshot in `dir`. Fails if that path is a folder, as in the data of a former Nacos.
fn file_in(dir: &DataDir) -> io::Result<PathBuf> {
    let path = dir.checked_path(SNAPSHOT)?;
    if path.is_dir() {
        let advice = format!("{} is a directory, such as Nacos leaves behind; move it away", path.display());
        return Err(io::Error::new(ErrorKind::IsADirectory, advice));
    }
    Ok(path)
}

/// Takes the next bytes of a body that is being stored.
pub(crate) type Sink<'s> = dyn FnMut(&[u8]) -> io::Result<()> + 's;
type HeadAndBody = (Vec<u8>, Body);

/// The place where a Raft log keeps its snapshot. It can be used while the Raft log is busy, by one writer at a time.
#[derive(Debug, Clone)]
pub(crate) enum SnapshotStore {
    Memory(Arc<Mutex<Option<HeadAndBody>>>),
    Folder(DataDir),
}

impl SnapshotStore {
    /// Stores a snapshot durably, whose body `fill` provides. If this fails, the previous snapshot remains.
    pub(crate) fn save(&self, head: &[u8], fill: impl FnOnce(&mut Sink<'_>) -> io::Result<()>) -> io::Result<Body> {
        let mut draft = self.draft(head)?;
        fill(&mut |bytes| draft.append(bytes))?;
        draft.finish()
    }

    /// Verifies and opens the snapshot. A damaged snapshot counts as missing, which is logged as an error.
    pub(crate) fn open(&self) -> io::Result<Option<HeadAndBody>> {
        let path = match self {
            Self::Folder(dir) => file_in(dir)?,
            Self::Memory(kept) => return Ok(kept.lock().clone()),
        };
        match File::open(&path).and_then(Body::of).and_then(|file| file.verify().and_then(|()| file.split_file())) {
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
            Err(error) if error.kind() == ErrorKind::InvalidData => {
                tracing::error!("{} is damaged, or from another version; it is not used", path.display());
                Ok(None)
            }
            opened => opened.map(Some),
        }
    }

    /// Removes the snapshot durably.
    pub(crate) fn remove(&self) -> io::Result<()> {
        match self {
            Self::Memory(kept) => *kept.lock() = None,
            Self::Folder(dir) => match file_in(dir).and_then(|_| dir.remove(SNAPSHOT)) {
                Err(error) if error.kind() == ErrorKind::NotFound => {}
                removed => removed.and_then(|()| dir.sync())?,
            },
        }
        Ok(())
    }
}

/// A range of bytes that ends with its checksum, normally the encoded rows of a snapshot. Clones share the bytes.
#[derive(Debug, Clone, Default)]
pub(crate) struct Body {
    medium: Medium,
    start: u64,
    size: u64,
}

#[derive(Debug, Clone)]
enum Medium {
    Memory(Arc<Mutex<Vec<u8>>>),
    File(Arc<File>),
}

impl Default for Medium {
    fn default() -> Self {
        Self::Memory(Arc::default())
    }
}

fn damaged() -> io::Error {
    io::Error::new(ErrorKind::InvalidData, "the snapshot is damaged")
}

impl Body {
    fn of(file: File) -> io::Result<Self> {
        Ok(Self { size: file.metadata()?.len(), start: 0, medium: Medium::File(Arc::new(file)) })
    }

    /// Splits the bytes of a whole snapshot file.
    fn split_file(&self) -> io::Result<HeadAndBody> {
        let first = self.read(0, HEAD_START as usize)?;
        let Some((&VERSION, length)) = first.split_first() else { return Err(damaged()) };
        let length = u64::from_be_bytes(length.try_into().map_err(|_| damaged())?);
        let start = HEAD_START.saturating_add(length);
        let size = self.without_checksum().size.checked_sub(start).ok_or_else(damaged)?;
        Ok((self.read(HEAD_START, length as usize)?, Self { medium: self.medium.clone(), start, size }))
    }

    fn without_checksum(&self) -> Self {
        Self { size: self.size.saturating_sub(CHECKSUM_BYTES), ..self.clone() }
    }

    /// Returns the size in bytes.
    pub(crate) fn size(&self) -> u64 {
        self.size
    }

    /// Lets `budget` count the file of this body, also while it has no name.
    pub(crate) fn count_in(&self, budget: &DiskBudget) {
        if let Medium::File(file) = &self.medium {
            budget.watch(file);
        }
    }

    pub(crate) fn is_on_disk(&self) -> bool {
        matches!(self.medium, Medium::File(_))
    }

    /// Reads `limit` bytes from `offset` on, or fewer at the end.
    pub(crate) fn read(&self, offset: u64, limit: usize) -> io::Result<Vec<u8>> {
        let mut bytes = vec![0; self.size.saturating_sub(offset).min(limit as u64) as usize];
        match &self.medium {
            Medium::File(file) => file.read_all_at(&mut bytes, self.start + offset)?,
            Medium::Memory(memory) => {
                io::Read::read_exact(&mut memory.lock().get(offset as usize..).unwrap_or_default(), &mut bytes)?;
            }
        }
        Ok(bytes)
    }

    /// Passes all bytes to `sink`, piece by piece.
    pub(crate) fn copy_to(&self, sink: &mut Sink<'_>) -> io::Result<()> {
        (0..self.size).step_by(PIECE_BYTES).try_for_each(|offset| sink(&self.read(offset, PIECE_BYTES)?))
    }

    /// Fails unless the bytes match their checksum.
    pub(crate) fn verify(&self) -> io::Result<()> {
        let (content, mut checksum) = (self.without_checksum(), crc32fast::Hasher::new());
        content.copy_to(&mut |bytes| {
            checksum.update(bytes);
            Ok(())
        })?;
        let expected = self.read(content.size, CHECKSUM_BYTES as usize)?;
        if expected == checksum.finalize().to_be_bytes() { Ok(()) } else { Err(damaged()) }
    }

    fn level(&self) -> io::Result<Level> {
        self.read(0, 1)?.first().copied().ok_or_else(damaged)
    }

    /// Returns the rows, in pieces of at most [`PIECE_BYTES`]. The checksum is not verified here.
    pub(crate) fn pieces(&self) -> io::Result<Pieces> {
        match self.level()? {
            level if format::is_readable(level) => Ok(Pieces { content: self.without_checksum(), offset: 1 }),
            level => Err(io::Error::other(format!("the snapshot has the unknown format level {level}"))),
        }
    }

    /// Whether only a later version of nacre can read the rows.
    pub(super) fn is_of_later_level(&self) -> bool {
        let decoded = self.pieces().and_then(|mut pieces| pieces.try_for_each(|piece| piece.map(drop)));
        self.level().is_ok_and(|level| level > format::KNOWN)
            || decoded.is_err_and(|error| matches!(error.downcast(), Ok(StoreError::UnknownKind)))
    }
}

/// The rows of a snapshot that have not been read yet. The iterator ends after the first error.
pub(crate) struct Pieces {
    content: Body,
    offset: u64,
}

impl Iterator for Pieces {
    type Item = io::Result<Vec<Row>>;

    fn next(&mut self) -> Option<Self::Item> {
        let offset = std::mem::replace(&mut self.offset, self.content.size);
        (offset < self.content.size).then(|| {
            let bytes = self.content.read(offset, PIECE_BYTES)?;
            let (rows, used) = codec::read_complete(&bytes).map_err(io::Error::other)?;
            self.offset = offset + used as u64;
            Ok(rows)
        })
    }
}
