//! Reads and writes the file with the generated key that signs login tokens. It holds one line of Base64.
//!
//! A start, `nacre store verify` and the backups all read it here, so they agree on whether it is usable.

use std::fs::File;
use std::io::{self, ErrorKind, Write};
use std::path::Path;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;

use super::datadir::DataDir;
use super::datadir::layout::TOKEN_KEY;
use crate::model::encoding;

/// The size of a generated key, and the least that the file must hold.
pub(crate) const KEY_BYTES: usize = 32;
/// No key needs more than this, and the file could be a very large one by mistake.
const MAX_FILE_BYTES: u64 = 4_096;

/// Returns the key in the data folder `dir`, or `None` if there is no such file.
pub(crate) fn read(dir: &Path) -> io::Result<Option<Vec<u8>>> {
    match File::open(dir.join(TOKEN_KEY)) {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
        opened => decode(opened?).map(Some),
    }
}

pub(super) fn decode(saved: impl io::Read) -> io::Result<Vec<u8>> {
    let text = encoding::read_text(saved, MAX_FILE_BYTES)?;
    STANDARD.decode(text.trim()).ok().filter(|key| key.len() >= KEY_BYTES).ok_or_else(|| {
        io::Error::other(format!(
            "the file must contain at least {KEY_BYTES} bytes in Base64. If you delete it, a new key is generated and all \
             users must log in again"
        ))
    })
}

pub(super) fn encode(key: &[u8]) -> String {
    STANDARD.encode(key)
}

/// Stores `key` durably in a file that only the current user can read.
pub(crate) fn write(dir: &DataDir, key: &[u8]) -> io::Result<()> {
    dir.replace(TOKEN_KEY, |file| writeln!(file, "{}", encode(key)))
}
