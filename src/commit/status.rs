//! Counts the commands of the committer, and records whether it still works, for the metrics and the probes.
//! It also notes when a change has come that needs a backup.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use parking_lot::{Mutex, RwLock};

use crate::model::command::Command;
use crate::telemetry::histogram::{Histogram, SIZES, Spread, TIMES_US};

/// Returns the name that a command has in the metrics.
pub(super) fn name(command: &Command) -> &'static str {
    match command {
        Command::Exchange { register, .. } if register.is_empty() => "deregister",
        Command::Register(..) | Command::PutBack(..) | Command::Exchange { .. } => "register",
        Command::Deregister(..) | Command::Withdraw(_) | Command::Bury(..) => "deregister",
        Command::Replace(..) => "replace",
        Command::Patch(..)
        | Command::Amend(..)
        | Command::PatchEphemeral(..)
        | Command::Override(..)
        | Command::OverrideAnew(..)
        | Command::ResetOverride(_) => "patch",
        Command::ChangeMetadata(..) => "metadata",
        Command::SetHealth(..) => "set_health",
        Command::TurnHealthy(..) | Command::Reopen(_) => "turn_healthy",
        Command::TurnUnhealthy { .. } | Command::Presume { .. } => "turn_unhealthy",
        Command::Expire { .. } => "expire",
        Command::CheckedHealth { .. } | Command::CheckedPort(..) => "checked_health",
        Command::CreateService(..) => "create_service",
        Command::UpdateService(..) | Command::AmendService(..) => "update_service",
        Command::DeleteService(..) | Command::DeleteServiceAsOf(..) | Command::DeleteEmptyService(_) => {
            "delete_service"
        }
        Command::CleanService(..) => "clean_service",
        Command::UpdateCluster(..) | Command::AmendCluster(..) => "update_cluster",
        Command::Switch(..) => "switch",
        Command::Label(..) => "label",
        Command::Account(..) => "account",
        Command::Subscriptions(..) => "subscriptions",
        Command::Merge(_) => "merge",
        Command::PeerHealth(..) => "peer_health",
        Command::Install(_) | Command::InstallPiece(_) => "install",
        Command::Configuration(_) => "configuration",
        Command::Maintenance(_) => "maintenance",
        Command::Nothing => "nothing",
        Command::CleanClusters(..) => "clean_clusters",
        Command::Forget(_) => "forget",
        Command::If(_, command) => name(command),
    }
}

/// The state and the counters of the committer. Any thread can read them at any time.
#[derive(Debug)]
pub struct Status {
    failure: RwLock<Option<Arc<str>>>,
    failures: AtomicU64,
    queued: AtomicU64,
    taken: AtomicU64,
    refused: AtomicU64,
    turns: AtomicU64,
    lasting_change_ms: Mutex<Option<u64>>,
    /// Number of commands for each pair of a command name and a result, for example `("register", "changed")`.
    commands: Mutex<BTreeMap<(&'static str, &'static str), u64>>,
    batches: Histogram,
    waits: Histogram,
}

impl Default for Status {
    fn default() -> Self {
        Self {
            failure: RwLock::default(),
            failures: AtomicU64::default(),
            queued: AtomicU64::default(),
            taken: AtomicU64::default(),
            refused: AtomicU64::default(),
            turns: AtomicU64::default(),
            lasting_change_ms: Mutex::default(),
            commands: Mutex::default(),
            batches: Histogram::new(SIZES),
            waits: Histogram::new(TIMES_US),
        }
    }
}

impl Status {
    /// Returns the reason why nothing can be written to disk, or `None` if the disk works.
    pub fn failure(&self) -> Option<Arc<str>> {
        self.failure.read().clone()
    }

    /// Returns how often writing to disk has failed since the start.
    pub(crate) fn failures(&self) -> u64 {
        self.failures.load(Ordering::Relaxed)
    }

    /// Returns a counter that the committer increases at least every 100 ms, even without commands. If it stands still
    /// for much longer, the disk is slow or the thread hangs.
    pub(crate) fn turns(&self) -> u64 {
        self.turns.load(Ordering::Relaxed)
    }

    pub(super) fn count_turn(&self) {
        self.turns.fetch_add(1, Ordering::Relaxed);
    }

    /// Returns the time of the oldest change that no client would repeat, on the `AwakeClock`. Each round of backups takes
    /// this value, so only the changes since then count.
    pub(crate) fn lasting_change_ms(&self) -> Option<u64> {
        *self.lasting_change_ms.lock()
    }

    pub(crate) fn take_lasting_change_ms(&self) -> Option<u64> {
        self.lasting_change_ms.lock().take()
    }

    pub(super) fn note_lasting_change(&self, now_ms: u64) {
        self.lasting_change_ms.lock().get_or_insert(now_ms);
    }

    /// Returns the number of commands that wait in the queue.
    pub(crate) fn queue_len(&self) -> u64 {
        // Read `taken` first. Otherwise a command that is added and taken between the two reads would make the result
        // too small.
        let taken = self.taken.load(Ordering::Acquire);
        self.queued.load(Ordering::Relaxed).saturating_sub(taken)
    }

    /// Returns how many commands were refused because the queue was full.
    pub(crate) fn refused(&self) -> u64 {
        self.refused.load(Ordering::Relaxed)
    }

    /// Returns how often each command had each result since the start, for example `("register", "changed", 17)`. The
    /// results are explained at `Entry::result` in `batch.rs`.
    pub(crate) fn commands(&self) -> Vec<(&'static str, &'static str, u64)> {
        self.commands.lock().iter().map(|((command, result), count)| (*command, *result, *count)).collect()
    }

    /// Returns the distribution of the number of commands in a batch.
    pub(crate) fn batches(&self) -> Spread {
        self.batches.spread()
    }

    /// Returns how long callers have waited for the outcome of a command, as a distribution in microseconds.
    pub(crate) fn waits(&self) -> Spread {
        self.waits.spread()
    }

    pub(super) fn set_failure(&self, reason: Option<&str>) {
        *self.failure.write() = reason.map(Into::into);
    }

    pub(super) fn count_failure(&self) {
        self.failures.fetch_add(1, Ordering::Relaxed);
    }

    pub(super) fn count_queued(&self) {
        self.queued.fetch_add(1, Ordering::Relaxed);
    }

    pub(super) fn count_taken(&self) {
        self.taken.fetch_add(1, Ordering::Release);
    }

    pub(super) fn count_refused(&self) {
        self.refused.fetch_add(1, Ordering::Relaxed);
    }

    pub(super) fn count_batch(&self, commands: usize) {
        self.batches.note(commands as u64);
    }

    pub(super) fn count_command(&self, command: &'static str, result: &'static str) {
        *self.commands.lock().entry((command, result)).or_default() += 1;
    }

    pub(super) fn count_wait(&self, waited: Duration) {
        self.waits.note(u64::try_from(waited.as_micros()).unwrap_or(u64::MAX));
    }
}
