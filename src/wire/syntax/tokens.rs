//! Cuts YAML into tokens by the rules of SnakeYAML 2.2, with which Spring Boot reads it.
//!
//! These rules differ from the standard, and so from the libraries for Rust. For example, a tab may follow an unquoted
//! value but no other token, and quotes or brackets may go on at any indentation.
//!
//! Indentation becomes tokens that open and close a block. Only the colon after a value shows that it is a key. So such
//! a value is remembered as a *candidate*, and the tokens from there on are held back until the line has decided it.

use std::collections::VecDeque;

use super::{Checked, messages};

/// How many characters may lie between the start of a key and its colon.
const MAX_KEY_CHARS: usize = 1024;
/// This stands for the end of the text, which contains no control characters.
const END: char = '\0';

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(in crate::wire) enum Token<'t> {
    End,
    Directive,
    DocumentStart,
    DocumentEnd,
    BlockList,
    BlockMapping,
    BlockEnd,
    /// One of `[ ] { } , - ? :`. Every key has a `?` before it, even if the text has none.
    Sign(char),
    Alias(&'t str),
    Anchor(&'t str),
    Tag(&'t str),
    Plain(&'t str),
    /// A value in quotes or after `|` or `>`, with its escapes and indentation as they are written.
    Quoted(&'t str),
}

#[derive(Clone, Copy, Default)]
struct Place {
    offset: usize,
    line: usize,
    column: usize,
}

struct Candidate {
    place: Place,
    /// How many tokens come before it in the text.
    number: usize,
    brackets: usize,
    /// Whether it stands where its block allows nothing but a key.
    is_required: bool,
}

#[derive(Default)]
pub(in crate::wire) struct Tokens<'t> {
    text: &'t str,
    place: Place,
    /// The tokens that are read but not yet taken, with their offsets.
    queue: VecDeque<(usize, Token<'t>)>,
    taken: usize,
    /// The columns of the open blocks.
    blocks: Vec<usize>,
    /// How many brackets are open. Indentation means nothing inside of them.
    brackets: usize,
    /// At most one for each open bracket and one outside of them, in the order of the text.
    candidates: VecDeque<Candidate>,
    is_key_forbidden: bool,
}

fn is_break(c: char) -> bool {
    matches!(c, '\n' | '\r' | '\u{85}' | '\u{2028}' | '\u{2029}')
}

fn ends_line(c: char) -> bool {
    c == END || is_break(c)
}

fn ends_word(c: char) -> bool {
    c == ' ' || c == '\t' || ends_line(c)
}

impl<'t> Tokens<'t> {
    pub(in crate::wire) fn new(text: &'t str) -> Checked<Self> {
        match text.find(|c: char| c.is_control() && !ends_word(c) || matches!(c, END | '\u{fffe}' | '\u{ffff}')) {
            Some(offset) => Err((offset, messages::CONTROL)),
            None => Ok(Self { text, ..Self::default() }),
        }
    }

    /// Returns the next token and its offset.
    pub(in crate::wire) fn peek(&mut self) -> Checked<(usize, Token<'t>)> {
        loop {
            self.expire_candidates()?;
            let is_undecided = self.candidates.front().is_some_and(|first| first.number == self.taken);
            match self.queue.front() {
                Some(next) if !is_undecided => return Ok(*next),
                _ => self.read()?,
            }
        }
    }

    /// Drops the token that [`Self::peek`] has returned.
    pub(in crate::wire) fn skip(&mut self) {
        self.queue.pop_front();
        self.taken += 1;
    }

    fn rest(&self) -> &'t str {
        self.text.get(self.place.offset..).unwrap_or_default()
    }

    fn since(&self, start: usize) -> &'t str {
        self.text.get(start..self.place.offset).unwrap_or_default()
    }

    fn ahead(&self, chars: usize) -> char {
        self.rest().chars().nth(chars).unwrap_or(END)
    }

    /// Moves past the next character if it is wanted.
    fn step_if(&mut self, is_wanted: impl Fn(char) -> bool) -> bool {
        let Some(c) = self.rest().chars().next().filter(|c| is_wanted(*c)) else { return false };
        let Place { offset, line, column } = self.place;
        let (line, column) = if is_break(c) { (line + 1, 0) } else { (line, column + 1) };
        self.place = Place { offset: offset + c.len_utf8(), line, column };
        true
    }

    fn step(&mut self, chars: usize) {
        for _ in 0..chars {
            self.step_if(|_| true);
        }
    }

    fn step_while(&mut self, is_wanted: impl Fn(char) -> bool) -> &'t str {
        let start = self.place.offset;
        while self.step_if(&is_wanted) {}
        self.since(start)
    }

    fn skip_spaces_and_comment(&mut self) {
        self.step_while(|c| c == ' ');
        if self.ahead(0) == '#' {
            self.step_while(|c| !is_break(c));
        }
    }

    fn is_at_marker(&self, marker: &str) -> bool {
        self.place.column == 0 && self.rest().starts_with(marker) && ends_word(self.ahead(3))
    }

    /// Fails with `message` for the token at `start`, unless a tab is in the way, which is hard to see.
    fn refuse<T>(&self, start: usize, message: &'static str) -> Checked<T> {
        Err(if self.ahead(0) == '\t' { (self.place.offset, messages::TAB) } else { (start, message) })
    }

    /// Adds the next token of the text to the queue.
    fn read(&mut self) -> Checked {
        self.skip_spaces_and_comment();
        while self.step_if(is_break) {
            self.is_key_forbidden &= self.brackets > 0;
            self.skip_spaces_and_comment();
        }
        self.expire_candidates()?;
        let Place { offset, column, .. } = self.place;
        self.close_blocks(column + 1);
        let (c, is_alone, is_in_brackets) = (self.ahead(0), ends_word(self.ahead(1)), self.brackets > 0);
        let token = match c {
            END => self.boundary(Token::End, 0)?,
            '%' if column == 0 => self.directive()?,
            '-' if self.is_at_marker("---") => self.boundary(Token::DocumentStart, 3)?,
            '.' if self.is_at_marker("...") => self.boundary(Token::DocumentEnd, 3)?,
            '[' | '{' | ']' | '}' | ',' => self.sign(c)?,
            '-' if is_alone => self.sign(c)?,
            '?' | ':' if is_alone || is_in_brackets => self.sign(c)?,
            '|' | '>' if !is_in_brackets => self.block_value()?,
            '\t' | '|' | '>' | '%' | '@' | '`' => return self.refuse(offset, messages::RESERVED),
            _ => {
                self.add_candidate()?;
                self.is_key_forbidden = true;
                match c {
                    '*' => Token::Alias(self.name()?),
                    '&' => Token::Anchor(self.name()?),
                    '!' => self.tag()?,
                    '\'' | '"' => self.quoted(c)?,
                    _ => self.plain(),
                }
            }
        };
        self.queue.push_back((offset, token));
        Ok(())
    }

    fn add_candidate(&mut self) -> Checked {
        if !self.is_key_forbidden {
            self.drop_candidate()?;
            let (place, number, brackets) = (self.place, self.taken + self.queue.len(), self.brackets);
            let is_required = brackets == 0 && self.blocks.last() == Some(&place.column);
            self.candidates.push_back(Candidate { place, number, brackets, is_required });
        }
        Ok(())
    }

    fn take_candidate(&mut self) -> Option<Candidate> {
        self.candidates.pop_back_if(|last| last.brackets == self.brackets)
    }

    fn drop_candidate(&mut self) -> Checked {
        self.take_candidate().map_or(Ok(()), Candidate::give_up)
    }

    fn expire_candidates(&mut self) -> Checked {
        let now = self.place;
        let is_old = |one: &mut Candidate| one.place.line != now.line || now.column > one.place.column + MAX_KEY_CHARS;
        while let Some(old) = self.candidates.pop_front_if(is_old) {
            old.give_up()?;
        }
        Ok(())
    }

    /// Returns the first column that lies inside of the innermost block.
    fn inner_column(&self) -> usize {
        self.blocks.last().map_or(0, |column| column + 1)
    }

    /// Opens a block at `place` unless one is open there. Its token gets the position `index` in the queue.
    fn open_block(&mut self, token: Token<'t>, place: Place, index: usize) {
        if self.brackets == 0 && place.column >= self.inner_column() {
            self.blocks.push(place.column);
            self.queue.insert(index, (place.offset, token));
        }
    }

    fn close_blocks(&mut self, from_column: usize) {
        while self.brackets == 0 && self.blocks.pop_if(|column| *column >= from_column).is_some() {
            self.queue.push_back((self.place.offset, Token::BlockEnd));
        }
    }

    /// Reads a token of `chars` characters that lies between documents.
    fn boundary(&mut self, token: Token<'t>, chars: usize) -> Checked<Token<'t>> {
        self.close_blocks(0);
        self.drop_candidate()?;
        self.candidates.clear();
        self.is_key_forbidden = true;
        self.step(chars);
        Ok(token)
    }

    fn directive(&mut self) -> Checked<Token<'t>> {
        let start = self.place.offset;
        self.boundary(Token::Directive, 1)?;
        let name = self.step_while(|c| c.is_ascii_alphanumeric() || c == '-' || c == '_');
        if name.is_empty() || self.ahead(0) != ' ' && !ends_line(self.ahead(0)) {
            return self.refuse(start, messages::RESERVED);
        }
        self.step_while(|c| !is_break(c));
        Ok(Token::Directive)
    }

    fn sign(&mut self, sign: char) -> Checked<Token<'t>> {
        if sign == '[' || sign == '{' {
            self.add_candidate()?;
            (self.brackets, self.is_key_forbidden) = (self.brackets + 1, false);
        } else if sign == ':'
            && let Some(key) = self.take_candidate()
        {
            let index = key.number - self.taken;
            self.queue.insert(index, (key.place.offset, Token::Sign('?')));
            self.open_block(Token::BlockMapping, key.place, index);
            self.is_key_forbidden = true;
        } else if matches!(sign, '-' | '?' | ':') {
            if self.brackets == 0 && self.is_key_forbidden {
                return Err((self.place.offset, if sign == ':' { messages::COLON } else { messages::RESERVED }));
            }
            let block = if sign == '-' { Token::BlockList } else { Token::BlockMapping };
            self.open_block(block, self.place, self.queue.len());
            self.drop_candidate()?;
            self.is_key_forbidden = self.brackets > 0;
        } else {
            self.drop_candidate()?;
            self.is_key_forbidden = sign != ',';
            self.brackets = self.brackets.saturating_sub(usize::from(sign != ','));
        }
        self.step(1);
        Ok(Token::Sign(sign))
    }

    /// Reads the name of an anchor or alias.
    fn name(&mut self) -> Checked<&'t str> {
        let start = self.place.offset;
        self.step(1);
        let name = self.step_while(|c| !ends_word(c) && !":,[]{}/.*&".contains(c));
        if name.is_empty() || "[{/.*&".contains(self.ahead(0)) { Err((start, messages::RESERVED)) } else { Ok(name) }
    }

    fn tag(&mut self) -> Checked<Token<'t>> {
        let start = self.place.offset;
        let is_verbatim = self.ahead(1) == '<';
        self.step(1 + usize::from(is_verbatim));
        self.step_while(|c| c.is_ascii_alphanumeric() || "-_;/?:@&=+$,.!~*'()[]%".contains(c));
        let is_closed = !is_verbatim || self.step_if(|c| c == '>');
        if !is_closed || self.ahead(0) != ' ' && !ends_line(self.ahead(0)) {
            return self.refuse(start, messages::TAG);
        }
        Ok(Token::Tag(self.since(start)))
    }

    fn quoted(&mut self, quote: char) -> Checked<Token<'t>> {
        let start = self.place.offset;
        self.step(1);
        loop {
            match self.ahead(0) {
                c if c == END || self.is_at_marker("---") || self.is_at_marker("...") => {
                    return Err((start, messages::UNCLOSED));
                }
                '\'' if quote == '\'' && self.ahead(1) == '\'' => self.step(2),
                '\\' if quote == '"' => self.escape()?,
                c if c == quote => break,
                _ => self.step(1),
            }
        }
        let value = self.since(start + 1);
        self.step(1);
        Ok(Token::Quoted(value))
    }

    fn escape(&mut self) -> Checked {
        let is_code = |digits: usize| {
            let code = self.rest().get(2..2 + digits).filter(|code| !code.starts_with('+'));
            code.is_some_and(|code| u32::from_str_radix(code, 16).is_ok_and(|code| code <= u32::from(char::MAX)))
        };
        let is_valid = match self.ahead(1) {
            'x' => is_code(2),
            'u' => is_code(4),
            'U' => is_code(8),
            c => is_break(c) || "0abtnvfre \"\\N_LP".contains(c),
        };
        if !is_valid {
            return Err((self.place.offset, messages::ESCAPE));
        }
        self.step(2);
        Ok(())
    }

    /// Reads a value without quotes, which goes on in the following lines as long as they are indented.
    fn plain(&mut self) -> Token<'t> {
        let (start, mut value) = (self.place.offset, "");
        loop {
            let word = self.place.offset;
            while !self.ends_plain() {
                self.step(1);
            }
            if self.place.offset == word {
                return Token::Plain(value);
            }
            value = self.since(start);
            self.step_while(|c| c == ' ' || c == '\t');
            self.is_key_forbidden = !is_break(self.ahead(0));
            self.step_while(|c| c == ' ' || is_break(c));
            let is_at_marker = self.place.column == 0 && self.rest().starts_with("---") || self.is_at_marker("...");
            if is_at_marker || self.ahead(0) == '#' || self.brackets == 0 && self.place.column < self.inner_column() {
                return Token::Plain(value);
            }
        }
    }

    fn ends_plain(&self) -> bool {
        let is_sign = |c| self.brackets > 0 && matches!(c, ',' | '[' | ']' | '{' | '}');
        match self.ahead(0) {
            ':' => ends_word(self.ahead(1)) || is_sign(self.ahead(1)),
            '?' => self.brackets > 0,
            c => ends_word(c) || is_sign(c),
        }
    }

    /// Reads a value that begins with `|` or `>`.
    fn block_value(&mut self) -> Checked<Token<'t>> {
        let start = self.place.offset;
        self.drop_candidate()?;
        self.is_key_forbidden = false;
        self.step(1);
        let has_sign = self.step_if(|c| c == '+' || c == '-');
        let given = self.ahead(0).to_digit(10).filter(|digit| *digit > 0);
        self.step(usize::from(given.is_some()));
        self.step_if(|c| !has_sign && (c == '+' || c == '-'));
        if self.ahead(0) == ' ' {
            self.skip_spaces_and_comment();
        }
        if !ends_line(self.ahead(0)) {
            return self.refuse(start, messages::RESERVED);
        }
        // Without a digit, the deepest of the lines up to the first one with text sets the indentation.
        let mut column = self.inner_column().max(1) + given.map_or(0, |digit| digit as usize - 1);
        while given.is_none() && self.step_if(|c| c == ' ' || is_break(c)) {
            column = column.max(self.place.column);
        }
        loop {
            if self.place.column == column {
                self.step_while(|c| !is_break(c));
            }
            while self.step_if(is_break) {
                while self.place.column < column && self.step_if(|c| c == ' ') {}
            }
            if self.place.column != column || self.ahead(0) == END {
                return Ok(Token::Quoted(self.since(start)));
            }
        }
    }
}

impl Candidate {
    fn give_up(self) -> Checked {
        if self.is_required { Err((self.place.offset, messages::NO_COLON)) } else { Ok(()) }
    }
}
