//! Carries out `nacre values key`, which writes a new key for secrets into the file in which a node looks for it.

use std::fs::{self, File};
use std::io::{self, Read as _, Write as _};
use std::path::{Path, PathBuf};

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;

use crate::cli::terminal;
use crate::error::{Error, Result};
use crate::os::rights::{self, Account, WithMode as _, runs_as_root};
use crate::os::sync::{sync_file, sync_folder};
use crate::settings::Config;

const KEY_BYTES: usize = 32;

/// Makes the first key of the node in `home`, or with `adds` a further one. Returns the file and what to do next.
pub(super) fn make(home: Option<PathBuf>, adds: bool) -> Result<(PathBuf, String)> {
    if let Some(home) = home.as_ref().filter(|home| !home.is_dir()) {
        return Err(Error::Input(format!("--home {}: there is no such directory", home.display())));
    }
    let config = Config::of_home(home)?;
    let path = std::path::absolute(&config.key_file.path).unwrap_or_else(|_| config.key_file.path.clone());
    let has_key = !config.secret_keys.0.is_empty();
    if has_key && !adds {
        return Err(Error::Input("this node has a key for secrets already; --add makes a further one".into()));
    }
    let misplaced = |allowed| Error::Input(format!("the key for secrets needs {allowed}, unlike {}", path.display()));
    config.key_file.check_place().map_err(misplaced)?;
    append(&path, &config.data_dir, has_key)
        .map_err(|error| Error::Setup(format!("{} can't be written: {error}", path.display())))?;
    if !config.data_dir.exists() {
        terminal::remark("no node has run in this directory yet; if yours has another home directory, use --home");
    }
    let shown = path.display();
    let advice = if has_key {
        format!(
            "The new key is the last line of {shown}. Keep a copy, because no backup has it.\n\
             Copy the file to the other members of a cluster, and reload each node with SIGHUP.\n"
        )
    } else {
        format!(
            "The key is in {shown}. Keep a copy, because no backup has it, and secrets can't be read without it.\n\
             In a cluster, copy the file to the other members, and reload them with SIGHUP.\n\
             If this node runs with a key that you have lost, reload it too, and run `nacre values reseal`.\n"
        )
    };
    Ok((path, advice))
}

/// Adds a line with a random key to a file, which may be missing. `has_key` says whether the node has read one before.
fn append(path: &Path, data_dir: &Path, has_key: bool) -> io::Result<()> {
    let folder = path.parent().unwrap_or(path);
    fs::create_dir_all(folder)?;
    let is_new = !path.exists();
    let mut file = File::options().read(true).append(true).create_new(is_new).with_mode(0o600).open(path)?;
    let mut text = String::new();
    if file.read_to_string(&mut text).is_err() {
        return Err(io::Error::other("save it as UTF-8 first"));
    }
    if !has_key {
        rights::close_to_others(path)?;
    }
    // This command may run as root, and the node as another user.
    if is_new
        && runs_as_root()
        && let Some(account) = Account::of_file(&fs::metadata(data_dir).or_else(|_| fs::metadata(folder))?)
    {
        account.take_file(&file)?;
    }
    let mut key = [0; KEY_BYTES];
    getrandom::fill(&mut key).map_err(io::Error::other)?;
    let start = if text.is_empty() || text.ends_with('\n') { "" } else { "\n" };
    file.write_all(format!("{start}{}\n", STANDARD.encode(key)).as_bytes())?;
    sync_file(&file)?;
    sync_folder(folder)
}
