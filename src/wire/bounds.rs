//! Refuses texts that would take too much memory, before they are decoded.
//!
//! The length of a request says little about that memory: the three bytes `{},` stand for a whole instance.

use crate::error::{Error, Result};
use crate::model::MAX_ROW_BYTES;

/// The largest number of values in a JSON text. That allows 100 fields and metadata for each instance of a full batch.
const MAX_VALUES: usize = 500_000;
/// The memory that a decoded value takes beside its text, in bytes. A pair of metadata has two pointers with lengths,
/// and two allocations that are rounded up.
pub(crate) const VALUE_BYTES: usize = 64;
/// The longest text that describes a part of one stored row, in bytes. In JSON, a stored byte can take six.
const MAX_ROW_TEXT_BYTES: usize = 6 * MAX_ROW_BYTES;

/// Fails if a text is so long that its content can't fit into one row. `what` names the text for the caller.
#[inline]
pub(crate) fn check_row_text(what: &str, text: &[u8]) -> Result<()> {
    if text.len() <= MAX_ROW_TEXT_BYTES { Ok(()) } else { Err(too_long(what, text.len())) }
}

#[cold]
fn too_long(what: &str, bytes: usize) -> Error {
    Error::Input(format!("{what} of {bytes} bytes is more than the {MAX_ROW_BYTES} that can be stored"))
}

/// Returns how many values the objects and arrays of a JSON text contain at most. Fails as soon as they are too many.
pub(crate) fn count_values(json: &[u8]) -> Result<usize> {
    let (mut values, mut rest) = (0, json);
    while let [byte, after @ ..] = rest {
        rest = after;
        match byte {
            b'"' => rest = after_string(rest),
            b',' | b'[' | b'{' if values < MAX_VALUES => values += 1,
            b',' | b'[' | b'{' => return Err(Error::Input(format!("a request may have {MAX_VALUES} values"))),
            _ => {}
        }
    }
    Ok(values)
}

/// Returns what follows the closing quote of a string.
fn after_string(mut rest: &[u8]) -> &[u8] {
    loop {
        match rest {
            [] => return rest,
            [b'"', after @ ..] => return after,
            [b'\\', _, after @ ..] => rest = after,
            [_, after @ ..] => rest = after.split_at(memchr::memchr2(b'"', b'\\', after).unwrap_or(after.len())).1,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_punctuation_outside_of_strings_counts() {
        assert_eq!(count_values(br#"{"a,":"\",[","b\\":[1,2]}"#), Ok(4));
        assert_eq!(count_values(br#"["\"#), Ok(1));
        assert_eq!(count_values(&vec![b','; MAX_VALUES]), Ok(MAX_VALUES));
        assert!(count_values(&vec![b'['; MAX_VALUES + 1]).is_err());
    }
}
