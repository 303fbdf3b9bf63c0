//! Reads and writes the two files in which an archive describes its configurations.

use std::collections::{HashMap, HashSet};

use yaml_rust2::parser::{Event, Parser};
use yaml_rust2::scanner::TScalarStyle;

use crate::error::{Error, Result};
use crate::model::configuration::{Content, Key, Kind, detail};

/// The fields of an item that are details, each with the name of its detail.
const DETAILS: [(&str, &str); 7] = [
    ("appName", detail::APP),
    ("desc", detail::DESCRIPTION),
    ("configTags", detail::TAGS),
    ("use", detail::USE),
    ("effect", detail::EFFECT),
    ("schema", detail::SCHEMA),
    ("encryptedDataKey", detail::ENCRYPTED_KEY),
];
/// A folder's manifest shows this many of the [`DETAILS`] even if they are empty.
const USUAL_DETAILS: usize = 3;
/// The fields of an item that are no details.
const OTHER_FIELDS: [&str; 4] = ["dataId", "group", "type", "verbatim"];
/// The first line of the manifest that `nacre configs pull` writes.
const HEAD: &str = "# The types and details of the configurations in this folder, for nacre configs.";
/// An item lies in a list, which lies in a map.
const ITEM_DEPTH: usize = 3;
const BYTE_ORDER_MARK: char = '\u{feff}';

/// What `.metadata.yml` says about one configuration.
pub(super) struct Item {
    pub(super) group: String,
    pub(super) data_id: String,
    pub(super) kind: Option<Kind>,
    /// The details that the item names, also the empty ones.
    pub(super) details: Vec<(&'static str, String)>,
    /// Whether the line breaks and a byte order mark in the file belong to the text.
    pub(super) is_verbatim: bool,
}

/// Reads `.metadata.yml`. It goes by the events of the parser, so neither deep nesting nor aliases can take memory.
/// If it `is_strict`, it refuses what it would otherwise pass over, because a person may have meant something by it.
pub(super) fn read(text: &str, is_strict: bool) -> Result<Vec<Item>> {
    let illegal = |line: usize, why: &str| Error::Input(format!("line {line} of {}: {why}", super::MANIFEST));
    let mut parser = Parser::new_from_str(text.trim_start_matches(BYTE_ORDER_MARK));
    let (mut items, mut scalars, mut depth, mut names) = (Vec::new(), Vec::new(), 0, HashSet::new());
    loop {
        let (event, at) = parser.next_token().map_err(|error| illegal(error.marker().line(), "this is not YAML"))?;
        match event {
            Event::StreamEnd => return Ok(items),
            Event::MappingStart(..) | Event::SequenceStart(..) if depth < ITEM_DEPTH => depth += 1,
            Event::MappingStart(..) | Event::SequenceStart(..) | Event::Alias(_) => {
                return Err(illegal(at.line(), "an item may only have plain values"));
            }
            Event::MappingEnd | Event::SequenceEnd => {
                if depth == ITEM_DEPTH {
                    let item = item(&std::mem::take(&mut scalars), if is_strict { kind_named } else { Kind::named });
                    let item = item.ok_or_else(|| illegal(at.line(), "the item before lacks dataId or group"))?;
                    if is_strict && !names.insert((item.group.clone(), item.data_id.clone())) {
                        return Err(illegal(at.line(), "the item before occurs twice"));
                    }
                    items.push(item);
                }
                depth -= 1;
            }
            Event::Scalar(value, style, ..) if depth == ITEM_DEPTH => {
                let is_null = style == TScalarStyle::Plain && ["null", "~"].contains(&&*value);
                let value = if is_null { String::new() } else { value };
                if is_strict && let Some(why) = oddity(&scalars, &value) {
                    return Err(illegal(at.line(), why));
                }
                scalars.push(value);
            }
            Event::Scalar(value, ..) if is_strict && !["metadata", "", "~"].contains(&&*value) => {
                return Err(illegal(at.line(), "the file must be a list of items below `metadata:`"));
            }
            _ => {}
        }
    }
}

/// Says what is wrong with the `next` key or value of an item.
fn oddity(before: &[String], next: &str) -> Option<&'static str> {
    match before.as_chunks::<2>() {
        (pairs, []) if pairs.iter().any(|[key, _]| key == next) => {
            Some("the item has this field twice; is a dash missing?")
        }
        (_, []) if !OTHER_FIELDS.contains(&next) && !DETAILS.iter().any(|(field, _)| *field == next) => {
            Some("an item has no such field; the usual ones are dataId, group, type, desc, appName and configTags")
        }
        (_, [key])
            if key == "type" && kind_named(next) == Kind::Text && !["", "text"].contains(&&*next.to_lowercase()) =>
        {
            Some("the type must be text, json, xml, yaml, toml, html or properties")
        }
        _ => None,
    }
}

