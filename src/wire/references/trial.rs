//! Finds out whether a source can be filled, without telling anything about its secrets.
//!
//! Whoever may plan a text learns why it is refused, also without the right to its secrets. So the text is first filled
//! with *stand-ins*, and only their flaws are described. They are chosen so that a text which takes them takes nearly
//! every secret. If the real ones still fail, the flaw only names them.

use toml_parser::parser::{Event, EventKind, RecursionGuard, parse_document};

use super::{Filling, code_of, fill, line_at, slots, verify};
use crate::model::configuration::Kind;
use crate::model::configuration::reference::{Flaw, Style, Template};
use crate::wire::syntax::{messages, yaml};

/// The first stand-in, by which a key is recognized. It is no number, and a backslash before it makes a line end.
const MARK: &str = "nacre-secret";
/// The second stand-in has at least this many bytes, and is longer than any secret of the text. So a limit only shows the
/// rough length of a long one.
const LONG_BYTES: usize = 1_024;

/// Fails unless a source can be filled, whatever its secrets are. It may lack values.
pub(crate) fn with_stand_ins<'v>(
    language: Kind,
    template: &Template,
    source: &str,
    value: &dyn Fn(&str) -> Filling<'v>,
) -> Result<(), Flaw> {
    let secrets = secrets_among(&template.names, value);
    let Some(longest) = secrets.iter().map(|name| value(name).text().map_or(0, str::len)).max() else { return Ok(()) };
    let bytes = LONG_BYTES.max((longest + longest / 8).next_power_of_two());
    // Its ends would join with a CR before it, or with a `>` after it in XML.
    let long = format!("\n{}]]", "x".repeat(bytes));
    for stand_in in [MARK, &long] {
        let filling = |name: &str| match value(name) {
            Filling::Secret(_) => Filling::Secret(Some(stand_in)),
            other => other,
        };
        let filled = match fill(template, source, &filling) {
            Err(Flaw::Missing(_)) => continue,
            filled => filled?,
        };
        verify(language, template, source, &filled)?;
        if let Some(offset) = marked_key(language, &code_of(template.allows_comments, &filled)) {
            return Err(Flaw::SecretKey(line_at(&filled, offset)));
        }
    }
    Ok(())
}

/// Returns the size of the filled text in bytes. A flaw that a secret may have caused only names it.
pub(crate) fn with_secrets<'v>(
    language: Kind,
    template: &Template,
    source: &str,
    value: &dyn Fn(&str) -> Filling<'v>,
) -> Result<usize, Flaw> {
    let size = fill(template, source, value)
        .and_then(|filled| verify(language, template, source, &filled).map(|()| filled.len()));
    size.map_err(|flaw| {
        let secrets = match &flaw {
            Flaw::Unfit(_, names, _) => secrets_among(names, value),
            Flaw::Syntax(..) | Flaw::Size => secrets_among(&template.names, value),
            _ => Vec::new(),
        };
        if secrets.is_empty() { flaw } else { Flaw::Secrets(secrets) }
    })
}

fn secrets_among<'v>(names: &[Box<str>], value: &dyn Fn(&str) -> Filling<'v>) -> Vec<Box<str>> {
    names.iter().filter(|name| matches!(value(name), Filling::Secret(_))).cloned().collect()
}

/// Returns the offset of the first key that has the [`MARK`] in it. The names of XML can't have references at all.
fn marked_key(language: Kind, filled: &str) -> Option<usize> {
    let is_marked = |place: &std::ops::Range<usize>| filled.get(place.clone()).is_some_and(|key| key.contains(MARK));
    let first_part = |is_key: &dyn Fn(&slots::Part) -> bool| {
        let found = slots::of(language, filled)?.into_iter().find(|part| is_key(part) && is_marked(&part.place))?;
        Some(found.place.start)
    };
    match language {
        Kind::Text | Kind::Html | Kind::Xml => None,
        Kind::Yaml => yaml::key_with(filled.strip_prefix('\u{feff}').unwrap_or(filled), MARK),
        Kind::Json => {
            first_part(&|part| filled.get(part.place.end..).is_some_and(|rest| rest.trim_start().starts_with(':')))
        }
        Kind::Properties => first_part(&|part| part.style == Some(Style::PropertyKey)),
        Kind::Toml => {
            let mut events: Vec<Event> = Vec::new();
            let tokens = toml_parser::Source::new(filled).lex().into_vec();
            parse_document(&tokens, &mut RecursionGuard::new(&mut events, messages::MAX_DEPTH as u32), &mut ());
            let keys = events.iter().filter(|event| event.kind() == EventKind::SimpleKey);
            keys.map(|key| key.span().start()..key.span().end()).find(is_marked).map(|place| place.start)
        }
    }
}
