//! Finds the generations of a log, and reads and writes the file `CURRENT`.
//!
//! A *generation* is one sled database, in a folder that is named after its first batch. The log consists of the
//! generation that `CURRENT` names and all later ones. Earlier generations are leftovers of a compaction.

use std::fs;
use std::io::{self, Write};
use std::path::PathBuf;

use super::layout::{self, CURRENT, DAMAGED_GENERATION, DB_FILE, DRAFT, TAIL};
use super::{DataDir, explained, free_name, utc};
use crate::error::{Error, Result};
use crate::os::files::open_folder;
use crate::os::names;
use crate::os::sync::{sync_file, sync_folder};

/// The content of the file `CURRENT`. It names the folder with which the log begins, such as `store-000058`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(in crate::store) enum Current {
    Missing,
    Unreadable,
    Names(u64),
}

/// A data file of the log. `first` is the number of the first batch in it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(in crate::store) struct Source {
    pub(in crate::store) first: u64,
    pub(in crate::store) path: PathBuf,
}

impl DataDir {
    /// Returns the path of the file `tail`.
    pub(in crate::store) fn tail(&self) -> PathBuf {
        self.dir.join(TAIL)
    }

    /// Returns the path of the generation that begins with the batch `first`, for example `data/store-000058`.
    pub(in crate::store) fn generation(&self, first: u64) -> PathBuf {
        self.dir.join(layout::generation(first))
    }

    /// Returns the number of the first batch of each generation, in ascending order.
    pub(in crate::store) fn generations(&self) -> Result<Vec<u64>> {
        let unreadable = |error| {
            Error::Setup(format!(
                "the data folder {} can't be read: {}",
                self.dir.display(),
                explained(&error, &self.dir)
            ))
        };
        let entries = match fs::read_dir(&self.dir) {
            Ok(entries) => entries,
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(Vec::new()),
            Err(error) => return Err(unreadable(error)),
        };
        let mut found: Vec<u64> =
            entries.filter_map(|entry| layout::first_batch(entry.ok()?.file_name().to_str()?)).collect();
        found.sort_unstable();
        Ok(found)
    }

    /// Returns the data file of the generation that begins with the batch `first`. For batch 58, its path is
    /// `data/store-000058/db`.
    pub(in crate::store) fn source(&self, first: u64) -> Source {
        Source { first, path: self.generation(first).join(DB_FILE) }
    }

    /// Returns all data files of the log, the oldest one first.
    pub(in crate::store) fn sources(&self) -> Result<Vec<Source>> {
        Ok(self.generations()?.into_iter().map(|first| self.source(first)).collect())
    }

    /// Returns the total size of the log's data files in bytes.
    pub(in crate::store) fn file_bytes(&self) -> u64 {
        let sources = self.sources().unwrap_or_default();
        sources.iter().map(|source| fs::metadata(&source.path).map_or(0, |file| file.len())).sum()
    }

    /// Reads the file `CURRENT`.
    pub(in crate::store) fn current(&self) -> Current {
        match fs::read_to_string(self.dir.join(CURRENT)) {
            Ok(text) => {
                text.strip_suffix('\n').and_then(layout::first_batch).map_or(Current::Unreadable, Current::Names)
            }
            Err(error) if error.kind() == io::ErrorKind::NotFound => Current::Missing,
            Err(_) => Current::Unreadable,
        }
    }

    /// Notes in the file `CURRENT` that the log now begins with batch number `first`, and returns when this is on disk.
    /// Folders with earlier batches are ignored from then on. After an error the log begins where it did before.
    pub(in crate::store) fn set_current(&self, first: u64) -> io::Result<()> {
        let new = DRAFT.with(CURRENT);
        let mut file = self.create_file(&new)?;
        writeln!(file, "{}", layout::generation(first))?;
        sync_file(&file)?;
        drop(file);
        let dir = open_folder(&self.dir)?;
        self.rename(&new, CURRENT)?;
        if let Err(error) = sync_file(&dir) {
            tracing::warn!("{} can't be synced: {error}", self.dir.display());
        }
        Ok(())
    }

    /// Removes a generation, if it exists. This doesn't ask the fence, so an open log calls `Fence::remove` instead.
    pub(in crate::store) fn remove_generation(&self, first: u64) -> io::Result<()> {
        match names::remove_folder(&self.generation(first)) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
            other => other,
        }
    }

    /// Renames a damaged folder of the log, so that people can examine it later. Returns the new path.
    pub(super) fn move_aside(&self, first: u64, wall_now_ms: u64) -> io::Result<PathBuf> {
        let name = DAMAGED_GENERATION.with(format!("{}-{}", utc(wall_now_ms), layout::generation(first)));
        let aside = free_name(&self.dir, name.as_str());
        names::rename(&self.generation(first), &aside)?;
        sync_folder(&self.dir)?;
        Ok(aside)
    }

    /// Returns the paths of all damaged folders that earlier starts have renamed and kept for examination.
    pub(in crate::store) fn damaged_generations(&self) -> Vec<PathBuf> {
        self.find(DAMAGED_GENERATION).iter().map(|name| self.dir.join(name)).collect()
    }
}
