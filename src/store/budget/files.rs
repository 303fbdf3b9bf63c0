//! Measures what the files of a data folder take of their disk.
//!
//! Files in the folder that the node has not written just leave less free space.

use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use super::{Survey, UNLIMITED};
use crate::os::files::{is_removed, taken_bytes};
use crate::store::datadir::layout::{RAFT_LOG, SNAPSHOT, Size};
use crate::store::datadir::{DataDir, sum_of_files};
use crate::store::wal;

/// Fills in what the disk says about the data folder `dir`. Those of the `open` files that have no name count too.
pub(super) fn measure(dir: &Path, open: &[Arc<File>], survey: &mut Survey) {
    let folder = DataDir::at(dir);
    let raft_log = dir.join(RAFT_LOG);
    let paths = |size| folder.counting_for(size).map(|name| dir.join(name));
    let unnamed = open.iter().filter(|file| is_removed(file)).filter_map(|file| file.metadata().ok());
    survey.unnamed = unnamed.map(|file| taken_bytes(&file)).sum();
    survey.used = taken(paths(Size::Data)) + survey.unnamed;
    // If the free space is unknown, nothing has to give way. Writes then show whether they fit.
    survey.free = wal::free_bytes(dir).unwrap_or(u64::MAX).min(UNLIMITED);
    survey.kept = taken(paths(Size::Kept).filter(|path| fs::symlink_metadata(path).is_ok_and(|found| found.is_dir())));
    survey.journal = taken(paths(Size::Journal));
    survey.is_member = raft_log.exists();
    survey.snapshot = fs::metadata(raft_log.join(SNAPSHOT)).map_or(0, |file| file.len());
}

/// Returns the bytes that files and folders take on the disk.
fn taken(paths: impl Iterator<Item = PathBuf>) -> u64 {
    paths.map(|path| sum_of_files(&path, taken_bytes)).sum()
}
