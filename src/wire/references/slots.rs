//! Cuts a source into the parts in which references can stand. Whatever lies between them is a sign or a comment.

use std::borrow::Cow;
use std::ops::Range;

use toml_parser::lexer::TokenKind;
use xmlparser::{Token as Xml, Tokenizer};

use crate::model::configuration::Kind;
use crate::model::configuration::reference::Style;
use crate::wire::syntax::tokens::{Token, Tokens};

/// A part of a text. It has no style if no value may stand in it, as in the name of an XML element.
pub(super) struct Part {
    pub(super) place: Range<usize>,
    pub(super) style: Option<Style>,
}

/// Returns the parts in their order, or `None` if the source can't be cut into tokens.
pub(super) fn of(language: Kind, source: &str) -> Option<Vec<Part>> {
    let body = source.strip_prefix('\u{feff}').unwrap_or(source);
    // Braces mean something in most languages, so a word of the same length stands in for each reference.
    let text = crate::wire::syntax::with_stand_ins(body, |_, length| "v".repeat(length));
    let (mut parts, offset) = (Vec::new(), source.len() - body.len());
    let mut add = |Range { start, end }, style| parts.push(Part { place: start + offset..end + offset, style });
    match language {
        Kind::Text | Kind::Html => add(0..text.len(), Some(Style::Verbatim)),
        Kind::Yaml => yaml(&text, &mut add)?,
        Kind::Json => json(&text, &mut add),
        Kind::Toml => toml(&text, &mut add),
        Kind::Xml => xml(&text, &mut add)?,
        Kind::Properties => properties(&text, &mut add),
    }
    Some(parts)
}

type Add<'a> = &'a mut dyn FnMut(Range<usize>, Option<Style>);

fn yaml(text: &str, add: Add<'_>) -> Option<()> {
    let (mut tokens, mut brackets) = (Tokens::new(text).ok()?, 0_usize);
    loop {
        let (start, token) = tokens.peek().ok()?;
        tokens.skip();
        match token {
            Token::End => return Some(()),
            Token::Sign('[' | '{') => brackets += 1,
            Token::Sign(']' | '}') => brackets = brackets.saturating_sub(1),
            Token::Plain(value) => {
                add(start..start + value.len(), Some(Style::YamlPlain { is_in_brackets: brackets > 0 }));
            }
            Token::Quoted(value) => match text.as_bytes().get(start) {
                Some(b'"') => add(start..start + value.len() + 2, Some(Style::YamlDoubleQuoted)),
                Some(b'\'') => add(start..start + value.len() + 2, Some(Style::YamlSingleQuoted)),
                _ => add(start..start + value.len(), Some(Style::YamlBlock)),
            },
            Token::Alias(name) | Token::Anchor(name) | Token::Tag(name) => add(start..start + name.len(), None),
            Token::Sign(_) | Token::Directive | Token::DocumentStart | Token::DocumentEnd => {}
            Token::BlockList | Token::BlockMapping | Token::BlockEnd => {}
        }
    }
}

/// Returns the offset of the first byte from `start` on that `ends` something. A backslash hides the byte after it.
fn end_of(text: &str, start: usize, ends: impl Fn(u8) -> bool) -> usize {
    let mut at = start;
    loop {
        match text.as_bytes().get(at..).unwrap_or_default() {
            [b'\\', b'\r', b'\n', ..] => at += 3,
            [b'\\', _, ..] => at += 2,
            [byte, ..] if !ends(*byte) => at += 1,
            _ => return at,
        }
    }
}

/// Returns JSON with blanks in the place of its comments, which Spring and .NET allow. Line ends stay.
pub(super) fn without_comments(json: &str) -> Cow<'_, str> {
    let mut code = Cow::Borrowed(json);
    let mut at = 0;
    while let Some(rest) = json.as_bytes().get(at..).filter(|rest| !rest.is_empty()) {
        let comment_bytes = match rest {
            [b'"', ..] => {
                at = end_of(json, at + 1, |byte| byte == b'"');
                None
            }
            [b'/', b'/', ..] => Some(memchr::memchr2(b'\n', b'\r', rest).unwrap_or(rest.len())),
            // A comment without an end stays, so that the syntax check finds it.
            [b'/', b'*', inner @ ..] => match memchr::memmem::find(inner, b"*/") {
                Some(length) => Some(length + "/**/".len()),
                None => break,
            },
            _ => None,
        };
        if let Some(length) = comment_bytes {
            let blank = |byte: &u8| if matches!(byte, b'\n' | b'\r') { char::from(*byte) } else { ' ' };
            code.to_mut().replace_range(at..at + length, &String::from_iter(rest.iter().take(length).map(blank)));
        }
        at += comment_bytes.unwrap_or(1);
    }
    code
}

/// Whether XML says that its bytes are not UTF-8.
pub(super) fn declares_other_charset(xml: &str) -> bool {
    let Some(Ok(Xml::Declaration { encoding: Some(name), .. })) = Tokenizer::from(xml).next() else { return false };
    !name.eq_ignore_ascii_case("UTF-8")
}

fn json(text: &str, add: Add<'_>) {
    let is_sign = |byte: u8| byte.is_ascii_whitespace() || b"[]{}:,\"".contains(&byte);
    let mut at = 0;
    while let Some(&byte) = text.as_bytes().get(at) {
        let start = at;
        if byte == b'"' {
            at = text.len().min(end_of(text, at + 1, |byte| byte == b'"') + 1);
            add(start..at, Some(Style::JsonString));
        } else if is_sign(byte) {
            at += 1;
        } else {
            at = end_of(text, at, is_sign);
            add(start..at, Some(Style::Bare));
        }
    }
}

fn toml(text: &str, add: Add<'_>) {
    for token in toml_parser::Source::new(text).lex() {
        let style = match token.kind() {
            TokenKind::BasicString | TokenKind::MlBasicString => Style::TomlBasic,
            TokenKind::LiteralString | TokenKind::MlLiteralString => Style::TomlLiteral,
            TokenKind::Atom => Style::Bare,
            _ => continue,
        };
        add(token.span().start()..token.span().end(), Some(style));
    }
}

fn xml(text: &str, add: Add<'_>) -> Option<()> {
    for token in Tokenizer::from(text) {
        match token.ok()? {
            Xml::Text { text } => add(text.range(), Some(Style::XmlText)),
            Xml::Cdata { span, .. } => add(span.range(), Some(Style::XmlCdata)),
            Xml::Attribute { value, span, .. } => {
                add(span.start()..value.start() - 1, None);
                add(value.start() - 1..span.end(), Some(Style::XmlAttribute));
            }
            Xml::Comment { .. } => {}
            other => add(other.span().range(), None),
        }
    }
    Some(())
}

fn properties(text: &str, add: Add<'_>) {
    let is_break = |byte: u8| matches!(byte, b'\n' | b'\r');
    let mut at = 0;
    while let Some(&byte) = text.as_bytes().get(at) {
        if byte.is_ascii_whitespace() {
            at += 1;
        } else if matches!(byte, b'#' | b'!') {
            at += text.bytes().skip(at).take_while(|byte| !is_break(*byte)).count();
        } else {
            let middle = end_of(text, at, |byte| byte.is_ascii_whitespace() || matches!(byte, b'=' | b':'));
            add(at..middle, Some(Style::PropertyKey));
            at = end_of(text, middle, is_break);
            add(middle..at, Some(Style::PropertyValue));
        }
    }
}
