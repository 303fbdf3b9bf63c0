//! Reads the configurations, namespaces and user names in an SQL dump of Nacos' database.
//!
//! A dump is a file for MySQL or PostgreSQL, as mysqldump, Navicat, pg_dump or a person has written it. No database is
//! involved. `tokens` splits the file as the database's own client would, `statements` and `rows` work out what each
//! statement does to the tables of Nacos, and `tables` keeps the result.
//!
//! The result has the bytes that the database would store. If that is not certain, for example because a text is
//! computed, the dump is refused. An error names the line and never quotes a value, because dumps contain passwords.
//! Time and memory are linear in the size of the dump.

mod dialect;
mod rows;
mod statements;
mod tables;
#[cfg(test)]
mod tests;
mod tokens;
mod twins;

use memchr::{memchr_iter, memmem};

use self::tokens::{Token, Tokens};
use crate::error::{Error, Result};
use crate::model::configuration::Dialect;
use crate::model::encoding;

/// What a dump contains.
#[derive(Debug, Default, Clone, PartialEq, Eq)]
pub(crate) struct Dump {
    pub(crate) texts: Vec<Dumped>,
    pub(crate) namespaces: Vec<DumpedNamespace>,
    /// The names of the users.
    pub(crate) users: Vec<String>,
    /// A sentence for each thing that has rows and is not taken.
    pub(crate) left_out: Vec<String>,
    /// Why the database would have further configurations.
    pub(crate) gap: Option<String>,
    /// Whether `config_info` has the column for encrypted keys, which came with Nacos 2.1.
    pub(crate) has_encrypted_keys: bool,
}

/// One row of `config_info`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Dumped {
    /// The line in which the row begins.
    pub(crate) line: usize,
    /// The column `tenant_id` as it is, or empty.
    pub(crate) namespace: String,
    pub(crate) group: String,
    pub(crate) data_id: String,
    pub(crate) text: String,
    /// The column `type`.
    pub(crate) kind: Option<String>,
    /// The column `gmt_modified`, unless it is missing or computed.
    pub(crate) modified: Option<String>,
    /// The details that are not empty.
    pub(crate) details: Vec<(&'static str, String)>,
}

/// One row of `tenant_info`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct DumpedNamespace {
    pub(crate) id: String,
    pub(crate) name: String,
    pub(crate) description: String,
}

/// The words with which a file of SQL begins.
const FIRST_WORDS: [&str; 16] = [
    "alter", "begin", "copy", "create", "delete", "drop", "flush", "grant", "insert", "lock", "replace", "select",
    "set", "start", "truncate", "update",
];

/// A tool that writes all of the first texts before its tables writes the last one after them.
const TRAILERS: [(&[&str], &str); 5] = [
    (&["-- MySQL dump"], "-- Dump completed"),
    (&["-- MariaDB dump"], "-- Dump completed"),
    (&["SET @OLD_SQL_MODE="], "@OLD_SQL_MODE"),
    (&["-- PostgreSQL database dump", "SET statement_timeout"], "-- PostgreSQL database dump complete"),
    (&["Navicat Premium", "SET FOREIGN_KEY_CHECKS = 0"], "SET FOREIGN_KEY_CHECKS = 1"),
];

/// The start of pg_dump's binary format.
const POSTGRES_ARCHIVE: &[u8] = b"PGDMP";

/// Whether a file is SQL with the table `config_info`. It is also true of dumps in a form that [`read`] refuses, so
/// that the user learns the reason.
pub(crate) fn is_dump(bytes: &[u8]) -> bool {
    let bytes = &*encoding::to_utf8(bytes);
    (bytes.starts_with(POSTGRES_ARCHIVE) || begins_as_sql(bytes)) && first_mention(bytes).is_some()
}

/// Reads a dump, by the rules of `dialect` if there is one. An error begins with `line N: `.
pub(crate) fn read(bytes: &[u8], dialect: Option<Dialect>) -> Result<Dump> {
    // The shell that has written UTF-16 may have changed the bytes of the texts on the way.
    if matches!(bytes, [0xFF, 0xFE, ..] | [0xFE, 0xFF, ..] | [_, 0, ..] | [0, ..]) {
        return Err(fault(1, "the dump is in UTF-16; save it as UTF-8"));
    }
    if bytes.starts_with(POSTGRES_ARCHIVE) {
        return Err(fault(1, "this is an archive of pg_dump; turn it into SQL with pg_restore --file"));
    }
    let read = |dialect| {
        let tables = statements::follow(bytes, dialect)?;
        check_trailer(bytes)?;
        let line = tables.passed_over.get(statements::INCLUDES);
        let gap = line.map(|line| format!("line {line} of the dump includes another file, which is not read"));
        Ok(Dump { gap, ..tables.into_dump()? })
    };
    dialect.or_else(|| tokens::dialect(bytes)).map_or_else(|| dialect::decide(bytes, read), read)
}

/// Takes all steps of reading a dump, and returns whether it has configurations. It is for the fuzzer.
pub fn dump_has_texts(bytes: &[u8]) -> bool {
    let has_texts = read(bytes, None).is_ok_and(|dump| !dump.texts.is_empty());
    is_dump(bytes) && has_texts
}

fn fault(line: usize, what: &str) -> Error {
    Error::Input(format!("line {line}: {what}"))
}

fn begins_as_sql(bytes: &[u8]) -> bool {
    let mut tokens = Tokens::new(bytes, false);
    if !tokens.next_statement() {
        return false;
    }
    match tokens.take() {
        Token::Command(_) => true,
        // A key of YAML or of properties may be one of the words too.
        first => first.is_any(&FIRST_WORDS) && !matches!(tokens.peek(), Token::Sign(b':' | b'=' | b'.' | b'-')),
    }
}

/// Returns where `config_info` first stands as a whole name. No configuration can come before this place.
fn first_mention(bytes: &[u8]) -> Option<usize> {
    let is_border = |at: Option<usize>| !at.and_then(|at| bytes.get(at)).is_some_and(|byte| tokens::is_word(*byte));
    let find = |name: &str| {
        memmem::find_iter(bytes, name).find(|at| is_border(at.checked_sub(1)) && is_border(Some(at + name.len())))
    };
    find("config_info").into_iter().chain(find("CONFIG_INFO")).min()
}

/// Finds out whether a dump is cut off between two statements.
fn check_trailer(bytes: &[u8]) -> Result<()> {
    let head = first_mention(bytes).and_then(|end| bytes.get(..end)).unwrap_or(bytes);
    for (header, trailer) in TRAILERS {
        // Several dumps may have been joined, so the header that counts is the last one before the configurations.
        let end = header.iter().try_fold(0, |_, text| Some(memmem::rfind(head, text.as_bytes())? + text.len()));
        if end.and_then(|end| bytes.get(end..)).is_some_and(|rest| memmem::find(rest, trailer.as_bytes()).is_none()) {
            let line = memchr_iter(b'\n', bytes.trim_ascii_end()).count() + 1;
            return Err(fault(line, &format!("the dump is cut off: its tool writes \"{trailer}\" at the end")));
        }
    }
    Ok(())
}
