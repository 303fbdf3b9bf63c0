//! Lists the errors of the HTTP APIs of Nacos 2.x and 3.x (`spec/grpc.md` 9).
//!
//! The 1.x API only has an HTTP status and a text for people. In the newer APIs, every kind of error also has a code
//! and a short description.

use hyper::StatusCode;
use serde_json::{Map, Value};

use super::{JSON, Reply};
use crate::error::{Error, Refusal};

/// The reason why a request to the API of Nacos 2.x or 3.x has failed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Failure {
    /// The request lacks a parameter.
    MissingParameter,
    /// A parameter has a value that isn't allowed.
    InvalidParameter,
    /// The caller lacks the rights for the request.
    Denied,
    /// The request asks for something that doesn't exist.
    NotFound,
    /// The weight of an instance is outside of the allowed range.
    Weight,
    /// The metadata of an instance are unreadable.
    Metadata,
    /// A heartbeat has arrived for an instance that isn't registered. As in Nacos, the HTTP status is 200. Clients look
    /// at the code and then register the instance.
    UnknownBeat,
    /// The request changes an instance that doesn't exist.
    UnknownInstance,
    /// The request creates a service that exists already.
    ServiceExists,
    /// The request is about a service that doesn't exist.
    UnknownService,
    /// The request removes a service that still has instances.
    ServiceInUse,
    /// Like `UnknownService`, in the console API.
    MissingService,
    /// The request sets the health of an instance, but this isn't possible, for example because a health check decides
    /// it.
    HealthNotSet,
    /// This node can't handle the request now, but may do so later.
    Unavailable,
    /// This node has failed to handle the request.
    Server,
    /// Compare-and-set has found another text than the expected one.
    Conflict,
}

impl Failure {
    /// Returns the failure for a refused request. `usual` stands for all reasons that have no code of their own.
    pub(crate) fn of(error: &Error, usual: Failure) -> Self {
        Refusal::of(error).map_or(usual, |refusal| match refusal {
            Refusal::MissingRight | Refusal::ByKit | Refusal::NoMaintenance | Refusal::LastInstance => usual,
            Refusal::Overtaken | Refusal::Level => usual,
            Refusal::Weight => Failure::Weight,
            Refusal::Conflict | Refusal::OutdatedPlan | Refusal::OutdatedValues => Failure::Conflict,
            Refusal::MissingPiece => Failure::Server,
            Refusal::TooManyVariants | Refusal::Manifest => Failure::InvalidParameter,
            Refusal::UnknownVariant => Failure::NotFound,
            Refusal::Metadata => Failure::Metadata,
            Refusal::UnknownInstance => Failure::UnknownInstance,
            Refusal::ServiceExists => Failure::ServiceExists,
            Refusal::ServiceInUse => Failure::ServiceInUse,
            Refusal::NoServiceToRead | Refusal::NoServiceToUpdate | Refusal::NoServiceToDelete => {
                Failure::UnknownService
            }
        })
    }

    /// Returns the HTTP status, the code and the short description. They are the same as in Nacos.
    pub(super) fn parts(self) -> (StatusCode, u32, &'static str) {
        match self {
            Failure::MissingParameter => (StatusCode::BAD_REQUEST, 10_000, "parameter missing"),
            Failure::InvalidParameter => (StatusCode::BAD_REQUEST, 20_002, "parameter validate error"),
            Failure::Denied => (StatusCode::FORBIDDEN, 10_001, "access denied"),
            Failure::NotFound => (StatusCode::NOT_FOUND, 20_004, "resource not found"),
            Failure::Conflict => (StatusCode::INTERNAL_SERVER_ERROR, 20_005, "resource conflict"),
            Failure::Weight => (StatusCode::BAD_REQUEST, 21_001, "weight error"),
            Failure::Metadata => (StatusCode::BAD_REQUEST, 21_002, "instance metadata error"),
            Failure::UnknownBeat => (StatusCode::OK, 21_003, "instance not found"),
            Failure::UnknownInstance => (StatusCode::BAD_REQUEST, 21_004, "instance error"),
            Failure::ServiceExists => (StatusCode::BAD_REQUEST, 21_007, "service already exist"),
            Failure::UnknownService => (StatusCode::BAD_REQUEST, 21_008, "service not exist"),
            Failure::MissingService => (StatusCode::NOT_FOUND, 21_008, "service not exist"),
            Failure::ServiceInUse => (StatusCode::BAD_REQUEST, 21_009, "service delete failure"),
            Failure::HealthNotSet => (StatusCode::BAD_REQUEST, 30_000, "server error"),
            Failure::Unavailable => (StatusCode::SERVICE_UNAVAILABLE, 30_000, "server error"),
            Failure::Server => (StatusCode::INTERNAL_SERVER_ERROR, 30_000, "server error"),
        }
    }
}

impl From<&Error> for Failure {
    fn from(error: &Error) -> Self {
        match error {
            Error::Input(_) | Error::Refused(_) => Failure::InvalidParameter,
            Error::Denied(_) => Failure::Denied,
            Error::Limit(_) | Error::Unavailable(_) => Failure::Unavailable,
            Error::Storage(_) | Error::Undecided(_) | Error::Setup(_) => Failure::Server,
        }
    }
}

impl Reply {
    /// Whether this is a refusal without the envelope that has `code`, `message` and `data`.
    #[inline]
    pub(in crate::http) fn is_bare_refusal(&self) -> bool {
        self.status.as_u16() >= 400 && !self.body.starts_with(br#"{"code":"#)
    }

    /// Gives a bare refusal the envelope. It keeps its status, its headers and all members that it has already.
    pub(in crate::http) fn in_envelope(self) -> Self {
        let (_, code, message) = match self.status.as_u16() {
            401 | 403 => Failure::Denied,
            404 | 410 => Failure::NotFound,
            ..500 => Failure::InvalidParameter,
            _ => Failure::Server,
        }
        .parts();
        let text = String::from_utf8_lossy(&self.body);
        let text = text.strip_prefix("caused: ").and_then(|inner| inner.strip_suffix(';')).unwrap_or(&text);
        let mut members: Map<String, Value> = serde_json::from_slice(&self.body).unwrap_or_default();
        let reason = members.get("message").cloned().unwrap_or_else(|| text.into());
        for (name, value) in [("code", code.into()), ("message", message.into()), ("data", reason)] {
            members.entry(name).or_insert(value);
        }
        Self { content_type: Some(JSON), body: Value::from(members).to_string().into(), ..self }
    }
}
