//! Reads files in the format of Java properties. A file consists of lines such as `key=value`. Comments begin with `#`
//! or `!`. `\uXXXX` stands for any character. A line that ends with `\` continues on the next one.

use std::fs::File;
use std::io::{BufRead, BufReader, ErrorKind, Read};
use std::path::Path;

use java_properties::{LineContent, PropertiesIter};

use super::value;
use crate::error::{Error, Result};
use crate::model::encoding;

/// What begins a comment in other formats. Nobody who writes this in front of a property wants it to count.
const OTHER_COMMENT_MARKS: [&str; 6] = ["//", ";", "/*", "<!--", "\u{ff03}", "\u{ff1b}"];
/// Maximum size of a configuration file in bytes. Nobody writes a larger one, so a larger file must be something else.
const MAX_FILE_BYTES: u64 = 1 << 20;

/// One property of a file, such as `server.port=8848`.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Property {
    pub(super) name: String,
    pub(super) value: String,
    /// Number of the line on which the property begins, from 1.
    pub(super) line: usize,
}

/// Reads a configuration file. Returns `None` when the file doesn't exist. If the file exists but can't be read, that
/// is an error. Otherwise the node would start with default values that nobody wanted.
pub(super) fn read_file(path: &Path) -> Result<Option<Vec<u8>>> {
    match File::open(path).and_then(|file| encoding::read(file, MAX_FILE_BYTES)) {
        Ok(bytes) => Ok(Some(bytes)),
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
        Err(error) => Err(Error::Setup(format!("{} can't be read: {error}", path.display()))),
    }
}

/// Reads a password from the first line of `input`, which may be a file that an editor has saved.
///
/// # Errors
/// [`Error::Setup`] when the line is blank or has an unknown encoding.
pub fn read_password(input: impl Read) -> Result<String> {
    let mut line = Vec::new();
    let read = BufReader::new(encoding::reader(input).take(MAX_FILE_BYTES)).read_until(b'\n', &mut line);
    match read.and_then(|_| encoding::text(&line)) {
        Ok(line) if line.trim().is_empty() => Err(Error::Setup("there is no password on standard input".into())),
        Ok(line) => Ok(line.trim_end_matches(['\r', '\n']).to_owned()),
        Err(error) => Err(Error::Setup(format!("the password on standard input can't be read: {error}"))),
    }
}

/// Returns the properties of a file, in the order of their lines, and adds `warnings` about questionable lines.
///
/// Bytes that are not UTF-8 become the replacement character. Files made for Nacos often have such bytes in comments or
/// in properties that nacre ignores, where they do no harm.
pub(super) fn parse(bytes: &[u8], path: &Path, warnings: &mut Vec<String>) -> Result<Vec<Property>> {
    let at = |line: usize, text: &str| format!("{} line {line}: {text}", path.display());
    let fault = |line: usize, fault: &str| Error::Setup(at(line, fault));
    let mut warn = |line: usize, text: &str| warnings.push(at(line, text));
    let text = without_comments(&String::from_utf8_lossy(bytes), &mut warn);
    let mut properties = Vec::new();
    // The library compiles a regular expression, which costs a node some MiB of memory for good.
    if text.trim().is_empty() {
        return Ok(properties);
    }
    for line in PropertiesIter::new_with_encoding(text.as_bytes(), encoding_rs::UTF_8) {
        let line = line.map_err(|error| {
            fault(error.line_number().unwrap_or_default(), "malformed \\uXXXX; it needs four hexadecimal digits")
        })?;
        let number = line.line_number();
        if let LineContent::KVPair(name, value) = line.consume_content() {
            if name.contains(value::is_full_width) {
                warn(number, "there is full-width punctuation in or behind the name; use the = and . of ASCII");
            }
            properties.push(Property { name, value: value.trim().to_owned(), line: number });
        }
    }
    Ok(properties)
}

/// Whether `line` gives a property of nacre or Nacos a value that begins like `C:\data`.
fn has_plain_windows_path(line: &str) -> bool {
    let property = line.split_once('=').filter(|(name, _)| name.starts_with("nacre.") || name.starts_with("nacos."));
    let value = property.map_or("", |(_, value)| value.trim_start());
    matches!(value.as_bytes(), [drive, b':', b'\\', next, ..] if drive.is_ascii_alphabetic() && *next != b'\\')
}

/// Removes the text of all comments, and adds a line break at the end of the file. This avoids two bugs of the library
/// `java_properties`:
///
/// - It decodes `\u` even in comments, so the comment `# C:\users` would be an error.
/// - It ignores the last line of a file if that line ends with a backslash.
fn without_comments(text: &str, warn: &mut impl FnMut(usize, &str)) -> String {
    let mut kept = String::with_capacity(text.len() + 1);
    let mut is_continued = false;
    for (line, number) in text.replace("\r\n", "\n").split(['\n', '\r']).zip(1..) {
        // Text from web pages is indented with other spaces than that of ASCII, and joined files have marks in between.
        let line = line.trim_start_matches(|c: char| c.is_whitespace() || matches!(c, '\u{feff}' | '\u{200b}'));
        let other_mark = OTHER_COMMENT_MARKS.iter().find(|mark| line.starts_with(**mark));
        if is_continued {
            if ["nacos.", "nacre.", "server."].iter().any(|name| line.starts_with(name)) && line.contains('=') {
                warn(number, "this is no property, because the \\ at the end of the line before continues that line");
            }
        } else if other_mark.is_some() || line.starts_with(['#', '!']) {
            if let Some(mark) = other_mark {
                warn(number, &format!("ignored like a comment, but a comment begins with # and not with {mark}"));
            }
            kept.push('\n');
            continue;
        } else if has_plain_windows_path(line) {
            warn(number, "a single \\ begins an escape and is dropped from this path; write / or \\\\ instead");
        }
        is_continued = line.bytes().rev().take_while(|byte| *byte == b'\\').count() % 2 == 1;
        kept.push_str(line);
        kept.push('\n');
    }
    kept.push('\n');
    kept
}
