//! Gives a new password to a user who can't log in any more, such as the only administrator. This is the command
//! `nacre user passwd`.
//!
//! The command doesn't change the stored data. It writes the hash of the password to a new file in the data folder.
//! The node reads them when it starts or receives SIGHUP, and changes the password in the same way as a request would.
//! So the members of a cluster agree on the new password, and a running node is never in the way.
//!
//! The same password must end no token, but the node can't compare two hashes. So the command compares the password with
//! each hash that the user may have by then, and puts a *mark* of those that fit into the file's name. If the user has
//! such a hash, the node keeps it. The hash in the file always has a new salt, so it brings no ended token back. Releases up
//! to 0.6.0 ignore the marks, which is why they are not in the content.

use std::fs;
use std::io::{self, Write};
use std::path::Path;
use std::time::Duration;

use super::accounts;
use crate::api::App;
use crate::api::accounts::outsiders;
use crate::api::current::{self, Standing};
use crate::auth::{digest, filler, password};
use crate::error::{Error, Result};
use crate::model::Durability;
use crate::model::account::{ADMIN_USER, AccountChange, PasswordHash};
use crate::model::command::Command;
use crate::os::clock::wall_now;
use crate::os::rights::{Account, runs_as_root};
use crate::registry::Settings;
use crate::settings::Config;
use crate::store::datadir::DataDir;
use crate::store::datadir::layout::{NEW_PASSWORD, Name};
use crate::store::tools;

/// A file that is older than this is ignored. While authentication is off, a new password could otherwise wait for
/// months, and then replace a password that was set later.
const VALID_FOR: Duration = Duration::from_hours(24);
/// A mark has this many characters of a digest, which are 72 bits.
const MARK_CHARS: usize = 12;

/// Fails unless the node with this configuration has the user. The first administrator always counts, because a start
/// with logins creates this user. So does every user of a node that stores nothing.
///
/// # Errors
/// [`Error::Input`] for an unknown user, and [`Error::Setup`] when the store can't be read.
pub(crate) fn check_user(config: &Config, user: &str) -> Result<()> {
    if user == ADMIN_USER || config.store.durability == Durability::Off || tools::has_user(&config.data_dir, user)? {
        return Ok(());
    }
    Err(Error::Input(format!("there is no user {user} in {}", config.data_dir.display())))
}

/// A password that waits for its node.
pub(crate) struct Waiting {
    pub(crate) password: String,
    /// Whether it is known to be the one that the user had.
    pub(crate) is_same: bool,
}

/// Gives `user` a new password when the node with this data folder next starts or receives SIGHUP. An empty `password`
/// stands for a random one. Returns the password. The node may have a secret `token_key` in its settings.
///
/// # Errors
/// [`Error::Setup`] when there is no such data folder or when the file can't be written, and [`Error::Input`] for the
/// filler password of an LDAP user.
pub(crate) fn leave_password(data_dir: &Path, user: &str, password: &str, token_key: Option<&[u8]>) -> Result<Waiting> {
    filler::check_new_password(user, password)?;
    let known = if password.is_empty() { Vec::new() } else { known_hashes(data_dir, user) };
    let password = if password.is_empty() { accounts::random_password()? } else { password.to_owned() };
    let mut fitting: Vec<&String> = known.iter().filter(|hash| password::keeps(&password, hash)).collect();
    let is_same = known.last().is_some_and(|latest| fitting.contains(&latest));
    // A node that stores nothing has this hash, and so has one that has not started yet.
    let of_first_admin = match token_key {
        Some(key) if user == ADMIN_USER => Some(password::hash_of_first_admin(&password, key)?.0),
        _ => None,
    };
    fitting.extend(&of_first_admin);
    let marks: String = fitting.into_iter().map(|hash| mark(hash)).collect();
    let PasswordHash(hash) = password::hash(&password)?;
    let name = NEW_PASSWORD.with(format!("-{:020}-{}{marks}", wall_now().as_nanos(), std::process::id()));
    let path = data_dir.join(&name);
    let written = fs::metadata(data_dir).and_then(|folder| {
        DataDir::at(data_dir).replace(&name, |file| {
            // This command may run as root, and the node as another user. So give the new file to the owner of the data
            // folder. Otherwise the node couldn't read the new password.
            if let Some(account) = Account::of_file(&folder).filter(|_| runs_as_root()) {
                account.take_file(file)?;
            }
            write!(file, "{hash} {user}")
        })
    });
    written.map_err(|error| Error::Setup(format!("{} can't be written: {error}", path.display())))?;
    Ok(Waiting { password, is_same })
}

