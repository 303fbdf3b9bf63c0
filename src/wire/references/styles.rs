//! Writes a value in each [`Style`], and reads a slot as the parsers of applications do.

use std::borrow::Cow;
use std::sync::LazyLock;

use regex::bytes::Regex;
use xmlparser::{Reference, Stream, Token as Xml, Tokenizer};
use yaml_rust2::parser::{Event, Parser};

use crate::model::configuration::reference::Style;
use crate::wire::syntax::tokens::{Token, Tokens};
use crate::wire::syntax::yaml;

/// The unquoted values that Spring Boot takes for texts, but SnakeYAML alone or the readers of Go or Python don't.
static DISPUTED: LazyLock<Option<Regex>> = LazyLock::new(|| {
    let numbers =
        r"[-+]?(0[oOxXbB][0-9a-fA-F_]+|[0-9][0-9_]*((:[0-5]?[0-9])+(\.[0-9_]*)?)?|\.(inf|Inf|INF|nan|NaN|NAN))";
    Regex::new(&format!("^({numbers}|[0-9]{{4}}-[0-9][0-9]?-[0-9][0-9]?([Tt ][ -~]*)?|[yYnN=])$")).ok()
});

/// Whether the style has an escape for every character that its language allows.
pub(super) fn takes_every_text(style: Style) -> bool {
    use Style::{Bare, TomlLiteral, YamlBlock, YamlPlain, YamlSingleQuoted};
    !matches!(style, YamlSingleQuoted | YamlBlock | YamlPlain { .. } | TomlLiteral | Bare)
}

/// Says what helps if a value doesn't come out equal.
pub(super) fn remedy(style: Style) -> &'static str {
    match style {
        _ if !takes_every_text(style) => "applications would read something else, so put double quotes around it",
        Style::XmlText | Style::XmlAttribute | Style::XmlCdata => {
            "XML can't have all of its characters, or not beside those around it"
        }
        _ => "together with the characters around it, applications would read something else",
    }
}

/// Says what helps if a secret stands in a style that doesn't take every text.
pub(super) fn remedy_for_secret(style: Style) -> &'static str {
    if style == Style::YamlBlock {
        "a secret needs double quotes around the whole value, so write this block as one such string, with \\n for a line \
         end and \\\" for an inner quote"
    } else {
        "a secret needs double quotes around the whole value, with \\\" for an inner quote"
    }
}

/// Returns what ends a line within a slot and begins the next one.
pub(super) fn line_end(style: Style, written: &str) -> String {
    if style != Style::YamlBlock {
        return String::new();
    }
    let first = written.lines().skip(1).find(|line| !line.trim().is_empty()).unwrap_or_default();
    ["\n", first.strip_suffix(first.trim_start_matches(' ')).unwrap_or_default()].concat()
}

/// Returns `value` as it has to stand in a slot with this style and this [`line_end`].
pub(super) fn escape<'v>(style: Style, line_end: &str, value: &'v str) -> Cow<'v, str> {
    match style {
        Style::Verbatim | Style::YamlPlain { .. } | Style::TomlLiteral | Style::Bare | Style::XmlCdata => value.into(),
        Style::YamlSingleQuoted => value.replace('\'', "''").into(),
        Style::YamlBlock => value.replace('\n', line_end).into(),
        Style::YamlDoubleQuoted | Style::JsonString | Style::TomlBasic => with_backslashes(style, value).into(),
        Style::PropertyKey | Style::PropertyValue => with_backslashes(style, value).into(),
        Style::XmlText | Style::XmlAttribute => with_entities(style, value).into(),
    }
}

/// Returns the text of XML that means the same as a CDATA section with this `content`, whatever stands beside it.
pub(super) fn in_place_of_section(content: &str) -> String {
    with_entities(Style::XmlAttribute, content).replace(']', "&#93;")
}

/// Returns text of XML with a character reference for everything but ASCII.
pub(super) fn in_ascii(text: &str) -> String {
    let mut ascii = String::with_capacity(text.len());
    for c in text.chars() {
        if c.is_ascii() { ascii.push(c) } else { ascii += &format!("&#{};", u32::from(c)) }
    }
    ascii
}

