//! Describes the latest start of this node for the console and the log. The description says what the node has read
//! from its disk and when it began to serve clients.

use std::path::PathBuf;
use std::sync::OnceLock;
use std::sync::atomic::{AtomicU64, Ordering};

use serde::{Deserialize, Serialize};

/// The default of `nacre.restore.max-downtime-ms`.
pub(crate) const MAX_DOWNTIME_MS: u64 = 300_000;
/// After a restart, the node may have lost some instances. Their clients still send heartbeats, and the first ones
/// arrive within this time in ms. Later heartbeats for unknown instances have other causes than the restart.
const SETTLING_MS: u64 = 60_000;

/// What the node has found on its disk when it started.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize)]
pub struct RestoreReport {
    /// Number of entries, such as instances and settings, that the node has after reading its disk.
    pub rows: u64,
    /// Number of subscriptions that the node has read from its disk. Each of them says that a client wants to be
    /// notified when a service changes.
    pub(crate) subscriptions: u64,
    /// Total size in bytes of all entries that were read from the disk.
    pub bytes: u64,
    /// How many ms it took to read the data.
    pub(crate) time_ms: u64,
    /// Number of entries, such as instances and settings, that were lost because the files on disk are damaged.
    pub skipped_rows: u64,
    /// Number of instances that are presumed dead, because the node was down for a long time. Each of them becomes
    /// healthy with its next heartbeat.
    pub(crate) unhealthy_until_beat: u64,
    /// A description of the damage, if data on disk were damaged or missing. `None` means that all data could be read.
    /// Otherwise the node has to get the missing data from other nodes.
    pub damage: Option<String>,
    /// Folder to which the damaged files were moved.
    pub(crate) moved_aside: Option<PathBuf>,
    /// Unix time in ms at which the node last noted on its disk that it was running. It does so regularly, so this is
    /// roughly the time at which it stopped.
    pub(crate) last_alive_ms: Option<u64>,
    /// Unix time in ms at which all data of the node were last on disk. This is earlier than `last_alive_ms` if writing
    /// to disk had failed before the node stopped.
    pub(crate) complete_ms: Option<u64>,
    /// For how many ms the node was down, according to the system clock. The value is `None` if the disk doesn't say
    /// when the node last ran, for example at its first start, or if the clock showed an earlier time than that.
    pub(crate) downtime_ms: Option<u64>,
    /// Number of the latest batch on disk.
    pub(crate) sequence: u64,
    /// The nodes of a cluster share a clock. This is the number of ms by which the shared clock was ahead of the system
    /// clock when the node stopped. After the restart, the node continues with the same difference.
    #[serde(skip)]
    pub ahead_ms: u64,
    /// Whether the node found no data on disk, and so began with an empty store.
    pub created: bool,
    /// The last time that an operator has brought a backup into the data folder.
    #[serde(skip)]
    pub(crate) restoration: Option<Restoration>,
    /// Whether no node has served since then. The times above are then those of the backup, and not of a stop.
    #[serde(skip)]
    pub(crate) is_first_since_restoration: bool,
}

/// What an operator has done to the data of a stopped node.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) enum RestoreAction {
    /// A backup has taken their place.
    Restored,
    /// A backup was added to them.
    Merged,
    /// They were moved aside, so that the node takes those of a restored member.
    Emptied,
}

/// One use of a backup. Its times are Unix ms.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Restoration {
    pub(crate) action: RestoreAction,
    pub(crate) time_ms: u64,
    /// When the backup was made.
    pub(crate) backup_ms: Option<u64>,
    /// The name of its file.
    pub(crate) file: Option<String>,
    /// Whether the node has joined a cluster since, whose data have replaced the restored ones.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) replaced: bool,
}

impl Restoration {
    pub(crate) fn new(action: RestoreAction, time_ms: u64) -> Self {
        Self { action, time_ms, backup_ms: None, file: None, replaced: false }
    }

    /// Says what has happened. `date` formats a time.
    pub(crate) fn describe(&self, date: impl Fn(u64) -> String) -> String {
        let mut backup =
            self.backup_ms.map_or_else(|| "a backup".to_owned(), |ms| format!("the backup of {}", date(ms)));
        backup.extend(self.file.iter().map(|file| format!(" ({file})")));
        match self.action {
            RestoreAction::Restored if self.replaced => {
                format!("the data were restored from {backup}, but those of the cluster have replaced them")
            }
            RestoreAction::Restored => format!("the data were restored from {backup}"),
            RestoreAction::Merged => format!("{backup} was merged into the data"),
            RestoreAction::Emptied => "the data were moved aside for the restore of a backup".to_owned(),
        }
    }
}

