//! Gives a running node other keys for secrets.
//!
//! A reload reads all keys again. A node without any also looks for its file whenever it has to encrypt a secret. It
//! never makes a key by itself, because a container may lose that file. A key that leaves the settings still decrypts until
//! the node ends. So a lost or mistyped file takes no secret from applications, and a reseal can rescue them all.

use std::sync::Arc;

use super::keys::Keys;
use super::table;
use crate::api::App;
use crate::error::{Error, Result};
use crate::model::configuration::value::KeyId;
use crate::registry::Change;
use crate::settings::Config;

/// Uses the keys of a configuration that has been read again.
pub(crate) fn follow(app: &App, config: &Config) {
    let mut file = app.values.key_file.lock();
    file.clone_from(&config.key_file);
    install(app, &config.secret_keys.0);
}

/// Returns the id of the key that encrypts.
pub(super) fn first_id(app: &App) -> Result<KeyId> {
    let file = app.values.key_file.lock();
    let first = || app.values.keys().ids().next();
    let path = std::path::absolute(&file.path).unwrap_or_else(|_| file.path.clone());
    let mut warnings = Vec::new();
    if first().is_none() {
        let unusable =
            |allowed| Error::Input(format!("the key for secrets needs {allowed}, unlike {}", path.display()));
        install(app, &file.read(&mut warnings).map_err(unusable)?);
        warnings.iter().for_each(|warning| tracing::warn!("{warning}"));
    }
    first().ok_or_else(|| {
        Error::Input(format!(
            "this node can read no key for secrets in {}; run `nacre values key` in its home directory, or start it with \
             NACRE_SECRETS_KEY",
            path.display()
        ))
    })
}

/// Fails if the key file has changed since it was read. A reseal would then use the key that is about to be removed.
pub(super) fn require_reloaded(app: &App) -> Result<()> {
    let file = app.values.key_file.lock();
    let in_file = Keys::new(&file.read(&mut Vec::new()).unwrap_or_default());
    if app.values.key_ids().ends_with(&Vec::from_iter(in_file.ids())) {
        return Ok(());
    }
    Err(Error::Input(format!("the keys in {} have changed; reload the node first", file.path.display())))
}

/// Replaces the keys, and wakes the listeners of the texts that can be filled now.
fn install(app: &App, configured: &[Vec<u8>]) {
    let keys = Arc::new(app.values.keys().followed_by(configured));
    if keys.ids().eq(app.values.keys().ids()) {
        return;
    }
    let filled = table(app).fill_with(keys.clone());
    *app.values.keys.lock() = keys;
    app.push.note(&[Change::Filled(filled)]);
    tracing::info!(keys = configured.len(), "the keys for secrets have changed");
}