fn with_backslashes(style: Style, value: &str) -> String {
    let is_property = matches!(style, Style::PropertyKey | Style::PropertyValue);
    let mut escaped = String::with_capacity(value.len());
    for (at, c) in value.char_indices() {
        // Readers drop some characters at the ends of a line, or take them for the separator of a property.
        let needs_code = match c {
            ' ' => style == Style::PropertyKey || style != Style::JsonString && (at == 0 || at + 1 == value.len()),
            '=' | ':' => style == Style::PropertyKey || is_property && at == 0,
            '#' | '!' => style == Style::PropertyKey,
            '\u{2028}' | '\u{2029}' | '\u{feff}' | '\u{fffe}' | '\u{ffff}' => true,
            // Java reads the bytes of properties as Latin-1.
            _ => c.is_control() || is_property && !c.is_ascii(),
        };
        match c {
            '\\' => escaped += r"\\",
            '\n' => escaped += r"\n",
            '\r' => escaped += r"\r",
            '\t' => escaped += r"\t",
            '"' if !is_property => escaped += "\\\"",
            // SnakeYAML fails on a pair of surrogates at the end of its buffer.
            '\u{10000}'.. if style == Style::YamlDoubleQuoted => escaped += &format!("\\U{:08X}", u32::from(c)),
            _ if needs_code => escaped.extend(c.encode_utf16(&mut [0; 2]).iter().map(|unit| format!("\\u{unit:04X}"))),
            _ => escaped.push(c),
        }
    }
    escaped
}

fn with_entities(style: Style, value: &str) -> String {
    let mut escaped = String::with_capacity(value.len());
    for c in value.chars() {
        match c {
            '&' => escaped += "&amp;",
            '<' => escaped += "&lt;",
            '>' => escaped += "&gt;",
            '\r' => escaped += "&#13;",
            '"' | '\'' | '\n' | '\t' if style == Style::XmlAttribute => escaped += &format!("&#{};", u32::from(c)),
            _ => escaped.push(c),
        }
    }
    escaped
}

/// Returns the text that a parser reads in a slot, or `None` unless that is exactly one value.
pub(super) fn parse(style: Style, written: &str) -> Option<Cow<'_, str>> {
    match style {
        Style::Verbatim | Style::Bare => Some(written.into()),
        Style::YamlPlain { .. } if !written.contains(['\n', '\r']) => Some(written.into()),
        Style::YamlDoubleQuoted if let Some(inner) = without_escapes(written) => Some(inner.into()),
        Style::YamlDoubleQuoted | Style::YamlSingleQuoted | Style::YamlBlock | Style::YamlPlain { .. } => {
            yaml_value(written).map(Cow::Owned)
        }
        Style::JsonString => serde_json::from_str::<String>(written).ok().map(Cow::Owned),
        Style::TomlBasic | Style::TomlLiteral => {
            Some(toml::de::DeValue::parse(written).ok()?.get_ref().as_str()?.to_owned().into())
        }
        Style::XmlText | Style::XmlCdata => xml_value(&format!("<a>{written}</a>")).map(Cow::Owned),
        Style::XmlAttribute => xml_value(&format!("<a b={written}/>")).map(Cow::Owned),
        Style::PropertyKey if written.is_empty() => None,
        Style::PropertyKey | Style::PropertyValue => property(written).map(Cow::Owned),
    }
}

/// Returns what stands between double quotes, if all of it means itself. That is usual, and needs no parser.
fn without_escapes(written: &str) -> Option<&str> {
    let inner = written.strip_prefix('"')?.strip_suffix('"')?;
    inner.bytes().all(|byte| matches!(byte, b' '..=b'~') && !matches!(byte, b'"' | b'\\')).then_some(inner)
}

fn yaml_value(written: &str) -> Option<String> {
    // SnakeYAML ends lines at more characters than the standard, and allows fewer.
    Tokens::new(written).ok()?;
    if written.contains(['\u{85}', '\u{2028}', '\u{2029}', '\u{feff}']) {
        return None;
    }
    let (mut parser, mut values) = (Parser::new_from_str(written), Vec::new());
    loop {
        match parser.next_token().ok()?.0 {
            Event::StreamStart | Event::DocumentStart | Event::DocumentEnd => {}
            Event::Scalar(value, ..) => values.push(value),
            Event::StreamEnd => return <[String; 1]>::try_from(values).ok().map(|[value]| value),
            _ => return None,
        }
    }
}

