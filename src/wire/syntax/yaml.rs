//! Checks YAML as Spring Boot loads it: the order of the tokens, and then keys, tags and aliases. No value is built.
//!
//! One rule differs on purpose. Spring Boot refuses unknown tags everywhere, but here a mapping may have any, because
//! other readers need them, as ShardingSphere does `!SHARDING`.

use std::collections::{HashMap, HashSet};
use std::sync::LazyLock;

use regex::bytes::Regex;

use super::Checked;
use super::messages::{self, MAX_UNFOLDED, MAX_YAML_DEPTH, VALUE_BYTES};
use super::tokens::{Token, Tokens};

/// The unquoted values that Spring Boot takes for numbers.
static NUMBER: LazyLock<Option<Regex>> = LazyLock::new(|| {
    let whole = "0|[1-9][0-9_]*(:[0-5]?[0-9])*|0_*[0-7][0-7_]*|0b_*[01][01_]*|0x_*[0-9a-fA-F][0-9a-fA-F_]*";
    let fraction = r"([0-9][0-9_]*\.[0-9_]*|\.[0-9_]+)([eE][-+]?[0-9]+)?|[0-9][0-9_]*[eE][-+]?[0-9]+";
    Regex::new(&format!("^[-+]?({whole}|{fraction})$")).ok()
});

/// What the checks need to know about a value. Two keys are the same if their shapes are equal.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
enum Shape<'t> {
    Text(&'t str),
    Number(&'t str),
    Bool(bool),
    Null,
    /// The key `<<`.
    Merge,
    Mapping,
    List {
        has_only_mappings: bool,
    },
}

impl<'t> Shape<'t> {
    fn of_plain(value: &'t str) -> Self {
        let may_be_number = value.starts_with(|c: char| c.is_ascii_digit() || "+-.".contains(c));
        match value {
            "true" | "True" | "TRUE" | "yes" | "Yes" | "YES" | "on" | "On" | "ON" => Self::Bool(true),
            "false" | "False" | "FALSE" | "no" | "No" | "NO" | "off" | "Off" | "OFF" => Self::Bool(false),
            "~" | "null" | "Null" | "NULL" => Self::Null,
            "<<" => Self::Merge,
            _ if may_be_number && NUMBER.as_ref().is_some_and(|all| all.is_match(value.as_bytes())) => {
                Self::Number(value)
            }
            _ => Self::Text(value),
        }
    }

    /// Returns the shape that a value has with a tag, or `None` if the tag doesn't fit.
    fn tagged(self, tag: &str) -> Option<Self> {
        let verbatim = || tag.strip_prefix("!<tag:yaml.org,2002:")?.strip_suffix('>');
        match (tag.strip_prefix("!!").or_else(verbatim), self) {
            _ if tag == "!" => Some(self),
            (Some("seq" | "omap" | "pairs"), Self::List { .. }) | (Some("map" | "set"), Self::Mapping) => Some(self),
            (Some("seq" | "omap" | "pairs" | "str" | "int" | "float" | "bool" | "null"), Self::Mapping) => None,
            (_, Self::Mapping) => Some(self),
            (_, Self::List { .. }) => None,
            (Some("int" | "float"), Self::Text(value) | Self::Number(value)) => {
                Some(Self::of_plain(value)).filter(|shape| matches!(shape, Self::Number(_)))
            }
            (Some("str"), Self::Number(value)) => Some(Self::Text(value)),
            (Some("str" | "bool" | "null" | "binary" | "timestamp"), _) => Some(self),
            _ => None,
        }
    }
}

/// Where a value stands.
#[derive(Clone, Copy, Default)]
struct Position {
    depth: usize,
    /// Inside of a list, Spring Boot fails on every key that is not a text.
    is_in_list: bool,
    /// The value of a key may be a list that is not indented.
    is_in_block_mapping: bool,
}

struct Reader<'t> {
    tokens: Tokens<'t>,
    /// The shape of each anchor's value, and the number of values in it. This is `None` until the value has ended.
    anchors: HashMap<&'t str, Option<(Shape<'t>, usize)>>,
    /// How many values were written out so far, and how many more the aliases stand for.
    written: usize,
    unfolded: usize,
    /// A key with this word in it ends the reading.
    barred: Option<&'t str>,
}

