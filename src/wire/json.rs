//! Prints JSON exactly as Nacos does, byte for byte.
//!
//! Nacos uses the Java library Jackson. Its output differs from that of `serde_json` in two places: floating-point
//! numbers look as in Java (`1.0E10`), and the escapes of control characters have upper-case digits (`\u001F`).
//! `JacksonFormatter` reproduces both, so a type that derives [`Serialize`] needs no further care.

use std::io;

use serde::{Serialize, Serializer};
use serde_json::ser::{CharEscape, CompactFormatter, Formatter};

use super::number;

/// Makes `serde_json` print numbers and control characters like the Java library Jackson.
struct JacksonFormatter;

impl Formatter for JacksonFormatter {
    fn write_f32<W: ?Sized + io::Write>(&mut self, writer: &mut W, value: f32) -> io::Result<()> {
        let mut digits = Vec::new();
        number::java_decimal(value, &mut digits);
        writer.write_all(&digits)
    }

    fn write_f64<W: ?Sized + io::Write>(&mut self, writer: &mut W, value: f64) -> io::Result<()> {
        let mut digits = Vec::new();
        number::java_decimal(value, &mut digits);
        writer.write_all(&digits)
    }

    fn write_char_escape<W: ?Sized + io::Write>(&mut self, writer: &mut W, escape: CharEscape) -> io::Result<()> {
        match escape {
            CharEscape::AsciiControl(byte) => write!(writer, "\\u{byte:04X}"),
            other => CompactFormatter.write_char_escape(writer, other),
        }
    }
}

/// Appends `value` as JSON.
pub(crate) fn write<T: Serialize + ?Sized>(value: &T, out: &mut Vec<u8>) {
    let printed = write_to(value, out);
    // Writing to memory can't fail. The only other error would be a map whose keys are not texts, and this crate has no
    // such map.
    debug_assert!(printed.is_ok(), "{printed:?}");
}

/// Like [`write()`], for a target that can fail.
pub(super) fn write_to<T: Serialize + ?Sized>(value: &T, out: impl io::Write) -> serde_json::Result<()> {
    value.serialize(&mut serde_json::Serializer::with_formatter(out, JacksonFormatter))
}

/// Returns `value` as JSON.
pub(crate) fn to_vec<T: Serialize + ?Sized>(value: &T) -> Vec<u8> {
    let mut out = Vec::with_capacity(256);
    write(value, &mut out);
    out
}

/// Appends a text as a JSON string, with quotes and escapes.
pub(crate) fn string(value: &str, out: &mut Vec<u8>) {
    write(value, out);
}

/// Calls `write` to append each item, and puts a comma between two items.
pub(crate) fn separated<T>(
    items: impl IntoIterator<Item = T>,
    out: &mut Vec<u8>,
    mut write: impl FnMut(T, &mut Vec<u8>),
) {
    for (at, item) in items.into_iter().enumerate() {
        if at > 0 {
            out.push(b',');
        }
        write(item, out);
    }
}

/// Returns the JSON object `{"NAME":ROWS,"count":COUNT}`, the form in which Nacos sends tables. If `count` is `None`,
/// the field `count` is left out.
pub(super) fn table<T: Serialize>(name: &'static str, rows: T, count: Option<usize>) -> Vec<u8> {
    #[derive(Serialize)]
    struct Table<T> {
        #[serde(flatten)]
        rows: Fields<T, 1>,
        #[serde(skip_serializing_if = "Option::is_none")]
        count: Option<usize>,
    }
    to_vec(&Table { rows: Fields([(name, rows)]), count })
}

/// Prints names and their values as a JSON object, in this order. A `BTreeMap` would compile a tree and a sort for each
/// type of value.
pub(crate) struct Fields<T, const N: usize>(pub(crate) [(&'static str, T); N]);

impl<T: Serialize, const N: usize> Serialize for Fields<T, N> {
    fn serialize<S: Serializer>(&self, out: S) -> Result<S::Ok, S::Error> {
        out.collect_map(self.0.iter().map(|(name, value)| (name, value)))
    }
}

/// Prints the items of an iterator as a JSON array, without collecting them first.
pub(super) struct Array<I>(pub(super) I);

impl<I: Iterator<Item: Serialize> + Clone> Serialize for Array<I> {
    fn serialize<S: Serializer>(&self, out: S) -> Result<S::Ok, S::Error> {
        out.collect_seq(self.0.clone())
    }
}

/// Prints the pairs of an iterator as a JSON object, without collecting them first.
pub(super) struct Object<I>(pub(super) I);

impl<K: Serialize, V: Serialize, I: Iterator<Item = (K, V)> + Clone> Serialize for Object<I> {
    fn serialize<S: Serializer>(&self, out: S) -> Result<S::Ok, S::Error> {
        out.collect_map(self.0.clone())
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn text<T: Serialize + ?Sized>(value: &T) -> String {
        String::from_utf8(to_vec(value)).unwrap()
    }

    #[test]
    fn strings() {
        for (value, expected) in [
            ("", r#""""#),
            ("a/b<b>&amp;</b>'", r#""a/b<b>&amp;</b>'""#),
            (r#"a"b\c"#, r#""a\"b\\c""#),
            ("x\ny\tz\r\u{8}\u{c}", r#""x\ny\tz\r\b\f""#),
            ("\0\u{1}\u{1f}\u{7f}", "\"\\u0000\\u0001\\u001F\u{7f}\""),
            ("\u{4f4d}\u{1f600}", "\"\u{4f4d}\u{1f600}\""),
        ] {
            assert_eq!(text(value), expected);
        }
    }

    #[test]
    fn numbers() {
        assert_eq!(text(&[i64::MIN, 0, i64::MAX]), "[-9223372036854775808,0,9223372036854775807]");
        assert_eq!(text(&[1.0, 1e10, 0.35]), "[1.0,1.0E10,0.35]");
        assert_eq!(text(&[0.35_f32, 1e7]), "[0.35,1.0E7]");
    }

    #[test]
    fn iterators() {
        assert_eq!(text(&Array([1, 2].iter())), "[1,2]");
        assert_eq!(text(&Object([("a", 1), ("b", 2)].into_iter())), r#"{"a":1,"b":2}"#);
    }

    proptest! {
        #[test]
        fn strings_read_back(value in any::<String>()) {
            prop_assert_eq!(serde_json::from_str::<String>(&text(&value)).unwrap(), value);
        }
    }
}
