//! Removes history that is too old or doesn't fit into the quota, and pieces that a failed publication has left.
//!
//! This node chooses which entries of the history go. That is a part of the command, so members with different
//! settings or clocks still remove the same rows.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use tokio::time::sleep;

use super::shared;
use crate::api::App;
use crate::api::current::is_current;
use crate::error::{Error, Result};
use crate::model::command::Command;
use crate::model::configuration::{ConfigurationChange, TextId};
use crate::model::format;

/// The pause between two checks of the quota, which falls when the room on a disk does.
const PAUSE: Duration = Duration::from_secs(1);
/// The number of these checks between two looks. Pieces go when they have had no pointer at two looks in a row.
const CHECKS: usize = 60;
/// The largest number of entries of the history that one command names.
const MAX_TRIMMED: usize = 1_000;
/// How often a starting member checks whether it has caught up.
const START_PAUSE: Duration = Duration::from_millis(250);
/// When the quota is reached, history goes until the quota divided by this number is free.
const SHARE_TO_FREE: usize = 10;
/// The largest number of texts that one command names.
const MAX_UNUSED: usize = 5_000;
const DAY_US: u64 = 86_400_000_000;

/// Looks after the configurations for as long as the node runs.
pub(crate) async fn run(app: Arc<App>) {
    while app.consensus.as_ref().is_some_and(|group| !group.has_caught_up()) {
        sleep(START_PAUSE).await;
    }
    let mut suspects = BTreeSet::new();
    loop {
        if let Err(error) = look(&app, &mut suspects).await {
            tracing::warn!(%error, "old history of configurations can't be removed now");
        }
        for _ in 0..CHECKS {
            sleep(PAUSE).await;
            // The pieces of a large publication count before it is decided, and a refused one must cost no history.
            if leads(&app)
                && let Ok(_turn) = shared(&app).storing.try_lock()
            {
                make_room(&app).await;
            }
        }
    }
}

fn leads(app: &App) -> bool {
    app.consensus.as_ref().is_none_or(|group| group.state().is_some_and(|state| state.is_leader))
}

/// Whether the configurations take more than `limit` bytes, and there is history to remove.
fn is_above(app: &App, limit: usize) -> bool {
    let usage = app.registry.configurations().usage();
    usage.bytes > limit && usage.revisions > 0
}

/// `suspects` are the texts that had no pointer at the previous look.
async fn look(app: &App, suspects: &mut BTreeSet<TextId>) -> Result<()> {
    let table = app.registry.configurations();
    if table.doubt_us().is_some() {
        tracing::warn!(
            "a store was damaged, so missing configurations are answered with \"unavailable\"; restore a backup, or \
             publish them again and end the doubt in the console or with DELETE /v1/cs/doubt"
        );
    }
    let unused: BTreeSet<TextId> = table.unused_texts().into_iter().collect();
    let twice: BTreeSet<TextId> = unused.intersection(suspects).copied().collect();
    *suspects = unused;
    if !leads(app) || !table.is_used() || !is_current(app).await {
        return Ok(());
    }
    forget(app, twice).await;
    let kept_us = shared(app).settings.history_days * DAY_US;
    up_to(app, app.commit.time().stamp().time_us.saturating_sub(kept_us)).await
}

/// Removes history if the quota is exceeded. After a failure, a later check does that.
pub(super) async fn make_room(app: &App) {
    if let Err(error) = trim(app).await {
        tracing::debug!(%error, "the history exceeds the quota for now");
    }
}

async fn trim(app: &App) -> Result<()> {
    let (table, quota) = (app.registry.configurations(), app.quota().bytes);
    if !is_above(app, quota) {
        return Ok(());
    }
    let _turn = shared(app).pruning.lock().await;
    let (goal, mut limit) = (quota - quota / SHARE_TO_FREE, quota);
    // Another publisher may have made room meanwhile. A member that is behind may count history that is gone already.
    while is_above(app, limit) && is_current(app).await && is_above(app, limit) {
        let (bytes, before) = (table.usage().bytes.saturating_sub(goal), table.usage().revisions);
        let removed = if app.members.require_level(format::TRIM).is_ok() {
            where_most_is(app, bytes).await?
        } else {
            up_to(app, table.number_to_free(bytes).unwrap_or_default()).await?;
            before.saturating_sub(table.usage().revisions)
        };
        if removed == 0 {
            break;
        }
        app.state().given_way.history_entries.fetch_add(removed as u64, Relaxed);
        tracing::info!(entries = removed, quota, "history of configurations has given way to the quota");
        limit = goal + quota / SHARE_TO_FREE / 2;
    }
    Ok(())
}

/// Frees about `bytes` where there is most history. Returns the number of entries that this node has seen go.
async fn where_most_is(app: &App, bytes: usize) -> Result<usize> {
    let registry = app.registry.clone();
    let chosen = tokio::task::spawn_blocking(move || registry.configurations().to_trim(bytes)).await;
    let chosen = chosen.map_err(|_| Error::Unavailable("the node is stopping".into()))?;
    for entries in chosen.chunks(MAX_TRIMMED) {
        app.run(Command::Configuration(ConfigurationChange::Trim(entries.to_vec()))).await?;
    }
    Ok(chosen.iter().filter(|(key, number)| app.registry.configurations().revision(key, *number).is_none()).count())
}

/// Removes all entries of the history up to this number. It gives up if this node doesn't see them go, which happens
/// while its disk hangs.
async fn up_to(app: &App, number: u64) -> Result<()> {
    let table = app.registry.configurations();
    while let Some(oldest) = table.oldest_number().filter(|oldest| *oldest <= number) {
        let before = table.usage().revisions;
        app.run(Command::Configuration(ConfigurationChange::Prune { up_to: number, unused: Vec::new() })).await?;
        if table.oldest_number() == Some(oldest) && table.usage().revisions >= before {
            break;
        }
    }
    Ok(())
}

/// Removes those of these texts that nothing points at. After a failure, a later look does that.
pub(super) async fn forget(app: &App, texts: BTreeSet<TextId>) {
    if texts.is_empty() {
        return;
    }
    let unused = texts.into_iter().take(MAX_UNUSED).collect();
    if let Err(error) = app.run(Command::Configuration(ConfigurationChange::Prune { up_to: 0, unused })).await {
        tracing::debug!(%error, "unused pieces of texts can't be removed now");
    }
}
