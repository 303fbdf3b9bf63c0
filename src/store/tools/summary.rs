//! Checks a backup, and says what it holds.

use std::fs::File;
use std::path::Path;

use super::behind::{self, RaftPosition};
use super::kind::{Counts, count};
use super::texts::TextCheck;
use super::{Job, incoming};
use crate::error::{Error, Result};

/// What a backup that would import holds.
#[derive(Debug, Clone)]
pub(crate) struct Summary {
    /// When it was made, in Unix ms.
    pub(crate) date_ms: Option<u64>,
    pub(crate) kinds: Counts,
    /// How far its node had applied the Raft log, if that had other members.
    pub(crate) position: Option<RaftPosition>,
    /// Describes each configuration whose content was already damaged when the backup was made.
    pub(crate) broken: Vec<String>,
}

/// Reads the backup in `file` as an import would.
///
/// # Errors
/// [`Error::Input`] when the file is damaged or no backup. Other errors say nothing about its content.
pub(crate) fn summarize(job: &Job<'_>, file: &Path) -> Result<Summary> {
    File::open(file).map_err(|error| Error::Setup(format!("{} can't be read: {error}", file.display())))?;
    let mut kinds = Counts::new();
    let mut texts = TextCheck::default();
    let mut position = None;
    let header = incoming::read(job, Some(file), &mut |row, _| {
        count(&mut kinds, &row);
        texts.take(&row);
        if let Some(found) = behind::raft_position(&row) {
            position = Some(found);
        }
        Ok(())
    })?;
    // A single node that was restored from a member's backup still has that member's position. Only the backups of real
    // members have the note `behind`.
    if header.as_ref().is_none_or(|header| header.behind.is_none()) {
        position = None;
    }
    Ok(Summary {
        date_ms: header.and_then(|header| header.date_ms()),
        kinds,
        position,
        broken: texts.broken().collect(),
    })
}
