//! Describes the references by which a text names [values](super::value), such as `${nacre.value.db-host}`.
//!
//! People read the *source*, which has the references. Applications read the *filled* text, which has the values in
//! their place. A node only fills a text that has a *mark*, which it gets when it is published. The mark is the lowest
//! format level whose rules can read the text. So a text that an earlier release has stored is delivered as before.

use std::fmt;
use std::ops::Range;

use super::value::{self, MAX_NAME_BYTES};
use super::{Content, Kind, MAX_TEXT_BYTES, detail};
use crate::model::Metadata;
use crate::model::format::{ENCODINGS, Level, VALUES};
use crate::model::plural::first_of;

/// The beginning of every reference. A name follows, and then one of the [`ENDS`].
pub(crate) const PREFIX: &str = "${nacre.value.";
const ENDS: [(&str, Option<Encoding>); 3] =
    [("}", None), ("|url}", Some(Encoding::Url)), ("|raw}", Some(Encoding::Raw))];
/// How the detail [`detail::REFERENCES`] spells each mark.
const MARKS: [(Level, &str); 2] = [(VALUES, "6"), (ENCODINGS, "7")];
/// A message names at most this many values.
const MAX_NAMED: usize = 20;

/// A well-formed reference.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Reference<'t> {
    pub(crate) name: &'t str,
    pub(crate) encoding: Option<Encoding>,
}

/// What a reference does to its value before that is escaped for the language of the text.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Encoding {
    /// The value is percent-encoded.
    Url,
    /// Nothing is done, and the author has said that this is meant.
    Raw,
}

/// Returns each reference in `text` with its place. A malformed one is `None`, and its place ends with [`PREFIX`].
pub(crate) fn find(text: &str) -> impl Iterator<Item = (Range<usize>, Option<Reference<'_>>)> {
    memchr::memmem::find_iter(text.as_bytes(), PREFIX).map(|start| {
        let after = start + PREFIX.len();
        let rest = text.get(after..).unwrap_or_default();
        let length = rest.bytes().take(MAX_NAME_BYTES).take_while(|byte| value::is_in_name(*byte)).count();
        let (name, rest) = rest.split_at(length);
        match ENDS.into_iter().find(|(end, _)| rest.starts_with(end)) {
            Some((end, encoding)) if length > 0 => {
                (start..after + length + end.len(), Some(Reference { name, encoding }))
            }
            _ => (start..after, None),
        }
    })
}

/// Returns the name in each well-formed reference of `text`.
pub(crate) fn names(text: &str) -> impl Iterator<Item = &str> {
    find(text).filter_map(|(_, found)| Some(found?.name))
}

/// Returns `details` with this `mark`, or without any.
pub(crate) fn marked(details: Metadata, mark: Option<Level>) -> Metadata {
    if mark.is_none() && details.get(detail::REFERENCES).is_none() {
        return details;
    }
    let new = MARKS.into_iter().find(|(level, _)| Some(*level) == mark).map(|(_, word)| (detail::REFERENCES, word));
    details.iter().filter(|(name, _)| *name != detail::REFERENCES).chain(new).collect()
}

impl Content {
    /// Returns the mark of this text, if applications get it filled.
    pub(crate) fn level_of_references(&self) -> Option<Level> {
        let mark = self.detail(detail::REFERENCES)?;
        MARKS.into_iter().find(|(_, word)| *word == mark).map(|(level, _)| level)
    }

    pub(crate) fn has_references(&self) -> bool {
        self.level_of_references().is_some()
    }
}

/// What has to be known about a source to fill it with any values.
#[derive(Debug, Default)]
pub(crate) struct Template {
    /// The parts that have references, in the order of the text.
    pub(crate) slots: Box<[Slot]>,
    /// The names in these references, sorted and each once.
    pub(crate) names: Box<[Box<str>]>,
    /// Whether this is JSON that may have comments.
    pub(crate) allows_comments: bool,
    /// Whether this is XML that declares another charset than UTF-8, so that only ASCII arrives unchanged.
    pub(crate) is_limited_to_ascii: bool,
}

impl Template {
    /// Returns what this counts for in the quota, in bytes. It is about the memory that its references take.
    pub(crate) fn weight(&self) -> usize {
        size_of_val(&*self.slots) + self.names.iter().map(|name| size_of_val(name) + name.len()).sum::<usize>()
    }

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
    /// The text can be filled, but an application would read something else than its values.
    Hazard(Hazard),
}

/// A way in which an application misreads a text that can be filled. No change may bring one about.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Hazard {
    /// The type names another language than the extension, by which Spring chooses its parser.
    Languages { kind: Kind, extension: Kind },
    /// Nothing says in which language this secret is read.
    NoLanguage(Box<str>),
    /// This line has this secret in a URL, without an [`Encoding`].
    Url(usize, Box<str>),
    /// This secret has a blank where the text of an XML element begins or ends, and Spring drops that.
    Trimmed(Box<str>),
    /// This line has something that is nearly a reference.
    Slip(usize),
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
                 `-`, `_` and `.`, and without a default; only |url or |raw may follow the name"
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
            Self::Hazard(hazard) => hazard.fmt(f),
        }
    }
}

impl fmt::Display for Hazard {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Languages { kind, extension } => {
                let [kind, extension] = [kind.name(), extension.name()];
                write!(
                    f,
                    "values would be escaped for the type {kind}, but Spring reads this data ID as {extension}; change \
                     the type to {extension}"
                )
            }
            Self::NoLanguage(name) => write!(
                f,
                "neither an extension nor a type says how to escape the secret {name}; choose the type that \
                 applications read, or write {PREFIX}{name}|raw}} to insert it as it is"
            ),
            Self::Url(line, name) => write!(
                f,
                "line {line}: the secret {name} stands in a URL; write {PREFIX}{name}|url}} to percent-encode it, or \
                 {PREFIX}{name}|raw}} if it needs no encoding"
            ),
            // The cause would tell something about the secret.
            Self::Trimmed(name) => {
                write!(f, "applications can't read the secret {name} exactly here; choose another text for it")
            }
            Self::Slip(line) => write!(
                f,
                "line {line}: this is nearly a reference; write it as {PREFIX}NAME}} without blanks, also for a secret"
            ),
        }
    }
}
