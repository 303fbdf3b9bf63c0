//! Lets asynchronous code use the [`RaftLog`] on disk.
//!
//! All operations of the Raft log block until the disk has finished, so they run on separate threads. When a write fails,
//! the whole Raft log is written to a new file. This is repeated until it succeeds, and the caller of the write waits
//! meanwhile.

use std::sync::{Arc, Weak};
use std::time::Duration;

use parking_lot::Mutex;

use super::Inner;
use super::snapshot::Snapshots;
use super::types::{Fault, write_fault};
use crate::model::format::{self, Level};
use crate::os::task::spawn_blocking;
use crate::store::StoreError;
use crate::store::budget::DiskBudget;
use crate::store::raft_log::{Content, RaftLog, RaftLogUpdate};

/// Shortest and longest pause between two attempts to write the Raft log to a new file after a failure.
const HEAL_BACKOFF: (Duration, Duration) = (Duration::from_millis(200), Duration::from_secs(2));

/// The pause between two looks at the files of the Raft log.
const WATCH_PAUSE: Duration = Duration::from_secs(1);

/// Writes the Raft log anew if its files vanish. A member of an idle cluster has no write that would notice that, and
/// would lose its vote and its identity at the next start. Nor does it have a write that would sync the last entries.
pub(super) async fn watch(inner: Weak<Inner>) {
    loop {
        tokio::time::sleep(WATCH_PAUSE).await;
        let raft_log = inner.upgrade().map(|inner| inner.base.raft_log.clone());
        let Some(raft_log) = raft_log.filter(AsyncRaftLog::is_on_disk) else { return };
        if raft_log.with_healing(|log| log.check_in_place().and_then(|()| log.sync())).await.is_err() {
            return;
        }
    }
}

/// The [`RaftLog`] on disk, for use from asynchronous code. Clones share the same Raft log. All
/// operations fail after it has been closed.
#[derive(Clone)]
pub(super) struct AsyncRaftLog {
    raft_log: Arc<Mutex<Option<RaftLog>>>,
    snapshots: Arc<Snapshots>,
    /// Why the log can't be written at present.
    failure: Arc<Mutex<Option<Arc<str>>>>,
    is_on_disk: bool,
}

impl AsyncRaftLog {
    pub(super) fn new(raft_log: RaftLog, budget: Arc<DiskBudget>) -> Self {
        let is_on_disk = raft_log.is_on_disk();
        let snapshots = Arc::new(Snapshots::new(raft_log.snapshots().clone(), budget));
        Self { raft_log: Arc::new(Mutex::new(Some(raft_log))), snapshots, failure: Arc::default(), is_on_disk }
    }

    pub(super) fn failure(&self) -> Option<Arc<str>> {
        self.failure.lock().clone()
    }

    pub(super) fn budget(&self) -> &DiskBudget {
        &self.snapshots.budget
    }

    pub(super) fn is_on_disk(&self) -> bool {
        self.is_on_disk
    }

    async fn with<T: Send + 'static>(&self, work: impl FnOnce(&mut RaftLog) -> T + Send + 'static) -> Result<T, Fault> {
        let raft_log = self.raft_log.clone();
        let work = move || raft_log.lock().as_mut().map(work);
        let done = if self.is_on_disk { spawn_blocking(work).await.map_err(write_fault)? } else { work() };
        done.ok_or_else(|| write_fault("the Raft log is closed"))
    }

    /// Writes Raft log entries and records, and returns when they are on disk. A record is a small named value, such as
    /// this node's vote.
    pub(super) async fn write(&self, writing: RaftLogUpdate) -> Result<(), Fault> {
        self.write_at(format::BASE, writing).await
    }

    /// Like [`write`](Self::write), for entries that only a program with this format level can read.
    pub(super) async fn write_at(&self, level: Level, writing: RaftLogUpdate) -> Result<(), Fault> {
        let write = move |raft_log: &mut RaftLog| {
            raft_log.raise_level(level);
            raft_log.write(writing)
        };
        self.with_healing(write).await
    }

    /// Runs `work`. If that fails, writes the whole log anew until it succeeds.
    async fn with_healing(
        &self,
        work: impl FnOnce(&mut RaftLog) -> Result<(), StoreError> + Send + 'static,
    ) -> Result<(), Fault> {
        let Err(reason) = self.with(work).await? else { return Ok(()) };
        let reason = reason.with_advice();
        *self.failure.lock() = Some(reason.as_str().into());
        tracing::error!(reason, "can't write the Raft log; this node takes no part in its group until that works");
        let mut pause = HEAL_BACKOFF.0;
        loop {
            tokio::time::sleep(pause).await;
            match self.with(RaftLog::rewrite).await? {
                Ok(()) => break,
                Err(reason) => {
                    tracing::warn!(reason = reason.to_string(), "still can't write the Raft log")
                }
            }
            pause = (pause * 2).min(HEAL_BACKOFF.1);
        }
        *self.failure.lock() = None;
        tracing::warn!("the Raft log can be written again");
        Ok(())
    }

    pub(super) fn snapshots(&self) -> &Snapshots {
        &self.snapshots
    }

    /// Returns a copy of the Raft log and of the values that are stored beside it, such as this node's vote.
    pub(super) async fn content(&self) -> Result<Content, Fault> {
        self.with(|raft_log| raft_log.content().clone()).await
    }

    /// Closes the files of the Raft log, and waits until the log can be opened again.
    pub(super) async fn close(&self) {
        self.snapshots.give_up_arrival().await;
        let raft_log = self.clone();
        // This only fails if closing the Raft log panics. Nothing more can be done then, so ignore the error.
        let _ = spawn_blocking(move || drop(raft_log.take())).await;
    }

    /// Takes the open Raft log out of this handle. After that, neither the handle nor its clones can be used. Returns
    /// `None` if the log has been closed before.
    pub(super) fn take(&self) -> Option<RaftLog> {
        self.raft_log.lock().take()
    }
}
