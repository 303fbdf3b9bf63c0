//! Ends a session of the console on this node and on its peers.
//!
//! The [ended sessions](crate::auth::logouts) are kept in the file [`LOGOUTS`], as JSON. Members tell each other of them in
//! their [offers], so one that was down learns of them when it starts.

use std::io::{ErrorKind, Write as _};
use std::sync::Arc;

use futures_util::future::join_all;
use parking_lot::Mutex;

use super::offers;
use crate::api::App;
use crate::auth::logouts::Ended;
use crate::auth::token::Claims;
use crate::auth::{Auth, now_s};
use crate::model::Durability;
use crate::os::task::spawn_blocking;
use crate::settings::Config;
use crate::store::datadir::DataDir;
use crate::store::datadir::layout::LOGOUTS;
use crate::wire::json;

/// The file of the ended sessions.
pub(crate) struct File {
    /// It is `None` on a node that stores nothing.
    dir: Option<DataDir>,
    content: Mutex<Ended>,
}

impl File {
    /// Reads the file, and lets `auth` refuse its sessions.
    pub(in crate::api) fn restore(config: &Config, auth: &Auth) -> Self {
        let dir = (config.store.durability != Durability::Off).then(|| DataDir::at(&config.data_dir));
        match dir.as_ref().map(|dir| dir.read(LOGOUTS).and_then(|bytes| Ok(serde_json::from_slice(&bytes)?))) {
            Some(Ok(ended)) => auth.logouts.add(ended, now_s()),
            Some(Err(error)) if error.kind() != ErrorKind::NotFound => {
                tracing::warn!(%error, "{LOGOUTS} can't be read, so ended console sessions count until they expire");
            }
            Some(Err(_)) | None => {}
        }
        Self { dir, content: Mutex::new(auth.logouts.all()) }
    }
}

/// Writes the file if it is outdated.
pub(crate) async fn save(app: &Arc<App>) {
    let app = app.clone();
    let write = move || {
        let mut content = app.logouts.content.lock();
        let ended = app.auth.logouts.all();
        let Some(dir) = app.logouts.dir.as_ref().filter(|_| *content != ended) else { return };
        match dir.replace(LOGOUTS, |file| file.write_all(&json::to_vec(&ended))) {
            Ok(()) => *content = ended,
            Err(error) => {
                tracing::warn!(%error, "{LOGOUTS} can't be written, so a restart may revive a console session")
            }
        }
    };
    drop(spawn_blocking(write).await);
}

/// Ends the session of a valid token. A peer that doesn't answer learns of that with the next offer.
pub(crate) async fn log_out(app: &Arc<App>, Claims { user, expires_s, session, .. }: Claims) {
    let Some(session) = session else { return };
    // Another copy of the cookie may have been renewed just now.
    let until_s = expires_s.max(now_s().saturating_add(app.auth.policy().tokens.ttl_s()));
    app.auth.logouts.add([(user, [(session, until_s)].into())].into(), now_s());
    let peers = app.members.others().into_iter().map(|member| offers::exchange(app.clone(), member));
    tokio::join!(save(app), join_all(peers));
}
