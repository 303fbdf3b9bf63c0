//! Puts values into the texts that refer to them (`model::configuration::reference`).
//!
//! ```text
//!  source -> read -> template -> fill: for each slot, escape the values and parse the result -> filled text
//! ```
//!
//! The application's parser gets exactly the value, or the text is not filled. A reference in a comment stays as it is,
//! and needs no value. These rules belong to the format level in the text's mark: all members have to fill a text alike,
//! and an upgrade must not change what applications read.

pub(crate) mod hazards;
mod slots;
mod styles;
#[cfg(test)]
mod tests;
pub(crate) mod trial;

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};

use itertools::Itertools as _;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};

use super::syntax;
use crate::model::Metadata;
use crate::model::configuration::reference::{self, Encoding, Flaw, PREFIX, Reference, Slot, Style, Template};
use crate::model::configuration::{Kind, MAX_TEXT_BYTES};
use crate::model::format::{ENCODINGS, Level, VALUES};

/// Everything but the unreserved characters of RFC 3986, so that a value means the same in each part of a URL.
const ENCODED_IN_URLS: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_').remove(b'~');

/// What a name stands for.
#[derive(Clone, Copy)]
pub(crate) enum Filling<'v> {
    Plain(&'v str),
    /// The text is `None` if the node lacks its key.
    Secret(Option<&'v str>),
    Missing,
}

impl<'v> Filling<'v> {
    fn text(self) -> Option<&'v str> {
        match self {
            Self::Plain(text) => Some(text),
            Self::Secret(text) => text,
            Self::Missing => None,
        }
    }
}

fn line_at(text: &str, offset: usize) -> usize {
    syntax::position(text, offset).0
}

/// Returns the lowest format level whose rules can read the references of a source, if it has any.
pub(crate) fn level(language: Kind, source: &str) -> Option<Level> {
    if !source.contains(PREFIX) {
        return None;
    }
    let has_encoding = reference::find(source).any(|(_, found)| found.is_some_and(|one| one.encoding.is_some()));
    let has_comments = language == Kind::Json && matches!(slots::without_comments(source), Cow::Owned(_));
    Some(if has_encoding || has_comments { ENCODINGS } else { VALUES })
}

/// Returns the `details` that a source of this `kind` is stored with under a data ID. They have the mark that it needs.
pub(crate) fn marked(details: Metadata, kind: Kind, data_id: &str, source: &str) -> Metadata {
    reference::marked(details, level(syntax::language(kind, data_id), source))
}

/// Finds the references of a source by the rules of a format `level`, and how each of them is written.
pub(crate) fn read(language: Kind, level: Level, source: &str) -> Result<Template, Flaw> {
    let allows_comments = language == Kind::Json && level >= ENCODINGS;
    let code = code_of(allows_comments, source);
    let mistake = || syntax::check(language, &code).map(|found| Flaw::Syntax(found.line, found.message));
    let mut parts =
        slots::of(language, &code).ok_or_else(|| mistake().unwrap_or(Flaw::Misplaced(1)))?.into_iter().peekable();
    let mut slots: Vec<Slot> = Vec::new();
    let mut names = BTreeSet::new();
    for (place, found) in reference::find(source) {
        while parts.next_if(|part| part.place.end <= place.start).is_some() {}
        let Some(part) = parts.peek().filter(|part| part.place.start <= place.start) else { continue };
        let found = found.filter(|one| one.encoding.is_none() || level >= ENCODINGS);
        let found = found.ok_or_else(|| Flaw::Malformed(line_at(source, place.start)))?;
        let style = part.style.ok_or_else(|| Flaw::Misplaced(line_at(source, place.start)))?;
        if slots.last().is_none_or(|last| last.place != part.place) {
            slots.push(Slot { place: part.place.clone(), style });
        }
        names.insert(found.name);
    }
    Ok(Template {
        slots: slots.into(),
        names: names.into_iter().map(Into::into).collect(),
        allows_comments,
        is_limited_to_ascii: language == Kind::Xml && slots::declares_other_charset(source),
    })
}

/// Returns what the parser of a text looks at. Everything in it keeps its place.
fn code_of(allows_comments: bool, text: &str) -> Cow<'_, str> {
    if allows_comments { slots::without_comments(text) } else { text.into() }
}

/// Returns what a reference puts in its place, before that is escaped.
fn encoded<'v>(found: Reference<'_>, value: &dyn Fn(&str) -> Filling<'v>) -> Cow<'v, str> {
    let text = value(found.name).text().unwrap_or_default();
    if found.encoding == Some(Encoding::Url) { utf8_percent_encode(text, ENCODED_IN_URLS).into() } else { text.into() }
}

