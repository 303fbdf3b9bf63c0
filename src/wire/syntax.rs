//! Judges the syntax of a configuration's text, for the console and the command line alike.
//!
//! YAML and properties are judged as Spring Boot reads them, and JSON, XML and TOML by their standards. Only the first
//! mistake is found. A check takes time in proportion to the length of the text, and no text can exhaust the stack.

mod formats;
pub(crate) mod messages;
#[cfg(test)]
mod tests;
pub(super) mod tokens;
pub(super) mod yaml;

use std::borrow::Cow;

use serde::Serialize;

use crate::model::configuration::{Kind, reference};

/// The first place at which a text breaks the rules of its language.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub(crate) struct Mistake {
    /// Counted from 1. A line ends with LF, CRLF or CR.
    pub(crate) line: usize,
    /// Counted from 1, in characters.
    pub(crate) column: usize,
    /// One of [`messages`]. It never quotes the text, because it goes into the logs of pipelines.
    pub(crate) message: String,
}

/// The result of a step of a check. The error is the offset of a mistake in bytes, and its message.
type Checked<T = ()> = Result<T, (usize, &'static str)>;

/// Returns the language of a text. Many publishers name no type, so the extension decides where the type is `text`.
pub(crate) fn language(kind: Kind, data_id: &str) -> Kind {
    if kind == Kind::Text { Kind::of_file(data_id) } else { kind }
}

/// Returns the first mistake in `text`. A blank JSON or XML text has none, because an editor begins with one.
/// A reference counts as a word or a number, so it can stand wherever a value can.
pub(crate) fn check(language: Kind, text: &str) -> Option<Mistake> {
    // They differ from each other, because references may be keys.
    let stand_in = |index: usize, length| match language {
        Kind::Json | Kind::Toml => format!("{:<length$}", index + 1),
        _ => format!("{index:v>length$}"),
    };
    check_as_written(language, &with_stand_ins(text, stand_in))
}

/// Replaces each reference with a text of the same length, which `stand_in` makes from its index and that length.
pub(super) fn with_stand_ins(text: &str, stand_in: impl Fn(usize, usize) -> String) -> Cow<'_, str> {
    let mut replaced = Cow::Borrowed(text);
    for (index, (place, _)) in reference::find(text).filter(|(_, found)| found.is_some()).enumerate() {
        replaced.to_mut().replace_range(place.clone(), &stand_in(index, place.len()));
    }
    replaced
}

/// Like [`check`], for a text whose references are filled.
pub(super) fn check_as_written(language: Kind, text: &str) -> Option<Mistake> {
    let text = text.strip_prefix('\u{feff}').unwrap_or(text);
    let checked = conflict(text).and_then(|()| match language {
        Kind::Text | Kind::Html => Ok(()),
        Kind::Json | Kind::Xml if text.trim().is_empty() => Ok(()),
        Kind::Json => formats::json(text),
        Kind::Xml => formats::xml(text),
        Kind::Yaml => yaml::check(text),
        Kind::Properties => formats::properties(text),
        Kind::Toml => formats::toml(text),
    });
    let (offset, message) = checked.err()?;
    let (line, column) = position(text, offset);
    Some(Mistake { line, column, message: message.to_owned() })
}

/// Returns the line and the column of an offset, as a [`Mistake`] counts them.
pub(super) fn position(text: &str, offset: usize) -> (usize, usize) {
    let (before, _) = text.split_at(text.floor_char_boundary(offset));
    let line = 1 + before.matches(['\n', '\r']).count() - before.matches("\r\n").count();
    let column = 1 + before.chars().rev().take_while(|c| !matches!(c, '\n' | '\r')).count();
    (line, column)
}

/// Finds what git leaves in a file that it can't merge. A line of `=` alone may underline a heading.
fn conflict(text: &str) -> Checked {
    let mut offset = 0;
    for line in text.split_inclusive('\n') {
        // A banner has such signs on both sides of its words.
        let is_label = |rest: &str| rest.starts_with(' ') && !rest.trim_end().ends_with(['<', '>']);
        if ["<<<<<<<", ">>>>>>>"].iter().filter_map(|marker| line.strip_prefix(marker)).any(is_label) {
            return Err((offset, messages::CONFLICT));
        }
        offset += line.len();
    }
    Ok(())
}
