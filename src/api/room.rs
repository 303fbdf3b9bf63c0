//! Keeps what clients store within the room on the disks (see `store::budget`).
//!
//! A cluster is only short of room if a majority of its members is. Any other member's shortage is its own: it becomes
//! unfit when its disk is full, and the others go on.

mod majority;

use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use tokio::time::{Instant, sleep};

use super::App;
use crate::cluster::links::Link;
use crate::commit;
use crate::error::{Error, Result};
use crate::model::MAX_ROW_BYTES;
use crate::model::OnFailure;
use crate::model::command::Command;
pub(crate) use crate::store::budget::Survey;
use crate::store::budget::{Bound, DiskBudget, Fullness, NO_COMPACTION, strain, with_advice};
use crate::telemetry::slow;
pub(super) use majority::{Disk, Disks};

/// How long a publication waits in all for copies that only keep the folder small.
pub(super) const SHORT_WAIT: Duration = Duration::from_secs(2);
/// How long each of its commands waits for copies that keep the disk from filling.
const LONG_WAIT: Duration = Duration::from_secs(30);
/// A copy that is due begins within this time, unless it can't.
const IDLE_WAIT: Duration = Duration::from_secs(3);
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
    /// Returns what `disks` leave of the `setting` beside so many bytes of other rows.
    pub(super) fn within(setting: usize, disks: &Disks, others: u64) -> Self {
        // While no compaction fits, erasing frees nothing, and growth is refused anyway.
        let (Some(disk), None) = (&disks.limiting, &disks.tight) else {
            return Self { bytes: setting, peak_bytes: usize::MAX, limited_by: None };
        };
        let left = |limit: u64| usize::try_from(limit.saturating_sub(others)).unwrap_or(usize::MAX);
        let bytes = setting.min(left(disk.limits.planned));
        Self { bytes, peak_bytes: left(disk.limits.most), limited_by: (bytes < setting).then(|| disk.whose().into()) }
    }
}

fn own_disk(budget: &DiskBudget) -> Option<Disk> {
    budget.limits().map(|limits| Disk { limits, member: None })
}

fn disks(app: &App) -> Disks {
    app.disks.read().clone().unwrap_or_else(|| Disks::alone(own_disk(app.commit.budget())))
}

/// Works out what the disks of the members allow. Requests read the result, so call this several times a second.
pub(super) fn compare_disks(app: &App) {
    let Some(cluster) = &app.cluster else { return };
    let (links, others, budget) = (&cluster.peers().links, app.members.counted(), app.commit.budget());
    let (mut present, mut able) = (vec![own_disk(budget)], 0);
    for address in others.iter().map(|member| member.address()) {
        let (limits, is_able) = match links.get(&address) {
            Some(Link::Answers(pulse)) => (pulse.disk, !pulse.cannot_store),
            Some(Link::NoPulse) => (None, true),
            _ if links.detour(&address).is_some() => (None, true),
            _ => continue,
        };
        present.push(limits.map(|limits| Disk { limits, member: Some(address.into()) }));
        able += usize::from(is_able);
    }
    budget.is_dispensable.store(refuses(app) && able * 2 > others.len() + 1, Relaxed);
    *app.disks.write() = (!others.is_empty()).then(|| Disks::of_cluster(present, others.len() + 1));
}

/// Returns why this member can't keep up with its peers, if its disk is full.
pub(super) fn lack_of_member(app: &App) -> Option<Arc<str>> {
    let is_full = app.disks.read().is_some() && app.commit.budget().fullness() == Fullness::Full;
    (is_full && refuses(app)).then(|| with_advice(NO_COMPACTION).into())
}

impl App {
    pub(crate) fn quota(&self) -> Quota {
        Quota::within(self.configurations.settings.quota_bytes, &disks(self), self.commit.budget().live().others)
    }
}

/// What operators see of the store.
pub(crate) struct StoreView {
    /// Why it takes no writes.
    pub(crate) failure: Option<Arc<str>>,
    pub(crate) rows: usize,
    pub(crate) queued_writes: u64,
    pub(crate) survey: Option<Survey>,
}

pub(crate) fn store_view(app: &App) -> StoreView {
    let (status, budget) = (app.commit.status(), app.commit.budget());
    StoreView {
        failure: status.failure(),
        rows: app.registry.row_count(),
        queued_writes: status.queue_len(),
        survey: budget.survey(),
    }
}

/// Warns if the disk of the data folder `dir` can't carry the quota.
pub(crate) fn warn_if_small(app: &App, dir: &Path) {
    let (survey, quota) = (Survey::of_files(dir), app.configurations.settings.quota_bytes as u64);
    let (has, needs) = (survey.capacity_of_store(), survey.capacity_for(quota));
    if has < needs {
        tracing::warn!(
            "the disk has {} MiB for this node, but a quota of {} MiB (nacre.configurations.quota-bytes) needs {} MiB; \
             less history and fewer configurations fit on it",
            has / MIB,
            quota / MIB,
            needs.div_ceil(MIB)
        );
    }
}

