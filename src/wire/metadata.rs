//! Reads and prints metadata. They come as a JSON object or as pairs such as `zone=a,version=2` (`spec/instance-api.md`
//! 5.7).

use std::borrow::Cow;
use std::collections::BTreeMap;

use serde::{Deserialize, Deserializer, Serialize, Serializer};

use super::bounds::check_row_text;
use super::json;
use super::lenient::{self, Lenient};
use crate::error::{Refusal, Result};
use crate::model::{Metadata, Text};

/// Prints metadata as a JSON object, in the order of their keys.
#[derive(Clone, Copy)]
pub(super) struct MetadataJson<'a>(pub(super) &'a Metadata);

impl Serialize for MetadataJson<'_> {
    fn serialize<S: Serializer>(&self, out: S) -> Result<S::Ok, S::Error> {
        out.collect_map(self.0.iter())
    }
}

/// Appends the metadata as a JSON object.
pub(crate) fn write_map(metadata: &Metadata, out: &mut Vec<u8>) {
    json::write(&MetadataJson(metadata), out);
}

/// Metadata in a request, as a JSON object.
type Values<'a> = BTreeMap<Text<'a>, Lenient<Cow<'a, str>>>;

/// Converts a JSON object to metadata. Entries with the value `null` are left out, as in Nacos.
fn without_nulls(values: Values<'_>) -> Metadata {
    Metadata::of_sorted(values.into_iter().filter_map(|(key, value)| Some((key.0, value.0?))))
}

/// Reads metadata from a JSON object or `null`. Structs use this function for a field with
/// `#[serde(deserialize_with)]`.
pub(super) fn read<'de, D: Deserializer<'de>>(source: D) -> Result<Option<Metadata>, D::Error> {
    Ok(Option::<Values<'de>>::deserialize(source)?.map(without_nulls))
}

/// Reads metadata from a JSON object or from pairs such as `zone=a,version=2`. The JSON value `null` gives `Ok(None)`,
/// and a blank text gives empty metadata.
pub fn parse(text: &str) -> Result<Option<Metadata>> {
    check_row_text("metadata", text.as_bytes())?;
    if text.chars().all(|c| c <= ' ' || c.is_whitespace()) {
        return Ok(Some(Metadata::default()));
    }
    if lenient::is_null(text) {
        return Ok(None);
    }
    let metadata = lenient::object(text).map(without_nulls).or_else(|| pairs(text));
    metadata.map(Some).ok_or_else(|| Refusal::Metadata.about(text))
}

/// Reads metadata of the form `key=value,key=value`. Commas at the end are ignored, because Nacos splits the text with
/// `String.split` of Java, which drops empty parts at the end.
fn pairs(text: &str) -> Option<Metadata> {
    match text.trim_end_matches(',') {
        "" => Some(Metadata::default()),
        text => text.split(',').map(pair).collect(),
    }
}

/// Reads a pair of the form `key=value`. As in Nacos, `=` at the end is ignored. Returns `None` if the value is missing
/// or contains a `=`.
fn pair(text: &str) -> Option<(&str, &str)> {
    text.trim_end_matches('=').split_once('=').filter(|(_, value)| !value.contains('='))
}

#[cfg(test)]
mod tests;
