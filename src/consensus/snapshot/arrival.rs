//! Receives a snapshot from the leader, and writes its pieces straight into the file that will be kept.
//!
//! An arriving snapshot is a copy in the sense of `store::budget`, so it holds the turn from its first piece to the end
//! of its installation. The leader repeats pieces that this node doesn't take yet. openraft's own receiver can't be
//! used, because it keeps an abandoned snapshot for ever.

use std::io;
use std::sync::{Arc, Weak};
use std::time::Duration;

use openraft::error::RaftError;
use openraft::raft::{InstallSnapshotRequest, InstallSnapshotResponse};
use openraft::{Raft, Snapshot};
use tokio::sync::Mutex;
use tokio::time::{Instant, sleep};

use super::{Snapshots, Stream};
use crate::consensus::log::json;
use crate::consensus::message::Response;
use crate::consensus::types::Config;
use crate::os::task::erased;
use crate::store::budget::{CopyTurn, DiskBudget};
use crate::store::raft_log::snapshot::{Draft, SnapshotStore};

/// Pause between two checks whether an arriving snapshot has to be given up.
const CHECK: Duration = Duration::from_millis(100);

type Piece = InstallSnapshotRequest<Config>;
/// The lock is held while a piece is being written.
pub(super) type Slot = Arc<Mutex<Option<Arrival>>>;

/// A snapshot from the leader that has not been stored yet.
pub(super) struct Arrival {
    /// This field stands before the turn, so that the file is removed before the next copy begins.
    pub(super) draft: Draft,
    pub(super) turn: CopyTurn,
    pub(super) alive: Arc<()>,
    id: String,
    heard: Instant,
}

/// What has become of a piece.
pub(in crate::consensus) enum Taken {
    /// Another copy has the turn, earlier pieces are missing, or the piece can't be stored. After a few such answers, the
    /// leader begins again with its latest snapshot. If it were told of missing pieces, it would repeat the same one.
    NotNow,
    Written,
    /// It was the last piece, and the checksum is right.
    Whole(Box<Stream>),
}

impl Snapshots {
    /// Takes a piece from the leader. The answer to the last one waits until `raft` has installed the snapshot. The
    /// snapshot is given up if its next piece takes longer than `patience`.
    pub(in crate::consensus) async fn answer(&self, raft: &Raft<Config>, piece: Piece, patience: Duration) -> Response {
        let (own, vote, meta) = (raft.metrics().borrow().vote, piece.vote, piece.meta.clone());
        // A former leader learns from the answer that it has been replaced.
        let taken = if vote >= own { self.take(piece, patience).await } else { Taken::Written };
        Response::Snapshot(match taken {
            Taken::NotNow => return Response::Closed,
            Taken::Written => Ok(InstallSnapshotResponse { vote: own }),
            Taken::Whole(snapshot) => {
                let installed = raft.install_full_snapshot(vote, Snapshot { meta, snapshot }).await;
                installed.map(Into::into).map_err(RaftError::Fatal)
            }
        })
    }

    pub(in crate::consensus) async fn take(&self, piece: Piece, patience: Duration) -> Taken {
        let mut slot = self.arriving.clone().lock_owned().await;
        let (store, budget, is_idle) = (self.store.clone(), self.budget.clone(), slot.is_none());
        if is_idle {
            tokio::spawn(erased(watch(Arc::downgrade(&self.arriving), budget.clone(), patience)));
        }
        // The lock goes with the work, which goes on if this request is cancelled.
        let written = self.run(move || write(&mut slot, &piece, &store, &budget).inspect_err(|_| *slot = None)).await;
        let taken = written.map_err(io::Error::other).flatten().unwrap_or_else(|error| {
            tracing::warn!(%error, "a snapshot from the leader can't be received");
            Taken::NotNow
        });
        if let Taken::Whole(stream) = &taken {
            *self.handed_over.lock() = stream.arrival().map(|arrival| Arc::downgrade(&arrival.alive));
        }
        taken
    }

    /// Removes the snapshot that is arriving, if there is one.
    pub(in crate::consensus) async fn give_up_arrival(&self) {
        *self.arriving.lock().await = None;
    }
}

fn write(slot: &mut Option<Arrival>, piece: &Piece, store: &SnapshotStore, budget: &DiskBudget) -> io::Result<Taken> {
    let mut arrival = match slot.take_if(|arrival| arrival.id == piece.meta.snapshot_id) {
        Some(arrival) => arrival,
        None if piece.offset > 0 => return Ok(Taken::NotNow),
        None => {
            *slot = None;
            let Some(turn) = budget.try_turn_for_snapshot() else { return Ok(Taken::NotNow) };
            let draft = store.draft(&json(&piece.meta).map_err(io::Error::other)?)?;
            Arrival { draft, turn, alive: Arc::default(), id: piece.meta.snapshot_id.clone(), heard: Instant::now() }
        }
    };
    // The leader repeats a piece whose answer was lost.
    let Some(known) = arrival.draft.body().size().checked_sub(piece.offset) else { return Ok(Taken::NotNow) };
    let new = piece.data.get(known as usize..).unwrap_or_default();
    let size = arrival.draft.body().size() + new.len() as u64;
    if arrival.draft.free_bytes().is_some_and(|free| !budget.can_receive(size, free.saturating_sub(new.len() as u64))) {
        return Err(io::Error::other("the disk has no space left for it"));
    }
    arrival.draft.append(new)?;
    if piece.done {
        arrival.draft.body().verify()?;
        return Ok(Taken::Whole(Box::new(Stream::arrived(arrival))));
    }
    *slot = Some(Arrival { heard: Instant::now(), ..arrival });
    Ok(Taken::Written)
}

/// Gives up the arriving snapshot when the leader is silent, or when the store can't wait for the turn any longer.
/// Ends when none is arriving.
async fn watch(slot: Weak<Mutex<Option<Arrival>>>, budget: Arc<DiskBudget>, patience: Duration) {
    loop {
        sleep(CHECK).await;
        let Some(slot) = slot.upgrade() else { return };
        let mut slot = slot.lock().await;
        if slot.take_if(|arrival| arrival.heard.elapsed() > patience || budget.is_compaction_urgent()).is_some() {
            tracing::warn!("a snapshot from the leader takes too long, and has been given up");
        }
        if slot.is_none() {
            return;
        }
    }
}
