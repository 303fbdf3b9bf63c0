//! The use case that hands out a backup, and the state of the timer that writes them.

use std::io;
use std::path::PathBuf;
use std::sync::{Arc, OnceLock};

use tokio::sync::Semaphore;

use super::App;
use super::admit::Admitted;
use super::current::Standing;
use crate::backup::{self, name_of_download};
pub(crate) use crate::backup::{OtherSeries, Timer};
use crate::commit::date_ms;
use crate::consensus::Consensus;
use crate::error::{Error, Result};
use crate::model::restart::{Restoration, RestoreAction};

/// Each running download keeps a list of all rows, and the texts that have been replaced since it began.
const MAX_DOWNLOADS: usize = 4;

/// What a node knows about backups.
pub(crate) struct Backups {
    /// This stays empty without `nacre.backup.dir`.
    pub(crate) timer: OnceLock<Arc<Timer>>,
    data_dir: PathBuf,
    downloads: Arc<Semaphore>,
}

impl Backups {
    pub(super) fn new(data_dir: PathBuf) -> Self {
        Self { timer: OnceLock::new(), data_dir, downloads: Arc::new(Semaphore::new(MAX_DOWNLOADS)) }
    }
}

/// A file whose content is made while it is sent.
pub(crate) struct Download {
    pub(crate) name: String,
    pub(crate) bytes: u64,
    pub(crate) chunks: Box<dyn Iterator<Item = io::Result<Vec<u8>>> + Send>,
}

pub(crate) fn timer(app: &App) -> Option<&Timer> {
    app.backups.timer.get().map(|timer| &**timer)
}

/// Returns the last use of a backup in the data folder.
pub(crate) fn last_restore(app: &App) -> Option<Restoration> {
    let mut last = app.console.restart.report.restoration.clone()?;
    let has_joined = app.consensus.as_ref().is_some_and(Consensus::has_replaced_rows);
    last.replaced |= has_joined && last.action == RestoreAction::Restored;
    Some(last)
}

/// Whether a backup would have hashes of passwords, although no caller can prove to be an admin.
pub(crate) fn needs_logins(app: &App) -> bool {
    !app.auth.has_logins() && !app.registry.settings().users().is_empty()
}

/// Returns a backup of this moment for a caller who may read the accounts. This blocks.
pub(crate) fn download(app: &App, admitted: &Admitted) -> Result<Download> {
    let backups = &app.backups;
    if admitted.standing() == Standing::Behind {
        return Err(Standing::Behind.refusal());
    }
    if needs_logins(app) {
        return Err(Error::Denied(
            "a backup has the hashes of passwords, but logins are off: switch them on, or use `nacre store export`"
                .into(),
        ));
    }
    let turn = backups.downloads.clone().try_acquire_owned();
    let turn =
        turn.map_err(|_| Error::Limit(format!("{MAX_DOWNLOADS} backups are being downloaded, try again later")))?;
    // With the key, an unknown caller could forge tokens as soon as logins are on.
    let is_known = admitted.user().is_some() || admitted.is_member();
    let export = backup::take(&app.commit, app.has_group(), is_known.then_some(&backups.data_dir))?;
    let bytes = export.size().map_err(|error| Error::Storage(error.to_string()))?;
    tracing::info!(user = admitted.user().map(|user| &**user), bytes, "a backup is being downloaded");
    let chunks = export.into_chunks().inspect(move |_| {
        let _turn = &turn;
    });
    Ok(Download { name: name_of_download(date_ms()), bytes, chunks: Box::new(chunks) })
}
