//! Reads the batches of a log back, and reports what is damaged or missing. Nothing here changes a file.

use std::path::Path;

use super::extent::Extent;
use super::reader::{LostBatches, OnBatch, ReadError, ReadResult, Reader};
use crate::error::{Error, Result};
use crate::model::format::{self, Level};
use crate::store::StoreError;
use crate::store::datadir::layout::CONFIGURATIONS_MARK;
use crate::store::datadir::tail::{Checkpoint, GenerationList, Tail, TailState};
use crate::store::datadir::{Current, DataDir, Source, explained};

/// sled may move data within a file while nacre reads the file to verify it. One reading can therefore miss a batch
/// that is there. So the file is read up to this many times, until one reading finds all batches.
const READ_TRIES: u32 = 5;
/// The report about a damaged log describes at most this many gaps, and counts the others.
const MAX_DESCRIBED: usize = 5;

/// The result of reading a log: what it contains and what is damaged.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(in crate::store) struct WalReport {
    /// True when the folder contained no log, so that a new one was created.
    pub(in crate::store) created: bool,
    /// Descriptions of everything that is damaged or missing, one sentence each.
    pub(in crate::store) damage: Vec<String>,
    /// Batches that should be in the log but can't be read.
    pub(in crate::store) lost: Vec<LostBatches>,
    /// It is `None` when the tail is missing or unreadable.
    pub(in crate::store) checkpoint: Option<Checkpoint>,
    /// Number of the last batch in the log.
    pub(in crate::store) last: u64,
    /// The format level of the log; 0 when there is no log.
    pub(in crate::store) level: Level,
    /// The generations that were found or listed.
    pub(in crate::store) list: GenerationList,
    /// The list in the tail, if it counts and can be read.
    pub(in crate::store) stored_list: Option<GenerationList>,
}

impl WalReport {
    /// Returns the generations that the tail has to list from now on, if the log ends with the batch `last`.
    pub(super) fn list_up_to(&self, last: u64) -> GenerationList {
        let mut list = self.list.beginning_at(self.list.begin.max(1));
        list.checksums.retain(|first, _| *first <= last);
        list
    }

    /// A generation that the stored list lacks counts as foreign once the tail has its batches. So such a list must not
    /// count until it is written anew.
    pub(super) fn stored_list_covers(&self, list: &GenerationList) -> bool {
        self.stored_list.as_ref().is_none_or(|stored| list.checksums.keys().all(|first| stored.has(*first)))
    }
}

/// Returns the checkpoint in the tail of `dir`, unless that file is missing or unreadable.
pub(in crate::store) fn last_checkpoint(dir: &Path) -> Option<Checkpoint> {
    Tail::read(&DataDir::at(dir).tail()).valid()
}

/// Reads the log in `folder` and passes every batch to `on_batch`, in order. Nothing is changed, and another process
/// may write to the log at the same time. If batches are lost, those of older generations may follow, and then those of
/// the log again.
///
/// # Errors
/// [`Error::Setup`] when the files can't be read or were written by another version of nacre.
pub(in crate::store) fn read(folder: &DataDir, on_batch: &mut OnBatch<'_>) -> Result<WalReport> {
    let extent = Extent::of(folder)?;
    let checkpoint = extent.tail.valid();
    let scan = |from| Reader::scan(&extent.sources(from), extent.checkpoint().cut).map_err(|why| refusal(folder, why));
    let mut reader = scan(extent.begin)?;
    let end = extent.end().unwrap_or_else(|| reader.last());
    if reader.last() == 0 && extent.current == Current::Missing && end == 0 {
        let created = extent.tail != TailState::Unreadable;
        let damage = if created { Vec::new() } else { vec!["the log is missing, only its tail is left".to_owned()] };
        let level = marked_level(folder, &damage);
        return Ok(WalReport { created, damage, checkpoint, level, ..WalReport::default() });
    }
    let mut list = extent.list();
    let mut has_unknown_kind = false;
    let mut take = |batch, bytes: &[u8]| {
        extent.check_origin(batch, bytes)?;
        if list.has(batch) {
            list.add(batch, bytes);
        }
        on_batch(batch, bytes).inspect_err(|why| has_unknown_kind |= *why == StoreError::UnknownKind)
    };
    let ReadResult { last, mut lost } = reader.read(extent.begin, end, &mut take);
    lost.extend(extent.unconfirmed(last));
    if !lost.is_empty() && extent.sources(0) != extent.sources(extent.begin) {
        // The leftovers of a compaction may have the lost rows. The log follows them once more, because it is newer.
        reader = scan(0)?;
        reader.read(extent.begin, end, &mut take);
    }
    if has_unknown_kind {
        return Err(of_later_level(folder.path(), &StoreError::UnknownKind.to_string()));
    }
    let mut damage = extent.damage();
    damage.extend(lost.iter().take(MAX_DESCRIBED).map(LostBatches::to_string));
    if lost.len() > MAX_DESCRIBED {
        damage.push(format!("and {} more gaps", lost.len() - MAX_DESCRIBED));
    }
    let level = reader.level.max(marked_level(folder, &damage));
    Ok(WalReport { created: false, damage, lost, checkpoint, last, level, list, stored_list: extent.listed })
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
            lost = reader.read(self.first, self.last, &mut covered).lost;
            if lost.is_empty() {
                return Ok(());
            }
        }
        Err(lost.first().map(LostBatches::to_string).unwrap_or_default().into())
    }
}
