//! Checks a backup, and says what it holds.

use std::path::Path;

use super::behind::{self, RaftPosition};
use super::comparison::Side;
use super::kind::{Counts, count};
use super::texts::TextCheck;
use super::{Job, incoming};
use crate::error::Result;
use crate::model::kind::RowKind;

/// What a backup that would import holds.
#[derive(Debug, Clone)]
pub(crate) struct Summary {
    /// When it was made, in Unix ms.
    pub(crate) date_ms: Option<u64>,
    pub(crate) kinds: Counts,
    /// How far its node had applied the Raft log, if that had other members.
    pub(crate) position: Option<RaftPosition>,
    /// The note of a member that says how far behind its peers it was.
    pub(crate) behind: Option<String>,
    /// Describes each configuration whose content was already damaged when the backup was made.
    pub(crate) broken: Vec<String>,
    /// Whether it has more than a first start creates.
    pub(crate) has_data: bool,
    pub(super) side: Side,
}

/// Reads the backup in `file`, or on standard input, as an import would.
///
/// # Errors
/// [`Error::Input`](crate::error::Error::Input) when the file is missing, damaged or no backup.
/// Other errors say nothing about its content.
pub(crate) fn summarize(job: &Job<'_>, file: Option<&Path>) -> Result<Summary> {
    let mut kinds = Counts::new();
    let mut texts = TextCheck::default();
    let (mut position, mut has_data, mut side) = (None, false, Side::default());
    let header = incoming::read(job, file, &mut |row, _| {
        count(&mut kinds, &row);
        texts.take(&row);
        if let Some(found) = behind::raft_position(&row) {
            position = Some(found);
        }
        has_data |= RowKind::of(&row).is_data() && !row.is_of_first_admin();
        side.take(row);
        Ok(())
    })?;
    // A single node that was restored from a member's backup still has that member's position. Only the backups of real
    // members have the note `behind`.
    let date_ms = header.as_ref().and_then(|header| header.date_ms());
    let behind = header.and_then(|header| {
        side.marks.extend(header.origin.into_iter().chain(header.token_key));
        header.behind
    });
    let (position, broken) = (behind.as_ref().and(position), texts.broken().collect());
    Ok(Summary { date_ms, kinds, position, behind, broken, has_data, side })
}
