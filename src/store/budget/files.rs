//! Measures what the files of a data folder take of their disk.
//!
//! Files in the folder that the node has not written just leave less free space.

use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use super::{JOURNAL_FILES, Survey, UNLIMITED};
use crate::os::files::{is_removed, taken_bytes};
use crate::store::datadir::{DataDir, sum_of_files};
use crate::store::raft_log::snapshot::SNAPSHOT;
use crate::store::{RAFT_LOG_FOLDER, wal};

/// A Raft log that was given up has one of these texts in its name, see `raft_log::move_aside`.
const KEPT_RAFT_LOGS: [&str; 2] = [".damaged-", ".without-rows-"];

/// Fills in what the disk says about the data folder `dir`. Those of the `open` files that have no name count too.
pub(super) fn measure(dir: &Path, open: &[Arc<File>], survey: &mut Survey) {
    let (folder, raft_log) = (DataDir::at(dir), dir.join(RAFT_LOG_FOLDER));
    let store: u64 = folder.generations().unwrap_or_default().iter().map(|at| taken(&folder.generation(*at))).sum();
    let unnamed = open.iter().filter(|file| is_removed(file)).filter_map(|file| file.metadata().ok());
    survey.unnamed = unnamed.map(|file| taken_bytes(&file)).sum();
    survey.used = store + taken(&raft_log) + survey.unnamed;
    // If the free space is unknown, nothing has to give way. Writes then show whether they fit.
    survey.free = wal::free_bytes(dir).unwrap_or(u64::MAX).min(UNLIMITED);
    survey.kept = kept(dir).iter().map(|path| taken(path)).sum();
    survey.journal = JOURNAL_FILES.iter().map(|name| taken(&dir.join(name))).sum();
    survey.is_member = raft_log.exists();
    survey.snapshot = fs::metadata(raft_log.join(SNAPSHOT)).map_or(0, |file| file.len());
}

/// Returns the bytes that a file or a folder takes on the disk.
fn taken(path: &Path) -> u64 {
    sum_of_files(path, taken_bytes)
}

fn entries(dir: &Path) -> impl Iterator<Item = PathBuf> + use<> {
    fs::read_dir(dir).into_iter().flatten().filter_map(Result::ok).map(|entry| entry.path())
}

/// Returns the damaged generations and Raft logs that earlier starts have kept.
fn kept(dir: &Path) -> Vec<PathBuf> {
    let is_kept = |path: &PathBuf| {
        let name = path.file_name().unwrap_or_default().to_string_lossy();
        KEPT_RAFT_LOGS.iter().any(|mark| name.contains(mark))
    };
    let mut kept = DataDir::at(dir).damaged_generations();
    kept.extend(dir.join(RAFT_LOG_FOLDER).parent().into_iter().flat_map(entries).filter(is_kept));
    kept.retain(|path| fs::symlink_metadata(path).is_ok_and(|found| found.is_dir()));
    kept
}
