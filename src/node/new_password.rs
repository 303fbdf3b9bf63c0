//! Gives a new password to a user who can't log in any more, such as the only administrator. This is the command
//! `nacre user passwd`.
//!
//! The command doesn't change the stored data. It writes the hash of the password to a new file in the data folder.
//! The node reads them when it starts or receives SIGHUP, and changes the password in the same way as a request would.
//! So the members of a cluster agree on the new password, and a running node is never in the way.

use std::fs;
use std::io::{self, Write};
use std::path::Path;
use std::time::Duration;

use super::accounts;
use crate::api::App;
use crate::api::accounts::outsiders;
use crate::auth::{filler, password};
use crate::error::{Error, Result};
use crate::model::account::{ADMIN_USER, AccountChange, PasswordHash};
use crate::model::command::Command;
use crate::os::clock::wall_now;
use crate::os::rights::{Account, runs_as_root};
use crate::settings::Parsed;
use crate::settings::{Config, Durability};
use crate::store::datadir::DataDir;
use crate::store::datadir::layout::NEW_PASSWORD;
use crate::store::tools;

/// A file that is older than this is ignored. While authentication is off, a new password could otherwise wait for
/// months, and then replace a password that was set later.
const VALID_FOR: Duration = Duration::from_hours(24);

/// Fails unless the node with this configuration has the user. The first administrator always counts, because a start
/// with logins creates this user. So does every user of a node that stores nothing.
///
/// # Errors
/// [`Error::Input`] for an unknown user, and [`Error::Setup`] when the store can't be read.
pub fn check_user(config: &Config, user: &str) -> Result<()> {
    if user == ADMIN_USER || config.store.durability == Durability::Off || tools::has_user(&config.data_dir, user)? {
        return Ok(());
    }
    Err(Error::Input(format!("there is no user {user} in {}", config.data_dir.display())))
}

/// Gives `user` a new password when the node with this data folder next starts or receives SIGHUP. An empty `password`
/// stands for a random one. Returns the password.
///
/// # Errors
/// [`Error::Setup`] when there is no such data folder or when the file can't be written, and [`Error::Input`] for the
/// filler password of an LDAP user.
pub fn set_password(data_dir: &Path, user: &str, password: &str) -> Result<String> {
    filler::check_new_password(user, password)?;
    let password = if password.is_empty() { accounts::random_password()? } else { password.to_owned() };
    let PasswordHash(hash) = password::hash(&password)?;
    let name = NEW_PASSWORD.with(format!("-{:020}-{}", wall_now().as_nanos(), std::process::id()));
    let path = data_dir.join(&name);
    let written = fs::metadata(data_dir).and_then(|folder| {
        DataDir::at(data_dir).replace(&name, |file| {
            // This command may run as root, and the node as another user. So give the new file to the owner of the data
            // folder. Otherwise the node couldn't read the new password.
            if let Some(owner) = Account::of_file(&folder).filter(|_| runs_as_root()) {
                owner.take_file(file)?;
            }
            write!(file, "{hash} {user}")
        })
    });
    written.map_err(|error| Error::Setup(format!("{} can't be written: {error}", path.display())))?;
    Ok(password)
}

/// Sets the passwords that [`set_password`] has left in the data folder, the oldest first. While authentication is off,
/// this has to wait. If a change fails because of the disk or the cluster, the rest is kept for the next time.
pub(super) async fn apply(config: &Parsed, app: &App) {
    if !config.has_logins() {
        return;
    }
    let dir = DataDir::at(&config.data_dir);
    // A file with an extension is still being written.
    for name in dir.find(NEW_PASSWORD).into_iter().filter(|name| name.as_ref().extension().is_none()) {
        let path = match dir.checked_path(&name) {
            Ok(path) => path,
            Err(error) => return tracing::error!(%error, "the password of nacre user passwd can't be stored yet"),
        };
        match read(&path) {
            Ok(Some(AccountChange::SetPassword { user, .. }))
                if let Err(error) = outsiders::check_new_password(app, &user, None) =>
            {
                tracing::error!(%error, "the password that nacre user passwd has set can't be used");
            }
            Ok(Some(change)) => match app.run(Command::Account(change)).await {
                Ok(_) => tracing::info!("the password that nacre user passwd has set is now valid"),
                Err(error) if error.is_refusal() => {
                    tracing::error!(%error, "the password that nacre user passwd has set can't be used");
                }
                Err(error) => return tracing::error!(%error, "the password of nacre user passwd can't be stored yet"),
            },
            Ok(None) => tracing::warn!("the password that nacre user passwd has set is too old and is ignored"),
            Err(error) => {
                tracing::error!(%error, path = %path.display(), "the new password can't be read");
                continue;
            }
        }
        if let Err(error) = dir.remove(&name) {
            tracing::error!(%error, path = %path.display(), "the file with the new password can't be removed");
        }
    }
}

/// Reads a file, which has the hash of a password, a space and the user. Returns `None` if the file is too old.
fn read(path: &Path) -> io::Result<Option<AccountChange>> {
    let age = fs::metadata(path)?.modified()?.elapsed().unwrap_or_default();
    let text = fs::read_to_string(path)?;
    let parts = text.split_once(' ').filter(|_| age < VALID_FOR);
    Ok(parts.map(|(hash, user)| AccountChange::SetPassword { user: user.into(), hash: PasswordHash(hash.to_owned()) }))
}