/// Fails if `command` adds so much to instances or services that a compaction might no longer fit. The room between the
/// planned size and the largest one is reserved for them, however large the configurations are.
pub(super) fn check_growth(app: &App, command: &Command) -> Result<()> {
    let budget = app.commit.budget();
    let (Disks { limiting, tight }, live) = (disks(app), budget.live());
    // Ephemeral instances need no majority. So while none can store, only the disk of this member counts.
    let is_tight = tight.is_some() && budget.fullness() != Fullness::Fits;
    let limiting = if tight.is_some() { own_disk(budget).filter(|_| !is_tight) } else { limiting };
    let is_over = |Disk { limits, .. }: &Disk, bytes: u64| {
        live.others.saturating_add(bytes) > limits.most.saturating_sub(limits.planned.min(live.texts + live.history))
    };
    // Only a batch can add much at once. Finding out how much takes as long as the command itself.
    let at_most = match command {
        Command::ChangeMetadata(..) => u64::MAX,
        Command::Exchange { register, .. } => (register.len() * MAX_ROW_BYTES) as u64,
        _ => 0,
    };
    if !(is_tight || limiting.as_ref().is_some_and(|disk| is_over(disk, at_most))) || !refuses(app) {
        return Ok(());
    }
    // Without any space, the committer gives the answer. Its failure also fails the readiness probe.
    let is_up_to_store =
        app.commit.status().failure().is_some() || budget.survey().is_some_and(|own| own.is_exhausted());
    let why = match (commit::growth(&app.registry, command), limiting) {
        (bytes, _) if bytes == 0 || is_up_to_store => return Ok(()),
        (_, None) => format!("the store takes no new instances or services: {}", with_advice(NO_COMPACTION)),
        (bytes, Some(disk)) if is_over(&disk, bytes) => format!(
            "the disk of {} has no space for more than {} bytes of data; remove some, or make the disk larger",
            disk.whose(),
            disk.limits.most
        ),
        _ => return Ok(()),
    };
    app.given_way.registrations.fetch_add(1, Relaxed);
    Err(Error::Storage(why))
}

/// Whether changes are refused for lack of room. The operator may prefer to keep them in memory.
fn refuses(app: &App) -> bool {
    app.store_settings.on_failure == OnFailure::Refuse
}

/// Lets a member that is catching up gain on a large publication.
pub(super) async fn yield_to_stragglers(app: &App) {
    if app.commit.budget().has_straggler.load(Relaxed) {
        sleep(STRAGGLER_PAUSE).await;
    }
}

/// Fails if no majority has the space for a publication. It `grows` if it adds to the current texts.
fn check_publication(app: &App, grows: bool) -> Result<()> {
    lack_of_space(app, grows).map_or(Ok(()), |why| Err(refusal(app, &why)))
}

/// Returns why [`check_publication`] would fail.
pub(super) fn lack_of_space(app: &App, grows: bool) -> Option<String> {
    let disk = disks(app).tight?;
    if refuses(app) && app.commit.status().failure().is_none() && (grows || disk.limits.fullness == Fullness::Full) {
        return Some(with_advice(&format!("{NO_COMPACTION} on the disk of {}", disk.whose())));
    }
    None
}

/// Waits until the copies have caught up, so that the next command of a publication fits. The publication has waited
/// long enough for a small folder at `patient_until`.
pub(super) async fn wait_for_room(app: &App, patient_until: Instant, grows: bool) -> Result<()> {
    let reason = || "a compaction has to free space on the disk first".to_owned();
    slow::watched(tokio::time::Instant::now(), until_room(app, patient_until, grows), reason).await
}

async fn until_room(app: &App, patient_until: Instant, grows: bool) -> Result<()> {
    let (budget, began) = (app.commit.budget(), Instant::now());
    let mut last_busy = began;
    loop {
        check_publication(app, grows)?;
        let bound = if Instant::now() < patient_until { Bound::Data } else { Bound::Disk };
        let can_copy = budget.fullness() == Fullness::Fits && app.commit.status().failure().is_none();
        if !can_copy || budget.strain(bound) < strain::WAIT {
            return Ok(());
        }
        if budget.will_free() {
            last_busy = Instant::now();
        }
        if last_busy.elapsed() >= IDLE_WAIT || began.elapsed() >= LONG_WAIT {
            return Err(refusal(app, "compactions can't keep up, try again later"));
        }
        sleep(PAUSE).await;
    }
}

fn refusal(app: &App, why: &str) -> Error {
    app.given_way.publications.fetch_add(1, Relaxed);
    Error::Storage(format!("the store takes no publications: {why}"))
}
