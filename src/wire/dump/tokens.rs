//! Splits SQL into statements and tokens, as the clients `mariadb` and `psql` and their servers do together.
//!
//! The two dialects differ in what a backslash, a double quote and a `#` mean, so [`dialect`] looks at the file
//! first. The current token never moves past the end of a statement by itself, because a statement can change how the
//! bytes after it are read.

use memchr::{memchr, memchr_iter, memchr2, memmem};

use super::Dialect;

/// No database has longer names or delimiters. The limit keeps the work for each token small.
const LONGEST_NAME: usize = 64;

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Token<'a> {
    /// A keyword, a number, a variable or a name without quotes.
    Word(&'a [u8]),
    /// A name in quotes.
    Name(Vec<u8>),
    /// The bytes that a string stands for.
    Text(Vec<u8>),
    Sign(u8),
    /// A line for the client, such as `USE nacos` or `\connect nacos`. It is a whole statement.
    Command(&'a [u8]),
    /// The end of the statement.
    End,
    /// The end of the file, where the statement should go on.
    Cut,
}

impl Token<'_> {
    pub(super) fn is_any(&self, words: &[&str]) -> bool {
        matches!(self, Token::Word(word) if words.iter().any(|other| word.eq_ignore_ascii_case(other.as_bytes())))
    }
}

/// The rules by which strings and quoted names are read. `SET` can change them.
#[derive(Clone, Copy)]
pub(super) struct Syntax {
    pub(super) is_postgres: bool,
    pub(super) has_backslash_escapes: bool,
    pub(super) has_double_quoted_names: bool,
}

/// A position in a file, and the token at it.
pub(super) struct Tokens<'a> {
    pub(super) syntax: Syntax,
    /// The line in which the current token begins.
    pub(super) line: usize,
    /// Whether the statement has named the table `config_info` so far.
    pub(super) mentions_texts: bool,
    token: Token<'a>,
    /// The bytes after the current token, and the line in which they begin.
    rest: &'a [u8],
    rest_line: usize,
    delimiter: &'a [u8],
    /// Whether a comment like `/*!40101` is open. MySQL runs what is in it.
    is_conditional: bool,
}

/// Returns the dialect of a file. The first thing that only one of them has decides.
pub(super) fn dialect(bytes: &[u8]) -> Option<Dialect> {
    const POSTGRES: [&str; 8] = [
        "$$",
        "bigserial",
        "client_encoding",
        "int8",
        "pg_catalog",
        "search_path",
        "standard_conforming_strings",
        "stdin",
    ];
    const PAIRS: [(&str, &str); 4] = [("comment", "on"), ("id", "serial"), ("on", "conflict"), ("time", "zone")];
    let mut tokens = Tokens::new(bytes, false);
    while tokens.next_statement() {
        while !tokens.is_at_end() {
            let is_conditional = tokens.is_conditional;
            let token = tokens.take();
            let sets_names =
                token.is_any(&["set"]) && tokens.peek().is_any(&["names", "sql_mode", "foreign_key_checks"]);
            if is_conditional
                || sets_names
                || matches!(token, Token::Name(_))
                || token.is_any(&["auto_increment", "engine"])
            {
                return Some(Dialect::Mysql);
            }
            let is_sign = match (&token, tokens.peek()) {
                (Token::Command([b'\\', ..]), _) => true,
                (Token::Command(_), _) => return Some(Dialect::Mysql),
                (Token::Sign(b':'), Token::Sign(b':')) => true,
                (_, Token::Sign(b'.')) => token.is_any(&["public"]),
                (_, Token::Text(_)) => token.is_any(&["table", "exists", "into", "e"]),
                (_, next) => PAIRS.iter().any(|(first, second)| token.is_any(&[first]) && next.is_any(&[second])),
            };
            if is_sign || token.is_any(&POSTGRES) {
                return Some(Dialect::Standard);
            }
        }
    }
    None
}

pub(super) fn is_word(byte: u8) -> bool {
    byte.is_ascii_alphanumeric() || matches!(byte, b'_' | b'$' | b'@' | 0x80..)
}

/// Returns a name in the form in which names are compared.
pub(super) fn folded(name: &[u8]) -> String {
    String::from_utf8_lossy(name.get(..LONGEST_NAME).unwrap_or(name)).to_ascii_lowercase()
}

