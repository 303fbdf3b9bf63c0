//! Fills the registry from the disk when the node starts. The node serves clients only after that, so its first list is
//! complete. [`restore`] takes five steps:
//!
//! 1. **Replay the log.** A [`Loader`] applies its rows to the empty registry.
//! 2. **Set the clock.** Every new stamp must be later than the stored ones, even if the system clock was set back.
//! 3. **Decide the health** of the ephemeral instances, which the log doesn't have (see [`health`]).
//! 4. **Record damage**, so that later starts still know that something may be missing.
//!    Access that the damage has brought back is withdrawn again (see [`access`]).
//! 5. **Open a new generation** of the log. If that fails, the node serves what it has read, and tries again later.
//!
//! The timers and the journal need every instance, but no first answer needs them. So they get the restored data
//! afterwards, through [`Followers`](super::Followers).
//!
//! # Why doesn't Nacos do this?
//! Nacos treats an ephemeral instance as a copy of what its client knows. A server that restarts loads the lists from a
//! peer, and if no peer has them, the clients register again. That needs no disk and brings no dead instance back. But
//! after a restart of the only server, or of all servers, the lists are incomplete until the last client has returned.
//!
//! nacre closes that gap, and pays twice: each change costs a write, and a stored instance may have died during the
//! downtime. So a restored instance expires after its usual timeout unless its client is heard, and step 3 keeps it from
//! callers at once if it is probably dead.

mod access;
mod forget;
mod health;

use std::sync::Arc;
use std::time::Instant;

use super::time::ClusterTime;
use super::{Options, date_us};
use crate::error::Result;
use crate::model::configuration::{Record, RecordKey};
use crate::model::stored::StoredRow;
use crate::model::{Row, format};
use crate::os::clock::wall_now_ms;
use crate::registry::{Loader, Registry, Rest};
use crate::store::{Decoded, Progress, RestoreReport, Store, StoreError};
pub(super) use access::AccessNotes;
pub(super) use health::HealthNotes;

/// What a start does with the stored ephemeral instances.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Ephemeral {
    Restore,
    Forget,
}

/// What the node has read from the disk.
pub(super) struct Restored {
    pub(super) store: Store,
    pub(super) report: RestoreReport,
    /// Why no generation could be opened.
    pub(super) failure: Option<StoreError>,
    pub(super) time: ClusterTime,
    pub(super) notes: HealthNotes,
    pub(super) access: AccessNotes,
}

/// Opens the store and fills the empty `registry` with its rows. `now_ms` is the time of the `AwakeClock`.
pub(super) fn restore(
    registry: &Registry,
    options: &Options,
    ephemeral: Ephemeral,
    now_ms: u64,
    progress: &dyn Fn(Progress),
) -> Result<Restored> {
    let mut start = Start::replay_log(registry, options, now_ms, progress)?;
    let time = start.set_clock();
    let notes = start.decide_health();
    start.record_damage()?;
    let access = start.keep_access_withdrawn()?;
    let failure = start.open_generation().err();
    if ephemeral == Ephemeral::Forget {
        start.forget_instances(failure.clone())?;
    }
    Ok(Restored { store: start.store, report: start.report, failure, time, notes, access })
}

/// A start whose log has been replayed.
struct Start<'s> {
    registry: &'s Registry,
    options: &'s Options,
    now_ms: u64,
    store: Store,
    report: RestoreReport,
    /// The time of the latest stamp in the log.
    last_us: u64,
}

