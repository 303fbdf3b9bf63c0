//! Keeps what clients store within the room on the disks (see `store::room`).
//!
//! All members store all data, so the member with the least room decides. A member whose disk is too
//! full for any compaction has no say: nothing that the others give up would help it.

use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use tokio::time::{Instant, sleep};

use super::App;
use crate::cluster::Cluster;
use crate::commit;
pub(crate) use crate::commit::room::Survey;
use crate::commit::room::{Bound, DiskLimits, NO_COMPACTION, Room, strain, with_advice};
use crate::config::OnFailure;
use crate::error::{Error, Result};
use crate::model::MAX_ROW_BYTES;
use crate::model::command::Command;

/// How long a publication waits in all for copies that only keep the folder small.
pub(super) const SHORT_WAIT: Duration = Duration::from_secs(2);
/// How long each of its commands waits for copies that keep the disk from filling.
const LONG_WAIT: Duration = Duration::from_secs(30);
const PAUSE: Duration = Duration::from_millis(10);
/// The pause between the commands of a large publication while a member catches up.
const STRAGGLER_PAUSE: Duration = Duration::from_millis(100);
const MIB: u64 = 1 << 20;

/// Counts what has given way since the start, at the request of this node.
#[derive(Default)]
pub(crate) struct GivenWay {
    pub(crate) history_entries: AtomicU64,
    /// Publications that were refused for lack of room.
    pub(crate) publications: AtomicU64,
    /// Changes of instances and services that were refused for lack of room.
    pub(crate) registrations: AtomicU64,
}

/// The quota for configurations that is in force.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Quota {
    pub(crate) bytes: usize,
    /// The size that configurations may have for a moment, while old texts are being replaced.
    pub(super) peak_bytes: usize,
    /// Whose disk makes the quota smaller than its setting: "this node", or the address of a member.
    pub(crate) limited_by: Option<String>,
}

impl Quota {
    pub(crate) fn new(setting: usize, room: &Room, cluster: Option<&Cluster>) -> Self {
        let Some((limits, whose)) = least_disk(room, cluster, str::to_owned) else {
            return Self { bytes: setting, peak_bytes: usize::MAX, limited_by: None };
        };
        let left = |limit: u64| usize::try_from(limit.saturating_sub(room.live().others)).unwrap_or(usize::MAX);
        let bytes = setting.min(left(limits.planned));
        Self { bytes, peak_bytes: left(limits.most), limited_by: (bytes < setting).then_some(whose) }
    }
}

fn least_disk<T>(room: &Room, cluster: Option<&Cluster>, name: impl Fn(&str) -> T) -> Option<(DiskLimits, T)> {
    let of_peers = cluster.and_then(|cluster| cluster.peers().links.least_disk(&name));
    room.limits()
        .map(|limits| (limits, name("this node")))
        .into_iter()
        .chain(of_peers)
        .min_by_key(|(limits, _)| *limits)
}

impl App {
    pub(crate) fn quota(&self) -> Quota {
        Quota::new(self.state().configurations.settings.quota_bytes, self.commit.room(), self.cluster.as_deref())
    }
}

/// What operators see of the store.
pub(crate) struct StoreView {
    /// Why it takes no writes.
    pub(crate) failure: Option<Arc<str>>,
    pub(crate) rows: usize,
    pub(crate) queued_writes: u64,
    pub(crate) survey: Option<Survey>,
    /// The size of the damaged files that have given way.
    pub(crate) removed_bytes: u64,
}

pub(crate) fn store_view(app: &App) -> StoreView {
    let (status, room) = (app.commit.status(), app.commit.room());
    StoreView {
        failure: status.failure(),
        rows: app.registry.row_count(),
        queued_writes: status.queue_len(),
        survey: room.survey(),
        removed_bytes: room.removed_bytes.load(Relaxed),
    }
}

/// Warns if the disk of the data folder `dir` can't carry the quota.
pub(crate) fn warn_if_small(app: &App, dir: &Path) {
    let (survey, quota) = (Survey::of_files(dir), app.state().configurations.settings.quota_bytes as u64);
    let (has, needs) = (survey.capacity(), survey.capacity_for(quota));
    if has < needs {
        tracing::warn!(
            "the disk has {} MiB for this node, but a quota of {} MiB (nacre.configurations.quota-bytes) needs {} MiB; \
             the node keeps less history, and fewer configurations fit",
            has / MIB,
            quota / MIB,
            needs.div_ceil(MIB)
        );
    }
}

/// Fails if `command` adds so much to instances or services that a compaction might no longer fit. The room between
/// [`DiskLimits::planned`] and [`DiskLimits::most`] is reserved for them, however large the configurations are.
pub(super) fn check_growth(app: &App, command: &Command) -> Result<()> {
    let (room, cluster) = (app.commit.room(), app.cluster.as_deref());
    let live = room.live();
    let is_over = |limits: DiskLimits, bytes: u64| {
        let others = live.others.saturating_add(bytes);
        others > limits.most.saturating_sub(live.texts).max(limits.most - limits.planned.min(limits.most))
    };
    // Only a batch can add much at once. Finding out how much takes as long as the command itself.
    let at_most = match command {
        Command::ChangeMetadata(..) => u64::MAX,
        Command::Exchange { register, .. } => (register.len() * MAX_ROW_BYTES) as u64,
        _ => 0,
    };
    if !least_disk(room, cluster, |_| ()).is_some_and(|(limits, ())| is_over(limits, at_most)) || !refuses(app) {
        return Ok(());
    }
    let bytes = commit::growth(&app.registry, command);
    let full = least_disk(room, cluster, str::to_owned).filter(|(limits, _)| bytes > 0 && is_over(*limits, bytes));
    let Some((limits, whose)) = full else { return Ok(()) };
    app.state().given_way.registrations.fetch_add(1, Relaxed);
    Err(Error::Storage(format!(
        "the disk of {whose} has no space for more than {} bytes of data; remove some, or make the disk larger",
        limits.most
    )))
}

/// Whether changes are refused for lack of room. The operator may prefer to keep them in memory.
fn refuses(app: &App) -> bool {
    app.state().store_settings.on_failure == OnFailure::Refuse
}

/// Lets a member that is catching up gain on a large publication.
pub(super) async fn yield_to_stragglers(app: &App) {
    if app.commit.room().has_straggler.load(Relaxed) {
        sleep(STRAGGLER_PAUSE).await;
    }
}

/// Waits until the copies have caught up, so that the next command of a publication fits. The publication has waited
/// long enough for a small folder at `patient_until`. It `grows` if it adds to the current texts.
pub(super) async fn wait_for_room(app: &App, patient_until: Instant, grows: bool) -> Result<()> {
    let (room, deadline) = (app.commit.room(), Instant::now() + LONG_WAIT);
    let why = loop {
        // After a failure, the committer gives the answer.
        let Some(survey) = room.survey().filter(|_| app.commit.status().failure().is_none()) else { return Ok(()) };
        let bound = if Instant::now() < patient_until { Bound::Data } else { Bound::Disk };
        match room.limits() {
            None if refuses(app) && (grows || survey.is_nearly_full()) => {
                break with_advice(NO_COMPACTION);
            }
            None => return Ok(()),
            Some(_) if room.strain(bound) < strain::WAIT => return Ok(()),
            Some(_) if Instant::now() >= deadline => break "compactions can't keep up, try again later".to_owned(),
            Some(_) => sleep(PAUSE).await,
        }
    };
    app.state().given_way.publications.fetch_add(1, Relaxed);
    Err(Error::Storage(format!("the store takes no publications: {why}")))
}
