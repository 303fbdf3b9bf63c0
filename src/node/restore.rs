//! Checks the data folder before the node reads it, and restores the subscriptions afterwards.
//! This module also sets the options of the store and the journal, and logs a summary.

use std::sync::Arc;
use std::sync::mpsc::Receiver;
use std::time::Duration;

use crate::api::accounts::lapse;
use crate::commit::feed::Feed;
use crate::commit::{Ephemeral, Started};
use crate::error::{Error, Result};
use crate::journal::{self, Journal};
use crate::model::Durability;
use crate::model::restart::{Restart, RestoredCounts};
use crate::os::clock::wall_now_ms;
use crate::push::Push;
use crate::registry::Registry;
use crate::settings::flags::StartFlags;
use crate::settings::{Config, JournalSettings};
use crate::store::datadir::origin::Origin;
use crate::store::tools::has_raft_log;
use crate::store::{Options, RestoreReport};

/// Gives a process that is ending time to release the data folder. Then fails if the Raft log has a later format level.
/// The store is opened first, and it must stay untouched then.
pub(super) fn check_folder(config: &Config) -> Result<()> {
    if config.store.durability == Durability::Off {
        return Ok(());
    }
    // If the folder stays locked, the store says so when it opens.
    super::listener::until_released(
        "the data folder",
        || crate::store::is_locked(&config.data_dir),
        |is_taken| *is_taken,
    );
    crate::consensus::check_format(&config.data_dir)
}

/// Returns what this start does with the stored ephemeral instances.
pub(super) fn ephemeral(config: &Config, start: &StartFlags) -> Result<Ephemeral> {
    match (start.forget_instances, config.standalone || start.peers_forget_too) {
        (false, _) => Ok(Ephemeral::Restore),
        (true, true) => Ok(Ephemeral::Forget),
        (true, false) => Err(Error::Setup(
            "--forget-instances is only for a single node, because the other members keep the instances; if all members \
             start with it together, add --peers-forget-too"
                .into(),
        )),
    }
}

/// Completes the start after all stored data have been read. Clients that had subscribed to changes are subscribed
/// again, unless the node was down for longer than the configured limit. The function also logs a summary of the
/// restored data. `started_ms` is the start of the process in Unix milliseconds.
pub(super) fn finish(
    config: &Config,
    registry: &Registry,
    push: &Push,
    report: &RestoreReport,
    started_ms: u64,
) -> Restart {
    let subscriptions = registry.subscriptions().all();
    let mut subscribed = 0;
    // A client that has subscribed while no login was needed has shown no right.
    let lacks_rights =
        config.auth.enabled && !lapse::has_guarded_clients(config, !registry.settings().users().is_empty());
    if lacks_rights || report.downtime_ms.is_some_and(|downtime_ms| downtime_ms > config.restore.max_downtime_ms) {
        push.forget(subscriptions);
    } else {
        subscribed = push.restore(subscriptions);
    }
    tracing::info!(
        services = registry.service_count(),
        instances = registry.instance_count(),
        configurations = registry.configurations().counts().values().sum::<usize>(),
        time_ms = report.time_ms,
        downtime_ms = report.downtime_ms,
        downtime_unknown = report.is_downtime_unknown().then_some(true),
        damage = report.damage,
        durability = config.store.durability.as_str(),
        rows = report.rows,
        bytes = report.bytes,
        skipped_rows = report.skipped_rows,
        created = report.created,
        unhealthy_until_beat = report.unhealthy_until_beat,
        stored_subscriptions = report.subscriptions,
        subscriptions = subscribed,
        "restored"
    );
    let restored = RestoredCounts {
        services: registry.service_count() as u64,
        instances: registry.instance_count() as u64,
        ephemeral: registry.services().iter().map(|service| service.ephemeral_count() as u64).sum(),
        subscriptions: subscribed as u64,
    };
    Restart::new(report.clone(), restored, started_ms)
}

/// Notes where the data come from, before anything else can end a start on a new store.
pub(super) fn note_origin(config: &Config, report: &RestoreReport) {
    let Some(dir) = data_dir(config) else { return };
    let is_alone = config.standalone && !has_raft_log(&dir);
    if let Err(error) = Origin::begin(&dir, report, wall_now_ms(), is_alone) {
        tracing::warn!(%error, "the data folder can't note where its data come from");
    }
}

/// Returns the data folder, unless the node stores nothing.
pub(super) fn data_dir(config: &Config) -> Option<std::path::PathBuf> {
    (config.store.durability != Durability::Off).then(|| config.data_dir.clone())
}

/// Starts the journal for the committer that has just `started`, before anything changes the `registry`.
pub(super) fn start_journal(
    config: &Config,
    registry: &Arc<Registry>,
    started: &Started,
    feed: Arc<Feed>,
    contents: Receiver<journal::Contents>,
) -> Result<Journal> {
    let (parts, restored) = ((registry.clone(), started.commit.budget().clone(), feed), &started.restored);
    let JournalSettings { on_disk, retention_days, max_bytes, max_delay_ms, .. } = config.journal;
    let dir = data_dir(config).filter(|_| on_disk);
    Journal::start(
        journal::Options {
            dir,
            retention_ms: retention_days * 86_400_000,
            max_bytes,
            max_delay: Duration::from_millis(max_delay_ms),
        },
        parts,
        restored,
        contents,
        started.commit.last_ending,
    )
}

/// Returns the options of the store as they are configured.
pub(super) fn options(config: &Config) -> Options {
    Options {
        durability: config.store.durability,
        interval_ms: config.store.interval_ms,
        compact_min_bytes: config.store.compact_min_bytes,
        compact_factor: config.store.compact_factor,
        ..Options::new(&config.data_dir)
    }
}
