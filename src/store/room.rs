//! Keeps the room on the disk that the next compaction needs.
//!
//! A node rewrites its data from time to time: a compaction copies the live rows of the store, and a member copies its
//! agreed rows into a snapshot. Each *copy* needs free space before it frees any. [`Room`] is what the store, Raft and
//! the use cases know of that space. The committer measures the data folder in a [`Survey`], and all others read it.
//!
//! When room gets short, things give way in this order:
//!
//! 1. Outdated rows and Raft log entries. They have an allowance, and a copy begins when half of it is used. The records
//!    of departed instances have one too.
//! 2. The speed of publications, which wait while the copies are behind.
//! 3. Damaged files that earlier starts have kept, and the journal.
//! 4. The history of configurations, and then their growth, because the quota follows [`DiskLimits::planned`].
//! 5. The growth of instances and services, at [`DiskLimits::most`].
//!
//! Only one copy is made at a time, so all use the same free space. A snapshot that arrives from the leader is one too.

mod files;
mod survey;

use std::collections::VecDeque;
use std::fs::File;
use std::path::Path;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicBool, AtomicU64};
use std::sync::{Arc, OnceLock, Weak};
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use tokio::sync::OwnedMutexGuard;

use survey::LEAST_BYTES;
pub(super) use survey::on_disk;
pub(crate) use survey::{Bound, DiskLimits, Live, Survey, strain};

/// The limits only fall when the disk has been smaller for this many ms, because what gives way can't be brought back.
const STEADY_MS: u64 = 10_000;
/// This many bytes stand for "no limit". Sums and percentages of them still fit into 64 bits.
const UNLIMITED: u64 = 1 << 50;

/// The files of the journal in the data folder: its database, the two companions that SQLite makes, the time up to which
/// it is complete, and a damaged database.
pub(crate) const JOURNAL_FILES: [&str; 5] =
    ["journal.db", "journal.db-wal", "journal.db-shm", "journal.db-alive", "journal.db-damaged"];

pub(crate) const NO_COMPACTION: &str = "there is no space left for a compaction";

/// The right to make a copy.
pub(crate) type CopyTurn = OwnedMutexGuard<()>;

/// The room on the disk of one data folder. Without a survey, nothing is limited.
#[derive(Debug, Default)]
pub(crate) struct Room {
    state: Mutex<State>,
    /// This is false if the node stores nothing. Then no survey is ever made.
    is_on_disk: bool,
    /// The time at which [`Self::awaits_first_survey`] first found no survey. Its time limit counts from then.
    awaited: OnceLock<Instant>,
    turn: Arc<tokio::sync::Mutex<()>>,
    /// Whether a compaction may be waiting for the turn. It goes before snapshots, because it frees more space.
    pub(super) is_compaction_next: AtomicBool,
    /// This has a clone while a snapshot is being installed.
    installing: Arc<()>,
    /// Open files that may have no name, such as a replaced snapshot that is still being sent.
    open_files: Mutex<Vec<Weak<File>>>,
    /// About how many bytes the entries of the Raft log take on the disk.
    pub(crate) log_bytes: AtomicU64,
    /// Whether another member is catching up. It can only succeed if the log outlasts the snapshot that it installs, so
    /// the leader keeps its log longer, and large publications slow down.
    pub(crate) has_straggler: AtomicBool,
    /// The size of the damaged files that have given way since the start.
    pub(crate) removed_bytes: AtomicU64,
}

#[derive(Debug, Default)]
struct State {
    survey: Option<Survey>,
    /// The limits of the recent surveys with their times in Unix ms, the oldest first.
    recent: VecDeque<(u64, DiskLimits)>,
    /// The highest of them. Every registration reads it.
    limits: Option<DiskLimits>,
    /// The size of the live data when no snapshot was last being installed.
    settled: Live,
    /// Since when the disk has been too small for the kept damaged files, in Unix ms.
    crowded_ms: Option<u64>,
}

impl Room {
    /// Returns the room of a store on disk, whose first survey will show whether a compaction is due.
    pub(super) fn unmeasured() -> Self {
        Self { is_on_disk: true, is_compaction_next: true.into(), ..Self::default() }
    }

