//! Puts values into the texts that refer to them (`model::configuration::reference`).
//!
//! ```text
//!  source -> read -> template -> fill: for each slot, escape the values and parse the result -> filled text
//! ```
//!
//! The application's parser gets exactly the value, or the text is not filled. A reference in a comment stays as it is,
//! and needs no value. These rules belong to format level 6: all members have to fill a text alike, and an upgrade must
//! not change what applications read.

mod slots;
mod styles;
#[cfg(test)]
mod tests;
pub(crate) mod trial;

use std::borrow::Cow;
use std::collections::BTreeSet;

use super::syntax;
use crate::model::configuration::reference::{self, Flaw, Slot, Style, Template};
use crate::model::configuration::{Kind, MAX_TEXT_BYTES};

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

/// Finds the references of a source, and how each of them is written.
pub(crate) fn read(language: Kind, source: &str) -> Result<Template, Flaw> {
    let mistake = || syntax::check(language, source).map(|found| Flaw::Syntax(found.line, found.message));
    let mut parts =
        slots::of(language, source).ok_or_else(|| mistake().unwrap_or(Flaw::Misplaced(1)))?.into_iter().peekable();
    let mut template = Template::default();
    for (place, name) in reference::find(source) {
        while parts.next_if(|part| part.place.end <= place.start).is_some() {}
        let Some(part) = parts.peek().filter(|part| part.place.start <= place.start) else { continue };
        let name = name.ok_or_else(|| Flaw::Malformed(line_at(source, place.start)))?;
        let style = part.style.ok_or_else(|| Flaw::Misplaced(line_at(source, place.start)))?;
        if template.slots.last().is_none_or(|last| last.place != part.place) {
            template.slots.push(Slot { place: part.place.clone(), style });
        }
        template.names.push(name.into());
    }
    template.names.sort_unstable();
    template.names.dedup();
    Ok(template)
}

/// Returns the filled text. A value that doesn't fit is reported before one that is missing, so each value can be
/// judged while others are still missing.
pub(crate) fn fill<'v>(template: &Template, source: &str, value: &dyn Fn(&str) -> Filling<'v>) -> Result<String, Flaw> {
    let (mut filled, mut end) = (String::with_capacity(source.len()), 0);
    for Slot { place, style } in &template.slots {
        let written = source.get(place.clone()).ok_or(Flaw::Incomplete)?;
        let used: Vec<_> =
            reference::find(written).filter_map(|(_, name)| name.map(|name| (name, value(name)))).collect();
        let unfit = |names: BTreeSet<&str>, remedy| {
            let first = reference::find(written).next().map_or(0, |(first, _)| first.start);
            Flaw::Unfit(line_at(source, place.start + first), names.into_iter().map(Into::into).collect(), remedy)
        };
        // Otherwise a later password might not fit, and a refusal would tell something about it.
        let secrets = used.iter().filter(|(_, filling)| matches!(filling, Filling::Secret(_)));
        if !styles::takes_every_text(*style) && secrets.clone().next().is_some() {
            return Err(unfit(secrets.map(|(name, _)| *name).collect(), "a secret needs double quotes around it"));
        }
        // The size is checked first, so that a small source can't take much memory.
        let line_end = styles::line_end(*style, written);
        let size = |text: &str| text.len() + line_end.len() * memchr::memchr_iter(b'\n', text.as_bytes()).count();
        let mut bytes = 0;
        for (_, filling) in &used {
            bytes += filling.text().map_or(0, size);
            if filled.len() + bytes > MAX_TEXT_BYTES {
                return Err(Flaw::Size);
            }
        }
        if used.iter().any(|(_, filling)| filling.text().is_none()) {
            continue;
        }
        let slot = fill_slot(*style, written, &line_end, &|name| value(name).text().unwrap_or_default());
        filled.push_str(source.get(end..place.start).unwrap_or_default());
        filled += &slot.ok_or_else(|| unfit(used.iter().map(|(name, _)| *name).collect(), styles::remedy(*style)))?;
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
fn fill_slot<'v>(style: Style, written: &str, line_end: &str, value: &dyn Fn(&str) -> &'v str) -> Option<String> {
    let filled = replace(written, |name| styles::escape(style, line_end, value(name)));
    let expected = replace(&styles::parse(style, written)?, |name| value(name).into());
    (styles::parse(style, &filled)? == expected && styles::keeps_type(style, &filled)).then_some(filled)
}

/// Replaces each reference in `text` with what `by` returns for its name.
fn replace<'v>(text: &str, mut by: impl FnMut(&str) -> Cow<'v, str>) -> String {
    let (mut replaced, mut end) = (String::with_capacity(text.len()), 0);
    for (place, name) in reference::find(text) {
        let Some(name) = name else { continue };
        replaced.push_str(text.get(end..place.start).unwrap_or_default());
        replaced.push_str(&by(name));
        end = place.end;
    }
    replaced + text.get(end..).unwrap_or_default()
}

/// Fails if the whole of a `filled` text breaks the rules of its language, as it does if a value repeats a key.
fn verify(language: Kind, source: &str, filled: &str) -> Result<(), Flaw> {
    let Some(of_filled) = syntax::check_as_written(language, filled) else { return Ok(()) };
    let found = syntax::check(language, source).unwrap_or(of_filled);
    Err(Flaw::Syntax(found.line, found.message))
}