fn xml_value(element: &str) -> Option<String> {
    let element = element.replace("\r\n", "\n").replace('\r', "\n");
    let mut value = String::new();
    for token in Tokenizer::from(&*element).skip(1) {
        match token.ok()? {
            Xml::Text { text } => resolve_entities(&text, &mut value)?,
            Xml::Attribute { value: text, .. } => resolve_entities(&text.replace(['\n', '\t'], " "), &mut value)?,
            Xml::Cdata { text, .. } => value += &text,
            Xml::ElementEnd { .. } => {}
            _ => return None,
        }
    }
    Some(value)
}

/// Appends `text` to `value`. An entity of the document type stays as it is.
fn resolve_entities(mut text: &str, value: &mut String) -> Option<()> {
    while let Some(at) = text.find('&') {
        let (before, rest) = text.split_at(at);
        let mut stream = Stream::from(rest);
        *value += before;
        match stream.consume_reference().ok()? {
            Reference::Char(c) => value.push(c),
            Reference::Entity(name) => value.extend(["&", name, ";"]),
        }
        text = rest.get(stream.pos()..)?;
    }
    *value += text;
    Some(())
}

/// Reads a key of Java's properties, or a value with the separator before it. Libraries for Rust refuse surrogates.
fn property(written: &str) -> Option<String> {
    const BLANKS: [char; 3] = [' ', '\t', '\x0c'];
    let written = written.trim_start_matches(BLANKS);
    let mut rest = written.strip_prefix(['=', ':']).unwrap_or(written).trim_start_matches(BLANKS);
    let mut units = Vec::new();
    while let Some((before, escape)) = rest.split_once('\\') {
        units.extend(before.encode_utf16());
        let mut chars = escape.chars();
        let first = chars.next();
        rest = chars.as_str();
        match first {
            Some('\r') => rest = rest.strip_prefix('\n').unwrap_or(rest).trim_start_matches(BLANKS),
            Some('\n') => rest = rest.trim_start_matches(BLANKS),
            Some('u') => {
                let (digits, after) = rest.split_at_checked(4)?;
                units.push(u16::from_str_radix(digits, 16).ok()?);
                rest = after;
            }
            Some('t') => units.push(9),
            Some('n') => units.push(10),
            Some('f') => units.push(12),
            Some('r') => units.push(13),
            Some(other) => units.extend_from_slice(other.encode_utf16(&mut [0; 2])),
            None => {}
        }
    }
    units.extend(rest.encode_utf16());
    Some(String::from_utf16_lossy(&units))
}

/// Whether a `filled` slot without quotes is still one value, and gives the same characters when it is printed again.
pub(super) fn keeps_type(style: Style, filled: &str) -> bool {
    match style {
        Style::Bare => prints_back(filled),
        Style::YamlPlain { is_in_brackets } => {
            let is_disputed = DISPUTED.as_ref().is_none_or(|all| all.is_match(filled.as_bytes()));
            prints_back(filled) || yaml::is_text(filled) && !is_disputed && is_one_token(filled, is_in_brackets)
        }
        _ => true,
    }
}

/// Whether `text` is a boolean or a number in the spelling in which Java, Go and Python print it.
fn prints_back(text: &str) -> bool {
    let is_fraction =
        |number: f64| (text == "0.0" || (1e-3..1e6).contains(&number.abs())) && format!("{number:?}") == text;
    matches!(text, "true" | "false")
        || text.parse::<i64>().is_ok_and(|number| number.to_string() == text)
        || text.parse().is_ok_and(is_fraction)
}

fn is_one_token(plain: &str, is_in_brackets: bool) -> bool {
    // The value stands at the start of a line, where the rules are the strictest.
    let text = if is_in_brackets { format!("{{{plain}\n}}") } else { format!("{plain}\n") };
    let Ok(mut tokens) = Tokens::new(&text) else { return false };
    if is_in_brackets && tokens.peek().is_ok() {
        tokens.skip();
    }
    let has_odd_blank = plain.contains(['\t', '\u{85}', '\u{2028}', '\u{2029}', '\u{feff}']);
    !plain.is_empty() && !has_odd_blank && tokens.peek().is_ok_and(|(_, token)| token == Token::Plain(plain))
}