impl<'a> Tokens<'a> {
    pub(super) fn new(bytes: &'a [u8], is_postgres: bool) -> Self {
        Self {
            syntax: Syntax { is_postgres, has_backslash_escapes: !is_postgres, has_double_quoted_names: is_postgres },
            line: 1,
            mentions_texts: false,
            token: Token::End,
            rest: bytes,
            rest_line: 1,
            delimiter: b";",
            is_conditional: false,
        }
    }

    /// Moves to the first token of the next statement, and returns whether there is one.
    pub(super) fn next_statement(&mut self) -> bool {
        self.mentions_texts = false;
        let is_whole = self.skip_blanks(true);
        self.line = self.rest_line;
        if !is_whole {
            self.token = Token::Cut;
        } else if self.rest.is_empty() {
            return false;
        } else {
            self.token = self.command().or_else(|| self.scan()).unwrap_or(Token::Cut);
        }
        true
    }

    pub(super) fn peek(&self) -> &Token<'a> {
        &self.token
    }

    pub(super) fn is_at_end(&self) -> bool {
        matches!(self.token, Token::End | Token::Cut)
    }

    /// Returns the current token and moves to the next one of the statement.
    pub(super) fn take(&mut self) -> Token<'a> {
        let next = match self.token {
            Token::End | Token::Cut => return self.token.clone(),
            Token::Command(_) => Token::End,
            _ => {
                if self.skip_blanks(false) && !self.rest.is_empty() {
                    self.line = self.rest_line;
                }
                self.scan().unwrap_or(Token::Cut)
            }
        };
        std::mem::replace(&mut self.token, next)
    }

    pub(super) fn skip_statement(&mut self) {
        while !self.is_at_end() {
            self.take();
        }
    }

    /// Takes the current token if it is one of the words.
    pub(super) fn eat(&mut self, words: &[&str]) -> bool {
        self.take_if(self.token.is_any(words))
    }

    pub(super) fn eat_sign(&mut self, sign: u8) -> bool {
        self.take_if(self.token == Token::Sign(sign))
    }

    fn take_if(&mut self, is_wanted: bool) -> bool {
        if is_wanted {
            self.take();
        }
        is_wanted
    }

    /// Takes the current token if it can be a name.
    pub(super) fn name(&mut self) -> Option<String> {
        let name = match &self.token {
            Token::Word(name) => folded(name),
            Token::Name(name) | Token::Text(name) => folded(name),
            _ => return None,
        };
        self.take();
        Some(name)
    }

    /// Takes the next line of the data that follows `COPY`. The first one is the rest of the statement's own line.
    pub(super) fn data_line(&mut self) -> Option<&'a [u8]> {
        if self.rest.is_empty() {
            self.token = Token::Cut;
            return None;
        }
        self.line = self.rest_line;
        let line = self.advance(self.line_length());
        self.advance(1);
        Some(line.strip_suffix(b"\r").unwrap_or(line))
    }

    fn advance(&mut self, count: usize) -> &'a [u8] {
        let (passed, rest) = self.rest.split_at(count.min(self.rest.len()));
        self.rest = rest;
        self.rest_line += memchr_iter(b'\n', passed).count();
        passed
    }

    fn line_length(&self) -> usize {
        memchr(b'\n', self.rest).unwrap_or(self.rest.len())
    }

    /// Skips white space and comments, and returns false if the file ends in a comment.
    fn skip_blanks(&mut self, is_start: bool) -> bool {
        let is_mysql = !self.syntax.is_postgres;
        loop {
            let length = match self.rest {
                [b' ' | b'\t'..=b'\r', ..] => 1,
                [0xEF, 0xBB, 0xBF, ..] => 3,
                [b'#', ..] if is_mysql => self.line_length(),
                [b'-', b'-', after @ ..] if is_start || !is_mysql || after.first().is_none_or(|b| *b <= b' ') => {
                    self.line_length()
                }
                [b'*', b'/', ..] if self.is_conditional => {
                    self.is_conditional = false;
                    2
                }
                // MariaDB marks a line that is only for its client with a version that no server has.
                [b'/', b'*', b'!', after @ ..] | [b'/', b'*', b'M', b'!', after @ ..]
                    if is_mysql && !after.starts_with(b"999999") =>
                {
                    self.is_conditional = true;
                    self.rest.len() - after.len() + after.iter().take_while(|byte| byte.is_ascii_digit()).count()
                }
                [b'/', b'*', ..] => match comment_length(self.rest, !is_mysql) {
                    Some(length) => length,
                    None => {
                        self.rest = &[];
                        return false;
                    }
                },
                _ => return true,
            };
            self.advance(length);
        }
    }

    /// Reads a line for the client, which needs no delimiter.
    fn command(&mut self) -> Option<Token<'a>> {
        let begins = |word: &str| {
            let parts = self.rest.split_at_checked(word.len());
            matches!(parts, Some((start, [b' ' | b'\t' | b'`', ..])) if start.eq_ignore_ascii_case(word.as_bytes()))
        };
        if begins("use") || begins("source") {
            let length = memchr2(b';', b'\n', self.rest).unwrap_or(self.rest.len());
            return Some(Token::Command(self.advance(length)));
        }
        if !begins("delimiter") && !self.rest.starts_with(b"\\") {
            return None;
        }
        let line = self.advance(self.line_length());
        let argument = line.split(u8::is_ascii_whitespace).filter(|part| !part.is_empty()).nth(1);
        if let Some(delimiter) = argument.filter(|part| !line.starts_with(b"\\") && part.len() <= LONGEST_NAME) {
            self.delimiter = delimiter;
        }
        Some(Token::Command(line))
    }

    /// Reads a token. It returns nothing if the file ends before or in it.
    fn scan(&mut self) -> Option<Token<'a>> {
        let Syntax { is_postgres, has_backslash_escapes, has_double_quoted_names } = self.syntax;
        let token = match self.rest {
            [] => return None,
            rest if rest.starts_with(self.delimiter) => {
                self.advance(self.delimiter.len());
                Token::End
            }
            [b'`', ..] => Token::Name(self.quoted(false)?),
            [b'"', ..] if has_double_quoted_names => Token::Name(self.quoted(false)?),
            [b'\'' | b'"', ..] => Token::Text(self.quoted(has_backslash_escapes)?),
            [b'e' | b'E', b'\'', ..] if is_postgres => {
                self.advance(1);
                Token::Text(self.quoted(true)?)
            }
            rest if is_postgres && dollar_quote(rest).is_some() => {
                let quote = self.advance(dollar_quote(rest)?);
                let length = memmem::find(self.rest, quote);
                let text = self.advance(length.unwrap_or(self.rest.len()));
                self.advance(quote.len());
                self.mentions_texts |= super::first_mention(text).is_some();
                length.map(|_| Token::Text(text.to_vec()))?
            }
            [first, ..] if is_word(*first) => {
                let mut after = self.rest;
                while let [byte, tail @ ..] = after
                    && is_word(*byte)
                    && !after.starts_with(self.delimiter)
                {
                    after = tail;
                }
                Token::Word(self.advance(self.rest.len() - after.len()))
            }
            [sign, ..] => {
                self.advance(1);
                Token::Sign(*sign)
            }
        };
        self.mentions_texts |= token.is_any(&["config_info"])
            || matches!(&token, Token::Name(name) if name.eq_ignore_ascii_case(b"config_info"));
        Some(token)
    }

    /// Reads from the quote at the current position to the one that closes it.
    fn quoted(&mut self, has_escapes: bool) -> Option<Vec<u8>> {
        let (&quote, mut rest) = self.rest.split_first()?;
        let is_mysql = !self.syntax.is_postgres;
        let mut text = Vec::new();
        loop {
            rest = match rest {
                [] => {
                    self.rest = rest;
                    return None;
                }
                // MySQL's client reads line by line, and joins the lines with a line feed.
                [b'\r', b'\n', after @ ..] if is_mysql => push(&mut text, b'\n', after),
                [b'\\', after @ ..] if has_escapes && is_mysql => mysql_escape(&mut text, after),
                [b'\\', after @ ..] if has_escapes => postgres_escape(&mut text, after, false),
                [first, second, after @ ..] if [*first, *second] == [quote; 2] => push(&mut text, quote, after),
                [first, after @ ..] if *first == quote => {
                    self.advance(self.rest.len() - after.len());
                    return Some(text);
                }
                [byte, after @ ..] => push(&mut text, *byte, after),
            };
        }
    }
}

