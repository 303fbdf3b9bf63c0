//! Applies the entries of the Raft log, after a majority of the members has stored them. The commands in an entry are
//! carried out by the module `commit`.
//!
//! The position in the Raft log is stored together with the changes of each command. After a restart the node continues
//! exactly there, so no command is applied twice. A second time would be wrong, because a command that was refused the
//! first time might then succeed.
//!
//! A snapshot contains all rows that are replicated by Raft. It is stored together with the log. If rows in the store
//! get damaged, they are restored from the snapshot and from the log entries after it.
//!
//! A snapshot is installed in pieces, and other commands are carried out between them. Its rows come first and the
//! removals last, so no list is short meanwhile. Until the end, the rows belong to no position in the log. A node that
//! crashes during that time therefore installs the stored snapshot again.

use std::collections::HashSet;
use std::io;
use std::path::PathBuf;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use openraft::storage::{RaftStateMachine, Snapshot};
use openraft::{EntryPayload, OptionalSend, RaftSnapshotBuilder};
use serde::{Deserialize, Serialize};
use tokio::time::{Instant, sleep};

use super::async_raft_log::AsyncRaftLog;
use super::entry::{CommandOutcome, EncodedCommand};
use super::snapshot::{Kept, Meta, Stream};
use super::types::{Config, Entry, Fault, Membership, Position, read_fault, write_fault};
use super::{Base, log};
use crate::commit::{Author, Commit};
use crate::error::{Error, Result};
use crate::model::command::{Command, Outcome};
use crate::model::configuration::Signature;
use crate::model::kind::RowKind;
use crate::model::settings::{Setting, SettingKey};
use crate::model::{Row, RowKey};
use crate::os::clock::wall_now_ms;
use crate::os::task::spawn_blocking;
use crate::registry::Registry;
use crate::store::budget::CopyTurn;
use crate::store::raft_log::snapshot::{PIECE_BYTES, rest_after};
use crate::store::tools::export_rows;
use crate::store::{codec, raft_log};

/// This is stored in place of the position in the log while a snapshot is being installed.
const INSTALLING: &str = "installing";
/// The rows that a snapshot lacks are removed in pieces of this many rows.
const PIECE_REMOVALS: usize = 500;

/// A future that returns the outcome of a command when it has been carried out.
pub(crate) type Applying = Pin<Box<dyn Future<Output = Result<Outcome>> + Send>>;

/// Carries out commands. In production this is [`Commit`], and simulations use an implementation without threads.
pub(crate) trait Apply: Send + Sync + 'static {
    /// Carries out a command that concerns only this node. See [`Commit::run`].
    fn run(&self, command: Command) -> Applying;

    /// Carries out a command from the Raft log. See [`Commit::run_agreed`].
    ///
    /// The command first waits in a queue. The outer future ends when the command is in this queue, and returns an
    /// inner future. The inner future ends when the command has been carried out. Its outcome is [`Error::Unavailable`]
    /// if the node is stopping.
    fn run_agreed(&self, command: Command, position: Arc<str>) -> Pin<Box<dyn Future<Output = Applying> + Send>>;

    /// Returns a handle whose changes name `author` in the log and the journal, or `None` if no authors are recorded.
    fn for_author(&self, _author: &Signature) -> Option<Arc<dyn Apply>> {
        None
    }

    /// Returns a counter that keeps growing unless the disk hangs, or `None` if nothing can hang.
    fn turns(&self) -> Option<u64> {
        None
    }

    /// Returns whether changes can't be stored at present, for example because the disk is full.
    fn has_failed(&self) -> bool {
        false
    }
}

/// Returns the handle for a command that `author` has asked for.
pub(super) fn apply_by(apply: &Arc<dyn Apply>, author: &Author) -> Arc<dyn Apply> {
    author.as_ref().and_then(|author| apply.for_author(author)).unwrap_or_else(|| apply.clone())
}

impl Apply for Commit {
    fn turns(&self) -> Option<u64> {
        Some(self.status().turns())
    }

    fn has_failed(&self) -> bool {
        self.status().failure().is_some()
    }

    fn for_author(&self, author: &Signature) -> Option<Arc<dyn Apply>> {
        Some(Arc::new(self.by(Some(author.clone()))))
    }

    fn run(&self, command: Command) -> Applying {
        let commit = self.clone();
        Box::pin(async move { Commit::run(&commit, command).await })
    }

    #[allow(clippy::async_yields_async, reason = "the outcome comes later than the place in the queue")]
    fn run_agreed(&self, command: Command, position: Arc<str>) -> Pin<Box<dyn Future<Output = Applying> + Send>> {
        let commit = self.clone();
        Box::pin(async move {
            match Commit::run_agreed(&commit, command, position).await {
                Ok(applying) => Box::pin(applying) as Applying,
                Err(error) => Box::pin(async { Err(error) }),
            }
        })
    }
}

