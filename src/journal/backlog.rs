//! Remembers the changes that the database has not committed yet, in memory and in a file beside it.
//!
//! A commit of SQLite writes about 100 kB and syncs three times, even for one entry. So a transaction stays open for many
//! batches, and each batch only appends a line to the *backlog*, without a sync. After a kill, the next start repeats these
//! lines, and `nacre journal` reads them together with the database. A commit removes the file.
//!
//! A line has a checksum, and names the state of the journal that it follows. So reading ends at the first line that is
//! damaged, outdated or from another journal, and what comes before it is whole.
//!
//! Only the frequent changes have a [`Step`]. After any other, the backlog is *partial*, and has to be committed.

mod line;
#[cfg(test)]
mod tests;

use std::fs;
use std::io::{self, Write};
use std::path::Path;

use serde::Deserialize;

use super::database::Marks;
use super::lists::InstanceChange;
use crate::model::journal::Entry;
use crate::os::rights::WithMode;
use crate::store::datadir::DataDir;
use crate::store::datadir::layout::JOURNAL_BACKLOG;

/// A step or a line takes about this many bytes besides its texts.
const STEP_BYTES: u64 = 220;

/// A change of the database that can be repeated.
#[derive(Debug, Clone, PartialEq, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Step {
    /// An entry with its id, and whether it is routine.
    Entry(Entry, bool),
    Instance(InstanceChange),
    Memo {
        topic: String,
        key: String,
        value: Option<String>,
    },
}

impl Step {
    /// Returns about how many bytes the step takes, without the look of an instance.
    pub(super) fn bytes(&self) -> u64 {
        let texts = match self {
            Self::Entry(entry, _) => entry.detail.len(),
            Self::Instance(change) => change.service.len(),
            Self::Memo { key, value, .. } => key.len() + value.as_ref().map_or(0, String::len),
        };
        STEP_BYTES + texts as u64
    }
}

/// The changes since the last commit.
#[derive(Default)]
pub(super) struct Backlog {
    pub(super) steps: Vec<Step>,
    /// About how much the changes take.
    pub(super) bytes: u64,
    /// How many rows the steps have changed. Any further row shows a change without a step.
    pub(super) rows: u64,
    pub(super) is_partial: bool,
    /// Whether the file may end with a line that no reader gets past.
    is_closed: bool,
    /// The number of steps in the file.
    written: usize,
    /// How far the database and the file reach together.
    pub(super) stored: Marks,
    /// The number of transactions that the database has committed.
    pub(super) committed: u64,
}

impl Backlog {
    /// Returns the empty backlog of a database that has committed `marks`.
    pub(super) fn after(marks: Marks) -> Self {
        Self { stored: marks, committed: marks.transactions, ..Self::default() }
    }

    /// Reads what follows `marks` from the data folder `dir`.
    pub(super) fn read(dir: &Path, marks: Marks) -> Self {
        let mut backlog = Self::after(marks);
        let text = fs::read(dir.join(JOURNAL_BACKLOG)).unwrap_or_default();
        for line in text.split(|byte| *byte == b'\n') {
            let Some(line) = line::decode(line).filter(|line| line.after == backlog.stored.state_name()) else { break };
            backlog.steps.extend(line.steps);
            backlog.stored = line.marks;
        }
        Self { written: backlog.steps.len(), is_closed: !text.is_empty(), ..backlog }
    }

    /// Appends the new steps, which have led to `marks`. Returns whether the file has all changes then.
    pub(super) fn append(&mut self, dir: &Path, marks: Marks) -> bool {
        if marks.transactions != self.stored.transactions
            && !self.is_partial
            && !self.is_closed
            && let Err(error) = self.write_line(dir, marks)
        {
            tracing::debug!(%error, "{JOURNAL_BACKLOG} can't be written, so the journal commits at once");
            self.is_closed = true;
        }
        marks.transactions == self.stored.transactions
    }

    fn write_line(&mut self, dir: &Path, marks: Marks) -> io::Result<()> {
        let steps = self.steps.get(self.written..).unwrap_or_default();
        let line = line::encode(&self.stored.state_name(), &marks, steps);
        let is_first = self.stored.transactions == self.committed;
        let mut file = DataDir::at(dir)
            .open(JOURNAL_BACKLOG, |options| options.append(true).create_new(is_first).with_mode(0o640))?;
        file.write_all(&line)?;
        self.written = self.steps.len();
        self.stored = marks;
        self.bytes += STEP_BYTES;
        Ok(())
    }

    /// Returns the entries, each with whether it is routine.
    pub(super) fn entries(&self) -> impl Iterator<Item = (&Entry, bool)> {
        self.steps.iter().filter_map(|step| match step {
            Step::Entry(entry, is_routine) => Some((entry, *is_routine)),
            Step::Instance(_) | Step::Memo { .. } => None,
        })
    }
}
