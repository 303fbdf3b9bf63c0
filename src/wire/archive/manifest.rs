//! Reads and writes the two files in which an archive describes its configurations.

use std::collections::{HashMap, HashSet};
use std::fmt::Display;

use percent_encoding::{NON_ALPHANUMERIC, percent_decode_str, utf8_percent_encode};
use yaml_rust2::parser::{Event, Parser};
use yaml_rust2::scanner::TScalarStyle;

use crate::error::{Error, Result};
use crate::model::configuration::{Content, Key, Kind, detail};
use crate::model::encoding;
use crate::wire::number::switch_word;
use crate::wire::syntax;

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
/// The details that an export keeps in places which Nacos passes over. It doesn't have the keys of encrypted texts.
const BEYOND_NACOS: [&str; 4] = [detail::TAGS, detail::USE, detail::EFFECT, detail::SCHEMA];
/// Begins a comment that is a field of an item for nacre. Nacos 1.4 refuses fields that it doesn't know.
const OWN_FIELD: &str = "# nacre: ";
/// The fields of an item that are no details.
const OTHER_FIELDS: [&str; 5] = ["dataId", "group", "type", "verbatim", "check"];
/// The keys at the top of a manifest.
const SECTIONS: [&str; 3] = ["namespace", "ignore", "metadata"];
const SHAPE: &str =
    "the file may have `namespace:`, a list below `ignore:` and a list of items below `metadata:`, each once";
pub(super) const PATTERN_FORM: &str =
    "a pattern is DATAID, GROUP/DATAID or NAMESPACE/GROUP/DATAID, where * is any text; each needs a line with a dash";
/// The first line of the manifest that `nacre configs pull` writes.
const HEAD: &str = "# The types and details of the configurations in this folder, for nacre configs.";
/// Its second line. These marks are comments, because earlier releases refuse all fields that they don't know.
const LEGEND: &str =
    "# An apply leaves the keys under `ignore` alone, but creates a missing one that is marked `# application`.";
const APPLICATION_MARK: &str = "# application";
/// An item lies in a list, which lies in a map.
const ITEM_DEPTH: usize = 3;
const BYTE_ORDER_MARK: char = '\u{feff}';

/// What `.metadata.yml` says. An export of Nacos only has items.
#[derive(Default)]
pub(super) struct Manifest {
    pub(super) namespace: Option<String>,
    pub(super) ignore: Vec<Pattern>,
    pub(super) items: Vec<Item>,
    /// Whether the file has nothing but comments and blanks.
    pub(super) is_empty: bool,
}

/// An entry of the list `ignore`, in its author's spelling.
#[derive(Clone)]
pub(super) struct Pattern {
    pub(super) text: String,
    pub(super) line: usize,
    /// Whether a pull has put it there, for the key of an application.
    pub(super) is_of_application: bool,
}

/// Says which unknown parts of a manifest are refused, because they may be a person's typing mistakes.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Strictness {
    /// Nacos' import route passes over all that it doesn't know.
    Import,
    /// Unknown sections are refused. Unknown fields of items are not, because the archive may be an export of any Nacos.
    Archive,
    /// Unknown sections are refused, and so are unknown fields and values of items.
    Folder,
}

/// What `.metadata.yml` says about one configuration.
#[derive(Default, Clone)]
pub(super) struct Item {
    pub(super) group: String,
    pub(super) data_id: String,
    pub(super) kind: Option<Kind>,
    /// The details that the item names, also the empty ones.
    pub(super) details: Vec<(&'static str, String)>,
    /// Whether the line breaks and a byte order mark in the file belong to the text.
    pub(super) is_verbatim: bool,
    pub(super) is_unchecked: bool,
}

impl Item {
    pub(super) fn path(&self) -> String {
        format!("{}/{}", self.group, self.data_id)
    }

