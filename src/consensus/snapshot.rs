//! Keeps the latest Raft snapshot of this node, which contains all rows that Raft replicates.
//!
//! ```text
//!  registry -> snapshot file -> stream ~~ network ~~> arrival -> snapshot file -> commit
//! ```
//!
//! Each arrow moves one piece at a time, and none of them locks the Raft log. `schedule` decides when a snapshot is
//! made. Two rules always hold:
//!
//! - A snapshot never replaces a later one.
//! - Log entries are deleted only after a snapshot that contains them has been stored.

mod arrival;
pub(super) mod schedule;
mod stream;

use std::io;
use std::sync::{Arc, Weak};
use std::time::Duration;

use parking_lot::Mutex;

use super::log::json;
use super::types::{Config, Fault, Id, Position, read_fault, write_fault};
use crate::os::task::spawn_blocking;
use crate::store::budget::{CopyTurn, DiskBudget};
use crate::store::raft_log::snapshot::{Body, Draft, Sink, SnapshotStore};
#[cfg(test)]
pub(super) use arrival::Taken;
use arrival::{Arrival, Slot};
pub(super) use stream::Stream;

pub(super) type Meta = openraft::SnapshotMeta<Id, openraft::BasicNode>;

/// Pause between two checks whether a received snapshot has been stored.
const STORED_CHECK: Duration = Duration::from_millis(2);

/// A stored snapshot that is open for reading.
#[derive(Clone)]
pub(super) struct Kept {
    pub(super) meta: Meta,
    pub(super) body: Body,
}

impl Kept {
    pub(super) fn for_raft(self) -> openraft::Snapshot<Config> {
        openraft::Snapshot { meta: self.meta, snapshot: Box::new(Stream::new(self.body)) }
    }
}

/// The [`SnapshotStore`] of this node, for use from asynchronous code.
pub(super) struct Snapshots {
    store: SnapshotStore,
    /// The snapshot stays open, because openraft asks for it again and again while a member is unreachable.
    latest: Mutex<Option<Kept>>,
    pub(super) budget: Arc<DiskBudget>,
    /// The snapshot whose pieces are arriving from the leader.
    arriving: Slot,
    /// This lives until the snapshot that has last been handed to openraft is stored or given up.
    handed_over: Mutex<Option<Weak<()>>>,
}

impl Snapshots {
    pub(super) fn new(store: SnapshotStore, budget: Arc<DiskBudget>) -> Self {
        Self { store, latest: Mutex::default(), budget, arriving: Slot::default(), handed_over: Mutex::default() }
    }

    /// Runs `work` on a thread that may block, if the snapshots are on disk.
    pub(super) async fn run<T: Send + 'static>(&self, work: impl FnOnce() -> T + Send + 'static) -> Result<T, Fault> {
        match self.store {
            SnapshotStore::Memory(_) => Ok(work()),
            SnapshotStore::Folder(_) => spawn_blocking(work).await.map_err(write_fault),
        }
    }

    /// Verifies and opens the stored snapshot for a new state machine.
    pub(super) async fn load(&self) -> Result<Option<Kept>, Fault> {
        self.give_up_arrival().await;
        let store = self.store.clone();
        let kept = match self.run(move || store.open()).await?.map_err(read_fault)? {
            Some((head, body)) => Some(Kept { meta: serde_json::from_slice(&head).map_err(read_fault)?, body }),
            None => None,
        };
        kept.iter().for_each(|kept| kept.body.count_in(&self.budget));
        self.latest.lock().clone_from(&kept);
        *self.handed_over.lock() = None;
        Ok(kept)
    }

    /// Deletes the stored snapshot, so that a new state machine starts without one.
    pub(super) async fn forget(&self) -> Result<(), Fault> {
        let store = self.store.clone();
        self.run(move || store.remove()).await?.map_err(write_fault)?;
        self.load().await.map(drop)
    }

    pub(super) fn latest(&self) -> Option<Kept> {
        self.latest.lock().clone()
    }

    /// Stores a snapshot whose body `fill` provides, unless there is a later one. Returns the one that is kept.
    pub(super) async fn make(
        &self,
        meta: Meta,
        fill: impl FnOnce(&mut Sink<'_>) -> io::Result<()> + Send + 'static,
    ) -> Result<(Kept, CopyTurn), Fault> {
        let (turn, store, head) = (self.budget.turn().await, self.store.clone(), json(&meta)?);
        Ok((self.keep(meta, move || store.save(&head, fill)).await?, turn))
    }

    /// Like [`make`](Self::make), for a snapshot that openraft wants to have installed.
    pub(super) async fn accept(&self, meta: Meta, stream: Stream) -> Result<(Kept, CopyTurn), Fault> {
        match stream.into_parts() {
            (_, Some(Arrival { draft, turn, alive: _alive, .. })) => {
                Ok((self.keep(meta, move || Draft::finish(draft)).await?, turn))
            }
            (body, None) => self.make(meta, move |sink| body.copy_to(sink)).await,
        }
    }

    /// Calls `save`, unless there is a later snapshot. The caller must have the turn.
    async fn keep(&self, meta: Meta, save: impl FnOnce() -> io::Result<Body> + Send + 'static) -> Result<Kept, Fault> {
        if let Some(later) = self.latest().filter(|kept| kept.meta.last_log_id > meta.last_log_id) {
            return Ok(later);
        }
        // Even without a disk, encoding many rows takes long enough to delay Raft's heartbeats.
        let saved = spawn_blocking(save).await.map_err(write_fault)?;
        let body = saved.map_err(|error| write_fault(format!("the snapshot can't be written: {error}")))?;
        body.count_in(&self.budget);
        let kept = Kept { meta, body };
        let previous = self.latest.lock().replace(kept.clone());
        // Closing the replaced file frees its space, which waits for the disk.
        self.run(move || drop(previous)).await?;
        Ok(kept)
    }

    /// Waits until the log entries up to `upto` may be deleted. openraft asks for that as soon as a snapshot has
    /// arrived, while the state machine is still storing it. A crash would then leave neither of the two.
    pub(super) async fn wait_until_stored(&self, upto: Position) -> Result<(), Fault> {
        let Some(arrival) = self.handed_over.lock().clone() else { return Ok(()) };
        loop {
            let is_over = arrival.strong_count() == 0;
            if self.latest().and_then(|kept| kept.meta.last_log_id) >= Some(upto) {
                return Ok(());
            }
            if is_over {
                return Err(write_fault("the received snapshot has not been stored"));
            }
            tokio::time::sleep(STORED_CHECK).await;
        }
    }
}