/// Like [`Kind::named`], but people also write the extension.
fn kind_named(name: &str) -> Kind {
    Kind::of_file(&format!(".{name}"))
}

/// Whether `nacre configs pull` has written a manifest.
pub(super) fn is_of_folder(bytes: &[u8]) -> bool {
    memchr::memmem::find(bytes, HEAD.as_bytes()).is_some()
}

/// Makes an item from the keys and values of its map, which alternate.
fn item(scalars: &[String], kind_of: fn(&str) -> Kind) -> Option<Item> {
    let named = |name: &str| scalars.as_chunks().0.iter().find(|[key, _]| key == name).map(|[_, value]| value.clone());
    let field = |name: &str| named(name).filter(|value| !value.is_empty());
    let (group, data_id, kind) = (field("group")?, field("dataId")?, field("type").map(|name| kind_of(&name)));
    let details = DETAILS.iter().filter_map(|(name, detail)| Some((*detail, named(name)?))).collect();
    Some(Item { group, data_id, kind, details, is_verbatim: field("verbatim").is_some_and(|value| value == "true") })
}

/// Returns a string of YAML. It is that of JSON, except for the characters that YAML takes for line breaks or forbids.
fn quoted(text: &str) -> String {
    let json = serde_json::Value::from(text).to_string();
    let is_odd =
        |c: char| c.is_control() || matches!(c, '\u{2028}' | '\u{2029}' | BYTE_ORDER_MARK | '\u{fffe}' | '\u{ffff}');
    json.chars().map(|c| if is_odd(c) { format!("\\u{:04x}", u32::from(c)) } else { c.to_string() }).collect()
}

/// Writes the `.metadata.yml` of a folder, which has all details.
pub(super) fn write_whole(items: &[Item]) -> String {
    let mut text = format!("{HEAD}\nmetadata:\n");
    for Item { group, data_id, kind, details, is_verbatim } in items {
        text += &format!("- dataId: {}\n  group: {}\n", quoted(data_id), quoted(group));
        text.extend(kind.map(|kind| format!("  type: {}\n", kind.name())));
        for (at, (field, detail)) in DETAILS.iter().enumerate() {
            let value =
                details.iter().find(|(name, value)| name == detail && (at < USUAL_DETAILS || !value.is_empty()));
            text.extend(value.map(|(_, value)| format!("  {field}: {}\n", quoted(value))));
        }
        text.extend(is_verbatim.then_some("  verbatim: true\n"));
    }
    text
}

/// Writes `.metadata.yml`. It has no tags, because Nacos 1.4 refuses fields that it doesn't know.
pub(super) fn write(configurations: &[(&Key, &Content)]) -> String {
    let mut text = String::from(if configurations.is_empty() { "metadata: []\n" } else { "metadata:\n" });
    for (key, content) in configurations {
        let [app, description] =
            [detail::APP, detail::DESCRIPTION].map(|name| content.detail(name).unwrap_or_default());
        let [app, data_id, description, group] = [app, key.data_id(), description, key.group()].map(quoted);
        let kind = content.kind.name();
        text += &format!(
            "- appName: {app}\n  dataId: {data_id}\n  desc: {description}\n  group: {group}\n  type: {kind}\n"
        );
    }
    text
}

/// Returns the name under which `.meta.yml` has the application of a configuration.
pub(super) fn old_name(group: &str, data_id: &str) -> String {
    match data_id.rsplit_once('.') {
        Some((stem, extension)) => format!("{group}.{stem}~{extension}.app"),
        None => format!("{group}.{data_id}.app"),
    }
}

/// Reads `.meta.yml`, which has lines `NAME=APPLICATION` in spite of its extension.
pub(super) fn read_old(text: &str) -> Result<HashMap<&str, &str>> {
    let lines = text.trim_start_matches(BYTE_ORDER_MARK).lines().map(str::trim).zip(1..);
    let pairs = lines.filter(|(line, _)| !line.is_empty()).map(|(line, number)| {
        line.split_once('=').ok_or_else(|| Error::Input(format!("line {number} of {} has no =", super::OLD_MANIFEST)))
    });
    pairs.collect()
}

pub(super) fn write_old(configurations: &[(&Key, &Content)]) -> String {
    let lines = configurations.iter().filter_map(|(key, content)| {
        Some(format!("{}={}\r\n", old_name(key.group(), key.data_id()), content.detail(detail::APP)?))
    });
    lines.collect()
}
