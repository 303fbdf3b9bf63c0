//! Rewrites a store so that its files contain only valid rows, and no outdated ones that later rows have replaced.

use std::fmt;
use std::path::Path;

use super::reading::{Rows, check_sound};
use super::{HumanBytes, Job, reading, rescue};
use crate::error::{Error, Result};
use crate::model::plural::counted;
use crate::os::clock::wall_now_ms;
use crate::store::budget::on_disk;
use crate::store::datadir::DataDir;
use crate::store::datadir::layout::RAFT_LOG;
use crate::store::datadir::lock::Lock;
use crate::store::datadir::tail::{Checkpoint, Tail};
use crate::store::{Options, Store, StoreError, codec, format1, wal};

/// The result of [`compact`]: how many rows there are, and the size of the files before and after.
#[derive(Debug, Clone)]
pub(crate) struct Compacted {
    pub(super) rows: u64,
    pub(super) before_bytes: u64,
    pub(super) after_bytes: u64,
}

/// Opens the store in the data folder of `job` for writing, and reads all of its rows.
fn open(job: &Job<'_>) -> Result<(Store, Rows)> {
    let mut rows = Rows::default();
    let mut take = |some: Vec<_>| some.into_iter().for_each(|row| rows.apply(row));
    let (store, _) = Store::open(Options::new(&job.dir), wall_now_ms(), &mut take, &|progress| {
        (job.progress)("reading rows", progress.rows, progress.expected_rows);
    })?;
    Ok((store, rows))
}

/// Copies all valid rows to a new file. The old files are removed after the copy has been read back and found complete.
///
/// # Errors
/// - [`Error::Setup`] when there is no store, a node is running on it, or another version
///   of nacre wrote it.
/// - [`Error::Storage`] when the store is damaged or the disk is full. The store is
///   left unchanged.
pub(crate) fn compact(job: &Job<'_>) -> Result<Compacted> {
    // Read the store first, because opening it for writing would create a new store in an empty folder.
    check_sound(&reading::read(job)?.found.damage)?;
    in_place(job).map_err(|error| match error {
        Error::Storage(why) => Error::Storage(format!(
            "{why}. If the disk has no room for a copy of the data, name a folder on another disk with --scratch DIR"
        )),
        other => other,
    })
}

/// Like [`compact`], but also works on a full disk. The data are then moved to the folder `scratch` and back. If that
/// is interrupted, no node starts on the data folder until another call with the same `scratch` has finished it.
///
/// # Errors
/// Those of [`compact`]. The text says whether the data folder is unchanged or waits for another call.
pub(crate) fn compact_with_scratch(job: &Job<'_>, scratch: &Path) -> Result<Compacted> {
    rescue::remove_unused(scratch);
    if rescue::interrupted(&job.dir).is_none() && has_room(job)? { in_place(job) } else { rescue::run(job, scratch) }
}

/// Whether the disk can take a copy of the store, and the copy of its Raft log that a member makes when it starts.
fn has_room(job: &Job<'_>) -> Result<bool> {
    let content = reading::read(job)?;
    check_sound(&content.found.damage)?;
    let row_bytes: usize = content.rows.0.values().map(codec::size).sum();
    let needed = on_disk(row_bytes as u64) + DataDir::at(&job.dir.join(RAFT_LOG)).file_bytes();
    // A folder of format 1 is converted in place, and keeps its old files.
    Ok(format1::is_in(&job.dir)
        || wal::free_bytes(&job.dir).map_err(StoreError::into_setup)? > needed + rescue::SPARE_BYTES)
}

fn in_place(job: &Job<'_>) -> Result<Compacted> {
    let (store, rows) = open(job)?;
    let (folder, all) = (DataDir::at(&job.dir), rows.len());
    let before_bytes = folder.file_bytes();
    rewrite(job, store, rows, &job.dir, wal::last_checkpoint(&job.dir).unwrap_or_default())?;
    Ok(Compacted { rows: all, before_bytes, after_bytes: folder.file_bytes() })
}

/// Makes `rows` the whole content of `store`, whose folder is `dir`, and closes it. The store keeps the times in `old`,
/// which tell the next start how long the node was down and since when it could store nothing.
pub(super) fn rewrite(job: &Job<'_>, mut store: Store, rows: Rows, dir: &Path, old: Checkpoint) -> Result<()> {
    let (all, mut written) = (rows.len(), 0);
    store.rewrite(&mut rows.0.into_values().inspect(|_| {
        written += 1;
        (job.progress)("writing rows", written, Some(all));
    }))?;
    let Checkpoint { alive_ms, complete_ms, ahead_ms, is_running, has_note, .. } = old;
    store.close(all, alive_ms)?;
    let _lock = Lock::take(dir)?;
    let tail = DataDir::at(dir).tail();
    let failed = |why: &dyn fmt::Display| Error::Storage(format!("{} can't be written: {why}", tail.display()));
    let closed = wal::last_checkpoint(dir).ok_or_else(|| failed(&"it is unreadable"))?;
    Tail::open(&tail, &Checkpoint { complete_ms, ahead_ms, is_running, has_note, ..closed })
        .map(drop)
        .map_err(|error| failed(&error))
}

impl fmt::Display for Compacted {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(
            f,
            "{}: {} before, {} after",
            counted(self.rows, "row"),
            HumanBytes(self.before_bytes),
            HumanBytes(self.after_bytes)
        )
    }
}