impl<'s> Start<'s> {
    fn replay_log(
        registry: &'s Registry,
        options: &'s Options,
        now_ms: u64,
        progress: &dyn Fn(Progress),
    ) -> Result<Self> {
        let began = Instant::now();
        let mut last_us = 0;
        let mut loader = Loader::new(registry, now_ms);
        let mut apply = |mut rows: Decoded| last_us = last_us.max(load_rows(&mut loader, rows.drain()));
        let (mut store, mut report) =
            Store::open_borrowing(options.store.clone(), wall_now_ms(), &mut apply, progress)?;
        add_in_halves(loader.into_rest(), registry);
        report.time_ms = began.elapsed().as_millis() as u64;
        store.rest_within(options.max_downtime_ms);
        store.prolong_downtime(true);
        registry.remove_idle();
        report.downtime_ms = report.downtime_ms.map(|ms| store.last_ending().downtime_ms(ms, options.max_downtime_ms));
        report.rows = registry.row_count() as u64;
        report.subscriptions = registry.subscriptions().count() as u64;
        // A damaged store only knows how many rows it should have.
        report.skipped_rows = report.skipped_rows.saturating_sub(report.rows);
        Ok(Self { registry, options, now_ms, store, report, last_us })
    }

    /// Begins with the lead that the stamps had over the system clock. A member keeps it, because its peers have counted
    /// on. A single node only has to pass its own last stamp, so a downtime uses its lead up.
    fn set_clock(&self) -> ClusterTime {
        /// A node that was killed may have run for this many ms after its last sign of life.
        const UNNOTED_MS: u64 = crate::store::MAX_REST_MS + 60_000;
        let downtime_ms = self.report.downtime_ms.filter(|_| !self.registry.is_member()).unwrap_or_default();
        let lead_ms = self.report.ahead_ms.saturating_sub(downtime_ms.saturating_sub(UNNOTED_MS));
        let time = ClusterTime::ahead_by(self.options.node, lead_ms);
        time.see(self.last_us);
        // Lists have carried the times of the last run, and the system clock may have been set back since.
        let alive_ms = self.report.last_alive_ms.unwrap_or_default();
        time.see(alive_ms.saturating_add(self.report.ahead_ms).saturating_mul(1_000));
        self.registry.raise_ref_floor(alive_ms);
        time
    }

    /// Stores the doubt about lost configurations as a row, because the next start finds a sound log.
    fn record_damage(&mut self) -> Result<()> {
        if self.report.damage.is_some() && self.store.level() >= format::CONFIGURATIONS {
            let since_us = date_us().max(self.registry.configurations().latest_us().saturating_add(1));
            let doubt = Row::Configuration(RecordKey::Doubt, Some(Record::Doubt(since_us)));
            self.store.append_later([&doubt])?;
            self.registry.apply(doubt, self.now_ms, false);
        }
        Ok(())
    }

    fn open_generation(&mut self) -> Result<(), StoreError> {
        // The rows are only needed after damage.
        let mut rows = std::iter::once_with(|| self.registry.rows()).flatten();
        self.report.moved_aside = self.store.start_generation(&mut rows)?;
        Ok(())
    }
}

/// Gives stored rows to the `loader`, and returns the time of their latest stamp in µs.
fn load_rows<'t>(loader: &mut Loader<'_>, rows: impl Iterator<Item = StoredRow<'t>>) -> u64 {
    let mut last_us = 0;
    loader.load(rows.map(|mut row| {
        if let StoredRow::Instance(key, instance, _) = &mut row {
            last_us = last_us.max(instance.version.stamp.time_us);
            if key.ephemeral && !instance.healthy && health::is_flag_stale(instance) {
                Arc::make_mut(instance).healthy = true;
            }
        }
        row
    }));
    last_us
}

/// Adds the `rest` to the registry with two threads, because the one that has read the log is done.
fn add_in_halves(mut rest: Rest, registry: &Registry) {
    let mut half = rest.split_off_half();
    std::thread::scope(|scope| {
        let _ = std::thread::Builder::new().name("restore".into()).spawn_scoped(scope, || half.add_to(registry));
        rest.add_to(registry);
    });
    // This only has work to do if the thread could not be started.
    half.add_to(registry);
}

/// Applies stored rows to the registry, and returns the time of their latest stamp in µs.
pub(super) fn apply_rows(registry: &Registry, rows: &[Row], now_ms: u64) -> u64 {
    let mut loader = Loader::new(registry, now_ms);
    let last_us = load_rows(&mut loader, rows.iter().map(StoredRow::from));
    loader.into_rest().add_to(registry);
    last_us
}
