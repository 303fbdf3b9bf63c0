//! Reads the batches of a log back, and reports what is damaged or missing. Nothing here changes a file.

use std::path::Path;

use super::reader::{LostBatches, OnBatch, ReadError, Reader};
use crate::error::{Error, Result};
use crate::model::format::{self, Level};
use crate::store::StoreError;
use crate::store::datadir::layout::CONFIGURATIONS_MARK;
use crate::store::datadir::tail::{Checkpoint, Tail, TailState};
use crate::store::datadir::{Current, DataDir, Source, explained};

/// sled may move data within a file while nacre reads the file to verify it. One reading can therefore miss a batch
/// that is there. So the file is read up to this many times, until one reading finds all batches.
const READ_TRIES: u32 = 5;
/// The report about a damaged log describes at most this many gaps in the data. It only counts the other gaps.
const MAX_DESCRIBED: usize = 5;

/// The result of reading a log: what it contains and what is damaged.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(in crate::store) struct WalReport {
    /// True when the folder contained no log, so that a new one was created.
    pub(in crate::store) created: bool,
    /// Descriptions of everything that is damaged or missing, one sentence each.
    pub(in crate::store) damage: Vec<String>,
    /// Batches (data that were written together) that should be in the log but can't be read.
    pub(in crate::store) lost: Vec<LostBatches>,
    /// The content of the file `tail`, which says where the log should end. `None` when that file is missing or
    /// unreadable.
    pub(in crate::store) checkpoint: Option<Checkpoint>,
    /// Number of the last batch in the log. A batch is a piece of data that was written at once.
    pub(in crate::store) last: u64,
    /// The format level of the log; 0 when there is no log.
    pub(in crate::store) level: Level,
}

/// Returns the content of the file `tail` in `dir`, which says where the log should end. Returns `None` when this file
/// is missing or unreadable.
pub(in crate::store) fn last_checkpoint(dir: &Path) -> Option<Checkpoint> {
    match Tail::read(&DataDir::at(dir).tail()) {
        TailState::Valid(checkpoint) => Some(checkpoint),
        TailState::Missing | TailState::Unreadable => None,
    }
}

/// Reads the log in `folder` and passes every batch to `on_batch`, in order. Nothing is changed, and another process
/// may write to the log at the same time.
///
/// # Errors
/// [`Error::Setup`] when the files can't be read or were written by another version of nacre.
pub(in crate::store) fn read(folder: &DataDir, on_batch: &mut OnBatch<'_>) -> Result<WalReport> {
    // Read the file `tail` before the batches. A running node writes a batch first and its number to `tail` afterwards,
    // so every batch that `tail` mentions is complete by now.
    let tail = Tail::read(&folder.tail());
    let current = folder.current();
    let sources = folder.sources()?;
    let checkpoint = match tail {
        TailState::Valid(checkpoint) => Some(checkpoint),
        TailState::Missing | TailState::Unreadable => None,
    };
    let cut = checkpoint.unwrap_or_default().cut;
    let mut reader = Reader::scan(&sources, cut).map_err(|why| refusal(folder, why))?;
    if reader.last() == 0 && current == Current::Missing && checkpoint.unwrap_or_default().batch == 0 {
        let created = tail != TailState::Unreadable;
        let damage = if created { Vec::new() } else { vec!["the log is missing, only its tail is left".to_owned()] };
        let level = marked_level(folder, &damage);
        return Ok(WalReport { created, damage, checkpoint, level, ..WalReport::default() });
    }
    let mut damage = Vec::new();
    let oldest = sources.first().map_or(1, |source| source.first);
    let begin = match current {
        Current::Names(first) => first,
        Current::Missing | Current::Unreadable => {
            let what = if current == Current::Missing { "missing" } else { "unreadable" };
            damage.push(format!("CURRENT is {what}, so missing batches at the beginning can't be noticed"));
            oldest
        }
    };
    if checkpoint.is_none() {
        let what = if tail == TailState::Missing { "missing" } else { "unreadable" };
        damage.push(format!("the tail is {what}, so missing batches at the end can't be noticed"));
    }
    let end = checkpoint.map_or(reader.last(), |checkpoint| checkpoint.batch);
    let mut has_unknown_kind = false;
    let result = reader.read((begin, end), &mut |batch, bytes| {
        on_batch(batch, bytes).inspect_err(|why| has_unknown_kind |= *why == StoreError::UnknownKind)
    });
    if has_unknown_kind {
        return Err(of_later_level(folder.path(), &StoreError::UnknownKind.to_string()));
    }
    damage.extend(result.lost.iter().take(MAX_DESCRIBED).map(LostBatches::to_string));
    if result.lost.len() > MAX_DESCRIBED {
        damage.push(format!("and {} more gaps", result.lost.len() - MAX_DESCRIBED));
    }
    let level = reader.level.max(marked_level(folder, &damage));
    Ok(WalReport { created: false, damage, lost: result.lost, checkpoint, last: result.last, level })
}