/// The position up to which this node has applied the Raft log. It is stored as JSON in the row
/// [`SettingKey::RaftPosition`].
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
struct Applied {
    last: Option<Position>,
    membership: Membership,
    /// A log entry can contain several commands. If only some commands of the entry after `last` have been applied,
    /// this is their number. Otherwise it is 0.
    ahead: usize,
}

/// Applies entries of the Raft log to the registry, and creates and installs snapshots.
pub(super) struct StateMachine {
    apply: Arc<dyn Apply>,
    outcomes: super::outcomes::Outcomes,
    registry: Arc<Registry>,
    raft_log: AsyncRaftLog,
    applied: Applied,
    dir: PathBuf,
    has_replaced_rows: Arc<AtomicBool>,
    /// Everything that may write to the disk for this Raft instance has a clone of this value. When all clones have
    /// been dropped, a new Raft instance may start.
    alive: Arc<()>,
}

fn stored(registry: &Registry) -> Option<Applied> {
    serde_json::from_str(&registry.settings().agreed()?).ok()
}

/// Whether these rows of a member have none of its group's data yet, or only a part of a snapshot.
pub(crate) fn lacks_agreed_data(rows: &[Row]) -> bool {
    let position = rows.iter().find_map(|row| {
        let Row::Setting(SettingKey::RaftPosition, Some(setting)) = row else { return None };
        if let Setting::RaftPosition(text) = &**setting { Some(&**text) } else { None }
    });
    let applied = position.and_then(|text| serde_json::from_str::<Applied>(text).ok()?.last);
    position == Some(INSTALLING) || applied.is_none() && !rows.iter().any(|row| RowKind::of(row).is_agreed())
}

/// Returns whether the registry contains the position up to which the Raft log has been applied.
pub(super) fn has_position(registry: &Registry) -> bool {
    stored(registry).is_some()
}

/// Records that the current data of this node include all log entries up to `base`. A new Raft log then continues after
/// this position.
pub(super) async fn set_position(apply: &dyn Apply, base: Position) -> Result<(), Fault> {
    hand_over(apply, Command::Nothing, &Applied { last: Some(base), ..Applied::default() })
        .await?
        .await
        .map(drop)
        .map_err(write_fault)
}

/// Puts a command into the queue of commands that are carried out one after the other. `applied` is the position in the
/// Raft log that this node reaches with this command. The position is written to disk together with the changes of the
/// command.
async fn hand_over(apply: &dyn Apply, command: Command, applied: &Applied) -> Result<Applying, Fault> {
    let position = serde_json::to_string(applied).map_err(write_fault)?;
    Ok(apply.run_agreed(command, position.into()).await)
}

impl StateMachine {
    /// Creates the state machine, which continues where it was before the restart. If the store was damaged,
    /// `rows_may_be_missing` is true. The rows are then restored from the latest snapshot, and openraft repeats the
    /// later log entries.
    pub(super) async fn open(
        base: &Base,
        alive: Arc<()>,
        log_is_empty: bool,
        rows_may_be_missing: bool,
    ) -> Result<Self, Fault> {
        let Base { apply, registry, raft_log, dir, .. } = base;
        let applied = stored(registry).unwrap_or_default();
        let mut machine = Self {
            apply: apply.clone(),
            outcomes: base.outcomes.clone(),
            registry: registry.clone(),
            raft_log: raft_log.clone(),
            applied,
            dir: dir.clone(),
            has_replaced_rows: base.has_replaced_rows.clone(),
            alive,
        };
        if log_is_empty {
            // The Raft log is new. If there is still a snapshot or a log position on disk, it belongs to the previous
            // log. So delete both.
            machine.raft_log.snapshots().forget().await?;
            machine.applied = Applied::default();
            if registry.settings().agreed().is_some() {
                machine.carry_out(Command::Nothing).await?.await.map_err(write_fault)?;
            }
            return Ok(machine);
        }
        let Some(kept) = raft_log.snapshots().load().await? else { return Ok(machine) };
        if rows_may_be_missing || machine.applied.last < kept.meta.last_log_id {
            tracing::warn!(upto = ?kept.meta.last_log_id, "restoring persistent data from the latest snapshot");
            machine.install(kept, raft_log.budget().turn().await).await?;
        }
        Ok(machine)
    }

    async fn carry_out(&self, command: Command) -> Result<Applying, Fault> {
        hand_over(&*self.apply, command, &self.applied).await
    }

