//! Asks a directory (LDAP) or an identity provider (OpenID Connect) who somebody is, and which roles their groups give.
//!
//! This module stores nothing and issues no token; `api::accounts` does that. A login and `nacre user try` run the same
//! code. It notes each step that has succeeded in a [`Trail`], and a step that fails returns its remedy in a [`Failure`].
//! Neither ever contains a password, a secret, a code or a token.

mod claims;
pub(crate) mod directory;
pub(crate) mod flow;
mod id_token;
pub(crate) mod provider;
pub(crate) mod records;
pub(crate) mod user_names;

use std::collections::BTreeSet;
use std::error::Error;
use std::fmt::{self, Display};
use std::io;

use tokio_rustls::rustls::{CertificateError, Error as TlsError, OtherError};

use crate::error::one_line;
use crate::outbound::tls::NotVersion3;
use crate::settings::outside::TRUST_KEY;

/// At most this many characters of a reason are kept, because it may repeat another server's text.
const MAX_REASON_CHARS: usize = 400;

/// Somebody whom a directory or a provider knows.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Person {
    pub(crate) name: String,
    /// The digest of what tells this person from a later one of the same name: a provider's `sub`, or an entry's id.
    pub(crate) subject: String,
    pub(crate) roles: BTreeSet<String>,
}

/// The steps that have succeeded, each with its name and its result.
pub(crate) type Trail = Vec<(&'static str, String)>;

/// The name of a step that a node logs as a warning.
pub(crate) const WARNING: &str = "warning";

/// What a failure means for a login.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Cause {
    /// The server can't be used for anybody: it is down or slow, or the settings are wrong.
    Outage,
    /// The server works, but has not decided about this person.
    Undecided,
    /// The directory has nobody of this name.
    Absent,
    /// The login is not valid.
    Refused,
}

/// A step that has failed.
#[derive(Debug, Clone)]
pub(crate) struct Failure {
    pub(crate) cause: Cause,
    pub(crate) step: &'static str,
    pub(crate) reason: String,
    pub(crate) remedy: String,
}

impl Cause {
    pub(crate) fn at(self, step: &'static str, reason: impl Display, remedy: impl Display) -> Failure {
        let reason = one_line(&reason.to_string()).chars().take(MAX_REASON_CHARS).collect();
        Failure { cause: self, step, reason, remedy: remedy.to_string() }
    }
}

impl Failure {
    /// Explains why `server` can't be reached. `remedy` counts unless the certificate is at fault.
    fn of_connection(step: &'static str, server: &str, mut error: &(dyn Error + 'static), remedy: String) -> Self {
        // The innermost error says what has happened. An `io::Error` doesn't name its content as its source.
        while let Some(inner) = match error.downcast_ref::<io::Error>().and_then(io::Error::get_ref) {
            Some(content) => Some(content as &(dyn Error + 'static)),
            None => error.source(),
        } {
            error = inner;
        }
        let remedy = match error.downcast_ref() {
            Some(TlsError::InvalidCertificate(fault)) => match fault {
                CertificateError::Other(OtherError(other)) if other.is::<NotVersion3>() => {
                    error = &NotVersion3;
                    "give the server a new certificate: add -extfile FILE to openssl x509 -req, with the line \
                     subjectAltName=DNS:HOST in FILE"
                        .to_owned()
                }
                CertificateError::NotValidForNameContext { presented, .. } if presented.is_empty() => {
                    format!("give the server a certificate with a subjectAltName; its CN only counts with {TRUST_KEY}")
                }
                CertificateError::NotValidForName | CertificateError::NotValidForNameContext { .. } => {
                    "use a host name that the certificate is valid for".to_owned()
                }
                CertificateError::ExpiredContext { .. } | CertificateError::NotValidYetContext { .. } => {
                    "renew the server's certificate, and check this machine's clock".to_owned()
                }
                _ => format!("name a PEM file with the server's certificate or its authority in {TRUST_KEY}"),
            },
            _ => remedy,
        };
        Cause::Outage.at(step, format_args!("{server}: {error}"), remedy)
    }
}

impl Display for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}; {}", self.step, self.reason, self.remedy)
    }
}

/// Returns a list for people.
pub(crate) fn listed<T: AsRef<str>>(items: impl IntoIterator<Item = T>) -> String {
    let items: Vec<String> = items.into_iter().map(|item| item.as_ref().to_owned()).collect();
    if items.is_empty() { "none".to_owned() } else { items.join("; ") }
}
