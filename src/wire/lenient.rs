//! Reads JSON as leniently as Nacos does.
//!
//! Nacos uses the Java library Jackson, which converts between texts, numbers and truth values. So a client may send a
//! port as `80` or as `"80"`, and the values of metadata may be numbers. Clients in all languages rely on this.
//!
//! To get these conversions, a struct derives `Deserialize`. Its fields must have the type [`Lenient`] or be read by
//! the function [`or_default`]. The function [`object`] then reads the struct from a text.

use std::borrow::Cow;
use std::collections::BTreeMap;

use serde::Serialize;
use serde::de::value::MapDeserializer;
use serde::de::{Deserialize, Deserializer, Error};
use serde_json::value::RawValue;

use super::bounds::count_values;
use super::number;

/// A field of type `T` that a client may send as a JSON string, number or boolean. For example, a port can be `80` or
/// `"80"`. The value is `None` if the field is `null` or missing. With `EXACT`, nothing is converted.
#[derive(Debug, Clone, PartialEq, Serialize)]
pub(super) struct Lenient<T, const EXACT: bool = false>(pub(super) Option<T>);

impl<T> Lenient<T> {
    pub(super) fn is_null(&self) -> bool {
        self.0.is_none()
    }
}

impl<T, const EXACT: bool> Default for Lenient<T, EXACT> {
    fn default() -> Self {
        Self(None)
    }
}

/// A type that can be read from a JSON string, number or boolean. `text` is the value as it is written in the JSON,
/// without quotes.
pub(super) trait FromScalar<'a>: Deserialize<'a> {
    fn from_scalar(text: Cow<'a, str>) -> Option<Self>;
}

impl<'de: 'a, 'a> FromScalar<'de> for Cow<'a, str> {
    fn from_scalar(text: Cow<'de, str>) -> Option<Self> {
        Some(text)
    }
}

impl FromScalar<'_> for String {
    fn from_scalar(text: Cow<'_, str>) -> Option<Self> {
        Some(text.into_owned())
    }
}

impl FromScalar<'_> for f64 {
    fn from_scalar(text: Cow<'_, str>) -> Option<Self> {
        if text.trim().is_empty() { Some(0.0) } else { number::decimal(&text) }
    }
}

impl FromScalar<'_> for i32 {
    /// Cuts off the fraction of a number, so `80.9` becomes 80.
    fn from_scalar(text: Cow<'_, str>) -> Option<Self> {
        let value = f64::from_scalar(text)?;
        (f64::from(i32::MIN)..=f64::from(i32::MAX)).contains(&value).then_some(value as i32)
    }
}

impl FromScalar<'_> for bool {
    /// Accepts truth values and whole numbers. The number 0 is false, and every other number is true.
    fn from_scalar(text: Cow<'_, str>) -> Option<Self> {
        match text.trim() {
            "true" | "True" | "TRUE" => Some(true),
            "false" | "False" | "FALSE" => Some(false),
            number => number.parse::<i64>().ok().map(|number| number != 0),
        }
    }
}

impl<'de, T: FromScalar<'de>, const EXACT: bool> Deserialize<'de> for Lenient<T, EXACT> {
    fn deserialize<D: Deserializer<'de>>(source: D) -> Result<Self, D::Error> {
        if EXACT {
            return Option::deserialize(source).map(Self);
        }
        // Read the number as a text, so that `1.50` in metadata doesn't become `1.5`.
        let json = <&'de RawValue>::deserialize(source)?.get();
        let text = match json.as_bytes().first() {
            Some(b'n') => return Ok(Self(None)),
            Some(b'{' | b'[') => {
                return Err(D::Error::custom("an object or array stands where a single value is expected"));
            }
            Some(b'"') => unquoted(json).map_err(D::Error::custom)?,
            _ => json.into(),
        };
        let unreadable = || D::Error::custom(format!("the value {json} has the wrong type"));
        T::from_scalar(text).map(|value| Self(Some(value))).ok_or_else(unreadable)
    }
}

/// Removes the quotes of a JSON string and resolves its escapes. If there are no escapes, the result borrows from
/// `json`.
fn unquoted(json: &str) -> serde_json::Result<Cow<'_, str>> {
    #[derive(serde::Deserialize)]
    struct Text<'a>(#[serde(borrow)] Cow<'a, str>);
    let inner = json.strip_prefix('"').and_then(|rest| rest.strip_suffix('"'));
    if let Some(plain) = inner.filter(|inner| !inner.contains('\\')) {
        return Ok(plain.into());
    }
    serde_json::from_str::<Text<'_>>(json).map(|text| text.0)
}