    async fn install(&mut self, Kept { meta, body }: Kept, turn: CopyTurn) -> Result<(), Fault> {
        let (snapshots, registry) = (self.raft_log.snapshots(), self.registry.clone());
        let _installing = snapshots.budget.install(turn);
        let before = snapshots.run(move || registry.agreed_rows()).await?;
        tracing::info!(before = before.len(), bytes = body.size(), upto = ?meta.last_log_id, "installing a snapshot of the persistent data");
        let is_repeated = self.registry.settings().agreed().as_deref() == Some(INSTALLING);
        if self.applied.last.is_none() && !is_repeated && !before.is_empty() && self.raft_log.is_on_disk() {
            self.keep_replaced(before.clone()).await;
        }
        // Rows without a position are those of a node that joins, unless an import has only voided the position.
        let is_voided = self.registry.settings().agreed().is_some() && !is_repeated && !has_position(&self.registry);
        let is_ahead = !is_voided && self.applied.last < meta.last_log_id;
        let mut stale: HashSet<RowKey> = snapshots.run(move || before.iter().map(Row::key).collect()).await?;
        let mut pieces = snapshots.run(move || body.pieces()).await?.map_err(read_fault)?;
        while let (Some(piece), rest) = snapshots.run(move || (pieces.next(), pieces)).await? {
            pieces = rest;
            let mut rows = piece.map_err(read_fault)?;
            for row in &mut rows {
                stale.remove(&row.key());
                if !is_ahead {
                    self.keep_health(row);
                }
            }
            self.install_piece(rows).await?;
        }
        let registry = self.registry.clone();
        let removals = snapshots.run(move || registry.agreed_removals(|key| stale.contains(key))).await?;
        for piece in removals.chunks(PIECE_REMOVALS) {
            self.install_piece(piece.to_vec()).await?;
        }
        self.applied = Applied { last: meta.last_log_id, membership: meta.last_membership, ahead: 0 };
        self.carry_out(Command::Nothing).await?.await.map(drop).map_err(write_fault)
    }

    /// Gives an instance of a snapshot the health that this node knows. Some changes of health are not in the log, so a
    /// snapshot that is not ahead of this node may lack them.
    fn keep_health(&self, row: &mut Row) {
        if let Row::Instance(key, Some(instance)) = row
            && let Some(slot) = self.registry.find(key)
        {
            Arc::make_mut(instance).healthy = slot.with(|known| known.healthy);
        }
    }

    async fn install_piece(&self, rows: Vec<Row>) -> Result<(), Fault> {
        let since = Instant::now();
        let applying = self.apply.run_agreed(Command::InstallPiece(rows), INSTALLING.into()).await;
        applying.await.map_err(write_fault)?;
        sleep(rest_after(since.elapsed())).await;
        Ok(())
    }

    /// When a node joins a Raft group, the data of the group replace its own. This method first writes the node's own
    /// rows to a file, which an operator can import later.
    async fn keep_replaced(&self, rows: Vec<Row>) {
        self.has_replaced_rows.store(true, Ordering::Relaxed);
        let count = rows.len();
        let file = raft_log::name_beside(&self.dir, "replaced", wall_now_ms());
        let writing = {
            let file = file.clone();
            move || export_rows(rows, &file)
        };
        match spawn_blocking(writing).await {
            Ok(Ok(())) => {
                tracing::warn!(rows = count, file = %file.display(), "the data of the Raft group replace the persistent data of this node, which have been saved to a file")
            }
            failed => tracing::error!(
                rows = count,
                ?failed,
                "the data of the Raft group replace the persistent data of this node, which could not be saved to a file"
            ),
        }
    }

    /// Queues the commands of a log entry so that they are carried out. Skips those that were already applied before a
    /// restart.
    async fn begin(&mut self, entry: Entry) -> Result<Vec<Applying>, Fault> {
        let mut commands = match entry.payload {
            EntryPayload::Blank => Vec::new(),
            EntryPayload::Membership(membership) => {
                self.applied.membership = Membership::new(Some(entry.log_id), membership);
                Vec::new()
            }
            EntryPayload::Normal(commands) => {
                let commands = commands.0.iter().map(EncodedCommand::with_author).collect::<Result<Vec<_>>>();
                commands.map_err(|error| {
                    tracing::error!(%error, at = %entry.log_id, "can't read a committed entry of the Raft log");
                    read_fault(error)
                })?
            }
        };
        commands.drain(..self.applied.ahead.min(commands.len()));
        if commands.is_empty() {
            commands.push((Command::Nothing, None));
        }
        let count = commands.len();
        let mut outcomes = Vec::with_capacity(count);
        for (number, (command, author)) in commands.into_iter().enumerate() {
            self.applied.ahead += 1;
            if number + 1 == count {
                (self.applied.last, self.applied.ahead) = (Some(entry.log_id), 0);
            }
            outcomes.push(hand_over(&*apply_by(&self.apply, &author), command, &self.applied).await?);
        }
        Ok(outcomes)
    }
}