/// Returns the length of the comment at the start of `bytes`, if it is closed.
fn comment_length(bytes: &[u8], can_nest: bool) -> Option<usize> {
    let (mut rest, mut depth) = (bytes.get(2..)?, 1_usize);
    while depth > 0 {
        (rest, depth) = match rest {
            [] => return None,
            [b'*', b'/', after @ ..] => (after, depth - 1),
            [b'/', b'*', after @ ..] if can_nest => (after, depth + 1),
            [_, after @ ..] => (after, depth),
        };
    }
    Some(bytes.len() - rest.len())
}

/// Returns the length of a quote like `$$` or `$body$` at the start of `bytes`.
fn dollar_quote(bytes: &[u8]) -> Option<usize> {
    let after = bytes.strip_prefix(b"$")?;
    let length = after.iter().take_while(|byte| is_word(**byte) && **byte != b'$').count();
    (after.get(length) == Some(&b'$')).then_some(length + 2)
}

fn push<'a>(text: &mut Vec<u8>, byte: u8, rest: &'a [u8]) -> &'a [u8] {
    text.push(byte);
    rest
}

/// Adds what the bytes after a backslash stand for, and returns the bytes that follow them.
fn mysql_escape<'a>(text: &mut Vec<u8>, bytes: &'a [u8]) -> &'a [u8] {
    match bytes {
        [] | [b'\r', b'\n', ..] => bytes,
        [b'%' | b'_', ..] => push(text, b'\\', bytes),
        [b'0', rest @ ..] => push(text, 0, rest),
        [b'Z', rest @ ..] => push(text, 0x1A, rest),
        [letter, rest @ ..] => push(text, control(*letter), rest),
    }
}

