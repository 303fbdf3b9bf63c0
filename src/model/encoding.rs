//! Reads text in the encodings in which editors and Windows save it.
//!
//! Notepad puts a byte order mark in front of UTF-8, and the `>` of PowerShell writes UTF-16. Every file that a person
//! may have saved goes through this module, so its readers only see UTF-8 without a mark. Other encodings, such as GBK,
//! can't be told from each other. Their bytes pass unchanged, and each reader decides where they matter.

use std::io::{self, Cursor, ErrorKind, Read};

use encoding_rs::{UTF_16BE, UTF_16LE};
use encoding_rs_io::DecodeReaderBytesBuilder;

/// Returns a reader of the same text in UTF-8, without a byte order mark.
pub(crate) fn reader<R: Read>(mut saved: R) -> io::Result<impl Read + use<R>> {
    let mut start = Vec::new();
    saved.by_ref().take(4).read_to_end(&mut start)?;
    // No text contains a zero byte, so one at the start gives UTF-16 away even without a mark.
    let unmarked = match start.as_slice() {
        [0xff, 0xfe, 0, 0] | [0, 0, 0xfe, 0xff] | [1..=0x7f, 0, 0, 0] | [0, 0, 0, 1..=0x7f] => {
            return Err(io::Error::new(ErrorKind::InvalidData, "it is UTF-32; save it as UTF-8"));
        }
        [1..=0x7f, 0, ..] => Some(UTF_16LE),
        [0, 1..=0x7f, ..] => Some(UTF_16BE),
        _ => None,
    };
    let bytes = Cursor::new(start).chain(saved);
    Ok(DecodeReaderBytesBuilder::new().encoding(unmarked).utf8_passthru(true).strip_bom(true).build(bytes))
}

/// Reads a whole text of at most `max_bytes`, as [`reader`] does.
pub(crate) fn read(saved: impl Read, max_bytes: u64) -> io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    reader(saved)?.take(max_bytes.saturating_add(1)).read_to_end(&mut bytes)?;
    if bytes.len() as u64 > max_bytes {
        return Err(io::Error::new(ErrorKind::FileTooLarge, format!("it is larger than {max_bytes} bytes")));
    }
    Ok(bytes)
}

/// Like [`read`], for a text in which every character matters.
pub(crate) fn read_text(saved: impl Read, max_bytes: u64) -> io::Result<String> {
    String::from_utf8(read(saved, max_bytes)?).map_err(|_| not_utf8())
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

/// Returns the error for a text in another encoding.
pub(crate) fn not_utf8() -> io::Error {
    io::Error::new(ErrorKind::InvalidData, "it is not UTF-8; save it as UTF-8")
}
