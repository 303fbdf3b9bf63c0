//! Names the command that gives this process the right to write a folder.

use std::fs;
use std::io::{self, ErrorKind};
use std::path::Path;

use crate::os::rights::{Account, mode};

/// Describes an `error` with a file in `dir`, a folder that belongs to the node alone.
pub(crate) fn with_remedy(error: &io::Error, dir: &Path) -> String {
    // These are numbers, because the host of a container doesn't know the names.
    let account = Account::of_process().filter(|own| error.kind() == ErrorKind::PermissionDenied && !own.is_root());
    let Some(Account { user, group }) = account else { return error.to_string() };
    let path = dir.to_string_lossy();
    let is_plain = path.chars().all(|letter| letter.is_alphanumeric() || "/._-".contains(letter));
    let path = if is_plain { path.into_owned() } else { format!("'{}'", path.replace('\'', r"'\''")) };
    // The slash makes the commands follow a link to the folder.
    let slash = if dir.is_symlink() { "/" } else { "" };
    let chown = format!("chown -R {user}:{group} {path}{slash}");
    let command = match fs::metadata(dir) {
        Err(_) => format!("mkdir -p {path} && {chown}"),
        Ok(found) if mode(&found).is_some_and(|mode| mode & 0o700 != 0o700) => {
            format!("{chown} && chmod -R u+rwX {path}{slash}")
        }
        Ok(_) => chown,
    };
    format!("{error}; as root, run: {command}")
}
