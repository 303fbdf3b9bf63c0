//! Writes any text into a code example so that it stays text.
//!
//! Names come from clients and from the address of the page, and users paste the examples into shells and programs. No
//! name may end its quotes or its line there, or be expanded.

use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};

use crate::error::escaped_json;
pub(super) use crate::error::in_shell;

const ENCODED_IN_URLS: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_');

/// Returns `text` in double quotes, with escapes that Java, Go, Python, JavaScript and YAML all understand.
pub(super) fn quoted(text: &str) -> String {
    escaped_json(&serde_json::Value::from(text).to_string())
}

/// Returns `text` as a part of a URL or a form.
pub(super) fn in_url(text: &str) -> String {
    utf8_percent_encode(text, ENCODED_IN_URLS).to_string()
}

/// Keeps Spring from replacing `${name}` in a setting. The dollar sign becomes the default of an unset placeholder.
pub(super) fn for_spring(text: &str) -> String {
    text.replace("${", "${dollar:$}{")
}

/// Returns `text` as a value in Spring's `application.properties`, which is not read as UTF-8.
pub(super) fn in_properties(text: &str) -> String {
    let escape = |unit: u16| match u8::try_from(unit) {
        Ok(byte) if byte.is_ascii_graphic() && byte != b'\\' => char::from(byte).to_string(),
        _ => format!("\\u{unit:04x}"),
    };
    for_spring(text).encode_utf16().map(escape).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_text_ends_its_quotes_or_its_line() {
        assert_eq!(quoted("订单\"\\\n\x1b\u{2028}"), r#""订单\"\\\n\u001b\u2028""#);
        assert_eq!(in_shell("it's"), r"'it'\''s'");
        assert_eq!(in_url("a-b/{c}'\n"), "a-b%2F%7Bc%7D%27%0A");
        assert_eq!(in_properties("a\nb=${c}单\\"), r"a\u000ab=${dollar:$}{c}\u5355\u005c");
    }
}
