//! Reads the log when the node starts, and turns its batches back into rows.
//!
//! The replay runs on a thread of its own. It sends the rows in small groups to the committer thread, which applies
//! them while the next ones are decoded. When later rows have replaced most rows of the log, the log is read twice: the
//! first pass finds the newest row of each key, and the second pass decodes only those rows.

use std::sync::mpsc::SyncSender;

use super::WalReport;
use super::newest::Newest;
use crate::error::Result;
use crate::store::datadir::DataDir;
use crate::store::{Decoded, RowTotals, StoreError, codec, wal};

/// Decoded rows are sent to the committer in groups of this size. Much larger ones don't stay in the caches.
const ROWS_PER_MESSAGE: usize = 250;

/// A running replay of the log, which restores the stored rows when the node starts.
pub(in crate::store) struct Replay {
    /// Decoded rows that haven't been sent yet. Another thread receives the rows and applies them.
    rows: Decoded,
    decoder: codec::Decoder,
    /// Number and size of all rows that have been read so far, including the skipped ones.
    pub(in crate::store) totals: RowTotals,
    /// The number of the last batch that was read, or 0 before the first one.
    pub(in crate::store) last_batch: u64,
    sender: SyncSender<Decoded>,
}

impl Replay {
    pub(in crate::store) fn new(sender: SyncSender<Decoded>) -> Self {
        Self {
            rows: Decoded::default(),
            decoder: codec::Decoder::new(),
            totals: RowTotals::default(),
            last_batch: 0,
            sender,
        }
    }

    /// Reads the log in `folder` and sends its rows in order to the thread that applies them. If `skip_replaced` is
    /// true, rows that a later row replaces are left out.
    pub(in crate::store) fn run(&mut self, folder: &DataDir, skip_replaced: bool) -> Result<WalReport> {
        if skip_replaced {
            let newest = Newest::find(folder)?;
            let report = self.read(folder, Some(&newest))?;
            if report.lost.is_empty() {
                return Ok(report);
            }
            // The first attempt skipped each row that a later row replaces. But the log is damaged, and some of the
            // later rows may be unreadable. So read the log again and send the older rows too. It does no harm that
            // some rows are sent twice.
            self.totals = RowTotals::default();
            self.last_batch = 0;
        }
        self.read(folder, None)
    }

    fn read(&mut self, folder: &DataDir, newest: Option<&Newest>) -> Result<WalReport> {
        let report = wal::read(folder, &mut |batch, bytes| self.add_batch(batch, bytes, newest))?;
        self.send();
        Ok(report)
    }

    /// Decodes all rows of one batch or none. With `newest`, those that a later batch replaces are skipped.
    fn add_batch(&mut self, batch: u64, bytes: &[u8], newest: Option<&Newest>) -> Result<(), StoreError> {
        let before = self.rows.len();
        let count = self.decode(batch, bytes, newest).inspect_err(|_| self.rows.truncate(before))?;
        self.totals.add(count, bytes.len());
        self.last_batch = batch;
        if self.rows.len() >= ROWS_PER_MESSAGE {
            self.send();
        }
        Ok(())
    }

    /// Returns the number of all rows in the batch, including the skipped ones.
    fn decode(&mut self, batch: u64, bytes: &[u8], newest: Option<&Newest>) -> Result<usize, StoreError> {
        let mut count = 0;
        for row in codec::split(bytes) {
            let row = row?;
            count += 1;
            if newest.is_none_or(|newest| !newest.is_replaced(row.key, batch)) {
                self.rows.push(self.decoder.decode(row)?);
            }
        }
        Ok(count)
    }

    fn send(&mut self) {
        // Sending fails only when the start of the node has been given up. Nobody needs the rows then.
        let _ = self.sender.send(self.rows.take());
    }
}