/// Reads a JSON string, number or boolean for a field. The JSON value `null` gives the default value of the type.
pub(super) fn or_default<'de, D: Deserializer<'de>, T: FromScalar<'de> + Default>(source: D) -> Result<T, D::Error> {
    Ok(Lenient::<T>::deserialize(source)?.0.unwrap_or_default())
}

/// Like [`or_default`], for a truth value that is true unless the client says otherwise.
pub(super) fn or_true<'de, D: Deserializer<'de>>(source: D) -> Result<bool, D::Error> {
    Ok(Lenient::<bool>::deserialize(source)?.0.unwrap_or(true))
}

/// Reads a struct from a JSON object at the beginning of `text`. Anything after the object is ignored, as in Nacos.
/// If a field stands twice, its last value counts. Java clients of Nacos 3 send the `type` of a selector twice.
pub(super) fn object<'a, T: Deserialize<'a>>(text: &'a str) -> Option<T> {
    // Without this check, serde would also read a struct from an array of its fields.
    if !text.trim_start().starts_with('{') {
        return None;
    }
    let source = || serde_json::Deserializer::from_str(text);
    // A derived struct refuses a repeated field. The way through a map is slower, so heartbeats don't take it.
    T::deserialize(&mut source()).ok().or_else(|| {
        count_values(text.as_bytes()).ok()?;
        let fields = BTreeMap::<String, &RawValue>::deserialize(&mut source()).ok()?;
        T::deserialize(MapDeserializer::<_, serde_json::Error>::new(fields.into_iter())).ok()
    })
}

/// Whether `text` is the JSON `null`.
pub(super) fn is_null(text: &str) -> bool {
    text.trim() == "null"
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::*;

    fn read<'a, T: FromScalar<'a>>(json: &'a str) -> Option<Option<T>> {
        serde_json::from_str::<Lenient<T>>(json).ok().map(|read| read.0)
    }

    #[test]
    fn scalars_stand_in_for_each_other() {
        for (json, value) in [("80", 80), ("\"81\"", 81), ("\" 81 \"", 81), ("\"\"", 0), ("80.9", 80), ("1e2", 100)] {
            assert_eq!(read::<i32>(json), Some(Some(value)), "{json}");
        }
        for json in ["\"x\"", "true", "2147483648", "{}", "[]"] {
            assert_eq!(read::<i32>(json), None, "{json}");
        }
        for (json, value) in [("2.5", Some(2.5)), ("\"5\"", Some(5.0)), ("null", None)] {
            assert_eq!(read::<f64>(json), Some(value), "{json}");
        }
        assert_eq!(read::<f64>("\"NaN\""), None);
        for (json, value) in [("true", true), ("\"False\"", false), ("0", false), ("2", true)] {
            assert_eq!(read::<bool>(json), Some(Some(value)), "{json}");
        }
        assert_eq!(read::<bool>("\"yes\""), None);
    }

    #[test]
    fn texts_keep_their_source() {
        assert_eq!(read::<String>("1.50"), Some(Some("1.50".into())));
        assert_eq!(read::<String>("\"a\\\"b\""), Some(Some("a\"b".into())));
        assert!(matches!(read::<Cow<'_, str>>("\"plain\""), Some(Some(Cow::Borrowed("plain")))));
        assert_eq!(read::<String>("\"\\ud800\""), None);
    }

    #[test]
    fn only_objects_are_read_and_what_follows_is_ignored() {
        type Numbers = BTreeMap<String, i32>;
        assert_eq!(object::<Numbers>(" {\"a\" : 1} and more").unwrap().len(), 1);
        for text in ["", "{", "[]", "1", "\"a\"", "null", "{\"a\"}", "{\"a\":1,}", "{a:1}", "{\"a\":01}", "{\"a\":1x}"]
        {
            assert_eq!(object::<Numbers>(text), None, "{text:?}");
        }
    }

    #[test]
    fn deep_nesting_is_no_recursion() {
        let deep = format!("{{\"a\":{}{}}}", "[".repeat(200_000), "]".repeat(200_000));
        assert_eq!(object::<BTreeMap<String, &RawValue>>(&deep).unwrap().len(), 1);
    }
}
