//! Removes history that is too old or doesn't fit into the quota, and pieces that a failed publication has left.
//!
//! This node chooses which entries of the history go (see `rules`). That is a part of the command, so members with
//! different settings still remove the same rows. The command's author is the setting, so that every member's journal
//! can name it.

mod ages;
mod rules;
#[cfg(test)]
mod tests;

use std::collections::BTreeSet;
use std::net::Ipv4Addr;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use tokio::time::{Instant, sleep};

use super::shared;
use crate::api::App;
use crate::api::current::is_current;
use crate::commit::date_us;
use crate::error::Result;
use crate::model::command::Command;
use crate::model::configuration::{ConfigurationChange, Signature, TextId};
use crate::os::task::spawn_blocking;
use crate::registry::Registry;
use crate::settings::ConfigurationSettings;
use crate::store::budget::Fullness;
use ages::Ages;
pub(super) use rules::Pruner;
use rules::{Node, Reason};

/// The pause between two checks of the quota, whose setting may be lower on a new leader.
const PAUSE: Duration = Duration::from_secs(1);
/// The time between two looks. Pieces go when they have had no pointer at two looks in a row.
const LOOK_PAUSE: Duration = Duration::from_secs(60);
/// How often a starting member checks whether it has caught up.
const START_PAUSE: Duration = Duration::from_millis(250);
/// The largest number of texts that one command names.
const MAX_UNUSED: usize = 5_000;

impl Node for App {
    fn registry(&self) -> &Arc<Registry> {
        &self.registry
    }

    fn settings(&self) -> &ConfigurationSettings {
        &shared(self).settings
    }

    fn quota_bytes(&self) -> usize {
        self.quota().bytes
    }

    async fn is_current(&self) -> bool {
        is_current(self).await
    }

    async fn erase(&self, change: ConfigurationChange, entries: usize, reason: Reason) -> Result<()> {
        let setting = reason.setting(self.settings());
        let author =
            Signature { time_us: date_us(), user: Some(setting.as_str().into()), address: Ipv4Addr::LOCALHOST.into() };
        self.run_by(Command::Configuration(change), None, Some(author)).await?;
        if reason != Reason::Age {
            self.given_way.history_entries.fetch_add(entries as u64, Relaxed);
        }
        tracing::info!(entries, "history of configurations was erased by {setting}");
        Ok(())
    }
}

/// Looks after the configurations for as long as the node runs. The ages of the history are kept in the folder `dir`.
pub(crate) async fn run(app: Arc<App>, dir: Option<PathBuf>) {
    while app.consensus.as_ref().is_some_and(|group| !group.has_caught_up()) {
        sleep(START_PAUSE).await;
    }
    let (mut suspects, mut ages, began) = (BTreeSet::new(), Ages::new(dir), Instant::now());
    loop {
        let node = app.clone();
        let count = move || {
            let overdue =
                ages.overdue(node.registry.configurations(), || began.elapsed(), node.settings().history_days);
            if node.commit.budget().fullness() == Fullness::Fits {
                ages.store_if_due();
            }
            (ages, overdue)
        };
        let Ok((counted, overdue)) = spawn_blocking(count).await else { return };
        ages = counted;
        let previous = ages.overdue_previous(app.registry.configurations(), app.settings().history_days);
        let erase = async {
            rules::erase(&*app, &overdue, Reason::Age).await?;
            rules::erase_previous(&*app, &previous, Reason::Age).await
        };
        if look(&app, &mut suspects).await
            && let Err(error) = erase.await
        {
            tracing::warn!(%error, "old history of configurations can't be removed now");
        }
        let looked = Instant::now();
        while looked.elapsed() < LOOK_PAUSE {
            sleep(PAUSE).await;
            // The pieces of a large publication count before it is decided, and a refused one must cost no history.
            if leads(&app)
                && let Ok(_turn) = shared(&app).storing.try_lock()
            {
                make_room(&app, 0).await;
            }
        }
    }
}

fn leads(app: &App) -> bool {
    app.consensus.as_ref().is_none_or(|group| group.state().is_some_and(|state| state.is_leader))
}

/// Removes unused pieces, and returns whether this node is the one that prunes. `suspects` are the texts that had no
/// pointer at the previous look.
async fn look(app: &App, suspects: &mut BTreeSet<TextId>) -> bool {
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
        return false;
    }
    forget(app, twice).await;
    true
}

/// Removes history if the quota is exceeded after a publication of `added` bytes. After a failure, a later call does that.
pub(in crate::api) async fn make_room(app: &App, added: usize) {
    if let Err(error) = shared(app).pruner.make_room(app, added).await {
        tracing::debug!(%error, "the history exceeds the quota for now");
    }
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
