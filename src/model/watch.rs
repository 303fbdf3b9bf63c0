//! Describes which names of services or configurations a client watches (`spec/grpc.md` 7).
//!
//! Clients compare each notice with their own patterns, and drop it if none matches. So a pattern here means exactly
//! what it means to them, although that is less than the patterns of permissions can do.

use std::sync::Arc;

use super::configuration::Key;
use super::{GROUP_SEPARATOR, ServiceKey};

/// The maximum length of a pattern with its namespace, in bytes.
const MAX_PATTERN_BYTES: usize = 1024;
/// A service with a longer name, including its namespace and group, matches no pattern. Nobody could subscribe to it.
pub(crate) const MAX_NAME_BYTES: usize = 2048;

/// What a pattern is about.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) enum Kind {
    Services,
    Configurations,
}

/// The name of a service or of a configuration.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Name {
    Service(ServiceKey),
    Configuration(Key),
}

/// A name, split as patterns see it.
#[derive(Clone, Copy)]
pub(crate) struct Split<'a> {
    pub(crate) kind: Kind,
    pub(crate) namespace: &'a str,
    /// The group, and the plain name or the data id.
    pub(crate) parts: [&'a str; 2],
}

impl<'a> Split<'a> {
    /// Returns `None` if the name is too long, or if clients would split it wrongly, as they would `a@@b@@c`.
    pub(crate) fn of_service(key: &'a ServiceKey) -> Option<Self> {
        let name = key.plain_name();
        let group = key.name.strip_suffix(name)?.strip_suffix(GROUP_SEPARATOR)?;
        let is_plain = group == key.group() && !name.is_empty();
        let is_short = key.namespace.len() + key.name.len() <= MAX_NAME_BYTES;
        (is_plain && is_short).then_some(Self { kind: Kind::Services, namespace: &key.namespace, parts: [group, name] })
    }

    pub(crate) fn of_configuration(key: &'a Key) -> Self {
        Self { kind: Kind::Configurations, namespace: key.namespace(), parts: [key.group(), key.data_id()] }
    }
}

impl Name {
    pub(crate) fn split(&self) -> Option<Split<'_>> {
        match self {
            Self::Service(key) => Split::of_service(key),
            Self::Configuration(key) => Some(Split::of_configuration(key)),
        }
    }

    /// Returns the length of the name with its namespace and group.
    pub(crate) fn bytes(&self) -> usize {
        match self {
            Self::Service(key) => key.namespace.len() + key.name.len(),
            Self::Configuration(key) => key.as_str().len(),
        }
    }
}

/// A pattern in the form `NAMESPACE>>GROUP>>NAME`. The group and the name may begin or end with `*`.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) struct Pattern {
    /// The pattern as the client has written it. The client finds its watch by this text.
    pub(crate) text: Box<str>,
    pub(crate) kind: Kind,
    pub(crate) namespace: Box<str>,
    /// The patterns for the group and for the name.
    pub(crate) parts: [Part; 2],
}

/// The pattern for a group or for a name.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) struct Part {
    /// The text without its stars.
    pub(crate) literal: Box<str>,
    /// Whether the literal has to be at the start, and whether it has to be at the end.
    pub(crate) is_at_start: bool,
    pub(crate) is_at_end: bool,
}

impl Pattern {
    /// Reads a pattern, or says what is wrong with it.
    pub(crate) fn read(kind: Kind, text: &str) -> Result<Self, String> {
        if text.len() > MAX_PATTERN_BYTES {
            return Err(format!("a pattern may have {MAX_PATTERN_BYTES} bytes"));
        }
        let pieces: Vec<&str> = text.split(">>").collect();
        let ([namespace, group, name], false) = (&*pieces, pieces.iter().any(|piece| piece.trim().is_empty())) else {
            return Err(format!("the pattern {text:?} doesn't have the form NAMESPACE>>GROUP>>NAME"));
        };
        let parts = [Part::read(group), Part::read(name)];
        Ok(Self { text: text.into(), kind, namespace: (*namespace).into(), parts })
    }

    /// Whether the group or the name has a `*` in its middle, which doesn't mean to clients what people expect.
    pub(crate) fn has_inner_star(&self) -> bool {
        self.text.split(">>").any(|piece| piece.trim_matches('*').contains('*'))
    }

    pub(crate) fn matches(&self, name: Split<'_>) -> bool {
        (self.kind, &*self.namespace) == (name.kind, name.namespace)
            && self.parts.iter().zip(name.parts).all(|(part, text)| part.matches(text))
    }
}

impl Part {
    fn read(text: &str) -> Self {
        let (is_at_start, is_at_end) = (!text.starts_with('*'), !text.ends_with('*'));
        let literal = if is_at_start && is_at_end { text.into() } else { text.replace('*', "").into() };
        Self { literal, is_at_start, is_at_end }
    }

    fn matches(&self, text: &str) -> bool {
        match (self.is_at_start, self.is_at_end) {
            (true, true) => *text == *self.literal,
            (true, false) => text.starts_with(&*self.literal),
            (false, true) => text.ends_with(&*self.literal),
            (false, false) => text.contains(&*self.literal),
        }
    }
}

/// What a node tells a watching client.
#[derive(Clone)]
pub(crate) enum Notice {
    /// Some of the names that exist when a watch begins.
    First(Arc<Pattern>, Vec<Name>),
    /// The client has all of them.
    Complete(Arc<Pattern>),
    Added(Name),
    Removed(Name),
}

impl Notice {
    pub(crate) fn names(&self) -> &[Name] {
        match self {
            Self::First(_, names) => names,
            Self::Complete(_) => &[],
            Self::Added(name) | Self::Removed(name) => std::slice::from_ref(name),
        }
    }
}
