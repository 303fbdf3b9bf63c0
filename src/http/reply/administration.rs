//! Builds the refusals about namespaces, members, the first admin and missing parts in the APIs of Nacos 2.x and
//! 3.x (`spec/config-service-2x.md` 6).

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

    /// Refuses to create a first admin. The status is 200 and the first sentence is that of Nacos, for the sake of
    /// scripts.
    pub(crate) fn has_admin() -> Self {
        let message = "have admin user cannot use it. The first start with logins has created the user nacos, with the \
                       password in NACRE_AUTH_ADMIN_PASSWORD or a random one that it has printed.";
        Self::json(wrapped::object(409, Some(message), b"null"))
    }

    /// Refuses a request to a part of Nacos 3 that nacre doesn't have. The status is that of every unknown path,
    /// because tools choose another API by it.
    pub(crate) fn left_out(text: &str) -> Self {
        Self::coded((StatusCode::NOT_FOUND, 40_001, "API function disabled."), text)
    }

    /// Builds a failure from its HTTP status, its code and its short description. `text` explains it to people.
    pub(super) fn coded((status, code, description): (StatusCode, u32, &str), text: &str) -> Self {
        Self::new(status, Some(JSON), wrapped::object(code, Some(description), &json::to_vec(text)))
    }
}