/// Returns the level that a damaged log had at least, although none of its readable records may show that.
fn marked_level(folder: &DataDir, damage: &[String]) -> Level {
    if !damage.is_empty() && folder.path().join(CONFIGURATIONS_MARK).exists() { format::CONFIGURATIONS } else { 0 }
}

fn refusal(folder: &DataDir, why: ReadError) -> Error {
    match why {
        ReadError::Version(version) if version < format::BASE => Error::Setup(format!(
            "{} was written by an older nacre that was never released (its batches have version {version}). It is \
             untouched: export it with the version that wrote it and import it here, or move it away",
            folder.path().display()
        )),
        ReadError::Version(level) => of_later_level(folder.path(), &format!("its batches have version {level}")),
        ReadError::Io(path, error) => {
            Error::Setup(format!("{} can't be read: {}", path.display(), explained(&error, folder.path())))
        }
    }
}

/// Returns the error that stops a start because `dir` holds data of a later format level. `sign` says how that shows.
pub(crate) fn of_later_level(dir: &Path, sign: &str) -> Error {
    Error::Setup(format!(
        "{} was written by a later nacre ({sign}, and this nacre knows the format levels up to {}). It is untouched: use \
         a later nacre",
        dir.display(),
        format::KNOWN
    ))
}

/// A handle with which any thread can read the last generations of a log. It covers the batches that had been written
/// when the handle was created.
#[derive(Debug, Clone)]
pub(in crate::store) struct Generations {
    pub(super) sources: Vec<Source>,
    pub(super) first: u64,
    pub(super) last: u64,
}

impl Generations {
    /// Returns the number of the first batch.
    pub(in crate::store) fn first(&self) -> u64 {
        self.first
    }

    pub(in crate::store) fn file_bytes(&self) -> u64 {
        self.sources.iter().map(|source| std::fs::metadata(&source.path).map_or(0, |file| file.len())).sum()
    }

    /// Reads all batches back from the disk, and checks that none is missing or damaged.
    pub(in crate::store) fn verify(&self) -> Result<(), StoreError> {
        self.read(&mut |_, _| Ok(()))
    }

    /// Passes all batches to `on_batch`, perhaps several times. Fails if one is missing or damaged.
    pub(in crate::store) fn read(&self, on_batch: &mut OnBatch<'_>) -> Result<(), StoreError> {
        let mut lost = Vec::new();
        for _ in 0..READ_TRIES {
            let mut reader = Reader::scan(&self.sources, 0).map_err(|why| format!("{why:?}"))?;
            // A later batch may still be refused, so it doesn't count.
            let mut covered = |batch, bytes: &[u8]| if batch <= self.last { on_batch(batch, bytes) } else { Ok(()) };
            lost = reader.read((self.first, self.last), &mut covered).lost;
            if lost.is_empty() {
                return Ok(());
            }
        }
        Err(lost.first().map(LostBatches::to_string).unwrap_or_default().into())
    }
}
