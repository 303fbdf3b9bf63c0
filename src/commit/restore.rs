//! Fills the registry with the data on disk when the node starts. The node serves clients only after that.

mod forget;
mod health;

use super::time::ClusterTime;
use super::{Options, date_us};
use crate::error::{Error, Result};
use crate::model::configuration::{Record, RecordKey};
use crate::model::{Row, format};
use crate::os::clock::wall_now_ms;
use crate::registry::Registry;
use crate::store::{Progress, RestoreReport, Store, StoreError};
pub(super) use health::{Assumed, Presumptions, Unhealthy, begin};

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
    /// The reason why writing to the store fails, or `None` if writing works. The node starts in any case, with the
    /// data that it has read.
    pub(super) failure: Option<StoreError>,
    pub(super) time: ClusterTime,
    pub(super) presumptions: Presumptions,
}

/// Opens the store on disk and fills the empty `registry` with its rows. `now_ms` is the current time of the
/// `AwakeClock`, the clock for heartbeats.
pub(super) fn restore(
    registry: &Registry,
    options: &Options,
    ephemeral: Ephemeral,
    now_ms: u64,
    progress: &dyn Fn(Progress),
) -> Result<Restored> {
    let mut last_us = 0;
    let mut apply = |rows: Vec<Row>| {
        rows.into_iter().for_each(|row| last_us = last_us.max(apply(registry, row, now_ms)));
    };
    let (mut store, mut report) = Store::open(options.store.clone(), wall_now_ms(), &mut apply, progress)?;
    store.rest_within(options.max_downtime_ms);
    store.prolong_downtime(true);
    report.downtime_ms = report.downtime_ms.map(|ms| store.last_ending().downtime_ms(ms, options.max_downtime_ms));
    let time = ClusterTime::ahead_by(options.node, lead_ms(registry, &report));
    time.see(last_us);
    // Lists have carried the times of the last run, and the system clock may have been set back since.
    time.see(report.last_alive_ms.unwrap_or_default().saturating_add(report.ahead_ms).saturating_mul(1_000));
    registry.remove_idle();
    registry.raise_ref_floor(report.last_alive_ms.unwrap_or_default());
    let was_long = report.downtime_ms.is_some_and(|downtime_ms| downtime_ms > options.max_downtime_ms);
    let noted = Unhealthy::take(registry, &options.store, report.last_alive_ms);
    let mut presumptions = Presumptions::read(registry, &options.store, &mut store);
    let dead = begin(registry, now_ms, |service, slot| {
        let assumed = if was_long || presumptions.has(service, slot) { Assumed::Dead } else { noted.of(service, slot) };
        presumptions.is_behind |= assumed == Assumed::Dead;
        assumed
    });
    report.unhealthy_until_beat = if was_long { dead } else { 0 };
    // Save before the store records that the node is alive. After that, a further start would see a short downtime.
    presumptions.save(registry, &mut store);
    report.rows = registry.row_count() as u64;
    report.subscriptions = registry.subscriptions().count() as u64;
    // Up to here, `skipped_rows` is the number of rows that should be in the store. Subtract the rows that were read,
    // so that the number of missing rows remains.
    report.skipped_rows = report.skipped_rows.saturating_sub(report.rows);
    if report.damage.is_some() && store.level() >= format::CONFIGURATIONS {
        // The next start finds a sound store, so the doubt has to be one of its rows.
        let since_us = date_us().max(registry.configurations().latest_us().saturating_add(1));
        let doubt = Row::Configuration(RecordKey::Doubt, Some(Record::Doubt(since_us)));
        store.append_later([&doubt])?;
        registry.apply(doubt, now_ms, false);
    }
    let failure = match store.try_start_generation(&mut registry.rows()) {
        Ok(moved_aside) => {
            report.moved_aside = moved_aside;
            None
        }
        Err(error) => Some(error),
    };
    if ephemeral == Ephemeral::Forget {
        forget::run(registry, &mut store, &mut report, now_ms).map_err(|error| {
            Error::Setup(format!("--forget-instances: {}", failure.clone().unwrap_or(error.into())))
        })?;
    }
    Ok(Restored { store, report, failure, time, presumptions })
}

/// Returns how far the stamps begin ahead of the system clock. A member's peers have counted on meanwhile. A single node
/// only has to pass its own last stamp, so a downtime uses its lead up.
fn lead_ms(registry: &Registry, report: &RestoreReport) -> u64 {
    /// A node that was killed may have run for this many ms after its last sign of life.
    const UNNOTED_MS: u64 = crate::store::MAX_REST_MS + 60_000;
    let downtime_ms = report.downtime_ms.filter(|_| !registry.is_member()).unwrap_or_default();
    report.ahead_ms.saturating_sub(downtime_ms.saturating_sub(UNNOTED_MS))
}

/// Applies a row from the disk to the registry. For an ephemeral instance, returns the time of its latest change in µs,
/// on the clock that all nodes of the cluster share. For other rows, returns 0.
pub(super) fn apply(registry: &Registry, row: Row, now_ms: u64) -> u64 {
    let (mut beat_ms, mut time_us) = (0, 0);
    if let Row::Instance(_, Some(instance)) = &row {
        time_us = instance.version.stamp.time_us;
        // For a removed or expired instance, `beat_ms` is the time of its removal. The node forgets the instance some
        // time after that. The real time of the removal isn't stored, so use the current time.
        beat_ms = if instance.is_listed() { 0 } else { now_ms };
    }
    registry.apply(row, beat_ms, false);
    time_us
}