/// Returns the filled text. A value that doesn't fit is reported before one that is missing, so each value can be
/// judged while others are still missing.
pub(crate) fn fill<'v>(template: &Template, source: &str, value: &dyn Fn(&str) -> Filling<'v>) -> Result<String, Flaw> {
    let (mut filled, mut end) = (String::with_capacity(source.len()), 0);
    for Slot { place, style } in &template.slots {
        let written = source.get(place.clone()).ok_or(Flaw::Incomplete)?;
        let mut used = BTreeMap::new();
        reference::names(written).for_each(|name| _ = used.entry(name).or_insert_with(|| value(name)));
        let unfit = |names: Vec<&str>, remedy| {
            let first = reference::find(written).next().map_or(0, |(first, _)| first.start);
            Flaw::Unfit(line_at(source, place.start + first), names.into_iter().map(Into::into).collect(), remedy)
        };
        // Otherwise a later password might not fit, and a refusal would tell something about it.
        let secrets = used.iter().filter(|(_, filling)| matches!(filling, Filling::Secret(_)));
        if !styles::takes_every_text(*style) && secrets.clone().next().is_some() {
            return Err(unfit(secrets.map(|(name, _)| *name).collect(), styles::remedy_for_secret(*style)));
        }
        // The size is checked first, so that a small source can't take much memory.
        let line_end = styles::line_end(*style, written);
        let value = |name: &str| used.get(name).copied().unwrap_or(Filling::Missing);
        let mut bytes = 0;
        for found in reference::find(written).filter_map(|(_, found)| found) {
            let text = encoded(found, &value);
            bytes += text.len() + line_end.len() * memchr::memchr_iter(b'\n', text.as_bytes()).count();
            if filled.len() + bytes > MAX_TEXT_BYTES {
                return Err(Flaw::Size);
            }
        }
        if used.values().any(|filling| filling.text().is_none()) {
            continue;
        }
        let slot = fill_slot(template, *style, written, &line_end, &|found| encoded(found, &value));
        filled.push_str(source.get(end..place.start).unwrap_or_default());
        filled += &slot.ok_or_else(|| unfit(used.keys().copied().collect(), styles::remedy(*style)))?;
        end = place.end;
    }
    let lacking = |is_meant: fn(Filling<'_>) -> bool| -> Vec<Box<str>> {
        template.names.iter().filter(|name| is_meant(value(name))).cloned().collect()
    };
    let missing = lacking(|filling| matches!(filling, Filling::Missing));
    let locked = lacking(|filling| matches!(filling, Filling::Secret(None)));
    filled.push_str(source.get(end..).unwrap_or_default());
    if !missing.is_empty() {
        Err(Flaw::Missing(missing))
    } else if !locked.is_empty() {
        Err(Flaw::Locked(locked))
    } else if filled.len() > MAX_TEXT_BYTES || filled.trim().is_empty() {
        Err(Flaw::Size)
    } else {
        Ok(filled)
    }
}

/// Returns a slot with its values, unless its parser would read anything else than them.
fn fill_slot<'v>(
    template: &Template,
    style: Style,
    written: &str,
    line_end: &str,
    value: &dyn Fn(Reference<'_>) -> Cow<'v, str>,
) -> Option<String> {
    let expected = replace(&styles::parse(style, written)?, value);
    let is_exact = |filled: &str| styles::parse(style, filled).is_some_and(|read| read == expected);
    let in_charset = |text: String| if template.is_limited_to_ascii { styles::in_ascii(&text) } else { text };
    let filled = replace(written, |found| in_charset(styles::escape(style, line_end, &value(found)).into()).into());
    if is_exact(&filled) && styles::keeps_type(style, &filled) {
        return Some(filled);
    }
    // A CDATA section has no escapes, and Spring only reads the last piece of one that is interrupted.
    if style != Style::XmlCdata {
        return None;
    }
    Some(in_charset(styles::in_place_of_section(&expected))).filter(|text| is_exact(text))
}

/// Replaces each reference in `text` with what `by` returns for it.
fn replace<'v>(text: &str, mut by: impl FnMut(Reference<'_>) -> Cow<'v, str>) -> String {
    let (mut replaced, mut end) = (String::with_capacity(text.len()), 0);
    for (place, found) in reference::find(text) {
        let Some(found) = found else { continue };
        replaced.push_str(text.get(end..place.start).unwrap_or_default());
        replaced.push_str(&by(found));
        end = place.end;
    }
    replaced + text.get(end..).unwrap_or_default()
}

/// Fails if the whole of a `filled` text breaks the rules of its language, as it does if a value repeats a key.
fn verify(language: Kind, template: &Template, source: &str, filled: &str) -> Result<(), Flaw> {
    let code = |text| code_of(template.allows_comments, text);
    let Some(of_filled) = syntax::check_as_written(language, &code(filled)) else { return Ok(()) };
    let found = syntax::check(language, &code(source)).unwrap_or(of_filled);
    Err(Flaw::Syntax(found.line, found.message))
}

/// Returns the flaw that a new source has whatever its values are, if any.
pub(crate) fn check(kind: Kind, data_id: &str, source: &str) -> Option<Flaw> {
    let language = syntax::language(kind, data_id);
    let hazard = hazards::slip(language, source).map(Flaw::Hazard);
    let Some(level) = level(language, source) else { return hazard };
    let template = match read(language, level, source) {
        Ok(template) => template,
        Err(flaw) => return Some(flaw),
    };
    if let Some(found) = syntax::check(language, &code_of(template.allows_comments, source)) {
        return Some(Flaw::Syntax(found.line, found.message));
    }
    for Slot { place, style } in &template.slots {
        let written = source.get(place.clone())?;
        if styles::parse(*style, written).is_none() {
            let names = reference::names(written).unique().map(Into::into).collect();
            return Some(Flaw::Unfit(line_at(source, place.start), names, styles::remedy(*style)));
        }
    }
    hazard.or_else(|| hazards::of_languages(kind, data_id).map(Flaw::Hazard))
}
