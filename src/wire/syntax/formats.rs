//! Checks JSON, XML, TOML and properties. The messages of the libraries may quote the text, so none is passed on.

use std::collections::HashSet;

use serde::de::IgnoredAny;
use toml_parser::lexer::TokenKind;
use toml_parser::parser::{RecursionGuard, parse_document};
use toml_parser::{ParseError, Source};
use xmlparser::{ElementEnd, Reference, StrSpan, Stream, Token, Tokenizer};

use super::Checked;
use super::messages::{self, MAX_DEPTH, MAX_TOML_TOKENS};

pub(super) fn json(text: &str) -> Checked {
    // serde_json has no limit for the depth of a value that it ignores.
    let (mut depth, mut is_quoted, mut bytes) = (0_usize, false, text.bytes().enumerate());
    while let Some((at, byte)) = bytes.next() {
        match (byte, is_quoted) {
            (b'"', _) => is_quoted = !is_quoted,
            (b'\\', true) => _ = bytes.next(),
            (b'[' | b'{', false) if depth == MAX_DEPTH => return Err((at, messages::DEEP)),
            (b'[' | b'{', false) => depth += 1,
            (b']' | b'}', false) => depth = depth.saturating_sub(1),
            _ => {}
        }
    }
    let Err(error) = serde_json::from_str::<IgnoredAny>(text) else { return Ok(()) };
    if error.is_eof() {
        return Err((text.trim_end().len(), messages::CUT_OFF));
    }
    Err(((line_start(text, error.line()) + error.column()).saturating_sub(1), messages::NOT_JSON))
}

/// Returns the offset of a line as the libraries count them: from 1, and by LF alone.
fn line_start(text: &str, line: usize) -> usize {
    text.split_inclusive('\n').take(line.saturating_sub(1)).map(str::len).sum()
}

/// Checks that XML is well-formed. No entity is expanded, so any name may be one if there is a document type.
pub(super) fn xml(text: &str) -> Checked {
    let (mut open, mut attributes) = (Vec::new(), HashSet::new());
    let (mut has_type, mut has_root) = (false, false);
    for token in Tokenizer::from(text) {
        let token = token.map_err(|error| {
            let start = line_start(text, error.pos().row as usize);
            let before = text.get(start..).unwrap_or_default().chars().take(error.pos().col.saturating_sub(1) as usize);
            (start + before.map(char::len_utf8).sum::<usize>(), messages::UNEXPECTED)
        })?;
        match token {
            Token::DtdStart { .. } | Token::EmptyDtd { .. } => has_type = true,
            Token::ElementStart { span, .. } if open.len() == MAX_DEPTH => return Err((span.start(), messages::DEEP)),
            Token::ElementStart { prefix, local, span } => {
                open.push(((prefix.as_str(), local.as_str()), span.start()));
                (attributes, has_root) = (HashSet::new(), true);
            }
            Token::Attribute { prefix, local, value, span } => {
                if !attributes.insert((prefix.as_str(), local.as_str())) {
                    return Err((span.start(), messages::REPEATED_ATTRIBUTE));
                }
                references(value, has_type)?;
            }
            Token::ElementEnd { end: ElementEnd::Empty, .. } => _ = open.pop(),
            Token::ElementEnd { end: ElementEnd::Close(prefix, local), span } => {
                let ended = open.pop().filter(|(name, _)| *name == (prefix.as_str(), local.as_str()));
                ended.ok_or((span.start(), messages::END_TAG))?;
            }
            Token::Text { text } => references(text, has_type)?,
            _ => {}
        }
    }
    match open.pop() {
        Some((_, start)) => Err((start, messages::UNCLOSED)),
        None if has_root => Ok(()),
        None => Err((text.trim_end().len(), messages::CUT_OFF)),
    }
}

fn references(part: StrSpan<'_>, has_type: bool) -> Checked {
    for (at, _) in part.match_indices('&') {
        match Stream::from(part.get(at..).unwrap_or_default()).consume_reference() {
            Ok(Reference::Char(_)) => {}
            Ok(Reference::Entity(_)) if has_type => {}
            Ok(Reference::Entity(_)) | Err(_) => return Err((part.start() + at, messages::REFERENCE)),
        }
    }
    Ok(())
}

pub(super) fn toml(text: &str) -> Checked {
    limit_toml(text)?;
    // The crate `toml` goes on after a misplaced sign, and could then nest tables deeper than the limit foresees.
    let mut misplaced: Option<ParseError> = None;
    let tokens = Source::new(text).lex().into_vec();
    parse_document(&tokens, &mut RecursionGuard::new(&mut (), MAX_DEPTH as u32), &mut misplaced);
    drop(tokens);
    if let Some(error) = misplaced {
        return Err((error.unexpected().map_or(0, |span| span.start()), messages::UNEXPECTED));
    }
    let Err(error) = toml::de::DeTable::parse(text) else { return Ok(()) };
    let message = match error.message() {
        said if said.contains("recurs") => messages::DEEP_TOML,
        said if said.starts_with("duplicate key") => messages::REPEATED_KEY,
        _ => messages::UNEXPECTED,
    };
    Err((error.span().map_or(0, |span| span.start), message))
}

/// Refuses TOML whose tables would take too much memory, or too much of the stack when they are dropped.
fn limit_toml(text: &str) -> Checked {
    // Each open bracket has the token that closes it, and the number of dots in the keys that lead to it.
    let (mut open, mut dots) = (Vec::new(), 0);
    for (count, token) in Source::new(text).lex().enumerate() {
        match token.kind() {
            TokenKind::Dot => dots += 1,
            TokenKind::LeftSquareBracket => open.push((TokenKind::RightSquareBracket, dots)),
            TokenKind::LeftCurlyBracket => open.push((TokenKind::RightCurlyBracket, dots)),
            TokenKind::Newline if open.is_empty() => dots = 0,
            TokenKind::Comma => dots = open.last().map_or(dots, |(_, outer)| *outer),
            other => _ = open.pop_if(|(end, _)| *end == other),
        }
        if dots + open.len() > MAX_DEPTH {
            return Err((token.span().start(), messages::DEEP));
        }
        if count > MAX_TOML_TOKENS {
            return Err((token.span().start(), messages::LONG_TOML));
        }
    }
    Ok(())
}

/// Java refuses only one thing in properties: a `\u` without four hexadecimal digits, as in `C:\users`.
pub(super) fn properties(text: &str) -> Checked {
    let (mut is_line_start, mut bytes) = (true, text.bytes().enumerate().peekable());
    while let Some((at, byte)) = bytes.next() {
        match byte {
            b'\n' | b'\r' => is_line_start = true,
            b' ' | b'\t' | b'\x0c' => {}
            b'#' | b'!' if is_line_start => _ = bytes.find(|(_, byte)| matches!(byte, b'\n' | b'\r')),
            b'\\' => {
                is_line_start = false;
                let digits = text.as_bytes().get(at + 2..at + 6).filter(|all| all.iter().all(u8::is_ascii_hexdigit));
                match bytes.next() {
                    Some((_, b'u')) if digits.is_none() => return Err((at, messages::ESCAPE)),
                    Some((_, b'\r')) => _ = bytes.next_if(|(_, byte)| *byte == b'\n'),
                    _ => {}
                }
            }
            _ => is_line_start = false,
        }
    }
    Ok(())
}