/// Whether Spring Boot takes an unquoted value for a text.
pub(in crate::wire) fn is_text(plain: &str) -> bool {
    matches!(Shape::of_plain(plain), Shape::Text(_))
}

pub(super) fn check(text: &str) -> Checked {
    read(text, None)
}

/// Returns the offset of the first key that has `word` in it, also by an alias. The text must have no mistake.
pub(in crate::wire) fn key_with(text: &str, word: &str) -> Option<usize> {
    read(text, Some(word)).err().map(|(offset, _)| offset)
}

fn read<'t>(text: &'t str, barred: Option<&'t str>) -> Checked {
    let mut reader = Reader { tokens: Tokens::new(text)?, anchors: HashMap::new(), written: 0, unfolded: 0, barred };
    if !matches!(reader.tokens.peek()?.1, Token::Directive | Token::DocumentStart | Token::End) {
        reader.required(Position::default())?;
    }
    loop {
        while reader.take(Token::DocumentEnd)? {}
        if reader.take(Token::End)? {
            return Ok(());
        }
        while reader.take(Token::Directive)? {}
        reader.expect(Token::DocumentStart)?;
        reader.anchors = HashMap::new();
        reader.value(Position::default())?;
    }
}

impl<'t> Reader<'t> {
    /// Moves past the next token if it is `wanted`.
    fn take(&mut self, wanted: Token<'t>) -> Checked<bool> {
        let is_next = self.tokens.peek()?.1 == wanted;
        if is_next {
            self.tokens.skip();
        }
        Ok(is_next)
    }

    fn expect(&mut self, wanted: Token<'t>) -> Checked {
        if self.take(wanted)? { Ok(()) } else { self.unexpected() }
    }

    fn unexpected<T>(&mut self) -> Checked<T> {
        Err(match self.tokens.peek()? {
            (at, Token::BlockList | Token::BlockMapping | Token::Sign('-' | '?')) => (at, messages::INDENTATION),
            (at, Token::End) => (at, messages::CUT_OFF),
            (at, _) => (at, messages::UNEXPECTED),
        })
    }