    /// Whether the disk has not been measured yet and callers should wait for that. The wait has a time limit, because
    /// a node that stops right after its start never measures the disk.
    pub(crate) fn awaits_first_survey(&self) -> bool {
        const PATIENCE: Duration = Duration::from_secs(2);
        self.is_on_disk && self.survey().is_none() && self.awaited.get_or_init(Instant::now).elapsed() < PATIENCE
    }

    /// Returns the latest survey. There is none if nothing is stored.
    pub(crate) fn survey(&self) -> Option<Survey> {
        self.state.lock().survey
    }

    /// Returns how much live data the disk can carry. Returns `None` if giving something up would not help: nothing is
    /// stored, or the disk is too full for a copy all the same.
    pub(crate) fn limits(&self) -> Option<DiskLimits> {
        self.state.lock().limits
    }

    /// Returns the size of the live data that the limits apply to.
    pub(crate) fn live(&self) -> Live {
        self.state.lock().settled
    }

    /// Returns how many bytes the live data leave for the journal. If nothing would be gained by its giving way, that is
    /// its present size.
    pub(crate) fn left_for_journal(&self) -> u64 {
        let state = self.state.lock();
        match (state.survey, state.limits) {
            (Some(survey), Some(limits)) => limits.planned.saturating_sub(state.settled.all()) * survey.shares(),
            (Some(survey), None) => survey.journal,
            (None, _) => UNLIMITED,
        }
    }

    /// Returns how much of their allowance the outdated rows or the Raft log take, in percent.
    pub(crate) fn strain(&self, bound: Bound) -> u64 {
        let log_bytes = self.log_bytes.load(Relaxed);
        self.survey().map_or(0, |survey| survey.store_strain(bound).max(survey.log_strain(bound, log_bytes)))
    }

    /// Whether the next entries of the Raft log have to wait, because a copy would otherwise not fit. The wait always
    /// ends: with the running copy, the sending of a replaced snapshot, or the installation of a received one.
    pub(crate) fn is_overrun(&self) -> bool {
        let will_free = || self.is_copying() || self.survey().is_some_and(|survey| survey.unnamed > 0);
        self.is_installing() || (self.strain(Bound::Disk) >= strain::STOP && will_free())
    }

    /// Whether outdated rows would fill the disk if their compaction waited any longer.
    pub(crate) fn is_compaction_urgent(&self) -> bool {
        self.survey().is_some_and(|survey| survey.store_strain(Bound::Disk) >= strain::STOP)
    }

    /// Whether the rows of a received snapshot of `size` bytes fit into the store, if its file leaves `free` bytes. The
    /// previous snapshot and the Raft log make way for them.
    pub(crate) fn can_receive(&self, size: u64, free: u64) -> bool {
        let freed = self.survey().map_or(0, |survey| survey.snapshot) + self.log_bytes.load(Relaxed);
        free >= LEAST_BYTES + on_disk(size).saturating_sub(freed)
    }

    fn is_installing(&self) -> bool {
        Arc::strong_count(&self.installing) > 1
    }

    fn is_copying(&self) -> bool {
        self.turn.try_lock().is_err()
    }

    /// Waits until no other copy is being made.
    pub(crate) async fn turn(&self) -> CopyTurn {
        self.turn.clone().lock_owned().await
    }

    /// Returns the turn, unless another copy is being made or a compaction is next.
    pub(crate) fn try_turn_for_snapshot(&self) -> Option<CopyTurn> {
        (!self.is_compaction_next.load(Relaxed)).then(|| self.try_turn()).flatten()
    }

    /// Notes that a snapshot is being installed until the result is dropped. Old and new rows are both live meanwhile,
    /// so they don't count against the limits, and a compaction would need twice its room.
    pub(crate) fn install(&self, turn: CopyTurn) -> (CopyTurn, Arc<()>) {
        (turn, self.installing.clone())
    }

    pub(super) fn try_turn(&self) -> Option<CopyTurn> {
        self.turn.clone().try_lock_owned().ok()
    }

    /// Counts `file` among the node's own for as long as it is open.
    pub(super) fn watch(&self, file: &Arc<File>) {
        self.open_files.lock().push(Arc::downgrade(file));
    }

