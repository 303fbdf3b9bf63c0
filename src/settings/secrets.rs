//! Reads the keys with which a node encrypts the secrets among its values.

use std::fs::File;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;

use super::keys::{Key, live, settings};
use super::{Secret, Sources, tilde, value};
use crate::error::Result;
use crate::model::encoding;
use crate::os::rights;

const KEY: &str = "nacre.secrets.key";
pub(super) const KEY_FILE: &str = "nacre.secrets.key-file";
const USUAL_FILE: &str = "conf/secrets.key";
const MIN_KEY_BYTES: usize = 32;
const MAX_FILE_BYTES: u64 = 64 << 10;
/// The bit of a mode that lets every user read a file.
const READ_BY_OTHERS: u32 = 0o004;

settings! {
    pub(super) struct SecretProperties {
        keys: Vec<Vec<u8>> = Key { is_secret: true, ..live(KEY, "") }, parse;
        /// The file with further keys, relative to the home folder.
        file: String = live(KEY_FILE, USUAL_FILE), value::text;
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

/// The file in which a node looks for keys. It needn't exist.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct KeyFile {
    pub(crate) path: PathBuf,
    /// Whether a setting names the file, so that somebody expects it to exist.
    is_named: bool,
    /// The folders that people copy as a whole.
    copied: Vec<PathBuf>,
}

impl KeyFile {
    /// Fails with what is allowed if the file, or its folder while there is no file, would be copied with the data.
    pub(crate) fn check_place(&self) -> Result<(), String> {
        let place = self.path.ancestors().find_map(|path| path.canonicalize().ok()).unwrap_or_default();
        if self.copied.iter().filter_map(|folder| folder.canonicalize().ok()).any(|folder| place.starts_with(folder)) {
            return Err("a file outside of the data directory and the folder of the backups".into());
        }
        Ok(())
    }

    /// Returns the keys in the file, and adds to the `warnings`. An unreadable file is no error, because a node can serve
    /// everything else without it. The error says what is allowed.
    pub(crate) fn read(&self, warnings: &mut Vec<String>) -> Result<Vec<Vec<u8>>, String> {
        let path = self.path.display();
        let malformed = || format!("a text file with {}", allowed());
        let text = File::open(&self.path).and_then(|file| encoding::read_text(file, MAX_FILE_BYTES));
        if self.path.exists() {
            self.check_place()?;
        }
        let lack = match text {
            Ok(text) => match parse(&text).map_err(|_| malformed())? {
                keys if keys.is_empty() => "it is empty".to_owned(),
                keys => {
                    let mode = self.path.metadata().ok().and_then(|found| rights::mode(&found));
                    if mode.is_some_and(|mode| mode & READ_BY_OTHERS != 0) {
                        warnings.push(format!("all users of this machine can read the key in {path}; use chmod o-rwx"));
                    }
                    return Ok(keys);
                }
            },
            Err(error) if error.kind() == ErrorKind::NotFound && !self.is_named => return Ok(Vec::new()),
            Err(error) if [ErrorKind::InvalidData, ErrorKind::FileTooLarge].contains(&error.kind()) => {
                return Err(malformed());
            }
            Err(error) => error.to_string(),
        };
        warnings.push(format!("{path} gives no key for secrets ({KEY_FILE}): {lack}"));
        Ok(Vec::new())
    }
}

/// Returns the keys of the property followed by those of the file, and that file.
pub(super) fn read(
    sources: &mut Sources,
    home: &Path,
    data_dir: &Path,
    backup_dir: &str,
) -> Result<(Secret<Vec<Vec<u8>>>, KeyFile)> {
    let SecretProperties { mut keys, file } = SecretProperties::read(sources)?;
    let file = if file.is_empty() { USUAL_FILE } else { &file };
    let path = tilde::resolve(home, Path::new(file)).map_err(|allowed| sources.refuse(KEY_FILE, &allowed))?;
    let backups = tilde::resolve(home, Path::new(backup_dir)).ok().filter(|dir| dir != home);
    let copied = backups.into_iter().chain([data_dir.to_owned()]).collect();
    let file = KeyFile { path, is_named: file != USUAL_FILE, copied };
    keys.extend(file.read(&mut sources.warnings).map_err(|allowed| sources.refuse(KEY_FILE, &allowed))?);
    Ok((Secret(keys), file))
}