    /// Returns the type and the details, each with its name.
    pub(super) fn values(&self) -> impl Iterator<Item = (&str, &str)> {
        let details = self.details.iter().map(|(name, value)| (*name, &**value));
        self.kind.map(|kind| ("type", kind.name())).into_iter().chain(details)
    }
}

impl Manifest {
    /// Takes a value that stands at this `depth` of a `section`, outside of any item. An error says what is wrong with it.
    fn take(
        &mut self,
        (section, depth, line): (&str, usize, usize),
        value: String,
        is_strict: bool,
    ) -> Result<(), &'static str> {
        match (section, depth) {
            ("namespace", 1) => {
                let id = Key::namespace_of(&value).ok().filter(|_| !value.trim().is_empty());
                self.namespace =
                    Some(id.ok_or("this is not the id of a namespace; the public one is `public`")?.to_owned());
            }
            _ if value.is_empty() => {}
            ("ignore", _) if value.starts_with(['/', '!']) || value.ends_with('/') || value.contains(['?', '[']) => {
                return Err(PATTERN_FORM);
            }
            ("ignore", 1) if value.starts_with('-') => return Err("a blank must follow the dash"),
            ("ignore", _) => self.ignore.push(Pattern { text: value, line, is_of_application: false }),
            _ if is_strict || section == "namespace" => return Err(SHAPE),
            _ => {}
        }
        Ok(())
    }

    /// Finds the patterns that a pull has added. Release 0.3 has written no marks. Its patterns are the quoted paths of
    /// items, each alone in its line.
    fn with_marks(mut self, text: &str) -> Self {
        if self.ignore.is_empty() {
            return self;
        }
        let lines: Vec<&str> = lines(text).collect();
        let is_unmarked = is_of_folder(text.as_bytes()) && !text.contains(LEGEND);
        let paths: HashSet<String> = self.items.iter().filter(|_| is_unmarked).map(Item::path).collect();
        for pattern in &mut self.ignore {
            let line = lines.get(pattern.line.saturating_sub(1)).map_or("", |line| line.trim());
            pattern.is_of_application = line.ends_with(APPLICATION_MARK)
                || paths.contains(&pattern.text) && line == format!("- {}", quoted(&pattern.text));
        }
        self
    }
}

/// For YAML and for Nacos, a bare CR ends a line too.
fn lines(text: &str) -> impl Iterator<Item = &str> {
    text.lines().flat_map(|line| line.split('\r'))
}

pub(super) fn illegal(line: usize, why: &str) -> Error {
    Error::Input(format!("line {line} of {}: {why}", super::MANIFEST))
}

/// Reads `.metadata.yml`. It goes by the events of the parser, so neither deep nesting nor aliases can take memory.
pub(super) fn read(text: &str, strictness: Strictness) -> Result<Manifest> {
    let (checks_sections, is_strict) = (strictness >= Strictness::Archive, strictness == Strictness::Folder);
    let uncommented = with_own_fields(text);
    let mut parser = Parser::new_from_str(uncommented.trim_start_matches(BYTE_ORDER_MARK));
    let mut manifest = Manifest { is_empty: true, ..Manifest::default() };
    let (mut scalars, mut depth, mut names) = (Vec::new(), 0, HashSet::new());
    // The key at the top whose value is being read, and those before it.
    let (mut section, mut sections) = (None::<String>, HashSet::new());
    loop {
        let (event, at) = parser.next_token().map_err(|error| match syntax::check(Kind::Yaml, &uncommented) {
            Some(mistake) => illegal(mistake.line, &mistake.message),
            None => illegal(error.marker().line(), "this is not YAML"),
        })?;
        let illegal = |why: &str| illegal(at.line(), why);
        match event {
            Event::StreamEnd => return Ok(manifest.with_marks(text)),
            Event::MappingStart(..) if matches!(section.as_deref(), Some("namespace" | "ignore")) => {
                return Err(illegal(SHAPE));
            }
            Event::MappingStart(..) | Event::SequenceStart(..) if depth < ITEM_DEPTH => depth += 1,
            Event::MappingStart(..) | Event::SequenceStart(..) | Event::Alias(_) => {
                return Err(illegal("an item may only have plain values"));
            }
            Event::MappingEnd | Event::SequenceEnd => {
                if depth == ITEM_DEPTH {
                    let item = item(&std::mem::take(&mut scalars), if is_strict { kind_named } else { Kind::named });
                    let item = item.ok_or_else(|| illegal("the item before lacks dataId or group"))?;
                    if is_strict && !names.insert((item.group.clone(), item.data_id.clone())) {
                        return Err(illegal("the item before occurs twice"));
                    }
                    manifest.items.push(item);
                }
                depth -= 1;
                section.take_if(|_| depth == 1);
            }
            Event::Scalar(value, style, ..) => {
                let is_null = style == TScalarStyle::Plain && ["null", "Null", "NULL", "~"].contains(&&*value);
                let value = if is_null { String::new() } else { value };
                if depth == ITEM_DEPTH {
                    oddity(&scalars, &value).filter(|_| is_strict).map_or(Ok(()), |why| Err(illegal(why)))?;
                    scalars.push(value);
                } else if depth == 1 && section.is_none() {
                    // Joined manifests have several lists of items.
                    if checks_sections
                        && value != "metadata"
                        && !(SECTIONS.contains(&&*value) && sections.insert(value.clone()))
                    {
                        return Err(illegal(SHAPE));
                    }
                    manifest.is_empty = false;
                    section = Some(value);
                } else {
                    let place = (section.as_deref().unwrap_or_default(), depth, at.line());
                    manifest.take(place, value, checks_sections).map_err(illegal)?;
                    section.take_if(|_| depth == 1);
                }
            }
            _ => {}
        }
    }
}

