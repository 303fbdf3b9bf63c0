//! Keeps a newcomer in a directory from the roles that an admin has granted to a leaver of the same name.
//!
//! An entry with another id is the same person if it has the same password. So a login of a user with granted roles
//! stores a hash of the password (`model::account::grantee`). A cluster only does all this at format level 7.

use std::sync::Arc;

use itertools::Itertools as _;

use crate::api::accounts::off_runtime;
use crate::api::{Admitted, App};
use crate::auth::{digest, password};
use crate::error::Result;
use crate::model::account::PasswordHash;
use crate::model::format::GRANTEES;
use crate::model::plural::some_of;

/// The name of the node alert. Its text names users and their roles.
pub(in crate::api) const ALERT: &str = "unconfirmed-roles";

/// How the password of a login compares with the stored hash of its user.
pub(super) enum Comparison {
    /// The user needs no hash.
    Needless,
    Same,
    /// It is another password, or there is no hash yet. This is the new one.
    Other(PasswordHash),
}

pub(super) async fn compare(app: &App, author: &Admitted, user: &str, password: &str) -> Result<Comparison> {
    let settings = app.registry.settings();
    if settings.granted_to(user).is_empty() || app.members.require_level(GRANTEES).is_err() {
        return Ok(Comparison::Needless);
    }
    let stored = settings.grantee(user).map(|grantee| grantee.hash);
    // bcrypt only reads 72 bytes, and a directory may allow more.
    let short = digest(password);
    let work = move || match stored {
        Some(hash) if password::keeps(&short, &hash.0) => Ok(Comparison::Same),
        _ => password::hash(&short).map(Comparison::Other),
    };
    off_runtime(app, author, work).await
}

/// Returns the text of the node alert, if any role waits for an admin.
pub(in crate::api) fn trouble(app: &App) -> Option<String> {
    let settings = app.registry.settings();
    let waiting = settings.roles().into_iter().filter(|(role, user)| settings.is_unconfirmed(role, user));
    let users: Vec<Arc<str>> = waiting.map(|(_, user)| user).unique().collect();
    if users.is_empty() {
        return None;
    }
    Some(format!(
        "another person of the directory has logged in as {}, so each granted role only counts after an admin has \
         granted it again",
        some_of(&users)
    ))
}
