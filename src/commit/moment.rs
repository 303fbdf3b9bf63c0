//! Lets another thread read the whole registry as it is at one moment.

use std::sync::mpsc::sync_channel;

use super::{Commit, Committer, Message, stopping};
use crate::error::Result;
use crate::model::Row;

impl Commit {
    /// Returns all rows as they are between two batches. This blocks, and changes wait while the rows are listed.
    pub(crate) fn rows(&self) -> Result<Vec<Row>> {
        let (answer, rows) = sync_channel(1);
        self.queue.send(Message::Rows(answer)).map_err(|_| stopping())?;
        rows.recv().map_err(|_| stopping())
    }
}

impl Committer {
    pub(super) fn rows(&self) -> Vec<Row> {
        let mut rows = Vec::with_capacity(self.registry.row_count());
        rows.extend(self.registry.rows());
        rows
    }
}