    /// Measures the data folder `dir`, and removes kept damaged files if the disk can't carry them. `survey` has what
    /// only the store knows.
    pub(super) fn measure(&self, dir: &Path, mut survey: Survey, wall_now_ms: u64) -> Survey {
        let open = {
            let mut watched = self.open_files.lock();
            watched.retain(|file| file.strong_count() > 0);
            watched.iter().filter_map(Weak::upgrade).collect::<Vec<_>>()
        };
        files::measure(dir, &open, &mut survey);
        let (limits, mut state) = (survey.limits(self.is_copying()), self.state.lock());
        let is_news = limits.is_none() && (state.limits.is_some() || state.survey.is_none());
        state.survey = Some(survey);
        if !self.is_installing() {
            state.settled = survey.live;
        }
        state.note(limits, wall_now_ms);
        let is_crowded = survey.kept > 0 && limits.is_some() && !survey.carries_kept();
        state.crowded_ms = is_crowded.then(|| state.crowded_ms.unwrap_or(wall_now_ms));
        let must_remove = state.crowded_ms.is_some_and(|since_ms| since_ms.abs_diff(wall_now_ms) >= STEADY_MS);
        drop(state);
        if is_news {
            tracing::warn!("{}", with_advice(NO_COMPACTION));
        }
        if must_remove && super::claim::check(dir).is_ok() {
            self.removed_bytes.fetch_add(files::remove_oldest_kept(dir), Relaxed);
        }
        survey
    }
}

impl State {
    /// Time without limits doesn't count towards [`STEADY_MS`], because somebody may just be freeing the disk.
    fn note(&mut self, limits: Option<DiskLimits>, wall_now_ms: u64) {
        let highest = |recent: &VecDeque<(u64, DiskLimits)>| recent.iter().map(|(_, limits)| *limits).max();
        let counted = limits.or(highest(&self.recent)).unwrap_or(DiskLimits { planned: UNLIMITED, most: UNLIMITED });
        self.recent.retain(|(at_ms, _)| at_ms.abs_diff(wall_now_ms) < STEADY_MS);
        self.recent.push_back((wall_now_ms, counted));
        self.limits = limits.and(highest(&self.recent));
    }
}

impl Survey {
    /// Measures the files of the data folder `dir`, without knowing its live data.
    pub(crate) fn of_files(dir: &Path) -> Self {
        let mut survey = Self::default();
        files::measure(dir, &[], &mut survey);
        survey
    }
}

/// Whether a write has failed because the disk is full, or the quota of the file system is used up. sled passes some
/// errors of the system on as text only.
pub(super) fn is_lack_of_space(reason: &str) -> bool {
    let reason = reason.to_lowercase();
    reason.contains("no space left") || reason.contains("quota exceeded")
}

/// Adds the way out to the reason of a failed write, if the disk is full.
pub(crate) fn with_advice(reason: &str) -> String {
    if !is_lack_of_space(reason) {
        return reason.to_owned();
    }
    format!("{reason}; free some space, or stop the node and run `nacre store compact DATA --scratch FOLDER`")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_limits_rise_at_once_and_fall_after_a_while() {
        let mut state = State::default();
        let (late, later) = (2 * STEADY_MS, 3 * STEADY_MS);
        let steps = [(0, Some(5), Some(5)), (1, Some(9), Some(9)), (2, Some(1), Some(9)), (3, None, None)];
        let more = [(late, None, None), (late + 1, Some(2), Some(9)), (later, Some(2), Some(2))];
        for (at_ms, found, in_force) in steps.into_iter().chain(more) {
            state.note(found.map(|bytes| DiskLimits { planned: bytes, most: bytes }), at_ms);
            assert_eq!(state.limits.map(|limits| limits.planned), in_force, "at {at_ms} ms");
        }
    }

    #[test]
    fn only_a_full_disk_gets_the_advice() {
        assert!(with_advice("IO error: No space left on device (os error 28)").contains("--scratch"));
        assert!(with_advice("Disk quota exceeded (os error 122)").contains("--scratch"));
        assert_eq!(with_advice("sync failed"), "sync failed");
    }
}
