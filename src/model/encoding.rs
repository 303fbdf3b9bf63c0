//! Reads text in the encodings in which editors and Windows save it.
//!
//! Notepad puts a byte order mark in front of UTF-8, and the `>` of PowerShell writes UTF-16 with such a mark. Every file
//! that a person may have saved goes through this module, and only the mark decides. Other encodings, such as GBK, can't be
//! told from each other. Their bytes pass unchanged, and each reader decides where they matter.

use std::borrow::Cow;
use std::io::{self, ErrorKind, Read};

use encoding_rs::{Encoding, UTF_8};
use encoding_rs_io::DecodeReaderBytesBuilder;

/// Returns a reader of the same text in UTF-8, without a byte order mark.
pub(crate) fn reader<R: Read>(saved: R) -> impl Read + use<R> {
    DecodeReaderBytesBuilder::new().utf8_passthru(true).strip_bom(true).build(saved)
}

/// Converts UTF-16. All other bytes stay as they are, also the mark of UTF-8, which may belong to a configuration.
pub(crate) fn to_utf8(saved: &[u8]) -> Cow<'_, [u8]> {
    match Encoding::for_bom(saved) {
        Some((marked, _)) if marked != UTF_8 => marked.decode(saved).0.into_owned().into_bytes().into(),
        _ => saved.into(),
    }
}

/// Reads a whole text of at most `max_bytes`, as [`reader`] does.
pub(crate) fn read(saved: impl Read, max_bytes: u64) -> io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    reader(saved).take(max_bytes.saturating_add(1)).read_to_end(&mut bytes)?;
    if bytes.len() as u64 > max_bytes {
        return Err(io::Error::new(ErrorKind::FileTooLarge, format!("it is larger than {max_bytes} bytes")));
    }
    refuse_zeros(&bytes)?;
    Ok(bytes)
}

/// Like [`read`], for a text in which every character matters.
pub(crate) fn read_text(saved: impl Read, max_bytes: u64) -> io::Result<String> {
    text(&read(saved, max_bytes)?).map(str::to_owned)
}

/// Returns the text in some of the bytes of a [`reader`].
pub(crate) fn text(bytes: &[u8]) -> io::Result<&str> {
    refuse_zeros(bytes)?;
    str::from_utf8(bytes).map_err(|_| io::Error::new(ErrorKind::InvalidData, "it is not UTF-8; save it as UTF-8"))
}

/// UTF-16 without a mark has a zero byte beside each Latin letter, which is valid UTF-8. A node would then recognize none of
/// the properties in such a file, and start with its defaults.
fn refuse_zeros(bytes: &[u8]) -> io::Result<()> {
    if memchr::memchr(0, bytes).is_some() {
        let cause = "it has zero bytes, as in UTF-32 or in UTF-16 without a byte order mark; save it as UTF-8";
        return Err(io::Error::new(ErrorKind::InvalidData, cause));
    }
    Ok(())
}

/// This many bytes at the beginning of a file show whether it is compressed.
pub(crate) const COMPRESSION_BYTES: u64 = 10;
pub(crate) const GZIP: &str = "gzip";

/// Returns the name of the program that has compressed a file with this beginning.
pub(crate) fn compression(start: &[u8]) -> Option<&'static str> {
    match start {
        [0x1f, 0x8b, ..] => Some(GZIP),
        [0x28, 0xb5, 0x2f, 0xfd, ..] => Some("zstd"),
        [0xfd, b'7', b'z', b'X', b'Z', 0, ..] => Some("xz"),
        [b'B', b'Z', b'h', _, b'1', b'A', b'Y', b'&', b'S', b'Y', ..] => Some("bzip2"),
        [0x04, 0x22, 0x4d, 0x18, ..] => Some("lz4"),
        [b'7', b'z', 0xbc, 0xaf, 0x27, 0x1c, ..] => Some("7-Zip"),
        [b'P', b'K', 3, 4, ..] => Some("ZIP"),
        _ => None,
    }
}

/// Returns the error for a file that `program` has compressed.
pub(crate) fn compressed(program: &str) -> io::Error {
    io::Error::new(ErrorKind::Unsupported, format!("it is compressed with {program}; unpack it first"))
}
