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

/// Escapes the control characters of a text, for example a line break as `\n`. Every text that comes from a client or a
/// file must pass this function before it is logged or shown. Otherwise such a text could forge lines of a log, or send
/// commands to a terminal.
pub(crate) fn one_line(text: &str) -> String {
    let mut line = String::with_capacity(text.len());
    for c in text.chars() {
        if c.is_control() {
            line.extend(c.escape_default());
        } else {
            line.push(c);
        }
    }
    line
}
