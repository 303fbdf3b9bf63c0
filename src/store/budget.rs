//! The disk budget keeps the space free that the next compaction needs.
//!
//! A node rewrites its data from time to time: a compaction copies the live rows of the store, and a member copies its
//! agreed rows into a snapshot. Each *copy* needs free space before it frees any. [`DiskBudget`] is what the store,
//! Raft and the use cases know of that space. The committer measures the data folder in a [`Survey`], and all others
//! read it.
//!
//! Outdated rows and Raft log entries have an allowance. A copy begins when half of it is used, and publications wait
//! while the copies are behind. All else is a limit for growth, see [`DiskLimits`]. Nothing is removed for lack of space,
//! because other programs change the free space.
//!
//! Only one copy is made at a time, so all use the same free space. A snapshot that arrives from the leader is one too.

pub(super) mod estimate;
mod files;
mod survey;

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
pub(crate) use survey::{Bound, DiskLimits, Fullness, Live, Survey, strain};

/// This many bytes stand for "no limit". Sums and percentages of them still fit into 64 bits.
const UNLIMITED: u64 = 1 << 50;

pub(crate) const NO_COMPACTION: &str = "there is no space left for a compaction";

/// The right to make a copy.
pub(crate) type CopyTurn = OwnedMutexGuard<()>;

/// The space on the disk of one data folder, and who may use it. Without a survey, nothing is limited.
#[derive(Debug, Default)]
pub(crate) struct DiskBudget {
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
    /// Whether a majority can store without this member.
    pub(crate) is_dispensable: AtomicBool,
}

#[derive(Debug, Default)]
struct State {
    survey: Option<Survey>,
    limits: Option<DiskLimits>,
    /// The size of the live data when no snapshot was last being installed.
    settled: Live,
}

impl DiskBudget {
    /// Returns the budget of a store on disk, whose first survey will show whether a compaction is due.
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

    /// Returns how much live data the disk can carry. There are no limits if nothing is stored.
    pub(crate) fn limits(&self) -> Option<DiskLimits> {
        self.state.lock().limits
    }

    /// Returns the size of the live data that the limits apply to.
    pub(crate) fn live(&self) -> Live {
        self.state.lock().settled
    }

    pub(crate) fn fullness(&self) -> Fullness {
        self.limits().map(|limits| limits.fullness).unwrap_or_default()
    }

    /// Whether this member takes no entries of the Raft log, because they would fill its disk and the others can go on.
    pub(crate) fn sits_out(&self) -> bool {
        self.is_dispensable.load(Relaxed) && self.fullness() == Fullness::Full
    }

    /// Returns the size in bytes up to which the journal may grow.
    pub(crate) fn left_for_journal(&self) -> u64 {
        let left = self.survey().map_or(UNLIMITED, |survey| survey.left_for_journal(self.live().all()));
        if self.fullness() == Fullness::Fits { left } else { 0 }
    }

    /// Returns how much of their allowance the outdated rows or the Raft log take, in percent.
    pub(crate) fn strain(&self, bound: Bound) -> u64 {
        let log_bytes = self.log_bytes.load(Relaxed);
        self.survey().map_or(0, |survey| survey.store_strain(bound).max(survey.log_strain(bound, log_bytes)))
    }

    /// Whether the next entries of the Raft log have to wait, because a copy would otherwise not fit. The wait always
    /// ends: with the running copy, the sending of a replaced snapshot, or the installation of a received one.
    pub(crate) fn is_overrun(&self) -> bool {
        self.is_installing() || (self.strain(Bound::Disk) >= strain::STOP && self.will_free())
    }

    /// Whether something is under way that frees space at its end.
    pub(crate) fn will_free(&self) -> bool {
        self.is_copying() || self.survey().is_some_and(|survey| survey.unnamed > 0)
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
    /// so they don't count against the limits, and a compaction would need twice its space.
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

    /// Measures the data folder `dir`. `survey` has what only the store knows.
    pub(super) fn measure(&self, dir: &Path, mut survey: Survey) -> Survey {
        let open = {
            let mut watched = self.open_files.lock();
            watched.retain(|file| file.strong_count() > 0);
            watched.iter().filter_map(Weak::upgrade).collect::<Vec<_>>()
        };
        files::measure(dir, &open, &mut survey);
        let (mut limits, has_fitted) = (survey.limits(), self.fullness() == Fullness::Fits);
        if has_fitted && self.is_copying() {
            // The running copy takes the space that the next one will have.
            limits.fullness = Fullness::Fits;
        }
        if has_fitted && limits.fullness != Fullness::Fits {
            tracing::warn!("{}", with_advice(NO_COMPACTION));
        }
        let mut state = self.state.lock();
        (state.survey, state.limits) = (Some(survey), Some(limits));
        if !self.is_installing() {
            state.settled = survey.live;
        }
        survey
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

/// Appends to `reason` what an operator can do about a full disk.
pub(crate) fn with_advice(reason: &str) -> String {
    format!(
        "{reason}; free some space, make the disk larger, or stop the node and run `nacre store compact DATA --scratch FOLDER`"
    )
}
