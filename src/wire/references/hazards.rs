//! Finds the ways in which applications misread a text that can be filled, see [`Hazard`].
//!
//! Nothing here changes how a text is filled. So a stored text that has a hazard is still delivered.

use std::collections::BTreeSet;
use std::sync::LazyLock;

use regex::bytes::Regex;

use super::{Filling, code_of, encoded, line_at, slots, styles};
use crate::model::configuration::reference::{self, Hazard, Reference, Slot, Style, Template};
use crate::model::configuration::{Kind, MAX_TEXT_BYTES};

/// What people write in the place of a reference. Spring takes it for a property of the application.
static SLIP: LazyLock<Option<Regex>> =
    LazyLock::new(|| Regex::new(r"(?-u)\$\{(\s*nacre\.(values|secrets?)\.|\s+nacre\.value\.)").ok());

/// Finds the first near miss of a reference outside of comments. The source needn't have any reference.
pub(crate) fn slip(language: Kind, source: &str) -> Option<Hazard> {
    // Hardly any text has one, and this is the quickest way to tell.
    memchr::memmem::find(source.as_bytes(), b"nacre.")?;
    let mut starts = SLIP.as_ref()?.find_iter(source.as_bytes()).map(|found| found.start()).peekable();
    starts.peek()?;
    let parts = slots::of(language, &code_of(language == Kind::Json, source));
    let is_read = |start: &usize| {
        let Some(parts) = &parts else { return true };
        parts.get(parts.partition_point(|part| part.place.end <= *start)).is_some_and(|part| part.place.contains(start))
    };
    starts.find(is_read).map(|start| Hazard::Slip(line_at(source, start)))
}

pub(super) fn of_languages(kind: Kind, data_id: &str) -> Option<Hazard> {
    let extension = Kind::of_file(data_id);
    let are_alike = kind == extension || [kind, extension].contains(&Kind::Text);
    if are_alike { None } else { Some(Hazard::Languages { kind, extension }) }
}

/// Returns the hazards of the references in a source, at most one of each sort for each secret.
pub(crate) fn of_references<'v>(
    kind: Kind,
    data_id: &str,
    template: &Template,
    source: &str,
    value: &dyn Fn(&str) -> Filling<'v>,
) -> Vec<Hazard> {
    let mut hazards = Vec::from_iter(of_languages(kind, data_id));
    let is_secret = |name: &str| matches!(value(name), Filling::Secret(_));
    let has_language = kind != Kind::Text || data_id.contains('.');
    let mut unescaped = BTreeSet::new();
    let mut in_urls = BTreeSet::new();
    let mut trimmed = BTreeSet::new();
    let mut lines = Lines { source, offset: 0, line: 1 };
    for Slot { place, style } in &template.slots {
        let Some(written) = source.get(place.clone()).filter(|text| reference::names(text).any(is_secret)) else {
            continue;
        };
        let Some(parsed) = styles::parse(*style, written) else { continue };
        if matches!(style, Style::XmlText | Style::XmlCdata) {
            let names = with_blank_at_edge(&parsed, value);
            trimmed.extend(names.into_iter().filter(|name| is_secret(name)).map(Box::<str>::from));
        }
        let mut is_in_url = false;
        let mut end = 0;
        for ((in_parsed, found), (in_written, _)) in reference::find(&parsed).zip(reference::find(written)) {
            let Some(found @ Reference { name, encoding }) = found else { continue };
            is_in_url = ends_in_url(is_in_url, parsed.get(end..in_parsed.start).unwrap_or_default());
            end = in_parsed.end;
            if !is_secret(name) {
                is_in_url = ends_in_url(is_in_url, &encoded(found, value));
            } else if encoding.is_none() && is_in_url && in_urls.insert(name.to_owned()) {
                hazards.push(Hazard::Url(lines.at(place.start + in_written.start), name.into()));
            } else if encoding.is_none() && !has_language {
                unescaped.insert(Box::<str>::from(name));
            }
        }
    }
    hazards.extend(unescaped.into_iter().map(Hazard::NoLanguage));
    hazards.extend(trimmed.into_iter().map(Hazard::Trimmed));
    hazards
}

/// Whether `text` ends within a URL, which may have begun before it.
fn ends_in_url(begins_in_url: bool, text: &str) -> bool {
    let last_word = text.rsplit(|c: char| c.is_ascii_whitespace()).next().unwrap_or_default();
    last_word.contains("://") || begins_in_url && last_word.len() == text.len()
}

/// Counts the lines of a source, whose offsets are asked for in their order.
struct Lines<'s> {
    source: &'s str,
    offset: usize,
    line: usize,
}

impl Lines<'_> {
    fn at(&mut self, offset: usize) -> usize {
        let between = self.source.get(self.offset..offset).unwrap_or_default();
        self.line += line_at(between, between.len()) - 1;
        self.offset = offset;
        self.line
    }
}

/// Returns the names of the values that bring a blank to the beginning or to the end of a `parsed` slot.
fn with_blank_at_edge<'p, 'v>(parsed: &'p str, value: &dyn Fn(&str) -> Filling<'v>) -> Vec<&'p str> {
    let mut filled = String::new();
    let mut places = Vec::new();
    let mut end = 0;
    for (place, found) in reference::find(parsed) {
        let Some(found) = found else { continue };
        // Such a text can't be filled anyway.
        if filled.len() > MAX_TEXT_BYTES {
            return Vec::new();
        }
        filled += parsed.get(end..place.start).unwrap_or_default();
        let start = filled.len();
        filled += &encoded(found, value);
        places.push((start..filled.len(), found.name));
        end = place.end;
    }
    filled += parsed.get(end..).unwrap_or_default();
    // These are the characters that Java's `trim` drops.
    let is_blank = |c: char| c <= ' ';
    let kept = filled.len() - filled.trim_start_matches(is_blank).len()..filled.trim_end_matches(is_blank).len();
    places.retain(|(place, _)| !place.is_empty() && (place.start < kept.start || place.end > kept.end));
    places.into_iter().map(|(_, name)| name).collect()
}
