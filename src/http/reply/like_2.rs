//! Gives errors the statuses and texts that they have below `/v1` in Nacos 2.5.
//!
//! Errors are made in the words of Nacos 1.4, possibly by another member, so they are recognized by their texts. The
//! naming API of Nacos 2 sends the bare text, while its other parts keep the form `caused: ...;`. Errors that are not
//! the fault of the request stay as they are.

use hyper::StatusCode;

use super::{Reply, TEXT};
use crate::error::{Error, Refusal};

/// The beginnings of the texts in the naming API that have another status than 500.
const NAMING: [(&str, StatusCode); 5] = [
    ("no ips found for cluster ", StatusCode::NOT_FOUND),
    ("no matched ip found!", StatusCode::NOT_FOUND),
    ("cluster ", StatusCode::NOT_FOUND),
    ("service not found", StatusCode::BAD_REQUEST),
    ("instance not exist", StatusCode::BAD_REQUEST),
];

/// The beginnings of the texts about configurations that have the status 400.
const INVALID_VALUES: [&str; 4] = ["invalid ", "too long ", "too much ", "Failed to convert "];

/// The beginnings of the texts about illegal characters, each with the name that Nacos 2 has for the parameter.
const ILLEGAL_NAMES: [(&str, &str); 3] =
    [("invalid dataId : ", "dataId"), ("invalid group : ", "group"), ("invalid tenant", "namespaceId/tenant")];

impl Reply {
    /// Creates the answer for an operation that has failed. `path` is that of its route.
    pub(crate) fn error_like_2(error: &Error, path: &str) -> Self {
        let reply = match (error.is_refusal(), path.starts_with("/v1/ns/")) {
            (false, _) => None,
            (true, true) => of_naming(error).map(|(status, text)| Self::new(status, Some(TEXT), text)),
            (true, false) => of_others(error),
        };
        reply.unwrap_or_else(|| Self::error(error))
    }
}

fn of_naming(error: &Error) -> Option<(StatusCode, String)> {
    let text = error.message();
    if let Some(name) = missing_parameter(text) {
        return Some((StatusCode::BAD_REQUEST, format!("Parameter '{name}' is missing")));
    }
    let (refusal, subject) = Refusal::with_subject(error).unzip();
    let subject = subject.unwrap_or_default();
    Some(match refusal {
        Some(Refusal::ServiceExists) => {
            (StatusCode::BAD_REQUEST, format!("specified service {subject} already exists!"))
        }
        Some(Refusal::NoServiceToUpdate | Refusal::NoServiceToDelete) => {
            (StatusCode::BAD_REQUEST, format!("service {subject} not found!"))
        }
        Some(Refusal::NoServiceToRead) => (StatusCode::NOT_FOUND, text.into()),
        Some(_) => (StatusCode::BAD_REQUEST, text.into()),
        None if matches!(error, Error::Input(_)) => (StatusCode::BAD_REQUEST, text.into()),
        None => (NAMING.iter().find(|(start, _)| text.starts_with(start))?.1, text.into()),
    })
}

fn of_others(error: &Error) -> Option<Reply> {
    let text = error.message();
    if missing_parameter(text).is_some() {
        return Some(Reply::caused(StatusCode::INTERNAL_SERVER_ERROR, &text.replace('\'', "&#39;")));
    }
    let is_blank = text.trim_end().ends_with(" :");
    if let Some((_, name)) = ILLEGAL_NAMES.iter().find(|(start, _)| text.starts_with(start) && !is_blank) {
        let text = format!("Param '{name}' is illegal, illegal characters should not appear in the param.\r\n");
        return Some(Reply::new(StatusCode::BAD_REQUEST, None, text));
    }
    INVALID_VALUES.iter().any(|start| text.starts_with(start)).then(|| Reply::caused(StatusCode::BAD_REQUEST, text))
}

/// Returns the name in the text of [`missing`](crate::http::call::missing).
fn missing_parameter(text: &str) -> Option<&str> {
    Some(text.strip_prefix("Required request parameter '")?.split_once('\'')?.0)
}
