//! Tells apart the failures of the store to which its callers react differently.
//!
//! The texts of the operating system differ between systems and languages, so only the kind of its error counts.

use std::fmt;
use std::io::{self, ErrorKind};

use crate::error::Error;

/// The reason why a log can't be written or read. The texts are for people.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum StoreError {
    /// The disk is full, or the quota of the file system is used up.
    NoSpace(String),
    /// A row is too large to be stored. The store itself still works.
    TooLarge(String),
    /// A row is of a later format level. Any other row that can't be decoded is damaged.
    UnknownKind,
    Other(String),
}

impl StoreError {
    /// Returns the failure that `cause` stands for, described by `text`.
    pub(super) fn of_io(cause: &io::Error, text: String) -> Self {
        match cause.kind() {
            ErrorKind::StorageFull | ErrorKind::QuotaExceeded => Self::NoSpace(text),
            _ => Self::Other(text),
        }
    }

    /// Like [`of_io`](Self::of_io), with a text that says `what` has failed and then gives the cause.
    pub(super) fn because(what: impl fmt::Display, cause: &io::Error) -> Self {
        Self::of_io(cause, format!("{what}: {cause}"))
    }

    /// Describes the failure, and adds the ways out if the disk is full.
    pub(crate) fn with_advice(&self) -> String {
        match self {
            Self::NoSpace(text) => super::budget::with_advice(text),
            other => other.to_string(),
        }
    }

    /// Returns the error with which this failure stops a start.
    pub(super) fn into_setup(self) -> Error {
        Error::Setup(self.to_string())
    }

    /// Returns the error for the sender of a change.
    pub(crate) fn into_error(self) -> Error {
        match self {
            Self::TooLarge(text) => Error::Limit(text),
            other => Error::Storage(other.to_string()),
        }
    }
}

impl fmt::Display for StoreError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::NoSpace(text) | Self::TooLarge(text) | Self::Other(text) => f.write_str(text),
            Self::UnknownKind => f.write_str("a row has an unknown kind"),
        }
    }
}

impl std::error::Error for StoreError {}

impl From<io::Error> for StoreError {
    fn from(error: io::Error) -> Self {
        Self::of_io(&error, error.to_string())
    }
}

impl From<Error> for StoreError {
    fn from(error: Error) -> Self {
        match error {
            Error::Limit(text) => Self::TooLarge(text),
            other => Self::Other(other.to_string()),
        }
    }
}

impl From<String> for StoreError {
    fn from(text: String) -> Self {
        Self::Other(text)
    }
}

impl From<&str> for StoreError {
    fn from(text: &str) -> Self {
        Self::Other(text.to_owned())
    }
}
