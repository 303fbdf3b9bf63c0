//! Gives a new password to a user who can't log in any more, such as the only administrator. This is the command
//! `nacre user passwd`.
//!
//! The command doesn't change the stored data. It writes the hash of the password to a file in the data folder. The
//! node reads the file when it starts or receives SIGHUP, and changes the password in the same way as a request would.
//! So the members of a cluster agree on the new password, and a running node is never in the way.

use std::fs;
use std::io::{self, Write};
use std::os::unix::fs::{MetadataExt, fchown};
use std::path::Path;
use std::time::Duration;

use super::accounts;
use crate::api::App;
use crate::auth::password;
use crate::config::Config;
use crate::error::{Error, Result};
use crate::model::account::{AccountChange, PasswordHash};
use crate::model::command::Command;
use crate::store::replace_file;

/// Name of the file in the data folder that tells the node to change the password of a user. It contains a hash of the
/// new password, a space, and the name of the user.
const FILE: &str = "new-password";
/// A file that is older than this is ignored. While authentication is off, a new password could otherwise wait for
/// months, and then replace a password that was set later.
const VALID_FOR: Duration = Duration::from_hours(24);

/// Gives `user` a new password when the node with this data folder next starts or receives SIGHUP. An empty `password`
/// stands for a random one. Returns the password.
///
/// # Errors
/// [`Error::Setup`] when there is no such data folder or when the file can't be written.
pub fn set_password(data_dir: &Path, user: &str, password: &str) -> Result<String> {
    let password = if password.is_empty() { accounts::random_password()? } else { password.to_owned() };
    let PasswordHash(hash) = password::hash(&password)?;
    let written = fs::metadata(data_dir).and_then(|owner| {
        replace_file(&data_dir.join(FILE), |file| {
            // This command may run as root, and the node as another user. So give the new file to the owner of the data
            // folder. Otherwise the node couldn't read the new password.
            if rustix::process::geteuid().is_root() {
                fchown(&*file, Some(owner.uid()), Some(owner.gid()))?;
            }
            write!(file, "{hash} {user}")
        })
    });
    written.map_err(|error| Error::Setup(format!("{} can't be written: {error}", data_dir.join(FILE).display())))?;
    Ok(password)
}

/// Changes the password of a user, if [`set_password`] has stored a new one in the data folder. While authentication is
/// off, this has to wait. If the change fails because of the disk or the cluster, the file is kept for the next time.
pub(super) async fn apply(config: &Config, app: &App) {
    let path = config.data_dir.join(FILE);
    if !config.auth.enabled || !path.exists() {
        return;
    }
    match read(&path) {
        Ok(Some(change)) => match app.run(Command::Account(change)).await {
            Ok(_) => tracing::info!("the password that nacre user passwd has set is now valid"),
            Err(error @ (Error::Input(_) | Error::Refused(_))) => {
                tracing::error!(%error, "the password that nacre user passwd has set can't be used");
            }
            Err(error) => return tracing::error!(%error, "the password of nacre user passwd can't be stored yet"),
        },
        Ok(None) => tracing::warn!("the password that nacre user passwd has set is too old and is ignored"),
        Err(error) => return tracing::error!(%error, path = %path.display(), "the new password can't be read"),
    }
    if let Err(error) = fs::remove_file(&path) {
        tracing::error!(%error, path = %path.display(), "the file with the new password can't be removed");
    }
}

/// Reads the change of the password from the file. Returns `None` if the file is too old.
fn read(path: &Path) -> io::Result<Option<AccountChange>> {
    let age = fs::metadata(path)?.modified()?.elapsed().unwrap_or_default();
    let text = fs::read_to_string(path)?;
    let parts = text.split_once(' ').filter(|_| age < VALID_FOR);
    Ok(parts.map(|(hash, user)| AccountChange::SetPassword { user: user.into(), hash: PasswordHash(hash.to_owned()) }))
}
