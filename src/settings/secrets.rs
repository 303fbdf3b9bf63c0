//! Reads the keys with which a node encrypts the secrets among its values.

use std::fs::File;
use std::io::ErrorKind;
use std::path::Path;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;

use super::keys::{Key, key, settings};
use super::{Secret, Sources, tilde, value};
use crate::error::Result;
use crate::model::encoding;

const KEY: &str = "nacre.secrets.key";
const KEY_FILE: &str = "nacre.secrets.key-file";
const USUAL_FILE: &str = "conf/secrets.key";
const MIN_KEY_BYTES: usize = 32;
const MAX_FILE_BYTES: u64 = 64 << 10;

settings! {
    pub(super) struct SecretProperties {
        keys: Vec<Vec<u8>> = Key { is_secret: true, ..key(KEY, "") }, parse;
        /// The file with further keys, relative to the home folder.
        file: String = key(KEY_FILE, USUAL_FILE), value::text;
    }
}

/// Returns the keys in a text, which commas or blanks separate. A `#` begins a comment.
fn parse(text: &str) -> Result<Vec<Vec<u8>>, String> {
    let lines = text.lines().filter_map(|line| line.split('#').next());
    let words =
        lines.flat_map(|line| line.split(|c: char| c == ',' || c.is_whitespace())).filter(|word| !word.is_empty());
    let keys: Option<_> =
        words.map(|word| STANDARD.decode(word).ok().filter(|key| key.len() >= MIN_KEY_BYTES)).collect();
    keys.ok_or_else(allowed)
}

fn allowed() -> String {
    format!("Base64 of at least {MIN_KEY_BYTES} bytes for each key, as from `openssl rand -base64 32`")
}

/// Returns the keys of the property, and then those of the file. An unreadable file stops no start, because the node can
/// serve everything else without it. The file must not lie in a folder that people copy as a whole.
pub(super) fn read(
    sources: &mut Sources,
    home: &Path,
    data_dir: &Path,
    backup_dir: &str,
) -> Result<Secret<Vec<Vec<u8>>>> {
    let SecretProperties { mut keys, file } = SecretProperties::read(sources)?;
    let file = if file.is_empty() { USUAL_FILE } else { &file };
    let path = tilde::resolve(home, Path::new(file)).map_err(|allowed| sources.refuse(KEY_FILE, &allowed))?;
    let is_inside = |folder: &Path| {
        path.canonicalize().ok().zip(folder.canonicalize().ok()).is_some_and(|(file, folder)| file.starts_with(folder))
    };
    let backups = tilde::resolve(home, Path::new(backup_dir)).ok().filter(|dir| dir != home);
    if is_inside(data_dir) || backups.is_some_and(|dir| is_inside(&dir)) {
        return Err(sources.refuse(KEY_FILE, "a file outside of the data directory and the folder of the backups"));
    }
    let malformed = || sources.refuse(KEY_FILE, &format!("a text file with {}", allowed()));
    let lack = match File::open(&path).and_then(|file| encoding::read_text(file, MAX_FILE_BYTES)) {
        Ok(text) => {
            let of_file = parse(&text).map_err(|_| malformed())?;
            let lack = of_file.is_empty().then(|| "it is empty".to_owned());
            keys.extend(of_file);
            lack
        }
        Err(error) if error.kind() == ErrorKind::NotFound && file == USUAL_FILE => None,
        Err(error) if [ErrorKind::InvalidData, ErrorKind::FileTooLarge].contains(&error.kind()) => {
            return Err(malformed());
        }
        Err(error) => Some(error.to_string()),
    };
    sources.warnings.extend(lack.map(|why| format!("{} gives no key for secrets ({KEY_FILE}): {why}", path.display())));
    Ok(Secret(keys))
}
