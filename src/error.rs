//! Defines the error type of the whole crate.
//!
//! The variants say what the caller can do about the error. Only the module `http` translates errors into HTTP status
//! codes (`http::reply`).

mod refusal;
mod rights;

use std::fmt;

pub(crate) use refusal::Refusal;
pub(crate) use rights::with_remedy;

/// The reason why an operation failed. Every variant contains a message for people.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Error {
    /// The request is invalid. Sending it again without a change would fail again.
    Input(String),
    /// The request is well-formed, but doesn't fit the data of the registry. For example, the service doesn't exist.
    Refused(String),
    /// The caller is not allowed to do this, for example because the password was wrong.
    Denied(String),
    /// A limit was reached, such as the size of a queue. The caller can try again later or send less.
    Limit(String),
    /// The store can't write at present, for example because the disk is full. Nothing was changed. Reads and
    /// heartbeats still work, and the store recovers by itself.
    Storage(String),
    /// The node can't answer now, because it is starting or stopping.
    Unavailable(String),
    /// The members of the cluster did not confirm the change in time. The change may still take effect later, or never.
    /// The caller can send it again, to this node or to another one.
    Undecided(String),
    /// The node can't start, for example because of a wrong setting or a port that is in use. An operator has to fix
    /// the cause.
    Setup(String),
}

/// A result with an [`Error`].
pub type Result<T, E = Error> = std::result::Result<T, E>;

impl Error {
    /// Whether the request itself is the cause, and not its caller or the condition of the node.
    pub(crate) fn is_refusal(&self) -> bool {
        matches!(self, Error::Input(_) | Error::Refused(_))
    }

    /// Returns the message for people.
    pub fn message(&self) -> &str {
        match self {
            Error::Input(text)
            | Error::Refused(text)
            | Error::Denied(text)
            | Error::Limit(text)
            | Error::Storage(text)
            | Error::Unavailable(text)
            | Error::Undecided(text)
            | Error::Setup(text) => text,
        }
    }
}

impl fmt::Display for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.message())
    }
}

impl std::error::Error for Error {}

/// Masks the passwords of the URLs in a text, such as `http://shop:secret@host`.
pub(crate) fn without_passwords(text: &str) -> String {
    let mask = |word: &str| {
        let (login, host) = word.rsplit_once('@')?;
        let user_at = login.find("://").map_or(0, |at| at + "://".len());
        let (start, password) = login.split_at_checked(user_at + login.get(user_at..)?.find(':')?)?;
        // The name of a service has a group and `@@`, and the path of a URL follows a port.
        let is_port =
            password.split_once('/').is_some_and(|(port, _)| port.trim_start_matches(':').parse::<u16>().is_ok());
        if login.ends_with('@') && user_at == 0 || is_port { None } else { Some(format!("{start}:******@{host}")) }
    };
    text.split(' ').map(|word| mask(word).unwrap_or_else(|| word.to_owned())).collect::<Vec<_>>().join(" ")
}

/// Whether a character is a command to a terminal, ends a line, or reverses the text behind it.
pub(crate) fn steers(c: char) -> bool {
    c.is_control() || matches!(c, '\u{2028}'..='\u{202e}' | '\u{2066}'..='\u{2069}')
}

/// Returns the first characters of `text`, and an ellipsis if there are more.
pub(crate) fn shortened(text: &str, max_chars: usize) -> [&str; 2] {
    let start = text.char_indices().nth(max_chars).and_then(|(end, _)| text.get(..end));
    start.map_or([text, ""], |start| [start, "…"])
}

/// Escapes the characters of a text that [`steers`] finds, for example a line break as `\n`. Every text that comes from a
/// client or a file must pass this function before it is logged or shown. Otherwise such a text could forge lines of a
/// log, or send commands to a terminal.
pub(crate) fn one_line(text: &str) -> String {
    let mut line = String::with_capacity(text.len());
    for c in text.chars() {
        if steers(c) {
            line.extend(c.escape_default());
        } else {
            line.push(c);
        }
    }
    line
}

/// JSON itself only escapes the first 32 characters. All others that steer can only occur within its strings.
pub(crate) fn escaped_json(json: &str) -> String {
    let mut safe = String::with_capacity(json.len());
    for c in json.chars() {
        if steers(c) && c != '\n' { safe += &format!("\\u{:04x}", u32::from(c)) } else { safe.push(c) }
    }
    safe
}

/// Returns `text` in single quotes, which a shell reads as one argument without interpreting any character.
pub(crate) fn in_shell(text: &str) -> String {
    format!("'{}'", text.replace('\'', r"'\''"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_password_of_a_url_is_masked() {
        for (text, expected) in [
            ("value 'http://shop:s3cret@host:8848/x' is wrong", "value 'http://shop:******@host:8848/x' is wrong"),
            ("shop:p@ss/word@host", "shop:******@host"),
            ("http://shop@host ann@example.org G:1@@orders http://host:80/a?s=G@@s", ""),
        ] {
            assert_eq!(without_passwords(text), if expected.is_empty() { text } else { expected });
        }
    }
}