/// Returns the user's stored hash, and then the one in the user's newest file, as far as they can be read.
fn known_hashes(data_dir: &Path, user: &str) -> Vec<String> {
    // The node stores a password before it removes its file. So the files are read first.
    let waiting = waiting_hash(data_dir, user);
    let stored = Settings::of(tools::settings(data_dir).unwrap_or_default()).user(user);
    stored.map(|user| user.password_hash).into_iter().chain(waiting).collect()
}

/// Returns the hash in the user's newest file.
pub(super) fn waiting_hash(data_dir: &Path, user: &str) -> Option<String> {
    files(&DataDir::at(data_dir)).rev().find_map(|name| match read(&data_dir.join(name)) {
        Ok(Some((named, PasswordHash(hash)))) if named == user => Some(hash),
        _ => None,
    })
}

/// Returns the part of a file's name that stands for this hash. Like a token, it tells nothing about the password.
fn mark(hash: &str) -> String {
    format!("+{:.MARK_CHARS$}", digest(hash))
}

/// Returns the files with passwords, the oldest first.
fn files(dir: &DataDir) -> impl DoubleEndedIterator<Item = Name> + use<> {
    // A file with an extension is still being written.
    dir.find(NEW_PASSWORD).into_iter().filter(|name| name.as_ref().extension().is_none())
}

/// Sets the passwords that [`leave_password`] has left in the data folder, the oldest first. While authentication is
/// off, this has to wait. If a change fails because of the disk or the cluster, the rest is kept for the next time.
pub(super) async fn apply(config: &Config, app: &App) {
    if !config.has_logins() {
        return;
    }
    let dir = DataDir::at(&config.data_dir);
    for name in files(&dir) {
        let path = match dir.checked_path(&name) {
            Ok(path) => path,
            Err(error) => return tracing::error!(%error, "the password of nacre user passwd can't be stored yet"),
        };
        match read(&path) {
            Ok(Some((user, _))) if let Err(error) = outsiders::check_new_password(app, &user, None) => {
                tracing::error!(%error, "the password that nacre user passwd has set can't be used");
            }
            Ok(Some((user, hash))) => match store(app, &name, &user, hash).await {
                Ok(()) => tracing::info!("the password that nacre user passwd has set is now valid"),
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

/// Stores the password in the file `name`, unless the user has it already.
async fn store(app: &App, name: &Name, user: &str, hash: PasswordHash) -> Result<()> {
    let standing = current::standing(app).await;
    let is_same =
        app.registry.settings().user(user).is_some_and(|user| name.as_str().contains(&mark(&user.password_hash)));
    if is_same {
        return if standing == Standing::Current { Ok(()) } else { Err(standing.refusal()) };
    }
    app.run(Command::Account(AccountChange::SetPassword { user: user.into(), hash })).await.map(drop)
}

/// Reads a file, which has the hash of a password, a space and the user. Returns `None` if the file is too old.
fn read(path: &Path) -> io::Result<Option<(String, PasswordHash)>> {
    let age = fs::metadata(path)?.modified()?.elapsed().unwrap_or_default();
    let text = fs::read_to_string(path)?;
    let parts = text.split_once(' ').filter(|_| age < VALID_FOR);
    Ok(parts.map(|(hash, user)| (user.to_owned(), PasswordHash(hash.to_owned()))))
}