/// Waits until the commands of one log entry have been carried out.
async fn outcomes_of(applying: Vec<Applying>) -> Result<Vec<CommandOutcome>, Fault> {
    let mut outcomes = Vec::with_capacity(applying.len());
    for command in applying {
        outcomes.push(match command.await {
            // The node is stopping, and the command has not been applied. So the log entry must not count as applied.
            Err(Error::Unavailable(text)) => return Err(write_fault(text)),
            outcome => outcome.into(),
        });
    }
    Ok(outcomes)
}

impl RaftStateMachine<Config> for StateMachine {
    type SnapshotBuilder = Builder;

    async fn applied_state(&mut self) -> Result<(Option<Position>, Membership), Fault> {
        Ok((self.applied.last, self.applied.membership.clone()))
    }

    async fn apply<I>(&mut self, entries: I) -> Result<Vec<Vec<CommandOutcome>>, Fault>
    where
        I: IntoIterator<Item = Entry> + OptionalSend,
        I::IntoIter: OptionalSend,
    {
        let entries: Vec<Entry> = entries.into_iter().collect();
        let count = entries.len();
        let (mut outcomes, mut waiting, mut waiting_bytes) = (Vec::with_capacity(count), Vec::new(), 0);
        for (number, entry) in entries.into_iter().enumerate() {
            waiting_bytes += log::bytes(&entry);
            waiting.push((entry.log_id, self.begin(entry).await?));
            // Registrations wait in the same queue, so a node that catches up must not fill it.
            if waiting_bytes >= PIECE_BYTES || number + 1 == count {
                for (position, applying) in std::mem::take(&mut waiting) {
                    let of_entry = outcomes_of(applying).await?;
                    self.outcomes.remember(position, &of_entry);
                    outcomes.push(of_entry);
                }
                waiting_bytes = 0;
            }
        }
        Ok(outcomes)
    }

    async fn get_snapshot_builder(&mut self) -> Builder {
        let registry = self.registry.clone();
        let rows = self.raft_log.snapshots().run(move || registry.agreed_rows()).await;
        Builder { rows, applied: self.applied.clone(), raft_log: self.raft_log.clone(), _alive: self.alive.clone() }
    }

    async fn begin_receiving_snapshot(&mut self) -> Result<Box<Stream>, Fault> {
        Ok(Box::default())
    }

    async fn install_snapshot(&mut self, meta: &Meta, snapshot: Box<Stream>) -> Result<(), Fault> {
        // Store the snapshot before installing its rows. Otherwise, after a crash, the stored snapshot could be older
        // than the rows, and the log doesn't contain the entries between the two.
        let (kept, turn) = self.raft_log.snapshots().accept(meta.clone(), *snapshot).await?;
        self.install(kept, turn).await
    }

    async fn get_current_snapshot(&mut self) -> Result<Option<Snapshot<Config>>, Fault> {
        Ok(self.raft_log.snapshots().latest().map(Kept::for_raft))
    }
}

/// Creates a Raft snapshot. `rows` are all data that Raft replicates. They share their values with the registry.
pub(super) struct Builder {
    rows: Result<Vec<Row>, Fault>,
    applied: Applied,
    raft_log: AsyncRaftLog,
    _alive: Arc<()>,
}

impl RaftSnapshotBuilder<Config> for Builder {
    async fn build_snapshot(&mut self) -> Result<Snapshot<Config>, Fault> {
        let rows = std::mem::replace(&mut self.rows, Ok(Vec::new()))?;
        let (count, Applied { last, membership, .. }) = (rows.len(), self.applied.clone());
        // Two snapshots of the same position in the log can still differ in the health of instances. A random number
        // makes their ids different.
        let snapshot_id = format!("{}-{:016x}", last.map_or(0, |last| last.index), fastrand::u64(..));
        let meta = Meta { last_log_id: last, last_membership: membership, snapshot_id };
        let keeping = self.raft_log.snapshots().make(meta, move |sink| {
            codec::pack_in_pieces(&rows).try_for_each(|piece| sink(&piece.map_err(io::Error::other)?))
        });
        let (kept, _) = keeping.await?;
        tracing::info!(rows = count, bytes = kept.body.size(), upto = ?last, "made a snapshot of the persistent data");
        Ok(kept.for_raft())
    }
}