impl RestoreReport {
    /// Returns what has brought the data here, if this is the first start since.
    pub(crate) fn new_restoration(&self) -> Option<&Restoration> {
        if self.is_first_since_restoration { self.restoration.as_ref() } else { None }
    }

    /// Whether this start has the data of a backup, and not those of an earlier run.
    pub(crate) fn is_from_backup(&self) -> bool {
        self.new_restoration().is_some_and(|restoration| restoration.action == RestoreAction::Restored)
    }

    /// Whether the clock showed a time before the last stop, so that nobody knows how long the node was down.
    pub(crate) fn is_downtime_unknown(&self) -> bool {
        self.last_alive_ms.is_some() && self.downtime_ms.is_none()
    }
}

/// How many objects the node has read from its disk at the start.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct RestoredCounts {
    /// Number of services.
    pub services: u64,
    /// Number of ephemeral and persistent instances.
    pub instances: u64,
    /// Number of ephemeral instances.
    pub ephemeral: u64,
    /// Number of subscriptions.
    pub subscriptions: u64,
}

/// Describes the latest start of this node. All times are Unix times in ms.
#[derive(Debug, Default)]
pub(crate) struct Restart {
    /// What the node has found on its disk.
    pub report: RestoreReport,
    /// How many objects the node has read from its disk.
    pub restored: RestoredCounts,
    /// Time at which the process started.
    pub started_ms: u64,
    /// Time at which the node began to serve clients, or 0 if it has not begun yet.
    serving_ms: AtomicU64,
    lost_clients: AtomicU64,
    /// Replaces `report` if the downtime was unknown at the start, and the clock has been set since.
    corrected: OnceLock<RestoreReport>,
}

impl Restart {
    /// Creates the description of the current start. Call [`Restart::serve`] later, when the node begins to serve
    /// clients.
    pub(crate) fn new(report: RestoreReport, restored: RestoredCounts, started_ms: u64) -> Self {
        Self { report, restored, started_ms, ..Self::default() }
    }

    /// Returns the report with all that is known about the downtime by now.
    pub(crate) fn current_report(&self) -> &RestoreReport {
        self.corrected.get().unwrap_or(&self.report)
    }

    /// Records a downtime that was unknown at the start, and how many instances are presumed dead because of it.
    pub(crate) fn correct(&self, downtime_ms: u64, unhealthy_until_beat: u64) {
        let downtime_ms = Some(downtime_ms);
        self.corrected.get_or_init(|| RestoreReport { downtime_ms, unhealthy_until_beat, ..self.report.clone() });
    }

    /// Records that the node serves clients from now on.
    pub(crate) fn serve(&self, now_ms: u64) {
        self.serving_ms.store(now_ms, Ordering::Relaxed);
    }

    /// Returns the time at which the node began to serve clients, or `None` if it has not begun yet.
    pub(crate) fn serving_ms(&self) -> Option<u64> {
        Some(self.serving_ms.load(Ordering::Relaxed)).filter(|serving_ms| *serving_ms > 0)
    }

    /// Records how many heartbeats for unknown instances this node has received since its start. The caller does this
    /// every few seconds.
    ///
    /// The restart may have lost instances whose clients still send heartbeats. Such heartbeats arrive in the first
    /// minute in which the node serves clients. Later calls of this function have no effect.
    pub(crate) fn note_unknown_beats(&self, count: u64, now_ms: u64) {
        if self.serving_ms().is_none_or(|serving_ms| now_ms <= serving_ms + SETTLING_MS) {
            self.lost_clients.store(count, Ordering::Relaxed);
        }
    }

    /// Returns how many heartbeats were for instances that this node no longer knew after its restart. They were
    /// answered with code 20404, and then the client registers its instance again.
    pub(crate) fn lost_clients(&self) -> u64 {
        self.lost_clients.load(Ordering::Relaxed)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_early_unknown_beats_count_as_lost_clients() {
        let restart = Restart::default();
        restart.serve(1_000);
        restart.note_unknown_beats(2, 3_000);
        restart.note_unknown_beats(3, 61_000);
        restart.note_unknown_beats(9, 61_001);
        assert_eq!((restart.lost_clients(), restart.serving_ms()), (3, Some(1_000)));
    }
}
