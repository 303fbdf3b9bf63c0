//! Builds the refusals about namespaces and members in the APIs of Nacos 2.x and 3.x (`spec/config-service-2x.md` 6).

use hyper::StatusCode;

use super::{JSON, Reply};
use crate::wire::{json, wrapped};

impl Reply {
    pub(crate) fn illegal_namespace(text: &str) -> Self {
        Self::coded((StatusCode::BAD_REQUEST, 22_000, "illegal namespace"), text)
    }

    pub(crate) fn unknown_namespace(text: &str) -> Self {
        Self::coded((StatusCode::NOT_FOUND, 22_001, "namespace not exist"), text)
    }

    pub(crate) fn namespace_exists(text: &str) -> Self {
        Self::coded((StatusCode::BAD_REQUEST, 22_002, "namespace already exist"), text)
    }

    /// Refuses a word that is no state of a member.
    pub(crate) fn illegal_state(text: &str) -> Self {
        Self::coded((StatusCode::BAD_REQUEST, 23_000, "illegal state"), text)
    }

    /// Builds a failure from its HTTP status, its code and its short description. `text` explains it to people.
    pub(super) fn coded((status, code, description): (StatusCode, u32, &str), text: &str) -> Self {
        Self::new(status, Some(JSON), wrapped::object(code, Some(description), &json::to_vec(text)))
    }
}