/// Turns the comments that [`write()`] has made of fields back into fields.
fn with_own_fields(text: &str) -> String {
    let mut all = String::with_capacity(text.len());
    for line in text.split_inclusive('\n') {
        match line.split_once(OWN_FIELD) {
            Some((indent, field)) if indent.trim().is_empty() => all.extend([indent, field]),
            _ => all.push_str(line),
        }
    }
    all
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
        (_, [key]) if key == "check" && switch_word(next).is_none() => Some("check must be true or false"),
        (_, [key]) if key == "verbatim" && switch_word(next).is_none() && !next.is_empty() => {
            Some("verbatim must be true or false")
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
    memchr::memmem::find(&encoding::to_utf8(bytes), HEAD.as_bytes()).is_some()
}

/// Makes an item from the keys and values of its map, which alternate.
fn item(scalars: &[String], kind_of: fn(&str) -> Kind) -> Option<Item> {
    let named = |name: &str| scalars.as_chunks().0.iter().find(|[key, _]| key == name).map(|[_, value]| value.clone());
    let field = |name: &str| named(name).filter(|value| !value.is_empty());
    let (group, data_id, kind) = (field("group")?, field("dataId")?, field("type").map(|name| kind_of(&name)));
    let details = DETAILS.iter().filter_map(|(name, detail)| Some((*detail, named(name)?))).collect();
    let switch = |name: &str| field(name).and_then(|value| switch_word(&value));
    Some(Item {
        group,
        data_id,
        kind,
        details,
        is_verbatim: switch("verbatim") == Some(true),
        is_unchecked: switch("check") == Some(false),
    })
}

/// Returns a string of YAML. It is that of JSON, except for the characters that YAML takes for line breaks or forbids.
fn quoted(text: &str) -> String {
    let json = serde_json::Value::from(text).to_string();
    let is_odd =
        |c: char| c.is_control() || matches!(c, '\u{2028}' | '\u{2029}' | BYTE_ORDER_MARK | '\u{fffe}' | '\u{ffff}');
    json.chars().map(|c| if is_odd(c) { format!("\\u{:04x}", u32::from(c)) } else { c.to_string() }).collect()
}

/// Writes the `.metadata.yml` of a folder, which has all details.
pub(super) fn write_whole(Manifest { namespace, ignore, items, .. }: &Manifest) -> String {
    let mut text = format!("{HEAD}\n{LEGEND}\n");
    text.extend(namespace.iter().map(|id| format!("namespace: {}\n", quoted(id))));
    text.extend((!ignore.is_empty()).then_some("ignore:\n"));
    for pattern in ignore {
        let mark = if pattern.is_of_application { APPLICATION_MARK } else { "" };
        text += format!("- {} {mark}", quoted(&pattern.text)).trim_end();
        text += "\n";
    }
    text += "metadata:\n";
    for Item { group, data_id, kind, details, is_verbatim, is_unchecked } in items {
        text += &format!("- dataId: {}\n  group: {}\n", quoted(data_id), quoted(group));
        text.extend(kind.map(|kind| format!("  type: {}\n", kind.name())));
        for (at, (field, detail)) in DETAILS.iter().enumerate() {
            let value =
                details.iter().find(|(name, value)| name == detail && (at < USUAL_DETAILS || !value.is_empty()));
            text.extend(value.map(|(_, value)| format!("  {field}: {}\n", quoted(value))));
        }
        text.extend(is_verbatim.then_some("  verbatim: true\n"));
        text.extend(is_unchecked.then_some("  check: false\n"));
    }
    text
}

/// Returns the fields of [`BEYOND_NACOS`], each with the name of its detail.
fn own_fields() -> impl Iterator<Item = (&'static str, &'static str)> {
    DETAILS.into_iter().filter(|(_, detail)| BEYOND_NACOS.contains(detail))
}

/// Writes the `.metadata.yml` of an export.
pub(super) fn write(configurations: &[(&Key, &Content)]) -> String {
    let mut text = String::from(if configurations.is_empty() { "metadata: []\n" } else { "metadata:\n" });
    for (key, content) in configurations {
        let [app, description] =
            [detail::APP, detail::DESCRIPTION].map(|name| content.detail(name).unwrap_or_default());
        let [app, data_id, description, group] = [app, key.data_id(), description, key.group()].map(quoted);
        text += &format!("- appName: {app}\n  dataId: {data_id}\n  desc: {description}\n  group: {group}\n");
        for (field, detail) in own_fields() {
            text.extend(content.detail(detail).map(|value| format!("  {OWN_FIELD}{field}: {}\n", quoted(value))));
        }
        text += &format!("  type: {}\n", content.kind.name());
    }
    text
}

/// Returns the name under which `.meta.yml` has a field of a configuration.
fn old_name(group: &str, data_id: &str, field: &str) -> String {
    match data_id.rsplit_once('.') {
        Some((stem, extension)) => format!("{group}.{stem}~{extension}.{field}"),
        None => format!("{group}.{data_id}.{field}"),
    }
}

/// What `.meta.yml` says. In spite of its extension, it has lines `NAME=VALUE`. Nacos only looks up the names of the field
/// `app`. The other values are percent-encoded, because it refuses a line with a second `=`.
pub(super) struct OldManifest<'a>(HashMap<&'a str, &'a str>);

impl<'a> OldManifest<'a> {
    pub(super) fn read(text: &'a str) -> Result<Self> {
        let lines = lines(text.trim_start_matches(BYTE_ORDER_MARK)).map(str::trim).zip(1..);
        let pairs = lines.filter(|(line, _)| !line.is_empty()).map(|(line, number)| {
            line.split_once('=')
                .ok_or_else(|| Error::Input(format!("line {number} of {} has no =", super::OLD_MANIFEST)))
        });
        pairs.collect::<Result<_>>().map(Self)
    }

    /// Returns the details of one configuration.
    pub(super) fn details(&self, group: &str, data_id: &str) -> Vec<(&'static str, String)> {
        let value = |field| self.0.get(&*old_name(group, data_id, field));
        let mut details = Vec::from_iter(value("app").map(|app| (detail::APP, (*app).to_owned())));
        for (field, detail) in own_fields() {
            details.extend(value(field).map(|text| (detail, percent_decode_str(text).decode_utf8_lossy().into())));
        }
        details
    }

    pub(super) fn write(configurations: &[(&Key, &Content)]) -> String {
        let mut text = String::new();
        for (key, content) in configurations {
            let line =
                |field, value: &dyn Display| format!("{}={value}\r\n", old_name(key.group(), key.data_id(), field));
            text.extend(content.detail(detail::APP).map(|app| line("app", &app)));
            for (field, detail) in own_fields() {
                text.extend(
                    content.detail(detail).map(|value| line(field, &utf8_percent_encode(value, NON_ALPHANUMERIC))),
                );
            }
        }
        text
    }
}