    /// Reads a value that must not be left out.
    fn required(&mut self, position: Position) -> Checked<Shape<'t>> {
        let before = self.tokens.peek()?;
        let shape = self.value(position)?;
        if self.tokens.peek()? == before { self.unexpected() } else { Ok(shape) }
    }

    /// Reads a value with its anchor and tag. One that is left out is null.
    fn value(&mut self, position: Position) -> Checked<Shape<'t>> {
        let (start, first) = self.tokens.peek()?;
        if let Token::Alias(name) = first {
            self.tokens.skip();
            // An alias inside of its own anchor's value unfolds without end.
            let known = self.anchors.get(name).ok_or((start, messages::ALIAS))?;
            let fitting = known.filter(|(_, size)| self.unfolded + size <= MAX_UNFOLDED);
            let (shape, size) = fitting.ok_or((start, messages::UNFOLDS))?;
            self.unfolded += size;
            return Ok(shape);
        }
        if position.depth > MAX_YAML_DEPTH {
            return Err((start, messages::DEEP_YAML));
        }
        let (mut anchor, mut tag) = (None, None);
        loop {
            match self.tokens.peek()?.1 {
                Token::Anchor(name) if anchor.is_none() => anchor = Some(name),
                Token::Tag(name) if tag.is_none() => tag = Some(name),
                _ => break,
            }
            self.tokens.skip();
        }
        let before = self.written + self.unfolded;
        self.written += 1;
        self.anchors.extend(anchor.map(|name| (name, None)));
        let shape = self.content(position)?;
        let shape = tag.map_or(Some(shape), |tag| shape.tagged(tag)).ok_or((start, messages::TAG))?;
        self.anchors.extend(anchor.map(|name| (name, Some((shape, self.written + self.unfolded - before)))));
        Ok(shape)
    }

    fn content(&mut self, position: Position) -> Checked<Shape<'t>> {
        let inner = Position { depth: position.depth + 1, is_in_block_mapping: false, ..position };
        let (start, token) = self.tokens.peek()?;
        if token == Token::Sign('-') && position.is_in_block_mapping {
            return self.block_list(inner);
        }
        let read: fn(&mut Self, Position) -> Checked<Shape<'t>> = match token {
            Token::Plain(value) | Token::Quoted(value) => {
                self.tokens.skip();
                self.written += value.len() / VALUE_BYTES;
                return Ok(if matches!(token, Token::Plain(_)) { Shape::of_plain(value) } else { Shape::Text(value) });
            }
            Token::BlockList => Self::block_list,
            Token::BlockMapping => Self::block_mapping,
            Token::Sign('[') => Self::bracket_list,
            Token::Sign('{') => Self::bracket_mapping,
            _ => return Ok(Shape::Null),
        };
        self.tokens.skip();
        let shape = read(self, inner)?;
        let end = match token {
            Token::Sign('[') => Token::Sign(']'),
            Token::Sign('{') => Token::Sign('}'),
            _ => Token::BlockEnd,
        };
        match self.tokens.peek()?.1 {
            Token::End | Token::DocumentStart => Err((start, messages::UNCLOSED)),
            // No indentation counts in brackets. This is a second key in one line, or the `?` of an address.
            Token::Sign('?' | '-') if end != Token::BlockEnd => Err((self.tokens.peek()?.0, messages::UNEXPECTED)),
            _ => self.expect(end).map(|()| shape),
        }
    }

    fn block_list(&mut self, position: Position) -> Checked<Shape<'t>> {
        let mut has_only_mappings = true;
        while self.take(Token::Sign('-'))? {
            has_only_mappings &= self.value(Position { is_in_list: true, ..position })? == Shape::Mapping;
        }
        Ok(Shape::List { has_only_mappings })
    }

    fn block_mapping(&mut self, position: Position) -> Checked<Shape<'t>> {
        let mut keys = HashSet::new();
        while self.tokens.peek()?.1 == Token::Sign('?') {
            self.pair(Position { is_in_block_mapping: true, ..position }, &mut keys)?;
        }
        Ok(Shape::Mapping)
    }

    fn bracket_list(&mut self, position: Position) -> Checked<Shape<'t>> {
        let (position, mut has_only_mappings) = (Position { is_in_list: true, ..position }, true);
        loop {
            match self.tokens.peek()?.1 {
                Token::Sign(']') | Token::End => break,
                Token::Sign('?') => {
                    self.pair(Position { depth: position.depth + 1, ..position }, &mut HashSet::new())?
                }
                _ => has_only_mappings &= self.required(position)? == Shape::Mapping,
            }
            if !self.take(Token::Sign(','))? {
                break;
            }
        }
        Ok(Shape::List { has_only_mappings })
    }

    fn bracket_mapping(&mut self, position: Position) -> Checked<Shape<'t>> {
        let mut keys = HashSet::new();
        while !matches!(self.tokens.peek()?.1, Token::Sign('}') | Token::End) {
            self.pair(position, &mut keys)?;
            if !self.take(Token::Sign(','))? {
                break;
            }
        }
        Ok(Shape::Mapping)
    }

    /// Reads a key and its value. `keys` are the earlier keys of the mapping.
    fn pair(&mut self, position: Position, keys: &mut HashSet<Shape<'t>>) -> Checked {
        let start = self.tokens.peek()?.0;
        let is_marked = self.take(Token::Sign('?'))?;
        let key = if is_marked { self.value(position)? } else { self.required(position)? };
        let value = if is_marked && self.take(Token::Sign(':'))? { self.value(position)? } else { Shape::Null };
        let is_mergeable = matches!(value, Shape::Mapping | Shape::List { has_only_mappings: true });
        let message = match key {
            Shape::Text(text) if self.barred.is_some_and(|word| text.contains(word)) => messages::UNEXPECTED,
            Shape::Merge if is_mergeable => return Ok(()),
            Shape::Merge => messages::MERGE,
            _ if value == Shape::Merge => messages::MERGE,
            Shape::Null => messages::KEY_NOT_TEXT,
            _ if position.is_in_list && !matches!(key, Shape::Text(_)) => messages::KEY_NOT_TEXT,
            Shape::Text(_) | Shape::Number(_) | Shape::Bool(_) if !keys.insert(key) => messages::REPEATED_KEY,
            _ => return Ok(()),
        };
        Err((start, message))
    }
}