/// Does the same for PostgreSQL, whose strings and whose data of `COPY` differ in a few letters.
fn postgres_escape<'a>(text: &mut Vec<u8>, bytes: &'a [u8], is_copy: bool) -> &'a [u8] {
    match bytes {
        [] => bytes,
        [b'f', rest @ ..] => push(text, 0x0C, rest),
        [b'v', rest @ ..] if is_copy => push(text, 0x0B, rest),
        [b'0'..=b'7', ..] => {
            let (code, rest) = number(bytes, 8, 3);
            push(text, code as u8, rest)
        }
        [b'x', digits @ ..] if digits.first().is_some_and(u8::is_ascii_hexdigit) => {
            let (code, rest) = number(digits, 16, 2);
            push(text, code as u8, rest)
        }
        [letter @ (b'u' | b'U'), digits @ ..] if !is_copy => {
            let (mut code, mut rest) = number(digits, 16, if *letter == b'u' { 4 } else { 8 });
            if let (0xD800..0xDC00, Some((low @ 0xDC00..0xE000, after))) =
                (code, rest.strip_prefix(b"\\u").map(|digits| number(digits, 16, 4)))
            {
                (code, rest) = (0x10000 + ((code - 0xD800) << 10) + (low - 0xDC00), after);
            }
            match char::from_u32(code).filter(|_| code > 0) {
                Some(character) => text.extend(character.encode_utf8(&mut [0; 4]).bytes()),
                // UTF-8 never has this byte, so the text is refused if it is taken.
                None => text.push(0xFF),
            }
            rest
        }
        [letter, rest @ ..] => push(text, control(*letter), rest),
    }
}

fn control(letter: u8) -> u8 {
    match letter {
        b'b' => 0x08,
        b'n' => b'\n',
        b'r' => b'\r',
        b't' => b'\t',
        other => other,
    }
}

/// Reads at most `longest` digits, and returns their value and the bytes after them.
fn number(mut bytes: &[u8], radix: u32, longest: usize) -> (u32, &[u8]) {
    let mut value = 0;
    for _ in 0..longest {
        let Some((first, rest)) = bytes.split_first() else { break };
        let Some(digit) = char::from(*first).to_digit(radix) else { break };
        (value, bytes) = (value * radix + digit, rest);
    }
    (value, bytes)
}

/// Returns the bytes that a field in the data of `COPY` stands for.
pub(super) fn copied(mut field: &[u8]) -> Vec<u8> {
    let mut text = Vec::with_capacity(field.len());
    loop {
        field = match field {
            [] => return text,
            [b'\\', rest @ ..] => postgres_escape(&mut text, rest, true),
            [byte, rest @ ..] => push(&mut text, *byte, rest),
        };
    }
}
