//! Describes the references by which a text names [values](super::value), such as `${nacre.value.db-host}`.
//!
//! People read the *source*, which has the references. Applications read the *filled* text, which has the values in
//! their place. A node only fills a text that has the [`MARK`], which it gets when it is published. So a text that an
//! earlier release has stored stays as it is.

use std::fmt;
use std::ops::Range;

use super::value::{self, MAX_NAME_BYTES};
use super::{Content, MAX_TEXT_BYTES, detail};
use crate::model::Metadata;
use crate::model::plural::first_of;

/// The beginning of every reference. A name and `}` follow.
pub(crate) const PREFIX: &str = "${nacre.value.";
/// The detail of a text with references. Its value is the format level whose rules of escaping apply.
const MARK: (&str, &str) = (detail::REFERENCES, "6");
/// A message names at most this many values.
const MAX_NAMED: usize = 20;

/// Returns the place of each reference in `text` with its name. A malformed one has no name, and ends with [`PREFIX`].
pub(crate) fn find(text: &str) -> impl Iterator<Item = (Range<usize>, Option<&str>)> {
    memchr::memmem::find_iter(text.as_bytes(), PREFIX).map(|start| {
        let after = start + PREFIX.len();
        let rest = text.get(after..).unwrap_or_default();
        let length = rest.bytes().take(MAX_NAME_BYTES).take_while(|byte| value::is_in_name(*byte)).count();
        match rest.split_at_checked(length) {
            Some((name, end)) if length > 0 && end.starts_with('}') => (start..after + length + 1, Some(name)),
            _ => (start..after, None),
        }
    })
}

/// Returns the `details` that `text` is stored with: they have the [`MARK`] exactly if it has references.
pub(crate) fn marked(details: Metadata, text: &str) -> Metadata {
    let has_references = text.contains(PREFIX);
    if !has_references && details.get(MARK.0).is_none() {
        return details;
    }
    details.iter().filter(|(name, _)| *name != MARK.0).chain(has_references.then_some(MARK)).collect()
}

impl Content {
    /// Whether applications get this text filled.
    pub(crate) fn has_references(&self) -> bool {
        self.detail(MARK.0) == Some(MARK.1)
    }
}

/// What has to be known about a source to fill it with any values.
#[derive(Debug, Default)]
pub(crate) struct Template {
    /// The parts that have references, in the order of the text.
    pub(crate) slots: Vec<Slot>,
    /// The names in these references, sorted and each once.
    pub(crate) names: Vec<Box<str>>,
}

impl Template {
    pub(crate) fn index_of(&self, name: &str) -> Option<usize> {
        self.names.binary_search_by(|used| (**used).cmp(name)).ok()
    }

    pub(crate) fn uses(&self, name: &str) -> bool {
        self.index_of(name).is_some()
    }
}

/// A part of a text that its parser reads as one value, with the quotes around it.
#[derive(Debug, Clone)]
pub(crate) struct Slot {
    pub(crate) place: Range<usize>,
    pub(crate) style: Style,
}

/// How a [`Slot`] is written.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Style {
    /// A whole text in a language without rules.
    Verbatim,
    YamlDoubleQuoted,
    YamlSingleQuoted,
    /// After `|` or `>`.
    YamlBlock,
    YamlPlain {
        is_in_brackets: bool,
    },
    JsonString,
    TomlBasic,
    TomlLiteral,
    /// Outside of quotes in JSON or TOML.
    Bare,
    XmlText,
    XmlAttribute,
    XmlCdata,
    PropertyKey,
    PropertyValue,
}

/// Why a text can't be filled. It never has the text of a value.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Flaw {
    /// Damage has left the source incomplete.
    Incomplete,
    /// The source breaks the rules of its language in this line, for this reason.
    Syntax(usize, String),
    /// This line has the beginning of a reference without a name and its end.
    Malformed(usize),
    /// This line has a reference outside of all values of its language.
    Misplaced(usize),
    /// The parser would not get exactly these values in this line. The last part says what helps.
    Unfit(usize, Vec<Box<str>>, &'static str),
    /// This line has a secret as a key, so another key could be compared with it.
    SecretKey(usize),
    /// All is well with stand-ins, but not with the texts of these secrets. Any detail would tell something about them.
    Secrets(Vec<Box<str>>),
    Missing(Vec<Box<str>>),
    /// The node lacks the key of these secrets.
    Locked(Vec<Box<str>>),
    /// The filled text would be blank or too large.
    Size,
}

impl Flaw {
    /// Whether the text of the value with this name is the cause.
    pub(crate) fn is_caused_by(&self, name: &str) -> bool {
        matches!(self, Self::Unfit(_, names, _) | Self::Secrets(names) if names.iter().any(|one| **one == *name))
    }
}

fn listed(noun: &str, names: &[Box<str>]) -> String {
    format!("the {noun}{} {}", if names.len() > 1 { "s" } else { "" }, first_of(names.iter(), MAX_NAMED))
}

impl fmt::Display for Flaw {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Incomplete => f.write_str("damage has left the text incomplete"),
            Self::Syntax(line, why) => write!(f, "line {line}: {why}; a text with references needs a valid syntax"),
            Self::Malformed(line) => write!(
                f,
                "line {line}: write a reference as {PREFIX}NAME}}, with a name of up to {MAX_NAME_BYTES} letters, digits, \
                 `-`, `_` and `.`, and without a default"
            ),
            Self::Misplaced(line) => write!(f, "line {line}: a reference can't stand here, only inside of a value"),
            Self::Unfit(line, names, remedy) => {
                write!(f, "line {line}: {} can't stand here; {remedy}", listed("value", names))
            }
            Self::SecretKey(line) => write!(f, "line {line}: a secret can't be a key, only a value"),
            Self::Secrets(names) => write!(f, "the text can't be filled with {}", listed("secret", names)),
            Self::Missing(names) => {
                let verb = if names.len() > 1 { "are" } else { "is" };
                write!(f, "{} {verb} missing; use `nacre values set`", listed("value", names))
            }
            Self::Locked(names) => write!(f, "this node lacks the key of {}", listed("secret", names)),
            Self::Size => write!(f, "the filled text would be blank, or have more than {MAX_TEXT_BYTES} bytes"),
        }
    }
}
